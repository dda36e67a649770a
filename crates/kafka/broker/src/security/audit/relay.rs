//! Moves the events of changes from the cluster's metadata to the topic of the audit log, each exactly once.
//!
//! The leader of the topic's first partition does it, so its leader epoch excludes all other relays. A record has the time and the id
//! of its event, by which a relay finds those that it, or an earlier leader, has appended but not deleted from the metadata.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use ottla_controller::image::MetadataImage;
use ottla_controller::security_tables::SecurityTable;
use ottla_log::log::TimestampQuery;
use ottla_log::producer_state::AppendOrigin;
use ottla_record::{
    BatchBuilder, BatchSettings, Batches, Compressor, Decompressor, Header, LeaderEpoch, NewRecord, Offset,
    ProducerId, Timestamp,
};
use ottla_security::{AUDIT_TOPIC, StoredEvent};
use tokio::time::{sleep, timeout};

use super::intent;
use crate::Broker;
use crate::partitions::{Append, Partition};
use crate::security::tables;

pub(super) const INTERVAL: Duration = Duration::from_secs(1);
const REPLICATION_POLL: Duration = Duration::from_millis(10);

const ID_HEADER: &[u8] = b"ottla.audit.id";
const BATCH_BYTES_MAX: usize = 512 << 10;

/// Each pass reads the log from its oldest event on, so a backlog must take only a few passes.
const EVENTS_MAX: usize = 50_000;

/// No request takes so long, so the node of an older intent is gone.
const INTENT_AGE_MAX_MS: i64 = 15 * 60_000;

type Failure = Box<dyn Error + Send + Sync>;

/// Relays events whenever this node leads the audit log.
pub async fn relay_forever(broker: Arc<Broker>) {
    if broker.audit.trail.is_none() {
        return std::future::pending().await;
    }

    let mut last_problem = None;
    loop {
        let _ = timeout(INTERVAL, broker.audit.has_stored_events.notified()).await;

        let problem = relay(&broker).await.err().map(|error| error.to_string());
        if let Some(problem) = problem.as_ref().filter(|_| problem != last_problem) {
            tracing::warn!(
                problem,
                "audit events are queued in the cluster metadata until they can be written to the audit \
             log"
            );
        }
        last_problem = problem;
    }
}

async fn relay(broker: &Broker) -> Result<(), Failure> {
    let Ok(partition) = broker.partitions.partition(AUDIT_TOPIC, 0) else { return Ok(()) };
    let Some(epoch) = partition.leader_epoch() else { return Ok(()) };
    let image = broker.metadata.image();
    let now = broker.now();

    for (key, text) in image.security_table(SecurityTable::AuditIntents) {
        if let Some(intent) = StoredEvent::from_text(text).filter(|intent| is_abandoned(&image, intent, now))
        {
            tables::update(
                &broker.controller,
                &intent::outcome(key, &intent, &[intent.event.clone().unconfirmed()]),
            )
            .await?;
        }
    }

    let stored = image.security_table(SecurityTable::AuditEvents).iter();
    let events: BTreeMap<_, _> = stored
        .filter_map(|(id, text)| Some((id.to_string(), StoredEvent::from_text(text)?)))
        .take(EVENTS_MAX)
        .collect();
    let deletions: Vec<_> = events.keys().map(|id| SecurityTable::AuditEvents.change(id, None)).collect();
    if events.is_empty() {
        return Ok(());
    }

    let cluster = broker.cluster_id.clone();
    let leader = Arc::clone(&partition);
    let end =
        tokio::task::spawn_blocking(move || append_missing(&leader, epoch, events, &cluster, now)).await??;
    while partition.high_watermark() < end && partition.is_leader() && partition.leader_epoch() == Some(epoch)
    {
        sleep(REPLICATION_POLL).await;
    }

    // In this order: if the epoch still matches afterwards, it did when the high watermark was read.
    if partition.high_watermark() >= end && partition.leader_epoch() == Some(epoch) {
        for part in tables::parts(&deletions) {
            tables::update(&broker.controller, part).await?;
        }
    }
    Ok(())
}

