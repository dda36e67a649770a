//! Which dead letters of a sink are handled, as the topic of states has it.

use super::{member, number_member, object, text_member};
use crate::Value;

/// Which dead letters of a sink are handled. Like the sink's offsets, this outlasts the connector.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LetterState {
    /// The id of the topic of the letters. The offsets hold for no other topic of that name.
    pub topic_id: String,
    /// For each partition, the offset before which all letters were retried or dismissed.
    pub handled: Vec<i64>,
    /// Whether a retry is asked for, or under way.
    pub is_running: bool,
    /// For each partition, the offset at which an unfinished retry ends; else empty.
    pub until: Vec<i64>,
    /// Topic, partition and offset of the last record with which an unfinished retry is done.
    pub last: Option<(String, i32, i64)>,
    /// Why the last retry has broken off.
    pub failure: Option<String>,
    /// The outcome of the last retry.
    pub counts: RetryCounts,
}

/// What has become of the letters of a retry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RetryCounts {
    /// The sink has taken them.
    pub written: i64,
    /// The sink has written a newer record of their key.
    pub superseded: i64,
    /// Their records lie at or behind the committed offset, so the sink reads them again anyway.
    pub uncommitted: i64,
    /// They are dead letters again.
    pub failed: i64,
    /// Their headers name no connector and no record.
    pub unknown: i64,
}

impl LetterState {
    pub(super) fn value(&self) -> Value {
        let list = |offsets: &[i64]| Value::Array(offsets.iter().map(|offset| (*offset).into()).collect());
        let last = self.last.as_ref();
        object([
            ("topic_id", self.topic_id.as_str().into()),
            ("handled", list(&self.handled)),
            ("state", if self.is_running { "RUNNING" } else { "IDLE" }.into()),
            ("until", list(&self.until)),
            ("last_topic", last.map(|last| last.0.as_str()).into()),
            ("last_partition", last.map_or(-1, |last| last.1).into()),
            ("last_offset", last.map_or(-1, |last| last.2).into()),
            ("failure", self.failure.as_deref().into()),
            ("written", self.counts.written.into()),
            ("superseded", self.counts.superseded.into()),
            ("uncommitted", self.counts.uncommitted.into()),
            ("failed", self.counts.failed.into()),
            ("unknown", self.counts.unknown.into()),
        ])
    }

    pub(super) fn read(value: &Value) -> Option<Self> {
        let list = |name| match member(value, name)? {
            Value::Array(items) => items.iter().map(Value::as_i64).collect::<Option<Vec<_>>>(),
            _ => None,
        };
        let (partition, offset) =
            (number_member(value, "last_partition")?, number_member(value, "last_offset")?);
        Some(Self {
            topic_id: text_member(value, "topic_id")?,
            handled: list("handled")?,
            is_running: text_member(value, "state")? == "RUNNING",
            until: list("until")?,
            last: text_member(value, "last_topic").map(|topic| (topic, partition, offset)),
            failure: text_member(value, "failure"),
            counts: RetryCounts {
                written: number_member(value, "written")?,
                superseded: number_member(value, "superseded")?,
                uncommitted: number_member(value, "uncommitted")?,
                failed: number_member(value, "failed")?,
                unknown: number_member(value, "unknown")?,
            },
        })
    }
}
