//! The settings of both classes, and which of them only Java can follow.

use ottla_connect_core::{
    Choice, ConfigKey, ConfigType, ConnectorClass, ConnectorKind, DefaultValue, GUESS_COLUMNS, Importance,
    Validator, changed_without_effect,
};
use ottla_connect_data::topics::Settings;
use ottla_debezium::unavailable::PLACEHOLDER;

use super::pgvector::VECTOR_FIELDS;
use super::settings::{InsertMode, KeyMode, TIME_UNITS};
use super::url;

pub(super) const DEBEZIUM: ConnectorClass = ConnectorClass {
    class: "io.debezium.connector.jdbc.JdbcSinkConnector",
    kind: ConnectorKind::Sink,
    version: "3.7.1.Final",
    keys: DEBEZIUM_KEYS,
    needs_java: |settings| needs_java(settings, DEBEZIUM_JAVA),
};

pub(super) const CONFLUENT: ConnectorClass = ConnectorClass {
    class: "io.confluent.connect.jdbc.JdbcSinkConnector",
    kind: ConnectorKind::Sink,
    version: "10.9.0",
    keys: CONFLUENT_KEYS,
    needs_java: |settings| needs_java(settings, CONFLUENT_JAVA),
};

pub(super) const URL: ConfigKey = ConfigKey::new("connection.url", ConfigType::String, "The JDBC URL of the database, such as jdbc:postgresql://localhost:5432/shop, jdbc:mysql://localhost/shop or jdbc:mariadb://localhost/shop. If it lists several hosts, separated by commas, the connector uses the first host that accepts writes.").required();
pub(super) const PASSWORD: ConfigKey =
    ConfigKey::new("connection.password", ConfigType::Password, "The password of the database user.")
        .importance(Importance::High);
const MODES: Validator = Validator::OneOfAnyCase(InsertMode::NAMES);
const INSERT_MODE: &str = "How records are written: insert adds a new row for each record, upsert inserts or replaces the row with the record's key, and update changes that row only if it exists.";
const DELETE: &str = "Whether delete events and tombstones delete the row with the record's key.";

pub(super) const DEBEZIUM_KEYS: &[ConfigKey] = &[
    URL,
    ConfigKey::new("connection.username", ConfigType::String, "The database user with which the sink writes.").required(),
    PASSWORD,
    ConfigKey::new("insert.mode", ConfigType::String, INSERT_MODE).with_default("insert").valid_if(MODES),
    ConfigKey::new("primary.key.mode", ConfigType::String, "Where the primary key columns come from: the record's key (record_key), value (record_value) or headers (record_header), or its topic, partition and offset (kafka).").with_default("none").valid_if(Validator::OneOfAnyCase(KeyMode::NAMES)).importance(Importance::High),
    ConfigKey::new("primary.key.fields", ConfigType::List, "The fields that form the primary key; the default is all fields of the record key, value or headers that primary.key.mode selects. If the record key is a primitive value, specify one column name."),
    ConfigKey::new("delete.enabled", ConfigType::Boolean, DELETE).with_default("false"),
    ConfigKey::new("truncate.enabled", ConfigType::Boolean, "Whether a truncate event from the source also truncates the target table.").with_default("false"),
    ConfigKey::new("schema.evolution", ConfigType::String, "With basic, the sink creates missing tables and columns from the record schemas, widens columns, and drops NOT NULL constraints when the source database's changes require it. The sink never removes columns.").with_default("none").valid_if(Validator::OneOfAnyCase(&["none", "validate-only", "basic"])),
    ConfigKey::new("collection.name.format", ConfigType::String, "The name of the target table, as TABLE or SCHEMA.TABLE. ${topic} is replaced by the topic name with underscores for dots, and placeholders such as ${source.table} by fields of the change event's source block.").with_default("${topic}"),
    ConfigKey::new("table.name.format", ConfigType::String, "The former name of collection.name.format.").importance(Importance::Low),
    ConfigKey::new("quote.identifiers", ConfigType::Boolean, "Whether table and column names keep their letter case in PostgreSQL. In MySQL, they always keep it.").with_default("false").importance(Importance::Low),
    ConfigKey::new("field.include.list", ConfigType::List, "The record fields that the sink writes, in the form FIELD or TOPIC:FIELD. If it is not set, all fields are written."),
    ConfigKey::new("field.exclude.list", ConfigType::List, "The record fields that the sink does not write, in the form FIELD or TOPIC:FIELD."),
    ConfigKey::new("batch.size", ConfigType::Int, "Maximum number of records that one SQL statement writes.").with_default("500").valid_if(Validator::AtLeast(1)),
    ConfigKey::new("dialect.postgres.postgis.schema", ConfigType::String, "The database schema in which the PostGIS extension is installed.").with_default("public").importance(Importance::Low),
    PLACEHOLDER,
    UNITS,
    VECTORS,
    GUESS_COLUMNS,
    no_effect("connection.pool.min_size", ConfigType::Int, "5"),
    no_effect("connection.pool.max_size", ConfigType::Int, "32"),
    no_effect("connection.pool.timeout", ConfigType::Long, "1800"),
    no_effect("connection.restart.on.errors", ConfigType::Boolean, "false"),
    ignored("dialect.postgres.unnest.insert.enabled", ConfigType::Boolean, "false", "No effect here: rows for PostgreSQL are always sent as arrays."),
    no_effect("flush.max.retries", ConfigType::Int, "5"),
    no_effect("flush.retry.delay.ms", ConfigType::Long, "1000"),
    ignored("keyed.message.batch.mode", ConfigType::String, "deduplication", BATCHES),
    ignored("use.reduction.buffer", ConfigType::Boolean, "false", BATCHES),
    ignored("use.time.zone", ConfigType::String, "UTC", TIMES),
];

