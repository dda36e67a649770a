//! The Avro of events as Connect's values. No IO.

use std::sync::Arc;

use ottla_connect_data::{Field, Kind, Schema, Struct, Value, logical};
use ottla_schema::avro::{Avro, Kind as AvroKind};
use ottla_schema::{Data, SchemaType};

const HEADER: &str = "ChangeEventHeader";

/// The fields of the header that name other fields by their places.
const BITMAPS: [&str; 3] = ["changedFields", "nulledFields", "diffFields"];

/// Events nest three levels. A type that contains itself has no end.
const DEPTH_MAX: usize = 8;

/// The schema of events.
#[derive(Debug)]
pub(super) struct EventSchema {
    avro: ottla_schema::Schema,
    /// A struct with the name of the event, such as `AccountChangeEvent`.
    pub(super) fields: Arc<Schema>,
}

/// What a change event says about its rows.
#[derive(Debug)]
pub(super) struct Header<'a> {
    /// Such as `UPDATE` or `GAP_CREATE`.
    pub(super) change_type: &'a str,
    pub(super) record_ids: Vec<&'a str>,
}

impl EventSchema {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let avro =
            ottla_schema::Schema::parse(SchemaType::Avro, text, &[]).map_err(|error| error.to_string())?;
        let ottla_schema::Schema::Avro(types) = &avro else { return Err("it is not Avro".to_owned()) };
        let fields = schema(types, types.root, 0)?.shared();
        if fields.name().is_none() {
            return Err("it is not a record".to_owned());
        }
        Ok(Self { avro, fields })
    }

    /// The fields of an event, with names in place of bitmaps.
    pub(super) fn read(&self, payload: &[u8]) -> Result<Struct, String> {
        let data = self.avro.read(payload).map_err(|error| error.to_string())?;
        let Value::Struct(mut event) = value(&self.fields, data)? else {
            return Err("it is not a record".to_owned());
        };
        for name in BITMAPS {
            if let Some(Value::Struct(header)) = event.get_mut(HEADER)
                && let Some(Value::Array(bitmaps)) = header.get_mut(name)
            {
                *bitmaps = field_names(&self.fields, bitmaps)?;
            }
        }
        Ok(event)
    }
}

impl<'a> Header<'a> {
    /// None for a platform event.
    pub(super) fn of(event: &'a Struct) -> Option<Self> {
        let header = event.get(HEADER)?.as_struct()?;
        let Value::Array(ids) = header.get("recordIds")? else { return None };
        Some(Self {
            change_type: header.get("changeType")?.as_str()?,
            record_ids: ids.iter().filter_map(Value::as_str).collect(),
        })
    }
}

/// When a change was committed or a platform event was published, in milliseconds since 1970.
pub(super) fn time(event: &Struct) -> Option<i64> {
    match event.get(HEADER) {
        Some(header) => header.as_struct()?.get("commitTimestamp")?.as_i64(),
        None => event.get("CreatedDate")?.as_i64(),
    }
}

