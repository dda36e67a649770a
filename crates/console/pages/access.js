// Users, ACLs and quotas, and why a user may do something.

import { CLUSTER, described, isMembership, OPERATIONS, principal, resourceOf, RESOURCES, spoken } from "./acl.js";
import { change, get } from "./api.js";
import { ottla } from "./command.js";
import { ask } from "./dialog.js";
import { button, failure, field, fill, h, heading, Part, refresh, select } from "./dom.js";
import { bytes, number } from "./format.js";
import { Table } from "./table.js";

/** @typedef {import("./acl.js").Acl} Acl */
/** @typedef {{name: string, mechanisms: string[]}} User */
/** @typedef {{entity: Record<string, string | null>, values: Record<string, number>}} Quota */

/** What people give, and the operations that it takes. */
const RIGHTS = /** @type {[string, string][]} */ ([
  ["READ", "read"],
  ["WRITE", "write"],
  ["READ,WRITE", "read and write"],
  ["DESCRIBE", "describe"],
  ["ALL", "do everything"],
]);

const QUOTAS = /** @type {[string, string, (value: number) => string][]} */ ([
  ["producer_byte_rate", "Produce rate, in bytes per second", (value) => `${bytes(value)}/s in`],
  ["consumer_byte_rate", "Consume rate, in bytes per second", (value) => `${bytes(value)}/s out`],
  ["request_percentage", "Request time, in percent of one thread", (value) => `${number(value)} % of a thread`],
]);

export class AccessPage extends Part {
  start() {
    const problems = h("div");
    const notice = h("div");
    const load = async () => {
      const seen = await get(["access"], {}, this.leaving.signal);
      if (seen.failures.filter((/** @type {string} */ text) => text.includes("CLUSTER_AUTHORIZATION_FAILED")).length === 3) {
        // Empty tables would claim that there are no ACLs, users and quotas.
        location.replace("#/access/review");
        return;
      }

      refresh(problems, seen.failures.map(failure));
      const { superUsers, hasAcls, allowsWithoutAcls } = seen;
      refresh(
        notice,
        hasAcls ? null : h("p", { class: "hint" }, "The cluster has no authorizer: all users have all permissions."),
        superUsers?.length ? h("p", { class: "hint" }, `Super users: ${superUsers.join(", ")}.`) : null,
        hasAcls && allowsWithoutAcls ? h("p", { class: "hint" }, "Resources without ACLs are open to all users.") : null,
      );
      users.show(seen.users);
      acls.show(seen.acls);
      quotas.show(seen.quotas);
      refresh(names, seen.users.map((/** @type {User} */ { name }) => h("option", { value: name })));
    };
    const after = async (/** @type {Promise<boolean>} */ asked) => {
      if (await asked) await this.attempt(load);
    };
    const names = h("datalist", { id: "users" });
    const users = userTable(after);
    const acls = aclTable(after);
    const quotas = quotaTable(after);
    fill(
      this,
      heading(
        "Access",
        button("Give access", () => after(askForAccess()), { class: "primary" }),
        button("Create a user", () => after(askForPassword(""))),
        button("Set a quota", () => after(askForQuota({ entity: { user: "" }, values: {} }))),
      ),
      problems,
      notice,
      names,
      explainForm(),
      h("p", null, h("a", { href: "#/access/review" }, "Review who can use a topic, and what a user can do")),
      h("h2", null, "ACLs"),
      acls.element,
      h("h2", null, "Users with a password (SCRAM)"),
      users.element,
      h("h2", null, "Quotas"),
      quotas.element,
    );
    this.every(15000, load);
  }
}
customElements.define("access-page", AccessPage);

