//! Retries against a node in this process.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_client::producer::ProducerRecord;
use ottla_client::{OffsetAndMetadata, TopicPartition};
use ottla_connect_core::{
    BuiltIn, Checks, ConnectorClass, ConnectorKind, Plugins, Refused, Sink, SinkOffsets, StartTask, TaskId,
    Work,
};
use ottla_connect_data::SinkRecord;
use ottla_connect_data::topics::{ConfigRecord, RetryCounts};
use ottla_record::{Header, Offset};
use ottla_testing::TestServer;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};

use super::mode::{Mode, mode};
use super::*;
use crate::runtime::rights::Owner;
use crate::runtime::state::{State, configs};
use crate::runtime::{Child, WorkerConfig, start};

/// The offsets that each connector has written.
static WRITTEN: Mutex<BTreeMap<String, Vec<i64>>> = Mutex::new(BTreeMap::new());

/// Refuses the value `bad`, and fails at the offset of the setting `down`.
struct Target(TaskContext);

impl Sink for Target {
    fn put(&mut self, records: Vec<SinkRecord>) -> Work<'_, Vec<Refused>> {
        Box::pin(async move {
            if records.iter().any(|record| record.offset.to_string() == setting(&self.0.settings, "down")) {
                return Err(TaskError::retriable("down".to_owned()));
            }
            let mut refused = Vec::new();
            for (index, record) in records.iter().enumerate() {
                match record.record.value.value.as_str() {
                    Some("bad") => refused.push(Refused { index, cause: "bad".to_owned() }),
                    _ => WRITTEN.lock().entry(self.0.connector.clone()).or_default().push(record.offset),
                }
            }
            Ok(refused)
        })
    }

    fn flush(&mut self) -> Work<'_, SinkOffsets> {
        Box::pin(async { Ok(Vec::new()) })
    }
}

const START: Start = |context| Box::pin(async { Ok(Box::new(Target(context)) as Box<dyn Sink>) });

static SINKS: [BuiltIn; 1] = [BuiltIn {
    class: ConnectorClass {
        class: "JdbcSinkConnector",
        kind: ConnectorKind::Sink,
        version: "1",
        keys: &[],
        needs_java: |_| None,
    },
    start: StartTask::Sink(START),
    checks: Checks::NONE,
}];

const UPSERT: &str = "insert.mode=upsert pk.mode=record_key";

fn settings(more: &str) -> Settings {
    let words = format!(
        "connector.class=JdbcSinkConnector topics=orders key.converter=StringConverter value.converter=StringConverter {TOPIC}=letters \
         errors.deadletterqueue.context.headers.enable=true {more}"
    );
    words
        .split(' ')
        .filter_map(|word| word.split_once('='))
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}

struct Scene {
    name: &'static str,
    worker: Arc<Worker>,
    _end: watch::Sender<bool>,
    _server: TestServer,
}

impl Scene {
    /// Each record has a key, a value, and the connectors that have made a letter of it.
    async fn new(name: &'static str, records: &[(&str, &str, &str)], committed: i64) -> Self {
        let server = TestServer::builder().topic("orders", 1).topic("letters", 1).start().unwrap();
        let plugins = Plugins { connectors: &SINKS, converters: &[], transforms: &[], predicates: &[] };
        let servers = [("bootstrap.servers".to_owned(), server.bootstrap_servers().to_owned())];
        let config = WorkerConfig::new(servers, plugins, "w".to_owned()).unwrap();
        let (end, ended) = watch::channel(false);
        let (java, _) = Child::start(&config, ended.clone());
        let worker = start(config, java, State::default(), mpsc::unbounded_channel().0, &ended).unwrap();
        worker.configs.catch_up().await.unwrap();
        worker.statuses.catch_up().await.unwrap();
        // A retry waits until its task has all stored settings, and a case may choose the converter.
        let mut stored = settings("");
        stored.shift_remove("value.converter");
        let connector =
            ConfigRecord::Connector { connector: name.to_owned(), settings: Some(stored), owner: None };
        worker.configs.write(&configs(&[connector])).await.unwrap();
        let mut sent = Vec::new();
        for (offset, (key, value, connectors)) in records.iter().enumerate() {
            let record = |topic| ProducerRecord {
                key: Some(key.as_bytes()),
                ..ProducerRecord::value(topic, value.as_bytes())
            };
            sent.push(worker.producer.send(&record("orders")).await.unwrap());
            for connector in connectors.split_whitespace() {
                let offset = offset.to_string();
                let headers = [
                    ("__connect.errors.topic", "orders"),
                    ("__connect.errors.partition", "0"),
                    ("__connect.errors.offset", offset.as_str()),
                    ("__connect.errors.connector.name", connector),
                ];
                let headers =
                    headers.map(|(key, value)| Header { key: key.as_bytes(), value: Some(value.as_bytes()) });
                sent.push(
                    worker
                        .producer
                        .send(&ProducerRecord { headers: &headers, ..record("letters") })
                        .await
                        .unwrap(),
                );
            }
        }
        for delivery in sent {
            delivery.done().await.unwrap();
        }
        let offsets = [(TopicPartition::new("orders", 0), OffsetAndMetadata::new(Offset(committed)))].into();
        worker.admin.alter_group_offsets(&format!("connect-{name}").into(), &offsets).await.unwrap();
        Self { name, worker: Arc::new(worker), _end: end, _server: server }
    }

