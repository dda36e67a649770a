//! The messages inside the two-way copy of a replication connection.

use bytes::{BufMut, Bytes, BytesMut};
use ottla_debezium::Timestamp;

use super::Lsn;
use crate::databases::reader::{DecodeError, Reader};

/// What the server sends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServerMessage {
    /// A message of the decoder.
    Data {
        /// Its position. Messages about tables have none.
        start: Lsn,
        /// What the decoder wrote.
        bytes: Bytes,
    },
    /// The server is there.
    Keepalive {
        /// The end of the log that the server has decoded.
        end: Lsn,
        /// Whether it closes the connection unless it soon gets a [`status_update`].
        wants_reply: bool,
    },
}

impl ServerMessage {
    /// Reads a message.
    ///
    /// # Errors
    ///
    /// The message breaks off or has an unknown kind.
    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("replication", bytes);
        match reader.u8("kind")? {
            b'w' => {
                reader.is_now("XLogData");
                let start = Lsn(reader.u64("start")?);
                reader.u64("end")?;
                reader.u64("time")?;
                Ok(Self::Data { start, bytes: reader.rest() })
            }
            b'k' => {
                reader.is_now("Primary keepalive");
                let end = Lsn(reader.u64("end")?);
                reader.u64("time")?;
                Ok(Self::Keepalive { end, wants_reply: reader.u8("reply")? == 1 })
            }
            other => Err(reader.error("kind", format!("'{}' is neither w nor k", other.escape_ascii()))),
        }
    }
}

/// Tells the server that it may delete its log before `confirmed`, which Kafka has for good.
pub fn status_update(confirmed: Lsn, now: Timestamp) -> Bytes {
    status([confirmed; 3], now)
}

/// Tells the server that all before `received` has arrived, and confirms nothing. A server that shuts down waits until the flushed
/// position is the end of its log; without such a position the written one counts.
pub fn receipt(received: Lsn, now: Timestamp) -> Bytes {
    status([received, Lsn::INVALID, Lsn::INVALID], now)
}

fn status(written_flushed_applied: [Lsn; 3], now: Timestamp) -> Bytes {
    let mut bytes = BytesMut::with_capacity(34);
    bytes.put_u8(b'r');
    for position in written_flushed_applied {
        bytes.put_u64(position.0);
    }
    bytes.put_i64(now.to_postgres());
    bytes.put_u8(0);
    bytes.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_has_its_position() {
        let bytes = b"w\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x03rest";
        let message = ServerMessage::decode(Bytes::from_static(bytes)).unwrap();
        assert_eq!(message, ServerMessage::Data { start: Lsn(1), bytes: Bytes::from_static(b"rest") });
    }

    #[test]
    fn keepalive_may_want_a_reply() {
        let bytes = b"k\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\x01";
        let message = ServerMessage::decode(Bytes::from_static(bytes)).unwrap();
        assert_eq!(message, ServerMessage::Keepalive { end: Lsn(1), wants_reply: true });
        let error = ServerMessage::decode(Bytes::from_static(&bytes[..17])).unwrap_err();
        assert_eq!(error.to_string(), "Primary keepalive: reply at byte 17: 1 bytes expected, 0 left");
    }

    #[test]
    fn receipt_confirms_nothing() {
        let bytes = receipt(Lsn(7), Timestamp::from_postgres(9));
        assert_eq!((bytes[8], &bytes[9..25]), (7, &[0; 16][..]));
    }

    #[test]
    fn status_confirms_one_position() {
        let bytes = status_update(Lsn(7), Timestamp::from_postgres(9));
        assert_eq!(bytes.len(), 34);
        assert_eq!(&bytes[..9], b"r\0\0\0\0\0\0\0\x07");
        assert_eq!(&bytes[25..], b"\0\0\0\0\0\0\0\x09\0");
    }
}
