//! `TimestampConverter`: changes times from one form to another.

use std::ops::Range;

use ottla_connect_data::logical::{self, Logical, TimeUnit};
use ottla_connect_data::{Field, Kind, Schema, SchemaAndValue, Value};
use ottla_java::SimpleDateFormat;

use super::chain::{Change, OnPart, Part, Transform};
use super::data::{
    JavaMap, SchemaCache, checked, class_of, fields_of, map_for, struct_for, struct_of, values_of,
    with_basics,
};
use super::failure::{Failure, Outcome};
use super::options::{Problem, REPLACE_NULL};
use crate::{ConfigKey, ConfigType, Importance, KeyValues, Validator};

const PURPOSE: &str = "converting timestamp formats";
const DAY_MS: i64 = 86_400_000;
const FIELD: &str = "field";
const TYPE: &str = "target.type";
const FORMAT: &str = "format";
const PRECISION: &str = "unix.precision";

pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new(
        FIELD,
        ConfigType::String,
        "The field that contains the timestamp. If it is not set, the whole value is the timestamp.",
    )
    .with_default("")
    .importance(Importance::High),
    ConfigKey::new(TYPE, ConfigType::String, "The type to which the timestamp is converted.")
        .required()
        .valid_if(Validator::OneOf(&["string", "unix", "Date", "Time", "Timestamp"])),
    ConfigKey::new(
        FORMAT,
        ConfigType::String,
        "The format of timestamps that are strings, as a pattern of Java's SimpleDateFormat.",
    )
    .with_default("")
    .valid_if(Validator::Checked(|value| format(value).err())),
    ConfigKey::new(PRECISION, ConfigType::String, "The unit of timestamps that are numbers.")
        .with_default("milliseconds")
        .valid_if(Validator::OneOf(&["nanoseconds", "microseconds", "milliseconds", "seconds"]))
        .importance(Importance::Low),
    REPLACE_NULL,
];

/// How a time is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    Text,
    Unix,
    Date,
    Time,
    Timestamp,
}

#[derive(Debug)]
struct TimestampConverter {
    /// Empty if the whole value is a time.
    field: String,
    to: Form,
    pattern: String,
    format: Option<SimpleDateFormat>,
    /// The pattern for writing, in which zeros follow the milliseconds.
    padded: Option<SimpleDateFormat>,
    /// How many dots stand in a text before that of the second's fraction.
    fraction: Option<usize>,
    /// What numbers count whose schema does not tell it.
    unit: TimeUnit,
    replaces_null: bool,
    schemas: SchemaCache,
}

pub(super) fn build(options: &KeyValues<'_>, part: Part) -> Result<Box<dyn Transform>, Problem> {
    let to = match options.text(TYPE) {
        "string" => Form::Text,
        "unix" => Form::Unix,
        "Date" => Form::Date,
        "Time" => Form::Time,
        _ => Form::Timestamp,
    };
    let pattern = options.text(FORMAT);
    let padded = format(&padded(pattern));
    let format = format(pattern).map_err(|error| (FORMAT, error))?;
    if to == Form::Text && format.is_none() {
        let problem =
            "TimestampConverter requires format option to be specified when using string timestamps";
        return Err((FORMAT, problem.to_owned()));
    }
    let transform = TimestampConverter {
        field: options.text(FIELD).to_owned(),
        to,
        pattern: pattern.to_owned(),
        format,
        padded: padded.map_err(|error| (FORMAT, error))?,
        fraction: fraction_of(pattern).map(|letters| pattern[..letters.start].matches('.').count() - 1),
        unit: match options.text(PRECISION) {
            "seconds" => TimeUnit::Seconds,
            "microseconds" => TimeUnit::Microseconds,
            "nanoseconds" => TimeUnit::Nanoseconds,
            _ => TimeUnit::Milliseconds,
        },
        replaces_null: options.is_true(REPLACE_NULL.name),
        schemas: SchemaCache::default(),
    };
    Ok(Box::new(OnPart(part, transform)))
}

fn format(pattern: &str) -> Result<Option<SimpleDateFormat>, String> {
    if pattern.trim().is_empty() {
        return Ok(None);
    }
    SimpleDateFormat::new(pattern).map(Some).map_err(|error| {
        format!(
            "TimestampConverter requires a SimpleDateFormat-compatible pattern for string timestamps: {error}"
        )
    })
}

