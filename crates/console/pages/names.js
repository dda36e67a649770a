// The names by which users know the queries and groups that Ottla has named.

/**
 * The materialized view that a query maintains, if it is the query of one.
 * @param {string} id
 */
export function viewOf(id) {
  return /^MV_(.+)_[0-9a-f]{8}$/.exec(id)?.[1];
}

/**
 * What a group reads for, if it belongs to a view, a query or a model.
 * @param {string} id
 */
export function groupTitle(id) {
  const [, kind, name] = /^_confluent-ksql-.*?(query|model)_(.+)$/.exec(id) ?? [];
  if (!kind) return id;
  return viewOf(name) ? `View ${viewOf(name)}` : `${kind === "query" ? "Query" : "Model"} ${name}`;
}
