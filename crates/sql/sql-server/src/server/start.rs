//! Starts persistent queries and creates their topics.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_client::admin::{DescribeTopicsOptions, NewTopic, OffsetSpec, TopicSelector};
use ottla_client::{Admin, ClientError, OffsetAndMetadata, TopicPartition};
use ottla_record::Offset;
use ottla_residency::{PLACEMENT, Region};
use ottla_service::{Caller, Regions, ResourceType, ServiceResource, mirrored_topics};
use ottla_sql::parser::ast::{SourceKind, Statement};
use ottla_sql::parser::{Result, StatementError};
use ottla_sql::plan::{
    Catalogue, Origin, PersistentQuery, Planned, QueryNames, Sink, Source, With, plan_create_as, plan_insert,
    plan_source_table, vector_columns,
};
use ottla_sql::topics::{self, list_offsets, partitions_of};
use ottla_wire::ErrorCode;

use super::commands::Command;
use super::config::ServerConfig;
use super::engine::{Engine, Running};
use super::error::ApiError;
use super::{history, residency};
use crate::rights::Needs;
use crate::tasks::{
    COMPACTION_LAG, Job, KEPT_MS, PARTITIONED_LIKE, Pace, Runners, Status, Stores, VIEW_RECORD_BYTES_MAX,
    ViewJob, create_positions_topic, repartition_sizes,
};

const DAY_MS: i64 = 86_400_000;

/// Deleted records leave the disk with their segment, so segments are small, as in Kafka Streams.
const REPARTITION_SEGMENT_BYTES: u32 = 50 << 20;

/// Compaction leaves the last segment alone. It has room for the largest record of a view.
const CHANGELOG_SEGMENT_BYTES: u32 = 32 << 20;

/// A runner may have to read the whole positions topic, and compaction leaves the last segment alone.
const POSITIONS_SEGMENT_BYTES: u32 = 8 << 20;

/// A query reads all records of a view's topic, so compaction must soon reach them. It leaves those that a subscriber is about to read.
const VIEW_TOPIC: [(&str, &str); 3] =
    [("segment.bytes", "67108864"), ("segment.ms", "600000"), (COMPACTION_LAG, "60000")];

/// A persistent query that does not run yet.
pub(super) struct PlannedQuery {
    pub(super) planned: Planned,
    pub(super) sink: Sink,
    pub(super) id: String,
    names: QueryNames,
    creates_sink: bool,
    view: Option<Arc<ViewJob>>,
}

/// The number in the id of a command's query: the offset before it, where the marker of the previous command is.
fn query_number(offset: i64) -> i64 {
    (offset - 1).max(0)
}

/// Plans the query of a statement that has, or will have, this offset in the command topic.
pub(super) fn plan_query(
    config: &ServerConfig,
    catalogue: &Catalogue,
    offset: i64,
    statement: &Statement,
    command: &Command,
) -> Result<PlannedQuery> {
    let number = query_number(offset);
    let mut settings = command.settings()?;
    settings.topic_prefix.get_or_insert_with(|| config.topic_prefix.clone());
    let (planned, sink, id) = match statement {
        Statement::CreateAs(create) => {
            let (planned, sink) = plan_create_as(catalogue, create, &command.statement, &settings)?;
            let kind = if planned.kind == SourceKind::Table { "CTAS" } else { "CSAS" };
            // A query that replaces another one keeps its id, and so finds its state.
            let replaced = catalogue.maker(&create.name.text).map(|query| query.id.clone());
            (planned, sink, replaced.unwrap_or_else(|| format!("{kind}_{}_{number}", create.name.text)))
        }
        Statement::InsertSelect { target, query, properties } => {
            let (planned, sink) = plan_insert(catalogue, target, properties, query, &settings)?;
            (planned, sink, format!("INSERTQUERY_{number}"))
        }
        _ => return Err(StatementError::new(0, "the statement has no persistent query")),
    };
    let names = QueryNames::new(&config.service_id, &id);
    let creates_sink = matches!(statement, Statement::CreateAs(_));
    Ok(PlannedQuery { planned, sink, id, names, creates_sink, view: None })
}

