//! The assignor `uniform` for members with different subscriptions.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::Uuid;

use super::{Owners, Subscribers};
use crate::consumer::Partitions;

/// The most rounds over all topics. If subscriptions overlap in many ways, each round improves the balance, but it may never be
/// perfect.
const ROUNDS_MAX: usize = 16;

/// Members keep their partitions; those without an owner go to the members with the fewest. Then, topic by topic, partitions move
/// from the members with the most to those with the fewest.
pub(super) fn assign(group: &Subscribers<'_>) -> Vec<Partitions> {
    let owners = Owners::before(group);
    let mut loads = vec![0; group.members.len()];
    owners.0.values().flatten().flatten().for_each(|&member| loads[member] += 1);
    let mut balance = Balance { owners, loads };
    let topics = in_order(group);
    for (topic, subscribers) in &topics {
        balance.give_free(*topic, subscribers);
    }
    balance.even_out(&topics);
    balance.owners.into_assignments(group.members.len())
}

/// Topics with their subscribers, in the order of assignment: first those with the most partitions per subscriber, then those
/// with few subscribers, for which there is the least choice.
fn in_order(group: &Subscribers<'_>) -> Vec<(Uuid, Vec<usize>)> {
    let mut topics: Vec<_> = group.by_topic(0..group.members.len()).into_iter().collect();
    topics.sort_by(|(one, its), (other, others)| {
        let partitions = |topic| i64::from(group.partitions.get(topic).copied().unwrap_or(0));
        let (its, others) = (its.len() as i64, others.len() as i64);
        // Compares the quotients without a division.
        let by_load = (partitions(other) * its).cmp(&(partitions(one) * others));
        by_load.then(its.cmp(&others)).then(one.cmp(other))
    });
    topics
}

/// The subscribers of a topic, ranked by their number of partitions.
struct Ranks {
    /// The members, in their original order, which breaks ties.
    members: Vec<usize>,
    /// Pairs of a number of partitions and an index in `members`.
    by_load: BTreeSet<(usize, usize)>,
}

impl Ranks {
    fn new(subscribers: &[usize], loads: &[usize]) -> Self {
        let mut members = subscribers.to_vec();
        members.sort_by_key(|&member| (loads[member], member));
        let by_load = members.iter().enumerate().map(|(place, &member)| (loads[member], place)).collect();
        Self { members, by_load }
    }

    /// The partitions of each member, by its index in `members`; the last one is moved first.
    fn partitions_by_place(&self, owners: &[Option<usize>]) -> Vec<Vec<usize>> {
        let places: BTreeMap<usize, usize> =
            self.members.iter().enumerate().map(|(place, &member)| (member, place)).collect();
        let mut partitions = vec![Vec::new(); self.members.len()];
        for (partition, owner) in owners.iter().enumerate() {
            if let Some(place) = owner.and_then(|member| places.get(&member)) {
                partitions[*place].push(partition);
            }
        }
        partitions
    }
}

struct Balance {
    owners: Owners,
    /// The number of partitions of each member.
    loads: Vec<usize>,
}

impl Balance {
    fn give_free(&mut self, topic: Uuid, subscribers: &[usize]) {
        let Some(owners) = self.owners.0.get_mut(&topic) else { return };
        let mut ranks = Ranks::new(subscribers, &self.loads);
        for owner in owners.iter_mut().filter(|owner| owner.is_none()) {
            let Some((load, place)) = ranks.by_load.pop_first() else { return };
            ranks.by_load.insert((load + 1, place));
            let member = ranks.members[place];
            self.loads[member] += 1;
            *owner = Some(member);
        }
    }

    /// Balances topic by topic, until a whole round moves nothing.
    fn even_out(&mut self, topics: &[(Uuid, Vec<usize>)]) {
        let shared: Vec<_> = topics.iter().filter(|(_, subscribers)| subscribers.len() > 1).collect();
        let mut unmoved = 0;
        for (topic, subscribers) in shared.iter().copied().cycle().take(shared.len() * ROUNDS_MAX) {
            unmoved = if self.even_out_topic(*topic, subscribers) { 0 } else { unmoved + 1 };
            if unmoved == shared.len() {
                return;
            }
        }
    }

    /// Moves partitions of a topic until the loads of its subscribers differ by at most one, or the members with the highest
    /// loads have none of it left. Returns whether any was moved.
    fn even_out_topic(&mut self, topic: Uuid, subscribers: &[usize]) -> bool {
        let Some(owners) = self.owners.0.get_mut(&topic) else { return false };
        let mut takers = Ranks::new(subscribers, &self.loads);
        let mut givers = takers.by_load.clone();
        let differ = givers.first().zip(givers.last()).is_some_and(|(least, most)| most.0 > least.0 + 1);
        if !differ {
            return false;
        }
        let mut partitions = takers.partitions_by_place(owners);
        let mut has_moved = false;
        while let Some(giver) = givers.pop_last() {
            let Some(partition) = partitions[giver.1].pop() else { continue };
            let Some(taker) = takers.by_load.first().copied().filter(|taker| giver.0 > taker.0 + 1) else {
                break;
            };
            let (less, more) = ((giver.0 - 1, giver.1), (taker.0 + 1, taker.1));
            givers.insert(less);
            if givers.remove(&taker) {
                givers.insert(more);
            }
            takers.by_load.remove(&giver);
            takers.by_load.remove(&taker);
            takers.by_load.extend([less, more]);
            let (from, to) = (takers.members[giver.1], takers.members[taker.1]);
            self.loads[from] -= 1;
            self.loads[to] += 1;
            owners[partition] = Some(to);
            has_moved = true;
        }
        has_moved
    }
}
