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
  const to = h("input", { name: "to", required: !isForDeadLetters, placeholder: isForDeadLetters ? "each message's original topic" : "" });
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
        "Keys, values and headers are copied, except for error headers. The originals are kept, and messages of aborted transactions are skipped. Copying twice creates duplicates.",
      ),
      isForDeadLetters
        ? h("p", { class: "warn" }, "Every consumer of the target topic receives the copies. To resend them only to the sink that failed, click Retry on the Connectors page.")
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
          const rest = line.end.leftOut ? ` ${plural(line.end.leftOut, "message")} had no original topic in the headers.` : "";
          outcome = `${plural(line.end.sent, "message")} copied.${rest}${pending(line.end.pending)}`;
        }
      }
    },
  });
  return outcome;
}
