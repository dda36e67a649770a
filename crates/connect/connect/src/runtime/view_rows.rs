//! The records of a materialized view with its types and its key. Their JSON shows neither, so the node's SQL server is asked.

use std::sync::Arc;

use ottla_columns::IsoTime;
use ottla_connect_core::VIEW_KEY;
use ottla_connect_data::topics::Settings;
use ottla_connect_data::{Field, Kind, Schema, SchemaAndValue, Value, logical};
use ottla_json::members;
use ottla_view_formats::{RowCodec, RowSchema};
use serde_json::{Value as Json, json};
use xxhash_rust::xxh3::xxh3_128;

use super::sink_keys::{Column, row};
use super::sql_types::{ANY_SCALE, JSON, Target, cast};

/// The key column of a view without one. It also stands for columns that may be null, which no primary key takes.
const ROW: &str = "_row";

/// A longer key becomes a hash, since databases limit the length of theirs.
const KEY_BYTES_MAX: usize = 200;

/// The decimal places to which SQL rounds a division.
const QUOTIENT_SCALE: u8 = 16;

const TIMESTAMP: &str = "io.debezium.time.MicroTimestamp";
const INSTANT: &str = "io.debezium.time.ZonedTimestamp";

/// The key that a sink gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ViewKeys {
    /// [`ROW`] with the text of the record's key.
    Text,
    /// The key columns, by which the sink replaces rows.
    Columns,
    /// The key columns. The user has chosen how to write rows.
    Chosen,
}

#[derive(Debug)]
pub(super) struct ViewRows {
    columns: Vec<Field>,
    codec: RowCodec,
    keys: ViewKeys,
    /// When the server was asked, in milliseconds. A later record may have other columns.
    pub(super) described_at: i64,
}

impl ViewKeys {
    pub(super) fn of(settings: &Settings, has_tables: bool) -> Self {
        let is_chosen = |(key, value): (&String, &String)| match key.as_str() {
            "insert.mode" | "primary.key.mode" | "pk.mode" | "delete.enabled" => true,
            "ottla.table.mode" => value.trim() != "auto",
            _ => key.ends_with("id-columns") || key.ends_with("upsertEnabled"),
        };
        match (settings.iter().any(is_chosen), has_tables) {
            (true, _) => Self::Chosen,
            (false, true) => Self::Text,
            (false, false) => Self::Columns,
        }
    }
}

/// A type in the shape of a view.
fn schema_of(kind: &Json, target: Target) -> Option<Schema> {
    let named = |name: &str| target.schema(&json!({ "type": name }));
    match kind.as_str() {
        Some("bool") => named("BOOLEAN"),
        Some("int2" | "int4") => named("INTEGER"),
        Some("int8") => named("BIGINT"),
        Some("float4" | "float8") => named("DOUBLE"),
        Some("date") => named("DATE"),
        Some("timestamp") => Some(Schema::new(Kind::Int64).named(TIMESTAMP).optional()),
        Some("timestamptz") => Some(Schema::new(Kind::String).named(INSTANT).optional()),
        Some(name) if name != "jsonb" => named("STRING"),
        _ if kind["numeric"].is_array() => {
            let digits = json!({ "precision": kind["numeric"][0], "scale": kind["numeric"][1] });
            target.schema(
                &json!({ "type": "DECIMAL", "parameters": (target != Target::Postgres).then_some(digits) }),
            )
        }
        _ if target == Target::Postgres => named("STRUCT"),
        _ => Some(Schema::new(Kind::String).named(JSON).optional()),
    }
}

/// `None` if the type cannot hold it exactly.
fn value_of(json: &str, schema: &Arc<Schema>) -> Option<Value> {
    let time = || IsoTime::parse(&members::text_of(json)?);
    Some(match (schema.name(), schema.kind()) {
        _ if json == "null" => Value::Null,
        (Some(JSON), _) => json.into(),
        (Some(logical::DECIMAL | ANY_SCALE), _) => cast(schema, &json.into())?,
        (Some(TIMESTAMP), _) => time()?.micros().into(),
        (Some(logical::DATE), _) => Value::Int32(time().filter(|time| !time.has_time)?.days()),
        (_, Kind::Boolean) => Value::Boolean(json.parse().ok()?),
        (_, Kind::Int32) => Value::Int32(json.parse().ok()?),
        (_, Kind::Int64) => Value::Int64(json.parse().ok()?),
        (_, Kind::Float64) => json.trim_matches('"').parse::<f64>().ok()?.into(),
        _ => Value::from(&*members::text_of(json)?),
    })
}

/// A row of the described view with its quotients, such as averages, as doubles. `None` if it has none.
pub(super) fn with_short_quotients(description: &Json, row: &[u8]) -> Option<String> {
    let columns = description["shape"]["columns"].as_array()?;
    let mut parts = Vec::new();
    let mut has_changed = false;
    members::each(str::from_utf8(row).ok()?, |name, json| {
        let is_quotient =
            columns.iter().any(|column| column[0] == *name && column[1]["numeric"][1] == QUOTIENT_SCALE);
        let short = json.parse::<f64>().ok().filter(|_| is_quotient).map(|number| format!("{number:?}"));
        has_changed |= short.as_ref().is_some_and(|short| short != json);
        parts.push(format!("{}:{}", Json::from(&*name), short.as_deref().unwrap_or(json)));
    })?;
    has_changed.then(|| format!("{{{}}}", parts.join(",")))
}

