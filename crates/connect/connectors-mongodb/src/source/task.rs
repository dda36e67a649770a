//! The shell of the source: a snapshot if one is due, and then the change stream.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use mongodb::bson::Timestamp;
use mongodb::error::Error;
use mongodb::raw_batch_cursor::RawBatchCursor;
use ottla_connect_core::{Source, TaskContext, TaskError, TopicRecord, Warnings, Work};
use ottla_connect_data::{SourceOffset, SourceRecord};
use ottla_debezium::anew::Stage;
use ottla_debezium::batch::{SHARED_TOPIC, Step, Steps, next_batch};
use ottla_debezium::clock::now;
use ottla_debezium::document::iso_time;
use ottla_debezium::signal_topic::SignalTopic;
use ottla_debezium::{CopyPacer, Requests, SignalSettings, SnapshotPlan, signal_topic};

use super::event::{Events, partition};
use super::inspection::{self, NO_COLLECTION};
use super::position::Position;
use super::reread::next_chunk;
use super::server::{self, Listed, Server};
use super::settings::{Settings, SnapshotMode};
use super::snapshot::Snapshot;
use super::stream::Stream;
use crate::connection::{INSPECTION, code};

/// `InvalidResumeToken` and `ChangeStreamHistoryLost`.
const LOST: [i32; 2] = [260, 286];

/// `ChangeStreamFatalError`: the stream lacks the change of its token, or a pipeline has altered a token.
const FATAL: i32 = 280;

/// So often in a row the task opens the stream again by itself.
const REOPENINGS_MAX: u32 = 10;

/// A change is above 16 MB, and the server cannot split it.
const TOO_LARGE: i32 = 10334;

/// How long the task waits for changes between two chunks.
const CHUNK_PAUSE: Duration = Duration::from_millis(1);

pub(super) struct MongoSource {
    settings: Arc<Settings>,
    warnings: Warnings,
    server: Server,
    events: Events,
    snapshot: Option<Box<Snapshot>>,
    /// Has its position once the snapshot has ended.
    stream: Stream,
    cursor: Option<RawBatchCursor>,
    /// Whether the position must be stored at once: a task that starts without it would miss the changes since.
    is_due: bool,
    /// The last position that was stored without a record.
    stored: SourceOffset,
    requests: Requests,
    signals: SignalTopic,
    pacer: CopyPacer,
    /// Whether a chunk comes before the next changes. They take turns.
    is_chunks_turn: bool,
    heartbeat: Instant,
    /// How often the stream was opened again since its last answer.
    reopenings: u32,
    notes: Option<(SourceOffset, SourceOffset)>,
}

/// Looks at the server and its collections as a task does at its start.
pub(super) async fn inspect(context: TaskContext) -> Result<(), TaskError> {
    let settings = Arc::new(Settings::read(&context.settings)?);
    let server = Server::open(&settings, Some(INSPECTION)).await?;
    if settings.snapshot != SnapshotMode::InitialOnly {
        server.present().await?;
        inspection::advise(&settings, &context.warnings);
    }
    inspection::report(&settings, &server.collections().await?, &context.warnings);
    Ok(())
}

impl MongoSource {
    pub(super) async fn start(context: TaskContext) -> Result<Self, TaskError> {
        let settings = Arc::new(Settings::read(&context.settings)?);
        let stored = stored(&context, &settings)?;
        let server = Server::open(&settings, None).await?;
        let collections = server.collections().await?;
        inspection::report(&settings, &collections, &context.warnings);
        let own = context.offsets.iter().find(|(known, _)| *known == partition(&settings));
        let mut requests = own.map(|(_, offset)| Requests::read(offset)).unwrap_or_default();
        let topic = signal_topic(|key| context.settings.get(key).map(String::as_str))
            .filter(|_| settings.events.anew.is_on());
        let signals = SignalSettings { topic, ..SignalSettings::default() };
        let signals =
            SignalTopic::open(context.topics.clone(), &signals, &settings.events.prefix, &mut requests)
                .await?;
        let mut source = Self {
            pacer: CopyPacer::new(
                &context.connector,
                &settings.events,
                &context.warnings,
                context.topics.clone(),
            ),
            requests,
            signals,
            is_chunks_turn: false,
            events: Events::new(Arc::clone(&settings), context.warnings.clone(), &context.run_id),
            warnings: context.warnings.clone(),
            notes: Some(inspection::notes(&context, &settings)),
            settings,
            server,
            snapshot: None,
            stream: Stream::default(),
            cursor: None,
            is_due: false,
            stored: Position::default().write(),
            heartbeat: Instant::now(),
            reopenings: 0,
        };
        match stored {
            Some(stored) if !stored.is_snapshot && source.settings.snapshot != SnapshotMode::Always => {
                if source.settings.reads_documents() {
                    inspection::report_gained(&context, &source.settings, &collections, &mut source.requests);
                }
                source.stream = Stream::at(stored);
            }
            earlier => source.begin_snapshot(earlier.filter(Position::is_known)).await?,
        }
        Ok(source)
    }

