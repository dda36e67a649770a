//! The shell of the connector: reads from the server, lets the cores decide, and returns records.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytestring::ByteString;
use ottla_connect_core::{NOTES, TaskContext, TaskError};
use ottla_connect_data::{SourceOffset, SourceRecord, Value};
use ottla_debezium::batch::{Step, Steps, WHOLE_BATCH, next_batch};
use ottla_debezium::clock::now;
use ottla_debezium::signal_topic::SignalTopic;
use ottla_debezium::{CopyPacer, Timestamp};

use super::Lsn;
use super::catalog;
use super::chunk_query::TableQuery;
use super::feed::Feed;
use super::generated::GeneratedColumns;
use super::memory::Memory;
use super::pgoutput::{Message, Relation};
use super::position::Position;
use super::prepare::{open, passing_if_altered};
use super::proof::Proof;
use super::reread::{IncrementalSnapshot, are_visible, captured};
use super::reselect::Selected;
use super::scan::Scan;
use super::settings::{Settings, SnapshotMode};
use super::snapshot::Snapshot;
use super::start::{ServerFacts, SlotFacts, slot_question, went_back};
use super::stream::{OTHER_TRANSACTIONS, Outcome, Stream, StreamError};
use super::table::{ColumnError, Table, TableFacts};
use super::visibility::{AWAITING_STANDBY, RecentTransactions};
use super::watch::Watch;
use crate::chunks::ChunkReader;
use crate::databases::DecodeError;
use crate::databases::postgres::{Connection, ConnectionError, literal};

/// Reads the changes of a database.
pub struct PostgresSource {
    pub(super) settings: Arc<Settings>,
    /// For the catalogue and for snapshots.
    pub(super) queries: Connection,
    pub(super) phase: Phase,
    pub(super) server: ServerFacts,
    pub(super) run_id: String,
    pub(super) signals: SignalTopic,
    /// The table that is read again in chunks.
    pub(super) incremental: Option<IncrementalSnapshot>,
    pub(super) reader: ChunkReader<TableQuery>,
    pub(super) pacer: CopyPacer,
    /// See [`Source::table_topics`](ottla_connect_core::Source::table_topics).
    pub(super) table_topics: Vec<String>,
    /// How many chunks were read in this run.
    pub(super) chunks: u64,
    pub(super) watch: Watch,
    /// Whether the publication has its companion.
    pub(super) has_inserts: bool,
    /// Whether this start has created the slot.
    pub(super) has_new_slot: bool,
    /// Whether the position has news that no record has, such as a signal.
    pub(super) must_store: bool,
    /// The end of what Kafka has for good.
    pub(super) committed: Lsn,
    /// When a position was last stored that belongs to no record.
    stored: Instant,
}

pub(super) enum Phase {
    /// Tables are copied, the first of them now.
    Copying(Box<Copying>),
    /// Streaming begins at this position with the next batch: after a snapshot, or after a pause.
    Waiting(Box<Position>),
    Streaming(Box<Streaming>),
    /// `snapshot.mode=initial_only` has nothing more to do.
    Done,
}

pub(super) struct Copying {
    pub(super) snapshot: Snapshot,
    pub(super) tables: VecDeque<(Arc<Table>, Scan)>,
    pub(super) start: Position,
}

pub(super) struct Streaming {
    pub(super) stream: Stream,
    feed: Feed,
    generated: GeneratedColumns,
    heartbeat: Timestamp,
    /// The position to store after a batch without records.
    idle: Option<SourceOffset>,
    /// A table that a signal wants to be read while changes wait.
    pub(super) copying: Option<(Snapshot, Arc<Table>, Scan)>,
}

/// The least time between two positions that belong to no record.
const STORE_PAUSE: Duration = Duration::from_secs(1);

/// How long a commit of the log may take until queries see it.
const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(10);

/// The `SQLSTATE` of a slot that another connection reads.
const SLOT_IN_USE: &str = "55006";

/// The pause until a table can be read again.
const REREAD_PAUSE: Duration = Duration::from_millis(20);

/// After a crash of this process, the server notices within a moment that the slot is free.
const FIRST_SLOT_WAIT: Duration = Duration::from_millis(100);

