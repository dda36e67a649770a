//! Opens the metadata log, and reads records from it and its snapshots.

use std::sync::Arc;

use ottla_controller::VersionedRecord;
use ottla_controller::image::Provenance;
use ottla_io::Disk;
use ottla_log::log::{FetchIsolation, Log, OpenOptions, ReadOptions};
use ottla_raft::{
    BatchId, Election, EpochStart, LogView, QuorumHistory, SnapshotId, VoterSet, control_records,
};
use ottla_record::{Batch, Batches, LeaderEpoch, Offset, Timestamp};
use ottla_wire::Uuid;
use ottla_wire::control::ControlRecord;

use super::error::OpenMetadataLogError;
use super::retention::load_snapshots;
use super::{MetadataLog, MetadataLogOptions};
use crate::framing::{BatchRecords, FramingError};
use crate::snapshot::{SnapshotReader, remove_leftovers};
use crate::state_file;

/// Maximum number of bytes to read at once, except for a single larger batch.
const READ_BYTES_MAX: u32 = 1 << 20;

/// The metadata records of a batch. A batch with control records has none.
#[derive(Debug, Clone)]
pub(crate) struct LoadedBatch {
    pub(crate) base_offset: Offset,
    pub(crate) end_offset: Offset,
    pub(crate) epoch: LeaderEpoch,
    pub(crate) timestamp: Timestamp,
    pub(crate) records: Vec<VersionedRecord>,
    pub(crate) size: usize,
}

impl LoadedBatch {
    /// Each record with its offset, epoch and timestamp.
    pub(crate) fn records(&self) -> impl Iterator<Item = (Provenance, &VersionedRecord)> {
        (self.base_offset.0..).zip(&self.records).map(|(offset, record)| {
            let provenance =
                Provenance { offset: Offset(offset), epoch: self.epoch, timestamp: self.timestamp };
            (provenance, record)
        })
    }
}

/// The contents of a snapshot.
#[derive(Debug, Clone)]
pub(crate) struct LoadedSnapshot {
    /// Offset, epoch and timestamp of the last record that the snapshot contains.
    pub(crate) provenance: Provenance,
    pub(crate) records: Vec<VersionedRecord>,
    /// Records of the quorum, such as the voters.
    pub(crate) control: Vec<ControlRecord>,
}

/// The state that the state machine of the quorum starts with.
#[derive(Debug)]
pub(crate) struct InitialState {
    pub(crate) election: Option<Election>,
    pub(crate) last_committed: Option<BatchId>,
    pub(crate) view: LogView,
    pub(crate) quorum: QuorumHistory,
}

