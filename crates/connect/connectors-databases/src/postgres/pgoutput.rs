//! The messages of the decoder `pgoutput`, protocol version 1.

use bytes::Bytes;
use bytestring::ByteString;
use ottla_debezium::Timestamp;

use super::{Lsn, Oid};
use crate::databases::reader::{DecodeError, Reader};

/// A message of `pgoutput`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    /// A transaction begins. The server sends it only after its commit.
    Begin {
        /// The position of its commit.
        final_lsn: Lsn,
        /// When it was committed.
        committed: Timestamp,
        /// Its number.
        xid: u32,
    },
    /// The transaction ends.
    Commit {
        /// The position of the commit.
        lsn: Lsn,
        /// The first position behind it.
        end_lsn: Lsn,
        /// When it was committed.
        committed: Timestamp,
    },
    /// The transaction came to this server by replication.
    Origin {
        /// The position of its commit on the server where it was made.
        lsn: Lsn,
        /// The name of the origin.
        name: ByteString,
    },
    /// The columns of a table, sent before its first row and after each change.
    Relation(Relation),
    /// A type that is not built in. Our types come from the catalogue, which says more.
    Type {
        /// The type.
        id: Oid,
    },
    /// A new row.
    Insert {
        /// The table.
        relation: Oid,
        /// The row.
        new: Tuple,
    },
    /// A changed row.
    Update {
        /// The table.
        relation: Oid,
        /// The row before, as far as the replica identity says it; none if the identity's columns stayed as they were.
        old: Option<Old>,
        /// The row after.
        new: Tuple,
    },
    /// A deleted row.
    Delete {
        /// The table.
        relation: Oid,
        /// The row before, as far as the replica identity says it.
        old: Old,
    },
    /// Emptied tables.
    Truncate {
        /// The tables.
        relations: Vec<Oid>,
    },
    /// What `pg_logical_emit_message` wrote.
    Emitted {
        /// Whether it belongs to the transaction in which it was written.
        is_transactional: bool,
        /// Its position.
        lsn: Lsn,
        /// Its prefix.
        prefix: ByteString,
        /// Its content.
        content: Bytes,
    },
}

/// The columns of a table as of the rows that follow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Relation {
    /// The table.
    pub id: Oid,
    /// Its schema.
    pub schema: ByteString,
    /// Its name.
    pub name: ByteString,
    /// Its replica identity.
    pub identity: Identity,
    /// Its published columns.
    pub columns: Vec<RelationColumn>,
}

impl Relation {
    /// `SCHEMA.TABLE`, as the include and exclude lists name it.
    pub fn full_name(&self) -> String {
        format!("{}.{}", self.schema, self.name)
    }
}

/// What the log says of a row before a change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Identity {
    /// The primary key.
    #[default]
    Default,
    /// Nothing: the server refuses changes of published tables.
    Nothing,
    /// All columns.
    Full,
    /// The columns of an index.
    Index,
}

/// A column of a [`Relation`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RelationColumn {
    /// Whether it is part of the replica identity.
    pub is_identity: bool,
    /// Its name.
    pub name: ByteString,
    /// Its type.
    pub type_id: Oid,
    /// What the type has in parentheses; -1 if there is nothing.
    pub type_modifier: i32,
}

/// A row before a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Old {
    /// The columns of the replica identity; all others are null.
    Key(Tuple),
    /// All columns.
    Row(Tuple),
}

impl Old {
    /// The values.
    pub const fn tuple(&self) -> &Tuple {
        match self {
            Self::Key(tuple) | Self::Row(tuple) => tuple,
        }
    }
}

/// The values of a row, in the order of the [`Relation`]'s columns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tuple(pub Vec<Datum>);

/// A value in a row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Datum {
    /// Null.
    Null,
    /// A large value that an update did not touch: the log lacks it.
    Unchanged,
    /// As the server prints it.
    Text(ByteString),
}

impl Tuple {
    /// The texts up to the first value that the log lacks.
    pub(super) fn texts(&self) -> impl Iterator<Item = Option<&str>> {
        self.0.iter().map_while(|datum| match datum {
            Datum::Null => Some(None),
            Datum::Unchanged => None,
            Datum::Text(text) => Some(Some(&**text)),
        })
    }
}

impl Message {
    /// Reads a message.
    ///
    /// # Errors
    ///
    /// The message breaks off, is longer than its fields, or has an unknown kind.
    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("pgoutput", bytes);
        let (name, read): (_, fn(&mut Reader) -> _) = match reader.u8("kind")? {
            b'B' => ("Begin", begin),
            b'C' => ("Commit", commit),
            b'O' => ("Origin", origin),
            b'R' => ("Relation", |reader| relation(reader).map(Self::Relation)),
            b'Y' => ("Type", type_),
            b'I' => ("Insert", insert),
            b'U' => ("Update", update),
            b'D' => ("Delete", delete),
            b'T' => ("Truncate", truncate),
            b'M' => ("Message", emitted),
            other => {
                let problem =
                    format!("'{}' is not a message type of protocol version 1", other.escape_ascii());
                return Err(reader.error("kind", problem));
            }
        };
        reader.is_now(name);
        let message = read(&mut reader)?;
        reader.end()?;
        Ok(message)
    }
}

