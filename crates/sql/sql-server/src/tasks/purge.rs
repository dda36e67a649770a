//! Deletes the records of repartition topics that a query has committed. These topics have no retention, which would
//! delete records that a paused query still needs.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use ottla_client::{Admin, TopicPartition};
use ottla_record::Offset;
use tokio::task::JoinSet;

use super::recovery::KEPT_MS;

/// As `repartition.purge.interval.ms` in Kafka Streams.
const INTERVAL: Duration = Duration::from_secs(30);

/// A recovery may go back for so many rounds, and read the records again.
const KEPT_ROUNDS: usize = KEPT_MS as usize / INTERVAL.as_millis() as usize;

/// The deletions of a runner. They run beside it, so that a slow broker does not hold up the query.
#[derive(Debug)]
pub(super) struct Purge {
    next: Instant,
    /// The start offsets that brokers have confirmed.
    starts: BTreeMap<TopicPartition, Offset>,
    /// The committed offsets of the last rounds, oldest first.
    rounds: VecDeque<BTreeMap<TopicPartition, i64>>,
    requests: JoinSet<BTreeMap<TopicPartition, Offset>>,
}

impl Purge {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            next: now + INTERVAL,
            starts: BTreeMap::new(),
            rounds: VecDeque::new(),
            requests: JoinSet::new(),
        }
    }

    /// Deletes the records before the committed offsets of repartition topics, if it is time to.
    pub(super) fn poll<'a>(
        &mut self,
        admin: &Admin,
        committed: impl Iterator<Item = (&'a TopicPartition, &'a i64)>,
        now: Instant,
    ) {
        while let Some(starts) = self.requests.try_join_next() {
            self.starts.extend(starts.unwrap_or_default());
        }
        let before = self.due(committed, now);
        if !before.is_empty() {
            self.requests.spawn(delete(admin.clone(), before));
        }
    }

    /// Whether a later round has records to delete.
    pub(super) fn has_work(&self) -> bool {
        self.rounds.back().into_iter().flatten().any(|(partition, offset)| self.is_kept(partition, *offset))
    }

    fn is_kept(&self, partition: &TopicPartition, before: i64) -> bool {
        before > self.starts.get(partition).map_or(0, |start| start.0)
    }

    /// The offsets to delete up to now. A deletion that has failed is due again.
    fn due<'a>(
        &mut self,
        committed: impl Iterator<Item = (&'a TopicPartition, &'a i64)>,
        now: Instant,
    ) -> BTreeMap<TopicPartition, Offset> {
        if now < self.next || !self.requests.is_empty() {
            return BTreeMap::new();
        }
        self.next = now + INTERVAL;
        self.rounds.push_back(committed.map(|(partition, offset)| (partition.clone(), *offset)).collect());
        let oldest = if self.rounds.len() > KEPT_ROUNDS { self.rounds.pop_front() } else { None };
        oldest
            .into_iter()
            .flatten()
            .filter(|(partition, offset)| self.is_kept(partition, *offset))
            .map(|(partition, offset)| (partition, Offset(offset)))
            .collect()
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

    #[test]
    fn only_new_records_are_due() {
        let start = Instant::now();
        let mut purge = Purge::new(start);
        let partition = |number| TopicPartition::new("repartition", number);
        let committed = BTreeMap::from([(partition(0), 0), (partition(1), 7), (partition(2), 9)]);
        assert_eq!(purge.due(committed.iter(), start), BTreeMap::new());
        let both = BTreeMap::from([(partition(1), Offset(7)), (partition(2), Offset(9))]);
        for round in 1..=KEPT_ROUNDS as u32 {
            assert_eq!(
                purge.due(committed.iter(), start + round * INTERVAL),
                BTreeMap::new(),
                "a recovery may need them"
            );
        }
        let start = start + KEPT_ROUNDS as u32 * INTERVAL;
        assert_eq!(purge.due(committed.iter(), start + INTERVAL), both);
        assert_eq!(purge.due(committed.iter(), start + INTERVAL), BTreeMap::new());
        purge.starts.insert(partition(1), Offset(7));
        assert_eq!(purge.due(committed.iter(), start + 2 * INTERVAL), [(partition(2), Offset(9))].into());
    }
}
