//! Plans for small clusters. The simulator `balance` has random ones, with faults.

use std::time::Duration;

use super::*;

const GIB: u64 = 1 << 30;

/// Brokers 1 to `brokers` with 1,000 GiB each, and a topic of partitions of 1 GiB on the first `used` of them.
fn cluster(brokers: i32, used: i32, partitions: i32, factor: i32) -> Cluster {
    let mut cluster = Cluster::default();
    for index in 0..partitions {
        let replicas: Vec<i32> = (0..factor).map(|place| (index + place) % used + 1).collect();
        let partition = Partition {
            in_sync: replicas.clone(),
            leader: Some(replicas[0]),
            replicas,
            bytes: GIB,
            ..Partition::default()
        };
        cluster.partitions.insert(id("t", index), partition);
    }
    let loads = Plan::default().loads(&cluster);
    for broker in 1..=brokers {
        let used = loads.get(&broker).map_or(0, |load| load.bytes);
        let disk = Some(Disk { used, free: (1000 * GIB).saturating_sub(used) });
        cluster.brokers.insert(broker, Broker { rack: None, state: BrokerState::Serving, disk });
    }
    cluster
}

fn id(topic: &str, index: i32) -> PartitionId {
    PartitionId { topic: topic.into(), index }
}

fn broker(cluster: &mut Cluster, id: i32) -> &mut Broker {
    cluster.brokers.get_mut(&id).unwrap()
}

fn after(plan: &Plan, cluster: &Cluster, of: fn(&BrokerLoad) -> u64) -> Vec<u64> {
    plan.loads(cluster).values().map(of).collect()
}

#[track_caller]
fn assert_even(loads: &[u64]) {
    let (min, max) = (loads.iter().min().unwrap(), loads.iter().max().unwrap());
    assert!((max - min) * 10 <= *max, "{loads:?}");
}

#[test]
fn even_cluster_has_no_plan() {
    assert_eq!(balance(&cluster(3, 3, 100, 2), Tolerance::Narrow), Plan::default());
}

#[test]
fn new_broker_fills_up_and_nothing_else_is_copied() {
    let cluster = cluster(4, 3, 600, 3);
    let plan = balance(&cluster, Tolerance::Narrow);
    assert_even(&after(&plan, &cluster, |load| load.bytes));
    assert_even(&after(&plan, &cluster, |load| load.leaders));
    assert!(plan.moves.iter().flat_map(Move::destinations).all(|broker| broker == 4));
    assert_eq!(
        plan.duration(&cluster, GIB),
        Duration::from_secs(after(&plan, &cluster, |load| load.replicas)[3])
    );
}

#[test]
fn new_broker_gets_a_share_of_each_topic() {
    let mut cluster = cluster(4, 3, 600, 2);
    let renamed =
        |(old, partition): (PartitionId, _)| (id(&format!("t{}", old.index / 60), old.index % 60), partition);
    cluster.partitions = cluster.partitions.into_iter().map(renamed).collect();
    let plan = balance(&cluster, Tolerance::Narrow);
    for topic in (0..10).map(|number| format!("t{number}")) {
        let moved =
            plan.moves.iter().filter(|one| *one.partition.topic == *topic && one.to.contains(&4)).count();
        assert!((26..=33).contains(&moved), "{moved} of {topic}");
    }
}

#[test]
fn uneven_leaders_need_no_copy() {
    let mut cluster = cluster(4, 4, 400, 3);
    cluster.partitions.values_mut().for_each(|partition| partition.replicas.sort_unstable());
    let plan = balance(&cluster, Tolerance::Narrow);
    assert_even(&after(&plan, &cluster, |load| load.leaders));
    assert_eq!(plan.moves.iter().map(Move::copied_bytes).sum::<u64>(), 0);
}

#[test]
fn busy_partitions_are_spread() {
    let mut cluster = cluster(3, 3, 90, 3);
    for partition in cluster.partitions.values_mut().filter(|partition| partition.replicas[0] == 1) {
        partition.traffic = Some(Traffic { bytes_in: 1 << 20, bytes_out: 10 << 20 });
    }
    let plan = balance(&cluster, Tolerance::Narrow);
    assert_even(&after(&plan, &cluster, |load| load.traffic));
    assert_even(&after(&plan, &cluster, |load| load.leaders));
}

