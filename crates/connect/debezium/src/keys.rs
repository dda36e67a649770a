//! The settings that all of Debezium's connectors have, and which of them only Debezium can follow.

use ottla_connect_core::{Choice, ConfigKey, ConfigType, Importance, Validator};
use ottla_connect_data::topics::Settings;

use super::{Adjustment, BinaryMode, DecimalMode, FailureMode};

/// The default of `signal.enabled.channels`. Debezium's is `source` alone.
pub(super) const CHANNELS: &str = "source,kafka";

/// The number of [`KEYS`].
pub const COUNT: usize = 31;

/// The settings, besides `column.mask.with.N.chars` and `column.truncate.to.N.chars`.
pub const KEYS: [ConfigKey; COUNT] = [
    ConfigKey::new(
        "topic.prefix",
        ConfigType::String,
        "The prefix of all topic names that the connector writes to. If you change it, the connector starts from the beginning, like a new connector.",
    )
    .required()
    .valid_if(Validator::NonEmpty),
    ConfigKey::new("topic.delimiter", ConfigType::String, "The separator between the parts of a topic name.")
        .with_default(".")
        .importance(Importance::Low),
    ConfigKey::new(
        "topic.transaction",
        ConfigType::String,
        "The last part of the name of the transaction metadata topic.",
    )
    .with_default("transaction")
    .importance(Importance::Low),
    ConfigKey::new(
        "topic.heartbeat.prefix",
        ConfigType::String,
        "The prefix of the heartbeat topic's name.",
    )
    .with_default("__debezium-heartbeat")
    .importance(Importance::Low),
    ConfigKey::new("topic.heartbeat.name", ConfigType::String, "The full name of the heartbeat topic.")
        .importance(Importance::Low),
    crate::anew::MODE,
    crate::anew::PER_HOUR,
    crate::anew::INITIAL,
    crate::anew::CONNECTIONS,
    crate::anew::RATE,
    crate::anew::SINKS_ONLY,
    crate::anew::MIGRATIONS,
    crate::original::KEY,
    ConfigKey::new(
        "snapshot.include.collection.list",
        ConfigType::List,
        "Regular expressions that select the tables to include in a snapshot. If it is not set, all captured tables are included.",
    ),
    ConfigKey::new(
        "tombstones.on.delete",
        ConfigType::Boolean,
        "Whether each delete event is followed by a tombstone, so that compaction can remove the row's key.",
    )
    .with_default("true"),
    ConfigKey::new(
        "skipped.operations",
        ConfigType::List,
        "The operations for which the connector writes no change events: c (insert), u (update), d (delete) and t (truncate), or none to skip nothing.",
    )
    .with_default("t")
    .importance(Importance::Low),
    ConfigKey::new(
        "skip.messages.without.change",
        ConfigType::Boolean,
        "Whether the connector skips updates that do not change any captured column.",
    )
    .with_default("false")
    .importance(Importance::Low),
    ConfigKey::new(
        "provide.transaction.metadata",
        ConfigType::Boolean,
        "Whether change events identify their database transaction, and the connector writes the start and end of each transaction to a separate topic.",
    )
    .with_default("false")
    .importance(Importance::Low),
    ConfigKey::new(
        "extended.headers.enabled",
        ConfigType::Boolean,
        "Whether change events have headers that identify the connector.",
    )
    .with_default("true")
    .importance(Importance::Low),
    ConfigKey::new(
        "heartbeat.interval.ms",
        ConfigType::Int,
        "Interval in milliseconds between heartbeat records, which show that the connector is running. 0 disables heartbeats.",
    )
    .with_default("0")
    .valid_if(Validator::AtLeast(0)),
    ConfigKey::new(
        "heartbeat.action.query",
        ConfigType::String,
        "An SQL statement that the connector runs in the source database with each heartbeat.",
    )
    .importance(Importance::Low),
    ConfigKey::new(
        "signal.enabled.channels",
        ConfigType::List,
        "Where the connector accepts signals, such as snapshot requests: from a database table (source) or from a topic (kafka).",
    )
    .with_default(CHANNELS)
    .importance(Importance::Low),
    ConfigKey::new(
        "signal.data.collection",
        ConfigType::String,
        "The database table from which the connector reads signals, such as snapshot requests. It must have the columns id, type and data.",
    ),
    ConfigKey::new(
        "signal.kafka.topic",
        ConfigType::String,
        "The topic from which the connector reads signals, such as snapshot requests. The default is topic.prefix followed by -signal.",
    ),
    ConfigKey::new(
        "incremental.snapshot.chunk.size",
        ConfigType::Int,
        "Number of rows per chunk in an incremental snapshot, which reads a table while the connector continues to stream changes.",
    )
    .with_default("1024")
    .valid_if(Validator::AtLeast(1))
    .importance(Importance::Low),
    ConfigKey::new("decimal.handling.mode", ConfigType::String, "How decimal columns appear in change events: as Kafka Connect's exact Decimal type (precise), as floating-point numbers (double) or as strings (string).")
        .with_default("precise")
        .valid_if(Validator::OneOfAnyCase(DecimalMode::NAMES)),
    ConfigKey::new("binary.handling.mode", ConfigType::String, "How binary columns appear in change events: as raw bytes, or as a string in the given encoding.")
        .with_default("bytes")
        .valid_if(Validator::OneOfAnyCase(BinaryMode::NAMES))
        .importance(Importance::Low),
    ConfigKey::new(
        "schema.name.adjustment.mode",
        ConfigType::String,
        "How schema names are adjusted so that they are valid in Avro.",
    )
    .with_default("none")
    .valid_if(Validator::OneOfAnyCase(Adjustment::NAMES)),
    ConfigKey::new(
        "field.name.adjustment.mode",
        ConfigType::String,
        "How field names are adjusted so that they are valid in Avro.",
    )
    .with_default("none")
    .valid_if(Validator::OneOfAnyCase(Adjustment::NAMES)),
    ConfigKey::new(
        "event.converting.failure.handling.mode",
        ConfigType::String,
        "How to handle a column value that cannot be represented in a change event: warn and skip replace the value with null, and fail stops the task.",
    )
    .with_default("warn")
    .valid_if(Validator::OneOfAnyCase(FailureMode::NAMES)),
    ConfigKey::new(
        "event.processing.failure.handling.mode",
        ConfigType::String,
        "How to handle a value of a NOT NULL column that cannot be represented in a change event: fail stops the task, and with warn or skip the task continues.",
    )
    .with_default("fail")
    .valid_if(Validator::OneOfAnyCase(FailureMode::NAMES)),
];

