//! Runs a task of a sink: a member of the group `connect-NAME` whose records go to another system.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use fancy_regex::Regex;
use ottla_client::consumer::{
    Consumer, ConsumerError, ConsumerRecord, Listening, Offsets, RebalanceListener,
};
use ottla_client::{Admin, OffsetAndMetadata, TopicPartition, leave_group};
use ottla_connect_core::{
    FoundPosition, Refused, RefusedDelivery, Sealing, Sink, SinkOffsets, SinkPositions, SinkProgress, Stage,
    TaskContext, TaskError, Work,
};
use ottla_connect_data::ByteString;
use ottla_connect_data::topics::{Settings, Waiting};
use ottla_record::Offset;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::clients::Clients;
use super::copies::{ATTENTION, Copies};
use super::dead_letters::DeadLetters;
use super::deliveries::{KeptRecords, name_of};
use super::gaps;
use super::memory::Memory;
use super::pipeline::{Failure, Pipeline, Refusal};
use super::rights::group_of;
use super::sink_topics::{MissingTopics, SinkTopics};
use super::task::{Order, Task};
use super::tolerance::Tolerance;
use super::worker::kafka_error;

pub(super) type Start = fn(TaskContext) -> Work<'static, Box<dyn Sink>>;
pub(super) type Partition = (ByteString, i32);

/// The longest time between two looks at the orders.
const POLL: Duration = Duration::from_secs(5);

const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Defaults for the consumers of sinks.
const DEFAULTS: &[(&str, &str)] = &[
    ("auto.offset.reset", "earliest"),
    ("fetch.max.bytes", "4194304"),
    // Sources write in transactions, whose records may yet be withdrawn.
    ("isolation.level", "read_committed"),
    // A sink learns of new topics and partitions only by asking. Kafka's default is five minutes.
    ("metadata.max.age.ms", "2000"),
    ("session.timeout.ms", "10000"),
];

/// The longest time between two looks at records on their way while there is no room for others.
const ROOM_POLL: Duration = Duration::from_millis(100);

/// How often sinks commit that go on with records after `put`.
const DELIVERIES_INTERVAL: Duration = Duration::from_secs(1);

/// Java's error for a record that a target refuses.
pub(super) const CONNECT_EXCEPTION: &str = "org.apache.kafka.connect.errors.ConnectException";

/// Runs the task until it is told to stop, or one of its topics is deleted.
pub(super) async fn run(task: &mut Task, mut context: TaskContext, start: Start) -> Result<(), TaskError> {
    let settings = context.settings.clone();
    let tolerance = Tolerance::new(&settings);
    (context.leaves_out, context.holds_tables) = (tolerance.leaves_out(), true);
    let clients = Clients::new(&task.worker, &task.owner.with_group(&task.id.connector), &settings);
    if task.id.task == 0 {
        tell_topics(task, &clients, &settings).await?;
    }
    let instance = format!("{}-{}", task.id.connector, task.id.task);
    let mut consumer = consumer(task, &clients, &instance)?;
    let mut missing = MissingTopics::new(task, &context, consumer.client());
    let writing = Writing {
        topics: SinkTopics::new(task, &context, consumer.client()),
        pipeline: task.pipeline(&settings)?,
        tolerance,
        letters: DeadLetters::open(task, &settings).await?,
        sink: tokio::select! {
            sink = start(context) => sink?,
            () = task.stopped() => return Ok(()),
        },
        positions: SinkPositions::default(),
        copies: Copies::new(&settings),
        memory: Memory::new(&task.worker.memory),
        kept: KeptRecords::default(),
        clients: clients.clone(),
        late_refusals: Vec::new(),
        unchecked: Vec::new(),
        is_at_bad_record: false,
        is_paused: false,
        failure: None,
    };
    task.set_problem(None);
    // A user who sees the task run may write to its topics at once.
    missing.create(|_| true).await;
    task.show().await;
    let admin = clients.admin()?;
    subscribe(&mut consumer, &settings).await?;
    let writing = Arc::new(Mutex::new(writing));
    consumer.set_listener(Flusher { writing: Arc::clone(&writing) });
    let ended = copy(task, &mut consumer, &writing, &mut missing).await;
    if let Err(error) = &ended {
        let mut writing = writing.lock().await;
        if writing.is_at_bad_record
            && writing.sink.batches().is_some()
            && let Err(error) = writing.flush(None, &mut consumer, Sealing::Last).await
        {
            tracing::warn!(
                ?error,
                connector = task.id.connector,
                "the rows before a bad record were not written"
            );
        }
        // What the connector still holds in memory is read again, so nothing is flushed on the way out.
        writing.failure = Some(error.clone());
    }
    close(task, &admin, consumer, &instance).await;
    let mut writing = writing.lock().await;
    if let Some(letters) = writing.letters.take() {
        letters.close().await;
    }
    ended
}

