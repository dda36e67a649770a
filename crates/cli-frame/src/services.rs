//! How tools reach the schema registry, the SQL server and Connect: with the login and the stores in the file of a Kafka client.

mod discovery;

use std::convert::Infallible;
use std::io::{self, ErrorKind};
use std::sync::Arc;

use anyhow::ensure;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_client::{Address, ClientConfig};
use ottla_http::{ClientTls as _, ResourceUrl};
use ottla_sasl::ALLOWED_URLS;
use ottla_service::{KafkaLogin, ServiceClient};
use ottla_tls::{TlsSettings, rustls};

pub use self::discovery::services_of;
use super::admin::put_servers;
use super::arguments::Arguments;
use super::connection::{BOOTSTRAP_SERVER, COMMAND_CONFIG};
use super::option_spec::OptionSpec;
use super::properties::ClientProperties;
use super::tool::Stop;

const SERVERS: &str = "bootstrap.servers";

const LOOPBACK: &str = "127.0.0.1";

/// The prefix of Confluent's keys for the stores of a registry.
const REGISTRY_PREFIX: &str = "schema.registry.";

/// Confluent's keys for the login at a registry.
const USER_INFO: [&str; 2] = ["basic.auth.user.info", "schema.registry.basic.auth.user.info"];
const BEARER_TOKEN: &str = "bearer.auth.token";

/// A service beside Kafka that tools call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Service {
    /// Its name in `ottla.NAME.listener`.
    name: &'static str,
    title: &'static str,
    /// The key of its address in a file of client properties.
    key: &'static str,
    /// Its usual port.
    pub(crate) port: u16,
    /// The path at which it reports the id of its Kafka cluster, and the JSON pointer to that id.
    identity: (&'static str, &'static str),
}

impl Service {
    /// With `true`, a file's addresses of Connect and SQL are only the first to try, and any node of the cluster will do.
    pub const DISCOVERY_KEY: &str = "ottla.service.discovery";

    pub const REGISTRY: Self = Self {
        name: "registry",
        title: "schema registry",
        key: "schema.registry.url",
        port: 8081,
        identity: ("/v1/metadata/id", "/scope/clusters/kafka-cluster"),
    };
    pub const SQL: Self = Self {
        name: "sql",
        title: "SQL server",
        key: "ottla.sql.url",
        port: 8088,
        identity: ("/info", "/KsqlServerInfo/kafkaClusterId"),
    };
    pub const CONNECT: Self = Self {
        name: "connect",
        title: "Connect worker",
        key: "ottla.connect.url",
        port: 8083,
        identity: ("/", "/kafka_cluster_id"),
    };

    pub const CONSOLE: Self = Self {
        name: "console",
        title: "console",
        key: "ottla.console.url",
        port: 8080,
        identity: ("/api/cluster", "/id"),
    };

