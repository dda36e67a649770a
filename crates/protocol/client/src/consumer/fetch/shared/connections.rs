//! The connections that all readers with one login and client id share.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_wire::Versions;
use ottla_wire::api::ApiKey;
use ottla_wire::api::fetch::{FetchRequest, FetchResponse, PartitionData};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Duration, Instant, sleep_until};

use super::super::session::{Session, TOPIC_IDS_VERSION, WantedPartitions};
use super::cache::FetchMode;
use crate::config::{Address, ClientConfig};
use crate::consumer::TopicPartition;
use crate::consumer::membership::milliseconds;
use crate::error::ClientError;
use crate::net::{Connection, Connector, Peer, Pool, Purpose};

/// The connections of one queue. Each has one fetch in flight.
const CONNECTIONS_MAX: usize = 4;

const IDLE_MAX: Duration = Duration::from_secs(30);

/// The requests in flight on a connection for metadata and offsets.
const IN_FLIGHT_MAX: usize = 64;

/// The fetches that wait for the same connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Queue {
    pub(super) node: i32,
    /// Whether the broker is expected to hold them, as for an object store. They must not delay the others.
    pub(super) is_slow: bool,
}

pub(super) struct Connections {
    pub(super) id: u64,
    /// For metadata and offsets, which brokers answer at once.
    pub(super) general: Arc<Pool>,
    /// Tells the long polls of this login that they have a new partition.
    pub(super) tail_added: watch::Sender<()>,
    config: Arc<ClientConfig>,
    connector: Arc<dyn Connector>,
    queues: Mutex<HashMap<Queue, Arc<Links>>>,
    /// The addresses of the brokers, as the readers last knew them.
    addresses: Mutex<HashMap<i32, Address>>,
}

struct Links {
    slots: Arc<Semaphore>,
    /// When a connection last failed.
    failed_at: Mutex<Option<Instant>>,
    /// The last one is used first, so that the others can close.
    idle: Mutex<Vec<Arc<Pool>>>,
}

/// The exclusive use of one connection, which reconnects when it is needed.
pub(super) struct Lease {
    pub(super) link: Arc<Pool>,
    links: Arc<Links>,
    node: i32,
    _slot: OwnedSemaphorePermit,
}

/// A response, whose partitions are moved to a list with their names.
pub(super) struct Response {
    pub(super) head: FetchResponse,
    pub(super) partitions: Vec<(TopicPartition, PartitionData)>,
}

impl Connections {
    /// The configuration of a consumer, without the settings that do not concern connections.
    pub(super) fn config_of(consumer: &ClientConfig, client_id: &str) -> ClientConfig {
        ClientConfig {
            client_id: client_id.to_owned(),
            metadata_max_age: Duration::ZERO,
            default_api_timeout: Duration::ZERO,
            connections_max_idle: Some(IDLE_MAX),
            in_flight_max: IN_FLIGHT_MAX,
            ..consumer.clone()
        }
    }

    pub(super) fn new(id: u64, config: ClientConfig, connector: Arc<dyn Connector>) -> Self {
        let config = Arc::new(config);
        Self {
            id,
            general: Arc::new(Pool::new(Arc::clone(&config), Arc::clone(&connector))),
            tail_added: watch::Sender::new(()),
            config,
            connector,
            queues: Mutex::default(),
            addresses: Mutex::default(),
        }
    }

    pub(super) fn serves(&self, config: &ClientConfig) -> bool {
        // The first comparison is much cheaper, and tells the users of a node apart.
        self.config.security.delegation() == config.security.delegation() && *self.config == *config
    }

    pub(super) fn set_address(&self, node: i32, address: &Address) {
        self.addresses.lock().insert(node, address.clone());
    }

    /// A connection outside the queues.
    pub(super) fn new_link(&self) -> Arc<Pool> {
        Arc::new(Pool::new(Arc::clone(&self.config), Arc::clone(&self.connector)))
    }

    /// Waits for a connection of a queue, behind the earlier callers. If one of these fails meanwhile, so does this call: otherwise
    /// each reader would wait for the timeouts of all before it, although the partitions may have another leader by then.
    pub(super) async fn lease(&self, queue: Queue) -> Result<Lease, ClientError> {
        let asked = Instant::now();
        let new = || {
            Arc::new(Links {
                slots: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
                failed_at: Mutex::default(),
                idle: Mutex::default(),
            })
        };
        let links = Arc::clone(self.queues.lock().entry(queue).or_insert_with(new));
        let slot = Arc::clone(&links.slots).acquire_owned().await.expect("the semaphore is never closed");

        if *links.failed_at.lock() > Some(asked) {
            return Err(ottla_wire::ErrorCode::NetworkException.into());
        }

        let link = links.idle.lock().pop().unwrap_or_else(|| self.new_link());
        Ok(Lease { link, links, node: queue.node, _slot: slot })
    }

    /// Connects, and waits for the end of a quota's pause, which must not take place while the caller holds what others wait for.
    pub(super) async fn connect(&self, link: &Pool, node: i32) -> Result<Connection, ClientError> {
        let address = self.addresses.lock().get(&node).cloned().ok_or(ClientError::UnknownNode(node))?;
        loop {
            let connection = Box::pin(link.connection(Peer::Node(node), Purpose::General, &address)).await?;
            let Some(until) = connection.throttled_until() else { return Ok(connection) };
            sleep_until(until).await;
        }
    }

    /// Sends a request that `session` has filled.
    pub(super) async fn fetch(
        &self,
        connection: &Connection,
        session: &mut Session,
        request: &FetchRequest,
        has_ids: bool,
    ) -> Result<Response, ClientError> {
        let newest = if has_ids { i16::MAX } else { TOPIC_IDS_VERSION - 1 };
        let version = connection.versions().choose(ApiKey::Fetch, Versions::new(0, newest))?;
        let limit = self.config.request_timeout;
        let answer = async { connection.send(request, version, limit).await?.answer().await };
        let mut head = answer.await.inspect_err(|_| session.failed())?;
        session.handle(&head, version).map_err(|lost| lost.0)?;

        let mut partitions = Vec::new();
        for topic in std::mem::take(&mut head.responses) {
            let Some(name) = session.topic(&topic, version).map(|name| name.detach()) else { continue };
            let named = |data: PartitionData| (TopicPartition::new(name.clone(), data.partition_index), data);
            partitions.extend(topic.partitions.into_iter().map(named));
        }
        Ok(Response { head, partitions })
    }

    /// Sends a request without a session. The broker fills the response in the order of the partitions.
    pub(super) async fn fetch_once(
        &self,
        connection: &Connection,
        mut request: FetchRequest,
        wanted: WantedPartitions,
        order: &[&TopicPartition],
    ) -> Result<Response, ClientError> {
        let mut session = Session::default();
        let has_ids = session.fill_without_session(&mut request, wanted, order);
        self.fetch(connection, &mut session, &request, has_ids).await
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let mut failed_at = self.links.failed_at.lock();
        *failed_at = self.link.last_failure(&Peer::Node(self.node)).max(*failed_at);
        self.links.idle.lock().push(Arc::clone(&self.link));
    }
}

/// A request without partitions.
pub(super) fn request(mode: &FetchMode, bytes_max: usize, wait: Duration) -> FetchRequest {
    FetchRequest {
        max_wait_ms: milliseconds(wait),
        min_bytes: 1,
        max_bytes: i32::try_from(bytes_max).unwrap_or(i32::MAX),
        isolation_level: i8::from(mode.read_committed),
        rack_id: mode.rack.clone(),
        ..Default::default()
    }
}
