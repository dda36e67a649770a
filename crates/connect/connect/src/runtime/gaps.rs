//! Warns of records that have left their topic before a sink has read them.
//!
//! Only the resets of the consumer count. Compaction and the markers of transactions leave holes between offsets, but cause no reset.

use ottla_client::TopicPartition;
use ottla_client::consumer::{AutoReset, Consumer, OffsetReset};
use ottla_connect_core::{ConnectorStatuses, TaskError, TaskId};

use super::sink::Writing;
use super::worker::Worker;

/// Stores a warning, or the need of a new copy, for each gap that the consumer has passed. After an error the task must not commit: its next start then meets
/// the gap again.
pub(super) async fn report(
    worker: &Worker,
    id: &TaskId,
    consumer: &mut Consumer,
    writing: &mut Writing,
) -> Result<(), TaskError> {
    let resets = consumer.take_auto_resets();
    if resets.iter().all(|(_, reset)| reset.to.0 == 0) {
        return Ok(());
    }
    // Another worker may have noted a reset by the user just now.
    worker.statuses.catch_up().await.map_err(TaskError::retriable)?;
    let known = worker.state.read().statuses.find(&id.connector).cloned().unwrap_or_default();
    let mut incidents = Vec::new();
    for (partition, reset) in &resets {
        let found = incident(partition, reset, &known);
        incidents.extend(found.filter(|_| !writing.handle_gap(&partition.topic, reset.from.is_some())));
    }
    writing.store_copies().await?;
    worker.report_incidents(id, incidents).await.map_err(TaskError::retriable)
}

/// The key and the text of the warning, if the reset has passed records that the user expects in the target.
fn incident(
    partition: &TopicPartition,
    reset: &AutoReset,
    known: &ConnectorStatuses,
) -> Option<(String, String)> {
    if reset.from.is_none() && reset.policy != OffsetReset::Earliest {
        return None;
    }
    let (topic, index, end) = (partition.topic.as_str(), partition.partition, reset.to.0);
    // A start offset that is higher than today's belongs to an earlier topic of this name.
    let chosen = known.reset_starts.get(&(topic.to_owned(), index)).copied().filter(|start| *start <= end);
    let first = reset.from.map(|from| from.0).max(chosen).unwrap_or(0);
    if first >= end {
        return None;
    }
    let offsets = format!("offsets {first} to {}", end - 1);
    let cause = match reset.from {
        Some(_) => format!(
            "has skipped {offsets}, since retention or a deletion removed records that it had not read"
        ),
        None => format!(
            "had no committed offset and starts at {end}, since retention or a deletion has removed {offsets}"
        ),
    };
    let text = format!(
        "{topic}, partition {index}: the sink {cause}. The target may lack rows, or keep deleted ones. Re-snapshot the source (ottla \
         connector snapshot), remove deleted rows from the target, and consider a longer retention for the topic"
    );
    let key = format!("gap:{topic}:{index}");
    match known.incidents.get(&key) {
        None => Some((key, text)),
        Some(earlier) if earlier.text.starts_with(&text) => None,
        Some(_) => Some((key, text + ". The node's log lists earlier gaps in this partition")),
    }
}

#[cfg(test)]
mod tests;
