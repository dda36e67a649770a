//! The console of a node: `ottla.console.listener`.

use std::sync::Arc;

use ottla_broker::LocalAccess;
use ottla_broker::{LocalLogs, Monitor};
use ottla_cli_frame::{ClientProperties, Service};
use ottla_client::TopicPartition;
use ottla_config::{Endpoint, Legacy, Origin, SecurityProtocol, ServerConfig};
use ottla_console::server::{
    AclDefaults, ClusterConfig, HostNode, Listener, MapTiles, Masks, NodeService, OidcConfig, OtherCluster,
    ReadSamples, Roles, ServerConfig as ConsoleConfig, ServicePort, ServicePorts, SignIn, Standby,
};
use ottla_record::Offset;
use ottla_service::{LoginRules, ServiceClient, ServiceContext};

use super::host_node::address_of;
use super::{Need, Site};
use crate::tools::node::start::DEFAULTS_ORIGIN;
use crate::tools::platform::connect::{IS_BUILT_IN, WAS_BUILT_IN};
use crate::tools::platform::console_clusters::{port, read_clusters};

/// Mechanisms with a user name and a password, the strongest first.
const MECHANISMS: [&str; 3] = ["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"];

/// The node, for the console's metrics and searches.
struct RunningNode {
    id: i32,
    monitor: Monitor,
    logs: LocalLogs,
    acl_defaults: AclDefaults,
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

    fn acl_defaults(&self) -> AclDefaults {
        self.acl_defaults.clone()
    }

    fn id(&self) -> i32 {
        self.id
    }

    fn share_samples(&self, read: ReadSamples) {
        if let Some(broker) = self.monitor.broker() {
            broker.service_reports.console_samples.get_or_init(|| read);
        }
    }

    fn samples_request_prefix(&self) -> &'static [u8] {
        LocalAccess::CONSOLE_SAMPLES_REQUEST
    }
}

/// It also starts once clients send records, since its graphs show the traffic before a visit.
pub(super) fn open(
    site: &Site<'_>,
    listener: Listener,
    context: ServiceContext,
) -> Result<(Standby, Need), String> {
    let (config, keys) = (site.config, &site.config.keys.platform);
    let is_open = keys.console_allow_everyone || listener.address().ip().is_loopback();
    let (endpoint, sign_in) = admission(config, context.logins.rules(), is_open)?;
    let (roles, masks) = read_rules(keys.console_roles.as_deref(), keys.console_masks.as_deref())?;
    let map_url = keys.console_map_url.as_deref().filter(|url| !url.is_empty());
    let map_tiles = map_url.map(|url| MapTiles::new(url, keys.console_map_attribution.as_deref()));
    let map_tiles = map_tiles.transpose().map_err(|error| format!("ottla.console.map.url: {error}"))?;
    let node = RunningNode {
        id: config.node_id,
        monitor: site.node.monitor(),
        logs: site.node.local_logs(),
        acl_defaults: acl_defaults(config),
    };
    let bootstrap_servers = endpoint.and_then(|endpoint| address_of(config, site.node.listeners(), endpoint));
    let bootstrap_servers = bootstrap_servers.unwrap_or_else(|| context.cluster.own().servers().to_owned());
    let mut console = ConsoleConfig {
        cluster: ClusterConfig { bootstrap_servers, settings: Vec::new() },
        sign_in,
        ports: ServicePorts {
            registry: context.registry.clone().map(ServicePort::Own),
            sql: site.peer("sql").map(ServicePort::Own),
            connect: worker(site)?,
        },
        tls: context.tls.clone(),
        roles,
        masks,
        map_tiles,
        is_built_in: if config.keeps(Legacy::JavaConnectors) { WAS_BUILT_IN } else { IS_BUILT_IN },
        create_pipeline: crate::tools::platform::connector::pipeline::for_console::create,
        allows_mcp_changes: keys.mcp_allow_changes,
        node: Some(Arc::new(node)),
        context: Some(context),
        services: site
            .peers
            .iter()
            .filter_map(|(name, peer, _)| {
                service(
                    name,
                    site.written.text(&format!("ottla.{name}.listener")).unwrap_or_default(),
                    &peer.url,
                )
            })
            .collect(),
        questions: site.questions.get().cloned(),
        others: others(keys.console_clusters.as_deref()),
        oidc: oidc(config)?,
    };
    if config.keeps(Legacy::ConsoleLogin) {
        log_in_as_users(&mut console, site, endpoint)?;
    }
    Ok((listener.stand_by(console), Need::Records))
}

