//! The registry's state, and the log of its records: in memory or in a topic.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::ConfigError;
use ottla_client::admin::DescribeClusterOptions;
use ottla_service::Sample;
use tokio::sync::{Mutex, watch};

use super::config::{ServerConfig, Storage};
use super::election::{self, Membership, Role};
use super::state_lock::StateLock;
use super::topic::SchemasTopic;
use crate::core::{Record, State};
use crate::error::ApiError;

/// How long a request waits until the group has a leader.
pub(super) const LEADER_TIMEOUT: Duration = Duration::from_secs(15);

/// Confluent's code for a change that was not made, since the leader is unknown.
pub(super) const NO_LEADER: u32 = 50004;

pub(super) struct Store {
    state: Arc<StateLock<State>>,
    /// Allows one change at a time: each depends on the state after the change before it.
    turn: Mutex<()>,
    log: Log,
}

enum Log {
    Memory,
    Topic { topic: Arc<SchemasTopic>, membership: Membership },
}

impl Store {
    /// Starts to read the topic. Must be called within a runtime.
    pub(super) fn start(
        config: &ServerConfig,
        address: SocketAddr,
        stopped: watch::Receiver<bool>,
    ) -> Result<Self, ConfigError> {
        let state = Arc::new(StateLock::new(State::new(config.level)));
        let log = match &config.storage {
            Storage::Memory => Log::Memory,
            Storage::Topic(settings) => {
                let topic = Arc::new(SchemasTopic::new(settings, Arc::clone(&state))?);
                let membership =
                    election::start(settings, config.identity(address), Arc::clone(&topic), stopped)?;
                // The task ends with the server's runtime.
                tokio::spawn(Arc::clone(&topic).follow());
                Log::Topic { topic, membership }
            }
        };
        Ok(Self { state, turn: Mutex::new(()), log })
    }

    /// Reads the state without parsing schemas. Waits until the topic has been read.
    pub(super) async fn read<T>(&self, ask: impl FnOnce(&State) -> T) -> Result<T, ApiError> {
        self.ready().await?;
        Ok(ask(&self.state.read_briefly()))
    }

    /// Reads the state and parses or compares schemas, which takes seconds for the largest. Other requests and the group's heartbeats
    /// continue meanwhile.
    pub(super) async fn work<T>(&self, ask: impl FnOnce(&State) -> T) -> Result<T, ApiError> {
        self.ready().await?;
        Ok(tokio::task::block_in_place(|| ask(&self.state.read())))
    }

    async fn ready(&self) -> Result<(), ApiError> {
        match &self.log {
            Log::Topic { topic, .. } => Ok(topic.followed.ready().await?),
            Log::Memory => Ok(()),
        }
    }

    /// Answers a change if the topic follows another cluster: one that needs no record succeeds, such as the registration of a schema that
    /// exists, with which producers start. `None` for any other topic.
    pub(super) async fn change_of_mirror<T>(
        &self,
        decide: impl FnOnce(&State) -> Result<(Vec<Record>, T), ApiError>,
    ) -> Option<Result<T, ApiError>> {
        let Log::Topic { topic, .. } = &self.log else { return None };
        let refusal = topic.mirror_refusal().await?;
        self.catch_up(LEADER_TIMEOUT).await;
        Some(self.work(decide).await.flatten().and_then(|(records, answer)| match records.is_empty() {
            true => Ok(answer),
            false => Err(ApiError::new(42205, format!("the registry is read-only: {refusal}"))),
        }))
    }

    /// Whether the registries have elected a leader.
    pub(super) fn has_leader(&self) -> bool {
        !matches!(&self.log, Log::Topic { membership, .. } if *membership.role.borrow() == Role::Unknown)
    }

