// Where the messages of a topic lie, and the switch for tiered storage.

import { change, get } from "./api.js";
import { svg } from "./chart.js";
import { commandLine, ottla } from "./command.js";
import { ask } from "./dialog.js";
import { button, concern, fact, field, fill, h, Part, refresh } from "./dom.js";
import { bytes, duration, number, plural } from "./format.js";
import { Table } from "./table.js";

/**
 * @typedef {object} Partition
 * @property {number} index
 * @property {string} [error] why the other fields are missing
 * @property {string} text
 * @property {number} start
 * @property {number} localStart
 * @property {number} remoteEnd
 * @property {number} end
 * @property {number | null} localBytes
 * @property {number | null} remoteBytes
 * @property {number | null} waitingSegments
 * @property {number | null} waitingBytes
 */
/**
 * @typedef {object} Storage
 * @property {boolean} isOn
 * @property {boolean | null} hasStore null if the user may not see it
 * @property {string[]} stores
 * @property {Record<string, string | null>} settings
 * @property {number | null} bytes
 * @property {Partition[]} partitions
 * @property {import("./dom.js").Concern[]} concerns
 */

const DAY = 86_400_000;
const GB = 1_000_000_000;

/** As a local retention: the same as the whole one. */
const SAME = "-2";

/** The places of a message, from the oldest to the newest: class, name, and the number of offsets there. */
const PLACES = /** @type {[string, string, (partition: Partition) => number][]} */ ([
  ["remote", "only in remote storage", (each) => each.localStart - each.start],
  ["both", "in both", (each) => each.remoteEnd - each.localStart],
  ["local", "only on disk", (each) => each.end - each.remoteEnd],
]);

export class TopicStorage extends Part {
  /** @param {string} topic */
  constructor(topic) {
    super();
    this.topic = topic;
    /** The last answer. Buttons outlast an update, so they read it when they are clicked. */
    this.storage = /** @type {Storage} */ ({});
    this.state = h("div");
    this.table = partitionTable();
  }

  start() {
    this.table.element.hidden = true;
    fill(this, this.state, this.table.element);
    this.every(5000, () => this.load());
  }

  async load() {
    const storage = (this.storage = await get(["topics", this.topic, "storage"], {}, this.leaving.signal));
    refresh(this.state, storage.isOn ? this.tiered(storage) : this.local(storage));
    this.table.element.hidden = !storage.isOn;
    this.table.show(storage.partitions);
  }

  /** @param {Storage} storage */
  local({ hasStore, stores, settings, bytes: size }) {
    const state = h("p", null, `Tiered storage is off: all messages are on the brokers' disks, ${bytes(size)} with all replicas.`);
    if (settings["cleanup.policy"]?.includes("compact"))
      return [state, h("p", { class: "hint" }, "A compacted topic cannot use tiered storage.")];
    if (hasStore === false)
      return [
        state,
        h("p", null, "This cluster has no remote storage. To keep older messages in S3, GCS, Azure Blob or a directory, start the node with --remote:"),
        commandLine("ottla --remote s3://bucket/prefix"),
        h(
          "p",
          { class: "hint" },
          "In a cluster, set ottla.remote.storage=s3://bucket/prefix on each broker, and restart the brokers one at a time. ",
          "Apache Kafka needs remote.log.storage.system.enable=true and a plugin.",
        ),
      ];
    return [
      h("div", { class: "heading" }, state, button("Turn on tiered storage", () => this.configure("Turn on"), { class: "primary" })),
      h("p", { class: "hint" }, `Full segments are then copied to ${named(stores)}, and can be deleted from local disk earlier. Consumers read them as before.`),
    ];
  }

