//! A controller: a replica of the quorum with its log, its disk and the state that it builds from the records.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use ottla_io::Disk;
use ottla_io::sim::SimDisk;
use ottla_log::config::LogConfig;
use ottla_log::leader_epoch::EpochEntry;
use ottla_log::log::{FetchIsolation, FollowerAppendOptions, Log, OpenOptions, ReadOptions};
use ottla_log::offsets::LogOffsetMetadata;
use ottla_raft::{
    BatchId, BatchPlace, Election, EpochStart, LogView, QuorumHistory, Raft, RaftOptions, ReplicaKey,
    SnapshotId, VoterSet, append_control, control_records,
};
use ottla_record::{Batch, Batches, LeaderEpoch, Offset, Timestamp};
use ottla_wire::Uuid;
use ottla_wire::control::ControlRecord;
use ottla_wire::control::kraft_version::KRaftVersionRecord;

use super::Plant;

const LOG_DIR: &str = "/d/__cluster_metadata-0";
const ELECTION: &str = "/d/election";
const SNAPSHOT: &str = "/d/snapshot";
const FILE_BYTES_MAX: u64 = 1 << 24;
/// Bytes of a snapshot before the quorum's own records: end offset, epoch and digest.
const SNAPSHOT_HEAD: usize = 8 + 4 + 8;

/// The state that a replica builds from committed records: their end offset, and a digest of them all.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Applied {
    pub(super) end_offset: Offset,
    pub(super) epoch: LeaderEpoch,
    pub(super) digest: u64,
}

const NOTHING: Applied = Applied { end_offset: Offset(0), epoch: LeaderEpoch(0), digest: 0 };

pub(super) struct Replica {
    pub(super) raft: Raft,
    pub(super) log: Log,
    pub(super) applied: Applied,
    disk: SimDisk,
    partial_snapshot: Vec<u8>,
}

/// A committed batch.
pub(super) struct Committed {
    pub(super) offset: Offset,
    pub(super) epoch: LeaderEpoch,
    pub(super) applied: Applied,
}

impl Replica {
    /// Starts from what the disk holds. `formatted` are the voters of a dynamic quorum, known to a newly formatted
    /// directory.
    pub(super) fn start(
        now: Timestamp,
        disk: SimDisk,
        options: RaftOptions,
        static_voters: VoterSet,
        formatted: Option<&VoterSet>,
        last_committed: Option<BatchId>,
        plant: Option<Plant>,
    ) -> Self {
        disk.create_dir_all(Path::new("/d")).expect("a disk that works");
        disk.sync_dir(Path::new("/")).expect("a disk that works");
        let shared: Arc<dyn Disk> = Arc::new(disk.clone());
        let config = LogConfig {
            segment_bytes: 4096,
            retention_bytes: None,
            retention_ms: None,
            ..LogConfig::default()
        };
        let open = OpenOptions {
            config: Arc::new(config),
            clean_shutdown: false,
            recovery_point: Offset(0),
            log_start_offset: Offset(0),
            was_compacted: false,
            topic_id: Some(Uuid::METADATA_TOPIC_ID),
            now,
        };
        let (mut log, _) = Log::open(shared, Path::new(LOG_DIR), &open).expect("a log that opens");
        let snapshot = disk.read(Path::new(SNAPSHOT), FILE_BYTES_MAX).ok();
        let mut quorum = QuorumHistory::new(static_voters);
        let mut applied = NOTHING;
        let mut snapshots = vec![(SnapshotId::BOOTSTRAP, 1)];
        if let Some(voters) = formatted {
            quorum.load_snapshot(Offset(0), &quorum_records(1, voters));
        }
        if let Some(bytes) = &snapshot {
            let (head, records) = read_snapshot(bytes);
            applied = head;
            let id = SnapshotId { end_offset: head.end_offset, epoch: head.epoch };
            snapshots = vec![(id, bytes.len() as u64)];
            quorum.load_snapshot(head.end_offset, &records);
            let log_epoch = log.latest_epoch().unwrap_or(LeaderEpoch(0));
            if (id.epoch, id.end_offset) > (log_epoch, log.log_end_offset()) {
                begin_anew(&mut log, id, now);
            }
        }
        let epochs = log.leader_epochs().entries().iter();
        let epochs: Vec<EpochStart> =
            epochs.map(|entry| EpochStart { epoch: entry.epoch, start_offset: entry.start_offset }).collect();
        let view = LogView::new(log.log_start_offset(), log.log_end_offset(), epochs, snapshots);
        let first = applied.end_offset.max(log.log_start_offset());
        let bytes = read_log(&mut log, first, u32::MAX);
        for batch in Batches::new(&bytes).map_while(Result::ok) {
            control_records(&batch).iter().for_each(|(offset, record)| quorum.replay(*offset, record));
        }
        let election = read_election(&disk, &options, plant);
        let raft = Raft::new(now, options, election, last_committed, view, quorum);
        Self { raft, log, applied, disk, partial_snapshot: Vec::new() }
    }

