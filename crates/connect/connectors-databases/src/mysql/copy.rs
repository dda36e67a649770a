//! The shell of a snapshot: meets the log at one position, and reads all tables.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_core::TaskError;
use ottla_debezium::batch::Step;
use ottla_debezium::clock::now;
use ottla_debezium::{Requests, SnapshotPlan};

use super::Product;
use super::catalog::{self, NO_RIGHTS, NO_SUCH_DATABASE, NO_SUCH_TABLE, UNKNOWN_COLUMN, refused};
use super::chunk::ChunkTable;
use super::chunk_query::Scan;
use super::former_names::FormerNames;
use super::inspection;
use super::inventory::Listing;
use super::log::{Log, OpenError, prove};
use super::position::Position;
use super::settings::{LockingMode, Settings, SnapshotMode};
use super::snapshot::{Snapshot, SnapshotTable, select_statement};
use super::source::{BinlogSource, Phase, list};
use super::start::cause;
use super::statement::TableName;
use super::table::Table;
use crate::databases::mysql::{Connection, quoted};

pub(super) struct Copying {
    snapshot: Snapshot,
    /// Each with its key, if it is read in the order of its chunks.
    tables: VecDeque<(SnapshotTable, Arc<Table>, Option<ChunkTable>)>,
    start: Position,
    listing: Listing,
    /// Keeps others from writing, with `snapshot.locking.mode=extended`.
    lock: Option<Connection>,
    /// For a verification.
    scan: Option<Scan>,
}

/// How a snapshot of all tables reads their rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rows {
    None,
    Transaction,
    /// While the log is read. `is_lost` says that the topics lack changes.
    Chunks {
        is_lost: bool,
    },
}

pub(super) const BEGIN: &str = "START TRANSACTION WITH CONSISTENT SNAPSHOT";

/// MySQL logs a transaction before others see it, and does not tell when they do. It is soon.
const VISIBLE_AFTER: Duration = Duration::from_secs(1);

/// The server's number for a lock that it did not get in time.
const LOCK_TIMEOUT: u16 = 1205;
/// And for a table that is newer than the transaction that reads it.
pub(super) const REBUILT: u16 = 1412;

impl BinlogSource {
    /// Reads all tables again, since changes are missing.
    pub(super) async fn recover(&mut self, sentence: &str, requests: Requests) -> Result<(), TaskError> {
        let anew = &self.settings.events.anew;
        let rows = if anew.recovers() || anew.starts_in_chunks() {
            anew.report_loss(cause(sentence), &self.settings.warnings);
            Rows::Chunks { is_lost: true }
        } else {
            self.report_gap(sentence);
            Rows::Transaction
        };
        self.snapshot(rows, requests, None).await
    }

    /// A snapshot tells the rows that exist, and not those that are gone.
    fn report_gap(&self, sentence: &str) {
        let text = format!(
            "{}. All captured tables were read again, but their topics keep rows that no longer exist on the server: to remove these rows \
             from target tables, empty the target tables and reset the connector's offsets",
            cause(sentence)
        );
        self.settings.warnings.incident("gap", text);
    }

    /// Opens the transaction of a snapshot. Returns a position behind which the log has all that the transaction does not see.
    async fn begin(&mut self, rows: Rows) -> Result<(Position, Option<Connection>), TaskError> {
        let (settings, queries) = (&self.settings, &mut self.queries);
        queries.query("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ").await?;
        if settings.locking != LockingMode::None && !matches!(rows, Rows::Chunks { .. }) {
            let lock = lock(settings, &catalog::tables(queries, settings).await?).await?;
            let position = catalog::position(queries, settings.product).await?;
            queries.query(BEGIN).await?;
            return Ok((position, Some(lock)));
        }
        if settings.product == Product::MariaDb {
            queries.query(BEGIN).await?;
            return Ok((catalog::seen_position(queries).await?, None));
        }
        // What is committed from here to the snapshot comes twice.
        let position = self.facts.counted(catalog::position(queries, settings.product).await?, settings);
        if position.gtids.is_none() {
            tokio::time::sleep(VISIBLE_AFTER).await;
        }
        queries.query(BEGIN).await?;
        Ok((position, None))
    }

