//! Requests of group members to a node whose coordinators write to real logs.

mod consumers;
mod scene;

use std::path::Path;

use futures_util::future::join3;
use ottla_broker::coordinator::CONSUMER_OFFSETS;
use ottla_broker::partitions::Append;
use ottla_broker::testing::{NODE, NOW, TOPIC, TOPIC_ID};
use ottla_io::Disk;
use ottla_log::producer_state::AppendOrigin;
use ottla_log::validate::ValidationScratch;
use ottla_record::{BatchBuilder, BatchSettings, Batches, Compressor, NewRecord};
use ottla_wire::api::delete_groups::DeleteGroupsRequest;
use ottla_wire::api::describe_groups::DescribeGroupsRequest;
use ottla_wire::api::find_coordinator::FindCoordinatorRequest;
use ottla_wire::api::leave_group::{LeaveGroupRequest, MemberIdentity};
use ottla_wire::api::list_groups::ListGroupsRequest;
use ottla_wire::api::offset_commit::OffsetCommitResponse;
use ottla_wire::api::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use ottla_wire::api::{ApiKey, ResponseBody};
use ottla_wire::messages::RemoveTopicRecord;
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use crate::testing::Requests;
use scene::{CONFIG, OFFSETS_ID, Scene};

const PARTITION: (&str, Uuid, i32) = (TOPIC, TOPIC_ID, 0);

fn only_error(response: &OffsetCommitResponse) -> ErrorCode {
    response.topics[0].partitions[0].error_code.into()
}

#[tokio::test]
async fn members_join_sync_and_leave_at_every_version() {
    let scene = Scene::new().await;
    for version in 0..=9 {
        let group = format!("g{version}");
        let mut joined = scene.join(version, &group, &KafkaString::EMPTY).await;
        if version >= 4 {
            assert_eq!(joined.error_code, ErrorCode::MemberIdRequired.number());
            joined = scene.join(version, &group, &joined.member_id).await;
        }
        assert_eq!((joined.error_code, joined.generation_id), (0, 1), "version {version}");
        assert!(joined.member_id.starts_with("test-"), "{}", joined.member_id);
        let synced = scene.sync(version.min(5), &group, &joined).await;
        assert_eq!((synced.error_code, &synced.assignment[..]), (0, &b"all"[..]));
        assert_eq!(scene.heartbeat(version.min(4), &group, &joined).await, ErrorCode::None);
        let version = version.min(5);
        let member = MemberIdentity { member_id: joined.member_id.clone(), ..MemberIdentity::default() };
        let request = LeaveGroupRequest {
            group_id: group.as_str().into(),
            member_id: if version < 3 { joined.member_id.clone() } else { KafkaString::EMPTY },
            members: if version < 3 { Vec::new() } else { vec![member] },
            ..LeaveGroupRequest::default()
        };
        let ResponseBody::LeaveGroup(left) = scene.rig.ask(ApiKey::LeaveGroup, version, &request).await
        else {
            panic!()
        };
        assert_eq!(left.error_code, 0);
        assert_eq!(scene.heartbeat(4, &group, &joined).await, ErrorCode::UnknownMemberId);
    }
}

#[tokio::test]
async fn offsets_are_committed_and_fetched_at_every_version() {
    let scene = Scene::new().await;
    for version in 2..=10 {
        let response = scene.commit(version, "g", PARTITION, version.into()).await;
        assert_eq!(only_error(&response), ErrorCode::None, "version {version}");
        for fetch_version in 1..=10 {
            let fetched = scene.fetch(fetch_version, "g").await;
            assert_eq!(fetched, (version.into(), ErrorCode::None), "versions {version} and {fetch_version}");
        }
    }
}

