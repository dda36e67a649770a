//! The file `ottla-segments`, which lists the segments of a log directory at a clean shutdown.
//!
//! It replaces the list in each log's directory, so that those have only the files of Apache Kafka while the node is stopped.
//!
//! The first line is the broker epoch. The list applies only if the clean shutdown file has the same one; otherwise Apache Kafka or an
//! earlier release has used the directory since. After an interrupted start, only its checksums apply, for which an outdated one merely
//! has an index rebuilt.
//!
//! Each further line has the directory of a log, and `BASE_OFFSET:BYTES` for each of its
//! segments but an empty last one, separated by spaces. A segment with aborted transactions adds `:` and the checksum of their index.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use ottla_io::Disk;
use ottla_record::Offset;

use super::{LogHandle, lock};
use crate::clean_shutdown::Shutdown;
use crate::log::ListedSegment;
use crate::paths::{CLOSED_SEGMENTS, LOADING_SEGMENTS};

/// Room for about ten million segments.
const FILE_LEN_MAX: u64 = 256 << 20;

/// The segments, by the name of a log's directory.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Inventory(BTreeMap<String, Vec<ListedSegment>>);

impl Inventory {
    /// Lists the segments of closed logs. A failure does not prevent the clean shutdown.
    pub(super) fn write(disk: &dyn Disk, dir: &Path, broker_epoch: i64, logs: &[LogHandle]) {
        let mut lines = String::new();
        for mut log in logs.iter().map(lock).filter(|log| log.segment_count() > 1 || log.size() > 0) {
            lines.push_str(name_of(log.dir()));
            for ListedSegment { base_offset, size, aborts } in log.take_inventory() {
                let _ = write!(lines, " {base_offset}:{size}");
                if let Some(checksum @ 1..) = aborts {
                    let _ = write!(lines, ":{checksum}");
                }
            }
            lines.push('\n');
        }
        if lines.is_empty() {
            return;
        }

        let text = format!("{broker_epoch}\n{lines}");
        if let Err(error) = disk.write_atomically(&dir.join(CLOSED_SEGMENTS), text.as_bytes()) {
            tracing::warn!(dir = %dir.display(), %error, "cannot write the segment list; the next start may not detect a missing segment");
        }
    }

    /// Reads and renames the file. The result is empty unless the file belongs to this shutdown, or to an interrupted start.
    pub(super) fn take(disk: &dyn Disk, dir: &Path, shutdown: Shutdown) -> Self {
        let path = dir.join(CLOSED_SEGMENTS);
        let loading = dir.join(LOADING_SEGMENTS);
        let mut bytes = disk.read(&path, FILE_LEN_MAX);
        if bytes.is_ok() {
            // A file that stays has an outdated broker epoch at the next start.
            let _ = disk.rename(&path, &loading);
        } else if shutdown == Shutdown::Unclean {
            bytes = disk.read(&loading, FILE_LEN_MAX);
        }
        Self::parse(&String::from_utf8_lossy(&bytes.unwrap_or_default()), shutdown).unwrap_or_default()
    }

    /// Removes the renamed file, once the logs have their own lists again.
    pub(super) fn remove(disk: &dyn Disk, dir: &Path) {
        let path = dir.join(LOADING_SEGMENTS);
        if disk.exists(&path).unwrap_or(false) {
            let _ = disk.remove_file(&path);
        }
    }

    fn parse(text: &str, shutdown: Shutdown) -> Option<Self> {
        let mut lines = text.lines();
        let broker_epoch = Some(lines.next()?.parse().ok()?);
        if shutdown != Shutdown::Unclean && shutdown != (Shutdown::Clean { broker_epoch }) {
            return None;
        }

        let segment = |word: &str| {
            let mut fields = word.splitn(3, ':');
            Some(ListedSegment {
                base_offset: Offset(fields.next()?.parse().ok()?),
                size: fields.next()?.parse().ok()?,
                aborts: Some(fields.next().unwrap_or("0").parse().ok()?),
            })
        };
        let log = |line: &str| {
            let (name, segments) = line.split_once(' ')?;
            Some((name.to_owned(), segments.split(' ').map(segment).collect::<Option<_>>()?))
        };
        lines.map(log).collect::<Option<_>>().map(Self)
    }

    /// The segments of the log with this directory.
    pub(super) fn of(&self, dir: &Path) -> &[ListedSegment] {
        self.0.get(name_of(dir)).map_or(&[], Vec::as_slice)
    }
}

fn name_of(dir: &Path) -> &str {
    dir.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "7\norders-0 0:100 5:90:1234\n";

    fn clean(broker_epoch: i64) -> Shutdown {
        Shutdown::Clean { broker_epoch: Some(broker_epoch) }
    }

    #[test]
    fn inventory_applies_only_to_its_own_shutdown() {
        let segments = vec![
            ListedSegment { base_offset: Offset(0), size: 100, aborts: Some(0) },
            ListedSegment { base_offset: Offset(5), size: 90, aborts: Some(1234) },
        ];

        assert_eq!(
            Inventory::parse(TEXT, clean(7)),
            Some(Inventory([("orders-0".to_owned(), segments)].into()))
        );
        assert_eq!(Inventory::parse(TEXT, clean(8)), None);
    }

    #[test]
    fn malformed_inventory_is_ignored() {
        for text in ["", "x\n", "7\norders-0\n", "7\norders-0 0:\n", "7\norders-0 0:-1\n"] {
            assert_eq!(Inventory::parse(text, clean(7)), None, "{text:?}");
        }
    }
}