impl PlannedQuery {
    /// The query of a materialized view; `None` if it reads no topic.
    pub(super) fn of_view(config: &ServerConfig, id: &str, view: &Arc<ViewJob>) -> Option<Self> {
        let (planned, sink) = ottla_sql::views::planned(&view.definition, view.tasks)?;
        let names = QueryNames::new(&config.service_id, id);
        Some(Self {
            planned,
            sink,
            id: id.to_owned(),
            names,
            creates_sink: false,
            view: Some(Arc::clone(view)),
        })
    }

    /// An internal topic with rows.
    fn row_topic(
        &self,
        name: &str,
        partitions: i32,
        replicas: Option<i16>,
        policy: &str,
        region: &Region,
    ) -> NewTopic {
        let mut topic = new_topic(name, partitions, replicas, policy, region);
        topic.configs.extend(
            self.view
                .as_ref()
                .map(|_| ("max.message.bytes".into(), VIEW_RECORD_BYTES_MAX.to_string().into())),
        );
        topic
    }

    fn changelogs(&self) -> Vec<String> {
        self.planned.plan.stores.iter().map(|store| self.names.changelog(&store.name)).collect()
    }

    fn repartitions(&self) -> Vec<String> {
        let repartitions = self.planned.plan.repartitions.iter();
        repartitions.map(|repartition| self.names.repartition(&repartition.name)).collect()
    }

    /// The topics of the plan's inputs, then the repartition topics.
    fn inputs(&self) -> Vec<String> {
        self.planned.plan.input_topics().into_iter().map(str::to_owned).chain(self.repartitions()).collect()
    }

    /// The inputs by whose partitions the query keeps state.
    fn keyed_topics(&self) -> Vec<String> {
        let inputs = self.inputs().into_iter().enumerate();
        inputs.filter(|(input, _)| self.planned.plan.follows_keys(*input)).map(|(_, topic)| topic).collect()
    }

    /// The topics that only the query uses.
    pub(super) fn internal_topics(&self) -> Vec<String> {
        [self.changelogs(), self.repartitions(), vec![self.names.positions()]].concat()
    }

    fn positions_topic(&self, replicas: Option<i16>, region: &Region) -> NewTopic {
        let mut topic = new_topic(&self.names.positions(), 1, replicas, "compact", region);
        topic.configs.insert(COMPACTION_LAG.into(), KEPT_MS.to_string().into());
        topic.configs.insert("segment.bytes".into(), POSITIONS_SEGMENT_BYTES.to_string().into());
        let keyed = self.keyed_topics().join(",");
        topic.configs.extend((!keyed.is_empty()).then(|| (PARTITIONED_LIKE.into(), keyed.into())));
        topic
    }

    /// The rights that the owner must have.
    pub(super) fn needs(&self, catalogue: &Catalogue) -> Needs {
        let mut needs = Needs::of(&self.planned.plan, catalogue);
        needs.models.extend(
            self.view.iter().flat_map(|view| &view.definition.models).map(|model| model.name.clone()),
        );
        let topic = &self.sink.source.topic;
        if !self.sink.source.is_source {
            needs.writes.push(topic.clone());
        }
        if !self.planned.plan.models.is_empty() {
            needs.writes.push(dead_letter_topic(topic));
        }
        needs
    }

    /// What the query may use besides the topics of its owner. No grant is a prefix, which could cover the names of another query.
    fn grants(&self, transactional_ids: &[String], processing_log: String) -> Vec<ServiceResource> {
        let topics = self.internal_topics().into_iter().chain([processing_log]);
        let topics = topics.map(|topic| ServiceResource::literal(ResourceType::Topic, topic));
        let ids =
            transactional_ids.iter().map(|id| ServiceResource::literal(ResourceType::TransactionalId, id));
        topics.chain(ids).chain([ServiceResource::literal(ResourceType::Group, self.names.group())]).collect()
    }

