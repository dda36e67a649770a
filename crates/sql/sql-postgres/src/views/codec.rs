//! Rows as bytes, for the state and the repartition topic. Stored views depend on this format.
//!
//! The bytes of a value have the order of the values, with null last, and begin no other value. Arrow's own format for rows is like that,
//! too, but may change with each of its releases.
//!
//! | value | bytes |
//! | --- | --- |
//! | null | 255 |
//! | integer, truth value, time, digits of a decimal | 128 + n, or 127 − n if negative; then the last n bytes of the number |
//! | double | 1, and 8 bytes |
//! | text, bytes | 1, the bytes with `1 1` for 0 and `1 2` for 1, and 0 |
//! | interval | months, days and microseconds as integers |
//! | array; record | 1, the items, and 0; 1, and the fields |

use std::borrow::Cow;

use datafusion::arrow::array::{ArrayRef, new_null_array};
use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::DataType;

use crate::cells::{Cell, Cells, plain_type};
use crate::error::{QueryError, Result, code};
use crate::functions::builder::Builder;

pub(super) const NULL: u8 = 255;
/// Null in a key by which nulls come first.
pub(super) const FIRST_NULL: u8 = 0;
const VALUE: u8 = 1;
const END: u8 = 0;
const ZERO: u8 = 128;
const LONG: u8 = ZERO + 8;

pub(super) fn damaged() -> QueryError {
    QueryError::new(
        code::INTERNAL,
        "the view's state is damaged; rebuild it with CREATE OR REPLACE MATERIALIZED VIEW",
    )
}

/// Whether values of a type come back as they were written.
pub(super) fn supports(data_type: &DataType) -> bool {
    match data_type {
        DataType::List(item) => supports(item.data_type()),
        DataType::Struct(fields) => fields.iter().all(|field| supports(field.data_type())),
        DataType::Duration(_) => false,
        DataType::Null | DataType::Utf8View => true,
        other => other.is_integer() || plain_type(other) == *other,
    }
}

pub(super) fn write_integer(out: &mut Vec<u8>, number: impl Into<i128>) {
    let number: i128 = number.into();
    if let Ok(number) = number.try_into() {
        return write_long(out, number);
    }

    let length = (i128::BITS - (number ^ number >> 127).leading_zeros()).div_ceil(8) as u8;
    let end = out.len() + 1 + usize::from(length);

    // A copy of a fixed size needs no call.
    let mut bytes = [if number < 0 { ZERO - 1 - length } else { ZERO + length }; 17];
    bytes[1..].copy_from_slice(&number.wrapping_shl(i128::BITS - 8 * u32::from(length)).to_be_bytes());
    out.extend_from_slice(&bytes);
    out.truncate(end);
}

/// The same without arithmetic on 128 bits.
#[inline]
fn write_long(out: &mut Vec<u8>, number: i64) {
    let length = (i64::BITS - (number ^ number >> 63).leading_zeros()).div_ceil(8) as u8;
    let end = out.len() + 1 + usize::from(length);

    out.push(if number < 0 { ZERO - 1 - length } else { ZERO + length });
    out.extend_from_slice(&number.wrapping_shl(i64::BITS - 8 * u32::from(length)).to_be_bytes());
    out.truncate(end);
}

pub(super) fn integer_bytes(number: i64) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_long(&mut bytes, number);
    bytes
}

