//! The lag of share groups. They commit no offsets, and may have settled records behind their start offset.

use std::collections::BTreeMap;

use ottla_client::admin::{GroupListing, IsolationLevel, OffsetSpec, ShareGroupOffset};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_wire::KafkaString;

/// Where a share group stands in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueuePartition {
    /// The first record that may not be settled. None until a member has fetched from the partition.
    pub offset: Option<i64>,
    /// The start offset of the partition, if it has a leader.
    pub start: Option<i64>,
    /// Its end offset, if it has a leader.
    pub end: Option<i64>,
    /// The records that are not settled, if that is known.
    pub lag: Option<i64>,
}

impl QueuePartition {
    /// All partitions that the group reads or has read.
    ///
    /// # Errors
    ///
    /// The coordinator does not describe the group.
    pub async fn of_group(
        admin: &Admin,
        group: &KafkaString,
    ) -> Result<BTreeMap<TopicPartition, Self>, ClientError> {
        let states = admin.list_share_group_offsets(group).await?;
        let list = |spec| {
            let asked: BTreeMap<_, _> = states.keys().map(|partition| (partition.clone(), spec)).collect();
            admin.list_offsets(asked, IsolationLevel::ReadUncommitted)
        };
        let (starts, ends) = tokio::join!(list(OffsetSpec::Earliest), list(OffsetSpec::Latest));

        let partitions = states.iter().map(|(partition, state)| {
            let [start, end] =
                [&starts, &ends].map(|offsets| Some(offsets.get(partition)?.as_ref().ok()?.offset.0));
            let found = match state {
                Ok(state) => Self::new(*state, start, end),
                Err(_) => Self { offset: None, start, end: None, lag: None },
            };
            (partition.clone(), found)
        });
        Ok(partitions.collect())
    }

    fn new(state: Option<ShareGroupOffset>, start: Option<i64>, end: Option<i64>) -> Self {
        let lag = start.zip(end).map(|(start, end)| {
            // By default, a group begins at the end.
            let Some(state) = state else { return 0 };
            // The coordinator also counts the records that retention has removed, until a member fetches.
            let kept = end.saturating_sub(start.max(state.start_offset));
            state.lag.map_or(kept, |lag| lag.min(kept)).max(0)
        });
        Self { offset: state.map(|state| state.start_offset), start, end, lag }
    }

    /// The committed offset of a consumer group with the same lag, in a partition with this end offset.
    pub(crate) fn equivalent_offset(&self, end: Option<i64>) -> Option<i64> {
        let offset = self.offset?;
        Some(end.zip(self.lag).map_or(offset, |(end, lag)| (end - lag).max(0)))
    }
}

/// Whether a group is a share group.
pub fn is_queue(group: &GroupListing) -> bool {
    group.protocol_type == "share"
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(start_offset: i64, lag: Option<i64>, start: i64) -> QueuePartition {
        QueuePartition::new(
            Some(ShareGroupOffset { start_offset, leader_epoch: None, lag }),
            Some(start),
            Some(100),
        )
    }

    #[test]
    fn settled_and_expired_records_are_no_lag() {
        assert_eq!(partition(10, Some(70), 0).lag, Some(70));
        assert_eq!(partition(10, None, 0).lag, Some(90), "after a reset, nothing is settled");
        assert_eq!(partition(10, Some(70), 95).lag, Some(5));
        assert_eq!(partition(200, None, 0).lag, Some(0));
    }

    #[test]
    fn lag_is_unknown_only_without_a_leader() {
        assert_eq!(QueuePartition::new(None, Some(0), Some(100)).lag, Some(0));
        assert_eq!(QueuePartition::new(None, None, None).lag, None);
    }

    #[test]
    fn equivalent_offset_has_the_same_lag() {
        assert_eq!(partition(10, Some(70), 0).equivalent_offset(Some(104)), Some(34));
        assert_eq!(partition(10, Some(70), 0).equivalent_offset(None), Some(10));
    }
}
