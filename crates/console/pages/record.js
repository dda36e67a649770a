// Shows a single message with all details.

import { address, change, get, text as getText } from "./api.js";
import { commandLine, copyText, ottla, request } from "./command.js";
import { ask } from "./dialog.js";
import { button, concern, failure, field, fill, h, place } from "./dom.js";
import { bytes, pretty, time } from "./format.js";
import { ExactNumber, readExactly, writeExactly } from "./json.js";

/** @typedef {{text?: string, hex?: string, size: number, isCut?: boolean, schema?: string, number?: string} | null} Content */
/** @typedef {{topic: string, partition: number | null, offset: number | null, reason: string | null}} Origin */
/**
 * @typedef {object} Message
 * @property {number} partition
 * @property {number} offset
 * @property {number | null} time
 * @property {Content} key
 * @property {Content} value
 * @property {{name: string, value: Content}[]} headers
 * @property {number} [headersLeftOut]
 * @property {{start: number, end: number | null}} [window] the window in the key of a table
 * @property {boolean} [isCommitted] only known for a message that is opened
 * @property {Origin} [origin]
 * @property {string} [problem] why the value does not match the schema that the reader has chosen
 */

/**
 * A key or value on one line.
 * @param {Content} content
 */
export function preview(content) {
  if (!content) return h("i", { class: "hint" }, "null");
  if (content.text === "") return h("i", { class: "hint" }, "empty");
  if (content.text != null) return content.text.slice(0, 300).replace(/\s+/g, " ");
  return [
    h("i", { class: "hint" }, content.number ? `number ${content.number}, ` : "bytes "),
    spaced(content.hex ?? "").slice(0, 120),
  ];
}

/** @param {{start: number, end: number | null}} window */
export function windowOf({ start, end }) {
  return `window from ${time(start)}${end == null ? "" : ` to ${time(end)}`}`;
}

/** @param {string} hex */
function spaced(hex) {
  return hex.replace(/../g, "$& ").trim();
}

/**
 * Opens a message in a dialog.
 * @param {string} topic
 * @param {{partition: string, offset: string, schema: string, message: string}} wanted its place, and a schema for values without one
 * @param {{previous?: string, next?: string}} neighbours the addresses of the messages before and behind it in the list
 * @param {() => void} closed called when it is closed
 */
export function showRecord(topic, { partition, offset, schema, message: name }, { previous, next }, closed) {
  const body = h("div");
  const close = button("Close", () => dialog.close());
  const title = `${topic}, partition ${partition}, offset ${offset}`;
  const dialog = h(
    "dialog",
    { class: "wide", close: () => (dialog.remove(), closed()), "aria-label": title },
    h(
      "div",
      { class: "heading" },
      h("h2", null, title),
      h(
        "div",
        { class: "actions" },
        previous ? h("a", { href: previous, rel: "prev" }, "Previous") : null,
        next ? h("a", { href: next, rel: "next" }, "Next") : null,
        close,
      ),
    ),
    body,
  );
  // A click outside closes the dialog.
  dialog.addEventListener("click", ({ target }) => target === dialog && dialog.close());
  document.body.append(dialog);
  dialog.showModal();
  const load = async () => {
    try {
      const message = await get(["topics", topic, partition, offset], { schema, message: name });
      fill(body, details(topic, message));
    } catch (error) {
      fill(body, failure(error));
    }
  };
  load();
}

/**
 * @param {string} topic
 * @param {Message} message
 */
function details(topic, message) {
  const { partition, offset, origin } = message;
  const headers = message.headers.map(({ name, value }) =>
    h("tr", null, h("th", { scope: "row" }, name), h("td", null, h("code", null, preview(value)))),
  );
  const command = ottla("consume", topic, "--partition", partition, "--from", offset, "--count", 1, "--json");
  const uncommitted = {
    isUrgent: false,
    text: "This message is not committed.",
    remedy: "Its transaction was aborted or is still open, or an earlier transaction is open. Consumers with isolation.level=read_committed do not receive it.",
  };
  return [
    message.isCommitted === false ? concern(uncommitted) : null,
    origin ? backToOrigin(topic, message, origin) : null,
    similar(origin?.topic ?? topic, message),
    h("p", null, "Time: ", time(message.time), " ", origin ? null : copyOf(topic, message)),
    part(topic, message, "key"),
    part(topic, message, "value"),
    headers.length
      ? [h("h3", null, "Headers"), h("div", { class: "scroll" }, h("table", null, h("tbody", null, headers)))]
      : null,
    message.headersLeftOut ? h("p", { class: "hint" }, `${message.headersLeftOut} more headers are not shown.`) : null,
    h("p", { class: "hint" }, "To read this message from the command line:"),
    commandLine(command),
  ].flat();
}

/**
 * @param {string} topic
 * @param {Message} message
 * @param {"key" | "value"} name
 */
