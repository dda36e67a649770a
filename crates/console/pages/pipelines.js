// A source and its sinks as one card, with the state and the lag of each table.

import { button, h, place, plainTable } from "./dom.js";
import { figuresText } from "./flow-graph.js";
import { verifyPipeline } from "./pipeline-form.js";

const MORE_TABLES = "…";

/**
 * @param {string} name
 * @param {import("./connectors.js").Connector[]} parts
 * @param {import("./flow-graph.js").Graph} flow
 * @param {HTMLElement[]} cards
 */
export function pipelineCard(name, parts, flow, cards) {
  const states = parts.flatMap((part) => part.tables);
  const links = parts.flatMap((part) => flow.get(`sink:${part.name}`)?.inputs ?? []);
  const figures = new Map(links.map((link) => [flow.get(link.from)?.name ?? "", figuresText(link)]));
  // The source names only so many tables, and sums up the others in a row of its own.
  const usual = states.some(({ topic }) => topic === MORE_TABLES) ? "follows changes, or waits" : "follows changes";
  const rows = [...new Set([...figures.keys(), ...states.map(({ topic }) => topic)])].sort().map((topic) => {
    const link = topic === MORE_TABLES ? topic : h("a", { href: place(["topics", topic]) }, topic.replace(`${name}.`, ""));
    const state = states.find((table) => table.topic === topic)?.state ?? usual;
    return h("tr", null, [link, state, figures.get(topic)].map((cell) => h("td", null, cell)));
  });
  const titles = ["Table", "State", "Rate and lag"].map((text) => h("th", { scope: "col" }, text));
  const sink = parts.find((part) => part.type === "sink");
  const verify = sink && button("Verify", () => verifyPipeline(name, sink.name));
  const head = h("div", { class: "heading" }, h("h2", null, `Pipeline ${name}`), h("div", { class: "actions" }, verify));
  return h("section", { class: "card" }, head, cards, plainTable(titles, rows));
}
