//! Connections to nodes in memory.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_link::ConnectionSettings;
use ottla_wire::Versions;
use ottla_wire::api::api_versions::ApiVersionsRequest;
use ottla_wire::api::metadata::MetadataRequest;
use ottla_wire::api::{ApiKey, RequestBody};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{Connecting, Connection, ConnectionError, Connector, Peer, Pool, Purpose, Resolving};
use crate::config::{Address, ClientConfig};
use crate::error::CallError;
use crate::testing::{Answer, Asked, Nodes, config, metadata};

const SECOND: Duration = Duration::from_secs(1);

fn pool(nodes: &Nodes) -> Pool {
    Pool::new(Arc::new(config()), Arc::new(nodes.clone()))
}

fn settings() -> ConnectionSettings {
    ConnectionSettings {
        client_id: "test".into(),
        in_flight_max: 1,
        response_bytes_max: 1000,
        idle: None,
        lost: Arc::default(),
    }
}

async fn connect(pool: &Pool) -> Result<Connection, ConnectionError> {
    pool.connection(Peer::Node(1), Purpose::General, &Address::new("memory", 9001)).await
}

async fn ask(connection: &Connection) -> Result<i32, CallError> {
    let request = MetadataRequest::default();
    connection.call(&request, Versions::ALL, SECOND).await.map(|response| response.controller_id)
}

#[tokio::test(start_paused = true)]
async fn responses_match_requests_in_order() {
    let mut controller = 0;
    let nodes = Nodes::new(move |_| {
        controller += 1;
        metadata(controller, &[]).into()
    });
    let connection = connect(&pool(&nodes)).await.unwrap();
    let request = MetadataRequest::default();
    let first = connection.send(&request, 12, SECOND).await.unwrap();
    let second = connection.send(&request, 1, SECOND).await.unwrap();
    assert_eq!(second.answer().await.unwrap().controller_id, 2);
    assert_eq!(first.answer().await.unwrap().controller_id, 1);
    let versions: Vec<_> = nodes.log().iter().map(|asked| asked.version).collect();
    assert_eq!(versions, [12, 1]);
}