fn is_abandoned(image: &MetadataImage, intent: &StoredEvent, now: Timestamp) -> bool {
    let has_restarted =
        image.cluster().brokers.get(&intent.node).is_some_and(|broker| broker.epoch > intent.broker_epoch);
    has_restarted || now.0 - intent.time.0 > INTENT_AGE_MAX_MS
}

/// Appends the events that the log lacks, and syncs it. Returns an offset below which it has all of them.
fn append_missing(
    partition: &Arc<Partition>,
    epoch: LeaderEpoch,
    mut events: BTreeMap<String, StoredEvent>,
    cluster: &str,
    now: Timestamp,
) -> Result<Offset, Failure> {
    remove_appended(partition, &mut events)?;

    let append = Append { leader_epoch: Some(epoch), ..Append::as_client(AppendOrigin::Coordinator, now) };
    while !events.is_empty() {
        let mut builder = BatchBuilder::new(BatchSettings::default());
        while builder.uncompressed_size() < BATCH_BYTES_MAX
            && let Some((id, event)) = events.pop_first()
        {
            let value = event.to_ocsf(cluster, &id);
            let headers = [Header { key: ID_HEADER, value: Some(id.as_bytes()) }];
            builder.append(&NewRecord {
                timestamp: event.time,
                key: None,
                value: Some(value.as_bytes()),
                headers: &headers,
            })?;
        }

        let mut batch = Vec::new();
        builder.build_into(&mut Compressor::new(), &mut batch)?;
        partition.append(&mut batch, &append, &mut Default::default())?;
    }

    let end = partition.with_log(|log| log.log_end_offset());
    partition.flush(end, now)?;
    Ok(end)
}

fn remove_appended(partition: &Partition, events: &mut BTreeMap<String, StoredEvent>) -> Result<(), Failure> {
    let Some(oldest) = events.values().map(|event| event.time).min() else { return Ok(()) };
    let Some(first) = partition.with_log(|log| log.offset_for_timestamp(TimestampQuery::At(oldest)))? else {
        return Ok(());
    };

    let mut decompressor = Decompressor::with_limit(4 * BATCH_BYTES_MAX);
    let mut offset = first.offset;
    while let Some(bytes) = partition.read_batches(offset, BATCH_BYTES_MAX as u32)? {
        let start = offset;
        for batch in Batches::new(&bytes).map_while(Result::ok) {
            offset = batch.last_offset() + 1;
            // Only the nodes' writers, with their logins and denials, have producer ids.
            if batch.producer_id != ProducerId::NONE {
                continue;
            }
            for record in batch.records(&mut decompressor)? {
                let id = record?
                    .headers
                    .into_iter()
                    .find(|header| header.key == ID_HEADER)
                    .and_then(|header| header.value);
                id.and_then(|id| events.remove(str::from_utf8(id).ok()?));
            }
        }
        if offset == start {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use ottla_security::{AuditEvent, AuditKind, ChangeKind};

    use super::*;
    use crate::testing::{NOW, Rig};

    fn event(age_ms: i64) -> StoredEvent {
        let event = AuditEvent::new(
            AuditKind::Change(ChangeKind::Create),
            "User:ann",
            [10, 0, 0, 7].into(),
            "IN",
            "CreateTopics",
        );
        StoredEvent { event, time: Timestamp(NOW.0 - age_ms), node: 9, broker_epoch: 1 }
    }

    #[test]
    fn event_is_appended_once_whatever_the_order_of_times() {
        let rig = Rig::new();
        rig.create_topic(1);
        let relay = |epoch, ages: &[i64]| {
            let events = ages.iter().map(|age| (age.to_string(), event(*age))).collect();
            append_missing(&rig.partition(0), LeaderEpoch(epoch), events, "cluster", NOW)
                .ok()
                .map(|end| end.0)
        };

        assert_eq!(relay(0, &[5, 9]), Some(2));
        assert_eq!(relay(0, &[1, 5, 20]), Some(4));
        assert_eq!(relay(0, &[9, 20]), Some(4));
        assert_eq!(relay(7, &[3]), None, "only the leader of this epoch appends");
    }

    #[test]
    fn old_intent_is_abandoned() {
        let is_given_up = |age_ms| is_abandoned(&MetadataImage::default(), &event(age_ms), NOW);

        assert_eq!([1000, INTENT_AGE_MAX_MS + 1].map(is_given_up), [false, true]);
    }
}
