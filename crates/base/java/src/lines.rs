//! Logical lines: lines without comments and blank lines, joined if they end in a backslash.

/// Characters that separate a key from its value and are ignored at the start of a line.
pub(crate) fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\u{c}')
}

/// A key and its value, still escaped.
pub(crate) struct LogicalLine {
    /// Number of its first line in the file, from 1.
    pub(crate) number: usize,
    pub(crate) text: Vec<char>,
}

/// Splits the characters of a file into its logical lines.
pub(crate) struct LogicalLines<'a> {
    file: &'a [char],
    position: usize,
    number: usize,
}

impl<'a> LogicalLines<'a> {
    pub(crate) fn new(file: &'a [char]) -> Self {
        Self { file, position: 0, number: 1 }
    }

    /// The rest of the current line, without leading space; `None` after the last one.
    fn natural_line(&mut self) -> Option<&'a [char]> {
        let rest = self.file.get(self.position..).filter(|rest| !rest.is_empty())?;
        let length = rest.iter().position(|c| matches!(c, '\n' | '\r')).unwrap_or(rest.len());
        let line = &rest[..length];
        self.position += match &rest[length..] {
            ['\r', '\n', ..] => length + 2,
            [] => length,
            [_, ..] => length + 1,
        };
        self.number += 1;
        let indent = line.iter().take_while(|c| is_space(**c)).count();
        Some(&line[indent..])
    }
}

impl Iterator for LogicalLines<'_> {
    type Item = LogicalLine;

    fn next(&mut self) -> Option<LogicalLine> {
        let mut number = self.number;
        let mut text: Vec<char> = Vec::new();
        let mut lone_backslash = false;
        while let Some(line) = self.natural_line() {
            // Until the logical line has characters, the next line may be blank or a comment, even after a lone
            // backslash.
            if text.is_empty() {
                number = self.number - 1;
                lone_backslash = line == ['\\'];
                if matches!(line.first(), None | Some('#' | '!')) {
                    continue;
                }
            }
            let continues = line.iter().rev().take_while(|c| **c == '\\').count() % 2 == 1;
            let kept = &line[..line.len() - usize::from(continues)];
            text.extend(kept);
            if !continues {
                break;
            }
        }
        // In Java, a lone backslash as the last line of a file is an entry with an empty key.
        (!text.is_empty() || lone_backslash).then_some(LogicalLine { number, text })
    }
}
