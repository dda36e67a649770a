//! The file of a journal while it is written.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_io::{Disk, DiskFile, OpenMode};

use super::entry::{self, OVERHEAD_MAX};
use crate::error::DiskError;
use crate::log::{LogHandle, lock};
use crate::paths::{JOURNAL, JOURNAL_TOKENS, TopicPartition};

/// To write more bytes twice takes longer than a sync of their own.
const TAIL_BYTES_MAX: u32 = 256 << 10;

/// The limit of one commit, and so of the buffer.
const COMMIT_BYTES_MAX: u32 = 4 << 20;

/// Larger writes would make the kernel keep the file in larger pieces, which each commit then has to look through.
const ZEROS: [u8; 16 << 10] = [0; 16 << 10];

type Logs = BTreeMap<TopicPartition, LogHandle>;

#[derive(Debug)]
pub(super) struct Ring {
    path: PathBuf,
    file: Arc<dyn DiskFile>,
    half_bytes: u32,
    /// Where the half begins that takes entries.
    half_start: u32,
    /// Its used bytes.
    used: u32,
    /// The logs with entries in it.
    newer: Logs,
    /// The logs with entries in the other half, until they are flushed.
    older: Logs,
    /// All partitions that ever had entries.
    partitions: BTreeSet<TopicPartition>,
    last_token: u64,
    buffer: Vec<u8>,
}

impl Ring {
    /// Writes the whole file, so that later syncs have no metadata to store.
    pub(super) fn create(disk: &dyn Disk, dir: &Path, bytes: u32, unique: u128) -> Result<Self, DiskError> {
        let path = dir.join(JOURNAL);
        let create = || {
            let file = disk.open(&path, OpenMode::Truncate)?;
            for start in (0..bytes).step_by(ZEROS.len()) {
                file.write_all_at(&ZEROS[..ZEROS.len().min((bytes - start) as usize)], start.into())?;
            }
            file.sync()?;
            disk.sync_dir(dir).map(|()| file)
        };
        let file = create().map_err(|source| DiskError { action: "create", path: path.clone(), source })?;
        Ok(Self {
            path,
            file,
            half_bytes: bytes / 2,
            half_start: 0,
            used: 0,
            newer: Logs::new(),
            older: Logs::new(),
            partitions: BTreeSet::new(),
            last_token: (unique % u128::from(JOURNAL_TOKENS)) as u64,
            buffer: Vec::new(),
        })
    }

    /// Stores the tails that fit. After an error, later entries would not be found.
    pub(super) fn commit<'a>(
        &mut self,
        logs: impl IntoIterator<Item = &'a LogHandle>,
    ) -> Result<(), DiskError> {
        let room = if self.older.is_empty() { self.half_bytes } else { self.half_bytes - self.used };
        let room = room.min(COMMIT_BYTES_MAX);
        let (mut taken, mut seen) = (Vec::new(), BTreeSet::new());
        self.buffer.clear();
        for handle in logs.into_iter().filter(|handle| seen.insert(Arc::as_ptr(handle))) {
            let bytes_max = room.saturating_sub(self.buffer.len() as u32 + OVERHEAD_MAX).min(TAIL_BYTES_MAX);
            let mut log = lock(handle);
            let new_token = || {
                self.last_token = (self.last_token + 1) % JOURNAL_TOKENS;
                self.last_token
            };
            let Some(tail) = log.tail_for_journal(bytes_max, new_token) else { continue };
            let partition = log.partition().clone();
            drop(log);
            // If the log is truncated meanwhile, the token no longer counts.
            if entry::encode(&mut self.buffer, &partition, &tail).is_ok() {
                taken.push((partition, handle, tail));
            }
        }
        if taken.is_empty() {
            return Ok(());
        }
        if self.used + self.buffer.len() as u32 > self.half_bytes {
            self.older = std::mem::take(&mut self.newer);
            (self.half_start, self.used) = (self.half_bytes - self.half_start, 0);
        }
        for (partition, handle, _) in &taken {
            if self.newer.get(partition).is_none_or(|known| !Arc::ptr_eq(known, handle)) {
                self.newer.insert(partition.clone(), Arc::clone(handle));
                self.partitions.insert(partition.clone());
            }
        }
        let failed = |action, source| DiskError { action, path: self.path.clone(), source };
        let position = self.half_start + self.used;
        self.file.write_all_at(&self.buffer, position.into()).map_err(|source| failed("write", source))?;
        self.file.sync().map_err(|source| failed("sync", source))?;
        self.used += self.buffer.len() as u32;
        taken.iter().for_each(|(_, handle, tail)| lock(handle).complete_journal(tail));
        Ok(())
    }

    pub(super) fn logs_of_older_half(&self) -> Vec<LogHandle> {
        self.older.values().cloned().collect()
    }

    /// Its logs must have been flushed.
    pub(super) fn free_older_half(&mut self) {
        self.older.clear();
    }

    /// The logs that may depend on the file.
    pub(super) fn logs(&self) -> Vec<LogHandle> {
        self.older.values().chain(self.newer.values()).cloned().collect()
    }

    pub(super) fn may_have(&self, partition: &TopicPartition) -> bool {
        self.partitions.contains(partition)
    }
}
