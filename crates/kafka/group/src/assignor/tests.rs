//! Assignments computed by hand from Kafka's rules.

use super::*;

const A: Uuid = Uuid::from_halves(0, 1);
const B: Uuid = Uuid::from_halves(0, 2);
const C: Uuid = Uuid::from_halves(0, 3);

/// A member: id, topics and former assignment.
type Known = (&'static str, &'static [Uuid], &'static [(Uuid, &'static [i32])]);

fn partitions(text: &[(Uuid, &[i32])]) -> Partitions {
    text.iter().map(|(topic, partitions)| (*topic, partitions.iter().copied().collect())).collect()
}

/// Assigns partitions of topics with these numbers of partitions. An id that begins with `static` is an instance id, too.
fn assign(assignor: Assignor, topics: &[(Uuid, i32)], members: &[Known]) -> Vec<Partitions> {
    let ids: Vec<KafkaString> = members.iter().map(|member| member.0.into()).collect();
    let targets: Vec<Partitions> = members.iter().map(|member| partitions(member.2)).collect();
    let mut subscriptions: Vec<BTreeSet<Uuid>> = Vec::new();
    let mut subscribers = Vec::new();
    for (index, (id, subscribed, _)) in members.iter().enumerate() {
        let subscribed: BTreeSet<Uuid> = subscribed.iter().copied().collect();
        let known = subscriptions.iter().position(|known| *known == subscribed);
        let subscription = known.unwrap_or_else(|| {
            subscriptions.push(subscribed);
            subscriptions.len() - 1
        });
        subscribers.push(Subscriber {
            id: &ids[index],
            instance_id: id.starts_with("static").then_some(&ids[index]),
            subscription,
            target: &targets[index],
        });
    }
    let group =
        Subscribers { members: subscribers, subscriptions, partitions: topics.iter().copied().collect() };
    let assigned = assignor.assign(&group);
    assert_each_has_one_subscriber(&group, &assigned);
    assigned
}

fn assert_each_has_one_subscriber(group: &Subscribers<'_>, assigned: &[Partitions]) {
    for (&topic, &count) in &group.partitions {
        for partition in 0..count {
            let owners = (0..assigned.len())
                .filter(|&member| assigned[member].get(&topic).is_some_and(|its| its.contains(&partition)));
            let owners: Vec<usize> = owners.collect();
            let subscribers = group.by_topic(0..assigned.len()).remove(&topic).unwrap_or_default();
            assert_eq!(owners.len(), usize::from(!subscribers.is_empty()), "{topic}-{partition}");
            assert!(owners.iter().all(|owner| subscribers.contains(owner)), "{topic}-{partition}");
        }
    }
}

fn check(assigned: &[Partitions], expected: &[&[(Uuid, &[i32])]]) {
    let expected: Vec<Partitions> = expected.iter().map(|expected| partitions(expected)).collect();
    assert_eq!(assigned, expected);
}

#[test]
fn range_assigns_successive_partitions() {
    let members: [Known; 3] = [("c", &[A, B], &[]), ("a", &[A, B], &[]), ("b", &[A], &[])];
    let assigned = assign(Assignor::Range, &[(A, 7), (B, 3)], &members);
    check(&assigned, &[&[(A, &[5, 6]), (B, &[2])], &[(A, &[0, 1, 2]), (B, &[0, 1])], &[(A, &[3, 4])]]);
}

#[test]
fn range_puts_static_members_first() {
    let members: [Known; 2] = [("a", &[A], &[]), ("static", &[A], &[])];
    check(&assign(Assignor::Range, &[(A, 1)], &members), &[&[], &[(A, &[0])]]);
}

#[test]
fn uniform_distributes_unowned_partitions() {
    let members: [Known; 3] = [("a", &[A], &[]), ("b", &[A], &[]), ("c", &[A], &[])];
    // The first two members could leave the extra partition to later ones, and do.
    check(
        &assign(Assignor::Uniform, &[(A, 7)], &members),
        &[&[(A, &[0, 1])], &[(A, &[2, 3])], &[(A, &[4, 5, 6])]],
    );
}

#[test]
fn uniform_moves_few_partitions_to_a_new_member() {
    let members: [Known; 3] =
        [("a", &[A], &[(A, &[0, 1, 2])]), ("b", &[A], &[(A, &[3, 4, 5])]), ("c", &[A], &[])];
    check(
        &assign(Assignor::Uniform, &[(A, 6)], &members),
        &[&[(A, &[0, 1])], &[(A, &[3, 4])], &[(A, &[2, 5])]],
    );
}

#[test]
fn uniform_distributes_partitions_of_a_leaving_member() {
    let members: [Known; 2] = [("a", &[A], &[(A, &[0, 1])]), ("b", &[A], &[(A, &[4, 5])])];
    check(&assign(Assignor::Uniform, &[(A, 6)], &members), &[&[(A, &[0, 1, 2])], &[(A, &[3, 4, 5])]]);
}

#[test]
fn uniform_drops_deleted_topics_and_double_owners() {
    let members: [Known; 2] = [("a", &[A], &[(A, &[0]), (C, &[0])]), ("b", &[A], &[(A, &[0, 1])])];
    check(&assign(Assignor::Uniform, &[(A, 2)], &members), &[&[(A, &[0])], &[(A, &[1])]]);
}

#[test]
fn uniform_balances_members_with_different_topics() {
    // B, which has one subscriber, is assigned first; A makes up for it.
    let members: [Known; 2] = [("a", &[A, B], &[]), ("b", &[A], &[])];
    check(
        &assign(Assignor::Uniform, &[(A, 4), (B, 3)], &members),
        &[&[(B, &[0, 1, 2])], &[(A, &[0, 1, 2, 3])]],
    );
}

#[test]
fn uniform_moves_the_last_partitions_of_overloaded_members() {
    let members: [Known; 2] = [("a", &[A, B], &[(A, &[0, 1, 2, 3]), (B, &[0])]), ("b", &[A], &[])];
    check(
        &assign(Assignor::Uniform, &[(A, 4), (B, 1)], &members),
        &[&[(A, &[0, 1]), (B, &[0])], &[(A, &[2, 3])]],
    );
}

#[test]
fn groups_without_partitions_or_members_get_none() {
    for assignor in [Assignor::Uniform, Assignor::Range] {
        assert_eq!(assign(assignor, &[(A, 3)], &[]), []);
        check(&assign(assignor, &[], &[("a", &[], &[]), ("b", &[], &[])]), &[&[], &[]]);
    }
}
