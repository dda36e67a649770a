// The streams, tables and topics beside the editor for SQL, with their columns.

import { address, change, get, lines, session } from "./api.js";
import { button, failure, fill, h, Part, place } from "./dom.js";
import { number } from "./format.js";
import { identifier } from "./sql-editor.js";

/** @typedef {{name: string, type: string}} Column */

/**
 * @typedef {object} Source
 * @property {string} kind one of `KINDS`
 * @property {string} name
 * @property {string} topic
 * @property {string[]} readers the ids of the persistent queries that read it
 * @property {Column[]} [columns] those of a topic are asked for when they are needed, since the node reads messages for them
 * @property {Promise<void>} [asked]
 */

const KINDS = Object.entries({ stream: "Streams", table: "Tables", topic: "Topics" });

/** Of each kind. The filter finds the others. */
const SHOWN_MAX = 100;

export class Catalog extends Part {
  /** @type {Source[]} */
  sources = [];
  /** @type {string[]} those of streaming SQL */
  functions = [];
  search = h("input", { type: "search", placeholder: "Filter by name", "aria-label": "Filter streams, tables and topics" });
  list = h("div");

  /**
   * @param {boolean} isStreaming
   * @param {(text: string) => void} insert writes into the editor
   */
  constructor(isStreaming, insert) {
    super();
    this.isStreaming = isStreaming;
    this.insert = insert;
  }

  start() {
    this.search.oninput = () => this.draw();
    fill(this, this.search, this.list);
  }

  load() {
    return this.attempt(async () => {
      /** @type {{topics: {name: string, isInternal: boolean}[]}} */
      const { topics } = await get(["topics"], {}, this.leaving.signal);
      /** @type {Source[]} */
      const sources = topics.filter((topic) => !topic.isInternal).map(({ name }) => ({ kind: "topic", name, topic: name, readers: [] }));
      try {
        // An SQL server that was never used would start.
        const isUsed = this.isStreaming || topics.some(({ name }) => name.endsWith("_command_topic"));
        if (session.hasSql && isUsed) sources.unshift(...(await this.declared()));
      } finally {
        this.sources = sources;
        this.draw();
      }
    });
  }

  /** @returns {Promise<Source[]>} */
  async declared() {
    // This role may be refused streaming SQL, which would be a denial in the audit log.
    if (!this.isStreaming && session.role === "develop") return [];

    const { answers } = await change("POST", ["sql"], { sql: "DESCRIBE STREAMS; DESCRIBE TABLES; SHOW FUNCTIONS;" });
    this.functions = answers[2].functions.map((/** @type {any} */ each) => each.name);
    return [...answers[0].sourceDescriptions, ...answers[1].sourceDescriptions].map(({ type, name, topic, readQueries, fields }) => {
      const source = { kind: type.toLowerCase(), name, topic, readers: readQueries.map((/** @type {any} */ query) => query.id) };
      if (!this.isStreaming) return { ...source, name: name === name.toUpperCase() ? name.toLowerCase() : name };
      const column = (/** @type {any} */ field) => ({ name: field.name, type: `${field.schema.type} ${field.type ?? ""}`.trim() });
      return { ...source, columns: fields.map(column) };
    });
  }

  /** What a statement can name after FROM. */
  readable() {
    return this.sources.filter(({ kind }) => kind !== "topic" || !this.isStreaming);
  }

  /**
   * Finds its columns, once.
   * @param {Source} source
   */
  async describe(source) {
    const ask = async () => {
      const body = JSON.stringify({ sql: `select * from ${identifier(source.name, false)} limit 0` });
      const options = { method: "POST", headers: { "content-type": "application/json" }, body, signal: this.leaving.signal };
      for await (const { columns, types } of lines(address(["questions"]), options)) {
        source.columns ??= /** @type {string[]} */ (columns).map((name, index) => ({ name, type: types[index] }));
      }
    };
    if (!source.columns && session.hasQuestions) await (source.asked ??= ask());
  }

  /**
   * The statements that show a topic live. If it has no stream or table, they create a stream.
   * @param {string} topic
   */
  follow(topic) {
    const known = this.readable().find((source) => source.topic === topic);
    let name = known?.name ?? topic.toUpperCase().replace(/\W/g, "_");
    while (!known && this.readable().some((source) => source.name === name)) name += "_2";
    const create = known ? "" : `CREATE STREAM IF NOT EXISTS ${identifier(name, true)} WITH (KAFKA_TOPIC='${topic.replaceAll("'", "''")}');\n`;
    return { sql: `${create}SELECT * FROM ${identifier(name, true)} EMIT CHANGES;`, onlyReads: Boolean(known) };
  }

  draw() {
    const opened = new Set([...this.querySelectorAll("details[open]")].map((entry) => entry.id));
    const groups = KINDS.flatMap(([kind, title]) => {
      const found = this.sources.filter((source) => source.kind === kind && source.name.toLowerCase().includes(this.search.value.toLowerCase()));
      const rest = found.length > SHOWN_MAX && h("p", { class: "hint" }, `Use the filter to find the other ${number(found.length - SHOWN_MAX)}.`);
      return found.length ? [h("h3", null, title), ...found.slice(0, SHOWN_MAX).map((source) => this.entry(source, opened)), rest] : [];
    });
    fill(this.list, groups.length ? groups : h("p", { class: "hint" }, "No streams, tables or topics."));
  }

  /**
   * @param {Source} source
   * @param {Set<string>} opened the ids of the entries that stay open
   */
  entry(source, opened) {
    const isBare = this.isStreaming && source.kind === "topic";
    const write = (/** @type {string} */ name) => this.insert(identifier(name, this.isStreaming));
    const column = (/** @type {Column} */ { name, type }) =>
      h("p", null, isBare ? name : button(name, () => write(name), { class: "link", title: "Insert" }), h("small", null, type));
    const body = h("div");
    const toggle = async () => {
      const use = isBare
        ? button("Insert a query", () => this.insert(this.follow(source.topic).sql), { class: "quiet" })
        : button("Insert the name", () => write(source.name), { class: "quiet" });
      const problem = await this.describe(source).then(() => null, failure);
      fill(body, problem, source.columns?.map(column), h("p", null, use, h("a", { href: place(["topics", source.topic]) }, "View messages")));
    };
    const id = `${source.kind}:${source.name}`;
    return h("details", { id, open: opened.has(id), toggle }, h("summary", { title: source.name }, source.name), body);
  }
}
customElements.define("sql-catalog", Catalog);
