//! The types of columns for JSON without a schema.

use ottla_columns::IsoTime;
use ottla_connect_data::{Kind, Schema, Value};

use super::change::Change;
use super::dialect::{ColumnType, Dialect};
use super::settings::Settings;
use super::text::{Form, Origin};

/// Whether fields of this change that have no schema get columns by their values. Debezium's events would get numbers for times.
pub(super) fn infers_types(settings: &Settings, change: &Change<'_>) -> bool {
    (settings.guesses_columns || !settings.vector_fields.is_empty()) && change.origin == Origin::Plain
}

/// The type of a new column for this value.
pub(super) fn column_type(settings: &Settings, value: &Value, is_key: bool) -> ColumnType {
    let is_postgres = settings.dialect == Dialect::Postgres;
    let is_exact = is_postgres && settings.guesses_columns;
    let is_instant = |text: &str| IsoTime::parse(text).is_some_and(|time| time.offset.is_some());
    let schema = match value {
        Value::Array(_) | Value::Map(_) => {
            return ColumnType::new(if is_postgres { "jsonb" } else { "json" }, Form::Json);
        }
        Value::Float64(_) if is_exact => return any_number(settings.dialect),
        Value::String(text) if is_exact && is_instant(text) => {
            Schema::new(Kind::String).named("io.debezium.time.ZonedTimestamp")
        }
        Value::Boolean(_) => Schema::new(Kind::Boolean),
        Value::Int64(_) => Schema::new(Kind::Int64),
        Value::Float64(_) => Schema::new(Kind::Float64),
        _ => Schema::new(Kind::String),
    };
    settings.dialect.column_type(&schema, settings, is_key)
}

/// The type that holds integers and fractions with all their digits.
pub(super) fn any_number(dialect: Dialect) -> ColumnType {
    ColumnType::new(
        if dialect == Dialect::Postgres { "numeric" } else { "decimal(65,30)" },
        Form::Number(None),
    )
}
