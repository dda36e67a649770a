//! Resumes moves after a restart.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_log::manager::{LogKind, lock};
use ottla_log::paths::TopicPartition;
use ottla_record::Offset;
use ottla_wire::Uuid;

use super::super::directory::Directory;
use super::{Partition, Partitions};

impl Partitions {
    /// Pauses cleaning of logs that are being copied. Called before the cleaner starts.
    pub(in super::super) fn pause_cleaning_of_copied(&self) {
        let copies: BTreeSet<TopicPartition> =
            self.online_directories().flat_map(|directory| copies_in(directory)).collect();
        for directory in self.online_directories() {
            let mut manager = directory.manager();
            let Some(manager) = manager.as_mut() else { continue };
            copies.iter().for_each(|name| manager.pause_cleaning(name));
        }
    }

    /// Resumes the move of a partition that has just been opened, if there is a copy.
    pub(in super::super) fn resume_move(self: &Arc<Self>, partition: &Arc<Partition>) {
        let name = partition.name();
        let home = partition.directory();
        let mut others = self.online_directories().filter(|directory| !Arc::ptr_eq(&home, directory));
        let target = others.find(|directory| has_copy(directory, &name, partition.topic().id));
        let Some(target) = target else { return };
        let clean_to = home.manager().as_ref().and_then(|from| from.clean_to(&name));
        let end = partition.with_log(|log| log.log_end_offset());
        let truncated = target.manager().as_mut().map(|to| {
            let copied = to.log(LogKind::Future, &name).map(|copy| lock(copy).log_end_offset());
            // Compaction may have removed a tombstone that the copy lacks, so that an older record would stay for ever
            // in the copy. Records that the log lost in a crash may be replaced by others.
            let end = if copied < clean_to { Offset(0) } else { end };
            to.truncate_to(LogKind::Future, &name, end, self.now())
        });
        if let Some(Err(error)) = truncated {
            target.report(&error);
            return;
        }
        tracing::info!(partition = %name, to = %target.path().display(), "resumed the move of a replica");
        self.start_move(partition, target);
    }

    /// Makes the copy of a partition without a log its log, if there is one. Returns false if the partition must stay
    /// offline, since its log may be in a failed directory.
    ///
    /// The metadata only name the directory of a copy that has caught up. Such a copy is the partition's log, whatever
    /// happened to the original.
    pub(in super::super) fn promote_copy(
        &self,
        name: &TopicPartition,
        assigned: Option<Uuid>,
        topic_id: Uuid,
    ) -> bool {
        let copied = self.online_directories().find(|directory| has_copy(directory, name, topic_id));
        let Some(directory) = copied else { return true };
        let offline = self.directories.iter().find(|directory| !directory.is_online());
        if let Some(offline) = offline.filter(|_| assigned != Some(directory.id())) {
            tracing::error!(
                partition = %name, copy = %directory.path().display(), offline = %offline.path().display(),
                "the only available log of a replica is the copy from an unfinished move; remove the \
                 offline directory from log.dirs to use that copy"
            );
            return false;
        }
        tracing::warn!(partition = %name, dir = %directory.path().display(), "a log is missing and was replaced by the copy from its unfinished move");
        let promoted = directory.manager().as_mut().map(|manager| manager.promote_future_log(name));
        if let Some(Err(error)) = promoted {
            directory.report(&error);
            return false;
        }
        true
    }

    /// Removes copies of partitions that are not moving. Called at start, once all metadata are applied.
    pub(in super::super) fn remove_stray_copies(&self) {
        for directory in self.online_directories() {
            for name in copies_in(directory) {
                let partition = self.partition(&name.topic, name.partition);
                // The log may be in a failed directory.
                let is_needed = match &partition {
                    Ok(partition) => {
                        self.moves.target(partition).is_some_and(|target| Arc::ptr_eq(&target, directory))
                    }
                    Err(error) => *error == super::super::PartitionError::Offline,
                };
                if !is_needed {
                    self.remove_copy(directory, &name, directory.id());
                    partition.iter().for_each(|partition| self.resume_in_place(partition, directory));
                }
            }
        }
    }
}

/// Whether a log directory has a copy of a partition of this topic.
fn has_copy(directory: &Directory, name: &TopicPartition, topic_id: Uuid) -> bool {
    let manager = directory.manager();
    let copy = manager.as_ref().and_then(|manager| manager.log(LogKind::Future, name));
    copy.is_some_and(|copy| lock(copy).topic_id() == Some(topic_id))
}

fn copies_in(directory: &Directory) -> Vec<TopicPartition> {
    let manager = directory.manager();
    let copies = manager.as_ref().map(|manager| manager.logs(LogKind::Future));
    copies.into_iter().flatten().map(|(name, _)| name.clone()).collect()
}