#[test]
fn full_disk_empties() {
    let mut cluster = cluster(4, 4, 400, 2);
    broker(&mut cluster, 2).disk = Some(Disk { used: 200 * GIB, free: 4 * GIB });
    assert_ne!(balance(&cluster, Tolerance::Wide), Plan::default());
    let bytes = after(&balance(&cluster, Tolerance::Narrow), &cluster, |load| load.bytes / GIB);
    assert!(bytes[1] <= 160, "{bytes:?}");
}

#[test]
fn racks_count_before_disks() {
    let mut cluster = cluster(4, 3, 90, 3);
    for (id, rack) in [(1, "a"), (2, "a"), (3, "b"), (4, "c")] {
        broker(&mut cluster, id).rack = Some(rack.to_owned());
    }
    let plan = balance(&cluster, Tolerance::Narrow);
    assert!(plan.moves.iter().all(|one| cluster.pairs_in_one_rack(&one.to) == 0));
    assert_eq!(after(&plan, &cluster, |load| load.replicas), [45, 45, 90, 90]);
}

#[test]
fn partitions_of_a_stopped_broker_stay() {
    let mut cluster = cluster(4, 3, 30, 3);
    broker(&mut cluster, 3).state = BrokerState::Down;
    assert_eq!(balance(&cluster, Tolerance::Narrow), Plan::default());
}

#[test]
fn drain_spreads_the_replicas() {
    let cluster = cluster(5, 5, 500, 3);
    let plan = drain(&cluster, &[5]);
    assert_eq!(plan.moves.len(), 300);
    let loads = after(&plan, &cluster, |load| load.bytes);
    assert_eq!(loads[4], 0);
    assert_even(&loads[..4]);
    assert_even(&after(&plan, &cluster, |load| load.leaders)[..4]);
}

#[test]
fn drain_names_its_obstacles() {
    let obstacles = |cluster: &Cluster| {
        let plan = drain(cluster, &[1]);
        assert_eq!(plan.moves, []);
        plan.obstacles.into_iter().map(|(_, obstacle)| obstacle).collect::<Vec<_>>()
    };
    assert_eq!(obstacles(&cluster(3, 3, 1, 3)), [Obstacle::TooFewBrokers]);
    let mut cluster = cluster(2, 1, 1, 1);
    broker(&mut cluster, 2).disk = Some(Disk { used: 0, free: GIB });
    assert_eq!(obstacles(&cluster), [Obstacle::NoRoom]);
    cluster.partitions.values_mut().for_each(|partition| partition.leader = None);
    assert_eq!(obstacles(&cluster), [Obstacle::NoLeader]);
}

/// The same cluster, whose topic must stay on the brokers up to `last`.
fn with_region(mut cluster: Cluster, last: i32) -> Cluster {
    for (id, broker) in &mut cluster.brokers {
        broker.rack = Some(format!("{}-{id}", if *id <= last { "eu" } else { "us" }));
    }
    cluster.regions.insert("t".into(), ottla_residency::Region::parse("eu-*").unwrap());
    cluster
}

#[test]
fn balance_moves_replicas_home_and_none_away() {
    let mut cluster = with_region(cluster(5, 4, 120, 2), 3);
    broker(&mut cluster, 4).state = BrokerState::Down;
    for tolerance in [Tolerance::Narrow, Tolerance::Wide] {
        let replicas = after(&balance(&cluster, tolerance), &cluster, |load| load.replicas);
        assert_eq!(replicas[3..], [0, 0]);
        assert!(replicas[..3].iter().all(|count| (72..=88).contains(count)), "{replicas:?}");
    }
}

#[test]
fn small_region_is_an_obstacle() {
    let too_small = Plan { moves: Vec::new(), obstacles: vec![(id("t", 0), Obstacle::RegionTooSmall)] };
    assert_eq!(balance(&with_region(cluster(3, 3, 1, 3), 2), Tolerance::Narrow), too_small);
    assert_eq!(drain(&with_region(cluster(3, 2, 1, 2), 2), &[1]), too_small);
}