    /// Creates the topics that the query writes to: the internal ones as the service, and the others as the caller. They get
    /// the region of its sources, which is returned.
    pub(super) async fn create_topics(
        &self,
        engine: &Engine,
        caller: &Caller,
    ) -> std::result::Result<Region, ApiError> {
        let (config, admin) = (engine.config(), engine.admin());
        let (partitions, replicas) = topic_size(admin, &self.planned.from.topic).await?;
        let mut inputs = Vec::new();
        for input in &self.planned.plan.inputs {
            inputs.push(topic_size(admin, &input.source.topic).await?.0);
        }
        let repartitions = self
            .view
            .as_ref()
            .map_or_else(|| repartition_sizes(&self.planned.plan, &inputs), |view| Ok(vec![view.tasks]));
        let repartitions = repartitions.map_err(|error| ApiError::new(40001, error.to_string()))?;
        let replicas = self.sink.with.replicas.unwrap_or(replicas);
        let written =
            [self.needs(&engine.catalogue.lock()).writes, self.repartitions(), self.changelogs()].concat();
        let region = residency::region_of(engine, &self.planned.plan, written).await?;
        for topic in self.result_topics(partitions, Some(replicas), &region) {
            let admin = engine.clients.admin(caller)?;
            // Without CREATE, the request fails even if the topic exists.
            if !has_topic(&admin, &topic.name).await? {
                create_topic(&admin, topic).await?;
            }
        }
        let internal_replicas = config.internal_replicas.or(Some(replicas));
        for (name, partitions) in self.repartitions().iter().zip(&repartitions) {
            let mut topic = self.row_topic(name, *partitions, internal_replicas, "delete", &region);
            topic.configs.insert("retention.ms".into(), "-1".into());
            topic.configs.insert("segment.bytes".into(), REPARTITION_SEGMENT_BYTES.to_string().into());
            create_topic(admin, topic).await?;
        }
        // Each task has one partition of each topic, so there are as many tasks as partitions of the largest topic.
        let tasks = inputs.into_iter().chain(repartitions).fold(partitions, i32::max);
        let tasks = self.view.as_ref().map_or(tasks, |view| view.tasks);
        self.create_changelogs(admin, tasks, internal_replicas, &region).await?;
        let created = create_positions_topic(admin, self.positions_topic(internal_replicas, &region)).await;
        created.map_err(|error| {
            ApiError::of_kafka(&format!("create the topic {}", self.names.positions()), &error)
        })?;
        create_topic(
            admin,
            new_topic(&config.processing_log(), 1, internal_replicas, "delete", &Region::ANYWHERE),
        )
        .await?;
        Ok(region)
    }

    /// The topic of the result, and the topic for rows without an answer of a model.
    fn result_topics(&self, partitions: i32, replicas: Option<i16>, region: &Region) -> Vec<NewTopic> {
        let Sink { source, with } = &self.sink;
        if source.is_source {
            return Vec::new();
        }
        let policy = match source.kind {
            SourceKind::Stream => "delete",
            SourceKind::Table if source.window.is_some() => "compact,delete",
            SourceKind::Table => "compact",
        };
        let policy = with.cleanup_policy.as_deref().unwrap_or(policy);
        let mut topic =
            new_topic(&source.topic, with.partitions.unwrap_or(partitions), replicas, policy, region);
        // The rows of a training set keep the times of their labels, by which the usual retention would delete them at once.
        let histories = self.planned.plan.versioned_tables().filter_map(|table| table.history);
        let history =
            histories.max().filter(|history| *history > 7 * DAY_MS && source.kind == SourceKind::Stream);
        if let Some(retention) = with.retention_ms.or(history) {
            topic.configs.insert("retention.ms".into(), retention.to_string().into());
        }
        history::configure(&mut topic, source);
        topic
            .configs
            .extend(self.view.iter().flat_map(|_| VIEW_TOPIC).map(|(key, value)| (key.into(), value.into())));
        let dead_letters =
            new_topic(&dead_letter_topic(&source.topic), partitions, replicas, "delete", region);
        let dead_letters = (!self.planned.plan.models.is_empty()).then_some(dead_letters);
        [topic].into_iter().chain(dead_letters).collect()
    }

    async fn create_changelogs(
        &self,
        admin: &Admin,
        partitions: i32,
        replicas: Option<i16>,
        region: &Region,
    ) -> std::result::Result<(), ApiError> {
        for (name, store) in self.changelogs().iter().zip(&self.planned.plan.stores) {
            let policy = if store.retention.is_some() { "compact,delete" } else { "compact" };
            let mut topic = self.row_topic(name, partitions, replicas, policy, region);
            topic.configs.insert(COMPACTION_LAG.into(), KEPT_MS.to_string().into());
            topic.configs.insert("segment.bytes".into(), CHANGELOG_SEGMENT_BYTES.to_string().into());
            if let Some(retention) = store.retention {
                // One day more, as in Kafka Streams. Records have the time of their commit, so old rows stay as
                // long as new ones.
                let retention = retention.saturating_add(DAY_MS);
                topic.configs.insert("retention.ms".into(), retention.to_string().into());
            }
            create_topic(admin, topic).await?;
        }
        Ok(())
    }