    /// The offsets that a retry writes, and the state after it.
    async fn retry(&self, more: &str) -> (Vec<i64>, LetterState) {
        requests::retry(&self.worker, self.name).await.unwrap();
        let id = TaskId { connector: self.name.to_owned(), task: 0 };
        let (_order, orders) = watch::channel(Order::Run);
        let mut task =
            Task::new(Arc::clone(&self.worker), id, &SINKS[0], settings(more), Owner::read(None), orders, 1);
        let context = TaskContext {
            connector: self.name.to_owned(),
            settings: settings(more),
            ..TaskContext::default()
        };
        Box::pin(attend(&mut task, &context, START)).await.unwrap();
        (WRITTEN.lock().remove(self.name).unwrap_or_default(), state_of(&self.worker, self.name))
    }
}

#[tokio::test]
async fn own_letters_are_written_once_and_bad_ones_wait_for_the_next_retry() {
    let records =
        [("k", "x", "a a"), ("k", "x", "other"), ("k", "bad", "a"), ("k", "x", "other a"), ("k", "x", "a")];
    let scene = Scene::new("a", &records, 4).await;
    let (written, state) = scene.retry("").await;
    assert_eq!(state.counts, RetryCounts { written: 2, failed: 1, uncommitted: 1, ..RetryCounts::default() });
    assert_eq!((written, state.handled), (vec![0, 3], vec![7]));
    let samples = scene.worker.config.metrics.samples();
    assert_eq!(samples.iter().find(|sample| sample.0.ends_with("records_skipped")).unwrap().2, 1.0);
    let (written, state) = scene.retry("").await;
    assert_eq!((written.len(), state.counts.failed), (0, 1));
    requests::dismiss(&scene.worker, "a").await.unwrap();
    assert_eq!(scene.retry("").await.1.counts, RetryCounts::default());
}

#[tokio::test]
async fn letter_does_not_overwrite_a_newer_row() {
    let records = [
        ("k", "x", "b"),
        ("k", "x", ""),
        ("l", "x", "b"),
        ("l", "bad", "b"),
        ("m", "bad", "b"),
        ("m", "x", "b"),
    ];
    let scene = Scene::new("b", &records, 6).await;
    let (written, state) = scene.retry(UPSERT).await;
    assert_eq!((written, state.counts.superseded, state.counts.failed), (vec![2, 5], 1, 2));
    let counts = scene.retry(UPSERT).await.1.counts;
    assert_eq!((counts.superseded, counts.failed), (1, 1), "the first retry has written a newer m");
}

#[tokio::test]
async fn letter_stays_if_the_newer_record_lacks_its_columns() {
    let event = |note| format!(r#"{{"op":"u","source":{{}},"after":{{"name":"Ann","note":"{note}"}}}}"#);
    let (long, unchanged) = (event("long"), event("__debezium_unavailable_value"));
    let records = [
        ("k", r#"{"name":"Ann","note":"long"}"#, "columns"),
        ("k", r#"{"status":"paid"}"#, ""),
        ("l", &long, "columns"),
        ("l", &unchanged, ""),
        ("m", r#"{"name":"Ann"}"#, "columns"),
        ("m", r#"{"name":"Bob","status":"paid"}"#, ""),
    ];
    let scene = Scene::new("columns", &records, 6).await;
    let json = "value.converter=JsonConverter value.converter.schemas.enable=false";
    let (written, state) = scene.retry(&format!("{UPSERT} {json}")).await;
    assert_eq!((written.len(), state.counts.superseded, state.counts.failed), (0, 1, 2));
}

#[tokio::test]
async fn retry_that_broke_off_goes_on_without_repeats() {
    let scene = Scene::new("c", &vec![("k", "x", "c"); 700], 700).await;
    let (mut written, state) = scene.retry("down=600").await;
    assert_eq!(
        (state.failure.as_deref(), state.is_running, written.is_empty()),
        (Some("down"), false, false)
    );
    written.extend(scene.retry("").await.0);
    assert_eq!(written, (0..700).collect::<Vec<_>>());
}

#[tokio::test]
async fn letter_of_a_deleted_record_stays() {
    let scene = Scene::new("d", &[("k", "x", "d"), ("l", "x", "d")], 2).await;
    let deleted =
        scene.worker.admin.delete_records([(TopicPartition::new("orders", 0), Offset(1))].into()).await;
    assert!(deleted.values().all(Result::is_ok));
    let (written, state) = scene.retry("").await;
    assert_eq!((written, state.counts.failed), (vec![1], 1));
    assert_eq!(scene.retry("").await.1.counts.failed, 1);
}

#[test]
fn sinks_that_cannot_take_old_records_name_the_remedy() {
    let of = |class: &str, more: &str| mode("a", &format!("x.{class}SinkConnector"), &settings(more));
    assert_eq!(
        [of("S3", ""), of("Opensearch", ""), of("Redis", "")],
        [Mode::Files, Mode::ByKey, Mode::Append].map(Ok)
    );
    for (class, more, remedy) in [
        ("Iceberg", "", "topics=letters"),
        ("Jdbc", "insert.mode=upsert pk.mode=record_value", "reset-offsets"),
        ("Elasticsearch", "transforms=t transforms.t.type=ValueToKey", "reset-offsets"),
        ("Elasticsearch", "write.method=UPSERT", "reset-offsets"),
        ("Http", "errors.deadletterqueue.context.headers.enable=false", "headers.enable=true"),
    ] {
        assert!(of(class, more).unwrap_err().contains(remedy), "{class} {more}");
    }
}

#[test]
fn redis_type_wins_over_the_command() {
    for (kind, command, expected) in
        [("STRING", "XADD", Some(Mode::ByKey)), ("HASH", "SET", None), ("STREAM", "SET", Some(Mode::Append))]
    {
        let settings = [
            ("redis.type", kind),
            ("redis.command", command),
            ("errors.deadletterqueue.context.headers.enable", "true"),
        ];
        let settings = settings.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        assert_eq!(mode("a", "RedisSinkConnector", &settings).ok(), expected, "{kind}");
    }
}
