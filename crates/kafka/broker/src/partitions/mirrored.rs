//! The log of a mirrored partition: its leader appends the batches of another cluster as a follower would, and refuses clients.
//!
//! Until a promotion the log has only the source's leader epochs, which are below the leader's own. An entry for its own epoch would be
//! removed by the next batch, together with the entry of that batch's epoch.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_log::log::{AppendError, FollowerAppendOptions, LeaderAppendOptions, Log};
use ottla_log::manager::{LogKind, ManagerError};
use ottla_log::offsets::OffsetAndEpoch;
use ottla_log::producer_state::{AppendOrigin, ProducerStateEntry};
use ottla_log::validate::ValidationScratch;
use ottla_mirror::messages::{PartitionStatus, Transaction};
use ottla_mirror::{CopiedLog, Cut, Phase};
use ottla_record::{Batches, LeaderEpoch, Offset, Timestamp, TransactionResult};

use super::Partition;
use super::assignment::Assignment;
use super::error::{AppendFailure, PartitionError};
use super::partition::NOT_LEADING;
use super::role::Role;
use super::waiters::Progress;

/// The part of a topic's settings that its mirror decides.
#[derive(Debug, Clone)]
pub struct MirrorSettings {
    /// How far the topic has come.
    pub(crate) phase: Phase,
    /// The accepted cuts, by partition.
    pub(crate) cuts: BTreeMap<i32, Cut>,
    /// Whether the records come from a backup.
    pub is_restore: bool,
    /// The message for producers.
    pub(crate) refusal: String,
}

/// A log as the state machine of its copy sees it.
pub(crate) struct MirroredLog<'a>(pub(crate) &'a Log);

impl CopiedLog for MirroredLog<'_> {
    fn start(&self) -> Offset {
        self.0.log_start_offset()
    }

    fn end(&self) -> Offset {
        self.0.log_end_offset()
    }

    fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.0.leader_epochs().epoch_for_offset(Offset(self.end().0 - 1))
    }

    fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        self.0.end_offset_for_epoch(epoch).map(|end| (end.leader_epoch, end.offset))
    }
}

/// Why batches of the source are not appended.
#[derive(Debug, thiserror::Error)]
pub enum MirrorFailure {
    /// The leader or its log refuses them.
    #[error(transparent)]
    Append(#[from] AppendFailure),
    /// The log cannot be emptied.
    #[error(transparent)]
    Truncate(#[from] ManagerError),
    /// The controller raises the epoch within seconds.
    #[error(
        "mirroring waits for the controller to raise the partition's leader epoch above the source \
         cluster's leader epoch {0}, which usually takes seconds"
    )]
    Epoch(LeaderEpoch),
}

impl Partition {
    /// Whether a mirror keeps the partition read-only. It changes with the leader epoch, while the log is locked.
    pub(crate) fn is_mirrored(&self) -> bool {
        self.is_mirrored.load(Ordering::Acquire)
    }

    /// The phase of its topic, if it is mirrored.
    pub(super) fn mirror_phase(&self) -> Option<Phase> {
        self.topic().settings().mirror.as_ref().map(|mirror| mirror.phase)
    }

    /// Refuses an append by a client or a coordinator.
    pub(super) fn check_not_mirrored(&self) -> Result<(), AppendFailure> {
        if !self.is_mirrored() {
            return Ok(());
        }
        let refusal = self.topic().settings().mirror.as_ref().map(|mirror| mirror.refusal.clone());
        Err(AppendFailure::Mirrored(refusal.unwrap_or_default()))
    }

    /// Where an epoch ends in the log. A mirror may not have records of the source's newest epochs yet, which clients and followers know:
    /// then its newest epoch ends at its end, as that of any leader does.
    pub(super) fn end_of_epoch(&self, log: &Log, epoch: LeaderEpoch) -> Option<OffsetAndEpoch> {
        let newest = || OffsetAndEpoch {
            offset: log.log_end_offset(),
            leader_epoch: log.latest_epoch().unwrap_or(epoch),
        };
        log.end_offset_for_epoch(epoch).or_else(|| (self.is_mirrored() && epoch.is_some()).then(newest))
    }

