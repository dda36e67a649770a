// What the cluster or a topic costs in a cloud, and what would save money.

import { folder, get } from "./api.js";
import { commandLine, ottla } from "./command.js";
import { concern, fact, field, fill, h, heading, Part, place, refresh, select } from "./dom.js";
import { bytes, duration, rate } from "./format.js";
import { Table } from "./table.js";

/** @typedef {{amount: number, dollars: number}} Item */
/** @typedef {"producers" | "replication" | "consumers" | "disks" | "store" | "requests"} ItemName */
/** @typedef {{name: string, produced: number, consumed: number, dollars: number} & Record<ItemName, Item>} Topic */
/** @typedef {{id: string | null, produced: number, consumed: number, crossing: number, dollars: number}} Client */
/** @typedef {{topic: string, reason: string}} Objection */
/** @typedef {{name: string, advice: string, dollars: number, topics: string[], bytes?: number, against?: Objection[]}} Saving */
/**
 * @typedef {object} Bill
 * @property {number} seconds
 * @property {Record<string, number>} prices
 * @property {Topic} total
 * @property {Saving[]} savings
 * @property {Topic[]} topics
 * @property {Client[]} clients
 * @property {string[]} notes
 */

const REFRESH_MS = 15_000;
const NAMED = 3;

/** The prices stay in the browser, for each cluster. */
const SETTING = `ottla.prices${folder}`;

const PRICES = {
  zones: "Cross-zone traffic, per GiB",
  disk: "Disk, per GiB-month",
  store: "Object storage, per GiB-month",
  put: "1,000 uploads",
  get: "1,000 downloads",
};

/** @type {[ItemName, string][]} */
const ITEMS = [
  ["producers", "Cross-zone producers"],
  ["replication", "Cross-zone replication"],
  ["consumers", "Cross-zone consumers"],
  ["disks", "Disks"],
  ["store", "Object storage"],
  ["requests", "Object storage requests"],
];

/** @param {number} value */
const dollars = (value) => value.toLocaleString("en", { style: "currency", currency: "USD", maximumFractionDigits: value < 100 ? 2 : 0 });

/** @param {number} value */
const flow = (value) => `${bytes(value)}/s`;

export class CostPage extends Part {
  /** @param {string | undefined} topic */
  constructor(topic) {
    super();
    this.topic = topic;
    const reload = () => this.attempt(() => this.load());
    this.period = select([["day", "Last day"], ["minute", "Last minute"]], "day", { "aria-label": "Measurement period", change: reload });
    const saved = new Map(savedPrices().split(",").map((price) => /** @type {[string, string]} */ (price.split("="))));
    this.inputs = Object.keys(PRICES).map((name) =>
      h("input", { name, type: "number", min: 0, step: "any", value: saved.get(name) ?? "", change: reload }),
    );
    this.summary = h("div");
    this.command = h("div");
    this.savings = savingTable();
    this.topics = topicTable();
    this.clients = clientTable();
    /** Counts the requests, so that the answer for earlier prices is dropped. */
    this.asked = 0;
  }

  start() {
    fill(
      this,
      heading(this.topic ? `Cost of ${this.topic}` : "Cost", this.period),
      this.summary,
      h("h2", null, "Possible savings"),
      this.savings.element,
      h("p", { class: "hint" }, "Each saving assumes only that one change, so the savings cannot be added up."),
      h("h2", null, "Topics"),
      this.topics.element,
      h("h2", null, "Clients"),
      this.clients.element,
      h("h2", null, "Prices"),
      h("div", { class: "prices" }, Object.values(PRICES).map((name, index) => field(name, this.inputs[index]))),
      h("p", { class: "hint" }, "An empty field uses the AWS list price for us-east-1."),
      this.command,
    );
    this.every(REFRESH_MS, () => this.load());
  }

