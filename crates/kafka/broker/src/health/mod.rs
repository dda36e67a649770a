//! Finds brokers that hang or have a broken link, and stalls of this broker's own disks, and reports them to the controller.
//!
//! Brokers probe each other at the inter-broker listener, so a probe takes the way of a follower's fetch, except for the disk.
//! Its answer has the observations of the other broker, which reach the controller by this one if their own way is broken. The
//! controller decides: see `ottla_controller::health`.

mod peers;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_controller::health::{HealthReport, Observation, PROBE_INTERVAL_MS};
use ottla_controller::image::ClusterImage;
use ottla_wire::api::ResponseBody;
use ottla_wire::api::alter_partition::AlterPartitionRequest;
use ottla_wire::api::offset_for_leader_epoch::OffsetForLeaderEpochRequest;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep};

use crate::broker::Broker;
use crate::internode::{AskError, PROBES_CHANNEL, Peer, Peers};
use peers::{Probed, Registered, WatchedPeers};

const TICK: Duration = Duration::from_millis(PROBE_INTERVAL_MS as u64);
/// A node without other brokers only looks whether one has come.
const IDLE_TICK: Duration = Duration::from_secs(2);
/// Fewer ticks would make a single late answer a silence.
const TICKS_MIN: u32 = 3;

/// What this broker observes.
#[derive(Debug, Default)]
pub struct Health {
    peers: Mutex<WatchedPeers>,
    observation: Mutex<Observation>,
    unanswered: watch::Sender<BTreeSet<i32>>,
    is_isolated: watch::Sender<bool>,
}

impl Health {
    pub(crate) fn observation(&self) -> Observation {
        self.observation.lock().clone()
    }

    /// The brokers that do not answer. Requests to them should fail, and go to the next leader, rather than wait for their timeout.
    pub fn unanswered(&self) -> watch::Receiver<BTreeSet<i32>> {
        self.unanswered.subscribe()
    }

    /// Whether a broker is among [those](Self::unanswered).
    pub fn is_unanswered(&self, broker: i32) -> bool {
        self.unanswered.borrow().contains(&broker)
    }

    /// Ends after `patience`, as soon as most other brokers do not answer. A request that waits for replicas then waits in vain, and
    /// holds up the later ones of its connection.
    pub async fn isolated(&self, patience: Duration) {
        sleep(patience).await;
        let _ = self.is_isolated.subscribe().wait_for(|is_isolated| *is_isolated).await;
    }

    #[cfg(any(test, feature = "testing"))]
    pub fn isolate(&self) {
        self.is_isolated.send_replace(true);
    }

    /// Answers another broker's probe.
    pub fn answer(&self, prober: i32) -> HealthReport {
        self.peers.lock().handle_heard(prober);
        HealthReport { observations: vec![self.observation()] }
    }

    fn observe(&self, observer: i32, ticks: u32, has_stalled_disk: bool) -> Observation {
        let peers = self.peers.lock();
        let (silent, unanswered) = (peers.silent(ticks), peers.unanswered(ticks));
        self.is_isolated.send_replace(peers.is_isolated(ticks));
        drop(peers);
        if *self.unanswered.borrow() != unanswered {
            self.unanswered.send_replace(unanswered);
        }
        let observation = Observation { observer, has_stalled_disk, silent };
        let former = std::mem::replace(&mut *self.observation.lock(), observation.clone());
        for broker in observation.silent.iter().filter(|broker| !former.silent.contains(broker)) {
            tracing::warn!(
                broker,
                "another broker is not responding: it is hung, or the network connection to it has failed"
            );
        }
        observation
    }
}

/// Probes and reports until it is dropped. `prober` should give up after a few seconds: a connection recovers from a cut only slowly.
pub async fn watch_health(broker: Arc<Broker>, prober: Arc<dyn Peers>) {
    let (keys, node_id) = (&broker.config.keys.quorum, broker.config.node_id);
    let timeout_ms = keys.ottla_slow_node_timeout_ms.unsigned_abs();
    if !keys.ottla_quick_failover_enable || timeout_ms == 0 || !broker.config.process_roles.broker {
        return;
    }
    let ticks = timeout_ms.div_ceil(PROBE_INTERVAL_MS.into()).max(TICKS_MIN);
    let mut tick = interval(TICK);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut probes, mut reports) = (JoinSet::new(), JoinSet::new());
    let mut relayed = Vec::new();
    loop {
        tokio::select! {
                    biased;
                    Some(Ok((peer, answer))) = probes.join_next() => {
                        broker.health.peers.lock().handle_probed(peer, probed(answer, &mut relayed));
                    }
                    Some(_) = reports.join_next() => {}
                    _ = tick.tick() => {
                        let active = active_brokers(&broker);
                        for peer in broker.health.peers.lock().tick(node_id, &active) {
                            let answer = prober.ask(Peer::Broker(peer.id), PROBES_CHANNEL, probe(node_id).into());
                            probes.spawn(async move { (peer, answer.await) });
                        }
                        let has_stalled_disk = broker.partitions.check_stalls(ticks) || broker.controller.waits_for_room();
        let own = broker.health.observe(node_id, ticks, has_stalled_disk);
                        let all = std::iter::once(own).chain(relayed.drain(..));
                        let observations: Vec<_> = all.filter(|observation| !observation.is_empty()).collect();
                        if matches!(active[..], [only] if only.id == node_id) {
                            tick.reset_after(IDLE_TICK);
                        } else if !observations.is_empty() && reports.is_empty() {
                            reports.spawn(report(Arc::clone(&broker), HealthReport { observations }));
                        }
                    }
                }
    }
}

fn active_brokers(broker: &Broker) -> Vec<Registered> {
    let active = |cluster: &ClusterImage| {
        let active = cluster.unfenced().filter(|broker| broker.is_active());
        active.map(|broker| Registered { id: broker.id, epoch: broker.epoch }).collect()
    };
    // What a controller knows does not wait for the disks of its broker.
    match broker.config.process_roles.controller {
        true => active(&broker.metadata.registrations()),
        false => active(broker.metadata.peek().cluster()),
    }
}

fn probe(replica_id: i32) -> OffsetForLeaderEpochRequest {
    let unknown_tagged_fields = HealthReport::default().to_fields();
    OffsetForLeaderEpochRequest { replica_id, topics: Vec::new(), unknown_tagged_fields }
}

fn probed(answer: Result<ResponseBody, AskError>, relayed: &mut Vec<Observation>) -> Probed {
    let report = match answer {
        Ok(ResponseBody::OffsetForLeaderEpoch(response)) => {
            HealthReport::within(&response.unknown_tagged_fields)
        }
        Ok(_) | Err(AskError::Unsupported(_)) => None,
        Err(AskError::Unreachable(_)) => return Probed::Failed,
    };
    let Some(report) = report else { return Probed::Unsupported };
    relayed.extend(report.observations);
    Probed::Answered
}

/// A report that finds no controller in time is dropped, since the next one is more recent.
async fn report(broker: Arc<Broker>, report: HealthReport) {
    const VERSION: i16 = 3;
    let request = AlterPartitionRequest {
        broker_id: broker.config.node_id,
        broker_epoch: broker.controller.broker_epoch(),
        topics: Vec::new(),
        unknown_tagged_fields: report.to_fields(),
    };
    // The limit of `ask_within` does not cover a controller on this node, whose disk may stall.
    let limit = 3 * TICK;
    let _ = tokio::time::timeout(limit, broker.controller.ask_within(request.into(), VERSION, limit)).await;
}
