//! Streams groups (KIP-1071).

use std::collections::BTreeSet;

use ottla_wire::api::streams_group_heartbeat::{
    RequestTaskIds, Subtopology, TaskOffset, TopicInfo, Topology,
};
use ottla_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::*;

const CHANGELOG: &str = "log";

fn beat(member: &str, epoch: i32) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: member.into(),
        member_epoch: epoch,
        rebalance_timeout_ms: -1,
        ..StreamsGroupHeartbeatRequest::default()
    }
}

/// A member that counts the records of `t`.
fn join(member: &str) -> StreamsGroupHeartbeatRequest {
    let subtopology = Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec!["t".into()],
        state_changelog_topics: vec![TopicInfo { name: CHANGELOG.into(), ..TopicInfo::default() }],
        ..Subtopology::default()
    };
    StreamsGroupHeartbeatRequest {
        rebalance_timeout_ms: 60_000,
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology], ..Topology::default() }),
        process_id: Some(member.into()),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..beat(member, 0)
    }
}

impl Scene {
    fn send_streams_beat(
        &mut self,
        request: &StreamsGroupHeartbeatRequest,
    ) -> (StreamsGroupHeartbeatResponse, Vec<String>) {
        self.send_streams_beat_at(1, request)
    }

    fn send_streams_beat_at(
        &mut self,
        api_version: i16,
        request: &StreamsGroupHeartbeatRequest,
    ) -> (StreamsGroupHeartbeatResponse, Vec<String>) {
        let token = self.token();
        let context = RequestContext { api_version, client_id: "client", client_host: "/127.0.0.1" };
        let now = self.now.into();
        let outcome = self.coordinator.handle_streams_group_heartbeat(now, context, request, token);
        self.settle(outcome);
        match self.answer(token) {
            Some(Response::StreamsGroupHeartbeat { response, missing_topics }) => {
                let missing = missing_topics.iter();
                (response, missing.map(|topic| format!("{}/{}", topic.name, topic.num_partitions)).collect())
            }
            other => panic!("{other:?}"),
        }
    }

    fn streams_error(&mut self, request: &StreamsGroupHeartbeatRequest) -> ErrorCode {
        ErrorCode::from_number(self.send_streams_beat(request).0.error_code).unwrap()
    }

    /// Sends heartbeats of members in turn until nothing changes; returns the tasks of each.
    fn tasks_of<const N: usize>(&mut self, members: [&str; N]) -> [BTreeSet<i32>; N] {
        for _ in 0..4 {
            for id in members {
                let member = self.coordinator.streams_group("g").unwrap().member(id).unwrap();
                let active = member.assigned.active.iter().map(|(subtopology, partitions)| RequestTaskIds {
                    subtopology_id: subtopology.clone(),
                    partitions: partitions.iter().copied().collect(),
                    ..RequestTaskIds::default()
                });
                let request = StreamsGroupHeartbeatRequest {
                    active_tasks: Some(active.collect()),
                    standby_tasks: Some(Vec::new()),
                    warmup_tasks: Some(Vec::new()),
                    ..beat(id, member.epoch)
                };
                assert_eq!(self.streams_error(&request), ErrorCode::None);
            }
            self.pass(1000);
        }
        members.map(|id| {
            let member = self.coordinator.streams_group("g").unwrap().member(id).unwrap();
            member.assigned.active.get("0").cloned().unwrap_or_default()
        })
    }

    fn streams_state(&self) -> &'static str {
        self.coordinator.streams_group("g").map_or("none", |group| group.state().name())
    }
}

/// A group with all topics, whose only member has all tasks.
fn running() -> Scene {
    let mut scene = Scene::new();
    scene.put_topic("t", 4);
    scene.put_topic(CHANGELOG, 4);
    scene.send_streams_beat(&join("a"));
    assert_eq!(scene.tasks_of(["a"]), [(0..4).collect()]);
    scene
}

#[test]
fn missing_internal_topics_are_created_before_assignment() {
    let mut scene = Scene::new();
    let (response, missing) = scene.send_streams_beat(&join("a"));
    assert_eq!((response.status.unwrap()[0].status_code, missing), (1, vec![]));
    scene.put_topic("t", 4);
    let (response, missing) = scene.send_streams_beat(&beat("a", response.member_epoch));
    assert_eq!((response.status.unwrap()[0].status_code, missing), (3, vec![format!("{CHANGELOG}/4")]));
    assert_eq!(scene.streams_state(), "NotReady");
    scene.put_topic(CHANGELOG, 4);
    assert_eq!(scene.tasks_of(["a"]), [(0..4).collect()]);
    assert_eq!(scene.streams_state(), "Stable");
}