    pub(super) fn disk(&self) -> &SimDisk {
        &self.disk
    }

    pub(super) fn persist(&self, election: Election) {
        let number = |id: Option<i32>| id.unwrap_or(-1);
        let directory = election.voted.map_or(Uuid::ZERO, ReplicaKey::directory_or_zero);
        let text = format!(
            "{} {} {} {directory} {}",
            election.epoch,
            number(election.leader_id),
            number(election.voted.map(|voted| voted.id)),
            election.is_catching_up
        );
        self.disk.write_atomically(Path::new(ELECTION), text.as_bytes()).expect("a disk that works");
    }

    pub(super) fn append(&mut self, batches: &[u8], now: Timestamp) {
        let options = FollowerAppendOptions { leader_epoch: self.raft.epoch(), now };
        // One by one: together they may exceed the size of a segment.
        let mut rest = batches;
        while let Some(Ok(batch)) = Batches::new(rest).next() {
            let (batch, behind) = rest.split_at(batch.size_in_bytes());
            let appended = self.log.append_as_follower(batch, &options).expect("a batch that fits");
            assert!(appended.is_some(), "no batch was appended");
            rest = behind;
        }
    }

    pub(super) fn truncate(&mut self, end_offset: Offset, now: Timestamp) {
        self.log.truncate_to(end_offset, now).expect("a disk that works");
        assert_eq!(self.log.log_end_offset(), end_offset, "the log was cut within a batch");
    }

    pub(super) fn flush(&mut self, now: Timestamp) {
        self.log.flush(now).expect("a disk that works");
    }

    pub(super) fn read_records(&mut self, offset: Offset, bytes_max: u32) -> Bytes {
        Bytes::from(read_log(&mut self.log, offset, bytes_max))
    }

    /// Applies the committed records, batch by batch.
    pub(super) fn apply(&mut self, high_watermark: Offset) -> Vec<Committed> {
        self.log.update_high_watermark(LogOffsetMetadata::offset_only(high_watermark));
        let mut committed = Vec::new();
        let bytes = read_log(&mut self.log, self.applied.end_offset, u32::MAX);
        for batch in Batches::new(&bytes).map_while(Result::ok) {
            let end_offset = batch.last_offset() + 1;
            if end_offset > high_watermark {
                break;
            }
            self.applied = next_applied(self.applied, &batch, end_offset);
            let (offset, epoch) = (batch.base_offset, batch.partition_leader_epoch);
            committed.push(Committed { offset, epoch, applied: self.applied });
        }
        committed
    }

    /// Writes a snapshot of the applied records, and deletes older records.
    pub(super) fn take_snapshot(&mut self, now: Timestamp) {
        let Applied { end_offset, epoch, .. } = self.applied;
        let id = SnapshotId { end_offset, epoch };
        if end_offset == Offset(0) || self.raft.log().latest_snapshot() == Some(id) {
            return;
        }
        let quorum = self.raft.quorum();
        let voters = quorum.voters_before(end_offset).cloned();
        let level = quorum.kraft_version_before(end_offset);
        let records = voters.map(|voters| quorum_records(level, &voters)).unwrap_or_default();
        let bytes = write_snapshot(self.applied, &records);
        self.disk.write_atomically(Path::new(SNAPSHOT), &bytes).expect("a disk that works");
        self.raft.add_snapshot(id, bytes.len() as u64);
        self.log.maybe_increment_log_start_offset(end_offset).expect("committed records");
        self.log.delete_old_segments(now).expect("a disk that works");
        self.raft.move_log_start(end_offset);
    }

    pub(super) fn read_snapshot(&self, position: u64, bytes_max: u32) -> Bytes {
        let bytes = self.disk.read(Path::new(SNAPSHOT), FILE_BYTES_MAX).expect("a snapshot");
        let from = usize::try_from(position).unwrap_or(usize::MAX).min(bytes.len());
        // Small chunks, so that a snapshot takes several requests.
        let to = (from + 100.min(bytes_max as usize)).min(bytes.len());
        Bytes::copy_from_slice(&bytes[from..to])
    }

    pub(super) fn begin_snapshot(&mut self) {
        self.partial_snapshot.clear();
    }

    pub(super) fn write_snapshot(&mut self, piece: &[u8]) {
        self.partial_snapshot.extend_from_slice(piece);
    }

