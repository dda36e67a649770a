//! Runs the task of a sink against a node in this process.

use ottla_client::OffsetAndMetadata;
use ottla_client::producer::ProducerRecord;
use ottla_connect_core::{
    BuiltIn, Checks, ConnectorClass, ConnectorKind, Refused, Sink, SinkOffsets, StartTask, Work,
};
use ottla_connect_data::topics::{OffsetKey, Settings};
use ottla_connect_data::{SinkRecord, SourceOffset};
use ottla_record::Offset;

use super::*;
use crate::runtime::connector_offsets::ConnectorOffsets;
use crate::runtime::testing::TestWorker;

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
struct Scene(TestWorker);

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
        let scene = Self(TestWorker::new("a", &SINKS, settings()).await);
        let worker = &scene.0.worker;
        for _ in 0..10 {
            worker.producer.send(&ProducerRecord::value("orders", b"x")).await.unwrap().done().await.unwrap();
        }
        if let Some(offset) = committed {
            let offsets = [(partition(), OffsetAndMetadata::new(Offset(offset)))].into();
            worker.admin.alter_group_offsets(&"connect-a".into(), &offsets).await.unwrap();
        }
        scene
    }

    async fn delete_before(&self, offset: i64) {
        let deleted = self.0.worker.admin.delete_records([(partition(), Offset(offset))].into()).await;
        assert!(deleted.values().all(Result::is_ok));
    }

    /// The warnings that Kafka has when the sink gets its first record.
    async fn warnings(&self) -> String {
        let (task, _order) = self.0.task();
        Box::pin(task.run()).await;
        self.0.incidents()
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
    assert!(scene.warnings().await.ends_with("earlier gaps in this partition"));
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
    let offsets = ConnectorOffsets::new(&scene.0.worker, "a").unwrap();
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
