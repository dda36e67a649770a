//! Simulator of replication: leaders, followers and the real controller, with crashing processes, disks that lose
//! unflushed records, and a network that loses and delays messages.
//!
//! No acknowledged record may be lost, and after the faults all replicas must be equal and in sync. The folder
//! `stories/` shows short examples with their results.

#[cfg(test)]
mod stories;
mod world;

use ottla_io::sim::Dice;

use crate::rounds::{RoundFailure, Stats, run_all};
pub use world::Plant;
use world::{CONTROLLER, Cluster, End};

const BROKERS: i32 = 3;
const EVENTS: usize = 400;

/// The faults that a run has most of: some bugs only show if one kind of fault repeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FaultProfile {
    /// All kinds of faults.
    Mixed,
    /// Requests to the controller take so long that brokers can crash and restart meanwhile.
    SlowController,
    /// Leaders often lose the connection to all other nodes.
    IsolatedLeaders,
}

impl FaultProfile {
    fn of(seed: u64) -> Self {
        match seed % 3 {
            0 => Self::SlowController,
            1 => Self::IsolatedLeaders,
            _ => Self::Mixed,
        }
    }
}

struct Run {
    cluster: Cluster,
    dice: Dice,
    /// The broker that has crashed and is not registered again. The controller may still count on it.
    crashed: Option<i32>,
    faults: FaultProfile,
    /// Whether a leader is disconnected from all other nodes.
    is_leader_isolated: bool,
    ends: usize,
    /// In some runs, decides when brokers are reported as slow, rightly or not.
    reports: Option<Dice>,
}

impl Run {
    fn new(seed: u64, plant: Option<Plant>) -> Self {
        Self {
            cluster: Cluster::new(BROKERS, plant),
            dice: Dice::new(seed),
            crashed: None,
            faults: FaultProfile::of(seed),
            is_leader_isolated: false,
            ends: 0,
            reports: seed.is_multiple_of(5).then(|| Dice::new(!seed)),
        }
    }

    fn any_broker(&mut self) -> i32 {
        1 + self.dice.below(BROKERS as u64) as i32
    }

    fn event(&mut self) -> Result<(), String> {
        let id = self.any_broker();
        if self.reports.as_mut().is_some_and(|dice| dice.one_in(25)) {
            self.cluster.report_slow(id);
        }
        match self.dice.below(100) {
            0..30 if self.cluster.in_flight() > 0 => {
                let index = self.dice.below(self.cluster.in_flight() as u64) as usize;
                let is_slow = self.faults == FaultProfile::SlowController;
                if is_slow && self.cluster.is_for_controller(index) && !self.dice.one_in(40) {
                    return Ok(());
                }
                if self.dice.one_in(30) {
                    self.cluster.lose(index);
                    return Ok(());
                }
                self.cluster.deliver(index)
            }
            0..55 => {
                self.cluster.send_fetch(id);
                self.cluster.send_alter_partition(id);
                Ok(())
            }
            55..70 => self.cluster.produce(id),
            70..82 => self.cluster.read_metadata(id).map(drop),
            82..86 => {
                let log = &mut self.cluster.broker(id).log;
                log.flushed = log.end();
                Ok(())
            }
            86..88 => {
                let ms = self.dice.below(15_000) as i64;
                self.cluster.advance(ms);
                self.cluster.check_followers(id)
            }
            88..91 if self.faults == FaultProfile::IsolatedLeaders => {
                self.cluster.reconnect_all();
                let leader = self.cluster.registration().leader;
                self.is_leader_isolated = !self.is_leader_isolated && leader > 0;
                if self.is_leader_isolated {
                    let others = (1..=BROKERS).filter(|other| *other != leader).chain([CONTROLLER]);
                    others.for_each(|other| self.cluster.set_disconnected(leader, other, true));
                }
                Ok(())
            }
            88..90 => {
                let other = if self.dice.one_in(2) { CONTROLLER } else { self.any_broker() };
                let is_disconnected = self.dice.one_in(2);
                if other != id {
                    self.cluster.set_disconnected(id, other, is_disconnected);
                }
                Ok(())
            }
            90 => {
                self.cluster.reconnect_all();
                Ok(())
            }
            91 => {
                let end = self.cluster.brokers[&id].log.end();
                let below = self.dice.below(end.unsigned_abs() + 1) as i64;
                self.cluster.delete_below(id, below);
                Ok(())
            }
            92..95 => {
                if self.faults != FaultProfile::IsolatedLeaders || self.dice.one_in(4) {
                    self.end(id);
                }
                Ok(())
            }
            _ => self.start(id),
        }
    }

