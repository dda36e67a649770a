//! Why a record is refused.

use std::fmt::{self, Display};

/// A longer path loses its middle.
const SEGMENTS_MAX: usize = 16;

/// The place at which a record breaks its schema, and the cause. It quotes no value of the record, only the start of keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation(Box<Details>);

/// Boxed, so that a result fits into a register.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Details {
    /// Innermost first, each with its dot or brackets.
    segments: Vec<String>,
    cause: String,
}

impl Violation {
    #[cold]
    pub(crate) fn new(cause: impl Display) -> Self {
        Self(Box::new(Details { segments: Vec::new(), cause: cause.to_string() }))
    }

    #[cold]
    pub(crate) fn cut_off() -> Self {
        Self::new("the data ends in the middle of the value")
    }

    #[cold]
    pub(crate) fn not_utf8() -> Self {
        Self::new("the text is not UTF-8")
    }

    #[cold]
    pub(crate) fn too_deep(limit: usize) -> Self {
        Self::new(format_args!("values are nested deeper than the limit of {limit} levels"))
    }

    /// Adds the field around the place.
    #[cold]
    pub(crate) fn in_field(mut self, name: &str) -> Self {
        self.0.segments.push(format!(".{name}"));
        self
    }

    /// Adds the position or key around the place.
    #[cold]
    pub(crate) fn in_item(mut self, position: impl Display) -> Self {
        self.0.segments.push(format!("[{position}]"));
        self
    }

    /// The path of the field, such as `items[2].price`; empty for the record as a whole.
    pub fn path(&self) -> String {
        let mut segments: Vec<&str> = self.0.segments.iter().rev().map(String::as_str).collect();
        if segments.len() > SEGMENTS_MAX {
            segments.splice(SEGMENTS_MAX / 2..segments.len() - SEGMENTS_MAX / 2, [".…"]);
        }
        let path = segments.concat();
        path.strip_prefix('.').unwrap_or(&path).to_owned()
    }

    /// What is wrong there.
    pub fn cause(&self) -> &str {
        &self.0.cause
    }
}

impl Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.0.segments.is_empty() {
            write!(f, "field '{}': ", self.path())?;
        }
        f.write_str(self.cause())
    }
}

impl std::error::Error for Violation {}

/// The first characters of a text, safe for a line of a log.
pub(crate) fn shortened(text: &[u8], characters: usize) -> String {
    let text = String::from_utf8_lossy(&text[..text.len().min(4 * characters + 1)]);
    let mut short: String = text.chars().take(characters).flat_map(char::escape_debug).collect();
    if text.chars().nth(characters).is_some() {
        short.push('…');
    }
    short
}