pub(super) const CONFLUENT_KEYS: &[ConfigKey] = &[
    URL,
    ConfigKey::new("connection.user", ConfigType::String, "The database user with which the sink writes.").importance(Importance::High),
    PASSWORD,
    ConfigKey::new("insert.mode", ConfigType::String, INSERT_MODE).with_default("insert").valid_if(MODES).importance(Importance::High),
    ConfigKey::new("pk.mode", ConfigType::String, "Where the primary key columns come from: the record's key (record_key) or value (record_value), or its topic, partition and offset (kafka).").with_default("none").valid_if(Validator::OneOfAnyCase(&["none", "kafka", "record_key", "record_value"])).importance(Importance::High),
    ConfigKey::new("pk.fields", ConfigType::List, "The fields that form the primary key; the default is all fields of the record key or value that pk.mode selects. Specify one column name for a primitive record key, or three names to rename the columns of pk.mode=kafka.").with_default(""),
    ConfigKey::new("delete.enabled", ConfigType::Boolean, DELETE).with_default("false"),
    ConfigKey::new("auto.create", ConfigType::Boolean, "Whether the sink creates missing tables from the record schemas.").with_default("false"),
    ConfigKey::new("auto.evolve", ConfigType::Boolean, "Whether the sink adds missing columns from the record schemas, widens columns, and drops NOT NULL constraints when the source database's changes require it. The sink never removes columns.").with_default("false"),
    ConfigKey::new("table.name.format", ConfigType::String, "The name of the target table, as TABLE or SCHEMA.TABLE. ${topic} is replaced by the topic name.").with_default("${topic}").valid_if(Validator::NonEmpty),
    ConfigKey::new("quote.sql.identifiers", ConfigType::String, "With always, table and column names keep their letter case in PostgreSQL. In MySQL, they always keep it.").with_default("always").valid_if(Validator::OneOfAnyCase(&["always", "never"])),
    ConfigKey::new("fields.whitelist", ConfigType::List, "The record fields that the sink writes in addition to the primary key. If it is not set, all fields are written.").with_default(""),
    ConfigKey::new("string.output.value.column.name", ConfigType::String, "The column that stores record values that are plain strings.").with_default("record_value").valid_if(Validator::NonEmpty).importance(Importance::Low),
    ConfigKey::new("replace.null.with.default", ConfigType::Boolean, "Whether the sink writes the default value from a field's schema when the field is null.").with_default("false").importance(Importance::Low),
    ConfigKey::new("batch.size", ConfigType::Int, "Maximum number of records that one SQL statement writes.").with_default("3000").valid_if(Validator::AtLeast(0)),
    PLACEHOLDER,
    UNITS,
    VECTORS,
    GUESS_COLUMNS,
    no_effect("connection.attempts", ConfigType::Int, "3"),
    no_effect("connection.backoff.ms", ConfigType::Long, "10000"),
    ignored("date.calendar.system", ConfigType::String, "LEGACY", TIMES),
    ignored("date.timezone", ConfigType::String, "DB_TIMEZONE", TIMES),
    no_effect("max.retries", ConfigType::Int, "10"),
    ignored("mssql.use.merge.holdlock", ConfigType::Boolean, "true", "No effect here: it is for SQL Server."),
    no_effect("retry.backoff.ms", ConfigType::Int, "3000"),
    ignored("table.types", ConfigType::List, "TABLE", "No effect here: tables of all kinds and views are written."),
    ignored("timestamp.precision.mode", ConfigType::String, "microseconds", TIMES),
];

const UNITS: ConfigKey = ConfigKey::new(TIME_UNITS, ConfigType::List, "The unit of numbers that records without a schema write to date and time columns: seconds, milliseconds, microseconds or nanoseconds. Use FIELD:UNIT for one field, and UNIT alone for all other fields.").importance(Importance::Low);

const VECTORS: ConfigKey = ConfigKey::new(
    VECTOR_FIELDS,
    ConfigType::List,
    "The fields (case-insensitive) for which the sink creates pgvector columns, as FIELD, FIELD:N, FIELD:halfvec or FIELD:halfvec(N), or * for all arrays of floating-point numbers; without N, the first vector determines the dimensions. If it is set, the sink also creates tables and columns for records without a schema.",
);

const CONNECTIONS: &str =
    "No effect here: each task has one connection, and keeps reconnecting until it succeeds.";
const BATCHES: &str =
    "No effect here: changes to the same key within a batch are merged whenever the result is the same.";
