//! Finds the encoding of a text file, and decodes it in pieces.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use ottla_java::text::StreamDecoder;

use super::{Place, Progress, ReadError, ReadOptions, shown};

const PIECE_BYTES: usize = 64 << 10;

/// A file with a known encoding.
pub(super) struct TextFile {
    pub(super) path: PathBuf,
    encoding: &'static Encoding,
}

impl TextFile {
    pub(super) fn detect(
        path: &Path,
        options: &ReadOptions,
        progress: &Progress,
        notes: &mut Vec<String>,
    ) -> Result<Self, ReadError> {
        let file = |encoding| Self { path: path.to_owned(), encoding };
        if let Some(label) = &options.encoding {
            let unknown = || {
                ReadError::Refused(format!(
                    "--encoding {label} is not known; supported encodings include utf-8, utf-16, \
                     windows-1252, macintosh and shift_jis"
                ))
            };
            return Encoding::for_label_no_replacement(label.as_bytes()).map(file).ok_or_else(unknown);
        }
        let mut start = Vec::new();
        File::open(path)?.take(1024).read_to_end(&mut start)?;
        let mut detector = StreamDecoder::default();
        detector.decode(&start);
        if detector.is_utf16() {
            return Ok(file(if matches!(start[0], 0 | 0xfe) { UTF_16BE } else { UTF_16LE }));
        }
        if start.iter().filter(|byte| **byte == 0).count() > start.len() / 8 {
            let why =
                "the file is binary or UTF-32; save the table as CSV in UTF-8, as a workbook or as Parquet";
            return Err(ReadError::Refused(why.to_owned()));
        }
        // The first letter beyond ASCII decides. If it is UTF-8, a later byte that is not is an error.
        let mut text = file(UTF_8).open(progress)?;
        while text.fill()? && text.rest().is_ascii() {
            text.advance(text.rest().len());
        }
        if !text.rest().is_empty() || !text.is_malformed || start.starts_with(b"\xef\xbb\xbf") {
            return Ok(file(UTF_8));
        }
        let file = file(WINDOWS_1252);
        notes.push(file.check_western(progress)?);
        Ok(file)
    }

    /// Any bytes are valid Windows-1252, but those of other encodings give words that no western language has.
    fn check_western(&self, progress: &Progress) -> Result<String, ReadError> {
        let mut text = self.open(progress)?;
        let mut example = None;
        while text.fill()? {
            let piece = text.rest();
            let is_separator = |letter: char| letter.is_ascii() && !letter.is_ascii_alphabetic();
            for word in piece.split(is_separator).filter(|word| !word.is_ascii()) {
                if !is_western(word) {
                    let (word, at) = (shown(word), word.as_ptr() as usize - piece.as_ptr() as usize);
                    text.advance(at);
                    return Err(Place::Line(text.line).refuse(format!(
                        "the file is not UTF-8, and reading it as Windows-1252 gives {word}; specify its \
                         encoding, such as --encoding macintosh, windows-1250 or windows-1252"
                    )));
                }
                example.get_or_insert_with(|| shown(word));
            }
            text.advance(piece.len());
        }
        let example = example.unwrap_or_default();
        Ok(format!("read as Windows-1252, which gives {example}; use --encoding to specify another encoding"))
    }

    pub(super) fn open(&self, progress: &Progress) -> io::Result<Text> {
        let file = File::open(&self.path)?;
        Ok(Text {
            length: file.metadata()?.len(),
            file: BufReader::with_capacity(PIECE_BYTES, file),
            decoder: self.encoding.new_decoder(),
            progress: progress.clone(),
            read_bytes: 0,
            piece: String::with_capacity(PIECE_BYTES),
            at: 0,
            line: 1,
            is_after_return: false,
            is_malformed: false,
            has_ended: false,
        })
    }
}

