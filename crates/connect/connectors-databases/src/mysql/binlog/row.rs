//! Changed rows.

use std::ops::Range;

use bytes::Bytes;

use super::json::{Document, JsonFormat};
use super::table_map::{packed, packed_size};
use super::{DecodeError, LogColumn, TableMap, compression, kind, number};
use crate::databases::reader::Reader;
use crate::mysql::column_type as of;
use crate::mysql::datum::{Datum, Day};

/// The flag for a session with `foreign_key_checks=0`.
const NO_FOREIGN_KEY_CHECKS: u64 = 2;

/// Changed rows of one table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rows {
    /// The number by which [`Event::Table`](super::Event::Table) names the table.
    pub table: u64,
    /// What happened to the rows.
    pub kind: RowsKind,
    /// Without that, nothing cascades.
    pub checks_foreign_keys: bool,
    /// The number of columns.
    columns: usize,
    /// Which columns the rows have, before and after the change.
    present: [Bytes; 2],
    /// Whether JSON values may be logged as their differences: `binlog_row_value_options=PARTIAL_JSON`.
    is_partial: bool,
    values: Bytes,
}

/// What happened to rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowsKind {
    /// They are new.
    Insert,
    /// They have changed.
    Update,
    /// They are gone.
    Delete,
}

/// A row before and after its change.
pub type RowImages = (Option<Vec<Datum>>, Option<Vec<Datum>>);

impl Rows {
    pub(super) fn decode(kind: u8, body: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("Rows", body);
        let table = reader.low_first("table", 6)?;
        let checks_foreign_keys = reader.low_first("flags", 2)? & NO_FOREIGN_KEY_CHECKS == 0;
        let is_partial = kind == kind::PARTIAL_UPDATE;
        // Three kinds in a row, for each of the two versions and with and without compression.
        let (first, has_more, is_compressed) = match kind {
            kind::WRITE_ROWS_1..=kind::DELETE_ROWS_1 => (kind::WRITE_ROWS_1, false, false),
            kind::COMPRESSED_WRITE_1..=168 => (kind::COMPRESSED_WRITE_1, false, true),
            169..=kind::COMPRESSED_DELETE_2 => (169, true, true),
            kind::PARTIAL_UPDATE => (kind::PARTIAL_UPDATE - 1, true, false),
            _ => (kind::WRITE_ROWS_2, true, false),
        };
        let kind = match kind - first {
            0 => RowsKind::Insert,
            1 => RowsKind::Update,
            _ => RowsKind::Delete,
        };
        if has_more {
            let length = reader.low_first("length of more fields", 2)?;
            reader.bytes("more fields", usize::try_from(length).unwrap_or_default().saturating_sub(2))?;
        }
        let columns = packed_size(&mut reader, "number of columns")?;
        let before = reader.bytes("columns", columns.div_ceil(8))?;
        let after = match kind {
            RowsKind::Update => reader.bytes("columns", columns.div_ceil(8))?,
            _ => before.clone(),
        };
        let mut values = reader.rest();
        if is_compressed {
            values = compression::inflate("Rows", &values)?;
        }
        Ok(Self { table, kind, checks_foreign_keys, columns, present: [before, after], is_partial, values })
    }

    pub(super) const fn size(&self) -> usize {
        self.values.len()
    }

    /// The rows with the values of all columns.
    ///
    /// # Errors
    ///
    /// The event breaks off, or does not fit the table, or the server has left columns out.
    pub fn rows(&self, table: &TableMap, format: JsonFormat) -> Result<Vec<RowImages>, DecodeError> {
        let mut reader = Reader::new("Rows", self.values.clone());
        if self.columns != table.columns.len() {
            let problem = format!("{} columns, but the table has {}", self.columns, table.columns.len());
            return Err(reader.error("columns", problem));
        }
        let mut rows = Vec::new();
        // Rows of a table without columns would never end.
        while reader.left() > 0 && self.columns > 0 {
            let (before, after) = (&self.present[0], &self.present[1]);
            let (mut old, mut new, mut partial) = (None, None, Bytes::new());
            if self.kind != RowsKind::Insert {
                old = Some(image(&mut reader, table, before)?);
            }
            if self.is_partial && packed(&mut reader, "options")? & PARTIAL_JSON != 0 {
                partial = reader.bytes("partial columns", json_columns(table).count().div_ceil(8))?;
            }
            if self.kind != RowsKind::Delete {
                new = Some(image(&mut reader, table, after)?);
            }
            let mut images = (old, new);
            for (number, place) in json_columns(table).enumerate() {
                print_json(&mut images, place, has_bit(&partial, number), format)?;
            }
            rows.push(images);
        }
        Ok(rows)
    }
}