fn begin(reader: &mut Reader) -> Result<Message, DecodeError> {
    Ok(Message::Begin {
        final_lsn: Lsn(reader.u64("final position")?),
        committed: time(reader)?,
        xid: reader.u32("transaction")?,
    })
}

fn commit(reader: &mut Reader) -> Result<Message, DecodeError> {
    reader.u8("flags")?;
    Ok(Message::Commit {
        lsn: Lsn(reader.u64("position")?),
        end_lsn: Lsn(reader.u64("end position")?),
        committed: time(reader)?,
    })
}

fn origin(reader: &mut Reader) -> Result<Message, DecodeError> {
    Ok(Message::Origin { lsn: Lsn(reader.u64("position")?), name: reader.terminated("name")? })
}

fn relation(reader: &mut Reader) -> Result<Relation, DecodeError> {
    let id = Oid(reader.u32("table")?);
    let schema = reader.terminated("schema")?;
    let name = reader.terminated("name")?;
    let identity = match reader.u8("replica identity")? {
        b'd' => Identity::Default,
        b'n' => Identity::Nothing,
        b'f' => Identity::Full,
        b'i' => Identity::Index,
        other => {
            let problem = format!("'{}' is not one of d, n, f and i", other.escape_ascii());
            return Err(reader.error("replica identity", problem));
        }
    };
    let count = reader.u16("number of columns")?;
    let columns = (0..count).map(|_| relation_column(reader)).collect::<Result<_, _>>()?;
    Ok(Relation { id, schema, name, identity, columns })
}

fn relation_column(reader: &mut Reader) -> Result<RelationColumn, DecodeError> {
    Ok(RelationColumn {
        is_identity: reader.u8("flags of a column")? & 1 == 1,
        name: reader.terminated("name of a column")?,
        type_id: Oid(reader.u32("type of a column")?),
        type_modifier: reader.u32("type modifier of a column")?.cast_signed(),
    })
}

fn type_(reader: &mut Reader) -> Result<Message, DecodeError> {
    let id = Oid(reader.u32("type")?);
    reader.terminated("schema")?;
    reader.terminated("name")?;
    Ok(Message::Type { id })
}

fn insert(reader: &mut Reader) -> Result<Message, DecodeError> {
    let relation = Oid(reader.u32("table")?);
    match reader.u8("kind of row")? {
        b'N' => Ok(Message::Insert { relation, new: tuple(reader)? }),
        other => Err(unknown_row(reader, other)),
    }
}

fn update(reader: &mut Reader) -> Result<Message, DecodeError> {
    let relation = Oid(reader.u32("table")?);
    let mut kind = reader.u8("kind of row")?;
    let mut old = None;
    if matches!(kind, b'K' | b'O') {
        old = Some(old_tuple(reader, kind)?);
        kind = reader.u8("kind of row")?;
    }
    match kind {
        b'N' => Ok(Message::Update { relation, old, new: tuple(reader)? }),
        other => Err(unknown_row(reader, other)),
    }
}

fn delete(reader: &mut Reader) -> Result<Message, DecodeError> {
    let relation = Oid(reader.u32("table")?);
    let kind = reader.u8("kind of row")?;
    Ok(Message::Delete { relation, old: old_tuple(reader, kind)? })
}

fn truncate(reader: &mut Reader) -> Result<Message, DecodeError> {
    let count = reader.u32("number of tables")?;
    reader.u8("options")?;
    let relations = (0..count).map(|_| reader.u32("table").map(Oid)).collect::<Result<_, _>>()?;
    Ok(Message::Truncate { relations })
}

fn emitted(reader: &mut Reader) -> Result<Message, DecodeError> {
    Ok(Message::Emitted {
        is_transactional: reader.u8("flags")? & 1 == 1,
        lsn: Lsn(reader.u64("position")?),
        prefix: reader.terminated("prefix")?,
        content: reader.sized("content")?,
    })
}

fn time(reader: &mut Reader) -> Result<Timestamp, DecodeError> {
    reader.u64("time of the commit").map(|micros| Timestamp::from_postgres(micros.cast_signed()))
}

fn old_tuple(reader: &mut Reader, kind: u8) -> Result<Old, DecodeError> {
    match kind {
        b'K' => tuple(reader).map(Old::Key),
        b'O' => tuple(reader).map(Old::Row),
        other => Err(unknown_row(reader, other)),
    }
}

/// The number of columns is only a claim, so the message's length limits the allocation.
fn tuple(reader: &mut Reader) -> Result<Tuple, DecodeError> {
    let count = reader.u16("number of values")?;

    let mut values = Vec::with_capacity(reader.left().min(count.into()));
    for _ in 0..count {
        values.push(datum(reader)?);
    }
    Ok(Tuple(values))
}

