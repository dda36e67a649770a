//! Splitting a segment whose offsets are too far from its base offset.

use std::io::IoSlice;

use ottla_record::{Decompressor, Offset};

use super::log_file::LogFile;
use super::read::RECORDS_BYTES_MAX;
use super::{BatchScanner, Segment};
use crate::error::{DiskError, SegmentError};
use crate::paths::{FileKind, FileName, FileState};
use crate::place::Place;

/// Bytes that are copied at once.
const COPY_LEN: usize = 1 << 20;

/// A part of a log file whose offsets fit one segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Part {
    base_offset: Offset,
    position: u32,
    end: u32,
}

impl Segment {
    /// Copies the batches into the log files of as many new segments as their offsets need. The files have the suffix
    /// of cleaned ones, are synced, and have no indexes yet.
    ///
    /// The first part keeps the base offset, so that it replaces this segment even after a crash. Batches that recovery
    /// would truncate are left out.
    pub(crate) fn split(&self, next_segment: Option<Offset>) -> Result<Vec<Place>, SegmentError> {
        let parts = self.parts(next_segment)?;
        parts.iter().map(|part| Ok(self.copy(part)?)).collect()
    }

    fn parts(&self, next_segment: Option<Offset>) -> Result<Vec<Part>, SegmentError> {
        let mut decompressor = Decompressor::with_limit(RECORDS_BYTES_MAX);
        let mut scanner = BatchScanner::whole(&self.log, 0, COPY_LEN);
        let mut parts = vec![Part { base_offset: self.base_offset, position: 0, end: 0 }];
        let mut next_offset = self.base_offset;
        while let Some(scanned) = scanner.next()? {
            let (header, position) = (scanned.header, scanned.position);
            let last_offset = header.last_offset();
            let is_in_order = header.base_offset >= next_offset && last_offset >= header.base_offset;
            if !is_in_order || next_segment.is_some_and(|next| last_offset >= next) {
                break;
            }
            let part = &parts[parts.len() - 1];
            if last_offset.0 - part.base_offset.0 > i64::from(i32::MAX) {
                // A compressed message of an old format has the last offset of its records, not the first.
                let first = scanned.batch.and_then(|batch| batch.first_offset(&mut decompressor).ok());
                let base_offset = first.unwrap_or(header.base_offset).max(next_offset);
                parts.push(Part { base_offset, position, end: position });
            }
            let end = position + header.size_in_bytes() as u32;
            parts.last_mut().expect("there is a first one").end = end;
            next_offset = header.next_offset();
        }
        Ok(parts)
    }

    fn copy(&self, part: &Part) -> Result<Place, DiskError> {
        let name = FileName { offset: part.base_offset, kind: FileKind::Log, state: FileState::Cleaned };
        let mut log = LogFile::create(self.log.place().sibling(name), None)?;
        let mut buffer = vec![0; COPY_LEN];
        let mut position = part.position;
        while position < part.end {
            let len = (part.end - position).min(COPY_LEN as u32);
            let bytes = &mut buffer[..len as usize];
            self.log.read(bytes, position)?;
            log.append(&mut [IoSlice::new(bytes)], len)?;
            position += len;
        }
        let file = log.file()?;
        let modified = file.set_modified_ms(self.modified.0);
        modified.map_err(|source| log.place().failed("set the time of", source))?;
        file.sync().map_err(|source| log.place().failed("sync", source))?;
        Ok(log.place().clone())
    }
}
