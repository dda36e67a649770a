//! The core of streaming: messages of the log in, records out.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use bytestring::ByteString;
use ottla_connect_data::{SourceOffset, SourceRecord, Value};
use ottla_debezium::window::ClosedChunk;
use ottla_debezium::{
    Change, Counted, RowChange, Timestamp, add_mark, add_overlap, add_skip, new_row, truncate,
};

use super::Lsn;
use super::chunk::{ChunkTuple, WaitingChunk};
use super::event::{EventWriter, MESSAGES, Origin, SourceInfo, table_id};
use super::incremental::MARK_PREFIX;
use super::pgoutput::{Datum, Message, Old, Relation, Tuple};
use super::position::{Anchor, MessageType, Position};
use super::proof::Proof;
use super::reselect::{Lacking, Selected};
use super::resume::{Progress, Resume};
use super::settings::Settings;
use super::start::{went_back, with_remedy};
use super::table::{ColumnError, Table, TableFacts};
use super::types::{Form, Oid, Types};
use super::value::message_content;
use super::visibility::RecentTransactions;

/// Turns the messages of the log into records. It knows the tables' columns, the open transaction and the position.
#[derive(Debug)]
pub struct Stream {
    pub(super) settings: Arc<Settings>,
    pub(super) writer: EventWriter,
    types: Types,
    tables: HashMap<Oid, Known>,
    /// The tables that last had each name.
    ids: HashMap<String, Oid>,
    pub(super) position: Position,
    /// The rows that Kafka has already.
    resume: Resume,
    origin: Origin,
    /// Between BEGIN and COMMIT.
    pub(super) is_in_transaction: bool,
    /// The last transactions.
    pub(super) recent: RecentTransactions,
    /// Those that an earlier task may have sent, until they are visible.
    pub(super) inherited: Option<RecentTransactions>,
    /// The rows of a table that is read again, while they wait.
    pub(super) chunk: Option<WaitingChunk>,
    /// The rest of a chunk whose window has closed. No message is handled until it is sent.
    pub(super) sending: Option<(Arc<Table>, ClosedChunk<ChunkTuple>)>,
    /// The names of all tables whose changes have events, if they were just read for a signal.
    pub(super) captured: Option<Vec<String>>,
    /// Whether the open transaction has events, or rows of skipped operations alone.
    rows: Rows,
    /// The end of the last transaction, as long as no record follows it.
    unsent_commit: Option<Lsn>,
    /// Whether the types were just read for the message at hand.
    has_new_types: bool,
    /// What the table says of the row at hand, if it was just asked.
    selected: Option<Selected>,
    /// Whether the row at hand lacks large values, and a later change has removed it.
    is_superseded: bool,
    /// The tables with a deferrable key in which the open transaction has written a new key.
    pub(super) deferred: HashSet<String>,
    /// Whether the log is the one of the stored position.
    pub(super) proof: Proof,
}

/// How streaming finds that the log went back.
pub(super) const OTHER_TRANSACTIONS: &str =
    "it contains different transactions at positions that the connector has already read";

#[derive(Debug)]
struct Known {
    relation: Relation,
    facts: TableFacts,
    /// None if the lists leave the table out.
    table: Option<Arc<Table>>,
    /// The place of each column that has an enum, with that type.
    enums: Vec<(usize, Oid)>,
}

/// What the stream made of a message.
#[derive(Debug, PartialEq)]
pub enum Outcome {
    /// Records, often none.
    Records(Vec<SourceRecord>),
    /// The shell reads what the catalogue says of this table, calls [`Stream::learn_table`] and goes on.
    NeedsTable(Relation),
    /// The shell reads all types, calls [`Stream::learn_types`] and passes the message again.
    NeedsTypes,
    /// The shell reads the names of all tables, calls [`Stream::learn_names`] and passes the message again.
    NeedsNames,
    /// The shell runs this query, calls [`Stream::learn_values`] and passes the message again.
    NeedsValues(String),
}

/// Why the task must stop.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StreamError {
    /// A value has no place in an event.
    #[error(transparent)]
    Column(#[from] ColumnError),
    /// Debezium refuses such tables, since their events would lose a value.
    #[error("{table} has column names that differ only in case: {column}; rename one of them")]
    SameColumns {
        /// The table.
        table: String,
        /// The column.
        column: ByteString,
    },
    /// A row without its table.
    #[error("the server sent a row of table {0} before its column definitions")]
    UnknownTable(Oid),
    /// The log is not the one of the stored position.
    #[error("{}", with_remedy(&went_back(OTHER_TRANSACTIONS)))]
    OtherLog,
}

impl Stream {
    /// Whether the open transaction has records.
    pub(super) fn has_unfinished_records(&self) -> bool {
        self.is_in_transaction && self.rows == Rows::Sent
    }

    /// A stream that goes on behind `position`.
    pub fn new(settings: Arc<Settings>, run_id: &str, types: Types, position: Position) -> Self {
        let resume = Resume::behind(&position);
        let writer = EventWriter::new(Arc::clone(&settings), run_id);
        Self {
            settings,
            writer,
            types,
            tables: HashMap::new(),
            ids: HashMap::new(),
            position,
            resume,
            origin: Origin::default(),
            is_in_transaction: false,
            recent: RecentTransactions::default(),
            inherited: None,
            chunk: None,
            sending: None,
            captured: None,
            rows: Rows::None,
            unsent_commit: None,
            has_new_types: false,
            selected: None,
            is_superseded: false,
            deferred: HashSet::new(),
            proof: Proof::Complete,
        }
    }

    /// The position behind all messages so far.
    pub const fn position(&self) -> &Position {
        &self.position
    }

