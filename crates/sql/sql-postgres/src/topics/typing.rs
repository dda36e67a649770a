//! The types that a record states for its fields: by a registered schema, by Kafka Connect's envelope, or by a header.

use indexmap::IndexMap;
use ottla_client::consumer::ConsumerRecord;
use ottla_client::schema_registry::SchemaId;
use ottla_json::members::{self, text_of};
use ottla_schema::{DataType, Logical};
use serde_json::Value;

use super::schemas::WriterSchemas;
use super::values::Kind;
use crate::settings::TypeRules;

/// Has the types of a table's row where its format has none: `{"id":"int32","born":"int32:Date","price":"bytes:Decimal:2:10"}`.
const HEADER: &[u8] = b"__ottla.types";

/// The logical types in an envelope that count with [`TypeRules::Legacy`].
const LEGACY_NAMES: [&str; 9] = [
    "Decimal",
    "Date",
    "Time",
    "MicroTime",
    "NanoTime",
    "Timestamp",
    "MicroTimestamp",
    "NanoTimestamp",
    "ZonedTimestamp",
];

const REMEMBERED_MAX: usize = 32;

pub(super) type Kinds = IndexMap<String, Kind>;

/// Where a record states its types. What it lacks is empty.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Typing<'a> {
    pub(super) id: Option<SchemaId>,
    pub(super) envelope: &'a str,
    pub(super) header: &'a [u8],
}

/// What was made of recent typings, that of the last record first. Old and new producers may take turns.
#[derive(Default)]
pub(super) struct Typings<T>(Vec<(Option<SchemaId>, String, Vec<u8>, T)>);

impl Typing<'_> {
    /// The fields of the value, or those of the changed row in it.
    pub(super) fn kinds(self, schemas: &WriterSchemas, is_of_changes: bool, rules: TypeRules) -> Kinds {
        let mut kinds = match self.id.and_then(|id| schemas.data_type(id)) {
            Some(data_type) => registered_kinds(&data_type, is_of_changes, rules),
            None => envelope_kinds(self.envelope, is_of_changes, rules),
        };
        if rules == TypeRules::Legacy {
            return kinds;
        }

        // A converter may have renamed fields.
        let has_names = !kinds.is_empty();
        let _ = members::each(std::str::from_utf8(self.header).unwrap_or_default(), |name, value| {
            if let Some(text) = text_of(value).filter(|_| !has_names || kinds.contains_key(&*name)) {
                let mut words = text.split(':');
                kinds.insert(name.into_owned(), connect_kind([(); 4].map(|()| words.next())));
            }
        });
        kinds
    }

    /// The arrays in the changed row, each with the kind of its items.
    pub(super) fn item_kinds(self, schemas: &WriterSchemas) -> Kinds {
        let mut kinds = Kinds::new();
        let fields_of =
            |data_type| if let DataType::Record(fields) = data_type { fields } else { Vec::new() };
        let event = self.id.and_then(|id| schemas.data_type(id)).map(fields_of).unwrap_or_default();
        for (name, field) in
            event.into_iter().filter(|(name, _)| name == "after").flat_map(|(_, row)| fields_of(row))
        {
            if let DataType::List(item) = field {
                kinds.insert(name, Kind::from(&*item));
            }
        }

        for field in envelope_fields(self.envelope, true).iter().filter(|field| field["type"] == "array") {
            kinds.extend(
                field["field"]
                    .as_str()
                    .map(|name| (name.to_owned(), envelope_kind(&field["items"], TypeRules::Current))),
            );
        }

        let _ = members::each(str::from_utf8(self.header).unwrap_or_default(), |name, value| {
            let mut words = value.trim_matches('"').split(':');
            if words.next() == Some("array") {
                // Earlier releases did not name the type of the items.
                let item = [words.next().or(Some("string")), words.next(), words.next(), words.next()];
                kinds.insert(name.into_owned(), connect_kind(item));
            }
        });
        kinds
    }
}

impl<T> Typings<T> {
    /// `None` if the last record had the same typing.
    pub(super) fn follow(&mut self, typing: Typing<'_>, make: impl FnOnce() -> T) -> Option<&T> {
        let found = self.0.iter().position(|(id, envelope, header, _)| {
            *id == typing.id && envelope == typing.envelope && header == typing.header
        });
        match found {
            Some(0) => return None,
            Some(index) => self.0.swap(0, index),
            None => {
                self.0.truncate(REMEMBERED_MAX);
                self.0.insert(0, (typing.id, typing.envelope.to_owned(), typing.header.to_vec(), make()));
            }
        }
        Some(&self.0[0].3)
    }
}

pub(super) fn types_header<'a>(record: &ConsumerRecord<'a>) -> &'a [u8] {
    record
        .headers()
        .filter(|(name, _)| *name == HEADER)
        .last()
        .and_then(|(_, value)| value)
        .unwrap_or_default()
}

pub(super) fn registered_kinds(data_type: &DataType, is_of_changes: bool, rules: TypeRules) -> Kinds {
    let DataType::Record(fields) = data_type else { return Kinds::new() };
    if is_of_changes {
        let after = fields.iter().find(|(name, _)| name == "after");
        return after.map(|(_, row)| registered_kinds(row, false, rules)).unwrap_or_default();
    }

    let kind = |field: &DataType| match field {
        DataType::Logical(_, stored) if rules == TypeRules::Legacy => Kind::from(&**stored),
        _ => Kind::from(field),
    };
    fields.iter().map(|(name, field)| (name.clone(), kind(field))).collect()
}

fn envelope_fields(schema: &str, is_of_changes: bool) -> Vec<Value> {
    let fields = |schema: &Value| schema["fields"].as_array().cloned().unwrap_or_default();
    let outer = fields(&serde_json::from_str(schema).unwrap_or_default());
    if is_of_changes {
        outer.iter().find(|field| field["field"] == "after").map(fields).unwrap_or_default()
    } else {
        outer
    }
}

fn envelope_kinds(schema: &str, is_of_changes: bool, rules: TypeRules) -> Kinds {
    let kind = |field: &Value| Some((field["field"].as_str()?.to_owned(), envelope_kind(field, rules)));
    envelope_fields(schema, is_of_changes).iter().filter_map(kind).collect()
}

fn envelope_kind(field: &Value, rules: TypeRules) -> Kind {
    let name = field["name"].as_str().and_then(Logical::short_name);
    let name = name.filter(|name| rules == TypeRules::Current || LEGACY_NAMES.contains(name));
    let parameter = |name: &str| field["parameters"][name].as_str();
    connect_kind([field["type"].as_str(), name, parameter("scale"), parameter("connect.decimal.precision")])
}

fn connect_kind([written, name, scale, precision]: [Option<&str>; 4]) -> Kind {
    let number = |text: Option<&str>| text?.parse::<u32>().ok();
    if let Some(logical) = name.and_then(Logical::named) {
        return logical.into();
    }
    match written.unwrap_or_default() {
        _ if name == Some("Decimal") => {
            Kind::decimal(number(precision).unwrap_or(38), number(scale).unwrap_or(0), true)
        }
        "boolean" => Kind::Bool,
        "int8" | "int16" | "int32" => Kind::Int,
        "int64" => Kind::Long,
        "float" | "double" => Kind::Double,
        "bytes" => Kind::Bytes,
        "string" => Kind::Text,
        _ => Kind::Json,
    }
}
