//! JSON Schemas for answers of a type. They use only what all providers support in their strict modes.

use serde_json::{Map, Value as Json, json};

use crate::types::SqlType;

/// The schema of a type.
pub(super) fn of(sql_type: &SqlType) -> Json {
    match sql_type {
        SqlType::Boolean => json!({ "type": "boolean" }),
        SqlType::Integer | SqlType::Bigint => json!({ "type": "integer" }),
        SqlType::Double | SqlType::Decimal { .. } | SqlType::Numeric => json!({ "type": "number" }),
        SqlType::Array(item) => json!({ "type": "array", "items": of(item) }),
        SqlType::Struct(fields) => {
            let names: Vec<&String> = fields.iter().map(|(name, _)| name).collect();
            // With null, a model need not invent what the text does not say.
            let property = |(name, field): &(String, SqlType)| {
                (name.clone(), json!({ "anyOf": [of(field), { "type": "null" }] }))
            };
            let properties: Map<_, _> = fields.iter().map(property).collect();
            json!({ "type": "object", "properties": properties, "required": names, "additionalProperties": false })
        }
        _ => json!({ "type": "string" }),
    }
}

/// The number of fields of a type, with those of nested types.
pub(super) fn fields(sql_type: &SqlType) -> usize {
    match sql_type {
        SqlType::Array(item) => fields(item),
        SqlType::Struct(members) => members.iter().map(|(_, member)| 1 + fields(member)).sum(),
        _ => 0,
    }
}