    /// Handles a message that begins at `start`.
    ///
    /// # Errors
    ///
    /// The task must stop.
    pub fn handle(&mut self, start: Lsn, message: &Message, now: Timestamp) -> Result<Outcome, StreamError> {
        let records = match message {
            Message::Relation(relation) => return Ok(Outcome::NeedsTable(relation.clone())),
            Message::Type { .. } => Vec::new(),
            Message::Begin { final_lsn, committed, xid } => {
                self.proof.begin(Anchor { lsn: *final_lsn, committed: Some(*committed) });
                self.check_proof()?;
                self.begin(start, *final_lsn, *committed, *xid)
            }
            Message::Commit { committed, .. } => {
                self.proof.pass(start);
                self.commit(start, *committed)
            }
            Message::Origin { lsn, name } => {
                self.origin = Origin { name: Some(name.clone()), lsn: Some(*lsn) };
                Vec::new()
            }
            Message::Emitted { prefix, content, .. } if *prefix == MARK_PREFIX => {
                self.mark(start, &String::from_utf8_lossy(content), now)?
            }
            Message::Emitted { is_transactional, prefix, content, .. } => {
                let content = message_content(content, self.settings.modes.binary);
                self.emitted(start, *is_transactional, prefix, content, now)
            }
            Message::Insert { relation, new } => return self.row(start, *relation, Row::Insert(new), now),
            Message::Update { relation, old, new } => {
                return self.row(start, *relation, Row::Update(old.as_ref(), new), now);
            }
            Message::Delete { relation, old } => return self.row(start, *relation, Row::Delete(old), now),
            Message::Truncate { relations } => self.truncate(start, relations, now)?,
        };
        if !records.is_empty() {
            self.unsent_commit = None;
        }
        Ok(Outcome::Records(records))
    }

    /// Takes what the catalogue says of a table whose columns the log has told.
    ///
    /// # Errors
    ///
    /// Two columns differ in capitals only.
    pub fn learn_table(&mut self, relation: Relation, mut facts: TableFacts) -> Result<(), StreamError> {
        // The catalogue has forgotten a table that was dropped since.
        if let Some(known) = self.tables.get(&relation.id).filter(|_| facts.columns.is_empty()) {
            facts = known.facts.clone();
        }
        // The table may have other columns now.
        if let Some(waiting) =
            self.chunk.as_mut().filter(|waiting| waiting.chunk.table.relation.id == relation.id)
        {
            waiting.chunk.window.spoil();
        }
        let table = make_table(&relation, &facts, &self.types, &self.settings)?;
        let roots = relation.columns.iter().map(|column| self.types.root(column.type_id, -1).0).enumerate();
        let is_enum = |root| self.types.get(root).is_some_and(|known| matches!(known.form, Form::Enum(_)));
        let enums = roots.filter(|(_, root)| is_enum(*root)).collect();
        self.tables.insert(relation.id, Known { relation, facts, table, enums });
        Ok(())
    }

    /// The log has named this table.
    pub(super) fn learn_name(&mut self, relation: &Relation) {
        self.ids.insert(relation.full_name(), relation.id);
    }

    /// Takes the types of the database. They have changed, if a row has an unknown one.
    ///
    /// # Errors
    ///
    /// As for [`learn_table`](Self::learn_table).
    pub fn learn_types(&mut self, types: Types) -> Result<(), StreamError> {
        self.types = types;
        self.has_new_types = true;
        for (_, known) in std::mem::take(&mut self.tables) {
            self.learn_table(known.relation, known.facts)?;
        }
        Ok(())
    }

    /// Takes the names of all tables whose changes have events, for a signal.
    pub fn learn_names(&mut self, names: Vec<String>) {
        self.captured = Some(names);
    }

    /// Takes the answer to the query for the values that an update lacks.
    pub fn learn_values(&mut self, selected: Selected) {
        self.selected = Some(selected);
    }

    /// A table whose changes become events.
    pub fn table(&self, id: Oid) -> Option<Arc<Table>> {
        self.tables.get(&id)?.table.clone()
    }

    /// The log's last description of the table with this name.
    pub(super) fn relation_named(&self, name: &str) -> Option<&Relation> {
        Some(&self.tables.get(self.ids.get(name)?)?.relation)
    }

    /// Whether the catalogue's types are known well enough for this table.
    pub fn knows_types(&self, relation: &Relation) -> bool {
        relation.columns.iter().all(|column| self.types.get(column.type_id).is_some())
    }

    /// A keepalive's position covers other databases, idle tables and rows that are left out. Once all before it is handled, it can be
    /// stored and then confirmed, so that the server may delete its log.
    ///
    /// # Errors
    ///
    /// The log is not the one of the stored position.
    pub fn keepalive(&mut self, end: Lsn) -> Result<Option<SourceOffset>, StreamError> {
        self.proof.pass(end);
        self.check_proof()?;
        let passed = self.position.commit.max(self.position.anchor.map(|anchor| anchor.lsn));
        if self.is_in_transaction || passed.is_some_and(|passed| end <= passed) {
            return Ok(None);
        }
        let named = self.position.last_commit;
        self.done_until(end);
        self.unsent_commit = None;
        // Events name the last real commit, as Debezium's do.
        self.position.last_commit = named;
        self.position.message = Some(MessageType::Commit);
        Ok(Some(self.position.write()))
    }

    const fn check_proof(&self) -> Result<(), StreamError> {
        if matches!(self.proof, Proof::Failed) { Err(StreamError::OtherLog) } else { Ok(()) }
    }

    /// The end of the last transaction, if no record came since: those of the transaction itself lie before its end. Busy tables that are left out can fill the log, so
    /// that no keepalive is found between two transactions.
    pub fn unsent_commit(&mut self) -> Option<SourceOffset> {
        let end = self.unsent_commit.take();
        let (message, position) = (Some(MessageType::Commit), self.position.clone());
        end?;
        Some(Position { lsn: end, completed: end, commit: end, message, rows: 0, ..position }.write())
    }

    /// An event that says that the connector is there.
    pub fn heartbeat(&self, now: Timestamp) -> SourceRecord {
        self.writer.heartbeat(&self.position, now)
    }

