//! Log compaction: the last record of each key is kept, older ones are dropped.
//!
//! [`Cleanable`] says how much of a log can be cleaned and whether it should be. A [`Cleaner`] then works in rounds. It
//! reads the dirty part and notes the last offset of each key. It reads the log from its start to the end of the dirty
//! part and writes the kept records into new segments, several small ones into one. It replaces the old segments with
//! the new ones. Offsets, order, timestamps, leader epochs and producers do not change:
//!
//! - A record is kept if no later record of the round has its key. Records above the round and the round's last offset
//!   are kept.
//! - The first cleaning that sees a tombstone, or the marker of a transaction without records, sets its delete horizon
//!   to now plus `delete.retention.ms` (KIP-534). The first cleaning after the horizon drops it.
//! - Records of aborted transactions are dropped at once. Their marker is kept as long as any of them is in the log.
//! - The last batch of each known producer is kept, if need be without records.
//! - A batch that keeps all its records keeps its bytes. Otherwise it is rebuilt with the same codec.
//!
//! The log's lock is held to look up and to rename segments, never to read or write records. If the segments change
//! meanwhile, the round ends with [`CleanError::Changed`]. After a crash, each group of segments is either unchanged or
//! cleaned. The module reads no clock and starts no threads; the caller sets the pace.
//!
//! An [`Erasure`] removes single records from any log in the same way.

mod candidate;
mod erase;
mod error;
mod filter;
mod grouping;
mod offset_map;
mod rewrite;
mod round;
mod stats;
mod transactions;

use std::ops::ControlFlow;

use ottla_record::{Offset, Timestamp};

pub use candidate::Cleanable;
pub use erase::{BatchEraser, Erasure, remove_deleted_files};
pub use error::{CleanError, UncleanableError};
pub use filter::FilterError;
pub(crate) use filter::LastRecord;
pub(crate) use rewrite::{Rewrite, check_end};
pub use stats::CleanStats;

use crate::log::LogHandle;
use filter::Scratch;
use offset_map::OffsetMap;

use round::Round;

/// Smallest buffer for reading or writing, in bytes.
const IO_BUFFER_MIN: usize = 4 << 10;

/// Memory and hash key of a [`Cleaner`].
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CleanerSettings {
    /// Memory for the map of keys, in bytes: `log.cleaner.dedupe.buffer.size` divided by the number of threads. A key
    /// takes 24 bytes.
    pub dedupe_buffer_bytes: usize,
    /// Largest share of that memory to fill, from 0 to 1: `log.cleaner.io.buffer.load.factor`.
    pub load_factor: f64,
    /// Size of the read buffer, and of the write buffer, in bytes: half of `log.cleaner.io.buffer.size` divided by the
    /// number of threads. It grows for a longer batch.
    pub io_buffer_bytes: usize,
    /// Random key of the hash function, so that clients cannot construct keys that collide.
    pub hash_key: [u64; 2],
}

/// Called often while a cleaning reads and writes, with the bytes since the last call. It may block to throttle the
/// cleaning, and may stop it.
pub type Pace<'a> = dyn FnMut(u64) -> ControlFlow<()> + 'a;

/// Result of cleaning a log.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Cleaned {
    /// First dirty offset now.
    pub clean_to: Offset,
    /// What the cleaning read and wrote.
    pub stats: CleanStats,
    pub(crate) segments_version: u64,
}

/// Cleans one log after another, in memory of a fixed size.
#[derive(Debug)]
pub struct Cleaner {
    map: OffsetMap,
    scratch: Scratch,
    io_buffer_bytes: usize,
}

impl Cleaner {
    /// Memory is allocated at first use.
    pub fn new(settings: &CleanerSettings) -> Self {
        Self {
            map: OffsetMap::new(settings.dedupe_buffer_bytes, settings.load_factor, settings.hash_key),
            scratch: Scratch::new(),
            io_buffer_bytes: settings.io_buffer_bytes.max(IO_BUFFER_MIN),
        }
    }

    /// Cleans a log once: its whole dirty part, or as much as the map of keys can hold.
    ///
    /// # Errors
    ///
    /// See [`CleanError`]. Groups of segments that were replaced before stay cleaned; the first dirty offset does not
    /// move.
    pub fn clean(
        &mut self,
        handle: &LogHandle,
        cleanable: &Cleanable,
        now: Timestamp,
        pace: &mut Pace<'_>,
    ) -> Result<Cleaned, CleanError> {
        let (version, io_buffer_bytes) = (cleanable.segments_version, self.io_buffer_bytes);
        let rewrite = Rewrite { handle, now, version, io_buffer_bytes, pace, stats: CleanStats::default() };
        let mut round = Round { rewrite, cleanable, map: &mut self.map, scratch: &mut self.scratch };
        let result = round.run();
        let result = round.rewrite.conclude(result);
        let (segments_version, stats) = (round.rewrite.version, round.rewrite.stats);
        self.map.release();
        self.scratch.shrink_to(self.io_buffer_bytes);
        Ok(Cleaned { clean_to: result?, stats, segments_version })
    }
}
