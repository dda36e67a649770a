// Draws positions on a canvas, over a graticule, and over tiles if the node names a server for them.

import { session } from "./api.js";
import { button, fill, h, Part, refresh } from "./dom.js";
import { number, plural } from "./format.js";
import { latitudeOf, MARKS_MAX, project } from "./positions.js";

/** @typedef {import("./rows.js").Rows} Rows */

const DARK = matchMedia("(prefers-color-scheme: dark)");

const EQUATOR_METRES = 40_075_017;
const TILE_PIXELS = 256;
const ZOOM_MAX = 18;

/** The zoom that fits a single mark. */
const FIT_ZOOM_MAX = 14;

/** Images that are kept: more than a large screen shows. */
const TILES_MAX = 300;

/** More marks are squares, which take far less time than circles. */
const CIRCLES_MAX = 1000;

/** @type {Record<string, [number, number] | undefined>} */
const ARROWS = { ArrowLeft: [60, 0], ArrowRight: [-60, 0], ArrowUp: [0, 60], ArrowDown: [0, -60] };

export class PositionMap extends Part {
  /** The middle of the view, where the world reaches from 0 to 1. */
  x = 0.5;
  y = 0.5;
  /** The width of the world in pixels. */
  world = TILE_PIXELS;
  width = 0;
  height = 0;
  /** Whether the view follows the marks, as it does until the user moves it. */
  isFitted = true;
  isDrawn = true;
  /** @type {[number, number] | null} */
  pointer = null;
  /** @type {Map<string, HTMLImageElement>} the longest unused first */
  tiles = new Map();
  canvas = h("canvas", { tabindex: 0, role: "img", "aria-label": "Map. Arrow keys move it, plus and minus zoom." });
  pen = /** @type {CanvasRenderingContext2D} */ (this.canvas.getContext("2d"));
  label = h("div", { class: "label", hidden: true });
  ruler = h("small", { class: "ruler" });
  caption = h("p", { class: "hint" });

  /** @param {Rows} rows */
  constructor(rows) {
    super();
    this.rows = rows;
  }

  start() {
    const { canvas } = this;
    const { signal } = this.leaving;
    const fit = () => {
      this.isFitted = true;
      this.world = 0;
      this.draw();
    };
    const tools = [
      button("+", () => this.zoom(2), { class: "quiet", "aria-label": "Zoom in" }),
      button("−", () => this.zoom(0.5), { class: "quiet", "aria-label": "Zoom out" }),
      button("Fit", fit, { class: "quiet" }),
    ];
    const credit = session.mapTiles && h("small", { class: "credit" }, session.mapTiles.attribution);
    fill(this, h("div", null, canvas, h("div", { class: "actions" }, tools), this.ruler, credit, this.label), this.caption);
    const point = (/** @type {PointerEvent | null} */ event) => {
      this.pointer = event && [event.offsetX, event.offsetY];
      this.show();
    };
    canvas.onpointerdown = (event) => {
      canvas.setPointerCapture(event.pointerId);
      point(event);
    };
    canvas.onpointermove = (event) => {
      if (!event.isPrimary) return;
      if (this.pointer && event.buttons === 1) this.pan(event.offsetX - this.pointer[0], event.offsetY - this.pointer[1]);
      point(event);
    };
    canvas.onpointerleave = (event) => void (event.pointerType === "mouse" && point(null));
    canvas.ondblclick = (event) => this.zoom(2, event.offsetX, event.offsetY);
    canvas.onwheel = (event) => {
      // Until a click on the map, the wheel scrolls the page.
      if (document.activeElement !== canvas && !event.ctrlKey) return;
      event.preventDefault();
      this.zoom(2 ** (-event.deltaY / 200), event.offsetX, event.offsetY);
    };
    canvas.onkeydown = (event) => {
      const step = ARROWS[event.key];
      if (event.ctrlKey || event.metaKey || event.altKey || !(step || "+=-".includes(event.key))) return;
      event.preventDefault();
      if (step) this.pan(...step);
      else this.zoom(event.key === "-" ? 0.5 : 2);
    };
    const sizes = new ResizeObserver(() => this.show());
    sizes.observe(canvas);
    signal.addEventListener("abort", () => sizes.disconnect());
    DARK.addEventListener("change", () => this.show(), { signal });
  }

  /** Draws the rows with the browser's next frame. */
  show(rows = this.rows) {
    this.rows = rows;
    if (this.isDrawn) requestAnimationFrame(() => this.draw());
    this.isDrawn = false;
  }

