//! Counts the traffic of clients and followers for `ottla cost`, and reports it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_broker::Broker;
use ottla_broker::partitions::{LocalLogs, Topic, TopicState};
use ottla_broker::request::RequestContext;
use ottla_cost::{CostReport, Period, Requests, Sender, SentBatch, TopicReport, ZoneSettings, round_trip_ms};
use ottla_log::config::Tiering;
use ottla_record::{BatchHeader, Batches, Codec, Compression, Compressor, HEADER_SIZE, Offset};
use ottla_security::{AclOperation, ResourceType};
use ottla_zones::{Gap, PartitionId, Reference, is_tool};

/// Compression is tried for so many topics, those with the most bytes that lack it.
const TRIED_TOPICS_MAX: usize = 100;

/// It is tried on the batches with so many last records of a partition, and on so many partitions.
const TRIED_RECORDS: i64 = 1000;
const TRIED_PARTITIONS: usize = 2;

/// The batches that one request has appended to a topic.
#[derive(Debug, Default)]
pub(super) struct ProducedBatches {
    batches: usize,
    pub(super) bytes: usize,
    /// The bytes that have reached this broker over the network.
    sent: usize,
    uncompressed: usize,
    /// The bytes that the store has carried.
    carried: usize,
    /// See the fields of [`ottla_cost::Counts`] with these names.
    throttled: usize,
    spared_batches: f64,
}

impl ProducedBatches {
    /// `reference` says where the store has the batch, if it has come that way.
    pub(super) fn add(&mut self, broker: &Broker, batch: &[u8], reference: Option<Reference>) {
        let is_uncompressed =
            BatchHeader::parse(batch).is_ok_and(|header| header.attributes.codec() == Ok(Codec::None));
        let is_from_other_entry =
            reference.is_some_and(|reference| reference.object.broker != broker.config.node_id);

        self.batches += 1;
        self.bytes += batch.len();
        self.sent += if is_from_other_entry { HEADER_SIZE + Gap::BYTES } else { batch.len() };
        self.uncompressed += if is_uncompressed { batch.len() } else { 0 };
        self.carried += reference.map_or(0, |_| batch.len());
    }

    /// Counts what the store between zones would do with a batch of a topic that does not use it.
    pub(super) fn predict(
        &mut self,
        broker: &Broker,
        context: &RequestContext,
        partition: PartitionId,
        batch: &[u8],
    ) {
        let keys = &broker.config.keys;
        let connection = &context.connection;
        if keys.general.broker_rack.is_none() || connection.origin.is_entry() {
            return;
        }
        let Ok(header) = BatchHeader::parse(batch) else { return };

        let sender = Sender {
            library: connection.software.get().map_or("", |software| software.name.as_str()),
            has_pipelined: connection.has_pipelined.load(Ordering::Relaxed),
            round_trip_ms: round_trip_ms(keys.platform.cross_zone_interval_ms),
        };
        let sent = SentBatch {
            partition,
            bytes: batch.len(),
            records: header.records_count,
            has_sequence: header.has_producer_id(),
        };
        let now = broker.clock.monotonic().as_millis() as i64;
        let prospect = connection.producer.lock().handle_batch(now, sender, sent);

        self.throttled += if prospect.is_throttled { batch.len() } else { 0 };
        self.spared_batches += if prospect.is_throttled { 1.0 } else { prospect.merged_share };
    }

    /// Adds them to the meter of their topic.
    pub(super) fn count(&self, broker: &Broker, context: &RequestContext, topic: &TopicState) {
        if self.batches == 0 {
            return;
        }

        let is_far = context.is_far(broker, "");
        let mut meter = topic.meter.lock();
        let counts = meter.client(context.client_id.as_deref().unwrap_or_default());
        counts.produced.add(self.bytes, self.sent, is_far);
        counts.batches += self.batches as f64;
        counts.uncompressed += self.uncompressed as f64;
        counts.carried += self.carried as f64;
        counts.throttled += self.throttled as f64;
        counts.spared_batches += self.spared_batches;
    }
}

