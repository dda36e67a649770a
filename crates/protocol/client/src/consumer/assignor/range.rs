//! The range assignor: for each topic, each member gets a range of successive partitions.
//!
//! The ranges have the same length, and one more partition for the first members if the division has a remainder. Members with a
//! rack first get partitions with a replica there, as far as the lengths allow (KIP-881). Topics with the same number of
//! partitions and the same subscribers are assigned together, so that a member gets the same partition numbers of each.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::KafkaString;

use super::{
    AssignableTopics, GroupAssignment, GroupSubscription, PartitionAssignor, PartitionRacks, member_order,
    rack_of, racks_matter,
};
use crate::consumer::TopicPartition;

/// Assigns each topic in ranges of successive partitions.
#[derive(Clone, Copy, Debug, Default)]
pub struct RangeAssignor;

impl PartitionAssignor for RangeAssignor {
    fn name(&self) -> &'static str {
        "range"
    }

    fn assign(&mut self, topics: &AssignableTopics, group: &GroupSubscription) -> GroupAssignment {
        let mut assignment: GroupAssignment = group.keys().map(|id| (id.clone(), Vec::new())).collect();
        let mut subscribers = subscribers(group);
        let mut states: Vec<TopicState<'_>> = topics
            .iter()
            .filter(|(_, partitions)| !partitions.is_empty())
            .map(|(topic, partitions)| {
                TopicState::new(topic, partitions, subscribers.remove(topic).unwrap_or_default())
            })
            .collect();
        let rack_aware = states.iter().any(|state| state.rack_aware);
        if rack_aware {
            assign_with_racks(&mut states, &mut assignment);
        }
        for state in &mut states {
            state.assign_runs(&mut assignment, |_, _, _| true);
        }
        if rack_aware {
            for partitions in assignment.values_mut() {
                partitions.sort();
            }
        }
        assignment
    }
}

/// The progress of assigning one topic.
#[derive(Debug)]
struct TopicState<'a> {
    topic: &'a KafkaString,
    /// The subscribers in order, with their racks and numbers of partitions.
    members: Vec<Member<'a>>,
    racks: &'a [PartitionRacks],
    rack_aware: bool,
    unassigned: BTreeSet<usize>,
    /// How many partitions each member gets at least.
    share: usize,
    /// How many members may get one more.
    extra: usize,
}

#[derive(Debug)]
struct Member<'a> {
    id: &'a KafkaString,
    rack: Option<&'a KafkaString>,
    assigned: usize,
}

/// The subscribers of each topic, in order.
fn subscribers(group: &GroupSubscription) -> BTreeMap<&KafkaString, Vec<Member<'_>>> {
    let mut members: Vec<_> = group.iter().collect();
    members.sort_by(|a, b| member_order(a.0, a.1).cmp(&member_order(b.0, b.1)));
    let mut subscribers: BTreeMap<&KafkaString, Vec<Member<'_>>> = BTreeMap::new();
    for (id, member) in members {
        // A subscription may name a topic twice.
        for topic in member.topics.iter().collect::<BTreeSet<_>>() {
            subscribers.entry(topic).or_default().push(Member { id, rack: rack_of(member), assigned: 0 });
        }
    }
    subscribers
}

impl<'a> TopicState<'a> {
    fn new(topic: &'a KafkaString, racks: &'a [PartitionRacks], members: Vec<Member<'a>>) -> Self {
        let member_racks: BTreeSet<_> = members.iter().filter_map(|member| member.rack).collect();
        let count = members.len().max(1);
        Self {
            topic,
            rack_aware: !member_racks.is_empty() && racks_matter(&member_racks, racks.iter()),
            unassigned: (0..racks.len()).collect(),
            share: racks.len() / count,
            extra: racks.len() % count,
            members,
            racks,
        }
    }

    fn racks_match(&self, member: usize, partition: usize) -> bool {
        self.members[member].rack.is_none_or(|rack| self.racks[partition].contains(rack))
    }

    fn assignable(&self, member: usize) -> usize {
        (self.share + usize::from(self.extra > 0)).saturating_sub(self.members[member].assigned)
    }

    /// Gives the members in order as many of the suitable partitions as they may still get.
    fn assign_runs(
        &mut self,
        assignment: &mut GroupAssignment,
        may_have: impl Fn(&Self, usize, usize) -> bool,
    ) {
        for member in 0..self.members.len() {
            let run: Vec<usize> = self
                .unassigned
                .iter()
                .copied()
                .filter(|partition| may_have(self, member, *partition))
                .take(self.assignable(member))
                .collect();
            if !run.is_empty() {
                self.give(member, &run, assignment);
            }
        }
    }

