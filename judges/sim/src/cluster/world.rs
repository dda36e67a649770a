//! The simulated environment of the quorum: machines, network and time.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::time::Duration;

use ottla_io::sim::{Dice, SimClock, SimDisk};
use ottla_raft::{
    BatchId, Endpoint, Endpoints, Inbound, RaftOptions, ReplicaKey, Request, RequestId, Response,
    SendFailure, SendId, Timeouts, VoterNode, VoterSet,
};
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::api::api_versions::{ApiVersionsResponse, SupportedFeatureKey};
use ottla_wire::{KafkaString, Uuid};

use super::replica::Replica;
use super::truth::Truth;
use super::{ClusterStats, Plant};

pub(super) const LISTENER: &str = "CONTROLLER";
/// How long faults happen, in milliseconds.
const FAULTS_MS: i64 = 30_000;
/// How long the quorum then has to recover.
const RECOVERY_MS: i64 = 30_000;
/// Version of all requests between replicas: the newest.
const VERSION: i16 = 18;

/// A machine with a controller.
pub(super) struct Machine {
    /// None while the process is down.
    pub(super) replica: Option<Replica>,
    pub(super) disk: SimDisk,
    /// Kept across restarts, and lost with the disk.
    pub(super) last_committed: Option<BatchId>,
    /// Whether the disk is empty, or its replica has not caught up since it was.
    pub(super) is_catching_up: bool,
    /// Number of the current start. Messages and syncs of earlier starts are lost.
    pub(super) start: u64,
    /// The epoch in which this replica leads, as it has reported.
    pub(super) leading: Option<LeaderEpoch>,
    /// Appends that the client waits for: first offset, end offset and epoch.
    pub(super) pending: Vec<(Offset, Offset, LeaderEpoch)>,
}

#[derive(Debug)]
pub(super) enum Event {
    Request { sender: Sender, to: i32, request: Box<Request> },
    Response { to: Sender, response: Box<Response> },
    Failure { to: Sender, failure: SendFailure },
    Sync { node: i32, start: u64 },
    Flushed { node: i32, start: u64, generation: u64, end_offset: Offset },
    PowerLoss { node: i32 },
    Restart { node: i32 },
    Bounce { node: i32 },
    Heal { from: i32, to: i32 },
}

/// The replica that has sent a request, and its own number for the request.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sender {
    pub(super) node: i32,
    pub(super) start: u64,
    /// The receiver's id as the sender knows it; for a bootstrap server it is not the node's.
    pub(super) receiver: i32,
    pub(super) id: SendId,
}

/// The sender of a request that is not answered yet.
#[derive(Clone, Copy)]
pub(super) enum Waiting {
    Replica(Sender),
    Administrator,
}

/// The machines of a world, of which the first are the voters.
#[derive(Clone, Copy)]
pub(super) struct Layout {
    pub(super) machines: i32,
    pub(super) voters: i32,
    pub(super) is_dynamic: bool,
}

pub(super) struct World {
    pub(super) dice: Dice,
    clock: SimClock,
    pub(super) now: Timestamp,
    pub(super) plant: Option<Plant>,
    pub(super) machines: Vec<Machine>,
    pub(super) static_voters: VoterSet,
    pub(super) formatted: Option<VoterSet>,
    quick_failover: bool,
    pub(super) election_ms: i64,
    pub(super) absent_voters: Vec<i32>,
    /// Whether a test has given up committed records, so that replicas may stop.
    pub(super) has_two_histories: bool,
    pub(super) takes_snapshots: bool,
    events: BinaryHeap<Reverse<(Timestamp, u64)>>,
    /// By their number, which orders events of the same time.
    details: BTreeMap<u64, Event>,
    next_event: u64,
    pub(super) waiting: BTreeMap<RequestId, Waiting>,
    next_request: u64,
    /// Links that lose all messages.
    pub(super) cut: BTreeSet<(i32, i32)>,
    pub(super) faults_end: Timestamp,
    pub(super) faults_ended: bool,
    pub(super) truth: Truth,
    pub(super) stats: ClusterStats,
    trace: Option<Vec<String>>,
}