    /// The leader's URL; none if this registry is the leader.
    pub(super) async fn leader(&self) -> Result<Option<String>, ApiError> {
        let Log::Topic { membership, .. } = &self.log else { return Ok(None) };
        let mut role = membership.role.clone();
        let known = tokio::time::timeout(LEADER_TIMEOUT, role.wait_for(|role| *role != Role::Unknown)).await;
        match known.ok().and_then(Result::ok).as_deref() {
            Some(Role::Leader) => Ok(None),
            Some(Role::Follower(url)) => Ok(Some(url.clone())),
            Some(Role::Leaderless) => {
                let problem = "the schema registries cannot elect a leader: two have the same address, or none has \
                     leader.eligibility";
                Err(ApiError::new(NO_LEADER, problem))
            }
            Some(Role::Unknown) | None => Err(no_leader()),
        }
    }

    /// Whether this registry writes the records.
    pub(super) fn is_leader(&self) -> bool {
        !matches!(&self.log, Log::Topic { membership, .. } if *membership.role.borrow() != Role::Leader)
    }

    /// Whether the last leader that has announced itself in the topic has this URL.
    pub(super) fn has_announced(&self, url: &str) -> bool {
        matches!(&self.log, Log::Topic { topic, .. } if topic.has_announced(url))
    }

    /// Reads the topic up to its current end, so that the client finds here what the leader has just written. Gives up after `limit`.
    pub(super) async fn catch_up(&self, limit: Duration) {
        if let Log::Topic { topic, .. } = &self.log {
            let _ = tokio::time::timeout(limit, topic.followed.catch_up()).await;
        }
    }

    /// The id of the Kafka cluster that has the topic; `None` if the schemas are only in memory.
    pub(super) async fn cluster_id(&self) -> Result<Option<String>, ApiError> {
        let Log::Topic { topic, .. } = &self.log else { return Ok(None) };

        let unknown =
            |cause: String| ApiError::new(503, format!("the Kafka cluster does not respond: {cause}"));
        let admin = topic.followed.admin().map_err(|error| unknown(error.to_string()))?;
        let cluster = Box::pin(admin.describe_cluster(DescribeClusterOptions::default())).await;
        Ok(cluster.map_err(|error| unknown(error.to_string()))?.cluster_id)
    }

    /// The registry's metrics. The counts are missing until the topic is read.
    pub(super) fn samples(&self) -> Vec<Sample> {
        let mut values = vec![("ottla_registry_leader", usize::from(self.is_leader()))];
        if !matches!(&self.log, Log::Topic { topic, .. } if !topic.followed.is_ready()) {
            let state = self.state.read_briefly();
            values.push(("ottla_registry_subjects", state.subject_count()));
            values.push(("ottla_registry_schemas", state.schema_count()));
        }
        values.into_iter().map(|(name, value)| (name, Vec::new(), value as f64)).collect()
    }

    /// Decides on a change and writes its records. Returns once they are written and read back. `before_write` runs only if there
    /// are records, and can refuse them.
    pub(super) async fn change<T>(
        &self,
        decide: impl FnOnce(&State) -> Result<(Vec<Record>, T), ApiError>,
        before_write: impl Future<Output = Result<(), ApiError>>,
    ) -> Result<T, ApiError> {
        let _turn = self.turn.lock().await;
        if let Log::Topic { topic, .. } = &self.log {
            Box::pin(topic.learn_losses()).await;
        }

        // The group may have elected another leader while this change waited for its turn.
        if !self.is_leader() {
            return Err(no_leader());
        }
        if let Log::Topic { topic, .. } = &self.log {
            Box::pin(topic.end_open_write()).await?;
        }

        let (records, answer) = self.work(decide).await??;
        if !records.is_empty() {
            before_write.await?;

            // That may have waited for the election of a controller.
            if !self.is_leader() {
                return Err(no_leader());
            }
        }

        match &self.log {
            Log::Topic { topic, .. } => topic.write(&records).await?,
            Log::Memory => {
                let mut state = self.state.write();
                for record in records {
                    let written = state.replay(record);
                    written.map_err(|error| {
                        ApiError::new(50001, format!("the record cannot be stored: {error}"))
                    })?;
                }
            }
        }
        Ok(answer)
    }

    pub(super) async fn close(&self) {
        if let Log::Topic { topic, membership } = &self.log {
            membership.close().await;
            topic.close().await;
        }
    }
}

fn no_leader() -> ApiError {
    ApiError::new(NO_LEADER, "the schema registries have no leader yet; try again in a moment")
}
