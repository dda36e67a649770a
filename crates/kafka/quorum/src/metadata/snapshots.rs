//! Snapshots of the metadata log: when they are due, and the background task that writes them.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ottla_controller::features::MetadataVersion;
use ottla_controller::image::{MetadataImage, Provenance};
use ottla_io::Disk;
use ottla_raft::SnapshotId;
use ottla_record::{Offset, Timestamp};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::follower::Follower;
use crate::snapshot::{SnapshotHeader, SnapshotWriteError, SnapshotWriter};

/// When a snapshot is due.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SnapshotLimits {
    /// `metadata.log.max.record.bytes.between.snapshots`.
    pub(crate) bytes: u64,
    /// `metadata.log.max.snapshot.interval.ms`; `None` for no limit.
    pub(crate) interval: Option<Duration>,
}

/// Schedules snapshots, one at a time.
pub(crate) struct Snapshots {
    limits: SnapshotLimits,
    bytes_since: u64,
    since: Instant,
    task: Option<JoinHandle<Result<WrittenSnapshot, SnapshotWriteError>>>,
    random: Arc<dyn Fn() -> [u8; 16] + Send + Sync>,
    /// The directory of the metadata log.
    dir: PathBuf,
    latest: Option<SnapshotId>,
}

/// A finished snapshot.
#[derive(Debug)]
pub(super) struct WrittenSnapshot {
    id: SnapshotId,
    len: u64,
    timestamp: Timestamp,
}

impl Snapshots {
    /// `latest` is the newest snapshot in `dir`. The follower has read no records after it yet.
    pub(crate) fn new(
        limits: SnapshotLimits,
        random: Arc<dyn Fn() -> [u8; 16] + Send + Sync>,
        dir: PathBuf,
        latest: Option<SnapshotId>,
    ) -> Self {
        Self { limits, bytes_since: 0, since: Instant::now(), task: None, random, dir, latest }
    }

    pub(super) fn add_bytes(&mut self, bytes: u64) {
        self.bytes_since += bytes;
    }

    fn is_due(&self) -> bool {
        let is_late = |interval| self.since.elapsed() >= interval;
        self.task.is_none()
            && (self.bytes_since >= self.limits.bytes || self.limits.interval.is_some_and(is_late))
    }

    /// Waits for the snapshot that is being written; forever if there is none.
    pub(super) async fn finished(&mut self) -> Result<WrittenSnapshot, SnapshotWriteError> {
        let Some(task) = &mut self.task else { return std::future::pending().await };
        let result = task.await;
        self.task = None;
        match result {
            Ok(result) => result,
            Err(error) => std::panic::resume_unwind(error.into_panic()),
        }
    }

    /// Waits for the snapshot that is being written, if any.
    pub(super) async fn wait(&mut self) -> Option<Result<WrittenSnapshot, SnapshotWriteError>> {
        if self.task.is_some() { Some(self.finished().await) } else { None }
    }
}

impl Follower {
    /// Starts a snapshot of the published image if one is due and no metadata transaction is open.
    pub(super) fn begin_snapshot_if_due(&mut self) {
        if !self.snapshots.is_due() || self.loader().in_transaction() {
            return;
        }
        let image = Arc::clone(self.loader().published());
        let Some(version) = image.features().metadata_version() else { return };
        self.snapshots.bytes_since = 0;
        self.snapshots.since = Instant::now();
        let Provenance { offset, epoch, timestamp } = image.provenance;
        let id = SnapshotId { end_offset: Offset(offset.0 + 1), epoch };
        if self.snapshots.latest.is_some_and(|latest| latest >= id) {
            return;
        }
        let (kraft_version, voters) = self.quorum.clone();
        let header = SnapshotHeader { last_contained_log_timestamp: timestamp, kraft_version, voters };
        let job = SnapshotJob {
            disk: Arc::clone(&self.disk),
            dir: self.snapshots.dir.clone(),
            id,
            header,
            image,
            version,
            now: self.now(),
            unique: (self.snapshots.random)(),
        };
        tracing::debug!(snapshot = %id, "writing a snapshot of the metadata log");
        self.snapshots.task = Some(tokio::task::spawn_blocking(move || job.run()));
    }

    /// Handles a finished snapshot, and reports it to the quorum's thread, which sends it to other replicas on request.
    pub(super) async fn handle_snapshot(&mut self, done: Result<WrittenSnapshot, SnapshotWriteError>) {
        match done {
            Ok(WrittenSnapshot { id, len, timestamp }) => {
                tracing::info!(snapshot = %id, len, "wrote a snapshot of the metadata log");
                self.snapshots.latest = Some(id);
                self.inbox.notify_snapshot(id, len, timestamp).await;
            }
            // The log is still complete. It grows until a later snapshot succeeds.
            Err(error) => tracing::error!(%error, "cannot write a snapshot of the metadata log"),
        }
    }
}

struct SnapshotJob {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    id: SnapshotId,
    header: SnapshotHeader,
    image: Arc<MetadataImage>,
    version: MetadataVersion,
    now: Timestamp,
    unique: [u8; 16],
}

impl SnapshotJob {
    fn run(self) -> Result<WrittenSnapshot, SnapshotWriteError> {
        let mut writer =
            SnapshotWriter::create(&*self.disk, &self.dir, self.id, &self.header, self.now, self.unique)?;
        // One at a time, since all of them may be too large for a batch.
        for record in &self.image.records(self.version) {
            writer.append(std::slice::from_ref(record))?;
        }
        let len = writer.freeze()?;
        Ok(WrittenSnapshot { id: self.id, len, timestamp: self.header.last_contained_log_timestamp })
    }
}
