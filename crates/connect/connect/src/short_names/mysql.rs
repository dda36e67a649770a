//! What `debezium-mysql` and `debezium-mariadb` stand for.

/// Makes decimals of unsigned BIGINT columns in MySQL and `MariaDB`. Without it, values above the signed maximum arrive as negative
/// numbers.
pub(crate) const EXACT_UNSIGNED: (&str, &str) = ("bigint.unsigned.handling.mode", "precise");

/// See [`Connector::defaults`](crate::java::catalog::Connector::defaults).
pub(crate) const DEFAULTS: &[(&str, &str)] = &[
    ("topic.prefix", "{name}"),
    ("database.server.id", "{id}"),
    EXACT_UNSIGNED,
    // Debezium moves the years 1 to 99 to our times, and leaves TRUNCATE out.
    ("enable.time.adjuster", "false"),
    ("skipped.operations", "none"),
    // Debezium ignores this key.
    ("ottla.json.format", "server"),
    super::COPIES_ANEW,
    ("schema.history.internal.kafka.bootstrap.servers", "${env:OTTLA_BOOTSTRAP_SERVERS}"),
    ("schema.history.internal.kafka.topic", "{name}.schema-history"),
];
