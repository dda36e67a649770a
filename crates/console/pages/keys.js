// Keys for readers without a mouse: they go to pages, search fields and rows.

import { button, fill, h } from "./dom.js";

/** The pages that a letter behind `g` opens. */
const PAGES = /** @type {[string, string, string][]} */ ([
  ["o", "", "Overview"],
  ["f", "flow", "Flow"],
  ["t", "topics", "Topics"],
  ["g", "groups", "Groups"],
  ["s", "schemas", "Schemas"],
  ["c", "connectors", "Connectors"],
  ["w", "webhooks", "Webhooks"],
  ["q", "sql", "SQL"],
  ["v", "views", "Views"],
  ["b", "boards", "Boards"],
  ["d", "cost", "Cost"],
  ["a", "access", "Access"],
]);

/** The longest pause between `g` and the letter, in milliseconds. */
const PAUSE_MAX = 1500;

/** Where the browser keeps whether the reader wants the keys. */
const SETTING = "keys";

/** When `g` was pressed, if it was the last key. */
let goPressed = -PAUSE_MAX;

/** Without storage, the keys work as they do at first. */
function areOn() {
  try {
    return localStorage.getItem(SETTING) !== "off";
  } catch {
    return true;
  }
}

/** Whether the key is part of a text, or chooses in a list. */
function isTyping(/** @type {EventTarget | null} */ target) {
  if (target instanceof HTMLInputElement) return target.type !== "checkbox";
  return target instanceof HTMLTextAreaElement || target instanceof HTMLSelectElement;
}

/**
 * Moves the focus to the next or previous row of the first table.
 * @param {number} step
 */
function goToRow(step) {
  const rows = [...document.querySelectorAll("main tbody tr")];
  const links = rows.flatMap((row) => row.querySelector("a") ?? []);
  const at = links.findIndex((link) => link.closest("tr")?.contains(document.activeElement));
  const next = at < 0 ? 0 : Math.min(Math.max(at + step, 0), links.length - 1);
  links[next]?.focus();
}

/**
 * What a key does, if anything.
 * @param {string} key
 * @param {boolean} isAfterGo
 * @returns {(() => void) | null}
 */
function action(key, isAfterGo) {
  const step = { j: 1, k: -1 }[key];
  const dialog = document.querySelector("dialog[open]");
  if (dialog) {
    const link = step && dialog.querySelector(step > 0 ? "a[rel=next]" : "a[rel=prev]");
    return link instanceof HTMLElement ? () => link.click() : null;
  }
  const page = isAfterGo && PAGES.find(([letter]) => letter === key);
  if (page) return () => void (location.hash = `#/${page[1]}`);
  if (step) return () => goToRow(step);
  const search = key === "/" && document.querySelector("main input[type=search]");
  return search instanceof HTMLElement ? () => search.focus() : null;
}

/** @param {KeyboardEvent} event */
function press(event) {
  const { key, timeStamp } = event;
  if (event.ctrlKey || event.metaKey || event.altKey || isTyping(event.target)) return;
  const isAfterGo = timeStamp - goPressed < PAUSE_MAX;
  goPressed = -PAUSE_MAX;
  if (!areOn()) return;
  if (key === "?" && !document.querySelector("dialog[open]")) {
    event.preventDefault();
    showKeys();
    return;
  }
  const act = action(key, isAfterGo);
  if (act) {
    event.preventDefault();
    act();
  } else if (key === "g") {
    goPressed = timeStamp;
  }
}

/** Lists the keys, and can turn them off. */
function showKeys() {
  const keys = [
    ["/", "Search or filter"],
    ["j, k", "Next and previous row, or message"],
    ["Enter", "Open the row"],
    ...PAGES.map(([letter, , name]) => [`g ${letter}`, name]),
    ["?", "This list"],
  ];
  const choose = () => {
    try {
      localStorage.setItem(SETTING, wanted.checked ? "on" : "off");
    } catch {}
  };
  const wanted = h("input", { type: "checkbox", checked: areOn(), change: choose });
  const rows = keys.map(([key, text]) => h("tr", null, h("th", { scope: "row" }, h("kbd", null, key)), h("td", null, text)));
  const dialog = h(
    "dialog",
    { close: () => dialog.remove(), "aria-label": "Keyboard shortcuts" },
    h("div", { class: "heading" }, h("h2", null, "Keyboard shortcuts"), button("Close", () => dialog.close())),
    h("table", null, h("tbody", null, rows)),
    h("label", null, wanted, " Enable shortcuts"),
  );
  document.body.append(dialog);
  dialog.showModal();
}

/**
 * Begins to listen, and adds a button with the list of keys.
 * @param {Element} place
 */
export function useKeys(place) {
  fill(place, button("?", showKeys, { class: "quiet", "aria-label": "Keyboard shortcuts", title: "Keyboard shortcuts" }));
  document.addEventListener("keydown", press);
}
