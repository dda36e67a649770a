// Runs queries over any topic and statements of streaming SQL, and shows the rows of queries as they arrive.

import { address, change, lines, session } from "./api.js";
import { commandLine, ottla, quote } from "./command.js";
import { button, concern, failure, fill, h, heading, Part, place, plainTable, refresh, select } from "./dom.js";
import { downloadRows } from "./download.js";
import { number, plural } from "./format.js";
import { isLost } from "./live.js";
import { ownTeams } from "./owner.js";
import { isNumber, Rows } from "./rows.js";
import { Catalog } from "./sql-catalog.js";
import { Editor } from "./sql-editor.js";
import { askToPin } from "./tile-form.js";
import { pauseOf, showView, VIEWS } from "./views.js";

/** The maximum number of rows on the page. */
const ROWS_MAX = 500;

/** The rows that are kept for charts and files. A query over any topic has no more. */
const KEPT_MAX = 10_000;

/** @typedef {"streaming" | "question"} Language */

/** For each language: its address, its name in the browser's storage, and what the page says. */
const LANGUAGES = {
  question: {
    href: "#/sql/query",
    key: "question",
    title: "Query any topic",
    about: "Query the current contents of any topic in the PostgreSQL dialect. Each topic is a table.",
    example: "select table_name from information_schema.tables",
  },
  streaming: {
    href: "#/sql",
    key: "sql",
    title: "Streaming SQL",
    about: "Run continuous queries on declared streams and tables in the ksqlDB dialect.",
    example: "SHOW STREAMS;",
  },
};

/**
 * The settings of SET and DEFINE, which apply to later statements, as in the shell.
 * @typedef {{properties: Record<string, string>, variables: Record<string, string>}} SqlSession
 */

/** @returns {SqlSession} */
function savedSession() {
  const saved = sessionStorage.getItem("sql-session");
  return saved ? JSON.parse(saved) : { properties: {}, variables: {} };
}

export class SqlPage extends Part {
  /**
   * @param {Language} language
   * @param {URLSearchParams} parameters the `topic` of a first query, its `view`, and `from=beginning`
   */
  constructor(language, parameters) {
    super();
    this.language = language;
    this.parameters = parameters;
    this.topic = parameters.get("topic");
    this.team = select([["", "as yourself"]], "", { "aria-label": "Run as", hidden: true });
  }

