//! A source's records against a node in this process.

use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_connect_core::{BuiltIn, Checks, ConnectorClass, ConnectorKind, Plugins, StartTask, TaskId};
use ottla_connect_data::topics::ConfigRecord;
use ottla_testing::TestServer;
use tokio::sync::{mpsc, watch};

use super::*;
use crate::runtime::rights::Owner;
use crate::runtime::state::{State, configs};
use crate::runtime::task::Order;
use crate::runtime::{Child, WorkerConfig, start};

static SOURCES: [BuiltIn; 1] = [BuiltIn {
    class: ConnectorClass {
        class: "FileStreamSourceConnector",
        kind: ConnectorKind::Source,
        version: "1",
        keys: &[],
        needs_java: |_| None,
    },
    start: StartTask::Source(|_| Box::pin(std::future::pending())),
    checks: Checks::NONE,
}];

#[tokio::test]
async fn refused_record_is_left_out_or_stops_the_task() {
    for exactly_once in ["enabled", "disabled"] {
        let server = TestServer::start();
        let servers = ("bootstrap.servers", server.bootstrap_servers());
        let own = [servers, ("exactly.once.source.support", exactly_once)];
        let plugins = Plugins { connectors: &SOURCES, converters: &[], transforms: &[], predicates: &[] };
        let config = WorkerConfig::new(
            own.map(|(key, value)| (key.to_owned(), value.to_owned())),
            plugins,
            "w".to_owned(),
        )
        .unwrap();
        let (_end, ended) = watch::channel(false);
        let (java, _) = Child::start(&config, ended.clone());
        let worker =
            Arc::new(start(config, java, State::default(), mpsc::unbounded_channel().0, &ended).unwrap());
        worker.configs.catch_up().await.unwrap();
        worker.statuses.catch_up().await.unwrap();
        let connector = ConfigRecord::Connector {
            connector: "a".to_owned(),
            settings: Some(Settings::new()),
            owner: None,
        };
        worker.configs.write(&configs(&[connector])).await.unwrap();
        let mut topic = NewTopic::new("lines", Some(1), None);
        // It refuses records without a key by name, as a contract does.
        topic.configs.insert("cleanup.policy".into(), "compact".into());
        create_topic(&worker.admin, topic).await.unwrap();

        Box::pin(copy(&worker, "all")).await.unwrap();
        let incidents = worker.state.read().statuses.find("a").unwrap().incidents.clone();
        let warning = format!("{:?}", incidents["left-out:lines"]);
        assert!(warning.contains("were skipped") && warning.contains("without a key"), "{warning}");
        let reading = [
            servers,
            ("group.id", "g"),
            ("auto.offset.reset", "earliest"),
            ("isolation.level", "read_committed"),
        ];
        let mut consumer = Consumer::new(ConsumerConfig::new(reading).unwrap());
        consumer.subscribe(["lines"]).await.unwrap();
        let mut keys = Vec::new();
        while keys.len() < 2 {
            let records = consumer.poll(Duration::from_secs(60)).await.unwrap();
            assert!(!records.is_empty());
            keys.extend(records.iter().map(|record| record.key().unwrap().to_vec()));
        }
        assert_eq!(keys, [b"1", b"3"]);

        let Err(TaskError::Stop(cause)) = Box::pin(copy(&worker, "none")).await else {
            panic!("the task goes on")
        };
        assert!(
            ["topic lines", "without a key", "errors.tolerance=all"].iter().all(|part| cause.contains(part)),
            "{cause}"
        );
    }
}

/// Commits three records. The second has no key.
async fn copy(worker: &Arc<Worker>, tolerance: &str) -> Result<(), TaskError> {
    let settings = [("errors.tolerance", tolerance)];
    let settings: Settings =
        settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    let (id, (_order, orders)) = (TaskId { connector: "a".to_owned(), task: 0 }, watch::channel(Order::Run));
    let task = Task::new(Arc::clone(worker), id, &SOURCES[0], settings.clone(), Owner::read(None), orders, 1);
    let mut writer = SourceWriter::open(&task, worker.admin.clone(), &settings).await?;
    for key in [Some("1"), None, Some("3")] {
        let record = Written {
            topic: "lines".into(),
            partition: None,
            timestamp: None,
            key: key.map(Bytes::from),
            value: Some(Bytes::from("line")),
            headers: Vec::new(),
        };
        writer.send(&record, &task).await?;
    }
    let committed = writer.commit(&task).await;
    writer.close().await;
    committed
}

#[test]
fn hold_outlasts_the_interval() {
    let seconds = |interval| transaction_timeout(Duration::from_millis(interval)).as_secs();
    assert_eq!([100, 60_000, 440_000, 600_000].map(seconds), [60, 180, 900, 1200]);
}
