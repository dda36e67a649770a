//! Truncation, retention, deletion of records, searches by time, flushes.

mod common;

use std::path::Path;
use std::sync::{Arc, Mutex};

use common::*;
use ottla_io::sim::{Failure, Fault, FaultRule, Operation};
use ottla_io::{Disk, OpenMode};
use ottla_log::config::{CleanupPolicy, LogConfig};
use ottla_log::log::{
    AppendError, FetchIsolation, IncrementError, ReadError, StorageError, TimestampQuery, lock,
    read_segment_times,
};
use ottla_log::manager::{delete_old_segments, free_room};
use ottla_log::offsets::LogOffsetMetadata;
use ottla_log::producer_state::AppendOrigin;
use ottla_record::{Codec, Compression, LeaderEpoch, Offset, Timestamp, TimestampType, TransactionResult};

#[test]
fn truncation_removes_records_epochs_and_producers() {
    let mut rig = Rig::small_segments();
    for n in 0..12 {
        rig.epoch = LeaderEpoch(n / 4);
        rig.append(&TestBatch { producer: Some((1, 0, n)), ..TestBatch::default() }).expect("appends");
    }
    rig.replicate_all();
    rig.log.flush(NOW).expect("flushes");
    assert!(!rig.log.truncate_to(Offset(12), NOW).expect("nothing to do"));
    assert!(rig.log.truncate_to(Offset(6), NOW).expect("truncates"));
    rig.log.invariants();
    assert_eq!(rig.offsets_from(0), (0..6).map(|offset| (offset, offset)).collect::<Vec<_>>());
    assert_eq!(rig.log.latest_epoch(), Some(LeaderEpoch(1)));
    assert_eq!(rig.log.high_watermark(), Offset(6));
    assert_eq!(rig.log.recovery_point(), Offset(6));
    let producer = rig.log.active_producers().next().expect("known");
    assert_eq!(producer.last_sequence(), 5);
    rig.append(&TestBatch { producer: Some((1, 0, 6)), ..TestBatch::default() }).expect("continues");
    rig.reopen();
    assert_eq!(rig.log.log_end_offset(), Offset(7));
}

#[test]
fn truncation_removes_whole_batches() {
    let mut rig = Rig::new(LogConfig::default());
    rig.append(&TestBatch::of(4)).expect("appends");
    rig.append(&TestBatch::of(4)).expect("appends");
    rig.log.truncate_to(Offset(6), NOW).expect("truncates");
    assert_eq!(rig.log.log_end_offset(), Offset(4));
    rig.append(&TestBatch::of(1)).expect("appends");
    assert_eq!(rig.offsets_from(0), [(0, 3), (4, 4)]);
}

#[test]
fn log_restarts_at_any_offset() {
    let mut rig = Rig::small_segments();
    rig.append_many(12);
    rig.log.truncate_fully_and_start_at(Offset(100), None, NOW).expect("truncates");
    rig.log.invariants();
    assert_eq!((rig.log.log_start_offset(), rig.log.log_end_offset()), (Offset(100), Offset(100)));
    assert_eq!(rig.log.segment_count(), 1);
    assert_eq!(rig.log.latest_epoch(), None);
    rig.append_many(2);
    assert_eq!(rig.offsets_from(100), [(100, 100), (101, 101)]);
    rig.crash_process();
    assert_eq!(rig.offsets_from(100), [(100, 100), (101, 101)]);
    // Truncation below the first segment restarts the log.
    rig.log.truncate_to(Offset(50), NOW).expect("truncates");
    assert_eq!((rig.log.log_start_offset(), rig.log.log_end_offset()), (Offset(50), Offset(50)));
    // At the base offset of the segment that is removed.
    rig.log.truncate_fully_and_start_at(Offset(50), None, NOW).expect("truncates");
    rig.append_many(1);
    assert_eq!(rig.offsets_from(50), [(50, 50)]);
}

