//! Reads from a partition, on its leader or a follower.

use ottla_log::error::{DiskError, SegmentError};
use ottla_log::log::{FetchIsolation, Log, LogRead, ReadCheck, ReadError, ReadOptions, StorageError};
use ottla_log::offsets::OffsetAndEpoch;
use ottla_record::{LeaderEpoch, Offset};
use ottla_replica::Fetch;
use ottla_tiered::{LogView, RemoteRecords};

use super::Partition;
use super::error::{PartitionError, ReadFailure};
use crate::remote::{Arrival, RemoteFailure};

/// The kind of reader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reader {
    /// A client or a part of this node that must read from the leader.
    OfLeader,
    /// A client that may read from any replica (KIP-392).
    OfAnyReplica,
    /// A follower.
    Follower(FollowerFetch),
}

/// The state of a follower in its fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FollowerFetch {
    /// The id of the follower.
    pub broker: i32,
    /// Its broker epoch; -1 if the request has none.
    pub broker_epoch: i64,
    /// Its log start offset.
    pub log_start_offset: Offset,
    /// Whether this is the first read for the request. Only that one updates the follower's position.
    pub is_first_look: bool,
}

/// Parameters of a read.
#[derive(Debug, Clone, Copy)]
pub struct Read {
    /// The kind of reader.
    pub reader: Reader,
    /// First offset to read.
    pub offset: Offset,
    /// Limit in bytes.
    pub bytes_max: u32,
    /// Whether to return the whole first batch even if it is larger.
    pub min_one_message: bool,
    /// Which records are visible to the reader.
    pub isolation: FetchIsolation,
    /// The leader epoch in the request, if it has one.
    pub current_leader_epoch: Option<LeaderEpoch>,
    /// The epoch of the reader's last record, if the request has it.
    pub last_fetched_epoch: Option<LeaderEpoch>,
}

impl Read {
    fn options(&self) -> ReadOptions {
        let Self { offset, bytes_max, min_one_message, isolation, .. } = *self;
        ReadOptions { start_offset: offset, bytes_max, min_one_message, isolation }
    }
}

/// The result of a read.
#[derive(Debug)]
pub struct PartitionRead {
    /// The high watermark.
    pub high_watermark: Offset,
    /// The last stable offset: below it there are no open transactions.
    pub last_stable_offset: Offset,
    /// The log start offset.
    pub log_start_offset: Offset,
    /// The log end offset before the read.
    pub log_end_offset: Offset,
    /// The records, or where the logs diverge.
    pub found: Found,
}

/// Records, or why there are none.
#[derive(Debug)]
pub enum Found {
    /// Records, if there are any.
    Records {
        /// The records.
        read: LogRead,
        /// Whether the reader is in an older segment than the last visible record, so that waiting for more bytes gains
        /// nothing.
        is_behind: bool,
    },
    /// The reader's log diverges: the last epoch that both know, and its end offset here.
    Diverging(OffsetAndEpoch),
    /// The records are on their way from the remote store.
    Pending(Arrival),
}

impl Partition {
    /// Reads from an offset on. A read by a follower also updates its position.
    pub fn read(&self, read: &Read) -> Result<PartitionRead, ReadFailure> {
        match self.read_unreported(read) {
            Err(ReadFailure::Log(error)) => Err(self.report_read_error(error, read.offset).into()),
            result => result,
        }
    }

    /// Starts the repair of damage, and reports other failures to the log directory. Returns the error for the reader.
    fn report_read_error(&self, error: ReadError, offset: Offset) -> ReadError {
        match &error {
            ReadError::Damaged(_) | ReadError::Storage(StorageError::Segment(SegmentError::Batch(_))) => {}
            ReadError::Storage(StorageError::Disk(disk)) if disk.is_missing_data() => {}
            ReadError::Storage(storage) if storage.disk().is_some() => {
                self.report_failure(storage);
                return error;
            }
            _ => return error,
        }
        self.note_damage();
        ReadError::Damaged(offset)
    }

