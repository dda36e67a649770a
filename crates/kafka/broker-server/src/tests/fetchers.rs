//! Two nodes without sockets: a leader and a follower.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_broker::Broker;
use ottla_broker::internode::{AskError, Asked, Hurry, Line, Peer, Peers};
use ottla_broker::io_pool::IoPool;
use ottla_broker::partitions::eligibility::Candidates;
use ottla_broker::partitions::fetchers::fetcher::{Fetcher, FetcherOptions, Next};
use ottla_broker::partitions::fetchers::{Change, Inbox};
use ottla_broker::partitions::quota::{ThrottledPartitions, ThrottledReplicas};
use ottla_broker::partitions::{Assignment, TopicSettings};
use ottla_broker::testing::{NODE, Rig, TOPIC, TOPIC_ID, assignment, directory_id};
use ottla_config::ServerConfig;
use ottla_controller::image::{MetadataImage, Provenance};
use ottla_io::sim::{Failure, Fault, FaultRule, Operation};
use ottla_record::{LeaderEpoch, Offset};
use ottla_replica::{Acknowledgement, Wait};
use ottla_wire::api::alter_partition::{
    AlterPartitionRequest, AlterPartitionResponse, ResponsePartitionData, ResponseTopicData,
};
use ottla_wire::api::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use ottla_wire::api::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use ottla_wire::api::{ApiKey, RequestBody, ResponseBody};
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::register_broker::RegisterBrokerRecord;
use ottla_wire::{ErrorCode, Uuid};
use parking_lot::Mutex;

use crate::testing::Requests;

/// The id of the follower.
pub(super) const OTHER: i32 = 2;

/// Passes requests between the nodes, and accepts every AlterPartition request.
#[derive(Default)]
pub(super) struct Wire {
    nodes: Mutex<BTreeMap<i32, Weak<Broker>>>,
}

impl Wire {
    pub(super) fn between(rigs: &[&Rig]) -> Arc<Self> {
        let node = |rig: &&Rig| (rig.partitions().node_id(), Arc::downgrade(&rig.broker));
        Arc::new(Self { nodes: Mutex::new(rigs.iter().map(node).collect()) })
    }

    /// No request reaches this node any more.
    pub(super) fn cut(&self, node: i32) {
        self.nodes.lock().remove(&node);
    }
}

impl Peers for Wire {
    fn ask(&self, peer: Peer, _: u32, request: RequestBody) -> Asked {
        let node = match peer {
            Peer::Broker(id) => self.nodes.lock().get(&id).and_then(Weak::upgrade),
            Peer::Controller => None,
        };
        Box::pin(async move {
            match (node, request) {
                (_, RequestBody::AlterPartition(request)) => Ok(granted(&request).into()),
                (Some(broker), request) => Ok(crate::testing::answer(&broker, request).await),
                (None, _) => Err(AskError::Unreachable("no such node".to_owned())),
            }
        })
    }

    fn line(self: Arc<Self>, broker: i32) -> Box<dyn Line> {
        Box::new(WireLine(self.nodes.lock().get(&broker).cloned().unwrap_or_default()))
    }
}

struct WireLine(Weak<Broker>);

impl Line for WireLine {
    fn ask<'a>(
        &'a mut self,
        request: RequestBody,
        hurry: Hurry<'a>,
    ) -> BoxFuture<'a, Result<ResponseBody, AskError>> {
        Box::pin(async move {
            let broker = self.0.upgrade().ok_or_else(|| AskError::Unreachable("no such node".to_owned()))?;
            Ok(crate::testing::answer_hurried(&broker, request, hurry).await)
        })
    }
}

fn granted(request: &AlterPartitionRequest) -> AlterPartitionResponse {
    let topic = |topic: &ottla_wire::api::alter_partition::RequestTopicData| ResponseTopicData {
        topic_id: topic.topic_id,
        partitions: topic
            .partitions
            .iter()
            .map(|asked| ResponsePartitionData {
                partition_index: asked.partition_index,
                leader_id: request.broker_id,
                leader_epoch: asked.leader_epoch,
                isr: asked.new_isr_with_epochs.iter().map(|state| state.broker_id).collect(),
                partition_epoch: asked.partition_epoch + 1,
                ..ResponsePartitionData::default()
            })
            .collect(),
        ..ResponseTopicData::default()
    };
    let topics = request.topics.iter().map(topic).collect();
    AlterPartitionResponse { topics, ..AlterPartitionResponse::default() }
}

