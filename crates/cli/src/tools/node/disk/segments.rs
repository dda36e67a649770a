//! Reads the topic that lists the segments in tiered storage.

use std::collections::BTreeMap;

use anyhow::{Context as _, anyhow, ensure};
use ottla_client::admin::{DescribeTopicsOptions, IsolationLevel, OffsetSpec, TopicSelector};
use ottla_client::{Admin, TopicPartition};
use ottla_record::Offset;
use ottla_tiered::{Catalog, METADATA_TOPIC};
use ottla_wire::ErrorCode;

/// The segments as far as the topic was read.
#[derive(Default)]
pub(crate) struct SegmentReader {
    pub(crate) catalog: Catalog,
    positions: BTreeMap<TopicPartition, Offset>,
}

impl SegmentReader {
    /// Reads on to the ends that the partitions have now. A cluster without the topic has no segments.
    pub(crate) async fn read_to_end(&mut self, admin: &Admin) -> anyhow::Result<()> {
        Box::pin(self.read(admin)).await.with_context(|| format!("cannot read the topic {METADATA_TOPIC}"))
    }

    async fn read(&mut self, admin: &Admin) -> anyhow::Result<()> {
        let selector = TopicSelector::Name(METADATA_TOPIC.into());
        let described = admin.describe_topics(&[selector], DescribeTopicsOptions::default()).await?;
        let topic = match described.into_values().next().context("the response does not include it")? {
            Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => return Ok(()),
            topic => topic?,
        };
        let list = |spec| {
            let partitions =
                topic.partitions.iter().map(|known| (TopicPartition::new(METADATA_TOPIC, known.index), spec));
            admin.list_offsets(partitions.collect(), IsolationLevel::ReadUncommitted)
        };
        let (starts, ends) = tokio::join!(list(OffsetSpec::Earliest), list(OffsetSpec::Latest));
        for ((partition, start), end) in starts.into_iter().zip(ends.into_values()) {
            let named = || format!("partition {}", partition.partition);
            let (start, end) = (start.with_context(named)?.offset, end.with_context(named)?.offset);
            let position = self.positions.entry(partition.clone()).or_insert(start);
            while *position < end {
                let before = *position;
                let batches = admin.fetch_batches(&partition, before).await.with_context(named)?;
                let applied = self.catalog.apply_batches(&batches, position);
                applied.map_err(|error| anyhow!("{}, offset {position}: {error}", named()))?;
                ensure!(*position > before, "{} has no records from offset {before} to {end}", named());
            }
        }
        Ok(())
    }
}
