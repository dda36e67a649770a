//! Finds the offsets of the logs in a log directory. Unlike a start, it writes nothing.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_io::{Disk, EntryKind, OpenMode};
use ottla_log::checkpoint::OffsetCheckpoint;
use ottla_log::leader_epoch::LeaderEpochCache;
use ottla_log::partition_metadata::read_topic_id;
use ottla_log::paths::{
    FileKind, FileName, LOG_START_CHECKPOINT, PartitionDir, PartitionDirState, RECOVERY_POINT_CHECKPOINT,
    TopicPartition,
};
use ottla_record::{Batch, BatchPrefix, LeaderEpoch, Offset, PREFIX_SIZE};
use ottla_wire::Uuid;

/// The directory of a partition.
#[derive(Debug, Clone)]
pub struct StoredLog {
    /// The partition.
    pub partition: TopicPartition,
    /// The id of its topic, if the directory has it.
    pub topic_id: Option<Uuid>,
    /// Where it is.
    pub path: PathBuf,
    /// The id of its log directory.
    pub directory: Uuid,
    /// Whether it is set aside.
    pub is_stray: bool,
    /// The first offset on the disk.
    pub start: Offset,
    /// The offset behind the last sound batch.
    pub end: Offset,
    /// The highest leader epoch.
    pub epoch: LeaderEpoch,
}

pub(super) fn read_all(disk: &Arc<dyn Disk>, log_dir: &Path, directory: Uuid) -> io::Result<Vec<StoredLog>> {
    // Without a checkpoint, more is read.
    let checkpoint = |name| OffsetCheckpoint::new(Arc::clone(disk), log_dir, name).read().unwrap_or_default();
    let (flushed, starts, mut logs) =
        (checkpoint(RECOVERY_POINT_CHECKPOINT), checkpoint(LOG_START_CHECKPOINT), Vec::new());
    for entry in disk.list(log_dir)?.into_iter().filter(|entry| entry.kind == EntryKind::Directory) {
        let Some(PartitionDir { partition, state }) = PartitionDir::parse(&entry.name) else { continue };
        let is_stray = state == PartitionDirState::Stray;
        if partition.topic == ottla_raft::METADATA_TOPIC || !(is_stray || state == PartitionDirState::Live) {
            continue;
        }
        let path = log_dir.join(&entry.name);
        let epochs = LeaderEpochCache::open(Arc::clone(disk), path.as_path().into());
        let flushed =
            if is_stray { Offset(i64::MAX) } else { flushed.get(&partition).copied().unwrap_or(Offset(0)) };
        let mut log = StoredLog {
            topic_id: read_topic_id(&**disk, &path).ok().flatten(),
            start: starts.get(&partition).copied().filter(|_| !is_stray).unwrap_or(Offset(0)),
            end: Offset(0),
            epoch: epochs.ok().and_then(|epochs| epochs.latest_epoch()).unwrap_or(LeaderEpoch(0)),
            partition,
            path,
            directory,
            is_stray,
        };
        log.find_offsets(&**disk, flushed)
            .map_err(|error| io::Error::other(format!("{}: {error}", entry.name)))?;
        logs.push(log);
    }
    Ok(logs)
}

impl StoredLog {
    /// Checks the batches from the recovery point on, since the next start cuts the log at the first damaged one.
    fn find_offsets(&mut self, disk: &dyn Disk, flushed: Offset) -> io::Result<()> {
        let names = disk.list(&self.path)?.into_iter().filter_map(|entry| FileName::parse(&entry.name));
        let bases: Vec<_> = names
            .filter(|name| *name == FileName::live(name.offset, FileKind::Log))
            .map(|name| name.offset)
            .collect();
        let unflushed = &bases[bases.partition_point(|base| *base <= flushed).saturating_sub(1)..];
        self.end = unflushed.first().copied().unwrap_or(self.start);
        for &base in unflushed {
            // A gap means that the end of the segment before is lost.
            if base > self.end {
                break;
            }
            let position = self.indexed_position(disk, base, flushed).unwrap_or(0);
            self.read_batches(disk, base, position)?;
            if position > 0 && self.end == base {
                self.read_batches(disk, base, 0)?;
            }
        }
        self.start = bases.first().map_or(self.start, |first| self.start.max(*first)).min(self.end);
        Ok(())
    }

    /// The position of a batch below an offset. After a crash the index ends in zeros.
    fn indexed_position(&self, disk: &dyn Disk, base: Offset, offset: Offset) -> io::Result<u64> {
        let index =
            disk.open(&FileName::live(base, FileKind::OffsetIndex).in_dir(&self.path), OpenMode::Read)?;
        let (mut slots, mut found, mut entry) = (0..index.len()? / 8, 0, [0; 8]);
        while !slots.is_empty() {
            let middle = slots.start.midpoint(slots.end);
            index.read_exact_at(&mut entry, middle * 8)?;
            let (relative, position) =
                (i64::from_be_bytes(entry) >> 32, u64::from_be_bytes(entry) & 0xffff_ffff);
            if position > 0 && relative < offset - base {
                (slots.start, found) = (middle + 1, position);
            } else {
                slots.end = middle;
            }
        }
        Ok(found)
    }

    fn read_batches(&mut self, disk: &dyn Disk, base: Offset, mut position: u64) -> io::Result<()> {
        let file = disk.open(&FileName::live(base, FileKind::Log).in_dir(&self.path), OpenMode::Read)?;
        let (len, mut prefix, mut bytes) = (file.len()?, [0; PREFIX_SIZE], Vec::new());
        while position + PREFIX_SIZE as u64 <= len {
            file.read_exact_at(&mut prefix, position)?;
            let size = BatchPrefix::parse(&prefix).ok().map(|prefix| prefix.size_in_bytes);
            let Some(size) = size.filter(|size| position + *size as u64 <= len) else { break };
            bytes.resize(size, 0);
            file.read_exact_at(&mut bytes, position)?;
            let Some(batch) = Batch::parse(&bytes).ok().filter(|batch| batch.verify().is_ok()) else { break };
            (self.end, self.epoch) = (batch.next_offset(), self.epoch.max(batch.partition_leader_epoch));
            position += size as u64;
        }
        Ok(())
    }
}
