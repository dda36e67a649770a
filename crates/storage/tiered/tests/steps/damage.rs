//! Objects and segments that are damaged, short or missing.

use std::path::Path;
use std::sync::Arc;

use ottla_io::sim::{Corruption, Failure, Fault, FaultRule, Operation};
use ottla_tiered::{Copier, Format, Layout, Objects as _, SegmentState, Tier as _};

use crate::rig::{Rig, SEGMENT_FILE, run};

fn plain() -> Layout {
    Layout::plain(String::new())
}

fn compressed() -> Layout {
    Layout { compresses: true, chunk_bytes: 15_000, ..plain() }
}

/// Changes an object. Returns what restores it.
fn damage<'a>(rig: &'a Rig, suffix: &str, change: impl FnOnce(&mut Vec<u8>)) -> impl FnOnce() + 'a {
    let (key, sound) = rig.object(suffix);
    let mut bytes = sound.to_vec();
    change(&mut bytes);
    rig.objects.borrow_mut().insert(key.clone(), bytes.into());
    move || drop(rig.objects.borrow_mut().insert(key, sound))
}

/// Checks that a consumer gets to an offset, and then an error with object and remedy.
#[track_caller]
fn assert_stops_at(rig: &Rig, offset: i64) {
    let (reached, error) = rig.consume(0);
    let error = error.expect("fails");
    assert_eq!(reached, offset, "{error}");
    let id = rig.segments().iter().next().expect("is copied").id.to_string();
    for part in ["offsets 0 to 5 of orders-0", &id, "below offset 6 with ottla delete-records"] {
        assert!(error.contains(part), "{error}");
    }
}

#[track_caller]
fn assert_recovers(rig: &Rig) {
    rig.pass(30_000);
    // The first attempt still reports the last failure.
    rig.consume(0);
    assert_eq!(rig.consume(0), (6, None));
}

#[test]
fn each_piece_of_a_sound_segment_is_fetched_once() {
    for layout in [plain(), compressed(), Layout { format: Format::KafkaTests, ..plain() }] {
        let rig = Rig::copied(layout);
        assert_eq!([rig.consume(0), rig.consume(3)], [(6, None), (6, None)]);
        assert_eq!(rig.downloads.get(), 1 + 4);
    }
}

#[test]
fn batches_before_a_damaged_one_stay_readable() {
    // The batch at offset 4: its offset, length, format version, checksum and value.
    for position in [0, 9, 11, 16, 18, 90].map(|position| 40_000 + position) {
        let rig = Rig::copied(plain());
        let restore = damage(&rig, ".log", |bytes| bytes[position] ^= 0x10);
        assert_stops_at(&rig, 4);
        assert_stops_at(&rig, 4);
        restore();
        assert_recovers(&rig);
    }
}

#[test]
fn piece_that_was_damaged_on_its_way_is_fetched_once_more() {
    let rig = Rig::copied(plain());
    let restore = damage(&rig, ".log", |bytes| bytes[19_000] ^= 1);
    while rig.downloads.get() < 1 + 2 {
        assert!(rig.attempt(1).is_err());
    }
    restore();
    assert_eq!(rig.consume(0), (6, None));
    assert!(rig.downloads.get() > 1 + 4);
}

#[test]
fn short_object_is_named() {
    for (len, offset) in [(30_000, 3), (37_000, 3), (59_999, 4)] {
        let rig = Rig::copied(plain());
        let restore = damage(&rig, ".log", |bytes| bytes.truncate(len));
        assert_stops_at(&rig, offset);
        restore();
        assert_recovers(&rig);
    }
}

#[test]
fn short_compressed_object_is_named() {
    let rig = Rig::copied(compressed());
    let restore = damage(&rig, ".log", |bytes| bytes.truncate(bytes.len() - 1));
    assert_stops_at(&rig, 4);
    restore();
    assert_recovers(&rig);
}

#[test]
fn short_manifest_or_indexes_are_named() {
    for suffix in ["rsm-manifest", "indexes"] {
        let rig = Rig::copied(plain());
        let restore = damage(&rig, suffix, |bytes| bytes.truncate(20));
        assert_stops_at(&rig, 0);
        restore();
        assert_recovers(&rig);
    }
}

#[test]
fn missing_object_is_named() {
    for suffix in [".log", "rsm-manifest", "indexes"] {
        let rig = Rig::copied(plain());
        let (key, bytes) = rig.object(suffix);
        rig.objects.borrow_mut().remove(&key);
        assert_stops_at(&rig, 0);
        let downloads = rig.downloads.get();
        assert!(rig.consume(0).1.unwrap().contains(&key));
        assert_eq!(rig.downloads.get(), downloads, "the store is not asked again at once");
        rig.objects.borrow_mut().insert(key, bytes);
        assert_recovers(&rig);
    }
}

#[test]
fn copy_that_was_deleted_as_abandoned_begins_under_a_new_id() {
    let (rig, mut copier) = (Rig::new(plain()), Copier::default());
    rig.disk.add_fault(FaultRule::always(Operation::Read, ".log", Fault::Fail(Failure::InputOutput)));
    run(copier.copy_next(&rig)).unwrap_err();
    rig.disk.clear_faults();
    let abandoned = Arc::clone(rig.segments().iter().next().unwrap());
    rig.pass(rig.settings().abandoned_copy_ms);
    let deletion = [SegmentState::DeleteStarted, SegmentState::DeleteFinished]
        .map(|state| abandoned.update(state, 2, rig.now()));
    run(rig.write(deletion.to_vec())).unwrap();
    assert_eq!(run(copier.copy_next(&rig)), Ok(Some(60_000)));
    assert_eq!((rig.segments().len(), rig.segments().get(abandoned.id)), (1, None));
}

#[test]
fn damaged_local_segment_is_not_copied() {
    for layout in [plain(), compressed()] {
        let (rig, mut copier) = (Rig::new(layout), Copier::default());
        rig.disk.corrupt(Path::new(SEGMENT_FILE), 40_070..40_080, Corruption::FlipBit).unwrap();
        for _ in 0..2 {
            let error = run(copier.copy_next(&rig)).unwrap_err().to_string();
            assert!(
                error.contains("segment at offset 0") && error.contains("batch at byte 40000"),
                "{error}"
            );
        }
        assert_eq!((rig.segments().len(), rig.segments().count(SegmentState::CopyStarted)), (1, 1));
        assert!(rig.objects.borrow().is_empty());
        assert_eq!(rig.log.borrow_mut().delete_old_segments(rig.now()).unwrap(), 0);
    }
}
