// Access reviews: who can use a resource, and what a user can do. A broker answers them.

import { CLUSTER, described, OPERATIONS, principal, resourceOf, RESOURCES, spoken } from "./acl.js";
import { get } from "./api.js";
import { button, field, fill, h, heading, Part, place, select } from "./dom.js";
import { downloadCsv } from "./download.js";
import { Table } from "./table.js";

/** @typedef {{isAllowed: boolean, isDoubtful: boolean, reason: string, acl: import("./acl.js").Acl | null, through: string | null, host: string}} Decision */
/** @typedef {Decision & {principal: string}} Holder */
/** @typedef {Decision & {resource: string, name: string, pattern: string, operations: string[], isAll: boolean}} Permission */

export const TOKEN_HINT = "More users may belong to groups through their SSO tokens. Only the identity provider can list those users.";

/** @param {Record<string, string>} query */
export function reviewPlace(query) {
  return place(["access", "review"], query);
}

export class ReviewPage extends Part {
  /** @param {URLSearchParams} parameters */
  constructor(parameters) {
    super();
    this.query = Object.fromEntries(parameters);
  }

  start() {
    const { query } = this;
    const shown = h("div");
    fill(this, heading("Access review"), resourceForm(query), userForm(query), shown);

    this.attempt(async () => {
      const answer = await get(["access", query.name ? "resource" : "principal"], query, this.leaving.signal);
      if (!answer.hasAcls) return fill(shown, h("p", null, "The cluster has no authorizer: all users have all permissions."));

      const isAboutOthers = Boolean(query.name || query.principal);
      fill(shown, query.name ? holders(query, answer.rows) : permissions(answer), answer.hasTokenGroups && isAboutOthers && h("p", { class: "hint" }, TOKEN_HINT));
    });
  }
}
customElements.define("review-page", ReviewPage);

/**
 * @param {string} action
 * @param {HTMLElement[]} fields
 * @param {() => Record<string, string>} query
 */
function form(action, fields, query) {
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    location.hash = reviewPlace(query());
  };
  return h("form", { class: "filter", submit }, fields, h("button", { type: "submit" }, action));
}

/** @param {Record<string, string>} query */
function resourceForm(query) {
  const operation = select(OPERATIONS.map((name) => [name, spoken(name)]), query.operation ?? "READ");
  const name = h("input", { name: "name", required: true, value: query.name });
  const change = () => {
    if (resource.value === "CLUSTER") name.value = CLUSTER;
  };
  const resource = select(RESOURCES, query.resource ?? "TOPIC", { change });

  const fields = [field("Operation", operation), field("Resource", resource), field("Name", name)];
  return form("Who can?", fields, () => ({ operation: operation.value, resource: resource.value, name: name.value.trim() }));
}

/** @param {Record<string, string>} query */
function userForm(query) {
  const user = h("input", { name: "user", placeholder: "you", value: query.principal });
  return form("What can they do?", [field("User, or Group:NAME", user)], () => ({ principal: user.value.trim() && principal(user.value.trim()) }));
}

/** @param {Decision} decision */
function result({ isAllowed, host }) {
  return `${isAllowed ? "allowed" : "denied"}${host === "*" ? "" : ` from ${host}`}`;
}

/** @param {Decision} decision */
function why({ acl, reason, through, isDoubtful }) {
  if (!acl) return reason;
  return `${described(acl)}${through ? ` (through ${through})` : ""}${isDoubtful ? " (the name is ambiguous and may refer to this user)" : ""}`;
}

/** @type {import("./table.js").Column<Decision>[]} */
const DECISION = [
  { title: "Result", cell: (row) => h("span", { class: row.isAllowed ? "well" : "bad" }, result(row)), value: result },
  { title: "Why", cell: why },
];

/**
 * @param {Record<string, string>} query
 * @param {Holder[]} rows
 */
function holders({ operation, resource, name }, rows) {
  const link = (/** @type {Holder} */ { principal }) => (principal === "User:*" ? "All other users" : h("a", { href: reviewPlace({ principal }) }, principal));
  /** @type {Table<Holder>} */
  const table = new Table([{ title: "Who", cell: link, value: (row) => row.principal }, ...DECISION], {
    id: (row) => `${row.principal} ${row.host}`,
    find: (row) => `${row.principal} ${why(row)}`,
    label: "users and groups",
    empty: "No user may do this.",
  });
  table.show(rows);

  const save = () => downloadCsv(`access-${name}`, [["who", "result", "why"], ...rows.map((row) => [row.principal, result(row), why(row)])]);
  return [h("h2", null, `${spoken(operation)} on ${resourceOf({ resource, name, pattern: "LITERAL" })}`), table.element, button("Export CSV", save)];
}

/**
 * @param {{principal: string, source: string, otherNames: string[], groups: string[], doubtfulGroups: string[], isSuperUser: boolean,
 *   isDisabled: boolean, allowsWithoutAcls: boolean, rows: Permission[]}} user
 */
function permissions(user) {
  const line = (/** @type {string} */ title, /** @type {string[]} */ names) => names.length > 0 && h("p", null, h("strong", null, `${title}: `), names.join(", "));
  const identity = [
    h("h2", null, user.principal),
    line("Source", [user.source]),
    line("Other names", user.otherNames),
    line("Groups", user.groups.length ? user.groups : ["none"]),
    line("Possible groups and former names (only Deny ACLs apply)", user.doubtfulGroups),
  ];
  if (user.isSuperUser) return [...identity, h("p", null, "This super user may do everything, except change the audit log.")];
  if (user.isDisabled) return [...identity, h("p", { class: "bad" }, "The account is disabled, expired or deleted in the directory.")];

  /** @type {import("./table.js").Column<Permission>[]} */
  const columns = [
    { title: "Resource", cell: resourceOf, value: resourceOf },
    { title: "Operations", cell: (row) => (row.isAll ? "All" : row.operations.map(spoken).join(", ")) },
    ...DECISION,
  ];
  const table = new Table(columns, { id: (row) => JSON.stringify(row), find: resourceOf, label: "permissions", empty: "No ACL applies to this user." });
  table.show(user.rows);
  return [...identity, table.element, h("p", { class: "hint" }, user.allowsWithoutAcls ? "Resources without ACLs are open to all users." : "Everything else is denied.")];
}
