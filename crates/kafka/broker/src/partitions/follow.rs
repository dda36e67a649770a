//! Changes of a follower's log.

use std::sync::atomic::Ordering;

use ottla_log::log::{AppendError, FollowerAppendOptions, Log, ReadError, RemoteStart, StorageError};
use ottla_log::manager::{LogKind, LogManager, ManagerError};
use ottla_log::offsets::LogOffsetMetadata;
use ottla_log::producer_state::AppendOrigin;
use ottla_record::{BatchHeader, Batches, LeaderEpoch, Offset, Timestamp};
use ottla_replica::{FollowerLog, Step};

use super::Partition;
use super::partition::FOLLOWING;
use super::waiters::Progress;

/// A log as the follower's state machine sees it. A last batch with an unconfirmed epoch is left out, so that the leader sends its own.
pub(super) struct FollowedLog<'a>(pub(super) &'a Log);

impl FollowerLog for FollowedLog<'_> {
    fn log_start(&self) -> Offset {
        self.0.log_start_offset()
    }

    fn log_end(&self) -> Offset {
        self.0.alternative_epoch().map_or_else(|| self.0.log_end_offset(), |batch| batch.start_offset)
    }

    fn high_watermark(&self) -> Offset {
        self.0.high_watermark()
    }

    fn latest_epoch(&self) -> Option<LeaderEpoch> {
        let Some(batch) = self.0.alternative_epoch() else { return self.0.latest_epoch() };
        self.0.leader_epochs().epoch_for_offset(Offset(batch.start_offset.0 - 1))
    }

    fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        self.0.end_offset_for_epoch(epoch).map(|end| (end.leader_epoch, end.offset))
    }
}

/// Why a follower cannot apply its leader's response.
#[derive(Debug, thiserror::Error)]
pub(super) enum FollowError {
    /// By newer metadata this replica has another role or leader epoch.
    #[error("this replica is no longer a follower in leader epoch {0}")]
    NotFollowing(LeaderEpoch),
    /// The volume has only the space left that the node itself needs.
    #[error("the volume of the log directory is full")]
    NoRoom,
    /// The log rejects the records, or the disk failed.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// Records must be saved before they are cut off.
    #[error(
        "cannot save a copy of the records that the leader does not have, so this replica does not truncate \
         them yet: {0}"
    )]
    Unsaved(StorageError),
    /// The position of a truncation cannot be found among corrupt batches.
    #[error(transparent)]
    Damaged(ReadError),
    /// The log cannot be truncated.
    #[error(transparent)]
    Truncate(#[from] ManagerError),
}

impl FollowError {
    /// The storage error, if that is the cause.
    pub(super) fn storage(&self) -> Option<&StorageError> {
        match self {
            Self::Append(AppendError::Storage(error))
            | Self::Truncate(ManagerError::Storage(error))
            | Self::Damaged(ReadError::Storage(error)) => Some(error),
            Self::NotFollowing(_)
            | Self::NoRoom
            | Self::Append(_)
            | Self::Unsaved(_)
            | Self::Damaged(_)
            | Self::Truncate(_) => None,
        }
    }
}

