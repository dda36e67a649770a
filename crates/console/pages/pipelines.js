// A source and its sinks as one card, with the state and the lag of each table.

import { h, place, plainTable } from "./dom.js";
import { figuresText } from "./flow-graph.js";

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
  const rows = [...new Set([...figures.keys(), ...states.map(({ topic }) => topic)])].sort().map((topic) => {
    const link = h("a", { href: place(["topics", topic]) }, topic.replace(`${name}.`, ""));
    const state = states.find((table) => table.topic === topic)?.state ?? "follows changes";
    return h("tr", null, [link, state, figures.get(topic)].map((cell) => h("td", null, cell)));
  });
  const titles = ["Table", "State", "Rate and lag"].map((text) => h("th", { scope: "col" }, text));
  return h("section", { class: "card" }, h("h2", null, `Pipeline ${name}`), cards, plainTable(titles, rows));
}
