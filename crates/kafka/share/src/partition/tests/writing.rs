//! Writes to the share coordinator and their failures.

use super::*;

#[test]
fn write_contains_only_changed_states() {
    let mut scene = Scene::new(&[(0, 9)]);
    scene.fetch("a", 500);
    scene.answers = None;
    scene.acknowledge("a", &[(0, 3, &[ACCEPT]), (5, 6, &[RELEASE])]);
    let batch = |first: i64, last: i64, delivery_state| StateBatch {
        first_offset: Offset(first),
        last_offset: Offset(last),
        delivery_state,
        delivery_count: 1,
    };
    let write = StateWrite {
        number: 0,
        state_epoch: 3,
        leader_epoch: LeaderEpoch(7),
        start_offset: Offset(0),
        delivery_complete_count: 4,
        batches: vec![batch(0, 3, 2), batch(5, 6, 0)],
    };
    assert_eq!(scene.writes, [write]);
}

#[test]
fn only_one_write_is_in_flight() {
    let mut scene = Scene::new(&[(0, 9)]);
    scene.fetch("a", 500);
    scene.answers = None;
    assert_eq!(scene.acknowledge("a", &[(0, 0, &[ACCEPT])]), None);
    assert_eq!(scene.acknowledge("a", &[(1, 1, &[ACCEPT])]), None);
    assert_eq!(scene.acknowledge("a", &[(2, 2, &[REJECT])]), None);
    assert_eq!(scene.writes.len(), 1);
    scene.answer(Ok(()));
    assert_eq!(scene.reply_to(Token(1)), Some(Ok(())));
    assert_eq!(scene.reply_to(Token(2)), None);
    let [write] = &scene.writes[..] else { panic!("{:?}", scene.writes) };
    assert_eq!((write.start_offset, write.delivery_complete_count, write.batches.len()), (Offset(1), 2, 2));
    scene.answer(Ok(()));
    assert_eq!([scene.reply_to(Token(2)), scene.reply_to(Token(3))], [Some(Ok(())); 2]);
    assert_eq!(scene.summary(), "3-9 a 1");
}

#[test]
fn failed_write_returns_records_to_member() {
    let mut scene = Scene::new(&[(0, 9)]);
    scene.fetch("a", 500);
    scene.answers = Some(Err(ErrorCode::NotCoordinator));
    let result = scene.acknowledge("a", &[(0, 9, &[ACCEPT])]);
    assert_eq!(result, Some(Err(ErrorCode::CoordinatorNotAvailable)));
    assert_eq!(scene.summary(), "0-9 a 1");
    scene.answers = Some(Ok(()));
    assert_eq!(scene.acknowledge("a", &[(0, 9, &[ACCEPT])]), Some(Ok(())));
}

#[test]
fn fencing_error_closes_partition() {
    for (error, response) in [
        (ErrorCode::FencedLeaderEpoch, ErrorCode::NotLeaderOrFollower),
        (ErrorCode::FencedStateEpoch, ErrorCode::NotLeaderOrFollower),
        (ErrorCode::UnknownTopicOrPartition, ErrorCode::UnknownTopicOrPartition),
    ] {
        let mut scene = Scene::new(&[(0, 9)]);
        scene.fetch("a", 500);
        scene.answers = None;
        scene.acknowledge("a", &[(0, 4, &[ACCEPT])]);
        scene.acknowledge("a", &[(5, 9, &[ACCEPT])]);
        let outcome = scene.partition.handle_written(scene.now, 0, Err(error));
        assert!(outcome.is_fenced);
        assert_eq!(outcome.replies, [Reply { token: Token(1), response: Err(response) }]);
        let rest = scene.partition.close(ErrorCode::NotLeaderOrFollower);
        assert_eq!(rest, [Reply { token: Token(2), response: Err(ErrorCode::NotLeaderOrFollower) }]);
    }
}

#[test]
fn result_of_an_old_write_is_ignored() {
    let mut scene = Scene::new(&[(0, 9)]);
    scene.fetch("a", 500);
    scene.acknowledge("a", &[(0, 4, &[ACCEPT])]);
    scene.answers = None;
    scene.acknowledge("a", &[(5, 6, &[ACCEPT])]);
    let outcome = scene.partition.handle_written(scene.now, 0, Err(ErrorCode::NotCoordinator));
    assert!(outcome.replies.is_empty() && outcome.write.is_none());
    assert_eq!(scene.summary(), "5-6 Acknowledged? 1, 7-9 a 1");
}
