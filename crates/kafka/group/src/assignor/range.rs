//! The assignor `range`, which assigns each topic separately, in ranges of successive partitions.

use super::{Subscriber, Subscribers};
use crate::consumer::Partitions;

/// Assigns each subscriber of a topic the same number of partitions, and one more to the first ones if the division has a
/// remainder.
///
/// Static members come first, sorted by instance id, so that they get the same partitions after a restart.
pub(super) fn assign(group: &Subscribers<'_>) -> Vec<Partitions> {
    let mut order: Vec<usize> = (0..group.members.len()).collect();
    order.sort_by_key(|&member| place(&group.members[member]));
    let mut assignments = vec![Partitions::new(); group.members.len()];
    for (topic, subscribers) in group.by_topic(order.into_iter()) {
        let partitions = group.partitions.get(&topic).copied().unwrap_or(0);
        let count = subscribers.len() as i32;
        let mut start = 0;
        for (index, member) in subscribers.into_iter().enumerate() {
            let has_extra = (index as i32) < partitions % count;
            let end = start + partitions / count + i32::from(has_extra);
            if start < end {
                assignments[member].insert(topic, (start..end).collect());
            }
            start = end;
        }
    }
    assignments
}

fn place<'a>(member: &Subscriber<'a>) -> (bool, &'a str) {
    match member.instance_id {
        Some(instance_id) => (false, instance_id),
        None => (true, member.id),
    }
}