#[tokio::test]
async fn commit_for_unknown_partition() {
    let scene = Scene::new().await;
    let unknown = ErrorCode::UnknownTopicOrPartition;
    assert_eq!(only_error(&scene.commit(9, "g", ("other", Uuid::ZERO, 0), 1).await), unknown);
    assert_eq!(only_error(&scene.commit(9, "g", (TOPIC, TOPIC_ID, 1), 1).await), unknown);
    let other = Uuid::from_halves(9, 9);
    assert_eq!(only_error(&scene.commit(10, "g", ("", other, 0), 1).await), ErrorCode::UnknownTopicId);
    assert_eq!(scene.fetch(10, "g").await, (-1, ErrorCode::None));
}

#[tokio::test]
async fn groups_and_offsets_are_loaded_from_the_log() {
    let mut scene = Scene::new().await;
    let joined = scene.stable("g").await;
    assert_eq!(only_error(&scene.commit(10, "simple", PARTITION, 5).await), ErrorCode::None);
    scene.next_epoch().await;
    assert_eq!(scene.heartbeat(4, "g", &joined).await, ErrorCode::None);
    assert_eq!(&scene.sync(5, "g", &joined).await.assignment[..], b"all");
    assert_eq!(scene.fetch(10, "simple").await, (5, ErrorCode::None));
}

#[tokio::test]
async fn compressed_offsets_are_loaded_from_the_log() {
    let mut scene = Scene::without_topics(&format!("{CONFIG}offsets.topic.compression.codec=4\n"));
    scene.create(CONSUMER_OFFSETS, OFFSETS_ID, 2);
    scene.create(TOPIC, TOPIC_ID, 1);
    scene.loaded().await;
    for offset in 0..20 {
        scene.commit(10, "g", PARTITION, offset).await;
    }
    scene.next_epoch().await;
    assert_eq!(scene.fetch(10, "g").await, (19, ErrorCode::None));
}

#[tokio::test]
async fn commits_are_gathered_into_one_batch() {
    // An hour, so that only the fetch, which needs the commits, ends the batch.
    let mut scene = Scene::without_topics(&format!("{CONFIG}group.coordinator.append.linger.ms=3600000\n"));
    scene.create(CONSUMER_OFFSETS, OFFSETS_ID, 2);
    scene.create(TOPIC, TOPIC_ID, 1);
    scene.loaded().await;
    let (first, second, fetched) =
        join3(scene.commit(9, "g", PARTITION, 1), scene.commit(9, "g", PARTITION, 2), scene.fetch(9, "g"))
            .await;
    assert_eq!([&first, &second].map(only_error), [ErrorCode::None; 2]);
    assert_eq!(fetched, (2, ErrorCode::None));
    let partition = scene.rig.broker.groups.partition_of("g");
    let log_in = |directory| {
        let path = format!("/data/{directory}/{CONSUMER_OFFSETS}-{partition}/00000000000000000000.log");
        scene.rig.disk.read(Path::new(&path), u64::MAX).ok()
    };
    let log = log_in("a").or_else(|| log_in("b")).unwrap();
    let batches: Vec<_> = Batches::new(&log).map(|batch| batch.unwrap().records_count).collect();
    assert_eq!(batches, [2]);
}

#[tokio::test]
async fn waiting_requests_fail_when_the_coordinator_moves() {
    let scene = Scene::new().await;
    let joined = scene.stable("g").await;
    // A second member waits for the first to join again.
    let second = scene.join(9, "g", &KafkaString::EMPTY).await.member_id;
    let groups = scene.rig.broker.groups.clone();
    let partition = groups.partition_of("g");
    let (waited, was_here) = tokio::join!(scene.join(9, "g", &second), async { groups.resign(partition) });
    assert!(was_here);
    assert_eq!(waited.error_code, ErrorCode::NotCoordinator.number());
    assert_eq!(scene.heartbeat(4, "g", &joined).await, ErrorCode::NotCoordinator);
    assert_eq!(scene.fetch(10, "g").await.1, ErrorCode::NotCoordinator);
    assert_eq!(scene.fetch(1, "g").await, (-1, ErrorCode::NotCoordinator));
    assert_eq!(only_error(&scene.commit(9, "g", PARTITION, 1).await), ErrorCode::NotCoordinator);
}

