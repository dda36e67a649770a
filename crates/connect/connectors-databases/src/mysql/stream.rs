//! The core of streaming: events of the log in, records out.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use bytestring::ByteString;
use ottla_connect_data::{SourceOffset, SourceRecord, Value};
use ottla_debezium::window::ClosedChunk;
use ottla_debezium::{Change, Counted, RowChange, Timestamp, add_mark, add_overlap, add_skip, truncate};

use super::binlog::{DecodeError, Event, Header, LogGtid, RowImages, Rows, TableMap};
use super::cascades::Note;
use super::charset::Collations;
use super::chunk::{ChunkTable, LogPlace, handle_change};
use super::definition::Definition;
use super::effect::Effect;
use super::event::{EventWriter, SourceInfo, StructureChange};
use super::former_names::FormerNames;
use super::gtids::{GtidSet, server_of};
use super::history::{self, HistoryStatement};
use super::incremental::WaitingChunk;
use super::inventory::Inventory;
use super::position::Position;
use super::progress::Progress;
use super::settings::Settings;
use super::statement::{Statement, TableName, TableStatement};
use super::structure::{Action, table_change};
use super::table::{Table, TableError};

/// Turns the events of the log into records. It knows the tables' columns, the open transaction and the position.
#[derive(Debug)]
pub struct Stream {
    pub(super) settings: Arc<Settings>,
    pub(super) writer: EventWriter,
    collations: Collations,
    pub(super) inventory: Inventory,
    /// The tables by their numbers in the log.
    pub(super) tables: HashMap<u64, Mapped>,
    pub(super) progress: Progress,
    /// How many events of the first transaction are done, and rows of the next.
    cut: Option<(u64, u64)>,
    skips: Option<(u64, u64)>,
    /// The stored position within that transaction, until reading has come there again.
    resumed: Option<Position>,
    /// Whether some records of the last of these rows may be missing.
    is_partial: bool,
    /// Whether the source of the transaction at hand is left out.
    is_filtered: bool,
    /// Whether the position has moved without a record.
    pub(super) has_moved: bool,
    /// The end of the last transaction, as long as no record follows it or comes from it.
    unsent_commit: Option<Position>,
    /// Whether the transaction at hand has records.
    has_sent: bool,
    /// Up to where the log is read, between transactions.
    pub(super) place: LogPlace,
    /// The end of the last transaction that the log had, if there was one.
    pub(super) committed: Option<LogPlace>,
    /// The rows of a table that is read again, while they wait.
    pub(super) waiting: Option<WaitingChunk>,
    /// The rest of a chunk whose window has closed. No event is handled until it is sent.
    pub(super) sending: Option<(Arc<Table>, ClosedChunk<Vec<Value>>)>,
    /// What the shell must learn before the next event, if it follows cascades.
    pub(super) notes: Option<Vec<Note>>,
    /// The names of all tables whose changes have events, if they were just read for a signal.
    pub(super) captured: Option<Vec<String>>,
    /// Records for the history of structures, which must be written before those of the topics.
    pub(super) history: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Mapped {
    body: Bytes,
    pub(super) map: Arc<TableMap>,
    /// None if the lists leave the table out.
    table: Option<Arc<Table>>,
    /// Why it is captured and yet has no table.
    unreadable: Option<String>,
}

/// What the stream made of an event.
#[derive(Debug, PartialEq)]
pub enum Outcome {
    /// Records, often none.
    Records(Vec<SourceRecord>),
    /// The shell asks the catalogue for this table, gives the stream the answer and passes the event again.
    NeedsTable(ByteString, ByteString),
    /// The shell reads the names of all tables, calls [`Stream::learn_names`] and passes the event again.
    NeedsNames,
}

/// Why the task must stop.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StreamError {
    /// An event breaks off.
    #[error("{file} at {position}: {error}")]
    Decode {
        /// The file of the log.
        file: ByteString,
        /// Where the event begins.
        position: u64,
        /// What is wrong.
        error: DecodeError,
    },
    /// The rows of a table cannot be read.
    #[error(
        "a change of {table} in {file} at {position} cannot be read: {error}; fix the cause, then reset the \
         connector's offsets to read the tables again"
    )]
    Rows {
        /// The table.
        table: String,
        /// The file of the log.
        file: ByteString,
        /// Where the event begins.
        position: u64,
        /// What is wrong.
        error: Box<DecodeError>,
    },
    /// A table or value has no place in an event.
    #[error(transparent)]
    Table(#[from] TableError),
    /// The log does not name columns.
    #[error(
        "the binlog does not contain the column names of {0}: run SET GLOBAL binlog_row_metadata=FULL on the server (no restart is \
         required), then set snapshot.mode=when_needed and reset the connector's offsets to read the tables again"
    )]
    NoMetadata(String),
    /// A row without its table.
    #[error("the server sent rows of table {0} before its column definitions")]
    UnknownTable(u64),
    /// Events are missing in the log.
    #[error(
        "the server reports that events are missing from its binlog: set snapshot.mode=when_needed and reset the connector's offsets to \
         read the tables again"
    )]
    Incident,
}