/** Asks whether a user may do something, and shows the ACL that decides. */
function explainForm() {
  const user = h("input", { required: true, list: "users", placeholder: "ann", "aria-label": "User" });
  const operation = select(
    OPERATIONS.map((name) => [name, name.toLowerCase().replaceAll("_", " ")]),
    "READ",
    { "aria-label": "Operation" },
  );
  const resource = select(RESOURCES, "TOPIC", { "aria-label": "Resource", change: () => showName() });
  const name = h("input", { required: true, placeholder: "orders", "aria-label": "Name" });
  const answer = h("div", { role: "status" });
  const showName = () => {
    name.hidden = resource.value === "CLUSTER";
    name.required = !name.hidden;
  };
  const submit = async (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    try {
      const explained = await get(["access", "explanation"], {
        principal: principal(user.value),
        operation: operation.value,
        resource: resource.value,
        name: name.hidden ? CLUSTER : name.value,
      });
      const { isAllowed } = explained;
      const verdict = isAllowed ? "Yes. " : isAllowed === false ? "No. " : "";
      fill(
        answer,
        h("p", null, h("strong", { class: isAllowed ? "well" : "bad" }, verdict), explained.reason),
        explained.acl ? h("p", null, h("code", null, described(explained.acl))) : null,
      );
    } catch (error) {
      fill(answer, failure(error));
    }
  };
  return h(
    "div",
    null,
    h(
      "form",
      { class: "filter", submit },
      h("span", null, "May"),
      user,
      operation,
      resource,
      name,
      h("button", { type: "submit" }, "Explain"),
    ),
    answer,
  );
}

/** @param {Acl} acl */
function userOf(acl) {
  const isNamesake = isMembership(acl) && acl.principal === acl.name;
  return isNamesake ? `the LDAP or SSO group ${acl.name.slice("Group:".length)}` : acl.principal.replace(/^User:/, "");
}

/** @param {(asked: Promise<boolean>) => void} after */
function aclTable(after) {
  /** @type {Table<Acl>} */
  return new Table(
    [
      { title: "User", cell: userOf, value: (acl) => acl.principal },
      {
        title: "Permission",
        cell: (acl) => (isMembership(acl) ? `${acl.permission === "ALLOW" ? "" : "not "}act as a member of` : mayOf(acl)),
        value: (acl) => acl.operation,
      },
      { title: "Resource", cell: resourceOf, value: (acl) => `${acl.resource} ${acl.name}` },
      { title: "Host", cell: (acl) => (acl.host === "*" ? "any host" : acl.host), value: (acl) => acl.host },
      { title: "", cell: (acl) => button("Delete", () => after(askToDelete(acl)), { class: "quiet" }) },
    ],
    {
      id: (acl) => JSON.stringify(acl),
      find: described,
      label: "ACLs",
      empty: "There are no ACLs.",
    },
  );
}

/** @param {(asked: Promise<boolean>) => void} after */
function userTable(after) {
  /** @type {Table<User>} */
  return new Table(
    [
      { title: "Name", cell: (user) => user.name, value: (user) => user.name },
      { title: "Mechanisms", cell: (user) => user.mechanisms.join(", ") },
      {
        title: "",
        cell: (user) => [
          button("New password", () => after(askForPassword(user.name)), { class: "quiet" }),
          " ",
          button("Delete", () => after(askToDeleteUser(user.name)), { class: "quiet" }),
        ],
      },
    ],
    { find: (user) => user.name, label: "users", empty: "There are no users with a password in the cluster." },
  );
}

/** @param {(asked: Promise<boolean>) => void} after */
function quotaTable(after) {
  /** @type {Table<Quota>} */
  return new Table(
    [
      { title: "Applies to", cell: entityOf, value: entityOf },
      {
        title: "Limit",
        cell: ({ values }) =>
          Object.entries(values)
            .map(([name, value]) => QUOTAS.find(([known]) => known === name)?.[2](value) ?? `${name} ${value}`)
            .join(", "),
      },
      { title: "", cell: (quota) => button("Change", () => after(askForQuota(quota)), { class: "quiet" }) },
    ],
    { label: "quotas", empty: "There are no quotas." },
  );
}

