//! The shell of reading tables again, as signals ask.

use std::sync::Arc;

use ottla_connect_core::{TaskError, TopicRecord};
use ottla_debezium::anew::Stage;
use ottla_debezium::batch::{GONE, SHARED_TOPIC, SnapshotError, Step, WHOLE_BATCH};
use ottla_debezium::chunk_size::ChunkSize;
use ottla_debezium::clock::now;
use ottla_debezium::requests::RequestedTable;
use ottla_debezium::window::OpenChunk;

use super::Product;
use super::catalog;
use super::chunk::{ChunkTable, LogPlace};
use super::chunk_query::TableQuery;
use super::copy::{BEGIN, REBUILT, lock};
use super::incremental::{WaitingChunk, seen_text};
use super::settings::{LockingMode, Settings};
use super::snapshot::{Snapshot, SnapshotTable, columns};
use super::source::{BinlogSource, Phase, REREAD_PAUSE, reopen};
use super::statement::TableName;
use super::stream::Stream;
use super::table::Table;
use super::visibility::Visibility;
use crate::chunks::Chunk;
use crate::databases::mysql::{Connection, ConnectionError, ServerError, literal, text};

/// The table that is read again.
pub(super) struct IncrementalSnapshot {
    query: Arc<TableQuery>,
    size: ChunkSize,
}

impl BinlogSource {
    /// Reads a piece of a table if a signal asks for one. Returns none if there is nothing to read now.
    pub(super) async fn reread(&mut self) -> Result<Option<Step>, TaskError> {
        let Phase::Streaming(streaming) = &mut self.phase else { return Ok(None) };
        if streaming.copying.is_some() {
            return self.copy_again().await.map(Some);
        }
        let Some(request) = streaming.stream.due().filter(|_| self.reader.is_ready()).cloned() else {
            return Ok(None);
        };
        reopen(&mut self.queries, &self.settings).await?;
        let Some(seen) =
            begin(&mut self.queries, &self.settings, &streaming.stream, &mut self.visible).await?
        else {
            return Ok(None);
        };
        let read = if request.is_blocking {
            self.begin_copy(&request, seen).await
        } else {
            self.read_chunk(&request, seen).await
        };
        match read {
            Ok(step) => Ok(Some(step)),
            Err(SnapshotError::Task(error)) => Err(error),
            Err(SnapshotError::Busy) => {
                self.queries.query("ROLLBACK").await?;
                Ok(Some((0, Vec::new())))
            }
            Err(SnapshotError::Table(problem)) => {
                let text = format!("{} cannot be re-snapshotted: {problem}", request.name);
                if problem != GONE || !self.settings.events.anew.is_on() {
                    self.settings.warnings.incident(format!("unread:{}", request.name), text);
                }
                self.incremental = None;
                self.queries.query("ROLLBACK").await?;
                if let Phase::Streaming(streaming) = &mut self.phase {
                    streaming.stream.progress.position.requests.give_up_table();
                    streaming.stream.has_moved = true;
                }
                Ok(Some((0, Vec::new())))
            }
        }
    }

    /// Sends the next rows of a chunk, while the following one is read.
    pub(super) async fn send_slice(&mut self) -> Result<Step, TaskError> {
        let Phase::Streaming(streaming) = &mut self.phase else { return Ok((0, Vec::new())) };
        let stream = &mut streaming.stream;
        if let (Some((_, chunk)), Some(IncrementalSnapshot { query, size })) =
            (&stream.sending, &self.incremental)
            && self.reader.may_read_ahead()
            && let Some(range) = chunk.next_range(&stream.position().requests)
            && begin(&mut self.queries, &self.settings, stream, &mut self.visible).await?.is_some()
        {
            self.queries.query("COMMIT").await?;
            self.reader.read_ahead(query, range, size.rows);
        }

        Ok((WHOLE_BATCH, stream.next_slice(now())))
    }

    /// Sends the next rows that a foreign key has changed; none while queries do not see the transaction at hand.
    pub(super) async fn send_cascaded(&mut self) -> Result<Option<Step>, TaskError> {
        let Phase::Streaming(streaming) = &mut self.phase else { return Ok(None) };
        let queries = reopen(&mut self.queries, &self.settings).await?;
        let progress = &streaming.stream.progress;
        let place = LogPlace { file: progress.position.file.clone(), position: progress.start };
        let gtid = progress.gtid.as_deref().filter(|_| progress.position.gtids.is_some());
        if begin_after(queries, &self.settings, Some(&place), gtid, &mut self.visible).await?.is_none() {
            tokio::time::sleep(REREAD_PAUSE).await;
            return Ok(None);
        }

        let records = self.cascades.next(queries, &mut streaming.stream).await?;
        queries.query("COMMIT").await?;
        Ok(Some((WHOLE_BATCH, records)))
    }