fn consumer(task: &Task, clients: &Clients, instance: &str) -> Result<Consumer, TaskError> {
    let fixed = vec![
        ("group.id", group_of(&task.id.connector)),
        // After a crash the next worker has the task's partitions at once.
        ("group.instance.id", instance.to_owned()),
        ("client.id", format!("connector-consumer-{instance}")),
        ("enable.auto.commit", "false".to_owned()),
    ];
    clients.consumer(DEFAULTS, fixed)
}

/// Tells the metrics what the sink has to read, before its target can hold it up.
async fn tell_topics(task: &Task, clients: &Clients, settings: &Settings) -> Result<(), TaskError> {
    let consumer = task.worker.config.client_of("consumer", DEFAULTS, settings, Vec::new());
    let starts_late = |(key, value): &(String, String)| {
        key == "auto.offset.reset" && !value.trim().eq_ignore_ascii_case("earliest")
    };
    let may_be_elsewhere = settings.contains_key("consumer.override.bootstrap.servers");
    if !may_be_elsewhere && !consumer.iter().any(starts_late) {
        let mut topics: Vec<String> = named_topics(settings).map(str::to_owned).collect();
        if topics.is_empty() {
            topics = existing_topics(clients, settings).await?;
        }
        task.meter.set_topics(topics);
    }
    Ok(())
}

pub(super) fn named_topics(settings: &Settings) -> impl Iterator<Item = &str> {
    let list = settings.get("topics").map_or("", String::as_str);
    list.split(',').map(str::trim).filter(|topic| !topic.is_empty())
}

/// The expression of `topics.regex`. It never matches the inventory of a project, which lies within a team's prefix but has no data.
fn pattern(settings: &Settings) -> Option<String> {
    let pattern =
        settings.get("topics.regex").map(|pattern| pattern.trim()).filter(|pattern| !pattern.is_empty())?;
    Some(format!("(?!.*{}$)(?:{pattern})", fancy_regex::escape(ottla_service::INVENTORY_SUFFIX)))
}

/// Tells whether a sink with these settings reads a topic.
pub(super) fn subscription(settings: &Settings) -> impl Fn(&str) -> bool {
    let pattern = pattern(settings).and_then(|pattern| Regex::new(&format!("^(?:{pattern})$")).ok());

    move |topic| {
        named_topics(settings).any(|named| named == topic)
            || !topic.starts_with("__")
                && pattern.as_ref().is_some_and(|pattern| pattern.is_match(topic).unwrap_or(false))
    }
}

/// The topics of a sink that exist, in the order of the alphabet.
pub(super) async fn existing_topics(
    clients: &Clients,
    settings: &Settings,
) -> Result<Vec<String>, TaskError> {
    let is_read = subscription(settings);
    let all = clients.admin()?.list_topics().await.map_err(|error| kafka_error(error.code(), &error))?;
    let mut topics: Vec<String> =
        all.iter().map(|topic| topic.name.to_string()).filter(|topic| is_read(topic)).collect();
    topics.sort_unstable();
    Ok(topics)
}

async fn subscribe(consumer: &mut Consumer, settings: &Settings) -> Result<(), TaskError> {
    let topics: Vec<&str> = named_topics(settings).collect();
    let subscribed = match topics.is_empty() {
        true => consumer.subscribe_pattern(&pattern(settings).unwrap_or_default()),
        false => consumer.subscribe(topics).await,
    };
    subscribed.map_err(|error| TaskError::Stop(error.to_string()))
}

