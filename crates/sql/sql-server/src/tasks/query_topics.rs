//! The topics of a query as they are while a runner works. If one is replaced or gets more partitions, the runner starts again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::try_join_all;
use ottla_client::admin::{
    AlterConfigsOptions, AlterOperation, ConfigChange, ConfigResource, ConfigResourceType, NewTopic,
    TopicLayout,
};
use ottla_client::consumer::Consumer;
use ottla_client::{Admin, CallOptions, ClientError, Target, TopicPartition};
use ottla_mirror::EPOCH_LEAD;
use ottla_residency::PLACEMENT;
use ottla_service::{MirroredTopic, TopicIdentity, mirrored_topics, topic_identity};
use ottla_sql::topics::create_topic;
use ottla_wire::api::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseTopic,
};
use ottla_wire::{ErrorCode, Versions};

use super::promotion::AFTER_PROMOTION;
use super::runner::{Job, RunError};
use super::time_limits::TimeLimits;

/// The controller refuses more partitions for the topics that a positions topic names in this key.
pub(crate) const PARTITIONED_LIKE: &str = "ottla.partitioned.like";

pub(crate) const COMPACTION_LAG: &str = "min.compaction.lag.ms";

/// How often a runner looks whether its topics are the same.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct QueryTopics {
    /// The runner's client with the [service's login](Job::service_login).
    pub(super) admin: Admin,
    identities: BTreeMap<String, TopicIdentity>,
    /// See [`Era::home`](super::journal::Era::home).
    pub(super) home: u32,
    /// See [`generation`].
    generation: i32,
    pub(super) time_limits: TimeLimits,
}

impl QueryTopics {
    /// Fails with [`RunError::Waiting`] while a topic is missing or read-only. Creates only topics that hold no rows.
    pub(super) async fn describe(job: &Job, admin: &Admin) -> Result<Self, RunError> {
        // This comes first, so that a mirror that begins after the next step is seen as a change.
        let before = metadata(admin, [job.positions.name.as_str()].into_iter()).await?;
        let generation = before.topics.first().map_or(0, generation);
        check_writable(job, admin).await?;
        let mut needed: BTreeSet<&str> = job.topics.iter().chain(&job.outputs).map(String::as_str).collect();
        needed.extend((!job.plan.models.is_empty()).then_some(job.dead_letters.as_str()));
        let found = try_join_all(needed.iter().map(|topic| topic_identity(admin, topic))).await?;
        let mut identities = BTreeMap::new();
        for (topic, identity) in needed.into_iter().zip(found) {
            let Some(identity) = identity else { return Err(RunError::Waiting(missing(job, topic).await)) };
            identities.insert(topic.to_owned(), identity);
        }
        for topic in [&job.positions, &job.new_processing_log] {
            let name = topic.name.as_str();
            let mut identity = topic_identity(admin, name).await?;
            if identity.is_none() {
                let is_own = name != job.processing_log;
                let topic = if is_own { in_region(job, topic).await } else { topic.clone() };
                if is_own {
                    copy_key(job, admin, COMPACTION_LAG, &job.changelogs).await;
                }
                create_positions_topic(admin, topic).await?;
                identity = topic_identity(admin, name).await?;
            }
            identities.insert(name.to_owned(), identity.ok_or(RunError::Changed)?);
        }
        if job.status.home() == 0 {
            // A controller of an earlier release may have refused the key when the topic was created.
            copy_key(job, admin, PARTITIONED_LIKE, &[job.positions.name.to_string()]).await;
        }
        let mut ids = format!("{}/{generation}", before.cluster_id.unwrap_or_default()).into_bytes();
        let own = job.outputs.iter().map(String::as_str).chain([job.positions.name.as_str()]);
        ids.extend(own.flat_map(|topic| identities[topic].id.0));
        let time_limits = Box::pin(TimeLimits::describe(job, admin)).await?;
        let topics = Self {
            admin: admin.clone(),
            identities,
            generation,
            time_limits,
            home: ottla_record::crc32c(&ids) | 1,
        };
        let tasks = job.changelogs.iter().map(|topic| topics.of(topic).partitions).min();
        for topic in &job.keyed_topics {
            topics.check_partitions(
                job,
                topic,
                topics.of(topic).partitions.min(tasks.unwrap_or(usize::MAX)),
            )?;
        }
        Ok(topics)
    }

