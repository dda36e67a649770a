//! The task of a connection: writes requests to the socket, and hands responses to the callers that wait for them.

use std::collections::VecDeque;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_wire::Message;
use ottla_wire::api::ApiKey;
use ottla_wire::header::ResponseHeader;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::{Notify, OwnedSemaphorePermit, mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::connection::ConnectionSettings;
use crate::error::ConnectionError;
use crate::frame::FrameReader;
use crate::throttle::{Throttle, TimeLimit};
use crate::transport::Transport;

/// State that the clones of a [`Connection`](crate::Connection) share with its task.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) in_flight: Mutex<VecDeque<InFlight>>,
    pub(crate) end: Mutex<Option<End>>,
    pub(crate) closing: Notify,
    pub(crate) last_use: Mutex<Instant>,
    pub(crate) throttle: Mutex<Throttle>,
    /// Gets the stream when the task ends.
    pub(crate) heir: Mutex<Option<oneshot::Sender<Stream>>>,
}

/// The stream of a connection whose task has ended.
pub(crate) struct Stream(pub(crate) Box<dyn Transport>);

impl std::fmt::Debug for Stream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Stream").finish_non_exhaustive()
    }
}

#[derive(Debug, Clone)]
pub(crate) struct End {
    pub(crate) error: ConnectionError,
    pub(crate) at: Instant,
}

pub(crate) type Reply = oneshot::Sender<Result<Bytes, ConnectionError>>;

/// A request on its way to the socket.
#[derive(Debug)]
pub(crate) struct Outgoing {
    pub(crate) frame: Bytes,
    pub(crate) in_flight: InFlight,
    pub(crate) is_answered: bool,
}

/// A request whose answer is due.
#[derive(Debug)]
pub(crate) struct InFlight {
    pub(crate) correlation_id: i32,
    pub(crate) header_version: i16,
    /// Where the response has its throttle time.
    pub(crate) throttle_position: Option<usize>,
    pub(crate) reply: Reply,
    /// Held while the request is in flight.
    pub(crate) _permit: OwnedSemaphorePermit,
}

impl Shared {
    pub(crate) fn time_limit(&self, limit: Duration) -> TimeLimit {
        self.throttle.lock().time_limit(limit)
    }

    /// The result of the work; `None` if the time limit passes first.
    pub(crate) async fn within<T>(&self, time_limit: TimeLimit, work: impl Future<Output = T>) -> Option<T> {
        let mut work = pin!(work);
        loop {
            let deadline = self.throttle.lock().deadline(time_limit);
            match timeout_at(deadline, &mut work).await {
                Ok(done) => return Some(done),
                Err(_) if self.throttle.lock().deadline(time_limit) > deadline => {}
                Err(_) => return None,
            }
        }
    }

    pub(crate) fn throttle(&self, milliseconds: i32) {
        if let Ok(time @ 1..) = u64::try_from(milliseconds) {
            self.throttle.lock().add(Duration::from_millis(time), Instant::now());
        }
    }

    /// Ends the task. Only the first error is kept.
    pub(crate) fn close(&self, error: ConnectionError) {
        self.end.lock().get_or_insert_with(|| End { error, at: Instant::now() });
        self.closing.notify_one();
    }

    /// Ends the task because the node did not answer in time.
    pub(crate) fn time_out(&self, api: ApiKey, after: Duration) -> ConnectionError {
        let error = ConnectionError::TimedOut { api, after };
        self.close(error.clone());
        error
    }

    pub(crate) fn ended(&self) -> ConnectionError {
        self.end.lock().as_ref().map_or(ConnectionError::ClosedByClient, |end| end.error.clone())
    }

    fn touch(&self) {
        *self.last_use.lock() = Instant::now();
    }
}

/// Ends the connection if its task is dropped with its runtime. Callers on other runtimes would otherwise take it for open.
pub(crate) struct TaskGuard(pub(crate) Arc<Shared>);

impl Drop for TaskGuard {
    fn drop(&mut self) {
        self.0.close(ConnectionError::ClosedByClient);
        self.0.in_flight.lock().clear();
    }
}

