//! New leaders that continue from the stored state.

use super::*;

#[test]
fn gaps_in_stored_state_are_delivered_again() {
    let mut scene = Scene::stored(&[(0, 9), (10, 19), (20, 29)], Some(3), &[(10, 19, 2, 1)]);
    assert_eq!(scene.summary(), "3-9 unknown 0, 10-19 final 1");
    assert_eq!(scene.fetch("a", 1), [(3, 9, 1)]);
    assert_eq!(scene.fetch("b", 500), [(20, 29, 1)]);
    scene.acknowledge("a", &[(3, 9, &[ACCEPT])]);
    assert_eq!(scene.partition.start_offset(), Offset(20));
}

#[test]
fn one_fetch_fills_all_gaps() {
    let batches = [(2, 2, 2, 1), (5, 6, 0, 3), (9, 9, 4, 1)];
    let mut scene = Scene::stored(&[(0, 14)], Some(0), &batches);
    assert_eq!(scene.fetch("a", 500), [(0, 1, 1), (3, 4, 1)], "what was tried often comes alone");
    assert_eq!(scene.fetch("a", 500), [(5, 5, 4)]);
    assert_eq!(scene.fetch("a", 500), [(6, 6, 4)]);
    assert_eq!(scene.fetch("a", 500), [(7, 8, 1), (10, 14, 1)]);
}

#[test]
fn compacted_gap_is_skipped() {
    let mut scene = Scene::stored(&[(8, 9), (10, 19)], Some(0), &[(10, 19, 2, 1)]);
    assert_eq!(scene.fetch("a", 500), [(8, 9, 1)]);
    assert_eq!(scene.partition.start_offset(), Offset(8));
}

#[test]
fn start_offset_skips_settled_state() {
    let scene = Scene::stored(&[], Some(0), &[(0, 9, 2, 1), (10, 11, 4, 5), (12, 14, 0, 1)]);
    assert_eq!(scene.summary(), "12-14 free 1");
    let scene = Scene::stored(&[], Some(5), &[(0, 9, 2, 1)]);
    assert_eq!(scene.summary(), "at 10");
}

#[test]
fn first_acquisition_stores_start_offset() {
    let mut scene = Scene::stored(&[(0, 9)], None, &[]);
    scene.answers = None;
    assert!(scene.writes.is_empty());
    scene.fetch("a", 500);
    let [write] = &scene.writes[..] else { panic!("{:?}", scene.writes) };
    assert_eq!((write.start_offset, write.batches.len()), (Offset(0), 0));
    scene.answer(Ok(()));
    scene.log.push((10, 19));
    scene.fetch("a", 500);
    assert!(scene.writes.is_empty(), "that is known now");
}
