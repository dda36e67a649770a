//! The settings of this connector, and which of them only Debezium can follow.

use ottla_connect_core::{
    Choice, ConfigKey, ConfigType, ConnectorClass, ConnectorKind, Importance, Validator,
};
use ottla_connect_data::topics::Settings;
use ottla_debezium::{TimeMode, keys};

use super::publication::SHARED;
use super::settings::{EventForm, PublicationMode, SnapshotMode};
use super::value::modes::{HstoreMode, IntervalMode};
use crate::databases::postgres::SslMode;

/// The connector as the runtime knows it.
pub(crate) const CLASS: ConnectorClass = ConnectorClass {
    class: "io.debezium.connector.postgresql.PostgresConnector",
    kind: ConnectorKind::Source,
    version: "3.7.1.Final",
    keys: KEYS,
    needs_java,
};

/// The settings, besides `column.mask.with.N.chars` and `column.truncate.to.N.chars`.
const KEYS: &[ConfigKey] = &keys::with_common::<42, { 42 + keys::COUNT }>([
    ConfigKey::new("database.hostname", ConfigType::String, "The host name or IP address of the database server.").required(),
    ConfigKey::new("database.port", ConfigType::Int, "The port of the database server.").with_default("5432").valid_if(Validator::AtLeast(0)).importance(Importance::High),
    ConfigKey::new("database.user", ConfigType::String, "The PostgreSQL role with which the connector logs in. It requires the REPLICATION privilege.").required(),
    ConfigKey::new("database.password", ConfigType::Password, "The password of database.user.").importance(Importance::High),
    ConfigKey::new("database.dbname", ConfigType::String, "The name of the database whose changes are captured.").required(),
    ConfigKey::new("database.sslmode", ConfigType::String, "Whether the connection uses TLS, and how the server's certificate is verified.").with_default("prefer").valid_if(Validator::OneOfAnyCase(SslMode::NAMES)),
    ConfigKey::new("database.sslrootcert", ConfigType::String, "The path of a PEM file with the CA certificates to trust instead of the system's certificates."),
    ConfigKey::new("database.sslcert", ConfigType::String, "The path of a PEM file with the client's TLS certificate."),
    ConfigKey::new("database.sslkey", ConfigType::String, "The path of a PEM file with the client's private key."),
    ConfigKey::new("database.sslpassword", ConfigType::Password, "The password of the private key in database.sslkey."),
    ConfigKey::new("schema.include.list", ConfigType::List, "Regular expressions that match the schemas to capture. If it is not set, all schemas are captured.").importance(Importance::High),
    ConfigKey::new("schema.exclude.list", ConfigType::List, "Regular expressions that match the schemas to exclude."),
    ConfigKey::new("table.include.list", ConfigType::List, "Regular expressions that match the tables to read, in the form SCHEMA.TABLE.").importance(Importance::High),
    ConfigKey::new("table.exclude.list", ConfigType::List, "Regular expressions that match the tables to exclude, in the form SCHEMA.TABLE."),
    ConfigKey::new("column.include.list", ConfigType::List, "Regular expressions that match the columns to capture, in the form SCHEMA.TABLE.COLUMN."),
    ConfigKey::new("column.exclude.list", ConfigType::List, "Regular expressions that match the columns to exclude, in the form SCHEMA.TABLE.COLUMN."),
    ConfigKey::new("message.key.columns", ConfigType::String, "The columns that form the record key instead of the primary key, in the form SCHEMA.TABLE:COLUMN,COLUMN. Separate the entries for different tables with semicolons."),
    ConfigKey::new("message.prefix.include.list", ConfigType::List, "Regular expressions that match the prefixes of the logical decoding messages (pg_logical_emit_message) to capture."),
    ConfigKey::new("message.prefix.exclude.list", ConfigType::List, "Regular expressions that match the prefixes of the logical decoding messages (pg_logical_emit_message) to exclude."),
    ConfigKey::new("slot.name", ConfigType::String, "The name of the replication slot, which retains the write-ahead log for this connector. Each connector requires its own slot.").with_default("debezium"),
    ConfigKey::new("slot.drop.on.stop", ConfigType::Boolean, "Whether the replication slot is dropped when the connector stops. If true, changes made while the connector is stopped are lost.").with_default("false"),
    ConfigKey::new("slot.failover", ConfigType::Boolean, "Whether the replication slot is synchronized to standby servers, so that the connector can continue after a failover. It requires PostgreSQL 17 or later.").with_default("false"),
    ConfigKey::new("slot.max.retries", ConfigType::Int, "Maximum number of retries while another process is using the replication slot.").with_default("6").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("slot.retry.delay.ms", ConfigType::Long, "Maximum delay in milliseconds between attempts to use a replication slot that is busy. In total, the task waits for slot.max.retries times this delay.").with_default("10000").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("publication.name", ConfigType::String, "The name of the PostgreSQL publication, which determines the tables whose changes the server sends.").with_default(SHARED),
    ConfigKey::new("publication.autocreate.mode", ConfigType::String, "Which tables the connector includes when it creates a missing publication: all tables (all_tables), the tables that the include lists select (filtered), or none (no_tables). With disabled, the publication must already exist.").with_default("all_tables").valid_if(Validator::OneOfAnyCase(PublicationMode::NAMES)),
    ConfigKey::new("publish.via.partition.root", ConfigType::Boolean, "Whether changes to the partitions of a table are published as changes to the root table.").with_default("false").importance(Importance::Low),
    ConfigKey::new("replica.identity.autoset.values", ConfigType::List, "The replica identities that the connector sets on tables at startup, in the form SCHEMA.TABLE:FULL.").importance(Importance::Low),
    ConfigKey::new("snapshot.mode", ConfigType::String, "When the connector takes a snapshot of the tables: at the first start (initial), at every start (always), at the first start and whenever its stored position is no longer available (when_needed), or never (no_data, never). initial_only takes the snapshot but streams no changes.").with_default("initial").valid_if(Validator::OneOfAnyCase(SnapshotMode::NAMES)),
    ConfigKey::new("snapshot.select.statement.overrides", ConfigType::List, "The tables whose snapshot uses a custom query. Specify each query in the setting snapshot.select.statement.overrides.SCHEMA.TABLE."),
    ConfigKey::new("time.precision.mode", ConfigType::String, "How dates and times appear in change events: as numbers in a unit that matches the column's precision (adaptive), in milliseconds (connect), in microseconds or nanoseconds, or as ISO strings (isostring).").with_default("adaptive").valid_if(Validator::OneOfAnyCase(TimeMode::NAMES)),
    ConfigKey::new("interval.handling.mode", ConfigType::String, "Whether interval columns appear in change events as a number of microseconds, assuming months of average length (numeric), or as strings (string).").with_default("numeric").valid_if(Validator::OneOfAnyCase(IntervalMode::NAMES)).importance(Importance::Low),
    ConfigKey::new("hstore.handling.mode", ConfigType::String, "Whether hstore columns appear in change events as JSON strings or as maps.").with_default("json").valid_if(Validator::OneOfAnyCase(HstoreMode::NAMES)).importance(Importance::Low),
    ConfigKey::new("money.fraction.digits", ConfigType::Short, "Number of digits after the decimal point in values of the money type.").with_default("2").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("include.unknown.datatypes", ConfigType::Boolean, "Whether change events include columns of unknown data types, as raw bytes.").with_default("false").importance(Importance::Low),
    ConfigKey::new("unavailable.value.placeholder", ConfigType::String, "The placeholder that change events contain for a large (TOAST) value that an update did not change. The write-ahead log does not include such values.").with_default("__debezium_unavailable_value"),
    ConfigKey::new("read.only", ConfigType::Boolean, "Whether the connector re-snapshots tables without writing to the database's write-ahead log. If true, change streaming pauses during such a snapshot.").with_default("false").importance(Importance::Low),
    ConfigKey::new("ottla.events", ConfigType::String, "How to handle cases in which Debezium's change events would produce an incorrect copy of a table: debezium writes the same events as Debezium and warns, and consistent writes corrected events.").with_default("debezium").valid_if(Validator::OneOfAnyCase(EventForm::NAMES)).importance(Importance::Low),
    ConfigKey::new("ottla.generated.columns", ConfigType::Boolean, "Whether change events include stored generated columns, which the server recomputes for the connector. It requires ottla.events=consistent and ottla.snapshot.anew.").with_default("false").importance(Importance::Low),
    ConfigKey::new("ottla.identity.trigger", ConfigType::Boolean, "Whether the connector creates an event trigger that sets REPLICA IDENTITY FULL on a published table as soon as its primary key is dropped, so that PostgreSQL does not reject UPDATE and DELETE statements. The trigger is created only if the role has the required permission.").with_default("false").importance(Importance::Low),
    ConfigKey::new("ottla.snapshot.poll.max.bytes", ConfigType::Long, "Maximum size in bytes of an unlogged or unpublished table that the connector re-snapshots whenever the table changes; 0 disables this. It requires ottla.snapshot.anew=auto.").with_default("0").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("ottla.types.header", ConfigType::Boolean, "Whether change events list their column types in the header __ottla.types. Queries use the header when the record format does not carry these types.").with_default("false").importance(Importance::Low),
]);

