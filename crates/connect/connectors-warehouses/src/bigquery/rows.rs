//! Rows as Protobuf, with the descriptor by which BigQuery reads them.

use prost::encoding::{WireType, encode_key, encode_varint};

use super::messages::{Descriptor, FieldDescriptor, FieldOptions};
use crate::tables::time::{time_text, timestamp_text};
use crate::tables::{Cell, Column, Row, Table, Type};

/// The two fields behind the columns that make a row an upsert or a deletion.
const CHANGE_FIELDS: [&str; 2] = ["_CHANGE_TYPE", "_CHANGE_SEQUENCE_NUMBER"];

/// The descriptor for the rows of a table. Each column has its place, from 1, as its number.
pub(super) fn descriptor(table: &Table) -> Descriptor {
    let changes = CHANGE_FIELDS.map(|name| Column::new(name, Type::Text));
    message("Row".to_owned(), table.columns.iter().chain(changes.iter().filter(|_| !table.key.is_empty())))
}

fn message<'a>(name: String, columns: impl Iterator<Item = &'a Column>) -> Descriptor {
    let mut descriptor = Descriptor { name, ..Descriptor::default() };
    for (number, column) in (1..).zip(columns) {
        // The numbers are those of FieldDescriptorProto's Label and Type.
        let (label, kind) =
            if let Type::List(element) = &column.kind { (3, &element.kind) } else { (1, &column.kind) };
        let mut field =
            FieldDescriptor { name: column.name.clone(), number, label, ..FieldDescriptor::default() };
        field.kind = match kind {
            Type::Float32 | Type::Float64 => 1,
            Type::Integer { .. } | Type::Timestamp { is_zoned: true, .. } => 3,
            Type::Date => 5,
            Type::Boolean => 8,
            Type::Bytes => 12,
            Type::Struct(parts) => {
                let name = format!("{}_Part{number}", descriptor.name);
                descriptor.nested_type.push(message(name.clone(), parts.iter()));
                field.type_name = Some(name);
                11
            }
            _ => 9,
        };
        if crate::tables::names::plain(&column.name) != column.name {
            (field.name, field.options) =
                (format!("ottla_column_{number}"), Some(FieldOptions { column_name: column.name.clone() }));
        }
        descriptor.field.push(field);
    }
    descriptor
}

/// A row of a batch with this stamp.
pub(super) fn encode(table: &Table, row: &Row, stamp: i64) -> Vec<u8> {
    let mut out = Vec::new();
    write_fields(&mut out, &table.columns, &row.cells);
    if !table.key.is_empty() {
        let number = table.columns.len() as u32;
        write_bytes(&mut out, number + 1, if row.is_deletion { b"DELETE" } else { b"UPSERT" });
        write_bytes(&mut out, number + 2, format!("{stamp:X}/{:X}", row.offset).as_bytes());
    }
    out
}

fn write_fields(out: &mut Vec<u8>, columns: &[Column], cells: &[Cell]) {
    (1..)
        .zip(columns.iter().zip(cells))
        .for_each(|(number, (column, cell))| write_field(out, number, &column.kind, cell));
}

fn write_field(out: &mut Vec<u8>, number: u32, kind: &Type, cell: &Cell) {
    let mut integer = |value: i64| {
        encode_key(number, WireType::Varint, out);
        encode_varint(value.cast_unsigned(), out);
    };
    match (cell, kind) {
        (Cell::Boolean(value), _) => integer((*value).into()),
        (Cell::Date(days), _) => integer((*days).into()),
        (Cell::Integer(value), _) | (Cell::Timestamp(value), Type::Timestamp { is_zoned: true, .. }) => {
            integer(*value)
        }
        (Cell::Timestamp(micros), _) => write_bytes(out, number, timestamp_text(*micros).as_bytes()),
        (Cell::Time(micros), _) => write_bytes(out, number, time_text(*micros).as_bytes()),
        (Cell::Float(value), _) => {
            encode_key(number, WireType::SixtyFourBit, out);
            out.extend(value.to_le_bytes());
        }
        (Cell::Decimal(text) | Cell::Text(text) | Cell::Json(text), _) => {
            write_bytes(out, number, text.as_bytes())
        }
        (Cell::Bytes(bytes), _) => write_bytes(out, number, bytes),
        (Cell::List(cells), Type::List(element)) => {
            cells.iter().for_each(|cell| write_field(out, number, &element.kind, cell))
        }
        (Cell::Struct(cells), Type::Struct(parts)) => {
            let mut inner = Vec::new();
            write_fields(&mut inner, parts, cells);
            write_bytes(out, number, &inner);
        }
        _ => {}
    }
}

fn write_bytes(out: &mut Vec<u8>, number: u32, bytes: &[u8]) {
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(bytes.len() as u64, out);
    out.extend(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deletion_has_its_key_and_sequence_number() {
        let columns = vec![Column::new("id", Type::INT64), Column::new("a b", Type::Text)];
        let table = Table { name: "t".to_owned(), columns, key: vec!["id".to_owned()] };
        let row = Row { offset: 26, is_deletion: true, cells: vec![Cell::Integer(0), Cell::Absent] };
        assert_eq!(encode(&table, &row, 255), b"\x08\x00\x1a\x06DELETE\x22\x05FF/1A");
        let names: Vec<_> = descriptor(&table).field.into_iter().map(|field| field.name).collect();
        assert_eq!(names, ["id", "ottla_column_2", CHANGE_FIELDS[0], CHANGE_FIELDS[1]]);
    }
}
