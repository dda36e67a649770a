//! Errors of the API.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use ottla_client::consumer::ConsumerError;
use ottla_client::producer::ProduceError;
use ottla_client::schema_registry::RegistryError;
use ottla_client::{ClientError, ConfigError};
use ottla_service::LoginError;
use ottla_wire::ErrorCode;
use serde_json::{Value, json};

/// An error: what is wrong, and what helps.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct ApiError {
    /// The HTTP status.
    pub(crate) status: u16,
    pub(crate) message: String,
}

impl ApiError {
    pub(crate) fn new(status: u16, message: impl Into<String>) -> Self {
        Self { status, message: message.into() }
    }

    pub(crate) fn bad_request(message: impl Into<String>) -> Self {
        Self::new(400, message)
    }

    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Self::new(404, message)
    }

    /// A refusal of another service. The page takes the status 401 for the end of its own session.
    pub(crate) fn of_service(status: u16, message: impl Into<String>) -> Self {
        Self::new(if status == 401 { 403 } else { status }, message)
    }

    pub(crate) fn to_json(&self) -> Value {
        json!({"error": {"status": self.status, "message": self.message}})
    }

    fn of_code(code: ErrorCode, message: String) -> Self {
        let status = match code {
            ErrorCode::TopicAuthorizationFailed
            | ErrorCode::GroupAuthorizationFailed
            | ErrorCode::ClusterAuthorizationFailed
            | ErrorCode::SaslAuthenticationFailed => 403,
            ErrorCode::UnknownTopicOrPartition | ErrorCode::GroupIdNotFound => 404,
            ErrorCode::NonEmptyGroup | ErrorCode::GroupSubscribedToTopic | ErrorCode::UnknownMemberId => 409,
            ErrorCode::RequestTimedOut | ErrorCode::NetworkException | ErrorCode::BrokerNotAvailable => 503,
            _ => 400,
        };
        Self::new(status, message)
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        (status, [(header::CONTENT_TYPE, "application/json")], self.to_json().to_string()).into_response()
    }
}

impl From<ClientError> for ApiError {
    fn from(error: ClientError) -> Self {
        Self::of_code(error.code(), error.to_string())
    }
}

impl From<ConsumerError> for ApiError {
    fn from(error: ConsumerError) -> Self {
        match error {
            ConsumerError::Client(error) => error.into(),
            other => Self::new(500, other.to_string()),
        }
    }
}

impl From<ProduceError> for ApiError {
    fn from(error: ProduceError) -> Self {
        Self::of_code(error.code(), error.to_string())
    }
}

impl From<ConfigError> for ApiError {
    fn from(error: ConfigError) -> Self {
        Self::new(500, error.to_string())
    }
}

impl From<LoginError> for ApiError {
    fn from(error: LoginError) -> Self {
        Self::new(error.status(), error.to_string())
    }
}

impl From<RegistryError> for ApiError {
    fn from(error: RegistryError) -> Self {
        let status = match &error {
            RegistryError::Refused { code, .. } => {
                u16::try_from(if *code < 1000 { *code } else { code / 100 })
            }
            _ => Ok(503),
        };
        Self::of_service(
            status.ok().filter(|status| (400..600).contains(status)).unwrap_or(400),
            error.to_string(),
        )
    }
}

impl From<ottla_registry::ApiError> for ApiError {
    fn from(error: ottla_registry::ApiError) -> Self {
        Self::new(error.status(), error.message)
    }
}
