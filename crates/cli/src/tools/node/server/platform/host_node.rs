//! The node, as its services see it.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_broker::LocalAccess;
use ottla_broker_server::{BoundListener, Node};
use ottla_config::{Endpoint, SecurityProtocol, ServerConfig};
use ottla_console::server::{Masks, Role, Roles};
use ottla_security::{AuditEvent, Authorizer, BearerIdentity, PasswordError, Principal};
use ottla_service::memory::NodeMemory;
use ottla_service::{
    AclOperation, Caller, Cluster, FinishChange, HostNode, KafkaLogin, QuotaKind, ResourceType,
};

struct RunningNode {
    id: i32,
    has_authorizer: bool,
    ticket_key: [u8; 16],
    access: LocalAccess,
    /// The address from which the node's clients reach its open listener, if the cluster has ACLs that may name it.
    own_address: Option<IpAddr>,
    roles: Roles,
    masks: Masks,
}

impl RunningNode {
    /// Whether an anonymous caller on this machine has the right by an ACL for the node's own address. Its clients come from there.
    fn allows_own_address(
        &self,
        caller: &Caller,
        operation: AclOperation,
        kind: ResourceType,
        name: &str,
    ) -> bool {
        let address = self.own_address.filter(|_| caller.is_anonymous() && caller.address.is_loopback());
        address.is_some_and(|address| {
            self.access.allows(&Caller { address, ..caller.clone() }, operation, kind, name)
        })
    }
}

fn advertised_address(config: &ServerConfig, listener: &Endpoint) -> Option<IpAddr> {
    let advertised =
        config.listeners.advertised_broker.iter().find(|endpoint| endpoint.listener == listener.listener)?;
    let addresses = (advertised.host.as_deref()?, 0).to_socket_addrs().ok()?;
    addresses.map(|address| address.ip()).min_by_key(IpAddr::is_ipv6)
}

/// The cluster of a node that is a broker.
pub(super) fn cluster(node: &Node, config: &ServerConfig, memory: &NodeMemory) -> Result<Cluster, String> {
    let (access, bound) = (node.local_access(), node.listeners());
    let inter_broker = config
        .listeners
        .broker_listeners()
        .find(|endpoint| endpoint.listener == config.listeners.inter_broker_listener);
    let servers = inter_broker
        .and_then(|endpoint| address_of(config, bound, endpoint))
        .ok_or("the node has no inter-broker listener")?;
    let own = KafkaLogin::new(servers, access.login()?);
    let first = config
        .listeners
        .broker_listeners()
        .next()
        .filter(|first| first.security_protocol == SecurityProtocol::Plaintext);
    let open = first.and_then(|first| address_of(config, bound, first)).map(KafkaLogin::plain);
    let ticket_key = access.ticket_key().ok_or("the node has stopped")?;
    let has_authorizer = !config.keys.general.authorizer_class_name.is_empty();
    let own_address = first.filter(|_| has_authorizer).and_then(|first| advertised_address(config, first));
    // The ports of SQL stay closed if they are wrong.
    let (roles, masks) = super::console::rules_for_sql(config).unwrap_or_default();
    Ok(Cluster::of_node(
        Arc::new(RunningNode {
            id: config.node_id,
            has_authorizer,
            ticket_key,
            access,
            own_address,
            roles,
            masks,
        }),
        own,
        open,
        memory.clone(),
    ))
}

/// The address at which the node reaches one of its own listeners. With TLS that is the advertised one, since the certificate is for
/// its name.
pub(super) fn address_of(
    config: &ServerConfig,
    bound: &[BoundListener],
    listener: &Endpoint,
) -> Option<String> {
    if listener.security_protocol.uses_tls()
        && let Some(Endpoint { host: Some(host), port: port @ 1.., .. }) =
            config.listeners.advertised_broker.iter().find(|endpoint| endpoint.listener == listener.listener)
    {
        return Some(format!("{}:{port}", bracketed(host)));
    }
    let bound = bound.iter().find(|bound| bound.name == listener.listener.to_string())?;
    Some(reachable(bound.address).to_string())
}