    fn begin(&mut self, start: Lsn, final_lsn: Lsn, committed: Timestamp, xid: u32) -> Vec<SourceRecord> {
        self.is_in_transaction = true;
        self.rows = Rows::None;
        self.origin = Origin::default();
        self.recent.add(xid);
        self.deferred.clear();
        self.forget_seen(final_lsn);
        if self.resume.begin(final_lsn, xid.into()) {
            return Vec::new();
        }
        self.position.anchor = Some(Anchor { lsn: final_lsn, committed: Some(committed) });
        if self.resume.is_cut() {
            // The stored position counts until a new row comes.
            self.position.time = Some(committed);
        } else {
            self.at(start, Some(xid.into()), Some(committed), MessageType::Begin);
        }
        let transaction = ByteString::from(xid.to_string());
        let is_known = self.position.counted.transaction.as_ref() == Some(&transaction);
        if !self.settings.events.has_transactions || is_known {
            return Vec::new();
        }
        self.position.counted = Counted::of(transaction);
        vec![self.writer.transaction(false, &self.position, committed)]
    }

    fn commit(&mut self, start: Lsn, committed: Timestamp) -> Vec<SourceRecord> {
        self.is_in_transaction = false;
        if self.resume.end() {
            return Vec::new();
        }
        self.position.message = Some(MessageType::Commit);
        self.position.time = Some(committed);
        let named = self.position.last_commit;
        self.done_until(start);
        if self.rows == Rows::Skipped {
            // Debezium's events do not name such a commit as the last one.
            self.position.last_commit = named;
        }
        let mut records = Vec::new();
        if self.position.counted.transaction.is_some() {
            records.push(self.writer.transaction(true, &self.position, committed));
            self.position.counted = Counted::default();
            // The stored position says that the transaction is done.
            if let Some(record) = records.last_mut() {
                record.source_offset = Arc::new(self.position.write());
            }
        }
        records
    }

    fn emitted(
        &mut self,
        start: Lsn,
        is_transactional: bool,
        prefix: &ByteString,
        content: Value,
        now: Timestamp,
    ) -> Vec<SourceRecord> {
        let is_done = if is_transactional {
            self.resume.skips(start)
        } else {
            self.position.commit.is_some_and(|commit| start <= commit)
        };
        if is_done {
            return Vec::new();
        }
        let transaction = self.position.transaction.filter(|_| is_transactional);
        if is_transactional {
            // The row behind it can have the same position.
            self.count_row(start);
        }
        self.at(start, transaction, None, MessageType::Message);
        self.rows = Rows::Sent;
        if !is_transactional {
            self.done_until(start);
        }
        if !self.settings.wanted.prefixes.wants(prefix) {
            return Vec::new();
        }
        self.position.counted.add(MESSAGES);
        let info = SourceInfo { schema: "", table: "", snapshot: "false", origin: &self.origin };
        vec![self.writer.message(prefix, content, &self.position, info, now)]
    }

    fn row(
        &mut self,
        start: Lsn,
        relation: Oid,
        row: Row<'_>,
        now: Timestamp,
    ) -> Result<Outcome, StreamError> {
        let known = self.tables.get(&relation).ok_or(StreamError::UnknownTable(relation))?;
        if !self.has_new_types && row.after().is_some_and(|new| known.has_new_label(new, &self.types)) {
            return Ok(Outcome::NeedsTypes);
        }
        self.has_new_types = false;
        self.allow_nulls(relation, row)?;
        let known = self.tables.get(&relation).ok_or(StreamError::UnknownTable(relation))?;
        let filled;
        self.is_superseded = false;
        let (mut row, mut table) = (row, known.table.clone());
        if let (Row::Update(old, new), Some(events)) = (row, &known.table)
            && !self.resume.is_done()
            && !self.settings.events.skipped.contains('u')
            && let Some(lacking) = Lacking::of(&known.relation, events, (row.before(), new), &self.settings)
        {
            let selected = self.selected.take();
            if let Some(statement) = lacking.statement().filter(|_| selected.is_none()) {
                return Ok(Outcome::NeedsValues(statement));
            }
            match (lacking.leaves_out(selected.as_ref(), &self.settings), old) {
                (true, Some(old)) if lacking.has_new_key => row = Row::Delete(old),
                (true, _) => table = None,
                (false, _) => {
                    self.is_superseded =
                        selected == Some(Selected::Gone) && self.settings.events.anew.is_on();
                    filled = lacking.filled(selected, &self.settings);
                    row = Row::Update(old, &filled);
                }
            }
        }
        let signal = if let Row::Insert(new) = row { self.signal(&known.relation, new) } else { None };
        if signal.is_some() && self.captured.is_none() {
            return Ok(Outcome::NeedsNames);
        }
        let (message, operation) = match row {
            Row::Insert(_) => (MessageType::Insert, 'c'),
            Row::Update(..) => (MessageType::Update, 'u'),
            Row::Delete(_) => (MessageType::Delete, 'd'),
        };
        let is_skipped = self.settings.events.skipped.contains(operation);
        match (self.resume.row(start), &table) {
            (Progress::New, _) => {}
            (Progress::Begun, Some(table)) if !is_skipped => {
                return self.rest(table, row, now).map(Outcome::Records);
            }
            _ => return Ok(Outcome::Records(Vec::new())),
        }
        self.count_row(start);
        self.at(start, self.position.transaction, None, message);
        let mut records = match signal {
            Some(signal) => self.handle_signal(&signal, now)?,
            None => Vec::new(),
        };
        let count = records.len();
        if is_skipped {
            self.skip();
        } else if let Some(table) = table {
            self.change(&table, row, now, &mut records)?;
        }
        if !records.is_empty() {
            self.unsent_commit = None;
        }
        if let Some(waiting) =
            self.chunk.as_mut().filter(|waiting| waiting.chunk.table.relation.id == relation)
            && let Some(known) = self.tables.get(&relation)
        {
            let is_sent = records.len() > count;
            waiting.handle_change(&known.relation.columns, (row.old(), row.after()), is_sent);
        }
        Ok(Outcome::Records(records))
    }

