// The dialog that resets a group's offsets, with a preview of the new ones.

import { change, get } from "./api.js";
import { ottla } from "./command.js";
import { ask } from "./dialog.js";
import { failure, field, fill, h, plainTable, select } from "./dom.js";
import { number, plural } from "./format.js";

/** @typedef {{topic: string, partition: number, committed: number | null, offset: number | null, lag: number | null}} Row */
/** @typedef {{topic: string, to: string}} Choice */

/** How long the fields must be unchanged before the preview is loaded. */
const PAUSE_MS = 200;

/**
 * @param {string} group
 * @param {string[]} topics the topics of the group
 * @param {string} tool the command for groups of its type
 */
export function askForReset(group, topics, tool) {
  const topic = select(
    [["", "All topics of the group"], ...topics.map((name) => /** @type {[string, string]} */ ([name, name]))],
    "",
  );
  const to = select(
    [
      ["", "Choose"],
      ["earliest", "To earliest"],
      ["latest", "To latest"],
      ["time", "To a time"],
      ["offset", "To an offset"],
      ["shift", "Shift by"],
    ],
    "",
  );
  const time = h("input", { type: "datetime-local", step: 1 });
  const count = h("input", { type: "number", step: 1 });
  const timeField = field("Time", time, `In the time zone ${Intl.DateTimeFormat().resolvedOptions().timeZone}.`);
  const countName = h("span");
  const countField = h("label", { class: "field" }, countName, count);
  const preview = h("div", { class: "scroll" });

  /**
   * The target in the fields; null if one is empty.
   * @returns {Choice | null}
   */
  const choice = () => {
    const kind = to.value;
    if (!["time", "offset", "shift"].includes(kind)) return kind ? { topic: topic.value, to: kind } : null;
    const value = kind === "time" ? new Date(time.value).getTime() : count.value;
    return value === "" || Number.isNaN(value) ? null : { topic: topic.value, to: `${kind}:${value}` };
  };
  /**
   * The preview, and its target. The button is disabled until this is the target in the fields.
   * @type {{choice: string, rows: Row[]}}
   */
  let plan = { choice: "", rows: [] };
  const isReady = () => plan.rows.length > 0 && plan.choice === JSON.stringify(choice());
  let asking = new AbortController();
  /** The last requested target, as text. */
  let asked = "";

  /** Loads the preview if the fields have changed. Leaving a field or pressing Enter causes a second event without a change. */
  const notice = () => {
    timeField.hidden = to.value !== "time";
    countField.hidden = !["offset", "shift"].includes(to.value);
    fill(countName, to.value === "shift" ? "Messages, negative to go back" : "Offset");
    if (!choice() || JSON.stringify(choice()) !== asked) look();
  };
  const look = async () => {
    asking.abort();
    asking = new AbortController();
    plan = { choice: "", rows: [] };
    const { signal } = asking;
    const wanted = choice();
    asked = JSON.stringify(wanted);
    if (!wanted) {
      const missing = to.value === "time" ? "Enter a time." : "Enter a number.";
      fill(preview, h("p", { class: "hint" }, to.value ? missing : "Choose where to reset the offsets."));
      return;
    }
    fill(preview, h("p", { class: "hint" }, "Loading…"));
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    if (signal.aborted) return;
    try {
      const { partitions, members } = await get(["groups", group, "plan"], wanted, signal);
      if (signal.aborted) return;
      const rows = partitions.filter((/** @type {Row} */ row) => row.offset != null);
      plan = { choice: asked, rows };
      const warning = members
        ? failure(`The group has ${plural(members, "active member")}. Stop its consumers before you reset offsets.`)
        : null;
      fill(preview, warning, table(rows));
      // Makes the dialog call `isReady` again.
      preview.dispatchEvent(new Event("change", { bubbles: true }));
    } catch (error) {
      if (signal.aborted) return;
      asked = "";
      fill(preview, failure(error));
    }
  };
  for (const input of [topic, to, time, count]) {
    input.addEventListener("input", notice);
    input.addEventListener("change", notice);
  }
  notice();
  return ask({
    title: `Reset offsets of ${group}`,
    body: [
      field("Topic", topic),
      field("Offsets", to),
      timeField,
      countField,
      h("h3", null, "New offsets"),
      preview,
    ],
    command: () => {
      const wanted = choice();
      if (!wanted) return "";
      const scope = wanted.topic ? ["--topic", wanted.topic] : ["--all-topics"];
      const [kind, value] = wanted.to.split(":");
      const how = {
        latest: "--to-latest",
        earliest: "--to-earliest",
        time: "--to-datetime",
        shift: "--shift-by",
        offset: "--to-offset",
      };
      const words = [how[/** @type {keyof typeof how} */ (kind)]];
      if (value) words.push(kind === "time" ? new Date(Number(value)).toISOString().replace("Z", "") : value);
      return ottla(tool, "--group", group, "--reset-offsets", ...scope, ...words, "--execute");
    },
    isReady,
    action: "Reset",
    isDangerous: true,
    run: async () => {
      const offsets = plan.rows.map(({ topic, partition, offset }) => ({ topic, partition, offset }));
      try {
        await change("POST", ["groups", group, "offsets"], { ...JSON.parse(plan.choice), offsets });
      } catch (error) {
        // The preview may be outdated.
        look();
        throw error;
      }
    },
  });
}

/** @param {Row[]} rows */
function table(rows) {
  if (rows.length === 0) return h("p", { class: "hint" }, "The group has no committed offsets in the selected topics.");
  const head = ["Topic", "Partition", "Committed offset", "New offset", "New lag"].map((title, index) =>
    h("th", { class: index ? "number" : null, scope: "col" }, title),
  );
  const cells = rows.slice(0, 200).map((row) =>
    h(
      "tr",
      null,
      h("td", null, row.topic),
      [row.partition, row.committed, row.offset, row.lag].map((cell) =>
        h("td", { class: "number" }, number(cell)),
      ),
    ),
  );
  const rest =
    rows.length > 200 ? h("p", { class: "hint" }, `and ${number(rows.length - 200)} more partitions`) : null;
  return h("div", null, plainTable(head, cells), rest);
}