/// The letters of a second's fraction, as in `ss.SSSSSS`. Java takes them for a number of milliseconds: it reads `.123456` as two
/// minutes, and writes 123 milliseconds as `.000123`.
fn fraction_of(pattern: &str) -> Option<Range<usize>> {
    let start = pattern.find("s.SSS")? + 2;
    let rest = pattern[start..].trim_start_matches('S');
    let is_number_next =
        rest.starts_with(|letter: char| letter.is_ascii_alphabetic() && !"XZza".contains(letter));
    (!is_number_next).then(|| start..pattern.len() - rest.len())
}

/// The pattern with zeros for the digits behind the milliseconds.
fn padded(pattern: &str) -> String {
    let mut padded = pattern.to_owned();
    if let Some(letters) = fraction_of(pattern) {
        padded.replace_range(letters.start + 3..letters.end, &"0".repeat(letters.len() - 3));
    }
    padded
}

/// The text with three digits in the fraction, which follows so many other dots.
fn with_milliseconds(text: &str, dots: usize) -> Option<String> {
    let (start, rest) = text.split_at(text.match_indices('.').nth(dots)?.0 + 1);
    let end = rest.trim_start_matches(|digit: char| digit.is_ascii_digit());
    let digits = &rest[..rest.len() - end.len()];
    (!digits.is_empty()).then(|| format!("{start}{digits:0<3.3}{end}"))
}

/// Java puts the largest number in the place of one that is too large.
fn scaled(time: i64, factor: i64, unit: TimeUnit) -> Outcome<i64> {
    time.checked_mul(factor).ok_or_else(|| {
        Failure::data(format!(
            "the time {time} is out of range with {PRECISION}={}; set a different precision",
            unit.name()
        ))
    })
}

impl Change for TimestampConverter {
    fn change(&self, data: SchemaAndValue, now_ms: i64) -> Outcome<SchemaAndValue> {
        let SchemaAndValue { schema, value } = data;
        let Some(source) = schema else {
            if value.is_null() || self.field.is_empty() {
                return Ok(SchemaAndValue::schemaless(self.converted_untyped(&value, now_ms)?));
            }
            let mut map = JavaMap::copy_of(map_for(PURPOSE, value)?);
            let converted = self.converted_untyped(map.get(&self.field).unwrap_or(&Value::Null), now_ms)?;
            map.put(&self.field, converted);
            return Ok(SchemaAndValue::schemaless(map.into_value()));
        };
        if self.field.is_empty() {
            let value = self.converted(&source, &value, now_ms)?;
            let schema = self.schemas.get(&source, || Ok(self.to.schema(source.is_optional())))?;
            return Ok(SchemaAndValue { schema: Some(schema), value });
        }
        let row = match value {
            Value::Null => None,
            other => Some(struct_for(PURPOSE, other, Some(&source))?),
        };
        let schema = self.schemas.get(&source, || self.schema(&source))?;
        let Some(row) = row else { return Ok(SchemaAndValue { schema: Some(schema), value: Value::Null }) };
        let mut values = values_of(row, self.replaces_null);
        if let Some((index, field)) = source.field(&self.field) {
            values[index] = self.converted(field, &values[index], now_ms)?;
        }
        Ok(SchemaAndValue::new(schema.clone(), struct_of(&schema, values)?))
    }
}

impl TimestampConverter {
    fn schema(&self, source: &Schema) -> Outcome<Schema> {
        let field = |field: &Field| match field.name == self.field {
            true => Field::new(field.name.clone(), self.to.schema(field.schema.is_optional())),
            false => field.clone(),
        };
        let fields = fields_of(source)?.iter().map(field).collect();
        let schema = with_basics(source, checked(fields)?);
        Ok(if source.is_optional() { schema.optional() } else { schema })
    }

    /// The new value of one with a schema, which must be that of a time even if the value is null.
    fn converted(&self, schema: &Schema, value: &Value, now_ms: i64) -> Outcome<Value> {
        let form = Form::of(schema)?;
        if value.is_null() {
            return Ok(Value::Null);
        }
        let time_ms = match (form, value) {
            (Form::Date, Value::Int32(days)) => i64::from(*days) * DAY_MS,
            (Form::Time, Value::Int32(time)) => i64::from(*time),
            (Form::Timestamp, Value::Int64(time)) => *time,
            _ => self.read(form, Some(schema), value, now_ms)?,
        };
        Ok(match self.to {
            Form::Date => Value::Int32(time_ms.div_euclid(DAY_MS).try_into().map_err(|_| {
                Failure::data(format!("the time is out of range for a date; check {PRECISION}"))
            })?),
            Form::Time => Value::Int32(time_ms.rem_euclid(DAY_MS) as i32),
            _ => self.written(time_ms)?,
        })
    }

