//! `WITH (…)`: the properties of a topic, and the formats of its records.

use std::sync::Arc;

use crate::formats::{Column, Format, Layout, Nulls, RecordSchema, SchemaOptions};
use crate::parser::ast::{Name, Properties, PropertyValue, SourceKind};
use crate::parser::{Result, StatementError, parse_duration};
use crate::types::SqlType;

use super::catalogue::KeyWindow;

/// A parsed `WITH` clause.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct With {
    pub topic: Option<String>,
    pub key_format: Option<Format>,
    pub value_format: Option<Format>,
    pub(crate) key_delimiter: Option<char>,
    pub(crate) value_delimiter: Option<char>,
    pub partitions: Option<i32>,
    pub replicas: Option<i16>,
    pub retention_ms: Option<i64>,
    pub cleanup_policy: Option<String>,
    /// `HISTORY`, in milliseconds.
    pub(crate) history: Option<i64>,
    pub(crate) timestamp: Option<String>,
    pub(crate) timestamp_format: Option<String>,
    pub wrap_single_value: Option<bool>,
    pub(crate) counts_repeated_rows: bool,
    pub key_schema: SchemaOptions,
    pub value_schema: SchemaOptions,
    pub(crate) window: Option<KeyWindow>,
    /// The position of the clause, for errors about all of it.
    pub(crate) at: usize,
}

const FORMATS: &str = "AVRO, DEBEZIUM, DELIMITED, JSON, JSON_SR, KAFKA, NONE, PROTOBUF or PROTOBUF_NOSR";

impl With {
    /// Reads the properties.
    pub fn new(properties: &Properties) -> Result<Self> {
        let mut with = Self { at: properties.first().map_or(0, |(name, _)| name.at), ..Self::default() };
        let (mut window_type, mut window_size) = (None, None);
        for (name, value) in properties {
            match name.text.as_str() {
                "WINDOW_TYPE" => window_type = Some(value.to_string().to_uppercase()),
                "WINDOW_SIZE" => window_size = Some((value.to_string(), name.at)),
                _ => with.set(name, value)?,
            }
        }
        with.window = window(window_type.as_deref(), window_size, with.at)?;
        Ok(with)
    }

    /// Sets a property that is independent of the others.
    fn set(&mut self, name: &Name, value: &PropertyValue) -> Result<()> {
        let must_be =
            |expected: &str| StatementError::new(name.at, format!("{} must be {expected}", name.text));
        let number: Option<i64> = match value {
            PropertyValue::Number(number) => Some(*number),
            PropertyValue::Text(text) => text.parse().ok(),
            PropertyValue::Boolean(_) => None,
        };
        let text = value.to_string();
        match name.text.as_str() {
            "KAFKA_TOPIC" => self.topic = Some(text),
            "FORMAT" => {
                let both = format(&text, name.at)?;
                (self.key_format, self.value_format) = (Some(both), Some(both));
            }
            "KEY_FORMAT" => self.key_format = Some(format(&text, name.at)?),
            "VALUE_FORMAT" => self.value_format = Some(format(&text, name.at)?),
            "KEY_DELIMITER" => self.key_delimiter = Some(delimiter(&text).ok_or_else(|| must_be(DELIMITER))?),
            "VALUE_DELIMITER" => {
                self.value_delimiter = Some(delimiter(&text).ok_or_else(|| must_be(DELIMITER))?)
            }
            "PARTITIONS" => {
                let count = number.and_then(|number| i32::try_from(number).ok()).filter(|count| *count > 0);
                self.partitions = Some(count.ok_or_else(|| must_be("a number of partitions, at least 1"))?);
            }
            "REPLICAS" => {
                let count = number.and_then(|number| i16::try_from(number).ok());
                let count = count.filter(|count| *count > 0 || *count == -1);
                let count = count.ok_or_else(|| must_be("a number of replicas, at least 1"))?;
                // -1 is the cluster's default.
                self.replicas = Some(count).filter(|count| *count > 0);
            }
            "RETENTION_MS" => {
                self.retention_ms = Some(number.ok_or_else(|| must_be("a number of milliseconds"))?)
            }
            "CLEANUP_POLICY" => self.cleanup_policy = Some(text.to_lowercase()),
            "HISTORY" => {
                let duration = parse_duration(&text).ok().filter(|duration| !duration.is_zero());
                let duration = duration.ok_or_else(|| must_be("a duration such as '30 DAYS'"))?;
                self.history = Some(i64::try_from(duration.as_millis()).unwrap_or(i64::MAX));
            }
            "TIMESTAMP" => self.timestamp = Some(text),
            "TIMESTAMP_FORMAT" => self.timestamp_format = Some(text),
            "WRAP_SINGLE_VALUE" => {
                self.wrap_single_value = Some(match text.to_ascii_lowercase().as_str() {
                    "true" => true,
                    "false" => false,
                    _ => return Err(must_be("TRUE or FALSE")),
                })
            }
            "REPEATED_ROWS" => {
                self.counts_repeated_rows =
                    text.to_ascii_lowercase().parse().map_err(|_| must_be("TRUE or FALSE"))?
            }
            // ksqlDB stores here which connector writes to the topic.
            "SOURCED_BY_CONNECTOR" => {}
            schema if schema.contains("SCHEMA") || schema.contains("PROTOBUF") => {
                if !self.schema_option(schema, &text) {
                    return Err(must_be("the id or the name of a schema, or OPTIONAL or WRAPPER for nulls"));
                }
            }
            other => {
                return Err(StatementError::new(name.at, format!("{other} is not a property of WITH")));
            }
        }
        Ok(())
    }

