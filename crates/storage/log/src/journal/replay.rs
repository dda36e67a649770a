//! Restores the segments from the journal that a crash has left.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use ottla_io::{Disk, OpenMode};

use super::entry::{self, Entry};
use crate::error::DiskError;
use crate::paths::{FileKind, FileName, JOURNAL, journal_mark};
use crate::place::Place;

/// No release writes a longer journal.
const FILE_LEN_MAX: u64 = 1 << 30;

/// Writes all entries that still count to their segments, syncs these, and removes the journal. Returns the number of segments.
///
/// It writes also the bytes that a segment seems to have: after a failed sync, only the kernel may have them. The caller must hold the
/// directory's lock, and no log may be open.
///
/// # Errors
///
/// If the disk fails. Then the journal stays.
pub fn replay(disk: &Arc<dyn Disk>, dir: &Path) -> Result<usize, DiskError> {
    let path = dir.join(JOURNAL);
    let exists = |path: &Path| {
        disk.exists(path).map_err(|source| DiskError { action: "look for", path: path.into(), source })
    };
    if !exists(&path)? {
        return Ok(0);
    }
    let bytes =
        disk.read(&path, FILE_LEN_MAX).map_err(|source| DiskError { action: "read", path, source })?;
    let (first, second) = bytes.split_at(bytes.len() / 2);
    let mut segments = BTreeMap::<_, Vec<Entry<'_>>>::new();
    for mut half in [first, second] {
        while let Some(entry) = entry::decode(&mut half) {
            let segment = (entry.dir_name, entry.token, entry.start.segment_base_offset);
            segments.entry(segment).or_default().push(entry);
        }
    }
    let mut restored = 0;
    for ((dir_name, token, base_offset), mut entries) in segments {
        let log_dir = dir.join(dir_name);
        let name = FileName::live(base_offset, FileKind::Log);
        // Retention may have deleted the segment.
        if !exists(&journal_mark(token).in_dir(&log_dir))? || !exists(&name.in_dir(&log_dir))? {
            continue;
        }
        let place = Place::new(Arc::clone(disk), log_dir.into(), name);
        let file = place.open(OpenMode::Write)?;
        entries.sort_by_key(|entry| entry.start.position);
        let mut len = file.len().map_err(|source| place.failed("read", source))?;
        for Entry { bytes, start, .. } in entries {
            // Only a damaged disk lacks the bytes before an entry. Recovery ends the log there.
            if u64::from(start.position) > len {
                break;
            }
            len = len.max(u64::from(start.position) + bytes.len() as u64);
            file.write_all_at(bytes, start.position.into())
                .map_err(|source| place.failed("write", source))?;
        }
        file.sync().map_err(|source| {
            place.note_failed_sync();
            place.failed("sync", source)
        })?;
        restored += 1;
    }
    super::remove(&**disk, dir)?;
    Ok(restored)
}
