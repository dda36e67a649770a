//! The settings of these connectors, and which of them only Debezium can follow.

use ottla_connect_core::{
    Choice, ConfigKey, ConfigType, ConnectorClass, ConnectorKind, Importance, Validator,
};
use ottla_connect_data::topics::Settings;
use ottla_debezium::{TimeMode, VERSION, keys};

use super::binlog::json::JsonFormat;
use super::settings::{BigintMode, LockingMode, SnapshotMode};
use crate::databases::mysql::{MariaDbSslMode, SslMode};

/// The connector for MySQL as the runtime knows it.
pub(crate) const MYSQL_CLASS: ConnectorClass = ConnectorClass {
    class: "io.debezium.connector.mysql.MySqlConnector",
    kind: ConnectorKind::Source,
    version: VERSION,
    keys: &own_keys(ssl_mode("preferred", SslMode::NAMES)),
    needs_java,
};

/// The connector for MariaDB as the runtime knows it.
pub(crate) const MARIADB_CLASS: ConnectorClass = ConnectorClass {
    class: "io.debezium.connector.mariadb.MariaDbConnector",
    kind: ConnectorKind::Source,
    version: VERSION,
    keys: &own_keys(ssl_mode("disable", MariaDbSslMode::NAMES)),
    needs_java,
};

const OWN: usize = 32;

