//! The records of Connect's internal topics: connectors and tasks ([`ConfigRecord`]), positions of sources
//! ([`OffsetKey`]), and states ([`StatusRecord`]).
//!
//! They are written byte for byte as Apache's worker writes them, since compaction and partitioning go by the
//! bytes of a key. They are read as leniently as there: unknown fields do no harm.

mod configs;
mod copies;
mod letters;
mod offsets;
mod positions;
mod statuses;

use bytes::Bytes;
use indexmap::IndexMap;

pub use self::configs::{ConfigRecord, TargetState};
pub use self::copies::{CopyState, Filling};
pub use self::letters::{LetterState, RetryCounts};
pub use self::offsets::{OffsetKey, offset_value, read_offset_value};
pub use self::positions::{Shifts, SinkPosition};
pub use self::statuses::{Incident, State, Status, StatusRecord, TopicStatus, Waiting};
use crate::json::{JsonConverter, JsonOptions, read_in_order};
use crate::{DataError, Value};

/// The settings of a connector or a task, in the order in which the user gave them; `==` ignores it.
pub type Settings = IndexMap<String, String>;

/// A record that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The key is none of this topic.
    #[error("the key {0:?} has an unknown format")]
    Key(String),
    /// The value lacks what the key promises.
    #[error("the value of the key {key:?} has no valid {missing}")]
    Value {
        /// The key.
        key: String,
        /// The missing or wrong part.
        missing: &'static str,
    },
    /// The bytes are no JSON.
    #[error(transparent)]
    Json(#[from] DataError),
}

/// The JSON of a value that comes from this crate and so suits the format.
fn json(value: &Value) -> Bytes {
    let options = JsonOptions { schemas_enable: false, ..JsonOptions::default() };
    let written = JsonConverter::new(options).and_then(|mut converter| converter.write(None, value));
    written.ok().flatten().unwrap_or_default()
}

fn object<const N: usize>(members: [(&str, Value); N]) -> Value {
    Value::Map(members.into_iter().map(|(name, value)| (name.into(), value)).collect())
}

fn member<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    let Value::Map(members) = value else { return None };
    members.iter().find(|(known, _)| known.as_str() == Some(name)).map(|(_, value)| value)
}

fn text_member(value: &Value, name: &str) -> Option<String> {
    member(value, name)?.as_str().map(str::to_owned)
}

fn number_member<T: TryFrom<i64>>(value: &Value, name: &str) -> Option<T> {
    member(value, name)?.as_i64()?.try_into().ok()
}

/// Splits `CONNECTOR-TASK` at the last hyphen, since names have hyphens too.
fn task_id(text: &str) -> Option<(String, u32)> {
    let (connector, task) = text.rsplit_once('-')?;
    Some((connector.to_owned(), task.parse().ok()?))
}
