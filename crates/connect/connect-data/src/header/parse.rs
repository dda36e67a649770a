//! Guessing the type of a text, as Connect's `Values` does.

use std::sync::Arc;

use ottla_java::date::day_of;

use super::tokens::{Tokens, is_blank, trim};
use crate::hash_map::with_distinct_keys;
use crate::logical::{self, DAY_MS, Logical};
use crate::{Decimal, Kind, Schema, SchemaAndValue, Value};

/// Deeper lists and maps are text.
const DEPTH_MAX: usize = 200;

/// The part of a text is neither a list nor a map.
struct Unreadable;

/// The value in the text of a header: a number of the smallest type, a word, a date, a list, a map, or the
/// text itself.
///
/// Lists and maps whose values have no common type, and empty ones, have no schema. Unlike Java, the whole
/// text must be one value: `1,2` stays text, and is not 1. Dates must exist.
pub fn parse_header(text: &str) -> SchemaAndValue {
    let mut tokens = Tokens::new(text);
    let parsed = if text.is_empty() { Err(Unreadable) } else { parse(&mut tokens, false, 0) };
    match parsed {
        Ok(value) if !tokens.has_next() || is_blank(&text[tokens.mark()..]) => value,
        _ => SchemaAndValue::new(Schema::new(Kind::String), text),
    }
}

fn parse(tokens: &mut Tokens<'_>, is_embedded: bool, depth: usize) -> Result<SchemaAndValue, Unreadable> {
    if !tokens.has_next() {
        return Ok(SchemaAndValue::null());
    }
    if is_embedded && tokens.consume("\"") {
        return Ok(quoted(tokens));
    }
    let word = |value: bool| SchemaAndValue::new(Schema::new(Kind::Boolean), value);
    for (name, value) in [("null", SchemaAndValue::null()), ("true", word(true)), ("false", word(false))] {
        let start = tokens.mark();
        if tokens.consume(name) && (is_embedded || !tokens.has_next()) {
            return Ok(value);
        }
        tokens.rewind(start);
    }
    let start = tokens.mark();
    let container = match () {
        () if depth >= DEPTH_MAX => Err(Unreadable),
        () if tokens.consume("[") => array(tokens, depth + 1),
        () if tokens.consume("{") => map(tokens, depth + 1),
        () => Err(Unreadable),
    };
    if container.is_ok() {
        return container;
    }
    tokens.rewind(start);
    let token = tokens.next();
    if is_blank(token) {
        return Ok(SchemaAndValue::new(Schema::new(Kind::String), token));
    }
    scalar(tokens, trim(token)).ok_or(Unreadable)
}

fn quoted(tokens: &mut Tokens<'_>) -> SchemaAndValue {
    let mut content = String::new();
    while tokens.has_next() && !tokens.consume("\"") {
        content.push_str(tokens.next());
    }
    temporal(&content).unwrap_or_else(|| SchemaAndValue::new(Schema::new(Kind::String), content))
}

fn scalar(tokens: &mut Tokens<'_>, token: &str) -> Option<SchemaAndValue> {
    let is_digit = token.starts_with(|first: char| first.is_ascii_digit());
    if is_digit {
        // Colons split the time of a day into five tokens.
        let start = tokens.mark();
        let time = tokens.next_together(4).and_then(|rest| temporal(&format!("{token}{rest}")));
        if time.is_some() {
            return time;
        }
        tokens.rewind(start);
        if let Some(date) = temporal(token) {
            return Some(date);
        }
    }
    if is_digit || token.starts_with(['+', '-']) { number(token) } else { None }
}

fn number(token: &str) -> Option<SchemaAndValue> {
    let decimal: Decimal = token.parse().ok()?;
    let integer = decimal.clone().with_scale(0).and_then(|whole| whole.to_string().parse::<i64>().ok());
    if let Some(integer) = integer {
        return Some(smallest(integer));
    }
    let (narrow, wide) = (token.parse::<f32>().ok()?, token.parse::<f64>().ok()?);
    Some(if decimal.scale() != 0 && narrow.is_finite() {
        SchemaAndValue::new(Schema::new(Kind::Float32), narrow)
    } else if decimal.scale() != 0 && wide.is_finite() {
        SchemaAndValue::new(Schema::new(Kind::Float64), wide)
    } else {
        SchemaAndValue::new(logical::decimal(decimal.scale()), decimal.unscaled())
    })
}

