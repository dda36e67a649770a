//! Errors of requests: Confluent's codes, and messages that say what is wrong and what helps.

use std::fmt::Display;

use ottla_schema::InvalidSchema;

/// An error, which clients receive as `{"error_code": .., "message": ".."}`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    /// Confluent's code. Its first three digits are the HTTP status.
    pub code: u32,
    /// What is wrong.
    pub message: String,
}

impl ApiError {
    pub(crate) fn new(code: u32, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    /// The HTTP status.
    pub fn status(&self) -> u16 {
        let status = if self.code < 1000 { self.code } else { self.code / 100 };
        u16::try_from(status).unwrap_or(500)
    }

    pub(crate) fn subject_not_found(subject: &str) -> Self {
        Self::new(40401, format!("subject '{subject}' not found"))
    }

    pub(crate) fn version_not_found(version: impl Display) -> Self {
        Self::new(40402, format!("version {version} not found"))
    }

    pub(crate) fn schema_not_found() -> Self {
        Self::new(40403, "schema not found")
    }

    pub(crate) fn id_not_found(id: impl Display) -> Self {
        Self::new(40403, format!("schema {id} not found"))
    }

    pub(crate) fn not_permitted(message: impl Into<String>) -> Self {
        Self::new(42205, message)
    }

    pub(crate) fn invalid_schema(message: impl Display) -> Self {
        Self::new(42201, format!("invalid schema: {message}"))
    }

    pub(crate) fn bad_request(message: impl Into<String>) -> Self {
        Self::new(400, message)
    }
}

impl From<InvalidSchema> for ApiError {
    fn from(error: InvalidSchema) -> Self {
        Self::invalid_schema(error)
    }
}