    /// The catalogue is newer than the row, whose nulls must not become defaults.
    fn allow_nulls(&mut self, relation: Oid, row: Row<'_>) -> Result<(), StreamError> {
        let (Some(Known { relation, facts, table: Some(table), .. }), Some(new)) =
            (self.tables.get(&relation), row.after())
        else {
            return Ok(());
        };
        let nulls: Vec<_> = table.unexpected_nulls(new).collect();
        if nulls.is_empty() {
            return Ok(());
        }
        let mut facts = facts.clone();
        facts.columns.iter_mut().for_each(|column| column.is_nullable |= nulls.contains(&&column.name));
        self.learn_table(relation.clone(), facts)
    }

    fn skip(&mut self) {
        if self.rows == Rows::None {
            self.rows = Rows::Skipped;
        }
    }

    fn change(
        &mut self,
        table: &Table,
        row: Row<'_>,
        now: Timestamp,
        records: &mut Vec<SourceRecord>,
    ) -> Result<(), StreamError> {
        for change in self.changes(table, row)? {
            self.emit(table, change, now, records);
        }
        Ok(())
    }

    /// The records of a row behind the first. Kafka may have them already, but a repeated one does no harm.
    fn rest(
        &mut self,
        table: &Table,
        row: Row<'_>,
        now: Timestamp,
    ) -> Result<Vec<SourceRecord>, StreamError> {
        let mut changes = self.changes(table, row)?.into_iter();
        let mut records = Vec::new();
        if let Some(first) = changes.next().filter(|first| first.operation == "d") {
            let event = self.event(table, first, now);
            records.extend(self.writer.tombstone(&event));
        }
        for change in changes {
            self.emit(table, change, now, &mut records);
        }
        Ok(records)
    }

    fn changes(&self, table: &Table, row: Row<'_>) -> Result<Vec<Change>, StreamError> {
        let settings = &self.settings;
        let (old, new) = (row.before(), row.after());
        if !table.has_logged_key && matches!(row.old(), Some(Old::Key(_))) {
            let name = table_id(table);
            let text = format!(
                "{name}: a delete was sent without its row's key, since the replica identity does not include it: set the replica identity \
                 to FULL, empty the target tables, and run ottla connector snapshot {} {name}",
                settings.connector
            );
            settings.warnings.incident(format!("unlogged-key:{name}"), text);
        }

        let operation = if matches!(row, Row::Insert(_)) { "c" } else { "u" };
        if let (None, Some(new)) = (old, new)
            && !settings.events.skipped.contains(operation)
            && let Some(change) = table.packed(new.texts(), settings)
        {
            return Ok(vec![Change { operation, ..change }]);
        }

        let before = old.map(|old| table.values(old, None, settings)).transpose()?;
        let after = new.map(|new| table.values(new, old, settings)).transpose()?;
        let after = match (&before, after) {
            (None, Some(after)) => {
                return Ok(Vec::from_iter(new_row(operation, &table.events, after, &settings.events)));
            }
            (_, after) => after,
        };

        let (before, after) = (before.as_deref(), after.as_deref());
        let change = match row {
            Row::Insert(_) => RowChange::Insert(after.unwrap_or_default()),
            Row::Update(..) => RowChange::Update(before, after.unwrap_or_default()),
            Row::Delete(_) => RowChange::Delete(before.unwrap_or_default()),
        };
        Ok(change.changes(&table.events, &settings.events))
    }

    fn emit(&mut self, table: &Table, change: Change, now: Timestamp, records: &mut Vec<SourceRecord>) {
        self.rows = Rows::Sent;
        if self.position.counted.transaction.is_some() {
            self.position.counted.add(&table_id(table));
        }
        let is_delete = change.operation == "d";
        let is_skipped = self.is_superseded && matches!(change.operation, "c" | "u") || self.is_seen(table);
        let mut mark = None;
        if !is_skipped {
            if table.has_deferrable_key && self.settings.events.anew.is_on() {
                self.watch_deferred_key(table, change.operation);
            }
            mark = self.position.requests.mark(|| table_id(table), change.operation);
        }
        let may_repeat = self.may_repeat_row(table, change.operation);

        let mut event = self.event(table, change, now);
        add_mark(&mut event, mark);
        self.position.requests.add_since(&mut event, || table_id(table));
        if may_repeat {
            add_overlap(&mut event);
        }
        if is_skipped {
            add_skip(&mut event);
        }
        let tombstone = if is_delete { self.writer.tombstone(&event) } else { None };
        records.push(event);
        records.extend(tombstone);
    }

    fn event(&self, table: &Table, change: Change, now: Timestamp) -> SourceRecord {
        let info =
            SourceInfo { schema: &table.schema, table: &table.name, snapshot: "false", origin: &self.origin };
        self.writer.event(table, change, &self.position, info, now)
    }

    fn truncate(
        &mut self,
        start: Lsn,
        relations: &[Oid],
        now: Timestamp,
    ) -> Result<Vec<SourceRecord>, StreamError> {
        let mut records = Vec::new();
        if let Some(WaitingChunk { chunk, .. }) = &mut self.chunk
            && relations.contains(&chunk.table.relation.id)
        {
            chunk.window.leave_out_all();
        }
        let skipped = &self.settings.events.skipped;
        if skipped.contains('t') {
            let known =
                relations.iter().filter_map(|id| self.tables.get(id)).filter(|known| known.table.is_some());
            for Known { relation, .. } in known.filter(|_| !self.resume.is_done()) {
                let table = relation.full_name();
                let text = format!(
                    "{table} was emptied by TRUNCATE, which skipped.operations skips, so the topic and the target tables keep the old rows: \
                     empty the target tables, run ottla connector snapshot {} {table}, and set skipped.operations=none",
                    self.settings.connector
                );
                self.settings.warnings.incident(format!("truncate:{table}"), text);
            }
            // Debezium names the commits of skipped truncates, but only if no other operation is skipped.
            if skipped != "t" {
                self.skip();
            }
            return Ok(records);
        }
        for relation in relations {
            let known = self.tables.get(relation).ok_or(StreamError::UnknownTable(*relation))?;
            let table = known.table.clone();
            if self.resume.skips(start) {
                continue;
            }
            self.count_row(start);
            self.at(start, self.position.transaction, None, MessageType::Truncate);
            if let Some(table) = table {
                self.emit(&table, truncate(), now, &mut records);
            }
        }
        Ok(records)
    }

