//! Compares the tables of a sink with those of their source, while both connectors go on.
//!
//! A second task of the source takes snapshots, and one of the sink makes checksums. Neither writes to a topic or a table.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::{Admin, TopicPartition};
use ottla_connect_core::rest::{Answer, Requester as _};
use ottla_connect_core::{
    BuiltIn, ConnectorEntry, CopyRoute, CopySums, PIPELINE, RowSum, Source, StartTask, Sums, Suspects,
    TaskContext, TaskError, differing_ranges,
};
use ottla_connect_data::topics::TargetState;
use ottla_connect_data::{Record, SinkRecord, TimestampType};
use ottla_debezium::anew::AnewSettings;
use ottla_debezium::envelope::member;
use ottla_service::Caller;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::super::checks;
use super::super::clients::Clients;
use super::super::pipeline::Pipeline;
use super::super::rights::{Owner, User, group_of};
use super::super::sink::{existing_topics, subscription};
use super::super::worker::Worker;
use super::source::CopySource;

/// The keys of so many rows are in memory at a time.
const ROWS_AT_ONCE: u64 = 200_000;

/// So many rows are named. The search ends with the group of ranges that has them.
const NAMED_MAX: usize = 100;

/// The bytes of a snapshot that are read at a time, and how many such pieces go to the target together.
const ROOM: usize = 256 << 10;
const PIECES: usize = 8;

/// A source sends a change within this time unless it is behind.
const SOURCE_DELAY: Duration = Duration::from_secs(2);

/// How long a sink may take to catch up, and how long a comparison goes on that no request asks for.
const PATIENCE: Duration = Duration::from_secs(300);

/// The last comparison of each sink that this worker has begun.
#[derive(Default)]
pub(in super::super) struct Verifications(Mutex<HashMap<String, Arc<Mutex<Report>>>>);

struct Report {
    /// The connector's, when it began.
    owner: Option<String>,
    /// The topic that is compared now.
    topic: Option<String>,
    /// Its rows that the current snapshot has read.
    rows: u64,
    tables: Vec<Value>,
    asked: Instant,
}

/// A connector with what its tasks need.
struct Party {
    name: String,
    owner: Owner,
    built_in: &'static BuiltIn,
    context: TaskContext,
    entry: ConnectorEntry,
}

fn cause_of((TaskError::Stop(cause) | TaskError::Again { cause, .. }): TaskError) -> String {
    cause
}

impl Party {
    fn find(worker: &Worker, user: User<'_>, name: &str) -> Result<Self, String> {
        let entry = worker.state.read().connectors.get(name).cloned();
        let entry = entry.ok_or_else(|| format!("there is no connector {name}"))?;
        user.refusal(entry.owner.as_deref()).map_or(Ok(()), Err)?;
        let class = entry.settings.get("connector.class");
        let built_in = class.and_then(|class| worker.config.plugins.built_in(class));
        let built_in = built_in.ok_or_else(|| format!("the class of {name} is not built in"))?;
        let owner = Owner::read(entry.owner.as_deref());
        owner.check(&worker.config, &entry.settings)?;
        let context = checks::context(worker, &entry.settings)?;
        Ok(Self { name: name.to_owned(), owner, built_in, context, entry })
    }

    fn pipeline(&self, worker: &Worker) -> Result<Pipeline, TaskError> {
        Pipeline::of(worker, &self.owner.caller, self.built_in, &self.context.settings)
    }
}

