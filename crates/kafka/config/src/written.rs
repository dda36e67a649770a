//! The first stage: values as they are written, with their positions.

use std::collections::BTreeMap;
use std::fmt;

use ottla_java::{ParseError, Properties};

/// Origin of a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// In a file.
    File {
        /// Name of the file, as the user gave it.
        name: String,
        /// Number of the line, from 1.
        line: usize,
    },
    /// An override on the command line.
    Override {
        /// Number of the override, from 1.
        position: usize,
    },
    /// An environment variable.
    Environment(&'static str),
    /// In the metadata log.
    MetadataLog,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File { name, line } => write!(f, "{name}:{line}"),
            Self::Override { position } => write!(f, "--override {position}"),
            Self::Environment(variable) => f.write_str(variable),
            Self::MetadataLog => f.write_str("metadata log"),
        }
    }
}

/// A value as it is written.
#[derive(Clone, PartialEq, Eq)]
pub struct WrittenValue {
    /// The untrimmed text, which may be a password.
    pub text: String,
    /// Its origin.
    pub origin: Origin,
}

/// Only the origin, since the text may be a password.
impl fmt::Debug for WrittenValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({})", self.origin)
    }
}

/// Values by key, known or unknown. Later values have replaced earlier ones.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Written {
    values: BTreeMap<String, WrittenValue>,
    misread: Vec<String>,
    /// The keys whose value is the content of a file, with that file.
    files: BTreeMap<String, String>,
}

/// A malformed properties file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{file}: {cause}")]
pub struct UnreadableFile {
    /// Name of the file, as the user gave it.
    pub file: String,
    /// The cause, with its line.
    pub cause: ParseError,
}

impl Written {
    /// Parses the bytes of a `.properties` file.
    ///
    /// # Errors
    /// If they are malformed.
    pub fn from_file(name: &str, bytes: &[u8]) -> Result<Self, UnreadableFile> {
        let properties =
            Properties::parse(bytes).map_err(|cause| UnreadableFile { file: name.to_owned(), cause })?;
        let misread = properties.misread.iter().map(|misread| format!("{name}: {misread}")).collect();
        let mut written = Self { misread, ..Self::default() };
        for entry in properties.entries {
            let origin = Origin::File { name: name.to_owned(), line: entry.line };
            written.values.insert(entry.key, WrittenValue { text: entry.value, origin });
        }
        Ok(written)
    }

    /// Adds overrides from the command line, each as `KEY=VALUE`. As in Kafka, the value is empty if there is no `=`.
    #[must_use]
    pub fn with_overrides<'a>(mut self, overrides: impl IntoIterator<Item = &'a str>) -> Self {
        for (index, text) in overrides.into_iter().enumerate() {
            let (key, value) = text.split_once('=').unwrap_or((text, ""));
            self.set(key, value, Origin::Override { position: index + 1 });
        }
        self
    }

    /// Values of one resource from the metadata log.
    pub fn from_metadata_log<K: Into<String>, V: Into<String>>(
        values: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        let written = |(key, text): (K, V)| {
            (key.into(), WrittenValue { text: text.into(), origin: Origin::MetadataLog })
        };
        Self { values: values.into_iter().map(written).collect(), ..Self::default() }
    }

    /// Sets a value and replaces the previous one.
    pub fn set(&mut self, key: impl Into<String>, text: impl Into<String>, origin: Origin) {
        let key = key.into();
        self.files.remove(&key);
        self.values.insert(key, WrittenValue { text: text.into(), origin });
    }

    /// Notes that the present value of a key is the content of a file.
    pub fn set_file(&mut self, key: String, file: String) {
        self.files.insert(key, file);
    }

    /// The file whose content is the value of a key. A value of the key behind the prefix comes first.
    pub fn file_of(&self, prefix: &str, key: &str) -> Option<&str> {
        let own = format!("{prefix}{key}");
        self.files.get(if self.contains(&own) { own.as_str() } else { key }).map(String::as_str)
    }

    /// Removes a value.
    pub fn remove(&mut self, key: &str) -> Option<WrittenValue> {
        self.files.remove(key);
        self.values.remove(key)
    }

    /// The value of a key.
    pub fn get(&self, key: &str) -> Option<&WrittenValue> {
        self.values.get(key)
    }

    /// The text of a key's value.
    pub fn text(&self, key: &str) -> Option<&str> {
        self.get(key).map(|value| value.text.as_str())
    }

    /// Values in the file that were probably meant to be UTF-8, one line each.
    pub fn misread(&self) -> &[String] {
        &self.misread
    }

    /// Whether the key has a value.
    pub fn contains(&self, key: &str) -> bool {
        self.values.contains_key(key)
    }

    /// All values, in the order of their keys.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &WrittenValue)> {
        self.values.iter().map(|(key, value)| (key.as_str(), value))
    }

    /// Whether there are no values.
    pub fn is_empty(&self) -> bool {
        self.values.is_empty()
    }
}
