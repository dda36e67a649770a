//! Replication quotas: limits on how fast this node copies the throttled replicas that topic configurations list, to
//! followers and from leaders.
//!
//! In-sync replicas are never throttled, since `acks=all` waits for them.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use ottla_config::{ServerConfig, TopicConfig};
use ottla_security::{Recent, Windows};
use parking_lot::Mutex;

use super::Partition;

/// The partitions of a topic whose replicas on one node are throttled.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum ThrottledPartitions {
    /// None of them.
    #[default]
    None,
    /// These partitions.
    Listed(Vec<i32>),
    /// All of them.
    All,
}

impl ThrottledPartitions {
    /// Parses `PARTITION:BROKER` entries or `*`, which were validated when they were set.
    fn parse(entries: &[String], node_id: i32) -> Self {
        if entries.iter().any(|entry| entry == "*") {
            return Self::All;
        }
        let here = entries.iter().filter_map(|entry| {
            let (partition, broker) = entry.split_once(':')?;
            (broker.parse() == Ok(node_id)).then(|| partition.parse().ok()).flatten()
        });
        match here.collect::<Vec<i32>>() {
            none if none.is_empty() => Self::None,
            some => Self::Listed(some),
        }
    }

    /// Whether it contains a partition.
    pub(crate) fn contains(&self, partition: i32) -> bool {
        match self {
            Self::None => false,
            Self::Listed(partitions) => partitions.contains(&partition),
            Self::All => true,
        }
    }
}

/// The throttled replicas of a topic on one node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ThrottledReplicas {
    /// Replicas that it sends to followers.
    pub as_leader: ThrottledPartitions,
    /// Replicas that it copies from leaders.
    pub as_follower: ThrottledPartitions,
}

impl ThrottledReplicas {
    pub(super) fn new(topic: &TopicConfig, node_id: i32) -> Self {
        Self {
            as_leader: ThrottledPartitions::parse(&topic.leader_replication_throttled_replicas, node_id),
            as_follower: ThrottledPartitions::parse(&topic.follower_replication_throttled_replicas, node_id),
        }
    }
}

/// The byte rate of all throttled replicas in one direction, and its limit.
#[derive(Debug)]
pub(crate) struct ReplicationQuota {
    rate_max: AtomicI64,
    copied: Mutex<Recent>,
}

impl ReplicationQuota {
    fn new(windows: Windows, rate_max: i64) -> Self {
        Self { rate_max: AtomicI64::new(rate_max), copied: Mutex::new(Recent::new(windows)) }
    }

    /// Counts bytes of throttled replicas.
    pub(crate) fn add(&self, bytes: u64, now: Duration) {
        if bytes > 0 {
            self.copied.lock().add(now, bytes as f64);
        }
    }

    /// Whether throttled replicas must wait.
    pub(crate) fn is_exceeded(&self, now: Duration) -> bool {
        let rate_max = self.rate_max.load(Ordering::Relaxed);
        rate_max < i64::MAX && self.copied.lock().sum_per_second(now) > rate_max as f64
    }
}

/// Both replication quotas of a node.
#[derive(Debug)]
pub struct ReplicationQuotas {
    /// For records sent to followers.
    pub(crate) leader: ReplicationQuota,
    /// For records copied from leaders.
    pub(crate) follower: ReplicationQuota,
}

impl ReplicationQuotas {
    pub(super) fn new(config: &ServerConfig) -> Self {
        let quota = &config.keys.quota;
        let windows = Windows {
            length: Duration::from_secs(quota.replication_quota_window_size_seconds.unsigned_abs().into()),
            count: quota.replication_quota_window_num.unsigned_abs(),
        };
        let throttle = &config.throttle;
        Self {
            leader: ReplicationQuota::new(windows, throttle.leader_replication_throttled_rate),
            follower: ReplicationQuota::new(windows, throttle.follower_replication_throttled_rate),
        }
    }

    /// Applies changed rates.
    pub fn configure(&self, config: &ServerConfig) {
        let throttle = &config.throttle;
        self.leader.rate_max.store(throttle.leader_replication_throttled_rate, Ordering::Relaxed);
        self.follower.rate_max.store(throttle.follower_replication_throttled_rate, Ordering::Relaxed);
    }
}

impl Partition {
    /// Whether a follower gets no records now: the quota is exceeded, and its replica is throttled and not in sync.
    pub fn is_held_back_from(&self, follower: i32) -> bool {
        self.topic().throttles(|replicas| replicas.as_leader.contains(self.index()))
            && self.replication.quotas.leader.is_exceeded(self.replication.elapsed())
            && !self.is_in_sync(follower)
    }

    /// Counts bytes of records sent to a follower.
    pub fn count_sent(&self, bytes: u64) {
        if self.topic().throttles(|replicas| replicas.as_leader.contains(self.index())) {
            self.replication.quotas.leader.add(bytes, self.replication.elapsed());
        }
    }

    /// Whether this node must not copy records now, unless its replica is in sync.
    pub(super) fn is_throttled(&self) -> bool {
        self.topic().throttles(|replicas| replicas.as_follower.contains(self.index()))
            && self.replication.quotas.follower.is_exceeded(self.replication.elapsed())
    }

    /// Counts bytes of records copied from the leader.
    pub(super) fn count_copied(&self, bytes: u64) {
        if self.topic().throttles(|replicas| replicas.as_follower.contains(self.index())) {
            self.replication.quotas.follower.add(bytes, self.replication.elapsed());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_brokers_entries_are_ignored() {
        let parse = |entries: &[&str]| {
            let entries: Vec<String> = entries.iter().map(|&entry| entry.to_owned()).collect();
            ThrottledPartitions::parse(&entries, 2)
        };
        let listed = parse(&["0:1", "1:2", "4:2", "2:22"]);
        assert_eq!(listed, ThrottledPartitions::Listed(vec![1, 4]));
        assert!(listed.contains(4) && !listed.contains(0));
        assert_eq!(parse(&["0:1"]), ThrottledPartitions::None);
        assert_eq!(parse(&[]), ThrottledPartitions::None);
        assert!(parse(&["*"]).contains(7));
    }

    #[test]
    fn quota_is_exceeded_until_the_rate_has_fallen() {
        let quota = ReplicationQuota::new(Windows { length: Duration::from_secs(1), count: 11 }, 100);
        let at = Duration::from_secs;
        assert!(!quota.is_exceeded(at(0)));
        quota.add(1_200, at(0));
        assert!(quota.is_exceeded(at(1)));
        assert!(!quota.is_exceeded(at(13)));
        quota.add(1_000_000, at(20));
        quota.rate_max.store(i64::MAX, Ordering::Relaxed);
        assert!(!quota.is_exceeded(at(20)));
    }
}
