//! Consumer groups with the protocol of KIP-848.

use ottla_broker::coordinator::CONSUMER_OFFSETS;
use ottla_broker::testing::{TOPIC, TOPIC_ID, partition_record};
use ottla_controller::features::GROUP_VERSION;
use ottla_wire::api::consumer_group_describe::{ConsumerGroupDescribeRequest, DescribedGroup};
use ottla_wire::api::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};
use ottla_wire::api::{ApiKey, ResponseBody};
use ottla_wire::messages::FeatureLevelRecord;
use ottla_wire::{ErrorCode, KafkaString};

use super::scene::{CONFIG, OFFSETS_ID, Scene};
use crate::testing::Requests;

/// A node with `group.version` 1 and a topic of one partition.
async fn scene() -> Scene {
    let mut scene = Scene::without_topics(&format!("{CONFIG}group.consumer.assignment.interval.ms=0\n"));
    let feature =
        FeatureLevelRecord { name: GROUP_VERSION.into(), feature_level: 1, ..FeatureLevelRecord::default() };
    scene.apply(vec![feature.into()]);
    scene.create(CONSUMER_OFFSETS, OFFSETS_ID, 2);
    scene.create(TOPIC, TOPIC_ID, 1);
    scene.loaded().await;
    scene
}

async fn heartbeat(scene: &Scene, request: &ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeatResponse {
    match scene.rig.ask(ApiKey::ConsumerGroupHeartbeat, 1, request).await {
        ResponseBody::ConsumerGroupHeartbeat(response) => response,
        other => panic!("{other:?}"),
    }
}

async fn describe(scene: &Scene, group: &str) -> DescribedGroup {
    let request = ConsumerGroupDescribeRequest {
        group_ids: vec![group.into()],
        include_authorized_operations: true,
        ..ConsumerGroupDescribeRequest::default()
    };
    match scene.rig.ask(ApiKey::ConsumerGroupDescribe, 1, &request).await {
        ResponseBody::ConsumerGroupDescribe(mut response) => response.groups.remove(0),
        other => panic!("{other:?}"),
    }
}

fn join_request() -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 10_000,
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        topic_partitions: Some(Vec::new()),
        ..ConsumerGroupHeartbeatRequest::default()
    }
}

fn partitions(response: &ConsumerGroupHeartbeatResponse) -> Vec<i32> {
    let topics = response.assignment.iter().flat_map(|assignment| &assignment.topic_partitions);
    topics.flat_map(|topic| topic.partitions.clone()).collect()
}

#[tokio::test]
async fn added_partitions_stay_assigned_after_a_coordinator_change() {
    let mut scene = scene().await;
    let joined = heartbeat(&scene, &join_request()).await;
    assert_eq!((joined.error_code, partitions(&joined)), (0, vec![0]));
    scene.apply(vec![partition_record(TOPIC_ID, 1).into()]);
    let request = ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "m".into(),
        member_epoch: joined.member_epoch,
        ..ConsumerGroupHeartbeatRequest::default()
    };
    let reassigned = heartbeat(&scene, &request).await;
    assert_eq!((reassigned.member_epoch, partitions(&reassigned)), (joined.member_epoch + 1, vec![0, 1]));
    scene.next_epoch().await;
    let group = describe(&scene, "g").await;
    assert_eq!((group.error_code, &*group.group_state, group.members.len()), (0, "Stable", 1));
    let assigned = &group.members[0].assignment.topic_partitions[0];
    assert_eq!((&*assigned.topic_name, &assigned.partitions[..]), (TOPIC, &[0, 1][..]));
    let request = ConsumerGroupHeartbeatRequest { member_epoch: reassigned.member_epoch, ..request };
    assert_eq!(heartbeat(&scene, &request).await.error_code, 0);
}

#[tokio::test]
async fn consumer_groups_need_the_feature() {
    let scene = Scene::new().await;
    let unsupported = ErrorCode::UnsupportedVersion.number();
    assert_eq!(heartbeat(&scene, &join_request()).await.error_code, unsupported);
    let group = describe(&scene, "g").await;
    assert_eq!((group.group_id, group.error_code), (KafkaString::from("g"), unsupported));
}
