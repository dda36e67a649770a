//! The events of the binary log, decoded without IO.
//!
//! An event is a header of 19 bytes, a body and, if the server writes them, four bytes of checksum. The first event of a connection
//! names the file; then comes the description of the format. Each change begins with a description of its table ([`TableMap`]), which
//! the rows behind it need.

mod compression;
mod gtid;
pub mod json;
mod json_path;
mod number;
mod row;
mod table_map;

use bytes::Bytes;
use bytestring::ByteString;

use crate::databases::reader::Reader;

pub use self::gtid::LogGtid;
pub use self::row::{RowImages, Rows, RowsKind};
pub use self::table_map::{LogColumn, TableMap};
pub use crate::databases::DecodeError;

/// What precedes each event.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Header {
    /// When the server wrote it, in seconds since 1970. Some events have no time.
    pub seconds: u32,
    /// The kind of event.
    pub kind: u8,
    /// `server_id` of the server that wrote it first.
    pub server: u32,
    /// Its bytes with this header.
    pub length: u32,
    /// Where the next event begins; 0 if the event is in no file.
    pub end: u64,
}

/// An event, as far as changes need it.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// How the file is written.
    Format,
    /// The file that follows.
    Rotate {
        /// Its name.
        file: ByteString,
        /// Where its first event begins.
        position: u64,
    },
    /// The server is there.
    Heartbeat,
    /// Events are missing in the server's log.
    Incident,
    /// The number of the transaction that follows.
    Gtid(LogGtid),
    /// A statement: `BEGIN`, `COMMIT`, or a change of the structure.
    Query {
        /// The connection that ran it.
        thread: u32,
        /// Its database.
        database: ByteString,
        /// Its text.
        statement: ByteString,
    },
    /// The statement whose rows follow.
    Statement(ByteString),
    /// The transaction is committed.
    Commit,
    /// The XA transaction is prepared. A statement of its own commits it later, or rolls it back.
    Prepare,
    /// The table whose rows follow, still to be decoded with [`TableMap::decode`].
    Table {
        /// Its number, by which rows name it.
        id: u64,
        /// The description.
        body: Bytes,
    },
    /// Changed rows.
    Rows(Rows),
    /// The events of a transaction that the server has compressed.
    Transaction(Vec<(Header, Event)>),
    /// All else.
    Other,
}

/// Decodes the events of one connection.
#[derive(Debug, Clone, Copy, Default)]
pub struct Decoder {
    /// Whether a checksum ends each event.
    has_checksums: bool,
    /// Where the last event ended.
    place: u64,
}

const HEADER_BYTES: usize = 19;
const CHECKSUM_BYTES: usize = 4;
/// The flag of events that readers need not know.
const IGNORABLE: u64 = 0x80;

/// The kinds of events. The highest are MariaDB's own.
mod kind {
    pub(super) const QUERY: u8 = 2;
    pub(super) const ROTATE: u8 = 4;
    pub(super) const FORMAT: u8 = 15;
    pub(super) const XID: u8 = 16;
    pub(super) const EXECUTE_LOAD: u8 = 18;
    pub(super) const TABLE_MAP: u8 = 19;
    pub(super) const WRITE_ROWS_1: u8 = 23;
    pub(super) const DELETE_ROWS_1: u8 = 25;
    pub(super) const INCIDENT: u8 = 26;
    pub(super) const HEARTBEAT: u8 = 27;
    pub(super) const ROWS_QUERY: u8 = 29;
    pub(super) const WRITE_ROWS_2: u8 = 30;
    pub(super) const DELETE_ROWS_2: u8 = 32;
    pub(super) const GTID: u8 = 33;
    pub(super) const ANONYMOUS_GTID: u8 = 34;
    pub(super) const XA_PREPARE: u8 = 38;
    pub(super) const PARTIAL_UPDATE: u8 = 39;
    pub(super) const TRANSACTION_PAYLOAD: u8 = 40;
    pub(super) const HEARTBEAT_2: u8 = 41;
    pub(super) const TAGGED_GTID: u8 = 42;
    pub(super) const ANNOTATE_ROWS: u8 = 160;
    pub(super) const MARIADB_GTID: u8 = 162;
    pub(super) const COMPRESSED_QUERY: u8 = 165;
    pub(super) const COMPRESSED_WRITE_1: u8 = 166;
    pub(super) const COMPRESSED_DELETE_2: u8 = 171;

