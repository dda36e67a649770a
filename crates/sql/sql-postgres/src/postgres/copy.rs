//! `COPY … TO STDOUT`: the rows of a question as text, CSV, or in the binary format.

use bytes::{BufMut, BytesMut};

use super::binary;
use super::socket::Socket;
use crate::answer::AnswerColumn;
use crate::cells::Cell;
use crate::error::{QueryError, Result, code};
use crate::times::Zone;

const SIGNATURE: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    Text,
    Csv,
    Binary,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CopyOptions {
    format: Format,
    has_header: bool,
    delimiter: char,
    null: String,
    quote: char,
    escape: char,
    /// The columns whose values are always in quotes; `*` for all.
    quoted: Vec<String>,
}

impl CopyOptions {
    /// Reads the words after `STDOUT`, with or without parentheses. Each comes with whether it is in quotes.
    pub(crate) fn parse(words: &[(&str, bool)]) -> Result<Self> {
        let wrong = |word: &str| {
            QueryError::new(
                code::SYNTAX,
                format!("the COPY option {word} is not recognized, or has an invalid value"),
            )
        };
        let is_filler =
            |(word, is_quoted): &(&str, bool)| !is_quoted && ["with", "as", "(", ")", ","].contains(word);
        let (mut format, mut has_header, mut quoted) = (Format::Text, false, Vec::new());
        let [mut delimiter, mut null, mut quote, mut escape] = [None; 4];
        let mut rest = words.iter().copied().peekable();
        while let Some((name, _)) = rest.find(|word| !is_filler(word)) {
            if let "force_quote" | "force" = name {
                rest.next_if(|(word, _)| *word == "quote");
                let has_parentheses = rest.next_if_eq(&("(", false)).is_some();
                quoted.extend(rest.next().map(|(name, _)| name.to_owned()));
                while rest
                    .next_if(|word| *word == (",", false) && (has_parentheses || name == "force"))
                    .is_some()
                {
                    quoted.extend(rest.next().map(|(name, _)| name.to_owned()));
                }
                continue;
            }
            if name == "header" {
                let value = rest.next_if(|(word, _)| {
                    ["true", "on", "1", "false", "off", "0"].contains(&&*word.to_lowercase())
                });
                has_header =
                    value.is_none_or(|(word, _)| ["true", "on", "1"].contains(&&*word.to_lowercase()));
                continue;
            }
            let value = if let "csv" | "binary" = name {
                name
            } else {
                rest.find(|word| !is_filler(word)).ok_or_else(|| wrong(name))?.0
            };
            match (name, &*value.to_lowercase()) {
                ("format" | "csv", "csv") => format = Format::Csv,
                ("format" | "binary", "binary") => format = Format::Binary,
                ("format", "text") | ("encoding", "utf8" | "utf-8") => {}
                ("null", _) => null = Some(value),
                ("delimiter", _) if value.len() == 1 => delimiter = Some(value),
                ("quote", _) if value.len() == 1 => quote = Some(value),
                ("escape", _) if value.len() == 1 => escape = Some(value),
                _ => return Err(wrong(name)),
            }
        }
        let character =
            |value: Option<&str>, default| value.and_then(|value| value.chars().next()).unwrap_or(default);
        let is_csv = format == Format::Csv;
        let (delimiter, quote) =
            (character(delimiter, if is_csv { ',' } else { '\t' }), character(quote, '"'));
        let null = null.unwrap_or(if is_csv { "" } else { "\\N" }).to_owned();
        if "\r\n".contains(delimiter)
            || null.contains(delimiter)
            || if is_csv {
                delimiter == quote
            } else {
                delimiter.is_alphanumeric() || "\\.".contains(delimiter)
            }
        {
            return Err(wrong("delimiter"));
        }
        Ok(Self { format, has_header, delimiter, null, quote, escape: character(escape, quote), quoted })
    }

    pub(super) fn is_binary(&self) -> bool {
        self.format == Format::Binary
    }

    /// Writes CopyOutResponse, and the names if they are wanted.
    pub(super) fn begin(&self, out: &mut BytesMut, columns: &[AnswerColumn]) {
        let is_binary = self.is_binary();
        out.put_u8(b'H');
        Socket::with_length(out, 4, |out| {
            out.put_u8(is_binary.into());
            out.put_u16(columns.len() as u16);
            columns.iter().for_each(|_| out.put_u16(is_binary.into()));
        });
        if self.has_header && !is_binary {
            let names = columns.iter().map(|column| Cell::Text(column.name.as_str().into()));
            Self { quoted: Vec::new(), ..self.clone() }.row(out, names, columns, &Zone::default(), false);
        }
    }

    /// As in PostgreSQL, the signature of the binary format is in the message of the first row. Some clients rely on that.
    pub(super) fn row<'c>(
        &self,
        out: &mut BytesMut,
        cells: impl Iterator<Item = Cell<'c>>,
        columns: &[AnswerColumn],
        zone: &Zone,
        is_first: bool,
    ) {
        out.put_u8(b'd');
        Socket::with_length(out, 4, |out| {
            if self.format == Format::Binary {
                out.put_slice(if is_first { SIGNATURE } else { b"" });
                out.put_u16(columns.len() as u16);
                cells
                    .zip(columns)
                    .for_each(|(cell, column)| binary::write_field(out, &cell, &column.postgres_type, zone));
                return;
            }
            let mut line = String::new();
            for (index, (cell, column)) in cells.zip(columns).enumerate() {
                line.extend((index > 0).then_some(self.delimiter));
                match cell.text(zone) {
                    None => line.push_str(&self.null),
                    Some(text) if self.format == Format::Csv => {
                        self.write_csv(&mut line, &text, column, columns.len())
                    }
                    Some(text) => self.write_text(&mut line, &text),
                }
            }
            out.put_slice(line.as_bytes());
            out.put_u8(b'\n');
        });
    }

    /// Writes the end of the binary format, and CopyDone.
    pub(super) fn end(&self, out: &mut BytesMut, row_count: usize) {
        if self.format == Format::Binary {
            out.put_u8(b'd');
            Socket::with_length(out, 4, |out| {
                out.put_slice(&[if row_count == 0 { SIGNATURE } else { b"" }, b"\xff\xff"].concat())
            });
        }
        out.put_slice(b"c\0\0\0\x04");
    }

    fn write_text(&self, line: &mut String, text: &str) {
        for character in text.chars() {
            let letter =
                "\u{8}\u{c}\n\r\t\u{b}".find(character).and_then(|index| "bfnrtv".chars().nth(index));
            line.extend(
                (letter.is_some() || character == '\\' || character == self.delimiter).then_some('\\'),
            );
            line.push(letter.unwrap_or(character));
        }
    }

    fn write_csv(&self, line: &mut String, text: &str, column: &AnswerColumn, width: usize) {
        let is_quoted = text == self.null
            || text.contains([self.delimiter, self.quote, '\n', '\r'])
            || width == 1 && text == "\\."
            || self.quoted.iter().any(|name| name == "*" || *name == column.name);
        line.extend(is_quoted.then_some(self.quote));
        for character in text.chars() {
            line.extend((is_quoted && [self.quote, self.escape].contains(&character)).then_some(self.escape));
            line.push(character);
        }
        line.extend(is_quoted.then_some(self.quote));
    }
}
