//! Events of changes, as sinks read them.

use std::sync::Arc;

use ottla_connect_data::{Field, Schema, SchemaAndValue, Struct, Value};

/// A field of a struct or a map.
pub fn member<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    match value {
        Value::Struct(row) => row.get(name),
        Value::Map(entries) => {
            entries.iter().find(|(key, _)| key.as_str() == Some(name)).map(|(_, value)| value)
        }
        _ => None,
    }
}

/// The `op` of a value whose schema has this name; none if it is no event.
pub fn operation<'a>(name: Option<&str>, value: &'a Value) -> Option<&'a str> {
    match value {
        Value::Struct(_) if name.is_some_and(|name| !name.ends_with(".Envelope")) => None,
        // Without its name, an event is known by its parts.
        _ if member(value, "source").is_some() && member(value, "after").is_some() => {
            member(value, "op")?.as_str()
        }
        _ => None,
    }
}

/// The key and the event of a row without values, for the truncate of an empty table. A sink can make the table of them.
/// `key` has places in the row. None if the event has no schema for rows.
pub fn sample_row(truncate: &SchemaAndValue, key: &[usize]) -> Option<(SchemaAndValue, SchemaAndValue)> {
    let event = truncate.value.as_struct()?;
    let row = &event.schema().fields().iter().find(|field| field.name == "after")?.schema;
    let nulls =
        |schema: &Arc<Schema>| Struct::new(Arc::clone(schema), vec![Value::Null; schema.fields().len()]);
    row.fields().first()?;
    let value = |(field, value): (&Field, &Value)| match &*field.name {
        "after" => nulls(row).into(),
        "op" => "r".into(),
        _ => value.clone(),
    };
    let values = event.schema().fields().iter().zip(event.values()).map(value).collect();
    let fields = key.iter().filter_map(|place| row.fields().get(*place)).cloned();
    let name = row.name().unwrap_or_default().trim_end_matches("Value");
    let key_schema = Schema::of_fields(fields).named(format!("{name}Key")).shared();
    let key = if key.is_empty() {
        SchemaAndValue::null()
    } else {
        SchemaAndValue::new(Arc::clone(&key_schema), nulls(&key_schema))
    };
    Some((
        key,
        SchemaAndValue::new(Arc::clone(event.schema()), Struct::new(Arc::clone(event.schema()), values)),
    ))
}