/// Both nodes have a replica.
fn replicated(leader: i32, isr: &[i32], epoch: i32) -> Assignment {
    Assignment {
        replicas: vec![NODE, OTHER],
        isr: isr.to_vec(),
        leader,
        partition_epoch: epoch,
        ..assignment(epoch)
    }
}

struct Scene {
    leader: Rig,
    follower: Rig,
    wire: Arc<Wire>,
}

impl Scene {
    fn new() -> Self {
        Self::with("")
    }

    /// With these lines added to both configurations.
    fn with(more: &str) -> Self {
        let follower = format!("node.id={OTHER}\n{more}");
        let (leader, follower) = (Rig::with_config(more), Rig::with_config(&follower));
        let wire = Wire::between(&[&leader, &follower]);
        let scene = Self { leader, follower, wire };
        for rig in [&scene.leader, &scene.follower] {
            rig.partitions().replication.set_brokers(&[(NODE, 1), (OTHER, 1)]);
            rig.partitions().set_broker_epoch(1);
        }
        scene
    }

    /// Applies the same metadata to both nodes.
    fn assign(&self, assignment: &Assignment) {
        set(&self.leader, assignment);
        set(&self.follower, assignment);
    }

    fn fetcher(&self) -> Fetcher {
        let inbox = Arc::new(Inbox::default());
        let partition = self.follower.partition(0);
        let (source, epoch) = partition.source().expect("follows");
        inbox.change(Change::Follow { partition, epoch, turn: 0 });
        Fetcher::new(FetcherOptions {
            source,
            partitions: Arc::downgrade(self.follower.partitions()),
            line: Arc::clone(&self.wire).line(source),
            inbox,
        })
    }

    /// Log end offsets and high watermarks of both logs.
    fn offsets(&self) -> [(i64, i64); 2] {
        [&self.leader, &self.follower].map(|rig| {
            let partition = rig.partition(0);
            (partition.with_log(|log| log.log_end_offset().0), partition.high_watermark().0)
        })
    }

    fn contents(&self) -> [Vec<u8>; 2] {
        [&self.leader, &self.follower].map(|rig| {
            let partition = rig.partition(0);
            partition.with_log(|log| {
                let options = ottla_log::log::ReadOptions {
                    start_offset: log.log_start_offset(),
                    bytes_max: 1 << 20,
                    min_one_message: true,
                    isolation: ottla_log::log::FetchIsolation::LogEnd,
                };
                let Some(slice) = log.read(&options).unwrap().slice else { return Vec::new() };
                let mut bytes = vec![0; slice.len as usize];
                slice.file.read_exact_at(&mut bytes, slice.position.into()).unwrap();
                bytes
            })
        })
    }
}

fn set(rig: &Rig, assignment: &Assignment) {
    set_throttled(rig, assignment, ThrottledReplicas::default());
}

fn set_throttled(rig: &Rig, assignment: &Assignment, throttled_replicas: ThrottledReplicas) {
    let settings = TopicSettings::new(&rig.broker.config.topic_defaults, &rig.broker.config);
    let settings = TopicSettings { throttled_replicas, ..settings };
    rig.partitions().set_topic(&TOPIC.into(), TOPIC_ID, &settings, std::slice::from_ref(assignment));
}

/// Sends one request and handles its response.
pub(super) async fn fetch_once(fetcher: &mut Fetcher) {
    match fetcher.next_step() {
        Next::Ask(request) => fetcher.ask(*request).await,
        Next::Rest(until) => panic!("nothing to ask before {until:?}"),
        Next::Stop => panic!("the node has stopped"),
    }
}

#[tokio::test(start_paused = true)]
async fn follower_acknowledges_only_flushed_records() {
    let scene = Scene::with("log.flush.interval.messages=1\n");
    scene.assign(&replicated(NODE, &[NODE, OTHER], 0));
    scene.leader.append(0, 3);
    let mut fetcher = scene.fetcher();
    fetch_once(&mut fetcher).await;
    assert_eq!(scene.follower.partition(0).with_log(|log| log.durable_point()), Offset(3));

    scene.leader.append(0, 2);
    scene.follower.disk.add_fault(FaultRule::once(
        Operation::Sync,
        ".log",
        Fault::Fail(Failure::TooManyOpenFiles),
    ));
    fetch_once(&mut fetcher).await;
    assert!(matches!(fetcher.next_step(), Next::Rest(Some(_))));
    scene.follower.partitions().run_tick();
    scene.follower.clock.advance(Duration::from_secs(1));
    assert!(matches!(fetcher.next_step(), Next::Ask(_)));
}

