use std::path::Path;

use ottla_forget::{Order, Run};
use ottla_io::Disk;
use ottla_io::sim::Corruption;
use ottla_log::log::FollowerAppendOptions;
use ottla_log::manager::LogKind;
use ottla_log::offsets::LogOffsetMetadata;
use ottla_record::{BatchBuilder, BatchSettings, Compressor, LeaderEpoch, NewRecord, Offset};
use ottla_wire::Uuid;

use super::*;
use crate::partitions::tests::damage::{OTHER, assign_to, lead, repair};
use crate::testing::{NODE, NOW, Rig, TOPIC, TOPIC_ID};

const ID: PartitionId = PartitionId { topic_id: TOPIC_ID, partition: 0 };

/// Moves do not advance.
const CONFIG: &str =
    "log.dirs=/data/a,/data/b\nnum.replica.alter.log.dirs.threads=0\nlog.cleaner.enable=false\n";

fn rig() -> Rig {
    let rig = Rig::with_config(CONFIG);
    rig.create_topic(1);
    rig
}

fn batch(base_offset: i64, epoch: i32, values: &[&str]) -> Vec<u8> {
    let (base_offset, partition_leader_epoch) = (Offset(base_offset), LeaderEpoch(epoch));
    let mut builder =
        BatchBuilder::new(BatchSettings { base_offset, partition_leader_epoch, ..BatchSettings::default() });
    for value in values {
        builder
            .append(&NewRecord {
                timestamp: NOW,
                key: Some(&value.as_bytes()[..1]),
                value: Some(value.as_bytes()),
                headers: &[],
            })
            .unwrap();
    }
    builder.build(&mut Compressor::new()).unwrap()
}

/// Appends a batch as a follower does, and takes it for committed.
fn follow(rig: &Rig, batch: &[u8]) {
    rig.partition(0).with_log(|log| {
        log.append_as_follower(batch, &FollowerAppendOptions { leader_epoch: LeaderEpoch(9), now: NOW })
            .unwrap();
        log.update_high_watermark(LogOffsetMetadata::offset_only(log.log_end_offset()));
    });
}

/// Orders for the record at offset 1 in epoch 0.
fn orders() -> Orders {
    let partitions = [(ID, Offsets::from_iter([Run::of_record(Offset(1), LeaderEpoch(0))]))].into();
    let mut orders = Orders::default();
    orders.insert(Order { id: Uuid::from_halves(1, 1), principal: "User:ann".into(), time: NOW, partitions });
    orders
}

fn progress(rig: &Rig, orders: &Orders) -> Progress {
    rig.partitions().erasure_progress(ID, orders.of_partition(ID).unwrap()).unwrap()
}

fn round(rig: &Rig, orders: &Orders) -> Progress {
    rig.partitions().erase_due(orders, true, &mut |_| ControlFlow::Continue(()));
    progress(rig, orders)
}

fn is_on_disk(rig: &Rig, text: &str) -> bool {
    fn is_in(disk: &dyn Disk, path: &Path, text: &[u8]) -> bool {
        match disk.list(path) {
            Ok(entries) => entries.iter().any(|entry| is_in(disk, &path.join(&entry.name), text)),
            Err(_) => disk.read(path, 1 << 30).unwrap().windows(text.len()).any(|bytes| bytes == text),
        }
    }
    is_in(&rig.disk, Path::new("/data"), text.as_bytes())
}

#[test]
fn active_segment_is_rewritten_and_checked_again_after_a_restart() {
    let (rig, orders) = (rig(), orders());
    rig.append_batch(0, &batch(0, 0, &["before", "secret", "after"]));
    assert!(!progress(&rig, &orders).is_done);
    assert_eq!(round(&rig, &orders), Progress::done());
    assert!(!is_on_disk(&rig, "secret") && is_on_disk(&rig, "before") && is_on_disk(&rig, "after"));

    rig.partitions().close();
    let rig = Rig::on(rig.disk.crash(1), rig.clock, CONFIG);
    rig.create_topic(1);
    assert!(!progress(&rig, &orders).is_done);
    assert_eq!(round(&rig, &orders), Progress::done());
    assert_eq!(rig.partition(0).with_log(|log| log.segment_count()), 2);
}

#[test]
fn record_leaves_the_journal_and_later_ones_stay_durable() {
    let (rig, orders) = (rig(), orders());
    rig.disk.settle();
    let append = |offset, value| {
        rig.append_batch(0, &batch(0, 0, &[value]));
        rig.partition(0).flush(Offset(offset) + 1, NOW).unwrap();
    };
    rig.partitions().open_small_journals();
    append(0, "before");
    append(1, "secret");
    assert_eq!(rig.partition(0).with_log(|log| (log.recovery_point().0, log.durable_point().0)), (1, 2));
    assert_eq!(round(&rig, &orders), Progress::done());
    assert!(!is_on_disk(&rig, "secret"));

    rig.partitions().open_small_journals();
    append(2, "after");
    append(3, "last");
    remove_deleted_files(&rig.partition(0).home().log).unwrap();
    for seed in 0..10 {
        assert!(is_on_disk(&Rig::on(rig.disk.crash(seed), rig.clock.clone(), CONFIG), "last"));
    }
}

#[test]
fn follower_erases_what_it_copies_later_and_again_after_a_truncation() {
    let (rig, orders) = (rig(), orders());
    assert_eq!(round(&rig, &orders), Progress::waiting("it has not replicated offset 1 yet"));
    for _ in 0..2 {
        follow(&rig, &batch(0, 0, &["before", "secret"]));
        assert!(!progress(&rig, &orders).is_done);
        assert!(round(&rig, &orders).is_done && !is_on_disk(&rig, "secret"));
        rig.partition(0).with_log(|log| log.truncate_to(Offset(0), NOW)).unwrap();
    }
}

