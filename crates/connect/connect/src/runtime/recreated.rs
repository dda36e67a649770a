//! Topics that were deleted after a source had sent its rows. These rows are no repetitions in the topic that now has the name.

use std::time::Duration;

use ottla_client::Admin;
use ottla_client::admin::{DescribeTopicsOptions, TopicSelector};
use ottla_connect_core::{OVERLAP_HEADER, REPEAT_HEADER};
use ottla_connect_data::ByteString;
use ottla_wire::{ErrorCode, Uuid};
use tokio::time::{Instant, timeout};

use super::pipeline::Written;
use super::task::Task;

/// How long the result of a check is used for further rows.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The time limit for a check. The task's transaction is open meanwhile.
const TIMEOUT: Duration = Duration::from_secs(5);

/// What a source finds under the name of its topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Found {
    /// The first half of the topic's id, which a mirror and a restored topic keep.
    Id(i64),
    Nothing,
    /// The source may not describe the topic, or Kafka has not answered.
    Unknown,
}

impl Found {
    async fn under(admin: &Admin, topic: &str) -> Self {
        let selector = [TopicSelector::Name(topic.into())];
        let described =
            timeout(TIMEOUT, admin.describe_topics(&selector, DescribeTopicsOptions::default())).await;

        match described.ok().and_then(|described| described.ok()?.into_values().next()) {
            Some(Ok(topic)) if topic.id != Uuid::ZERO => {
                Self::Id(i64::from_be_bytes(topic.id.0.as_chunks().0[0]))
            }
            Some(Err(error)) if error.code() == ErrorCode::UnknownTopicOrPartition => Self::Nothing,
            _ => Self::Unknown,
        }
    }

    /// Whether the topic that had all rows is gone.
    fn replaces(self, complete_id: Option<i64>) -> bool {
        match self {
            Self::Id(id) => complete_id.is_some_and(|complete| complete != id),
            Self::Nothing => true,
            Self::Unknown => false,
        }
    }
}

/// Checks the topics of repeated rows.
#[derive(Debug, Default)]
pub(super) struct RecreatedTopics {
    /// The topic of the last check, its time, and whether the topic was recreated.
    last: Option<(ByteString, Instant, bool)>,
}

impl RecreatedTopics {
    /// Whether a topic lacks the originals of repeated rows.
    pub(super) async fn contains(&mut self, admin: &Admin, task: &Task, topic: &ByteString) -> bool {
        if let Some((known, time, is_recreated)) = &self.last
            && known == topic
            && time.elapsed() < CHECK_INTERVAL
        {
            return *is_recreated;
        }

        let is_recreated = Found::under(admin, topic).await.replaces(complete_id(task, topic));
        self.last = Some((topic.clone(), Instant::now(), is_recreated));
        is_recreated
    }

    /// Stores the id of a topic that the task starts to use, unless one is known, or that of one whose copy `is_complete`.
    pub(super) async fn note(&mut self, admin: &Admin, task: &Task, topic: &str, is_complete: bool) {
        let known = complete_id(task, topic);
        if is_complete {
            self.last = None;
        }

        if (is_complete || known.is_none())
            && let Found::Id(id) = Found::under(admin, topic).await
            && known != Some(id)
        {
            task.worker.store_topic(&task.id, topic, Some(id)).await;
        }
    }
}

fn complete_id(task: &Task, topic: &str) -> Option<i64> {
    task.worker.state.read().statuses.topic(&task.id.connector, topic)?.complete_id
}

pub(super) fn is_repeat(row: &Written) -> bool {
    row.headers.iter().any(|(name, _)| name == REPEAT_HEADER)
}

/// Makes readers count a repeated row. The new topic may have had it as an insert, so they also warn.
pub(super) fn mark_as_overlap(row: &mut Written) {
    row.headers.retain(|(name, _)| name != REPEAT_HEADER);
    row.headers.push((OVERLAP_HEADER.into(), Some("true".into())));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_id_or_a_missing_topic_proves_a_deletion() {
        let found = [Found::Id(1), Found::Id(2), Found::Nothing, Found::Unknown];

        assert_eq!(found.map(|found| found.replaces(Some(1))), [false, true, true, false]);
        assert_eq!(found.map(|found| found.replaces(None)), [false, false, true, false]);
    }
}