#[test]
fn deleted_files_are_removed_after_delay() {
    let mut rig = Rig::small_segments();
    rig.append_many(12);
    rig.log.truncate_to(Offset(3), NOW).expect("truncates");
    let deleted = |rig: &Rig| rig.names().iter().filter(|name| name.ends_with(".deleted")).count();
    assert!(deleted(&rig) > 4);
    assert_eq!(rig.log.next_deletion_due(), Some(Timestamp(NOW.0 + 60_000)));
    assert!(rig.log.due_deletions(Timestamp(NOW.0 + 59_999)).is_none());
    rig.log.due_deletions(Timestamp(NOW.0 + 60_000)).expect("due").run().expect("removes");
    assert_eq!(deleted(&rig), 0);
    assert_eq!(rig.log.next_deletion_due(), None);

    rig.append_many(12);
    rig.log.truncate_to(Offset(3), NOW).expect("truncates");
    assert!(rig.log.due_deletions(NOW).is_none());
    assert!(
        rig.log.due_deletions(Timestamp(NOW.0 - 5000)).is_none(),
        "the caller may have read the clock before"
    );
    assert!(rig.log.due_deletions(Timestamp(NOW.0 - 3_600_000)).is_some(), "the clock was set back");
}

#[test]
fn only_replicated_records_are_deleted() {
    let mut rig = Rig::small_segments();
    rig.append_many(12);
    assert!(matches!(
        rig.log.maybe_increment_log_start_offset(Offset(1)),
        Err(IncrementError::AboveHighWatermark(_))
    ));
    rig.log.update_high_watermark(LogOffsetMetadata::offset_only(Offset(8)));
    assert!(rig.log.maybe_increment_log_start_offset(Offset(7)).expect("moves"));
    assert!(!rig.log.maybe_increment_log_start_offset(Offset(7)).expect("is there already"));
    let below = rig.read_bytes(6, FetchIsolation::LogEnd);
    assert!(matches!(below, Err(ReadError::OffsetOutOfRange(error)) if error.log_start_offset == Offset(7)));
    assert_eq!(rig.log.delete_old_segments(NOW).expect("deletes"), 1);
    assert_eq!(rig.log.first_segment_base_offset(), Offset(5));
    assert_eq!(rig.log.log_start_offset(), Offset(7));
    rig.reopen();
    assert_eq!(rig.log.log_start_offset(), Offset(7));
}

#[test]
fn free_room_removes_fully_deleted_active_segment() {
    let mut rig = Rig::new(LogConfig::default());
    rig.append_many(12);
    rig.replicate_all();
    let handle = Arc::new(Mutex::new(rig.log));
    let delete_below = |offset| {
        lock(&handle).maybe_increment_log_start_offset(Offset(offset)).expect("is replicated");
    };
    delete_below(11);
    assert_eq!(free_room(&handle, NOW).expect("keeps the last record"), 0);
    delete_below(12);
    assert_eq!(delete_old_segments(&handle, NOW).expect("keeps the active segment"), 0);
    assert_eq!(free_room(&handle, NOW).expect("deletes"), 1);
    let log = lock(&handle);
    log.invariants();
    assert_eq!((log.size(), log.log_end_offset()), (0, Offset(12)));
}

#[test]
fn retention_by_size_deletes_segments() {
    let mut rig = Rig::new(LogConfig { retention_bytes: Some(800), ..small_segments() });
    rig.append_many(20);
    assert_eq!(rig.log.delete_old_segments(NOW).expect("nothing is replicated"), 0);
    rig.replicate_all();
    let size = rig.log.size();
    let deleted = rig.log.delete_old_segments(NOW).expect("deletes");
    assert!(deleted > 0);
    assert!(rig.log.size() >= 800 && rig.log.size() < size);
    assert_eq!(rig.log.log_start_offset(), rig.log.first_segment_base_offset());
    rig.log.invariants();
}