impl Partition {
    /// Keeps other fetchers from the log; `None` if the partition was assigned again after this turn.
    pub(super) fn lock_for_fetcher(&self, turn: u32) -> Option<parking_lot::MutexGuard<'_, ()>> {
        // The turn may change while this waits for the lock.
        let guard = self.copying.lock();
        (self.fetcher_turn.load(Ordering::Acquire) == turn).then_some(guard)
    }

    /// Calls `look` with the log, if this node follows in this epoch.
    pub(super) fn as_follower<T>(
        &self,
        epoch: LeaderEpoch,
        look: impl FnOnce(&FollowedLog<'_>) -> T,
    ) -> Result<T, FollowError> {
        self.with_log(|log| {
            self.check_follows(epoch)?;
            Ok(look(&FollowedLog(log)))
        })
    }

    /// Fails unless this node follows in this leader epoch. The result stays true while the log or `truncating` is
    /// locked.
    fn check_follows(&self, epoch: LeaderEpoch) -> Result<(), FollowError> {
        let follows = self.leader_epoch.load(Ordering::Acquire) == FOLLOWING
            && self.known_epoch.load(Ordering::Acquire) == epoch.0
            && !self.is_retired();
        if follows { Ok(()) } else { Err(FollowError::NotFollowing(epoch)) }
    }

    /// Applies a step of the follower to the log, and then shows the log to `resume`. Blocks for as long as the disk takes.
    ///
    /// Returns the offset up to which the log must be flushed before the next fetch, which tells the leader that it has the records.
    pub(super) fn apply_step(
        &self,
        epoch: LeaderEpoch,
        step: &Step,
        records: &[u8],
        now: Timestamp,
        resume: impl FnOnce(&FollowedLog<'_>),
    ) -> Result<Option<Offset>, FollowError> {
        match *step {
            Step::Append { high_watermark, .. }
                if let Some(last) = self.with_log(|log| log.alternative_epoch()) =>
            {
                // A response may be full or throttled, and then lacks a batch that the leader has.
                let has_batch = Batches::new(records).next().is_some_and(|batch| batch.is_ok());
                if has_batch || high_watermark <= last.start_offset {
                    self.compare_last_batch(epoch, records, now)?;
                }
            }
            Step::Append { epoch_max, high_watermark, log_start } => {
                let options = FollowerAppendOptions { leader_epoch: epoch_max, now };
                let unflushed = self.append_as_follower(epoch, records, &options, log_start)?;
                self.apply_leader_offsets(epoch, high_watermark, log_start, resume)?;
                return Ok(unflushed);
            }
            Step::Truncate(target) => {
                self.verify_batch_at(target).map_err(FollowError::Damaged)?;
                if !self.save_given_up(epoch, target).map_err(FollowError::Unsaved)? {
                    self.save_committed(target, now);
                }
                self.truncate(epoch, |name, manager| {
                    self.awaits_checkpoint.store(true, Ordering::Release);
                    manager.truncate_before_checkpoint(LogKind::Current, name, target, now)
                })?;
            }
            Step::StartAt(start) => {
                // The leader can no longer tell where the histories part.
                let first = self.with_log(|log| log.local_start_offset());
                if !self.save_given_up(epoch, first).map_err(FollowError::Unsaved)? {
                    self.save_committed(start, now);
                }
                self.truncate(epoch, |name, manager| {
                    manager.truncate_fully_and_start_at(LogKind::Current, name, start, None, now)
                })?;
            }
            // The leader has no batch to compare.
            Step::AskBounds => self.with_log(Log::confirm_last_epoch),
            Step::Wait | Step::Ignore => {}
        }

        self.as_follower(epoch, resume)?;
        Ok(None)
    }

    /// Removes a last batch with an unconfirmed epoch if the leader has another one or none. The leader finds a divergence only by
    /// epochs, so a corrupt one could hide it.
    fn compare_last_batch(
        &self,
        epoch: LeaderEpoch,
        records: &[u8],
        now: Timestamp,
    ) -> Result<(), FollowError> {
        let (own, is_compacted) = self
            .as_follower(epoch, |log| (log.0.unconfirmed_batch(), log.0.config().cleanup_policy.compact))?;
        let leaders =
            Batches::new(records).next().and_then(Result::ok).filter(|batch| batch.verify().is_ok());
        let differs = |own: &BatchHeader| {
            leaders.as_ref().map_or(records.is_empty(), |leaders| own != leaders.header())
        };
        let Some(own) = own.filter(differs) else {
            self.with_log(Log::confirm_last_epoch);
            return Ok(());
        };

        let target = own.base_offset;
        if leaders.is_none_or(|leaders| own.crc != leaders.crc)
            && !self.save_given_up(epoch, target).map_err(FollowError::Unsaved)?
            && !is_compacted
        {
            self.save_committed(target, now);
        }
        self.truncate(epoch, |name, manager| manager.truncate_to(LogKind::Current, name, target, now))
    }

    /// Empties the log, which continues behind a remote segment.
    pub(super) fn start_behind_remote(
        &self,
        epoch: LeaderEpoch,
        start: &RemoteStart,
        now: Timestamp,
    ) -> Result<(), FollowError> {
        self.truncate(epoch, |name, manager| manager.start_behind_remote(name, start, now))
    }

    fn append_as_follower(
        &self,
        epoch: LeaderEpoch,
        records: &[u8],
        options: &FollowerAppendOptions,
        leader_start: Offset,
    ) -> Result<Option<Offset>, FollowError> {
        if records.is_empty() {
            return Ok(None);
        }
        if !self.has_room(records.len(), AppendOrigin::Replication) {
            return Err(FollowError::NoRoom);
        }
        self.checkpoint_truncation()?;
        let append = || {
            self.watch_append(|| {
                self.with_log(|log| {
                    self.check_follows(epoch)?;
                    let starts_here = log.log_start_offset().max(leader_start) == log.log_end_offset();
                    let missed =
                        log.missed_compaction(records, epoch, options.now).filter(|_| !self.is_mirrored());
                    let appended = log.append_as_follower(records, options);
                    if let Some(offsets) = missed {
                        log.align_with_leader(offsets, epoch);
                        self.replication.repairs.note(self.id(), log);
                    }
                    Ok::<_, FollowError>((appended, starts_here))
                })
            })
        };
        let appended = match append()? {
            // The leader's log starts within this batch, but the leader sends the whole batch.
            (Err(AppendError::UnexpectedOffset(error)), true)
                if error.last_offset >= error.log_end_offset =>
            {
                let (first, now) = (error.first_offset, options.now);
                self.truncate(epoch, |name, manager| {
                    manager.truncate_fully_and_start_at(LogKind::Current, name, first, None, now)
                })?;
                append()?.0
            }
            (appended, _) => appended,
        }?;
        Ok(appended.filter(|info| info.must_flush).map(|info| info.last_offset + 1))
    }

    /// Raises the high watermark and the log start offset to the leader's, as far as this log reaches.
    ///
    /// They never fall here: a new leader may not know the high watermark yet, and replicated records stay so unless
    /// they are truncated.
    fn apply_leader_offsets(
        &self,
        epoch: LeaderEpoch,
        high_watermark: Offset,
        log_start: Offset,
        resume: impl FnOnce(&FollowedLog<'_>),
    ) -> Result<(), FollowError> {
        let before = self.high_watermark();
        self.with_log(|log| {
            self.check_follows(epoch)?;
            let end = log.log_end_offset_metadata();
            let replicated = match high_watermark >= end.offset {
                true => end,
                false => LogOffsetMetadata::offset_only(high_watermark),
            };
            if replicated.offset > log.high_watermark() {
                log.maybe_increment_high_watermark(replicated);
            }
            let log_start = log_start.min(log.high_watermark());
            if log_start > log.log_start_offset() {
                match log.maybe_increment_log_start_offset(log_start) {
                    Ok(_) => self.home().directory.has_new_log_start.store(true, Ordering::Relaxed),
                    Err(error) => {
                        tracing::debug!(partition = %self.name(), %error, "cannot raise the log start offset")
                    }
                }
            }
            self.high_watermark.store(log.high_watermark().0, Ordering::SeqCst);
            resume(&FollowedLog(log));
            Ok::<_, FollowError>(())
        })?;
        let high_watermark = self.high_watermark();
        if high_watermark > before {
            self.waiters().advance(&Progress { high_watermark, visible_bytes: u32::MAX, appended_bytes: 0 });
        }
        Ok(())
    }

    /// Truncates the log through its directory, which keeps the recovery points.
    fn truncate(
        &self,
        epoch: LeaderEpoch,
        change: impl FnOnce(&ottla_log::paths::TopicPartition, &mut LogManager) -> Result<bool, ManagerError>,
    ) -> Result<(), FollowError> {
        let _no_other_role = self.truncating.lock();
        self.check_follows(epoch)?;
        let changed = self.change_log(|manager| change(&self.name(), manager));
        self.truncations.fetch_add(1, Ordering::AcqRel);
        Ok(changed?)
    }

    /// Makes the recovery point durable if the log was truncated, as it must be before the next append. After a change of
    /// leaders many logs are truncated together, and the first call writes the checkpoint for all of them.
    pub(super) fn checkpoint_truncation(&self) -> Result<(), ManagerError> {
        if !self.awaits_checkpoint.load(Ordering::Acquire) {
            return Ok(());
        }
        let directory = self.directory();
        let mut guard = directory.manager();
        guard.as_mut().map_or(Ok(()), LogManager::checkpoint_truncations)?;
        // Under the manager's lock, as it is set.
        self.awaits_checkpoint.store(false, Ordering::Release);
        Ok(())
    }

    /// Changes the log through its directory. `truncating` must be locked.
    pub(super) fn change_log(
        &self,
        change: impl FnOnce(&mut LogManager) -> Result<bool, ManagerError>,
    ) -> Result<(), ManagerError> {
        let directory = self.directory();
        if let Some(manager) = directory.manager().as_mut() {
            change(manager)?;
        }
        self.with_log(|log| {
            log.confirm_last_epoch();
            self.high_watermark.store(log.high_watermark().0, Ordering::SeqCst);
        });
        Ok(())
    }
}
