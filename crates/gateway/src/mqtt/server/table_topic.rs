//! A compacted topic of one partition whose content every node has in memory.

use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_client::admin::OffsetSpec;
use ottla_client::consumer::{ConsumerError, ConsumerRecord};
use ottla_client::producer::{Delivery, ProduceError, ProducerRecord};
use ottla_record::Offset;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::shared::clients::Clients;

/// The pause after a failure.
const PAUSE: Duration = Duration::from_secs(1);

/// The longest wait for records.
const POLL: Duration = Duration::from_secs(10);

/// How long a caller waits until the node has read a record or the whole topic.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Small segments, since the newest one is never compacted.
const CONFIGS: [(&str, &str); 2] = [("cleanup.policy", "compact"), ("segment.bytes", "16777216")];

pub(super) struct TableTopic {
    name: &'static str,
    /// The next offset to read.
    next: watch::Sender<i64>,
    /// Whether everything was read that was there at the start.
    is_loaded: watch::Sender<bool>,
}

impl TableTopic {
    pub(super) fn new(name: &'static str) -> Self {
        Self { name, next: watch::Sender::new(0), is_loaded: watch::Sender::new(false) }
    }

    /// Begins to write a record. Records are stored in the order of these calls.
    pub(super) async fn begin(
        &self,
        clients: &Clients,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<Delivery, ProduceError> {
        let record = ProducerRecord {
            topic: self.name,
            partition: Some(0),
            key: Some(key),
            value,
            ..ProducerRecord::default()
        };
        clients.producer.send(&record).await
    }

    /// Waits until this node has read the record at an offset. False if that takes too long.
    pub(super) async fn has_read(&self, offset: i64) -> bool {
        let mut next = self.next.subscribe();
        let read = timeout(READ_TIMEOUT, next.wait_for(|next| *next > offset)).await;
        read.is_ok_and(|read| read.is_ok())
    }

    /// Waits until the topic is read to the end that it had at the start. False if that takes too long.
    pub(super) async fn is_loaded(&self) -> bool {
        let mut is_loaded = self.is_loaded.subscribe();
        let loaded = timeout(READ_TIMEOUT, is_loaded.wait_for(|is_loaded| *is_loaded)).await;
        loaded.is_ok_and(|loaded| loaded.is_ok())
    }

    /// Reads the topic as long as the server runs.
    pub(super) async fn follow(&self, clients: &Clients, mut apply: impl FnMut(&ConsumerRecord<'_>) + Send) {
        loop {
            if let Err(error) = self.read(clients, &mut apply).await {
                tracing::warn!(%error, "{} cannot be read at the moment", self.name);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn read(
        &self,
        clients: &Clients,
        apply: &mut (impl FnMut(&ConsumerRecord<'_>) + Send),
    ) -> Result<(), ConsumerError> {
        clients.ensure_topic(self.name, Some(1), &CONFIGS).await?;
        let partition = TopicPartition::new(self.name, 0);
        let ends = clients.offsets(std::slice::from_ref(&partition), OffsetSpec::Latest).await?;
        let end = ends.get(&partition).copied().unwrap_or_default();
        let mut consumer = clients.reader(&[("max.poll.records", "5000")])?;
        consumer.assign([partition.clone()]).await?;
        let next = *self.next.borrow();
        consumer.seek(&partition, Offset(next))?;
        loop {
            let next = consumer.position(&partition).await?.0;
            self.next.send_replace(next);
            if next >= end {
                self.is_loaded.send_replace(true);
            }
            consumer.poll(POLL).await?.iter().for_each(|record| apply(&record));
        }
    }
}
