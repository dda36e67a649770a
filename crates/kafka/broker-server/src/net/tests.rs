//! Connections of misbehaving and waiting clients, over sockets of this machine.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ottla_broker::gates::RequestMemory;
use ottla_broker::testing::{Rig, TOPIC, batch};
use ottla_security::{ClientQuotas, QuotaEntity, QuotaKey, QuotaKind, QuotaName};
use ottla_wire::api::api_versions::ApiVersionsRequest;
use ottla_wire::api::fetch::{FetchPartition, FetchRequest, FetchTopic};
use ottla_wire::api::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use ottla_wire::api::{ApiKey, RequestBody, encode_request};
use ottla_wire::header::RequestHeader;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::Instant;

use super::{ConnectionOptions, ConnectionTask};

const VERSION: i16 = 3;

/// The length of the size before a frame.
const SIZE_BYTES: usize = 4;

const IDLE_MAX: Duration = Duration::from_secs(600);

/// A node whose connections run on the thread of the test.
struct Scene {
    rig: Rig,
    memory: Arc<RequestMemory>,
    stop: watch::Sender<bool>,
}

impl Scene {
    fn new(memory_bytes_max: i64) -> Self {
        Self { rig: Rig::new(), memory: RequestMemory::new(memory_bytes_max), stop: watch::channel(false).0 }
    }

    async fn connect(&self) -> TcpStream {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        let connection = self.rig.context(ApiKey::ApiVersions, VERSION).connection;
        let options = ConnectionOptions {
            request_bytes_max: 10 << 20,
            idle_max: Some(IDLE_MAX),
            memory: Arc::clone(&self.memory),
            linger: Arc::default(),
        };
        let task = ConnectionTask::new(Arc::clone(&self.rig.broker), connection, stream, options);
        tokio::spawn(task.run(self.stop.subscribe()));
        client
    }

    /// Connects a client whose produce request waits for another replica.
    async fn connect_waiting_producer(&self) -> TcpStream {
        self.rig.create_replicated_topic();
        let mut client = self.connect().await;
        client.write_all(&waiting_produce()).await.unwrap();
        while self.rig.partition(0).waiters().len() == 0 {
            tokio::task::yield_now().await;
        }
        client
    }

    /// How many requests like [`frame`] the node has handled.
    fn requests(&self) -> usize {
        const METRIC: &str =
            "kafka_network_requestmetrics_requests_total{request=\"ApiVersions\",version=\"3\"} ";
        let metrics = ottla_broker::metrics::text(&self.rig.broker, ottla_broker::metrics::Format::Text);
        metrics.lines().find_map(|line| line.strip_prefix(METRIC)).map_or(0, |count| count.parse().unwrap())
    }
}

fn frame() -> Bytes {
    let body = ApiVersionsRequest {
        client_software_name: "test".into(),
        client_software_version: "1".into(),
        ..ApiVersionsRequest::default()
    };
    frame_of(0, ApiKey::ApiVersions, VERSION, &RequestBody::ApiVersions(body))
}

fn frame_of(correlation_id: i32, api_key: ApiKey, version: i16, body: &RequestBody) -> Bytes {
    let header = RequestHeader {
        request_api_key: api_key as i16,
        request_api_version: version,
        correlation_id,
        ..RequestHeader::default()
    };
    let mut frame = BytesMut::zeroed(SIZE_BYTES);
    encode_request(&header, body, &mut frame).unwrap();
    let size = (frame.len() - SIZE_BYTES) as u32;
    frame[..SIZE_BYTES].copy_from_slice(&size.to_be_bytes());
    frame.freeze()
}

/// A header without a body.
fn frame_with_version(api_key: ApiKey, version: i16) -> Bytes {
    let mut frame = vec![0, 0, 0, 10];
    frame.extend([api_key as i16, version].iter().flat_map(|number| number.to_be_bytes()));
    frame.extend([0, 0, 0, 0, 0xff, 0xff]);
    frame.into()
}

/// A produce request that waits, since a replica of its topic lags. Its correlation id is 1.
fn waiting_produce() -> Bytes {
    produce(-1)
}

pub(super) fn produce(acks: i16) -> Bytes {
    let records = PartitionProduceData { records: Some(batch(1)), ..PartitionProduceData::default() };
    let topic =
        TopicProduceData { name: TOPIC.into(), partition_data: vec![records], ..TopicProduceData::default() };
    let request =
        ProduceRequest { acks, timeout_ms: 1000, topic_data: vec![topic], ..ProduceRequest::default() };
    frame_of(1, ApiKey::Produce, 9, &RequestBody::Produce(request))
}

