//! Brokers that other brokers report as slow.

use ottla_wire::api::alter_partition::{AlterPartitionRequest, RequestPartitionData, RequestTopicData};

use super::*;
use crate::health::{HealthReport, Observation};

fn with_topic(brokers: i32, replicas: &[&[i32]]) -> (Cluster, Uuid) {
    let mut cluster = Cluster::new("min.insync.replicas=2\n", &[(METADATA_VERSION, 30)]);
    cluster.start_brokers(brokers);
    let topic = cluster.create_assigned("t", replicas);
    (cluster, topic)
}

fn silent(observer: i32, silent: &[i32]) -> Observation {
    Observation { observer, has_stalled_disk: false, silent: silent.to_vec() }
}

fn stalled(observer: i32) -> Observation {
    Observation { observer, has_stalled_disk: true, silent: Vec::new() }
}

fn request_of(cluster: &Cluster, broker_id: i32) -> AlterPartitionRequest {
    let broker_epoch = cluster.caught_up(broker_id).broker_epoch;
    AlterPartitionRequest { broker_id, broker_epoch, ..AlterPartitionRequest::default() }
}

/// Each observer reports in turn, for some intervals.
fn report(cluster: &mut Cluster, intervals: usize, observations: &[Observation]) {
    for _ in 0..intervals {
        cluster.now = Timestamp(cluster.now.0 + 300);
        for observation in observations {
            let unknown_tagged_fields = HealthReport { observations: vec![observation.clone()] }.to_fields();
            let request =
                AlterPartitionRequest { unknown_tagged_fields, ..request_of(cluster, observation.observer) };
            let outcome = cluster.controller.handle_alter_partition(cluster.now, &request, 3);
            assert_code(cluster.apply(outcome).error_code, ErrorCode::None);
        }
    }
}

fn propose(cluster: &mut Cluster, topic_id: Uuid, new_isr: &[i32]) -> i16 {
    let known = cluster.partition("t", 0);
    let partition = RequestPartitionData {
        leader_epoch: known.leader_epoch.0,
        partition_epoch: known.partition_epoch,
        new_isr: new_isr.to_vec(),
        ..RequestPartitionData::default()
    };
    let topic = RequestTopicData { topic_id, partitions: vec![partition], ..RequestTopicData::default() };
    let request = AlterPartitionRequest { topics: vec![topic], ..request_of(cluster, known.leader) };
    let outcome = cluster.controller.handle_alter_partition(cluster.now, &request, 2);
    cluster.apply(outcome).topics[0].partitions[0].error_code
}

#[test]
fn two_observers_move_leaders_at_once() {
    let (mut cluster, _) = with_topic(3, &[&[2, 1, 3], &[3, 2, 1]]);
    report(&mut cluster, 1, &[silent(1, &[2]), silent(3, &[2])]);
    assert_eq!(cluster.state("t", 0), (1, vec![1, 3], vec![]));
    assert_eq!(cluster.state("t", 1), (3, vec![3, 1], vec![]));
    assert!(cluster.image().cluster().is_active(2), "it is not fenced");
}

#[test]
fn one_observer_changes_nothing() {
    let (mut cluster, _) = with_topic(3, &[&[2, 1, 3]]);
    report(&mut cluster, 20, &[silent(1, &[2, 3, 1, 99])]);
    assert_eq!(cluster.state("t", 0), (2, vec![2, 1, 3], vec![]));
}

#[test]
fn observations_of_different_times_do_not_add_up() {
    let (mut cluster, _) = with_topic(3, &[&[2, 1, 3]]);
    report(&mut cluster, 1, &[silent(1, &[2])]);
    report(&mut cluster, 4, &[]);
    report(&mut cluster, 5, &[silent(3, &[2])]);
    assert_eq!(cluster.state("t", 0).0, 2);
}

#[test]
fn broken_link_demotes_the_end_without_the_controller() {
    let (mut cluster, _) = with_topic(3, &[&[1, 2, 3], &[2, 1, 3]]);
    let both = [silent(2, &[1]), silent(1, &[2])];
    report(&mut cluster, 1, &both[..1]);
    report(&mut cluster, 1, &both);
    assert_eq!(cluster.state("t", 1).0, 2, "the third broker may still report");
    report(&mut cluster, 30, &both);
    assert_eq!(cluster.state("t", 0), (1, vec![1, 3], vec![]));
    assert_eq!(cluster.state("t", 1), (1, vec![1, 3], vec![]));
}

#[test]
fn broken_link_demotes_the_end_that_reaches_no_broker() {
    let (mut cluster, _) = with_topic(3, &[&[1, 2, 3]]);
    report(&mut cluster, 5, &[silent(1, &[2, 3]), silent(3, &[1])]);
    assert_eq!(cluster.state("t", 0), (2, vec![2, 3], vec![]));
}

#[test]
fn minority_behind_a_cut_is_demoted() {
    let (mut cluster, _) = with_topic(5, &[&[1, 2, 3, 4, 5]]);
    let cut = [
        silent(1, &[3, 4, 5]),
        silent(2, &[3, 4, 5]),
        silent(3, &[1, 2]),
        silent(4, &[1, 2]),
        silent(5, &[1, 2]),
    ];
    report(&mut cluster, 10, &cut);
    assert_eq!(cluster.state("t", 0), (3, vec![3, 4, 5], vec![]));
}

#[test]
fn slow_broker_keeps_what_only_it_can_serve() {
    let (mut cluster, _) = with_topic(3, &[&[2]]);
    cluster.create_assigned("pair", &[&[2, 3]]);
    report(&mut cluster, 1, &[stalled(2)]);
    assert_eq!(cluster.state("t", 0), (2, vec![2], vec![]));
    assert_eq!(cluster.state("pair", 0), (3, vec![2, 3], vec![]), "min.insync.replicas needs it");
}

#[test]
fn stall_of_all_disks_demotes_at_most_one() {
    let (mut cluster, _) = with_topic(3, &[&[1, 2, 3]]);
    report(&mut cluster, 15, &[stalled(1), stalled(2), stalled(3)]);
    assert_eq!(cluster.state("t", 0), (2, vec![2, 3], vec![]));
    assert!(!cluster.controller.is_slow(1), "and only for a while");
}

#[test]
fn slow_broker_joins_the_isr_once_it_is_well() {
    let (mut cluster, topic) = with_topic(3, &[&[2, 1, 3]]);
    report(&mut cluster, 20, &[stalled(2)]);
    assert_code(propose(&mut cluster, topic, &[1, 3, 2]), ErrorCode::IneligibleReplica);
    report(&mut cluster, 11, &[]);
    assert_code(propose(&mut cluster, topic, &[1, 3, 2]), ErrorCode::None);
}

#[test]
fn slow_broker_joins_an_isr_that_is_too_small() {
    let (mut cluster, topic) = with_topic(3, &[&[2, 1, 3]]);
    report(&mut cluster, 1, &[stalled(2)]);
    cluster.fence(3);
    assert_code(propose(&mut cluster, topic, &[1, 2]), ErrorCode::None);
}
