//! The Kafka clients of one user, for threads that block.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use ottla_client::admin::{
    CreateTopicsOptions, IsolationLevel, NewTopic, OffsetSpec, Results, ScramCredentialChange, TopicSelector,
};
use ottla_client::consumer::{Consumer, ConsumerConfig, ConsumerError};
use ottla_client::producer::{ProduceError, Producer, ProducerRecord};
use ottla_client::{Admin, ClientError, Target, TopicPartition};
use ottla_sasl::ScramMechanism;
use ottla_security::{AccessFilter, AccessRule, AclOperation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::api::describe_acls::DescribeAclsRequest;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

use super::acls::allow;
use super::cluster::NODES;
use super::https::Login;
use super::{PATIENCE, eventually};

/// The longest wait of one poll.
const POLL: Duration = Duration::from_millis(200);

/// A thread that runs the tasks of all clients until this is dropped.
pub(super) struct Runtime {
    handle: Handle,
    _stop: oneshot::Sender<()>,
}

impl Runtime {
    pub(super) fn start() -> anyhow::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (handle, (stop, stopped)) = (runtime.handle().clone(), oneshot::channel());
        thread::spawn(move || runtime.block_on(stopped));
        Ok(Self { handle, _stop: stop })
    }
}

pub(super) struct KafkaUser {
    pub(super) admin: Admin,
    pub(super) runtime: Handle,
    settings: BTreeMap<String, String>,
    producer: OnceLock<Producer>,
}

impl KafkaUser {
    pub(super) fn connect(runtime: &Runtime, mut settings: BTreeMap<String, String>) -> anyhow::Result<Self> {
        settings.insert("default.api.timeout.ms".into(), PATIENCE.as_millis().to_string());
        let _entered = runtime.handle.enter();
        let admin = Admin::from_properties(&settings)?;
        Ok(Self { admin, runtime: runtime.handle.clone(), settings, producer: OnceLock::new() })
    }

