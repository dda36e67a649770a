//! `ExtractNewDocumentState`: puts the new document of MongoDB, as a struct, in the place of a change.
//!
//! Debezium's class refuses lists with nulls or with integers of both sizes, and those whose documents differ in their nested fields.
//! Here they get one schema that holds all elements.

use std::sync::Arc;

use ottla_connect_data::{Field, Record, Schema, SchemaAndValue, Struct, Value};

use super::super::chain::{At, Change, Part, Transform};
use super::super::data::{SchemaCache, checked, member};
use super::super::failure::{Failure, Outcome};
use super::super::flatten::Flatten;
use super::super::options::{Problem, REPLACE_NULL};
use super::document_struct::{self, Shape};
use super::extended_json::{self, Bson, Document};
use super::extract_new_record_state::{
    FIELDS, FIELDS_PREFIX, HEADERS, HEADERS_PREFIX, MODE, Mode, Reference, add_headers, read_references,
};
use super::{ENVELOPE, envelope, has_parts_of_change};
use crate::{ConfigKey, ConfigType, Importance, KeyValues, Validator, Warnings};

const ARRAYS: &str = "array.encoding";
const FLATTEN: &str = "flatten.struct";
const DELIMITER: &str = "flatten.struct.delimiter";
const WITH_ID: &str = "delete.tombstone.handling.mode.rewrite-with-id";
const NAMES: &str = "field.name.adjustment.mode";

#[rustfmt::skip]
pub(in super::super) const KEYS: &[ConfigKey] = &[
    MODE,
    FIELDS_PREFIX,
    FIELDS,
    HEADERS_PREFIX,
    HEADERS,
    ConfigKey::new(ARRAYS, ConfigType::String, "Whether an array stays an array, or becomes a struct with the fields _0, _1 and so on, whose types may differ.").with_default("array").valid_if(Validator::OneOfAnyCase(&["array", "document"])),
    ConfigKey::new(FLATTEN, ConfigType::Boolean, "Whether the fields of nested documents are flattened into the top-level document.").with_default("false"),
    ConfigKey::new(DELIMITER, ConfigType::String, "The separator between the parts of a flattened field name.").with_default("_").importance(Importance::Low),
    ConfigKey::new(WITH_ID, ConfigType::Boolean, "Whether a rewritten delete event gets the document's _id from the record key.").with_default("false").importance(Importance::Low),
    ConfigKey::new(NAMES, ConfigType::String, "How names are adjusted so that they are valid in Avro.").with_default("none").valid_if(Validator::OneOfAnyCase(&["none", "avro", "avro_unicode"])),
    REPLACE_NULL.importance(Importance::Low),
];

#[derive(Debug)]
struct ExtractNewDocumentState {
    mode: Mode,
    fields: Vec<Reference>,
    headers: Vec<Reference>,
    shape: Shape,
    /// With its delimiter.
    flatten: Option<(Flatten, String)>,
    rewrites_with_id: bool,
    /// Converters know a schema by its address.
    schemas: SchemaCache,
    warnings: Warnings,
}

pub(in super::super) fn build(options: &KeyValues<'_>, _: Part) -> Result<Box<dyn Transform>, Problem> {
    let names = options.text(NAMES).to_ascii_lowercase();
    let delimiter = options.text(DELIMITER);
    Ok(Box::new(ExtractNewDocumentState {
        mode: Mode::read(options),
        fields: read_references(options, &FIELDS, &FIELDS_PREFIX)?,
        headers: read_references(options, &HEADERS, &HEADERS_PREFIX)?,
        shape: Shape {
            numbers_elements: options.text(ARRAYS).eq_ignore_ascii_case("document"),
            avro_unicode: (names != "none").then_some(names == "avro_unicode"),
        },
        flatten: options.is_true(FLATTEN).then(|| (Flatten::new(delimiter, true), delimiter.to_owned())),
        rewrites_with_id: options.is_true(WITH_ID),
        schemas: SchemaCache::default(),
        warnings: Warnings::default(),
    }))
}

