//! Reads the lines of an input on a separate thread.

use std::borrow::Cow;
use std::io::{self, BufRead};
use std::thread;

use ottla_java::text::{StreamDecoder, decode_lossy};
use tokio::sync::mpsc;

/// Blocks of the input that are read ahead.
const AHEAD: usize = 16;

/// The lines of an input without their ends, in UTF-8.
///
/// A byte-order mark at the start is dropped. As in Java, U+FFFD replaces invalid bytes, and a line ends at a line
/// feed, a carriage return, or both in a row.
pub(super) struct Lines {
    pieces: mpsc::Receiver<io::Result<Vec<Vec<u8>>>>,
    piece: std::vec::IntoIter<Vec<u8>>,
}

impl Lines {
    pub(super) fn of(input: Box<dyn BufRead + Send>) -> Self {
        let (sender, pieces) = mpsc::channel(AHEAD);
        thread::spawn(move || read(input, &sender));
        Self { pieces, piece: Vec::new().into_iter() }
    }

    /// The next line; `None` at the end.
    pub(super) async fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        loop {
            if let Some(line) = self.piece.next() {
                return Ok(Some(line));
            }
            let Some(piece) = self.pieces.recv().await else { return Ok(None) };
            self.piece = piece?.into_iter();
        }
    }
}

/// Sends the lines of each block as soon as it is read, so that a typed line is sent at once.
fn read(mut input: Box<dyn BufRead + Send>, sender: &mpsc::Sender<io::Result<Vec<Vec<u8>>>>) {
    let (mut decoder, mut splitter) = (StreamDecoder::default(), Splitter::default());
    let mut text = TextLines::default();
    loop {
        let lines = match input.fill_buf() {
            Ok([]) => {
                let mut lines = splitter.split(&decoder.finish());
                lines.extend(splitter.finish());
                let _ = sender.blocking_send(Ok(lines.into_iter().map(|line| text.of(line)).collect()));
                return;
            }
            Ok(bytes) => {
                let lines = splitter.split(&decoder.decode(bytes));
                let (lines, len) = (lines.into_iter().map(|line| text.of(line)).collect(), bytes.len());
                input.consume(len);
                Ok(lines)
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => Err(error),
        };
        let is_error = lines.is_err();
        if sender.blocking_send(lines).is_err() || is_error {
            return;
        }
    }
}

/// Converts lines to UTF-8, which nearly all are already.
#[derive(Debug, Default)]
struct TextLines {
    count: u64,
    has_warned: bool,
}

impl TextLines {
    fn of(&mut self, line: Vec<u8>) -> Vec<u8> {
        self.count += 1;
        let replaced = match decode_lossy(&line) {
            Cow::Borrowed(_) => None,
            Cow::Owned(text) => Some(text.into_bytes()),
        };
        if replaced.is_some() && !std::mem::replace(&mut self.has_warned, true) {
            let count = self.count;
            tracing::warn!(
                "line {count} of the input is not UTF-8: invalid characters are replaced with U+FFFD"
            );
        }
        replaced.unwrap_or(line)
    }
}

/// Splits blocks into lines.
#[derive(Debug, Default)]
struct Splitter {
    /// The start of a line that continues in the next block.
    rest: Vec<u8>,
    /// Whether the last block ended in a carriage return, which a line feed may follow.
    after_return: bool,
}

impl Splitter {
    fn split(&mut self, mut bytes: &[u8]) -> Vec<Vec<u8>> {
        if std::mem::take(&mut self.after_return) {
            bytes = bytes.strip_prefix(b"\n").unwrap_or(bytes);
        }
        let mut lines = Vec::new();
        while let Some(end) = bytes.iter().position(|byte| matches!(byte, b'\n' | b'\r')) {
            let mut line = std::mem::take(&mut self.rest);
            line.extend_from_slice(&bytes[..end]);
            lines.push(line);
            let is_return = bytes[end] == b'\r';
            bytes = &bytes[end + 1..];
            if is_return {
                self.after_return = bytes.is_empty();
                bytes = bytes.strip_prefix(b"\n").unwrap_or(bytes);
            }
        }
        self.rest.extend_from_slice(bytes);
        lines
    }

    /// The last line, if the input does not end with a line break.
    fn finish(&mut self) -> Option<Vec<u8>> {
        Some(std::mem::take(&mut self.rest)).filter(|rest| !rest.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_end_as_in_java_across_blocks() {
        let text = b"a\nb\r\nc\rd\n\n\r\n\re";
        let expected: [&[u8]; 8] = [b"a", b"b", b"c", b"d", b"", b"", b"", b"e"];
        for size in 1..=text.len() {
            let mut splitter = Splitter::default();
            let mut lines: Vec<_> = text.chunks(size).flat_map(|piece| splitter.split(piece)).collect();
            lines.extend(splitter.finish());
            assert_eq!(lines, expected, "pieces of {size}");
        }
    }

    #[tokio::test]
    async fn lines_are_read_in_any_encoding() {
        let utf16: Vec<u8> = "\u{feff}Zoë\r\nBob".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (input, expected) in [
            (utf16, ["Zoë", "Bob"]),
            ("\u{feff}Zoë\nBob\n".as_bytes().to_vec(), ["Zoë", "Bob"]),
            (b"Zo\xeb\nBob\n".to_vec(), ["Zo\u{fffd}", "Bob"]),
        ] {
            let mut lines = Lines::of(Box::new(io::Cursor::new(input)));
            for expected in expected {
                let line = lines.next().await.unwrap().unwrap();
                assert_eq!(String::from_utf8(line).as_deref(), Ok(expected));
            }
            assert_eq!(lines.next().await.unwrap(), None);
        }
    }

    #[tokio::test]
    async fn lines_come_in_order() {
        let mut lines = Lines::of(Box::new(&b"one\ntwo\nthree"[..]));
        for expected in ["one", "two", "three"] {
            assert_eq!(lines.next().await.unwrap().unwrap(), expected.as_bytes());
        }
        assert_eq!(lines.next().await.unwrap(), None);
    }
}
