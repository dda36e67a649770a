//! The schemas of tables, as the REST API has them.

use serde_json::{Value, json};

use crate::tables::{Alteration, Column, Type};

/// The digits of the two kinds of decimals: all, and those behind the point.
pub(super) const NUMERIC: Type = Type::Decimal { precision: 38, scale: 9 };
pub(super) const BIG_NUMERIC: Type = Type::Decimal { precision: 76, scale: 38 };

/// The columns for a list of fields.
pub(super) fn columns(fields: &Value) -> Vec<Column> {
    fields.as_array().into_iter().flatten().map(column).collect()
}

fn column(field: &Value) -> Column {
    let text = |name: &str| field[name].as_str().unwrap_or_default();
    let decimal = |plain| {
        text("precision").parse().map_or(plain, |precision| Type::Decimal {
            precision,
            scale: text("scale").parse().unwrap_or_default(),
        })
    };
    let kind = match text("type") {
        "BOOLEAN" | "BOOL" => Type::Boolean,
        "INTEGER" | "INT64" => Type::INT64,
        "FLOAT" | "FLOAT64" => Type::Float64,
        "NUMERIC" => decimal(NUMERIC),
        "BIGNUMERIC" => decimal(BIG_NUMERIC),
        "BYTES" => Type::Bytes,
        "DATE" => Type::Date,
        "TIME" => Type::Time,
        "DATETIME" => Type::TIMESTAMP,
        "TIMESTAMP" => Type::ZONED,
        "JSON" => Type::Json,
        "RECORD" | "STRUCT" => Type::Struct(columns(&field["fields"])),
        _ => Type::Text,
    };
    // The API cannot tell a null from a missing value, which gets the default.
    let has_default = !text("defaultValueExpression").is_empty();
    let is_nullable = !has_default && !["REQUIRED", "REPEATED"].contains(&text("mode"));
    let column = Column {
        name: text("name").to_owned(),
        kind,
        is_nullable,
        has_default,
        spelling: text("type").to_owned(),
    };
    match text("mode") {
        "REPEATED" => Column {
            name: column.name.clone(),
            spelling: format!("ARRAY<{}>", column.spelling),
            kind: Type::List(Column { name: "element".to_owned(), has_default: false, ..column }.into()),
            is_nullable: false,
            has_default: true,
        },
        _ => column,
    }
}

/// The field for a new column.
pub(super) fn field(column: &Column) -> Value {
    let (kind, mode) = match &column.kind {
        Type::List(element) => (&element.kind, "REPEATED"),
        kind => (kind, if column.is_nullable { "NULLABLE" } else { "REQUIRED" }),
    };
    let name = match kind {
        Type::Boolean => "BOOLEAN",
        Type::Integer { .. } => "INTEGER",
        Type::Float32 | Type::Float64 => "FLOAT",
        Type::Decimal { .. } if *kind == NUMERIC => "NUMERIC",
        Type::Decimal { .. } => "BIGNUMERIC",
        Type::Text => "STRING",
        Type::Bytes => "BYTES",
        Type::Date => "DATE",
        Type::Time => "TIME",
        Type::Timestamp { is_zoned: false, .. } => "DATETIME",
        Type::Timestamp { is_zoned: true, .. } => "TIMESTAMP",
        Type::Struct(_) => "RECORD",
        Type::Json | Type::List(_) | Type::Map(..) => "JSON",
    };
    let mut field = json!({"name": column.name, "type": name, "mode": mode});
    if let Type::Struct(parts) = kind {
        field["fields"] = parts.iter().map(self::field).collect();
    }
    field
}

/// See [`Target::stored_type`](crate::tables::Target::stored_type).
pub(super) fn stored(wanted: Type) -> Type {
    match wanted {
        Type::Integer { .. } => Type::INT64,
        Type::Float32 => Type::Float64,
        Type::Decimal { precision, scale } => match (precision - scale, scale) {
            (..=29, ..=9) => NUMERIC,
            (..=38, ..=38) => BIG_NUMERIC,
            _ => Type::Text,
        },
        Type::List(element) if matches!(element.kind, Type::List(_)) => Type::Json,
        Type::List(element) => Type::List(Column { is_nullable: false, ..*element }.into()),
        Type::Map(key, value) => {
            stored(Type::List(Column::new("element", Type::Struct(vec![*key, *value])).into()))
        }
        other => other,
    }
}

/// Whether a patch can give a column this type: it only adds parts, and lets them take null.
pub(super) fn can_patch(old: &Type, new: &Type) -> bool {
    match (old, new) {
        (Type::List(old), Type::List(new)) => !new.is_nullable && can_patch(&old.kind, &new.kind),
        (Type::Struct(old), Type::Struct(new)) => {
            old.iter().zip(new).all(|(old, new)| can_patch(&old.kind, &new.kind))
        }
        _ => old == new,
    }
}

/// Alters a list of fields. They keep what else users have given them, such as descriptions and policies.
pub(super) fn alter(fields: &mut Value, alteration: &Alteration) {
    merge(fields, alteration.column(), !matches!(alteration, Alteration::Add(_)));
}

fn merge(fields: &mut Value, column: &Column, relaxes: bool) {
    let Some(fields) = fields.as_array_mut() else { return };
    let is_it = |field: &&mut Value| {
        field["name"].as_str().is_some_and(|name| name.eq_ignore_ascii_case(&column.name))
    };
    let Some(known) = fields.iter_mut().find(is_it) else { return fields.push(field(column)) };
    if relaxes && column.is_nullable && known["mode"] == "REQUIRED" {
        known["mode"] = "NULLABLE".into();
    }
    let kind = if let Type::List(element) = &column.kind { &element.kind } else { &column.kind };
    if let (Type::Struct(parts), Some(fields)) = (kind, known.get_mut("fields")) {
        parts.iter().for_each(|part| merge(fields, part, relaxes));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patch_keeps_what_users_have_added() {
        let part = json!({"name": "a", "type": "INTEGER", "mode": "REQUIRED", "description": "mine"});
        let mut fields = json!([{"name": "r", "type": "RECORD", "mode": "REPEATED", "fields": [part]}]);
        let parts = vec![
            Column::new("A", Type::INT64),
            Column::new("b", stored(Type::Decimal { precision: 40, scale: 2 })),
        ];
        alter(
            &mut fields,
            &Alteration::Widen(Column::new(
                "r",
                stored(Type::List(Column::new("element", Type::Struct(parts)).into())),
            )),
        );
        let relaxed = json!({"name": "a", "type": "INTEGER", "mode": "NULLABLE", "description": "mine"});
        assert_eq!(
            fields[0]["fields"],
            json!([relaxed, {"name": "b", "type": "BIGNUMERIC", "mode": "NULLABLE"}])
        );
        assert_eq!(columns(&fields)[0].kind.to_string(), "list<struct<a int64,b decimal(76,38)>>");
    }
}
