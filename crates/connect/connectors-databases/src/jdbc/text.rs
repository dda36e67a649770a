//! Values as the text that PostgreSQL reads. Other dialects make their literals of it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytestring::ByteString;
use ottla_connect_data::json::{DecimalFormat, JsonConverter, JsonOptions};
use ottla_connect_data::{Decimal, Kind, Schema, Struct, Value, logical};
use ottla_java::number::{double, float};

use super::ewkb::{hexadecimal, point_wkb, points, spatial};
use super::source_column::source;
use super::time::{self, Unit};

/// What a column's type reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Form {
    Boolean,
    /// Numbers, with so many digits behind the point if the type says so.
    Number(Option<i32>),
    /// Integers of 64 bits without a sign.
    Unsigned,
    Text,
    Bytes,
    Date,
    /// With so many digits of a second.
    Time(i32),
    /// With so many digits of a second.
    Timestamp(i32),
    Interval,
    Bits,
    Json,
    Hstore,
    /// `box`, `lseg`, `path` or `polygon`.
    Box,
    Segment,
    Path,
    Polygon,
    /// MySQL's shapes.
    Geometry,
    /// Its lists of numbers, and those of pgvector.
    Vector,
    Array(Box<Self>),
    /// Any other, such as an enum.
    Other,
}

/// Where a value without a schema comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// An event of Debezium, whose numbers have the units of its schemas.
    Event,
    /// One from MySQL or MariaDB, whose times are always in microseconds.
    MySqlEvent,
    /// Another producer. Its times are in milliseconds.
    Plain,
    /// A number for a time, whose unit is settled.
    Counted(Unit),
}

impl Form {
    /// The form of the elements of a list, or else this one.
    pub(super) fn element(&self) -> &Self {
        match self {
            Self::Array(element) => element,
            other => other,
        }
    }
}

impl Origin {
    const fn is_event(self) -> bool {
        matches!(self, Self::Event | Self::MySqlEvent)
    }
}

/// The text of a value for a column; none for null.
pub(super) fn text(
    schema: Option<&Schema>,
    value: &Value,
    form: &Form,
    origin: Origin,
) -> Result<Option<ByteString>, String> {
    if value.is_null() {
        return Ok(None);
    }
    let named = schema.and_then(Schema::name).map_or(Ok(None), |name| match (value, form) {
        // A column of numbers takes the number itself.
        (Value::Int32(_) | Value::Int64(_), Form::Number(_) | Form::Unsigned) => Ok(None),
        _ => logical_text(name, schema, value, form),
    })?;
    let unnamed = || match schema {
        None => bare_text(value, form, origin),
        Some(_) => Ok(None),
    };
    let text = match named.map_or_else(unnamed, |text| Ok(Some(text)))? {
        Some(text) => text,
        None => plain_text(schema, value, form, origin)?,
    };
    Ok(Some(text))
}

/// A value whose schema has a name that says more than its kind.
fn logical_text(
    name: &str,
    schema: Option<&Schema>,
    value: &Value,
    form: &Form,
) -> Result<Option<ByteString>, String> {
    let number = value.as_i64();
    let text = match (name, value) {
        (logical::DECIMAL, Value::Bytes(bytes)) => {
            let scale = schema.map_or(Ok(0), logical::scale).map_err(|error| error.to_string())?;
            decimal(bytes, scale)?
        }
        (_, Value::Struct(row)) => return struct_text(name, row, form),
        ("io.debezium.data.Bits", Value::Bytes(bytes)) => {
            let length = schema.and_then(|schema| schema.parameter("length")?.parse().ok());
            bits(bytes, length)
        }
        ("io.debezium.data.Json", Value::String(text)) if *form == Form::Hstore => hstore_of_json(text)
            .ok_or_else(|| format!("'{text}' is not a JSON object of strings, which hstore requires"))?,
        ("io.debezium.data.FloatVector" | "io.debezium.data.DoubleVector", Value::Array(numbers))
            if !matches!(form, Form::Array(_)) =>
        {
            vector(numbers)?
        }
        (_, Value::String(text)) if name.starts_with("io.debezium.time.") => time::iso(text).into_owned(),
        _ => match (name, number) {
            (logical::DATE | "io.debezium.time.Date", Some(days)) => time::date(days),
            (logical::TIME | "io.debezium.time.Time", Some(count)) => time::time(count, Unit::Millis),
            ("io.debezium.time.MicroTime", Some(count)) => time::time(count, Unit::Micros),
            ("io.debezium.time.NanoTime", Some(count)) => time::time(count, Unit::Nanos),
            (logical::TIMESTAMP | "io.debezium.time.Timestamp", Some(count)) => {
                time::timestamp(count, Unit::Millis)
            }
            ("io.debezium.time.MicroTimestamp", Some(count)) => time::timestamp(count, Unit::Micros),
            ("io.debezium.time.NanoTimestamp", Some(count)) => time::timestamp(count, Unit::Nanos),
            ("io.debezium.time.MicroDuration", Some(count)) => time::interval(count),
            _ => return Ok(None),
        },
    };
    Ok(Some(text.into()))
}