    /// Commits the end offsets of the streams, unless the query reads them from the start. This happens before the
    /// response to the statement, so that the query reads all records that are written after the response.
    ///
    /// Returns a warning for each stream whose records are left out only by default.
    pub(super) async fn commit_starts(
        &self,
        config: &ServerConfig,
        admin: &Admin,
        properties: &BTreeMap<String, String>,
    ) -> std::result::Result<Vec<String>, ApiError> {
        let properties = config.with_defaults(properties);
        let mut warnings = Vec::new();
        if !properties.from_latest {
            return Ok(warnings);
        }
        let failed = |error: ClientError| {
            ApiError::failed(format!("cannot commit the starting offsets of the query: {error}"))
        };
        let inputs = self.planned.plan.inputs.iter();
        let mut starts = BTreeMap::new();
        for input in inputs.filter(|input| input.source.kind == SourceKind::Stream) {
            let partitions = partitions_of(admin, &input.source.topic).await.map_err(failed)?;
            let ends = list_offsets(admin, &partitions, OffsetSpec::Latest).await.map_err(failed)?;
            if !properties.has_offset_reset {
                let firsts = list_offsets(admin, &partitions, OffsetSpec::Earliest).await.map_err(failed)?;
                warnings.extend(left_out(&input.source.name, &firsts, &ends));
            }
            starts.extend(ends.into_iter().map(|(partition, end)| (partition, OffsetAndMetadata::new(end))));
        }
        warnings.dedup();
        if starts.is_empty() {
            return Ok(warnings);
        }
        let committed =
            admin.alter_group_offsets(&self.names.group().into(), &starts).await.map_err(failed)?;
        committed.into_values().collect::<std::result::Result<(), _>>().map_err(failed)?;
        Ok(warnings)
    }
}

/// The warning for a query that begins at the end offsets of a stream; `None` if the stream has no records.
fn left_out(
    stream: &str,
    firsts: &BTreeMap<TopicPartition, Offset>,
    ends: &BTreeMap<TopicPartition, Offset>,
) -> Option<String> {
    let sum =
        |offsets: &BTreeMap<TopicPartition, Offset>| offsets.values().map(|offset| offset.0).sum::<i64>();
    // Markers of transactions and compacted records have offsets, too.
    let count = sum(ends) - sum(firsts);
    (count > 0).then(|| {
        format!(
            "the query reads only new records, and leaves out those that {stream} already has (up to \
             {count}). To include them, terminate the query and create it again after SET \
             'auto.offset.reset' = 'earliest';"
        )
    })
}

/// The topic for rows without an answer of a model.
fn dead_letter_topic(topic: &str) -> String {
    format!("{topic}-dead-letters")
}

fn new_topic(name: &str, partitions: i32, replicas: Option<i16>, policy: &str, region: &Region) -> NewTopic {
    let mut topic = NewTopic::new(name, Some(partitions), replicas);
    topic.configs.insert("cleanup.policy".into(), policy.into());
    topic.configs.extend(region.value().map(|value| (PLACEMENT.into(), value.into())));
    topic
}

/// Creates a topic unless it exists.
pub(super) async fn create_topic(admin: &Admin, topic: NewTopic) -> std::result::Result<(), ApiError> {
    let action = format!("create the topic {}", topic.name);
    topics::create_topic(admin, topic).await.map_err(|error| ApiError::of_kafka(&action, &error))
}

/// The number of partitions of a topic, and its replication factor.
pub(super) async fn topic_size(admin: &Admin, name: &str) -> std::result::Result<(i32, i16), ApiError> {
    let selector = TopicSelector::Name(name.into());
    let described = admin.describe_topics(&[selector], DescribeTopicsOptions::default()).await;
    let described = described.and_then(|mut topics| {
        topics.pop_first().map_or_else(
            || Err(ottla_client::ApiError::new(ErrorCode::UnknownTopicOrPartition).into()),
            |(_, topic)| topic,
        )
    });
    match described {
        Ok(topic) => {
            let replicas = topic.partitions.first().map_or(1, |partition| partition.replicas.len());
            Ok((topic.partitions.len() as i32, replicas as i16))
        }
        Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => {
            let message =
                format!("the Kafka topic '{name}' does not exist; add WITH (PARTITIONS=1) to create it");
            Err(ApiError::new(40001, message))
        }
        Err(error) => Err(ApiError::of_kafka(&format!("describe the topic {name}"), &error)),
    }
}

