//! The description of a table that precedes its rows.

use bytes::Bytes;
use bytestring::ByteString;

use super::DecodeError;
use crate::databases::reader::Reader;
use crate::mysql::Product;
use crate::mysql::column_type as of;

/// A table as of the rows that follow.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TableMap {
    /// Its database.
    pub database: ByteString,
    /// Its name.
    pub table: ByteString,
    /// Its columns, in order.
    pub columns: Vec<LogColumn>,
    /// The places of the primary key's columns.
    pub key: Vec<usize>,
}

/// A column as of the rows that follow.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogColumn {
    /// Its name; empty if the server writes none, since `binlog_row_metadata` is not `FULL`.
    pub name: ByteString,
    /// The number of its type; ENUM and SET have their own.
    pub kind: u8,
    /// What the type has in parentheses, in a form of its own.
    pub metadata: u16,
    /// Whether it may be null.
    pub is_nullable: bool,
    /// Whether numbers have no sign.
    pub is_unsigned: bool,
    /// The number of its collation; 0 if it has none.
    pub collation: u32,
    /// The texts of an ENUM or SET, in the column's character set.
    pub labels: Vec<Bytes>,
    /// The type of geometry.
    pub geometry: u8,
}

/// The fields behind the columns.
const SIGNS: u8 = 1;
const DEFAULT_COLLATION: u8 = 2;
const COLLATIONS: u8 = 3;
const NAMES: u8 = 4;
const SET_LABELS: u8 = 5;
const ENUM_LABELS: u8 = 6;
const GEOMETRIES: u8 = 7;
const KEY: u8 = 8;
const KEY_WITH_PREFIXES: u8 = 9;
const LABELS_DEFAULT_COLLATION: u8 = 10;
const LABELS_COLLATIONS: u8 = 11;

/// An integer of one to nine bytes.
pub(super) fn packed(reader: &mut Reader, field: &'static str) -> Result<u64, DecodeError> {
    match reader.u8(field)? {
        0xFC => reader.low_first(field, 2),
        0xFD => reader.low_first(field, 3),
        0xFE => reader.low_first(field, 8),
        small => Ok(small.into()),
    }
}

pub(super) fn packed_size(reader: &mut Reader, field: &'static str) -> Result<usize, DecodeError> {
    Ok(usize::try_from(packed(reader, field)?).unwrap_or(usize::MAX))
}

fn packed_bytes(reader: &mut Reader, field: &'static str) -> Result<Bytes, DecodeError> {
    let length = packed_size(reader, field)?;
    reader.bytes(field, length)
}

fn name(reader: &mut Reader, field: &'static str) -> Result<ByteString, DecodeError> {
    let length = reader.u8(field)?;
    let name = reader.utf8_of(field, length.into())?;
    reader.u8(field)?;
    Ok(name)
}

impl TableMap {
    /// Decodes only the names of database and table, which decide whether the rest matters.
    ///
    /// # Errors
    ///
    /// The description breaks off.
    pub fn decode_names(body: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("Table_map", body.clone());
        Ok(Self {
            database: name(&mut reader, "database")?,
            table: name(&mut reader, "table")?,
            ..Self::default()
        })
    }

    /// Decodes the body of [`Event::Table`](super::Event::Table).
    ///
    /// # Errors
    ///
    /// The description breaks off or contradicts itself.
    pub fn decode(body: &Bytes, product: Product) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("Table_map", body.clone());
        let (database, table) = (name(&mut reader, "database")?, name(&mut reader, "table")?);
        let kinds = packed_bytes(&mut reader, "columns")?;
        let mut metadata = Reader::new("Table_map", packed_bytes(&mut reader, "types")?);
        let nulls = reader.bytes("nullable columns", kinds.len().div_ceil(8))?;
        let mut columns = Vec::with_capacity(kinds.len());
        for (at, kind) in kinds.iter().enumerate() {
            let is_nullable = nulls[at / 8] >> (at % 8) & 1 == 1;
            columns.push(LogColumn { is_nullable, ..column(*kind, &mut metadata)? });
        }
        let mut map = Self { database, table, columns, key: Vec::new() };
        while reader.left() > 0 {
            let field = reader.u8("kind of field")?;
            let value = packed_bytes(&mut reader, "field")?;
            map.read_field(field, Reader::new("Table_map", value), product)?;
        }
        Ok(map)
    }

    /// Whether the server says all that events need.
    pub fn is_complete(&self) -> bool {
        self.columns.iter().all(|column| !column.name.is_empty())
    }

    fn read_field(&mut self, field: u8, mut value: Reader, product: Product) -> Result<(), DecodeError> {
        let has_collation = |column: &LogColumn| column.has_collation(product);
        match field {
            SIGNS => self.read_signs(&value.rest()),
            DEFAULT_COLLATION => self.read_default_collation(value, has_collation)?,
            LABELS_DEFAULT_COLLATION => self.read_default_collation(value, LogColumn::has_labels)?,
            COLLATIONS => self.read_collations(value, has_collation)?,
            LABELS_COLLATIONS => self.read_collations(value, LogColumn::has_labels)?,
            NAMES => {
                for column in &mut self.columns {
                    let length = packed_size(&mut value, "name")?;
                    column.name = value.utf8_of("name", length)?;
                }
            }
            SET_LABELS | ENUM_LABELS => {
                let kind = if field == SET_LABELS { of::SET } else { of::ENUM };
                for column in self.columns.iter_mut().filter(|column| column.kind == kind) {
                    for _ in 0..packed(&mut value, "number of labels")? {
                        column.labels.push(packed_bytes(&mut value, "label")?);
                    }
                }
            }
            GEOMETRIES => {
                for column in self.columns.iter_mut().filter(|column| column.kind == of::GEOMETRY) {
                    column.geometry = u8::try_from(packed(&mut value, "geometry")?).unwrap_or_default();
                }
            }
            KEY | KEY_WITH_PREFIXES => {
                while value.left() > 0 {
                    let place = packed_size(&mut value, "column of the key")?;
                    if place >= self.columns.len() {
                        return Err(value.error("column of the key", format!("there is no column {place}")));
                    }
                    self.key.push(place);
                    if field == KEY_WITH_PREFIXES {
                        packed(&mut value, "prefix")?;
                    }
                }
            }
            // Later servers may say more.
            _ => {}
        }
        Ok(())
    }

    /// One bit for each number, the highest first.
    fn read_signs(&mut self, bits: &Bytes) {
        let numbers = self.columns.iter_mut().filter(|column| column.is_number());
        for (at, column) in numbers.enumerate() {
            column.is_unsigned = bits.get(at / 8).is_some_and(|byte| byte >> (7 - at % 8) & 1 == 1);
        }
    }

    /// The collation that most columns have, and then the others with their places among all columns with text.
    fn read_default_collation(
        &mut self,
        mut value: Reader,
        has_text: impl Fn(&LogColumn) -> bool,
    ) -> Result<(), DecodeError> {
        let default = collation(&mut value)?;
        let mut columns: Vec<_> = self.columns.iter_mut().filter(|column| has_text(column)).collect();
        for column in &mut columns {
            column.collation = default;
        }
        while value.left() > 0 {
            let place = packed_size(&mut value, "column of a collation")?;
            let collation = collation(&mut value)?;
            match columns.get_mut(place) {
                Some(column) => column.collation = collation,
                None => {
                    return Err(value.error("column of a collation", format!("there is no column {place}")));
                }
            }
        }
        Ok(())
    }

    fn read_collations(
        &mut self,
        mut value: Reader,
        has_text: impl Fn(&LogColumn) -> bool,
    ) -> Result<(), DecodeError> {
        for column in self.columns.iter_mut().filter(|column| has_text(column)) {
            column.collation = collation(&mut value)?;
        }
        Ok(())
    }
}

