//! Reads and writes the messages of one connection.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Poll, ready};

use bytes::{Buf, BufMut, BytesMut};
use ottla_http::server::StallWatch;
use pgwire::messages::response::{ErrorResponse, NoticeResponse};
use pgwire::messages::{
    DecodeContext, PgWireBackendMessage as Backend, PgWireFrontendMessage as Frontend, ProtocolVersion,
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::time::timeout;

use crate::error::QueryError;
use crate::statement::TEXT_BYTES_MAX;

/// A statement that is too long still gets its error.
pub(super) const MESSAGE_BYTES_MAX: usize = 4 * TEXT_BYTES_MAX;

/// The messages before a login.
pub(super) const FIRST_MESSAGE_BYTES_MAX: usize = 10_000;

/// How long a client may not read.
const WRITE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(600);

const FLUSH_BYTES: usize = 64 << 10;

pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

pub(super) struct Socket {
    pub(super) stream: Box<dyn Stream>,
    input: BytesMut,
    pub(super) output: BytesMut,
    /// It is above TLS, which would divide a long row into writes that are too short for a file.
    pub(super) stalls: Option<StallWatch>,
}

impl Socket {
    pub(super) fn new(stream: impl Stream + 'static) -> Self {
        Self { stream: Box::new(stream), input: BytesMut::new(), output: BytesMut::new(), stalls: None }
    }

    /// A message of the time before the start, which has no type. It reads no byte beyond it, since TLS may follow.
    pub(super) async fn read_first(&mut self) -> io::Result<BytesMut> {
        let length = self.stream.read_u32().await? as usize;
        if !(8..=FIRST_MESSAGE_BYTES_MAX).contains(&length) {
            return Err(invalid("the client does not use the PostgreSQL protocol"));
        }
        let mut body = BytesMut::zeroed(length - 4);
        self.stream.read_exact(&mut body).await?;
        Ok(body)
    }

    /// The next message; `None` if the client has closed the connection.
    pub(super) async fn read(&mut self, bytes_max: usize) -> io::Result<Option<Frontend>> {
        loop {
            if let Some(mut length) = self.input.get(1..5) {
                let length = length.get_u32() as usize;
                if !(4..=bytes_max).contains(&length) {
                    return Err(invalid(format!("a message has {length} bytes; the limit is {bytes_max}")));
                }
                if self.input.len() > length {
                    return decode(self.input.split_to(length + 1)).map(Some);
                }
            }
            self.input.reserve(4096);
            if self.stream.read_buf(&mut self.input).await? == 0 {
                return Ok(None);
            }
        }
    }

    /// Completes when the client has gone. Messages that it sends meanwhile are kept.
    pub(super) async fn closed(&mut self) {
        while self.input.len() < MESSAGE_BYTES_MAX {
            self.input.reserve(4096);
            if !matches!(self.stream.read_buf(&mut self.input).await, Ok(1..)) {
                return;
            }
        }
        std::future::pending().await
    }

    pub(super) fn send(&mut self, message: Backend) {
        let start = self.output.len();
        if let Err(error) = message.encode(&mut self.output) {
            self.output.truncate(start);
            self.send_error("ERROR", &QueryError::new(crate::error::code::LIMIT, error.to_string()));
        }
    }

    pub(super) fn send_error(&mut self, severity: &str, error: &QueryError) {
        let mut fields = fields(severity, error.code, &error.message);
        if error.message == super::connection::STALE_PLAN {
            // By this name, JDBC knows that it may prepare the statement again.
            fields.push((b'R', "RevalidateCachedQuery".to_owned()));
        }
        self.send(Backend::ErrorResponse(ErrorResponse::new(fields)));
    }

    pub(super) fn send_notice(&mut self, text: &str) {
        self.send(Backend::NoticeResponse(NoticeResponse::new(fields("WARNING", "01000", text))));
    }

    pub(super) fn send_information(&mut self, text: &str) {
        self.send(Backend::NoticeResponse(NoticeResponse::new(fields("NOTICE", "00000", text))));
    }

    /// Adds a length in front of what `write` adds. `own_bytes` are those of the length that count.
    pub(super) fn with_length(output: &mut BytesMut, own_bytes: usize, write: impl FnOnce(&mut BytesMut)) {
        let start = output.len();
        output.put_u32(0);
        write(output);
        let length = (output.len() - start - 4 + own_bytes) as u32;
        output[start..start + 4].copy_from_slice(&length.to_be_bytes());
    }

    pub(super) fn is_full(&self) -> bool {
        self.output.len() >= FLUSH_BYTES
    }

    /// Frees the memory of the output. A slow client may get the rest of it only with the next flush.
    pub(super) async fn write(&mut self) -> io::Result<()> {
        let is_large = self.output.len() > 4 * FLUSH_BYTES;
        let written = poll_fn(|context| {
            while !self.output.is_empty() {
                let stream = Pin::new(&mut self.stream);
                let written = ready!(match &mut self.stalls {
                    Some(stalls) => stalls.poll_write(stream, context, &[IoSlice::new(&self.output)]),
                    None => stream.poll_write(context, &self.output),
                })?;
                if written == 0 {
                    return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
                }
                self.output.advance(written);
            }
            Poll::Ready(io::Result::Ok(()))
        });
        timeout(WRITE_TIMEOUT, written).await??;

        if is_large {
            self.output = BytesMut::new();
        }
        Ok(())
    }

    pub(super) async fn flush(&mut self) -> io::Result<()> {
        self.write().await?;

        let flushed = poll_fn(|context| {
            if let Some(stalls) = &mut self.stalls {
                ready!(stalls.poll_drain(Pin::new(&mut self.stream), context))?;
            }
            Pin::new(&mut self.stream).poll_flush(context)
        });
        timeout(WRITE_TIMEOUT, flushed).await?
    }
}

fn decode(mut frame: BytesMut) -> io::Result<Frontend> {
    let mut context = DecodeContext::new(ProtocolVersion::PROTOCOL3_0);
    (context.awaiting_frontend_ssl, context.awaiting_frontend_startup) = (false, false);
    Frontend::decode(&mut frame, &context)
        .map_err(invalid)?
        .ok_or_else(|| invalid("a protocol message is cut off"))
}

fn fields(severity: &str, code: &str, message: &str) -> Vec<(u8, String)> {
    let message = message.chars().filter(|character| *character != '\0').take(4000).collect();
    vec![(b'S', severity.to_owned()), (b'V', severity.to_owned()), (b'C', code.to_owned()), (b'M', message)]
}

pub(super) fn invalid(problem: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, problem.to_string())
}
