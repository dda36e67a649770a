//! The schema for the columns of a view. Stored records are read with it, so the encoding of a type must never change.

use std::collections::HashSet;
use std::fmt::Write as _;

use serde_json::{Value, json};

use crate::Format;

const NAMESPACE: &str = "ottla.views";

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Field {
    pub(crate) name: String,
    pub(crate) kind: Kind,
    number: usize,
    /// Its name with [`Naming::Numbers`].
    pub(crate) label: String,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A value that needs no conversion, with its types in Avro and Protobuf.
    Plain(&'static str, &'static str),
    Decimal(u32, u32),
    /// Protobuf has no types for these two.
    DecimalText,
    DateText,
    Json,
    Bytes,
    Date,
    Time,
    Timestamp {
        is_instant: bool,
    },
    List(Box<Self>),
    Record(Vec<Field>),
}

/// Both give the same bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Naming<'a> {
    /// For the consumers of the view with this name.
    Public(&'a str),
    /// For `ottla_schema`, which ignores the case of names, and would round `google.protobuf.Timestamp` to milliseconds.
    Numbers,
}

impl Field {
    pub(crate) fn new(name: &str, kind: &Value, number: usize, format: Format) -> Self {
        Self { name: name.to_owned(), kind: Kind::new(kind, format), number, label: format!("f{number}") }
    }

    fn name(&self, naming: Naming<'_>) -> &str {
        if naming == Naming::Numbers { &self.label } else { &self.name }
    }
}

impl Kind {
    fn new(kind: &Value, format: Format) -> Self {
        if let Some(item) = kind.get("array") {
            return Self::List(Self::new(item, format).into());
        }
        if let Some(fields) = kind["record"].as_array() {
            let field = |(number, field): (usize, &Value)| {
                Field::new(field[0].as_str().unwrap_or_default(), &field[1], number, format)
            };
            return Self::Record((1..).zip(fields).map(field).collect());
        }
        if let Ok((precision, scale)) = serde_json::from_value(kind["numeric"].clone()) {
            return if format == Format::Avro { Self::Decimal(precision, scale) } else { Self::DecimalText };
        }

        match (kind.as_str().unwrap_or_default(), format) {
            ("bool", _) => Self::Plain("boolean", "bool"),
            ("int2" | "int4", _) => Self::Plain("int", "int32"),
            ("int8", _) => Self::Plain("long", "int64"),
            ("float4", _) => Self::Plain("float", "float"),
            ("float8", _) => Self::Plain("double", "double"),
            ("jsonb", _) => Self::Json,
            ("bytea", _) => Self::Bytes,
            ("date", Format::Avro) => Self::Date,
            ("date", Format::Protobuf) => Self::DateText,
            ("time", Format::Avro) => Self::Time,
            (name @ ("timestamp" | "timestamptz"), _) => {
                Self::Timestamp { is_instant: name == "timestamptz" }
            }
            _ => Self::Plain("string", "string"),
        }
    }

    fn fields(&self) -> &[Field] {
        match self {
            Self::Record(fields) => fields,
            Self::List(item) => item.fields(),
            _ => &[],
        }
    }
}

pub(crate) fn check_names(fields: &[Field], format: Format) -> Result<(), String> {
    let mut seen = HashSet::new();
    for Field { name, kind, .. } in fields {
        let is_legal = name.starts_with(|first: char| !first.is_ascii_digit())
            && name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_');
        if !is_legal {
            return Err(format!(
                "\"{name}\" is not a valid field name in {format:?}; use AS to give it a name of ASCII \
                 letters, digits and underscores"
            ));
        }
        // The JSON names of fields must differ, too.
        if format == Format::Protobuf
            && !seen.insert(
                name.chars()
                    .take(1)
                    .chain(name[1..].replace('_', "").chars())
                    .collect::<String>()
                    .to_lowercase(),
            )
        {
            return Err(format!(
                "\"{name}\" differs from another column only in case or underscores, which Protobuf does \
                 not allow; use AS to rename it"
            ));
        }
        check_names(kind.fields(), format)?;
    }
    Ok(())
}

