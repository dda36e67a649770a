//! Changes of a replica's log after `ottla recover` or an unclean election.

use std::ops::Range;

use ottla_log::leader_epoch::EpochEntry;
use ottla_log::log::{AppendError, Log, LostRange, RemoteStart, StorageError};
use ottla_quorum::offline::EPOCH_LEAP;
use ottla_record::{LeaderEpoch, Offset, Timestamp};

use super::Partition;
use super::tiered::skip_to;

impl Partition {
    /// Saves what a follower is about to cut off, if a recovery of the quorum may have given it up: this may be the last copy.
    /// Returns whether it has saved records.
    pub(super) fn save_given_up(&self, epoch: LeaderEpoch, target: Offset) -> Result<bool, StorageError> {
        if self.is_mirrored() {
            return Ok(false);
        }
        self.with_log(|log| {
            let last = Offset(log.log_end_offset().0 - 1);
            let own = log.leader_epochs().epoch_for_offset(last).unwrap_or(LeaderEpoch(0));
            let has_leapt = epoch.0 >= EPOCH_LEAP && epoch.0 - own.0 >= EPOCH_LEAP / 2;
            let is_given_up = target <= last && (has_leapt || log.predates_rejoin(own));
            if is_given_up {
                let dir = log.save_tail(target)?;
                tracing::error!(
                    partition = %log.partition(), first = %target, %last, dir = %dir.display(),
                    "the leader does not have these offsets, because a recovery discarded them; this \
                     replica has saved the records, which you can read with `ottla dump-log \
                     --print-data-log`"
                );
            }
            Ok(is_given_up)
        })
    }

    /// Saves what a follower is about to cut off below its high watermark, since the leader may lack it. If the volume has no
    /// room for the copy, replication takes precedence.
    pub(super) fn save_committed(&self, target: Offset, now: Timestamp) {
        if self.is_mirrored() {
            return;
        }

        let directory = self.directory();
        self.with_log(|log| {
            if target >= log.high_watermark() || log.size() == 0 || log.has_unknown_tail(target) {
                return;
            }

            // The controller of Apache Kafka reports no loss when it elects a shorter log.
            let lost = LostRange { offsets: target..log.high_watermark(), time: now };
            if let Err(error) = log.add_losses(&[lost]) {
                tracing::warn!(%error, "cannot record the loss of records");
            }
            self.replication.repairs.note(self.id(), log);

            let saved = match directory.has_room_for(log.tail_bytes(target)) {
                true => log.quarantine_tail(target, now).map_err(|error| error.to_string()),
                false => Err("the volume does not have enough free space for a copy".to_owned()),
            };
            match saved {
                Ok(dir) => tracing::error!(
                    partition = %log.partition(), first = %target, dir = %dir.display(),
                    "this replica is truncating committed records and has saved a copy; `ottla \
                     dump-log --print-data-log --files FILE` reads its segments"
                ),
                Err(cause) => tracing::error!(
                    partition = %log.partition(), first = %target, cause,
                    "this replica is truncating committed records and cannot save a copy"
                ),
            }
        });
    }

    /// Continues the log of the leader of this epoch behind recovered segments, unless a producer has written meanwhile.
    pub(crate) fn continue_behind(&self, epoch: LeaderEpoch, start: &RemoteStart, now: Timestamp) {
        let continued = self.with_log(|log| {
            if self.leader_epoch() != Some(epoch)
                || log.size() > 0
                || log.log_end_offset() >= start.next_offset
            {
                return Ok(());
            }
            match self.is_mirrored() {
                // The mirror ends the transactions, and begins the epoch.
                true => log.start_behind_remote(start, now)?,
                false => skip_to(log, start, epoch, now)?,
            }
            self.note_append(log);
            Ok(())
        });
        if let Err(AppendError::Storage(error)) = &continued {
            self.report_failure(error);
        }
        self.waiters().wake_all();
    }

    /// Lets the log start where these epochs do, also after a crash.
    pub(crate) fn lower_log_start(&self, epochs: impl FnOnce(&Log) -> Vec<EpochEntry>) {
        let _no_other_role = self.truncating.lock();
        let lowered = self.change_log(|manager| {
            let has_moved = self.with_log(|log| {
                let epochs = epochs(log);
                log.lower_log_start_offset(&epochs)
            })?;
            if has_moved {
                manager.checkpoint_log_starts()?;
                tracing::info!(partition = %self.name(), start = %self.log_start_offset(), "the log now starts at the recovered segments");
            }
            Ok(has_moved)
        });
        lowered.unwrap_or_else(|error| self.directory().report(&error));
        self.waiters().note_change();
    }

    /// The log's offsets, after the checkpoint of a start that is being lowered.
    pub(crate) fn settled_offsets(&self) -> Range<Offset> {
        let _not_lowering = self.truncating.lock();
        self.with_log(|log| log.log_start_offset()..log.log_end_offset())
    }
}
