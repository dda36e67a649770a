//! Acknowledgements.

use super::*;

const INVALID_STATE: Option<Result<(), ErrorCode>> = Some(Err(ErrorCode::InvalidRecordState));
const INVALID_REQUEST: Option<Result<(), ErrorCode>> = Some(Err(ErrorCode::InvalidRequest));

#[test]
fn each_offset_can_have_its_own_type() {
    let mut scene = Scene::new(&[(0, 9)]);
    scene.fetch("a", 500);
    let types = [ACCEPT, ACCEPT, RELEASE, REJECT, 0, RELEASE];
    assert_eq!(scene.acknowledge("a", &[(0, 5, &types)]), Some(Ok(())));
    assert_eq!(scene.summary(), "2-2 free 1, 3-4 final 1, 5-5 free 1, 6-9 a 1");
    assert_eq!(scene.fetch("b", 500), [(2, 2, 2), (5, 5, 2)]);
    assert_eq!(scene.acknowledge("b", &[(2, 2, &[ACCEPT]), (5, 5, &[ACCEPT])]), Some(Ok(())));
    assert_eq!(scene.partition.start_offset(), Offset(6));
}

#[test]
fn records_of_other_members_cannot_be_acknowledged() {
    let mut scene = Scene::new(&[(0, 9), (10, 19)]);
    assert_eq!(scene.acknowledge("a", &[(0, 0, &[ACCEPT])]), INVALID_STATE, "no record is acquired");
    scene.fetch("a", 1);
    scene.fetch("b", 1);
    assert_eq!(scene.acknowledge("a", &[(5, 12, &[ACCEPT])]), INVALID_STATE);
    assert_eq!(scene.acknowledge("a", &[(20, 21, &[ACCEPT])]), INVALID_REQUEST);
    assert_eq!(scene.acknowledge("b", &[(15, 20, &[ACCEPT])]), INVALID_REQUEST);
    assert_eq!(scene.acknowledge("b", &[(10, 14, &[ACCEPT])]), Some(Ok(())));
    assert_eq!(scene.acknowledge("b", &[(10, 14, &[ACCEPT])]), INVALID_STATE, "that is done");
}

#[test]
fn one_invalid_acknowledgement_fails_all() {
    let mut scene = Scene::new(&[(0, 9)]);
    scene.fetch("a", 500);
    assert_eq!(
        scene.acknowledge("a", &[(0, 4, &[ACCEPT]), (4, 6, &[ACCEPT])]),
        INVALID_STATE,
        "4 comes twice"
    );
    assert_eq!(scene.acknowledge("a", &[(0, 4, &[ACCEPT]), (8, 12, &[ACCEPT])]), INVALID_REQUEST);
    assert_eq!(scene.summary(), "0-9 a 1");
}

#[test]
fn malformed_acknowledgements_are_refused() {
    let parse = |batches: &[(i64, i64, &[i8])], may_renew| {
        Acknowledgement::parse_all(batches.iter().copied(), may_renew).map(|parsed| parsed.len())
    };
    let refused = Err(ErrorCode::InvalidRequest);
    assert_eq!(parse(&[(0, 1, &[ACCEPT]), (2, 3, &[ACCEPT, REJECT])], false), Ok(2));
    assert_eq!(parse(&[(3, 2, &[ACCEPT])], false), refused);
    assert_eq!(parse(&[(5, 9, &[ACCEPT]), (0, 1, &[ACCEPT])], false), refused);
    assert_eq!(parse(&[(0, 1, &[])], false), refused);
    assert_eq!(parse(&[(0, 2, &[ACCEPT, ACCEPT])], false), refused);
    assert_eq!(parse(&[(0, 1, &[5])], true), refused);
    assert_eq!(parse(&[(0, 1, &[RENEW])], false), refused);
    assert_eq!(parse(&[(0, i64::MAX, &[RENEW])], true), Ok(1));
}

#[test]
fn renewal_extends_the_lock() {
    let mut scene = Scene::new(&[(0, 9)]);
    scene.fetch("a", 500);
    scene.now.0 += 20_000;
    assert_eq!(scene.acknowledge("a", &[(0, 4, &[RENEW])]), Some(Ok(())));
    scene.pass(20_000);
    assert_eq!(scene.summary(), "0-4 a 1, 5-9 free 1");
    scene.partition.limits.allows_renewal = false;
    assert_eq!(scene.acknowledge("a", &[(0, 4, &[RENEW])]), INVALID_STATE);
}

#[test]
fn record_is_archived_at_delivery_limit() {
    let mut scene = Scene::new(&[(0, 0)]);
    for attempt in 1..=5 {
        assert_eq!(scene.fetch("a", 1), [(0, 0, attempt)]);
        assert_eq!(scene.acknowledge("a", &[(0, 0, &[RELEASE])]), Some(Ok(())));
    }
    assert_eq!(scene.summary(), "at 1");
}

#[test]
fn gaps_may_be_acknowledged() {
    let mut scene = Scene::new(&[(0, 9), (20, 29)]);
    scene.fetch("a", 1);
    scene.fetch("a", 1);
    assert_eq!(scene.acknowledge("a", &[(0, 29, &[ACCEPT])]), Some(Ok(())));
    assert_eq!(scene.summary(), "at 30");
}
