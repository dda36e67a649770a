//! Text operations on `jsonb`. PostgreSQL refuses them, but nested values were text in release 4a38489d.
//!
//! A value has two spellings: that of its record, such as `{"b":1,"a":2}`, and PostgreSQL's, `{"a": 2, "b": 1}`. Programs exist for both.

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::Expr;

use super::call::strict;
use super::{Context, Typed, json, missing, text};
use crate::cells::{Cell, JSONB};
use crate::error::{QueryError, Result, code};
use crate::settings::TypeRules;

/// How a user gets the earlier types.
pub(crate) const REMEDY: &str = "set query-types in ottla.legacy to keep the types of release 4a38489d";

/// The functions that test a text, besides `LIKE`.
const TESTS: [&str; 9] =
    ["~", "~*", "!~", "!~*", "^@", "regexp_like", "starts_with", "ends_with", "contains"];

impl Context {
    /// The text of a value as its record has it. A view takes equal values for the same one, so it gets PostgreSQL's spelling.
    pub(crate) fn recorded_text(&self, value: Typed) -> Result<Typed> {
        if self.is_view || value.data_type != JSONB {
            return self.cast(value, &DataType::Utf8);
        }
        Ok(strict("recorded_text", vec![value], DataType::Utf8, |a| text(a[0].str())))
    }

    /// A value in a place that needs a text. Only one spelling of `jsonb` can count there, so the user learns which.
    pub(crate) fn implicit_text(&self, value: Typed, place: &str) -> Result<Typed> {
        if value.data_type == JSONB {
            self.notices.add(format!(
                "{place} gets jsonb in PostgreSQL's text format, with sorted keys and added spaces; write ::text to confirm that. {REMEDY}"
            ));
        }
        self.cast(value, &DataType::Utf8)
    }

    /// Tests the text of a value. `jsonb` matches if one of its spellings does, and passes a negated test if neither does.
    pub(crate) fn test_text(
        &self,
        value: Typed,
        is_negated: bool,
        test: impl Fn(Typed) -> Result<Typed>,
    ) -> Result<Typed> {
        let printed = test(self.cast(value.clone(), &DataType::Utf8)?)?;
        if value.data_type != JSONB {
            return Ok(printed);
        }

        let recorded = test(self.recorded_text(value)?)?.expr;
        Ok(Typed::condition(if is_negated { recorded.and(printed.expr) } else { recorded.or(printed.expr) }))
    }

    /// The call of a function that tests the text of `jsonb`; `None` for any other call.
    pub(super) fn nested_test(&self, name: &str, arguments: &[Typed]) -> Result<Option<Typed>> {
        match arguments {
            [value, rest @ ..] if value.data_type == JSONB && TESTS.contains(&name) => {
                let test = |text| self.apply(name, [&[text], rest].concat());
                self.test_text(value.clone(), name.starts_with('!'), test).map(Some)
            }
            _ => Ok(None),
        }
    }

    /// Warns of a pattern for the spelling of a record, where the value has PostgreSQL's and so never matches.
    pub(crate) fn check_pattern(&self, value: &Typed, pattern: &Typed) {
        let pattern = pattern.literal_text().unwrap_or_default();
        let is_compact = pattern.split("\":").skip(1).any(|rest| !rest.starts_with([' ', '%', '_']));
        let is_cast = matches!(&value.expr, Expr::ScalarFunction(call) if call.name() == "cast");

        let advice = match value.data_type {
            DataType::Timestamp(..) if pattern.contains(['T', 'Z']) => {
                "a timestamp formatted as 2026-12-22 10:00:00+00, without T and Z; compare it with timestamps, or match _value ->> 'name'"
            }
            DataType::Utf8 if is_cast && is_compact => {
                "the text of jsonb with a space after each colon; without the cast, both spellings match"
            }
            _ => return,
        };
        self.notices.add(format!("LIKE gets {advice}. {REMEDY}"));
    }

    /// Turns `jsonb` into text beside a literal that is no JSON, as in `address <> ''`.
    pub(super) fn beside_plain_text(&self, values: Vec<Typed>) -> Result<Vec<Typed>> {
        let is_plain = |value: &Typed| {
            value.is_untyped() && value.literal_text().is_some_and(|text| !json::is_valid(text))
        };
        if !values.iter().any(|value| value.data_type == JSONB) || !values.iter().any(is_plain) {
            return Ok(values);
        }

        let error = QueryError::new(
            code::INVALID_TEXT,
            "invalid input syntax for type jsonb: a JSON string or number is used with a literal that is not valid JSON; use ->> to get its text",
        );
        let convert = |value: Typed| {
            if value.data_type == JSONB { self.nested_text(value, error.clone()) } else { Ok(value) }
        };
        values.into_iter().map(convert).collect()
    }

    /// The argument of `min` or `max`.
    pub(crate) fn ordered_text(&self, function: &str, value: &Typed) -> Result<Typed> {
        self.nested_text(value.clone(), missing(function, std::slice::from_ref(value)))
    }

    /// The text of an object or an array. Other values are an error, since the text `"Ulm"` is not `Ulm`, and `9` sorts after `10`.
    /// A view could report that only after its creation.
    fn nested_text(&self, value: Typed, error: QueryError) -> Result<Typed> {
        if self.is_view {
            return Err(error);
        }

        Ok(strict("nested_text", vec![value], DataType::Utf8, move |a| match a[0].str() {
            "null" => Ok(Cell::Null),
            nested if nested.starts_with(['{', '[']) => text(nested),
            _ => Err(error.clone()),
        }))
    }

    /// With legacy types, the parts of a text with JSON are text, too.
    pub(super) fn returns_text(&self, result: &str, arguments: &[Typed]) -> bool {
        result == "jsonb"
            && self.settings.type_rules() == TypeRules::Legacy
            && arguments.first().is_some_and(|value| value.data_type == DataType::Utf8)
    }
}
