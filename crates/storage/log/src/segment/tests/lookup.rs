//! Finding batches by offset.

use super::recovery::legacy;
use super::*;

/// Batches of all kinds and sizes, with the gaps that compaction leaves.
fn batches() -> Vec<Vec<u8>> {
    let of_round = |start: i64| {
        let transactional =
            TestBatch { producer: Some((7, 0, 0)), transactional: true, ..TestBatch::at(start + 4) };
        [
            legacy(start),
            TestBatch { count: 3, ..TestBatch::at(start + 1) }.build(),
            transactional.build(),
            marker(start + 6, (7, 0), TransactionResult::Abort),
            TestBatch { count: 2, value_len: 3000, ..TestBatch::at(start + 7) }.build(),
        ]
    };
    (0..60).flat_map(|round| of_round(12 * round)).collect()
}

/// Checks that each offset leads to the first batch that ends at or above it.
fn check_lookups(segment: &Segment, batches: &[Vec<u8>]) {
    let (mut offset, mut position) = (segment.base_offset(), 0);
    for batch in batches {
        let size = batch.len() as u32;
        while offset <= header(batch).last_offset() {
            let found = segment.translate_offset(offset).expect("read").expect("found");
            assert_eq!((found.position, found.size), (position, size), "offset {offset}");
            offset += 1;
        }
        position += size;
    }
    assert_eq!(segment.translate_offset(offset).expect("read"), None);
}

#[test]
fn every_offset_leads_to_its_batch() {
    for index_interval_bytes in [0, 300, 4096] {
        let mut rig = Rig::new();
        rig.config.index_interval_bytes = index_interval_bytes;
        let mut segment = rig.create(0);
        append(&mut segment, &batches());
        check_lookups(&segment, &batches());
        segment.close().expect("close");
        check_lookups(&rig.open(0), &batches());
    }
}

#[test]
fn reader_that_goes_on_reads_one_header() {
    let rig = Rig::new();
    let batch = |n: i64| TestBatch { count: 2, value_len: 5000, ..TestBatch::at(2 * n) }.build();
    let mut segment = rig.create(0);
    append(&mut segment, &(0..100).map(batch).collect::<Vec<_>>());
    segment.close().expect("close");
    let segment = rig.open(0);
    segment.translate_offset(Offset(2)).expect("opens the files");
    for n in 2..100 {
        let before = rig.sim.counters().reads;
        let found = segment.translate_offset(Offset(2 * n)).expect("read").expect("found");
        assert_eq!(found.base_offset, Offset(2 * n));
        assert_eq!(rig.sim.counters().reads - before, 1, "batch {n}");
    }
}

#[test]
fn truncation_forgets_earlier_searches() {
    let rig = Rig::new();
    let mut segment = rig.create(0);
    append(&mut segment, &batches());
    segment.close().expect("close");
    let mut segment = rig.open(0);
    check_lookups(&segment, &batches());
    segment.truncate_to(Offset(120), NOW).expect("truncate");
    let other = |n: i64| TestBatch { count: 2, value_len: 50, ..TestBatch::at(120 + 2 * n) }.build();
    let kept = batches().into_iter().filter(|batch| header(batch).last_offset() < Offset(120));
    let changed: Vec<_> = kept.chain((0..200).map(other)).collect();
    append(&mut segment, &changed[changed.len() - 200..]);
    check_lookups(&segment, &changed);
}
