//! One round: a log under load that is interrupted again and again, and checked each time it is reopened.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_io::sim::{Corruption, Dice, PlantedBug, SimClock, SimDisk};
use ottla_io::{Clock as _, Disk as _};
use ottla_log::config::LogConfig;
use ottla_log::log::{Log, OpenOptions};
use ottla_log::validate::ValidationScratch;
use ottla_record::Timestamp;

use super::recovered::Shutdown;
use super::scenario::Scenario;
use super::truth::Truth;
use super::workload::Workload;
use super::{answers, checkpoints, files, recovered};
use crate::rounds::{Stats, changes};

/// Most attempts to reopen a log. Each may be interrupted, but not all of them.
const OPENINGS_MAX: usize = 50;

/// Counts of what happened in the rounds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RoundStats {
    /// Steps taken.
    pub steps: u64,
    /// Batches appended.
    pub batches: u64,
    /// Appends that failed on a full disk and left the log unchanged.
    pub appends_without_room: u64,
    /// Times the log was opened.
    pub openings: u64,
    /// Recoveries that resumed at a checkpoint.
    pub resumed: u64,
    /// Power losses.
    pub power_losses: u64,
    /// Killed processes.
    pub kills: u64,
    /// Operations on the disk.
    pub disk_operations: u64,
}

impl Stats for RoundStats {
    fn add(&mut self, other: &Self) {
        self.steps += other.steps;
        self.batches += other.batches;
        self.appends_without_room += other.appends_without_room;
        self.openings += other.openings;
        self.power_losses += other.power_losses;
        self.resumed += other.resumed;
        self.kills += other.kills;
        self.disk_operations += other.disk_operations;
    }
}

/// Why a step failed.
#[derive(Debug)]
pub(super) enum StepError {
    /// The log broke a rule.
    Violation(String),
    /// A fault that the round had scheduled occurred.
    Fault(String),
}

pub(super) type StepResult<T = ()> = Result<T, StepError>;

/// How the log is interrupted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Interruption {
    Kill,
    PowerLoss,
}

/// The state of a running round.
pub(super) struct Round {
    pub(super) dice: Dice,
    pub(super) clock: SimClock,
    pub(super) disk: SimDisk,
    pub(super) dir: PathBuf,
    pub(super) config: Arc<LogConfig>,
    pub(super) scenario: Scenario,
    pub(super) truth: Truth,
    pub(super) log: Option<Log>,
    pub(super) workload: Workload,
    pub(super) scratch: ValidationScratch,
    pub(super) leader_epoch: i32,
    /// The interruption that must follow the scheduled fault.
    pub(super) fault: Option<Interruption>,
    /// The log was truncated, and its recovery point has not been written since.
    pub(super) truncated_since_checkpoint: bool,
    /// A recovery checkpoint has synced the records below this offset, but perhaps not the name of their file.
    pub(super) checkpointed: i64,
    pub(super) stats: RoundStats,
    trace: Option<Vec<String>>,
}

impl Round {
    pub(super) fn new(seed: u64, bugs: &[PlantedBug], with_trace: bool) -> Self {
        let mut dice = Dice::new(seed);
        let scenario = Scenario::draw(&mut dice);
        let clock = SimClock::new(1_700_000_000_000);
        let disk = SimDisk::new(dice.roll(), &clock);
        disk.create_dir_all(Path::new(checkpoints::LOG_DIR)).expect("an empty disk has room for a directory");
        disk.settle();
        bugs.iter().for_each(|bug| disk.plant(bug.clone()));
        if with_trace {
            disk.start_trace();
        }
        Self {
            clock,
            disk,
            dir: Path::new(checkpoints::LOG_DIR).join("t-0"),
            config: Arc::new(scenario.config.clone()),
            workload: Workload::new(&scenario),
            scenario,
            truth: Truth::new(),
            log: None,
            scratch: ValidationScratch::default(),
            leader_epoch: 0,
            fault: None,
            truncated_since_checkpoint: false,
            checkpointed: 0,
            stats: RoundStats::default(),
            trace: with_trace.then(Vec::new),
            dice,
        }
    }

    /// Runs the round to its end, or to the first violation.
    pub(super) fn run(&mut self) -> Result<(), String> {
        self.note(|round| format!("{:?}", round.scenario));
        self.open(Shutdown::Kill)?;
        for _ in 0..self.scenario.steps {
            self.stats.steps += 1;
            self.draw_fault();
            let result = self.step();
            self.finish_step(result)?;
        }
        self.end_faults();
        if self.disk.is_off() {
            self.interrupt(Interruption::PowerLoss)?;
        }
        self.disk.restore_power();
        for shutdown in [Shutdown::CleanClose, Shutdown::PowerLoss] {
            self.close_and_open(shutdown)?;
        }
        self.stats.disk_operations += self.disk.counters().operations();
        Ok(())
    }

    /// The trace, line by line.
    pub(super) fn into_trace(mut self) -> Vec<String> {
        self.note(|_| "the end".to_owned());
        self.trace.unwrap_or_default()
    }