/// What an event tells of a statement.
enum StatementEvent {
    /// With the table's name in the `source` block.
    Structure {
        change: StructureChange,
        table: Option<String>,
    },
    Truncate(TableName),
}

impl Stream {
    /// Whether the open transaction has records.
    pub(super) const fn has_unfinished_records(&self) -> bool {
        self.progress.is_in_transaction && self.has_sent
    }

    /// A stream that goes on behind `position`, where the transactions in `gtids` are done.
    pub fn new(
        settings: Arc<Settings>,
        run_id: &str,
        collations: Collations,
        position: Position,
        gtids: Option<GtidSet>,
    ) -> Self {
        let cut = Some((position.events, position.rows)).filter(|cut| *cut != (0, 0));
        let is_partial = position.is_partial;
        let mut inventory = Inventory::new(Arc::clone(&settings));
        inventory.gone = FormerNames::read(position.gone.as_deref());

        Self {
            writer: EventWriter::new(Arc::clone(&settings), run_id),
            inventory,
            settings,
            collations,
            resumed: (position.rows > 0 || position.index.is_some() && position.events > 0)
                .then(|| position.clone()),
            tables: HashMap::new(),
            progress: Progress::new(position, gtids),
            cut,
            skips: None,
            is_partial,
            is_filtered: false,
            // A snapshot without rows is over, too.
            has_moved: true,
            unsent_commit: None,
            has_sent: false,
            place: LogPlace::default(),
            committed: None,
            waiting: None,
            sending: None,
            notes: None,
            captured: None,
            history: Vec::new(),
        }
    }

    /// The position behind all events so far.
    pub const fn position(&self) -> &Position {
        &self.progress.position
    }

    /// Takes what `SHOW CREATE TABLE` said when the log ended at `read_at`; none if the table does not exist any more.
    pub(super) fn learn(&mut self, name: TableName, definition: Option<Definition>, read_at: LogPlace) {
        self.inventory.learn(name, definition, read_at, &self.place);
    }

    /// Takes the names of all tables whose changes have events, for a signal.
    pub fn learn_names(&mut self, names: Vec<String>) {
        self.captured = Some(names);
    }

    /// An offset to store although no table changed, so that a quiet connector is not left behind a purged file.
    pub fn idle(&mut self) -> Option<SourceOffset> {
        if self.progress.is_in_transaction {
            // Busy tables that are left out can fill the log, so that there is always an open transaction.
            let commit = self.unsent_commit.take()?;
            let requests = self.progress.position.requests.clone();
            return Some(Position { requests, ..commit }.write());
        }
        std::mem::take(&mut self.has_moved).then(|| self.offset())
    }

