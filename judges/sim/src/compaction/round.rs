//! One round: a compacted log that is interrupted again and again, and checked each time it is reopened.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ottla_io::sim::{
    CrashOptions, Dice, Failure, Fault, FaultRule, Growth, Operation, PlantedBug, SimClock, SimDisk,
};
use ottla_io::{Clock as _, Disk as _};
use ottla_log::cleaner::{CleanError, Cleanable, Cleaner, CleanerSettings};
use ottla_log::config::{CleanupPolicy, LogConfig};
use ottla_log::log::{Log, OpenOptions};
use ottla_log::manager::{LogHandle, checkpoint_log, lock};
use ottla_log::validate::ValidationScratch;
use ottla_record::{Compressor, Offset, Timestamp};

use super::check::{base_offsets, check};
use super::truth::Truth;
use crate::rounds::{Stats, changes};

const LOG_DIR: &str = "/data";
const DIR: &str = "/data/t-0";
/// Most attempts to reopen a log.
const OPENINGS_MAX: usize = 50;

/// Counts of what happened in the rounds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CompactionStats {
    /// Steps taken.
    pub steps: u64,
    /// Batches appended.
    pub batches: u64,
    /// Cleanings that were completed.
    pub cleanings: u64,
    /// Cleanings that were interrupted.
    pub interrupted_cleanings: u64,
    /// Records that cleanings removed.
    pub dropped: u64,
    /// Segments that were merged into others.
    pub merged: u64,
    /// Times the log was opened after a kill or a power loss.
    pub crashes: u64,
}

impl Stats for CompactionStats {
    fn add(&mut self, other: &Self) {
        self.steps += other.steps;
        self.batches += other.batches;
        self.cleanings += other.cleanings;
        self.interrupted_cleanings += other.interrupted_cleanings;
        self.dropped += other.dropped;
        self.merged += other.merged;
        self.crashes += other.crashes;
    }
}

/// How the log is closed or interrupted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Interruption {
    CleanClose,
    Kill,
    PowerLoss,
}

/// The state of a running round.
pub(super) struct Round {
    pub(super) dice: Dice,
    pub(super) clock: SimClock,
    pub(super) disk: SimDisk,
    pub(super) dir: PathBuf,
    pub(super) config: LogConfig,
    pub(super) crash: CrashOptions,
    pub(super) steps: u64,
    pub(super) keys: u64,
    pub(super) producers: u64,
    /// The transactional producers; all their batches belong to transactions.
    pub(super) transactional: Vec<i64>,
    pub(super) map_bytes: usize,
    pub(super) truth: Truth,
    pub(super) log: LogHandle,
    /// The checkpointed recovery point. Log start and clean offset follow.
    pub(super) recovery_point: Offset,
    pub(super) log_start: Offset,
    pub(super) clean_to: Option<Offset>,
    pub(super) scratch: ValidationScratch,
    pub(super) compressor: Compressor,
    pub(super) next_value: u64,
    pub(super) stats: CompactionStats,
    pub(super) trace: Option<Vec<String>>,
}

