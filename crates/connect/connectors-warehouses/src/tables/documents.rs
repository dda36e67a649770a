//! What the targets without tables of their own share: they store the definition of a table, and each row under an identifier.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::batch::{Batch, Row};
use super::cell::Cell;
use super::column::{Alteration, Column, Table, Type};
use super::names::split_type;
use super::time::{date_text, time_text, timestamp_text};

/// The definition of a table, as it is stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Definition {
    pub(crate) table: Table,
    /// See [`Owners`](super::Owners).
    pub(crate) comment: String,
}

impl Definition {
    pub(crate) fn json(&self) -> Value {
        let columns = Value::from_iter(
            self.table.columns.iter().map(|column| json!([column.name, column.kind.to_string()])),
        );
        json!({"version": 1, "columns": columns, "key": self.table.key, "comment": self.comment})
    }

    pub(crate) fn read(name: &str, json: &Value) -> Option<Self> {
        let column = |pair: &Value| Some(Column::new(pair[0].as_str()?, named_type(pair[1].as_str()?)?));
        let columns = json["columns"]
            .as_array()
            .filter(|_| json["version"] == 1)?
            .iter()
            .map(column)
            .collect::<Option<_>>()?;
        let table =
            Table { name: name.to_owned(), columns, key: serde_json::from_value(json["key"].clone()).ok()? };
        Some(Self { table, comment: json["comment"].as_str()?.to_owned() })
    }

    /// All columns take null, and none is widened.
    pub(crate) fn alter(&mut self, alterations: &[Alteration]) {
        for column in alterations.iter().map(Alteration::column) {
            if self.table.place(&column.name).is_none() {
                self.table.columns.push(column.clone());
            }
        }
    }
}

fn named_type(name: &str) -> Option<Type> {
    if let Some(element) = name.strip_prefix("list<").and_then(|rest| rest.strip_suffix('>')) {
        return Some(Type::List(Column::new("element", named_type(element)?).into()));
    }

    Some(match name {
        "boolean" => Type::Boolean,
        "int64" => Type::INT64,
        "float" => Type::Float32,
        "double" => Type::Float64,
        "text" => Type::Text,
        "bytes" => Type::Bytes,
        "date" => Type::Date,
        "time" => Type::Time,
        "timestamp(6)" => Type::TIMESTAMP,
        "timestamptz(6)" => Type::ZONED,
        "json" => Type::Json,
        _ => {
            let ("decimal", digits) = split_type(name) else { return None };
            Type::Decimal { precision: digits.first()?.parse().ok()?, scale: digits.get(1)?.parse().ok()? }
        }
    })
}

/// See [`Target::stored_type`](super::Target::stored_type).
pub(crate) fn stored_type(wanted: Type) -> Type {
    match wanted {
        Type::Integer { .. } => Type::INT64,
        Type::Map(..) | Type::Struct(_) => Type::Json,
        other => other,
    }
}

/// The values of a row's key, with `:` between them. A row without a key has the same identifier when its batch is repeated.
pub(crate) fn identifier(table: &Table, key_places: &[usize], batch: &Batch, row: &Row) -> String {
    let part = |place: &usize| text(&table.columns[*place].kind, &row.cells[*place]);
    match key_places {
        [] => format!("{}-{}-{}", batch.partition.1, row.offset, batch.stamp),
        [only] => part(only).into_owned(),
        _ => {
            Vec::from_iter(key_places.iter().map(|place| part(place).replace('%', "%25").replace(':', "%3A")))
                .join(":")
        }
    }
}

/// Times are in ISO 8601, bytes in Base64, and lists in JSON.
pub(crate) fn text<'a>(kind: &Type, cell: &'a Cell) -> Cow<'a, str> {
    Cow::Owned(match (cell, kind) {
        (Cell::Decimal(text) | Cell::Text(text) | Cell::Json(text), _) => return Cow::Borrowed(text),
        (Cell::Boolean(value), _) => value.to_string(),
        (Cell::Integer(number), _) => number.to_string(),
        (Cell::Float(number), _) if number.is_infinite() => number.to_string().replace("inf", "Infinity"),
        (Cell::Float(number), Type::Float32) => format!("{:?}", *number as f32),
        (Cell::Float(number), _) => format!("{number:?}"),
        (Cell::Bytes(bytes), _) => STANDARD.encode(bytes),
        (Cell::Date(days), _) => date_text((*days).into()),
        (Cell::Time(micros), _) => time_text(*micros),
        (Cell::Timestamp(micros), _) => timestamp_text(*micros) + if *kind == Type::ZONED { "Z" } else { "" },
        (Cell::List(cells), Type::List(element)) => {
            format!("[{}]", Vec::from_iter(cells.iter().map(|cell| json_text(&element.kind, cell))).join(","))
        }
        _ => "null".to_owned(),
    })
}

/// JSON in one line.
pub(crate) fn json_text(kind: &Type, cell: &Cell) -> String {
    let text = text(kind, cell);
    match cell {
        Cell::Float(number) if !number.is_finite() => json!(text).to_string(),
        Cell::Text(_) | Cell::Bytes(_) | Cell::Date(_) | Cell::Time(_) | Cell::Timestamp(_) => {
            json!(text).to_string()
        }
        _ => text.replace(['\n', '\r'], " "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_definition_is_read_as_it_was_stored() {
        let types = "boolean int64 float double text bytes date time timestamp(6) timestamptz(6) json list<decimal(9,2)>";
        let columns = Value::from_iter(types.split(' ').map(|kind| json!([kind, kind])));
        let stored = json!({"version": 1, "columns": columns, "key": ["text"], "comment": "c"});
        assert_eq!(Definition::read("t", &stored).unwrap().json(), stored);
    }

    #[test]
    fn different_keys_have_different_identifiers() {
        let table = Table { columns: vec![Column::new("a", Type::Text); 2], ..Table::default() };
        let of = |texts: [&str; 2]| {
            let row = Row { cells: texts.map(|text| Cell::Text(text.to_owned())).into(), ..Row::default() };
            identifier(&table, &[0, 1], &Batch::default(), &row)
        };
        assert_eq!([["a:b", "c"], ["a", "b:c"], ["a%3Ab", "c"]].map(of), ["a%3Ab:c", "a:b%3Ac", "a%253Ab:c"]);
    }

    #[test]
    fn values_are_valid_json_in_one_line() {
        let cells = vec![
            Cell::Float(f64::NAN),
            Cell::Float(0.1_f32.into()),
            Cell::Null,
            Cell::Json("{\n}".to_owned()),
        ];
        assert_eq!(
            json_text(&Type::List(Column::new("", Type::Float32).into()), &Cell::List(cells)),
            r#"["NaN",0.1,null,{ }]"#
        );
    }
}
