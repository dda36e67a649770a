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
    ConfigKey::new("aws.redshift.domain", ConfigType::String, "The host of the cluster or workgroup.").required().valid_if(Validator::NonEmpty).importance(Importance::High),
    ConfigKey::new("aws.redshift.port", ConfigType::Int, "Its port.").with_default("5439").valid_if(Validator::AtLeast(1)),
    ConfigKey::new("aws.redshift.database", ConfigType::String, "The database of the tables.").required().importance(Importance::High),
    ConfigKey::new("aws.redshift.user", ConfigType::String, "The user that writes. It also creates the table ottla_offsets.").required().importance(Importance::High),
    ConfigKey::new("aws.redshift.password", ConfigType::Password, "The user's password.").required().importance(Importance::High),
    ConfigKey::new("table.name.format", ConfigType::String, "The name of the table, or SCHEMA.TABLE. ${topic} stands for the topic.").with_default("${topic}"),
    ConfigKey::new("insert.mode", ConfigType::String, "With insert, each record is a new row; with upsert, it replaces the row with its key.").with_default("insert"),
    ConfigKey::new("pk.mode", ConfigType::String, "Where the columns of the key come from: the record's key or value, or its topic, partition and offset.").with_default("none").valid_if(Validator::OneOfAnyCase(&["none", "kafka", "record_key", "record_value"])),
    ConfigKey::new("pk.fields", ConfigType::List, "The fields that form the key. Without a list, all fields of the key or value do.").with_default(""),
    ConfigKey::new("delete.enabled", ConfigType::Boolean, "Whether a record without a value deletes the row with its key. Other records then replace that row.").with_default("false"),
    ConfigKey::new("auto.create", ConfigType::Boolean, "Whether missing tables are created.").with_default("false"),
    ConfigKey::new("auto.evolve", ConfigType::Boolean, "Whether new fields become columns.").with_default("false"),
    ConfigKey::new("fields.whitelist", ConfigType::List, "The fields to write besides the key. Without a list, all are written.").with_default("").importance(Importance::Low),
    ConfigKey::new("ottla.redshift.sslmode", ConfigType::String, "As PostgreSQL's sslmode. Without it: verify-full, and prefer for a host on this machine.").valid_if(Validator::OneOf(SslMode::NAMES)).importance(Importance::Low),
    ConfigKey::new("ottla.redshift.sslrootcert", ConfigType::String, "A file with the certificates to accept, instead of the system's.").importance(Importance::Low),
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