#[tokio::test(start_paused = true)]
async fn fetcher_of_another_turn_leaves_the_log_alone() {
    let scene = Scene::new();
    scene.assign(&replicated(NODE, &[NODE, OTHER], 0));
    scene.leader.append(0, 3);
    let mut fetcher = scene.fetcher();
    fetcher.inbox().change(Change::Follow {
        partition: scene.follower.partition(0),
        epoch: LeaderEpoch(0),
        turn: 1,
    });
    fetch_once(&mut fetcher).await;
    assert_eq!(scene.offsets(), [(3, 0), (0, 0)]);
}

#[tokio::test(start_paused = true)]
async fn follower_copies_its_leader() {
    let scene = Scene::new();
    scene.assign(&replicated(NODE, &[NODE, OTHER], 0));
    scene.leader.append(0, 3);
    let mut fetcher = scene.fetcher();
    fetch_once(&mut fetcher).await;
    assert_eq!(scene.offsets(), [(3, 0), (3, 0)]);
    // The next fetch tells the leader that the follower has these records.
    fetch_once(&mut fetcher).await;
    assert_eq!(scene.offsets(), [(3, 3), (3, 3)]);
    let [leader, follower] = scene.contents();
    assert_eq!(leader, follower);
}

/// A follower that has copied the first of two batches, which has exceeded both quotas.
async fn with_exceeded_quotas(throttled: &ThrottledReplicas, isr: &[i32]) -> (Scene, Fetcher) {
    let scene = Scene::with("replica.fetch.max.bytes=1\n");
    let mut config = ServerConfig::clone(&scene.leader.broker.config);
    config.throttle.leader_replication_throttled_rate = 1;
    config.throttle.follower_replication_throttled_rate = 1;
    for rig in [&scene.leader, &scene.follower] {
        rig.partitions().replication.quotas.configure(&config);
        set_throttled(rig, &replicated(NODE, isr, 0), throttled.clone());
    }
    scene.leader.append(0, 3);
    scene.leader.append(0, 1);
    let mut fetcher = scene.fetcher();
    fetch_once(&mut fetcher).await;
    assert_eq!(scene.offsets()[1].0, 3);
    (scene, fetcher)
}

#[tokio::test(start_paused = true)]
async fn leader_throttles_replica() {
    let throttled =
        ThrottledReplicas { as_leader: ThrottledPartitions::Listed(vec![0]), ..ThrottledReplicas::default() };
    let (scene, mut fetcher) = with_exceeded_quotas(&throttled, &[NODE]).await;
    fetch_once(&mut fetcher).await;
    assert_eq!(scene.offsets()[1].0, 3);
    scene.leader.clock.advance(Duration::from_secs(600));
    fetch_once(&mut fetcher).await;
    assert_eq!(scene.offsets()[1].0, 4);
}

#[tokio::test(start_paused = true)]
async fn follower_throttles_replica() {
    let throttled =
        ThrottledReplicas { as_follower: ThrottledPartitions::All, ..ThrottledReplicas::default() };
    let (scene, mut fetcher) = with_exceeded_quotas(&throttled, &[NODE]).await;
    assert!(matches!(fetcher.next_step(), Next::Rest(Some(_))));
    scene.follower.clock.advance(Duration::from_secs(600));
    fetch_once(&mut fetcher).await;
    assert_eq!(scene.offsets()[1].0, 4);
}

#[tokio::test(start_paused = true)]
async fn in_sync_replica_is_not_throttled() {
    let throttled =
        ThrottledReplicas { as_leader: ThrottledPartitions::All, as_follower: ThrottledPartitions::All };
    let (scene, mut fetcher) = with_exceeded_quotas(&throttled, &[NODE, OTHER]).await;
    fetch_once(&mut fetcher).await;
    assert_eq!(scene.offsets()[1].0, 4);
}

