//! The Kafka clients of one user. The cluster's ACLs apply to them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::{DescribeClusterOptions, DescribeTopicsOptions, IsolationLevel, TopicSelector};
use ottla_client::consumer::Consumer;
use ottla_client::consumer::ReaderKind;
use ottla_client::producer::Producer;
use ottla_client::{Admin, ConfigError, TopicPartition};
use ottla_service::{Caller, Cluster, KafkaLogin};
use ottla_wire::KafkaString;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::config::{ClusterConfig, ServicePorts};
use super::error::ApiError;
use super::group_view::GroupView;
use super::ports::{Identity, UserPorts};
use super::sampler::Sampler;
use super::view;
use super::visibility::Visibility;
use crate::core::flow::RateMeter;
use crate::core::health::ClusterView;
use crate::core::history::History;

/// How long a description of the cluster is cached.
const VIEW_AGE_MAX: Duration = Duration::from_secs(2);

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
    kafka: KafkaLogin,
    /// Settings of all clients. Those for TLS and SASL replace the login above.
    settings: Vec<(String, String)>,
    /// The user, if the surrounding node acts for it.
    pub(crate) caller: Option<Caller>,
    /// The registry, the SQL server and the worker.
    pub(crate) ports: UserPorts,
    /// The admin client.
    pub(crate) admin: Admin,
    /// The samples of the cluster. Figures from them must pass `visibility`.
    pub(super) sampler: Arc<Sampler>,
    pub(crate) visibility: Visibility,
    view: tokio::sync::Mutex<Option<(Instant, Arc<ClusterView>)>>,

    /// When the cluster last confirmed that the user may describe it.
    described: Mutex<Option<Instant>>,
    /// The causes of dead letters that were read, by partition and offset.
    pub(crate) causes: Mutex<BTreeMap<(TopicPartition, i64), Option<String>>>,
    /// The recent offsets of the groups in this user's flow.
    pub(crate) flow_rates: Mutex<RateMeter>,
}

impl ClusterAccess {
    /// Creates clients with the settings of a user's login; without any, they have the console's own. They connect when they are first
    /// used. Must be called within a runtime.
    ///
    /// # Errors
    ///
    /// A setting is wrong.
    pub(super) fn new(
        cluster: &ClusterConfig,
        ports: &ServicePorts,
        login: Vec<(String, String)>,
        history: Arc<Mutex<History>>,
    ) -> Result<Self, ConfigError> {
        let (kafka, is_user) = (KafkaLogin::plain(&*cluster.bootstrap_servers), !login.is_empty());
        let settings = [cluster.settings.clone(), login].concat();
        let security = kafka.admin_config(&with(&settings, &[]))?.security;
        let ports =
            UserPorts::new(ports, if is_user { Identity::Password(&security) } else { Identity::Console });
        let sampler = Sampler::new(admin(&kafka, &settings)?, None, history);
        Self::open(kafka, settings, ports, sampler)
    }

    /// Creates clients that the brokers and the node's services take for those of this caller.
    ///
    /// # Errors
    ///
    /// A setting is wrong.
    pub(super) fn acting_for(
        cluster: &Cluster,
        ports: &ServicePorts,
        caller: &Caller,
        sampler: &Arc<Sampler>,
    ) -> Result<Self, ConfigError> {
        let ports = UserPorts::new(ports, Identity::Caller(caller));
        let mut access = Self::open(cluster.acting_for(caller), Vec::new(), ports, Arc::clone(sampler))?;
        access.visibility = Visibility::Of(cluster.clone(), caller.clone());
        access.caller = Some(caller.clone());
        Ok(access)
    }

    /// Creates clients with the login of the node itself. The caller must check the user's rights.
    ///
    /// # Errors
    ///
    /// A setting is wrong.
    pub(super) fn of_node(login: &KafkaLogin) -> Result<Self, ConfigError> {
        let ports = UserPorts::new(&ServicePorts::default(), Identity::Console);
        Self::open(login.clone(), Vec::new(), ports, Sampler::new(admin(login, &[])?, None, Arc::default()))
    }

    fn open(
        kafka: KafkaLogin,
        settings: Vec<(String, String)>,
        ports: UserPorts,
        sampler: Arc<Sampler>,
    ) -> Result<Self, ConfigError> {
        Ok(Self {
            admin: admin(&kafka, &settings)?,
            kafka,
            settings,
            caller: None,
            ports,
            sampler,
            visibility: Visibility::All,
            view: tokio::sync::Mutex::default(),

            described: Mutex::default(),
            causes: Mutex::default(),
            flow_rates: Mutex::default(),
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
    pub(crate) async fn groups(&self) -> GroupView {
        self.sampler.update_groups().await;
        GroupView::of(&self.sampler.history.lock().groups, &self.visibility)
    }

    /// Describes the groups now.
    pub(crate) async fn look_at_groups(&self) {
        // A copy would replace the result, so it comes first.
        self.sampler.copy().await;
        self.sampler.sample_groups(Duration::ZERO).await;
    }

    /// The samples of the whole cluster.
    pub(crate) async fn history(&self) -> &Mutex<History> {
        self.sampler.copy().await;
        &self.sampler.history
    }

    /// Frees a description of the cluster that no request would use.
    pub(super) fn drop_old_view(&self) {
        if let Ok(mut view) = self.view.try_lock() {
            view.take_if(|(at, _)| at.elapsed() >= VIEW_AGE_MAX);
        }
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
        Ok(self.kafka.reader(ReaderKind::Job, &settings)?)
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
        Ok(self.kafka.producer(&settings)?)
    }
}

impl Drop for ClusterAccess {
    fn drop(&mut self) {
        self.admin.close();
    }
}

/// An admin client with the console's defaults.
pub(super) fn admin(kafka: &KafkaLogin, settings: &[(String, String)]) -> Result<Admin, ConfigError> {
    kafka.admin(&with(settings, &[("default.api.timeout.ms", TIMEOUT_MS)]))
}

fn with<'a>(settings: &'a [(String, String)], own: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    let common = settings.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    let defaults = [("client.id", "ottla-console"), ("request.timeout.ms", TIMEOUT_MS)];
    defaults.into_iter().chain(common).chain(own.iter().copied()).collect()
}