    pub(super) fn offset(&self) -> SourceOffset {
        let position = &self.progress.position;
        match &self.resumed {
            Some(resumed) => Position {
                requests: position.requests.clone(),
                index: position.index.clone(),
                ..resumed.clone()
            }
            .write(),
            None => position.write(),
        }
    }

    /// An event that says that the connector is there.
    pub fn heartbeat(&self, now: Timestamp) -> SourceRecord {
        self.writer.heartbeat(self.offset(), now)
    }

    /// Handles an event.
    ///
    /// # Errors
    ///
    /// The task must stop.
    pub fn handle(&mut self, header: &Header, event: &Event, now: Timestamp) -> Result<Outcome, StreamError> {
        if self.has_signals(event) && self.captured.is_none() {
            return Ok(Outcome::NeedsNames);
        }
        let mut outcome = self.handle_event(header, event, now)?;
        if let Outcome::Records(records) = &mut outcome {
            self.captured = None;
            self.inventory.end_event();
            self.move_to(header, event);
            self.forget_seen();
            records.extend(self.close_chunk(now));
            if !records.is_empty() {
                (self.unsent_commit, self.resumed, self.has_sent) = (None, None, true);
            }
        }
        Ok(outcome)
    }

    fn handle_event(
        &mut self,
        header: &Header,
        event: &Event,
        now: Timestamp,
    ) -> Result<Outcome, StreamError> {
        let (statement, effects) = match event {
            Event::Query { database, statement, .. } => {
                Statement::read(statement, database, self.inventory.names)
            }
            _ => (Statement::Other, Vec::new()),
        };
        if let Some((database, table)) = self.unknown_table(event, &statement)? {
            return Ok(Outcome::NeedsTable(database, table));
        }
        if let Event::Rotate { file, position } = event {
            self.progress.rotate(file.clone(), *position);
            self.tables.clear();
            self.has_moved = true;
            return Ok(Outcome::Records(Vec::new()));
        }
        if *event == Event::Format {
            self.progress.begin_file(header);
        }
        if matches!(event, Event::Heartbeat | Event::Format) {
            return Ok(Outcome::Records(Vec::new()));
        }
        self.progress.at(header);
        let mut gtid = None;
        let records = match event {
            Event::Gtid(number) => {
                gtid = Some(number);
                self.number(number, header)
            }
            Event::Query { thread, database, .. } => self.query(*thread, database, statement, &effects, now),
            Event::Statement(statement) => {
                self.progress.query = self.settings.has_queries.then(|| statement.clone());
                Vec::new()
            }
            Event::Commit | Event::Prepare => self.commit(),
            Event::Table { id, body } => {
                self.map(*id, body)?;
                Vec::new()
            }
            Event::Rows(rows) => self.rows(rows, now)?,
            Event::Incident => return Err(StreamError::Incident),
            // The shell passes the events of compressed transactions one by one.
            Event::Transaction(_)
            | Event::Other
            | Event::Rotate { .. }
            | Event::Heartbeat
            | Event::Format => Vec::new(),
        };
        self.progress.complete(header, gtid, self.settings.product);
        self.has_moved = records.is_empty();
        Ok(Outcome::Records(records))
    }

    /// A table of which the catalogue must be asked before the event can be handled.
    fn unknown_table(&self, event: &Event, statement: &Statement) -> Result<Option<TableName>, StreamError> {
        let is_wanted = |(database, table): &&TableName| self.settings.wants_table(database, table);
        let is_old = |name: &&TableName| !self.inventory.is_fresh(name);
        match statement {
            Statement::Tables(tables) => {
                let changed =
                    tables.iter().filter(|table| table.action != Action::Drop).map(|table| &table.table);
                return Ok(changed.filter(is_wanted).find(is_old).cloned());
            }
            // A unique index can become the key.
            Statement::Index(name, _) => return Ok(Some(name).filter(is_wanted).filter(is_old).cloned()),
            Statement::Truncate(name) if !self.inventory.knows(name) => {
                return Ok(Some(name).filter(is_wanted).cloned());
            }
            _ => {}
        }
        let Event::Table { id, body } = event else { return Ok(None) };
        if self.tables.get(id).is_some_and(|mapped| mapped.body == *body) {
            return Ok(None);
        }
        let map = self.decoded(TableMap::decode_names(body))?;
        let name = (map.database, map.table);
        Ok(Some(name).filter(|name| is_wanted(&name) && !self.inventory.knows(name)))
    }

