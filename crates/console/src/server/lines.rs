//! Responses of JSON lines, which are written no faster than the browser reads them.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::error::ApiError;

/// Bytes after which lines are sent without waiting for more.
const CHUNK_BYTES: usize = 64 << 10;

/// Chunks that are buffered for the browser.
const CHUNKS_MAX: usize = 4;

/// How long the browser may read nothing before the response ends.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// The browser has closed the connection, or has stopped reading.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Gone;

/// The lines of a response.
#[derive(Debug)]
pub(crate) struct Lines {
    sender: mpsc::Sender<Bytes>,
    buffer: Vec<u8>,
}

/// Why a response ends early.
#[derive(Debug)]
pub(crate) enum Ended {
    Gone,
    Failed(ApiError),
}

impl From<Gone> for Ended {
    fn from(_: Gone) -> Self {
        Self::Gone
    }
}

impl From<ApiError> for Ended {
    fn from(error: ApiError) -> Self {
        Self::Failed(error)
    }
}

impl Lines {
    /// Adds a line. It may be buffered until the next [`flush`](Self::flush).
    pub(crate) async fn put(&mut self, value: &Value) -> Result<(), Gone> {
        self.put_text(&value.to_string()).await
    }

    /// Adds a line of JSON text without line breaks.
    pub(crate) async fn put_text(&mut self, json: &str) -> Result<(), Gone> {
        self.buffer.extend_from_slice(json.as_bytes());
        self.buffer.push(b'\n');
        if self.buffer.len() >= CHUNK_BYTES { self.flush().await } else { Ok(()) }
    }

    /// Sends the buffered lines.
    pub(crate) async fn flush(&mut self) -> Result<(), Gone> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        let chunk = Bytes::from(std::mem::take(&mut self.buffer));
        match timeout(READ_TIMEOUT, self.sender.send(chunk)).await {
            Ok(Ok(())) => Ok(()),
            _ => Err(Gone),
        }
    }
}

/// A response whose lines `work` writes. If the browser closes the connection, `work` is dropped. An error becomes the last line.
pub(crate) fn respond(
    work: impl for<'a> FnOnce(&'a mut Lines) -> BoxFuture<'a, Result<(), Ended>> + Send + 'static,
) -> Response {
    let (sender, receiver) = mpsc::channel(CHUNKS_MAX);
    let watch = sender.clone();
    let mut lines = Lines { sender, buffer: Vec::new() };
    tokio::spawn(async move {
        let written = async {
            if let Err(Ended::Failed(error)) = work(&mut lines).await {
                let _ = lines.put(&error.to_json()).await;
            }
            let _ = lines.flush().await;
        };
        tokio::select! {
            () = watch.closed() => {}
            () = written => {}
        }
    });
    let chunks = stream::unfold(receiver, |mut receiver| async move {
        receiver.recv().await.map(|chunk| (Ok::<_, Infallible>(chunk), receiver))
    });
    // Otherwise nginx holds the lines back.
    let unbuffered = (header::HeaderName::from_static("x-accel-buffering"), "no");
    ([(header::CONTENT_TYPE, "application/x-ndjson"), unbuffered], Body::from_stream(chunks)).into_response()
}

#[cfg(test)]
mod tests {
    use futures_util::StreamExt as _;
    use serde_json::json;
    use tokio::sync::oneshot;

    use super::*;

    async fn text(response: Response) -> String {
        let bytes = axum::body::to_bytes(response.into_body(), 1 << 20).await.unwrap();
        String::from_utf8(bytes.to_vec()).unwrap()
    }

    #[tokio::test]
    async fn error_is_the_last_line() {
        let response = respond(|lines| {
            Box::pin(async move {
                lines.put(&json!({"a": 1})).await?;
                Err(ApiError::not_found("no such topic"))?
            })
        });
        let expected = "{\"a\":1}\n{\"error\":{\"status\":404,\"message\":\"no such topic\"}}\n";
        assert_eq!(text(response).await, expected);
    }

    #[tokio::test]
    async fn work_is_dropped_when_the_browser_disconnects() {
        let (alive, ended) = oneshot::channel::<()>();
        let response = respond(|lines| {
            Box::pin(async move {
                let _alive = alive;
                lines.put(&json!(1)).await?;
                lines.flush().await?;
                std::future::pending().await
            })
        });
        let mut chunks = response.into_body().into_data_stream();
        assert_eq!(chunks.next().await.unwrap().unwrap(), "1\n");
        drop(chunks);
        assert!(ended.await.is_err(), "the work was dropped with its browser");
    }

    #[tokio::test(start_paused = true)]
    async fn response_ends_if_the_browser_stops_reading() {
        let (dropped, gone) = oneshot::channel();
        let response = respond(|lines| {
            Box::pin(async move {
                let line = json!("x".repeat(CHUNK_BYTES));
                while lines.put(&line).await.is_ok() {}
                let _ = dropped.send(());
                Err(Ended::Gone)
            })
        });
        assert!(gone.await.is_ok());
        drop(response);
    }
}
