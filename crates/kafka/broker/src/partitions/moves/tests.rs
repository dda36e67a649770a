//! Moves of replicas on simulated disks.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ottla_io::Disk;
use ottla_io::sim::{Failure, Fault, FaultRule, Operation, SimClock, SimDisk};
use ottla_log::config::{CleanupPolicy, LogConfig};
use ottla_log::log::FetchIsolation;
use ottla_log::manager::{LogKind, LogManager, lock};
use ottla_record::{BatchSettings, Offset, ProducerId};
use ottla_wire::{ErrorCode, KafkaString};

use super::super::{Assignment, Found, PartitionError, Read, Reader, TopicSettings};
use super::*;
use crate::testing::{NOW, Rig, TOPIC, TOPIC_ID, assignment, batch_of, directory_id, idempotent_batch};

/// Three log directories. Moves only advance when a test runs their steps.
const CONFIG: &str = "log.dirs=/data/a,/data/b,/data/c\nnum.replica.alter.log.dirs.threads=0\n\
                      log.cleaner.enable=false\n";

fn rig() -> Rig {
    let rig = Rig::with_config(CONFIG);
    assign(&rig, 0);
    rig
}

/// Creates or updates the topic, whose partition is in this directory according to the metadata.
fn assign(rig: &Rig, directory: usize) {
    let mut settings = TopicSettings::new(&rig.broker.config.topic_defaults, &rig.broker.config);
    Arc::make_mut(&mut settings.log).segment_bytes = 2000;
    let at = Assignment { directory: Some(directory_id(directory)), ..assignment(0) };
    rig.partitions().set_topic(&KafkaString::from_static(TOPIC), TOPIC_ID, &settings, &[at]);
    rig.partitions().moves.wake();
}

fn ask_to_move(rig: &Rig, path: &str) -> ErrorCode {
    rig.partitions().move_replica(TOPIC, 0, path).map_or_else(|error| error.code(), |()| ErrorCode::None)
}

/// Runs all steps that are due.
fn run_due_steps(rig: &Rig) {
    while run_step(rig) {}
}

fn run_step(rig: &Rig) -> bool {
    let partitions = rig.partitions();
    let next = partitions.moves.table.lock().take(partitions.moves.clock.monotonic());
    let Next::Ready(moving) = next else { return false };
    let result = partitions.run_step(&moving, &mut Vec::new());
    partitions.moves.finish_step(&moving, result);
    true
}

/// The log directories reported to the controller since the last call.
fn reported(rig: &Rig) -> Vec<Uuid> {
    rig.partitions().relocations().take().into_iter().map(|replica| replica.directory).collect()
}

fn home(rig: &Rig) -> Uuid {
    rig.partition(0).directory().id()
}

fn dirs(disk: &SimDisk, ending: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for dir in ["/data/a", "/data/b", "/data/c"] {
        let entries = disk.list(Path::new(dir)).unwrap_or_default();
        let of_topic = entries.into_iter().filter(|entry| entry.name.starts_with(TOPIC));
        found.extend(of_topic.filter(|entry| entry.name.ends_with(ending)).map(|_| dir.to_owned()));
    }
    found
}

fn end(rig: &Rig) -> Offset {
    rig.partition(0).with_log(|log| log.log_end_offset())
}

fn first_readable(rig: &Rig) -> Option<Offset> {
    let read = Read {
        reader: Reader::OfLeader,
        offset: rig.partition(0).log_start_offset(),
        bytes_max: 1,
        min_one_message: true,
        isolation: FetchIsolation::HighWatermark,
        current_leader_epoch: None,
        last_fetched_epoch: None,
    };
    let read = rig.partition(0).read(&read).expect("a read");
    let Found::Records { read, .. } = read.found else { panic!("diverging") };
    read.slice.map(|_| read.fetch_offset.offset)
}

