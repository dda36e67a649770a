//! The smallest cases of lost or mixed records that the crash simulator has found.

mod common;

use std::path::Path;

use common::*;
use ottla_io::Disk as _;
use ottla_io::sim::{Failure, Fault, FaultRule, Operation};
use ottla_log::config::LogConfig;
use ottla_log::log::{Log, OpenOptions};
use ottla_record::{LeaderEpoch, Offset, TransactionResult};
use ottla_wire::Uuid;

/// Offsets in the log after each possible result of a power loss, opened with the checkpoints of a broker.
fn outcomes(rig: &Rig, options: &OpenOptions) -> Vec<Vec<(i64, i64)>> {
    (0..200)
        .map(|seed| {
            let (mut log, _) = open(&rig.sim.crash(seed), options).expect("opens");
            let start = log.log_start_offset().0;
            offsets_from(&mut log, start)
        })
        .collect()
}

fn unclean(rig: &Rig) -> OpenOptions {
    OpenOptions {
        clean_shutdown: false,
        recovery_point: rig.log.recovery_point(),
        ..open_options(&rig.config)
    }
}

const FIRST_INDEX: &str = "00000000000000000000.index";

/// Checks the first segment's index after many power losses.
fn assert_first_index_outlives_power_loss(rig: &Rig, expected: &[u8]) {
    for seed in 0..20 {
        let bytes = rig.sim.crash(seed).read(&rig.path(FIRST_INDEX), u64::MAX).expect("readable");
        assert_eq!(bytes, expected, "seed {seed}");
    }
}

fn leader_epochs(log: &Log) -> Vec<(i32, i64)> {
    let entries = log.leader_epochs().entries().iter();
    entries.map(|entry| (entry.epoch.0, entry.start_offset.0)).collect()
}

#[test]
fn topic_id_is_durable_before_first_record() {
    let topic_id = Uuid([1; 16]);
    for dies_before_the_first_record in [false, true] {
        let mut rig = Rig::new(LogConfig::default());
        rig.log.assign_topic_id(topic_id).expect("has none yet");
        let counters = rig.sim.counters();
        assert_eq!((counters.syncs, counters.directory_syncs), (0, 1), "that of the log directory itself");
        if dies_before_the_first_record {
            rig.crash_process();
            rig.log.assign_topic_id(topic_id).expect("has none yet");
        }
        rig.append_many(1);
        for seed in 0..20 {
            let (log, _) = open(&rig.sim.crash(seed), &unclean(&rig)).expect("opens");
            assert_eq!(log.topic_id(), Some(topic_id), "seed {seed}");
        }
    }
}

#[test]
fn flush_covers_writes_of_crashed_process() {
    let mut rig = Rig::small_segments();
    rig.append_many(10);
    rig.crash_process();
    rig.log.flush(rig.now).expect("flushes");
    assert_eq!(rig.log.recovery_point(), Offset(10));
    let all: Vec<_> = (0..10).map(|offset| (offset, offset)).collect();
    assert!(outcomes(&rig, &unclean(&rig)).iter().all(|outcome| *outcome == all));
}

#[test]
fn epochs_of_lost_records_do_not_hide_later_epochs() {
    let mut rig = Rig::small_segments();
    rig.append_many(2);
    rig.log.flush(rig.now).expect("flushes");
    rig.epoch = LeaderEpoch(1);
    rig.append_many(1);
    rig.sim.settle();
    // The file has epoch 1 from offset 4 on, but its records are gone.
    let stale = "0\n2\n0 0\n1 4\n";
    rig.write("leader-epoch-checkpoint", stale.as_bytes());
    rig.epoch = LeaderEpoch(2);
    rig.append_many(2);
    rig.crash_process();
    assert_eq!(leader_epochs(&rig.log), [(0, 0), (1, 2), (2, 3)]);
}

#[test]
fn interrupted_truncation_leaves_no_gap() {
    let mut rig = Rig::small_segments();
    rig.append_many(30);
    rig.log.flush(rig.now).expect("flushes");
    assert!(rig.log.segment_count() > 4);
    let options = unclean(&rig);
    for changes in 0..30 {
        let sim = rig.sim.kill();
        let (mut log, _) = open(&sim, &options).expect("opens");
        sim.cut_power_after(changes);
        let cut = log.truncate_to(Offset(1), rig.now);
        for seed in 0..10 {
            let (mut log, _) = open(&sim.crash(seed), &options).expect("opens");
            let found = offsets_from(&mut log, 0);
            let whole: Vec<_> = (0..found.len() as i64).map(|offset| (offset, offset)).collect();
            assert_eq!(found, whole, "after {changes} changes");
            assert!(!found.is_empty() && (cut.is_err() || found.len() == 1));
        }
    }
}

