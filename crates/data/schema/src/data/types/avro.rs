use super::{DataType, Walk};
use crate::avro::{Avro, Kind};
use crate::data::avro::decimal_scale;
use crate::json::Json;
use crate::schema::InvalidSchema;

type Result = std::result::Result<Option<DataType>, InvalidSchema>;

pub(super) fn data_type(schema: &Avro) -> Result {
    of(schema, schema.root, &mut Walk::new())
}

fn of(schema: &Avro, id: usize, walk: &mut Walk<usize>) -> Result {
    Ok(written(schema, id, walk)?.map(|ty| ty.meaning(schema.logicals[id])))
}

fn written(schema: &Avro, id: usize, walk: &mut Walk<usize>) -> Result {
    walk.count()?;
    let ty = &schema.types[id];
    let logical = ty.own.get("logicalType").and_then(Json::as_str).unwrap_or_default();
    Ok(Some(match &ty.kind {
        Kind::Null => return Ok(None),
        Kind::Boolean => DataType::Boolean,
        Kind::Int if logical == "date" => DataType::Date,
        Kind::Int if logical == "time-millis" => DataType::Time,
        Kind::Int => DataType::Int,
        Kind::Long if logical == "timestamp-millis" => DataType::Timestamp,
        Kind::Long => DataType::Long,
        Kind::Float | Kind::Double => DataType::Double,
        Kind::String | Kind::Enum { .. } => DataType::Text,
        Kind::Bytes | Kind::Fixed { .. } => match decimal_scale(ty) {
            Some(scale) => {
                let precision = ty.own.get("precision").map(Json::to_string);
                let precision = precision.and_then(|precision| precision.parse().ok()).unwrap_or(38);
                DataType::Decimal { precision, scale }
            }
            None => DataType::Bytes,
        },
        Kind::Array(items) => match of(schema, *items, walk)? {
            // Connect writes maps whose keys may be null as lists of entries.
            Some(DataType::Record(mut fields)) if is_entry(schema, *items) => {
                return Ok(fields.pop().map(|(_, value)| DataType::Map(Box::new(value))));
            }
            items => return Ok(items.map(|items| DataType::List(Box::new(items)))),
        },
        Kind::Map(values) => {
            return Ok(of(schema, *values, walk)?.map(|values| DataType::Map(Box::new(values))));
        }
        Kind::Union(branches) => return union(schema, branches, walk),
        Kind::Record { fields, .. } => {
            return walk.within(id, |walk| {
                let mut found = Vec::new();
                for field in fields {
                    found.extend(of(schema, field.schema, walk)?.map(|ty| (field.name.clone(), ty)));
                }
                for (reader, added) in schema.added_fields(id) {
                    // The reader numbers its types in its own way.
                    let mut own = Walk { left: walk.left, open: Vec::new() };
                    found.extend(of(reader, added.schema, &mut own)?.map(|ty| (added.name.clone(), ty)));
                    walk.left = own.left;
                }
                Ok(Some(DataType::Record(found)))
            });
        }
    }))
}

/// A union of null and another type has the other type. A union of several types becomes a record with a field for each, as in Connect.
fn union(schema: &Avro, branches: &[usize], walk: &mut Walk<usize>) -> Result {
    let mut found = Vec::new();
    for branch in branches {
        let kind = &schema.types[*branch].kind;
        let name = kind.named().map_or_else(|| kind.word().to_owned(), |named| named.name.full());
        found.extend(of(schema, *branch, walk)?.map(|ty| (name, ty)));
    }
    Ok(match found.len() {
        0 => None,
        1 => found.pop().map(|(_, ty)| ty),
        _ => Some(DataType::Record(found)),
    })
}

fn is_entry(schema: &Avro, id: usize) -> bool {
    let ty = &schema.types[id];
    let Kind::Record { named, fields, .. } = &ty.kind else { return false };
    let names: Vec<&str> = fields.iter().map(|field| field.name.as_str()).collect();
    let is_marked = ty.own.get("connect.internal.type").and_then(Json::as_str) == Some("MapEntry");
    names == ["key", "value"] && (is_marked || named.name.short == "MapEntry")
}
