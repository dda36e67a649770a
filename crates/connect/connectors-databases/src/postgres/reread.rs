//! The shell of reading tables again, as signals ask.

use std::sync::Arc;

use ottla_connect_core::{TaskError, TopicRecord};
use ottla_debezium::anew::Stage;
use ottla_debezium::batch::{GONE, SHARED_TOPIC, SnapshotError, Step};
use ottla_debezium::chunk_size::ChunkSize;
use ottla_debezium::clock::now;
use ottla_debezium::requests::RequestedTable;
use ottla_debezium::window::OpenChunk;

use super::catalog::{self, text};
use super::chunk::{ChunkTable, WaitingChunk};
use super::incremental::{MARK_PREFIX, MARK_SIGNAL};
use super::pgoutput::Relation;
use super::position::Position;
use super::settings::Settings;
use super::snapshot::{Snapshot, copy_statement};
use super::source::{Phase, PostgresSource, Streaming, facts};
use super::stream::make_table;
use super::survey::{Listed, Survey};
use super::table::{ColumnFacts, Table};
use super::visibility::{RecentTransactions, VisibleTransactions};
use crate::databases::postgres::{Connection, ConnectionError, ServerError, literal, quoted};

/// The table that is read again.
pub(super) struct IncrementalSnapshot {
    table: Arc<ChunkTable>,
    /// What the catalogue said of its columns.
    columns: Vec<ColumnFacts>,
    /// The id of the copy, if it is one.
    copy: Option<i64>,
    size: ChunkSize,
}

const NO_KEY: &str = "it has no primary key, and no unique index whose columns are NOT NULL: add one, or send the signal with the type blocking";

/// Begins a transaction, and returns what it sees behind a place in the log that all those transactions have passed.
const BEGIN_SEEING: [&str; 2] = [
    "BEGIN ISOLATION LEVEL REPEATABLE READ",
    "SELECT pg_catalog.concat(CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_last_wal_replay_lsn() \
     ELSE pg_catalog.pg_current_wal_insert_lsn() END, ' ', pg_catalog.txid_current_snapshot())",
];

impl PostgresSource {
    /// Reads a piece of a table if a signal asks for one. Returns none if there is nothing to read now.
    pub(super) async fn reread(&mut self) -> Result<Option<Step>, TaskError> {
        let Phase::Streaming(streaming) = &mut self.phase else { return Ok(None) };
        if streaming.copying.is_some() {
            return self.copy_again().await.map(Some);
        }
        let Some(request) = streaming.stream.due().cloned() else { return Ok(None) };
        if !are_visible(&mut self.queries, &streaming.stream.recent).await? {
            return Ok(None);
        }
        // Each chunk needs a mark in the log.
        let is_copy = streaming.stream.position.requests.copy().is_some();
        let read = if request.is_blocking
            || self.settings.is_read_only
            || self.server.is_standby
            || is_copy && self.server.version < 140_000
        {
            self.begin_copy(&request).await
        } else {
            self.read_chunk(&request).await
        };
        match read {
            Ok(bytes) => Ok(Some((bytes, Vec::new()))),
            Err(SnapshotError::Task(error)) => Err(error),
            Err(SnapshotError::Table(problem)) => {
                self.queries.query("ROLLBACK").await?;
                let name = &request.name;
                if problem != GONE || !self.settings.events.anew.is_on() {
                    self.settings
                        .warnings
                        .incident(format!("unread:{name}"), format!("{name} is not read again: {problem}"));
                }
                self.incremental = None;
                if let Phase::Streaming(streaming) = &mut self.phase {
                    streaming.stream.give_up_table();
                }
                Ok(Some((0, Vec::new())))
            }
        }
    }

    /// Handles a record of the signal topic.
    pub(super) async fn handle_record(&mut self, record: TopicRecord) -> Result<(), TaskError> {
        let signal = self.signals.signal(&record);
        let captured =
            if signal.is_some() { captured(&mut self.queries, &self.settings).await? } else { Vec::new() };
        if let Phase::Streaming(streaming) = &mut self.phase {
            let requests = &mut streaming.stream.position.requests;
            if let Some(signal) = signal {
                requests.handle(&signal, &captured, &self.settings.events);
            }
            requests.handled_signals(record.offset + 1);
            self.must_store = true;
        }
        Ok(())
    }

