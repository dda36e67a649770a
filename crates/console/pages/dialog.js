// Asks before a change, and shows the command with the same effect.

import { commandLine } from "./command.js";
import { button, failure, fill, h } from "./dom.js";

/**
 * @typedef {object} Question
 * @property {string} title
 * @property {import("./dom.js").Child[]} [body] texts and fields
 * @property {() => string} [command] called whenever a field changes; may return an empty text
 * @property {() => boolean} [isReady] whether the action is possible; called whenever a field changes
 * @property {string} action the text of the button
 * @property {boolean} [isDangerous] whether the action loses data
 * @property {() => Promise<void>} run the action; if it fails, the dialog shows the error and stays open
 */

/**
 * Shows a dialog; returns whether the action was done.
 * @param {Question} question
 * @returns {Promise<boolean>}
 */
export function ask({ title, body, command, isReady, action, isDangerous, run }) {
  return new Promise((resolve) => {
    const shown = h("div");
    const problem = h("div");
    let isRunning = false;
    const show = () => {
      const text = command?.();
      fill(shown, text ? [h("p", { class: "hint" }, "Equivalent command:"), commandLine(text)] : []);
      act.disabled = isRunning || isReady?.() === false;
    };
    let isDone = false;
    const act = h("button", { type: "submit", class: isDangerous ? "danger" : "primary" }, action);
    const submit = async (/** @type {SubmitEvent} */ event) => {
      event.preventDefault();
      if (isRunning || isReady?.() === false) return;
      isRunning = true;
      act.disabled = true;
      try {
        await run();
        isDone = true;
        dialog.close();
      } catch (error) {
        fill(problem, failure(error));
        isRunning = false;
        show();
      }
    };
    const buttons = h(
      "div",
      { class: "buttons" },
      button("Cancel", () => dialog.close()),
      act,
    );
    const form = h(
      "form",
      { submit, input: show, change: show },
      h("h2", null, title),
      body ?? [],
      shown,
      problem,
      buttons,
    );
    const dialog = h("dialog", { close: () => (dialog.remove(), resolve(isDone)) }, form);
    show();
    document.body.append(dialog);
    dialog.showModal();
  });
}
