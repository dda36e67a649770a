//! Which other brokers are silent, from this broker's view.
//!
//! Time is counted in ticks of the watching thread, not by a clock. So a node that was itself suspended or starved finds no
//! other broker silent when it continues.

use std::collections::{BTreeMap, BTreeSet};

/// How many brokers on each side, in the order of their ids, a broker probes.
const NEIGHBOURS: usize = 16;

/// Ticks until a broker is probed again that has not understood a probe, or has refused it.
const UNSUPPORTED_TICKS: u32 = 30;

/// One registration of a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Registered {
    pub(super) id: i32,
    pub(super) epoch: i64,
}

/// The end of a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Probed {
    Answered,
    /// The broker is Apache Kafka's or of an earlier release, or its ACLs refuse this one.
    Unsupported,
    Failed,
}

#[derive(Debug)]
struct Peer {
    epoch: i64,
    is_probing: bool,
    /// Ticks in which it is not probed.
    pause: u32,
    /// Ticks since it last answered; `None` before its first answer, since it may not have opened its port yet.
    unanswered: Option<u32>,
    /// Ticks since its last probe; `None` before its first.
    unheard: Option<u32>,
}

/// The brokers that this one probes.
#[derive(Debug, Default)]
pub(super) struct WatchedPeers(BTreeMap<i32, Peer>);

impl WatchedPeers {
    /// Counts a tick, with the active brokers in the order of their ids. Returns those to probe now.
    pub(super) fn tick(&mut self, node_id: i32, active: &[Registered]) -> Vec<Registered> {
        let mut former = std::mem::take(&mut self.0);
        let Some(own) = active.iter().position(|broker| broker.id == node_id) else { return Vec::new() };
        let mut due = Vec::new();
        for (place, &broker) in active.iter().enumerate() {
            let distance = own.abs_diff(place).min(active.len() - own.abs_diff(place));
            if !(1..=NEIGHBOURS).contains(&distance) {
                continue;
            }
            let epoch = broker.epoch;
            let new = Peer { epoch, is_probing: false, pause: 0, unanswered: None, unheard: None };
            let mut peer = former.remove(&broker.id).filter(|peer| peer.epoch == epoch).unwrap_or(new);
            for ticks in peer.unanswered.iter_mut().chain(&mut peer.unheard) {
                *ticks = ticks.saturating_add(1);
            }
            peer.pause = peer.pause.saturating_sub(1);
            if peer.pause == 0 && !std::mem::replace(&mut peer.is_probing, true) {
                due.push(broker);
            }
            self.0.insert(broker.id, peer);
        }
        due
    }

    pub(super) fn handle_probed(&mut self, broker: Registered, result: Probed) {
        let Some(peer) = self.0.get_mut(&broker.id).filter(|peer| peer.epoch == broker.epoch) else { return };
        peer.is_probing = false;
        match result {
            Probed::Answered => peer.unanswered = Some(0),
            Probed::Unsupported => {
                (peer.pause, peer.unanswered, peer.unheard) = (UNSUPPORTED_TICKS, None, None)
            }
            Probed::Failed => {}
        }
    }

    /// Another broker has probed this one.
    pub(super) fn handle_heard(&mut self, broker: i32) {
        if let Some(peer) = self.0.get_mut(&broker) {
            peer.unheard = Some(0);
        }
    }

    /// The brokers that have not answered for this many ticks.
    pub(super) fn unanswered(&self, ticks: u32) -> BTreeSet<i32> {
        self.0.iter().filter(|(_, peer)| peer.unanswered >= Some(ticks)).map(|(&id, _)| id).collect()
    }

    /// Whether most of the other brokers have not answered. A single one may have failed itself.
    pub(super) fn is_isolated(&self, ticks: u32) -> bool {
        let unanswered = self.unanswered(ticks).len();
        unanswered >= 2 && 2 * unanswered > self.0.len()
    }