impl World {
    pub(super) fn new(mut dice: Dice, plant: Option<Plant>, with_trace: bool) -> Self {
        let count = dice.between(3, 5) as i32;
        let voters = match dice.below(8) {
            0 => 1,
            1 | 2 => count,
            _ => 3,
        };
        let layout = Layout { machines: count, voters, is_dynamic: dice.one_in(2) };
        let mut world = Self::with_layout(dice, layout, plant, with_trace);
        (1..=count).for_each(|id| world.start(id));
        world
    }

    /// A world in which no machine runs yet.
    pub(super) fn with_layout(
        mut dice: Dice,
        layout: Layout,
        plant: Option<Plant>,
        with_trace: bool,
    ) -> Self {
        let Layout { machines: count, voters, is_dynamic } = layout;
        let now = Timestamp(1_000_000);
        let clock = SimClock::new(now.0);
        let voter = |id: i32| VoterNode {
            key: ReplicaKey { id, directory_id: is_dynamic.then(|| directory(id)) },
            endpoints: endpoints(id),
            kraft_versions: (0, i16::from(is_dynamic)),
        };
        let voters: VoterSet = (1..=voters).map(voter).collect();
        let machine = |id: i32| Machine {
            replica: None,
            disk: SimDisk::new(id as u64, &clock),
            last_committed: None,
            is_catching_up: true,
            start: 0,
            leading: None,
            pending: Vec::new(),
        };
        Self {
            machines: (1..=count).map(machine).collect(),
            static_voters: if is_dynamic { VoterSet::default() } else { voters.clone() },
            formatted: is_dynamic.then_some(voters),
            quick_failover: dice.one_in(2),
            // With short timeouts, several candidates stand at once.
            election_ms: *dice.pick(&[5, 100, 1000]),
            absent_voters: Vec::new(),
            has_two_histories: false,
            takes_snapshots: true,
            dice,
            clock,
            now,
            plant,
            events: BinaryHeap::new(),
            details: BTreeMap::new(),
            next_event: 0,
            waiting: BTreeMap::new(),
            next_request: 0,
            cut: BTreeSet::new(),
            faults_end: Timestamp(now.0 + FAULTS_MS),
            faults_ended: false,
            truth: Truth::default(),
            stats: ClusterStats::default(),
            trace: with_trace.then(Vec::new),
        }
    }

    pub(super) fn into_trace(self) -> Vec<String> {
        self.trace.unwrap_or_default()
    }

    pub(super) fn note(&mut self, what: impl FnOnce() -> String) {
        let now = self.now;
        if let Some(trace) = &mut self.trace {
            trace.push(format!("{:>6} {}", now.0 - 1_000_000, what()));
        }
    }

    pub(super) fn machine(&mut self, id: i32) -> &mut Machine {
        &mut self.machines[id as usize - 1]
    }

    pub(super) fn schedule(&mut self, after_ms: i64, event: Event) {
        self.next_event += 1;
        self.events.push(Reverse((Timestamp(self.now.0 + after_ms), self.next_event)));
        self.details.insert(self.next_event, event);
    }

    pub(super) fn run(&mut self) {
        self.run_until(self.faults_end);
        self.stop_faults();
        let recovery_ends = Timestamp(self.now.0 + RECOVERY_MS);
        self.run_until(recovery_ends);
        self.check_recovered();
        self.stats.leaders = self.truth.leaders();
    }

