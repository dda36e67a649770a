// Dialogs that pin a query to a board, and change its tile.

import { change, get } from "./api.js";
import { ask } from "./dialog.js";
import { field, h, select } from "./dom.js";
import { VIEWS } from "./views.js";

/**
 * @typedef {object} Tile
 * @property {string} id
 * @property {string} title
 * @property {"streaming" | "question"} language
 * @property {string} sql
 * @property {string} view
 * @property {number} seconds
 * @property {boolean} isWide
 */

/** Stands for a new board in the list; no board has this id. */
const NEW = "";

/** @param {string} value */
export function titleInput(value) {
  return h("input", { value, required: true, maxlength: 100, autocomplete: "off" });
}

/**
 * The fields that both dialogs have.
 * @param {Omit<Tile, "id">} tile
 */
function form(tile) {
  const title = titleInput(tile.title);
  const view = select(VIEWS, tile.view);
  const seconds = h("input", { type: "number", min: 1, max: 86400, required: true, value: tile.seconds });
  const isWide = h("input", { type: "checkbox", checked: tile.isWide });
  return {
    fields: [
      field("Title", title),
      field("Show as", view),
      field("Seconds between runs", seconds, "Does not apply to a query with EMIT CHANGES, which is live."),
      h("label", { class: "check" }, isWide, "Double width"),
    ],
    values: () => ({ title: title.value, view: view.value, seconds: Number(seconds.value), isWide: isWide.checked }),
  };
}

/**
 * Returns the id of the board, or null if the user has cancelled.
 * @param {Pick<Tile, "language" | "sql" | "view">} query
 */
export async function askToPin(query) {
  /** @type {{boards: {id: string, title: string}[]}} */
  const { boards } = await get(["boards"]);
  const options = boards.map(({ id, title }) => /** @type {[string, string]} */ ([id, title]));
  const last = boards.find(({ id }) => id === sessionStorage.getItem("board"));
  const board = select([...options, [NEW, "A new board"]], last?.id ?? NEW);
  const name = titleInput("");
  const nameField = field("Title of the board", name);
  const showName = () => (nameField.hidden = name.disabled = board.value !== NEW);
  board.addEventListener("change", showName);
  showName();
  const { fields, values } = form({ ...query, title: "", seconds: 10, isWide: false });
  const isDone = await ask({
    title: "Pin to a board",
    body: [
      field("Board", board),
      nameField,
      ...fields,
      h("p", { class: "hint" }, "Other users may see this statement. Each viewer sees only the rows that their own permissions allow."),
    ],
    action: "Pin",
    run: async () => {
      if (board.value === NEW) {
        // If the tile is refused, the next attempt uses this board.
        const { id } = await change("POST", ["boards"], { title: name.value });
        board.prepend(h("option", { value: id }, name.value));
        board.value = id;
        showName();
      }
      await change("POST", ["boards", board.value, "tiles"], { ...query, ...values() });
      sessionStorage.setItem("board", board.value);
    },
  });
  return isDone ? board.value : null;
}

/**
 * Returns whether the tile has changed.
 * @param {string} board
 * @param {Tile} tile
 */
export function askToChange(board, tile) {
  const { fields, values } = form(tile);
  const sql = h("textarea", { rows: 5, spellcheck: "false", required: true }, tile.sql);
  return ask({
    title: "Change the tile",
    body: [...fields, field("Query", sql)],
    action: "Save",
    run: () => change("POST", ["boards", board, "tiles", tile.id], { ...values(), sql: sql.value }),
  });
}