fn struct_text(name: &str, row: &Struct, form: &Form) -> Result<Option<ByteString>, String> {
    let float = |field: &str| match row.get(field) {
        Some(Value::Float64(number)) => Ok(double(*number)),
        _ => Err(format!("a {name} requires the numeric field {field}")),
    };
    let point = |row: &Struct| match (row.get("x"), row.get("y")) {
        (Some(Value::Float64(x)), Some(Value::Float64(y))) => Ok(point([*x, *y])),
        _ => Err(format!("a {name} requires the numeric fields x and y")),
    };
    let text = match name {
        "io.debezium.data.VariableScaleDecimal" => {
            match (row.get("scale").and_then(Value::as_i64), row.get("value")) {
                (Some(scale), Some(Value::Bytes(bytes))) => {
                    decimal(bytes, i32::try_from(scale).unwrap_or(i32::MAX))?
                }
                _ => return Err(format!("a {name} requires the fields scale and value")),
            }
        }
        _ if *form == Form::Json => return Ok(None),
        "io.debezium.data.geometry.Point" if *form == Form::Geometry => match (row.get("x"), row.get("y")) {
            (Some(Value::Float64(x)), Some(Value::Float64(y))) => {
                spatial(&point_wkb(*x, *y), row.get("srid").and_then(Value::as_i64)).unwrap_or_default()
            }
            _ => return Err(format!("a {name} requires the numeric fields x and y")),
        },
        "io.debezium.data.geometry.Point" => point(row)?,
        "io.debezium.data.geometry.Circle" => match row.get("center") {
            Some(Value::Struct(center)) => format!("<{},{}>", point(center)?, float("radius")?),
            _ => return Err(format!("a {name} requires the field center")),
        },
        "io.debezium.data.geometry.Line" => format!("{{{},{},{}}}", float("a")?, float("b")?, float("c")?),
        "io.debezium.data.geometry.Geometry" | "io.debezium.data.geometry.Geography" => {
            let Some(Value::Bytes(wkb)) = row.get("wkb") else {
                return Err(format!("a {name} requires the field wkb"));
            };
            let text = shape(wkb, row, form).or_else(|| {
                let srid = row.get("srid").and_then(Value::as_i64);
                matches!(form, Form::Other | Form::Geometry).then(|| spatial(wkb, srid)).flatten()
            });
            text.ok_or_else(|| format!("the wkb of a {name} is not valid for the column type"))?
        }
        "io.debezium.data.SparseDoubleVector" => {
            let (Some(dimensions), Some(Value::Map(vector))) = (row.get("dimensions"), row.get("vector"))
            else {
                return Err(format!("a {name} requires the fields dimensions and vector"));
            };
            let pair = |(key, value): &(Value, Value)| format!("{}:{}", number_text(key), number_text(value));
            let pairs: Vec<_> = vector.iter().map(pair).collect();
            format!("{{{}}}/{}", pairs.join(","), number_text(dimensions))
        }
        _ => return Ok(None),
    };
    Ok(Some(text.into()))
}

/// The text of PostgreSQL's own shapes; none for other columns.
fn shape(wkb: &[u8], row: &Struct, form: &Form) -> Option<String> {
    if !matches!(form, Form::Box | Form::Segment | Form::Path | Form::Polygon) {
        return None;
    }
    // Two corners would be all that is left of another shape.
    if *form == Form::Box && shape_type(row).is_some_and(|(_, own)| own != Form::Box) {
        return None;
    }
    let mut points = points(wkb)?;
    let is_ring = points.len() > 1 && points.first() == points.last();
    let is_closed = extension(row, "closed") == Some("true");
    let (open, close) = match form {
        Form::Box => {
            points = vec![*points.first()?, *points.get(2)?];
            ("", "")
        }
        Form::Polygon => {
            if is_ring {
                points.pop();
            }
            ("(", ")")
        }
        _ if is_closed => ("(", ")"),
        _ => ("[", "]"),
    };
    let points: Vec<_> = points.into_iter().map(point).collect();
    Some(format!("{open}{}{close}", points.join(",")))
}