impl Transform for ExtractNewDocumentState {
    fn apply(&self, mut record: Record, _: At) -> Outcome<Option<Record>> {
        let is_key =
            record.key.schema.as_ref().and_then(|key| key.name()).is_some_and(|name| name.ends_with(".Key"));
        let id = member(&record.key.value, "id").filter(|_| is_key).cloned();
        let (Some(Value::String(id)), true) =
            (id, record.value.value.is_null() || envelope(&record.value).is_some())
        else {
            if has_parts_of_change(&record.value.value) {
                self.warn_of_unknown_change(&record.topic);
            }
            return Ok(Some(record));
        };
        let id = extended_json::value(&id)
            .map_err(|problem| Failure::data(format!("the id field of the key: {problem}")))?;
        let change = std::mem::take(&mut record.value).value;
        add_headers(&self.headers, change.as_struct(), &mut record.headers);
        match change.as_struct() {
            None if self.mode != Mode::RewriteWithTombstone => return Ok(None),
            None => {}
            Some(change) => {
                let Some(document) = self.document(change, &id)? else { return Ok(None) };
                if !document.is_empty() {
                    record.value = self.value(document, change)?;
                }
            }
        }
        let key = self.shape.prepare(vec![("id".into(), id)]);
        // Debezium names the structs within a key after the key's own, which has no name.
        let schema = self.shared(Schema::of_fields(document_struct::fields("null", &[&key])?))?;
        let values = document_struct::values(&schema, key);
        record.key = SchemaAndValue::new(schema.clone(), Struct::new(schema, values));
        Ok(Some(record))
    }

    fn warn_in(&mut self, warnings: &Warnings) {
        self.warnings = warnings.clone();
    }
}

impl ExtractNewDocumentState {
    /// The document that stands for a change: an empty one for a tombstone, and none if the change is left out.
    fn document<'a>(&self, change: &'a Struct, id: &Bson<'a>) -> Outcome<Option<Document<'a>>> {
        let rewrites = matches!(self.mode, Mode::Rewrite | Mode::RewriteWithTombstone);
        let update = change.get("updateDescription").and_then(Value::as_struct);
        let (mut document, is_deleted) = match (parsed(change, "after")?, update) {
            (Some(after), _) => (after, false),
            (None, Some(update)) => (self.updated_fields(update, id)?, false),
            (None, None) if self.mode == Mode::Drop => return Ok(None),
            (None, None) if rewrites => (parsed(change, "before")?.unwrap_or_default(), true),
            (None, None) => (Vec::new(), true),
        };
        if rewrites {
            document.retain(|(name, _)| name != "__deleted");
            document.push(("__deleted".into(), Bson::Boolean(is_deleted)));
            if self.rewrites_with_id {
                add_id(&mut document, id);
            }
        }
        Ok(Some(document))
    }

    /// All that is known of a document if the change has only the fields that were set.
    fn updated_fields<'a>(&self, update: &'a Struct, id: &Bson<'a>) -> Outcome<Document<'a>> {
        let mut document = parsed(update, "updatedFields")?.unwrap_or_default();
        add_id(&mut document, id);
        if let Some((_, delimiter)) = &self.flatten {
            document.iter_mut().for_each(|(name, _)| *name = name.replace('.', delimiter).into());
        }
        Ok(document)
    }

    fn value(&self, document: Document<'_>, change: &Struct) -> Outcome<SchemaAndValue> {
        let name = change.schema().name().and_then(|name| name.strip_suffix(ENVELOPE)).unwrap_or_default();
        let name = name.split('.').map(|part| self.shape.name(part.into())).collect::<Vec<_>>().join(".");
        let document = self.shape.prepare(document);
        let mut fields = document_struct::fields(&name, &[&document])?;
        let (own, mut added) = (fields.len(), Vec::new());
        for reference in &self.fields {
            if let Some(schema) = reference.schema(change.schema()) {
                fields.push(Field::new(reference.new_name.clone(), schema));
                added.push(reference.value(change));
            }
        }
        let schema = self.shared(Schema::new(checked(fields)?).named(name))?;
        let mut values = document_struct::values(&schema, document);
        values.splice(own.., added);
        let value = SchemaAndValue::new(schema.clone(), Struct::new(schema, values));
        match &self.flatten {
            Some((flatten, _)) => flatten.change(value, 0),
            None => Ok(value),
        }
    }

    fn shared(&self, schema: Schema) -> Outcome<Arc<Schema>> {
        let schema = schema.shared();
        self.schemas.get(&schema, || Ok((*schema).clone()))
    }

