//! The context of a request: its header and its connection.

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use ottla_config::Endpoint;
use ottla_controller::Via;
use ottla_cost::ProducerProfile;
use ottla_log::validate::BatchSample;
use ottla_quorum::{AuditOrigin, ClientOrigin, hosts};
use ottla_security::{AuditEvent, AuditKind, Caller, Principal, ServiceResource};
use ottla_wire::KafkaString;
use ottla_wire::api::{ApiKey, Listener};
use ottla_zones::{ClientZone, Reference};
use parking_lot::Mutex;

use crate::broker::Broker;
use crate::metrics::RequestType;
use crate::quotas::Account;
use crate::security::{Access, CommitStreaks};
use crate::share::ShareConnection;
use crate::zones::QueuedRequests;

/// How a request has reached this node. A forwarded request has a [`Connection`] of its own.
#[derive(Debug)]
pub enum RequestOrigin {
    /// From the client's own socket.
    Client,
    /// From a broker that forwards it to the controller in an envelope.
    Envelope,
    /// From the client's entry, which has checked the permissions. The list has the batches that are in the store, sorted by their
    /// position in the request's body.
    Entry(Vec<(usize, Reference)>),
}

impl RequestOrigin {
    pub const fn is_envelope(&self) -> bool {
        matches!(self, Self::Envelope)
    }

    pub const fn is_entry(&self) -> bool {
        matches!(self, Self::Entry(_))
    }

    /// Where the store has the batch at this position of the request's body.
    pub fn reference_at(&self, position: usize) -> Option<Reference> {
        let Self::Entry(references) = self else { return None };
        let found = references.binary_search_by_key(&position, |(start, _)| *start).ok()?;
        Some(references[found].1)
    }
}

/// A client's connection.
#[derive(Debug)]
pub struct Connection {
    /// The listener that accepted it.
    pub endpoint: Arc<Endpoint>,
    /// Whether the listener is one of brokers or of controllers.
    pub listener: Listener,
    /// The client's address. IPv4 clients of a socket for both families have an IPv4 address here, too.
    pub client_address: SocketAddr,
    /// The client's library, if it has named it (KIP-511).
    pub software: OnceLock<ClientSoftware>,
    /// The broker that sends its heartbeats on this connection.
    pub heartbeats_of: OnceLock<i32>,
    /// The client's principal; unknown before the client has logged in, if it must.
    principal: OnceLock<ArcSwap<Principal>>,
    /// Whether a follower fetches on this connection.
    pub is_of_follower: AtomicBool,
    /// The id of the fetch session that a follower has created on this connection; 0 for none.
    pub follower_session: AtomicI32,
    /// Whether another request has arrived and waits for the current one. The connection's task sets it before it polls that one.
    pub has_next_request: AtomicBool,
    /// How its requests have reached this node.
    pub origin: RequestOrigin,
    /// Whether a service of a node uses it for one of its callers.
    pub acts_for_user: bool,
    /// What that service adds to the caller's rights.
    grants: Option<Arc<[ServiceResource]>>,
    /// The user who acts as the team that is its principal.
    member: Option<Arc<str>>,
    /// Set while a request runs whose changes the controller is to store with their audit events.
    pub audit_origin: ArcSwapOption<AuditOrigin>,
    /// Tells its resets of offsets from the commits of a consumer.
    pub commit_streaks: CommitStreaks,
    /// Whether a request has failed because this node's controller is not the active one.
    pub found_no_controller: AtomicBool,
    /// Time of the last traffic, in milliseconds since the node's start.
    last_active_ms: AtomicU64,
    /// The share sessions of this connection.
    pub share: OnceLock<ShareConnection>,
    /// Chooses the compressed batches that are checked, if the node trusts the others.
    pub batch_sample: BatchSample,
    /// Its produce requests that go through the queue of this broker as an entry.
    pub queued: OnceLock<Arc<QueuedRequests>>,
    /// Whether it has sent a produce request before it had the response to the last one.
    pub has_pipelined: AtomicBool,
    /// Predicts for `ottla cost` how its batches would fare with the store between zones.
    pub producer: Mutex<ProducerProfile>,
    /// See [`RequestContext::is_far`].
    is_far: OnceLock<Option<bool>>,
}

impl Connection {
    /// A connection accepted by a listener.
    pub fn new(endpoint: Arc<Endpoint>, listener: Listener, client_address: SocketAddr) -> Self {
        Self {
            endpoint,
            listener,
            client_address: hosts::canonical(client_address),
            software: OnceLock::new(),
            heartbeats_of: OnceLock::new(),
            principal: OnceLock::new(),
            is_of_follower: AtomicBool::new(false),
            follower_session: AtomicI32::new(0),
            has_next_request: AtomicBool::new(false),
            origin: RequestOrigin::Client,
            acts_for_user: false,
            grants: None,
            member: None,
            audit_origin: ArcSwapOption::empty(),
            commit_streaks: CommitStreaks::default(),
            found_no_controller: AtomicBool::new(false),
            last_active_ms: AtomicU64::new(0),
            share: OnceLock::new(),
            batch_sample: BatchSample::default(),
            queued: OnceLock::new(),
            has_pipelined: AtomicBool::new(false),
            producer: Mutex::default(),
            is_far: OnceLock::new(),
        }
    }

