//! The list of a log's rolled and flushed segments. The first segment, those of a compacted log and damaged ones are listed earlier.
//!
//! A gap between two segments does not prove a loss, since compaction leaves gaps, too. A listed segment that has vanished or shrunk does.
//! The log takes a segment off the list before it changes or deletes it. Other software removes the whole list, because of
//! [the file's name](SEGMENT_INVENTORY).
//!
//! The file consists of slots of 32 bytes in any order. Each has a base offset (8 bytes), a size (4 bytes), the checksum of the transaction
//! index or -1 (8 bytes), padding, and the CRC-32C of all that, or else it is free.
//! The highest bit of a size marks a segment that is not flushed, and so may be shorter after a power loss.
//! An entry never moves, so an interrupted write cannot harm the entries that it does not change.
//!
//! The list stores a checksum of each transaction index, because a missing index would look like a segment without aborted transactions.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::ops::RangeBounds;
use std::path::Path;
use std::sync::Arc;

use ottla_io::{DirEntry, Disk, OpenMode};
use ottla_record::{Offset, crc32c};

use super::Log;
use super::directory::sync_dir;
use crate::error::DiskError;
use crate::paths::{FileKind, FileName, SEGMENT_INVENTORY};
use crate::segment::Segment;

/// With its CRC, a slot never crosses a sector.
const ENTRY_LEN: usize = 28;
const SLOT_LEN: usize = ENTRY_LEN + 4;
const FILE_LEN_MAX: u64 = 64 << 20;

/// No segment has this many bytes.
const UNFLUSHED: u32 = 1 << 31;

/// An entry of the list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ListedSegment {
    pub(crate) base_offset: Offset,
    pub(crate) size: u32,
    /// The checksum of the transaction index that belongs to this size, if it is known.
    pub(crate) aborts: Option<u32>,
}

impl ListedSegment {
    pub(super) fn of(segment: &Segment) -> Self {
        let aborts = segment.transaction_index().checksum();
        Self { base_offset: segment.base_offset(), size: segment.size(), aborts }
    }
}

/// The size of an entry's segment at its roll, if it was not flushed then.
pub(super) const fn unflushed_size(listed: ListedSegment) -> Option<u32> {
    listed.size.checked_sub(UNFLUSHED)
}

/// What a log knows of its list.
#[derive(Debug, Default)]
pub(super) struct Inventory {
    /// Whether the next load of the log reads the list.
    pub(super) is_used: bool,
    /// Whether the file exists, or a power loss could bring it back.
    pub(super) may_exist: bool,
    /// The number of oldest segments that are known to be listed.
    pub(super) listed: usize,
}

impl Inventory {
    /// The listed segments, ascending.
    pub(super) fn read(disk: &dyn Disk, dir: &Path) -> Vec<ListedSegment> {
        let bytes = disk.read(&dir.join(SEGMENT_INVENTORY), FILE_LEN_MAX).unwrap_or_default();
        let mut listed: Vec<_> = bytes.as_chunks().0.iter().filter_map(decode).collect();
        listed.sort_unstable_by_key(|segment| segment.base_offset);
        listed
    }

    /// Durably gives each entry the size that `new_size` returns, or removes it, and then adds entries. If that fails, the whole list is removed.
    pub(super) fn revise(
        &mut self,
        disk: &dyn Disk,
        dir: &Path,
        new_size: impl Fn(ListedSegment) -> Option<u32>,
        added: &[ListedSegment],
    ) -> Result<(), DiskError> {
        self.listed = 0;
        if !self.is_used || !self.may_exist && added.is_empty() {
            return Ok(());
        }

        self.may_exist = true;
        write(disk, dir, new_size, added).and_then(|()| sync(disk, dir)).or_else(|_| self.discard(disk, dir))
    }

    /// The segments that the log had at a clean shutdown; none if its directory has others, and so was replaced by another replica's.
    pub(super) fn of_shutdown(closed: &[ListedSegment], listing: &[DirEntry]) -> Vec<ListedSegment> {
        let names = listing.iter().filter_map(|entry| FileName::parse(&entry.name));
        let mut logs = names.filter(|name| *name == FileName::live(name.offset, FileKind::Log));
        let is_foreign = |name: FileName| {
            closed
                .binary_search_by_key(&name.offset, |segment| segment.base_offset)
                .is_err_and(|index| index < closed.len())
        };
        if logs.any(is_foreign) {
            return Vec::new();
        }
        closed.to_vec()
    }

