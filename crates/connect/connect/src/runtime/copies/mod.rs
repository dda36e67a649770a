//! Keeps the tables of a sink apart and right: one in trouble waits alone, and one that is wrong gets a new copy.
//!
//! Where a copy begins or ends, its partition stops until all earlier records are written and committed. So no record meets the
//! wrong table after a crash, and the topic of states says which table the next one is for.

mod appending;
mod divergence;
mod holds;
mod migrations;
mod requests;
mod source;
mod verify;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerRecord};
use ottla_connect_core::{
    Batches, COPY_HEADER, CopyMark, CopyRoute, CopyStep, Destination, MigrationMark, REPEAT_HEADER,
    REQUESTED_REPEAT, SKIP_HEADER, Sealing, TaskError, Trouble, TroubleKind, copy_step, rounded_rows,
};
use ottla_connect_data::topics::{CopyState, Filling, Settings, StatusRecord};
use ottla_connect_data::{ByteString, SinkRecord};
use ottla_record::Offset;
use tokio::time::Instant;

pub(super) use self::appending::appends;
use self::appending::takes_key_from_value;
pub(super) use self::divergence::divergence;
use self::holds::{FAILURES_BEFORE_COPY, Holds};
use self::migrations::migration_of;
pub(super) use self::requests::snapshot;
use self::source::CopySource;
pub(super) use self::verify::Verifications;
use super::pipeline::{Pipeline, Refusal};
use super::sink::{Partition, Writing, consumer_error};
use super::state::statuses;
use super::task::Task;

/// A sink that is behind may yet meet the copy that it needs, so it asks only after so long.
const ASK_WHILE_BEHIND: Duration = Duration::from_secs(30);

/// The pause until a sink asks again. The source may have been created anew since.
const ASK_AGAIN: Duration = Duration::from_secs(300);

/// The longest time between two looks while a table waits.
pub(super) const ATTENTION: Duration = Duration::from_millis(250);

const UNORDERED: &str = "the topic has several partitions, or the target cannot replace tables";

/// What a task knows of its tables.
#[derive(Default)]
pub(super) struct Copies {
    /// The topics with one partition, if the sink keeps copies of tables.
    topics: BTreeMap<ByteString, TopicCopy>,
    holds: Holds,
    /// See [`appends`].
    appends: bool,
    takes_key_from_value: bool,
    /// A transform may give columns other names and values than those of a migration.
    has_transforms: bool,
    /// Whether the status has something to say of tables.
    is_shown: bool,
}

#[derive(Default)]
struct TopicCopy {
    state: CopyState,
    /// As the topic of states has it.
    stored: CopyState,
    source: Option<CopySource>,
    /// What must happen before the next record.
    barrier: Option<Barrier>,
    /// When the need was noticed, or the source last asked.
    since: Option<(Instant, bool)>,
    /// Why the source could not be asked.
    unasked: Option<String>,
    /// The records of the copy that this run has taken.
    rows: u64,
    /// See [`CopyRoute::is_resumed`].
    is_resumed: bool,
}

enum Barrier {
    /// The first record is missing if a transform drops it.
    Begin { offset: i64, mark: CopyMark, first: Option<Box<SinkRecord>> },
    /// The row that carries the migration is missing if a transform drops it.
    Migrate { mark: MigrationMark, sample: Option<Box<SinkRecord>> },
    /// The fresh table is of no use.
    Abandon,
}

impl TopicCopy {
    fn need(&mut self, cause: String, has_surplus: bool) {
        self.state.has_surplus |= has_surplus;
        if self.state.need.is_none() {
            (self.state.need, self.since) = (Some(cause), None);
        }
    }

    fn route(&self) -> CopyRoute {
        let is_fresh = self.state.filling.as_ref().is_some_and(|filling| filling.table.is_some());
        CopyRoute { can_ask: self.source.is_some(), is_fresh, is_resumed: self.is_resumed }
    }