    fn converted_untyped(&self, value: &Value, now_ms: i64) -> Outcome<Value> {
        let form = match value {
            Value::Null => return Ok(Value::Null),
            Value::Int64(_) => Form::Unix,
            Value::String(_) => Form::Text,
            other => {
                let class = class_of(None, other);
                return Err(Failure::data(format!(
                    "TimestampConverter does not support class {class} objects as timestamps"
                )));
            }
        };
        self.written(self.read(form, None, value, now_ms)?)
    }

    /// The time of a text or a number.
    fn read(&self, form: Form, schema: Option<&Schema>, value: &Value, now_ms: i64) -> Outcome<i64> {
        match (form, value) {
            // Java takes Debezium's microseconds for milliseconds, unless the setting says otherwise.
            (Form::Unix, Value::Int64(time)) => match schema.and_then(TimeUnit::of).unwrap_or(self.unit) {
                unit @ TimeUnit::Days => scaled(*time, DAY_MS, unit),
                unit @ TimeUnit::Seconds => scaled(*time, 1000, unit),
                TimeUnit::Milliseconds => Ok(*time),
                TimeUnit::Microseconds => Ok(time / 1000),
                TimeUnit::Nanoseconds => Ok(time / 1_000_000),
            },
            (Form::Text, Value::String(text)) => {
                let format = self.format.as_ref().ok_or_else(|| {
                    Failure::data("TimestampConverter requires format option to read string timestamps")
                })?;
                let cut = self.fraction.and_then(|dots| with_milliseconds(text, dots));
                format.parse(cut.as_deref().unwrap_or(text), now_ms).ok_or_else(|| {
                    let pattern = &self.pattern;
                    Failure::data(format!(
                        "Could not parse timestamp: value ({text}) does not match pattern ({pattern})"
                    ))
                })
            }
            _ => {
                let class = class_of(schema, value);
                Err(Failure::data(format!("Expected a timestamp, but found class {class}")))
            }
        }
    }

    fn written(&self, time_ms: i64) -> Outcome<Value> {
        Ok(match self.to {
            Form::Text => self.padded.as_ref().map(|format| format.format(time_ms)).into(),
            Form::Unix => match self.unit {
                TimeUnit::Days => time_ms / DAY_MS,
                TimeUnit::Seconds => time_ms / 1000,
                TimeUnit::Milliseconds => time_ms,
                TimeUnit::Microseconds => scaled(time_ms, 1000, self.unit)?,
                TimeUnit::Nanoseconds => scaled(time_ms, 1_000_000, self.unit)?,
            }
            .into(),
            Form::Date => (time_ms.div_euclid(DAY_MS) * DAY_MS).into(),
            Form::Time => time_ms.rem_euclid(DAY_MS).into(),
            Form::Timestamp => time_ms.into(),
        })
    }
}

impl Form {
    fn of(schema: &Schema) -> Outcome<Self> {
        match (Logical::of(schema), schema.kind()) {
            (Some(Logical::Timestamp), _) => Ok(Self::Timestamp),
            (Some(Logical::Date), _) => Ok(Self::Date),
            (Some(Logical::Time), _) => Ok(Self::Time),
            (_, Kind::String) => Ok(Self::Text),
            (_, Kind::Int64) => Ok(Self::Unix),
            (_, kind) => {
                let name = schema.name().map(|name| format!("{name}:")).unwrap_or_default();
                Err(Failure::connect(format!(
                    "Schema Schema{{{name}{}}} does not correspond to a known timestamp type format",
                    kind.name()
                )))
            }
        }
    }

    fn schema(self, is_optional: bool) -> Schema {
        let schema = match self {
            Self::Text => Schema::new(Kind::String),
            Self::Unix => Schema::new(Kind::Int64),
            Self::Date => logical::date(),
            Self::Time => logical::time(),
            Self::Timestamp => logical::timestamp(),
        };
        if is_optional { schema.optional() } else { schema }
    }
}
