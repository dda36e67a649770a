//! One connection to a node.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use ottla_wire::api::{ApiKey, Request};
use ottla_wire::{KafkaString, Message, Versions};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout};

use crate::connection_task::{InFlight, Outgoing, Shared, TaskGuard, run};
use crate::direct::DirectConnection;
use crate::error::{CallError, ConnectionError};
use crate::frame::RequestFrame;
use crate::throttle::{self, TimeLimit};
use crate::transport::Transport;
use crate::versions::NodeVersions;

/// A connection to a node. It sends requests in the order of the calls, and up to `in_flight_max` before the first one is answered.
///
/// Cheap to clone. The connection closes after an error, and when the last clone is dropped.
#[derive(Debug, Clone)]
pub struct Connection {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    shared: Arc<Shared>,
    outgoing: mpsc::Sender<Outgoing>,
    permits: Arc<Semaphore>,
    in_flight_max: usize,
    next_correlation: AtomicI32,
    client_id: KafkaString,
    versions: std::sync::OnceLock<NodeVersions>,
    /// When the login is about to end, so that the client needs another connection.
    retires: std::sync::OnceLock<Instant>,
}

/// Limits of a connection.
#[derive(Debug, Clone)]
pub struct ConnectionSettings {
    /// The name that requests give this client.
    pub client_id: KafkaString,
    /// Requests in flight at the same time.
    pub in_flight_max: usize,
    /// The largest answer that is read.
    pub response_bytes_max: usize,
    /// When a connection without requests closes; `None` for never.
    pub idle: Option<Duration>,
    /// Is notified when the connection ends by itself.
    pub lost: Arc<Notify>,
}

impl Connection {
    /// Takes over a new stream. [`negotiate`](crate::negotiate) must be called next.
    pub fn start(stream: Box<dyn Transport>, settings: ConnectionSettings) -> Self {
        let shared = Arc::new(Shared {
            in_flight: Mutex::new(VecDeque::new()),
            end: Mutex::new(None),
            closing: Notify::new(),
            last_use: Mutex::new(Instant::now()),
            throttle: Mutex::default(),
            heir: Mutex::new(None),
        });
        let in_flight_max = settings.in_flight_max.clamp(1, Semaphore::MAX_PERMITS);
        let (outgoing, inbox) = mpsc::channel(in_flight_max.min(1024));
        let client_id = settings.client_id.clone();
        tokio::spawn(run(stream, inbox, TaskGuard(Arc::clone(&shared)), settings));
        let inner = Inner {
            shared,
            outgoing,
            permits: Arc::new(Semaphore::new(in_flight_max)),
            in_flight_max,
            next_correlation: AtomicI32::new(0),
            client_id,
            versions: std::sync::OnceLock::new(),
            retires: std::sync::OnceLock::new(),
        };
        Self { inner: Arc::new(inner) }
    }

    /// Sets the versions that the node supports, once, before the connection is used.
    pub fn set_versions(&self, versions: NodeVersions) {
        // Only `negotiate` calls this, right after the start.
        let _ = self.inner.versions.set(versions);
    }

    /// The versions that the node supports.
    ///
    /// # Panics
    ///
    /// If the versions are not negotiated yet. Clients only hand out connections after that.
    pub fn versions(&self) -> &NodeVersions {
        let Some(versions) = self.inner.versions.get() else { panic!("the connection is not negotiated") };
        versions
    }

    /// Whether requests can be sent, as far as the client knows.
    pub fn is_open(&self) -> bool {
        let is_retired = self.inner.retires.get().is_some_and(|retires| *retires <= Instant::now());
        !is_retired && self.inner.shared.end.lock().is_none()
    }

    /// From this time on, [`is_open`](Self::is_open) is false, so that the client opens another connection before the login ends.
    pub(crate) fn retire_at(&self, retires: Instant) {
        let _ = self.inner.retires.set(retires);
    }

    /// The error that ended the connection, and the time.
    pub fn end(&self) -> Option<(ConnectionError, Instant)> {
        self.inner.shared.end.lock().clone().map(|end| (end.error, end.at))
    }

