//! Opening a log after a clean shutdown, after a crash, and after its files were changed.

mod common;

use std::path::Path;

use common::*;
use expect_test::expect;
use ottla_io::Disk;
use ottla_io::sim::{CrashOptions, NamesAfterCrash};
use ottla_log::config::LogConfig;
use ottla_log::error::SegmentError;
use ottla_log::log::{FetchIsolation, LoadSummary, OpenError, OpenOptions, ReadError, StorageError};
use ottla_record::{LeaderEpoch, Offset, TransactionResult};
use ottla_wire::Uuid;

#[test]
fn directory_has_kafkas_files() {
    let mut rig = Rig::small_segments();
    let producer = |sequence| TestBatch {
        producer: Some((1, 0, sequence)),
        transactional: true,
        ..TestBatch::default()
    };
    rig.append_many(5);
    rig.append(&producer(0)).expect("appends");
    rig.end_transaction((1, 0), TransactionResult::Abort);
    rig.append_many(1);
    rig.reopen();
    expect![[r#"
        [
            "00000000000000000000.index",
            "00000000000000000000.log",
            "00000000000000000000.timeindex",
            "00000000000000000005.index",
            "00000000000000000005.log",
            "00000000000000000005.snapshot",
            "00000000000000000005.timeindex",
            "00000000000000000005.txnindex",
            "00000000000000000008.snapshot",
            "leader-epoch-checkpoint",
        ]
    "#]]
    .assert_debug_eq(&rig.names());
    assert_eq!(rig.bytes("leader-epoch-checkpoint"), b"0\n1\n0 0\n");
}

#[test]
fn cleanly_closed_log_reopens_unchanged() {
    let mut rig = Rig::small_segments();
    rig.append_many(20);
    let offsets = rig.offsets_from(0);
    assert_eq!(rig.reopen(), LoadSummary::default());
    assert_eq!(rig.offsets_from(0), offsets);
    assert_eq!(rig.log.recovery_point(), Offset(20));
    rig.append_many(5);
    assert_eq!(rig.log.log_end_offset(), Offset(25));
}

#[test]
fn opening_a_clean_log_writes_nothing() {
    let mut rig = Rig::small_segments();
    rig.append_many(20);
    rig.reopen();
    rig.sim.reset_counters();
    let before = rig.sim.counters().changes();
    rig.reopen();
    let close_and_open = rig.sim.counters().changes() - before;
    assert_eq!(close_and_open, 0, "nor does closing it");
}

#[test]
fn flushed_records_survive_power_loss() {
    for seed in 0..200 {
        let mut rig = Rig::small_segments();
        rig.append_many(7);
        rig.log.flush(NOW).expect("flushes");
        rig.append_many(9);
        let offsets = rig.offsets_from(0);
        let summary = rig.crash(seed);
        let left = rig.offsets_from(0);
        assert!(left.len() >= 7, "seed {seed}: {left:?}");
        assert_eq!(left, offsets[..left.len()], "seed {seed}: {summary:?}");
        assert_eq!(summary.lost_flushed, None, "seed {seed}");
        rig.append_many(3);
        assert_eq!(rig.offsets_from(0).len(), left.len() + 3, "seed {seed}");
    }
}

#[test]
fn unsynced_writes_of_crashed_process_are_synced_first() {
    for seed in 0..50 {
        let mut rig = Rig::small_segments();
        rig.append_many(12);
        rig.crash_process();
        rig.reopen();
        assert_eq!(rig.log.recovery_point(), Offset(12));
        rig.crash(seed);
        assert_eq!(rig.log.log_end_offset(), Offset(12), "seed {seed}");
    }
}

#[test]
fn truncated_records_never_reappear() {
    for seed in 0..200 {
        let mut rig = Rig::small_segments();
        rig.append_many(12);
        rig.log.flush(NOW).expect("flushes");
        rig.log.truncate_to(Offset(4), NOW).expect("truncates");
        rig.epoch = LeaderEpoch(1);
        rig.append(&TestBatch { value_len: 30, ..TestBatch::default() }).expect("appends");
        let expected = read_bytes(&mut rig.log, 0, FetchIsolation::LogEnd).expect("reads");
        let options = CrashOptions { names: NamesAfterCrash::AnySubset, ..CrashOptions::default() };
        let crashed = rig.sim.crash_with(seed, &options);
        let options = OpenOptions {
            clean_shutdown: false,
            recovery_point: rig.log.recovery_point(),
            ..open_options(&rig.config)
        };
        let (mut log, _) = open(&crashed, &options).expect("opens");
        let left = read_bytes(&mut log, 0, FetchIsolation::LogEnd).expect("reads");
        assert!(expected.starts_with(&left), "seed {seed}");
        assert!(
            (Offset(4)..=Offset(5)).contains(&log.log_end_offset()),
            "seed {seed}: {}",
            log.log_end_offset()
        );
    }
}

#[test]
fn incomplete_last_batch_is_truncated() {
    let mut rig = Rig::new(LogConfig::default());
    rig.append_many(3);
    let whole = rig.bytes("00000000000000000000.log");
    for cut in [1, 20, 61, 70] {
        rig.write("00000000000000000000.log", &whole[..whole.len() - cut]);
        let summary = rig.crash_process();
        let truncated = summary.truncated.expect("was cut");
        assert_eq!(truncated.end_offset, Offset(2));
        assert_eq!(truncated.position as usize, whole.len() / 3 * 2);
        assert_eq!(rig.offsets_from(0), [(0, 0), (1, 1)]);
        rig.append_many(1);
    }
}

#[test]
fn log_is_truncated_at_flipped_bit() {
    let mut rig = Rig::small_segments();
    rig.append_many(20);
    rig.log.flush(NOW).expect("flushes");
    let mut bytes = rig.bytes("00000000000000000005.log");
    bytes[100] ^= 4;
    rig.write("00000000000000000005.log", &bytes);
    // Records below the recovery point are not checked.
    assert_eq!(rig.crash_process().truncated, None);

    let options =
        OpenOptions { clean_shutdown: false, recovery_point: Offset(7), ..open_options(&rig.config) };
    let (log, summary) = open(&rig.sim, &options).expect("opens");
    assert_eq!(log.log_end_offset(), Offset(6));
    assert_eq!(summary.truncated.expect("was cut").segment_base_offset, Offset(5));
    assert_eq!(summary.deleted_segments, 2);
    let lost = summary.lost_flushed.expect("7 was flushed");
    assert_eq!((lost.end_offset, lost.recovery_point), (Offset(6), Offset(7)));
    assert!(names(&rig.sim).contains(&"00000000000000000010.log.deleted".to_owned()));
}

#[test]
fn log_is_truncated_at_gap_between_segments() {
    let mut rig = Rig::small_segments();
    rig.append_many(12);
    let bytes = rig.bytes("00000000000000000005.log");
    // As if the end of one file did not reach the disk but the next file did.
    rig.write("00000000000000000005.log", &bytes[..bytes.len() / 5 * 3]);
    let summary = rig.crash_process();
    assert_eq!(rig.log.log_end_offset(), Offset(8));
    assert_eq!(summary.deleted_segments, 1);
    rig.append_many(4);
    assert_eq!(rig.offsets_from(0), (0..12).map(|offset| (offset, offset)).collect::<Vec<_>>());
}

#[test]
fn missing_and_corrupt_indexes_are_rebuilt() {
    let mut rig = Rig::small_segments();
    rig.append_many(20);
    let offsets = rig.offsets_from(0);
    rig.reopen();
    for damage in ["missing", "garbage", "zeros", "odd length"] {
        for kind in ["index", "timeindex"] {
            for segment in [0, 5, 15] {
                let name = format!("{segment:020}.{kind}");
                let len = rig.bytes(&name).len();
                match damage {
                    "missing" => rig.sim.remove_file(&rig.path(&name)).expect("removes"),
                    "garbage" => rig.write(&name, &vec![0x77; len]),
                    "zeros" => rig.write(&name, &vec![0; len + 96]),
                    _ => rig.write(&name, &rig.bytes(&name)[..len.saturating_sub(1)]),
                }
            }
        }
        let (mut log, _) = open(&rig.sim, &open_options(&rig.config)).expect("opens");
        assert_eq!(offsets_from(&mut log, 0), offsets, "{damage}");
        for offset in 0..20 {
            let from = offsets_from(&mut log, offset);
            assert_eq!(from, offsets[offset as usize..], "{damage}");
        }
        log.close(NOW).expect("closes");
        rig.crash_process();
        assert_eq!(rig.offsets_from(0), offsets, "{damage}");
    }
}

#[test]
fn rebuilding_an_index_keeps_leader_epochs() {
    let mut rig = Rig::small_segments();
    for epoch in 0..3 {
        rig.epoch = LeaderEpoch(epoch);
        rig.append_many(5);
    }
    rig.replicate_all();
    rig.log.maybe_increment_log_start_offset(Offset(3)).expect("moves");
    let epochs = rig.log.leader_epochs().entries().to_vec();
    assert_eq!(epochs.len(), 3);
    rig.log.close(NOW).expect("closes");
    rig.sim.remove_file(&rig.path("00000000000000000000.timeindex")).expect("removes");
    let options = OpenOptions { log_start_offset: Offset(3), ..open_options(&rig.config) };
    let (log, summary) = open(&rig.sim, &options).expect("opens");
    assert_eq!(summary.rebuilt_indexes, 1);
    assert_eq!(log.leader_epochs().entries(), epochs);
}

#[test]
fn trailing_garbage_is_recovered_after_clean_shutdown() {
    for garbage in [vec![0_u8; 30], vec![0xff; 200], vec![0x10; 5]] {
        let mut rig = Rig::small_segments();
        rig.append_many(3);
        rig.reopen();
        let mut bytes = rig.bytes("00000000000000000000.log");
        bytes.extend(&garbage);
        rig.write("00000000000000000000.log", &bytes);
        let (mut log, summary) = open(&rig.sim, &open_options(&rig.config)).expect("opens");
        assert_eq!(summary.rebuilt_indexes, 1);
        assert_eq!(offsets_from(&mut log, 0), [(0, 0), (1, 1), (2, 2)]);
    }
}

#[test]
fn temporary_and_orphaned_files_are_removed() {
    let mut rig = Rig::small_segments();
    rig.append_many(12);
    rig.reopen();
    for name in
        ["00000000000000000003.log.deleted", "00000000000000000003.log.cleaned", "00000000000000000077.index"]
    {
        rig.write(name, b"x");
    }
    let before = rig.names().len();
    let (_, summary) = open(&rig.sim, &open_options(&rig.config)).expect("opens");
    assert_eq!(summary.removed_files, 3);
    assert_eq!(rig.names().len(), before - 3);
    // The metadata log's snapshots are not removed here.
    rig.write("00000000000000000003-0000000001.checkpoint.deleted", b"x");
    let (_, summary) = open(&rig.sim, &open_options(&rig.config)).expect("opens");
    assert_eq!(summary.removed_files, 0);
}

#[test]
fn interrupted_replacement_by_compacted_segments_is_finished() {
    let mut rig = Rig::small_segments();
    rig.append_many(15);
    rig.reopen();
    // The segment of 0 to 4 replaces those of 0 to 9.
    for kind in ["log", "index", "timeindex"] {
        let bytes = rig.bytes(&format!("{:020}.{kind}", 5));
        rig.write(&format!("{:020}.{kind}.swap", 0), &bytes);
    }
    let (mut log, summary) = open(&rig.sim, &open_options(&rig.config)).expect("opens");
    assert_eq!(summary.swapped_files, 3);
    assert_eq!(offsets_from(&mut log, 0), (5..15).map(|offset| (offset, offset)).collect::<Vec<_>>());
    // A `.swap` file above an incomplete one belongs to an incomplete replacement.
    rig.write(&format!("{:020}.log.cleaned", 0), b"");
    rig.write(&format!("{:020}.log.swap", 10), b"");
    let (mut log, summary) = open(&rig.sim, &open_options(&rig.config)).expect("opens");
    assert_eq!((summary.swapped_files, summary.removed_files), (0, 2));
    assert_eq!(log.log_end_offset(), Offset(15));
    assert_eq!(offsets_from(&mut log, 10).len(), 5);
}

#[test]
fn log_ending_below_its_start_is_restarted() {
    let mut rig = Rig::small_segments();
    rig.append_many(12);
    rig.reopen();
    let options = OpenOptions { log_start_offset: Offset(40), ..open_options(&rig.config) };
    let (log, summary) = open(&rig.sim, &options).expect("opens");
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (Offset(40), Offset(40)));
    assert_eq!(summary.deleted_segments, 3);
}

#[test]
fn log_of_another_topic_is_refused() {
    let rig = Rig::new(LogConfig::default());
    let (id, other) = (Uuid([3; 16]), Uuid([4; 16]));
    let with = |topic_id| OpenOptions { topic_id: Some(topic_id), ..open_options(&rig.config) };
    let (mut log, _) = open(&rig.sim, &with(id)).expect("gets the id");
    assert_eq!(log.topic_id(), Some(id));
    log.close(NOW).expect("writes it");
    assert_eq!(rig.bytes("partition.metadata"), format!("version: 0\ntopic_id: {id}").into_bytes());
    match open(&rig.sim, &with(other)) {
        Err(OpenError::TopicId(error)) => {
            assert_eq!((error.found, error.expected), (id, other));
            assert!(error.to_string().contains("partition.metadata"));
        }
        other => panic!("{other:?}"),
    }
    rig.write("partition.metadata", b"version: 7\ntopic_id: x");
    assert!(open(&rig.sim, &with(id)).is_err());
}

#[test]
fn failed_write_takes_log_out_of_use() {
    let mut rig = Rig::new(LogConfig::default());
    rig.append_many(2);
    rig.sim.set_read_only(true);
    let refused = rig.append(&TestBatch::default()).expect_err("read-only").to_string();
    assert!(refused.contains("mounted read-only"), "{refused}");
    rig.sim.set_read_only(false);
    let later = rig.append(&TestBatch::default()).expect_err("out of use");
    assert!(later.to_string().contains("unavailable until it is reopened"), "{later}");
    assert!(rig.log.flush_job().is_err());
    assert!(rig.read_bytes(0, FetchIsolation::LogEnd).is_err());
    assert!(rig.log.close(NOW).is_err());
    rig.crash_process();
    assert_eq!(rig.offsets_from(0), [(0, 0), (1, 1)]);
    rig.append_many(1);
}

#[test]
fn append_without_room_changes_nothing() {
    let mut rig = Rig::new(LogConfig::default());
    rig.append_many(2);
    rig.sim.set_capacity(Some(4096));
    let full = rig.append(&TestBatch { value_len: 9000, ..TestBatch::default() });
    let message = full.expect_err("no space").to_string();
    assert!(message.contains("free space"), "{message}");
    rig.append_many(1);
    rig.sim.set_capacity(None);
    rig.crash_process();
    assert_eq!(rig.offsets_from(0), [(0, 0), (1, 1), (2, 2)]);
}

#[test]
fn directory_names_are_checked() {
    let rig = Rig::new(LogConfig::default());
    let opened = ottla_log::log::Log::open(
        std::sync::Arc::new(rig.sim.clone()),
        Path::new("/data/lost+found"),
        &open_options(&rig.config),
    );
    assert!(matches!(opened, Err(OpenError::Name(_))));
    assert!(!rig.sim.exists(Path::new("/data/lost+found")).expect("asks"));
}

/// Batches at these offsets, with one record each.
fn batches_at(offsets: &[i64]) -> Vec<u8> {
    offsets
        .iter()
        .flat_map(|&base_offset| TestBatch { base_offset, ..TestBatch::default() }.build())
        .collect()
}

const FAR: i64 = 3_000_000_000;

/// A log of two segments; the first has offsets that do not fit its indexes.
fn outgrown() -> (Rig, Vec<(i64, i64)>) {
    let rig = Rig::small_segments();
    let offsets = [0, 5, FAR, FAR + 1, 2 * FAR, 3 * FAR, 3 * FAR + 7];
    rig.write("00000000000000000000.log", &batches_at(&offsets[..5]));
    rig.write("00000000009000000000.log", &batches_at(&offsets[5..]));
    rig.sim.settle();
    (rig, offsets.iter().map(|&offset| (offset, offset)).collect())
}

#[test]
fn segment_with_distant_offsets_is_split() {
    for clean_shutdown in [false, true] {
        let (rig, expected) = outgrown();
        let options = OpenOptions { clean_shutdown, ..open_options(&rig.config) };
        for _ in 0..2 {
            let (mut log, _) = open(&rig.sim, &options).expect("opens");
            log.invariants();
            assert_eq!(offsets_from(&mut log, 0), expected, "clean: {clean_shutdown}");
            assert_eq!(offsets_from(&mut log, FAR + 1), expected[3..]);
            assert_eq!(log.log_end_offset(), Offset(3 * FAR + 8));
        }
        let logs: Vec<_> = rig.names().into_iter().filter(|name| name.contains(".log")).collect();
        let named = |offset: i64| format!("{offset:020}.log");
        assert_eq!(logs, [0, FAR, 2 * FAR, 3 * FAR].map(named));
    }
}

#[test]
fn interrupted_split_loses_no_record() {
    let (rig, expected) = outgrown();
    let options = OpenOptions { clean_shutdown: false, was_compacted: true, ..open_options(&rig.config) };
    let mut changes = 0;
    loop {
        let sim = rig.sim.kill();
        sim.cut_power_after(changes);
        let opened = open(&sim, &options);
        for seed in 0..20 {
            let (mut log, _) = open(&sim.crash(seed), &options).expect("opens");
            assert_eq!(offsets_from(&mut log, 0), expected, "after {changes} changes, seed {seed}");
        }
        if opened.is_ok() {
            return;
        }
        changes += 1;
    }
}

#[test]
fn damaged_header_hides_no_other_batch() {
    const LENGTH_AT: usize = 8;
    const MAGIC_AT: usize = 16;
    for (at, value) in [(LENGTH_AT, 0x7f), (LENGTH_AT, 0xff), (MAGIC_AT, 9), (0, 0x01)] {
        let mut rig = Rig::new(LogConfig { index_interval_bytes: 0, ..LogConfig::default() });
        rig.append_many(20);
        rig.log.roll(NOW).expect("rolls");
        // The open log remembers where its last batches are.
        rig.reopen();
        let name = "00000000000000000000.log";
        let mut bytes = rig.bytes(name);
        let size = bytes.len() / 20;
        bytes[10 * size + at] = value;
        rig.write(name, &bytes);
        for offset in (0..20).filter(|offset| *offset != 10) {
            assert!(rig.read_bytes(offset, FetchIsolation::LogEnd).is_ok(), "offset {offset}");
        }
        let error = rig.read_bytes(10, FetchIsolation::LogEnd).expect_err("damaged");
        let ReadError::Storage(StorageError::Segment(SegmentError::Batch(error))) = error else {
            panic!("{error}")
        };
        assert_eq!(error.position, 10 * size as u64);
        assert_eq!(rig.bytes(name), bytes);
    }
}

#[test]
fn read_at_damaged_length_fails() {
    let mut rig = Rig::new(LogConfig::default());
    rig.append_many(20);
    rig.log.roll(NOW).expect("rolls");
    rig.append_many(1);
    rig.reopen();
    let name = "00000000000000000000.log";
    let mut bytes = rig.bytes(name);
    let size = bytes.len() / 20;
    bytes[10 * size + 8] = 0x7f;
    rig.write(name, &bytes);
    assert_eq!(rig.offsets_from(20).len(), 1);
    for offset in 10..20 {
        let error = rig.read_bytes(offset, FetchIsolation::LogEnd).expect_err("the next batch is unknown");
        assert!(error.to_string().contains("extends past the end of the file"), "{error}");
    }
}

#[test]
fn damaged_first_header_does_not_block_appends() {
    let mut rig = Rig::new(LogConfig::default());
    rig.append_many(3);
    rig.reopen();
    let name = "00000000000000000000.log";
    let mut bytes = rig.bytes(name);
    bytes[16] = 9;
    rig.write(name, &bytes);
    rig.append_many(1);
    assert_eq!((rig.log.log_end_offset(), rig.bytes(name)[..bytes.len()] == bytes), (Offset(4), true));
}

#[test]
fn append_rebuilds_index_beyond_its_log() {
    for (kind, offset_at) in [("index", 0), ("timeindex", 8)] {
        let mut rig = Rig::new(LogConfig { index_interval_bytes: 0, ..LogConfig::default() });
        rig.append_many(5);
        rig.reopen();
        let name = format!("00000000000000000000.{kind}");
        let mut bytes = rig.bytes(&name);
        let last = bytes.len() - if kind == "index" { 8 } else { 12 };
        bytes[last + offset_at..last + offset_at + 4].copy_from_slice(&1000_u32.to_be_bytes());
        rig.write(&name, &bytes);
        let (log, _) = open(&rig.sim, &open_options(&rig.config)).expect("opens");
        rig.log = log;
        rig.append_many(5);
        assert_eq!(rig.offsets_from(0).len(), 10, "{kind}");
    }
}

#[test]
fn damaged_leader_epochs_are_rebuilt_from_the_log() {
    for reopen in [Rig::reopen, Rig::crash_process] {
        let mut rig = Rig::small_segments();
        rig.append_many(12);
        rig.epoch = LeaderEpoch(3);
        rig.append_many(12);
        rig.reopen();
        rig.write("leader-epoch-checkpoint", &[0; 13]);
        reopen(&mut rig);
        assert_eq!(rig.bytes("leader-epoch-checkpoint"), b"0\n2\n0 0\n3 12\n");
    }
}
