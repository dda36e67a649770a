//! Events of changes, as sinks read them.

use ottla_connect_data::Value;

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