#[test]
fn changelog_with_wrong_partitions_is_reported() {
    let mut scene = Scene::new();
    scene.put_topic("t", 4);
    scene.put_topic(CHANGELOG, 3);
    let status = scene.send_streams_beat(&join("a")).0.status.unwrap();
    assert_eq!(status[0].status_code, 2);
    assert!(status[0].status_detail.contains("expected 4, found 3"), "{status:?}");
}

#[test]
fn tasks_move_after_revocation() {
    let mut scene = running();
    scene.send_streams_beat(&join("b"));
    // The first member has not reported yet that it has stopped any task.
    assert_eq!(scene.coordinator.streams_group("g").unwrap().member("b").unwrap().assigned.active.len(), 0);
    let [a, b] = scene.tasks_of(["a", "b"]);
    assert_eq!((a.len(), b.len()), (2, 2));
    assert!(a.is_disjoint(&b));
    assert_eq!(scene.streams_state(), "Stable");
}

#[test]
fn expired_streams_member_loses_its_tasks() {
    let mut scene = running();
    scene.send_streams_beat(&join("b"));
    scene.tasks_of(["a", "b"]);
    let mut scene = scene.reload();
    for _ in 0..60 {
        let epoch = scene.coordinator.streams_group("g").unwrap().member("b").unwrap().epoch;
        scene.send_streams_beat(&beat("b", epoch));
        scene.pass(1000);
    }
    assert!(scene.coordinator.streams_group("g").unwrap().member("a").is_none());
    assert_eq!(scene.tasks_of(["b"]), [(0..4).collect()]);
}

#[test]
fn only_the_tasks_member_may_commit() {
    let mut scene = running();
    let joined = scene.coordinator.streams_group("g").unwrap().member("a").unwrap().epoch;
    scene.send_streams_beat(&join("b"));
    let [_, b] = scene.tasks_of(["a", "b"]);
    let epoch = scene.coordinator.streams_group("g").unwrap().member("b").unwrap().epoch;
    assert_eq!(scene.commit_as("g", "b", epoch, "t", 5), ErrorCode::None);
    assert_eq!(scene.commit_as("g", "b", epoch + 1, "t", 5), ErrorCode::StaleMemberEpoch);
    assert_eq!(scene.commit_as("g", "c", epoch, "t", 5), ErrorCode::UnknownMemberId);
    // Commits are for partition 0. A member that already had its task may use an older epoch.
    let (late, expected) = match b.contains(&0) {
        true => ("b", ErrorCode::StaleMemberEpoch),
        false => ("a", ErrorCode::None),
    };
    assert_eq!(scene.commit_as("g", late, joined, "t", 6), expected);
}

#[test]
fn shutdown_request_reaches_all_members() {
    let mut scene = running();
    scene.send_streams_beat(&join("b"));
    let leaves = StreamsGroupHeartbeatRequest { shutdown_application: true, ..beat("b", -1) };
    assert_eq!(scene.streams_error(&leaves), ErrorCode::None);
    let epoch = scene.coordinator.streams_group("g").unwrap().member("a").unwrap().epoch;
    let status = scene.send_streams_beat(&beat("a", epoch)).0.status.unwrap();
    assert!(status.iter().any(|status| status.status_code == 4), "{status:?}");
}

#[test]
fn empty_streams_group_can_be_replaced() {
    let mut scene = running();
    let token = scene.send_join(3, &join_request("g", "", &[("range", "t")]));
    assert_eq!(scene.joined(token).error_code, ErrorCode::InconsistentGroupProtocol.number());
    assert_eq!(scene.streams_error(&beat("a", -1)), ErrorCode::None);
    scene.send_commit(8, &commit_request("g", "t", 5));
    let end = scene.log.len();
    scene.stable("g", "t");
    let written: Vec<(i16, bool)> =
        scene.log[end..].iter().map(|record| (record.key.key(), record.value.is_some())).collect();
    assert_eq!(written[..4], [(20, false), (17, false), (23, false), (2, true)]);
    assert_eq!(scene.offset("g", "t"), 5);
    let mut reloaded = scene.reload();
    assert_eq!((reloaded.state("g"), reloaded.offset("g", "t")), ("Stable", 5));
    assert_eq!(reloaded.streams_error(&join("a")), ErrorCode::GroupIdNotFound);
}

