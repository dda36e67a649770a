// Lists and searches a topic's messages, and follows new ones. The address contains the whole query.

import { address, get, lines, session } from "./api.js";
import { fieldOf, FORMS, inForm, paths } from "./columns.js";
import { commandLine, ottla, request } from "./command.js";
import { download } from "./download.js";
import { isLost, resume } from "./live.js";
import { button, failure, field, fill, h, Part, place, select } from "./dom.js";
import { number, pending, plural, time } from "./format.js";
import { preview, showRecord, windowOf } from "./record.js";
import { savedSearches } from "./saved.js";
import { Table } from "./table.js";

/** @typedef {import("./record.js").Message} Message */
/** @typedef {{partition: number, reason: string}} Missing */
/** @typedef {{isAll: boolean, next: string | null, missing: Missing[]}} End */

/** The number of messages that a live view keeps. */
const LIVE_MAX = 500;

const STARTS = /** @type {[string, string][]} */ ([
  ["newest", "Newest"],
  ["beginning", "From the beginning"],
  ["offset", "From an offset"],
  ["time", "From a time"],
  ["end", "Live"],
]);

/** The parameters of an address that belong to the query. */
const NAMES = ["from", "until", "partition", "find", "kind", "key", "limit", "at", "schema", "message"];

/** Those that only change what the page shows. */
const VIEWS = ["columns", "form"];

/**
 * The address of a message.
 * @param {string} topic
 * @param {number} partition
 * @param {number} offset
 */
export function messagePlace(topic, partition, offset) {
  return place(["topics", topic, "messages"], { record: `${partition}-${offset}` });
}

export class MessageList extends Part {
  /**
   * @param {string} topic
   * @param {URLSearchParams} parameters the parameters of the address
   */
  constructor(topic, parameters) {
    super();
    this.topic = topic;
    this.parameters = parameters;
    this.from = select(STARTS, "newest", { change: () => this.showPlaces() });
    this.offset = h("input", { type: "number", min: 0 });
    this.time = new TimeField();
    this.until = new TimeField();
    this.partition = h("input", { type: "number", min: 0, placeholder: "all" });
    this.find = h("input", { type: "search" });
    this.kind = select(
      [
        ["text", "Text"],
        ["regex", "Regular expression"],
        ["path", "JSON path"],
      ],
      "text",
      { "aria-label": "Kind of search", change: () => this.showPlaces() },
    );
    this.key = h("input", { type: "search" });
    this.limit = select(
      [
        ["50", "50"],
        ["200", "200"],
        ["1000", "1000"],
      ],
      "50",
    );
    this.columns = h("input", { placeholder: "customer.id, total" });
    const forms = FORMS.filter(([form]) => form !== "schema" || session.hasSchemas);
    this.form = select(forms, "", { change: () => this.showPlaces() });
    this.subjects = h("datalist", { id: "subjects" });
    this.schema = h("input", { list: "subjects", placeholder: "orders-value" });
    this.message = h("input", { placeholder: "first in the schema" });
    this.reading = new AbortController();
    /** @type {Message[]} */
    this.messages = [];
    this.isDrawn = true;
  }

  start() {
    this.offsetField = field("Offset", this.offset);
    this.timeField = field("Time", this.time.input);
    this.untilField = field("Until", this.until.input);
    this.schemaField = field("Schema", this.schema);
    this.messageField = field("Protobuf message", this.message);
    this.status = h("p", { class: "status", role: "status" });
    this.problems = h("div");
    this.next = h("div", { class: "buttons start" });
    this.command = h("div");
    this.stop = button("Stop", () => this.reading.abort(), { hidden: true });
    const submit = (/** @type {SubmitEvent} */ event) => {
      event.preventDefault();
      const target = this.placeOf(this.filled());
      // Repeats the same search, which may find new messages.
      if (target === location.hash) this.read();
      else location.hash = target;
    };
    const form = h(
      "form",
      { class: "filter", submit },
      field("Messages", this.from),
      this.offsetField,
      this.timeField,
      this.untilField,
      field("Partition", this.partition),
      field("Find", h("span", { class: "joined" }, this.find, this.kind)),
      field("Key", this.key),
      field("Limit", this.limit),
      field("Fields as columns", this.columns),
      field("Show as", this.form),
      this.schemaField,
      this.messageField,
      this.subjects,
      h("button", { type: "submit", class: "primary" }, "Read"),
      this.stop,
    );
    this.list = h("div");
    const saved = savedSearches(this.topic, () => this.placeOf(this.filled()));
    fill(this, form, saved, this.status, this.problems, this.list, this.next, this.command);
    this.leaving.signal.addEventListener("abort", () => this.reading.abort());
    this.fillFields();
    this.read();
    this.showChosen();
  }