const PARTIAL_JSON: u64 = 1;

fn json_columns(table: &TableMap) -> impl Iterator<Item = usize> {
    table.columns.iter().enumerate().filter(|(_, column)| column.kind == of::JSON).map(|(place, _)| place)
}

/// Replaces the binary form of a column by its text. A partial value has the differences to the old one.
fn print_json(
    (old, new): &mut RowImages,
    place: usize,
    is_partial: bool,
    format: JsonFormat,
) -> Result<(), DecodeError> {
    let mut before = None;
    if let Some(Datum::Bytes(bytes)) = old.as_mut().and_then(|row| row.get_mut(place)) {
        *bytes = before.insert(Document::new(bytes)).text(format)?.into();
    }
    let Some(Datum::Bytes(bytes)) = new.as_mut().and_then(|row| row.get_mut(place)) else { return Ok(()) };
    let document = match before {
        _ if !is_partial => Document::new(bytes),
        Some(before) => before.changed(bytes)?,
        None => {
            return Err(
                Reader::new("Rows", Bytes::new()).error("JSON", "a partial update has no previous value")
            );
        }
    };
    *bytes = document.text(format)?.into();
    Ok(())
}

fn has_bit(bits: &Bytes, at: usize) -> bool {
    bits.get(at / 8).is_some_and(|byte| byte >> (at % 8) & 1 == 1)
}

fn image(reader: &mut Reader, table: &TableMap, present: &Bytes) -> Result<Vec<Datum>, DecodeError> {
    let count = (0..table.columns.len()).filter(|at| has_bit(present, *at)).count();
    if count < table.columns.len() {
        return Err(reader.error(
            "columns",
            "the server omitted some columns; all sessions must use binlog_row_image=FULL",
        ));
    }
    let nulls = reader.bytes("nulls", count.div_ceil(8))?;
    let value = |(at, column): (usize, &LogColumn)| {
        if has_bit(&nulls, at) { Ok(Datum::Null) } else { value(reader, column) }
    };
    table.columns.iter().enumerate().map(value).collect()
}

