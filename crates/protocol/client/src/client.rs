//! The basis of all clients: connections, metadata and requests of any kind.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_wire::api::{ApiKey, Request};
use ottla_wire::{EncodeError, ErrorCode, KafkaString, Versions};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::config::ClientConfig;
use crate::coordinator::{CoordinatorKind, find};
use crate::error::{ApiError, CallError, ClientError};
use crate::metadata::{Cluster, Metadata, MetadataOptions};
use crate::net::{Backoff, Connection, Connector, Peer, Pool, Purpose, RequestFrame, Tcp};

/// Connects to a cluster and sends requests of any kind to the right node.
///
/// Cheap to clone; all clones share connections and metadata. Must be created within a tokio runtime.
#[derive(Debug, Clone)]
pub struct Client {
    inner: Arc<Inner>,
    /// Set in a client that reports on a cluster, and therefore does not wait until it has recovered.
    survey: Option<Arc<Survey>>,
}

/// The brokers of a cluster at one moment.
#[derive(Debug)]
pub(crate) struct Survey {
    pub(crate) brokers: BTreeSet<i32>,
    /// Those that did not answer.
    pub(crate) silent: BTreeSet<i32>,
}

#[derive(Debug)]
struct Inner {
    config: Arc<ClientConfig>,
    pool: Arc<Pool>,
    metadata: Metadata,
    coordinators: Mutex<HashMap<(CoordinatorKind, KafkaString), i32>>,
}

/// The most coordinators that are cached; beyond that the cache is cleared.
const COORDINATORS_MAX: usize = 10_000;

/// The node that a request is for.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Target {
    /// Any node, preferably one with an idle connection. Among controllers the active one, since the others refuse most requests.
    Any,
    /// The node that accepts requests for the controller.
    Controller,
    /// The node with this id.
    Broker(i32),
    /// The coordinator of a group or transactional id.
    Coordinator {
        /// The kind of coordinator.
        kind: CoordinatorKind,
        /// The group or transactional id.
        key: KafkaString,
    },
}

impl Target {
    /// The coordinator of a group.
    pub fn group(group_id: impl Into<KafkaString>) -> Self {
        Self::Coordinator { kind: CoordinatorKind::Group, key: group_id.into() }
    }

    /// The coordinator of a transactional id.
    pub fn transaction(transactional_id: impl Into<KafkaString>) -> Self {
        Self::Coordinator { kind: CoordinatorKind::Transaction, key: transactional_id.into() }
    }
}

/// Options for sending a request.
#[derive(Debug, Clone, Copy)]
pub struct CallOptions {
    /// The API versions that the caller supports.
    pub versions: Versions,
    /// The deadline of the operation, including retries; `None` for `default.api.timeout.ms` from now.
    pub deadline: Option<Instant>,
    /// The timeout of a single attempt; `None` for `request.timeout.ms`.
    pub request_timeout: Option<Duration>,
}

impl Default for CallOptions {
    fn default() -> Self {
        Self { versions: Versions::ALL, deadline: None, request_timeout: None }
    }
}

impl Client {
    /// A client that follows no topics. Connects when first used.
    pub fn new(config: ClientConfig) -> Self {
        Self::start(config, MetadataOptions::default())
    }

    pub(crate) fn start(config: ClientConfig, options: MetadataOptions) -> Self {
        Self::with_connector(config, options, Box::new(Tcp))
    }

    pub(crate) fn with_connector(
        config: ClientConfig,
        options: MetadataOptions,
        connector: Box<dyn Connector>,
    ) -> Self {
        Self::with_pool(Pool::new(Arc::new(config), connector.into()), options)
    }

    pub(crate) fn with_pool(pool: Pool, options: MetadataOptions) -> Self {
        let config = Arc::clone(pool.config());
        let pool = Arc::new(pool);
        let metadata = Metadata::start(&config, &pool, options);
        let inner = Inner { config, pool, metadata, coordinators: Mutex::new(HashMap::new()) };
        Self { inner: Arc::new(inner), survey: None }
    }

