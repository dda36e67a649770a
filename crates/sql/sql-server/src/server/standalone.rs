//! A server in a process of its own: ksqlDB's keys for its port, for Kafka and for the schema registry.

use std::collections::BTreeMap;
use std::convert::Infallible;

use ottla_client::schema_registry::SchemaRegistry;
use ottla_registry::{AccessError, registry_of};
use ottla_service::{KafkaLogin, ServiceContext};
use ottla_sql::models::Callers;
use ottla_tls::{ClientAuth, TlsSettings};

use super::SqlServer;
use super::config::{ServerConfig, ServerConfigError};
use super::connectors::ConnectAddress;

const STREAMS: &str = "ksql.streams.";
const REGISTRY: &str = "ksql.schema.registry.";

/// Whether callers need a certificate: the key, and its former name.
const CLIENT_AUTH: [&str; 2] = ["ssl.client.authentication", "ssl.client.auth"];

/// The keys by which ksqlDB asks its callers for a login. To ignore one would open a port that its operator takes for closed.
const LOGIN_KEYS: [&str; 5] = [
    "authentication.method",
    "ksql.authentication.plugin.class",
    "ksql.security.extension.class",
    "rest.servlet.initializor.classes",
    "websocket.servlet.initializor.classes",
];

const NO_LOGIN: &str = "a standalone server does not support logins; remove this setting and authenticate clients with \
    ssl.client.authentication=REQUIRED or a proxy, or use the SQL server of a node";

const ADDRESS: &str = "use http://HOST:PORT or https://HOST:PORT";

/// The keys `ksql.schema.registry.…`, without this prefix.
pub(super) struct RegistrySettings(BTreeMap<String, String>);

impl RegistrySettings {
    /// A client with an empty cache.
    pub(super) fn client(&self) -> Result<SchemaRegistry, AccessError> {
        registry_of(|key| self.0.get(key.strip_prefix("schema.registry.").unwrap_or(key)).map(String::as_str))
    }
}

impl SqlServer {
    /// A server for any Kafka cluster, by the keys of `ksql-server.properties`. All its callers have the rights of its own login.
    /// An unknown key only causes a warning.
    ///
    /// # Errors
    ///
    /// A value is invalid, a key store cannot be read, or a key asks for a feature that is not supported.
    pub fn standalone(entries: &[(&str, &str)]) -> Result<Self, ServerConfigError> {
        let mut port = BTreeMap::from([("listeners", "http://0.0.0.0:8088")]);
        let mut kafka = BTreeMap::from([("bootstrap.servers", "127.0.0.1:9092")]);
        let (mut registry, mut connect, mut others) = (BTreeMap::new(), None, Vec::new());
        for &(key, value) in entries {
            let (name, value) = (key.strip_prefix(STREAMS).unwrap_or(key), value.trim());
            if LOGIN_KEYS.contains(&key) {
                if !value.is_empty() && !value.eq_ignore_ascii_case("NONE") {
                    return Err(ServerConfigError::new(key, value, NO_LOGIN));
                }
            } else if key == "ksql.connect.url" {
                connect =
                    Some(value).filter(|url| !url.is_empty()).map(|url| ConnectAddress::Url(url.to_owned()));
            } else if let Some(name) = key.strip_prefix(REGISTRY) {
                registry.insert(name.to_owned(), value.to_owned());
            } else if ["listeners", "ksql.advertised.listener"].contains(&name) || CLIENT_AUTH.contains(&name)
            {
                port.insert(name, value);
            } else if KafkaLogin::is_connection_key(name) {
                // As in ksqlDB, `ssl.…` is for the port and for Kafka, and `ksql.streams.ssl.…` replaces it for Kafka.
                port.insert(key, value);
                if name != key || !port.contains_key(format!("{STREAMS}{key}").as_str()) {
                    kafka.insert(name, value);
                }
            } else {
                others.push((key, value));
            }
        }
        let mut context = ServiceContext::standalone("sql", kafka_login(&kafka)?);
        let listener = open_port(&port, &mut context)?;
        let has_registry = registry.get("url").is_some_and(|url| !url.is_empty());
        let registry = has_registry.then_some(RegistrySettings(registry));
        if let Some(Err(error)) = registry.as_ref().map(RegistrySettings::client) {
            return Err(ServerConfigError::of("ksql.schema.registry.*", &error));
        }
        Ok(Self {
            config: ServerConfig::from_properties(listener, others)?,
            context,
            registry,
            connect,
            views: None,
        })
    }
}

fn kafka_login(keys: &BTreeMap<&str, &str>) -> Result<KafkaLogin, ServerConfigError> {
    let servers =
        keys["bootstrap.servers"].split(',').filter_map(|server| server.trim().rsplit("://").next());
    let entries: Vec<_> = keys.iter().map(|(key, value)| (*key, *value)).collect();
    KafkaLogin::from_properties(&servers.collect::<Vec<_>>().join(","), &entries)
        .map_err(|error| ServerConfigError::of("the connection to Kafka", &error))
}