    /// Verifies the batch at which the log is about to be truncated.
    pub(super) fn verify_batch_at(&self, offset: Offset) -> Result<(), ReadError> {
        let options = ReadOptions {
            start_offset: offset,
            bytes_max: 0,
            min_one_message: true,
            isolation: FetchIsolation::LogEnd,
        };
        let check = self.with_log(|log| match log.read(&options) {
            Ok(read) => log.check_of(offset, &read).map(|check| Some(Box::new(check))),
            Err(error @ ReadError::Storage(_)) => Err(error),
            Err(_) => Ok(None),
        });
        check.and_then(|check| self.verify(check)).map_err(|error| self.report_read_error(error, offset))
    }

    fn verify(&self, check: Option<Box<ReadCheck>>) -> Result<(), ReadError> {
        check.map_or(Ok(()), |check| check.run(&self.home().log))
    }

    fn read_local(&self, read: &Read) -> Result<PartitionRead, ReadFailure> {
        let (found, check) = self.with_log(|log| read_log(self, log, read))?;
        self.verify(check)?;
        Ok(found)
    }

    fn read_unreported(&self, read: &Read) -> Result<PartitionRead, ReadFailure> {
        self.check_replica_epoch(read.current_leader_epoch)?;
        if self.leader_epoch().is_none() && !(read.reader == Reader::OfAnyReplica && self.is_follower()) {
            return Err(PartitionError::NotLeader.into());
        }
        match &read.reader {
            Reader::Follower(follower) => self.read_for_follower(read, follower),
            Reader::OfLeader | Reader::OfAnyReplica => match self.read_local(read) {
                Err(ReadFailure::Log(ReadError::Remote(_))) => self.read_remote(read),
                result => result,
            },
        }
    }

    /// Reads below the local start, without the log's lock.
    fn read_remote(&self, read: &Read) -> Result<PartitionRead, ReadFailure> {
        let (log, last_stable_offset) = self.with_log(|log| (LogView::of(log), log.last_stable_offset()));
        let visible_end = match read.isolation {
            FetchIsolation::TransactionCommitted => last_stable_offset,
            FetchIsolation::HighWatermark | FetchIsolation::LogEnd => log.high_watermark,
        };
        let read_local = |offset| self.read_local(&Read { offset, last_fetched_epoch: None, ..*read });
        let found = match self.remote()?.read(self, &log, read.options(), visible_end) {
            Ok(RemoteRecords::Found(read)) => Found::Records { read, is_behind: true },
            Ok(RemoteRecords::NoneBelow(offset)) => return read_local(offset),
            Err(RemoteFailure::Pending(arrival)) => Found::Pending(arrival),
            Err(failure) => return Err(failure.into()),
        };
        let LogView { high_watermark, log_start, log_end, .. } = log;
        Ok(PartitionRead {
            high_watermark,
            last_stable_offset,
            log_start_offset: log_start,
            log_end_offset: log_end,
            found,
        })
    }

    fn read_for_follower(&self, read: &Read, follower: &FollowerFetch) -> Result<PartitionRead, ReadFailure> {
        let high_watermark = self.high_watermark();
        let low_watermark = self.waiters().has_low_watermark().then(|| self.low_watermark()).flatten();
        let (found, check) = self.with_log(|log| {
            if !self.has_follower(follower.broker) {
                // With `UNKNOWN_LEADER_EPOCH` the follower retries until both have the same metadata.
                let error = match read.current_leader_epoch {
                    Some(_) => PartitionError::UnknownReplica,
                    None => PartitionError::NotLeader,
                };
                return Err(error.into());
            }
            let (mut found, check) = read_log(self, log, read).map_err(|failure| match failure {
                ReadFailure::Log(ReadError::Remote(_)) => ReadFailure::MovedToRemote {
                    log_start_offset: log.log_start_offset(),
                    high_watermark: log.high_watermark(),
                },
                failure => failure,
            })?;
            if let Found::Records { read: records, .. } = &found.found
                && follower.is_first_look
            {
                let fetch = Fetch {
                    broker: follower.broker,
                    broker_epoch: follower.broker_epoch,
                    offset: read.offset,
                    log_start: follower.log_start_offset,
                    leader_log_end: found.log_end_offset,
                };
                self.note_fetch(log, &fetch, records.fetch_offset)?;
                // This fetch may have moved the high watermark: the follower gets the new one.
                found.high_watermark = log.high_watermark();
            }
            Ok::<_, ReadFailure>((found, check))
        })?;
        self.announce_high_watermark(high_watermark);
        if low_watermark.is_some() {
            self.announce_low_watermark(low_watermark);
        }
        self.verify(check)?;
        Ok(found)
    }