/// Closes the consumer and leaves the group. A static member would otherwise keep its partitions until its session ends.
async fn close(task: &Task, admin: &Admin, consumer: Consumer, instance: &str) {
    let member = consumer.group_metadata().map(|group| group.member_id);
    if let Err(error) = consumer.close(CLOSE_TIMEOUT).await {
        tracing::warn!(%error, connector = task.id.connector, "the consumer of a sink did not close cleanly");
    }
    if let Ok(member) = member {
        let group = group_of(&task.id.connector).into();
        leave_group(admin.client(), &group, &member, Some(instance.into())).await;
    }
}

async fn copy(
    task: &mut Task,
    consumer: &mut Consumer,
    writing: &Mutex<Writing>,
    missing: &mut MissingTopics,
) -> Result<(), TaskError> {
    let mut interval = task.worker.config.flush_interval(&task.settings);
    if writing.lock().await.sink.deliveries().is_some() {
        // These commits wait for no records, and the target gets fewer of them twice after a crash.
        interval = interval.min(DELIVERIES_INTERVAL);
    }
    if let Some(batches) = writing.lock().await.sink.batches() {
        interval = batches.interval();
    }
    let mut next_flush = Instant::now() + interval;
    let mut last = Order::Run;
    // A sink that never reaches the end of its topics is slow, whatever it holds.
    let mut has_caught_up = false;
    loop {
        let order = *task.orders.borrow_and_update();
        if order != last {
            let mut writing = writing.lock().await;
            writing.is_paused = order != Order::Run;
            if writing.is_paused {
                writing.hold().await;
                // An offset before a marker would look like a gap once retention has removed the marker.
                gaps::report(&task.worker, &task.id, consumer, &mut writing).await?;
                writing.pass_markers(consumer);
                writing.flush(Some(task), consumer, Sealing::Last).await?;
            }
            writing.resume();
        }
        if order == Order::Stop {
            return Ok(());
        }
        last = order;
        task.check_rights()?;
        let mut attended = writing.lock().await;
        let has_room = attended.attend(task, consumer).await?;
        Box::pin(attended.attend_copies(task, consumer)).await?;
        pause(consumer, |partition| {
            order == Order::Pause || !has_room || attended.copies.is_held(&name_of(partition))
        })?;
        let longest = if attended.copies.needs_attention() { ATTENTION } else { POLL };
        drop(attended);
        task.show().await;
        let has_partitions = !consumer.assignment().is_empty();
        let wait = next_flush.saturating_duration_since(Instant::now()).min(if has_room {
            longest
        } else {
            ROOM_POLL
        });
        let polled = tokio::select! {
            polled = consumer.poll(wait) => polled,
            _ = task.orders.changed() => continue,
        };
        let mut writing = writing.lock().await;
        if let Some(failure) = writing.failure.take() {
            return Err(failure);
        }
        if writing.topics.has_changed() {
            // The polled records may be those of a new topic, so they are read again.
            writing.hold().await;
            return task.watched(writing.flush(Some(task), consumer, Sealing::Last)).await.map(drop);
        }
        missing.check(consumer.subscription()).await;
        let polled = polled.map_err(|error| consumer_error(&error))?;
        gaps::report(&task.worker, &task.id, consumer, &mut writing).await?;
        if !polled.is_empty() {
            let records: Vec<ConsumerRecord<'_>> = polled.iter().collect();
            for partition in polled.partitions() {
                task.worker.report_topic(&task.id, &partition.partition().topic).await;
                writing.find_source(&partition.partition().topic);
            }
            let start = Instant::now();
            task.watched(writing.put(task, consumer, &records)).await?;
            task.show().await;
            let partitions = consumer.assignment().len();
            task.meter.note(|metrics, now| {
                metrics.handle_batch(records.len(), start.elapsed(), now);
                metrics.handle_written(records.len());
                metrics.set_partitions(partitions);
            });
        }
        let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
        let bytes = polled.iter().map(|record| length(record.key()) + length(record.value())).sum();
        // The connector may hold all records since the last flush.
        let is_full = writing.has_full_batches().unwrap_or_else(|| !writing.memory.take(bytes));
        let has_sealed = writing.sink.batches().is_some_and(|batches| batches.has_sealed());
        // After a crash, dead letters without committed offsets would come once more.
        let has_letters = writing.letters.as_ref().is_some_and(DeadLetters::has_open);
        let has_read_all = consumer
            .assignment()
            .iter()
            .all(|partition| consumer.current_lag(partition).is_some_and(|lag| lag <= 0));
        has_caught_up |= has_read_all;
        if is_full || has_sealed || has_letters || Instant::now() >= next_flush {
            let start = Instant::now();
            writing.pass_markers(consumer);
            let sealing = if is_full { Sealing::Full } else { Sealing::Tick };
            task.watched(writing.flush(Some(task), consumer, sealing)).await?;
            task.meter.note(|metrics, now| metrics.handle_commit(0, start.elapsed(), now));
            let records = writing.positions.held();
            let until = writing.sink.waits_until().filter(|_| has_caught_up && records > 0);
            if task.set_waiting(until.map(|until| Waiting { records, until })) {
                has_caught_up = false;
            }
            // The records that the system has refused for a time come first, so an empty poll means that there are none.
            let is_at_end = polled.is_empty() && has_partitions;
            match writing.positions.progress() {
                SinkProgress::Moved => task.works().await,
                // A poll also ends empty if the time to flush comes before the first fetch.
                SinkProgress::Idle if is_at_end && has_read_all => task.works().await,
                SinkProgress::Holding if is_at_end => task.holds().await,
                SinkProgress::Idle | SinkProgress::Holding => {}
            }
            next_flush = Instant::now() + interval;
        }
    }
}