impl Verifications {
    /// Begins to compare the sink's tables, or those whose topics end in one of these names.
    pub(in super::super) async fn begin(
        &self,
        worker: &Arc<Worker>,
        user: User<'_>,
        name: &str,
        tables: &[String],
    ) -> Result<Answer, String> {
        let sink = Party::find(worker, user, name)?;
        if !matches!(sink.built_in.start, StartTask::Sink(_)) {
            return Err(format!(
                "{name} is a source connector; specify the sink connector that writes the target tables"
            ));
        }
        let clients = Clients::new(worker, &sink.owner.with_group(name), &sink.context.settings);
        let mut topics = existing_topics(&clients, &sink.context.settings).await.map_err(cause_of)?;
        let admin = clients.admin().map_err(cause_of)?;
        let report = Report {
            owner: sink.entry.owner.clone(),
            topic: None,
            rows: 0,
            tables: Vec::new(),
            asked: Instant::now(),
        };
        let mut verification = Verification {
            worker: Arc::clone(worker),
            caller: user.caller.clone(),
            sink,
            admin,
            report: Arc::new(Mutex::new(report)),
            absent: BTreeSet::new(),
        };

        let is_of = |topic: &String, table: &String| {
            let name = table.rsplit('.').next().unwrap_or_default();
            let escaped: String = name.encode_utf16().map(|unit| format!("_u{unit:04x}")).collect();
            let plain =
                table.replace(|sign: char| !sign.is_ascii_alphanumeric() && !".-".contains(sign), "_");
            topic == table || [plain, escaped].iter().any(|name| topic.ends_with(&format!(".{name}")))
        };
        if tables.is_empty() || !tables.iter().all(|table| topics.iter().any(|topic| is_of(topic, table))) {
            Box::pin(verification.find_tables(&mut topics)).await.map_err(cause_of)?;
        }
        if let Some(unknown) = tables.iter().find(|table| !topics.iter().any(|topic| is_of(topic, table))) {
            return Err(format!(
                "none of the topics that {name} reads belongs to the table {unknown}; check the table name, and the sink's topics or topics.regex"
            ));
        }
        topics.retain(|topic| tables.is_empty() || tables.iter().any(|table| is_of(topic, table)));
        let first = topics.first().ok_or_else(|| format!("{name} has no topics yet"))?;
        verification.report.lock().topic = Some(first.clone());

        // An earlier comparison ends when it finds that it is the only holder of its report.
        self.0.lock().insert(name.to_owned(), Arc::clone(&verification.report));
        tokio::spawn(verification.run(topics));
        Ok(Answer { status: 202, body: None, location: None })
    }

    /// What is known so far.
    pub(in super::super) fn report(&self, user: User<'_>, name: &str) -> Result<Answer, Answer> {
        let report = self.0.lock().get(name).cloned();
        let report = report.filter(|report| user.refusal(report.lock().owner.as_deref()).is_none());
        let report =
            report.ok_or_else(|| Answer::error(404, &format!("This worker has not verified {name}.")))?;
        let mut report = report.lock();
        report.asked = Instant::now();
        let running = report.topic.as_ref().map(|topic| json!({"topic": topic, "rows": report.rows}));

        let masks = user.config.context.cluster.masks(user.caller);
        let mut tables = report.tables.clone();
        for table in tables
            .iter_mut()
            .filter(|table| !masks.of(table["topic"].as_str().unwrap_or_default()).is_empty())
        {
            // The text of a key does not tell which of its parts is a hidden field.
            let rows = table.get_mut("named").and_then(Value::as_array_mut);
            rows.into_iter().flatten().for_each(|row| row["key"] = "[hidden]".into());
        }
        Ok(Answer::ok(json!({"running": running, "tables": tables})))
    }
}

struct Verification {
    worker: Arc<Worker>,
    /// The user who has asked. Rows are shown only if both connectors are theirs.
    caller: Caller,
    sink: Party,
    admin: Admin,
    report: Arc<Mutex<Report>>,
    /// The topics that captured tables should have, and that do not exist.
    absent: BTreeSet<String>,
}

impl Verification {
    /// Makes the sink's topics those of the tables that their sources capture now: some may be missing, and others left over.
    async fn find_tables(&mut self, topics: &mut Vec<String>) -> Result<(), TaskError> {
        let settings = &self.sink.context.settings;
        let own = settings.get(PIPELINE).and_then(|name| CopySource::named(&self.worker, name));
        let sources = topics.iter().filter_map(|topic| CopySource::find(&self.worker, topic)).chain(own);

        let mut expected = BTreeSet::new();
        for start in BTreeSet::from_iter(sources.map(|source| source.topic_start())) {
            // No table has this name. If the source cannot be used, each of its tables reports that.
            if let Ok(mut table) = SourceTable::find(self, &start) {
                expected.extend(table.start().await?.table_topics());
            }
        }

        // A table that was taken off the list keeps its topic and its copy. One that was dropped is still a difference.
        let is_removed = |topic: &String| {
            let source = CopySource::find(&self.worker, topic);
            !expected.contains(topic) && source.is_some_and(|source| !source.may_capture(&self.worker, topic))
        };
        topics.retain(|topic| !is_removed(topic));

        let is_read = subscription(settings);
        expected.retain(|topic| is_read(topic) && topics.binary_search(topic).is_err());
        self.absent = expected;
        topics.extend(self.absent.iter().cloned());
        Ok(())
    }

