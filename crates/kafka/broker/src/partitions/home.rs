//! The log of a partition and its directory. Both change when the log moves to another directory while in use.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::{ArcSwap, Guard};
use ottla_log::log::{Log, StorageError};
use ottla_log::manager::LogHandle;
use ottla_log::producer_state::AppendOrigin;

use super::Partition;
use super::directory::Directory;
use crate::io_pool::lock;

/// A log with its directory.
#[derive(Debug)]
pub(super) struct Home {
    pub(super) log: LogHandle,
    pub(super) directory: Arc<Directory>,
}

/// The current log and directory of a partition.
#[derive(Debug)]
pub(super) struct HomeCell {
    current: ArcSwap<Home>,
    /// Few logs ever move, and each load of `current` takes two atomic operations.
    has_moved: AtomicBool,
    first_directory: Arc<Directory>,
}

impl HomeCell {
    pub(super) fn new(log: LogHandle, directory: Arc<Directory>) -> Self {
        Self {
            first_directory: Arc::clone(&directory),
            has_moved: AtomicBool::new(false),
            current: ArcSwap::from_pointee(Home { log, directory }),
        }
    }

    pub(super) fn load(&self) -> Guard<Arc<Home>> {
        self.current.load()
    }

    fn has_moved(&self) -> bool {
        self.has_moved.load(Ordering::SeqCst)
    }
}

impl Partition {
    pub(super) fn home(&self) -> Arc<Home> {
        self.home.current.load_full()
    }

    /// Switches to a log in another directory. The caller holds the lock of the old log, so that no request appends to
    /// it any more.
    pub(super) fn set_home(&self, home: Home) {
        self.home.has_moved.store(true, Ordering::SeqCst);
        self.home.current.store(Arc::new(home));
        self.forget_lack_of_room();
    }

    /// Its log directory.
    pub fn directory(&self) -> Arc<Directory> {
        self.with_directory(Arc::clone)
    }

    #[inline]
    pub(super) fn with_directory<T>(&self, work: impl FnOnce(&Arc<Directory>) -> T) -> T {
        let moved = self.home.has_moved().then(|| self.home.load());
        work(moved.as_ref().map_or(&self.home.first_directory, |home| &home.directory))
    }

    /// Whether its log directory works.
    pub fn is_online(&self) -> bool {
        self.with_directory(|directory| directory.is_online())
    }

    /// Calls `work` with the locked log.
    pub fn with_log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> T {
        self.with_log_in(self.home.load(), |log, _| work(log))
    }

    /// Calls `work` with the locked log and its home. `home` was loaded before, and may be outdated.
    pub(super) fn with_log_in<T>(
        &self,
        mut home: Guard<Arc<Home>>,
        work: impl FnOnce(&mut Log, &Home) -> T,
    ) -> T {
        loop {
            let mut log = lock(&home.log);
            // The log may have moved during the wait for the lock. It cannot move while the lock is held.
            if !self.home.has_moved() || Arc::ptr_eq(&home, &self.home.load()) {
                return work(&mut log, &home);
            }
            drop(log);
            home = self.home.load();
        }
    }

    /// Whether its log directory has space for an append of this many bytes.
    pub(super) fn has_room(&self, bytes: usize, origin: AppendOrigin) -> bool {
        self.with_directory(|directory| self.has_room_in(directory, bytes, origin))
    }

    pub(super) fn has_room_in(&self, directory: &Directory, bytes: usize, origin: AppendOrigin) -> bool {
        directory.has_room(bytes, origin) || self.is_segment_list() && directory.has_room_for_list(bytes)
    }

    /// Reports a failure to its log directory.
    pub(super) fn report_failure(&self, error: &StorageError) {
        self.with_directory(|directory| directory.report_failure(error));
    }
}