    /// Ends a process. The cluster must survive the loss of one replica, not of two. So there is one crash at a time,
    /// and never of the last replica that has all acknowledged records.
    fn end(&mut self, id: i32) {
        if !self.cluster.brokers[&id].is_up() {
            return;
        }
        self.ends += 1;
        let end = *self.dice.pick(&[End::Stopped, End::Killed, End::PowerLost, End::PowerLost]);
        // Only a registered broker can report a clean shutdown.
        if end == End::Stopped && self.cluster.brokers[&id].epoch.is_some() {
            self.cluster.end(id, end);
            return;
        }
        let may_crash = self.crashed.is_none_or(|crashed| crashed == id);
        if may_crash && self.cluster.eligible().iter().any(|other| *other != id) {
            self.cluster.end(id, end);
            self.crashed = Some(id);
        }
    }

    fn start(&mut self, id: i32) -> Result<(), String> {
        self.cluster.start(id)?;
        if self.cluster.brokers[&id].epoch.is_some() {
            self.crashed.take_if(|crashed| *crashed == id);
        }
        Ok(())
    }

    /// Ends all faults and checks that the cluster recovers.
    fn recover(&mut self) -> Result<(), String> {
        self.cluster.reconnect_all();
        for _ in 0..200 {
            self.cluster.advance(500);
            for id in 1..=BROKERS {
                self.start(id)?;
                while self.cluster.read_metadata(id)? {}
                self.cluster.check_followers(id)?;
                self.cluster.send_fetch(id);
                self.cluster.send_alter_partition(id);
            }
            for _ in 0..self.cluster.in_flight() {
                self.cluster.deliver(0)?;
            }
        }
        let registration = self.cluster.registration().clone();
        if registration.isr.len() < BROKERS as usize {
            return Err(format!("not all came back in sync: {registration:?}"));
        }
        let leader = &self.cluster.brokers[&registration.leader].log;
        for broker in self.cluster.brokers.values() {
            let log = &broker.log;
            // The leader may not know yet which records the former leader had deleted.
            let start = log.start.max(leader.start);
            let is_same = (log.end(), log.high_watermark) == (leader.end(), leader.end())
                && (start..leader.end()).all(|offset| log.get(offset) == leader.get(offset));
            if !is_same {
                return Err(format!("broker {} has {log:?}, its leader {leader:?}", broker.id));
            }
        }
        Ok(())
    }

    fn run(&mut self) -> Result<(), String> {
        for _ in 0..EVENTS {
            self.event()?;
        }
        self.recover()
    }
}

/// Counts of what happened in the rounds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ReplicasStats {
    /// Records that were acknowledged to producers.
    pub acknowledged: usize,
    /// Processes that ended.
    pub ends: usize,
}

impl Stats for ReplicasStats {
    fn add(&mut self, other: &Self) {
        self.acknowledged += other.acknowledged;
        self.ends += other.ends;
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
) -> Result<ReplicasStats, Box<RoundFailure>> {
    run_all(first_seed, rounds, threads, |seed| {
        let (result, _) = trace_round(seed, plant);
        result.map_err(|what| Box::new(RoundFailure { seed, what, trace: Vec::new() }))
    })
}

/// Runs the round of one seed and returns its trace.
pub fn trace_round(seed: u64, plant: Option<Plant>) -> (Result<ReplicasStats, String>, Vec<String>) {
    let mut run = Run::new(seed, plant);
    let result = run.run();
    let stats = ReplicasStats { acknowledged: run.cluster.truth.acknowledged, ends: run.ends };
    (result.map(|()| stats), run.cluster.trace)
}
