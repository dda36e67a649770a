// The buttons for the dead letters of a sink.

import { change } from "./api.js";
import { ottla } from "./command.js";
import { ask } from "./dialog.js";
import { button, h } from "./dom.js";

/**
 * @param {string} name the connector
 * @param {() => unknown} reload
 */
export function letterActions(name, reload) {
  const action = (/** @type {string} */ verb, /** @type {string} */ text, /** @type {string} */ about) =>
    button(text, async () => {
      const isDone = await ask({
        title: `${text} the dead-letter messages of ${name}`,
        body: [h("p", null, about)],
        command: () => ottla("connector", verb, name),
        action: text,
        run: async () => void (await change("POST", ["connectors", name, verb])),
      });
      if (isDone) reload();
    });
  return h(
    "div",
    { class: "actions" },
    action(
      "retry",
      "Retry",
      "Fix the cause first. Only this sink receives the messages again, and new messages wait until the retry ends. Messages that fail again remain in the dead-letter topic.",
    ),
    action("dismiss", "Dismiss", "This clears the warning, and later retries skip these messages. They remain in the dead-letter topic until retention deletes them."),
  );
}
