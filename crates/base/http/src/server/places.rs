//! The places of a server's connections. When all are taken, a new client gets the place of one that waits for nothing: its client
//! has sent no complete request yet, or none since the last response. So silent and slow clients do not keep others out.

use std::collections::HashMap;
use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::extract::{ConnectInfo, Request};
use axum::middleware::Next;
use axum::response::Response;
use http_body::{Frame, SizeHint};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout};

use super::connections::{Accepted, ClientAddress};
use super::idle::IdleConnections;
use super::paced::HAS_SPILLS;

/// How long a connection may wait for its request and keep its place.
const GRACE: Duration = Duration::from_secs(1);

/// How often a new client without a place looks again.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// All places of a server.
pub(super) struct Places {
    count_max: usize,
    table: Mutex<Table>,
    /// A place is free, or its connection has nothing to do any more.
    is_available: Notify,
}

#[derive(Default)]
struct Table {
    next_id: u64,
    taken: HashMap<u64, Taken>,
    idle: IdleConnections,
}

struct Taken {
    client: IpAddr,
    /// Since when the server has waited for a complete request. None while it answers one, or has not looked for one yet.
    idle_since: Option<Instant>,
    /// The connection ends when this is dropped.
    _stay: oneshot::Sender<()>,
}

/// The place of a connection, free again when this is dropped.
pub(super) struct Place {
    pub(super) key: PlaceKey,
    /// Completes once another client has got the place. None after that.
    loss: Option<oneshot::Receiver<()>>,
    /// The number of requests when the connection was last noted as idle.
    idle_at: Option<u64>,
}

/// Tells the places what the connection does.
#[derive(Clone)]
pub struct PlaceKey {
    id: u64,
    exchanges: Arc<Exchanges>,
    places: Arc<Places>,
}

/// What has happened on a connection.
#[derive(Default)]
struct Exchanges {
    requests: AtomicU64,
    responses: AtomicU64,
}

impl Places {
    pub(super) fn new(count_max: usize) -> Arc<Self> {
        Arc::new(Self { count_max, table: Mutex::default(), is_available: Notify::new() })
    }

    /// A place for a new connection. Waits only while all others are new, too, or have a request that the server answers.
    pub(super) async fn take(self: &Arc<Self>, client: IpAddr) -> Place {
        loop {
            if let Some(place) = self.try_take(client) {
                return place;
            }
            // Only the task that accepts connections waits here, so no notification is lost.
            let _ = timeout(LOOK_INTERVAL, self.is_available.notified()).await;
        }
    }

    fn try_take(self: &Arc<Self>, client: IpAddr) -> Option<Place> {
        let mut table = self.table.lock();
        if table.taken.len() >= self.count_max {
            let latest = Instant::now().checked_sub(GRACE)?;
            let (_, (_, replaced)) = table.idle.first(latest)?;
            table.free(replaced);
        }
        let id = table.next_id;
        table.next_id += 1;
        let (stay, loss) = oneshot::channel();
        table.taken.insert(id, Taken { client, idle_since: None, _stay: stay });
        Some(Place {
            key: PlaceKey { id, exchanges: Arc::default(), places: Arc::clone(self) },
            loss: Some(loss),
            idle_at: None,
        })
    }
}

impl Table {
    fn free(&mut self, id: u64) {
        if let Some(Taken { client, idle_since: Some(since), .. }) = self.taken.remove(&id) {
            self.idle.remove(client, (since, id));
        }
    }

    fn set_idle(&mut self, id: u64, since: Option<Instant>) {
        let Some(taken) = self.taken.get_mut(&id) else { return };
        if let Some(before) = std::mem::replace(&mut taken.idle_since, since) {
            self.idle.remove(taken.client, (before, id));
        }
        if let Some(since) = since {
            self.idle.add(taken.client, (since, id));
        }
    }
}

impl Place {
    /// Whether another client has got the place. Wakes the task of `context` when that happens.
    pub(super) fn poll_lost(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let Some(loss) = &mut self.loss else { return Poll::Ready(()) };
        let is_lost = Pin::new(loss).poll(context).map(drop);
        if is_lost.is_ready() {
            self.loss = None;
        }
        is_lost
    }

