//! Where an event's id or a record's key is.

use std::fmt;
use std::str::FromStr;

use aws_lc_rs::digest;

use super::json_path::{JsonPath, ParseJsonPathError};
use super::request::Request;
use super::source::{ParseSourceError, Source};

/// A part of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Field {
    /// `none`: nothing.
    None,
    /// `body`: the hash of the body.
    Body,
    /// `header:NAME`: a header.
    Header(Source),
    /// `form:NAME`: a field of the form.
    Form(String),
    /// A value in the JSON of the body, such as `data.object.id`, or in a form that stands for it.
    Json(JsonPath),
}

/// The text names no part of a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParseFieldError {
    /// No header.
    #[error(transparent)]
    Header(#[from] ParseSourceError),
    /// No path.
    #[error("{0}; header:NAME, form:NAME, body and none are also accepted")]
    Json(#[from] ParseJsonPathError),
}

impl FromStr for Field {
    type Err = ParseFieldError;

    fn from_str(text: &str) -> Result<Self, ParseFieldError> {
        Ok(match text {
            "none" => Self::None,
            "body" => Self::Body,
            _ if text.starts_with("header:") => Self::Header(text.parse()?),
            _ => match text.strip_prefix("form:") {
                Some(name) if !name.is_empty() => Self::Form(name.to_owned()),
                _ => Self::Json(text.parse()?),
            },
        })
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("none"),
            Self::Body => f.write_str("body"),
            Self::Header(source) => source.fmt(f),
            Self::Form(name) => write!(f, "form:{name}"),
            Self::Json(path) => path.fmt(f),
        }
    }
}

impl Field {
    /// Its text in a request; none if the request does not have it.
    pub fn of(&self, request: &Request<'_>) -> Option<String> {
        let found = match self {
            Self::None => None,
            Self::Body => Some(hex::encode(digest::digest(&digest::SHA256, request.body).as_ref())),
            Self::Header(source) => source.value(request.headers).map(str::to_owned),
            Self::Form(name) => request.form_field(name),
            // GitHub and Slack put the JSON into a form's field `payload`. Slack's commands are forms with the names of its events.
            Self::Json(path) => path.find(request.body).or_else(|| match request.form_field("payload") {
                Some(payload) => path.find(payload.as_bytes()),
                None => request.form_field(&path.to_string()),
            }),
        };
        found.filter(|text| !text.is_empty())
    }
}
