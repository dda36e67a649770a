//! Partitions on simulated disks: reads and appends, failed and full directories, restarts.

pub(super) mod damage;
mod eligibility;
mod flush;
mod metadata;
mod rescue;
mod visibility;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use ottla_io::Disk;
use ottla_io::sim::{Failure, Fault, FaultRule, Operation};
use ottla_log::config::LogConfig;
use ottla_log::log::FetchIsolation;
use ottla_log::producer_state::AppendOrigin;
use ottla_log::validate::ValidationScratch;
use ottla_record::{LeaderEpoch, Offset};
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use super::*;
use crate::testing::{NODE, NOW, Rig, TOPIC, TOPIC_ID, assignment, batch, directory_id};

fn append(partition: &Partition, records: usize) -> Result<Offset, AppendFailure> {
    append_in(partition, records, None)
}

fn append_in(
    partition: &Partition,
    records: usize,
    leader_epoch: Option<LeaderEpoch>,
) -> Result<Offset, AppendFailure> {
    let append = Append { leader_epoch, ..Append::as_client(AppendOrigin::Client, NOW) };
    let mut bytes = batch(records).to_vec();
    partition.append(&mut bytes, &append, &mut ValidationScratch::new()).map(|info| info.first_offset)
}

fn read_from(offset: i64) -> Read {
    Read {
        reader: Reader::OfLeader,
        offset: Offset(offset),
        bytes_max: 1 << 20,
        min_one_message: true,
        isolation: FetchIsolation::HighWatermark,
        current_leader_epoch: None,
        last_fetched_epoch: None,
    }
}

fn name() -> KafkaString {
    KafkaString::from_static(TOPIC)
}

fn settings(rig: &Rig) -> TopicSettings {
    TopicSettings::new(&rig.broker.config.topic_defaults, &rig.broker.config)
}

#[test]
fn append_then_read() {
    let rig = Rig::new();
    rig.create_topic(2);
    let partition = rig.partition(1);
    assert_eq!(append(&partition, 3).unwrap(), Offset(0));
    assert_eq!(append(&partition, 2).unwrap(), Offset(3));
    assert_eq!(partition.high_watermark(), Offset(5));
    let Found::Records { read, .. } = partition.read(&read_from(0)).unwrap().found else { panic!() };
    assert_eq!(read.slice.unwrap().len as usize, batch(3).len() + batch(2).len());
    assert_eq!(partition.read_batches(Offset(3), 10).unwrap().unwrap().len(), batch(2).len());
    assert_eq!(partition.read_batches(Offset(5), 10).unwrap(), None);
    assert!(
        matches!(partition.read(&read_from(6)), Err(failure) if failure.code() == ErrorCode::OffsetOutOfRange)
    );
}

#[test]
fn new_replicas_go_to_emptiest_uncordoned_directory() {
    let rig = Rig::new();
    rig.create_topic(4);
    let counts: Vec<_> = (0..4).map(|index| rig.partition(index).directory().id()).collect();
    assert_eq!(counts, [directory_id(0), directory_id(1), directory_id(0), directory_id(1)]);

    let cordoned = Rig::with_config("cordoned.log.dirs=/data/a\n");
    cordoned.create_topic(2);
    assert!((0..2).all(|index| cordoned.partition(index).directory().id() == directory_id(1)));
}

#[test]
fn replica_is_created_in_assigned_directory() {
    let rig = Rig::new();
    let at = |index| Assignment { directory: Some(directory_id(index)), ..assignment(0) };
    rig.partitions().set_topic(&name(), TOPIC_ID, &settings(&rig), &[at(1), at(1)]);
    assert_eq!(rig.partition(0).directory().id(), directory_id(1));
    assert_eq!(rig.partition(1).directory().id(), directory_id(1));
}

