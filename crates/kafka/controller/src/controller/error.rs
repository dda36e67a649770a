//! Errors in responses.

use ottla_wire::{ErrorCode, KafkaString};

use crate::features::MetadataVersion;

/// An error in a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ApiError {
    pub(crate) code: ErrorCode,
    /// The message; `None` if Kafka sends only the code.
    pub(crate) message: Option<String>,
}

impl ApiError {
    /// The error for something that nodes of Kafka 4.3 would not understand.
    pub(super) fn needs_4_4(what: &str, current: MetadataVersion) -> Self {
        let message = format!(
            "{what} requires metadata.version 4.4, and the cluster has {current}. Raise it with \
             `ottla features upgrade --release-version 4.4`; nodes of Kafka 4.3 cannot join the \
             cluster after that."
        );
        Self::new(ErrorCode::UnsupportedVersion, message)
    }

    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: Some(message.into()) }
    }

    /// An error without a message.
    pub(crate) fn plain(code: ErrorCode) -> Self {
        Self::new(code, code.message())
    }

    pub(crate) fn text(&self) -> Option<KafkaString> {
        self.message.as_deref().map(KafkaString::from)
    }
}

/// The error code and message fields of a response.
pub(crate) fn error_fields<T>(result: &Result<T, ApiError>) -> (i16, Option<KafkaString>) {
    match result {
        Ok(_) => (ErrorCode::None.number(), None),
        Err(error) => (error.code.number(), error.text()),
    }
}

/// Maximum number of records for one request.
pub(crate) const RECORDS_PER_REQUEST_MAX: usize = 10_000;

/// Checks the number of records for a request.
pub(crate) fn check_size(records: usize) -> Result<(), ApiError> {
    if records <= RECORDS_PER_REQUEST_MAX {
        return Ok(());
    }
    Err(ApiError::new(ErrorCode::PolicyViolation, "Unable to perform excessively large batch operation."))
}