/// Reads and writes until the connection ends, then fails the requests in flight.
pub(crate) async fn run(
    stream: Box<dyn Transport>,
    mut inbox: mpsc::Receiver<Outgoing>,
    guard: TaskGuard,
    settings: ConnectionSettings,
) {
    let shared = Arc::clone(&guard.0);
    let (mut read, mut write) = tokio::io::split(stream);
    let error = tokio::select! {
        error = read_answers(&mut read, &shared, settings.response_bytes_max) => error,
        error = write_requests(&mut write, &mut inbox, &shared) => error,
        () = wait_until_idle(&shared, settings.idle) => ConnectionError::Idle,
        () = shared.closing.notified() => shared.ended(),
    };
    shared.close(error);
    let stream = read.unsplit(write);
    match shared.heir.lock().take() {
        Some(heir) => drop(heir.send(Stream(stream))),
        None => drop(stream),
    }
    let error = shared.ended();
    if error.is_loss() {
        settings.lost.notify_one();
    }
    inbox.close();
    // `try_recv` would miss requests of senders that have reserved a place and not used it yet.
    while let Some(outgoing) = inbox.recv().await {
        let _ = outgoing.in_flight.reply.send(Err(error.clone()));
    }
    let in_flight = std::mem::take(&mut *shared.in_flight.lock());
    for request in in_flight {
        // The caller may have given up.
        let _ = request.reply.send(Err(error.clone()));
    }
}

async fn write_requests<S: AsyncWrite + Unpin>(
    stream: &mut WriteHalf<S>,
    inbox: &mut mpsc::Receiver<Outgoing>,
    shared: &Shared,
) -> ConnectionError {
    while let Some(Outgoing { frame, in_flight, is_answered }) = inbox.recv().await {
        shared.touch();
        // Queued before its bytes are sent, so that the response finds it.
        let unanswered = if is_answered {
            shared.in_flight.lock().push_back(in_flight);
            None
        } else {
            Some(in_flight.reply)
        };
        if let Err(error) = write_frame(stream, &frame).await {
            let error = ConnectionError::from(error);
            if let Some(reply) = unanswered {
                let _ = reply.send(Err(error.clone()));
            }
            return error;
        }
        if let Some(reply) = unanswered {
            let _ = reply.send(Ok(Bytes::new()));
        }
    }
    // All clones of the connection were dropped, and with them all pending responses.
    ConnectionError::ClosedByClient
}

/// Writes a frame to the socket. Without the flush, TLS would keep the end of a frame that the socket did not take at once.
pub(crate) async fn write_frame(stream: &mut (impl AsyncWrite + Unpin), frame: &[u8]) -> io::Result<()> {
    stream.write_all(frame).await?;
    stream.flush().await
}

async fn read_answers<S: AsyncRead + Unpin>(
    stream: &mut ReadHalf<S>,
    shared: &Shared,
    limit: usize,
) -> ConnectionError {
    let mut frames = FrameReader::new(stream, limit);
    loop {
        let result = match frames.next().await {
            Ok(frame) => take_answer(frame, shared),
            Err(error) => Err(error),
        };
        if let Err(error) = result {
            return error;
        }
        frames.release();
        shared.touch();
    }
}

/// Hands a response to the oldest request in flight, whose correlation id it must have.
fn take_answer(mut frame: Bytes, shared: &Shared) -> Result<(), ConnectionError> {
    let found = i32::from_be_bytes(frame[..4].try_into().unwrap_or_default());
    let mut in_flight = shared.in_flight.lock();
    let expected = in_flight.front().map(|request| request.correlation_id);
    if expected != Some(found) {
        return Err(ConnectionError::Correlation { expected, found });
    }
    let Some(request) = in_flight.pop_front() else { return Ok(()) };
    drop(in_flight);
    match ResponseHeader::decode_prefix(&mut frame, request.header_version) {
        Ok(_) => {
            let time = request.throttle_position.and_then(|from| frame.get(from..from + 4));
            if let Some(time) = time.and_then(|bytes| bytes.try_into().ok()) {
                shared.throttle(i32::from_be_bytes(time));
            }
            let _ = request.reply.send(Ok(frame));
            Ok(())
        }
        Err(error) => {
            let error = ConnectionError::from(error);
            let _ = request.reply.send(Err(error.clone()));
            Err(error)
        }
    }
}

async fn wait_until_idle(shared: &Shared, idle: Option<Duration>) {
    let Some(idle) = idle else { return std::future::pending().await };
    loop {
        let due = *shared.last_use.lock() + idle;
        sleep_until(due).await;
        let unused = shared.last_use.lock().elapsed() >= idle;
        if unused && shared.in_flight.lock().is_empty() {
            return;
        }
        if unused {
            shared.touch();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_ends_with_its_runtime() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let (near, _far) = tokio::io::duplex(64);
        let settings = ConnectionSettings {
            client_id: "test".into(),
            in_flight_max: 1,
            response_bytes_max: 64,
            idle: None,
            lost: Arc::default(),
        };
        let connection = runtime.block_on(async { crate::Connection::start(Box::new(near), settings) });
        assert!(connection.is_open());
        drop(runtime);
        assert!(!connection.is_open());
    }
}
