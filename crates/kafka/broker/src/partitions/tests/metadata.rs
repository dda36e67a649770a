//! How partitions apply metadata.

use std::sync::Arc;

use ottla_config::ServerConfig;
use ottla_controller::image::{MetadataLoader, Provenance};
use ottla_io::sim::{Failure, Fault, FaultRule, Operation, SimClock, SimDisk};
use ottla_record::{LeaderEpoch, Offset};
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::config::ConfigRecord;
use ottla_wire::metadata::partition::PartitionRecord;
use ottla_wire::metadata::partition_change::PartitionChangeRecord;
use ottla_wire::metadata::remove_topic::RemoveTopicRecord;
use ottla_wire::metadata::topic::TopicRecord;
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use super::{PartitionError, append, name};
use crate::testing::{NODE, NOW, Rig, TOPIC, TOPIC_ID, directory_id, partition_record};

/// Publishes records as an image, and applies it to the partitions.
pub(super) fn publish(rig: &Rig, loader: &mut MetadataLoader, records: Vec<MetadataRecord>) {
    for record in records {
        let offset = loader.published().provenance.offset + 1;
        let provenance = Provenance { offset, ..Provenance::NONE };
        loader.replay(provenance, &record).unwrap();
    }
    rig.partitions().apply(&loader.publish().unwrap());
}

pub(super) fn topic_record() -> MetadataRecord {
    TopicRecord { name: name(), topic_id: TOPIC_ID, ..TopicRecord::default() }.into()
}

fn partition_in(directory: Uuid, partition_id: i32) -> MetadataRecord {
    PartitionRecord { directories: vec![directory], ..partition_record(TOPIC_ID, partition_id) }.into()
}

fn config_record(key: &'static str, value: &'static str) -> MetadataRecord {
    ConfigRecord {
        resource_type: 2,
        resource_name: name(),
        name: KafkaString::from_static(key),
        value: Some(KafkaString::from_static(value)),
        ..ConfigRecord::default()
    }
    .into()
}

#[test]
fn partitions_apply_metadata() {
    let rig = Rig::new();
    let mut loader = MetadataLoader::new();
    let config = config_record("max.message.bytes", "77");
    publish(&rig, &mut loader, vec![topic_record(), config, partition_in(directory_id(1), 0)]);
    let partition = rig.partition(0);
    assert_eq!(partition.directory().id(), directory_id(1));
    assert_eq!(append(&partition, 9).unwrap_err().code(), ErrorCode::MessageTooLarge);

    publish(&rig, &mut loader, vec![config_record("max.message.bytes", "100000")]);
    append(&partition, 9).unwrap();
    publish(&rig, &mut loader, vec![partition_in(directory_id(1), 1)]);
    assert!(Arc::ptr_eq(&partition, &rig.partition(0)), "unchanged partitions are kept");
    append(&rig.partition(1), 1).unwrap();

    let change = PartitionChangeRecord {
        partition_id: 0,
        topic_id: TOPIC_ID,
        leader: NODE,
        ..PartitionChangeRecord::default()
    };
    publish(&rig, &mut loader, vec![change.into()]);
    assert_eq!(partition.leader_epoch(), Some(LeaderEpoch(1)));

    assert_eq!(partition.topic().settings().min_insync_replicas, 1);
    let file = "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
        listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\n\
        controller.quorum.bootstrap.servers=localhost:9093\nmin.insync.replicas=3\ncordoned.log.dirs=*\n\
        log.dirs=/data/a,/data/b\n";
    let changed = ServerConfig::from_properties("server.properties", file.as_bytes()).unwrap();
    rig.partitions().configure(Arc::new(changed), loader.published());
    assert_eq!(partition.topic().settings().min_insync_replicas, 3);
    assert!(rig.partitions().directories().iter().all(|directory| directory.is_cordoned()));

    publish(&rig, &mut loader, vec![RemoveTopicRecord { topic_id: TOPIC_ID, ..Default::default() }.into()]);
    assert_eq!(rig.partitions().partition(TOPIC, 0).unwrap_err(), PartitionError::UnknownTopicOrPartition);
}

/// The records of topics with one partition each.
fn topics(count: u64) -> Vec<MetadataRecord> {
    let topic = |number| {
        let (name, topic_id) = (KafkaString::from(format!("topic-{number}")), Uuid::from_halves(2, number));
        [
            TopicRecord { name, topic_id, ..TopicRecord::default() }.into(),
            partition_record(topic_id, 0).into(),
        ]
    };
    (0..count).flat_map(topic).collect()
}

/// The number of syncs so far.
fn syncs(rig: &Rig) -> u64 {
    rig.disk.counters().syncs + rig.disk.counters().directory_syncs
}

#[test]
fn topics_deleted_together_share_syncs() {
    let rig = Rig::new();
    let mut loader = MetadataLoader::new();
    publish(&rig, &mut loader, topics(50));
    let before = syncs(&rig);
    let remove = |number| {
        RemoveTopicRecord { topic_id: Uuid::from_halves(2, number), ..RemoveTopicRecord::default() }.into()
    };
    publish(&rig, &mut loader, (0..50).map(remove).collect());
    assert_eq!(rig.partitions().topics().iter().count(), 0);
    assert!(syncs(&rig) - before < 20, "{} syncs for 50 topics", syncs(&rig) - before);
}

