//! The shell of reading tables again, as signals ask.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_connect_core::{TaskError, TopicRecord};
use ottla_debezium::anew::Stage;
use ottla_debezium::batch::{GONE, SHARED_TOPIC, SnapshotError, Step, WHOLE_BATCH};
use ottla_debezium::chunk_size::ChunkSize;
use ottla_debezium::clock::now;
use ottla_debezium::requests::RequestedTable;
use ottla_debezium::window::OpenChunk;

use super::catalog::{self, text};
use super::chunk::{ChunkTable, WaitingChunk};
use super::chunk_query::TableQuery;
use super::incremental::{MARK_PREFIX, MARK_SIGNAL};
use super::pgoutput::Relation;
use super::position::Position;
use super::scan::{Scan, is_altered};
use super::settings::Settings;
use super::snapshot::{Snapshot, copy_statement};
use super::source::{Phase, PostgresSource, Streaming};
use super::stream::make_table;
use super::survey::{Listed, Survey};
use super::table::Table;
use super::visibility::{RecentTransactions, VisibleTransactions};
use super::watch::{LOCK_TIMEOUT, SHORT_WAIT};
use crate::chunks::Chunk;
use crate::databases::postgres::{Connection, ConnectionError, ServerError, literal, quoted};

/// The table that is read again.
pub(super) struct IncrementalSnapshot {
    query: Arc<TableQuery>,
    /// What the catalogue said of it.
    listed: Listed,
    /// The id of the copy, if it is one.
    copy: Option<i64>,
    size: ChunkSize,
}

/// For so long only changes are read after a migration was in the way.
const MIGRATION_PAUSE: Duration = Duration::from_secs(1);

/// The rows of all tables by the server's statistics. It takes no locks.
const ESTIMATES: &str = "SELECT n.nspname || '.' || r.relname, pg_catalog.sum(greatest(c.reltuples::int8, pg_catalog.pg_stat_get_live_tuples(c.oid))) \
    FROM pg_catalog.pg_class c JOIN pg_catalog.pg_class r ON r.oid = coalesce(pg_catalog.pg_partition_root(c.oid)::oid, c.oid) \
    JOIN pg_catalog.pg_namespace n ON n.oid = r.relnamespace WHERE c.relkind = 'r' GROUP BY 1";

const NO_KEY: &str = "it has no primary key, and no unique index whose columns are NOT NULL: add one, or send the signal with the type blocking";