#[test]
fn streams_group_is_restored_if_replacement_fails() {
    let mut scene = running();
    assert_eq!(scene.streams_error(&beat("a", -1)), ErrorCode::None);
    scene.append_error = Some(ErrorCode::NotEnoughReplicas);
    let token = scene.send_join(3, &join_request("g", "", &[("range", "t")]));
    assert_eq!(scene.joined(token).error_code, ErrorCode::CoordinatorNotAvailable.number());
    assert_eq!(scene.streams_state(), "Empty");
}

#[test]
fn streams_group_keeps_offsets_of_classic_group() {
    let mut scene = Scene::new();
    scene.put_topic("t", 1);
    scene.send_commit(8, &commit_request("g", "t", 5));
    assert_eq!(scene.streams_error(&join("a")), ErrorCode::None);
    assert_eq!((scene.streams_state(), scene.offset("g", "t")), ("NotReady", 5));
    assert_eq!(scene.list(&[], &[]), ["g \"streams\" NotReady streams"]);
    assert_eq!(scene.delete_groups(&["g"]), [ErrorCode::NonEmptyGroup]);
    assert_eq!(scene.streams_error(&beat("a", -1)), ErrorCode::None);
    assert_eq!(scene.delete_groups(&["g"]), [ErrorCode::None]);
    assert_eq!((scene.reload().streams_state(), scene.offset("g", "t")), ("none", -1));
}

fn of_instance(request: StreamsGroupHeartbeatRequest) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest { instance_id: Some("i".into()), ..request }
}

/// A group of `a` and the static member `b`, which has left for a restart. Also returns the tasks of both.
fn restarting() -> (Scene, [BTreeSet<i32>; 2]) {
    let mut scene = running();
    scene.send_streams_beat(&of_instance(join("b")));
    let tasks = scene.tasks_of(["a", "b"]);
    assert_eq!(scene.streams_error(&of_instance(join("c"))), ErrorCode::UnreleasedInstanceId);
    assert_eq!(scene.streams_error(&of_instance(beat("c", -2))), ErrorCode::FencedInstanceId);
    assert_eq!(scene.streams_error(&of_instance(beat("b", -2))), ErrorCode::None);
    assert_eq!(scene.tasks_of(["a"])[0], tasks[0]);
    (scene, tasks)
}

#[test]
fn static_member_gets_its_tasks_back() {
    for id in ["b", "c"] {
        let (mut scene, tasks) = restarting();
        let (response, _) = scene.send_streams_beat(&of_instance(join(id)));
        assert!(response.active_tasks.unwrap()[0].partitions.iter().eq(&tasks[1]));
        assert_eq!(scene.tasks_of(["a", id]), tasks);
        assert_eq!(scene.coordinator.streams_group("g").unwrap().members().len(), 2);
        assert_eq!(scene.streams_state(), "Stable");
    }
}

#[test]
fn static_member_that_stays_away_loses_its_tasks() {
    let (mut scene, _) = restarting();
    // Each round takes four seconds.
    let rounds: Vec<usize> = (0..15).map(|_| scene.tasks_of(["a"])[0].len()).collect();
    assert_eq!((rounds[0], rounds[14]), (2, 4));
}

#[test]
fn task_offsets_are_described_from_version_1_on() {
    let mut scene = running();
    let epoch = scene.coordinator.streams_group("g").unwrap().epoch();
    let offset = TaskOffset { subtopology_id: "0".into(), partition: 1, offset: 7, ..TaskOffset::default() };
    let report = StreamsGroupHeartbeatRequest { task_offsets: Some(vec![offset]), ..beat("a", epoch) };
    assert_eq!(scene.send_streams_beat_at(0, &report).0.error_code, ErrorCode::InvalidRequest.number());
    let (response, _) = scene.send_streams_beat(&report);
    assert_eq!((response.error_code, response.task_offset_interval_ms), (0, 60_000));
    scene.send_streams_beat(&beat("a", epoch));
    assert_eq!(
        scene.coordinator.streams_group("g").unwrap().described().members[0].task_offsets[0].offset,
        7
    );
}