  async load() {
    const prices = this.inputs.flatMap(({ name, value }) => (value ? [`${name}=${value}`] : [])).join(",");
    const [last, asked] = [this.period.value, (this.asked += 1)];
    /** @type {Bill} */
    const bill = await get(["cost"], { prices, last, topic: this.topic }, this.leaving.signal);
    if (asked !== this.asked) return;
    savePrices(prices);
    for (const input of this.inputs) input.placeholder = input.value ? "" : String(bill.prices[input.name]);
    const counted = `per month. This is an estimate from the last ${duration(bill.seconds * 1000)}, and excludes compute costs.`;
    refresh(this.summary, [
      h("p", { class: "summary" }, h("b", null, dollars(bill.total.dollars)), ` ${counted}`),
      h("div", null, bill.notes.map((text) => concern({ isUrgent: false, text, remedy: "" }))),
      h("dl", { class: "numbers" }, ITEMS.map(([item, name]) => fact(name, dollars(bill.total[item].dollars)))),
    ]);
    this.savings.show(bill.savings);
    this.topics.show(bill.topics);
    this.clients.show(bill.clients);
    const words = [this.topic ? [this.topic] : [], prices ? ["--prices", prices] : [], last === "day" ? [] : ["--last", last]];
    fill(this.command, commandLine(ottla("cost", ...words.flat())));
  }
}
customElements.define("cost-page", CostPage);

/**
 * @template T
 * @param {string} title
 * @param {(row: T) => number} value
 * @param {(value: number) => string} text
 * @returns {import("./table.js").Column<T>}
 */
function numeric(title, value, text) {
  return { title, cell: (row) => text(value(row)), value, isNumber: true };
}

/** @param {Saving} saving */
function adviceOf({ topics, advice, bytes: saved, against = [] }) {
  const lines = topics.length ? [saved ? `${advice} ${flow(saved)} would no longer cross between zones.` : advice] : ["This change would not save money."];
  lines.push(...against.slice(0, NAMED).map(({ topic, reason }) => `Not advised for ${topic}: ${reason}`));
  if (against.length > NAMED) lines.push(`It is not advised for ${against.length - NAMED} more topics; each topic's cost page gives the reason.`);

  return h("div", null, lines.map((line) => h("div", null, line)));
}

/** @returns {Table<Saving>} */
function savingTable() {
  const named = (/** @type {string[]} */ topics) =>
    topics.slice(0, NAMED).join(", ") + (topics.length > NAMED ? ` and ${topics.length - NAMED} more` : "");
  /** @type {import("./table.js").Column<Saving>[]} */
  const columns = [
    { title: "Change", cell: ({ name }) => name },
    numeric("Saves", (saving) => saving.dollars, dollars),
    { title: "Topics", cell: ({ topics }) => named(topics) || "–" },
    { title: "How", cell: adviceOf },
  ];
  return new Table(columns, { label: "savings" });
}

/** @returns {Table<Topic>} */
function topicTable() {
  /** @type {import("./table.js").Column<Topic>[]} */
  const columns = [
    { title: "Topic", cell: ({ name }) => h("a", { href: place(["cost", name]) }, name), value: ({ name }) => name },
    numeric("In", (topic) => topic.produced, flow),
    numeric("Out", (topic) => topic.consumed, flow),
    numeric("Cross-zone", (topic) => topic.producers.amount + topic.replication.amount + topic.consumers.amount, flow),
    numeric("On disks", (topic) => topic.disks.amount, bytes),
    numeric("In object storage", (topic) => topic.store.amount, bytes),
    numeric("Requests", (topic) => topic.requests.amount, (value) => `${rate(value)}/s`),
    numeric("Per month", (topic) => topic.dollars, dollars),
  ];
  return new Table(columns, { find: ({ name }) => name, label: "topics", empty: "There are no topics." });
}

/** @returns {Table<Client>} */
function clientTable() {
  const name = (/** @type {Client} */ { id }) => (id === null ? "(others)" : id || "(no id)");
  /** @type {import("./table.js").Column<Client>[]} */
  const columns = [
    { title: "Client", cell: name, value: name },
    numeric("Writes", (client) => client.produced, flow),
    numeric("Reads", (client) => client.consumed, flow),
    numeric("Cross-zone", (client) => client.crossing, flow),
    numeric("Per month", (client) => client.dollars, dollars),
  ];
  return new Table(columns, { find: name, label: "clients", empty: "No client produced or consumed in this period." });
}

function savedPrices() {
  try {
    return localStorage.getItem(SETTING) ?? "";
  } catch {
    return "";
  }
}

/** @param {string} prices */
function savePrices(prices) {
  try {
    localStorage.setItem(SETTING, prices);
  } catch {
    // Without storage, they last until the page is left.
  }
}