    /// Makes the cut that an operator has accepted, before the replica takes its role in a new epoch. `truncating` must be locked.
    pub(super) fn make_accepted_cut(&self, assignment: &Assignment) {
        let settings = self.topic().settings();
        let Some(cut) = settings.mirror.as_ref().and_then(|mirror| mirror.cuts.get(&self.index())) else {
            return;
        };
        let applies = self.with_log(|log| {
            let last_epoch = MirroredLog(log).last_epoch().unwrap_or(LeaderEpoch::NONE);
            let is_new_epoch = self.known_epoch.load(Ordering::Acquire) != assignment.leader_epoch.0;
            let applies =
                is_new_epoch && (log.log_end_offset(), last_epoch) == (cut.end_offset, cut.last_epoch);
            if applies && log.has_remote_part() && cut.offset < log.local_start_offset() {
                // The log would lose all its remote records, also those below the cut.
                tracing::error!(partition = %log.partition(), offset = %cut.offset, "cannot truncate to an offset within remote segments; delete the topic");
                return false;
            }
            if applies {
                // The state of a leader cannot follow a log that gets shorter.
                *self.role.lock() = Role::Idle;
                self.leader_epoch.store(NOT_LEADING, Ordering::Release);
            }
            applies
        });
        if !applies {
            return;
        }
        let (name, now) = (self.name(), self.replication.wall_time());
        match self.change_log(|manager| manager.truncate_to(LogKind::Current, &name, cut.offset, now)) {
            Ok(()) => {
                tracing::info!(partition = %name, offset = %cut.offset, "removed records that the source does not have")
            }
            Err(error) => {
                tracing::error!(partition = %name, %error, "cannot remove records that the source does not have")
            }
        }
    }

    /// Fails unless this node leads in this epoch and the topic is in this phase.
    fn check_phase(&self, epoch: LeaderEpoch, phase: Phase) -> Result<(), AppendFailure> {
        self.check_epoch(Some(epoch))?;
        if self.mirror_phase() == Some(phase) { Ok(()) } else { Err(PartitionError::NotLeader.into()) }
    }

    /// Appends batches of the source. If `start` is above the log's end, the log is emptied first and goes on there. Returns the number of
    /// bytes. Blocks for as long as the disk takes.
    pub fn append_mirrored(
        self: &Arc<Self>,
        epoch: LeaderEpoch,
        start: Offset,
        records: &[u8],
        now: Timestamp,
    ) -> Result<u32, MirrorFailure> {
        if start > self.with_log(|log| log.log_end_offset()) {
            let _no_other_role = self.truncating.lock();
            self.check_phase(epoch, Phase::Following)?;
            let name = self.name();
            self.change_log(|manager| {
                manager.truncate_fully_and_start_at(LogKind::Current, &name, start, None, now)
            })?;
            self.with_log(|log| self.note_append(log));
            self.waiters().wake_all();
        }
        let Some(first) = Batches::new(records).next() else { return Ok(0) };
        if let Some(found) =
            first.ok().map(|batch| batch.partition_leader_epoch).filter(|found| *found >= epoch)
        {
            return Err(MirrorFailure::Epoch(found));
        }
        if !self.has_room(records.len(), AppendOrigin::Client) {
            return Err(AppendFailure::NoRoom.into());
        }
        let options = FollowerAppendOptions { leader_epoch: LeaderEpoch(epoch.0 - 1), now };
        Ok(self.write_mirrored(epoch, Phase::Following, now, |log| {
            Ok(log.append_as_follower(records, &options)?.map_or(0, |info| info.bytes))
        })?)
    }

