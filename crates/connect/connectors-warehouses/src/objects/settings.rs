//! The settings of a task that writes files.

use std::sync::Arc;
use std::time::Duration;

use jiff::tz::TimeZone;
use ottla_connect_core::{GUESS_COLUMNS, KeyValues, TaskError};
use ottla_connect_data::Schema;
use ottla_connect_data::json::{DecimalFormat, JsonOptions};
use ottla_connect_data::topics::Settings;

use super::compatibility::Compatibility;
use super::format::{AvroCodec, EarlierTypes, Encoder, Format, GuessedFile, ParquetCodec};
use super::keys::{Names, simple_name};
use super::partitioner::{Clock, Partitioner};
use super::path_format::PathFormat;
use super::rotation::{Rules, Schedule};

const HOUR_MS: i64 = 3_600_000;

/// What decides about files.
pub(super) struct FileSettings {
    pub(super) partitioner: Partitioner,
    pub(super) rules: Rules,
    pub(super) format: Format,
    /// Whether records without a schema get columns by their values.
    pub(super) guesses_columns: bool,
    /// Whether records without a value are left out, and not refused.
    pub(super) ignores_nulls: bool,
    pub(super) names: FileNames,
    /// Larger files are uploaded in parts of this size.
    pub(super) part_bytes: usize,
}

/// How files are named.
#[derive(Debug, Clone)]
pub(super) struct FileNames {
    pub(super) root: String,
    pub(super) directory_delimiter: String,
    pub(super) file_delimiter: String,
    pub(super) offset_digits: usize,
    pub(super) extension: String,
}

/// How failed requests are repeated.
#[derive(Debug, Clone, Copy)]
pub(super) struct Retries {
    pub(super) count: usize,
    pub(super) pause: Duration,
}

impl FileNames {
    /// The directory of a record below that of its topic, which transforms may have changed.
    pub(super) fn directory(&self, topic: &str, directory: &str) -> String {
        let Self { root, directory_delimiter: delimiter, .. } = self;
        let start = if root.is_empty() { String::new() } else { format!("{root}{delimiter}") };
        format!("{start}{topic}{delimiter}{directory}")
    }

    /// The name of the file in a directory whose first record has this offset. No other file has the same, since it tells
    /// where the record comes from.
    pub(super) fn name(&self, directory: &str, (topic, partition): (&str, i32), offset: i64) -> String {
        let Self { directory_delimiter, file_delimiter: plus, offset_digits: digits, extension, .. } = self;
        format!("{directory}{directory_delimiter}{topic}{plus}{partition}{plus}{offset:0digits$}{extension}")
    }
}

impl Retries {
    pub(super) fn read(values: &KeyValues<'_>, names: Names) -> Self {
        Self {
            count: values.number(names.retries),
            pause: Duration::from_millis(values.number(names.backoff)),
        }
    }
}

impl FileSettings {
    /// Begins a file for records with this schema.
    pub(super) fn encoder(
        &self,
        name: &str,
        schema: Option<&Arc<Schema>>,
        earlier: &EarlierTypes,
    ) -> Result<Box<dyn Encoder>, String> {
        match schema {
            None if self.guesses_columns => {
                Ok(Box::new(GuessedFile::new(&self.format, name, earlier.clone())))
            }
            _ => self.format.encoder(name, schema),
        }
    }

    pub(super) fn read(values: &KeyValues<'_>, names: Names, all: &Settings) -> Result<Self, TaskError> {
        let zone = zone(values)?;
        let partitioner = partitioner(values, &zone)?;
        let format = format(values, names, all)?;
        let schedule: i64 = values.number("rotate.schedule.interval.ms");
        Ok(Self {
            rules: Rules {
                records_max: values.number("flush.size"),
                interval_ms: values.number("rotate.interval.ms"),
                schedule: (schedule > 0).then_some(Schedule { interval_ms: schedule, zone }),
                has_time_directories: matches!(partitioner, Partitioner::Time(..)),
                compatibility: match values.text("schema.compatibility") {
                    "BACKWARD" | "FULL" => Compatibility::Older,
                    "FORWARD" => Compatibility::Newer,
                    _ => Compatibility::None,
                },
            },
            partitioner,
            guesses_columns: format.has_schema() && values.is_true(GUESS_COLUMNS.name),
            ignores_nulls: values.text("behavior.on.null.values").eq_ignore_ascii_case("ignore"),
            names: FileNames {
                root: values.text("topics.dir").trim_matches('/').to_owned(),
                directory_delimiter: values.text("directory.delim").to_owned(),
                file_delimiter: values.text("file.delim").to_owned(),
                offset_digits: values.number("filename.offset.zero.pad.width"),
                extension: format.extension(),
            },
            format,
            part_bytes: values.number(names.part_size),
        })
    }
}

