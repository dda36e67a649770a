//! Checks which partitions the members really own.

use std::collections::BTreeSet;

use tracing::warn;

use super::super::GroupSubscription;
use super::universe::{Member, Partition, Universe};
use super::{DEFAULT_GENERATION, MemberData};

/// The owned partitions of all members, without conflicts.
#[derive(Debug)]
pub(super) struct Ownership {
    /// Whether all members subscribe to the same topics.
    pub(super) subscriptions_equal: bool,
    /// The partitions of each member.
    pub(super) owned: Vec<Vec<Partition>>,
    /// Partitions that two members of the same generation claim, and which therefore have no owner.
    pub(super) claimed_twice: BTreeSet<Partition>,
    /// The newest generation that any member has reported.
    pub(super) max_generation: i32,
}

impl Ownership {
    pub(super) fn of(universe: &Universe<'_>, group: &GroupSubscription, claims: &[MemberData]) -> Self {
        let mut ownership = Self {
            subscriptions_equal: subscriptions_equal(group),
            owned: vec![Vec::new(); claims.len()],
            claimed_twice: BTreeSet::new(),
            max_generation: DEFAULT_GENERATION,
        };
        // Kafka compares the generation of a claim with the one in the other member's subscription, not in its user data.
        let stated: Vec<i32> =
            group.values().map(|member| member.generation_id.unwrap_or(DEFAULT_GENERATION)).collect();
        let mut owners: Vec<Option<Member>> = vec![None; universe.partitions_len()];
        for (member, claim) in claims.iter().enumerate() {
            let generation = claim.generation.unwrap_or(DEFAULT_GENERATION);
            ownership.max_generation = ownership.max_generation.max(generation);
            for partition in claim.partitions.iter().filter_map(|partition| universe.partition(partition)) {
                let Some(other) = owners[partition] else {
                    owners[partition] = Some(member);
                    ownership.owned[member].push(partition);
                    continue;
                };
                warn!(
                    partition = %universe.name(partition), member = %universe.members[member], generation,
                    other = %universe.members[other], other_generation = stated[other],
                    "two members claim a partition; the member with the newer generation keeps it, or \
                     neither if the generations are equal"
                );
                if generation < stated[other] {
                    continue;
                }
                ownership.owned[other].retain(|owned| *owned != partition);
                owners[partition] = Some(member);
                if generation == stated[other] {
                    ownership.claimed_twice.insert(partition);
                } else {
                    ownership.owned[member].push(partition);
                }
            }
        }
        ownership
    }
}

fn subscriptions_equal(group: &GroupSubscription) -> bool {
    let mut sets = group.values().map(|member| member.topics.iter().collect::<BTreeSet<_>>());
    let Some(first) = sets.next() else { return true };
    sets.all(|topics| topics == first)
}
