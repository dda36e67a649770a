//! Searches the topics that queries write.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::admin::{
    DescribeTopicsOptions, IsolationLevel, OffsetSpec, TopicDescription, TopicSelector,
};
use ottla_client::producer::ProducerRecord;
use ottla_client::{ClientError, TopicPartition};
use ottla_forget::{MODEL_CALLS, Offsets, PartitionId, Run};
use ottla_forget_client::{ReadBatch, ReadRecord, Reader, Search, Survey};
use ottla_record::{Header, LeaderEpoch, Offset};
use ottla_sql::erasure::{Fate, Shape, Trace};
use ottla_sql::formats::{Format, Layout};
use ottla_sql::parser::ast::SourceKind;
use ottla_sql::plan::{QueryNames, Source};
use ottla_sql::state::codec;
use ottla_sql::topics::{list_offsets_with, partitions_of};
use ottla_wire::ErrorCode;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::calls::{CallSearch, Cause, Causes};
use super::lineage::{Lineage, Query};
use super::{POLL, Request, SERVERS_TIMEOUT};
use crate::server::engine::Engine;
use crate::server::error::ApiError;
use crate::tasks::SchemaStore;

/// The person's records in the topics that queries read, by topic and partition. They have no epochs.
pub(super) type SourceOffsets = BTreeMap<(String, i64), Offsets>;

