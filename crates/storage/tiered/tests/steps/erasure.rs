//! Erasure of records in remote segments.

use std::sync::Arc;

use ottla_log::config::{LogConfig, TierConfig, Tiering};
use ottla_record::Batches;
use ottla_tiered::{Copier, Format, Layout, SegmentState, Tier as _, TierError, Unavailable, erase, expire};

use crate::rig::{Rig, batch, run};

fn plain() -> Layout {
    Layout::plain(String::new())
}

/// The offsets of the records that a consumer gets from `start` on. Each has its own bytes.
fn offsets_from(rig: &Rig, start: i64) -> Vec<i64> {
    let (mut next, mut offsets) = (start, Vec::new());
    for _ in 0..100 {
        let bytes = match rig.attempt(next) {
            Err(Unavailable::Pending) => continue,
            read => read.expect("is readable"),
        };
        for read in Batches::new(&bytes).flatten() {
            next = read.next_offset().0;
            if read.records_count > 0 {
                assert_eq!(read.as_bytes(), batch(read.base_offset.0));
                offsets.push(read.base_offset.0);
            }
        }
        if next == 6 {
            return offsets;
        }
    }
    panic!("the consumer waits for ever at offset {next}")
}

#[test]
fn segment_that_left_the_disk_is_replaced_in_each_format() {
    let compressed = Layout { compresses: true, chunk_bytes: 15_000, ..plain() };
    for layout in [plain(), compressed, Layout { format: Format::KafkaTests, ..plain() }] {
        let rig = Rig::copied(layout);
        assert_eq!(rig.consume(0), (6, None));
        let (old, _) = rig.object(".log");
        rig.order(&[1, 2]);
        assert_eq!(rig.progress(), "the leader is rewriting the remote segments");
        run(erase(&rig)).unwrap();
        assert!(rig.progress().contains("ottla.remote.delete.delay.ms"));
        assert_eq!(run(expire(&rig)).unwrap().segments, 1);
        assert!(
            rig.progress().contains("the local cache still contains parts")
                && !rig.objects.borrow().contains_key(&old)
        );
        rig.trim();
        assert_eq!((rig.progress().as_str(), rig.cached_files()), ("done", 0));
        assert_eq!([offsets_from(&rig, 0), offsets_from(&rig, 4)], [vec![0, 3, 4, 5], vec![4, 5]]);
    }
}

#[test]
fn indexes_are_those_that_a_log_writes() {
    let rig = Rig::copied(plain());
    let (_, before) = rig.object("indexes");
    // No record has this epoch, so the batches stay as they are.
    rig.order_in_epoch(&[1], 9);
    run(erase(&rig)).and_then(|()| run(expire(&rig))).unwrap();
    assert_eq!(rig.object("indexes").1, before);
    assert_eq!(rig.consume(0), (6, None));
}

#[test]
fn each_order_costs_one_copy() {
    let rig = Rig::copied(plain());
    for (offset, copies) in [(1, 2), (1, 2), (6, 2), (5, 3)] {
        rig.order(&[offset]);
        run(erase(&rig)).unwrap();
        assert_eq!(rig.segments().len(), copies);
    }
    assert_eq!(offsets_from(&rig, 0), [0, 2, 3, 4]);
}

#[test]
fn order_during_the_upload_keeps_the_old_copy() {
    let rig = Rig::copied(plain());
    rig.order(&[1]);
    rig.late_order.set(Some(4));
    run(erase(&rig)).unwrap();
    assert_eq!(offsets_from(&rig, 0), [0, 1, 2, 3, 4, 5]);
    run(erase(&rig)).unwrap();
    assert_eq!(offsets_from(&rig, 0), [0, 2, 3, 5]);
}

#[test]
fn first_copy_lacks_the_records_that_the_disk_still_has() {
    let rig = Rig::new(plain());
    rig.order(&[0, 1, 2, 3, 4]);
    let size = run(Copier::default().copy_next(&rig)).unwrap();
    assert_eq!((size, rig.progress().as_str()), (Some(10_000 + 5 * 61), "done"));
}

#[test]
fn damaged_copy_is_named_and_stays() {
    let rig = Rig::copied(plain());
    let (key, sound) = rig.object(".log");
    let mut bytes = sound.to_vec();
    bytes[40_090] ^= 1;
    rig.objects.borrow_mut().insert(key, bytes.into());
    rig.order(&[1]);
    let Err(TierError::Missing(cause)) = run(erase(&rig)) else { panic!("the damage went unnoticed") };
    assert!(cause.contains("below offset 6 with ottla delete-records"), "{cause}");
    assert_eq!((rig.segments().len(), rig.segments().count(SegmentState::CopyFinished)), (1, 1));
}

#[test]
fn tier_that_is_read_only_or_off_names_its_key() {
    let rig = Rig::copied(plain());
    rig.order(&[1]);
    let config = LogConfig::clone(rig.log.borrow().config());
    let read_only = Tiering::On(TierConfig { copies: false, ..*config.tiering.copying().unwrap() });
    for (tiering, key) in [
        (read_only, "copy.disable=false"),
        (Tiering::Off { deletes_remote: false }, "delete.on.disable=true"),
    ] {
        rig.log.borrow_mut().set_config(Arc::new(LogConfig { tiering, ..config.clone() }));
        run(erase(&rig)).unwrap();
        assert!(rig.progress().starts_with("failed: ") && rig.progress().contains(key), "{}", rig.progress());
        assert_eq!(rig.segments().len(), 1);
    }
}