#[test]
fn retention_by_age_deletes_even_the_last_segment() {
    let mut rig = Rig::new(LogConfig { retention_ms: Some(1000), ..small_segments() });
    rig.append_many(12);
    rig.replicate_all();
    assert_eq!(rig.log.delete_old_segments(Timestamp(NOW.0 + 1000)).expect("all are young"), 0);
    assert_eq!(rig.log.delete_old_segments(Timestamp(NOW.0 + 1001)).expect("deletes"), 3);
    assert_eq!((rig.log.log_start_offset(), rig.log.log_end_offset()), (Offset(12), Offset(12)));
    assert_eq!(rig.log.segment_count(), 1);
    assert_eq!(rig.log.delete_old_segments(Timestamp(NOW.0 + 9000)).expect("an empty one stays"), 0);
    rig.append_many(1);
    rig.log.invariants();

    let compacted = LogConfig { cleanup_policy: CleanupPolicy::COMPACT, ..rig.config.clone() };
    let mut rig = Rig::new(compacted);
    rig.append_many(12);
    rig.replicate_all();
    assert_eq!(rig.log.delete_old_segments(Timestamp(NOW.0 + 9000)).expect("compaction keeps"), 0);
}

#[test]
fn offsets_are_found_by_time() {
    let mut rig = Rig::small_segments();
    for n in [0, 10, 20, 15, 30, 30, 25, 40, 5, 50, 45] {
        rig.append(&TestBatch { timestamp: Timestamp(NOW.0 + n), ..TestBatch::default() }).expect("appends");
    }
    let at = |rig: &mut Rig, query| {
        rig.log
            .offset_for_timestamp(query)
            .expect("searches")
            .map(|found| (found.offset.0, found.timestamp.0 - NOW.0))
    };
    for (wanted, found) in
        [(-5, (0, 0)), (1, (1, 10)), (20, (2, 20)), (21, (4, 30)), (31, (7, 40)), (50, (9, 50))]
    {
        assert_eq!(at(&mut rig, TimestampQuery::At(Timestamp(NOW.0 + wanted))), Some(found), "{wanted}");
    }
    assert_eq!(at(&mut rig, TimestampQuery::At(Timestamp(NOW.0 + 51))), None);
    assert_eq!(at(&mut rig, TimestampQuery::MaxTimestamp), Some((9, 50)));
    assert_eq!(at(&mut rig, TimestampQuery::Earliest).map(|found| found.0), Some(0));
    assert_eq!(at(&mut rig, TimestampQuery::Latest).map(|found| found.0), Some(11));
    rig.reopen();
    assert_eq!(at(&mut rig, TimestampQuery::MaxTimestamp), Some((9, 50)));

    let config = LogConfig { message_timestamp_type: TimestampType::LogAppendTime, ..LogConfig::default() };
    let mut rig = Rig::new(config);
    assert_eq!(at(&mut rig, TimestampQuery::MaxTimestamp), None);
    rig.append(&TestBatch::of(3)).expect("appends");
    assert_eq!(at(&mut rig, TimestampQuery::MaxTimestamp), Some((0, 0)), "the first of a batch of one time");
}

#[test]
fn read_segment_times_spares_the_search_its_reads() {
    let mut rig = Rig::small_segments();
    for n in 0..60 {
        rig.append(&TestBatch { timestamp: Timestamp(NOW.0 + n), ..TestBatch::default() }).expect("appends");
    }
    assert!(rig.log.segment_count() > 10);
    rig.log.close(NOW).expect("closes");
    for (query, offset) in [
        (TimestampQuery::At(Timestamp(NOW.0 + 50)), Some(50)),
        (TimestampQuery::At(Timestamp(NOW.0 + 60)), None),
        (TimestampQuery::MaxTimestamp, Some(59)),
    ] {
        let (log, _) = open(&rig.sim, &open_options(&rig.config)).expect("opens");
        let handle = Arc::new(Mutex::new(log));
        read_segment_times(&handle, query);
        let opens = rig.sim.counters().opens;
        let found = lock(&handle).offset_for_timestamp(query).expect("searches");
        assert_eq!(found.map(|found| found.offset.0), offset);
        // The log file and two indexes of the matching segment, and the time index of the active one, which is closed in between.
        assert!(rig.sim.counters().opens - opens <= 5, "{query:?}");
    }
}

