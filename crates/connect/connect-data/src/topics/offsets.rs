//! The topic of `offset.storage.topic`: how far sources have read.

use bytes::Bytes;

use super::{json, read_in_order};
use crate::{SourceOffset, Value, sort_as_hash_map};

/// The key of a source's position: `["shop",{"server":"shop"}]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetKey {
    /// The connector.
    pub connector: String,
    /// The part of the source system.
    pub partition: SourceOffset,
    /// As the record has it: another order of the fields would be another key for compaction and for the
    /// partitioner.
    bytes: Bytes,
}

impl OffsetKey {
    /// A new key, whose fields have the order of Java's `HashMap`.
    pub fn new(connector: impl Into<String>, partition: SourceOffset) -> Self {
        let connector = connector.into();
        let mut fields = entries(&partition);
        sort_as_hash_map(&mut fields);
        let bytes = json(&Value::Array(vec![connector.as_str().into(), Value::Map(fields)]));
        Self { connector, partition, bytes }
    }

    /// Reads a key, or returns none if it has another form; Apache's worker ignores such records.
    pub fn read(bytes: &Bytes) -> Option<Self> {
        let Value::Array(parts) = read_in_order(bytes).ok()? else { return None };
        let [Value::String(connector), Value::Map(fields)] = &parts[..] else { return None };
        let partition = source_offset(fields)?;
        Some(Self { connector: connector.to_string(), partition, bytes: bytes.clone() })
    }

    /// The bytes of the record's key.
    pub const fn bytes(&self) -> &Bytes {
        &self.bytes
    }
}

/// The value of a position; no position deletes it.
pub fn offset_value(offset: Option<&SourceOffset>) -> Option<Bytes> {
    let mut fields = entries(offset?);
    sort_as_hash_map(&mut fields);
    Some(json(&Value::Map(fields)))
}

/// Reads the value of a position, or returns none if it has another form.
pub fn read_offset_value(bytes: &Bytes) -> Option<SourceOffset> {
    match read_in_order(bytes).ok()? {
        Value::Map(fields) => source_offset(&fields),
        _ => None,
    }
}

fn entries(offset: &SourceOffset) -> Vec<(Value, Value)> {
    offset.0.iter().map(|(name, value)| (name.clone().into(), value.clone())).collect()
}

fn source_offset(fields: &[(Value, Value)]) -> Option<SourceOffset> {
    let field = |(name, value): &(Value, Value)| match name {
        Value::String(name) => Some((name.clone(), value.clone())),
        _ => None,
    };
    fields.iter().map(field).collect::<Option<_>>().map(SourceOffset)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_have_the_order_of_javas_hash_map() {
        let partition = [("topic", Value::from("t")), ("partition", 1.into()), ("cluster", "a".into())];
        let key = OffsetKey::new("mirror", partition.into());
        assert_eq!(&**key.bytes(), br#"["mirror",{"cluster":"a","partition":1,"topic":"t"}]"#);
    }

    #[test]
    fn bytes_of_a_read_key_stay() {
        let bytes = Bytes::from_static(br#"["a", {"z":1,"b":null}]"#);
        let key = OffsetKey::read(&bytes).unwrap();
        assert_eq!(key.bytes(), &bytes);
        assert_eq!(key.partition.get("z"), Some(&Value::Int64(1)));
        for wrong in ["", "[1,{}]", r#"["a"]"#, r#"["a",null]"#, "{}", "x"] {
            assert_eq!(OffsetKey::read(&Bytes::from_static(wrong.as_bytes())), None, "{wrong}");
        }
    }

    #[test]
    fn positions() {
        let offset = SourceOffset::from([("position", Value::from(42_i64)), ("done", true.into())]);
        let bytes = offset_value(Some(&offset)).unwrap();
        let read = read_offset_value(&bytes).unwrap();
        assert_eq!((read.get("position"), read.get("done")), (offset.get("position"), offset.get("done")));
        assert_eq!(offset_value(None), None);
    }
}