    fn decoded<T>(&self, decoded: Result<T, DecodeError>) -> Result<T, StreamError> {
        decoded.map_err(|error| {
            let (file, position) = (self.progress.position.file.clone(), self.progress.start);
            StreamError::Decode { file, position, error }
        })
    }

    fn images(&self, rows: &Rows, map: &TableMap) -> Result<Vec<RowImages>, StreamError> {
        rows.rows(map, self.settings.json).map_err(|error| StreamError::Rows {
            table: format!("{}.{}", map.database, map.table),
            file: self.progress.position.file.clone(),
            position: self.progress.start,
            error: Box::new(error),
        })
    }

    fn number(&mut self, gtid: &LogGtid, header: &Header) -> Vec<SourceRecord> {
        self.progress.number(gtid, header.server);
        let source = match gtid {
            LogGtid::MySql { source, .. } => server_of(source).to_owned(),
            LogGtid::MariaDb { domain, .. } => format!("{domain}-{}", header.server),
        };
        self.is_filtered = self.settings.filters_changes && !self.settings.gtid_sources.wants(&source);
        match gtid {
            LogGtid::MariaDb { is_standalone: false, .. } => self.begin(None),
            _ => Vec::new(),
        }
    }

    fn begin(&mut self, thread: Option<u32>) -> Vec<SourceRecord> {
        let transaction = self.progress.begin();
        self.progress.thread = thread;
        // Only the first transaction can be the one that was cut.
        self.skips = self.cut.take();
        let is_known = self.progress.position.counted.transaction.as_ref() == Some(&transaction);
        if !self.settings.events.has_transactions || is_known {
            return Vec::new();
        }
        self.progress.position.counted = Counted::of(transaction);
        vec![self.writer.transaction(false, &self.progress, self.time())]
    }

    fn commit(&mut self) -> Vec<SourceRecord> {
        (self.skips, self.resumed) = (None, None);
        let has_sent = std::mem::take(&mut self.has_sent);
        let mut end = None;
        if self.progress.position.counted.transaction.is_some() {
            end = Some(self.writer.transaction(true, &self.progress, self.time()));
            self.progress.position.counted = Counted::default();
        }
        self.progress.commit();
        let position = &self.progress.position;
        self.committed = Some(LogPlace { file: position.file.clone(), position: position.position });
        self.unsent_commit = (!has_sent).then(|| position.clone());
        if let Some(record) = &mut end {
            // The stored position says that the transaction is done.
            record.source_offset = Arc::new(self.progress.position.write());
        }
        end.into_iter().collect()
    }

    fn time(&self) -> Timestamp {
        self.progress.time.unwrap_or_default()
    }

    fn query(
        &mut self,
        thread: u32,
        database: &ByteString,
        statement: Statement,
        effects: &[(TableName, Effect)],
        now: Timestamp,
    ) -> Vec<SourceRecord> {
        match statement {
            Statement::Begin => return self.begin(Some(thread)),
            Statement::Commit | Statement::Rollback => return self.commit(),
            _ => {}
        }
        // It may stand within a transaction that was cut behind it.
        let is_done = self.skips.is_some_and(|(events, _)| self.progress.position.events < events);
        for (name, effect) in effects {
            if !(is_done || self.is_filtered && *effect == Effect::Written) {
                self.inventory.handle_effect(name, effect, &self.place);
                self.spoil_chunk(name);
            }
        }
        self.take_needs();
        if let Statement::Tables(tables) = &statement {
            tables.iter().for_each(|table| self.spoil_chunk(&table.table));
        }
        let changes = if is_done { Vec::new() } else { self.structure_changes(database, statement) };
        if self.progress.is_in_transaction {
            self.progress.position.events += 1;
            let records = self.structure_records(changes, now, false);
            self.progress.position.events -= 1;
            return records;
        }
        self.structure_records(changes, now, true)
    }