/// A paused task stays in its group, and keeps its partitions.
fn pause(consumer: &mut Consumer, is_paused: impl Fn(&TopicPartition) -> bool) -> Result<(), TaskError> {
    let resumed: Vec<_> = consumer.paused().into_iter().filter(|partition| !is_paused(partition)).collect();
    let paused: Vec<_> = consumer.assignment().into_iter().filter(is_paused).collect();
    consumer.resume(&resumed).and_then(|()| consumer.pause(&paused)).map_err(|error| consumer_error(&error))
}

pub(super) fn consumer_error(error: &ConsumerError) -> TaskError {
    match error {
        ConsumerError::Client(client) => kafka_error(client.code(), error),
        ConsumerError::Pattern { .. } | ConsumerError::Corrupt { .. } | ConsumerError::Protocol(_) => {
            TaskError::Stop(error.to_string())
        }
        _ => TaskError::retriable(format!("Kafka: {error}")),
    }
}

/// The connector with all that its records pass.
pub(super) struct Writing {
    pub(super) topics: SinkTopics,
    pub(super) pipeline: Pipeline,
    tolerance: Tolerance,
    letters: Option<DeadLetters>,
    pub(super) sink: Box<dyn Sink>,
    pub(super) positions: SinkPositions,
    pub(super) copies: Copies,
    pub(super) memory: Memory,
    /// For sinks that go on with records later.
    pub(super) kept: KeptRecords,
    pub(super) clients: Clients,
    /// For sinks with batches: the records that the target has refused, and that are no dead letters yet.
    pub(super) late_refusals: Vec<RefusedDelivery>,
    /// The positions in the target that are not yet known to lie within their partitions.
    pub(super) unchecked: Vec<FoundPosition>,
    /// Whether the task ends because of a record, while the sink is in order.
    is_at_bad_record: bool,
    pub(super) is_paused: bool,
    /// Why a flush within a rebalance has failed, or why the task ends: then nothing more is flushed.
    failure: Option<TaskError>,
}

