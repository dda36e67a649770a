//! What a record does to which point.

use std::sync::Arc;

use ottla_connect_data::json::{DecimalFormat, JsonConverter, JsonOptions};
use ottla_connect_data::vector::{check_key, is_absent, list_text, numbers};
use ottla_connect_data::{Kind, Record, Schema, SchemaAndValue, Value};
use ottla_debezium::envelope::{member, operation};
use ottla_debezium::unavailable::{FULL_IDENTITY, Placeholder};
use serde_json::Value as Json;

use super::collection::VectorField;
use super::id::PointId;
use super::keys::{KEY_FIELD, VECTOR_FIELDS};

/// `qdrant.record.format`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Point,
    Row,
}

/// A change of a point.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Change {
    pub(super) collection: String,
    pub(super) id: PointId,
    /// Its vectors, and its payload as JSON; none if it is deleted.
    pub(super) content: Option<(Vectors, String)>,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Vectors {
    /// Those of a row, one for each of [`Reader::fields`].
    Fields(Vec<Option<Vec<f32>>>),
    /// Those of a point, as requests have them.
    Json(String),
}

/// Reads records as the settings say.
pub(super) struct Reader {
    pub(super) format: Format,
    pub(super) collection: Option<String>,
    pub(super) fields: Vec<VectorField>,
    pub(super) key_field: String,
    pub(super) placeholder: Placeholder,
    pub(super) converter: JsonConverter,
}

/// A field of a struct or a map.
struct Member<'a> {
    name: &'a str,
    schema: Option<&'a Arc<Schema>>,
    value: &'a Value,
}

impl Reader {
    pub(super) fn converter() -> Result<JsonConverter, String> {
        let options = JsonOptions {
            schemas_enable: false,
            decimal_format: DecimalFormat::Numeric,
            replace_null_with_default: false,
            ..JsonOptions::default()
        };
        JsonConverter::new(options).map_err(|error| error.to_string())
    }

    /// The collection of a topic; none if each record names its own.
    pub(super) fn collection_of(&self, topic: &str) -> Option<String> {
        match (&self.collection, self.format) {
            (Some(name), _) => Some(name.replace("${topic}", topic)),
            (None, Format::Row) => Some(topic.to_owned()),
            (None, Format::Point) => None,
        }
    }

    /// The change that a record asks for, or why it is refused.
    pub(super) fn read(&mut self, record: &Record) -> Result<Change, String> {
        match self.format {
            Format::Point => self.point(record),
            Format::Row => self.row(record),
        }
    }

    fn row(&mut self, record: &Record) -> Result<Change, String> {
        if record.value.value.as_str().is_some() {
            return Err(NO_FIELDS.to_owned());
        }
        let (id, key) = self.key(&record.key)?;
        let collection = self.collection_of(&record.topic).unwrap_or_default();
        let SchemaAndValue { schema, value } = &record.value;
        let (schema, row) = match operation(schema.as_deref().and_then(Schema::name), value) {
            None => (schema.as_ref(), value),
            Some("c" | "u" | "r") => (None, member(value, "after").unwrap_or(value)),
            Some("d") => (None, &Value::Null),
            Some(other) => return Err(format!("the sink does not support events with op={other}")),
        };
        if row.is_null() {
            return Ok(Change { collection, id, content: None });
        }
        if let Some(field) = self.placeholder.fields(row).first() {
            return Err(format!(
                "the source has not sent the unchanged value of '{field}', and the point would lose it: {FULL_IDENTITY}"
            ));
        }
        let mut members = members(schema, row).ok_or(NO_FIELDS)?;
        let found: Vec<_> =
            self.fields.iter().map(|wanted| vector(&members, &wanted.field)).collect::<Result<_, _>>()?;
        let (names, vectors): (Vec<_>, Vec<_>) = found.into_iter().unzip();
        members.retain(|member| !names.contains(&member.name));
        let mut payload = format!("{{{}:{key}", Json::from(&*self.key_field));
        for Member { name, schema, value } in members {
            let json = self.json(schema, value)?;
            if name != self.key_field {
                payload += &format!(",{}:{json}", Json::from(name));
            } else if json.trim_matches('"') != key.trim_matches('"') {
                return Err(format!(
                    "the record's key would overwrite the payload field '{name}': set {KEY_FIELD} to another name"
                ));
            }
        }
        Ok(Change { collection, id, content: Some((Vectors::Fields(vectors), payload + "}")) })
    }

