// The text field for SQL, which completes names, keywords and functions.

import { fill, h } from "./dom.js";

/** @typedef {{name: string, text: string, about: string}} Suggestion */

const words = (/** @type {string} */ text) => text.split(/\s+/);

/** Keywords of both dialects, the common ones first. A name that is one of them gets quotes. */
const RESERVED = words(`SELECT FROM WHERE GROUP ORDER BY HAVING LIMIT JOIN LEFT RIGHT FULL INNER OUTER ON AS AND OR NOT NULL IS IN LIKE
  BETWEEN CASE WHEN THEN ELSE END CAST DISTINCT ASC DESC TRUE FALSE WITH INTERVAL PARTITION WINDOW EXISTS VALUES TABLE CREATE INTO ALL
  FOR TO USER`);
const COMMON = [...RESERVED, ...words("EXPLAIN BIGINT BOOLEAN DATE DECIMAL DOUBLE INTEGER TIMESTAMP VARCHAR ARRAY")];
const STREAMING = words(`EMIT CHANGES FINAL ONCE STREAM STREAMS TABLES TOPICS QUERIES FUNCTIONS SHOW DESCRIBE DROP INSERT REPLACE SET DEFINE
  PRINT PAUSE RESUME TERMINATE TUMBLING HOPPING SESSION SIZE ADVANCE GRACE PERIOD RETENTION WITHIN SECONDS MINUTES HOURS DAYS PRIMARY KEY
  STRUCT KAFKA_TOPIC KEY_FORMAT VALUE_FORMAT PARTITIONS ROWTIME WINDOWSTART WINDOWEND MATERIALIZED VIEW SYSTEM_TIME`);
const POSTGRES = words("OFFSET UNION EXCEPT INTERSECT CROSS USING OVER FILTER ILIKE NULLS NUMERIC TEXT TIMESTAMPTZ");

/** The common ones: unlike the server for streaming SQL, this engine has no list to ask for. */
const POSTGRES_FUNCTIONS = words(`count sum avg min max median stddev array_agg string_agg row_number rank lag lead first_value last_value
  coalesce nullif greatest least abs round floor ceil lower upper length trim substr replace concat split_part starts_with regexp_replace
  now date_trunc date_bin date_part extract to_char to_timestamp unnest generate_series latest`);

/** A comment, a string, a quoted name or a word. Each may lack its end. */
const TOKEN = /--.*|\/\*[^]*?(?:\*\/|$)|'[^']*'?|"[^"]*"?|`[^`]*`?|[\p{L}\d_]+/gu;

const SUGGESTIONS_MAX = 8;

/**
 * A name as a statement must spell it. Without quotes, streaming SQL reads it in upper case, and PostgreSQL's in lower case.
 * @param {string} name
 * @param {boolean} isStreaming
 */
export function identifier(name, isStreaming) {
  const [plain, quote] = isStreaming ? [/^[A-Z_][A-Z\d_]*$/, "`"] : [/^[a-z_][a-z\d_]*$/, '"'];
  const isPlain = plain.test(name) && ![...RESERVED, "EMIT", "OFFSET", "UNION"].includes(name.toUpperCase());
  return isPlain ? name.toLowerCase() : quote + name.replaceAll(quote, quote + quote) + quote;
}

export class Editor {
  text = h("textarea", {
    rows: 6,
    spellcheck: "false",
    autocapitalize: "off",
    "aria-label": "Statement",
    "aria-autocomplete": "list",
    "aria-controls": "suggestions",
  });
  list = h("ul", { id: "suggestions", role: "listbox", "aria-label": "Suggestions", hidden: true });
  /** An invisible copy of the text, which tells where the cursor is. */
  mirror = h("div", { class: "mirror" });
  element = h("div", { class: "editor" }, this.text, this.mirror, this.list);
  /** @type {Suggestion[]} */
  suggestions = [];
  /** -1 until the user has pressed an arrow key, so that Enter still ends a line. */
  chosen = -1;
  /** Where the word begins that a suggestion replaces; null if none is wanted. @type {number | null} */
  begin = null;

  /** @param {import("./sql-catalog.js").Catalog} catalog */
  constructor(catalog) {
    this.catalog = catalog;
    this.text.oninput = () => this.suggest(false);
    this.text.onblur = this.text.onclick = () => this.close();
    this.text.onkeydown = (event) => this.press(event);
    // The text field keeps the focus.
    this.list.onmousedown = (event) => event.preventDefault();
  }

