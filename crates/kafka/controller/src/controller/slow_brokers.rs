//! Decides from the observations of brokers which of them are slow. This state is not in the log.
//!
//! A slow broker is not fenced: it keeps the partitions that only it can serve. It is slow if
//!
//! - two other brokers find it silent,
//! - it and another broker find each other silent, so that a link is broken and one end must give way, or
//! - it says that its own disk stalls.
//!
//! One broker's observation of another never counts alone, nor does that of a slow broker. At most half of the brokers are slow.

use std::collections::BTreeMap;

use ottla_record::Timestamp;

use crate::health::{Observation, PROBE_INTERVAL_MS};

const INTERVAL_MS: i64 = PROBE_INTERVAL_MS as i64;
/// How long an observation counts unless it is repeated.
const VALID_MS: i64 = 3 * INTERVAL_MS;
/// How long a minority's observations wait for those of the other brokers, which may show that the fault is the minority's.
const SETTLE_MS: i64 = 2 * INTERVAL_MS - 50;
/// How long a broker stays slow after the last evidence.
const HOLD_MS: i64 = 3000;

#[derive(Debug, Clone, Copy)]
struct Reported {
    first: Timestamp,
    last: Timestamp,
}

/// Why a broker is slow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Evidence {
    StalledDisk,
    /// These brokers find it silent.
    Silent(Vec<i32>),
}

/// The slow brokers, and the observations that may make others slow.
#[derive(Debug, Default)]
pub(crate) struct SlowBrokers {
    /// By the silent broker and its observer.
    silences: BTreeMap<(i32, i32), Reported>,
    /// When each broker last reported a stalled disk.
    stalls: BTreeMap<i32, Timestamp>,
    /// Until when each broker is slow.
    slow: BTreeMap<i32, Timestamp>,
}

impl SlowBrokers {
    pub(crate) fn contains(&self, broker: i32) -> bool {
        self.slow.contains_key(&broker)
    }

    pub(crate) fn all(&self) -> Vec<i32> {
        self.slow.keys().copied().collect()
    }

    /// Whether a broker should take over from a slow one.
    pub(crate) fn is_sound(&self, broker: i32) -> bool {
        !self.contains(broker) && !self.stalls.contains_key(&broker)
    }

    /// Takes an observation, as far as it is about these active brokers.
    pub(crate) fn note(&mut self, now: Timestamp, observation: &Observation, active: &[i32]) {
        let observer = observation.observer;
        if !active.contains(&observer) {
            return;
        }
        if observation.has_stalled_disk {
            self.stalls.insert(observer, now);
        }
        for &silent in observation.silent.iter().filter(|&&id| id != observer && active.contains(&id)) {
            self.silences.entry((silent, observer)).or_insert(Reported { first: now, last: now }).last = now;
        }
    }

    /// Forgets what was observed of a broker's former process, and by it.
    pub(crate) fn forget(&mut self, broker: i32) {
        self.silences.retain(|&(silent, observer), _| silent != broker && observer != broker);
        self.stalls.remove(&broker);
        self.slow.remove(&broker);
    }

    /// Drops old observations. Returns the brokers that are no longer slow.
    pub(crate) fn expire(&mut self, now: Timestamp) -> Vec<i32> {
        self.silences.retain(|_, reported| now - reported.last <= VALID_MS);
        self.stalls.retain(|_, last| now - *last <= VALID_MS);
        self.slow.extract_if(.., |_, until| *until < now).map(|(broker, _)| broker).collect()
    }

    /// Returns the brokers that are slow from now on. `controller` is the node of the active controller: if a link to it is broken,
    /// the other end gets no metadata, and so cannot take over.
    pub(crate) fn judge(&mut self, now: Timestamp, active: &[i32], controller: i32) -> Vec<(i32, Evidence)> {
        let until = Timestamp(now.0 + HOLD_MS);
        self.slow.retain(|broker, _| active.contains(broker));
        for broker in self.all() {
            if self.evidence(broker, active).is_some() {
                self.slow.insert(broker, until);
            }
        }
        let mut found = Vec::new();
        while (self.slow.len() + 1) * 2 <= active.len() {
            let others = active.iter().copied().filter(|&broker| !self.contains(broker));
            let suspects = others.filter_map(|broker| Some((broker, self.evidence(broker, active)?)));
            let worst = suspects.max_by_key(|(broker, evidence)| {
                let observers = match evidence {
                    Evidence::StalledDisk => usize::MAX,
                    Evidence::Silent(observers) => observers.len(),
                };
                // A broker that finds many others silent is more likely at fault than they are.
                let observed = self.silences.keys().filter(|(_, observer)| observer == broker).count();
                (observers, observed, *broker != controller, *broker)
            });
            let Some((broker, evidence)) = worst else { break };
            self.slow.insert(broker, until);
            found.push((broker, evidence));
        }
        found
    }

    fn evidence(&self, broker: i32, active: &[i32]) -> Option<Evidence> {
        // If most disks stall, their storage is shared, and leaders would gain nothing elsewhere.
        if self.stalls.contains_key(&broker) && self.stalls.len() * 2 <= active.len() {
            return Some(Evidence::StalledDisk);
        }
        let about = self.silences.range((broker, i32::MIN)..=(broker, i32::MAX));
        let about = || about.clone().filter(|((_, observer), _)| !self.contains(*observer));
        let observers: Vec<i32> = about().map(|((_, observer), _)| *observer).collect();
        let is_majority = observers.len() >= 2 && observers.len() * 2 >= active.len();
        let in_return = || observers.iter().filter_map(|&observer| self.silences.get(&(observer, broker)));
        // Both ends of a link become suspects at the same moment, whichever has reported first.
        let mut reports = about().map(|(_, reported)| reported).chain(in_return());
        let is_settled = reports.any(|reported| reported.last - reported.first >= SETTLE_MS);
        let is_confirmed =
            is_majority || is_settled && (observers.len() >= 2 || in_return().next().is_some());
        is_confirmed.then_some(Evidence::Silent(observers))
    }
}
