// The first page: an overview of the cluster.

import { get, session } from "./api.js";
import { chart } from "./chart.js";
import { concern, fact, failure, fill, h, heading, Part, place, refresh, select } from "./dom.js";
import { bytes, duration, number, plural, rate } from "./format.js";
import { groupTitle, viewOf } from "./names.js";
import { firstSteps } from "./start.js";
import { Table } from "./table.js";

/**
 * @typedef {object} NodeState
 * @property {number} id
 * @property {string} [address]
 * @property {string | null} [rack]
 * @property {boolean} [isFenced]
 * @property {boolean} isBroker
 * @property {{isLeader: boolean, behindMs: number | null} | null} controller
 */
/** @typedef {import("./chart.js").Points} Points */
/** @typedef {{name: string, messagesPerSecond: number, bytesPerSecond: number}} BusyTopic */
/** @typedef {{node: number, path: string, isOnline: boolean, bytes: number, total: number | null, free: number | null}} Disk */
/** @typedef {import("./dom.js").Concern & {groups: string[], connector: string | null, query: string | null}} Warning */

const WARNINGS_IN_FULL = 2;

export class OverviewPage extends Part {
  start() {
    const state = h("div", { class: "state" });
    const welcome = h("div", { class: "welcome" });
    const numbers = h("dl", { class: "numbers" });
    const traffic = h("div", { class: "charts" });
    const graphs = h("div", { class: "charts" });
    const period = periodList(() => this.attempt(draw));
    const nodes = nodeTable();
    const disks = diskTable();
    const busiest = busyTable();
    let mayDescribeCluster = false;
    const draw = async () => {
      const query = { period: period.value };
      refresh(traffic, trafficCharts(await get(["traffic"], query, this.leaving.signal)));
      if (session.hasNode) await drawNode();
    };
    const drawNode = async () => {
      // The audit log would show a refused request as a denial of the user.
      if (!mayDescribeCluster) {
        fill(graphs, h("p", { class: "hint" }, "The node's graphs require Describe permission on the cluster."));
        return;
      }

      const known = await get(["history"], { period: period.value }, this.leaving.signal);
      refresh(
        graphs,
        chart(
          "Bytes per second",
          [
            { name: "in", points: known.bytesIn },
            { name: "out", points: known.bytesOut },
          ],
          bytes,
        ),
        chart(
          "Produce latency",
          [
            { name: "p50", points: known.produceMedian },
            { name: "p99", points: known.produce99 },
          ],
          milliseconds,
        ),
        chart(
          "Fetch latency, without waits",
          [
            { name: "p50", points: known.fetchMedian },
            { name: "p99", points: known.fetch99 },
          ],
          milliseconds,
        ),
      );
    };
    fill(
      this,
      heading("Overview", h("a", { href: place(["start"]) }, "Ports and first steps")),
      state,
      welcome,
      numbers,
      h("div", { class: "heading" }, h("h2", null, "Traffic"), period),
      traffic,
      busiest.element,
      session.hasNode ? [h("h2", null, "This node"), graphs] : [],
      h("h2", null, "Nodes"),
      nodes.element,
      h("h2", null, "Log directories"),
      disks.element,
    );
    let answered = Date.now();
    /** Replaces the last state if the cluster does not answer. */
    const wait = () => fill(state, h("p", { class: "hint" }, "The cluster has not responded yet…"));
    const look = async () => {
      const waiting = setTimeout(wait, 3000);
      try {
        const seen = await get(["overview"], {}, this.leaving.signal);
        answered = Date.now();
        return seen;
      } catch (error) {
        fill(state);
        throw error;
      } finally {
        clearTimeout(waiting);
      }
    };
    this.every(5000, async () => {
      // The page may have been hidden for a long time.
      if (Date.now() - answered > 20000) wait();
      const seen = await look();
      const { concerns, failures } = seen;
      mayDescribeCluster = seen.mayDescribeCluster;
      const isHealthy = concerns.length === 0 && failures.length === 0;
      refresh(
        state,
        isHealthy ? h("p", { class: "well" }, "The cluster is healthy.") : null,
        warnings(concerns),
        failures.map(failure),
      );
      if (seen.topics > 0) fill(welcome);
      else if (!welcome.hasChildNodes()) fill(welcome, firstSteps(), h("h2", null, "The cluster"));
      refresh(
        numbers,
        fact("Topics", number(seen.topics)),
        fact("Partitions", number(seen.partitions)),
        fact("Data", bytes(seen.bytes)),
        seen.stores.length ? fact(`In ${seen.stores.join(", ")}`, bytes(seen.remoteBytes ?? 0)) : null,
        fact("Cluster", seen.clusterId ?? "–"),
      );
      busiest.show(seen.busiest);
      nodes.show(seen.nodes);
      disks.show(seen.disks);
      await draw();
    });
  }
}
customElements.define("overview-page", OverviewPage);

