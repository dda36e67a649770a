//! The result of an operation that continues after its call has timed out.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use tokio::sync::Notify;

use super::error::TransactionError;

/// The result of an operation, for the calls that wait for it.
#[derive(Debug, Default)]
pub(in crate::producer) struct Completion {
    result: OnceLock<Result<(), TransactionError>>,
    done: Notify,
    /// Whether a call has returned the result.
    is_reported: AtomicBool,
}

impl Completion {
    pub(super) fn new() -> Arc<Self> {
        Arc::default()
    }

    /// Sets the result, unless there is one.
    pub(super) fn complete(&self, result: Result<(), TransactionError>) {
        let _ = self.result.set(result);
        self.done.notify_waiters();
    }

    pub(super) fn is_reported(&self) -> bool {
        self.is_reported.load(Ordering::Relaxed)
    }

    #[cfg(test)]
    pub(super) fn result(&self) -> Option<&Result<(), TransactionError>> {
        self.result.get()
    }

    pub(super) async fn wait(&self) -> Result<(), TransactionError> {
        loop {
            let done = self.done.notified();
            if let Some(result) = self.result.get() {
                self.is_reported.store(true, Ordering::Relaxed);
                return result.clone();
            }
            done.await;
        }
    }
}