    /// Represents a client at this address, whose request came in an envelope.
    pub fn of_envelope(carrier: &Self, client: IpAddr, principal: Principal) -> Self {
        let (endpoint, client) = (Arc::clone(&carrier.endpoint), SocketAddr::new(client, 0));
        let connection =
            Self { origin: RequestOrigin::Envelope, ..Self::new(endpoint, carrier.listener, client) };
        connection.set_principal(Arc::new(principal));
        connection
    }

    /// Represents a client of an entry, which has checked its rights.
    pub fn of_entry(
        carrier: &Self,
        client: IpAddr,
        principal: Principal,
        references: Vec<(usize, Reference)>,
    ) -> Self {
        Self { origin: RequestOrigin::Entry(references), ..Self::of_envelope(carrier, client, principal) }
    }

    /// The bytes of its requests in the queue of this broker as an entry.
    pub fn queued_bytes(&self) -> usize {
        self.queued.get().map_or(0, |queued| queued.bytes())
    }

    /// Replaces the connection of a node's service, which acts for a caller from now on.
    pub(crate) fn acting_for(carrier: &Self, caller: Caller) -> Self {
        let client = SocketAddr::new(caller.address, carrier.client_address.port());
        let connection = Self {
            acts_for_user: true,
            member: caller.member,
            grants: Some(caller.grants).filter(|grants| !grants.is_empty()),
            software: carrier.software.clone(),
            ..Self::new(Arc::clone(&carrier.endpoint), carrier.listener, client)
        };
        connection.set_principal(Arc::new(caller.principal));
        connection
    }

    /// The client's permissions; `None` if it may do everything.
    pub fn access(&self, broker: &Broker) -> Option<Access> {
        let access = broker
            .access
            .as_ref()
            .filter(|_| !self.origin.is_entry())?
            .of(self.principal(), self.client_address.ip())?;
        Some(access.with_grants(self.grants.clone()).at(&self.endpoint, self.member.clone()))
    }

    /// Whether a query or a connector uses it.
    pub const fn is_of_job(&self) -> bool {
        self.grants.is_some()
    }

    /// Notes that the client reads a topic, if the reads of that one are audited.
    pub fn note_read(&self, broker: &Broker, api: ApiKey, topic: &str) {
        if broker.audit.notes_reads_of(topic) {
            let detail = if self.is_of_job() { "by a query or connector of this owner" } else { "" };
            broker.audit.note(self.event(AuditKind::Read, &api.to_string()).on("TOPIC", topic).with(detail));
        }
    }

    /// An event of this client for the audit log.
    pub fn event(&self, kind: AuditKind, operation: &str) -> AuditEvent {
        let caller = Caller::new(Principal::clone(&self.principal()), self.client_address.ip());
        let caller = Caller { member: self.member.clone(), ..caller };
        AuditEvent::of(kind, &caller, self.endpoint.listener.as_str(), operation)
    }

    /// Whether the client's principal is known.
    pub fn has_principal(&self) -> bool {
        self.principal.get().is_some()
    }

    /// The client's principal; `User:ANONYMOUS` where clients do not log in.
    pub fn principal(&self) -> Arc<Principal> {
        self.principal.get().map_or_else(|| Arc::new(Principal::anonymous()), ArcSwap::load_full)
    }

    /// Sets the client's principal. A client that logs in again keeps its name, but may have other groups.
    pub fn set_principal(&self, principal: Arc<Principal>) {
        self.principal.get_or_init(|| ArcSwap::new(Arc::clone(&principal))).store(principal);
    }

    /// The type under which metrics count a request of this API.
    pub fn request_type(&self, api_key: ApiKey) -> RequestType {
        let is_from_follower = api_key == ApiKey::Fetch && self.is_of_follower.load(Ordering::Relaxed);
        RequestType { api_key, is_from_follower }
    }

    /// Records traffic at `now`, the time since the node's start.
    pub fn touch(&self, now: Duration) {
        self.last_active_ms.store(now.as_millis() as u64, Ordering::Relaxed);
    }

    /// Time of the last traffic, since the node's start.
    pub(crate) fn last_active(&self) -> Duration {
        Duration::from_millis(self.last_active_ms.load(Ordering::Relaxed))
    }
}

/// The client library, as named by the client (KIP-511).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientSoftware {
    /// Name of the client library.
    pub name: KafkaString,
    /// Version of the client library.
    pub version: KafkaString,
}

