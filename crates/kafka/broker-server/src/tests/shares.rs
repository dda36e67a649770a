//! Requests of share group members to a node with metadata from the test.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use ottla_broker::coordinator::SHARE_GROUP_STATE;
use ottla_broker::coordinator::testing::MetadataScene;
use ottla_broker::partitions::{Read, Reader};
use ottla_broker::request::RequestContext;
use ottla_broker::testing::{NOW, TOPIC, TOPIC_ID};
use ottla_controller::features::SHARE_VERSION;
use ottla_group::SharePartitions;
use ottla_log::log::FetchIsolation;
use ottla_quorum::metadata::follower::MetadataPublisher;
use ottla_record::{BatchBuilder, BatchSettings, Batches, Compressor, Decompressor, NewRecord, Offset};
use ottla_share::{Request, Response, StatePartition};
use ottla_wire::api::share_acknowledge::ShareAcknowledgeRequest;
use ottla_wire::api::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, PartitionData, ShareFetchRequest, ShareFetchResponse,
};
use ottla_wire::api::{ApiKey, ResponseBody};
use ottla_wire::messages::{ConfigRecord, FeatureLevelRecord};
use ottla_wire::{ErrorCode, KafkaString, Message, Uuid};

use crate::api::{self, Started};
use crate::testing::decoded;

const GROUP: KafkaString = KafkaString::from_static("g");
const VERSION: i16 = 2;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;

/// A node with a topic of one partition, a share group with initialized state, and the connection of all members.
struct Scene {
    metadata: MetadataScene,
    context: RequestContext,
}

async fn new_scene() -> Scene {
    let mut scene = MetadataScene::new("");
    let feature =
        FeatureLevelRecord { name: SHARE_VERSION.into(), feature_level: 1, ..FeatureLevelRecord::default() };
    let reset = ConfigRecord {
        resource_type: 32,
        resource_name: GROUP,
        name: "share.auto.offset.reset".into(),
        value: Some("earliest".into()),
        ..ConfigRecord::default()
    };
    scene.apply(vec![feature.into(), reset.into()]);
    scene.create(TOPIC, TOPIC_ID, 1);
    scene.create(SHARE_GROUP_STATE, Uuid::from_halves(1, 2), 1);
    let partitions = SharePartitions { group: GROUP, epoch: 1, partitions: [(TOPIC_ID, [0].into())].into() };
    assert_eq!(scene.rig.broker.shares.states.initialize(&partitions).await, Ok(()));
    let context = scene.rig.context(ApiKey::ShareFetch, VERSION);
    Scene { metadata: scene, context }
}

/// A fetch of up to ten records, with acknowledgements: first offset, last offset and type.
fn fetch(member: &str, epoch: i32, acknowledgements: &[(i64, i64, i8)]) -> ShareFetchRequest {
    let batch = |&(first_offset, last_offset, acknowledge_type): &(i64, i64, i8)| AcknowledgementBatch {
        first_offset,
        last_offset,
        acknowledge_types: vec![acknowledge_type],
        ..AcknowledgementBatch::default()
    };
    let partition = FetchPartition {
        acknowledgement_batches: acknowledgements.iter().map(batch).collect(),
        ..FetchPartition::default()
    };
    let topic = FetchTopic { topic_id: TOPIC_ID, partitions: vec![partition], ..FetchTopic::default() };
    ShareFetchRequest {
        group_id: Some(GROUP),
        member_id: Some(member.into()),
        share_session_epoch: epoch,
        max_wait_ms: 10_000,
        min_bytes: 1,
        max_bytes: 1 << 20,
        max_records: 10,
        batch_size: 10,
        topics: vec![topic],
        ..ShareFetchRequest::default()
    }
}

async fn ask(scene: &Scene, request: &ShareFetchRequest) -> ShareFetchResponse {
    match send(scene, ApiKey::ShareFetch, request).await {
        ResponseBody::ShareFetch(response) => response,
        other => panic!("{other:?}"),
    }
}

async fn send<M: Message>(scene: &Scene, api_key: ApiKey, request: &M) -> ResponseBody {
    let body = BytesMut::from(&request.to_bytes(VERSION).unwrap()[..]);
    let context = RequestContext { api_key, ..scene.context.clone() };
    match api::start(&scene.metadata.rig.broker, context, body).unwrap() {
        Started::Done(reply) => decoded(reply, api_key, VERSION),
        Started::Waiting(reply) | Started::Alone(reply) => decoded(reply.await, api_key, VERSION),
    }
}