    /// Tells the status how many rows to expect.
    pub(super) async fn estimate(&mut self) -> Result<(), ConnectionError> {
        if let Phase::Streaming(streaming) = &mut self.phase
            && self.pacer.needs_estimates(&streaming.stream.position().requests, now())
        {
            let databases =
                Vec::from_iter(streaming.stream.inventory.databases().into_iter().chain([""]).map(literal))
                    .join(", ");
            let query = format!(
                "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME), TABLE_ROWS FROM information_schema.TABLES WHERE TABLE_SCHEMA IN ({databases})"
            );
            let rows = reopen(&mut self.queries, &self.settings).await?.query(&query).await?;
            let estimates = rows.iter().filter_map(|row| Some((text(row, 0), text(row, 1).parse().ok()?)));
            streaming.stream.progress.position.requests.set_estimates(estimates.collect());
        }
        Ok(())
    }

    /// Handles a record of the signal topic.
    pub(super) async fn handle_record(&mut self, record: TopicRecord) -> Result<(), TaskError> {
        let signal = self.signals.signal(&record);
        let mut names = Vec::new();
        if signal.is_some() {
            names = captured(reopen(&mut self.queries, &self.settings).await?, &self.settings).await?;
        }
        if let Phase::Streaming(streaming) = &mut self.phase {
            let requests = &mut streaming.stream.progress.position.requests;
            if let Some(signal) = signal {
                requests.handle(&signal, &names, &self.settings.events);
            }
            requests.handled_signals(record.offset + 1);
            streaming.stream.has_moved = true;
            // The command that sent the signal waits for the offset.
            streaming.stored = None;
        }
        Ok(())
    }

    async fn read_chunk(&mut self, request: &RequestedTable, seen: Seen) -> Result<Step, SnapshotError> {
        let is_same = |known: &IncrementalSnapshot| known.query.request == *request;
        let is_opening = matches!(&self.phase, Phase::Streaming(streaming) if matches!(streaming.stream.position().requests.copy(), Some((_, Stage::Opening))));
        let known = self.incremental.take().filter(is_same).filter(|_| !is_opening);
        let name = match &known {
            Some(known) => known.query.table.described.name.clone(),
            None => self.name(request).await?,
        };

        // Its columns may have changed since the last chunk.
        let (described, table) = self.described(name).await?;
        let known = known.filter(|known| known.query.table.described.definition == described.definition);
        let table = ChunkTable::new(described, table);
        if table.is_none()
            && matches!(&self.phase, Phase::Streaming(streaming) if streaming.stream.position().requests.copy().is_some())
        {
            return self.begin_copy(request, seen).await;
        }
        let table = table.ok_or_else(|| {
            let problem = "it has no primary key, and no unique index whose columns are NOT NULL: add one, or send the signal with the type blocking";
            SnapshotError::Table(problem.to_owned())
        })?;

        let mut incremental = known.unwrap_or_else(|| IncrementalSnapshot {
            query: TableQuery {
                table: table.into(),
                request: request.clone(),
                settings: Arc::clone(&self.settings),
            }
            .into(),
            size: self.reader.limit.first_size(self.settings.signals.chunk_rows),
        });
        let step = self.read_rows(&mut incremental).await?;
        self.incremental = Some(incremental);
        Ok(step)
    }