    /// Moves to a message. A message without a time keeps that of the one before.
    pub(super) fn at(
        &mut self,
        lsn: Lsn,
        transaction: Option<i64>,
        time: Option<Timestamp>,
        message: MessageType,
    ) {
        self.position.lsn = Some(lsn);
        self.position.transaction = transaction;
        self.position.time = time.or(self.position.time);
        self.position.message = Some(message);
        if !matches!(message, MessageType::Begin) {
            self.position.completed = Some(lsn);
        }
    }

    /// All before this position is handled.
    pub(super) fn done_until(&mut self, lsn: Lsn) {
        self.position.lsn = Some(lsn);
        self.position.completed = Some(lsn);
        self.position.commit = Some(lsn);
        self.position.last_commit = Some(lsn);
        self.position.rows = 0;
        self.unsent_commit = Some(lsn);
    }

    /// Counts rows at one position: a COPY writes many there.
    fn count_row(&mut self, lsn: Lsn) {
        let is_same = self.position.rows > 0 && self.position.lsn == Some(lsn);
        self.position.rows = if is_same { self.position.rows + 1 } else { 1 };
    }
}

/// A table with these columns; none if the lists leave it out.
pub(super) fn make_table(
    relation: &Relation,
    facts: &TableFacts,
    types: &Types,
    settings: &Settings,
) -> Result<Option<Arc<Table>>, StreamError> {
    if !settings.wants_table(&relation.schema, &relation.name) {
        return Ok(None);
    }
    let mut names: Vec<_> = relation.columns.iter().map(|column| column.name.to_lowercase()).collect();
    names.sort_unstable();
    if let Some([column, _]) = names.windows(2).find(|pair| pair[0] == pair[1]) {
        return Err(StreamError::SameColumns { table: relation.full_name(), column: column.as_str().into() });
    }
    Ok(Some(Arc::new(Table::new(relation, facts, types, settings))))
}

/// What became of the rows of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rows {
    None,
    /// All belong to `skipped.operations`.
    Skipped,
    /// Some have events.
    Sent,
}

/// A change of a row as the log has it.
#[derive(Debug, Clone, Copy)]
enum Row<'a> {
    Insert(&'a Tuple),
    Update(Option<&'a Old>, &'a Tuple),
    Delete(&'a Old),
}

impl<'a> Row<'a> {
    const fn old(self) -> Option<&'a Old> {
        match self {
            Self::Insert(_) => None,
            Self::Update(old, _) => old,
            Self::Delete(old) => Some(old),
        }
    }

    fn before(self) -> Option<&'a Tuple> {
        self.old().map(Old::tuple)
    }

    const fn after(self) -> Option<&'a Tuple> {
        match self {
            Self::Insert(new) | Self::Update(_, new) => Some(new),
            Self::Delete(_) => None,
        }
    }
}

impl Known {
    /// Whether an enum has grown since its type was read.
    fn has_new_label(&self, row: &Tuple, types: &Types) -> bool {
        let is_new = |(place, root): &(usize, Oid)| match (
            types.get(*root).map(|known| &known.form),
            row.0.get(*place),
        ) {
            (Some(Form::Enum(labels)), Some(Datum::Text(text))) => !labels.contains(text),
            _ => false,
        };
        self.table.is_some() && self.enums.iter().any(is_new)
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::json::{JsonConverter, JsonOptions};
    use ottla_debezium::signal::RawSignal;
    use ottla_debezium::window::OpenChunk;

    use super::super::chunk::ChunkTable;
    use super::super::pgoutput::{Identity, RelationColumn};
    use super::super::settings::test_settings;
    use super::super::table::ColumnFacts;
    use super::super::types::PgType;
    use super::*;

    const ORDERS: Oid = Oid(100);

    fn types() -> Types {
        let base = |id, name: &'static str| (Oid(id), PgType { name: name.into(), form: Form::Base });
        [base(23, "int4"), base(25, "text")].into_iter().collect()
    }

    /// `orders (id int primary key, note text)`
    fn relation() -> Relation {
        let column = |name: &'static str, type_id| RelationColumn {
            is_identity: name == "id",
            name: name.into(),
            type_id: Oid(type_id),
            type_modifier: -1,
        };
        Relation {
            id: ORDERS,
            schema: "public".into(),
            name: "orders".into(),
            identity: Identity::Default,
            columns: vec![column("id", 23), column("note", 25)],
        }
    }

    fn facts() -> TableFacts {
        let id = ColumnFacts { name: "id".into(), ..ColumnFacts::default() };
        TableFacts { columns: vec![id], key: vec!["id".into()], ..TableFacts::default() }
    }

    fn stream(more: &[(&str, &str)], position: Position) -> Stream {
        let mut stream = Stream::new(Arc::new(test_settings(more)), "run", types(), position);
        stream.learn_table(relation(), facts()).unwrap();
        stream
    }

    fn tuple(id: &'static str, note: Datum) -> Tuple {
        Tuple(vec![Datum::Text(id.into()), note])
    }

    fn insert(id: &'static str) -> Message {
        Message::Insert { relation: ORDERS, new: tuple(id, Datum::Null) }
    }

    fn begin(final_lsn: u64, xid: u32) -> Message {
        Message::Begin { final_lsn: Lsn(final_lsn), committed: Timestamp(5_000), xid }
    }

    fn commit(lsn: u64) -> Message {
        Message::Commit { lsn: Lsn(lsn), end_lsn: Lsn(lsn + 1), committed: Timestamp(5_000) }
    }