/// The host by which other nodes reach a port that was opened as `written`. For a port on all interfaces it is that of the brokers.
pub(super) fn advertised_host(config: &ServerConfig, written: &str, bound: SocketAddr) -> String {
    if !bound.ip().is_unspecified() {
        return written.rsplit_once(':').map_or(written, |(host, _)| host).to_owned();
    }
    let mut advertised = config.listeners.advertised_broker.iter();
    let host = advertised
        .find(|endpoint| endpoint.listener == config.listeners.inter_broker_listener)
        .and_then(|endpoint| endpoint.host.as_deref());
    host.map_or_else(|| rustix::system::uname().nodename().to_string_lossy().into_owned(), bracketed)
}

fn bracketed(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}

/// The address by which this machine reaches a listener, also if that listens on all interfaces.
pub(in super::super) fn reachable(address: SocketAddr) -> SocketAddr {
    if address.ip().is_unspecified() { (Ipv4Addr::LOCALHOST, address.port()).into() } else { address }
}

impl HostNode for RunningNode {
    fn id(&self) -> i32 {
        self.id
    }

    fn has_authorizer(&self) -> bool {
        self.has_authorizer
    }

    fn check_password(&self, user: &str, password: &str) -> Result<Principal, PasswordError> {
        self.access.check_password(user, password)
    }

    fn identify(&self, user: Principal) -> Result<Principal, String> {
        self.access.identify(user)
    }

    fn is_disabled(&self, user: &Principal) -> bool {
        self.access.is_disabled(user)
    }

    fn has_user(&self, user: &str) -> bool {
        self.access.has_user(user)
    }

    fn session_max(&self) -> Option<Duration> {
        self.access.session_max()
    }

    fn user_of_token(&self, token: &str) -> Result<BearerIdentity, String> {
        self.access.user_of_token(token)
    }

    fn allows(&self, caller: &Caller, operation: AclOperation, kind: ResourceType, name: &str) -> bool {
        self.allows_own_address(caller, operation, kind, name)
            || self.access.allows(caller, operation, kind, name)
    }

    fn authorizer(&self) -> Option<Arc<Authorizer>> {
        self.access.authorizer()
    }

    fn audit(&self, event: AuditEvent) {
        if let Some(audit) = self.access.audit() {
            audit.note(event);
        }
    }

    fn begin_change(&self, event: AuditEvent) -> BoxFuture<'_, Result<FinishChange, String>> {
        Box::pin(async move {
            let intent = self.access.begin_change(event).await?;
            let finish: FinishChange = Box::new(|event| Box::pin(intent.finish(vec![event])));
            Ok(finish)
        })
    }

    fn audits_reads(&self, topic: &str) -> bool {
        self.access.audit().is_some_and(|audit| audit.notes_reads_of(topic))
    }

    fn topic_epochs(&self, topic: &str) -> Option<(ottla_wire::Uuid, Vec<i32>)> {
        self.access.topic_epochs(topic)
    }

    fn topic_names(&self, condition: &dyn Fn(&str) -> bool) -> Vec<String> {
        self.access.topic_names(condition)
    }

    fn topic_setting(&self, topic: &str, key: &str) -> Option<String> {
        self.access.topic_setting(topic, key)
    }

    fn masks(&self, caller: &Caller) -> Masks {
        let role = || self.roles.of_principal(&caller.principal, self.authorizer().as_deref());
        if self.masks.is_empty() || role() == Some(Role::Administer) {
            Masks::default()
        } else {
            self.masks.clone()
        }
    }

    fn has_fetch_quota(&self, caller: &Caller, client_id: &str) -> bool {
        self.access.has_fetch_quota(&caller.principal, client_id)
    }

    fn charge(&self, caller: &Caller, kind: QuotaKind, bytes: usize) -> Duration {
        self.access.charge(&caller.principal, kind, bytes)
    }

    fn shared_client_prefix(&self) -> &'static str {
        LocalAccess::CLIENT_ID_PREFIX
    }

    fn ticket_key(&self) -> [u8; 16] {
        self.ticket_key
    }

    fn ticket_key_request(&self) -> &'static [u8] {
        LocalAccess::TICKET_KEY_REQUEST
    }
}