fn only(response: &ShareFetchResponse) -> &PartitionData {
    assert_eq!(response.error_code, 0);
    &response.responses[0].partitions[0]
}

/// First and last offsets with their delivery counts.
fn acquired(response: &ShareFetchResponse) -> Vec<(i64, i64, i16)> {
    let acquired = only(response).acquired_records.iter();
    acquired.map(|batch| (batch.first_offset, batch.last_offset, batch.delivery_count)).collect()
}

#[tokio::test]
async fn released_records_are_delivered_again() {
    let scene = new_scene().await;
    scene.metadata.rig.append(0, 5);
    assert_eq!(acquired(&ask(&scene, &fetch("a", 0, &[])).await), [(0, 4, 1)]);
    let waiting = fetch("b", 0, &[]);
    let waiting = ask(&scene, &waiting);
    let releasing = ShareFetchRequest { max_wait_ms: 0, ..fetch("a", 1, &[(0, 2, ACCEPT), (3, 4, RELEASE)]) };
    let (waited, released) = futures_util::future::join(waiting, ask(&scene, &releasing)).await;
    assert_eq!(only(&released).acknowledge_error_code, 0);
    let both = [acquired(&waited), acquired(&released)].concat();
    assert_eq!(both, [(3, 4, 2)], "one of the two fetches acquires the released records");
}

#[tokio::test]
async fn closing_a_session_releases_its_records() {
    let scene = new_scene().await;
    scene.metadata.rig.append(0, 3);
    ask(&scene, &fetch("a", 0, &[])).await;
    let other = ask(&scene, &ShareFetchRequest { max_wait_ms: 0, ..fetch("b", 0, &[]) }).await;
    assert_eq!(acquired(&other), []);
    let close = ShareAcknowledgeRequest {
        group_id: Some(GROUP),
        member_id: Some("a".into()),
        share_session_epoch: -1,
        ..ShareAcknowledgeRequest::default()
    };
    send(&scene, ApiKey::ShareAcknowledge, &close).await;
    assert_eq!(acquired(&ask(&scene, &fetch("b", 1, &[])).await), [(0, 2, 2)]);
}

#[tokio::test]
async fn acknowledging_records_of_another_member_fails() {
    let scene = new_scene().await;
    scene.metadata.rig.append(0, 3);
    ask(&scene, &fetch("a", 0, &[])).await;
    ask(&scene, &ShareFetchRequest { max_wait_ms: 0, ..fetch("b", 0, &[]) }).await;
    let foreign = ShareFetchRequest { max_wait_ms: 0, ..fetch("b", 1, &[(0, 2, ACCEPT)]) };
    let response = ask(&scene, &foreign).await;
    assert_eq!(only(&response).acknowledge_error_code, ErrorCode::InvalidRecordState.number());
}

#[tokio::test]
async fn new_leader_continues_from_the_stored_state() {
    let mut scene = new_scene().await;
    scene.metadata.rig.append(0, 4);
    ask(&scene, &fetch("a", 0, &[])).await;
    let accepting = ShareFetchRequest { max_wait_ms: 0, ..fetch("a", 1, &[(1, 2, ACCEPT)]) };
    assert_eq!(only(&ask(&scene, &accepting).await).acknowledge_error_code, 0);
    scene.metadata.next_epoch(TOPIC_ID, 1);
    let response = ask(&scene, &fetch("a", 0, &[])).await;
    let offsets: Vec<(i64, i64)> =
        acquired(&response).iter().map(|(first, last, _)| (*first, *last)).collect();
    assert_eq!(offsets, [(0, 0), (3, 3)]);
}

#[tokio::test]
async fn invalid_sessions_are_refused() {
    let scene = new_scene().await;
    let error = async |request: ShareFetchRequest| ErrorCode::from(ask(&scene, &request).await.error_code);
    assert_eq!(error(fetch("a", 3, &[])).await, ErrorCode::ShareSessionNotFound);
    assert_eq!(error(fetch("a", 0, &[(0, 0, ACCEPT)])).await, ErrorCode::InvalidRequest);
    assert_eq!(error(fetch("", 0, &[])).await, ErrorCode::InvalidRequest);
    assert_eq!(error(fetch(&"a".repeat(37), 0, &[])).await, ErrorCode::InvalidRequest);
    let renewing = ShareFetchRequest { is_renew_ack: true, ..fetch("a", 0, &[]) };
    assert_eq!(error(renewing).await, ErrorCode::InvalidRequest);
}

