//! The frames of the protocol: three bytes of length, a number, and what they carry.

use bytes::{Buf, Bytes, BytesMut};

use super::{ConnectionError, Row};

/// A longer payload goes on in the next packet.
const PAYLOAD_MAX: usize = 0xFF_FFFF;
const HEADER: usize = 4;

/// What has arrived, and the numbers of packets.
#[derive(Debug, Default)]
pub(super) struct Packets {
    input: BytesMut,
    /// The parts of a long payload that have arrived.
    long: BytesMut,
    number: u8,
}

impl Packets {
    pub(super) const fn input(&mut self) -> &mut BytesMut {
        &mut self.input
    }

    /// Each command begins to count anew.
    pub(super) const fn restart(&mut self) {
        self.number = 0;
    }

    /// Takes a payload that has arrived whole.
    pub(super) fn take(&mut self) -> Option<Bytes> {
        loop {
            let [a, b, c, number] = *self.input.first_chunk::<HEADER>()?;
            let length = u32::from_le_bytes([a, b, c, 0]) as usize;
            if self.input.len() < HEADER + length {
                return None;
            }
            self.number = number.wrapping_add(1);
            self.input.advance(HEADER);
            let payload = self.input.split_to(length);
            if length == PAYLOAD_MAX {
                self.long.unsplit(payload);
                continue;
            }
            if self.long.is_empty() {
                return Some(payload.freeze());
            }
            let mut whole = std::mem::take(&mut self.long);
            whole.extend_from_slice(&payload);
            return Some(whole.freeze());
        }
    }

    /// The packets of a payload.
    pub(super) fn write(&mut self, payload: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(payload.len() + HEADER);
        let mut rest = payload;
        loop {
            let (part, more) = rest.split_at(rest.len().min(PAYLOAD_MAX));
            bytes.extend_from_slice(&u32::try_from(part.len()).unwrap_or_default().to_le_bytes()[..3]);
            bytes.push(self.number);
            bytes.extend_from_slice(part);
            self.number = self.number.wrapping_add(1);
            if part.len() < PAYLOAD_MAX {
                return bytes;
            }
            rest = more;
        }
    }
}

/// The values of a row, which share its memory.
pub(super) fn split(mut packet: Bytes, columns: usize) -> Result<Row, ConnectionError> {
    let mut row = Row::new();
    for _ in 0..columns {
        let Some(length) = read_packed(&mut packet)? else {
            row.push(None);
            continue;
        };
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        if length > packet.len() {
            return Err(broken("a value is longer than its row"));
        }
        row.push(Some(packet.split_to(length)));
    }
    Ok(row)
}

/// A number of one to nine bytes; none stands for null.
pub(crate) fn read_packed(bytes: &mut Bytes) -> Result<Option<u64>, ConnectionError> {
    let size = match bytes.first() {
        None => return Err(broken("a row has fewer values than columns")),
        Some(0xFB) => {
            bytes.advance(1);
            return Ok(None);
        }
        Some(0xFC) => 2,
        Some(0xFD) => 3,
        Some(0xFE) => 8,
        Some(small) => {
            let number = u64::from(*small);
            bytes.advance(1);
            return Ok(Some(number));
        }
    };
    bytes.advance(1);
    if bytes.len() < size {
        return Err(broken("a length field is incomplete"));
    }
    let number = bytes.split_to(size);
    Ok(Some(number.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))))
}

fn broken(problem: &str) -> ConnectionError {
    ConnectionError::Protocol(problem.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payload_is_taken_once_it_is_whole() {
        let mut packets = Packets::default();
        packets.input().extend_from_slice(b"\x02\0\0\x05a");
        assert_eq!(packets.take(), None);
        packets.input().extend_from_slice(b"bc");
        assert_eq!(packets.take(), Some(Bytes::from_static(b"ab")));
        assert_eq!((packets.number, &**packets.input()), (6, &b"c"[..]));
    }

    #[test]
    fn long_payload_has_several_packets() {
        let payload = vec![7; PAYLOAD_MAX + 3];
        let mut packets = Packets::default();
        let bytes = packets.write(&payload);
        assert_eq!(bytes.len(), payload.len() + 2 * HEADER);
        let mut reader = Packets::default();
        reader.input().extend_from_slice(&bytes[..PAYLOAD_MAX + HEADER]);
        assert_eq!(reader.take(), None);
        reader.input().extend_from_slice(&bytes[PAYLOAD_MAX + HEADER..]);
        assert_eq!(reader.take().unwrap(), payload);
        let exact = packets.write(&payload[..PAYLOAD_MAX]);
        assert_eq!(exact.len(), PAYLOAD_MAX + 2 * HEADER, "an empty packet ends it");
    }

    #[test]
    fn row_has_values_and_nulls() {
        let row = |bytes: &'static [u8]| split(Bytes::from_static(bytes), 2);
        assert_eq!(row(b"\xfb\xfc\x02\0hi").unwrap(), [None, Some(Bytes::from_static(b"hi"))]);
        for broken in
            [&b"\x01a"[..], b"\x01a\xfc\x01", b"\x01a\x05b", b"\xfe\xff\xff\xff\xff\xff\xff\xff\xffa"]
        {
            row(broken).unwrap_err();
        }
    }
}
