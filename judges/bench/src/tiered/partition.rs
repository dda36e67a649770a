//! What the benchmark does with the only partition of a topic.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use ottla_client::admin::{
    AlterConfigsOptions, AlterOperation, AlterReassignmentsOptions, ConfigChange, ConfigResource,
    ConfigResourceType, CreateTopicsOptions, IsolationLevel, NewTopic, OffsetSpec,
};
use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_client::producer::{Producer, ProducerRecord};
use ottla_client::{Admin, TopicPartition};
use ottla_record::Offset;
use ottla_wire::api::fetch::{FetchPartition, FetchRequest, FetchTopic};
use ottla_wire::api::{RequestBody, ResponseBody};

use crate::connection::Connection;

/// The size of a value. Values are zeros, which nothing on the way compresses but the store's memory.
pub(super) const RECORD_BYTES: i64 = 1024;

/// How long a step may take.
const PATIENCE: Duration = Duration::from_secs(1800);

/// How often a node is asked whether it is done.
const LOOK: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(super) struct Partition {
    pub(super) bootstrap: String,
    pub(super) topic: &'static str,
}

impl Partition {
    fn id(&self) -> TopicPartition {
        TopicPartition::new(self.topic.to_owned(), 0)
    }

    fn admin(&self) -> anyhow::Result<Admin> {
        Ok(Admin::from_properties([("bootstrap.servers", self.bootstrap.as_str())])?)
    }

    /// Creates the topic with this many records.
    pub(super) async fn fill(&self, segment_bytes: i64, records: i64) -> anyhow::Result<()> {
        let mut new = NewTopic::new(self.topic, Some(1), Some(1));
        new.configs.insert("segment.bytes".into(), segment_bytes.to_string().as_str().into());
        for created in
            self.admin()?.create_topics(&[new], CreateTopicsOptions::default()).await?.into_values()
        {
            created?;
        }
        self.until(OffsetSpec::Latest, |_| true).await?;
        let producer = Producer::from_properties([
            ("bootstrap.servers", self.bootstrap.as_str()),
            ("batch.size", "65536"),
        ])?;
        for _ in 0..records {
            producer.send(&ProducerRecord::value(self.topic, &[0; RECORD_BYTES as usize])).await?;
        }
        producer.close(PATIENCE).await;
        self.until(OffsetSpec::Latest, |end| end == records).await
    }

    pub(super) async fn configure(&self, key: &str, value: &str) -> anyhow::Result<()> {
        let change =
            ConfigChange { name: key.into(), operation: AlterOperation::Set, value: Some(value.into()) };
        let changes =
            BTreeMap::from([(ConfigResource::new(ConfigResourceType::Topic, self.topic), vec![change])]);
        let changed = self.admin()?.incremental_alter_configs(&changes, AlterConfigsOptions::default()).await;
        Ok(changed.into_values().collect::<Result<(), _>>()?)
    }

    /// Waits until an offset of the partition is as wanted.
    pub(super) async fn until(
        &self,
        spec: OffsetSpec,
        is_wanted: impl Fn(i64) -> bool,
    ) -> anyhow::Result<()> {
        let (admin, start) = (self.admin()?, Instant::now());
        loop {
            let found = admin.list_offsets([(self.id(), spec)].into(), IsolationLevel::ReadUncommitted).await;
            match found.into_values().next() {
                Some(Ok(found)) if is_wanted(found.offset.0) => return Ok(()),
                other => ensure!(start.elapsed() < PATIENCE, "{spec:?} of {} is still {other:?}", self.topic),
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Reads these offsets with a consumer that has the default settings.
    pub(super) async fn read(&self, offsets: Range<i64>) -> anyhow::Result<()> {
        let settings = [("bootstrap.servers", self.bootstrap.as_str()), ("auto.offset.reset", "none")];
        let mut consumer = Consumer::new(ConsumerConfig::new(settings)?);
        consumer.assign([self.id()]).await?;
        consumer.seek(&self.id(), Offset(offsets.start))?;
        let (start, mut next) = (Instant::now(), offsets.start);
        while next < offsets.end {
            ensure!(start.elapsed() < PATIENCE, "a consumer of {offsets:?} is still at {next}");
            next += i64::try_from(consumer.poll(Duration::from_millis(500)).await?.count())?;
        }
        Ok(())
    }

    /// Fetches until an answer has records from this offset. A consumer would fetch on, and so hide what the first record costs.
    pub(super) fn fetch_once(&self, connection: &mut Connection, offset: i64) -> anyhow::Result<()> {
        let partition = FetchPartition {
            fetch_offset: offset,
            partition_max_bytes: 1 << 20,
            ..FetchPartition::default()
        };
        let topic =
            FetchTopic { topic: self.topic.into(), partitions: vec![partition], ..FetchTopic::default() };
        let request =
            FetchRequest { max_wait_ms: 500, min_bytes: 1, topics: vec![topic], ..FetchRequest::default() };
        let (request, start) = (RequestBody::Fetch(request), Instant::now());
        while start.elapsed() < PATIENCE {
            let ResponseBody::Fetch(answer) = connection.ask(12, &request)? else {
                bail!("no answer to a fetch")
            };
            let fetched = answer.responses.first().and_then(|topic| topic.partitions.first());
            let fetched = fetched.context("a fetch has no partition")?;
            ensure!(fetched.error_code == 0, "a fetch at {offset} has error {}", fetched.error_code);
            if fetched.records.as_ref().is_some_and(|records| !records.is_empty()) {
                return Ok(());
            }
        }
        bail!("fetches at {offset} stay empty")
    }

    /// Gives the partition these replicas. Returns the time until they are in sync.
    pub(super) async fn reassign(&self, replicas: &[i32]) -> anyhow::Result<Duration> {
        let (admin, start) = (self.admin()?, Instant::now());
        let plan = BTreeMap::from([(self.id(), Some(replicas.to_vec()))]);
        for begun in admin
            .alter_partition_reassignments(&plan, AlterReassignmentsOptions::default())
            .await?
            .into_values()
        {
            begun?;
        }
        while !admin.list_partition_reassignments(None).await?.is_empty() {
            ensure!(start.elapsed() < PATIENCE, "{} is not in sync on {replicas:?}", self.topic);
            tokio::time::sleep(LOOK).await;
        }
        Ok(start.elapsed())
    }
}
