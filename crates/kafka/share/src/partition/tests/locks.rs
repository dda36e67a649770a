//! Expired and released locks.

use super::*;

#[test]
fn expired_lock_frees_records() {
    let mut scene = Scene::new(&[(0, 9), (10, 19)]);
    scene.fetch("a", 1);
    scene.pass(10_000);
    scene.fetch("b", 1);
    scene.pass(19_999);
    assert_eq!(scene.summary(), "0-9 a 1, 10-19 b 1");
    scene.pass(1);
    assert_eq!(scene.summary(), "0-9 free 1, 10-19 b 1");
    assert_eq!(scene.partition.poll_timeout(), Some(Timestamp(41_000)));
    assert_eq!(scene.fetch("b", 500), [(0, 9, 2)]);
}

#[test]
fn expired_lock_frees_records_before_it_is_stored() {
    let mut scene = Scene::new(&[(0, 9)]);
    scene.fetch("a", 1);
    scene.answers = None;
    scene.pass(30_000);
    assert_eq!(scene.writes.len(), 1);
    assert_eq!(scene.fetch("b", 500), [(0, 9, 2)]);
    scene.answer(Err(ErrorCode::CoordinatorNotAvailable));
    assert_eq!(scene.summary(), "0-9 b 2", "whether it is stored makes no difference");
}

#[test]
fn lock_expired_during_failed_write_frees_records() {
    let mut scene = Scene::new(&[(0, 9)]);
    scene.fetch("a", 500);
    scene.answers = None;
    assert_eq!(scene.acknowledge("a", &[(0, 4, &[ACCEPT])]), None);
    scene.pass(40_000);
    assert_eq!(scene.summary(), "0-4 Acknowledged? 1, 5-9 free 1", "what is being written is not handed out");
    scene.answer(Err(ErrorCode::CoordinatorNotAvailable));
    assert_eq!(scene.reply_to(Token(1)), Some(Err(ErrorCode::CoordinatorNotAvailable)));
    assert_eq!(scene.summary(), "0-9 free 1");
}

#[test]
fn closed_session_frees_records_of_its_member() {
    let mut scene = Scene::new(&[(0, 9), (10, 19)]);
    scene.fetch("a", 1);
    scene.fetch("b", 1);
    scene.acknowledge("a", &[(3, 3, &[ACCEPT])]);
    scene.release("a");
    assert_eq!(scene.summary(), "0-2 free 1, 3-3 final 1, 4-9 free 1, 10-19 b 1");
}
