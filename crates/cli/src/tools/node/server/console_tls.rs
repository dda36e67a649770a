//! TLS settings of the console, for its page and for its connection to the node, and of the listeners for webhooks, REST and MQTT.

use std::convert::Infallible;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_config::{ServerConfig, Written};
use ottla_gateway::server::rest::PeerTls;
use ottla_tls::{ClientAuth, TlsSettings, rustls};

/// The prefixes of Kafka's keys for a single listener; the console counts as one named `console`.
const CONSOLE_PREFIX: &str = "listener.name.console.";
const WEBHOOK_PREFIX: &str = "listener.name.webhook.";
const REST_PREFIX: &str = "listener.name.rest.";
const MQTT_PREFIX: &str = "listener.name.mqtt.";

/// Keys for the trust store.
const TRUST: [&str; 5] = [
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
    "ssl.truststore.certificates",
    "ssl.endpoint.identification.algorithm",
];

const CLIENT_AUTH: &str = "ssl.client.auth";

/// The prefixes of an address with TLS and of one without.
const HTTP: [&str; 2] = ["https://", "http://"];
const MQTT: [&str; 2] = ["mqtts://", "mqtt://"];

/// Key stores and trust stores in the node's configuration.
pub(super) struct Stores {
    /// For the console's page.
    page: PortKeys,
    /// For webhooks.
    webhooks: PortKeys,
    /// For the REST proxy.
    rest: PortKeys,
    /// For MQTT.
    mqtt: PortKeys,
    /// For the node.
    node: TlsSettings,
    /// Whether the node's own `ssl.client.auth` is `required`.
    node_needs_certificates: bool,
    trust: Vec<(String, String)>,
}

/// The keys about TLS for one port.
struct PortKeys {
    prefix: &'static str,
    settings: TlsSettings,
    /// Its own `ssl.client.auth`.
    client_auth: Option<String>,
}

/// Where a port listens, and how it is encrypted.
pub(super) struct Port<'a> {
    /// `HOST:PORT`.
    pub(super) host: &'a str,
    pub(super) tls: Option<Arc<rustls::ServerConfig>>,
    /// Whether only callers with a trusted certificate can connect.
    pub(super) needs_certificate: bool,
}

impl Stores {
    pub(super) fn new(written: &Written) -> Self {
        let text = |key: &str| written.text(key).map(str::to_owned);
        let of = |value: &dyn Fn(&str) -> Option<String>| {
            let Ok(settings) = TlsSettings::from_keys(|key| Ok::<_, Infallible>(value(key)));
            settings
        };
        let trust = TRUST.iter().filter_map(|key| Some(((*key).to_owned(), text(key)?)));
        let with_prefix = |prefix: &'static str| PortKeys {
            prefix,
            settings: of(&|key| text(&format!("{prefix}{key}")).or_else(|| text(key))),
            client_auth: text(&format!("{prefix}{CLIENT_AUTH}")),
        };
        Self {
            page: with_prefix(CONSOLE_PREFIX),
            webhooks: with_prefix(WEBHOOK_PREFIX),
            rest: with_prefix(REST_PREFIX),
            mqtt: with_prefix(MQTT_PREFIX),
            node: of(&text),
            node_needs_certificates: text(CLIENT_AUTH).is_some_and(|value| value.trim() == "required"),
            trust: trust.collect(),
        }
    }

    /// The address of the page, and its certificate if it is `https://HOST:PORT`.
    pub(super) fn page<'a>(
        &self,
        address: &'a str,
    ) -> Result<(&'a str, Option<Arc<rustls::ServerConfig>>), String> {
        self.page.port(address, HTTP, ClientAuth::None).map(|port| (port.host, port.tls))
    }

    /// The port for webhooks. Their senders sign, so the node's `ssl.client.auth` does not count.
    pub(super) fn webhooks<'a>(&self, address: &'a str) -> Result<Port<'a>, String> {
        self.webhooks.port(address, HTTP, ClientAuth::None)
    }

    /// The port of the REST proxy.
    pub(super) fn rest<'a>(&self, address: &'a str, config: &ServerConfig) -> Result<Port<'a>, String> {
        self.rest.port(address, HTTP, self.client_auth_of_callers(config))
    }

    /// The port for MQTT, with TLS if the address is `mqtts://HOST:PORT`.
    pub(super) fn mqtt<'a>(&self, address: &'a str, config: &ServerConfig) -> Result<Port<'a>, String> {
        self.mqtt.port(address, MQTT, self.client_auth_of_callers(config))
    }

    /// As in Kafka, the node's `ssl.client.auth` does not count where callers log in by a password.
    fn client_auth_of_callers(&self, config: &ServerConfig) -> ClientAuth {
        let has_logins =
            config.listeners.broker_listeners().any(|endpoint| endpoint.security_protocol.uses_sasl());
        if self.node_needs_certificates && !has_logins { ClientAuth::Required } else { ClientAuth::None }
    }

    /// Reads the certificates for connections to the REST proxies of other nodes.
    pub(super) fn rest_peers(&self) -> PeerTls {
        let settings = self.rest.settings.clone();
        Box::new(move || settings.peer_client().map_err(|error| error.to_string()))
    }

    /// The trust store of the console's clients: the configured one, or else the node's own certificate.
    pub(super) fn trust(&self) -> Vec<(String, String)> {
        let mut trust = self.trust.clone();
        if !trust.iter().any(|(key, _)| key.starts_with("ssl.truststore."))
            && let Ok(Some(pair)) = self.node.key_pair()
        {
            let pem = |certificate: &rustls::pki_types::CertificateDer<'_>| {
                let text = STANDARD.encode(certificate);
                format!("-----BEGIN CERTIFICATE-----\n{text}\n-----END CERTIFICATE-----\n")
            };
            trust.push(("ssl.truststore.type".to_owned(), "PEM".to_owned()));
            trust.push(("ssl.truststore.certificates".to_owned(), pair.chain.iter().map(pem).collect()));
        }
        trust
    }
}

