// Who uses a topic: groups, schemas and users.

import { askForAccess } from "./access.js";
import { get, session } from "./api.js";
import { button, failure, fill, h, Part, place, refresh } from "./dom.js";
import { chart } from "./chart.js";
import { bytes, number, time } from "./format.js";
import { state } from "./groups.js";
import { groupTitle } from "./names.js";
import { periodList, trafficCharts } from "./overview.js";
import { Table } from "./table.js";

/** @typedef {{id: string, state: string, lag: number | null}} Reader */
/** @typedef {{user: string, client: string, host: string, cause: string, isRefused: boolean, records: number, last: number}} Breach */
/** @typedef {import("./access.js").Acl} Acl */

export class TopicUse extends Part {
  /** @param {string} topic */
  constructor(topic) {
    super();
    this.topic = topic;
  }

  start() {
    /** @type {Table<Reader>} */
    const groups = new Table(
      [
        {
          title: "Group",
          cell: (group) => h("a", { href: place(["groups", group.id]), title: group.id }, groupTitle(group.id)),
          value: (group) => group.id,
        },
        { title: "State", cell: (group) => state(group.state), value: (group) => group.state },
        { title: "Lag on this topic", cell: (group) => number(group.lag), value: (group) => group.lag, isNumber: true },
      ],
      { label: "groups of the topic", empty: "No group has committed offsets for this topic." },
    );
    groups.sortBy(2);
    /** @type {Table<{user: string, may: string}>} */
    const users = new Table(
      [
        { title: "User", cell: (row) => row.user, value: (row) => row.user },
        { title: "Permissions", cell: (row) => row.may },
      ],
      { label: "users of the topic", empty: "No ACL applies to this topic." },
    );
    /** @type {Table<Breach>} */
    const breaches = new Table(
      [
        { title: "Last seen", cell: (row) => time(row.last), value: (row) => row.last },
        { title: "Producer", cell: (row) => `${row.client} of ${row.user.replace(/^User:/, "")} at ${row.host}` },
        { title: "Cause", cell: (row) => row.cause },
        { title: "Outcome", cell: (row) => (row.isRefused ? "refused" : "stored") },
        { title: "Records", cell: (row) => number(row.records), value: (row) => row.records, isNumber: true },
      ],
      { label: "contract violations", empty: "No contract violations since the brokers started." },
    );
    const contract = h("div", null, h("h2", null, "Contract"), breaches.element);
    contract.hidden = true;
    const schemas = h("p", null, "None.");
    const problems = h("div");
    const graphs = h("div", { class: "charts" });
    const period = periodList(() => this.attempt(draw));
    const draw = async () => {
      const query = { period: period.value };
      const known = await get(["topics", this.topic, "history"], query, this.leaving.signal);
      refresh(graphs, trafficCharts(known), chart("Size with all replicas", [{ name: "size", points: known.size }], bytes));
    };
    const load = async () => {
      const seen = await get(["topics", this.topic, "use"], {}, this.leaving.signal);
      groups.show(seen.groups);
      users.show(byUser(seen.acls));
      contract.hidden = !seen.breaches;
      breaches.show(seen.breaches ?? []);
      refresh(problems, seen.failures.map(failure));
      await draw();
    };
    const give = async () => {
      if (await askForAccess(this.topic)) await this.attempt(load);
    };
    fill(
      this,
      contract,
      h("div", { class: "heading" }, h("h2", null, "Traffic"), period),
      graphs,
      h("h2", null, "Consumer groups"),
      groups.element,
      session.hasSchemas ? [h("h2", null, "Schemas"), schemas] : [],
      h("div", { class: "heading" }, h("h2", null, "Users"), button("Give access", give)),
      users.element,
      problems,
    );
    if (session.hasSchemas) this.showSchemas(schemas);
    this.every(15000, load);
  }

  /** @param {HTMLElement} shown */
  async showSchemas(shown) {
    // The list has only what the user may read. A request for another subject would be a denial in the audit log.
    const { subjects } = await get(["schemas"], {}, this.leaving.signal).catch(() => ({ subjects: [] }));

    const links = [];
    for (const part of ["key", "value"]) {
      const subject = `${this.topic}-${part}`;
      if (!subjects.includes(subject)) continue;

      const latest = await get(["schemas", subject, "latest"]).catch(() => null);
      if (latest) links.push(h("a", { href: place(["schemas", subject]) }, `${subject}, version ${latest.version}`), " ");
    }
    if (links.length) fill(shown, links);
  }
}
customElements.define("topic-use", TopicUse);

/**
 * One row for each user, with all operations.
 * @param {Acl[]} acls
 */
function byUser(acls) {
  /** @type {Map<string, string[]>} */
  const users = new Map();
  for (const { principal, host, operation, permission, name, pattern } of acls) {
    const verb = operation.toLowerCase().replaceAll("_", " ");
    const from = host === "*" ? "" : ` from ${host}`;
    const rule = pattern === "PREFIXED" ? ` (prefix ${name})` : name === "*" ? " (ACL for all topics)" : "";
    const isDenied = permission === "DENY";
    const may = operation === "ALL" ? (isDenied ? "nothing" : "everything") : `${isDenied ? "not " : ""}${verb}`;
    const text = `${may}${from}${rule}`;
    const user = principal.replace(/^User:/, "");
    users.set(user, [...(users.get(user) ?? []), text]);
  }
  return [...users].map(([user, rights]) => ({ user, may: rights.join(", ") }));
}
