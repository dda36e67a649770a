//! The Kafka clients of one user. The cluster's ACLs apply to them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::{DescribeClusterOptions, DescribeTopicsOptions, IsolationLevel, TopicSelector};
use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_client::producer::{Producer, ProducerConfig};
use ottla_client::{Admin, ClientConfig, ConfigError, TopicPartition};
use ottla_io::now_ms;
use ottla_link::Security;
use ottla_wire::KafkaString;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::config::{ClusterConfig, HostNode};
use super::error::ApiError;
use super::group_view::{self, GroupView};
use super::view;
use crate::core::health::ClusterView;
use crate::core::history::History;

/// How long a description of the cluster is cached.
const VIEW_AGE_MAX: Duration = Duration::from_secs(2);

/// How long a description of groups is cached. It is usually renewed earlier.
const GROUPS_AGE_MAX: Duration = Duration::from_secs(30);

/// How long the answer is cached that a user may describe the cluster.
const PERMISSION_AGE_MAX: Duration = Duration::from_secs(60);

/// How long the cluster may take to answer a request.
const TIMEOUT_MS: &str = "10000";

/// Bytes that a consumer fetches ahead; a single batch may be larger.
const FETCH_BYTES_MAX: &str = "4194304";

/// The producer's limit for a record; the topic may have a lower one.
const RECORD_BYTES_MAX: &str = "16777216";

/// Bits of Kafka's operations in the authorized operations of a topic or cluster.
pub(crate) const READ: i32 = 1 << 3;
pub(crate) const WRITE: i32 = 1 << 4;
pub(crate) const ALTER: i32 = 1 << 7;
pub(crate) const DESCRIBE: i32 = 1 << 8;

/// The clients of one user. Has no `Debug`, because the settings include a password.
pub(crate) struct ClusterAccess {
    settings: Vec<(String, String)>,
    /// The login of the node, if the clients are its own.
    security: Option<Security>,
    /// The admin client.
    pub(crate) admin: Admin,
    /// The values for this user's graphs.
    pub(crate) history: Arc<Mutex<History>>,
    view: tokio::sync::Mutex<Option<(Instant, Arc<ClusterView>)>>,
    groups: tokio::sync::Mutex<Option<(Instant, Arc<GroupView>)>>,
    /// When the cluster last confirmed that the user may describe it.
    described: Mutex<Option<Instant>>,
    /// The causes of dead letters that were read, by partition and offset.
    pub(crate) causes: Mutex<BTreeMap<(TopicPartition, i64), Option<String>>>,
    /// When traffic may be measured again.
    pub(super) traffic_due: Mutex<Option<Instant>>,
}

impl ClusterAccess {
    /// Creates clients with the settings of a login. They connect when they are first used. Must be called within a runtime.
    ///
    /// # Errors
    ///
    /// A setting is wrong.
    pub(crate) fn new(
        cluster: &ClusterConfig,
        login: Vec<(String, String)>,
        history: Arc<Mutex<History>>,
    ) -> Result<Self, ConfigError> {
        Self::open(cluster, login, None, history)
    }

    /// Creates clients with the login of the node itself. The caller must check the user's rights.
    ///
    /// # Errors
    ///
    /// The node cannot log in to its own cluster.
    pub(crate) fn of_node(node: &dyn HostNode) -> Result<Self, ApiError> {
        let (bootstrap_servers, security) = node.login().map_err(|problem| ApiError::new(503, problem))?;
        let cluster = ClusterConfig { bootstrap_servers, settings: Vec::new() };
        Ok(Self::open(&cluster, Vec::new(), Some(security), Arc::default())?)
    }

    fn open(
        cluster: &ClusterConfig,
        login: Vec<(String, String)>,
        security: Option<Security>,
        history: Arc<Mutex<History>>,
    ) -> Result<Self, ConfigError> {
        let mut settings = vec![
            ("bootstrap.servers".to_owned(), cluster.bootstrap_servers.clone()),
            ("client.id".to_owned(), "ottla-console".to_owned()),
            ("request.timeout.ms".to_owned(), TIMEOUT_MS.to_owned()),
        ];
        settings.extend(cluster.settings.iter().cloned());
        settings.extend(login);
        let mut config = ClientConfig::admin(with(&settings, &[("default.api.timeout.ms", TIMEOUT_MS)]))?;
        config.security = security.clone().unwrap_or(config.security);
        Ok(Self {
            settings,
            security,
            admin: Admin::new(config),
            history,
            view: tokio::sync::Mutex::default(),
            groups: tokio::sync::Mutex::default(),
            described: Mutex::default(),
            causes: Mutex::default(),
            traffic_due: Mutex::default(),
        })
    }

    /// A description of the cluster that is at most two seconds old.
    pub(crate) async fn view(&self) -> Result<Arc<ClusterView>, ApiError> {
        let mut known = self.view.lock().await;
        if let Some((at, view)) = &*known
            && at.elapsed() < VIEW_AGE_MAX
        {
            return Ok(Arc::clone(view));
        }
        let view = Arc::new(view::look(&self.admin).await?);
        *known = Some((Instant::now(), Arc::clone(&view)));
        Ok(view)
    }

