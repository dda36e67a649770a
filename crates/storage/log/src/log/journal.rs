//! A log's part in the [journal](crate::journal) of its log directory.

use std::io;
use std::path::Path;
use std::sync::Arc;

use ottla_io::{Disk, DiskFile, OpenMode};
use ottla_record::Offset;

use super::Log;
use super::directory::sync_dir;
use crate::error::DiskError;
use crate::offsets::{LogOffsetMetadata, SegmentPosition};
use crate::paths::{FileName, journal_mark};

/// The file by which the log's entries in the journal count.
#[derive(Debug, Clone, Copy)]
pub(super) struct JournalMark {
    pub(super) token: u64,
    /// The end of the records that the segments or the journal have durably. `None` until a flush has made the mark durable.
    durable: Option<LogOffsetMetadata>,
}

/// The end of the active segment that is not durable.
#[derive(Debug)]
pub(crate) struct Tail {
    pub(crate) token: u64,
    pub(crate) file: Arc<dyn DiskFile>,
    pub(crate) start: SegmentPosition,
    pub(crate) len: u32,
    pub(crate) end_offset: Offset,
}

impl Log {
    /// Offset below which all records survive a power failure: in the segments, or in the journal.
    pub fn durable_point(&self) -> Offset {
        let durable = self.journal_mark.and_then(|mark| mark.durable);
        durable.map_or(self.recovery_point, |durable| durable.offset.max(self.recovery_point))
    }

    /// What the journal must store to make the log durable. `None` if that is nothing or too much, or if only a flush can do it: before
    /// the log's first entry, and after a roll.
    pub(crate) fn tail_for_journal(
        &mut self,
        bytes_max: u32,
        new_token: impl FnOnce() -> u64,
    ) -> Option<Tail> {
        self.check_usable().ok()?;
        let Some(JournalMark { token, durable }) = self.journal_mark else {
            let token = new_token();
            self.disk.open(&journal_mark(token).in_dir(&self.dir), OpenMode::Create).ok()?;
            self.note_new_names();
            self.journal_mark = Some(JournalMark { token, durable: None });
            return None;
        };
        let active = self.segments.active();
        let start = durable?.position.filter(|start| start.segment_base_offset == active.base_offset())?;
        let len = active.size().checked_sub(start.position).filter(|len| (1..=bytes_max).contains(len))?;
        Some(Tail {
            token,
            file: Arc::clone(active.file().ok()?),
            start,
            len,
            end_offset: self.log_end_offset,
        })
    }

    /// The journal has this tail durably.
    pub(crate) fn complete_journal(&mut self, tail: &Tail) {
        let position = SegmentPosition { position: tail.start.position + tail.len, ..tail.start };
        self.note_durable(
            tail.token,
            LogOffsetMetadata { offset: tail.end_offset, position: Some(position) },
        );
    }

    /// The mark with this token and all records up to `end` are durable.
    pub(super) fn note_durable(&mut self, token: u64, end: LogOffsetMetadata) {
        let is_newer = |mark: &&mut JournalMark| {
            mark.token == token && mark.durable.is_none_or(|durable| durable.offset <= end.offset)
        };
        if let Some(mark) = self.journal_mark.as_mut().filter(is_newer) {
            mark.durable = Some(end);
        }
    }

    /// Syncs what only the journal has, and voids the log's entries there for good.
    pub(crate) fn leave_journal(&mut self) -> Result<(), DiskError> {
        let Some(mark) = self.journal_mark else { return Ok(()) };
        if self.durable_point() > self.recovery_point {
            let unsynced = &self.segments.as_slice()[self.segments.floor(self.recovery_point).unwrap_or(0)..];
            let sync = || unsynced.iter().try_for_each(|segment| segment.sync_log_file());
            self.unsynced.gate.run(&self.shared_dir, sync)?;
        }
        remove_mark(&*self.disk, &self.dir, journal_mark(mark.token))?;
        self.journal_mark = None;
        sync_dir(&*self.disk, &self.dir)
    }
}

pub(super) fn remove_mark(disk: &dyn Disk, dir: &Path, mark: FileName) -> Result<(), DiskError> {
    let path = mark.in_dir(dir);
    match disk.remove_file(&path) {
        Err(source) if source.kind() != io::ErrorKind::NotFound => {
            Err(DiskError { action: "remove", path, source })
        }
        _ => Ok(()),
    }
}
