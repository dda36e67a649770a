//! Writes the batches of a segment without its erased records to a file, and indexes them.

use std::fmt::Display;
use std::sync::Arc;

use ottla_forget::Offsets;
use ottla_io::DiskFile;
use ottla_log::cleaner::BatchEraser;
use ottla_log::log::{FilePart, SegmentToCopy};
use ottla_record::{Batches, Offset, Timestamp};

use crate::cache::lost;
use crate::copy::read_indexes;
use crate::manifest::Index;
use crate::segment::RemoteSegment;
use crate::tier::{Tier, TierError};

/// Bytes of a local segment that are read at once.
const BLOCK_BYTES: u32 = 1 << 20;

/// A segment without its erased records.
#[derive(Debug, Clone)]
pub(crate) struct Filtered {
    pub(crate) log: FilePart,
    /// By [`Index`].
    pub(crate) indexes: [Vec<u8>; 5],
}

pub(super) struct Filter {
    segment: Arc<RemoteSegment>,
    erased: Arc<Offsets>,
    eraser: BatchEraser,
    /// The front of a batch whose rest has not come yet.
    rest: Vec<u8>,
    log: FilePart,
    indexer: Indexer,
}

impl Filter {
    pub(super) async fn begin(
        tier: &impl Tier,
        segment: &Arc<RemoteSegment>,
        erased: &Arc<Offsets>,
    ) -> Result<Self, TierError> {
        let interval_bytes = tier.with_leader_log(|log| log.config().index_interval_bytes).await?;
        let cache = tier.cache();
        let file: Arc<dyn DiskFile> =
            tier.blocking(move || cache.nameless_file()).await.map_err(unwritable)?;
        Ok(Self {
            segment: Arc::clone(segment),
            erased: Arc::clone(erased),
            eraser: BatchEraser::new(),
            rest: Vec::new(),
            log: FilePart { file, len: 0 },
            indexer: Indexer::new(segment.start_offset, interval_bytes),
        })
    }

    /// Takes the next bytes of the segment. Waits for the disk.
    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<(), TierError> {
        self.rest.extend_from_slice(bytes);
        let (mut taken, mut kept, segment) = (0, Vec::new(), &self.segment);
        for batch in Batches::new(&self.rest) {
            let batch = match batch {
                Err(error) if error.is_truncated() => break,
                batch => batch.map_err(|error| damaged(segment, error))?,
            };
            // A batch that is built anew gets a new checksum, which must not cover up damage.
            batch.verify().map_err(|error| damaged(segment, error))?;
            if !(segment.start_offset..=segment.end_offset).contains(&batch.last_offset()) {
                return Err(damaged(segment, format_args!("a batch ends at offset {}", batch.last_offset())));
            }
            self.eraser.erase(&batch, &self.erased, &mut kept).map_err(|error| damaged(segment, error))?;
            taken += batch.size_in_bytes();
        }
        self.rest.drain(..taken);
        if self.log.len as usize + kept.len() > i32::MAX as usize {
            return Err(unwritable("it would exceed 2 GiB"));
        }
        self.log.file.write_all_at(&kept, self.log.len.into()).map_err(unwritable)?;
        for batch in Batches::new(&kept).flatten() {
            self.indexer.add(self.log.len, batch.last_offset(), batch.max_timestamp);
            self.log.len += batch.size_in_bytes() as u32;
        }
        Ok(())
    }

    /// Producers, epochs and aborted transactions stay as the old indexes have them, since headers and markers do.
    pub(super) fn finish(mut self, mut indexes: [Vec<u8>; 5]) -> Result<Filtered, TierError> {
        if !self.rest.is_empty() {
            return Err(damaged(&self.segment, "a batch is longer than the segment"));
        }
        self.indexer.add_time();
        indexes[Index::Offset as usize] = self.indexer.offsets;
        indexes[Index::Time as usize] = self.indexer.times;
        Ok(Filtered { log: self.log, indexes })
    }
}

/// Filters a segment on the disk, whose own erasure may not be done yet.
pub(crate) async fn filter_local(
    tier: &impl Tier,
    source: SegmentToCopy,
    segment: &RemoteSegment,
    erased: &Arc<Offsets>,
) -> Result<Filtered, TierError> {
    let mut filter = Filter::begin(tier, &Arc::new(segment.clone()), erased).await?;
    let filtered = tier.blocking(move || {
        let (offset, mut block) = (source.base_offset, Vec::new());
        let unreadable =
            |error| TierError::Failed(format!("the segment at offset {offset} cannot be read: {error}"));
        for position in (0..source.log.len).step_by(BLOCK_BYTES as usize) {
            block.resize(BLOCK_BYTES.min(source.log.len - position) as usize, 0);
            source.log.file.read_exact_at(&mut block, position.into()).map_err(unreadable)?;
            filter.push(&block)?;
        }
        filter.finish(read_indexes(&source).map_err(unreadable)?)
    });
    filtered.await
}

fn damaged(segment: &RemoteSegment, cause: impl Display) -> TierError {
    match segment.state {
        crate::SegmentState::CopyStarted => TierError::Failed(format!(
            "the segment at offset {} on the disk is damaged: {cause}",
            segment.start_offset
        )),
        _ => TierError::Missing(lost(
            segment,
            &format!("the objects of segment {} are damaged: {cause}", segment.id),
        )),
    }
}

fn unwritable(cause: impl Display) -> TierError {
    TierError::Failed(format!(
        "cannot write the segment without its erased records to the cache volume: {cause}"
    ))
}

/// Builds the offset index and the time index in memory, with the entries that a log writes to its files.
struct Indexer {
    base_offset: Offset,
    interval_bytes: u32,
    /// The position of the last entry.
    indexed: u32,
    /// The largest timestamp, and the last offset of its batch.
    largest: (Timestamp, Offset),
    /// The timestamp of the last entry.
    indexed_time: Timestamp,
    offsets: Vec<u8>,
    times: Vec<u8>,
}

impl Indexer {
    fn new(base_offset: Offset, interval_bytes: u32) -> Self {
        Self {
            base_offset,
            interval_bytes,
            indexed: 0,
            largest: (Timestamp::NONE, base_offset),
            indexed_time: Timestamp::NONE,
            offsets: Vec::new(),
            times: Vec::new(),
        }
    }

    fn add(&mut self, position: u32, last_offset: Offset, max_timestamp: Timestamp) {
        if max_timestamp > self.largest.0 {
            self.largest = (max_timestamp, last_offset);
        }
        if position - self.indexed > self.interval_bytes {
            self.indexed = position;
            self.offsets.extend([self.relative(last_offset), position.to_be_bytes()].as_flattened());
            self.add_time();
        }
    }

    fn add_time(&mut self) {
        let (timestamp, offset) = self.largest;
        if timestamp > self.indexed_time {
            self.indexed_time = timestamp;
            self.times.extend(timestamp.0.to_be_bytes());
            self.times.extend(self.relative(offset));
        }
    }

    fn relative(&self, offset: Offset) -> [u8; 4] {
        ((offset - self.base_offset) as u32).to_be_bytes()
    }
}
