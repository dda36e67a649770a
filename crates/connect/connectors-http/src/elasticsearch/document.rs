//! Values as JSON documents.

use ottla_connect_data::json::{JsonConverter, JsonOptions};
use ottla_connect_data::logical::{Logical, scale};
use ottla_connect_data::{DataError, Decimal, Kind, Schema, SinkRecord, Value};
use serde_json::Value as Json;

use super::dates;

/// The field that documents of data streams need.
pub(super) const TIMESTAMP: &str = "@timestamp";

/// Where the time of a document comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum TimestampRule {
    /// Only data streams need one.
    None,
    /// The first of these fields that the document has, or the record's time if there are none here.
    Fields(Vec<String>),
    /// The document's own, or else the record's.
    OwnOrRecord,
}

/// Writes documents.
#[derive(Debug)]
pub(super) struct Documents {
    /// Whether maps with text as keys are objects.
    pub(super) has_compact_maps: bool,
    pub(super) timestamp: TimestampRule,
    /// See [`dates::DATES`].
    pub(super) has_dates: bool,
    converter: JsonConverter,
}

impl Documents {
    pub(super) fn new(has_compact_maps: bool, timestamp: TimestampRule) -> Result<Self, DataError> {
        let options =
            JsonOptions { schemas_enable: false, replace_null_with_default: false, ..JsonOptions::default() };
        Ok(Self { has_compact_maps, timestamp, has_dates: false, converter: JsonConverter::new(options)? })
    }

    /// The document of a record, on one line, without the fields that `left_out` names.
    pub(super) fn write(
        &mut self,
        record: &SinkRecord,
        ignores_schema: bool,
        left_out: &[&str],
    ) -> Result<String, DataError> {
        let value = &record.record.value;
        let json = match &value.schema {
            Some(schema) if !ignores_schema => {
                let plain = self.plain(schema, &value.value)?;
                self.converter.write(None, &plain)?
            }
            schema => self.converter.write(schema.as_ref(), &value.value)?,
        };
        let json = json.unwrap_or_default();
        let json = String::from_utf8(json.into()).map_err(|error| DataError::new(error.to_string()))?;
        let json = if left_out.is_empty() { json } else { without(&json, left_out)? };
        if self.timestamp == TimestampRule::None { Ok(json) } else { self.with_timestamp(&json, record) }
    }

    /// The value without its schema, as the Java connectors change it before they write it: decimals become floating-point numbers,
    /// absent values of required fields the default, and maps may become lists. Unlike there, null stays null in other fields.
    fn plain(&self, schema: &Schema, value: &Value) -> Result<Value, DataError> {
        let value = match (value, schema.default_value()) {
            (Value::Null, _) if schema.is_optional() => value,
            (Value::Null, Some(default)) => default,
            (Value::Null, None) => {
                return Err(DataError::new("null value for field that is required and has no default value"));
            }
            (value, _) => value,
        };
        if self.has_dates
            && let Some(text) = dates::text(schema, value)
        {
            return Ok(text.into());
        }
        Ok(match (schema.kind(), value) {
            (_, Value::Null) => Value::Null,
            (_, Value::Bytes(bytes)) if Logical::of(schema) == Some(Logical::Decimal) => {
                let number = Decimal::from_unscaled(bytes, scale(schema)?)?.to_string();
                number.parse::<f64>().map_err(|error| DataError::new(error.to_string()))?.into()
            }
            (Kind::Array(element), Value::Array(values)) => {
                values.iter().map(|value| self.plain(element, value)).collect::<Result<Vec<_>, _>>()?.into()
            }
            (Kind::Map(key_schema, schema), Value::Map(entries)) => {
                let is_object = self.has_compact_maps && matches!(key_schema.kind(), Kind::String);
                let pairs = entries
                    .iter()
                    .map(|(key, value)| Ok((self.plain(key_schema, key)?, self.plain(schema, value)?)));
                let pairs = pairs.collect::<Result<Vec<_>, DataError>>()?;
                if is_object {
                    return Ok(pairs.into());
                }
                let entry = |(key, value)| Value::Map(vec![("key".into(), key), ("value".into(), value)]);
                pairs.into_iter().map(entry).collect::<Vec<_>>().into()
            }
            (Kind::Struct(fields), Value::Struct(row)) => {
                let fields = fields.iter().zip(row.values());
                let fields = fields.map(|(field, value)| {
                    Ok((Value::from(field.name.clone()), self.plain(&field.schema, value)?))
                });
                fields.collect::<Result<Vec<_>, DataError>>()?.into()
            }
            (_, value) => value.clone(),
        })
    }

    fn with_timestamp(&self, json: &str, record: &SinkRecord) -> Result<String, DataError> {
        let mut document: Json =
            serde_json::from_str(json).map_err(|error| DataError::new(error.to_string()))?;
        let Some(fields) = document.as_object_mut() else {
            return Err(DataError::new("a data stream accepts only documents with fields"));
        };
        let time = match &self.timestamp {
            TimestampRule::Fields(names) if !names.is_empty() => {
                names.iter().find_map(|name| fields.get(name)).map(|value| match value {
                    Json::String(text) => Json::from(text.clone()),
                    other => Json::from(other.to_string()),
                })
            }
            TimestampRule::OwnOrRecord if fields.contains_key(TIMESTAMP) => None,
            _ => {
                let missing = || DataError::new("the record has no timestamp, which a data stream needs");
                Some(Json::from(record.record.timestamp.ok_or_else(missing)?))
            }
        };
        if let Some(time) = time {
            fields.insert(TIMESTAMP.to_owned(), time);
        }
        Ok(document.to_string())
    }
}

