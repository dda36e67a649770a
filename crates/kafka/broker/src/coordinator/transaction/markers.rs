//! Writes transaction markers to partitions that this node leads.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_coordinator::TransactionEnd;
use ottla_group::Response;
use ottla_io::Clock;
use ottla_log::validate::ValidationScratch;
use ottla_record::Timestamp;
use ottla_wire::ErrorCode;

use crate::coordinator::CONSUMER_OFFSETS;
use crate::coordinator::group::GroupCoordinators;
use crate::partitions::{AppendFailure, Partition, Partitions};

/// Writes transaction markers to partitions that this node leads.
pub struct MarkerWriter {
    partitions: Arc<Partitions>,
    groups: Arc<GroupCoordinators>,
    clock: Arc<dyn Clock>,
    /// How long the replication of a marker may take.
    timeout: Duration,
}

impl fmt::Debug for MarkerWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MarkerWriter").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

impl MarkerWriter {
    pub fn new(
        partitions: Arc<Partitions>,
        groups: Arc<GroupCoordinators>,
        clock: Arc<dyn Clock>,
        timeout: Duration,
    ) -> Self {
        Self { partitions, groups, clock, timeout }
    }

    /// Writes a marker to a partition and waits until it is replicated. Markers for `__consumer_offsets` go through the group
    /// coordinator, which applies or drops the offsets of the transaction.
    pub async fn write(&self, end: TransactionEnd, topic: &str, index: i32) -> ErrorCode {
        let Ok(partition) = self.partitions.partition(topic, index) else {
            return ErrorCode::UnknownTopicOrPartition;
        };
        if topic == CONSUMER_OFFSETS {
            return self.write_as_group_coordinator(end, index).await;
        }
        match self.append(&partition, &end).await {
            Ok(()) => ErrorCode::None,
            Err(error) => error,
        }
    }

    async fn write_as_group_coordinator(&self, end: TransactionEnd, index: i32) -> ErrorCode {
        let ended = self
            .groups
            .call_partition(index, move |groups, _, token| groups.handle_transaction_end(end, token));
        let error = match ended.await {
            Ok(Response::EndTransaction(error)) => error,
            Ok(_) => ErrorCode::UnknownServerError,
            Err(error) => error,
        };
        match error {
            // Transaction coordinators expect the errors of a partition leader.
            ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::NotCoordinator => ErrorCode::NotLeaderOrFollower,
            other => other,
        }
    }

    async fn append(&self, partition: &Arc<Partition>, end: &TransactionEnd) -> Result<(), ErrorCode> {
        let now = Timestamp(self.clock.now_ms());
        let info = match partition.append_marker(end, None, now, &mut ValidationScratch::new()) {
            // The partition has refused the batches of this transaction, too.
            Err(AppendFailure::Mirrored(_)) => return Ok(()),
            appended => appended.map_err(|failure| failure.code())?,
        };
        partition.wait_until_safe(&info, now, self.timeout).await
    }
}
