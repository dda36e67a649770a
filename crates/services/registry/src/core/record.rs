//! The records of `_schemas`, byte for byte as Confluent's registry writes them. Compaction compares the bytes of keys.

use serde_json::{Map, Value, json};

use super::content::Content;
use super::subject::{DEFAULT_CONTEXT, Subject};

/// A record to write. Without a value it is a tombstone.
#[derive(Debug, Clone, PartialEq)]
pub struct Record {
    /// The key.
    pub key: Key,
    /// The value.
    pub value: Option<Value>,
}

/// The key of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Key {
    /// One version of a subject.
    Schema {
        /// The subject.
        subject: Subject,
        /// Its version.
        version: i32,
    },
    /// The configuration of a subject, a context or the whole registry.
    Config(Option<Subject>),
    /// The mode of a subject, a context or the whole registry.
    Mode(Option<Subject>),
    /// The soft delete of a subject's versions.
    DeleteSubject(Subject),
    /// The permanent delete of a subject's soft-deleted versions.
    ClearSubject(Subject),
    /// A context that has been used.
    Context(String),
    /// An association of a subject with a resource.
    Association(Value),
    /// Without content: a new leader writes it to find the end of the records of earlier leaders.
    Noop,
}

/// A record that cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unreadable(pub(crate) String);

impl Record {
    pub(crate) fn tombstone(key: Key) -> Self {
        Self { key, value: None }
    }

    pub(crate) fn schema(
        subject: &Subject,
        version: i32,
        id: i32,
        content: &Content,
        is_deleted: bool,
    ) -> Self {
        let mut value = Map::new();
        value.insert("subject".to_owned(), json!(subject.to_string()));
        value.insert("version".to_owned(), json!(version));
        value.insert("id".to_owned(), json!(id));
        content.describe(&mut value);
        value.insert("deleted".to_owned(), json!(is_deleted));
        Self { key: Key::Schema { subject: subject.clone(), version }, value: Some(Value::Object(value)) }
    }
}

impl Key {
    /// The JSON text of the key.
    pub fn to_json(&self) -> String {
        let named = |keytype: &str, subject: &Option<Subject>| match subject {
            Some(subject) => json!({"keytype": keytype, "subject": subject.to_string(), "magic": 0}),
            None => json!({"keytype": keytype, "magic": 0}),
        };
        let key = match self {
            Self::Schema { subject, version } => {
                json!({"keytype": "SCHEMA", "subject": subject.to_string(), "version": version, "magic": 1})
            }
            Self::Config(subject) => named("CONFIG", subject),
            Self::Mode(subject) => named("MODE", subject),
            Self::DeleteSubject(subject) => named("DELETE_SUBJECT", &Some(subject.clone())),
            Self::ClearSubject(subject) => named("CLEAR_SUBJECT", &Some(subject.clone())),
            Self::Context(context) => {
                json!({"keytype": "CONTEXT", "tenant": "default", "context": context, "magic": 0})
            }
            Self::Association(key) => key.clone(),
            Self::Noop => json!({"keytype": "NOOP", "magic": 0}),
        };
        key.to_string()
    }

    /// Reads a key that any release of Confluent's registry has written.
    ///
    /// # Errors
    ///
    /// The key is no JSON, or of an unknown type.
    pub fn read(bytes: &[u8]) -> Result<Self, Unreadable> {
        let key: Value = serde_json::from_slice(bytes)
            .map_err(|error| Unreadable(format!("the key is not JSON: {error}")))?;
        let text = |name: &str| key.get(name).and_then(Value::as_str);
        let subject = || text("subject").map(|subject| Subject::parse(subject, DEFAULT_CONTEXT));
        let needed = || subject().ok_or_else(|| Unreadable(format!("the key {key} names no subject")));
        Ok(match text("keytype") {
            Some("SCHEMA") => {
                let version = key
                    .get("version")
                    .and_then(Value::as_i64)
                    .and_then(|version| i32::try_from(version).ok());
                let version = version.ok_or_else(|| Unreadable(format!("the key {key} names no version")))?;
                Self::Schema { subject: needed()?, version }
            }
            Some("CONFIG") => Self::Config(subject()),
            Some("MODE") => Self::Mode(subject()),
            Some("DELETE_SUBJECT") => Self::DeleteSubject(needed()?),
            Some("CLEAR_SUBJECT") => Self::ClearSubject(needed()?),
            Some("CONTEXT") => Self::Context(text("context").unwrap_or(DEFAULT_CONTEXT).to_owned()),
            Some("ASSOC") => Self::Association(key),
            Some("NOOP") => Self::Noop,
            _ => return Err(Unreadable(format!("the key {key} is of no known type"))),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_have_the_bytes_of_confluents() {
        let subject = Subject::parse(":.team:orders", ".");
        for (key, text) in [
            (
                Key::Schema { subject: subject.clone(), version: 3 },
                r#"{"keytype":"SCHEMA","subject":":.team:orders","version":3,"magic":1}"#,
            ),
            (Key::Config(None), r#"{"keytype":"CONFIG","magic":0}"#),
            (Key::Mode(Some(subject)), r#"{"keytype":"MODE","subject":":.team:orders","magic":0}"#),
            (
                Key::Context(".team".to_owned()),
                r#"{"keytype":"CONTEXT","tenant":"default","context":".team","magic":0}"#,
            ),
            (Key::Noop, r#"{"keytype":"NOOP","magic":0}"#),
        ] {
            assert_eq!(key.to_json(), text);
            assert_eq!(Key::read(text.as_bytes()), Ok(key));
        }
        assert_eq!(Key::read(br#"{"keytype":"CONFIG","subject":null,"magic":0}"#), Ok(Key::Config(None)));
    }

    #[test]
    fn errors_of_unreadable_keys() {
        let problem = |text: &[u8]| Key::read(text).map_err(|error| error.to_string());
        assert_eq!(
            problem(br#"{"keytype":"SCHEMA","subject":"a"}"#),
            Err(r#"the key {"keytype":"SCHEMA","subject":"a"} names no version"#.to_owned())
        );
        assert!(problem(b"\xff").is_err_and(|error| error.starts_with("the key is not JSON: ")));
    }
}
