//! What identifies a point: an unsigned number or a UUID.

use ottla_connect_data::Value;
use ottla_connect_data::name_uuid;

/// The id of a point, as JSON. Each id has one spelling.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct PointId(String);

impl PointId {
    /// A value that is an id as it is. Text counts as a number only in its shortest form, so that `7` and `07` stay two keys.
    pub(super) fn of(value: &Value) -> Option<Self> {
        let Some(text) = value.as_str() else {
            return value.as_i64().filter(|number| *number >= 0).map(|number| Self(number.to_string()));
        };
        if text.parse::<u64>().is_ok_and(|number| number.to_string() == text) {
            return Some(Self(text.to_owned()));
        }
        let is_uuid = text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
            && text.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit());
        is_uuid.then(|| Self(format!("\"{}\"", text.to_ascii_lowercase())))
    }

    /// The id for any other key. Points that exist have it, so it must never change.
    pub(super) fn hashed(key: &[u8]) -> Self {
        Self(format!("\"{}\"", name_uuid(key)))
    }

    pub(super) fn json(&self) -> &str {
        &self.0
    }
}
