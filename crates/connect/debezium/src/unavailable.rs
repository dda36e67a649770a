//! Values that only say that the source did not have them.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_connect_core::{ConfigKey, ConfigType, Importance, KeyValues};
use ottla_connect_data::name_uuid;
use ottla_connect_data::{Record, Scalar, Value};

/// The default of [`PLACEHOLDER`].
pub const DEFAULT_TEXT: &str = "__debezium_unavailable_value";

/// The setting of sinks. Debezium's sources have it, too.
pub const PLACEHOLDER: ConfigKey = ConfigKey::new(
    "unavailable.value.placeholder",
    ConfigType::String,
    "The placeholder with which the source connector marks a large value that has not changed. When the sink receives it, the target keeps its existing value.",
)
.with_default(DEFAULT_TEXT)
.importance(Importance::Low);

/// What makes PostgreSQL send all values.
pub const FULL_IDENTITY: &str = "set REPLICA IDENTITY FULL on the source table";

/// `unavailable.value.placeholder` in the forms that columns of different types give it.
#[derive(Debug, Clone, Default)]
pub struct Placeholder {
    text: String,
    /// In lists of UUIDs.
    uuid: String,
    /// Bytes without a schema.
    base64: String,
    /// An `hstore`.
    object: String,
}

impl Placeholder {
    pub fn read(keys: &KeyValues<'_>) -> Self {
        Self::new(keys.raw(PLACEHOLDER.name))
    }

    pub fn new(text: &str) -> Self {
        Self {
            text: text.to_owned(),
            uuid: name_uuid(text.as_bytes()),
            base64: STANDARD.encode(text),
            object: format!("{{\"{text}\":\"{text}\"}}"),
        }
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    pub fn is(&self, value: &Value) -> bool {
        match value {
            _ if self.text.is_empty() => false,
            Value::Map(entries) => matches!(&entries[..], [(key, value)] if self.is(key) && self.is(value)),
            Value::Array(values) => match &values[..] {
                [only] => self.is(only) || only.as_str() == Some(&self.uuid),
                // Lists of numbers hold the placeholder's bytes.
                numbers => {
                    let bytes = self.text.bytes().map(|byte| Some(i64::from(byte.cast_signed())));
                    numbers.len() == self.text.len() && bytes.eq(numbers.iter().map(Value::as_i64))
                }
            },
            _ => Scalar::of(value).is_some_and(|scalar| self.is_scalar(scalar)),
        }
    }

    #[inline]
    pub fn is_scalar(&self, scalar: Scalar<'_>) -> bool {
        match scalar {
            _ if self.text.is_empty() => false,
            Scalar::String(text) => {
                [&self.text, &self.base64, &self.object].into_iter().any(|form| text == form)
            }
            Scalar::Bytes(bytes) => bytes == self.text.as_bytes(),
            _ => false,
        }
    }

    /// The names of the fields of a row that have the placeholder.
    pub fn fields<'a>(&self, row: &'a Value) -> Vec<&'a str> {
        match row {
            Value::Struct(row) => {
                let fields = row.schema().fields().iter().zip(row.values());
                fields.filter(|(_, value)| self.is(value)).map(|(field, _)| &*field.name).collect()
            }
            Value::Map(entries) => entries
                .iter()
                .filter(|(_, value)| self.is(value))
                .filter_map(|(name, _)| name.as_str())
                .collect(),
            _ => Vec::new(),
        }
    }
}

/// Whether an update has given the record's row another key. A target then has no value to keep under that key.
pub fn has_new_key(record: &Record) -> bool {
    record.headers.last("__debezium.oldkey").is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholder_is_found_in_each_form() {
        let text = "__debezium_unavailable_value";
        let placeholder = Placeholder::new(text);
        for value in [
            text.into(),
            text.as_bytes().to_vec().into(),
            Value::Array(vec![text.into()]),
            Value::Array(vec!["b68a35a7-17ad-35b3-af2a-ae46edb4545a".into()]),
            Value::Array(text.bytes().map(|byte| i32::from(byte).into()).collect()),
            Value::Map(vec![(text.into(), text.into())]),
            format!("{{\"{text}\":\"{text}\"}}").into(),
            "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==".into(),
        ] {
            assert!(placeholder.is(&value), "{value:?}");
        }
        for value in [Value::Null, "x".into(), 1.into(), Value::Array(Vec::new()), "".into()] {
            assert!(!placeholder.is(&value), "{value:?}");
            assert!(!Placeholder::new("").is(&value), "{value:?}");
        }
    }
}
