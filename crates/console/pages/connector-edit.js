// The form that changes the settings of a connector.

import { change } from "./api.js";
import { ottla } from "./command.js";
import { ask } from "./dialog.js";
import { field, h } from "./dom.js";

/** The server sends this in place of a secret. */
const HIDDEN = "(hidden)";

const FIXED = ["name", "connector.class"];

/**
 * Shows the form; returns whether the connector was changed. Only the changed settings are sent, so secrets stay as they are.
 * @param {import("./connectors.js").Connector} connector
 */
export function askToEdit({ name, settings }) {
  const inputs = Object.entries(settings)
    .filter(([key]) => !FIXED.includes(key))
    .sort(([one], [other]) => one.localeCompare(other))
    .map(([key, value]) => ({ key, value, input: inputFor(value) }));
  const more = h("textarea", { rows: 3, spellcheck: false, placeholder: "KEY=VALUE" });

  const changes = () => {
    /** @type {Map<string, string | null>} */
    const found = new Map();
    for (const { key, value, input } of inputs) {
      const isSame = value === HIDDEN ? !input.value : input.value === String(value ?? "").replaceAll("\r\n", "\n");
      if (!isSame) found.set(key, input.value || null);
    }
    for (const line of more.value.split("\n")) {
      const [key, ...value] = line.split("=");
      if (key.trim() && value.length) found.set(key.trim(), value.join("=").trim() || null);
    }
    return found;
  };
  const word = (/** @type {[string, string | null]} */ [key, value]) => `${key}=${value && settings[key] === HIDDEN ? "SECRET" : (value ?? "")}`;

  return ask({
    title: `Edit ${name}`,
    body: [
      h("p", { class: "hint" }, "The connector restarts from its committed offsets. Clear a field to remove its setting."),
      ...inputs.map(({ key, input }) => field(key, input)),
      field("Additional settings, one per line", more, "KEY= without a value removes a setting, including a secret."),
    ],
    command: () => (changes().size ? ottla("connector", "update", name, ...[...changes()].map(word)) : ""),
    isReady: () => changes().size > 0,
    action: "Save",
    run: async () => void (await change("POST", ["connectors", name, "config"], { settings: Object.fromEntries(changes()) })),
  });
}

/** @param {string} value */
function inputFor(value) {
  if (value === HIDDEN) return h("input", { type: "password", autocomplete: "new-password", placeholder: "unchanged" });
  return value?.includes("\n") ? h("textarea", { rows: 3, spellcheck: false }, value) : h("input", { value, spellcheck: false });
}
