//! Finds the copies of records by reading disks, tiers and backups, without the product's help.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::client::records_in;
use super::terminal::read_text;
use super::verdict::Record;

/// What a damaged manifest is overwritten with.
pub(super) const DAMAGE: &[u8] = b"damaged";

/// The records in segments, also in those that a node has put aside.
pub(super) fn on_disk(dir: &Path) -> BTreeSet<Record> {
    records(dir, is_segment)
}

/// The records of the remote segments whose copy is complete.
pub(super) fn in_tiers(dir: &Path) -> BTreeSet<Record> {
    records(dir, |file| is_segment(file) && file.with_extension("rsm-manifest").exists())
}

/// The records of the runs that have a whole manifest.
pub(super) fn in_backup(dir: &Path) -> BTreeSet<Record> {
    records(&dir.join("data"), |chunk| {
        let run = chunk.parent().and_then(Path::file_name).unwrap_or_default();
        fs::read(dir.join("runs").join(run)).is_ok_and(|manifest| manifest != DAMAGE)
    })
}

/// Whether the metadata log on a disk has the name of the topic.
pub(super) fn knows_topic(disk: &Path, topic: &str) -> bool {
    let is_metadata = |file: &Path| is_segment(file) && file.to_string_lossy().contains("__cluster_metadata");
    files(disk).iter().any(|file| is_metadata(file) && read_text(file).contains(topic))
}

fn is_segment(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "log")
}

fn records(dir: &Path, counts: impl Fn(&Path) -> bool) -> BTreeSet<Record> {
    let counted = files(dir).into_iter().filter(|file| counts(file));
    counted.flat_map(|file| records_in(&fs::read(file).unwrap_or_default())).collect()
}

/// Nodes delete files and directories meanwhile, so one that is gone is no error.
fn files(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}