/// Bytes after their length, for [`Reader::part`].
pub(super) fn write_part(out: &mut Vec<u8>, bytes: &[u8]) {
    write_integer(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

pub(super) fn write_double(out: &mut Vec<u8>, number: f64) {
    let bits = if number.is_nan() { f64::NAN } else { number }.to_bits();
    out.push(VALUE);
    out.extend((if bits >> 63 == 1 { !bits } else { bits | 1 << 63 }).to_be_bytes());
}

/// In a key, −0 is 0.
pub(super) fn write(out: &mut Vec<u8>, cell: &Cell<'_>, data_type: &DataType, is_key: bool) {
    match (cell, data_type) {
        (Cell::Null, _) => out.push(NULL),
        (Cell::Bool(value), _) => write_integer(out, u8::from(*value)),
        (Cell::Real(_) | Cell::Double(_), _) => {
            write_double(out, cell.float() + if is_key { 0.0 } else { -0.0 })
        }
        (Cell::Decimal(digits, own), DataType::Decimal128(_, scale)) => {
            write_integer(out, digits * 10_i128.pow(scale.unsigned_abs().saturating_sub(*own).into()));
        }
        (Cell::Text(_) | Cell::Json(_) | Cell::Bytes(_), _) => {
            out.push(VALUE);
            let mut rest = cell.bytes();
            while let Some(index) = memchr::memchr2(0, 1, rest) {
                out.extend_from_slice(&rest[..index]);
                out.extend([1, rest[index] + 1]);
                rest = &rest[index + 1..];
            }
            out.extend_from_slice(rest);
            out.push(END);
        }
        (&Cell::Interval(months, days, micros), _) => {
            [months.into(), days.into(), micros].into_iter().for_each(|part: i64| write_integer(out, part));
        }
        (Cell::List(items), DataType::List(item)) => {
            out.push(VALUE);
            items.iter().for_each(|value| write(out, value, item.data_type(), is_key));
            out.push(END);
        }
        (Cell::Record(values), DataType::Struct(fields)) => {
            out.push(VALUE);
            for ((_, value), field) in values.iter().zip(fields) {
                write(out, value, field.data_type(), is_key);
            }
        }
        _ => write_integer(out, cell.int()),
    }
}

/// Gives the value at the end of `out`, which begins at `start`, another order.
pub(super) fn reorder(out: &mut [u8], start: usize, order: SortOptions) {
    match &mut out[start..] {
        [null @ NULL] if order.nulls_first => *null = FIRST_NULL,
        [NULL] => {}
        value if order.descending => value.iter_mut().for_each(|byte| *byte = !*byte),
        _ => {}
    }
}

/// The columns of some rows.
pub(super) struct Columns(Vec<(Cells, DataType)>);

impl Columns {
    pub(super) fn new(arrays: &[ArrayRef]) -> Result<Self> {
        let column = |array: &ArrayRef| Ok((Cells::new(array)?, array.data_type().clone()));
        arrays.iter().map(column).collect::<Result<_>>().map(Self)
    }

    /// Returns whether the value is null.
    #[inline]
    fn write_value(
        out: &mut Vec<u8>,
        (cells, data_type): &(Cells, DataType),
        row: usize,
        is_key: bool,
    ) -> bool {
        if let Some(number) = cells.number(row) {
            write_long(out, number);
            return false;
        }

        let cell = cells.get(row);
        write(out, &cell, data_type, is_key);
        cell.is_null()
    }

    pub(super) fn write_row(&self, out: &mut Vec<u8>, row: usize) {
        for column in &self.0 {
            Self::write_value(out, column, row, false);
        }
    }

    /// Returns whether a value is null.
    pub(super) fn write_key(&self, out: &mut Vec<u8>, row: usize) -> bool {
        self.0.iter().fold(false, |has_null, column| has_null | Self::write_value(out, column, row, true))
    }

    pub(super) fn write_order(&self, out: &mut Vec<u8>, row: usize, orders: &[SortOptions]) {
        for (column, order) in self.0.iter().zip(orders) {
            let start = out.len();
            Self::write_value(out, column, row, true);
            reorder(out, start, *order);
        }
    }
}

/// The columns of rows with these types.
pub(super) fn decode<'a>(types: &[DataType], rows: impl Iterator<Item = &'a [u8]>) -> Result<Vec<ArrayRef>> {
    let (mut count, room) = (0, rows.size_hint().0);
    let mut columns: Vec<Builder<'_>> = types.iter().map(|data_type| Builder::new(data_type, room)).collect();
    for row in rows {
        let mut reader = Reader(row);
        for (column, data_type) in columns.iter_mut().zip(types) {
            match column.numbers() {
                Some(numbers) if reader.0.first() != Some(&NULL) => numbers.append_value(reader.long()?),
                _ => column.push(&reader.cell(data_type)?)?,
            }
        }
        count += 1;
    }
    let array = |(column, data_type): (Builder<'_>, &DataType)| match data_type {
        DataType::Null => Ok(new_null_array(data_type, count)),
        _ => column.finish(),
    };
    columns.into_iter().zip(types).map(array).collect()
}

/// The bytes that are not read yet.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    pub(super) fn take(&mut self, length: usize) -> Result<&'a [u8]> {
        self.0.split_off(..length).ok_or_else(damaged)
    }

    pub(super) fn integer(&mut self) -> Result<i128> {
        let tag = *self.0.split_off_first().ok_or_else(damaged)?;
        let (length, sign) = if tag >= ZERO { (tag - ZERO, 0) } else { (ZERO - 1 - tag, -1) };
        Ok(self.take(length.into())?.iter().fold(sign, |number, byte| number << 8 | i128::from(*byte)))
    }

    #[inline]
    pub(super) fn long(&mut self) -> Result<i64> {
        if let [tag @ ZERO..=LONG, rest @ ..] = self.0
            && let Some(word) = rest.first_chunk()
        {
            let length = tag - ZERO;
            self.0 = &rest[length.into()..];
            return Ok(u64::from_be_bytes(*word).unbounded_shr(u64::BITS - 8 * u32::from(length)) as i64);
        }
        self.integer().map(|number| number as i64)
    }

    pub(super) fn count(&mut self) -> Result<usize> {
        self.long().map(|number| number as usize)
    }

    #[inline]
    pub(super) fn part(&mut self) -> Result<&'a [u8]> {
        let length = self.count()?;
        self.take(length)
    }

    pub(super) fn double(&mut self) -> Result<f64> {
        let bits = u64::from_be_bytes(self.take(9)?[1..].try_into().map_err(|_| damaged())?);
        Ok(f64::from_bits(if bits >> 63 == 1 { bits ^ 1 << 63 } else { !bits }))
    }

    /// Skips this byte if it is the next one.
    fn skips(&mut self, byte: u8) -> bool {
        self.0.first() == Some(&byte) && self.0.split_off_first().is_some()
    }

    fn escaped(&mut self) -> Result<&'a [u8]> {
        let end = memchr::memchr(END, self.0).ok_or_else(damaged)?;
        self.take(end + 1)?.get(1..end).ok_or_else(damaged)
    }

    fn bytes(&mut self) -> Result<Cow<'a, [u8]>> {
        if let [_, rest @ ..] = self.0
            && let Some(end) = memchr::memchr2(END, 1, rest)
            && rest[end] == END
        {
            self.0 = &rest[end + 1..];
            return Ok(rest[..end].into());
        }

        let escaped = self.escaped()?;
        let mut rest = escaped.iter().copied();
        let next =
            || rest.next().and_then(|byte| if byte == 1 { rest.next()?.checked_sub(1) } else { Some(byte) });
        Ok(std::iter::from_fn(next).collect())
    }

    fn text(&mut self) -> Result<Cow<'a, str>> {
        match self.bytes()? {
            Cow::Borrowed(bytes) => str::from_utf8(bytes).map(Cow::Borrowed).map_err(|_| damaged()),
            Cow::Owned(bytes) => String::from_utf8(bytes).map(Cow::Owned).map_err(|_| damaged()),
        }
    }

    /// The bytes of the next value.
    pub(super) fn value(&mut self, data_type: &DataType) -> Result<&'a [u8]> {
        let all = self.0;
        match data_type {
            _ if self.skips(NULL) => {}
            DataType::Utf8 | DataType::LargeUtf8 | DataType::Binary => drop(self.escaped()?),
            DataType::Int64 | DataType::Timestamp(..) => drop(self.long()?),
            _ => drop(self.cell(data_type)?),
        }
        Ok(&all[..all.len() - self.0.len()])
    }

    /// The bytes of each item, if the next value is an array.
    pub(super) fn items(&mut self, item: &DataType) -> Result<Vec<&'a [u8]>> {
        let mut items = Vec::new();
        if self.take(1)? != [NULL] {
            while !self.skips(END) {
                items.push(self.value(item)?);
            }
        }
        Ok(items)
    }

    /// The next value, as [`Builder`] takes it: times are integers.
    pub(super) fn cell(&mut self, data_type: &DataType) -> Result<Cell<'a>> {
        Ok(match data_type {
            _ if self.skips(NULL) => Cell::Null,
            DataType::Boolean => Cell::Bool(self.integer()? == 1),
            DataType::Float32 | DataType::Float64 => Cell::Double(self.double()?),
            DataType::Decimal128(_, scale) => Cell::Decimal(self.integer()?, scale.unsigned_abs()),
            DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View => Cell::Text(self.text()?),
            DataType::Binary => Cell::Bytes(self.bytes()?),
            DataType::Interval(_) => Cell::Interval(self.long()? as i32, self.long()? as i32, self.long()?),
            DataType::List(item) => {
                let mut items = Vec::new();
                self.take(1)?;
                while !self.skips(END) {
                    items.push(self.cell(item.data_type())?);
                }
                Cell::List(items)
            }
            DataType::Struct(fields) => {
                self.take(1)?;
                let values = fields.iter().map(|field| Ok(("", self.cell(field.data_type())?)));
                Cell::Record(values.collect::<Result<_>>()?)
            }
            _ => Cell::Integer(self.long()?),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::functions::types::list_of;

    fn encoded(cell: &Cell<'_>, data_type: &DataType) -> Vec<u8> {
        let mut bytes = Vec::new();
        write(&mut bytes, cell, data_type, false);
        assert_eq!(Reader(&bytes).cell(data_type).unwrap(), *cell);
        bytes
    }

    #[test]
    fn bytes_have_the_order_of_values() {
        let integers = [i64::MIN, -257, -256, -2, -1, 0, 1, 255, 256, i64::MAX].map(Cell::Integer);
        let doubles = [f64::NEG_INFINITY, -1.5, 0.0, 1e-300, 2.0, f64::INFINITY].map(Cell::Double);
        let texts =
            ["", "\0", "\0\0", "\u{1}", "\u{2}", "a", "a\0", "ab", "ä"].map(|text| Cell::Text(text.into()));
        let lists = [0, 1, 2].map(|length| Cell::List(integers[..length].to_vec()));
        for (values, data_type) in [
            (&integers[..], DataType::Int64),
            (&doubles, DataType::Float64),
            (&texts, DataType::Utf8),
            (&lists, list_of(DataType::Int64)),
        ] {
            let mut all: Vec<_> =
                values.iter().chain([&Cell::Null]).map(|cell| encoded(cell, &data_type)).collect();
            assert!(all.is_sorted_by(|a, b| a < b && !b.starts_with(a)), "{data_type}");
            all.iter_mut().for_each(|bytes| reorder(bytes, 0, SortOptions::new(true, true)));
            assert!(all.is_sorted_by(|a, b| a > b), "{data_type}");
        }
    }

    #[test]
    fn stored_format() {
        let row = [
            encoded(&Cell::Integer(-300), &DataType::Int64),
            encoded(&Cell::Text("a\0".into()), &DataType::Utf8),
            encoded(&Cell::Decimal(1999, 2), &DataType::Decimal128(38, 2)),
            encoded(&Cell::Double(1.0), &DataType::Float64),
        ];
        assert_eq!(row.map(hex::encode), ["7dfed4", "0161010100", "8207cf", "01bff0000000000000"]);
    }
}
