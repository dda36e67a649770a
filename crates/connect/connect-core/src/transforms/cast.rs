//! `Cast`: changes the type of fields, or of a whole key or value.

use ottla_connect_data::logical::{Logical, scale};
use ottla_connect_data::{DataError, Decimal, Field, Kind, Schema, SchemaAndValue, Value, header_text};
use ottla_java::order::{CAPACITY, hash_code, sort_as_map};

use super::chain::{Change, OnPart, Part, Transform};
use super::data::{
    JavaMap, SchemaCache, checked, fields_of, map_for, struct_for, struct_of, values_of, with_basics,
};
use super::failure::{Failure, Outcome};
use super::options::{Problem, REPLACE_NULL, items};
use crate::{ConfigKey, ConfigType, KeyValues, Validator};

const PURPOSE: &str = "cast types";
const SPEC: &str = "spec";

pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new(
        SPEC,
        ConfigType::List,
        "The types to cast to, as a list of FIELD:TYPE, or a single type for the whole value. The types are int8, int16, int32, int64, float32, float64, boolean and string.",
    )
    .required()
    .valid_if(Validator::Checked(|value| read_spec(value).err())),
    REPLACE_NULL,
];

const TYPES: [(&str, Kind); 8] = [
    ("int8", Kind::Int8),
    ("int16", Kind::Int16),
    ("int32", Kind::Int32),
    ("int64", Kind::Int64),
    ("float32", Kind::Float32),
    ("float64", Kind::Float64),
    ("boolean", Kind::Boolean),
    ("string", Kind::String),
];

#[derive(Debug)]
struct Cast {
    to: Target,
    replaces_null: bool,
    schemas: SchemaCache,
}

#[derive(Debug)]
enum Target {
    Whole(Kind),
    Fields(Vec<(String, Kind)>),
}

pub(super) fn build(options: &KeyValues<'_>, part: Part) -> Result<Box<dyn Transform>, Problem> {
    let to = read_spec(options.text(SPEC)).map_err(|error| (SPEC, error))?;
    let replaces_null = options.is_true(REPLACE_NULL.name);
    Ok(Box::new(OnPart(part, Cast { to, replaces_null, schemas: SchemaCache::default() })))
}

fn read_spec(spec: &str) -> Result<Target, String> {
    let items: Vec<&str> = items(spec).collect();
    if items.is_empty() {
        return Err("Must specify at least one field to cast.".to_owned());
    }
    if let [only] = *items
        && !only.contains(':')
    {
        return Ok(Target::Whole(kind(only)?));
    }
    let mut fields: Vec<(String, Kind)> = Vec::new();
    for item in items {
        let (field, name) = item.split_once(':').ok_or_else(|| {
            format!("{item} is not of the form FIELD:TYPE; a TYPE without a field is allowed only as the sole entry")
        })?;
        let kind = kind(name)?;
        match fields.iter_mut().find(|(known, _)| known == field.trim()) {
            Some(known) => known.1 = kind,
            None => fields.push((field.trim().to_owned(), kind)),
        }
    }
    // Missing fields are added to maps in this order.
    sort_as_map(&mut fields, CAPACITY, |(field, _)| hash_code(field));
    Ok(Target::Fields(fields))
}

fn kind(name: &str) -> Result<Kind, String> {
    let found = TYPES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name.trim()));
    found.map(|(_, kind)| kind.clone()).ok_or_else(|| {
        let valid = TYPES.map(|(name, _)| name).join(", ");
        format!("Invalid type found in casting spec: {}; the valid types are {valid}", name.trim())
    })
}

