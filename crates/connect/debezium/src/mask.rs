//! `column.mask.with.N.chars` and `column.truncate.to.N.chars`.

use ottla_connect_data::{Schema, Value};

/// How the text of a column is changed in rows. Keys stay as they are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mask {
    /// So many asterisks stand for it.
    Asterisks(usize),
    /// Only so many characters are kept.
    Truncate(usize),
}

impl Mask {
    /// What a key asks for; none if it is another key.
    pub(super) fn of_key(key: &str) -> Option<Self> {
        let number = |prefix: &str| key.strip_prefix(prefix)?.strip_suffix(".chars")?.parse().ok();
        let asterisks = number("column.mask.with.").map(Self::Asterisks);
        asterisks.or_else(|| number("column.truncate.to.").map(Self::Truncate))
    }

    pub(super) fn schema(self, schema: &Schema) -> Schema {
        match self {
            Self::Asterisks(_) => schema.clone().with_parameter("masked", "true"),
            Self::Truncate(length) => schema.clone().with_parameter("truncateLength", length.to_string()),
        }
    }

    /// The changed text. Asterisks stand for null, too.
    pub(super) fn value(self, value: &Value) -> Value {
        match (self, value) {
            (Self::Asterisks(length), _) => "*".repeat(length).into(),
            (Self::Truncate(length), Value::String(text)) => match text.char_indices().nth(length) {
                Some((end, _)) => text[..end].into(),
                None => value.clone(),
            },
            _ => value.clone(),
        }
    }
}
