//! The bodies of requests, and the answer to a bulk request.

use ottla_connect_data::name_uuid;
use serde_json::{Map, Value, json};

use crate::tables::documents::{Definition, identifier, json_text};
use crate::tables::{Batch, Outcome, Table, Type};

const CONFLICT: &str = "version_conflict_engine_exception";

const IDENTIFIER_BYTES_MAX: usize = 512;

/// Text has no mapping here, so that an index template can choose its analyzer.
pub(super) fn mappings(definition: &Definition) -> Value {
    let fields = definition
        .table
        .columns
        .iter()
        .filter_map(|column| Some((column.name.clone(), mapping(&column.kind)?)));
    json!({"_meta": {"ottla": definition.json()}, "date_detection": false, "properties": Map::from_iter(fields)})
}

fn mapping(kind: &Type) -> Option<Value> {
    Some(match kind {
        Type::Text => return None,
        Type::List(element) => return mapping(&element.kind),
        Type::Boolean => json!({"type": "boolean"}),
        Type::Integer { .. } => json!({"type": "long"}),
        // A document keeps NaN and infinity, which no index holds.
        Type::Float32 | Type::Float64 | Type::Decimal { .. } => {
            json!({"type": "double", "ignore_malformed": true})
        }
        Type::Date | Type::Timestamp { .. } => json!({"type": "date", "ignore_malformed": true}),
        Type::Bytes => json!({"type": "binary"}),
        Type::Time => json!({"type": "keyword"}),
        // A mapped object would refuse each row whose JSON has another shape than the first.
        Type::Json | Type::Map(..) | Type::Struct(_) => json!({"type": "object", "enabled": false}),
    })
}

pub(super) fn bulk(table: &Table, batch: &Batch) -> String {
    let key_places = table.key_places();
    let names = Vec::from_iter(table.columns.iter().map(|column| json!(column.name).to_string()));

    let mut lines = String::new();
    for row in &batch.rows {
        let id = identifier(table, &key_places, batch, row);
        let id = if (1..=IDENTIFIER_BYTES_MAX).contains(&id.len()) { id } else { name_uuid(id.as_bytes()) };
        let action = if row.is_deletion { "delete" } else { "index" };
        lines += &format!(
            "{}\n",
            json!({action: {"_id": id, "version": batch.stamp, "version_type": "external_gte"}})
        );

        if !row.is_deletion {
            let cells = names.iter().zip(&table.columns).zip(&row.cells);
            let members = Vec::from_iter(
                cells.map(|((name, column), cell)| format!("{name}:{}", json_text(&column.kind, cell))),
            );
            lines += &format!("{{{}}}\n", members.join(","));
        }
    }
    lines
}

/// Whether another writer has given a document a higher version.
pub(super) fn has_conflicts(answer: &Value) -> bool {
    let conflicts =
        |item: &Value| ["index", "delete"].iter().any(|action| item[action]["error"]["type"] == CONFLICT);
    answer["items"].as_array().is_some_and(|items| items.iter().any(conflicts))
}

/// An error says why the whole batch must be sent again.
pub(super) fn outcome(batch: &Batch, answer: &Value) -> Result<Outcome, String> {
    let items = answer["items"]
        .as_array()
        .filter(|items| items.len() == batch.rows.len())
        .ok_or("the response is missing documents")?;

    let mut refused = Vec::new();
    for (row, item) in batch.rows.iter().zip(items) {
        let error = &item[if row.is_deletion { "delete" } else { "index" }]["error"];
        let cause =
            || format!("OpenSearch rejected the row: {:.400}", error["reason"].as_str().unwrap_or_default());
        match error["type"].as_str() {
            None | Some(CONFLICT) => {}
            Some(kind) if kind.ends_with("parsing_exception") || cause().contains("immense term") => {
                refused.push((row.offset, cause()))
            }
            Some(_) => return Err(cause()),
        }
    }
    Ok(if refused.is_empty() { Outcome::Stored } else { Outcome::Refused(refused) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::{Cell, Column, Row};

    fn batch(key: &str) -> Batch {
        Batch {
            stamp: 7,
            rows: vec![Row { offset: 3, is_deletion: false, cells: vec![Cell::Text(key.to_owned())] }],
            ..Batch::default()
        }
    }

    #[test]
    fn a_key_that_is_empty_or_too_long_is_hashed() {
        let table = Table {
            name: "t".to_owned(),
            columns: vec![Column::new("k", Type::Text)],
            key: vec!["k".to_owned()],
        };
        for (length, expected) in [(0, 36), (512, 512), (513, 36)] {
            let lines = bulk(&table, &batch(&"a".repeat(length)));
            let action: Value = serde_json::from_str(lines.lines().next().unwrap()).unwrap();
            assert_eq!(action["index"]["_id"].as_str().unwrap().len(), expected);
        }
    }

    #[test]
    fn only_a_bad_value_refuses_its_row() {
        let of = |kind: Option<&str>| {
            outcome(&batch("a"), &json!({"items": [{"index": {"error": {"type": kind}}}]}))
        };
        assert_eq!(of(None), Ok(Outcome::Stored));
        assert!(matches!(of(Some("mapper_parsing_exception")), Ok(Outcome::Refused(rows)) if rows[0].0 == 3));
        assert!(of(Some("index_closed_exception")).is_err());
        assert!(outcome(&batch("a"), &json!({})).is_err());
    }
}
