//! New metadata for a replica whose log is held by a call that waits for the disk.
//!
//! The thread that applies metadata must go on: other partitions may need a new leader. So a thread of its own waits for this log.
//! Until then the replica acts as on a broker that has not got the metadata yet.

use std::sync::{Arc, TryLockError, Weak};
use std::thread;
use std::time::{Duration, Instant};

use super::assignment::Assignment;
use super::{INTERNAL_TOPICS, Partition, Partitions};

/// How long metadata wait for one log, and how often they try its lock meanwhile.
const WAIT_MAX: Duration = Duration::from_millis(100);
const TRY_INTERVAL: Duration = Duration::from_micros(200);

impl Partitions {
    /// Applies new metadata to a replica: now, or as soon as its log is free.
    pub(super) fn assign_or_defer(self: &Arc<Self>, partition: &Arc<Partition>, assignment: &Assignment) {
        // Coordinators and mirrors get the same metadata next, and rely on the replica's new role.
        let topic = partition.topic();
        let must_wait = INTERNAL_TOPICS.contains(&topic.name.as_str()) || topic.settings().mirror.is_some();
        let mut deferred = partition.deferred.lock();
        if deferred.is_some() || (!must_wait && !partition.becomes_free() && self.start_waiter(partition)) {
            *deferred = Some(Arc::new(assignment.clone()));
        } else {
            partition.assign(assignment);
        }
    }

    /// Returns whether the thread has started.
    fn start_waiter(self: &Arc<Self>, partition: &Arc<Partition>) -> bool {
        let directory = partition.directory();
        tracing::warn!(partition = %partition.name(), dir = %directory.path().display(),
            "a log is blocked on disk I/O; its leader or replica change is deferred until the I/O \
             completes");
        let (partitions, partition) = (Arc::downgrade(self), Arc::clone(partition));
        let work = move || assign_deferred(&partitions, &partition);
        thread::Builder::new().name("ottla-assign".to_owned()).spawn(work).is_ok()
    }
}

/// Applies the newest deferred metadata of a replica, until no newer ones have come meanwhile.
fn assign_deferred(partitions: &Weak<Partitions>, partition: &Arc<Partition>) {
    let mut deferred = partition.deferred.lock();
    while let Some(assignment) = deferred.clone() {
        drop(deferred);
        partition.with_log(|_| ());
        if let Some(partitions) = partitions.upgrade().filter(|_| !partition.is_retired()) {
            partition.assign(&assignment);
            partitions.assign_fetcher(partition);
            partitions.stop_idle_fetchers();
        }
        deferred = partition.deferred.lock();
        deferred.take_if(|newest| Arc::ptr_eq(newest, &assignment));
    }
}

impl Partition {
    /// Whether the lock of its log is free, or becomes so soon.
    fn becomes_free(&self) -> bool {
        let (home, began) = (self.home(), Instant::now());
        while matches!(home.log.try_lock(), Err(TryLockError::WouldBlock)) {
            if began.elapsed() >= WAIT_MAX {
                return false;
            }
            thread::sleep(TRY_INTERVAL);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use ottla_record::LeaderEpoch;

    use super::*;
    use crate::testing::{Rig, assignment};

    #[test]
    fn held_log_delays_only_its_own_metadata() {
        let rig = Rig::new();
        rig.create_topic(2);
        let (held, free) = (rig.partition(0), rig.partition(1));
        held.with_log(|_| {
            for epoch in [1, 2] {
                rig.partitions().assign_or_defer(&held, &assignment(epoch));
                rig.partitions().assign_or_defer(&free, &assignment(epoch));
            }
            assert_eq!(
                [held.leader_epoch(), free.leader_epoch()],
                [0, 2].map(|epoch| Some(LeaderEpoch(epoch)))
            );
        });
        while held.deferred.lock().is_some() {
            thread::yield_now();
        }
        assert_eq!(held.leader_epoch(), Some(LeaderEpoch(2)));
    }
}