#[test]
fn search_by_time_reads_every_accepted_batch() {
    let mut rig = Rig::new(LogConfig::default());
    let compression = Compression::of(Codec::Zstd);
    rig.append(&TestBatch { value_len: 257 << 20, compression, ..TestBatch::default() }).expect("appends");
    let found = rig.log.offset_for_timestamp(TimestampQuery::At(NOW)).expect("searches");
    assert_eq!(found.map(|found| found.offset), Some(Offset(0)));
}

#[test]
fn search_by_time_ends_at_segment_with_deleted_match() {
    let mut rig = Rig::small_segments();
    for n in [0, 90, 10, 20, 20, 20, 20, 95] {
        rig.append(&TestBatch { timestamp: Timestamp(NOW.0 + n), ..TestBatch::default() }).expect("appends");
    }
    rig.replicate_all();
    let at = |rig: &mut Rig, n: i64| {
        let query = TimestampQuery::At(Timestamp(NOW.0 + n));
        rig.log.offset_for_timestamp(query).expect("searches").map(|found| found.offset.0)
    };
    assert_eq!(at(&mut rig, 25), Some(1));
    rig.log.maybe_increment_log_start_offset(Offset(2)).expect("moves");
    assert_eq!(rig.log.first_segment_base_offset(), Offset(0), "the segment stays");
    assert_eq!((at(&mut rig, 15), at(&mut rig, 25), at(&mut rig, 91)), (Some(3), None, Some(7)));
}

#[test]
fn search_by_time_skips_segment_without_records() {
    let mut rig = Rig::small_segments();
    rig.append_many(12);
    rig.log.flush(NOW).expect("flushes");
    assert!(rig.log.active_segment_base_offset() > Offset(0), "there are several segments");
    let first = Path::new(DIR).join("00000000000000000000.log");
    let file = rig.sim.open(&first, OpenMode::Write).expect("opens");
    file.set_len(0).expect("cuts");
    rig.crash_process();
    let found = rig.log.offset_for_timestamp(TimestampQuery::At(NOW)).expect("searches");
    assert!(found.is_some_and(|found| found.offset > Offset(0)), "{found:?}");
}

#[test]
fn truncation_invalidates_running_flush() {
    let mut rig = Rig::new(LogConfig::default());
    rig.append_many(8);
    let job = rig.log.flush_job().expect("prepares");
    assert_eq!(job.target(), Offset(8));
    rig.log.truncate_to(Offset(4), NOW).expect("truncates");
    rig.append_many(6);
    rig.log.complete_flush(job.run(), NOW).expect("completes");
    assert_eq!(rig.log.recovery_point(), Offset(0));
    rig.log.flush(NOW).expect("flushes");
    assert_eq!(rig.log.recovery_point(), Offset(10));
}

#[test]
fn next_flush_covers_dropped_job() {
    for seed in 0..50 {
        let mut rig = Rig::small_segments();
        rig.append_many(8);
        drop(rig.log.flush_job().expect("prepares"));
        rig.log.flush(NOW).expect("flushes");
        rig.crash(seed);
        assert_eq!(rig.log.log_end_offset(), Offset(8));
    }
}

#[test]
fn flush_after_deletion_syncs_outside_the_lock() {
    let mut rig = Rig::small_segments();
    for n in 0..8 {
        rig.epoch = LeaderEpoch(n / 4);
        rig.append(&TestBatch::default()).expect("appends");
    }
    rig.replicate_all();
    rig.log.flush(NOW).expect("flushes");
    rig.log.maybe_increment_log_start_offset(Offset(5)).expect("moves");
    rig.append(&TestBatch::default()).expect("appends");

    let syncs = |rig: &Rig| (rig.sim.counters().syncs, rig.sim.counters().directory_syncs);
    let before = syncs(&rig);
    let job = rig.log.flush_job().expect("prepares");
    assert_eq!(syncs(&rig), before);

    rig.log.complete_flush(job.run(), NOW).expect("completes");
    let epochs = rig.log.leader_epochs().entries().to_vec();
    rig.crash(1);
    assert_eq!(rig.log.leader_epochs().entries(), epochs, "forgotten epochs stay so");
    rig.reopen();
    assert_eq!(rig.bytes("leader-epoch-checkpoint"), b"0\n1\n1 5\n");
}

