//! The journal of a log directory.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use ottla_io::Disk;
use ottla_io::sim::{SimClock, SimDisk};
use ottla_log::manager::{LogManager, ManagerOptions};
use ottla_log::paths::JOURNAL;
use ottla_record::{Timestamp, crc32c};

use crate::Target;

/// The input is a journal, and then the body of one entry with a right checksum. The directory must open, without the journal.
pub(super) const TARGET: Target = Target::new("journal", run, seeds);

fn run(input: &[u8]) {
    replay(input);
    let mut entry = [&(input.len() as u32).to_be_bytes()[..], &crc32c(input).to_be_bytes(), input].concat();
    entry.resize(2 * entry.len(), 0);
    replay(&entry);
}

fn replay(journal: &[u8]) {
    let (disk, dir) = (SimDisk::new(0, &SimClock::new(0)), Path::new("/d"));
    disk.create_dir_all(&dir.join("t-0")).expect("an empty disk takes a directory");
    for (name, bytes) in [
        ("t-0/00000000000000000000.log", &[][..]),
        ("t-0/09100000000000000000.snapshot.deleted", &[]),
        (JOURNAL, journal),
    ] {
        disk.replace(&dir.join(name), bytes).expect("an empty disk takes files");
    }
    let options = ManagerOptions {
        default_config: Arc::default(),
        topic_configs: BTreeMap::new(),
        threads: 1,
        now: Timestamp(0),
        progress: &|_| {},
    };
    LogManager::open(Arc::new(disk.clone()), dir, &options)
        .expect("no journal keeps a directory from opening");
    assert!(!disk.exists(&dir.join(JOURNAL)).expect("the disk is sound"));
}

/// Token, base offset and position are 0.
fn seeds() -> Vec<Vec<u8>> {
    vec![Vec::new(), [&[0; 21][..], b"\x03t-0no batch"].concat()]
}