impl PortKeys {
    /// The port at an address. With TLS, `inherited` applies unless the port has its own `ssl.client.auth`.
    fn port<'a>(
        &self,
        address: &'a str,
        [encrypted, plain]: [&str; 2],
        inherited: ClientAuth,
    ) -> Result<Port<'a>, String> {
        let prefix = self.prefix;
        let own = match self.client_auth.as_deref().map(str::trim) {
            None => None,
            Some("none") => Some(ClientAuth::None),
            Some("requested") => Some(ClientAuth::Requested),
            Some("required") => Some(ClientAuth::Required),
            Some(other) => {
                return Err(format!(
                    "{prefix}{CLIENT_AUTH} is {other}; required, requested or none would be right"
                ));
            }
        };
        let Some(host) = address.strip_prefix(encrypted) else {
            if own == Some(ClientAuth::Required) {
                return Err(format!(
                    "{prefix}{CLIENT_AUTH}=required needs an address that begins with {encrypted}"
                ));
            }
            return Ok(Port {
                host: address.strip_prefix(plain).unwrap_or(address),
                tls: None,
                needs_certificate: false,
            });
        };
        let client_auth = own.unwrap_or(inherited);
        let tls = self.settings.server(client_auth).map_err(|error| error.to_string())?;
        Ok(Port { host, tls: Some(tls), needs_certificate: client_auth == ClientAuth::Required })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn https_address_enables_tls() {
        let stores = Stores::new(&Written::default());
        assert!(matches!(stores.page("localhost:8080"), Ok(("localhost:8080", None))));
        assert!(matches!(stores.page("http://localhost:8080"), Ok(("localhost:8080", None))));
        let refusal = stores.page("https://localhost:8443").unwrap_err();
        assert!(refusal.contains("ssl.keystore.location"), "{refusal}");
    }

    #[test]
    fn client_auth_is_never_ignored() {
        let refusal = |value: &str| {
            let file = format!("listener.name.webhook.ssl.client.auth={value}");
            let stores = Stores::new(&Written::from_file("server.properties", file.as_bytes()).unwrap());
            stores.webhooks("localhost:8084").err().unwrap_or_default()
        };
        assert!(refusal("required").ends_with("needs an address that begins with https://"));
        assert!(refusal("true").ends_with("required, requested or none would be right"));
        assert_eq!(refusal("none"), "");
    }
}