    /// Removes the file. The next sync of the directory makes that durable.
    fn remove(&mut self, disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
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

fn encode(segment: ListedSegment) -> [u8; SLOT_LEN] {
    let mut slot = [0; SLOT_LEN];
    let (entry, crc) = slot.split_at_mut(ENTRY_LEN);
    entry[..8].copy_from_slice(&segment.base_offset.0.to_be_bytes());
    entry[8..12].copy_from_slice(&segment.size.to_be_bytes());
    entry[12..20].copy_from_slice(&segment.aborts.map_or(-1, i64::from).to_be_bytes());
    crc.copy_from_slice(&crc32c(entry).to_be_bytes());
    slot
}

fn decode(slot: &[u8; SLOT_LEN]) -> Option<ListedSegment> {
    let (base_offset, rest) = slot.split_first_chunk()?;
    let (size, rest) = rest.split_first_chunk()?;
    let segment = ListedSegment {
        base_offset: Offset(i64::from_be_bytes(*base_offset)),
        size: u32::from_be_bytes(*size),
        aborts: i64::from_be_bytes(*rest.first_chunk()?).try_into().ok(),
    };
    (segment.base_offset.is_some() && encode(segment) == *slot).then_some(segment)
}

/// The content of the file after the changes of [`Inventory::revise`].
fn revised(
    bytes: &[u8],
    new_size: impl Fn(ListedSegment) -> Option<u32>,
    added: &[ListedSegment],
) -> Vec<u8> {
    let mut added: BTreeMap<_, _> = added.iter().map(|segment| (segment.base_offset, *segment)).collect();
    let revise = |slot| {
        let listed = decode(slot)?;
        added.remove(&listed.base_offset).or_else(|| {
            let size = new_size(listed)?;
            Some(ListedSegment { size, aborts: listed.aborts.filter(|_| size == listed.size), ..listed })
        })
    };
    let mut slots: Vec<_> = bytes.as_chunks().0.iter().map(revise).collect();

    let mut added = added.into_values();
    slots.iter_mut().filter(|slot| slot.is_none()).for_each(|free| *free = added.next());
    slots.extend(added.map(Some));
    slots.into_iter().flat_map(|slot| slot.map_or([0; SLOT_LEN], encode)).collect()
}

fn write(
    disk: &dyn Disk,
    dir: &Path,
    new_size: impl Fn(ListedSegment) -> Option<u32>,
    added: &[ListedSegment],
) -> io::Result<()> {
    let path = dir.join(SEGMENT_INVENTORY);
    let bytes = match disk.read(&path, FILE_LEN_MAX) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        read => read?,
    };
    disk.open(&path, OpenMode::Create)?.write_all_at(&revised(&bytes, new_size, added), 0)
}

fn sync(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    disk.open(&dir.join(SEGMENT_INVENTORY), OpenMode::Write)?.sync()
}

impl Log {
    /// Makes a new log list its segments.
    pub(crate) fn use_inventory(&mut self) {
        self.inventory.is_used = true;
    }

    /// Must precede the truncation or deletion of the segments with these base offsets.
    pub(super) fn unlist_segments(
        &mut self,
        base_offsets: impl RangeBounds<Offset>,
    ) -> Result<(), DiskError> {
        let new_size =
            |listed: ListedSegment| (!base_offsets.contains(&listed.base_offset)).then_some(listed.size);
        self.inventory.revise(&*self.disk, &self.dir, new_size, &[])
    }

    /// Leaves only what holds both before and after `cleaned` has replaced the segments up to the one at `last`.
    pub(super) fn unlist_replaced(&mut self, cleaned: ListedSegment, last: Offset) -> Result<(), DiskError> {
        let new_size = |listed: ListedSegment| match listed.base_offset {
            offset if offset == cleaned.base_offset => {
                Some(if listed.size < UNFLUSHED { listed.size.min(cleaned.size) } else { 0 })
            }
            offset if (cleaned.base_offset..=last).contains(&offset) => None,
            _ => Some(listed.size),
        };
        self.inventory.revise(&*self.disk, &self.dir, new_size, &[])
    }

    /// Lists a segment whose file is durable. The caller syncs the directory.
    pub(super) fn list_segment(&mut self, segment: ListedSegment) -> Result<(), DiskError> {
        self.inventory.revise(&*self.disk, &self.dir, |listed| Some(listed.size), &[segment])
    }

    /// Durably lists the size that a damaged segment should have. Its repair flushes it, after which recovery no longer checks it.
    pub(crate) fn list_suspect(&mut self, offset: Offset) -> Result<(), DiskError> {
        let segment = self.segment_at(offset);
        self.list_segment(ListedSegment::of(segment))?;
        sync_dir(&*self.disk, &self.dir)
    }

