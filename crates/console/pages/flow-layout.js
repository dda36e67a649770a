// Places the boxes of the flow in columns. The result depends only on ids and links, so it stays while figures change.

export const WIDTH = 196;
export const HEIGHT = 68;
const GAP = 52;
const MARGIN = 32;
/** A longer link gets no lane between the boxes, which bounds the work for each link. */
const SPAN_MAX = 12;
const STACK_COLUMNS = 3;
const ONE_STACK_MAX = 40;

/** @typedef {{column: number, y: number, height: number, before: Slot[], after: Slot[]}} Slot room for a box, or for a passing link */

/**
 * The top left corner of each box, and the path of each link.
 * @param {string[]} ids
 * @param {{from: string, to: string}[]} links
 */
export function layOut(ids, links) {
  const slots = ids.map(() => slot(0, HEIGHT + 18));
  const byId = Object.fromEntries(ids.map((id, at) => [id, slots[at]]));
  for (const { from, to } of links) join(byId[from], byId[to]);
  setColumns(slots);
  for (const each of slots) [each.before, each.after] = [[], []];
  const routes = links.map(({ from, to }) => route(byId[from], byId[to]));
  // In a large flow, short parts lie in two stacks. The long ones come first.
  const bottoms = [MARGIN / 2, MARGIN / 2];
  for (const { part, columns } of connectedParts(slots)) {
    const stack = bottoms[1] < bottoms[0] ? 1 : 0;
    bottoms[stack] = setRows(part, bottoms[stack]) + MARGIN / 2;
    for (const each of part) each.column += stack * STACK_COLUMNS;
    if (columns > STACK_COLUMNS || ids.length <= ONE_STACK_MAX) bottoms[1] = bottoms[0];
  }
  const height = Math.max(...bottoms);
  const width = Math.max(0, ...slots.map(left)) + WIDTH + MARGIN;
  return { width, height, corners: slots.map((each) => [left(each), each.y - HEIGHT / 2]), paths: routes.map(path) };
}

/** @type {(column: number, height: number) => Slot} */
const slot = (column, height) => ({ column, y: 0, height, before: [], after: [] });

/** @type {(slot: Slot) => number} */
const left = ({ column }) => MARGIN + column * (WIDTH + GAP);

/** @type {(from: Slot, to: Slot) => void} */
function join(from, to) {
  from.after.push(to);
  to.before.push(from);
}

/** @param {Slot[]} slots each comes to the right of what feeds it, except by a link that closes a cycle */
function setColumns(slots) {
  const seen = new Set();
  /** @type {Slot[]} */
  const finished = [];
  const visit = (/** @type {Slot} */ each) => {
    if (seen.has(each)) return;
    seen.add(each);
    for (const next of each.after) visit(next);
    finished.push(each);
  };
  const starts = slots.filter((each) => !each.before.length && each.after.length);
  [...starts, ...slots].forEach(visit);
  for (const each of finished.reverse()) {
    seen.delete(each);
    for (const next of each.after) if (seen.has(next)) next.column = Math.max(next.column, each.column + 1);
  }
  for (const each of starts) each.column = Math.min(...each.after.map((next) => next.column)) - 1;
}

/** @type {(from: Slot, to: Slot) => Slot[]} */
function route(from, to) {
  const isBack = to.column < from.column;
  // A link back also passes its own two boxes.
  const [first, last] = isBack ? [to.column, from.column] : [from.column + 1, to.column - 1];
  const length = last - first < SPAN_MAX ? last - first + 1 : 0;
  const lanes = Array.from({ length }, (_, at) => slot(first + at, 14));
  const all = isBack ? [to, ...lanes, from] : [from, ...lanes, to];
  all.slice(1).forEach((next, at) => join(all[at], next));
  return isBack ? all.reverse() : all;
}

/** @param {Slot[]} slots */
function connectedParts(slots) {
  const seen = new Set();
  const parts = [];
  for (const first of slots) {
    if (seen.has(first)) continue;
    const part = new Set([first]);
    for (const each of part) {
      seen.add(each);
      for (const next of [...each.before, ...each.after]) part.add(next);
    }
    parts.push({ part: [...part], columns: [...part].reduce((most, { column }) => Math.max(most, column + 1), 0) });
  }
  return parts.sort((one, other) => other.columns - one.columns || other.part.length - one.part.length);
}

/**
 * Moves each slot towards its neighbours, in sweeps to the right and to the left. Returns the lower edge.
 * @type {(part: Slot[], top: number) => number}
 */
function setRows(part, top) {
  /** @type {Slot[][]} */
  const columns = [];
  for (const each of part) (columns[each.column] ??= []).push(each);
  for (let sweep = 0; sweep < 7; sweep += 1) {
    columns.forEach((column) => {
      for (const each of column) {
        const near = sweep % 2 ? each.after : each.before;
        if (near.length) each.y = near.reduce((sum, { y }) => sum + y, 0) / near.length;
      }
      spread(column.sort((one, other) => one.y - other.y));
    });
    columns.reverse();
  }
  const highest = part.reduce((least, { y, height }) => Math.min(least, y - height / 2), Infinity);
  for (const each of part) each.y = Math.round(each.y + top - highest);
  return part.reduce((most, { y, height }) => Math.max(most, y + height / 2), top);
}

/** @param {Slot[]} column slots that overlap become a block, which lies where they want to be on average */
function spread(column) {
  /** @type {{top: number, height: number, count: number}[]} */
  const blocks = [];
  for (const { y, height } of column) {
    const block = { top: y - height / 2, height, count: 1 };
    for (let above; (above = blocks.at(-1)) && above.top + above.height > block.top; blocks.pop()) {
      block.top = (above.top * above.count + (block.top - above.height) * block.count) / (above.count + block.count);
      block.height += above.height;
      block.count += above.count;
    }
    blocks.push(block);
  }
  let at = 0;
  for (let { top, count } of blocks) {
    for (const each of column.slice(at, (at += count))) {
      each.y = top + each.height / 2;
      top += each.height;
    }
  }
}

/** @param {Slot[]} route */
function path([from, ...rest]) {
  const to = rest[rest.length - 1];
  let [x, y, bend] = [left(from) + WIDTH, from.y, GAP / 2];
  let text = `M${x} ${y}`;
  for (const next of rest) {
    const isBack = next !== to && to.column < from.column;
    const entry = left(next) + (isBack ? WIDTH : next === to ? -7 : 0);
    const nextBend = isBack ? -GAP / 2 : GAP / 2;
    text += `C${x + bend} ${y} ${entry - nextBend} ${next.y} ${entry} ${next.y}`;
    [x, y, bend] = [left(next) + (isBack ? 0 : WIDTH), next.y, nextBend];
    if (next !== to) text += `H${x}`;
  }
  return text;
}
