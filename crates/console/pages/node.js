// The configuration of a node, with what differs from the defaults first.

import { change, get } from "./api.js";
import { ottla } from "./command.js";
import { ask } from "./dialog.js";
import { button, field, fill, h, heading, Part } from "./dom.js";
import { Table } from "./table.js";

/** @typedef {{name: string, value: string | null, isSecret: boolean, isFixed: boolean, source: string, about: string | null}} Setting */

export class NodePage extends Part {
  /** @param {string} id */
  constructor(id) {
    super();
    this.id = id;
  }

  start() {
    const all = h("input", { type: "checkbox", change: () => show() });
    /** @type {Setting[]} */
    let settings = [];
    /** @type {Table<Setting>} */
    const table = new Table(
      [
        {
          title: "Setting",
          cell: (each) => [
            h("b", { class: each.source === "default" ? "plain" : null }, each.name),
            each.about ? h("small", { class: "about" }, each.about) : null,
          ],
          value: (each) => each.name,
        },
        { title: "Value", cell: (each) => h("code", null, each.isSecret ? "hidden" : each.value || "–") },
        { title: "Source", cell: (each) => each.source, value: (each) => each.source },
        {
          title: "",
          cell: (each) =>
            each.isFixed
              ? h("span", { class: "hint" }, "needs a restart")
              : button("Change", () => this.configure(each, load), {
                  class: "quiet",
                  "aria-label": `Change ${each.name}`,
                }),
        },
      ],
      {
        find: (each) => `${each.name} ${each.about}`,
        label: "configuration",
        empty: "All settings have their defaults.",
      },
    );
    const show = () => table.show(settings.filter((each) => all.checked || each.source !== "default"));
    const load = () =>
      this.attempt(async () => {
        settings = (await get(["nodes", this.id], {}, this.leaving.signal)).settings;
        show();
      });
    fill(
      this,
      heading(`Node ${this.id}`),
      h("label", { class: "check" }, all, "Show default settings"),
      table.element,
    );
    load();
  }

  /**
   * @param {Setting} setting
   * @param {() => void} changed
   */
  async configure({ name, value, about, source }, changed) {
    const input = h("input", { value: value ?? "" });
    const isForAll = h("input", { type: "checkbox", checked: source === "all nodes" });
    const isDynamic = source === "this node" || source === "all nodes";
    const reset = h("input", { type: "checkbox", change: () => (input.disabled = reset.checked) });
    const isDone = await ask({
      title: `Change ${name}`,
      body: [
        about ? h("p", { class: "hint" }, about) : null,
        field("Value", input),
        h("label", { class: "check" }, isForAll, "On all nodes"),
        isDynamic ? h("label", { class: "check" }, reset, "Remove this value") : null,
      ],
      command: () => {
        const what = reset.checked ? ["--delete-config", name] : ["--add-config", `${name}=${input.value}`];
        const which = isForAll.checked ? ["--entity-default"] : ["--entity-name", this.id];
        return ottla("configs", "--alter", "--entity-type", "brokers", ...which, ...what);
      },
      action: "Change",
      run: () =>
        change("POST", ["nodes", this.id], {
          name,
          value: reset.checked ? null : input.value,
          isForAll: isForAll.checked,
        }),
    });
    if (isDone) changed();
  }
}
customElements.define("node-page", NodePage);
