//! The console of a node: `ottla.console.listener`.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_broker::{BoundListener, LocalAccess, LocalLogs, Monitor};
use ottla_client::TopicPartition;
use ottla_config::{Endpoint, SecurityProtocol, ServerConfig, Written};
use ottla_console::server::{
    AclDefaults, ClusterConfig, HostNode, Listener, Masks, OtherCluster, Roles,
    ServerConfig as ConsoleConfig, SignIn, Standby,
};
use ottla_link::Security;
use ottla_record::Offset;
use ottla_service::ServiceContext;
use ottla_tls::TlsSettings;

use super::host_node::reachable;
use super::{Need, Site};
use crate::tools::platform::console_clusters::read_clusters;

/// Mechanisms with a user name and a password, the strongest first.
const MECHANISMS: [&str; 3] = ["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"];

/// The node, for the console's metrics and searches.
struct RunningNode {
    monitor: Monitor,
    logs: LocalLogs,
    acl_defaults: AclDefaults,
    /// `bootstrap.servers`
    servers: String,
    access: LocalAccess,
}

/// What the configuration says about ACLs.
fn acl_defaults(config: &ServerConfig) -> AclDefaults {
    let super_users = config.other("super.users").unwrap_or_default();
    let names = super_users.split(';').map(str::trim).filter(|name| !name.is_empty());
    let allows = config.other("allow.everyone.if.no.acl.found");
    AclDefaults {
        super_users: names.map(str::to_owned).collect(),
        allows_without_acls: allows.is_some_and(|value| value.trim().eq_ignore_ascii_case("true")),
    }
}

impl HostNode for RunningNode {
    fn numbers(&self) -> Vec<(&'static str, f64)> {
        self.monitor.numbers()
    }

    fn metrics(&self, accept: &str) -> Option<(&'static str, String)> {
        self.monitor.exposition(accept)
    }

    fn read_log(&self, partition: &TopicPartition, offset: i64, buffer: &mut Vec<u8>) -> Option<usize> {
        self.logs.read(&partition.topic, partition.partition, Offset(offset), buffer)
    }

    fn login(&self) -> Result<(String, Security), String> {
        Ok((self.servers.clone(), self.access.login()?))
    }

    fn acl_defaults(&self) -> AclDefaults {
        self.acl_defaults.clone()
    }
}

/// It also starts once clients send records, since its graphs show the traffic before a visit.
pub(super) fn open(
    site: &Site<'_>,
    listener: Listener,
    context: ServiceContext,
) -> Result<(Standby, Need), String> {
    let (config, keys) = (site.config, &site.config.keys.platform);
    let is_open = !context.logins.rules().is_required
        && (keys.console_allow_everyone || listener.address().ip().is_loopback());
    let access = NodeAccess::choose(config, site.node.listeners(), is_open)?;
    let (roles, masks) = read_rules(keys.console_roles.as_deref(), keys.console_masks.as_deref())?;
    let node = RunningNode {
        monitor: site.node.monitor(),
        logs: site.node.local_logs(),
        acl_defaults: acl_defaults(config),
        servers: context.cluster.own().servers().to_owned(),
        access: site.node.local_access(),
    };
    let console = ConsoleConfig {
        cluster: access.cluster(config, site.written),
        sign_in: access.sign_in,
        schema_registry: context.registry.map(|registry| registry.url),
        sql: site.peer("sql").map(|sql| sql.host().to_owned()),
        connect: keys.console_connect.clone().filter(|address| !address.is_empty()),
        tls: context.tls,
        roles,
        masks,
        node: Some(Arc::new(node)),
        others: others(keys.console_clusters.as_deref()),
    };
    Ok((listener.stand_by(console), Need::Records))
}