    /// Its name in `ottla.NAME.listener`.
    pub const fn name(self) -> &'static str {
        self.name
    }

    /// The key of its address in a file of client properties.
    pub const fn key(self) -> &'static str {
        self.key
    }

    /// The address that the properties name.
    pub fn named_in(self, properties: &ClientProperties) -> Option<&str> {
        filled(properties, self.key)
    }

    /// A client with the login and the stores of these properties. Its address is the given one, else that of the properties, else
    /// that of the service of their cluster. If they name no cluster, it is the usual port of this machine.
    pub fn client(self, given: Option<&str>, properties: &ClientProperties) -> anyhow::Result<ServiceClient> {
        if let Some(address) = given.or_else(|| self.named_in(properties)) {
            return self.client_at(address, properties);
        }

        let config = config_of(properties)?;
        let beside = config.bootstrap.addresses().first().filter(|_| properties.contains_key(SERVERS));
        let host = beside.map_or(LOOPBACK, |server| &server.host);
        let usual = self.client_at(&url_of(config.security.has_tls(), host, self.port), properties)?;
        Ok(if beside.is_some() { self.with_discovery(usual, properties, config) } else { usual })
    }

    fn client_at(self, address: &str, properties: &ClientProperties) -> anyhow::Result<ServiceClient> {
        let config = config_of(properties)?;
        let mut client = ServiceClient::new(address);
        // The error leaves the address out, since it may have a password.
        ensure!(
            client.url().split(',').all(|url| matches!(url.parse(), Ok(ResourceUrl::Http { .. }))),
            "the address of the {} is invalid: use http://HOST:PORT or https://HOST:PORT, without a user or a password",
            self.title
        );
        // A registry of another vendor has its own login and stores, beside those for Kafka.
        let is_registry = self == Self::REGISTRY;
        if client.is_encrypted() {
            let has_stores =
                is_registry && properties.keys().any(|key| key.starts_with("schema.registry.ssl."));
            client = client.with_tls(if has_stores {
                stores(properties, REGISTRY_PREFIX)
            } else {
                tls_of(properties)
            }?);
        }
        client = client.with_login(&config.security);
        Ok(match registry_login(properties).filter(|_| is_registry) {
            Some(header) => client.with_authorization(header),
            None => client,
        })
    }

    /// Cause and remedy, if the service is there but cannot be used: because of TLS, or since it is not that of the cluster.
    pub fn mismatch(self, client: &ServiceClient, error: &io::Error) -> Option<String> {
        let (Self { title, key, .. }, url, host) = (self, client.url(), client.host());
        let text = error.to_string();
        let problem = if error.get_ref().is_some_and(|cause| cause.is::<discovery::Unconfirmed>()) {
            text
        } else if !client.is_encrypted() {
            // A server with TLS sends an alert, or only closes the connection.
            let is_cut = matches!(
                error.kind(),
                ErrorKind::InvalidData
                    | ErrorKind::UnexpectedEof
                    | ErrorKind::ConnectionReset
                    | ErrorKind::BrokenPipe
            );
            is_cut.then(|| {
                format!("{text}; if its port uses TLS, use https://{host}, and set the truststore in the --command-config file")
            })?
        } else if speaks_no_tls(error) {
            format!(
                "the port does not use TLS; use http://{host}, on the command line or as {key} in the --command-config file"
            )
        } else if text.contains("not valid for name") {
            format!("{text}; connect with a host name that its certificate lists")
        } else if text.contains("is not trusted") || text.contains("BadSignature") {
            // The signature is bad if the store has another authority with the same name.
            "its certificate is not trusted; set ssl.truststore.location in the --command-config file to a truststore \
             with its certificate authority"
                .to_owned()
        } else if text.contains("CertificateRequired") {
            "it requires a client certificate; set ssl.keystore.location in the --command-config file"
                .to_owned()
        } else if text.contains("invalid peer certificate") {
            format!("{text}; the server needs another certificate")
        } else {
            return None;
        };
        Some(format!("cannot call the {title} at {url}: {problem}"))
    }

    /// Cause and remedy, if the status says that the login or a right is missing.
    pub fn denial(self, client: &ServiceClient, status: u16, message: &str) -> Option<String> {
        let remedy = match status {
            401 if client.withholds_login() => {
                "no credentials were sent, because this address does not use TLS: use https://"
            }
            401 if client.has_login() => "check the credentials in the --command-config file",
            403 if client.has_login() => "an administrator can grant permissions with ottla acls --add",
            401 | 403 => "pass a file with Kafka client credentials: --command-config FILE",
            _ => return None,
        };
        let message = message.trim().trim_end_matches('.');
        Some(format!("the {} at {} refuses: {message}; {remedy}", self.title, client.url()))
    }
}

impl Arguments {
    /// The properties for [`Service::client`]. Without `--bootstrap-server` and `--command-config` they name no cluster.
    pub fn service_properties(&self) -> Result<ClientProperties, Stop> {
        match self.has(&COMMAND_CONFIG) || self.has(&BOOTSTRAP_SERVER) {
            true => self.client_properties(),
            false => Ok(ClientProperties::new()),
        }
    }

    /// A client of the service that this option or the file of `--command-config` names, or else of that of the cluster.
    pub fn service(&self, service: Service, option: &OptionSpec) -> Result<ServiceClient, Stop> {
        self.service_with(service, option, &self.service_properties()?)
    }

    /// The same for a tool that has connected to the cluster of these properties.
    pub fn service_with(
        &self,
        service: Service,
        option: &OptionSpec,
        properties: &ClientProperties,
    ) -> Result<ServiceClient, Stop> {
        let given = self.value(option)?;
        let mut client = service.client(given, properties)?;

        // The file may be that of another cluster than `--bootstrap-server` names. Only a registry can serve several clusters.
        let is_of_file = given.is_none() && service.named_in(properties).is_some();
        let is_guess = self.has(&BOOTSTRAP_SERVER)
            || self.profile().is_some()
            || filled(properties, Service::DISCOVERY_KEY) == Some("true");
        if is_of_file && is_guess && service != Service::REGISTRY {
            client = service.with_discovery(client, properties, config_of(properties)?);
        }
        if let Some(id) = filled(properties, crate::profiles::CLUSTER_ID)
            .filter(|_| given.is_some() && service != Service::REGISTRY)
        {
            client = service.restricted_to(id.to_owned(), client);
        }
        Ok(client.with_team(self.value(&crate::TEAM)?))
    }
}