    /// Kinds that change no table: the end of a file, variables and files for statements, lists of transactions, messages of
    /// group replication, checkpoints, and the start of encryption.
    pub(super) const WITHOUT_CHANGES: [u8; 15] = [3, 5, 9, 11, 13, 14, 17, 28, 34, 35, 36, 37, 161, 163, 164];
}

impl Header {
    /// Where the event begins; none if it is in no file.
    pub const fn start(&self) -> Option<u64> {
        if self.end == 0 { None } else { Some(self.end.saturating_sub(self.length as u64)) }
    }

    /// Whether the event precedes a transaction or a single statement. MySQL writes one even if they have no numbers.
    pub const fn is_gtid(&self) -> bool {
        matches!(self.kind, kind::GTID | kind::TAGGED_GTID | kind::ANONYMOUS_GTID | kind::MARIADB_GTID)
    }

    /// The header, and whether the event may be ignored.
    fn read(reader: &mut Reader) -> Result<(Self, bool), DecodeError> {
        let seconds = u32_of(reader, "time")?;
        let kind = reader.u8("kind")?;
        let (server, length) = (u32_of(reader, "server")?, u32_of(reader, "length")?);
        let end = reader.low_first("end", 4)?;
        let is_ignorable = reader.low_first("flags", 2)? & IGNORABLE != 0;
        Ok((Self { seconds, kind, server, length, end }, is_ignorable))
    }
}

fn u32_of(reader: &mut Reader, field: &'static str) -> Result<u32, DecodeError> {
    // Four bytes always fit.
    Ok(u32::try_from(reader.low_first(field, 4)?).unwrap_or_default())
}

impl Decoder {
    /// A decoder for a server whose events end with a checksum, or do not. Each file's first event corrects that.
    pub const fn new(has_checksums: bool) -> Self {
        Self { has_checksums, place: 0 }
    }

    /// Decodes an event as the server sent it.
    ///
    /// # Errors
    ///
    /// The event breaks off, or its checksum is wrong.
    pub fn decode(&mut self, bytes: &Bytes) -> Result<(Header, Event), DecodeError> {
        let mut reader = Reader::new("event", bytes.clone());
        let (mut header, is_ignorable) = Header::read(&mut reader)?;
        let body = match header.kind {
            kind::FORMAT => {
                self.has_checksums = has_checksums(&reader.rest());
                return Ok((header, Event::Format));
            }
            // It precedes the format, so its own bytes tell.
            kind::ROTATE if !is_intact(bytes) => reader.rest(),
            kind::ROTATE => without_checksum(&reader.rest()),
            _ if !self.has_checksums => reader.rest(),
            _ if is_intact(bytes) => without_checksum(&reader.rest()),
            _ => {
                return Err(
                    reader.error("checksum", "the event was corrupted in transit or on the server's disk")
                );
            }
        };
        let event = Event::decode(header.kind, body, is_ignorable)?;
        if header.end != 0 {
            self.place = widened(header.end, self.place.saturating_add(header.length.into()));
            header.end = self.place;
        }
        if let Event::Rotate { position, .. } = event {
            self.place = position;
        }
        Ok((header, event))
    }
}

/// Headers have only the low 32 bits of a position, and a large transaction makes a file longer than 4 GiB. Returns the position
/// with these bits that is nearest to the expected one.
fn widened(low: u64, expected: u64) -> u64 {
    let distance = (low.wrapping_sub(expected) << 32).cast_signed() >> 32;
    expected.checked_add_signed(distance).unwrap_or(low)
}

