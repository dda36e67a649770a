//! What a run will do.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::cluster::{Cluster, Partition, PartitionId};
use crate::mover::{MOVES_MAX, throttled_traffic};

/// About how long a wave of small partitions takes.
const WAVE_SECONDS: f64 = 0.5;

/// The change of one partition. If `from` and `to` are equal, only its preferred leader is elected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    /// The partition.
    pub partition: PartitionId,
    /// Its replicas before.
    pub from: Vec<i32>,
    /// Its replicas after, the leader first.
    pub to: Vec<i32>,
    /// The size of one replica.
    pub bytes: u64,
}

impl Move {
    /// The brokers that copy the partition.
    pub fn destinations(&self) -> impl Iterator<Item = i32> {
        self.to.iter().copied().filter(|broker| !self.from.contains(broker))
    }

    /// The bytes that all of them copy.
    pub fn copied_bytes(&self) -> u64 {
        self.bytes.saturating_mul(self.destinations().count() as u64)
    }
}

/// Why a partition cannot leave a broker, or get more replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Obstacle {
    /// Each other broker that takes replicas has one already.
    TooFewBrokers,
    /// The same within its topic's region.
    RegionTooSmall,
    /// It fits on no other broker's disk.
    NoRoom,
    /// It has no leader to copy from.
    NoLeader,
    /// Another reassignment runs.
    Reassigning,
}

/// What a broker carries, if each partition has its preferred leader.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BrokerLoad {
    /// The size of its replicas.
    pub bytes: u64,
    /// Bytes per second that it receives and sends, for clients and replication.
    pub traffic: u64,
    /// The partitions that it leads.
    pub leaders: u64,
    /// Its replicas.
    pub replicas: u64,
}

impl BrokerLoad {
    /// The load of one replica.
    pub(crate) fn of(partition: &Partition, is_leader: bool) -> Self {
        let traffic = partition.traffic_of(is_leader);
        Self { bytes: partition.bytes, traffic, leaders: is_leader.into(), replicas: 1 }
    }

    fn add(&mut self, other: Self) {
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.traffic = self.traffic.saturating_add(other.traffic);
        self.leaders += other.leaders;
        self.replicas += other.replicas;
    }
}

/// Moves, in an order that spreads them over the topics.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// At most one for each partition.
    pub moves: Vec<Move>,
    /// The partitions that should leave a broker or get more replicas, but cannot.
    pub obstacles: Vec<(PartitionId, Obstacle)>,
}

impl Plan {
    /// The load of each broker after the plan. That of an empty plan is today's.
    pub fn loads(&self, cluster: &Cluster) -> BTreeMap<i32, BrokerLoad> {
        let moved: BTreeMap<_, _> = self.moves.iter().map(|one| (&one.partition, &one.to)).collect();
        let mut loads: BTreeMap<_, _> =
            cluster.brokers.keys().map(|&id| (id, BrokerLoad::default())).collect();
        for (id, partition) in &cluster.partitions {
            for (place, &broker) in moved.get(id).copied().unwrap_or(&partition.replicas).iter().enumerate() {
                loads.entry(broker).or_default().add(BrokerLoad::of(partition, place == 0));
            }
        }
        loads
    }

    /// Adds an election for each partition that stays as it is, but is not led by its preferred replica.
    pub fn elect_preferred_leaders(&mut self, cluster: &Cluster) {
        let moved: BTreeMap<_, _> = self.moves.iter().map(|one| (one.partition.clone(), ())).collect();
        for (id, partition) in cluster.partitions.iter().filter(|(id, _)| !moved.contains_key(*id)) {
            let Partition { replicas, in_sync, leader, is_reassigning, bytes, .. } = partition;
            let may_lead = |broker: &i32| {
                *leader != Some(*broker) && in_sync.contains(broker) && cluster.is_serving(*broker)
            };
            if !is_reassigning && replicas.first().is_some_and(may_lead) {
                self.moves.push(Move {
                    partition: id.clone(),
                    from: replicas.clone(),
                    to: replicas.clone(),
                    bytes: *bytes,
                });
            }
        }
    }

    /// Keeps the first moves, which take about this long.
    pub fn shorten(&mut self, seconds: u64, throttle: u64) {
        let mut bytes = 0;
        let fits = |one: &&Move| {
            bytes += one.copied_bytes();
            bytes <= throttle.saturating_mul(seconds)
        };
        let count = self.moves.iter().take_while(fits).count();
        self.moves.truncate(count.clamp(1, MOVES_MAX * (seconds as f64 / WAVE_SECONDS) as usize));
    }

    /// The lowest throttle under which the busiest moving partition still catches up.
    pub fn throttle_min(&self, cluster: &Cluster) -> u64 {
        let copied = self.moves.iter().filter(|one| one.destinations().next().is_some());
        let traffic = copied.filter_map(|one| cluster.partitions.get(&one.partition)).map(throttled_traffic);
        traffic.max().unwrap_or(0).saturating_mul(2)
    }

    /// About how long the moves take: the time of the broker that copies or sends the most.
    pub fn duration(&self, cluster: &Cluster, throttle: u64) -> Duration {
        let mut seconds = BTreeMap::<(i32, bool), f64>::new();
        for one in &self.moves {
            let leader = cluster.partitions.get(&one.partition).and_then(|partition| partition.leader);
            let copies = one.destinations().map(|broker| ((broker, true), one.bytes));
            for (side, bytes) in copies.chain(leader.map(|leader| ((leader, false), one.copied_bytes()))) {
                let time = (bytes as f64 / throttle.max(1) as f64).max(WAVE_SECONDS / MOVES_MAX as f64);
                *seconds.entry(side).or_default() += time;
            }
        }
        Duration::from_secs(seconds.into_values().fold(0.0, f64::max).ceil() as u64)
    }
}