    async fn read_chunk(&mut self, request: &RequestedTable) -> Result<usize, SnapshotError> {
        let Phase::Streaming(streaming) = &self.phase else { return Ok(0) };
        let copy = streaming.stream.position.requests.copy().map(|(id, _)| id);
        // Between two copies the table may have got another key.
        let is_same = |known: &IncrementalSnapshot| {
            known.table.relation.full_name() == *request.name && known.copy == copy
        };
        let known = self.incremental.take().filter(is_same);
        let mut incremental = match known {
            Some(known) if self.columns(&known.table).await? == known.columns => known,
            known => {
                let (listed, relation, table) = self.described(request).await?;
                let table = match ChunkTable::new(relation, table, listed.source(), &listed.facts.row_key) {
                    Some(table) => Arc::new(table),
                    None if copy.is_some() => return self.begin_copy(request).await,
                    None => return Err(SnapshotError::Table(NO_KEY.to_owned())),
                };
                let columns = self.columns(&table).await?;
                let first = ChunkSize::first(self.settings.signals.chunk_rows);
                IncrementalSnapshot { table, columns, copy, size: known.map_or(first, |known| known.size) }
            }
        };
        let bytes = self.read_rows(request, &mut incremental).await?;
        self.incremental = Some(incremental);
        Ok(bytes)
    }

    async fn columns(&mut self, table: &ChunkTable) -> Result<Vec<ColumnFacts>, ConnectionError> {
        Ok(facts(&mut self.queries, &table.relation, &self.settings).await?.columns)
    }

    async fn read_rows(
        &mut self,
        request: &RequestedTable,
        IncrementalSnapshot { table, size, .. }: &mut IncrementalSnapshot,
    ) -> Result<usize, SnapshotError> {
        let Phase::Streaming(streaming) = &mut self.phase else { return Ok(0) };
        let requests = &mut streaming.stream.position.requests;
        let stage = requests.copy().map(|(_, stage)| stage);
        if requests.progress().is_none() && matches!(stage, None | Some(Stage::Reading)) {
            let greatest = self.queries.query(&table.maximum_statement(request)).await?;
            let Some(greatest) = greatest.into_iter().next() else {
                requests.end_chunk(None);
                self.must_store = true;
                return Ok(0);
            };
            requests.begin_table(greatest.into_iter().map(Option::unwrap_or_default).collect());
        }
        let before = requests.progress().cloned().unwrap_or_default();
        let limit = match stage {
            Some(Stage::Opening) => 0,
            Some(Stage::Closing) => 1,
            Some(Stage::Reading) | None => size.rows,
        };
        let rows = self.queries.query(&table.statement(request, &before, limit)).await?;
        let bytes = rows.iter().flatten().flatten().map(|value| value.len()).sum();
        let is_last = rows.len() < limit;
        if !rows.is_empty() {
            *size = size.after(bytes);
        }
        let rows: Vec<_> = rows.into_iter().map(|row| table.row(row)).collect();
        self.chunks += 1;
        let mark = format!("{}-{}", self.run_id, self.chunks);
        let statement = mark_statement(&mark, self.server.version, self.settings.signals.table.as_deref())?;
        let chunk = OpenChunk::new(Arc::clone(table), requests, rows, is_last);
        streaming.stream.chunk = Some(WaitingChunk { mark: mark.into(), chunk });
        self.queries.query(&statement).await?;
        Ok(bytes)
    }

    /// What the catalogue says of a table.
    async fn described(
        &mut self,
        request: &RequestedTable,
    ) -> Result<(Listed, Relation, Arc<Table>), SnapshotError> {
        let gone = || SnapshotError::Table(GONE.to_owned());
        let survey = Survey::read(&mut self.queries, &self.settings, self.server.version).await?;
        let listed = survey.captured().find(|table| table.full_name() == *request.name).ok_or_else(gone)?;
        let names: Vec<_> = survey.captured().map(Listed::full_name).collect();
        let is_copy = matches!(&self.phase, Phase::Streaming(streaming) if streaming.stream.position.requests.copy().is_some());
        if is_copy && !self.settings.events.has_own_topic(&request.name, names.iter().map(String::as_str)) {
            return Err(SnapshotError::Table(SHARED_TOPIC.to_owned()));
        }
        let relation = survey.relation(listed, &self.settings);
        let types = catalog::read_types(&mut self.queries).await?;
        let table = make_table(&relation, &listed.facts, &types, &self.settings).map_err(TaskError::from)?;
        Ok((listed.clone(), relation, table.ok_or_else(gone)?))
    }

