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
        ConfigKey::new("redis.uri", ConfigType::String, "The address of the Redis server, as redis://USER:PASSWORD@HOST:PORT/DATABASE. Use rediss:// for TLS.").with_default(""),
        ConfigKey::new("redis.host", ConfigType::String, "The host name of the Redis server, if redis.uri is not set.").with_default("localhost").importance(Importance::High),
        ConfigKey::new("redis.port", ConfigType::Int, "The port of the Redis server, if redis.uri is not set.").with_default("6379").valid_if(Validator::AtLeast(1)).importance(Importance::High),
        ConfigKey::new("redis.username", ConfigType::String, "The user name for logging in to Redis. It applies only if redis.password is also set.").with_default(""),
        ConfigKey::new("redis.password", ConfigType::Password, "The password for logging in to Redis.").with_default(""),
        ConfigKey::new("redis.timeout", ConfigType::Long, "Maximum time in seconds that the sink waits for a response from Redis.").with_default("60").valid_if(Validator::AtLeast(1)),
        ConfigKey::new("redis.tls", ConfigType::Boolean, "Whether the connection to Redis uses TLS.").with_default("false"),
        ConfigKey::new("redis.insecure", ConfigType::Boolean, "Whether the sink accepts any server certificate. If true, the connection is encrypted, but the server's identity is not verified.").with_default("false"),
        ConfigKey::new("redis.cacert", ConfigType::String, "The path of a PEM file with the CA certificates to trust instead of the system's certificates.").with_default(""),
        ConfigKey::new("redis.key.file", ConfigType::String, "The path of a PEM file with the client's private key.").with_default(""),
        ConfigKey::new("redis.key.cert", ConfigType::String, "The path of a PEM file with the client's TLS certificate.").with_default(""),
        ConfigKey::new("redis.key.password", ConfigType::Password, "The password of the private key in redis.key.file.").with_default(""),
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
    ConfigKey::new("redis.type", ConfigType::String, "The Redis data type to write. STRING, HASH and JSON store one Redis key per record key; STREAM, LIST, SET, ZSET and TIMESERIES add each record to one Redis key per topic.").with_default("STREAM").valid_if(Validator::OneOfAnyCase(TYPES)).importance(Importance::High),
    ConfigKey::new("redis.keyspace", ConfigType::String, "The prefix of Redis keys, in which ${topic} is replaced by the topic name. If it is empty, the record key alone is the Redis key.").with_default("${topic}"),
    ConfigKey::new("redis.separator", ConfigType::String, "The separator between redis.keyspace and the record key in a Redis key.").with_default(":"),
    ConfigKey::new("redis.key.ttl", ConfigType::Long, "Time in seconds after which Redis keys expire; -1 means never. A record header named redis.key.ttl overrides this setting.").with_default("-1"),
    ConfigKey::new("redis.multiexec", ConfigType::Boolean, "Whether the records of a batch are written in one Redis transaction (MULTI/EXEC).").with_default("false"),
    ConfigKey::new("redis.wait.replicas", ConfigType::Int, "Number of Redis replicas that must acknowledge each write.").with_default("0").valid_if(Validator::AtLeast(0)),
    ConfigKey::new("redis.wait.timeout", ConfigType::Long, "Maximum time in milliseconds that the sink waits for Redis replicas to acknowledge a write.").with_default("1000").valid_if(Validator::AtLeast(0)),
    PLACEHOLDER,
    ConfigKey::new("redis.charset", ConfigType::String, "The character set of keys and values. Any value other than UTF-8 or US-ASCII requires the Java worker.").with_default("UTF-8").importance(Importance::Low),
    ConfigKey::new("redis.pool", ConfigType::Int, "No effect here: a task has one connection.").with_default("8").importance(Importance::Low),
    ConfigKey::new("redis.cluster", ConfigType::Boolean, "Whether the address belongs to a Redis Cluster. Redis Cluster requires the Java worker.").with_default("false"),
    ConfigKey::new("redis.command", ConfigType::String, "The Redis command to run for each record. Version 1.0 of the Redis connector replaced this setting with redis.type.").valid_if(Validator::OneOfAnyCase(COMMANDS)).importance(Importance::Low),
    ConfigKey::new("redis.key", ConfigType::String, "The name that redis.keyspace had before version 1.0 of the Redis connector.").importance(Importance::Low),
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