/// Counts bytes for a consumer. `rack` is its `client.rack`, or empty.
pub(super) fn count_consumed(
    broker: &Broker,
    context: &RequestContext,
    topic: &TopicState,
    bytes: usize,
    rack: &str,
) {
    let is_far = context.is_far(broker, rack);
    topic
        .meter
        .lock()
        .client(context.client_id.as_deref().unwrap_or_default())
        .consumed
        .add(bytes, bytes, is_far);
}

/// Whether another broker is in another zone.
pub(super) fn is_far(broker: &Broker, other: i32) -> bool {
    broker.config.keys.general.broker_rack.as_deref().is_some_and(|own| {
        broker
            .metadata
            .peek()
            .cluster()
            .broker(other)
            .and_then(|other| other.rack.as_deref())
            .is_some_and(|rack| rack != own)
    })
}

/// The report about the topics that the client may describe. Reads from the disk.
pub(super) fn report(broker: &Arc<Broker>, context: &RequestContext, is_of_minute: bool) -> CostReport {
    let (period, now) = (
        if is_of_minute { Period::Minute } else { Period::Day },
        broker.clock.monotonic().as_millis() as i64,
    );
    let (access, all) = (context.access(broker), Arc::clone(&broker.partitions.topics()));
    let (mut topics, mut uses_store, mut visible, mut hidden) = (Vec::new(), false, [0.0; 2], [0.0; 2]);
    for topic in all.iter() {
        let (name, settings) = (&topic.state.name, topic.state.settings());
        let (replicated, mut clients) = topic.state.meter.lock().rates(period, now);
        clients.iter_mut().for_each(|client| client.is_tool = client.id.as_deref().is_some_and(is_tool));
        uses_store |= settings.crosses_by_store;
        let is_visible = access
            .as_ref()
            .is_none_or(|access| access.hides_nothing(AclOperation::Describe, ResourceType::Topic, name));
        let is_tiered = !matches!(settings.log.tiering, Tiering::Off { .. });
        let [tiered, carried] = if is_visible { &mut visible } else { &mut hidden };
        *tiered += clients.iter().filter(|_| is_tiered).map(|client| client.counts.produced.all).sum::<f64>();
        *carried += clients.iter().map(|client| client.counts.carried).sum::<f64>();
        if is_visible && (!clients.is_empty() || topic.partitions().next().is_some()) {
            topics.push(TopicReport {
                name: name.clone(),
                crosses_by_store: settings.crosses_by_store,
                can_be_tiered: !settings.log.cleanup_policy.compact && !is_tiered,
                segment_bytes: settings.log.segment_bytes.into(),
                compressible: 0.0,
                replicated,
                clients,
            });
        }
    }
    let uncompressed =
        |topic: &TopicReport| topic.clients.iter().map(|client| client.counts.uncompressed).sum::<f64>();
    topics.sort_by_cached_key(|topic| std::cmp::Reverse(uncompressed(topic) as u64));
    for topic in topics.iter_mut().take(TRIED_TOPICS_MAX).filter(|topic| uncompressed(topic) > 0.0) {
        topic.compressible = all.by_name(&topic.name).map_or(0.0, |topic| compressible(broker, topic));
    }
    let (seconds, requests) = broker.partitions.store_requests(period);
    // The bill divides them among the topics that the user sees.
    let [of_tiers, of_zones] = [0, 1].map(|kind| {
        let share = if hidden[kind] > 0.0 { visible[kind] / (visible[kind] + hidden[kind]) } else { 1.0 };
        Requests { puts: requests[kind].puts * share, gets: requests[kind].gets * share }
    });
    let client_zones =
        broker.partitions.zones.racks(&broker.partitions).names().collect::<BTreeSet<_>>().len() as i32;
    let store_failure = broker.partitions.zones.failure().filter(|_| uses_store).unwrap_or_default().into();
    let keys = &broker.config.keys.platform;
    let zones = ZoneSettings {
        interval_ms: keys.cross_zone_interval_ms,
        buffer_bytes: keys.cross_zone_buffer_bytes,
        direct_bytes: keys.cross_zone_direct_bytes,
    };
    CostReport { is_of_minute, seconds, client_zones, of_tiers, of_zones, store_failure, topics, zones }
}

