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
    let documentation =
        "Whether the connection is encrypted, and whether the server's certificate is checked.";
    ConfigKey::new("database.ssl.mode", ConfigType::String, documentation)
        .with_default(default)
        .valid_if(Validator::OneOfAnyCase(names))
}

/// All settings, besides `column.mask.with.N.chars` and `column.truncate.to.N.chars`. The two products differ in one.
const fn own_keys(ssl_mode: ConfigKey) -> [ConfigKey; OWN + keys::COUNT] {
    keys::with_common([
        ConfigKey::new("database.hostname", ConfigType::String, "The host of the database.").required(),
        ConfigKey::new("database.port", ConfigType::Int, "The port of the database.").with_default("3306").valid_if(Validator::AtLeast(0)).importance(Importance::High),
        ConfigKey::new("database.user", ConfigType::String, "The user that reads. It needs SELECT, RELOAD, SHOW DATABASES, REPLICATION SLAVE and REPLICATION CLIENT.").required(),
        ConfigKey::new("database.password", ConfigType::Password, "The password of database.user.").importance(Importance::High),
        ConfigKey::new("database.server.id", ConfigType::Int, "The number by which the server knows this reader of its log. Without one, it follows from the name of the connector.").valid_if(Validator::AtLeast(1)),
        ssl_mode,
        ConfigKey::new("database.ssl.keystore", ConfigType::String, "A key store with the client's key and certificate, in a format of Java or in PEM."),
        ConfigKey::new("database.ssl.keystore.password", ConfigType::Password, "The password of the key store."),
        ConfigKey::new("database.ssl.truststore", ConfigType::String, "A key store with the certificates to trust, instead of the system's."),
        ConfigKey::new("database.ssl.truststore.password", ConfigType::Password, "The password of the trust store."),
        ConfigKey::new("database.include.list", ConfigType::List, "Regular expressions for the databases to read. Without a list, all are read.").importance(Importance::High),
        ConfigKey::new("database.exclude.list", ConfigType::List, "Regular expressions for the databases to leave out."),
        ConfigKey::new("table.include.list", ConfigType::List, "Regular expressions for the tables to read, as DATABASE.TABLE.").importance(Importance::High),
        ConfigKey::new("table.exclude.list", ConfigType::List, "Regular expressions for the tables to leave out, as DATABASE.TABLE."),
        ConfigKey::new("column.include.list", ConfigType::List, "Regular expressions for the columns to read, as DATABASE.TABLE.COLUMN."),
        ConfigKey::new("column.exclude.list", ConfigType::List, "Regular expressions for the columns to leave out, as DATABASE.TABLE.COLUMN."),
        ConfigKey::new("message.key.columns", ConfigType::String, "Columns that form the key instead of the primary key: DATABASE.TABLE:COLUMN,COLUMN, with semicolons between tables."),
        ConfigKey::new("gtid.source.includes", ConfigType::List, "Regular expressions for the servers whose transactions count: server_uuid in MySQL, domain and server_id in MariaDB.").importance(Importance::Low),
        ConfigKey::new("gtid.source.excludes", ConfigType::List, "Regular expressions for the servers whose transactions do not count.").importance(Importance::Low),
        ConfigKey::new("gtid.source.filter.dml.events", ConfigType::Boolean, "Whether changes have no events if the transactions of their server do not count.").with_default("true").importance(Importance::Low),
        ConfigKey::new("snapshot.mode", ConfigType::String, "When tables are read as a whole: at the first start (initial), at each (always), or also if the stored position is gone (when_needed). With initial_only, no changes follow. The other modes read no rows: never takes changes from the beginning of the log, the rest from now on.").with_default("initial").valid_if(Validator::OneOfAnyCase(SnapshotMode::NAMES)),
        ConfigKey::new("snapshot.locking.mode", ConfigType::String, "How long a snapshot keeps others from writing: until its position is known (minimal), until all tables are read (extended), or not at all.").with_default("minimal").valid_if(Validator::OneOfAnyCase(LockingMode::NAMES)).importance(Importance::Low),
        ConfigKey::new("snapshot.lock.timeout.ms", ConfigType::Long, "How long a snapshot waits for its locks.").with_default("10000").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
        ConfigKey::new("snapshot.select.statement.overrides", ConfigType::List, "Tables whose snapshot comes from a query, which stands in this key followed by a dot and DATABASE.TABLE."),
        ConfigKey::new("include.schema.changes", ConfigType::Boolean, "Whether changes of the structure have events, in the topic that has the prefix as its name.").with_default("true"),
        ConfigKey::new("include.query", ConfigType::Boolean, "Whether events name the statement that changed the row, if the server logs it.").with_default("false").importance(Importance::Low),
        ConfigKey::new("schema.history.internal.kafka.topic", ConfigType::String, "The topic for the history of structures. It is written so that Debezium in Java can take over, and is never read.").importance(Importance::Low),
        ConfigKey::new("schema.history.internal.kafka.bootstrap.servers", ConfigType::String, "The cluster with the history of structures. Further settings of its producer stand behind schema.history.internal.producer.").importance(Importance::Low),
        ConfigKey::new("time.precision.mode", ConfigType::String, "How dates and times are written: as numbers in the unit that suits the column (adaptive_time_microseconds), in milliseconds (connect), in the named unit, or as text (isostring). A task refuses adaptive.").with_default("adaptive_time_microseconds").valid_if(Validator::OneOfAnyCase(TimeMode::NAMES)),
        ConfigKey::new("bigint.unsigned.handling.mode", ConfigType::String, "How unsigned bigint is written: as 64 bits with a sign, or exactly.").with_default("long").valid_if(Validator::OneOfAnyCase(BigintMode::NAMES)),
        ConfigKey::new("enable.time.adjuster", ConfigType::Boolean, "Whether years of two digits belong to 1970 to 2069.").with_default("true").importance(Importance::Low),
        ConfigKey::new("ottla.json.format", ConfigType::String, "How changes print MySQL's JSON values: as Debezium does, or as the server does in snapshots.").with_default("debezium").valid_if(Validator::OneOfAnyCase(JsonFormat::NAMES)).importance(Importance::Low),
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
