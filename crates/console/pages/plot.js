// A line chart of the rows of a query.

import { svg } from "./chart.js";
import { h } from "./dom.js";
import { amount, number, time } from "./format.js";

/** @typedef {import("./rows.js").Rows} Rows */
/** @typedef {{x: number, y: number, label: string, text: string | null}} Point */

/** The width and height of the drawing, which is stretched to its place. */
const SIZE = 1000;

/** As many as there are colours. */
const LINES_MAX = 6;

/** More points are too close to each other for the mouse. */
const HINTS_MAX = 200;

const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 6 });

/**
 * The first time, or else the first label, goes to the right. Each number is a line, once for each value of the other labels.
 * @param {Rows} rows
 */
export function plot(rows) {
  const along = rows.indexes("time", "day")[0] ?? rows.labels[0];
  const all = [...linesOf(rows, along)];
  const lines = all.slice(0, LINES_MAX);
  const points = lines.flatMap(([, line]) => line).sort((one, other) => one.x - other.x);
  if (points.length === 0) return [h("p", { class: "hint blank" }, "All values are null.")];
  const [first, last] = [points[0], points[points.length - 1]];
  const least = points.reduce((least, { y }) => Math.min(least, y), 0);
  const marks = ticks(least, points.reduce((most, { y }) => Math.max(most, y), 0));
  const [top, bottom] = [marks[0], marks[marks.length - 1]];
  const x = (/** @type {number} */ value) => Math.round(last.x > first.x ? (SIZE * (value - first.x)) / (last.x - first.x) : SIZE / 2);
  const y = (/** @type {number} */ value) => Math.round((SIZE * (top - value)) / (top - bottom));
  // A path without a length is drawn as a dot.
  const path = (/** @type {Point[]} */ line) => `M${line.map((point) => `${x(point.x)} ${y(point.y)}`).join("L")}h0`;
  const area = (/** @type {Point[]} */ line) => `${path(line)}V${y(0)}H${x(line[0].x)}z`;
  const drawing = svg(
    "svg",
    { viewBox: `0 0 ${SIZE} ${SIZE}`, preserveAspectRatio: "none", role: "img", "aria-label": `From ${first.label} to ${last.label}` },
    svg("path", { class: "grid", d: marks.map((mark) => `M0 ${y(mark)}H${SIZE}`).join("") }),
    ...lines.flatMap(([, line], index) => [
      svg("path", { class: `area series-${index}`, d: area(line) }),
      svg("path", { class: `curve series-${index}${line.length === 1 ? " dot" : ""}`, d: path(line) }),
    ]),
    ...hints(lines, x),
  );
  const keys = lines.map(([name, line], index) =>
    h("span", null, h("i", { class: `series-${index}` }), `${name} `, h("b", null, amount(line[line.length - 1].text))),
  );
  const scale = h("div", { class: "scale" }, marks.map((mark) => h("span", null, compact.format(mark))));
  const axis = h("div", { class: "axis" }, ends(rows.kinds[along], first, last).map((text) => h("span", null, text)));
  const rest = all.length > lines.length && h("p", { class: "hint" }, `The first ${lines.length} of ${number(all.length)} lines.`);
  return [h("figure", { class: "plot" }, h("figcaption", null, keys), scale, drawing, axis), rest];
}

/**
 * The points of each line from left to right, by its name.
 * @param {Rows} rows
 * @param {number} along
 */
function linesOf(rows, along) {
  /** @type {Map<string, Point[]>} */
  const lines = new Map();
  /** @type {Map<string, number>} texts have equal distances, in the order of the rows */
  const places = new Map();
  const splits = rows.indexes("text").filter((index) => index !== along);
  for (const row of rows.current()) {
    const label = rows.text(row, along) ?? "null";
    if (!places.has(label)) places.set(label, places.size);
    const x = rows.kinds[along] === "text" ? (places.get(label) ?? 0) : rows.number(row, along);
    for (const column of rows.values) {
      const y = rows.number(row, column);
      if (!Number.isFinite(x) || !Number.isFinite(y)) continue;
      const names = splits.map((index) => row[index] ?? "null");
      if (names.length === 0 || rows.values.length > 1) names.push(rows.columns[column]);
      const line = lines.get(names.join(" · ")) ?? [];
      line.push({ x, y, label, text: row[column] });
      lines.set(names.join(" · "), line);
    }
  }
  for (const line of lines.values()) line.sort((one, other) => one.x - other.x);
  // The order of rows may change from one run to the next, and the colours must not.
  return splits.length ? new Map([...lines].sort(([one], [other]) => one.localeCompare(other, "en", { numeric: true }))) : lines;
}

/**
 * Round numbers that enclose a range, from the top down.
 * @param {number} least
 * @param {number} most
 */
function ticks(least, most) {
  const rough = (most - least || 1) / 4;
  const power = 10 ** Math.floor(Math.log10(rough));
  const step = ([1, 2, 2.5, 5].find((factor) => factor * power >= rough) ?? 10) * power;
  const low = Math.floor(least / step);
  const high = Math.max(Math.ceil(most / step), low + 1);
  return Array.from({ length: high - low + 1 }, (_, index) => (high - index) * step);
}

/**
 * The labels of the horizontal axis. Times are as exact as their distance needs.
 * @param {import("./rows.js").Kind} kind
 * @param {Point} first
 * @param {Point} last
 */
function ends(kind, first, last) {
  if (first.x === last.x) return ["", first.label, ""];
  if (kind !== "time") return [first.label, last.label];
  const [from, to] = [time(first.x), time(last.x)];
  const end = last.x - first.x < 600_000 ? 19 : 16;
  return [from.slice(0, end), to.slice(from.slice(0, 10) === to.slice(0, 10) ? 11 : 0, end)];
}

/**
 * Upright stripes that name the values under the mouse.
 * @param {[string, Point[]][]} lines
 * @param {(value: number) => number} x
 */
function hints(lines, x) {
  /** @type {Map<number, string>} */
  const texts = new Map();
  for (const [name, line] of lines) {
    for (const point of line) texts.set(point.x, `${texts.get(point.x) ?? point.label}\n${name} ${amount(point.text)}`);
  }
  if (texts.size > HINTS_MAX) return [];
  return [...texts].map(([at, text]) => svg("path", { class: "stripe", d: `M${x(at)} 0V${SIZE}` }, svg("title", {}, text)));
}