    /// Lists the first segment with the size 0 when it is rolled. Recovery finds the gap that a later one leaves, but would take the loss of this one for
    /// retention. A failure only leaves the next start with less evidence.
    fn list_first_segment(&mut self) {
        if !self.inventory.is_used || self.inventory.may_exist && self.segment_count() > 1 {
            return;
        }

        self.list_unflushed(ListedSegment {
            size: 0,
            aborts: None,
            ..ListedSegment::of(self.segments.first())
        });
    }

    /// Also lists each segment of a compacted log with its size, since recovery would take missing batches for compaction.
    pub(super) fn list_rolling_segment(&mut self) {
        self.list_first_segment();

        let base_offset = self.active_segment_base_offset();
        if self.inventory.is_used
            && self.config.cleanup_policy.compact
            && !self.damage.suspects.contains(&base_offset)
        {
            let active = ListedSegment::of(self.segments.active());
            self.list_unflushed(ListedSegment { size: UNFLUSHED | active.size, ..active });
        }
    }

    fn list_unflushed(&mut self, segment: ListedSegment) {
        self.inventory.may_exist = true;

        if let Err(error) = write(&*self.disk, &self.dir, |listed| Some(listed.size), &[segment]) {
            tracing::debug!(partition = %self.partition, %error, "cannot add a segment to the segment list");
        }
    }

    /// Removes the list of a closed log, and returns its segments, without an empty last one.
    pub(crate) fn take_inventory(&mut self) -> Vec<ListedSegment> {
        // A list that stays is still right.
        let _ = self.inventory.remove(&*self.disk, &self.dir);
        let count = self.segment_count() - usize::from(self.segments.active().size() == 0);
        self.oldest_segments(count)
    }

    fn oldest_segments(&self, count: usize) -> Vec<ListedSegment> {
        self.segments.as_slice()[..count].iter().map(ListedSegment::of).collect()
    }

    /// Lists the segments if the file lacks some. A failure only leaves the next start with less evidence.
    pub(crate) fn update_inventory(&mut self) -> Option<InventorySync> {
        let flushed = self.segments.floor(self.recovery_point).unwrap_or(0);
        self.use_inventory();
        if flushed == 0 && self.segment_count() > 1 {
            self.list_first_segment();
        }
        if flushed <= self.inventory.listed {
            return None;
        }

        self.inventory.may_exist = true;
        write(&*self.disk, &self.dir, |listed| Some(listed.size), &self.oldest_segments(flushed))
            .inspect_err(
                |error| tracing::debug!(partition = %self.partition, %error, "cannot write the segment list"),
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
        if let Err(error) = sync(&*self.disk, &self.dir).and_then(|()| self.disk.sync_dir(&self.dir)) {
            tracing::debug!(dir = %self.dir.display(), %error, "cannot sync the list of segments");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn segment(base_offset: i64, size: u32) -> ListedSegment {
        ListedSegment { base_offset: Offset(base_offset), size, aborts: None }
    }

    fn slots(bytes: &[u8]) -> Vec<Option<ListedSegment>> {
        bytes.as_chunks().0.iter().map(decode).collect()
    }

    #[test]
    fn entries_keep_their_slots_and_free_ones_are_reused() {
        let bytes = revised(&[], |_| None, &[segment(0, 0), segment(5, 10), segment(9, 20)]);
        let bytes = revised(&bytes, |listed| listed.size.checked_sub(1), &[]);
        assert_eq!(slots(&bytes), [None, Some(segment(5, 9)), Some(segment(9, 19))]);

        let bytes =
            revised(&bytes, |listed| Some(listed.size), &[segment(9, 30), segment(12, 1), segment(14, 2)]);
        assert_eq!(slots(&bytes), [segment(12, 1), segment(5, 9), segment(9, 30), segment(14, 2)].map(Some));
    }

    #[test]
    fn checksum_is_dropped_if_the_size_changes() {
        let listed =
            [segment(0, 7), segment(5, 10)].map(|listed| ListedSegment { aborts: Some(u32::MAX), ..listed });
        let bytes = revised(&revised(&[], |_| None, &listed), |listed| Some(listed.size.min(8)), &[]);

        assert_eq!(slots(&bytes), [listed[0], segment(5, 8)].map(Some));
    }

    #[test]
    fn corrupt_slot_leaves_the_others_valid() {
        let mut bytes = revised(&[], |_| None, &[segment(0, 7), segment(5, 10), segment(9, 20)]);
        bytes[9] ^= 1;
        bytes.pop();
        assert_eq!(slots(&bytes), [None, Some(segment(5, 10))]);
    }
}
