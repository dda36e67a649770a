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
    ConfigKey::new("database.hostname", ConfigType::String, "The host of the database.").required(),
    ConfigKey::new("database.port", ConfigType::Int, "The port of the database.").with_default("5432").valid_if(Validator::AtLeast(0)).importance(Importance::High),
    ConfigKey::new("database.user", ConfigType::String, "The role that reads. It needs the right to replicate.").required(),
    ConfigKey::new("database.password", ConfigType::Password, "The password of database.user.").importance(Importance::High),
    ConfigKey::new("database.dbname", ConfigType::String, "The database.").required(),
    ConfigKey::new("database.sslmode", ConfigType::String, "Whether the connection is encrypted, and whether the server's certificate is checked.").with_default("prefer").valid_if(Validator::OneOfAnyCase(SslMode::NAMES)),
    ConfigKey::new("database.sslrootcert", ConfigType::String, "A file in PEM with the certificates to trust, instead of the system's."),
    ConfigKey::new("database.sslcert", ConfigType::String, "A file in PEM with the client's certificate."),
    ConfigKey::new("database.sslkey", ConfigType::String, "A file in PEM with the client's private key."),
    ConfigKey::new("database.sslpassword", ConfigType::Password, "The password of database.sslkey."),
    ConfigKey::new("schema.include.list", ConfigType::List, "Regular expressions for the schemas to read. Without a list, all are read.").importance(Importance::High),
    ConfigKey::new("schema.exclude.list", ConfigType::List, "Regular expressions for the schemas to leave out."),
    ConfigKey::new("table.include.list", ConfigType::List, "Regular expressions for the tables to read, as SCHEMA.TABLE.").importance(Importance::High),
    ConfigKey::new("table.exclude.list", ConfigType::List, "Regular expressions for the tables to leave out, as SCHEMA.TABLE."),
    ConfigKey::new("column.include.list", ConfigType::List, "Regular expressions for the columns to read, as SCHEMA.TABLE.COLUMN."),
    ConfigKey::new("column.exclude.list", ConfigType::List, "Regular expressions for the columns to leave out, as SCHEMA.TABLE.COLUMN."),
    ConfigKey::new("message.key.columns", ConfigType::String, "Columns that form the key instead of the primary key: SCHEMA.TABLE:COLUMN,COLUMN, with semicolons between tables."),
    ConfigKey::new("message.prefix.include.list", ConfigType::List, "Regular expressions for the prefixes of messages that pg_logical_emit_message writes."),
    ConfigKey::new("message.prefix.exclude.list", ConfigType::List, "Regular expressions for the prefixes of messages to leave out."),
    ConfigKey::new("slot.name", ConfigType::String, "The replication slot, which keeps the log for this connector. Each connector needs its own.").with_default("debezium"),
    ConfigKey::new("slot.drop.on.stop", ConfigType::Boolean, "Whether the slot is dropped when the connector stops. Changes in between are then lost.").with_default("false"),
    ConfigKey::new("slot.failover", ConfigType::Boolean, "Whether standbys keep the slot, too, so that the connector goes on after a failover. Needs PostgreSQL 17.").with_default("false"),
    ConfigKey::new("slot.max.retries", ConfigType::Int, "How often to try again while another process reads the slot.").with_default("6").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("slot.retry.delay.ms", ConfigType::Long, "The longest pause between attempts to read a slot that is in use. In all, the task waits slot.max.retries times as long.").with_default("10000").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("publication.name", ConfigType::String, "The publication, which says which tables the server sends.").with_default(SHARED),
    ConfigKey::new("publication.autocreate.mode", ConfigType::String, "For which tables the connector creates a missing publication: all, those of the include lists (filtered), or none. With disabled, it must exist.").with_default("all_tables").valid_if(Validator::OneOfAnyCase(PublicationMode::NAMES)),
    ConfigKey::new("publish.via.partition.root", ConfigType::Boolean, "Whether changes of partitions count as changes of their root table.").with_default("false").importance(Importance::Low),
    ConfigKey::new("replica.identity.autoset.values", ConfigType::List, "Replica identities to set at the start, as SCHEMA.TABLE:FULL.").importance(Importance::Low),
    ConfigKey::new("snapshot.mode", ConfigType::String, "When tables are read as a whole: at the first start (initial), at each (always), also if the stored position is gone (when_needed), or not at all (no_data, never). With initial_only, no changes follow.").with_default("initial").valid_if(Validator::OneOfAnyCase(SnapshotMode::NAMES)),
    ConfigKey::new("snapshot.select.statement.overrides", ConfigType::List, "Tables whose snapshot comes from a query, which stands in this key followed by a dot and SCHEMA.TABLE."),
    ConfigKey::new("time.precision.mode", ConfigType::String, "How dates and times are written: as numbers in the unit that suits the column (adaptive), in milliseconds (connect), in the named unit, or as text (isostring).").with_default("adaptive").valid_if(Validator::OneOfAnyCase(TimeMode::NAMES)),
    ConfigKey::new("interval.handling.mode", ConfigType::String, "Whether an interval becomes microseconds, with months of average length, or text.").with_default("numeric").valid_if(Validator::OneOfAnyCase(IntervalMode::NAMES)).importance(Importance::Low),
    ConfigKey::new("hstore.handling.mode", ConfigType::String, "Whether an hstore becomes text in JSON or a map.").with_default("json").valid_if(Validator::OneOfAnyCase(HstoreMode::NAMES)).importance(Importance::Low),
    ConfigKey::new("money.fraction.digits", ConfigType::Short, "How many digits money has behind the point.").with_default("2").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("include.unknown.datatypes", ConfigType::Boolean, "Whether events have columns of unknown types, as bytes.").with_default("false").importance(Importance::Low),
    ConfigKey::new("unavailable.value.placeholder", ConfigType::String, "What stands for a large value that an update did not touch, since the log lacks it.").with_default("__debezium_unavailable_value"),
    ConfigKey::new("read.only", ConfigType::Boolean, "Whether tables are read again without a write to the log. Changes then wait meanwhile.").with_default("false").importance(Importance::Low),
    ConfigKey::new("ottla.events", ConfigType::String, "What counts where Debezium's events would make a wrong copy: debezium keeps them and warns, consistent corrects them.").with_default("debezium").valid_if(Validator::OneOfAnyCase(EventForm::NAMES)).importance(Importance::Low),
    ConfigKey::new("ottla.generated.columns", ConfigType::Boolean, "Whether changes have stored generated columns, which the server then computes again for the connector. That needs ottla.events=consistent and ottla.snapshot.anew.").with_default("false").importance(Importance::Low),
    ConfigKey::new("ottla.identity.trigger", ConfigType::Boolean, "Whether an event trigger gives a published table REPLICA IDENTITY FULL in the statement that drops its primary key, so that PostgreSQL refuses no UPDATE or DELETE. It is created only if the role may do that.").with_default("false").importance(Importance::Low),
    ConfigKey::new("ottla.snapshot.poll.max.bytes", ConfigType::Long, "Up to this size, a table that is unlogged or not published gets a new snapshot after it has changed. 0 turns that off. It needs ottla.snapshot.anew=auto.").with_default("0").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("ottla.types.header", ConfigType::Boolean, "Whether events have the types of their columns in the header __ottla.types, for queries over formats that lack them.").with_default("false").importance(Importance::Low),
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