    /// The same client, which sends nothing to the silent brokers and waits for no election.
    pub(crate) fn with_survey(&self, survey: Survey) -> Self {
        Self { inner: Arc::clone(&self.inner), survey: Some(Arc::new(survey)) }
    }

    pub(crate) fn survey(&self) -> Option<&Survey> {
        self.survey.as_deref()
    }

    /// Whether this client tries again after an error.
    pub(crate) fn retries(&self, error: &ClientError) -> bool {
        use ErrorCode::{BrokerNotAvailable, CoordinatorNotAvailable, LeaderNotAvailable};
        let is_outage = matches!(
            error,
            ClientError::Api(ApiError {
                code: BrokerNotAvailable | CoordinatorNotAvailable | LeaderNotAvailable,
                ..
            })
        );
        error.is_retriable() && !(is_outage && self.survey.is_some())
    }

    /// The client's configuration.
    pub fn config(&self) -> &ClientConfig {
        &self.inner.config
    }

    /// The client's view of the cluster.
    pub fn metadata(&self) -> &Metadata {
        &self.inner.metadata
    }

    /// Closes all connections.
    pub fn close(&self) {
        self.inner.pool.close();
    }

    /// The deadline of an operation that starts now.
    pub fn deadline(&self) -> Instant {
        Instant::now() + self.inner.config.default_api_timeout
    }

    /// Sends a request and waits for the response; retries until a node responds.
    ///
    /// Does not check for errors in the response; [`call`](Self::call) does.
    ///
    /// # Errors
    ///
    /// No node responded within `default.api.timeout.ms`, or the nodes do not support the API.
    pub async fn request<R: Request>(&self, target: &Target, body: R) -> Result<R::Response, ClientError> {
        self.call(target, CallOptions::default(), |_| body.clone(), |_| ErrorCode::None).await
    }

    /// Sends a request that is built for the negotiated version, waits for the response, and retries while `check` finds a
    /// retriable error in it. When the time is up, the last response is returned as it is.
    ///
    /// Errors that show outdated metadata or a wrong coordinator cause a new lookup.
    ///
    /// # Errors
    ///
    /// As for [`request`](Self::request).
    pub async fn call<R: Request>(
        &self,
        target: &Target,
        options: CallOptions,
        mut body: impl FnMut(i16) -> R,
        check: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, ClientError> {
        let mut attempts = Attempts::new(self, target, &options, R::KEY);
        loop {
            let answer = match attempts.connect().await {
                Ok((connection, version)) => {
                    let frame = RequestFrame::new(&body(version), version, connection.client_id());
                    let answer = attempts.ask(&connection, frame).await;
                    answer.and_then(|answer| Ok(connection.decode(answer, version)?))
                }
                Err(error) => Err(error),
            };
            match answer {
                Ok(response) => {
                    let code: ErrorCode = check(&response);
                    if !self.retries(&code.into()) || !attempts.wait_after(code).await {
                        return Ok(response);
                    }
                }
                Err(error) => attempts.wait_or_fail(error).await?,
            }
        }
    }

    /// Sends a request and waits for the response, without retries: for callers that must choose the node again after an error.
    ///
    /// # Errors
    ///
    /// The node does not support the API or a suitable version, could not be reached, or did not respond in time.
    pub(crate) async fn call_once<R: Request>(
        &self,
        target: &Target,
        options: CallOptions,
        mut body: impl FnMut(i16) -> R,
    ) -> Result<R::Response, ClientError> {
        let mut attempts = Attempts::new(self, target, &options, R::KEY);
        let (connection, version) = attempts.connect().await?;
        let frame = RequestFrame::new(&body(version), version, connection.client_id());
        let answer = attempts.ask(&connection, frame).await?;
        Ok(connection.decode(answer, version)?)
    }

    /// Discards cached data that an error has proved wrong.
    pub(crate) fn heed(&self, target: &Target, code: ErrorCode) {
        match (target, code) {
            (
                Target::Coordinator { kind, key },
                ErrorCode::NotCoordinator
                | ErrorCode::CoordinatorNotAvailable
                | ErrorCode::BrokerNotAvailable
                | ErrorCode::NetworkException
                | ErrorCode::RequestTimedOut,
            ) => self.forget_coordinator(*kind, key),
            (_, ErrorCode::NotController | ErrorCode::NotLeaderOrFollower | ErrorCode::NetworkException) => {
                self.inner.metadata.request_update();
            }
            _ => {}
        }
    }

    /// A connection to the node that a request for `target` would go to.
    ///
    /// # Errors
    ///
    /// The node is unknown or cannot be reached.
    pub fn connection<'a>(
        &'a self,
        target: &'a Target,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Connection, ClientError>> {
        Box::pin(async move {
            match target {
                Target::Any if !self.inner.config.bootstrap.is_controllers() => {
                    self.any_connection(deadline).await
                }
                Target::Any | Target::Controller => {
                    let cluster = self.inner.metadata.known(deadline).await?;
                    match cluster.controller {
                        Some(id) => self.connect(&cluster, id, Purpose::General).await,
                        None => {
                            self.inner.metadata.request_update();
                            Err(ErrorCode::NotController.into())
                        }
                    }
                }
                Target::Broker(id) => self.broker_connection(*id, Purpose::General, deadline).await,
                Target::Coordinator { kind, key } => {
                    let id = find(self, *kind, key, deadline).await?;
                    self.broker_connection(id, Purpose::Coordinator, deadline).await
                }
            }
        })
    }