    /// Ends the open transactions with markers in the leader's own epoch. Blocks for as long as the disk takes.
    pub fn end_mirrored_transactions(
        self: &Arc<Self>,
        commits: impl Fn(&Transaction) -> bool,
        now: Timestamp,
    ) -> Result<(), AppendFailure> {
        let leader_epoch = self.leader_epoch().ok_or(PartitionError::NotLeader)?;
        // The marker has the producer's current epoch, which the first version of transactions allows.
        let options = LeaderAppendOptions {
            leader_epoch,
            origin: AppendOrigin::Coordinator,
            transaction_version: Some(0),
            now,
        };
        let end_all = |log: &mut Log| {
            let marker = |producer: &ProducerStateEntry| {
                let is_committed = commits(&open_transaction(producer)?);
                let result = if is_committed { TransactionResult::Commit } else { TransactionResult::Abort };
                Some(producer.closing_marker(result, now))
            };
            let markers: Vec<Vec<u8>> = log.active_producers().filter_map(marker).collect();
            let append = |mut marker: Vec<u8>| {
                Ok(log.append_as_leader(&mut marker, &options, &mut ValidationScratch::new())?.bytes)
            };
            markers.into_iter().map(append).sum()
        };
        self.write_mirrored(leader_epoch, Phase::Ending, now, end_all).map(drop)
    }

    /// Calls `write`, which returns the number of bytes, with the locked log, and wakes the requests that wait for them.
    fn write_mirrored(
        self: &Arc<Self>,
        epoch: LeaderEpoch,
        phase: Phase,
        now: Timestamp,
        write: impl FnOnce(&mut Log) -> Result<u32, AppendError>,
    ) -> Result<u32, AppendFailure> {
        let before = self.high_watermark();
        let (written, end, flushable) = self.with_log(|log| {
            self.check_phase(epoch, phase)?;
            log.roll_at(self.directory().segment_bytes_max(), now).map_err(AppendError::from)?;
            let written = write(log);
            self.note_append(log);
            Ok::<_, AppendFailure>((written, log.log_end_offset(), log.high_watermark_max().offset))
        })?;
        if let Err(AppendError::Storage(error)) = &written {
            self.report_failure(error);
        }
        let (bytes, high_watermark) = (written?, self.high_watermark());
        // A marker among the batches may make many records visible.
        let visible_bytes = if high_watermark > before { u32::MAX } else { 0 };
        self.announce(&Progress { high_watermark, visible_bytes, appended_bytes: bytes });
        if flushable < end {
            self.flush(end, now).map_err(AppendError::from)?;
        }
        Ok(bytes)
    }

    /// Raises the log start offset to the source's, as far as the records are replicated.
    pub(crate) fn follow_source_start(&self, epoch: LeaderEpoch, source_start: Offset) {
        self.with_log(|log| {
            let start = source_start.min(log.high_watermark());
            if start > log.log_start_offset() && self.check_phase(epoch, Phase::Following).is_ok() {
                // It fails only for a log that is out of use, which the next append reports.
                let _ = log.maybe_increment_log_start_offset(start);
                self.waiters().note_change();
            }
        });
    }

    /// Completes a status with the state of the log; `None` if this node does not lead.
    pub(crate) fn mirror_status(&self, status: PartitionStatus) -> Option<PartitionStatus> {
        self.with_log(|log| {
            // The log's own high watermark is not replicated after the log was emptied.
            let (epoch, replicated) =
                self.with_leader(|leader| (leader.leader_epoch(), leader.high_watermark()))?;
            Some(PartitionStatus {
                index: self.index(),
                leader_epoch: epoch.0,
                start_offset: log.log_start_offset().0,
                end_offset: log.log_end_offset().0,
                last_epoch: MirroredLog(log).last_epoch().unwrap_or(LeaderEpoch::NONE).0,
                is_replicated: replicated >= log.log_end_offset(),
                transactions: log.active_producers().filter_map(open_transaction).collect(),
                ..status
            })
        })
    }
}

fn open_transaction(producer: &ProducerStateEntry) -> Option<Transaction> {
    producer.current_transaction_first_offset()?;
    Some(Transaction { producer_id: producer.producer_id().0, producer_epoch: producer.producer_epoch() })
}
