//! Consumer groups (KIP-848).

use ottla_wire::api::consumer_group_heartbeat::RequestTopicPartitions;
use ottla_wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

use super::*;
use crate::{ConsumerGroupState, MemberState};

pub(super) const EPOCH_VERSION: i16 = 1;

/// A heartbeat of a member without changes.
pub(super) fn beat(member: &str, epoch: i32) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: member.into(),
        member_epoch: epoch,
        ..ConsumerGroupHeartbeatRequest::default()
    }
}

/// A heartbeat of a member that joins with these topics.
pub(super) fn join(member: &str, topics: &[&str]) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        rebalance_timeout_ms: REBALANCE_MS,
        subscribed_topic_names: Some(topics.iter().copied().map(KafkaString::from).collect()),
        topic_partitions: Some(Vec::new()),
        ..beat(member, 0)
    }
}

/// A heartbeat of a member that owns these partitions of the topic `t`.
pub(super) fn with(member: &str, epoch: i32, partitions: &[i32]) -> ConsumerGroupHeartbeatRequest {
    let partitions = RequestTopicPartitions {
        topic_id: topic_id("t"),
        partitions: partitions.to_vec(),
        ..RequestTopicPartitions::default()
    };
    ConsumerGroupHeartbeatRequest { topic_partitions: Some(vec![partitions]), ..beat(member, epoch) }
}

/// The epoch and partitions in a response; no partitions if they have not changed.
type BeatResult = (i32, Option<Vec<i32>>);

