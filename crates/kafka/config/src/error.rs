//! Errors in configurations.

use std::fmt;

use crate::value::Value;
use crate::written::Origin;

/// An error in a configuration, with its position. The message is Kafka's if Kafka has one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}{message}", prefix(origin.as_ref()))]
pub struct ConfigError {
    /// The key, if the error concerns only one.
    pub key: Option<String>,
    /// The message without the position. It never contains a password.
    pub message: String,
    /// Position of the value; `None` if it is missing.
    pub origin: Option<Origin>,
}

/// All errors, at least one. The first is the one that Kafka would report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigErrors(pub Vec<ConfigError>);

impl std::error::Error for ConfigErrors {}

impl fmt::Display for ConfigErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, error) in self.0.iter().enumerate() {
            if index > 0 {
                f.write_str("\n")?;
            }
            error.fmt(f)?;
        }
        Ok(())
    }
}

impl ConfigError {
    /// An error that concerns several values.
    pub(crate) fn general(message: impl Into<String>) -> Self {
        Self { key: None, message: message.into(), origin: None }
    }
}

fn prefix(origin: Option<&Origin>) -> String {
    origin.map(|origin| format!("{origin}: ")).unwrap_or_default()
}

/// Kafka's message for an invalid value.
pub(crate) fn invalid(name: &str, value: &str, wanted: &str) -> String {
    format!("Invalid value {value} for configuration {name}: {wanted}")
}

pub(crate) fn invalid_value(name: &str, value: &Value, wanted: &str) -> String {
    invalid(name, &value.to_string(), wanted)
}