#[tokio::test(start_paused = true)]
async fn silent_node_is_disconnected() {
    let nodes = Nodes::new(|_| Answer::Nothing);
    let connection = connect(&pool(&nodes)).await.unwrap();
    let started = Instant::now();
    let error = ask(&connection).await.unwrap_err();
    assert_eq!(error.to_string(), "no response to Metadata within 1000 ms");
    assert_eq!(started.elapsed(), SECOND);
    assert!(!connection.is_open());
    assert!(ask(&connection).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn silent_node_is_noticed_after_dropped_requests() {
    let nodes = Nodes::new(|_| Answer::Nothing);
    let connection = connect(&pool(&nodes)).await.unwrap();
    for _ in 0..config().in_flight_max {
        drop(connection.send(&MetadataRequest::default(), 12, SECOND).await.unwrap());
    }
    let asked = tokio::time::timeout(2 * SECOND, ask(&connection)).await;
    assert!(asked.expect("no answer comes in time").is_err());
    assert!(!connection.is_open());
}

#[tokio::test(start_paused = true)]
async fn node_that_reads_nothing_is_disconnected() {
    let (client, _node) = tokio::io::duplex(1);
    let connection = Connection::start(Box::new(client), settings());
    let request = MetadataRequest::default();
    let sent = tokio::time::timeout(2 * SECOND, connection.send_unanswered(&request, 12, SECOND)).await;
    assert!(sent.expect("the request ends").is_err());
    assert!(!connection.is_open());
}

#[tokio::test(start_paused = true)]
async fn invalid_responses_close_the_connection() {
    for (raw, expected) in [
        (
            &b"\0\0\0\x05\0\0\0\x07\0"[..],
            "the node responded to request 7, but the response to Some(1) was expected",
        ),
        (
            b"\x7f\0\0\0",
            "the node announced a response of 2130706432 bytes, outside the allowed range of 4 to 268435456",
        ),
        (b"\0\0\0\x06\0\0\0\x01\0\0", "the node's response is malformed: MetadataResponse version 13"),
        (b"\0\0", "no response to Metadata within 1000 ms"),
    ] {
        let nodes = Nodes::new(move |_| Answer::Raw(Bytes::from_static(raw)));
        let connection = connect(&pool(&nodes)).await.unwrap();
        let error = ask(&connection).await.unwrap_err().to_string();
        assert!(error.starts_with(expected), "{error}");
        assert!(!connection.is_open());
    }
}

#[tokio::test(start_paused = true)]
async fn requests_in_flight_are_limited() {
    let (release, held) = oneshot::channel();
    let mut held = Some(held);
    let nodes = Nodes::new(move |_| match held.take() {
        Some(held) => Answer::Later(held),
        None => metadata(1, &[]).into(),
    });
    let mut config = config();
    config.in_flight_max = 2;
    let pool = Pool::new(Arc::new(config), Arc::new(nodes.clone()));
    let connection = connect(&pool).await.unwrap();
    let request = MetadataRequest::default();
    let first = connection.send(&request, 12, SECOND).await.unwrap();
    let second = connection.send(&request, 12, SECOND).await.unwrap();
    let third = connection.send(&request, 12, SECOND);
    assert!(tokio::time::timeout(SECOND / 2, third).await.is_err());
    assert_eq!(connection.in_flight(), 2);
    release.send(metadata(1, &[]).into()).unwrap();
    first.answer().await.unwrap();
    second.answer().await.unwrap();
    assert!(ask(&connection).await.is_ok());
    assert_eq!(connection.in_flight(), 0);
}

#[tokio::test(start_paused = true)]
async fn reconnects_back_off() {
    let nodes = Nodes::new(|_| metadata(1, &[]).into());
    nodes.set_down(9001, true);
    let pool = pool(&nodes);
    let started = Instant::now();
    for _ in 0..4 {
        assert!(matches!(connect(&pool).await, Err(ConnectionError::Connect { .. })));
    }
    let waited = started.elapsed();
    assert!((280..=421).contains(&waited.as_millis()), "{waited:?}");
    nodes.set_down(9001, false);
    let connection = connect(&pool).await.unwrap();
    assert!(ask(&connection).await.is_ok());
    assert_eq!(nodes.connections(), 1);
}

#[tokio::test(start_paused = true)]
async fn idle_connection_closes() {
    let nodes = Nodes::new(|_| metadata(1, &[]).into());
    let pool = pool(&nodes);
    let connection = connect(&pool).await.unwrap();
    tokio::time::sleep(Duration::from_secs(299)).await;
    assert!(connection.is_open());
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(!connection.is_open());
    let started = Instant::now();
    assert!(connect(&pool).await.unwrap().is_open());
    assert_eq!(started.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn highest_common_version_is_used() {
    let nodes = Nodes::new(|_| metadata(1, &[]).into());
    nodes.set_versions(ApiKey::Metadata, 0, 7);
    let connection = connect(&pool(&nodes)).await.unwrap();
    ask(&connection).await.unwrap();
    assert_eq!(nodes.log()[0].version, 7);
    let error = connection.call(&MetadataRequest::default(), Versions::new(8, 9), SECOND).await.unwrap_err();
    assert_eq!(error.to_string(), "the node supports Metadata in versions 0-7, the client requires 8-9");
}

#[tokio::test(start_paused = true)]
async fn api_versions_falls_back_to_version_0() {
    // An old node: responds with UNSUPPORTED_VERSION in version 0 first, then normally.
    let (client, mut node) = tokio::io::duplex(1 << 16);
    let served = tokio::spawn(async move {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        let mut asked = Vec::new();
        for answer in [
            &b"\0\0\0\x10\0\0\0\0\0\x23\0\0\0\x01\0\x12\0\0\0\x02"[..],
            b"\0\0\0\x14\0\0\0\x01\0\0\0\0\0\x01\0\x03\0\0\0\x04\0\0\0\0",
        ] {
            let size = node.read_u32().await.unwrap();
            let mut frame = vec![0; size as usize];
            node.read_exact(&mut frame).await.unwrap();
            asked.push(i16::from_be_bytes([frame[2], frame[3]]));
            node.write_all(answer).await.unwrap();
        }
        asked
    });
    let connection = Connection::start(Box::new(client), settings());
    ottla_link::negotiate(&connection, SECOND).await.unwrap();
    assert_eq!(connection.versions().of(ApiKey::Metadata), Versions::new(0, 4));
    assert_eq!(served.await.unwrap(), [4, 2]);
}

#[tokio::test(start_paused = true)]
async fn request_header_has_the_client_id() {
    let nodes = Nodes::new(|_| Answer::Close);
    connect(&pool(&nodes)).await.unwrap();
    let names = |asked: &Asked| match &asked.body {
        RequestBody::ApiVersions(ApiVersionsRequest { client_software_name, .. }) => {
            client_software_name.to_string()
        }
        other => panic!("{other:?}"),
    };
    assert_eq!(nodes.everything().iter().map(names).collect::<Vec<_>>(), ["ottla"]);
}

/// A node that throttles the client with each response, for this many milliseconds.
fn throttling(milliseconds: i32) -> Nodes {
    Nodes::new(move |_| {
        let mut answer = metadata(1, &[]);
        answer.throttle_time_ms = milliseconds;
        answer.into()
    })
}

#[tokio::test(start_paused = true)]
async fn throttled_connection_sends_nothing() {
    let nodes = throttling(3000);
    let pool = pool(&nodes);
    let connection = connect(&pool).await.unwrap();
    let started = Instant::now();
    ask(&connection).await.unwrap();
    assert_eq!(started.elapsed(), Duration::ZERO);
    ask(&connection).await.unwrap();
    assert_eq!(started.elapsed(), 3 * SECOND);
    // The throttle time continues after the connection is closed.
    connection.close();
    ask(&connect(&pool).await.unwrap()).await.unwrap();
    assert_eq!(started.elapsed(), 6 * SECOND);
    // Brokers before 2.0 have already waited before they respond.
    nodes.set_versions(ApiKey::Metadata, 0, 5);
    let old = pool.connection(Peer::Node(2), Purpose::General, &Address::new("memory", 9002)).await.unwrap();
    ask(&old).await.unwrap();
    ask(&old).await.unwrap();
    assert_eq!(started.elapsed(), 6 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn request_in_flight_outlasts_throttling() {
    let (release, held) = oneshot::channel();
    let mut answers = vec![Answer::Later(held), {
        let mut answer = metadata(1, &[]);
        answer.throttle_time_ms = 5000;
        answer.into()
    }];
    let nodes = Nodes::new(move |_| answers.pop().unwrap());
    let connection = connect(&pool(&nodes)).await.unwrap();
    let request = MetadataRequest::default();
    let first = connection.send(&request, 12, SECOND).await.unwrap();
    let second = connection.send(&request, 12, SECOND).await.unwrap();
    first.answer().await.unwrap();
    tokio::spawn(async move {
        tokio::time::sleep(5 * SECOND).await;
        release.send(metadata(2, &[]).into()).unwrap();
    });
    assert_eq!(second.answer().await.unwrap().controller_id, 2);
}

/// A host with three addresses: the first one hangs and the second one refuses connections.
struct ThreeAddresses {
    nodes: Nodes,
    tried: Arc<Mutex<Vec<u16>>>,
}

impl Connector for ThreeAddresses {
    fn resolve<'a>(&'a self, _: &'a Address) -> Resolving<'a> {
        let targets = [9001, 9002, 9003].map(|port| SocketAddr::from(([10, 0, 0, 1], port)));
        Box::pin(std::future::ready(Ok(targets.into())))
    }

    fn connect<'a>(&'a self, target: SocketAddr, config: &'a ClientConfig) -> Connecting<'a> {
        self.tried.lock().push(target.port());
        self.nodes.connect(target, config)
    }
}

#[tokio::test(start_paused = true)]
async fn each_attempt_tries_next_address() {
    let nodes = Nodes::new(|_| metadata(1, &[]).into());
    nodes.silence(9001);
    nodes.set_down(9002, true);
    let tried = Arc::default();
    let connector = ThreeAddresses { nodes, tried: Arc::clone(&tried) };
    let pool = Pool::new(Arc::new(config()), Arc::new(connector));
    assert!(matches!(connect(&pool).await, Err(ConnectionError::ConnectTimedOut { .. })));
    assert!(matches!(connect(&pool).await, Err(ConnectionError::Connect { .. })));
    connect(&pool).await.unwrap().close();
    // After a connection the host is looked up again.
    assert!(connect(&pool).await.is_err());
    assert_eq!(*tried.lock(), [9001, 9002, 9003, 9001]);
}

#[tokio::test(start_paused = true)]
async fn failed_nodes_come_last() {
    let nodes = Nodes::new(|_| metadata(1, &[]).into());
    let pool = pool(&nodes);
    let connect = async |id: i32| {
        let address = Address::new("memory", 9000 + id as u16);
        pool.connection(Peer::Node(id), Purpose::General, &address).await
    };
    let mut first = HashSet::new();
    for _ in 0..100 {
        first.insert(pool.by_preference(1..=3)[0]);
    }
    assert_eq!(first.len(), 3, "a new client asks any node");
    for id in [2, 1] {
        nodes.set_down(9000 + id as u16, true);
        assert!(connect(id).await.is_err());
        tokio::time::sleep(SECOND).await;
    }
    assert_eq!(pool.by_preference(1..=4)[2..], [2, 1]);
    nodes.set_down(9001, false);
    let _connection = connect(1).await.unwrap();
    assert_eq!(pool.by_preference(1..=2), [1, 2]);
}
