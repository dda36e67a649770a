// One topic: its messages, partitions and configuration.

import { change, get } from "./api.js";
import { ottla, request } from "./command.js";
import { askToCopy } from "./copies.js";
import { ask } from "./dialog.js";
import { button, failure, field, fill, h, heading, Part, place } from "./dom.js";
import { flowPlace } from "./flow-graph.js";
import { bytes, duration, number } from "./format.js";
import { MessageList, messagePlace } from "./messages.js";
import { askToMove } from "./moves.js";
import { askForMessage } from "./produce.js";
import { TopicStorage } from "./storage.js";
import { Table } from "./table.js";
import { TopicUse } from "./topic-use.js";

/** @typedef {{index: number, leader: number | null, replicas: number[], inSync: number[], offline: number[], start: number | null, end: number | null}} Partition */
/** @typedef {{name: string, value: string | null, isOwn: boolean, about: string | null}} Setting */

const DAY = 86_400_000;
const GB = 1_000_000_000;

const TABS = [
  ["messages", "Messages"],
  ["use", "Groups and users"],
  ["partitions", "Partitions"],
  ["storage", "Storage"],
  ["settings", "Configuration"],
];

export class TopicPage extends Part {
  /**
   * @param {string} name
   * @param {string} tab
   * @param {URLSearchParams} parameters
   */
  constructor(name, tab, parameters) {
    super();
    this.name = name;
    this.tab = tab;
    this.parameters = parameters;
    /** @type {MessageList | null} */
    this.messages = null;
  }

  /**
   * Shows another search, page or message of the same topic. Returns false if the address is another page.
   * @param {string} name
   * @param {string} tab
   * @param {URLSearchParams} parameters
   */
  goTo(name, tab, parameters) {
    if (name !== this.name || tab !== this.tab || !this.messages) return false;
    this.messages.goTo(parameters);
    return true;
  }

  start() {
    const { name, tab } = this;
    const links = TABS.map(([id, title]) =>
      h("a", { href: place(["topics", name, id]), "aria-current": id === tab ? "page" : null }, title),
    );
    const body = h("div");
    const produced = h("div");
    const produce = async () => {
      const written = await askForMessage(name);
      if (!written) return;
      const { partition, offset } = written;
      const link = h(
        "a",
        { href: messagePlace(name, partition, offset) },
        `partition ${partition}, offset ${offset}`,
      );
      fill(produced, h("p", { class: "well", role: "status" }, "Produced to ", link));
      this.messages?.read();
    };
    const copy = async () => {
      const outcome = await askToCopy(name, /dlq|dlt|dead.?letter/i.test(name));
      if (outcome) fill(produced, h("p", { class: "well", role: "status" }, outcome));
    };
    const actions = [
      button("Show its flow", () => void (location.hash = flowPlace(`topic:${name}`))),
      button("Query", () => void (location.hash = place(["sql", "query"], { topic: name }))),
      button("Produce a message", produce),
      button("Copy to another topic", copy),
      button("Empty", () => this.empty(), { class: "danger" }),
      button("Delete", () => this.delete(), { class: "danger" }),
    ];
    fill(
      this,
      heading(name, ...actions),
      h("nav", { class: "tabs", "aria-label": "Views of the topic" }, links),
      produced,
      body,
    );
    if (tab === "messages") {
      this.messages = new MessageList(name, this.parameters);
      fill(body, this.messages);
      return;
    }
    if (tab === "use" || tab === "storage") {
      fill(body, tab === "use" ? new TopicUse(name) : new TopicStorage(name));
      return;
    }
    this.attempt(async () => {
      const topic = await get(["topics", name], {}, this.leaving.signal);
      fill(body, tab === "settings" ? this.settings(topic) : this.partitions(topic.partitions));
    });
  }

  /** @param {Partition[]} partitions */
  partitions(partitions) {
    const count = (/** @type {Partition} */ { start, end }) =>
      start == null || end == null ? null : end - start;
    /** @type {Table<Partition>} */
    const table = new Table(
      [
        {
          title: "Partition",
          cell: (each) =>
            h("a", { href: place(["topics", this.name, "messages"], { partition: each.index }) }, each.index),
          value: (each) => each.index,
          isNumber: true,
        },
        {
          title: "Leader",
          cell: (each) => each.leader ?? h("span", { class: "bad" }, "none"),
          value: (each) => each.leader,
        },
        { title: "Replicas", cell: (each) => each.replicas.join(", ") },
        {
          title: "In-sync replicas",
          cell: (each) =>
            h(
              "span",
              { class: each.inSync.length < each.replicas.length ? "warn" : null },
              each.inSync.join(", "),
            ),
        },
        { title: "Start offset", cell: (each) => number(each.start), isNumber: true },
        { title: "End offset", cell: (each) => number(each.end), isNumber: true },
        { title: "Messages", cell: (each) => number(count(each)), value: count, isNumber: true },
      ],
      { label: "partitions" },
    );
    table.show(partitions);
    const factor = Math.max(...partitions.map(({ replicas }) => replicas.length), 1);
    const move = () =>
      this.attempt(async () => {
        if (await askToMove(this.name, factor)) this.start();
      });
    return [
      table.element,
      h(
        "div",
        { class: "buttons start" },
        button("Add partitions", () => this.addPartitions(partitions.length)),
        button("Move to other nodes", move),
      ),
    ];
  }