#[test]
fn replica_moves_after_controller_knows() {
    let rig = rig();
    (0..100).for_each(|_| rig.append(0, 3));
    assert_eq!(ask_to_move(&rig, "/data/b"), ErrorCode::None);
    run_due_steps(&rig);
    assert_eq!((home(&rig), reported(&rig)), (directory_id(0), vec![directory_id(1)]));
    rig.append(0, 7);

    assign(&rig, 1);
    run_due_steps(&rig);
    assert_eq!((home(&rig), end(&rig)), (directory_id(1), Offset(307)));
    assert_eq!(rig.partition(0).high_watermark(), Offset(307));
    assert_eq!(first_readable(&rig), Some(Offset(0)));
    rig.append(0, 1);
    assert_eq!(dirs(&rig.disk, "-0"), BTreeSet::from(["/data/b".to_owned()]));
    assert_eq!(dirs(&rig.disk, "-delete"), BTreeSet::from(["/data/a".to_owned()]));
    assert!(reported(&rig).is_empty() && rig.partitions().moves.table.lock().moves.is_empty());

    rig.partitions().close();
    let again = Rig::on(rig.disk.crash(3), rig.clock, CONFIG);
    assign(&again, 1);
    again.partitions().set_strays_aside();
    assert_eq!((home(&again), end(&again)), (directory_id(1), Offset(308)));
}

#[test]
fn move_keeps_producers_and_transactions() {
    let rig = rig();
    let transactional = |producer: i64, sequence| {
        batch_of(
            2,
            BatchSettings {
                producer_id: ProducerId(producer),
                producer_epoch: 0,
                base_sequence: sequence,
                is_transactional: true,
                ..BatchSettings::default()
            },
        )
    };
    rig.append_batch(0, &idempotent_batch(3, 1, 0));
    rig.append_batch(0, &transactional(77, 0));
    // The first batch is deleted, but its producer is still known.
    rig.partition(0).delete_records_below(3).expect("deleted");
    assert_eq!(ask_to_move(&rig, "/data/c"), ErrorCode::None);
    let producer = ottla_coordinator::TransactionalProducer { id: ProducerId(88), epoch: 0 };
    let guard = rig.partition(0).start_verification(producer, 0, false, NOW).expect("not fenced");
    assign(&rig, 2);
    run_due_steps(&rig);
    assert_eq!(home(&rig), directory_id(2));

    let partition = rig.partition(0);
    assert_eq!(partition.log_start_offset(), Offset(3));
    assert_eq!(partition.with_log(|log| log.last_stable_offset()), Offset(3));
    rig.append_batch(0, &idempotent_batch(3, 1, 0));
    assert_eq!(end(&rig), Offset(5), "the duplicate batch is not appended");
    rig.append_batch(0, &transactional(77, 2));
    let append = super::super::Append {
        verification: guard,
        ..super::super::Append::as_client(ottla_log::producer_state::AppendOrigin::Client, NOW)
    };
    let mut first = transactional(88, 0).to_vec();
    partition
        .append(&mut first, &append, &mut Default::default())
        .expect("the coordinator has verified the transaction");
}

#[test]
fn move_is_cancelled_or_redirected() {
    let rig = rig();
    rig.append(0, 3);
    assert_eq!(ask_to_move(&rig, "/data/b"), ErrorCode::None);
    run_due_steps(&rig);
    assert_eq!(ask_to_move(&rig, "/data/c"), ErrorCode::None);
    assert_eq!(dirs(&rig.disk, "-future"), BTreeSet::from(["/data/c".to_owned()]));
    assign(&rig, 2);
    assert_eq!(ask_to_move(&rig, "/data/a"), ErrorCode::None);
    assert!(dirs(&rig.disk, "-future").is_empty());
    assert_eq!(reported(&rig), [directory_id(0)], "the replica stays where it is");
    run_due_steps(&rig);
    assert_eq!(home(&rig), directory_id(0));
    rig.append(0, 3);
}

