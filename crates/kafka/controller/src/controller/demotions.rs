//! Takes leaderships and places in the ISR from slow brokers, where other replicas can do without them.

use ottla_record::Timestamp;

use super::Controller;
use super::elections::push_change;
use super::slow_brokers::Evidence;
use crate::features::MetadataVersion;
use crate::health::HealthReport;
use crate::outcome::VersionedRecord;

impl Controller {
    /// Whether a broker hangs, has a stalled disk or a broken link, according to the other brokers.
    pub(super) fn is_slow(&self, broker: i32) -> bool {
        self.active.as_ref().is_some_and(|active| active.slow_brokers.contains(broker))
    }

    /// Lets brokers return to the ISR that have been well for a while.
    pub(super) fn expire_slow_brokers(&mut self, now: Timestamp) {
        let Some(active) = &mut self.active else { return };
        for broker in active.slow_brokers.expire(now) {
            tracing::info!(broker, "a broker is no longer slow, and may join the in-sync replicas");
        }
    }

    /// Takes a broker's report. Brokers repeat theirs, so partitions that come to a slow broker later leave it, too.
    pub(super) fn follow_report(
        &mut self,
        now: Timestamp,
        version: MetadataVersion,
        report: &HealthReport,
    ) -> Vec<VersionedRecord> {
        let cluster = self.image.cluster();
        let brokers: Vec<i32> = cluster.brokers.keys().copied().filter(|&id| cluster.is_active(id)).collect();
        let Some(active) = &mut self.active else { return Vec::new() };
        for observation in &report.observations {
            active.slow_brokers.note(now, observation, &brokers);
        }
        for (broker, evidence) in active.slow_brokers.judge(now, &brokers, self.options.node_id) {
            match evidence {
                Evidence::StalledDisk => {
                    tracing::warn!(
                        broker,
                        "a broker's disk is stalled: leadership moves to other in-sync replicas"
                    );
                }
                Evidence::Silent(observers) => tracing::warn!(
                    broker,
                    ?observers,
                    "a broker is hung or unreachable: leadership moves to other in-sync replicas"
                ),
            }
        }
        // One broker at a time, so that the next one's partitions are changed with these records in view.
        let demotions = active.slow_brokers.all().into_iter().map(|broker| self.demote(version, broker));
        demotions.into_iter().find(|records| !records.is_empty()).unwrap_or_default()
    }

    /// No partition loses its leader by this, nor falls below `min.insync.replicas`: the observations may be wrong.
    fn demote(&self, version: MetadataVersion, slow: i32) -> Vec<VersionedRecord> {
        let mut records = Vec::new();
        let Some(active) = &self.active else { return records };
        for id in self.index.in_isr(slow) {
            let Some(topic) = self.image.topics().topic(id.topic) else { continue };
            let Some(partition) = topic.partitions.get(&id.partition) else { continue };
            let mut change = self.partition_change(version, topic, id.partition, partition);
            let may_lead = change.is_acceptable_leader;
            let is_successor = move |broker| may_lead(broker) && active.slow_brokers.is_sound(broker);
            if !partition.isr.iter().any(|&broker| is_successor(broker)) {
                continue;
            }
            change.is_acceptable_leader = Box::new(is_successor);
            if partition.isr.len() > change.min_isr {
                change.target_isr.retain(|&broker| broker != slow);
            }
            push_change(change, &mut records);
        }
        records
    }
}
