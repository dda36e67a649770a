//! Makes records durable for `flush.messages`: through the journal of their log directory if it takes them, else by a sync of each log.

use std::any::Any;
use std::sync::{Arc, mpsc};
use std::{io, slice};

use ottla_log::error::DiskError;
use ottla_log::log::StorageError;
use ottla_record::{Offset, Timestamp};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

use super::Partition;
use super::directory::Directory;
use crate::io_pool::announce_wait;

/// The partitions that wait for the next commit of a journal. One thread commits, as long as there are any.
#[derive(Debug, Default)]
pub(super) struct CommitQueue(Mutex<Waiting>);

#[derive(Debug, Default)]
struct Waiting {
    partitions: Vec<Arc<Partition>>,
    /// Senders of channels, which are dropped after the commit.
    requests: Vec<Box<dyn Any + Send>>,
    has_committer: bool,
}

/// The thread that commits. If it never runs or panics, the requests flush their logs themselves.
struct Committer(Option<Arc<Directory>>);

impl Committer {
    fn run(mut self) {
        while let Some(directory) = &self.0 {
            let mut waiting = directory.commits.0.lock();
            let has_committer = !waiting.requests.is_empty();
            let taken = std::mem::replace(&mut *waiting, Waiting { has_committer, ..Waiting::default() });
            drop(waiting);
            if !has_committer {
                self.0 = None;
                return;
            }
            commit(directory, &taken.partitions);
        }
    }
}

impl Drop for Committer {
    fn drop(&mut self) {
        if let Some(directory) = &self.0 {
            *directory.commits.0.lock() = Waiting::default();
        }
    }
}

/// Ends after a commit that has tried these partitions.
fn enqueue(directory: Arc<Directory>, partitions: Vec<Arc<Partition>>) -> oneshot::Receiver<()> {
    let (request, committed) = oneshot::channel();
    let mut waiting = directory.commits.0.lock();
    waiting.partitions.extend(partitions);
    waiting.requests.push(Box::new(request));
    let has_committer = std::mem::replace(&mut waiting.has_committer, true);
    drop(waiting);
    if !has_committer {
        let committer = Committer(Some(directory));
        spawn_blocking(move || committer.run());
    }
    committed
}

/// Also makes the records visible, since the request that has asked may be gone.
fn commit(directory: &Directory, partitions: &[Arc<Partition>]) {
    let Some(first) = partitions.first() else { return };
    let homes = partitions.iter().map(|partition| partition.home());
    // A log that has moved meanwhile does not belong in this journal.
    let homes: Vec<_> = homes.filter(|home| std::ptr::eq(&*home.directory, directory)).collect();
    first.watch_append(|| directory.commit(homes.iter().map(|home| &home.log)));
    partitions.iter().for_each(|partition| partition.update_high_watermark());
}

/// Flushes each partition up to its offset, all at once, and makes records visible that had to wait for that. The results have the order
/// of the partitions.
pub async fn flush_all(wanted: &[(Arc<Partition>, Offset)], now: Timestamp) -> Vec<Result<(), StorageError>> {
    let mut by_directory: Vec<(Arc<Directory>, Vec<Arc<Partition>>)> = Vec::new();
    for (partition, _) in wanted {
        let Some(directory) = partition.directory_with_journal() else { continue };
        match by_directory.iter_mut().find(|(other, _)| Arc::ptr_eq(other, &directory)) {
            Some((_, partitions)) => partitions.push(Arc::clone(partition)),
            None => by_directory.push((directory, vec![Arc::clone(partition)])),
        }
    }
    let commits: Vec<_> =
        by_directory.into_iter().map(|(directory, partitions)| enqueue(directory, partitions)).collect();
    for committed in commits {
        let _ = committed.await;
    }
    let start_sync = |(partition, up_to): &(Arc<Partition>, Offset)| {
        if partition.is_durable(*up_to) {
            // The thread that has flushed the records may not have come to that yet.
            if partition.high_watermark() < *up_to && partition.is_alone_in_sync() {
                partition.update_high_watermark();
            }
            return None;
        }
        let (partition, up_to) = (Arc::clone(partition), *up_to);
        Some(spawn_blocking(move || partition.sync_segments(up_to, now)))
    };
    let syncs: Vec<_> = wanted.iter().map(start_sync).collect();
    let mut results = Vec::with_capacity(wanted.len());
    for (sync, (partition, _)) in syncs.into_iter().zip(wanted) {
        results.push(match sync {
            None => Ok(()),
            Some(sync) => sync.await.unwrap_or_else(|error| {
                let path = partition.directory().path().to_owned();
                Err(DiskError { action: "sync a log in", path, source: io::Error::other(error) }.into())
            }),
        });
    }
    results
}

impl Partition {
    /// As [`flush_all`] for one partition, but blocks for as long as the disk takes.
    pub fn flush(self: &Arc<Self>, up_to: Offset, now: Timestamp) -> Result<(), StorageError> {
        if let Some(directory) = self.directory_with_journal() {
            announce_wait();
            let mut waiting = directory.commits.0.lock();
            if waiting.has_committer {
                let (request, committed) = mpsc::channel::<()>();
                waiting.partitions.push(Arc::clone(self));
                waiting.requests.push(Box::new(request));
                drop(waiting);
                let _ = committed.recv();
            } else {
                // This thread has other work, so it must not become the committer of all.
                drop(waiting);
                commit(&directory, slice::from_ref(self));
            }
        }
        self.sync_segments(up_to, now)
    }

    /// Counts a flush. Returns the log's directory if its journal may take that.
    fn directory_with_journal(&self) -> Option<Arc<Directory>> {
        // Tools read the list of remote segments from the files of a stopped node.
        if self.is_segment_list() {
            return None;
        }
        Some(self.directory())
            .filter(|directory| directory.journal().is_some_and(|journal| journal.note_demand(1)))
    }

    /// Whether `flush.messages` records are not durable.
    pub(super) fn must_flush(&self) -> bool {
        self.with_log(|log| log.high_watermark_max().offset < log.log_end_offset())
    }

    fn is_durable(&self, up_to: Offset) -> bool {
        self.with_log(|log| log.durable_point()) >= up_to
    }

    /// Concurrent callers share one sync.
    pub(super) fn sync_segments(&self, up_to: Offset, now: Timestamp) -> Result<(), StorageError> {
        let _one_at_a_time = self.flushing.lock();
        while !self.is_durable(up_to) {
            let home = self.home();
            let flushed = self.watch_append(|| home.directory.flush(&home.log, now));
            // If the log has moved meanwhile, the new one is not flushed yet.
            if Arc::ptr_eq(&home, &self.home.load()) {
                flushed.inspect_err(|error| home.directory.report_failure(error))?;
                break;
            }
        }
        self.update_high_watermark();
        Ok(())
    }
}