fn row_column(text: &str) -> Column {
    (Field::new(ROW, Schema::new(Kind::String)), text.into())
}

impl ViewRows {
    /// `None` unless this is the answer to `/views/describe` for a view.
    pub(super) fn of(description: &Json, target: Target, keys: ViewKeys, described_at: i64) -> Option<Self> {
        let field = |column: &Json| Some(Field::new(column[0].as_str()?, schema_of(&column[1], target)?));
        let columns = description["shape"]["columns"].as_array()?.iter().map(field).collect::<Option<_>>()?;

        Some(Self {
            columns,
            codec: RowCodec::new(&RowSchema::of_shape(&description["shape"])?),
            keys,
            described_at,
        })
    }

    /// The members of an object with their types. `None` if one does not fit, as before or after a change of the view.
    fn typed(&self, object: &[u8], is_row: bool) -> Option<Vec<Column>> {
        let mut found = Vec::new();
        members::each(str::from_utf8(object).ok()?, |name, json| found.push((name, json)))?;
        if let ([(name, json)], false) = (&found[..], is_row)
            && name == ROW
        {
            return Some(vec![row_column(&members::text_of(json)?)]);
        }

        let mut columns = Vec::new();
        for field in &self.columns {
            match found.iter().position(|(name, _)| **name == *field.name) {
                Some(index) => columns.push((field.clone(), value_of(found.remove(index).1, &field.schema)?)),
                // A view leaves out a `jsonb` that is null.
                None if is_row => columns.push((field.clone(), Value::Null)),
                None => {}
            }
        }
        found.is_empty().then_some(columns)
    }

    pub(super) fn value(&self, value: &[u8]) -> Option<SchemaAndValue> {
        Some(row(None, self.typed(self.codec.decode(value)?.as_bytes(), true)?))
    }

    /// The key, and the column that the value must get for it.
    pub(super) fn key(&self, object: &[u8]) -> Option<(SchemaAndValue, Vec<Column>)> {
        let columns = match self.keys {
            ViewKeys::Text if object.len() > KEY_BYTES_MAX => {
                vec![row_column(&format!("{:032x}", xxh3_128(object)))]
            }
            keys if keys == ViewKeys::Text || object == b"{}" => {
                vec![row_column(str::from_utf8(object).ok()?)]
            }
            _ => self.typed(object, false)?,
        };
        let added = if self.keys == ViewKeys::Text { columns.clone() } else { Vec::new() };
        Some((row((self.keys != ViewKeys::Chosen).then_some(VIEW_KEY), columns), added))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_quotients_become_doubles() {
        let view = json!({ "shape": { "columns": [["avg", { "numeric": [38, 16] }], ["sum", { "numeric": [38, 2] }]] } });
        let row = br#"{"avg":10.3333333333333333,"sum":12345678901234567890.12}"#;
        assert_eq!(
            with_short_quotients(&view, row).unwrap(),
            r#"{"avg":10.333333333333334,"sum":12345678901234567890.12}"#
        );
        assert_eq!(with_short_quotients(&Json::Null, row), None);
    }

    fn view(keys: ViewKeys) -> ViewRows {
        let columns =
            json!([["shop", "text"], ["day", "date"], ["mean", { "numeric": [37, 16] }], ["count", "int4"]]);
        ViewRows::of(&json!({ "shape": { "columns": columns } }), Target::Other, keys, 0).unwrap()
    }

    #[test]
    fn values_keep_their_digits_or_do_not_fit() {
        let view = view(ViewKeys::Text);
        let row = view
            .typed(br#"{"shop":null,"day":"1970-01-03","mean":10.3333333333333333,"count":3}"#, true)
            .unwrap();
        let mean = logical::decimal_value(&row[2].0.schema, "10.3333333333333333".parse().unwrap()).unwrap();
        assert_eq!(
            Vec::from_iter(row.into_iter().map(|(_, value)| value)),
            [Value::Null, Value::Int32(2), mean, Value::Int32(3)]
        );

        assert!(view.value(br#"{"count":1.5}"#).is_none() && view.value(br#"{"new":1}"#).is_none());
    }

    #[test]
    fn null_group_and_single_row_get_a_key() {
        let key = |keys, text: &str| {
            view(keys).key(text.as_bytes()).unwrap().0.value.as_struct().unwrap().get(ROW).cloned()
        };
        assert_eq!(key(ViewKeys::Text, r#"{"shop":null}"#), Some(r#"{"shop":null}"#.into()));
        assert_eq!(
            [key(ViewKeys::Chosen, "{}"), key(ViewKeys::Chosen, r#"{"shop":"a"}"#)],
            [Some("{}".into()), None]
        );
    }
}
