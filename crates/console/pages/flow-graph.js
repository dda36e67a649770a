// The boxes and links of the flow, with their figures and addresses.

import { place } from "./dom.js";
import { number, rate } from "./format.js";
import { viewOf } from "./names.js";

/** @typedef {{from: string, to: string, rate: number | null, lag: number | null}} Link */
/**
 * @typedef {object} Box
 * @property {string} id
 * @property {string} kind
 * @property {string} name
 * @property {string | null} state
 * @property {string | null} detail
 * @property {number | null} rate
 * @property {boolean} hasDeadLetters
 * @property {import("./dom.js").Concern[]} concerns
 * @property {Link[]} inputs
 * @property {Link[]} outputs
 */
/** @typedef {Map<string, Box>} Graph */

const CODE = "M5 4 1 8l4 4M11 4l4 4-4 4M9 3 7 13";
const STORE = "M2 4c0-3 12-3 12 0S2 7 2 4v8c0 3 12 3 12 0V4M2 8c0 3 12 3 12 0";
const BOLT = "M9 1 3 9h5l-1 6 6-8H8z";
const FORK = "M1 8h14M4 8c4 0 2-5 6-5h5M4 8c4 0 2 5 6 5h5";

/** @type {Record<string, {title: string, icon: string, page?: string}>} */
const KINDS = {
  producer: { title: "Producer", icon: CODE },
  producers: { title: "Producers", icon: CODE },
  mqtt: { title: "MQTT", icon: "M2 2a12 12 0 0 1 12 12M2 7a7 7 0 0 1 7 7M2 12a2 2 0 0 1 2 2" },
  webhook: { title: "Webhook", icon: BOLT, page: "webhooks" },
  source: { title: "Source", icon: STORE, page: "connectors" },
  topic: { title: "Topic", icon: "M1 4h14v8H1zM6 4v8M10 4v8", page: "topics" },
  letters: { title: "Dead-letter topic", icon: "M1 3h14v10H1zM1 4l7 5 7-5", page: "topics" },
  query: { title: "Query", icon: "M1 2h14l-5 7v5l-4-2V9z", page: "sql" },
  view: { title: "View", icon: "M1 2h14v12H1zM1 6h14M6 6v8", page: "views" },
  group: { title: "Group", icon: FORK, page: "groups" },
  "share-group": { title: "Share group", icon: FORK, page: "groups" },
  sink: { title: "Sink", icon: STORE, page: "connectors" },
  "webhook-out": { title: "Outgoing webhook", icon: BOLT, page: "connectors" },
};

/**
 * @param {{boxes: Box[], links: Link[]}} answer
 * @returns {Graph}
 */
export function graphOf({ boxes, links }) {
  /** @type {Graph} */
  const graph = new Map(boxes.map((box) => [box.id, { ...box, name: nameOf(box), inputs: [], outputs: [] }]));
  for (const link of links) {
    graph.get(link.from)?.outputs.push(link);
    graph.get(link.to)?.inputs.push(link);
  }
  return graph;
}

/** @param {Box} box */
function nameOf({ kind, name }) {
  return (kind === "query" && viewOf(name)) || name;
}

/**
 * These boxes with all that feeds them, and all that they feed.
 * @param {Graph} graph
 * @param {string[]} ids
 */
export function lineage(graph, ids) {
  const [upstream, downstream] = [new Set(ids), new Set(ids)];
  for (const id of upstream) graph.get(id)?.inputs.forEach((link) => upstream.add(link.from));
  for (const id of downstream) graph.get(id)?.outputs.forEach((link) => downstream.add(link.to));
  return new Set([...upstream, ...downstream]);
}

/** @param {Box} box */
export function kindOf(box) {
  const name = box.hasDeadLetters ? "letters" : box.kind;
  return { name, ...KINDS[viewOf(box.id.replace(/^query:/, "")) ? "view" : name] };
}

/** @param {string} id */
export function flowPlace(id) {
  return place(["flow"], { focus: id });
}

/** @param {Box} box one without a page of its own leads to its part of the flow */
export function pageOf(box) {
  const { page } = kindOf(box);
  return page ? place(page === "sql" ? [page] : [page, box.name]) : flowPlace(box.id);
}

/** @param {{rate: number | null, lag: number | null}} figures */
export function figuresText({ rate: speed, lag }) {
  return [speed != null && `${rate(speed < 0.1 ? speed : Math.round(speed * 10) / 10)}/s`, lag != null && `lag ${number(lag)}`].filter(Boolean).join(" · ");
}

/** @param {Box} box its rate is what it reads, or else what it writes */
export function figuresOf(box) {
  if (box.kind === "topic") return { rate: box.rate, lag: null };
  const links = box.inputs.length ? box.inputs : box.outputs;
  const sum = (/** @type {"rate" | "lag"} */ key) =>
    links.some((link) => link[key] != null) ? links.reduce((all, link) => all + (link[key] ?? 0), 0) : null;
  return { rate: sum("rate"), lag: sum("lag") };
}
