//! Protobuf types of `google` and `confluent` with a special form in JSON.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use indexmap::IndexMap;
use ottla_decimal::{Decimal, PRECISION_MAX, twos_complement};
use ottla_java::date::{civil_date, day_of};

use super::decimal::{from_bytes, to_digits};
use super::{Form, InvalidData, Result, float, float_to_json, integer};
use crate::json::Json;
use crate::protobuf::{Raw, put, take};

const SECONDS_PER_DAY: i64 = 86_400;

pub(super) fn encode(name: &str, json: &Json, form: Form) -> Result<Vec<u8>> {
    let mut out = Vec::new();
    if form == Form::Plain && put_number(name, json, &mut out)? {
        return Ok(out);
    }
    let text = || json.as_str().ok_or_else(|| InvalidData::expected("a string", json));
    let whole = "an integer in the type's range";
    match name {
        "google.protobuf.Timestamp" => {
            let text = text()?;
            let wrong = || InvalidData::new(format!("'{text}' is not a time such as 2026-12-21T04:30:00Z"));
            put_time(timestamp(text).ok_or_else(wrong)?, &mut out);
        }
        "google.protobuf.Duration" => {
            let text = text()?;
            let wrong = || InvalidData::new(format!("'{text}' is not a duration such as 1.5s"));
            put_time(duration(text).ok_or_else(wrong)?, &mut out);
        }
        "google.protobuf.StringValue" => put(1, Raw::Bytes(text()?.as_bytes()), &mut out),
        "google.protobuf.BytesValue" => {
            let bytes = STANDARD
                .decode(text()?)
                .map_err(|error| InvalidData::new(format!("the bytes are not base64: {error}")))?;
            put(1, Raw::Bytes(&bytes), &mut out);
        }
        "google.protobuf.BoolValue" => put(1, Raw::Varint(u64::from(*json == Json::Bool(true))), &mut out),
        "google.protobuf.Int32Value" | "google.protobuf.Int64Value" => {
            put(1, Raw::Varint(integer::<i64>(json, whole)? as u64), &mut out);
        }
        "google.protobuf.UInt32Value" | "google.protobuf.UInt64Value" => {
            put(1, Raw::Varint(integer(json, whole)?), &mut out);
        }
        "google.protobuf.FloatValue" => put(1, Raw::Fixed32((float(json)? as f32).to_bits()), &mut out),
        "google.protobuf.DoubleValue" => put(1, Raw::Fixed64(float(json)?.to_bits()), &mut out),
        "google.protobuf.Empty" => {}
        _ => return Err(unsupported(name)),
    }
    Ok(out)
}

pub(super) fn decode(name: &str, raw: Raw<'_>, form: Form, is_exact: bool) -> Result<Json> {
    let mut values: IndexMap<u32, Raw<'_>> = IndexMap::new();
    let mut bytes = raw.bytes();
    while !bytes.is_empty() {
        let (number, value) = take(&mut bytes).ok_or_else(InvalidData::cut_off)?;
        values.insert(number, value);
    }
    let number = |field: u32| values.get(&field).map_or(0, |value| value.number());
    if form == Form::Plain
        && let Some(plain) = plain_number(name, &values, is_exact)?
    {
        return Ok(Json::Number(plain));
    }
    let content = values.get(&1).copied().unwrap_or(Raw::Bytes(&[]));
    Ok(match name {
        "google.protobuf.Timestamp" => Json::String(show_timestamp(number(1) as i64, number(2) as u32)),
        "google.protobuf.Duration" => {
            let (seconds, nanos) = (number(1) as i64, number(2) as i32);
            let sign = if seconds < 0 || nanos < 0 { "-" } else { "" };
            Json::String(format!("{sign}{}{}s", seconds.unsigned_abs(), fraction(nanos.unsigned_abs())))
        }
        "google.protobuf.StringValue" => Json::String(content.text()),
        "google.protobuf.BytesValue" => Json::String(STANDARD.encode(content.bytes())),
        "google.protobuf.BoolValue" => Json::Bool(number(1) != 0),
        "google.protobuf.Int32Value" => Json::Number((number(1) as i32).to_string()),
        "google.protobuf.UInt32Value" => Json::Number((number(1) as u32).to_string()),
        "google.protobuf.Int64Value" => Json::String((number(1) as i64).to_string()),
        "google.protobuf.UInt64Value" => Json::String(number(1).to_string()),
        "google.protobuf.FloatValue" => {
            let value = f32::from_bits(number(1) as u32);
            float_to_json(value.into(), format!("{value:?}"))
        }
        "google.protobuf.DoubleValue" => {
            let value = f64::from_bits(number(1));
            float_to_json(value, format!("{value:?}"))
        }
        "google.protobuf.Empty" => Json::Object(IndexMap::new()),
        _ => return Err(unsupported(name)),
    })
}

/// Writes a type that is a number in plain JSON: a decimal, milliseconds since 1970 or since midnight, or days since 1970. Returns `false`
/// for other types.
fn put_number(name: &str, json: &Json, out: &mut Vec<u8>) -> Result<bool> {
    let whole = || integer::<i64>(json, "an integer in the type's range");
    let mut fields = |numbers: &[i64]| {
        for (field, number) in (1..).zip(numbers) {
            put(field, Raw::Varint(*number as u64), out);
        }
    };
    match name {
        "google.protobuf.Timestamp" => {
            let time = whole()?;
            fields(&[time.div_euclid(1000), time.rem_euclid(1000) * 1_000_000]);
        }
        "google.type.Date" => {
            let (year, month, day) = civil_date(whole()?);
            fields(&[year, month as i64, day]);
        }
        "google.type.TimeOfDay" => {
            let time = whole()?;
            fields(&[time / 3_600_000, time / 60_000 % 60, time / 1000 % 60, time % 1000 * 1_000_000]);
        }
        "confluent.type.Decimal" => {
            let (Json::Number(text) | Json::String(text)) = json else {
                return Err(InvalidData::expected("a number", json));
            };
            let scale = text.split_once('.').map_or(0, |(_, fraction)| fraction.len() as u32);
            let digits = to_digits(text, scale)?;
            let precision = digits.unsigned_abs().to_string().len() as u64;
            put(1, Raw::Bytes(&twos_complement::encode(digits)), out);
            put(2, Raw::Varint(precision), out);
            put(3, Raw::Varint(u64::from(scale)), out);
        }
        _ => return Ok(false),
    }
    Ok(true)
}

