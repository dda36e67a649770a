//! Avro schemas in the format of Kafka Connect, so that its connectors recognise decimals, dates and times.

use serde_json::{Value, json};

use crate::formats::Column;
use crate::types::SqlType;

/// The package of Kafka Connect's logical types.
const CONNECT: &str = "org.apache.kafka.connect.data";

pub(super) fn text_of(columns: &[Column], is_wrapped: bool, name: &str) -> String {
    match columns {
        [column] if !is_wrapped => value(&column.sql_type, name),
        _ => record(name, columns.iter().map(|column| (column.name.as_str(), &column.sql_type))),
    }
    .to_string()
}

fn nullable(sql_type: &SqlType, name: &str) -> Value {
    json!(["null", value(sql_type, name)])
}

/// The names of nested records contain the columns that lead to them.
fn record<'a>(name: &str, fields: impl Iterator<Item = (&'a str, &'a SqlType)>) -> Value {
    let field = |(field, sql_type): (&str, &SqlType)| json!({ "name": field, "type": nullable(sql_type, &format!("{name}_{field}")), "default": null });
    let fields: Vec<Value> = fields.map(field).collect();
    match name.rsplit_once('.') {
        Some((namespace, short)) => json!({
            "type": "record", "name": short, "namespace": namespace, "fields": fields, "connect.name": name,
        }),
        None => json!({ "type": "record", "name": name, "fields": fields, "connect.name": name }),
    }
}

fn value(sql_type: &SqlType, name: &str) -> Value {
    let logical = |base: &str, connect: &str, logical: &str| json!({ "type": base, "connect.version": 1, "connect.name": format!("{CONNECT}.{connect}"), "logicalType": logical });
    match sql_type {
        SqlType::Boolean => "boolean".into(),
        SqlType::Integer => "int".into(),
        SqlType::Bigint => "long".into(),
        SqlType::Double => "double".into(),
        SqlType::Varchar | SqlType::Named(_) => "string".into(),
        SqlType::Bytes => "bytes".into(),
        SqlType::Date => logical("int", "Date", "date"),
        SqlType::Time => logical("int", "Time", "time-millis"),
        SqlType::Timestamp => logical("long", "Timestamp", "timestamp-millis"),
        SqlType::Numeric => value(&SqlType::NUMERIC_IN_SCHEMAS, name),
        SqlType::Decimal { precision, scale } => json!({
            "type": "bytes", "scale": scale, "precision": precision, "connect.version": 1,
            "connect.parameters": { "scale": scale.to_string(), "connect.decimal.precision": precision.to_string() },
            "connect.name": format!("{CONNECT}.Decimal"), "logicalType": "decimal",
        }),
        SqlType::Array(item) => json!({ "type": "array", "items": nullable(item, name) }),
        // Not an Avro map, since its keys cannot be null.
        SqlType::Map(key, held) => {
            let (key_type, value_type) =
                (nullable(key, &format!("{name}_MapKey")), nullable(held, &format!("{name}_MapValue")));
            let fields = json!([
                { "name": "key", "type": key_type, "default": null },
                { "name": "value", "type": value_type, "default": null },
            ]);
            let (namespace, short) = name.rsplit_once('.').unwrap_or(("", name));
            let mut entry =
                json!({ "type": "record", "name": short, "namespace": namespace, "fields": fields });
            entry["connect.internal.type"] = "MapEntry".into();
            json!({ "type": "array", "items": entry, "connect.internal.type": "MapEntry" })
        }
        SqlType::Struct(fields) => record(name, fields.iter().map(|(name, field)| (name.as_str(), field))),
    }
}