impl Scene {
    pub(super) fn send_beat(
        &mut self,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> ConsumerGroupHeartbeatResponse {
        let token = self.token();
        let context =
            RequestContext { api_version: EPOCH_VERSION, client_id: "client", client_host: "/127.0.0.1" };
        let now = self.now.into();
        let seed = MemberIdSeed([1; 16]);
        let outcome =
            self.coordinator.handle_consumer_group_heartbeat(now, context, request, None, token, seed);
        self.settle(outcome);
        match self.answer(token) {
            Some(Response::ConsumerGroupHeartbeat(response)) => response,
            other => panic!("{other:?}"),
        }
    }

    /// Sends a heartbeat. Returns the epoch and the assigned partitions of the topic `t`, the only topic.
    pub(super) fn respond(&mut self, request: &ConsumerGroupHeartbeatRequest) -> BeatResult {
        let response = self.send_beat(request);
        assert_eq!(response.error_code, 0, "{:?}", response.error_message);
        let partitions = response.assignment.map(|assignment| {
            assignment.topic_partitions.into_iter().flat_map(|topic| topic.partitions).collect()
        });
        (response.member_epoch, partitions)
    }

    fn refused(&mut self, request: &ConsumerGroupHeartbeatRequest) -> ErrorCode {
        self.send_beat(request).error_code.into()
    }

    fn member_state(&self, member: &str) -> MemberState {
        self.coordinator
            .consumer_group("g")
            .and_then(|group| group.member(member))
            .map(|it| it.state)
            .unwrap()
    }

    pub(super) fn consumer_state(&self) -> ConsumerGroupState {
        self.coordinator.consumer_group("g").unwrap().state()
    }

    /// A group in which `a` owns the four partitions of `t` and `b` waits for two of them.
    fn of_two(&mut self) {
        self.put_topic("t", 4);
        assert_eq!(self.respond(&join("a", &["t"])), (2, Some(vec![0, 1, 2, 3])));
        assert_eq!(self.respond(&join("b", &["t"])), (3, Some(vec![])));
    }
}

#[test]
fn member_waits_for_revoked_partitions() {
    let mut scene = Scene::new();
    scene.of_two();
    assert_eq!(scene.member_state("b"), MemberState::UnreleasedPartitions);
    assert_eq!(scene.respond(&beat("b", 3)), (3, None));
    // The first member learns what to revoke, and stays in its epoch until it has done so.
    assert_eq!(scene.respond(&beat("a", 2)), (2, Some(vec![0, 1])));
    assert_eq!(scene.respond(&with("a", 2, &[0, 1, 2, 3])), (2, None));
    assert_eq!(
        (scene.respond(&beat("b", 3)), scene.consumer_state()),
        ((3, None), ConsumerGroupState::Reconciling)
    );
    assert_eq!(scene.respond(&with("a", 2, &[0, 1])), (3, None));
    assert_eq!(scene.respond(&beat("b", 3)), (3, Some(vec![2, 3])));
    assert_eq!(scene.consumer_state(), ConsumerGroupState::Stable);
}

#[test]
fn partition_returns_to_target_while_being_revoked() {
    let mut scene = Scene::new();
    scene.of_two();
    assert_eq!(scene.respond(&beat("a", 2)), (2, Some(vec![0, 1])));
    assert_eq!(scene.respond(&beat("b", -1)), (-1, None));
    // It is still revoking two partitions that are in its target again.
    assert_eq!(scene.respond(&with("a", 2, &[0, 1, 2, 3])), (2, None));
    assert_eq!(scene.respond(&with("a", 2, &[0, 1])), (4, Some(vec![0, 1, 2, 3])));
}

#[test]
fn revocation_completes_after_target_changes() {
    let mut scene = Scene::new();
    scene.of_two();
    assert_eq!(scene.respond(&beat("a", 2)), (2, Some(vec![0, 1])));
    // A third member gets one more partition of the first, which revokes the two that it already had to.
    assert_eq!(scene.respond(&join("c", &["t"])), (4, Some(vec![])));
    let (epoch, left) = scene.respond(&with("a", 2, &[0, 1]));
    let left = left.unwrap_or_else(|| vec![0, 1]);
    let free: Vec<i32> = [scene.respond(&beat("b", 3)), scene.respond(&beat("c", 4))]
        .into_iter()
        .flat_map(|(_, partitions)| partitions.unwrap_or_default())
        .collect();
    assert_eq!((left.len() + free.len(), epoch >= 2), (4, true), "{left:?} and {free:?}");
}

#[test]
fn member_is_removed_after_revocation_timeout() {
    let mut scene = Scene::new();
    scene.of_two();
    scene.respond(&beat("a", 2));
    for _ in 0..6 {
        scene.pass(10_001);
        scene.respond(&beat("b", 3));
        if scene.coordinator.consumer_group("g").unwrap().member("a").is_some() {
            scene.respond(&with("a", 2, &[0, 1, 2, 3]));
        }
    }
    assert_eq!(scene.respond(&join("b", &["t"])), (4, Some(vec![0, 1, 2, 3])));
    assert_eq!(scene.refused(&beat("a", 2)), ErrorCode::UnknownMemberId);
}

#[test]
fn expired_member_loses_its_partitions() {
    let mut scene = Scene::new();
    scene.of_two();
    scene.pass(40_000);
    scene.respond(&beat("b", 3));
    scene.pass(5_000);
    assert_eq!(scene.respond(&beat("b", 3)), (4, Some(vec![0, 1, 2, 3])));
}

#[test]
fn failed_removal_is_retried() {
    let mut scene = Scene::new();
    scene.of_two();
    scene.pass(40_000);
    scene.respond(&beat("b", 3));
    scene.append_error = Some(ErrorCode::NotEnoughReplicas);
    scene.pass(5_000);
    scene.append_error = None;
    assert_eq!(scene.respond(&beat("b", 3)), (3, None));
    scene.pass(500);
    assert_eq!(scene.respond(&beat("b", 3)), (4, Some(vec![0, 1, 2, 3])));
}

#[test]
fn previous_epoch_is_accepted_after_lost_response() {
    let mut scene = Scene::new();
    scene.of_two();
    scene.respond(&beat("a", 2));
    assert_eq!(scene.respond(&with("a", 2, &[0, 1])), (3, None));
    assert_eq!(scene.respond(&with("a", 2, &[0, 1])), (3, None));
    // A member that reports a revoked partition as owned is fenced.
    assert_eq!(scene.refused(&with("a", 2, &[0, 1, 2])), ErrorCode::FencedMemberEpoch);
    assert_eq!(scene.refused(&beat("a", 2)), ErrorCode::FencedMemberEpoch);
    assert_eq!(scene.refused(&beat("a", 9)), ErrorCode::FencedMemberEpoch);
}

#[test]
fn fenced_member_can_rejoin_in_each_state() {
    let mut scene = Scene::new();
    scene.of_two();
    scene.respond(&beat("a", 2));
    assert_eq!(scene.member_state("a"), MemberState::UnrevokedPartitions);
    assert_eq!(scene.respond(&join("a", &["t"])), (3, Some(vec![0, 1])));
    assert_eq!(scene.member_state("b"), MemberState::UnreleasedPartitions);
    assert_eq!(scene.respond(&join("b", &["t"])), (3, Some(vec![2, 3])));
    assert_eq!(scene.respond(&join("b", &["t"])), (3, Some(vec![2, 3])));
}

#[test]
fn new_partitions_and_topics_trigger_assignment() {
    let mut scene = Scene::new();
    assert_eq!(scene.respond(&join("a", &["t"])), (2, Some(vec![])));
    scene.put_topic("other", 3);
    assert_eq!(scene.respond(&beat("a", 2)), (2, None));
    scene.put_topic("t", 1);
    assert_eq!(scene.respond(&beat("a", 2)), (3, Some(vec![0])));
    scene.put_topic("t", 2);
    assert_eq!(scene.respond(&beat("a", 3)), (4, Some(vec![0, 1])));
}

#[test]
fn assignment_interval_limits_new_targets() {
    let mut scene = Scene::new();
    scene.cluster.timing.assignment_interval_ms = 1_000;
    scene.put_topic("t", 2);
    assert_eq!(scene.respond(&join("a", &["t"])), (2, Some(vec![0, 1])));
    assert_eq!(scene.respond(&join("b", &["t"])), (2, Some(vec![])));
    assert_eq!(scene.consumer_state(), ConsumerGroupState::Assigning);
    scene.pass(1_000);
    assert_eq!(scene.respond(&beat("a", 2)), (2, Some(vec![0])));
}

#[test]
fn unsubscribed_topic_is_revoked_at_once() {
    let mut scene = Scene::new();
    scene.cluster.timing.assignment_interval_ms = 1_000;
    scene.put_topic("t", 2);
    scene.respond(&join("a", &["t"]));
    let nothing = ConsumerGroupHeartbeatRequest { subscribed_topic_names: Some(vec![]), ..beat("a", 2) };
    assert_eq!(scene.respond(&nothing), (2, Some(vec![])));
    assert_eq!(scene.member_state("a"), MemberState::UnrevokedPartitions);
    scene.pass(1_000);
    assert_eq!(scene.respond(&with("a", 2, &[])), (3, None));
}

#[test]
fn returning_static_member_keeps_its_partitions() {
    let named = |request: ConsumerGroupHeartbeatRequest| ConsumerGroupHeartbeatRequest {
        instance_id: Some("i".into()),
        ..request
    };
    let mut scene = Scene::new();
    scene.put_topic("t", 2);
    assert_eq!(scene.respond(&named(join("a", &["t"]))), (2, Some(vec![0, 1])));
    assert_eq!(scene.refused(&named(join("b", &["t"]))), ErrorCode::UnreleasedInstanceId);
    assert_eq!(scene.respond(&named(beat("a", -2))), (-2, None));
    assert_eq!(scene.respond(&join("c", &["t"])).1, Some(vec![]), "its partitions are kept");
    assert_eq!(scene.respond(&named(join("b", &["t"]))).1.map(|partitions| partitions.len()), Some(1));
    assert_eq!(scene.refused(&named(beat("a", 2))), ErrorCode::FencedInstanceId);
    assert_eq!(scene.reload().respond(&named(beat("b", 3))), (3, None));
}

#[test]
fn absent_static_member_is_removed() {
    let mut scene = Scene::new();
    scene.put_topic("t", 1);
    let named = ConsumerGroupHeartbeatRequest { instance_id: Some("i".into()), ..join("a", &["t"]) };
    scene.respond(&named);
    scene.respond(&ConsumerGroupHeartbeatRequest { member_epoch: -2, ..named });
    assert_eq!(scene.respond(&join("b", &["t"])).1, Some(vec![]));
    scene.pass(44_999);
    scene.respond(&beat("b", 3));
    scene.pass(1);
    assert_eq!(scene.respond(&beat("b", 3)), (4, Some(vec![0])));
}

#[test]
fn full_group_refuses_new_members() {
    let mut scene = Scene::new();
    for member in ["a", "b", "c"] {
        scene.respond(&join(member, &[]));
    }
    assert_eq!(scene.refused(&join("d", &[])), ErrorCode::GroupMaxSizeReached);
    scene.respond(&join("c", &[]));
}

#[test]
fn invalid_requests_are_refused() {
    let mut scene = Scene::new();
    let assignor = ConsumerGroupHeartbeatRequest { server_assignor: Some("best".into()), ..join("a", &[]) };
    for (request, error) in [
        (beat("a", 1), ErrorCode::GroupIdNotFound),
        (beat("a", -1), ErrorCode::GroupIdNotFound),
        (beat("a", 0), ErrorCode::InvalidRequest),
        (beat("a", -2), ErrorCode::InvalidRequest),
        (beat("a", -3), ErrorCode::InvalidRequest),
        (join("", &[]), ErrorCode::InvalidRequest),
        (ConsumerGroupHeartbeatRequest { group_id: " ".into(), ..join("a", &[]) }, ErrorCode::InvalidRequest),
        (assignor, ErrorCode::UnsupportedAssignor),
    ] {
        assert_eq!(scene.refused(&request), error, "{request:?}");
    }
    assert_eq!(scene.log.len(), 0, "nothing has happened");
}

fn matching(member: &str, epoch: i32, expression: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        subscribed_topic_regex: Some(expression.into()),
        subscribed_topic_names: None,
        ..if epoch == 0 { join(member, &[]) } else { beat(member, epoch) }
    }
}

