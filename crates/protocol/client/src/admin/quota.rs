//! Retries of changes that a quota throttles (KIP-599).

use std::collections::BTreeSet;

use ottla_wire::ErrorCode;
use tokio::time::{Duration, Instant, sleep_until};

use super::{Admin, Results};
use crate::client::CallOptions;
use crate::error::ClientError;

/// The rounds of an operation on several resources. Those that the controller refuses because the quota is exhausted are
/// requested again.
///
/// The connection itself waits for the throttle time of the last response before it sends the next request.
pub(super) struct Rounds<K, V> {
    /// Resources without a final result.
    pub(super) left: BTreeSet<K>,
    results: Results<K, V>,
    deadline: Instant,
    pause: Duration,
    retries: bool,
}

impl<K: Ord + Clone, V> Rounds<K, V> {
    pub(super) fn new(admin: &Admin, keys: impl IntoIterator<Item = K>) -> Self {
        Self {
            left: keys.into_iter().collect(),
            results: Results::new(),
            deadline: admin.deadline(),
            pause: admin.client.config().retry_backoff,
            retries: admin.retries_over_quota,
        }
    }

    pub(super) fn options(&self) -> CallOptions {
        CallOptions { deadline: Some(self.deadline), ..CallOptions::default() }
    }

    /// Takes the results of a round, one for each remaining resource. Returns all results after the last round.
    pub(super) async fn take(
        &mut self,
        round: Result<Results<K, V>, ClientError>,
    ) -> Result<Option<Results<K, V>>, ClientError> {
        match round {
            Ok(round) => self.results.extend(round),
            Err(error) if self.results.is_empty() => return Err(error),
            // The quota error is more useful than the timeout.
            Err(ClientError::TimedOut { .. }) => return Ok(Some(std::mem::take(&mut self.results))),
            Err(error) => {
                let left = std::mem::take(&mut self.left).into_iter();
                self.results.extend(left.map(|key| (key, Err(error.clone()))));
            }
        }
        let results = &self.results;
        let is_put_off = |key: &K| match results.get(key) {
            Some(Err(error)) => error.code() == ErrorCode::ThrottlingQuotaExceeded,
            _ => false,
        };
        self.left.retain(is_put_off);
        let again = Instant::now() + self.pause;
        if self.left.is_empty() || !self.retries || again >= self.deadline {
            return Ok(Some(std::mem::take(&mut self.results)));
        }
        sleep_until(again).await;
        Ok(None)
    }
}