    async fn run(self, topics: Vec<String>) {
        for topic in topics {
            self.report.lock().topic = Some(topic.clone());
            let mut found = json!({"topic": topic, "state": "unknown"});
            if let Err(error) = Box::pin(self.compare(&topic, &mut found)).await {
                found["state"] =
                    if matches!(error, TaskError::Stop(_)) { "differs" } else { "unknown" }.into();
                found["cause"] =
                    self.worker.config.variables(&self.sink.entry.settings).hide(&cause_of(error)).into();
            }
            self.report.lock().tables.push(found);
        }
        self.report.lock().topic = None;
    }

    /// Writes the result into `found`. [`TaskError::Stop`] says why the copy differs, and other errors why that is unknown.
    async fn compare(&self, topic: &str, found: &mut Value) -> Result<(), TaskError> {
        let unknown = |error| TaskError::retriable(cause_of(error));
        let mut table = SourceTable::find(self, topic).map_err(TaskError::retriable)?;
        found["source"] = table.party.name.clone().into();
        found["pattern"] = table.pattern.clone().into();
        if self.absent.contains(topic) {
            let is_expected = AnewSettings::read(&table.party.entry.settings).announces;
            if is_expected || !table.sample().await?.record.value.value.is_null() {
                return Err(TaskError::Stop(format!(
                    "the table has not arrived in the target yet: see ottla connector status {}",
                    table.party.name
                )));
            }
            (found["state"], found["rows"]) = ("equal".into(), 0.into());
            return Ok(());
        }

        let StartTask::Sink(start) = self.sink.built_in.start else { return Ok(()) };
        let mut sink = start(self.sink.context.clone()).await.map_err(unknown)?;
        let unsupported = || {
            TaskError::retriable(
                "only clickhouse, iceberg and jdbc sinks can be verified, and only if they upsert rows by key"
                    .to_owned(),
            )
        };
        let copies = sink.copies().ok_or_else(unsupported)?;
        copies.set_route(&topic.into(), CopyRoute { can_ask: true, ..CopyRoute::default() });
        self.catch_up(topic).await?;
        let sample = table.sample().await?;
        let mut sums = copies.sums(&sample).await?.ok_or_else(unsupported)?;

        let (mut source, mut copy) = (Sums::new(), Sums::new());
        table.read(&mut *sums, |row| source.entry(row.range).or_default().add(row.sum)).await?;
        sums.stored(None).await?.into_iter().for_each(|row| copy.entry(row.range).or_default().add(row.sum));
        found["rows"] = source.values().map(|sum| sum.rows).sum::<u64>().into();
        let groups = differing_ranges(&source, &copy, ROWS_AT_ONCE);
        drop((source, copy));
        let (mut rows, mut changed, mut is_whole) = (Vec::new(), 0, true);
        for ranges in groups {
            is_whole = rows.len() < NAMED_MAX;
            if !is_whole {
                break;
            }
            let suspects = self.suspects(&mut table, &mut *sums, &ranges).await?;
            changed += suspects.changed;
            rows.extend(suspects.into_rows());
        }
        // The checksums are of events, which lack values such as `NaN` in a decimal.
        let losses: Vec<_> =
            table.party.context.warnings.incidents().into_iter().map(|(_, text)| text).collect();
        found["state"] = match (rows.is_empty(), losses.is_empty()) {
            (true, true) => "equal",
            (true, false) => "unknown",
            (false, _) => "differs",
        }
        .into();
        found["losses"] = losses.into();
        (found["differing"], found["is_counted"]) = (rows.len().into(), is_whole.into());
        (found["changed_meanwhile"], found["inexact_columns"]) =
            (changed.into(), sums.inexact_columns().into());
        found["named"] =
            rows.iter().take(NAMED_MAX).map(|(key, fault)| json!({"key": key, "fault": fault})).collect();
        Ok(())
    }

    /// The rows of these ranges that differ although neither side has changed them between two readings.
    async fn suspects(
        &self,
        table: &mut SourceTable<'_>,
        sums: &mut dyn CopySums,
        ranges: &BTreeSet<u32>,
    ) -> Result<Suspects, TaskError> {
        let source = table.rows(sums, ranges).await?;
        let mut suspects = Suspects::new(&source, &self.copied_rows(table.topic, sums, ranges).await?);
        drop(source);
        if !suspects.is_empty() {
            suspects.confirm(false, &table.rows(sums, ranges).await?);
        }
        if !suspects.is_empty() {
            suspects.confirm(true, &self.copied_rows(table.topic, sums, ranges).await?);
        }
        Ok(suspects)
    }

