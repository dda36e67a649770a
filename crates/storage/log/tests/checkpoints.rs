//! Recovery that resumes at a checkpoint.

mod common;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use common::{NOW, Rig, TestBatch, open, open_options};
use ottla_io::Disk;
use ottla_io::sim::{Corruption, Failure, Fault, FaultRule, Operation};
use ottla_log::config::LogConfig;
use ottla_log::log::OpenOptions;
use ottla_log::manager::{Checkpointer, LogManager, ManagerOptions};
use ottla_log::offsets::LogOffsetMetadata;
use ottla_log::paths::{FileName, FileState, RECOVERY_CHECKPOINTS};
use ottla_record::{LeaderEpoch, Offset, TransactionResult};

const DURABLE: u32 = 0;
const NOT_DURABLE: u32 = u32::MAX;

fn fill(rig: &mut Rig, batches: usize) {
    for _ in 0..batches {
        rig.append(&TestBatch { value_len: 10_000, ..TestBatch::default() }).expect("appends");
    }
}

fn checkpoint(rig: &mut Rig, durable_bytes: u32) {
    let outcome = rig.log.checkpoint_job(durable_bytes).expect("a job").run();
    rig.log.complete_checkpoint(outcome).expect("completes");
}

/// A megabyte with a checkpoint at offset 100, and one more batch.
fn checkpointed(durable_bytes: u32) -> Rig {
    let mut rig = Rig::new(LogConfig::default());
    for _ in 0..2 {
        fill(&mut rig, 50);
        checkpoint(&mut rig, durable_bytes);
    }
    fill(&mut rig, 1);
    rig
}

#[test]
fn recovery_reads_little_also_after_further_restarts() {
    let mut rig = checkpointed(NOT_DURABLE);
    for _ in 0..2 {
        assert_eq!(rig.crash_process().resumed_at, Some(Offset(100)));
        assert!(rig.sim.counters().read_bytes < 50_000, "{:?}", rig.sim.counters());
        assert_eq!(rig.offsets_from(0).len(), 101);
        rig.reopen();
    }
}

#[test]
fn checkpoint_takes_one_sync_and_none_under_the_lock() {
    let mut rig = checkpointed(NOT_DURABLE);
    rig.epoch = LeaderEpoch(3);
    fill(&mut rig, 1);
    rig.sim.reset_counters();
    let syncs = |rig: &Rig| rig.sim.counters().syncs + rig.sim.counters().directory_syncs;
    let job = rig.log.checkpoint_job(NOT_DURABLE).unwrap();
    assert_eq!(syncs(&rig), 0);
    let outcome = job.run();
    assert_eq!(syncs(&rig), 1);
    rig.log.complete_checkpoint(outcome).unwrap();
    rig.log.roll(NOW).unwrap();
    assert_eq!(syncs(&rig), 1);
}

#[test]
fn durable_checkpoint_survives_power_loss() {
    for seed in 0..10 {
        let mut rig = checkpointed(DURABLE);
        checkpoint(&mut rig, NOT_DURABLE);
        assert!(rig.crash(seed).resumed_at >= Some(Offset(100)));
        assert_eq!(rig.log.log_end_offset(), Offset(101));
    }
}

#[test]
fn checkpoint_stands_for_the_segments_before_it() {
    let mut rig = Rig::small_segments();
    rig.append_many(30);
    assert!(rig.log.checkpoint_job(DURABLE).is_none());
    rig.log.flush(NOW).unwrap();
    checkpoint(&mut rig, DURABLE);
    let options = OpenOptions { clean_shutdown: false, ..open_options(&rig.config) };
    assert_eq!(open(&rig.sim.kill(), &options).unwrap().1.recovered_segments, 1);
}

#[test]
fn five_batches_in_flight_are_recognised() {
    let mut rig = Rig::new(LogConfig::default());
    let batches = [0, 1, 2, 3, 4]
        .map(|sequence| TestBatch { producer: Some((7, 0, sequence)), ..TestBatch::default() });
    assert!(batches.iter().all(|batch| rig.append(batch).is_ok()));
    checkpoint(&mut rig, NOT_DURABLE);
    assert!(rig.crash_process().resumed_at.is_some());
    assert!(batches.iter().all(|batch| rig.append(batch).unwrap().is_duplicate));
}

#[test]
fn transaction_with_unreplicated_marker_stays_unstable() {
    let mut rig = Rig::new(LogConfig::default());
    rig.append(&TestBatch { producer: Some((7, 0, 0)), transactional: true, ..TestBatch::default() })
        .unwrap();
    rig.end_transaction((7, 0), TransactionResult::Abort);
    checkpoint(&mut rig, NOT_DURABLE);
    assert!(rig.crash_process().resumed_at.is_some());
    rig.log.update_high_watermark(LogOffsetMetadata::offset_only(Offset(1)));
    assert_eq!(rig.log.last_stable_offset(), Offset(0));
}

