//! The lock of the registry's state. A comparison of schemas may hold it for seconds.

use parking_lot::{Mutex, RecursiveRwLock, RecursiveRwLockReadGuard, RecursiveRwLockWriteGuard};

/// Long reads queue behind a waiting writer, so that they cannot starve it. Brief reads do not.
pub(super) struct StateLock<T> {
    state: RecursiveRwLock<T>,
    /// Held by a writer while it waits.
    queue: Mutex<()>,
}

impl<T> StateLock<T> {
    pub(super) fn new(state: T) -> Self {
        Self { state: RecursiveRwLock::new(state), queue: Mutex::new(()) }
    }

    pub(super) fn read(&self) -> RecursiveRwLockReadGuard<'_, T> {
        let _turn = self.queue.lock();
        self.state.read()
    }

    pub(super) fn read_briefly(&self) -> RecursiveRwLockReadGuard<'_, T> {
        self.state.read()
    }

    pub(super) fn write(&self) -> RecursiveRwLockWriteGuard<'_, T> {
        let _turn = self.queue.lock();
        self.state.write()
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn only_brief_reads_pass_a_waiting_writer() {
        let lock = StateLock::new("old");
        let comparison = lock.read();

        thread::scope(|scope| {
            scope.spawn(|| *lock.write() = "new");
            while !lock.queue.is_locked() {
                thread::yield_now();
            }
            let next_comparison = scope.spawn(|| *lock.read());

            assert_eq!(*lock.read_briefly(), "old");
            drop(comparison);
            assert_eq!(next_comparison.join().unwrap(), "new");
        });
    }
}