/// What a topic has.
enum Content<'a> {
    Changelog(Vec<&'a Shape>),
    /// With the offsets that the query has committed.
    Repartition(&'a Layout, &'a Trace, BTreeMap<i32, Offset>),
    /// The source has its registered schemas.
    Result(Box<Source>, &'a Trace, SchemaStore),
    /// The rows for which a model had no answer.
    DeadLetters(&'a Query),
    ProcessingLog(&'a Lineage),
    ModelCalls(CallSearch<'a>),
}

/// What becomes of a record.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Other,
    Erase,
    /// If it is the current value of its key, this value replaces it.
    Replace(Option<Vec<u8>>),
    /// It may have the person, but stays for this reason.
    Doubt(&'static str),
    /// A model call that stays. It is another person's only if the search could check the record that caused it.
    DependsOn(Cause),
}

/// What was found in a topic.
#[derive(Debug)]
pub(super) struct Found {
    pub(super) topic: TopicDescription,
    ends: BTreeMap<i32, Offset>,
    pub(super) offsets: BTreeMap<PartitionId, Offsets>,
    /// The rows of other people that must be written again, with their partitions.
    pub(super) copies: Vec<(i32, ReadRecord)>,
}

impl Found {
    pub(super) fn records(&self) -> u64 {
        self.offsets.values().map(Offsets::count).sum()
    }
}

/// What was found in all topics.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) topics: Vec<Found>,
    pub(super) notes: Vec<String>,
    causes: Causes,
}

impl Findings {
    pub(super) async fn of(engine: &Engine, lineage: &Lineage, request: &Request) -> Result<Self, ApiError> {
        let mut findings = Self::default();
        let search = &request.search;

        // Several queries may write one topic.
        let mut seen = BTreeSet::new();
        for query in &lineage.queries {
            for (topic, content) in contents(engine, lineage, query).await? {
                if seen.insert(topic.clone()) {
                    findings.search(engine, &topic, &content, search).await?;
                }
            }
        }

        let mut sources = request.found.clone();
        for Found { topic, offsets, .. } in &findings.topics {
            add_sources(&mut sources, topic, offsets);
        }

        let has_queries = !lineage.queries.is_empty() || !lineage.views.is_empty();
        if has_queries {
            let log = engine.config().processing_log();
            findings.search(engine, &log, &Content::ProcessingLog(lineage), search).await?;
        }

        // Model calls outlive the query that has made them.
        if describe(engine, MODEL_CALLS).await?.is_some() {
            add_erased_sources(engine, &mut sources, &request.topics).await?;
            let calls = CallSearch::new(engine, lineage, sources).await?;
            findings.search(engine, MODEL_CALLS, &Content::ModelCalls(calls), search).await?;
        }

        // After a restore, the receipt of the original erasure has these notes.
        if !request.is_restore {
            let causes = std::mem::take(&mut findings.causes);
            findings.notes.extend(causes.into_notes(engine).await?);
        }

        findings.topics.retain(|found| has_queries || found.records() > 0);
        Ok(findings)
    }

    async fn search(
        &mut self,
        engine: &Engine,
        name: &str,
        content: &Content<'_>,
        search: &Search,
    ) -> Result<(), ApiError> {
        let Some(topic) = describe(engine, name).await? else { return Ok(()) };
        let reader = Reader::open(engine.admin(), &topic).await?;
        let (mut runs, mut rows, mut doubts) =
            (BTreeMap::<i32, Vec<Run>>::new(), Rows::default(), BTreeSet::new());
        let mut passes = vec![reader.leaders()];
        passes.extend(content.is_table().then(|| reader.followers()));
        for mut pass in passes {
            while let Some(ReadBatch { partition, records, .. }) = pass.next().await? {
                for record in records {
                    match content.judge(search, partition, &record).await? {
                        Verdict::Other => {}
                        Verdict::Doubt(reason) => drop(doubts.insert(reason)),
                        Verdict::DependsOn(cause) => self.causes.add(cause),
                        Verdict::Erase | Verdict::Replace(_) => {
                            runs.entry(partition).or_default().push(record.place);
                            if content.is_table() {
                                rows.note_erased(partition, record);
                            }
                        }
                    }
                }
            }
            let unread = pass.unread.iter();
            self.notes.extend(unread.map(|(broker, cause)| {
                format!("older rows of {name} on broker {broker} ({cause}; search again later)")
            }));
        }
        self.notes.extend(doubts.into_iter().map(|reason| format!("some records of {name} ({reason})")));
        let mut pass = reader.leaders();
        while !rows.keys.is_empty()
            && let Some(batch) = pass.next().await?
        {
            rows.add(batch);
        }
        let mut copies = Vec::new();
        for (partition, mut record) in rows.into_lost() {
            match content.judge(search, partition, &record).await? {
                Verdict::Erase => continue,
                Verdict::Replace(value) => record.value = value,
                Verdict::Other | Verdict::Doubt(_) | Verdict::DependsOn(_) => {}
            }
            record.headers.retain(|(name, value)| {
                !is_named(search, [name].into_iter().chain(value).map(Vec::as_slice))
            });
            copies.push((partition, record));
        }
        let mut offsets = reader.purges();
        for (partition, runs) in runs {
            let all = offsets.entry(PartitionId { topic_id: topic.id, partition }).or_default();
            *all = all.union(&runs.into_iter().collect());
        }
        let ends = reader.ends().clone();
        self.topics.push(Found { topic: topic.clone(), ends, offsets, copies });
        Ok(())
    }

    /// Writes the rows of other people again. The queries must be stopped.
    pub(super) async fn write_copies(&self, engine: &Engine) -> Result<(), ApiError> {
        let producer = engine.cluster().own().producer(&[("client.id", "ottla-sql-erasure")])?;
        for Found { topic, ends, copies, .. } in self.topics.iter().filter(|found| !found.copies.is_empty()) {
            let failed = |cause: String| {
                ApiError::failed(format!("cannot preserve other people's rows in {}: {cause}", topic.name))
            };
            if Reader::open(engine.admin(), topic).await?.ends() != ends {
                return Err(failed("it was written to during the search".to_owned()));
            }
            let mut deliveries = Vec::new();
            for (partition, copy) in copies {
                let headers: Vec<Header<'_>> =
                    copy.headers.iter().map(|(key, value)| Header { key, value: value.as_deref() }).collect();
                let record = ProducerRecord {
                    topic: &topic.name,
                    partition: Some(*partition),
                    timestamp: Some(copy.timestamp),
                    key: copy.key.as_deref(),
                    value: copy.value.as_deref(),
                    headers: &headers,
                };
                deliveries.push(producer.send(&record).await.map_err(|error| failed(error.to_string()))?);
            }
            for delivery in deliveries {
                delivery.done().await.map_err(|error| failed(error.to_string()))?;
            }
        }
        Ok(())
    }
}

/// Finds the current rows of the keys that lose records. With a record, a broker erases all earlier ones of its key. So the current row
/// is lost even if only a later, aborted record has the person.
#[derive(Debug, Default)]
struct Rows {
    /// By partition and key: the last offset that is erased, and the last committed record.
    keys: BTreeMap<(i32, Vec<u8>), (Offset, Option<ReadRecord>)>,
    /// The records of open transactions, by partition and producer.
    open: BTreeMap<(i32, i64), Vec<ReadRecord>>,
}

impl Rows {
    fn note_erased(&mut self, partition: i32, record: ReadRecord) {
        let Some(key) = record.key else { return };
        let (last, _) = self.keys.entry((partition, key)).or_insert((record.place.last, None));
        *last = record.place.last.max(*last);
    }

    /// Takes the next batch of a leader.
    fn add(&mut self, ReadBatch { partition, mut records, transaction, commits }: ReadBatch) {
        let key_of = |record: &ReadRecord| (partition, record.key.clone().unwrap_or_default());
        records.retain(|record| self.keys.contains_key(&key_of(record)));
        let committed = match (transaction, commits) {
            (None, _) => records,
            (Some(producer), None) => {
                return self.open.entry((partition, producer.0)).or_default().append(&mut records);
            }
            (Some(producer), Some(commits)) => {
                self.open.remove(&(partition, producer.0)).filter(|_| commits).unwrap_or_default()
            }
        };
        for record in committed {
            if let Some((_, current)) = self.keys.get_mut(&key_of(&record))
                && current.as_ref().is_none_or(|current| current.place.last < record.place.last)
            {
                *current = Some(record);
            }
        }
    }

    /// The current rows that the erasure takes away.
    fn into_lost(self) -> Vec<(i32, ReadRecord)> {
        let lost = self.keys.into_iter().filter_map(|((partition, _), (erased, current))| {
            Some((
                partition,
                current.filter(|current| current.place.last <= erased && current.value.is_some())?,
            ))
        });
        lost.collect()
    }
}

/// `None` if it does not exist.
pub(super) async fn describe(engine: &Engine, name: &str) -> Result<Option<TopicDescription>, ApiError> {
    let described = engine
        .admin()
        .describe_topics(&[TopicSelector::Name(name.into())], DescribeTopicsOptions::default())
        .await;
    match described.and_then(|topics| topics.into_values().next().transpose()) {
        Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => Ok(None),
        described => {
            described.map_err(|error| ApiError::of_kafka(&format!("describe the topic {name}"), &error))
        }
    }
}

/// Adds those of the partitions that belong to this topic.
fn add_sources(
    sources: &mut SourceOffsets,
    topic: &TopicDescription,
    partitions: &BTreeMap<PartitionId, Offsets>,
) {
    for (id, offsets) in partitions.iter().filter(|(id, _)| id.topic_id == topic.id) {
        let runs = offsets.runs().iter().map(|run| Run { leader_epoch: LeaderEpoch::NONE, ..*run });
        let known = sources.entry((topic.name.to_string(), id.partition.into())).or_default();
        *known = known.union(&runs.collect());
    }
}

/// Adds the records that orders have erased from the named topics. A repeated command no longer finds them, but their calls remain if
/// the first command has not reached this server.
async fn add_erased_sources(
    engine: &Engine,
    sources: &mut SourceOffsets,
    named: &BTreeSet<String>,
) -> Result<(), ApiError> {
    let orders = Survey::take(engine.admin(), None).await?.overviews();
    let erased_in: BTreeSet<&String> = orders.iter().flat_map(|overview| &overview.topics).collect();

    // An order for the topic of a view also erases the old rows of other people.
    for name in named.iter().filter(|name| erased_in.contains(name) && engine.views.get(name).is_none()) {
        let Some(topic) = describe(engine, name).await? else { continue };

        let mut runs = BTreeMap::<PartitionId, Vec<Run>>::new();
        let partitions = orders.iter().flat_map(|overview| &overview.order.partitions);
        for (id, offsets) in partitions.filter(|(id, _)| id.topic_id == topic.id) {
            runs.entry(*id).or_default().extend(offsets.runs());
        }

        let partitions = runs.into_iter().map(|(id, runs)| (id, runs.into_iter().collect())).collect();
        add_sources(sources, &topic, &partitions);
    }
    Ok(())
}

/// The topics of a query that may have the person.
async fn contents<'a>(
    engine: &Engine,
    lineage: &'a Lineage,
    query: &'a Query,
) -> Result<Vec<(String, Content<'a>)>, ApiError> {
    let (names, mut contents) = (QueryNames::new(&engine.config().service_id, &query.id), Vec::new());
    for (store, spec) in query.plan.stores.iter().enumerate() {
        let shapes =
            query.traced.stores.iter().filter(|(other, shape)| *other == store && shape.trace.is_reached);
        let shapes: Vec<&Shape> = shapes.map(|(_, shape)| shape).collect();
        contents
            .extend((!shapes.is_empty()).then(|| (names.changelog(&spec.name), Content::Changelog(shapes))));
    }
    for (repartition, trace) in query.plan.repartitions.iter().zip(&query.traced.repartitions) {
        if trace.is_reached {
            let topic = names.repartition(&repartition.name);
            let committed =
                engine.admin().list_group_offsets(&query.group.as_str().into(), None, false).await;
            let committed =
                committed.map_err(|error| ApiError::of_kafka("read the offsets of a query", &error))?;
            let own = committed.into_iter().filter(|(partition, _)| *partition.topic == *topic);
            let committed = own
                .filter_map(|(partition, offset)| Some((partition.partition, offset.ok()??.offset)))
                .collect();
            contents.push((topic, Content::Repartition(&repartition.key, trace, committed)));
        }
    }
    if let Some(trace) = lineage.results.get(&query.sink.topic).filter(|_| !query.sink.is_source) {
        let schemas = engine.clients.schemas(&query.owner)?;
        let sink = Box::new(schemas.with_registered_schemas(&query.sink).await?);
        contents.push((sink.topic.clone(), Content::Result(sink, trace, schemas)));
    }
    contents.extend(query.dead_letters.clone().map(|topic| (topic, Content::DeadLetters(query))));
    Ok(contents)
}

/// Waits until the last transactions of stopped queries have their markers in the tables.
pub(super) async fn until_stable(engine: &Engine, lineage: &Lineage) -> Result<(), ApiError> {
    let (admin, deadline) = (engine.admin(), Instant::now() + SERVERS_TIMEOUT * 3);
    let failed = |error: ClientError| ApiError::of_kafka("read the offsets of a query's topic", &error);
    for query in &lineage.queries {
        for (topic, content) in contents(engine, lineage, query).await? {
            let partitions: Vec<TopicPartition> = match partitions_of(admin, &topic).await {
                Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => continue,
                partitions => partitions.map_err(failed)?,
            };
            let ends = |isolation| list_offsets_with(admin, &partitions, OffsetSpec::Latest, isolation);
            while content.is_table()
                && ends(IsolationLevel::ReadCommitted).await.map_err(failed)?
                    != ends(IsolationLevel::ReadUncommitted).await.map_err(failed)?
            {
                if Instant::now() >= deadline {
                    return Err(ApiError::failed(format!("{topic} has an open transaction")));
                }
                sleep(POLL).await;
            }
        }
    }
    Ok(())
}

/// Whether any of these parts surely names the person.
fn is_named<'a>(search: &Search, mut parts: impl Iterator<Item = &'a [u8]>) -> bool {
    search.is_distinctive() && parts.any(|part| search.is_mentioned(part))
}

impl Content<'_> {
    /// Whether the last record of a key is a row.
    fn is_table(&self) -> bool {
        match self {
            Self::Changelog(_) => true,
            Self::Result(sink, ..) => sink.kind == SourceKind::Table,
            Self::Repartition(..) | Self::DeadLetters(_) | Self::ProcessingLog(_) | Self::ModelCalls(..) => {
                false
            }
        }
    }

    async fn judge(&self, search: &Search, partition: i32, record: &ReadRecord) -> Result<Verdict, ApiError> {
        let (key, value) =
            (record.key.as_deref().unwrap_or_default(), record.value.as_deref().unwrap_or_default());
        let json = || serde_json::from_slice::<Value>(value).unwrap_or_default();
        let is_text = matches!(search, Search::Text(_));
        let verdict = match self {
            Self::Changelog(shapes) => {
                let (time, values) =
                    codec::read_record(value).map(|stored| (stored.time, stored.values)).unwrap_or_default();
                match shapes
                    .iter()
                    .map(|shape| shape.fate(search, key, &values))
                    .find(|fate| *fate != Fate::Other)
                {
                    Some(Fate::Quoted(values)) => Verdict::Replace(Some(codec::record(time, &values))),
                    Some(_) => Verdict::Erase,
                    None => Verdict::Other,
                }
            }
            Self::Repartition(layout, trace, committed) => {
                let key = layout.decode(record.key.as_deref(), None).ok().flatten().unwrap_or_default();
                let values = codec::read_record(value).map(|stored| stored.values).unwrap_or_default();
                let is_processed = committed.get(&partition).is_some_and(|next| record.place.last < *next);
                match trace.fate(search, &key, &values) {
                    Fate::Quoted(_) if !is_processed => Verdict::Doubt(
                        "they contain aggregates that the query has not read yet; run the command again when the query has caught up",
                    ),
                    Fate::Own | Fate::Quoted(_) => Verdict::Erase,
                    // A record has the headers of the one that caused it.
                    Fate::Other
                        if is_text
                            && (is_processed || !trace.is_shared)
                            && is_named(search, record.header_parts()) =>
                    {
                        Verdict::Erase
                    }
                    Fate::Other => Verdict::Other,
                }
            }
            Self::Result(sink, trace, schemas) => {
                let Ok(row) = schemas.decode(sink, record).await? else {
                    let is_found =
                        is_text && is_named(search, [key, value].into_iter().chain(record.header_parts()));
                    return Ok(if is_found {
                        Verdict::Erase
                    } else {
                        Verdict::Doubt("they cannot be decoded")
                    });
                };
                match trace.fate(search, &row.key.values, &row.new.unwrap_or_default()) {
                    Fate::Quoted(values) if self.is_table() => Verdict::Replace(sink.value.encode(&values).map_err(|_| {
                        ApiError::failed(format!("the schema of {} does not allow null in place of the searched value in another person's row", sink.topic))
                    })?),
                    Fate::Own | Fate::Quoted(_) => Verdict::Erase,
                    Fate::Other if is_text && is_named(search, record.header_parts()) => match trace.is_shared {
                        true => Verdict::Replace(record.value.clone()),
                        false => Verdict::Erase,
                    },
                    Fate::Other => Verdict::Other,
                }
            }
            Self::DeadLetters(Query { sink, traced, .. }) => {
                let columns =
                    Layout { is_wrapped: true, ..Layout::key(Format::Json, sink.value.columns.clone()) };
                let row = columns
                    .decode(Some(json()["row"].to_string().as_bytes()), None)
                    .ok()
                    .flatten()
                    .unwrap_or_default();
                let key_values =
                    sink.key.decode(record.key.as_deref(), None).ok().flatten().unwrap_or_default();
                let is_found = traced.asking.fate(search, &key_values, &row) != Fate::Other;
                if is_found || is_named(search, [key, value].into_iter()) {
                    Verdict::Erase
                } else {
                    Verdict::Other
                }
            }
            Self::ProcessingLog(lineage) => {
                let entry = json();
                let id = entry["logger"].as_str().and_then(|logger| logger.strip_prefix("processing."));
                let message =
                    entry["message"]["recordProcessingError"]["errorMessage"].as_str().unwrap_or_default();
                // The problem of a view quotes a value of some row, and does not say whose.
                let is_found = id.is_some_and(|id| {
                    lineage.has_query(id)
                        && (id.starts_with(ottla_sql_state::views::QUERY_PREFIX)
                            || search.is_mentioned(message.as_bytes()))
                });
                return Ok(if is_found { Verdict::Erase } else { Verdict::Other });
            }
            Self::ModelCalls(calls) => return Ok(calls.judge(search, &json())),
        };
        let is_elsewhere = verdict == Verdict::Other
            && !is_text
            && is_named(search, [key, value].into_iter().chain(record.header_parts()));
        Ok(if is_elsewhere {
            Verdict::Doubt("they contain the address in another field; use --text to erase them")
        } else {
            verdict
        })
    }
}

