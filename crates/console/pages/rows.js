// The rows of a query, and what its columns mean for a chart.

import { time } from "./format.js";
import { Positions } from "./positions.js";

/** @typedef {(string | null)[]} Row the text of each value */
/** @typedef {"time" | "day" | "number" | "text"} Kind */

/** The types of numbers in streaming SQL and in PostgreSQL. */
const NUMBER = /^(INT|INTEGER|BIGINT|DOUBLE|DECIMAL.*|int[248]|float[48]|numeric.*)$/i;

/** Streaming SQL has these times as milliseconds since 1970. */
const TIME_COLUMN = /^(\w+_)?(ROWTIME|WINDOWSTART|WINDOWEND)$/;

const DAY_MS = 86_400_000;

/** @param {string} type */
export function isNumber(type) {
  return NUMBER.test(type);
}

export class Rows {
  /**
   * @param {{columns: string[], types: string[], isLive?: boolean, notices?: string[]}} head
   * @param {number} limit how many rows are kept
   */
  constructor({ columns, types, isLive, notices }, limit) {
    this.columns = columns;
    this.limit = limit;
    /** Whether they come from a push query, whose later rows replace earlier ones. */
    this.isLive = isLive === true;
    /** @type {Kind[]} */
    this.kinds = types.map((type, index) => {
      if (/^timestamp/i.test(type) || (isNumber(type) && TIME_COLUMN.test(columns[index]))) return "time";
      if (/^date$/i.test(type)) return "day";
      return isNumber(type) ? "number" : "text";
    });
    /** @type {Row[]} */
    this.kept = [];
    this.count = 0;
    /** Whether the result has rows that were not sent. */
    this.hasMore = false;
    /** @type {string[]} */
    this.notices = notices ?? [];
    const numbers = this.indexes("number");
    // Of numbers alone, the first one says what the others belong to.
    /** The columns that a chart draws. */
    this.values = numbers.length === columns.length && numbers.length > 1 ? numbers.slice(1) : numbers;
    /** The columns that name a bar or a point. */
    this.labels = columns.flatMap((_, index) => (this.values.includes(index) ? [] : [index]));
    /** @type {Map<string, Row>} the last row with the same labels, the longest unchanged first */
    this.latest = new Map();
    /** Whether `latest` has dropped rows. */
    this.hasDropped = false;
    /** Stays at the first key of `latest`. A new iterator would have to pass all deleted keys again. */
    this.oldest = /** @type {Iterator<string> | null} */ (null);
    /** @type {Positions} */
    this.positions = new Positions(this);
  }

  /** @param {...Kind} kinds */
  indexes(...kinds) {
    return this.kinds.flatMap((kind, index) => (kinds.includes(kind) ? [index] : []));
  }

  /** @param {Row} row */
  add(row) {
    this.count += 1;
    this.positions.add(row);
    this.kept.push(row);
    // Dropping the first row of an array each time would take longer.
    if (this.kept.length >= 2 * this.limit) this.kept = this.last();
    const key = this.isLive ? JSON.stringify(this.labels.map((index) => row[index])) : String(this.count);
    this.latest.delete(key);
    this.latest.set(key, row);
    if (this.latest.size <= this.limit) {
      // An iterator that rests keeps the map's earlier storage alive.
      this.oldest = null;
      return;
    }
    this.oldest ??= this.latest.keys();
    this.latest.delete(this.oldest.next().value);
    this.hasDropped = true;
  }

  /** The last rows, as they came. */
  last() {
    return this.kept.slice(-this.limit);
  }

  /** The rows for a chart. */
  current() {
    return [...this.latest.values()];
  }

  /**
   * A value as a number, and a time in milliseconds; NaN if it is neither. A time without a zone is in UTC, and a day begins at the
   * reader's midnight.
   * @param {Row} row
   * @param {number} index
   */
  number(row, index) {
    const [text, kind] = [row[index], this.kinds[index]];
    if (text == null || kind === "text") return NaN;
    const isCount = /^-?\d+$/.test(text);
    if (kind === "day") return Date.parse(`${isCount ? day(Number(text)) : text}T00:00`);
    if (kind === "number" || isCount) return Number(text);
    const iso = text.replace(" ", "T").replace(/(:\d\d(\.\d+)?[+-]\d\d)$/, "$1:00");
    return Date.parse(/(Z|[+-]\d\d:\d\d)$/.test(iso) ? iso : `${iso}Z`);
  }

  /**
   * A value as people read it, with times in their zone.
   * @param {Row} row
   * @param {number} index
   */
  text(row, index) {
    const kind = this.kinds[index];
    const at = kind === "time" || kind === "day" ? this.number(row, index) : NaN;
    return Number.isNaN(at) ? row[index] : time(at).slice(0, kind === "day" ? 10 : 19);
  }
}

/** @param {number} count days since 1970 */
function day(count) {
  return new Date(count * DAY_MS).toJSON()?.slice(0, 10);
}
