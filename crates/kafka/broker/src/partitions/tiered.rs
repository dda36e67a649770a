//! A partition's part in tiered storage.

use std::sync::Arc;

use ottla_log::config::Tiering;
use ottla_log::log::Log;
use ottla_tiered::PartitionId;

use super::{Partition, Partitions, Progress};
use crate::remote::{NO_STORE, RemoteFailure, RemoteTier};

impl Partitions {
    /// The remote tier, if the node has a store.
    pub(crate) fn remote(&self) -> Option<&Arc<RemoteTier>> {
        self.replication.remote.get()
    }

    /// Sets it, before the first request.
    pub fn set_remote(&self, remote: Arc<RemoteTier>) {
        self.replication.remote.get_or_init(|| remote);
    }

    /// The replicas of tiered topics.
    pub(crate) fn tiered(&self) -> Vec<Arc<Partition>> {
        let topics = self.topics();
        let tiered =
            topics.iter().filter(|topic| matches!(topic.state.settings().log.tiering, Tiering::On(_)));
        tiered
            .flat_map(|topic| topic.partitions())
            .filter(|partition| partition.is_online())
            .cloned()
            .collect()
    }
}

impl Partition {
    /// Its name in the metadata of remote segments.
    pub fn remote_id(&self) -> PartitionId {
        PartitionId { topic: self.topic().id, index: self.index() }
    }

    /// The remote tier of the node.
    pub(super) fn remote(&self) -> Result<&Arc<RemoteTier>, RemoteFailure> {
        self.replication.remote.get().ok_or_else(|| RemoteFailure::Failed(NO_STORE.to_owned()))
    }

    /// Wakes the fetches that wait for records, since some have come from the store.
    pub(crate) fn announce_download(&self) {
        self.announce(&Progress {
            high_watermark: self.high_watermark(),
            visible_bytes: u32::MAX,
            appended_bytes: 0,
        });
    }

    /// Calls `work` with the locked log, if this node leads.
    pub(crate) fn with_leader_log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T> {
        let (result, has_moved) = self.with_log(|log| {
            let start = log.log_start_offset();
            (self.is_leader().then(|| work(log)), log.log_start_offset() != start)
        });
        if has_moved {
            self.waiters().note_change();
        }
        result
    }
}