  start() {
    const { key, about, example } = LANGUAGES[this.language];
    const isQuestion = this.language === "question";
    this.running = new AbortController();
    /** @type {Catalog} */
    const catalog = new Catalog(!isQuestion, (words) => editor.insert(words));
    const editor = new Editor(catalog);
    const { text } = editor;
    text.value = this.topic ? "" : (sessionStorage.getItem(key) ?? example);
    this.settings = h("div");
    const result = h("div");
    const status = h("p", { class: "status", role: "status" });
    const stop = button("Stop", () => this.running?.abort(), { hidden: true });
    const queries = h("div");
    const views = select(VIEWS, this.parameters.get("view") ?? "table", { "aria-label": "Show as" });
    /** @type {number | undefined} */
    let timer;
    // The statements of a script share one update.
    const update = () => {
      clearTimeout(timer);
      timer = setTimeout(() => catalog.load().then(() => this.attempt(() => showQueries(queries, catalog))), 200);
    };
    const run = async () => {
      this.running?.abort();
      const running = new AbortController();
      this.running = running;
      sessionStorage.setItem(key, text.value);
      const sql = text.value;
      stop.hidden = false;
      fill(status, "Running…");
      fill(result);
      const output = new Output(result, status, views, (rows, query) => this.tools(rows, query ?? sql, views));
      const command = isQuestion ? `ottla query ${quote(sql)}` : asCommand(sql);
      try {
        await this.run(sql, output, running.signal, update);
        output.end("Done.");
      } catch (error) {
        if (this.running !== running) return;
        output.end(running.signal.aborted ? "Stopped." : "");
        const lost = "The connection to the node was lost. Run the query again to see new rows.";
        if (!running.signal.aborted) output.fail(isLost(error) ? lost : error);
      }
      result.append(commandLine(this.team.value ? command.replace(/^ottla \w+/, (start) => `${start} --team ${quote(this.team.value)}`) : command));
      stop.hidden = true;
    };
    const keydown = (/** @type {KeyboardEvent} */ event) => {
      if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) run();
    };
    text.addEventListener("keydown", keydown);
    this.leaving.signal.addEventListener("abort", () => this.running?.abort());
    const tabs = Object.entries(LANGUAGES).map(([language, { href, title }]) =>
      h("a", { href, "aria-current": language === this.language ? "page" : null }, title),
    );
    fill(this, heading("SQL"), h("nav", { class: "tabs", "aria-label": "Languages" }, tabs), h("p", { class: "hint" }, about));
    if (isQuestion && !session.hasQuestions) {
      this.append(noEngine());
      return;
    }
    if (!isQuestion && !session.hasSql) this.append(failure("Streaming SQL is disabled on this node. To enable it, set ottla.sql.listener=HOST:PORT."));
    const hint = h("span", { class: "hint" }, "or Ctrl-Enter. Tab completes a word.");
    const buttons = h("div", { class: "buttons start" }, button("Run", run, { class: "primary" }), stop, this.team, hint);
    if (session.hasTeams) this.attempt(() => this.loadTeams());
    this.append(h("div", { class: "workbench" }, h("div", null, editor.element, buttons, this.settings, status, result), catalog));
    const loaded = catalog.load();
    if (isQuestion) {
      if (!this.topic) return;
      text.value = `select * from "${this.topic.replaceAll('"', '""')}" limit 100`;
      run();
      return;
    }
    this.append(h("h2", null, "Running queries"), queries);
    this.showSettings();
    loaded.then(() => {
      if (!session.hasSql || this.leaving.signal.aborted) return;
      this.every(10000, () => showQueries(queries, catalog));
      if (!this.topic) return;
      const { sql, onlyReads } = catalog.follow(this.topic);
      text.value = this.parameters.get("from") === "beginning" ? `SET 'auto.offset.reset' = 'earliest';\n${sql}` : sql;
      // A link may come from anywhere, so it must not create anything.
      if (onlyReads) run();
      else fill(status, `The topic ${this.topic} has no stream yet. Click Run to create one and see its rows.`);
    });
  }

  /**
   * What a user can do with the rows of a query.
   * @param {Rows} rows
   * @param {string} sql
   * @param {HTMLSelectElement} views
   */
  tools(rows, sql, views) {
    const { language } = this;
    const pinned = language === "question" ? sql : [...settings(savedSession()), sql].join("\n");
    const pin = () =>
      this.attempt(async () => {
        const board = await askToPin({ language, sql: pinned, view: views.value });
        if (board) location.hash = place(["boards", board]);
      });
    return [views, button("Pin to a board", pin), button("CSV", () => downloadRows(this.topic ?? "rows", rows))];
  }

  /**
   * @param {string} sql
   * @param {Output} output
   * @param {AbortSignal} signal
   * @param {() => void} changed is called after each statement that has created or changed something
   */
  async run(sql, output, signal, changed) {
    const options = {
      method: "POST",
      headers: { "content-type": "application/json", ...(this.team.value && { "ottla-team": this.team.value }) },
      body: JSON.stringify({ sql, session: savedSession() }),
      signal,
    };
    for await (const line of lines(address([this.language === "question" ? "questions" : "sql"]), options)) {
      if (line.answer?.commandStatus) changed();
      if (line.session) {
        sessionStorage.setItem("sql-session", JSON.stringify(line.session));
        this.showSettings();
      } else if (line.answer) output.add(answer(line.answer));
      else if (line.columns) output.beginQuery(line);
      else if (line.notices) output.warn(line.notices);
      else if (line.end) Object.assign(output.rows ?? {}, line.end);
      else output.row(line.cells ?? [line.text]);
    }
  }

  /** Offers the user's teams, which then own what a statement creates. */
  async loadTeams() {
    for (const name of await ownTeams(this.leaving.signal)) this.team.append(h("option", { value: name }, `as the team ${name}`));
    this.team.hidden = this.team.length === 1;
  }

  /** Shows the settings that apply to all statements. */
  showSettings() {
    const words = settings(savedSession());
    const forget = () => {
      sessionStorage.removeItem("sql-session");
      this.showSettings();
    };
    if (!this.settings) return;
    fill(
      this.settings,
      words.length
        ? h(
            "p",
            { class: "hint" },
            "For all statements: ",
            h("code", null, words.join(" ")),
            " ",
            button("Clear", forget, { class: "quiet" }),
          )
        : null,
    );
  }
}
customElements.define("sql-page", SqlPage);

/**
 * Lists the persistent queries, with links to their topics.
 * @param {HTMLElement} element
 * @param {Catalog} catalog
 */
