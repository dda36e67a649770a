// Materialized views: their state, definitions and first rows.

import { address, lines, session } from "./api.js";
import { ottla } from "./command.js";
import { ask } from "./dialog.js";
import { button, concern, fact, failure, fill, h, heading, Part, place, refresh } from "./dom.js";
import { flowPlace } from "./flow-graph.js";
import { number } from "./format.js";
import { Rows } from "./rows.js";
import { Table } from "./table.js";
import { showView } from "./views.js";

/** @typedef {Record<string, string | null>} View a row of `pg_stat_views` */

const REFRESH_MS = 5000;
const ROWS_MAX = 100;

export class ViewsPage extends Part {
  start() {
    /** @type {Table<View>} */
    const table = new Table(
      [
        { title: "View", cell: ({ name }) => h("a", { href: place(["views", name ?? ""]) }, name), value: ({ name }) => name },
        { title: "State", cell: stateOf, value: ({ state }) => state },
        { title: "Lag", cell: ({ behind }) => count(behind), value: ({ behind }) => Number(behind), isNumber: true },
        { title: "Owner", cell: ({ owner }) => owner || "–", value: ({ owner }) => owner },
        { title: "Problem", cell: ({ problem }) => h("span", { class: "cell", title: problem }, problem || "–") },
      ],
      { id: ({ name }) => name ?? "", find: ({ name }) => name ?? "", label: "views", empty: "There are no materialized views yet." },
    );

    fill(this, heading("Views", h("a", { href: place(["sql", "query"]) }, "Create one with SQL")));
    if (!hasEngine(this)) return;
    this.append(table.element);
    this.every(REFRESH_MS, async () => table.show(await listViews(this.leaving.signal)));
  }
}
customElements.define("views-page", ViewsPage);

export class ViewPage extends Part {
  /** @param {string} name */
  constructor(name) {
    super();
    this.name = name;
  }

  start() {
    const summary = h("div");
    const rows = h("div");
    const query = h("a", { href: place(["sql", "query"], { topic: this.name }) }, "Query it");
    fill(this, heading(this.name, query, button("Drop", () => this.drop(), { class: "danger" })));
    if (!hasEngine(this)) return;
    this.append(summary, rows);

    let hasRows = false;
    this.every(REFRESH_MS, async () => {
      const all = await listViews(this.leaving.signal);
      const view = all.find(({ name }) => name === this.name);
      refresh(summary, view ? summaryOf(view, all) : failure(`There is no materialized view ${this.name}.`));
      if (!view || hasRows) return;

      hasRows = true;
      this.showRows(rows);
    });
  }

  /**
   * A query of a large view may be slow, so the rows are not reloaded by themselves.
   * @param {HTMLElement} element
   */
  async showRows(element) {
    const shown = h("div", null, h("p", { class: "hint" }, "Reading…"));
    const reload = button("Reload", () => this.showRows(element), { class: "quiet" });
    fill(element, h("div", { class: "heading" }, h("h2", null, "Rows"), reload), shown);

    try {
      showView(shown, "table", await run(`select * from ${quoted(this.name)} limit ${ROWS_MAX}`, this.leaving.signal));
    } catch (error) {
      fill(shown, failure(error));
    }
  }

  async drop() {
    const sql = `DROP MATERIALIZED VIEW ${quoted(this.name)}`;
    const isDone = await ask({
      title: `Drop ${this.name}`,
      body: [h("p", null, "This deletes the view and its topic. A recreated view can use only the data that its sources still retain.")],
      command: () => ottla("query", sql),
      action: "Drop",
      isDangerous: true,
      run: async () => void (await run(sql, this.leaving.signal)),
    });
    if (isDone) location.hash = place(["views"]);
  }
}
customElements.define("view-page", ViewPage);

/**
 * @param {View} view
 * @param {View[]} all
 */
function summaryOf(view, all) {
  const link = (/** @type {string} */ name) =>
    h("a", { href: place([all.some((other) => other.name === name) ? "views" : "topics", name]) }, name);
  const readers = all.filter((other) => sourcesOf(other).includes(view.name ?? "")).map(({ name }) => name ?? "");
  const list = (/** @type {string} */ text, /** @type {string[]} */ names) =>
    names.length > 0 && h("p", null, text, names.flatMap((name, index) => [index > 0 && ", ", link(name)]));

  return [
    h("p", { class: "summary" }, stateOf(view), view.owner ? `, owned by ${view.owner}` : ""),
    view.problem ? concern({ isUrgent: view.state === "failed", text: view.problem, remedy: "" }) : null,
    h(
      "dl",
      { class: "numbers" },
      fact("Lag", count(view.behind)),
      fact("Skipped rows", count(view.left_out)),
      fact("Late records", count(view.late)),
      fact("Partitions", count(view.partitions)),
      fact("Key", view.key || "–"),
      view.watermark ? fact("Watermark", view.watermark) : null,
    ),
    list("Reads ", sourcesOf(view)),
    list("Is read by ", readers),
    h(
      "p",
      { class: "links" },
      h("a", { href: place(["topics", view.name ?? ""]) }, "Its topic"),
      h("a", { href: flowPlace(`query:${view.query_id}`) }, "Show its flow"),
    ),
    ...(view.definition ? [h("h2", null, "Definition"), h("pre", { tabindex: 0 }, view.definition)] : []),
  ];
}

/** @param {View} view */
function sourcesOf({ sources }) {
  return (sources ?? "").split(",").map((name) => name.trim()).filter(Boolean);
}

/** @param {View} view */
function stateOf({ state, problem }) {
  return h("span", { class: state === "failed" ? "bad" : problem ? "warn" : null }, state);
}

/** @param {string | null} text */
function count(text) {
  return number(text ? Number(text) : null);
}

/** @param {string} name */
function quoted(name) {
  return `"${name.replaceAll('"', '""')}"`;
}

/** @param {HTMLElement} page gets the reason if the console has no engine for queries */
function hasEngine(page) {
  if (!session.hasQuestions) page.append(h("p", null, "Views are available only in the console of a node that sets ", h("code", null, "ottla.query.listener"), "."));
  return session.hasQuestions;
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<View[]>}
 */
async function listViews(signal) {
  /** @type {View[]} */
  const views = [];
  /** @type {string[]} */
  let names = [];
  for await (const { columns, cells } of lines(address(["views"]), { signal })) {
    names = columns ?? names;
    if (cells) views.push(Object.fromEntries(names.map((name, index) => [name, cells[index]])));
  }
  return views;
}

/**
 * @param {string} sql
 * @param {AbortSignal} signal
 */
async function run(sql, signal) {
  const options = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify({ sql }), signal };
  let rows = new Rows({ columns: [], types: [] }, ROWS_MAX);
  for await (const line of lines(address(["questions"]), options)) {
    if (line.columns) rows = new Rows(line, ROWS_MAX);
    if (line.cells) rows.add(line.cells);
    if (line.end) rows.notices = line.end.notices;
  }
  return rows;
}
