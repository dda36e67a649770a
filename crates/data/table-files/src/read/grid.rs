//! Tables without types of their own, CSV and sheets: their rows, and both passes over them.

use std::ops::ControlFlow;

use ottla_schema::Json;

use super::columns::{Conventions, Reading, Survey};
use super::delimited::Delimited;
use super::header::Header;
use super::workbook::Sheet;
use super::{Flow, GO_ON, Place, Progress, ReadError, ReadOptions, shown};
use crate::spelling::{Spelling, is_total};

/// How many rows decide about delimiter and header.
pub(super) const SAMPLE_ROWS: usize = 100;
const SAMPLE_BYTES: usize = 1 << 20;

/// What the file says about a cell besides its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Nothing: the text decides.
    Plain,
    /// A text, in a file that marks all texts. People type dates and amounts there, too.
    Text,
    /// A text that is marked as one, so that it is not read as a number or a date.
    Literal,
    /// A number with a decimal point.
    Number,
    /// A formula that has failed.
    Error,
    Null,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Row {
    /// The line where it starts, from 1.
    pub(super) line: u64,
    /// Whether a field that is not empty has no quotes.
    pub(super) has_bare_field: bool,
    /// Only set in samples, which leave out empty rows.
    pub(super) follows_empty_row: bool,
    is_followed_by_empty_row: bool,
    text: String,
    /// Each cell's end in the text.
    ends: Vec<(usize, Kind)>,
}

impl Row {
    pub(super) fn start(&mut self, line: u64) {
        (self.line, self.has_bare_field) = (line, false);
        self.text.clear();
        self.ends.clear();
    }

    pub(super) fn push(&mut self, text: &str, kind: Kind) {
        self.text.push_str(text);
        self.ends.push((self.text.len(), kind));
    }

    pub(super) const fn len(&self) -> usize {
        self.ends.len()
    }

    pub(super) const fn bytes(&self) -> usize {
        self.text.len() + self.ends.len()
    }

    /// A cell; null beyond the end of the row.
    pub(super) fn cell(&self, index: usize) -> (&str, Kind) {
        let Some((end, kind)) = self.ends.get(index) else { return ("", Kind::Null) };
        let start = index.checked_sub(1).map_or(0, |before| self.ends[before].0);
        (&self.text[start..*end], *kind)
    }

    pub(super) fn cells(&self) -> impl Iterator<Item = (&str, Kind)> {
        (0..self.len()).map(|index| self.cell(index))
    }

    pub(super) fn filled(&self) -> usize {
        self.cells().filter(|(text, kind)| !text.is_empty() || *kind == Kind::Literal).count()
    }

    /// The first cell that is a number, a date or the like, and so hardly a name.
    pub(super) fn first_value(&self) -> Option<&str> {
        let is_value = |(text, kind): &(&str, Kind)| {
            matches!(kind, Kind::Plain | Kind::Number) && !matches!(Spelling::of(text), Spelling::Text)
        };
        self.cells().find(is_value).map(|(text, _)| text)
    }

