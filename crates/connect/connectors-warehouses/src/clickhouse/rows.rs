//! Rows in the format `JSONEachRow`.

use std::io::Write;

use crate::tables::time::{date_text, time_text, timestamp_text};
use crate::tables::{Cell, Column, Type};

/// Appends the cells as members of an object that is open. Columns without a value get their default.
pub(super) fn write_members(out: &mut Vec<u8>, columns: &[Column], cells: &[Cell]) {
    for (column, cell) in columns.iter().zip(cells).filter(|(_, cell)| **cell != Cell::Absent) {
        write_name(out, &column.name);
        write_cell(out, &column.kind, cell);
    }
}

/// Appends the name of the next member.
pub(super) fn write_name(out: &mut Vec<u8>, name: &str) {
    separate(out);
    write_string(out, name.as_bytes());
    out.push(b':');
}

fn separate(out: &mut Vec<u8>) {
    if !matches!(out.last(), Some(b'{' | b'[')) {
        out.push(b',');
    }
}

fn write_cell(out: &mut Vec<u8>, kind: &Type, cell: &Cell) {
    match (cell, kind) {
        (Cell::Boolean(value), _) => _ = write!(out, "{value}"),
        (Cell::Integer(number), _) => _ = write!(out, "{number}"),
        // Without quotes, a column that takes null would read this as a misspelt null.
        (Cell::Float(number), _) if number.is_nan() => out.extend(b"\"nan\""),
        (Cell::Float(number), _) => _ = write!(out, "{number:?}"),
        (Cell::Decimal(text) | Cell::Json(text), _) => out.extend(text.as_bytes()),
        (Cell::Text(text), _) => write_string(out, text.as_bytes()),
        (Cell::Bytes(bytes), _) => write_string(out, bytes),
        (Cell::Date(days), _) => write_string(out, date_text((*days).into()).as_bytes()),
        (Cell::Time(micros), _) => write_string(out, time_text(*micros).as_bytes()),
        (Cell::Timestamp(micros), _) => _ = write!(out, "\"{}Z\"", timestamp_text(*micros)),
        (Cell::List(cells), Type::List(element)) => {
            out.push(b'[');
            for cell in cells {
                separate(out);
                write_cell(out, &element.kind, cell);
            }
            out.push(b']');
        }
        (Cell::Map(entries), Type::Map(keys, values)) => {
            out.push(b'{');
            for (key, value) in entries {
                separate(out);
                let start = out.len();
                write_cell(out, &keys.kind, key);
                if out[start] != b'"' {
                    out.insert(start, b'"');
                    out.push(b'"');
                }
                out.push(b':');
                write_cell(out, &values.kind, value);
            }
            out.push(b'}');
        }
        (Cell::Struct(cells), Type::Struct(parts)) => {
            out.push(b'{');
            write_members(out, parts, cells);
            out.push(b'}');
        }
        _ => out.extend(b"null"),
    }
}

/// ClickHouse takes bytes that are no UTF-8 as they stand.
fn write_string(out: &mut Vec<u8>, text: &[u8]) {
    out.push(b'"');
    for piece in text.split_inclusive(|byte| matches!(byte, b'"' | b'\\' | ..b' ')) {
        match piece.split_last() {
            // In the names of a tuple's parts, ClickHouse reads no escapes with `u`.
            Some((last @ (b'"' | b'\\'), plain)) => {
                out.extend(plain);
                out.extend([b'\\', *last]);
            }
            Some((last @ ..b' ', plain)) => {
                out.extend(plain);
                _ = write!(out, "\\u{last:04x}");
            }
            _ => out.extend(piece),
        }
    }
    out.push(b'"');
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clickhouse::types::column;

    #[test]
    fn nested_values_and_raw_bytes() {
        let columns =
            [column("a\"", "String"), column("b", "Int8"), column("m", "Map(Int8, Array(Float64))")];
        let list = Cell::List(vec![Cell::Float(f64::NEG_INFINITY), Cell::Float(1e300), Cell::Absent]);
        let cells =
            [Cell::Bytes(b"\xff\n{".to_vec()), Cell::Absent, Cell::Map(vec![(Cell::Integer(1), list)])];
        let mut out = b"{".to_vec();
        write_members(&mut out, &columns, &cells);
        assert_eq!(out, b"{\"a\\\"\":\"\xff\\u000a{\",\"m\":{\"1\":[-inf,1e300,null]}");
    }
}
