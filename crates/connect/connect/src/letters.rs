//! Finds the dead letters of a sink that are not handled, and tells what a retry has done.

use std::ops::Range;

use ottla_client::admin::{DescribeTopicsOptions, IsolationLevel, OffsetSpec, TopicSelector};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_wire::ErrorCode;
use serde_json::Value;

/// The setting with the topic of a sink's dead letters.
pub const TOPIC: &str = "errors.deadletterqueue.topic.name";

/// Where the records of a topic are.
#[derive(Debug, Default)]
pub struct TopicOffsets {
    /// The id of the topic.
    pub id: String,
    /// The offsets of each partition; none if the topic does not exist.
    pub ranges: Vec<Range<i64>>,
}

impl TopicOffsets {
    /// Asks Kafka.
    ///
    /// # Errors
    ///
    /// A right is missing, or a partition has no leader.
    pub async fn read(admin: &Admin, topic: &str) -> Result<Self, ClientError> {
        let described = admin
            .describe_topics(&[TopicSelector::Name(topic.into())], DescribeTopicsOptions::default())
            .await?;
        let found = match described.into_values().next() {
            Some(Ok(found)) => found,
            Some(Err(error)) if error.code() != ErrorCode::UnknownTopicOrPartition => return Err(error),
            _ => return Ok(Self::default()),
        };
        let count = found.partitions.len() as i32;
        let ask = |spec: OffsetSpec| {
            let asked = (0..count).map(|index| (TopicPartition::new(topic, index), spec)).collect();
            admin.list_offsets(asked, IsolationLevel::ReadCommitted)
        };
        let (starts, ends) = (ask(OffsetSpec::Earliest).await, ask(OffsetSpec::Latest).await);
        let mut ranges = Vec::new();
        for (start, end) in starts.into_values().zip(ends.into_values()) {
            ranges.push(start?.offset.0..end?.offset.0);
        }
        Ok(Self { id: found.id.to_string(), ranges })
    }
}

/// How many letters at these offsets of a partition were neither retried nor dismissed, by the status of their sink.
pub fn unhandled(status: &Value, topic_id: &str, partition: usize, offsets: Range<i64>) -> i64 {
    let state = &status["dead_letters"];
    let handled = state["handled"][partition].as_i64().filter(|_| state["topic_id"] == topic_id);
    (offsets.end - offsets.start.max(handled.unwrap_or(0))).max(0)
}

/// What the last retry of a sink with this status has done so far; none if it has met no letter.
pub fn retry_summary(status: &Value) -> Option<String> {
    let retry = &status["dead_letters"]["retry"];
    let fates = [
        ("written", "written"),
        ("superseded", "skipped because a newer record has the same key"),
        ("uncommitted", "skipped because the sink will read their offsets again"),
        ("failed", "failed again"),
        ("unknown", "skipped because no headers identify the original record"),
    ];
    let part =
        |(key, fate)| retry[key].as_i64().filter(|count| *count > 0).map(|count| format!("{count} {fate}"));
    let mut parts: Vec<String> = fates.into_iter().filter_map(part).collect();
    parts.extend(retry["failure"].as_str().map(|cause| format!("interrupted until the next retry: {cause}")));
    parts.extend((retry["running"] == true).then(|| "under way".to_owned()));
    (!parts.is_empty()).then(|| parts.join("; "))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn handled_letters_count_only_in_their_own_topic() {
        let status = json!({"dead_letters": {"topic_id": "a", "handled": [7]}});
        let cases = [("a", 0, 2..9), ("a", 0, 8..9), ("a", 1, 2..9), ("b", 0, 2..9)];
        assert_eq!(
            cases.map(|(id, partition, offsets)| unhandled(&status, id, partition, offsets)),
            [2, 1, 7, 7]
        );
    }
}
