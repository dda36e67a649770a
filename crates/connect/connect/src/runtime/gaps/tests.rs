//! Runs the task of a sink against a node in this process.

use std::sync::Arc;

use ottla_client::OffsetAndMetadata;
use ottla_client::producer::ProducerRecord;
use ottla_connect_core::{
    BuiltIn, Checks, ConnectorClass, ConnectorKind, Plugins, Refused, Sink, SinkOffsets, StartTask, Work,
};
use ottla_connect_data::topics::{ConfigRecord, OffsetKey, Settings};
use ottla_connect_data::{SinkRecord, SourceOffset};
use ottla_record::Offset;
use ottla_testing::TestServer;
use tokio::sync::{mpsc, watch};

use super::*;
use crate::runtime::connector_offsets::ConnectorOffsets;
use crate::runtime::rights::Owner;
use crate::runtime::state::{State, configs};
use crate::runtime::task::{Order, Task};
use crate::runtime::{Child, WorkerConfig, start};

/// Ends its task at the first record, so that nothing is committed.
struct FailingSink;

impl Sink for FailingSink {
    fn put(&mut self, _: Vec<SinkRecord>) -> Work<'_, Vec<Refused>> {
        Box::pin(async { Err(TaskError::Stop("a record has come".to_owned())) })
    }

    fn flush(&mut self) -> Work<'_, SinkOffsets> {
        Box::pin(async { Ok(Vec::new()) })
    }
}

static SINKS: [BuiltIn; 1] = [BuiltIn {
    class: ConnectorClass {
        class: "Failing",
        kind: ConnectorKind::Sink,
        version: "1",
        keys: &[],
        needs_java: |_| None,
    },
    start: StartTask::Sink(|_| Box::pin(async { Ok(Box::new(FailingSink) as Box<dyn Sink>) })),
    checks: Checks::NONE,
}];

/// A worker with the sink `a`, whose topic has ten records.
struct Scene {
    worker: Arc<Worker>,
    _end: watch::Sender<bool>,
    _server: TestServer,
}

fn settings() -> Settings {
    let converter = ("value.converter", "org.apache.kafka.connect.storage.StringConverter");
    let settings = [("connector.class", "Failing"), ("topics", "orders"), converter];
    settings.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn partition() -> TopicPartition {
    TopicPartition::new("orders", 0)
}

impl Scene {
    async fn new(committed: Option<i64>) -> Self {
        let server = TestServer::builder().topic("orders", 1).start().unwrap();
        let plugins = Plugins { connectors: &SINKS, converters: &[], transforms: &[], predicates: &[] };
        let servers = [("bootstrap.servers".to_owned(), server.bootstrap_servers().to_owned())];
        let config = WorkerConfig::new(servers, plugins, "w".to_owned()).unwrap();
        let (end, ended) = watch::channel(false);
        let (java, _) = Child::start(&config, ended.clone());
        let worker = start(config, java, State::default(), mpsc::unbounded_channel().0, &ended).unwrap();
        let connector =
            ConfigRecord::Connector { connector: "a".to_owned(), settings: Some(settings()), owner: None };
        worker.configs.catch_up().await.unwrap();
        worker.statuses.catch_up().await.unwrap();
        worker.configs.write(&configs(&[connector])).await.unwrap();
        for _ in 0..10 {
            worker.producer.send(&ProducerRecord::value("orders", b"x")).await.unwrap().done().await.unwrap();
        }
        if let Some(offset) = committed {
            let offsets = [(partition(), OffsetAndMetadata::new(Offset(offset)))].into();
            worker.admin.alter_group_offsets(&"connect-a".into(), &offsets).await.unwrap();
        }
        Self { worker: Arc::new(worker), _end: end, _server: server }
    }

    async fn delete_before(&self, offset: i64) {
        let deleted = self.worker.admin.delete_records([(partition(), Offset(offset))].into()).await;
        assert!(deleted.values().all(Result::is_ok));
    }

    /// The warnings that Kafka has when the sink gets its first record.
    async fn warnings(&self) -> String {
        let id = TaskId { connector: "a".to_owned(), task: 0 };
        let (_order, orders) = watch::channel(Order::Run);
        let task =
            Task::new(Arc::clone(&self.worker), id, &SINKS[0], settings(), Owner::read(None), orders, 1);
        Box::pin(task.run()).await;
        let known = self.worker.state.read();
        known
            .statuses
            .find("a")
            .iter()
            .flat_map(|known| known.incidents.values())
            .map(|incident| &*incident.text)
            .collect()
    }
}

#[tokio::test]
async fn sink_behind_the_start_offset_warns_once_for_each_gap() {
    let scene = Scene::new(Some(3)).await;
    scene.delete_before(3).await;
    assert_eq!(scene.warnings().await, "");
    scene.delete_before(7).await;
    let first = scene.warnings().await;
    assert!(first.starts_with("orders, partition 0: the sink has skipped offsets 3 to 6,"), "{first}");
    assert_eq!(scene.warnings().await, first);
    scene.delete_before(8).await;
    assert!(scene.warnings().await.ends_with("earlier gaps of this partition"));
}

#[tokio::test]
async fn new_sink_warns_if_the_first_records_are_gone() {
    let scene = Scene::new(None).await;
    assert_eq!(scene.warnings().await, "");
    scene.delete_before(4).await;
    assert!(scene.warnings().await.contains("has removed offsets 0 to 3."));
}

#[tokio::test]
async fn reset_by_the_user_is_no_gap_but_a_later_deletion_is() {
    let scene = Scene::new(Some(9)).await;
    let offsets = ConnectorOffsets::new(&scene.worker, "a").unwrap();
    scene.delete_before(4).await;
    offsets.reset().await.unwrap();
    assert_eq!(scene.warnings().await, "");

    scene.delete_before(5).await;
    let key = OffsetKey::new("a", SourceOffset::from([("kafka_topic", "orders"), ("kafka_partition", "0")]));
    offsets.alter(vec![(key, Some(SourceOffset::from([("kafka_offset", 0_i64)])))]).await.unwrap();
    assert_eq!(scene.warnings().await, "");

    scene.delete_before(8).await;
    assert!(scene.warnings().await.contains("has skipped offsets 5 to 7,"));
}

#[test]
fn sink_that_starts_at_the_end_warns_only_of_later_gaps() {
    let warns = |from| {
        let reset = AutoReset { from, to: Offset(9), policy: OffsetReset::Latest };
        incident(&partition(), &reset, &ConnectorStatuses::default()).is_some()
    };
    assert!(!warns(None) && warns(Some(Offset(2))));
}
