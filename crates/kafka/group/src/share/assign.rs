//! Assigns partitions to the members of a share group: evenly, and as before where possible.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use ottla_wire::Uuid;

use crate::consumer::Partitions;

/// A member to assign partitions to.
#[derive(Debug, Clone)]
pub(super) struct ShareSubscriber<'a> {
    /// The existing topics that it subscribes to.
    pub(super) topics: BTreeSet<Uuid>,
    /// Its former assignment.
    pub(super) former: Option<&'a Partitions>,
}

/// Returns the partitions of each member, in the order of the members.
///
/// If all members subscribe to the same topics, all partitions are distributed at once, so a member may get partitions of one
/// topic only. Otherwise each topic is distributed among its subscribers.
pub(super) fn assign(members: &[ShareSubscriber<'_>], assignable: &Partitions) -> Vec<Partitions> {
    let mut assigned = vec![Partitions::new(); members.len()];
    let topics: BTreeSet<Uuid> = members.iter().flat_map(|member| &member.topics).copied().collect();
    let places =
        |topic: Uuid| assignable.get(&topic).into_iter().flatten().map(move |&partition| (topic, partition));
    if members.iter().all(|member| member.topics == topics) {
        let all: Vec<usize> = (0..members.len()).collect();
        share(
            &topics.iter().flat_map(|topic| places(*topic)).collect::<Vec<_>>(),
            &all,
            members,
            &mut assigned,
        );
        return assigned;
    }
    for topic in topics {
        let is_subscribed = |index: &usize| members[*index].topics.contains(&topic);
        let subscribers: Vec<usize> = (0..members.len()).filter(is_subscribed).collect();
        share(&places(topic).collect::<Vec<_>>(), &subscribers, members, &mut assigned);
    }
    assigned
}

type Place = (Uuid, i32);

/// Distributes partitions among some members. Each partition gets enough members that every member has one.
fn share(
    places: &[Place],
    subscribers: &[usize],
    members: &[ShareSubscriber<'_>],
    assigned: &mut [Partitions],
) {
    if places.is_empty() || subscribers.is_empty() {
        return;
    }
    let per_place = subscribers.len().div_ceil(places.len());
    let total = per_place * places.len();
    let mut holders: BTreeMap<Place, usize> = places.iter().map(|place| (*place, 0)).collect();
    let mut with_room: VecDeque<(usize, usize)> = VecDeque::new();
    for (rank, &index) in subscribers.iter().enumerate() {
        let up_to = |rank: usize| (total * rank).div_ceil(subscribers.len());
        let mut room = up_to(rank + 1) - up_to(rank);
        let former = members[index].former.into_iter().flatten();
        for place in former
            .flat_map(|(&topic, partitions)| partitions.iter().map(move |&partition| (topic, partition)))
        {
            if let Some(holders) = holders.get_mut(&place).filter(|holders| **holders < per_place && room > 0)
            {
                *holders += 1;
                room -= 1;
                give(assigned, index, place);
            }
        }
        if room > 0 {
            with_room.push_back((index, room));
        }
    }
    // Each partition gets its first member before any gets a second one.
    for round in 1..=per_place {
        for place in places {
            if holders[place] >= round {
                continue;
            }
            let has =
                |index: usize| assigned[index].get(&place.0).is_some_and(|held| held.contains(&place.1));
            let Some(turn) = with_room.iter().position(|(index, _)| !has(*index)) else { continue };
            let Some((index, room)) = with_room.remove(turn) else { continue };
            give(assigned, index, *place);
            holders.entry(*place).and_modify(|holders| *holders += 1);
            if room > 1 {
                with_room.push_back((index, room - 1));
            }
        }
    }
}

fn give(assigned: &mut [Partitions], index: usize, (topic, partition): Place) {
    assigned[index].entry(topic).or_default().insert(partition);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn topic(number: u64) -> Uuid {
        Uuid::from_halves(0, number)
    }

    fn partitions(topics: &[(u64, i32)]) -> Partitions {
        topics.iter().map(|&(number, count)| (topic(number), (0..count).collect())).collect()
    }

    fn counts(assigned: &[Partitions]) -> Vec<usize> {
        assigned.iter().map(|partitions| partitions.values().map(BTreeSet::len).sum()).collect()
    }

    #[test]
    fn members_share_partitions_when_there_are_too_few() {
        let member = ShareSubscriber { topics: [topic(1)].into(), former: None };
        let assigned = assign(&vec![member; 5], &partitions(&[(1, 2)]));
        assert_eq!(counts(&assigned), [2, 1, 1, 1, 1]);
    }

    #[test]
    fn new_member_takes_only_its_quota() {
        let assignable = partitions(&[(1, 4)]);
        let alone = assign(&[ShareSubscriber { topics: [topic(1)].into(), former: None }], &assignable);
        let members =
            [Some(&alone[0]), None].map(|former| ShareSubscriber { topics: [topic(1)].into(), former });
        let together = assign(&members, &assignable);
        assert_eq!(counts(&together), [2, 2]);
        assert!(together[0][&topic(1)].is_subset(&alone[0][&topic(1)]));
    }

    #[test]
    fn topics_go_to_their_subscribers() {
        let members = [vec![1], vec![1, 2]]
            .map(|topics| ShareSubscriber { topics: topics.into_iter().map(topic).collect(), former: None });
        let assigned = assign(&members, &partitions(&[(1, 2), (2, 3)]));
        assert_eq!(counts(&assigned), [1, 4]);
        assert_eq!(assigned[1][&topic(2)].len(), 3);
    }

    proptest! {
        #[test]
        fn all_partitions_and_members_are_used(members in 1_usize..12, count in 1_i32..12, had in 0_usize..12) {
            let assignable = partitions(&[(1, count)]);
            let topics: BTreeSet<Uuid> = [topic(1)].into();
            let former = assign(&vec![ShareSubscriber { topics: topics.clone(), former: None }; had], &assignable);
            let subscribers: Vec<ShareSubscriber<'_>> =
                (0..members).map(|index| ShareSubscriber { topics: topics.clone(), former: former.get(index) }).collect();
            let assigned = assign(&subscribers, &assignable);
            let held: BTreeSet<i32> = assigned.iter().flat_map(|held| &held[&topic(1)]).copied().collect();
            prop_assert_eq!(held.len(), usize::try_from(count).unwrap());
            let counts = counts(&assigned);
            prop_assert!(counts.iter().all(|count| *count > 0));
        }
    }
}
