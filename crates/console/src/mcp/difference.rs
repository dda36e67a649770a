//! What one version of a schema has that another lacks; no IO.
//!
//! The page marks lines within the whole text. A model gets only the changes, so each one names its place.

use std::collections::HashSet;

use serde_json::Value;

/// The parts of `schema` that `other` lacks. The order of fields does not count.
pub(super) fn only_in(schema: &str, other: &str) -> Vec<String> {
    let known: HashSet<String> = parts(other).into_iter().collect();
    parts(schema).into_iter().filter(|part| !known.contains(part)).collect()
}

fn parts(schema: &str) -> Vec<String> {
    let mut parts = Vec::new();
    match serde_json::from_str(schema) {
        Ok(json) => of_json("$", &json, &mut parts),
        Err(_) => of_protobuf(schema, &mut parts),
    }
    parts
}

/// `$.fields.total.type = "double"`
fn of_json(path: &str, value: &Value, parts: &mut Vec<String>) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            fields.iter().for_each(|(name, value)| of_json(&format!("{path}.{name}"), value, parts));
        }
        Value::Array(values) if values.iter().any(Value::is_object) => {
            for (index, value) in values.iter().enumerate() {
                let name = value["name"].as_str().map_or_else(|| index.to_string(), str::to_owned);
                of_json(&format!("{path}.{name}"), value, parts);
            }
        }
        other => parts.push(format!("{path} = {other}")),
    }
}

/// `message Order > double total = 2`
fn of_protobuf(schema: &str, parts: &mut Vec<String>) {
    let mut path: Vec<String> = Vec::new();
    for piece in schema.split_inclusive(['{', '}', ';']) {
        let words: Vec<&str> = piece.trim_end_matches(['{', '}', ';']).split_whitespace().collect();
        path.push(words.join(" "));
        if !words.is_empty() {
            parts.push(path.join(" > "));
        }
        let closed = match piece.as_bytes().last() {
            Some(b'{') => 0,
            Some(b'}') => 2,
            _ => 1,
        };
        path.truncate(path.len().saturating_sub(closed));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn avro_fields_are_compared_by_name() {
        let before = r#"{"fields":[{"name":"id","type":"int"}]}"#;
        let after = r#"{"fields":[{"name":"note","type":["null","string"]},{"name":"id","type":"int"}]}"#;
        assert_eq!(
            only_in(after, before),
            [r#"$.fields.note.name = "note""#, r#"$.fields.note.type = ["null","string"]"#]
        );
        assert!(only_in(before, after).is_empty());
    }

    #[test]
    fn protobuf_fields_name_their_message() {
        let before = "message A {\n  int32 id = 1;\n}\nmessage B {\n}\n";
        let after = "message A { } message B { int32  id = 1; }";
        assert_eq!(only_in(after, before), ["message B > int32 id = 1"]);
        assert_eq!(only_in(before, after), ["message A > int32 id = 1"]);
    }
}
