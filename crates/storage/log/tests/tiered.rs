//! A log whose older segments lie in a remote store.

mod common;

use std::path::Path;
use std::sync::Arc;

use common::{NOW, Rig, TestBatch, open, open_options, small_segments};
use ottla_io::Disk as _;
use ottla_log::config::{LogConfig, TierConfig, Tiering};
use ottla_log::leader_epoch::EpochEntry;
use ottla_log::log::{FetchIsolation, Log, OpenOptions, ReadError, RemoteStart, TimestampQuery};
use ottla_log::manager::{LogManager, ManagerOptions, free_room, lock};
use ottla_log::producer_state::decode_snapshot;
use ottla_record::{LeaderEpoch, Offset, ProducerId, Timestamp};

const TIER: TierConfig = TierConfig {
    local_retention_ms: None,
    local_retention_bytes: Some(0),
    copies: true,
    copy_lag_ms: Some(0),
    copy_lag_bytes: None,
};
const OFF: Tiering = Tiering::Off { deletes_remote: true };

fn config(tiering: Tiering) -> LogConfig {
    LogConfig { tiering, retention_ms: None, ..small_segments() }
}

fn configure(rig: &mut Rig, tiering: Tiering) {
    rig.config = config(tiering);
    rig.log.set_config(Arc::new(rig.config.clone()));
}

/// Segments at 0, 5, 10 and 15, each in an epoch of its own, all flushed and replicated. Producer 7 has written offset 0 only.
fn four_segments() -> Rig {
    let mut rig = Rig::new(config(Tiering::On(TIER)));
    rig.append(&TestBatch { producer: Some((7, 0, 0)), ..TestBatch::default() }).expect("appends");
    for offset in 1..18 {
        rig.epoch = LeaderEpoch(offset / 5);
        rig.append_many(1);
    }
    rig.replicate_all();
    rig.log.flush(NOW).expect("flushes");
    assert_eq!((rig.log.segment_count(), rig.log.active_segment_base_offset()), (4, Offset(15)));
    rig
}

/// The same, with the first two segments only in the store.
fn half_remote() -> Rig {
    let mut rig = four_segments();
    rig.log.set_copied_end_offset(Some(Offset(10)));
    assert_eq!(rig.log.delete_old_segments(NOW).expect("deletes"), 2);
    rig
}

/// Log start, local start and log end.
fn offsets(log: &Log) -> (i64, i64, i64) {
    (log.log_start_offset().0, log.local_start_offset().0, log.log_end_offset().0)
}

fn due_segment(rig: &mut Rig, now: Timestamp) -> Option<i64> {
    rig.log.segment_to_copy(now).expect("looks").map(|segment| segment.base_offset.0)
}

/// The state behind the second segment.
fn remote_start() -> RemoteStart {
    let mut rig = four_segments();
    rig.log.set_copied_end_offset(Some(Offset(5)));
    let segment = rig.log.segment_to_copy(NOW).expect("looks").expect("is due");
    let producers = decode_snapshot(Path::new(""), &segment.producer_snapshot).expect("decodes");
    RemoteStart {
        log_start_offset: Offset(2),
        next_offset: segment.next_offset,
        epochs: segment.epochs,
        producers,
    }
}

#[test]
fn full_volume_overrules_local_limits_and_copy_lag() {
    let mut rig = four_segments();
    configure(&mut rig, Tiering::On(TierConfig { local_retention_bytes: None, copy_lag_ms: None, ..TIER }));
    rig.log.set_copied_end_offset(Some(Offset(10)));
    assert_eq!(due_segment(&mut rig, NOW), None);
    let handle = Arc::new(std::sync::Mutex::new(rig.log));
    assert_eq!(free_room(&handle, NOW).expect("deletes"), 2);
    let mut log = lock(&handle);
    assert_eq!((offsets(&log), log.last_eviction()), ((0, 10, 18), Some(NOW)));
    assert!(log.is_copy_due(NOW).expect("looks"));
}

#[test]
fn local_retention_removes_copied_segments_only() {
    let mut rig = four_segments();
    assert_eq!(rig.log.delete_old_segments(NOW).unwrap(), 0);
    rig.log.set_copied_end_offset(Some(Offset(12)));
    assert_eq!(rig.log.delete_old_segments(NOW).unwrap(), 2);
    assert_eq!(offsets(&rig.log), (0, 10, 18));
    assert!(matches!(rig.read_bytes(9, FetchIsolation::HighWatermark), Err(ReadError::Remote(Offset(9)))));
    assert_eq!(rig.offsets_from(10).len(), 8);
    assert_eq!(rig.log.leader_epochs().epoch_for_offset(Offset(0)), Some(LeaderEpoch(0)));
}

#[test]
fn active_segment_beyond_local_retention_is_rolled() {
    let mut rig = four_segments();
    rig.log.set_copied_end_offset(Some(Offset(15)));
    assert_eq!(rig.log.delete_old_segments(NOW).unwrap(), 3);
    assert_eq!((offsets(&rig.log), rig.log.active_segment_base_offset()), ((0, 15, 18), Offset(18)));
}