    /// The number of requests in flight or about to be sent.
    pub fn in_flight(&self) -> usize {
        self.inner.in_flight_max - self.inner.permits.available_permits()
    }

    /// When requests may be sent again, if the node throttles the connection.
    pub fn throttled_until(&self) -> Option<Instant> {
        self.inner.shared.throttle.lock().until.filter(|until| *until > Instant::now())
    }

    /// Sets the end of the throttling that began on the connection before.
    pub fn throttle_until(&self, until: Instant) {
        self.inner.shared.throttle.lock().until = Some(until);
    }

    /// Applies the throttle time of a response in which the connection does not find it by itself.
    pub fn heed_throttle(&self, api: ApiKey, version: i16, milliseconds: i32) {
        if throttle::counts(api, version) {
            self.inner.shared.throttle(milliseconds);
        }
    }

    async fn wait_for_throttle(&self) {
        while let Some(until) = self.throttled_until().filter(|_| self.is_open()) {
            sleep_until(until).await;
        }
    }

    /// Decodes a response of this connection. A malformed response closes the connection.
    ///
    /// # Errors
    ///
    /// The answer is malformed.
    pub fn decode<A: Message>(&self, body: Bytes, version: i16) -> Result<A, ConnectionError> {
        A::decode(body, version).map_err(|error| {
            let error = ConnectionError::from(error);
            self.inner.shared.close(error.clone());
            error
        })
    }

    /// The name that requests give this client.
    pub fn client_id(&self) -> &KafkaString {
        &self.inner.client_id
    }

    /// Ends the task of a negotiated connection without requests in flight, and goes on without one.
    ///
    /// # Errors
    ///
    /// The connection has ended.
    pub async fn into_direct(self, response_bytes_max: usize) -> Result<DirectConnection, ConnectionError> {
        let Inner { shared, client_id, retires, .. } = &*self.inner;
        let (heir, stream) = oneshot::channel();
        *shared.heir.lock() = Some(heir);
        // A task that ends after this check finds the heir.
        if let Some((error, _)) = self.end() {
            return Err(error);
        }
        self.close();
        let stream = stream.await.map_err(|_| shared.ended())?;
        let (versions, retires) = (self.versions().clone(), retires.get().copied());
        Ok(DirectConnection::new(stream.0, response_bytes_max, versions, client_id.clone(), retires))
    }

    /// Closes the connection; requests in flight fail.
    pub fn close(&self) {
        self.inner.shared.close(ConnectionError::ClosedByClient);
    }

    /// Sends a request at the highest version that both sides and the caller know, and waits for the answer.
    ///
    /// # Errors
    ///
    /// There is no such version, the request cannot be written, the connection ended, or no answer came within
    /// `limit`, which ends the connection.
    pub async fn call<R: Request>(
        &self,
        body: &R,
        within: Versions,
        limit: Duration,
    ) -> Result<R::Response, CallError> {
        let version = self.versions().choose(R::KEY, within)?;
        self.send(body, version, limit).await?.answer().await
    }

    /// Sends a request once fewer than `in_flight_max` are in flight, and returns its pending response. While the node throttles the
    /// connection, nothing is sent and the time limit does not run.
    ///
    /// # Errors
    ///
    /// The request cannot be written at this version, or the connection ended. The connection also ends if the request is not sent within
    /// `limit`, since the node has not answered the requests before it.
    pub async fn send<R: Request>(
        &self,
        body: &R,
        version: i16,
        limit: Duration,
    ) -> Result<Pending<R::Response>, CallError> {
        let frame = RequestFrame::new(body, version, &self.inner.client_id)?;
        let answer = self.send_frame(frame, limit).await?;
        Ok(Pending { answer, version, response: std::marker::PhantomData })
    }

    /// As [`send`](Self::send), for a request of any API.
    ///
    /// # Errors
    ///
    /// As [`send`](Self::send).
    pub async fn send_frame(
        &self,
        frame: RequestFrame,
        limit: Duration,
    ) -> Result<PendingBytes, ConnectionError> {
        self.wait_for_throttle().await;
        let shared = &self.inner.shared;
        let api = frame.api;
        let Some(reply) = shared.within(shared.time_limit(limit), self.enqueue(frame, true)).await else {
            return Err(shared.time_out(api, limit));
        };
        Ok(PendingBytes {
            reply: reply?,
            api,
            time_limit: shared.time_limit(limit),
            connection: self.clone(),
        })
    }