/// The type of one of PostgreSQL's own shapes; none for other values.
pub(super) fn shape_type(row: &Struct) -> Option<(&'static str, Form)> {
    let name = extension(row, "type")?;
    let types =
        [("box", Form::Box), ("lseg", Form::Segment), ("path", Form::Path), ("polygon", Form::Polygon)];
    types.into_iter().find(|(known, _)| *known == name)
}

fn extension<'a>(row: &'a Struct, name: &str) -> Option<&'a str> {
    let Value::Map(entries) = row.get("extensions")? else { return None };
    entries.iter().find(|(key, _)| key.as_str() == Some(name))?.1.as_str()
}

/// A list of numbers such as `[0.5,2]`.
fn vector(numbers: &[Value]) -> Result<String, String> {
    let is_number =
        |value: &Value| matches!(value, Value::Float32(_) | Value::Float64(_)) || value.as_i64().is_some();
    if !numbers.iter().all(is_number) {
        return Err("a vector must be a list of numbers without nulls".to_owned());
    }
    Ok(format!("[{}]", numbers.iter().map(number_text).collect::<Vec<_>>().join(",")))
}

/// What a number without a schema most likely counts; none if the column is not one for times.
pub(super) fn guessed_unit(form: &Form, origin: Origin) -> Option<Unit> {
    let (Form::Time(digits) | Form::Timestamp(digits)) = form else { return None };
    Some(match (origin, form) {
        (Origin::Counted(unit), _) => unit,
        (Origin::MySqlEvent, Form::Time(_)) => Unit::Micros,
        _ if origin.is_event() && *digits > 3 => Unit::Micros,
        _ => Unit::Millis,
    })
}

fn point([x, y]: [f64; 2]) -> String {
    format!("({},{})", double(x), double(y))
}

/// A value without a schema, where the column's type says what it means; none if it is what it seems.
fn bare_text(value: &Value, form: &Form, origin: Origin) -> Result<Option<ByteString>, String> {
    let unit = guessed_unit(form, origin).unwrap_or(Unit::Millis);
    let text = match (form, value) {
        (Form::Date, Value::Int64(days)) => time::date(*days),
        (Form::Time(_), Value::Int64(count)) => time::time(*count, unit),
        (Form::Timestamp(_), Value::Int64(count)) => time::timestamp(*count, unit),
        (Form::Interval, Value::Int64(count)) if origin.is_event() => time::interval(*count),
        (Form::Date | Form::Timestamp(_), Value::String(text)) => time::iso(text).into_owned(),
        (Form::Bytes, Value::String(text)) => {
            let bytes = STANDARD.decode(text.as_bytes());
            let bytes =
                bytes.map_err(|error| format!("the text for a column of bytes is not base64: {error}"))?;
            format!("\\x{}", hexadecimal(&bytes))
        }
        (Form::Number(scale), Value::String(text)) if origin.is_event() => {
            return encoded_decimal(text, *scale);
        }
        (Form::Bits, Value::String(text)) if origin.is_event() => match STANDARD.decode(text.as_bytes()) {
            Ok(bytes) => bits(&bytes, None),
            Err(_) => return Ok(None),
        },
        (Form::Hstore, Value::String(text)) if origin.is_event() => {
            return Ok(hstore_of_json(text).map(Into::into));
        }
        _ => return Ok(None),
    };
    Ok(Some(text.into()))
}

/// Debezium's events without schemas have decimals as base64 of the unscaled integer, or as text with all digits of the scale.
fn encoded_decimal(text: &str, scale: Option<i32>) -> Result<Option<ByteString>, String> {
    let has_point = text.contains('.') || scale.is_none_or(|scale| scale <= 0);
    if has_point && text.parse::<Decimal>().is_ok() {
        return Ok(None);
    }
    let (Some(scale), Ok(bytes)) = (scale, STANDARD.decode(text)) else { return Ok(None) };
    decimal(&bytes, scale).map(|text| Some(text.into()))
}

