//! Acquiring records.

use super::*;

#[test]
fn no_two_members_get_the_same_records() {
    let mut scene = Scene::new(&[(0, 9), (10, 19)]);
    assert_eq!(scene.fetch("a", 5), [(0, 9, 1)], "a batch as a whole");
    assert_eq!(scene.fetch("b", 500), [(10, 19, 1)]);
    assert_eq!(scene.fetch("c", 500), []);
    assert_eq!(scene.summary(), "0-9 a 1, 10-19 b 1");
}

#[test]
fn exact_mode_splits_batches() {
    let mut scene = Scene::new(&[(0, 9), (10, 19)]);
    assert_eq!(scene.fetch_as(AcquireMode::ExactRecords, "a", 4), [(0, 3, 1)]);
    assert_eq!(scene.summary(), "0-3 a 1, 4-9 free 0");
    assert_eq!(scene.fetch_as(AcquireMode::ExactRecords, "b", 8), [(4, 9, 1), (10, 11, 1)]);
    assert_eq!(scene.fetch("c", 1), [(12, 19, 1)]);
}

#[test]
fn acquired_batches_respect_batch_size() {
    let log: Vec<(i64, i64)> = (0..4).map(|number| (number * 300, number * 300 + 299)).collect();
    let mut scene = Scene::new(&log);
    scene.partition.limits.partition_max_record_locks = 10_000;
    assert_eq!(scene.fetch("a", 5000), [(0, 599, 1), (600, 1199, 1)]);
}

#[test]
fn records_in_flight_are_limited() {
    let log: Vec<(i64, i64)> = (0..30).map(|number| (number * 10, number * 10 + 9)).collect();
    let mut scene = Scene::new(&log);
    assert_eq!(scene.fetch("a", 500), [(0, 199, 1)]);
    assert!(!scene.partition.can_acquire());
    assert_eq!(scene.fetch("b", 500), []);
    assert_eq!(scene.acknowledge("a", &[(50, 54, &[RELEASE])]), Some(Ok(())));
    assert!(scene.partition.can_acquire(), "what was released goes out all the same");
    assert_eq!(scene.fetch("b", 500), [(50, 54, 2)]);
    assert_eq!(scene.acknowledge("a", &[(0, 19, &[ACCEPT])]), Some(Ok(())));
    assert_eq!(scene.fetch("b", 500), [(200, 219, 1)]);
}

#[test]
fn offsets_without_records_are_skipped() {
    let mut scene = Scene::new(&[(5, 9), (20, 29)]);
    assert_eq!(scene.fetch("a", 1), [(5, 9, 1)]);
    assert_eq!(scene.partition.start_offset(), Offset(5));
    assert_eq!(scene.fetch("b", 1), [(20, 29, 1)]);
    assert_eq!(scene.summary(), "5-9 a 1, 10-19 absent 0, 20-29 b 1");
    assert_eq!(scene.acknowledge("a", &[(5, 9, &[ACCEPT])]), Some(Ok(())));
    assert_eq!(scene.partition.start_offset(), Offset(20));
}

#[test]
fn released_records_that_are_compacted_are_skipped() {
    let mut scene = Scene::new(&[(0, 9), (10, 19)]);
    assert_eq!(scene.fetch("a", 500), [(0, 19, 1)]);
    scene.release("a");
    scene.log = vec![(10, 19)];
    assert_eq!(scene.fetch("b", 500), [(10, 19, 2)]);
    assert_eq!(scene.partition.start_offset(), Offset(10));
}

#[test]
fn batches_shrink_with_each_failed_delivery() {
    let mut scene = Scene::new(&[(0, 99)]);
    assert_eq!(scene.fetch("a", 500), [(0, 99, 1)]);
    let next = |scene: &mut Scene| {
        scene.release("a");
        scene.fetch("a", 500)
    };
    assert_eq!(next(&mut scene), [(0, 99, 2)]);
    assert_eq!(next(&mut scene), [(0, 99, 3)]);
    assert_eq!(next(&mut scene), [(0, 49, 4)], "half of them");
    assert_eq!(next(&mut scene), [(0, 0, 5)], "for the last time");
    scene.release("a");
    assert_eq!(scene.partition.start_offset(), Offset(1), "given up");
    assert_eq!(scene.fetch("a", 500), [(1, 1, 5)]);
}

#[test]
fn suspicious_batch_is_delivered_alone() {
    let mut scene = Scene::stored(&[(0, 4), (5, 9), (10, 19)], Some(0), &[(0, 4, 0, 1), (5, 9, 0, 3)]);
    assert_eq!(scene.fetch("a", 500), [(0, 4, 2)]);
    assert_eq!(scene.fetch("a", 500), [(5, 6, 4)]);
    assert_eq!(scene.fetch("a", 500), [(7, 8, 4)]);
    assert_eq!(scene.fetch("a", 500), [(9, 9, 4)]);
    assert_eq!(scene.fetch("a", 500), [(10, 19, 1)]);
}

#[test]
fn aborted_batches_are_not_delivered() {
    let mut scene = Scene::new(&[(0, 4), (5, 9), (10, 14), (15, 19)]);
    let mut fetched = scene.fetched(0);
    fetched[0].is_aborted = true;
    fetched[2].is_aborted = true;
    let acquired = scene.acquire(AcquireMode::WholeBatches, "a", 500, &fetched);
    assert_eq!(acquired, [(5, 9, 1), (15, 19, 1)]);
    assert_eq!(scene.summary(), "5-9 a 1, 10-14 final 1, 15-19 a 1");
}

#[test]
fn records_below_log_start_are_not_delivered() {
    let mut scene = Scene::new(&[(0, 9), (10, 19)]);
    let fetched = scene.fetched(0);
    scene.partition.handle_log_start(Offset(15));
    assert_eq!(scene.acquire(AcquireMode::WholeBatches, "a", 500, &fetched[..1]), []);
    assert_eq!(scene.acquire(AcquireMode::WholeBatches, "a", 500, &fetched), [(15, 19, 1)]);
}

#[test]
fn log_start_drops_records_in_flight() {
    let mut scene = Scene::new(&[(0, 9), (10, 19)]);
    scene.fetch("a", 500);
    scene.partition.handle_log_start(Offset(5));
    assert_eq!(scene.summary(), "5-19 a 1");
    assert_eq!(
        scene.acknowledge("a", &[(0, 7, &[ACCEPT])]),
        Some(Ok(())),
        "below there is nothing to settle"
    );
    scene.partition.handle_log_start(Offset(3));
    scene.partition.handle_log_start(Offset(100));
    assert_eq!(scene.summary(), "at 100");
    assert_eq!(scene.partition.next_fetch_offset(), Offset(100));
}
