//! The task that keeps the view of the cluster up to date.

use std::sync::Arc;

use ottla_wire::api::ApiKey;
use ottla_wire::api::describe_cluster::DescribeClusterRequest;
use ottla_wire::api::metadata::MetadataRequest;
use ottla_wire::{ErrorCode, Versions};
use tokio::time::{Instant, sleep_until};

use super::Shared;
use super::cluster::Cluster;
use super::merge::Answer;
use crate::config::ClientConfig;
use crate::error::{ApiError, CallError, ClientError};
use crate::net::{Backoff, Connection, ConnectionError, Peer, Pool, Purpose, shuffled};

/// The `endpoint_type` of controllers in DescribeCluster.
const CONTROLLERS: i8 = 2;

pub(super) struct Updater {
    pub(super) shared: Arc<Shared>,
    pub(super) pool: Arc<Pool>,
    pub(super) config: Arc<ClientConfig>,
    pub(super) allow_auto_create: bool,
}

impl Updater {
    /// Requests metadata on demand and when it is old. While something is missing or responses bring nothing new, requests become
    /// less frequent. New topics are requested at once.
    pub(super) async fn run(self) {
        let backoff = Backoff::new(self.config.retry_backoff, self.config.retry_backoff_max);
        let mut fruitless: u32 = 0;
        let mut failing_since = None;
        let mut last_attempt: Option<Instant> = None;
        let mut goal = 0;
        loop {
            self.wait(last_attempt).await;
            if let Some(last) = last_attempt {
                let was_quiet = last.elapsed() > self.config.retry_backoff_max;
                if was_quiet || !self.put_off(last + backoff.jittered(fruitless.max(1)), goal).await {
                    fruitless = 0;
                }
            }
            last_attempt = Some(Instant::now());
            goal = self.shared.goal();
            match self.ask(failing_since).await {
                Ok(answer) => {
                    let before = self.shared.cluster();
                    let cluster = self.shared.succeed(goal, &answer);
                    failing_since = None;
                    let lacks_something = cluster.lacks_something();
                    // A client without topics only needs the nodes.
                    let tells_news = cluster.topics.is_empty() || cluster.topics != before.topics;
                    fruitless = if tells_news && !lacks_something { 0 } else { fruitless + 1 };
                    self.pool.retain(|peer| match peer {
                        Peer::Node(id) => cluster.brokers.contains_key(id),
                        Peer::Bootstrap(_) => false,
                    });
                    if lacks_something {
                        self.shared.ask();
                    }
                }
                Err(error) => {
                    tracing::debug!(%error, "could not fetch the cluster metadata");
                    fruitless += 1;
                    failing_since = failing_since.or(last_attempt);
                    self.shared.fail(error);
                }
            }
        }
    }

    /// Waits for a requested update, for the metadata's maximum age, or for a lost connection. A node may have closed it because
    /// it no longer leads a partition, which is all that a producer without acknowledgements notices. Requests that were answered
    /// since are ignored.
    async fn wait(&self, last_attempt: Option<Instant>) {
        while !self.shared.is_asked() {
            let asked = self.shared.asked.notified();
            match last_attempt.filter(|_| !self.shared.wanted.lock().is_nothing()) {
                None => tokio::select! {
                    () = asked => {}
                    () = self.pool.connection_lost() => {
                        self.shared.ask();
                    }
                },
                Some(last) => tokio::select! {
                    () = asked => {}
                    () = self.pool.connection_lost() => {
                        self.shared.ask();
                    }
                    () = sleep_until(last + self.config.metadata_max_age) => return,
                },
            }
        }
    }

    /// Waits until `due`, or until topics are added that request `goal` does not include. Returns whether the whole time has
    /// passed.
    async fn put_off(&self, due: Instant, goal: u64) -> bool {
        while !self.shared.has_new_since(goal) {
            tokio::select! {
                () = self.shared.asked.notified() => {}
                () = sleep_until(due) => return true,
            }
        }
        false
    }

    /// Asks all known nodes until one responds, then the bootstrap nodes, if that is allowed.
    async fn ask(&self, failing_since: Option<Instant>) -> Result<Answer, ClientError> {
        let cluster = self.shared.cluster();
        let overdue = failing_since.is_some_and(|since| since.elapsed() >= self.config.rebootstrap_trigger);
        let mut last = None;
        if !(overdue && self.config.rebootstrap) {
            for peer in self.pool.by_preference(cluster.brokers.keys().copied()) {
                match self.ask_node(&cluster, peer).await {
                    Ok(answer) => return Ok(answer),
                    Err(ClientError::Api(ApiError { code: ErrorCode::RebootstrapRequired, .. })) => break,
                    Err(error) => last = Some(error),
                }
            }
        }
        if cluster.brokers.is_empty() || self.config.rebootstrap {
            return self.ask_bootstrap().await;
        }
        Err(last.unwrap_or(ClientError::NoNode))
    }

    async fn ask_bootstrap(&self) -> Result<Answer, ClientError> {
        let (mut last, mut can_be_resolved) = (None, false);
        let mut addresses = shuffled(self.config.bootstrap.addresses().to_vec());
        addresses.sort_by_cached_key(|address| self.pool.last_failure(&Peer::Bootstrap(address.clone())));
        for address in addresses {
            let connection =
                self.pool.connection(Peer::Bootstrap(address.clone()), Purpose::General, &address);
            let error = match connection.await {
                Ok(connection) => match self.ask_on(&connection).await {
                    Ok(answer) => return Ok(answer),
                    Err(error) => error,
                },
                Err(error) => error.into(),
            };
            can_be_resolved |=
                !matches!(error, ClientError::Call(CallError::Connection(ConnectionError::Resolve { .. })));
            last = Some(error);
        }
        match last {
            Some(error) if !can_be_resolved => Err(ClientError::Unresolvable(Box::new(error))),
            last => Err(last.unwrap_or(ClientError::NoNode)),
        }
    }

    async fn ask_node(&self, cluster: &Cluster, id: i32) -> Result<Answer, ClientError> {
        let Some(broker) = cluster.brokers.get(&id) else { return Err(ClientError::UnknownNode(id)) };
        let connection = self.pool.connection(Peer::Node(id), Purpose::General, &broker.address).await?;
        self.ask_on(&connection).await
    }

    async fn ask_on(&self, connection: &Connection) -> Result<Answer, ClientError> {
        let limit = self.config.request_timeout;
        if self.config.bootstrap.is_controllers() {
            let request =
                DescribeClusterRequest { endpoint_type: CONTROLLERS, ..DescribeClusterRequest::default() };
            let response = connection.call(&request, Versions::new(1, i16::MAX), limit).await?;
            ApiError::check(response.error_code, response.error_message.as_ref())?;
            if response.brokers.is_empty() {
                return Err(ClientError::NoNode);
            }
            return Ok(Answer::Controllers(response));
        }
        let request = MetadataRequest {
            topics: self.shared.wanted.lock().request(Instant::now()),
            allow_auto_topic_creation: self.allow_auto_create,
            ..MetadataRequest::default()
        };
        // Version 0 cannot exclude all topics. From version 4 on, requests can avoid creating topics.
        let version = connection.versions().choose(ApiKey::Metadata, Versions::new(1, i16::MAX))?;
        let response = connection.send(&request, version, limit).await?.answer().await?;
        ApiError::check(response.error_code, None)?;
        // A broker that is starting does not know the cluster yet.
        if response.brokers.is_empty() {
            return Err(ClientError::NoNode);
        }
        Ok(Answer::Metadata(response, version))
    }
}
