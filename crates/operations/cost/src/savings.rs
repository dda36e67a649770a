//! What a change of the settings would save.

use std::collections::BTreeMap;

use crate::CostReport;
use crate::bill::{Cluster, TopicBill, share};
use crate::prices::Prices;

/// What still crosses of a batch in the store, each time: its header, its reference, and its share of requests and responses.
const BATCH_BYTES: f64 = 180.0;

/// The defaults of `ottla.cross.zone.*`: objects in a second, the bytes of the largest, and those of the smallest.
const OBJECTS_MIN: f64 = 4.0;
const OBJECT_BYTES_MAX: f64 = 4_194_304.0;
const OBJECT_BYTES_MIN: f64 = 100_000.0;

/// The local retention that is advised for a tiered topic.
const LOCAL_SECONDS: f64 = 3600.0;

/// Tiered storage uploads a segment in parts of about this size.
const PART_BYTES: f64 = 8_388_608.0;

/// A topic that would save less is not worth a change.
const DOLLARS_MIN: f64 = 0.5;

/// A change that lowers the bill.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Remedy {
    /// Consumers read in their own zone.
    Rack,
    /// Older segments leave the disks.
    Tiers,
    /// Producers compress.
    Compression,
    /// Records cross between zones through the store.
    Store,
}

/// What one remedy alone would save.
#[derive(Debug, Clone)]
pub struct Saving {
    /// The remedy.
    pub remedy: Remedy,
    /// In a month.
    pub dollars: f64,
    /// The topics for which it pays, those with the most dollars first.
    pub topics: Vec<String>,
}

impl Remedy {
    pub(crate) const ALL: [Self; 4] = [Self::Rack, Self::Tiers, Self::Compression, Self::Store];

    /// Its name in a list.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Rack => "client.rack",
            Self::Tiers => "tiers",
            Self::Compression => "compression",
            Self::Store => "ottla.cross.zone",
        }
    }

    /// What to do, and what that costs otherwise.
    pub const fn advice(self) -> &'static str {
        match self {
            Self::Rack => {
                "Set client.rack of the consumers to their zone, and replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector on the brokers."
            }
            Self::Tiers => {
                "Set remote.storage.enable=true and local.retention.ms=3600000 on the topics, and take smaller disks. The brokers need ottla.remote.storage."
            }
            Self::Compression => {
                "Set compression.type=zstd on the producers. Clients need more CPU time then."
            }
            Self::Store => {
                "Set ottla.cross.zone=store on the topics. The brokers need ottla.remote.storage and ottla.client.racks, and producers large batches. Records arrive about half a second later."
            }
        }
    }

    pub(crate) fn saving(
        self,
        topics: &[TopicBill],
        cluster: &Cluster,
        prices: Prices,
        only: Option<&str>,
    ) -> Saving {
        let wanted: Vec<_> =
            topics.iter().filter(|bill| only.is_none_or(|name| bill.topic.name == name)).collect();
        let (carried, byte_price) = store_terms(topics, &wanted, cluster, prices);
        let of_topic = |bill: &TopicBill| match self {
            Self::Rack => by_rack(bill, cluster, prices),
            _ if bill.topic.is_internal => 0.0,
            Self::Tiers => by_tiers(bill, prices),
            Self::Compression => {
                (bill.dollars() - bill.requests.dollars)
                    * bill.report.compressible
                    * share(bill.counts.uncompressed, bill.counts.produced.all)
            }
            Self::Store => match by_store(bill, cluster, prices) * carried {
                // With this key, consumers need no `client.rack`.
                dollars if dollars > 0.0 => {
                    dollars + by_rack(bill, cluster, prices) - bill.counts.produced.all * byte_price
                }
                _ => 0.0,
            },
        };
        let mut saved: Vec<_> = wanted
            .iter()
            .map(|bill| (of_topic(bill), &bill.topic.name))
            .filter(|(dollars, _)| *dollars >= DOLLARS_MIN)
            .collect();
        saved.sort_by(|one, other| other.0.total_cmp(&one.0));
        let dollars = saved.iter().fold(0.0, |sum, (dollars, _)| sum + dollars);
        Saving { remedy: self, dollars, topics: saved.into_iter().map(|(_, name)| name.clone()).collect() }
    }
}

