//! Simulator of tiered storage.
//!
//! Three nodes keep one partition in real logs on simulated disks. They copy, expire and read its segments with the steps of
//! [`ottla_tiered`], on a store in memory. Nodes are killed, lose power or their disk, lag behind both kinds of metadata, and move the
//! log between directories. The topic changes its leader and configuration, and is deleted and created anew. A step may sleep for
//! long, fail, or be dropped at any `await`. The rules:
//!
//! - a log start offset only passes records that retention, DeleteRecords or turning tiering off has given up;
//! - each replica in sync has all other acknowledged records on its disk or in a finished copy;
//! - readers get these records' own bytes, and with `read_committed` exactly the committed ones; a slice stays right while it is held;
//! - a search by time finds the first such record;
//! - a follower has its leader's producers and epochs, wherever it has started;
//! - each object has a record, and each finished copy all its objects. The one exception is the upload of a writer that was so slow
//!   that another has deleted its copy as abandoned: it must delete that object itself, unless it fails or dies first;
//! - readers miss no records but erased ones, and once each node has reported an order as done, no object has its records, with the
//!   same exception. One round in three has orders;
//! - once all is well, all replicas get in sync, the leader's first offset can be read, all copies are finished or gone, and
//!   nothing is left of deleted topics or, in store and caches, of erased records.

mod erasure;
mod node;
mod reads;
mod replication;
mod round;
mod store;
mod tier;
mod truth;
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::rounds::{RoundFailure, Stats, panic_text, run_all};
use round::Round;

/// A bug of the node around the code under test, to prove that the checkers find it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plant {
    /// Local retention takes a started copy for a finished one.
    LocalSegmentGoesEarly,
    /// The manifest reaches the store after the record "finished".
    FinishedBeforeManifest,
    /// Objects are deleted before the record "deletion started".
    ObjectsDeletedEarly,
    /// A leader applies retention without confirming its metadata.
    StaleLeaderDeletes,
    /// A node takes a topic for deleted without confirming its metadata.
    YoungTopicSwept,
    /// An evicted file of the cache reads as zeros.
    EvictedWhileSent,
    /// A new follower keeps no leader epochs below its local start.
    EpochsCutAtLocalStart,
    /// A node reports an erasure as done while old objects are still to be deleted.
    ErasureReportedEarly,
}

impl Plant {
    /// All planted bugs.
    pub const ALL: [Self; 8] = [
        Self::LocalSegmentGoesEarly,
        Self::FinishedBeforeManifest,
        Self::ObjectsDeletedEarly,
        Self::StaleLeaderDeletes,
        Self::YoungTopicSwept,
        Self::EvictedWhileSent,
        Self::EpochsCutAtLocalStart,
        Self::ErasureReportedEarly,
    ];

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::LocalSegmentGoesEarly => "local-segment-goes-early",
            Self::FinishedBeforeManifest => "finished-before-manifest",
            Self::ObjectsDeletedEarly => "objects-deleted-early",
            Self::StaleLeaderDeletes => "stale-leader-deletes",
            Self::YoungTopicSwept => "young-topic-swept",
            Self::EvictedWhileSent => "evicted-while-sent",
            Self::EpochsCutAtLocalStart => "epochs-cut-at-local-start",
            Self::ErasureReportedEarly => "erasure-reported-early",
        }
    }
}

/// Counts of what happened in the rounds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RemoteStats {
    /// Batches appended.
    pub batches: u64,
    /// Copies that were finished.
    pub copies: u64,
    /// Remote segments that were deleted.
    pub deletions: u64,
    /// Objects that were written after their copy was deleted as abandoned.
    pub late_objects: u64,
    /// Reads that the cache has answered.
    pub remote_reads: u64,
    /// Batches of aborted transactions that `read_committed` readers have skipped in them.
    pub remote_aborted: u64,
    /// Searches by time that ended in a remote segment.
    pub remote_searches: u64,
    /// Followers that have started behind a remote segment.
    pub remote_starts: u64,
    /// Logs with a remote part that have moved to another directory.
    pub moves: u64,
    /// Kills, power losses and lost disks.
    pub crashes: u64,
    /// Elections of a leader that was not in sync.
    pub unclean_elections: u64,
    /// Orders that all nodes have reported as done.
    pub erasures: u64,
    /// Batches that were read without their erased records.
    pub erased_reads: u64,
}

impl Stats for RemoteStats {
    fn add(&mut self, other: &Self) {
        self.batches += other.batches;
        self.copies += other.copies;
        self.deletions += other.deletions;
        self.late_objects += other.late_objects;
        self.remote_reads += other.remote_reads;
        self.remote_aborted += other.remote_aborted;
        self.remote_searches += other.remote_searches;
        self.remote_starts += other.remote_starts;
        self.moves += other.moves;
        self.crashes += other.crashes;
        self.unclean_elections += other.unclean_elections;
        self.erasures += other.erasures;
        self.erased_reads += other.erased_reads;
    }
}

/// Runs the round of this seed. If it fails, it is run again for the trace.
pub fn run_round(seed: u64, plant: Option<Plant>) -> Result<RemoteStats, Box<RoundFailure>> {
    run(seed, plant, false)
        .0
        .map_err(|what| Box::new(RoundFailure { seed, what, trace: trace_round(seed, plant).1 }))
}

/// Runs the round of this seed and returns its result and its trace.
pub fn trace_round(seed: u64, plant: Option<Plant>) -> (Result<RemoteStats, String>, Vec<String>) {
    run(seed, plant, true)
}

/// Runs `rounds` rounds from `first_seed` on. Which seeds fail does not depend on the number of threads; the failure
/// with the lowest seed is returned.
pub fn run_rounds(
    first_seed: u64,
    rounds: u64,
    threads: usize,
    plant: Option<Plant>,
) -> Result<RemoteStats, Box<RoundFailure>> {
    run_all(first_seed, rounds, threads, |seed| run_round(seed, plant))
}

fn run(seed: u64, plant: Option<Plant>, with_trace: bool) -> (Result<RemoteStats, String>, Vec<String>) {
    let mut round = Round::new(seed, plant, with_trace);
    let result = catch_unwind(AssertUnwindSafe(|| round.run()));
    let result = result.unwrap_or_else(|panic| Err(format!("a panic: {}", panic_text(&*panic))));
    let (stats, trace) = round.finish();
    (result.map(|()| stats), trace)
}