/// How long a slot may still be in use when it is dropped.
const SLOT_END_TIMEOUT: Duration = Duration::from_secs(10);

impl PostgresSource {
    /// Connects, makes what is missing, and begins where the stored offset ends.
    ///
    /// # Errors
    ///
    /// The server cannot be reached or refuses something, or changes are missing.
    pub async fn start(context: TaskContext) -> Result<Self, TaskError> {
        let settings = Arc::new(Settings::of_task(&context)?);
        let server = Value::from(settings.events.prefix.clone());
        let own = || context.offsets.iter().filter(|(partition, _)| partition.get("server") == Some(&server));
        let stored = own()
            .find(|(partition, _)| partition.get(NOTES).is_none())
            .map(|(_, offset)| Position::read(offset));
        let memory = own().find_map(|(_, notes)| Memory::read(notes.get("tables")?.as_str()?));
        let queries = open(&settings).await?;
        let mut requests = stored.as_ref().map(|stored| stored.requests.clone()).unwrap_or_default();
        let signals = SignalTopic::open(
            context.topics.clone(),
            &settings.signals,
            &settings.events.prefix,
            &mut requests,
        )
        .await?;
        let reader = stored.as_ref().and_then(|stored| stored.reader.clone());
        let reader = reader.or_else(|| context.run_id.rsplit('-').next().map(Into::into));
        let mut source = Self {
            reader: ChunkReader::new(&settings.events.anew),
            table_topics: Vec::new(),
            pacer: CopyPacer::new(
                &settings.connector,
                &settings.events,
                &settings.warnings,
                context.topics.clone(),
            ),
            settings,
            queries,
            phase: Phase::Done,
            server: ServerFacts::default(),
            run_id: context.run_id.clone(),
            signals,
            incremental: None,
            chunks: 0,
            watch: Watch::new(),
            has_inserts: false,
            has_new_slot: false,
            must_store: false,
            committed: stored.as_ref().and_then(|stored| stored.commit).unwrap_or_default(),
            stored: Instant::now(),
        };
        Box::pin(source.begin(Position { requests, reader, ..Position::default() }, stored, memory, None))
            .await?;
        Ok(source)
    }

    /// The next records, about as many as have room. Waits some seconds for the first, and returns none if none comes: then
    /// [`idle_offset`](Self::idle_offset) may have a position to store.
    ///
    /// # Errors
    ///
    /// As for [`start`](Self::start).
    pub async fn next(&mut self, room: usize) -> Result<Vec<SourceRecord>, TaskError> {
        if let Phase::Waiting(position) = &self.phase {
            let position = Position::clone(position);
            Box::pin(self.stream(position)).await?;
        }
        let batch = self.read(room).await;
        if let Phase::Streaming(streaming) = &self.phase
            && streaming.stream.proof == Proof::Failed
            && (self.settings.snapshot == SnapshotMode::WhenNeeded
                || self.settings.events.anew.survives_lost_position())
        {
            let stored = streaming.stream.position().clone();
            let start = Position {
                requests: stored.requests.clone(),
                reader: stored.reader.clone(),
                ..Position::default()
            };
            (self.phase, self.committed) = (Phase::Done, Lsn::INVALID);
            Box::pin(self.begin(start, Some(stored), None, Some(went_back(OTHER_TRANSACTIONS)))).await?;
            return Ok(Vec::new());
        }
        batch
    }

    async fn read(&mut self, room: usize) -> Result<Vec<SourceRecord>, TaskError> {
        if let Phase::Streaming(streaming) = &self.phase
            && streaming.copying.is_none()
            && streaming.stream.sending.is_none()
        {
            if streaming.stream.position.requests.due().is_none() {
                self.reader.close();
            }
            Box::pin(self.estimate()).await?;
            if Instant::now() >= self.watch.due {
                Box::pin(self.watch()).await?;
            }
            // What the watch remembers is stored together with the tables that it wants to be read.
            if !self.watch.is_stored {
                self.must_store = true;
                return Ok(Vec::new());
            }
            // While changes keep coming, a batch does not look for signals.
            if let Ok(record) = tokio::time::timeout(Duration::ZERO, self.signals.next()).await {
                self.handle_record(record).await?;
            }
        }
        let records = next_batch(self, room).await?;
        if let Phase::Streaming(streaming) = &mut self.phase {
            let Streaming { stream, feed, generated, idle, .. } = &mut **streaming;
            // A keepalive also covers the messages that wait for nothing but their turn.
            if records.is_empty() && !generated.has_messages() && self.stored.elapsed() >= STORE_PAUSE {
                self.stored = Instant::now();
                *idle = feed
                    .idle()
                    .map(|end| stream.keepalive(end))
                    .transpose()?
                    .flatten()
                    .or_else(|| stream.unsent_commit());
            }
        }
        self.confirm();
        Ok(records)
    }