fn wrong(key: &str, value: &str, right: &str) -> TaskError {
    TaskError::Stop(format!("{key}={value} is invalid; expected {right}"))
}

fn zone(values: &KeyValues<'_>) -> Result<TimeZone, TaskError> {
    let name = values.optional("timezone").unwrap_or("UTC");
    TimeZone::get(name).map_err(|_| wrong("timezone", name, "a name such as Europe/Berlin or UTC"))
}

fn partitioner(values: &KeyValues<'_>, zone: &TimeZone) -> Result<Partitioner, TaskError> {
    let class = values.text("partitioner.class");
    let by_time = |pattern: &str, duration_ms: i64| {
        let pattern = pattern.trim_end_matches(values.text("directory.delim"));
        if pattern.is_empty() {
            let cause = "TimeBasedPartitioner requires path.format, such as 'year'=YYYY/'month'=MM/'day'=dd";
            return Err(TaskError::Stop(cause.to_owned()));
        }
        let format = PathFormat::new(pattern, zone.clone(), duration_ms)
            .map_err(|error| TaskError::Stop(format!("path.format: {error}")))?;
        let clock = match values.text("timestamp.extractor") {
            "Wallclock" => Clock::Wallclock,
            "RecordField" => Clock::Field(values.text("timestamp.field").to_owned()),
            _ => Clock::Record,
        };
        Ok(Partitioner::Time(format, clock))
    };
    match simple_name(class) {
        "DefaultPartitioner" => Ok(Partitioner::Default),
        "FieldPartitioner" => {
            let fields: Vec<String> = values.list("partition.field.name").map(str::to_owned).collect();
            if fields.is_empty() {
                return Err(TaskError::Stop("FieldPartitioner needs partition.field.name".to_owned()));
            }
            Ok(Partitioner::Field(fields))
        }
        "TimeBasedPartitioner" => by_time(values.text("path.format"), values.number("partition.duration.ms")),
        "DailyPartitioner" => by_time("'year'=YYYY/'month'=MM/'day'=dd", 24 * HOUR_MS),
        "HourlyPartitioner" => by_time("'year'=YYYY/'month'=MM/'day'=dd/'hour'=HH", HOUR_MS),
        _ => Err(wrong("partitioner.class", class, "DefaultPartitioner")),
    }
}

fn format(values: &KeyValues<'_>, names: Names, all: &Settings) -> Result<Format, TaskError> {
    let level = values.text(names.compression_level).parse().unwrap_or(6);
    let gzip = (values.text(names.compression) == "gzip").then_some(level);
    let class = values.text("format.class");
    Ok(match simple_name(class) {
        "JsonFormat" => {
            let decimal_format: DecimalFormat =
                values.text("json.decimal.format").parse().unwrap_or(DecimalFormat::Base64);
            let options = JsonOptions {
                schemas_enable: false,
                replace_null_with_default: false,
                decimal_format,
                ..JsonOptions::default()
            };
            Format::Json { options, gzip }
        }
        "ByteArrayFormat" => {
            let separator = values.raw("format.bytearray.separator");
            let separator = separator.replace("\\n", "\n").replace("\\r", "\r").replace("\\t", "\t");
            let extension = values.text("format.bytearray.extension").to_owned();
            Format::Bytes { separator: separator.into_bytes(), extension, gzip }
        }
        "AvroFormat" => {
            let name = values.text("avro.codec");
            let codec = AvroCodec::ALL.into_iter().find(|codec| codec.name() == name);
            let codec = codec.ok_or_else(|| wrong("avro.codec", name, "null, deflate or snappy"))?;
            Format::Avro { codec, settings: Arc::new(all.clone()) }
        }
        "ParquetFormat" => {
            let name = values.text("parquet.codec");
            let codec = ParquetCodec::ALL.into_iter().find(|codec| codec.name() == name);
            let codec = codec.ok_or_else(|| wrong("parquet.codec", name, "none, gzip, snappy or zstd"))?;
            Format::Parquet { codec, settings: Arc::new(all.clone()) }
        }
        _ => {
            return Err(wrong(
                "format.class",
                class,
                "JsonFormat, AvroFormat, ParquetFormat or ByteArrayFormat",
            ));
        }
    })
}
