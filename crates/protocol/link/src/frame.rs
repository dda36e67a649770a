//! Frames of Kafka's protocol: a size of 32 bits, followed by as many bytes.

use bytes::{Buf, Bytes, BytesMut};
use ottla_wire::api::{ApiKey, Request, RequestBody};
use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::header::RequestHeader;
use ottla_wire::{EncodeError, KafkaString, Message};
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::error::ConnectionError;
use crate::protocol::OtherProtocol;
use crate::throttle;

/// Bytes to read at a time, and to allocate for an announced size before any have arrived.
const READ_BYTES: usize = 64 << 10;

/// The correlation id comes after the frame's size, the API key and the version.
const CORRELATION_ID_AT: usize = 4 + 2 + 2;

/// A request in its frame, without its correlation id.
///
/// The code that sends it takes this type for all APIs, so that it is compiled only once.
#[derive(Debug)]
pub struct RequestFrame {
    pub(crate) api: ApiKey,
    pub(crate) version: i16,
    /// Where the response has its throttle time.
    pub(crate) throttle_position: Option<usize>,
    bytes: BytesMut,
}

impl RequestFrame {
    /// Writes a request.
    ///
    /// # Errors
    ///
    /// The request cannot be written at this version.
    pub fn new<R: Request>(body: &R, version: i16, client_id: &KafkaString) -> Result<Self, EncodeError> {
        let mut frame = Self::begin(R::KEY, version, client_id, body.encoded_len(version)?)?;
        body.encode(version, &mut frame.bytes)?;
        frame.throttle_position = throttle::position(R::KEY, version, R::Response::SCHEMA);
        Ok(frame)
    }

    /// Writes a request of any API.
    ///
    /// # Errors
    ///
    /// The request cannot be written at this version.
    pub fn of_body(body: &RequestBody, version: i16, client_id: &KafkaString) -> Result<Self, EncodeError> {
        let api = body.api_key();
        let mut frame = Self::begin(api, version, client_id, body.encoded_len(version)?)?;
        body.encode(version, &mut frame.bytes)?;
        frame.throttle_position =
            api.api().and_then(|api| throttle::position(api.key, version, api.response));
        Ok(frame)
    }

    /// Size and header of a request whose body takes `body_len` bytes.
    fn begin(
        api: ApiKey,
        version: i16,
        client_id: &KafkaString,
        body_len: usize,
    ) -> Result<Self, EncodeError> {
        let header = RequestHeader {
            request_api_key: api.number(),
            request_api_version: version,
            correlation_id: 0,
            client_id: Some(client_id.clone()),
            unknown_tagged_fields: UnknownTaggedFields::default(),
        };
        let header_version = api.request_header_version(version);
        let len = header.encoded_len(header_version)? + body_len;
        let mut bytes = BytesMut::with_capacity(4 + len);
        bytes.extend_from_slice(&u32::try_from(len).unwrap_or(u32::MAX).to_be_bytes());
        header.encode(header_version, &mut bytes)?;
        Ok(Self { api, version, throttle_position: None, bytes })
    }

    /// The bytes to send.
    pub(crate) fn with_correlation_id(mut self, id: i32) -> Bytes {
        self.bytes[CORRELATION_ID_AT..][..4].copy_from_slice(&id.to_be_bytes());
        self.bytes.freeze()
    }
}

/// Reads the frames of responses.
#[derive(Debug)]
pub struct FrameReader<S> {
    stream: S,
    buffer: BytesMut,
    limit: usize,
    /// The size of the last frame.
    last_bytes: usize,
}

impl<S: AsyncRead + Unpin> FrameReader<S> {
    /// Reads answers of at most `limit` bytes.
    pub fn new(stream: S, limit: usize) -> Self {
        Self { stream, buffer: BytesMut::new(), limit, last_bytes: 0 }
    }

    pub(crate) fn stream_mut(&mut self) -> &mut S {
        &mut self.stream
    }

    /// The next frame, without its size.
    ///
    /// No bytes are lost if the future is dropped.
    pub async fn next(&mut self) -> Result<Bytes, ConnectionError> {
        self.fill(4).await?;
        let size = (&self.buffer[..4]).get_i32();
        let bytes = usize::try_from(size).ok().filter(|size| (4..=self.limit).contains(size));
        let bytes = bytes.ok_or_else(|| match OtherProtocol::of(&self.buffer) {
            Some(protocol) => ConnectionError::OtherProtocol(protocol),
            None => ConnectionError::AnswerSize { size, limit: self.limit },
        })?;
        self.fill(4 + bytes).await?;
        self.last_bytes = bytes;
        self.buffer.advance(4);
        Ok(self.buffer.split_to(bytes).freeze())
    }

