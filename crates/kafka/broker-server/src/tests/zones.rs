//! A leader in zone a, and its follower in zone b as the entry of a client there.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use futures_util::future::{join, join_all};
use ottla_broker::internode::Peers;
use ottla_broker::partitions::fetchers::fetcher::{Fetcher, FetcherOptions};
use ottla_broker::partitions::fetchers::{Change, Inbox};
use ottla_broker::partitions::{Registration, Wanted};
use ottla_broker::request::RequestContext;
use ottla_broker::testing::{NODE, Rig, TOPIC, TOPIC_ID, batch, idempotent_batch, partition_record};
use ottla_broker::zones::ZonesPublisher;
use ottla_controller::features::SHARE_VERSION;
use ottla_controller::image::{MetadataLoader, Provenance};
use ottla_quorum::metadata::follower::MetadataPublisher;
use ottla_record::Offset;
use ottla_wire::ErrorCode;
use ottla_wire::api::fetch::{FetchPartition, FetchRequest, FetchTopic};
use ottla_wire::api::metadata::MetadataRequest;
use ottla_wire::api::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use ottla_wire::api::share_fetch::{self, ShareFetchRequest};
use ottla_wire::api::{ApiKey, Request, ResponseBody};
use ottla_wire::messages::{ConfigRecord, FeatureLevelRecord};
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::partition::PartitionRecord;
use ottla_wire::metadata::partition_change::PartitionChangeRecord;
use ottla_wire::metadata::register_broker::{BrokerEndpoint, BrokerFeature, RegisterBrokerRecord};
use ottla_wire::metadata::topic::TopicRecord;
use ottla_zones::{CROSS_ZONE, ENTRY_FEATURE, FEATURE};
use tempfile::TempDir;

use super::fetchers::{OTHER, Wire, fetch_once};
use crate::api::{self, Started};
use crate::testing::decoded;

const SHOP: &str = "shop,ottla_rack=b";
const NOT_LEADER: i16 = ErrorCode::NotLeaderOrFollower.number();

/// Each request becomes an object at once.
const UPLOAD_AT_ONCE: &str = "ottla.cross.zone.buffer.bytes=1\n";

/// No buffer closes, since the simulated clock does not advance.
const NEVER_UPLOAD: &str = "";

struct Scene {
    // The threads end before the nodes do.
    publishers: [ZonesPublisher; 2],
    leader: Rig,
    entry: Rig,
    wire: Arc<Wire>,
    loader: MetadataLoader,
    next_offset: i64,
    store: TempDir,
}

fn registration(broker_id: i32, rack: &'static str, features: &[&'static str]) -> MetadataRecord {
    let feature = |name: &&'static str| BrokerFeature {
        name: (*name).into(),
        max_supported_version: 1,
        ..BrokerFeature::default()
    };
    let end_point =
        BrokerEndpoint { name: "PLAINTEXT".into(), host: rack.into(), ..BrokerEndpoint::default() };
    RegisterBrokerRecord {
        broker_id,
        broker_epoch: 1,
        end_points: vec![end_point],
        features: features.iter().map(feature).collect(),
        rack: Some(rack.into()),
        fenced: false,
        ..RegisterBrokerRecord::default()
    }
    .into()
}

fn in_sync(isr: &[i32]) -> MetadataRecord {
    PartitionChangeRecord {
        partition_id: 0,
        topic_id: TOPIC_ID,
        isr: Some(isr.to_vec()),
        ..Default::default()
    }
    .into()
}

fn election(leader: i32) -> MetadataRecord {
    PartitionChangeRecord { partition_id: 0, topic_id: TOPIC_ID, leader, ..Default::default() }.into()
}

impl Scene {
    fn new(more: &str) -> Self {
        let store = tempfile::tempdir().unwrap();
        let node = |id, rack| {
            let store = store.path().display();
            Rig::with_config(&format!(
                "node.id={id}\nbroker.rack={rack}\nottla.remote.storage={store}\nottla.cross.zone.direct.bytes=0\n{more}"
            ))
        };
        let leader = node(NODE, "a");
        let entry = node(OTHER, "b");

        let wire = Wire::between(&[&leader, &entry]);
        let peers: Arc<dyn Peers> = Arc::clone(&wire) as _;
        let publishers = [&leader, &entry].map(|rig| ZonesPublisher::new(&rig.broker, &peers));
        entry.partitions().set_broker_epoch(1);
        let mut scene =
            Self { publishers, leader, entry, wire, loader: MetadataLoader::new(), next_offset: 0, store };

        let both = vec![NODE, OTHER];
        let key = ConfigRecord {
            resource_type: 2,
            resource_name: TOPIC.into(),
            name: CROSS_ZONE.into(),
            value: Some("store".into()),
            ..ConfigRecord::default()
        };
        scene.apply(vec![
            FeatureLevelRecord { name: SHARE_VERSION.into(), feature_level: 1, ..Default::default() }.into(),
            registration(NODE, "a", &[FEATURE, ENTRY_FEATURE]),
            registration(OTHER, "b", &[FEATURE, ENTRY_FEATURE]),
            TopicRecord { name: TOPIC.into(), topic_id: TOPIC_ID, ..TopicRecord::default() }.into(),
            PartitionRecord { replicas: both.clone(), isr: both, ..partition_record(TOPIC_ID, 0) }.into(),
            key.into(),
        ]);
        scene
    }

