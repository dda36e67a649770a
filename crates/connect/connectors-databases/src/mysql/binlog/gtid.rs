//! The numbers of transactions.

use bytes::Bytes;
use bytestring::ByteString;

use super::DecodeError;
use crate::databases::reader::Reader;

/// The number of the transaction that follows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogGtid {
    /// Of MySQL.
    MySql {
        /// The server's `server_uuid`, and perhaps a tag behind a colon.
        source: ByteString,
        /// The number of the transaction.
        number: u64,
        /// When it was committed first, in microseconds since 1970; 0 if the server does not say.
        committed: i64,
    },
    /// Of MariaDB. The header has the server.
    MariaDb {
        /// The domain.
        domain: u32,
        /// The number of the transaction.
        number: u64,
        /// Whether it is one statement without `COMMIT`, such as `CREATE TABLE`.
        is_standalone: bool,
    },
}

const STANDALONE: u8 = 1;
/// The highest bit of the time says that the first server's time follows.
const HAS_ORIGINAL_TIME: u64 = 1 << 55;

pub(super) fn mysql(body: Bytes) -> Result<LogGtid, DecodeError> {
    let mut reader = Reader::new("Gtid", body);
    reader.u8("flags")?;
    let source = ottla_java::uuid::text(&reader.bytes("source", 16)?).into();
    let number = reader.low_first("number", 8)?;
    // Servers before 8.0 end here, or behind the order in which transactions may run.
    let mut committed = 0;
    if reader.left() >= 1 + 16 + 7 {
        reader.bytes("order", 17)?;
        committed = reader.low_first("time", 7)?;
        if committed & HAS_ORIGINAL_TIME != 0 {
            committed = reader.low_first("first time", 7)?;
        }
    }
    Ok(LogGtid::MySql { source, number, committed: time(committed) })
}

pub(super) fn mariadb(body: Bytes) -> Result<LogGtid, DecodeError> {
    let mut reader = Reader::new("Gtid", body);
    let number = reader.low_first("number", 8)?;
    let domain = u32::try_from(reader.low_first("domain", 4)?).unwrap_or_default();
    let is_standalone = reader.u8("flags")? & STANDALONE != 0;
    Ok(LogGtid::MariaDb { domain, number, is_standalone })
}

/// From MySQL 8.3 on, transactions may have a tag. Their fields are numbered, and integers have one to nine bytes.
pub(super) fn tagged(body: Bytes) -> Result<LogGtid, DecodeError> {
    let mut reader = Reader::new("Gtid_tagged", body);
    let version = unsigned(&mut reader)?;
    if version != 1 {
        return Err(reader.error("version", format!("found {version}, expected 1")));
    }
    unsigned(&mut reader)?;
    unsigned(&mut reader)?;
    let (mut source, mut number, mut tag, mut committed) = (String::new(), 0, ByteString::new(), 0);
    while reader.left() > 0 {
        match unsigned(&mut reader)? {
            1 => {
                let bytes = (0..16).map(|_| unsigned(&mut reader).map(|byte| byte.to_le_bytes()[0]));
                source = ottla_java::uuid::text(&bytes.collect::<Result<Vec<_>, _>>()?);
            }
            2 => number = signed(&mut reader)?,
            3 => {
                let length = usize::try_from(unsigned(&mut reader)?).unwrap_or(usize::MAX);
                tag = reader.utf8_of("tag", length)?;
            }
            4 | 5 => drop(signed(&mut reader)?),
            6 => committed = unsigned(&mut reader)?,
            7 => {
                committed = unsigned(&mut reader)?;
                break;
            }
            // The fields behind the times do not matter.
            8.. => break,
            _ => drop(unsigned(&mut reader)?),
        }
    }
    let source = if tag.is_empty() { source } else { format!("{source}:{tag}") };
    Ok(LogGtid::MySql { source: source.into(), number, committed: time(committed) })
}

fn time(micros: u64) -> i64 {
    i64::try_from(micros).unwrap_or_default()
}

/// The number of ones at the low end of the first byte is that of the bytes that follow.
fn unsigned(reader: &mut Reader) -> Result<u64, DecodeError> {
    let first = reader.u8("integer")?;
    let more = first.trailing_ones() as usize;
    let low = if more >= 7 { 0 } else { u64::from(first >> (more + 1)) };
    let rest = reader.low_first("integer", more)?;
    Ok(if more >= 8 { rest } else { low | rest << (7 - more) })
}

/// The lowest bit is the sign.
fn signed(reader: &mut Reader) -> Result<u64, DecodeError> {
    Ok(unsigned(reader)? >> 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_have_one_to_nine_bytes() {
        for (bytes, expected) in [
            (&[0x00][..], 0),
            (&[0xFE], 127),
            (&[0x01, 0x02], 128),
            (&[0xFD, 0xFF], 16_383),
            (&[0x7F, 0, 0, 0, 0, 0, 0, 1], 1 << 48),
            (&[0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF], u64::MAX),
        ] {
            let mut reader = Reader::new("test", Bytes::copy_from_slice(bytes));
            assert_eq!(unsigned(&mut reader), Ok(expected), "{bytes:?}");
            assert_eq!(reader.left(), 0);
        }
    }

    #[test]
    fn tagged_transaction_of_mysql_9() {
        let body = "0272000000022026c902cd0200250322c90331025a4902d8d21d03ad020a0404060674616708480a4c0c7f6854cf197f6306107d0412430f0b";
        let gtid = tagged(ottla_debezium::values::hexadecimal(body).unwrap()).unwrap();
        let source = "1013b2b3-00c9-11f2-8c2d-926c69c7ab05:tag".into();
        assert_eq!(gtid, LogGtid::MySql { source, number: 1, committed: 0x06_637F_19CF_5468 });
    }
}
