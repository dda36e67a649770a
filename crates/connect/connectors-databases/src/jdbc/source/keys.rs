//! The settings of Confluent's source, and which of them only Java can follow.

use ottla_connect_core::{ConfigKey, ConfigType, ConnectorClass, ConnectorKind, Importance, Validator};

use super::super::keys::{PASSWORD, URL, ignored, needs_java, no_effect};

pub(super) const CLASS: ConnectorClass = ConnectorClass {
    class: "io.confluent.connect.jdbc.JdbcSourceConnector",
    kind: ConnectorKind::Source,
    version: "10.9.0",
    keys: KEYS,
    needs_java: |settings| needs_java(settings, JAVA),
};

pub(super) const MODES: &[&str] = &["bulk", "incrementing", "timestamp", "timestamp+incrementing"];
pub(super) const MAPPINGS: &[&str] = &["none", "precision_only", "best_fit", "best_fit_eager_double"];

pub(super) const KEYS: &[ConfigKey] = &[
    URL,
    ConfigKey::new("connection.user", ConfigType::String, "The database user with which the connector reads.").importance(Importance::High),
    PASSWORD,
    ConfigKey::new("mode", ConfigType::String, "How the connector finds new rows: bulk rereads whole tables, incrementing uses an increasing ID column, timestamp uses a modification time column, and timestamp+incrementing also distinguishes rows with equal timestamps. No mode detects deleted rows; use a CDC source for that.").required().valid_if(Validator::OneOf(MODES)),
    ConfigKey::new("topic.prefix", ConfigType::String, "The prefix that is added to a table's name to form its topic name. If query is set, this is the full topic name.").required(),
    ConfigKey::new("incrementing.column.name", ConfigType::String, "The column whose value increases with each new row. If it is not set, the connector uses the table's auto-increment column.").with_default(""),
    ConfigKey::new("timestamp.column.name", ConfigType::List, "The columns that contain a row's modification time. The connector uses the first column that is not null.").with_default(""),
    ConfigKey::new("timestamp.delay.interval.ms", ConfigType::Long, "Minimum age in milliseconds that a row must have before it is read. The delay gives transactions with earlier timestamps time to commit.").with_default("0").valid_if(Validator::AtLeast(0)).importance(Importance::High),
    ConfigKey::new("timestamp.initial", ConfigType::Long, "The timestamp, in milliseconds since the Unix epoch, from which the first query reads rows. -1 means the current time.").importance(Importance::Low),
    ConfigKey::new("table.whitelist", ConfigType::List, "The names of the tables to read, in the form TABLE or SCHEMA.TABLE.").with_default(""),
    ConfigKey::new("table.blacklist", ConfigType::List, "The names of the tables to exclude, in the form TABLE or SCHEMA.TABLE.").with_default(""),
    ConfigKey::new("table.include.list", ConfigType::List, "Regular expressions that match the tables to read, in the form SCHEMA.TABLE.").with_default(""),
    ConfigKey::new("table.exclude.list", ConfigType::List, "Regular expressions that match the tables to exclude, in the form SCHEMA.TABLE.").with_default(""),
    ConfigKey::new("incrementing.column.mapping", ConfigType::List, "Sets the incrementing column per table, as a list of REGEX:COLUMN, where REGEX matches table names.").with_default(""),
    ConfigKey::new("timestamp.columns.mapping", ConfigType::List, "Sets the timestamp columns per table, as a list of REGEX:[COLUMN|COLUMN], where REGEX matches table names.").with_default(""),
    ConfigKey::new("schema.pattern", ConfigType::String, "An SQL LIKE pattern that selects the PostgreSQL schemas whose tables are read.").importance(Importance::High),
    ConfigKey::new("catalog.pattern", ConfigType::String, "An SQL LIKE pattern that selects the MySQL databases whose tables are read. If it is not set, only the database in the URL is read."),
    ConfigKey::new("table.types", ConfigType::List, "The types of tables to read: TABLE, VIEW and, in PostgreSQL, also PARTITIONED TABLE, MATERIALIZED VIEW and FOREIGN TABLE. An individual partition has the type TABLE.").with_default("TABLE").importance(Importance::Low),
    ConfigKey::new("query", ConfigType::String, "A custom query whose result is read instead of tables. Unless the mode is bulk, the connector appends a WHERE clause to it.").with_default(""),
    ConfigKey::new("query.suffix", ConfigType::String, "SQL text that the connector appends to each query.").with_default("").importance(Importance::Low),
    ConfigKey::new("poll.interval.ms", ConfigType::Int, "Interval in milliseconds at which each table is polled for new rows.").with_default("5000").valid_if(Validator::AtLeast(0)).importance(Importance::High),
    ConfigKey::new("table.poll.interval.ms", ConfigType::Long, "Interval in milliseconds at which the connector checks for new tables.").with_default("60000").importance(Importance::Low),
    ConfigKey::new("batch.max.rows", ConfigType::Int, "Maximum number of rows to read in one batch.").with_default("1000").valid_if(Validator::AtLeast(1)).importance(Importance::Low),
    ConfigKey::new("numeric.mapping", ConfigType::String, "How PostgreSQL numeric columns are mapped: none uses Kafka Connect's Decimal, and precision_only uses integers for columns without a fraction. best_fit also uses floating-point numbers if the digits fit, and best_fit_eager_double uses them for every column with a fraction.").valid_if(Validator::OneOfAnyCase(MAPPINGS)).importance(Importance::Low),
    ConfigKey::new("numeric.precision.mapping", ConfigType::Boolean, "The former way to set numeric.mapping=precision_only.").with_default("false").importance(Importance::Low),
    ConfigKey::new("db.timezone", ConfigType::String, "The time zone assumed for columns that have no time zone, such as Europe/Berlin.").with_default("UTC"),
    ConfigKey::new("validate.non.null", ConfigType::Boolean, "Whether the incrementing and timestamp columns must be declared NOT NULL. Rows with null in these columns are never read.").with_default("true").importance(Importance::Low),
    no_effect("connection.attempts", ConfigType::Int, "3"),
    no_effect("connection.backoff.ms", ConfigType::Long, "10000"),
    ignored("max.buffer.size", ConfigType::Int, "0", "No effect here: the runtime limits the memory of tasks."),
    ignored("poll.linger.ms", ConfigType::Long, "5000", "No effect here: rows become records as they arrive."),
    ignored("query.masked", ConfigType::Boolean, "false", "No effect here: the query is shown with the other settings."),
    no_effect("query.retry.attempts", ConfigType::Int, "-1"),
    ignored("quote.sql.identifiers", ConfigType::String, "always", "No effect here: names are always quoted."),
];

/// Keys that need Java, unless they have this value.
pub const JAVA: &[(&str, &str)] = &[
    ("date.calendar.system", "LEGACY"),
    ("dialect.name", "PostgreSqlDatabaseDialect|MySqlDatabaseDialect"),
    ("jdbc.credentials.provider.", ""),
    ("timestamp.granularity", "connect_logical"),
    ("transaction.isolation.mode", "DEFAULT"),
];
