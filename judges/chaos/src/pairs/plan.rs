//! The cluster and the two faults that a seed stands for.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use clap::ValueEnum;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::network::NODES;

/// What happens; see [`super::faults`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Fault {
    Kill,
    Late,
    Wipe,
    Lost,
    Power,
    PowerWipe,
    Cut,
    FullDisks,
    ForeignFile,
    StoreRefuses,
    StoreSlow,
    StoreUnmounted,
    Retention,
    Partitions,
    KilledBackup,
    KilledRestore,
    DamagedManifest,
    Certificate,
    ClusterLost,
}

/// These put records at stake, and so come twice as often.
const FREQUENT: [Fault; 4] = [Fault::Wipe, Fault::Lost, Fault::PowerWipe, Fault::FullDisks];

impl Fault {
    /// Whether it can only happen to a cluster that answers.
    pub(super) fn needs_cluster(self) -> bool {
        matches!(
            self,
            Self::FullDisks | Self::Retention | Self::Partitions | Self::KilledBackup | Self::KilledRestore
        )
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.to_possible_value().expect("no fault is hidden").get_name())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pair(pub(super) Fault, pub(super) Fault);

impl Pair {
    /// A few seeds in a row have each fault in both places, and enough of them have all pairs.
    fn of_seed(seed: u64) -> Self {
        let deck = [Fault::value_variants(), &FREQUENT].concat();
        let size = deck.len() as u64;
        let (round, first) = (seed / size % size, seed % size);
        Self(deck[first as usize], deck[((first * 7 + round * 5) % size) as usize])
    }

    pub(super) fn has(self, fault: Fault) -> bool {
        self.0 == fault || self.1 == fault
    }
}

impl FromStr for Pair {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let fault = |name| Fault::from_str(name, false).ok();
        let pair = text.split_once(',').and_then(|(first, second)| Some(Self(fault(first)?, fault(second)?)));
        let names: Vec<String> = Fault::value_variants().iter().map(ToString::to_string).collect();
        pair.ok_or_else(|| format!("give two of these, with a comma between them: {}", names.join(", ")))
    }
}

impl fmt::Display for Pair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{},{}", self.0, self.1)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Voters {
    /// The nodes are pods of the chart, which format an empty volume by themselves.
    Static,
    Dynamic,
}

/// When the second fault strikes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Moment {
    BeforeRepair,
    /// So long after the person on call has taken so many steps.
    DuringRepair {
        steps: usize,
        delay: Duration,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) pair: Pair,
    pub(super) moment: Moment,
    pub(super) voters: Voters,
    /// The node of each fault.
    pub(super) victims: [i32; 2],
    /// The order in which nodes return after a power failure. The last one is no victim.
    pub(super) order: [i32; 3],
    /// The node of the topic with one replica.
    pub(super) single: i32,
    /// Whether the tiers are in a folder, and not in the bucket.
    pub(super) has_share: bool,
    /// Without that, the store has the only copy of old records.
    pub(super) backs_up_tiers: bool,
    /// Whether a cut also keeps clients from the node.
    pub(super) cuts_clients: bool,
    /// `--cross-zone`
    pub(super) has_zones: bool,
}

impl Plan {
    pub(super) fn new(seed: u64, pair: Option<Pair>) -> Self {
        let pair = pair.unwrap_or_else(|| Pair::of_seed(seed));
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut order = NODES;
        order.shuffle(&mut random);
        let delay = Duration::from_millis(random.random_range(0..1500));
        let during_repair = Moment::DuringRepair { steps: random.random_range(1..=2), delay };
        // A cluster that is lost has nothing left to strike.
        let waits = random.random_bool(0.5) || pair.0 == Fault::ClusterLost;
        let needs_bucket = pair.has(Fault::StoreRefuses) || pair.has(Fault::StoreSlow);
        Self {
            seed,
            pair,
            moment: if waits { during_repair } else { Moment::BeforeRepair },
            voters: if random.random_bool(0.5) { Voters::Static } else { Voters::Dynamic },
            victims: [order[0], order[usize::from(random.random_bool(0.85))]],
            order,
            single: NODES[random.random_range(0..NODES.len())],
            has_share: (random.random_bool(0.5) && !needs_bucket) || pair.has(Fault::StoreUnmounted),
            backs_up_tiers: random.random_bool(0.5),
            cuts_clients: random.random_bool(0.5),
            has_zones: false,
        }
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let moment = if self.moment == Moment::BeforeRepair { "before" } else { "during" };
        let voters = if self.voters == Voters::Static { "static" } else { "dynamic" };
        write!(f, "seed {}, {} {moment} the repair, {voters} voters", self.seed, self.pair)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn seeds_in_a_row_have_all_pairs() {
        let pairs: BTreeSet<Pair> = (100..).take(529).map(Pair::of_seed).collect();
        assert_eq!(pairs.len(), Fault::value_variants().len().pow(2));
    }

    #[test]
    fn printed_seed_and_pair_repeat_the_plan() {
        for plan in (0..50).map(|seed| Plan::new(seed, None)) {
            assert_eq!(Plan::new(plan.seed, Some(plan.pair.to_string().parse().unwrap())), plan);
        }
    }

    #[test]
    fn unknown_fault_is_refused_with_the_known_ones() {
        assert!("kill,flood".parse::<Pair>().unwrap_err().contains("power-wipe"));
    }
}
