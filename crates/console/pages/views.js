// Shows the rows of a query as a table, a number, a line, bars or a map.

import { svg } from "./chart.js";
import { fill, h, plainTable, refresh } from "./dom.js";
import { amount, number, time } from "./format.js";
import { PositionMap } from "./map.js";
import { plot } from "./plot.js";

/** @typedef {import("./rows.js").Rows} Rows */
/** @typedef {import("./rows.js").Row} Row */

export const VIEWS = /** @type {[string, string][]} */ ([
  ["table", "Table"],
  ["number", "Number"],
  ["line", "Line"],
  ["bars", "Bars"],
  ["map", "Map"],
]);

const TABLE_ROWS_MAX = 100;
const BARS_MAX = 30;

/**
 * Draws rows into an element. A map that is there keeps its place and zoom.
 * @param {HTMLElement} element
 * @param {string} name one of `VIEWS`
 * @param {Rows} rows
 */
export function showView(element, name, rows) {
  if (name !== "map" || !rows.positions.read) refresh(element, view(name, rows));
  else if (element.firstChild instanceof PositionMap) element.firstChild.show(rows);
  else fill(element, new PositionMap(rows));
}

/**
 * The milliseconds between two drawings of live rows. Marks should move smoothly, whereas text must stay long enough to be read.
 * @param {string} name one of `VIEWS`
 */
export function pauseOf(name) {
  return name === "map" ? 30 : 200;
}

/**
 * @param {string} name one of `VIEWS`
 * @param {Rows} rows
 * @returns {import("./dom.js").Child[]}
 */
function view(name, rows) {
  const notes = rows.notices.map(note);
  if (rows.count === 0) return [blank(rows.isLive ? "Waiting for rows…" : "No rows."), ...notes];
  if (name === "table") return [...table(rows), ...notes];
  if (name === "map") return [blank("A map needs columns such as lat and lon, or latitude and longitude. Rename columns with AS.")];
  const needsLabel = name === "line" && rows.labels.length === 0;
  if (rows.values.length === 0 || needsLabel) {
    return [blank(needsLabel ? "A line chart needs two columns, such as a time and a number." : "The result has no numeric column.")];
  }
  if (name === "number") return [...single(rows), ...notes];
  if (rows.hasMore || rows.hasDropped) {
    notes.push(note(`Only the ${rows.hasMore ? "first" : "last"} ${number(rows.latest.size)} rows are drawn.`));
  }
  return [...(name === "line" ? plot(rows) : bars(rows)), ...notes];
}

/** @param {string} text */
export function blank(text) {
  return h("p", { class: "hint blank" }, text);
}

/** @param {string} text */
function note(text) {
  return h("p", { class: "hint" }, text);
}

/**
 * The newest rows of a push query come first.
 * @param {Rows} rows
 */
function table(rows) {
  const shown = (rows.isLive ? rows.last().reverse() : rows.last()).slice(0, TABLE_ROWS_MAX);
  const style = (/** @type {number} */ index) => (rows.kinds[index] === "number" ? "number" : null);
  const titles = rows.columns.map((name, index) => h("th", { scope: "col", class: style(index) }, name));
  // A column of today's times needs no dates, for which a phone has little room.
  const today = time(Date.now()).slice(0, 11);
  const ofToday = rows.indexes("time").filter((index) => shown.every((row) => rows.text(row, index)?.startsWith(today)));
  const text = (/** @type {Row} */ row, /** @type {number} */ index) =>
    rows.text(row, index)?.slice(ofToday.includes(index) ? today.length : 0);
  const cells = (/** @type {Row} */ row) =>
    row.map((_, index) => h("td", { class: style(index) }, text(row, index) ?? h("small", null, "null")));
  const body = shown.map((row) => h("tr", null, cells(row)));
  const element = plainTable(titles, body);
  const all = `${rows.hasMore ? "more than " : ""}${number(rows.count)}`;
  const rest = !rows.isLive && rows.count > shown.length && note(`The first ${shown.length} of ${all} rows.`);
  return [h("div", { class: "scroll rows", tabindex: 0 }, element), rest];
}

/**
 * The last number of the first row, or of the newest one of a push query. Its other values stand below.
 * @param {Rows} rows
 */
function single(rows) {
  const row = /** @type {Row} */ (rows.last().at(rows.isLive ? -1 : 0));
  const value = rows.values[rows.values.length - 1];
  const others = rows.columns.flatMap((name, index) => (index === value ? [] : [`${name} ${rows.text(row, index)}`]));
  if (!rows.isLive && rows.count > 1) others.push("the first of several rows");
  return [h("p", { class: "figure", title: row[value] }, amount(row[value])), others.length > 0 && note(others.join(" · "))];
}

/**
 * A bar for the last number of each row, in the order of the query. Those of a push query have none, so the longest comes first.
 * @param {Rows} rows
 */
function bars(rows) {
  const column = rows.values[rows.values.length - 1];
  const size = (/** @type {Row} */ row) => {
    const value = rows.number(row, column);
    return Number.isFinite(value) ? value : 0;
  };
  const all = rows.isLive ? rows.current().sort((one, other) => size(other) - size(one)) : rows.current();
  const shown = all.slice(0, BARS_MAX);
  const [least, most] = [Math.min(0, ...shown.map(size)), Math.max(0, ...shown.map(size))];
  const share = (/** @type {number} */ length) => `${((100 * length) / (most - least || 1)).toFixed(1)}%`;
  const bar = (/** @type {Row} */ row) => {
    const label = rows.labels.map((index) => rows.text(row, index) ?? "null").join(" · ") || rows.columns[column];
    const place = { x: share(Math.min(size(row), 0) - least), width: share(Math.abs(size(row))), height: "100%", rx: 3 };
    return [
      h("dt", { title: label }, label),
      h("dd", null, svg("svg", { "aria-hidden": "true" }, svg("rect", place)), h("span", null, amount(row[column]))),
    ];
  };
  const rest = all.length > shown.length && note(`The first ${shown.length} of ${number(all.length)} bars.`);
  return [h("dl", { class: "bars", "aria-label": rows.columns[column] }, shown.flatMap(bar)), rest];
}