/// A value that is what its kind says.
fn plain_text(
    schema: Option<&Schema>,
    value: &Value,
    form: &Form,
    origin: Origin,
) -> Result<ByteString, String> {
    let text = match (value, form) {
        (Value::Array(_) | Value::Map(_) | Value::Struct(_), Form::Json | Form::Text) => {
            return json(schema, value);
        }
        // Backslashes would have a meaning.
        (Value::String(text), Form::Bytes) => format!("\\x{}", hexadecimal(text.as_bytes())),
        (Value::String(text), _) => return Ok(text.clone()),
        (Value::Boolean(value), Form::Number(_) | Form::Unsigned | Form::Bits) => {
            u8::from(*value).to_string()
        }
        (Value::Boolean(value), _) => value.to_string(),
        (Value::Bytes(bytes), Form::Bytes | Form::Other) => format!("\\x{}", hexadecimal(bytes)),
        (Value::Bytes(_), _) => return Err("bytes are not valid for the column's type".to_owned()),
        (Value::Array(numbers), Form::Vector) => vector(numbers)?,
        (Value::Array(values), _) => {
            let element = match form {
                Form::Array(element) => element,
                _ => return Err("a list is not valid for the column's type".to_owned()),
            };
            array(schema, values, element, origin)?
        }
        (Value::Map(entries), Form::Hstore) => {
            let text = |value: &Value| (!value.is_null()).then(|| scalar(value));
            let entries = entries.iter().map(|(key, value)| (scalar(key), text(value)));
            hstore(entries)
        }
        (Value::Map(_) | Value::Struct(_), _) => {
            return Err("nested fields are not valid for the column's type: use jsonb".to_owned());
        }
        (number, Form::Boolean) if number.as_i64().is_some() => (number.as_i64() != Some(0)).to_string(),
        (number, Form::Bits) if number.as_i64().is_some() => {
            number.as_i64().map_or_else(String::new, |number| format!("{number:b}"))
        }
        // Debezium's sources write the upper half of these as negative numbers.
        (Value::Int64(number), Form::Unsigned) if is_unsigned(schema) => number.cast_unsigned().to_string(),
        (number, _) => number_text(number),
    };
    Ok(text.into())
}

/// Whether the source's column had no sign.
fn is_unsigned(schema: Option<&Schema>) -> bool {
    let column = schema.and_then(|schema| source(schema, "type"));
    column.is_some_and(|column| column.to_ascii_lowercase().contains("unsigned"))
}

fn scalar(value: &Value) -> String {
    value.as_str().map_or_else(|| number_text(value), str::to_owned)
}

fn number_text(value: &Value) -> String {
    match value {
        Value::Float32(number) => float(*number),
        Value::Float64(number) => double(*number),
        Value::Boolean(value) => value.to_string(),
        _ => value.as_i64().map_or_else(String::new, |number| number.to_string()),
    }
}

/// A list such as `{"a","b",NULL}`. Lists within it are further dimensions.
fn array(schema: Option<&Schema>, values: &[Value], form: &Form, origin: Origin) -> Result<String, String> {
    let element = element_schema(schema);
    // The schema has only one dimension if a header has restored the others.
    let is_flat = element.is_some_and(|element| !matches!(element.kind(), Kind::Array(_)));

    let mut list = String::from("{");
    for (place, value) in values.iter().enumerate() {
        list.push_str(if place > 0 { "," } else { "" });
        match value {
            Value::Array(inner) if *form != Form::Json || is_flat => {
                list.push_str(&array(if is_flat { schema } else { element }, inner, form, origin)?)
            }
            _ => match text(element, value, form, origin)? {
                None => list.push_str("NULL"),
                Some(text) => push_quoted(&mut list, &text),
            },
        }
    }
    list.push('}');
    Ok(list)
}

pub(super) fn element_schema(list: Option<&Schema>) -> Option<&Schema> {
    match list?.kind() {
        Kind::Array(element) => Some(element),
        _ => None,
    }
}

fn push_quoted(list: &mut String, text: &str) {
    list.push('"');
    for c in text.chars() {
        if matches!(c, '"' | '\\') {
            list.push('\\');
        }
        list.push(c);
    }
    list.push('"');
}

fn hstore(entries: impl Iterator<Item = (String, Option<String>)>) -> String {
    let mut list = String::new();
    for (key, value) in entries {
        list.push_str(if list.is_empty() { "" } else { "," });
        push_quoted(&mut list, &key);
        list.push_str("=>");
        match value {
            Some(value) => push_quoted(&mut list, &value),
            None => list.push_str("NULL"),
        }
    }
    list
}

