//! Which logins the port of a service takes, and whether it admits callers without one.

use std::net::SocketAddr;

use ottla_broker_server::BoundListener;
use ottla_config::{Endpoint, SecurityProtocol, ServerConfig};
use ottla_service::LoginRules;

use super::stores::Port;

/// When a port admits callers without a login, as `User:ANONYMOUS`. With `ottla.http.login=required` none does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Admission {
    /// If the node's first listener has neither TLS nor SASL, or if no listener asks Kafka's clients who they are.
    FirstListener,
    /// If no listener has SASL. The port stays closed if it would give other machines more than Kafka's listeners do.
    AllListeners,
    /// The service decides: senders of webhooks sign, and users of the console sign in.
    Own,
}

impl Admission {
    /// Whether the node's `ssl.client.auth` counts for the port. As in Kafka, it does not where callers log in by a password.
    pub(super) fn inherits_client_auth(self, config: &ServerConfig) -> bool {
        self != Self::Own && !has_sasl(config)
    }

    /// The rules of the port with this name and address.
    pub(super) fn rules(
        self,
        config: &ServerConfig,
        listeners: &[BoundListener],
        name: &str,
        address: SocketAddr,
        port: &Port<'_>,
    ) -> Result<LoginRules, String> {
        let mechanisms: Vec<String> =
            (config.listeners.broker_listeners().filter(|endpoint| endpoint.security_protocol.uses_sasl()))
                .filter_map(|endpoint| config.for_listener(&endpoint.listener).ok())
                .flat_map(|keys| keys.sasl.sasl_enabled_mechanisms)
                .collect();
        let has_certificates = config
            .listeners
            .broker_listeners()
            .any(|endpoint| client_auth(config, endpoint).is_some_and(|value| value != "none"));
        let mut rules = LoginRules {
            is_required: config.keys.platform.http_login == "required",
            takes_passwords: mechanisms.iter().any(|name| name == "PLAIN" || name.starts_with("SCRAM-"))
                || has_sasl(config)
                    && !config.keys.company.ldap_urls.is_empty()
                    && config.keys.company.ldap_passwords,
            takes_tokens: mechanisms.iter().any(|name| name == "OAUTHBEARER"),
            // Where Kafka's clients need a password beside their certificate, callers do, too.
            certificates: port.certificates.clone().filter(|_| has_certificates || !has_sasl(config)),
        };
        let is_local = address.ip().is_loopback();
        let is_open = !has_sasl(config) && (is_local || admits_anonymous_clients(config, listeners));
        rules.is_required |= match self {
            Self::Own => return Ok(rules),
            Self::FirstListener => {
                let first = config.listeners.broker_listeners().next().map(|first| first.security_protocol);
                first != Some(SecurityProtocol::Plaintext) && (!is_open || has_certificates)
            }
            Self::AllListeners if !is_open && !has_sasl(config) && rules.certificates.is_none() => {
                return Err(format!(
                    "other machines can connect to this address, and the node has no SASL listener for callers to log in; set \
                     ottla.{name}.listener=127.0.0.1:{}, or use TLS with listener.name.{name}.ssl.client.auth=required",
                    address.port()
                ));
            }
            Self::AllListeners => !is_open,
        };
        if !rules.is_required
            && !is_local
            && !port.needs_certificate
            && (self == Self::FirstListener || has_certificates)
        {
            tracing::warn!(
                "other machines can call ottla.{name}.listener without a login, with the permissions of User:ANONYMOUS; \
                 set ottla.http.login=required to prevent this"
            );
        }
        Ok(rules)
    }
}

fn has_sasl(config: &ServerConfig) -> bool {
    config.listeners.broker_listeners().any(|endpoint| endpoint.security_protocol.uses_sasl())
}

/// `ssl.client.auth` of a listener with TLS alone.
fn client_auth(config: &ServerConfig, endpoint: &Endpoint) -> Option<String> {
    let keys = config
        .for_listener(&endpoint.listener)
        .ok()
        .filter(|_| endpoint.security_protocol == SecurityProtocol::Ssl)?;
    Some(keys.ssl.ssl_client_auth)
}

