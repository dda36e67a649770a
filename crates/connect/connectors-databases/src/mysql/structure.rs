//! Tables in the form in which changes of the structure describe them.

use std::sync::Arc;

use ottla_connect_data::{Struct, Value};

use super::Product;
use super::definition::{ColumnDefinition, DefaultValue, Definition};
use super::schemas::{COLUMN, TABLE, TABLE_CHANGE};

/// What a statement does to a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Create,
    Alter,
    Drop,
}

/// Java's numbers of types.
const JDBC: [(&str, i32); 32] = [
    ("TINYINT", -6),
    ("SMALLINT", 5),
    ("MEDIUMINT", 4),
    ("INT", 4),
    ("BIGINT", -5),
    ("FLOAT", 6),
    ("DOUBLE", 8),
    ("DECIMAL", 3),
    ("BIT", -7),
    ("CHAR", 1),
    ("ENUM", 1),
    ("SET", 1),
    ("VARCHAR", 12),
    ("TINYTEXT", 12),
    ("TEXT", 12),
    ("MEDIUMTEXT", 12),
    ("LONGTEXT", 12),
    ("BINARY", -2),
    ("VARBINARY", -3),
    ("TINYBLOB", 2004),
    ("BLOB", 2004),
    ("MEDIUMBLOB", 2004),
    ("LONGBLOB", 2004),
    ("DATE", 91),
    ("DATETIME", 93),
    ("TIME", 92),
    ("TIMESTAMP", 2014),
    ("YEAR", 4),
    ("UUID", 1111),
    ("INET4", 1111),
    ("INET6", 1111),
    ("VECTOR", 1111),
];
const OTHER: i32 = 1111;

/// The change of one table. A dropped table has no description.
pub(super) fn table_change(
    action: Action,
    [database, table]: [&str; 2],
    definition: Option<&Definition>,
    product: Product,
) -> Value {
    let name = match action {
        Action::Create => "CREATE",
        Action::Alter => "ALTER",
        Action::Drop => "DROP",
    };
    let id = format!("\"{}\".\"{}\"", database.replace('"', "\"\""), table.replace('"', "\"\""));
    let definition = definition.filter(|_| action != Action::Drop);
    let table = definition.map(|definition| described(definition, product));
    Struct::new(Arc::clone(&TABLE_CHANGE), vec![name.into(), id.into(), table.into()]).into()
}

fn described(definition: &Definition, product: Product) -> Value {
    let columns = definition.columns.iter().enumerate();
    let columns = columns.map(|(at, definition_of)| column(at, definition_of, definition, product));
    let key = definition.key.iter().map(|name| name.clone().into()).collect::<Vec<Value>>();
    let values = vec![
        definition.charset.clone().into(),
        key.into(),
        columns.collect::<Vec<Value>>().into(),
        comment(definition.comment.as_ref(), product),
    ];
    Struct::new(Arc::clone(&TABLE), values).into()
}

/// Debezium's parser for MySQL leaves comments out.
fn comment(comment: Option<&String>, product: Product) -> Value {
    comment.filter(|_| product == Product::MariaDb).cloned().into()
}

fn column(at: usize, column: &ColumnDefinition, table: &Definition, product: Product) -> Value {
    let name = column.type_name.split(' ').next().unwrap_or_default();
    let jdbc = JDBC.iter().find(|(known, _)| *known == name).map_or(OTHER, |(_, number)| *number);
    let has_text = matches!(jdbc, 1 | 12);
    let charset = column.charset.as_ref().unwrap_or(&table.charset);
    let labels = matches!(name, "ENUM" | "SET")
        .then(|| column.arguments.iter().map(|label| label.clone().into()).collect::<Vec<Value>>());
    let number = |at: usize| column.arguments.get(at).and_then(|number| number.parse::<i32>().ok());
    let length = match name {
        "ENUM" => Some(1),
        "SET" => i32::try_from(column.arguments.len() * 2).ok().map(|length| (length - 1).max(0)),
        _ => number(0),
    };
    // For MySQL, Debezium counts columns that updates set to the time as numbered, too.
    let is_numbered = column.is_numbered || column.is_updated && product == Product::MySql;
    let default = match &column.default {
        DefaultValue::None => None,
        DefaultValue::Text(text) => Some(text.clone()),
        DefaultValue::Now => Some("1970-01-01 00:00:00".to_owned()),
    };
    let values = vec![
        column.name.clone().into(),
        jdbc.into(),
        Value::Null,
        column.type_name.clone().into(),
        column.type_name.clone().into(),
        has_text.then(|| charset.clone()).into(),
        length.into(),
        number(1).filter(|_| labels.is_none()).into(),
        i32::try_from(at + 1).unwrap_or(i32::MAX).into(),
        column.is_nullable.into(),
        is_numbered.into(),
        is_numbered.into(),
        comment(column.comment.as_ref(), product),
        default.into(),
        labels.into(),
    ];
    Struct::new(Arc::clone(&COLUMN), values).into()
}
