//! The core of snapshots: lines of a copy in, records out.

use std::sync::Arc;

use bytes::Bytes;
use bytestring::ByteString;
use ottla_connect_core::CopyMark;
use ottla_connect_data::SourceRecord;
use ottla_debezium::{
    Change, Requests, RowMarker, SnapshotMarks, SnapshotPlan, Timestamp, add_mark, read_row, truncate,
};

use super::event::{EventWriter, Origin, SourceInfo, table_id};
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
    marker: RowMarker,
    /// For a first snapshot that can go on after a crash.
    pub(super) plan: Option<SnapshotPlan>,
}

impl Snapshot {
    /// A snapshot of the database as of `lsn`, where the log goes on.
    pub fn new(settings: Arc<Settings>, run_id: &str, start: Position) -> Self {
        let writer = EventWriter::new(Arc::clone(&settings), run_id);
        let position = Position { snapshot: Some(SnapshotProgress { is_last: false }), ..start };
        Self {
            settings,
            writer,
            position,
            marks: SnapshotMarks::default(),
            marker: RowMarker::NONE,
            plan: None,
        }
    }

    /// A snapshot that a user wants while the log waits at `position`. If it breaks off, streaming goes on there.
    pub(super) fn on_request(settings: Arc<Settings>, run_id: &str, position: Position) -> Self {
        let writer = EventWriter::new(Arc::clone(&settings), run_id);
        let marker = position.requests.row_marker();
        Self { settings, writer, position, marks: SnapshotMarks::default(), marker, plan: None }
    }

    /// What is still to be read.
    pub(super) const fn requests(&self) -> &Requests {
        &self.position.requests
    }

    /// The last record of a snapshot on request.
    pub(super) fn end_again(
        &mut self,
        table: &Table,
        now: Timestamp,
    ) -> Result<Option<SourceRecord>, ColumnError> {
        self.position.requests.end_chunk(None);
        if let Some(((table, row), mark)) = self.marks.end() {
            return self.record(&table, &row, mark, now).map(Some);
        }
        let mark = self.position.requests.mark_empty(table.events.key_in_row());
        Ok(mark.map(|mark| self.event(table, truncate(), "last", Some(mark), now)))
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
        let last = self.marks.end();
        if let Some(mut plan) = self.plan.take() {
            if let Some(((table, _), _)) = &last {
                self.position.requests.pass_row(&mut plan, &table_id(table), Vec::new());
            }
            self.position.requests.end_snapshot(&plan, self.settings.events.anew.announces);
        }
        last.map(|((table, row), mark)| self.record(&table, &row, mark, now)).transpose()
    }

    fn record(
        &mut self,
        table: &Table,
        row: &Tuple,
        snapshot: &'static str,
        now: Timestamp,
    ) -> Result<SourceRecord, ColumnError> {
        let values = table.values(row, None, &self.settings)?;
        let requests = &mut self.position.requests;
        if let Some(plan) = &mut self.plan {
            let text = |place: &usize| match &row.0[*place] {
                Datum::Text(text) => text.clone(),
                Datum::Null | Datum::Unchanged => ByteString::new(),
            };
            requests.pass_row(plan, &table_id(table), table.row_key.iter().map(text).collect());
        }
        // A copy that was running when the first snapshot became necessary goes on behind that.
        let mark = self.position.snapshot.is_none().then(|| requests.mark(|| table_id(table), "r")).flatten();

        let mut event = self.event(table, read_row(&table.events, values), snapshot, mark, now);
        self.marker.mark(&mut event);
        Ok(event)
    }

    fn event(
        &self,
        table: &Table,
        change: Change,
        snapshot: &'static str,
        mark: Option<CopyMark>,
        now: Timestamp,
    ) -> SourceRecord {
        let origin = Origin::default();
        let info = SourceInfo { schema: &table.schema, table: &table.name, snapshot, origin: &origin };
        let mut event = self.writer.event(table, change, &self.position, info, now);
        add_mark(&mut event, mark);
        event
    }
}

/// The statement that copies a table from `source`, which stands behind FROM.
pub fn copy_statement(relation: &Relation, source: &str) -> String {
    let columns: Vec<_> = relation.columns.iter().map(|column| quoted(&column.name)).collect();
    format!("COPY (SELECT {} FROM {source}) TO STDOUT", columns.join(", "))
}

/// The values of a line: tabs separate them, `\N` is null, and a backslash precedes what would be misread.
pub(super) fn copied_row(line: &Bytes) -> Tuple {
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
