//! JSON Schemas in the format of Kafka Connect.

use serde_json::{Map, Value, json};

use crate::formats::Column;
use crate::types::SqlType;

pub(super) fn text_of(columns: &[Column], is_wrapped: bool) -> String {
    match columns {
        [column] if !is_wrapped => nullable(&column.sql_type),
        _ => object(columns.iter().map(|column| (column.name.as_str(), &column.sql_type))),
    }
    .to_string()
}

fn nullable(sql_type: &SqlType) -> Value {
    json!({ "oneOf": [{ "type": "null" }, value(sql_type)] })
}

fn object<'a>(fields: impl Iterator<Item = (&'a str, &'a SqlType)>) -> Value {
    let property = |(index, (name, sql_type)): (usize, (&str, &SqlType))| {
        (name.to_owned(), json!({ "connect.index": index, "oneOf": [{ "type": "null" }, value(sql_type)] }))
    };
    json!({ "type": "object", "properties": fields.enumerate().map(property).collect::<Map<_, _>>() })
}

fn value(sql_type: &SqlType) -> Value {
    let plain = |kind: &str, connect: &str| json!({ "type": kind, "connect.type": connect });
    let logical = |kind: &str, name: &str, connect: &str| {
        let title = format!("org.apache.kafka.connect.data.{name}");
        json!({ "type": kind, "title": title, "connect.version": 1, "connect.type": connect })
    };
    match sql_type {
        SqlType::Boolean => json!({ "type": "boolean" }),
        SqlType::Integer => plain("integer", "int32"),
        SqlType::Bigint => plain("integer", "int64"),
        SqlType::Double => plain("number", "float64"),
        SqlType::Varchar | SqlType::Named(_) => json!({ "type": "string" }),
        SqlType::Bytes => plain("string", "bytes"),
        SqlType::Date => logical("integer", "Date", "int32"),
        SqlType::Time => logical("integer", "Time", "int32"),
        SqlType::Timestamp => logical("integer", "Timestamp", "int64"),
        SqlType::Numeric => value(&SqlType::NUMERIC_IN_SCHEMAS),
        SqlType::Decimal { precision, scale } => {
            let mut schema = logical("number", "Decimal", "bytes");
            schema["connect.parameters"] =
                json!({ "scale": scale.to_string(), "connect.decimal.precision": precision.to_string() });
            schema
        }
        SqlType::Array(item) => json!({ "type": "array", "items": nullable(item) }),
        SqlType::Map(_, held) => {
            json!({ "type": "object", "connect.type": "map", "additionalProperties": nullable(held) })
        }
        SqlType::Struct(fields) => object(fields.iter().map(|(name, field)| (name.as_str(), field))),
    }
}
