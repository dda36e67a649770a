//! Redshift's types, values and statements.

use std::collections::HashMap;
use std::fmt::Write;

use ottla_connectors_databases::databases::postgres::quoted;
use ottla_connectors_databases::jdbc::ewkb::hexadecimal;

use crate::tables::names::{listed, literal};
use crate::tables::time::{date_text, time_text, timestamp_text};
use crate::tables::{Cell, Column, Row, Table, Type};

/// The bytes of a text, and so of a literal.
const TEXT_BYTES_MAX: usize = 65_535;

/// An INSERT takes no more rows once it has so many bytes. A statement may have 16 MB.
const INSERT_BYTES: usize = 4 << 20;

/// A temporary table, through which upserts go.
const STAGE: &str = "ottla_changes";

/// A column by its row of `information_schema.columns`: name, type, length, precision, scale, whether it takes null, and its default.
pub(super) fn column([name, type_name, length, precision, scale, nullable, default]: [&str; 7]) -> Column {
    let number = |digits: &str| digits.parse().unwrap_or_default();
    let kind = match type_name {
        "boolean" => Type::Boolean,
        "smallint" => Type::signed(16),
        "integer" => Type::signed(32),
        "bigint" => Type::INT64,
        "real" => Type::Float32,
        "double precision" => Type::Float64,
        "numeric" => Type::Decimal { precision: number(precision), scale: number(scale) },
        "varbyte" | "binary varying" => Type::Bytes,
        "date" => Type::Date,
        "time without time zone" => Type::Time,
        "timestamp without time zone" => Type::TIMESTAMP,
        "timestamp with time zone" => Type::ZONED,
        "super" => Type::Json,
        _ => Type::Text,
    };
    let spelling = match (&kind, length) {
        (Type::Text, "") => type_name.to_owned(),
        (Type::Text, _) => format!("{type_name}({length})"),
        _ => spelling(&kind),
    };
    Column {
        name: name.to_owned(),
        kind,
        is_nullable: nullable == "YES",
        has_default: !default.is_empty(),
        spelling,
    }
}

/// The type of a new column.
pub(super) fn spelling(kind: &Type) -> String {
    match kind {
        Type::Decimal { precision, scale } => return format!("decimal({precision},{scale})"),
        Type::Boolean => "boolean",
        Type::Integer { bits: ..=16, .. } => "smallint",
        Type::Integer { bits: ..=32, .. } => "integer",
        Type::Integer { .. } => "bigint",
        Type::Float32 => "real",
        Type::Float64 => "double precision",
        Type::Text => "varchar(65535)",
        Type::Bytes => "varbyte",
        Type::Date => "date",
        Type::Time => "time",
        Type::Timestamp { is_zoned: false, .. } => "timestamp",
        Type::Timestamp { is_zoned: true, .. } => "timestamptz",
        Type::Json | Type::List(_) | Type::Map(..) | Type::Struct(_) => "super",
    }
    .to_owned()
}

pub(super) fn text_bytes_max(column: &Column) -> usize {
    let length =
        column.spelling.rsplit_once('(').and_then(|(_, length)| length.trim_end_matches(')').parse().ok());
    length.unwrap_or(TEXT_BYTES_MAX)
}

/// Redshift would refuse the whole statement, and not say for which row.
pub(super) fn check(column: &Column, cell: &Cell) -> Result<(), String> {
    let (bytes, most) = match cell {
        Cell::Text(text) if text.contains('\0') => {
            return Err("the text contains the character NUL".to_owned());
        }
        Cell::Text(text) => (text.len(), text_bytes_max(column)),
        Cell::Json(json) => (json.len(), TEXT_BYTES_MAX),
        Cell::Bytes(bytes) => (bytes.len(), TEXT_BYTES_MAX / 2),
        _ => return Ok(()),
    };
    if bytes > most { Err(format!("the value has {bytes} bytes, and the limit is {most}")) } else { Ok(()) }
}

pub(super) fn definition(column: &Column) -> String {
    format!(
        "{} {}{}",
        quoted(&column.name),
        spelling(&column.kind),
        if column.is_nullable { "" } else { " NOT NULL" }
    )
}

/// The statements that write rows to the table with this full name. `defaults` has the expressions of its columns that have one.
/// Redshift enforces no keys, and has no upsert by values.
pub(super) fn statements(
    name: &str,
    table: &Table,
    defaults: &HashMap<String, String>,
    rows: &[Row],
) -> Vec<String> {
    let (mut statements, all) = (Vec::new(), 0..table.columns.len());
    let names = listed(table.columns.iter().map(|column| quoted(&column.name)));
    if table.key.is_empty() || rows.is_empty() {
        let head = format!("INSERT INTO {name} ({names}) VALUES ");
        inserts(&mut statements, &head, rows, |out, row| write_cells(out, table, defaults, row));
        return statements;
    }
    let kept: Vec<usize> =
        all.clone().filter(|place| rows.iter().any(|row| row.cells[*place] == Cell::Unavailable)).collect();
    let columns =
        table.columns.iter().enumerate().map(|(place, column)| format!("c{place} {}", column.spelling));
    let marks = kept.iter().map(|place| format!("k{place} boolean")).chain(["deleted boolean".to_owned()]);
    statements.push(format!("CREATE TEMPORARY TABLE {STAGE} ({})", listed(columns.chain(marks))));
    inserts(&mut statements, &format!("INSERT INTO {STAGE} VALUES "), rows, |out, row| {
        write_cells(out, table, defaults, row);
        kept.iter().for_each(|place| _ = write!(out, ",{}", row.cells[*place] == Cell::Unavailable));
        _ = write!(out, ",{}", row.is_deletion);
    });
    let stored = |place: usize| format!("{name}.{}", quoted(&table.columns[place].name));
    let same_key = table
        .key_places()
        .into_iter()
        .map(|place| match (stored(place), &table.columns[place]) {
            // Redshift ignores blanks at the end when it compares texts.
            (name, Column { kind: Type::Text, spelling, .. }) if spelling.contains("var") => {
                format!("{name} = {STAGE}.c{place} AND octet_length({name}) = octet_length({STAGE}.c{place})")
            }
            (name, _) => format!("{name} = {STAGE}.c{place}"),
        })
        .collect::<Vec<_>>()
        .join(" AND ");
    statements.extend(kept.iter().map(|place| {
        format!(
            "UPDATE {STAGE} SET c{place} = {} FROM {name} WHERE {STAGE}.k{place} AND {same_key}",
            stored(*place)
        )
    }));
    let values = listed(all.map(|place| format!("c{place}")));
    statements.extend([
        format!("DELETE FROM {name} USING {STAGE} WHERE {same_key}"),
        format!("INSERT INTO {name} ({names}) SELECT {values} FROM {STAGE} WHERE NOT deleted"),
        format!("DROP TABLE {STAGE}"),
    ]);
    statements
}