  /** @param {Storage} storage */
  tiered({ stores, settings, partitions, concerns, bytes: size }) {
    const known = partitions.filter((each) => !each.error);
    const sum = (/** @type {(partition: Partition) => number | null} */ of) =>
      known.some((each) => of(each) == null) ? null : known.reduce((total, each) => total + (of(each) ?? 0), 0);
    const waiting = sum((each) => each.waitingSegments);
    const remote = sum((each) => each.remoteBytes);
    const isStopped = isTrue(settings["remote.log.copy.disable"]);
    const state = isStopped
      ? `Copying is stopped; data in ${named(stores)} remains readable. Retention: ${retention(settings, "")}.`
      : `Full segments are copied to ${named(stores)}. Retention: ${retention(settings, "")} in total; ${retention(settings, "local.")} on disk.`;
    const action = isStopped ? "Resume copying" : "Change retention";
    return [
      h(
        "div",
        { class: "heading" },
        h("p", null, state),
        h("div", { class: "actions" }, button(action, () => this.configure(action)), button("Turn off", () => this.turnOff())),
      ),
      h("div", null, concerns.map((each) => concern(each))),
      h(
        "dl",
        { class: "numbers" },
        remote == null ? null : fact("In remote storage", bytes(remote)),
        fact("On disk, with all replicas", bytes(size)),
        waiting == null || isStopped
          ? null
          : fact("Waiting to be copied", waiting ? `${plural(waiting, "segment")}, ${bytes(sum((each) => each.waitingBytes))}` : "nothing"),
      ),
      h(
        "div",
        { class: "tiers" },
        bar(known),
        h(
          "p",
          null,
          PLACES.map(([kind, name, of]) => h("span", { class: kind }, `${plural(sum(of) ?? 0, "message")} ${name}`)),
        ),
      ),
    ];
  }

  /**
   * Turns tiered storage on, or resumes copying, and sets both retentions.
   * @param {string} action
   */
  async configure(action) {
    const { settings, isOn } = this.storage;
    const limits = [
      limit(settings, "retention.ms", "Total retention in days", DAY, "no limit"),
      limit(settings, "retention.bytes", "Total retention in GB per partition", GB, "no limit"),
      limit(settings, "local.retention.ms", "Local retention in days", DAY, "same as total"),
      limit(settings, "local.retention.bytes", "Local retention in GB per partition", GB, "same as total"),
    ];
    const wanted = () => {
      /** @type {Record<string, string>} */
      const changes = isOn ? {} : { "remote.storage.enable": "true" };
      // Without the second key, the cluster refuses to turn tiered storage off by accident.
      for (const key of ["remote.log.copy.disable", ...(isOn ? [] : ["remote.log.delete.on.disable"])])
        if (isTrue(settings[key])) changes[key] = "false";
      return Object.assign(changes, ...limits.map(({ changed }) => changed()));
    };
    const hint = "A segment is deleted from local disk only after it is copied. Tiered storage frees space only if local retention is shorter than total retention.";
    await this.ask(wanted, {
      title: `Tiered storage of ${this.topic}`,
      body: [...limits.map(({ element }) => element), h("p", { class: "hint" }, hint)],
      isReady: () => Object.keys(wanted()).length > 0,
      action,
    });
  }

  async turnOff() {
    const { stores, settings, partitions } = this.storage;
    const lost = partitions.reduce((total, each) => total + (each.error ? 0 : each.localStart - each.start), 0);
    const atLeast = partitions.some((each) => each.error) ? "at least " : "";
    const typed = h("input", { autocomplete: "off" });
    const canStop = !isTrue(settings["remote.log.copy.disable"]);
    const stop = async () => {
      typed.closest("dialog")?.close();
      await this.stopCopying();
    };
    await this.ask(() => ({ "remote.storage.enable": "false", "remote.log.delete.on.disable": "true" }), {
      title: `Turn off tiered storage of ${this.topic}`,
      body: [
        h(
          "p",
          null,
          `This permanently deletes the topic's segments in ${named(stores)} (remote.log.delete.on.disable). `,
          h("b", null, `Messages that are only in remote storage will be lost: ${atLeast}${number(lost)} at the moment.`),
        ),
        canStop ? h("p", null, "To keep them readable: ", button("Only stop copying", stop)) : null,
        field("Type the topic's name to confirm", typed),
      ],
      isReady: () => typed.value === this.topic,
      action: "Delete and turn off",
      isDangerous: true,
    });
  }

