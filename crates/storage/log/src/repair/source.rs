//! The copies from which a repair takes records.

use std::ops::Range;

use ottla_record::{Batches, LeaderEpoch, Offset};

use crate::error::DiskError;
use crate::log::{FetchIsolation, LogHandle, ReadError, ReadOptions, StorageError, lock};

/// A reply has at most this many bytes of records, unless its first batch is larger.
pub const REPLY_BYTES_MAX: u32 = 1 << 20;

/// Another replica, or the object store.
pub trait Source {
    /// What the source has at the first of the requested offsets. May block.
    fn read(&mut self, request: &RangeRequest) -> RangeReply;

    /// Whether it is the partition's leader, whose placeholders for lost records all replicas take.
    fn is_leader(&self) -> bool {
        false
    }
}

/// The records that a repair needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RangeRequest {
    /// Their offsets.
    pub offsets: Range<Offset>,
    /// Set if the repaired log does not know the leader epochs of these records, and so could take diverging records for them. The
    /// source must then send only committed records, unless it has this epoch, which follows the missing records.
    pub later_epoch: Option<LeaderEpoch>,
}

/// What a source has at an offset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RangeReply {
    /// Its next batches. Compaction has removed any records before and between them. The last batch may be incomplete.
    Records(Vec<u8>),
    /// Compaction has removed all records below this offset.
    Compacted(Offset),
    /// It has no copy of the records below this offset.
    Lacks(Offset),
    /// It cannot answer now, for this reason.
    Unavailable(String),
}

impl RangeReply {
    /// The source has none of the later records.
    pub const END: Self = Self::Lacks(Offset(i64::MAX));
}

/// Answers another replica's request from this log.
///
/// # Errors
///
/// If the disk fails, or the records are corrupt here, too.
pub fn read_range(handle: &LogHandle, request: &RangeRequest) -> Result<RangeReply, ReadError> {
    let mut log = lock(handle);
    let start_offset = request.offsets.start;
    let has_same_history =
        request.later_epoch.is_none_or(|epoch| log.leader_epochs().entry_for_epoch(epoch).is_some());
    let end =
        request.offsets.end.min(if has_same_history { log.log_end_offset() } else { log.high_watermark() });
    if start_offset < log.local_start_offset() {
        return Ok(RangeReply::Lacks(log.local_start_offset()));
    }
    if start_offset >= end {
        return Ok(RangeReply::END);
    }

    let options = ReadOptions {
        start_offset,
        bytes_max: REPLY_BYTES_MAX,
        min_one_message: true,
        isolation: FetchIsolation::LogEnd,
    };
    let read = match (log.read(&options), log.damage().hole_from(start_offset)) {
        (Err(ReadError::Damaged(offset)), Some(hole)) if hole.contains(&offset) => {
            return Ok(RangeReply::Lacks(hole.end));
        }
        (read, _) => read?,
    };
    let check = log.check_of(start_offset, &read)?;
    let path = log.dir().to_owned();
    drop(log);

    check.run(handle)?;
    let Some(slice) = read.slice.filter(|_| read.fetch_offset.offset < end) else {
        return Ok(RangeReply::Compacted(end));
    };
    let mut bytes = vec![0; slice.len as usize];
    let filled = slice.file.read_exact_at(&mut bytes, slice.position.into());
    filled.map_err(|source| StorageError::from(DiskError { action: "read", path, source }))?;

    let wanted = Batches::new(&bytes).map_while(Result::ok).take_while(|batch| batch.base_offset < end);
    bytes.truncate(wanted.map(|batch| batch.size_in_bytes()).sum());
    Ok(RangeReply::Records(bytes))
}