#[test]
fn missing_partitions_have_distinct_errors() {
    let rig = Rig::new();
    let elsewhere = Assignment { replicas: vec![2], isr: vec![2], leader: 2, ..assignment(0) };
    rig.partitions().set_topic(&name(), TOPIC_ID, &settings(&rig), &[assignment(0), elsewhere]);
    let error = |topic, index| rig.partitions().partition(topic, index).unwrap_err();
    assert_eq!(error(TOPIC, 1), PartitionError::NotLeader);
    assert_eq!(error(TOPIC, 2), PartitionError::UnknownTopicOrPartition);
    assert_eq!(error(TOPIC, -1), PartitionError::UnknownTopicOrPartition);
    assert_eq!(error("other", 0), PartitionError::UnknownTopicOrPartition);
}

#[test]
fn leadership_and_epoch_are_checked() {
    let rig = Rig::new();
    rig.create_topic(1);
    let partition = rig.partition(0);
    append(&partition, 1).unwrap();
    rig.partitions().set_topic(&name(), TOPIC_ID, &settings(&rig), &[assignment(4)]);
    append_in(&partition, 1, Some(LeaderEpoch(4))).unwrap();
    assert!(append_in(&partition, 1, Some(LeaderEpoch(3))).is_err());
    let read_with = |epoch| Read { current_leader_epoch: Some(LeaderEpoch(epoch)), ..read_from(0) };
    let code = |read: &Read| partition.read(read).map_or_else(|failure| failure.code(), |_| ErrorCode::None);
    assert_eq!(code(&read_with(4)), ErrorCode::None);
    assert_eq!(code(&read_with(3)), ErrorCode::FencedLeaderEpoch);
    assert_eq!(code(&read_with(5)), ErrorCode::UnknownLeaderEpoch);

    // The epochs in the log: the first ends where the second begins.
    let end = |epoch| partition.end_offset_for_epoch(LeaderEpoch(epoch), None).unwrap().unwrap();
    assert_eq!((end(0).leader_epoch, end(0).offset), (LeaderEpoch(0), Offset(1)));
    assert_eq!((end(4).leader_epoch, end(4).offset), (LeaderEpoch(4), Offset(2)));
    let diverging = Read { last_fetched_epoch: Some(LeaderEpoch(2)), ..read_from(2) };
    let Found::Diverging(diverging) = partition.read(&diverging).unwrap().found else { panic!() };
    assert_eq!(diverging.leader_epoch, LeaderEpoch(0));

    let resigned = Assignment { leader: 2, leader_epoch: LeaderEpoch(5), ..assignment(5) };
    rig.partitions().set_topic(&name(), TOPIC_ID, &settings(&rig), &[resigned]);
    assert!(
        matches!(append(&partition, 1), Err(failure) if failure.code() == ErrorCode::NotLeaderOrFollower)
    );
}

#[test]
fn deleted_topic_keeps_files_for_a_while() {
    let rig = Rig::new();
    rig.create_topic(1);
    let partition = rig.partition(0);
    append(&partition, 1).unwrap();
    rig.partitions().remove_topics(&[TOPIC_ID]);
    assert_eq!(rig.partitions().partition(TOPIC, 0).unwrap_err(), PartitionError::UnknownTopicOrPartition);
    assert!(
        matches!(append(&partition, 1), Err(failure) if failure.code() == ErrorCode::NotLeaderOrFollower)
    );
    let names = || rig.disk.list(Path::new("/data/a")).unwrap();
    assert!(names().iter().any(|entry| entry.name.ends_with("-delete")));
    rig.clock.advance(Duration::from_millis(60_000));
    rig.partitions().run_all_tasks();
    assert!(!names().iter().any(|entry| entry.name.ends_with("-delete")));

    // A new topic with the same name has an empty log.
    let other = Uuid::from_halves(9, 9);
    rig.partitions().set_topic(&name(), other, &settings(&rig), &[assignment(0)]);
    assert_eq!(append(&rig.partition(0), 1).unwrap(), Offset(0));
}