/** @param {Acl} acl */
function mayOf({ operation, permission }) {
  const isDenied = permission === "DENY";
  if (operation === "ALL") return isDenied ? h("span", { class: "bad" }, "do nothing") : "do everything";
  const name = operation.toLowerCase().replaceAll("_", " ");
  return isDenied ? h("span", { class: "bad" }, `not ${name}`) : name;
}

/** @param {Quota} quota */
function entityOf({ entity }) {
  const parts = Object.entries(entity);
  return parts.map(([part, name]) => `${part} ${name ?? "(default)"}`).join(", ");
}

/**
 * The words of `ottla acls` for ACLs that share everything but the operation.
 * @param {Acl} acl
 * @param {string[]} operations
 */
function words({ principal, host, permission, resource, name, pattern }, operations) {
  const verb = permission === "DENY" ? "deny" : "allow";
  const target = {
    TOPIC: ["--topic", name],
    GROUP: ["--group", name],
    CLUSTER: ["--cluster"],
    TRANSACTIONAL_ID: ["--transactional-id", name],
    DELEGATION_TOKEN: ["--delegation-token", name],
    USER: ["--user-principal", name],
  }[resource] ?? [resource, name];
  return [
    `--${verb}-principal`,
    principal,
    ...(host === "*" ? [] : [`--${verb}-host`, host]),
    ...operations.flatMap((operation) => ["--operation", spoken(operation)]),
    ...target,
    ...(pattern === "PREFIXED" ? ["--resource-pattern-type", "prefixed"] : []),
  ];
}

/**
 * Gives a user a right.
 * @param {string} [topic] the topic to begin with
 */
export function askForAccess(topic = "") {
  const user = h("input", { name: "user", required: true, list: "users", autocomplete: "off" });
  const right = select(RIGHTS, "READ");
  const resource = select(RESOURCES, "TOPIC", { change: () => showFields() });
  const name = h("input", { name: "name", required: true, value: topic });
  const isPrefix = h("input", { type: "checkbox" });
  const group = h("input", { name: "group", placeholder: "none" });
  const nameField = field("Name", name, "* matches all names.");
  const prefixField = h("label", { class: "check" }, isPrefix, "Match the name as a prefix");
  const groupField = field(
    "Consumer group prefix",
    group,
    "A consumer with a group.id also needs Read permission on its group.",
  );
  const showFields = () => {
    const isCluster = resource.value === "CLUSTER";
    for (const each of [nameField, prefixField]) each.hidden = isCluster;
    name.required = !isCluster;
    groupField.hidden = resource.value !== "TOPIC" || !right.value.includes("READ");
  };
  right.addEventListener("change", showFields);
  showFields();
  const chosen = () => {
    const acl = {
      principal: principal(user.value || "NAME"),
      host: "*",
      permission: "ALLOW",
      resource: resource.value,
      name: resource.value === "CLUSTER" ? CLUSTER : name.value,
      pattern: isPrefix.checked && resource.value !== "CLUSTER" ? "PREFIXED" : "LITERAL",
      operation: "",
    };
    const all = [{ acl, operations: right.value.split(",") }];
    if (!groupField.hidden && group.value)
      all.push({
        acl: { ...acl, resource: "GROUP", name: group.value, pattern: group.value === "*" ? "LITERAL" : "PREFIXED" },
        operations: ["READ"],
      });
    return all;
  };
  return ask({
    title: "Give access",
    body: [
      field("User", user),
      field("Permission", right),
      field("Resource", resource),
      nameField,
      prefixField,
      groupField,
    ],
    command: () =>
      chosen()
        .map(({ acl, operations }) => ottla("acls", "--add", ...words(acl, operations)))
        .join("\n"),
    action: "Give access",
    run: async () => {
      for (const { acl, operations } of chosen()) await change("POST", ["access", "acls"], { ...acl, operations });
    },
  });
}

/** @param {Acl} acl */
function askToDelete(acl) {
  return ask({
    title: "Delete this ACL?",
    body: [h("p", null, described(acl))],
    command: () => ottla("acls", "--remove", "--force", ...words(acl, [acl.operation])),
    action: "Delete",
    isDangerous: true,
    run: () => change("POST", ["access", "acls", "delete"], acl),
  });
}

