//! Requests that wait for their responses.

use std::collections::VecDeque;
use std::future;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::FutureExt;
use ottla_broker::Broker;
use ottla_broker::gates::memory::Lease;
use ottla_broker::io_pool::signalled;
use ottla_broker::metrics::{HandledRequest, RequestTimes};
use ottla_broker::quotas::Account;
use ottla_broker::request::Connection;
use ottla_wire::api::ApiKey;
use tokio::time::Instant;

use crate::api::{Reply, ReplyFuture};

/// What a response needs to know about its request.
#[derive(Debug, Clone)]
pub(super) struct ReceivedRequest {
    pub(super) times: RequestTimes,
    /// The size of the request.
    pub(super) bytes: usize,
    pub(super) api_key: ApiKey,
    pub(super) version: i16,
    pub(super) correlation_id: i32,
    /// Charged for the request; none while there are no quotas.
    pub(super) account: Option<Arc<Account>>,
}

impl ReceivedRequest {
    /// The request for the metrics; the times of its response are still missing.
    pub(super) fn handled(&self, connection: &Connection) -> HandledRequest {
        let &Self { times, bytes, api_key, version, .. } = self;
        HandledRequest { of: connection.request_type(api_key), version, bytes, times, successes: 0 }
    }
}

/// Requests that wait for their responses, in the order of their arrival.
#[derive(Default)]
pub(super) struct PendingRequests {
    requests: VecDeque<PendingRequest>,
    /// Whether all are produce requests, during which other produce requests may start.
    pub(super) only_produce: bool,
}

impl PendingRequests {
    pub(super) fn len(&self) -> usize {
        self.requests.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Adds a request with its future response.
    pub(super) fn push(&mut self, request: ReceivedRequest, reply: ReplyFuture) {
        self.only_produce = request.api_key == ApiKey::Produce;
        // All are polled at each step of the connection, so those that join others only work when they were woken.
        let reply = if self.requests.is_empty() { reply } else { Box::pin(signalled(reply)) };
        self.requests.push_back(PendingRequest { request, step: Step::Waiting(reply) });
    }

    /// Waits for the response to the oldest request; none if there is no request. Nothing is lost if the future is dropped.
    pub(super) async fn next(&mut self) -> Option<(ReceivedRequest, Reply)> {
        future::poll_fn(|context| self.poll_next(context)).await
    }

    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<(ReceivedRequest, Reply)>> {
        if self.requests.is_empty() {
            return Poll::Ready(None);
        }

        let mut now = None;
        self.requests.iter_mut().for_each(|pending| pending.advance(context, &mut now));
        match self.requests.pop_front_if(|oldest| matches!(oldest.step, Step::Done(_))) {
            Some(PendingRequest { request, step: Step::Done(reply) }) => Poll::Ready(Some((request, reply))),
            _ => Poll::Pending,
        }
    }

    /// The requests for the metrics if the client disconnects now.
    pub(super) fn abandoned(
        &self,
        connection: &Connection,
        now: Duration,
    ) -> impl Iterator<Item = HandledRequest> {
        self.requests.iter().map(move |pending| {
            let mut handled = pending.request.handled(connection);
            (handled.times.answered, handled.times.sending) = (now, now);
            handled
        })
    }
}

struct PendingRequest {
    request: ReceivedRequest,
    step: Step,
}

enum Step {
    Waiting(ReplyFuture),
    Done(Reply),
}

impl PendingRequest {
    /// Works on the response, and measures the time of that. `now` is when the work on the request before it ended.
    fn advance(&mut self, context: &mut Context<'_>, now: &mut Option<Instant>) {
        let Step::Waiting(reply) = &mut self.step else { return };
        let begun = now.unwrap_or_else(Instant::now);
        if let Poll::Ready(reply) = reply.as_mut().poll(context) {
            self.step = Step::Done(reply);
        }
        self.request.times.worked += *now.insert(Instant::now()) - begun;
    }
}

/// Releases the memory of a request after its first step, as Kafka does. Then the request holds only what it needs, and it may
/// wait for requests that need the memory, such as those of other group members.
pub(super) fn release_when_begun(mut lease: Option<Lease>, mut reply: ReplyFuture) -> ReplyFuture {
    if lease.is_none() {
        return reply;
    }
    Box::pin(future::poll_fn(move |context| {
        let polled = reply.as_mut().poll(context);
        lease.take();
        polled
    }))
}

/// Keeps the memory of a request that needs its bytes until its response is ready.
pub(super) fn release_when_answered(lease: Option<Lease>, reply: ReplyFuture) -> ReplyFuture {
    let Some(lease) = lease else { return reply };
    Box::pin(reply.inspect(move |_| drop(lease)))
}

/// Charges the client for the time that threads work on its request while it waits.
pub(super) fn timed(
    broker: &Arc<Broker>,
    account: Option<&Arc<Account>>,
    mut reply: ReplyFuture,
) -> ReplyFuture {
    let Some(account) = account.cloned() else { return reply };
    let broker = Arc::clone(broker);
    broker.quotas.pause(&account);
    Box::pin(future::poll_fn(move |context| {
        broker.quotas.resume(&account);
        let polled = reply.as_mut().poll(context);
        broker.quotas.pause(&account);
        polled
    }))
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    fn produce(correlation_id: i32) -> ReceivedRequest {
        let times = RequestTimes::default();
        ReceivedRequest {
            times,
            bytes: 0,
            api_key: ApiKey::Produce,
            version: 9,
            correlation_id,
            account: None,
        }
    }

    /// As when the flush of a later request raises the high watermark for an earlier one.
    #[test]
    fn later_request_completes_earlier_one() {
        let ((flushed, flush), (replicated, replication)) = (oneshot::channel(), oneshot::channel());
        let mut pending = PendingRequests::default();
        pending.push(produce(1), Box::pin(replication.map(|_: Result<(), _>| Reply::Nothing)));
        pending.push(
            produce(2),
            Box::pin(flush.map(|_: Result<(), _>| replicated.send(())).map(|_| Reply::Nothing)),
        );
        let mut next = || pending.next().now_or_never().flatten().map(|(request, _)| request.correlation_id);
        assert_eq!(next(), None);
        flushed.send(()).unwrap();
        assert_eq!([next(), next(), next()], [None, Some(1), Some(2)]);
    }
}