impl MetadataLog {
    /// Opens the log. After a crash, it drops a torn end.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        options: MetadataLogOptions,
        static_voters: VoterSet,
        now: Timestamp,
    ) -> Result<(Self, InitialState), OpenMetadataLogError> {
        let dir = options.dir();
        let open_options = OpenOptions {
            config: Arc::clone(&options.log_config),
            // Always recover the whole log, as Kafka does. Snapshots keep it short.
            clean_shutdown: false,
            recovery_point: Offset(0),
            log_start_offset: Offset(0),
            was_compacted: false,
            topic_id: Some(Uuid::METADATA_TOPIC_ID),
            now,
        };
        let (mut log, summary) = Log::open(Arc::clone(&disk), &dir, &open_options)?;
        log.leave_epochs_to_recovery();
        if let Some(cut) = &summary.truncated {
            let (bytes, end_offset, reason) = (cut.bytes, cut.end_offset.0, &cut.reason);
            tracing::warn!(
                bytes,
                end_offset,
                reason,
                "truncated an incomplete write at the end of the metadata log"
            );
        }
        remove_leftovers(&*disk, &dir)?;
        let snapshots = load_snapshots(&*disk, &dir)?;
        let mut log = Self {
            disk,
            dir,
            options,
            log,
            snapshots,
            incoming: None,
            last_committed: None,
            flushed: Offset(0),
            committed: Offset(0),
            synced: Offset(0),
            synced_file: None,
            has_unsynced_election: false,
        };
        log.reconcile(now)?;
        log.limit_synced()?;
        let quorum = log.quorum_history(static_voters)?;
        let election = state_file::read(&*log.disk, &log.dir)?;
        let epochs = log.log.leader_epochs().entries().iter();
        let epochs = epochs.map(|entry| EpochStart { epoch: entry.epoch, start_offset: entry.start_offset });
        let snapshots = log.snapshots.iter().map(|snapshot| (snapshot.id, snapshot.len));
        let view = LogView::new(log.log.log_start_offset(), log.log.log_end_offset(), epochs, snapshots);
        let last_committed = log.read_last_committed()?;
        Ok((log, InitialState { election, last_committed, view, quorum }))
    }

    /// Restarts the log at the newest snapshot if it ends before it, and deletes snapshots from before the log.
    fn reconcile(&mut self, now: Timestamp) -> Result<(), OpenMetadataLogError> {
        let newest = self.latest_snapshot();
        if let Some(newest) = newest {
            let log_epoch = self.log.latest_epoch().unwrap_or(LeaderEpoch(0));
            let end_offset = self.log.log_end_offset();
            if newest.epoch > log_epoch || (newest.epoch == log_epoch && newest.end_offset > end_offset) {
                tracing::warn!(snapshot = %newest, end_offset = end_offset.0, "the metadata log ends before its newest snapshot, and is reset to the end of that \
                 snapshot");
                self.restart_at(newest, now)?;
            }
        }
        let start = self.log.log_start_offset();
        if start > Offset(0) && newest.is_none_or(|newest| newest.end_offset < start) {
            return Err(OpenMetadataLogError::Gap { dir: self.dir.clone(), start, newest });
        }
        self.delete_snapshots_before(start)?;
        Ok(())
    }

    /// The history of voters and `kraft.version`, from the newest snapshot and the log after it.
    fn quorum_history(&mut self, static_voters: VoterSet) -> Result<QuorumHistory, OpenMetadataLogError> {
        let mut quorum = QuorumHistory::new(static_voters);
        let mut offset = self.log.log_start_offset();
        if let Some(newest) = self.latest_snapshot() {
            quorum.load_snapshot(newest.end_offset, &self.read_snapshot(newest)?.control);
            offset = newest.end_offset;
        }
        let mut buffer = Vec::new();
        while self.read_chunk(offset, &mut buffer)? {
            for batch in Batches::new(&buffer) {
                let batch = match batch {
                    Ok(batch) => batch,
                    Err(error) if error.is_truncated() => break,
                    Err(error) => return Err(self.malformed(error.into())),
                };
                control_records(&batch).iter().for_each(|(offset, record)| quorum.replay(*offset, record));
                offset = batch.last_offset() + 1;
            }
        }
        Ok(quorum)
    }

    /// The newest snapshot.
    pub(crate) fn latest_snapshot(&self) -> Option<SnapshotId> {
        self.snapshots.last().map(|snapshot| snapshot.id)
    }

    /// Reads a whole snapshot.
    pub(crate) fn read_snapshot(&self, id: SnapshotId) -> Result<LoadedSnapshot, OpenMetadataLogError> {
        let mut reader = SnapshotReader::open(&*self.disk, &self.dir, id)?;
        let (mut records, mut control) = (Vec::new(), Vec::new());
        while let Some(run) = reader.next_batch()? {
            match run {
                BatchRecords::Metadata(mut some) => records.append(&mut some),
                BatchRecords::Control(mut some) => control.append(&mut some),
            }
        }
        let timestamp = super::retention::header_timestamp(&control).unwrap_or(Timestamp(0));
        let provenance = Provenance { offset: Offset(id.end_offset.0 - 1), epoch: id.epoch, timestamp };
        Ok(LoadedSnapshot { provenance, records, control })
    }

    /// Reads the next batches from `start` on that end at or before `end`.
    pub(crate) fn read_batches(
        &mut self,
        start: Offset,
        end: Offset,
    ) -> Result<Vec<LoadedBatch>, OpenMetadataLogError> {
        let mut buffer = Vec::new();
        let mut loaded = Vec::new();
        if start >= end || !self.read_chunk(start, &mut buffer)? {
            return Ok(loaded);
        }
        for batch in Batches::new(&buffer) {
            let batch = match batch {
                Ok(batch) => batch,
                Err(error) if error.is_truncated() => break,
                Err(error) => return Err(self.malformed(error.into())),
            };
            if batch.last_offset() >= end {
                break;
            }
            loaded.push(self.load_batch(&batch)?);
        }
        Ok(loaded)
    }

    fn load_batch(&self, batch: &Batch<'_>) -> Result<LoadedBatch, OpenMetadataLogError> {
        let records = match BatchRecords::of(batch).map_err(|error| self.malformed(error))? {
            BatchRecords::Control(_) => Vec::new(),
            BatchRecords::Metadata(records) => records,
        };
        Ok(LoadedBatch {
            base_offset: batch.base_offset,
            end_offset: batch.last_offset() + 1,
            epoch: batch.partition_leader_epoch,
            timestamp: batch.max_timestamp,
            records,
            size: batch.size_in_bytes(),
        })
    }

    /// Reads the next bytes from `offset` on. Returns whether there were any.
    fn read_chunk(&mut self, offset: Offset, buffer: &mut Vec<u8>) -> Result<bool, OpenMetadataLogError> {
        if offset >= self.log.log_end_offset() {
            return Ok(false);
        }
        let options = ReadOptions {
            start_offset: offset,
            bytes_max: READ_BYTES_MAX,
            min_one_message: true,
            isolation: FetchIsolation::LogEnd,
        };
        let Some(slice) = self.log.read(&options)?.slice else { return Ok(false) };
        self.read_slice(&slice, buffer)?;
        Ok(true)
    }

    fn malformed(&self, source: FramingError) -> OpenMetadataLogError {
        OpenMetadataLogError::Framing { dir: self.dir.clone(), source }
    }
}
