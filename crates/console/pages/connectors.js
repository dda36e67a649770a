// The list of connectors, with the causes of failures.

import { change, get, session } from "./api.js";
import { ottla } from "./command.js";
import { askToEdit } from "./connector-edit.js";
import { askForConnector } from "./connector-form.js";
import { letterActions } from "./connector-letters.js";
import { ask } from "./dialog.js";
import { button, concern, fill, h, heading, Part, place, refresh, renew } from "./dom.js";
import { figuresOf, figuresText, flowPlace, graphOf } from "./flow-graph.js";
import { plural } from "./format.js";
import { askForPipeline } from "./pipeline-form.js";
import { pipelineCard } from "./pipelines.js";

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
 * @property {{topic: string, state: string}[]} tables
 * @property {{topic: string, count: number, cause: string | null}} [deadLetters]
 * @property {string | null} waiting
 * @property {string | null} lastRetry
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

/** How many topics a card names. */
const TOPICS_MAX = 8;

export class ConnectorsPage extends Part {
  /** @type {import("./flow-graph.js").Graph} */
  flow = new Map();

  /** @param {string} [only] the name of the one connector to show */
  constructor(only) {
    super();
    this.only = only;
  }

  start() {
    const list = h("div");
    const create = async () => {
      if (await askForConnector(this.leaving.signal)) await this.attempt(load);
    };
    const createPipeline = async () => {
      if (await askForPipeline()) await this.attempt(load);
    };
    const make = session.hasConnect
      ? [button("Create a pipeline", createPipeline), button("Create a connector", () => this.attempt(create), { class: "primary" })]
      : [];
    fill(this, heading("Connectors", ...(this.only ? [h("a", { href: "#/connectors" }, "Show all")] : make)), list);
    if (!session.hasConnect) {
      fill(
        list,
        h(
          "p",
          null,
          "No Connect worker is configured. Set ",
          h("code", null, "ottla.console.connect=HOST:PORT"),
          ".",
        ),
      );
      return;
    }
    /** @type {Map<string, HTMLElement>} */
    let cards = new Map();
    /** @type {any} the last response */
    let answer = null;
    const load = async () => {
      answer = await get(["connectors"], {}, this.leaving.signal);
      if (this.only) answer.connectors &&= answer.connectors.filter((/** @type {Connector} */ each) => each.name === this.only);
      draw();
      if (answer.connectors?.length && Date.now() >= flowDue) loadFlow();
    };
    const draw = () => {
      if (answer.missingWorker) {
        refresh(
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
        refresh(
          list,
          h("p", null, this.only ? `There is no connector ${this.only}.` : "There are no connectors yet."),
        );
      } else {
        /** @type {Connector[]} */
        const all = answer.connectors;
        const pipeline = (/** @type {Connector} */ each) => !this.only && each.settings["ottla.pipeline"];
        const groups = all.map((one) => all.filter((other) => one === other || (pipeline(one) && pipeline(one) === pipeline(other))));
        /** @type {[string, HTMLElement][]} */
        const drawn = groups.filter((parts, at) => parts[0] === all[at]).map((parts) => {
          const [key, name, own] = [parts[0].name, pipeline(parts[0]), parts.map((each) => this.connector(each, load))];
          const card = name ? pipelineCard(name, parts, this.flow, own) : own[0];
          const before = cards.get(key);
          if (before) renew(before, card);
          return [key, before ?? card];
        });
        cards = new Map(drawn);
        const elements = [...cards.values()];
        const isSame = list.children.length === elements.length && elements.every((card, at) => card === list.children[at]);
        if (!isSame) fill(list, elements);
      }
    };
    // The cards do not wait for the flow, which is slow in a large cluster, and do without it if it fails.
    let flowDue = 0;
    const loadFlow = async () => {
      const begin = Date.now();
      flowDue = Infinity;
      this.flow = await get(["flow"], {}, this.leaving.signal).then(graphOf, () => new Map());
      flowDue = begin + 10 * (Date.now() - begin);
      draw();
    };
    this.every(5000, load);
  }

  /**
   * The topics of a connector, with its rate and lag.
   * @param {string} name
   */
  traffic(name) {
    const [box] = ["source", "sink", "webhook-out"].flatMap((kind) => this.flow.get(`${kind}:${name}`) ?? []);
    if (!box) return [];
    const isSource = box.kind === "source";
    const ids = isSource ? box.outputs.map((link) => link.to) : box.inputs.map((link) => link.from);
    const topics = ids.slice(0, TOPICS_MAX).flatMap((id) => this.flow.get(id)?.name ?? []);
    const figures = figuresText(figuresOf(box));
    return [
      ids.length === 0 ? "No topics yet" : isSource ? "Writes to " : "Reads ",
      ...topics.flatMap((topic, at) => [at > 0 && ", ", h("a", { href: place(["topics", topic]) }, topic)]),
      ids.length > TOPICS_MAX && ` and ${ids.length - TOPICS_MAX} more`,
      figures ? ` · ${figures} · ` : " · ",
      h("a", { href: flowPlace(box.id) }, "Show its flow"),
    ];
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
        ? "This deletes the connector and its configuration. Data that it has written is kept."
        : action === "stop" && connector.type === "source"
          ? "The connector closes its connections. A source database retains its change log until the connector runs again."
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
    // A button keeps its listener when the card is drawn again, so it asks for the current settings.
    const edit = async () => {
      /** @type {{connectors: Connector[]}} */
      const { connectors } = await get(["connectors"], {}, this.leaving.signal);
      if (await askToEdit(connectors.find((each) => each.name === name) ?? connector)) await load();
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
          settings["ottla.pipeline"] ? null : button("Edit", () => this.attempt(edit)),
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
          hasFailed ? "failed" : failures.length ? "retrying" : (state ?? "starting").toLowerCase(),
        ),
        warnings.length ? h("span", { class: "warn" }, ` with ${plural(warnings.length, "warning")}`) : null,
        `, ${running} of ${tasks.length} tasks running, ${connector.type ?? "unknown"}, `,
        h("code", null, connector.class),
        connector.runtime === "java"
          ? [" in Java, because of ", h("code", null, connector.runtimeReason)]
          : null,
      ),
      h("p", null, this.traffic(name)),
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
        ? h("p", { class: "hint" }, "To clear warnings about past events, run ", h("code", null, ottla("connector", "clear-warnings", name)))
        : null,
      connector.tables.map(({ topic, state }) => h("p", { class: "hint" }, `${topic} ${state}`)),
      connector.waiting ? h("p", { class: "hint" }, connector.waiting) : null,
      connector.lastRetry ? h("p", { class: "hint" }, `Last dead-letter retry: ${connector.lastRetry}.`) : null,
      deadLetters &&
        concern(
          {
            isUrgent: false,
            text: `${plural(deadLetters.count, "message")} could not be written.`,
            remedy: deadLetters.cause ? `Last error: ${deadLetters.cause}` : "",
          },
          h("a", { href: place(["topics", deadLetters.topic]) }, `See them in ${deadLetters.topic}`),
          connector.runtime ? letterActions(name, () => this.attempt(load)) : null,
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
