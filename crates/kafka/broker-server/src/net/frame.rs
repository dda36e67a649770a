//! Splits received bytes into frames: a size, then that many bytes.

use std::cell::Cell;
use std::sync::Arc;

use bytes::{Buf, BytesMut};
use ottla_broker::gates::memory::{Lease, RequestMemory};
use ottla_wire::api::ApiKey;

const SIZE_BYTES: usize = 4;

/// Bytes that a connection reads at once at first. A producer's usual batch of 16 KiB fits with its header.
const READ_AHEAD_BYTES: usize = 20 << 10;

/// Bytes that a connection reads at once if its client sends many requests without waiting.
const READ_AHEAD_BYTES_MAX: usize = 80 << 10;

/// Bytes that a connection may buffer without a lease from the shared memory. Most requests fit, so they are served even while
/// large ones use up that memory.
const OWN_BYTES: usize = 2 * READ_AHEAD_BYTES;

thread_local! {
    /// The buffer of the last connection that needed none any more, for the next one that reads.
    static SPARE: Cell<BytesMut> = Cell::default();
}

/// The size of a frame is negative or too large.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a request of {size} bytes exceeds the maximum of {max} (socket.request.max.bytes)")]
pub(crate) struct FrameSizeError {
    /// The size that the client sent.
    pub(crate) size: i32,
    /// The largest allowed.
    pub(crate) max: i32,
}

/// A complete frame, without its size.
#[derive(Debug)]
pub(super) struct Frame {
    pub(super) bytes: BytesMut,
    /// The shared memory that it uses; none for a small one.
    pub(super) lease: Option<Lease>,
}

/// Received bytes that are not handled yet.
#[derive(Debug)]
pub(super) struct Incoming {
    buffer: BytesMut,
    /// The most bytes that the buffer has had room for; 0 if it has no memory.
    buffer_bytes: usize,
    size_max: i32,
    memory: Arc<RequestMemory>,
    lease: Option<Lease>,
    /// Bytes to read at once.
    read_ahead: usize,
    /// Whether the last read filled its room, so that there is more to read.
    has_more: bool,
}

impl Incoming {
    /// Starts empty. Frames may have up to `size_max` bytes.
    pub(super) fn new(size_max: i32, memory: Arc<RequestMemory>) -> Self {
        Self {
            buffer: BytesMut::new(),
            buffer_bytes: 0,
            size_max,
            memory,
            lease: None,
            read_ahead: READ_AHEAD_BYTES,
            has_more: false,
        }
    }

    /// Changes the size limit of the frames to come.
    pub(super) fn set_size_max(&mut self, size_max: i32) {
        self.size_max = size_max;
    }

    /// Takes the next frame, if it is complete.
    ///
    /// # Errors
    ///
    /// If the size is negative or too large.
    pub(super) fn take_frame(&mut self) -> Result<Option<Frame>, FrameSizeError> {
        let Some(size) = self.frame_size()? else { return Ok(None) };
        if self.buffer.len() < SIZE_BYTES + size {
            return Ok(None);
        }
        self.buffer.advance(SIZE_BYTES);
        Ok(Some(Frame { bytes: self.buffer.split_to(size), lease: self.lease.take() }))
    }

    /// Whether the next frame is complete, or its size is invalid.
    pub(super) fn has_frame(&self) -> bool {
        match self.frame_size() {
            Ok(Some(size)) => self.buffer.len() >= SIZE_BYTES + size,
            Ok(None) => false,
            Err(_) => true,
        }
    }

    /// Whether the next request is of this API; false if its API has not arrived yet.
    pub(super) fn is_next(&self, api_key: ApiKey) -> bool {
        self.buffer.get(SIZE_BYTES..SIZE_BYTES + size_of::<i16>()) == Some(&(api_key as i16).to_be_bytes())
    }

    /// The buffer, with room for the next bytes; none if the shared memory is used up. The room grows with the received bytes,
    /// not with the announced size.
    pub(super) fn room(&mut self) -> Option<&mut BytesMut> {
        self.has_more = false;
        if !self.reserve_room() {
            return None;
        }
        if self.buffer_bytes == 0 {
            self.buffer = SPARE.take();
        }
        let more = self.wanted_bytes();
        self.buffer.reserve(more);
        self.buffer_bytes = self.buffer_bytes.max(self.buffer.capacity());
        Some(&mut self.buffer)
    }

    fn wanted_bytes(&self) -> usize {
        let wanted = match self.frame_size() {
            Ok(Some(size)) => (SIZE_BYTES + size).saturating_sub(self.buffer.len()),
            _ => READ_AHEAD_BYTES,
        };
        let wanted = wanted.clamp(1, self.buffer.len().max(READ_AHEAD_BYTES));
        // More than usual only for clients that have sent more, and not if requests share a limited memory.
        if self.read_ahead > READ_AHEAD_BYTES { wanted.max(self.read_ahead) } else { wanted }
    }

    /// Whether the client has sent more than was read.
    pub(super) fn has_more(&self) -> bool {
        self.has_more
    }

