//! The keys of ClickHouse's connector.

use ottla_connect_core::{
    ConfigKey, ConfigType, ConnectorClass, ConnectorKind, GUESS_COLUMNS, Importance, Validator,
};
use ottla_connectors_databases::jdbc::keys::needs_java;
use ottla_connectors_http::cloud::trust::{TRUSTSTORE, TRUSTSTORE_PASSWORD};
use ottla_debezium::unavailable::PLACEHOLDER;

use crate::tables::settings::{COORDINATES, EVOLVES, INTERVAL, MODE, NAMES, TYPES};

pub(super) const CLASS: ConnectorClass = ConnectorClass {
    class: "com.clickhouse.kafka.connect.ClickHouseSinkConnector",
    kind: ConnectorKind::Sink,
    version: "1.5.0",
    keys: KEYS,
    // These properties can hold passwords.
    needs_java: |settings| {
        needs_java(settings, JAVA).map(|reason| {
            if reason.starts_with("jdbc") { "jdbcConnectionProperties=…".to_owned() } else { reason }
        })
    },
};

#[rustfmt::skip]
pub(super) const NUMERIC: ConfigKey = ConfigKey::new("ottla.table.numeric", ConfigType::String, "The type of new columns for PostgreSQL numeric values without a precision, if ottla.table.types is exact: String (text) or Decimal(76, 30) (decimal). A value with more digits triggers a re-snapshot in which the column becomes String, or becomes a dead-letter record if the sink cannot replace the table.").with_default("text").valid_if(Validator::OneOf(&["text", "decimal"]));

#[rustfmt::skip]
pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new("hostname", ConfigType::String, "The host name of the ClickHouse server.").required().valid_if(Validator::NonEmpty).importance(Importance::High),
    ConfigKey::new("port", ConfigType::Int, "The HTTP port of the ClickHouse server, usually 8443 with TLS and 8123 without TLS.").with_default("8443").valid_if(Validator::AtLeast(1)).importance(Importance::High),
    ConfigKey::new("ssl", ConfigType::Boolean, "Whether the connection to ClickHouse uses TLS.").with_default("true"),
    ConfigKey::new("database", ConfigType::String, "The database that contains the target tables.").with_default("default"),
    ConfigKey::new("username", ConfigType::String, "The database user with which the sink writes.").with_default("default"),
    ConfigKey::new("password", ConfigType::Password, "The password of the database user.").with_default(""),
    ConfigKey::new("topic2TableMap", ConfigType::List, "Maps topics to tables, as a list of TOPIC=TABLE.").with_default(""),
    ConfigKey::new("clickhouseSettings", ConfigType::List, "ClickHouse settings to apply to each INSERT, as a list of SETTING=VALUE.").with_default("").importance(Importance::Low),
    ConfigKey::new("clusterName", ConfigType::String, "The name of the ClickHouse cluster. If it is set, the sink creates replicated tables, and creates and alters them with ON CLUSTER.").importance(Importance::Low),
    ConfigKey::new("auto.evolve", ConfigType::Boolean, "Whether the sink adds columns for new record fields.").with_default("false"),
    ConfigKey::new("bufferFlushTime", ConfigType::Long, "Time in milliseconds that the sink buffers rows before it inserts them. 0 means one second.").with_default("0").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("debeziumCDCEnabled", ConfigType::Boolean, "Whether Debezium change events are written as rows with the columns is_deleted and _version. The version is derived from the event's position in the source database's log.").with_default("false").importance(Importance::Low),
    ConfigKey::new("exactlyOnce", ConfigType::Boolean, "Accepted for compatibility. With either value, the sink writes each record exactly once, without KeeperMap, provided that the table deduplicates repeated inserts.").with_default("false").importance(Importance::Low),
    ConfigKey::new("proxyType", ConfigType::String, "With HTTP, requests use the proxy in proxyHost and proxyPort. With IGNORE, the proxy environment variables apply.").with_default("IGNORE").importance(Importance::Low),
    ConfigKey::new("proxyHost", ConfigType::String, "The host name of the HTTP proxy.").importance(Importance::Low),
    ConfigKey::new("proxyPort", ConfigType::Int, "The port of the HTTP proxy.").importance(Importance::Low),
    MODE, TYPES, NUMERIC, NAMES, INTERVAL, EVOLVES, GUESS_COLUMNS, COORDINATES, PLACEHOLDER, TRUSTSTORE, TRUSTSTORE_PASSWORD,
];

/// Keys of the Java class that are accepted, and have no effect here.
#[rustfmt::skip]
pub const WITHOUT_EFFECT: &[&str] = &[
    "auto.evolve.", "bufferCount", "bypassFieldCleanup", "bypassRowBinary", "bypassSchemaValidation", "clickhouseClientInsertTimeoutMs",
    "client_version", "ignorePartitionsWhenBatching", "keeperOnCluster", "reportInsertedOffsets", "retryCount", "tableRefreshInterval",
    "timeoutSeconds", "tolerateStateMismatch", "zkDatabase", "zkPath",
];

/// Keys that need Java, unless they have this value.
pub const JAVA: &[(&str, &str)] = &[
    ("customInsertFormat", "false"),
    ("dateTimeFormats", ""),
    ("enableDbTopicSplit", "false"),
    ("jdbcConnectionProperties", "?ssl=true|?sslmode=STRICT|?ssl=true&sslmode=strict"),
    ("proxyType", "IGNORE|DIRECT|HTTP"),
    ("ssl_socket_sni", ""),
    ("suppressTableExistenceException", "false"),
];