    pub(super) fn install_snapshot(&mut self, id: SnapshotId, now: Timestamp) {
        let bytes = std::mem::take(&mut self.partial_snapshot);
        self.disk.write_atomically(Path::new(SNAPSHOT), &bytes).expect("a disk that works");
        let (head, records) = read_snapshot(&bytes);
        assert_eq!(
            (head.end_offset, head.epoch),
            (id.end_offset, id.epoch),
            "another snapshot than asked for"
        );
        begin_anew(&mut self.log, id, now);
        self.applied = head;
        self.raft.handle_snapshot_installed(now, id, bytes.len() as u64, &records);
    }
}

fn next_applied(applied: Applied, batch: &Batch<'_>, end_offset: Offset) -> Applied {
    assert_eq!(batch.base_offset, applied.end_offset, "a gap in the log");
    let mut digest = applied.digest;
    for part in [u64::from(batch.crc), batch.base_offset.0 as u64, batch.partition_leader_epoch.0 as u64] {
        digest = (digest ^ part).wrapping_mul(0x0100_0000_01b3).rotate_left(23);
    }
    Applied { end_offset, epoch: batch.partition_leader_epoch, digest }
}

fn begin_anew(log: &mut Log, id: SnapshotId, now: Timestamp) {
    log.truncate_fully_and_start_at(id.end_offset, None, now).expect("a disk that works");
    log.assign_epoch_start_offset(EpochEntry { epoch: id.epoch, start_offset: id.end_offset });
}

fn read_log(log: &mut Log, offset: Offset, bytes_max: u32) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut offset = offset;
    while offset < log.log_end_offset() && bytes.len() < bytes_max as usize {
        let options = ReadOptions {
            start_offset: offset,
            bytes_max: bytes_max.min(1 << 20),
            min_one_message: true,
            isolation: FetchIsolation::LogEnd,
        };
        let Some(slice) = log.read(&options).expect("records that are there").slice else { break };
        let mut piece = vec![0; slice.len as usize];
        slice.file.read_exact_at(&mut piece, u64::from(slice.position)).expect("a disk that works");
        let whole = Batches::new(&piece).map_while(Result::ok).last().map(|batch| batch.last_offset() + 1);
        let Some(next) = whole else { break };
        offset = next;
        bytes.append(&mut piece);
    }
    bytes
}

fn read_election(disk: &SimDisk, options: &RaftOptions, plant: Option<Plant>) -> Option<Election> {
    let text = disk.read(Path::new(ELECTION), FILE_BYTES_MAX).ok()?;
    let text = String::from_utf8(text).expect("text");
    let fields: Vec<&str> = text.split(' ').collect();
    let number = |index: usize| fields[index].parse::<i32>().expect("a number");
    let id = |index: usize| Some(number(index)).filter(|id| *id >= 0);
    let directory: Uuid = fields[3].parse().expect("a directory");
    let local = ReplicaKey::new(options.node_id, options.directory_id);
    let mut election = Election {
        epoch: LeaderEpoch(number(0)),
        leader_id: id(1),
        voted: id(2).map(|voted| ReplicaKey::new(voted, directory)),
        is_catching_up: fields[4] == "true",
    };
    if plant == Some(Plant::VoteForgotten) {
        election.voted = None;
    }
    if plant == Some(Plant::EpochResumed) && election.leader_id == Some(options.node_id) {
        (election.leader_id, election.voted) = (None, Some(local));
    }
    Some(election)
}

fn quorum_records(kraft_version: i16, voters: &VoterSet) -> Vec<ControlRecord> {
    let level = KRaftVersionRecord { kraft_version, ..KRaftVersionRecord::default() };
    vec![ControlRecord::KraftVersion(level), ControlRecord::KraftVoters(voters.to_record())]
}

fn write_snapshot(applied: Applied, records: &[ControlRecord]) -> Vec<u8> {
    let mut bytes = Vec::new();
    bytes.extend(applied.end_offset.0.to_be_bytes());
    bytes.extend(applied.epoch.0.to_be_bytes());
    bytes.extend(applied.digest.to_be_bytes());
    if !records.is_empty() {
        let place = BatchPlace { base_offset: Offset(0), epoch: applied.epoch, timestamp: Timestamp(0) };
        append_control(&mut bytes, place, records);
    }
    bytes
}

fn read_snapshot(bytes: &[u8]) -> (Applied, Vec<ControlRecord>) {
    let (head, rest) = bytes.split_at(SNAPSHOT_HEAD);
    let applied = Applied {
        end_offset: Offset(i64::from_be_bytes(head[..8].try_into().expect("8 bytes"))),
        epoch: LeaderEpoch(i32::from_be_bytes(head[8..12].try_into().expect("4 bytes"))),
        digest: u64::from_be_bytes(head[12..].try_into().expect("8 bytes")),
    };
    let batches = Batches::new(rest).map_while(Result::ok);
    (applied, batches.flat_map(|batch| control_records(&batch)).map(|(_, record)| record).collect())
}
