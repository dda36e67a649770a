//! Requests made of records.

use md5::{Digest as _, Md5};
use ottla_connect_data::json::JsonConverter;
use ottla_connect_data::{Bytes, SinkRecord, Value};

/// What stands around and between the records of a batch.
#[derive(Debug, Clone, Default)]
pub(super) struct Framing {
    pub(super) prefix: String,
    pub(super) separator: String,
    pub(super) suffix: String,
}

/// A record as the server gets it: text and bytes as they are, all else as JSON.
pub(crate) fn content(converter: &mut JsonConverter, record: &SinkRecord) -> Result<Bytes, String> {
    let value = &record.record.value;
    match &value.value {
        Value::Null => Err("the record has no value, but a request requires one; set behavior.on.null.values=ignore to skip such records".to_owned()),
        Value::String(text) => Ok(text.clone().into_bytes()),
        Value::Bytes(bytes) if value.schema.as_ref().is_none_or(|schema| schema.name().is_none()) => {
            Ok(bytes.clone())
        }
        other => {
            let json = converter.write(value.schema.as_ref(), other).map_err(|error| error.to_string())?;
            Ok(json.unwrap_or_default())
        }
    }
}

/// The body of a batch.
pub(super) fn joined<'a>(contents: impl Iterator<Item = &'a Bytes>, framing: &Framing) -> Vec<u8> {
    let mut body = framing.prefix.clone().into_bytes();
    for (place, content) in contents.enumerate() {
        if place > 0 {
            body.extend_from_slice(framing.separator.as_bytes());
        }
        body.extend_from_slice(content);
    }
    body.extend_from_slice(framing.suffix.as_bytes());
    body
}

/// `TOPIC-PARTITION-OFFSET` of a record. For several it is the MD5 of these texts: a batch that is repeated after a crash may have other
/// records behind the same first one, and a server must not take it for the old one.
pub(super) fn idempotency_key<'a>(records: impl Iterator<Item = &'a SinkRecord>) -> String {
    let key = |record: &SinkRecord| format!("{}-{}-{}", record.original.0, record.original.1, record.offset);
    let mut keys: Vec<String> = records.map(key).collect();
    if keys.len() == 1 {
        return keys.remove(0);
    }
    hex::encode(Md5::digest(keys.join(" ")))
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::json::JsonOptions;
    use ottla_connect_data::{Field, Kind, Record, Schema, SchemaAndValue, Struct, TimestampType, logical};

    use super::*;

    fn record(offset: i64, value: SchemaAndValue) -> SinkRecord {
        let record = Record { topic: "renamed".into(), value, ..Record::default() };
        SinkRecord {
            record,
            offset,
            timestamp_type: TimestampType::CreateTime,
            original: ("orders".into(), 3),
        }
    }

    #[test]
    fn contents_of_values() {
        let options = JsonOptions { schemas_enable: false, ..JsonOptions::default() };
        let mut converter = JsonConverter::new(options).unwrap();
        let mut text = |value| {
            let content = content(&mut converter, &record(0, value));
            content.map(|bytes| String::from_utf8(bytes.to_vec()).unwrap())
        };
        let row = Schema::of_fields([Field::new("id", Schema::new(Kind::Int32))]).shared();
        let row = Struct::new(row, vec![1.into()]);
        for (value, expected) in [
            (SchemaAndValue::schemaless("a\"b"), "a\"b"),
            (SchemaAndValue::schemaless(b"{}".to_vec()), "{}"),
            (SchemaAndValue::new(row.schema().clone(), row), "{\"id\":1}"),
            (SchemaAndValue::schemaless(vec![(Value::from("a"), Value::Null)]), "{\"a\":null}"),
            (SchemaAndValue::schemaless(1.5), "1.5"),
            (SchemaAndValue::new(logical::decimal(2), vec![4_u8, 226]), "\"BOI=\""),
        ] {
            assert_eq!(text(value).unwrap(), expected);
        }
        assert!(text(SchemaAndValue::null()).is_err());
    }

    #[test]
    fn batch_has_prefix_separators_and_suffix() {
        let framing = Framing { prefix: "[".into(), separator: ",".into(), suffix: "]".into() };
        let contents = [Bytes::from_static(b"1"), Bytes::from_static(b"2")];
        assert_eq!(joined(contents.iter(), &framing), b"[1,2]");
        assert_eq!(joined(contents[..1].iter(), &framing), b"[1]");
    }

    #[test]
    fn other_batches_have_other_keys() {
        let records: Vec<_> = (0..4).map(|offset| record(offset, SchemaAndValue::null())).collect();
        assert_eq!(idempotency_key(records[2..3].iter()), "orders-3-2");
        let batches =
            [&records[..2], &records[..3], &records[1..3]].map(|batch| idempotency_key(batch.iter()));
        assert!(batches[0] != batches[1] && batches[1] != batches[2]);
        assert_eq!(batches[0], idempotency_key(records[..2].iter()));
        assert_eq!(batches[0].len(), 32);
    }
}