fn without(json: &str, names: &[&str]) -> Result<String, DataError> {
    let mut fields: serde_json::Map<String, Json> =
        serde_json::from_str(json).map_err(|error| DataError::new(error.to_string()))?;
    fields.retain(|name, _| !names.contains(&name.as_str()));
    Ok(Json::Object(fields).to_string())
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};
    use ottla_connect_data::{Field, Record, SchemaAndValue, Struct, TimestampType, logical};

    use super::*;

    fn check(
        rule: TimestampRule,
        compact: bool,
        ignores_schema: bool,
        value: SchemaAndValue,
        expected: &Expect,
    ) {
        let record = Record { value, timestamp: Some(1_700_000_000_000), ..Record::default() };
        let record = SinkRecord {
            record,
            offset: 0,
            timestamp_type: TimestampType::CreateTime,
            original: Default::default(),
        };
        let written = Documents::new(compact, rule).unwrap().write(&record, ignores_schema, &[]);
        expected.assert_eq(&written.unwrap_or_else(|error| error.to_string()));
    }

    fn row() -> SchemaAndValue {
        let numbers = Schema::map_of(Schema::new(Kind::Int32), Schema::new(Kind::Boolean));
        let words = Schema::map_of(Schema::new(Kind::String), logical::decimal(1));
        let fields = [
            ("price", logical::decimal(2), vec![4_u8, 226].into()),
            ("day", logical::date(), 19_000.into()),
            ("at", logical::timestamp(), 1_700_000_000_123_i64.into()),
            ("count", Schema::new(Kind::Int32).optional().with_default(7), Value::Null),
            ("note", Schema::new(Kind::String).optional(), Value::Null),
            ("numbers", numbers, vec![(Value::from(1), Value::from(true))].into()),
            ("words", words, vec![(Value::from("a"), Value::from(vec![5_u8]))].into()),
            ("raw", Schema::new(Kind::Bytes), vec![1_u8].into()),
        ];
        let schema =
            Schema::of_fields(fields.iter().map(|(name, schema, _)| Field::new(*name, schema.clone())));
        let schema = schema.shared();
        SchemaAndValue::new(
            schema.clone(),
            Struct::new(schema, fields.into_iter().map(|field| field.2).collect()),
        )
    }

    #[test]
    fn logical_types_and_maps() {
        let none = TimestampRule::None;
        check(
            none.clone(),
            true,
            false,
            row(),
            &expect![[
                r#"{"price":12.5,"day":19000,"at":1700000000123,"count":null,"note":null,"numbers":[{"key":1,"value":true}],"words":{"a":0.5},"raw":"AQ=="}"#
            ]],
        );
        check(
            none.clone(),
            false,
            false,
            row(),
            &expect![[
                r#"{"price":12.5,"day":19000,"at":1700000000123,"count":null,"note":null,"numbers":[{"key":1,"value":true}],"words":[{"key":"a","value":0.5}],"raw":"AQ=="}"#
            ]],
        );
        check(
            none,
            true,
            true,
            row(),
            &expect![[
                r#"{"price":"BOI=","day":19000,"at":1700000000123,"count":null,"note":null,"numbers":[[1,true]],"words":{"a":"BQ=="},"raw":"AQ=="}"#
            ]],
        );
    }

    #[test]
    fn required_field_without_value() {
        let schema = Schema::of_fields([Field::new("id", Schema::new(Kind::Int32))]).shared();
        let row = SchemaAndValue::new(schema.clone(), Struct::new(schema, vec![Value::Null]));
        check(
            TimestampRule::None,
            true,
            false,
            row,
            &expect!["null value for field that is required and has no default value"],
        );
    }

    #[test]
    fn timestamps_of_data_streams() {
        let map = |fields: &[(&str, i64)]| {
            let fields = fields.iter().map(|(name, value)| (Value::from(*name), Value::from(*value)));
            SchemaAndValue::schemaless(fields.collect::<Vec<_>>())
        };
        let fields =
            |names: &[&str]| TimestampRule::Fields(names.iter().map(|name| (*name).to_owned()).collect());
        check(
            fields(&[]),
            true,
            false,
            map(&[("a", 1)]),
            &expect![[r#"{"a":1,"@timestamp":1700000000000}"#]],
        );
        check(fields(&["x", "a"]), true, false, map(&[("a", 1)]), &expect![[r#"{"a":1,"@timestamp":"1"}"#]]);
        check(fields(&["x"]), true, false, map(&[("a", 1)]), &expect![[r#"{"a":1}"#]]);
        let own = TimestampRule::OwnOrRecord;
        check(own.clone(), true, false, map(&[("@timestamp", 1)]), &expect![[r#"{"@timestamp":1}"#]]);
        check(own.clone(), true, false, map(&[]), &expect![[r#"{"@timestamp":1700000000000}"#]]);
        check(
            own,
            true,
            false,
            SchemaAndValue::schemaless(1),
            &expect!["a data stream accepts only documents with fields"],
        );
    }
}