    pub(super) fn run_until(&mut self, end: Timestamp) {
        let mut next_use = self.now;
        while self.now < end {
            let due = self.events.peek().map(|Reverse((at, _))| *at);
            let timeouts =
                self.machines.iter().filter_map(|machine| machine.replica.as_ref()?.raft.poll_timeout());
            let next = timeouts.chain(due).chain([next_use, end]).min().unwrap_or(end).max(self.now);
            self.clock.advance(Duration::from_millis((next - self.now).unsigned_abs()));
            self.now = next;
            if self.now >= next_use {
                self.use_and_disturb();
                next_use = Timestamp(self.now.0 + self.dice.between(1, 100) as i64);
            }
            while let Some(Reverse((at, number))) = self.events.peek().copied()
                && at <= self.now
            {
                self.events.pop();
                let event = self.details.remove(&number).expect("an event");
                self.handle(event);
            }
            for id in 1..=self.machines.len() as i32 {
                let now = self.now;
                let machine = self.machine(id);
                let Some(replica) = &mut machine.replica else { continue };
                if replica.raft.poll_timeout().is_some_and(|due| due <= now) {
                    replica.raft.handle_timeout(now);
                    assert!(
                        replica.raft.poll_timeout().is_none_or(|due| due > now),
                        "node {id} wants to be woken at once again, as {}",
                        replica.raft.state_name()
                    );
                    self.drain(id);
                }
            }
        }
    }

    pub(super) fn expect_answer(&mut self, waiting: Waiting) -> RequestId {
        self.next_request += 1;
        let id = RequestId(self.next_request);
        self.waiting.insert(id, waiting);
        id
    }

    /// Ends the process and replaces the disk by an empty one, which is formatted as the first one was.
    pub(super) fn wipe(&mut self, id: i32) {
        let disk = SimDisk::new(id as u64, &self.clock);
        let machine = self.machine(id);
        (machine.replica, machine.disk) = (None, disk);
        (machine.last_committed, machine.is_catching_up) = (None, true);
        self.stats.wipes += 1;
        self.note(|| format!("node {id} loses its disk"));
    }

    pub(super) fn start(&mut self, id: i32) {
        let options = RaftOptions {
            node_id: id,
            directory_id: directory(id),
            cluster_id: KafkaString::from_static("cluster"),
            listener: KafkaString::from_static(LISTENER),
            endpoints: endpoints(id),
            is_controller: true,
            auto_join: false,
            bootstrap_servers: match self.formatted {
                Some(_) => (1..=self.machines.len() as i32).map(|id| (host(id), 9093)).collect(),
                None => Vec::new(),
            },
            absent_voters: self.absent_voters.clone(),
            timeouts: Timeouts {
                fetch_snapshot_bytes_max: 100,
                election_ms: self.election_ms,
                ..Timeouts::default()
            },
            quick_failover: self.quick_failover,
            seed: self.dice.roll(),
        };
        let (now, plant) = (self.now, self.plant);
        let (static_voters, formatted) = (self.static_voters.clone(), self.formatted.clone());
        let machine = self.machine(id);
        machine.start += 1;
        machine.leading = None;
        machine.pending.clear();
        let disk = machine.disk.clone();
        let replica = Replica::start(
            now,
            disk,
            options,
            static_voters,
            formatted.as_ref(),
            machine.last_committed,
            plant,
        );
        machine.replica = Some(replica);
        self.note(|| format!("node {id} starts"));
        self.drain(id);
    }