pub(super) async fn has_topic(admin: &Admin, name: &str) -> std::result::Result<bool, ApiError> {
    match topic_size(admin, name).await {
        Err(error) if error.code == 40001 => Ok(false),
        size => size.map(|_| true),
    }
}

/// Starts the query of a command. Returns its id.
pub(super) async fn start(
    engine: &Engine,
    offset: i64,
    command: &Command,
    statement: &Statement,
) -> std::result::Result<String, String> {
    let text = &command.statement;
    let new_query = plan_query(engine.config(), &engine.catalogue.lock(), offset, statement, command);
    let new_query = new_query.map_err(|error| error.with_place(text))?;
    if let Statement::CreateAs(create) = statement {
        let mut catalogue = engine.catalogue.lock();
        let columns = vector_columns(&catalogue, &create.query, &new_query.sink.source);
        catalogue.vector_columns.insert(create.name.text.clone(), columns);
    }
    run(engine, command, new_query).await
}

/// Starts the query that fills the store of a `SOURCE TABLE`.
pub(super) async fn start_source_table(
    engine: &Engine,
    offset: i64,
    command: &Command,
    table: &Arc<Source>,
) -> std::result::Result<String, String> {
    let id = format!("CST_{}_{}", topic_characters(&table.name), query_number(offset));
    let query = PlannedQuery {
        planned: plan_source_table(table),
        sink: Sink { source: Source::clone(table), with: With::default() },
        names: QueryNames::new(&engine.config().service_id, &id),
        id,
        creates_sink: true,
        view: None,
    };
    // Not before the command is written, as for other queries, since the commands of earlier releases have no topics.
    let created = async {
        match is_mirror(engine).await? {
            // A local topic would keep the mirror from copying the table's state.
            true => Ok(()),
            false => query.create_topics(engine, &command.owner()).await.map(drop),
        }
    };
    if let Err(error) = Box::pin(created).await {
        tracing::warn!(%error, query = query.id, "cannot create the topics of a source table");
    }
    run(engine, command, query).await
}

/// Whether the commands are those of another cluster.
async fn is_mirror(engine: &Engine) -> std::result::Result<bool, ApiError> {
    let topics = mirrored_topics(engine.admin()).await;
    let topics = topics.map_err(|error| ApiError::of_kafka("list the mirrored topics", &error))?;
    let command_topic = engine.config().command_topic();
    Ok(topics.iter().any(|topic| topic.name == command_topic && !topic.is_restored()))
}

/// A name with only those characters that the name of a topic may have.
fn topic_characters(name: &str) -> String {
    name.replace(|character: char| !character.is_ascii_alphanumeric() && !"-._".contains(character), "_")
}

