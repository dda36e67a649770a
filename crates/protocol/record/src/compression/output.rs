//! The buffer for decompressed bytes, with its limit.

/// Why decompression failed; the caller adds codec and limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    TooLarge,
    Truncated,
    Corrupt(&'static str),
}

/// The decompressed bytes so far.
///
/// The vector keeps its length between uses, so that its bytes are zeroed only once.
#[derive(Debug)]
pub(super) struct Output<'a> {
    space: &'a mut Vec<u8>,
    filled: usize,
    limit: usize,
}

impl<'a> Output<'a> {
    pub(super) const fn new(space: &'a mut Vec<u8>, limit: usize) -> Self {
        Self { space, filled: 0, limit }
    }

    /// Space for the next `size` bytes, but at most one byte more than the limit allows. A decoder that exceeds the
    /// limit then fills this byte, and [`Self::advance`] fails.
    pub(super) fn room(&mut self, size: usize) -> &mut [u8] {
        let end = self.filled.saturating_add(size).min(self.limit.saturating_add(1));
        if self.space.len() < end {
            self.grow(end);
        }
        &mut self.space[self.filled..end]
    }

    /// At least doubles the buffer, as vectors do, but not beyond the limit.
    fn grow(&mut self, end: usize) {
        let doubled = self.space.len().saturating_mul(2).min(self.limit.saturating_add(1));
        let size = end.max(doubled);
        self.space.reserve_exact(size - self.space.len());
        self.space.resize(size, 0);
    }

    /// Free bytes in the buffer without growing it.
    pub(super) fn at_hand(&self) -> usize {
        self.space.len() - self.filled
    }

    /// Marks the first `written` bytes of the space as output.
    pub(super) fn advance(&mut self, written: usize) -> Result<(), Failure> {
        self.filled += written;
        if self.filled > self.limit { Err(Failure::TooLarge) } else { Ok(()) }
    }

    pub(super) fn append(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        let room = self.room(bytes.len());
        let size = room.len();
        room.copy_from_slice(&bytes[..size]);
        self.advance(size)
    }

    /// Whether the limit leaves less than `size` bytes.
    pub(super) fn is_cut(&self, size: usize) -> bool {
        self.filled.saturating_add(size) > self.limit.saturating_add(1)
    }

    pub(super) const fn filled(&self) -> usize {
        self.filled
    }

    pub(super) fn finish(self) -> &'a [u8] {
        &self.space[..self.filled]
    }
}