    /// Whether the copy's last record lies before this offset.
    fn has_ended(&self, next: Option<Offset>) -> bool {
        let last = self.state.filling.as_ref().and_then(|filling| filling.last);
        last.zip(next).is_some_and(|(last, next)| next.0 > last)
    }
}

pub(super) fn mark_of(raw: &ConsumerRecord<'_>) -> Option<CopyMark> {
    CopyMark::read(raw.headers().find(|(key, _)| *key == COPY_HEADER.as_bytes())?.1?)
}

/// A user may have requested a snapshot for the very purpose of appending its rows. A converter may have put the value in quotes.
fn is_unrequested_repeat(key: &[u8], value: Option<&[u8]>) -> bool {
    key == REPEAT_HEADER.as_bytes()
        && !String::from_utf8_lossy(value.unwrap_or_default()).contains(REQUESTED_REPEAT)
}

/// The record as the sink would get it. None if a transform drops it, or a converter refuses it.
async fn sample(
    pipeline: &mut Pipeline,
    raw: &ConsumerRecord<'_>,
) -> Result<Option<Box<SinkRecord>>, TaskError> {
    match pipeline.read(raw).await {
        Err(Refusal::Task(error)) => Err(error),
        read => Ok(read.ok().flatten().map(Box::new)),
    }
}

fn place((topic, index): &Partition) -> TopicPartition {
    TopicPartition::new(&**topic, *index)
}

impl Copies {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            appends: appends(settings),
            takes_key_from_value: takes_key_from_value(settings),
            has_transforms: settings.get("transforms").is_some_and(|names| !names.trim().is_empty()),
            ..Self::default()
        }
    }

    /// Whether the partition must not be read now.
    pub(super) fn is_held(&self, partition: &Partition) -> bool {
        self.holds.is_held(partition)
            || self.topics.get(&partition.0).is_some_and(|copy| copy.barrier.is_some())
    }

    /// Whether the task must look after its tables soon.
    pub(super) fn needs_attention(&self) -> bool {
        self.is_shown
    }

    pub(super) fn forget(&mut self, partitions: &[Partition]) {
        for partition in partitions {
            self.holds.end(partition);
            self.topics.remove(&partition.0);
        }
    }
}

impl Writing {
    /// The task reads the only partition of this topic from now on.
    pub(super) fn take_up_copy(&mut self, topic: &ByteString, is_resumed: bool) {
        if self.sink.copies().is_none() {
            return;
        }
        let known = self.topics.worker.state.read();
        let state = known.statuses.find(&self.topics.connector).and_then(|known| known.copies.get(&**topic));
        let state = state.cloned().unwrap_or_default();
        drop(known);
        self.copies.is_shown |= state.need.is_some() || state.filling.is_some();
        let is_broken = state.filling.as_ref().is_some_and(|filling| filling.id == Filling::BROKEN);
        let barrier = is_broken.then_some(Barrier::Abandon);
        self.copies.topics.insert(
            topic.clone(),
            TopicCopy { stored: state.clone(), state, barrier, is_resumed, ..TopicCopy::default() },
        );
        self.find_source(topic);
    }

    /// Looks for the source again, whose settings may have changed, and tells the sink.
    pub(super) fn find_source(&mut self, topic: &str) {
        let Some(copy) = self.copies.topics.get_mut(topic) else { return };
        copy.source = CopySource::find(&self.topics.worker, topic).filter(|_| self.topics.is_own_cluster);
        if let Some(sink) = self.sink.copies() {
            sink.set_route(&topic.into(), copy.route());
        }
    }

    /// Records have left a topic unread. Returns whether a new copy will mend that.
    pub(super) fn handle_gap(&mut self, topic: &str, has_read: bool) -> bool {
        self.find_source(topic);
        let Some(copy) = self.copies.topics.get_mut(topic) else { return false };
        if copy.state.break_off() {
            copy.barrier = Some(Barrier::Abandon);
        }
        if copy.source.is_some() {
            copy.need("records were deleted from the topic before the sink read them".to_owned(), has_read);
        }
        self.copies.is_shown = true;
        copy.source.is_some()
    }

