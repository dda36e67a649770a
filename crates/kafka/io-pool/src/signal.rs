//! Waits for signals that all connections share.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;

/// Waits for a future that is rarely ready, and polls it only when it has woken the task. Each poll of a shared signal takes a
/// lock of the signal, and a connection is polled for each of its requests.
pub async fn signalled<F: Future>(signal: F) -> F::Output {
    let mut signal = pin!(signal);
    let wakes = Arc::new(Wakes { is_woken: AtomicBool::new(true), task: Mutex::new(None) });
    let waker = Waker::from(Arc::clone(&wakes));
    let mut registered: Option<Waker> = None;

    poll_fn(|context| {
        // Before the flag is read: the signal sets it, and then wakes the task.
        if !registered.as_ref().is_some_and(|task| task.will_wake(context.waker())) {
            registered = Some(context.waker().clone());
            wakes.task.lock().clone_from(&registered);
        }
        match wakes.is_woken.load(Ordering::Acquire) && wakes.is_woken.swap(false, Ordering::AcqRel) {
            true => signal.as_mut().poll(&mut Context::from_waker(&waker)),
            false => Poll::Pending,
        }
    })
    .await
}

struct Wakes {
    is_woken: AtomicBool,
    /// It stays after a wake-up, so that most polls need no atomic operation.
    task: Mutex<Option<Waker>>,
}

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        let task = self.task.lock().clone();
        task.into_iter().for_each(Waker::wake);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::FutureExt;
    use tokio::sync::watch;

    use super::*;

    #[tokio::test]
    async fn signal_is_polled_only_when_woken() {
        let (sender, mut receiver) = watch::channel(false);
        let polls = Cell::new(0);
        let mut changed = pin!(receiver.changed());
        let mut waiting = pin!(signalled(poll_fn(|context| {
            polls.set(polls.get() + 1);
            changed.as_mut().poll(context)
        })));
        for _ in 0..3 {
            assert!(waiting.as_mut().now_or_never().is_none());
        }
        assert_eq!(polls.get(), 1);
        sender.send_replace(true);
        assert!(waiting.await.is_ok());
        assert_eq!(polls.get(), 2);
    }
}
