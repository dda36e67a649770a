// The dialogs that create and verify a pipeline.

import { change, get } from "./api.js";
import { ottla } from "./command.js";
import { ask } from "./dialog.js";
import { button, failure, field, fill, h, plainTable, refresh, select } from "./dom.js";
import { number, plural } from "./format.js";
import { ownerChoice } from "./owner.js";

/**
 * @typedef {object} Comparison the result for one table
 * @property {string} topic
 * @property {string} state
 * @property {string} [cause]
 * @property {number} [rows]
 * @property {number} [differing]
 * @property {boolean} [is_counted] false if more rows may differ
 * @property {number} [changed_meanwhile]
 * @property {string[]} [inexact_columns]
 * @property {string[]} [losses]
 * @property {{fault: string, key: string}[]} [named]
 */

const POLL_MS = 500;

/** Shows the form; returns whether a pipeline was created. */
export async function askForPipeline() {
  const owner = await ownerChoice();
  const address = (/** @type {string} */ placeholder) => h("input", { required: true, autocomplete: "off", spellcheck: false, placeholder });
  const name = h("input", { name: "name", required: true, pattern: "[A-Za-z0-9_\\-]+" });
  const from = address("postgres://USER:PASSWORD@HOST/DATABASE");
  const to = address("clickhouse://USER:PASSWORD@HOST/DATABASE");
  const tables = h("input", { spellcheck: false, placeholder: "all" });
  const format = select([["json", "JSON"], ["avro", "Avro, which loads about twice as fast"]], "json");
  const report = h("div", { role: "status" });

  const send = (/** @type {boolean} */ isTrial) => {
    const [source, target] = [from.value.trim(), to.value.trim()];
    return change("POST", ["pipelines"], { name: name.value, from: source, to: target, tables: tables.value.trim(), format: format.value, isTrial }, owner.team());
  };
  const check = async () => {
    if (!name.form?.reportValidity()) return;
    fill(report, h("p", { class: "hint" }, "Checking…"));
    fill(report, await send(true).then((answer) => h("pre", null, answer.report), failure));
  };

  return ask({
    title: "Create a pipeline",
    body: [
      field("Name", name, "The names of the pipeline's topics begin with this name."),
      owner.field,
      field("Source", from, "PostgreSQL, MySQL, MariaDB or MongoDB."),
      field("Target", to, "Other URL schemes: iceberg+http, postgres, mysql, mariadb, snowflake, bigquery, redshift, opensearch+http and redis."),
      field("Tables", tables, "Names or regular expressions, separated by commas."),
      field("Topic format", format),
      h("p", null, button("Check both databases", check)),
      report,
    ],
    command: () => {
      const options = [["--from", withoutPassword(from.value) || "SOURCE"], ["--to", withoutPassword(to.value) || "TARGET"], ["--tables", tables.value.trim()]];
      return ottla("pipeline", "create", name.value || "NAME", ...options.filter(([, value]) => value).flat(), "--format", format.value, ...owner.options());
    },
    action: "Create",
    run: async () => {
      fill(report);
      await send(false);
    },
  });
}

/** @param {string} address */
function withoutPassword(address) {
  return address.trim().replace(/(:\/\/[^:/@]*:).*@/, "$1PASSWORD@");
}

/**
 * Has the worker compare each table of a pipeline with its source, and shows the results as they come.
 * @param {string} name
 * @param {string} sink
 */
export function verifyPipeline(name, sink) {
  const closed = new AbortController();
  const results = h("div", { role: "status" });
  const verify = async () => {
    start.disabled = true;
    try {
      await change("POST", ["connectors", sink, "verification"]);
      while (await showProgress(name, sink, results, closed.signal)) await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    } catch (error) {
      fill(results, failure(error));
    }
    start.disabled = false;
  };

  const start = button("Verify", verify, { class: "primary" });
  const dialog = h(
    "dialog",
    { close: () => (closed.abort(), dialog.remove()) },
    h("h2", null, `Verify ${name}`),
    h("p", null, "Verification reads all rows of each table in both databases and compares them. It changes nothing."),
    results,
    h("div", { class: "buttons" }, button("Close", () => dialog.close()), start),
  );
  document.body.append(dialog);
  dialog.showModal();
}

/**
 * Returns whether the comparison still runs.
 * @param {string} name
 * @param {string} connector
 * @param {HTMLElement} element
 * @param {AbortSignal} signal
 */
async function showProgress(name, connector, element, signal) {
  /** @type {{tables: Comparison[], running?: {topic: string, rows: number}}} */
  const { tables, running } = await get(["connectors", connector, "verification"], {}, signal);
  const titles = ["Table", "Result"].map((text) => h("th", { scope: "col" }, text));
  const rows = tables.map((table) => h("tr", null, h("td", null, table.topic.replace(`${name}.`, "")), h("td", null, resultOf(table))));
  const differs = tables.some((table) => table.state === "differs");

  refresh(
    element,
    rows.length > 0 && h("div", { class: "scroll" }, plainTable(titles, rows)),
    running?.topic ? h("p", { class: "hint" }, `${running.topic}: ${plural(running.rows, "row")} read…`) : h("p", null, `Done: ${plural(tables.length, "table")}.`),
    differs && h("p", { class: "hint" }, "To re-snapshot the tables that differ: ", h("code", null, ottla("pipeline", "verify", name, "--repair"))),
  );
  return Boolean(running?.topic);
}

/** @param {Comparison} table */
function resultOf({ state, cause, rows = 0, differing, is_counted, changed_meanwhile, inexact_columns, losses, named }) {
  const level = state === "differs" ? "bad" : state === "unknown" ? "warn" : null;
  let text = state === "unknown" ? `equal in the values that change events carry, ${plural(rows, "row")}` : `equal, ${plural(rows, "row")}`;
  if (differing) text = `differs in ${is_counted ? "" : "at least "}${number(differing)} of ${plural(rows, "row")}`;
  if (cause) text = `${state === "differs" ? "differs" : "not compared"}: ${cause}`;

  const notes = [
    changed_meanwhile && `Rows that changed during verification and were not compared: ${number(changed_meanwhile)}`,
    inexact_columns?.length && `Columns not compared exactly: ${inexact_columns.join(", ")}`,
    ...(losses ?? []),
    ...(named ?? []).map(({ fault, key }) => `${fault} ${key}`),
  ];
  return [h("span", { class: level }, text), ...notes.filter(Boolean).map((note) => h("div", null, h("small", null, note)))];
}
