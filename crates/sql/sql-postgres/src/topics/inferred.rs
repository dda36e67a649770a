//! Writes the columns that were inferred from plain JSON as those of a `CREATE SOURCE`.

use indexmap::IndexMap;
use serde_json::Value;

use super::nested::Members;
use super::stored::read_kind;
use super::values::Kind;
use crate::dialect::RECORD_COLUMNS;
use crate::views::statement::quoted;

/// The columns of a topic, merged from several [stored layouts](super::StoredLayout).
#[derive(Debug, Default)]
pub(crate) struct InferredSource {
    /// Each with its kind, or with that of its items.
    columns: IndexMap<String, (Kind, bool)>,
    nested: Members,
}

impl InferredSource {
    /// `None` if no layout has fields, or if the columns come from schemas or from a declaration.
    pub(crate) fn of(layouts: impl Iterator<Item = Value>) -> Option<Self> {
        let mut source = Self::default();
        for layout in layouts {
            let is_field = |column: &&Value| column[2][0] == "field";
            let fields: Vec<&Value> =
                layout["columns"].as_array().into_iter().flatten().filter(is_field).collect();
            let has_schema =
                ["valueSchemas", "changes", "ignoresCase", "declared"].iter().any(|key| layout[key] == true);
            if has_schema || fields.iter().any(|column| column[3] == "stated") {
                return None;
            }

            for column in fields {
                source.add(column, &layout);
            }
            merge(&mut source.nested, layout["nested"].as_object().cloned().unwrap_or_default());
        }
        (!source.columns.is_empty()).then_some(source)
    }

    fn add(&mut self, column: &Value, layout: &Value) {
        let Some((name, kind)) = column[0].as_str().zip(read_kind(&column[1])) else { return };
        let is_taken = |other: &str| other != name && other.eq_ignore_ascii_case(name);
        if RECORD_COLUMNS.contains(&name) || self.columns.keys().any(|other| is_taken(other)) {
            return;
        }

        let found = read_kind(&layout["arrays"][name]).map_or((kind, false), |item| (item, true));
        let known = self.columns.entry(name.to_owned()).or_insert(found);
        // A later record has needed a wider type.
        if matches!((known.0, found.0), (Kind::Int | Kind::Long, Kind::Double | Kind::Decimal { .. })) {
            *known = found;
        }
    }

    /// What follows the name in the statement. It has the nested fields for which `is_used` is true.
    pub(crate) fn columns_text(&self, is_used: &dyn Fn(&str) -> bool) -> String {
        let column = |(name, (kind, is_array)): (&String, &(Kind, bool))| {
            let of_struct = self.nested.get(name).and_then(|members| struct_type(members, is_used));
            let plain = || format!("{}{}", type_name(*kind), if *is_array { "[]" } else { "" });
            format!("  {} {}", quoted(name), of_struct.unwrap_or_else(plain))
        };
        format!("(\n{}\n)", self.columns.iter().map(column).collect::<Vec<_>>().join(",\n"))
    }
}

fn merge(known: &mut Members, more: Members) {
    for (name, field) in more {
        match (known.get_mut(&name), field) {
            (Some(Value::Object(known)), Value::Object(more)) => merge(known, more),
            (Some(_), _) => {}
            (None, field) => _ = known.insert(name, field),
        }
    }
}

/// `None` for a value that is no object, or has no field in use.
fn struct_type(members: &Value, is_used: &dyn Fn(&str) -> bool) -> Option<String> {
    let field = |(name, field): (&String, &Value)| {
        let plain = || type_name(read_kind(field).unwrap_or(Kind::Json)).to_owned();
        format!("{} {}", quoted(name), struct_type(field, is_used).unwrap_or_else(plain))
    };

    let fields: Vec<String> =
        members.as_object()?.iter().filter(|(name, _)| is_used(name)).map(field).collect();
    (!fields.is_empty()).then(|| format!("STRUCT<{}>", fields.join(", ")))
}

/// A declared column does not widen, so a decimal gets no precision.
const fn type_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Bool => "boolean",
        Kind::Int => "integer",
        Kind::Long => "bigint",
        Kind::Double => "double precision",
        Kind::Decimal { .. } | Kind::Numeric => "numeric",
        Kind::Text => "text",
        Kind::Json | Kind::JsonText => "jsonb",
        Kind::Bytes => "bytea",
        Kind::Date => "date",
        Kind::Time { .. } => "time",
        Kind::Timestamp { .. } => "timestamp",
        Kind::Instant { .. } => "timestamptz",
        Kind::Interval => "interval",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn layout(amount: &str, nested: &Value) -> Value {
        let field = |name: &str, kind: &str| json!([name, kind, ["field", name], "guessed"]);
        let columns =
            [field("amount", amount), field("byUser", "json"), json!(["_key", "text", "key", "fixed"])];
        json!({"columns": columns, "nested": {"byUser": nested}})
    }

    #[test]
    fn layouts_are_merged_without_the_keys_of_maps() {
        let layouts = [
            layout("long", &json!({"total": "long"})),
            layout("double", &json!({"ann": "text", "at": "date"})),
        ];
        let source = InferredSource::of(layouts.into_iter()).unwrap();

        assert_eq!(
            source.columns_text(&|name| name != "ann"),
            "(\n  \"amount\" double precision,\n  \"byUser\" STRUCT<\"total\" bigint, \"at\" date>\n)"
        );
    }

    #[test]
    fn topic_with_schemas_needs_no_source() {
        let mut registered = layout("long", &Value::Null);
        registered["valueSchemas"] = true.into();
        assert!(InferredSource::of([registered].into_iter()).is_none());
    }
}