    pub(super) fn of(&self, topic: &str) -> &TopicIdentity {
        &self.identities[topic]
    }

    pub(super) fn partitions_of(&self, topic: &str) -> impl Iterator<Item = TopicPartition> {
        (0..self.of(topic).partitions as i32).map(move |number| TopicPartition::new(topic, number))
    }

    /// Fails if the query's state was built with another number of partitions of a topic whose keys it follows.
    pub(super) fn check_partitions(&self, job: &Job, topic: &str, expected: usize) -> Result<(), RunError> {
        let count = self.of(topic).partitions;
        if count == expected || !job.keyed_topics.iter().any(|keyed| keyed == topic) {
            return Ok(());
        }
        Err(RunError::Waiting(format!(
            "the topic {topic} has {count} partitions, but the query has state for {expected} \
             partitions. The query continues once the topic has that number again. Alternatively, \
             TERMINATE it, DROP its result, and create it again after SET 'auto.offset.reset'='earliest'"
        )))
    }

    /// Fails with [`RunError::Changed`] if the brokers have other topics by now.
    pub(super) async fn check(&self, job: &Job) -> Result<(), RunError> {
        for now in metadata(&self.admin, self.identities.keys().map(String::as_str)).await?.topics {
            let topic = now.name.as_deref().unwrap_or_default();
            let is_same = match (self.identities.get(topic), ErrorCode::from(now.error_code)) {
                (Some(identity), ErrorCode::None) => {
                    now.topic_id == identity.id
                        && (now.partitions.len() == identity.partitions || job.input_of(topic).is_none())
                        && (topic != job.positions.name.as_str() || generation(&now) == self.generation)
                }
                (_, error) => error != ErrorCode::UnknownTopicOrPartition,
            };
            if !is_same {
                return Err(RunError::Changed);
            }
        }
        Ok(())
    }

    /// Fails with [`RunError::Changed`] if the topics accept other timestamps by now.
    pub(super) async fn check_time_limits(&self, job: &Job) -> Result<(), RunError> {
        let current = Box::pin(TimeLimits::describe(job, &self.admin)).await?;
        if current == self.time_limits { Ok(()) } else { Err(RunError::Changed) }
    }

    /// Ends when the brokers have other topics.
    pub(super) async fn until_changed(&self, job: &Job) {
        loop {
            tokio::time::sleep(WATCH_INTERVAL).await;
            if matches!(self.check(job).await, Err(RunError::Changed)) {
                return;
            }
        }
    }

    /// Fails if the consumer knows an input by another id, so that its records may be those of a new topic.
    pub(super) fn check_consumer(&self, job: &Job, consumer: &Consumer) -> Result<(), RunError> {
        let cluster = consumer.client().metadata().cluster();
        let is_other = |topic: &String| {
            cluster.topic(topic).is_some_and(|now| !now.id.is_zero() && now.id != self.of(topic).id)
        };
        if job.topics.iter().any(is_other) { Err(RunError::Changed) } else { Ok(()) }
    }
}

async fn metadata(
    admin: &Admin,
    topics: impl Iterator<Item = &str>,
) -> Result<MetadataResponse, ClientError> {
    let topics = topics
        .map(|name| MetadataRequestTopic { name: Some(name.into()), ..MetadataRequestTopic::default() });
    let request = MetadataRequest {
        topics: Some(topics.collect()),
        allow_auto_topic_creation: false,
        ..MetadataRequest::default()
    };
    let options = CallOptions { versions: Versions::new(4, i16::MAX), ..CallOptions::default() };
    admin.client().call(&Target::Any, options, |_| request.clone(), |_| ErrorCode::None).await
}