    /// Notes that the client has sent nothing to read. A connection that the server has not looked at yet is not idle: its request may
    /// have arrived.
    pub(super) fn note_silence(&mut self) {
        let requests = self.key.exchanges.requests.load(Ordering::Acquire);
        let is_answering = self.key.exchanges.responses.load(Ordering::Acquire) < requests;
        if !is_answering && self.idle_at != Some(requests) {
            self.idle_at = Some(requests);
            self.key.set_idle(true);
        }
    }

    /// Waits until another client has got the place.
    pub(super) async fn lost(&mut self) {
        poll_fn(|context| self.poll_lost(context)).await;
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.key.places.table.lock().free(self.key.id);
        self.key.places.is_available.notify_one();
    }
}

impl PlaceKey {
    /// Keeps the place until the connection ends, however long the client is silent. For protocols without requests and responses.
    pub fn keep(&self) {
        self.begin();
    }

    /// Notes that a request is complete.
    fn begin(&self) {
        self.exchanges.requests.fetch_add(1, Ordering::AcqRel);
        self.set_idle(false);
    }

    fn set_idle(&self, is_idle: bool) {
        self.places.table.lock().set_idle(self.id, is_idle.then(Instant::now));
        if is_idle {
            self.places.is_available.notify_one();
        }
    }
}

/// Notes when a request is complete and when its response has been sent. Handlers find the client's address as usual.
pub(super) async fn note_exchange(
    ConnectInfo(accepted): ConnectInfo<Accepted>,
    mut request: Request,
    next: Next,
) -> Response {
    let Accepted { client, place, certificate, has_spills } = accepted;
    if let Some(certificate) = certificate {
        request.extensions_mut().insert(certificate);
    }
    request.extensions_mut().insert(ConnectInfo(ClientAddress(client)));
    let Some(place) = place else { return HAS_SPILLS.scope(has_spills, next.run(request)).await };
    if request.body().is_end_stream() {
        place.begin();
    } else {
        let place = place.clone();
        request = request.map(|body| Body::new(NotedRequest { body, is_complete: false, place }));
    }
    let answer = Answer(place);
    let response = HAS_SPILLS.scope(has_spills, next.run(request)).await;
    response.map(|body| Body::new(NotedResponse { body, _answer: answer }))
}

/// The response has been sent when this is dropped.
struct Answer(PlaceKey);

impl Drop for Answer {
    fn drop(&mut self) {
        let requests = self.0.exchanges.requests.load(Ordering::Acquire);
        self.0.exchanges.responses.store(requests, Ordering::Release);
    }
}

struct NotedRequest {
    body: Body,
    is_complete: bool,
    place: PlaceKey,
}

struct NotedResponse {
    body: Body,
    _answer: Answer,
}

impl HttpBody for NotedRequest {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        if !self.is_complete && (matches!(frame, Poll::Ready(None)) || self.body.is_end_stream()) {
            self.is_complete = true;
            self.place.begin();
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl HttpBody for NotedResponse {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(last: u8) -> IpAddr {
        [10, 0, 0, last].into()
    }

    #[tokio::test(start_paused = true)]
    async fn new_client_gets_the_place_of_an_idle_one() {
        let places = Places::new(2);
        let mut first = places.take(client(1)).await;
        let mut second = places.take(client(2)).await;
        first.note_silence();
        second.note_silence();
        first.key.begin();
        let third = places.take(client(3)).await;
        second.lost().await;
        drop(second);
        // Both are answering now.
        third.key.begin();
        assert!(places.try_take(client(4)).is_none());
        let waiting = tokio::spawn({
            let places = Arc::clone(&places);
            async move { places.take(client(4)).await }
        });
        tokio::task::yield_now().await;
        drop(Answer(first.key.clone()));
        first.note_silence();
        let _fourth = waiting.await.unwrap();
        first.lost().await;
    }
}