/// Debezium writes an hstore as a JSON object.
fn hstore_of_json(text: &str) -> Option<String> {
    let mut converter = json_converter().ok()?;
    let read = converter.read(Some(&text.to_owned().into())).ok()?;
    let Value::Map(entries) = read.value else { return None };
    let text = |value: &Value| (!value.is_null()).then(|| scalar(value));
    Some(hstore(entries.iter().map(|(key, value)| (scalar(key), text(value)))))
}

fn json_converter() -> Result<JsonConverter, String> {
    let options = JsonOptions {
        schemas_enable: false,
        schemas_cache_size: 1,
        decimal_format: DecimalFormat::Numeric,
        replace_null_with_default: false,
        ..JsonOptions::default()
    };
    JsonConverter::new(options).map_err(|error| error.to_string())
}

fn json(schema: Option<&Schema>, value: &Value) -> Result<ByteString, String> {
    let schema = schema.map(|schema| schema.clone().shared());
    let written = json_converter()?.write(schema.as_ref(), value).map_err(|error| error.to_string())?;
    ByteString::try_from(written.unwrap_or_default()).map_err(|error| error.to_string())
}

fn decimal(unscaled: &[u8], scale: i32) -> Result<String, String> {
    let number = Decimal::from_unscaled(unscaled, scale).map_err(|error| error.to_string())?;
    // Columns of integers read no exponents.
    let number = if scale < 0 { number.clone().with_scale(0).unwrap_or(number) } else { number };
    Ok(number.to_string())
}

