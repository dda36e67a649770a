//! One HTTP/1.1 connection, on hyper.

use std::error::Error as _;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::Response;
use hyper::body::Incoming;
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::Transport;

/// The most headers of an answer.
const HEADERS_MAX: usize = 1000;

pub(crate) type Request = hyper::Request<Full<Bytes>>;

/// A connection. It closes when it is dropped.
#[derive(Debug)]
pub(crate) struct Connection {
    sender: SendRequest<Full<Bytes>>,
    progress: Arc<Mutex<Progress>>,
    _task: JoinSet<hyper::Result<()>>,
}

/// How far the current request has come, which hyper does not tell.
#[derive(Debug, Clone, Copy)]
struct Progress {
    /// When the server last took bytes. Time limits count from here, so that a slow network does not end a large request.
    written_at: Instant,
    is_writing: bool,
    has_answer_begun: bool,
}

/// Why there is no answer.
pub(crate) enum Failure {
    /// The connection ended before the answer began.
    Unanswered(io::Error),
    /// Any other cause. The server may be at work on the request.
    Other(io::Error),
}

impl From<Failure> for io::Error {
    fn from(failure: Failure) -> Self {
        let (Failure::Unanswered(error) | Failure::Other(error)) = failure;
        error
    }
}

impl Connection {
    pub(crate) async fn new(stream: Box<dyn Transport>) -> io::Result<Self> {
        let progress = Progress { written_at: Instant::now(), is_writing: false, has_answer_begun: false };
        let progress = Arc::new(Mutex::new(progress));
        let stream = TokioIo::new(Watched { stream, progress: Arc::clone(&progress), is_new: true });
        let mut builder = Builder::new();
        builder.title_case_headers(true).ignore_invalid_headers_in_responses(true).max_headers(HEADERS_MAX);
        let (sender, driver) = builder.handshake(stream).await.map_err(io::Error::other)?;
        let mut task = JoinSet::new();
        task.spawn(driver.with_upgrades());
        Ok(Self { sender, progress, _task: task })
    }

    /// Whether the server has taken all of the last request, and keeps the connection open.
    pub(crate) fn is_reusable(&self) -> bool {
        !self.sender.is_closed() && !self.progress.lock().is_writing
    }

    /// Sends a request and waits for the head of the answer, until the server has neither read nor answered for `limit`.
    pub(crate) async fn send(
        &mut self,
        request: Request,
        limit: Duration,
    ) -> Result<Response<Incoming>, Failure> {
        let Self { sender, progress, .. } = self;
        *progress.lock() =
            Progress { written_at: Instant::now(), is_writing: false, has_answer_begun: false };
        let mut answer = std::pin::pin!(async {
            sender.ready().await?;
            sender.send_request(request).await
        });
        let mut left = limit;
        loop {
            let result = timeout(left, &mut answer).await;
            let Progress { written_at, is_writing, has_answer_begun } = *progress.lock();
            left = limit.saturating_sub(written_at.elapsed());
            return Err(match result {
                Ok(Ok(answer)) => return Ok(answer),
                // In the last two cases the request has not left.
                Ok(Err(error)) if !has_answer_begun || error.is_canceled() || error.is_closed() => {
                    Failure::Unanswered(cause_of_close(&error))
                }
                Ok(Err(_)) => Failure::Other(malformed()),
                Err(_) if !left.is_zero() => continue,
                Err(_) if is_writing => Failure::Other(late("the server is not reading the request", limit)),
                Err(_) => Failure::Other(late("no answer", limit)),
            });
        }
    }
}

/// Appends the next bytes of a body to a buffer. Returns false at its end.
pub(crate) async fn read_more(body: &mut Incoming, buffer: &mut Vec<u8>) -> io::Result<bool> {
    let Some(frame) = body.frame().await else { return Ok(false) };
    buffer.extend_from_slice(&frame.map_err(|_| malformed())?.into_data().unwrap_or_default());
    Ok(true)
}

pub(crate) fn late(what: &str, limit: Duration) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("{what} within {} ms", limit.as_millis()))
}

fn malformed() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the response is not valid HTTP, or is truncated")
}

fn cause_of_close(error: &hyper::Error) -> io::Error {
    match error.source().and_then(|cause| cause.downcast_ref::<io::Error>()) {
        Some(cause) => io::Error::new(cause.kind(), cause.to_string()),
        None => io::Error::new(
            io::ErrorKind::UnexpectedEof,
            "the server closed the connection without a response",
        ),
    }
}

/// A stream that notes its [`Progress`], and lets hyper read the answer of a server that does not wait for the request.
struct Watched {
    stream: Box<dyn Transport>,
    progress: Arc<Mutex<Progress>>,
    /// Nothing is read before the first write: hyper takes an answer without a request for an error.
    is_new: bool,
}

impl AsyncRead for Watched {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.is_new {
            return Poll::Pending;
        }
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        self.progress.lock().has_answer_begun |= buffer.filled().len() > before;
        Poll::Ready(Ok(()))
    }
}

/// A write that fails stays pending. A server that refuses a long request may answer and close before it has all of it, and hyper would
/// drop that answer. The next read finds the answer, or the end of the connection.
impl AsyncWrite for Watched {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if std::mem::take(&mut self.is_new) {
            cx.waker().wake_by_ref();
        }
        self.progress.lock().is_writing = true;
        let Ok(count) = ready!(Pin::new(&mut self.stream).poll_write_vectored(cx, parts)) else {
            return Poll::Pending;
        };
        self.progress.lock().written_at = Instant::now();
        Poll::Ready(Ok(count))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Ok(()) = ready!(Pin::new(&mut self.stream).poll_flush(cx)) else { return Poll::Pending };
        self.progress.lock().is_writing = false;
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
