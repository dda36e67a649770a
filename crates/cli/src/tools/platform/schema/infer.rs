//! `schema infer`: proposes a JSON Schema from the latest records of a topic.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use ottla_cli_frame::{Arguments, Console, OptionSpec, Stop};
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_client::{Admin, TopicPartition};
use ottla_contract::{Inference, OtherFields};
use ottla_record::Offset;

use crate::tools::daily::topic_names::partitions_of;

pub(super) const CLOSED: OptionSpec = OptionSpec::flag(
    "closed",
    "With infer: generate a schema that rejects fields not seen in the sampled records.",
);

/// The partitions share this many offsets.
const OFFSETS_MAX: i64 = 10_000;
const POLL: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn run(topic: &str, arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let admin = arguments.admin().await?;
    let partitions = partitions_of(&admin, topic, arguments).await?;
    let mut properties = arguments.client_properties()?;
    properties.remove("group.id");
    for (key, value) in [("isolation.level", "read_committed"), ("auto.offset.reset", "earliest")] {
        properties.insert(key.to_owned(), value.to_owned());
    }
    let consumer = Consumer::new(ConsumerConfig::new(&properties).map_err(anyhow::Error::from)?);
    let (inference, skipped) =
        sample(&admin, consumer, &partitions).await.with_context(|| format!("cannot read {topic}"))?;
    if inference.samples() == 0 {
        return Err(anyhow!(
            "{topic} has no recent values in plain JSON; values with a schema id already have a schema"
        )
        .into());
    }
    let others = if arguments.has(&CLOSED) { OtherFields::Refused } else { OtherFields::Allowed };
    writeln!(console.out(), "{:#}", inference.schema(others))?;
    let left_out = if skipped > 0 {
        format!(" {skipped} more are not JSON, and would be refused.")
    } else {
        String::new()
    };
    writeln!(console.err()?, "From the latest {} values of {topic}.{left_out}", inference.samples())?;
    Ok(())
}

async fn offsets(
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> anyhow::Result<BTreeMap<TopicPartition, Offset>> {
    let asked = partitions.iter().map(|partition| (partition.clone(), spec)).collect();
    let listed = admin.list_offsets(asked, IsolationLevel::ReadCommitted).await;
    listed.into_iter().map(|(partition, listed)| Ok((partition, listed?.offset))).collect()
}

/// The inference over the latest values, and the number of those that are no JSON.
async fn sample(
    admin: &Admin,
    mut consumer: Consumer,
    partitions: &[TopicPartition],
) -> anyhow::Result<(Inference, u64)> {
    let starts = offsets(admin, partitions, OffsetSpec::Earliest).await?;
    let mut ends = offsets(admin, partitions, OffsetSpec::Latest).await?;
    ends.retain(|partition, end| starts.get(partition) != Some(end));
    // The last offsets of a partition may be markers of transactions.
    let share = (OFFSETS_MAX / ends.len().max(1) as i64).max(10);
    consumer.assign(ends.keys().cloned().collect::<Vec<_>>()).await?;
    for (partition, end) in &ends {
        consumer.seek(
            partition,
            Offset(end.0 - share).max(starts.get(partition).copied().unwrap_or(Offset(0))),
        )?;
    }
    let (mut inference, mut skipped, began) = (Inference::default(), 0, Instant::now());
    while !ends.is_empty() {
        ensure!(began.elapsed() < TIMEOUT, "its records did not arrive within {} s", TIMEOUT.as_secs());
        for record in consumer.poll(POLL).await?.iter() {
            skipped += u64::from(record.value().is_some_and(|value| inference.add(value).is_err()));
        }
        for (partition, end) in ends.clone() {
            if consumer.position(&partition).await? >= end {
                consumer.pause(std::slice::from_ref(&partition))?;
                ends.remove(&partition);
            }
        }
    }
    Ok((inference, skipped))
}
