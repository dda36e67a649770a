//! Simulator of residency: the real controller, planner and mover, with topics that are created, grown, reassigned, balanced and
//! drained while rules change, and brokers fail or return in other racks.
//!
//! A replica may be outside its topic's region only if it was there when the rule was set, and ever since. The controller must accept
//! each planned move. In the end balancing must bring each replica home, or name a true obstacle.

mod world;

use std::collections::{BTreeMap, BTreeSet};

use ottla_balance::{Cluster, Mover, Obstacle, PartitionId, Plan, Tolerance, balance, drain};
use ottla_controller::image::ConfigResource;
use ottla_io::sim::Dice;
use ottla_residency::{PLACEMENT, PREFIXES};

use crate::rounds::{RoundFailure, Stats, run_all};
use world::World;

const STEPS: usize = 120;
const RACKS: [Option<&str>; 6] = [Some("eu-1"), Some("eu-2"), Some("eu-3"), Some("us-1"), Some("us-2"), None];
/// The values of the key, each with its racks. The checker has its own table, and reads no patterns.
const HOMES: [Home; 4] = [
    ("eu-*", &["eu-1", "eu-2", "eu-3"]),
    ("us-*", &["us-1", "us-2"]),
    ("eu-1,us-*", &["eu-1", "us-1", "us-2"]),
    ("*", &["eu-1", "eu-2", "eu-3", "us-1", "us-2"]),
];
/// The rule that puts the topics with this prefix into the first of the homes.
const RULE: (&str, &str) = ("eu.", "eu.:eu-*");

type Home = (&'static str, &'static [&'static str]);

/// A bug that the checkers must find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plant {
    /// The controller does not learn the rule for the prefix.
    RuleLost,
    /// Planner and mover do not learn the regions.
    RegionsHidden,
}

impl Plant {
    /// All of them.
    pub const ALL: [Self; 2] = [Self::RuleLost, Self::RegionsHidden];

    /// Its name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::RuleLost => "rule-lost",
            Self::RegionsHidden => "regions-hidden",
        }
    }
}

/// Counts of what happened in the rounds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ResidencyStats {
    /// Requests that the controller accepted.
    pub accepted: usize,
    /// Requests that it refused.
    pub refused: usize,
    /// Planned moves that began.
    pub moves: usize,
    /// Replicas that were older than their rule, and have left.
    pub mended: usize,
    /// Partitions whose region was too small in the end.
    pub too_small: usize,
}

impl Stats for ResidencyStats {
    fn add(&mut self, other: &Self) {
        self.accepted += other.accepted;
        self.refused += other.refused;
        self.moves += other.moves;
        self.mended += other.mended;
        self.too_small += other.too_small;
    }
}

struct Run {
    world: World,
    dice: Dice,
    plant: Option<Plant>,
    /// The rack with which each broker has last registered.
    racks: BTreeMap<i32, Option<&'static str>>,
    /// The racks that may hold each topic with a region.
    homes: BTreeMap<String, Vec<&'static str>>,
    has_rule: bool,
    /// The replicas outside their region that are older than its rule.
    excused: BTreeSet<(PartitionId, i32)>,
    stats: ResidencyStats,
    trace: Vec<String>,
}

impl Run {
    fn may_hold(&self, broker: i32, topic: &str) -> bool {
        self.homes.get(topic).is_none_or(|home| self.racks[&broker].is_some_and(|rack| home.contains(&rack)))
    }

    fn outside(&self) -> BTreeSet<(PartitionId, i32)> {
        let replicas = self.world.replicas().into_iter();
        let all =
            replicas.flat_map(|(id, brokers)| brokers.into_iter().map(move |broker| (id.clone(), broker)));
        all.filter(|(id, broker)| !self.may_hold(*broker, &id.topic)).collect()
    }