/// The format ends with the kind of checksums and a checksum.
fn has_checksums(body: &Bytes) -> bool {
    body.len().checked_sub(CHECKSUM_BYTES + 1).and_then(|at| body.get(at)) == Some(&1)
}

fn is_intact(event: &Bytes) -> bool {
    let Some(split) = event.len().checked_sub(CHECKSUM_BYTES).filter(|split| *split >= HEADER_BYTES) else {
        return false;
    };
    let (content, written) = event.split_at(split);
    crc_fast::crc32_iso_hdlc(content).to_le_bytes() == *written
}

fn without_checksum(body: &Bytes) -> Bytes {
    body.slice(..body.len().saturating_sub(CHECKSUM_BYTES))
}

impl Event {
    /// About how many bytes it has. The header does not tell that for events that were compressed or prepared.
    pub fn size(&self) -> usize {
        HEADER_BYTES
            + match self {
                Self::Rows(rows) => rows.size(),
                Self::Table { body, .. } => body.len(),
                Self::Query { statement, .. } | Self::Statement(statement) => statement.len(),
                _ => 0,
            }
    }

    fn decode(kind: u8, body: Bytes, is_ignorable: bool) -> Result<Self, DecodeError> {
        match kind {
            kind::ROTATE => {
                let mut reader = Reader::new("Rotate", body);
                let position = reader.low_first("position", 8)?;
                Ok(Self::Rotate { position, file: lossy(&reader.rest()) })
            }
            kind::QUERY | kind::COMPRESSED_QUERY | kind::EXECUTE_LOAD => query(kind, body),
            kind::XID => Ok(Self::Commit),
            // MySQL logs XA COMMIT … ONE PHASE so.
            kind::XA_PREPARE if body.first() == Some(&1) => Ok(Self::Commit),
            kind::XA_PREPARE => Ok(Self::Prepare),
            kind::TABLE_MAP => {
                let mut reader = Reader::new("Table_map", body);
                let id = reader.low_first("table", 6)?;
                reader.low_first("flags", 2)?;
                Ok(Self::Table { id, body: reader.rest() })
            }
            kind::WRITE_ROWS_1..=kind::DELETE_ROWS_1
            | kind::WRITE_ROWS_2..=kind::DELETE_ROWS_2
            | kind::PARTIAL_UPDATE
            | kind::COMPRESSED_WRITE_1..=kind::COMPRESSED_DELETE_2 => {
                Rows::decode(kind, body).map(Self::Rows)
            }
            kind::INCIDENT => Ok(Self::Incident),
            kind::HEARTBEAT | kind::HEARTBEAT_2 => Ok(Self::Heartbeat),
            kind::ROWS_QUERY => Ok(Self::Statement(lossy(&body.slice(1.min(body.len())..)))),
            kind::ANNOTATE_ROWS => Ok(Self::Statement(lossy(&body))),
            kind::GTID => gtid::mysql(body).map(Self::Gtid),
            kind::TAGGED_GTID => gtid::tagged(body).map(Self::Gtid),
            kind::MARIADB_GTID => gtid::mariadb(body).map(Self::Gtid),
            kind::TRANSACTION_PAYLOAD => payload(body),
            _ if is_ignorable || kind::WITHOUT_CHANGES.contains(&kind) => Ok(Self::Other),
            _ => {
                Err(Reader::new("event", body)
                    .error("kind", format!("{kind} is unknown, and may change rows")))
            }
        }
    }
}

fn query(kind: u8, body: Bytes) -> Result<Event, DecodeError> {
    let mut reader = Reader::new("Query", body);
    let thread = u32_of(&mut reader, "thread")?;
    reader.low_first("duration", 4)?;
    let database_length = usize::from(reader.u8("length of the database")?);
    reader.low_first("error", 2)?;
    let variables = usize::try_from(reader.low_first("length of the variables", 2)?).unwrap_or_default();
    if kind == kind::EXECUTE_LOAD {
        reader.bytes("file to load", 13)?;
    }
    reader.bytes("variables", variables)?;
    let database = lossy(&reader.bytes("database", database_length)?);
    reader.u8("end of the database")?;
    let mut statement = reader.rest();
    if kind == kind::COMPRESSED_QUERY {
        statement = compression::inflate("Query", &statement)?;
    }
    Ok(Event::Query { thread, database, statement: lossy(&statement) })
}

