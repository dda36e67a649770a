// The form for a new connector, which is built from the worker's description of its configuration.

import { change, get } from "./api.js";
import { ottla } from "./command.js";
import { ask } from "./dialog.js";
import { concern, failure, field, fill, h, select } from "./dom.js";
import { ownerChoice } from "./owner.js";

/** @typedef {{class: string, type: string, version: string}} Plugin */
/**
 * @typedef {object} Setting
 * @property {string} name
 * @property {string} type
 * @property {string | null} about
 * @property {string | null} default
 * @property {string[]} choices
 * @property {boolean} isRequired
 * @property {boolean} isMain
 * @property {string[]} errors
 */

/**
 * Shows the form; returns whether a connector was created.
 * @param {AbortSignal} signal
 */
export async function askForConnector(signal) {
  /** @type {{plugins: Plugin[]}} */
  const { plugins } = await get(["connector-plugins"], {}, signal);
  const owner = await ownerChoice(signal);
  const name = h("input", { name: "name", required: true });
  const kind = select(
    [["", "Choose"], ...plugins.map(({ class: id, type }) => /** @type {[string, string]} */ ([id, `${short(id)} (${type})`]))],
    "",
    { required: true, change: () => void load() },
  );
  const fields = h("div");
  const warned = h("div", { role: "status" });
  const more = h("textarea", { rows: 3, spellcheck: false, placeholder: "KEY=VALUE" });
  /** @type {Map<string, {input: HTMLInputElement | HTMLSelectElement, problem: HTMLElement}>} */
  const inputs = new Map();

  const settings = () => {
    /** @type {Record<string, string>} */
    const chosen = { "connector.class": kind.value };
    for (const [key, { input }] of inputs) if (input.value) chosen[key] = input.value;
    for (const line of more.value.split("\n")) {
      const [key, ...value] = line.split("=");
      if (key.trim() && value.length) chosen[key.trim()] = value.join("=").trim();
    }
    return chosen;
  };
  /**
   * Names of all settings with the type `PASSWORD`, even without a field.
   * @type {Set<string>}
   */
  const passwords = new Set();
  /**
   * @param {Record<string, string>} chosen
   * @returns {Promise<{known: Setting[], warnings: string[], refusal: string | null}>}
   */
  const check = async (chosen) => {
    /** @type {{settings: Setting[], warnings: string[], refusal: string | null}} */
    const { settings: known, warnings, refusal } = await change("POST", ["connector-plugins", kind.value], { settings: chosen }, owner.team());
    for (const { name: key, type } of known) if (type === "PASSWORD") passwords.add(key);
    return { known, warnings, refusal };
  };
  /** The warnings that the user has seen. */
  let seen = "";
  const load = async () => {
    inputs.clear();
    fill(fields);
    fill(warned);
    seen = "";
    if (!kind.value) return;
    try {
      const { known } = await check(settings());
      fill(
        fields,
        known.filter((setting) => setting.isMain).map((setting) => settingField(setting, inputs)),
        h(
          "details",
          null,
          h("summary", null, "All settings of this plugin"),
          known.map((setting) =>
            h("p", null, h("code", null, setting.name), " ", h("small", null, setting.about)),
          ),
        ),
      );
    } catch (error) {
      fill(fields, failure(error));
    }
  };

  return ask({
    title: "Create a connector",
    body: [
      field("Name", name),
      owner.field,
      field("Plugin", kind, "Sink presets (the lowercase names, such as s3) detect the message format. To add plugins, run ottla connect install."),
      fields,
      field("Additional settings, one per line", more),
      warned,
    ],
    command: () => {
      const { "connector.class": id, ...others } = settings();
      const words = Object.entries(others).map(
        ([key, value]) => `${key}=${passwords.has(key) ? "PASSWORD" : value}`,
      );
      return ottla("connector", "create", name.value || "NAME", id || "CONNECTOR", ...words, ...owner.options());
    },
    action: "Create",
    run: async () => {
      const chosen = settings();
      const { known, warnings, refusal } = await check(chosen);
      const wrong = known.filter((setting) => setting.errors.length);
      for (const { problem } of inputs.values()) fill(problem);
      for (const { name: key, errors } of wrong) fill(inputs.get(key)?.problem ?? h("p"), errors.join(" "));
      if (refusal) throw new Error(refusal);
      const [first] = wrong;
      if (first) throw new Error(`${first.name}: ${first.errors.join(" ")}`);
      fill(warned, warnings.map((text) => concern({ isUrgent: false, text, remedy: "" })));
      if (warnings.length && seen !== JSON.stringify(warnings)) {
        seen = JSON.stringify(warnings);
        throw new Error("Read the warnings above. To create the connector anyway, click Create again.");
      }
      await change("POST", ["connectors"], { name: name.value, settings: chosen }, owner.team());
    },
  });
}

/**
 * @param {Setting} setting
 * @param {Map<string, {input: HTMLInputElement | HTMLSelectElement, problem: HTMLElement}>} inputs
 */
function settingField(setting, inputs) {
  const isSecret = setting.type === "PASSWORD";
  const choices = setting.type === "BOOLEAN" ? ["true", "false"] : (setting.choices ?? []);
  const input =
    choices.length > 0 && setting.type !== "LIST"
      ? select([["", `default: ${setting.default ?? "none"}`], ...choices.map((one) => /** @type {[string, string]} */ ([one, one]))], "")
      : h("input", {
          type: isSecret ? "password" : "text",
          autocomplete: "off",
          placeholder: setting.default,
          required: setting.isRequired,
        });
  const problem = h("small", { class: "bad" });
  inputs.set(setting.name, { input, problem });
  return h("div", null, field(setting.name, input, setting.about ?? ""), problem);
}

/** @param {string} id the name of a class */
function short(id) {
  return id.split(".").pop()?.replace(/Connector$/, "") ?? id;
}