    /// The id for a key, and the key as JSON. A key with one field counts as the value of that.
    fn key(&mut self, key: &SchemaAndValue) -> Result<(PointId, String), String> {
        let (schema, value) = match members(key.schema.as_ref(), &key.value) {
            None => (key.schema.as_ref(), &key.value),
            Some(members) if members.len() == 1 => (members[0].schema, members[0].value),
            Some(mut members) => {
                // Converters differ in the order of fields.
                members.sort_by_key(|member| member.name);
                let json = self.object(&members, Self::json)?;
                return Ok((PointId::hashed(json.as_bytes()), json));
            }
        };
        if value.is_null() {
            return Err("the record has no key, which identifies its point: add a key, for example with the transform ValueToKey".to_owned());
        }
        check_key(value)?;
        let json = self.json(schema, value)?;
        let id =
            PointId::of(value).unwrap_or_else(|| PointId::hashed(value.as_str().unwrap_or(&json).as_bytes()));
        Ok((id, json))
    }

    /// A record in the format of Qdrant's connector. The key of a tombstone has the id and the collection.
    fn point(&mut self, record: &Record) -> Result<Change, String> {
        let is_deleted = record.value.value.is_null();
        let (part, content) = if is_deleted { ("key", &record.key) } else { ("value", &record.value) };
        let members = members(content.schema.as_ref(), &content.value).unwrap_or_default();
        let find = |name: &str| members.iter().find(|member| member.name == name && !member.value.is_null());
        let id = find("id").and_then(|id| PointId::of(id.value)).ok_or_else(|| {
            format!("the record's {part} requires a field id with an unsigned number or a UUID; plain rows require qdrant.record.format=row")
        })?;
        let named = find("collection_name").and_then(|name| name.value.as_str());
        let named = named.filter(|name| !matches!(*name, "" | "." | "..")).map(str::to_owned);
        let collection = self.collection_of(&record.topic).or(named).ok_or_else(|| {
            format!(
                "the record's {part} has no collection_name: add that field, or set qdrant.collection.name"
            )
        })?;
        if is_deleted {
            return Ok(Change { collection, id, content: None });
        }
        let vectors = match find("vector") {
            None => "{}".to_owned(),
            Some(vector) => match self::members(vector.schema, vector.value) {
                None => self.vector_json(vector.schema, vector.value)?,
                Some(mut named) => {
                    named.retain(|vector| !vector.value.is_null());
                    self.object(&named, Self::vector_json)?
                }
            },
        };
        let payload = find("payload").map(|payload| self.json(payload.schema, payload.value)).transpose()?;
        let payload = payload.unwrap_or_else(|| "{}".to_owned());
        if !payload.starts_with('{') {
            return Err("the record's payload has no fields: it must be a struct or a JSON object".to_owned());
        }
        Ok(Change { collection, id, content: Some((Vectors::Json(vectors), payload)) })
    }

    /// A dense vector, a list of them, or a sparse one. Other objects would make the server ask a model that the record chooses.
    fn vector_json(&mut self, schema: Option<&Arc<Schema>>, value: &Value) -> Result<String, String> {
        let dense =
            |value: &Value| match value {
                Value::Array(values) => Ok(list_text(&numbers(values)?)),
                _ => Err("a vector must be a list of numbers, a list of such lists, or indices and values"
                    .to_owned()),
            };
        let indices = members(schema, value).into_iter().flatten().find(|member| member.name == "indices");
        match (value, indices, member(value, "values")) {
            (Value::Array(rows), ..) if matches!(rows.first(), Some(Value::Array(_))) => {
                Ok(format!("[{}]", rows.iter().map(dense).collect::<Result<Vec<_>, String>>()?.join(",")))
            }
            (_, Some(indices), Some(values)) => {
                let indices = self.json(indices.schema, indices.value)?;
                Ok(format!("{{\"indices\":{indices},\"values\":{}}}", dense(values)?))
            }
            _ => dense(value),
        }
    }