const fn ssl_mode(default: &'static str, names: &'static [&'static str]) -> ConfigKey {
    let documentation = "Whether the connection uses TLS, and how the server's certificate is verified.";
    ConfigKey::new("database.ssl.mode", ConfigType::String, documentation)
        .with_default(default)
        .valid_if(Validator::OneOfAnyCase(names))
}

/// All settings, besides `column.mask.with.N.chars` and `column.truncate.to.N.chars`. The two products differ in one.
const fn own_keys(ssl_mode: ConfigKey) -> [ConfigKey; OWN + keys::COUNT] {
    keys::with_common([
        ConfigKey::new("database.hostname", ConfigType::String, "The host name or IP address of the database server.").required(),
        ConfigKey::new("database.port", ConfigType::Int, "The port of the database server.").with_default("3306").valid_if(Validator::AtLeast(0)).importance(Importance::High),
        ConfigKey::new("database.user", ConfigType::String, "The database user with which the connector logs in. It requires the privileges SELECT, RELOAD, SHOW DATABASES, REPLICATION SLAVE and REPLICATION CLIENT.").required(),
        ConfigKey::new("database.password", ConfigType::Password, "The password of database.user.").importance(Importance::High),
        ConfigKey::new("database.server.id", ConfigType::Int, "The server ID with which the connector registers as a reader of the binary log. If it is not set, the ID is derived from the connector's name.").valid_if(Validator::AtLeast(1)),
        ssl_mode,
        ConfigKey::new("database.ssl.keystore", ConfigType::String, "The path of a key store with the client's private key and certificate, in a Java key store format or in PEM."),
        ConfigKey::new("database.ssl.keystore.password", ConfigType::Password, "The password of the key store."),
        ConfigKey::new("database.ssl.truststore", ConfigType::String, "The path of a trust store with the CA certificates to trust instead of the system's certificates."),
        ConfigKey::new("database.ssl.truststore.password", ConfigType::Password, "The password of the trust store."),
        ConfigKey::new("database.include.list", ConfigType::List, "Regular expressions that match the databases to capture. If it is not set, all databases are captured.").importance(Importance::High),
        ConfigKey::new("database.exclude.list", ConfigType::List, "Regular expressions that match the databases to exclude."),
        ConfigKey::new("table.include.list", ConfigType::List, "Regular expressions that match the tables to read, in the form DATABASE.TABLE.").importance(Importance::High),
        ConfigKey::new("table.exclude.list", ConfigType::List, "Regular expressions that match the tables to exclude, in the form DATABASE.TABLE."),
        ConfigKey::new("column.include.list", ConfigType::List, "Regular expressions that match the columns to capture, in the form DATABASE.TABLE.COLUMN."),
        ConfigKey::new("column.exclude.list", ConfigType::List, "Regular expressions that match the columns to exclude, in the form DATABASE.TABLE.COLUMN."),
        ConfigKey::new("message.key.columns", ConfigType::String, "The columns that form the record key instead of the primary key, in the form DATABASE.TABLE:COLUMN,COLUMN. Separate the entries for different tables with semicolons."),
        ConfigKey::new("gtid.source.includes", ConfigType::List, "Regular expressions that match the GTID sources (originating servers) whose transactions are tracked. A source is a server_uuid in MySQL, and a domain and server_id in MariaDB.").importance(Importance::Low),
        ConfigKey::new("gtid.source.excludes", ConfigType::List, "Regular expressions that match the GTID sources (originating servers) whose transactions are ignored.").importance(Importance::Low),
        ConfigKey::new("gtid.source.filter.dml.events", ConfigType::Boolean, "Whether the connector skips row changes from servers that gtid.source.includes or gtid.source.excludes filters out.").with_default("true").importance(Importance::Low),
        ConfigKey::new("snapshot.mode", ConfigType::String, "When the connector takes a snapshot of the tables: at the first start (initial), at every start (always), or also when its stored position is no longer available (when_needed); initial_only takes the snapshot but streams no changes. The other modes read no existing rows: never streams from the beginning of the binary log, and the rest stream from its current end.").with_default("initial").valid_if(Validator::OneOfAnyCase(SnapshotMode::NAMES)),
        ConfigKey::new("snapshot.locking.mode", ConfigType::String, "How long a snapshot blocks writes to the database: until the binary log position is known (minimal), until all tables have been read (extended), or not at all (none).").with_default("minimal").valid_if(Validator::OneOfAnyCase(LockingMode::NAMES)).importance(Importance::Low),
        ConfigKey::new("snapshot.lock.timeout.ms", ConfigType::Long, "Maximum time in milliseconds that a snapshot waits to acquire its locks.").with_default("10000").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
        ConfigKey::new("snapshot.select.statement.overrides", ConfigType::List, "The tables whose snapshot uses a custom query. Specify each query in the setting snapshot.select.statement.overrides.DATABASE.TABLE."),
        ConfigKey::new("include.schema.changes", ConfigType::Boolean, "Whether the connector writes schema change (DDL) events to the topic whose name is the value of topic.prefix.").with_default("true"),
        ConfigKey::new("include.query", ConfigType::Boolean, "Whether change events include the SQL statement that changed the row, provided that the server logs it.").with_default("false").importance(Importance::Low),
        ConfigKey::new("schema.history.internal.kafka.topic", ConfigType::String, "The topic for the schema history. Ottla never reads this topic, but writes it so that Debezium's Java connector can take over.").importance(Importance::Low),
        ConfigKey::new("schema.history.internal.kafka.bootstrap.servers", ConfigType::String, "The bootstrap servers of the Kafka cluster that stores the schema history. Additional producer settings use the prefix schema.history.internal.producer.").importance(Importance::Low),
        ConfigKey::new("time.precision.mode", ConfigType::String, "How dates and times appear in change events: as numbers in a unit that matches the column's precision (adaptive_time_microseconds), in milliseconds (connect), in microseconds or nanoseconds, or as ISO strings (isostring). The task rejects the value adaptive.").with_default("adaptive_time_microseconds").valid_if(Validator::OneOfAnyCase(TimeMode::NAMES)),
        ConfigKey::new("bigint.unsigned.handling.mode", ConfigType::String, "How BIGINT UNSIGNED columns appear in change events: as signed 64-bit integers (long) or as exact decimals (precise).").with_default("long").valid_if(Validator::OneOfAnyCase(BigintMode::NAMES)),
        ConfigKey::new("enable.time.adjuster", ConfigType::Boolean, "Whether two-digit years are interpreted as years from 1970 to 2069.").with_default("true").importance(Importance::Low),
        ConfigKey::new("ottla.json.format", ConfigType::String, "How MySQL JSON values are formatted in streamed changes: as Debezium formats them (debezium), or as the server formats them, which matches snapshots (server).").with_default("debezium").valid_if(Validator::OneOfAnyCase(JsonFormat::NAMES)).importance(Importance::Low),
    ])
}

/// Keys that have no effect here, besides those of all connectors: they are for Debezium's reader of the log.
pub const WITHOUT_EFFECT: &[&str] = &[
    "binlog.buffer.size",
    "binlog.net.read.timeout",
    "binlog.net.write.timeout",
    "connect.keep.alive",
    "connect.keep.alive.interval.ms",
    "connect.keep.alive.max.reconnect.attempts",
    "connect.timeout.ms",
    "ddl.parser.type",
    "event.deserialization.failure.handling.mode",
    "gtid.ignore.on.recovery",
    "inconsistent.schema.handling.mode",
    "min.row.count.to.stream.results",
    "read.only",
    "resolve.create.table.like.schema",
    "table.ignore.builtin",
    "use.nongraceful.disconnect",
];

/// Keys that need Java, unless they have this value, besides those of all connectors.
pub const JAVA: &[(&str, &str)] = &[
    ("include.schema.comments", "false"),
    ("topic.naming.strategy", "io.debezium.schema.DefaultTopicNamingStrategy"),
];

/// The setting for which Debezium itself must run, as `KEY=VALUE`; none if these connectors can do all that is asked.
pub fn needs_java(values: &Settings) -> Option<String> {
    let is_java_lock = |mode: &&String| {
        matches!(
            mode.trim(),
            "custom" | "minimal_percona" | "minimal_percona_no_table_locks" | "minimal_at_least_once"
        )
    };
    let lock = values.get("snapshot.locking.mode").filter(is_java_lock);
    keys::needs_java(values, JAVA).or_else(|| lock.map(|mode| format!("snapshot.locking.mode={mode}")))
}

/// The keys that are set and have no effect here.
pub fn without_effect(values: &Settings) -> Vec<&str> {
    let mut keys = keys::without_effect(values, WITHOUT_EFFECT);
    // The history of structures is written for Debezium, and never read.
    let is_declared = |key: &str| MYSQL_CLASS.keys.iter().any(|declared| declared.name == key);
    let is_written = |key: &&str| key.starts_with("schema.history.internal.producer.") || is_declared(key);
    let history = values.keys().map(|key| &**key).filter(|key| key.starts_with("schema.history.internal"));
    keys.extend(history.filter(|key| !is_written(key)));
    // Debezium passes all other keys with these beginnings to its JDBC driver.
    let is_of_driver =
        |key: &&str| (key.starts_with("database.") || key.starts_with("driver.")) && !is_declared(key);
    keys.extend(values.keys().map(|key| &**key).filter(is_of_driver));
    keys.sort_unstable();
    keys.dedup();
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(key: &str, value: &str) -> Settings {
        [(key.to_owned(), value.to_owned())].into()
    }

    #[test]
    fn settings_of_java_are_named() {
        let reason = |key, value| needs_java(&values(key, value));
        assert_eq!(reason("snapshot.locking.mode", "minimal"), None);
        assert_eq!(reason("snapshot.locking.mode", "custom").unwrap(), "snapshot.locking.mode=custom");
        assert_eq!(
            reason("signal.enabled.channels", "source,jmx").unwrap(),
            "signal.enabled.channels=source,jmx"
        );
    }

    #[test]
    fn history_of_structures_is_written_and_not_read() {
        let key = "schema.history.internal.consumer.client.id";
        assert_eq!(without_effect(&values(key, "history")), [key]);
        assert_eq!(without_effect(&values("schema.history.internal.kafka.topic", "history")), [""; 0]);
        assert_eq!(without_effect(&values("topic.prefix", "shop")), [""; 0]);
    }

    #[test]
    fn keys_of_the_driver_have_no_effect() {
        for key in [
            "database.connectionTimeZone",
            "database.query.timeout.ms",
            "driver.useSSL",
            "binlog.buffer.size",
        ] {
            assert_eq!(without_effect(&values(key, "1")), [key]);
        }
        assert_eq!(without_effect(&values("database.ssl.mode", "required")), [""; 0]);
    }
}
