//! Three brokers with real logs and the real controller, whose files are damaged and whose machines lose power.
//!
//! A round writes records and transactions under changing leaders. It then stops some brokers, damages files, and starts the brokers in any
//! order, perhaps with another power loss during a repair. With no operator, the replicas must end equal. They must have each acknowledged
//! batch of which one intact copy was left, and the others must be reported as lost.

mod cluster;
mod faults;
mod truth;
mod workload;

use std::panic::{AssertUnwindSafe, catch_unwind};

use ottla_io::sim::Dice;

use crate::rounds::{RoundFailure, Stats, panic_text, run_all};
use cluster::{BROKERS, Cluster, Stop, Topic};
use workload::Workload;

/// A bug that the checkers must find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plant {
    /// Brokers repair nothing.
    NoRepair,
    /// Brokers report their logs to the controller as intact.
    NoDoubts,
    /// A recovery ends each log at its first corrupt batch, as if there were no other replicas.
    NoSalvage,
}

impl Plant {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::NoRepair, Self::NoDoubts, Self::NoSalvage];

    /// Its name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::NoRepair => "no-repair",
            Self::NoDoubts => "no-doubts",
            Self::NoSalvage => "no-salvage",
        }
    }
}

/// What the rounds have covered.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RepairStats {
    /// Damaged files and restored directories.
    pub faults: u64,
    /// Power losses of single machines.
    pub power_losses: u64,
    /// Repairs by the last process of each broker.
    pub repairs: u64,
    /// Acknowledged batches without an intact copy.
    pub lost_batches: u64,
}

impl Stats for RepairStats {
    fn add(&mut self, other: &Self) {
        self.faults += other.faults;
        self.power_losses += other.power_losses;
        self.repairs += other.repairs;
        self.lost_batches += other.lost_batches;
    }
}

/// Runs rounds with consecutive seeds.
///
/// # Errors
///
/// The failure with the lowest seed.
pub fn run_rounds(
    first_seed: u64,
    rounds: u64,
    threads: usize,
    plant: Option<Plant>,
) -> Result<RepairStats, Box<RoundFailure>> {
    run_all(first_seed, rounds, threads, |seed| run_round(seed, plant))
}

/// Runs one round.
///
/// # Errors
///
/// If a rule is broken.
pub fn run_round(seed: u64, plant: Option<Plant>) -> Result<RepairStats, Box<RoundFailure>> {
    let (result, trace) = trace_round(seed, plant);
    result.map_err(|what| Box::new(RoundFailure { seed, what, trace }))
}

/// Runs one round, and returns its events, too.
pub fn trace_round(seed: u64, plant: Option<Plant>) -> (Result<RepairStats, String>, Vec<String>) {
    let mut dice = Dice::new(seed);
    let topic =
        Topic { is_flushed: dice.one_in(2), is_compacted: dice.one_in(4), min_in_sync: dice.between(1, 2) };
    let mut cluster = Cluster::new(topic, dice.fork(), plant);

    let result = catch_unwind(AssertUnwindSafe(|| play(&mut cluster, &mut dice, Outage::of(seed))));
    (result.map(|()| cluster.stats).map_err(|panic| panic_text(&*panic)), cluster.trace)
}

/// What happens to the cluster after its writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outage {
    /// Some brokers stop, and files are damaged.
    Damage,
    /// All machines lose power just after a write, when their checkpoints are outdated.
    Writeback,
    /// Some brokers stop, and a bit flips in a leader epoch.
    FlippedEpoch,
}

impl Outage {
    fn of(seed: u64) -> Self {
        match seed % 20 {
            3 | 13 => Self::Writeback,
            10 | 11 => Self::FlippedEpoch,
            _ => Self::Damage,
        }
    }
}

fn play(cluster: &mut Cluster, dice: &mut Dice, outage: Outage) {
    let mut workload = Workload::new(dice.fork());
    let mut snapshots = Vec::new();
    for _ in 0..dice.between(1, 3) {
        cluster.settle();
        workload.write(cluster, dice.between(4, 16));

        let broker = *dice.pick(&BROKERS);
        cluster.stop(broker, *dice.pick(&[Stop::Clean, Stop::Kill]));
        snapshots.push((broker, cluster.node(broker).disk.copy()));
        cluster.start(broker);
    }

    cluster.settle();
    workload.write(cluster, dice.between(2, 8));
    // A compacted log has no exact copies to compare, so one replica stays whole.
    let spared = cluster.topic.is_compacted.then(|| *dice.pick(&BROKERS));
    let targets: Vec<i32> = BROKERS.into_iter().filter(|broker| Some(*broker) != spared).collect();
    if dice.one_in(3) {
        let broker = *dice.pick(&targets);
        if outage == Outage::FlippedEpoch {
            // Only a recovery takes the epochs from the batches.
            cluster.stop(broker, Stop::Kill);
            (0..10).for_each(|_| cluster.step());
        } else {
            cluster.stop(broker, Stop::Clean);
        }
        workload.write(cluster, dice.between(1, 6));
    }
    workload.end_transactions(cluster);
    cluster.rest();

    let may_lose_unsynced = if outage == Outage::Writeback && spared.is_none() {
        workload.write(cluster, dice.between(2, 12));
        workload.end_transactions(cluster);
        faults::cut_power_during_writeback(cluster, dice);
        true
    } else {
        let may_lose_unsynced = faults::stop_some(cluster, &mut workload, spared, dice);
        if outage == Outage::FlippedEpoch {
            faults::flip_epoch(cluster, dice);
        } else {
            faults::damage_some(cluster, &targets, snapshots, dice);
        }
        may_lose_unsynced
    };
    let truth = workload.truth.with_copies(cluster);

    faults::restart_all(cluster, may_lose_unsynced, dice);
    cluster.settle();

    truth.check(cluster);

    // The repaired files must give the same result without what the brokers have in memory.
    for broker in BROKERS {
        cluster.stats.repairs +=
            cluster.node(broker).partitions().scrub_report(|_| true).repairs.unsigned_abs();
        cluster.stop(broker, *dice.pick(&[Stop::Clean, Stop::Kill]));
        cluster.start(broker);
        assert!(
            !cluster.node(broker).replica().needs_repair(),
            "broker {broker} finds damage in its repaired log"
        );
        cluster.settle();
    }
    cluster.stats.lost_batches = truth.check(cluster);
}