fn url_of(is_encrypted: bool, host: &str, port: u16) -> String {
    format!("{}://{}", if is_encrypted { "https" } else { "http" }, Address::new(host, port))
}

/// The trust store and key store of a client's properties, also if its protocol has no TLS.
pub fn tls_of(properties: &ClientProperties) -> anyhow::Result<Arc<rustls::ClientConfig>> {
    config_of(properties)?.security.client_tls().map_or_else(|| stores(properties, ""), Ok)
}

/// Completes the settings of a formatter or reader by the login and the stores of its client, if that has any. The client's registry
/// is not added to a formatter's settings, where it would turn on decoding: it only counts for [`Service::client`].
pub fn inherit_login(mut settings: ClientProperties, client: &ClientProperties) -> ClientProperties {
    let is_secured =
        filled(client, "security.protocol").is_some_and(|name| !name.eq_ignore_ascii_case("PLAINTEXT"));
    let has_schema =
        settings.keys().any(|key| key.starts_with("key.schema") || key.starts_with("value.schema"));
    let has_registry_login = registry_login(&settings).or_else(|| registry_login(client)).is_some();
    let is_inherited = |key: &str| match key {
        _ if key == Service::REGISTRY.key => has_schema,
        // A login for the registry of this machine must not go to the host of a broker.
        SERVERS => is_secured || !has_registry_login,
        BEARER_TOKEN | ALLOWED_URLS => true,
        _ if key.starts_with(REGISTRY_PREFIX)
            || key.starts_with("config.providers")
            || USER_INFO.contains(&key) =>
        {
            true
        }
        _ => is_secured && KafkaLogin::is_connection_key(key),
    };
    for (key, value) in client.iter().filter(|(key, _)| is_inherited(key)) {
        settings.entry(key.clone()).or_insert_with(|| value.clone());
    }
    settings
}

fn config_of(properties: &ClientProperties) -> anyhow::Result<ClientConfig> {
    let is_needed = |key: &str| {
        KafkaLogin::is_connection_key(key) || key == ALLOWED_URLS || key.starts_with("config.providers")
    };
    let mut properties = properties.clone();
    properties.retain(|key, _| is_needed(key));
    put_servers(&mut properties, None);
    Ok(ClientConfig::admin(&properties)?)
}

fn stores(properties: &ClientProperties, prefix: &str) -> anyhow::Result<Arc<rustls::ClientConfig>> {
    let value = |key: &str| properties.get(&format!("{prefix}{key}")).map(|value| value.trim().to_owned());
    let Ok(settings) = TlsSettings::from_keys(|key| Ok::<_, Infallible>(value(key)));
    Ok(settings.client()?)
}

/// The header `Authorization` by Confluent's keys.
fn registry_login(properties: &ClientProperties) -> Option<String> {
    let user_info = USER_INFO.iter().find_map(|key| filled(properties, key));
    let basic = user_info.map(|login| format!("Basic {}", BASE64_STANDARD.encode(login)));
    basic.or_else(|| Some(format!("Bearer {}", filled(properties, BEARER_TOKEN)?)))
}

fn filled<'a>(properties: &'a ClientProperties, key: &str) -> Option<&'a str> {
    properties.get(key).map(|value| value.trim()).filter(|value| !value.is_empty())
}

