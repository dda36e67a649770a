//! Why a folder gives no model.

use std::io;

/// Models that are known to work, for messages.
pub const WORKING_MODELS: &str = "sentence-transformers/all-MiniLM-L6-v2 works for English, and \
                                  sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2 for 50 languages";

const FETCH: &str = "run `ottla model fetch NAME DIR` to download the complete model";

/// Why a folder gives no model. Each message ends with the remedy.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// A file does not exist.
    #[error("{file} is missing, but a sentence-transformers model requires it; {FETCH}")]
    Missing {
        /// Its path in the folder.
        file: &'static str,
    },
    /// The system cannot read a file.
    #[error("{file} cannot be read: {error}; check the disk, and the file permissions of the server's user")]
    Unreadable {
        /// Its path in the folder.
        file: &'static str,
        /// What the system says.
        error: io::Error,
    },
    /// A file is not what its name says, or does not fit the others.
    #[error("{file} is damaged: {why}; {FETCH}")]
    Damaged {
        /// Its path in the folder.
        file: &'static str,
        /// What is wrong.
        why: String,
    },
    /// The model needs this part, which the crate does not have.
    #[error("{0} is not supported; {WORKING_MODELS}")]
    Unsupported(String),
}

impl LoadError {
    pub(crate) fn damaged(file: &'static str, why: impl Into<String>) -> Self {
        Self::Damaged { file, why: why.into() }
    }

    pub(crate) fn of_io(file: &'static str, error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::NotFound => Self::Missing { file },
            io::ErrorKind::UnexpectedEof => Self::damaged(file, "it is cut off"),
            _ => Self::Unreadable { file, error },
        }
    }

    /// For a part that a JSON file names.
    pub(crate) fn unsupported(kind: &str, name: &serde_json::Value) -> Self {
        let name = name.as_str().map_or_else(|| name.to_string(), str::to_owned);
        Self::Unsupported(format!("the {kind} {}", name.chars().take(100).collect::<String>()))
    }
}
