//! Writing markers, and failures.

use ottla_record::TransactionResult;

use super::*;
use crate::MarkersId;

const WRITTEN: MarkerOutcome = MarkerOutcome::Answered(ErrorCode::None);

/// A transaction with three partitions that is being committed.
fn committing() -> (Scene, Producer) {
    let mut scene = Scene::v1();
    let producer = scene.init("t");
    for (topic, partition) in [("a", 0), ("a", 1), ("b", 0)] {
        scene.add("t", producer, topic, partition);
    }
    scene.marks_at_once = false;
    scene.end("t", producer, true).unwrap();
    (scene, producer)
}

impl Scene {
    fn answer_marker(&mut self, id: MarkersId, topic: &str, partition: i32, outcome: MarkerOutcome) {
        let results = [marker_result((&topic.into(), partition), outcome)];
        let outcome = self.coordinator.handle_markers_written(self.now.into(), id, &results);
        self.settle(outcome);
    }
}

#[test]
fn transaction_completes_after_last_marker() {
    let (mut scene, producer) = committing();
    let markers = scene.markers.pop_front().unwrap();
    assert_eq!(markers.partitions.iter().collect::<Vec<_>>().len(), 3);
    assert_eq!((markers.producer_id, markers.producer_epoch), (producer.id, producer.epoch));
    assert_eq!((markers.result, markers.coordinator_epoch), (TransactionResult::Commit, COORDINATOR_EPOCH));
    assert_eq!(markers.transactional_id, "t");
    scene.answer_marker(markers.id, "b", 0, WRITTEN);
    scene.answer_marker(markers.id, "b", 0, WRITTEN);
    scene.answer_marker(markers.id, "c", 0, WRITTEN);
    scene.answer_marker(markers.id, "a", 1, WRITTEN);
    assert_eq!(scene.state("t"), "PrepareCommit 1000/0 1");
    scene.answer_marker(markers.id, "a", 0, WRITTEN);
    assert_eq!(scene.state("t"), "CompleteCommit 1000/0 0");
    scene.answer_marker(markers.id, "a", 0, WRITTEN);
}

#[test]
fn only_failed_markers_are_retried() {
    for outcome in [
        MarkerOutcome::Unreachable,
        MarkerOutcome::Answered(ErrorCode::NotLeaderOrFollower),
        MarkerOutcome::Answered(ErrorCode::UnknownTopicOrPartition),
        MarkerOutcome::Answered(ErrorCode::NotEnoughReplicas),
        MarkerOutcome::Answered(ErrorCode::NotEnoughReplicasAfterAppend),
        MarkerOutcome::Answered(ErrorCode::RequestTimedOut),
        MarkerOutcome::Answered(ErrorCode::KafkaStorageError),
        MarkerOutcome::Answered(ErrorCode::UnknownServerError),
    ] {
        let (mut scene, _) = committing();
        let markers = scene.markers.pop_front().unwrap();
        scene.answer_marker(markers.id, "b", 0, outcome);
        assert_eq!(scene.markers.len(), 0, "not at once");
        scene.pass(49);
        scene.answer_marker(markers.id, "a", 0, WRITTEN);
        assert_eq!(scene.markers.len(), 0, "{outcome:?}");
        scene.pass(1);
        let again = scene.markers.pop_front().unwrap();
        assert_eq!(again.partitions.iter().collect::<Vec<_>>(), [(&"b".into(), 0)]);
        // A late result of the first attempt still counts for another partition.
        scene.answer_marker(markers.id, "a", 1, WRITTEN);
        assert_eq!(scene.state("t"), "PrepareCommit 1000/0 1");
        scene.answer_marker(markers.id, "b", 0, WRITTEN);
        assert_eq!(scene.state("t"), "PrepareCommit 1000/0 1", "that one had been answered");
        scene.answer_marker(again.id, "b", 0, WRITTEN);
        assert_eq!(scene.state("t"), "CompleteCommit 1000/0 0");
    }
}

#[test]
fn retries_back_off() {
    let (mut scene, _) = committing();
    for backoff_ms in [50, 100, 200, 400, 800, 1600, 1600] {
        scene.mark(MarkerOutcome::Unreachable);
        scene.pass(backoff_ms - 1);
        assert_eq!(scene.markers.len(), 0, "before {backoff_ms} ms");
        scene.pass(1);
    }
    scene.mark(WRITTEN);
    assert_eq!(scene.state("t"), "CompleteCommit 1000/0 0");
}

#[test]
fn partitions_without_markers_are_skipped() {
    for outcome in [
        MarkerOutcome::Gone,
        MarkerOutcome::Answered(ErrorCode::UnsupportedForMessageFormat),
        MarkerOutcome::Answered(ErrorCode::UnsupportedVersion),
    ] {
        let (mut scene, _) = committing();
        scene.mark(outcome);
        assert_eq!(scene.state("t"), "CompleteCommit 1000/0 0", "{outcome:?}");
    }
}

#[test]
fn topic_can_be_deleted_during_retries() {
    let (mut scene, _) = committing();
    scene.mark(MarkerOutcome::Answered(ErrorCode::UnknownTopicOrPartition));
    scene.pass(50);
    scene.mark(MarkerOutcome::Gone);
    assert_eq!(scene.state("t"), "CompleteCommit 1000/0 0");
}

#[test]
fn fenced_coordinator_leaves_transaction_to_successor() {
    for error in [ErrorCode::InvalidProducerEpoch, ErrorCode::TransactionCoordinatorFenced] {
        let (mut scene, producer) = committing();
        let markers = scene.markers.pop_front().unwrap();
        scene.answer_marker(markers.id, "a", 0, MarkerOutcome::Unreachable);
        scene.answer_marker(markers.id, "a", 1, MarkerOutcome::Answered(error));
        scene.answer_marker(markers.id, "b", 0, WRITTEN);
        scene.pass(3_600_000);
        assert_eq!((scene.state("t").as_str(), scene.markers.len()), ("PrepareCommit 1000/0 2", 0));
        assert_eq!(scene.end("t", producer, true), Err(ErrorCode::ConcurrentTransactions));
        let mut successor = scene.reload();
        successor.marks_at_once = true;
        successor.finish_loading();
        assert_eq!(successor.state("t"), "CompleteCommit 1000/0 0");
    }
}

#[test]
fn completion_record_is_retried() {
    let (mut scene, producer) = committing();
    scene.commits_at_once = false;
    scene.mark(WRITTEN);
    assert_eq!((scene.state("t").as_str(), scene.uncommitted.len()), ("PrepareCommit 1000/0 0", 1));
    scene.fail(ErrorCode::NotEnoughReplicas);
    assert_eq!(scene.add("t", producer, "a", 0), ErrorCode::ConcurrentTransactions);
    scene.append_error = Some(ErrorCode::NotEnoughReplicas);
    scene.pass(1000);
    scene.append_error = None;
    scene.pass(1600);
    scene.commit();
    assert_eq!(scene.state("t"), "CompleteCommit 1000/0 0");
}