    /// What events tell of a statement.
    fn structure_changes(&self, database: &ByteString, statement: Statement) -> Vec<StatementEvent> {
        let change =
            |database: &str, text| StructureChange { database: database.into(), text, tables: Vec::new() };
        match statement {
            Statement::Tables(tables) => self.table_changes(tables),
            Statement::Index(table, text) => {
                let is_wanted = self.settings.wants_table(&table.0, &table.1);
                let change = change(database, text);
                if is_wanted {
                    vec![StatementEvent::Structure { change, table: Some(String::new()) }]
                } else {
                    Vec::new()
                }
            }
            Statement::Truncate(table) => {
                let is_wanted = self.settings.wants_table(&table.0, &table.1)
                    && !self.settings.events.skipped.contains('t');
                if is_wanted { vec![StatementEvent::Truncate(table)] } else { Vec::new() }
            }
            Statement::Database(name, text) => {
                vec![StatementEvent::Structure { change: change(&name, text), table: None }]
            }
            Statement::AlterDatabase(text) => {
                vec![StatementEvent::Structure { change: change(database, text), table: Some(String::new()) }]
            }
            Statement::Begin | Statement::Commit | Statement::Rollback | Statement::Other => Vec::new(),
        }
    }

    fn table_changes(&self, tables: Vec<TableStatement>) -> Vec<StatementEvent> {
        let names = tables.iter().map(|table| &*table.table.1).collect::<Vec<_>>().join(",");
        let mut changes = Vec::new();
        for TableStatement { action, table: (database, name), text } in tables {
            let is_wanted = self.settings.wants_table(&database, &name);
            let key = (database, name);
            let definition = self.inventory.definition(&key);
            if is_wanted {
                let change =
                    table_change(action, [&key.0, &key.1], definition.as_deref(), self.settings.product);
                let change = StructureChange { database: key.0.to_string(), text, tables: vec![change] };
                changes.push(StatementEvent::Structure { change, table: Some(names.clone()) });
            }
        }
        changes
    }

    /// The last record says that the statement is done.
    fn structure_records(
        &mut self,
        changes: Vec<StatementEvent>,
        now: Timestamp,
        is_alone: bool,
    ) -> Vec<SourceRecord> {
        // Debezium tells these times in milliseconds.
        let time = Timestamp(self.time().millis() * 1000);
        let mut records = Vec::with_capacity(changes.len());
        let mut statements = Vec::new();
        for event in changes {
            let (change, table) = match event {
                StatementEvent::Structure { change, table } => (change, table),
                StatementEvent::Truncate((database, table)) => {
                    records.extend(self.truncated(&database, &table, time, now));
                    continue;
                }
            };
            if self.settings.history.is_some() {
                statements
                    .push(HistoryStatement { database: change.database.clone(), text: change.text.clone() });
            }
            if self.settings.has_structure_changes {
                let database = change.database.clone();
                let info =
                    SourceInfo { database: &database, table: table.as_deref(), snapshot: "false", time };
                self.progress.position.seconds = Some(time.seconds());
                records.push(self.writer.structure(change, &self.progress, info, now));
            }
        }
        if is_alone {
            self.progress.commit();
            if let Some(record) = records.last_mut() {
                record.source_offset = Arc::new(self.progress.position.write());
            }
        }
        let (prefix, position) = (&self.settings.events.prefix, &self.progress.position);
        let written = statements.iter().map(|statement| history::record(prefix, position, statement, now));
        self.history.extend(written);
        records
    }

