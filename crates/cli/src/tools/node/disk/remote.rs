//! What `disk` says about tiered storage.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use jiff::tz::TimeZone;
use ottla_cli_frame::java::format_date;
use ottla_cli_frame::{Column, Console, write_columns};
use ottla_client::admin::{
    ConfigResource, ConfigResourceType, DescribeConfigsOptions, Results, TopicListing,
};
use ottla_client::{Admin, TopicPartition};
use ottla_console::{PartitionTiers, Tiers};
use ottla_tiered::{Catalog, METADATA_TOPIC, SegmentState};
use ottla_wire::KafkaString;

use super::segments::SegmentReader;
use super::{Disk, size};

/// What lies in the store.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct RemoteUsage {
    /// Bytes of finished copies, for the partitions that have any.
    pub(super) partitions: BTreeMap<TopicPartition, i64>,
    /// Number and bytes of the segments that deleted topics have left.
    deleted: BTreeMap<KafkaString, (usize, i64)>,
}

impl RemoteUsage {
    /// What the leaders report. They do not know of deleted topics.
    pub(super) fn reported(tiers: &Tiers) -> Self {
        let bytes = |(partition, tiers): (&TopicPartition, &PartitionTiers)| {
            Some((partition.clone(), tiers.remote_bytes.filter(|bytes| *bytes > 0)?))
        };
        Self { partitions: tiers.partitions.iter().filter_map(bytes).collect(), ..Self::default() }
    }

    /// What the metadata topic says.
    pub(super) async fn read(admin: &Admin, disks: &[Disk]) -> anyhow::Result<Self> {
        let mut reader = SegmentReader::default();
        reader.read_to_end(admin).await?;
        // After the segments, so that a new topic does not pass for a deleted one.
        let topics = admin.list_topics().await?;
        let on_disks = disks.iter().flat_map(|disk| disk.content.replicas.keys());
        Ok(Self::of(&reader.catalog, &topics, &on_disks.map(|partition| &partition.topic).collect()))
    }

    /// `topics` lacks those that the user may not describe, and `on_disks` has them.
    fn of(catalog: &Catalog, topics: &[TopicListing], on_disks: &BTreeSet<&KafkaString>) -> Self {
        let ids: BTreeMap<_, _> = topics.iter().map(|topic| (&topic.name, topic.id)).collect();
        let mut usage = Self::default();
        for (partition, segments) in catalog.partitions() {
            let Some(name) = segments.iter().next().map(|segment| &segment.topic) else { continue };
            let exists = ids.get(name).map_or_else(|| on_disks.contains(name), |id| *id == partition.topic);
            let finished = segments.bytes(SegmentState::CopyFinished).cast_signed();
            if !exists {
                let (count, bytes) = usage.deleted.entry(name.clone()).or_default();
                *count += segments.len();
                *bytes += segments.iter().map(|segment| i64::from(segment.size)).sum::<i64>();
            } else if finished > 0 {
                *usage.partitions.entry(TopicPartition::new(name.clone(), partition.index)).or_default() +=
                    finished;
            }
        }
        usage
    }

    pub(super) fn write_deleted(&self, console: &mut Console<'_>) -> io::Result<()> {
        if self.deleted.is_empty() {
            return Ok(());
        }
        writeln!(console.out(), "\nSegments of deleted topics that wait to be deleted from the store:")?;
        let row = |(topic, (count, bytes)): (&KafkaString, &(usize, i64))| {
            [printable(topic), size(*bytes), count.to_string()]
        };
        let columns = [Column::Left("TOPIC"), Column::Right("REMOTE"), Column::Right("SEGMENTS")];
        write_columns(console.out(), columns, &self.deleted.iter().map(row).collect::<Vec<_>>())
    }
}

/// Whether any topic has used tiered storage.
pub(super) fn has_metadata_topic(disks: &[Disk]) -> bool {
    disks
        .iter()
        .flat_map(|disk| disk.content.replicas.keys())
        .any(|partition| partition.topic.as_str() == METADATA_TOPIC)
}