#[test]
fn clean_shutdown_keeps_records() {
    let rig = Rig::new();
    rig.create_topic(2);
    append(&rig.partition(0), 5).unwrap();
    append(&rig.partition(1), 7).unwrap();
    rig.partitions().close();
    let listing = rig.disk.list(Path::new("/data/a")).unwrap();
    let has = |name| listing.iter().any(|entry| entry.name == name);
    assert!(has(".kafka_cleanshutdown") && has("replication-offset-checkpoint"));

    let again = rig.restarted();
    again.create_topic(2);
    again.partitions().set_strays_aside();
    assert_eq!(append(&again.partition(0), 1).unwrap(), Offset(5));
    assert_eq!(append(&again.partition(1), 1).unwrap(), Offset(7));
}

#[test]
fn logs_without_partition_become_strays() {
    let rig = Rig::new();
    rig.create_topic(3);
    rig.partitions().close();
    let again = rig.restarted();
    // Only one of the three partitions still exists.
    again.create_topic(1);
    again.partitions().set_strays_aside();
    let strays = |dir: &str| {
        let listing = again.disk.list(Path::new(dir)).unwrap();
        listing.iter().filter(|entry| entry.name.ends_with("-stray")).count()
    };
    assert_eq!(strays("/data/a") + strays("/data/b"), 2);
}

#[test]
fn old_log_becomes_stray_though_new_one_is_longer() {
    let rig = Rig::new();
    rig.create_topic(1);
    append(&rig.partition(0), 3).unwrap();

    let disk = rig.disk.kill();
    disk.add_fault(FaultRule::always(Operation::List, "a", Fault::Fail(Failure::InputOutput)));
    let without = Rig::on(disk.clone(), rig.clock.clone(), "");
    let elsewhere = Assignment { directory: Some(directory_id(1)), ..assignment(1) };
    let elsewhere = std::slice::from_ref(&elsewhere);
    without.partitions().set_topic(&name(), TOPIC_ID, &settings(&rig), elsewhere);
    append(&without.partition(0), 5).unwrap();

    let disk = disk.kill();
    disk.clear_faults();
    let again = Rig::on(disk, rig.clock.clone(), "");
    again.partitions().set_topic(&name(), TOPIC_ID, &settings(&rig), elsewhere);
    again.partitions().set_strays_aside();
    let logs: Vec<_> = again.disk.list(Path::new("/data/a")).unwrap();
    let logs: Vec<_> = logs.iter().filter(|entry| entry.name.starts_with(TOPIC)).collect();
    assert!(matches!(logs[..], [log] if log.name.ends_with("-stray")), "{logs:?}");
}

#[test]
fn log_of_older_topic_with_same_name_is_not_reused() {
    let rig = Rig::new();
    rig.create_topic(1);
    append(&rig.partition(0), 5).unwrap();
    rig.partitions().close();
    let again = rig.restarted();
    let other = Uuid::from_halves(9, 9);
    again.partitions().set_topic(&name(), other, &settings(&again), &[assignment(0)]);
    assert_eq!(append(&again.partition(0), 1).unwrap(), Offset(0));
}

#[tokio::test]
async fn failed_directory_only_affects_its_partitions() {
    let mut rig = Rig::new();
    rig.create_topic(2);
    let (lost, kept) = (rig.partition(0), rig.partition(1));
    rig.disk.add_fault(FaultRule::once(Operation::Write, ".log", Fault::Fail(Failure::InputOutput)));
    let failure = append(&lost, 1).unwrap_err();
    assert_eq!(failure.code(), ErrorCode::KafkaStorageError);
    rig.losses.wait_for(|losses| losses.offline == [directory_id(0)]).await.unwrap();
    assert!(!rig.losses.borrow().none_left);
    assert_eq!(rig.partitions().partition(TOPIC, 0).unwrap_err(), PartitionError::Offline);
    append(&kept, 1).unwrap();

    // A new replica goes to the other directory.
    rig.partitions().set_topic(&name(), TOPIC_ID, &settings(&rig), &vec![assignment(0); 3]);
    assert_eq!(rig.partition(2).directory().id(), directory_id(1));

    rig.disk.add_fault(FaultRule::once(Operation::Write, ".log", Fault::Fail(Failure::InputOutput)));
    append(&kept, 1).unwrap_err();
    rig.losses.wait_for(|losses| losses.none_left).await.unwrap();
}