    /// The position of a snapshot that broke off, if streaming can go on there. Only the log has the deletions of rows that it sent.
    async fn resumable(&mut self, position: Position) -> Result<Option<Position>, TaskError> {
        let position = Position { is_snapshot: false, ..self.facts.counted(position, &self.settings) };
        let opened = match self.facts.loss(&position, &self.settings) {
            _ if self.settings.snapshot == SnapshotMode::InitialOnly => {
                Err(OpenError::Lost("the first snapshot was interrupted".to_owned()))
            }
            Some(loss) => Err(OpenError::Lost(loss)),
            None => Log::open(&self.settings, &self.facts, &position, self.done(&position)?.as_ref()).await,
        };
        match opened {
            Ok(_) => return Ok(Some(position)),
            Err(OpenError::Lost(sentence)) => self.report_gap(&sentence),
            Err(OpenError::Other(error)) => return Err(error),
        }
        Ok(None)
    }

    /// `broken_off` is the position of an earlier snapshot that has sent rows.
    pub(super) async fn snapshot(
        &mut self,
        rows: Rows,
        requests: Requests,
        broken_off: Option<Position>,
    ) -> Result<(), TaskError> {
        let settings = Arc::clone(&self.settings);
        let has_copied = broken_off.is_some();
        let resumed = match broken_off {
            Some(position) => Box::pin(self.resumable(position)).await?,
            None => None,
        };
        let mut requests = requests;
        if let Some(position) = resumed.as_ref().filter(|_| settings.events.anew.is_on()) {
            let listing = list(&mut self.queries, &settings, &self.facts).await?;
            if requests.continue_snapshot(&plan(&listing.tables, &settings), settings.events.anew.announces) {
                // The changes since its start bring the rows that it has sent up to date.
                return Ok(
                    Box::pin(self.stream(Position { requests, ..position.clone() }, Some(listing))).await?
                );
            }
        }

        let (position, lock) = self.begin(rows).await?;
        let has_rows = rows == Rows::Transaction;
        let listing = list(&mut self.queries, &settings, &self.facts).await?;
        let tables = listing.tables.clone();
        let (variables, databases) = catalog::databases(&mut self.queries, &tables).await?;
        let lock = lock.filter(|_| settings.locking == LockingMode::Extended);
        let mut start = resumed.unwrap_or_else(|| self.facts.counted(position, &settings));
        if start.proof.is_none() && settings.snapshot != SnapshotMode::InitialOnly {
            start.proof = Some(prove(&settings, &self.facts, start.place()).await?.to_string().into());
        }
        if let Rows::Chunks { is_lost } = rows {
            let names = Vec::from_iter(tables.iter().map(|table| {
                (format!("{}.{}", table.name.0, table.name.1), !table.definition.key.is_empty())
            }));
            names.iter().try_for_each(|(name, _)| self.cascades.index.forget_table(name))?;
            requests.need_all(&names, is_lost, &settings.events);
        }
        let is_verification = settings.events.anew.is_verification;
        if is_verification {
            self.table_topics = tables
                .iter()
                .map(|table| settings.events.topic(&table.name.0, &table.name.1).to_string())
                .collect();
        }

        if rows == (Rows::Chunks { is_lost: true }) {
            start.gone = FormerNames::after_gap();
        }

        let start = Position { requests, has_copied, ..start };
        let mut snapshot = Snapshot::new(Arc::clone(&settings), &self.run_id, start.clone());
        snapshot.plan = (has_rows && settings.events.anew.is_on()).then(|| plan(&tables, &settings));
        self.ready.extend(snapshot.structure(variables, &databases, &tables, has_rows, now()));
        self.history.append(&std::mem::take(&mut snapshot.history), &settings.warnings).await?;
        let wants_rows = |table: &SnapshotTable| {
            let (database, name) = &table.name;
            has_rows && settings.wanted.snapshots.wants(&format!("{database}.{name}"))
        };
        let with_schemas = |table: SnapshotTable| {
            let made = Table::of_definition([&table.name.0, &table.name.1], &table.definition, &settings);
            if made.events.key_places().is_empty() {
                inspection::repetitions(&settings, &table, &start);
            }
            let made = Arc::new(made);
            let chunks = ChunkTable::new(table.clone(), Arc::clone(&made))
                .filter(|_| settings.events.anew.is_wanted());
            if is_verification {
                inspection::missing_columns(&settings, &table);
            }
            (table, made, chunks)
        };
        let tables: VecDeque<_> = tables.into_iter().filter(wants_rows).map(with_schemas).collect();
        if let Some((first, _, chunks)) = tables.front() {
            select(&mut self.queries, first, chunks.as_ref(), &settings).await?;
        }
        let scan = is_verification.then(|| Scan::new(&settings));
        self.phase = Phase::Copying(Box::new(Copying { snapshot, tables, start, listing, lock, scan }));
        Ok(())
    }