    fn truncated(
        &mut self,
        database: &ByteString,
        name: &ByteString,
        time: Timestamp,
        now: Timestamp,
    ) -> Option<SourceRecord> {
        let mapped = self.tables.values().filter_map(|mapped| mapped.table.clone());
        let mut mapped = mapped.filter(|table| table.database == *database && table.name == *name);
        let table = mapped.next().unwrap_or_else(|| {
            // The table may be gone by now.
            let definition = self.inventory.definition(&(database.clone(), name.clone())).unwrap_or_default();
            Arc::new(Table::of_definition([database, name], &definition, &self.settings))
        });
        let mut records = Vec::new();
        self.emit(&table, truncate(), time, now, &mut records);
        records.pop()
    }

    /// Takes the description of a table, unless it is the same as before.
    fn map(&mut self, id: u64, body: &Bytes) -> Result<(), StreamError> {
        if self.tables.get(&id).is_some_and(|mapped| mapped.body == *body) {
            return Ok(());
        }
        let mut map = self.decoded(TableMap::decode_names(body))?;
        let definition = self.inventory.definition(&(map.database.clone(), map.table.clone()));
        let is_sequence = definition.as_ref().is_some_and(|definition| definition.is_sequence);
        let is_wanted = self.settings.wants_table(&map.database, &map.table) && !is_sequence;
        let name = format!("{}.{}", map.database, map.table);
        if is_wanted || self.settings.signals.table.as_ref() == Some(&name) {
            map = self.decoded(TableMap::decode(body, self.settings.product))?;
        }
        let (mut table, mut unreadable) = (None, None);
        if is_wanted {
            if !map.is_complete() {
                return Err(StreamError::NoMetadata(name));
            }
            match Table::of_log(&map, definition.as_deref(), &self.collations, &self.settings) {
                Err(error @ TableError::Charset { .. }) if self.settings.events.anew.is_on() => {
                    unreadable = Some(error.to_string())
                }
                made => table = Some(Arc::new(made?)),
            }
        }
        // Each change of a table gives it a new number.
        self.tables.retain(|_, old| old.map.database != map.database || old.map.table != map.table);
        self.tables.insert(id, Mapped { body: body.clone(), map: Arc::new(map), table, unreadable });
        Ok(())
    }

