use bytes::{BufMut, Bytes, BytesMut};

use super::{Layout, STRING_MAX, varint_len};
use crate::KafkaString;
use crate::error::Problem;

/// Bytes that a [`Writer`] buffers on the stack before it appends them.
const STAGED_MAX: usize = 128;

/// Writes the values of a message in order, or only counts their bytes.
///
/// A value that cannot be written is reported by [`fail`](Self::fail) and skipped, and the rest is still written. So
/// the generated code needs no error handling; the message checks `problem` at the end.
///
/// Most values take a few bytes. They are buffered on the stack, where the compiler turns each into a plain store, and
/// are appended together, at the latest when the writer is dropped.
#[derive(Debug)]
pub struct Writer<'a> {
    /// `None` if bytes are only counted.
    buffer: Option<&'a mut BytesMut>,
    /// Number of bytes that were appended or counted, without the buffered ones.
    flushed: usize,
    staged: [u8; STAGED_MAX],
    staged_len: usize,
    problem: Option<(Problem, usize)>,
}

impl<'a> Writer<'a> {
    /// Appends to `buffer`.
    pub fn new(buffer: &'a mut BytesMut) -> Self {
        Self::of(Some(buffer))
    }

    /// Counts bytes and keeps none.
    pub(crate) fn counting() -> Self {
        Self::of(None)
    }

    fn of(buffer: Option<&'a mut BytesMut>) -> Self {
        Self { buffer, flushed: 0, staged: [0; STAGED_MAX], staged_len: 0, problem: None }
    }

    /// Bytes written so far.
    pub(crate) fn written(&self) -> usize {
        self.flushed + self.staged_len
    }

    /// The first value that cannot be written, with its offset.
    pub(crate) fn problem(&self) -> Option<(Problem, usize)> {
        self.problem
    }

    /// Reports that the current value cannot be written.
    #[cold]
    pub fn fail(&mut self, problem: Problem) {
        let position = self.written();
        self.problem.get_or_insert((problem, position));
    }

    /// Appends `bytes`.
    #[inline]
    pub fn put(&mut self, bytes: &[u8]) {
        let end = self.staged_len + bytes.len();
        match self.staged.get_mut(self.staged_len..end) {
            Some(staged) => {
                staged.copy_from_slice(bytes);
                self.staged_len = end;
            }
            None => self.put_unstaged(bytes),
        }
    }

    /// Appends the buffered bytes first. Long values are not buffered at all.
    #[cold]
    #[inline(never)]
    fn put_unstaged(&mut self, bytes: &[u8]) {
        self.flush();
        match self.staged.get_mut(..bytes.len()) {
            Some(staged) => {
                staged.copy_from_slice(bytes);
                self.staged_len = bytes.len();
            }
            None => {
                self.flushed += bytes.len();
                if let Some(buffer) = &mut self.buffer {
                    buffer.put_slice(bytes);
                }
            }
        }
    }

    fn flush(&mut self) {
        if let Some(buffer) = &mut self.buffer {
            buffer.put_slice(&self.staged[..self.staged_len]);
        }
        self.flushed += self.staged_len;
        self.staged_len = 0;
    }

    /// Appends an unsigned varint.
    #[inline]
    pub fn put_varint(&mut self, value: u32) {
        match value {
            0..0x80 => self.put(&[value as u8]),
            _ => self.put_long_varint(value),
        }
    }

    fn put_long_varint(&mut self, value: u32) {
        let mut bytes = [0; 5];
        let len = varint_len(value);
        for (index, byte) in bytes[..len].iter_mut().enumerate() {
            *byte = (value >> (7 * index)) as u8 | 0x80;
        }
        bytes[len - 1] &= 0x7f;
        self.put(&bytes[..len]);
    }

    /// Appends the length before a string that is not null.
    fn put_string_len(&mut self, len: usize, layout: Layout) {
        match layout.flexible {
            true => self.put_varint(len as u32 + 1),
            false => self.put(&(len as i16).to_be_bytes()),
        }
    }

    /// Appends the length before bytes, or the count before an array.
    pub fn put_len(&mut self, len: usize, layout: Layout) {
        let Ok(signed) = i32::try_from(len) else { return self.fail(Problem::TooLong(len)) };
        match layout.flexible {
            true => self.put_varint(signed as u32 + 1),
            false => self.put(&signed.to_be_bytes()),
        }
    }

    /// Appends a string.
    pub fn put_string(&mut self, text: &KafkaString, layout: Layout) {
        if text.len() > STRING_MAX {
            return self.fail(Problem::StringTooLong(text.len()));
        }
        self.put_string_len(text.len(), layout);
        self.put(text.as_str().as_bytes());
    }

    /// Appends bytes and their length.
    pub fn put_bytes(&mut self, bytes: &Bytes, layout: Layout) {
        self.put_len(bytes.len(), layout);
        self.put(bytes);
    }

    /// Appends a null string.
    pub fn put_null_string(&mut self, layout: Layout) {
        match layout.flexible {
            true => self.put(&[0]),
            false => self.put(&(-1_i16).to_be_bytes()),
        }
    }

    /// Appends null bytes or a null array.
    pub fn put_null(&mut self, layout: Layout) {
        match layout.flexible {
            true => self.put(&[0]),
            false => self.put(&(-1_i32).to_be_bytes()),
        }
    }
}

impl Drop for Writer<'_> {
    fn drop(&mut self) {
        self.flush();
    }
}