fn value(reader: &mut Reader, column: &LogColumn) -> Result<Datum, DecodeError> {
    let metadata = usize::from(column.metadata);
    let [low, high] = column.metadata.to_le_bytes();
    Ok(match column.kind {
        of::TINY => integer(reader, 1, column.is_unsigned)?,
        of::SHORT => integer(reader, 2, column.is_unsigned)?,
        of::INT24 => integer(reader, 3, column.is_unsigned)?,
        of::LONG => integer(reader, 4, column.is_unsigned)?,
        of::LONGLONG => integer(reader, 8, column.is_unsigned)?,
        of::FLOAT => Datum::Float(f32::from_bits(bits32(reader.low_first("float", 4)?))),
        of::DOUBLE => Datum::Double(f64::from_bits(reader.low_first("double", 8)?)),
        of::NEWDECIMAL => Datum::Decimal(number::decimal(reader, low.into(), high.into())?),
        of::YEAR => match reader.u8("year")? {
            0 => Datum::Signed(0),
            year => Datum::Signed(1900 + i64::from(year)),
        },
        of::BIT => {
            let bytes = reader.bytes("bits", usize::from(high) + usize::from(low > 0))?;
            Datum::Unsigned(bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
        }
        of::DATE | of::NEWDATE => Datum::Date(date(reader.low_first("date", 3)?)),
        of::DATETIME => old_datetime(reader.low_first("datetime", 8)?),
        of::DATETIME2 => datetime(reader, low)?,
        of::TIMESTAMP => timestamp(reader.low_first("timestamp", 4)?, 0, 0),
        of::TIMESTAMP2 => {
            let seconds = high_first(reader, "timestamp", 4)?;
            timestamp(seconds, fraction(reader, low)?, low)
        }
        of::TIME => old_time(reader.low_first("time", 3)?),
        of::TIME2 => time(reader, low)?,
        of::ENUM | of::SET => Datum::Unsigned(reader.low_first("labels", metadata & 0xFF)?),
        of::VARCHAR | of::VAR_STRING | of::STRING => sized(reader, if metadata > 255 { 2 } else { 1 })?,
        of::BLOB | of::GEOMETRY | of::VECTOR | of::JSON => sized(reader, metadata)?,
        of::VARCHAR_COMPRESSED => compressed(reader, if metadata > 255 { 2 } else { 1 })?,
        of::BLOB_COMPRESSED => compressed(reader, metadata)?,
        other => return Err(reader.error("value", format!("the type {other} is unknown"))),
    })
}

fn sized(reader: &mut Reader, size: usize) -> Result<Datum, DecodeError> {
    let length = usize::try_from(reader.low_first("length", size)?).unwrap_or(usize::MAX);
    reader.bytes("text", length).map(Datum::Bytes)
}

/// Columns with the attribute `COMPRESSED` of MariaDB: a byte with the method, perhaps the size, and zlib.
fn compressed(reader: &mut Reader, size: usize) -> Result<Datum, DecodeError> {
    let Datum::Bytes(bytes) = sized(reader, size)? else { return Ok(Datum::Null) };
    compression::column(&bytes).map(Datum::Bytes)
}

fn integer(reader: &mut Reader, size: usize, is_unsigned: bool) -> Result<Datum, DecodeError> {
    let number = reader.low_first("integer", size)?;
    if is_unsigned {
        return Ok(Datum::Unsigned(number));
    }
    let unused = 64 - 8 * u32::try_from(size).unwrap_or(8);
    Ok(Datum::Signed((number << unused).cast_signed() >> unused))
}

fn bits32(number: u64) -> u32 {
    u32::try_from(number).unwrap_or_default()
}

fn high_first(reader: &mut Reader, field: &'static str, size: usize) -> Result<u64, DecodeError> {
    Ok(reader.bytes(field, size)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
}

/// The bits from `range.start` up to `range.end`.
const fn part(number: u64, range: Range<u32>) -> u64 {
    number >> range.start & ((1 << (range.end - range.start)) - 1)
}

#[expect(clippy::cast_possible_truncation, reason = "callers pass few bits")]
const fn day(year: u64, month: u64, day: u64) -> Day {
    Day { year: year as u16, month: month as u8, day: day as u8 }
}

const fn date(number: u64) -> Day {
    day(part(number, 9..24), part(number, 5..9), part(number, 0..5))
}

const fn micros(hour: u64, minute: u64, second: u64, fraction: u64) -> i64 {
    (((hour * 60 + minute) * 60 + second) * 1_000_000 + fraction).cast_signed()
}

/// The digits of a second take a byte for two of them. Returns microseconds.
fn fraction(reader: &mut Reader, digits: u8) -> Result<u64, DecodeError> {
    let bytes = usize::from(digits).div_ceil(2).min(3);
    Ok(high_first(reader, "fraction of a second", bytes)? * [1, 10_000, 100, 1][bytes])
}

fn datetime(reader: &mut Reader, digits: u8) -> Result<Datum, DecodeError> {
    let number = high_first(reader, "datetime", 5)?;
    let months = part(number, 22..39);
    let date = day(months / 13, months % 13, part(number, 17..22));
    let fraction = fraction(reader, digits)?;
    Ok(Datum::DateTime(date, micros(part(number, 12..17), part(number, 6..12), part(number, 0..6), fraction)))
}

/// `YYYYMMDDhhmmss` as a number, as servers before 5.6 wrote it.
const fn old_datetime(number: u64) -> Datum {
    let (date, time) = (number / 1_000_000, number % 1_000_000);
    let date = day(date / 10_000 % 10_000, date / 100 % 100, date % 100);
    Datum::DateTime(date, micros(time / 10_000, time / 100 % 100, time % 100, 0))
}

fn timestamp(seconds: u64, micros: u64, digits: u8) -> Datum {
    let time = (seconds * 1_000_000 + micros).cast_signed();
    Datum::Timestamp(Some(time).filter(|time| *time != 0), Some(digits))
}

/// The whole number with its fraction is shifted, so that negative times sort before others.
fn time(reader: &mut Reader, digits: u8) -> Result<Datum, DecodeError> {
    let bytes = u32::from(digits).div_ceil(2).min(3);
    let number = high_first(reader, "time", 3 + bytes as usize)?.cast_signed();
    let number = number - (1 << (23 + 8 * bytes));
    let (sign, number) = (number.signum(), number.unsigned_abs());
    let whole = number >> (8 * bytes);
    let fraction = part(number, 0..8 * bytes) * [1, 10_000, 100, 1][bytes as usize];
    Ok(Datum::Time(sign * micros(part(whole, 12..22), part(whole, 6..12), part(whole, 0..6), fraction)))
}

/// `hhmmss` as a number with a sign, as servers before 5.6 wrote it.
const fn old_time(number: u64) -> Datum {
    let number = (number << 40).cast_signed() >> 40;
    let (sign, time) = (number.signum(), number.unsigned_abs());
    Datum::Time(sign * micros(time / 10_000, time / 100 % 100, time % 100, 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(kind: u8, metadata: u16, bytes: &'static [u8], expected: &Datum) {
        let column = LogColumn { kind, metadata, ..LogColumn::default() };
        let mut reader = Reader::new("test", Bytes::from_static(bytes));
        assert_eq!(value(&mut reader, &column).as_ref(), Ok(expected));
        assert_eq!(reader.left(), 0);
    }

    #[test]
    fn times_have_signs_and_fractions() {
        check(of::TIME2, 0, b"\x7F\xFF\xFF", &Datum::Time(-1_000_000));
        check(of::TIME2, 0, b"\x80\x10\x83", &Datum::Time(3_723_000_000));
        check(of::TIME2, 3, b"\x80\0\0\x13\x88", &Datum::Time(500_000));
        check(of::TIME2, 6, b"\x7F\xFF\xFF\xFF\xFF\xFF", &Datum::Time(-1));
        check(of::TIME, 0, b"\xDB\x27\0", &Datum::Time(3_723_000_000));
    }

    #[test]
    fn dates_have_their_parts() {
        let date = Day { year: 2018, month: 6, day: 20 };
        check(of::DATE, 0, b"\xD4\xC4\x0F", &Datum::Date(date));
        check(of::DATETIME2, 0, b"\x99\xA0\x28\xF9\x43", &Datum::DateTime(date, 56_223_000_000));
        check(of::DATETIME, 0, b"\x67\x13\xB2\xAA\x5A\x12\0\0", &Datum::DateTime(date, 56_223_000_000));
        check(of::TIMESTAMP2, 2, b"\0\0\0\x01\x0C", &Datum::Timestamp(Some(1_120_000), Some(2)));
        check(of::TIMESTAMP2, 0, b"\0\0\0\0", &Datum::Timestamp(None, Some(0)));
    }

    #[test]
    fn integers_have_signs() {
        check(of::INT24, 0, b"\xFF\xFF\xFF", &Datum::Signed(-1));
        check(of::LONGLONG, 0, b"\0\0\0\0\0\0\0\x80", &Datum::Signed(i64::MIN));
        check(of::BIT, 0x0102, b"\x03\xFF", &Datum::Unsigned(1023));
    }

    #[test]
    fn year_zero_is_zero() {
        check(of::YEAR, 0, b"\0", &Datum::Signed(0));
        check(of::YEAR, 0, b"\x01", &Datum::Signed(1901));
    }

    #[test]
    fn partial_json_has_the_whole_value() {
        let column = LogColumn { kind: of::JSON, metadata: 1, ..LogColumn::default() };
        let table = TableMap { columns: vec![column.clone(), column], ..TableMap::default() };
        let head = b"\x01\0\0\0\0\0\0\0\x02\0\x02\xFF\xFF";
        // true and [1], then false and the difference.
        let old = b"\0\x02\x04\x01\x08\x02\x01\0\x07\0\x05\x01\0";
        let new = b"\x01\x02\0\x02\x04\x02\x0A\0\x04$[0]\x03\x05\x07\0";
        let rows = Rows::decode(kind::PARTIAL_UPDATE, [&head[..], old, new].concat().into()).unwrap();
        let texts = |texts: [&'static str; 2]| Some(texts.map(|text| Datum::Bytes(text.into())).to_vec());
        let expected = (texts(["true", "[1]"]), texts(["false", "[7]"]));
        assert_eq!(rows.rows(&table, JsonFormat::Debezium).unwrap(), [expected]);
    }
}