/// Adds the TLS and the advertised address of the port to the context. Returns `HOST:PORT` to listen on.
fn open_port(keys: &BTreeMap<&str, &str>, context: &mut ServiceContext) -> Result<String, ServerConfigError> {
    let (is_encrypted, listener) = address("listeners", keys["listeners"])?;
    let client_auth = client_auth(keys, is_encrypted)?;
    if is_encrypted {
        let Ok(settings) =
            TlsSettings::from_keys(|key| Ok::<_, Infallible>(keys.get(key).map(|value| (*value).to_owned())));
        let invalid = |error| ServerConfigError::of("listeners", &error);
        context.tls = Some(settings.server(client_auth).map_err(invalid)?);
        context.peer_tls = Some(settings.peer_client().map_err(invalid)?);
    }
    if let Some(advertised) = keys.get("ksql.advertised.listener") {
        let (_, address) = address("ksql.advertised.listener", advertised)?;
        context.advertised_host = Some(address.rsplit_once(':').map_or(address, |(host, _)| host).to_owned());
    }
    if client_auth != ClientAuth::Required && Callers::of(listener) == Callers::Network {
        tracing::warn!(
            "other machines can call {listener} without a login, with all permissions that this server \
             has in Kafka; to prevent that, set listeners=http://127.0.0.1:PORT, or use https:// with \
             ssl.client.authentication=REQUIRED"
        );
    }
    Ok(listener.to_owned())
}

/// Whether the first of some URLs has TLS, and its `HOST:PORT`.
fn address<'a>(key: &str, urls: &'a str) -> Result<(bool, &'a str), ServerConfigError> {
    match urls.split(',').next().unwrap_or_default().trim().trim_end_matches('/').split_once("://") {
        Some((scheme @ ("http" | "https"), address)) => Ok((scheme == "https", address)),
        _ => Err(ServerConfigError::new(key, urls, ADDRESS)),
    }
}

fn client_auth(keys: &BTreeMap<&str, &str>, is_encrypted: bool) -> Result<ClientAuth, ServerConfigError> {
    let Some((key, value)) = CLIENT_AUTH.iter().find_map(|key| keys.get_key_value(key)) else {
        return Ok(ClientAuth::None);
    };
    match value.to_ascii_lowercase().as_str() {
        "none" | "false" => Ok(ClientAuth::None),
        "requested" => Ok(ClientAuth::Requested),
        "required" | "true" if is_encrypted => Ok(ClientAuth::Required),
        "required" | "true" => {
            Err(ServerConfigError::new(key, value, "it needs listeners=https://HOST:PORT"))
        }
        _ => Err(ServerConfigError::new(key, value, "use REQUIRED, REQUESTED or NONE")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(entries: &[(&str, &str)]) -> String {
        SqlServer::standalone(entries).err().map(|error| error.to_string()).unwrap_or_default()
    }

    #[test]
    fn logins_towards_kafka_and_registry() {
        let jaas = "org.apache.kafka.common.security.plain.PlainLoginModule required username=a password=b;";
        let server = SqlServer::standalone(&[
            ("listeners", "http://127.0.0.1:8089/"),
            ("ksql.advertised.listener", "http://sql.example:8089"),
            ("ksql.streams.bootstrap.servers", "SASL_PLAINTEXT://one:9092, two:9092"),
            ("ksql.streams.security.protocol", "SASL_PLAINTEXT"),
            ("security.protocol", "PLAINTEXT"),
            ("sasl.mechanism", "PLAIN"),
            ("sasl.jaas.config", jaas),
            ("ksql.schema.registry.url", "http://one:8081,http://two:8081"),
            ("ksql.schema.registry.basic.auth.user.info", "a:b"),
        ]);
        let SqlServer { config, context, registry, .. } = server.unwrap();
        let login = context.cluster.own();
        assert_eq!((config.listener.as_str(), login.servers()), ("127.0.0.1:8089", "one:9092,two:9092"));
        assert!(login.security().has_login() && registry.is_some());
        assert_eq!(context.advertised_host.as_deref(), Some("sql.example"));
    }

    #[test]
    fn keys_for_logins_of_callers_are_never_ignored() {
        for key in LOGIN_KEYS {
            assert!(refusal(&[(key, "BASIC")]).ends_with(NO_LOGIN), "{key}");
        }
        assert_eq!(refusal(&[("authentication.method", "NONE")]), "");
        assert!(refusal(&[("ssl.client.auth", "true")]).ends_with("it needs listeners=https://HOST:PORT"));
    }

    #[test]
    fn invalid_values() {
        assert_eq!(
            refusal(&[("listeners", "a:8088")]),
            format!("listeners: 'a:8088' is not valid; {ADDRESS}")
        );
        assert!(refusal(&[("listeners", "https://0.0.0.0:8088")]).contains("ssl.keystore.location"));
        let source = ("ksql.schema.registry.basic.auth.credentials.source", "SASL_INHERIT");
        assert!(refusal(&[("ksql.schema.registry.url", "http://a:1"), source]).contains("is not supported"));
    }
}