  /**
   * @param {number} right pixels
   * @param {number} down
   */
  pan(right, down) {
    this.x -= right / this.world;
    this.y = Math.min(1, Math.max(0, this.y - down / this.world));
    this.isFitted = false;
    this.show();
  }

  /**
   * The place at this pixel stays there.
   * @param {number} factor
   */
  zoom(factor, left = this.width / 2, top = this.height / 2) {
    const world = Math.min(TILE_PIXELS * 2 ** ZOOM_MAX, Math.max(TILE_PIXELS, this.world * factor));
    const shift = 1 - world / this.world;
    this.world = world;
    this.pan((left - this.width / 2) * shift, (top - this.height / 2) * shift);
  }

  /**
   * The pixel of a place in the nearest copy of the world, which repeats to the east and west.
   * @param {number} x
   */
  left(x) {
    return (x - this.x - Math.round(x - this.x)) * this.world + this.width / 2;
  }

  /** @param {number} y */
  top(y) {
    return (y - this.y) * this.world + this.height / 2;
  }

  /** Leaves a view that is good enough, so that the marks move and not the map. */
  fit() {
    const { x, y, width, height } = this.rows.positions.bounds();
    const world = Math.min((0.8 * this.width) / width, (0.8 * this.height) / height, TILE_PIXELS * 2 ** FIT_ZOOM_MAX);
    const isInside =
      Math.abs(2 * this.left(x) - this.width) + width * this.world < this.width - 10 &&
      Math.abs(2 * this.top(y) - this.height) + height * this.world < this.height - 10;
    if (!isInside || world > 1.5 * this.world) Object.assign(this, { x, y, world });
  }

  draw() {
    this.isDrawn = true;
    const { canvas, pen, rows } = this;
    const { marks, key, skipped, hasDropped } = rows.positions;
    [this.width, this.height] = [canvas.clientWidth, canvas.clientHeight];
    if (!this.width || !this.height) return;
    // Setting the size also clears the canvas.
    [canvas.width, canvas.height] = [this.width * devicePixelRatio, this.height * devicePixelRatio];
    pen.scale(devicePixelRatio, devicePixelRatio);
    if (this.isFitted && marks.size > 0) this.fit();
    this.world ||= TILE_PIXELS;
    const hasFailed = session.mapTiles && !this.drawTiles(session.mapTiles.url);
    this.drawGraticule();
    this.drawMarks();
    const perPixel = (EQUATOR_METRES * Math.cos((latitudeOf(this.y) * Math.PI) / 180)) / this.world;
    const metres = roundDown(150 * perPixel);
    refresh(this.ruler, metres < 1000 ? `${metres} m` : `${number(metres / 1000)} km`);
    this.ruler.style.width = `${metres / perPixel}px`;
    const notes = [
      `${plural(marks.size, "mark")}, one for each ${key == null ? "row" : rows.columns[key]}.`,
      skipped > 0 && `${plural(skipped, "row")} had no valid position.`,
      hasDropped && `Earlier marks were dropped: a map has at most ${number(MARKS_MAX)}.`,
      rows.hasMore && `Only the first ${number(rows.count)} rows are drawn.`,
      hasFailed && "The map tiles failed to load: check ottla.console.map.url.",
      ...rows.notices,
    ];
    refresh(this.caption, notes.filter(Boolean).join(" "));
  }

  /**
   * Returns false if a tile has failed.
   * @param {string} template
   */
  drawTiles(template) {
    const zoom = Math.max(0, Math.round(Math.log2(this.world / TILE_PIXELS)));
    const count = 2 ** zoom;
    const size = this.world / count;
    const [west, north] = [this.x * count - this.width / 2 / size, this.y * count - this.height / 2 / size];
    let isWhole = true;
    // Faint tiles let the marks stand out in both colour schemes.
    this.pen.globalAlpha = DARK.matches ? 0.25 : 0.6;
    for (let y = Math.max(0, Math.floor(north)); y < Math.min(count, north + this.height / size); y++) {
      for (let x = Math.floor(west); x < west + this.width / size; x++) {
        const src = template.replace("{z}", `${zoom}`).replace("{x}", `${x & (count - 1)}`).replace("{y}", `${y}`);
        // Public servers refuse requests without a referrer.
        const image = this.tiles.get(src) ?? h("img", { referrerpolicy: "origin", src, load: () => this.show(), error: () => this.show() });
        this.tiles.delete(src);
        this.tiles.set(src, image);
        const [left, top, right, bottom] = [x - west, y - north, x + 1 - west, y + 1 - north].map((tiles) => Math.round(tiles * size));
        if (image.naturalWidth) this.pen.drawImage(image, left, top, right - left, bottom - top);
        else if (image.complete) isWhole = false;
      }
    }
    for (const src of [...this.tiles.keys()].slice(0, -TILES_MAX)) this.tiles.delete(src);
    return isWhole;
  }