/// Bits whose lowest byte comes first. Without a length, those before the highest 1 are left out.
pub(super) fn bits(bytes: &[u8], length: Option<usize>) -> String {
    let bit = |place: usize| bytes.get(place / 8).is_some_and(|byte| byte >> (place % 8) & 1 == 1);
    let highest = (0..8 * bytes.len()).rev().find(|place| bit(*place)).map_or(0, |place| place + 1);
    // The length of `bit varying` without a limit.
    let length = length.filter(|length| *length < i32::MAX as usize).unwrap_or(highest);
    (0..length).rev().map(|place| if bit(place) { '1' } else { '0' }).collect()
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::Field;

    use super::*;

    fn named(kind: Kind, name: &'static str) -> Schema {
        Schema::new(kind).named(name)
    }

    #[track_caller]
    fn check(schema: Schema, value: impl Into<Value>, form: Form, expected: &str) {
        let text = text(Some(&schema), &value.into(), &form, Origin::Plain);
        assert_eq!(text.unwrap().as_deref(), Some(expected), "{schema:?}");
    }

    #[test]
    fn logical_types_have_their_own_text() {
        check(logical::decimal(2), vec![4, 0xe2], Form::Number(Some(2)), "12.50");
        check(logical::decimal(-2), vec![4, 0xe2], Form::Number(None), "125000");
        check(logical::date(), 18_321, Form::Date, "2020-02-29");
        check(logical::timestamp(), 1_529_509_023_123_i64, Form::Timestamp(6), "2018-06-20 15:37:03.123");
        check(logical::timestamp(), 1_529_509_023_123_i64, Form::Number(None), "1529509023123");
        let micros = named(Kind::Int64, "io.debezium.time.MicroTime");
        check(micros, 86_400_000_000_i64, Form::Time(6), "24:00:00");
        let bits = named(Kind::Bytes, "io.debezium.data.Bits");
        check(bits.clone().with_parameter("length", "12"), vec![5, 10], Form::Bits, "101000000101");
        check(bits.with_parameter("length", "2147483647"), vec![5, 0], Form::Bits, "101");
        let json = named(Kind::String, "io.debezium.data.Json");
        check(json.clone(), "{\"a\":1}", Form::Json, "{\"a\":1}");
        check(json, "{\"a\":\"x\\\"y\",\"b\":null}", Form::Hstore, "\"a\"=>\"x\\\"y\",\"b\"=>NULL");
    }

    #[test]
    fn structs_of_debezium_have_the_text_of_their_types() {
        let fields = |name: &'static str, fields: &[(&'static str, Value)]| {
            let kind = |value: &Value| match value {
                Value::Bytes(_) => Kind::Bytes,
                Value::Float64(_) => Kind::Float64,
                _ => Kind::Int32,
            };
            let all = fields.iter().map(|(name, value)| Field::new(*name, Schema::new(kind(value))));
            let schema = Schema::of_fields(all).named(name);
            let values = fields.iter().map(|(_, value)| value.clone()).collect();
            (schema.clone(), Struct::new(schema.shared(), values))
        };
        let (schema, row) = fields(
            "io.debezium.data.VariableScaleDecimal",
            &[("scale", 1.into()), ("value", vec![0x7d].into())],
        );
        check(schema, row, Form::Number(None), "12.5");
        let (schema, row) =
            fields("io.debezium.data.geometry.Point", &[("x", 1.5.into()), ("y", (-2.0).into())]);
        check(schema, row, Form::Other, "(1.5,-2.0)");
        let ring = crate::postgres::value::shape::corners([0.0, 0.0], [2.0, 1.0]);
        let wkb = crate::postgres::value::shape::polygon(&ring);
        let (schema, row) = fields("io.debezium.data.geometry.Geometry", &[("wkb", wkb.into())]);
        check(schema.clone(), row.clone(), Form::Box, "(0.0,0.0),(2.0,1.0)");
        check(schema, row, Form::Polygon, "((0.0,0.0),(0.0,1.0),(2.0,1.0),(2.0,0.0))");
    }

    #[test]
    fn list_of_numbers_is_a_vector() {
        let numbers = Schema::array_of(Schema::new(Kind::Float64).optional());
        check(numbers.clone(), vec![Value::from(0.5), 0.25.into()], Form::Vector, "[0.5,0.25]");
        text(Some(&numbers), &Value::Array(vec![Value::Null]), &Form::Vector, Origin::Plain).unwrap_err();
    }

    #[test]
    fn lists_are_quoted() {
        let texts = Schema::array_of(Schema::new(Kind::String).optional());
        let list = vec!["a\"b\\,{}".into(), Value::Null, "NULL".into()];
        check(texts, list, Form::Array(Box::new(Form::Text)), r#"{"a\"b\\,{}",NULL,"NULL"}"#);
        let numbers = Schema::array_of(Schema::array_of(Schema::new(Kind::Int32)));
        let inner = Value::Array(vec![1.into(), 2.into()]);
        let form = Form::Array(Box::new(Form::Number(None)));
        check(numbers, vec![inner.clone(), inner], form, r#"{{"1","2"},{"1","2"}}"#);
    }

    #[test]
    fn column_gives_values_without_schemas_their_meaning() {
        let text = |value: Value, form: Form, origin| text(None, &value, &form, origin).unwrap().unwrap();
        let millis = Value::from(1_529_509_023_123_i64);
        let micros = Value::from(1_529_509_023_123_456_i64);
        for (value, form, origin, expected) in [
            (millis.clone(), Form::Timestamp(6), Origin::Plain, "2018-06-20 15:37:03.123"),
            (millis.clone(), Form::Timestamp(3), Origin::Event, "2018-06-20 15:37:03.123"),
            (micros, Form::Timestamp(6), Origin::Event, "2018-06-20 15:37:03.123456"),
            (millis, Form::Number(None), Origin::Event, "1529509023123"),
            (45_296_789_123_i64.into(), Form::Time(0), Origin::MySqlEvent, "12:34:56.789123"),
            (45_296_789_i64.into(), Form::Time(0), Origin::Event, "12:34:56.789"),
            (18_321_i64.into(), Form::Date, Origin::Plain, "2020-02-29"),
            ("AP8=".into(), Form::Bytes, Origin::Plain, "\\x00ff"),
            ("BQo=".into(), Form::Bits, Origin::Event, "101000000101"),
            (5_i64.into(), Form::Bits, Origin::Plain, "101"),
            ("BOI=".into(), Form::Number(Some(2)), Origin::Event, "12.50"),
            ("12.50".into(), Form::Number(Some(2)), Origin::Event, "12.50"),
            ("1234".into(), Form::Number(Some(0)), Origin::Event, "1234"),
            ("1234".into(), Form::Number(Some(2)), Origin::Plain, "1234"),
            (1_i64.into(), Form::Boolean, Origin::Plain, "true"),
            (Value::Array(vec![1_i64.into()]), Form::Json, Origin::Plain, "[1]"),
        ] {
            assert_eq!(text(value.clone(), form, origin), expected, "{value:?}");
        }
    }

    #[test]
    fn values_that_suit_no_column_are_refused() {
        let error = |value: Value, form: Form| text(None, &value, &form, Origin::Plain).unwrap_err();
        assert_eq!(error(vec![1_u8].into(), Form::Date), "bytes are not valid for the column's type");
        assert_eq!(error(Value::Array(Vec::new()), Form::Date), "a list is not valid for the column's type");
        assert!(error("?".into(), Form::Bytes).starts_with("the text for a column of bytes is not base64"));
    }
}