#[test]
fn remote_part_survives_reopening() {
    let mut rig = half_remote();
    rig.log.maybe_increment_log_start_offset(Offset(3)).unwrap();
    for (seed, tiering) in [(1, Tiering::On(TIER)), (2, Tiering::Unknown)] {
        rig.config = config(tiering);
        rig.crash(seed);
        assert_eq!(offsets(&rig.log), (3, 10, 18));
        rig.reopen();
        assert_eq!((offsets(&rig.log), rig.log.high_watermark()), ((3, 10, 18), Offset(10)));
        assert!(rig.log.producer(ProducerId(7)).is_some());
    }
}

#[test]
fn epochs_come_back_with_a_log_start_that_a_crash_has_lowered() {
    let mut rig = four_segments();
    let epochs = rig.log.leader_epochs().entries().to_vec();
    rig.log.maybe_increment_log_start_offset(Offset(12)).unwrap();
    // The next epoch writes the file, without those below the start.
    rig.epoch = LeaderEpoch(4);
    rig.append_many(1);
    rig.log.flush(NOW).unwrap();
    let options = OpenOptions {
        clean_shutdown: false,
        recovery_point: Offset(19),
        ..open_options(&config(Tiering::Unknown))
    };
    let (log, _) = open(&rig.sim.crash(1), &options).unwrap();
    assert_eq!((offsets(&log), &log.leader_epochs().entries()[..4]), ((0, 0, 19), &epochs[..]));
}

#[test]
fn log_of_unknown_tiering_deletes_nothing() {
    let mut rig = half_remote();
    rig.log.set_config(Arc::new(LogConfig { retention_bytes: Some(0), ..config(Tiering::Unknown) }));
    assert_eq!(rig.log.delete_old_segments(NOW).unwrap(), 0);
    configure(&mut rig, OFF);
    assert_eq!(offsets(&rig.log), (10, 10, 18));
}

#[test]
fn crash_at_any_step_of_a_remote_start_leaves_no_half_state() {
    let start = remote_start();
    for changes in 0.. {
        let mut rig = Rig::new(config(Tiering::On(TIER)));
        rig.append_many(7);
        rig.log.flush(NOW).unwrap();
        rig.sim.cut_power_after(changes);
        let has_started = rig.log.start_behind_remote(&start, NOW).is_ok();
        for disk in (0..8).map(|seed| rig.sim.crash(seed)).chain([rig.sim.kill()]) {
            let options = OpenOptions { clean_shutdown: false, ..open_options(&config(Tiering::Unknown)) };
            let (log, _) = open(&disk, &options).unwrap();
            let (epochs, knows_producer) =
                (log.leader_epochs().entries(), log.producer(ProducerId(7)).is_some());
            if has_started || log.log_end_offset() > Offset(7) {
                let entry =
                    |epoch, start| EpochEntry { epoch: LeaderEpoch(epoch), start_offset: Offset(start) };
                assert_eq!(
                    (offsets(&log), epochs, knows_producer),
                    ((2, 10, 10), &[entry(0, 2), entry(1, 5)][..], true),
                    "after {changes}"
                );
            } else {
                assert_eq!((log.local_start_offset(), knows_producer), (Offset(0), false), "after {changes}");
                assert!(
                    epochs.iter().all(|entry| entry.epoch == LeaderEpoch(0)),
                    "after {changes}: {epochs:?}"
                );
            }
        }
        if has_started {
            return assert!(changes > 10);
        }
    }
}

#[test]
fn log_that_is_not_tiered_does_not_start_behind_a_remote_segment() {
    for (tiering, starts) in [(OFF, false), (Tiering::On(TIER), true)] {
        let rig = Rig::new(config(tiering));
        let options = ManagerOptions {
            default_config: Arc::new(config(tiering)),
            topic_configs: Default::default(),
            threads: 1,
            now: NOW,
            progress: &|_| (),
        };
        let (mut manager, _) =
            LogManager::open(Arc::new(rig.sim.kill()), Path::new("/data"), &options).unwrap();
        assert_eq!(manager.start_behind_remote(rig.log.partition(), &remote_start(), NOW).unwrap(), starts);
    }
}

#[test]
fn moved_log_keeps_its_high_watermark_above_its_start() {
    let (mut former, mut copy) = (four_segments(), half_remote());
    former.crash_process();
    copy.log.take_over_from(&mut former.log, NOW).unwrap();
    assert_eq!((former.log.high_watermark(), copy.log.high_watermark()), (Offset(0), Offset(10)));
}

#[test]
fn truncation_below_the_local_start_goes_back_to_the_log_start() {
    let mut rig = half_remote();
    rig.log.maybe_increment_log_start_offset(Offset(3)).unwrap();
    rig.log.truncate_to(Offset(10), NOW).unwrap();
    assert_eq!(offsets(&rig.log), (3, 10, 10));
    assert!(rig.log.producer(ProducerId(7)).is_some());
    rig.log.truncate_to(Offset(8), NOW).unwrap();
    assert_eq!(
        (offsets(&rig.log), rig.log.copied_end_offset(), rig.log.latest_epoch()),
        ((3, 3, 3), None, None)
    );
}