    /// Sets an option of the key's or value's schema; `false` if the name or the value is invalid.
    fn schema_option(&mut self, name: &str, text: &str) -> bool {
        let (options, name) = match name.split_once('_') {
            Some(("KEY", name)) => (&mut self.key_schema, name),
            Some(("VALUE", name)) => (&mut self.value_schema, name),
            _ => return false,
        };
        match (name, text.trim()) {
            ("SCHEMA_ID", id) => options.id = id.parse().ok(),
            (_, "") => return false,
            ("SCHEMA_FULL_NAME" | "AVRO_SCHEMA_FULL_NAME", name) => options.name = Some(name.to_owned()),
            ("PROTOBUF_NULLABLE_REPRESENTATION", nulls) => {
                options.nulls = match nulls.to_ascii_uppercase().as_str() {
                    "OPTIONAL" => Nulls::Optional,
                    "WRAPPER" => Nulls::Wrapper,
                    _ => return false,
                }
            }
            _ => return false,
        }
        name != "SCHEMA_ID" || options.id.is_some()
    }

    /// The format with the delimiter of the statement.
    fn delimited(&self, format: Format, delimiter: Option<char>) -> Result<Format> {
        match (format, delimiter) {
            (Format::Delimited(_), Some(delimiter)) => Ok(Format::Delimited(delimiter)),
            (_, None) => Ok(format),
            (_, Some(_)) => Err(StatementError::new(
                self.at,
                format!("the format {} does not support a delimiter", format.name()),
            )),
        }
    }

    /// Refuses a delimiter for values of a format that has none.
    pub fn check_value_delimiter(&self, format: Format) -> Result<()> {
        self.delimited(format, self.value_delimiter).map(drop)
    }

    /// The `HISTORY` of a source of this kind, with these windows.
    pub(crate) fn history_of(&self, kind: SourceKind, window: Option<KeyWindow>) -> Result<Option<i64>> {
        let message = match (self.history, kind, window) {
            (Some(_), SourceKind::Stream, _) => {
                "HISTORY can only be used on tables: a stream keeps its rows for RETENTION_MS"
            }
            (Some(_), _, Some(_)) => {
                "a windowed table cannot have a HISTORY: create a stream of its windows, and group that stream by its key"
            }
            _ => return Ok(self.history),
        };
        Err(StatementError::new(self.at, message))
    }

