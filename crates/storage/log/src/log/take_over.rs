//! Replacing a log with its copy from another log directory.

use ottla_record::Timestamp;

use super::Log;
use super::error::StorageError;
use crate::offsets::LogOffsetMetadata;

impl Log {
    /// Takes over from `former`, of which this is a complete copy, the state that does not follow from the records:
    /// producers whose records are deleted, pending verifications of transactions, leader epochs without records, the
    /// high watermark, the recovery point and the mark of missing records.
    ///
    /// # Panics
    ///
    /// If their end offsets differ.
    pub fn take_over_from(&mut self, former: &mut Self, now: Timestamp) -> Result<(), StorageError> {
        assert_eq!(
            self.log_end_offset,
            former.log_end_offset,
            "{} is not a complete copy",
            self.dir.display()
        );
        self.check_usable()?;
        if self.recovery_point < former.durable_point() || former.reached_flush_messages() {
            // Records that were on stable storage must stay so. A log that has left the journal no longer knows how many these are.
            self.flush(now)?;
        }
        // No copy passes a hole, so the tail is all that this log can lack.
        self.note_damage(|damage| damage.lacks_tail |= former.damage.lacks_tail);
        if !former.damage.losses().is_empty() {
            self.add_losses(former.damage.losses()).map_err(StorageError::refused)?;
        }
        self.leader_epochs.replace(former.leader_epochs.entries());
        self.producers.take_over_from(&mut former.producers);
        let snapshot = self.producers.write_snapshot().map_err(StorageError::from);
        if let Some(snapshot) = self.poison_on_failure(snapshot)? {
            self.unsynced.note_snapshot(snapshot);
        }
        // A crash may have taken the former log's offsets back below the start of its copy.
        let high_watermark = former.high_watermark.offset.max(self.local_start_offset());
        self.set_high_watermark(LogOffsetMetadata::offset_only(high_watermark));
        self.raise_log_start_offset(former.log_start_offset);
        Ok(())
    }
}