#[test]
fn expression_matches_old_and_new_topics() {
    let mut scene = Scene::new();
    scene.put_topic("t", 1);
    scene.put_topic("other", 1);
    assert_eq!(scene.respond(&matching("a", 0, "t.*")), (1, Some(vec![])));
    assert_eq!(scene.respond(&beat("a", 1)), (2, Some(vec![0])));
    scene.put_topic("topic", 2);
    // Topics are searched at most every ten seconds.
    assert_eq!(scene.respond(&beat("a", 2)), (2, None));
    scene.pass(10_001);
    scene.respond(&beat("a", 2));
    assert_eq!(scene.respond(&beat("a", 2)), (3, Some(vec![0, 0, 1])));
    assert_eq!(scene.reload().respond(&beat("a", 3)), (3, None));
}

#[test]
fn unused_expression_is_deleted() {
    let mut scene = Scene::new();
    scene.put_topic("t", 1);
    scene.respond(&matching("a", 0, "t"));
    scene.respond(&matching("b", 0, "t"));
    let names =
        ConsumerGroupHeartbeatRequest { subscribed_topic_regex: Some("".into()), ..join("a", &["t"]) };
    scene.respond(&names);
    assert!(scene.log.last().is_some_and(|record| record.key.key() != 16));
    scene.respond(&beat("b", -1));
    let forgotten = scene.log.iter().filter(|record| record.key.key() == 16 && record.value.is_none());
    assert_eq!(forgotten.count(), 1);
}

