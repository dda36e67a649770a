//! Writes rows as CSV, JSON lines or Parquet.

mod csv;
mod objects;
mod parquet;

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::Path;

use ottla_schema::Json;

pub use self::objects::ObjectTable;
use self::parquet::ParquetWriter;
use crate::{Cell, Column};

/// A format that tables are written in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// RFC 4180 in UTF-8, with a header and line feeds.
    Csv,
    /// An object of JSON in each line.
    JsonLines,
    /// Parquet with Snappy.
    Parquet,
}

impl Format {
    /// The format with this name or extension: `csv`, `jsonl`, `ndjson` or `parquet`, in any case.
    pub fn of_name(name: &str) -> Option<Self> {
        match name.to_ascii_lowercase().as_str() {
            "csv" => Some(Self::Csv),
            "jsonl" | "ndjson" => Some(Self::JsonLines),
            "parquet" => Some(Self::Parquet),
            _ => None,
        }
    }

    /// The format that a file's extension names.
    pub fn of_path(path: &Path) -> Option<Self> {
        Self::of_name(path.extension()?.to_str()?)
    }
}

/// Writes a table row by row. The table is whole only after [`finish`](Self::finish).
pub struct TableWriter<W: Write + Send> {
    names: Vec<String>,
    sink: Sink<W>,
}

enum Sink<W: Write + Send> {
    Csv(W),
    JsonLines(W),
    Parquet(Box<ParquetWriter<W>>),
}

impl<W: Write + Send> TableWriter<W> {
    /// Starts a table. Since readers need distinct names, a second column `a` becomes `a_2`, and a third column without
    /// a name `column_3`.
    ///
    /// # Errors
    ///
    /// The output fails.
    pub fn new(format: Format, columns: &[Column], mut out: W) -> io::Result<Self> {
        let names = distinct_names(columns);
        let sink = match format {
            Format::Csv => {
                if !names.is_empty() {
                    let header: Vec<Cell<'_>> = names.iter().map(|name| Cell::Text(name.into())).collect();
                    out.write_all(csv::line(&header).as_bytes())?;
                }
                Sink::Csv(out)
            }
            Format::JsonLines => Sink::JsonLines(out),
            Format::Parquet => Sink::Parquet(Box::new(ParquetWriter::new(&names, columns, out)?)),
        };
        Ok(Self { names, sink })
    }

    /// Adds a row with a cell for each column.
    ///
    /// # Errors
    ///
    /// The output fails, or the cells do not fit the columns. The table cannot be continued then.
    pub fn write_row(&mut self, cells: &[Cell<'_>]) -> io::Result<()> {
        if cells.len() != self.names.len() {
            let message = format!("a row has {} cells for {} columns", cells.len(), self.names.len());
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        match &mut self.sink {
            Sink::Csv(out) => out.write_all(csv::line(cells).as_bytes()),
            Sink::JsonLines(out) => {
                let fields = self.names.iter().cloned().zip(cells.iter().map(Cell::to_json));
                writeln!(out, "{}", Json::Object(fields.collect()))
            }
            Sink::Parquet(writer) => writer.write_row(&self.names, cells),
        }
    }

    /// The output, to flush it, or to take away what a buffer has got so far.
    pub fn out(&mut self) -> &mut W {
        match &mut self.sink {
            Sink::Csv(out) | Sink::JsonLines(out) => out,
            Sink::Parquet(writer) => writer.out(),
        }
    }

    /// Ends the table, and returns the flushed output.
    ///
    /// # Errors
    ///
    /// The output fails.
    pub fn finish(self) -> io::Result<W> {
        let mut out = match self.sink {
            Sink::Csv(out) | Sink::JsonLines(out) => out,
            Sink::Parquet(writer) => writer.finish()?,
        };
        out.flush()?;
        Ok(out)
    }
}

fn distinct_names(columns: &[Column]) -> Vec<String> {
    let given: BTreeSet<&str> = columns.iter().map(|column| column.name.as_str()).collect();
    let mut taken = BTreeSet::new();
    let mut names = Vec::new();
    for (number, column) in (1..).zip(columns) {
        let stem = if column.name.is_empty() { format!("column_{number}") } else { column.name.clone() };
        let (mut name, mut count) = (stem.clone(), 1);
        while (name != column.name && given.contains(name.as_str())) || !taken.insert(name.clone()) {
            count += 1;
            name = format!("{stem}_{count}");
        }
        names.push(name);
    }
    names
}
