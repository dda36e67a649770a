// One group: its lag in each partition, the causes and their remedies.

import { change, get } from "./api.js";
import { chart } from "./chart.js";
import { ottla } from "./command.js";
import { ask } from "./dialog.js";
import { button, concern, fill, h, heading, Part, place, refresh, select } from "./dom.js";
import { duration, number, plural } from "./format.js";
import { state } from "./groups.js";
import { groupTitle } from "./names.js";
import { askForReset } from "./reset.js";
import { Table } from "./table.js";

/** @typedef {{topic: string, partition: number, committed: number | null, start: number, end: number | null, lag: number | null, waitingMs: number | null, member?: string | null, members?: number}} Row a queue has `members` */
/** @typedef {{id: string, instance: string | null, client: string, host: string, partitions: number}} Member */

export class GroupPage extends Part {
  /** @param {string} name */
  constructor(name) {
    super();
    this.name = name;
    /** The tool for groups of its type. */
    this.tool = "consumer-groups";
  }

  start() {
    const summary = h("p", { class: "summary" });
    const causes = h("div");
    const graph = h("div", { class: "charts" });
    const period = select(
      [
        ["hour", "Last hour"],
        ["day", "Last day"],
      ],
      "hour",
      { "aria-label": "Period of the graph", change: () => this.attempt(draw) },
    );
    const letters = h("div");
    const partitions = partitionTable();
    const members = memberTable();
    const draw = async () => {
      const { lag } = await get(
        ["groups", this.name, "history"],
        { period: period.value },
        this.leaving.signal,
      );
      refresh(graph, chart("Lag", [{ name: "lag", points: lag }], number));
    };
    const load = async () => {
      const group = await get(["groups", this.name], {}, this.leaving.signal);
      this.tool = group.type === "share" ? "share-groups" : "consumer-groups";
      const lag = group.partitions.reduce(
        (/** @type {number} */ sum, /** @type {Row} */ row) => sum + (row.lag ?? 0),
        0,
      );
      refresh(
        summary,
        state(group.state),
        `, ${plural(group.members.length, "member")}, lag `,
        h("b", null, number(group.partitions.some((/** @type {Row} */ row) => row.end == null) ? null : lag)),
      );
      const stuck = group.partitions.find((/** @type {Row} */ row) => row.lag && row.committed != null);
      const look =
        stuck &&
        h(
          "a",
          { href: recordPlace(stuck) },
          `See the next message of ${stuck.topic}, partition ${stuck.partition}`,
        );
      refresh(
        causes,
        group.causes.map((/** @type {any} */ each, /** @type {number} */ index) =>
          concern(each, index === 0 && look),
        ),
      );
      refresh(
        letters,
        group.deadLetters.length
          ? [
              h("h2", null, "Dead-letter topics"),
              h(
                "ul",
                null,
                group.deadLetters.map((/** @type {string} */ topic) =>
                  h("li", null, h("a", { href: place(["topics", topic]) }, topic)),
                ),
              ),
            ]
          : [],
      );
      partitions.show(group.partitions);
      members.show(group.members);
      await draw();
    };
    const reset = async () => {
      if (await askForReset(this.name, [...new Set(partitions.rows.map((row) => row.topic))], this.tool))
        await this.attempt(load);
    };
    fill(
      this,
      heading(
        groupTitle(this.name),
        button("Reset offsets", reset),
        button("Delete", () => this.delete(), { class: "danger" }),
      ),
      summary,
      causes,
      h("div", { class: "heading" }, h("h2", null, "Lag"), period),
      graph,
      partitions.element,
      letters,
      h("h2", null, "Members"),
      members.element,
    );
    this.every(5000, load);
  }

  async delete() {
    const isDone = await ask({
      title: `Delete ${this.name}`,
      body: [
        h("p", null, "This deletes the committed offsets of the group. Groups with members cannot be deleted."),
      ],
      command: () => ottla(this.tool, "--delete", "--group", this.name),
      action: "Delete",
      isDangerous: true,
      run: async () => void (await change("DELETE", ["groups", this.name])),
    });
    if (isDone) location.hash = "#/groups";
  }
}
customElements.define("group-page", GroupPage);

/** @param {Row} row */
function recordPlace({ topic, partition, committed }) {
  return place(["topics", topic, "messages"], { partition, from: `offset:${committed}` });
}

/**
 * The time lag: for how long the first message waits that the group has not read.
 * @param {Row} row
 */
function waiting({ waitingMs }) {
  return waitingMs == null ? "unknown" : duration(waitingMs);
}

function partitionTable() {
  /** @type {Table<Row>} */
  const table = new Table(
    [
      {
        title: "Topic",
        cell: (row) => h("a", { href: place(["topics", row.topic]) }, row.topic),
        value: (row) => row.topic,
      },
      { title: "Partition", cell: (row) => row.partition, value: (row) => row.partition, isNumber: true },
      {
        title: "Committed offset",
        cell: (row) =>
          row.committed == null
            ? "none"
            : h("a", { href: recordPlace(row) }, number(row.committed)),
        isNumber: true,
      },
      { title: "End offset", cell: (row) => number(row.end), isNumber: true },
      { title: "Lag", cell: (row) => number(row.lag), value: (row) => row.lag, isNumber: true },
      {
        title: "Time lag",
        cell: (row) => (row.lag ? waiting(row) : "–"),
        value: (row) => row.waitingMs,
        isNumber: true,
      },
      {
        title: "Member",
        cell: (row) =>
          row.member
            ? h("span", { class: "cell member", title: row.member }, row.member)
            : row.members
              ? plural(row.members, "member")
              : h("span", { class: "warn" }, "none"),
      },
    ],
    { label: "lag by partition", empty: "The group has no partitions and no committed offsets." },
  );
  return table;
}

function memberTable() {
  /** @type {Table<Member>} */
  const table = new Table(
    [
      { title: "Client ID", cell: (member) => member.client },
      { title: "Host", cell: (member) => member.host.replace(/^\//, "") },
      { title: "Partitions", cell: (member) => number(member.partitions), isNumber: true },
      {
        title: "Member ID",
        cell: (member) => h("span", { class: "cell member", title: member.id }, member.instance ?? member.id),
      },
    ],
    { label: "members", empty: "The group has no members." },
  );
  return table;
}
