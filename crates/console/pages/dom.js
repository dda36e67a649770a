// Creates elements of the page. Text from users always stays text: no function takes HTML.

import { ApiError } from "./api.js";
import { clock } from "./format.js";

/** @typedef {Node | string | number | null | undefined | false} Child */
/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => void)>} Attributes */

/**
 * Creates an element with attributes and children. A function becomes a listener; false and null omit an attribute.
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} name
 * @param {Attributes | null} [attributes]
 * @param {...(Child | Child[])} children
 * @returns {HTMLElementTagNameMap[K]}
 */
export function h(name, attributes, ...children) {
  const element = document.createElement(name);
  for (const [key, value] of Object.entries(attributes ?? {})) {
    if (typeof value === "function") element.addEventListener(key, value);
    else if (value === true) element.setAttribute(key, "");
    else if (value !== false && value != null) element.setAttribute(key, String(value));
  }
  element.append(...nodes(children.flat()));
  return element;
}

/**
 * Replaces all children.
 * @param {Element} element
 * @param {...(Child | Child[])} children
 */
export function fill(element, ...children) {
  element.replaceChildren(...nodes(children.flat()));
}

/**
 * Updates the children in place, so that they keep the focus, the selected text and a click in progress. A button that stays the same keeps
 * its listener.
 * @param {Element} element
 * @param {...(Child | Child[])} children
 */
export function refresh(element, ...children) {
  const wanted = /** @type {Element} */ (element.cloneNode(false));
  fill(wanted, ...children);
  renew(element, wanted);
}

/**
 * Makes an element equal to another one, and changes only the differences.
 * @param {Node} old
 * @param {Node} wanted
 */
export function renew(old, wanted) {
  if (old.isEqualNode(wanted)) return;
  if (old instanceof Text && wanted instanceof Text) {
    old.data = wanted.data;
    return;
  }
  // A button with another text may have another listener.
  const isAlike = old instanceof Element && wanted instanceof Element && old.tagName === wanted.tagName;
  if (!isAlike || old instanceof HTMLButtonElement) {
    const hadFocus = old === document.activeElement;
    /** @type {ChildNode} */ (old).replaceWith(wanted);
    if (hadFocus && wanted instanceof HTMLElement) wanted.focus({ preventScroll: true });
    return;
  }
  for (const name of old.getAttributeNames()) {
    // Users open and close details themselves.
    const isOpened = name === "open" && old instanceof HTMLDetailsElement;
    if (!wanted.hasAttribute(name) && !isOpened) old.removeAttribute(name);
  }
  for (const name of wanted.getAttributeNames()) {
    const value = wanted.getAttribute(name) ?? "";
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  const [before, after] = [[...old.childNodes], [...wanted.childNodes]];
  after.forEach((child, index) => (before[index] ? renew(before[index], child) : old.appendChild(child)));
  for (const child of before.slice(after.length)) child.remove();
}

/**
 * @param {Child[]} children
 * @returns {(Node | string)[]}
 */
function nodes(children) {
  return children.flatMap((child) => {
    if (child === false || child == null) return [];
    return [child instanceof Node ? child : String(child)];
  });
}

/** A part of the page that ends its requests when it is removed. */
export class Part extends HTMLElement {
  /** Aborts the requests of this part. */
  leaving = new AbortController();

  connectedCallback() {
    this.leaving = new AbortController();
    this.start();
  }

  disconnectedCallback() {
    this.leaving.abort();
  }

  /** Fills the part. */
  start() {}

  /**
   * Repeats some work, but not while the page is hidden. It ends at a denial, since each repetition would add one to the audit log.
   * @param {number} milliseconds
   * @param {() => Promise<void>} work
   */
  async every(milliseconds, work) {
    const { signal } = this.leaving;
    let isDenied = false;
    const watched = () =>
      work().catch((error) => {
        isDenied = error instanceof ApiError && error.status === 403;
        throw error;
      });

    while (!signal.aborted && !isDenied) {
      const begin = Date.now();
      if (!document.hidden) await this.attempt(watched);
      // Polls a slow cluster less often: requests take at most a tenth of the time.
      const pause = Math.max(milliseconds, 10 * (Date.now() - begin));
      await rest(pause);
    }
  }

  /**
   * Does some work, and shows its error if it fails.
   * @param {() => Promise<void>} work
   */
  async attempt(work) {
    const { signal } = this.leaving;
    try {
      await work();
      this.querySelector(":scope > .failure")?.remove();
    } catch (error) {
      if (signal.aborted) return;
      this.querySelector(":scope > .failure")?.remove();
      this.prepend(failure(error));
    }
  }
}

/**
 * Waits for this time, or until the page becomes visible.
 * @param {number} milliseconds
 */
function rest(milliseconds) {
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      document.removeEventListener("visibilitychange", end);
      resolve(undefined);
    };
    const timer = setTimeout(end, milliseconds);
    document.addEventListener("visibilitychange", end);
  });
}