/// Has the console call Kafka and the services with each user's password, as `ottla console` does. Older brokers cannot let a node act
/// for a user.
fn log_in_as_users(
    console: &mut ConsoleConfig,
    site: &Site<'_>,
    endpoint: Option<&Endpoint>,
) -> Result<(), String> {
    let endpoint = endpoint.ok_or("ottla.legacy=console-login needs a SASL listener with passwords")?;
    let trust: ClientProperties = trust_keys(site).collect();
    let protocol = ("security.protocol".to_owned(), endpoint.security_protocol.name().to_owned());
    console.cluster.settings = trust_keys(site).chain([protocol]).collect();
    let ServicePorts { registry, sql, connect } = &mut console.ports;
    for (service, own) in [(Service::REGISTRY, registry), (Service::SQL, sql), (Service::CONNECT, connect)] {
        if let Some(ServicePort::Own(peer)) = own {
            *own = port(service, Some(&peer.url), &trust).map_err(|error| format!("{error:#}"))?;
        }
    }
    // Queries over topics run only for a user for which the node acts.
    (console.context, console.questions) = (None, None);
    Ok(())
}

/// The node's trust store. With its key store, every user would be the node at the other server.
fn trust_keys(site: &Site<'_>) -> impl Iterator<Item = (String, String)> {
    let is_trust =
        |key: &str| key.starts_with("ssl.truststore.") || key == "ssl.endpoint.identification.algorithm";
    let trust = site.written.iter().filter(move |(key, _)| is_trust(key));
    trust.map(|(key, value)| (key.to_owned(), value.text.clone()))
}

/// A service with this listener in the configuration, which the node itself calls at `url`.
fn service(name: &'static str, listener: &str, url: &str) -> Option<NodeService> {
    let (scheme, address) = url.split_once("://")?;
    let (host, _) = listener.rsplit("://").next()?.trim().rsplit_once(':')?;
    Some(NodeService {
        name,
        host: (!["", "0.0.0.0", "[::]"].contains(&host)).then(|| host.to_owned()),
        port: address.rsplit_once(':')?.1.parse().ok()?,
        is_encrypted: scheme == "https",
    })
}

/// The worker of `ottla.console.connect`, or else the node's own.
fn worker(site: &Site<'_>) -> Result<Option<ServicePort>, String> {
    let (keys, own) = (&site.config.keys.platform, site.peer("connect"));
    let Some(address) = keys.console_connect.as_deref() else { return Ok(own.map(ServicePort::Own)) };
    let listener = keys.connect_listener.as_deref().unwrap_or_default();

    // Without a file, the setting names the usual port, which may belong to another cluster on this host.
    let origin = site.written.get("ottla.console.connect").map(|value| &value.origin);
    let is_guess = matches!(origin, Some(Origin::File { name, .. }) if name == DEFAULTS_ORIGIN);
    if let Some(own) = own.filter(|own| is_guess || names_worker(address, listener, own.host())) {
        return Ok(Some(ServicePort::Own(own)));
    }
    if let Some(broker) = site.node.monitor().broker().filter(|_| is_guess) {
        let client =
            Service::CONNECT.restricted_to(broker.cluster_id.to_string(), ServiceClient::new(address));
        return Ok(Some(ServicePort::Other(client)));
    }

    let trust: ClientProperties = trust_keys(site).collect();
    port(Service::CONNECT, Some(address).filter(|address| !address.is_empty()), &trust)
        .map_err(|error| format!("ottla.console.connect: {error:#}"))
}