#[tokio::test]
async fn offsets_are_deleted_with_their_topic() {
    let mut scene = Scene::new().await;
    scene.commit(10, "g", PARTITION, 5).await;
    scene.apply(vec![RemoveTopicRecord { topic_id: TOPIC_ID, ..RemoveTopicRecord::default() }.into()]);
    // A new topic with the same name must not get the old offset, even if the coordinator has not deleted it yet.
    scene.create(TOPIC, Uuid::from_halves(3, 3), 1);
    assert_eq!(scene.fetch(9, "g").await, (-1, ErrorCode::None));
}

#[tokio::test]
async fn groups_are_listed_described_and_deleted_at_every_version() {
    let scene = Scene::new().await;
    scene.stable("working").await;
    scene.commit(10, "simple", PARTITION, 5).await;
    for version in 0..=5 {
        let request = ListGroupsRequest::default();
        let ResponseBody::ListGroups(listed) = scene.rig.ask(ApiKey::ListGroups, version, &request).await
        else {
            panic!()
        };
        let mut ids: Vec<_> = listed.groups.iter().map(|group| group.group_id.as_str()).collect();
        ids.sort_unstable();
        assert_eq!((listed.error_code, ids), (0, vec!["simple", "working"]));
    }
    for version in 0..=6 {
        let request = DescribeGroupsRequest {
            groups: vec!["working".into(), "none".into()],
            include_authorized_operations: version >= 3,
            ..DescribeGroupsRequest::default()
        };
        let ResponseBody::DescribeGroups(described) =
            scene.rig.ask(ApiKey::DescribeGroups, version, &request).await
        else {
            panic!()
        };
        let find = |id: &str| described.groups.iter().find(|group| group.group_id == id).unwrap();
        assert_eq!((find("working").group_state.as_str(), find("working").members.len()), ("Stable", 1));
        assert_eq!(find("working").members[0].client_host, "/127.0.0.1");
        let operations = if version >= 3 { 3400 } else { i32::MIN };
        assert_eq!(find("working").authorized_operations, operations);
        let error = if version >= 6 { ErrorCode::GroupIdNotFound } else { ErrorCode::None };
        assert_eq!((find("none").group_state.as_str(), find("none").error_code), ("Dead", error.number()));
    }
    for (version, error) in
        [(0, ErrorCode::None), (1, ErrorCode::GroupIdNotFound), (2, ErrorCode::GroupIdNotFound)]
    {
        let groups_names = vec!["simple".into(), "working".into()];
        let request = DeleteGroupsRequest { groups_names, ..DeleteGroupsRequest::default() };
        let ResponseBody::DeleteGroups(deleted) =
            scene.rig.ask(ApiKey::DeleteGroups, version, &request).await
        else {
            panic!()
        };
        let find = |id: &str| deleted.results.iter().find(|result| result.group_id == id).unwrap().error_code;
        assert_eq!((find("simple"), find("working")), (error.number(), ErrorCode::NonEmptyGroup.number()));
    }
    assert_eq!(scene.fetch(10, "simple").await, (-1, ErrorCode::None));
}

#[tokio::test]
async fn offset_delete() {
    let scene = Scene::new().await;
    scene.commit(10, "g", PARTITION, 5).await;
    let topic = |name: &str, partition_index| OffsetDeleteRequestTopic {
        name: name.into(),
        partitions: vec![OffsetDeleteRequestPartition { partition_index }],
    };
    let request =
        OffsetDeleteRequest { group_id: "g".into(), topics: vec![topic(TOPIC, 0), topic("other", 0)] };
    let ResponseBody::OffsetDelete(response) = scene.rig.ask(ApiKey::OffsetDelete, 0, &request).await else {
        panic!()
    };
    let errors: Vec<_> =
        response.topics.iter().map(|topic| (topic.name.as_str(), topic.partitions[0].error_code)).collect();
    assert_eq!(errors, [("other", ErrorCode::UnknownTopicOrPartition.number()), (TOPIC, 0)]);
    assert_eq!(scene.fetch(10, "g").await, (-1, ErrorCode::None));
}

