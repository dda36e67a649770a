//! Simulator of the metadata quorum: real replicas over real logs, on a simulated network, disk and clock.
//!
//! A world has three to five controllers. A client appends records through the leader; an administrator adds and
//! removes voters. Messages are late, overtake each other, or get lost on links that work in one direction only. Disks
//! take time to sync. Processes die, and machines lose power and all that was not synced. Snapshots replace old
//! records. Static voters lose their disks, one at a time. Then the faults stop, and the quorum has to elect a leader
//! and catch up.
//!
//! The checkers compare all replicas:
//!
//! - an epoch has one leader;
//! - an offset has one record in an epoch, on every disk;
//! - what one replica has committed, no other replica commits differently, and no later leader lacks;
//! - records whose append was acknowledged to the client stay;
//! - no replica stops because of another history;
//! - in the end there is one leader, all replicas have the same log, and a new record reaches all of them.
//!
//! A [`Plant`] is a bug in the code that drives a replica, to prove that the checkers find it.

mod faults;
mod outputs;
mod replica;
#[cfg(test)]
mod tests;
mod truth;
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind};

use ottla_io::sim::Dice;

use crate::rounds::{RoundFailure, Stats, panic_text, run_all};
use world::World;

/// A bug in the code that drives a replica, to prove that the checkers find it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plant {
    /// A restarted replica has forgotten its vote.
    VoteForgotten,
    /// A restarted leader goes on in the epoch that it led (KAFKA-10527).
    EpochResumed,
    /// A replica reports its log as synced before it is (etcd 14370).
    SyncSkipped,
    /// An append is acknowledged to the client before it is committed.
    AnsweredTooSoon,
}

impl Plant {
    /// All planted bugs.
    pub const ALL: [Self; 4] =
        [Self::VoteForgotten, Self::EpochResumed, Self::SyncSkipped, Self::AnsweredTooSoon];

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::VoteForgotten => "vote-forgotten",
            Self::EpochResumed => "epoch-resumed",
            Self::SyncSkipped => "sync-skipped",
            Self::AnsweredTooSoon => "answered-too-soon",
        }
    }
}

/// Counts of what happened in the rounds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ClusterStats {
    /// Messages that arrived.
    pub messages: u64,
    /// Epochs that had a leader.
    pub leaders: u64,
    /// Records whose append was acknowledged to the client.
    pub acknowledged: u64,
    /// Processes that were killed.
    pub kills: u64,
    /// Machines that lost power.
    pub power_losses: u64,
    /// Disks that were lost.
    pub wipes: u64,
    /// Links that were cut.
    pub cuts: u64,
    /// Truncations of a replica's log.
    pub truncations: u64,
    /// Snapshots that a replica fetched from a leader.
    pub snapshots: u64,
    /// Changes of the voters that succeeded.
    pub voter_changes: u64,
}

impl Stats for ClusterStats {
    fn add(&mut self, other: &Self) {
        self.messages += other.messages;
        self.leaders += other.leaders;
        self.acknowledged += other.acknowledged;
        self.kills += other.kills;
        self.power_losses += other.power_losses;
        self.wipes += other.wipes;
        self.cuts += other.cuts;
        self.truncations += other.truncations;
        self.snapshots += other.snapshots;
        self.voter_changes += other.voter_changes;
    }
}

/// Runs `rounds` rounds, each in a new world.
///
/// # Errors
/// A checker failed; the error is that of the lowest seed.
pub fn run_rounds(
    first_seed: u64,
    rounds: u64,
    threads: usize,
    plant: Option<Plant>,
) -> Result<ClusterStats, Box<RoundFailure>> {
    run_all(first_seed, rounds, threads, |seed| {
        let (result, _) = run_world(seed, plant, false);
        result.map_err(|what| Box::new(RoundFailure { seed, what, trace: Vec::new() }))
    })
}

/// Runs the round of one seed and returns its trace.
pub fn trace_round(seed: u64, plant: Option<Plant>) -> (Result<ClusterStats, String>, Vec<String>) {
    run_world(seed, plant, true)
}

fn run_world(
    seed: u64,
    plant: Option<Plant>,
    with_trace: bool,
) -> (Result<ClusterStats, String>, Vec<String>) {
    let mut world = World::new(Dice::new(seed), plant, with_trace);
    let result = catch_unwind(AssertUnwindSafe(|| world.run())).map_err(|panic| panic_text(&*panic));
    let stats = world.stats;
    (result.map(|()| stats), world.into_trace())
}