    fn apply(&mut self, records: Vec<MetadataRecord>) {
        for record in records {
            let provenance = Provenance { offset: Offset(self.next_offset), ..Provenance::NONE };
            self.loader.replay(provenance, &record).unwrap();
            self.next_offset += 1;
        }

        let delta = self.loader.publish().unwrap();
        for (rig, publisher) in [&self.leader, &self.entry].into_iter().zip(&mut self.publishers) {
            rig.partitions().apply(&delta);
            rig.broker.metadata.publish(Arc::clone(&delta.image));
            publisher.apply(&delta);
        }
    }

    fn fetcher(&self) -> Fetcher {
        let inbox = Arc::new(Inbox::default());
        let partition = self.entry.partition(0);
        let (source, epoch) = partition.source().unwrap();
        inbox.change(Change::Follow { partition, epoch, turn: 0 });

        let partitions = Arc::downgrade(self.entry.partitions());
        let line = Arc::clone(&self.wire).line(source);
        Fetcher::new(FetcherOptions { source, partitions, line, inbox }).taking_references(true)
    }

    fn objects(&self) -> usize {
        std::fs::read_dir(self.store.path().join("ottla-zones/cluster")).map_or(0, Iterator::count)
    }
}

/// A connection of a client to a node.
struct Client<'a> {
    rig: &'a Rig,
    context: RequestContext,
}

impl<'a> Client<'a> {
    fn of(rig: &'a Rig, id: &'static str) -> Self {
        Self {
            rig,
            context: RequestContext { client_id: Some(id.into()), ..rig.context(ApiKey::Produce, 9) },
        }
    }

    /// Starts the request at once.
    fn send<R: Request>(&self, version: i16, request: &R) -> impl Future<Output = ResponseBody> + use<R> {
        let context = RequestContext { api_key: R::KEY, api_version: version, ..self.context.clone() };
        let body = BytesMut::from(&request.to_bytes(version).unwrap()[..]);
        let started = api::start(&self.rig.broker, context, body).unwrap();

        async move {
            match started {
                Started::Done(reply) => decoded(reply, R::KEY, version),
                Started::Waiting(reply) | Started::Alone(reply) => decoded(reply.await, R::KEY, version),
            }
        }
    }

    /// Returns the error and the offset of a batch with so many records.
    fn produce(&self, records: usize) -> impl Future<Output = (i16, i64)> + use<> {
        self.produce_to(0, batch(records))
    }

    fn produce_to(&self, index: i32, records: Bytes) -> impl Future<Output = (i16, i64)> + use<> {
        self.produce_with(1, index, records)
    }

    fn produce_with(
        &self,
        acks: i16,
        index: i32,
        records: Bytes,
    ) -> impl Future<Output = (i16, i64)> + use<> {
        let partition_data =
            vec![PartitionProduceData { index, records: Some(records), ..Default::default() }];
        let topic_data = vec![TopicProduceData { name: TOPIC.into(), partition_data, ..Default::default() }];
        let sent = self.send(9, &ProduceRequest { acks, timeout_ms: 5000, topic_data, ..Default::default() });

        async move {
            let ResponseBody::Produce(response) = sent.await else { unreachable!() };
            let partition = &response.responses[0].partition_responses[0];
            (partition.error_code, partition.base_offset)
        }
    }

    /// Returns the error, and whether there are records.
    async fn fetch(&self, version: i16, fetch_offset: i64) -> (i16, bool) {
        self.fetch_within(version, fetch_offset, 0).await
    }

    async fn fetch_within(&self, version: i16, fetch_offset: i64, max_wait_ms: i32) -> (i16, bool) {
        let partition = FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..Default::default() };
        let topics =
            vec![FetchTopic { topic: TOPIC.into(), partitions: vec![partition], ..Default::default() }];
        let request =
            FetchRequest { max_wait_ms, min_bytes: 1, max_bytes: 1 << 20, topics, ..FetchRequest::default() };