    fn object(
        &mut self,
        members: &[Member<'_>],
        write: impl Fn(&mut Self, Option<&Arc<Schema>>, &Value) -> Result<String, String>,
    ) -> Result<String, String> {
        let mut written = Vec::new();
        for Member { name, schema, value } in members {
            written.push(format!("{}:{}", Json::from(*name), write(self, *schema, value)?));
        }
        Ok(format!("{{{}}}", written.join(",")))
    }

    fn json(&mut self, schema: Option<&Arc<Schema>>, value: &Value) -> Result<String, String> {
        let written = self.converter.write(schema, value).map_err(|error| error.to_string())?;
        Ok(written.map_or_else(|| "null".to_owned(), |json| String::from_utf8_lossy(&json).into_owned()))
    }
}

const NO_FIELDS: &str = "the record has no fields: it must be a struct or a JSON object, and value.converter must match its format. For \
    lines of text, read a SQL view that adds a vector to each line";

/// The fields of a value; none if it has none with names.
fn members<'a>(schema: Option<&'a Arc<Schema>>, value: &'a Value) -> Option<Vec<Member<'a>>> {
    match value {
        Value::Struct(row) => {
            let all = row.schema().fields().iter().zip(row.values());
            Some(
                all.map(|(field, value)| Member { name: &field.name, schema: Some(&field.schema), value })
                    .collect(),
            )
        }
        Value::Map(entries) => {
            let schema = match schema.map(|schema| schema.kind()) {
                Some(Kind::Map(_, value)) => Some(value),
                _ => None,
            };
            entries.iter().map(|(name, value)| Some(Member { name: name.as_str()?, schema, value })).collect()
        }
        _ => None,
    }
}

/// The name of a vector's field as the row spells it, and its numbers.
fn vector<'a>(members: &[Member<'a>], field: &str) -> Result<(&'a str, Option<Vec<f32>>), String> {
    let exact = members.iter().find(|member| member.name == field);
    let Member { name, value, .. } =
        exact.or_else(|| members.iter().find(|member| member.name.eq_ignore_ascii_case(field))).ok_or_else(|| {
            format!("the record has no field '{field}': check {VECTOR_FIELDS}, or send null for a point without this vector")
        })?;
    match value {
        _ if is_absent(value) => Ok((name, None)),
        Value::Array(values) => {
            Ok((name, Some(numbers(values).map_err(|problem| format!("field '{name}': {problem}"))?)))
        }
        _ => Err(format!("field '{name}' is not a list of numbers: send a vector, or check {VECTOR_FIELDS}")),
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use ottla_connect_data::vector::test_record;

    use super::*;
    use crate::qdrant::keys::FORMAT;
    use crate::qdrant::settings::test_reader;

    const ROWS: &[(&str, &str)] = &[(FORMAT, "row"), (VECTOR_FIELDS, "v")];

    fn shown(settings: &[(&str, &str)], records: &[(&str, &str)]) -> String {
        let mut reader = test_reader(settings).unwrap();
        let line = |(key, value): &(&str, &str)| match reader.read(&test_record(key, value).record) {
            Err(cause) => format!("{}\n", cause.split(": ").next().unwrap()),
            Ok(Change { collection, id, content }) => {
                let content = match content {
                    None => "deleted".to_owned(),
                    Some((Vectors::Fields(vectors), payload)) => format!("{vectors:?} {payload}"),
                    Some((Vectors::Json(vectors), payload)) => format!("{vectors} {payload}"),
                };
                format!("{collection} {} {content}\n", id.json())
            }
        };
        records.iter().map(line).collect()
    }

    #[test]
    fn keys_become_numbers_or_uuids() {
        let uuid = r#""550E8400-e29b-41d4-a716-446655440000""#;
        let keys =
            ["7", r#""7""#, r#"{"id":7}"#, r#""18446744073709551615""#, uuid, r#""07""#, "-7", r#""a""#];
        let composite = [r#"{"a":1,"b":"x"}"#, r#"{"b":"x","a":1}"#, "null"];
        let records: Vec<_> = keys.into_iter().chain(composite).map(|key| (key, "null")).collect();
        expect![[r#"
            notes 7 deleted
            notes 7 deleted
            notes 7 deleted
            notes 18446744073709551615 deleted
            notes "550e8400-e29b-41d4-a716-446655440000" deleted
            notes "d72d187d-f41e-30ea-bd9f-cdc7f5909205" deleted
            notes "74687a12-d391-3d3c-8d83-f1af7b3683d5" deleted
            notes "0cc175b9-c0f1-36a8-b1c3-99e269772661" deleted
            notes "75a6ce4b-e04f-3075-b160-47b75a98d8eb" deleted
            notes "75a6ce4b-e04f-3075-b160-47b75a98d8eb" deleted
            the record has no key, which identifies its point
        "#]]
        .assert_eq(&shown(ROWS, &records));
    }

    #[test]
    fn other_fields_of_a_row_are_the_payload() {
        let values = [
            r#"{"V":[1,0.5],"N":9007199254740993}"#,
            r#"{"V":null,"kafka_key":"7"}"#,
            r#"{"op":"u","source":{},"after":{"v":[1],"a":null}}"#,
            r#"{"op":"d","source":{},"after":null}"#,
            r#"{"op":"t","source":{},"after":null}"#,
            r#"{"v":[1],"kafka_key":8}"#,
            r#"{"v":[1],"a":"__debezium_unavailable_value"}"#,
            r#"{"w":[1]}"#,
            r#"{"v":"a"}"#,
            r#"{"v":[null]}"#,
            "1",
        ];
        expect![[r#"
            notes 7 [Some([1.0, 0.5])] {"kafka_key":7,"N":9007199254740993}
            notes 7 [None] {"kafka_key":7}
            notes 7 [Some([1.0])] {"kafka_key":7,"a":null}
            notes 7 deleted
            the sink does not support events with op=t
            the record's key would overwrite the payload field 'kafka_key'
            the source has not sent the unchanged value of 'a', and the point would lose it
            the record has no field 'v'
            field 'v' is not a list of numbers
            field 'v'
            the record has no fields
        "#]]
        .assert_eq(&shown(ROWS, &values.map(|value| ("7", value))));
    }

    #[test]
    fn points_of_qdrants_connector_are_read() {
        let records = [
            ("null", r#"{"collection_name":"c","id":1,"vector":[1,2],"payload":{"a":1}}"#),
            ("null", r#"{"collection_name":"c","id":1,"vector":{"s":{"indices":[3],"values":[1]}}}"#),
            ("null", r#"{"collection_name":"c","id":1,"vector":{"m":[[1],[2]],"n":null}}"#),
            ("null", r#"{"collection_name":"c","id":1}"#),
            (r#"{"collection_name":"c","id":1}"#, "null"),
            ("null", r#"{"collection_name":"c","id":1,"vector":{"d":{"text":"a","model":"b"}}}"#),
            ("null", r#"{"collection_name":"c","id":1,"payload":[]}"#),
            ("null", r#"{"collection_name":"c","id":"a"}"#),
            ("null", r#"{"collection_name":"..","id":1}"#),
        ];
        expect![[r#"
            c 1 [1.0,2.0] {"a":1}
            c 1 {"s":{"indices":[3],"values":[1.0]}} {}
            c 1 {"m":[[1.0],[2.0]]} {}
            c 1 {} {}
            c 1 deleted
            a vector must be a list of numbers, a list of such lists, or indices and values
            the record's payload has no fields
            the record's value requires a field id with an unsigned number or a UUID; plain rows require qdrant.record.format=row
            the record's value has no collection_name
        "#]].assert_eq(&shown(&[], &records));
        let named = shown(&[("qdrant.collection.name", "all_${topic}")], &records[4..5]);
        assert_eq!(named, "all_notes 1 deleted\n");
    }
}