#[test]
fn older_value_that_the_leader_had_compacted_goes_too() {
    let (rig, orders) = (Rig::with_config(&format!("{CONFIG}log.cleanup.policy=compact\n")), orders());
    rig.create_topic(1);
    follow(&rig, &batch(0, 0, &["stale", "secret", "since", "other"]));
    assert!(round(&rig, &orders).is_done);
    assert_eq!(
        ["stale", "secret", "since", "other"].map(|text| is_on_disk(&rig, text)),
        [false, false, true, true]
    );
}

#[test]
fn record_of_another_epoch_stays() {
    let (rig, orders) = (rig(), orders());
    follow(&rig, &batch(0, 2, &["before", "other"]));
    assert!(round(&rig, &orders).is_done && is_on_disk(&rig, "other"));
}

#[test]
fn replica_is_not_done_while_a_copy_of_a_move_exists() {
    let (rig, orders) = (rig(), orders());
    rig.append_batch(0, &batch(0, 0, &["before", "secret"]));
    let (partition, home) = (rig.partition(0), rig.partition(0).home());
    let target =
        rig.partitions().directories().iter().find(|other| other.id() != home.directory.id()).unwrap();
    rig.partitions().move_replica(TOPIC, 0, target.path().to_str().unwrap()).unwrap();
    let copy = target.manager().as_ref().unwrap().log(LogKind::Future, &partition.name()).cloned().unwrap();
    ottla_log::copy::copy_some(&home.log, &copy, 1 << 20, &mut Vec::new(), NOW).unwrap();
    assert!(round(&rig, &orders).cause.contains("the replica is being moved") && is_on_disk(&rig, "secret"));
    rig.partitions().cancel_move(&partition);
    assert!(round(&rig, &orders).is_done && !is_on_disk(&rig, "secret"));
}

#[test]
fn log_that_was_set_aside_is_named() {
    let (rig, orders) = (rig(), orders());
    rig.append_batch(0, &batch(0, 0, &["before", "secret"]));
    let name = rig.partition(0).name();
    let stray = partition_dir_name(&name, PartitionDirState::Stray, 7);
    rig.disk.create_dir_all(&Path::new("/data/b").join(&stray)).unwrap();
    let progress = round(&rig, &orders);
    assert!(progress.has_failed && progress.cause.contains(&stray), "{progress:?}");
}

#[test]
fn erasure_waits_until_a_cleaning_has_ended() {
    let (rig, orders) = (rig(), orders());
    rig.append_batch(0, &batch(0, 0, &["before", "secret"]));
    let (name, directory) = (rig.partition(0).name(), rig.partition(0).directory());
    assert!(directory.manager().as_mut().unwrap().begin_erasure(&name));
    assert!(round(&rig, &orders).cause.contains("a compaction") && is_on_disk(&rig, "secret"));
    directory.manager().as_mut().unwrap().end_erasure(&name);
    assert!(round(&rig, &orders).is_done);
}

#[test]
fn purge_erases_only_below_the_start_offset_of_the_replica() {
    let (rig, mut orders) = (rig(), Orders::default());
    let partitions = [(ID, Offsets::purging(Offset(2)))].into();
    orders.insert(Order { id: Uuid::from_halves(1, 1), principal: "User:ann".into(), time: NOW, partitions });
    follow(&rig, &batch(0, 0, &["oldest"]));
    follow(&rig, &batch(1, 3, &["secret", "after"]));
    let on_disk = || ["oldest", "secret", "after"].map(|text| is_on_disk(&rig, text));
    assert!(round(&rig, &orders).is_done);
    assert_eq!(on_disk(), [true; 3]);
    rig.partition(0).with_log(|log| log.maybe_increment_log_start_offset(Offset(2))).unwrap();
    assert!(!progress(&rig, &orders).is_done && round(&rig, &orders).is_done);
    assert_eq!(on_disk(), [false, false, true]);
}

#[test]
fn repair_and_quarantine_keep_no_erased_record() {
    let records = batch(0, 0, &["before", "secret", "after"]);
    let orders = Arc::new(orders());
    for is_erased_first in [true, false] {
        let [rig, other] = [NODE, OTHER].map(|node| {
            let rig = Rig::with_config(&format!("node.id={node}\n{CONFIG}"));
            assign_to(&rig, node);
            rig.append_batch(0, &records);
            rig
        });
        let erase = || {
            *rig.partitions().erasures.orders.lock() = Arc::clone(&orders);
            assert!(round(&rig, &orders).is_done);
        };
        if is_erased_first {
            erase();
        }

        lead(&rig, NODE);
        let segment = Path::new("/data/a/topic-0/00000000000000000000.log");
        rig.disk.corrupt(segment, 30..32, Corruption::FlipBit).unwrap();
        rig.partitions().scrub_all();
        assert!(!repair(&rig, Some(&other)));

        if !is_erased_first {
            erase();
        }
        assert!(!is_on_disk(&rig, "secret"));
        assert!(rig.partition(0).all_batches().windows(5).any(|bytes| bytes == b"after"));
    }
}

#[test]
fn order_without_records_removes_the_quarantine() {
    let rig = rig();
    rig.append_batch(0, &batch(0, 0, &["secret"]));
    let folder = rig.partition(0).with_log(|log| log.quarantine_tail(Offset(0), NOW)).unwrap();
    let mut orders = Orders::default();
    let partitions = [(ID, Offsets::purging(Offset(0)))].into();
    orders.insert(Order { id: Uuid::from_halves(1, 1), principal: String::new(), time: NOW, partitions });

    assert!(round(&rig, &orders).is_done && !rig.disk.exists(&folder).unwrap());
}
