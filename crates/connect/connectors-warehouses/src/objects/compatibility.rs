//! `schema.compatibility`: which records may stand in a file that has another schema, and what becomes of their values.

use std::sync::Arc;

use ottla_connect_data::{DataError, Field, Kind, Schema, Struct, Value};

/// Which schemas share a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Compatibility {
    /// Equal ones.
    None,
    /// A file takes records of its version and of older ones: `BACKWARD` and `FULL`.
    Older,
    /// A file takes records of its version and of newer ones: `FORWARD`.
    Newer,
}

impl Compatibility {
    /// Whether a file with this schema takes records of another one.
    pub(super) fn takes(self, file: &Schema, record: &Schema) -> bool {
        let (Some(file_version), Some(version)) = (file.version(), record.version()) else { return false };
        let is_in_order = match self {
            Self::None => false,
            Self::Older => version <= file_version,
            Self::Newer => version >= file_version,
        };
        is_in_order && are_compatible(record, file)
    }
}

/// Whether values of a schema have a form in another.
fn are_compatible(from: &Schema, to: &Schema) -> bool {
    if from.name() != to.name() || from.parameter("scale") != to.parameter("scale") {
        return false;
    }
    match (from.kind(), to.kind()) {
        (Kind::Array(from), Kind::Array(to)) => are_compatible(from, to),
        (Kind::Map(from_key, from), Kind::Map(to_key, to)) => {
            are_compatible(from_key, to_key) && are_compatible(from, to)
        }
        (Kind::Struct(_), Kind::Struct(fields)) => fields.iter().all(|field| match from.field(&field.name) {
            Some((_, from)) => are_compatible(from, &field.schema),
            None => field.schema.is_optional() || field.schema.default_value().is_some(),
        }),
        (from, to) => {
            from == to
                || matches!((from.numeric_rank(), to.numeric_rank()), (Some(from), Some(to)) if from < to)
        }
    }
}

/// The value in the form of another schema: fields that this lacks are left out, and new ones get their default.
pub(super) fn projected(value: &Value, to: &Arc<Schema>) -> Result<Value, DataError> {
    Ok(match (value, to.kind()) {
        (Value::Null, _) => match to.default_value() {
            Some(default) if !to.is_optional() => default.clone(),
            None if !to.is_optional() => {
                return Err(DataError::new(
                    "a value is null, but the field is not nullable and has no default in the file's schema",
                ));
            }
            _ => Value::Null,
        },
        (Value::Struct(row), Kind::Struct(fields)) => {
            let field = |field: &Field| match row.get(&field.name) {
                Some(value) => projected(value, &field.schema),
                None => Ok(field.schema.default_value().cloned().unwrap_or_default()),
            };
            Struct::new(Arc::clone(to), fields.iter().map(field).collect::<Result<_, _>>()?).into()
        }
        (Value::Array(values), Kind::Array(to)) => {
            Value::Array(values.iter().map(|value| projected(value, to)).collect::<Result<_, _>>()?)
        }
        (Value::Map(entries), Kind::Map(to_key, to)) => {
            let entry = |(key, value): &(Value, Value)| Ok((projected(key, to_key)?, projected(value, to)?));
            Value::Map(entries.iter().map(entry).collect::<Result<_, DataError>>()?)
        }
        (_, kind) => number(value, kind).unwrap_or_else(|| value.clone()),
    })
}

/// A number in a larger type.
fn number(value: &Value, kind: &Kind) -> Option<Value> {
    let float = match value {
        Value::Float32(number) => f64::from(*number),
        Value::Float64(number) => *number,
        _ => value.as_i64()? as f64,
    };
    Some(match kind {
        Kind::Int16 => i16::try_from(value.as_i64()?).ok()?.into(),
        Kind::Int32 => i32::try_from(value.as_i64()?).ok()?.into(),
        Kind::Int64 => value.as_i64()?.into(),
        Kind::Float32 => (float as f32).into(),
        Kind::Float64 => float.into(),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schema(version: i32, fields: &[(&'static str, Schema)]) -> Arc<Schema> {
        let fields = fields.iter().map(|(name, schema)| Field::new(*name, schema.clone()));
        Schema::of_fields(fields).named("row").versioned(version).shared()
    }

    fn versions() -> (Arc<Schema>, Arc<Schema>) {
        let old = schema(1, &[("id", Schema::new(Kind::Int32)), ("gone", Schema::new(Kind::String))]);
        let new = schema(
            2,
            &[
                ("id", Schema::new(Kind::Int64)),
                ("name", Schema::new(Kind::String).optional()),
                ("size", Schema::new(Kind::Int32).with_default(5_i32)),
            ],
        );
        (old, new)
    }

    #[test]
    fn file_takes_older_records_in_its_own_form() {
        let (old, new) = versions();
        assert!(Compatibility::Older.takes(&new, &old));
        assert!(!Compatibility::Older.takes(&old, &new));
        assert!(!Compatibility::None.takes(&new, &old));
        assert!(!Compatibility::Newer.takes(&old, &new), "an int64 is no int32");
        let row = Struct::new(old, vec![7_i32.into(), "x".into()]);
        let expected = Struct::new(new.clone(), vec![7_i64.into(), Value::Null, 5_i32.into()]);
        assert_eq!(projected(&row.into(), &new).unwrap(), expected.into());
    }

    #[test]
    fn newer_records_lose_new_fields() {
        let id = ("id", Schema::new(Kind::Int32));
        let old = schema(1, std::slice::from_ref(&id));
        let new = schema(2, &[id, ("name", Schema::new(Kind::String))]);
        assert!(Compatibility::Newer.takes(&old, &new));
        assert!(!Compatibility::Older.takes(&new, &old), "the old record lacks a required field");
        let row = Struct::new(new, vec![7_i32.into(), "x".into()]);
        assert_eq!(projected(&row.into(), &old).unwrap(), Struct::new(old, vec![7_i32.into()]).into());
    }

    #[test]
    fn schemas_without_versions_have_files_of_their_own() {
        let schema = |kind| Schema::new(kind);
        assert!(!Compatibility::Older.takes(&schema(Kind::Int64), &schema(Kind::Int32)));
    }
}
