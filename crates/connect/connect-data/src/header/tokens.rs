//! Splitting a text at brackets, quotes, commas and colons.

/// The pieces of a text. A delimiter behind a backslash is part of a piece.
pub(super) struct Tokens<'a> {
    pub(super) text: &'a str,
    /// The end of the last token.
    at: usize,
    /// A token that was looked at and is still to come.
    next: Option<&'a str>,
}

impl<'a> Tokens<'a> {
    pub(super) const fn new(text: &'a str) -> Self {
        Self { text, at: 0, next: None }
    }

    /// The place to which [`Self::rewind`] can return.
    pub(super) fn mark(&self) -> usize {
        self.at - self.next.map_or(0, str::len)
    }

    pub(super) const fn rewind(&mut self, mark: usize) {
        self.at = mark;
        self.next = None;
    }

    pub(super) const fn has_next(&self) -> bool {
        self.next.is_some() || self.at < self.text.len()
    }

    pub(super) fn next(&mut self) -> &'a str {
        self.next.take().unwrap_or_else(|| self.scan())
    }

    /// The text of the next `count` tokens, if there are that many.
    pub(super) fn next_together(&mut self, count: usize) -> Option<&'a str> {
        let start = self.mark();
        for _ in 0..count {
            if !self.has_next() {
                self.rewind(start);
                return None;
            }
            self.next();
        }
        Some(&self.text[start..self.at])
    }

    /// Whether the next token that is not blank is this one, which is then used up.
    pub(super) fn consume(&mut self, expected: &str) -> bool {
        let mut next = match self.next {
            Some(next) => next,
            None if self.has_next() => self.scan(),
            None => return false,
        };
        while is_blank(next) && self.at < self.text.len() {
            next = self.scan();
        }
        let is_expected = trim(next) == expected;
        self.next = (!is_expected).then_some(next);
        is_expected
    }

    fn scan(&mut self) -> &'a str {
        let start = self.at;
        let mut is_escaped = false;
        for (offset, byte) in self.text.bytes().enumerate().skip(start) {
            match byte {
                b'\\' => is_escaped = !is_escaped,
                b':' | b',' | b'{' | b'}' | b'[' | b']' | b'"' if !is_escaped => {
                    self.at = if offset > start { offset } else { offset + 1 };
                    return &self.text[start..self.at];
                }
                _ => is_escaped = false,
            }
        }
        self.at = self.text.len();
        &self.text[start..]
    }
}

pub(super) fn is_blank(text: &str) -> bool {
    text.chars().all(char::is_whitespace)
}

/// As Java's `trim`.
pub(super) fn trim(text: &str) -> &str {
    text.trim_matches(|letter| letter <= ' ')
}
