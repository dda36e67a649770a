//! Empties, copies and lists directories.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;

use crate::command::run;

/// Makes `dir` an empty directory.
pub fn renew(dir: &Path) -> anyhow::Result<()> {
    if dir.exists() {
        fs::remove_dir_all(dir).with_context(|| format!("cannot remove {}", dir.display()))?;
    }
    fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))
}

/// Copies a directory to `to`, replacing it, with holes and times of its files.
pub fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    if to.exists() {
        fs::remove_dir_all(to).with_context(|| format!("cannot remove {}", to.display()))?;
    }
    run(Command::new("cp").args(["-a", "--sparse=always"]).arg(from).arg(to))
}

/// The free space on the volume of a directory, in MiB.
pub fn free_mib(dir: &Path) -> anyhow::Result<u64> {
    let said =
        Command::new("df").args(["-m", "--output=avail"]).arg(dir).output().context("cannot start df")?;
    let said = String::from_utf8_lossy(&said.stdout);
    said.lines().nth(1).and_then(|line| line.trim().parse().ok()).with_context(|| format!("df says {said}"))
}

/// How many lines of a log are shown in an error; a Java stack trace has about as many.
const LINES: usize = 40;

/// The path and the end of a log, for errors: the log itself may be gone when the error is read.
pub fn see(log: &Path) -> String {
    let text = fs::read(log).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let lines: Vec<&str> = text.lines().collect();
    let end = &lines[lines.len().saturating_sub(LINES)..];
    format!("see {}, which ends with:\n{}", log.display(), end.join("\n"))
}

/// The files of a directory and its subdirectories, sorted.
pub fn files(dir: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).with_context(|| format!("cannot list {}", dir.display()))? {
        let path = entry?.path();
        if path.is_dir() {
            files.extend(self::files(&path)?);
        } else {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

/// The bytes of all segments of a partition in the log directory `data`.
pub fn log_of(data: &Path, topic: &str, partition: u32) -> anyhow::Result<Vec<u8>> {
    let mut log = Vec::new();
    for segment in segments_of(data, topic, partition)? {
        log.extend(fs::read(segment)?);
    }
    Ok(log)
}

/// The files of these segments, oldest first.
pub fn segments_of(data: &Path, topic: &str, partition: u32) -> anyhow::Result<Vec<PathBuf>> {
    let mut segments = files(&data.join(format!("{topic}-{partition}")))?;
    segments.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    Ok(segments)
}
