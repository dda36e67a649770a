//! Lets the queries of a mirror wait for its promotion. They share one request, since its answer lists all mirrored partitions.

use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

/// How the error of such a query begins.
pub(super) const AFTER_PROMOTION: &str = "the query runs only after the promotion of the mirror";

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct Promotion {
    /// When the command topic was last found to be mirrored.
    confirmed: Mutex<Option<Instant>>,
}

impl Promotion {
    /// Waits for at least one interval, and until `is_mirrored` returns `false`.
    pub(super) async fn wait<F: Future<Output = bool>>(&self, is_mirrored: impl Fn() -> F) {
        loop {
            sleep(CHECK_INTERVAL).await;

            let mut confirmed = self.confirmed.lock().await;
            if confirmed.is_none_or(|time| time.elapsed() >= CHECK_INTERVAL) {
                if !is_mirrored().await {
                    return;
                }
                *confirmed = Some(Instant::now());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;

    use futures_util::future::join_all;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn waiting_runners_share_their_requests() {
        let promotion = Promotion::default();
        let promoted = Instant::now() + 10 * CHECK_INTERVAL;
        let early_requests = Cell::new(0);
        let is_mirrored = || {
            let is_mirrored = Instant::now() < promoted;
            early_requests.set(early_requests.get() + u32::from(is_mirrored));
            ready(is_mirrored)
        };

        join_all((0..100).map(|_| promotion.wait(is_mirrored))).await;

        assert_eq!(early_requests.get(), 9);
        assert_eq!(Instant::now(), promoted);
    }
}
