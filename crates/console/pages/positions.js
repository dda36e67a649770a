// Finds positions in rows, and keeps the last one of each key.

/** @typedef {import("./rows.js").Row} Row */
/** @typedef {{x: number, y: number, row: Row}} Mark in the Web Mercator projection, where the world reaches from 0 to 1 */

export const MARKS_MAX = 50_000;

/** Streaming SQL turns `gpsLat` into `GPSLAT`, so any prefix counts, if the longitude has the same. */
const LATITUDE = /^(.*)lat(?:itude)?(_?deg(?:rees)?)?$/;
const LONGITUDES = ["longitude", "lon", "lng", "long"];

/** Columns that differ in each message of one vehicle, or that say where it is stored. */
const NO_KEY = /^_|time|date|(^|_)(ts|at)$|^(event|message)_?id$/i;

export class Positions {
  /** @param {import("./rows.js").Rows} rows */
  constructor(rows) {
    this.rows = rows;
    /** @type {Map<string | number, Mark>} */
    this.marks = new Map();
    /** Rows without a valid position. */
    this.skipped = 0;
    this.hasDropped = false;
    /** @type {((row: Row) => unknown[]) | null} returns the latitude and the longitude, once their columns are known */
    this.read = null;
    /** @type {number[]} the columns that may name a mark, the best first */
    this.keys = [];
    /** @type {number | undefined} the one that has named the last mark */
    this.key = undefined;
    /** Rows of a query that ends may come in any order, so their time decides. */
    this.time = rows.isLive ? undefined : rows.indexes("time")[0];
    const pair = findPair(rows.columns);
    if (pair) this.use(pair, (row) => [row[pair[0]], row[pair[1]]]);
  }

  /**
   * @param {number[]} taken the columns of the position
   * @param {(row: Row) => unknown[]} read
   */
  use(taken, read) {
    const { columns, kinds } = this.rows;
    const others = [...columns.keys()].filter((index) => !taken.includes(index));
    const isName = (/** @type {number} */ index) =>
      kinds[index] === "text" || (kinds[index] === "number" && (index === 0 || /id$/i.test(columns[index])));
    this.read = read;
    this.keys = [
      ...others.filter((index) => /^(ROWKEY|_key)$/i.test(columns[index])),
      ...others.filter((index) => isName(index) && !NO_KEY.test(columns[index])).slice(0, 1),
    ];
  }

  /** @param {Row} row */
  add(row) {
    // Most queries have no positions, and must not pay for the search.
    if (!this.read && this.rows.count <= 100) {
      const index = row.findIndex((text) => nested(text).length > 0);
      if (index >= 0) this.use([index], (each) => nested(each[index]));
    }
    const [latitude, longitude] = (this.read?.(row) ?? []).map((value) => (String(value).trim() ? Number(String(value)) : NaN));
    // Receivers without a fix report 0, 0.
    if (!(Math.abs(latitude) <= 90 && Math.abs(longitude) <= 180) || (latitude === 0 && longitude === 0)) {
      this.skipped += 1;
      return;
    }
    this.key = this.keys.find((index) => row[index] != null);
    const key = row[this.key ?? -1] ?? this.rows.count;
    if (this.time != null) {
      const before = this.marks.get(key);
      if (before && this.rows.number(before.row, this.time) > this.rows.number(row, this.time)) return;
    }
    this.marks.set(key, { x: longitude / 360 + 0.5, y: project(latitude), row });
    if (this.marks.size <= MARKS_MAX) return;
    this.marks = new Map([...this.marks].slice(MARKS_MAX / 10));
    this.hasDropped = true;
  }

  /** The middle and the size of a box around all marks. It lies across the date line if that makes it narrower. */
  bounds() {
    const range = (/** @type {(mark: Mark) => number} */ value) => {
      let [least, most] = [Infinity, -Infinity];
      for (const mark of this.marks.values()) {
        least = Math.min(least, value(mark));
        most = Math.max(most, value(mark));
      }
      return [(least + most) / 2, most - least];
    };
    const [plain, across] = [range(({ x }) => x), range(({ x }) => (x < 0.5 ? x + 1 : x))];
    const [[x, width], [y, height]] = [across[1] < 0.9 * plain[1] ? across : plain, range((mark) => mark.y)];
    return { x, y, width, height };
  }
}

/**
 * The indexes of a latitude and its longitude. `lat` wins over `destination_lat`.
 * @param {string[]} names
 */
function findPair(names) {
  const lower = names.map((name) => name.toLowerCase());
  const pairs = lower.flatMap((name, index) => {
    const [, prefix, unit = ""] = LATITUDE.exec(name) ?? [];
    const other = prefix == null ? -1 : lower.findIndex((each) => LONGITUDES.some((word) => each === prefix + word + unit));
    return other < 0 ? [] : [{ prefix, pair: [index, other] }];
  });
  return (pairs.find(({ prefix }) => !prefix) ?? pairs.at(0))?.pair;
}

/**
 * The latitude and the longitude in an object such as `{"lat": 1, "lon": 2}`, or in a point of GeoJSON; else nothing.
 * @param {string | null} text
 * @returns {unknown[]}
 */
function nested(text) {
  if (!text?.startsWith("{")) return [];
  try {
    const object = JSON.parse(text.toLowerCase());
    if (object.type === "point") return [object.coordinates[1], object.coordinates[0]];
    return findPair(Object.keys(object))?.map((index) => Object.values(object)[index]) ?? [];
  } catch {
    return [];
  }
}

/**
 * The projection ends at 85°, so places nearer to a pole lie on its edge.
 * @param {number} latitude
 */
export function project(latitude) {
  return Math.min(1, Math.max(0, 0.5 - Math.asinh(Math.tan((latitude * Math.PI) / 180)) / (2 * Math.PI)));
}

/** @param {number} y */
export function latitudeOf(y) {
  return (Math.atan(Math.sinh(Math.PI * (1 - 2 * y))) * 180) / Math.PI;
}