/// Whether an address names the worker that has this listener, and that the node reaches at `own`.
fn names_worker(address: &str, listener: &str, own: &str) -> bool {
    let host = |address: &str| ServiceClient::new(address).host().replace("localhost:", "127.0.0.1:");
    [listener, own].iter().any(|known| host(known) == host(address))
}

/// The provider of `ottla.console.oidc.issuer`.
fn oidc(config: &ServerConfig) -> Result<Option<OidcConfig>, String> {
    let keys = config.keys.company.clone();
    let Some((issuer, client_id)) = keys.console_oidc_issuer.zip(keys.console_oidc_client_id) else {
        return Ok(None);
    };
    let trust = ottla_tls::TlsSettings {
        truststore_type: "PEM".to_owned(),
        truststore_location: keys.console_oidc_ca_file,
        ..Default::default()
    };
    let tls = issuer.starts_with("https:").then(|| trust.client()).transpose();
    Ok(Some(OidcConfig {
        tls: tls.map_err(|error| format!("ottla.console.oidc.ca.file: {error}"))?,
        issuer,
        client_id,
        client_secret: keys.console_oidc_client_secret,
        scope: keys.console_oidc_scope,
        user_claim: keys.console_oidc_user_claim,
        groups_claim: keys.groups_claim,
        console_url: keys.console_oidc_console_url,
        is_signed_by: ottla_broker::security::is_signed_by,
    }))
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
pub(in super::super) fn read_rules(
    roles: Option<&str>,
    masks: Option<&str>,
) -> Result<(Roles, Masks), String> {
    let roles = roles.unwrap_or_default().parse();
    let roles: Roles = roles.map_err(|error| format!("ottla.console.roles: {error}"))?;
    let masks = masks.unwrap_or_default().parse();
    let masks: Masks = masks.map_err(|error| format!("ottla.console.masks: {error}"))?;
    if roles == Roles::default() && !masks.is_empty() {
        let problem = "ottla.console.masks hides fields from all but administrators, and without ottla.console.roles every user is an administrator: \
                       set ottla.console.roles=operate:*;administer:NAME";
        return Err(problem.to_owned());
    }
    Ok((roles, masks))
}

/// The same for the ports of SQL, to which roles matter only with hidden fields.
pub(super) fn rules_for_sql(config: &ServerConfig) -> Result<(Roles, Masks), String> {
    let keys = &config.keys.platform;
    match keys
        .console_masks
        .as_deref()
        .filter(|masks| !masks.trim().is_empty() && !config.keeps(Legacy::ConsoleMasks))
    {
        Some(masks) => read_rules(keys.console_roles.as_deref(), Some(masks)),
        None => Ok(Default::default()),
    }
}

/// How users sign in, and the listener of their own clients, for the commands that the page shows. There is no sign-in if `is_open`
/// allows that, and Kafka's clients need no login either.
fn admission<'a>(
    config: &'a ServerConfig,
    rules: &LoginRules,
    is_open: bool,
) -> Result<(Option<&'a Endpoint>, SignIn), String> {
    let of =
        |wanted| config.listeners.broker_listeners().find(|endpoint| endpoint.security_protocol == wanted);
    let takes_all = |endpoint: &&Endpoint| {
        config.for_listener(&endpoint.listener).is_ok_and(|keys| keys.ssl.ssl_client_auth != "required")
    };
    let open = of(SecurityProtocol::Plaintext).or_else(|| of(SecurityProtocol::Ssl).filter(takes_all));
    let has_provider = config.keys.company.console_oidc_issuer.is_some();
    if is_open && !rules.is_required && open.is_some() && !has_provider {
        return Ok((open, SignIn::None));
    }
    if !rules.takes_passwords && rules.certificates.is_none() && !has_provider {
        let problem = if is_open || rules.is_required {
            "its users must sign in, and the node has no SASL listener with passwords; give the console TLS, and set \
             listener.name.console.ssl.client.auth=required"
        } else {
            "other machines can connect to this address, and the node has no SASL listener for users to sign in; set \
             ottla.console.listener=127.0.0.1:8080, or allow access without sign-in by ottla.console.allow.everyone=true"
        };
        return Err(problem.to_owned());
    }
    let enabled = &config.keys.sasl.sasl_enabled_mechanisms;
    let mechanisms = MECHANISMS.iter().filter(|name| enabled.iter().any(|enabled| enabled == *name));
    let endpoint = of(SecurityProtocol::SaslPlaintext).or_else(|| of(SecurityProtocol::SaslSsl));
    Ok((endpoint, SignIn::Sasl(mechanisms.map(|name| (*name).to_owned()).collect())))
}