    fn rows(&mut self, rows: &Rows, now: Timestamp) -> Result<Vec<SourceRecord>, StreamError> {
        // A crash may have come between these rows and those of their cascades.
        let is_noted = self.note_rows(rows).is_some();
        let done = match self.skips {
            Some((events, _)) if self.progress.position.events < events => return Ok(Vec::new()),
            Some((events, rows)) if self.progress.position.events == events => rows,
            _ => 0,
        };
        let Some(mapped) = self.tables.get(&rows.table) else {
            return Err(StreamError::UnknownTable(rows.table));
        };
        let operation = match rows.kind {
            super::binlog::RowsKind::Insert => 'c',
            super::binlog::RowsKind::Update => 'u',
            super::binlog::RowsKind::Delete => 'd',
        };
        let done = usize::try_from(done).unwrap_or(usize::MAX);
        if self.captured.is_some() {
            for (_, row) in self.images(rows, &mapped.map)?.iter().skip(done) {
                self.handle_signal(row.as_deref().unwrap_or_default());
            }
        }
        let Some(mapped) = self.tables.get(&rows.table) else {
            return Err(StreamError::UnknownTable(rows.table));
        };
        let map = Arc::clone(&mapped.map);
        self.inventory.handle_rows(&map.database, &map.table);
        let table = mapped.table.clone();
        if let Some(cause) = mapped.unreadable.clone() {
            self.pass_over(&map, &cause);
        }
        if operation == 'u' || operation == 'd' && !is_noted {
            self.watch_cascades(rows, &map, table.is_some());
        }
        let is_skipped = self.settings.events.skipped.contains(operation);
        let is_read = |waiting: &WaitingChunk| {
            let (database, table) = &waiting.chunk.table.described.name;
            *database == map.database && *table == map.table
        };
        let is_read = self.waiting.as_ref().is_some_and(is_read);
        let table = table.filter(|_| !self.is_filtered && (!is_skipped || is_read));
        let Some(table) = table else { return Ok(Vec::new()) };
        let images = match self.images(rows, &map) {
            Err(StreamError::Rows { error, .. }) if self.settings.events.anew.is_on() => {
                self.pass_over(&map, &error.to_string());
                return Ok(Vec::new());
            }
            images => images?,
        };
        let time = self.time();
        let mut records = Vec::with_capacity(images.len());
        let first = done - usize::from(done > 0 && std::mem::take(&mut self.is_partial));
        for (at, (before, after)) in images.iter().enumerate().skip(first) {
            self.progress.at_row(at);
            let values = |row: &Option<Vec<_>>| {
                let current = row.as_ref().filter(|row| table.is_current(row));
                current.map(|row| table.values(row, &self.settings)).transpose()
            };
            let (before, after) = (values(before)?, values(after)?);
            let change = match (&before, &after) {
                (before, Some(after)) if before.is_some() => RowChange::Update(before.as_deref(), after),
                (_, Some(after)) => RowChange::Insert(after),
                (Some(before), None) => RowChange::Delete(before),
                (None, None) => continue,
            };
            let changes = change.changes(&table.events, &self.settings.events);
            if at < done {
                if !is_skipped {
                    self.rest(&table, changes, time, now, &mut records);
                }
                continue;
            }
            let count = records.len();
            if !is_skipped {
                for change in changes {
                    self.emit(&table, change, time, now, &mut records);
                }
            }
            if let Some(waiting) = self.waiting.as_mut().filter(|_| is_read) {
                let columns = table.shown(&map.columns).map(|column| &column.name);
                let rows = (before.as_deref(), after.as_deref());
                handle_change(&mut waiting.chunk, columns, rows, records.len() > count);
            }
        }
        self.progress.position.rows = 0;
        Ok(records)
    }

    /// Notes the rows of a table at either end of a foreign key that changes rows. None if it does not.
    fn note_rows(&mut self, rows: &Rows) -> Option<()> {
        let Mapped { map, table, .. } =
            self.tables.get(&rows.table).filter(|_| self.notes.is_some() && !self.is_filtered)?;
        let name = (map.database.clone(), map.table.clone());
        let is_child =
            self.inventory.definition(&name).is_some_and(|definition| !definition.cascades.is_empty());
        let is_parent = rows.kind == super::binlog::RowsKind::Delete && self.inventory.has_children(&name);
        let table = table.clone().filter(|_| is_child || is_parent)?;

        let cascades = rows.checks_foreign_keys;
        let values = |row: Option<Vec<_>>| {
            row.filter(|row| table.is_current(row))
                .map(|row| table.values(&row, &self.settings))
                .transpose()
                .ok()
        };
        let rows = self
            .images(rows, map)
            .ok()?
            .into_iter()
            .map(|(before, after)| Some([values(before)?, values(after)?]));
        let rows = rows.collect::<Option<_>>()?;
        self.notes.as_mut()?.push(Note::Rows {
            table,
            rows,
            cascades,
            was_empty: self.inventory.is_empty(&name),
        });
        Some(())
    }