/**
 * An error message.
 * @param {unknown} error
 */
export function failure(error) {
  return h("p", { class: "failure", role: "alert" }, error instanceof Error ? error.message : String(error));
}

/**
 * The heading of a page with its actions.
 * @param {Child} title
 * @param {...Child} actions
 */
export function heading(title, ...actions) {
  return h("div", { class: "heading" }, h("h1", null, title), h("div", { class: "actions" }, actions));
}

/**
 * A button.
 * @param {string} text
 * @param {() => void} onclick
 * @param {Attributes} [attributes]
 */
export function button(text, onclick, attributes) {
  return h("button", { type: "button", click: onclick, ...attributes }, text);
}

/**
 * A field with its name above it.
 * @param {string} name
 * @param {HTMLElement} input
 * @param {string} [hint]
 */
export function field(name, input, hint) {
  return h("label", { class: "field" }, h("span", null, name), input, hint ? h("small", null, hint) : null);
}

/**
 * A list to choose from.
 * @param {[string, string][]} options value and text
 * @param {string} chosen
 * @param {Attributes} [attributes]
 */
export function select(options, chosen, attributes) {
  const entries = options.map(([value, text]) => h("option", { value, selected: value === chosen }, text));
  return h("select", attributes, entries);
}

/**
 * @typedef {object} Concern
 * @property {boolean} isUrgent
 * @property {string} text
 * @property {string} remedy
 * @property {{ms: number, text: string} | null} [since] a time that the text has in UTC
 * @property {string | null} [details]
 */

/**
 * A warning with its remedy.
 * @param {Concern} concern
 * @param {...Child} more
 */
export function concern({ isUrgent, text, remedy, since, details }, ...more) {
  const kind = isUrgent ? "concern urgent" : "concern";
  return h(
    "div",
    { class: kind },
    h("strong", null, since ? text.replace(since.text, clock(since.ms)) : text),
    remedy ? h("p", null, remedy) : null,
    details ? h("details", null, h("summary", null, "The whole message"), h("code", null, details)) : null,
    more,
  );
}

/**
 * An entry in a list of numbers.
 * @param {string} name
 * @param {string} value
 */
export function fact(name, value) {
  return h("div", null, h("dt", null, name), h("dd", null, value));
}

/**
 * The address of a page in the console.
 * @param {string[]} path
 * @param {Record<string, string | number>} [query]
 */
export function place(path, query) {
  const entries = Object.entries(query ?? {}).map(([name, value]) => [name, String(value)]);
  const suffix = entries.length ? `?${new URLSearchParams(entries)}` : "";
  return `#/${path.map(encodeURIComponent).join("/")}${suffix}`;
}

/** @type {(titles: HTMLElement[], rows: HTMLElement[]) => HTMLElement} */
export const plainTable = (titles, rows) => h("table", null, h("thead", null, h("tr", null, titles)), h("tbody", null, rows));