#[cfg(test)]
mod tests {
    use ottla_config::{Origin, Written};

    use super::*;

    fn choose(listeners: &str, is_open: bool) -> Result<(u16, SignIn), String> {
        choose_by(listeners, is_open, false)
    }

    fn choose_by(listeners: &str, is_open: bool, is_required: bool) -> Result<(u16, SignIn), String> {
        let mut written = Written::default();
        for (key, value) in [
            ("process.roles", "broker,controller"),
            ("node.id", "1"),
            ("controller.listener.names", "CONTROLLER"),
            ("controller.quorum.bootstrap.servers", "localhost:5"),
            (
                "listener.security.protocol.map",
                "CONTROLLER:PLAINTEXT,OPEN:PLAINTEXT,USERS:SASL_PLAINTEXT,KEYS:SSL",
            ),
            ("ssl.client.auth", "required"),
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
        let rules =
            LoginRules { is_required, takes_passwords: listeners.contains("USERS"), ..LoginRules::default() };
        let (endpoint, sign_in) = admission(&config, &rules, is_open)?;
        Ok((endpoint.map_or(0, |endpoint| endpoint.port), sign_in))
    }

    #[test]
    fn required_login_leaves_no_console_open() {
        let (_, sign_in) = choose_by("OPEN://localhost:1,USERS://localhost:2", true, true).unwrap();
        assert_ne!(sign_in, SignIn::None);
        assert!(
            choose_by("OPEN://localhost:1", true, true).unwrap_err().starts_with("its users must sign in")
        );
    }

    #[test]
    fn listener_that_requires_certificates_opens_no_console() {
        assert!(choose("KEYS://localhost:1", true).is_err());
    }

    #[test]
    fn service_on_all_interfaces_names_no_host() {
        let of = |listener, url| service("mqtt", listener, url).map(|it| (it.host, it.port, it.is_encrypted));
        assert_eq!(of("mqtts://0.0.0.0:0", "https://127.0.0.1:4711"), Some((None, 4711, true)));
        assert_eq!(of("[::1]:1883", "http://[::1]:1883"), Some((Some("[::1]".to_owned()), 1883, false)));
    }

    #[test]
    fn addresses_of_the_own_worker() {
        let names = |address| names_worker(address, "https://0.0.0.0:8083", "127.0.0.1:8083");
        assert!(names("localhost:8083") && names("http://127.0.0.1:8083/") && names("0.0.0.0:8083"));
        assert!(!names("127.0.0.1:8183") && !names("worker:8083") && !names(""));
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
        assert!(refusal.starts_with("ottla.console.masks: 'email' is not a valid mask"), "{refusal}");
    }

    #[test]
    fn console_for_other_machines_needs_sign_in() {
        let refusal = choose("OPEN://localhost:1", false).unwrap_err();
        assert!(refusal.contains("ottla.console.allow.everyone=true"), "{refusal}");
    }
}