    /// The unanswered ones, and the brokers whose probes have stopped. So both ends see a link that connects in one direction only.
    pub(super) fn silent(&self, ticks: u32) -> Vec<i32> {
        let is_silent = |peer: &Peer| peer.unanswered.max(peer.unheard) >= Some(ticks);
        self.0.iter().filter(|(_, peer)| is_silent(peer)).map(|(&id, _)| id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn brokers(count: i32) -> Vec<Registered> {
        (1..=count).map(|id| Registered { id, epoch: 10 }).collect()
    }

    /// Some ticks of broker 1, in which these brokers answer.
    fn run(peers: &mut WatchedPeers, active: &[Registered], ticks: usize, answering: &[i32]) {
        for _ in 0..ticks {
            for broker in peers.tick(1, active) {
                let result = if answering.contains(&broker.id) { Probed::Answered } else { Probed::Failed };
                peers.handle_probed(broker, result);
            }
        }
    }

    #[test]
    fn broker_is_silent_after_the_ticks() {
        let (mut peers, active) = (WatchedPeers::default(), brokers(4));
        run(&mut peers, &active, 1, &[2, 3]);
        run(&mut peers, &active, 4, &[2]);
        assert_eq!(peers.silent(5), [0; 0]);
        run(&mut peers, &active, 1, &[2]);
        assert_eq!(peers.silent(5), [3], "broker 4 has never answered");
        run(&mut peers, &active, 1, &[2, 3]);
        assert_eq!(peers.silent(5), [0; 0]);
    }

    #[test]
    fn broker_is_isolated_without_most_others() {
        let is_isolated = |count, answering: &[i32]| {
            let mut peers = WatchedPeers::default();
            run(&mut peers, &brokers(count), 1, &[2, 3, 4, 5, 6]);
            run(&mut peers, &brokers(count), 5, answering);
            peers.is_isolated(5)
        };
        assert!(is_isolated(3, &[]) && is_isolated(6, &[4]));
        assert!(!is_isolated(2, &[]) && !is_isolated(3, &[2]) && !is_isolated(6, &[2, 3, 4]));
    }

    #[test]
    fn broker_whose_probes_stop_is_silent_but_reachable() {
        let (mut peers, active) = (WatchedPeers::default(), brokers(2));
        run(&mut peers, &active, 1, &[2]);
        peers.handle_heard(2);
        run(&mut peers, &active, 5, &[2]);
        assert_eq!((peers.silent(5), peers.unanswered(5).len()), (vec![2], 0));
    }

    #[test]
    fn new_registration_starts_afresh() {
        let (mut peers, mut active) = (WatchedPeers::default(), brokers(2));
        run(&mut peers, &active, 1, &[2]);
        run(&mut peers, &active, 9, &[]);
        active[1].epoch += 1;
        run(&mut peers, &active, 9, &[]);
        assert_eq!(peers.silent(5), [0; 0]);
    }

    #[test]
    fn broker_of_another_release_is_probed_seldom() {
        let (mut peers, active) = (WatchedPeers::default(), brokers(2));
        assert_eq!(peers.tick(1, &active), [active[1]]);
        assert_eq!(peers.tick(1, &active), [], "a probe is under way");
        peers.handle_probed(active[1], Probed::Unsupported);
        assert_eq!(peers.tick(1, &active), []);
    }

    #[test]
    fn refused_probe_makes_no_broker_silent() {
        let (mut peers, active) = (WatchedPeers::default(), brokers(2));
        run(&mut peers, &active, 1, &[2]);
        peers.handle_heard(2);
        peers.handle_probed(active[1], Probed::Unsupported);
        run(&mut peers, &active, 29, &[]);
        assert_eq!((peers.silent(5), peers.tick(1, &active)), (vec![], vec![active[1]]));
    }

    #[test]
    fn large_cluster_probes_neighbours_mutually() {
        let active = brokers(100);
        let probed = |id| WatchedPeers::default().tick(id, &active);
        assert_eq!(probed(1).len(), 2 * NEIGHBOURS);
        assert!(probed(1).iter().all(|other| probed(other.id).contains(&active[0])));
    }
}
