//! Confluent's keys for TLS and logins: towards Kafka, and at the port of a standalone registry.

use std::convert::Infallible;

use ottla_service::KafkaLogin;
use ottla_tls::{ClientAuth, TlsSettings};

use super::config::{ServerConfig, ServerConfigError};

const KAFKA_PREFIX: &str = "kafkastore.";
const SERVERS: &str = "kafkastore.bootstrap.servers";
const PROTOCOL: &str = "kafkastore.security.protocol";

/// The key that asks callers for certificates, and its former name.
const CLIENT_AUTH: [&str; 2] = ["ssl.client.authentication", "ssl.client.auth"];

type Entries<'a> = [(&'a str, &'a str)];

fn value_of<'a>(entries: &Entries<'a>, wanted: &str) -> Option<&'a str> {
    entries.iter().rfind(|(key, _)| *key == wanted).map(|(_, value)| *value)
}

/// Whether this module reads a key.
pub(super) fn reads(key: &str) -> bool {
    key.starts_with("ssl.") || key.strip_prefix(KAFKA_PREFIX).is_some_and(KafkaLogin::is_connection_key)
}

/// The brokers, with `kafkastore.security.protocol`, `kafkastore.ssl.*` and `kafkastore.sasl.*`. As in Confluent's registry, only the
/// addresses of that protocol count.
pub(super) fn kafka_login(entries: &Entries<'_>) -> Result<KafkaLogin, ServerConfigError> {
    let protocol = value_of(entries, PROTOCOL).unwrap_or("PLAINTEXT");
    let written = value_of(entries, SERVERS).unwrap_or("127.0.0.1:9092");
    let servers = written.split(',').map(str::trim).filter_map(|server| match server.split_once("://") {
        Some((own, address)) => own.eq_ignore_ascii_case(protocol).then_some(address),
        None => Some(server),
    });
    let servers = servers.collect::<Vec<_>>().join(",");
    if servers.is_empty() {
        let expected = format!("use {protocol}://HOST:PORT, or change {PROTOCOL}");
        return Err(ServerConfigError::new(SERVERS, written, expected));
    }
    let keys: Vec<_> =
        entries.iter().filter_map(|(key, value)| Some((key.strip_prefix(KAFKA_PREFIX)?, *value))).collect();
    KafkaLogin::from_properties(&servers, &keys).map_err(|error| {
        ServerConfigError::new(&format!("{KAFKA_PREFIX}{}", error.key), &error.value, error.expected)
    })
}

/// Refuses the keys by which Confluent's registry asks its callers for a login or checks their rights.
pub(super) fn refuse_logins(entries: &Entries<'_>) -> Result<(), ServerConfigError> {
    let asks_for_login = |(key, value): &&(&str, &str)| match *key {
        _ if value.is_empty() || value.eq_ignore_ascii_case("none") => false,
        "authentication.method" | "rest.servlet.initializor.classes" => true,
        "resource.extension.class" | "schema.registry.resource.extension.class" => {
            value.to_lowercase().contains("security")
        }
        key => key.starts_with("confluent.schema.registry.auth"),
    };
    let Some((key, value)) = entries.iter().find(asks_for_login) else { return Ok(()) };
    let expected = "a standalone registry does not authenticate users: remove this setting, and protect the port with \
        ssl.client.authentication=REQUIRED, or use the registry of a node, which authenticates Kafka's \
        users";
    Err(ServerConfigError::new(key, value, expected))
}

/// Reads `ssl.*`. `encrypted` is the listener if it begins with `https://`.
pub(super) fn protect_port(
    config: &mut ServerConfig,
    entries: &Entries<'_>,
    encrypted: Option<&str>,
) -> Result<(), ServerConfigError> {
    let asked = CLIENT_AUTH.into_iter().find_map(|key| Some((key, value_of(entries, key)?)));
    let (key, value) = asked.unwrap_or((CLIENT_AUTH[0], "NONE"));
    let client_auth = match (value.to_uppercase().as_str(), encrypted) {
        ("NONE" | "FALSE", _) => ClientAuth::None,
        ("REQUESTED", _) => ClientAuth::Requested,
        ("REQUIRED" | "TRUE", Some(_)) => ClientAuth::Required,
        ("REQUIRED" | "TRUE", None) => {
            return Err(ServerConfigError::new(
                key,
                value,
                "the first address in listeners must begin with https://",
            ));
        }
        _ => return Err(ServerConfigError::new(key, value, "use NONE, REQUESTED or REQUIRED")),
    };
    let Some(listener) = encrypted else { return Ok(()) };
    let Ok(settings) =
        TlsSettings::from_keys(|key| Ok::<_, Infallible>(value_of(entries, key).map(str::to_owned)));
    let wrong = |error: ottla_tls::TlsError| ServerConfigError::new("listeners", listener, error.to_string());
    config.context.tls = Some(settings.server(client_auth).map_err(wrong)?);
    config.context.peer_tls = Some(settings.peer_client().map_err(wrong)?);
    config.needs_certificate = client_auth == ClientAuth::Required;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(entries: &Entries<'_>) -> String {
        ServerConfig::from_properties(entries.iter().copied())
            .err()
            .map(|error| error.to_string())
            .unwrap_or_default()
    }

    #[test]
    fn login_to_kafka_uses_the_addresses_of_its_protocol() {
        let jaas = "org.apache.kafka.common.security.plain.PlainLoginModule required username=a password=b;";
        let servers = (SERVERS, "PLAINTEXT://a:1, SASL_PLAINTEXT://a:2,b:2");
        let keys = [
            servers,
            (PROTOCOL, "SASL_PLAINTEXT"),
            ("kafkastore.sasl.mechanism", "PLAIN"),
            ("kafkastore.sasl.jaas.config", jaas),
        ];
        let login = kafka_login(&keys).unwrap();
        assert_eq!((login.servers(), login.security().has_login()), ("a:2,b:2", true));
        assert!(refusal(&keys[..3]).starts_with("kafkastore.sasl.jaas.config: "));
        assert!(refusal(&[(SERVERS, "SSL://a:1")]).ends_with("or change kafkastore.security.protocol"));
    }

    #[test]
    fn keys_that_ask_for_a_login_are_refused() {
        for entry in [
            ("authentication.method", "BASIC"),
            ("rest.servlet.initializor.classes", "x.InstallBearerOrBasicSecurityHandler"),
            ("resource.extension.class", "x.security.SchemaRegistrySecurityResourceExtension"),
            ("confluent.schema.registry.authorizer.class", "x.Authorizer"),
            ("ssl.client.auth", "true"),
            ("ssl.client.authentication", "REQUIRED"),
        ] {
            assert!(refusal(&[entry]).starts_with(entry.0), "{entry:?}");
        }
        assert_eq!(
            refusal(&[("authentication.method", "NONE"), ("resource.extension.class", "x.Rules")]),
            ""
        );
    }

    #[test]
    fn https_listener_needs_a_key_store() {
        assert!(refusal(&[("listeners", "https://0.0.0.0:8081")]).contains("ssl.keystore.location"));
    }
}
