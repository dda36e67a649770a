//! Values that several databases have, in the forms that users choose.

pub mod schema;

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use bytes::Bytes;
use ottla_connect_data::{Schema, Struct, Value};

use super::modes::{BinaryMode, TimeMode};
use super::time::{Date, DateTime, Time};

pub fn structure(schema: &Arc<Schema>, values: Vec<Value>) -> Value {
    Struct::new(Arc::clone(schema), values).into()
}

/// With zeros at the end until this many digits stand behind the point.
pub fn padded(text: &str, scale: usize) -> String {
    let digits = text.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    let point = if digits == 0 && scale > 0 { "." } else { "" };
    format!("{text}{point}{}", "0".repeat(scale.saturating_sub(digits)))
}

pub fn date(date: Date, mode: TimeMode) -> Value {
    match mode {
        TimeMode::IsoString => date.iso().into(),
        // All of PostgreSQL's dates fit.
        _ => i32::try_from(date.days).unwrap_or(i32::MAX).into(),
    }
}

pub fn time_of_day(time: Time, digits: i32, mode: TimeMode) -> Value {
    let millis = || Value::from(i32::try_from(time.micros / 1000).unwrap_or(i32::MAX));
    match mode {
        TimeMode::IsoString => time.iso().into(),
        TimeMode::Connect => millis(),
        TimeMode::Adaptive if digits <= 3 => millis(),
        TimeMode::Nanoseconds => (time.micros * 1000).into(),
        _ => time.micros.into(),
    }
}

/// None if the time is outside of what nanoseconds in 64 bits can tell.
pub fn timestamp(timestamp: DateTime, digits: i32, mode: TimeMode) -> Option<Value> {
    Some(match mode {
        TimeMode::IsoString => timestamp.iso().into(),
        TimeMode::Connect => timestamp.millis().into(),
        TimeMode::Adaptive | TimeMode::AdaptiveTimeMicroseconds if digits <= 3 => timestamp.millis().into(),
        TimeMode::Nanoseconds => timestamp.nanos()?.into(),
        _ => timestamp.micros().into(),
    })
}

pub fn hexadecimal(text: &str) -> Option<Bytes> {
    hex::decode(text).ok().map(Bytes::from)
}

pub fn binary(bytes: Bytes, mode: BinaryMode) -> Value {
    match mode {
        BinaryMode::Bytes => bytes.into(),
        BinaryMode::Base64 => STANDARD.encode(bytes).into(),
        BinaryMode::Base64UrlSafe => URL_SAFE.encode(bytes).into(),
        BinaryMode::Hex => {
            let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
            digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect::<String>().into()
        }
    }
}

pub fn geometry(schema: &Arc<Schema>, wkb: Bytes, extensions: &[(&'static str, &'static str)]) -> Value {
    let extensions = extensions.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
    structure(schema, vec![wkb.into(), Value::Null, Value::Map(extensions)])
}