    async fn read_rows(
        &mut self,
        IncrementalSnapshot { query, size }: &mut IncrementalSnapshot,
    ) -> Result<Step, SnapshotError> {
        let Phase::Streaming(streaming) = &mut self.phase else { return Ok((0, Vec::new())) };
        let TableQuery { table, request, .. } = &**query;
        let requests = &streaming.stream.position().requests;
        if matches!(requests.copy(), Some((_, Stage::Opening))) && !requests.is_announcement() {
            self.cascades.begin_table(&table.table, &mut streaming.stream)?;
        }

        let requests = &mut streaming.stream.progress.position.requests;
        let stage = requests.copy().map(|(_, stage)| stage);
        if requests.progress().is_none() && matches!(stage, None | Some(Stage::Reading)) {
            let greatest = self.queries.query(&table.maximum_statement(request)).await?;
            let Some(greatest) = greatest.first() else {
                requests.end_chunk(None);
                self.queries.query("COMMIT").await?;
                return Ok((0, Vec::new()));
            };
            requests.begin_table(table.place(greatest));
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

        // Other connections may have seen more than this one's transaction.
        let until = match self.settings.product {
            Product::MariaDb => {
                self.queries.query(BEGIN).await?;
                catalog::seen_place(&mut self.queries).await?
            }
            Product::MySql => catalog::position(&mut self.queries, Product::MySql).await?.place(),
        };
        self.queries.query("COMMIT").await?;

        self.cascades.index_rows(
            &table.table,
            rows.iter().map(|row| [None, Some(&row.row[..])]),
            &streaming.stream,
        )?;
        let chunk = OpenChunk::new(Arc::clone(table), &streaming.stream.position().requests, rows, is_last);
        streaming.stream.waiting = Some(WaitingChunk { chunk, until });
        // A quiet log may be there already.
        Ok((bytes, streaming.stream.close_chunk(now())))
    }

    pub(super) async fn name(&mut self, request: &RequestedTable) -> Result<TableName, SnapshotError> {
        let names = catalog::tables(&mut self.queries, &self.settings).await?;
        let full: Vec<_> = names.iter().map(|(database, table)| format!("{database}.{table}")).collect();
        let is_copy = matches!(&self.phase, Phase::Streaming(streaming) if streaming.stream.position().requests.copy().is_some());
        if is_copy && !self.settings.events.has_own_topic(&request.name, full.iter().map(String::as_str)) {
            return Err(SnapshotError::Table(SHARED_TOPIC.to_owned()));
        }
        let name = names.into_iter().find(|(database, table)| format!("{database}.{table}") == *request.name);
        name.ok_or_else(gone)
    }

    /// What the catalogue says of a table.
    pub(super) async fn described(
        &mut self,
        name: TableName,
    ) -> Result<(SnapshotTable, Arc<Table>), SnapshotError> {
        let found = catalog::definition(&mut self.queries, &name).await?;
        let (statement, definition) = found.ok_or_else(gone)?;
        let table = Table::of_definition([&name.0, &name.1], &definition, &self.settings);
        Ok((SnapshotTable { name, statement, definition }, Arc::new(table)))
    }

    /// Begins a blocking snapshot of a table.
    async fn begin_copy(&mut self, request: &RequestedTable, seen: Seen) -> Result<Step, SnapshotError> {
        let name = self.name(request).await?;
        let (described, table) = self.described(name).await?;
        let Phase::Streaming(streaming) = &mut self.phase else { return Ok((0, Vec::new())) };
        let (requests, source) =
            (&mut streaming.stream.progress.position.requests, request.source(&described.quoted_name()));
        if requests.is_announcement()
            && !self.queries.query(&format!("SELECT 1 FROM {source} LIMIT 1")).await?.is_empty()
        {
            requests.end_table();
            self.queries.query("COMMIT").await?;
            return Ok((0, Vec::new()));
        }
        if requests.copy().is_some() {
            let end = match seen {
                Seen::Until(place) => place,
                // Only a lock says which changes a transaction of MySQL sees.
                Seen::All => {
                    self.queries.query("COMMIT").await?;
                    let _lock = lock_table(&self.settings, &described).await?;
                    let end = catalog::position(&mut self.queries, self.settings.product).await?.place();
                    self.queries.query(BEGIN).await?;
                    end
                }
            };
            requests.restart_copy(now());
            requests.set_seen(&request.name, seen_text(&self.facts.identity, &end));
        }
        if requests.sends_new_rows() {
            // The transaction sees nothing behind the log's present end.
            let end = catalog::position(&mut self.queries, self.settings.product).await?.place();
            requests.set_ahead(&request.name, seen_text(&self.facts.identity, &end));
        }
        self.queries.select(&format!("SELECT {} FROM {source}", columns(&described))).await?;
        let position = streaming.stream.position().clone();
        streaming.copying =
            Some((Snapshot::on_request(Arc::clone(&self.settings), &self.run_id, position), table));
        Ok((0, Vec::new()))
    }

    /// Takes a row of such a snapshot.
    async fn copy_again(&mut self) -> Result<Step, TaskError> {
        let Phase::Streaming(streaming) = &mut self.phase else { return Ok((0, Vec::new())) };
        let Some((snapshot, table)) = &mut streaming.copying else { return Ok((0, Vec::new())) };
        if let Some(row) = self.queries.row().await? {
            self.pacer.show(snapshot.requests(), &self.settings.events, now());
            let length = row.iter().flatten().map(|value| value.len() + 8).sum();
            return Ok((length, snapshot.row(table, row, now())?.into_iter().collect()));
        }
        self.queries.query("COMMIT").await?;
        let last = snapshot.end_again(table, now())?;
        streaming.stream.progress.position.requests = snapshot.requests().clone();
        streaming.copying = None;
        streaming.stream.has_moved = true;
        Ok((0, last.into_iter().collect()))
    }
}

/// Keeps others from writing to the table, and only to that one if the user has the right.
async fn lock_table(settings: &Settings, table: &SnapshotTable) -> Result<Connection, SnapshotError> {
    if settings.locking == LockingMode::None {
        return Err(SnapshotError::Table(
            "it has no key, and snapshot.locking.mode is none: add a primary key".to_owned(),
        ));
    }
    let mut own = catalog::connect(settings).await?;
    own.query(&format!("SET SESSION lock_wait_timeout={}", settings.lock_timeout.as_secs().max(1))).await?;
    let locked = match own.query(&format!("LOCK TABLES {} READ", table.quoted_name())).await {
        Ok(_) => return Ok(own),
        Err(error) if catalog::NO_RIGHTS.iter().any(|code| error.is(*code)) => {
            lock(settings, &[].into()).await
        }
        Err(error) if error.server().is_some() => Err(TaskError::Stop(error.to_string())),
        Err(error) => return Err(error.into()),
    };
    locked.map_err(|(TaskError::Stop(cause) | TaskError::Again { cause, .. })| SnapshotError::Table(cause))
}

fn gone() -> SnapshotError {
    SnapshotError::Table(GONE.to_owned())
}

/// What the next statements see.
pub(super) enum Seen {
    /// All transactions up to this place, and none behind it.
    Until(LogPlace),
    /// All that the stream has handled.
    All,
}

/// Begins a transaction that sees all that the stream has handled; none if it must wait. Servers write a transaction to
/// their log before others see its changes, and with semi-synchronous replication long before.
pub(super) async fn begin(
    queries: &mut Connection,
    settings: &Settings,
    stream: &Stream,
    visible: &mut Visibility,
) -> Result<Option<Seen>, TaskError> {
    begin_after(queries, settings, stream.committed.as_ref(), stream.position().gtids.as_deref(), visible)
        .await
}

/// The same for the transactions up to `end`, which have these numbers.
async fn begin_after(
    queries: &mut Connection,
    settings: &Settings,
    end: Option<&LogPlace>,
    gtids: Option<&str>,
    visible: &mut Visibility,
) -> Result<Option<Seen>, TaskError> {
    queries.query("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ").await?;
    if settings.product == Product::MariaDb {
        queries.query(BEGIN).await?;
        let place = catalog::seen_place(queries).await?;
        let sees_all = end.is_none_or(|end| place.has_reached(end));
        return Ok(sees_all.then_some(Seen::Until(place)));
    }
    match gtids {
        Some(gtids) => {
            let question = format!("SELECT GTID_SUBSET({}, @@global.gtid_executed)", literal(gtids));
            let rows = queries.query(&question).await?;
            if rows.first().is_none_or(|row| text(row, 0) != "1") {
                return Ok(None);
            }
        }
        None if visible.has_reached(queries, end).await? => {}
        None => return Ok(None),
    }
    queries.query(BEGIN).await?;
    Ok(Some(Seen::All))
}

/// The names of all tables whose changes have events.
pub(super) async fn captured(
    queries: &mut Connection,
    settings: &Settings,
) -> Result<Vec<String>, ConnectionError> {
    let tables = catalog::tables(queries, settings).await?;
    Ok(tables.iter().map(|(database, table)| format!("{database}.{table}")).collect())
}

/// A statement that the server refuses depends on the signal or the table, and the connector goes on.
impl From<ConnectionError> for SnapshotError {
    fn from(error: ConnectionError) -> Self {
        if error.is(REBUILT) {
            return Self::Busy;
        }
        if error.server().is_some_and(ServerError::is_refusal) {
            return Self::Table(error.to_string());
        }
        Self::Task(error.into())
    }
}
