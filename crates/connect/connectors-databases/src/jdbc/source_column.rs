//! What a source with `column.propagate.source.type` says about its columns.

use ottla_connect_data::Schema;

/// A property of the source's column, such as its `type`.
pub(super) fn source<'a>(schema: &'a Schema, what: &str) -> Option<&'a str> {
    schema.parameter(&format!("__debezium.source.column.{what}"))
}

/// The digits of a second that a column for dates and times needs.
pub(super) fn second_digits(schema: &Schema) -> u32 {
    let digits = source(schema, "scale").or_else(|| source(schema, "length"));
    let digits = digits.and_then(|digits| digits.parse().ok());
    digits.filter(|digits| (1..=6).contains(digits)).unwrap_or(6)
}