    /// Begins a blocking snapshot of a table.
    async fn begin_copy(&mut self, request: &RequestedTable) -> Result<usize, SnapshotError> {
        let (listed, relation, table) = self.described(request).await?;
        let Phase::Streaming(streaming) = &mut self.phase else { return Ok(0) };
        let (requests, source) = (&mut streaming.stream.position.requests, request.source(&listed.source()));
        let [begin, question] = BEGIN_SEEING;
        // A table that is rewritten after the first query looks empty. A role that may read only some columns cannot lock it.
        match self
            .queries
            .query(&format!("{begin}; LOCK TABLE {} IN ACCESS SHARE MODE", listed.alone()))
            .await
        {
            Err(error) if error.has_code("42501") => {
                self.queries.query(&format!("ROLLBACK; {begin}")).await?
            }
            locked => locked?,
        };
        let seen = self.queries.query(question).await?;
        if requests.is_announcement()
            && !self.queries.query(&format!("SELECT FROM {source} LIMIT 1")).await?.is_empty()
        {
            requests.end_table();
            self.queries.query("COMMIT").await?;
            return Ok(0);
        }
        self.queries.copy_out(&copy_statement(&relation, &source)).await?;

        let seen = seen.first().map(|row| text(row, 0).to_string()).unwrap_or_default();
        requests.set_ahead(&request.name, seen.clone());
        if requests.copy().is_some() {
            requests.restart_copy(now());
            requests.set_seen(&request.name, seen);
        }

        let position = Position { time: Some(now()), ..streaming.stream.position().clone() };
        let snapshot = Snapshot::on_request(Arc::clone(&self.settings), &self.run_id, position);
        streaming.copying = Some((snapshot, table));
        Ok(0)
    }

    /// Takes a line of such a snapshot.
    async fn copy_again(&mut self) -> Result<Step, TaskError> {
        let Phase::Streaming(streaming) = &mut self.phase else { return Ok((0, Vec::new())) };
        let Streaming { stream, copying, .. } = &mut **streaming;
        let Some((snapshot, table)) = copying else { return Ok((0, Vec::new())) };
        if let Some(line) = self.queries.copied().await? {
            let record = snapshot.line(table, &line, now())?;
            return Ok((line.len(), record.into_iter().collect()));
        }
        self.queries.query("COMMIT").await?;
        let last = snapshot.end_again(table, now())?;
        stream.position.requests = snapshot.requests().clone();
        *copying = None;
        Ok((0, last.into_iter().collect()))
    }
}

/// Whether a query sees the transactions that have come from the log.
pub(super) async fn are_visible(
    queries: &mut Connection,
    recent: &RecentTransactions,
) -> Result<bool, ConnectionError> {
    let visible = queries.query("SELECT pg_catalog.txid_current_snapshot()").await?;
    let visible = visible.first().and_then(|row| VisibleTransactions::read(&text(row, 0)));
    Ok(visible.is_some_and(|visible| recent.are_visible(&visible)))
}

/// The names of all tables whose changes have events.
pub(super) async fn captured(
    queries: &mut Connection,
    settings: &Settings,
) -> Result<Vec<String>, TaskError> {
    let rows = queries.query(catalog::NAMES).await?;
    let tables = rows.iter().map(|row| (text(row, 0), text(row, 1)));
    let wanted = tables.filter(|(schema, name)| settings.wants_table(schema, name));
    Ok(wanted.map(|(schema, name)| format!("{schema}.{name}")).collect())
}

/// The statement that marks the place in the log up to which it must be read. It writes no table if it need not. The number of a
/// transaction makes the server write its log at once.
fn mark_statement(mark: &str, version: u32, signals: Option<&str>) -> Result<String, SnapshotError> {
    let mark = literal(mark);
    if version >= 140_000 {
        return Ok(format!(
            "SELECT pg_catalog.pg_logical_emit_message(false, {}, {mark}), pg_catalog.txid_current()",
            literal(MARK_PREFIX)
        ));
    }
    let table = signals.and_then(|table| table.split_once('.')).ok_or_else(|| {
        SnapshotError::Table(
            "before PostgreSQL 14, this needs a signal table: set signal.data.collection".to_owned(),
        )
    })?;
    let (schema, table) = (quoted(table.0), quoted(table.1));
    Ok(format!("INSERT INTO {schema}.{table} VALUES ({mark}, {}, NULL)", literal(MARK_SIGNAL)))
}

/// A statement that the server refuses depends on the signal or the table, and the connector goes on.
impl From<ConnectionError> for SnapshotError {
    fn from(error: ConnectionError) -> Self {
        let is_final = |server: &ServerError| {
            // Wrong values, and a standby, which writes no log.
            server.is_refusal()
                || server.code.starts_with("22")
                || server.code == "25006"
                || server.code == "55000"
        };
        match error.server() {
            Some(server) if is_final(server) => Self::Table(error.to_string()),
            _ => Self::Task(error.into()),
        }
    }
}