fn is_western(word: &str) -> bool {
    // Mac OS Roman and the code pages of DOS have their umlauts here.
    const NEVER_IN_WORDS: &str = "‚ƒ„†‡ˆ‰Š‹ŽšžŸ§";
    let letters: Vec<char> = word.chars().collect();
    let is_foreign_run = letters.windows(4).any(|run| run.iter().all(|letter| !letter.is_ascii()));
    let is_broken = letters.windows(2).any(|pair| pair[0].is_ascii() && NEVER_IN_WORDS.contains(pair[1]));
    // The first byte of a letter in UTF-8, with its second.
    let is_utf8 = letters.windows(2).any(|pair| pair[0] == 'Ã' && !pair[1].is_ascii());
    !(is_foreign_run || is_broken || is_utf8 || letters.iter().any(|letter| letter.is_control()))
}

/// The text of a file in UTF-8, without a byte-order mark.
pub(super) struct Text {
    file: BufReader<File>,
    decoder: Decoder,
    progress: Progress,
    length: u64,
    read_bytes: u64,
    piece: String,
    at: usize,
    /// The line of the next byte, from 1.
    pub(super) line: u64,
    is_after_return: bool,
    /// Whether the piece ends before bytes that cannot be decoded.
    is_malformed: bool,
    has_ended: bool,
}

impl Text {
    /// Decodes the next piece if this one is used up. Returns whether there is text.
    fn fill(&mut self) -> io::Result<bool> {
        while self.at == self.piece.len() {
            if self.has_ended || self.is_malformed {
                return Ok(false);
            }
            self.piece.clear();
            self.at = 0;
            let bytes = self.file.fill_buf()?;
            self.has_ended = bytes.is_empty();
            let (result, count) =
                self.decoder.decode_to_string_without_replacement(bytes, &mut self.piece, self.has_ended);
            self.is_malformed = matches!(result, DecoderResult::Malformed(..));
            self.file.consume(count);
            self.read_bytes += count as u64;
            self.progress.set(self.read_bytes, self.length);
        }
        Ok(true)
    }

    fn rest(&self) -> &str {
        &self.piece[self.at..]
    }

    fn advance(&mut self, count: usize) {
        let bytes = &self.piece.as_bytes()[self.at..self.at + count];
        for byte in bytes {
            self.line += u64::from(*byte == b'\r' || (*byte == b'\n' && !self.is_after_return));
            self.is_after_return = *byte == b'\r';
        }
        self.at += count;
    }

    /// The next byte; `None` at the end.
    pub(super) fn peek(&mut self) -> Result<Option<u8>, ReadError> {
        if self.fill()? {
            return Ok(Some(self.piece.as_bytes()[self.at]));
        }
        if self.is_malformed {
            let encoding = self.decoder.encoding().name();
            return Err(Place::Line(self.line).refuse(format!(
                "a byte is not valid {encoding}, unlike the text before it; save the file in one \
                 encoding, or specify the encoding with --encoding"
            )));
        }
        Ok(None)
    }

    /// Skips the next byte if it is this ASCII character.
    pub(super) fn skip(&mut self, byte: u8) -> Result<bool, ReadError> {
        let is_next = self.peek()? == Some(byte);
        self.advance(usize::from(is_next));
        Ok(is_next)
    }

    /// Appends the text before the next ASCII character that `is_end` picks, and returns that character without
    /// skipping it. Returns `None` at the end of the file, and once `out` is longer than a row may be.
    pub(super) fn take_until(
        &mut self,
        out: &mut String,
        mut is_end: impl FnMut(u8) -> bool,
    ) -> Result<Option<u8>, ReadError> {
        while self.peek()?.is_some() && out.len() <= super::ROW_BYTES_MAX {
            let rest = self.rest();
            let count = rest.bytes().position(&mut is_end).unwrap_or(rest.len());
            let end = rest.as_bytes().get(count).copied();
            out.push_str(&rest[..count]);
            self.advance(count);
            if end.is_some() {
                return Ok(end);
            }
        }
        Ok(None)
    }
}
