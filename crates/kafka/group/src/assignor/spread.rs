//! The assignor `uniform` for members with the same subscription.

use ottla_wire::Uuid;

use super::{Owners, Subscribers};
use crate::consumer::Partitions;
use crate::java::id_bucket;

/// Assigns each member the same number of partitions, and one more to some if the division has a remainder. Members keep their
/// partitions up to their quota; the rest and the partitions without an owner go to members below their quota.
pub(super) fn assign(group: &Subscribers<'_>) -> Vec<Partitions> {
    let members = group.members.len();
    let topics = in_order(group);
    let mut owners = Owners::before(group);
    let mut kept: Vec<Vec<(Uuid, i32)>> = vec![Vec::new(); members];
    let mut free = Vec::new();
    for topic in topics {
        for (partition, owner) in owners.0.get(&topic).into_iter().flatten().enumerate() {
            let to = owner.map_or(&mut free, |member| &mut kept[member]);
            to.push((topic, partition as i32));
        }
    }
    let total = free.len() + kept.iter().map(Vec::len).sum::<usize>();
    let (share, mut extras) = (total / members, total % members);
    let mut room = Vec::new();
    for (member, mut kept) in kept.into_iter().enumerate() {
        let mut quota = share + usize::from(extras > 0);
        free.extend(kept.drain(quota.min(kept.len())..));
        let mut has_extra = extras > 0;
        // A member that does not use its extra partition leaves it to another one, unless all remaining members need theirs.
        if has_extra && kept.len() < quota && members - member > extras {
            quota -= 1;
            has_extra = false;
        }
        extras -= usize::from(has_extra);
        room.extend(std::iter::repeat_n(member, quota - kept.len()));
    }
    assert_eq!(room.len(), free.len(), "there is room for each partition");
    for ((topic, partition), member) in free.into_iter().zip(room) {
        if let Some(owner) = owners.owner(topic, partition) {
            *owner = Some(member);
        }
    }
    owners.into_assignments(members)
}

/// The topics in the order of assignment.
fn in_order(group: &Subscribers<'_>) -> Vec<Uuid> {
    let mut topics: Vec<Uuid> = group.subscriptions[0].iter().copied().collect();
    // Kafka copies the set, which sizes the copy for one more entry.
    let entries = topics.len() + 1;
    topics.sort_by_key(|&topic| (id_bucket(topic, entries), topic));
    topics
}
