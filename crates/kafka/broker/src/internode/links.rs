//! Connections to other nodes.
//!
//! There is one for each address and channel. It opens when it is first needed, and again after a failure. All
//! connections run on one thread, so that any thread of the node can send requests, with or without a runtime.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

use ottla_link::{
    CallError, Connection, ConnectionError, ConnectionSettings, DirectConnection, RequestFrame,
    SocketOptions, negotiate, open, resolve, within,
};
use ottla_quorum::network::{Answering, Network, SendFailure};
use ottla_wire::api::{ApiKey, RequestBody, ResponseBody};
use ottla_wire::{KafkaString, Versions};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot};

use crate::security::NodeLogins;

/// Timeout for a new connection.
const CONNECT_MAX: Duration = Duration::from_secs(10);
/// Idle connections close after this time. It is shorter than the default `connections.max.idle.ms`, so that the other
/// node does not close them first.
const IDLE_MAX: Duration = Duration::from_secs(9 * 60);
/// Other nodes are trusted with responses of any size.
const RESPONSE_BYTES_MAX: usize = i32::MAX as usize;
/// Limit of requests in flight on one connection.
const IN_FLIGHT_MAX: usize = 64;
/// Interval of the log line for requests that a node does not support.
const UNSUPPORTED_LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The channel for registration and heartbeats.
const REGISTRATION_CHANNEL: u32 = 2;

/// The kind of listener, which decides the security settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Listener {
    Brokers,
    Controllers,
}

/// The destination of a request.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Address {
    pub(crate) host: KafkaString,
    pub(crate) port: u16,
    /// Requests on one channel get their responses in order.
    pub(crate) channel: u32,
    pub(crate) listener: Listener,
}

/// A request with its options.
pub(crate) struct Outgoing {
    pub(crate) request: RequestBody,
    /// The acceptable versions. The newest that both sides support is used.
    pub(crate) versions: Versions,
    /// The timeout of the response. The connection closes after it.
    pub(crate) limit: Duration,
}

/// The connections to other nodes. They close when this is dropped.
pub struct Links {
    runtime: Handle,
    connections: Arc<Connections>,
    /// The response timeouts: for requests of the quorum, and for all others.
    limits: (Duration, Duration),
    /// Stops the thread for the connections when it is dropped.
    _stop: oneshot::Sender<()>,
}

struct Connections {
    client_id: KafkaString,
    socket: SocketOptions,
    logins: NodeLogins,
    by_address: Mutex<BTreeMap<Address, Arc<Slot>>>,
    /// When the log last had a line for an unsupported request.
    unsupported: Mutex<BTreeMap<(KafkaString, u16, ApiKey), Instant>>,
}

/// The connection to an address, if it has been opened. Locked while it opens, so that only one is opened.
type Slot = tokio::sync::Mutex<Option<Connection>>;

impl Links {
    /// Starts the thread for the connections.
    ///
    /// # Errors
    ///
    /// If the thread or its event queue cannot be created.
    pub fn start(
        node_id: i32,
        socket: SocketOptions,
        logins: NodeLogins,
        quorum_limit: Duration,
        limit: Duration,
    ) -> io::Result<Arc<Self>> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel::<()>();
        let handle = runtime.handle().clone();
        let work = move || drop(runtime.block_on(stopped));
        thread::Builder::new().name("ottla-links".to_owned()).spawn(work)?;
        let client_id = KafkaString::from(format!("ottla-{node_id}"));
        Ok(Arc::new(Self {
            runtime: handle,
            connections: Arc::new(Connections {
                client_id,
                socket,
                logins,
                by_address: Mutex::default(),
                unsupported: Mutex::default(),
            }),
            limits: (quorum_limit, limit),
            _stop: stop,
        }))
    }

    /// Opens a connection that is not shared, and that the calling task drives.
    pub(super) async fn open_direct(&self, address: &Address) -> Result<DirectConnection, ConnectionError> {
        let target = format!("{}:{}", address.host, address.port);
        let connection = within(CONNECT_MAX, &target, self.connections.connect(address, CONNECT_MAX)).await?;
        connection.into_direct(RESPONSE_BYTES_MAX).await
    }

    /// Logs that a node does not support a request of a direct connection.
    pub(super) fn log_unsupported(&self, address: &Address, api: ApiKey, error: &CallError) {
        self.connections.log_unsupported(address, api, error);
    }

    /// Sends a request. If the future is dropped, the response is lost, but the request may still take effect.
    pub(crate) fn ask(
        &self,
        address: Address,
        outgoing: Outgoing,
    ) -> impl Future<Output = Result<ResponseBody, CallError>> + Send + use<> {
        let (answer, answered) = oneshot::channel();
        let connections = Arc::downgrade(&self.connections);
        self.runtime.spawn(async move {
            let _ = answer.send(ask(connections, address, outgoing).await);
        });
        async { answered.await.unwrap_or_else(|_| Err(ConnectionError::ClosedByClient.into())) }
    }
}

async fn ask(
    connections: Weak<Connections>,
    address: Address,
    outgoing: Outgoing,
) -> Result<ResponseBody, CallError> {
    let limit = outgoing.limit;
    let (connection, request) = {
        let connections = connections.upgrade().ok_or(ConnectionError::ClosedByClient)?;
        let connection = connections.connection(&address, limit).await?;
        let request = connections.encode(&address, outgoing, &connection)?;
        (connection, request)
    };
    exchange(connection, request, limit).await
}

/// A request in the version of a connection.
struct Encoded {
    api: ApiKey,
    version: i16,
    frame: RequestFrame,
}

