// Graphs of values over time, in SVG.

import { h } from "./dom.js";
import { time } from "./format.js";

const WIDTH = 600;
const HEIGHT = 120;
const NAMESPACE = "http://www.w3.org/2000/svg";

/** @typedef {{last: number, step: number, values: (number | null)[]}} Points */
/** @typedef {{name: string, points: Points | null | undefined}} Series */

/**
 * @param {string} name
 * @param {Record<string, string | number>} attributes
 * @param {...(Node | string)} children
 */
export function svg(name, attributes, ...children) {
  const element = document.createElementNS(NAMESPACE, name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, String(value));
  element.append(...children);
  return element;
}

/**
 * A graph with its newest values beside the title. All lines share one scale.
 * @param {string} title
 * @param {Series[]} series
 * @param {(value: number) => string} format
 */
export function chart(title, series, format) {
  const known = series.flatMap(({ name, points }) =>
    points && points.values.some((value) => value != null) ? [{ name, points }] : [],
  );
  if (known.length === 0) {
    return h(
      "figure",
      { class: "chart" },
      h("figcaption", null, h("b", null, title)),
      h("p", { class: "hint" }, "No data yet. The first values appear within a minute."),
    );
  }
  const most = Math.max(...known.flatMap(({ points }) => points.values.map((value) => value ?? 0)), 0);
  const from = Math.min(...known.map(({ points }) => points.last - (points.values.length - 1) * points.step));
  const to = Math.max(...known.map(({ points }) => points.last), from + 1);
  const lines = known.map(({ points }, index) => {
    const at = (/** @type {number} */ place) =>
      points.last - (points.values.length - 1 - place) * points.step;
    const x = (/** @type {number} */ place) => (((at(place) - from) / (to - from)) * WIDTH).toFixed(1);
    const y = (/** @type {number} */ value) => (HEIGHT - 2 - (value / (most || 1)) * (HEIGHT - 6)).toFixed(1);
    let path = "";
    let isDrawing = false;
    points.values.forEach((value, place) => {
      // A value between two gaps is drawn as a short line, since a point would be invisible.
      if (value != null) path += isDrawing ? `L${x(place)} ${y(value)}` : `M${x(place)} ${y(value)}h1`;
      isDrawing = value != null;
    });
    return svg("path", { d: path, class: `line line-${index}`, "vector-effect": "non-scaling-stroke" });
  });
  const newest = known.map(({ name, points }, index) => {
    const value = points.values.findLast((value) => value != null) ?? 0;
    return h(
      "span",
      { class: `key key-${index}` },
      known.length > 1 ? `${name} ` : "",
      h("b", null, format(value)),
    );
  });
  const drawing = svg(
    "svg",
    { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", role: "img" },
    svg("title", {}, `${title}, at most ${format(most)}`),
    ...lines,
  );
  return h(
    "figure",
    { class: "chart" },
    h("figcaption", null, h("b", null, title), newest),
    drawing,
    h(
      "div",
      { class: "axis" },
      h("span", null, time(from).slice(0, 16)),
      h("span", null, `highest ${format(most)}`),
      h("span", null, time(to).slice(11, 16)),
    ),
  );
}