#[test]
fn retention_deletes_old_segments() {
    let rig = Rig::new();
    rig.create_topic_with(1, |settings| {
        let log = Arc::make_mut(&mut settings.log);
        log.segment_bytes = 400;
        log.retention_bytes = Some(400);
    });
    let partition = rig.partition(0);
    for _ in 0..20 {
        append(&partition, 3).unwrap();
    }
    rig.partitions().run_all_tasks();
    assert!(partition.log_start_offset() > Offset(0));
    assert!(
        matches!(partition.read(&read_from(0)), Err(failure) if failure.code() == ErrorCode::OffsetOutOfRange)
    );
}

#[test]
fn delete_records_stops_at_high_watermark() {
    let rig = Rig::new();
    rig.create_topic(1);
    let partition = rig.partition(0);
    append(&partition, 10).unwrap();
    assert_eq!(partition.delete_records_below(4).unwrap(), Offset(4));
    assert_eq!(partition.delete_records_below(2).unwrap(), Offset(4));
    let code = |offset| partition.delete_records_below(offset).unwrap_err().code();
    assert_eq!(code(11), ErrorCode::OffsetOutOfRange);
    assert_eq!(code(-2), ErrorCode::OffsetOutOfRange);
    assert_eq!(partition.delete_records_below(-1).unwrap(), Offset(10));
}

#[test]
fn full_disk_refuses_clients_until_space() {
    let rig = Rig::new();
    rig.disk.set_capacity(Some(1 << 20));
    rig.create_topic_with(2, |settings| {
        Arc::make_mut(&mut settings.log).segment_bytes = 100_000;
    });
    let partition = rig.partition(0);
    let mut acknowledged = 0;
    let failure = loop {
        match append(&partition, 1000) {
            Ok(_) => acknowledged += 1000,
            Err(failure) => break failure,
        }
    };
    assert_eq!(failure.code(), ErrorCode::KafkaStorageError);
    assert!(acknowledged > 30_000, "{acknowledged}");
    // The node itself still has space, and all records are readable.
    rig.append_as(1, &batch(10), AppendOrigin::Coordinator);
    rig.partitions().run_all_tasks();
    assert_eq!(partition.high_watermark(), Offset(acknowledged));
    partition.read(&read_from(acknowledged - 1)).unwrap();

    partition.delete_records_below(acknowledged / 2).unwrap();
    rig.partitions().run_all_tasks();
    assert_eq!(append(&partition, 1000).unwrap(), Offset(acknowledged));
    assert!(partition.is_online());
}

/// Fills the disk with one log, whose active segment is not full. Returns the log end offset.
fn filled_by_one_log(rig: &Rig) -> i64 {
    rig.disk.set_capacity(Some(1 << 20));
    rig.create_topic(1);
    let partition = rig.partition(0);
    while append(&partition, 1000).is_ok() {}
    assert!(partition.with_log(|log| log.size() < log.config().segment_bytes.into()));
    partition.with_log(|log| log.log_end_offset().0)
}

#[test]
fn deleted_records_free_a_full_disk_within_a_tick() {
    let rig = Rig::new();
    let end = filled_by_one_log(&rig);
    rig.partition(0).delete_records_below(-1).unwrap();
    rig.partitions().run_tick();
    assert_eq!(append(&rig.partition(0), 1000).unwrap(), Offset(end));
}

