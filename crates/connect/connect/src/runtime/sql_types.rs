//! The types of a SQL result's columns, for sinks that create columns. JSON shows a date and a count as the same kind of number.

use std::sync::Arc;

use ottla_connect_core::GUESS_COLUMNS;
use ottla_connect_data::json::{JsonOptions, json_schema};
use ottla_connect_data::topics::Settings;
use ottla_connect_data::{Decimal, Field, Kind, Schema, SchemaAndValue, Struct, Value, logical};
use ottla_connect_formats::as_text;
use serde_json::Value as Json;

pub(super) const ANY_SCALE: &str = "io.debezium.data.VariableScaleDecimal";
pub(super) const JSON: &str = "io.debezium.data.Json";

/// Where a sink creates its columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    /// Debezium's sink gives it decimals of any scale, and keeps nested values as JSON.
    Postgres,
    Other,
}

impl Target {
    /// None unless the sink takes schemas, and would guess columns without one.
    pub(super) fn of(settings: &Settings) -> Option<Self> {
        let setting = |key: &str| settings.get(key).map_or("", |value| value.trim());
        let is_true = |key| setting(key).eq_ignore_ascii_case("true");
        let is_postgres = setting("connector.class").starts_with("io.debezium")
            && setting("connection.url").contains("postgresql:");
        (is_true(GUESS_COLUMNS.name) && is_true("value.converter.schemas.enable")).then_some(if is_postgres {
            Self::Postgres
        } else {
            Self::Other
        })
    }

    /// A member of `fields` in the answer to `DESCRIBE`.
    pub(super) fn field(self, field: &Json) -> Option<Field> {
        Some(Field::new(field["name"].as_str()?, self.schema(&field["schema"])?))
    }

    pub(super) fn schema(self, sql: &Json) -> Option<Schema> {
        let (member, digits) = (&sql["memberSchema"], &sql["parameters"]);
        let is_postgres = self == Self::Postgres;
        let is_nested = matches!(member["type"].as_str(), Some("ARRAY" | "MAP" | "STRUCT"));
        let schema = match sql["type"].as_str()? {
            "BOOLEAN" => Kind::Boolean.into(),
            "INTEGER" => Kind::Int32.into(),
            "BIGINT" => Kind::Int64.into(),
            "DOUBLE" => Kind::Float64.into(),
            "STRING" => Kind::String.into(),
            "BYTES" => Kind::Bytes.into(),
            "DATE" => logical::date(),
            "TIME" => logical::time(),
            "TIMESTAMP" => logical::timestamp(),
            "DECIMAL" if is_postgres && digits["scale"].is_null() => {
                let parts = [("scale", Kind::Int32), ("value", Kind::Bytes)];
                Schema::of_fields(parts.map(|(name, kind)| Field::new(name, Schema::new(kind))))
                    .named(ANY_SCALE)
            }
            // Without digits, it is what SQL writes into the schemas of the registry.
            "DECIMAL" => logical::decimal(digits["scale"].as_i64().unwrap_or(9).try_into().ok()?)
                .with_parameter(
                    "connect.decimal.precision",
                    digits["precision"].as_i64().unwrap_or(38).to_string(),
                ),
            "ARRAY" if !(is_postgres && is_nested) => Schema::array_of(self.schema(member)?),
            _ if is_postgres => {
                Schema::new(Kind::String).named(JSON).with_parameter("__debezium.source.column.type", "JSONB")
            }
            "MAP" => Schema::map_of(Schema::new(Kind::String), self.schema(member)?),
            _ => {
                let fields = sql["fields"].as_array()?.iter().map(|field| self.field(field));
                Schema::of_fields(fields.collect::<Option<Vec<_>>>()?)
            }
        };
        Some(schema.optional())
    }
}

/// A value of JSON as one of this type; none if the type cannot hold it exactly.
pub(super) fn cast(schema: &Arc<Schema>, value: &Value) -> Option<Value> {
    let text = || as_text(&SchemaAndValue::schemaless(value.clone())).ok();
    let read = |json: String| json_schema::read_value(&JsonOptions::default(), schema, &json.into()).ok();
    match (schema.name(), schema.kind(), value) {
        (_, _, Value::Null)
        | (_, Kind::Boolean, Value::Boolean(_))
        | (_, Kind::Int64, Value::Int64(_))
        | (_, Kind::Float64, Value::Float64(_))
        | (_, Kind::String, Value::String(_)) => Some(value.clone()),
        (_, Kind::Int32, Value::Int64(number)) => i32::try_from(*number).ok().map(Value::Int32),
        (Some(JSON), ..) => text().map(Value::from),
        (Some(logical::DECIMAL), ..) => logical::decimal_value(schema, text()?.parse().ok()?).ok(),
        (Some(ANY_SCALE), ..) => {
            let number: Decimal = text()?.parse().ok()?;
            let scale = number.scale().max(0);
            let parts = vec![Value::Int32(scale), number.with_scale(scale)?.unscaled().into()];
            Some(Struct::new(Arc::clone(schema), parts).into())
        }
        (_, Kind::Array(element), Value::Array(values)) => {
            values.iter().map(|value| cast(element, value)).collect::<Option<_>>().map(Value::Array)
        }
        (_, _, Value::String(text)) => read(Json::from(&**text).to_string()),
        _ => read(text()?),
    }
}