async function showQueries(element, catalog) {
  const { answers } = await change("POST", ["sql"], { sql: "SHOW QUERIES;" });
  /** @type {any[]} */
  const queries = answers[0]?.queries ?? [];
  // Older servers name the readers of each stream only.
  const inputs = (/** @type {any} */ { id, sourceKafkaTopics }) =>
    sourceKafkaTopics ?? catalog.sources.filter(({ readers }) => readers.includes(id)).map(({ topic }) => topic);
  // Another user has started a query.
  if (queries.some((each) => inputs(each).length === 0)) await catalog.load();
  const links = (/** @type {string[]} */ topics) =>
    h("span", { class: "links" }, topics.map((topic) => h("a", { href: place(["topics", topic]) }, topic)));
  const rows = queries.map((each) => [each.id, each.state, links(inputs(each)), links(each.sinkKafkaTopics), each.skippedRecords, each.queryString]);
  const none = h("p", { class: "hint" }, "None. CREATE MATERIALIZED VIEW or CREATE STREAM … AS SELECT starts one.");
  refresh(element, rows.length ? table(["Query", "State", "Reads", "Writes", "Skipped messages", "Statement"], rows) : none);
}

function noEngine() {
  if (!session.hasNode) {
    const remedy = "For any other cluster, use the command ottla query.";
    return concern({ isUrgent: false, text: "Only the console of a node runs queries over any topic.", remedy });
  }
  const remedy = "Set ottla.query.listener (for example, to postgresql://localhost:5433) and restart the node.";
  return concern({ isUrgent: false, text: "Queries are disabled on this node.", remedy });
}

/**
 * The statements that restore a session.
 * @param {SqlSession} session
 */
function settings({ properties, variables }) {
  const quoted = (/** @type {string} */ text) => `'${text.replaceAll("'", "''")}'`;
  return [
    ...Object.entries(properties).map(([name, value]) => `SET ${quoted(name)} = ${quoted(value)};`),
    ...Object.entries(variables).map(([name, value]) => `DEFINE ${name} = ${quoted(value)};`),
  ];
}

/**
 * The equivalent command, with all settings of the session.
 * @param {string} sql
 */
function asCommand(sql) {
  return ottla("sql", "-e", [...settings(savedSession()), sql].join("\n"));
}

/** The results of a script. Scrolls to the newest rows unless the user has scrolled up. */
class Output {
  /**
   * @param {HTMLElement} place
   * @param {HTMLElement} status
   * @param {HTMLSelectElement} views chooses how the last query is shown
   * @param {(rows: Rows, sql: string | undefined) => HTMLElement[]} tools the buttons of a query
   */
  constructor(place, status, views, tools) {
    this.views = views;
    this.tools = tools;
    /** @type {Rows | null} the rows of the last query */
    this.rows = null;
    this.bar = h("div", { class: "buttons start" });
    this.chart = h("div", { class: "view result", hidden: true });
    /** @type {HTMLElement | null} its table */
    this.table = null;
    /** How the script has ended, once it has. */
    this.ending = "";
    /** @type {HTMLElement | null} */
    this.problem = null;
    views.onchange = () => {
      this.drawChart();
      this.draw();
      if (this.rows) this.say(this.ending);
    };
    this.place = place;
    this.status = status;
    /** @type {HTMLElement | null} */
    this.body = null;
    /** @type {HTMLElement | null} */
    this.box = null;
    /** @type {boolean[]} */
    this.areNumbers = [];
    /** @type {(string | null)[][]} */
    this.waiting = [];
    this.count = 0;
    /** The last height of the table. */
    this.height = 0;
    this.isDrawn = true;
  }

  /** @param {Node} node */
  add(node) {
    this.draw();
    this.body = null;
    this.place.append(node);
  }

  /** @param {{columns: string[], types: string[], isLive?: boolean, sql?: string}} head */
  beginQuery(head) {
    if (this.table) this.table.hidden = false;
    this.place.append(this.bar, this.chart);
    this.draw();
    this.rows = new Rows(head, KEPT_MAX);
    fill(this.bar, this.tools(this.rows, head.sql));
    this.begin(head.columns, head.types);
    this.table = this.box;
    this.drawChart();
  }

  /** Shows a chart in place of the table, if the user has chosen one. */
  drawChart() {
    if (!this.rows || !this.table) return;
    this.chart.hidden = this.views.value === "table";
    this.table.hidden = !this.chart.hidden;
    if (this.chart.hidden) return;
    const before = this.chart.firstChild;
    showView(this.chart, this.views.value, this.rows);
    // A new map is too high to fit below the editor.
    if (this.views.value === "map" && this.chart.firstChild !== before) this.chart.scrollIntoView({ block: "nearest" });
  }

  /**
   * Begins a table.
   * @param {string[]} columns
   * @param {string[]} [types]
   */
  begin(columns, types) {
    this.draw();
    this.count = 0;
    this.areNumbers = (types ?? []).map(isNumber);
    this.body = h("tbody");
    const titles = columns.map((name, index) =>
      h("th", { scope: "col", class: this.areNumbers[index] ? "number" : null }, name),
    );
    const head = columns.length ? h("thead", null, h("tr", null, titles)) : null;
    this.box = h("div", { class: "scroll rows", tabindex: 0 }, h("table", null, head, this.body));
    this.place.append(this.box);
    this.say("");
  }

