//! One step of a move: copy a portion, or replace the log by its copy.

use std::time::Duration;

use ottla_log::copy::{CopyError, CopyStep, copy_rest, copy_some};
use ottla_log::log::{AppendError, ReadError, StorageError};
use ottla_log::manager::{LogHandle, LogKind, LogManager, ManagerError, RemoveLog, lock};
use ottla_log::producer_state::AppendOrigin;
use parking_lot::MutexGuard;

use super::super::directory::Directory;
use super::super::home::Home;
use super::{Move, Partitions, key_of};

/// Limit of one portion.
const PORTION_BYTES_MAX: u32 = 1 << 20;
/// Time after which the directory is reported to the controller again.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// Pause after an error that may pass: a full disk, or too many open files.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(1);
/// Pause after an error that needs an operator.
const STUCK_PAUSE: Duration = Duration::from_secs(60);

/// The result of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StepResult {
    /// This many bytes were copied. There may be more.
    Copied(u32),
    /// Continue after this time.
    Rest(Duration),
    /// The replica has moved.
    Done,
    /// A log directory has failed, and the replica stays where it is.
    Failed,
}

/// Why a step failed.
#[derive(Debug, thiserror::Error)]
enum StepError {
    #[error(transparent)]
    Copy(#[from] CopyError),
    /// An error in the target directory.
    #[error(transparent)]
    Target(ManagerError),
}

impl Partitions {
    /// Runs the next step of a move.
    pub(super) fn run_step(&self, moving: &Move, buffer: &mut Vec<u8>) -> StepResult {
        let result = self.try_step(moving, buffer).unwrap_or_else(|error| handle_failure(moving, error));
        if result == StepResult::Failed {
            self.resume_in_place(&moving.partition, &moving.target);
        }
        result
    }

    fn try_step(&self, moving: &Move, buffer: &mut Vec<u8>) -> Result<StepResult, StepError> {
        let name = moving.partition.name();
        let copy = moving.target.manager().as_ref().and_then(|to| to.log(LogKind::Future, &name).cloned());
        // The copy is only missing if its directory has failed.
        let Some(copy) = copy else { return Ok(StepResult::Failed) };
        if !moving.target.has_room(PORTION_BYTES_MAX as usize, AppendOrigin::Client) {
            return Ok(StepResult::Rest(FULL_DISK_PAUSE));
        }
        let home = moving.partition.home();
        let now = self.now();
        match copy_some(&home.log, &copy, PORTION_BYTES_MAX, buffer, now)? {
            CopyStep::Copied(bytes) => Ok(StepResult::Copied(bytes)),
            CopyStep::Cut(target) => {
                truncate_copy(&moving.target, |to| to.truncate_to(LogKind::Future, &name, target, now))
            }
            CopyStep::StartAt(start) => truncate_copy(&moving.target, |to| {
                to.truncate_fully_and_start_at(LogKind::Future, &name, start, None, now)
            }),
            CopyStep::CaughtUp => self.finish_move(moving, &home, &copy, buffer),
        }
    }

    /// Called when the copy has caught up. It replaces the log if the metadata have the new directory; otherwise that
    /// is reported to the controller.
    fn finish_move(
        &self,
        moving: &Move,
        home: &Home,
        copy: &LogHandle,
        buffer: &mut Vec<u8>,
    ) -> Result<StepResult, StepError> {
        let (partition, target) = (&moving.partition, &moving.target);
        // The metadata must not name a copy that a crash could shorten. Flushing here also leaves less to flush while
        // appends wait.
        target.flush(copy, self.now()).map_err(|error| StepError::Target(error.into()))?;
        // Without directories in the metadata there is nothing to change.
        if partition.assigned_directory().is_some_and(|assigned| assigned != target.id()) {
            self.moves.relocations.report(key_of(partition), target.id());
            return Ok(StepResult::Rest(REPORT_INTERVAL));
        }
        let (mut from, mut to) = lock_both(&home.directory, target);
        let (Some(from), Some(to)) = (from.as_mut(), to.as_mut()) else { return Ok(StepResult::Failed) };
        self.replace_log(moving, home, copy, (from, to), buffer)
    }

