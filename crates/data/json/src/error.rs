//! The ways in which a text is not JSON.

/// A text that is not JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SyntaxError {
    /// The cause.
    pub problem: Problem,
    /// The offset in bytes.
    pub at: usize,
}

/// The cause of a [`SyntaxError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Problem {
    #[error("unexpected end of input: expected a value")]
    MissingValue,
    #[error("expected a value; strings must be quoted")]
    UnknownWord,
    #[error("expected a key in quotes")]
    MissingKey,
    #[error("expected a colon after the key")]
    MissingColon,
    #[error("expected a comma or ]")]
    UnclosedArray,
    #[error("expected a comma or }}")]
    UnclosedObject,
    #[error("unterminated string")]
    UnclosedString,
    #[error("unterminated comment")]
    UnclosedComment,
    #[error("a digit is missing")]
    MissingDigit,
    #[error("a number must have a digit and no leading zero")]
    LeadingZero,
    #[error("a control character in a string must be written as an escape")]
    ControlCharacter,
    #[error("no such escape")]
    UnknownEscape,
    #[error("four hexadecimal digits must follow \\u")]
    ShortEscape,
    #[error("incomplete surrogate pair in a \\u escape")]
    HalfPair,
    #[error("unexpected text after the value")]
    TrailingText,
    /// Readers that recurse report this with their own limit.
    #[error("lists and objects are nested more than {0} levels deep")]
    TooDeep(u16),
}
