//! Scalar functions, one file per subject.

mod chunks;
mod collections;
mod encodings;
mod extremes;
mod geo;
mod json;
mod masks;
mod nulls;
mod numbers;
mod postgres;
mod redact;
mod regexps;
mod strings;
mod time_formats;
mod times;
mod urls;
mod vectors;
mod volatile;

pub(crate) use self::postgres::TimeField;
pub(crate) use self::times::{UNITS, milliseconds_of};
pub use self::vectors::numbers_of;
pub(crate) use self::vectors::{DISTANCE, metric_of, vector_type};
pub(crate) use self::volatile::system_zone;
use super::Function;
use crate::types::Value;

pub(super) const ALL: &[&[Function]] = &[
    chunks::ALL,
    collections::ALL,
    json::ALL,
    encodings::ALL,
    extremes::ALL,
    masks::ALL,
    nulls::ALL,
    numbers::ALL,
    time_formats::ALL,
    geo::ALL,
    postgres::ALL,
    redact::ALL,
    regexps::ALL,
    strings::ALL,
    times::ALL,
    urls::ALL,
    vectors::ALL,
    volatile::ALL,
];

fn text(value: &Value) -> &str {
    value.as_text().unwrap_or_default()
}