    /// Adds the records for a row that a foreign key has changed.
    pub(super) fn emit_cascaded(
        &mut self,
        table: &ChunkTable,
        change: RowChange<'_>,
        now: Timestamp,
        records: &mut Vec<SourceRecord>,
    ) {
        for change in change.changes(&table.table.events, &self.settings.events) {
            self.emit(&table.table, change, self.time(), now, records);
        }
        if let Some(last) = records.last_mut() {
            last.source_offset = Arc::new(self.offset());
        }
        (self.unsent_commit, self.has_sent) = (None, true);

        if let Some(waiting) =
            self.waiting.as_mut().filter(|waiting| waiting.chunk.table.described.name == table.described.name)
        {
            let (RowChange::Insert(row) | RowChange::Update(_, row) | RowChange::Delete(row)) = change;
            let columns = table.described.definition.columns.iter().map(|column| &column.name);
            handle_change(&mut waiting.chunk, columns, (Some(row), None), true);
        }
    }

    /// A new copy has the changes that cannot be read, and other tables go on.
    fn pass_over(&mut self, map: &TableMap, cause: &str) {
        let name = (map.database.clone(), map.table.clone());
        self.inventory.handle_unreadable(&name, cause);
        self.spoil_chunk(&name);
        self.take_needs();
    }

    /// The log lacks the rows that foreign keys change, so their tables are copied anew.
    fn watch_cascades(&mut self, rows: &Rows, map: &TableMap, is_decoded: bool) {
        let parent = (map.database.clone(), map.table.clone());
        let is_update = rows.kind == super::binlog::RowsKind::Update;
        if !self.inventory.has_children(&parent) {
            return;
        }
        let images = (is_update && is_decoded).then(|| self.images(rows, map).ok()).flatten();
        let has_changed = |column: &str| {
            let place = map.columns.iter().position(|known| known.name.eq_ignore_ascii_case(column));
            let differs = |(images, place): (&Vec<RowImages>, usize)| {
                images.iter().any(|(before, after)| {
                    before.as_ref().map(|row| row.get(place)) != after.as_ref().map(|row| row.get(place))
                })
            };
            images.as_ref().zip(place).is_none_or(differs)
        };
        self.inventory.handle_cascades(&parent, is_update.then_some(&has_changed));
        self.take_needs();
    }

    /// The records of a row behind the first. Kafka may have them already, but a repeated one does no harm.
    fn rest(
        &mut self,
        table: &Table,
        changes: Vec<Change>,
        time: Timestamp,
        now: Timestamp,
        records: &mut Vec<SourceRecord>,
    ) {
        let mut changes = changes.into_iter();
        if let Some(first) = changes.next().filter(|first| first.operation == "d") {
            let event = self.event(table, first, time, now);
            records.extend(self.writer.tombstone(&event));
        }
        for change in changes {
            self.emit(table, change, time, now, records);
        }
    }

    fn event(&self, table: &Table, change: Change, time: Timestamp, now: Timestamp) -> SourceRecord {
        let info =
            SourceInfo { database: &table.database, table: Some(&table.name), snapshot: "false", time };
        self.writer.event(table, change, &self.progress, info, now)
    }

    fn emit(
        &mut self,
        table: &Table,
        change: Change,
        time: Timestamp,
        now: Timestamp,
        records: &mut Vec<SourceRecord>,
    ) {
        self.progress.position.seconds = Some(time.seconds());
        self.progress.position.counted.add(&table.full_name());
        let is_delete = change.operation == "d";
        let is_seen = self.is_seen(table);
        let requests = &mut self.progress.position.requests;
        let mark = (!is_seen).then(|| requests.mark(|| table.full_name(), change.operation)).flatten();
        let may_repeat = self.may_repeat_row(table, change.operation);

        let mut event = self.event(table, change, time, now);
        add_mark(&mut event, mark);
        self.progress.position.requests.add_since(&mut event, || table.full_name());
        if may_repeat {
            add_overlap(&mut event);
        }
        if is_seen {
            add_skip(&mut event);
        }
        let tombstone = if is_delete { self.writer.tombstone(&event) } else { None };
        records.push(event);
        records.extend(tombstone);
    }
}
