use super::{DataType, Logical, Walk};
use crate::json::Json;
use crate::json_schema::{Documents, JsonSchema, Target};
use crate::schema::InvalidSchema;

type Result = std::result::Result<Option<DataType>, InvalidSchema>;

pub(super) fn data_type(schema: &JsonSchema) -> Result {
    of(&Documents::new(schema), schema.document(), 0, &mut Walk::new())
}

fn of(documents: &Documents<'_>, json: &Json, document: usize, walk: &mut Walk<String>) -> Result {
    walk.count()?;
    if let Some(reference) = json.get("$ref").and_then(Json::as_str) {
        return match documents.resolve(reference, document)? {
            Target::Anything => Ok(None),
            Target::Place(json, document) => {
                walk.within(format!("{document} {reference}"), |walk| of(documents, json, document, walk))
            }
        };
    }
    for word in ["oneOf", "anyOf", "allOf"] {
        if let Some(choices) = json.get(word).and_then(Json::as_array) {
            let has_value = |choice: &&Json| choice.get("type").and_then(Json::as_str) != Some("null");
            return match choices.iter().filter(has_value).collect::<Vec<_>>()[..] {
                [one] => of(documents, one, document, walk),
                _ => Ok(None),
            };
        }
    }
    let word = |key: &str| json.get(key).and_then(Json::as_str).unwrap_or_default();
    let title = word("title").strip_prefix("org.apache.kafka.connect.data.").unwrap_or_default();
    let kind = match json.get("type") {
        Some(Json::Array(kinds)) => {
            let mut kinds = kinds.iter().filter_map(Json::as_str).filter(|kind| *kind != "null");
            kinds.next().filter(|_| kinds.next().is_none()).unwrap_or_default()
        }
        _ if json.get("properties").is_some() => "object",
        _ if json.get("enum").is_some() => "string",
        _ => word("type"),
    };
    let format = (kind == "string").then(|| word("format"));
    let logical = Logical::short_name(word("title")).or(format).and_then(Logical::named);
    let written = match (kind, title, word("connect.type")) {
        ("boolean", ..) => DataType::Boolean,
        ("integer", "Date", _) => DataType::Date,
        ("integer", "Time", _) => DataType::Time,
        ("integer", "Timestamp", _) => DataType::Timestamp,
        ("integer", _, "int8" | "int16" | "int32") => DataType::Int,
        ("integer", ..) => DataType::Long,
        ("number", "Decimal", _) => {
            let parameter = |key: &str| {
                let text = json.get("connect.parameters")?.get(key)?;
                text.as_str().map_or_else(|| text.to_string(), str::to_owned).parse().ok()
            };
            let precision = parameter("connect.decimal.precision").unwrap_or(38);
            DataType::Decimal { precision, scale: parameter("scale").unwrap_or(0) }
        }
        ("number", ..) => DataType::Double,
        ("string", _, "bytes") => DataType::Bytes,
        ("string", ..) => DataType::Text,
        ("array", _, connect) => {
            let Some(items) = json.get("items") else { return Ok(None) };
            return Ok(match of(documents, items, document, walk)? {
                // Connect writes maps whose keys may be null as lists of entries.
                Some(DataType::Record(fields)) if connect == "map" => {
                    let value = fields.into_iter().find(|(name, _)| name == "value");
                    value.map(|(_, value)| DataType::Map(Box::new(value)))
                }
                items => items.map(|items| DataType::List(Box::new(items))),
            });
        }
        ("object", ..) => return Ok(object(documents, json, document, walk)?.map(|ty| ty.meaning(logical))),
        _ => return Ok(None),
    };
    Ok(Some(written.meaning(logical)))
}

/// An object with properties is a record. An object with only `additionalProperties` is a map.
fn object(documents: &Documents<'_>, json: &Json, document: usize, walk: &mut Walk<String>) -> Result {
    let properties = json.get("properties").and_then(Json::as_object);
    if let (None, Some(values @ Json::Object(_))) = (properties, json.get("additionalProperties")) {
        return Ok(of(documents, values, document, walk)?.map(|values| DataType::Map(Box::new(values))));
    }
    let mut found = Vec::new();
    for (name, property) in properties.into_iter().flatten() {
        let place = property.get("connect.index").and_then(|index| index.to_string().parse().ok());
        let ty = of(documents, property, document, walk)?;
        found.extend(ty.map(|ty| (place.unwrap_or(usize::MAX), name.clone(), ty)));
    }
    found.sort_by_key(|(place, ..)| *place);
    Ok(Some(DataType::Record(found.into_iter().map(|(_, name, ty)| (name, ty)).collect())))
}
