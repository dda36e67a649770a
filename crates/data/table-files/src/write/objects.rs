//! Makes a table of JSON objects whose fields are not known beforehand.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Seek, Write};

use indexmap::IndexMap;
use ottla_columns::{NumberType, Shape};
use ottla_schema::{Comments, Json};

use super::parquet::PRECISION_MAX;
use crate::cell::text_of;
use crate::{Cell, Column, ColumnType, Format};

/// Collects objects in a file until the last is known, since any of them may add a column or change its type.
#[derive(Debug)]
pub struct ObjectTable {
    format: Format,
    spool: BufWriter<File>,
    fields: IndexMap<String, Shape>,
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
            // Only the content of numbers decides a type here, and arrays and objects share one.
            let json = match value {
                Json::Null => "null",
                Json::Bool(_) => "true",
                Json::Number(text) => text,
                Json::String(_) => "\"\"",
                Json::Array(_) | Json::Object(_) => "{}",
            };
            match self.fields.get_mut(name) {
                Some(seen) => seen.add_flat(json),
                None => self.fields.entry(name.clone()).or_default().add_flat(json),
            }
        }
        writeln!(self.spool, "{object}")
    }

    /// A column for each field, in the order in which they first came, with a type that holds all its values exactly.
    pub fn columns(&self) -> Vec<Column> {
        let column = |(name, seen): (&String, &Shape)| Column {
            name: name.clone(),
            column_type: if self.becomes_text(seen) { ColumnType::Text } else { column_type(seen) },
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

    fn becomes_text(&self, seen: &Shape) -> bool {
        self.format == Format::Csv && matches!(seen, Shape::Mixed(_))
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

/// Times stay texts, so that they are read back with their offsets and digits.
const fn column_type(shape: &Shape) -> ColumnType {
    match shape {
        Shape::Boolean => ColumnType::Boolean,
        Shape::Number(numbers) => match numbers.exact() {
            NumberType::Integer => ColumnType::Integer,
            NumberType::Decimal { scale } => ColumnType::Decimal { precision: PRECISION_MAX, scale },
            NumberType::Double => ColumnType::Double,
            NumberType::Text => ColumnType::Json,
        },
        Shape::Unknown | Shape::Text(_) | Shape::Date | Shape::DateTime | Shape::Instant => ColumnType::Text,
        Shape::Array(_) | Shape::Object(_) | Shape::Mixed(_) => ColumnType::Json,
    }
}
