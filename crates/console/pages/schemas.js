// The schemas of the registry, their versions, and the changes between versions.

import { change, get } from "./api.js";
import { commandLine, ottla } from "./command.js";
import { ask } from "./dialog.js";
import { difference } from "./difference.js";
import { button, failure, field, fill, h, heading, Part, place, select } from "./dom.js";
import { pretty } from "./format.js";
import { Table } from "./table.js";

export class SchemasPage extends Part {
  start() {
    /** @type {Table<string>} */
    const table = new Table(
      [
        {
          title: "Subject",
          cell: (name) => h("a", { href: place(["schemas", name]) }, name),
          value: (name) => name,
        },
      ],
      {
        find: (name) => name,
        label: "subjects",
        empty: "No schemas are registered. Producers can register them, or you can register one here.",
      },
    );
    const rule = h("p", { class: "hint" });
    const register = async () => {
      const subject = await askForSchema("", "AVRO", "");
      if (subject) location.hash = place(["schemas", subject]);
    };
    fill(
      this,
      heading("Schemas", button("Register a schema", register, { class: "primary" })),
      rule,
      table.element,
    );
    this.attempt(async () => {
      const { subjects, compatibility } = await get(["schemas"], {}, this.leaving.signal);
      fill(
        rule,
        `Global compatibility level: ${compatibility}. A subject can override it.`,
      );
      table.show(subjects);
    });
  }
}
customElements.define("schemas-page", SchemasPage);

/** @typedef {{version: number, id: number, schemaType?: string, schema: string}} Schema */

export class SchemaPage extends Part {
  /** @param {string} subject */
  constructor(subject) {
    super();
    this.subject = subject;
  }

  start() {
    const { subject } = this;
    const body = h("div");
    /** @type {Schema | null} */
    let newest = null;
    const register = async () => {
      const isDone = await askForSchema(
        subject,
        newest?.schemaType ?? "AVRO",
        newest ? pretty(newest.schema) : "",
      );
      if (isDone) this.start();
    };
    fill(
      this,
      heading(
        subject,
        button("Register a version", register),
        button("Delete", () => this.delete(), { class: "danger" }),
      ),
      body,
    );
    this.attempt(async () => {
      const { versions, compatibility } = await get(["schemas", subject], {}, this.leaving.signal);
      /** @type {Map<string, Promise<Schema>>} */
      const known = new Map();
      const load = (/** @type {string} */ version) => {
        const loading = known.get(version) ?? get(["schemas", subject, version], {}, this.leaving.signal);
        known.set(version, loading);
        return loading;
      };
      const names = versions
        .toReversed()
        .map((/** @type {number} */ version) => [String(version), `Version ${version}`]);
      const last = names[0][0];
      newest = await load(last);
      const shown = select(names, last, { "aria-label": "Version", change: () => this.attempt(show) });
      const before = select([["", "nothing"], ...names], names[1]?.[0] ?? "", {
        "aria-label": "Compared with",
        change: () => this.attempt(show),
      });
      const text = h("div");
      const show = async () => {
        const schema = await load(shown.value);
        const older = before.value && before.value !== shown.value ? await load(before.value) : null;
        fill(
          text,
          h(
            "p",
            { class: "hint" },
            `${schema.schemaType ?? "AVRO"}, schema ID ${schema.id}, compatibility level ${compatibility}`,
          ),
          older
            ? [
                h("h3", null, `Changed since version ${older.version}`),
                difference(pretty(older.schema), pretty(schema.schema)),
              ]
            : null,
          h("h3", null, "Schema"),
          h("pre", { tabindex: 0 }, pretty(schema.schema)),
          commandLine(ottla("schema", "show", subject, schema.version)),
        );
      };
      fill(body, h("div", { class: "filter" }, field("Show", shown), field("Compared with", before)), text);
      await show();
    });
  }

  async delete() {
    const isDone = await ask({
      title: `Delete ${this.subject}`,
      body: [
        h(
          "p",
          null,
          "This deletes all versions of the subject. Messages that were produced with them can still be read by schema ID.",
        ),
      ],
      command: () => `curl -X DELETE http://localhost:8081/subjects/${encodeURIComponent(this.subject)}`,
      action: "Delete",
      isDangerous: true,
      run: async () => void (await change("DELETE", ["schemas", this.subject])),
    });
    if (isDone) location.hash = "#/schemas";
  }
}
customElements.define("schema-page", SchemaPage);

/**
 * Asks for a schema and registers it. Returns its subject, or an empty text if the user cancels.
 * @param {string} subject empty if the user chooses it
 * @param {string} type
 * @param {string} text
 */
async function askForSchema(subject, type, text) {
  const name = h("input", {
    value: subject,
    required: true,
    placeholder: "orders-value",
    readonly: subject !== "",
  });
  const kind = select(
    [
      ["AVRO", "Avro"],
      ["JSON", "JSON Schema"],
      ["PROTOBUF", "Protobuf"],
    ],
    type,
  );
  const schema = h("textarea", { rows: 14, spellcheck: "false", required: true });
  schema.value = text;
  const verdict = h("div", { role: "status" });
  const check = async () => {
    try {
      const answer = await change("POST", ["schemas", name.value], {
        type: kind.value,
        schema: schema.value,
        isTrial: true,
      });
      fill(
        verdict,
        answer.is_compatible
          ? h("p", { class: "well" }, "Compatible: this can be the next version.")
          : (answer.messages ?? ["The schema is not compatible."]).map(failure),
      );
    } catch (error) {
      fill(verdict, failure(error));
    }
  };
  const endings = { AVRO: "avsc", JSON: "json", PROTOBUF: "proto" };
  const isDone = await ask({
    title: subject ? `Register a version of ${subject}` : "Register a schema",
    body: [
      field("Subject", name, "The subject for the values of topic orders is orders-value."),
      field("Schema type", kind),
      field("Schema", schema),
      button("Check compatibility", check),
      verdict,
    ],
    command: () =>
      ottla(
        "schema",
        "register",
        name.value || "SUBJECT",
        `schema.${endings[/** @type {keyof typeof endings} */ (kind.value)]}`,
      ),
    action: "Register",
    run: async () =>
      void (await change("POST", ["schemas", name.value], { type: kind.value, schema: schema.value })),
  });
  return isDone ? name.value : "";
}