    /// Sends a request that the node does not answer: a produce request with `acks=0`. Returns when the operating system has taken the
    /// bytes.
    ///
    /// # Errors
    ///
    /// As for [`send`](Self::send). If the node has vanished, the operating system takes no more bytes, and `limit` passes.
    pub async fn send_unanswered<R: Request>(
        &self,
        body: &R,
        version: i16,
        limit: Duration,
    ) -> Result<(), CallError> {
        let frame = RequestFrame::new(body, version, &self.inner.client_id)?;
        self.wait_for_throttle().await;
        let sent = async {
            match self.enqueue(frame, false).await?.await {
                Ok(Ok(_)) => Ok(()),
                Ok(Err(error)) => Err(error.into()),
                Err(_) => Err(self.inner.shared.ended().into()),
            }
        };
        match timeout(limit, sent).await {
            Ok(result) => result,
            Err(_) => Err(self.inner.shared.time_out(R::KEY, limit).into()),
        }
    }

    async fn enqueue(
        &self,
        frame: RequestFrame,
        is_answered: bool,
    ) -> Result<oneshot::Receiver<Result<Bytes, ConnectionError>>, ConnectionError> {
        let inner = &*self.inner;
        let ended = || inner.shared.ended();
        let permit = Arc::clone(&inner.permits).acquire_owned().await.map_err(|_| ended())?;
        let place = inner.outgoing.reserve().await.map_err(|_| ended())?;
        let correlation_id = inner.next_correlation.fetch_add(1, Ordering::Relaxed) & i32::MAX;
        let (reply, answer) = oneshot::channel();
        let in_flight = InFlight {
            correlation_id,
            header_version: frame.api.response_header_version(frame.version),
            throttle_position: frame.throttle_position,
            reply,
            _permit: permit,
        };
        place.send(Outgoing { frame: frame.with_correlation_id(correlation_id), in_flight, is_answered });
        Ok(answer)
    }
}

/// A pending response.
#[derive(Debug)]
#[must_use = "the answer is read by `answer`"]
pub struct Pending<A> {
    answer: PendingBytes,
    version: i16,
    response: std::marker::PhantomData<fn() -> A>,
}

impl<A: Message> Pending<A> {
    /// The version at which the request was sent.
    pub const fn version(&self) -> i16 {
        self.version
    }

    /// Waits for the answer.
    ///
    /// # Errors
    ///
    /// The connection ended, the answer is malformed or did not come in time; each ends the connection.
    pub async fn answer(self) -> Result<A, CallError> {
        let connection = self.answer.connection.clone();
        let body = self.answer.body().await?;
        Ok(connection.decode(body, self.version)?)
    }
}

/// A pending response of any API, as bytes.
#[derive(Debug)]
#[must_use = "the answer is read by `body`"]
pub struct PendingBytes {
    reply: oneshot::Receiver<Result<Bytes, ConnectionError>>,
    api: ApiKey,
    time_limit: TimeLimit,
    /// Keeps the connection open while the response is pending.
    connection: Connection,
}

impl PendingBytes {
    /// Waits for the response, and returns the bytes after its header.
    ///
    /// # Errors
    ///
    /// The connection ended, or the answer did not come in time, which ends it.
    pub async fn body(self) -> Result<Bytes, ConnectionError> {
        let shared = &self.connection.inner.shared;
        match shared.within(self.time_limit, self.reply).await {
            Some(Ok(answer)) => answer,
            Some(Err(_)) => Err(shared.ended()),
            None => Err(shared.time_out(self.api, self.time_limit.limit)),
        }
    }
}

/// Limits how long connecting and negotiating may take.
pub async fn within<T>(
    limit: Duration,
    address: &impl ToString,
    work: impl Future<Output = Result<T, ConnectionError>>,
) -> Result<T, ConnectionError> {
    match timeout(limit, work).await {
        Ok(result) => result,
        Err(_) => Err(ConnectionError::ConnectTimedOut { address: address.to_string(), after: limit }),
    }
}
