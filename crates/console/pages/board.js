// A board: its tiles with their rows as they change.

import { address, ApiError, change, get, lines } from "./api.js";
import { ask } from "./dialog.js";
import { button, failure, field, fill, h, Part, refresh } from "./dom.js";
import { downloadRows } from "./download.js";
import { duration } from "./format.js";
import { isLost } from "./live.js";
import { Rows } from "./rows.js";
import { askToChange, titleInput } from "./tile-form.js";
import { blank, pauseOf, showView } from "./views.js";

/** @typedef {import("./tile-form.js").Tile} Tile */
/** @typedef {{title: string, mayChange: boolean, tiles: Tile[]}} Board */

/** The rows that a live tile keeps. The server limits those of a query that ends. */
const ROWS_MAX = 1000;

/** The pause before the node is asked for rows again. */
const RETRY_MS = 2000;

export class BoardPage extends Part {
  /** @param {string} id */
  constructor(id) {
    super();
    this.board = id;
    /** @type {Board | null} */
    this.shown = null;
    /** @type {Map<string, TileBox>} */
    this.boxes = new Map();
    this.following = new AbortController();
    this.name = h("h1");
    this.actions = h("div", { class: "actions" });
    this.status = h("div", { role: "status" });
    this.grid = h("div", { class: "board" });
  }

  start() {
    const { signal } = this.leaving;
    fill(this, h("div", { class: "heading" }, this.name, this.actions), this.status, this.grid);
    signal.addEventListener("abort", () => this.following.abort());
    // A hidden tab would keep its queries running, and one of the browser's six connections.
    document.addEventListener("visibilitychange", () => this.follow(), { signal });
    this.every(5000, () => this.load());
  }

  /** Shows the board as it is stored now, which another user may have changed. */
  async load() {
    const before = this.shown;
    try {
      this.shown = await get(["boards", this.board], {}, this.leaving.signal);
    } catch (error) {
      if (!(error instanceof ApiError && error.status === 404)) throw error;
      this.shown = null;
      this.follow();
      fill(this.name, this.board);
      fill(this.actions);
      fill(this.grid);
      throw error;
    }
    if (JSON.stringify(before) !== JSON.stringify(this.shown)) this.draw();
    if (queries(before) !== queries(this.shown)) this.follow();
  }

  draw() {
    if (!this.shown) return;
    const { title, mayChange, tiles } = this.shown;
    const isEdited = mayChange && this.grid.classList.contains("edited");
    const toggle = () => {
      this.grid.classList.toggle("edited");
      this.draw();
    };
    document.title = `${title} · Ottla`;
    fill(this.name, title);
    const tools = [button("Rename", () => this.rename(title)), button("Delete", () => this.delete(title), { class: "danger" })];
    const focused = document.activeElement?.id;
    fill(this.actions, isEdited ? tools : [], mayChange && button(isEdited ? "Done" : "Edit", toggle, { id: "edit" }));
    this.boxes = new Map(tiles.map((tile) => [tile.id, this.boxes.get(tile.id) ?? new TileBox(tile)]));
    tiles.forEach((tile, index) => this.boxes.get(tile.id)?.show(tile, isEdited ? this.tools(tile, index, tiles.length) : []));
    const link = h("a", { href: "#/sql/query" }, "SQL");
    const none = h("p", { class: "hint" }, "No tiles yet. Run a query on the ", link, " page and pin it to this board.");
    fill(this.grid, tiles.length ? [...this.boxes.values()].map((box) => box.element) : none);
    // Keys move a tile several times in a row.
    if (focused) document.getElementById(focused)?.focus();
    sessionStorage.setItem("board", this.board);
  }

  /**
   * The buttons that change a tile.
   * @param {Tile} tile
   * @param {number} index
   * @param {number} count
   */
  tools(tile, index, count) {
    const path = ["boards", this.board, "tiles", tile.id];
    const move = (/** @type {number} */ step, /** @type {string} */ sign, /** @type {string} */ name) =>
      button(sign, () => this.loadAfter(change("POST", path, { position: index + step })), {
        id: `${name}-${tile.id}`,
        class: "quiet",
        "aria-label": `Move ${tile.title} ${name}`,
        disabled: index + step < 0 || index + step >= count,
      });
    const run = () => change("DELETE", path);
    const remove = () => ask({ title: `Remove ${tile.title}`, body: [h("pre", null, tile.sql)], action: "Remove", isDangerous: true, run });
    return [
      move(-1, "←", "earlier"),
      move(1, "→", "later"),
      button("Change", () => this.loadAfter(askToChange(this.board, tile)), { class: "quiet" }),
      button("Remove", () => this.loadAfter(remove()), { class: "quiet danger" }),
    ];
  }

  /** @param {Promise<unknown>} changed */
  loadAfter(changed) {
    this.attempt(() => changed.then(() => this.load()));
  }

  /** @param {string} now */
  rename(now) {
    const title = titleInput(now);
    const run = () => change("POST", ["boards", this.board], { title: title.value });
    this.loadAfter(ask({ title: "Rename the board", body: [field("Title", title, "The board's URL does not change.")], action: "Rename", run }));
  }