#[test]
fn missing_producer_snapshot_is_rebuilt_for_the_copy() {
    let mut rig = half_remote();
    let snapshot = |rig: &mut Rig| rig.log.segment_to_copy(NOW).unwrap().unwrap().producer_snapshot;
    let expected = snapshot(&mut rig);
    assert_eq!(decode_snapshot(Path::new(""), &expected).unwrap().len(), 1);
    rig.sim.remove_file(&rig.path("00000000000000000015.snapshot")).unwrap();
    assert_eq!(snapshot(&mut rig), expected);
}

#[test]
fn copy_waits_for_flush_replication_and_transactions() {
    let mut rig = Rig::new(config(Tiering::On(TIER)));
    rig.append(&TestBatch { producer: Some((7, 0, 0)), transactional: true, ..TestBatch::default() })
        .unwrap();
    rig.append_many(5);
    rig.replicate_all();
    rig.log.flush(NOW).unwrap();
    assert_eq!(due_segment(&mut rig, NOW), None);
    rig.end_transaction((7, 0), ottla_record::TransactionResult::Commit);
    assert_eq!(due_segment(&mut rig, NOW), None);
    rig.append_many(5);
    rig.replicate_all();
    assert_eq!(due_segment(&mut rig, NOW), Some(0));
    rig.log.set_copied_end_offset(Some(Offset(5)));
    assert_eq!(due_segment(&mut rig, NOW), None);
    rig.log.flush(NOW).unwrap();
    assert_eq!(due_segment(&mut rig, NOW), Some(5));
}

#[test]
fn segment_rolled_before_a_crash_is_flushed_for_its_copy() {
    let mut rig = Rig::new(config(Tiering::On(TIER)));
    rig.append_many(6);
    rig.crash_process();
    rig.replicate_all();
    assert!(rig.log.is_flush_due(NOW));
    rig.log.flush(NOW).unwrap();
    assert_eq!((rig.log.is_flush_due(NOW), due_segment(&mut rig, NOW)), (false, Some(0)));
}

#[test]
fn copy_lags_by_time_or_size() {
    let mut rig = four_segments();
    configure(&mut rig, Tiering::On(TierConfig { copy_lag_ms: Some(1000), ..TIER }));
    assert_eq!([999, 1000].map(|later| due_segment(&mut rig, Timestamp(NOW.0 + later))), [None, Some(0)]);
    let behind = rig.log.size() / 18 * 13;
    for (lag, due) in [(behind + 1, None), (behind, Some(0))] {
        configure(&mut rig, Tiering::On(TierConfig { copy_lag_ms: None, copy_lag_bytes: Some(lag), ..TIER }));
        assert_eq!(due_segment(&mut rig, NOW), due);
    }
    configure(&mut rig, Tiering::On(TierConfig { copies: false, ..TIER }));
    assert_eq!(due_segment(&mut rig, NOW), None);
}

#[test]
fn offsets_of_the_tiers_are_listed() {
    use TimestampQuery::{Earliest, EarliestLocal, EarliestPendingUpload, LatestTiered};
    let list = |rig: &mut Rig| {
        [Earliest, EarliestLocal, LatestTiered, EarliestPendingUpload].map(|query| {
            let found = rig.log.offset_for_timestamp(query).unwrap().unwrap();
            (found.offset.0, found.leader_epoch.map_or(-1, |epoch| epoch.0))
        })
    };
    assert_eq!(list(&mut four_segments()), [(0, 0), (0, 0), (-1, -1), (0, 0)]);
    let mut rig = half_remote();
    rig.log.set_copied_end_offset(Some(Offset(15)));
    assert_eq!(list(&mut rig), [(0, 0), (10, 2), (14, 2), (15, 3)]);
    rig.reopen();
    assert_eq!(list(&mut rig), [(0, 0), (10, 2), (-1, -1), (-1, -1)]);
    configure(&mut rig, OFF);
    assert_eq!(list(&mut rig), [(10, 2), (10, 2), (-1, -1), (-1, -1)]);
}

#[test]
fn saved_tail_has_the_batches_from_the_offset_on() {
    let mut rig = four_segments();
    let dir = rig.log.save_tail(Offset(13)).expect("saves");
    let (disk, mut offsets) = (rig.sim.crash(1), Vec::new());
    for file in disk.list(&dir).expect("is durable") {
        let bytes = disk.read(&dir.join(file.name), u64::MAX).expect("reads");
        offsets
            .extend(ottla_record::Batches::new(&bytes).map(|batch| batch.expect("is whole").base_offset.0));
    }
    assert_eq!(offsets, [13, 14, 15, 16, 17]);
}

#[test]
fn damaged_epochs_of_remote_records_are_not_rebuilt() {
    let mut rig = half_remote();
    rig.reopen();
    rig.write("leader-epoch-checkpoint", &[0; 13]);
    let error = open(&rig.sim, &open_options(&rig.config)).expect_err("the start would rise").to_string();
    assert!(error.contains("If another replica is in sync"), "{error}");
}