async fn find(scene: &Scene, version: i16, key_type: i8, key: &str) -> (ErrorCode, i32, String, i32) {
    let batched = version >= 4;
    let request = FindCoordinatorRequest {
        key: if batched { KafkaString::EMPTY } else { key.into() },
        key_type,
        coordinator_keys: if batched { vec![key.into()] } else { Vec::new() },
        ..FindCoordinatorRequest::default()
    };
    let ResponseBody::FindCoordinator(response) =
        scene.rig.ask(ApiKey::FindCoordinator, version, &request).await
    else {
        panic!()
    };
    match response.coordinators.first() {
        Some(found) => (found.error_code.into(), found.node_id, found.host.to_string(), found.port),
        None => (response.error_code.into(), response.node_id, response.host.to_string(), response.port),
    }
}

#[tokio::test]
async fn coordinators_are_found_at_every_version() {
    let scene = Scene::new().await;
    let no_coordinator = |error| (error, -1, String::new(), -1);
    for version in 0..=6 {
        let found = find(&scene, version, 0, "g").await;
        assert_eq!(found, (ErrorCode::None, NODE, "localhost".to_owned(), 9092), "version {version}");
        if version > 0 {
            let found = find(&scene, version, 1, "transaction").await;
            assert_eq!(found, no_coordinator(ErrorCode::CoordinatorNotAvailable));
        }
    }
    let share_partition = "g:AAAAAAAAAAEAAAAAAAAAAg:0";
    assert_eq!(find(&scene, 5, 2, share_partition).await, no_coordinator(ErrorCode::InvalidRequest));
    assert_eq!(find(&scene, 6, 2, share_partition).await, no_coordinator(ErrorCode::CoordinatorNotAvailable));
    assert_eq!(find(&scene, 6, 2, "g").await, no_coordinator(ErrorCode::InvalidRequest));
    assert_eq!(find(&scene, 6, 9, "g").await, no_coordinator(ErrorCode::InvalidRequest));
}

#[tokio::test]
async fn no_coordinator_without_the_internal_topic() {
    let scene = Scene::without_topics(CONFIG);
    // The controller of the test cannot create the topic.
    let found = find(&scene, 6, 0, "g").await;
    assert_eq!(found, (ErrorCode::CoordinatorNotAvailable, -1, String::new(), -1));
    let joined = scene.join(5, "g", &KafkaString::EMPTY).await;
    assert_eq!(joined.error_code, ErrorCode::NotCoordinator.number());
    assert_eq!(scene.join(5, "", &KafkaString::EMPTY).await.error_code, ErrorCode::InvalidGroupId.number());
}

#[tokio::test]
async fn loading_skips_unknown_types_and_fails_on_malformed_records() {
    let mut scene = Scene::new().await;
    scene.commit(10, "g", PARTITION, 5).await;
    let partition = scene.rig.broker.groups.partition_of("g");
    let log = scene.rig.broker.partitions.partition(CONSUMER_OFFSETS, partition).unwrap();
    let append = |key: &[u8]| {
        let mut batch = BatchBuilder::new(BatchSettings::default());
        let record = NewRecord { timestamp: NOW, key: Some(key), value: Some(b"?"), headers: &[] };
        batch.append(&record).unwrap();
        let mut batch = batch.build(&mut Compressor::new()).unwrap();
        let append =
            Append { leader_epoch: log.leader_epoch(), ..Append::as_client(AppendOrigin::Coordinator, NOW) };
        log.append(&mut batch, &append, &mut ValidationScratch::new()).unwrap();
    };
    // An unknown type, which a later release may write, is skipped.
    append(&[0, 99, 1, 2, 3]);
    scene.next_epoch().await;
    assert_eq!(scene.fetch(10, "g").await, (5, ErrorCode::None));
    // A malformed record fails the load: skipping it could hide committed offsets.
    append(&[0, 1, 99]);
    scene.next_epoch().await;
    assert_eq!(scene.fetch(10, "g").await.1, ErrorCode::NotCoordinator);
}
