//! Whether a follower that serves consumers in place of its leader still gets the committed records.
//!
//! The in-sync replicas in the metadata cannot tell that: a broker that is cut off, or whose volume is full, gets no metadata either.

use std::sync::atomic::Ordering;

use ottla_record::Timestamp;

use super::{Partition, Partitions};

/// By how much a fetch may take longer than `replica.fetch.wait.max.ms`. It is longer than a download and than a failover.
const STALE_MS: i64 = 3000;

impl Partitions {
    /// Until when a follower counts as current if it has all committed records now.
    pub(super) fn current_until(&self) -> Timestamp {
        let wait_ms = i64::from(self.config.load().keys.replication.replica_fetch_wait_max_ms);
        Timestamp(self.replication.now().0 + wait_ms + STALE_MS)
    }
}

impl Partition {
    pub(super) fn note_current(&self, until: Timestamp) {
        self.current_until.store(until.0, Ordering::Relaxed);
    }

    /// Whether this is a follower of a topic with `ottla.cross.zone=store` that has not had all committed records for some seconds.
    pub fn is_stale(&self) -> bool {
        self.leader_epoch().is_none()
            && self.topic().settings().crosses_by_store
            && self.current_until.load(Ordering::Relaxed) < self.replication.now().0
    }
}