impl Round {
    pub(super) fn new(seed: u64, bug: Option<PlantedBug>, with_trace: bool) -> Self {
        let mut dice = Dice::new(seed);
        let clock = SimClock::new(1_700_000_000_000);
        let disk = SimDisk::new(dice.roll(), &clock);
        disk.create_dir_all(Path::new(LOG_DIR)).expect("an empty disk has room for a directory");
        disk.settle();
        bug.into_iter().for_each(|bug| disk.plant(bug));
        if with_trace {
            disk.start_trace();
        }
        let config = LogConfig {
            cleanup_policy: CleanupPolicy::COMPACT,
            segment_bytes: *dice.pick(&[300, 700, 1500, 4000]),
            segment_index_bytes: *dice.pick(&[48, 120, 4096]),
            index_interval_bytes: *dice.pick(&[0, 100, 300, 4096]),
            min_compaction_lag_ms: *dice.pick(&[0, 0, 0, 100]),
            delete_retention_ms: *dice.pick(&[0, 200, 1000]),
            file_delete_delay_ms: *dice.pick(&[0, 100]),
            message_timestamp_after_max_ms: i64::MAX,
            producer_id_expiration_ms: i64::MAX / 4,
            ..LogConfig::default()
        };
        let growth = *dice.pick(&[Growth::Zeros, Growth::Either, Growth::Garbage]);
        let producers = dice.between(1, 4);
        let dir = PathBuf::from(DIR);
        let options = open_options(&config, Timestamp(clock.now_ms()));
        let (log, _) = Log::open(Arc::new(disk.clone()), &dir, &options).expect("a new log opens");
        Self {
            crash: CrashOptions { growth, ..CrashOptions::default() },
            steps: dice.between(30, 150),
            keys: *dice.pick(&[2, 8, 40]),
            producers,
            transactional: (1..=producers as i64).filter(|_| dice.one_in(2)).collect(),
            map_bytes: *dice.pick(&[24 * 20, 24 * 40, 1 << 16]),
            clock,
            disk,
            dir,
            config,
            truth: Truth::default(),
            log: Arc::new(Mutex::new(log)),
            recovery_point: Offset(0),
            log_start: Offset(0),
            clean_to: None,
            scratch: ValidationScratch::default(),
            compressor: Compressor::new(),
            next_value: 0,
            stats: CompactionStats::default(),
            trace: with_trace.then(Vec::new),
            dice,
        }
    }

    pub(super) fn run(&mut self) -> Result<(), String> {
        self.note(|round| format!("{:?} keys {} producers {}", round.config, round.keys, round.producers));
        for _ in 0..self.steps {
            self.stats.steps += 1;
            self.clock.advance(Duration::from_millis(self.dice.below(60)));
            self.step()?;
        }
        self.clean(false)?;
        self.reopen(Interruption::Kill)?;
        self.reopen(Interruption::CleanClose)
    }

    fn step(&mut self) -> Result<(), String> {
        match self.dice.below(100) {
            0..41 => self.append_data(),
            41..45 => self.checkpoint(),
            45..60 => self.end_transaction(),
            60..66 => self.flush(),
            66..72 => self.roll(),
            72..88 => self.clean(true),
            88..90 => self.delete_records(),
            90..93 => self.remove_files(),
            93..95 => self.truncate(),
            95..97 => self.reopen(Interruption::CleanClose),
            97..98 => self.reopen(Interruption::Kill),
            _ => self.reopen(Interruption::PowerLoss),
        }
    }

    pub(super) fn now(&self) -> Timestamp {
        Timestamp(self.clock.now_ms())
    }

    fn checkpoint(&mut self) -> Result<(), String> {
        self.note(|_| "recovery checkpoint".to_owned());
        checkpoint_log(&self.log).map_err(|error| error.to_string())
    }

    fn flush(&mut self) -> Result<(), String> {
        self.note(|_| "flush".to_owned());
        let now = self.now();
        let mut log = lock(&self.log);
        log.flush(now).map_err(|error| error.to_string())?;
        self.truth.durable = log.recovery_point().0;
        if self.dice.one_in(2) {
            self.recovery_point = log.recovery_point();
            self.log_start = log.log_start_offset();
        }
        Ok(())
    }

    fn roll(&mut self) -> Result<(), String> {
        self.note(|_| "roll".to_owned());
        let now = self.now();
        lock(&self.log).roll(now).map_err(|error| error.to_string())
    }