    async fn copied_rows(
        &self,
        topic: &str,
        sums: &mut dyn CopySums,
        ranges: &BTreeSet<u32>,
    ) -> Result<Sums<String>, TaskError> {
        sleep(SOURCE_DELAY).await;
        self.catch_up(topic).await?;
        let mut rows = Sums::new();
        sums.stored(Some(ranges))
            .await?
            .into_iter()
            .for_each(|row| rows.entry(row.key).or_default().add(row.sum));
        Ok(rows)
    }

    /// Waits until the sink has written what the topic has now, and fills no new copy of its table.
    async fn catch_up(&self, topic: &str) -> Result<(), TaskError> {
        let failed = |error: &dyn std::fmt::Display| TaskError::retriable(format!("Kafka: {error}"));
        let (client, name, start) = (self.admin.client(), &self.sink.name, Instant::now());
        let described = client.metadata().topic(&topic.into(), client.deadline()).await;
        let count = described.map_err(|error| failed(&error))?.partitions.len();
        let mut ends = Vec::new();
        for (index, spec) in
            (0..).take(count).flat_map(|index| [(index, OffsetSpec::Earliest), (index, OffsetSpec::Latest)])
        {
            let asked = [(TopicPartition::new(topic, index), spec)].into_iter().collect();
            for (partition, end) in self.admin.list_offsets(asked, IsolationLevel::ReadUncommitted).await {
                ends.push((partition, end.map_err(|error| failed(&error))?.offset));
            }
        }
        loop {
            self.check_wanted()?;
            let group = group_of(name).into();
            let done =
                self.admin.list_group_offsets(&group, None, false).await.map_err(|error| failed(&error))?;
            let is_done = ends.as_chunks().0.iter().all(|[(partition, first), (_, end)]| {
                first == end || matches!(done.get(partition), Some(Ok(Some(done))) if done.offset >= *end)
            });
            let (is_copying, obstacle) = {
                let known = self.worker.state.read();
                let known = known.statuses.find(name);
                let mut tables =
                    known.iter().flat_map(|known| known.tasks.values()).flat_map(|task| &task.tables);
                let waiting = tables.find(|(known, state)| known == topic && state.starts_with("waits:"));
                let state = known.and_then(|known| known.copies.get(topic));
                (state.is_some_and(|state| state.filling.is_some()), waiting.map(|(_, state)| state.clone()))
            };
            if let Some(obstacle) = obstacle {
                return Err(TaskError::retriable(format!("the table {obstacle}")));
            }
            if is_done && !is_copying {
                return Ok(());
            }
            let is_running = self.worker.state.read().connectors.target(name) == TargetState::Started;
            if start.elapsed() > PATIENCE || !is_running {
                let state = if is_copying { "is loading a new snapshot of the table" } else { "is behind" };
                return Err(TaskError::retriable(format!(
                    "the sink {state}: see ottla connector status {name}"
                )));
            }
            sleep(Duration::from_millis(200)).await;
        }
    }

    fn check_wanted(&self) -> Result<(), TaskError> {
        match Arc::strong_count(&self.report) > 1 && self.report.lock().asked.elapsed() < PATIENCE {
            true => Ok(()),
            false => Err(TaskError::retriable(
                "the verification was canceled because its result was not requested for five minutes"
                    .to_owned(),
            )),
        }
    }
}

/// Takes snapshots of the table of one topic.
struct SourceTable<'a> {
    verification: &'a Verification,
    topic: &'a str,
    party: Party,
    /// A regular expression for the table's name.
    pattern: String,
    /// Those of the source and of the sink. Converters change no record that has a schema, and are left out.
    pipelines: [Pipeline; 2],
}