  drawGraticule() {
    const { pen, width, height, world } = this;
    pen.fillStyle = getComputedStyle(this.caption).color;
    pen.font = "11px system-ui, sans-serif";
    const [west, east] = [-1, 1].map((side) => 360 * (this.x - 0.5 + (side * width) / 2 / world));
    const [south, north] = [1, -1].map((side) => latitudeOf(Math.min(1, Math.max(0, this.y + (side * height) / 2 / world))));
    const meridians = steps(west, east, width / 200).map((at) => [at - 360 * Math.round(at / 360), Math.round(((at - west) / 360) * world)]);
    const parallels = steps(south, north, Math.min(height, world) / 130).map((at) => [at, Math.round(this.top(project(at)))]);
    pen.globalAlpha = 0.2;
    for (const [, left] of meridians) pen.fillRect(left, 0, 1, height);
    for (const [, top] of parallels) pen.fillRect(0, top, width, 1);
    pen.globalAlpha = 1;
    for (const [at, left] of meridians) pen.fillText(degrees(at, "WE"), left + 4, 13);
    for (const [at, top] of parallels) if (top > 30 && top < height - 26) pen.fillText(degrees(at, "SN"), 4, top - 4);
  }

  /** Also labels the mark under the pointer. */
  drawMarks() {
    const { pen, pointer, rows, label } = this;
    const shown = [];
    let nearest = null;
    let distance = 14;
    for (const mark of rows.positions.marks.values()) {
      const [left, top] = [this.left(mark.x), this.top(mark.y)];
      if (left < 0 || top < 0 || left > this.width || top > this.height) continue;
      shown.push(mark);
      const away = pointer ? Math.hypot(left - pointer[0], top - pointer[1]) : Infinity;
      if (away < distance) [nearest, distance] = [mark, away];
    }
    const circle = (/** @type {import("./positions.js").Mark} */ { x, y }, /** @type {number} */ radius) => {
      pen.beginPath();
      pen.arc(this.left(x), this.top(y), radius, 0, 2 * Math.PI);
      pen.fill();
    };
    pen.fillStyle = getComputedStyle(this.canvas).color;
    pen.globalAlpha = 0.8;
    for (const mark of shown) {
      if (shown.length > CIRCLES_MAX) pen.fillRect(this.left(mark.x) - 1, this.top(mark.y) - 1, 2, 2);
      else circle(mark, 4);
    }
    label.hidden = !nearest;
    if (!nearest) return;
    pen.fillStyle = getComputedStyle(label).color;
    circle(nearest, 6);
    const { row, x, y } = nearest;
    refresh(label, rows.columns.slice(0, 8).map((name, index) => h("div", null, h("small", null, name), ` ${rows.text(row, index)}`)));
    const left = this.left(x) + (this.left(x) < this.width / 2 ? 12 : -12 - label.offsetWidth);
    label.style.translate = `${Math.max(0, left)}px ${Math.max(0, Math.min(this.top(y), this.height - label.offsetHeight))}px`;
  }
}
customElements.define("position-map", PositionMap);

/**
 * To 1, 2 or 5 times a power of ten.
 * @param {number} value
 */
function roundDown(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([5, 2].find((digit) => digit * power <= value) ?? 1);
}

/**
 * Round degrees in a range.
 * @param {number} from
 * @param {number} to
 * @param {number} count how many there should be at least
 */
function steps(from, to, count) {
  const widest = (to - from) / count;
  const step = [90, 30].find((each) => each <= widest) ?? roundDown(widest);
  const first = Math.ceil(from / step);
  return Array.from({ length: Math.floor(to / step) - first + 1 }, (_, index) => (first + index) * step);
}

/**
 * @param {number} value
 * @param {string} sides the letters for below and above 0
 */
function degrees(value, sides) {
  const size = Number(Math.abs(value).toFixed(6));
  return `${size}°${size % 180 === 0 ? "" : sides[value < 0 ? 0 : 1]}`;
}