/**
 * Creates a user, or changes the password.
 * @param {string} user empty for a new one
 */
function askForPassword(user) {
  const name = h("input", { name: "name", required: true, value: user, disabled: user !== "", autocomplete: "off" });
  const password = h("input", {
    name: "password",
    type: "password",
    required: true,
    autocomplete: "new-password",
  });
  return ask({
    title: user ? `A new password for ${user}` : "Create a user",
    body: [
      field("Name", name),
      field("Password", password, "For SCRAM-SHA-256 and SCRAM-SHA-512."),
      user ? null : h("p", { class: "hint" }, "If ACLs are enabled, a new user has no permissions until you give access."),
    ],
    command: () => {
      const added = "SCRAM-SHA-256=[password=SECRET],SCRAM-SHA-512=[password=SECRET]";
      const entity = ["--entity-type", "users", "--entity-name", name.value || "NAME"];
      return ottla("configs", "--alter", "--add-config", added, ...entity);
    },
    action: user ? "Change" : "Create",
    run: () => change("POST", ["access", "users"], { name: name.value, password: password.value }),
  });
}

/** @param {string} name */
function askToDeleteUser(name) {
  return ask({
    title: `Delete the user ${name}?`,
    body: [h("p", null, "Clients can no longer log in as this user. The user's ACLs and quotas are kept.")],
    command: () => {
      const removed = "SCRAM-SHA-256,SCRAM-SHA-512";
      return ottla("configs", "--alter", "--delete-config", removed, "--entity-type", "users", "--entity-name", name);
    },
    action: "Delete",
    isDangerous: true,
    run: () => change("DELETE", ["access", "users", name]),
  });
}

/** @param {Quota} quota */
function askForQuota({ entity, values }) {
  const isNew = Object.keys(values).length === 0;
  const user = h("input", { name: "user", list: "users", placeholder: "default for all users", autocomplete: "off" });
  const inputs = QUOTAS.map(([key]) =>
    h("input", { type: "number", min: 0, step: "any", placeholder: "no limit", value: values[key] }),
  );
  const chosen = () => (isNew ? { user: user.value || null } : entity);
  const wanted = () =>
    Object.fromEntries(
      QUOTAS.map(([key], index) => [key, inputs[index].value === "" ? null : Number(inputs[index].value)]),
    );
  /** Only values that change, since the cluster refuses to delete what is not there. */
  const changes = () =>
    Object.fromEntries(Object.entries(wanted()).filter(([key, value]) => value !== (values[key] ?? null)));
  return ask({
    title: isNew ? "Set a quota" : `Quota for ${entityOf({ entity, values })}`,
    body: [
      isNew ? field("User", user) : null,
      QUOTAS.map(([, title], index) => field(title, inputs[index])),
      h("p", { class: "hint" }, "The quota applies to each node separately."),
    ].flat(),
    command: () => {
      const types = { user: "users", "client-id": "clients", ip: "ips" };
      const target = Object.entries(chosen()).flatMap(([part, name]) => [
        "--entity-type",
        types[/** @type {"user" | "client-id" | "ip"} */ (part)],
        ...(name == null ? ["--entity-default"] : ["--entity-name", name]),
      ]);
      const entries = Object.entries(changes());
      const set = entries.flatMap(([key, value]) => (value == null ? [] : [`${key}=${value}`]));
      const unset = entries.flatMap(([key, value]) => (value == null ? [key] : []));
      const options = [
        ...(set.length ? ["--add-config", set.join(",")] : []),
        ...(unset.length ? ["--delete-config", unset.join(",")] : []),
      ];
      return options.length ? ottla("configs", "--alter", ...options, ...target) : "";
    },
    isReady: () => Object.keys(changes()).length > 0,
    action: "Set",
    run: () => change("POST", ["access", "quotas"], { entity: chosen(), values: changes() }),
  });
}
