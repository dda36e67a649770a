// The page Flow: what writes to each topic, and what reads it.

import { get } from "./api.js";
import { button, concern, fill, h, heading, Part, place, refresh } from "./dom.js";
import { FlowCanvas } from "./flow-canvas.js";
import { figuresOf, figuresText, flowPlace, graphOf, kindOf, lineage, pageOf } from "./flow-graph.js";
import { number, plural } from "./format.js";

/** @typedef {import("./flow-graph.js").Box} Box */

const BOXES_MAX = 2000;
/** The smallest scale at which names can be read. */
const READABLE = 0.85;

export class FlowPage extends Part {
  /** @type {import("./flow-graph.js").Graph} */
  graph = new Map();
  /** @type {string[] | null} null before the first answer */
  notes = null;
  canvas = new FlowCanvas((id) => this.choose(id));
  search = h("input", { type: "search", placeholder: "Search", "aria-label": "Search the flow", input: () => this.filter() });
  problems = h("input", { type: "checkbox", change: () => this.filter() });
  problemCount = h("span");
  status = h("p", { class: "status" }, "Loading…");
  panel = h("aside", { hidden: true, "aria-label": "Details" });
  folded = h("details", { hidden: true, class: "links", toggle: () => this.draw() });

  /** @param {URLSearchParams} parameters */
  constructor(parameters) {
    super();
    this.focused = parameters.get("focus") ?? "";
    this.chosen = "";
    this.search.value = parameters.get("find") ?? "";
  }

  start() {
    const { canvas } = this;
    const zoom = h(
      "div",
      { class: "zoom" },
      button("−", () => canvas.zoom(canvas.scale / 1.25), { "aria-label": "Zoom out" }),
      button("+", () => canvas.zoom(canvas.scale * 1.25), { "aria-label": "Zoom in" }),
      button("Fit", () => canvas.fit(0)),
    );
    fill(
      this,
      heading("Flow", h("label", { class: "check" }, this.problems, this.problemCount), this.search),
      this.status,
      h("div", { class: "stage" }, canvas.element, this.panel, zoom),
      this.folded,
      h("p", { class: "hint" }, "Rates are messages per second. Arrow keys move between boxes, Space shows details, and Enter opens the box's page."),
    );
    this.onkeydown = (/** @type {KeyboardEvent} */ { key }) => void (key === "Escape" && this.choose(""));
    this.poll();
  }

  /** Unlike `every`, it limits the pause: after one answer that a lost node has delayed, the flow would stand for minutes. */
  async poll() {
    const { signal } = this.leaving;
    while (!signal.aborted) {
      const begin = Date.now();
      if (!document.hidden) await this.attempt(() => this.load());
      const pause = document.hidden ? 500 : Math.min(Math.max(5000, 10 * (Date.now() - begin)), 20_000);
      await new Promise((resolve) => setTimeout(resolve, pause));
    }
  }

  async load() {
    const answer = await get(["flow"], {}, this.leaving.signal);
    const isFirst = this.canvas.drawn.size === 0;
    this.graph = graphOf(answer);
    this.notes = answer.notes;
    this.draw();
    if (isFirst) this.canvas.fit(READABLE);
  }

  filter() {
    const [focus, find] = [this.focused, this.search.value];
    history.replaceState(null, "", place(["flow"], { ...(focus && { focus }), ...(find && { find }) }));
    this.chosen = "";
    this.draw();
    this.canvas.fit(READABLE);
  }

  /** @param {string} id the box whose details are shown; a second time hides them */
  choose(id) {
    const element = this.canvas.drawn.get(id || this.chosen)?.element;
    this.chosen = id === this.chosen ? "" : id;
    this.draw();
    element?.focus();
    element?.scrollIntoView({ block: "nearest", inline: "nearest" });
  }

  draw() {
    const { graph, focused, notes } = this;
    if (!notes) return;
    const near = lineage(graph, [focused]);
    const all = [...graph.values()].filter((box) => !focused || near.has(box.id));
    const text = this.search.value.trim().toLowerCase();
    const isFiltered = !!text || this.problems.checked;
    const matches = (/** @type {Box} */ box) => box.name.toLowerCase().includes(text) && (!this.problems.checked || box.concerns.length);
    const found = isFiltered ? all.filter(matches).map((box) => box.id) : [focused];
    const wanted = lineage(graph, found);
    const isAlone = (/** @type {Box} */ box) =>
      box.kind === "topic" && box.id !== focused && box.inputs.length + box.outputs.length + box.concerns.length === 0;
    const boxes = all.filter((box) => (isFiltered ? wanted.has(box.id) : !isAlone(box)));
    const chosen = graph.get(this.chosen);
    this.canvas.show(boxes.slice(0, BOXES_MAX), new Set(chosen ? [chosen.id] : found), chosen ? lineage(graph, [chosen.id]) : null);
    this.panel.hidden = !chosen;
    refresh(this.panel, chosen && this.details(chosen));
    refresh(this.problemCount, `Only problems (${all.filter((box) => box.concerns.length).length})`);

    const topics = boxes.filter((box) => box.kind === "topic").length;
    const name = focused.slice(focused.indexOf(":") + 1);
    const sentences = [
      focused && (all.length ? `Upstream and downstream of ${name}.` : `${name} is not in the graph.`),
      isFiltered ? `${number(found.length)} found.` : !focused && `${plural(topics, "topic")} with producers or consumers.`,
      boxes.length > BOXES_MAX && `Only ${number(BOXES_MAX)} of ${number(boxes.length)} boxes are drawn: search for the others.`,
      ...notes,
    ];
    refresh(this.status, sentences.filter(Boolean).join(" "), " ", !!focused && h("a", { href: "#/flow" }, "Show all"));
    const alone = isFiltered ? [] : all.filter(isAlone);
    const listed = alone.slice(0, this.folded.open ? BOXES_MAX : 0).map((box) => h("a", { href: pageOf(box) }, box.name));
    this.folded.hidden = alone.length === 0;
    refresh(this.folded, h("summary", null, plural(alone.length, "unconnected topic")), listed);
  }

  /** @param {Box} box */
  details(box) {
    /** @type {(title: string, links: Box["inputs"], end: "from" | "to") => HTMLElement[]} */
    const list = (title, links, end) =>
      links.flatMap((link, at) => [
        ...(at ? [] : [h("h3", null, title)]),
        h("p", { class: "pair" }, h("a", { href: flowPlace(link[end]) }, this.graph.get(link[end])?.name), h("small", null, figuresText(link))),
      ]);
    const { title, page } = kindOf(box);
    const facts = [title, box.state, figuresText(figuresOf(box))].filter(Boolean).join(" · ");
    return [
      h("div", { class: "pair" }, h("h2", null, box.name), button("Close", () => this.choose(""), { class: "quiet" })),
      h("p", { class: "hint" }, facts),
      h("p", { class: "links" }, page && h("a", { href: pageOf(box) }, "Open its page"), h("a", { href: flowPlace(box.id) }, "Focus")),
      ...box.concerns.map((each) => concern(each)),
      box.detail && h(box.kind === "query" ? "pre" : "p", null, box.detail),
      ...list("From", box.inputs, "from"),
      ...list("To", box.outputs, "to"),
    ];
  }
}
customElements.define("flow-page", FlowPage);
