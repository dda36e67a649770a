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
        title: `${text} the dead letters of ${name}`,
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
      "Mend the cause first. Only this sink gets the messages again, and new ones wait meanwhile. Those that fail again stay dead letters.",
    ),
    action("dismiss", "Dismiss", "The warning ends, and no later retry takes these messages. They stay in their topic until its retention ends."),
  );
}