    /// Each record as operation, key and old keys of its headers.
    fn handle(stream: &mut Stream, messages: &[(u64, Message)]) -> Vec<String> {
        let mut seen = Vec::new();
        for (start, message) in messages {
            let Outcome::Records(records) = stream.handle(Lsn(*start), message, Timestamp(9)).unwrap() else {
                panic!("needs the catalogue");
            };
            for SourceRecord { record, .. } in records {
                let field =
                    |value: &Value, name: &str| value.as_struct().and_then(|row| row.get(name).cloned());
                let id = field(&record.key.value, "id").and_then(|id| id.as_i64()).unwrap_or_default();
                let operation = field(&record.value.value, "op").unwrap_or_else(|| "tombstone".into());
                seen.push(format!("{} {id}", operation.as_str().unwrap_or_default()));
            }
        }
        seen
    }

    #[test]
    fn changed_key_ends_one_record_and_begins_another() {
        let mut stream = stream(&[], Position::default());
        let old = Some(Old::Key(tuple("1", Datum::Null)));
        let update = Message::Update { relation: ORDERS, old, new: tuple("2", Datum::Unchanged) };
        let seen = handle(&mut stream, &[(10, begin(20, 7)), (10, update), (21, commit(20))]);
        assert_eq!(seen, ["d 1", "tombstone 1", "c 2"]);
    }

    #[test]
    fn changed_key_has_no_delete_if_deletes_are_skipped() {
        let mut stream = stream(&[("skipped.operations", "d")], Position::default());
        let old = Some(Old::Key(tuple("1", Datum::Null)));
        let update = Message::Update { relation: ORDERS, old, new: tuple("2", Datum::Unchanged) };
        assert_eq!(handle(&mut stream, &[(10, begin(20, 7)), (10, update), (21, commit(20))]), ["c 2"]);
    }

    #[test]
    fn last_commit_is_not_that_of_skipped_rows() {
        let mut stream = stream(&[("skipped.operations", "d")], Position::default());
        let delete = Message::Delete { relation: ORDERS, old: Old::Key(tuple("1", Datum::Null)) };
        handle(&mut stream, &[(10, begin(20, 7)), (10, insert("1")), (21, commit(20))]);
        handle(&mut stream, &[(30, begin(40, 8)), (30, delete), (41, commit(40))]);
        assert_eq!((stream.position().last_commit, stream.position().commit), (Some(Lsn(21)), Some(Lsn(41))));
    }

    #[test]
    fn last_commit_may_be_that_of_skipped_truncates() {
        let truncate = Message::Truncate { relations: vec![ORDERS] };
        for (skipped, expected) in [("t", Lsn(41)), ("u,t", Lsn(21))] {
            let mut stream = stream(&[("skipped.operations", skipped)], Position::default());
            handle(&mut stream, &[(10, begin(20, 7)), (10, insert("1")), (21, commit(20))]);
            handle(&mut stream, &[(30, begin(40, 8)), (30, truncate.clone()), (41, commit(40))]);
            assert_eq!(stream.position().last_commit, Some(expected), "{skipped}");
        }
    }

