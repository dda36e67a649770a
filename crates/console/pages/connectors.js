// The list of connectors, with the causes of failures.

import { change, get, session } from "./api.js";
import { ottla } from "./command.js";
import { askForConnector } from "./connector-form.js";
import { ask } from "./dialog.js";
import { button, concern, fill, h, heading, Part, place, renew } from "./dom.js";
import { plural } from "./format.js";

/**
 * @typedef {object} Connector
 * @property {string} name
 * @property {string} class
 * @property {string | null} type
 * @property {string | null} state null until the worker has started it
 * @property {string} worker
 * @property {{id: number, state: string}[]} tasks
 * @property {Failure[]} failures
 * @property {string[]} warnings
 * @property {{topic: string, count: number, cause: string | null}} [deadLetters]
 * @property {Record<string, string>} settings
 * @property {"ottla" | "java" | null} runtime null if the worker does not tell it
 * @property {string | null} runtimeReason the setting that needs Java
 */
/**
 * @typedef {object} Failure
 * @property {number | null} task null for the connector itself
 * @property {boolean} isRetrying
 * @property {string} cause
 * @property {string | null} remedy
 * @property {string} trace
 */

export class ConnectorsPage extends Part {
  start() {
    const list = h("div");
    const create = async () => {
      if (await askForConnector(this.leaving.signal)) await this.attempt(load);
    };
    const make = session.hasConnect
      ? button("Create a connector", () => this.attempt(create), { class: "primary" })
      : null;
    fill(this, heading("Connectors", make), list);
    if (!session.hasConnect) {
      fill(
        list,
        h(
          "p",
          null,
          "This node's configuration names no Connect worker: ",
          h("code", null, "ottla.console.connect=HOST:PORT"),
          " does.",
        ),
      );
      return;
    }
    /** @type {Map<string, HTMLElement>} */
    let cards = new Map();
    /** The last response. If it has not changed, the list is not drawn again. */
    let shown = "";
    const load = async () => {
      const answer = await get(["connectors"], {}, this.leaving.signal);
      const text = JSON.stringify(answer);
      if (text === shown) return;
      shown = text;
      if (answer.missingWorker) {
        fill(
          list,
          h(
            "p",
            null,
            `No Connect worker runs at ${answer.missingWorker}. `,
            h("code", null, "ottla connect"),
            " starts one.",
          ),
        );
      } else if (answer.connectors.length === 0) {
        fill(
          list,
          h("p", null, "There are no connectors yet."),
        );
      } else {
        const drawn = answer.connectors.map((/** @type {Connector} */ each) => {
          const card = this.connector(each, load);
          const before = cards.get(each.name);
          if (before) renew(before, card);
          return [each.name, before ?? card];
        });
        cards = new Map(drawn);
        const elements = [...cards.values()];
        const isSame = list.children.length === elements.length && elements.every((card, at) => card === list.children[at]);
        if (!isSame) fill(list, elements);
      }
    };
    this.every(5000, load);
  }

  /**
   * @param {Connector} connector
   * @param {() => Promise<void>} load
   */
  connector(connector, load) {
    const { name, state, tasks, failures, warnings, deadLetters, settings } = connector;
    const hasFailed = failures.some((failure) => !failure.isRetrying);
    const act = (/** @type {string} */ action, /** @type {string} */ text) => async () => {
      const isDelete = action === "delete";
      const about = isDelete
        ? "This deletes the connector and its configuration. Data that it has written stays."
        : action === "stop" && connector.type === "source"
          ? "The connector closes its connections. A database keeps its log for the connector until it runs again."
          : null;
      const isDone = await ask({
        title: `${text} ${name}`,
        body: [about ? h("p", null, about) : null],
        command: () => ottla("connector", action, name),
        action: text,
        isDangerous: isDelete,
        run: async () =>
          void (await (isDelete
            ? change("DELETE", ["connectors", name])
            : change("POST", ["connectors", name, action]))),
      });
      if (isDone) await this.attempt(load);
    };
    const isRunning = state === "RUNNING";
    const running = tasks.filter((task) => task.state === "RUNNING").length;
    const rows = Object.entries(settings).map(([key, value]) =>
      h("tr", null, h("th", { scope: "row" }, key), h("td", null, h("code", null, value))),
    );
    return h(
      "section",
      { class: "card" },
      h(
        "div",
        { class: "heading" },
        h("h2", null, name),
        h(
          "div",
          { class: "actions" },
          hasFailed ? button("Restart", act("restart", "Restart"), { class: "primary" }) : null,
          isRunning ? button("Pause", act("pause", "Pause")) : button("Resume", act("resume", "Resume")),
          state === "STOPPED" ? null : button("Stop", act("stop", "Stop")),
          button("Delete", act("delete", "Delete"), { class: "danger" }),
        ),
      ),
      h(
        "p",
        null,
        h(
          "span",
          { class: failures.length ? "bad" : null },
          hasFailed ? "failed" : failures.length ? "trying again" : (state ?? "starting").toLowerCase(),
        ),
        warnings.length ? h("span", { class: "warn" }, ` with ${plural(warnings.length, "warning")}`) : null,
        `, ${running} of ${tasks.length} tasks running, ${connector.type ?? "unknown"}, `,
        h("code", null, connector.class),
        connector.runtime === "java"
          ? [" in Java, because of ", h("code", null, connector.runtimeReason)]
          : null,
      ),
      failures.map(({ task, isRetrying, cause, remedy, trace }) =>
        concern(
          {
            isUrgent: !isRetrying,
            text: `${task == null ? "The connector" : `Task ${task}`}: ${cause}`,
            remedy: sentence(remedy ?? ""),
          },
          h("details", null, h("summary", null, "Stack trace"), h("pre", { tabindex: 0 }, trace)),
        ),
      ),
      warnings.map((text) => concern({ isUrgent: false, text, remedy: "" })),
      warnings.length
        ? h("p", { class: "hint" }, "Warnings about past events stay until ", h("code", null, ottla("connector", "clear-warnings", name)))
        : null,
      deadLetters &&
        concern(
          {
            isUrgent: false,
            text: `${plural(deadLetters.count, "message")} could not be written.`,
            remedy: deadLetters.cause ? `The last one: ${deadLetters.cause}` : "",
          },
          h("a", { href: place(["topics", deadLetters.topic]) }, `See them in ${deadLetters.topic}`),
        ),
      h(
        "details",
        null,
        h("summary", null, "Configuration"),
        h("div", { class: "scroll" }, h("table", null, h("tbody", null, rows))),
      ),
    );
  }
}
customElements.define("connectors-page", ConnectorsPage);

/** @param {string} text */
function sentence(text) {
  return text && `${text[0].toUpperCase()}${text.slice(1)}.`;
}