#[tokio::test(start_paused = true)]
async fn follower_joins_the_isr() {
    let scene = Scene::new();
    scene.assign(&replicated(NODE, &[NODE], 0));
    scene.leader.append(0, 3);
    assert_eq!(scene.offsets()[0], (3, 3), "the leader is alone in sync");
    let mut fetcher = scene.fetcher();
    fetch_once(&mut fetcher).await;
    assert!(!scene.leader.partition(0).is_in_sync(OTHER));
    fetch_once(&mut fetcher).await;
    let partitions = scene.leader.partitions();
    let (Some(request), _) = partitions.next_isr_update() else { panic!("no proposal") };
    let isr: Vec<_> = request.topics[0].partitions[0]
        .new_isr_with_epochs
        .iter()
        .map(|state| (state.broker_id, state.broker_epoch))
        .collect();
    assert_eq!(isr, [(NODE, 1), (OTHER, 1)]);
    partitions.handle_isr_response(Some(granted(&request).into()));
    assert!(scene.leader.partition(0).is_in_sync(OTHER));
    assert_eq!(partitions.replication_metrics().expands.value(), 1);
    // Older metadata that arrive later change nothing.
    set(&scene.leader, &replicated(NODE, &[NODE], 0));
    assert!(scene.leader.partition(0).is_in_sync(OTHER));
}

#[tokio::test(start_paused = true)]
async fn follower_truncates_diverging_records() {
    let scene = Scene::new();
    // The later follower led first, and appended a record that was not replicated.
    scene.assign(&replicated(OTHER, &[NODE, OTHER], 0));
    scene.follower.append(0, 2);
    scene.assign(&replicated(NODE, &[NODE], 1));
    scene.leader.append(0, 1);
    let mut fetcher = scene.fetcher();
    fetch_once(&mut fetcher).await;
    assert_eq!(scene.offsets()[1], (0, 0));
    fetch_once(&mut fetcher).await;
    assert_eq!(scene.offsets()[1], (1, 1));
    let [leader, follower] = scene.contents();
    assert_eq!(leader, follower);
}

#[tokio::test(start_paused = true)]
async fn follower_restarts_at_leader_log_start() {
    let scene = Scene::new();
    scene.assign(&replicated(NODE, &[NODE], 0));
    (0..4).for_each(|_| scene.leader.append(0, 1));
    scene.leader.partition(0).delete_records_below(3).unwrap();
    let mut fetcher = scene.fetcher();
    fetch_once(&mut fetcher).await;
    fetch_once(&mut fetcher).await;
    assert_eq!(scene.offsets()[1], (4, 4));
    assert_eq!(scene.follower.partition(0).log_start_offset(), Offset(3));
}

#[tokio::test(start_paused = true)]
async fn response_of_former_leader_is_ignored() {
    let scene = Scene::new();
    scene.assign(&replicated(NODE, &[NODE, OTHER], 0));
    scene.leader.append(0, 1);
    let mut fetcher = scene.fetcher();
    let Next::Ask(request) = fetcher.next_step() else { panic!("nothing to ask") };
    // While the response is in flight, the follower becomes the leader.
    set(&scene.follower, &replicated(OTHER, &[NODE, OTHER], 1));
    fetcher.ask(*request).await;
    assert_eq!(scene.offsets()[1], (0, 0));
    assert!(matches!(fetcher.next_step(), Next::Rest(None)), "it has nothing left to copy");
}

#[tokio::test(start_paused = true)]
async fn wait_ends_when_epoch_is_lost() {
    let scene = Scene::new();
    scene.assign(&replicated(NODE, &[NODE, OTHER], 0));
    scene.leader.append(0, 1);
    let partition = scene.leader.partition(0);
    let wait = Wait { leader_epoch: LeaderEpoch(0), offset: Offset(1) };
    assert_eq!(partition.acknowledgement(&wait), Acknowledgement::Pending);
    set(&scene.leader, &replicated(OTHER, &[NODE, OTHER], 1));
    assert_eq!(partition.acknowledgement(&wait), Acknowledgement::Lost);
    // It leads again, and all its records are replicated, but they may be different records.
    set(&scene.leader, &replicated(NODE, &[NODE], 2));
    assert_eq!(partition.high_watermark(), Offset(1));
    assert_eq!(partition.acknowledgement(&wait), Acknowledgement::Lost);
}

/// A consumer's fetch from an offset on. Returns the response for the partition.
async fn consume(rig: &Rig, offset: i64, version: i16, rack: &str) -> PartitionData {
    let request = consumer_request(offset, rack);
    let ResponseBody::Fetch(mut response) = rig.ask(ApiKey::Fetch, version, &request).await else { panic!() };
    response.responses.remove(0).partitions.remove(0)
}

