//! Transactions that time out, and transactional ids that expire.

use super::*;

#[test]
fn timed_out_transaction_is_aborted() {
    for version in [TransactionVersion::V0, TransactionVersion::V1, TransactionVersion::V2] {
        let mut scene = Scene::new(version);
        let producer = scene.init("t");
        scene.pass(5_000);
        scene.add("t", producer, "a", 0);
        scene.pass(i64::from(TIMEOUT_MS));
        assert_eq!(scene.state("t"), "Ongoing 1000/0 1", "it is looked at every ten seconds");
        scene.pass(SCAN_MS);
        assert_eq!(scene.state("t"), "CompleteAbort 1000/1 0", "{version:?}");
        match version.raises_epoch() {
            // To the client it looks as if it had aborted the transaction itself.
            true => assert_eq!(scene.end("t", producer, true), Err(ErrorCode::InvalidTxnState)),
            false => assert_eq!(scene.end("t", producer, true), Err(ErrorCode::ProducerFenced)),
        }
        assert_eq!(scene.add("t", producer, "a", 0), ErrorCode::ProducerFenced);
        assert_eq!(scene.init("t").epoch, 2);
    }
}

#[test]
fn timeout_starts_with_first_partition() {
    let mut scene = Scene::v2();
    let producer = scene.init("t");
    scene.add("t", producer, "a", 0);
    scene.pass(i64::from(TIMEOUT_MS) - SCAN_MS);
    scene.add("t", producer, "a", 1);
    scene.pass(2 * SCAN_MS);
    assert_eq!(scene.state("t"), "CompleteAbort 1000/1 0");
}

#[test]
fn prepared_transaction_does_not_time_out() {
    let mut scene = Scene::v2();
    let producer = scene.init("t");
    scene.add("t", producer, "a", 0);
    scene.marks_at_once = false;
    scene.end("t", producer, true).unwrap();
    scene.pass(3 * i64::from(TIMEOUT_MS));
    assert_eq!(scene.state("t"), "PrepareCommit 1000/1 1");
    scene.mark(MarkerOutcome::Answered(ErrorCode::None));
    scene.pass(3 * i64::from(TIMEOUT_MS));
    assert_eq!(scene.state("t"), "CompleteCommit 1000/1 0");
}

#[test]
fn failed_abort_is_retried_with_the_same_epoch() {
    for version in [TransactionVersion::V1, TransactionVersion::V2] {
        let mut scene = Scene::new(version);
        let producer = scene.init("t");
        scene.add("t", producer, "a", 0);
        scene.append_error = Some(ErrorCode::NotEnoughReplicas);
        scene.pass(10 * i64::from(TIMEOUT_MS));
        assert_eq!(scene.state("t"), "Ongoing 1000/0 1");
        scene.append_error = None;
        scene.pass(SCAN_MS);
        assert_eq!(scene.state("t"), "CompleteAbort 1000/1 0", "{version:?}");
    }
}

#[test]
fn all_timed_out_transactions_are_aborted() {
    let mut scene = Scene::v2();
    for number in 0..1100 {
        let id = format!("t{number}");
        let producer = scene.init(&id);
        scene.add(&id, producer, "a", 0);
    }
    scene.pass(i64::from(TIMEOUT_MS) + SCAN_MS);
    let aborted = scene.coordinator.transactions().filter(|(_, metadata)| metadata.state.is_idle()).count();
    assert_eq!(aborted, 1100);
}

#[test]
fn unused_transactional_id_expires() {
    let mut scene = Scene::without_timeouts(TransactionVersion::V2);
    let producer = scene.init("idle");
    let open = scene.init("open");
    scene.add("open", open, "a", 0);
    scene.pass(7 * DAY_MS - 1);
    assert_ne!(scene.state("idle"), "none");
    scene.pass(3_600_000);
    assert_eq!(scene.state("idle"), "none");
    assert_eq!(scene.add("idle", producer, "a", 0), ErrorCode::InvalidProducerIdMapping);
    assert!(scene.log.last().unwrap().is_tombstone());
    assert_eq!(scene.state("open"), "Ongoing 1001/0 1", "it has a transaction");
    scene.end("open", open, true).unwrap();
    scene.pass(7 * DAY_MS + 3_600_000);
    assert_eq!(scene.state("open"), "none");
}

#[test]
fn failed_deletion_is_retried() {
    let mut scene = Scene::without_timeouts(TransactionVersion::V2);
    let producer = scene.init("t");
    scene.pass(7 * DAY_MS - 3_600_000);
    scene.commits_at_once = false;
    scene.pass(2 * 3_600_000);
    assert_eq!(scene.uncommitted.len(), 1);
    assert_eq!(scene.add("t", producer, "a", 0), ErrorCode::ConcurrentTransactions);
    scene.fail(ErrorCode::NotEnoughReplicas);
    assert_eq!(scene.state("t"), "Empty 1000/0 0");
    scene.commits_at_once = true;
    scene.pass(3_600_000);
    assert_eq!(scene.state("t"), "none");
}

#[test]
fn deletions_are_split_into_batches() {
    let mut scene = Scene::v2();
    let long = "x".repeat(10_000);
    for number in 0..5 {
        scene.init(&format!("{long}{number}"));
    }
    for number in 0..100 {
        scene.init(&format!("short{number}"));
    }
    scene.now = Timestamp(scene.now.0 + 8 * DAY_MS);
    let outcome = scene.coordinator.handle_timeout(scene.now.into());
    let sizes: Vec<usize> = outcome.writes.iter().map(|write| write.records.len()).collect();
    assert_eq!(sizes, [101, 1, 1, 1, 1]);
    scene.settle(outcome);
    assert_eq!(scene.coordinator.transactions().count(), 0);
}

#[test]
fn abort_waits_for_a_producer_id() {
    let mut scene = Scene::v2();
    let producer = scene.init("t");
    scene.add("t", producer, "a", 0);
    let mut scene = scene.reload();
    let mut record = scene.log.last().unwrap().clone();
    let (ottla_wire::transaction::TransactionValue::TransactionLog(value), _) =
        record.value.as_mut().unwrap();
    value.producer_epoch = i16::MAX - 1;
    scene.load(99, &record);
    scene.finish_loading();
    scene.gives_ids_at_once = false;
    scene.pass(10 * i64::from(TIMEOUT_MS));
    assert_eq!((scene.ids_wanted, scene.state("t").as_str()), (1, "Ongoing 1000/32766 1"));
    scene.give_id();
    scene.pass(SCAN_MS);
    assert_eq!(scene.state("t"), "CompleteAbort 1001/0 0");
}
