//! Simulator of a share group: one partition whose records the members share, and the share coordinator that stores its
//! state.
//!
//! Members accept, release and reject records, renew locks, let locks expire, crash, and retry. Leaders change, and the
//! former leader may not know for a while. Requests to the share coordinator get lost, fail, or arrive after their
//! sender has given up. The share coordinator moves, too, and may lose uncommitted state. Old records are deleted and
//! compacted. Some groups have dead letters, whose writes fail or succeed unnoticed, and some have delays.
//!
//! The code under test checks its own invariants after each event. Besides that:
//!
//! - no leader hands out a record to two members at once, or more often than the delivery limit allows;
//! - a record whose accept or reject was confirmed is not handed out again;
//! - after the faults the group gets to the end of the log, and every record was accepted, rejected or delivered as
//!   often as allowed;
//! - in a group with dead letters, every record was accepted or has a letter, and only failed records have one;
//! - no record is handed out before its delay ends, also by the next leader if its release was confirmed.
//!
//! A [`Plant`] is a bug in the code around the share partition, to prove that the checkers find it.

mod dead_letters;
mod leader;
mod log;
mod member;
mod store;
mod truth;
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind};

use ottla_io::sim::Dice;

use crate::rounds::{RoundFailure, Stats, panic_text, run_all};
use world::World;

const EVENTS: usize = 600;

/// A bug in the code around the share partition, to prove that the checkers find it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plant {
    /// A new leader takes records without stored state for acknowledged if later records have a state.
    HolesSkipped,
    /// If a write fails after the locks of its records have expired, the leader ignores the error.
    LateFailureIgnored,
    /// A new leader reads the state without its leader epoch, so the former leader is not fenced.
    NotFenced,
    /// The share coordinator acknowledges a write before it is committed.
    AcknowledgedTooSoon,
    /// More of the share coordinator's log is deleted than it allows.
    CutTooFar,
    /// Records are archived although their dead letters have failed, as Kafka does.
    LetterFailureIgnored,
    /// A new leader takes archiving records for archived.
    ArchivingSkipped,
    /// A new leader takes the delays of stored records for over.
    DelaysForgotten,
}

impl Plant {
    /// All planted bugs.
    pub const ALL: [Self; 8] = [
        Self::HolesSkipped,
        Self::LateFailureIgnored,
        Self::NotFenced,
        Self::AcknowledgedTooSoon,
        Self::CutTooFar,
        Self::LetterFailureIgnored,
        Self::ArchivingSkipped,
        Self::DelaysForgotten,
    ];

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::HolesSkipped => "holes-skipped",
            Self::LateFailureIgnored => "late-failure-ignored",
            Self::NotFenced => "not-fenced",
            Self::AcknowledgedTooSoon => "acknowledged-too-soon",
            Self::CutTooFar => "cut-too-far",
            Self::LetterFailureIgnored => "letter-failure-ignored",
            Self::ArchivingSkipped => "archiving-skipped",
            Self::DelaysForgotten => "delays-forgotten",
        }
    }
}

/// Counts of what happened in the rounds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ShareStats {
    /// Deliveries of records.
    pub deliveries: u64,
    /// Records whose accept or reject was confirmed to the member.
    pub settled: u64,
    /// Records that reached the delivery limit.
    pub given_up: u64,
    /// Acknowledgements that failed.
    pub refused: u64,
    /// Leaders that were elected.
    pub leaders: u64,
    /// Writes of state that failed for the leader.
    pub failed_writes: u64,
    /// Changes of the share coordinator.
    pub reloads: u64,
    /// Deletions of old records from the share coordinator's log.
    pub cuts: u64,
    /// Dead letters that were written, repeated ones included.
    pub dead_letters: u64,
    /// Deliveries that followed a delay.
    pub delayed: u64,
}

impl Stats for ShareStats {
    fn add(&mut self, other: &Self) {
        self.deliveries += other.deliveries;
        self.settled += other.settled;
        self.given_up += other.given_up;
        self.refused += other.refused;
        self.leaders += other.leaders;
        self.failed_writes += other.failed_writes;
        self.reloads += other.reloads;
        self.cuts += other.cuts;
        self.dead_letters += other.dead_letters;
        self.delayed += other.delayed;
    }
}

/// Runs `rounds` rounds, each with a new group.
///
/// # Errors
/// A checker failed; the error is that of the lowest seed.
pub fn run_rounds(
    first_seed: u64,
    rounds: u64,
    threads: usize,
    plant: Option<Plant>,
) -> Result<ShareStats, Box<RoundFailure>> {
    run_all(first_seed, rounds, threads, |seed| {
        let (result, trace) = run(seed, plant, false);
        result.map_err(|what| Box::new(RoundFailure { seed, what, trace }))
    })
}

/// Runs the round of one seed and returns its trace.
pub fn trace_round(seed: u64, plant: Option<Plant>) -> (Result<ShareStats, String>, Vec<String>) {
    run(seed, plant, true)
}

/// Runs events chosen by `script`, as [`Dice::scripted`] reads it.
///
/// # Panics
/// A checker failed.
pub fn follow_script(script: &[u8]) {
    let mut world = World::new(Dice::scripted(script), None, false);
    while world.dice.follows_script() {
        world.step();
    }
    world.end();
}

fn run(seed: u64, plant: Option<Plant>, with_trace: bool) -> (Result<ShareStats, String>, Vec<String>) {
    let mut world = World::new(Dice::new(seed), plant, with_trace);
    let round = AssertUnwindSafe(|| {
        for _ in 0..EVENTS {
            world.step();
        }
        world.end();
    });
    let result = catch_unwind(round).map_err(|panic| panic_text(&*panic));
    let stats = world.stats;
    (result.map(|()| stats), world.into_trace())
}
