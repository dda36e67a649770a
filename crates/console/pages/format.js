// Formats numbers, times and JSON.

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const cents = new Intl.NumberFormat("en", { minimumFractionDigits: 2, maximumFractionDigits: 2 });

/** @param {number | null | undefined} value */
export function number(value) {
  return value == null ? "–" : whole.format(value);
}

/** @param {number | null | undefined} value */
export function bytes(value) {
  if (value == null) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let unit = 0;
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024;
    unit += 1;
  }
  return `${unit === 0 ? whole.format(value) : short.format(value)} ${units[unit]}`;
}

/** @param {number | null | undefined} value milliseconds */
export function duration(value) {
  if (value == null) return "–";
  if (value < 1000) return `${whole.format(value)} ms`;
  const seconds = Math.floor(value / 1000);
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 172800) return `${Math.floor(seconds / 3600)} h`;
  return `${Math.floor(seconds / 86400)} days`;
}

/** @param {number} value a rate per second, or another number that may be small */
export function rate(value) {
  return value >= 1000 ? whole.format(value) : short.format(value);
}

/**
 * A value of a query. Given as text, it keeps all digits before the point.
 * @param {string | number | null} value
 */
export function amount(value) {
  if (value == null) return "–";
  const size = Math.abs(Number(value));
  const format = /^-?\d+$/.test(String(value)) ? whole : size >= 1 || size === 0 ? cents : short;
  return format.format(/** @type {number} */ (value));
}

/** @param {number | null | undefined} value milliseconds since 1970; shown in the reader's time zone */
export function time(value) {
  if (value == null) return "–";
  const date = new Date(value);
  if (Number.isNaN(date.getTime())) return String(value);
  const two = (/** @type {number} */ part) => String(part).padStart(2, "0");
  const day = `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())}`;
  const milliseconds = String(date.getMilliseconds()).padStart(3, "0");
  return `${day} ${two(date.getHours())}:${two(date.getMinutes())}:${two(date.getSeconds())}.${milliseconds}`;
}

/** @param {number} value milliseconds since 1970; shown as hour and minute, with the date unless that is today */
export function clock(value) {
  const [day, hour] = time(value).split(" ");
  return `${time(Date.now()).startsWith(day) ? "" : `${day} `}${hour.slice(0, 5)}`;
}

/**
 * `1 partition`, `2 partitions`.
 * @param {number} count
 * @param {string} one
 */
export function plural(count, one) {
  return `${number(count)} ${one}${count === 1 ? "" : "s"}`;
}

/**
 * A sentence about the offsets that a copy or a file lacks, or nothing.
 * @param {number} count
 */
export function pending(count) {
  return count ? ` Skipped the last ${plural(count, "offset")}, because a transaction is still open.` : "";
}

/** White space, punctuation, or a number or word of a JSON text. */
const SIGN_OR_WORD = /\s+|[{}[\],:]|[^\s{}[\],:"]+/y;

/**
 * The tokens of a JSON text, without white space.
 * @param {string} text
 */
export function* jsonParts(text) {
  for (let at = 0; at < text.length;) {
    const start = at;
    if (text[at] === '"') {
      // Ends after the next quote that is not escaped.
      for (at += 1; at < text.length && text[at] !== '"'; at += 1) if (text[at] === "\\") at += 1;
      at += 1;
    } else {
      SIGN_OR_WORD.lastIndex = at;
      at += SIGN_OR_WORD.exec(text)?.[0].length ?? 1;
    }
    const part = text.slice(start, at);
    if (part.trim()) yield part;
  }
}

/**
 * Formats JSON with line breaks, and returns other text unchanged. The text of all tokens is kept: `JSON.stringify` would round long
 * numbers and drop duplicate names.
 * @param {string} text
 */
export function pretty(text) {
  if (!/^\s*[[{]/.test(text)) return text;
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  let written = "";
  let depth = 0;
  let before = "";
  for (const part of jsonParts(text)) {
    const isFirst = before === "{" || before === "[";
    const isEnd = part === "}" || part === "]";
    if (isFirst && !isEnd) depth += 1;
    if (!isFirst && isEnd) depth -= 1;
    if (isFirst !== isEnd || before === ",") written += `\n${"  ".repeat(depth)}`;
    else if (before === ":") written += " ";
    written += part;
    before = part;
  }
  return written;
}
