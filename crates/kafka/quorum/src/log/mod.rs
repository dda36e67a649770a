//! The metadata log on this node's disk: `__cluster_metadata-0` in `metadata.log.dir`, and its snapshots.
//!
//! It executes writes for the state machine of the quorum, which alone knows which records are committed.

mod damage;
mod error;
mod last_committed;
mod load;
mod retention;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use ottla_config::ServerConfig;
use ottla_io::{Disk, DiskFile, OpenMode};
use ottla_log::config::LogConfig;
use ottla_log::error::DiskError;
use ottla_log::leader_epoch::EpochEntry;
use ottla_log::log::{FetchIsolation, FollowerAppendOptions, Log, LogSlice, ReadOptions};
use ottla_log::offsets::LogOffsetMetadata;
use ottla_raft::{Election, SnapshotId};
use ottla_record::{Batches, LeaderEpoch, Offset, Timestamp};

pub use damage::Damage;
pub(crate) use error::{MetadataLogError, OpenMetadataLogError};
pub(crate) use load::{InitialState, LoadedBatch, LoadedSnapshot};

use super::snapshot::{PART_SUFFIX, file_name};
use super::state_file;
use retention::Snapshot;

/// Free space on the volume that is reserved for changes of the cluster; see [`MetadataLog::has_room`].
const RESERVE_BYTES: u64 = 1 << 20;

/// Options of the metadata log.
#[derive(Debug, Clone)]
pub(crate) struct MetadataLogOptions {
    /// `metadata.log.dir`.
    pub(crate) metadata_log_dir: PathBuf,
    /// Size and age of segments.
    pub(crate) log_config: Arc<LogConfig>,
    /// `metadata.max.retention.bytes`; `None` for no limit.
    pub(crate) retention_bytes: Option<u64>,
    /// `metadata.max.retention.ms`; `None` for no limit.
    pub(crate) retention_ms: Option<i64>,
}

impl MetadataLogOptions {
    /// The directory of the log.
    pub(crate) fn dir(&self) -> PathBuf {
        self.metadata_log_dir.join(crate::metadata::METADATA_LOG_DIR_NAME)
    }

    /// The options in a node's configuration.
    pub(crate) fn of(config: &ServerConfig) -> Self {
        let keys = &config.keys.metadata_log;
        let segment_bytes =
            keys.internal_metadata_log_segment_bytes.unwrap_or(keys.metadata_log_segment_bytes);
        let log_config = LogConfig {
            segment_bytes: u32::try_from(segment_bytes).unwrap_or(u32::MAX),
            segment_ms: keys.metadata_log_segment_ms,
            max_message_bytes: u32::try_from(keys.internal_metadata_max_batch_size_in_bytes).unwrap_or(0),
            // Retention depends on snapshots; see `retention.rs`.
            retention_bytes: None,
            retention_ms: None,
            ..LogConfig::default()
        };
        Self {
            metadata_log_dir: PathBuf::from(&config.metadata_log_dir),
            log_config: Arc::new(log_config),
            retention_bytes: u64::try_from(keys.metadata_max_retention_bytes).ok(),
            retention_ms: Some(keys.metadata_max_retention_ms).filter(|ms| *ms >= 0),
        }
    }
}

/// The metadata log.
#[derive(Debug)]
pub(crate) struct MetadataLog {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    options: MetadataLogOptions,
    log: Log,
    /// Sorted, the oldest first.
    snapshots: Vec<Snapshot>,
    /// The part of the leader's snapshot that was received.
    incoming: Option<IncomingSnapshot>,
    /// The file `last-committed`, once this process has written it.
    last_committed: Option<Arc<dyn DiskFile>>,
    /// The end offset at the last flush of this process.
    flushed: Offset,
    /// The last high watermark of this process.
    committed: Offset,
    /// What this process last wrote to the file `synced-offset`.
    synced: Offset,
    synced_file: Option<Arc<dyn DiskFile>>,
    /// Whether a crash may still bring back the election before the last one.
    has_unsynced_election: bool,
}

