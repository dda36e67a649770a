// The list of topics, and the dialog that creates one.

import { change, get } from "./api.js";
import { ottla } from "./command.js";
import { ask } from "./dialog.js";
import { button, failure, field, fill, h, heading, Part, place, refresh } from "./dom.js";
import { bytes, number, rate } from "./format.js";
import { Table } from "./table.js";

/**
 * @typedef {object} Topic
 * @property {string} name
 * @property {boolean} isInternal
 * @property {number} partitions
 * @property {number} replicas
 * @property {number} leaderless
 * @property {number} underReplicated
 * @property {number | null} bytes
 * @property {number | null} remoteBytes
 * @property {number | null} messagesPerSecond
 * @property {number | null} bytesPerSecond
 */

/** @typedef {{atMost: number, isCompacted: boolean | null}} Count */

export class TopicsPage extends Part {
  start() {
    /** @type {Map<string, Count>} */
    let counts = new Map();
    /** @type {Table<Topic>} */
    const table = new Table(
      [
        {
          title: "Name",
          cell: (topic) => h("a", { href: place(["topics", topic.name]) }, topic.name),
          value: (topic) => topic.name,
        },
        {
          title: "Partitions",
          cell: (topic) => number(topic.partitions),
          value: (topic) => topic.partitions,
          isNumber: true,
        },
        {
          title: "Replication factor",
          cell: (topic) => topic.replicas,
          value: (topic) => topic.replicas,
          isNumber: true,
        },
        {
          title: "Messages/s",
          cell: (topic) => (topic.messagesPerSecond == null ? "–" : rate(topic.messagesPerSecond)),
          value: (topic) => topic.messagesPerSecond,
          isNumber: true,
        },
        {
          title: "Written/s",
          cell: (topic) => bytes(topic.bytesPerSecond),
          value: (topic) => topic.bytesPerSecond,
          isNumber: true,
        },
        {
          title: "Messages",
          cell: (topic) => messages(counts.get(topic.name)),
          value: (topic) => counts.get(topic.name)?.atMost,
          isNumber: true,
        },
        { title: "Size", cell: size, value: (topic) => topic.bytes, isNumber: true },
        { title: "State", cell: state, value: (topic) => -topic.leaderless * 1000 - topic.underReplicated },
      ],
      { find: (topic) => topic.name, label: "topics", empty: "There are no topics yet." },
    );
    const problems = h("div");
    const internal = h("input", { type: "checkbox", change: () => show() });
    /** @type {Topic[]} */
    let topics = [];
    const show = () => table.show(topics.filter((topic) => internal.checked || !topic.isInternal));
    const load = async () => {
      const answer = await get(["topics"], {}, this.leaving.signal);
      topics = answer.topics;
      refresh(problems, answer.failures.map(failure));
      show();
    };
    const create = async () => {
      if (await askForTopic()) await this.attempt(load);
    };
    fill(
      this,
      heading("Topics", button("Create a topic", create, { class: "primary" })),
      problems,
      table.element,
      h("label", { class: "check" }, internal, "Show internal topics"),
      h(
        "p",
        { class: "hint" },
        "Message counts are based on offsets, so they include transaction markers and aborted messages. ≤ means that compaction may have removed many messages.",
      ),
    );
    this.every(10000, async () => {
      await load();
      counts = new Map(Object.entries(await get(["message-counts"], {}, this.leaving.signal)));
      show();
    });
  }
}
customElements.define("topics-page", TopicsPage);

/** @param {Count | undefined} count */
function messages(count) {
  if (!count) return "–";
  return `${count.isCompacted === false || count.atMost === 0 ? "" : "≤ "}${number(count.atMost)}`;
}

/** @param {Topic} topic */
function size({ name, bytes: local, remoteBytes }) {
  if (remoteBytes == null) return bytes(local);
  return [`${bytes(local)} + `, h("a", { href: place(["topics", name, "storage"]) }, `${bytes(remoteBytes)} remote`)];
}

/** @param {Topic} topic */
function state({ leaderless, underReplicated }) {
  if (leaderless) return h("span", { class: "bad" }, `${number(leaderless)} without a leader`);
  if (underReplicated) return h("span", { class: "warn" }, `${number(underReplicated)} under-replicated`);
  return "healthy";
}

function askForTopic() {
  const name = h("input", {
    name: "name",
    required: true,
    pattern: "[A-Za-z0-9._\\-]{1,249}",
    title: "Letters, digits, dots, hyphens and underscores",
  });
  const partitions = h("input", {
    name: "partitions",
    type: "number",
    min: 1,
    max: 10000,
    placeholder: "cluster default",
  });
  const replicas = h("input", {
    name: "replicas",
    type: "number",
    min: 1,
    max: 100,
    placeholder: "cluster default",
  });
  const days = h("input", {
    name: "days",
    type: "number",
    min: 0,
    step: "any",
    placeholder: "cluster default",
  });
  const policy = h("input", { name: "compact", type: "checkbox" });
  const settings = () => {
    /** @type {Record<string, string>} */
    const chosen = {};
    if (days.value) chosen["retention.ms"] = String(Math.round(Number(days.value) * 86400000));
    if (policy.checked) chosen["cleanup.policy"] = "compact";
    return chosen;
  };
  const command = () => {
    const words = ["--create", "--topic", name.value || "NAME"];
    if (partitions.value) words.push("--partitions", partitions.value);
    if (replicas.value) words.push("--replication-factor", replicas.value);
    for (const [key, value] of Object.entries(settings())) words.push("--config", `${key}=${value}`);
    return ottla("topics", ...words);
  };
  return ask({
    title: "Create a topic",
    body: [
      field("Name", name),
      field("Partitions", partitions, "Limits how many consumers of one group can read in parallel."),
      field("Replication factor", replicas),
      field("Retention in days (retention.ms)", days),
      h("label", { class: "check" }, policy, "Compact (cleanup.policy): keep the latest message of each key"),
    ],
    command,
    action: "Create",
    run: async () => {
      const whole = (/** @type {HTMLInputElement} */ input) => (input.value ? Number(input.value) : null);
      await change("POST", ["topics"], {
        name: name.value,
        partitions: whole(partitions),
        replicas: whole(replicas),
        settings: settings(),
      });
    },
  });
}