    #[test]
    fn emitted_messages_fit_their_schema_in_each_binary_mode() {
        for (mode, expected) in [("bytes", r#""content":"/w==""#), ("hex", r#""content":"ff""#)] {
            let mut stream = stream(&[("binary.handling.mode", mode)], Position::default());
            let content = bytes::Bytes::from_static(b"\xFF");
            let message =
                Message::Emitted { is_transactional: false, lsn: Lsn(10), prefix: "p".into(), content };
            let Outcome::Records(records) = stream.handle(Lsn(10), &message, Timestamp(9)).unwrap() else {
                panic!("needs the catalogue");
            };
            let value = &records[0].record.value;
            let mut converter = JsonConverter::new(JsonOptions::default()).unwrap();
            let written = converter.write(value.schema.as_ref(), &value.value).unwrap().unwrap();
            assert!(String::from_utf8_lossy(&written).contains(expected), "{written:?}");
        }
    }

    #[test]
    fn finished_transactions_are_left_out() {
        let position = Position { commit: Some(Lsn(21)), ..Position::default() };
        let mut stream = stream(&[], position);
        let done = [(10, begin(20, 7)), (10, insert("1")), (21, commit(20))];
        assert_eq!(handle(&mut stream, &done), [""; 0]);
        // Its commit begins where the one before ended.
        let next = [(21, begin(21, 8)), (21, insert("2")), (22, commit(21))];
        assert_eq!(handle(&mut stream, &next), ["c 2"]);
    }

    #[test]
    fn cut_transaction_goes_on_behind_the_last_row() {
        let transaction = [
            (10, begin(20, 7)),
            (10, insert("1")),
            (12, insert("2")),
            (12, insert("3")),
            (12, insert("4")),
            (21, commit(20)),
        ];
        let mut first = stream(&[], Position::default());
        assert_eq!(handle(&mut first, &transaction[..4]), ["c 1", "c 2", "c 3"]);
        let stored = Position::read(&first.position().write());
        assert_eq!((stored.lsn, stored.rows), (Some(Lsn(12)), 2));
        let expected = stored.write();
        let mut second = stream(&[], stored);
        assert_eq!(handle(&mut second, &transaction[..2]), [""; 0]);
        assert_eq!(second.position().write(), expected, "a heartbeat may store it");
        assert_eq!(handle(&mut second, &transaction[2..5]), ["c 4"]);
        assert_eq!((second.position().lsn, second.position().rows), (Some(Lsn(12)), 3));
        assert_eq!(handle(&mut second, &transaction[5..]), [""; 0]);
    }

    #[test]
    fn rest_of_a_change_follows_the_record_at_which_debezium_stopped() {
        let old = Some(Old::Key(tuple("1", Datum::Null)));
        let update = Message::Update { relation: ORDERS, old, new: tuple("2", Datum::Null) };
        let transaction = [(10, begin(20, 7)), (10, insert("1")), (12, update), (21, commit(20))];
        let mut first = stream(&[], Position::default());
        handle(&mut first, &transaction[..3]);
        let ours = first.position().clone();
        let system = Some("7".into());
        for (system, expected) in [(None, &["tombstone 1", "c 2"][..]), (system, &[])] {
            let stored = Position::read(&Position { system, ..ours.clone() }.write());
            assert_eq!(handle(&mut stream(&[], stored), &transaction), expected);
        }
    }

    #[test]
    fn keepalive_moves_the_position_between_transactions_only() {
        let mut stream = stream(&[], Position::default());
        handle(&mut stream, &[(10, begin(20, 7)), (10, insert("1"))]);
        assert_eq!(stream.keepalive(Lsn(50)), Ok(None));
        handle(&mut stream, &[(21, commit(20))]);
        let offset = stream.keepalive(Lsn(50)).unwrap().unwrap();
        assert_eq!(offset.get("lsn_commit"), Some(&Value::Int64(50)));
        assert_eq!(stream.keepalive(Lsn(50)), Ok(None));
    }

    #[test]
    fn transactions_without_records_move_the_position_within_the_next() {
        let mut stream = stream(&[("table.exclude.list", "public.busy")], Position::default());
        let busy = Oid(102);
        stream.learn_table(Relation { id: busy, name: "busy".into(), ..relation() }, facts()).unwrap();
        let row = || Message::Insert { relation: busy, new: tuple("1", Datum::Null) };
        handle(
            &mut stream,
            &[(10, begin(20, 7)), (10, row()), (21, commit(20)), (30, begin(40, 8)), (30, row())],
        );
        let stored = Position::read(&stream.unsent_commit().unwrap());
        assert_eq!(
            (stored.commit, stored.lsn, stored.message),
            (Some(Lsn(21)), Some(Lsn(21)), Some(MessageType::Commit))
        );
        assert_eq!(stream.unsent_commit(), None);
        // Kafka has this row, so no earlier position may be stored.
        handle(&mut stream, &[(41, commit(40)), (50, begin(60, 9)), (50, insert("1"))]);
        assert_eq!(stream.unsent_commit(), None);
        handle(&mut stream, &[(61, commit(60)), (70, begin(80, 10))]);
        assert_eq!(Position::read(&stream.unsent_commit().unwrap()).commit, Some(Lsn(61)));
    }

    #[test]
    fn excluded_tables_and_operations_make_no_events() {
        let rows = [(10, begin(20, 7)), (10, insert("1")), (21, commit(20))];
        let mut excluded = stream(&[("table.exclude.list", "public.orders")], Position::default());
        assert_eq!(handle(&mut excluded, &rows), [""; 0]);
        let mut skipping = stream(&[("skipped.operations", "c")], Position::default());
        assert_eq!(handle(&mut skipping, &rows), [""; 0]);
    }

    #[test]
    fn columns_that_differ_in_capitals_stop_the_task() {
        let mut stream = stream(&[], Position::default());
        let mut relation = relation();
        relation.columns[1].name = "ID".into();
        let error = stream.learn_table(relation, facts()).unwrap_err().to_string();
        assert_eq!(error, "public.orders has column names that differ only in case: id; rename one of them");
    }

    /// A stream with a signal table, and two rows of another table that wait for the mark `m`.
    fn waiting() -> Stream {
        let mut stream = stream(&[("signal.data.collection", "public.signals")], Position::default());
        let mut signals = Relation { id: SIGNALS, name: "signals".into(), ..relation() };
        signals.columns[0].type_id = Oid(25);
        stream.learn_table(signals, TableFacts::default()).unwrap();
        let data = r#"{"data-collections": ["public.orders"]}"#.to_owned();
        let signal = RawSignal { id: "1".into(), kind: "execute-snapshot".into(), data };
        stream.position.requests.handle(&signal, &["public.orders".to_owned()], &stream.settings.events);
        stream.position.requests.begin_table(vec!["2".into()]);
        let table = ChunkTable::new(relation(), stream.table(ORDERS).unwrap(), String::new(), &["id".into()])
            .unwrap();
        let rows = ["1", "2"].map(|id| table.row(crate::databases::postgres::DataRow::of(&[Some(id), None])));
        let chunk = OpenChunk::new(Arc::new(table), &stream.position.requests, rows.into(), true);
        stream.chunk = Some(WaitingChunk { mark: "m".into(), chunk });
        stream
    }

    const SIGNALS: Oid = Oid(101);

    #[test]
    fn chunk_is_sent_at_its_message() {
        let mut stream = waiting();
        let mark = |lsn, content: &'static str| Message::Emitted {
            is_transactional: false,
            lsn: Lsn(lsn),
            prefix: MARK_PREFIX.into(),
            content: content.as_bytes().into(),
        };
        handle(&mut stream, &[(10, begin(20, 7)), (10, insert("1")), (21, commit(20))]);
        assert_eq!(handle(&mut stream, &[(30, mark(30, "other"))]), [""; 0]);
        assert_eq!(handle(&mut stream, &[(40, mark(40, "m"))]), ["r 2"]);
        assert_eq!(stream.due(), None);
    }

    #[test]
    fn chunk_is_sent_at_its_signal() {
        let mut stream = waiting();
        stream.learn_names(Vec::new());
        let mark = tuple("m", Datum::Text("snapshot-window-close".into()));
        let mark = Message::Insert { relation: SIGNALS, new: mark };
        let seen = handle(&mut stream, &[(10, begin(20, 7)), (10, mark), (21, commit(20))]);
        assert_eq!(seen, ["r 1", "r 2", "c 0"]);
    }

