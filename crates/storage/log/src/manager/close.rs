//! Clean shutdown of a log directory.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_record::Timestamp;

use super::inventory::Inventory;
use super::threads::run_on;
use super::{LogHandle, LogManager, ManagerError, flush_log, lock};
use crate::clean_shutdown::CleanShutdownFile;
use crate::log::StorageError;

/// How to close a log directory.
#[derive(Debug, Clone, Copy)]
pub struct CloseOptions {
    /// The broker's epoch, -1 if it never had one. The controller checks it at the next start.
    pub broker_epoch: i64,
    /// Number of threads that close logs, at least one.
    pub threads: usize,
    /// Now.
    pub now: Timestamp,
}

impl LogManager {
    /// Flushes and closes all logs, writes the checkpoints, and marks the shutdown as clean.
    ///
    /// # Errors
    ///
    /// If anything fails. Then the next start recovers the logs. All logs are out of use in either case.
    pub fn close(mut self, options: &CloseOptions) -> Result<(), ManagerError> {
        self.check_online()?;
        let handles: Vec<_> = self.all_logs().map(|(_, handle)| Arc::clone(handle)).collect();
        let closed = close_all(&handles, options)
            .and_then(|()| self.journal.close(&|log| flush_log(log, options.now)));
        self.offline_on_storage_failure(closed)?;
        self.checkpoint_all()?;
        Inventory::remove(&*self.disk, &self.dir);
        if self.has_replicas {
            Inventory::write(&*self.disk, &self.dir, options.broker_epoch, &handles);
        }
        let file = CleanShutdownFile::new(Arc::clone(&self.disk), &self.dir);
        Ok(file.write(options.broker_epoch)?)
    }
}

/// Closes the logs with several threads. Tries all and returns one of the failures.
fn close_all(handles: &[LogHandle], options: &CloseOptions) -> Result<(), StorageError> {
    let next = AtomicUsize::new(0);
    run_on(options.threads, handles.len(), || {
        let mut result = Ok(());
        while let Some(handle) = handles.get(next.fetch_add(1, Ordering::Relaxed)) {
            let closed = lock(handle).close(options.now);
            result = result.and(closed);
        }
        result
    })
}
