//! What `debezium-postgres` stands for.

/// See [`Connector::defaults`](crate::catalog::Connector::defaults).
pub(crate) const DEFAULTS: &[(&str, &str)] = &[
    ("topic.prefix", "{name}"),
    // PostgreSQL has this decoder built in, and gives a replication slot to one connector alone.
    ("plugin.name", "pgoutput"),
    ("slot.name", "debezium_{slot}"),
];