    /// The key and the new row of the last record that a message makes.
    fn last(stream: &mut Stream, message: &Message) -> (Vec<Value>, Vec<Value>) {
        let Outcome::Records(mut records) = stream.handle(Lsn(1), message, Timestamp(9)).unwrap() else {
            panic!("needs the catalogue");
        };
        let record = records.pop().unwrap().record;
        let values = |value: Option<&Value>| {
            value.and_then(Value::as_struct).map(|row| row.values().to_vec()).unwrap_or_default()
        };
        (
            values(Some(&record.key.value)),
            values(record.value.value.as_struct().and_then(|event| event.get("after"))),
        )
    }

    #[test]
    fn key_is_the_replica_identity_of_its_time() {
        let mut stream = stream(&[], Position::default());
        let mut indexed = Relation { identity: Identity::Index, ..relation() };
        indexed.columns.iter_mut().for_each(|column| column.is_identity = !column.is_identity);
        stream.learn_table(indexed, facts()).unwrap();
        let old = Old::Key(Tuple(vec![Datum::Null, Datum::Text("b".into())]));
        assert_eq!(last(&mut stream, &Message::Delete { relation: ORDERS, old }).0, ["b".into()]);
        stream.learn_table(relation(), TableFacts { key: vec!["renamed".into()], ..facts() }).unwrap();
        assert_eq!(last(&mut stream, &insert("5")).0, [5.into()]);
    }

    #[test]
    fn null_stays_in_a_column_that_forbids_it_by_now() {
        let mut stream = stream(&[], Position::default());
        let mut facts = facts();
        facts.columns.push(ColumnFacts { name: "note".into(), ..ColumnFacts::default() });
        stream.learn_table(relation(), facts).unwrap();
        assert_eq!(last(&mut stream, &insert("5")).1, [5.into(), Value::Null]);
    }

    #[test]
    fn large_value_of_a_new_key_is_selected_or_named() {
        let old = Some(Old::Key(tuple("1", Datum::Null)));
        let update = Message::Update { relation: ORDERS, old, new: tuple("2", Datum::Unchanged) };
        let mut consistent = stream(&[("ottla.events", "consistent")], Position::default());
        let query =
            r#"SELECT "note" FROM "public"."orders" WHERE "id" = '2' ORDER BY tableoid <> 100 LIMIT 1"#;
        assert_eq!(
            consistent.handle(Lsn(1), &update, Timestamp(9)),
            Ok(Outcome::NeedsValues(query.to_owned()))
        );
        consistent.learn_values(Selected::Values(vec![Some("long".into())]));
        assert_eq!(last(&mut consistent, &update).1, [2.into(), "long".into()]);
        assert_eq!(consistent.settings.warnings.texts(), [""; 0]);
        let mut plain = stream(&[], Position::default());
        last(&mut plain, &update);
        assert!(plain.settings.warnings.texts()[0].starts_with("public.orders.note: "));
    }

    #[test]
    fn large_value_without_placeholder_is_selected_or_named() {
        let mut stream = stream(&[], Position::default());
        let mut relation = relation();
        relation.columns[1].type_id = Oid(1700);
        stream.learn_table(relation, facts()).unwrap();
        let update = Message::Update { relation: ORDERS, old: None, new: tuple("2", Datum::Unchanged) };
        assert!(matches!(stream.handle(Lsn(1), &update, Timestamp(9)), Ok(Outcome::NeedsValues(_))));
        stream.learn_values(Selected::Gone);
        last(&mut stream, &update);
        assert!(
            stream.settings.warnings.texts()[0].starts_with("public.orders.note: an event contains null")
        );
    }

    #[test]
    fn update_of_a_row_that_is_gone_has_no_null() {
        let mut stream = stream(&[("ottla.events", "consistent")], Position::default());
        let mut relation = relation();
        relation.columns[1].type_id = Oid(1700);
        stream.learn_table(relation, facts()).unwrap();
        for (old, expected) in
            [(None, &[][..]), (Some(Old::Key(tuple("1", Datum::Null))), &["d 1", "tombstone 1"])]
        {
            stream.learn_values(Selected::Gone);
            let update = Message::Update { relation: ORDERS, old, new: tuple("2", Datum::Unchanged) };
            assert_eq!(handle(&mut stream, &[(10, update)]), expected);
        }
        assert!(
            stream.settings.warnings.texts()[0]
                .starts_with("public.orders (note): an update produced no event")
        );
    }

    #[test]
    fn skipped_truncate_is_an_incident() {
        let mut stream = stream(&[], Position::default());
        handle(&mut stream, &[(10, begin(20, 7)), (10, Message::Truncate { relations: vec![ORDERS] })]);
        assert!(stream.settings.warnings.texts()[0].starts_with("public.orders was emptied by TRUNCATE"));
    }

    #[test]
    fn row_behind_a_message_at_its_position_comes_once() {
        let message = Message::Emitted {
            is_transactional: true,
            lsn: Lsn(12),
            prefix: "p".into(),
            content: Default::default(),
        };
        let transaction = [(10, begin(20, 7)), (12, message), (12, insert("1")), (21, commit(20))];
        let mut first = stream(&[], Position { system: Some("7".into()), ..Position::default() });
        handle(&mut first, &transaction[..3]);
        assert_eq!(
            handle(&mut stream(&[], Position::read(&first.position().write())), &transaction),
            [""; 0]
        );
    }

    #[test]
    fn large_value_comes_from_the_old_row_or_the_placeholder() {
        let mut stream = stream(&[], Position::default());
        let note = |stream: &mut Stream, old: Option<Old>| {
            let update = Message::Update { relation: ORDERS, old, new: tuple("1", Datum::Unchanged) };
            let Outcome::Records(records) = stream.handle(Lsn(1), &update, Timestamp(9)).unwrap() else {
                panic!("needs the catalogue");
            };
            let after = records[0].record.value.value.as_struct().unwrap().get("after").unwrap().clone();
            after.as_struct().unwrap().get("note").unwrap().clone()
        };
        assert_eq!(note(&mut stream, None), "__debezium_unavailable_value".into());
        let old = Old::Row(tuple("1", Datum::Text("long".into())));
        assert_eq!(note(&mut stream, Some(old)), "long".into());
    }
}
