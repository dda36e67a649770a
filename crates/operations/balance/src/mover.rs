//! Hands out the moves of a plan in waves that are small enough for each broker.

use std::collections::{BTreeMap, VecDeque};

use crate::cluster::{Cluster, Partition, PartitionId};
use crate::plan::Move;

/// How many moves a broker takes part in at once.
pub(crate) const MOVES_MAX: usize = 32;
/// A broker copies or sends at once what takes this many seconds. A stop loses no more than that, or one partition.
const SECONDS_MAX: u64 = 10;
/// How many waiting moves are looked at for a wave.
const LOOKED_AT_MAX: usize = 2000;

/// How far a plan has come.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Progress {
    /// The moves that are complete.
    pub done: usize,
    /// The bytes that they have copied.
    pub bytes: u64,
    /// The moves that were given up, since the cluster had changed. A new plan makes up for them.
    pub dropped: usize,
}

/// The moves of a plan that wait, and those that run.
#[derive(Debug)]
pub struct Mover {
    waiting: VecDeque<Move>,
    running: BTreeMap<PartitionId, Move>,
    /// Bytes per second for each broker.
    throttle: u64,
    progress: Progress,
}

/// What the running moves ask of one broker, as a destination or as a leader.
#[derive(Debug, Clone, Copy, Default)]
struct Busy {
    moves: usize,
    bytes: u64,
    traffic: u64,
    arriving: u64,
}

/// The bytes per second that count against the throttle of a moving partition's leader, though they bring the move no further:
/// Kafka's quota includes what in-sync followers copy.
pub(crate) fn throttled_traffic(partition: &Partition) -> u64 {
    partition.traffic.unwrap_or_default().bytes_in.saturating_mul(partition.replicas.len() as u64)
}

impl Mover {
    /// A mover under a throttle in bytes per second.
    pub fn new(moves: Vec<Move>, throttle: u64) -> Self {
        Self { waiting: moves.into(), running: BTreeMap::new(), throttle, progress: Progress::default() }
    }

    /// Takes over a move that an earlier run has begun.
    pub fn adopt(&mut self, one: Move) {
        self.running.insert(one.partition.clone(), one);
    }

    /// Begins no more moves.
    pub fn drop_waiting(&mut self) {
        self.progress.dropped += std::mem::take(&mut self.waiting).len();
    }

    /// Whether no move waits or runs.
    pub fn is_done(&self) -> bool {
        self.waiting.is_empty() && self.running.is_empty()
    }

    /// How far it has come.
    pub const fn progress(&self) -> Progress {
        self.progress
    }

    /// The moves that run.
    pub fn running(&self) -> impl Iterator<Item = &Move> {
        self.running.values()
    }

    /// The moves to begin now. `cluster` may be some seconds old. Moves that no longer fit it are dropped.
    pub fn next_wave(&mut self, cluster: &Cluster) -> Vec<Move> {
        let mut busy = BTreeMap::<i32, Busy>::new();
        for one in self.running.values() {
            if let Some(partition) = cluster.partitions.get(&one.partition) {
                occupy(&mut busy, one, partition);
            }
        }
        let (mut wave, mut later) = (Vec::new(), Vec::new());
        let looked_at: Vec<Move> = self.waiting.drain(..self.waiting.len().min(LOOKED_AT_MAX)).collect();
        for one in looked_at {
            match cluster
                .partitions
                .get(&one.partition)
                .filter(|partition| is_possible(cluster, &one, partition))
            {
                None => self.progress.dropped += 1,
                Some(partition) if self.may_begin(cluster, &busy, &one, partition) => {
                    occupy(&mut busy, &one, partition);
                    self.running.insert(one.partition.clone(), one.clone());
                    wave.push(one);
                }
                Some(_) => later.push(one),
            }
        }
        later.into_iter().rev().for_each(|one| self.waiting.push_front(one));
        wave
    }

    fn may_begin(
        &self,
        cluster: &Cluster,
        busy: &BTreeMap<i32, Busy>,
        one: &Move,
        partition: &Partition,
    ) -> bool {
        let mut added = BTreeMap::new();
        occupy(&mut added, one, partition);
        added.iter().all(|(broker, added)| {
            let Some(busy) = busy.get(broker) else { return true };
            let disk = cluster.brokers.get(broker).and_then(|broker| broker.disk);
            busy.moves < MOVES_MAX
                && busy.bytes.saturating_add(added.bytes) <= self.throttle.saturating_mul(SECONDS_MAX)
                && busy.traffic.saturating_add(added.traffic) <= self.throttle / 2
                && (added.arriving == 0
                    || disk.is_none_or(|disk| disk.has_room_for(busy.arriving + added.arriving)))
        })
    }

    /// Takes which partitions the controller still reassigns. Returns the moves that have ended.
    pub fn handle_reassigning(&mut self, is_reassigning: impl Fn(&PartitionId) -> bool) -> Vec<Move> {
        let ended: Vec<Move> =
            self.running.extract_if(.., |id, _| !is_reassigning(id)).map(|(_, one)| one).collect();
        self.progress.done += ended.len();
        self.progress.bytes += ended.iter().map(Move::copied_bytes).sum::<u64>();
        ended
    }

    /// A running move was refused or cancelled.
    pub fn handle_dropped(&mut self, partition: &PartitionId) -> Option<Move> {
        self.running.remove(partition).inspect(|_| self.progress.dropped += 1)
    }

    /// The running moves that cannot end, since their leader or a broker that should copy has gone. They should be given up.
    pub fn stranded(&self, cluster: &Cluster) -> Vec<PartitionId> {
        let has_no_leader = |one: &Move| {
            cluster.partitions.get(&one.partition).is_some_and(|partition| partition.leader.is_none())
        };
        let stranded = self
            .running()
            .filter(|one| has_no_leader(one) || one.destinations().any(|broker| !cluster.is_serving(broker)));
        stranded.map(|one| one.partition.clone()).collect()
    }
}

fn is_possible(cluster: &Cluster, one: &Move, partition: &Partition) -> bool {
    let takes_it = |broker: i32| {
        let has_room = |disk: crate::Disk| disk.has_room_for(partition.bytes);
        cluster.is_serving(broker)
            && cluster.may_hold(broker, &one.partition.topic)
            && cluster.brokers[&broker].disk.is_none_or(has_room)
    };
    let is_unchanged = partition.replicas == one.from && !partition.is_reassigning;
    is_unchanged && partition.leader.is_some() && one.destinations().all(takes_it)
}

fn occupy(busy: &mut BTreeMap<i32, Busy>, one: &Move, partition: &Partition) {
    let copies = one.destinations().count() as u64;
    let traffic = if copies > 0 { throttled_traffic(partition) } else { 0 };
    let as_leader = partition.leader.map(|leader| (leader, partition.bytes.saturating_mul(copies), 0));
    let as_destination = one.destinations().map(|broker| (broker, partition.bytes, partition.bytes));
    for (broker, bytes, arriving) in as_destination.chain(as_leader) {
        let busy = busy.entry(broker).or_default();
        busy.moves += 1;
        busy.bytes = busy.bytes.saturating_add(bytes);
        busy.traffic = busy.traffic.saturating_add(traffic);
        busy.arriving = busy.arriving.saturating_add(arriving);
    }
}