impl Writing {
    /// Passes records to the connector. Those that it refuses become dead letters.
    async fn put(
        &mut self,
        task: &Task,
        consumer: &mut Consumer,
        records: &[ConsumerRecord<'_>],
    ) -> Result<(), TaskError> {
        let mut is_out = vec![false; records.len()];
        // The partitions whose records come again, each from its offset on.
        let mut stops = BTreeMap::<Partition, i64>::new();
        let partition_of = |raw: &ConsumerRecord<'_>| (ByteString::from(raw.topic()), raw.partition());
        let (mut places, mut read) = (Vec::with_capacity(records.len()), Vec::with_capacity(records.len()));
        for (place, raw) in records.iter().enumerate() {
            let is_stopped = !stops.is_empty() && stops.contains_key(&partition_of(raw));
            let admitted = if is_stopped { None } else { self.admit(raw).await? };
            if admitted != Some(true) {
                if admitted.is_none() {
                    stops.entry(partition_of(raw)).or_insert_with(|| raw.offset().0);
                }
                is_out[place] = true;
                continue;
            }
            match self.pipeline.read(raw).await {
                Ok(Some(record)) => {
                    places.push(place);
                    read.push(record);
                }
                Ok(None) => is_out[place] = true,
                Err(Refusal::Task(error)) => return Err(error),
                Err(Refusal::Record(failure)) => {
                    self.is_at_bad_record = !self.tolerance.leaves_out();
                    self.leave_out(task, raw, &failure).await?;
                    is_out[place] = true;
                }
            }
        }
        let refused = if read.is_empty() { Vec::new() } else { self.sink.put(read).await? };
        for Refused { index, cause } in refused {
            let Some(place) = places.get(index).copied() else { return Err(TaskError::Stop(cause)) };
            let class = task.built_in.class.class;
            let failure = Failure { stage: Stage::TaskPut, class, exception: CONNECT_EXCEPTION, cause };
            self.is_at_bad_record = !self.tolerance.leaves_out();
            self.leave_out(task, &records[place], &failure).await?;
            is_out[place] = true;
        }
        self.handle_troubles(consumer, &mut stops)?;
        self.keep(records, &is_out);
        let mut partition = Partition::default();
        for (raw, is_out) in records.iter().zip(is_out) {
            if (&*partition.0, partition.1) != (raw.topic(), raw.partition()) {
                partition = partition_of(raw);
            }
            match is_out {
                _ if stops.get(&partition).is_some_and(|stop| raw.offset().0 >= *stop) => {}
                true => self.positions.left_out(&partition, raw.offset().0),
                false => self.positions.passed(&partition, raw.offset().0),
            }
        }
        self.end_put(consumer, &stops).await
    }

    pub(super) async fn leave_out(
        &mut self,
        task: &Task,
        raw: &ConsumerRecord<'_>,
        failure: &Failure,
    ) -> Result<(), TaskError> {
        let place = format!("record {} of {}-{}", raw.offset().0, raw.topic(), raw.partition());
        let failure = &Failure { cause: task.variables.hide(&failure.cause), ..*failure };
        let left_out = self.tolerance.leave_out(&task.id, &place, failure);
        let is_letter = left_out.is_ok() && self.letters.is_some();
        task.meter.note(|metrics, _| metrics.handle_error(left_out.is_ok(), is_letter, ottla_io::now_ms()));
        left_out?;
        task.note_left_out(raw.topic(), failure, self.letters.as_ref().map(DeadLetters::topic));
        match &mut self.letters {
            Some(letters) => letters.send(task, raw, failure).await,
            None => Ok(()),
        }
    }

    /// Notes the positions of the consumer, all of whose records were put and all of whose gaps were reported.
    pub(super) fn pass_markers(&mut self, consumer: &Consumer) {
        for partition in consumer.assignment() {
            if let Some(offset) = consumer.known_position(&partition) {
                let name = name_of(&partition);
                self.positions.read_up_to(&name, offset.0);
                if let Some(batches) = self.sink.batches() {
                    batches.read_up_to(&name, self.pipeline.shifts.apply(&name, offset.0));
                }
            }
        }
    }

    /// Has the connector write what it holds, and commits up to where it is done. Returns whether the group has taken that.
    pub(super) async fn flush(
        &mut self,
        task: Option<&Task>,
        consumer: &mut Consumer,
        sealing: Sealing,
    ) -> Result<bool, TaskError> {
        let mut is_taken = false;
        if !self.topics.has_changed() {
            Box::pin(self.write_batches(task, consumer, sealing)).await?;
            is_taken = self.commit(consumer).await?;
        }
        if self.topics.has_changed() {
            // What the sink holds of a deleted topic is the only copy.
            self.sink.stop_holding();
            Box::pin(self.write_batches(task, consumer, Sealing::Last)).await?;
            is_taken = self.commit(consumer).await?;
        }
        Ok(is_taken)
    }

    /// The same without writing batches. Returns whether the group has taken the offsets.
    pub(super) async fn commit(&mut self, consumer: &mut Consumer) -> Result<bool, TaskError> {
        if let Some(letters) = &mut self.letters {
            letters.flush().await?;
        }
        let mut done = self.sink.flush().await?;
        Box::pin(self.store_stale()).await?;
        for (partition, offset) in &mut done {
            *offset = self.pipeline.shifts.undo(partition, *offset);
        }
        self.memory.clear();
        let mut offsets = offsets(self.positions.flushed(done));
        self.add_positions(&mut offsets);
        Box::pin(self.topics.commit(consumer, offsets)).await
    }

    /// Finds out where the task goes on in these partitions, and tells the sink.
    async fn take_up(
        &mut self,
        consumer: &mut Consumer,
        partitions: &[TopicPartition],
    ) -> Result<(), TaskError> {
        let offset_use = self.pipeline.offset_use(&mut *self.sink);
        let starts = Box::pin(self.topics.take_up(consumer, partitions, offset_use)).await?;
        self.pipeline.shifts = self.topics.shifts(offset_use);
        for (partition, start) in starts {
            let name = name_of(&partition);
            // A sink sees by itself that it has another partition than the first.
            if partition.partition == 0 {
                self.sink.partitioned(&name.0, start.partitions);
            }
            if start.partitions == 1 {
                self.take_up_copy(&name.0, start.offset.is_some_and(|offset| offset > 0));
            }
            self.recall(&name, start.offset.map(|offset| (offset, &*start.note)));
        }
        Ok(())
    }
}

fn offsets(offsets: SinkOffsets) -> Offsets {
    let offset = |((topic, partition), offset): (Partition, i64)| {
        (TopicPartition::new(&*topic, partition), OffsetAndMetadata::new(Offset(offset)))
    };
    offsets.into_iter().map(offset).collect()
}

/// Flushes before other tasks read the partitions.
struct Flusher {
    writing: Arc<Mutex<Writing>>,
}

impl RebalanceListener for Flusher {
    fn assigned<'a>(
        &'a mut self,
        consumer: &'a mut Consumer,
        partitions: &'a [TopicPartition],
    ) -> Listening<'a> {
        Box::pin(async move {
            let mut writing = self.writing.lock().await;
            if let Err(error) = writing.take_up(consumer, partitions).await {
                writing.failure = Some(error);
            }
        })
    }

    fn revoked<'a>(
        &'a mut self,
        consumer: &'a mut Consumer,
        partitions: &'a [TopicPartition],
    ) -> Listening<'a> {
        Box::pin(async move {
            let mut writing = self.writing.lock().await;
            writing.hold().await;
            if writing.failure.is_none()
                && let Err(error) = writing.flush(None, consumer, Sealing::Last).await
            {
                writing.failure = Some(error);
            }
            writing.give_up(partitions).await;
            writing.resume();
        })
    }

    fn lost<'a>(&'a mut self, _: &'a mut Consumer, partitions: &'a [TopicPartition]) -> Listening<'a> {
        Box::pin(async move { self.writing.lock().await.give_up(partitions).await })
    }
}

impl Writing {
    async fn give_up(&mut self, partitions: &[TopicPartition]) {
        for partition in partitions.iter().filter(|partition| self.topics.is_gone(partition)) {
            if self.positions.holds(&name_of(partition)) {
                let topic = &partition.topic;
                let text = format!(
                    "{topic} was deleted before the target had accepted all records that the sink had read. These records are missing from \
                     the target unless the topic is restored"
                );
                self.topics.warnings.incident(format!("deleted-records:{topic}"), text);
            }
        }
        self.topics.give_up(partitions).await;
        let partitions: Vec<Partition> = partitions.iter().map(name_of).collect();
        self.sink.revoked(&partitions);
        self.positions.revoked(&partitions);
        self.copies.forget(&partitions);
        self.forget(&partitions);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_skips_the_inventory_of_a_project() {
        let settings = Settings::from_iter([("topics.regex".to_owned(), r"a\..+|b".to_owned())]);
        let topics = ["a.public.orders", "b", "a.app.ottla-inventory", "bb"];
        assert_eq!(topics.map(subscription(&settings)), [true, true, false, false]);
    }
}