    /// A connection to a node that is reserved for one purpose.
    ///
    /// # Errors
    ///
    /// The node is unknown or cannot be reached.
    pub fn broker_connection(
        &self,
        id: i32,
        purpose: Purpose,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Connection, ClientError>> {
        Box::pin(async move {
            let cluster = self.inner.metadata.known(deadline).await?;
            self.connect(&cluster, id, purpose).await
        })
    }

    /// The open connection to a node, if there is one. Never waits.
    pub fn open_connection(&self, id: i32, purpose: Purpose) -> Option<Connection> {
        self.inner.pool.open(&Peer::Node(id), purpose)
    }

    async fn connect(&self, cluster: &Cluster, id: i32, purpose: Purpose) -> Result<Connection, ClientError> {
        if self.survey().is_some_and(|survey| survey.silent.contains(&id)) {
            let message = Some(format!("broker {id} does not respond"));
            return Err(ApiError { code: ErrorCode::BrokerNotAvailable, message }.into());
        }
        let Some(broker) = cluster.brokers.get(&id) else {
            self.inner.metadata.request_update();
            return Err(ClientError::UnknownNode(id));
        };
        let connection = self.inner.pool.connection(Peer::Node(id), purpose, &broker.address).await;
        Ok(connection.inspect_err(|_| self.inner.metadata.request_update())?)
    }

    /// The open connection with the fewest requests in flight or, if there is none, a new one to any reachable node.
    async fn any_connection(&self, deadline: Instant) -> Result<Connection, ClientError> {
        let cluster = self.inner.metadata.known(deadline).await?;
        let mut last = ClientError::NoNode;
        for id in self.inner.pool.by_preference(cluster.brokers.keys().copied()) {
            match self.connect(&cluster, id, Purpose::General).await {
                Ok(connection) => return Ok(connection),
                Err(error) => last = error,
            }
        }
        self.inner.metadata.request_update();
        Err(last)
    }

    pub(crate) fn known_coordinator(&self, kind: CoordinatorKind, key: &str) -> Option<i32> {
        self.inner.coordinators.lock().get(&(kind, KafkaString::from(key))).copied()
    }

    pub(crate) fn remember_coordinator(&self, kind: CoordinatorKind, key: &KafkaString, id: i32) {
        let mut coordinators = self.inner.coordinators.lock();
        if coordinators.len() >= COORDINATORS_MAX {
            coordinators.clear();
        }
        coordinators.insert((kind, key.detach()), id);
    }

    /// Removes a coordinator from the cache, so that it is looked up again.
    pub fn forget_coordinator(&self, kind: CoordinatorKind, key: &KafkaString) {
        self.inner.coordinators.lock().remove(&(kind, key.clone()));
    }
}

/// The attempts to send one request: the part that is the same for all APIs.
struct Attempts<'a> {
    client: &'a Client,
    target: &'a Target,
    options: &'a CallOptions,
    api: ApiKey,
    start: Instant,
    deadline: Instant,
    backoff: Backoff,
    failures: u32,
    last: Option<ClientError>,
}

