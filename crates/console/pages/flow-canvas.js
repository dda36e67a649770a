// Draws the flow, and moves through it by mouse and keys.

import { svg } from "./chart.js";
import { fill, h, refresh } from "./dom.js";
import { figuresOf, figuresText, kindOf, pageOf } from "./flow-graph.js";
import { HEIGHT, layOut, WIDTH } from "./flow-layout.js";

/** @typedef {import("./flow-graph.js").Box} Box */

/** With more links, moving dots would keep a processor busy. */
const ANIMATED_MAX = 80;

export class FlowCanvas {
  sheet = h("div", { class: "sheet" });
  frame = h("div", null, this.sheet);
  element = h("div", { class: "canvas", role: "group", "aria-label": "Flow" }, this.frame);
  /** @type {Map<string, {box: Box, element: HTMLElement, x: number, y: number, text: string}>} */
  drawn = new Map();
  /** @type {Element[]} */
  paths = [];
  /** The ids and links that are laid out. */
  shape = "";
  size = { width: 1, height: 1 };
  scale = 1;

  /** @param {(id: string) => void} choose */
  constructor(choose) {
    this.choose = choose;
    const { element } = this;
    element.onpointermove = ({ buttons, pointerType, movementX, movementY, target }) => {
      if (buttons === 1 && pointerType === "mouse" && target !== element) element.scrollBy(-movementX, -movementY);
    };
    element.onwheel = (event) => {
      if (!event.ctrlKey) return;
      event.preventDefault();
      this.zoom(this.scale * 0.998 ** event.deltaY);
    };
  }

  /**
   * @param {Box[]} boxes
   * @param {Set<string>} marked
   * @param {Set<string> | null} lit the other boxes fade
   */
  show(boxes, marked, lit) {
    const ids = new Set(boxes.map((box) => box.id));
    const links = boxes.flatMap((box) => box.outputs.filter((link) => ids.has(link.to)));
    const shape = JSON.stringify([[...ids], links], ["from", "to"]);
    if (shape !== this.shape) this.arrange(boxes, links);
    this.shape = shape;
    for (const box of boxes) {
      const drawn = this.drawn.get(box.id);
      if (!drawn) continue;
      const kind = kindOf(box);
      const level = box.concerns.some((each) => each.isUrgent) ? "failing" : box.concerns.length ? "warned" : "";
      drawn.box = box;
      setClass(drawn.element, "box", `is-${kind.name}`, level, marked.has(box.id) && "marked", lit && !lit.has(box.id) && "faded");
      const title = /^(running|Stable|)$/.test(box.state ?? "") ? kind.title : `${kind.title} · ${box.state}`;
      const figures = figuresText(figuresOf(box));
      const text = [title, box.name, figures, ...box.concerns.map((each) => each.text)].join("\n");
      if (text === drawn.text) continue;
      drawn.element.title = drawn.element.ariaLabel = drawn.text = text;
      const icon = svg("svg", { viewBox: "0 0 16 16" }, svg("path", { d: kind.icon }));
      // Long names often differ at their end, so they lose their middle.
      const parts = [[...box.name].slice(0, -7), [...box.name].slice(-7)].map((part) => h("b", null, part.join("")));
      const name = h("a", { href: pageOf(box), tabindex: -1, "aria-label": box.name }, parts);
      refresh(drawn.element, icon, h("small", null, title), name, h("span", null, figures || "–"));
    }
    links.forEach(({ from, to, rate }, at) => {
      const isDead = this.drawn.get(to)?.box.hasDeadLetters;
      setClass(this.paths[at], !!rate && "busy", isDead && "dead", lit && !(lit.has(from) && lit.has(to)) && "faded");
    });
  }

