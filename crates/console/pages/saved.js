// Searches that the reader has saved in this browser.

import { folder } from "./api.js";
import { button, fill, h } from "./dom.js";

/** @typedef {{name: string, place: string}} Saved */

/** @param {string} topic */
function keyOf(topic) {
  return `searches of ${folder}${topic}`;
}

/**
 * @param {string} topic
 * @returns {Saved[]}
 */
function load(topic) {
  try {
    const known = JSON.parse(localStorage.getItem(keyOf(topic)) ?? "[]");
    return Array.isArray(known) ? known : [];
  } catch {
    return [];
  }
}

/**
 * Links to the saved searches of a topic, with a field to save the current one.
 * @param {string} topic
 * @param {() => string} current the address of the current search
 */
export function savedSearches(topic, current) {
  const shown = h("p", { class: "links" });
  const keep = (/** @type {Saved[]} */ searches) => {
    // Without storage, the search stays for as long as the page is open.
    try {
      localStorage.setItem(keyOf(topic), JSON.stringify(searches));
    } catch {}
    draw(searches);
  };
  const draw = (/** @type {Saved[]} */ searches) => {
    const name = h("input", { placeholder: "name", "aria-label": "Name of the search", size: 12 });
    const save = (/** @type {SubmitEvent} */ event) => {
      event.preventDefault();
      const others = searches.filter((search) => search.name !== name.value);
      if (name.value) keep([...others, { name: name.value, place: current() }]);
    };
    const links = searches.flatMap((search) => [
      h("a", { href: search.place.startsWith("#/") ? search.place : "#/" }, search.name),
      button("×", () => keep(searches.filter((other) => other !== search)), {
        class: "quiet",
        "aria-label": `Delete ${search.name}`,
      }),
    ]);
    const form = h("form", { class: "inline", submit: save }, name, h("button", { type: "submit", class: "quiet" }, "Save"));
    const details = h("details", null, h("summary", null, "Save this search"), form);
    fill(shown, links, details);
  };
  draw(load(topic));
  return shown;
}
