//! What a log knows of its producers after it was opened again.

mod common;

use common::*;
use ottla_io::Disk as _;
use ottla_record::{LeaderEpoch, Offset, ProducerId, Timestamp, TransactionResult};

#[test]
fn producers_and_epochs_are_rebuilt_from_records() {
    for seed in 0..50 {
        let mut rig = Rig::small_segments();
        for n in 0..6 {
            rig.epoch = LeaderEpoch(n);
            rig.append(&TestBatch { producer: Some((1, 0, n)), ..TestBatch::default() }).expect("appends");
            rig.append(&TestBatch { producer: Some((2, 0, n)), transactional: true, ..TestBatch::default() })
                .expect("appends");
            if n % 2 == 1 {
                rig.end_transaction((2, 0), TransactionResult::Abort);
            }
        }
        rig.log.flush(NOW).expect("flushes");
        rig.append(&TestBatch { producer: Some((3, 0, 0)), ..TestBatch::default() }).expect("appends");
        rig.crash(seed);
        let survived = rig.log.log_end_offset() == Offset(16);
        assert_eq!(rig.log.producer(ProducerId(3)).is_some(), survived, "seed {seed}");
        for id in [1, 2] {
            let producer = rig.log.producer(ProducerId(id)).expect("known");
            assert_eq!(producer.last_timestamp(), Timestamp(NOW.0));
            // A marker does not change the sequence, and the earlier batches stay known.
            assert_eq!(producer.last_sequence(), 5, "seed {seed}, producer {id}");
        }
        assert_eq!(rig.log.latest_epoch(), Some(LeaderEpoch(5)));
        assert_eq!(rig.log.leader_epochs().entries().len(), 6);
        assert_eq!(rig.log.aborted_transactions(Offset(0), Offset(15)).expect("reads").len(), 3);
    }
}

#[test]
fn transaction_from_deleted_segment_stays_open() {
    let mut rig = Rig::small_segments();
    let batch = |sequence| TestBatch {
        producer: Some((1, 0, sequence)),
        transactional: true,
        ..TestBatch::default()
    };
    rig.append(&batch(0)).expect("appends");
    rig.append_many(10);
    rig.append(&batch(1)).expect("appends");
    rig.append_many(2);
    // Like retention, when the process crashes before it has checkpointed the log start offset.
    for suffix in ["log", "index", "timeindex"] {
        rig.sim.remove_file(&rig.path(&format!("00000000000000000000.{suffix}"))).expect("removes");
    }
    rig.crash_process();
    let producer = rig.log.producer(ProducerId(1)).expect("the producer is known");
    assert_eq!(producer.current_transaction_first_offset(), Some(Offset(0)));
}

#[test]
fn outdated_producer_snapshot_is_ignored() {
    let mut rig = Rig::small_segments();
    let batch = |sequence| TestBatch { producer: Some((1, 0, sequence)), ..TestBatch::default() };
    rig.append(&batch(0)).expect("appends");
    // A clean shutdown leaves a snapshot in the middle of the segment.
    rig.reopen();
    rig.append(&batch(1)).expect("appends");
    rig.log.roll(rig.now).expect("rolls");
    // Retention deletes the segment, and the log start offset is not checkpointed. The snapshot at the end of the
    // segment is missing too, so the producer's later batches are unknown.
    for suffix in ["log", "index", "timeindex"] {
        rig.sim.remove_file(&rig.path(&format!("00000000000000000000.{suffix}"))).expect("removes");
    }
    rig.sim.remove_file(&rig.path("00000000000000000002.snapshot")).expect("removes");
    rig.crash_process();
    assert_eq!(rig.log.log_start_offset(), Offset(2));
    assert!(rig.log.producer(ProducerId(1)).is_none());
    rig.append(&batch(2)).expect("appends");
}

#[test]
fn missing_snapshot_is_no_disk_failure() {
    let mut rig = Rig::small_segments();
    rig.append_many(20);
    let offsets = rig.offsets_from(0);
    rig.reopen();
    // Rebuilding the index needs the producers' state before it, whose snapshot is unreadable.
    rig.sim.remove_file(&rig.path("00000000000000000005.timeindex")).expect("removes");
    rig.write("00000000000000000005.snapshot", b"torn");
    assert_eq!(rig.crash_process().rebuilt_indexes, 1);
    rig.log.truncate_to(Offset(6), rig.now).expect("truncates");
    assert_eq!(rig.offsets_from(0), offsets[..6]);
}

#[test]
fn new_leader_recognises_a_batch_that_later_ones_have_overtaken() {
    let mut rig = Rig::small_segments();
    let batch = |sequence| TestBatch { producer: Some((1, 0, sequence)), ..TestBatch::default() };
    let mut offsets = Vec::new();
    for sequence in 1..=12 {
        rig.epoch = LeaderEpoch(i32::from(sequence > 5));
        offsets.push(rig.append(&batch(sequence)).expect("appends").first_offset);
        rig.append_many(40);
    }

    for (sequence, offset) in (1..=5).zip(offsets) {
        let repeated = rig.append(&batch(sequence)).expect("a duplicate");
        assert_eq!((repeated.is_duplicate, repeated.first_offset), (true, offset));
    }
    assert!(rig.append(&batch(0)).is_err(), "it was never stored");
    assert!(
        rig.append(&TestBatch { timestamp: Timestamp(NOW.0 - 1), ..batch(1) }).is_err(),
        "it is another batch"
    );
    assert!(
        rig.append(&batch(6)).is_err(),
        "within its own epoch, a leader remembers five batches, as Kafka does"
    );
}