fn inserts(statements: &mut Vec<String>, head: &str, rows: &[Row], write_row: impl Fn(&mut String, &Row)) {
    let mut statement = String::new();
    for row in rows {
        statement.push_str(if statement.is_empty() { head } else { "," });
        statement.push('(');
        write_row(&mut statement, row);
        statement.push(')');
        if statement.len() >= INSERT_BYTES {
            statements.push(std::mem::take(&mut statement));
        }
    }
    statements.extend(Some(statement).filter(|statement| !statement.is_empty()));
}

fn write_cells(out: &mut String, table: &Table, defaults: &HashMap<String, String>, row: &Row) {
    for (place, (column, cell)) in table.columns.iter().zip(&row.cells).enumerate() {
        out.push_str(if place == 0 { "" } else { "," });
        let _never_fails = match cell {
            Cell::Absent => write!(out, "{}", defaults.get(&column.name).map_or("NULL", String::as_str)),
            Cell::Boolean(value) => write!(out, "{value}"),
            Cell::Integer(number) => write!(out, "{number}"),
            Cell::Float(number) if column.kind == Type::Float32 && number.is_finite() => {
                write!(out, "'{:?}'", *number as f32)
            }
            Cell::Float(number) => write!(out, "'{}'", format!("{number:?}").replace("inf", "Infinity")),
            Cell::Decimal(digits) => write!(out, "{digits}"),
            Cell::Text(text) => write!(out, "{}", literal(text)),
            Cell::Bytes(bytes) => write!(out, "from_hex('{}')", hexadecimal(bytes)),
            Cell::Date(days) => write!(out, "'{}'", date_text((*days).into())),
            Cell::Time(micros) => write!(out, "'{}'", time_text(*micros)),
            Cell::Timestamp(micros) => {
                write!(
                    out,
                    "'{}{}'",
                    timestamp_text(*micros).replace('T', " "),
                    if column.kind == Type::ZONED { "+00" } else { "" }
                )
            }
            Cell::Json(json) => write!(out, "json_parse({})", literal(json)),
            _ => write!(out, "NULL"),
        };
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    #[test]
    fn upsert_keeps_unavailable_values() {
        let columns = vec![
            column(["id", "integer", "", "", "", "NO", ""]),
            column(["note", "character varying", "9", "", "", "YES", ""]),
        ];
        let table = Table { name: "t".to_owned(), columns, key: vec!["id".to_owned()] };
        let row =
            |id, is_deletion, note| Row { offset: id, is_deletion, cells: vec![Cell::Integer(id), note] };
        let rows = vec![
            row(1, false, Cell::Text("it's \\".to_owned())),
            row(2, false, Cell::Unavailable),
            row(3, true, Cell::Absent),
        ];
        expect![[r#"
            CREATE TEMPORARY TABLE ottla_changes (c0 integer, c1 character varying(9), k1 boolean, deleted boolean)
            INSERT INTO ottla_changes VALUES (1,'it''s \\',false,false),(2,NULL,true,false),(3,'-',false,true)
            UPDATE ottla_changes SET c1 = t."note" FROM t WHERE ottla_changes.k1 AND t."id" = ottla_changes.c0
            DELETE FROM t USING ottla_changes WHERE t."id" = ottla_changes.c0
            INSERT INTO t ("id", "note") SELECT c0, c1 FROM ottla_changes WHERE NOT deleted
            DROP TABLE ottla_changes"#]]
        .assert_eq(&statements("t", &table, &[("note".to_owned(), "'-'".to_owned())].into(), &rows).join("\n"));
        assert!(check(&table.columns[1], &Cell::Text("ääääa".to_owned())).is_ok());
        assert!(check(&table.columns[1], &Cell::Text("äääää".to_owned())).is_err());
    }

    #[test]
    fn keys_that_differ_in_trailing_blanks() {
        let columns = vec![column(["code", "character varying", "9", "", "", "NO", ""])];
        let table = Table { name: "t".to_owned(), columns, key: vec!["code".to_owned()] };
        let row = Row { cells: vec![Cell::Text("a ".to_owned())], ..Row::default() };
        let deletion = &statements("t", &table, &HashMap::new(), &[row])[2];
        assert!(
            deletion.ends_with(r#"octet_length(t."code") = octet_length(ottla_changes.c0)"#),
            "{deletion}"
        );
    }
}
