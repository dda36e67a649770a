//! Choosing the checkpoint from which recovery resumes.

use ottla_record::Offset;

use super::super::checkpoint::{Checkpoint, CheckpointFiles};
use super::Loader;
use crate::error::DiskError;
use crate::segment::{Segment, SegmentPrefix};

impl Loader<'_> {
    /// The newest checkpoint that fits the files. Removes those that do not: the log could grow so that they seem to.
    pub(super) fn choose_checkpoint(&mut self) -> Result<Option<Checkpoint>, DiskError> {
        let mut names = std::mem::take(&mut self.checkpoint_names);
        // A crashed process may have removed them without a sync.
        self.checkpoints.may_exist = !names.is_empty() || !self.options.clean_shutdown;
        if names.is_empty() {
            return Ok(None);
        }
        let found = CheckpointFiles::read(&*self.disk, &self.dir).into_iter();
        let kept: Vec<_> = found.skip_while(|(_, checkpoint)| !self.fits(checkpoint)).collect();
        for (name, checkpoint) in kept.iter().rev() {
            self.checkpoints.note(name, checkpoint.prefix);
            names.retain(|other| other != name);
        }
        if !names.is_empty() {
            tracing::debug!(dir = %self.dir.display(), ?names, "removing checkpoints that do not match the log");
            CheckpointFiles::remove(&*self.disk, &self.dir, &names)?;
        }
        Ok(kept.into_iter().next().map(|(_, checkpoint)| checkpoint))
    }

    fn fits(&self, checkpoint: &Checkpoint) -> bool {
        let prefix = &checkpoint.prefix;
        let Ok(index) = self.segments.binary_search_by_key(&prefix.base_offset, Segment::base_offset) else {
            return false;
        };
        let (segment, next) = (&self.segments[index], self.segments.get(index + 1).map(Segment::base_offset));
        let is_doubtful =
            self.has_failed_sync || self.summary.swapped_files > 0 || !self.lacking_indexes.is_empty();
        let is_outdated =
            next.is_some_and(|next| next <= self.options.recovery_point || next < prefix.end_offset);
        if is_doubtful || is_outdated || prefix.size > segment.size() {
            return false;
        }
        // A clean start uses no checkpoint, and only keeps it for the next crash.
        self.options.clean_shutdown
            || (segment.begins_with(prefix) && self.has_all_epochs(checkpoint, segment))
    }

    /// A crash can take the log start offset back to records whose leader epochs the log had dropped.
    fn has_all_epochs(&self, checkpoint: &Checkpoint, segment: &Segment) -> bool {
        let start = self.options.log_start_offset.max(segment.base_offset());
        checkpoint.epochs.first().is_some_and(|first| {
            first.start_offset <= start && first.start_offset < checkpoint.prefix.end_offset
                || segment.first_epoch() == Some(first.epoch)
        })
    }

    /// Brings the producers and the leader epochs from the start of the checkpoint's segment to the checkpoint.
    pub(super) fn resume(&mut self, checkpoint: Checkpoint) -> SegmentPrefix {
        let Checkpoint { prefix, epochs, producers } = checkpoint;
        self.producers.restore(producers, prefix.end_offset);
        let mut start = prefix.base_offset;
        for (index, entry) in epochs.iter().enumerate() {
            let end = epochs.get(index + 1).map_or(prefix.end_offset, |next| next.start_offset);
            self.leader_epochs.recover(entry.epoch, start..=Offset(end.0 - 1));
            start = end;
        }
        self.summary.resumed_at = Some(prefix.end_offset);
        prefix
    }
}
