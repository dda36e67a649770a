// Fields of JSON values as columns, and keys and values in the form that the reader chooses.

import { ExactNumber, readExactly, writeExactly } from "./json.js";

/** @typedef {import("./record.js").Content} Content */

/**
 * The paths in a text such as `customer.id, $.total`.
 * @param {string} text
 */
export function paths(text) {
  const names = text.split(",").map((path) => path.trim().replace(/^\$\.?/, ""));
  return names.filter(Boolean);
}

/**
 * A field of a JSON value, as text. Empty if there is none.
 * @param {Content} content
 * @param {string} path such as `items.0.name`
 */
export function fieldOf(content, path) {
  let value;
  try {
    value = readExactly(content?.text ?? "");
  } catch {
    return "";
  }
  for (const name of path.replace(/\[(\d+)\]/g, ".$1").split(".").filter(Boolean)) {
    if (typeof value !== "object" || value === null || value instanceof ExactNumber || !Object.hasOwn(value, name)) return "";
    value = /** @type {Record<string, unknown>} */ (value)[name];
  }
  return typeof value === "string" ? value : writeExactly(value);
}

/** The forms of keys and values. */
export const FORMS = /** @type {[string, string][]} */ ([
  ["", "Automatic"],
  ["text", "Text"],
  ["hex", "Hexadecimal"],
  ["number", "Number"],
  ["schema", "By a schema"],
]);

/**
 * A key or value in another form. Content with a schema stays as it is.
 * @param {Content} content
 * @param {string} form one of {@link FORMS}
 * @returns {Content}
 */
export function inForm(content, form) {
  if (!content || !form || form === "schema" || content.schema) return content;
  const bytes =
    content.hex == null
      ? new TextEncoder().encode(content.text ?? "")
      : Uint8Array.from(content.hex.match(/../g) ?? [], (digits) => parseInt(digits, 16));
  const { size, isCut } = content;
  if (form === "text") return { text: new TextDecoder().decode(bytes), size, isCut };
  const hex = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
  if (form === "hex" || bytes.length === 0 || bytes.length > 8) return { hex, size, isCut };
  // Kafka's own serializers write the highest byte first.
  return { text: String(BigInt.asIntN(8 * bytes.length, BigInt(`0x${hex}`))), size, isCut };
}
