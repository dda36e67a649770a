//! Repeats requests for minutes, for callers whose work is long.
//!
//! The library repeats a request with its first signature, which expires, and does not tell that it waits.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::{StoreError, StoreErrorKind};

const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(10);
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

/// For how long each request waits for a store that is busy or away.
#[derive(Debug)]
pub struct Patience {
    limit: Duration,
    report: fn(&str),
    reported_at: Mutex<Option<Instant>>,
    /// Until then, silence is more likely a wrong address than an outage.
    has_answered: AtomicBool,
}

impl Patience {
    /// `report` gets a sentence now and then while requests wait.
    pub fn new(limit: Duration, report: fn(&str)) -> Self {
        Self { limit, report, reported_at: Mutex::default(), has_answered: false.into() }
    }

    pub(crate) async fn repeat<T, F: Future<Output = Result<T, StoreError>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T, StoreError> {
        let (began, mut pause) = (Instant::now(), PAUSE_MIN);
        loop {
            let error = match request().await {
                Err(error) if error.kind.may_pass() => error,
                answer => {
                    self.has_answered.store(true, Ordering::Relaxed);
                    return answer;
                }
            };
            let is_answer = error.kind != StoreErrorKind::Unreachable;
            if !self.has_answered.fetch_or(is_answer, Ordering::Relaxed) && !is_answer {
                return Err(error);
            }
            let left = self.limit.saturating_sub(began.elapsed());
            if left.is_zero() {
                let message =
                    format!("the object store has been failing for {} s: {error}", began.elapsed().as_secs());
                return Err(StoreError { message, ..error });
            }
            self.report_wait(left, &error);
            sleep(pause.min(left)).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    fn report_wait(&self, left: Duration, error: &StoreError) {
        let mut reported_at = self.reported_at.lock().unwrap_or_else(PoisonError::into_inner);
        if reported_at.is_none_or(|at| at.elapsed() >= REPORT_INTERVAL) {
            *reported_at = Some(Instant::now());
            (self.report)(&format!(
                "the object store request failed; retrying for another {} s: {error}",
                left.as_secs()
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    thread_local!(static REPORTS: Cell<u32> = const { Cell::new(0) });

    /// Whether a request succeeds if the store fails for so many seconds, and when it ends.
    async fn outage(patience: &Patience, kind: StoreErrorKind, seconds: u64) -> (bool, u64) {
        let began = Instant::now();
        let request = || async {
            let is_over = began.elapsed().as_secs() >= seconds;
            if is_over { Ok(()) } else { Err(StoreError { kind, message: String::new() }) }
        };
        (patience.repeat(request).await.is_ok(), began.elapsed().as_secs())
    }

    fn ten_minutes() -> Patience {
        Patience::new(Duration::from_secs(600), |_| REPORTS.set(REPORTS.get() + 1))
    }

    #[tokio::test(start_paused = true)]
    async fn busy_store_gets_the_whole_time_and_the_wait_is_told() {
        let (patience, before) = (ten_minutes(), REPORTS.get());
        assert_eq!(outage(&patience, StoreErrorKind::SlowDown, 300).await, (true, 305));
        assert_eq!(REPORTS.get() - before, 10);
        assert_eq!(outage(&patience, StoreErrorKind::Unavailable, 700).await, (false, 600));
    }

    #[tokio::test(start_paused = true)]
    async fn wrong_address_and_wrong_key_fail_at_once() {
        let patience = ten_minutes();
        assert_eq!(outage(&patience, StoreErrorKind::Unreachable, 60).await, (false, 0));
        assert_eq!(outage(&patience, StoreErrorKind::Denied, 60).await, (false, 0));
        assert_eq!(outage(&patience, StoreErrorKind::Unreachable, 60).await, (true, 65), "it has answered");
    }
}