    /// Whether the sink gets this record. None if the partition must stop before it.
    pub(super) async fn admit(&mut self, raw: &ConsumerRecord<'_>) -> Result<Option<bool>, TaskError> {
        if let Some(migration) = migration_of(raw) {
            return Box::pin(self.admit_migration(raw, migration)).await;
        }

        let (mark, offset) = (mark_of(raw), raw.offset().0);
        let is_skipped = raw.headers().any(|(key, _)| key == SKIP_HEADER.as_bytes());
        // A query of SQL passes a repeated row on without its mark. It is of use only where it replaces a row by its key.
        let is_repeat = || raw.headers().any(|(key, value)| is_unrequested_repeat(key, value));
        let replaces_row = !self.copies.appends && (raw.key().is_some() || self.copies.takes_key_from_value);
        if mark.is_none() && !replaces_row && is_repeat() {
            return Ok(Some(false));
        }

        let Some(copy) = self.copies.topics.get_mut(raw.topic()) else {
            let keeps_rows = self.sink.keeps_rows();
            // The rows of a table without a key come twice.
            if keeps_rows
                && mark.as_ref().is_some_and(|mark| {
                    mark.is_last && (mark.has_surplus || raw.key().is_none() && mark.empty.is_none())
                })
            {
                self.report_surplus(raw.topic(), UNORDERED);
            }
            return Ok(Some(mark.is_none_or(|mark| mark.empty.is_none()) && !(keeps_rows && is_skipped)));
        };
        if copy.barrier.is_some() {
            return Ok(None);
        }
        copy.barrier = match (copy_step(&mut copy.state, offset, mark.as_ref(), is_skipped), mark) {
            (step @ (CopyStep::Take | CopyStep::Drop), _) => {
                copy.rows += 1;
                return Ok(Some(step == CopyStep::Take));
            }
            (CopyStep::Begin, Some(mark)) => {
                Some(Barrier::Begin { offset, mark, first: sample(&mut self.pipeline, raw).await? })
            }
            (CopyStep::End, _) => None,
            _ => Some(Barrier::Abandon),
        };
        self.copies.is_shown = true;
        Ok(None)
    }

    /// Takes the troubles of the last `put`, and notes in `stops` where their partitions go on.
    pub(super) fn handle_troubles(
        &mut self,
        consumer: &Consumer,
        stops: &mut BTreeMap<Partition, i64>,
    ) -> Result<(), TaskError> {
        for Trouble { partition, offset, kind } in self.sink.take_troubles() {
            let offset = self.pipeline.shifts.undo(&partition, offset);
            self.copies.is_shown = true;
            let (cause, hints) = match kind {
                TroubleKind::Stale(cause) => {
                    self.copies
                        .topics
                        .get_mut(&partition.0)
                        .into_iter()
                        .for_each(|copy| copy.need(cause.clone(), true));
                    continue;
                }
                TroubleKind::Outgrown { cause, hints } => (cause, hints),
                TroubleKind::Waits { error, is_replaceable } => {
                    let (TaskError::Stop(cause) | TaskError::Again { cause, .. }) = error.clone();
                    let topics = if is_replaceable { usize::MAX } else { topic_count(consumer) };
                    if topics <= 1 && matches!(error, TaskError::Again { .. }) {
                        // With this, the task is RESTARTING at its first failure.
                        self.topics.warnings.condition("waits", cause);
                    }
                    if self.copies.holds.fail(&partition, offset, error, topics)? <= FAILURES_BEFORE_COPY
                        || !is_replaceable
                    {
                        self.stop_at(&partition, offset, stops);
                        continue;
                    }
                    // The target's words may have a secret, and the need is stored.
                    ("it cannot be altered to match the records".to_owned(), String::new())
                }
            };
            self.stop_at(&partition, offset, stops);
            self.copies.holds.end(&partition);
            if let Some(copy) = self.copies.topics.get_mut(&partition.0) {
                copy.need(cause, true);
                copy.state.is_frozen = true;
                copy.state.hints += &hints;
                copy.barrier = copy.state.filling.is_some().then_some(Barrier::Abandon);
            }
        }
        Ok(())
    }

