//! Logs without a partition, found once all metadata are known.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_log::manager::{LogHandle, LogKind, LogManager, ManagerError, RemoveLog, lock};
use ottla_log::paths::TopicPartition;
use ottla_record::Offset;

use super::{Partition, Partitions};

/// Why no partition uses a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Unclaimed {
    /// The metadata do not have the partition. The log is renamed, since an operator may need it.
    Stray,
    /// The log has moved to another directory with all its records. It is deleted.
    Moved,
}

impl Partitions {
    /// Renames or deletes logs that no partition uses. Call it at start, once all metadata are applied.
    pub fn set_strays_aside(&self) {
        self.has_started.store(true, Ordering::Release);
        self.check_open_files();

        self.remove_stray_copies();
        for directory in self.online_directories() {
            let unclaimed: Vec<_> = {
                let manager = directory.manager();
                let logs = manager.as_ref().map(|manager| manager.logs(LogKind::Current));
                let logs = logs.into_iter().flatten();
                logs.map(|(partition, handle)| (partition.clone(), Arc::clone(handle))).collect()
            };
            for (partition, handle) in unclaimed {
                let Some(unclaimed) = self.unclaimed(&partition, &handle) else { continue };
                let remove = RemoveLog {
                    kind: LogKind::Current,
                    unique: self.unique(directory.id()),
                    now: self.now(),
                };
                let remove_log = |manager: &mut LogManager| -> Result<bool, ManagerError> {
                    match unclaimed {
                        Unclaimed::Stray => manager.set_stray(&partition, &remove),
                        Unclaimed::Moved => manager.delete_log(&partition, &remove),
                    }
                };
                if let Some(Err(error)) = directory.manager().as_mut().map(remove_log) {
                    tracing::error!(%partition, %error, "cannot remove a log that no partition uses");
                    directory.report(&error);
                    break;
                }
            }
        }
    }

    /// Why no partition uses a log; `None` if one does.
    fn unclaimed(&self, name: &TopicPartition, handle: &LogHandle) -> Option<Unclaimed> {
        match self.partition(&name.topic, name.partition) {
            Ok(partition) if Arc::ptr_eq(&partition.home().log, handle) => None,
            Ok(partition) if is_contained(handle, &partition) => Some(Unclaimed::Moved),
            _ => Some(Unclaimed::Stray),
        }
    }
}

/// Whether the partition's log has all records of this one, because the node died just after a move.
fn is_contained(handle: &LogHandle, partition: &Partition) -> bool {
    let (topic_id, latest_epoch, end) = {
        let log = lock(handle);
        (log.topic_id(), log.latest_epoch(), log.log_end_offset())
    };
    // An empty log may have no topic id yet.
    let is_of_topic = topic_id == Some(partition.topic().id) || (topic_id.is_none() && end == Offset(0));
    // A new log may have grown longer since, but not in the epochs of this one.
    let common_end = partition.with_log(|log| match latest_epoch {
        Some(epoch) => log.end_offset_for_epoch(epoch).map(|end| end.offset),
        None => Some(log.log_end_offset()),
    });
    is_of_topic && common_end.is_some_and(|common_end| end <= common_end)
}
