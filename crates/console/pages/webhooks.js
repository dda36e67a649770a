// Incoming webhooks, with what each has stored and refused, and the list of outgoing ones.

import { get, session } from "./api.js";
import { commandLine, ottla } from "./command.js";
import { failure, fill, h, heading, Part, place, refresh } from "./dom.js";
import { number, plural, time } from "./format.js";
import { messagePlace } from "./messages.js";
import { Table } from "./table.js";

/** @typedef {{at: number, id: string | null, partition: number, offset: number}} Stored */
/** @typedef {{at: number, status: number, cause: string, address: string, count: number}} Refused */
/** @typedef {{storedCount: number, repeatedCount: number, stored: Stored[], refused: Refused[]}} Journal */
/** @typedef {{name: string, failure?: string, topic?: string, url?: string | null, journal?: Journal}} Webhook */
/** @typedef {import("./connectors.js").Connector} Connector */

const REFRESH_MS = 5000;

export class WebhooksPage extends Part {
  start() {
    /** @type {Table<Webhook>} */
    const table = new Table(
      [
        {
          title: "Webhook",
          cell: ({ name }) => h("a", { href: place(["webhooks", name]) }, name),
          value: ({ name }) => name,
        },
        { title: "Topic", cell: topicOf, value: ({ topic }) => topic },
        {
          title: "Events",
          cell: ({ journal }) => number(journal?.storedCount),
          value: ({ journal }) => journal?.storedCount,
          isNumber: true,
        },
        {
          title: "Refused",
          cell: (webhook) => h("span", { class: refusals(webhook) ? "warn" : null }, number(refusals(webhook))),
          value: refusals,
          isNumber: true,
        },
      ],
      { find: ({ name }) => name, label: "webhooks", empty: "There are no incoming webhooks." },
    );
    fill(
      this,
      heading("Webhooks"),
      h("h2", null, "Incoming"),
      table.element,
      h("p", { class: "hint" }, "To write the events of Stripe to a topic:"),
      commandLine(ottla("webhook", "create", "stripe", "--topic", "payments")),
      session.hasConnect && new OutgoingWebhooks(),
    );
    this.every(REFRESH_MS, async () => table.show((await get(["webhooks"], {}, this.leaving.signal)).webhooks));
  }
}
customElements.define("webhooks-page", WebhooksPage);

/** An outgoing webhook is a connector, whose card has its actions. */
class OutgoingWebhooks extends Part {
  start() {
    /** @type {Table<Connector>} */
    const table = new Table(
      [
        { title: "Webhook", cell: ({ name }) => h("a", { href: place(["connectors", name]) }, name), value: ({ name }) => name },
        { title: "Topic", cell: ({ settings }) => topicOf({ name: "", topic: settings.topics ?? settings["topics.regex"] }) },
        { title: "State", cell: deliveryOf, value: ({ state }) => state },
        { title: "Dead letters", cell: ({ deadLetters }) => number(deadLetters?.count ?? 0), isNumber: true },
      ],
      { id: ({ name }) => name, label: "outgoing webhooks", empty: "There are no outgoing webhooks." },
    );
    fill(
      this,
      h("h2", null, "Outgoing"),
      table.element,
      h("p", { class: "hint" }, "To send each record of a topic to a URL:"),
      commandLine(ottla("webhook", "send", "shipping", "--topic", "orders", "--to", "https://example.com/hook")),
    );

    this.every(REFRESH_MS, async () => {
      /** @type {{connectors?: Connector[]}} */
      const { connectors = [] } = await get(["connectors"], {}, this.leaving.signal);
      table.show(connectors.filter((connector) => /(^|\.)WebhookSink(Connector)?$/.test(connector.class)));
    });
  }
}
customElements.define("outgoing-webhooks", OutgoingWebhooks);

/** @param {Connector} connector */
function deliveryOf({ state, failures: [first], warnings: [warning] }) {
  if (first) return h("span", { class: "bad" }, `${first.isRetrying ? "retrying" : "failed"}: ${first.cause}`);
  return warning ? h("span", { class: "warn" }, warning) : (state ?? "starting").toLowerCase();
}

export class WebhookPage extends Part {
  /** @param {string} name */
  constructor(name) {
    super();
    this.name = name;
  }

  start() {
    /** @type {Table<Refused>} */
    const refused = new Table(
      [
        { title: "Cause", cell: ({ cause }) => cause },
        { title: "Status", cell: ({ status }) => status, isNumber: true },
        { title: "Count", cell: ({ count }) => number(count), isNumber: true },
        { title: "Last seen", cell: ({ at }) => time(at) },
        { title: "From", cell: ({ address }) => address },
      ],
      { id: ({ cause }) => cause, label: "refused requests", empty: "No request was refused." },
    );
    /** @type {Table<Stored & {topic: string}>} */
    const stored = new Table(
      [
        { title: "Time", cell: ({ at }) => time(at) },
        { title: "Partition", cell: ({ partition }) => partition, isNumber: true },
        {
          title: "Offset",
          cell: ({ topic, partition, offset }) => h("a", { href: messagePlace(topic, partition, offset) }, number(offset)),
          isNumber: true,
        },
        { title: "Event id", cell: ({ id }) => h("code", null, id ?? "–") },
      ],
      { id: ({ partition, offset }) => `${partition}-${offset}`, label: "events", empty: "No event has arrived." },
    );
    const summary = h("div");
    fill(
      this,
      heading(this.name),
      summary,
      h("h2", null, "Refused requests"),
      refused.element,
      h("h2", null, "Last events"),
      stored.element,
      h("p", { class: "hint" }, "To send a signed event:"),
      commandLine(ottla("webhook", "test", this.name)),
    );
    this.every(REFRESH_MS, async () => {
      /** @type {{webhooks: Webhook[]}} */
      const { webhooks } = await get(["webhooks"], {}, this.leaving.signal);
      const webhook = webhooks.find(({ name }) => name === this.name);
      refresh(summary, webhook ? summaryOf(webhook) : failure(`There is no webhook ${this.name}.`));
      const { journal, topic = "" } = webhook ?? {};
      refused.show([...(journal?.refused ?? [])].reverse());
      stored.show((journal?.stored ?? []).map((event) => ({ ...event, topic })).reverse());
    });
  }
}
customElements.define("webhook-page", WebhookPage);

/** @param {Webhook} webhook */
function refusals({ journal }) {
  return journal?.refused.reduce((sum, { count }) => sum + count, 0);
}

/** @param {Webhook} webhook */
function topicOf({ topic }) {
  return topic ? h("a", { href: place(["topics", topic]) }, topic) : h("span", { class: "bad" }, "cannot be read");
}

/** @param {Webhook} webhook */
function summaryOf(webhook) {
  const { journal, url } = webhook;
  if (!journal) return failure(`The settings cannot be read: ${webhook.failure}`);
  return [
    h(
      "p",
      { class: "summary" },
      `${plural(journal.storedCount, "event")} stored in `,
      topicOf(webhook),
      `, ${plural(journal.repeatedCount, "duplicate")} skipped.`,
    ),
    url
      ? h("p", { class: "hint" }, "Senders call ", h("code", null, url))
      : failure("No node listens for webhooks: set ottla.webhook.listener."),
  ];
}