/// Grows when a topic begins to follow another cluster. After a failback the ids are the old ones, but the records are not, and the
/// group may still have its old offsets.
fn generation(topic: &MetadataResponseTopic) -> i32 {
    topic.partitions.first().map_or(0, |partition| partition.leader_epoch / (EPOCH_LEAD / 2))
}

/// Apache Kafka and earlier releases do not know [`PARTITIONED_LIKE`]. There the query stops when the partitions change.
pub(crate) async fn create_positions_topic(admin: &Admin, mut topic: NewTopic) -> Result<(), ClientError> {
    match create_topic(admin, topic.clone()).await {
        Err(error)
            if error.code() == ErrorCode::InvalidConfig
                && topic.configs.remove(PARTITIONED_LIKE).is_some() =>
        {
            create_topic(admin, topic).await
        }
        created => created,
    }
}

/// Gives topics the value that a new positions topic has for a key. The query also runs if the cluster refuses that.
async fn copy_key(job: &Job, admin: &Admin, key: &'static str, topics: &[String]) {
    let Some(value) = job.positions.configs.get(key).filter(|_| !topics.is_empty()) else { return };
    let change =
        ConfigChange { name: key.into(), operation: AlterOperation::Set, value: Some(value.clone()) };
    let of_topic = |topic: &String| {
        (ConfigResource::new(ConfigResourceType::Topic, topic.as_str()), vec![change.clone()])
    };
    let changes = topics.iter().map(of_topic).collect();
    admin.incremental_alter_configs(&changes, AlterConfigsOptions::default()).await;
}

async fn in_region(job: &Job, topic: &NewTopic) -> NewTopic {
    let region = job.regions.shared_by(&job.plan.input_topics()).await.unwrap_or_default();
    let mut topic = topic.clone();
    topic.configs.extend(region.value().map(|value| (PLACEMENT.into(), value.into())));
    topic
}

/// The query does not create such a topic: it would lack the rules that the old one had, and stand in the way of a restore.
async fn missing(job: &Job, topic: &str) -> String {
    let cause = format!("the topic {topic} does not exist");
    if let Some(new) = job.result_topics.iter().find(|new| new.name == topic) {
        let NewTopic { layout, configs, .. } = in_region(job, new).await;
        let mut command = format!("ottla topics --create --topic {topic}");
        if let TopicLayout::Counts { partitions, replication_factor } = layout {
            command.extend(partitions.map(|count| format!(" --partitions {count}")));
            command.extend(replication_factor.map(|count| format!(" --replication-factor {count}")));
        }
        command.extend(configs.iter().map(|(key, value)| format!(" --config '{key}={value}'")));
        return format!(
            "{cause}. The query keeps its state, and continues once the topic is restored or created: `{command}`"
        );
    }
    match job.plan.input_topics().contains(&topic) {
        true => {
            format!("{cause}. The query keeps its state, and continues once the topic is restored or created")
        }
        false => format!(
            "{cause}, so the query's state is lost. Restore the topic, or TERMINATE the query and create it again"
        ),
    }
}

/// A member of the query's group would keep a mirror from copying its offsets, and cannot write anyway.
async fn check_writable(job: &Job, admin: &Admin) -> Result<(), RunError> {
    let is_needed = |topic: &MirroredTopic| {
        [job.command_topic.as_str(), job.positions.name.as_str()].contains(&topic.name.as_str())
            || job.outputs.contains(&topic.name)
            || topic.is_restored() && job.input_of(&topic.name).is_some()
    };
    let Some(topic) = mirrored_topics(admin).await?.into_iter().find(is_needed) else { return Ok(()) };

    let MirroredTopic { name, mirror } = &topic;
    Err(RunError::Waiting(match topic.is_restored() {
        true => format!("the query waits until the restore of the topic {name} has ended"),
        false => format!("{AFTER_PROMOTION} {mirror}, which copies the topic {name}"),
    }))
}
