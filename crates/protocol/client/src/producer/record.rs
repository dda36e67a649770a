//! A record to send.

use ottla_record::{Header, Timestamp};

/// A record to send. It borrows its data, which is copied into the batch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ProducerRecord<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The partition; `None` to choose it by the key or with the sticky partitioner.
    pub partition: Option<i32>,
    /// The timestamp; `None` for the current time.
    pub timestamp: Option<Timestamp>,
    /// The key; `None` for null.
    pub key: Option<&'a [u8]>,
    /// The value; `None` for null.
    pub value: Option<&'a [u8]>,
    /// The headers, in order. Keys need not be unique.
    pub headers: &'a [Header<'a>],
}

/// The most bytes of a record besides key, value and headers.
const RECORD_OVERHEAD: usize = 21;
/// The bytes of a length or count as a zigzag varint.
const fn varint(number: usize) -> usize {
    let mut bytes = 1;
    // The first byte has 6 bits besides the sign, the others 7.
    while bytes < 5 && number >> (7 * bytes - 1) > 0 {
        bytes += 1;
    }
    bytes
}

impl<'a> ProducerRecord<'a> {
    /// A record with only a value.
    pub fn value(topic: &'a str, value: &'a [u8]) -> Self {
        Self { topic, value: Some(value), ..Self::default() }
    }

    /// A record with a key and a value.
    pub fn keyed(topic: &'a str, key: &'a [u8], value: &'a [u8]) -> Self {
        Self { topic, key: Some(key), value: Some(value), ..Self::default() }
    }

    /// The most bytes of a batch with only this record.
    pub(super) fn size_at_most(&self) -> usize {
        let bytes = |bytes: Option<&[u8]>| bytes.map_or(1, |bytes| varint(bytes.len()) + bytes.len());
        let header = |header: &Header<'_>| bytes(Some(header.key)) + bytes(header.value);
        let headers: usize = self.headers.iter().map(header).sum();
        let contents = bytes(self.key) + bytes(self.value) + varint(self.headers.len()) + headers;
        ottla_record::HEADER_SIZE + RECORD_OVERHEAD + contents
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_count_with_their_own_size() {
        let size = |value: usize| ProducerRecord::value("t", &vec![0; value]).size_at_most() - value;
        // The headers of the batch and the record, the null key, the length of the value and the number of headers.
        let fixed = 61 + 21 + 1 + 1;
        assert_eq!(
            [0, 63, 64, 8191, 8192, 1_048_575, 1_048_576].map(size),
            [1, 1, 2, 2, 3, 3, 4].map(|n| fixed + n)
        );
        let header = Header { key: b"k", value: None };
        let record = ProducerRecord { headers: &[header], ..ProducerRecord::keyed("t", b"key", b"") };
        assert_eq!(record.size_at_most(), 61 + 21 + 4 + 1 + 1 + 3);
    }
}