/// Reads what [`put_number`] writes.
fn plain_number(name: &str, values: &IndexMap<u32, Raw<'_>>, is_exact: bool) -> Result<Option<String>> {
    let number = |field: u32| values.get(&field).map_or(0, |value| value.number() as i64);
    let millis = |seconds: i64, nanos: i64| {
        if is_exact && nanos % 1_000_000 != 0 {
            return Decimal { digits: i128::from(seconds) * 1_000_000_000 + i128::from(nanos), scale: 6 }
                .to_string();
        }
        seconds.saturating_mul(1000).saturating_add(nanos / 1_000_000).to_string()
    };
    Ok(Some(match name {
        "google.protobuf.Timestamp" => millis(number(1), number(2)),
        "google.type.Date" => {
            let year = Some(number(1)).filter(|year| (1..=9999).contains(year));
            let day = year.and_then(|year| day_of(year, number(2), number(3).max(1)));
            day.ok_or_else(|| InvalidData::new("a date is missing its year, month or day"))?.to_string()
        }
        "google.type.TimeOfDay" => {
            let [hours, minutes, seconds, nanos] = [1, 2, 3, 4].map(|field| number(field) % (1 << 32));
            millis((hours * 60 + minutes) * 60 + seconds, nanos)
        }
        "confluent.type.Decimal" => {
            let scale = u32::try_from(number(3)).ok().filter(|scale| *scale <= PRECISION_MAX);
            let scale = scale.ok_or_else(|| InvalidData::new("a decimal has more than 38 digits"))?;
            from_bytes(values.get(&1).map_or(&[][..], |value| value.bytes()), scale)?
        }
        _ => return Ok(None),
    }))
}

fn unsupported(name: &str) -> InvalidData {
    InvalidData::new(format!("values of the type {name} are not supported by the console tools"))
}

fn put_time((seconds, nanos): (i64, i32), out: &mut Vec<u8>) {
    put(1, Raw::Varint(seconds as u64), out);
    put(2, Raw::Varint(i64::from(nanos) as u64), out);
}

/// Seconds since 1970 and nanoseconds of a time in UTC or with an offset.
fn timestamp(text: &str) -> Option<(i64, i32)> {
    let (date, time) = text.split_once(['T', 't', ' '])?;
    let sign = time.rfind(['+', '-', 'Z', 'z'])?;
    let (time, zone) = time.split_at(sign);
    let offset = match zone {
        "Z" | "z" => 0,
        zone => {
            let (hours, minutes) = zone[1..].split_once(':')?;
            let offset = hours.parse::<i64>().ok()? * 3600 + minutes.parse::<i64>().ok()? * 60;
            if zone.starts_with('-') { -offset } else { offset }
        }
    };
    let mut parts = date.split('-').map(str::parse::<i64>);
    let (year, month, day) = (parts.next()?.ok()?, parts.next()?.ok()?, parts.next()?.ok()?);
    let (time, decimals) = time.split_once('.').unwrap_or((time, ""));
    let mut parts = time.split(':').map(str::parse::<i64>);
    let (hour, minute, second) = (parts.next()?.ok()?, parts.next()?.ok()?, parts.next()?.ok()?);
    let is_valid = (0..24).contains(&hour)
        && (0..60).contains(&minute)
        && (0..61).contains(&second)
        && (1..=9999).contains(&year);
    let days = day_of(year, month, day).filter(|_| is_valid)?;
    let seconds = days * SECONDS_PER_DAY + hour * 3600 + minute * 60 + second - offset;
    Some((seconds, nanos(decimals)?))
}

fn duration(text: &str) -> Option<(i64, i32)> {
    let text = text.strip_suffix('s')?;
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |text| (-1, text));
    let (seconds, decimals) = text.split_once('.').unwrap_or((text, ""));
    Some((sign * seconds.parse::<u32>().ok().map(i64::from)?, sign as i32 * nanos(decimals)?))
}

fn nanos(decimals: &str) -> Option<i32> {
    if decimals.len() > 9 || !decimals.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    format!("{decimals:0<9}").parse().ok()
}

/// The fraction of a second: empty, or a point and three, six or nine digits.
fn fraction(nanos: u32) -> String {
    match nanos {
        0 => String::new(),
        _ if nanos.is_multiple_of(1_000_000) => format!(".{:03}", nanos / 1_000_000),
        _ if nanos.is_multiple_of(1000) => format!(".{:06}", nanos / 1000),
        _ => format!(".{nanos:09}"),
    }
}

fn show_timestamp(seconds: i64, nanos: u32) -> String {
    let (day, second) = (seconds.div_euclid(SECONDS_PER_DAY), seconds.rem_euclid(SECONDS_PER_DAY));
    let (year, month, date) = civil_date(day);
    let (hour, minute, second) = (second / 3600, second / 60 % 60, second % 60);
    format!("{year:04}-{month:02}-{date:02}T{hour:02}:{minute:02}:{second:02}{}Z", fraction(nanos))
}
