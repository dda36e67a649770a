//! Errors in statements, with their position.

/// An error in the text of a statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatementError {
    /// Byte offset in the text.
    pub(crate) at: usize,
    pub message: String,
}

/// The result of parsing or planning a statement.
pub type Result<T> = std::result::Result<T, StatementError>;

/// The most characters that a message quotes from a statement.
const QUOTED_MAX: usize = 60;

impl StatementError {
    pub fn new(at: usize, message: impl Into<String>) -> Self {
        Self { at, message: message.into() }
    }

    /// `line 2:15: message`, with lines and characters counted from 1.
    pub fn with_place(&self, text: &str) -> String {
        let bytes = text.as_bytes();
        let before = &bytes[..self.at.min(text.len())];
        // A line may end in a single carriage return.
        let is_end =
            |at: usize| bytes[at] == b'\n' || bytes[at] == b'\r' && bytes.get(at + 1) != Some(&b'\n');
        let line = (0..before.len()).filter(|at| is_end(*at)).count() + 1;
        let start = (0..before.len()).rfind(|at| is_end(*at)).map_or(0, |at| at + 1);
        let column = String::from_utf8_lossy(&before[start..]).chars().count() + 1;
        format!("line {line}:{column}: {}", self.message)
    }

    /// Its line in a text whose lines end in a line feed.
    pub fn line_in(&self, text: &str) -> usize {
        text.bytes().take(self.at).filter(|byte| *byte == b'\n').count() + 1
    }
}

/// Quotes a piece of a statement for a message, and shortens it if it is long.
pub(crate) fn quoted(text: &str) -> String {
    match text.char_indices().nth(QUOTED_MAX) {
        Some((end, _)) => format!("'{}…'", &text[..end]),
        None => format!("'{text}'"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn position_is_line_and_character() {
        let text = "SELECT 'ä',\n  x\nFROM y;";
        let place = |at| StatementError::new(at, "here").with_place(text);
        assert_eq!(place(0), "line 1:1: here");
        assert_eq!(place(text.find(',').unwrap()), "line 1:11: here");
        assert_eq!(place(text.find('x').unwrap()), "line 2:3: here");
        assert_eq!(place(usize::MAX), "line 3:8: here");
    }
}
