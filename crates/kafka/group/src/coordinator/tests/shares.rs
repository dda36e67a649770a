//! Share groups (KIP-932).

use std::collections::BTreeSet;

use ottla_wire::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

use super::*;

/// A heartbeat of a member without changes.
fn beat(member: &str, epoch: i32) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: member.into(),
        member_epoch: epoch,
        ..ShareGroupHeartbeatRequest::default()
    }
}

fn join(member: &str) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest { subscribed_topic_names: Some(vec!["t".into()]), ..beat(member, 0) }
}

impl Scene {
    fn send_share_beat(&mut self, request: &ShareGroupHeartbeatRequest) -> ShareGroupHeartbeatResponse {
        let token = self.token();
        let context = RequestContext { api_version: 1, client_id: "client", client_host: "/127.0.0.1" };
        let now = self.now.into();
        let outcome = self.coordinator.handle_share_group_heartbeat(now, context, request, token);
        self.settle(outcome);
        match self.answer(token) {
            Some(Response::ShareGroupHeartbeat(response)) => response,
            other => panic!("{other:?}"),
        }
    }

    /// Sends heartbeats until the member has reached the group epoch; returns its partitions of `t`.
    fn share_of(&mut self, member: &str) -> BTreeSet<i32> {
        let epoch = |scene: &Self| scene.coordinator.share_group("g").unwrap().member(member).unwrap().epoch;
        for _ in 0..3 {
            let epoch = epoch(self);
            assert_eq!(self.send_share_beat(&beat(member, epoch)).error_code, 0);
            self.pass(1000);
        }
        let member = self.coordinator.share_group("g").unwrap().member(member).unwrap();
        member.assigned.get(&topic_id("t")).cloned().unwrap_or_default()
    }

    fn share_partitions(&mut self, ask: impl FnOnce(&mut GroupCoordinator, Token) -> Outcome) -> Response {
        let token = self.token();
        let outcome = ask(&mut self.coordinator, token);
        self.settle(outcome);
        self.answer(token).unwrap()
    }
}

fn sharing() -> Scene {
    let mut scene = Scene::new();
    scene.put_topic("t", 3);
    assert_eq!(scene.send_share_beat(&join("a")).error_code, 0);
    scene
}

#[test]
fn partitions_are_assigned_after_initialization() {
    let mut scene = sharing();
    assert_eq!(scene.share_of("a"), (0..3).collect());
    scene.send_share_beat(&join("b"));
    scene.send_share_beat(&join("c"));
    scene.send_share_beat(&join("d"));
    let shares = ["a", "b", "c", "d"].map(|member| scene.share_of(member));
    assert!(shares.iter().all(|share| !share.is_empty()), "{shares:?}");
    assert_eq!(shares.iter().flatten().copied().collect::<BTreeSet<i32>>(), (0..3).collect());
}

#[test]
fn failed_initialization_prevents_assignment() {
    let mut scene = Scene::new();
    scene.put_topic("t", 3);
    scene.share_coordinator = Err(ErrorCode::CoordinatorNotAvailable);
    scene.send_share_beat(&join("a"));
    assert_eq!(scene.share_of("a"), BTreeSet::new());
    scene.share_coordinator = Ok(());
    assert_eq!(scene.share_of("a"), (0..3).collect());
}

#[test]
fn new_partitions_are_assigned() {
    let mut scene = sharing();
    scene.share_of("a");
    scene.put_topic("t", 5);
    assert_eq!(scene.share_of("a"), (0..5).collect());
}

#[test]
fn expired_share_member_is_removed() {
    let mut scene = sharing();
    scene.append_error = Some(ErrorCode::NotEnoughReplicas);
    scene.pass(46_000);
    assert_eq!(scene.coordinator.share_group("g").unwrap().members().len(), 1, "that could not be written");
    scene.append_error = None;
    scene.pass(1000);
    assert!(scene.coordinator.share_group("g").unwrap().is_empty());
    assert_eq!(scene.send_share_beat(&beat("a", 2)).error_code, ErrorCode::UnknownMemberId.number());
}

#[test]
fn wrong_epochs_are_refused() {
    let mut scene = sharing();
    scene.share_of("a");
    let error = |scene: &mut Scene, request| ErrorCode::from(scene.send_share_beat(&request).error_code);
    assert_eq!(error(&mut scene, beat("a", 99)), ErrorCode::FencedMemberEpoch);
    assert_eq!(error(&mut scene, beat("a", -2)), ErrorCode::InvalidRequest);
    assert_eq!(error(&mut scene, beat("z", 1)), ErrorCode::UnknownMemberId);
    assert_eq!(error(&mut scene, beat("a", -1)), ErrorCode::None);
    assert!(scene.coordinator.share_group("g").unwrap().is_empty());
}

#[test]
fn reloaded_share_group_continues() {
    let mut scene = sharing();
    scene.share_of("a");
    let mut reloaded = scene.reload();
    assert_eq!(reloaded.share_of("a"), (0..3).collect());
}

#[test]
fn share_states_are_deleted_before_the_group() {
    let mut scene = sharing();
    scene.share_of("a");
    let delete =
        |core: &mut GroupCoordinator, token| core.handle_share_offsets_deletion(&"g".into(), None, token);
    let refused = Response::SharePartitions(Err(ErrorCode::NonEmptyGroup));
    assert_eq!(scene.share_partitions(delete), refused);
    scene.send_share_beat(&beat("a", -1));
    let Response::SharePartitions(Ok(found)) = scene.share_partitions(delete) else { panic!() };
    assert_eq!(found.partitions, [(topic_id("t"), (0..3).collect())].into());
    // The result is unknown, so the next attempt returns them again.
    let Response::SharePartitions(Ok(again)) = scene.share_partitions(delete) else { panic!() };
    assert_eq!(again.partitions, found.partitions);
    scene.share_partitions(|core, token| {
        core.handle_share_states_deleted(&"g".into(), &[topic_id("t")], token)
    });
    let deleted = scene.share_partitions(|core, token| core.handle_delete_groups(&["g".into()], token));
    assert!(matches!(deleted, Response::DeleteGroups(results) if results[0].error_code == 0));
    assert!(scene.coordinator.share_group("g").is_none());
}