    /// Kafka has the offset for good, so the server may delete its log before it.
    pub fn committed(&mut self, offset: &SourceOffset) {
        self.committed = Position::read(offset).commit.unwrap_or_default();
        self.confirm();
    }

    fn confirm(&self) {
        if let Phase::Streaming(streaming) = &self.phase
            && streaming.stream.proof == Proof::Complete
        {
            // An offset from before a new beginning may lie ahead of the stream.
            streaming
                .feed
                .confirm(self.committed.min(streaming.stream.position().commit.unwrap_or_default()));
        }
    }

    /// A position to store although no table changed. The server may delete its log once it is [`committed`](Self::committed).
    pub fn idle_offset(&mut self) -> Option<SourceOffset> {
        let must_store = std::mem::take(&mut self.must_store);
        match &mut self.phase {
            Phase::Streaming(streaming) => {
                streaming.idle.take().or_else(|| must_store.then(|| streaming.stream.position().write()))
            }
            Phase::Waiting(position) => Some(position.write()),
            Phase::Copying(_) | Phase::Done => None,
        }
    }

    /// What the connector remembers of the tables, if that has changed: the partition, and the offset.
    pub fn notes(&mut self) -> Option<(SourceOffset, SourceOffset)> {
        if std::mem::replace(&mut self.watch.is_stored, true) {
            return None;
        }
        let partition = SourceOffset::from([("server", self.prefix()), (NOTES, "tables".into())]);
        Some((partition, SourceOffset::from([("tables", self.watch.memory.write())])))
    }

    /// Closes the connection that reads the slot. A table that is being copied would have to begin anew, so it keeps it.
    pub fn pause(&mut self) {
        self.reader.close();
        self.pacer.pause();
        if let Phase::Streaming(streaming) = &self.phase
            && streaming.copying.is_none()
        {
            self.phase = Phase::Waiting(Box::new(streaming.stream.position().clone()));
        }
    }

    /// `topic.prefix`, which names the partition of all offsets.
    pub fn prefix(&self) -> ByteString {
        self.settings.events.prefix.clone()
    }

    /// Ends reading. The slot stays and keeps the log, unless `slot.drop.on.stop` is set.
    ///
    /// # Errors
    ///
    /// The slot cannot be dropped.
    pub async fn stop(mut self) -> Result<(), TaskError> {
        // The slot is free once its connection has ended.
        self.phase = Phase::Done;
        if self.settings.drops_slot && self.settings.streams() {
            drop_slot(&mut self.queries, &self.settings.slot).await?;
        }
        Ok(())
    }

    /// Takes a line of the copy.
    async fn copy(&mut self) -> Result<Step, TaskError> {
        let Phase::Copying(copying) = &mut self.phase else { return Ok((0, Vec::new())) };
        if let Some((table, scan)) = copying.tables.front_mut() {
            if let Some(line) = scan.next(&mut self.queries).await? {
                let record = copying.snapshot.line(table, &line, now())?;
                return Ok((line.len(), record.into_iter().collect()));
            }
            copying.snapshot.end_table();
            copying.tables.pop_front();
            Box::pin(copying.begin_table(&mut self.queries, &self.settings)).await?;
            return Ok((0, Vec::new()));
        }
        let last = copying.snapshot.end(now())?;
        let start =
            Box::new(Position { requests: copying.snapshot.requests().clone(), ..copying.start.clone() });
        self.queries.query("COMMIT").await?;
        self.phase = if self.settings.streams() { Phase::Waiting(start) } else { Phase::Done };
        Ok((0, last.into_iter().collect()))
    }

