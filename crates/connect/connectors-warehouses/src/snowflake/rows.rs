//! Rows as lines of JSON.

use std::fmt::Write;

use ottla_connectors_databases::jdbc::ewkb::hexadecimal;

use super::merge::{CHANNEL, DATA, DELETED, KEPT, OFFSET, STAMP};
use crate::tables::json::write_string;
use crate::tables::time::{date_text, time_text, timestamp_text};
use crate::tables::{Cell, Column, Row, Table, Type};

/// Appends the line for the table itself.
pub(super) fn write_row(out: &mut String, table: &Table, row: &Row) {
    // A null must be named only where it would otherwise become the default.
    let is_named =
        |(column, cell): &(&Column, &Cell)| !cell.is_null() || column.has_default && **cell == Cell::Null;
    write_object(out, table.columns.iter().zip(&row.cells).filter(is_named));
    out.push('\n');
}

/// Appends the line for the table of changes.
pub(super) fn write_change(out: &mut String, table: &Table, row: &Row, channel: &str, stamp: i64) {
    _ = write!(
        out,
        "{{\"{OFFSET}\":{},\"{STAMP}\":{stamp},\"{DELETED}\":{},\"{CHANNEL}\":",
        row.offset, row.is_deletion
    );
    write_string(out, channel);
    _ = write!(out, ",\"{DATA}\":");
    write_object(out, table.columns.iter().zip(&row.cells).filter(|(_, cell)| !cell.is_null()));
    if kept(table, row).next().is_some() {
        _ = write!(out, ",\"{KEPT}\":");
        write_object(out, kept(table, row).map(|column| (column, &Cell::Boolean(true))));
    }
    out.push_str("}\n");
}

/// The columns that an upsert leaves as they are: the source has not sent their values, or the table fills them.
pub(super) fn kept<'a>(table: &'a Table, row: &'a Row) -> impl Iterator<Item = &'a Column> {
    let is_kept = |(column, cell): &(&Column, &Cell)| {
        **cell == Cell::Unavailable || column.has_default && **cell == Cell::Absent
    };
    table
        .columns
        .iter()
        .zip(&row.cells)
        .filter(|_| !row.is_deletion)
        .filter(is_kept)
        .map(|(column, _)| column)
}

fn write_object<'a>(out: &mut String, members: impl Iterator<Item = (&'a Column, &'a Cell)>) {
    out.push('{');
    for (place, (column, cell)) in members.enumerate() {
        out.push_str(if place == 0 { "" } else { "," });
        write_string(out, &column.name);
        out.push(':');
        write_cell(out, &column.kind, cell);
    }
    out.push('}');
}

/// Numbers are text where JSON's readers would round them.
fn write_cell(out: &mut String, kind: &Type, cell: &Cell) {
    let _never_fails = match cell {
        Cell::Boolean(value) => write!(out, "{value}"),
        Cell::Integer(number) if number.unsigned_abs() < 1 << 53 => write!(out, "{number}"),
        Cell::Integer(number) => write!(out, "\"{number}\""),
        Cell::Float(number) => write!(out, "\"{number:?}\""),
        Cell::Decimal(digits) => write!(out, "\"{digits}\""),
        Cell::Text(text) => return write_string(out, text),
        Cell::Bytes(bytes) => write!(out, "\"{}\"", hexadecimal(bytes)),
        Cell::Date(days) => write!(out, "\"{}\"", date_text((*days).into())),
        Cell::Time(micros) => write!(out, "\"{}\"", time_text(*micros)),
        Cell::Timestamp(micros) => {
            let zone = if matches!(kind, Type::Timestamp { is_zoned: true, .. }) { "+00:00" } else { "" };
            write!(out, "\"{}{zone}\"", timestamp_text(*micros))
        }
        Cell::Json(json) => write!(out, "{json}"),
        _ => write!(out, "null"),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_names_the_columns_that_stay() {
        let columns = [("ID", Type::INT64), ("AT", Type::ZONED), ("BIG", Type::Text), ("NO", Type::Text)];
        let table =
            Table { columns: columns.map(|(name, kind)| Column::new(name, kind)).into(), ..Table::default() };
        let row = Row {
            offset: 7,
            is_deletion: false,
            cells: vec![Cell::Integer(1), Cell::Timestamp(1), Cell::Unavailable, Cell::Null],
        };
        let mut line = String::new();
        write_change(&mut line, &table, &row, "C", 9);
        let data = r#""ROW_DATA":{"ID":1,"AT":"1970-01-01T00:00:00.000001+00:00"},"KEPT":{"BIG":true}}"#;
        assert_eq!(
            line,
            format!("{{\"KAFKA_OFFSET\":7,\"STAMP\":9,\"IS_DELETED\":false,\"CHANNEL\":\"C\",{data}\n")
        );
    }
}
