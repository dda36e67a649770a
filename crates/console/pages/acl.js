// ACLs in words.

/** @typedef {{principal: string, host: string, operation: string, permission: string, resource: string, name: string, pattern: string}} Acl */

/** Types of resources with the option of `ottla acls`. */
export const RESOURCES = /** @type {[string, string][]} */ ([
  ["TOPIC", "topic"],
  ["GROUP", "group"],
  ["CLUSTER", "cluster"],
  ["TRANSACTIONAL_ID", "transactional id"],
]);

/** The only name of the type CLUSTER. */
export const CLUSTER = "kafka-cluster";

export const OPERATIONS = ["READ", "WRITE", "DESCRIBE", "CREATE", "DELETE", "ALTER", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"];

/** @param {string} user */
export function principal(user) {
  return user.includes(":") ? user : `User:${user}`;
}

/**
 * Kafka's spelling in commands, such as `DescribeConfigs`.
 * @param {string} name
 */
export function spoken(name) {
  const words = name.toLowerCase().split("_");
  return words.map((word) => word[0].toUpperCase() + word.slice(1)).join("");
}

/** @param {Pick<Acl, "resource" | "name" | "pattern">} acl */
export function resourceOf({ resource, name, pattern }) {
  const type = RESOURCES.find(([known]) => known === resource)?.[1] ?? resource.toLowerCase();
  if (resource === "CLUSTER") return "the cluster";
  if (resource === "USER" && name.startsWith("Group:") && pattern !== "PREFIXED") return `team ${name.slice("Group:".length)}`;
  if (resource === "TOPIC" && name.startsWith("subject:")) return `${pattern === "PREFIXED" ? "each subject that begins with" : "subject"} ${name.slice("subject:".length)}`;
  if (pattern === "PREFIXED") return `each ${type} that begins with ${name}`;
  return name === "*" ? `each ${type}` : `${type} ${name}`;
}

/**
 * The members of a team are stored as ACLs.
 * @param {Acl} acl
 */
export function isMembership({ resource, name, operation, pattern }) {
  return resource === "USER" && operation === "READ" && pattern !== "PREFIXED" && name.startsWith("Group:");
}

/** @param {Acl} acl */
export function described(acl) {
  const may = acl.permission === "DENY" ? "may not" : "may";
  const from = acl.host === "*" ? "" : ` from ${acl.host}`;
  if (isMembership(acl)) return `${acl.principal} is ${acl.permission === "DENY" ? "not a" : "a"} member of ${resourceOf(acl)}${from}`;
  return `${acl.principal} ${may} ${acl.operation !== "ALL" ? spoken(acl.operation) : acl.permission === "DENY" ? "use" : "do everything to"} ${resourceOf(acl)}${from}`;
}