/// The trust store of the console's clients: the configured one, or else the node's own certificate.
fn trust(written: &Written) -> Vec<(String, String)> {
    let is_trust =
        |key: &str| key.starts_with("ssl.truststore.") || key == "ssl.endpoint.identification.algorithm";
    let mut trust: Vec<_> = written
        .iter()
        .filter(|(key, _)| is_trust(key))
        .map(|(key, value)| (key.to_owned(), value.text.clone()))
        .collect();
    let Ok(own) = TlsSettings::from_keys(|key| Ok::<_, Infallible>(written.text(key).map(str::to_owned)));
    if !trust.iter().any(|(key, _)| key.starts_with("ssl.truststore."))
        && let Ok(Some(pair)) = own.key_pair()
    {
        let pem = |certificate| {
            format!(
                "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
                BASE64_STANDARD.encode(certificate)
            )
        };
        trust.push(("ssl.truststore.type".to_owned(), "PEM".to_owned()));
        trust.push(("ssl.truststore.certificates".to_owned(), pair.chain.iter().map(pem).collect()));
    }
    trust
}

/// The clusters of `ottla.console.clusters`. Without them the console shows its own.
fn others(clusters: Option<&str>) -> Vec<OtherCluster> {
    let pairs = clusters.unwrap_or_default().split(';').map(str::trim).filter(|pair| !pair.is_empty());
    read_clusters(pairs, ':').unwrap_or_else(|error| {
        tracing::warn!("the console shows no other clusters: ottla.console.clusters: {error:#}");
        Vec::new()
    })
}

/// What users may do, and which fields of messages only administrators see.
fn read_rules(roles: Option<&str>, masks: Option<&str>) -> Result<(Roles, Masks), String> {
    let roles = roles.unwrap_or_default().parse();
    let roles: Roles = roles.map_err(|error| format!("ottla.console.roles: {error}"))?;
    let masks = masks.unwrap_or_default().parse();
    let masks: Masks = masks.map_err(|error| format!("ottla.console.masks: {error}"))?;
    if roles == Roles::default() && !masks.is_empty() {
        let problem = "ottla.console.masks hides fields from all but administrators, and without ottla.console.roles everyone is one: \
                       set ottla.console.roles=operate:*;administer:NAME";
        return Err(problem.to_owned());
    }
    Ok((roles, masks))
}

/// The broker listener that the console connects to, and how its users sign in.
#[derive(Debug, PartialEq, Eq)]
struct NodeAccess {
    /// The listener's name.
    listener: String,
    address: SocketAddr,
    protocol: SecurityProtocol,
    sign_in: SignIn,
}

impl NodeAccess {
    /// Chooses a listener without login if `is_open` allows users without sign-in and there is such a listener; else
    /// one with SASL.
    fn choose(config: &ServerConfig, listeners: &[BoundListener], is_open: bool) -> Result<Self, String> {
        let is_controller = |name: &String| config.listeners.controller_listener_names.contains(name);
        let of = |wanted: SecurityProtocol| {
            let found =
                config.listeners.listeners.iter().filter(|endpoint| endpoint.security_protocol == wanted);
            let names =
                found.map(|endpoint| endpoint.listener.to_string()).filter(|name| !is_controller(name));
            let mut bound = names.filter_map(|name| listeners.iter().find(|listener| listener.name == name));
            bound.next().map(|listener| (listener, wanted))
        };
        let access = |(bound, protocol): (&BoundListener, SecurityProtocol), sign_in| Self {
            listener: bound.name.clone(),
            address: bound.address,
            protocol,
            sign_in,
        };
        if listeners.iter().all(|listener| is_controller(&listener.name)) {
            return Err("a node without a broker has nothing to show".to_owned());
        }
        let open = || of(SecurityProtocol::Plaintext).or_else(|| of(SecurityProtocol::Ssl));
        if let Some(found) = is_open.then(open).flatten() {
            return Ok(access(found, SignIn::None));
        }
        let enabled = &config.keys.sasl.sasl_enabled_mechanisms;
        let mechanisms = MECHANISMS.iter().filter(|name| enabled.iter().any(|enabled| enabled == *name));
        let mechanisms: Vec<String> = mechanisms.map(|name| (*name).to_owned()).collect();
        match of(SecurityProtocol::SaslPlaintext).or_else(|| of(SecurityProtocol::SaslSsl)) {
            Some(found) if !mechanisms.is_empty() => Ok(access(found, SignIn::Sasl(mechanisms))),
            _ => Err("other machines can connect to this address, and the node has no SASL listener for users to sign in; set \
                      ottla.console.listener=127.0.0.1:8080, or allow access without sign-in by ottla.console.allow.everyone=true"
                .to_owned()),
        }
    }