fn schema(avro: &Avro, id: usize, depth: usize) -> Result<Schema, String> {
    if depth > DEPTH_MAX {
        return Err(format!("it is nested more than {DEPTH_MAX} levels deep"));
    }
    let inner = |id: usize| schema(avro, id, depth + 1);
    Ok(match &avro.types[id].kind {
        AvroKind::Null => Schema::new(Kind::String).optional(),
        AvroKind::Boolean => Kind::Boolean.into(),
        AvroKind::Int => Kind::Int32.into(),
        AvroKind::Long => Kind::Int64.into(),
        AvroKind::Float | AvroKind::Double => Kind::Float64.into(),
        AvroKind::String | AvroKind::Enum { .. } => Kind::String.into(),
        AvroKind::Bytes | AvroKind::Fixed { .. } => Kind::Bytes.into(),
        AvroKind::Array(items) => Schema::array_of(inner(*items)?),
        AvroKind::Map(values) => Schema::map_of(Schema::new(Kind::String), inner(*values)?),
        AvroKind::Record { named, fields, .. } => {
            let field = |field: &ottla_schema::avro::Field| {
                // Salesforce has its own type in the documentation, as in `Data:DateTime`.
                let is_time = field.doc.as_deref().and_then(|doc| doc.split(':').nth(1)) == Some("DateTime");
                let found = inner(field.schema)?;
                let is_time = is_time && *found.kind() == Kind::Int64;
                Ok(Field::new(&*field.name, if is_time { logical::timestamp().optional() } else { found }))
            };
            Schema::of_fields(fields.iter().map(field).collect::<Result<Vec<_>, String>>()?)
                .named(&*named.name.short)
        }
        AvroKind::Union(branches) => {
            let others: Vec<_> =
                branches.iter().filter(|id| !matches!(avro.types[**id].kind, AvroKind::Null)).collect();
            match others[..] {
                [only] => schema(avro, *only, depth)?.optional(),
                _ if branches.len() <= 2 => return Err("it has a union without null".to_owned()),
                // The name of an account is text, or the parts of a person's name.
                _ => {
                    let kind = |id: usize| &avro.types[id].kind;
                    let name =
                        |id| kind(id).named().map_or_else(|| kind(id).word(), |named| &*named.name.short);
                    let fields = others.iter().map(|id| Ok(Field::new(name(**id), inner(**id)?.optional())));
                    Schema::of_fields(fields.collect::<Result<Vec<_>, String>>()?).optional()
                }
            }
        }
    })
}

fn value(schema: &Arc<Schema>, data: Data<'_>) -> Result<Value, String> {
    Ok(match (schema.kind(), data) {
        (_, Data::Null) => Value::Null,
        (_, Data::Bool(is_true)) => is_true.into(),
        (Kind::Int32, Data::Integer(number)) => {
            i32::try_from(number).map_err(|error| error.to_string())?.into()
        }
        (_, Data::Integer(number) | Data::FineTime { steps: number, .. }) => number.into(),
        (_, Data::Double(number)) => number.into(),
        (Kind::Float64, Data::Number(text)) => text.parse::<f64>().map_err(|error| error.to_string())?.into(),
        (_, Data::Text(text)) => text.into_owned().into(),
        (_, Data::Bytes(bytes)) => bytes.to_vec().into(),
        (Kind::Array(items), Data::List(list)) => {
            Value::Array(list.into_iter().map(|item| value(items, item)).collect::<Result<_, _>>()?)
        }
        (Kind::Map(_, values), Data::Object(entries)) => {
            let entries =
                entries.into_iter().map(|(name, data)| Ok((Value::from(&*name), value(values, data)?)));
            Value::Map(entries.collect::<Result<_, String>>()?)
        }
        (Kind::Struct(fields), Data::Object(entries)) => {
            let mut values = vec![Value::Null; fields.len()];
            for (place, (name, data)) in entries.into_iter().enumerate() {
                // Only records have names. The one entry of a union has the full name of its type.
                let of_union = || schema.field(name.rsplit('.').next()?).map(|(place, _)| place);
                let place = schema
                    .name()
                    .map_or_else(of_union, |_| Some(place))
                    .ok_or("a union has an unknown type")?;
                values[place] = value(&fields[place].schema, data)?;
            }
            Struct::new(Arc::clone(schema), values).into()
        }
        (kind, _) => return Err(format!("a value is not of the type {}", kind.json_name())),
    })
}

/// `0x06` stands for the fields 1 and 2, and `3-0x01` for the first part of the field 3, such as `BillingAddress.Street`.
fn field_names(event: &Schema, bitmaps: &[Value]) -> Result<Vec<Value>, String> {
    let mut names = Vec::new();
    for bitmap in bitmaps.iter().filter_map(Value::as_str) {
        let wrong = || format!("{bitmap:.40} is not a bitmap of its fields");
        let (prefix, fields, bits) = match bitmap.split_once('-') {
            None => (String::new(), event.fields(), bitmap),
            Some((place, bits)) => {
                let parent = place
                    .parse()
                    .ok()
                    .and_then(|place: usize| event.fields().get(place))
                    .ok_or_else(wrong)?;
                let branches = parent.schema.fields().iter().map(|branch| &branch.schema);
                let record =
                    [&parent.schema].into_iter().chain(branches).find(|schema| schema.name().is_some());
                (format!("{}.", parent.name), record.ok_or_else(wrong)?.fields(), bits)
            }
        };
        for (place, digit) in bits.strip_prefix("0x").ok_or_else(wrong)?.chars().rev().enumerate() {
            let digit = digit.to_digit(16).ok_or_else(wrong)?;
            for bit in (0..4).filter(|bit| digit >> bit & 1 == 1) {
                names.push(format!("{prefix}{}", fields.get(4 * place + bit).ok_or_else(wrong)?.name).into());
            }
        }
    }
    Ok(names)
}

