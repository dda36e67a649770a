//! What a user's Kafka client can do. It is found by trying, never by reading the ACLs.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, anyhow, ensure};
use ottla_client::admin::{
    AlterConfigsOptions, AlterOperation, ConfigChange, ConfigResource, ConfigResourceType,
    CreateTopicsOptions, DescribeTopicsOptions, GroupFilter, NewTopic, TopicSelector,
};
use ottla_client::consumer::ConsumerError;
use ottla_client::{CallOptions, ClientError, Target};
use ottla_security::AccessFilter;
use ottla_wire::api::Request;
use ottla_wire::api::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use ottla_wire::api::fetch::{FetchPartition, FetchRequest, FetchTopic};
use ottla_wire::api::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use ottla_wire::{ErrorCode, Versions};

use super::cluster::{NODES, VARIABLE};
use super::fixture::{CONNECTOR, CONNECTOR_SETTING, GROUPS, TOPICS, markers, note};
use super::kafka::KafkaUser;

/// The last version of Fetch and Produce that names topics. Later ones need ids, which only a description has.
const BY_NAME: Versions = Versions::new(0, 12);

/// A partition that no topic has. A broker checks the ACLs before it looks for it.
const NO_PARTITION: i32 = 999;

/// What a port has to do with a request. `min` is "and", and `max` is "or".
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum May {
    /// It must refuse.
    No,
    /// It may refuse.
    Either,
    /// It must not refuse.
    Yes,
}

impl From<bool> for May {
    fn from(is_allowed: bool) -> Self {
        if is_allowed { Self::Yes } else { Self::No }
    }
}

/// The rights on one topic. If DESCRIBE is denied, the others are [`May::Either`] at best: a broker takes such a request, but
/// ordinary clients never get as far as sending it.
#[derive(Debug, Clone, Copy)]
pub(super) struct TopicRights {
    pub(super) describe: May,
    pub(super) read: May,
    pub(super) write: May,
    pub(super) create: May,
    pub(super) delete: May,
    pub(super) alter_configs: May,
}

impl TopicRights {
    /// Tries each operation in a form that changes nothing. The topic need not exist.
    pub(super) fn find(kafka: &KafkaUser, name: &str) -> anyhow::Result<Self> {
        let (admin, runtime) = (&kafka.admin, &kafka.runtime);
        let selector = [TopicSelector::Name(name.into())];
        let described =
            runtime.block_on(admin.describe_topics(&selector, DescribeTopicsOptions::default()))?;
        let describe = is_authorized(code_of(described)?)?;
        let may =
            |code| anyhow::Ok(May::from(is_authorized(code)?).min(May::from(describe).max(May::Either)));

        let partitions = vec![FetchPartition { partition: NO_PARTITION, ..FetchPartition::default() }];
        let topics = vec![FetchTopic { topic: name.into(), partitions, ..FetchTopic::default() }];
        let fetched = send(kafka, &FetchRequest { topics, ..FetchRequest::default() })?;
        let fetched = fetched.responses.first().and_then(|topic| topic.partitions.first());

        let partition_data =
            vec![PartitionProduceData { index: NO_PARTITION, ..PartitionProduceData::default() }];
        let topic_data =
            vec![TopicProduceData { name: name.into(), partition_data, ..TopicProduceData::default() }];
        let produced = send(kafka, &ProduceRequest { acks: 1, topic_data, ..ProduceRequest::default() })?;
        let produced = produced.responses.first().and_then(|topic| topic.partition_responses.first());

        let partitions = vec![DeleteRecordsPartition {
            partition_index: NO_PARTITION,
            ..DeleteRecordsPartition::default()
        }];
        let topics =
            vec![DeleteRecordsTopic { name: name.into(), partitions, ..DeleteRecordsTopic::default() }];
        let deleted = send(kafka, &DeleteRecordsRequest { topics, ..DeleteRecordsRequest::default() })?;
        let deleted = deleted.topics.first().and_then(|topic| topic.partitions.first());

        let new = [NewTopic::new(name, Some(1), None)];
        let created =
            runtime.block_on(admin.create_topics(&new, CreateTopicsOptions { validate_only: true }))?;

        let change =
            ConfigChange { name: "retention.ms".into(), operation: AlterOperation::Delete, value: None };
        let changes = BTreeMap::from([(ConfigResource::new(ConfigResourceType::Topic, name), vec![change])]);
        let options = AlterConfigsOptions { validate_only: true };
        let altered = runtime.block_on(admin.incremental_alter_configs(&changes, options));
        Ok(Self {
            describe: describe.into(),
            read: may(fetched.context("Fetch has no answer")?.error_code.into())?,
            write: may(produced.context("Produce has no answer")?.error_code.into())?,
            create: may(code_of(created)?)?,
            delete: may(deleted.context("DeleteRecords has no answer")?.error_code.into())?,
            alter_configs: may(code_of(altered)?)?,
        })
    }

    /// Whether the user may read the topic's schemas.
    pub(super) fn schemas(&self) -> May {
        self.read.max(self.write)
    }
}