#[test]
fn move_that_a_new_rule_forbids_is_dropped() {
    let cluster = cluster(2, 1, 1, 1);
    let mut mover = Mover::new(drain(&cluster, &[1]).moves, GIB);
    assert_eq!(mover.next_wave(&with_region(cluster, 1)), []);
}

#[test]
fn waves_are_bounded_by_the_throttle() {
    let cluster = cluster(4, 3, 600, 3);
    let wave =
        |throttle| Mover::new(balance(&cluster, Tolerance::Narrow).moves, throttle).next_wave(&cluster);
    let copies = |throttle| wave(throttle).iter().flat_map(Move::destinations).count();
    assert_eq!([1, GIB / 2, 1000 * GIB].map(copies), [1, 5, 32]);
}

#[test]
fn move_of_a_changed_partition_is_dropped() {
    let mut cluster = cluster(3, 2, 1, 2);
    let mut mover = Mover::new(drain(&cluster, &[1]).moves, GIB);
    cluster.partitions.values_mut().for_each(|partition| partition.replicas.reverse());
    assert_eq!(mover.next_wave(&cluster), []);
    assert!(mover.is_done() && mover.progress().dropped == 1);
}

#[test]
fn move_without_a_leader_is_stranded() {
    let mut cluster = cluster(2, 1, 1, 1);
    let mut mover = Mover::new(drain(&cluster, &[1]).moves, GIB);
    assert_eq!((mover.next_wave(&cluster).len(), mover.stranded(&cluster)), (1, vec![]));
    cluster.partitions.values_mut().for_each(|partition| partition.leader = None);
    assert_eq!(mover.stranded(&cluster), [id("t", 0)]);
}

#[test]
fn throttle_leaves_room_beside_producers() {
    let mut cluster = cluster(4, 3, 1, 3);
    cluster
        .partitions
        .values_mut()
        .for_each(|partition| partition.traffic = Some(Traffic { bytes_in: 100, bytes_out: 0 }));
    assert_eq!(drain(&cluster, &[1]).throttle_min(&cluster), 600);
}

#[test]
fn each_full_disk_gives_a_partition_to_the_new_broker() {
    for in_sync in 1..=3 {
        let mut cluster = cluster(4, 3, 3, 3);
        for (partition, size) in cluster.partitions.values_mut().zip([18, 7, 5]) {
            partition.bytes = size * GIB;
            partition.in_sync.truncate(in_sync);
        }
        (1..=3).for_each(|id| broker(&mut cluster, id).disk = Some(Disk { used: 30 * GIB, free: GIB }));
        let bytes = after(&balance(&cluster, Tolerance::Narrow), &cluster, |load| load.bytes / GIB);
        assert!(bytes[..3].iter().all(|bytes| *bytes <= 25), "{bytes:?}");
    }
}

#[test]
fn added_replicas_are_spread_and_the_old_ones_stay() {
    let cluster = cluster(5, 5, 100, 1);
    let plan = replicate(&cluster, |_| 3);
    assert_eq!(plan.moves.iter().filter(|one| one.to.len() == 3 && one.to[0] == one.from[0]).count(), 100);
    assert_even(&after(&plan, &cluster, |load| load.bytes));
    assert_eq!(replicate(&cluster, |_| 1), Plan::default());
    let plan = replicate(&cluster, |_| 6);
    assert_eq!((plan.moves.len(), plan.obstacles[99].1), (0, Obstacle::TooFewBrokers));
}

#[test]
fn grown_cluster_gets_as_many_replicas_as_it_has_brokers_for() {
    for (brokers, replicas) in [(2, 60), (3, 60), (4, 45)] {
        let cluster = cluster(brokers, 1, 60, 1);
        let plan = balance_with_replicas(&cluster, Tolerance::Narrow, |_| 3);
        let counts = after(&plan, &cluster, |load| load.replicas);
        assert!(
            plan.obstacles.is_empty() && counts.iter().all(|count| count.abs_diff(replicas) <= 2),
            "{counts:?}"
        );
    }
}
