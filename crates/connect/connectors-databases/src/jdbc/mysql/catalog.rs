//! The tables of MySQL's catalogue.

use super::literal::{quoted, text_literal};
use crate::databases::mysql::{Product, Row, text};
use crate::jdbc::capacity::Capacity;
use crate::jdbc::dialect::Dialect;
use crate::jdbc::table::{Column, Table, TableName};
use crate::jdbc::text::Form;

/// Both products have the same names and types.
const DIALECT: Dialect = Dialect::MySql(Product::MySql);

/// The condition for a table's rows in `information_schema`.
fn is_table(name: &TableName) -> String {
    let schema = name.schema.as_deref().map_or_else(|| "DATABASE()".to_owned(), text_literal);
    format!("TABLE_SCHEMA = {schema} AND TABLE_NAME = {}", text_literal(&name.name))
}

/// The query for the columns of a table.
pub(super) fn columns_query(name: &TableName) -> String {
    format!(
        "SELECT COLUMN_NAME, DATA_TYPE, COLUMN_TYPE, NUMERIC_SCALE, DATETIME_PRECISION, \
         IS_NULLABLE = 'NO' AND COLUMN_DEFAULT IS NULL AND EXTRA NOT LIKE '%auto_increment%' \
         AND EXTRA NOT LIKE '%DEFAULT_GENERATED%', EXTRA LIKE '%VIRTUAL%' OR EXTRA LIKE '%STORED%', \
         IS_NULLABLE = 'YES', COLLATION_NAME \
         FROM information_schema.COLUMNS WHERE {} ORDER BY ORDINAL_POSITION",
        is_table(name)
    )
}

/// The query for the columns of its unique indexes.
pub(super) fn indexes_query(name: &TableName) -> String {
    format!(
        "SELECT INDEX_NAME, COLUMN_NAME FROM information_schema.STATISTICS WHERE {} AND NON_UNIQUE = 0",
        is_table(name)
    )
}

/// The query for its comment, and for whether it has triggers that run before a row is written.
pub(super) fn facts_query(name: &TableName) -> String {
    let schema = name.schema.as_deref().map_or_else(|| "DATABASE()".to_owned(), text_literal);
    format!(
        "SELECT TABLE_COMMENT, EXISTS (SELECT 1 FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = {schema} \
         AND EVENT_OBJECT_TABLE = {} AND ACTION_TIMING = 'BEFORE') FROM information_schema.TABLES WHERE {}",
        text_literal(&name.name),
        is_table(name)
    )
}

/// The query for the whole definitions of its columns, which a statement must repeat to change one.
pub(super) fn definition_query(name: &TableName) -> String {
    format!("SHOW CREATE TABLE {}", DIALECT.table(name))
}

/// The table that the queries found, in their order; none if there are no columns.
pub(super) fn read(name: &TableName, [columns, indexes, facts, definition]: [&[Row]; 4]) -> Option<Table> {
    if columns.is_empty() {
        return None;
    }
    let first = |rows: &[Row], place| rows.first().map(|row| text(row, place)).unwrap_or_default();
    let definition = first(definition, 1);
    let mut table = Table::new(name.clone(), columns.iter().map(|row| column(row, &definition)).collect());
    table.set_unique(indexes.iter().map(|row| [text(row, 0), text(row, 1)]));
    table.is_ambiguous = table.unique.len() > 1;
    (table.comment, table.has_triggers) = (first(facts, 0), first(facts, 1) == "1");
    Some(table)
}

/// `definition` is the table's `CREATE TABLE`, which has a line for each column.
fn column(row: &Row, definition: &str) -> Column {
    let start = format!("  {} {}", quoted(&text(row, 0)), text(row, 2));
    let attributes = definition.lines().find_map(|line| line.strip_prefix(&start));
    let digits = |place| text(row, place).parse().unwrap_or(0);
    Column {
        name: text(row, 0),
        cast: String::new(),
        kind: text(row, 2),
        capacity: Capacity::of(DIALECT, &text(row, 2)),
        attributes: attributes.map(|text| text.trim_end_matches(',').to_owned()),
        is_nullable: text(row, 7) == "1",
        ignores_case: text(row, 8).ends_with("_ci"),
        form: form(&text(row, 1).to_lowercase(), &text(row, 2).to_lowercase(), digits(3), digits(4)),
        is_required: text(row, 5) == "1",
        is_generated: text(row, 6) == "1",
        is_always_identity: false,
    }
}

/// What a type reads, by its name, its whole text, and its digits behind the point and of a second.
fn form(name: &str, whole: &str, scale: i32, second_digits: i32) -> Form {
    match name {
        "bigint" if whole.contains("unsigned") => Form::Unsigned,
        "tinyint" | "smallint" | "mediumint" | "int" | "bigint" | "year" => Form::Number(Some(0)),
        "decimal" => Form::Number(Some(scale)),
        "float" | "double" => Form::Number(None),
        "bit" => Form::Bits,
        "binary" | "varbinary" | "tinyblob" | "blob" | "mediumblob" | "longblob" => Form::Bytes,
        "date" => Form::Date,
        "time" => Form::Time(second_digits),
        "datetime" | "timestamp" => Form::Timestamp(second_digits),
        // MariaDB's `json` is a `longtext`.
        "json" | "longtext" => Form::Json,
        "geometry" | "point" | "linestring" | "polygon" | "multipoint" | "multilinestring"
        | "multipolygon" | "geometrycollection" | "geomcollection" => Form::Geometry,
        "vector" => Form::Vector,
        "uuid" | "inet4" | "inet6" => Form::Other,
        _ => Form::Text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(texts: &[&str]) -> Row {
        texts.iter().map(|text| (!text.is_empty()).then(|| text.to_string().into())).collect()
    }

    #[test]
    fn catalogue_says_what_a_type_reads() {
        let columns = [
            row(&["id", "bigint", "bigint(20) unsigned", "0", "", "1", "0"]),
            row(&["price", "decimal", "decimal(10,2)", "2", "", "0", "0"]),
            row(&["at", "datetime", "datetime(3)", "", "3", "0", "0"]),
            row(&["sum", "int", "int(11)", "0", "", "0", "1"]),
        ];
        let indexes = [row(&["PRIMARY", "id"]), row(&["u", "price"]), row(&["u", "id"]), row(&["x", ""])];
        let name = TableName::read("orders", true).unwrap();
        let definition =
            [row(&["orders", "CREATE TABLE `orders` (\n  `price` decimal(10,2) NOT NULL DEFAULT 1.00,\n)"])];
        let table = read(&name, [&columns, &indexes, &[row(&["mine", "1"])], &definition]).unwrap();
        assert_eq!(table.columns[1].attributes.as_deref(), Some(" NOT NULL DEFAULT 1.00"));
        assert!(table.columns[0].attributes.is_none() && table.is_ambiguous && table.has_triggers);
        let forms: Vec<_> = table.columns.iter().map(|column| column.form.clone()).collect();
        assert_eq!(forms, [Form::Unsigned, Form::Number(Some(2)), Form::Timestamp(3), Form::Number(Some(0))]);
        assert!(table.columns[0].is_required && table.columns[3].is_generated);
        assert_eq!(table.unique, [vec![0], vec![0, 1], vec![]]);
        assert_eq!(read(&name, [&[]; 4]), None);
    }

    #[test]
    fn names_are_text() {
        let name = TableName { schema: Some("s'x".to_owned()), name: r"a\b".to_owned() };
        assert_eq!(is_table(&name), r"TABLE_SCHEMA = 's''x' AND TABLE_NAME = 'a\\b'");
    }
}
