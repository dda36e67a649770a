//! What the active controller knows about the logs of partitions without a leader. This state is not in the log.
//!
//! Brokers repeat their reports to a new controller. It does not learn which replicas were complete, and so leaves more elections
//! to the operator.

use std::collections::{BTreeMap, BTreeSet};

use ottla_record::Timestamp;

use super::index::{PartitionIndex, TopicIdPartition};
use crate::image::{ClusterImage, NO_LEADER, PartitionRegistration};
use crate::log_ends::{LogEnd, LogEndReport, ReplicaLogEnd};

/// How long an election waits for the report of a broker that runs or starts.
pub(super) const REPORT_WAIT_MS: i64 = 10_000;

/// The replicas that could lead partitions whose ISR has failed.
#[derive(Debug, Default)]
pub(crate) struct Survivors {
    reports: BTreeMap<i32, BTreeMap<TopicIdPartition, ReplicaLogEnd>>,
    /// Replicas that have left ISR and ELR while no broker could acknowledge records without them. After a power failure, the
    /// controller removes them one by one, and hands the partition to brokers that are dead, too.
    complete: BTreeMap<TopicIdPartition, BTreeSet<i32>>,
    /// Brokers that have sent no request to this controller.
    unheard: BTreeSet<i32>,
    /// Brokers that have registered during the wait.
    starting: BTreeSet<i32>,
    /// Brokers whose directories were closed by an earlier process than their last one, and so were restored from a snapshot.
    restored: BTreeSet<i32>,
    wait: Wait,
    /// Partitions whose election is worth another try.
    due: BTreeSet<TopicIdPartition>,
}

/// The wait for reports. It begins anew when a broker registers or a partition loses its leader.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Wait {
    /// The next heartbeat brings the time.
    #[default]
    Beginning,
    Until(Timestamp),
    Over,
}

impl Survivors {
    pub(super) fn new(cluster: &ClusterImage) -> Self {
        Self { unheard: cluster.brokers.keys().copied().collect(), ..Self::default() }
    }

    pub(super) fn registered(&mut self, broker: i32) {
        self.reports.remove(&broker);
        // A broker that fails at each start must not prolong the wait.
        if self.starting.insert(broker) {
            self.wait = Wait::Beginning;
        }
    }

    pub(super) fn set_restored(&mut self, broker: i32, is_restored: bool) {
        if is_restored {
            self.restored.insert(broker);
        } else {
            self.restored.remove(&broker);
        }
    }

    /// The broker can lead, and counts as running until it is fenced.
    pub(super) fn unfenced(&mut self, broker: i32) {
        self.starting.remove(&broker);
    }

    /// The broker has sent a request, so it may acknowledge records.
    pub(super) fn runs(&mut self, broker: i32, index: &PartitionIndex) {
        if self.unheard.remove(&broker) {
            for id in index.led_by(broker) {
                self.complete.remove(&id);
            }
        }
    }

    /// Takes the report of a heartbeat.
    pub(super) fn heard(
        &mut self,
        now: Timestamp,
        broker: i32,
        report: &LogEndReport,
        index: &PartitionIndex,
    ) {
        self.runs(broker, index);
        match self.wait {
            Wait::Beginning => self.wait = Wait::Until(Timestamp(now.0.saturating_add(REPORT_WAIT_MS))),
            Wait::Until(end) if end <= now => {
                self.wait = Wait::Over;
                self.starting.clear();
                self.due.extend(index.led_by(NO_LEADER));
            }
            Wait::Until(_) | Wait::Over => {}
        }
        let reports = self.reports.entry(broker).or_default();
        let earlier = std::mem::take(reports);
        for replica in &report.replicas {
            let id = TopicIdPartition { topic: replica.topic_id, partition: replica.partition };
            reports.insert(id, *replica);
            if earlier.get(&id) != Some(replica) {
                self.due.insert(id);
            }
            if let Some(complete) =
                self.complete.get_mut(&id).filter(|_| replica.end.is_lost && !replica.end.is_partial)
            {
                complete.remove(&broker);
            }
        }
    }

    pub(super) fn changed(
        &mut self,
        id: TopicIdPartition,
        before: &PartitionRegistration,
        after: &PartitionRegistration,
    ) {
        if after.has_leader() && !self.unheard.contains(&after.leader) {
            self.complete.remove(&id);
            return;
        }
        if before.has_leader() && !after.has_leader() {
            self.wait = Wait::Beginning;
        }
        if before.replicas.len() > 1 {
            let complete = self.complete.entry(id).or_default();
            complete.extend(before.isr.iter().chain(&before.elr));
            complete.retain(|replica| after.replicas.contains(replica));
        }
    }

    pub(super) fn removed(&mut self, id: TopicIdPartition) {
        self.complete.remove(&id);
    }

    pub(super) fn take_due(&mut self) -> BTreeSet<TopicIdPartition> {
        std::mem::take(&mut self.due)
    }

    /// The end of a replica's log, if it was reported since the partition has lost its leader.
    pub(super) fn log_end(
        &self,
        id: TopicIdPartition,
        partition: &PartitionRegistration,
        broker: i32,
    ) -> Option<LogEnd> {
        let replica = self.reports.get(&broker)?.get(&id)?;
        (!partition.has_leader() && replica.leader_epoch == partition.leader_epoch.0).then_some(replica.end)
    }

    /// Whether the replica has received all acknowledged records.
    pub(super) fn was_complete(&self, id: TopicIdPartition, broker: i32) -> bool {
        self.complete.get(&id).is_some_and(|complete| complete.contains(&broker))
            && !self.restored.contains(&broker)
    }

    /// Whether elections still wait for this broker.
    pub(super) fn awaits(&self, broker: i32, is_active: bool) -> bool {
        self.wait != Wait::Over && (is_active || self.starting.contains(&broker))
    }
}