    fn give(&mut self, member: usize, partitions: &[usize], assignment: &mut GroupAssignment) {
        let receiver = &mut self.members[member];
        receiver.assigned += partitions.len();
        if receiver.assigned > self.share {
            self.extra = self.extra.saturating_sub(1);
        }
        let given = assignment.entry(receiver.id.clone()).or_default();
        for partition in partitions {
            self.unassigned.remove(partition);
            given.push(TopicPartition { topic: self.topic.clone(), partition: *partition as i32 });
        }
    }
}

/// Assigns partitions to members that have a replica on their rack.
fn assign_with_racks(states: &mut [TopicState<'_>], assignment: &mut GroupAssignment) {
    let mut alike: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (index, state) in states.iter().enumerate() {
        let members: Vec<_> = state.members.iter().map(|member| member.id).collect();
        // If no subscriber has a rack, the racks of partitions do not matter.
        let partitions =
            if state.members.iter().any(|member| member.rack.is_some()) { state.racks.len() } else { 0 };
        alike.entry((members, partitions)).or_default().push(index);
    }
    for ((_, partitions), group) in alike {
        match *group {
            [only] if states[only].rack_aware => {
                states[only].assign_runs(assignment, TopicState::racks_match);
            }
            [_] => {}
            _ => assign_together(states, &group, partitions, assignment),
        }
    }
}

/// Assigns partitions with the same number in all topics of `group` to the first member whose rack has replicas of all.
fn assign_together(
    states: &mut [TopicState<'_>],
    group: &[usize],
    partitions: usize,
    assignment: &mut GroupAssignment,
) {
    let mut members: Vec<usize> = (0..states[group[0]].members.len()).collect();
    for partition in 0..partitions {
        let fits = |member: &usize| {
            let fits = |topic: &usize| {
                states[*topic].racks_match(*member, partition) && states[*topic].assignable(*member) > 0
            };
            group.iter().all(fits)
        };
        let Some(place) = members.iter().position(fits) else { continue };
        let member = members[place];
        for topic in group {
            states[*topic].give(member, &[partition], assignment);
        }
        if group.iter().all(|topic| states[*topic].assignable(member) == 0) {
            members.remove(place);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consumer::assignor::testing::{Group, check, racks, topics};

    fn assign(topics: &AssignableTopics, group: &Group) -> String {
        group.assign(&mut RangeAssignor, topics)
    }

    #[test]
    fn ranges_differ_by_at_most_one() {
        let topics = topics(&[("t0", 3), ("t1", 3)]);
        let group = Group::default().member("c0", &["t0", "t1"]).member("c1", &["t0", "t1"]);
        check(&assign(&topics, &group), "c0: t0-0 t0-1 t1-0 t1-1\nc1: t0-2 t1-2\n");
    }

    #[test]
    fn members_beyond_the_partitions_get_none() {
        let topics = topics(&[("t", 1)]);
        let group = Group::default().member("c1", &["t"]).member("c0", &["t"]).member("c2", &["other"]);
        check(&assign(&topics, &group), "c0: t-0\nc1:\nc2:\n");
    }

    #[test]
    fn static_members_go_first_by_their_instance() {
        let topics = topics(&[("t", 3)]);
        let group = Group::default()
            .member("a", &["t"])
            .member("b", &["t"])
            .instance("i2")
            .member("c", &["t"])
            .instance("i1");
        check(&assign(&topics, &group), "a: t-2\nb: t-1\nc: t-0\n");
    }

    #[test]
    fn only_subscribers_get_partitions() {
        let topics = topics(&[("t1", 3), ("t2", 2)]);
        let group = Group::default().member("a", &["t1"]).member("b", &["t1", "t2"]).member("c", &["t1"]);
        check(&assign(&topics, &group), "a: t1-0\nb: t1-1 t2-0 t2-1\nc: t1-2\n");
    }

    #[test]
    fn duplicate_topics_are_ignored() {
        let group = Group::default().member("a", &["t", "t"]).member("b", &["t"]);
        check(&assign(&topics(&[("t", 4)]), &group), "a: t-0 t-1\nb: t-2 t-3\n");
    }

    #[test]
    fn racks_are_matched_where_lengths_allow() {
        let topics = racks(&[("t", &["b", "a", "b", "a"])]);
        let group = Group::default().member("x", &["t"]).rack("a").member("y", &["t"]).rack("b");
        check(&assign(&topics, &group), "x: t-1 t-3\ny: t-0 t-2\n");
        // All partitions are on one rack; an even distribution is more important.
        let topics = racks(&[("t", &["a", "a", "a", "ab"])]);
        check(&assign(&topics, &group), "x: t-0 t-1\ny: t-2 t-3\n");
    }

    #[test]
    fn equal_topics_are_assigned_together() {
        let topics = racks(&[("t1", &["b", "a", "b"]), ("t2", &["b", "a", "a"])]);
        let group =
            Group::default().member("x", &["t1", "t2"]).rack("a").member("y", &["t1", "t2"]).rack("b");
        check(&assign(&topics, &group), "x: t1-1 t1-2 t2-1 t2-2\ny: t1-0 t2-0\n");
    }
}
