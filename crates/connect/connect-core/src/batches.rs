//! Sinks that collect records in batches, and write each batch exactly once.

use std::time::Duration;

use bytestring::ByteString;

use crate::{RefusedDelivery, Work};

/// What the runtime asks of a sink that writes batches.
///
/// To flush, the runtime calls [`seal`](Self::seal), then [`prepare`](Self::prepare) and [`write`](Self::write) by turns until no batch
/// is left, and at last [`Sink::flush`](crate::Sink::flush), which writes nothing and may be called at any time. Each offset is
/// committed with a [`note`](Self::note), which the next task gets by [`recall`](Self::recall).
pub trait Batches: Send {
    /// The partitions whose tables could not follow a written batch, and need new snapshots. It comes before each commit.
    fn take_stale(&mut self) -> Vec<(ByteString, i32)> {
        Vec::new()
    }

    /// The longest time between two flushes.
    fn interval(&self) -> Duration;

    /// The memory that its rows take.
    fn held_bytes(&self) -> usize;

    /// Whether a full batch waits.
    fn has_sealed(&self) -> bool;

    /// The task reads this partition from now on. The group has this offset and note for it, if any.
    fn recall(&mut self, partition: &(ByteString, i32), committed: Option<(i64, &str)>);

    /// The sink has got all records before this offset that it will ever get.
    fn read_up_to(&mut self, partition: &(ByteString, i32), offset: i64);

    /// The positions that the sink has found in the target since the last call, and behind which it goes on.
    fn take_found_positions(&mut self) -> Vec<FoundPosition>;

    /// Ends the batches that are due.
    fn seal(&mut self, sealing: Sealing);

    /// Prepares the next batch of each partition.
    fn prepare(&mut self) -> Work<'_, Prepared>;

    /// Writes the prepared batches. One with a refused record is not written: it comes again without that record.
    fn write(&mut self) -> Work<'_, Vec<RefusedDelivery>>;

    /// The text for the offset of a partition; none while its offset must stay as it is.
    fn note(&self, partition: &(ByteString, i32)) -> Option<String>;
}

/// Why the runtime flushes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sealing {
    /// Time has passed, and the sink decides.
    Tick,
    /// The rows fill the task's memory.
    Full,
    /// The task pauses, stops or gives up partitions.
    Last,
}

/// What [`Batches::prepare`] has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Prepared {
    /// No batch waits.
    Nothing,
    /// Batches can be written.
    Ready,
    /// Batches can be written once their notes are committed.
    Announced,
}

/// Up to where a table says that it has a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FoundPosition {
    /// The table.
    pub table: String,
    /// The partition.
    pub partition: (ByteString, i32),
    /// The offset behind its last record.
    pub offset: i64,
}
