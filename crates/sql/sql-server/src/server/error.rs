//! Errors of the REST API, in ksqlDB's format.

use ottla_client::{ClientError, ConfigError};
use ottla_sql::parser::StatementError;
use ottla_wire::ErrorCode;
use serde_json::{Value, json};

use crate::rights::Forbidden;
use crate::tasks::push_memory::PushLimit;
use crate::tasks::{PullError, RunError, SchemaError};

/// ksqlDB's code for a caller that lacks a right.
pub(super) const FORBIDDEN: u32 = 40300;

/// The code for a pull query that needs too much memory. No other attempt or server would do better.
pub(super) const TOO_LARGE: u32 = 41300;

/// Why a request failed. The first three digits of ksqlDB's code are the HTTP status.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct ApiError {
    pub(crate) code: u32,
    pub(crate) message: String,
    /// The statement that failed, if any.
    pub(crate) statement: Option<String>,
}

/// A wrong schema is an error in the statement, but an unreachable registry is not.
impl From<SchemaError> for ApiError {
    fn from(error: SchemaError) -> Self {
        let code = match () {
            () if error.is_denial() => FORBIDDEN,
            () if error.is_temporary() => 50000,
            () => 40001,
        };
        Self::new(code, error.to_string())
    }
}

impl From<Forbidden> for ApiError {
    fn from(error: Forbidden) -> Self {
        Self::new(FORBIDDEN, error.to_string())
    }
}

impl From<PullError> for ApiError {
    fn from(error: PullError) -> Self {
        let code = match error {
            PullError::Memory(_) => TOO_LARGE,
            PullError::Store(_) | PullError::OtherPlan => 50000,
            PullError::NotMaterialized
            | PullError::TooMany
            | PullError::TooLarge
            | PullError::Value(_)
            | PullError::NoHistory { .. }
            | PullError::Aggregate(_) => 40001,
        };
        Self::new(code, error.to_string())
    }
}

impl From<RunError> for ApiError {
    fn from(error: RunError) -> Self {
        match error {
            RunError::Pull(error) => error.into(),
            RunError::Forbidden(error) => error.into(),
            RunError::Schema(error) => error.into(),
            RunError::Client(error) => Self::of_kafka("read the topic", &error),
            error => Self::failed(format!("cannot read the topic: {error}")),
        }
    }
}

impl From<PushLimit> for ApiError {
    fn from(limit: PushLimit) -> Self {
        Self::new(42900, limit.to_string())
    }
}

impl From<ConfigError> for ApiError {
    fn from(error: ConfigError) -> Self {
        Self::failed(error.to_string())
    }
}

/// An error that may have a position in the text of the request.
pub(super) enum RequestError {
    Statement(StatementError),
    Api(ApiError),
}

impl From<StatementError> for RequestError {
    fn from(error: StatementError) -> Self {
        Self::Statement(error)
    }
}

impl From<ApiError> for RequestError {
    fn from(error: ApiError) -> Self {
        Self::Api(error)
    }
}

impl RequestError {
    /// `text` has the statements of the request.
    pub(super) fn in_text(self, text: &str) -> ApiError {
        match self {
            Self::Statement(error) => ApiError::statement(&error, text),
            Self::Api(error) => error,
        }
    }
}

impl ApiError {
    pub(crate) fn new(code: u32, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), statement: None }
    }

    pub(crate) fn bad_request(message: impl Into<String>) -> Self {
        Self::new(40000, message)
    }

    /// An error outside the statement, for example in Kafka.
    pub(crate) fn failed(message: impl Into<String>) -> Self {
        Self::new(50000, message)
    }

    /// An error of Kafka, after the action that has failed.
    pub(crate) fn of_kafka(action: &str, error: &ClientError) -> Self {
        Self::of_code(error.code(), format!("cannot {action}: {error}"))
    }

    /// A broker may know of a lost right a moment before this node does.
    pub(crate) fn of_code(code: ErrorCode, message: String) -> Self {
        let is_denial =
            [ErrorCode::TopicAuthorizationFailed, ErrorCode::ClusterAuthorizationFailed].contains(&code);
        Self::new(if is_denial { FORBIDDEN } else { 50000 }, message)
    }

    /// An error in a statement. The position of the error refers to `text`.
    pub(crate) fn statement(error: &StatementError, text: &str) -> Self {
        Self { code: 40001, message: error.with_place(text), statement: Some(text.to_owned()) }
    }

    /// Adds the statement that failed.
    pub(crate) fn about(self, text: &str) -> Self {
        Self { statement: Some(text.to_owned()), ..self }
    }

    pub(crate) const fn status(&self) -> u16 {
        (self.code / 100) as u16
    }

    pub(crate) fn to_json(&self) -> Value {
        match &self.statement {
            Some(statement) => json!({
                "@type": "statement_error", "error_code": self.code, "message": self.message,
                "statementText": statement, "entities": [],
            }),
            None => json!({ "@type": "generic_error", "error_code": self.code, "message": self.message }),
        }
    }
}