#[tokio::test]
async fn only_a_change_of_its_partition_closes_a_share_partition() {
    let mut scene = new_scene().await;
    let shares = Arc::clone(&scene.metadata.rig.broker.shares);
    let place = ottla_share::TopicIdPartition { topic_id: TOPIC_ID, partition: 0 };
    let mut publisher = ottla_broker::share::SharePartitionPublisher(Arc::clone(&shares));
    shares.open(&GROUP, place).unwrap();
    publisher.apply(&scene.metadata.create("other", Uuid::from_halves(3, 3), 1));
    assert!(shares.find(&GROUP, place).is_some());
    publisher.apply(&scene.metadata.next_epoch(TOPIC_ID, 1));
    assert!(shares.find(&GROUP, place).is_none());
}

/// The pause after a failed dead letter.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// Only a failing test waits this long.
const PATIENCE: Duration = Duration::from_secs(30);
const LETTERS: &str = "dlq.jobs";
const LETTERS_ID: Uuid = Uuid::from_halves(4, 4);
const ENABLE: &str = "errors.deadletterqueue.group.enable";

impl Scene {
    /// Sets a key of the group or of the dead-letter topic.
    fn set(&mut self, resource: &'static str, name: &str, value: &str) {
        let record = ConfigRecord {
            resource_type: if resource == LETTERS { 2 } else { 32 },
            resource_name: resource.into(),
            name: name.into(),
            value: Some(value.into()),
            ..ConfigRecord::default()
        };
        let delta = self.metadata.apply(vec![record.into()]);
        ottla_broker::share::SharePartitionPublisher(Arc::clone(&self.metadata.rig.broker.shares))
            .apply(&delta);
    }

    /// Each dead letter as its value and the values of its headers.
    fn letters(&self) -> Vec<String> {
        let partition = self.metadata.rig.partitions().partition(LETTERS, 0).unwrap();
        let read = partition.read(&Read {
            reader: Reader::OfLeader,
            offset: Offset(0),
            bytes_max: 1 << 20,
            min_one_message: true,
            isolation: FetchIsolation::HighWatermark,
            current_leader_epoch: None,
            last_fetched_epoch: None,
        });
        let Some(read) = ottla_broker::share::read::read_records(read.unwrap()).unwrap() else {
            return Vec::new();
        };
        let (mut letters, mut decompressor) = (Vec::new(), Decompressor::with_limit(1 << 20));
        for batch in Batches::new(&read.bytes) {
            for record in batch.unwrap().records(&mut decompressor).unwrap().map(Result::unwrap) {
                let values =
                    std::iter::once(record.value).chain(record.headers.iter().map(|header| header.value));
                let texts: Vec<_> =
                    values.map(|value| String::from_utf8_lossy(value.unwrap_or(b"-"))).collect();
                letters.push(texts.join("|"));
            }
        }
        letters
    }

    fn blocked(&self) -> i64 {
        self.metadata.rig.broker.shares.dead_letters_blocked().get(&GROUP).copied().unwrap_or(0)
    }

    /// A member acquires the first records, acknowledges them and closes its session.
    async fn visit(&self, acknowledgements: &[(i64, i64, i8)]) -> Vec<(i64, i64, i16)> {
        let got = acquired(&ask(self, &fetch("a", 0, &[])).await);
        ask(self, &ShareFetchRequest { max_wait_ms: 0, max_records: 0, ..fetch("a", -1, acknowledgements) })
            .await;
        got
    }
}

/// A group that names a topic for dead letters, which has not agreed yet, and records with these values.
async fn scene_with_letters(values: &[&[u8]]) -> Scene {
    let mut scene = new_scene().await;
    let feature =
        FeatureLevelRecord { name: SHARE_VERSION.into(), feature_level: 2, ..FeatureLevelRecord::default() };
    scene.metadata.apply(vec![feature.into()]);
    scene.metadata.create(LETTERS, LETTERS_ID, 1);
    scene.set("g", "errors.deadletterqueue.topic.name", LETTERS);
    let mut builder = BatchBuilder::new(BatchSettings::default());
    for value in values {
        builder.append(&NewRecord { timestamp: NOW, key: None, value: Some(value), headers: &[] }).unwrap();
    }
    scene.metadata.rig.append_batch(0, &builder.build(&mut Compressor::new()).unwrap());
    scene
}