    /// Problems of groups. Only the first call waits for the cluster.
    pub(crate) async fn groups(&self) -> Arc<GroupView> {
        let known = self.groups.lock().await.clone();
        match known.filter(|(at, _)| at.elapsed() < GROUPS_AGE_MAX) {
            Some((_, groups)) => groups,
            None => self.look_at_groups().await,
        }
    }

    /// Describes the groups now.
    pub(crate) async fn look_at_groups(&self) -> Arc<GroupView> {
        let mut known = self.groups.lock().await;
        let groups = Arc::new(group_view::look(&self.admin, &self.history, now_ms()).await);
        *known = Some((Instant::now(), Arc::clone(&groups)));
        groups
    }

    /// Whether the user may describe the cluster. If the cluster does not answer, an earlier permission still counts: graphs and metrics of
    /// a node are needed most when it is overloaded.
    pub(crate) async fn may_describe_cluster(&self) -> Result<bool, ApiError> {
        let known = *self.described.lock();
        if known.is_some_and(|at| at.elapsed() < PERMISSION_AGE_MAX) {
            return Ok(true);
        }
        match self.cluster_operations().await {
            Ok(operations) => {
                let may = operations & DESCRIBE != 0;
                *self.described.lock() = may.then(Instant::now);
                Ok(may)
            }
            Err(_) if known.is_some() => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// The user's authorized operations on the cluster.
    pub(crate) async fn cluster_operations(&self) -> Result<i32, ApiError> {
        let options = DescribeClusterOptions {
            include_authorized_operations: true,
            ..DescribeClusterOptions::default()
        };
        Ok(self.admin.describe_cluster(options).await?.authorized_operations.unwrap_or_default())
    }

    /// The user's authorized operations on topics, without topics that do not exist or that the user may not describe.
    pub(crate) async fn topic_operations(
        &self,
        topics: &BTreeSet<&str>,
    ) -> Result<BTreeMap<String, i32>, ApiError> {
        if topics.is_empty() {
            return Ok(BTreeMap::new());
        }
        let selectors: Vec<TopicSelector> =
            topics.iter().map(|topic| TopicSelector::Name(KafkaString::from(*topic))).collect();
        let options =
            DescribeTopicsOptions { include_authorized_operations: true, ..DescribeTopicsOptions::default() };
        let described = self.admin.describe_topics(&selectors, options).await?;
        let known = described.into_values().filter_map(|topic| {
            let topic = topic.ok()?;
            Some((topic.name.as_str().to_owned(), topic.authorized_operations?))
        });
        Ok(known.collect())
    }

    /// Whether the clients log in with these settings. The comparison takes constant time for values of the same length.
    pub(crate) fn logs_in_with(&self, login: &[(String, String)]) -> bool {
        let is_same = |one: &str, other: &str| {
            let differences = one.bytes().zip(other.bytes()).fold(0, |sum, (one, other)| sum | (one ^ other));
            one.len() == other.len() && differences == 0
        };
        login.iter().all(|(key, value)| {
            self.settings.iter().any(|(known, setting)| known == key && is_same(setting, value))
        })
    }

    /// Clears the cached description of the cluster after a change.
    pub(crate) async fn forget_view(&self) {
        *self.view.lock().await = None;
    }

    /// A consumer without a group.
    pub(crate) fn consumer(&self, isolation: IsolationLevel) -> Result<Consumer, ApiError> {
        let isolation = match isolation {
            IsolationLevel::ReadCommitted => "read_committed",
            IsolationLevel::ReadUncommitted => "read_uncommitted",
        };
        let settings = with(
            &self.settings,
            &[
                ("allow.auto.create.topics", "false"),
                ("auto.offset.reset", "earliest"),
                ("default.api.timeout.ms", TIMEOUT_MS),
                ("fetch.max.bytes", FETCH_BYTES_MAX),
                // After a seek, the consumer first waits for the previous fetch.
                ("fetch.max.wait.ms", "50"),
                ("isolation.level", isolation),
                ("max.poll.records", "2000"),
            ],
        );
        let mut config = ConsumerConfig::new(settings)?;
        config.client.security = self.security.clone().unwrap_or(config.client.security);
        Ok(Consumer::new(config))
    }

    /// A producer that sends each record at once.
    pub(crate) fn producer(&self) -> Result<Producer, ApiError> {
        let settings = with(
            &self.settings,
            &[
                ("delivery.timeout.ms", "20000"),
                ("linger.ms", "0"),
                ("max.block.ms", TIMEOUT_MS),
                ("max.request.size", RECORD_BYTES_MAX),
            ],
        );
        Ok(Producer::new(ProducerConfig::from_properties(settings)?))
    }
}

impl Drop for ClusterAccess {
    fn drop(&mut self) {
        self.admin.close();
    }
}

fn with<'a>(settings: &'a [(String, String)], own: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    let common = settings.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    common.chain(own.iter().copied()).collect()
}
