//! Makes a table of JSON objects whose fields are not known beforehand.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Seek, Write};

use indexmap::IndexMap;
use ottla_schema::{Comments, Json};

use super::parquet::PRECISION_MAX;
use crate::cell::text_of;
use crate::{Cell, Column, ColumnType, Format};

/// Collects objects in a file until the last is known, since any of them may add a column or change its type.
#[derive(Debug)]
pub struct ObjectTable {
    format: Format,
    spool: BufWriter<File>,
    fields: IndexMap<String, Seen>,
}

/// The values that a field has had.
#[derive(Debug, Default)]
struct Seen {
    has_booleans: bool,
    has_texts: bool,
    has_nested: bool,
    numbers: Option<Numbers>,
}

#[derive(Debug)]
struct Numbers {
    are_integers: bool,
    are_doubles: bool,
    has_exponents: bool,
    whole_digits_max: usize,
    scale_min: usize,
    scale_max: usize,
}

impl ObjectTable {
    /// Starts a table for a format. `spool` is an empty file that is open for writing and reading.
    pub fn new(format: Format, spool: File) -> Self {
        Self { format, spool: BufWriter::new(spool), fields: IndexMap::new() }
    }

    /// Adds an object as a row.
    ///
    /// # Errors
    ///
    /// The spool cannot be written.
    pub fn push(&mut self, object: &Json) -> io::Result<()> {
        for (name, value) in object.as_object().into_iter().flatten() {
            match self.fields.get_mut(name) {
                Some(seen) => seen.add(value),
                None => self.fields.entry(name.clone()).or_default().add(value),
            }
        }
        writeln!(self.spool, "{object}")
    }

    /// A column for each field, in the order in which they first came, with a type that holds all its values exactly.
    pub fn columns(&self) -> Vec<Column> {
        let column = |(name, seen): (&String, &Seen)| Column {
            name: name.clone(),
            column_type: if self.becomes_text(seen) { ColumnType::Text } else { seen.column_type() },
        };
        self.fields.iter().map(column).collect()
    }

    /// The fields whose values have several types, which CSV cannot keep: they all become text.
    pub fn mixed_fields(&self) -> Vec<&str> {
        self.fields
            .iter()
            .filter(|(_, seen)| self.becomes_text(seen))
            .map(|(name, _)| name.as_str())
            .collect()
    }

    fn becomes_text(&self, seen: &Seen) -> bool {
        self.format == Format::Csv && seen.is_mixed()
    }

    /// The rows, with a cell for each of the [columns](Self::columns). A missing field is null.
    ///
    /// # Errors
    ///
    /// The spool cannot be read.
    pub fn rows(self) -> io::Result<impl Iterator<Item = io::Result<Vec<Cell<'static>>>>> {
        let columns = self.columns();
        let mut spool = self.spool.into_inner().map_err(io::IntoInnerError::into_error)?;
        spool.rewind()?;
        Ok(BufReader::new(spool).lines().map(move |line| {
            let object = Json::parse(&line?, Comments::Refused).map_err(io::Error::other)?;
            let cell = |column: &Column| match object.get(&column.name) {
                None | Some(Json::Null) => Cell::Null,
                Some(value) if column.column_type == ColumnType::Text => {
                    Cell::Text(text_of(value).into_owned().into())
                }
                Some(Json::Bool(value)) => Cell::Boolean(*value),
                Some(Json::Number(text)) => Cell::Number(text.clone().into()),
                Some(value) => Cell::Json(Cow::Owned(value.clone())),
            };
            Ok(columns.iter().map(cell).collect())
        }))
    }
}

impl Seen {
    fn add(&mut self, value: &Json) {
        match value {
            Json::Null => {}
            Json::Bool(_) => self.has_booleans = true,
            Json::String(_) => self.has_texts = true,
            Json::Array(_) | Json::Object(_) => self.has_nested = true,
            Json::Number(text) => self.numbers.get_or_insert(Numbers::NONE).add(text),
        }
    }

    fn is_mixed(&self) -> bool {
        let kinds = [self.has_booleans, self.has_texts, self.has_nested, self.numbers.is_some()];
        kinds.into_iter().filter(|has| *has).count() > 1
    }

    fn column_type(&self) -> ColumnType {
        match &self.numbers {
            _ if self.has_nested || self.is_mixed() => ColumnType::Json,
            Some(numbers) => numbers.column_type(),
            None if self.has_booleans => ColumnType::Boolean,
            None => ColumnType::Text,
        }
    }
}

impl Numbers {
    const NONE: Self = Self {
        are_integers: true,
        are_doubles: true,
        has_exponents: false,
        whole_digits_max: 0,
        scale_min: usize::MAX,
        scale_max: 0,
    };

    fn add(&mut self, text: &str) {
        let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
        self.are_integers &= text.parse::<i64>().is_ok();
        self.are_doubles = self.are_doubles && is_double(text);
        self.has_exponents |= text.contains(['e', 'E']);
        self.whole_digits_max = self.whole_digits_max.max(whole.trim_start_matches('-').len());
        self.scale_min = self.scale_min.min(fraction.len());
        self.scale_max = self.scale_max.max(fraction.len());
    }

    fn column_type(&self) -> ColumnType {
        let fits_decimal =
            !self.has_exponents && self.whole_digits_max + self.scale_max <= usize::from(PRECISION_MAX);
        // Numbers that all have the same places, such as prices, are meant to be exact.
        let is_decimal = fits_decimal && (self.scale_min == self.scale_max || !self.are_doubles);
        match u8::try_from(self.scale_max) {
            _ if self.are_integers => ColumnType::Integer,
            Ok(scale) if is_decimal => ColumnType::Decimal { precision: PRECISION_MAX, scale },
            _ if self.are_doubles => ColumnType::Double,
            _ => ColumnType::Json,
        }
    }
}

/// Whether the nearest double prints with the same digits.
fn is_double(number: &str) -> bool {
    let digits = |number: &str| {
        let digits = number.split(['e', 'E']).next().unwrap_or_default().replace(['-', '.'], "");
        digits.trim_matches('0').to_owned()
    };
    number.parse::<f64>().is_ok_and(|double| digits(&format!("{double:e}")) == digits(number))
}