const RESTRICTED_PARTITION: &str = "the publication filters out rows or columns of its partitions: capture the partitions, or publish the table with publish_via_partition_root";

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
        let Some(request) = streaming.stream.due().filter(|_| self.reader.is_ready()).cloned() else {
            return Ok(None);
        };
        for sent in
            [streaming.stream.inherited.as_ref(), Some(&streaming.stream.recent)].into_iter().flatten()
        {
            if !are_visible(&mut self.queries, sent).await? {
                return Ok(None);
            }
        }
        streaming.stream.inherited = None;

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
            Err(SnapshotError::Busy) => {
                self.reader.postpone(MIGRATION_PAUSE);
                Ok(None)
            }
            Err(SnapshotError::Table(problem)) => {
                self.queries.query("ROLLBACK").await?;
                let name = &request.name;
                if problem != GONE || !self.settings.events.anew.is_on() {
                    self.settings.warnings.incident(
                        format!("unread:{name}"),
                        format!("{name} cannot be re-snapshotted: {problem}"),
                    );
                }
                self.incremental = None;
                if let Phase::Streaming(streaming) = &mut self.phase {
                    streaming.stream.give_up_table();
                }
                Ok(Some((0, Vec::new())))
            }
        }
    }

    /// Sends the next rows of a chunk, while the following one is read.
    pub(super) async fn send_slice(&mut self) -> Result<Step, TaskError> {
        let Phase::Streaming(streaming) = &mut self.phase else { return Ok((0, Vec::new())) };
        let stream = &mut streaming.stream;
        if let (Some((_, chunk)), Some(IncrementalSnapshot { query, size, .. })) =
            (&stream.sending, &self.incremental)
            && self.reader.may_read_ahead()
            && let Some(range) = chunk.next_range(&stream.position.requests)
            && are_visible(&mut self.queries, &stream.recent).await?
        {
            self.reader.read_ahead(query, range, size.rows);
        }

        Ok((WHOLE_BATCH, stream.next_slice(now())?))
    }

    /// Tells the status how many rows to expect.
    pub(super) async fn estimate(&mut self) -> Result<(), ConnectionError> {
        if let Phase::Streaming(streaming) = &mut self.phase
            && self.server.version >= 120_000
            && self.pacer.needs_estimates(&streaming.stream.position.requests, now())
        {
            let rows = self.queries.query(ESTIMATES).await?;
            let estimates =
                rows.iter().filter_map(|row| Some((text(row, 0).to_string(), text(row, 1).parse().ok()?)));
            streaming.stream.position.requests.set_estimates(estimates.collect());
        }
        Ok(())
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
        let is_same = |known: &IncrementalSnapshot| known.query.request == *request && known.copy == copy;
        let mut incremental = match self.incremental.take().filter(is_same) {
            Some(known) => known,
            None => {
                let (listed, relation, table) = self.described(request).await?;
                let table = match ChunkTable::new(relation, table, listed.source(), &listed.facts.row_key) {
                    Some(table) => Arc::new(table),
                    None if copy.is_some() => return self.begin_copy(request).await,
                    None => return Err(SnapshotError::Table(NO_KEY.to_owned())),
                };
                let query =
                    TableQuery { table, request: request.clone(), settings: Arc::clone(&self.settings) };
                let size = self.reader.limit.first_size(self.settings.signals.chunk_rows);
                IncrementalSnapshot { query: query.into(), listed, copy, size }
            }
        };

        let read = self.read_rows(&mut incremental).await;
        // A migration may have come between the description and the rows.
        if matches!(read, Ok(_) | Err(SnapshotError::Table(_)))
            && !self.is_current(&incremental.listed).await?
        {
            if let Phase::Streaming(streaming) = &mut self.phase {
                streaming.stream.chunk = None;
            }
            self.watch.due = Instant::now();
            return Ok(WHOLE_BATCH);
        }

        self.incremental = Some(incremental);
        read
    }

    /// Whether the table still has this name, these columns and these keys.
    async fn is_current(&mut self, listed: &Listed) -> Result<bool, ConnectionError> {
        let named = format!(
            "SELECT FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
             WHERE c.oid = {} AND n.nspname = {} AND c.relname = {}",
            listed.id.0,
            literal(&listed.schema),
            literal(&listed.name)
        );
        let facts =
            catalog::read_facts(&mut self.queries, &[listed.id], &self.settings).await?.remove(&listed.id);
        Ok(facts.unwrap_or_default() == listed.facts && !self.queries.query(&named).await?.is_empty())
    }

    async fn read_rows(
        &mut self,
        IncrementalSnapshot { query, size, .. }: &mut IncrementalSnapshot,
    ) -> Result<usize, SnapshotError> {
        let Phase::Streaming(streaming) = &mut self.phase else { return Ok(0) };
        let requests = &mut streaming.stream.position.requests;
        let stage = requests.copy().map(|(_, stage)| stage);
        if requests.progress().is_none() && matches!(stage, None | Some(Stage::Reading)) {
            let Some(greatest) = query.greatest_key(&mut self.queries).await? else {
                requests.end_chunk(None);
                self.must_store = true;
                return Ok(0);
            };
            requests.begin_table(greatest);
        }
        let before = requests.progress().cloned().unwrap_or_default();
        let limit = match stage {
            Some(Stage::Opening) => 0,
            Some(Stage::Closing) => 1,
            Some(Stage::Reading) | None => size.rows,
        };
        let Chunk { rows, bytes, is_last } =
            self.reader.read(query, &mut self.queries, &before, limit).await?;
        *size = size.after_rows(rows.len(), bytes);

        self.chunks += 1;
        let mark = format!("{}-{}", self.run_id, self.chunks);
        let statement = mark_statement(&mark, self.server.version, self.settings.signals.table.as_deref())?;
        let chunk = OpenChunk::new(Arc::clone(&query.table), requests, rows, is_last);
        streaming.stream.chunk = Some(WaitingChunk { mark: mark.into(), chunk });
        self.queries.query(&statement).await?;
        Ok(0)
    }

    /// What the catalogue says of a table.
    pub(super) async fn described(
        &mut self,
        request: &RequestedTable,
    ) -> Result<(Listed, Relation, Arc<Table>), SnapshotError> {
        let gone = || SnapshotError::Table(GONE.to_owned());
        let is_it =
            |table: &&Listed| request.name.ends_with(&*table.name) && table.full_name() == *request.name;
        // Reading the whole catalogue for each table would take quadratic time.
        let catalog = match &self.watch.catalog.clone() {
            Some(known)
                if let Some(listed) = known.0.captured().find(is_it)
                    && self.is_current(listed).await? =>
            {
                Arc::clone(known)
            }
            _ => Arc::new((
                Survey::read(&mut self.queries, &self.settings, self.server.version).await?,
                catalog::read_types(&mut self.queries).await?,
            )),
        };
        let (survey, types) = &*catalog;
        let listed = survey.captured().find(is_it).ok_or_else(gone)?;
        let names: Vec<_> = survey.captured().map(Listed::full_name).collect();
        let is_copy = matches!(&self.phase, Phase::Streaming(streaming) if streaming.stream.position.requests.copy().is_some());
        if is_copy && !self.settings.events.has_own_topic(&request.name, names.iter().map(String::as_str)) {
            return Err(SnapshotError::Table(SHARED_TOPIC.to_owned()));
        }
        if is_copy && survey.has_restricted_partition(listed) {
            return Err(SnapshotError::Table(RESTRICTED_PARTITION.to_owned()));
        }
        self.check_poll_snapshot(survey, listed).await?;

        let relation = survey.relation(listed, &self.settings);
        let table = make_table(&relation, &listed.facts, types, &self.settings).map_err(TaskError::from)?;
        Ok((listed.clone(), relation, table.ok_or_else(gone)?))
    }

    /// Begins a blocking snapshot of a table.
    async fn begin_copy(&mut self, request: &RequestedTable) -> Result<usize, SnapshotError> {
        let (listed, relation, table) = self.described(request).await?;
        let Phase::Streaming(streaming) = &mut self.phase else { return Ok(0) };
        let (requests, source) = (&mut streaming.stream.position.requests, request.source(&listed.source()));
        if requests.copy().is_some() {
            // The changes of all tables wait during this snapshot, so it does not begin behind a migration or a bulk load.
            self.queries.query(&format!("{SHORT_WAIT}; SELECT FROM {} LIMIT 0", listed.alone())).await?;
        }

        let [begin, question] = BEGIN_SEEING;
        let pages = match requests.copy().is_some() {
            true => {
                Scan::by_pages(&mut self.queries, &listed, &relation, &self.settings, self.server.version)
                    .await?
            }
            false => None,
        };

        // A table that is rewritten after the first query looks empty. A role that may read only some columns cannot lock it.
        let lock = if pages.is_some() {
            String::new()
        } else {
            format!("LOCK TABLE {} IN ACCESS SHARE MODE", listed.alone())
        };
        match self.queries.query(&format!("{begin}; {lock}")).await {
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
        let mut scan =
            pages.unwrap_or_else(|| Scan::whole(copy_statement(&relation, &source), &self.settings));
        match scan.fetch(&mut self.queries).await {
            Err(error) if is_altered(&error) && requests.copy().is_some() => {
                self.queries.query("ROLLBACK").await?;
                return Err(SnapshotError::Busy);
            }
            fetched => fetched?,
        }

        let seen = seen.first().map(|row| text(row, 0).to_string()).unwrap_or_default();
        requests.set_ahead(&request.name, seen.clone());
        if requests.copy().is_some() {
            requests.restart_copy(now());
            requests.set_seen(&request.name, seen);
        }

        let position = Position { time: Some(now()), ..streaming.stream.position().clone() };
        let snapshot = Snapshot::on_request(Arc::clone(&self.settings), &self.run_id, position);
        streaming.copying = Some((snapshot, table, scan));
        Ok(0)
    }

    /// Takes a line of such a snapshot.
    async fn copy_again(&mut self) -> Result<Step, TaskError> {
        let Phase::Streaming(streaming) = &mut self.phase else { return Ok((0, Vec::new())) };
        let Streaming { stream, copying, .. } = &mut **streaming;
        let Some((snapshot, table, scan)) = copying else { return Ok((0, Vec::new())) };
        let last = match scan.next(&mut self.queries).await {
            Ok(Some(line)) => {
                let now = now();
                self.pacer.show(snapshot.requests(), &self.settings.events, now);
                return Ok((line.len(), snapshot.line(table, &line, now)?.into_iter().collect()));
            }
            Ok(None) => snapshot.end_again(table, now())?,
            // The request stays, so the snapshot starts again.
            Err(error) if is_altered(&error) && snapshot.requests().copy().is_some() => None,
            Err(error) => return Err(error.into()),
        };

        self.queries.query("ROLLBACK").await?;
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
pub(super) fn mark_statement(
    mark: &str,
    version: u32,
    signals: Option<&str>,
) -> Result<String, SnapshotError> {
    let mark = literal(mark);
    if version >= 140_000 {
        return Ok(format!(
            "SET LOCAL synchronous_commit = local; SELECT pg_catalog.pg_logical_emit_message(false, {}, {mark}), pg_catalog.txid_current()",
            literal(MARK_PREFIX)
        ));
    }
    let table = signals.and_then(|table| table.split_once('.')).ok_or_else(|| {
        SnapshotError::Table(
            "before PostgreSQL 14, this requires a signal table: set signal.data.collection".to_owned(),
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
            Some(server) if server.code == LOCK_TIMEOUT => Self::Busy,
            Some(server) if is_final(server) => Self::Table(error.to_string()),
            _ => Self::Task(error.into()),
        }
    }
}