    /// Reads whole batches from an offset on, up to the log end offset; `None` at the end.
    ///
    /// Coordinators load their state with it. They need the whole log, even if too few replicas are in sync for the
    /// high watermark to move. Blocks for as long as the disk takes.
    pub(crate) fn read_batches(
        &self,
        offset: Offset,
        bytes_max: u32,
    ) -> Result<Option<Vec<u8>>, ReadFailure> {
        let read = Read {
            reader: Reader::OfLeader,
            offset,
            bytes_max,
            min_one_message: true,
            isolation: FetchIsolation::LogEnd,
            current_leader_epoch: None,
            last_fetched_epoch: None,
        };
        let read = match self.read(&read)?.found {
            Found::Records { read, .. } => read,
            Found::Pending(arrival) => return Err(RemoteFailure::Pending(arrival).into()),
            Found::Diverging(_) => return Ok(None),
        };
        let Some(slice) = read.slice else { return Ok(None) };
        let mut bytes = vec![0; slice.len as usize];
        slice.file.read_exact_at(&mut bytes, slice.position.into()).map_err(|source| {
            StorageError::from(DiskError { action: "read", path: self.directory().path().to_owned(), source })
        })?;
        Ok(Some(bytes))
    }
}

/// Also returns the check that the records must pass, which runs without the lock.
fn read_log(
    partition: &Partition,
    log: &mut Log,
    read: &Read,
) -> Result<(PartitionRead, Option<Box<ReadCheck>>), ReadFailure> {
    let (high_watermark, last_stable_offset) = (log.high_watermark(), log.last_stable_offset());
    let (log_start_offset, log_end_offset) = (log.log_start_offset(), log.log_end_offset());
    // A consumer that has moved here may be ahead of the mirror. It gets nothing until the copy reaches its offset, since it would
    // answer an error by a reset, and read old records again.
    let is_ahead = read.offset > log_end_offset
        && partition.is_mirrored()
        && !matches!(read.reader, Reader::Follower(_));
    let read =
        if is_ahead { &Read { offset: log_end_offset, last_fetched_epoch: None, ..*read } } else { read };
    let mut check = None;
    let found = match diverging_epoch(partition, log, read)? {
        Some(diverging) => Found::Diverging(diverging),
        None => {
            let found = log.read(&read.options())?;
            let is_unverified = partition.replication.verifies_reads && !log.is_recent(read.offset)
                || log.damage().needs_repair();
            let advances = found.slice.is_some() || found.fetch_offset.offset != read.offset;
            if is_unverified && advances && !found.first_batch_incomplete {
                check = Some(Box::new(log.check_of(read.offset, &found)?));
            }

            let is_behind = is_behind(log, &found, read.isolation);
            Found::Records { read: found, is_behind }
        }
    };
    Ok((PartitionRead { high_watermark, last_stable_offset, log_start_offset, log_end_offset, found }, check))
}

/// Where the reader's log diverges from this one, if it does.
fn diverging_epoch(
    partition: &Partition,
    log: &Log,
    read: &Read,
) -> Result<Option<OffsetAndEpoch>, ReadFailure> {
    let Some(last_fetched) = read.last_fetched_epoch else { return Ok(None) };
    let Some(end) = partition.end_of_epoch(log, last_fetched) else {
        return Err(ReadFailure::EpochOutOfRange);
    };

    // Only the repair shows where the reader's epoch ends.
    if log.hole_before_epoch(end.offset).is_some_and(|hole| hole.start < read.offset) {
        return Err(ReadError::Damaged(read.offset).into());
    }

    let is_diverging = end.leader_epoch < last_fetched || end.offset < read.offset;
    Ok(is_diverging.then_some(end))
}

/// Whether the records are in an older segment than the last visible record.
fn is_behind(log: &mut Log, found: &LogRead, isolation: FetchIsolation) -> bool {
    let bound = match isolation {
        FetchIsolation::LogEnd => log.log_end_offset_metadata(),
        FetchIsolation::HighWatermark => log.high_watermark_metadata(),
        FetchIsolation::TransactionCommitted => log.last_stable_offset_metadata(),
    };
    match (found.fetch_offset.position, bound.position) {
        (Some(found), Some(bound)) => found.segment_base_offset < bound.segment_base_offset,
        _ => false,
    }
}