#[test]
fn truncation_and_equal_regrowth_void_a_running_job() {
    let mut rig = checkpointed(DURABLE);
    let job = rig.log.checkpoint_job(DURABLE).unwrap();
    rig.log.truncate_to(Offset(0), NOW).unwrap();
    rig.epoch = LeaderEpoch(1);
    fill(&mut rig, 200);
    rig.log.complete_checkpoint(job.run()).unwrap();
    assert_eq!(rig.log.checkpoint_offset(), None);
    assert_eq!(rig.crash_process().resumed_at, None);
}

#[test]
fn truncation_replays_producers_from_the_checkpoint() {
    let mut rig = checkpointed(NOT_DURABLE);
    rig.append(&TestBatch {
        producer: Some((7, 0, 0)),
        timestamp: ottla_record::Timestamp(NOW.0 + 1),
        ..TestBatch::default()
    })
    .unwrap();
    fill(&mut rig, 1);
    rig.sim.reset_counters();
    rig.log.truncate_to(Offset(102), NOW).unwrap();
    assert!(rig.sim.counters().read_bytes < 50_000, "{:?}", rig.sim.counters());
    assert_eq!(rig.log.active_producers().count(), 1);
}

#[test]
fn job_follows_a_renamed_directory() {
    let mut rig = checkpointed(DURABLE);
    rig.log.rename_dir("topic-0.1-future").unwrap();
    let job = rig.log.checkpoint_job(DURABLE).unwrap();
    rig.log.rename_dir("topic-0").unwrap();
    rig.log.complete_checkpoint(job.run()).unwrap();
    assert_eq!(rig.crash(1).resumed_at, Some(Offset(101)));
}

#[test]
fn damage_leads_to_full_recovery() {
    for name in [RECOVERY_CHECKPOINTS[0], "00000000000000000000.index", "00000000000000000000.timeindex"] {
        let mut rig = checkpointed(NOT_DURABLE);
        rig.sim.corrupt(&rig.path(name), 10..12, Corruption::FlipBit).unwrap();
        assert_eq!(rig.crash_process().resumed_at, None, "{name}");
        assert_eq!(rig.offsets_from(0).len(), 101);
        assert!(!rig.sim.exists(&rig.path(RECOVERY_CHECKPOINTS[0])).unwrap());
    }
}

#[test]
fn failed_sync_ends_the_log_and_its_checkpoints() {
    let mut rig = checkpointed(DURABLE);
    rig.sim.add_fault(FaultRule::once(Operation::Sync, ".log", Fault::FailAndForget(Failure::InputOutput)));
    let outcome = rig.log.checkpoint_job(NOT_DURABLE).unwrap().run();
    assert!(rig.log.complete_checkpoint(outcome).is_err() && rig.log.poison().is_some());
    assert_eq!(rig.crash_process().resumed_at, None);
}

#[test]
fn full_disk_only_skips_the_checkpoint() {
    // With three batches the indexes lack room, with one the checkpoint does.
    for batches in [1, 3] {
        let mut rig = Rig::new(LogConfig::default());
        fill(&mut rig, batches);
        rig.sim.set_capacity(Some(rig.sim.used_bytes()));
        if let Some(job) = rig.log.checkpoint_job(DURABLE) {
            rig.log.complete_checkpoint(job.run()).unwrap();
        }
        assert_eq!(rig.log.checkpoint_offset(), None);
        rig.sim.set_capacity(None);
        checkpoint(&mut rig, DURABLE);
        assert_eq!(rig.crash(1).resumed_at, Some(Offset(batches as i64)));
    }
}

#[test]
fn other_software_takes_checkpoints_for_deleted_files() {
    for name in RECOVERY_CHECKPOINTS {
        assert_eq!(FileName::parse(name).map(|name| name.state), Some(FileState::Deleted));
    }
}

#[test]
fn resting_log_is_synced_once_and_a_small_one_never() {
    for (batches, expected) in [(30, [0, 0, 1, 1, 1]), (20, [0; 5])] {
        let mut rig = Rig::new(LogConfig::default());
        fill(&mut rig, batches);
        let sim = rig.sim.kill();
        let options = ManagerOptions {
            default_config: Arc::default(),
            topic_configs: BTreeMap::new(),
            threads: 1,
            now: NOW,
            progress: &|_| {},
        };
        let (manager, _) = LogManager::open(Arc::new(sim.clone()), Path::new("/data"), &options).unwrap();
        let mut checkpointer = Checkpointer::default();
        sim.reset_counters();
        let syncs = [1, 60, 61, 200, 400].map(|seconds| {
            checkpointer.plan(&manager, Duration::from_secs(seconds)).run().unwrap();
            sim.counters().syncs
        });
        assert_eq!(syncs, expected);
    }
}