#[test]
fn failed_flush_fails_concurrent_ones() {
    let mut rig = Rig::new(LogConfig::default());
    rig.append(&TestBatch::of(2)).expect("appends");
    let failing = rig.log.flush_job().expect("prepares");
    let late = rig.log.flush_job().expect("prepares");
    rig.sim.add_fault(FaultRule::once(Operation::Sync, ".log", Fault::FailAndForget(Failure::InputOutput)));
    let failed = failing.run();
    // The system reports lost writes once, so this sync alone would succeed.
    assert!(rig.log.complete_flush(late.run(), NOW).is_err());
    assert!(rig.log.complete_flush(failed, NOW).is_err());
    assert_eq!(rig.log.recovery_point(), Offset(0));
}

#[test]
fn roll_of_a_flushed_log_makes_one_flush_due() {
    let mut rig = Rig::new(LogConfig::default());
    rig.append(&TestBatch::of(2)).expect("appends");
    rig.log.flush(NOW).expect("flushes");

    rig.log.roll(NOW).expect("rolls");
    assert!(rig.log.is_flush_due(NOW), "only a flush closes the files of the roll");
    rig.log.flush(NOW).expect("flushes");
    assert!(!rig.log.is_flush_due(NOW));
}

#[test]
fn flush_is_due_by_messages_and_time() {
    let mut rig = Rig::new(LogConfig { flush_messages: 3, flush_ms: 1000, ..LogConfig::default() });
    assert!(!rig.log.is_flush_due(Timestamp(NOW.0 + 5000)), "nothing to flush");
    assert!(!rig.append(&TestBatch::of(2)).expect("appends").must_flush);
    assert!(!rig.log.is_flush_due(NOW));
    assert!(rig.log.is_flush_due(Timestamp(NOW.0 + 1000)));
    assert!(rig.append(&TestBatch::of(1)).expect("appends").must_flush);
    assert!(rig.log.is_flush_due(NOW));
    rig.log.flush(NOW).expect("flushes");
    assert!(!rig.log.is_flush_due(NOW));
}

#[test]
fn failed_sync_takes_log_out_of_use() {
    let mut rig = Rig::new(LogConfig::default());
    rig.append_many(3);
    rig.sim.add_fault(FaultRule::once(Operation::Sync, ".log", Fault::FailAndForget(Failure::InputOutput)));
    let outcome = rig.log.flush_job().expect("prepares").run();
    assert!(rig.log.complete_flush(outcome, NOW).is_err());
    assert_eq!(rig.log.recovery_point(), Offset(0));
    assert!(rig.append(&TestBatch::default()).is_err());
}

#[test]
fn retention_without_room_to_roll_does_not_fail() {
    let mut rig = Rig::new(LogConfig { retention_ms: Some(0), ..LogConfig::default() });
    rig.append_many(3);
    rig.replicate_all();
    let later = Timestamp(NOW.0 + 1);
    rig.sim.set_capacity(Some(0));
    assert_eq!(rig.log.delete_old_segments(later).expect("waits"), 0);
    rig.sim.set_capacity(None);
    assert_eq!(rig.log.delete_old_segments(later).expect("deletes"), 1);
}

#[test]
fn append_without_room_to_roll_is_refused() {
    let mut rig = Rig::small_segments();
    rig.sim.set_capacity(Some(32 << 10));
    let refused = (0..20).find_map(|_| rig.append(&TestBatch::default()).err()).expect("a segment is full");
    assert!(matches!(refused, AppendError::Storage(StorageError::NoRoom(_))), "{refused}");
    rig.sim.set_capacity(None);
    rig.append_many(20);
}

/// Lets no file be opened until the faults are cleared.
fn refuse_files(rig: &Rig) {
    for operation in [Operation::Open, Operation::Create, Operation::SyncDir] {
        rig.sim.add_fault(FaultRule::always(operation, "", Fault::Fail(Failure::TooManyOpenFiles)));
    }
}

