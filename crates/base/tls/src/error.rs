//! Errors in TLS settings.

use std::io;

/// Why TLS cannot be set up with these settings. It names files and keys, but never a password.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error("{key}: cannot read {path}: {error}")]
    Unreadable {
        /// The configuration key.
        key: &'static str,
        /// The file.
        path: String,
        /// The cause.
        error: io::Error,
    },
    /// A store has another type than configured, is malformed, or needs another password.
    #[error("{key}: {problem}")]
    Store {
        /// The configuration key.
        key: &'static str,
        /// The cause, and what was expected.
        problem: String,
    },
    /// Keys that contradict each other, or of which one is missing.
    #[error("{0}")]
    Settings(String),
    /// rustls refuses the content of a store.
    #[error("{0}")]
    Rustls(String),
}

impl TlsError {
    pub(crate) fn store(key: &'static str, problem: impl Into<String>) -> Self {
        Self::Store { key, problem: problem.into() }
    }
}