    /// Adds a line to the trace, if there is one, after the changes of the disk since the last line.
    pub(super) fn note(&mut self, what: impl FnOnce(&Self) -> String) {
        if self.trace.is_none() {
            return;
        }
        let line = what(self);
        let disk = changes(&self.disk);
        if let Some(trace) = &mut self.trace {
            trace.extend(disk);
            trace.push(line);
        }
    }

    fn finish_step(&mut self, result: StepResult) -> Result<(), String> {
        match result {
            Ok(()) => Ok(()),
            Err(StepError::Violation(what)) => Err(what),
            Err(StepError::Fault(what)) => {
                self.note(|_| format!("  failed as scheduled: {what}"));
                let how = self.next_interruption();
                self.interrupt(how)
            }
        }
    }

    /// An error of the log is a violation unless the round has scheduled a fault.
    pub(super) fn classify<T>(&self, result: Result<T, impl ToString>) -> StepResult<T> {
        result.map_err(|error| {
            if self.disk.is_off() || self.fault.is_some() {
                StepError::Fault(error.to_string())
            } else {
                StepError::Violation(format!("unexpected error: {}", error.to_string()))
            }
        })
    }

    /// Interrupts the log at this moment and reopens it.
    pub(super) fn interrupt(&mut self, how: Interruption) -> Result<(), String> {
        self.shut_down(how);
        let shutdown = match how {
            Interruption::Kill => Shutdown::Kill,
            Interruption::PowerLoss => Shutdown::PowerLoss,
        };
        self.open(shutdown)
    }

    fn shut_down(&mut self, how: Interruption) {
        self.end_faults();
        self.log = None;
        self.stats.disk_operations += self.disk.counters().operations();
        self.note(|_| format!("{how:?}"));
        self.disk = match how {
            Interruption::Kill => {
                self.stats.kills += 1;
                self.disk.kill()
            }
            Interruption::PowerLoss => {
                self.stats.power_losses += 1;
                let seed = self.dice.roll();
                self.disk.crash_with(seed, &self.scenario.crash)
            }
        };
        if how == Interruption::PowerLoss && self.dice.one_in(4) {
            self.corrupt_unflushed();
        }
    }

    /// Flips a bit of a batch that is not flushed. Offset, length and leader epoch come first and are spared: no
    /// checksum covers them.
    fn corrupt_unflushed(&mut self) {
        const UNCOVERED: usize = 16;
        let unflushed = self.truth.from(self.truth.durable.max(self.checkpointed));
        if unflushed.is_empty() {
            return;
        }
        let batch = Arc::clone(self.dice.pick(unflushed));
        let Some((path, position)) = files::find(&self.disk, &self.dir, &batch) else { return };
        let range = position + UNCOVERED as u64..position + batch.bytes.len() as u64;
        let corrupted = self.disk.corrupt(&path, range, Corruption::FlipBit);
        self.note(|_| format!("  (batch {} is corrupted: {corrupted:?})", batch.base));
    }

    /// Reopens the log, perhaps with faults, and checks its content.
    fn open(&mut self, mut shutdown: Shutdown) -> Result<(), String> {
        for _ in 0..OPENINGS_MAX {
            let segments = files::segment_bases(&self.disk, &self.dir);
            match self.dice.below(12) {
                0 | 1 => self.schedule_fault(20),
                // Not both: an index whose rebuild was interrupted by a power loss is taken as complete, as in Kafka.
                2 => self.remove_index(),
                _ => {}
            }
            self.stats.openings += 1;
            match self.try_open(shutdown, &segments) {
                Err(StepError::Fault(what)) => {
                    self.note(|_| format!("  opening failed: {what}"));
                    let how = self.next_interruption();
                    self.shut_down(how);
                    shutdown = match (shutdown, how) {
                        (Shutdown::CleanClose, _) => Shutdown::CleanClose,
                        (_, Interruption::PowerLoss) => Shutdown::PowerLoss,
                        (Shutdown::Kill, Interruption::Kill) => Shutdown::Kill,
                        (Shutdown::PowerLoss | Shutdown::FailedStart, Interruption::Kill) => {
                            Shutdown::FailedStart
                        }
                    };
                }
                Err(StepError::Violation(what)) => return Err(what),
                Ok(()) => return Ok(()),
            }
        }
        Err(format!("not open after {OPENINGS_MAX} attempts"))
    }