    /// The format of the keys of a declared stream or table.
    pub fn source_key_format(&self) -> Format {
        let default =
            if self.value_format == Some(Format::Debezium) { Format::Debezium } else { Format::Kafka };
        self.key_format.unwrap_or(default)
    }

    /// The layout of the key.
    pub(crate) fn key_layout(&self, format: Format, columns: Vec<Column>) -> Result<Layout> {
        let format = self.delimited(format, self.key_delimiter)?;
        check(format, &columns, "key", self.at)?;
        self.check_schema(format, &self.key_schema)?;
        self.own_schema(Layout { options: self.key_schema.clone(), ..Layout::key(format, columns) })
    }

    /// Sets the schema of a `PROTOBUF_NOSR` layout. It is derived from the columns, since it is not in the registry.
    fn own_schema(&self, mut layout: Layout) -> Result<Layout> {
        if layout.format == Format::ProtobufNosr && !layout.columns.is_empty() {
            let writer = RecordSchema::of_columns(&layout, "");
            let writer = writer.map_err(|error| StatementError::new(self.at, error.to_string()))?;
            layout.writer = Some(Arc::new(writer));
        }
        Ok(layout)
    }

    fn check_schema(&self, format: Format, options: &SchemaOptions) -> Result<()> {
        let error = |what: &str| {
            Err(StatementError::new(self.at, format!("the format {} has no {what}", format.name())))
        };
        let SchemaOptions { name, id, nulls } = options;
        match format {
            _ if !format.is_registered() && id.is_some() => error("SCHEMA_ID"),
            _ if format.schema_type().is_none() && name.is_some() => error("SCHEMA_FULL_NAME"),
            Format::Protobuf | Format::ProtobufNosr => Ok(()),
            _ if *nulls != Nulls::Default => error("PROTOBUF_NULLABLE_REPRESENTATION"),
            _ => Ok(()),
        }
    }

    /// The layout of the value.
    pub(crate) fn value_layout(&self, format: Format, columns: Vec<Column>) -> Result<Layout> {
        let format = self.delimited(format, self.value_delimiter)?;
        let can_wrap = matches!(format, Format::Json | Format::Debezium) || format.schema_type().is_some();
        let why = match self.wrap_single_value {
            None => None,
            Some(_) if columns.len() != 1 => Some("there must be exactly one value column".to_owned()),
            Some(true) if !can_wrap => Some(format!("{} never wraps", format.name())),
            Some(false) if !format.can_unwrap() => Some(format!("{} always wraps", format.name())),
            Some(_) => None,
        };
        if let Some(why) = why {
            let message = format!("WRAP_SINGLE_VALUE cannot be used here: {why}");
            return Err(StatementError::new(self.at, message));
        }
        let is_wrapped = can_wrap && self.wrap_single_value.unwrap_or(true);
        check(format, &columns, "value", self.at)?;
        self.check_schema(format, &self.value_schema)?;
        self.own_schema(Layout {
            is_wrapped,
            options: self.value_schema.clone(),
            ..Layout::key(format, columns)
        })
    }
}

/// Whether values of the type contain a map.
fn has_map(sql_type: &SqlType) -> bool {
    match sql_type {
        SqlType::Map(..) => true,
        SqlType::Array(item) => has_map(item),
        SqlType::Struct(fields) => fields.iter().any(|(_, field)| has_map(field)),
        _ => false,
    }
}

/// Whether values of the type contain a map with keys other than text.
fn has_map_without_text_keys(sql_type: &SqlType) -> bool {
    match sql_type {
        SqlType::Map(key, value) => **key != SqlType::Varchar || has_map_without_text_keys(value),
        SqlType::Array(item) => has_map_without_text_keys(item),
        SqlType::Struct(fields) => fields.iter().any(|(_, field)| has_map_without_text_keys(field)),
        _ => false,
    }
}