function part(topic, message, name) {
  const content = message[name];
  const title = h("h3", null, name === "key" ? "Key" : "Value");
  if (!content) return [title, h("p", { class: "hint" }, "null")];
  const place = ["topics", topic, message.partition, message.offset];
  const text = content.text ?? spaced(content.hex ?? "");
  // The page may only have the beginning.
  const whole = async () => {
    if (!content.isCut) return text;
    const whole = await getText(place, { part: name, form: "text" });
    return content.text != null ? whole : spaced(whole);
  };
  const copy = button("Copy", () => copyText(whole, copy), { class: "quiet" });
  const download = (/** @type {string} */ title, /** @type {string} */ form) =>
    h("a", { href: address(place, { part: name, form }), download: "" }, title);
  const about = [
    bytes(content.size),
    content.schema && `schema ${content.schema}`,
    content.number && `as a number ${content.number}`,
    name === "key" && message.window && windowOf(message.window),
    content.text == null && "binary, shown in hex",
    content.isCut && "only the beginning is shown",
  ];
  return [
    title,
    h(
      "p",
      { class: "hint" },
      about.filter(Boolean).join(", "),
      " ",
      copy,
      " ",
      content.schema ? [download("Download as JSON", "text"), ", "] : [],
      content.schema ? download("as bytes", "") : download("Download", ""),
    ),
    h("pre", { tabindex: 0 }, pretty(text)),
  ];
}

/**
 * @param {string} topic
 * @param {Message} message
 * @param {Origin} origin
 */
function backToOrigin(topic, { partition, offset }, origin) {
  const from =
    origin.partition == null || origin.offset == null
      ? origin.topic
      : `${origin.topic}, partition ${origin.partition}, offset ${origin.offset}`;
  const sendBack = async () => {
    const target = h("input", { value: origin.topic, required: true });
    const run = async () => {
      const written = await change("POST", ["topics", topic, partition, offset, "return"], {
        topic: target.value,
      });
      fill(
        done,
        h(
          "p",
          { class: "well", role: "status" },
          "Sent back to ",
          h(
            "a",
            {
              href: place(["topics", written.topic, "messages"], {
                record: `${written.partition}-${written.offset}`,
              }),
            },
            `${written.topic}, partition ${written.partition}, offset ${written.offset}`,
          ),
        ),
      );
    };
    const command = () =>
      request(["topics", topic, partition, offset, "return"], {}, { topic: target.value });
    await ask({
      title: "Send the message back",
      body: [
        field("To the topic", target),
        h(
          "p",
          { class: "hint" },
          "The message is produced again, without the error headers, and every consumer of that topic receives it. It also remains in the dead-letter topic until retention deletes it.",
        ),
      ],
      command,
      action: "Send back",
      run,
    });
  };
  const done = h("div");
  const text = `Dead letter: this message could not be processed. It comes from ${from}.`;
  return concern(
    { isUrgent: false, text, remedy: origin.reason ?? "" },
    button("Send it back", sendBack),
    done,
  );
}

/**
 * A button that produces the message to another topic.
 * @param {string} topic
 * @param {Message} message
 */
function copyOf(topic, { partition, offset }) {
  const done = h("span", { role: "status" });
  const copy = async () => {
    const target = h("input", { required: true });
    const path = ["topics", topic, partition, offset, "return"];
    await ask({
      title: "Copy the message to another topic",
      body: [field("To the topic", target)],
      command: () => request(path, {}, { topic: target.value }),
      action: "Copy",
      run: async () => {
        const written = await change("POST", path, { topic: target.value });
        const record = `${written.partition}-${written.offset}`;
        fill(done, " Copied to ", h("a", { href: place(["topics", written.topic, "messages"], { record }) }, written.topic));
      },
    });
  };
  return h("span", null, button("Copy to another topic", copy, { class: "quiet" }), done);
}

/** The maximum number of links to searches. */
const FIELDS_MAX = 12;

/**
 * Links to searches for messages with the same key or field. For a dead letter, they search the topic that it came from.
 * @param {string} topic
 * @param {Message} message
 */
function similar(topic, { key, value }) {
  const links = [];
  if (key?.text) links.push(link(topic, `key ${key.text.slice(0, 40)}`, { key: key.text }));
  for (const [path, field] of scalars(value?.text ?? "")) {
    const find = `${path} = ${writeExactly(field)}`;
    links.push(link(topic, `${path.slice(2)} = ${String(field).slice(0, 40)}`, { find, kind: "path" }));
  }
  if (links.length === 0) return null;
  return h("p", { class: "links" }, `Find in ${topic}: `, links.slice(0, FIELDS_MAX));
}

/**
 * @param {string} topic
 * @param {string} text
 * @param {Record<string, string>} query
 */
function link(topic, text, query) {
  return h("a", { href: place(["topics", topic, "messages"], { from: "beginning", ...query }) }, text);
}

/**
 * The texts and numbers in a JSON text, with their paths.
 * @param {string} text
 */
function scalars(text) {
  try {
    return fields(readExactly(text), "$", 1);
  } catch {
    return [];
  }
}

/**
 * The texts and numbers in an object, and in nested objects up to this depth.
 * @param {unknown} object
 * @param {string} path
 * @param {number} depth
 * @returns {[string, string | ExactNumber][]}
 */
function fields(object, path, depth) {
  if (typeof object !== "object" || object === null || Array.isArray(object)) return [];
  return Object.entries(object).flatMap(([name, field]) => {
    // A name with dots or spaces would need quotes.
    if (!/^[\w-]+$/.test(name)) return [];
    const own = `${path}.${name}`;
    if (typeof field === "string" || field instanceof ExactNumber) return [[own, field]];
    return depth > 0 ? fields(field, own, depth - 1) : [];
  });
}