#[test]
fn topic_creation_needs_no_sync() {
    let rig = Rig::new();
    let before = syncs(&rig);
    publish(&rig, &mut MetadataLoader::new(), topics(50));
    assert_eq!(syncs(&rig), before);
    let again = rig.restarted();
    publish(&again, &mut MetadataLoader::new(), topics(50));
    for number in 0..50 {
        append(&again.partitions().partition(&format!("topic-{number}"), 0).unwrap(), 1).unwrap();
    }
}

#[test]
fn first_append_to_anchored_log_needs_no_sync() {
    let rig = Rig::new();
    rig.create_topic(2);
    rig.partitions().run_all_tasks();
    let before = syncs(&rig);
    append(&rig.partition(0), 1).unwrap();
    append(&rig.partition(1), 1).unwrap();
    assert_eq!(syncs(&rig), before);
}

#[test]
fn new_log_goes_to_another_directory_if_assigned_is_full() {
    let rig = Rig::new();
    rig.disk.add_fault(FaultRule::once(Operation::Create, ".log", Fault::Fail(Failure::NoSpace)));
    let records = || vec![topic_record(), partition_in(directory_id(0), 0), partition_in(directory_id(0), 1)];
    publish(&rig, &mut MetadataLoader::new(), records());
    let homes = [0, 1].map(|index| rig.partition(index).directory().id());
    assert_eq!(homes, [directory_id(1), directory_id(0)]);
    append(&rig.partition(0), 1).unwrap();

    // The metadata may still have the other directory.
    let again = rig.restarted();
    publish(&again, &mut MetadataLoader::new(), records());
    assert_eq!(again.partition(0).with_log(|log| log.log_end_offset()), Offset(1));
}

#[test]
fn replica_without_assigned_directory_waits_for_offline_one() {
    let records = || vec![topic_record(), partition_record(TOPIC_ID, 0).into()];
    let rig = Rig::new();
    publish(&rig, &mut MetadataLoader::new(), records());
    assert_eq!(rig.partition(0).assigned_directory(), None);

    let clock = SimClock::new(NOW.0);
    let disk = SimDisk::new(7, &clock);
    disk.add_fault(FaultRule::always(Operation::List, "a", Fault::Fail(Failure::InputOutput)));
    let rig = Rig::on(disk, clock, "");
    let mut loader = MetadataLoader::new();
    publish(&rig, &mut loader, records());
    // Partitions that are created later cannot have a log yet.
    publish(&rig, &mut loader, vec![partition_record(TOPIC_ID, 1).into()]);
    assert_eq!(rig.partitions().partition(TOPIC, 0).err(), Some(PartitionError::Offline));
    assert_eq!(rig.partition(1).directory().id(), directory_id(1));
}

#[test]
fn replica_of_unknown_directory_waits_for_offline_one() {
    let records = || {
        // The directory of a replaced disk, and one that the controller has marked as lost.
        let (replaced, lost) = (Uuid::from_halves(5, 5), Uuid::LOST_DIRECTORY);
        vec![topic_record(), partition_in(replaced, 0), partition_in(lost, 1)]
    };
    let rig = Rig::new();
    publish(&rig, &mut MetadataLoader::new(), records());
    let homes = [0, 1].map(|index| rig.partition(index).directory().id());
    assert_eq!(homes, [directory_id(0), directory_id(1)]);

    let clock = SimClock::new(NOW.0);
    let disk = SimDisk::new(7, &clock);
    disk.add_fault(FaultRule::always(Operation::List, "a", Fault::Fail(Failure::InputOutput)));
    let rig = Rig::on(disk, clock, "");
    publish(&rig, &mut MetadataLoader::new(), records());
    for index in 0..2 {
        assert_eq!(rig.partitions().partition(TOPIC, index).err(), Some(PartitionError::Offline));
    }
}

#[test]
fn definitions_are_synced_and_transactions_follow_the_synced_topics() {
    let rig = Rig::new();
    let mut loader = MetadataLoader::new();
    let mut records = vec![topic_record(), partition_in(directory_id(0), 0)];
    let topics = ["_schemas", "__transaction_state", "__consumer_offsets"];
    for (number, topic) in (1..).zip(topics) {
        let topic_id = Uuid::from_halves(77, number);
        records.push(TopicRecord { name: topic.into(), topic_id, ..TopicRecord::default() }.into());
        records.push(
            PartitionRecord { directories: vec![directory_id(0)], ..partition_record(topic_id, 0) }.into(),
        );
    }
    let synced = || {
        [1, 2, 3].map(|number| {
            let id = ottla_replica::TopicIdPartition { topic: Uuid::from_halves(77, number), partition: 0 };
            let settings = rig.partitions().partition_of(id).unwrap().topic().settings();
            (settings.log.flush_messages == 1, settings.log.flushes_transactions)
        })
    };

    publish(&rig, &mut loader, records);
    assert_eq!(synced(), [(true, false), (false, false), (false, false)]);

    publish(&rig, &mut loader, vec![config_record("flush.messages", "1")]);
    assert_eq!(synced(), [(true, true), (true, true), (false, true)]);

    publish(&rig, &mut loader, vec![config_record("flush.messages", "1000")]);
    assert_eq!(synced(), [(true, false), (false, false), (false, false)]);
}