#[test]
fn interrupted_truncation_is_not_undone_by_power_loss() {
    let mut rig = Rig::small_segments();
    rig.append_many(30);
    rig.log.flush(rig.now).expect("flushes");
    // The process crashes after it renamed the segments and before it synced the directory.
    let name = Path::new(DIR).file_name().and_then(|name| name.to_str()).expect("a name");
    let fault = Fault::Fail(Failure::InputOutput);
    rig.sim.add_fault(FaultRule::once(Operation::SyncDir, name, fault));
    rig.log.truncate_to(Offset(1), rig.now).expect_err("fails");
    rig.sim.clear_faults();
    rig.crash_process();
    let end = rig.log.log_end_offset();
    assert!(end < Offset(30));
    rig.epoch = LeaderEpoch(5);
    rig.append_many(1);
    for outcome in outcomes(&rig, &unclean(&rig)) {
        assert!(outcome.len() as i64 <= end.0 + 1, "old segments are back: {outcome:?}");
    }
}

#[test]
fn interrupted_truncation_is_not_undone_after_interrupted_start() {
    let name = Path::new(DIR).file_name().and_then(|name| name.to_str()).expect("a name");
    let sync_fails = FaultRule::once(Operation::SyncDir, name, Fault::Fail(Failure::InputOutput));
    for syncs in 0.. {
        let mut rig = Rig::small_segments();
        rig.append_many(30);
        rig.log.flush(rig.now).expect("flushes");
        rig.sim.add_fault(sync_fails.clone());
        rig.log.truncate_to(Offset(1), rig.now).expect_err("fails");
        rig.sim.add_fault(sync_fails.clone().after(syncs));
        let has_died = open(&rig.sim, &unclean(&rig)).is_err();
        rig.sim.clear_faults();
        rig.crash_process();
        let end = rig.log.log_end_offset();
        rig.epoch = LeaderEpoch(5);
        rig.append_many(1);
        for outcome in outcomes(&rig, &unclean(&rig)) {
            assert!(
                outcome.len() as i64 <= end.0 + 1,
                "after {syncs} syncs old segments are back: {outcome:?}"
            );
        }
        if !has_died {
            assert!(syncs > 0, "a start syncs what it finds");
            return;
        }
    }
}

#[test]
fn raising_log_start_keeps_recovery_point() {
    let mut rig = Rig::small_segments();
    rig.append_many(10);
    rig.replicate_all();
    rig.log.maybe_increment_log_start_offset(Offset(9)).expect("moves");
    assert_eq!(rig.log.recovery_point(), Offset(0), "nothing was synced");
    // The new start offset was not checkpointed, so the records below it are checked again.
    let found = outcomes(&rig, &unclean(&rig));
    let whole = |outcome: &Vec<(i64, i64)>| outcome.iter().map(|batch| batch.0).eq(0..outcome.len() as i64);
    assert!(found.iter().all(whole), "{found:?}");
}

#[test]
fn unsynced_truncation_of_crashed_process_is_made_durable() {
    let mut rig = Rig::new(LogConfig::default());
    rig.append_many(6);
    rig.log.flush(rig.now).expect("flushes");
    let fault = Fault::Fail(Failure::InputOutput);
    rig.sim.add_fault(FaultRule::once(Operation::Sync, ".log", fault));
    rig.log.truncate_to(Offset(2), rig.now).expect_err("fails");
    rig.sim.clear_faults();
    rig.crash_process();
    assert_eq!(rig.log.log_end_offset(), Offset(2));
    assert!(outcomes(&rig, &unclean(&rig)).iter().all(|outcome| outcome.len() == 2));
}

#[test]
fn records_survive_failed_sync_and_power_loss() {
    let mut rig = Rig::small_segments();
    rig.append_many(12);
    let fault = Fault::FailAndForget(Failure::InputOutput);
    rig.sim.add_fault(FaultRule::always(Operation::Sync, ".log", fault));
    rig.log.flush(rig.now).expect_err("fails");
    rig.sim.clear_faults();
    // The next process can read records that are not on the disk, and no sync would write them unless they are
    // rewritten.
    rig.crash_process();
    assert!(!rig.names().contains(&"failed-sync".to_owned()));
    rig.log.flush(rig.now).expect("flushes");
    assert_eq!(rig.log.recovery_point(), Offset(12));
    let all: Vec<_> = (0..12).map(|offset| (offset, offset)).collect();
    assert!(outcomes(&rig, &unclean(&rig)).iter().all(|outcome| *outcome == all));
}

#[test]
fn failed_read_during_recovery_loses_no_records() {
    let mut rig = Rig::small_segments();
    rig.append_many(12);
    rig.log.flush(NOW).expect("flushes");
    let options =
        OpenOptions { clean_shutdown: false, recovery_point: Offset(12), ..open_options(&rig.config) };
    for reads in 0.. {
        let fault = Fault::Fail(Failure::InputOutput);
        rig.sim.add_fault(FaultRule::once(Operation::Read, ".log", fault).after(reads));
        let has_failed = open(&rig.sim, &options).is_err();
        rig.sim.clear_faults();
        let (mut log, summary) = open(&rig.sim, &options).expect("opens");
        assert_eq!((offsets_from(&mut log, 0).len(), summary.truncated), (12, None), "after {reads} reads");
        if !has_failed {
            assert!(reads > 1, "recovery reads");
            return;
        }
    }
}

