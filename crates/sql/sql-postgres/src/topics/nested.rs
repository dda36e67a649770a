//! The fields within a JSON column, such as `data.qty`. Their types are declared, or guessed from a sample.

use std::sync::Arc;

use datafusion::arrow::array::AsArray;
use datafusion::logical_expr::ColumnarValue;
use ottla_columns::Shape;
use serde_json::{Map, Value};

use super::decode::member_of_any_case;
use super::stored::{kind_json, read_kind};
use super::values::{ColumnBuilder, Kind};
use crate::cells::postgres_type;
use crate::error::{QueryError, Result, code};
use crate::functions::call::of_arrays;
use crate::functions::{Context, Mark, Typed};
use crate::notices::Tally;

/// By name, the kind of a field, or the same map for an object.
pub(crate) type Members = Map<String, Value>;

/// `None` if the values are no objects.
pub(super) fn members_of(shape: &Shape) -> Option<Members> {
    let Shape::Object(fields) = &*shape.lenient() else { return None };
    let of_field = |shape: &Shape| match Kind::from(shape) {
        _ if let Some(members) = members_of(shape) => members.into(),
        // Unlike a column, a nested field does not widen, so it must take a later fraction.
        Kind::Long => kind_json(Kind::ANY_DECIMAL),
        kind => kind_json(kind),
    };
    Some(fields.iter().map(|(name, shape)| (name.clone(), of_field(shape))).collect())
}

/// Removes names at any depth. Those of a map are data, which a mask hides and a definition must not store.
pub(crate) fn retain(members: &mut Members, is_kept: &dyn Fn(&str) -> bool) {
    members.retain(|name, _| is_kept(name));
    members.values_mut().filter_map(Value::as_object_mut).for_each(|inner| retain(inner, is_kept));
}

impl Mark {
    pub(crate) fn of_members(field: &Value) -> Option<Self> {
        field.as_object().map(|members| Self::Nested(Arc::new(members.clone())))
    }

    /// The mark for the result of `->` or `->>` with a constant name.
    pub(crate) fn of_member(operator: &str, object: &Typed, name: &Typed) -> Option<Self> {
        let Self::Nested(members) = &object.mark else { return None };
        let (name, field) = members.get_key_value(name.literal_text()?)?;
        let cast = match (operator, read_kind(field)) {
            ("->", _) => return Self::of_members(field),
            ("->>", Some(Kind::Int | Kind::Long | Kind::Double | Kind::Decimal { .. })) => "numeric",
            ("->>", Some(Kind::Instant { .. })) => "timestamptz",
            _ => return None,
        };
        let warning = format!(
            "->> '{name}' returns text, so its values are ordered as text; write column.{name}, or cast it with ::{cast}"
        );
        Some(Self::Misordered(warning.into()))
    }
}

impl Context {
    /// A value that does not fit is null in a query, which warns. A view leaves its row out, and counts that.
    pub(crate) fn nested_field(&self, object: Typed, members: &Members, written: &str) -> Result<Typed> {
        let missing = || {
            QueryError::new(
                code::NO_COLUMN,
                format!(
                    "the field {written} is neither declared nor in the sampled records; ->> '{written}' reads it as text"
                ),
            )
        };
        let found = members
            .get_key_value(written)
            .or_else(|| members.iter().find(|(name, _)| name.eq_ignore_ascii_case(written)));
        let (name, field) = found.map(|(name, field)| (name.clone(), field)).ok_or_else(missing)?;

        let kind = read_kind(field).unwrap_or(Kind::Json);
        let function = format!(".{name}");
        let has_namesake = members.keys().any(|other| *other != name && other.eq_ignore_ascii_case(&name));
        let context = self.clone();
        let kernel = move |arguments: &[ColumnarValue], rows| {
            let data_type = kind.data_type(context.zone());
            let problem =
                || format!("values of the field {name} are not valid {}", postgres_type(&data_type));
            let mut values = ColumnBuilder::new(kind);
            let mut misfits = Tally::default();
            for object in arguments[0].to_array(rows)?.as_string::<i64>() {
                let find = if has_namesake { ottla_json::members::member } else { member_of_any_case };
                let json = object.and_then(|object| find(object, &name)).unwrap_or("null");
                match (values.push_json(json), context.is_view) {
                    (true, _) => {}
                    (false, true) => {
                        return Err(QueryError::new(
                            code::DATA,
                            format!("{}, such as {json:.40}", problem()),
                        ));
                    }
                    (false, false) => misfits.add(|| format!("{json:.40}")),
                }
            }

            context
                .notices
                .count(&mut misfits, || problem() + " and are read as null; use ->> to get their text");
            Ok(values.finish(&data_type)?)
        };

        let value = of_arrays(function, vec![object], kind.data_type(self.zone()), Box::new(kernel));
        Ok(Typed { mark: Mark::of_members(field).unwrap_or(Mark::None), ..value })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn members_have_the_kinds_of_their_values() {
        let mut members =
            members_of(&Shape::of(r#"{"qty": 1, "by": {"ann": true, "day": "2026-03-02"}}"#)).unwrap();
        retain(&mut members, &|name| name != "ann");
        assert_eq!(
            Value::from(members),
            json!({ "qty": kind_json(Kind::ANY_DECIMAL), "by": { "day": "date" } })
        );
    }
}