        let ResponseBody::Fetch(response) = self.send(version, &request).await else { unreachable!() };
        let partition = &response.responses[0].partitions[0];
        (partition.error_code, partition.records.as_ref().is_some_and(|records| !records.is_empty()))
    }

    async fn leader(&self) -> i32 {
        let request = MetadataRequest { topics: None, ..MetadataRequest::default() };
        let ResponseBody::Metadata(response) = self.send(9, &request).await else { unreachable!() };
        response.topics[0].partitions[0].leader_id
    }
}

#[tokio::test]
async fn batches_reach_the_leader_through_the_store_in_their_order() {
    let scene = Scene::new(UPLOAD_AT_ONCE);
    let client = Client::of(&scene.entry, SHOP);

    let responses = join_all([3, 2, 1].map(|records| client.produce(records))).await;
    assert_eq!(responses, [(0, 0), (0, 3), (0, 5)]);
    assert_eq!(scene.objects(), 3);
}

#[tokio::test]
async fn client_without_this_entry_is_refused() {
    let scene = Scene::new(UPLOAD_AT_ONCE);
    assert_eq!(Client::of(&scene.entry, "shop,ottla_rack=a").produce(1).await.0, NOT_LEADER);
    assert_eq!(Client::of(&scene.entry, "shop").produce(1).await.0, NOT_LEADER);
}

#[tokio::test]
async fn entry_that_leaves_the_in_sync_replicas_forwards_its_buffer_at_once() {
    let mut scene = Scene::new(NEVER_UPLOAD);
    let client = Client::of(&scene.entry, SHOP);
    let buffered = [3, 2].map(|records| client.produce(records));

    scene.apply(vec![in_sync(&[NODE])]);
    assert_eq!(join_all(buffered).await, [(0, 0), (0, 3)]);
    assert_eq!(Client::of(&scene.entry, SHOP).produce(1).await.0, NOT_LEADER);
    assert_eq!(scene.objects(), 0);
}

#[tokio::test]
async fn buffered_batches_follow_their_partition_to_the_next_leader() {
    let mut scene = Scene::new(NEVER_UPLOAD);
    let client = Client::of(&scene.entry, SHOP);
    let buffered = [3, 2].map(|records| client.produce(records));

    scene.apply(vec![election(OTHER)]);
    assert_eq!(join_all(buffered).await, [(0, 0), (0, 3)]);
    assert_eq!(scene.entry.partition(0).with_log(|log| log.log_end_offset()), Offset(5));
}

#[tokio::test]
async fn batch_that_the_former_leader_has_appended_is_stored_once() {
    for is_copied in [false, true] {
        let mut scene = Scene::new(UPLOAD_AT_ONCE);
        let sent = Client::of(&scene.entry, SHOP).produce_with(-1, 0, batch(3));
        let mut appended = Registration::for_bytes(1);
        appended.add(&scene.leader.partition(0), Wanted::Appended { seen: Offset(0) });
        appended.done().await;
        if is_copied {
            fetch_once(&mut scene.fetcher()).await;
        }

        scene.apply(vec![election(OTHER), in_sync(&[OTHER])]);
        assert_eq!(sent.await, (0, 0));
        assert_eq!(scene.entry.partition(0).with_log(|log| log.log_end_offset()), Offset(3), "{is_copied}");
    }
}

#[tokio::test]
async fn leader_does_not_buffer_for_a_client_that_will_move_to_its_entry() {
    let scene = Scene::new(NEVER_UPLOAD);
    assert_eq!(Client::of(&scene.leader, SHOP).produce(1).now_or_never(), Some((0, 0)));
}

#[tokio::test]
async fn batch_does_not_overtake_one_that_was_lost() {
    let scene = Scene::new(UPLOAD_AT_ONCE);
    let client = Client::of(&scene.entry, SHOP);
    scene.wire.cut(NODE);
    assert_eq!(client.produce(1).await.0, NOT_LEADER);

    // The client has not been sent that response, so the entry refuses without an upload.
    assert_eq!(client.produce(1).await.0, NOT_LEADER);
    assert_eq!(scene.objects(), 1);
}

#[tokio::test]
async fn first_refusal_waits_for_the_requests_that_would_come_before_the_next() {
    let mut scene = Scene::new(NEVER_UPLOAD);
    let elsewhere = PartitionRecord { replicas: vec![NODE, OTHER], ..partition_record(TOPIC_ID, 1) };
    scene.apply(vec![elsewhere.into()]);

    let client = Client::of(&scene.entry, SHOP);
    let mut refused = Box::pin(client.produce_to(1, batch(1)));
    let buffered = client.produce(1);
    assert!((&mut refused).now_or_never().is_none());

    // This request takes the direct route, and the buffered one with it.
    let next = client.produce(1);
    assert_eq!([refused.await.0, buffered.await.0, next.await.0], [NOT_LEADER, 0, 0]);
}

