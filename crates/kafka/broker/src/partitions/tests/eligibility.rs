//! Whether replicas that came back without their logs may lead.

use ottla_controller::image::{MetadataLoader, NO_LEADER};
use ottla_wire::Uuid;
use ottla_wire::metadata::partition::PartitionRecord;
use ottla_wire::metadata::partition_change::PartitionChangeRecord;

use super::metadata::{publish, topic_record};
use crate::testing::{NODE, Rig, TOPIC_ID, directory_id, partition_record};

const GONE: Uuid = Uuid::from_halves(5, 5);

/// A partition without a leader, since this node has left.
fn leaderless(replicas: &[i32], isr: &[i32]) -> PartitionRecord {
    PartitionRecord {
        replicas: replicas.to_vec(),
        isr: isr.to_vec(),
        leader: NO_LEADER,
        leader_epoch: 3,
        directories: replicas.iter().map(|_| GONE).collect(),
        ..partition_record(TOPIC_ID, 0)
    }
}

#[test]
fn last_in_sync_replica_without_log_must_not_lead() {
    let reported = |partition: PartitionRecord| {
        let rig = Rig::new();
        publish(&rig, &mut MetadataLoader::new(), vec![topic_record(), partition.into()]);
        rig.partition(0).directory_to_tell()
    };
    assert_eq!(reported(leaderless(&[NODE, 2], &[NODE])), Uuid::LOST_DIRECTORY);
    assert_eq!(reported(leaderless(&[NODE], &[NODE])), directory_id(0), "no other replica has records");
    let removing = PartitionRecord { removing_replicas: vec![2], ..leaderless(&[NODE, 2], &[NODE]) };
    assert_eq!(reported(removing), directory_id(0), "the other replica is being removed");
    assert_eq!(reported(leaderless(&[NODE, 2], &[2])), directory_id(0), "the other replica has all records");
    let eligible = |elr: i32| PartitionRecord {
        eligible_leader_replicas: Some(vec![elr]),
        ..leaderless(&[NODE, 2], &[])
    };
    assert_eq!(reported(eligible(NODE)), Uuid::LOST_DIRECTORY);
    assert_eq!(reported(eligible(2)), directory_id(0));
    let was_last = PartitionRecord { last_known_elr: Some(vec![NODE]), ..leaderless(&[NODE, 2], &[]) };
    assert_eq!(reported(was_last), Uuid::LOST_DIRECTORY);
}

#[test]
fn replica_without_log_may_lead_after_another() {
    let rig = Rig::new();
    let mut loader = MetadataLoader::new();
    publish(&rig, &mut loader, vec![topic_record(), leaderless(&[NODE, 2], &[NODE]).into()]);
    let elected = PartitionChangeRecord {
        topic_id: TOPIC_ID,
        partition_id: 0,
        leader: 2,
        isr: Some(vec![2]),
        ..PartitionChangeRecord::default()
    };
    publish(&rig, &mut loader, vec![elected.into()]);
    assert_eq!(rig.partition(0).directory_to_tell(), directory_id(0));
}

#[test]
fn last_leader_without_log_must_not_lead_while_another_is_eligible() {
    let partition = PartitionRecord {
        eligible_leader_replicas: Some(vec![2]),
        last_known_elr: Some(vec![NODE]),
        ..leaderless(&[NODE, 2, 3], &[])
    };
    let rig = Rig::new();
    publish(&rig, &mut MetadataLoader::new(), vec![topic_record(), partition.clone().into()]);
    assert_eq!(rig.partition(0).directory_to_tell(), Uuid::LOST_DIRECTORY);
    let reported = PartitionRecord { directories: vec![Uuid::LOST_DIRECTORY, GONE, GONE], ..partition };
    let again = rig.restarted();
    publish(&again, &mut MetadataLoader::new(), vec![topic_record(), reported.into()]);
    assert_eq!(
        again.partition(0).directory_to_tell(),
        Uuid::LOST_DIRECTORY,
        "its log exists now, but is empty"
    );
}

#[test]
fn last_in_sync_replica_without_log_must_not_lead_after_a_restart() {
    let partition = leaderless(&[NODE, 2], &[NODE]);
    let rig = Rig::new();
    publish(&rig, &mut MetadataLoader::new(), vec![topic_record(), partition.clone().into()]);
    let reported = PartitionRecord { directories: vec![Uuid::LOST_DIRECTORY, GONE], ..partition };
    let again = rig.restarted();
    publish(&again, &mut MetadataLoader::new(), vec![topic_record(), reported.into()]);
    assert_eq!(again.partition(0).directory_to_tell(), Uuid::LOST_DIRECTORY);
}

#[test]
fn empty_follower_stands_for_unclean_election_only_if_all_are_empty() {
    let rig = Rig::new();
    let mut loader = MetadataLoader::new();
    let led = PartitionRecord { leader: 2, ..leaderless(&[NODE, 2, 3], &[2]) };
    publish(&rig, &mut loader, vec![topic_record(), led.into()]);
    assert_eq!(rig.partition(0).directory_to_tell(), directory_id(0));
    let change =
        || PartitionChangeRecord { topic_id: TOPIC_ID, partition_id: 0, ..PartitionChangeRecord::default() };
    let crashed = PartitionChangeRecord {
        leader: NO_LEADER,
        isr: Some(Vec::new()),
        last_known_elr: Some(vec![2]),
        ..change()
    };
    publish(&rig, &mut loader, vec![crashed.into()]);
    assert_eq!(rig.partition(0).directory_to_tell(), Uuid::LOST_DIRECTORY);
    let all_empty = PartitionChangeRecord { directories: Some(vec![Uuid::LOST_DIRECTORY; 3]), ..change() };
    publish(&rig, &mut loader, vec![all_empty.into()]);
    assert_eq!(rig.partition(0).directory_to_tell(), directory_id(0));
}

#[test]
fn replica_with_log_may_lead() {
    let rig = Rig::new();
    let records = || vec![topic_record(), leaderless(&[NODE, 2], &[NODE]).into()];
    rig.create_topic(1);
    let again = rig.restarted();
    publish(&again, &mut MetadataLoader::new(), records());
    assert_eq!(again.partition(0).directory_to_tell(), again.partition(0).directory().id());
}