/**
 * Chooses the period of graphs.
 * @param {() => void} change
 */
export function periodList(change) {
  const options = /** @type {[string, string][]} */ ([
    ["hour", "Last hour"],
    ["day", "Last day"],
  ]);
  return select(options, "hour", { "aria-label": "Period of the graphs", change });
}

/**
 * Graphs of what is written to a topic, or to the whole cluster.
 * @param {{messages: Points | null, bytes: Points | null}} known
 */
export function trafficCharts({ messages, bytes: written }) {
  return [
    chart("Messages per second", [{ name: "written", points: messages }], rate),
    chart("Bytes written per second", [{ name: "written", points: written }], bytes),
  ];
}

/**
 * A few warnings are shown in full. Of more, each subject has one line that can be opened, so that the figures stay on the first screen.
 * @param {Warning[]} all
 */
function warnings(all) {
  const card = (/** @type {Warning} */ each) => concern(each, links(each));
  if (all.length <= WARNINGS_IN_FULL) return all.map(card);

  const subjectOf = (/** @type {Warning} */ { query, connector, groups }) =>
    query ? "Views and queries" : connector ? "Connectors" : groups.length ? "Groups" : "Cluster";
  return ["Cluster", "Connectors", "Views and queries", "Groups"].map((subject) => {
    const own = all.filter((each) => subjectOf(each) === subject);
    const first = own.find((each) => each.isUrgent) ?? own[0];
    const title = [h("strong", null, `${subject}: ${plural(own.length, "warning")}`), " ", first?.text];
    // An empty subject keeps its place, so that the others stay open or closed when they are drawn again.
    const attributes = { class: first?.isUrgent ? "concern urgent" : "concern", hidden: !first };
    return h("details", attributes, h("summary", null, title), own.map(card));
  });
}

/** @param {Warning} warning */
function links({ groups, connector, query }) {
  const view = query && viewOf(query);
  if (query) return h("p", { class: "links" }, h("a", { href: place(view ? ["views", view] : ["sql"]) }, view || query));
  if (connector) return h("p", { class: "links" }, h("a", { href: place(["connectors", connector]) }, connector));
  if (groups.length === 0) return null;
  return h(
    "p",
    { class: "links" },
    groups.map((group) => h("a", { href: place(["groups", group]) }, groupTitle(group))),
  );
}

/** @param {number} value */
function milliseconds(value) {
  return `${rate(value)} ms`;
}

function busyTable() {
  /** @type {Table<BusyTopic>} */
  const table = new Table(
    [
      { title: "Busiest topics", cell: (topic) => h("a", { href: place(["topics", topic.name]) }, topic.name) },
      { title: "Messages/s", cell: (topic) => rate(topic.messagesPerSecond), isNumber: true },
      { title: "Written/s", cell: (topic) => bytes(topic.bytesPerSecond), isNumber: true },
    ],
    { label: "busiest topics", empty: "No messages are being produced." },
  );
  return table;
}

function nodeTable() {
  /** @type {Table<NodeState>} */
  const table = new Table(
    [
      {
        title: "Node",
        cell: (node) => (node.isBroker ? h("a", { href: place(["nodes", String(node.id)]) }, node.id) : node.id),
        isNumber: true,
      },
      { title: "Address", cell: (node) => node.address ?? "–" },
      { title: "Roles", cell: roles },
      { title: "Metadata", cell: metadata },
      { title: "Rack", cell: (node) => node.rack ?? "–" },
    ],
    { label: "nodes" },
  );
  return table;
}

/** @param {NodeState} node */
function roles({ isBroker, isFenced, controller }) {
  const names = [
    isBroker && (isFenced ? "broker, fenced" : "broker"),
    controller && (controller.isLeader ? "active controller" : "controller"),
  ];
  return names.filter(Boolean).join(", ");
}

/** @param {NodeState} node */
function metadata({ controller }) {
  if (!controller) return "–";
  if (controller.isLeader) return "quorum leader";
  if (controller.behindMs == null) return "not caught up";
  return controller.behindMs < 5000 ? "caught up" : `lags by ${duration(controller.behindMs)}`;
}

function diskTable() {
  /** @type {Table<Disk>} */
  const table = new Table(
    [
      { title: "Node", cell: (disk) => disk.node, isNumber: true },
      { title: "Directory", cell: (disk) => disk.path },
      { title: "Log size", cell: (disk) => bytes(disk.bytes), isNumber: true },
      {
        title: "Free",
        cell: (disk) => (disk.isOnline ? bytes(disk.free) : "offline"),
        isNumber: true,
      },
      { title: "Total", cell: (disk) => bytes(disk.total), isNumber: true },
    ],
    { label: "log directories" },
  );
  return table;
}