    /// Takes a row of a table; after the last one, streaming begins.
    pub(super) async fn copy(&mut self) -> Result<Step, TaskError> {
        let Phase::Copying(copying) = &mut self.phase else { return Ok((0, Vec::new())) };
        let Copying { snapshot, tables, scan, .. } = &mut **copying;
        if let Some((_, table, chunks)) = tables.front() {
            let row = match (scan, chunks) {
                (Some(scan), Some(chunks)) => Box::pin(scan.next(&mut self.queries, chunks)).await?,
                _ => self.queries.row().await?,
            };
            if let Some(mut row) = row {
                let length = row.iter().flatten().map(|value| value.len() + 8).sum();
                let place = chunks.as_ref().map(|chunks| chunks.split_place(&mut row)).unwrap_or_default();
                let record = snapshot.placed_row(table, row, place, now())?;
                return Ok((length, record.into_iter().collect()));
            }
            snapshot.end_table();
            tables.pop_front();
            if let Some((next, _, chunks)) = tables.front() {
                Box::pin(select(&mut self.queries, next, chunks.as_ref(), &self.settings)).await?;
            }
            return Ok((0, Vec::new()));
        }
        let last = snapshot.end(now())?;
        let start = Position { requests: copying.snapshot.requests().clone(), ..copying.start.clone() };
        let listing = std::mem::take(&mut copying.listing);
        drop(copying.lock.take());
        self.queries.query("COMMIT").await?;
        if self.settings.snapshot == SnapshotMode::InitialOnly {
            self.phase = Phase::Done(Some(Box::new(start)));
        } else {
            // The log has grown, and the proof is checked against its files.
            self.facts.files = catalog::files(&mut self.queries).await?;
            Box::pin(self.stream(start, Some(listing))).await?;
        }
        Ok((0, last.into_iter().collect()))
    }
}

/// Keeps others from writing until the connection ends: to all tables, or to those that are read.
pub(super) async fn lock(settings: &Settings, tables: &BTreeSet<TableName>) -> Result<Connection, TaskError> {
    let mut lock = catalog::connect(settings).await?;
    let seconds = settings.lock_timeout.as_secs().max(1);
    lock.query(&format!("SET SESSION lock_wait_timeout={seconds}")).await?;
    let locked = match lock.query("FLUSH TABLES WITH READ LOCK").await {
        Err(error) if NO_RIGHTS.iter().any(|code| error.is(*code)) && !tables.is_empty() => {
            let names =
                tables.iter().map(|(database, table)| format!("{}.{} READ", quoted(database), quoted(table)));
            lock.query(&format!("LOCK TABLES {}", names.collect::<Vec<_>>().join(", "))).await
        }
        locked => locked,
    };
    match locked {
        Ok(_) => Ok(lock),
        Err(error) if error.is(LOCK_TIMEOUT) => {
            let cause = format!(
                "other transactions have locked the tables for more than {seconds} s: wait for them, increase snapshot.lock.timeout.ms, or \
                 set snapshot.locking.mode=none"
            );
            Err(TaskError::retriable(cause))
        }
        Err(error) => Err(refused(error, settings)),
    }
}

/// The tables of a first snapshot, each with the key of its chunks.
fn plan(tables: &[SnapshotTable], settings: &Settings) -> SnapshotPlan {
    let planned = |table: &SnapshotTable| {
        let made = Table::of_definition([&table.name.0, &table.name.1], &table.definition, settings);
        let key = ChunkTable::new(table.clone(), Arc::new(made)).map(|_| table.definition.key.clone());
        (format!("{}.{}", table.name.0, table.name.1), key.unwrap_or_default())
    };
    SnapshotPlan::new(tables.iter().map(planned).collect())
}

/// Begins to read a table for the snapshot.
async fn select(
    queries: &mut Connection,
    table: &SnapshotTable,
    chunks: Option<&ChunkTable>,
    settings: &Settings,
) -> Result<(), TaskError> {
    if chunks.is_some() && settings.events.anew.is_verification {
        return Ok(());
    }

    let statement = chunks.map_or_else(|| select_statement(table, settings), ChunkTable::whole_statement);
    let name = format!("{}.{}", table.name.0, table.name.1);
    queries.select(&statement).await.map_err(|error| {
        let has_changed =
            [NO_SUCH_DATABASE, NO_SUCH_TABLE, UNKNOWN_COLUMN, REBUILT].iter().any(|code| error.is(*code));
        if has_changed && !settings.snapshot_queries.contains_key(&name) {
            let cause =
                format!("{name} was altered or dropped during the snapshot, which is restarted: {error}");
            return TaskError::retriable(cause);
        }
        refused(error, settings)
    })
}
