// The list of boards.

import { change, get, session } from "./api.js";
import { ask } from "./dialog.js";
import { button, field, fill, h, heading, Part, place } from "./dom.js";
import { number } from "./format.js";
import { DemoControls } from "./start.js";
import { Table } from "./table.js";
import { titleInput } from "./tile-form.js";

/** @typedef {{id: string, title: string, owner: string | null, tiles: number | null}} Summary */

export class BoardsPage extends Part {
  start() {
    /** @type {import("./table.js").Column<Summary>[]} */
    const columns = [
      { title: "Board", cell: ({ id, title }) => h("a", { href: place(["boards", id]) }, title), value: ({ title }) => title },
      { title: "Owner", cell: ({ owner }) => owner ?? "–", value: ({ owner }) => owner },
      { title: "Tiles", cell: ({ tiles }) => number(tiles), value: ({ tiles }) => tiles, isNumber: true },
    ];
    const table = new Table(
      columns.filter(({ title }) => title !== "Owner" || session.user),
      { find: ({ title }) => title, id: ({ id }) => id, label: "boards", empty: "There are no boards yet." },
    );
    const mayChange = session.role === "administer" || session.role === "develop";
    fill(
      this,
      heading("Boards", mayChange && button("Create a board", askToCreate, { class: "primary" })),
      h("p", { class: "hint" }, "A board is a dashboard of live query results. Run a query on the ", h("a", { href: "#/sql/query" }, "SQL"), " page and pin it."),
      table.element,
      mayChange && session.hasSql && new DemoControls(),
    );
    this.every(5000, async () => table.show((await get(["boards"], {}, this.leaving.signal)).boards));
  }
}
customElements.define("boards-page", BoardsPage);

function askToCreate() {
  const title = titleInput("");
  const team = h("input", { placeholder: "none" });
  ask({
    title: "Create a board",
    body: [field("Title", title), ...(session.user ? [field("Team", team)] : [])],
    action: "Create",
    run: async () => {
      const { id } = await change("POST", ["boards"], { title: title.value, team: team.value });
      location.hash = place(["boards", id]);
    },
  });
}