  /** @type {(boxes: Box[], links: import("./flow-graph.js").Link[]) => void} */
  arrange(boxes, links) {
    const { width, height, corners, paths } = layOut(boxes.map((box) => box.id), links);
    const [before, focused] = [this.drawn, document.activeElement];
    this.drawn = new Map();
    boxes.forEach((box, at) => {
      const [x, y] = corners[at];
      const { element, text } = before.get(box.id) ?? { element: this.newBox(box.id), text: "" };
      element.style.cssText = `left:${x}px;top:${y}px;width:${WIDTH}px;height:${HEIGHT}px`;
      element.tabIndex = -1;
      this.drawn.set(box.id, { box, element, x, y, text });
    });
    const dots = (/** @type {string} */ d) => (links.length > ANIMATED_MAX ? "" : svg("path", { d, class: "dots" }));
    this.paths = paths.map((d) => svg("g", {}, svg("path", { d: `${d}h5m-5-4 5 4-5 4` }), dots(d)));
    const lines = svg("svg", { width, height, "aria-hidden": "true" });
    for (const path of this.paths) lines.append(path);
    const elements = [...this.drawn.values()].sort((one, other) => one.y - other.y).map((each) => each.element);
    fill(this.sheet, lines, elements);
    if (elements.length) elements[0].tabIndex = 0;
    elements.find((element) => element === focused)?.focus({ preventScroll: true });
    this.size = { width, height };
    this.zoom(this.scale);
  }

  /** @param {string} id */
  newBox(id) {
    // The graph is one stop for Tab.
    const focus = () => {
      this.sheet.querySelector("[tabindex='0']")?.setAttribute("tabindex", "-1");
      element.tabIndex = 0;
    };
    const element = h("div", { role: "group", "data-id": id, focus, keydown: (event) => this.press(id, event) });
    element.onclick = ({ target }) => void ((target instanceof Element && target.closest("a")) || this.choose(id));
    return element;
  }

  /** @type {(id: string, event: KeyboardEvent) => void} */
  press(id, event) {
    const here = this.drawn.get(id);
    if (!here || event.altKey || event.ctrlKey || event.metaKey) return;
    const all = [...this.drawn.values()];
    const distance = (/** @type {typeof here} */ { x, y }) => Math.abs(y - here.y) + 4 * Math.abs(x - here.x);
    const go = (/** @type {typeof all} */ near) => near.sort((one, other) => distance(one) - distance(other))[0]?.element.focus();
    const action = {
      ArrowLeft: () => go(here.box.inputs.flatMap((link) => this.drawn.get(link.from) ?? [])),
      ArrowRight: () => go(here.box.outputs.flatMap((link) => this.drawn.get(link.to) ?? [])),
      ArrowUp: () => go(all.filter(({ y }) => y < here.y)),
      ArrowDown: () => go(all.filter(({ y }) => y > here.y)),
      Enter: () => (location.hash = pageOf(here.box)),
      " ": () => this.choose(id),
    }[event.key];
    if (action) event.preventDefault();
    action?.();
  }

  /** @param {number} wanted the middle of the view stays where it is */
  zoom(wanted) {
    const { scrollLeft, scrollTop, clientWidth, clientHeight } = this.element;
    const scale = Math.min(Math.max(wanted, 0.2), 1.5);
    const growth = scale / this.scale - 1;
    this.scale = scale;
    this.sheet.style.scale = String(scale);
    this.frame.style.cssText = `width:${this.size.width * scale}px;height:${this.size.height * scale}px`;
    this.element.scrollTo(scrollLeft + (scrollLeft + clientWidth / 2) * growth, scrollTop + (scrollTop + clientHeight / 2) * growth);
  }

  /** @param {number} least the smallest scale */
  fit(least) {
    this.zoom(Math.max(least, Math.min(1, (this.element.clientWidth - 1) / this.size.width)));
    const { x = 0, y = 0 } = [...this.drawn.values()].find(({ element }) => element.matches(".marked")) ?? {};
    const { clientWidth, clientHeight } = this.element;
    this.element.scrollTo((x + WIDTH / 2) * this.scale - clientWidth / 2, y * this.scale - clientHeight / 2);
  }
}

/** @type {(element: Element, ...names: unknown[]) => void} */
function setClass(element, ...names) {
  const text = names.filter(Boolean).join(" ");
  if (element.getAttribute("class") !== text) element.setAttribute("class", text);
}