    pub(super) async fn stream(&mut self, position: Position) -> Result<(), TaskError> {
        let types = catalog::read_types(&mut self.queries).await?;
        let feed = Feed::start(Box::pin(self.take_slot(&position)).await?, self.settings.address.clone());
        // The slot moves no more, now that this task has it.
        let slot = self.queries.query(&slot_question(&self.settings)).await?;
        let proof = Proof::new(
            &position,
            slot.first().and_then(|row| SlotFacts::read(row).confirmed).unwrap_or_default(),
        );
        let mut stream = Stream::new(Arc::clone(&self.settings), &self.run_id, types, position);
        stream.proof = proof;
        // Migrations are often made while the connector is paused.
        self.watch.due = Instant::now();
        for row in self.queries.query(AWAITING_STANDBY).await? {
            if let Some(transaction) = row.first().and_then(|id| id.as_deref()?.parse().ok()) {
                stream.inherited.get_or_insert_default().add(transaction);
            }
        }

        self.phase = Phase::Streaming(Box::new(Streaming {
            stream,
            feed,
            generated: GeneratedColumns::default(),
            heartbeat: now(),
            idle: None,
            copying: None,
        }));
        Ok(())
    }

    /// Begins to read the slot. A task of this connector that still has it was fenced, and its connection is ended.
    async fn take_slot(&mut self, position: &Position) -> Result<Connection, TaskError> {
        let (settings, reader) =
            (&self.settings, format!("Ottla {}", position.reader.as_deref().unwrap_or_default()));
        let command = self.server.stream_command(settings, position, self.has_inserts);
        let end_fenced = format!(
            "SELECT pg_catalog.pg_terminate_backend(a.pid) FROM pg_catalog.pg_replication_slots s \
             JOIN pg_catalog.pg_stat_activity a ON a.pid = s.active_pid WHERE s.slot_name = {} AND a.application_name = {}",
            literal(&settings.slot),
            literal(&reader)
        );
        let (mut waited, mut wait) = (Duration::ZERO, FIRST_SLOT_WAIT);
        loop {
            let mut connection = Connection::open_as(&settings.address, &reader).await?;
            let error = match connection.start_replication(&command).await {
                Ok(()) => return Ok(connection),
                Err(error) if error.has_code(SLOT_IN_USE) => error,
                Err(error) => return Err(error.into()),
            };
            if waited >= settings.slot_retry_delay * settings.slot_retries {
                let slot = &settings.slot;
                return Err(TaskError::retriable(format!(
                    "another process reads the slot {slot}: {error}; stop it, or choose another slot.name"
                )));
            }
            if let Err(error) = self.queries.query(&end_fenced).await {
                tracing::debug!(%error, "cannot terminate the connection of the fenced task");
            }
            if waited.is_zero() {
                tracing::info!(slot = settings.slot, "waiting for another process that reads the slot");
            }
            tokio::time::sleep(wait).await;
            waited += wait;
            wait = (wait * 2).min(settings.slot_retry_delay);
        }
    }

