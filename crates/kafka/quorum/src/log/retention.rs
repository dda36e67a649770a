//! Deletes old snapshots and segments of the metadata log.

use std::path::Path;

use ottla_io::Disk;
use ottla_log::error::DiskError;
use ottla_raft::SnapshotId;
use ottla_record::{Offset, Timestamp};
use ottla_wire::control::ControlRecord;

use super::MetadataLog;
use super::error::MetadataLogError;
use crate::framing::BatchRecords;
use crate::snapshot::{SnapshotFile, SnapshotReadError, SnapshotReader, list_snapshots, remove_snapshot};

/// A snapshot on the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Snapshot {
    pub(super) id: SnapshotId,
    pub(super) len: u64,
    /// Timestamp of the last record that it contains.
    pub(super) timestamp: Timestamp,
}

/// The snapshots in the directory of the metadata log, oldest first.
pub(super) fn load_snapshots(disk: &dyn Disk, dir: &Path) -> Result<Vec<Snapshot>, SnapshotReadError> {
    let load = |SnapshotFile { id, len }: SnapshotFile| {
        let timestamp = match SnapshotReader::open(disk, dir, id)?.next_batch()? {
            Some(BatchRecords::Control(records)) => header_timestamp(&records),
            _ => None,
        };
        Ok(Snapshot { id, len, timestamp: timestamp.unwrap_or(Timestamp(0)) })
    };
    list_snapshots(disk, dir)?.into_iter().map(load).collect()
}

pub(super) fn header_timestamp(records: &[ControlRecord]) -> Option<Timestamp> {
    records.iter().find_map(|record| match record {
        ControlRecord::SnapshotHeader(header) => Some(Timestamp(header.last_contained_log_timestamp)),
        _ => None,
    })
}

impl MetadataLog {
    /// Adds a snapshot that was written to the directory.
    pub(crate) fn add_snapshot(&mut self, id: SnapshotId, len: u64, timestamp: Timestamp) {
        self.snapshots.retain(|known| known.id != id);
        self.snapshots.push(Snapshot { id, len, timestamp });
        self.snapshots.sort_unstable_by_key(|snapshot| snapshot.id);
    }

    /// Deletes the oldest snapshot, and the segments before the next one, while the snapshot is older than
    /// `metadata.max.retention.ms` or log and snapshots are larger than `metadata.max.retention.bytes`. Keeps the
    /// newest snapshot. Returns the log start offset.
    pub(crate) fn clean(&mut self, now: Timestamp) -> Result<Offset, MetadataLogError> {
        while let [oldest, next, ..] = self.snapshots[..]
            && (self.is_beyond_size() || self.is_beyond_age(oldest, now))
        {
            tracing::info!(snapshot = %oldest.id, log_start_offset = next.id.end_offset.0, "deleted an old snapshot of the metadata log");
            self.log.maybe_increment_log_start_offset(next.id.end_offset)?;
            self.log.delete_old_segments(now)?;
            self.delete_snapshots_before(next.id.end_offset)?;
        }
        if let Some(job) = self.log.due_deletions(now) {
            job.run()?;
        }
        Ok(self.log.log_start_offset())
    }

    fn is_beyond_size(&self) -> bool {
        let snapshots: u64 = self.snapshots.iter().map(|snapshot| snapshot.len).sum();
        self.options.retention_bytes.is_some_and(|max| self.log.size() + snapshots > max)
    }

    fn is_beyond_age(&self, snapshot: Snapshot, now: Timestamp) -> bool {
        let age = now.0.saturating_sub(snapshot.timestamp.0);
        self.options.retention_ms.is_some_and(|max| age > max)
    }

    /// Deletes the snapshots that end before an offset.
    pub(super) fn delete_snapshots_before(&mut self, offset: Offset) -> Result<(), DiskError> {
        while let Some(oldest) = self.snapshots.first()
            && oldest.id.end_offset < offset
        {
            remove_snapshot(&*self.disk, &self.dir, oldest.id)?;
            self.snapshots.remove(0);
        }
        Ok(())
    }
}
