//! Simulator of `drain` and `balance`: the real planner and mover, on a model of a cluster in which brokers stop, topics come and go,
//! another tool reassigns, and the run itself is killed.
//!
//! No move may change a replication factor, overfill a disk, or give up a rack that could be kept. Without faults, a drain must empty
//! its broker, and balancing must come to rest with even brokers.

mod world;

use ottla_balance::{Cluster, Move, Mover, Obstacle, Plan, Tolerance, balance, drain};
use ottla_io::sim::Dice;

use crate::rounds::{RoundFailure, Stats, run_all};
use world::World;

const THROTTLE: u64 = 200 << 20;
/// Balancing must come to rest within this many plans.
const PLANS_MAX: usize = 6;

/// A bug that the checkers must find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plant {
    /// The planner does not learn the racks.
    RacksHidden,
    /// Planner and mover do not learn the free space.
    DisksHidden,
    /// The mover never sees the cluster again.
    StaleSurvey,
}

impl Plant {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::RacksHidden, Self::DisksHidden, Self::StaleSurvey];

    /// Its name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::RacksHidden => "racks-hidden",
            Self::DisksHidden => "disks-hidden",
            Self::StaleSurvey => "stale-survey",
        }
    }
}

/// Counts of what happened in the rounds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BalanceStats {
    /// Moves that were completed.
    pub moves: usize,
    /// Moves that were given up.
    pub dropped: usize,
    /// Brokers that were emptied.
    pub drained: usize,
    /// Clusters that had to end within 10 %.
    pub even: usize,
}

impl Stats for BalanceStats {
    fn add(&mut self, other: &Self) {
        self.moves += other.moves;
        self.dropped += other.dropped;
        self.drained += other.drained;
        self.even += other.even;
    }
}

struct Run {
    world: World,
    dice: Dice,
    plant: Option<Plant>,
    drained: Option<i32>,
    stats: BalanceStats,
    trace: Vec<String>,
}

impl Run {
    fn survey(&self) -> Cluster {
        let mut cluster = self.world.survey();
        for broker in cluster.brokers.values_mut() {
            broker.rack.take_if(|_| self.plant == Some(Plant::RacksHidden));
            broker.disk.take_if(|_| self.plant == Some(Plant::DisksHidden));
        }
        cluster
    }

    fn plan(&mut self) -> Result<Plan, String> {
        let cluster = self.survey();
        let plan = self
            .drained
            .map_or_else(|| balance(&cluster, Tolerance::Narrow), |broker| drain(&cluster, &[broker]));
        self.trace.push(format!(
            "{} moves, {} obstacles: {:?}",
            plan.moves.len(),
            plan.obstacles.len(),
            plan.loads(&cluster)
        ));
        let truth = self.world.survey();
        plan.moves.iter().try_for_each(|one| self.check_racks(&truth, one))?;
        Ok(plan)
    }

    fn check_racks(&self, cluster: &Cluster, one: &Move) -> Result<(), String> {
        let pairs = |replicas: &[i32]| cluster.pairs_in_one_rack(replicas);
        let is_avoidable = self.drained.is_none_or(|drained| {
            let with = |other| {
                one.from
                    .iter()
                    .map(|&broker| if broker == drained { other } else { broker })
                    .collect::<Vec<_>>()
            };
            let mut others =
                cluster.brokers.keys().filter(|id| cluster.is_serving(**id) && !one.from.contains(id));
            !self.world.is_tight && others.any(|&other| pairs(&with(other)) < pairs(&one.to))
        });
        if pairs(&one.to) > pairs(&one.from) && is_avoidable {
            Err(format!("{one:?} gives up a rack"))
        } else {
            Ok(())
        }
    }