/// Sends a request and decodes its response.
async fn exchange(
    connection: Connection,
    request: Encoded,
    limit: Duration,
) -> Result<ResponseBody, CallError> {
    let Encoded { api, version, frame } = request;
    let body = connection.send_frame(frame, limit).await?.body().await?;
    let answer = ResponseBody::decode(api, version, body);
    answer.map_err(|error| {
        connection.close();
        ConnectionError::from(error).into()
    })
}

/// Encodes a request at the newest version that both nodes support.
fn encode(
    mut request: RequestBody,
    versions: Versions,
    connection: &Connection,
    client_id: &KafkaString,
) -> Result<Encoded, CallError> {
    let api = request.api_key();
    let version = connection.versions().choose(api, versions)?;
    ottla_link::fit_to_version(&mut request, version);
    Ok(Encoded { api, version, frame: RequestFrame::of_body(&request, version, client_id)? })
}

impl Connections {
    fn encode(
        &self,
        address: &Address,
        outgoing: Outgoing,
        connection: &Connection,
    ) -> Result<Encoded, CallError> {
        let api = outgoing.request.api_key();
        let encoded = encode(outgoing.request, outgoing.versions, connection, &self.client_id);
        encoded.inspect_err(|error| self.log_unsupported(address, api, error))
    }

    /// Logs that a node does not support a request. Requests are retried, but the log has a line once per interval.
    fn log_unsupported(&self, address: &Address, api: ApiKey, error: &CallError) {
        if api == ApiKey::Vote {
            // The quorum retries without a pre-vote.
            return;
        }
        let now = Instant::now();
        let key = (address.host.clone(), address.port, api);
        let mut unsupported = self.unsupported.lock();
        if unsupported.get(&key).is_none_or(|logged| now.duration_since(*logged) >= UNSUPPORTED_LOG_INTERVAL)
        {
            let Address { host, port, .. } = address;
            tracing::warn!(%host, port, %api, %error, "a node that runs a different release does not support a request");
            unsupported.insert(key, now);
        }
    }

    async fn connection(&self, address: &Address, limit: Duration) -> Result<Connection, ConnectionError> {
        let slot = Arc::clone(self.by_address.lock().entry(address.clone()).or_default());
        let mut slot = slot.lock().await;
        if let Some(connection) = slot.as_ref().filter(|connection| connection.is_open()) {
            return Ok(connection.clone());
        }
        let target = format!("{}:{}", address.host, address.port);
        let limit = limit.min(CONNECT_MAX);
        let connection = within(limit, &target, self.connect(address, limit)).await?;
        *slot = Some(connection.clone());
        Ok(connection)
    }

    async fn connect(&self, address: &Address, limit: Duration) -> Result<Connection, ConnectionError> {
        let mut stream = Err(ConnectionError::ClosedByNode);
        for target in resolve(&address.host, address.port).await? {
            stream = open(target, self.socket).await;
            if stream.is_ok() {
                break;
            }
        }
        let settings = ConnectionSettings {
            client_id: self.client_id.clone(),
            in_flight_max: IN_FLIGHT_MAX,
            response_bytes_max: RESPONSE_BYTES_MAX,
            idle: Some(IDLE_MAX),
            lost: Arc::new(Notify::new()),
        };
        let security = match address.listener {
            Listener::Brokers => &self.logins.brokers,
            Listener::Controllers => &self.logins.controllers,
        };
        let stream = security.encrypt(stream?, &address.host).await?;
        let connection = Connection::start(stream, settings);
        negotiate(&connection, limit).await?;
        security.log_in(&connection, &address.host, limit).await?;
        Ok(connection)
    }
}

/// The channel of a request to a controller: quick requests do not wait for slow ones.
const fn controller_channel(api: ApiKey) -> u32 {
    match api {
        // A voter does not fetch until its update has a response, so that must not queue behind a request that waits for a commit.
        ApiKey::Fetch | ApiKey::FetchSnapshot | ApiKey::UpdateRaftVoter => 1,
        ApiKey::BrokerRegistration | ApiKey::BrokerHeartbeat => REGISTRATION_CHANNEL,
        ApiKey::AlterPartition => 3,
        ApiKey::Envelope => 4,
        // Their responses wait until the controller's node has applied them.
        ApiKey::CreateTopics
        | ApiKey::CreatePartitions
        | ApiKey::DeleteTopics
        | ApiKey::IncrementalAlterConfigs => 5,
        _ => 0,
    }
}

impl Network for Links {
    fn send(&self, host: &KafkaString, port: u16, request: RequestBody) -> Answering {
        let channel = controller_channel(request.api_key());
        let address = Address { host: host.clone(), port, channel, listener: Listener::Controllers };
        let (quorum_limit, limit) = self.limits;
        let limit = if channel < 2 { quorum_limit } else { limit };
        let versions = request.api_key().api().map_or(Versions::NONE, |api| api.versions());
        let answer = self.ask(address, Outgoing { request, versions, limit });
        Box::pin(async { answer.await.map_err(|error| failure(&error)) })
    }

    fn versions(&self, host: &KafkaString, port: u16, api: ApiKey) -> Option<Versions> {
        let (host, channel) = (host.clone(), REGISTRATION_CHANNEL);
        let address = Address { host, port, channel, listener: Listener::Controllers };
        let slot = self.connections.by_address.lock().get(&address).cloned()?;
        let connection = slot.try_lock().ok()?;
        connection.as_ref().map(|connection| connection.versions().of(api))
    }
}

fn failure(error: &CallError) -> SendFailure {
    match error {
        CallError::UnsupportedVersion(_) | CallError::Encode(_) => SendFailure::UnsupportedVersion,
        CallError::Connection(ConnectionError::Connect { error, .. })
            if error.kind() == io::ErrorKind::ConnectionRefused =>
        {
            SendFailure::Refused
        }
        CallError::Connection(_) => SendFailure::Disconnected,
    }
}