    /// Gives up the buffer after a large frame, whose memory an idle connection would otherwise keep.
    pub(crate) fn release(&mut self) {
        if self.buffer.is_empty() && self.last_bytes > READ_BYTES {
            self.buffer = BytesMut::new();
        }
    }

    /// Reads until the buffer holds this many bytes. It grows with the bytes that have arrived, not with the announced size, but at
    /// once up to the size of the last frame.
    async fn fill(&mut self, bytes: usize) -> Result<(), ConnectionError> {
        while self.buffer.len() < bytes {
            let missing = bytes - self.buffer.len();
            let expected = self.buffer.len().max(self.last_bytes);
            let wanted = missing.min(expected).max(READ_BYTES);
            // Small frames share a buffer, which would otherwise be replaced while an earlier frame is in use.
            if self.buffer.capacity() - self.buffer.len() < missing.min(wanted).max(READ_BYTES / 4) {
                self.buffer.reserve(wanted);
            }
            if self.stream.read_buf(&mut self.buffer).await? == 0 {
                return Err(ConnectionError::ClosedByNode);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    async fn read(bytes: &[u8], limit: usize) -> Result<Bytes, ConnectionError> {
        FrameReader::new(bytes, limit).next().await
    }

    #[tokio::test]
    async fn several_frames_in_one_stream() {
        let mut reader = FrameReader::new(&b"\0\0\0\x04abcd\0\0\0\x05efghi"[..], 10);
        assert_eq!(reader.next().await.unwrap(), "abcd");
        assert_eq!(reader.next().await.unwrap(), "efghi");
        assert!(matches!(reader.next().await, Err(ConnectionError::ClosedByNode)));
    }

    #[tokio::test]
    async fn wrong_size_is_refused() {
        for (bytes, size) in [(b"\0\0\0\x0b", 11), (b"\xff\xff\xff\xff", -1), (b"\0\0\0\x03", 3)] {
            let Err(ConnectionError::AnswerSize { size: found, limit: 10 }) = read(bytes, 10).await else {
                panic!("{size} accepted")
            };
            assert_eq!(found, size);
        }
    }

    #[tokio::test]
    async fn other_protocols_are_named() {
        for (answer, expected) in [
            (&b"HTTP/1.1 400 Bad Request\r\n"[..], OtherProtocol::Http),
            (b"<!DOCTYPE HTML>", OtherProtocol::Http),
            (b"<html>", OtherProtocol::Http),
            (b"\x15\x03\x01\0\x02\x02\x46", OtherProtocol::Tls),
            (b"SSH-2.0-OpenSSH_9.2", OtherProtocol::Ssh),
        ] {
            let Err(ConnectionError::OtherProtocol(found)) = read(answer, 1 << 28).await else {
                panic!("{expected:?} not recognised")
            };
            assert_eq!(found, expected);
        }
    }

    #[tokio::test]
    async fn stream_that_ends_within_a_frame() {
        assert!(matches!(read(b"\0\0\0\x08abcd", 10).await, Err(ConnectionError::ClosedByNode)));
    }

    #[tokio::test]
    async fn announced_size_allocates_no_memory() {
        let (mut node, client) = tokio::io::duplex(64);
        let mut reader = FrameReader::new(client, 1 << 30);
        node.write_all(b"\x3f\xff\xff\xffab").await.unwrap();
        let waiting = tokio::time::timeout(std::time::Duration::from_millis(1), reader.next());
        assert!(waiting.await.is_err());
        assert!(reader.buffer.capacity() <= 4 * READ_BYTES);
    }

    #[tokio::test]
    async fn buffer_grows_at_once_to_the_last_size() {
        let (mut node, client) = tokio::io::duplex(4 << 20);
        let mut reader = FrameReader::new(client, 1 << 30);
        let frame = [&(1_i32 << 20).to_be_bytes()[..], &vec![7; 1 << 20]].concat();
        node.write_all(&frame).await.unwrap();
        assert_eq!(reader.next().await.unwrap(), frame[4..]);
        node.write_all(b"\x3f\xff\xff\xffab").await.unwrap();
        let waiting = tokio::time::timeout(std::time::Duration::from_millis(1), reader.next());
        assert!(waiting.await.is_err());
        assert!((1 << 20..4 << 20).contains(&reader.buffer.capacity()), "{}", reader.buffer.capacity());
    }
}
