//! Errors of requests and operations.

use std::fmt;
use std::time::Duration;

pub use ottla_link::CallError;
use ottla_link::{ConnectionError, UnsupportedVersion};
use ottla_wire::api::ApiKey;
use ottla_wire::{ErrorCode, KafkaString};

/// An error that a node returned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiError {
    /// The error code.
    pub code: ErrorCode,
    /// The error message of the node, if there is one.
    pub message: Option<String>,
}

impl ApiError {
    /// The error for a code, without a message.
    pub const fn new(code: ErrorCode) -> Self {
        Self { code, message: None }
    }

    /// Converts an error code into a result; 0 is no error.
    ///
    /// # Errors
    ///
    /// The code is not 0.
    pub fn check(code: i16, message: Option<&KafkaString>) -> Result<(), Self> {
        match ErrorCode::from(code) {
            ErrorCode::None => Ok(()),
            code => Err(Self { code, message: message.map(|text| text.as_str().to_owned()) }),
        }
    }

    /// The message of the node, or the description of the code.
    pub fn text(&self) -> &str {
        self.message.as_deref().unwrap_or_else(|| match self.code {
            // Brokers send no message with this code, which usually means a full disk.
            ErrorCode::KafkaStorageError => {
                "the broker's disk is full or has failed: free space on it, or look for the cause in the broker's log"
            }
            code => code.message(),
        })
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code.name(), self.text())
    }
}

impl std::error::Error for ApiError {}

impl From<ErrorCode> for ApiError {
    fn from(code: ErrorCode) -> Self {
        Self::new(code)
    }
}

/// Why an operation has failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ClientError {
    /// A node returned a permanent error, or all retries have failed.
    #[error(transparent)]
    Api(#[from] ApiError),
    /// A request got no response, for a permanent reason.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The time limit was reached.
    #[error("{}", timed_out(*.api, *.after, .last.as_deref()))]
    TimedOut {
        /// The requested API, or `None` if the client was still looking for the cluster.
        api: Option<ApiKey>,
        /// The time limit.
        after: Duration,
        /// The last error.
        last: Option<Box<ClientError>>,
    },
    /// The node supports no suitable version of the API.
    #[error("{0}")]
    Unsupported(String),
    /// The arguments of the call are not valid.
    #[error("{0}")]
    Invalid(String),
    /// A response lacks required data.
    #[error("the response to {api} is incomplete: {missing}")]
    Incomplete {
        /// The requested API.
        api: ApiKey,
        /// What is missing.
        missing: String,
    },
    /// There is no live node with this id in the cluster.
    #[error("the cluster has no live node {0}")]
    UnknownNode(i32),
    /// None of the bootstrap host names can be resolved.
    #[error("No resolvable bootstrap urls given in bootstrap.servers: {0}")]
    Unresolvable(#[source] Box<ClientError>),
    /// No node of the cluster is known.
    #[error("no node of the cluster is known")]
    NoNode,
    /// The client is closed.
    #[error("the client is closed")]
    Closed,
}

fn timed_out(api: Option<ApiKey>, after: Duration, last: Option<&ClientError>) -> String {
    let what = api.map_or_else(|| "the cluster".to_owned(), |api| api.to_string());
    let why = last.map_or(String::new(), |last| format!(", last error: {last}"));
    format!("timed out waiting for {what} after {} ms{why}", after.as_millis())
}

impl ClientError {
    /// The error code that corresponds to it, as in Kafka's clients.
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::Api(error) => error.code,
            Self::TimedOut { .. } | Self::Call(CallError::Connection(ConnectionError::TimedOut { .. })) => {
                ErrorCode::RequestTimedOut
            }
            Self::Call(CallError::Connection(ConnectionError::Authentication(_))) => {
                ErrorCode::SaslAuthenticationFailed
            }
            Self::Call(CallError::Connection(_)) => ErrorCode::NetworkException,
            Self::Call(_) | Self::Unsupported(_) => ErrorCode::UnsupportedVersion,
            Self::UnknownNode(_) | Self::NoNode => ErrorCode::BrokerNotAvailable,
            Self::Invalid(_) | Self::Unresolvable(_) => ErrorCode::InvalidRequest,
            Self::Incomplete { .. } | Self::Closed => ErrorCode::UnknownServerError,
        }
    }

    /// Whether the operation may be retried.
    pub const fn is_retriable(&self) -> bool {
        match self {
            Self::Call(CallError::Connection(error)) => !error.is_refusal(),
            Self::TimedOut { .. } | Self::UnknownNode(_) | Self::NoNode => true,
            Self::Api(error) => error.code.is_retriable(),
            _ => false,
        }
    }
}

impl From<ConnectionError> for ClientError {
    fn from(error: ConnectionError) -> Self {
        Self::Call(error.into())
    }
}

impl From<UnsupportedVersion> for ClientError {
    fn from(error: UnsupportedVersion) -> Self {
        Self::Call(error.into())
    }
}

impl From<ErrorCode> for ClientError {
    fn from(code: ErrorCode) -> Self {
        Self::Api(code.into())
    }
}