/// Refuses columns that a format cannot hold.
pub(crate) fn check(format: Format, columns: &[Column], side: &str, at: usize) -> Result<()> {
    let error = |message| Err(StatementError::new(at, message));
    if let Some(column) = columns.iter().find(|column| side == "key" && has_map(&column.sql_type)) {
        return error(format!(
            "a key cannot contain maps, since equal maps may have different bytes: {} {}",
            column.name, column.sql_type
        ));
    }
    let is_nested =
        |sql_type: &SqlType| matches!(sql_type, SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_));
    match format {
        Format::Kafka if columns.len() > 1 => error(format!(
            "the KAFKA format supports only one {side} column, not {}: {}",
            columns.len(),
            names(columns)
        )),
        Format::None if !columns.is_empty() => {
            error(format!("the NONE format does not support {side} columns: {}", names(columns)))
        }
        Format::Kafka => match columns.iter().find(|column| !column.fits_kafka()) {
            Some(column) => {
                error(format!("the KAFKA format does not support {} {}", column.name, column.sql_type))
            }
            None => Ok(()),
        },
        Format::Delimited(_) => match columns.iter().find(|column| is_nested(&column.sql_type)) {
            Some(column) => {
                error(format!("the DELIMITED format does not support {} {}", column.name, column.sql_type))
            }
            None => Ok(()),
        },
        Format::Avro | Format::Json | Format::JsonSr | Format::Protobuf | Format::ProtobufNosr => {
            match columns.iter().find(|column| has_map_without_text_keys(&column.sql_type)) {
                Some(column) => error(format!(
                    "in {} the keys of maps must be STRING: {} {}",
                    format.name(),
                    column.name,
                    column.sql_type
                )),
                None => Ok(()),
            }
        }
        _ => Ok(()),
    }
}

fn names(columns: &[Column]) -> String {
    columns.iter().map(|column| column.name.as_str()).collect::<Vec<_>>().join(", ")
}

pub(crate) fn format(name: &str, at: usize) -> Result<Format> {
    Ok(match name.to_ascii_uppercase().as_str() {
        "JSON" => Format::Json,
        "DELIMITED" => Format::Delimited(','),
        "DEBEZIUM" => Format::Debezium,
        "KAFKA" => Format::Kafka,
        "NONE" => Format::None,
        "AVRO" => Format::Avro,
        "PROTOBUF" => Format::Protobuf,
        "JSON_SR" => Format::JsonSr,
        "PROTOBUF_NOSR" => Format::ProtobufNosr,
        other => return Err(StatementError::new(at, format!("{other} is not a format: use {FORMATS}"))),
    })
}

const DELIMITER: &str = "one character, SPACE or TAB";

fn delimiter(text: &str) -> Option<char> {
    let mut characters = text.chars();
    match (text.to_ascii_uppercase().as_str(), characters.next(), characters.next()) {
        ("SPACE", ..) => Some(' '),
        ("TAB", ..) => Some('\t'),
        (_, Some(character), None) => Some(character),
        _ => None,
    }
}

fn window(kind: Option<&str>, size: Option<(String, usize)>, at: usize) -> Result<Option<KeyWindow>> {
    let error = |message: &str| Err(StatementError::new(at, message));
    match (kind, size) {
        (None, None) => Ok(None),
        (None, Some(_)) => error("WINDOW_SIZE needs a WINDOW_TYPE"),
        (Some("SESSION"), None) => Ok(Some(KeyWindow::Session)),
        (Some("SESSION"), Some(_)) => error("WINDOW_SIZE cannot be used with WINDOW_TYPE SESSION"),
        (Some("TUMBLING" | "HOPPING"), None) => error("this WINDOW_TYPE needs a WINDOW_SIZE"),
        (Some("TUMBLING" | "HOPPING"), Some((text, at))) => {
            let Ok(size) = parse_duration(&text) else {
                return Err(StatementError::new(
                    at,
                    format!("WINDOW_SIZE '{text}' is not a duration such as '1 HOUR'"),
                ));
            };
            Ok(Some(KeyWindow::Time { size: i64::try_from(size.as_millis()).unwrap_or(i64::MAX) }))
        }
        (Some(_), _) => error("WINDOW_TYPE must be TUMBLING, HOPPING or SESSION"),
    }
}