impl<'a> Attempts<'a> {
    fn new(client: &'a Client, target: &'a Target, options: &'a CallOptions, api: ApiKey) -> Self {
        let config = client.config();
        Self {
            client,
            target,
            options,
            api,
            start: Instant::now(),
            deadline: options.deadline.unwrap_or_else(|| client.deadline()),
            backoff: Backoff::new(config.retry_backoff, config.retry_backoff_max),
            failures: 0,
            last: None,
        }
    }

    /// A connection to the target node, and the version to use.
    async fn connect(&mut self) -> Result<(Connection, i16), ClientError> {
        let connection = self.client.connection(self.target, self.deadline);
        let Ok(connection) = timeout_at(self.deadline, connection).await else {
            return Err(self.timed_out());
        };
        let connection = connection?;
        let version = connection.versions().choose(self.api, self.options.versions)?;
        Ok((connection, version))
    }

    /// Sends the request and waits for the bytes of the response.
    async fn ask(
        &mut self,
        connection: &Connection,
        frame: Result<RequestFrame, EncodeError>,
    ) -> Result<Bytes, ClientError> {
        let frame = frame.map_err(CallError::from)?;
        let config = self.client.config();
        let limit = self.options.request_timeout.unwrap_or(config.request_timeout);
        let limit = limit.min(self.deadline.saturating_duration_since(Instant::now()));
        let answer = async { connection.send_frame(frame, limit).await?.body().await };
        match timeout_at(self.deadline, answer).await {
            Ok(answer) => Ok(answer?),
            Err(_) => Err(self.timed_out()),
        }
    }

    /// Waits before the next attempt after a retriable error in the response; returns false if the time is up.
    async fn wait_after(&mut self, code: ErrorCode) -> bool {
        self.client.heed(self.target, code);
        self.wait().await
    }

    /// Waits before the next attempt after one without a response.
    ///
    /// # Errors
    ///
    /// The error is permanent or the time is up.
    async fn wait_or_fail(&mut self, error: ClientError) -> Result<(), ClientError> {
        if !self.client.retries(&error) || matches!(error, ClientError::TimedOut { .. }) {
            return Err(error);
        }
        self.client.heed(self.target, error.code());
        self.last = Some(error);
        if self.wait().await { Ok(()) } else { Err(self.timed_out()) }
    }

    async fn wait(&mut self) -> bool {
        self.failures = self.failures.saturating_add(1);
        let due = Instant::now() + self.backoff.jittered(self.failures);
        if self.failures > self.client.config().retries || due >= self.deadline {
            return false;
        }
        sleep_until(due).await;
        true
    }

    fn timed_out(&mut self) -> ClientError {
        let last = self.last.take().map(Box::new);
        ClientError::TimedOut { api: Some(self.api), after: self.deadline - self.start, last }
    }
}

/// Whether the node does not support the API or the required version.
pub(crate) fn is_unsupported(error: &ClientError) -> bool {
    matches!(error, ClientError::Call(CallError::UnsupportedVersion(_)) | ClientError::Unsupported(_))
}

/// The error for an API or a part of it that a node does not support.
pub(crate) fn unsupported(api: ApiKey, what: &str) -> ClientError {
    ClientError::Unsupported(format!("the versions of {api} that the node supports cannot {what}"))
}