    fn check(&mut self) -> Result<(), String> {
        let outside = self.outside();
        if let Some((id, broker)) = outside.difference(&self.excused).next() {
            return Err(format!("{id} has left its region for broker {broker}"));
        }
        self.stats.mended += self.excused.len() - outside.len();
        self.excused = outside;
        Ok(())
    }

    fn note(&mut self, request: &str, is_accepted: bool) -> bool {
        *if is_accepted { &mut self.stats.accepted } else { &mut self.stats.refused } += 1;
        self.trace.push(format!("{request}: {}", if is_accepted { "accepted" } else { "refused" }));
        is_accepted
    }

    /// Notes the racks that a topic's key allows, of which the rule for its prefix may take some away.
    fn set_home(&mut self, topic: &str, own: Option<Vec<&'static str>>) {
        let home = match self.has_rule && topic.starts_with(RULE.0) {
            true => Some(
                HOMES[0]
                    .1
                    .iter()
                    .copied()
                    .filter(|rack| own.as_ref().is_none_or(|own| own.contains(rack)))
                    .collect(),
            ),
            false => own,
        };
        self.homes.extend(home.map(|home| (topic.to_owned(), home)));
    }

    fn some_brokers(&mut self) -> Vec<i32> {
        let mut brokers = Vec::new();
        for _ in 0..self.dice.between(1, 3) {
            brokers.extend(
                Some(self.dice.between(1, self.racks.len() as u64) as i32).filter(|id| !brokers.contains(id)),
            );
        }
        brokers
    }

    fn step(&mut self) -> Result<(), String> {
        let name = format!("{}{}", self.dice.pick(&[RULE.0, "t"]), self.dice.below(4));
        let id = PartitionId { topic: name.as_str().into(), index: self.dice.below(3) as i32 };
        let (brokers, is_manual) = (self.some_brokers(), self.dice.one_in(2));
        let (broker, home) = (brokers[0], *self.dice.pick(&HOMES));
        match self.dice.below(20) {
            0..=2 => {
                let home = self.dice.one_in(2).then_some(home);
                let is_accepted = self.world.create(&name, home.map(|home| home.0), brokers, is_manual);
                if self.note(&format!("create {name} in {home:?}"), is_accepted) {
                    self.set_home(&name, home.map(|home| home.1.to_vec()));
                }
            }
            3 | 4 => {
                let is_accepted = self.world.add_partition(&name, is_manual.then_some(brokers));
                self.note(&format!("add a partition to {name}"), is_accepted);
            }
            kind @ 5..=9 => {
                let replicas = (kind < 8).then_some(brokers);
                let is_accepted = self.world.reassign(&id, replicas.clone());
                self.note(&format!("reassign {id} to {replicas:?}"), is_accepted);
            }
            10 => {
                let is_accepted = self.world.set(ConfigResource::topic(name.as_str()), PLACEMENT, home.0);
                if self.note(&format!("keep {name} in {}", home.0), is_accepted) {
                    self.set_home(&name, Some(home.1.to_vec()));
                    self.excused = self.outside();
                }
            }
            11 if !self.has_rule => self.set_rule(),
            12 => {
                self.trace.push(format!("broker {broker} fails"));
                self.world.set_fenced(broker, true);
            }
            13 => {
                if self.dice.one_in(4) {
                    self.trace.push(format!("broker {broker} is unregistered"));
                    self.world.unregister(broker);
                }
                let rack = *self.dice.pick(&RACKS);
                let is_accepted = self.world.restart(broker, rack);
                if self.note(&format!("broker {broker} returns in {rack:?}"), is_accepted) {
                    self.racks.insert(broker, rack);
                }
            }
            14 => self.carry_out(balance(&self.survey(), Tolerance::Narrow))?,
            15 => self.carry_out(drain(&self.survey(), &[broker]))?,
            16 | 17 => self.world.set_fenced(broker, false),
            _ => self.catch_up(),
        }
        self.check()
    }

