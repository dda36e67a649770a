//! Finds the row with the names of the columns, below titles and notes.

use std::collections::BTreeSet;

use super::grid::{Kind, Row};
use super::{Place, ReadError, ReadOptions, shown};

pub(super) struct Header {
    /// Rows up to this line are no data.
    pub(super) line: u64,
    /// A name for each field, up to the last that has one.
    pub(super) names: Vec<Option<String>>,
}

impl Header {
    /// `sample` has the first rows that are not empty, from the header's line on if the options name it.
    pub(super) fn find(
        sample: &[Row],
        options: &ReadOptions,
        place: fn(u64) -> Place,
        notes: &mut Vec<String>,
    ) -> Result<Self, ReadError> {
        if !options.column_names.is_empty() {
            let names = options.column_names.iter().cloned().map(Some).collect();
            return Self { line: options.header_line.unwrap_or(0), names }.with_distinct_names(place);
        }
        let Some(first) = sample.first() else {
            return Err(ReadError::Refused("the file has no header row with column names".to_owned()));
        };
        let row = match options.header_line {
            Some(line) if line == first.line => first,
            Some(line) => return Err(place(line).refuse("the line given by --header-line is empty")),
            None => likely_header(sample).unwrap_or(first),
        };
        if let Some(value) = row.first_value().filter(|_| options.header_line.is_none()) {
            return Err(place(row.line).refuse(format!(
                "{} does not look like a column name; specify the header line, such as --header-line {}, \
                 or the names with --columns a,b,c",
                shown(value),
                row.line
            )));
        }
        if row.line > first.line {
            let title = first.cells().map(|(text, _)| text).find(|text| !text.is_empty()).unwrap_or_default();
            notes.push(format!(
                "using line {} as the header and skipping the lines above it, starting with {}; use \
                 --header-line to choose another line",
                row.line,
                shown(title)
            ));
        }
        let name =
            |(text, kind): (&str, Kind)| (!text.is_empty() && kind != Kind::Null).then(|| text.to_owned());
        let mut names: Vec<Option<String>> = row.cells().map(name).collect();
        while names.pop_if(|name| name.is_none()).is_some() {}
        if let Some(name) = names.first_mut().filter(|_| is_above_index(row, sample)) {
            *name = Some("column_1".to_owned());
            notes.push("the first column has no name, and is called column_1".to_owned());
        }
        Self { line: row.line, names }.with_distinct_names(place)
    }

    fn with_distinct_names(self, place: fn(u64) -> Place) -> Result<Self, ReadError> {
        let mut seen = BTreeSet::new();
        if let Some(name) = self.names.iter().flatten().find(|name| !seen.insert(*name)) {
            return Err(place(self.line.max(1)).refuse(format!(
                "two columns are called {}; rename one, or give all names with --header-line {} --columns a,b,c",
                shown(name),
                self.line
            )));
        }
        Ok(self)
    }
}

/// The first row that fills more than half of the table's width, unless an empty row parts it from a wider one.
fn likely_header(sample: &[Row]) -> Option<&Row> {
    let width = sample.iter().map(Row::filled).max()?;
    let is_note = |index: usize| {
        let block_end = (index..sample.len() - 1).find(|at| sample[at + 1].follows_empty_row);
        block_end
            .is_some_and(|end| sample[index..=end].iter().all(|row| row.filled() < sample[end + 1].filled()))
    };
    let is_wide = |row: &Row| (row.filled() + usize::from(is_above_index(row, sample))) * 2 > width;
    sample.iter().enumerate().find(|(index, row)| is_wide(row) && !is_note(*index)).map(|(_, row)| row)
}

/// Whether a row has no name for a first column that has values, as pandas and R write their row numbers.
fn is_above_index(row: &Row, sample: &[Row]) -> bool {
    row.cell(0).0.is_empty()
        && sample.iter().any(|below| below.line > row.line && !below.cell(0).0.is_empty())
}
