//! Crash simulator of an erasure.
//!
//! [`run_round`] draws a log from a seed, with all codecs, several leader epochs, and committed, aborted and open transactions, and
//! marks some of its records. It then erases them again and again from a new copy of that log, and each time the process dies or the
//! power fails one change of the disk later. After each crash, and after the erasure that follows it:
//!
//! - each batch has its offsets, leader epoch, producer and sequence, and each record that is not marked is as before;
//! - read-committed consumers get the same batches and aborted transactions, and each producer has its last sequence;
//! - searches by time find the records that are there.
//!
//! Once an erasure has ended, no file has a marked record, also after another loss of power.

mod check;
mod history;

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::{Arc, Mutex};

use ottla_forget::Offsets;
use ottla_io::Disk as _;
use ottla_io::sim::{Dice, Names, PlantedBug, SimClock, SimDisk};
use ottla_log::cleaner::{CleanError, Erasure, remove_deleted_files};
use ottla_log::log::{Log, OpenOptions};
use ottla_log::manager::{LogHandle, checkpoint_log, lock};
use ottla_record::{Offset, Timestamp};

use crate::rounds::{RoundFailure, Stats, changes, run_all};
use check::{check_files, check_log};
use history::History;

const DIR: &str = "/data/t-0";
const NOW: Timestamp = Timestamp(1_700_000_000_000);

/// A bug of the disk, to prove that the checkers find it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plant {
    /// New segments are not synced before they replace others.
    CleanedNotSynced,
    /// The names of a partition's files are not synced during an erasure.
    NamesNotSynced,
}

impl Plant {
    /// All planted bugs.
    pub const ALL: [Self; 2] = [Self::CleanedNotSynced, Self::NamesNotSynced];

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::CleanedNotSynced => "cleaned-not-synced",
            Self::NamesNotSynced => "names-not-synced",
        }
    }

    fn bug(self) -> PlantedBug {
        match self {
            Self::CleanedNotSynced => PlantedBug::SkipSync(Names::ending_in(".log.cleaned")),
            Self::NamesNotSynced => PlantedBug::SkipSyncDir(Names::ending_in("t-0")),
        }
    }
}

/// Counts of what happened in the rounds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ErasureStats {
    /// Marked records.
    pub erased: u64,
    /// Erasures that were interrupted.
    pub crashes: u64,
}

impl Stats for ErasureStats {
    fn add(&mut self, other: &Self) {
        self.erased += other.erased;
        self.crashes += other.crashes;
    }
}

/// Runs the round of this seed.
pub fn run_round(seed: u64, plant: Option<Plant>) -> Result<ErasureStats, Box<RoundFailure>> {
    let (result, trace) = trace_round(seed, plant);
    result.map_err(|what| Box::new(RoundFailure { seed, what, trace }))
}

/// Runs the round of this seed, and returns its result and the changes of the disk in its last erasure.
pub fn trace_round(seed: u64, plant: Option<Plant>) -> (Result<ErasureStats, String>, Vec<String>) {
    let mut dice = Dice::new(seed);
    let history = History::draw(&mut dice);
    let mut stats = ErasureStats { erased: history.marked_count(), crashes: 0 };
    loop {
        let mut trace = Vec::new();
        match attempt(&history, stats.crashes, plant, &mut dice, &mut trace) {
            Ok(Attempt::Interrupted) => stats.crashes += 1,
            Ok(Attempt::Complete) => return (Ok(stats), trace),
            Err(what) => {
                return (Err(format!("with a crash after {} changes: {what}", stats.crashes)), trace);
            }
        }
    }
}

/// Runs `rounds` rounds from `first_seed` on; the failure with the lowest seed is returned.
pub fn run_rounds(
    first_seed: u64,
    rounds: u64,
    threads: usize,
    plant: Option<Plant>,
) -> Result<ErasureStats, Box<RoundFailure>> {
    run_all(first_seed, rounds, threads, |seed| run_round(seed, plant))
}

enum Attempt {
    Interrupted,
    Complete,
}

/// Writes the log, and erases with a crash after `changes_max` changes of the disk.
fn attempt(
    history: &History,
    changes_max: u64,
    plant: Option<Plant>,
    dice: &mut Dice,
    trace: &mut Vec<String>,
) -> Result<Attempt, String> {
    let mut disk = SimDisk::new(dice.roll(), &SimClock::new(NOW.0));
    disk.create_dir_all(Path::new("/data")).expect("an empty disk has room for a directory");
    disk.settle();
    let mut log = open(&disk, history, Offset(0))?;
    let durable = history.write(&mut lock(&log))?;
    if dice.one_in(2) {
        checkpoint_log(&log).map_err(|error| error.to_string())?;
    }
    // The checkpoint may be old, and recovery then reads the rewritten segments.
    let checkpoint = if dice.one_in(2) { durable } else { Offset(0) };
    let (offsets, mut end) = (history.order(), history.end());

    plant.into_iter().for_each(|plant| disk.plant(plant.bug()));
    disk.start_trace();
    disk.cut_power_after(changes_max);
    let erased = erase(&log, &offsets);
    trace.extend(changes(&disk));
    let attempt = if disk.is_off() { Attempt::Interrupted } else { Attempt::Complete };
    match attempt {
        Attempt::Complete => {
            erased.map_err(|error| error.to_string())?;
            disk.restore_power();
        }
        Attempt::Interrupted => {
            let loses_power = dice.one_in(2);
            disk = if loses_power { disk.crash(dice.roll()) } else { disk.kill() };
            disk.restore_power();
            log = open(&disk, history, checkpoint)?;
            let kept = lock(&log).log_end_offset();
            if kept < if loses_power { durable } else { end } {
                return Err(format!("the log ends at {kept} of {end}, {durable} of them durable"));
            }
            end = kept;
            check_log(&mut lock(&log), history, end)?;
            erase(&log, &offsets).map_err(|error| error.to_string())?;
        }
    }
    check_log(&mut lock(&log), history, end)?;
    check_files(&disk)?;

    let durable = lock(&log).recovery_point();
    disk = disk.crash(dice.roll());
    log = open(&disk, history, checkpoint)?;
    let end = lock(&log).log_end_offset();
    if end < durable {
        return Err(format!("after the erasure the log ends at {end}, but {durable} were durable"));
    }
    check_log(&mut lock(&log), history, end)?;
    check_files(&disk)?;
    Ok(attempt)
}

/// Opens the log as after a crash. All of its records count as replicated.
fn open(disk: &SimDisk, history: &History, recovery_point: Offset) -> Result<LogHandle, String> {
    let options = OpenOptions {
        config: Arc::clone(&history.config),
        clean_shutdown: false,
        recovery_point,
        log_start_offset: Offset(0),
        was_compacted: false,
        topic_id: None,
        now: NOW,
    };
    let (mut log, _) =
        Log::open(Arc::new(disk.clone()), Path::new(DIR), &options).map_err(|error| error.to_string())?;
    log.update_high_watermark(log.log_end_offset_metadata());
    Ok(Arc::new(Mutex::new(log)))
}

/// The steps of a broker.
fn erase(log: &LogHandle, offsets: &Offsets) -> Result<(), CleanError> {
    let mut pace = |_| ControlFlow::Continue(());
    if let Some(erasure) = Erasure::find(log, offsets, NOW, &mut pace)? {
        assert!(erasure.prepare(NOW)?, "all records are replicated");
        erasure.rewrite(NOW, &mut pace)?;
    }
    remove_deleted_files(log)
}
