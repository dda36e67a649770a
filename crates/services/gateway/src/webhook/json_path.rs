//! A value in a JSON document: `data.object.id`, `entry[0].id`.

use std::collections::HashMap;
use std::fmt;
use std::str::FromStr;

use serde_json::Value;
use serde_json::value::RawValue;

/// The way to a value in a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JsonPath(Vec<Step>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Step {
    Field(String),
    Index(usize),
}

/// The text is no path.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a path; expected a path such as data.object.id or entry[0].id")]
pub struct ParseJsonPathError(String);

impl FromStr for JsonPath {
    type Err = ParseJsonPathError;

    fn from_str(text: &str) -> Result<Self, ParseJsonPathError> {
        let mut steps = Vec::new();
        let wrong = || ParseJsonPathError(text.to_owned());
        for part in text.split('.') {
            let (name, mut indexes) = part.split_at(part.find('[').unwrap_or(part.len()));
            if name.is_empty() || name.contains(|c: char| c == ']' || c == ':' || c.is_whitespace()) {
                return Err(wrong());
            }
            steps.push(Step::Field(name.to_owned()));
            while let Some(rest) = indexes.strip_prefix('[') {
                let (index, rest) = rest.split_once(']').ok_or_else(wrong)?;
                let index: u16 = index.parse().map_err(|_| wrong())?;
                steps.push(Step::Index(index.into()));
                indexes = rest;
            }
            if !indexes.is_empty() {
                return Err(wrong());
            }
        }
        Ok(Self(steps))
    }
}

impl fmt::Display for JsonPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, step) in self.0.iter().enumerate() {
            match step {
                Step::Field(name) => write!(f, "{}{name}", if at > 0 { "." } else { "" })?,
                Step::Index(index) => write!(f, "[{index}]")?,
            }
        }
        Ok(())
    }
}

impl JsonPath {
    /// The value as text: a string without its quotes, a number as it is written. None if there is none, or if it is a list, an
    /// object or null.
    ///
    /// It keeps one level of the document in memory at a time.
    pub fn find(&self, document: &[u8]) -> Option<String> {
        let mut value: &RawValue = serde_json::from_slice(document).ok()?;
        for step in &self.0 {
            value = match step {
                Step::Field(name) => {
                    let mut fields: HashMap<String, &RawValue> = serde_json::from_str(value.get()).ok()?;
                    fields.remove(name)?
                }
                Step::Index(index) => {
                    let items: Vec<&RawValue> = serde_json::from_str(value.get()).ok()?;
                    items.get(*index).copied()?
                }
            };
        }
        match value.get() {
            "null" => None,
            text if text.starts_with('"') => serde_json::from_str(text).ok(),
            text if text.starts_with(['{', '[']) => None,
            text => Some(text.to_owned()),
        }
    }

    /// Puts a text into a document, with the objects and lists on the way to it.
    pub(super) fn put(&self, document: &mut Value, text: &str) {
        let mut place = document;
        for step in &self.0 {
            place = match step {
                Step::Field(name) => {
                    if !place.is_object() {
                        *place = Value::Object(serde_json::Map::new());
                    }
                    &mut place[name.as_str()]
                }
                Step::Index(index) => {
                    *place = vec![Value::Null; index + 1].into();
                    &mut place[*index]
                }
            };
        }
        *place = text.into();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_found_as_text() {
        let document = br#"{"id":820982911946154508,"data":{"object":{"id":"ch_\u00e4"}},"entry":[{"id":1.50,"x":[[],[true]]}],"no":null}"#;
        for (path, value) in [
            ("id", Some("820982911946154508")),
            ("data.object.id", Some("ch_\u{e4}")),
            ("entry[0].id", Some("1.50")),
            ("entry[0].x[1][0]", Some("true")),
            ("entry[1].id", None),
            ("entry.id", None),
            ("data.object", None),
            ("entry", None),
            ("no", None),
        ] {
            let path: JsonPath = path.parse().unwrap();
            assert_eq!(path.find(document).as_deref(), value, "{path}");
            assert_eq!(path.to_string().parse(), Ok(path));
        }
        assert_eq!("id".parse::<JsonPath>().unwrap().find(b"id=1"), None);
    }

    #[test]
    fn deep_documents_have_no_value() {
        let deep = "[".repeat(100_000);
        assert_eq!("id".parse::<JsonPath>().unwrap().find(deep.as_bytes()), None);
    }

    #[test]
    fn wrong_paths_are_refused() {
        for text in ["", "a..b", "a[", "a[x]", "[0]", "a[0]b", "a b", "header:x"] {
            assert_eq!(text.parse::<JsonPath>(), Err(ParseJsonPathError(text.to_owned())));
        }
    }
}
