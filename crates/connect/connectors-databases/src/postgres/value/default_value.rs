//! The defaults of columns, as far as Debezium reads them from their expressions.

use std::sync::Arc;

use bytestring::ByteString;
use ottla_connect_data::{Schema, Value};
use ottla_debezium::DecimalMode;

use super::super::types::Oid;
use super::kind::Kind;
use super::modes::Modes;

/// The types whose defaults stand in schemas, besides enums: bool, the integers, text, json, xml, floating-point numbers, char(n),
/// varchar, dates and times without zone, timestamptz, interval, bits, numeric, uuid, jsonb.
const SUPPORTED: [u32; 21] = [
    16, 20, 21, 23, 25, 114, 142, 700, 701, 1042, 1043, 1082, 1083, 1114, 1184, 1186, 1560, 1562, 1700, 2950,
    3802,
];

/// The default that a column's schema tells. `type_id` is the column's own type: domains have none.
pub(crate) fn default_value(
    expression: &str,
    type_id: Oid,
    kind: &Kind,
    schema: &Arc<Schema>,
    modes: &Modes,
) -> Option<Value> {
    let is_struct = *kind == Kind::VariableDecimal && modes.decimal == DecimalMode::Precise;
    if is_struct || expression.starts_with("NULL::") {
        return None;
    }
    if let Kind::Enum(_) = kind {
        return enum_default(expression);
    }
    if !SUPPORTED.contains(&type_id.0) {
        return None;
    }
    if is_computed(expression) {
        return Some(computed(kind, schema, modes));
    }
    let text = literal(expression).unwrap_or_else(|| expression.trim().to_owned());
    if !is_finite(&text)
        && matches!(kind, Kind::Decimal { .. } | Kind::VariableDecimal | Kind::ZonedTimestamp(_))
    {
        return None;
    }
    kind.value(&ByteString::from(text), schema, modes).ok()
}

/// A function's result is known only when a row is written: the zero of the type stands for it.
fn computed(kind: &Kind, schema: &Arc<Schema>, modes: &Modes) -> Value {
    match kind {
        Kind::Text(Some("io.debezium.data.Json")) => "{}".into(),
        Kind::Text(Some("io.debezium.data.Uuid")) => "00000000-0000-0000-0000-000000000000".into(),
        Kind::ZonedTimestamp(_) => {
            let epoch = ByteString::from_static("1970-01-01 00:00:00+00");
            kind.value(&epoch, schema, modes).unwrap_or_default()
        }
        _ => kind.zero(schema, modes),
    }
}

/// Debezium reads others for floating-point numbers and for times without zone only.
fn is_finite(text: &str) -> bool {
    !["nan", "infinity"].contains(&&*text.trim_start_matches('-').to_ascii_lowercase())
}

/// Whether it begins with a call, such as `now()` or `(random())::text`, or is a word such as `CURRENT_DATE`.
fn is_computed(expression: &str) -> bool {
    const WORDS: [&str; 5] =
        ["current_timestamp", "current_time", "current_date", "localtime", "localtimestamp"];
    let call = expression.strip_prefix('(').unwrap_or(expression);
    let name_length = call.find(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '.'));
    let is_call = name_length
        .is_some_and(|length| length > 0 && call[length..].starts_with('(') && call[length..].contains(')'));
    is_call || WORDS.iter().any(|word| expression.eq_ignore_ascii_case(word))
}

/// The first text in quotes.
fn literal(expression: &str) -> Option<String> {
    let (_, rest) = expression.split_once('\'')?;
    let mut text = String::new();
    let mut chars = rest.chars().peekable();
    while let Some(c) = chars.next() {
        if c == '\'' && chars.next_if_eq(&'\'').is_none() {
            return Some(text);
        }
        text.push(c);
    }
    None
}

/// `'ok'::mood`; Debezium leaves doubled quotes as they are.
fn enum_default(expression: &str) -> Option<Value> {
    let (value, _) = expression.rsplit_once("::")?;
    let value = value.strip_prefix('\'')?.strip_suffix('\'')?;
    Some(value.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(type_id: u32, kind: &Kind, expression: &str, expected: impl Into<Value>) {
        let modes = Modes::default();
        let schema = kind.schema(&modes).shared();
        let value = default_value(expression, Oid(type_id), kind, &schema, &modes);
        assert_eq!(value.unwrap_or_default(), expected.into(), "{expression}");
    }

    #[test]
    fn literals_are_read() {
        check(23, &Kind::Int32, "'-7'::integer", -7);
        check(23, &Kind::Int32, "5", 5);
        check(25, &Kind::Text(None), "'it''s'::text", "it's");
        check(16, &Kind::Boolean, "true", true);
        check(1560, &Kind::Bits(10), "'1000000001'::\"bit\"", vec![1, 2]);
    }

    #[test]
    fn functions_have_the_zero_of_their_type() {
        check(23, &Kind::Int32, "nextval('a_id_seq'::regclass)", 0);
        check(1082, &Kind::Date, "CURRENT_DATE", 0);
        check(1184, &Kind::ZonedTimestamp(6), "now()", "1970-01-01T00:00:00.000000Z");
    }

    #[test]
    fn what_cannot_be_read_is_no_default() {
        check(23, &Kind::Int32, "(1 + 1)", Value::Null);
        check(25, &Kind::Text(None), "NULL::text", Value::Null);
        check(26, &Kind::Int64, "'12'::oid", Value::Null);
        check(1700, &Kind::VariableDecimal, "'NaN'::numeric", Value::Null);
        check(1184, &Kind::ZonedTimestamp(6), "'infinity'::timestamp with time zone", Value::Null);
    }
}