#[test]
fn invalid_expression_is_refused() {
    assert_eq!(Scene::new().refused(&matching("a", 0, "[")), ErrorCode::InvalidRegularExpression);
}

#[test]
fn only_the_owner_may_commit_offsets() {
    let mut scene = Scene::new();
    scene.of_two();
    let commit = |scene: &mut Scene, member: &str, epoch: i32, partition: i32| {
        let mut request = commit_request("g", "t", 5);
        request.topics[0].topic_id = topic_id("t");
        request.topics[0].partitions[0].partition_index = partition;
        (request.member_id, request.generation_id_or_member_epoch) = (member.into(), epoch);
        let token = scene.send_commit(9, &request);
        scene.committed(token)
    };
    scene.respond(&beat("a", 2));
    assert_eq!(commit(&mut scene, "a", 2, 3), ErrorCode::None, "while it is being given up, too");
    scene.respond(&with("a", 2, &[0, 1]));
    scene.respond(&beat("b", 3));
    // An older epoch is accepted for partitions that the member had then.
    assert_eq!(commit(&mut scene, "a", 2, 0), ErrorCode::None);
    assert_eq!(commit(&mut scene, "a", 2, 3), ErrorCode::StaleMemberEpoch);
    assert_eq!(commit(&mut scene, "b", 2, 3), ErrorCode::StaleMemberEpoch);
    assert_eq!(commit(&mut scene, "b", 3, 3), ErrorCode::None);
    assert_eq!(commit(&mut scene, "c", 3, 3), ErrorCode::UnknownMemberId);
    assert_eq!(commit(&mut scene, "", -1, 3), ErrorCode::UnknownMemberId, "the group has members");
}