fn speaks_no_tls(error: &io::Error) -> bool {
    error.to_string().contains("speaks no TLS")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse_pairs;

    /// `ann:secret`
    const BASIC: &str = "Basic YW5uOnNlY3JldA==";

    /// The file of the user ann, with further lines.
    fn file(protocol: &str, lines: &[&str]) -> ClientProperties {
        let authority = rcgen::generate_simple_self_signed(["kafka".to_owned()]).unwrap();
        let mut properties = parse_pairs([
            "bootstrap.servers=kafka:9092,other:9092",
            &format!("security.protocol={protocol}"),
            "sasl.mechanism=SCRAM-SHA-512",
            "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=\"ann\" password=\"secret\";",
            "ssl.truststore.type=PEM",
            &format!("ssl.truststore.certificates={}", authority.cert.pem()),
        ]);
        properties.extend(parse_pairs(lines.iter().copied()));
        properties
    }

    async fn login(service: Service, address: &str, properties: &ClientProperties) -> Option<String> {
        service.client(Some(address), properties).unwrap().authorization().await.unwrap()
    }

    #[test]
    fn address_comes_from_option_then_key_then_first_server() {
        let url = |given, properties| Service::SQL.client(given, &properties).unwrap().url().to_owned();
        let named = || file("SASL_SSL", &["ottla.sql.url=https://sql:1"]);
        assert_eq!(url(Some("line:2"), named()), "http://line:2");
        assert_eq!(url(None, named()), "https://sql:1");
        assert_eq!(url(None, file("SASL_SSL", &[])), "https://kafka:8088");
        assert_eq!(url(None, file("SASL_PLAINTEXT", &["bootstrap.servers=[::1]:9092"])), "http://[::1]:8088");
        assert_eq!(url(None, ClientProperties::new()), "http://127.0.0.1:8088");
    }

    #[tokio::test]
    async fn password_of_a_file_with_tls_is_never_sent_in_clear() {
        for (protocol, address, is_sent) in [
            ("SASL_SSL", "https://kafka:8081", true),
            ("SASL_SSL", "http://localhost:8081", true),
            ("SASL_SSL", "http://kafka:8081", false),
            ("SASL_SSL", "https://kafka:8081,http://other:8081", false),
            ("SASL_PLAINTEXT", "http://kafka:8081", true),
            ("PLAINTEXT", "https://kafka:8081", false),
        ] {
            let sent = login(Service::REGISTRY, address, &file(protocol, &[])).await;
            assert_eq!(sent.as_deref(), is_sent.then_some(BASIC), "{protocol} {address}");
        }
    }

    #[tokio::test]
    async fn token_is_sent_as_bearer() {
        let jaas = "sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
                    unsecuredLoginStringClaim_sub=\"ann\";";
        let properties = file("SASL_SSL", &["sasl.mechanism=OAUTHBEARER", jaas]);
        assert!(login(Service::SQL, "https://kafka", &properties).await.unwrap().starts_with("Bearer eyJ"));
    }

    #[tokio::test]
    async fn registry_with_its_own_login_does_not_get_that_of_kafka() {
        let properties = file("SASL_SSL", &["basic.auth.user.info=key:pw"]);
        assert_eq!(login(Service::REGISTRY, "https://a", &properties).await.unwrap(), "Basic a2V5OnB3");
        assert_eq!(login(Service::REGISTRY, "http://a", &properties).await, None);
        assert_eq!(login(Service::CONNECT, "https://a", &properties).await.unwrap(), BASIC);
    }

    #[test]
    fn remedy_fits_the_login() {
        let remedy = |address, properties: &ClientProperties, status| {
            let client = Service::SQL.client(Some(address), properties).unwrap();
            Service::SQL.denial(&client, status, "no").unwrap_or_default()
        };
        let (secured, none) = (file("SASL_SSL", &[]), ClientProperties::new());
        assert!(remedy("a:1", &none, 401).ends_with("--command-config FILE"));
        assert!(remedy("a:1", &secured, 401).ends_with("this address does not use TLS: use https://"));
        assert!(remedy("https://a:1", &secured, 401).contains("check the credentials"));
        assert!(remedy("https://a:1", &secured, 403).ends_with("ottla acls --add"));
        assert_eq!(remedy("https://a:1", &secured, 400), "");
    }

    #[test]
    fn remedy_fits_the_failure_of_tls() {
        let remedy = |address, kind, text: &str| {
            Service::SQL.mismatch(&ServiceClient::new(address), &io::Error::new(kind, text))
        };
        for (address, text, expected) in [
            ("a:1", "the response is not valid HTTP", "use https://a:1"),
            ("https://a:1", "the port speaks no TLS", "use http://a:1"),
            ("https://a:1", "invalid peer certificate: BadSignature", "ssl.truststore.location"),
        ] {
            assert!(remedy(address, ErrorKind::InvalidData, text).unwrap().contains(expected), "{text}");
        }
        assert_eq!(remedy("a:1", ErrorKind::ConnectionRefused, "refused"), None);
    }

    #[test]
    fn formatter_inherits_the_login_but_decodes_nothing_by_itself() {
        let client = file("SASL_SSL", &["schema.registry.url=https://a"]);
        let formatter = inherit_login(parse_pairs(["print.key=true"]), &client);
        assert!(
            formatter.contains_key("sasl.jaas.config") && Service::REGISTRY.named_in(&formatter).is_none()
        );
        let reader = inherit_login(parse_pairs(["value.schema.id=1"]), &client);
        assert_eq!(Service::REGISTRY.named_in(&reader), Some("https://a"));
    }
}
