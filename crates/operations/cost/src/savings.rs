//! What a change of the settings would save.

use crate::bill::{Cluster, TopicBill, share};
use crate::prices::Prices;
use crate::store_saving::{self, StoreProspect};

/// The local retention that is advised for a tiered topic.
const LOCAL_SECONDS: f64 = 3600.0;

/// Tiered storage uploads a segment in parts of about this size.
const PART_BYTES: f64 = 8_388_608.0;

/// A topic that would save less is not worth a change.
pub(crate) const DOLLARS_MIN: f64 = 0.5;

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
    /// Only for [`Remedy::Store`].
    pub store: Option<StoreProspect>,
}

impl Saving {
    /// What to do, and what that costs otherwise.
    pub fn advice(&self) -> String {
        let advice = self.remedy.advice();
        match &self.store {
            Some(store) => {
                format!("{advice} Records reach consumers about {:.0} ms later.", store.added_latency_ms)
            }
            None => advice.to_owned(),
        }
    }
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

    const fn advice(self) -> &'static str {
        match self {
            Self::Rack => {
                "Set client.rack of the consumers to their zone, and replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector on the brokers."
            }
            Self::Tiers => {
                "Set remote.storage.enable=true and local.retention.ms=3600000 on the topics, and use \
                 smaller disks. The brokers need ottla.remote.storage."
            }
            Self::Compression => {
                "Set compression.type=zstd on the producers. This increases the CPU usage of clients."
            }
            Self::Store => {
                "Set ottla.cross.zone=store on the topics. The brokers need ottla.remote.storage and ottla.client.racks."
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
        let each = |of_topic: &dyn Fn(&TopicBill) -> f64| -> Vec<_> {
            let changeable = wanted.iter().filter(|bill| self == Self::Rack || !bill.topic.is_internal);
            let saved = changeable.map(|bill| (of_topic(bill), &bill.topic.name));
            saved.filter(|(dollars, _)| *dollars >= DOLLARS_MIN).collect()
        };
        let (mut saved, store) = match self {
            Self::Rack => (each(&|bill| prices.of_crossing(rack_bytes(bill, cluster))), None),
            Self::Tiers => (each(&|bill| by_tiers(bill, prices)), None),
            Self::Compression => (each(&by_compression), None),
            Self::Store => {
                let (saved, prospect) = store_saving::predict(topics, &wanted, cluster, prices);
                (saved, Some(prospect))
            }
        };

        saved.sort_by(|one, other| other.0.total_cmp(&one.0));
        let dollars = saved.iter().fold(0.0, |sum, (dollars, _)| sum + dollars);
        let topics = saved.into_iter().map(|(_, name)| name.clone()).collect();
        Saving { remedy: self, dollars, topics, store }
    }
}

/// The share of the clients in whose zone a partition has no replica.
pub(crate) fn without_replica(bill: &TopicBill, cluster: &Cluster) -> f64 {
    1.0 - share(bill.topic.replicas.min(cluster.zones) as f64, cluster.all_zones() as f64)
}

/// The bytes a second that consumers would save by reading in their own zone.
pub(crate) fn rack_bytes(bill: &TopicBill, cluster: &Cluster) -> f64 {
    (bill.consumers.amount - bill.counts.consumed.all * without_replica(bill, cluster)).max(0.0)
}

fn by_compression(bill: &TopicBill) -> f64 {
    (bill.dollars() - bill.requests.dollars)
        * bill.report.compressible
        * share(bill.counts.uncompressed, bill.counts.produced.all)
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