  /** The table, whose columns the address may name. */
  makeTable() {
    const chosen = paths(this.parameters.get("columns") ?? "");
    const form = this.parameters.get("form") ?? "";
    const shown = (/** @type {import("./record.js").Content} */ content) => preview(inForm(content, form));
    /** @type {import("./table.js").Column<Message>[]} */
    const fields = chosen.map((path) => ({
      title: path,
      cell: (each) => h("code", { class: "cell" }, fieldOf(each.value, path)),
    }));
    /** @type {Table<Message>} */
    this.table = new Table(
      [
        { title: "Time", cell: (each) => h("span", { class: "nowrap" }, time(each.time)) },
        { title: "Partition", cell: (each) => each.partition, isNumber: true },
        { title: "Offset", cell: (each) => this.link(each), isNumber: true },
        {
          title: "Key",
          cell: (each) =>
            h("div", null, h("code", { class: "cell key" }, shown(each.key)), each.window && h("small", null, windowOf(each.window))),
        },
        ...(fields.length
          ? fields
          : [
              {
                title: "Value",
                cell: (/** @type {Message} */ each) => h("code", { class: "cell" }, shown(each.value)),
              },
            ]),
      ],
      { id: ({ partition, offset }) => `${partition}-${offset}`, label: "messages", empty: "No messages." },
    );
    if (this.list) fill(this.list, this.table.element);
  }

  /**
   * Shows another address of the same topic.
   * @param {URLSearchParams} parameters
   */
  goTo(parameters) {
    const before = this.placeOf(this.asked());
    const hadRecord = this.parameters.has("record");
    this.parameters = parameters;
    if (this.placeOf(this.asked()) !== before) {
      this.fillFields();
      this.read();
    }
    this.showChosen(!hadRecord);
  }

  /** @param {Message} message */
  placeOfMessage({ partition, offset }) {
    return this.placeOf({ ...this.asked(), record: `${partition}-${offset}` });
  }

  /** @param {Message} message */
  link(message) {
    return h("a", { href: this.placeOfMessage(message) }, number(message.offset));
  }

  /**
   * Opens the message in the address. Closing it leads back to the list.
   * @param {boolean} [isFromList] whether the list is the previous page
   */
  showChosen(isFromList = false) {
    const record = this.parameters.get("record");
    const [partition, offset] = (record ?? "").split("-");
    if (!record || !offset) return;
    const at = this.messages.findIndex((each) => `${each.partition}-${each.offset}` === record);
    const neighbours = at < 0 ? [] : [this.messages[at - 1], this.messages[at + 1]];
    const [previous, next] = neighbours.map((each) => each && this.placeOfMessage(each));
    const { schema, message } = this.asked();
    showRecord(this.topic, { partition, offset, schema, message }, { previous, next }, () => {
      // If another address has closed the message, that address stays.
      if (this.parameters.get("record") !== record || !this.isConnected) return;
      if (isFromList) history.back();
      else location.replace(this.placeOf(this.asked()));
    });
  }

  /** Fills the fields from the address. */
  fillFields() {
    const get = (/** @type {string} */ name) => this.parameters.get(name) ?? "";
    const [from, at] = (get("from") || "newest").split(":");
    this.from.value = from;
    this.offset.value = from === "offset" ? at : "";
    this.time.set(from === "time" ? at : "");
    this.until.set(get("until"));
    this.partition.value = get("partition");
    this.find.value = get("find");
    this.kind.value = get("kind") || "text";
    this.key.value = get("key");
    this.limit.value = get("limit") || "50";
    this.columns.value = get("columns");
    this.schema.value = get("schema");
    this.message.value = get("message");
    this.form.value = this.schema.value ? "schema" : get("form");
    this.makeTable();
    this.showPlaces();
  }

  /** Shows only the fields that the selected options need. */
  showPlaces() {
    const from = this.from.value;
    if (this.offsetField) this.offsetField.hidden = from !== "offset";
    if (this.timeField) this.timeField.hidden = from !== "time";
    if (this.untilField) this.untilField.hidden = from === "newest" || from === "end";
    const isBySchema = this.form.value === "schema";
    if (this.schemaField) this.schemaField.hidden = !isBySchema;
    if (this.messageField) this.messageField.hidden = !isBySchema;
    this.schema.required = isBySchema;
    if (isBySchema) this.listSubjects();
    this.offset.required = from === "offset";
    this.time.input.required = from === "time";
    const examples = { text: "any text", regex: "refund-\\d+", path: "$.customer.id = 7" };
    this.find.placeholder = examples[/** @type {"text" | "regex" | "path"} */ (this.kind.value)];
  }