    /// Opens the log whose segments on the disk have these base offsets.
    fn try_open(&mut self, shutdown: Shutdown, segments: &[i64]) -> StepResult {
        let found = self.classify(checkpoints::read(&self.disk))?;
        self.note(|_| format!("open: {found:?}"));
        self.truth.log_start_on_disk = found.log_start_offset.0;
        self.truth.replays.insert(found.log_start_offset.0);
        // Records below the log start may be missing; producers from before the gap are then unknown.
        let first = segments.iter().take(1);
        let below_start = segments.iter().filter(|base| **base <= found.log_start_offset.0);
        self.truth.replays.extend(first.chain(below_start));
        let options = OpenOptions {
            config: Arc::clone(&self.config),
            clean_shutdown: found.clean_shutdown,
            recovery_point: found.recovery_point,
            log_start_offset: found.log_start_offset,
            was_compacted: false,
            topic_id: None,
            now: self.now(),
        };
        let copy = self.disk.kill();
        let opened = Log::open(Arc::new(self.disk.clone()), &self.dir, &options);
        let (log, summary) = self.classify(opened)?;
        self.note(|_| format!("  {summary:?}"));
        // After a truncation and before its checkpoint, the checkpoint names records that were removed on purpose.
        if let Some(lost) = summary.lost_flushed.filter(|_| !self.truncated_since_checkpoint) {
            return Err(StepError::Violation(format!("flushed records are lost: {lost:?}")));
        }
        if log.recovery_point() < found.recovery_point {
            // A checkpoint above the end of the log must not outlive the next append.
            let written = checkpoints::write_recovery_point(&self.disk, &log);
            self.classify(written)?;
            self.truncated_since_checkpoint = false;
        }
        self.end_faults();
        self.disk.restore_power();
        if summary.resumed_at.is_some() {
            self.stats.resumed += 1;
            self.compare_with_full_recovery(&log, &copy, &options).map_err(StepError::Violation)?;
        }
        self.log = Some(log);
        self.check_opened(shutdown).map_err(StepError::Violation)
    }

    fn check_opened(&mut self, shutdown: Shutdown) -> Result<(), String> {
        let Some(mut log) = self.log.take() else { return Ok(()) };
        if self.dice.one_in(2)
            && let Some(job) = log.due_deletions(Timestamp(i64::MAX))
        {
            job.run().map_err(|error| format!("cannot remove old files: {error}"))?;
        }
        let mut segments = self.read_files(&log)?;
        self.match_batches(&mut segments)?;
        recovered::adopt(&mut self.truth, &log, &segments, shutdown)?;
        let (start, end) = (self.truth.log_start, self.truth.end);
        self.note(|_| format!("  there is {start} to {end}"));
        answers::check_all(&mut log, &mut self.truth, &mut self.dice)?;
        let flush = self.dice.one_in(3);
        self.log = Some(log);
        if flush {
            self.flush_all()?;
            self.check_files()?;
        }
        Ok(())
    }

    fn flush_all(&mut self) -> Result<(), String> {
        let now = self.now();
        let Some(log) = &mut self.log else { return Ok(()) };
        log.flush(now).map_err(|error| format!("cannot flush: {error}"))?;
        self.truth.flushed(self.truth.end);
        self.note(|_| "flush".to_owned());
        Ok(())
    }

    /// Checks all files, which must be complete on the disk.
    pub(super) fn check_files(&mut self) -> Result<(), String> {
        self.end_faults();
        let Some(log) = self.log.take() else { return Ok(()) };
        let mut segments = self.read_files(&log)?;
        self.log = Some(log);
        self.match_batches(&mut segments)?;
        let last = segments.len().saturating_sub(1);
        let check = |(index, segment): (usize, &files::SegmentFiles)| {
            segment.check_indexes(&self.truth, index == last)
        };
        segments.iter().enumerate().try_for_each(check)
    }

    fn read_files(&self, log: &Log) -> Result<Vec<files::SegmentFiles>, String> {
        let deleted_allowed = log.next_deletion_due().is_some();
        files::read(&self.disk, &self.dir, log.log_end_offset().0, deleted_allowed)
    }

    /// A log that is being truncated fully may still have files with batches below its start.
    fn match_batches(&self, segments: &mut [files::SegmentFiles]) -> Result<(), String> {
        let zero_tail_allowed = self.config.preallocate;
        segments.iter_mut().try_for_each(|segment| segment.match_batches(&self.truth, zero_tail_allowed))
    }

    /// Closes the log cleanly; after that, nothing may be lost.
    pub(super) fn close_and_open(&mut self, shutdown: Shutdown) -> Result<(), String> {
        let now = self.now();
        let Some(mut log) = self.log.take() else { return Err("there is no log to close".to_owned()) };
        let closed = log.close(now);
        if let Err(error) = self.classify(closed) {
            return self.finish_step(Err(error));
        }
        self.note(|_| "close".to_owned());
        self.truth.flushed(self.truth.end);
        let marked = checkpoints::write_recovery_point(&self.disk, &log)
            .and_then(|()| checkpoints::write_log_start(&self.disk, &log));
        let marked = marked.map(|()| self.truth.log_start_checkpointed = self.truth.log_start);
        let marked = marked.and_then(|()| checkpoints::write_clean_shutdown(&self.disk));
        if let Err(error) = self.classify(marked) {
            return self.finish_step(Err(error));
        }
        self.end_faults();
        let mut segments = self.read_files(&log)?;
        drop(log);
        self.match_batches(&mut segments)?;
        for segment in &segments {
            segment.check_indexes(&self.truth, false)?;
        }
        self.shut_down(if shutdown == Shutdown::PowerLoss {
            Interruption::PowerLoss
        } else {
            Interruption::Kill
        });
        self.open(Shutdown::CleanClose)
    }

    pub(super) fn now(&self) -> Timestamp {
        Timestamp(self.clock.now_ms())
    }
}