    /// Takes a message of the log, or a signal; none if none comes in time.
    async fn change(&mut self, wait: Duration) -> Result<Option<Step>, TaskError> {
        let Phase::Streaming(streaming) = &mut self.phase else { return Ok(None) };
        let Streaming { stream, feed, generated, heartbeat, .. } = &mut **streaming;
        if let Some(interval) = self.settings.events.heartbeat
            && Duration::from_micros((now().0 - heartbeat.0).unsigned_abs()) >= interval
        {
            *heartbeat = now();
            if let Some(query) = &self.settings.events.heartbeat_query {
                Box::pin(self.queries.query(&format!("SET LOCAL row_security = on; {query}"))).await?;
            }
            return Ok(Some((0, vec![stream.heartbeat(now())])));
        }

        let (start, length, message) = match generated.next_message() {
            Some(computed) => computed,
            None => {
                let received = match feed.ready().map_err(feed_error)? {
                    Some(received) => received,
                    None => {
                        let pause = self.settings.events.heartbeat.unwrap_or(wait).min(wait);
                        let pause = if stream.due().is_some() { pause.min(REREAD_PAUSE) } else { pause };
                        let pause = pause.min(self.watch.due.saturating_duration_since(Instant::now()));
                        tokio::select! {
                            received = feed.next() => received.map_err(feed_error)?,
                            record = self.signals.next() => {
                                Box::pin(self.handle_record(record)).await?;
                                return Ok(None);
                            }
                            () = tokio::time::sleep(pause) => return Ok(None),
                        }
                    }
                };
                let (start, bytes) = received;
                let decoded = (start, bytes.len(), Message::decode(bytes)?);
                if generated.is_lacking(&decoded.2) {
                    let requests = &mut stream.position.requests;
                    Box::pin(generated.compute(decoded, feed, &mut self.queries, requests)).await?;
                    return Ok(Some((0, Vec::new())));
                }
                decoded
            }
        };
        loop {
            match stream.handle(start, &message, now())? {
                Outcome::Records(records) => return Ok(Some((length, records))),
                Outcome::NeedsNames => {
                    let names = Box::pin(captured(&mut self.queries, &self.settings)).await?;
                    stream.learn_names(names);
                }
                Outcome::NeedsTypes => {
                    stream.learn_types(Box::pin(catalog::read_types(&mut self.queries)).await?)?
                }
                Outcome::NeedsValues(query) => {
                    let selected = Box::pin(select(&mut self.queries, &query, &stream.recent)).await?;
                    stream.learn_values(selected);
                }
                Outcome::NeedsTable(relation) => {
                    let must_look = Box::pin(self.learn_table(relation)).await?;
                    return Ok(Some((if must_look { WHOLE_BATCH } else { length }, Vec::new())));
                }
            }
        }
    }

    /// Takes the log's description of a table. Returns whether the watch must look at the catalogue before the next row.
    async fn learn_table(&mut self, mut relation: Relation) -> Result<bool, TaskError> {
        let Phase::Streaming(streaming) = &mut self.phase else { return Ok(false) };
        let Streaming { stream, generated, .. } = &mut **streaming;

        let facts = facts(&mut self.queries, &relation, &self.settings).await?;
        generated.learn_table(&mut relation, &facts, &mut self.queries).await?;
        if !stream.knows_types(&relation) {
            stream.learn_types(catalog::read_types(&mut self.queries).await?)?;
        }
        stream.learn_name(&relation);
        stream.learn_table(relation.clone(), facts)?;

        Ok(self.note_description(relation))
    }
}

impl Steps for PostgresSource {
    fn is_in_transaction(&self) -> bool {
        matches!(&self.phase, Phase::Streaming(streaming) if streaming.stream.has_unfinished_records())
    }

    async fn step(&mut self, wait: Duration) -> Result<Option<Step>, TaskError> {
        match self.phase {
            Phase::Copying(_) => {
                let step = self.copy().await?;
                Ok(Some(step)
                    .filter(|(_, records)| !records.is_empty() || !matches!(self.phase, Phase::Done)))
            }
            Phase::Streaming(ref streaming) if streaming.stream.sending.is_some() => {
                Box::pin(self.send_slice()).await.map(Some)
            }
            Phase::Streaming(ref streaming)
                if streaming.copying.is_none() && streaming.stream.has_due_migration() =>
            {
                Box::pin(self.send_migration()).await.map(Some)
            }
            Phase::Streaming(ref mut streaming) => {
                let wait = match streaming.copying {
                    Some(_) => wait,
                    None => self.pacer.attend(
                        &mut streaming.stream.position.requests,
                        &self.settings.events,
                        wait,
                        now,
                    ),
                };
                // Rare work is in boxes: the future of each message is as large as the largest that it may wait for.
                let reads_again = streaming.copying.is_some() || streaming.stream.due().is_some();
                if reads_again && let Some(read) = Box::pin(self.reread()).await? {
                    return Ok(Some(read));
                }
                self.reader.cancel();
                self.change(wait).await
            }
            Phase::Waiting(_) => Ok(None),
            Phase::Done => {
                tokio::time::sleep(wait).await;
                Ok(None)
            }
        }
    }
}

