//! How much of a log a recovery would read, and how quickly that grows.

use std::time::Duration;

use super::super::Log;
use crate::segment::Writeback;

/// The least backlog for a checkpoint: a disk reads less in the time of a sync.
const BYTES_MIN: u64 = 256 << 10;
/// The same for each producer, so that a checkpoint is far smaller than the batches that it covers.
const BYTES_PER_PRODUCER_MIN: u64 = 2 << 10;
/// Time between a failed checkpoint and the next attempt.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// The batches of a log that a recovery would read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Backlog {
    pub(crate) bytes: u64,
    /// Size of the active segment.
    pub(crate) active_bytes: u64,
    /// Time since it was first seen.
    pub(crate) age: Duration,
    /// Bytes that it has gained in that time.
    pub(crate) growth: u64,
    /// Whether a checkpoint is worth its cost.
    pub(crate) is_eligible: bool,
}

/// Observations since the last attempt at a checkpoint.
#[derive(Debug, Default)]
pub(super) struct Watch {
    /// When a backlog was first seen, and its bytes then.
    pub(super) first: Option<(Duration, u64)>,
    pub(super) last_seen: Duration,
    pub(super) has_failed: bool,
}

impl Watch {
    /// After a checkpoint, all of the next backlog is growth.
    pub(super) fn restart(&mut self) {
        (self.first, self.has_failed) = (Some((self.last_seen, 0)), false);
    }
}

impl Log {
    /// Whether the backlog may be worth a checkpoint.
    pub(in super::super) fn has_backlog(&self) -> bool {
        self.backlog_bytes() >= BYTES_MIN
    }

    fn backlog_bytes(&self) -> u64 {
        let unflushed = &self.segments.as_slice()[self.segments.floor(self.recovery_point).unwrap_or(0)..];
        let covered = self.checkpointed_prefix(unflushed[0].base_offset()).map_or(0, |prefix| prefix.size);
        unflushed.iter().map(|segment| u64::from(segment.size())).sum::<u64>().saturating_sub(covered.into())
    }

    /// Returns the part of the backlog that the kernel can write ahead of the next checkpoint.
    pub(crate) fn take_writeback(&mut self) -> Option<Writeback> {
        self.segments.active_mut().take_writeback()
    }

    /// Measures the backlog at the monotonic time `now`.
    pub(crate) fn backlog(&mut self, now: Duration) -> Backlog {
        let bytes = self.backlog_bytes();
        let watch = &mut self.checkpoints.watch;
        // A roll or a truncation lets the backlog shrink.
        let (since, first_bytes) =
            watch.first.filter(|(_, first)| *first <= bytes && bytes > 0).unwrap_or((now, bytes));
        watch.first = Some((since, first_bytes));
        watch.last_seen = now;
        let age = now.saturating_sub(since);
        let bytes_min =
            BYTES_MIN.max(self.producers.active_producers().len() as u64 * BYTES_PER_PRODUCER_MIN);
        Backlog {
            bytes,
            active_bytes: self.segments.active().size().into(),
            age,
            growth: bytes - first_bytes,
            is_eligible: bytes >= bytes_min && (!watch.has_failed || age >= RETRY_DELAY),
        }
    }
}