  /** @param {number} now */
  async addPartitions(now) {
    const total = h("input", { type: "number", min: now + 1, max: 10000, value: now + 1, required: true });
    const isDone = await ask({
      title: `Add partitions to ${this.name}`,
      body: [
        field("Total partitions", total),
        h(
          "p",
          { class: "hint" },
          "New messages may go to a different partition than earlier messages with the same key. Partitions cannot be removed later.",
        ),
      ],
      command: () => ottla("topics", "--alter", "--topic", this.name, "--partitions", total.value),
      action: "Add",
      run: async () =>
        void (await change("POST", ["topics", this.name, "partitions"], { total: Number(total.value) })),
    });
    if (isDone) this.start();
  }

  /** @param {{settings: Setting[], settingsError: string | null}} topic */
  settings({ settings, settingsError }) {
    if (settingsError) return failure(settingsError);
    /** @type {Table<Setting>} */
    const table = new Table(
      [
        {
          title: "Setting",
          cell: (each) => [
            h("b", { class: each.isOwn ? null : "plain" }, each.name),
            each.about ? h("small", { class: "about" }, each.about) : null,
          ],
          value: (each) => each.name,
        },
        { title: "Value", cell: (each) => h("code", null, each.value || "–") },
        {
          title: "Source",
          cell: (each) => (each.isOwn ? "this topic" : "cluster default"),
          value: (each) => (each.isOwn ? 0 : 1),
        },
        {
          title: "",
          cell: (each) =>
            button("Change", () => this.configure(each), {
              class: "quiet",
              "aria-label": `Change ${each.name}`,
            }),
        },
      ],
      { find: (each) => `${each.name} ${each.about}`, label: "configuration" },
    );
    table.show([...settings].sort((one, other) => Number(other.isOwn) - Number(one.isOwn)));
    return [this.retention(settings), table.element];
  }

  /**
   * How long and how much the topic keeps, in the units that people use.
   * @param {Setting[]} settings
   */
  retention(settings) {
    const value = (/** @type {string} */ name) => Number(settings.find((each) => each.name === name)?.value ?? -1);
    const [ms, size] = [value("retention.ms"), value("retention.bytes")];
    const period = ms < 0 ? "forever" : `for ${duration(ms)}`;
    const limit = size < 0 ? "" : `, at most ${bytes(size)} in each partition`;
    return h(
      "div",
      { class: "heading" },
      h("p", null, `Messages are kept ${period}${limit}.`),
      button("Change retention", () => this.changeRetention(ms, size)),
    );
  }

  /**
   * @param {number} ms
   * @param {number} size
   */
  async changeRetention(ms, size) {
    const shown = (/** @type {number} */ value) => (value < 0 ? "" : String(Math.round(value * 1000) / 1000));
    const days = h("input", { type: "number", min: 0, step: "any", placeholder: "forever", value: shown(ms / DAY) });
    const gigabytes = h("input", { type: "number", min: 0, step: "any", placeholder: "no limit", value: shown(size / GB) });
    const number = (/** @type {HTMLInputElement} */ input, /** @type {number} */ unit) =>
      input.value === "" ? "-1" : String(Math.round(Number(input.value) * unit));
    const wanted = () => ({ "retention.ms": number(days, DAY), "retention.bytes": number(gigabytes, GB) });
    const isDone = await ask({
      title: `Retention of ${this.name}`,
      body: [field("Days", days), field("GB in each partition", gigabytes)],
      command: () => {
        const added = Object.entries(wanted()).map((entry) => entry.join("="));
        const entity = ["--entity-type", "topics", "--entity-name", this.name];
        return ottla("configs", "--alter", "--add-config", added.join(","), ...entity);
      },
      action: "Change",
      run: async () => void (await change("POST", ["topics", this.name, "configs"], { settings: wanted() })),
    });
    if (isDone) this.start();
  }

  /** @param {Setting} setting */
  async configure({ name, value, about, isOwn }) {
    const input = h("input", { value: value ?? "" });
    const reset = h("input", { type: "checkbox", change: () => (input.disabled = reset.checked) });
    const isDone = await ask({
      title: `Change ${name}`,
      body: [
        about ? h("p", { class: "hint" }, about) : null,
        field("Value", input),
        isOwn ? h("label", { class: "check" }, reset, "Use the cluster default") : null,
      ],
      command: () => {
        const change = reset.checked ? ["--delete-config", name] : ["--add-config", `${name}=${input.value}`];
        return ottla("configs", "--alter", "--entity-type", "topics", "--entity-name", this.name, ...change);
      },
      action: "Change",
      run: async () =>
        void (await change("POST", ["topics", this.name, "configs"], {
          settings: { [name]: reset.checked ? null : input.value },
        })),
    });
    if (isDone) this.start();
  }

  async empty() {
    const typed = h("input", { required: true, autocomplete: "off" });
    const isDone = await ask({
      title: `Empty ${this.name}`,
      body: [
        h("p", null, "This permanently deletes all messages in the topic. The topic and its configuration are kept."),
        field("Type the topic's name to confirm", typed),
      ],
      command: () => request(["topics", this.name, "empty"], {}, {}),
      action: "Empty",
      isDangerous: true,
      run: async () => {
        if (typed.value !== this.name) throw new Error(`The name is ${this.name}.`);
        await change("POST", ["topics", this.name, "empty"]);
      },
    });
    if (isDone) this.start();
  }

  async delete() {
    const typed = h("input", { required: true, autocomplete: "off" });
    const isDone = await ask({
      title: `Delete ${this.name}`,
      body: [
        h("p", null, "This permanently deletes the topic and all its messages."),
        field("Type the topic's name to confirm", typed),
      ],
      command: () => ottla("topics", "--delete", "--topic", this.name),
      action: "Delete",
      isDangerous: true,
      run: async () => {
        if (typed.value !== this.name) throw new Error(`The name is ${this.name}.`);
        await change("DELETE", ["topics", this.name]);
      },
    });
    if (isDone) location.hash = "#/topics";
  }
}
customElements.define("topic-page", TopicPage);