fn collation(value: &mut Reader) -> Result<u32, DecodeError> {
    let number = packed(value, "collation")?;
    u32::try_from(number).map_err(|_| value.error("collation", format!("{number} is too large")))
}

impl LogColumn {
    const fn is_number(&self) -> bool {
        matches!(
            self.kind,
            of::TINY
                | of::SHORT
                | of::INT24
                | of::LONG
                | of::LONGLONG
                | of::NEWDECIMAL
                | of::FLOAT
                | of::DOUBLE
                | of::YEAR
        )
    }

    /// Whether the lists of collations count the column. Besides texts and bytes, they have what the server stores as a BLOB.
    const fn has_collation(&self, product: Product) -> bool {
        match self.kind {
            of::STRING | of::VAR_STRING | of::VARCHAR | of::BLOB | of::VECTOR => true,
            of::VARCHAR_COMPRESSED | of::BLOB_COMPRESSED => true,
            of::GEOMETRY => matches!(product, Product::MariaDb),
            _ => false,
        }
    }

    const fn has_labels(&self) -> bool {
        matches!(self.kind, of::ENUM | of::SET)
    }
}

/// The type of a column with its share of the metadata.
fn column(kind: u8, metadata: &mut Reader) -> Result<LogColumn, DecodeError> {
    let size = match kind {
        of::FLOAT
        | of::DOUBLE
        | of::BLOB
        | of::GEOMETRY
        | of::JSON
        | of::VECTOR
        | of::TIMESTAMP2
        | of::DATETIME2
        | of::TIME2
        | of::BLOB_COMPRESSED => 1,
        of::VARCHAR
        | of::VAR_STRING
        | of::BIT
        | of::NEWDECIMAL
        | of::ENUM
        | of::SET
        | of::STRING
        | of::VARCHAR_COMPRESSED => 2,
        _ => 0,
    };
    let value = u16::try_from(metadata.low_first("type", size)?).unwrap_or_default();
    if kind != of::STRING {
        return Ok(LogColumn { kind, metadata: value, ..LogColumn::default() });
    }
    // The first byte has the real type, and in two bits of it the high bits of the length, inverted.
    let [first, length] = value.to_le_bytes();
    let (kind, high) = if first & 0x30 == 0x30 { (first, 0) } else { (first | 0x30, (first & 0x30) ^ 0x30) };
    Ok(LogColumn { kind, metadata: u16::from(high) << 4 | u16::from(length), ..LogColumn::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The collations of a table whose first column has this type, and whose second is a VARCHAR.
    fn collations(kind: u8, field: &[u8], product: Product) -> Vec<u32> {
        let body = [b"\x01d\0\x01t\0\x02", &[kind, of::VARCHAR][..], b"\x03\x04\x09\0\x03", field].concat();
        let map = TableMap::decode(&body.into(), product).unwrap();
        map.columns.iter().map(|column| column.collation).collect()
    }

    #[test]
    fn geometry_has_a_collation_in_mariadb_only() {
        assert_eq!(collations(of::GEOMETRY, &[COLLATIONS, 2, 63, 45], Product::MariaDb), [63, 45]);
        assert_eq!(collations(of::GEOMETRY, &[DEFAULT_COLLATION, 3, 45, 0, 63], Product::MariaDb), [63, 45]);
        assert_eq!(collations(of::GEOMETRY, &[COLLATIONS, 1, 45], Product::MySql), [0, 45]);
    }

    #[test]
    fn vector_has_a_collation() {
        assert_eq!(collations(of::VECTOR, &[COLLATIONS, 2, 63, 45], Product::MySql), [63, 45]);
    }
}
