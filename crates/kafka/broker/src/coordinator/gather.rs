//! Writes of several requests, gathered into one batch.

use std::time::Duration;

use ottla_coordinator::Write;
use tokio::time::Instant;

/// How long a gathered write waits for more: `append.linger.ms`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Linger {
    /// Until the requests are handled that were in the inbox when the write came: not at all if there were none.
    WhileBusy,
    /// For this time, whether the coordinator is busy or not.
    For(Duration),
}

impl Linger {
    /// From the value of `append.linger.ms`; -1 is [`WhileBusy`](Self::WhileBusy).
    pub(crate) fn from_ms(milliseconds: i32) -> Self {
        u64::try_from(milliseconds).map_or(Self::WhileBusy, |ms| Self::For(Duration::from_millis(ms)))
    }
}

/// The writes whose records are in the appender's open batch, in order.
#[derive(Debug)]
pub(super) struct Gathered<R> {
    linger: Linger,
    writes: Vec<Write<R>>,
    /// When the first one came.
    since: Instant,
    /// How many of the requests that were in the inbox then are still there.
    requests_ahead: usize,
}

impl<R> Gathered<R> {
    pub(super) fn new(linger: Linger) -> Self {
        Self { linger, writes: Vec::new(), since: Instant::now(), requests_ahead: 0 }
    }

    /// Adds a write. `requests` is the number of requests in the inbox.
    pub(super) fn push(&mut self, write: Write<R>, requests: usize) {
        if self.writes.is_empty() {
            self.since = Instant::now();
            self.requests_ahead = requests;
        }
        self.writes.push(write);
    }

    /// A request was taken from the inbox.
    pub(super) fn note_request(&mut self) {
        self.requests_ahead = self.requests_ahead.saturating_sub(1);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    pub(super) fn take(&mut self) -> Vec<Write<R>> {
        std::mem::take(&mut self.writes)
    }

    /// How long the batch may stay open; `None` if it is empty.
    pub(super) fn time_left(&self) -> Option<Duration> {
        if self.writes.is_empty() {
            return None;
        }
        Some(match self.linger {
            Linger::WhileBusy if self.requests_ahead > 0 => Duration::MAX,
            Linger::WhileBusy => Duration::ZERO,
            Linger::For(linger) => linger.saturating_sub(self.since.elapsed()),
        })
    }
}
