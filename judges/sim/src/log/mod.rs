//! Crash simulator of one partition's log.
//!
//! [`run_round`] draws a configuration, a workload and faults from a seed and drives [`ottla_log::log::Log`] with them
//! on a [`SimDisk`](ottla_io::sim::SimDisk). The log is reopened after a clean close, after the death of its process,
//! and after a power loss between any two changes of the disk, also within an append, a truncation or a recovery. Each
//! time it is compared with a record kept apart from it:
//!
//! - its batches are the appended ones, byte for byte and without a hole. Everything flushed is there, and if only the
//!   process died, everything acknowledged. Nothing that was truncated has come back;
//! - every index entry is right, and so are lookups by offset and by time;
//! - producers, open and aborted transactions, last stable offset and leader epochs follow from the batches;
//! - the log start offset is not below its checkpoint, and the recovery point not above what is durable;
//! - retention has removed what it must and nothing else;
//! - an append that failed on a full disk has changed nothing, and succeeds once there is room;
//! - a recovery that resumes at a checkpoint ends as a full one does;
//! - the directory holds no stray files.
//!
//! A [`Plant`] is a bug of the disk, to prove that the checkers find it.

mod answers;
mod batch;
mod checkpoints;
mod faults;
mod files;
mod producers;
mod recovered;
mod resumed;
mod retention;
mod round;
mod scenario;
mod truth;
mod work;
mod workload;

use ottla_io::sim::{Names, PlantedBug};

use round::Round;
pub use round::RoundStats;

pub use crate::rounds::RoundFailure;
use crate::rounds::run_all;

/// A bug of the disk, to prove that the checkers find it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plant {
    /// Log files are never synced.
    LogNotSynced,
    /// Indexes are synced at once, their log files never.
    IndexBeforeLog,
    /// Log files are never truncated.
    TruncationForgotten,
    /// Index files are never truncated.
    IndexNotTrimmed,
    /// The names of a partition's files are never synced.
    NamesNotSynced,
}

impl Plant {
    /// All planted bugs.
    pub const ALL: [Self; 5] = [
        Self::LogNotSynced,
        Self::IndexBeforeLog,
        Self::TruncationForgotten,
        Self::IndexNotTrimmed,
        Self::NamesNotSynced,
    ];

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::LogNotSynced => "log-not-synced",
            Self::IndexBeforeLog => "index-before-log",
            Self::TruncationForgotten => "truncation-forgotten",
            Self::IndexNotTrimmed => "index-not-trimmed",
            Self::NamesNotSynced => "names-not-synced",
        }
    }

    fn bugs(self) -> Vec<PlantedBug> {
        let log = || Names::ending_in(".log");
        match self {
            Self::LogNotSynced => vec![PlantedBug::SkipSync(log())],
            Self::IndexBeforeLog => {
                vec![PlantedBug::SkipSync(log()), PlantedBug::DurableAtOnce(Names::ending_in("index"))]
            }
            Self::TruncationForgotten => vec![PlantedBug::IgnoreSetLen(log())],
            Self::IndexNotTrimmed => vec![PlantedBug::IgnoreSetLen(Names::ending_in("index"))],
            Self::NamesNotSynced => vec![PlantedBug::SkipSyncDir(Names::ending_in("t-0"))],
        }
    }
}

/// Runs the round of this seed. If it fails, it is run again for the trace.
pub fn run_round(seed: u64, plant: Option<Plant>) -> Result<RoundStats, Box<RoundFailure>> {
    let bugs = plant.map(Plant::bugs).unwrap_or_default();
    let mut round = Round::new(seed, &bugs, false);
    match round.run() {
        Ok(()) => Ok(round.stats),
        Err(what) => Err(Box::new(RoundFailure { seed, what, trace: trace_round(seed, plant).1 })),
    }
}

/// Runs the round of this seed and returns its result and its trace.
pub fn trace_round(seed: u64, plant: Option<Plant>) -> (Result<RoundStats, String>, Vec<String>) {
    let bugs = plant.map(Plant::bugs).unwrap_or_default();
    let mut round = Round::new(seed, &bugs, true);
    let result = round.run();
    let stats = round.stats;
    (result.map(|()| stats), round.into_trace())
}

/// Runs `rounds` rounds from `first_seed` on. Which seeds fail does not depend on the number of threads; the failure
/// with the lowest seed is returned.
pub fn run_rounds(
    first_seed: u64,
    rounds: u64,
    threads: usize,
    plant: Option<Plant>,
) -> Result<RoundStats, Box<RoundFailure>> {
    run_all(first_seed, rounds, threads, |seed| run_round(seed, plant))
}
