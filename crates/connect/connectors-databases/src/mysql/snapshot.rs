//! The core of snapshots: definitions and rows of tables in, records out.

use std::sync::Arc;

use bytestring::ByteString;
use ottla_connect_core::CopyMark;
use ottla_connect_data::SourceRecord;
use ottla_debezium::{
    Change, Requests, RowMarker, SnapshotMarks, SnapshotPlan, Timestamp, add_mark, read_row, truncate,
};

use super::definition::Definition;
use super::event::{EventWriter, SourceInfo, StructureChange};
use super::history::{self, HistoryStatement};
use super::position::Position;
use super::progress::Progress;
use super::settings::Settings;
use super::statement::TableName;
use super::structure::{Action, table_change};
use super::table::{Table, TableError};
use super::value::Kind;
use crate::databases::mysql::{Row, quoted};

/// Turns the tables of a server into records.
#[derive(Debug)]
pub struct Snapshot {
    settings: Arc<Settings>,
    writer: EventWriter,
    progress: Progress,
    /// Each row with its place among the chunks, if that is known.
    marks: SnapshotMarks<(Arc<Table>, Row, Vec<ByteString>)>,
    /// For a first snapshot that can go on after a crash.
    pub(super) plan: Option<SnapshotPlan>,
    is_requested: bool,
    marker: RowMarker,
    /// Records for the history of structures.
    pub(super) history: Vec<String>,
}

/// A table to be read.
#[derive(Debug, Clone)]
pub struct SnapshotTable {
    /// Its database and name.
    pub name: TableName,
    /// What `SHOW CREATE TABLE` says.
    pub statement: String,
    /// The same, read.
    pub definition: Definition,
}

impl SnapshotTable {
    /// The name for statements.
    pub(super) fn quoted_name(&self) -> String {
        format!("{}.{}", quoted(&self.name.0), quoted(&self.name.1))
    }
}

impl Snapshot {
    /// A snapshot as of `start`, where the log goes on.
    pub fn new(settings: Arc<Settings>, run_id: &str, start: Position) -> Self {
        let writer = EventWriter::new(Arc::clone(&settings), run_id);
        let position = Position { is_snapshot: true, ..start };
        Self::at(settings, writer, position)
    }

    fn at(settings: Arc<Settings>, writer: EventWriter, position: Position) -> Self {
        let is_requested = !position.is_snapshot;
        let marker = if is_requested { position.requests.row_marker() } else { RowMarker::NONE };
        let progress = Progress::new(position, None);
        let marks = SnapshotMarks::default();
        Self { settings, writer, progress, marks, plan: None, is_requested, marker, history: Vec::new() }
    }

    /// A snapshot that a user wants while the log waits at `position`. If it breaks off, streaming goes on there.
    pub(super) fn on_request(settings: Arc<Settings>, run_id: &str, position: Position) -> Self {
        let writer = EventWriter::new(Arc::clone(&settings), run_id);
        Self::at(settings, writer, position)
    }

    /// What is still to be read.
    pub(super) const fn requests(&self) -> &Requests {
        &self.progress.position.requests
    }

    /// The last record of a snapshot on request.
    pub(super) fn end_again(
        &mut self,
        table: &Table,
        now: Timestamp,
    ) -> Result<Option<SourceRecord>, TableError> {
        self.progress.position.requests.end_chunk(None);
        if let Some((held, mark)) = self.marks.end() {
            return self.record(held, mark, now).map(Some);
        }
        let mark = self.progress.position.requests.mark_empty(table.events.key_in_row());
        Ok(mark.map(|mark| self.event(table, truncate(), "last", Some(mark), now)))
    }

    /// The structure of all tables, as statements that would create them. `variables` sets the server's character set; `databases`
    /// has their names with the statements that create them. Without rows, the last statement ends the snapshot.
    pub fn structure(
        &mut self,
        variables: String,
        databases: &[(String, String)],
        tables: &[SnapshotTable],
        has_rows: bool,
        now: Timestamp,
    ) -> Vec<SourceRecord> {
        let mut statements = vec![("", None, variables, Vec::new())];
        let product = self.settings.product;
        for SnapshotTable { name: (database, table), .. } in tables {
            let text = format!("DROP TABLE IF EXISTS {}.{}", quoted(database), quoted(table));
            let change = table_change(Action::Drop, [database, table], None, product);
            statements.push((&**database, Some(&**table), text, vec![change]));
        }
        for (database, create) in databases {
            let name = quoted(database);
            for text in [format!("DROP DATABASE IF EXISTS {name}"), create.clone(), format!("USE {name}")] {
                statements.push((database, None, text, Vec::new()));
            }
            for SnapshotTable { name: (_, table), statement, definition } in
                tables.iter().filter(|table| table.name.0 == **database)
            {
                let change = table_change(Action::Create, [database, table], Some(definition), product);
                statements.push((database, Some(&**table), statement.clone(), vec![change]));
            }
        }
        self.progress.position.seconds = Some(now.seconds());
        if self.settings.history.is_some() {
            let record = |(database, _, text, _): &(&str, _, String, _)| {
                let statement = HistoryStatement { database: (*database).to_owned(), text: text.clone() };
                history::record(&self.settings.events.prefix, &self.progress.position, &statement, now)
            };
            self.history = statements.iter().map(record).collect();
        }
        if !self.settings.has_structure_changes {
            return Vec::new();
        }
        let last = if has_rows { usize::MAX } else { statements.len() - 1 };
        let mut records = Vec::with_capacity(statements.len());
        for (at, (database, table, text, tables)) in statements.into_iter().enumerate() {
            let info =
                SourceInfo { database, table, snapshot: if at == last { "last" } else { "true" }, time: now };
            let change = StructureChange { database: database.to_owned(), text, tables };
            records.push(self.writer.structure(change, &self.progress, info, now));
        }
        records
    }

