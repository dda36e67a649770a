//! A log that is shared by threads.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::Log;

/// One log with its lock, which is only held for short operations.
pub type LogHandle = Arc<Mutex<Log>>;

/// Locks the log. A poisoned lock is ignored: the panic was reported where it happened, and the log checks its own
/// state before it writes.
pub fn lock(handle: &LogHandle) -> MutexGuard<'_, Log> {
    handle.lock().unwrap_or_else(PoisonError::into_inner)
}