    /// The sink has not taken the records from this one on, although they were admitted.
    fn stop_at(&mut self, partition: &Partition, offset: i64, stops: &mut BTreeMap<Partition, i64>) {
        stops.insert(partition.clone(), offset);
        self.copies.topics.get_mut(&partition.0).into_iter().for_each(|copy| copy.barrier = None);
    }

    /// Has the consumer read the records again that were not taken, and stores what must be known before an offset passes them.
    pub(super) async fn end_put(
        &mut self,
        consumer: &mut Consumer,
        stops: &BTreeMap<Partition, i64>,
    ) -> Result<(), TaskError> {
        for (partition, offset) in stops {
            consumer.seek(&place(partition), Offset(*offset)).map_err(|error| consumer_error(&error))?;
        }
        if !self.copies.holds.is_empty() {
            for partition in consumer.assignment() {
                let next = consumer.known_position(&partition).map_or(0, |next| next.0);
                self.copies.holds.pass(&super::deliveries::name_of(&partition), next);
            }
        }
        self.store_copies().await
    }

    /// Stores which tables could not follow their batches, before an offset passes those.
    pub(super) async fn store_stale(&mut self) -> Result<(), TaskError> {
        for (topic, _) in self.sink.batches().map(Batches::take_stale).unwrap_or_default() {
            if let Some(copy) = self.copies.topics.get_mut(&topic) {
                copy.need(
                    "the target may have lost rows, or could not remove one that has no key".to_owned(),
                    true,
                );
            }
        }
        let is_unstored =
            self.copies.topics.values().any(|copy| copy.state.need.is_some() && copy.stored.need.is_none());
        if is_unstored { self.store_copies().await } else { Ok(()) }
    }

    pub(super) async fn store_copies(&mut self) -> Result<(), TaskError> {
        let changed = self.copies.topics.iter().filter(|(_, copy)| copy.state != copy.stored);
        let record = |(topic, copy): (&ByteString, &TopicCopy)| StatusRecord::Copy {
            connector: self.topics.connector.clone(),
            topic: topic.to_string(),
            state: Some(copy.state.clone()).filter(|state| *state != CopyState::default()),
        };
        let records: Vec<_> = changed.map(record).collect();
        if !records.is_empty() {
            self.topics.worker.statuses.write(&statuses(&records)).await.map_err(TaskError::retriable)?;
            self.copies.topics.values_mut().for_each(|copy| copy.stored.clone_from(&copy.state));
            self.copies.is_shown = true;
        }
        Ok(())
    }

    /// Begins and ends copies, asks for those that are needed, and keeps the status true.
    pub(super) async fn attend_copies(
        &mut self,
        task: &mut Task,
        consumer: &mut Consumer,
    ) -> Result<(), TaskError> {
        if !self.copies.is_shown || self.is_paused {
            return Ok(());
        }
        let is_due = |(topic, copy): &(&ByteString, &TopicCopy)| {
            let partition = ((*topic).clone(), 0);
            !self.copies.holds.is_held(&partition)
                && (copy.barrier.is_some() || copy.has_ended(consumer.known_position(&place(&partition))))
        };
        let due: Vec<_> =
            self.copies.topics.iter().filter(is_due).map(|(topic, _)| (topic.clone(), 0)).collect();
        if !due.is_empty() {
            self.pass_markers(consumer);
            // A barrier at the first record of a topic needs an offset to commit, too.
            for partition in &due {
                if consumer.known_position(&place(partition)) == Some(Offset(0)) {
                    self.positions.start_at_zero(partition);
                }
            }

            // Another task may have the partitions by now, and fill the same tables.
            if !task.watched(self.flush(Some(task), consumer, Sealing::Last)).await? {
                return Ok(());
            }
        }
        for partition in due {
            if self.positions.holds(&partition) || self.topics.has_changed() {
                continue;
            }
            match task.watched(self.pass_barrier(&partition.0)).await {
                Ok(()) => self.copies.holds.end(&partition),
                Err(error) => {
                    _ = self.copies.holds.fail(&partition, i64::MAX, error, topic_count(consumer))?
                }
            }
            self.find_source(&partition.0);
            // The warning about a table is stored before the state that has caused it is gone.
            task.store_incidents().await;
            self.store_copies().await?;
        }
        self.ask_sources(consumer).await;
        self.show_copies(task);
        Ok(())
    }