pub(crate) fn text(fields: &[Field], format: Format, naming: Naming<'_>) -> String {
    let name = type_name(if let Naming::Public(view) = naming { view } else { "" });
    if format == Format::Avro {
        let mut record = avro_record(&name, fields, naming);
        record["namespace"] = NAMESPACE.into();
        return record.to_string();
    }

    let mut messages = protobuf_message(&name, fields, naming);
    if naming == Naming::Numbers {
        messages.push_str("\nmessage Timestamp { int64 seconds = 1; int32 nanos = 2; }\n");
    }
    let import =
        if messages.contains("google.") { "\nimport \"google/protobuf/timestamp.proto\";\n" } else { "" };
    format!("syntax = \"proto3\";\npackage {NAMESPACE};\n{import}{messages}")
}

/// `daily_totals` becomes `DailyTotals`.
fn type_name(view: &str) -> String {
    let words = view.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let name: String = words.map(|word| word[..1].to_ascii_uppercase() + &word[1..]).collect();
    if name.starts_with(char::is_alphabetic) { name } else { format!("View{name}") }
}

fn avro_record(name: &str, fields: &[Field], naming: Naming<'_>) -> Value {
    let field = |field: &Field| {
        let kind = avro_type(&format!("{name}_{}", field.number), &field.kind, naming);
        json!({ "name": field.name(naming), "type": kind, "default": null })
    };
    json!({ "type": "record", "name": name, "fields": fields.iter().map(field).collect::<Value>() })
}

/// A record gets the `name`.
fn avro_type(name: &str, kind: &Kind, naming: Naming<'_>) -> Value {
    let logical = |base: &str, name: &str| json!({ "type": base, "logicalType": name });
    let kind = match kind {
        Kind::Plain(name, _) => json!(name),
        Kind::Decimal(precision, scale) => {
            json!({ "type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale })
        }
        Kind::DecimalText | Kind::DateText => json!("string"),
        Kind::Json => json!({ "type": "string", "connect.name": "io.debezium.data.Json" }),
        Kind::Bytes => json!("bytes"),
        Kind::Date => logical("int", "date"),
        Kind::Time => logical("long", "time-micros"),
        Kind::Timestamp { is_instant: true } => logical("long", "timestamp-micros"),
        Kind::Timestamp { is_instant: false } => logical("long", "local-timestamp-micros"),
        Kind::List(item) => json!({ "type": "array", "items": avro_type(name, item, naming) }),
        Kind::Record(fields) => avro_record(name, fields, naming),
    };
    json!(["null", kind])
}

/// The message, and after it those that it needs.
fn protobuf_message(name: &str, fields: &[Field], naming: Naming<'_>) -> String {
    let mut lines = String::new();
    let mut others = String::new();
    for field in fields {
        let kind = protobuf_type(format!("{name}_{}", field.number), &field.kind, naming, &mut others);
        let _ = writeln!(lines, "  optional {kind} {} = {};", field.name(naming), field.number);
    }
    format!("\nmessage {name} {{\n{lines}}}\n{others}")
}

/// A list or a record becomes a message with the `name`.
fn protobuf_type(name: String, kind: &Kind, naming: Naming<'_>, messages: &mut String) -> String {
    match kind {
        // A repeated field can neither be null nor have nulls.
        Kind::List(item) => {
            let item = protobuf_type(format!("{name}_Item"), item, naming, messages);
            let _ = writeln!(
                messages,
                "\nmessage {name} {{\n  repeated {item} items = 1;\n  repeated int32 null_positions = 2;\n}}"
            );
            name
        }
        Kind::Record(fields) => {
            messages.push_str(&protobuf_message(&name, fields, naming));
            name
        }
        Kind::Plain(_, name) => (*name).to_owned(),
        Kind::Bytes => "bytes".to_owned(),
        Kind::Timestamp { .. } if naming == Naming::Numbers => "Timestamp".to_owned(),
        Kind::Timestamp { .. } => "google.protobuf.Timestamp".to_owned(),
        _ => "string".to_owned(),
    }
}