/// A fetch that waits for records, with far more partitions than there are.
fn large_waiting_fetch() -> Bytes {
    let partition = |partition| FetchPartition { partition, ..FetchPartition::default() };
    let topic = FetchTopic {
        topic: TOPIC.into(),
        partitions: (0..5000).map(partition).collect(),
        ..FetchTopic::default()
    };
    let request = FetchRequest {
        replica_id: -1,
        max_wait_ms: 500,
        min_bytes: 1,
        max_bytes: 1,
        session_epoch: -1,
        topics: vec![topic],
        ..FetchRequest::default()
    };
    frame_of(0, ApiKey::Fetch, 12, &RequestBody::Fetch(request))
}

async fn answer(client: &mut TcpStream) -> usize {
    let size = client.read_u32().await.unwrap() as usize;
    client.read_exact(&mut vec![0; size]).await.unwrap()
}

/// Whether the node closes the connection; skips what it still sends.
async fn is_closed(client: &mut TcpStream) -> bool {
    tokio::io::copy(client, &mut tokio::io::sink()).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn idle_connection_is_closed() {
    let scene = Scene::new(-1);
    let mut client = scene.connect().await;
    let start = Instant::now();
    tokio::time::sleep(IDLE_MAX / 2).await;
    client.write_all(&frame()).await.unwrap();
    answer(&mut client).await;
    assert!(is_closed(&mut client).await);
    assert_eq!(start.elapsed().as_secs(), (IDLE_MAX * 3 / 2).as_secs());
}

#[tokio::test]
async fn disconnect_after_requests_is_noticed() {
    let scene = Scene::new(-1);
    let mut client = scene.connect().await;
    let start = Instant::now();
    for _ in 0..2 {
        client.write_all(&frame()).await.unwrap();
        answer(&mut client).await;
    }
    client.shutdown().await.unwrap();
    assert!(is_closed(&mut client).await);
    assert!(start.elapsed() < IDLE_MAX, "closed because the client disconnected, not because it was idle");
}

#[tokio::test(start_paused = true)]
async fn client_that_never_reads_is_closed() {
    let scene = Scene::new(-1);
    let mut client = scene.connect().await;
    let frames = frame().repeat(1000);
    // The node stops reading while the client does not take responses, so that not all frames can be sent.
    let sent = async { while client.write_all(&frames).await.is_ok() {} };
    let start = Instant::now();
    sent.await;
    assert_eq!(start.elapsed().as_secs(), IDLE_MAX.as_secs(), "closed because it was idle");
}

#[tokio::test]
async fn invalid_frame_gets_earlier_responses_before_close() {
    let scene = Scene::new(-1);
    let mut client = scene.connect().await;
    let too_small = (-1_i32).to_be_bytes();
    client.write_all(&[&frame()[..], &frame(), &too_small].concat()).await.unwrap();
    answer(&mut client).await;
    answer(&mut client).await;
    assert!(is_closed(&mut client).await);
}

#[tokio::test]
async fn all_requests_are_answered_after_client_stops_sending() {
    const REQUESTS: usize = 2000;
    let scene = Scene::new(-1);
    let mut client = scene.connect().await;
    client.write_all(&frame().repeat(REQUESTS)).await.unwrap();
    client.shutdown().await.unwrap();
    for _ in 0..REQUESTS {
        answer(&mut client).await;
    }
    assert!(is_closed(&mut client).await);
}

#[tokio::test]
async fn invalid_requests_are_logged() {
    let scene = Scene::new(-1);
    let too_small = Bytes::copy_from_slice(&(-1_i32).to_be_bytes());
    let unknown_version = frame_with_version(ApiKey::Metadata, i16::MAX);
    let malformed = frame_with_version(ApiKey::Metadata, VERSION);
    let failed_without_response = produce(0);
    for (lines, sent) in
        [(1, too_small), (2, unknown_version), (3, malformed), (4, failed_without_response), (4, frame())]
    {
        let mut client = scene.connect().await;
        client.write_all(&sent).await.unwrap();
        client.shutdown().await.unwrap();
        assert!(is_closed(&mut client).await);
        assert_eq!(scene.rig.broker.client_log_limiter.lines(), lines);
    }
}

#[tokio::test(start_paused = true)]
async fn unsupported_api_versions_request_is_answered_in_order() {
    let scene = Scene::new(-1);
    scene.rig.create_replicated_topic();
    let mut guess = frame().to_vec();
    guess[SIZE_BYTES + 2..SIZE_BYTES + 4].copy_from_slice(&i16::MAX.to_be_bytes());

    let mut client = scene.connect().await;
    client.write_all(&[&waiting_produce()[..], &guess].concat()).await.unwrap();
    for correlation_id in [1, 0] {
        let size = client.read_u32().await.unwrap() as usize;
        assert_eq!(client.read_i32().await.unwrap(), correlation_id);
        client.read_exact(&mut vec![0; size - 4]).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn only_produce_requests_overlap() {
    let scene = Scene::new(-1);
    scene.rig.create_replicated_topic();
    let mut client = scene.connect().await;
    client.write_all(&[waiting_produce(), waiting_produce(), frame()].concat()).await.unwrap();
    while scene.rig.partition(0).waiters().len() < 2 {
        tokio::task::yield_now().await;
    }
    assert_eq!(scene.requests(), 0, "its response must show the effects of the produce requests");
    for _ in 0..3 {
        answer(&mut client).await;
    }
    assert_eq!(scene.requests(), 1);
}

#[tokio::test(start_paused = true)]
async fn pending_produce_is_answered_at_shutdown() {
    let scene = Scene::new(-1);
    let mut client = scene.connect_waiting_producer().await;
    scene.stop.send_replace(true);
    answer(&mut client).await;
    assert!(is_closed(&mut client).await);
}

#[tokio::test(start_paused = true)]
async fn abandoned_request_is_in_the_metrics() {
    let scene = Scene::new(-1);
    let mut client = scene.connect_waiting_producer().await;
    client.shutdown().await.unwrap();
    assert!(is_closed(&mut client).await);
    let metrics = ottla_broker::metrics::text(&scene.rig.broker, ottla_broker::metrics::Format::Text);
    assert!(metrics.contains("requestmetrics_totaltimems_count{request=\"Produce\"} 1"), "{metrics}");
}

#[tokio::test]
async fn busy_connection_does_not_block_others() {
    const FLOOD: usize = 500;
    let scene = Scene::new(-1);
    let (mut busy, mut other) = (scene.connect().await, scene.connect().await);
    busy.write_all(&frame().repeat(FLOOD)).await.unwrap();
    other.write_all(&frame()).await.unwrap();
    answer(&mut other).await;
    assert!(scene.requests() < FLOOD, "the other client did not wait for all of them");
    for _ in 0..FLOOD {
        answer(&mut busy).await;
    }
}

#[tokio::test(start_paused = true)]
async fn waiting_request_holds_no_memory() {
    const MEMORY: usize = 1000;
    let scene = Scene::new(MEMORY as i64);
    scene.rig.create_topic(1);
    let mut client = scene.connect().await;
    client.write_all(&large_waiting_fetch()).await.unwrap();
    while scene.rig.partition(0).waiters().len() == 0 {
        tokio::task::yield_now().await;
    }
    assert_eq!(scene.memory.numbers(), Some((0, MEMORY)));
    answer(&mut client).await;
}

#[tokio::test]
async fn small_requests_are_served_while_large_ones_use_all_memory() {
    const LARGE: u32 = 1 << 20;
    let scene = Scene::new(100_000);
    let half = Bytes::from([&LARGE.to_be_bytes()[..], &vec![0; LARGE as usize / 2]].concat());
    for _ in 0..3 {
        let (mut client, half) = (scene.connect().await, half.clone());
        tokio::spawn(async move {
            client.write_all(&half).await.unwrap();
            std::future::pending::<()>().await;
        });
    }
    while scene.memory.numbers().unwrap().1 > 0 {
        tokio::task::yield_now().await;
    }
    let mut other = scene.connect().await;
    other.write_all(&frame()).await.unwrap();
    answer(&mut other).await;
    let (taken, _) = scene.memory.numbers().unwrap();
    assert!(taken <= 100_000 + LARGE as usize, "{taken} bytes are taken");
}

#[tokio::test]
async fn throttled_client_is_not_read() {
    let scene = Scene::new(-1);
    scene.rig.create_topic(1);
    let (produce, next) = (produce(1), frame());
    let bytes = (produce.len() - SIZE_BYTES) as f64;
    let mut limits = ClientQuotas::new();
    let key = QuotaKey { entity: QuotaEntity::User(QuotaName::Default), kind: QuotaKind::Produce };
    // The rate is measured over ten seconds: one percent too much costs a tenth of a second.
    limits.set(key, bytes / 10.0 / 1.01);
    scene.rig.broker.quotas.set_limits(Arc::new(limits));
    let mut client = scene.connect().await;
    let begun = Instant::now();
    client.write_all(&[produce, next].concat()).await.unwrap();
    answer(&mut client).await;
    assert_eq!(scene.requests(), 0);
    answer(&mut client).await;
    assert!(begun.elapsed() >= Duration::from_millis(100), "{:?}", begun.elapsed());
}