const TIMES: &str = "No effect here: times are written unchanged, in UTC and in the Gregorian calendar.";

/// A key about connections and their repetition.
pub(super) const fn no_effect(name: &'static str, kind: ConfigType, default: &'static str) -> ConfigKey {
    ignored(name, kind, default, CONNECTIONS)
}

pub(crate) const fn ignored(
    name: &'static str,
    kind: ConfigType,
    default: &'static str,
    documentation: &'static str,
) -> ConfigKey {
    ConfigKey { default: DefaultValue::Value(default), ..ConfigKey::new(name, kind, documentation) }
        .importance(Importance::Low)
}

/// The keys, and the parameters of the URL, that are set and have no effect.
pub(super) fn without_effect(keys: &[ConfigKey], settings: &Settings) -> Vec<String> {
    let parameters = url::without_effect(settings.get(URL.name).map_or("", |url| url.trim()));
    let parameters = parameters.into_iter().map(|name| format!("{name} in {}", URL.name));
    changed_without_effect(keys, settings).into_iter().chain(parameters).collect()
}

/// Keys that need Java, unless they have this value, or one of these with `|` between them. A dot at the end stands for all keys that begin so.
pub const DEBEZIUM_JAVA: &[(&str, &str)] = &[
    ("cloud.events.schema.name.pattern", ".*CloudEvents\\.Envelope$"),
    ("collection.naming.strategy", "io.debezium.sink.naming.DefaultCollectionNamingStrategy"),
    ("collection.table.format", "${table}"),
    ("column.naming.strategy", "io.debezium.connector.jdbc.naming.DefaultColumnNamingStrategy"),
    ("connection.provider", ""),
    ("hibernate.", ""),
    ("table.naming.strategy", "io.debezium.connector.jdbc.naming.DefaultTableNamingStrategy"),
];

/// Keys that need Java, unless they have this value.
pub const CONFLUENT_JAVA: &[(&str, &str)] = &[
    ("db.timezone", "UTC"),
    ("dialect.name", "PostgreSqlDatabaseDialect|MySqlDatabaseDialect"),
    ("jdbc.credentials.provider.", ""),
    ("timestamp.fields.list", ""),
];

/// The setting for which the Java class must run, as `KEY=VALUE`.
pub fn needs_java(settings: &Settings, keys: &[(&str, &str)]) -> Option<String> {
    // The rest of the URL may hold a password.
    if let Some(reason) = settings.get("connection.url").and_then(|url| url::java_reason(url.trim())) {
        return Some(format!("connection.url={reason}"));
    }
    let asks_for_java = |(key, value): &(&String, &String)| {
        let is_key = |known: &str| *key == known || known.ends_with('.') && key.starts_with(known);
        let value = value.trim();
        keys.iter().any(|(known, plain)| {
            is_key(known) && !value.is_empty() && !plain.split('|').any(|plain| value == plain)
        })
    };
    settings.iter().find(asks_for_java).map(|(key, value)| format!("{key}={value}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_of_java_are_named() {
        let reason = |class: ConnectorClass, key: &str, value: &str| {
            (class.needs_java)(&[(key.to_owned(), value.to_owned())].into()).unwrap_or_default()
        };
        for (class, key, value, expected) in [
            (DEBEZIUM, "connection.url", "jdbc:postgresql://a/b?password=x", ""),
            (DEBEZIUM, "connection.url", "${env:DATABASE}", ""),
            (DEBEZIUM, "connection.url", "jdbc:mysql://a/b?password=x", ""),
            (DEBEZIUM, "connection.url", "jdbc:oracle:thin:a/x@b", "connection.url=jdbc:oracle"),
            (
                CONFLUENT,
                "connection.url",
                "jdbc:postgresql://a/b?password=x&socketFactory=y.Z",
                "connection.url=jdbc:postgresql with socketFactory",
            ),
            (DEBEZIUM, "hibernate.c3p0.timeout", "9", "hibernate.c3p0.timeout=9"),
            (DEBEZIUM, "db.timezone", "Europe/Berlin", ""),
            (CONFLUENT, "db.timezone", "Europe/Berlin", "db.timezone=Europe/Berlin"),
            (CONFLUENT, "db.timezone", "UTC", ""),
            (CONFLUENT, "dialect.name", "MySqlDatabaseDialect", ""),
            (CONFLUENT, "dialect.name", "Db2DatabaseDialect", "dialect.name=Db2DatabaseDialect"),
        ] {
            assert_eq!(reason(class, key, value), expected, "{key}={value}");
        }
    }

    #[test]
    fn keys_and_parameters_without_effect_are_named() {
        let settings = [
            (
                "connection.url",
                "jdbc:postgresql://a/b?sslmode=require&options=-c%20a=b&reWriteBatchedInserts=true",
            ),
            ("use.time.zone", "Europe/Berlin"),
            ("flush.max.retries", "5"),
            ("batch.size", "7"),
        ];
        let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        assert_eq!(
            without_effect(DEBEZIUM_KEYS, &settings),
            ["use.time.zone", "reWriteBatchedInserts in connection.url"]
        );
    }
}
