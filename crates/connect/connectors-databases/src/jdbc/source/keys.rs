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
    ConfigKey::new("connection.user", ConfigType::String, "The role that reads.").importance(Importance::High),
    PASSWORD,
    ConfigKey::new("mode", ConfigType::String, "How new rows are found: bulk reads whole tables each time; incrementing reads rows whose number is higher than that of the last one; timestamp reads rows that have changed since then; both together also tell rows with the same time apart. No mode sees deleted rows, which only the connectors that read the database's log do.").required().valid_if(Validator::OneOf(MODES)),
    ConfigKey::new("topic.prefix", ConfigType::String, "What stands before the table's name in the name of its topic. With a query, it is the topic's whole name.").required(),
    ConfigKey::new("incrementing.column.name", ConfigType::String, "The column whose number grows with each new row. Without a name, it is the one that the server numbers.").with_default(""),
    ConfigKey::new("timestamp.column.name", ConfigType::List, "The columns with the time of the last change. The first that is not null counts.").with_default(""),
    ConfigKey::new("timestamp.delay.interval.ms", ConfigType::Long, "How old a row must be before it is read, so that transactions that began earlier can end.").with_default("0").valid_if(Validator::AtLeast(0)).importance(Importance::High),
    ConfigKey::new("timestamp.initial", ConfigType::Long, "The time in milliseconds from which on rows are read at first; -1 stands for now.").importance(Importance::Low),
    ConfigKey::new("table.whitelist", ConfigType::List, "The tables to read, as TABLE or SCHEMA.TABLE.").with_default(""),
    ConfigKey::new("table.blacklist", ConfigType::List, "The tables to leave out, as TABLE or SCHEMA.TABLE.").with_default(""),
    ConfigKey::new("table.include.list", ConfigType::List, "Regular expressions for the tables to read, as SCHEMA.TABLE.").with_default(""),
    ConfigKey::new("table.exclude.list", ConfigType::List, "Regular expressions for the tables to leave out, as SCHEMA.TABLE.").with_default(""),
    ConfigKey::new("incrementing.column.mapping", ConfigType::List, "Columns for incrementing.column.name by tables, as REGEX:COLUMN.").with_default(""),
    ConfigKey::new("timestamp.columns.mapping", ConfigType::List, "Columns for timestamp.column.name by tables, as REGEX:[COLUMN|COLUMN].").with_default(""),
    ConfigKey::new("schema.pattern", ConfigType::String, "A pattern as LIKE has it, for the schemas in PostgreSQL whose tables are read.").importance(Importance::High),
    ConfigKey::new("catalog.pattern", ConfigType::String, "A pattern as LIKE has it, for the databases in MySQL whose tables are read. Without it, only the URL's database is read."),
    ConfigKey::new("table.types", ConfigType::List, "The kinds to read: TABLE, VIEW, and in PostgreSQL also PARTITIONED TABLE, MATERIALIZED VIEW and FOREIGN TABLE. A partition is a TABLE.").with_default("TABLE").importance(Importance::Low),
    ConfigKey::new("query", ConfigType::String, "A query to read instead of tables. Unless the mode is bulk, a WHERE clause is added to it.").with_default(""),
    ConfigKey::new("query.suffix", ConfigType::String, "What is added to the end of each query.").with_default("").importance(Importance::Low),
    ConfigKey::new("poll.interval.ms", ConfigType::Int, "How long to wait before a table is read again.").with_default("5000").valid_if(Validator::AtLeast(0)).importance(Importance::High),
    ConfigKey::new("table.poll.interval.ms", ConfigType::Long, "How long to wait before looking for new tables again.").with_default("60000").importance(Importance::Low),
    ConfigKey::new("batch.max.rows", ConfigType::Int, "How many rows are read at once at most.").with_default("1000").valid_if(Validator::AtLeast(1)).importance(Importance::Low),
    ConfigKey::new("numeric.mapping", ConfigType::String, "Which types numeric columns of PostgreSQL become: with none, Connect's Decimal; with precision_only, integers if they have no fraction; with best_fit, also floating-point numbers if the digits fit; with best_fit_eager_double, all with a fraction.").valid_if(Validator::OneOfAnyCase(MAPPINGS)).importance(Importance::Low),
    ConfigKey::new("numeric.precision.mapping", ConfigType::Boolean, "The former name of numeric.mapping=precision_only.").with_default("false").importance(Importance::Low),
    ConfigKey::new("db.timezone", ConfigType::String, "The time zone of columns without one, such as Europe/Berlin.").with_default("UTC"),
    ConfigKey::new("validate.non.null", ConfigType::Boolean, "Whether the columns that tell new rows must be NOT NULL, since rows with null there are never read.").with_default("true").importance(Importance::Low),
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
