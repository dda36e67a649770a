//! Simulator of `ottla.cross.zone=store`: the real queue, routes, references and sweep on three brokers with one partition. Brokers stall,
//! restart and lose bundles; leaders change; the store is slow, and loses and damages objects.
//!
//! The logs are plain lists, and the producers never send a batch twice, so that no sequence can hide a fault. Each log must have what
//! the direct way would have written: whole batches of producers, those of a connection in their order and without holes, and all that
//! were acknowledged. Also, no object is written twice, no intact object fails a download, and none outlives its time or an erasure.

mod broker;
mod world;

use crate::rounds::{RoundFailure, Stats, run_all};
use world::World;

/// A bug that the checkers must find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plant {
    /// An entry forwards requests in the order in which their uploads end.
    UploadOrder,
    /// A request that needs no object overtakes those in a buffer.
    DirectOvertakes,
    /// A reference is used for the batch that has its offset after a truncation.
    ReferenceSurvives,
    /// A broker names its objects as it did before its restart.
    NameReused,
    /// A body from the store is not checked.
    NoCrc,
    /// A batch that the leader has built anew gets the reference of the original.
    RebuiltReference,
    /// A follower reports the end of a response before it has the bodies.
    OffsetRaisedEarly,
    /// An entry answers once the store has the batch.
    EarlyAnswer,
    /// An entry forwards a request however old it is.
    DeadlineIgnored,
    /// The sweep after an erasure is an ordinary one.
    ObjectOutlivesErasure,
    /// An entry forwards a request after it has lost an earlier one.
    RouteIgnored,
}

impl Plant {
    /// All of them.
    pub const ALL: [Self; 11] = [
        Self::UploadOrder,
        Self::DirectOvertakes,
        Self::ReferenceSurvives,
        Self::NameReused,
        Self::NoCrc,
        Self::RebuiltReference,
        Self::OffsetRaisedEarly,
        Self::EarlyAnswer,
        Self::DeadlineIgnored,
        Self::ObjectOutlivesErasure,
        Self::RouteIgnored,
    ];

    /// Its name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::UploadOrder => "upload-order",
            Self::DirectOvertakes => "direct-overtakes",
            Self::ReferenceSurvives => "reference-survives",
            Self::NameReused => "name-reused",
            Self::NoCrc => "no-crc",
            Self::RebuiltReference => "rebuilt-reference",
            Self::OffsetRaisedEarly => "offset-raised-early",
            Self::EarlyAnswer => "early-answer",
            Self::DeadlineIgnored => "deadline-ignored",
            Self::ObjectOutlivesErasure => "object-outlives-erasure",
            Self::RouteIgnored => "route-ignored",
        }
    }
}

/// What happened in some rounds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ZoneStats {
    /// Batches that producers know to be stored.
    pub acknowledged: usize,
    /// Bodies that a broker has taken from the store.
    pub references: usize,
    /// Downloads after which a broker has asked for the bytes.
    pub fallbacks: usize,
    /// Batches that a follower has cut off.
    pub truncated: usize,
}

impl Stats for ZoneStats {
    fn add(&mut self, other: &Self) {
        self.acknowledged += other.acknowledged;
        self.references += other.references;
        self.fallbacks += other.fallbacks;
        self.truncated += other.truncated;
    }
}

/// Runs `rounds` rounds from `first_seed` on.
///
/// # Errors
///
/// The failure with the lowest seed.
pub fn run_rounds(
    first_seed: u64,
    rounds: u64,
    threads: usize,
    plant: Option<Plant>,
) -> Result<ZoneStats, Box<RoundFailure>> {
    run_all(first_seed, rounds, threads, |seed| {
        trace_round(seed, plant).0.map_err(|what| Box::new(RoundFailure { seed, what, trace: Vec::new() }))
    })
}

/// Runs the round of one seed and returns its trace.
pub fn trace_round(seed: u64, plant: Option<Plant>) -> (Result<ZoneStats, String>, Vec<String>) {
    let mut world = World::new(seed, plant);
    (world.run().map(|()| world.stats), world.trace)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_pass_and_take_all_ways() {
        let stats = run_rounds(1, 5, 1, None).unwrap();
        assert!(
            stats.acknowledged > 500 && stats.references > 500 && stats.fallbacks > 0 && stats.truncated > 0,
            "{stats:?}"
        );
    }

    #[test]
    fn planted_bugs_are_found() {
        for plant in Plant::ALL {
            assert!(run_rounds(1, 300, 1, Some(plant)).is_err(), "{plant:?}");
        }
    }
}