/// A request's header and connection.
#[derive(Debug, Clone)]
pub struct RequestContext {
    /// The API.
    pub api_key: ApiKey,
    /// The version of request and response.
    pub api_version: i16,
    /// The id that the response repeats.
    pub correlation_id: i32,
    /// The client's name for itself.
    pub client_id: Option<KafkaString>,
    /// The connection.
    pub connection: Arc<Connection>,
    /// The quota account that the request is charged to; `None` without quotas.
    pub account: Option<Arc<Account>>,
}

impl RequestContext {
    /// The client's identity for the controller.
    pub fn origin(&self) -> ClientOrigin {
        ClientOrigin {
            client_id: self.client_id.clone(),
            address: self.connection.client_address.ip(),
            principal: self.connection.principal(),
            audit: self.connection.audit_origin.load_full(),
        }
    }

    /// The same with all the client's groups, which the controller's node may not know.
    pub fn origin_with_groups(&self, broker: &Broker) -> ClientOrigin {
        let mut origin = self.origin();
        if let Some(authorizer) = broker.access.as_ref().map(|control| control.authorizer()) {
            let groups = authorizer.groups_of(&origin.principal).filter_map(Principal::group_name);
            origin.principal = Arc::new(Principal::clone(&origin.principal).with_groups(groups));
        }
        origin
    }

    /// Whether the node's console sends it for a user.
    pub fn is_of_console(&self) -> bool {
        self.connection.acts_for_user && self.client_id.as_deref() == Some("ottla-console")
    }

    /// How a request reaches the controller: through a broker or directly.
    pub fn via(&self) -> Via {
        match self.connection.listener {
            Listener::Controller if !self.connection.origin.is_envelope() => Via::Controller,
            Listener::Broker | Listener::Controller => Via::Broker,
        }
    }

    /// The client's permissions; `None` if it may do everything.
    pub fn access(&self, broker: &Broker) -> Option<Access> {
        let access = self.connection.access(broker)?;
        Some(access.for_console(self.is_of_console()))
    }

    /// The client's address as Kafka writes it in the data of group members: after a slash.
    pub fn client_host(&self) -> String {
        format!("/{}", hosts::text_of(self.connection.client_address))
    }

    /// The client's zone, if it has one and a topic has `ottla.cross.zone`.
    pub fn zone<'a>(&'a self, broker: &'a Broker) -> Option<ClientZone<'a>> {
        (broker.partitions.zones.is_on() && !self.connection.origin.is_entry()).then_some(())?;
        let (client_id, image) = (self.client_id.as_deref().unwrap_or_default(), broker.metadata.peek());
        let racks = image.cluster().brokers.values().filter_map(|broker| broker.rack.as_deref());
        broker.partitions.zones.racks(&broker.partitions).zone_of(
            client_id,
            self.connection.client_address.ip(),
            racks,
        )
    }

    /// Whether the client is in another zone than this broker; `None` if that is unknown. `rack` is its `client.rack`, or empty.
    pub fn is_far(&self, broker: &Broker, rack: &str) -> Option<bool> {
        *self.connection.is_far.get_or_init(|| {
            let own = broker.config.keys.general.broker_rack.as_deref()?;
            let (client_id, image) = (self.client_id.as_deref().unwrap_or_default(), broker.metadata.peek());
            let racks = || image.cluster().brokers.values().filter_map(|broker| broker.rack.as_deref());
            let networks = broker.partitions.zones.racks(&broker.partitions);
            let is_outside =
                networks.is_outside(own, client_id, self.connection.client_address.ip(), racks());
            is_outside.or_else(|| racks().any(|known| known == rack).then_some(rack != own))
        })
    }

    /// Exempts the request from quotas, since it comes from a node.
    pub fn exempt_from_quotas(&self) {
        if let Some(account) = &self.account {
            account.settle(Duration::ZERO);
        }
    }

    /// The group coordinator's context for a request that creates no member.
    pub fn of_group(&self) -> ottla_group::RequestContext<'_> {
        let client_id = self.client_id.as_deref().unwrap_or_default();
        ottla_group::RequestContext { api_version: self.api_version, client_id, client_host: "" }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Rig;

    #[test]
    fn client_host_is_written_as_in_kafka() {
        let of_rig = Rig::new().context(ApiKey::JoinGroup, 9);
        let host = |address: &str| {
            let endpoint = Arc::clone(&of_rig.connection.endpoint);
            let connection = Connection::new(endpoint, Listener::Broker, address.parse().unwrap());
            RequestContext { connection: Arc::new(connection), ..of_rig.clone() }.client_host()
        };
        assert_eq!(host("10.0.0.1:50000"), "/10.0.0.1");
        assert_eq!(host("[::ffff:10.0.0.1]:50000"), "/10.0.0.1", "from a socket for IPv4 and IPv6");
        assert_eq!(host("[fd00::1]:50000"), "/fd00:0:0:0:0:0:0:1");
    }
}