    fn set_rule(&mut self) {
        let is_accepted = self.plant == Some(Plant::RuleLost)
            || self.world.set(ConfigResource::ALL_BROKERS, PREFIXES, RULE.1);
        self.has_rule = self.note("set the rule", is_accepted);
        for id in self.world.replicas().keys() {
            self.set_home(&id.topic, self.homes.get(id.topic.as_str()).cloned());
        }
        self.excused = self.outside();
    }

    fn catch_up(&mut self) {
        self.world.replicas().keys().for_each(|id| self.world.catch_up(id));
    }

    fn survey(&self) -> Cluster {
        let mut cluster = self.world.survey();
        cluster.regions.retain(|_, _| self.plant != Some(Plant::RegionsHidden));
        cluster
    }

    /// Begins the first wave. Later steps complete, cancel or disturb it.
    fn carry_out(&mut self, plan: Plan) -> Result<(), String> {
        for one in Mover::new(plan.moves, 1 << 40).next_wave(&self.survey()) {
            let is_accepted = self.world.reassign(&one.partition, Some(one.to.clone()));
            if !self.note(&format!("{one:?}"), is_accepted) {
                return Err(format!("the controller refuses the planned {one:?}"));
            }
            self.stats.moves += 1;
        }
        Ok(())
    }

    fn run(&mut self) -> Result<(), String> {
        for broker in 1..=self.dice.between(3, 8) as i32 {
            let rack = *self.dice.pick(&RACKS);
            self.world.restart(broker, rack);
            self.racks.insert(broker, rack);
        }
        (0..STEPS).try_for_each(|_| self.step())?;
        for (&broker, &rack) in &self.racks {
            self.world.restart(broker, rack);
        }
        for _ in 0..20 {
            self.catch_up();
            self.check()?;
            let plan = balance(&self.survey(), Tolerance::Narrow);
            if plan.moves.is_empty() {
                return self.check_end(&plan);
            }
            self.carry_out(plan)?;
        }
        Err("plans do not come to rest".to_owned())
    }

    fn check_end(&mut self, last: &Plan) -> Result<(), String> {
        let cluster = self.world.survey();
        for (id, broker) in &self.excused {
            let partition = &cluster.partitions[id];
            let inside = cluster.brokers.keys().filter(|&&other| self.may_hold(other, &id.topic)).count();
            let obstacle =
                last.obstacles.iter().find(|(other, _)| other == id).map(|(_, obstacle)| *obstacle);
            let is_true = match obstacle {
                Some(Obstacle::RegionTooSmall) => inside < partition.replicas.len(),
                Some(Obstacle::NoLeader) => partition.leader.is_none(),
                // A reassignment waits for a broker that has gone for good.
                Some(Obstacle::Reassigning) | None => partition.is_reassigning,
                Some(Obstacle::TooFewBrokers | Obstacle::NoRoom) => false,
            };
            if !is_true {
                return Err(format!("{id} stays on broker {broker}, with the obstacle {obstacle:?}"));
            }
            self.stats.too_small += usize::from(obstacle == Some(Obstacle::RegionTooSmall));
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
) -> Result<ResidencyStats, Box<RoundFailure>> {
    run_all(first_seed, rounds, threads, |seed| {
        let (result, _) = trace_round(seed, plant);
        result.map_err(|what| Box::new(RoundFailure { seed, what, trace: Vec::new() }))
    })
}

/// Runs the round of one seed and returns its trace.
pub fn trace_round(seed: u64, plant: Option<Plant>) -> (Result<ResidencyStats, String>, Vec<String>) {
    let mut run = Run {
        world: World::new(),
        dice: Dice::new(seed),
        plant,
        racks: BTreeMap::new(),
        homes: BTreeMap::new(),
        has_rule: false,
        excused: BTreeSet::new(),
        stats: ResidencyStats::default(),
        trace: Vec::new(),
    };
    let result = run.run();
    (result.map(|()| run.stats), run.trace)
}