impl Change for Cast {
    fn change(&self, data: SchemaAndValue, _: i64) -> Outcome<SchemaAndValue> {
        let SchemaAndValue { schema, value } = data;
        if value.is_null() {
            return Ok(SchemaAndValue { schema, value });
        }
        let Some(source) = schema else {
            let value = match &self.to {
                Target::Whole(kind) => cast(None, value, kind)?,
                Target::Fields(fields) => {
                    let mut map = JavaMap::copy_of(map_for(PURPOSE, value)?);
                    for (field, kind) in fields {
                        let value = map.get(field).cloned().unwrap_or_default();
                        map.put(field, cast(None, value, kind)?);
                    }
                    map.into_value()
                }
            };
            return Ok(SchemaAndValue { schema: None, value });
        };
        let schema = self.schemas.get(&source, || self.schema(&source))?;
        let value = match &self.to {
            Target::Whole(kind) => cast(Some(&source), value, kind)?,
            Target::Fields(fields) => {
                let mut values = values_of(struct_for(PURPOSE, value, Some(&source))?, self.replaces_null);
                for (field, value) in source.fields().iter().zip(&mut values) {
                    if let Some((_, kind)) = fields.iter().find(|(name, _)| field.name == *name) {
                        *value = cast(Some(&field.schema), std::mem::take(value), kind)?;
                    }
                }
                struct_of(&schema, values)?.into()
            }
        };
        Ok(SchemaAndValue { schema: Some(schema), value })
    }
}

impl Cast {
    fn schema(&self, source: &Schema) -> Outcome<Schema> {
        match &self.to {
            Target::Whole(kind) => with_default_of(source, with_basics(source, kind.clone()), kind),
            Target::Fields(casts) => {
                let field = |field: &Field| {
                    let Some((_, kind)) = casts.iter().find(|(name, _)| field.name == *name) else {
                        return Ok(field.clone());
                    };
                    let schema = with_default_of(&field.schema, Schema::new(kind.clone()), kind)?;
                    Ok(Field::new(field.name.clone(), schema))
                };
                let fields = fields_of(source)?.iter().map(field).collect::<Outcome<_>>()?;
                let schema = with_basics(source, checked(fields)?);
                Ok(if source.is_optional() { schema.optional() } else { schema })
            }
        }
    }
}

/// The new schema with the optionality and the converted default of the old one.
fn with_default_of(source: &Schema, schema: Schema, kind: &Kind) -> Outcome<Schema> {
    let schema = if source.is_optional() { schema.optional() } else { schema };
    match source.default_value() {
        Some(default) => Ok(schema.with_default(cast(Some(source), default.clone(), kind)?)),
        None => Ok(schema),
    }
}

fn cast(schema: Option<&Schema>, value: Value, to: &Kind) -> Outcome<Value> {
    let unsupported = match &value {
        Value::Null => return Ok(Value::Null),
        Value::Array(_) => Some("ARRAY"),
        Value::Map(_) => Some("MAP"),
        Value::Struct(_) => Some("STRUCT"),
        _ => None,
    };
    if let Some(name) = unsupported {
        return Err(Failure::data(format!(
            "Cast transformation does not support casting from {name}; supported types are [INT8, INT16, INT32, INT64, FLOAT32, FLOAT64, BOOLEAN, STRING, BYTES]"
        )));
    }
    let logical = schema.and_then(Logical::of);
    match &value {
        _ if *to == Kind::String => Ok(header_text(schema, &value).into()),
        Value::Bytes(bytes) => match (schema, logical) {
            (Some(schema), Some(Logical::Decimal)) => {
                decimal_to(&Decimal::from_unscaled(bytes, scale(schema)?).map_err(DataError::from)?, to)
            }
            _ => Err(Failure::data("Unexpected type in Cast transformation: class [B")),
        },
        Value::String(text) => read(text, to)
            .ok_or_else(|| Failure::data(format!("Value ({text}) was out of range for requested data type"))),
        Value::Boolean(is_true) => from_integer(i64::from(*is_true), to),
        Value::Float32(number) => from_float(f64::from(*number), *number, to),
        Value::Float64(number) => from_float(*number, *number as f32, to),
        _ => from_integer(value.as_i64().unwrap_or_default(), to),
    }
}

/// Java cuts off the higher bits of such a number.
fn too_large(number: impl std::fmt::Display, to: &Kind) -> Failure {
    let name = to.name().to_ascii_lowercase();
    Failure::data(format!("the number {number} does not fit into {name}; choose a wider type, or string"))
}

