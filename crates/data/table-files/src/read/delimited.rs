//! Splits CSV and its relatives into rows, and finds their delimiter.
//!
//! The crate `csv` does not tell whether a field had quotes, which keeps `""` apart from null and `"7"` from 7. It also
//! takes a quote that never closes without an error.

use std::cmp::Reverse;

use super::grid::{Kind, Row, SAMPLE_ROWS};
use super::text::{Text, TextFile};
use super::{Flow, Place, Progress, ROW_BYTES_MAX, ReadError, ReadOptions};
use crate::spelling::{
    NULL, Spelling, is_changed_without_quotes, needs_apostrophe, needs_quotes, without_inner_apostrophes,
};

const DELIMITERS: [u8; 4] = *b",;\t|";

/// A text file with a known dialect.
pub(super) struct Delimited {
    file: TextFile,
    pub(super) delimiter: u8,
    /// Whether the first line is Excel's `sep=;`.
    has_hint: bool,
    /// What a field is that has quotes without needing them.
    quoted: Kind,
}

impl Delimited {
    pub(super) fn detect(file: TextFile, options: &ReadOptions) -> Result<Self, ReadError> {
        let mut first_line = String::new();
        file.open(&Progress::default())?.take_until(&mut first_line, |byte| matches!(byte, b'\n' | b'\r'))?;
        if first_line.starts_with("{\"") || first_line.starts_with("[{") {
            return Err(
                Place::Line(1).refuse("this looks like JSON; give the file the extension .json or .jsonl")
            );
        }
        let hint = match first_line.as_bytes() {
            // Excel pads it like any row when it saves the file again.
            [b's', b'e', b'p', b'=', hint, rest @ ..]
                if hint.is_ascii() && rest.iter().all(|byte| byte == hint) =>
            {
                Some(*hint)
            }
            _ => None,
        };
        let mut this = Self { file, delimiter: b',', has_hint: hint.is_some(), quoted: Kind::Literal };
        this.delimiter = match options.delimiter.or(hint) {
            Some(delimiter) => delimiter,
            None => this.likely_delimiter()?,
        };
        this.quoted = this.meaning_of_quotes();
        Ok(this)
    }

    /// The first rows that are not empty, and whether they could all be split.
    fn sample(&self) -> (Vec<Row>, bool) {
        let mut rows = Vec::new();
        let read = self.read(&Progress::default(), &mut |row| Ok(row.add_to_sample(&mut rows)));
        (rows, read.is_ok())
    }

    /// The delimiter that gives most rows the same number of fields, starting with a row of names.
    fn likely_delimiter(&mut self) -> Result<u8, ReadError> {
        let (mut scores, mut single) = (Vec::new(), None);
        for delimiter in DELIMITERS {
            self.delimiter = delimiter;
            let (rows, is_clean) = self.sample();
            let count = |width: usize| rows.iter().filter(|row| row.len() == width).count();
            if is_clean && count(1) == rows.len() {
                single = single.or(Some(delimiter));
            }
            let widths = rows.iter().map(Row::len).filter(|width| *width > 1);
            let Some(width) = widths.max_by_key(|width| (count(*width), *width)) else { continue };
            // Decimal commas split rows evenly as well, but not the header.
            let has_names =
                rows.iter().find(|row| row.len() == width).is_some_and(|row| row.first_value().is_none());
            let splits_first = rows[0].len() > 1;
            if splits_first || (has_names && count(width) * 2 >= rows.len().min(SAMPLE_ROWS)) {
                scores.push(((count(width), has_names, is_clean, width), delimiter));
            }
        }
        scores.sort_by_key(|(score, _)| Reverse(*score));
        let is_tsv =
            self.file.path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("tsv"));
        match scores[..] {
            _ if is_tsv && scores.iter().any(|(_, delimiter)| *delimiter == b'\t') => Ok(b'\t'),
            [(best, one), (next, other), ..] if best == next => Err(ReadError::Refused(format!(
                "both {:?} and {:?} could be the delimiter; specify one with --delimiter",
                char::from(one),
                char::from(other)
            ))),
            [(_, delimiter), ..] => Ok(delimiter),
            [] => Ok(single.unwrap_or(b',')),
        }
    }

    /// Programs put quotes around all fields, around all texts, or only where a text would be misread, as ours does.
    fn meaning_of_quotes(&self) -> Kind {
        let (rows, _) = self.sample();
        let is_habit = |(text, kind): (&str, Kind)| {
            kind == Kind::Literal && !is_changed_without_quotes(text) && !needs_apostrophe(text)
        };
        match rows.first() {
            Some(first) if first.cells().any(is_habit) => {
                if rows.iter().any(|row| row.has_bare_field) {
                    Kind::Text
                } else {
                    Kind::Plain
                }
            }
            _ => Kind::Literal,
        }
    }

    pub(super) fn read(
        &self,
        progress: &Progress,
        each: &mut dyn FnMut(&Row) -> Flow,
    ) -> Result<(), ReadError> {
        let mut text = self.file.open(progress)?;
        let (mut row, mut field) = (Row::default(), String::new());
        while text.peek()?.is_some() {
            row.start(text.line);
            loop {
                self.read_field(&mut text, &mut field, &mut row)?;
                if row.bytes() > ROW_BYTES_MAX {
                    return Err(Place::Line(row.line).refuse("the row exceeds the maximum of 16 MiB"));
                }
                if !text.skip(self.delimiter)? {
                    break;
                }
            }
            text.skip(b'\r')?;
            text.skip(b'\n')?;
            if !(self.has_hint && row.line == 1) && each(&row)?.is_break() {
                break;
            }
        }
        Ok(())
    }

    fn read_field(&self, text: &mut Text, field: &mut String, row: &mut Row) -> Result<(), ReadError> {
        let is_end = |byte| byte == self.delimiter || matches!(byte, b'\n' | b'\r');
        field.clear();
        while self.delimiter != b' ' && text.skip(b' ')? {}
        if !text.skip(b'"')? {
            text.take_until(field, is_end)?;
            let field = field.trim();
            row.has_bare_field |= !field.is_empty();
            push(row, field, if field == NULL { Kind::Null } else { Kind::Plain });
            return Ok(());
        }
        let start = Place::Line(text.line);
        loop {
            if text.take_until(field, |byte| byte == b'"')?.is_none() {
                return Err(start.refuse("a quoted field has no closing quote"));
            }
            text.skip(b'"')?;
            if !text.skip(b'"')? {
                break;
            }
            field.push('"');
        }
        while self.delimiter != b' ' && text.skip(b' ')? {}
        if !text.peek()?.is_none_or(is_end) {
            return Err(start.refuse(
                "a field continues after its closing quote; a quote inside a quoted field must be doubled",
            ));
        }
        push(row, field, if needs_quotes(field, self.delimiter) { Kind::Plain } else { self.quoted });
        Ok(())
    }
}

/// Adds a field without what protects it from spreadsheets: apostrophes, or the formula `="007"`.
fn push(row: &mut Row, field: &str, kind: Kind) {
    let field: &str = &without_inner_apostrophes(field);
    let after_apostrophe = field.strip_prefix('\'').filter(|text| needs_apostrophe(text));
    let in_formula = || {
        let text = field.strip_prefix("=\"")?.strip_suffix('"')?;
        matches!(Spelling::of(text), Spelling::Code | Spelling::Number(_)).then_some(text)
    };
    match after_apostrophe.or_else(in_formula) {
        Some(text) => row.push(text, Kind::Literal),
        None => row.push(field, kind),
    }
}