/// Starts the threads of a query, in place of those of the query that it replaces. Returns its id.
pub(super) async fn run(
    engine: &Engine,
    command: &Command,
    new_query: PlannedQuery,
) -> std::result::Result<String, String> {
    tokio::spawn(ottla_service::limit_segments(
        engine.admin().clone(),
        new_query.changelogs(),
        CHANGELOG_SEGMENT_BYTES,
    ));

    let (config, text) = (engine.config(), &command.statement);
    let size = topic_size(engine.admin(), &new_query.planned.from.topic).await.ok();
    let partitions = size.map_or(1, |(count, _)| count as usize);
    let partitions = new_query.view.as_ref().map_or(partitions, |view| partitions.max(view.tasks as usize));
    let internal_topics = new_query.internal_topics();
    let (reads, creates_sink) = (new_query.planned.reads.clone(), new_query.creates_sink);
    let replaced = engine.catalogue.lock().queries.get(&new_query.id).cloned();
    let owner = replaced.as_ref().map_or_else(|| command.owner(), |query| query.origin.owner.clone());
    let mut job = job(engine, command, new_query, &owner, size).map_err(|error| error.message)?;

    // The replaced query may not have committed an offset yet, and its records must not be skipped.
    job.from_latest &= engine.running.lock().get(&job.query_id).is_none_or(|replaced| replaced.from_latest);
    let from_latest = job.from_latest;

    let stored = topic_size(engine.admin(), &job.topics[job.plan.materialized_input()]).await;
    job.stores.set_count(stored.map_or(partitions, |(count, _)| count as usize));
    let origin = Origin { owner, inputs: job.needs.reads.clone() };
    engine.suspend(&job.query_id).await;
    if creates_sink {
        engine.catalogue.lock().add_source(Arc::clone(&job.sink), origin.clone());
    }
    let id = job.query_id.clone();
    let query = PersistentQuery {
        id: id.clone(),
        statement: text.clone(),
        reads,
        sink: job.sink.name.clone(),
        sink_topic: job.sink.topic.clone(),
        creates_sink,
        is_paused: replaced.is_some_and(|query| query.is_paused),
        rules: command.rules,
        origin,
    };
    let (status, stores, group) = (job.status.clone(), job.stores.clone(), job.group.clone());
    let (plan, sink) = (Arc::clone(&job.plan), Arc::clone(&job.sink));
    let (owner, needs) = (job.owner.clone(), job.needs.clone());
    let threads = job.pace.runner_count(config.query_threads.min(partitions.max(1)));
    let job = Arc::new(job);
    engine.upstream.add(&job, query.is_paused);
    let runners = Runners::start(job, threads, query.is_paused);
    let runners = runners.map_err(|error| format!("cannot start the threads of the query: {error}"))?;
    let running =
        Running { runners, status, stores, plan, sink, internal_topics, group, owner, needs, from_latest };
    engine.add(query, running);
    Ok(id)
}

