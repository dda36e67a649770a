//! Where packets are written to. Each is written twice: first to measure it, since its length comes before its content.

use bytes::BytesMut;

/// Takes bytes.
pub(super) trait Sink {
    fn put(&mut self, bytes: &[u8]);

    /// Says that a value has no form on the wire.
    fn refuse(&mut self) {}
}

/// Bytes that were measured before.
impl Sink for BytesMut {
    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

/// Counts bytes instead of keeping them.
#[derive(Debug, Default)]
pub(super) struct Measure {
    pub(super) bytes: usize,
    /// A string is longer than its two bytes of length can say.
    pub(super) is_refused: bool,
}

impl Sink for Measure {
    fn put(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len();
    }

    fn refuse(&mut self) {
        self.is_refused = true;
    }
}

/// The size of what `write` writes.
pub(super) fn measure(write: impl FnOnce(&mut Measure)) -> usize {
    let mut measure = Measure::default();
    write(&mut measure);
    measure.bytes
}
