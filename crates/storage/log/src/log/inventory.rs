//! The list of a log's rolled and flushed segments.
//!
//! A gap between two segments does not prove a loss, since compaction leaves gaps, too. A listed segment that has vanished or shrunk does.
//! The log removes the list before it changes or deletes a segment, and so does other software, because of
//! [the file's name](SEGMENT_INVENTORY).
//!
//! The file has a CRC-32C of its rest, and then the base offset (8 bytes) and the size (4 bytes) of each segment.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use ottla_io::{DirEntry, Disk, OpenMode};
use ottla_record::{Offset, crc32c};

use super::Log;
use super::cleaning::SegmentBounds;
use super::directory::sync_dir;
use crate::error::DiskError;
use crate::paths::{FileKind, FileName, SEGMENT_INVENTORY};

const ENTRY_LEN: usize = 12;
const FILE_LEN_MAX: u64 = 64 << 20;

/// What a log knows of its list.
#[derive(Debug, Default)]
pub(super) struct Inventory {
    /// Whether the file exists, or a power loss could bring it back.
    pub(super) may_exist: bool,
    /// The number of listed segments, which are the oldest ones.
    pub(super) listed: usize,
}

impl Inventory {
    /// The listed segments; none if the file is missing or torn.
    pub(super) fn read(disk: &dyn Disk, dir: &Path) -> Vec<SegmentBounds> {
        let bytes = disk.read(&dir.join(SEGMENT_INVENTORY), FILE_LEN_MAX).unwrap_or_default();
        let checked =
            bytes.split_first_chunk().filter(|(crc, rest)| u32::from_be_bytes(**crc) == crc32c(rest));
        let (entries, _) = checked.map_or(&[][..], |(_, rest)| rest).as_chunks::<ENTRY_LEN>();

        let segment = |&[offset @ .., a, b, c, d]: &[u8; ENTRY_LEN]| SegmentBounds {
            base_offset: Offset(i64::from_be_bytes(offset)),
            size: u32::from_be_bytes([a, b, c, d]),
        };
        entries.iter().map(segment).filter(|segment| segment.base_offset.is_some()).collect()
    }

    /// The segments that the log had at a clean shutdown; none if its directory has others, and so was replaced by another replica's.
    pub(super) fn of_shutdown(closed: &[(Offset, u32)], listing: &[DirEntry]) -> Vec<SegmentBounds> {
        let names = listing.iter().filter_map(|entry| FileName::parse(&entry.name));
        let mut logs = names.filter(|name| *name == FileName::live(name.offset, FileKind::Log));
        let is_foreign = |name: FileName| {
            closed
                .binary_search_by_key(&name.offset, |(base_offset, _)| *base_offset)
                .is_err_and(|index| index < closed.len())
        };
        if logs.any(is_foreign) {
            return Vec::new();
        }
        closed.iter().map(|&(base_offset, size)| SegmentBounds { base_offset, size }).collect()
    }

    /// Removes the file. The next sync of the directory makes that durable.
    pub(super) fn remove(&mut self, disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
        self.listed = 0;
        if !self.may_exist {
            return Ok(());
        }

        let path = dir.join(SEGMENT_INVENTORY);
        match disk.remove_file(&path) {
            Err(source) if source.kind() != ErrorKind::NotFound => {
                Err(DiskError { action: "remove", path, source })
            }
            _ => Ok(()),
        }
    }

    /// Removes the file durably.
    pub(super) fn discard(&mut self, disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
        if self.may_exist {
            self.remove(disk, dir)?;
            sync_dir(disk, dir)?;
            self.may_exist = false;
        }
        Ok(())
    }
}

impl Log {
    /// Removes the list of a closed log, and returns the base offsets and sizes of its rolled segments.
    pub(crate) fn take_inventory(&mut self) -> Vec<(Offset, u32)> {
        // A list that stays is still right.
        let _ = self.inventory.remove(&*self.disk, &self.dir);
        let rolled = &self.segments.as_slice()[..self.segment_count() - 1];
        rolled.iter().map(|segment| (segment.base_offset(), segment.size())).collect()
    }

    /// Lists the segments if the file lacks some. A failure only leaves the next start with less evidence.
    pub(crate) fn update_inventory(&mut self) -> Option<InventorySync> {
        let flushed = self.segments.floor(self.recovery_point).unwrap_or(0);
        if flushed <= self.inventory.listed {
            return None;
        }

        let mut entries = Vec::with_capacity(flushed * ENTRY_LEN);
        for segment in &self.segments.as_slice()[..flushed] {
            entries.extend(segment.base_offset().0.to_be_bytes());
            entries.extend(segment.size().to_be_bytes());
        }
        let bytes = [&crc32c(&entries).to_be_bytes()[..], &entries].concat();

        self.inventory.may_exist = true;
        let file = self.disk.open(&self.dir.join(SEGMENT_INVENTORY), OpenMode::Create);
        let written = file.and_then(|file| file.write_all_at(&bytes, 0));
        written
            .inspect_err(
                |error| tracing::debug!(partition = %self.partition, %error, "cannot list the segments"),
            )
            .ok()?;

        self.inventory.listed = flushed;
        Some(InventorySync { disk: Arc::clone(&self.disk), dir: Arc::clone(&self.dir) })
    }
}

/// Makes the list of a log's segments durable. It needs no lock on the log.
#[derive(Debug)]
pub struct InventorySync {
    disk: Arc<dyn Disk>,
    dir: Arc<Path>,
}

impl InventorySync {
    /// Syncs the file, unless the log has removed it meanwhile.
    pub fn run(self) {
        let file = self.disk.open(&self.dir.join(SEGMENT_INVENTORY), OpenMode::Write);
        if let Err(error) = file.and_then(|file| file.sync()).and_then(|()| self.disk.sync_dir(&self.dir)) {
            tracing::debug!(dir = %self.dir.display(), %error, "cannot sync the list of segments");
        }
    }
}