    /// Replaces the log by its copy. Both directories are locked.
    fn replace_log(
        &self,
        moving: &Move,
        home: &Home,
        copy: &LogHandle,
        (from, to): (&mut LogManager, &mut LogManager),
        buffer: &mut Vec<u8>,
    ) -> Result<StepResult, StepError> {
        let (name, now) = (moving.partition.name(), self.now());
        if from.clean_to(&name).is_some() {
            // The copy has gaps from compaction, but may be older than the last cleaning, and so counts as dirty from
            // its start.
            let start = lock(copy).log_start_offset();
            to.set_clean_to(&name, start).map_err(StepError::Target)?;
        }
        {
            let mut former = lock(&home.log);
            {
                let mut copy = lock(copy);
                if !copy_rest(&mut former, &mut copy, PORTION_BYTES_MAX, buffer, now)? {
                    return Ok(StepResult::Rest(Duration::ZERO));
                }
                let taken_over = copy.take_over_from(&mut former, now);
                taken_over.map_err(|error| StepError::Target(error.into()))?;
            }
            let log = to.promote_future_log(&name).map_err(StepError::Target)?;
            moving.partition.set_home(Home { log, directory: moving.target.clone() });
        }
        tracing::info!(partition = %name, from = %from.dir().display(), to = %to.dir().display(), "a replica has moved");
        // From here on the replica has moved, even if a step fails.
        let checkpointed = to.checkpoint_recovery_points().and_then(|()| to.checkpoint_log_starts());
        if let Err(error) = checkpointed {
            moving.target.report(&error);
        }
        let remove = RemoveLog { kind: LogKind::Current, unique: self.unique(home.directory.id()), now };
        if let Err(error) = from.delete_log(&name, &remove) {
            home.directory.report(&error);
        }
        Ok(StepResult::Done)
    }
}

/// Locks both directories, always in the same order.
fn lock_both<'a>(
    from: &'a Directory,
    to: &'a Directory,
) -> (MutexGuard<'a, Option<LogManager>>, MutexGuard<'a, Option<LogManager>>) {
    if from.index() < to.index() {
        let from = from.manager();
        (from, to.manager())
    } else {
        let to = to.manager();
        (from.manager(), to)
    }
}

/// Truncates the copy through its manager, which keeps the checkpoints.
fn truncate_copy(
    target: &Directory,
    truncate: impl FnOnce(&mut LogManager) -> Result<bool, ManagerError>,
) -> Result<StepResult, StepError> {
    match target.manager().as_mut().map(truncate) {
        Some(truncated) => truncated.map(|_| StepResult::Rest(Duration::ZERO)).map_err(StepError::Target),
        None => Ok(StepResult::Failed),
    }
}

/// A failed directory is reported and ends the move. After a full disk or too many open files the move is retried soon.
/// Other errors need an operator, and the move is retried later.
fn handle_failure(moving: &Move, error: StepError) -> StepResult {
    let source = moving.partition.directory();
    let name = moving.partition.name();
    let (directory, storage) = match &error {
        StepError::Copy(CopyError::Source(ReadError::Storage(error))) => (&source, error),
        StepError::Copy(CopyError::Copy(AppendError::Storage(error))) => (&moving.target, error),
        StepError::Target(ManagerError::Storage(error)) => (&moving.target, error),
        StepError::Target(error) => {
            moving.target.report(error);
            let may_pass = error.is_full() || error.is_out_of_files();
            return if may_pass { StepResult::Rest(FULL_DISK_PAUSE) } else { StepResult::Failed };
        }
        StepError::Copy(_) => {
            tracing::error!(partition = %name, %error, "cannot move a replica");
            return StepResult::Rest(STUCK_PAUSE);
        }
    };
    // The log was removed meanwhile; the next step finds out why.
    if storage.is_retired() {
        return StepResult::Rest(Duration::ZERO);
    }
    directory.report_failure(storage);
    match storage {
        StorageError::NoRoom(_) => StepResult::Rest(FULL_DISK_PAUSE),
        error if error.is_out_of_files() => StepResult::Rest(FULL_DISK_PAUSE),
        // A damaged batch, which is no failure of the directory.
        StorageError::Segment(_) => StepResult::Rest(STUCK_PAUSE),
        _ => StepResult::Failed,
    }
}