  /** @param {KeyboardEvent} event */
  press(event) {
    const { key } = event;
    const count = this.suggestions.length;
    if (key === " " && event.ctrlKey) this.suggest(true);
    else if (count === 0 || event.ctrlKey || event.metaKey || event.shiftKey || event.isComposing) return this.close();
    else if (key === "Tab" || (key === "Enter" && this.chosen >= 0)) this.accept(Math.max(0, this.chosen));
    else if (key === "ArrowDown" || key === "ArrowUp") {
      this.chosen = (Math.max(0, this.chosen) + (key === "ArrowDown" ? 1 : count - 1)) % count;
      this.draw();
    } else if (key === "Escape") this.close();
    else return this.close();
    event.preventDefault();
    event.stopPropagation();
  }

  /** @param {boolean} isAsked whether to suggest before the first letter */
  suggest(isAsked) {
    const { catalog } = this;
    const { isStreaming } = catalog;
    const before = this.text.value.slice(0, this.text.selectionStart);
    const last = [...before.matchAll(TOKEN)].at(-1);
    const word = last && last.index + last[0].length === before.length ? last[0] : "";
    this.close();
    if (/^['/-]/.test(word) || !(word || isAsked || /[a-z_"`]\.$/i.test(before))) return;
    this.begin = before.length - word.length;
    const named = new Set(this.text.value.toLowerCase().match(TOKEN)?.map((token) => token.replace(/^["`]|["`]$/g, "")));
    const used = catalog.readable().filter(({ name }) => named.has(name.toLowerCase()));
    for (const source of used.filter(({ columns, asked }) => !columns && !asked)) {
      // The list beside the editor shows a failure.
      catalog.describe(source).then(() => source.columns && this.begin != null && this.suggest(isAsked), () => {});
    }
    const ofName = (/** @type {string} */ name, /** @type {string} */ about) => ({ name, about, text: identifier(name, isStreaming) });
    const inCase = (/** @type {string} */ name) => (/[a-z]/.test(word) ? name.toLowerCase() : name.toUpperCase());
    const sources = catalog.readable().map(({ name, kind }) => ofName(name, kind));
    const columns = (used.length ? used : catalog.readable()).flatMap((source) => source.columns ?? []).map(({ name, type }) => ofName(name, type));
    const keywords = [...COMMON, ...(isStreaming ? STREAMING : POSTGRES)].map((name) => ({ name, text: inCase(name), about: "" }));
    const functions = (isStreaming ? catalog.functions : POSTGRES_FUNCTIONS).map((name) => ({ name, text: `${inCase(name)}(`, about: "function" }));
    const start = before.slice(0, this.begin);
    let groups = used.length ? [columns, keywords, functions, sources] : [keywords, columns, functions, sources];
    if (/\b(from|join|into)\s+$/i.test(start)) groups = [sources, functions.filter(({ name }) => name === "latest")];
    else if (start.endsWith(".")) groups = [columns];
    const prefix = word.replace(/^["`]/, "").toLowerCase();
    const found = new Map(groups.flat().filter(({ name }) => name.toLowerCase().startsWith(prefix)).map((each) => [each.text, each]));
    if (found.size === 1 && found.has(word)) return;
    this.suggestions = [...found.values()].slice(0, SUGGESTIONS_MAX);
    this.draw();
    const cursor = h("span", null, word || ".");
    fill(this.mirror, start, cursor);
    const left = Math.max(0, Math.min(cursor.offsetLeft, this.text.offsetWidth - this.list.offsetWidth));
    this.list.style.translate = `${left}px ${cursor.offsetTop + cursor.offsetHeight + 4 - this.text.scrollTop}px`;
  }

  draw() {
    const chosen = Math.max(0, this.chosen);
    const options = this.suggestions.map(({ text, about }, index) => {
      const attributes = { id: `suggestion-${index}`, role: "option", "aria-selected": String(index === chosen) };
      return h("li", { ...attributes, click: () => this.accept(index) }, h("code", null, text), h("small", null, about));
    });
    fill(this.list, options);
    this.list.hidden = options.length === 0;
    this.text.setAttribute("aria-activedescendant", options[chosen]?.id ?? "");
  }

  close() {
    Object.assign(this, { suggestions: [], chosen: -1, begin: null });
    this.draw();
  }

  /** @param {number} index */
  accept(index) {
    const { value, selectionEnd } = this.text;
    const begin = this.begin ?? selectionEnd;
    const isInQuotes = begin < selectionEnd && /["`]/.test(value[begin]) && value[selectionEnd] === value[begin];
    this.text.setSelectionRange(begin, selectionEnd + Number(isInQuotes));
    this.insert(this.suggestions[index].text);
  }

  /**
   * Replaces the selected text.
   * @param {string} text
   */
  insert(text) {
    const gap = /[\w;"`]/.test(this.text.value.charAt(this.text.selectionStart - 1)) ? " " : "";
    this.text.focus();
    // Unlike `setRangeText`, this can be undone.
    document.execCommand("insertText", false, gap + text);
    this.close();
  }
}