/// Whether a topic has `remote.storage.enable=true`. If the user may not see that, the offsets of its partitions will tell.
pub(super) async fn may_be_tiered(admin: &Admin, topic: &str) -> bool {
    let resource = ConfigResource::new(ConfigResourceType::Topic, topic);
    let described = admin.describe_configs(&[resource], &DescribeConfigsOptions::default()).await;
    let Some(Ok(entries)) = described.into_values().next() else { return true };
    let value = entries.iter().find(|entry| entry.name.as_str() == "remote.storage.enable");
    value.and_then(|entry| entry.value.as_deref()).is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

pub(super) fn write_partitions(
    console: &mut Console<'_>,
    partitions: &Results<TopicPartition, PartitionTiers>,
    usage: Option<&RemoteUsage>,
) -> io::Result<()> {
    let mut rows = Vec::new();
    for (partition, tiers) in partitions {
        let listed = usage.map(|usage| usage.partitions.get(partition).copied().unwrap_or_default());
        let bytes = tiers.as_ref().ok().and_then(|tiers| tiers.remote_bytes).or(listed);
        if tiers.is_err() {
            console.note_failure();
        }
        let offsets = tiers.as_ref().map_or_else(|error| format!("unknown: {error}"), PartitionTiers::text);
        rows.push([partition.partition.to_string(), bytes.map_or_else(|| "-".to_owned(), size), offsets]);
    }
    let columns = [Column::Right("PARTITION"), Column::Right("REMOTE"), Column::Left("OFFSETS")];
    write_columns(console.out(), columns, &rows)
}

/// Writes what fails at the moment, each cause once.
pub(super) fn write_failures(
    console: &mut Console<'_>,
    tiers: &Tiers,
    topic: Option<&str>,
) -> io::Result<()> {
    for failure in tiers.failures(topic) {
        console.note_failure();
        let zone = TimeZone::system();
        let day = |time_ms| format_date("yyyy-MM-dd", time_ms, &zone);
        let is_today = day(failure.since_ms) == day(ottla_io::now_ms());
        let since = format_date(if is_today { "HH:mm" } else { "yyyy-MM-dd HH:mm" }, failure.since_ms, &zone);
        let err = console.err()?;
        writeln!(err, "\n{}\n  {}", printable(&failure.headline(&since)), printable(&failure.effect()))?;
        if let Some(details) = failure.details() {
            writeln!(err, "  {}", printable(details))?;
        }
    }
    Ok(())
}

/// Text from a store must not control the terminal.
pub(super) fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

#[cfg(test)]
pub(super) mod tests {
    use ottla_record::{Offset, Timestamp};
    use ottla_tiered::{PartitionId, RemoteSegment};
    use ottla_wire::Uuid;

    use super::*;

    /// Segments of 1,000 bytes and ten offsets, each with the name and the id of its topic, and its state.
    pub(in super::super) fn catalog(segments: &[(&str, u64, SegmentState)]) -> Catalog {
        let mut catalog = Catalog::default();
        for (number, (topic, topic_id, state)) in (0..).zip(segments) {
            let segment = RemoteSegment {
                topic: (*topic).into(),
                partition: PartitionId { topic: Uuid::from_halves(0, *topic_id), index: 0 },
                id: Uuid::from_halves(1, number as u64),
                start_offset: Offset(10 * number),
                end_offset: Offset(10 * number + 9),
                max_timestamp: Timestamp(0),
                epochs: Vec::new(),
                size: 1000,
                has_no_aborts: true,
                custom_metadata: None,
                state: SegmentState::CopyStarted,
                broker: 1,
                changed: Timestamp(0),
            };
            catalog.apply(&segment.first_record());
            catalog.apply(&segment.update(*state, 1, Timestamp(0)));
        }
        catalog
    }

    #[test]
    fn deleted_topics_are_told_by_id_and_hidden_ones_are_not_deleted() {
        use SegmentState::{CopyFinished, CopyStarted, DeleteStarted};
        let catalog = catalog(&[
            ("orders", 1, CopyFinished),
            ("orders", 2, CopyFinished),
            ("orders", 2, CopyStarted),
            ("gone", 3, DeleteStarted),
            ("hidden", 4, CopyFinished),
        ]);
        let [orders, hidden] = ["orders", "hidden"].map(KafkaString::from);
        let topics = [TopicListing { name: orders.clone(), id: Uuid::from_halves(0, 2), is_internal: false }];
        let expected = RemoteUsage {
            partitions: ["orders", "hidden"].map(|topic| (TopicPartition::new(topic, 0), 1000)).into(),
            deleted: ["orders", "gone"].map(|topic| (topic.into(), (1, 1000))).into(),
        };
        assert_eq!(RemoteUsage::of(&catalog, &topics, &[&orders, &hidden].into()), expected);
    }
}
