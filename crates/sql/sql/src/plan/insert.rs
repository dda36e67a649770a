//! Rows that clients insert: `INSERT INTO … VALUES`, and JSON objects.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::{Catalogue, Source};
use crate::expressions::{Cells, Scope, compile, fitted};
use crate::formats::{Column, Excess, Format, Layout};
use crate::operators::Key;
use crate::parser::StatementError;
use crate::parser::ast::{InsertValues, SourceKind};
use crate::parser::expression::Expr;
use crate::types::{SqlType, Value, cast, is_castable};

/// A row to insert.
#[derive(Debug, Clone, PartialEq)]
pub struct Inserted {
    pub key: Key,
    /// `None` if the row has none of the value columns: a tombstone.
    pub value: Option<Vec<Value>>,
    /// The value for `ROWTIME`.
    pub time: Option<i64>,
}

/// The row of an `INSERT INTO … VALUES`, and its source.
pub fn insert_values(
    catalogue: &Catalogue,
    insert: &InsertValues,
) -> Result<(Source, Inserted), StatementError> {
    let source = catalogue.source(&insert.target)?;
    let at = insert.target.at;
    let error = |at, message: String| Err(StatementError::new(at, message));
    check_target(source).map_err(|message| StatementError::new(at, message))?;
    let (keys, values) = (&source.key.columns, &source.value.columns);
    if let Some((header, _)) = source.headers.iter().find(|(header, _)| {
        insert.columns.is_empty() || insert.columns.iter().any(|name| name.text == header.name)
    }) {
        let (name, header) = (&source.name, &header.name);
        let message = format!(
            "{header} holds headers, which cannot be inserted: specify the other columns, as in INSERT INTO {name} (…)"
        );
        return Err(StatementError::new(at, message));
    }
    let all: Vec<(&str, &SqlType)> =
        keys.iter().chain(values).map(|column| (column.name.as_str(), &column.sql_type)).collect();
    let names: Vec<(&str, usize)> = match insert.columns.is_empty() {
        true => all.iter().map(|(name, _)| (*name, at)).collect(),
        false => insert.columns.iter().map(|name| (name.text.as_str(), name.at)).collect(),
    };
    if names.len() != insert.values.len() {
        return error(at, format!("there are {} columns, but {} values", names.len(), insert.values.len()));
    }
    let mut row = vec![None; all.len()];
    let mut time = None;
    for ((name, at), expression) in names.into_iter().zip(&insert.values) {
        let index = all.iter().position(|(other, _)| *other == name);
        let sql_type = match index {
            Some(index) => all[index].1,
            None if name == "ROWTIME" => &SqlType::Bigint,
            None => return error(at, format!("{} has no column {name}", source.name)),
        };
        let value = value_for(name, sql_type, expression)?;
        match index {
            Some(index) => row[index] = Some(value),
            None => time = value.as_whole(),
        }
    }
    let row = inserted(source, row, time).map_err(|message| StatementError::new(at, message))?;
    Ok((source.as_ref().clone(), row))
}

/// Evaluates the expression for a column.
fn value_for(name: &str, sql_type: &SqlType, expression: &Expr) -> Result<Value, StatementError> {
    let error = |message: String| StatementError::new(expression.at(), format!("column {name}: {message}"));
    let compiled = compile(&fitted(expression, sql_type), &Scope::default())?;
    let value = compiled.eval(&Cells::EMPTY).map_err(|fault| error(fault.to_string()))?;
    let from = compiled.type_or_text();
    if !is_castable(&from, sql_type)
        || from != SqlType::Varchar && *sql_type == SqlType::Varchar && !value.is_null()
    {
        return Err(error(format!("the value has the type {from}, but the column has the type {sql_type}")));
    }
    let stored = cast(&value, &from, sql_type).map_err(|fault| error(fault.to_string()))?;
    if cast(&value, &from, &uncut(sql_type)).is_ok_and(|exact| is_cut(&stored, &exact)) {
        return Err(error(format!(
            "{sql_type} cannot hold {expression}: round it, or declare the column with DECIMAL"
        )));
    }
    Ok(stored)
}

/// The type with decimals in place of whole numbers.
fn uncut(sql_type: &SqlType) -> SqlType {
    match sql_type {
        SqlType::Integer | SqlType::Bigint => SqlType::Numeric,
        SqlType::Array(item) => SqlType::Array(Box::new(uncut(item))),
        SqlType::Map(key, value) => SqlType::Map(key.clone(), Box::new(uncut(value))),
        SqlType::Struct(fields) => {
            SqlType::Struct(fields.iter().map(|(name, field)| (name.clone(), uncut(field))).collect())
        }
        other => other.clone(),
    }
}

fn is_cut(stored: &Value, exact: &Value) -> bool {
    // A value with NaN does not equal itself.
    !stored.equals(exact) && stored.equals(stored)
}

/// The row in a JSON object, whose members have the names of the columns.
pub fn insert_object(source: &Source, text: &str) -> Result<Inserted, String> {
    check_target(source)?;
    let members: BTreeMap<String, &RawValue> =
        serde_json::from_str(text).map_err(|error| format!("a row must be a JSON object: {error}"))?;
    let columns: Vec<Column> = source.key.columns.iter().chain(&source.value.columns).cloned().collect();
    let is_member =
        |column: &Column, name: &String| *name == column.name || name.to_uppercase() == column.name;
    if let Some(name) = members.keys().find(|name| !columns.iter().any(|column| is_member(column, name))) {
        return Err(format!("{} has no column {name}", source.name));
    }
    let is_given = |column: &Column| members.keys().any(|name| is_member(column, name));
    let given: Vec<bool> = columns.iter().map(is_given).collect();
    let layout = Layout { is_wrapped: true, excess: Excess::Refused, ..Layout::key(Format::Json, columns) };
    let values =
        layout.decode(Some(text.as_bytes()), None).map_err(|error| error.to_string())?.unwrap_or_default();
    let row = values.into_iter().zip(given).map(|(value, is_given)| is_given.then_some(value)).collect();
    inserted(source, row, None)
}

fn check_target(source: &Source) -> Result<(), String> {
    if source.is_source {
        return Err(format!("{} was declared as SOURCE, which is read-only", source.name));
    }
    if source.value.format == Format::Debezium {
        return Err(crate::formats::DEBEZIUM_IS_READ_ONLY.to_owned());
    }
    if source.window.is_some() {
        return Err(format!("{} has windowed keys: only queries can write to it", source.name));
    }
    Ok(())
}

/// The row with these columns. Those that the client left out are `None`.
fn inserted(source: &Source, mut row: Vec<Option<Value>>, time: Option<i64>) -> Result<Inserted, String> {
    let value = row.split_off(source.key.columns.len());
    let has_value = value.iter().any(Option::is_some) || source.kind == SourceKind::Stream;
    let plain =
        |values: Vec<Option<Value>>| values.into_iter().map(|value| value.unwrap_or(Value::Null)).collect();
    let has_key = row.iter().any(Option::is_some);
    let key = Key { values: if has_key { plain(row) } else { Vec::new() }, window: None };
    if source.kind == SourceKind::Table && key.has_null() {
        return Err(format!("the key is missing: each row of table {} requires a key", source.name));
    }
    Ok(Inserted { key, value: has_value.then(|| plain(value)), time })
}