/// Whether clients on other machines reach Kafka without a login. Beside a listener that requires certificates, the inter-broker
/// listener is for nodes alone.
fn admits_anonymous_clients(config: &ServerConfig, listeners: &[BoundListener]) -> bool {
    let requires_certificates =
        |endpoint| client_auth(config, endpoint).is_some_and(|value| value == "required");
    let has_certificates = config.listeners.broker_listeners().any(requires_certificates);
    config.listeners.broker_listeners().any(|endpoint| {
        let is_internal = has_certificates && endpoint.listener == config.listeners.inter_broker_listener;
        let name = endpoint.listener.to_string();
        let is_reached =
            listeners.iter().any(|bound| bound.name == name && !bound.address.ip().is_loopback());
        !endpoint.security_protocol.uses_sasl()
            && !requires_certificates(endpoint)
            && is_reached
            && !is_internal
    })
}

#[cfg(test)]
mod tests {
    use super::Admission::{AllListeners, FirstListener};
    use super::*;

    const LOCAL: [u8; 4] = [127, 0, 0, 1];
    const ALL: [u8; 4] = [0, 0, 0, 0];
    const CERTIFICATES: &str = "ssl.client.auth=required";

    /// The rules on a node whose listeners have these protocols. The first one is for brokers. The addresses are Kafka's and the port's.
    fn rules(
        admission: Admission,
        protocols: &[&str],
        more: &str,
        [kafka, own]: [[u8; 4]; 2],
        port: &Port<'_>,
    ) -> Option<LoginRules> {
        let each =
            |entry: &dyn Fn(usize) -> String| (0..protocols.len()).map(entry).collect::<Vec<_>>().join(",");
        let listeners = each(&|index| format!("L{index}://a.example:1{index}"));
        let map = each(&|index| format!("L{index}:{}", protocols[index]));
        let file = format!(
            "process.roles=broker\nnode.id=1\ncontroller.listener.names=CONTROLLER\nlisteners={listeners}\n\
             inter.broker.listener.name=L0\nlistener.security.protocol.map={map},CONTROLLER:PLAINTEXT\n\
             controller.quorum.bootstrap.servers=localhost:9\nlog.dirs=/data\n{more}\n"
        );
        let config = ServerConfig::from_properties("server.properties", file.as_bytes()).unwrap();
        let bound =
            ["L0", "L1"].map(|name| BoundListener { name: name.to_owned(), address: (kafka, 1).into() });
        admission.rules(&config, &bound, "rest", (own, 8082).into(), port).ok()
    }

    fn is_required(
        admission: Admission,
        protocols: &[&str],
        more: &str,
        addresses: [[u8; 4]; 2],
    ) -> Option<bool> {
        rules(admission, protocols, more, addresses, &Port::default()).map(|rules| rules.is_required)
    }

    #[test]
    fn proxy_asks_for_logins_as_kafka_does() {
        assert_eq!(is_required(AllListeners, &["SASL_PLAINTEXT"], "", [ALL, LOCAL]), Some(true));
        assert_eq!(is_required(AllListeners, &["PLAINTEXT"], "", [LOCAL, LOCAL]), Some(false));
        assert_eq!(is_required(AllListeners, &["PLAINTEXT"], "", [ALL, ALL]), Some(false));
        assert_eq!(is_required(AllListeners, &["PLAINTEXT"], "", [LOCAL, ALL]), None);
        assert_eq!(is_required(AllListeners, &["PLAINTEXT", "SSL"], CERTIFICATES, [ALL, ALL]), None);
    }

    #[test]
    fn registry_stays_open_behind_a_first_plaintext_listener() {
        let is_required =
            |protocols: &[&str], more| is_required(FirstListener, protocols, more, [ALL, LOCAL]);
        assert_eq!(is_required(&["PLAINTEXT", "SASL_SSL"], ""), Some(false));
        assert_eq!(is_required(&["PLAINTEXT", "SASL_SSL"], "ottla.http.login=required"), Some(true));
        assert_eq!(is_required(&["SASL_SSL", "PLAINTEXT"], ""), Some(true));
        assert_eq!(is_required(&["SSL"], ""), Some(false));
        assert_eq!(is_required(&["SSL"], CERTIFICATES), Some(true));
    }

    #[test]
    fn certificate_is_a_login_only_where_it_is_one_for_kafka() {
        let port = Port { certificates: "DEFAULT".parse().ok(), needs_certificate: true, ..Port::default() };
        let is_login = |protocols: &[&str]| {
            rules(AllListeners, protocols, CERTIFICATES, [ALL, ALL], &port).unwrap().certificates.is_some()
        };
        assert_eq!([&["SSL"][..], &["SASL_SSL", "SSL"], &["SASL_SSL"]].map(is_login), [true, true, false]);
    }
}