fn from_integer(number: i64, to: &Kind) -> Outcome<Value> {
    let value = match to {
        Kind::Int8 => number.try_into().map(Value::Int8),
        Kind::Int16 => number.try_into().map(Value::Int16),
        Kind::Int32 => number.try_into().map(Value::Int32),
        Kind::Float32 => Ok(Value::Float32(number as f32)),
        Kind::Float64 => Ok(Value::Float64(number as f64)),
        Kind::Boolean => Ok(Value::Boolean(number != 0)),
        _ => Ok(Value::Int64(number)),
    };
    value.map_err(|_| too_large(number, to))
}

/// An integer is the number without its fraction.
fn from_float(wide: f64, narrow: f32, to: &Kind) -> Outcome<Value> {
    const LIMIT: f64 = -(i64::MIN as f64);
    match to {
        Kind::Float32 if narrow.is_finite() == wide.is_finite() => Ok(Value::Float32(narrow)),
        Kind::Float64 => Ok(Value::Float64(wide)),
        Kind::Boolean if !wide.is_nan() => Ok(Value::Boolean(wide != 0.0)),
        _ if (-LIMIT..LIMIT).contains(&wide) => from_integer(wide as i64, to),
        _ => Err(too_large(format_args!("{wide:e}"), to)),
    }
}

/// The number without its fraction, or the nearest floating-point number.
pub(super) fn decimal_to(number: &Decimal, to: &Kind) -> Outcome<Value> {
    let text = number.to_string();
    let unscaled = [number.sign(), number.digits()].concat();
    let value = match to {
        Kind::Float32 => text.parse().ok().filter(|float: &f32| float.is_finite()).map(Value::Float32),
        Kind::Float64 => text.parse().ok().filter(|float: &f64| float.is_finite()).map(Value::Float64),
        Kind::Boolean => Some(Value::Boolean(unscaled != "0")),
        _ => {
            let kept = unscaled.len().saturating_sub(usize::try_from(number.scale()).unwrap_or_default());
            // With 20 zeros, each number but 0 is too large already.
            let zeros = number.scale().clamp(-20, 0).unsigned_abs() as usize;
            match &unscaled[..kept] {
                "" | "-" => Some(0),
                whole => format!("{whole}{}", "0".repeat(zeros)).parse().ok(),
            }
            .and_then(|whole| from_integer(whole, to).ok())
        }
    };
    value.ok_or_else(|| too_large(text.get(..60).unwrap_or(&text), to))
}

fn read(text: &str, to: &Kind) -> Option<Value> {
    Some(match to {
        Kind::Int8 => Value::Int8(text.parse().ok()?),
        Kind::Int16 => Value::Int16(text.parse().ok()?),
        Kind::Int32 => Value::Int32(text.parse().ok()?),
        Kind::Int64 => Value::Int64(text.parse().ok()?),
        Kind::Float32 => Value::Float32(float_text(text)?.parse().ok()?),
        Kind::Float64 => Value::Float64(float_text(text)?.parse().ok()?),
        // Java takes all but "true" for false, even "1" and "yes".
        _ => match &*text.trim().to_ascii_lowercase() {
            "true" | "t" | "yes" | "y" | "on" | "1" => Value::Boolean(true),
            "false" | "f" | "no" | "n" | "off" | "0" | "" => Value::Boolean(false),
            _ => return None,
        },
    })
}

/// The digits of a text that Java reads as a floating-point number: space may surround it, and `d` or `f` may
/// end it.
fn float_text(text: &str) -> Option<&str> {
    let text = text.trim_matches(|letter| letter <= ' ');
    if matches!(text.trim_start_matches(['+', '-']), "NaN" | "Infinity") {
        return Some(text);
    }
    let number = text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text);
    let is_part = |byte: u8| byte.is_ascii_digit() || b"+-.eE".contains(&byte);
    number.bytes().all(is_part).then_some(number)
}
