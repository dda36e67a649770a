//! A checksum over the header of each log's last batch, including its leader epoch.
//!
//! Nothing else tells a flipped bit in that epoch from a new epoch that was not stored before a crash. A checksum also identifies its
//! batch, so an outdated or damaged one matches nothing and does no harm.

use std::collections::BTreeMap;
use std::path::Path;

use ottla_io::Disk;
use ottla_record::{BatchHeader, LeaderEpoch, crc32c};

use crate::checkpoint::{read_table, write_table};
use crate::error::DiskError;
use crate::paths::{HEADER_CHECKSUMS, TopicPartition};

/// A batch's own checksum, and one of its base offset and leader epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeaderChecksum(u64);

/// The checksums of the logs in a log directory.
pub type HeaderChecksums = BTreeMap<TopicPartition, HeaderChecksum>;

impl HeaderChecksum {
    pub(crate) fn new(header: &BatchHeader, epoch: LeaderEpoch) -> Self {
        let mut uncovered = [0; 12];
        uncovered[..8].copy_from_slice(&header.base_offset.0.to_be_bytes());
        uncovered[8..].copy_from_slice(&epoch.0.to_be_bytes());
        Self(u64::from(header.crc) << 32 | u64::from(crc32c(&uncovered)))
    }

    /// The epoch with which this batch was written, if the checksum is of this batch and at most one bit has flipped.
    pub(crate) fn epoch_of(self, header: &BatchHeader) -> Option<LeaderEpoch> {
        let flips = std::iter::once(0).chain((0..i32::BITS).map(|bit| 1 << bit));
        flips
            .map(|flip| LeaderEpoch(header.partition_leader_epoch.0 ^ flip))
            .find(|epoch| epoch.is_some() && Self::new(header, *epoch) == self)
    }
}

/// Reads the file of a log directory. An unreadable one counts as empty.
pub(crate) fn read(disk: &dyn Disk, log_dir: &Path) -> HeaderChecksums {
    let lines =
        read_table(disk, &log_dir.join(HEADER_CHECKSUMS), "a topic, a partition and a checksum", |fields| {
            let &[topic, partition, checksum] = fields else { return None };
            let partition = TopicPartition { topic: topic.to_owned(), partition: partition.parse().ok()? };
            Some((partition, HeaderChecksum(checksum.parse().ok()?)))
        });
    lines.into_iter().flatten().collect()
}

/// Replaces the file of a log directory atomically.
pub fn write(disk: &dyn Disk, log_dir: &Path, checksums: &HeaderChecksums) -> Result<(), DiskError> {
    let lines =
        checksums.iter().map(|(name, checksum)| format!("{} {} {}", name.topic, name.partition, checksum.0));
    write_table(disk, &log_dir.join(HEADER_CHECKSUMS), lines)
}

#[cfg(test)]
mod tests {
    use ottla_record::Batch;

    use super::*;
    use crate::testing::TestBatch;

    #[test]
    fn checksum_restores_the_epoch_of_its_own_batch_only() {
        let header = |offset, count, epoch| {
            *Batch::parse(&TestBatch { count, epoch, ..TestBatch::at(offset) }.build()).unwrap().header()
        };
        let checksum = HeaderChecksum::new(&header(8, 1, 6), LeaderEpoch(6));

        for epoch in [6, 7, 4, 6 | i32::MIN] {
            assert_eq!(checksum.epoch_of(&header(8, 1, epoch)), Some(LeaderEpoch(6)));
        }
        for other in [header(9, 1, 7), header(8, 2, 7), header(8, 1, 9)] {
            assert_eq!(checksum.epoch_of(&other), None);
        }
    }
}
