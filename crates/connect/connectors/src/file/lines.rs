//! Finds lines in the bytes of a file.

/// Bytes whose last line may still grow. A line ends with `\n`, `\r` or `\r\n`.
#[derive(Debug, Default)]
pub(super) struct Lines {
    bytes: Vec<u8>,
    /// The beginning of the next line.
    start: usize,
    /// Up to here no end of a line was found.
    searched: usize,
    /// The position of the next line in the file.
    position: i64,
}

/// The longest line, in bytes.
pub(super) const LINE_BYTES_MAX: usize = 64 << 20;

impl Lines {
    /// Lines from this position on.
    pub(super) fn at(position: i64) -> Self {
        Self { position, ..Self::default() }
    }

    /// Where the next line begins in the file.
    pub(super) const fn position(&self) -> i64 {
        self.position
    }

    /// Bytes that belong to no finished line.
    pub(super) const fn pending(&self) -> usize {
        self.bytes.len() - self.start
    }

    /// Adds the next bytes of the file.
    pub(super) fn extend(&mut self, bytes: &[u8]) {
        self.bytes.drain(..self.start);
        self.searched -= self.start;
        self.start = 0;
        self.bytes.extend_from_slice(bytes);
    }

    /// The next line without its end, if it is finished. Bytes that are no UTF-8 are replaced.
    pub(super) fn next(&mut self) -> Option<String> {
        let rest = &self.bytes[self.searched..];
        let Some(end) = rest.iter().position(|byte| matches!(byte, b'\n' | b'\r')) else {
            self.searched = self.bytes.len();
            return None;
        };
        let end = self.searched + end;
        let after = match (self.bytes[end], self.bytes.get(end + 1)) {
            (b'\n', _) => end + 1,
            (_, Some(b'\n')) => end + 2,
            (_, Some(_)) => end + 1,
            // The next byte tells whether it belongs to this end.
            (_, None) => {
                self.searched = end;
                return None;
            }
        };
        let line = String::from_utf8_lossy(&self.bytes[self.start..end]).into_owned();
        self.position += (after - self.start) as i64;
        (self.start, self.searched) = (after, after);
        Some(line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lines of these parts, and the position after them.
    fn read(parts: &[&[u8]]) -> (Vec<String>, i64) {
        let mut lines = Lines::at(0);
        let mut found = Vec::new();
        for part in parts {
            lines.extend(part);
            found.extend(std::iter::from_fn(|| lines.next()));
        }
        (found, lines.position())
    }

    #[test]
    fn ends_of_lines() {
        let owned = |lines: &[&str]| lines.iter().map(|line| (*line).to_owned()).collect::<Vec<_>>();
        assert_eq!(read(&[b"a\nb\r\n\rc\r", b"\nd"]), (owned(&["a", "b", "", "c"]), 9));
        assert_eq!(read(&[b"a", b"b", b"\n"]), (owned(&["ab"]), 3));
        assert_eq!(read(&[b"a\r"]), (owned(&[]), 0), "a newline may follow");
        assert_eq!(read(&[b"a\r", b"b"]), (owned(&["a"]), 2));
        assert_eq!(read(&["ä\n".as_bytes(), b"\xff\n"]), (owned(&["ä", "\u{fffd}"]), 5));
    }

    #[test]
    fn any_split_finds_the_same_lines() {
        let text = b"one\r\ntwo\r\rthree\n\nfour\n";
        let whole = read(&[text]);
        for split in 0..text.len() {
            let (first, second) = text.split_at(split);
            assert_eq!(read(&[first, second]), whole, "{split}");
        }
    }
}
