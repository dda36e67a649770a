//! The error of an invalid configuration.

/// A value that is not valid for its key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid value {value} for configuration {key}: {expected}")]
pub struct ConfigError {
    /// The key.
    pub key: String,
    /// The configured value.
    pub value: String,
    /// What is wrong or what is expected.
    pub expected: String,
}

impl ConfigError {
    pub(crate) fn new(key: impl Into<String>, value: impl Into<String>, expected: impl Into<String>) -> Self {
        Self { key: key.into(), value: value.into(), expected: expected.into() }
    }
}