/// `binlog_transaction_compression`: events without checksums, behind fields that say how they are compressed.
fn payload(body: Bytes) -> Result<Event, DecodeError> {
    let mut reader = Reader::new("Transaction_payload", body);
    let (mut size, mut method) = (None, 0);
    loop {
        let field = table_map::packed(&mut reader, "kind of field")?;
        if field == 0 {
            break;
        }
        let length = table_map::packed_size(&mut reader, "length of a field")?;
        let mut value = Reader::new("Transaction_payload", reader.bytes("field", length)?);
        match field {
            2 => method = table_map::packed(&mut value, "compression")?,
            3 => size = Some(table_map::packed_size(&mut value, "size")?),
            _ => {}
        }
    }
    let events = compression::payload(method, size, reader.rest())?;
    let mut events = Reader::new("Transaction_payload", events);
    let mut decoded = Vec::new();
    while events.left() > 0 {
        let (header, is_ignorable) = Header::read(&mut events)?;
        let length = (header.length as usize).checked_sub(HEADER_BYTES);
        let length = length.ok_or_else(|| events.error("length", "the event is shorter than its header"))?;
        let body = events.bytes("event", length)?;
        if header.kind == kind::TRANSACTION_PAYLOAD {
            return Err(events.error("event", "nested compressed transactions are not supported"));
        }
        decoded.push((header, Event::decode(header.kind, body, is_ignorable)?));
    }
    Ok(Event::Transaction(decoded))
}

/// Statements may hold bytes that are no text, such as literals of old clients.
fn lossy(bytes: &Bytes) -> ByteString {
    ByteString::try_from(bytes.clone()).unwrap_or_else(|_| String::from_utf8_lossy(bytes).into_owned().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(kind: u8, end: u32, flags: u8, body: &[u8]) -> Bytes {
        let length = u32::try_from(HEADER_BYTES + body.len()).unwrap();
        let header =
            [&[0; 4][..], &[kind], &[1, 0, 0, 0], &length.to_le_bytes(), &end.to_le_bytes(), &[flags, 0]];
        [&header.concat()[..], body].concat().into()
    }

    #[test]
    fn positions_beyond_4_gib() {
        let mut decoder = Decoder::new(false);
        let mut end = |low| decoder.decode(&event(kind::XID, low, 0, &[0; 8])).unwrap().0.end;
        assert_eq!(end(u32::MAX - 9), (1 << 32) - 10);
        assert_eq!(end(17), (1 << 32) + 17);
        assert_eq!(end(500), (1 << 32) + 500, "the server left events out");
        decoder.decode(&event(kind::ROTATE, 0, 0, b"\x04\0\0\0\0\0\0\0bin.000002")).unwrap();
        assert_eq!(decoder.decode(&event(kind::XID, 31, 0, &[0; 8])).unwrap().0.start(), Some(4));
    }

    #[test]
    fn unknown_event_is_an_error_unless_ignorable() {
        let decode = |flags| Decoder::new(false).decode(&event(99, 23, flags, &[])).map(|(_, event)| event);
        assert_eq!(decode(0x80), Ok(Event::Other));
        assert!(decode(0).unwrap_err().problem.contains("99 is unknown"));
    }

    #[test]
    fn xa_in_one_phase_is_a_commit() {
        let decode = |body| Decoder::new(false).decode(&event(kind::XA_PREPARE, 99, 0, body)).unwrap().1;
        assert_eq!(decode(b"\0\x01\0\0\0\x01\0\0\0\0\0\0\0c"), Event::Prepare);
        assert_eq!(decode(b"\x01\x01\0\0\0\x01\0\0\0\0\0\0\0d"), Event::Commit);
    }
}