impl Copying {
    /// Begins to copy the first of the tables.
    pub(super) async fn begin_table(
        &mut self,
        queries: &mut Connection,
        settings: &Settings,
    ) -> Result<(), TaskError> {
        let Some((table, scan)) = self.tables.front_mut() else { return Ok(()) };
        let name = format!("{}.{}", table.schema, table.name);
        if !settings.snapshot_queries.is_empty() {
            // A query of the user chooses its rows, also by policies.
            let is_chosen = settings.snapshot_queries.contains_key(&name);
            queries.query(&format!("SET LOCAL row_security = {is_chosen}")).await?;
        }
        scan.fetch(queries).await.map_err(|error| match error {
            _ if error.has_code("42501") => TaskError::Stop(format!(
                "{name} cannot be read: {error}: grant the role {} the SELECT privilege on the whole table, or list the table in \
                 table.exclude.list",
                settings.address.user
            )),
            _ if settings.snapshot_queries.contains_key(&name) => error.into(),
            _ => passing_if_altered(error),
        })
    }
}

/// What the catalogue says of a table; nothing if it was dropped.
async fn facts(
    queries: &mut Connection,
    relation: &Relation,
    settings: &Settings,
) -> Result<TableFacts, ConnectionError> {
    Ok(catalog::read_facts(queries, &[relation.id], settings).await?.remove(&relation.id).unwrap_or_default())
}

/// Runs the query for the values that an update lacks, once queries see that update.
async fn select(
    queries: &mut Connection,
    query: &str,
    recent: &RecentTransactions,
) -> Result<Selected, ConnectionError> {
    if !await_visible(queries, recent).await? {
        return Ok(Selected::Refused("its commit waits for a synchronous standby".to_owned()));
    }

    match queries.query(query).await {
        Ok(mut rows) => Ok(rows.pop().map_or(Selected::Gone, Selected::Values)),
        // The table may have been altered since, so that the key's text no longer fits.
        Err(ConnectionError::Server(error))
            if error.is_refusal() || error.code.starts_with("22") || error.code == "3F000" =>
        {
            Ok(Selected::Refused(error.to_string()))
        }
        Err(error) => Err(error),
    }
}

/// Waits until queries see the transactions that have come from the log. Returns false if that takes too long.
pub(super) async fn await_visible(
    queries: &mut Connection,
    recent: &RecentTransactions,
) -> Result<bool, ConnectionError> {
    let start = Instant::now();
    while !are_visible(queries, recent).await? {
        if start.elapsed() >= VISIBILITY_TIMEOUT {
            return Ok(false);
        }
        tokio::time::sleep(REREAD_PAUSE).await;
    }
    Ok(true)
}

/// Drops a slot, which is free a moment after its connection has ended.
pub(super) async fn drop_slot(queries: &mut Connection, slot: &str) -> Result<(), ConnectionError> {
    let statement = format!("SELECT pg_catalog.pg_drop_replication_slot({})", literal(slot));
    let start = Instant::now();
    loop {
        match queries.query(&statement).await {
            // Another process may have taken the slot, and keep it.
            Err(error) if error.has_code(SLOT_IN_USE) && start.elapsed() < SLOT_END_TIMEOUT => {
                tokio::time::sleep(FIRST_SLOT_WAIT).await
            }
            dropped => return dropped.map(drop),
        }
    }
}

/// The server reads each change with the catalogue of its time, so no new publication helps against this error.
pub(super) fn feed_error(error: ConnectionError) -> TaskError {
    if error.has_code("42704") {
        return TaskError::Stop(format!(
            "{error}: the slot has changes from a period when the publication did not exist, and these changes are lost; stop the \
             connector, reset its offsets and resume it, to read the tables again"
        ));
    }
    error.into()
}

impl From<ConnectionError> for TaskError {
    fn from(error: ConnectionError) -> Self {
        match error.server() {
            Some(server) if server.is_refusal() => Self::Stop(error.to_string()),
            _ => Self::retriable(error.to_string()),
        }
    }
}

impl From<StreamError> for TaskError {
    fn from(error: StreamError) -> Self {
        Self::Stop(error.to_string())
    }
}

impl From<ColumnError> for TaskError {
    fn from(error: ColumnError) -> Self {
        Self::Stop(error.to_string())
    }
}

impl From<DecodeError> for TaskError {
    fn from(error: DecodeError) -> Self {
        ConnectionError::from(error).into()
    }
}
