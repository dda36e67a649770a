// The audit log: who did what, when, and with which result.

import { address, lines, session } from "./api.js";
import { button, field, fill, h, heading, Part, place, select } from "./dom.js";
import { checkComplete, downloadCsv, save } from "./download.js";
import { number, plural, time } from "./format.js";
import { Table } from "./table.js";

/**
 * @typedef {object} AuditEvent
 * @property {string} id
 * @property {number} time
 * @property {string} who
 * @property {string} from
 * @property {string} what
 * @property {string} object
 * @property {string} result
 * @property {string} detail
 * @property {number} count
 * @property {string} json the record, in the form of OCSF
 */

/** The most events that the table keeps, and that a file gets. */
const SHOWN_MAX = 5000;
const EXPORTED_MAX = 500_000;

const DAY_MS = 86_400_000;
const SUCCESSES = ["changed", "login", "read", "committed"];
const RESULTS = [...SUCCESSES, "denied", "failed login", "failed change", "unknown"];

/**
 * @param {string} json
 * @returns {AuditEvent}
 */
function parse(json) {
  const event = JSON.parse(json);
  const { name, groups } = event.actor.user;
  return {
    id: event.metadata.uid,
    time: event.time,
    who: groups ? `${name} as ${groups[0].name}` : name,
    from: `${event.src_endpoint.ip ?? "several addresses"} at ${event.dst_endpoint.svc_name}`,
    what: event.api?.operation ?? event.auth_protocol,
    object: event.resources ? `${event.resources[0].type.toLowerCase()} ${event.resources[0].name}` : "",
    result: event.status_id === 0 ? "unknown" : event.message,
    detail: event.status_detail,
    count: event.count,
    json,
  };
}

/**
 * The events that fit a filter, oldest first.
 * @param {Record<string, string>} filter
 * @param {AbortSignal} signal
 */
async function* search({ who = "", what = "", result = "", since, until }, signal) {
  const start = new Date(since).getTime();
  const end = until ? new Date(until).getTime() + 59_999 : Date.now() + DAY_MS;
  const has = (/** @type {string} */ text, /** @type {string} */ part) => text.toLowerCase().includes(part.toLowerCase());
  // The node narrows the search by the longest word, which JSON has without escapes.
  const [find] = `${who} ${what} ${result}`.split(/[\s"\\]+/).sort((one, other) => other.length - one.length);

  /** @type {string | null} */
  let at = null;
  do {
    // A record is written up to a minute after its event, or later after an outage.
    const url = address(["topics", "_ottla_audit", "messages"], { from: `time:${start}`, until: end + DAY_MS, find, at, limit: 1000, whole: "true" });
    at = null;
    for await (const line of lines(url, { signal })) {
      if (line.end) {
        checkComplete(line.end);
        at = line.end.next;
      }
      if (!line.record) continue;

      const event = parse(line.record.value.text);
      const fits = has(event.who, who) && has(`${event.what} ${event.object} ${event.detail}`, what) && ["", event.result].includes(result);
      if (fits && event.time >= start && event.time <= end) yield event;
    }
  } while (at);
}

export class AuditPage extends Part {
  /** @param {URLSearchParams} parameters */
  constructor(parameters) {
    super();
    /** @type {Record<string, string>} */
    this.filter = { since: time(Date.now() - DAY_MS).slice(0, 16).replace(" ", "T"), ...Object.fromEntries(parameters) };
  }

  start() {
    if (!session.hasAudit) {
      fill(this, heading("Audit log"), h("p", null, "The audit log requires ottla.audit.enable=true. To see it, you need a Read ACL that names the topic _ottla_audit."));
      return;
    }

    /** @type {Table<AuditEvent>} */
    const table = new Table(
      [
        { title: "When", cell: (event) => time(event.time).slice(0, 19), value: (event) => event.time },
        { title: "Who", cell: (event) => [event.who, h("div", { class: "hint" }, event.from)], value: (event) => event.who },
        { title: "What", cell: (event) => [`${event.what} `, h("code", null, event.object), h("div", { class: "hint cell" }, event.detail)], value: (event) => event.what },
        {
          title: "Result",
          cell: ({ result, count }) => h("span", { class: SUCCESSES.includes(result) ? "well" : "bad" }, result, count > 1 && ` × ${number(count)}`),
          value: (event) => event.result,
        },
      ],
      { id: (event) => event.id, label: "audit events", empty: "No event matches this filter." },
    );
    const status = h("p", { class: "hint", role: "status" }, "Searching…");
    const exports = [button("Export CSV", () => this.attempt(() => this.export("csv"))), button("Export JSON", () => this.attempt(() => this.export("jsonl")))];
    fill(this, heading("Audit log", ...exports), filterForm(this.filter), status, table.element);

    this.attempt(async () => {
      /** @type {AuditEvent[]} */
      const newest = [];
      let found = 0;
      for await (const event of search(this.filter, this.leaving.signal)) {
        newest[found % SHOWN_MAX] = event;
        found += 1;
        if (found % 1000 === 0) fill(status, `Searching… ${plural(found, "event")}`);
      }
      table.show(newest.reverse().sort((one, other) => other.time - one.time));
      fill(status, plural(found, "event"), found > SHOWN_MAX && `; the table shows the newest ${number(SHOWN_MAX)}, and an export contains all`);
    });
  }

  /** @param {"csv" | "jsonl"} format */
  async export(format) {
    /** @type {AuditEvent[]} */
    const events = [];
    for await (const event of search(this.filter, this.leaving.signal)) {
      if (events.push(event) > EXPORTED_MAX) throw new Error(`More than ${number(EXPORTED_MAX)} events match. Choose a shorter period, or use ottla consume _ottla_audit.`);
    }

    if (format === "jsonl") return save("audit", format, events.map((event) => `${event.json}\n`));
    const columns = /** @type {const} */ (["who", "from", "what", "object", "result", "count", "detail", "id"]);
    downloadCsv("audit", [["time", ...columns], ...events.map((event) => [new Date(event.time).toISOString(), ...columns.map((name) => event[name])])]);
  }
}
customElements.define("audit-page", AuditPage);

/** @param {Record<string, string>} filter */
function filterForm(filter) {
  const input = (/** @type {string} */ name, /** @type {string} */ type) => h("input", { name, type, value: filter[name], required: name === "since" });
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const entries = [...new FormData(form)].map(([name, value]) => [name, String(value).trim()]);
    const target = place(["audit"], Object.fromEntries(entries.filter(([, value]) => value)));

    if (location.hash === target) window.dispatchEvent(new Event("hashchange"));
    else location.hash = target;
  };
  const form = h(
    "form",
    { class: "filter", submit },
    field("Who", input("who", "search")),
    field("What", input("what", "search")),
    field("Result", select(["", ...RESULTS].map((name) => [name, name || "any"]), filter.result ?? "", { name: "result" })),
    field("From", input("since", "datetime-local")),
    field("Until", input("until", "datetime-local")),
    h("button", { type: "submit", class: "primary" }, "Search"),
  );
  return form;
}