#[test]
fn invalid_moves_are_refused() {
    let rig = rig();
    for (topic, index, path, code) in [
        (TOPIC, 0, "/data/d", ErrorCode::LogDirNotFound),
        (TOPIC, 0, "/data/a/", ErrorCode::LogDirNotFound),
        (&*"t".repeat(249), 0, "/data/a", ErrorCode::InvalidTopicException),
        (TOPIC, 1, "/data/a", ErrorCode::UnknownTopicOrPartition),
        ("other", 0, "/data/a", ErrorCode::UnknownTopicOrPartition),
    ] {
        let error = rig.partitions().move_replica(topic, index, path).expect_err("cannot");
        assert_eq!(error.code(), code, "{topic}-{index} to {path}");
    }
    rig.partitions().directories()[1].set_cordoned(true);
    assert_eq!(ask_to_move(&rig, "/data/b"), ErrorCode::InvalidReplicaAssignment);
    rig.partitions().directories()[2].set_offline();
    assert_eq!(ask_to_move(&rig, "/data/c"), ErrorCode::KafkaStorageError);
    rig.partitions().directories()[1].set_cordoned(false);
    assert_eq!(
        ask_to_move(&rig, "/data/b"),
        ErrorCode::KafkaStorageError,
        "the offline directory may have a copy"
    );
}

#[test]
fn later_replica_is_created_in_requested_directory() {
    let rig = Rig::with_config(CONFIG);
    assert_eq!(ask_to_move(&rig, "/data/c"), ErrorCode::UnknownTopicOrPartition);
    assign(&rig, 0);
    assert_eq!(home(&rig), directory_id(2));
}

#[test]
fn deleted_topic_loses_its_copy() {
    let rig = rig();
    rig.append(0, 3);
    assert_eq!(ask_to_move(&rig, "/data/b"), ErrorCode::None);
    assert!(run_step(&rig));
    rig.partitions().remove_topics(&[TOPIC_ID]);
    run_due_steps(&rig);
    assert!(dirs(&rig.disk, "-future").is_empty() && dirs(&rig.disk, "-0").is_empty());
}

#[test]
fn deleted_topic_loses_its_copy_though_log_is_offline() {
    let rig = rig();
    rig.append(0, 3);
    assert_eq!(ask_to_move(&rig, "/data/b"), ErrorCode::None);
    assert!(run_step(&rig));
    let partitions = rig.partitions();
    let failed = &partitions.directories()[0];
    failed.set_offline();
    partitions.end_moves_of(failed);
    assert!(!dirs(&rig.disk, "-future").is_empty(), "the copy may be all that is left");
    partitions.remove_topics(&[TOPIC_ID]);
    assert!(dirs(&rig.disk, "-future").is_empty());
}

fn set_compacted(rig: &Rig) {
    rig.partition(0).with_log(|log| {
        let compacted =
            LogConfig { cleanup_policy: CleanupPolicy::COMPACT, ..LogConfig::clone(log.config()) };
        log.set_config(Arc::new(compacted));
    });
}

fn is_cleaned(rig: &Rig) -> bool {
    let directory = rig.partition(0).directory();
    let manager = directory.manager();
    manager.as_ref().is_some_and(|manager| !manager.compacted_logs().is_empty())
}

#[test]
fn cleaning_resumes_after_failed_move() {
    let rig = rig();
    rig.append(0, 3);
    set_compacted(&rig);
    assert_eq!(ask_to_move(&rig, "/data/b"), ErrorCode::None);
    assert!(!is_cleaned(&rig), "cleaning pauses during the move");
    rig.disk.add_fault(FaultRule::once(Operation::Write, ".log", Fault::Fail(Failure::InputOutput)));
    run_due_steps(&rig);
    assert!(is_cleaned(&rig) && rig.partitions().moves.table.lock().moves.is_empty());
}

#[test]
fn copy_without_topic_id_is_removed_after_crash() {
    let rig = rig();
    rig.append(0, 3);
    rig.disk.create_dir_all(&Path::new("/data/b").join(format!("{TOPIC}-0.{:032x}-future", 1))).unwrap();
    let again = Rig::on(rig.disk.kill(), rig.clock, CONFIG);
    assign(&again, 0);
    again.partitions().set_strays_aside();
    assert!(dirs(&again.disk, "-future").is_empty());
    set_compacted(&again);
    assert!(is_cleaned(&again));
}

