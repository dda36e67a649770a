// Compares two texts line by line.

import { h } from "./dom.js";

/** The maximum number of compared lines of each text; time and memory grow with its square. */
const LINES_MAX = 2000;

/** Unchanged lines around a change. */
const CONTEXT = 3;

/** @typedef {{kind: " " | "+" | "-", text: string}} Line */

/**
 * The shortest list of changes from one text to another.
 * @param {string} before
 * @param {string} after
 * @returns {Line[]}
 */
export function compare(before, after) {
  const [old, new_] = [before, after].map((text) => text.split("\n").slice(0, LINES_MAX));
  const width = new_.length + 1;
  // The length of the longest common subsequence of both rests.
  const common = new Uint16Array((old.length + 1) * width);
  for (let i = old.length - 1; i >= 0; i -= 1) {
    for (let j = new_.length - 1; j >= 0; j -= 1) {
      const next = (i + 1) * width + j;
      common[i * width + j] =
        old[i] === new_[j] ? common[next + 1] + 1 : Math.max(common[next], common[i * width + j + 1]);
    }
  }
  /** @type {Line[]} */
  const lines = [];
  let [i, j] = [0, 0];
  while (i < old.length || j < new_.length) {
    if (i < old.length && j < new_.length && old[i] === new_[j]) {
      lines.push({ kind: " ", text: old[i] });
      i += 1;
      j += 1;
    } else if (
      j === new_.length ||
      (i < old.length && common[(i + 1) * width + j] >= common[i * width + j + 1])
    ) {
      lines.push({ kind: "-", text: old[i] });
      i += 1;
    } else {
      lines.push({ kind: "+", text: new_[j] });
      j += 1;
    }
  }
  return lines;
}

/**
 * The changes with some unchanged lines around them.
 * @param {string} before
 * @param {string} after
 */
export function difference(before, after) {
  const lines = compare(before, after);
  const isNear = lines.map((_, index) =>
    lines.slice(Math.max(0, index - CONTEXT), index + CONTEXT + 1).some((line) => line.kind !== " "),
  );
  if (!isNear.includes(true)) return h("p", { class: "hint" }, "There are no differences.");
  const shown = lines.flatMap(({ kind, text }, index) => {
    if (!isNear[index]) return isNear[index - 1] ? [h("span", { class: "gap" }, "…\n")] : [];
    const names = { " ": "same", "+": "added", "-": "removed" };
    return [h("span", { class: names[kind] }, `${kind} ${text}\n`)];
  });
  return h("pre", { class: "difference", tabindex: 0 }, shown);
}