fn smallest(integer: i64) -> SchemaAndValue {
    if let Ok(number) = i8::try_from(integer) {
        SchemaAndValue::new(Schema::new(Kind::Int8), number)
    } else if let Ok(number) = i16::try_from(integer) {
        SchemaAndValue::new(Schema::new(Kind::Int16), number)
    } else if let Ok(number) = i32::try_from(integer) {
        SchemaAndValue::new(Schema::new(Kind::Int32), number)
    } else {
        SchemaAndValue::new(Schema::new(Kind::Int64), integer)
    }
}

/// A date `2020-01-31`, a time `10:05:30.123Z` or both with a `T` between them. Their colons may be escaped.
fn temporal(text: &str) -> Option<SchemaAndValue> {
    let text = text.replace("\\:", ":");
    match text.len() {
        10 => Some(SchemaAndValue::new(logical::date(), i32::try_from(day(&text)?).ok()?)),
        13 => Some(SchemaAndValue::new(logical::time(), i32::try_from(time(&text)?).ok()?)),
        24 => {
            let (date, clock) = text.split_once('T')?;
            Some(SchemaAndValue::new(logical::timestamp(), day(date)? * DAY_MS + time(clock)?))
        }
        _ => None,
    }
}

fn day(text: &str) -> Option<i64> {
    let [year, month, day] = numbers(text, "0000-00-00")?;
    day_of(year, month, day)
}

fn time(text: &str) -> Option<i64> {
    let [hour, minute, second, ms] = numbers(text, "00:00:00.000Z")?;
    (hour < 24 && minute < 60 && second < 60).then_some(((hour * 60 + minute) * 60 + second) * 1000 + ms)
}

/// The numbers of a text that has digits where the pattern has zeros, and else the same letters.
fn numbers<const N: usize>(text: &str, pattern: &str) -> Option<[i64; N]> {
    let mut numbers = [0; N];
    let mut place = 0;
    if text.len() != pattern.len() {
        return None;
    }
    for (found, expected) in text.bytes().zip(pattern.bytes()) {
        match (found, expected) {
            (b'0'..=b'9', b'0') => numbers[place] = numbers[place] * 10 + i64::from(found - b'0'),
            _ if found == expected => place += 1,
            _ => return None,
        }
    }
    Some(numbers)
}

fn array(tokens: &mut Tokens<'_>, depth: usize) -> Result<SchemaAndValue, Unreadable> {
    let mut elements = Vec::new();
    while tokens.has_next() {
        if tokens.consume("]") {
            let element = common_schema(&elements);
            let values = aligned(element.as_ref(), elements)?;
            let schema = element.map(|element| Arc::new(Schema::array_of(element)));
            return Ok(SchemaAndValue { schema, value: Value::Array(values) });
        }
        if tokens.consume(",") {
            return Err(Unreadable);
        }
        elements.push(parse(tokens, true, depth)?);
        let end = tokens.mark();
        if tokens.consume("]") {
            tokens.rewind(end);
        } else if !tokens.consume(",") {
            return Err(Unreadable);
        }
    }
    Err(Unreadable)
}

fn map(tokens: &mut Tokens<'_>, depth: usize) -> Result<SchemaAndValue, Unreadable> {
    let (mut keys, mut values) = (Vec::new(), Vec::new());
    while tokens.has_next() {
        if tokens.consume("}") {
            let (key, value) = (common_schema(&keys), common_schema(&values));
            let entries = aligned(key.as_ref(), keys)?.into_iter().zip(aligned(value.as_ref(), values)?);
            let schema = key.zip(value).map(|(key, value)| Arc::new(Schema::map_of(key, value)));
            return Ok(SchemaAndValue { schema, value: Value::Map(with_distinct_keys(entries.collect())) });
        }
        if tokens.consume(",") {
            return Err(Unreadable);
        }
        let key = parse(tokens, true, depth)?;
        if key.value.is_null() || !tokens.consume(":") {
            return Err(Unreadable);
        }
        let value = parse(tokens, true, depth)?;
        keys.push(key);
        values.push(value);
        tokens.consume(",");
    }
    Err(Unreadable)
}

