//! Responses that the socket has not taken completely.

use std::cell::Cell;
use std::time::Duration;

use ottla_broker::metrics::{HandledRequest, RequestMetrics};

thread_local! {
    /// The memory of an empty list, for the next connection that sends a response.
    static SPARE: Cell<Vec<HandledRequest>> = const { Cell::new(Vec::new()) };
}

/// The requests whose responses the socket has not taken completely.
#[derive(Debug, Default)]
pub(super) struct UnsentResponses(Vec<HandledRequest>);

impl UnsentResponses {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn push(&mut self, handled: HandledRequest) {
        if self.0.capacity() == 0 {
            self.0 = SPARE.take();
        }
        self.0.push(handled);
    }

    /// Records when the new responses were first offered to the socket.
    pub(super) fn begin(&mut self, now: Duration) {
        let new = self.0.iter_mut().rev().take_while(|handled| handled.times.sending.is_zero());
        new.for_each(|handled| handled.times.sending = now);
    }

    /// Adds all requests to the metrics: the socket has taken their responses, or the connection has ended.
    pub(super) fn end(&mut self, requests: &RequestMetrics, now: Duration) {
        if self.0.is_empty() {
            return;
        }
        // Idle connections keep no memory.
        let mut ended = std::mem::take(&mut self.0);
        ended.iter_mut().for_each(|handled| handled.times.ended = now);
        requests.ended(ended.drain(..));
        SPARE.set(ended);
    }
}
