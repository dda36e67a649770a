// Teams with their prefixes, limits and members.

import { principal } from "./acl.js";
import { change, get, session } from "./api.js";
import { commandLine, ottla } from "./command.js";
import { ask } from "./dialog.js";
import { button, field, fill, h, heading, Part, place, refresh } from "./dom.js";
import { bytes, number, plural } from "./format.js";
import { reviewPlace, TOKEN_HINT } from "./review.js";
import { Table } from "./table.js";

/**
 * @typedef {object} Team
 * @property {string} name
 * @property {boolean} isOwn
 * @property {{prefix: string, partitions: number | null, bytes: number | null}[]} prefixes
 * @property {number | null} produceRate
 * @property {number | null} consumeRate
 * @property {string[]} members the users and groups that the cluster keeps
 * @property {{name: string, dn: string, problem: string, users: number}[]} directoryGroups
 * @property {string[]} users all users that the cluster knows in it
 */

/** @param {Team} team */
function limits({ prefixes, produceRate, consumeRate }) {
  const ofPrefixes = prefixes.flatMap((own) => [own.partitions && `${plural(own.partitions, "partition")} in ${own.prefix}*`, own.bytes && `${bytes(own.bytes)} in ${own.prefix}*`]);
  const rates = [produceRate && `${bytes(produceRate)}/s in`, consumeRate && `${bytes(consumeRate)}/s out`];
  return [...ofPrefixes, ...rates].filter(Boolean).join(", ") || "none";
}

/** @param {Team} team */
function prefixes(team) {
  return team.prefixes.map(({ prefix }) => `${prefix}*`).join(", ") || "none";
}

export class TeamsPage extends Part {
  start() {
    /** @type {Table<Team>} */
    const table = new Table(
      [
        { title: "Team", cell: (team) => [h("a", { href: place(["teams", team.name]) }, team.name), team.isOwn && " (yours)"], value: (team) => team.name },
        { title: "Prefixes", cell: prefixes },
        { title: "Users", cell: (team) => number(team.users.length), value: (team) => team.users.length, isNumber: true },
        { title: "Limits", cell: limits },
        { title: "", cell: (team) => team.directoryGroups.some((group) => group.problem) && h("span", { class: "warn" }, "A group needs attention") },
      ],
      { find: (team) => `${team.name} ${team.users.join(" ")}`, label: "teams", empty: "No teams are visible to you." },
    );

    const command = commandLine(ottla("team", "create", "NAME", "--prefix", "NAME.", "--group", "GROUP"));
    fill(this, heading("Teams"), table.element, h("p", { class: "hint" }, "An administrator creates a team with this command:"), command);
    this.every(15000, async () => table.show((await get(["teams"], {}, this.leaving.signal)).teams ?? []));
  }
}
customElements.define("teams-page", TeamsPage);

export class TeamPage extends Part {
  /** @param {string} name */
  constructor(name) {
    super();
    this.name = name;
  }

  start() {
    const mayChange = session.role === "administer";
    const summary = h("div");
    const load = async () => {
      /** @type {{teams?: Team[], hasTokenGroups?: boolean}} */
      const { teams, hasTokenGroups } = await get(["teams"], {}, this.leaving.signal);
      const team = teams?.find(({ name }) => name === this.name);
      if (!team) throw new Error(`The team ${this.name} does not exist or is not visible to you.`);

      refresh(summary, h("p", null, `Prefixes: ${prefixes(team)}`), h("p", null, `Limits: ${limits(team)}`), team.directoryGroups.map(groupLine), hasTokenGroups && h("p", { class: "hint" }, TOKEN_HINT));
      members.show(team.members.map((name) => ({ name })));
      users.show(team.users.map((name) => ({ name })));
    };
    const edit = async (/** @type {string} */ member) => {
      if (await askForMember(this.name, member)) await this.attempt(load);
    };

    /** @type {Table<{name: string}>} */
    const members = new Table(
      [
        { title: "Member", cell: (row) => row.name, value: (row) => row.name },
        { title: "", cell: (row) => mayChange && button("Remove", () => edit(row.name), { class: "quiet" }) },
      ],
      { label: "added members", empty: "No members have been added to this team." },
    );
    /** @type {Table<{name: string}>} */
    const users = new Table([{ title: "User", cell: ({ name }) => h("a", { href: reviewPlace({ principal: `User:${name}` }) }, name), value: (row) => row.name }], {
      find: (row) => row.name,
      label: "users",
      empty: "This team has no known users.",
    });

    fill(
      this,
      heading(`Team ${this.name}`, mayChange && button("Add a member", () => edit(""), { class: "primary" })),
      summary,
      h("p", null, h("a", { href: reviewPlace({ principal: `Group:${this.name}` }) }, "Permissions of this team")),
      h("h2", null, "Added members"),
      members.element,
      h("h2", null, "All users"),
      users.element,
    );
    this.every(15000, load);
  }
}
customElements.define("team-page", TeamPage);

/** @param {Team["directoryGroups"][number]} group */
function groupLine({ name, dn, problem, users }) {
  if (problem) return h("p", { class: "concern" }, `The group ${name} needs attention: ${problem}.`);
  return h("p", null, dn ? `Directory: ${dn} (${plural(users, "user")})` : `The directory has no group ${name}.`);
}

/**
 * Removes a member, or adds one.
 * @param {string} team
 * @param {string} removed empty to add one
 */
function askForMember(team, removed) {
  const input = h("input", { name: "member", required: true, autocomplete: "off", pattern: "[^*]+" });
  const member = () => removed || principal(input.value.trim() || "NAME");
  const acl = () => ({ principal: member(), operation: "READ", resource: "USER", name: `Group:${team}` });

  return ask({
    title: removed ? `Remove ${removed} from ${team}?` : `Add a member to ${team}`,
    body: removed ? [] : [field("User, or Group:NAME", input)],
    command: () => ottla("team", removed ? "remove" : "change", team, member().startsWith("Group:") ? "--group" : "--user", member()),
    action: removed ? "Remove" : "Add",
    isDangerous: Boolean(removed),
    run: async () => {
      // The group with the team's own name is a member unless an ACL excludes it.
      if (member() === `Group:${team}`) await change("POST", removed ? ["access", "acls"] : ["access", "acls", "delete"], { ...acl(), permission: "DENY" });
      await change("POST", removed ? ["access", "acls", "delete"] : ["access", "acls"], acl());
    },
  });
}