#[test]
fn failed_move_reports_old_directory() {
    let rig = rig();
    rig.append(0, 3);
    assert_eq!(ask_to_move(&rig, "/data/b"), ErrorCode::None);
    assign(&rig, 1);
    rig.disk.add_fault(FaultRule::once(Operation::Read, ".log", Fault::Fail(Failure::InputOutput)));
    run_due_steps(&rig);
    assert_eq!(reported(&rig), [directory_id(0)]);
}

/// Restarts without the first log directory, and with the replica in this one according to the metadata.
fn restart_without_first(rig: &Rig, directory: usize) -> Rig {
    let disk = rig.disk.kill();
    disk.add_fault(FaultRule::always(Operation::List, "a", Fault::Fail(Failure::InputOutput)));
    let without = Rig::on(disk, rig.clock.clone(), CONFIG);
    assign(&without, directory);
    without.partitions().set_strays_aside();
    without
}

#[test]
fn assigned_copy_replaces_failed_log() {
    let rig = rig();
    rig.append(0, 9);
    assert_eq!(ask_to_move(&rig, "/data/b"), ErrorCode::None);
    run_due_steps(&rig);
    assert_eq!(reported(&rig), [directory_id(1)]);
    rig.append(0, 1);

    let without = restart_without_first(&rig, 1);
    assert_eq!((home(&without), end(&without)), (directory_id(1), Offset(9)));

    let disk = without.disk.kill();
    disk.clear_faults();
    let again = Rig::on(disk, rig.clock, CONFIG);
    assign(&again, 1);
    again.partitions().set_strays_aside();
    assert_eq!((home(&again), end(&again)), (directory_id(1), Offset(9)));
    assert_eq!(
        dirs(&again.disk, "-stray"),
        BTreeSet::from(["/data/a".to_owned()]),
        "the old log has one more record"
    );
}

#[test]
fn unfinished_copy_waits_for_its_log() {
    let rig = rig();
    rig.append(0, 9);
    assert_eq!(ask_to_move(&rig, "/data/b"), ErrorCode::None);

    let without = restart_without_first(&rig, 0);
    assert_eq!(without.partitions().partition(TOPIC, 0).unwrap_err(), PartitionError::Offline);

    let disk = without.disk.kill();
    disk.clear_faults();
    let again = Rig::on(disk, rig.clock, CONFIG);
    assign(&again, 0);
    again.partitions().set_strays_aside();
    run_due_steps(&again);
    assert_eq!((home(&again), reported(&again)), (directory_id(0), vec![directory_id(1)]));
    assign(&again, 1);
    run_due_steps(&again);
    assert_eq!((home(&again), end(&again)), (directory_id(1), Offset(9)));
}

/// The log directory that a replica was leaving is gone, and no longer configured.
#[test]
fn copy_replaces_missing_log() {
    for assigned in 0..3 {
        let rig = rig();
        rig.append(0, 9);
        assert_eq!(ask_to_move(&rig, "/data/c"), ErrorCode::None);
        run_due_steps(&rig);
        // After the restart /data/c is the second directory, and the id of the third is unknown.
        let again = Rig::on(rig.disk.kill(), rig.clock, &CONFIG.replace("/data/a,", ""));
        assign(&again, assigned);
        again.partitions().set_strays_aside();
        assert_eq!((home(&again), end(&again)), (directory_id(1), Offset(9)), "assigned to {assigned}");
    }
}

#[test]
fn copy_restarts_if_compaction_was_ahead() {
    let rig = rig();
    rig.append(0, 3);
    assert_eq!(ask_to_move(&rig, "/data/b"), ErrorCode::None);
    run_due_steps(&rig);
    rig.append(0, 5);
    let name = rig.partition(0).name();
    let set_clean = |from: &mut LogManager| from.set_clean_to(&name, Offset(6)).expect("written");
    rig.partition(0).directory().manager().as_mut().map(set_clean).expect("open");

    let again = Rig::on(rig.disk.kill(), rig.clock, CONFIG);
    assign(&again, 0);
    let copied = again.partitions().directories()[1]
        .manager()
        .as_ref()
        .and_then(|to| to.log(LogKind::Future, &name).map(|copy| lock(copy).log_end_offset()));
    assert_eq!(copied, Some(Offset(0)));
    assign(&again, 1);
    run_due_steps(&again);
    assert_eq!((home(&again), end(&again)), (directory_id(1), Offset(8)));
}

