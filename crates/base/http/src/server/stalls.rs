//! Closes connections whose clients have stopped reading, but only while other clients wait for the memory that they hold.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};

use tokio::time::{Sleep, sleep};

/// Tells whether clients wait for memory.
#[derive(Clone)]
pub struct MemoryPressure(pub Arc<dyn Fn() -> bool + Send + Sync>);

impl MemoryPressure {
    /// How long a client may read nothing meanwhile.
    pub const STALL_MAX: Duration = Duration::from_secs(10);
}

impl fmt::Debug for MemoryPressure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryPressure").finish_non_exhaustive()
    }
}

/// Watches the writes of one connection.
pub(super) struct StallWatch {
    pressure: Option<MemoryPressure>,
    /// Runs while a write is blocked.
    timer: Option<Pin<Box<Sleep>>>,
}

impl StallWatch {
    pub(super) const fn new(pressure: Option<MemoryPressure>) -> Self {
        Self { pressure, timer: None }
    }

    /// Returns the result of a write, or an error if the connection must end.
    ///
    /// A write of one byte never ends it. That is how a server ends a response which counts as delivered, and it holds no memory.
    pub(super) fn check(
        &mut self,
        context: &mut Context<'_>,
        bytes: usize,
        written: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let Some(pressure) = self.pressure.as_ref().filter(|_| written.is_pending() && bytes > 1) else {
            self.timer = None;
            return written;
        };

        let timer = self.timer.get_or_insert_with(|| Box::pin(sleep(MemoryPressure::STALL_MAX)));
        while timer.as_mut().poll(context).is_ready() {
            if pressure.0() {
                tracing::warn!(
                    "closed the connection of a client that has stopped reading, since others wait for memory; see ottla.memory"
                );
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            timer.set(sleep(MemoryPressure::STALL_MAX));
        }
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn blocked_write_fails_only_under_pressure() {
        for (is_short, bytes, fails) in [(false, 9, false), (true, 9, true), (true, 1, false)] {
            let mut watch = StallWatch::new(Some(MemoryPressure(Arc::new(move || is_short))));
            let mut write = poll_fn(|context| watch.check(context, bytes, Poll::Pending));
            assert!(timeout(MemoryPressure::STALL_MAX / 2, &mut write).await.is_err());
            assert_eq!(timeout(MemoryPressure::STALL_MAX * 9, write).await.is_ok(), fails);
        }
    }
}