  /** @param {string} title */
  async delete(title) {
    const body = [h("p", null, "This deletes the board and its tiles for all users. Topics and streams are kept.")];
    const run = () => change("DELETE", ["boards", this.board]);
    if (await ask({ title: `Delete ${title}`, body, action: "Delete", isDangerous: true, run })) location.hash = "#/boards";
  }

  /** Gets the rows of all tiles by one request, in place of the one before. */
  async follow() {
    this.following.abort();
    this.following = new AbortController();
    const { signal } = this.following;
    this.say(null);
    while (!signal.aborted && !this.leaving.signal.aborted && !document.hidden && this.shown?.tiles.length) {
      try {
        for await (const line of lines(address(["boards", this.board, "rows"]), { signal })) {
          if (this.status.hasChildNodes()) this.say(null);
          this.boxes.get(line.tile)?.take(line);
        }
      } catch (error) {
        if (signal.aborted) return;
        this.say(isLost(error) ? "The connection to the node was lost. Reconnecting…" : error);
      }
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }

  /**
   * Says why the tiles are out of date, or that they are not.
   * @param {unknown} problem
   */
  say(problem) {
    fill(this.status, problem ? failure(problem) : null);
    this.grid.classList.toggle("stale", Boolean(problem));
  }
}
customElements.define("board-page", BoardPage);

/**
 * What the server runs for a board. Titles and the order do not count, and of the views only a map, which gets more rows.
 * @param {Board | null} board
 */
function queries(board) {
  return JSON.stringify(board?.tiles.map(({ id, language, sql, seconds, view }) => [id, language, sql, seconds, view === "map"]).sort());
}

/** A tile on the page. */
class TileBox {
  /** @param {Tile} tile */
  constructor(tile) {
    this.tile = tile;
    /** @type {Rows | null} the rows that are shown */
    this.rows = null;
    /** @type {Rows | null} the rows that arrive; those of a query that ends are shown once they are complete */
    this.arriving = null;
    /** @type {string | null} */
    this.problem = null;
    this.isDrawn = true;
    this.drawnAt = 0;
    this.name = h("h2");
    this.pace = button("", () => this.showQuery(), { class: "pace", title: "Show the query" });
    this.tools = h("div", { class: "actions" });
    this.body = h("div", { class: "view" });
    this.element = h("section", null, h("header", null, this.name, this.pace), this.body, this.tools);
  }

  /**
   * @param {Tile} tile
   * @param {HTMLElement[]} tools
   */
  show(tile, tools) {
    if (tile.sql !== this.tile.sql) this.rows = this.arriving = this.problem = null;
    this.tile = tile;
    this.element.className = `tile as-${tile.view}${tile.isWide ? " wide" : ""}`;
    fill(this.name, tile.title);
    fill(this.tools, tools);
    this.draw();
  }

  /** @param {any} line */
  take(line) {
    if (line.columns) this.arriving = new Rows(line, line.isLive ? ROWS_MAX : Infinity);
    else if (line.cells) this.arriving?.add(line.cells);
    else if (line.end && this.arriving) Object.assign(this.arriving, line.end);
    if (!line.end && !this.arriving?.isLive) return;
    this.problem = line.end?.failure ?? null;
    this.rows = this.problem ? null : this.arriving;
    if (line.end) this.arriving = null;
    if (this.isDrawn) setTimeout(() => this.draw(), this.arriving ? this.drawnAt + pauseOf(this.tile.view) - performance.now() : 0);
    this.isDrawn = false;
  }

  draw() {
    this.isDrawn = true;
    this.drawnAt = performance.now();
    const { rows, problem, tile } = this;
    const isLive = rows?.isLive && rows === this.arriving;
    const pace = rows?.isLive ? "ended" : duration(1000 * tile.seconds);
    const word = isLive ? "live" : rows ? pace : "query";
    if (this.pace.textContent !== word) this.pace.textContent = word;
    this.pace.classList.toggle("live", Boolean(isLive));
    this.pace.classList.toggle("repeated", rows?.isLive === false);
    if (rows) showView(this.body, tile.view, rows);
    else refresh(this.body, problem ? failure(problem) : blank("Running…"));
  }

  showQuery() {
    const { tile } = this;
    const save = () => this.rows && downloadRows(tile.title, this.rows);
    const when = this.rows?.isLive ? "while the board is open" : `every ${duration(1000 * tile.seconds)}, or less often if it is slow`;
    const dialog = h(
      "dialog",
      { close: () => dialog.remove(), "aria-label": tile.title },
      h("h2", null, tile.title),
      h("pre", { tabindex: 0 }, tile.sql),
      h("p", { class: "hint" }, `This query runs with your permissions, ${when}.`),
      h("div", { class: "buttons" }, button("CSV", save, { disabled: !this.rows }), button("Close", () => dialog.close())),
    );
    document.body.append(dialog);
    dialog.showModal();
  }
}
