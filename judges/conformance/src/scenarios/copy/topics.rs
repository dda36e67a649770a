//! Looks at the topics to learn how far source and sink have come. It never reads what the records say about rows.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::anyhow;
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_client::{Admin, TopicPartition};
use ottla_record::Offset;
use tokio::runtime::{Builder, Runtime};

use super::warehouses::offsets::Offsets;

/// The longest time that one look takes.
const POLL: Duration = Duration::from_secs(1);

/// A client for one wait, during which the node is not killed.
pub(super) struct Topics {
    consumer: Consumer,
    admin: Admin,
    /// Of the names of the tables' topics.
    prefix: String,
    /// The end offset of each partition that is read.
    ends: BTreeMap<TopicPartition, Offset>,
    /// The offset of the last committed record that was read in each.
    last: BTreeMap<TopicPartition, Offset>,
    /// Those of the records with a value that [`Topics::with_lag`] has read.
    pub(super) offsets: Offsets,
    runtime: Runtime,
}

impl Topics {
    pub(super) fn connect(bootstrap: &str, prefix: String) -> anyhow::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let config = ConsumerConfig::new([
            ("bootstrap.servers", bootstrap),
            ("isolation.level", "read_committed"),
            ("auto.offset.reset", "earliest"),
        ])?;
        let consumer = runtime.block_on(async { Consumer::new(config) });
        let admin = Admin::of(consumer.client().clone());
        let (ends, last, offsets) = Default::default();
        Ok(Self { consumer, admin, prefix, ends, last, offsets, runtime })
    }

    /// Reads on in the topic of this table, and returns whether a record has the text.
    pub(super) fn finds(&mut self, table: &str, text: &str) -> anyhow::Result<bool> {
        let topic = format!("{}{table}", self.prefix);
        self.runtime.block_on(async {
            if self.consumer.assignment().is_empty() {
                if !self.admin.list_topics().await?.iter().any(|found| found.name.as_str() == topic) {
                    return Ok(false);
                }
                self.consumer.assign(partitions(&self.consumer, &topic).await?).await?;
            }
            let records = self.consumer.poll(POLL).await?;
            Ok(records
                .iter()
                .filter_map(|record| record.value())
                .any(|value| String::from_utf8_lossy(value).contains(text)))
        })
    }

    /// The tables' topics with records beyond the group's committed offsets. Markers and aborted records do not count, so
    /// the first calls read the topics up to the ends that they have at the first one.
    pub(super) fn with_lag(&mut self, group: &str) -> anyhow::Result<Vec<String>> {
        self.runtime.block_on(async {
            if self.ends.is_empty() {
                self.ends = end_offsets(&self.consumer, &self.admin, &self.prefix).await?;
                self.consumer.assign(self.ends.keys().cloned()).await?;
                self.ends.keys().try_for_each(|partition| self.consumer.seek(partition, Offset(0)))?;
            }
            let mut unread = Vec::new();
            for (partition, end) in &self.ends {
                if self.consumer.position(partition).await? < *end {
                    unread.push(partition.topic.to_string());
                }
            }
            if !unread.is_empty() {
                for records in self.consumer.poll(POLL).await?.partitions() {
                    self.last.extend(records.last().map(|record| (records.partition().clone(), record.offset())));
                    // The event that only says that a table is empty is no change, and sinks append no row for it.
                    let is_notice = |(key, mark): (&[u8], Option<&[u8]>)| {
                        key == b"__ottla.snapshot" && String::from_utf8_lossy(mark.unwrap_or_default()).contains(";empty=")
                    };
                    let with_value = records.iter().filter(|record| record.value().is_some() && !record.headers().any(is_notice));
                    let offsets = self.offsets.entry(records.partition().clone()).or_default();
                    offsets.extend(with_value.map(|record| record.offset().0));
                }
                return Ok(unread);
            }
            let committed = self.admin.list_group_offsets(&group.to_owned().into(), None, false).await?;
            let has_lag = |(partition, last): &(&TopicPartition, &Offset)| {
                !matches!(committed.get(*partition), Some(Ok(Some(committed))) if committed.offset > **last)
            };
            Ok(self.last.iter().filter(has_lag).map(|(partition, _)| partition.topic.to_string()).collect())
        })
    }
}

async fn partitions(consumer: &Consumer, topic: &str) -> anyhow::Result<Vec<TopicPartition>> {
    let count = i32::try_from(consumer.partitions_for(topic).await?.partitions.len())?;
    Ok((0..count).map(|index| TopicPartition::new(topic.to_owned(), index)).collect())
}

async fn end_offsets(
    consumer: &Consumer,
    admin: &Admin,
    prefix: &str,
) -> anyhow::Result<BTreeMap<TopicPartition, Offset>> {
    let topics = admin.list_topics().await?.into_iter().filter(|topic| topic.name.starts_with(prefix));
    let mut all = Vec::new();
    for topic in topics {
        all.extend(partitions(consumer, &topic.name).await?);
    }
    let latest = all.into_iter().map(|partition| (partition, OffsetSpec::Latest)).collect();
    let ends = admin.list_offsets(latest, IsolationLevel::ReadUncommitted).await;
    let end = |(partition, end): (TopicPartition, Result<_, _>)| match end {
        Ok(ottla_client::admin::ListedOffset { offset, .. }) => Ok((partition, offset)),
        Err(error) => Err(anyhow!("cannot list the end offset of {partition}: {error}")),
    };
    ends.into_iter().map(end).collect()
}
