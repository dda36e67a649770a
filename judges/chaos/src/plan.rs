//! The rounds that a seed stands for. They do not depend on the product or on what happens.

use std::fmt;

use clap::ValueEnum;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// What happens to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Blow {
    /// SIGKILL
    Kill,
    /// SIGTERM
    Stop,
    /// SIGSTOP, and later SIGCONT
    Hang,
    /// All its packets are dropped
    Cut,
    /// Its packets from and to other nodes are dropped; clients still reach it
    Isolate,
    /// Its packets from and to one other node are dropped
    CutLink,
    /// Other nodes cannot call it, while it can call them
    OneWayIn,
    /// It cannot call other nodes, while they can call it
    OneWayOut,
    /// Its disk has no space left
    FullDisk,
    /// Writes to its disk wait for up to half a second
    SlowDisk,
    /// Writes to its disk do not return
    StalledDisk,
    /// Its wall clock jumps by up to 50 minutes, and later back
    Clock,
    /// SIGKILL, and it returns with an empty disk
    Wipe,
    /// Node by node, the cluster goes back to a former commit and is upgraded; Apache Kafka is restarted likewise
    Upgrade,
}

impl Blow {
    /// The blows that a cluster answers at once.
    pub(crate) const QUICK: &[Self] = &[Self::Kill, Self::Stop, Self::Wipe];
}

impl fmt::Display for Blow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.to_possible_value().expect("no blow is hidden").get_name())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Round {
    pub(crate) blow: Blow,
    /// The victim and the other nodes, each by how far its id comes after that of the active controller, in a circle.
    pub(crate) places: [usize; 3],
    /// How far a clock jumps.
    pub(crate) jump_seconds: i64,
}

/// An upgrade restarts six times, so only the first deck and each of this many has one.
const DECKS_PER_UPGRADE: usize = 4;

/// Less than the hour by which a record's time may be ahead of a broker's.
const JUMPS_SECONDS: [i64; 6] = [-3000, -300, -20, 20, 300, 3000];

/// Deals shuffled decks of these blows, so that each kind comes equally often. A kind strikes the active controller every
/// second time. Fewer rounds are the beginning of more rounds.
pub(crate) fn rounds(seed: u64, blows: &[Blow], count: usize) -> Vec<Round> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut cards: Vec<(Blow, bool)> = blows.iter().map(|blow| (*blow, random.random())).collect();
    let is_all_upgrades = blows.iter().all(|blow| *blow == Blow::Upgrade);
    let mut rounds = Vec::new();
    for deck in 0..count {
        cards.shuffle(&mut random);
        if deck == 0 {
            // The cluster is created by the former binary, which the other blows are not about.
            cards.sort_by_key(|(blow, _)| *blow != Blow::Upgrade);
        }
        for (blow, strikes_controller) in &mut cards {
            if *blow == Blow::Upgrade && deck != 0 && deck % DECKS_PER_UPGRADE != 1 && !is_all_upgrades {
                continue;
            }
            let mut places = [0, 1, 2];
            places[1..].shuffle(&mut random);
            if !*strikes_controller {
                places.swap(0, 1);
                places[1..].shuffle(&mut random);
            }
            *strikes_controller = !*strikes_controller;
            let jump_seconds = JUMPS_SECONDS[random.random_range(0..JUMPS_SECONDS.len())];
            rounds.push(Round { blow: *blow, places, jump_seconds });
        }
    }
    rounds.truncate(count);
    rounds
}

pub(crate) fn has_upgrade(rounds: &[Round]) -> bool {
    rounds.iter().any(|round| round.blow == Blow::Upgrade)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fewer_rounds_are_the_beginning_of_more() {
        let all = Blow::value_variants();
        assert_eq!(rounds(7, all, 20), rounds(7, all, 100)[..20]);
        assert_ne!(rounds(7, all, 20), rounds(8, all, 20));
    }

    #[test]
    fn two_decks_strike_controller_and_another_node_with_each_blow() {
        let all = Blow::value_variants();
        let rounds = rounds(3, all, 2 * all.len());
        for blow in all {
            let of_kind = rounds.iter().filter(|round| round.blow == *blow);
            let mut strikes_controller: Vec<bool> = of_kind.map(|round| round.places[0] == 0).collect();
            strikes_controller.sort_unstable();
            assert_eq!(strikes_controller, [false, true], "{blow}");
        }
    }

    #[test]
    fn upgrade_comes_first_and_seldom() {
        let rounds = rounds(5, Blow::value_variants(), 100);
        assert_eq!(rounds[0].blow, Blow::Upgrade);
        assert_eq!(rounds.iter().filter(|round| round.blow == Blow::Upgrade).count(), 3);
    }

    #[test]
    fn upgrade_alone_fills_all_rounds() {
        assert_eq!(rounds(5, &[Blow::Upgrade], 6).len(), 6);
    }
}
