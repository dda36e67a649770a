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
    #[error("the text ends where a value should be")]
    MissingValue,
    #[error("this is not a value: strings need quotes")]
    UnknownWord,
    #[error("a key in quotes should be here")]
    MissingKey,
    #[error("a colon should follow the key")]
    MissingColon,
    #[error("a comma or ] should be here")]
    UnclosedArray,
    #[error("a comma or }} should be here")]
    UnclosedObject,
    #[error("the string has no end")]
    UnclosedString,
    #[error("a comment has no end")]
    UnclosedComment,
    #[error("a digit is missing")]
    MissingDigit,
    #[error("a number needs a digit and no zero before it")]
    LeadingZero,
    #[error("a control character in a string must be written as an escape")]
    ControlCharacter,
    #[error("no such escape")]
    UnknownEscape,
    #[error("four hexadecimal digits must follow \\u")]
    ShortEscape,
    #[error("half a character: \\u of this value needs another one")]
    HalfPair,
    #[error("more text follows the value")]
    TrailingText,
    /// Readers that recurse report this with their own limit.
    #[error("lists and objects are nested more than {0} levels deep")]
    TooDeep(u16),
}
