//! Early writeback of the active segment.
//!
//! An append waits while the kernel writes the file's last page. If that page is queued behind all that the logs have gained since the
//! last sync, the wait takes tens of milliseconds. Writing complete ranges early keeps that queue short.

use std::ops::Range;
use std::sync::Arc;

use ottla_io::DiskFile;

use super::Segment;

/// Ranges end at a multiple of this size, so they never include a page that a later append changes.
const STEP_BYTES: u32 = 512 << 10;

/// A range of a log file that the kernel can write now.
#[derive(Debug)]
pub(crate) struct Writeback {
    file: Arc<dyn DiskFile>,
    range: Range<u32>,
}

impl Writeback {
    /// Call it without the log's lock, since it waits while the disk's queue is full.
    pub(crate) fn start(&self) {
        // Some file systems lack the call, and the next sync reports a failed write.
        let _ = self.file.start_writeback(self.range.clone());
    }
}

impl Segment {
    /// Returns the range that appends have completed since the last call.
    pub(crate) fn take_writeback(&mut self) -> Option<Writeback> {
        let range = self.log.advance_writeback(self.size() / STEP_BYTES * STEP_BYTES)?;
        Some(Writeback { file: Arc::clone(self.log.open_file()?), range })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Rig, TestBatch, append};

    /// Appends until the segment exceeds `size`, and returns its next range.
    fn grow(segment: &mut Segment, size: u32) -> Option<Range<u32>> {
        let mut offset = segment.read_next_offset().unwrap().0;
        while segment.size() <= size {
            append(segment, &[TestBatch::at(offset).build()]);
            offset += 1;
        }
        segment.take_writeback().map(|writeback| writeback.range)
    }

    #[test]
    fn each_complete_range_is_written_once() {
        let mut segment = Rig::new().create(0);
        assert_eq!(grow(&mut segment, STEP_BYTES / 2), None);
        assert_eq!(grow(&mut segment, STEP_BYTES), Some(0..STEP_BYTES));
        assert_eq!(grow(&mut segment, STEP_BYTES + 1000), None);
        assert_eq!(grow(&mut segment, 3 * STEP_BYTES), Some(STEP_BYTES..3 * STEP_BYTES));
    }
}