#[derive(Debug)]
struct IncomingSnapshot {
    path: PathBuf,
    file: Arc<dyn DiskFile>,
    len: u64,
}

impl MetadataLog {
    /// The directory of the log.
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Writes the state of the last election to `quorum-state`. A flush or [`sync_election`](Self::sync_election) makes it
    /// durable.
    pub(crate) fn persist(
        &mut self,
        election: Election,
        kraft_version: i16,
        voters: &[i32],
    ) -> Result<(), MetadataLogError> {
        state_file::write(&*self.disk, &self.dir, election, kraft_version, voters)?;
        self.log.note_new_names();
        self.has_unsynced_election = true;
        Ok(())
    }

    /// Makes the last election durable. Must be called before other nodes hear from this one, which must not vote again in
    /// the same epoch after a crash.
    pub(crate) fn sync_election(&mut self) -> Result<(), DiskError> {
        if std::mem::take(&mut self.has_unsynced_election) {
            let failed = |source| DiskError { action: "sync", path: self.dir.clone(), source };
            self.disk.sync_dir(&self.dir).map_err(failed)?;
        }
        Ok(())
    }

    /// Appends whole batches that have offsets and epochs. Skips those that were appended before the volume was full.
    pub(crate) fn append(
        &mut self,
        batches: &[u8],
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<(), MetadataLogError> {
        let options = FollowerAppendOptions { leader_epoch: epoch, now };
        let mut rest = batches;
        // One at a time, since all of them may be larger than a segment.
        while let Some(Ok(first)) = Batches::new(rest).next() {
            let (batch, after) = rest.split_at(first.size_in_bytes());
            if first.base_offset >= self.log.log_end_offset() {
                self.log.append_as_follower(batch, &options)?;
            }
            rest = after;
        }
        assert!(rest.is_empty(), "the metadata log got bytes that are not batches");
        Ok(())
    }

    /// Syncs all appended records. After an error the log cannot be used, since they may or may not be on the disk.
    pub(crate) fn flush(&mut self, now: Timestamp) -> Result<(), MetadataLogError> {
        self.log.flush(now)?;
        self.has_unsynced_election = false;
        self.flushed = self.log.log_end_offset();
        Ok(self.write_synced()?)
    }

    /// Truncates the log to `end_offset`.
    pub(crate) fn truncate(&mut self, end_offset: Offset, now: Timestamp) -> Result<(), MetadataLogError> {
        self.log.truncate_to(end_offset, now)?;
        assert_eq!(self.log.log_end_offset(), end_offset, "the metadata log was truncated within a batch");
        Ok(self.limit_synced()?)
    }

    /// Updates the high watermark.
    pub(crate) fn set_high_watermark(&mut self, high_watermark: Offset) -> Result<(), DiskError> {
        self.log.update_high_watermark(LogOffsetMetadata::offset_only(high_watermark));
        self.committed = high_watermark;
        self.write_synced()
    }

    /// Reads whole batches for another replica.
    pub(crate) fn read(&mut self, offset: Offset, bytes_max: u32) -> Result<Bytes, MetadataLogError> {
        let options = ReadOptions {
            start_offset: offset,
            bytes_max,
            min_one_message: true,
            isolation: FetchIsolation::LogEnd,
        };
        let mut buffer = Vec::new();
        if let Some(slice) = self.log.read(&options)?.slice {
            self.read_slice(&slice, &mut buffer)?;
        }
        Ok(buffer.into())
    }

    fn read_slice(&self, slice: &LogSlice, buffer: &mut Vec<u8>) -> Result<(), DiskError> {
        buffer.resize(slice.len as usize, 0);
        let read = slice.file.read_exact_at(buffer, u64::from(slice.position));
        read.map_err(|source| DiskError { action: "read", path: self.dir.clone(), source })
    }

    /// Reads a part of a snapshot for another replica.
    pub(crate) fn read_snapshot_piece(
        &self,
        id: SnapshotId,
        position: u64,
        bytes_max: u32,
    ) -> Result<Bytes, DiskError> {
        let path = self.dir.join(file_name(id));
        let read = || {
            let file = self.disk.open(&path, OpenMode::Read)?;
            let len = file.len()?.saturating_sub(position).min(bytes_max.into());
            let mut piece = vec![0; usize::try_from(len).unwrap_or(0)];
            file.read_exact_at(&mut piece, position)?;
            Ok(piece.into())
        };
        read().map_err(|source| DiskError { action: "read", path: path.clone(), source })
    }

    /// Creates a file for a snapshot of the leader.
    pub(crate) fn begin_snapshot(&mut self, id: SnapshotId) -> Result<(), DiskError> {
        self.drop_incoming();
        let path = self.dir.join(format!("{id}-leader{PART_SUFFIX}"));
        let file = self.disk.open(&path, OpenMode::Truncate);
        let file = file.map_err(|source| DiskError { action: "create", path: path.clone(), source })?;
        self.incoming = Some(IncomingSnapshot { path, file, len: 0 });
        Ok(())
    }

    /// Appends a part of the leader's snapshot.
    pub(crate) fn write_snapshot(&mut self, piece: &[u8]) -> Result<(), DiskError> {
        let Some(incoming) = &mut self.incoming else { return Ok(()) };
        let written = incoming.file.write_all_at(piece, incoming.len);
        written.map_err(|source| DiskError { action: "write", path: incoming.path.clone(), source })?;
        incoming.len += piece.len() as u64;
        Ok(())
    }

    fn drop_incoming(&mut self) {
        if let Some(IncomingSnapshot { path, .. }) = self.incoming.take() {
            // If this fails, the next start removes the file.
            let _ = self.disk.remove_file(&path);
        }
    }

    /// Renames the complete snapshot of the leader, and restarts the log after it. Returns its size and contents.
    pub(crate) fn install_snapshot(
        &mut self,
        id: SnapshotId,
        now: Timestamp,
    ) -> Result<(u64, LoadedSnapshot), OpenMetadataLogError> {
        let path = self.dir.join(file_name(id));
        let Some(IncomingSnapshot { path: part, file, len }) = self.incoming.take() else {
            let source = std::io::ErrorKind::NotFound.into();
            return Err(DiskError { action: "install", path, source }.into());
        };
        let failed = |action| {
            let path = part.clone();
            move |source| DiskError { action, path, source }
        };
        file.sync().map_err(failed("sync"))?;
        self.disk.rename(&part, &path).map_err(failed("rename"))?;
        self.disk.sync_dir(&self.dir).map_err(failed("sync the directory of"))?;
        let loaded = match self.read_snapshot(id) {
            Ok(loaded) => loaded,
            Err(error) => {
                // The log has not changed, and the snapshot can be fetched again.
                let _ = self.disk.remove_file(&path);
                return Err(error);
            }
        };
        self.restart_at(id, now)?;
        self.add_snapshot(id, len, loaded.provenance.timestamp);
        self.delete_snapshots_before(id.end_offset)?;
        Ok((len, loaded))
    }

    /// Deletes all records. The log starts, and ends, at the end offset of the snapshot.
    fn restart_at(&mut self, id: SnapshotId, now: Timestamp) -> Result<(), ottla_log::log::StorageError> {
        self.log.truncate_fully_and_start_at(id.end_offset, None, now)?;
        self.limit_synced()?;
        if id.epoch.0 > 0 {
            let entry = EpochEntry { epoch: id.epoch, start_offset: id.end_offset };
            self.log.assign_epoch_start_offset(entry);
        }
        Ok(())
    }

    /// Whether the volume has more free space than is reserved for changes of the cluster.
    pub(crate) fn has_room(&self) -> bool {
        // If the free space is unknown, assume that there is enough.
        self.disk.space(&self.dir).map_or(true, |space| space.usable >= RESERVE_BYTES)
    }

    /// Syncs and closes the log.
    pub(crate) fn close(&mut self, now: Timestamp) -> Result<(), MetadataLogError> {
        self.drop_incoming();
        Ok(self.log.close(now)?)
    }
}