    /// The connection to the node. With TLS it uses the advertised host name, since the certificate is for that.
    fn cluster(&self, config: &ServerConfig, written: &Written) -> ClusterConfig {
        let mut settings = vec![("security.protocol".to_owned(), self.protocol.name().to_owned())];
        let mut bootstrap_servers = reachable(self.address).to_string();
        if self.protocol.uses_tls() {
            settings.extend(trust(written));
            let mut endpoints = config.listeners.advertised_broker.iter();
            let endpoint = endpoints.find(|endpoint| endpoint.listener.to_string() == self.listener);
            if let Some(Endpoint { host: Some(host), port: port @ 1.., .. }) = endpoint {
                let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
                bootstrap_servers = format!("{host}:{port}");
            }
        }
        ClusterConfig { bootstrap_servers, settings }
    }
}

#[cfg(test)]
mod tests {
    use ottla_config::{Origin, Written};

    use super::*;

    fn choose(listeners: &str, is_open: bool) -> Result<(u16, SignIn), String> {
        let mut written = Written::default();
        for (key, value) in [
            ("process.roles", "broker,controller"),
            ("node.id", "1"),
            ("controller.listener.names", "CONTROLLER"),
            ("controller.quorum.bootstrap.servers", "localhost:5"),
            ("listener.security.protocol.map", "CONTROLLER:PLAINTEXT,OPEN:PLAINTEXT,USERS:SASL_PLAINTEXT"),
            ("inter.broker.listener.name", listeners.split(':').next().unwrap_or_default()),
            ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
            ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            ("log.dirs", "/data"),
            ("listeners", &format!("{listeners},CONTROLLER://localhost:5")),
            ("advertised.listeners", listeners),
        ] {
            written.set(key, value, Origin::File { name: "test".to_owned(), line: 1 });
        }
        let config = ServerConfig::from_written(&written).unwrap();
        let bound = config.listeners.listeners.iter().map(|endpoint| BoundListener {
            name: endpoint.listener.to_string(),
            address: ([127, 0, 0, 1], endpoint.port).into(),
        });
        let access = NodeAccess::choose(&config, &bound.collect::<Vec<_>>(), is_open)?;
        Ok((access.address.port(), access.sign_in))
    }

    #[test]
    fn users_of_other_machines_sign_in_by_sasl() {
        let both = "OPEN://localhost:1,USERS://localhost:2";
        let sasl = SignIn::Sasl(vec!["SCRAM-SHA-256".to_owned(), "PLAIN".to_owned()]);
        assert_eq!(choose(both, true), Ok((1, SignIn::None)));
        assert_eq!(choose(both, false), Ok((2, sasl.clone())));
        assert_eq!(choose("USERS://localhost:2", true), Ok((2, sasl)));
    }

    #[test]
    fn hidden_fields_need_roles() {
        assert!(read_rules(Some("look:*"), Some("customers:email")).is_ok());
        let refusal = read_rules(None, Some("customers:email")).unwrap_err();
        assert!(refusal.contains("set ottla.console.roles="), "{refusal}");
        let refusal = read_rules(None, Some("email")).unwrap_err();
        assert!(refusal.starts_with("ottla.console.masks: 'email' names no fields"), "{refusal}");
    }

    #[test]
    fn console_for_other_machines_needs_sign_in() {
        let refusal = choose("OPEN://localhost:1", false).unwrap_err();
        assert!(refusal.contains("ottla.console.allow.everyone=true"), "{refusal}");
    }
}