/// Lets the node's tasks and the coordinator's thread work until a condition holds. The node's clock stands still meanwhile.
async fn until(holds: impl AsyncFn() -> bool) {
    let begun = std::time::Instant::now();
    while !holds().await {
        assert!(begun.elapsed() < PATIENCE, "the condition never holds");
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn letters_wait_for_the_topics_consent_and_outlast_the_last_member() {
    let mut scene = scene_with_letters(&[b"good", b"bad"]).await;
    scene.visit(&[(0, 0, ACCEPT), (1, 1, REJECT)]).await;
    until(async || scene.blocked() == 1).await;
    assert_eq!(scene.letters(), [""; 0]);
    scene.set(LETTERS, ENABLE, "true");
    scene.metadata.rig.clock.advance(FIRST_PAUSE);
    until(async || scene.blocked() == 0).await;
    scene.metadata.rig.append(0, 1);
    assert_eq!(scene.visit(&[]).await, [(2, 2, 1)]);
    assert_eq!(scene.letters(), ["-|topic|0|1|g|1|Offset rejected by client."]);
}

#[tokio::test]
async fn next_leader_writes_the_letters_and_omits_only_copies_that_are_too_large() {
    let mut scene = scene_with_letters(&[b"one", &[b'x'; 600], b"three"]).await;
    scene.set("g", "errors.deadletterqueue.copy.record.enable", "true");
    scene.visit(&[(0, 2, REJECT)]).await;
    until(async || scene.blocked() == 3).await;
    let delta = scene.metadata.next_epoch(TOPIC_ID, 1);
    ottla_broker::share::SharePartitionPublisher(Arc::clone(&scene.metadata.rig.broker.shares)).apply(&delta);
    scene.set(LETTERS, "max.message.bytes", "500");
    scene.set(LETTERS, ENABLE, "true");
    scene.metadata.rig.append(0, 1);
    assert_eq!(scene.visit(&[]).await, [(3, 3, 1)]);
    until(async || scene.letters().len() >= 3).await;
    let expected = [
        "one|topic|0|0|g|1|Offset rejected by client.",
        "-|topic|0|1|g|1|Offset rejected by client.|The record exceeds max.message.bytes of the dead-letter topic.",
        "three|topic|0|2|g|1|Offset rejected by client.",
    ];
    assert_eq!(scene.letters(), expected);
}

#[tokio::test]
async fn delay_runs_on_while_members_come_and_go_and_wakes_a_fetch() {
    let mut scene = new_scene().await;
    scene.set("g", "ottla.share.retry.delay.ms", "50");
    let rig = &scene.metadata.rig;
    rig.append(0, 1);
    assert_eq!(scene.visit(&[(0, 0, RELEASE)]).await, [(0, 0, 1)]);
    rig.clock.advance(Duration::from_millis(49));
    rig.append(0, 1);
    assert_eq!(acquired(&ask(&scene, &fetch("b", 0, &[])).await), [(1, 1, 1)]);
    let waiting = ShareFetchRequest { max_wait_ms: i32::MAX, ..fetch("b", 1, &[]) };
    let waiting = tokio::time::timeout(PATIENCE, ask(&scene, &waiting));
    let end_delay = async { rig.clock.advance(Duration::from_millis(1)) };
    let (response, ()) = futures_util::future::join(waiting, end_delay).await;
    assert_eq!(acquired(&response.expect("the fetch is woken")), [(0, 0, 2)]);
}

#[tokio::test]
async fn key_that_is_set_after_the_fetch_applies_to_its_records() {
    let mut scene = scene_with_letters(&[b"bad"]).await;
    scene.set(LETTERS, ENABLE, "true");
    scene.set("g", "errors.deadletterqueue.topic.name", "");
    ask(&scene, &fetch("a", 0, &[])).await;
    scene.set("g", "errors.deadletterqueue.topic.name", LETTERS);
    ask(&scene, &ShareFetchRequest { max_records: 0, ..fetch("a", 1, &[(0, 0, REJECT)]) }).await;
    until(async || scene.letters().len() == 1).await;
}

#[tokio::test]
async fn removing_the_key_gives_up_waiting_letters() {
    let mut scene = scene_with_letters(&[b"bad"]).await;
    scene.visit(&[(0, 0, REJECT)]).await;
    until(async || scene.blocked() == 1).await;
    scene.set("g", "errors.deadletterqueue.topic.name", "");
    scene.metadata.rig.clock.advance(FIRST_PAUSE);
    let state = StatePartition { group_id: GROUP, topic_id: TOPIC_ID, partition: 0 };
    let states = &scene.metadata.rig.broker.shares.states;
    until(async || {
        let summary = states.ask(&state, &Request::ReadSummary).await;
        matches!(summary, Response::ReadSummary(summary) if summary.start_offset == 1)
    })
    .await;
    assert_eq!(scene.letters(), [""; 0]);
}
