//! A request: method, path, parameters and body.

use serde_json::{Map, Value};

use crate::core::{DEFAULT_CONTEXT, Page, Subject};
use crate::error::ApiError;
use crate::percent;

/// The HTTP method.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Method {
    /// Reads.
    Get,
    /// Adds the content of the body, or asks about it.
    Post,
    /// Sets.
    Put,
    /// Deletes.
    Delete,
}

/// A request of the REST API.
#[derive(Debug, Clone)]
pub struct Request {
    /// The method.
    pub method: Method,
    /// The parts of the path, decoded.
    pub path: Vec<String>,
    /// Parameters, decoded, in their order.
    pub query: Vec<(String, String)>,
    /// The body.
    pub body: Vec<u8>,
}

impl Request {
    /// Decodes the path and the query of a URL.
    pub fn new(method: Method, path: &str, query: &str, body: Vec<u8>) -> Self {
        let path = path.split('/').filter(|part| !part.is_empty()).map(percent::decode).collect();
        let decode = |text: &str| percent::decode(&text.replace('+', " "));
        let pairs = query.split('&').filter(|pair| !pair.is_empty());
        let query = pairs.map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            (decode(name), decode(value))
        });
        Self { method, path, query: query.collect(), body }
    }

    /// The context in the path, and the path within it.
    pub(super) fn place(&self) -> (&str, Vec<&str>) {
        let path: Vec<&str> = self.path.iter().map(String::as_str).collect();
        match path[..] {
            ["contexts", context, _, ..] => {
                let context = context.trim_matches(':');
                (if context.is_empty() { DEFAULT_CONTEXT } else { context }, path[2..].to_vec())
            }
            _ => (DEFAULT_CONTEXT, path),
        }
    }

    /// The subject with this name in the request's context.
    pub(super) fn subject(&self, name: &str) -> Subject {
        Subject::parse(name, self.place().0)
    }

    /// The first parameter of this name.
    pub fn parameter(&self, name: &str) -> Option<&str> {
        let mut values = self.query.iter().filter(|(key, _)| key == name);
        values.next().map(|(_, value)| value.as_str())
    }

    pub(super) fn parameters(&self, name: &str) -> Vec<&str> {
        self.query.iter().filter(|(key, _)| key == name).map(|(_, value)| value.as_str()).collect()
    }

    /// Whether a parameter is `true`, or `True` as Python's clients write it.
    pub(super) fn flag(&self, name: &str) -> bool {
        self.parameter(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    pub(super) fn page(&self) -> Result<Page, ApiError> {
        let number = |name: &str, default: i64| match self.parameter(name) {
            None | Some("") => Ok(default),
            Some(text) => text.parse().map_err(|_| {
                ApiError::bad_request(format!("the parameter '{name}' must be a whole number, not '{text}'"))
            }),
        };
        let offset = usize::try_from(number("offset", 0)?).unwrap_or_default();
        let limit = usize::try_from(number("limit", -1)?).unwrap_or(usize::MAX);
        Ok(Page { offset, limit })
    }

    /// The body as a JSON object.
    ///
    /// # Errors
    ///
    /// The body is no object.
    pub fn object(&self) -> Result<Map<String, Value>, ApiError> {
        match serde_json::from_slice(&self.body) {
            Ok(Value::Object(object)) => Ok(object),
            Ok(_) => Err(ApiError::bad_request("the body must be a JSON object")),
            Err(error) => Err(ApiError::bad_request(format!("the body is not JSON: {error}"))),
        }
    }
}

/// A version in a path; -1 is the latest.
pub(super) fn version(text: &str) -> Result<i32, ApiError> {
    let number = if text == "latest" { Some(-1) } else { text.parse().ok() };
    number.filter(|number| *number > 0 || *number == -1).ok_or_else(|| {
        ApiError::new(
            42202,
            format!("the version '{text}' is neither 'latest' nor a whole number from 1 to {}", i32::MAX),
        )
    })
}

/// An id in a path.
pub(super) fn id(text: &str) -> Result<i32, ApiError> {
    text.parse().map_err(|_| ApiError::new(404, format!("'{text}' is not an id: ids are whole numbers")))
}
