//! A value that is known to fit its column.

use super::column::{Column, Type};
use super::number;

/// A value of a row. Its variant is the one for the [`Type`] of its column.
///
/// Cells own their texts: a slice of a record would keep the whole fetched batch in memory.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) enum Cell {
    /// The record has no such field: the column's default, or null.
    #[default]
    Absent,
    Null,
    /// The source did not send the value, which has not changed.
    Unavailable,
    Boolean(bool),
    Integer(i64),
    /// For both types of floats.
    Float(f64),
    /// Digits without an exponent, with exactly the column's scale. Also for an integer beyond 64 bits.
    Decimal(String),
    Text(String),
    Bytes(Vec<u8>),
    /// Days since 1970.
    Date(i32),
    /// Microseconds since midnight.
    Time(i64),
    /// Microseconds since 1970, in UTC if the column has a zone.
    Timestamp(i64),
    /// Valid JSON.
    Json(String),
    List(Vec<Cell>),
    Map(Vec<(Cell, Cell)>),
    /// A cell for each part of the column's type, in that order.
    Struct(Vec<Cell>),
}

impl Cell {
    /// Whether there is no value to write.
    pub(crate) const fn is_null(&self) -> bool {
        matches!(self, Self::Absent | Self::Null | Self::Unavailable)
    }

    /// The memory that it takes.
    pub(crate) fn bytes(&self) -> usize {
        size_of::<Self>()
            + match self {
                Self::Decimal(text) | Self::Text(text) | Self::Json(text) => text.len(),
                Self::Bytes(bytes) => bytes.len(),
                Self::List(cells) | Self::Struct(cells) => cells.iter().map(Self::bytes).sum(),
                Self::Map(entries) => entries.iter().map(|(key, value)| key.bytes() + value.bytes()).sum(),
                _ => 0,
            }
    }

    /// Appends bytes that are equal for two cells of a column exactly if the cells are.
    pub(crate) fn identify(&self, out: &mut Vec<u8>) {
        let mut push = |tag: u8, bytes: &[u8]| {
            out.push(tag);
            out.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
            out.extend_from_slice(bytes);
        };
        match self {
            Self::Absent | Self::Null | Self::Unavailable => push(0, &[]),
            Self::Boolean(value) => push(1, &[u8::from(*value)]),
            Self::Integer(number) | Self::Time(number) | Self::Timestamp(number) => {
                push(1, &number.to_le_bytes())
            }
            Self::Date(days) => push(1, &days.to_le_bytes()),
            Self::Float(number) => push(1, &(number + 0.0).to_le_bytes()),
            Self::Decimal(text) | Self::Text(text) | Self::Json(text) => push(2, text.as_bytes()),
            Self::Bytes(bytes) => push(2, bytes),
            Self::List(cells) | Self::Struct(cells) => {
                push(3, &(cells.len() as u64).to_le_bytes());
                cells.iter().for_each(|cell| cell.identify(out));
            }
            Self::Map(entries) => {
                push(3, &(entries.len() as u64).to_le_bytes());
                entries.iter().flat_map(|(key, value)| [key, value]).for_each(|cell| cell.identify(out));
            }
        }
    }

    /// The same value for a column whose type has changed; none if that is not known to hold it.
    pub(super) fn moved(self, from: &Type, to: &Type) -> Option<Self> {
        if self.is_null() || from == to {
            return Some(self);
        }
        match (self, from, to) {
            (Self::Integer(integer), ..) => number::of_integer(integer, to).ok(),
            (Self::Decimal(digits), ..) => number::of_text(&digits, to).ok(),
            (cell @ Self::Float(_), _, Type::Float64) => Some(cell),
            (cell, Type::Timestamp { digits: old, .. }, Type::Timestamp { digits, .. }) if digits >= old => {
                Some(cell)
            }
            (Self::List(cells), Type::List(from), Type::List(to)) => cells
                .into_iter()
                .map(|cell| cell.moved(&from.kind, &to.kind))
                .collect::<Option<_>>()
                .map(Self::List),
            (Self::Map(entries), Type::Map(old_key, from), Type::Map(new_key, to)) => {
                let entry = |(key, value): (Self, Self)| {
                    Some((key.moved(&old_key.kind, &new_key.kind)?, value.moved(&from.kind, &to.kind)?))
                };
                entries.into_iter().map(entry).collect::<Option<_>>().map(Self::Map)
            }
            (Self::Struct(cells), Type::Struct(from), Type::Struct(to)) => {
                moved(cells, from, to).map(Self::Struct)
            }
            _ => None,
        }
    }
}

/// The cells of a row for columns that have changed; none if a value has no place there.
pub(super) fn moved(cells: Vec<Cell>, from: &[Column], to: &[Column]) -> Option<Vec<Cell>> {
    let mut row = vec![Cell::Absent; to.len()];
    for (old_place, (cell, column)) in cells.into_iter().zip(from).enumerate() {
        let stays = to.get(old_place).is_some_and(|same| same.name == column.name);
        match if stays { Some(old_place) } else { to.iter().position(|same| same.name == column.name) } {
            Some(place) => row[place] = cell.moved(&column.kind, &to[place].kind)?,
            None if cell.is_null() => {}
            None => return None,
        }
    }
    Some(row)
}
