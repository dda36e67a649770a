// All groups, with how far each is behind.

import { address, lines } from "./api.js";
import { failure, fill, h, heading, Part, place, refresh } from "./dom.js";
import { number } from "./format.js";
import { groupTitle } from "./names.js";
import { Table } from "./table.js";

/** @typedef {{id: string, state: string, type: string, isInternal: boolean, lag?: number | null}} Group */

export class GroupsPage extends Part {
  start() {
    /** @type {Table<Group>} */
    const table = new Table(
      [
        {
          title: "Group",
          cell: (group) => h("a", { href: place(["groups", group.id]), title: group.id }, groupTitle(group.id)),
          value: (group) => groupTitle(group.id),
        },
        { title: "State", cell: (group) => state(group.state), value: (group) => group.state },
        { title: "Type", cell: (group) => (group.type === "share" ? "share (queue)" : group.type || "–"), value: (group) => group.type },
        {
          title: "Lag",
          cell: (group) => (group.lag === undefined ? "…" : number(group.lag)),
          value: (group) => group.lag,
          isNumber: true,
        },
      ],
      {
        id: (group) => group.id,
        find: (group) => `${groupTitle(group.id)} ${group.id}`,
        label: "groups",
        empty: "There are no groups. A group appears when a consumer with a group.id joins.",
      },
    );
    table.sortBy(3);
    const problems = h("div");
    const internal = h("input", { type: "checkbox", change: () => show(all) });
    /** @type {Group[]} */
    let all = [];
    const show = (/** @type {Group[]} */ groups) => {
      all = groups;
      table.show(all.filter((group) => internal.checked || !group.isInternal));
    };
    fill(this, heading("Groups"), problems, table.element, h("label", { class: "check" }, internal, "Show internal groups"));
    this.every(15000, async () => {
      /** @type {Map<string, Group>} */
      const groups = new Map();
      const before = new Map(all.map((group) => [group.id, group.lag]));
      let drawn = Date.now();
      for await (const line of lines(address(["groups"]), { signal: this.leaving.signal })) {
        for (const group of line.groups ?? []) groups.set(group.id, { ...group, lag: before.get(group.id) });
        if (line.groups) refresh(problems, line.failures.map(failure));
        const group = line.lag && groups.get(line.lag.group);
        if (group) group.lag = line.lag.lag;
        if (line.groups || Date.now() - drawn > 300) {
          show([...groups.values()]);
          drawn = Date.now();
        }
      }
      show([...groups.values()]);
    });
  }
}
customElements.define("groups-page", GroupsPage);

/**
 * The state of a group.
 * @param {string} name
 */
export function state(name) {
  return h("span", { class: name === "Empty" ? "warn" : null }, name || "–");
}
