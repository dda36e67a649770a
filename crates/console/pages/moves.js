// Moves the partitions of a topic to other nodes.

import { change, get } from "./api.js";
import { request } from "./command.js";
import { ask } from "./dialog.js";
import { failure, field, fill, h } from "./dom.js";
import { bytes, plural } from "./format.js";

/** The changes that the preview lists. With more, the dialog's buttons would be out of sight. */
const LISTED_MAX = 5;

/**
 * Asks for the nodes, shows what would be copied, and starts.
 * @param {string} topic
 * @param {number} factor the present replication factor
 */
export async function askToMove(topic, factor) {
  const { nodes, moving } = await get(["topics", topic, "moves"]);
  const boxes = /** @type {{id: number, isFenced: boolean}[]} */ (nodes).map(({ id, isFenced }) => ({
    id,
    input: h("input", { type: "checkbox", checked: !isFenced, disabled: isFenced }),
  }));
  const replicas = h("input", { type: "number", min: 1, max: nodes.length, value: factor, required: true });
  const preview = h("div", { role: "status" });
  const wanted = () => ({
    nodes: boxes.filter(({ input }) => input.checked).map(({ id }) => id),
    factor: Number(replicas.value),
  });
  let asked = "";
  let count = 0;
  const look = async () => {
    const query = { nodes: wanted().nodes.join(","), factor: replicas.value };
    const now = JSON.stringify(query);
    if (now === asked) return;
    asked = now;
    count = 0;
    try {
      const plan = await get(["topics", topic, "moves"], query);
      if (now !== asked) return;
      count = plan.changes.length;
      const rows = plan.changes.slice(0, LISTED_MAX).map((/** @type {any} */ each) =>
        h("li", null, `Partition ${each.partition}: ${each.from.join(", ")} → ${each.to.join(", ")}, ${bytes(each.bytes)}`),
      );
      fill(
        preview,
        count
          ? h("p", null, `${plural(count, "partition")} will change, and nodes will copy ${bytes(plan.bytes)}.`)
          : h("p", null, "Nothing has to move."),
        h("ul", null, rows, count > LISTED_MAX ? h("li", null, `and ${count - LISTED_MAX} more`) : null),
      );
    } catch (error) {
      fill(preview, failure(error));
    }
    // The dialog checks again whether there is something to do.
    replicas.dispatchEvent(new Event("change", { bubbles: true }));
  };
  look();
  return ask({
    title: `Move ${topic}`,
    body: [
      moving.length ? h("p", { class: "warn" }, `${plural(moving.length, "partition")} are moving now.`) : null,
      h("p", { class: "hint" }, "Producers and consumers keep running during the move."),
      ...boxes.map(({ id, input }) => h("label", { class: "check" }, input, `Node ${id}`)),
      field("Replication factor", replicas),
      preview,
    ],
    command: () => {
      look();
      return count ? request(["topics", topic, "moves"], {}, wanted()) : "";
    },
    isReady: () => count > 0,
    action: "Move",
    run: () => change("POST", ["topics", topic, "moves"], wanted()),
  });
}
