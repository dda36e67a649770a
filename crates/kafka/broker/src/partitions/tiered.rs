//! A partition's part in tiered storage.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_log::config::Tiering;
use ottla_log::leader_epoch::EpochEntry;
use ottla_log::log::{AppendError, FollowerAppendOptions, Log, RemoteStart};
use ottla_record::{EndTxnMarker, LeaderEpoch, MarkerSettings, Timestamp, TransactionResult};
use ottla_tiered::{METADATA_TOPIC, PartitionId};

use super::{Partition, Partitions, Progress};
use crate::remote::{NO_STORE, RemoteFailure, RemoteTier};

impl Partitions {
    /// The remote tier, if the node has a store.
    pub(crate) fn remote(&self) -> Option<&Arc<RemoteTier>> {
        self.replication.remote.get()
    }

    /// Sets it, before the first request.
    pub fn set_remote(&self, remote: Arc<RemoteTier>) {
        self.replication.remote.get_or_init(|| remote);
    }

    /// The replicas of tiered topics.
    pub(crate) fn tiered(&self) -> Vec<Arc<Partition>> {
        let topics = self.topics();
        let tiered =
            topics.iter().filter(|topic| matches!(topic.state.settings().log.tiering, Tiering::On(_)));
        tiered
            .flat_map(|topic| topic.partitions())
            .filter(|partition| partition.is_online())
            .cloned()
            .collect()
    }
}

impl Partition {
    /// Its name in the metadata of remote segments.
    pub fn remote_id(&self) -> PartitionId {
        PartitionId { topic: self.topic().id, index: self.index() }
    }

    /// The remote tier of the node.
    pub(super) fn remote(&self) -> Result<&Arc<RemoteTier>, RemoteFailure> {
        self.replication.remote.get().ok_or_else(|| RemoteFailure::Failed(NO_STORE.to_owned()))
    }

    /// Whether it is a part of the list of remote segments.
    pub(super) fn is_segment_list(&self) -> bool {
        self.topic().name.as_str() == METADATA_TOPIC
    }

    /// Whether it is such a part, with a record that cannot be read. Only deleting records gets brokers past that.
    pub(super) fn is_damaged_list(&self) -> bool {
        self.is_segment_list() && self.remote().is_ok_and(|remote| remote.is_list_damaged(self.index()))
    }

    /// Called for a new leader that may lack records. It serves no request until its log is compared with the store: new records
    /// would take the offsets of remote ones, and consumers of those would be out of range.
    pub(super) fn await_store(&self) {
        let copies = self.topic().settings().log.tiering.copying().is_some();
        let waits = copies && self.replication.remote.get().is_some() && !self.is_mirrored();
        self.may_trail_store.store(waits, Ordering::Release);
    }

    /// Whether it still waits for that.
    pub(crate) fn awaits_store(&self) -> bool {
        if self.may_trail_store.load(Ordering::Acquire)
            && self.topic().settings().log.tiering.copying().is_none()
        {
            self.may_trail_store.store(false, Ordering::Release);
        }
        self.may_trail_store.load(Ordering::Acquire)
    }

    /// Ends the wait of the leader of this epoch. With `start`, its log goes on there.
    pub(crate) fn resume(
        &self,
        epoch: LeaderEpoch,
        start: Option<&RemoteStart>,
        now: Timestamp,
    ) -> Result<(), AppendError> {
        let resumed = self.with_log(|log| {
            if self.leader_epoch() != Some(epoch) || !self.awaits_store() {
                return Ok(());
            }
            // A recovery of the tiers may have moved the log meanwhile.
            if let Some(start) = start.filter(|start| start.next_offset > log.log_end_offset()) {
                skip_to(log, start, epoch, now)?;
            }
            self.may_trail_store.store(false, Ordering::Release);
            // This also tells the controller that the leader has recovered.
            self.note_append(log);
            Ok(())
        });
        if let Err(AppendError::Storage(error)) = &resumed {
            self.report_failure(error);
        }
        self.waiters().wake_all();
        resumed
    }

    /// Wakes the fetches that wait for records, since some have come from the store.
    pub(crate) fn announce_download(&self) {
        self.announce(&Progress {
            high_watermark: self.high_watermark(),
            visible_bytes: u32::MAX,
            appended_bytes: 0,
        });
    }

    /// Calls `work` with the locked log, if this node leads and does not wait for the store.
    pub(crate) fn with_leader_log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T> {
        let (result, has_moved) = self.with_log(|log| {
            let start = log.log_start_offset();
            ((self.is_leader() && !self.awaits_store()).then(|| work(log)), log.log_start_offset() != start)
        });
        if has_moved {
            self.waiters().note_change();
        }
        result
    }
}

/// Continues a leader's log behind a remote segment.
pub(super) fn skip_to(
    log: &mut Log,
    start: &RemoteStart,
    leader_epoch: LeaderEpoch,
    now: Timestamp,
) -> Result<(), AppendError> {
    tracing::warn!(
        partition = %log.partition(), log_end = %log.log_end_offset(), offset = %start.next_offset,
        "remote storage has more records than this leader, so the log continues after the remote \
         records; any later records are lost"
    );
    log.start_behind_remote(start, now)?;
    log.assign_epoch_start_offset(EpochEntry { epoch: leader_epoch, start_offset: start.next_offset });
    // These transactions had ended before the segment was copied, so no coordinator sends their lost markers again.
    for producer in
        start.producers.iter().filter(|producer| producer.current_transaction_first_offset().is_some())
    {
        let marker = EndTxnMarker {
            result: TransactionResult::Abort,
            coordinator_epoch: producer.coordinator_epoch().max(0),
        };
        let batch = marker.to_batch(&MarkerSettings {
            offset: log.log_end_offset(),
            timestamp: now,
            partition_leader_epoch: leader_epoch,
            producer_id: producer.producer_id(),
            producer_epoch: producer.producer_epoch(),
        });
        log.append_as_follower(&batch, &FollowerAppendOptions { leader_epoch, now })?;
    }
    Ok(())
}