    fn handle(&mut self, event: Event) {
        let now = self.now;
        match event {
            Event::Request { sender, to, request } => {
                if self.machine(to).replica.is_none() {
                    self.send_back(Event::Failure { to: sender, failure: SendFailure::Refused });
                    return;
                }
                self.stats.messages += 1;
                if let Request::ApiVersions(_) = *request {
                    let response = Box::new(Response::ApiVersions(api_versions()));
                    self.send_back(Event::Response { to: sender, response });
                    return;
                }
                let request_id = self.expect_answer(Waiting::Replica(sender));
                let listener = KafkaString::from_static(LISTENER);
                let inbound = Inbound { id: request_id, listener, version: VERSION, request: *request };
                if let Some(replica) = &mut self.machine(to).replica {
                    replica.raft.handle_request(now, inbound);
                }
                self.drain(to);
            }
            Event::Response { to, response } => {
                let Sender { node, start, receiver, id } = to;
                if self.machine(node).start == start
                    && let Some(replica) = &mut self.machine(node).replica
                {
                    replica.raft.handle_response(now, receiver, id, *response);
                    self.stats.messages += 1;
                    self.drain(node);
                }
            }
            Event::Failure { to, failure } => {
                let Sender { node, start, receiver, id } = to;
                if self.machine(node).start == start
                    && let Some(replica) = &mut self.machine(node).replica
                {
                    replica.raft.handle_failure(now, receiver, id, failure);
                    self.drain(node);
                }
            }
            Event::Sync { node, start } => {
                let is_skipped = self.plant == Some(Plant::SyncSkipped);
                if self.machine(node).start == start
                    && !is_skipped
                    && let Some(replica) = &mut self.machine(node).replica
                {
                    replica.flush(now);
                }
            }
            Event::Flushed { node, start, generation, end_offset } => {
                if self.machine(node).start == start
                    && let Some(replica) = &mut self.machine(node).replica
                {
                    replica.raft.handle_flushed(now, generation, end_offset);
                    self.drain(node);
                }
            }
            Event::PowerLoss { node } => self.cut_power(node),
            Event::Restart { node } => {
                if self.machine(node).replica.is_none() {
                    self.start(node);
                }
            }
            Event::Bounce { node } => {
                if self.machine(node).replica.is_some() {
                    self.stop(node);
                    self.start(node);
                }
            }
            Event::Heal { from, to } => {
                self.cut.remove(&(from, to));
            }
        }
    }

    pub(super) fn send_back(&mut self, event: Event) {
        let after = self.delay();
        self.schedule(after, event);
    }

    /// Mostly short, now and then so long that other messages overtake.
    pub(super) fn delay(&mut self) -> i64 {
        if self.dice.one_in(20) && !self.faults_ended {
            self.dice.between(1, 3000) as i64
        } else {
            self.dice.between(0, 4) as i64
        }
    }

    pub(super) fn disk_time(&mut self) -> i64 {
        let time = if self.dice.one_in(8) { self.dice.between(1, 300) } else { self.dice.below(3) };
        time as i64
    }

    /// Ends all faults.
    fn stop_faults(&mut self) {
        self.note(|| "the faults stop".to_owned());
        self.faults_ended = true;
        self.cut.clear();
        for id in 1..=self.machines.len() as i32 {
            if self.machine(id).replica.is_none() {
                self.start(id);
            }
        }
    }

    pub(super) fn check_recovered(&mut self) {
        let replicas: Vec<&Replica> =
            self.machines.iter().filter_map(|machine| machine.replica.as_ref()).collect();
        let states: Vec<String> = replicas
            .iter()
            .map(|replica| {
                let raft = &replica.raft;
                format!(
                    "{} in epoch {} up to {}, committed {:?}",
                    raft.state_name(),
                    raft.epoch(),
                    raft.log().end_offset(),
                    raft.high_watermark()
                )
            })
            .collect();
        let leaders = replicas.iter().filter(|replica| replica.raft.is_leader()).count();
        assert_eq!(leaders, 1, "the quorum has not come to rest: {states:#?}");
        let furthest = replicas.iter().map(|replica| replica.applied.end_offset).max();
        for replica in &replicas {
            // The newest records may still be on their way.
            let behind = furthest.map_or(0, |furthest| furthest - replica.applied.end_offset);
            assert!(behind < 50, "a replica lags {behind} records behind: {states:#?}");
        }
        self.truth.check_acknowledged();
    }
}

fn api_versions() -> ApiVersionsResponse {
    let kraft_version = SupportedFeatureKey {
        name: KafkaString::from_static("kraft.version"),
        min_version: 0,
        max_version: 1,
        ..SupportedFeatureKey::default()
    };
    ApiVersionsResponse { supported_features: vec![kraft_version], ..ApiVersionsResponse::default() }
}

pub(super) fn directory(id: i32) -> Uuid {
    Uuid([id as u8; 16])
}

pub(super) fn host(id: i32) -> KafkaString {
    KafkaString::from(format!("host{id}"))
}

fn endpoints(id: i32) -> Endpoints {
    Endpoints::from_iter([Endpoint {
        listener: KafkaString::from_static(LISTENER),
        host: host(id),
        port: 9093,
    }])
}
