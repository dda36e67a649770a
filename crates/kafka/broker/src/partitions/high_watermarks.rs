//! The checkpoint of a log directory's high watermarks. At the next start, it also shows whether a log has lost committed records.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_log::checkpoint::OffsetCheckpoint;
use ottla_log::header_checksums::{self, HeaderChecksums};
use ottla_log::manager::ManagerError;
use ottla_log::paths::{REPLICATION_CHECKPOINT, TopicPartition};
use ottla_record::Offset;

use super::directory::Directory;
use super::{Partition, Partitions};

/// What this process has last written to the file.
#[derive(Debug, Default)]
pub(super) struct WrittenHighWatermarks {
    offsets: BTreeMap<TopicPartition, Offset>,
    checksums: HeaderChecksums,
    /// The [fingerprint](Partitions::fingerprint) at that time.
    fingerprint: Option<u64>,
}

impl Partitions {
    /// Writes the checkpoint, unless nothing has changed.
    pub(super) fn checkpoint_high_watermarks(&self, directory: &Directory) -> Result<(), ManagerError> {
        let mut written = directory.high_watermarks.lock();
        let fingerprint = Some(self.fingerprint(directory));
        // Before the metadata are applied, the file still has what the next start needs.
        let is_early =
            written.fingerprint.is_none() && self.topics().iter().next().is_none() && !self.has_started();
        if fingerprint == written.fingerprint || is_early {
            return Ok(());
        }

        let mut offsets = BTreeMap::new();
        self.for_each_in(directory, |partition| {
            offsets.extend([(partition.name(), partition.high_watermark())])
        });
        let checkpoint =
            OffsetCheckpoint::new(Arc::clone(&self.disk), directory.path(), REPLICATION_CHECKPOINT);
        checkpoint.write(offsets.iter().map(|(name, offset)| (name, *offset)))?;

        let checksums = self.checkpoint_header_checksums(directory, &written.checksums);
        *written = WrittenHighWatermarks { offsets, checksums, fingerprint };
        Ok(())
    }

    /// Stores the checksums of the replicated logs, and returns those in the file. A failure only leaves the next start with less evidence.
    fn checkpoint_header_checksums(
        &self,
        directory: &Directory,
        former: &HeaderChecksums,
    ) -> HeaderChecksums {
        let mut checksums = HeaderChecksums::new();
        self.for_each_in(directory, |partition| {
            if partition.replicas.load(Ordering::Acquire) < 2 || partition.high_watermark() == Offset(0) {
                return;
            }
            let checksum = partition.with_log(|log| log.last_header_checksum());
            checksums.extend(checksum.map(|checksum| (partition.name(), checksum)));
        });

        if checksums != *former
            && let Err(error) = header_checksums::write(&*self.disk, directory.path(), &checksums)
        {
            tracing::debug!(%error, "cannot store the checksums of the last batches");
            return former.clone();
        }
        checksums
    }

    /// Removes the line of a deleted log, with which a new log of that name would seem to have lost records after a crash.
    pub(super) fn forget_high_watermark(&self, directory: &Directory, name: &TopicPartition) {
        let is_listed =
            directory.high_watermarks.lock().offsets.get(name).is_some_and(|offset| *offset > Offset(0));
        if is_listed && let Err(error) = self.checkpoint_high_watermarks(directory) {
            directory.report(&error);
        }
    }

    /// A hash of the high watermarks, which needs neither locks nor allocations.
    fn fingerprint(&self, directory: &Directory) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.for_each_in(directory, |partition| {
            let counts =
                [&partition.replicas, &partition.truncations].map(|count| count.load(Ordering::Acquire));
            (partition.id(), partition.high_watermark(), counts).hash(&mut hasher)
        });
        hasher.finish()
    }

    pub(super) fn for_each_in(&self, directory: &Directory, mut visit: impl FnMut(&Partition)) {
        let is_here = |partition: &&Arc<Partition>| {
            self.directories.len() == 1 || std::ptr::eq(&*partition.home.load().directory, directory)
        };
        for topic in self.topics().iter() {
            topic.partitions().filter(is_here).for_each(|partition| visit(partition));
        }
    }
}