#[cfg(test)]
mod tests {
    use ottla_record::{ProducerId, Timestamp};

    use super::*;

    fn record(offset: i64, key: &str) -> ReadRecord {
        let place = Run::of_record(Offset(offset), LeaderEpoch(0));
        ReadRecord {
            place,
            timestamp: Timestamp(0),
            key: Some(key.into()),
            value: Some(vec![1]),
            headers: Vec::new(),
        }
    }

    #[test]
    fn committed_row_is_written_again_if_a_later_aborted_one_is_erased() {
        let mut rows = Rows::default();
        [record(0, "newer"), record(1, "same"), record(5, "aborted")]
            .into_iter()
            .for_each(|record| rows.note_erased(0, record));
        let committed = vec![record(0, "newer"), record(1, "same"), record(2, "aborted"), record(3, "newer")];
        for (records, commits) in [
            (committed, None),
            (Vec::new(), Some(true)),
            (vec![record(5, "aborted")], None),
            (Vec::new(), Some(false)),
        ] {
            rows.add(ReadBatch { partition: 0, records, transaction: Some(ProducerId(7)), commits });
        }
        let lost: Vec<i64> = rows.into_lost().iter().map(|(_, record)| record.place.last.0).collect();
        assert_eq!(lost, [2, 1]);
    }
}