    async fn pass_barrier(&mut self, topic: &ByteString) -> Result<(), TaskError> {
        let (Some(copy), Some(sink)) = (self.copies.topics.get_mut(topic), self.sink.copies()) else {
            return Ok(());
        };
        let table = copy.state.filling.as_ref().and_then(|filling| filling.table.clone());
        match &copy.barrier {
            Some(Barrier::Begin { offset, mark, first }) => {
                let destination = match first {
                    Some(first) => sink.begin(first, &copy.state.hints).await?,
                    None => Destination::InPlace(
                        "a transform or a converter dropped the first record of the snapshot".to_owned(),
                    ),
                };
                let takes_skipped = matches!(destination, Destination::Nowhere(_));
                let mut filling = Filling { id: mark.id, first: *offset, ..Filling::default() };
                match destination {
                    Destination::Fresh(table) => filling.table = Some(table),
                    Destination::New => {}
                    Destination::InPlace(cause) | Destination::Nowhere(cause) => {
                        filling.obstacle = Some(cause)
                    }
                }
                let has_surplus =
                    copy.state.has_surplus || mark.has_surplus || takes_skipped && mark.empty.is_none();
                let hints = std::mem::take(&mut copy.state.hints);
                copy.state = CopyState {
                    filling: Some(filling),
                    has_surplus,
                    hints,
                    takes_skipped,
                    ..CopyState::default()
                };
                copy.rows = 0;
            }
            Some(Barrier::Migrate { mark, sample }) => {
                let is_applied = match (&mark.migration, sample) {
                    (Some(migration), Some(sample)) if !self.copies.has_transforms => {
                        sink.migrate(sample, migration).await?
                    }
                    _ => false,
                };
                let id = mark.id;

                tracing::info!(connector = self.topics.connector, %topic, is_applied, "handled a migration");
                copy.end_migration(id, is_applied);
                return Ok(());
            }
            Some(Barrier::Abandon) => {
                if let Some(table) = &table {
                    sink.discard(table).await?;
                }
                copy.state.filling = None;
                copy.need("its last snapshot was interrupted".to_owned(), table.is_some());
            }
            None => {
                if let Some(table) = &table {
                    if !sink.swap(table).await? {
                        copy.state.filling = None;
                        copy.need(
                            "the table with its last snapshot disappeared before it could replace the target table".to_owned(),
                            true,
                        );
                        return Ok(());
                    }
                    tracing::info!(
                        connector = self.topics.connector,
                        table,
                        "a new snapshot has replaced the target table"
                    );
                }
                let obstacle = copy.state.filling.take().and_then(|filling| filling.obstacle);
                let has_surplus = copy.state.has_surplus;
                copy.state.has_surplus &= copy.state.need.is_some();
                match obstacle {
                    Some(obstacle) if has_surplus => self.report_surplus(topic, &obstacle),
                    Some(_) => {}
                    None => [format!("gap:{topic}:*"), format!("surplus:{topic}")]
                        .into_iter()
                        .for_each(|key| self.topics.warnings.end_incidents(key)),
                }
                return Ok(());
            }
        }
        copy.barrier = None;
        Ok(())
    }