/// The share of the clients in whose zone a partition has no replica.
fn without_replica(bill: &TopicBill, cluster: &Cluster) -> f64 {
    1.0 - share(bill.topic.replicas.min(cluster.zones) as f64, cluster.all_zones() as f64)
}

fn by_rack(bill: &TopicBill, cluster: &Cluster, prices: Prices) -> f64 {
    (bill.consumers.dollars - prices.of_crossing(bill.counts.consumed.all * without_replica(bill, cluster)))
        .max(0.0)
}

fn by_tiers(bill: &TopicBill, prices: Prices) -> f64 {
    if !bill.report.can_be_tiered {
        return 0.0;
    }
    let (rate, one_replica) =
        (bill.counts.produced.all, share(bill.disks.amount, bill.topic.replicas as f64));
    // The active segments are half full on average.
    let active = bill.topic.partitions as f64 * bill.report.segment_bytes / 2.0;
    let freed = (one_replica - active - rate * LOCAL_SECONDS) * bill.topic.replicas as f64;
    prices.of_disks(freed)
        - prices.of_store((one_replica - active).max(0.0))
        - prices.of_requests(rate / PART_BYTES, 0.0)
}

/// What the wanted topics would meet if they took the store: the share of their bytes that is on busy entries, and the dollars of the further
/// requests for each byte a second.
fn store_terms(topics: &[TopicBill], wanted: &[&TopicBill], cluster: &Cluster, prices: Prices) -> (f64, f64) {
    let requests = |rate: f64| {
        let puts = (rate / OBJECT_BYTES_MAX).max(OBJECTS_MIN);
        (rate >= puts * OBJECT_BYTES_MIN)
            .then(|| prices.of_requests(puts, puts * (cluster.reports.len() as f64 - 1.0)))
    };
    let all_puts: f64 = cluster.reports.values().map(|report| report.of_zones.puts).sum();
    let carried_today: f64 = topics.iter().map(|bill| bill.counts.carried).sum();
    let before: Vec<_> = cluster
        .reports
        .values()
        .map(|report| carried_today * share(report.of_zones.puts, all_puts))
        .collect();
    let more =
        entry_rates(wanted.iter().copied().filter(|bill| by_store(bill, cluster, prices) > 0.0), cluster);
    let (mut carried, mut dollars) = (0.0, 0.0);
    for (before, more) in before.iter().zip(&more) {
        if let Some(after) = requests(before + more) {
            carried += more;
            dollars += after - requests(*before).unwrap_or_default();
        }
    }
    (share(carried, more.iter().sum()), share(dollars, more.iter().sum()))
}

/// The bytes of these topics that each broker would take as an entry. What it gets from its own zone today tells where the producers are.
fn entry_rates<'a>(topics: impl Iterator<Item = &'a TopicBill>, cluster: &Cluster) -> Vec<f64> {
    let rates: BTreeMap<_, _> =
        topics.map(|bill| (bill.topic.name.as_str(), bill.counts.produced.all)).collect();
    let near = |report: &CostReport| {
        let clients = report
            .topics
            .iter()
            .filter(|topic| rates.contains_key(topic.name.as_str()))
            .flat_map(|topic| &topic.clients);
        // Without any sign, all brokers get the same.
        clients
            .map(|client| client.counts.produced)
            .map(|produced| produced.all - produced.crossing(cluster.all_zones()))
            .sum::<f64>()
            + 1.0
    };
    let weights: Vec<f64> = cluster.reports.values().map(near).collect();
    let (rate, all) = (rates.values().sum::<f64>(), weights.iter().sum::<f64>());
    weights.iter().map(|weight| rate * weight / all).collect()
}

/// What producers and replication would save, before the requests.
fn by_store(bill: &TopicBill, cluster: &Cluster, prices: Prices) -> f64 {
    if bill.report.crosses_by_store || bill.topic.is_internal || bill.topic.replicas < 2 {
        return 0.0;
    }
    let rate = bill.counts.produced.all;
    let producers =
        (bill.producers.dollars - prices.of_crossing(rate * without_replica(bill, cluster))).max(0.0);
    // The rest is for replicas that move or catch up, whose batches are not in the store.
    let replication =
        bill.replication.dollars.min(prices.of_crossing(rate * (bill.topic.replicas - 1) as f64));
    (producers + replication) * (1.0 - share(bill.counts.batches * BATCH_BYTES, rate)).max(0.0)
}