    /// With faults, the run may be killed.
    fn carry_out(&mut self, plan: Plan, has_faults: bool) -> Result<(), String> {
        let mut cluster = self.survey();
        let mut mover = Mover::new(plan.moves, THROTTLE);
        for _ in 0..100_000 {
            if mover.is_done() || has_faults && self.dice.one_in(30) {
                self.stats.moves += mover.progress().done;
                self.stats.dropped += mover.progress().dropped;
                return Ok(());
            }
            if has_faults && self.dice.one_in(4) {
                self.trace.push(self.world.disturb(&mut self.dice));
            }
            self.world.copy(&mut self.dice)?;
            if self.plant != Some(Plant::StaleSurvey) {
                cluster = self.survey();
            }
            for partition in mover.stranded(&cluster) {
                self.world.cancel(&partition);
                mover.handle_dropped(&partition);
            }
            mover.handle_reassigning(|partition| self.world.is_reassigning(partition));
            mover.next_wave(&cluster).iter().try_for_each(|one| self.world.begin(one))?;
        }
        Err("a plan does not end".to_owned())
    }

    fn run(&mut self) -> Result<(), String> {
        if self.dice.one_in(3) {
            self.drained = Some(self.world.cordon_any(&mut self.dice));
        }
        for _ in 0..self.dice.below(3) {
            let plan = self.plan()?;
            self.carry_out(plan, true)?;
        }
        self.world.calm_down(&mut self.dice)?;
        for _ in 0..PLANS_MAX {
            let plan = self.plan()?;
            if plan.moves.is_empty() {
                return self.check_end(&plan);
            }
            self.carry_out(plan, false)?;
        }
        Err("plans do not come to rest".to_owned())
    }

    fn check_end(&mut self, last: &Plan) -> Result<(), String> {
        let cluster = self.world.survey();
        let loads = last.loads(&cluster);
        if let Some(drained) = self.drained {
            let is_true = |(partition, obstacle): &(_, Obstacle)| match obstacle {
                Obstacle::TooFewBrokers => {
                    cluster.partitions[partition].replicas.len() == cluster.brokers.len()
                }
                Obstacle::NoRoom => self.world.is_tight,
                Obstacle::NoLeader | Obstacle::Reassigning | Obstacle::RegionTooSmall => false,
            };
            self.stats.drained += usize::from(last.obstacles.is_empty());
            let is_explained =
                loads[&drained].replicas == last.obstacles.len() as u64 && last.obstacles.iter().all(is_true);
            return if is_explained {
                Ok(())
            } else {
                Err(format!("broker {drained} keeps {:?}", last.obstacles))
            };
        }
        if !self.world.can_be_even() {
            return Ok(());
        }
        self.stats.even += 1;
        for (kind, name) in ["disks", "leaders"].into_iter().enumerate() {
            let values = || loads.values().map(|load| [load.bytes, load.leaders][kind]);
            let (min, max) = (values().min().unwrap_or(0), values().max().unwrap_or(0));
            if (max - min) * 10 > max {
                return Err(format!("{name} differ by more than 10 %: {:?}", values().collect::<Vec<_>>()));
            }
        }
        Ok(())
    }
}

/// Runs `rounds` rounds, each with a new cluster.
///
/// # Errors
/// A checker failed; the error is that of the lowest seed.
pub fn run_rounds(
    first_seed: u64,
    rounds: u64,
    threads: usize,
    plant: Option<Plant>,
) -> Result<BalanceStats, Box<RoundFailure>> {
    run_all(first_seed, rounds, threads, |seed| {
        let (result, _) = trace_round(seed, plant);
        result.map_err(|what| Box::new(RoundFailure { seed, what, trace: Vec::new() }))
    })
}

/// Runs the round of one seed and returns its trace.
pub fn trace_round(seed: u64, plant: Option<Plant>) -> (Result<BalanceStats, String>, Vec<String>) {
    let mut dice = Dice::new(seed);
    let world = World::new(&mut dice);
    let mut run =
        Run { world, dice, plant, drained: None, stats: BalanceStats::default(), trace: Vec::new() };
    let result = run.run();
    (result.map(|()| run.stats), run.trace)
}