fn datum(reader: &mut Reader) -> Result<Datum, DecodeError> {
    match reader.u8("kind of value")? {
        b'n' => Ok(Datum::Null),
        b'u' => Ok(Datum::Unchanged),
        b't' => reader.text("value").map(Datum::Text),
        other => {
            let problem = format!("'{}' is not one of n, u and t", other.escape_ascii());
            Err(reader.error("kind of value", problem))
        }
    }
}

fn unknown_row(reader: &Reader, kind: u8) -> DecodeError {
    reader.error("kind of row", format!("'{}' is not expected here", kind.escape_ascii()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A table with an `int4` and a text, whose replica identity is its key.
    fn relation_bytes() -> Vec<u8> {
        let mut bytes = b"R\0\0\x40\x01public\0orders\0d\0\x02".to_vec();
        bytes.extend_from_slice(b"\x01id\0\0\0\0\x17\xff\xff\xff\xff");
        bytes.extend_from_slice(b"\0note\0\0\0\0\x19\xff\xff\xff\xff");
        bytes
    }

    fn samples() -> Vec<Vec<u8>> {
        let mut samples = vec![relation_bytes()];
        for sample in [
            &b"B\0\0\0\0\x01\x02\x03\x04\0\0\0\0\0\0\0\x01\0\0\0\x07"[..],
            b"C\0\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x03",
            b"O\0\0\0\0\0\0\0\x09other\0",
            b"Y\0\0\x40\x09public\0mood\0",
            b"I\0\0\x40\x01N\0\x02t\0\0\0\x011n",
            b"U\0\0\x40\x01N\0\x02t\0\0\0\x011u",
            b"U\0\0\x40\x01K\0\x02t\0\0\0\x011nN\0\x02t\0\0\0\x012u",
            b"D\0\0\x40\x01O\0\x02t\0\0\0\x011t\0\0\0\x02hi",
            b"T\0\0\0\x02\0\0\0\x40\x01\0\0\x40\x02",
            b"M\x01\0\0\0\0\0\0\0\x05prefix\0\0\0\0\x02hi",
        ] {
            samples.push(sample.to_vec());
        }
        samples
    }

    fn text(text: &'static str) -> Datum {
        Datum::Text(text.into())
    }

    #[test]
    fn relation_has_its_columns() {
        let Message::Relation(relation) = Message::decode(relation_bytes().into()).unwrap() else {
            panic!("another message");
        };
        assert_eq!((&*relation.schema, &*relation.name), ("public", "orders"));
        assert_eq!(relation.identity, Identity::Default);
        let columns =
            relation.columns.iter().map(|column| (&*column.name, column.is_identity, column.type_id.0));
        assert_eq!(columns.collect::<Vec<_>>(), [("id", true, 23), ("note", false, 25)]);
    }

    #[test]
    fn update_has_the_old_key_and_the_new_row() {
        let update = Message::decode(samples()[7].clone().into()).unwrap();
        let expected = Message::Update {
            relation: Oid(0x4001),
            old: Some(Old::Key(Tuple(vec![text("1"), Datum::Null]))),
            new: Tuple(vec![text("2"), Datum::Unchanged]),
        };
        assert_eq!(update, expected);
    }

    #[test]
    fn emitted_message_has_prefix_and_content() {
        let message = Message::decode(samples()[10].clone().into()).unwrap();
        let (prefix, content) = ("prefix".into(), Bytes::from_static(b"hi"));
        assert_eq!(message, Message::Emitted { is_transactional: true, lsn: Lsn(5), prefix, content });
    }

    #[test]
    fn error_names_message_field_and_place() {
        let error =
            |bytes: &'static [u8]| Message::decode(Bytes::from_static(bytes)).unwrap_err().to_string();
        assert_eq!(error(b""), "pgoutput: kind at byte 0: 1 bytes expected, 0 left");
        assert_eq!(error(b"S"), "pgoutput: kind at byte 1: 'S' is not a message type of protocol version 1");
        let long = b"I\0\0\x40\x01N\0\x01t\x7f\xff\xff\xffx";
        assert_eq!(error(long), "Insert: value at byte 13: 2147483647 bytes expected, 1 left");
        let end = b"O\0\0\0\0\0\0\0\x09other\0x";
        assert_eq!(error(end), "Origin: end at byte 15: 1 unexpected bytes after the last field");
    }

    #[test]
    fn each_cut_message_is_refused() {
        for sample in samples() {
            Message::decode(sample.clone().into()).unwrap();
            for length in 0..sample.len() {
                Message::decode(sample[..length].to_vec().into()).unwrap_err();
            }
        }
    }

    proptest! {
        #[test]
        fn bad_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            drop(Message::decode(bytes.into()));
        }

        #[test]
        fn changed_messages_never_panic(sample in 0_usize..11, place in any::<prop::sample::Index>(), byte: u8) {
            let mut bytes = samples().swap_remove(sample);
            let place = place.index(bytes.len());
            bytes[place] = byte;
            if let Err(error) = Message::decode(bytes.into()) {
                prop_assert!(!error.problem.is_empty());
            }
        }
    }
}
