//! Stops the messages of a connection once one of them must be repeated.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Shared by a connection and its queued messages. The client repeats a failed message on its next connection, so a later one that
/// was stored meanwhile would have overtaken it.
#[derive(Clone, Default)]
pub(super) struct WriteFence(Arc<AtomicBool>);

impl WriteFence {
    /// No further message of the connection may be stored.
    pub(super) fn close(&self) {
        self.0.store(true, Ordering::Release);
    }

    pub(super) fn is_closed(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}