    /// Adds the row to a sample unless it is empty, and breaks once that is large enough.
    pub(super) fn add_to_sample(&self, sample: &mut Vec<Self>) -> ControlFlow<()> {
        if self.filled() == 0 {
            sample.last_mut().into_iter().for_each(|last| last.is_followed_by_empty_row = true);
            return ControlFlow::Continue(());
        }
        let follows_empty_row = sample.last().is_some_and(|last| last.is_followed_by_empty_row);
        sample.push(Self { follows_empty_row, ..self.clone() });
        let is_full =
            sample.len() == SAMPLE_ROWS || sample.iter().map(Self::bytes).sum::<usize>() > SAMPLE_BYTES;
        if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

pub(super) enum Cells {
    Delimited(Delimited),
    Workbook(Box<Sheet>),
}

impl Cells {
    fn place(&self) -> fn(u64) -> Place {
        match self {
            Self::Delimited(_) => Place::Line,
            Self::Workbook(_) => Place::Row,
        }
    }

    /// Hands out the rows after a line, up to the last line of the options.
    fn read(
        &mut self,
        after: u64,
        options: &ReadOptions,
        progress: &Progress,
        each: &mut dyn FnMut(&Row) -> Flow,
    ) -> Result<(), ReadError> {
        let mut each = |row: &Row| match row.line {
            line if options.last_line.is_some_and(|last| line > last) => Ok(ControlFlow::Break(())),
            line if line <= after => GO_ON,
            _ => each(row),
        };
        match self {
            Self::Delimited(file) => file.read(progress, &mut each),
            Self::Workbook(sheet) => sheet.read(progress, &mut each),
        }
    }

    fn header(&mut self, options: &ReadOptions, notes: &mut Vec<String>) -> Result<Header, ReadError> {
        let mut sample: Vec<Row> = Vec::new();
        let above = options.header_line.unwrap_or(0).saturating_sub(1);
        self.read(above, options, &Progress::default(), &mut |row| Ok(row.add_to_sample(&mut sample)))?;
        if let Self::Workbook(_) = self {
            // A sheet does not store its empty rows.
            for index in 1..sample.len() {
                sample[index].follows_empty_row = sample[index].line > sample[index - 1].line + 1;
            }
        }
        Header::find(&sample, options, self.place(), notes)
    }
}

/// A table whose columns have names and types.
pub(super) struct Grid {
    cells: Cells,
    header_line: u64,
    /// Each column with the index of its field.
    columns: Vec<(usize, String, Reading)>,
    pub(super) rows: u64,
    /// No record has more bytes than this.
    pub(super) record_bytes_bound: usize,
}

impl Grid {
    /// The first pass.
    pub(super) fn survey(
        mut cells: Cells,
        options: &ReadOptions,
        progress: &Progress,
        notes: &mut Vec<String>,
    ) -> Result<Self, ReadError> {
        let (header, place) = (cells.header(options, notes)?, cells.place());
        refuse_unknown_columns(&header, options)?;
        let delimiter = if let Cells::Delimited(file) = &cells { Some(file.delimiter) } else { None };
        let named = header.names.iter().enumerate().filter_map(|(index, name)| Some((index, name.as_ref()?)));
        let mut surveys: Vec<_> =
            named.map(|(index, name)| (index, Survey::new(name, options, place))).collect();
        let (mut rows, mut row_bytes_max, mut total) = (0, 0, None);
        cells.read(header.line, options, progress, &mut |row| {
            if row.filled() == 0 {
                return GO_ON;
            }
            check_width(row, &header, delimiter.is_some()).map_err(|why| place(row.line).refuse(why))?;
            for (index, survey) in &mut surveys {
                survey.add(row.cell(*index), row.line);
            }
            let label = row.cells().find(|(text, _)| !text.is_empty());
            let label = label.filter(|(text, kind)| *kind != Kind::Literal && is_total(text));
            total = label.map(|(text, _)| (row.line, shown(text)));
            (rows, row_bytes_max) = (rows + 1, row_bytes_max.max(row.bytes()));
            GO_ON
        })?;
        if let Some((line, label)) = total.filter(|_| options.last_line.is_none()) {
            return Err(place(line).refuse(format!(
                "{label} looks like a totals row; use --last-line {} to skip it, or --last-line {line} to include it",
                line - 1
            )));
        }
        let conventions = Conventions::of(surveys.iter().map(|(_, survey)| survey), delimiter);
        let mut columns = Vec::new();
        for (index, survey) in &surveys {
            columns.push((*index, survey.name.to_owned(), survey.decide(&conventions, notes)?));
        }
        // An escape of JSON has six bytes, the key repeats a cell, and no cell grows by more than a date does.
        let names_bytes: usize = columns.iter().map(|(_, name, _)| name.len() * 6 + 32).sum();
        Ok(Self {
            cells,
            header_line: header.line,
            columns,
            rows,
            record_bytes_bound: row_bytes_max * 7 + names_bytes,
        })
    }

    /// The second pass.
    pub(super) fn read(
        &mut self,
        options: &ReadOptions,
        progress: &Progress,
        each: &mut dyn FnMut(Place, Json) -> Flow,
    ) -> Result<(), ReadError> {
        let place = self.cells.place();
        self.cells.read(self.header_line, options, progress, &mut |row| {
            if row.filled() == 0 {
                return GO_ON;
            }
            let fields = self.columns.iter().map(|(index, name, reading)| {
                Some((name.clone(), reading.value(row.cell(*index), options)?))
            });
            let changed = || place(row.line).refuse("the file has changed while it was read");
            each(place(row.line), Json::Object(fields.collect::<Option<_>>().ok_or_else(changed)?))
        })
    }
}

fn refuse_unknown_columns(header: &Header, options: &ReadOptions) -> Result<(), ReadError> {
    let names: Vec<&str> = header.names.iter().flatten().map(String::as_str).collect();
    let mut wanted =
        options.key.iter().chain(&options.time).chain(&options.text_columns).chain(&options.number_columns);
    match wanted.find(|name| !names.contains(&name.as_str())) {
        Some(name) => {
            Err(ReadError::Refused(format!("there is no column \"{name}\", only {}", names.join(", "))))
        }
        None => Ok(()),
    }
}

fn check_width(row: &Row, header: &Header, has_delimiters: bool) -> Result<(), String> {
    if has_delimiters && row.len() < header.names.len() {
        return Err(format!(
            "the row has {} of {} fields; complete it, or stop before it with --last-line {}",
            row.len(),
            header.names.len(),
            row.line - 1
        ));
    }
    let has_name = |index: usize| header.names.get(index).is_some_and(Option::is_some);
    let Some(index) = (0..row.len()).find(|index| !has_name(*index) && !row.cell(*index).0.is_empty()) else {
        return Ok(());
    };
    let quotes = if has_delimiters { "put quotes around a field that contains the delimiter, " } else { "" };
    Err(format!(
        "{} is in column {}, which has no name; {quotes}give the column a name, or specify the header line with --header-line",
        shown(row.cell(index).0),
        index + 1
    ))
}
