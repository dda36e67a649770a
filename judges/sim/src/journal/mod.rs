//! Crash simulator of a log directory whose logs are flushed through its journal.
//!
//! [`run_round`] draws steps from a seed: appends, flushes, truncations, deleted partitions, erasures, retention, segments that leave for a
//! tier, failures of the journal's file, restarts, and a visit of software that knows no journal. It plays them again and again, and each
//! time the process dies or the power fails one change of the disk later. The other steps follow, and a last loss of power. After each start:
//!
//! - each log has all records that were acknowledged, and no other bytes at any offset than were appended there last;
//! - no file has a record whose erasure has ended.

mod world;

use ottla_io::sim::{Dice, Names, PlantedBug};
use ottla_log::paths::JOURNAL;

use crate::rounds::{RoundFailure, Stats, run_all};
use world::World;

const STEPS: usize = 60;

/// A bug of the disk, to prove that the checkers find it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plant {
    /// The journal is not synced.
    JournalNotSynced,
    /// Segments are not synced before their entries are overwritten, removed or voided.
    SegmentsNotSynced,
    /// The names in a partition's directory, its mark among them, are not synced.
    NamesNotSynced,
}

impl Plant {
    /// All planted bugs.
    pub const ALL: [Self; 3] = [Self::JournalNotSynced, Self::SegmentsNotSynced, Self::NamesNotSynced];

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::JournalNotSynced => "journal-not-synced",
            Self::SegmentsNotSynced => "segments-not-synced",
            Self::NamesNotSynced => "names-not-synced",
        }
    }

    fn bug(self) -> PlantedBug {
        match self {
            Self::JournalNotSynced => PlantedBug::SkipSync(Names::ending_in(JOURNAL)),
            Self::SegmentsNotSynced => PlantedBug::SkipSync(Names::ending_in(".log")),
            Self::NamesNotSynced => PlantedBug::SkipSyncDir(Names::ending_in("-0")),
        }
    }
}

/// Counts of what happened in the rounds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct JournalStats {
    /// Plays that were interrupted.
    pub crashes: u64,
    /// Flushes of logs that the journal has taken.
    pub journaled: u64,
    /// Those that needed a sync of the segment.
    pub synced: u64,
    /// Starts at which a segment lacked bytes that the journal had.
    pub restored: u64,
}

impl Stats for JournalStats {
    fn add(&mut self, other: &Self) {
        self.crashes += other.crashes;
        self.journaled += other.journaled;
        self.synced += other.synced;
        self.restored += other.restored;
    }
}

/// Runs the round of this seed.
pub fn run_round(seed: u64, plant: Option<Plant>) -> Result<JournalStats, Box<RoundFailure>> {
    let (result, trace) = trace_round(seed, plant);
    result.map_err(|what| Box::new(RoundFailure { seed, what, trace }))
}

/// Runs the round of this seed, and returns its result and the steps of its last play.
pub fn trace_round(seed: u64, plant: Option<Plant>) -> (Result<JournalStats, String>, Vec<String>) {
    let mut dice = Dice::new(seed);
    let steps: Vec<u64> = (0..STEPS).map(|_| dice.roll()).collect();
    let mut stats = JournalStats::default();
    loop {
        let mut world = World::new(seed, plant.map(Plant::bug));
        let played = world.play(&steps, stats.crashes, &mut dice);
        if let Err(what) = played {
            return (Err(format!("with a crash after {} changes: {what}", stats.crashes)), world.trace);
        }
        stats.add(&world.stats);
        if world.stats.crashes == 0 {
            return (Ok(stats), world.trace);
        }
    }
}

/// Runs `rounds` rounds from `first_seed` on; the failure with the lowest seed is returned.
pub fn run_rounds(
    first_seed: u64,
    rounds: u64,
    threads: usize,
    plant: Option<Plant>,
) -> Result<JournalStats, Box<RoundFailure>> {
    run_all(first_seed, rounds, threads, |seed| run_round(seed, plant))
}