#[derive(Debug)]
pub(super) struct Rights {
    topics: BTreeMap<String, TopicRights>,
    /// Whether the user may change ACLs.
    pub(super) administer: May,
    /// Whether it has DELETE on the cluster, which counts for whole topics, but not for their records.
    pub(super) deletes_any_topic: May,
    /// The markers that a port may show.
    pub(super) markers: BTreeSet<String>,
}

impl Rights {
    /// The rights on the cluster, on the topics of the fixture, and on these others.
    pub(super) fn find(kafka: &KafkaUser, others: &[&str]) -> anyhow::Result<Self> {
        let (admin, runtime) = (&kafka.admin, &kafka.runtime);
        let mut topics = BTreeMap::new();
        for name in TOPICS.iter().map(|topic| &topic.name).chain(others) {
            let rights = TopicRights::find(kafka, name).with_context(|| format!("the rights on {name}"))?;
            topics.insert((*name).to_owned(), rights);
        }
        let no_acl = [AccessFilter { principal: Some("User:unknown".into()), ..AccessFilter::default() }];
        let deleted = runtime.block_on(admin.delete_acls(&no_acl))?.into_iter().enumerate().collect();
        let is_administrator = is_authorized(code_of(deleted)?)?;

        let missing = [TopicSelector::Name("missing".into())];
        let deleted = is_authorized(code_of(runtime.block_on(admin.delete_topics(&missing))?)?)?;
        let deletes_any_topic = match (deleted, TopicRights::find(kafka, "missing")?.delete) {
            (false, _) => May::No,
            (true, May::Yes) => May::Either,
            (true, _) => May::Yes,
        };

        let (groups, _) = runtime.block_on(admin.list_groups(&GroupFilter::default()))?;
        // With DESCRIBE on the cluster, the log directories tell the names of all topics.
        let log_dirs = runtime.block_on(admin.describe_log_dirs(&NODES[..1]));
        let mut seen = format!("{:?} {groups:?} {log_dirs:?}", kafka.topics()?);
        for topic in TOPICS {
            let rights = topics[topic.name];
            if rights.read != May::No {
                seen += &topic.record_marker();
            }
            if rights.schemas() != May::No {
                seen += &topic.schema_marker();
            }
        }
        if is_administrator {
            let names = TOPICS.map(|topic| topic.name);
            seen += &format!("{names:?} {GROUPS:?} {CONNECTOR} {CONNECTOR_SETTING} {}", VARIABLE.1);
        }
        Ok(Self {
            topics,
            administer: is_administrator.into(),
            deletes_any_topic,
            markers: markers(&seen).into_iter().collect(),
        })
    }

    pub(super) fn on(&self, topic: &str) -> TopicRights {
        self.topics[topic]
    }

    /// A real consumer and a real producer must do exactly what the bare requests have promised.
    pub(super) fn confirm(&self, kafka: &KafkaUser, name: &str) -> anyhow::Result<()> {
        let rights = self.on(name);
        let produced = kafka.produce(name, "client", &note("client"));
        let writes = is_authorized(produced.map_or_else(|error| error.code(), |()| ErrorCode::None))?;
        let found = [kafka.topics()?.contains(name), reads(kafka, name, None)?, writes];
        ensure!(
            found == [rights.describe, rights.read, rights.write].map(|may| may == May::Yes),
            "the clients list, read and write {name}: {found:?}, but bare requests find {rights:?}"
        );
        Ok(())
    }
}

/// Whether a consumer gets the records of a topic, alone or as a member of a group.
pub(super) fn reads(kafka: &KafkaUser, topic: &str, group: Option<&str>) -> anyhow::Result<bool> {
    match kafka.first_values(topic, group) {
        Ok(Some(_)) => Ok(true),
        Ok(None) => Err(anyhow!("a consumer gets neither records of {topic} nor an error")),
        Err(ConsumerError::Client(error)) if !is_authorized(error.code())? => Ok(false),
        Err(error) => Err(error).with_context(|| format!("a consumer of {topic}")),
    }
}

fn send<R: Request>(kafka: &KafkaUser, request: &R) -> Result<R::Response, ClientError> {
    let options = CallOptions { versions: BY_NAME, ..CallOptions::default() };
    kafka.runtime.block_on(kafka.admin.client().call(
        &Target::Any,
        options,
        |_| request.clone(),
        |_| ErrorCode::None,
    ))
}

/// The error code of the only item.
fn code_of<K, V>(results: BTreeMap<K, Result<V, ClientError>>) -> anyhow::Result<ErrorCode> {
    let result = results.into_values().next().context("the answer is empty")?;
    Ok(result.map_or_else(|error| error.code(), |_| ErrorCode::None))
}

/// Whether a request has passed the ACLs. Fails for a code that does not tell.
fn is_authorized(code: ErrorCode) -> anyhow::Result<bool> {
    match code {
        ErrorCode::TopicAuthorizationFailed
        | ErrorCode::GroupAuthorizationFailed
        | ErrorCode::ClusterAuthorizationFailed => Ok(false),
        ErrorCode::None | ErrorCode::UnknownTopicOrPartition | ErrorCode::TopicAlreadyExists => Ok(true),
        other => Err(anyhow!("{} does not tell whether the request is allowed", other.name())),
    }
}
