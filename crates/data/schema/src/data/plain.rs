//! The data of a record before it becomes JSON.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::float_to_json;
use crate::json::Json;

/// A value as in JSON, but without conversions to text. It borrows from the record and its schema.
#[derive(Debug, Clone, PartialEq)]
pub enum Data<'a> {
    /// No value.
    Null,
    /// True or false.
    Bool(bool),
    /// A whole number.
    Integer(i64),
    /// A whole number that is a string in JSON, as Protobuf's numbers of 64 bits are.
    Long(i64),
    /// A time that counts shorter steps than milliseconds. JSON has the steps.
    FineTime {
        /// Since 1970, or since midnight.
        steps: i64,
        /// The steps in a millisecond.
        per_millisecond: i64,
    },
    /// A floating-point number. In JSON, NaN and infinities are strings.
    Double(f64),
    /// Another number, as text.
    Number(String),
    /// A text.
    Text(Cow<'a, str>),
    /// Bytes; base64 in JSON.
    Bytes(&'a [u8]),
    /// A list.
    List(Vec<Self>),
    /// The fields of a record, or the entries of a map. If a name occurs several times, the last one counts.
    Object(Vec<(Cow<'a, str>, Self)>),
}

impl From<Data<'_>> for Json {
    fn from(data: Data<'_>) -> Self {
        match data {
            Data::Null => Self::Null,
            Data::Bool(value) => Self::Bool(value),
            Data::Integer(value) | Data::FineTime { steps: value, .. } => Self::Number(value.to_string()),
            Data::Long(value) => Self::String(value.to_string()),
            Data::Double(value) => float_to_json(value, format!("{value:?}")),
            Data::Number(text) => Self::Number(text),
            Data::Text(text) => Self::String(text.into_owned()),
            Data::Bytes(bytes) => Self::String(STANDARD.encode(bytes)),
            Data::List(items) => Self::Array(items.into_iter().map(Self::from).collect()),
            Data::Object(members) => Self::Object(
                members.into_iter().map(|(name, value)| (name.into_owned(), Self::from(value))).collect(),
            ),
        }
    }
}

impl From<Json> for Data<'_> {
    fn from(json: Json) -> Self {
        match json {
            Json::Null => Self::Null,
            Json::Bool(value) => Self::Bool(value),
            Json::Number(text) => Self::Number(text),
            Json::String(text) => Self::Text(text.into()),
            Json::Array(items) => Self::List(items.into_iter().map(Self::from).collect()),
            Json::Object(members) => Self::Object(
                members.into_iter().map(|(name, value)| (name.into(), Self::from(value))).collect(),
            ),
        }
    }
}

/// The JSON text.
impl std::fmt::Display for Data<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        Json::from(self.clone()).fmt(f)
    }
}
