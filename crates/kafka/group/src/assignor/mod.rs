//! Server-side assignors of consumer groups (KIP-848): Kafka's `uniform` and `range`.
//!
//! Neither takes racks into account.

mod balance;
mod range;
mod spread;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::{KafkaString, Uuid};

use crate::consumer::Partitions;

/// An algorithm that assigns partitions to members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Assignor {
    /// Assigns partitions as evenly as possible. Members keep theirs as far as that allows.
    Uniform,
    /// Assigns a range of each topic's partitions to each member.
    Range,
}

impl Assignor {
    /// The name in requests and configurations.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// The assignor with this name or the name of Kafka's class.
    pub fn from_name(name: &str) -> Option<Self> {
        match name {
            "uniform" | "org.apache.kafka.coordinator.group.assignor.UniformAssignor" => Some(Self::Uniform),
            "range" | "org.apache.kafka.coordinator.group.assignor.RangeAssignor" => Some(Self::Range),
            _ => None,
        }
    }

    /// The partitions for each member, in the order of the members.
    pub(crate) fn assign(self, group: &Subscribers<'_>) -> Vec<Partitions> {
        match self {
            _ if group.members.is_empty() => Vec::new(),
            Self::Range => range::assign(group),
            Self::Uniform if group.subscriptions.len() == 1 => spread::assign(group),
            Self::Uniform => balance::assign(group),
        }
    }
}

/// A member to assign partitions to.
#[derive(Debug)]
pub(crate) struct Subscriber<'a> {
    pub(crate) id: &'a KafkaString,
    pub(crate) instance_id: Option<&'a KafkaString>,
    /// Index of its subscription in [`Subscribers::subscriptions`].
    pub(crate) subscription: usize,
    /// Its current target assignment.
    pub(crate) target: &'a Partitions,
}

/// The input of an assignor.
#[derive(Debug)]
pub(crate) struct Subscribers<'a> {
    /// The members, in the order that breaks ties.
    pub(crate) members: Vec<Subscriber<'a>>,
    /// The distinct subscriptions, each a set of topics.
    pub(crate) subscriptions: Vec<BTreeSet<Uuid>>,
    /// The number of partitions of each topic.
    pub(crate) partitions: BTreeMap<Uuid, i32>,
}

impl Subscribers<'_> {
    fn is_subscribed(&self, member: usize, topic: Uuid) -> bool {
        self.subscriptions[self.members[member].subscription].contains(&topic)
    }

    /// The subscribers of each topic, in the order of `members`.
    fn by_topic(&self, members: impl Iterator<Item = usize>) -> BTreeMap<Uuid, Vec<usize>> {
        let mut by_topic: BTreeMap<Uuid, Vec<usize>> = BTreeMap::new();
        for member in members {
            for topic in &self.subscriptions[self.members[member].subscription] {
                by_topic.entry(*topic).or_default().push(member);
            }
        }
        by_topic
    }
}

/// The future owner of each partition, by topic: the index of a member, or none.
#[derive(Debug)]
struct Owners(BTreeMap<Uuid, Vec<Option<usize>>>);

impl Owners {
    /// Starts with the current assignment, without partitions that are gone or no longer subscribed to. If two members have the
    /// same partition, the first keeps it.
    fn before(group: &Subscribers<'_>) -> Self {
        let free = |(topic, count): (&Uuid, &i32)| (*topic, vec![None; usize::try_from(*count).unwrap_or(0)]);
        let mut owners = Self(group.partitions.iter().map(free).collect());
        for (member, subscriber) in group.members.iter().enumerate() {
            for (&topic, partitions) in subscriber.target {
                if !group.is_subscribed(member, topic) {
                    continue;
                }
                for &partition in partitions {
                    if let Some(owner @ None) = owners.owner(topic, partition) {
                        *owner = Some(member);
                    }
                }
            }
        }
        owners
    }

    fn owner(&mut self, topic: Uuid, partition: i32) -> Option<&mut Option<usize>> {
        self.0.get_mut(&topic)?.get_mut(usize::try_from(partition).ok()?)
    }

    /// The partitions of each member.
    fn into_assignments(self, members: usize) -> Vec<Partitions> {
        let mut assignments = vec![Partitions::new(); members];
        for (topic, owners) in self.0 {
            for (partition, owner) in owners.into_iter().enumerate() {
                if let Some(member) = owner {
                    assignments[member].entry(topic).or_default().insert(partition as i32);
                }
            }
        }
        assignments
    }
}
