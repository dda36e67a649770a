//! The settings of a task that writes to Redis.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_core::{KeyValues, TaskError};
use ottla_connect_data::topics::Settings;
use ottla_debezium::unavailable::Placeholder;
use ottla_tls::TlsSettings;
use ottla_tls::rustls::ClientConfig;

use super::address::{Address, Verification};
use super::command::{Rules, Structure};
use super::keys::KEYS;

/// What a task needs to write to Redis.
pub(super) struct RedisSettings {
    pub(super) address: Address,
    pub(super) tls: Option<Arc<ClientConfig>>,
    /// How long Redis may take to answer.
    pub(super) limit: Duration,
    pub(super) rules: Rules,
    pub(super) has_transactions: bool,
    /// How many replicas must have the records, and how many milliseconds they may take.
    pub(super) replicas: Option<(i64, u64)>,
}

fn stop(cause: impl ToString) -> TaskError {
    TaskError::Stop(cause.to_string())
}

impl RedisSettings {
    /// Reads the settings and the files with certificates.
    pub(super) fn read(settings: &Settings) -> Result<Self, TaskError> {
        let values = KeyValues::new(KEYS, settings)?;
        let address = address(&values)?;
        // Older configurations name the command and the key.
        let (older, newer) = (values.optional("redis.command"), settings.contains_key("redis.type"));
        let structure = match older {
            // The command SET writes strings; the type SET is a set.
            Some(command) if !newer && command.eq_ignore_ascii_case("set") => Some(Structure::String),
            Some(command) if !newer => Structure::named(command),
            _ => Structure::named(values.text("redis.type")),
        };
        let keyspace = match values.optional("redis.key") {
            Some(key) if !settings.contains_key("redis.keyspace") => key,
            _ => values.text("redis.keyspace"),
        };
        let rules = Rules {
            structure: structure
                .ok_or_else(|| stop("redis.type does not specify a supported data structure"))?,
            keyspace: keyspace.to_owned(),
            separator: values.text("redis.separator").to_owned(),
            lifetime: Some(values.number::<i64>("redis.key.ttl")).filter(|seconds| *seconds > 0),
            placeholder: Placeholder::read(&values),
            converter: Rules::converter().map_err(stop)?,
        };
        Ok(Self {
            tls: if address.is_encrypted { Some(tls(&values, address.verification)?) } else { None },
            address,
            limit: Duration::from_secs(values.number("redis.timeout")),
            rules,
            has_transactions: values.is_true("redis.multiexec"),
            replicas: Some((
                values.number::<i64>("redis.wait.replicas"),
                values.number("redis.wait.timeout"),
            ))
            .filter(|(count, _)| *count > 0),
        })
    }
}

fn address(values: &KeyValues<'_>) -> Result<Address, TaskError> {
    let mut address = match values.optional("redis.uri") {
        Some(uri) => Address::read(uri).map_err(|error| stop(format!("redis.uri: {error}")))?,
        None => Address::new(values.text("redis.host"), values.number("redis.port")),
    };
    address.is_encrypted |= values.is_true("redis.tls");
    if values.is_true("redis.insecure") {
        address.verification = Verification::None;
    }
    if let Some(password) = values.optional("redis.password") {
        address.password = Some(password.to_owned());
        address.user = values.optional("redis.username").map(str::to_owned);
    }
    Ok(address)
}

fn tls(values: &KeyValues<'_>, verification: Verification) -> Result<Arc<ClientConfig>, TaskError> {
    let read = |key: &str| {
        let Some(path) = values.optional(key) else { return Ok(None) };
        fs::read_to_string(path)
            .map(Some)
            .map_err(|error| stop(format!("{key}={path}: {error}; it must be a PEM file")))
    };
    let settings = TlsSettings {
        truststore_type: "PEM".to_owned(),
        truststore_certificates: read("redis.cacert")?,
        keystore_type: "PEM".to_owned(),
        keystore_key: read("redis.key.file")?,
        keystore_certificate_chain: read("redis.key.cert")?,
        key_password: values.optional("redis.key.password").map(str::to_owned),
        endpoint_identification_algorithm: if verification == Verification::Full { "https" } else { "" }
            .to_owned(),
        ..TlsSettings::default()
    };
    let config =
        if verification == Verification::None { settings.unchecked_client() } else { settings.client() };
    config.map_err(|error| stop(format!("redis.cacert, redis.key.file and redis.key.cert: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(pairs: &[(&str, &str)]) -> Result<RedisSettings, TaskError> {
        RedisSettings::read(
            &pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
        )
    }

    #[test]
    fn newer_and_older_names_of_structures() {
        let structure = |pairs: &[(&str, &str)]| {
            let settings = read(pairs).unwrap_or_else(|error| panic!("{error:?}"));
            (settings.rules.structure, settings.rules.keyspace)
        };
        let topic = || "${topic}".to_owned();
        assert_eq!(structure(&[]), (Structure::Stream, topic()));
        assert_eq!(
            structure(&[("redis.type", "SET"), ("redis.keyspace", "")]),
            (Structure::Set, String::new())
        );
        assert_eq!(
            structure(&[("redis.command", "SET"), ("redis.key", "a")]),
            (Structure::String, "a".to_owned())
        );
        assert_eq!(
            structure(&[("redis.command", "LPUSH"), ("redis.type", "HASH")]),
            (Structure::Hash, topic())
        );
    }

    #[test]
    fn wrong_settings_are_named() {
        let error = |pairs: &[(&str, &str)]| match read(pairs) {
            Err(TaskError::Stop(cause)) => cause,
            _ => String::new(),
        };
        assert_eq!(error(&[("redis.uri", "redis://:secret@h:x")]), "redis.uri: the port is not a number");
        assert!(error(&[("redis.type", "HEAP")]).contains("redis.type"));
        let tls = [("redis.tls", "true"), ("redis.cacert", "/missing")];
        assert!(error(&tls).starts_with("redis.cacert=/missing"));
    }
}