    /// Notes how many bytes a read found, and how many it had room for: the next one has more room if the client had sent
    /// more.
    pub(super) fn note_read(&mut self, bytes: usize, room: usize) {
        self.has_more = bytes >= room;
        if self.has_more && !self.memory.is_limited() {
            self.read_ahead = (2 * self.read_ahead).min(READ_AHEAD_BYTES_MAX);
        } else if bytes < self.read_ahead / 8 {
            self.read_ahead = READ_AHEAD_BYTES;
        }
    }

    /// Reserves memory for the next bytes. Returns false if none is left.
    pub(super) fn reserve_room(&mut self) -> bool {
        let bytes = self.buffer.len() + self.wanted_bytes();
        if bytes <= OWN_BYTES {
            return true;
        }
        if self.lease.is_none() {
            self.lease = self.memory.lease();
        }
        self.lease.as_mut().is_none_or(|lease| lease.grow_to(bytes))
    }

    /// Gives up the buffer if it is empty, since most connections are idle most of the time. The thread keeps it for the next
    /// read, unless a large request has made it grow, or requests share a limited memory.
    pub(super) fn free_if_empty(&mut self) {
        if self.buffer.is_empty() && self.buffer_bytes > 0 {
            let buffer = std::mem::take(&mut self.buffer);
            let is_usual = std::mem::take(&mut self.buffer_bytes) <= READ_AHEAD_BYTES_MAX;
            if is_usual && !self.memory.is_limited() {
                SPARE.set(buffer);
            }
        }
    }

    fn frame_size(&self) -> Result<Option<usize>, FrameSizeError> {
        let Some(size) = self.buffer.first_chunk::<SIZE_BYTES>() else { return Ok(None) };
        let size = i32::from_be_bytes(*size);
        match usize::try_from(size) {
            Ok(len) if size <= self.size_max => Ok(Some(len)),
            _ => Err(FrameSizeError { size, max: self.size_max }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn incoming_with(bytes: &[u8]) -> Incoming {
        let mut incoming = Incoming::new(100, Arc::default());
        incoming.room().unwrap().extend_from_slice(bytes);
        incoming
    }

    #[test]
    fn takes_frames_one_by_one() {
        let mut incoming = incoming_with(b"\0\0\0\x02ab\0\0\0\x01c\0\0");
        assert_eq!(incoming.take_frame().unwrap().unwrap().bytes, b"ab"[..]);
        assert!(incoming.has_frame());
        assert_eq!(incoming.take_frame().unwrap().unwrap().bytes, b"c"[..]);
        assert!(!incoming.has_frame());
        assert!(incoming.take_frame().unwrap().is_none());
    }

    #[test]
    fn invalid_sizes_are_refused() {
        let size_error = |size| FrameSizeError { size, max: 100 };
        assert_eq!(incoming_with(&(-1_i32).to_be_bytes()).take_frame().unwrap_err(), size_error(-1));
        assert_eq!(incoming_with(&101_i32.to_be_bytes()).take_frame().unwrap_err(), size_error(101));
        assert!(incoming_with(&101_i32.to_be_bytes()).has_frame());
    }

    #[test]
    fn announced_size_takes_no_memory() {
        let memory = RequestMemory::new(1);
        let mut incoming = Incoming::new(i32::MAX, Arc::clone(&memory));
        incoming.room().unwrap().extend_from_slice(&1_000_000_000_i32.to_be_bytes());
        incoming.room();
        assert!(incoming.buffer.capacity() <= 4 * READ_AHEAD_BYTES);
        assert_eq!(memory.numbers(), Some((0, 1)));
    }

    #[test]
    fn large_frames_share_the_memory() {
        let memory = RequestMemory::new(1);
        let half = [&100_000_i32.to_be_bytes()[..], &[0; 50_000]].concat();
        let [mut first, mut second, mut third] = std::array::from_fn(|_| {
            let mut incoming = Incoming::new(i32::MAX, Arc::clone(&memory));
            incoming.room().unwrap().extend_from_slice(&half);
            incoming
        });
        assert!(first.room().is_some() && second.room().is_some() && third.room().is_none());
        first.buffer.extend_from_slice(&[0; 50_000]);
        let frame = first.take_frame().unwrap().unwrap();
        assert!(third.room().is_none(), "the frame still uses the memory");
        drop((frame, second));
        assert!(third.room().is_some());
    }

    #[test]
    fn client_that_sends_much_gets_more_room() {
        let mut incoming = incoming_with(b"");
        incoming.note_read(READ_AHEAD_BYTES, READ_AHEAD_BYTES);
        assert!(incoming.has_more());
        assert!(incoming.room().unwrap().capacity() >= 2 * READ_AHEAD_BYTES);
        assert!(!incoming.has_more());
        incoming.note_read(100, 2 * READ_AHEAD_BYTES);
        assert_eq!((incoming.has_more(), incoming.wanted_bytes()), (false, READ_AHEAD_BYTES));
    }

    #[test]
    fn empty_buffer_is_freed() {
        let mut incoming = incoming_with(b"\0\0\0\x01a\0");
        incoming.take_frame().unwrap();
        incoming.free_if_empty();
        assert_eq!(incoming.buffer, b"\0"[..]);
        incoming.buffer.clear();
        incoming.free_if_empty();
        assert_eq!(incoming.buffer.capacity(), 0);
    }
}