#[tokio::test]
async fn entry_that_is_out_of_sync_sends_consumers_away() {
    let mut scene = Scene::new(NEVER_UPLOAD);
    for version in [10, 11] {
        assert_eq!(Client::of(&scene.entry, SHOP).fetch(version, 0).await, (0, false));
    }

    scene.apply(vec![in_sync(&[NODE])]);
    for version in [10, 11] {
        assert_eq!(Client::of(&scene.entry, SHOP).fetch(version, 0).await, (NOT_LEADER, false));
    }
    assert_eq!(Client::of(&scene.entry, SHOP).leader().await, NODE);
}

#[tokio::test]
async fn entry_that_is_cut_off_serves_its_records_and_then_names_the_leader() {
    let scene = Scene::new("replica.fetch.wait.max.ms=0\n");
    let client = Client::of(&scene.entry, SHOP);
    let mut fetcher = scene.fetcher();
    scene.leader.append(0, 3);
    fetch_once(&mut fetcher).await;
    fetch_once(&mut fetcher).await;

    scene.entry.clock.advance(Duration::from_secs(2));
    assert_eq!((client.fetch(11, 3).await, client.leader().await), ((0, false), OTHER));

    scene.entry.clock.advance(Duration::from_secs(2));
    assert_eq!((client.fetch(11, 3).await, client.leader().await), ((NOT_LEADER, false), NODE));
    assert_eq!(client.fetch(11, 0).await, (0, true));

    // The response of an idle partition is empty, and counts all the same.
    fetch_once(&mut fetcher).await;
    assert_eq!((client.fetch(11, 3).await, client.leader().await), ((0, false), OTHER));
}

#[tokio::test(start_paused = true)]
async fn fetch_that_waits_ends_soon_after_its_entry_has_become_stale() {
    let scene = Scene::new("replica.fetch.wait.max.ms=0\n");
    fetch_once(&mut scene.fetcher()).await;
    let client = Client::of(&scene.entry, SHOP);
    let began = tokio::time::Instant::now();

    let waiting = client.fetch_within(11, 0, 10_000);
    let staling = async { scene.entry.clock.advance(Duration::from_secs(4)) };
    assert_eq!(join(waiting, staling).await.0, (NOT_LEADER, false));
    assert_eq!(began.elapsed(), Duration::from_millis(500));
}

#[tokio::test]
async fn member_of_a_share_group_learns_the_true_leader_from_every_broker() {
    let scene = Scene::new(NEVER_UPLOAD);
    let leaders = async |id| {
        [Client::of(&scene.leader, id).leader().await, Client::of(&scene.entry, id).leader().await]
    };
    let consumer = "consumer-1,ottla_rack=b";
    assert_eq!([leaders(SHOP).await, leaders(consumer).await], [[OTHER; 2]; 2]);

    let partitions = vec![share_fetch::FetchPartition::default()];
    let request = ShareFetchRequest {
        group_id: Some("jobs".into()),
        member_id: Some("member".into()),
        max_bytes: 1 << 20,
        max_records: 10,
        topics: vec![share_fetch::FetchTopic { topic_id: TOPIC_ID, partitions, ..Default::default() }],
        ..ShareFetchRequest::default()
    };
    let ResponseBody::ShareFetch(response) = Client::of(&scene.entry, SHOP).send(1, &request).await else {
        unreachable!()
    };

    assert_eq!(response.responses[0].partitions[0].error_code, NOT_LEADER);
    assert_eq!([leaders(SHOP).await, leaders(consumer).await], [[NODE; 2], [OTHER; 2]]);
}

#[tokio::test]
async fn redirected_producer_is_appended_at_once_by_the_leader_alone() {
    let scene = Scene::new(NEVER_UPLOAD);
    let [at_leader, at_entry] = [&scene.leader, &scene.entry].map(|rig| Client::of(rig, SHOP));
    let broker = &scene.entry.broker;
    let zone = at_entry.context.zone(broker).unwrap();
    broker
        .partitions
        .zones
        .announce_leader_client(broker, &at_entry.context, zone, &[(TOPIC_ID, false)])
        .await;

    let results =
        [at_entry, at_leader].map(|client| client.produce_to(0, idempotent_batch(1, 0, 0)).now_or_never());
    assert_eq!(results, [Some((NOT_LEADER, -1)), Some((0, 0))]);
}

#[tokio::test]
async fn broker_of_an_earlier_release_is_no_entry() {
    let mut scene = Scene::new(NEVER_UPLOAD);
    scene.apply(vec![registration(OTHER, "b", &[FEATURE])]);
    assert_eq!(Client::of(&scene.leader, SHOP).leader().await, NODE);
}
