//! Prints the parts of a message in columns, raw or by a deserializer.

use std::io::{self, Write};

use ottla_cli_frame::{ClientProperties, Console, Stop};
use ottla_client::consumer::ConsumerRecord;
use ottla_client::schema_registry::Part;
use ottla_java::text::decode_lossy;

use super::deserializer::Deserializer;
use super::schema::SchemaReader;
use super::{FormatError, Formatter};

/// `DefaultMessageFormatter`.
#[derive(Debug)]
pub(super) struct Default {
    timestamp: bool,
    partition: bool,
    offset: bool,
    delivery: bool,
    epoch: bool,
    headers: bool,
    key: bool,
    value: bool,
    key_separator: Vec<u8>,
    line_separator: Vec<u8>,
    headers_separator: Vec<u8>,
    null_literal: Vec<u8>,
    key_deserializer: Option<Deserializer>,
    value_deserializer: Option<Deserializer>,
    headers_deserializer: Option<Deserializer>,
    /// Decodes keys and values whose schema is in a registry.
    schemas: Option<SchemaReader>,
}

impl Default {
    pub(super) fn new(settings: &ClientProperties, console: &mut Console<'_>) -> Result<Self, Stop> {
        let flag = |name: &str, default: bool| {
            settings.get(name).map_or(default, |text| text.trim().eq_ignore_ascii_case("true"))
        };
        let text = |name: &str, default: &str| {
            settings.get(name).map_or(default, String::as_str).as_bytes().to_vec()
        };
        let mut deserializer = |name: &str| -> io::Result<Option<Deserializer>> {
            let Some(class) = settings.get(name) else { return Ok(None) };
            let found = Deserializer::by_class(class);
            if found.is_none() {
                writeln!(console.err()?, "Unable to instantiate a deserializer from {class}")?;
            }
            Ok(found)
        };
        Ok(Self {
            schemas: SchemaReader::new(settings)?,
            key_deserializer: deserializer("key.deserializer")?,
            value_deserializer: deserializer("value.deserializer")?,
            headers_deserializer: deserializer("headers.deserializer")?,
            timestamp: flag("print.timestamp", false),
            partition: flag("print.partition", false),
            offset: flag("print.offset", false),
            delivery: flag("print.delivery", false),
            epoch: flag("print.epoch", false),
            headers: flag("print.headers", false),
            key: flag("print.key", false),
            value: flag("print.value", true),
            key_separator: text("key.separator", "\t"),
            line_separator: text("line.separator", "\n"),
            headers_separator: text("headers.separator", ","),
            null_literal: text("null.literal", "null"),
        })
    }

    /// Null goes through the deserializer, too, as the literal that stands for it.
    fn write_bytes(
        &self,
        deserializer: Option<Deserializer>,
        bytes: Option<&[u8]>,
        out: &mut dyn Write,
    ) -> Result<(), FormatError> {
        let bytes = bytes.unwrap_or(&self.null_literal);
        match deserializer {
            None => out.write_all(bytes)?,
            Some(deserializer) => {
                out.write_all(deserializer.text(bytes).map_err(FormatError::Record)?.as_bytes())?
            }
        }
        Ok(())
    }

    /// Writes the key or the value: by its own deserializer, or by its schema if a registry is set.
    fn write_part(
        &mut self,
        part: Part,
        record: &ConsumerRecord<'_>,
        out: &mut dyn Write,
    ) -> Result<(), FormatError> {
        let (bytes, deserializer) = match part {
            Part::Key => (record.key(), self.key_deserializer),
            Part::Value => (record.value(), self.value_deserializer),
        };
        match (&mut self.schemas, bytes, deserializer) {
            (Some(schemas), Some(bytes), None) => {
                let text = schemas.text(part, record, bytes).map_err(FormatError::Record)?;
                Ok(out.write_all(text.as_bytes())?)
            }
            _ => self.write_bytes(deserializer, bytes, out),
        }
    }

    /// Ends a column: with a separator if `more` columns follow, else with the end of the line.
    fn separate(&self, more: bool, out: &mut dyn Write) -> io::Result<()> {
        out.write_all(if more { &self.key_separator } else { &self.line_separator })
    }

    fn write_headers(&self, record: &ConsumerRecord<'_>, out: &mut dyn Write) -> Result<(), FormatError> {
        if record.headers_len() == 0 {
            write!(out, "NO_HEADERS")?;
        }
        for (index, (key, value)) in record.headers().enumerate() {
            if index > 0 {
                out.write_all(&self.headers_separator)?;
            }
            write!(out, "{}:", decode_lossy(key))?;
            self.write_bytes(self.headers_deserializer, value, out)?;
        }
        Ok(())
    }
}

impl Formatter for Default {
    fn write(&mut self, record: &ConsumerRecord<'_>, out: &mut dyn Write) -> Result<(), FormatError> {
        let columns = [
            self.timestamp,
            self.partition,
            self.offset,
            self.delivery,
            self.epoch,
            self.headers,
            self.key,
            self.value,
        ];
        let more_behind = |column: usize| columns[column + 1..].contains(&true);
        if self.timestamp {
            match record.timestamp_type() {
                _ if !record.has_timestamp() => write!(out, "NO_TIMESTAMP")?,
                kind => write!(out, "{kind}:{}", record.timestamp())?,
            }
            self.separate(more_behind(0), out)?;
        }
        if self.partition {
            write!(out, "Partition:{}", record.partition())?;
            self.separate(more_behind(1), out)?;
        }
        if self.offset {
            write!(out, "Offset:{}", record.offset())?;
            self.separate(more_behind(2), out)?;
        }
        if self.delivery {
            let count =
                record.delivery_count().map_or_else(|| "NOT_PRESENT".to_owned(), |count| count.to_string());
            write!(out, "Delivery:{count}")?;
            self.separate(more_behind(3), out)?;
        }
        if self.epoch {
            // Kafka's tool does not pass the epoch to its formatter.
            write!(out, "Epoch:NOT_PRESENT")?;
            self.separate(more_behind(4), out)?;
        }
        if self.headers {
            self.write_headers(record, out)?;
            self.separate(more_behind(5), out)?;
        }
        if self.key {
            self.write_part(Part::Key, record, out)?;
            self.separate(more_behind(6), out)?;
        }
        if self.value {
            self.write_part(Part::Value, record, out)?;
            out.write_all(&self.line_separator)?;
        }
        Ok(())
    }
}
