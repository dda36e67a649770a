// Saves the messages of a list or search as a file, however many there are, and the rows of a query.

import { address, get, lines } from "./api.js";
import { fieldOf, inForm } from "./columns.js";
import { time } from "./format.js";

/** @typedef {import("./record.js").Message} Message */
/** @typedef {import("./record.js").Content} Content */
/** @typedef {{columns: string[], form: string}} View the fields that are columns, and the form of keys and values */

/** Messages of a request. Keys and values come whole, up to 256 KiB. */
const PAGE = "200";

/** Without it, Excel does not read a file as UTF-8. */
const BYTE_ORDER_MARK = "\ufeff";

/**
 * Reads the committed messages of all pages of a query, and saves them. Returns their number, and that of the offsets behind open
 * transactions.
 * @param {string} topic
 * @param {Record<string, string>} query
 * @param {"jsonl" | "csv"} format
 * @param {View} view for CSV
 * @param {(found: number, share: number | null) => void} report called with the number of messages so far, and the share of the range that is read
 * @param {AbortSignal} signal
 */
export async function download(topic, query, format, view, report, signal) {
  // Newest messages come backwards, which has no end that the user would expect.
  const from = !query.from || query.from === "newest" ? "beginning" : query.from;
  const whole = { ...query, from, limit: PAGE, whole: "true", isolation: "read_committed" };
  /** @type {string[]} */
  const parts = [];
  let hasWindows = false;
  let pending = 0;
  let found = 0;
  // The total of the first page: that of later ones is only what is left.
  let total = 0;
  for (let at = query.at || null, isFirst = true; isFirst || at; isFirst = false) {
    const url = address(["topics", topic, "messages"], { ...whole, at });
    at = null;
    for await (const line of lines(url, { signal })) {
      if (line.record) {
        const place = ["topics", topic, line.record.partition, line.record.offset];
        const { schema, message: name } = query;
        /** @type {Message} */
        const message = isCut(line.record) ? await get(place, { whole: "all", schema, message: name }, signal) : line.record;
        if (found === 0) hasWindows = message.window != null;
        parts.push(format === "csv" ? asCsv(message, view, hasWindows) : asJson(message));
        found += 1;
      }
      if (line.progress) {
        total ||= line.progress.total;
        if (total > 0) report(found, Math.max(0, 1 - line.progress.left / total));
      }
      if (line.end) {
        checkComplete(line.end);
        ({ next: at, pending } = line.end);
      }
    }
    report(found, null);
  }
  if (format === "csv") parts.unshift(BYTE_ORDER_MARK, titles(view, hasWindows));
  save(topic, format, parts);
  return { found, pending };
}

/**
 * Saves the rows that the page has kept as CSV, with the text of each value.
 * @param {string} name
 * @param {import("./rows.js").Rows} rows
 */
export function downloadRows(name, rows) {
  downloadCsv(name, [rows.columns, ...rows.last()]);
}

/**
 * @param {string} name
 * @param {(string | number | null)[][]} rows beginning with the titles
 */
export function downloadCsv(name, rows) {
  save(name, "csv", [BYTE_ORDER_MARK, ...rows.map(row)]);
}

/**
 * @param {string} name
 * @param {"jsonl" | "csv"} format
 * @param {string[]} parts
 */
export function save(name, format, parts) {
  const file = URL.createObjectURL(new Blob(parts, { type: format === "csv" ? "text/csv" : "application/x-ndjson" }));
  const link = document.createElement("a");
  link.href = file;
  link.download = `${name}.${format}`;
  link.click();
  URL.revokeObjectURL(file);
}

/**
 * Refuses a page after which the file would lack messages.
 * @param {import("./messages.js").End} end
 */
export function checkComplete({ isAll, next, missing: [missing] }) {
  if (missing) throw new Error(`Nothing was saved, because partition ${missing.partition} cannot be read: ${missing.reason}.`);
  if (!isAll && !next) throw new Error("Nothing was saved, because the topic has too many partitions. Choose one partition.");
}

/** @param {Message} message */
function isCut({ key, value, headers, headersLeftOut }) {
  return Boolean(headersLeftOut) || [key, value, ...headers.map((header) => header.value)].some((content) => content?.isCut);
}

/**
 * A field for JSON. Binary data is in Base64 and under another name, as `ottla consume --json` writes it.
 * @param {string} name
 * @param {Content} content
 */
function jsonField(name, content) {
  if (content?.hex == null || content.text != null) return { [name]: content?.text ?? null };
  return { [`${name}_base64`]: btoa(content.hex.replace(/../g, (digits) => String.fromCharCode(parseInt(digits, 16)))) };
}

/** @param {Message} message */
function asJson({ partition, offset, time: timestamp, key, window, value, headers }) {
  const pairs = headers.map((header) => ({ key: header.name, ...jsonField("value", header.value) }));
  const fields = { partition, offset, timestamp, ...jsonField("key", key), window, ...jsonField("value", value), headers: pairs };
  return `${JSON.stringify(fields)}\n`;
}

/**
 * The text for CSV. Binary data is in hexadecimal digits behind `0x`.
 * @param {Content} content
 */
function text(content) {
  return content ? (content.text ?? `0x${content.hex}`) : null;
}

/**
 * @param {View} view
 * @param {boolean} hasWindows
 */
function titles({ columns }, hasWindows) {
  const windows = hasWindows ? ["window start", "window end"] : [];
  return row(["time", "partition", "offset", "key", ...windows, ...(columns.length ? columns : ["value", "headers"])]);
}

/**
 * @param {Message} message
 * @param {View} view
 * @param {boolean} hasWindows
 */
function asCsv({ partition, offset, time: at, key, window, value, headers }, { columns, form }, hasWindows) {
  const pairs = headers.map((header) => `${header.name}=${text(header.value) ?? ""}`).join("\n");
  const windows = hasWindows ? [window?.start, window?.end].map((edge) => (edge == null ? null : time(edge))) : [];
  const fields = columns.length ? columns.map((path) => fieldOf(value, path)) : [text(inForm(value, form)), pairs];
  return row([time(at), partition, offset, text(inForm(key, form)), ...windows, ...fields]);
}

/** @param {(string | number | null)[]} cells */
function row(cells) {
  return `${cells.map(cell).join(",")}\r\n`;
}

/**
 * A cell that no program takes for a formula.
 * @param {string | number | null} value
 */
function cell(value) {
  if (value == null) return "";
  if (typeof value === "number") return String(value);
  const isFormula = /^'*(\s*[=+\-@＝＋－＠]|[\t\r])/.test(value) && !/^[+-]?\d+(\.\d+)?(e[+-]?\d+)?$/i.test(value);
  // A spreadsheet that splits at semicolons or tabs ignores quotes that open after a comma, and starts cells within them.
  const inner = value.replace(/[;\t\r\n](?=(?:['"\x85]|[^\S\t\r\n])*[=+\-@＝＋－＠])/g, "$&'");
  const safe = isFormula ? `'${inner}` : inner;
  return /[",;\t\r\n]/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe;
}