  /** Offers the names of schemas. */
  async listSubjects() {
    if (this.subjects.children.length) return;
    const known = await get(["schemas"], {}, this.leaving.signal).catch(() => ({ subjects: [] }));
    fill(this.subjects, known.subjects.map((/** @type {string} */ value) => h("option", { value })));
  }

  /**
   * The query in the fields.
   * @returns {Record<string, string>}
   */
  filled() {
    const isSearch = this.find.value !== "" || this.key.value !== "";
    let from = this.from.value;
    if (from === "offset") from = `offset:${this.offset.value}`;
    if (from === "time") from = `time:${this.time.get()}`;
    // Searches cover all messages by default.
    if (from === "newest" && isSearch) from = "beginning";
    return {
      from: from === "newest" ? "" : from,
      until: this.untilField?.hidden ? "" : this.until.get(),
      partition: this.partition.value,
      find: this.find.value,
      kind: this.find.value && this.kind.value !== "text" ? this.kind.value : "",
      key: this.key.value,
      limit: this.limit.value === "50" ? "" : this.limit.value,
      columns: this.columns.value.trim(),
      form: this.form.value === "schema" ? "" : this.form.value,
      schema: this.form.value === "schema" ? this.schema.value : "",
      message: this.form.value === "schema" ? this.message.value : "",
    };
  }

  /**
   * The query in the address.
   * @returns {Record<string, string>}
   */
  asked() {
    return Object.fromEntries([...NAMES, ...VIEWS].map((name) => [name, this.parameters.get(name) ?? ""]));
  }

  /** @param {Record<string, string>} query */
  placeOf(query) {
    const filled = Object.entries(query).filter(([, value]) => value !== "");
    return place(["topics", this.topic, "messages"], Object.fromEntries(filled));
  }

  async read() {
    this.reading.abort();
    const reading = new AbortController();
    this.reading = reading;
    const { columns, form, ...query } = this.asked();
    // Lists have the beginning of each value only, which is no JSON.
    if (columns) query.whole = "true";
    this.isLive = query.from === "end";
    this.isNewestFirst = this.isLive || query.from === "" || query.from === "newest";
    this.messages = [];
    this.draw();
    this.say(this.isLive ? "Waiting for messages…" : "Reading…");
    if (this.stop) this.stop.hidden = false;
    if (this.next) fill(this.next);
    if (this.problems) fill(this.problems);
    const command = this.asCommand(query);
    if (this.command)
      fill(
        this.command,
        command ? [h("p", { class: "hint" }, "Equivalent command:"), commandLine(command)] : [],
      );
    try {
      for await (const line of lines(address(["topics", this.topic, "messages"], query), {
        signal: reading.signal,
      })) {
        if (line.record) this.add(line.record);
        else if (line.progress) this.progress(line.progress);
        else if (line.missing) this.miss(line.missing);
        else if (line.end) this.end(line.end, query);
      }
    } catch (error) {
      if (this.reading !== reading || this.leaving.signal.aborted) return;
      if (reading.signal.aborted) this.say(`Stopped. ${this.found()}`);
      else if (this.status) fill(this.status, failure(error));
      if (!isLost(error)) reading.abort();
    }
    if (this.reading === reading && this.stop) this.stop.hidden = true;
    // A live view only ends by itself if the connection is lost.
    if (query.from === "end" && !reading.signal.aborted) resume(this, query);
  }

  /**
   * Says once why a value does not match the chosen schema.
   * @param {string} problem
   */
  explain(problem) {
    if (this.problems?.children.length) return;
    this.problems?.append(failure(`Some values do not match the schema and are not decoded: ${problem}.`));
  }

  /** @param {Message} message */
  add(message) {
    this.messages.push(message);
    if (message.problem) this.explain(message.problem);
    if (this.isLive) {
      if (this.messages.length > 2 * LIVE_MAX) this.keepNewest();
      this.say(this.found());
    }
    if (this.isDrawn) {
      this.isDrawn = false;
      // Draws at most a few times per second.
      setTimeout(() => this.draw(), 150);
    }
  }

  keepNewest() {
    this.messages.sort((one, other) => (other.time ?? 0) - (one.time ?? 0) || other.offset - one.offset);
    if (this.isLive) this.messages.length = Math.min(this.messages.length, LIVE_MAX);
  }

  draw() {
    this.isDrawn = true;
    if (this.isNewestFirst) this.keepNewest();
    this.table?.show(this.messages);
  }

  found() {
    return `${number(this.messages.length)} found.`;
  }

