//! Partition assignors, with which the leader of a classic group assigns partitions to the members.
//!
//! Each has its own file and the same results as Kafka's assignor with that name, so clients of both kinds may lead the same
//! group in turn. Where Kafka's result depends on the order of a hash map, ours uses the order of member ids.

mod cooperative_sticky;
mod range;
mod round_robin;
mod sticky;
#[cfg(test)]
mod testing;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use bytes::Bytes;
use ottla_wire::KafkaString;

use super::TopicPartition;

pub use cooperative_sticky::CooperativeStickyAssignor;
pub use range::RangeAssignor;
pub use round_robin::RoundRobinAssignor;
pub use sticky::StickyAssignor;

/// What members of a group do with their partitions during a rebalance (KIP-429).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RebalanceProtocol {
    /// They revoke all partitions before they join.
    Eager,
    /// They keep their partitions and only revoke those that move to another member, which gets them with a further rebalance.
    Cooperative,
}

/// The subscription of a member, as the leader sees it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MemberSubscription {
    /// The subscribed topics.
    pub topics: Vec<KafkaString>,
    /// Data of the member's assignor.
    pub user_data: Option<Bytes>,
    /// The partitions that the member owns.
    pub owned_partitions: Vec<TopicPartition>,
    /// The generation in which the member got its partitions, if known (KIP-792).
    pub generation_id: Option<i32>,
    /// The member's rack (KIP-881).
    pub rack_id: Option<KafkaString>,
    /// The instance id of a static member (KIP-345).
    pub group_instance_id: Option<KafkaString>,
}

/// The members of a group by member id.
pub type GroupSubscription = BTreeMap<KafkaString, MemberSubscription>;

/// The partitions of each member, by member id.
pub type GroupAssignment = BTreeMap<KafkaString, Vec<TopicPartition>>;

/// The racks of a partition's replicas; empty if they have none.
pub type PartitionRacks = BTreeSet<KafkaString>;

/// The partitions to assign: for each existing topic, the racks of partition 0, 1 and so on.
pub type AssignableTopics = BTreeMap<KafkaString, Vec<PartitionRacks>>;

/// Assigns partitions to the members of a group.
///
/// A consumer uses the same instance for its whole life, so an assignor may remember its assignment.
pub trait PartitionAssignor: fmt::Debug + Send {
    /// The name with which members agree on an assignor.
    fn name(&self) -> &'static str;

    /// The protocols that this assignor supports, the preferred one first.
    fn supported_protocols(&self) -> &'static [RebalanceProtocol] {
        &[RebalanceProtocol::Eager]
    }

    /// Data that a member adds to its subscription for the leader's assignor.
    fn subscription_user_data(&self) -> Option<Bytes> {
        None
    }

    /// Assigns the partitions of `topics`. The result has an entry for every member, even without partitions.
    fn assign(&mut self, topics: &AssignableTopics, group: &GroupSubscription) -> GroupAssignment;

    /// Called when this member has been assigned `partitions` in `generation`.
    fn on_assignment(&mut self, partitions: &[TopicPartition], generation: i32) {
        let _ = (partitions, generation);
    }
}

/// Kafka's assignor with this name or with the name of its Java class.
pub fn assignor_named(name: &str) -> Option<Box<dyn PartitionAssignor>> {
    const PACKAGE: &str = "org.apache.kafka.clients.consumer.";
    Some(match name.strip_prefix(PACKAGE).unwrap_or(name) {
        "range" | "RangeAssignor" => Box::new(RangeAssignor),
        "roundrobin" | "RoundRobinAssignor" => Box::new(RoundRobinAssignor),
        "sticky" | "StickyAssignor" => Box::new(StickyAssignor::default()),
        "cooperative-sticky" | "CooperativeStickyAssignor" => Box::new(CooperativeStickyAssignor::default()),
        _ => return None,
    })
}

/// Whether racks can make a difference: members and replicas have racks in common, and not every partition has replicas on all
/// racks.
/// all of the replicas' racks.
fn racks_matter<'a>(
    member_racks: &BTreeSet<&KafkaString>,
    mut partitions: impl Iterator<Item = &'a PartitionRacks> + Clone,
) -> bool {
    let all: BTreeSet<&KafkaString> = partitions.clone().flatten().collect();
    !member_racks.is_disjoint(&all) && !partitions.all(|racks| racks.len() == all.len())
}

/// The rack of a member, if it names one.
fn rack_of(member: &MemberSubscription) -> Option<&KafkaString> {
    member.rack_id.as_ref().filter(|rack| !rack.is_empty())
}

/// The order of members in assignors that depend on it: static members first, by instance id, then the others by member id.
fn member_order<'a>(
    id: &'a KafkaString,
    member: &'a MemberSubscription,
) -> (bool, &'a KafkaString, &'a KafkaString) {
    match &member.group_instance_id {
        Some(instance) => (false, instance, id),
        None => (true, id, id),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assignors_are_found_by_name_and_class() {
        for (name, class) in [
            ("range", "RangeAssignor"),
            ("roundrobin", "RoundRobinAssignor"),
            ("sticky", "StickyAssignor"),
            ("cooperative-sticky", "CooperativeStickyAssignor"),
        ] {
            let class = format!("org.apache.kafka.clients.consumer.{class}");
            assert_eq!(assignor_named(name).expect("known").name(), name);
            assert_eq!(assignor_named(&class).expect("known").name(), name);
        }
        assert!(assignor_named("sticky ").is_none());
    }
}