#[test]
fn lack_of_descriptors_keeps_log_usable() {
    let mut rig = Rig::small_segments();
    rig.append_many(2);
    rig.reopen();
    refuse_files(&rig);
    let refused = rig.append(&TestBatch::default()).expect_err("its files are closed");
    assert!(refused.to_string().contains("LimitNOFILE"), "{refused}");
    rig.sim.clear_faults();
    rig.append_many(1);
    refuse_files(&rig);
    let refused = (0..20).find_map(|_| rig.append(&TestBatch::default()).err()).expect("a segment is full");
    assert!(matches!(refused, AppendError::Storage(StorageError::NoFiles(_))), "{refused}");
    rig.sim.clear_faults();
    rig.append_many(20);

    refuse_files(&rig);
    assert!(rig.log.flush(NOW).is_err() && rig.log.is_flush_due(NOW));
    rig.sim.clear_faults();
    rig.log.flush(NOW).expect("flushes");
    assert_eq!(rig.log.recovery_point(), rig.log.log_end_offset());
}

/// Fails the next operation on a file with this suffix for lack of descriptors.
fn refuse_once(rig: &Rig, operation: Operation, suffix: &str) {
    rig.sim.add_fault(FaultRule::once(operation, suffix, Fault::Fail(Failure::TooManyOpenFiles)));
}

#[test]
fn abort_without_transaction_index_is_refused_and_retried() {
    let mut rig = Rig::new(LogConfig::default());
    let begun = TestBatch { producer: Some((1, 0, 0)), transactional: true, ..TestBatch::default() };
    rig.append(&begun).expect("appends");
    refuse_once(&rig, Operation::Create, ".txnindex");
    let refused = rig.append_bytes(marker((1, 0), TransactionResult::Abort), AppendOrigin::Coordinator);
    assert!(matches!(refused, Err(AppendError::Storage(StorageError::NoFiles(_)))), "{refused:?}");
    assert_eq!(rig.log.log_end_offset(), Offset(1));
    rig.end_transaction((1, 0), TransactionResult::Abort);
    assert_eq!(rig.log.aborted_transactions(Offset(0), Offset(2)).expect("reads").len(), 1);

    let copied = rig.read_bytes(0, FetchIsolation::LogEnd).expect("reads");
    let mut follower = Rig::new(LogConfig::default());
    refuse_once(&follower, Operation::Create, ".txnindex");
    let refused = follower.follow(&copied);
    assert!(matches!(refused, Err(AppendError::Storage(StorageError::NoFiles(_)))), "{refused:?}");
    follower.follow(&copied).expect("appends");
    assert_eq!(follower.log.aborted_transactions(Offset(0), Offset(2)).expect("reads").len(), 1);
}

#[test]
fn flush_without_descriptors_is_due_again() {
    let mut rig = Rig::small_segments();
    rig.append_many(8);
    refuse_once(&rig, Operation::Create, "leader-epoch-checkpoint.tmp");
    let refused = rig.log.flush(NOW).expect_err("the epochs cannot be written");
    assert!(matches!(refused, StorageError::NoFiles(_)) && rig.log.is_flush_due(NOW), "{refused}");

    // All files are closed then, and none is known to be synced.
    rig.crash_process();
    refuse_once(&rig, Operation::Open, ".timeindex");
    let refused = rig.log.flush(NOW).expect_err("an index cannot be opened");
    assert!(matches!(refused, StorageError::NoFiles(_)), "{refused}");
    rig.log.flush(NOW).expect("flushes");
    let offsets = rig.offsets_from(0);
    rig.crash(0);
    assert_eq!(rig.offsets_from(0), offsets);
}

#[test]
fn old_segments_are_closed_until_read() {
    let mut rig = Rig::small_segments();
    rig.append_many(20);
    rig.replicate_all();
    rig.log.flush(NOW).expect("flushes");
    let opened_by_read = |rig: &mut Rig| {
        rig.sim.start_trace();
        assert_eq!(rig.offsets_from(0).len(), 20);
        rig.sim.take_trace().iter().filter(|event| event.operation == Operation::Open).count()
    };
    opened_by_read(&mut rig);
    assert_eq!(opened_by_read(&mut rig), 0);
    rig.log.release_old_segments().expect("closes");
    assert!(opened_by_read(&mut rig) > 0);
}
