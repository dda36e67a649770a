// Saves the messages of a list or search as a file, however many there are.

import { address, lines } from "./api.js";
import { time } from "./format.js";

/** @typedef {import("./record.js").Message} Message */
/** @typedef {import("./record.js").Content} Content */

/** Messages of a request. Keys and values come whole, up to 256 KiB. */
const PAGE = "200";

/**
 * Reads all pages of a query and saves them. Returns the number of messages.
 * @param {string} topic
 * @param {Record<string, string>} query
 * @param {"jsonl" | "csv"} format
 * @param {(found: number, share: number | null) => void} report called with the number of messages so far, and the share of the range that is read
 * @param {AbortSignal} signal
 */
export async function download(topic, query, format, report, signal) {
  // Newest messages come backwards, which has no end that the user would expect.
  const whole = { ...query, from: query.from || "beginning", limit: PAGE, whole: "true" };
  const parts = format === "csv" ? ["time,partition,offset,key,value,headers\r\n"] : [];
  let found = 0;
  // The total of the first page: that of later ones is only what is left.
  let total = 0;
  for (let at = query.at || null, isFirst = true; isFirst || at; isFirst = false) {
    const url = address(["topics", topic, "messages"], { ...whole, at });
    at = null;
    for await (const line of lines(url, { signal })) {
      if (line.record) {
        parts.push(format === "csv" ? asCsv(line.record) : asJson(line.record));
        found += 1;
      }
      if (line.progress) {
        total ||= line.progress.total;
        if (total > 0) report(found, Math.max(0, 1 - line.progress.left / total));
      }
      if (line.end) at = line.end.next;
    }
    report(found, null);
  }
  const file = URL.createObjectURL(new Blob(parts, { type: format === "csv" ? "text/csv" : "application/x-ndjson" }));
  const link = document.createElement("a");
  link.href = file;
  link.download = `${topic}.${format}`;
  link.click();
  URL.revokeObjectURL(file);
  return found;
}

/** @param {Content} content */
function text(content) {
  return content ? (content.text ?? content.hex ?? "") : null;
}

/** @param {Message} message */
function asJson({ partition, offset, time: at, key, value, headers }) {
  const pairs = headers.map((header) => ({ key: header.name, value: text(header.value) }));
  return `${JSON.stringify({ partition, offset, timestamp: at, key: text(key), value: text(value), headers: pairs })}\n`;
}

/** @param {Message} message */
function asCsv({ partition, offset, time: at, key, value, headers }) {
  const pairs = headers.map((header) => `${header.name}=${text(header.value) ?? ""}`).join("\n");
  const cells = [time(at), partition, offset, text(key), text(value), pairs];
  return `${cells.map(cell).join(",")}\r\n`;
}

/**
 * A cell that no program takes for a formula.
 * @param {string | number | null} value
 */
function cell(value) {
  if (value == null) return "";
  if (typeof value === "number") return String(value);
  const safe = /^[=+\-@\t\r]/.test(value) && !/^[+-]?\d+(\.\d+)?$/.test(value) ? `'${value}` : value;
  return /[",\r\n]/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe;
}