#[test]
fn follower_without_room_keeps_leader_epochs() {
    let mut rig = Rig::new(LogConfig::default());
    rig.append_many(2);
    rig.epoch = LeaderEpoch(1);
    let batch = |base_offset, epoch| {
        TestBatch { value_len: 5000, base_offset, epoch, ..TestBatch::default() }.build()
    };
    let copied = [batch(2, 0), batch(3, 1)].concat();
    rig.sim.set_capacity(Some(4096));
    rig.follow(&copied).expect_err("there is no room");
    rig.sim.set_capacity(None);
    rig.follow(&copied).expect("there is room");
    assert_eq!(leader_epochs(&rig.log), [(0, 0), (1, 3)]);
}

#[test]
fn rebuilt_segment_does_not_extend_its_last_epoch() {
    for (removed, epochs) in
        [("00000000000000000000.index", vec![]), (".index", vec![(0, 0), (1, 5), (2, 10)])]
    {
        let mut rig = Rig::small_segments();
        for epoch in 0..3 {
            rig.epoch = LeaderEpoch(epoch);
            rig.append_many(5);
        }
        rig.log.close(NOW).expect("closes");
        rig.write("leader-epoch-checkpoint", b"0\n0\n");
        for name in rig.names().iter().filter(|name| name.ends_with(removed)) {
            rig.sim.remove_file(&rig.path(name)).expect("removes");
        }
        let (log, _) = open(&rig.sim, &open_options(&rig.config)).expect("opens");
        assert_eq!(leader_epochs(&log), epochs, "without *{removed}");
    }
}

#[test]
fn index_truncation_survives_failed_sync() {
    let mut rig = Rig::small_segments();
    rig.append_many(3);
    rig.reopen();
    assert!(!rig.bytes(FIRST_INDEX).is_empty());
    rig.log.truncate_to(Offset(1), rig.now).expect("cuts");
    let fault = Fault::FailAndForget(Failure::InputOutput);
    rig.sim.add_fault(FaultRule::always(Operation::Sync, ".index", fault));
    rig.log.close(rig.now).expect_err("fails");
    rig.sim.clear_faults();
    // The next process finds the index truncated. On the disk it is not, and no sync of this file would change that.
    rig.crash_process();
    rig.reopen();
    assert_first_index_outlives_power_loss(&rig, &[]);
}

#[test]
fn truncated_marker_reopens_its_transaction() {
    let mut rig = Rig::new(LogConfig::default());
    rig.append(&TestBatch { producer: Some((1, 0, 0)), transactional: true, ..TestBatch::default() })
        .expect("appends");
    rig.end_transaction((1, 0), TransactionResult::Abort);
    rig.replicate_all();
    rig.log.flush(rig.now).expect("flushes");
    assert_eq!(rig.log.cleanable_point(), Offset(2));
    rig.log.truncate_to(Offset(1), rig.now).expect("cuts");
    rig.end_transaction((1, 0), TransactionResult::Commit);
    rig.replicate_all();
    // A power loss would remove the new marker, and so reopen the transaction for older records.
    assert_eq!(rig.log.cleanable_point(), Offset(0));
    rig.log.flush(rig.now).expect("flushes");
    assert_eq!(rig.log.cleanable_point(), Offset(2));
}

#[test]
fn index_truncation_below_recovery_point_survives_failed_sync() {
    let mut rig = Rig::small_segments();
    rig.append_many(2);
    rig.reopen();
    let long = rig.bytes(FIRST_INDEX);
    // The next flush syncs the indexes of segments that were rolled since the last one.
    rig.append_many(4);
    rig.log.truncate_to(Offset(1), rig.now).expect("cuts");
    let fault = Fault::FailAndForget(Failure::InputOutput);
    rig.sim.add_fault(FaultRule::once(Operation::Sync, ".index", fault));
    let failed = rig.log.flush_job().expect("a job").run();
    // The log is used on until it learns of the failure.
    rig.log.roll(rig.now).expect("rolls");
    rig.append_many(1);
    rig.log.complete_flush(failed, rig.now).expect_err("fails");
    rig.crash_process();
    rig.reopen();
    let short = rig.bytes(FIRST_INDEX);
    assert!(short.len() < long.len());
    assert_first_index_outlives_power_loss(&rig, &short);
}

#[test]
fn indexes_rebuilt_after_failed_sync_are_durable() {
    let mut rig = Rig::small_segments();
    rig.append_many(5);
    rig.log.roll(rig.now).expect("rolls");
    rig.log.flush(rig.now).expect("flushes");
    let whole = rig.bytes(FIRST_INDEX);
    rig.append_many(1);
    let fault = Fault::FailAndForget(Failure::InputOutput);
    rig.sim.add_fault(FaultRule::once(Operation::Sync, ".log", fault));
    rig.log.flush(rig.now).expect_err("fails");
    rig.crash_process();
    assert_first_index_outlives_power_loss(&rig, &whole);
}
