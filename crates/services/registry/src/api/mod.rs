//! Confluent's REST API without sockets: computes the reply to a request, and the records to write.

mod change;
mod read;
mod request;
mod rights;
#[cfg(test)]
mod tests;

use serde_json::{Value, json};

use crate::core::{Record, State};
use crate::error::ApiError;

pub(crate) use self::read::identity;
pub use request::{Method, Request};
pub use rights::Rights;

/// The reply to a request.
#[derive(Debug, Clone, PartialEq)]
pub struct Reply {
    /// The HTTP status.
    pub status: u16,
    /// JSON, or the text of a schema.
    pub body: String,
}

impl Reply {
    fn json(value: &Value) -> Self {
        Self { status: 200, body: value.to_string() }
    }

    fn text(body: String) -> Self {
        Self { status: 200, body }
    }
}

impl From<ApiError> for Reply {
    fn from(error: ApiError) -> Self {
        let body = json!({"error_code": error.code, "message": error.message});
        Self { status: error.status(), body: body.to_string() }
    }
}

type Answer = Result<Reply, ApiError>;

/// Whether a request may change something, so that only the leader can answer it.
pub fn is_change(request: &Request) -> bool {
    let (_, path) = request.place();
    match request.method {
        Method::Get => false,
        Method::Put | Method::Delete => true,
        Method::Post => {
            matches!(path[..], ["subjects", _, "versions"] | ["subjects", _, "versions", _, "tags"])
        }
    }
}

/// Whether the answer needs schemas to be parsed, and not only looked up.
pub fn parses(request: &Request) -> bool {
    request.method != Method::Get || request.parameter("format").is_some()
}

/// Answers a request that changes nothing.
///
/// # Errors
///
/// The request is malformed, the caller lacks a right, or what it asks for does not exist.
pub fn read(state: &State, request: &Request, rights: Rights<'_>) -> Answer {
    rights.check(state, request)?;
    read::answer(state, request, rights)
}

/// Decides on a change. The reply is valid once the records are written.
///
/// # Errors
///
/// The request is malformed, or the change is not allowed.
pub fn change(
    state: &State,
    request: &Request,
    rights: Rights<'_>,
) -> Result<(Vec<Record>, Reply), ApiError> {
    rights.check(state, request)?;
    let (records, reply) = change::answer(state, request, &|subject| rights.may_read(subject))?;
    if !records.is_empty() {
        rights.check_change(state, request)?;
    }
    Ok((records, reply))
}

fn no_such_path(request: &Request) -> ApiError {
    ApiError::new(404, format!("no such endpoint: /{}", request.path.join("/")))
}