#[test]
fn lower_retention_frees_a_full_disk_within_a_tick() {
    let by_age = |config: LogConfig| LogConfig { retention_ms: Some(0), ..config };
    let by_size = |config: LogConfig| LogConfig { retention_bytes: Some(100_000), ..config };
    for (lower, bytes_min) in [(by_age as fn(LogConfig) -> LogConfig, 0), (by_size, 100_000)] {
        let rig = Rig::new();
        let end = filled_by_one_log(&rig);
        let partition = rig.partition(0);
        partition.with_log(|log| {
            let config = lower(LogConfig::clone(log.config()));
            log.set_config(Arc::new(config));
        });
        rig.clock.advance(Duration::from_millis(1));
        rig.partitions().run_tick();
        assert!(partition.with_log(|log| log.size()) >= bytes_min);
        assert_eq!(append(&partition, 1000).unwrap(), Offset(end));
    }
}

#[test]
fn space_used_by_other_processes_counts() {
    let rig = Rig::new();
    rig.disk.set_capacity(Some(1 << 30));
    rig.create_topic(1);
    append(&rig.partition(0), 1).unwrap();
    // As if another process had used up the rest.
    rig.disk.set_capacity(Some(rig.disk.used_bytes() + 8192));
    rig.partitions().run_all_tasks();
    assert!(matches!(append(&rig.partition(0), 1), Err(AppendFailure::NoRoom)));
}

#[test]
fn failed_append_on_full_disk_changes_nothing() {
    let rig = Rig::new();
    rig.create_topic(1);
    let partition = rig.partition(0);
    append(&partition, 10).unwrap();
    rig.disk.add_fault(FaultRule::once(Operation::Write, ".log", Fault::Fail(Failure::NoSpace)));
    assert_eq!(append(&partition, 10).unwrap_err().code(), ErrorCode::KafkaStorageError);
    assert_eq!(append(&partition, 1).unwrap(), Offset(10));
    rig.partitions().close();
    let again = rig.restarted();
    again.create_topic(1);
    assert_eq!(append(&again.partition(0), 1).unwrap(), Offset(11));
}

#[test]
fn too_many_open_files_keep_directory_online() {
    let rig = Rig::new();
    rig.create_topic(1);
    append(&rig.partition(0), 3).unwrap();
    rig.partitions().close();
    let again = rig.restarted();
    again.create_topic(1);
    for operation in [Operation::Open, Operation::Create, Operation::SyncDir] {
        again.disk.add_fault(FaultRule::always(operation, "", Fault::Fail(Failure::TooManyOpenFiles)));
    }
    let partition = again.partition(0);
    assert_eq!(partition.read(&read_from(0)).unwrap_err().code(), ErrorCode::KafkaStorageError);
    assert_eq!(append(&partition, 1).unwrap_err().code(), ErrorCode::KafkaStorageError);
    again.partitions().run_all_tasks();
    again.disk.clear_faults();
    assert_eq!(append(&partition, 1).unwrap(), Offset(3));
    // Reported failures are handled before the log directories close.
    again.partitions().close();
    assert!(again.disk.exists(Path::new("/data/a/.kafka_cleanshutdown")).unwrap());
}

#[test]
fn failed_flush_does_not_block_other_logs() {
    let rig = Rig::new();
    rig.create_topic_with(6, |settings| Arc::make_mut(&mut settings.log).flush_ms = 0);
    (0..6).for_each(|index| rig.append(index, 1));
    let refused = Fault::Fail(Failure::TooManyOpenFiles);
    rig.disk.add_fault(FaultRule::once(Operation::Create, "leader-epoch-checkpoint.tmp", refused));
    let flushed = || {
        rig.partitions().run_all_tasks();
        (0..6).filter(|index| rig.partition(*index).with_log(|log| log.recovery_point()) == Offset(1)).count()
    };
    assert_eq!([flushed(), flushed()], [5, 6]);
}