/// Keys that have no effect here, besides those of all connectors.
pub const WITHOUT_EFFECT: &[&str] = &[
    "flush.lsn.source",
    "lsn.flush.mode",
    "lsn.flush.timeout.action",
    "lsn.flush.timeout.ms",
    "schema.refresh.mode",
    "snapshot.lock.timeout.ms",
    "status.update.interval.ms",
    "table.ignore.builtin",
];

/// Keys that need Java, unless they have this value, besides those of all connectors.
pub const JAVA: &[(&str, &str)] = &[
    ("plugin.name", "pgoutput"),
    ("slot.stream.params", ""),
    ("snapshot.locking.mode", "none"),
    ("sourceinfo.struct.maker", "io.debezium.connector.postgresql.PostgresSourceInfoStructMaker"),
    ("topic.naming.strategy", "io.debezium.schema.SchemaTopicNamingStrategy"),
    ("xmin.fetch.interval.ms", "0"),
];

/// The setting for which Debezium itself must run, as `KEY=VALUE`; none if this connector can do all that is asked.
pub fn needs_java(values: &Settings) -> Option<String> {
    keys::needs_java(values, JAVA)
}

/// The keys that are set and have no effect here.
pub fn without_effect(values: &Settings) -> Vec<&str> {
    let mut found = keys::without_effect(values, WITHOUT_EFFECT);
    // Debezium hands such keys to its driver.
    let is_for_driver = |key: &&str| {
        let is_known = KEYS.iter().any(|known| known.name == *key) || *key == "database.initial.statements";
        key.starts_with("driver.") || key.starts_with("database.") && !is_known
    };
    found.extend(values.keys().map(|key| &**key).filter(is_for_driver));
    found.sort_unstable();
    found.dedup();
    found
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
        assert_eq!(reason("plugin.name", "pgoutput"), None);
        assert_eq!(reason("plugin.name", "decoderbufs").unwrap(), "plugin.name=decoderbufs");
        assert_eq!(reason("snapshot.mode", "custom").unwrap(), "snapshot.mode=custom");
        assert_eq!(reason("snapshot.mode", "initial"), None);
        assert!(reason("column.mask.hash.SHA-256.with.salt.x", "public.a.b").is_some());
    }

    #[test]
    fn sizes_of_queues_have_no_effect() {
        assert_eq!(without_effect(&values("max.queue.size", "9")), ["max.queue.size"]);
        assert_eq!(without_effect(&values("database.sslfactory", "x")), ["database.sslfactory"]);
        for key in ["topic.prefix", "database.sslmode", "read.only"] {
            assert_eq!(without_effect(&values(key, "x")), [""; 0]);
        }
    }
}