fn consumer_request(offset: i64, rack: &str) -> FetchRequest {
    let partition = FetchPartition {
        current_leader_epoch: 0,
        fetch_offset: offset,
        partition_max_bytes: 1 << 20,
        ..FetchPartition::default()
    };
    let (topic, partitions) = (TOPIC.into(), vec![partition]);
    FetchRequest {
        max_wait_ms: 100,
        min_bytes: 1,
        topics: vec![FetchTopic { topic, topic_id: TOPIC_ID, partitions, ..FetchTopic::default() }],
        rack_id: rack.into(),
        ..FetchRequest::default()
    }
}

#[tokio::test(start_paused = true)]
async fn consumer_reads_replicated_records_from_follower() {
    let scene = Scene::new();
    scene.assign(&replicated(NODE, &[NODE, OTHER], 0));
    scene.leader.append(0, 3);
    let mut fetcher = scene.fetcher();
    fetch_once(&mut fetcher).await;
    let before = consume(&scene.follower, 0, 13, "").await;
    assert_eq!((before.error_code, before.records.unwrap_or_default().len()), (0, 0));
    fetch_once(&mut fetcher).await;
    let after = consume(&scene.follower, 0, 13, "").await;
    assert_eq!((after.error_code, after.high_watermark), (0, 3));
    assert_eq!(after.records.unwrap(), scene.contents()[0]);
    // Older clients do not support fetches from followers.
    let older = consume(&scene.follower, 0, 10, "").await;
    assert_eq!(older.error_code, ErrorCode::NotLeaderOrFollower.number());
}

#[tokio::test(start_paused = true)]
async fn leader_names_replica_in_consumers_rack() {
    const SELECTOR: &str =
        "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector\n";
    let scene = Scene::with(SELECTOR);
    let broker = |(id, rack): (i32, &'static str)| RegisterBrokerRecord {
        broker_id: id,
        broker_epoch: 1,
        rack: Some(rack.into()),
        fenced: false,
        ..RegisterBrokerRecord::default()
    };
    let brokers = [(NODE, "here"), (OTHER, "there")].map(broker).map(MetadataRecord::from);
    let image = MetadataImage::of_snapshot(Provenance::NONE, &brokers).unwrap();
    scene.leader.broker.metadata.publish(Arc::new(image));
    scene.assign(&replicated(NODE, &[NODE, OTHER], 0));
    scene.leader.append(0, 3);
    let mut fetcher = scene.fetcher();
    fetch_once(&mut fetcher).await;
    fetch_once(&mut fetcher).await;
    let there = consume(&scene.leader, 1, 13, "there").await;
    assert_eq!(
        (there.preferred_read_replica, there.high_watermark, there.records.unwrap().len()),
        (OTHER, 3, 0)
    );
    for rack in ["here", "elsewhere", ""] {
        let stays = consume(&scene.leader, 1, 13, rack).await;
        assert_eq!(stays.preferred_read_replica, -1);
        assert_eq!(stays.records.unwrap(), scene.contents()[0]);
    }

    // A session gets the replica even if the partition's offsets have not changed.
    let first = FetchRequest { session_epoch: 0, ..consumer_request(1, "") };
    let ResponseBody::Fetch(opened) = scene.leader.ask(ApiKey::Fetch, 13, &first).await else { panic!() };
    let next =
        FetchRequest { session_id: opened.session_id, session_epoch: 1, ..consumer_request(2, "there") };
    let ResponseBody::Fetch(response) = scene.leader.ask(ApiKey::Fetch, 13, &next).await else { panic!() };
    assert_eq!(response.responses[0].partitions[0].preferred_read_replica, OTHER);

    // The leader serves records that the follower does not have yet.
    scene.leader.append(0, 1);
    assert_eq!(consume(&scene.leader, 4, 13, "there").await.preferred_read_replica, -1);
}

#[tokio::test(start_paused = true)]
async fn append_completes_waiting_fetch() {
    let scene = Scene::new();
    scene.assign(&replicated(NODE, &[NODE, OTHER], 0));
    let mut fetcher = scene.fetcher();
    let before = tokio::time::Instant::now();
    let append = async {
        tokio::time::sleep(Duration::from_millis(20)).await;
        scene.leader.append(0, 1);
    };
    tokio::join!(fetch_once(&mut fetcher), append);
    assert_eq!(before.elapsed().as_millis(), 20);
    assert_eq!(scene.offsets(), [(1, 0), (1, 0)]);
}