    /// The topics may have documents that were deleted since an `earlier` position, so the changes go on from there while they can.
    async fn begin_snapshot(&mut self, earlier: Option<Position>) -> Result<(), TaskError> {
        let (position, time) = self.start_of_changes(earlier.clone()).await?;
        let mut collections = self.server.collections().await?;
        collections.retain(|listed| {
            let (database, name) = &listed.namespace;
            self.settings.reads_documents()
                && !listed.is_view
                && self.settings.snapshots.wants(&format!("{database}.{name}"))
        });
        let planned =
            |listed: &Listed| (format!("{}.{}", listed.namespace.0, listed.namespace.1), vec!["_id".into()]);
        let plan = self
            .settings
            .events
            .anew
            .is_on()
            .then(|| SnapshotPlan::new(collections.iter().map(planned).collect()));
        if earlier.as_ref() == Some(&position)
            && plan.as_ref().is_some_and(|plan| self.requests.continue_snapshot(plan, false))
        {
            // The changes since its start bring the documents that it has sent up to date.
            self.stream = Stream::at(Position { is_snapshot: false, ..position });
            return Ok(());
        }

        let collections = collections.into_iter().map(|listed| listed.namespace).collect();
        self.snapshot = Some(Box::new(Snapshot::new(collections, position, time, plan)));
        Ok(())
    }

    async fn names(&mut self) -> Result<Vec<String>, TaskError> {
        let collections = self.server.collections().await?.into_iter().filter(|listed| !listed.is_view);
        Ok(collections.map(|listed| format!("{}.{}", listed.namespace.0, listed.namespace.1)).collect())
    }

    async fn handle_signal(&mut self, record: &TopicRecord) -> Result<(), TaskError> {
        if let Some(signal) = self.signals.signal(record) {
            let names = self.names().await?;
            self.requests.handle(&signal, &names, &self.settings.events);
        }
        self.requests.handled_signals(record.offset + 1);
        self.is_due = true;
        Ok(())
    }

    async fn start_of_changes(
        &mut self,
        earlier: Option<Position>,
    ) -> Result<(Position, Option<Timestamp>), TaskError> {
        if self.settings.snapshot == SnapshotMode::InitialOnly {
            // A server without a replica set has no position, and can be copied all the same.
            return match self.server.present().await {
                Err(TaskError::Stop(_)) => Ok((Position::default(), None)),
                other => other,
            };
        }
        let (present, time) = self.server.present().await?;
        let Some(earlier) = earlier else { return Ok((present, time)) };
        // The first batch is always empty, and the server looks for the token only with the second.
        let probe = async { self.server.changes(&earlier).await?.skip(1).next().await.transpose() };
        match probe.await {
            Ok(_) => Ok((earlier, time)),
            Err(error) if is_lost(&error) => {
                self.report_gap(&earlier);
                Ok((present, time))
            }
            Err(error) => Err(server::failure(&error)),
        }
    }