#[test]
fn moved_replica_is_dirty_from_start() {
    let rig = rig();
    rig.append(0, 5);
    assert_eq!(ask_to_move(&rig, "/data/b"), ErrorCode::None);
    run_due_steps(&rig);
    let name = rig.partition(0).name();
    // The log was cleaned after it was copied.
    let set_clean = |from: &mut LogManager| from.set_clean_to(&name, Offset(4)).expect("written");
    rig.partition(0).directory().manager().as_mut().map(set_clean).expect("open");
    assign(&rig, 1);
    run_due_steps(&rig);
    let directory = rig.partition(0).directory();
    let clean_to = directory.manager().as_ref().and_then(|manager| manager.clean_to(&name));
    assert_eq!((directory.id(), clean_to), (directory_id(1), Some(Offset(0))));
}

#[test]
fn moves_keep_their_rate() {
    let rig = Rig::with_config(CONFIG);
    assign(&rig, 0);
    rig.partitions().moves.table.lock().rate = 1000.0;
    for _ in 0..100 {
        rig.append(0, 30);
    }
    assert_eq!(ask_to_move(&rig, "/data/b"), ErrorCode::None);
    let size = rig.partition(0).with_log(|log| log.size());
    assign(&rig, 1);
    let begin = rig.clock.monotonic();
    while home(&rig) == directory_id(0) {
        run_due_steps(&rig);
        rig.clock.advance(Duration::from_millis(100));
    }
    let seconds = (rig.clock.monotonic() - begin).as_secs();
    assert!((size / 1000 - 1..=size / 1000 + 3).contains(&seconds), "{size} bytes in {seconds} seconds");
}

/// The node loses power at each step of a move, and again while it recovers. No flushed record is lost, and the replica
/// moves.
#[test]
fn move_resumes_after_any_crash() {
    let mut changes = 0;
    loop {
        let rig = rig();
        (0..20).for_each(|_| rig.append(0, 10));
        rig.partition(0).flush(Offset(200), NOW).expect("synced");
        rig.disk.sync_dir(Path::new("/")).expect("the mount point stays");
        rig.disk.cut_power_after(changes);
        let _ = ask_to_move(&rig, "/data/b");
        run_due_steps(&rig);
        let assigned = usize::from(!reported(&rig).is_empty());
        assign(&rig, assigned);
        run_due_steps(&rig);
        let was_off = rig.disk.is_off();
        assert!(was_off || home(&rig) == directory_id(1));
        for disk in [rig.disk.crash(changes), rig.disk.kill()] {
            arrives_after_restart(disk, rig.clock.clone(), assigned, changes);
        }
        if !was_off {
            return;
        }
        changes += 1;
    }
}

fn arrives_after_restart(disk: SimDisk, clock: SimClock, assigned: usize, changes: u64) {
    disk.restore_power();
    let again = Rig::on(disk, clock, CONFIG);
    assign(&again, assigned);
    again.partitions().set_strays_aside();
    assert_eq!(
        (end(&again), first_readable(&again)),
        (Offset(200), Some(Offset(0))),
        "after {changes} changes"
    );
    again.append(0, 5);
    let asked = ask_to_move(&again, "/data/b");
    assert_eq!(asked, ErrorCode::None);
    run_due_steps(&again);
    assign(&again, 1);
    run_due_steps(&again);
    assert_eq!((home(&again), end(&again)), (directory_id(1), Offset(205)), "after {changes} changes");
    assert_eq!(dirs(&again.disk, "-0"), BTreeSet::from(["/data/b".to_owned()]));
    assert!(dirs(&again.disk, "-future").is_empty() && dirs(&again.disk, "-stray").is_empty());
}
