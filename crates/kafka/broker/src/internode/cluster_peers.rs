//! The other nodes of the cluster: brokers at their inter-broker listener, and the active controller.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_link::{CallError, ConnectionError, DirectConnection};
use ottla_quorum::ControllerHandle;
use ottla_quorum::metadata::cache::MetadataCache;
use ottla_wire::Versions;
use ottla_wire::api::{ApiKey, RequestBody, ResponseBody};
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep};

use super::links::{Address, Links, Listener, Outgoing};
use super::{AskError, Asked, Hurry, Line, Peer, Peers};

/// How long a request waits for the controller, for example during an election.
const CONTROLLER_WAIT_MAX: Duration = Duration::from_secs(30);
/// After this time a probe takes a new connection, since the old one would recover from a cut only slowly.
const PROBE_MAX: Duration = Duration::from_secs(2);
/// The first version of Fetch with topic ids, which followers need.
const FETCH_VERSION_MIN: i16 = 13;

/// The nodes of the cluster.
#[derive(Clone)]
pub struct ClusterPeers {
    pub links: Arc<Links>,
    pub metadata: Arc<MetadataCache>,
    pub controller: ControllerHandle,
    /// `inter.broker.listener.name`.
    pub listener: String,
    /// `replica.socket.timeout.ms`.
    pub timeout: Duration,
    /// The brokers that do not answer probes.
    pub unanswered: watch::Receiver<BTreeSet<i32>>,
}

impl ClusterPeers {
    /// The same nodes for probes, which go on while a broker is silent.
    pub fn for_probes(&self) -> Self {
        Self { timeout: PROBE_MAX, unanswered: watch::channel(BTreeSet::new()).1, ..self.clone() }
    }

    fn address(&self, broker: i32, channel: u32) -> Result<Address, AskError> {
        let image = self.metadata.peek();
        let registration = image.cluster().broker(broker);
        let registration = registration
            .ok_or_else(|| AskError::Unreachable(format!("broker {broker} is not registered")))?;
        let endpoint = registration.listeners.get(self.listener.as_str()).ok_or_else(|| {
            let listener = &self.listener;
            AskError::Unreachable(format!(
                "broker {broker} does not have the inter-broker listener {listener}"
            ))
        })?;
        let (host, port) = (endpoint.host.clone(), endpoint.port);
        Ok(Address { host, port, channel, listener: Listener::Brokers })
    }
}

impl Peers for ClusterPeers {
    fn line(self: Arc<Self>, broker: i32) -> Box<dyn Line> {
        Box::new(BrokerLine { peers: self, broker, open: None })
    }

    fn ask(&self, peer: Peer, channel: u32, request: RequestBody) -> Asked {
        let broker = match peer {
            Peer::Broker(id) => id,
            Peer::Controller => {
                let controller = self.controller.clone();
                return Box::pin(async move {
                    let version = request.api_key().api().map_or(0, |api| api.versions().last);
                    let answer = controller.ask_within(request, version, CONTROLLER_WAIT_MAX).await;
                    answer.map_err(|error| AskError::Unreachable(error.to_string()))
                });
            }
        };
        let mut unanswered = self.unanswered.clone();
        let silent = move || AskError::Unreachable(format!("broker {broker} does not respond"));
        if unanswered.borrow().contains(&broker) {
            return Box::pin(async move { Err(silent()) });
        }
        let versions = versions_of(request.api_key());
        let asked = self
            .address(broker, channel)
            .map(|address| self.links.ask(address, Outgoing { request, versions, limit: self.timeout }));
        Box::pin(async move {
            let falls_silent =
                async { unanswered.wait_for(|brokers| brokers.contains(&broker)).await.is_ok() };
            tokio::select! {
                biased;
                answer = asked? => Ok(answer?),
                true = falls_silent => Err(silent()),
            }
        })
    }
}

/// The versions in which a broker asks another one.
fn versions_of(api: ApiKey) -> Versions {
    let versions = api.api().map_or(Versions::NONE, |api| api.served_versions(false));
    if api == ApiKey::Fetch { Versions { first: FETCH_VERSION_MIN, ..versions } } else { versions }
}

impl From<CallError> for AskError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Connection(_) => Self::Unreachable(error.to_string()),
            CallError::UnsupportedVersion(_) | CallError::Encode(_) => Self::Unsupported(error.to_string()),
        }
    }
}

/// The connection of one fetcher.
struct BrokerLine {
    peers: Arc<ClusterPeers>,
    broker: i32,
    /// A request takes it, and puts it back with its response. So it closes after an error, or if the request is dropped.
    open: Option<Box<OpenLine>>,
}

struct OpenLine {
    connection: DirectConnection,
    /// The timeout of the current request. Postponing a timer costs less than starting another one.
    timeout: Pin<Box<Sleep>>,
}

impl BrokerLine {
    async fn open(peers: &ClusterPeers, broker: i32) -> Result<Box<OpenLine>, AskError> {
        let connection =
            peers.links.open_direct(&peers.address(broker, 0)?).await.map_err(CallError::from)?;
        Ok(Box::new(OpenLine { connection, timeout: Box::pin(sleep(peers.timeout)) }))
    }
}

impl Line for BrokerLine {
    fn ask<'a>(
        &'a mut self,
        request: RequestBody,
        hurry: Hurry<'a>,
    ) -> BoxFuture<'a, Result<ResponseBody, AskError>> {
        Box::pin(async move {
            let mut open = match self.open.take().filter(|open| !open.connection.is_retired()) {
                Some(open) => open,
                None => Box::pin(Self::open(&self.peers, self.broker)).await?,
            };
            let (api, after) = (request.api_key(), self.peers.timeout);
            open.timeout.as_mut().reset(Instant::now() + after);
            let response = tokio::select! {
                biased;
                response = open.connection.call(request, versions_of(api), hurry) => response,
                () = &mut open.timeout => Err(ConnectionError::TimedOut { api, after }.into()),
            };
            match &response {
                Ok(_) => self.open = Some(open),
                Err(CallError::Connection(_)) => {}
                Err(error) => {
                    self.peers.links.log_unsupported(&self.peers.address(self.broker, 0)?, api, error)
                }
            }
            Ok(response?)
        })
    }
}
