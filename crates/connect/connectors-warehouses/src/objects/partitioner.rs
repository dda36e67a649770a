//! The directory of each record, which `partitioner.class` decides.

use std::fmt::Write as _;

use ottla_connect_data::{SinkRecord, Value, java_text};

use super::fields;
use super::path_format::PathFormat;

/// What makes the directories.
#[derive(Debug, Clone)]
pub(super) enum Partitioner {
    /// One for each partition of the topic: `partition=0`.
    Default,
    /// One for each combination of the values of these fields: `city=Bonn/year=2026`.
    Field(Vec<String>),
    /// One for each day, hour or other time.
    Time(PathFormat, Clock),
}

/// What tells the time of a record: `timestamp.extractor`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Clock {
    /// The time at which the connector gets it. Files then differ when records are read again.
    Wallclock,
    /// The record's timestamp.
    Record,
    /// A field of the value.
    Field(String),
}

/// Where a record belongs, and when.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Place {
    /// The directory below that of the topic.
    pub(super) directory: String,
    /// Milliseconds since 1970, if the record has a time.
    pub(super) time: Option<i64>,
}

impl Partitioner {
    /// The place of a record that arrives at `now`, or why it has none.
    pub(super) fn place(&self, record: &SinkRecord, delimiter: &str, now: i64) -> Result<Place, String> {
        let time = record.record.timestamp.filter(|time| *time >= 0);
        match self {
            Self::Default => Ok(Place { directory: format!("partition={}", record.original.1), time }),
            Self::Field(names) => {
                let mut directory = String::new();
                for name in names {
                    if !directory.is_empty() {
                        directory.push_str(delimiter);
                    }
                    let (schema, value) = fields::field(&record.record.value, name)?;
                    let text = match value {
                        Value::String(text) => text.to_string(),
                        Value::Int8(_)
                        | Value::Int16(_)
                        | Value::Int32(_)
                        | Value::Int64(_)
                        | Value::Boolean(_) => java_text(None, value),
                        Value::Float32(_) | Value::Float64(_) if schema.is_none() => java_text(None, value),
                        Value::Null => {
                            return Err(format!("the partition field {name} is null"));
                        }
                        _ => {
                            return Err(format!(
                                "the partition field {name} is neither a string nor an integer"
                            ));
                        }
                    };
                    let _ = write!(directory, "{name}={}", escaped(&text, delimiter));
                }
                Ok(Place { directory, time })
            }
            Self::Time(format, clock) => {
                let time = match clock {
                    Clock::Wallclock => now,
                    Clock::Record => {
                        time.ok_or("the record has no timestamp, which the partitioner requires")?
                    }
                    Clock::Field(name) => fields::time(&record.record.value, name)?,
                };
                let directory =
                    format.directory(time).ok_or_else(|| format!("the timestamp {time} is out of range"))?;
                Ok(Place { directory, time: Some(time) })
            }
        }
    }
}

/// Writes characters that would end a directory, or confuse its readers, as Hive does: `%2F`.
fn escaped(text: &str, delimiter: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if matches!(character, '/' | '\\' | '%') || character.is_control() || delimiter.contains(character) {
            escaped.extend(
                character.encode_utf8(&mut [0; 4]).bytes().map(percent_encoding::percent_encode_byte),
            );
        } else {
            escaped.push(character);
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use jiff::tz::TimeZone;
    use ottla_connect_data::{Record, SchemaAndValue, TimestampType};

    use super::*;

    fn record(value: Value, timestamp: Option<i64>) -> SinkRecord {
        let record = Record { value: SchemaAndValue::schemaless(value), timestamp, ..Record::default() };
        SinkRecord { record, offset: 1, timestamp_type: TimestampType::CreateTime, original: ("t".into(), 3) }
    }

    fn map(city: &str) -> Value {
        Value::Map(vec![
            ("city".into(), city.into()),
            ("id".into(), 7_i64.into()),
            ("none".into(), Value::Null),
        ])
    }

    #[test]
    fn values_of_fields_stay_one_directory() {
        let fields = Partitioner::Field(vec!["city".to_owned(), "id".to_owned()]);
        let directory = |city| fields.place(&record(map(city), None), "/", 0).unwrap().directory;
        assert_eq!(directory("Köln"), "city=Köln/id=7");
        assert_eq!(directory("../50%"), "city=..%2F50%25/id=7");
        assert_eq!(directory(""), "city=/id=7");
        let refused = |name: &str| {
            Partitioner::Field(vec![name.to_owned()]).place(&record(map("a"), None), "/", 0).unwrap_err()
        };
        assert_eq!(refused("none"), "the partition field none is null");
        assert_eq!(refused("other"), "the record has no field other");
    }

    #[test]
    fn clocks() {
        let format = PathFormat::new("ss", TimeZone::UTC, -1).unwrap();
        let place = |clock, value, timestamp| {
            Partitioner::Time(format.clone(), clock).place(&record(value, timestamp), "/", 9_000)
        };
        let expected =
            |directory: &str, time| Ok(Place { directory: directory.to_owned(), time: Some(time) });
        assert_eq!(place(Clock::Wallclock, Value::Null, Some(1_000)), expected("09", 9_000));
        assert_eq!(place(Clock::Record, Value::Null, Some(1_000)), expected("01", 1_000));
        assert!(place(Clock::Record, Value::Null, None).is_err());
        assert_eq!(place(Clock::Field("id".to_owned()), map("a"), Some(1_000)), expected("00", 7));
    }

    #[test]
    fn default_directory_is_the_partition() {
        let place = Partitioner::Default.place(&record(Value::Null, Some(5)), "/", 0).unwrap();
        assert_eq!(place, Place { directory: "partition=3".to_owned(), time: Some(5) });
    }
}
