//! Tells a reset of offsets from the commits of a consumer that assigns its own partitions.
//!
//! Both send the same request. But the consumer keeps sending it with rising offsets, and each would cost two writes of the cluster's metadata.

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::time::Duration;

use ottla_wire::api::offset_commit::OffsetCommitRequest;
use parking_lot::Mutex;

/// So many commits in a row are changes. Later ones are only counted.
const CHANGES_MAX: u32 = 3;

/// A longer pause begins a new row.
const PAUSE_MAX: Duration = Duration::from_secs(90);

/// Beyond so many partitions of one connection, each commit is a change.
const PARTITIONS_MAX: usize = 20_000;

/// The commits of one connection, by a hash of group, topic and partition.
#[derive(Debug, Default)]
pub struct CommitStreaks(Mutex<HashMap<u64, Streak>>);

#[derive(Debug)]
struct Streak {
    count: u32,
    offset: i64,
    time: Duration,
}

impl CommitStreaks {
    /// Counts a commit without a member id. Returns whether it is audited as a change.
    pub fn is_change(&self, commit: &OffsetCommitRequest, now: Duration) -> bool {
        let is_recent = |streak: &Streak| now.saturating_sub(streak.time) <= PAUSE_MAX;
        let mut streaks = self.0.lock();
        if streaks.len() >= PARTITIONS_MAX {
            streaks.retain(|_, streak| is_recent(streak));
        }

        let mut is_change = false;
        for topic in &commit.topics {
            for partition in &topic.partitions {
                let key = streaks.hasher().hash_one((
                    &commit.group_id,
                    &topic.name,
                    topic.topic_id,
                    partition.partition_index,
                ));
                let offset = partition.committed_offset;
                let before =
                    streaks.remove(&key).filter(|streak| is_recent(streak) && streak.offset <= offset);
                let count = before.map_or(1, |streak| streak.count.saturating_add(1));

                is_change |= count <= CHANGES_MAX;
                if streaks.len() < PARTITIONS_MAX {
                    streaks.insert(key, Streak { count, offset, time: now });
                }
            }
        }
        is_change
    }

    /// Called after a refused commit, since a script may repeat its reset until the group is empty.
    pub fn clear(&self) {
        self.0.lock().retain(|_, streak| streak.count > CHANGES_MAX);
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::api::offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};

    use super::*;

    fn commit(committed_offset: i64) -> OffsetCommitRequest {
        let partitions = vec![OffsetCommitRequestPartition { committed_offset, ..Default::default() }];
        OffsetCommitRequest {
            topics: vec![OffsetCommitRequestTopic { partitions, ..Default::default() }],
            ..Default::default()
        }
    }

    #[test]
    fn steady_commits_end_with_a_pause_or_a_step_back() {
        for (last, is_change) in [((9, 100), false), ((9, 200), true), ((0, 20), true)] {
            let streaks = CommitStreaks::default();

            let changes = [(1, 0), (2, 5), (3, 10), (3, 15), last]
                .map(|(offset, second)| streaks.is_change(&commit(offset), Duration::from_secs(second)));

            assert_eq!(changes, [true, true, true, false, is_change]);
        }
    }

    #[test]
    fn refused_commits_make_no_streak() {
        let streaks = CommitStreaks::default();

        for _ in 0..5 {
            assert!(streaks.is_change(&commit(0), Duration::ZERO));
            streaks.clear();
        }
    }
}
