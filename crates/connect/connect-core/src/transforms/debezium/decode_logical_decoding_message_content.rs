//! `DecodeLogicalDecodingMessageContent`: makes an inserted row of a message that `pg_logical_emit_message` has
//! written with JSON, so that [`event_router`](super::event_router) takes it.

use ottla_connect_data::{Field, Record, Schema, SchemaAndValue, Struct, Value};

use super::super::chain::{At, Part, Transform};
use super::super::data::{checked, struct_for};
use super::super::failure::{Failure, Outcome};
use super::super::options::Problem;
use super::json_payload::{Unclear, read};
use super::{ENVELOPE, field};
use crate::{ConfigKey, ConfigType, KeyValues};

const MESSAGE_VALUE: &str = "io.debezium.connector.postgresql.MessageValue";
const NULLS: &str = "fields.null.include";

pub(in super::super) const KEYS: &[ConfigKey] =
    &[ConfigKey::new(NULLS, ConfigType::Boolean, "Whether fields that are null are kept, as bytes.")
        .with_default("false")];

#[derive(Debug)]
struct DecodeMessage(Unclear);

pub(in super::super) fn build(options: &KeyValues<'_>, _: Part) -> Result<Box<dyn Transform>, Problem> {
    Ok(Box::new(DecodeMessage(Unclear { keeps_null: options.is_true(NULLS), keeps_empty_list: false })))
}

impl Transform for DecodeMessage {
    fn apply(&self, mut record: Record, _: At) -> Outcome<Option<Record>> {
        let is_message = |schema: &std::sync::Arc<Schema>| schema.name() == Some(MESSAGE_VALUE);
        if !record.value.schema.as_ref().is_some_and(is_message) {
            return Ok(Some(record));
        }
        let SchemaAndValue { schema, value } = std::mem::take(&mut record.value);
        let row = struct_for("Retrieve a record value", value, schema.as_deref())?;
        let (schema, message) = field(&row, "message")?;
        let message =
            struct_for("Retrieve content of a logical decoding message", message.clone(), Some(schema))?;
        let Value::Bytes(content) = field(&message, "content")?.1 else {
            return Err(Failure::debezium("The content of a logical decoding message is non-binary"));
        };
        let content = read(content, None, self.0).map_err(|error| {
            Failure::debezium(format!(
                "Unable to parse logical decoding message content JSON string: {error}"
            ))
        })?;
        record.value = as_insert(&row, content)?;
        record.key = SchemaAndValue::null();
        Ok(Some(record))
    }
}

/// The change with the content as the new row in the place of the message.
fn as_insert(row: &Struct, content: SchemaAndValue) -> Outcome<SchemaAndValue> {
    let (mut fields, mut values) = (Vec::new(), Vec::new());
    for (field, value) in row.schema().fields().iter().zip(row.values()) {
        if field.name != "message" {
            fields.push(field.clone());
            values.push(if field.name == "op" { "c".into() } else { value.clone() });
        }
    }
    fields.extend(content.schema.map(|schema| Field::new("after", schema)));
    values.push(content.value);
    let schema = Schema::new(checked(fields)?).named(format!("{MESSAGE_VALUE}{ENVELOPE}")).shared();
    Ok(SchemaAndValue::new(schema.clone(), Struct::new(schema, values)))
}