    /// Cleans the log; with `may_fail` often not to the end.
    fn clean(&mut self, may_fail: bool) -> Result<(), String> {
        let now = self.now();
        {
            let mut log = lock(&self.log);
            let end = log.log_end_offset_metadata();
            log.maybe_increment_high_watermark(end);
            if self.dice.one_in(2) {
                log.roll(now).map_err(|error| error.to_string())?;
            }
        }
        if !self.dice.one_in(4) {
            self.flush()?;
        }
        let cleanable =
            Cleanable::of(&mut lock(&self.log), self.clean_to, now).map_err(|error| error.to_string())?;
        self.note(|_| format!("clean {cleanable:?}"));
        if cleanable.cleanable_bytes == 0 {
            return Ok(());
        }
        self.clean_to = Some(cleanable.first_dirty_offset);
        self.truth.cleaning(cleanable.first_uncleanable_offset.0, now.0);
        let removal = (may_fail && self.dice.one_in(5)).then(|| (self.dice.below(8), self.deletable()));
        let stops_at = if may_fail && removal.is_none() { self.draw_fault() } else { u64::MAX };
        let mut cleaner = Cleaner::new(&CleanerSettings {
            dedupe_buffer_bytes: self.map_bytes,
            load_factor: 0.9,
            io_buffer_bytes: 4096,
            hash_key: [1, 2],
        });
        let (mut asked, mut removed) = (0, Ok(()));
        let handle = Arc::clone(&self.log);
        let mut pace = |_| {
            // The log is not locked here: retention may delete segments that are being read.
            if let Some((_, target)) = removal.filter(|(at, _)| *at == asked) {
                removed = delete_below(&handle, target, true, now);
            }
            asked += 1;
            if asked > stops_at { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let result = cleaner.clean(&self.log, &cleanable, now, &mut pace);
        self.disk.clear_faults();
        removed?;
        self.update_log_start();
        self.note(|_| format!("  {result:?}, meanwhile {removal:?}"));
        match result {
            Ok(cleaned) => {
                self.stats.cleanings += 1;
                self.stats.dropped += cleaned.stats.messages_read - cleaned.stats.messages_written;
                self.stats.merged += cleaned.stats.segments_read - cleaned.stats.segments_written;
                self.clean_to = Some(cleaned.clean_to);
                if self.disk.is_off() {
                    return self.reopen(Interruption::PowerLoss);
                }
                self.disk.restore_power();
                self.check()
            }
            Err(error) if !may_fail => Err(error.to_string()),
            Err(CleanError::Uncleanable(error)) => Err(error.to_string()),
            Err(CleanError::Changed) if removal.is_some() => {
                self.stats.interrupted_cleanings += 1;
                self.check_no_leftovers()?;
                self.check()
            }
            Err(CleanError::Stopped | CleanError::DiskFull(_)) if !self.disk.is_off() => {
                self.stats.interrupted_cleanings += 1;
                self.disk.restore_power();
                self.check_no_leftovers()?;
                self.check()
            }
            Err(_) => {
                self.stats.interrupted_cleanings += 1;
                let how = if self.disk.is_off() { Interruption::PowerLoss } else { Interruption::Kill };
                self.reopen(how)
            }
        }
    }

    /// Schedules a fault during a cleaning, or none. Returns the number of throttle calls after which the cleaning is
    /// stopped.
    fn draw_fault(&mut self) -> u64 {
        match self.dice.below(10) {
            0..4 => {
                let changes = self.dice.below(60);
                self.note(|_| format!("  (the power will fail after {changes} changes)"));
                self.disk.cut_power_after(changes);
            }
            4 => return self.dice.below(4),
            5 => {
                let suffix = *self.dice.pick(&[".log.cleaned", "index.cleaned"]);
                let operation = *self.dice.pick(&[Operation::Create, Operation::Write]);
                let full = Fault::Fail(Failure::NoSpace);
                self.disk.add_fault(FaultRule::once(operation, suffix, full).after(self.dice.below(3)));
            }
            6 => {
                let operation = *self.dice.pick(&[Operation::Rename, Operation::Sync, Operation::SyncDir]);
                let broken = Fault::FailAndForget(Failure::InputOutput);
                self.disk.add_fault(FaultRule::once(operation, "", broken).after(self.dice.below(12)));
            }
            _ => {}
        }
        u64::MAX
    }

    fn delete_records(&mut self) -> Result<(), String> {
        let (target, removes_files) = (self.deletable(), self.dice.one_in(2));
        delete_below(&self.log, target, removes_files, self.now())?;
        self.update_log_start();
        self.note(|_| format!("delete records below {target}"));
        Ok(())
    }

    /// A random offset below which records may be deleted.
    fn deletable(&mut self) -> Offset {
        let log = lock(&self.log);
        // Only durable records: else a power loss could leave a log that ends below its start, which the simulator
        // `log` tests.
        let (start, top) = (log.log_start_offset().0, log.high_watermark().0.min(self.truth.durable));
        drop(log);
        let target = self.dice.between(start as u64, top.max(start) as u64) as i64;
        // The truth computes the producers from all batches, so none may be deleted in part.
        let first_batch =
            self.truth.batches.iter().find(|batch| batch.last >= target).map(|batch| batch.base);
        Offset(first_batch.filter(|base| *base <= top).unwrap_or(start).max(start))
    }

    fn update_log_start(&mut self) {
        self.log_start = lock(&self.log).log_start_offset();
        self.truth.log_start = self.log_start.0;
        self.truth.add_uncertain_producers();
    }

    fn remove_files(&mut self) -> Result<(), String> {
        let now = self.now();
        let job = lock(&self.log).due_deletions(now);
        job.map_or(Ok(()), |job| job.run()).map_err(|error| error.to_string())
    }

    /// Truncates the log as a follower does, seldom below what is replicated.
    fn truncate(&mut self) -> Result<(), String> {
        let now = self.now();
        let mut log = lock(&self.log);
        let floor = if self.dice.one_in(4) { log.log_start_offset() } else { log.high_watermark() };
        // If a cleaning removed a record for a later one of its key, and that one is truncated, neither is left.
        let (floor, end) = (floor.0.max(self.truth.replicated), self.truth.end());
        // After a restart, the log ends at the end of its last batch, so the target must be the end of a batch.
        let ends: Vec<i64> =
            self.truth.batches.iter().map(|batch| batch.last + 1).filter(|end| *end >= floor).collect();
        if ends.is_empty() || floor > end {
            return Ok(());
        }
        let target = *self.dice.pick(&ends);
        // The log manager, too, lowers the clean offset before the truncation.
        self.clean_to = self.clean_to.map(|clean_to| clean_to.min(Offset(target)));
        log.truncate_to(Offset(target), now).map_err(|error| error.to_string())?;
        self.recovery_point = log.recovery_point();
        let log_end = log.log_end_offset().0;
        drop(log);
        self.note(|_| format!("truncate to {target}, the log ends at {log_end}"));
        self.check_truncation(log_end, target)?;
        self.check()
    }

    /// The log ends at `end` now. Batches before it that a cleaning had removed are forgotten as well.
    fn check_truncation(&mut self, end: i64, target: i64) -> Result<(), String> {
        if end > target {
            return Err(format!("cut at {target}, the log ends at {end}"));
        }
        self.truth.truncate(target);
        if end != self.truth.end() {
            return Err(format!("cut at {target}, the log ends at {end}, expected {}", self.truth.end()));
        }
        Ok(())
    }

    /// Closes or interrupts the log and reopens it.
    fn reopen(&mut self, how: Interruption) -> Result<(), String> {
        self.note(|_| format!("{how:?}"));
        let mut clean_shutdown = false;
        let mut how = how;
        if how == Interruption::CleanClose {
            let now = self.now();
            let mut log = lock(&self.log);
            log.close(now).map_err(|error| error.to_string())?;
            self.recovery_point = log.recovery_point();
            self.truth.durable = self.truth.end();
            clean_shutdown = true;
        }
        for _ in 0..OPENINGS_MAX {
            self.shut_down(how);
            if self.dice.one_in(6) {
                self.disk.cut_power_after(self.dice.below(20));
            }
            let options = OpenOptions {
                clean_shutdown,
                recovery_point: self.recovery_point,
                log_start_offset: self.log_start,
                was_compacted: self.clean_to.is_some(),
                ..open_options(&self.config, self.now())
            };
            match Log::open(Arc::new(self.disk.clone()), &self.dir, &options) {
                Ok((log, summary)) => {
                    self.note(|_| format!("  {summary:?}"));
                    self.disk.restore_power();
                    self.log = Arc::new(Mutex::new(log));
                    self.stats.crashes += u64::from(!clean_shutdown);
                    return self.check_opened(how);
                }
                Err(error) if self.disk.is_off() => {
                    self.note(|_| format!("  opening failed: {error}"));
                    how = Interruption::PowerLoss;
                }
                Err(error) => return Err(error.to_string()),
            }
        }
        Err(format!("not open after {OPENINGS_MAX} attempts"))
    }

    fn shut_down(&mut self, how: Interruption) {
        self.disk = match how {
            Interruption::CleanClose | Interruption::Kill => self.disk.kill(),
            Interruption::PowerLoss => self.disk.crash_with(self.dice.roll(), &self.crash),
        };
    }

    fn check_opened(&mut self, how: Interruption) -> Result<(), String> {
        let end = lock(&self.log).log_end_offset().0;
        let all = self.truth.end();
        if end < self.truth.durable || (how != Interruption::PowerLoss && end < all) || end > all {
            let durable = self.truth.durable;
            return Err(format!("the log ends at {end} of {all}, {durable} of them durable"));
        }
        self.truth.truncate(end);
        if how == Interruption::PowerLoss {
            // Recovery cannot tell a lost batch from a cleaned one, so any batch that was not flushed may be missing.
            let there = base_offsets(&mut lock(&self.log))?;
            let durable = self.truth.durable;
            self.truth.remove(|batch| batch.base >= durable && !there.contains(&batch.base));
        }
        self.recovery_point = self.recovery_point.min(Offset(end));
        if self.clean_to.is_some_and(|clean_to| clean_to.0 > end) {
            self.clean_to = Some(lock(&self.log).log_start_offset());
        }
        self.check_no_leftovers()?;
        self.check()
    }

    fn check(&mut self) -> Result<(), String> {
        let clean_to = self.clean_to.map(|clean_to| clean_to.0);
        check(&mut lock(&self.log), &self.truth, clean_to, self.config.delete_retention_ms)
    }

    fn check_no_leftovers(&self) -> Result<(), String> {
        let listing = self.disk.list(&self.dir).map_err(|error| error.to_string())?;
        match listing.iter().find(|entry| entry.name.ends_with(".cleaned") || entry.name.ends_with(".swap")) {
            Some(entry) => Err(format!("{} is left behind", entry.name)),
            None => Ok(()),
        }
    }

    /// Adds a line to the trace, if there is one, after the changes of the disk since the last line.
    pub(super) fn note(&mut self, line: impl FnOnce(&Self) -> String) {
        if self.trace.is_some() {
            let line = line(self);
            let disk = changes(&self.disk);
            let trace = self.trace.get_or_insert_default();
            trace.extend(disk);
            trace.push(line);
        }
    }

    pub(super) fn into_trace(self) -> Vec<String> {
        self.trace.unwrap_or_default()
    }
}

/// Deletes records, and the segments that have none left.
fn delete_below(log: &LogHandle, target: Offset, removes_files: bool, now: Timestamp) -> Result<(), String> {
    let mut log = lock(log);
    log.maybe_increment_log_start_offset(target).map_err(|error| error.to_string())?;
    if removes_files {
        log.delete_old_segments(now).map_err(|error| error.to_string())?;
    }
    Ok(())
}

fn open_options(config: &LogConfig, now: Timestamp) -> OpenOptions {
    OpenOptions {
        config: Arc::new(config.clone()),
        clean_shutdown: true,
        recovery_point: Offset(0),
        log_start_offset: Offset(0),
        was_compacted: false,
        topic_id: None,
        now,
    }
}