    /// The records of the next change; none if none comes in time.
    async fn change(&mut self, wait: Duration) -> Result<Option<Step>, TaskError> {
        if let Some(step) =
            self.stream.poll(&mut self.events, &mut self.requests, now()).map_err(TaskError::Stop)?
        {
            return Ok(Some(step));
        }
        if let Ok(record) = tokio::time::timeout(Duration::ZERO, self.signals.next()).await {
            Box::pin(self.handle_signal(&record)).await?;
            return Ok(None);
        }
        let mut wait = self.pacer.attend(&mut self.requests, &self.settings.events, wait, now);
        if let (Some(table), Some((_, Stage::Opening))) = (self.requests.due(), self.requests.copy()) {
            let (name, names) = (table.name.clone(), Box::pin(self.names()).await?);
            if !self.settings.events.has_own_topic(&name, names.iter().map(String::as_str)) {
                self.warnings.incident(
                    format!("unread:{name}"),
                    format!("{name} cannot be re-snapshotted: {SHARED_TOPIC}"),
                );
                self.requests.give_up_table();
            }
        }
        if self.requests.due().is_some() {
            self.is_chunks_turn = !self.is_chunks_turn;
            if self.is_chunks_turn {
                return Box::pin(next_chunk(
                    &self.server,
                    &mut self.events,
                    &self.stream.position,
                    &mut self.requests,
                ))
                .await;
            }
            wait = wait.min(CHUNK_PAUSE);
        }
        if self.settings.events.heartbeat.is_some_and(|interval| self.heartbeat.elapsed() >= interval) {
            self.heartbeat = Instant::now();
            return Ok(Some((
                0,
                vec![self.events.heartbeat(self.stream.position.write_with(&self.requests), now())],
            )));
        }
        let pause = self.settings.events.heartbeat.unwrap_or(wait).min(wait);
        match Box::pin(self.receive(pause)).await {
            Ok(has_come) => Ok((!wait.is_zero() && (has_come || pause < wait)).then(Step::default)),
            Err(error) => Box::pin(self.handle_error(&error)).await.map(|()| Some(Step::default())),
        }
    }

    /// Returns whether the server has answered in time. If not, the next call gets that answer.
    async fn receive(&mut self, wait: Duration) -> Result<bool, Error> {
        let cursor = match &mut self.cursor {
            Some(cursor) => cursor,
            None => self.cursor.insert(self.server.changes(&self.stream.position).await?),
        };
        let Ok(batch) = tokio::time::timeout(wait, cursor.next()).await else { return Ok(false) };
        match batch.transpose()? {
            Some(batch) => self.stream.handle_batch(server::documents(&batch)?, batch.as_raw_document()),
            // The database or collection of `capture.target` was dropped, and may come again.
            None => self.cursor = None,
        }
        self.reopenings = 0;
        Ok(true)
    }

    async fn handle_error(&mut self, error: &Error) -> Result<(), TaskError> {
        let position = &self.stream.position;
        if is_lost(error) && self.settings.snapshot == SnapshotMode::WhenNeeded {
            self.report_gap(position);
            self.cursor = None;
            return self.begin_snapshot(None).await;
        }
        // With `snapshot.mode=always`, a new start would read all collections again after each election.
        let is_passing = !is_lost(error) && matches!(server::failure(error), TaskError::Again { .. });
        if is_passing && self.settings.snapshot == SnapshotMode::Always && self.reopenings < REOPENINGS_MAX {
            (self.stream, self.cursor) = (Stream::at(position.clone()), None);
            self.reopenings += 1;
            tokio::time::sleep(Duration::from_millis(200) * self.reopenings).await;
            return Ok(());
        }
        Err(match server::failure(error) {
            TaskError::Stop(cause) | TaskError::Again { cause, .. }
                if is_lost(error) && code(error) == Some(FATAL) =>
            {
                TaskError::Stop(format!(
                    "the change stream does not contain the event of the stored resume token. If you have narrowed the connector's filters, \
                     undo that, wait until it has stored a resume token while the stream is idle, and narrow them again. If the server was \
                     restored, changes are lost: set snapshot.mode=when_needed to read the collections again. {cause}"
                ))
            }
            TaskError::Stop(cause) | TaskError::Again { cause, .. } if is_lost(error) => {
                TaskError::Stop(format!(
                    "{}: set snapshot.mode=when_needed to read the collections again, and increase the oplog retention (minRetentionHours). \
                     {cause}",
                    gap(position)
                ))
            }
            TaskError::Stop(cause) if code(error) == Some(TOO_LARGE) => TaskError::Stop(format!(
                "a change is too large for this server to send: upgrade MongoDB to 6.0.9 or later, choose a capture.mode that includes \
                 fewer documents, or set cursor.oversize.handling.mode=skip. {cause}"
            )),
            other => other,
        })
    }