/// A connector's own settings, and behind them those that all have.
pub const fn with_common<const OWN: usize, const ALL: usize>(own: [ConfigKey; OWN]) -> [ConfigKey; ALL] {
    assert!(OWN + COUNT == ALL, "the number of all settings is wrong");
    let mut all = [KEYS[0]; ALL];
    let mut at = 0;
    while at < ALL {
        all[at] = if at < OWN { own[at] } else { KEYS[at - OWN] };
        at += 1;
    }
    all
}

/// One of [`KEYS`], for a connector that has only some of them.
pub const fn common(name: &str) -> ConfigKey {
    let mut at = 0;
    while !KEYS[at].name.eq_ignore_ascii_case(name) {
        at += 1;
    }
    KEYS[at]
}

/// Keys that have no effect here: Java's queues, threads and pauses, and what Debezium itself needs for them.
pub const WITHOUT_EFFECT: &[&str] = &[
    "connection.validation.timeout.ms",
    "custom.metric.tags",
    "database.query.timeout.ms",
    "database.tcpKeepAlive",
    "errors.max.retries",
    "executor.shutdown.timeout.ms",
    "incremental.snapshot.allow.schema.changes",
    "incremental.snapshot.watermarking.strategy",
    "max.batch.size",
    "max.queue.size",
    "max.queue.size.in.bytes",
    "offset.mismatch.strategy",
    "poll.dispatch.interval.ms",
    "poll.interval.ms",
    "query.fetch.size",
    "retriable.restart.connector.wait.ms",
    "signal.kafka.bootstrap.servers",
    "signal.kafka.groupId",
    "signal.kafka.poll.timeout.ms",
    "signal.poll.interval.ms",
    "snapshot.fetch.size",
    "snapshot.isolation.mode",
    "snapshot.max.threads",
    "snapshot.tables.order.by.row.count",
    "statistics.metrics.enabled",
    "topic.cache.size",
];

/// The same for all keys that begin so.
pub const PREFIXES_WITHOUT_EFFECT: &[&str] = &["guardrail.", "notification.", "signal.consumer."];

/// Keys that need Java, unless they have this value.
pub const JAVA: &[(&str, &str)] = &[
    ("converters", ""),
    ("database.initial.statements", ""),
    ("datatype.propagate.source.type", ""),
    ("column.propagate.source.type", ""),
    ("openlineage.integration.enabled", "false"),
    ("post.processors", ""),
    ("snapshot.delay.ms", "0"),
    ("snapshot.query.mode", "select_all"),
    ("streaming.delay.ms", "0"),
    ("transaction.metadata.factory", "io.debezium.pipeline.txmetadata.DefaultTransactionMetadataFactory"),
];

/// Values of other keys that need Java.
const JAVA_VALUES: &[(&str, &str)] = &[
    ("snapshot.mode", "custom"),
    ("snapshot.mode", "configuration_based"),
    ("time.precision.mode", "structured"),
];

/// The setting for which Debezium itself must run, as `KEY=VALUE`; none if we can do all that is asked. `own` are keys of one connector
/// that need Java, unless they have the value beside them.
pub fn needs_java(values: &Settings, own: &[(&str, &str)]) -> Option<String> {
    let asks_for_java = |(key, value): &(&String, &String)| {
        let value = value.trim();
        let mut known = JAVA.iter().chain(own);
        let other = known.any(|(known, plain)| known == key && !value.is_empty() && *plain != value);
        let hashes = key.starts_with("column.mask.hash.");
        let is_java_channel = |channel: &str| !matches!(channel.trim(), "" | "source" | "kafka");
        let channels = *key == "signal.enabled.channels" && value.split(',').any(is_java_channel);
        other || hashes || channels || JAVA_VALUES.contains(&(key.as_str(), value))
    };
    values.iter().find(asks_for_java).map(|(key, value)| format!("{key}={value}"))
}

/// The keys that are set and have no effect here. `own` are those of one connector.
pub fn without_effect<'a>(values: &'a Settings, own: &[&str]) -> Vec<&'a str> {
    let has_none = |key: &&str| {
        let has_prefix = PREFIXES_WITHOUT_EFFECT.iter().any(|prefix| key.starts_with(prefix));
        has_prefix || WITHOUT_EFFECT.contains(key) || own.contains(key)
    };
    values.keys().map(|key| &**key).filter(has_none).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn declared_keys_have_an_effect() {
        assert!(KEYS.iter().all(|key| !WITHOUT_EFFECT.contains(&key.name)));
        let keys = [
            "incremental.snapshot.chunk.size",
            "incremental.snapshot.watermarking.strategy",
            "notification.enabled.channels",
        ];
        let values = keys.map(|key| (key.to_owned(), "1".to_owned())).into();
        assert_eq!(without_effect(&values, &[]), keys[1..]);
    }
}
