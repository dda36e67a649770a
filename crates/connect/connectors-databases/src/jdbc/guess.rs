//! The types of columns for JSON without a schema.

use ottla_columns::IsoTime;
use ottla_connect_data::json::read_in_order;
use ottla_connect_data::{Kind, Schema, Value, logical};

use super::capacity::Capacity;
use super::change::Change;
use super::dialect::{ColumnType, Dialect};
use super::settings::Settings;
use super::table::Column;
use super::text::{Form, Origin};

/// Whether fields of this change that have no schema get columns by their values. Debezium's events would get numbers for times.
pub(super) fn infers_types(settings: &Settings, change: &Change<'_>) -> bool {
    (settings.guesses_columns || !settings.vector_fields.is_empty()) && change.origin == Origin::Plain
}

/// The type of a new column for this value.
pub(super) fn column_type(settings: &Settings, value: &Value, is_key: bool) -> ColumnType {
    let is_postgres = settings.dialect == Dialect::Postgres;
    let is_exact = is_postgres && settings.guesses_columns;
    let is_instant = |text: &str| IsoTime::guess(text).is_some_and(|time| time.offset.is_some());
    let schema = match value {
        Value::Array(_) | Value::Map(_) => {
            return ColumnType::new(if is_postgres { "jsonb" } else { "json" }, Form::Json);
        }
        Value::Float64(_) if is_exact => return any_number(settings.dialect),
        Value::String(text) if is_exact && is_instant(text) => {
            Schema::new(Kind::String).named("io.debezium.time.ZonedTimestamp")
        }
        Value::String(text) if is_exact && is_date(text) => logical::date(),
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

/// Whether a guessed column would refuse this value or make another one of it, as 1234 of the postcode "01234".
pub(super) fn needs_text(column: &Column, value: &Value) -> bool {
    match (&column.capacity, value) {
        // MySQL's booleans are small integers. A number for a time has its unit from the settings.
        (_, Value::Null)
        | (Capacity::Boolean | Capacity::Integer { max: 127, .. }, Value::Boolean(_))
        | (Capacity::Timestamp { .. }, Value::Int64(_)) => false,
        (Capacity::Boolean, _) => !matches!(value.as_str(), Some("true" | "false")),
        (Capacity::Date, _) => !value.as_str().is_some_and(is_date),
        (Capacity::Timestamp { is_zoned: true, .. }, _) => value.as_str().and_then(IsoTime::guess).is_none(),
        (Capacity::Other(_), Value::String(text)) if column.form == Form::Json => {
            !text.starts_with(['{', '[']) || read_in_order(text.as_bytes()).is_err()
        }
        (capacity, _) => capacity.is_number() && !is_number(value),
    }
}

/// Whether this is a number, or the text that a database prints for one. Producers send long numbers as text.
pub(super) fn is_number(value: &Value) -> bool {
    let Some(text) = value.as_str() else {
        return value.as_i64().is_some() || matches!(value, Value::Float32(_) | Value::Float64(_));
    };
    let digits = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, "0"));
    let are_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    are_digits(whole) && are_digits(fraction) && (whole == "0" || !whole.starts_with('0'))
}

/// PostgreSQL has no year 0.
fn is_date(text: &str) -> bool {
    text.len() == "2026-03-02".len() && !text.starts_with("0000") && IsoTime::parse(text).is_some()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_connect_data::vector::test_record;

    use super::*;
    use crate::jdbc::change::read;
    use crate::jdbc::creation::addition;
    use crate::jdbc::row::{Placed, place};
    use crate::jdbc::settings::test_settings;
    use crate::jdbc::table::{own_comment, test_table};

    /// What a record does to a table whose column `a` has the type that is guessed for `first`.
    fn changed(first: &'static str, record: &str, comment: String) -> String {
        let settings = test_settings(&[
            ("ottla.guess.columns", "true"),
            ("schema.evolution", "basic"),
            ("quote.identifiers", "true"),
        ]);
        let kind = column_type(&settings, &read_in_order(&first.into()).unwrap(), false);
        let mut table = test_table(&[("a", &kind.sql, kind.form, false)]);
        table.comment = comment;
        let record = test_record("1", record);
        let change = read(&settings, &record).unwrap().unwrap();
        match place(&settings, &Arc::new(table), &change, &mut Vec::new()).unwrap() {
            Placed::Row(_) => String::new(),
            Placed::Missing(names) => addition(&settings, &change, &names).unwrap(),
            Placed::Unfit(all) => all.into_iter().map(|one| one.kind.unwrap().sql).collect(),
        }
    }

    #[test]
    fn own_column_becomes_text_for_a_value_of_another_type() {
        let (time, date) = (r#""2026-03-02T05:30:00Z""#, r#""2026-03-02""#);
        for (first, later, expected) in [
            ("1", r#""01234""#, "text"),
            ("1", r#""A-1""#, "text"),
            ("1", "true", "text"),
            ("1.5", "[1]", "text"),
            ("true", r#""no""#, "text"),
            ("[]", r#""none""#, "text"),
            (time, r#""""#, "text"),
            (date, time, "text"),
            (date, "5", "text"),
            ("1", r#""19.99""#, "numeric"),
            ("1", r#""1234""#, ""),
            ("1", "null", ""),
            (time, time, ""),
            (date, date, ""),
        ] {
            let record = format!(r#"{{"a":{later}}}"#);
            assert_eq!(changed(first, &record, own_comment(None)), expected, "{first} {later}");
        }
        assert_eq!(changed("1", r#"{"a":"A-1"}"#, String::new()), "", "the user's table stays");
    }

    #[test]
    fn empty_list_date_and_name_in_capitals_get_columns() {
        for (record, column) in [
            (r#"{"a":1,"items":[]}"#, r#""items" jsonb"#),
            (r#"{"a":1,"day":"2026-03-02"}"#, r#""day" date"#),
            (r#"{"a":5,"A":6}"#, r#""A" bigint"#),
        ] {
            let statement = changed("1", record, own_comment(None));
            assert!(statement.ends_with(column), "{record}: {statement}");
        }
    }
}