/// The share of the last uncompressed batches that zstd saves.
fn compressible(broker: &Arc<Broker>, topic: &Topic) -> f64 {
    if let Some(known) = topic.state.meter.lock().compressible {
        return known;
    }
    let (logs, mut compressor) = (LocalLogs::new(broker), Compressor::new());
    let (mut buffer, mut output, mut before, mut saved) = (Vec::new(), Vec::new(), 0, 0);
    let written = topic
        .partitions()
        .filter(|partition| partition.leader_epoch().is_some() && partition.high_watermark() > Offset(0));
    for partition in written.take(TRIED_PARTITIONS) {
        let first = Offset(partition.high_watermark().0 - TRIED_RECORDS)
            .max(partition.with_log(|log| log.local_start_offset()));
        let read = logs.read(&topic.state.name, partition.index(), first, &mut buffer).unwrap_or_default();
        for batch in Batches::new(&buffer[..read])
            .map_while(Result::ok)
            .filter(|batch| batch.attributes.codec() == Ok(Codec::None))
        {
            let body = &batch.as_bytes()[HEADER_SIZE..];
            output.clear();
            if compressor.compress(Compression::of(Codec::Zstd), body, &mut output).is_ok() {
                (before, saved) =
                    (before + batch.as_bytes().len(), saved + body.len().saturating_sub(output.len()));
            }
        }
    }
    *topic.state.meter.lock().compressible.insert(saved as f64 / before.max(1) as f64)
}

#[cfg(test)]
mod tests {
    use ottla_broker::request::Connection;
    use ottla_broker::testing::{Rig, batch};
    use ottla_cost::Flow;
    use ottla_wire::api::{ApiKey, Listener};
    use ottla_zones::ObjectId;

    use super::*;

    #[test]
    fn bytes_count_by_client_and_zone() {
        let rig = Rig::with_config("broker.rack=a\nottla.client.racks=10.0.0.0/8=a,10.2.0.0/16=b\n");
        rig.create_topic(1);
        rig.append(0, 500);
        let (partition, batch) = (rig.partition(0), batch(500));
        let client = |id: &'static str, address: &str| {
            let of_rig = rig.context(ApiKey::Produce, 9);
            let connection = Connection::new(
                Arc::clone(&of_rig.connection.endpoint),
                Listener::Broker,
                address.parse().unwrap(),
            );
            RequestContext { client_id: Some(id.into()), connection: Arc::new(connection), ..of_rig }
        };
        let (near, far) = ("10.1.0.1:1", "10.2.0.1:1");
        let of_entry =
            Reference { object: ObjectId { broker: 2, ..ObjectId::default() }, ..Reference::default() };
        for (id, address, reference) in
            [("near", near, None), ("far", far, None), ("entry", far, Some(of_entry))]
        {
            let mut produced = ProducedBatches::default();
            produced.add(&rig.broker, &batch, reference);
            produced.count(&rig.broker, &client(id, address), partition.topic());
        }
        count_consumed(&rig.broker, &client("far", far), partition.topic(), 70, "a");
        count_consumed(&rig.broker, &client("far", "127.0.0.1:1"), partition.topic(), 10, "typo");
        let topic = report(&rig.broker, &client("tool", near), false).topics.remove(0);
        // A rate covers at least ten seconds.
        let all = batch.len() as f64 / 10.0;
        let produced: Vec<_> =
            topic.clients.iter().map(|client| (client.counts.produced.far, client.counts.carried)).collect();
        assert_eq!(produced, [(0.0, 0.0), (all, 0.0), (9.3, all)]);
        assert_eq!(topic.clients[1].counts.consumed, Flow { all: 8.0, far: 7.0, unplaced: 1.0 });
        assert!(topic.can_be_tiered && (0.3..1.0).contains(&topic.compressible), "{topic:?}");
    }
}
