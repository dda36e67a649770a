//! Retries within the time limit of an operation.

use tokio::time::{Instant, sleep_until};

use crate::client::Client;
use crate::net::Backoff;

/// The rounds of an operation that sends requests to several nodes at once.
#[derive(Debug)]
pub(super) struct Rounds {
    backoff: Backoff,
    retries: u32,
    deadline: Instant,
    done: u32,
}

impl Rounds {
    pub(super) fn new(client: &Client, deadline: Instant) -> Self {
        let config = client.config();
        let backoff = Backoff::new(config.retry_backoff, config.retry_backoff_max);
        Self { backoff, retries: config.retries, deadline, done: 0 }
    }

    /// Waits for the backoff; returns false if the time limit is reached.
    pub(super) async fn wait(&mut self) -> bool {
        self.done = self.done.saturating_add(1);
        let due = Instant::now() + self.backoff.jittered(self.done);
        if due >= self.deadline || self.done > self.retries {
            return false;
        }
        sleep_until(due).await;
        true
    }
}
