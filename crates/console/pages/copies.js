// Copies all messages of a topic to another one.

import { address, lines } from "./api.js";
import { request } from "./command.js";
import { ask } from "./dialog.js";
import { field, fill, h } from "./dom.js";
import { number, pending, plural } from "./format.js";

/**
 * Asks for the other topic, and copies with a bar for the progress. Returns a sentence about the outcome, or null if the user cancels.
 * @param {string} topic
 * @param {boolean} isForDeadLetters whether the messages may go back to where they came from
 */
export async function askToCopy(topic, isForDeadLetters) {
  const to = h("input", { name: "to", required: !isForDeadLetters, placeholder: isForDeadLetters ? "where they came from" : "" });
  const progress = h("div", { role: "status" });
  /** @type {string | null} */
  let outcome = null;
  await ask({
    title: `Copy all messages of ${topic}`,
    body: [
      field("To the topic", to),
      h(
        "p",
        { class: "hint" },
        "Messages keep their keys, values and headers, but for those about a failure. They stay here, too. Messages of aborted transactions are left out. A second copy adds all messages again.",
      ),
      isForDeadLetters
        ? h("p", { class: "warn" }, "Every reader of that topic gets the copies. To give a sink its dead letters alone, choose Retry on the page Connectors.")
        : null,
      progress,
    ],
    command: () => request(["topics", topic, "copies"], {}, { to: to.value }),
    action: "Copy",
    run: async () => {
      const body = JSON.stringify({ to: to.value });
      const headers = { "content-type": "application/json" };
      for await (const line of lines(address(["topics", topic, "copies"]), { method: "POST", headers, body })) {
        if (line.progress) {
          const { left, total } = line.progress;
          fill(progress, h("progress", { value: total - left, max: total }), ` ${number(total - left)} of ${number(total)}`);
        }
        if (line.end) {
          const rest = line.end.leftOut ? ` ${plural(line.end.leftOut, "message")} named no topic.` : "";
          outcome = `${plural(line.end.sent, "message")} copied.${rest}${pending(line.end.pending)}`;
        }
      }
    },
  });
  return outcome;
}