    fn report_gap(&self, position: &Position) {
        let text = format!(
            "{}. The collections were read again, but no delete events were sent for documents that were deleted meanwhile",
            gap(position)
        );
        self.warnings.incident("gap", text);
    }
}

fn is_lost(error: &Error) -> bool {
    code(error).is_some_and(|code| {
        LOST.contains(&code) || code == FATAL && error.kind.to_string().contains("not found")
    })
}

fn gap(position: &Position) -> String {
    let time =
        position.time.map(|at| format!(" of {}Z", iso_time(i64::from(at.time) * 1000))).unwrap_or_default();
    format!("changes are lost, since the oplog no longer has the resume token{time}")
}

/// The position of the last run, if there was one.
fn stored(context: &TaskContext, settings: &Settings) -> Result<Option<Position>, TaskError> {
    let own = partition(settings);
    if let Some((_, offset)) = context.offsets.iter().find(|(partition, _)| *partition == own) {
        let position = Position::read(offset);
        // A copy of a server without a replica set leaves no place to go on from.
        return Ok(Some(position)
            .filter(|position| position.is_known() || settings.snapshot == SnapshotMode::InitialOnly));
    }
    let mut older =
        context.offsets.iter().filter(|(partition, _)| partition.get("server_id") == own.get("server_id"));
    match (older.next(), older.next()) {
        (Some(_), Some(_)) => Err(TaskError::Stop(
            "an older version of Debezium stored an offset for each shard: run the connector once with ottla.runtime=java, or reset its offsets"
                .to_owned(),
        )),
        // Before version 2.6, the partition also named the replica set.
        (only, _) => Ok(only.map(|(_, offset)| Position::read(offset)).filter(Position::is_known)),
    }
}

impl Steps for MongoSource {
    fn is_in_transaction(&self) -> bool {
        self.snapshot.is_none() && self.stream.transaction.is_some()
    }

    async fn step(&mut self, wait: Duration) -> Result<Option<Step>, TaskError> {
        if let Some(snapshot) = &mut self.snapshot {
            if let Some(step) = snapshot.next(&self.server, &mut self.events, &mut self.requests).await? {
                return Ok(Some(step));
            }
            self.stream = Stream::at(std::mem::take(&mut snapshot.position));
            (self.snapshot, self.is_due) = (None, true);
        }
        if self.is_due {
            return Ok(None);
        }
        if self.settings.snapshot == SnapshotMode::InitialOnly {
            tokio::time::sleep(wait).await;
            return Ok(None);
        }
        self.change(wait).await
    }
}

impl Source for MongoSource {
    fn next(&mut self, room: usize) -> Work<'_, Vec<SourceRecord>> {
        Box::pin(async move {
            let records = next_batch(self, room).await?;
            if records.iter().any(|record| record.record.topic != self.settings.events.heartbeat_topic) {
                self.warnings.end_condition(NO_COLLECTION);
            }
            Ok(records)
        })
    }

    fn splits_transaction(&self) -> bool {
        self.is_in_transaction()
    }

    fn has_ended(&self) -> bool {
        self.snapshot.is_none() && self.settings.snapshot == SnapshotMode::InitialOnly
    }

    /// The server trims its oplog by itself.
    fn committed(&mut self, _: &SourceOffset) {}

    fn idle_offset(&mut self) -> Option<SourceOffset> {
        let offset = self.stream.position.write_with(&self.requests);
        let has_moved = std::mem::take(&mut self.is_due) || offset != self.stored;
        if self.snapshot.is_some()
            || !has_moved
            || !self.stream.position.is_known() && self.settings.snapshot != SnapshotMode::InitialOnly
        {
            return None;
        }
        self.stored = offset.clone();
        Some(offset)
    }

    fn idle_partition(&self) -> Option<SourceOffset> {
        Some(partition(&self.settings))
    }

    fn notes(&mut self) -> Option<(SourceOffset, SourceOffset)> {
        self.notes.take()
    }

    fn stop(self: Box<Self>) -> Work<'static, ()> {
        Box::pin(async { Ok(()) })
    }
}