impl<'a> SourceTable<'a> {
    fn find(verification: &'a Verification, topic: &'a str) -> Result<Self, String> {
        let Verification { worker, caller, sink, .. } = verification;
        let source = CopySource::find(worker, topic).ok_or(
            "no source connector in this cluster can read the whole source table: this requires ottla.snapshot.anew=auto or ask, and no filters",
        )?;
        let mut party = Party::find(worker, User { config: &worker.config, caller }, &source.name)?;
        let pattern = source.table_pattern(topic);
        let settings = &mut party.context.settings;
        let is_of_documents = settings.get("connector.class").is_some_and(|class| class.contains("Mongo"));
        if !is_of_documents && !ottla_debezium::anew::has_schemas(settings) {
            return Err(
                "its events have no schemas: create the source and the sink with --with-schemas".to_owned()
            );
        }
        settings.retain(|key, _| !key.starts_with("schema.history."));
        // Other sinks may lose the values that only this header has, of which the source must then warn.
        if settings.get(PIPELINE).is_none_or(|name| sink.context.settings.get(PIPELINE) != Some(name)) {
            settings.shift_remove(ottla_debezium::original::KEY.name);
        }
        let own = [
            ("snapshot.mode", "initial_only"),
            ("snapshot.include.collection.list", &pattern),
            ("snapshot.locking.mode", "none"),
            ("snapshot.delay.ms", "0"),
            (ottla_debezium::anew::VERIFICATION, "true"),
        ];
        settings.extend(own.map(|(key, value)| (key.to_owned(), value.to_owned())));
        let pipelines = [party.pipeline(worker).map_err(cause_of)?, sink.pipeline(worker).map_err(cause_of)?];
        Ok(Self { verification, topic, party, pattern, pipelines })
    }

    fn failed(&self, error: TaskError) -> TaskError {
        let variables = self.verification.worker.config.variables(&self.party.entry.settings);
        TaskError::retriable(format!(
            "{} cannot read the table: {}",
            self.party.name,
            variables.hide(&cause_of(error))
        ))
    }

    async fn start(&mut self) -> Result<Box<dyn Source>, TaskError> {
        self.verification.report.lock().rows = 0;
        let StartTask::Source(start) = self.party.built_in.start else {
            return Err(TaskError::retriable(format!("{} is not a source connector", self.party.name)));
        };
        start(self.party.context.clone()).await.map_err(|error| self.failed(error))
    }

    /// The next rows, as the sink would get them.
    async fn next(
        &mut self,
        source: &mut dyn Source,
        records: &mut Vec<SinkRecord>,
    ) -> Result<(), TaskError> {
        self.verification.check_wanted()?;
        let batch = source.next(ROOM).await.map_err(|error| self.failed(error))?;
        let is_row = |record: &Record| {
            record.topic == self.topic
                && member(&record.value.value, "op").and_then(|op| op.as_str()) == Some("r")
        };
        let rows: Vec<_> = batch.into_iter().map(|record| record.record).filter(is_row).collect();
        self.verification.report.lock().rows += rows.len() as u64;
        for row in rows {
            let transformed = self.pipelines.iter_mut().try_fold(Some(row), |record, pipeline| {
                record.map_or(Ok(None), |record| pipeline.transform(record, Some(0)))
            });
            let refused = |cause| TaskError::Stop(format!("a transform rejected a row: {cause}"));
            records
                .extend(transformed.map_err(|failure| refused(failure.cause))?.map(|row| self.for_sink(row)));
        }
        Ok(())
    }

    fn for_sink(&self, record: Record) -> SinkRecord {
        SinkRecord {
            record,
            offset: 0,
            timestamp_type: TimestampType::CreateTime,
            original: (self.topic.into(), 0),
        }
    }

    /// The first row, or a tombstone if there is none.
    async fn sample(&mut self) -> Result<SinkRecord, TaskError> {
        let (mut source, mut records) = (self.start().await?, Vec::new());
        while records.is_empty() && !source.has_ended() {
            self.next(&mut *source, &mut records).await?;
        }
        let tombstone = || self.for_sink(Record { topic: self.topic.into(), ..Record::default() });
        Ok(records.into_iter().next().unwrap_or_else(tombstone))
    }

    async fn read(
        &mut self,
        sums: &mut dyn CopySums,
        mut visit: impl FnMut(RowSum),
    ) -> Result<(), TaskError> {
        let mut source = self.start().await?;
        while !source.has_ended() {
            let mut records = Vec::new();
            for _ in 0..PIECES {
                if !source.has_ended() {
                    self.next(&mut *source, &mut records).await?;
                }
            }
            if !records.is_empty() {
                sums.expected(&records).await?.into_iter().for_each(&mut visit);
            }
        }
        Ok(())
    }

    async fn rows(
        &mut self,
        sums: &mut dyn CopySums,
        ranges: &BTreeSet<u32>,
    ) -> Result<Sums<String>, TaskError> {
        let mut rows = Sums::new();
        let add = |row: RowSum| {
            if ranges.contains(&row.range) {
                rows.entry(row.key).or_default().add(row.sum);
            }
        };
        self.read(sums, add).await?;
        Ok(rows)
    }
}