  /** @param {{left: number, total: number}} progress */
  progress({ left, total }) {
    if (total === 0 || !this.status) return;
    const bar = h("progress", { value: total - left, max: total });
    fill(this.status, bar, ` ${this.found()} ${number(total - left)} of ${number(total)} read…`);
  }

  /**
   * Shows which partitions cannot be read, grouped by reason.
   * @param {Missing[]} missing
   */
  miss(missing) {
    /** @type {Map<string, number[]>} */
    const reasons = new Map();
    for (const { partition, reason } of missing)
      reasons.set(reason, [...(reasons.get(reason) ?? []), partition]);
    for (const [reason, partitions] of reasons) {
      const named = partitions.length === 1 ? "Partition" : "Partitions";
      this.problems?.append(failure(`${named} ${partitions.join(", ")} cannot be read: ${reason}.`));
    }
  }

  /**
   * Saves everything that the query finds.
   * @param {Record<string, string>} query
   * @param {"jsonl" | "csv"} format
   */
  async save(query, format) {
    const saving = new AbortController();
    this.leaving.signal.addEventListener("abort", () => saving.abort());
    const stop = button("Stop", () => saving.abort(), { class: "quiet" });
    const [bar, text] = [h("progress"), h("span")];
    const report = (/** @type {number} */ found, /** @type {number | null} */ share) => {
      text.textContent = ` ${number(found)} messages exported… `;
      if (share != null) bar.value = share;
    };
    if (this.status) fill(this.status, bar, text, stop);
    report(0, null);
    try {
      const { columns, form } = this.asked();
      const saved = await download(this.topic, query, format, { columns: paths(columns), form }, report, saving.signal);
      this.say(`${plural(saved.found, "committed message")} saved.${pending(saved.pending)}`);
    } catch (error) {
      if (saving.signal.aborted) this.say("Stopped. Nothing was saved.");
      else if (this.status) fill(this.status, failure(error));
    }
  }

  /**
   * @param {End} end
   * @param {Record<string, string>} query
   */
  end({ isAll, next, missing }, query) {
    this.draw();
    this.miss(missing);
    const isSearch = query.find || query.key;
    const searched = missing.length
      ? `All messages were searched, except those of ${plural(missing.length, "partition")}.`
      : "All messages were searched.";
    this.say(isSearch ? `${this.found()} ${isAll || !next ? searched : "There may be more."}` : "");
    const title = this.isNewestFirst ? "Older messages" : "Next messages";
    if (this.next)
      fill(
        this.next,
        next ? h("a", { href: this.placeOf({ ...this.asked(), at: next }) }, title) : null,
        this.messages.length
          ? [
              h("span", { class: "hint" }, isSearch ? "Save all that match as" : "Save all as"),
              button("JSON lines", () => this.save({ ...query, at: "" }, "jsonl"), { class: "quiet" }),
              button("CSV", () => this.save({ ...query, at: "" }, "csv"), { class: "quiet" }),
            ]
          : null,
      );
    if (!next && !isAll && !missing.length) this.say("There are more messages. Choose one partition to continue.");
  }

  /** @param {string} text */
  say(text) {
    if (this.status) this.status.textContent = text;
  }

  /**
   * The equivalent command: `ottla consume` if it reads the same messages, otherwise the request of the page.
   * @param {Record<string, string>} query
   */
  asCommand(query) {
    const { from, partition, find, key, until, at, limit } = query;
    const [word, offset] = from.split(":");
    const words = partition ? ["--partition", partition] : [];
    if (key) words.push("--key", key);
    if (word === "end" && !find) return ottla("consume", this.topic, "--from", "end", ...words, "--json");
    // `ottla consume` does not order the messages of several partitions by time.
    const isAlike = partition && !find && !until && !at && (word === "beginning" || word === "offset");
    if (!isAlike) return request(["topics", this.topic, "messages"], query);
    const count = ["--count", limit || 50];
    return ottla("consume", this.topic, "--from", offset ?? word, ...words, ...count, "--json");
  }
}
customElements.define("message-list", MessageList);

/** A field for a time. It keeps the milliseconds from the address, which browsers do not show. */
class TimeField {
  constructor() {
    this.input = h("input", { type: "datetime-local", step: 1 });
    this.exact = "";
    this.shown = "";
  }

  /** @param {string} milliseconds since 1970 */
  set(milliseconds) {
    this.exact = milliseconds;
    this.input.value = milliseconds ? time(Number(milliseconds)).replace(" ", "T").slice(0, 19) : "";
    this.shown = this.input.value;
  }

  get() {
    const { value } = this.input;
    if (value === "") return "";
    return value === this.shown ? this.exact : String(new Date(value).getTime());
  }
}