#[tokio::test(start_paused = true)]
async fn new_partition_interrupts_idle_fetch() {
    let scene = Scene::new();
    scene.assign(&replicated(NODE, &[NODE, OTHER], 0));
    let mut fetcher = scene.fetcher();
    let inbox = fetcher.inbox();
    let before = tokio::time::Instant::now();
    let (partition, epoch) = (scene.follower.partition(0), LeaderEpoch(0));
    let follow = async {
        tokio::time::sleep(Duration::from_millis(20)).await;
        inbox.change(Change::Follow { partition, epoch, turn: 0 });
    };
    tokio::join!(fetch_once(&mut fetcher), follow);
    assert_eq!(before.elapsed().as_millis(), 20);
    scene.leader.append(0, 1);
    let Next::Ask(request) = fetcher.next_step() else { panic!("nothing to ask") };
    assert_eq!(request.session_epoch, 1, "the session goes on");
    fetcher.ask(*request).await;
    assert_eq!(scene.offsets()[1].0, 1);
}

#[tokio::test(start_paused = true)]
async fn delete_records_waits_for_followers() {
    let scene = Scene::new();
    scene.assign(&replicated(NODE, &[NODE, OTHER], 0));
    scene.leader.append(0, 1);
    scene.leader.append(0, 1);
    let mut fetcher = scene.fetcher();
    fetch_once(&mut fetcher).await;
    fetch_once(&mut fetcher).await;
    let delete = async |timeout_ms| {
        let partition = DeleteRecordsPartition { offset: 1, ..DeleteRecordsPartition::default() };
        let (name, partitions) = (TOPIC.into(), vec![partition]);
        let topics = vec![DeleteRecordsTopic { name, partitions, ..DeleteRecordsTopic::default() }];
        let request = DeleteRecordsRequest { topics, timeout_ms, ..DeleteRecordsRequest::default() };
        let answer = scene.leader.ask(ApiKey::DeleteRecords, 2, &request).await;
        let ResponseBody::DeleteRecords(response) = answer else { panic!() };
        let result = &response.topics[0].partitions[0];
        (result.error_code, result.low_watermark)
    };
    assert_eq!(delete(10).await, (ErrorCode::RequestTimedOut.number(), 0));
    // The follower learns of the deletion in one response, and confirms it in its next request.
    let copy = async {
        fetch_once(&mut fetcher).await;
        fetch_once(&mut fetcher).await;
    };
    let (deleted, ()) = tokio::join!(delete(10_000), copy);
    assert_eq!(deleted, (0, 1));
}

#[tokio::test]
async fn connected_replicas_follow_without_help() {
    let scene = Scene::new();
    scene.assign(&replicated(NODE, &[NODE, OTHER], 0));
    for rig in [&scene.leader, &scene.follower] {
        rig.partitions()
            .connect(Arc::clone(&scene.wire) as Arc<dyn Peers>, [IoPool::start(1).unwrap()].into());
    }
    for end in 1..=20 {
        scene.leader.append(0, 1);
        let wait = Wait { leader_epoch: LeaderEpoch(0), offset: Offset(end) };
        let acknowledged = scene.leader.partition(0).wait_for(wait, Duration::from_secs(30)).await;
        assert_eq!(acknowledged, Acknowledgement::Done);
    }
    assert_eq!(scene.offsets()[1].0, 20);
    // The roles change, and so does the direction of copying.
    for rig in [&scene.follower, &scene.leader] {
        set(rig, &replicated(OTHER, &[NODE, OTHER], 1));
    }
    scene.follower.append(0, 1);
    let wait = Wait { leader_epoch: LeaderEpoch(1), offset: Offset(21) };
    let acknowledged = scene.follower.partition(0).wait_for(wait, Duration::from_secs(30)).await;
    assert_eq!(acknowledged, Acknowledgement::Done);
    scene.leader.partitions().close();
    scene.follower.partitions().close();
}

/// The log directories that the node reports to the controller.
fn reported(rig: &Rig) -> Vec<Uuid> {
    rig.partitions().run_tick();
    rig.partitions().relocations().take().into_iter().map(|replica| replica.directory).collect()
}

