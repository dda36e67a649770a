//! Mappings: the types of an index's fields, made of a schema.

use std::collections::BTreeSet;

use ottla_connect_data::logical::{Logical, scale};
use ottla_connect_data::{Decimal, Kind, Schema, Value};
use serde_json::{Map, Value as Json, json};

const DAY_MS: i64 = 86_400_000;

/// From here on, an integer is taken for a time or a hash.
const LARGE: u64 = 1_000_000_000_000;

/// The mapping of documents with this schema.
pub(super) fn mapping(schema: &Schema, has_dates: bool) -> Json {
    if has_dates && super::dates::is_date(schema) {
        // PostgreSQL also has `infinity`, which must not cost the document.
        return json!({"type": "date", "ignore_malformed": true});
    }
    let mapping = |part: &Schema| mapping(part, has_dates);
    if let Some(logical) = Logical::of(schema) {
        let kind = if logical == Logical::Decimal { "double" } else { "date" };
        return with_default(json!({"type": kind}), logical_default(logical, schema));
    }
    let kind = match schema.kind() {
        Kind::Array(element) => return mapping(element),
        Kind::Map(key, value) => return json!({"properties": {"key": mapping(key), "value": mapping(value)}}),
        Kind::Struct(fields) => {
            let fields = fields.iter().map(|field| (field.name.to_string(), mapping(&field.schema)));
            return json!({"properties": fields.collect::<Map<_, _>>()});
        }
        Kind::String => {
            let keyword = json!({"type": "keyword", "ignore_above": 256});
            return json!({"type": "text", "fields": {"keyword": keyword}});
        }
        Kind::Bytes => return json!({"type": "binary"}),
        Kind::Boolean => "boolean",
        Kind::Int8 => "byte",
        Kind::Int16 => "short",
        Kind::Int32 => "integer",
        Kind::Int64 => "long",
        Kind::Float32 => "float",
        Kind::Float64 => "double",
    };
    with_default(json!({"type": kind}), schema.default_value().and_then(plain))
}

/// The mapping of plain JSON that begins with this document. After 20, the server would index 19.99 as 19. So numbers are doubles,
/// except for ids and large integers, whose last digits a double may lose.
pub(super) fn open_mapping(first: &Value) -> Json {
    // `userID`, but not SQL's `PAID`.
    let camel_case: Vec<String> = ('a'..='z').map(|letter| format!("*{letter}ID")).collect();
    let mut whole = BTreeSet::from(["id", "*_id", "*-id", "*Id", "ID", "*_ID", "*-ID"]);
    whole.extend(camel_case.iter().map(String::as_str));
    add_large_integers("", first, &mut whole);
    let rules = whole.into_iter().map(|name| (name, "long", "long"));
    let rules = rules.chain([("*", "long", "double"), ("*", "double", "double")]).enumerate();
    let templates = rules.map(|(place, (name, found, kind))| {
        json!({format!("ottla_{place}"): {"match": name, "match_mapping_type": found, "mapping": {"type": kind}}})
    });
    json!({"dynamic_templates": templates.collect::<Vec<_>>()})
}

fn add_large_integers<'a>(name: &'a str, value: &'a Value, names: &mut BTreeSet<&'a str>) {
    match value {
        // The server reads dots as nested objects.
        Value::Int64(number) if number.unsigned_abs() >= LARGE => names.extend(name.rsplit('.').next()),
        Value::Array(items) => items.iter().for_each(|item| add_large_integers(name, item, names)),
        Value::Map(entries) => {
            for (key, value) in entries {
                add_large_integers(key.as_str().unwrap_or(name), value, names);
            }
        }
        _ => {}
    }
}

/// The value that the index takes for null.
fn with_default(mut mapping: Json, default: Option<Json>) -> Json {
    if let Some(default) = default.filter(|value| !value.is_null()) {
        mapping["null_value"] = default;
    }
    mapping
}

fn plain(value: &Value) -> Option<Json> {
    match value {
        Value::Boolean(value) => Some((*value).into()),
        Value::Float32(number) => Some((*number).into()),
        Value::Float64(number) => Some((*number).into()),
        value => value.as_i64().map(Json::from),
    }
}

fn logical_default(logical: Logical, schema: &Schema) -> Option<Json> {
    let value = schema.default_value()?;
    match (logical, value) {
        (Logical::Decimal, Value::Bytes(bytes)) => {
            let number = Decimal::from_unscaled(bytes, scale(schema).ok()?).ok()?;
            number.to_string().parse::<f64>().ok().map(Json::from)
        }
        (Logical::Date, value) => value.as_i64().map(|days| Json::from(days * DAY_MS)),
        (_, value) => value.as_i64().map(Json::from),
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use ottla_connect_data::{Field, logical};

    use super::*;

    #[test]
    fn plain_numbers_get_room_for_fractions() {
        let first = Value::Map(vec![("price".into(), 20_i64.into()), ("a.hash".into(), i64::MIN.into())]);
        let mapping = open_mapping(&first);
        let rules = mapping["dynamic_templates"]
            .as_array()
            .unwrap()
            .iter()
            .flat_map(|rule| rule.as_object().unwrap().values());
        let kind = |name: &str| {
            &rules.clone().find(|rule| rule["match"] == name || rule["match"] == "*").unwrap()["mapping"]["type"]
        };
        assert_eq!(["price", "hash", "id"].map(kind), ["double", "long", "long"]);
    }

    #[test]
    fn types_of_fields() {
        let schema = Schema::of_fields([
            Field::new("id", Schema::new(Kind::Int64)),
            Field::new("name", Schema::new(Kind::String).with_default("x")),
            Field::new("tags", Schema::array_of(Schema::new(Kind::Int16).with_default(3_i16))),
            Field::new("counts", Schema::map_of(Schema::new(Kind::Int8), Schema::new(Kind::Float32))),
            Field::new("price", logical::decimal(2).with_default(vec![4_u8, 226])),
            Field::new("day", logical::date().with_default(2)),
            Field::new("raw", Schema::new(Kind::Bytes)),
        ]);
        expect![[r#"{"properties":{"id":{"type":"long"},"name":{"type":"text","fields":{"keyword":{"type":"keyword","ignore_above":256}}},"tags":{"type":"short","null_value":3},"counts":{"properties":{"key":{"type":"byte"},"value":{"type":"float"}}},"price":{"type":"double","null_value":12.5},"day":{"type":"date","null_value":172800000},"raw":{"type":"binary"}}}"#]]
            .assert_eq(&mapping(&schema, false).to_string());
    }

    #[test]
    fn paid_in_capitals_is_no_id() {
        let mapping = open_mapping(&Value::Map(vec![("userID".into(), 7_i64.into())])).to_string();
        assert!(!mapping.contains(r#""*ID""#), "{mapping}");
        assert!([r#""ID""#, r#""*_ID""#, r#""*rID""#].iter().all(|rule| mapping.contains(rule)), "{mapping}");
    }
}
