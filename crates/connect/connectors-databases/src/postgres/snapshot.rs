//! The core of snapshots: lines of a copy in, records out.

use std::sync::Arc;

use bytes::Bytes;
use bytestring::ByteString;
use ottla_connect_data::SourceRecord;
use ottla_debezium::{Requests, SnapshotMarks, Timestamp, read_row};

use super::event::{EventWriter, Origin, SourceInfo};
use super::pgoutput::{Datum, Relation, Tuple};
use super::position::{Position, SnapshotProgress};
use super::settings::Settings;
use super::table::{ColumnError, Table};
use crate::databases::postgres::quoted;

/// Turns the copied rows of all tables into records.
#[derive(Debug)]
pub struct Snapshot {
    settings: Arc<Settings>,
    writer: EventWriter,
    position: Position,
    marks: SnapshotMarks<(Arc<Table>, Tuple)>,
}

impl Snapshot {
    /// A snapshot of the database as of `lsn`, where the log goes on.
    pub fn new(settings: Arc<Settings>, run_id: &str, start: Position) -> Self {
        let writer = EventWriter::new(Arc::clone(&settings), run_id);
        let position = Position { snapshot: Some(SnapshotProgress { is_last: false }), ..start };
        Self { settings, writer, position, marks: SnapshotMarks::default() }
    }

    /// A snapshot that a user wants while the log waits at `position`. If it breaks off, streaming goes on there.
    pub(super) fn on_request(settings: Arc<Settings>, run_id: &str, position: Position) -> Self {
        let writer = EventWriter::new(Arc::clone(&settings), run_id);
        Self { settings, writer, position, marks: SnapshotMarks::default() }
    }

    /// The last record of such a snapshot, with what is still to be read.
    pub(super) fn end_again(
        &mut self,
        requests: Requests,
        now: Timestamp,
    ) -> Result<Option<SourceRecord>, ColumnError> {
        self.position.requests = requests;
        self.marks.end().map(|((table, row), mark)| self.record(&table, &row, mark, now)).transpose()
    }

    /// Takes a line of the copy.
    ///
    /// # Errors
    ///
    /// A value has no place in an event.
    pub fn line(
        &mut self,
        table: &Arc<Table>,
        line: &Bytes,
        now: Timestamp,
    ) -> Result<Option<SourceRecord>, ColumnError> {
        let before = self.marks.add((Arc::clone(table), copied_row(line)));
        before.map(|((table, row), mark)| self.record(&table, &row, mark, now)).transpose()
    }

    /// The table has no more lines.
    pub fn end_table(&mut self) {
        self.marks.end_table();
    }

    /// The last record, after all tables. Its offset says that the snapshot is complete.
    ///
    /// # Errors
    ///
    /// A value has no place in an event.
    pub fn end(&mut self, now: Timestamp) -> Result<Option<SourceRecord>, ColumnError> {
        self.position.snapshot = Some(SnapshotProgress { is_last: true });
        self.marks.end().map(|((table, row), mark)| self.record(&table, &row, mark, now)).transpose()
    }

    fn record(
        &self,
        table: &Table,
        row: &Tuple,
        snapshot: &'static str,
        now: Timestamp,
    ) -> Result<SourceRecord, ColumnError> {
        let values = table.values(row, None, &self.settings)?;
        let change = read_row(&table.events, &values);
        let origin = Origin::default();
        let info = SourceInfo { schema: &table.schema, table: &table.name, snapshot, origin: &origin };
        Ok(self.writer.event(table, change, &self.position, info, now))
    }
}

/// The statement that copies a table from `source`, which stands behind FROM.
pub fn copy_statement(relation: &Relation, source: &str) -> String {
    let columns: Vec<_> = relation.columns.iter().map(|column| quoted(&column.name)).collect();
    format!("COPY (SELECT {} FROM {source}) TO STDOUT", columns.join(", "))
}

/// The values of a line: tabs separate them, `\N` is null, and a backslash precedes what would be misread.
fn copied_row(line: &Bytes) -> Tuple {
    let text = String::from_utf8_lossy(line);
    let line = text.strip_suffix('\n').unwrap_or(&text);
    let value = |field: &str| match field {
        "\\N" => Datum::Null,
        _ if field.contains('\\') => Datum::Text(unescaped(field)),
        _ => Datum::Text(field.into()),
    };
    Tuple(line.split('\t').map(value).collect())
}

fn unescaped(field: &str) -> ByteString {
    let mut text = String::with_capacity(field.len());
    let mut chars = field.chars();
    while let Some(c) = chars.next() {
        text.push(match c {
            '\\' => match chars.next() {
                Some('b') => '\u{8}',
                Some('f') => '\u{c}',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('t') => '\t',
                Some('v') => '\u{b}',
                Some(other) => other,
                None => break,
            },
            other => other,
        });
    }
    text.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_has_nulls_and_escapes() {
        let Tuple(values) = copied_row(&Bytes::from_static(b"1\t\\N\t\ta\\tb\\\\\\n\n"));
        let text = |text: &'static str| Datum::Text(text.into());
        assert_eq!(values, [text("1"), Datum::Null, text(""), text("a\tb\\\n")]);
    }
}