    fn warn_of_unknown_change(&self, topic: &str) {
        let text = format!(
            "{topic}: ExtractNewDocumentState leaves change events as they are, since they lack the schemas of Debezium's connector \
             for MongoDB; write keys and values with schemas, and use ExtractNewRecordState for other databases"
        );
        self.warnings.condition(format!("not-unwrapped:{topic}"), text);
    }
}

/// The document in a field, unless that is null.
fn parsed<'a>(parent: &'a Struct, name: &str) -> Outcome<Option<Document<'a>>> {
    match parent.get(name) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => extended_json::document(text)
            .map(Some)
            .map_err(|problem| Failure::data(format!("{name}: {problem}"))),
        Some(_) => Err(Failure::data(format!(
            "{name} is not a string; use ExtractNewRecordState for change events from tables"
        ))),
    }
}

fn add_id<'a>(document: &mut Document<'a>, id: &Bson<'a>) {
    if extended_json::field(document, "_id").is_none() {
        document.push(("_id".into(), id.clone()));
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::Kind;
    use ottla_connect_data::json::{JsonConverter, JsonOptions};

    use super::*;
    use crate::transforms::Chain;

    fn texts(name: &str, fields: &[(&str, Option<&str>)]) -> SchemaAndValue {
        let field = |(name, _): &(&str, _)| Field::new(*name, Schema::new(Kind::String).optional());
        let schema = Schema::of_fields(fields.iter().map(field)).named(name).shared();
        let values = fields.iter().map(|(_, value)| (*value).into()).collect();
        SchemaAndValue::new(schema.clone(), Struct::new(schema, values))
    }

    /// Key and value as JSON, or the error.
    fn unwrapped(more: &[(&str, &str)], after: Option<&str>) -> String {
        let class = ("type", "io.debezium.connector.mongodb.transforms.ExtractNewDocumentState");
        let own = more
            .iter()
            .chain([&class])
            .map(|(key, value)| (format!("transforms.t.{key}"), (*value).to_owned()));
        let settings = own.chain([("transforms".to_owned(), "t".to_owned())]).collect();
        let record = Record {
            key: texts("p.d.c.Key", &[("id", Some("7"))]),
            value: texts("p.d.c.Envelope", &[("before", None), ("after", after), ("op", Some("c"))]),
            ..Record::default()
        };
        let record = match Chain::read(&settings).unwrap().apply(record, None, 0) {
            Ok(record) => record.unwrap(),
            Err(error) => return error.cause,
        };
        let options = JsonOptions { schemas_enable: false, ..JsonOptions::default() };
        let mut converter = JsonConverter::new(options).unwrap();
        let json = [record.key, record.value].map(|data| {
            let bytes = converter.write(data.schema.as_ref(), &data.value).unwrap().unwrap_or_default();
            String::from_utf8_lossy(&bytes).into_owned()
        });
        json.join(" ")
    }

    #[test]
    fn elements_of_a_list_share_one_schema() {
        let after = r#"{"a": [null,1,{"$numberLong": "2"}],"b": [{"c": {"d": 1}},{"c": {"e": 2}}]}"#;
        let expected = r#"{"id":7} {"a":[null,1,2],"b":[{"c":{"d":1,"e":null}},{"c":{"d":null,"e":2}}]}"#;
        assert_eq!(unwrapped(&[], Some(after)), expected);
    }

    #[test]
    fn list_of_several_types_needs_the_other_encoding() {
        let after = Some(r#"{"a": [1,"x"]}"#);
        assert!(unwrapped(&[], after).ends_with("array.encoding=document"));
        let settings = [(ARRAYS, "document"), (FLATTEN, "true"), ("add.fields", "op")];
        assert_eq!(unwrapped(&settings, after), r#"{"id":7} {"a__0":1,"a__1":"x","__op":"c"}"#);
    }

    #[test]
    fn deleted_document_is_a_tombstone_or_rewritten() {
        assert_eq!(unwrapped(&[], None), r#"{"id":7} "#);
        let settings = [(MODE.name, "rewrite"), (WITH_ID, "true")];
        assert_eq!(unwrapped(&settings, None), r#"{"id":7} {"__deleted":true,"_id":7}"#);
    }
}
