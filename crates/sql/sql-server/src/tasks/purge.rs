//! Deletes the records of repartition topics that a query has committed. These topics have no retention, which would
//! delete records that a paused query still needs.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::time::{Duration, Instant};

use ottla_client::{Admin, TopicPartition};
use ottla_record::Offset;
use tokio::task::JoinSet;

use super::recovery::KEPT_MS;

/// As `repartition.purge.interval.ms` in Kafka Streams.
const INTERVAL: Duration = Duration::from_secs(30);

/// An offset that was committed at a time. A recovery may read the records before it again until [`KEPT_MS`] later.
///
/// The oldest mark of a partition is stored in the metadata of its committed offset, which earlier releases ignore. Otherwise a query that
/// restarts more often than that would never delete anything.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Mark {
    offset: i64,
    time_ms: i64,
}

impl Mark {
    fn read(metadata: &str) -> Option<Self> {
        let text = metadata.split(',').find_map(|part| part.strip_prefix("purge="))?;
        let (offset, time_ms) = text.split_once('/')?;
        Some(Self { offset: offset.parse().ok()?, time_ms: time_ms.parse().ok()? })
    }

    const fn is_due(&self, now_ms: i64) -> bool {
        now_ms.saturating_sub(self.time_ms) >= KEPT_MS
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, ",purge={}/{}", self.offset, self.time_ms)
    }
}

/// The deletions of a runner. They run beside it, so that a slow broker does not hold up the query.
#[derive(Debug)]
pub(super) struct Purge {
    next: Instant,
    /// The marks up to which no broker has confirmed a deletion, oldest first.
    marks: BTreeMap<TopicPartition, VecDeque<Mark>>,
    /// The start offsets that brokers have confirmed.
    starts: BTreeMap<TopicPartition, Offset>,
    requests: JoinSet<BTreeMap<TopicPartition, Offset>>,
}

impl Purge {
    pub(super) fn new(now: Instant) -> Self {
        Self { next: now, marks: BTreeMap::new(), starts: BTreeMap::new(), requests: JoinSet::new() }
    }

    /// Continues with the mark that the previous owner of a partition has committed.
    pub(super) fn resume(&mut self, partition: &TopicPartition, metadata: &str) {
        let Some(stored) = Mark::read(metadata) else { return };

        let marks = self.marks.entry(partition.clone()).or_default();
        if marks.front().is_none_or(|oldest| stored.offset < oldest.offset) {
            marks.push_front(stored);
        }
    }

    /// The mark to commit with the offset of a partition.
    pub(super) fn oldest_mark(&self, partition: &TopicPartition) -> Option<&Mark> {
        self.marks.get(partition)?.front()
    }

    /// Deletes the records before the committed offsets of repartition topics, if it is time to.
    pub(super) fn poll<'a>(
        &mut self,
        admin: &Admin,
        committed: impl Iterator<Item = (&'a TopicPartition, &'a i64)>,
        now: Instant,
        now_ms: i64,
    ) {
        while let Some(starts) = self.requests.try_join_next() {
            self.starts.extend(starts.unwrap_or_default());
        }
        if now < self.next || !self.requests.is_empty() {
            return;
        }

        self.next = now + INTERVAL;
        let before = self.due(committed, now_ms);
        if !before.is_empty() {
            self.requests.spawn(delete(admin.clone(), before));
        }
    }

    /// Whether a later round has records to delete.
    pub(super) fn has_work(&self) -> bool {
        self.marks.values().any(|marks| !marks.is_empty())
    }

    /// Marks the committed offsets, and returns the offsets to delete up to. A deletion that has failed is due again.
    fn due<'a>(
        &mut self,
        committed: impl Iterator<Item = (&'a TopicPartition, &'a i64)>,
        now_ms: i64,
    ) -> BTreeMap<TopicPartition, Offset> {
        let mut previous = std::mem::take(&mut self.marks);
        let mut before = BTreeMap::new();

        for (partition, &offset) in committed {
            let start = self.starts.get(partition).map_or(0, |start| start.0);
            let mut marks = previous.remove(partition).unwrap_or_default();
            // The committed offset moves back if the partition loses its last records.
            marks.retain(|mark| start < mark.offset && mark.offset <= offset);
            if offset > marks.back().map_or(start, |newest| newest.offset) {
                marks.push_back(Mark { offset, time_ms: now_ms });
            }

            while marks.get(1).is_some_and(|mark| mark.is_due(now_ms)) {
                marks.pop_front();
            }
            if let Some(mark) = marks.front().filter(|mark| mark.is_due(now_ms)) {
                before.insert(partition.clone(), Offset(mark.offset));
            }
            self.marks.insert(partition.clone(), marks);
        }
        before
    }
}

/// Returns the new start offsets.
async fn delete(admin: Admin, before: BTreeMap<TopicPartition, Offset>) -> BTreeMap<TopicPartition, Offset> {
    let mut starts = BTreeMap::new();
    for (partition, result) in admin.delete_records(before).await {
        match result {
            Ok(start) => {
                starts.insert(partition, start);
            }
            Err(error) => tracing::warn!(%partition, %error, "cannot delete the processed records"),
        }
    }
    starts
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE_MS: i64 = 60_000;

    fn partition() -> TopicPartition {
        TopicPartition::new("repartition", 0)
    }

    fn due(purge: &mut Purge, committed: i64, now_ms: i64) -> Option<i64> {
        purge.due([(&partition(), &committed)].into_iter(), now_ms).get(&partition()).map(|offset| offset.0)
    }

    #[test]
    fn records_are_due_when_no_recovery_needs_them() {
        let mut purge = Purge::new(Instant::now());
        assert_eq!(due(&mut purge, 0, 0), None);
        assert!(!purge.has_work());

        assert_eq!(due(&mut purge, 7, 0), None);
        assert_eq!(due(&mut purge, 9, KEPT_MS - 1), None);
        assert_eq!(due(&mut purge, 9, KEPT_MS), Some(7));
        assert_eq!(due(&mut purge, 9, KEPT_MS + 1), Some(7), "the deletion has failed");

        purge.starts.insert(partition(), Offset(7));
        assert_eq!(due(&mut purge, 9, KEPT_MS + 2), None);
        assert_eq!(due(&mut purge, 9, 2 * KEPT_MS), Some(9));

        purge.starts.insert(partition(), Offset(9));
        assert_eq!(due(&mut purge, 9, 3 * KEPT_MS), None);
        assert!(!purge.has_work());
    }

    #[test]
    fn query_that_restarts_every_five_minutes_deletes_its_records() {
        let mut purge = Purge::new(Instant::now());
        let mut start = 0;

        // The query commits one record per minute.
        for minute in 1..120 {
            if minute % 5 == 0 {
                let metadata = format!("1:17,p=1/2{},a5", purge.oldest_mark(&partition()).unwrap());
                purge = Purge::new(Instant::now());
                purge.resume(&partition(), &metadata);
            }
            if let Some(before) = due(&mut purge, minute, minute * MINUTE_MS) {
                assert!(before <= minute - 10);
                start = start.max(before);
                purge.starts.insert(partition(), Offset(before));
            }

            assert!(minute - start <= 20, "minute {minute} keeps the records from {start}");
        }
    }

    #[test]
    fn mark_above_the_committed_offset_is_ignored() {
        let mut purge = Purge::new(Instant::now());
        purge.resume(&partition(), &Mark { offset: 9, time_ms: 0 }.to_string());

        assert_eq!(due(&mut purge, 5, KEPT_MS), None);
        assert_eq!(due(&mut purge, 12, 2 * KEPT_MS), Some(5));
    }
}
