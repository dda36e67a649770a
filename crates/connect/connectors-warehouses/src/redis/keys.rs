//! The settings of the Redis sink.

use ottla_connect_core::{
    ConfigKey, ConfigType, ConnectorClass, ConnectorKind, GUESS_COLUMNS, Importance, Validator,
};
use ottla_connect_data::topics::Settings;
use ottla_debezium::unavailable::PLACEHOLDER;

use crate::tables::settings::{self as table, COORDINATES, EVOLVES, INTERVAL, MODE};

/// The connector as the runtime knows it.
pub(super) const CLASS: ConnectorClass = ConnectorClass {
    class: "com.redis.kafka.connect.RedisSinkConnector",
    kind: ConnectorKind::Sink,
    version: "1.1.0",
    keys: KEYS,
    needs_java,
};

const TYPES: &[&str] = &["HASH", "JSON", "TIMESERIES", "STRING", "STREAM", "LIST", "SET", "ZSET"];
const COMMANDS: &[&str] =
    &["HSET", "JSONSET", "TSADD", "SET", "XADD", "LPUSH", "RPUSH", "SADD", "ZADD", "DEL"];

/// The settings of the connection, and then those of one connector.
macro_rules! keys {
    ($($own:expr),* $(,)?) => { &[
        ConfigKey::new("redis.uri", ConfigType::String, "The address as redis://USER:PASSWORD@HOST:PORT/DATABASE, or rediss:// for TLS.").with_default(""),
        ConfigKey::new("redis.host", ConfigType::String, "The host, if there is no redis.uri.").with_default("localhost").importance(Importance::High),
        ConfigKey::new("redis.port", ConfigType::Int, "The port, if there is no redis.uri.").with_default("6379").valid_if(Validator::AtLeast(1)).importance(Importance::High),
        ConfigKey::new("redis.username", ConfigType::String, "The user. It counts only with redis.password.").with_default(""),
        ConfigKey::new("redis.password", ConfigType::Password, "The password.").with_default(""),
        ConfigKey::new("redis.timeout", ConfigType::Long, "How many seconds Redis may take to answer.").with_default("60").valid_if(Validator::AtLeast(1)),
        ConfigKey::new("redis.tls", ConfigType::Boolean, "Whether the connection is encrypted.").with_default("false"),
        ConfigKey::new("redis.insecure", ConfigType::Boolean, "Whether any certificate is accepted. Then the connection is encrypted, but may lead to someone else.").with_default("false"),
        ConfigKey::new("redis.cacert", ConfigType::String, "A file in PEM with the certificates to trust, instead of the system's.").with_default(""),
        ConfigKey::new("redis.key.file", ConfigType::String, "A file in PEM with the client's private key.").with_default(""),
        ConfigKey::new("redis.key.cert", ConfigType::String, "A file in PEM with the client's certificate.").with_default(""),
        ConfigKey::new("redis.key.password", ConfigType::Password, "The password of redis.key.file.").with_default(""),
        $($own,)*
    ] };
}

pub(super) const TABLE_CLASS: ConnectorClass = ConnectorClass {
    class: "io.ottla.connect.redis.RedisTableSinkConnector",
    kind: ConnectorKind::Sink,
    version: env!("CARGO_PKG_VERSION"),
    keys: keys![MODE, table::TYPES, INTERVAL, EVOLVES, GUESS_COLUMNS, COORDINATES, PLACEHOLDER],
    needs_java: |_| None,
};

#[rustfmt::skip]
pub(super) const KEYS: &[ConfigKey] = keys![
    ConfigKey::new("redis.type", ConfigType::String, "What records become: a string, hash or JSON document of their key, or an element of the topic's stream, list, set, sorted set or time series.").with_default("STREAM").valid_if(Validator::OneOfAnyCase(TYPES)).importance(Importance::High),
    ConfigKey::new("redis.keyspace", ConfigType::String, "The first part of keys; ${topic} stands for the topic. Empty for the record's key alone.").with_default("${topic}"),
    ConfigKey::new("redis.separator", ConfigType::String, "What stands between the keyspace and the record's key.").with_default(":"),
    ConfigKey::new("redis.key.ttl", ConfigType::Long, "After how many seconds keys expire; -1 for never. A header with this name counts first.").with_default("-1"),
    ConfigKey::new("redis.multiexec", ConfigType::Boolean, "Whether the records of a batch are written in a transaction.").with_default("false"),
    ConfigKey::new("redis.wait.replicas", ConfigType::Int, "How many replicas must have the records.").with_default("0").valid_if(Validator::AtLeast(0)),
    ConfigKey::new("redis.wait.timeout", ConfigType::Long, "How many milliseconds the replicas may take.").with_default("1000").valid_if(Validator::AtLeast(0)),
    PLACEHOLDER,
    ConfigKey::new("redis.charset", ConfigType::String, "The character set of keys and values. All but UTF-8 and US-ASCII need Java.").with_default("UTF-8").importance(Importance::Low),
    ConfigKey::new("redis.pool", ConfigType::Int, "No effect here: a task has one connection.").with_default("8").importance(Importance::Low),
    ConfigKey::new("redis.cluster", ConfigType::Boolean, "Whether the address is that of a Redis Cluster, which needs Java.").with_default("false"),
    ConfigKey::new("redis.command", ConfigType::String, "What redis.type was before version 1.0: the command for each record.").valid_if(Validator::OneOfAnyCase(COMMANDS)).importance(Importance::Low),
    ConfigKey::new("redis.key", ConfigType::String, "What redis.keyspace was before version 1.0.").importance(Importance::Low),
];

/// Clusters, sentinels, local sockets and other character sets are for Java.
fn needs_java(settings: &Settings) -> Option<String> {
    let value = |key: &str| settings.get(key).map_or("", |value| value.trim());
    let is_other_charset =
        !matches!(&*value("redis.charset").to_ascii_uppercase(), "" | "UTF-8" | "UTF8" | "US-ASCII");
    let uri = value("redis.uri").split("://").next().unwrap_or_default().to_ascii_lowercase();
    [
        ("redis.cluster", value("redis.cluster").eq_ignore_ascii_case("true")),
        ("redis.charset", is_other_charset),
        // The rest of the address may hold a password.
        ("redis.uri", uri.ends_with("-sentinel") || uri.ends_with("socket")),
    ]
    .into_iter()
    .find(|(_, needs_java)| *needs_java)
    .map(
        |(key, _)| {
            if key == "redis.uri" { format!("{key}={uri}://") } else { format!("{key}={}", value(key)) }
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_for_java() {
        let reason =
            |key: &str, value: &str| needs_java(&[(key.to_owned(), value.to_owned())].into_iter().collect());
        assert_eq!(reason("redis.uri", "rediss://:secret@h"), None);
        assert_eq!(reason("redis.uri", "redis-sentinel://:secret@h").unwrap(), "redis.uri=redis-sentinel://");
        assert_eq!(reason("redis.cluster", "TRUE").unwrap(), "redis.cluster=TRUE");
        assert_eq!(reason("redis.charset", "utf-8"), None);
        assert_eq!(reason("redis.charset", "ISO-8859-1").unwrap(), "redis.charset=ISO-8859-1");
    }
}