    fn settings_with(&self, more: &[(&str, &str)]) -> BTreeMap<String, String> {
        let mut settings = self.settings.clone();
        settings.extend(more.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
        settings
    }

    pub(super) fn produce(&self, topic: &str, key: &str, value: &str) -> Result<(), ProduceError> {
        self.runtime.block_on(async {
            let producer = self.producer.get_or_init(|| {
                // An idempotent producer fails for good if it may write to no topic.
                let settings = self.settings_with(&[("enable.idempotence", "false"), ("linger.ms", "0")]);
                Producer::from_properties(settings).expect("the admin client has taken these settings")
            });
            let delivery =
                producer.send(&ProducerRecord::keyed(topic, key.as_bytes(), value.as_bytes())).await?;
            delivery.done().await.map(drop)
        })
    }

    /// A consumer that begins at the start and commits nothing. Must be called within the runtime.
    fn consumer(&self, group: Option<&str>) -> Consumer {
        let mut settings = self.settings_with(&[
            ("auto.offset.reset", "earliest"),
            ("enable.auto.commit", "false"),
            ("allow.auto.create.topics", "false"),
            ("fetch.max.wait.ms", "50"),
        ]);
        settings.extend(group.map(|group| ("group.id".to_owned(), group.to_owned())));
        Consumer::new(ConsumerConfig::new(settings).expect("the admin client has taken these settings"))
    }

    /// The values of the first records of a topic, which must have some. None if they do not come in time.
    pub(super) fn first_values(
        &self,
        topic: &str,
        group: Option<&str>,
    ) -> Result<Option<String>, ConsumerError> {
        self.runtime.block_on(async {
            let (mut consumer, began) = (self.consumer(group), Instant::now());
            match group {
                Some(_) => consumer.subscribe([topic]).await?,
                None => consumer.assign([TopicPartition::new(topic, 0)]).await?,
            }
            let mut values = Ok(String::new());
            while values.as_ref().is_ok_and(String::is_empty) && began.elapsed() < PATIENCE {
                values = poll(&mut consumer).await;
            }
            // Else the next member would wait for the end of this one's session.
            let closed = Box::pin(consumer.close(PATIENCE)).await;
            let values = values?;
            closed.map(|()| Some(values).filter(|values| !values.is_empty()))
        })
    }

    /// The values of all records in the first partitions of these topics, also of open transactions.
    pub(super) fn all_values(&self, topics: &[&str]) -> anyhow::Result<String> {
        self.runtime.block_on(async {
            let wanted = topics.iter().map(|topic| (TopicPartition::new(*topic, 0), OffsetSpec::Latest));
            let ends = self.admin.list_offsets(wanted.collect(), IsolationLevel::ReadUncommitted).await;
            let (mut consumer, began, mut values) = (self.consumer(None), Instant::now(), String::new());
            consumer.assign(ends.keys().cloned()).await?;
            for (partition, end) in ends {
                let end = end?.offset;
                while consumer.position(&partition).await? < end {
                    ensure!(began.elapsed() < PATIENCE, "{partition} cannot be read to its end");
                    values += &poll(&mut consumer).await?;
                }
            }
            Ok(values)
        })
    }

    pub(super) fn topics(&self) -> anyhow::Result<BTreeSet<String>> {
        let topics = self.runtime.block_on(self.admin.list_topics())?;
        Ok(topics.into_iter().map(|topic| topic.name.into()).collect())
    }

    /// Creates topics with one partition each.
    pub(super) fn create_topics(&self, names: &[&str]) -> anyhow::Result<()> {
        let topics: Vec<_> = names.iter().map(|name| NewTopic::new(*name, Some(1), None)).collect();
        let created =
            self.runtime.block_on(self.admin.create_topics(&topics, CreateTopicsOptions::default()))?;
        all_done(created, ErrorCode::TopicAlreadyExists)
    }

    /// Deletes those of these topics that exist.
    pub(super) fn delete_topics(&self, names: &[&str]) -> anyhow::Result<()> {
        let topics: Vec<_> = names.iter().map(|name| TopicSelector::Name((*name).into())).collect();
        all_done(
            self.runtime.block_on(self.admin.delete_topics(&topics))?,
            ErrorCode::UnknownTopicOrPartition,
        )
    }

    /// Creates users with the passwords of [`Login::of`], in one request.
    pub(super) fn create_users(&self, users: &[String]) -> anyhow::Result<()> {
        let change = |user: &String| {
            let (password, salt) = (Login::of(user).password.into(), format!("salt of {user}").into_bytes());
            let mechanism = ScramMechanism::Sha512;
            (user.as_str().into(), ScramCredentialChange::Set { mechanism, password, salt, iterations: 4096 })
        };
        let changes: Vec<_> = users.iter().map(change).collect();
        all_done(self.runtime.block_on(self.admin.alter_user_scram_credentials(&changes)), ErrorCode::None)
    }

    /// Replaces the ACLs, except those of webhooks. Returns when all nodes apply them, and know all earlier topics and users.
    pub(super) fn set_acls(&self, rules: &BTreeSet<AccessRule>) -> anyhow::Result<()> {
        self.replace_acls(rules)?;
        // A node describes new ACLs a moment before it applies them, but it applies them before it takes the next change.
        let mut rules = rules.clone();
        rules.insert(allow("barrier", AclOperation::Describe, ResourceType::TransactionalId, "barrier"));
        self.replace_acls(&rules)
    }

    fn replace_acls(&self, rules: &BTreeSet<AccessRule>) -> anyhow::Result<()> {
        let is_ours = |principal: &str| !principal.starts_with("User:webhook.");
        let mut before = self.runtime.block_on(self.admin.describe_acls(&AccessFilter::default()))?;
        before.retain(|rule| is_ours(&rule.principal));
        let old: Vec<_> = before.difference(rules).cloned().map(AccessFilter::from).collect();
        if !old.is_empty() {
            self.runtime
                .block_on(self.admin.delete_acls(&old))?
                .into_iter()
                .try_for_each(|done| done.map(drop))?;
        }
        let new: BTreeSet<_> = rules.difference(&before).cloned().collect();
        if !new.is_empty() {
            all_done(self.runtime.block_on(self.admin.create_acls(&new)), ErrorCode::None)?;
        }
        let acls_at = |node, filter: &AccessFilter| {
            let (target, request) = (Target::Broker(node), DescribeAclsRequest::from(filter));
            let response = self.runtime.block_on(self.admin.client().request(&target, request))?;
            ensure!(response.error_code == 0, "node {node} describes no ACLs: {}", response.error_code);
            Ok(response.resources.iter().map(|resource| resource.acls.len()).sum::<usize>())
        };
        // Changes arrive in order, so the last one stands for all.
        let last = new.last().map(|rule| (AccessFilter::from(rule.clone()), 1));
        let Some((filter, count)) = last.or_else(|| Some((old.last()?.clone(), 0))) else { return Ok(()) };
        NODES.into_iter().try_for_each(|node| {
            eventually(|| {
                ensure!(acls_at(node, &filter)? == count, "node {node} lacks the change of {filter:?}");
                Ok(())
            })
        })
    }
}

impl Drop for KafkaUser {
    fn drop(&mut self) {
        if let Some(producer) = self.producer.get() {
            self.runtime.block_on(producer.close(Duration::ZERO));
        }
        self.admin.close();
    }
}

async fn poll(consumer: &mut Consumer) -> Result<String, ConsumerError> {
    let records = consumer.poll(POLL).await?;
    Ok(records.iter().filter_map(|record| record.value()).map(String::from_utf8_lossy).collect())
}

/// Fails if an item has another error than `harmless`, which a retry may meet.
fn all_done<K: std::fmt::Debug, V>(results: Results<K, V>, harmless: ErrorCode) -> anyhow::Result<()> {
    for (item, result) in results {
        let pass = |error: ClientError| if error.code() == harmless { Ok(()) } else { Err(error) };
        result.map(drop).or_else(pass).with_context(|| format!("{item:?}"))?;
    }
    Ok(())
}