#[cfg(test)]
pub(super) mod tests {
    use ottla_connect_data::java_text;
    use ottla_schema::Form;
    use serde_json::json;

    use super::*;

    const SCHEMA: &str = r#"{"type": "record", "name": "AccountChangeEvent", "namespace": "com.sforce.eventbus", "fields": [
        {"name": "ChangeEventHeader", "type": {"type": "record", "name": "ChangeEventHeader", "fields": [
            {"name": "recordIds", "type": {"type": "array", "items": "string"}},
            {"name": "changeType", "type": "string"},
            {"name": "commitTimestamp", "type": "long"},
            {"name": "changedFields", "type": {"type": "array", "items": "string"}}]}},
        {"name": "Name", "type": ["null", "string", {"type": "record", "name": "PersonName", "fields": [
            {"name": "First", "type": ["null", "string"]}, {"name": "Last", "type": ["null", "string"]}]}]},
        {"name": "Address", "type": ["null", {"type": "record", "name": "Address", "fields": [{"name": "City", "type": ["null", "string"]}]}]},
        {"name": "Staff", "type": ["null", "int"]},
        {"name": "LastModifiedDate", "type": ["null", "long"], "doc": "Data:DateTime"}]}"#;

    /// An event at the time 7.
    pub(in super::super) fn change(
        change_type: &str,
        ids: &[&str],
        bitmaps: &[&str],
    ) -> Result<Struct, String> {
        let event = json!({
            HEADER: {"recordIds": ids, "changeType": change_type, "commitTimestamp": 7, "changedFields": bitmaps},
            "Name": {"com.sforce.eventbus.PersonName": {"First": null, "Last": {"string": "Lee"}}},
            "Address": null, "Staff": {"int": 3}, "LastModifiedDate": {"long": 7},
        });
        let schema = EventSchema::parse(SCHEMA).unwrap();
        schema.read(&schema.avro.encode(&event.to_string(), Form::Own).unwrap())
    }

    #[test]
    fn bitmaps_become_names() {
        let event = change("UPDATE", &["a"], &["0x18", "1-0x02", "2-0x01"]).unwrap();
        let names = event.get(HEADER).unwrap().as_struct().unwrap().get("changedFields").unwrap();
        assert_eq!(java_text(None, names), "[Staff, LastModifiedDate, Name.Last, Address.City]");
    }

    #[test]
    fn unions_and_times_have_connects_types() {
        let event = change("UPDATE", &["a"], &[]).unwrap();
        assert_eq!(java_text(None, event.get("Name").unwrap()), "Struct{PersonName=Struct{Last=Lee}}");
        assert_eq!((event.get("Staff"), time(&event)), (Some(&Value::Int32(3)), Some(7)));
        assert_eq!(event.schema().field("LastModifiedDate").unwrap().1.name(), Some(logical::TIMESTAMP));
    }

    #[test]
    fn broken_bitmaps_and_schemas_are_errors() {
        for bitmap in ["0x20", "0xg", "9-0x01", "3-0x01", "Name"] {
            assert!(change("UPDATE", &[], &[bitmap]).unwrap_err().contains("not a bitmap"), "{bitmap}");
        }
        let endless = r#"{"type": "record", "name": "A", "fields": [{"name": "a", "type": ["null", "A"]}]}"#;
        assert!(EventSchema::parse(endless).unwrap_err().contains("nested"));
        assert!(EventSchema::parse(r#""string""#).is_err());
    }
}