/// The schema to which all values can be converted.
fn common_schema(values: &[SchemaAndValue]) -> Option<Arc<Schema>> {
    let mut common: Option<&Arc<Schema>> = None;
    for value in values.iter().filter(|value| !value.value.is_null()) {
        let schema = value.schema.as_ref()?;
        common = match common {
            Some(known) => Some(wider(known, schema)?),
            None => Some(schema),
        };
    }
    common.cloned()
}

fn wider<'a>(known: &'a Arc<Schema>, new: &'a Arc<Schema>) -> Option<&'a Arc<Schema>> {
    if std::mem::discriminant(known.kind()) == std::mem::discriminant(new.kind()) {
        return Some(new);
    }
    let (known_rank, new_rank) = (known.kind().numeric_rank()?, new.kind().numeric_rank()?);
    Some(if new_rank > known_rank { new } else { known })
}

fn aligned(schema: Option<&Arc<Schema>>, values: Vec<SchemaAndValue>) -> Result<Vec<Value>, Unreadable> {
    let Some(schema) = schema else { return Ok(values.into_iter().map(|value| value.value).collect()) };
    values.into_iter().map(|value| convert(schema, value).ok_or(Unreadable)).collect()
}

fn convert(to: &Arc<Schema>, SchemaAndValue { schema, value }: SchemaAndValue) -> Option<Value> {
    // A null has no schema: beside typed values, Java leaves the whole text as it is.
    let from = schema?;
    if from == *to {
        return Some(value);
    }
    let part = |schema: &Arc<Schema>, value| SchemaAndValue { schema: Some(schema.clone()), value };
    match (from.kind(), to.kind(), value) {
        (Kind::Array(from), Kind::Array(to), Value::Array(values)) => values
            .into_iter()
            .map(|value| convert(to, part(from, value)))
            .collect::<Option<_>>()
            .map(Value::Array),
        (Kind::Map(from_key, from), Kind::Map(to_key, to), Value::Map(entries)) => {
            let entries = entries.into_iter();
            let entries = entries.map(|(key, value)| {
                Some((convert(to_key, part(from_key, key))?, convert(to, part(from, value))?))
            });
            entries.collect::<Option<_>>().map(Value::Map)
        }
        (Kind::Bytes, Kind::Bytes, Value::Bytes(bytes)) => {
            let number = Decimal::from_unscaled(&bytes, logical::scale(&from).ok()?).ok()?;
            logical::decimal_value(to, number).ok()
        }
        (_, _, value) => convert_number(to, &from, &value),
    }
}

fn convert_number(to: &Schema, from: &Schema, value: &Value) -> Option<Value> {
    let integer = match (Logical::of(from), Logical::of(to), value.as_i64()) {
        (Some(Logical::Date), Some(Logical::Timestamp), Some(days)) => Some(days * DAY_MS),
        (Some(Logical::Time), Some(Logical::Timestamp), Some(time)) => Some(time),
        (None, Some(Logical::Time), Some(time)) if !(0..=DAY_MS).contains(&time) => return None,
        (None, _, integer) => integer,
        // A date is no number.
        _ => return None,
    };
    let floating = match value {
        Value::Float32(number) => Some(f64::from(*number)),
        _ => integer.map(|integer| integer as f64),
    };
    Some(match to.kind() {
        Kind::Int16 => Value::Int16(integer?.try_into().ok()?),
        Kind::Int32 => Value::Int32(integer?.try_into().ok()?),
        Kind::Int64 => Value::Int64(integer?),
        Kind::Float32 => Value::Float32(floating? as f32),
        Kind::Float64 => Value::Float64(floating?),
        _ => return None,
    })
}