#[tokio::test(start_paused = true)]
async fn leader_on_full_disk_gives_up_leadership_until_space() {
    let scene = Scene::new();
    let [home, lost] = [directory_id(0), Uuid::LOST_DIRECTORY];
    let in_directory = |directory, assignment| Assignment {
        directory: Some(directory),
        candidates: Candidates { others: vec![OTHER], ..Candidates::default() },
        ..assignment
    };
    scene.assign(&in_directory(home, replicated(NODE, &[NODE, OTHER], 0)));
    let mut fetcher = scene.fetcher();
    scene.leader.append(0, 1);
    fetch_once(&mut fetcher).await;
    assert_eq!(reported(&scene.leader), [Uuid::ZERO; 0]);

    let used = scene.leader.disk.used_bytes();
    scene.leader.disk.set_capacity(Some(used));
    assert_eq!(reported(&scene.leader), [lost]);
    assert_eq!(reported(&scene.leader), [lost], "repeated until the metadata have it");

    set(&scene.leader, &in_directory(lost, replicated(OTHER, &[OTHER], 1)));
    assert_eq!(reported(&scene.leader), [Uuid::ZERO; 0]);
    scene.leader.disk.set_capacity(Some(used * 100));
    assert_eq!(reported(&scene.leader), [home]);
    set(&scene.leader, &in_directory(home, replicated(OTHER, &[OTHER], 1)));
    assert_eq!(reported(&scene.leader), [Uuid::ZERO; 0]);
}

#[tokio::test(start_paused = true)]
async fn replica_on_full_disk_leads_if_no_other_can() {
    let scene = Scene::new();
    let [home, lost] = [directory_id(0), Uuid::LOST_DIRECTORY];
    let candidates = Candidates { others: vec![OTHER], ..Candidates::default() };
    let led = Assignment { directory: Some(home), candidates, ..replicated(NODE, &[NODE, OTHER], 0) };
    scene.assign(&led);
    let mut fetcher = scene.fetcher();
    fetch_once(&mut fetcher).await;
    scene.leader.disk.set_capacity(Some(0));
    assert_eq!(reported(&scene.leader), [lost]);
    let awaited = Candidates { is_awaited: true, ..Candidates::default() };
    let leaderless = Assignment { directory: Some(lost), candidates: awaited, ..replicated(-1, &[NODE], 1) };
    set(&scene.leader, &leaderless);
    assert_eq!(reported(&scene.leader), [home]);
    set(&scene.leader, &Assignment { directory: Some(home), ..leaderless });
    assert_eq!(reported(&scene.leader), [home], "the controller elects at the second request");
}

#[tokio::test(start_paused = true)]
async fn follower_stops_before_disk_is_full() {
    let scene = Scene::new();
    let home = directory_id(0);
    let led = Assignment { directory: Some(home), ..replicated(NODE, &[NODE, OTHER], 0) };
    scene.assign(&led);
    let mut fetcher = scene.fetcher();
    scene.leader.append(0, 100);
    scene.follower.disk.set_capacity(Some(0));
    fetch_once(&mut fetcher).await;
    assert_eq!(scene.offsets()[1].0, 0);
    assert_eq!(reported(&scene.follower), [Uuid::LOST_DIRECTORY], "its leader does not wait for it");
    scene.follower.clock.advance(Duration::from_secs(10));
    assert!(matches!(fetcher.next_step(), Next::Rest(Some(_))));
    set(&scene.follower, &Assignment { directory: Some(Uuid::LOST_DIRECTORY), ..led });
    scene.follower.disk.set_capacity(None);
    assert_eq!(reported(&scene.follower), [home]);
    fetch_once(&mut fetcher).await;
    assert_eq!(scene.offsets()[1].0, 100);
}

#[tokio::test(start_paused = true)]
async fn high_watermark_ignores_replica_without_space() {
    for (lost, high_watermark) in [(vec![], 2), (vec![OTHER], 3)] {
        let scene = Scene::new();
        let candidates = Candidates { lost, ..Candidates::default() };
        scene.assign(&Assignment { candidates, ..replicated(NODE, &[NODE], 0) });
        let mut fetcher = scene.fetcher();
        // The follower is always one record behind, and so about to join.
        for _ in 0..2 {
            scene.leader.append(0, 1);
            fetch_once(&mut fetcher).await;
        }
        scene.leader.append(0, 1);
        assert_eq!(scene.offsets()[0], (3, high_watermark));
    }
}
