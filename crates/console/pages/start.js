// The first page of an empty node: the next steps, the demo, and what runs on which port.

import { change, get, session } from "./api.js";
import { commandLine, ottla, quote } from "./command.js";
import { ask } from "./dialog.js";
import { button, fill, h, heading, Part, place, refresh } from "./dom.js";

/** @typedef {{host: string, port: number, isEncrypted: boolean, url: string, curl: string}} Port */

/**
 * The node's services in the order of the page: name, title, and a line to try.
 * @type {[string, string, (port: Port) => string][]}
 */
const SERVICES = [
  ["query", "Queries (PostgreSQL protocol)", ({ host, port }) => `psql -h ${host} -p ${port}${user("-U")}`],
  ["sql", "Streaming SQL", ({ url }) => `ottla sql --server ${quote(url)}${login()}`],
  ["rest", "REST proxy", ({ url, curl }) => `${curl} ${quote(`${url}/topics`)}`],
  ["registry", "Schema registry", ({ url, curl }) => `${curl} ${quote(`${url}/subjects`)}`],
  ["connect", "Kafka Connect", ({ url, curl }) => `${curl} ${quote(`${url}/connector-plugins`)}`],
  ["mqtt", "MQTT", mqtt],
  ["webhook", "Webhooks", () => ottla("webhook", "create", "stripe", "--topic", "payments") + login()],
];

/** @param {string} option */
function user(option) {
  return session.user ? ` ${option} ${quote(session.user)}` : "";
}

function login() {
  return session.user ? " --command-config client.properties" : "";
}

/** @param {Port} port */
function mqtt({ host, port, isEncrypted }) {
  const secured = `${isEncrypted ? " --cafile ca.pem" : ""}${session.user ? `${user("-u")} -P PASSWORD` : ""}`;
  return `mosquitto_pub -h ${host} -p ${port}${secured} -t hello/world -m hi`;
}

export class StartPage extends Part {
  start() {
    fill(this, heading("First steps"), firstSteps());
  }
}
customElements.define("start-page", StartPage);

/** What the overview of an empty cluster begins with. */
export function firstSteps() {
  const link = (/** @type {string} */ href, /** @type {string} */ text) => h("a", { href }, text);
  const step = (/** @type {string} */ title, /** @type {import("./dom.js").Child[]} */ ...text) =>
    h("li", null, h("b", null, title), h("p", null, text));
  return [
    session.hasSql && session.role === "administer" && new DemoControls(),
    h("h2", null, "With your own data"),
    h(
      "ol",
      { class: "steps" },
      step(
        "Get messages in",
        "Create a ",
        link("#/topics", "topic"),
        " and produce to it with any Kafka client, or copy a database with a ",
        link("#/connectors", "connector"),
        ".",
      ),
      step(
        "Query them",
        "Run a ",
        link("#/sql/query", "query over any topic"),
        ", or keep its result up to date in a ",
        link("#/views", "materialized view"),
        ".",
      ),
      step("See them live", "Pin a query to a ", link("#/boards", "board"), " (dashboard) as a table, number, chart or map, and share its URL."),
    ),
    h("h2", null, "Services and ports"),
    ports(),
  ];
}

function ports() {
  const row = (/** @type {string} */ title, /** @type {string} */ address, /** @type {string} */ line) =>
    h("tr", null, h("td", null, title), h("td", null, h("code", null, address)), h("td", null, commandLine(line)));
  const rows = SERVICES.flatMap(([name, title, line]) => {
    const service = session.services.find((service) => service.name === name);
    if (!service) return [];
    const { port, isEncrypted } = service;
    const host = service.host ?? location.hostname;
    const url = `${isEncrypted ? "https" : "http"}://${host}:${port}`;
    const curl = `curl${isEncrypted ? " --cacert ca.pem" : ""}${user("-u")}`;
    return [row(title, `${host}:${port}`, line({ host: host.replace(/^\[|]$/g, ""), port, isEncrypted, url, curl }))];
  });
  const kafka = row("Kafka clients", session.bootstrap ?? "", ottla("topics", "--create", "--topic", "hello") + login());
  const titles = ["Service", "Address", "Try it"].map((title) => h("th", { scope: "col" }, title));
  return h("table", { "aria-label": "ports" }, h("thead", null, h("tr", null, titles)), h("tbody", null, kafka, rows));
}

/** Starts, stops and removes the demo. */
export class DemoControls extends Part {
  start() {
    const buttons = h("div", { class: "actions" });
    const about = "A small shop with orders, payments, stock, trucks and a fraud rule, on a live board.";
    fill(this, h("div", { class: "demo" }, h("div", null, h("b", null, "Demo shop"), h("p", null, about)), buttons));
    const load = async () => {
      const { state, board } = await get(["demo"], {}, this.leaving.signal);
      const open = () => void (location.hash = place(["boards", board]));
      const start = async () => (await askToStart()) && open();
      const then = (/** @type {() => Promise<unknown>} */ act) => () => this.attempt(() => act().then(load));
      refresh(
        buttons,
        state === "running"
          ? [button("Open its board", open, { class: "primary" }), button("Stop", then(() => change("POST", ["demo", "stop"])))]
          : button(state === "stopped" ? "Resume the demo" : "Start the demo", start, { class: "primary" }),
        state !== "absent" && button("Remove", then(askToRemove), { class: "danger" }),
      );
    };
    this.every(5000, load);
  }
}
customElements.define("demo-controls", DemoControls);

/** @param {...string} words */
function demoCommand(...words) {
  const url = location.origin + location.pathname.replace(/\/[^/]*$/, "");
  const isUsual = ["http://127.0.0.1:8080", "http://localhost:8080"].includes(url);
  return ["ottla", "demo", ...words, ...(isUsual ? [] : ["--console", url])].map(quote).join(" ") + login();
}

function askToStart() {
  const text = "The demo creates topics, streams and views whose names begin with demo_, and writes a few messages a second until you stop it.";
  return ask({
    title: "Start the demo",
    body: [h("p", null, text)],
    command: () => demoCommand(),
    action: "Start",
    run: () => change("POST", ["demo"]),
  });
}

function askToRemove() {
  return ask({
    title: "Remove the demo",
    body: [h("p", null, "This deletes the topics, streams, views and tiles that the demo has created, and nothing else.")],
    command: () => demoCommand("remove"),
    action: "Remove",
    isDangerous: true,
    run: () => change("DELETE", ["demo"]),
  });
}