/// What the threads of a query need. `size` has the partitions and replicas of its source, if that exists.
fn job(
    engine: &Engine,
    command: &Command,
    query: PlannedQuery,
    owner: &Caller,
    size: Option<(i32, i16)>,
) -> std::result::Result<Job, ApiError> {
    let config = engine.config();
    let mut needs = query.needs(&engine.catalogue.lock());
    if command.caller.is_none() {
        // The release that has stored the command had no right to use a model.
        needs.models.clear();
    }
    let host = query.view.as_ref().map(|view| engine.views.host_of(engine, view)).transpose()?.flatten();
    let transactional_ids: Vec<String> = match host {
        Some(_) => vec![query.names.transactional_id("epochs", 0)],
        None => (0..config.query_threads)
            .map(|runner| query.names.transactional_id(engine.process(), runner))
            .collect(),
    };
    let granted = owner.with_grants(query.grants(&transactional_ids, config.processing_log()));
    let properties = config.with_defaults(&command.properties);
    let (topics, changelogs, keyed_topics) = (query.inputs(), query.changelogs(), query.keyed_topics());
    let replicas = query.sink.with.replicas.or_else(|| size.map(|(_, replicas)| replicas));
    let result_topics = query.result_topics(size.map_or(1, |(count, _)| count), replicas, &Region::ANYWHERE);
    let result = result_topics.first().map(|topic| topic.name.to_string());
    let outputs = changelogs.iter().cloned().chain(query.repartitions()).chain(result).collect();
    let replicas = config.internal_replicas.or(replicas);
    let positions = query.positions_topic(replicas, &Region::ANYWHERE);
    let sink = Arc::new(query.sink.source);
    let plan = Arc::new(query.planned.plan);
    Ok(Job {
        query_id: query.id,
        service: config.service_id.clone(),
        login: engine.clients.login(&granted),
        owner: engine.rights(owner),
        needs,
        group: query.names.group().to_owned(),
        process: engine.process().to_owned(),
        address: engine.address.clone(),
        transactional_ids,
        topics,
        changelogs,
        outputs,
        keyed_topics,
        positions,
        result_topics,
        command_topic: config.command_topic(),
        promotion: Arc::clone(&engine.promotion),
        statements_have_run: engine.commands.readiness(),
        service_login: engine.cluster().own().clone(),
        processing_log: config.processing_log(),
        new_processing_log: new_topic(&config.processing_log(), 1, replicas, "delete", &Region::ANYWHERE),
        regions: Regions::new(engine.admin().clone()),
        from_latest: properties.from_latest && query.view.is_none(),
        view: query.view,
        host,
        view_changes: Arc::clone(&engine.views.changed),
        commit_interval: properties.commit_interval,
        status: Status::default(),
        stores: Stores::default(),
        directory: Arc::clone(&engine.directory),
        budget: Arc::clone(&engine.budget),
        schemas: engine.clients.new_schemas(owner)?,
        dead_letters: dead_letter_topic(&sink.topic),
        models: Arc::clone(&engine.models),
        recent: Arc::default(),
        pace: Pace::new(&plan),
        upstream: Arc::clone(&engine.upstream),
        plan,
        sink,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn planned(catalogue: &Catalogue, text: &str) -> PlannedQuery {
        let statement = ottla_sql::parser::parse(text).unwrap().pop().unwrap();
        let (properties, rules) = (BTreeMap::new(), ottla_sql::plan::Rules::LATEST);
        let command = Command {
            statement: text.to_owned(),
            properties,
            columns: None,
            spelling: None,
            caller: None,
            rules,
        };
        plan_query(&ServerConfig::new(""), catalogue, 8, &statement, &command).unwrap()
    }

    #[test]
    fn only_keyed_state_fixes_the_partitions_of_a_source() {
        let catalogue = ottla_sql::testing::catalogue(&[
            "CREATE STREAM a (k INT KEY, n INT, l ARRAY<INT>) WITH (KAFKA_TOPIC='a', VALUE_FORMAT='JSON');",
            "CREATE TABLE b (k INT PRIMARY KEY, m INT) WITH (KAFKA_TOPIC='b', VALUE_FORMAT='JSON');",
        ]);
        for (text, expected) in [
            ("CREATE STREAM t AS SELECT n, EXPLODE(l) FROM a WHERE n > 0 PARTITION BY n;", &[][..]),
            ("CREATE TABLE t AS SELECT n, COUNT(*) FROM a GROUP BY n;", &[]),
            ("CREATE TABLE t AS SELECT k, COUNT(*) FROM a GROUP BY k;", &["a"]),
            ("CREATE STREAM t AS SELECT a.k, m FROM a JOIN b ON a.k = b.k;", &["a", "b"]),
            ("CREATE STREAM t AS SELECT n, m FROM a JOIN b ON n = b.k;", &["b"]),
        ] {
            let mut keyed = planned(&catalogue, text).keyed_topics();
            keyed.retain(|topic| !topic.ends_with("-repartition"));
            assert_eq!(keyed, expected, "{text}");
        }
    }

    #[test]
    fn grants_cover_only_what_is_internal() {
        let catalogue = crate::rights::tests::shop();
        let query = planned(&catalogue, "CREATE TABLE t AS SELECT n, COUNT(*) FROM orders GROUP BY n;");
        let grants = query.grants(&[query.names.transactional_id("host-8088", 0)], "log".to_owned());
        let prefix = "_confluent-ksql-default_query_CTAS_T_7";
        let expected = [
            (ResourceType::Topic, format!("{prefix}-Aggregate-Aggregate-Materialize-changelog")),
            (ResourceType::Topic, format!("{prefix}-Aggregate-GroupBy-repartition")),
            (ResourceType::Topic, format!("{prefix}-positions")),
            (ResourceType::Topic, "log".to_owned()),
            (ResourceType::TransactionalId, format!("{prefix}-host-8088-0")),
            (ResourceType::Group, prefix.to_owned()),
        ];
        assert_eq!(grants, expected.map(|(kind, name)| ServiceResource::literal(kind, name)));
        let Needs { reads, writes, .. } = query.needs(&catalogue);
        assert_eq!([reads, writes], [["t-orders"], ["T"]]);
    }

    #[test]
    fn warning_only_for_stream_with_records() {
        let offsets = |offsets: [i64; 2]| -> BTreeMap<_, _> {
            (0..)
                .zip(offsets)
                .map(|(number, offset)| (TopicPartition::new("t", number), Offset(offset)))
                .collect()
        };
        assert_eq!(left_out("VIEWS", &offsets([0, 7]), &offsets([0, 7])), None);
        let warning = left_out("VIEWS", &offsets([0, 7]), &offsets([2, 10])).unwrap();
        assert!(warning.contains("VIEWS already has (up to 5)"), "{warning}");
    }
}
