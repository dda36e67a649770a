//! Structs with schemas for documents of MongoDB.

use std::borrow::Cow;
use std::sync::Arc;

use ottla_connect_data::{Field, Kind, Schema, Struct, Value, logical};

use super::super::data::checked;
use super::super::failure::{Failure, Outcome};
use super::extended_json::{Bson, Document};
use crate::avro_name;

const REGEX: &str = "io.debezium.mongodb.regex";

/// How documents become structs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shape {
    /// Whether a list becomes a struct with the fields `_0`, `_1` and so on.
    pub(super) numbers_elements: bool,
    /// Whether names become valid in Avro, and then whether with the codes of their characters.
    pub(super) avro_unicode: Option<bool>,
}

impl Shape {
    pub(super) fn name<'a>(self, name: Cow<'a, str>) -> Cow<'a, str> {
        match self.avro_unicode {
            Some(is_unicode) => avro_name(&name, '_', is_unicode).into(),
            None => name,
        }
    }

    /// The document with the names and the nesting of its struct.
    pub(super) fn prepare(self, document: Document<'_>) -> Document<'_> {
        let defined = document.into_iter().filter(|(_, value)| *value != Bson::Undefined);
        defined.map(|(name, value)| (self.name(name), self.prepare_value(value))).collect()
    }

    fn prepare_value(self, value: Bson<'_>) -> Bson<'_> {
        match value {
            Bson::Document(fields) => Bson::Document(self.prepare(fields)),
            Bson::Code(code, Some(scope)) => {
                let scope = Bson::Document(self.prepare(scope));
                Bson::Document(vec![("code".into(), Bson::Text(code)), ("scope".into(), scope)])
            }
            Bson::Array(elements) if self.numbers_elements => {
                let field = |(at, element)| (format!("_{at}").into(), self.prepare_value(element));
                Bson::Document(elements.into_iter().enumerate().map(field).collect())
            }
            Bson::Array(elements) => {
                Bson::Array(elements.into_iter().map(|element| self.prepare_value(element)).collect())
            }
            other => other,
        }
    }
}

/// The fields of one struct for all these prepared documents. `parent` is the name of that struct.
pub(super) fn fields(parent: &str, documents: &[&Document<'_>]) -> Outcome<Vec<Field>> {
    let mut columns: Vec<(&str, Vec<&Bson<'_>>)> = Vec::new();
    for document in documents {
        // Two fields of one document stay two, so that their equal names are refused.
        let known = columns.len();
        for (name, value) in *document {
            match columns[..known].iter_mut().find(|(known, _)| known == name) {
                Some((_, values)) => values.push(value),
                None => columns.push((name, vec![value])),
            }
        }
    }
    let field =
        |(name, values): (&str, Vec<_>)| Ok(Field::new(name, schema(parent, name, &values)?.optional()));
    columns.into_iter().map(field).collect()
}

/// One schema for all these values. Nulls suit any.
fn schema(parent: &str, name: &str, values: &[&Bson<'_>]) -> Outcome<Schema> {
    let (mut documents, mut lists, mut plain) = (Vec::new(), Vec::new(), Vec::<Schema>::new());
    for value in values {
        let schema = match value {
            Bson::Null | Bson::Undefined => continue,
            Bson::Document(fields) => {
                documents.push(fields);
                continue;
            }
            Bson::Array(elements) => {
                lists.push(elements);
                continue;
            }
            Bson::Boolean(_) => Kind::Boolean.into(),
            Bson::Int32(_) => Kind::Int32.into(),
            Bson::Int64(_) => Kind::Int64.into(),
            Bson::Double(_) => Kind::Float64.into(),
            Bson::Binary(..) => Kind::Bytes.into(),
            Bson::Date(_) | Bson::Timestamp(..) => logical::timestamp(),
            Bson::Text(_) | Bson::Symbol(_) | Bson::Decimal(_) | Bson::ObjectId(_) | Bson::Code(..) => {
                Kind::String.into()
            }
            Bson::Regex(..) => {
                let part = |name| Field::new(name, Schema::new(Kind::String).optional());
                Schema::of_fields([part("regex"), part("options")]).named(REGEX)
            }
            Bson::MinKey | Bson::MaxKey | Bson::Pointer(..) => {
                return Err(Failure::data(format!(
                    "{name} is a MinKey, MaxKey or DBPointer, which has no Connect schema type; add it to the source's field.exclude.list"
                )));
            }
        };
        if !plain.contains(&schema) {
            plain.push(schema);
        }
    }
    // Both hold each integer of 32 bits.
    if plain.contains(&Kind::Int64.into()) || plain.contains(&Kind::Float64.into()) {
        plain.retain(|schema| *schema.kind() != Kind::Int32);
    }
    match (plain.len(), documents.is_empty(), lists.is_empty()) {
        (0 | 1, true, true) => Ok(plain.pop().unwrap_or_else(|| Kind::String.into())),
        (0, true, false) => {
            let elements: Vec<_> = lists.into_iter().flatten().collect();
            Ok(Schema::array_of(schema(parent, name, &elements)?.optional()))
        }
        (0, false, true) => {
            let path = format!("{parent}.{name}");
            let schema = Schema::new(checked(fields(&path, &documents)?)?);
            Ok(if schema.fields().is_empty() { schema } else { schema.named(path) })
        }
        _ => Err(Failure::debezium(format!(
            "the elements of a list have different types in {name}; set the transform's array.encoding=document"
        ))),
    }
}

/// The values of a prepared document for the fields of its struct.
pub(super) fn values(schema: &Schema, document: Document<'_>) -> Vec<Value> {
    let mut values = vec![Value::Null; schema.fields().len()];
    for (name, found) in document {
        if let Some((at, schema)) = schema.field(&name) {
            values[at] = value(schema, found);
        }
    }
    values
}

fn value(schema: &Arc<Schema>, found: Bson<'_>) -> Value {
    match (found, schema.kind()) {
        (Bson::Boolean(value), _) => value.into(),
        (Bson::Int32(number), Kind::Int64) => i64::from(number).into(),
        (Bson::Int32(number), Kind::Float64) => f64::from(number).into(),
        (Bson::Int32(number), _) => number.into(),
        (Bson::Int64(number) | Bson::Date(number), _) => number.into(),
        (Bson::Timestamp(seconds, _), _) => (i64::from(seconds) * 1000).into(),
        (Bson::Double(number), _) => number.into(),
        (Bson::Binary(_, bytes), _) => bytes.into(),
        (Bson::ObjectId(id), _) => hex::encode(id).into(),
        (Bson::Text(text) | Bson::Symbol(text) | Bson::Decimal(text) | Bson::Code(text, _), _) => {
            text.into_owned().into()
        }
        (Bson::Regex(pattern, options), _) => {
            Struct::new(schema.clone(), vec![(&*pattern).into(), (&*options).into()]).into()
        }
        (Bson::Document(document), _) => Struct::new(schema.clone(), values(schema, document)).into(),
        (Bson::Array(elements), Kind::Array(schema)) => {
            Value::Array(elements.into_iter().map(|element| value(schema, element)).collect())
        }
        _ => Value::Null,
    }
}
