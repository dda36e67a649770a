//! Nodes for tests, as tests use them.

use std::net::TcpListener;
use std::time::Duration;

use ottla_client::Admin;
use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_client::producer::{Producer, ProducerRecord};
use ottla_testing::TestServer;
use ottla_wire::{ErrorCode, KafkaString};
use tokio::runtime::{Builder, Runtime};

/// Far longer than any answer takes.
const LONG: Duration = Duration::from_secs(60);

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().expect("a runtime")
}

fn producer(server: &TestServer, more: &[(&str, &str)]) -> Producer {
    let servers = [("bootstrap.servers", server.bootstrap_servers())];
    Producer::from_properties(servers.iter().chain(more).copied()).expect("a valid configuration")
}

/// Produces a record and waits until the node has it.
async fn produce(producer: &Producer, topic: &str, value: &str) {
    let delivery = producer.send(&ProducerRecord::value(topic, value.as_bytes())).await.expect("sent");
    delivery.done().await.expect("written");
}

fn consumer(server: &TestServer) -> Consumer {
    let config = ConsumerConfig::new([
        ("bootstrap.servers", server.bootstrap_servers()),
        ("group.id", "readers"),
        ("auto.offset.reset", "earliest"),
    ]);
    Consumer::new(config.expect("a valid configuration"))
}

fn admin(server: &TestServer) -> Admin {
    Admin::from_properties([("bootstrap.servers", server.bootstrap_servers())])
        .expect("a valid configuration")
}

#[tokio::test]
async fn group_consumes_what_was_produced() {
    let server = TestServer::start();
    produce(&producer(&server, &[]), "greetings", "hello").await;
    let mut consumer = consumer(&server);
    consumer.subscribe(["greetings"]).await.unwrap();
    let records = consumer.poll(LONG).await.unwrap();
    assert_eq!(records.iter().map(|record| record.value()).collect::<Vec<_>>(), [Some(&b"hello"[..])]);
}

#[tokio::test]
async fn servers_share_nothing() {
    let (one, other) = (TestServer::start(), TestServer::start());
    assert_ne!(one.bootstrap_servers(), other.bootstrap_servers());
    produce(&producer(&one, &[]), "greetings", "hello").await;
    assert_eq!(admin(&one).list_topics().await.unwrap().len(), 1);
    assert_eq!(admin(&other).list_topics().await.unwrap(), []);
}

#[tokio::test]
async fn topics_exist_from_the_start() {
    let builder = TestServer::builder().topic("orders", 3).config("auto.create.topics.enable", "false");
    let server = builder.start().unwrap();
    let topic = producer(&server, &[]).topic("orders").await.unwrap();
    assert_eq!(topic.partitions.len(), 3);
}

#[tokio::test]
async fn producer_without_auto_creation_creates_no_topic() {
    let server = TestServer::start();
    let producer = producer(&server, &[("allow.auto.create.topics", "false")]);
    let metadata = producer.client().metadata();
    metadata.want(&"orders".into());
    metadata.refresh(tokio::time::Instant::now() + LONG).await.unwrap();
    assert_eq!(metadata.cluster().topic("orders").unwrap().error, ErrorCode::UnknownTopicOrPartition);
    assert_eq!(admin(&server).list_topics().await.unwrap(), []);
}

#[tokio::test]
async fn transaction_skips_invalid_records() {
    // A compacted topic refuses records without a key by name, as a contract does.
    let server =
        TestServer::builder().config("log.cleanup.policy", "compact").topic("orders", 1).start().unwrap();
    let mut expected = Vec::new();
    for batch_size in ["200", "1000000"] {
        let skip = ("ottla.transaction.skip.invalid.records", "true");
        let settings =
            [skip, ("transactional.id", "shop"), ("batch.size", batch_size), ("linger.ms", "60000")];
        let producer = producer(&server, &settings);
        producer.init_transactions().await.unwrap();
        let many = if batch_size == "200" { 40 } else { 2500 };
        // The count of records, and how many of them have one good record among them.
        for (count, period) in [(3, 4), (60, 2), (many, many / 2), (1, 2), (5, 1)] {
            producer.begin_transaction().unwrap();
            let mut deliveries = Vec::new();
            for number in 1..=count {
                let value = format!("{batch_size} {count} {number}");
                let key = (number % period == 0).then_some(value.as_bytes());
                let record = ProducerRecord { key, ..ProducerRecord::value("orders", value.as_bytes()) };
                deliveries.push((producer.send(&record).await.unwrap(), key.is_some()));
                expected.extend(key.map(<[u8]>::to_vec));
            }
            producer.commit_transaction().await.unwrap();
            for (delivery, is_good) in deliveries {
                let error = delivery.done().await.err();
                assert_eq!(error.is_none(), is_good);
                assert!(error.is_none_or(
                    |error| error.code() == ErrorCode::InvalidRecord && error.to_string().contains("key")
                ));
            }
        }
    }
    let mut consumer = consumer(&server);
    consumer.subscribe(["orders"]).await.unwrap();
    let mut values = Vec::new();
    while values.last() != expected.last() {
        let records = consumer.poll(LONG).await.unwrap();
        assert!(!records.is_empty());
        values.extend(records.iter().map(|record| record.value().unwrap().to_vec()));
    }
    assert_eq!(values, expected);
}

#[test]
fn errors_name_the_cause() {
    let error = |builder: ottla_testing::TestServerBuilder| builder.start().unwrap_err().to_string();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let expected = format!("listener PLAINTEXT: port {port} is in use by another program");
    assert_eq!(error(TestServer::builder().port(port)), expected);
    let said = error(TestServer::builder().topic("a/b", 1));
    assert!(said.starts_with("cannot create topic a/b: "), "{said}");
    let said = error(TestServer::builder().config("num.network.threads", "many"));
    assert!(said.contains("num.network.threads"), "{said}");
}

#[test]
fn advance_ends_sessions() {
    let server = TestServer::start();
    // The member ends with its runtime, like one that crashes.
    runtime().block_on(async {
        produce(&producer(&server, &[]), "greetings", "hello").await;
        let mut consumer = consumer(&server);
        consumer.subscribe(["greetings"]).await.unwrap();
        consumer.poll(LONG).await.unwrap();
        std::mem::forget(consumer);
    });
    let members = || {
        let group = KafkaString::from("readers");
        let groups = std::slice::from_ref(&group);
        let described = runtime().block_on(async { admin(&server).describe_groups(groups, false).await });
        described[&group].as_ref().unwrap().members.len()
    };
    assert_eq!(members(), 1);
    server.advance(Duration::from_secs(46));
    assert_eq!(members(), 0);
}

#[test]
fn advance_aborts_transactions() {
    let server = TestServer::start();
    runtime().block_on(async {
        let producer = producer(&server, &[("transactional.id", "payments")]);
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
        produce(&producer, "greetings", "hello").await;
        std::mem::forget(producer);
    });
    let state = || {
        let id = KafkaString::from("payments");
        let ids = std::slice::from_ref(&id);
        let described = runtime().block_on(async { admin(&server).describe_transactions(ids).await });
        described[&id].as_ref().unwrap().state.to_string()
    };
    assert_eq!(state(), "Ongoing");
    server.advance(Duration::from_secs(80));
    assert!(["PrepareAbort", "CompleteAbort"].contains(&&*state()));
}

#[test]
fn page_has_the_test_that_runs_here() {
    let page = include_str!("../../../docs/build/testing.md");
    assert!(page.contains(include_str!("orders.rs")), "docs/build/testing.md differs from tests/orders.rs");
}
