//! Reads exactly up to given offsets.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_record::Offset;

use super::position::Position;
use super::{Consumer, ConsumerError, ConsumerRecords, TopicPartition};

type Ends = BTreeMap<TopicPartition, Offset>;

impl Consumer {
    /// Polls records before these offsets, and returns `None` once all partitions have reached them. It pauses and resumes partitions for that.
    ///
    /// # Errors
    ///
    /// As for [`poll`](Self::poll).
    pub async fn poll_before(
        &mut self,
        ends: &Ends,
        timeout: Duration,
    ) -> Result<Option<ConsumerRecords>, ConsumerError> {
        let mut has_reached_all = true;
        for partition in self.assignment() {
            let has_reached = self.known_position(&partition) >= ends.get(&partition).copied();
            self.subscription.assigned_mut(&partition)?.paused = has_reached;
            has_reached_all &= has_reached;
        }
        if has_reached_all {
            return Ok(None);
        }

        let records = self.poll_up_to(self.config.max_poll_records, timeout, true).await?;
        self.give_back(records, ends).map(Some)
    }

    /// Resumes all partitions, and waits until one has a record or has passed a marker. Returns whether that has happened in time. The
    /// next poll still returns the record.
    ///
    /// # Errors
    ///
    /// As for [`poll`](Self::poll).
    pub async fn wait_for_progress(&mut self, timeout: Duration) -> Result<bool, ConsumerError> {
        self.resume(&Vec::from_iter(self.paused()))?;

        let before = self.position_sum();
        let records = self.poll_up_to(1, timeout, true).await?;
        let has_moved = self.position_sum() != before;
        self.give_back(records, &Ends::new()).map(|_| has_moved)
    }

    /// Changes whenever a position advances.
    pub(super) fn position_sum(&self) -> i64 {
        let positions = self.subscription.partitions().filter_map(|(_, state)| state.position());
        positions.fold(0, |sum, position| sum.wrapping_add(position.offset.0))
    }

    /// Removes the records from the ends on, and moves the positions back to them.
    fn give_back(
        &mut self,
        mut records: ConsumerRecords,
        ends: &Ends,
    ) -> Result<ConsumerRecords, ConsumerError> {
        for part in records.partitions_mut().iter_mut().rev() {
            let end = ends.get(part.partition()).copied().unwrap_or(Offset(0));
            let Some(first) = part.iter_from(end).next() else { continue };

            let state = self.subscription.assigned_mut(part.partition())?;
            if let Some(position) = state.position() {
                state.seek_validated(Position {
                    offset: first.offset(),
                    offset_epoch: first.leader_epoch(),
                    ..position
                });
            }
            self.fetcher.drop_buffered(part.partition());
            part.truncate(end);
        }
        Ok(records)
    }
}