  stopCopying() {
    const { stores, settings } = this.storage;
    // The cluster refuses a shorter retention on disk while nothing is copied.
    const wanted = { "remote.log.copy.disable": "true", "local.retention.ms": SAME, "local.retention.bytes": SAME };
    return this.ask(() => wanted, {
      title: `Stop copying ${this.topic}`,
      body: [
        h("p", null, `Data in ${named(stores)} remains readable until retention deletes it.`),
        h("p", null, `New messages stay on local disk for the total retention (${retention(settings, "")}), so check that the disks have enough space.`),
      ],
      action: "Stop copying",
    });
  }

  /**
   * Asks before a change of the topic's configuration.
   * @param {() => Record<string, string>} wanted
   * @param {Omit<import("./dialog.js").Question, "run">} question
   */
  async ask(wanted, question) {
    const isDone = await ask({
      ...question,
      command: () => {
        const added = Object.entries(wanted()).map((entry) => entry.join("="));
        const entity = ["--entity-type", "topics", "--entity-name", this.topic];
        return added.length ? ottla("configs", "--alter", "--add-config", added.join(","), ...entity) : "";
      },
      run: async () => void (await change("POST", ["topics", this.topic, "configs"], { settings: wanted() })),
    });
    if (isDone) await this.attempt(() => this.load());
  }
}
customElements.define("topic-storage", TopicStorage);

function partitionTable() {
  /** @type {Table<Partition>} */
  const table = new Table(
    [
      { title: "Partition", cell: (each) => each.index, value: (each) => each.index, isNumber: true },
      { title: "Messages", cell: (each) => (each.error ? null : h("div", { class: "tiers" }, bar([each]))) },
      { title: "Offsets", cell: (each) => (each.error ? h("span", { class: "bad" }, each.error) : each.text) },
      { title: "In remote storage", cell: (each) => bytes(each.remoteBytes), value: (each) => each.remoteBytes, isNumber: true },
      { title: "On disk", cell: (each) => bytes(each.localBytes), value: (each) => each.localBytes, isNumber: true },
    ],
    { label: "storage of partitions" },
  );
  return table;
}

/**
 * The shares of the three places in the offsets of these partitions.
 * @param {Partition[]} partitions
 */
function bar(partitions) {
  const counts = PLACES.map(([, , of]) => partitions.reduce((total, each) => total + of(each), 0));
  const all = Math.max(1, counts[0] + counts[1] + counts[2]);
  let before = 0;
  const parts = PLACES.map(([kind], index) => {
    const [x, width] = [before, (100 * counts[index]) / all];
    before += width;
    return svg("rect", { class: kind, x: `${x}%`, width: `${width}%`, height: "100%" });
  });
  const label = PLACES.map(([, name], index) => `${number(counts[index])} ${name}`).join(", ");
  return svg("svg", { role: "img", "aria-label": label }, ...parts);
}

/**
 * A field for a limit of retention. One that the user does not touch is not sent, since its value is shown rounded.
 * @param {Storage["settings"]} settings
 * @param {string} key
 * @param {string} name
 * @param {number} unit
 * @param {string} placeholder what an empty field means
 */
function limit(settings, key, name, unit, placeholder) {
  const now = Number(settings[key] ?? -1);
  const shown = now < 0 ? "" : String(Number((now / unit).toPrecision(4)));
  const input = h("input", { type: "number", min: 0, step: "any", placeholder, value: shown });
  const unset = key.startsWith("local.") ? SAME : "-1";
  const value = () => (input.value === "" ? unset : String(Math.round(Number(input.value) * unit)));
  return { element: field(name, input), changed: () => (input.value === shown ? {} : { [key]: value() }) };
}

/**
 * `7 days or 1 GiB a partition`.
 * @param {Storage["settings"]} settings
 * @param {"" | "local."} prefix
 */
function retention(settings, prefix) {
  const [ms, size] = ["retention.ms", "retention.bytes"].map((key) => {
    const own = settings[prefix + key];
    return Number((own === SAME ? settings[key] : own) ?? -1);
  });
  const limits = [ms >= 0 && duration(ms), size >= 0 && `${bytes(size)} per partition`];
  return limits.filter(Boolean).join(" or ") || "no limit";
}

/** @param {string[]} stores Apache Kafka does not name them */
function named(stores) {
  return stores.join(", ") || "remote storage";
}

/** @param {string | null | undefined} value */
function isTrue(value) {
  return value?.toLowerCase() === "true";
}