  /** @param {(string | null)[]} cells */
  row(cells) {
    if (!this.body) this.begin([]);
    if (this.box === this.table) this.rows?.add(cells);
    this.count += 1;
    if (this.isFollowed() || this.count <= ROWS_MAX) this.waiting.push(cells);
    if (this.waiting.length > ROWS_MAX) this.waiting.shift();
    if (!this.isDrawn) return;
    this.isDrawn = false;
    setTimeout(() => this.draw(true), pauseOf(this.views.value));
  }

  /** Whether the table shows the last rows. Of a query that ends, the first ones count most. */
  isFollowed() {
    return this.box !== this.table || this.rows?.isLive === true;
  }

  draw(mayWait = false) {
    this.isDrawn = true;
    const { box, body, waiting } = this;
    if (!box || !body || waiting.length === 0) return;
    this.drawChart();
    // Behind a live chart, the rows wait until the table is shown or ends.
    if (box.hidden && mayWait) return this.say("");
    const isAtEnd = this.isFollowed() && box.scrollHeight - box.scrollTop - box.clientHeight < 40;
    const cell = (/** @type {string | null} */ text, /** @type {number} */ index) =>
      h("td", { class: this.areNumbers[index] ? "number" : null }, text ?? h("small", null, "null"));
    body.append(...waiting.map((cells) => h("tr", null, cells.map(cell))));
    this.waiting = [];
    while (body.childElementCount > ROWS_MAX) body.firstElementChild?.remove();
    if (isAtEnd) {
      box.scrollTop = box.scrollHeight;
      // Scrolls the page while the table grows, as a terminal does.
      if (box.clientHeight !== this.height) box.scrollIntoView({ block: "nearest" });
      this.height = box.clientHeight;
    }
    this.say("");
  }

  /** @param {string} text */
  end(text) {
    this.draw();
    this.drawChart();
    this.ending = text;
    this.say(text);
  }

  /** @param {string[]} notices */
  warn(notices) {
    if (this.rows) this.rows.notices = notices;
    this.say("");
  }

  /** @param {unknown} error */
  fail(error) {
    this.problem = failure(error);
    this.status.append(this.problem);
  }

  /** @param {string} text */
  say(text) {
    const rest = this.count > ROWS_MAX && this.chart.hidden ? `, the ${this.isFollowed() ? "last" : "first"} ${number(ROWS_MAX)} are shown` : "";
    const notes = [
      this.rows?.hasMore && "The result has more rows: narrow the query, or save all with ottla query --output.",
      this.count > KEPT_MAX && this.box === this.table && `${this.views.value === "map" ? "The CSV has" : "Charts and the CSV have"} only the last ${number(KEPT_MAX)} rows.`,
      ...(this.chart.hidden ? (this.rows?.notices ?? []) : []),
    ];
    const rows = this.box ? `${plural(this.count, "row")}${rest}. ` : "";
    const warnings = notes.map((note) => note && h("span", { class: "warn" }, ` ${note}`));
    fill(this.status, `${rows}${text}`, warnings, this.problem);
  }
}

/**
 * @param {string[]} columns
 * @param {unknown[][]} rows
 */
function table(columns, rows) {
  const text = (/** @type {unknown} */ value) => (typeof value === "string" || value instanceof Node ? value : JSON.stringify(value));
  const cell = (/** @type {unknown} */ value) =>
    h("td", { class: typeof value === "number" ? "number" : null }, text(value));
  const titles = columns.map((name) => h("th", { scope: "col" }, name));
  const body = rows.map((row) => h("tr", null, row.map(cell)));
  return h("div", { class: "scroll" }, plainTable(titles, body));
}

/**
 * The result of a statement: a table for lists, otherwise text.
 * @param {any} answer
 */
function answer(answer) {
  const status = answer.commandStatus?.message ?? answer.message;
  if (status) return h("p", { class: "lines" }, status);
  const list = Object.values(answer).find((value) => Array.isArray(value) && typeof value[0] === "object");
  if (list) {
    const names = Object.keys(list[0]).filter((name) => !["@type", "warnings"].includes(name));
    return table(
      names,
      list.map((/** @type {any} */ row) => names.map((name) => row[name])),
    );
  }
  const isEmpty = Object.values(answer).some((value) => Array.isArray(value) && value.length === 0);
  return isEmpty && !answer.sourceDescription
    ? h("p", { class: "hint" }, "There are none.")
    : h("pre", { tabindex: 0 }, JSON.stringify(answer, null, 2));
}
