// A source and its sinks as one card, with the state and the lag of each table.

import { h, place } from "./dom.js";
import { figuresText } from "./flow-graph.js";
import { plural } from "./format.js";

/** @typedef {import("./connectors.js").Connector} Connector */

/** The setting that names the pipeline of a connector. */
const PIPELINE = "ottla.pipeline";

/**
 * The pipeline that a connector belongs to.
 * @param {Connector} connector
 * @returns {string | undefined}
 */
export function pipelineOf(connector) {
  return connector.settings[PIPELINE];
}

/**
 * @param {string} name
 * @param {Connector[]} parts
 * @param {import("./flow-graph.js").Graph} flow
 * @param {HTMLElement[]} cards those of the parts
 */
export function pipelineCard(name, parts, flow, cards) {
  /** @type {Map<string, {state: string, figures: string}>} */
  const tables = new Map();
  for (const link of parts.flatMap((part) => flow.get(`sink:${part.name}`)?.inputs ?? [])) {
    const topic = flow.get(link.from)?.name;
    if (topic) tables.set(topic, { state: "follows changes", figures: figuresText(link) });
  }
  // The source knows more of a copy than its sink, so it comes last.
  const sinksFirst = ["sink", "source"].flatMap((type) => parts.filter((part) => part.type === type));
  for (const { topic, state } of sinksFirst.flatMap((part) => part.tables)) {
    tables.set(topic, { state, figures: tables.get(topic)?.figures ?? "" });
  }
  const rows = [...tables]
    .sort(([one], [other]) => one.localeCompare(other))
    .map(([topic, { state, figures }]) =>
      h(
        "tr",
        null,
        h("th", { scope: "row" }, h("a", { href: place(["topics", topic]) }, topic.slice(topic.indexOf(".") + 1))),
        h("td", null, state),
        h("td", null, figures),
      ),
    );
  const failed = parts.some((part) => part.failures.length > 0);
  const warnings = parts.reduce((sum, part) => sum + part.warnings.length + (part.deadLetters ? 1 : 0), 0);
  const state = parts.find((part) => part.state !== "RUNNING")?.state ?? "running";
  const head = h("tr", null, ["Table", "State", "Rate and lag"].map((text) => h("th", { scope: "col" }, text)));
  return h(
    "section",
    { class: "card" },
    h("h2", null, `Pipeline ${name}`),
    h(
      "p",
      null,
      h("span", { class: failed ? "bad" : null }, failed ? "in trouble" : state.toLowerCase()),
      warnings ? h("span", { class: "warn" }, ` with ${plural(warnings, "warning")}`) : null,
      `, ${plural(rows.length, "table")}`,
    ),
    rows.length ? h("table", null, h("thead", null, head), h("tbody", null, rows)) : null,
    failed || warnings ? cards : h("details", null, h("summary", null, "Source and sink"), cards),
  );
}