    fn report_surplus(&self, topic: &str, obstacle: &str) {
        let text = format!(
            "{topic}: the source has re-snapshotted its table, but the sink cannot replace what it has written, since {obstacle}. The \
             target may have rows that the source does not have, or duplicate rows: empty it, and run ottla connector snapshot"
        );
        self.topics.warnings.incident(format!("surplus:{topic}"), text);
    }

    async fn ask_sources(&mut self, consumer: &mut Consumer) {
        let needing = self.copies.topics.iter_mut().filter(|(_, copy)| copy.state.filling.is_none());
        for (topic, copy) in needing {
            let (Some(cause), Some(source)) = (&copy.state.need, &copy.source) else { continue };
            let (since, has_asked) = *copy.since.get_or_insert_with(|| (Instant::now(), false));
            let is_at_end =
                consumer.current_lag(&TopicPartition::new(&**topic, 0)).is_some_and(|lag| lag <= 0);
            let is_due = match (has_asked, &copy.unasked) {
                (false, _) => is_at_end || since.elapsed() > ASK_WHILE_BEHIND,
                (true, Some(_)) => since.elapsed() > ASK_WHILE_BEHIND,
                (true, None) => is_at_end && since.elapsed() > ASK_AGAIN,
            };
            if is_due {
                copy.unasked = source.ask(&self.clients, &self.topics.connector, topic, cause).await.err();
                copy.since = Some((Instant::now(), true));
            }
        }
    }

    fn show_copies(&mut self, task: &mut Task) {
        let (mut conditions, mut tables) = (Vec::new(), Vec::new());
        for (topic, copy) in &self.copies.topics {
            if let Some(cause) = &copy.state.need {
                let effect = if copy.state.is_frozen { "is not updated" } else { "differs from its source" };
                let remedy = match (&copy.source, &copy.unasked) {
                    (Some(source), None) => {
                        format!(
                            "The sink has requested a snapshot from {}; that connector's status shows when it will run",
                            source.name
                        )
                    }
                    (Some(source), Some(cause)) => {
                        format!("Run ottla connector snapshot {} TABLE, since {cause}", source.name)
                    }
                    (None, _) => {
                        "Set ottla.snapshot.anew=auto for its source, and run ottla connector snapshot"
                            .to_owned()
                    }
                };
                conditions.push((
                    topic.to_string(),
                    format!("{topic}: the target table {effect} until it gets a new snapshot, since {cause}. {remedy}"),
                ));
                tables.push((topic.to_string(), "waits for a new snapshot".to_owned()));
            }
            if copy.state.filling.is_some() {
                tables.push((
                    topic.to_string(),
                    format!("gets a new snapshot, {} so far", rounded_rows(copy.rows)),
                ));
            }
        }
        let holds = &self.copies.holds;
        for (topic, cause) in holds.causes() {
            conditions.push((
                format!("{topic}:waits"),
                format!("{topic} is blocked, while other topics continue: {cause}"),
            ));
            tables.push((topic.to_owned(), format!("waits: {cause}")));
        }
        task.set_problem(holds.causes().next().map(|(_, cause)| cause.to_owned()));
        self.copies.is_shown =
            !tables.is_empty() || self.copies.topics.values().any(|copy| copy.barrier.is_some());
        self.topics.warnings.set_conditions("copy:", conditions);
        self.topics.warnings.set_tables(tables);
    }
}

fn topic_count(consumer: &Consumer) -> usize {
    consumer.assignment().iter().map(|partition| &partition.topic).collect::<BTreeSet<_>>().len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requested_rows_reach_every_sink() {
        let is_dropped =
            |key: &str, value: &str| is_unrequested_repeat(key.as_bytes(), Some(value.as_bytes()));

        assert!(is_dropped(REPEAT_HEADER, "true"));
        assert!(!is_dropped(REPEAT_HEADER, "requested") && !is_dropped(REPEAT_HEADER, "\"requested\""));
        assert!(!is_dropped(SKIP_HEADER, "true"));
    }
}