#[test]
fn reloaded_consumer_group_continues() {
    let mut scene = Scene::new();
    scene.of_two();
    scene.respond(&beat("a", 2));
    let mut scene = scene.reload();
    assert_eq!(scene.respond(&with("a", 2, &[0, 1])), (3, None));
    assert_eq!(scene.respond(&beat("b", 3)), (3, Some(vec![2, 3])));
    assert_eq!(scene.list(&[], &[]), ["g \"consumer\" Stable consumer"]);
}

#[test]
fn partly_compacted_log_can_be_loaded() {
    let mut scene = Scene::new();
    scene.of_two();
    scene.respond(&beat("a", 2));
    scene.respond(&with("a", 2, &[0, 1]));
    scene.respond(&beat("b", 3));
    // The record in which `a` revokes two partitions is missing; the one before it and a later one of `a` are there.
    let is_step =
        |record: &GroupRecord| record.key.key() == 8 && format!("{:?}", record.key).contains("\"a\"");
    let steps: Vec<usize> = (0..scene.log.len()).filter(|&index| is_step(&scene.log[index])).collect();
    let last = scene.log.remove(*steps.last().unwrap());
    steps[1..steps.len() - 1].iter().rev().for_each(|&index| drop(scene.log.remove(index)));
    scene.log.push(last);
    let mut scene = scene.reload();
    assert_eq!((scene.respond(&beat("a", 3)), scene.respond(&beat("b", 3))), ((3, None), (3, None)));
}

#[test]
fn empty_consumer_group_can_be_deleted_or_replaced() {
    let mut scene = Scene::new();
    scene.respond(&join("a", &["t"]));
    assert_eq!(scene.delete_groups(&["g"]), [ErrorCode::NonEmptyGroup]);
    scene.respond(&beat("a", -1));
    assert_eq!(scene.consumer_state(), ConsumerGroupState::Empty);
    scene.append_error = Some(ErrorCode::NotEnoughReplicas);
    let token = scene.send_join(3, &join_request("g", "", &[("range", "t")]));
    assert_eq!(scene.joined(token).error_code, ErrorCode::CoordinatorNotAvailable.number());
    assert_eq!(scene.consumer_state(), ConsumerGroupState::Empty, "it is what it was");
    scene.append_error = None;
    scene.stable("g", "t");
    assert_eq!(scene.reload().state("g"), "Stable");
}
