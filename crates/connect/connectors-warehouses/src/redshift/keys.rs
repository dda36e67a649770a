//! The keys of Confluent's connector for Redshift.

use ottla_connect_core::{
    Choice, ConfigKey, ConfigType, ConnectorClass, ConnectorKind, GUESS_COLUMNS, Importance, Validator,
};
use ottla_connectors_databases::databases::postgres::SslMode;
use ottla_connectors_databases::jdbc::keys::needs_java;
use ottla_debezium::unavailable::PLACEHOLDER;

use crate::tables::settings::{COORDINATES, EVOLVES, INTERVAL, MODE, NAMES, REPLACES, TYPES};

pub(super) const CLASS: ConnectorClass = ConnectorClass {
    class: "io.confluent.connect.aws.redshift.RedshiftSinkConnector",
    kind: ConnectorKind::Sink,
    version: "1.2",
    keys: KEYS,
    needs_java: |settings| needs_java(settings, JAVA),
};

#[rustfmt::skip]
pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new("aws.redshift.domain", ConfigType::String, "The host name of the Redshift cluster or workgroup.").required().valid_if(Validator::NonEmpty).importance(Importance::High),
    ConfigKey::new("aws.redshift.port", ConfigType::Int, "The port of the Redshift cluster or workgroup.").with_default("5439").valid_if(Validator::AtLeast(1)),
    ConfigKey::new("aws.redshift.database", ConfigType::String, "The database that contains the target tables.").required().importance(Importance::High),
    ConfigKey::new("aws.redshift.user", ConfigType::String, "The database user with which the sink writes. This user also creates the table ottla_offsets.").required().importance(Importance::High),
    ConfigKey::new("aws.redshift.password", ConfigType::Password, "The password of the database user.").required().importance(Importance::High),
    ConfigKey::new("table.name.format", ConfigType::String, "The name of the target table, as TABLE or SCHEMA.TABLE. ${topic} is replaced by the topic name.").with_default("${topic}"),
    ConfigKey::new("insert.mode", ConfigType::String, "How records are written: insert adds a new row for each record, and upsert inserts or replaces the row with the record's key.").with_default("insert"),
    ConfigKey::new("pk.mode", ConfigType::String, "Where the primary key columns come from: the record's key (record_key) or value (record_value), or its topic, partition and offset (kafka).").with_default("none").valid_if(Validator::OneOfAnyCase(&["none", "kafka", "record_key", "record_value"])),
    ConfigKey::new("pk.fields", ConfigType::List, "The fields that form the primary key. The default is all fields of the record key or value that pk.mode selects.").with_default(""),
    ConfigKey::new("delete.enabled", ConfigType::Boolean, "Whether a tombstone deletes the row with the record's key. If true, all other records are written as upserts.").with_default("false"),
    ConfigKey::new("auto.create", ConfigType::Boolean, "Whether the sink creates missing tables.").with_default("false"),
    ConfigKey::new("auto.evolve", ConfigType::Boolean, "Whether the sink adds columns for new record fields.").with_default("false"),
    ConfigKey::new("fields.whitelist", ConfigType::List, "The record fields that the sink writes in addition to the primary key. If it is not set, all fields are written.").with_default("").importance(Importance::Low),
    ConfigKey::new("ottla.redshift.sslmode", ConfigType::String, "The TLS mode of the connection, with the same values as PostgreSQL's sslmode. The default is verify-full, or prefer if the host is the local machine.").valid_if(Validator::OneOf(SslMode::NAMES)).importance(Importance::Low),
    ConfigKey::new("ottla.redshift.sslrootcert", ConfigType::String, "The path of a file with the CA certificates to trust instead of the system's certificates.").importance(Importance::Low),
    MODE, TYPES, NAMES, INTERVAL, EVOLVES, REPLACES, GUESS_COLUMNS, COORDINATES, PLACEHOLDER,
];

/// Keys of the Java class that are accepted, and have no effect here.
pub const WITHOUT_EFFECT: &[&str] =
    &["batch.size", "confluent.", "max.retries", "quote.sql.identifiers", "retry.backoff.ms", "table.types"];

/// Keys that need Java, unless they have this value.
pub const JAVA: &[(&str, &str)] = &[
    ("aws.redshift.credentials.provider.class", ""),
    ("db.timezone", "UTC"),
    ("insert.mode", "insert|INSERT|upsert|UPSERT"),
];