    /// Takes a row.
    ///
    /// # Errors
    ///
    /// A value has no place in an event.
    pub fn row(
        &mut self,
        table: &Arc<Table>,
        row: Row,
        now: Timestamp,
    ) -> Result<Option<SourceRecord>, TableError> {
        self.placed_row(table, row, Vec::new(), now)
    }

    /// The same with its place among the chunks.
    pub(super) fn placed_row(
        &mut self,
        table: &Arc<Table>,
        row: Row,
        place: Vec<ByteString>,
        now: Timestamp,
    ) -> Result<Option<SourceRecord>, TableError> {
        let before = self.marks.add((Arc::clone(table), row, place));
        before.map(|(held, mark)| self.record(held, mark, now)).transpose()
    }

    /// The table has no more rows.
    pub const fn end_table(&mut self) {
        self.marks.end_table();
    }

    /// The last record, after all tables. Its offset says that the snapshot is complete.
    ///
    /// # Errors
    ///
    /// A value has no place in an event.
    pub fn end(&mut self, now: Timestamp) -> Result<Option<SourceRecord>, TableError> {
        self.progress.position.is_snapshot = false;
        let (last, requests) = (self.marks.end(), &mut self.progress.position.requests);
        if let Some(mut plan) = self.plan.take() {
            if let Some(((table, ..), _)) = &last {
                requests.pass_row(&mut plan, &table.full_name(), Vec::new());
            }
            requests.end_snapshot(&plan, self.settings.events.anew.announces);
        }
        last.map(|(held, mark)| self.record(held, mark, now)).transpose()
    }

    fn record(
        &mut self,
        (table, row, place): (Arc<Table>, Row, Vec<ByteString>),
        snapshot: &'static str,
        now: Timestamp,
    ) -> Result<SourceRecord, TableError> {
        let values = table.copied_values(&row, &self.settings)?;
        let position = &mut self.progress.position;
        position.has_copied = true;
        if let Some(plan) = &mut self.plan {
            position.requests.pass_row(plan, &table.full_name(), place);
        }
        // A copy that was running when the first snapshot became necessary goes on behind that.
        let mark = self.is_requested.then(|| position.requests.mark(|| table.full_name(), "r")).flatten();

        let mut event = self.event(&table, read_row(&table.events, values), snapshot, mark, now);
        self.marker.mark(&mut event);
        Ok(event)
    }

    fn event(
        &mut self,
        table: &Table,
        change: Change,
        snapshot: &'static str,
        mark: Option<CopyMark>,
        now: Timestamp,
    ) -> SourceRecord {
        self.progress.position.seconds = Some(now.seconds());
        let info = SourceInfo { database: &table.database, table: Some(&table.name), snapshot, time: now };
        let mut event = self.writer.event(table, change, &self.progress, info, now);
        add_mark(&mut event, mark);
        event
    }
}

/// The statement that reads a table, or what the user's own query returns of it.
pub fn select_statement(table: &SnapshotTable, settings: &Settings) -> String {
    let (database, name) = &table.name;
    let source = match settings.snapshot_queries.get(&format!("{database}.{name}")) {
        Some(query) => format!("({}) AS chosen", query.trim().trim_end_matches(';')),
        None => table.quoted_name(),
    };
    format!("SELECT {} FROM {source}", columns(table))
}

/// The columns of a table that snapshots select.
pub(super) fn columns(table: &SnapshotTable) -> String {
    let known = table.definition.columns.iter().filter(|column| Kind::of_definition(column).is_some());
    let columns: Vec<_> = known
        .map(|column| {
            let name = quoted(&column.name);
            // Servers print floats with six digits only, but all digits of doubles.
            if column.type_name.starts_with("FLOAT") { format!("{name} + 0e0") } else { name }
        })
        .collect();
    // A table of which we know no column still has rows.
    if columns.is_empty() { "1".to_owned() } else { columns.join(", ") }
}
