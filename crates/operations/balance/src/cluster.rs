//! A cluster, as a plan needs it.

use std::collections::BTreeMap;
use std::fmt;

use ottla_residency::Region;
use ottla_wire::KafkaString;

/// No move fills a broker's disks beyond this share.
pub(crate) const FILL_MAX: f64 = 0.9;

/// The brokers and partitions of a cluster at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cluster {
    /// The registered brokers. Partitions may also name others.
    pub brokers: BTreeMap<i32, Broker>,
    /// All partitions.
    pub partitions: BTreeMap<PartitionId, Partition>,
    /// The topics that must stay in a region.
    pub regions: BTreeMap<KafkaString, Region>,
}

/// A registered broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broker {
    /// Its `broker.rack`. Without one it counts as a rack of its own.
    pub rack: Option<String>,
    /// Whether it takes replicas.
    pub state: BrokerState,
    /// Its log directories together, if it has reported their space.
    pub disk: Option<Disk>,
}

/// Whether a broker takes replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BrokerState {
    /// It does.
    Serving,
    /// All its log directories are cordoned. The controller refuses each assignment that names it.
    Cordoned,
    /// It is fenced, or does not answer.
    Down,
}

/// The space for a broker's logs, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Disk {
    /// What its replicas take.
    pub used: u64,
    /// What is free.
    pub free: u64,
}

impl Disk {
    pub(crate) fn capacity(self) -> f64 {
        self.used as f64 + self.free as f64
    }

    /// Whether this many more bytes fit.
    pub(crate) fn has_room_for(self, bytes: u64) -> bool {
        self.used as f64 + bytes as f64 <= self.capacity() * FILL_MAX
    }
}

/// A partition's name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionId {
    /// Its topic.
    pub topic: KafkaString,
    /// Its number.
    pub index: i32,
}

impl fmt::Display for PartitionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.index)
    }
}

/// A partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Partition {
    /// Its brokers, the preferred leader first. During a reassignment, those that it will have.
    pub replicas: Vec<i32>,
    /// The in-sync replicas.
    pub in_sync: Vec<i32>,
    /// The leader.
    pub leader: Option<i32>,
    /// Whether a reassignment runs. No plan changes it then.
    pub is_reassigning: bool,
    /// The size of one replica.
    pub bytes: u64,
    /// `None` if its leader has not measured it.
    pub traffic: Option<Traffic>,
}

/// Bytes per second of a partition's clients.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Produced.
    pub bytes_in: u64,
    /// Consumed.
    pub bytes_out: u64,
}

impl Partition {
    /// Bytes per second that a replica receives and sends.
    pub(crate) fn traffic_of(&self, is_leader: bool) -> u64 {
        let Traffic { bytes_in, bytes_out } = self.traffic.unwrap_or_default();
        if is_leader {
            bytes_in.saturating_mul(self.replicas.len() as u64).saturating_add(bytes_out)
        } else {
            bytes_in
        }
    }
}

impl Cluster {
    /// Whether a broker takes replicas.
    pub fn is_serving(&self, broker: i32) -> bool {
        self.brokers.get(&broker).is_some_and(|broker| broker.state == BrokerState::Serving)
    }

    /// Whether a broker is in the region of a topic. One that is not registered is in none.
    pub fn may_hold(&self, broker: i32, topic: &str) -> bool {
        let rack = || self.brokers.get(&broker).and_then(|broker| broker.rack.as_deref());
        self.regions.get(topic).is_none_or(|region| region.allows(rack()))
    }

    /// How many pairs of these brokers are in one rack.
    pub fn pairs_in_one_rack(&self, replicas: &[i32]) -> usize {
        let rack = |broker: &i32| self.brokers.get(broker).and_then(|broker| broker.rack.as_deref());
        let with_earlier = |(place, broker): (usize, &i32)| {
            rack(broker)
                .map_or(0, |own| replicas[..place].iter().filter(|other| rack(other) == Some(own)).count())
        };
        replicas.iter().enumerate().map(with_earlier).sum()
    }
}
