//! Reads and damages the files of a replica.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use anyhow::bail;
use ottla_record::HEADER_SIZE;

use super::plan::{Damage, Kind, Segment};
use super::scan::{Scan, ValidBatch};

const BLOCK_BYTES: usize = 4096;

/// The directory of a topic's only partition.
pub(super) fn partition_dir(data: &Path, topic: &str) -> PathBuf {
    data.join(format!("{topic}-0"))
}

pub(super) fn scan(data: &Path, topic: &str) -> Scan {
    // A running node may replace a segment after it was listed.
    Scan::of(logs(&partition_dir(data, topic)).filter_map(|log| fs::read(log).ok()))
}

/// Damages a segment of the partition in `dir`, and describes the place.
pub(super) fn damage_segment(dir: &Path, damage: Damage, last_offset: i64) -> anyhow::Result<String> {
    let mut segments = Vec::new();
    for log in logs(dir) {
        let batches = Scan::of([fs::read(&log)?]).batches;
        if !batches.is_empty() {
            segments.push((log, batches));
        }
    }
    let Some(last) = segments.len().checked_sub(1) else {
        return Ok("the outage has left no batch to damage".to_owned());
    };

    let is_target = |batch: &ValidBatch| *batch.offsets.end() >= last_offset * damage.percent / 100;
    let mut index = segments.iter().position(|(_, batches)| batches.iter().any(is_target)).unwrap_or(last);
    if let Kind::RemoveLog(segment) | Kind::RemoveSegment(segment) = damage.kind {
        index = match segment {
            Segment::First => 0,
            Segment::Middle => index.max(1).min(last.saturating_sub(1)),
            Segment::Last => last,
        };
    }

    let (log, batches) = &segments[index];
    let batch = &batches[batches.iter().position(is_target).unwrap_or(batches.len() - 1)];
    let change = change_segment(log, batch, damage)?;
    Ok(format!("{} (segment {} of {}): {change}", log.display(), index + 1, segments.len()))
}

/// Writes in place, since a running node has the file open.
fn change_segment(log: &Path, batch: &ValidBatch, damage: Damage) -> anyhow::Result<String> {
    let file = File::options().write(true).open(log)?;
    let span = if damage.kind == Kind::FlipHeaderBit { HEADER_SIZE } else { batch.bytes.len() };
    let byte = damage.bit / 8 % span;
    let position = batch.position + byte;

    match damage.kind {
        Kind::FlipBit | Kind::FlipHeaderBit => {
            let bit = damage.bit % 8;
            file.write_all_at(&[batch.bytes[byte] ^ (1 << bit)], position as u64)?;
            Ok(format!("flipped bit {bit} in byte {byte} of the batch {:?}", batch.offsets))
        }
        Kind::ZeroBlock => {
            let start = position - position % BLOCK_BYTES;
            let length = BLOCK_BYTES.min(usize::try_from(file.metadata()?.len())? - start);
            file.write_all_at(&vec![0; length], start as u64)?;
            Ok(format!("zeroed {length} bytes from {start}, around the batch {:?}", batch.offsets))
        }
        Kind::ShortenInBatch | Kind::ShortenBeforeBatch => {
            let length = if damage.kind == Kind::ShortenInBatch { position } else { batch.position };
            file.set_len(length as u64)?;
            Ok(format!("shortened to {length} bytes, at the batch {:?}", batch.offsets))
        }
        Kind::RemoveLog(_) => {
            fs::remove_file(log)?;
            Ok("removed".to_owned())
        }
        Kind::RemoveSegment(_) => {
            let siblings = log.parent().into_iter().flat_map(entries);
            siblings.filter(|path| path.file_stem() == log.file_stem()).try_for_each(fs::remove_file)?;
            Ok("removed with all files of the segment".to_owned())
        }
        Kind::RestorePartition | Kind::RestoreDirectory => bail!("a restore does not apply to one segment"),
    }
}

/// The `.log` files, oldest first, without those in quarantine.
fn logs(dir: &Path) -> impl Iterator<Item = PathBuf> {
    entries(dir).into_iter().filter(|path| path.extension().is_some_and(|extension| extension == "log"))
}

/// A power cut can remove the whole directory, which then counts as empty.
fn entries(dir: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> =
        fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    paths.sort();
    paths
}
