//! Checks whether the default values of fields match their types.

use super::{Avro, Kind};
use crate::json::Json;
use crate::schema::InvalidSchema;

/// Steps for all defaults of a schema. A record whose default contains itself would need infinitely many.
const STEPS_MAX: usize = 1_000_000;

/// How deeply the defaults of records may depend on the defaults of their fields.
const DEPTH_MAX: usize = 600;

pub(crate) fn check(schema: &Avro) -> Result<(), InvalidSchema> {
    let mut steps = 0;
    for id in schema.referenced..schema.types.len() {
        let Kind::Record { named, fields, .. } = &schema.types[id].kind else { continue };
        for field in fields {
            let Some(default) = &field.default else { continue };
            if !fits(schema, field.schema, default, &mut steps, 0) {
                let mut shown = default.to_string();
                shown.truncate(shown.floor_char_boundary(100));
                return Err(InvalidSchema::new(format!(
                    "the default {shown} of the field '{}' of '{}' does not fit its type '{}'",
                    field.name,
                    named.name.full(),
                    schema.types[field.schema].kind.word(),
                )));
            }
        }
    }
    Ok(())
}

fn fits(schema: &Avro, id: usize, value: &Json, steps: &mut usize, depth: usize) -> bool {
    *steps += 1;
    if *steps > STEPS_MAX || depth > DEPTH_MAX {
        return false;
    }
    match &schema.types[id].kind {
        Kind::Null => *value == Json::Null,
        Kind::Boolean => matches!(value, Json::Bool(_)),
        Kind::Int => matches!(value, Json::Number(text) if text.parse::<i32>().is_ok()),
        Kind::Long => matches!(value, Json::Number(text) if text.parse::<i64>().is_ok()),
        Kind::Float | Kind::Double => matches!(value, Json::Number(_)),
        Kind::Bytes | Kind::String | Kind::Enum { .. } | Kind::Fixed { .. } => value.as_str().is_some(),
        Kind::Array(items) => value
            .as_array()
            .is_some_and(|values| values.iter().all(|value| fits(schema, *items, value, steps, depth + 1))),
        Kind::Map(values) => value.as_object().is_some_and(|entries| {
            entries.values().all(|value| fits(schema, *values, value, steps, depth + 1))
        }),
        Kind::Union(branches) => branches.iter().any(|branch| fits(schema, *branch, value, steps, depth + 1)),
        Kind::Record { fields, .. } => value.as_object().is_some_and(|entries| {
            fields.iter().all(|field| {
                let value = entries.get(&field.name).or(field.default.as_ref());
                value.is_some_and(|value| fits(schema, field.schema, value, steps, depth + 1))
            })
        }),
    }
}
