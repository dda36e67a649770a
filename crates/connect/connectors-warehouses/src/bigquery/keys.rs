//! The keys of Aiven's connector for BigQuery.

use ottla_connect_core::{
    ConfigKey, ConfigType, ConnectorClass, ConnectorKind, GUESS_COLUMNS, Importance, Validator,
};
use ottla_connectors_databases::jdbc::keys::needs_java;
use ottla_connectors_http::cloud::google::CREDENTIALS;
use ottla_connectors_http::cloud::trust::{TRUSTSTORE, TRUSTSTORE_PASSWORD};
use ottla_debezium::unavailable::PLACEHOLDER;

use crate::tables::settings::{COORDINATES, EVOLVES, INTERVAL, MODE, REPLACES, TYPES};

pub(super) const CLASS: ConnectorClass = ConnectorClass {
    class: "com.wepay.kafka.connect.bigquery.BigQuerySinkConnector",
    kind: ConnectorKind::Sink,
    version: "2.14.0",
    keys: KEYS,
    needs_java: |settings| needs_java(settings, JAVA),
};

pub(super) const ENDPOINT: &str = "ottla.bigquery.endpoint";
pub(super) const STORAGE_ENDPOINT: &str = "ottla.bigquery.storage.endpoint";

const fn switch(name: &'static str, default: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::Boolean, documentation).with_default(default)
}

#[rustfmt::skip]
pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new("project", ConfigType::String, "The project of the tables.").required().valid_if(Validator::NonEmpty).importance(Importance::High),
    ConfigKey::new("defaultDataset", ConfigType::String, "Their dataset. A topic that a transform calls DATASET:TABLE goes there instead.").required().valid_if(Validator::NonEmpty).importance(Importance::High),
    ConfigKey::new("keyfile", ConfigType::Password, "The file with the key of a service account, or its JSON. The account needs the role BigQuery Data Editor, and for truncates BigQuery Job User.").importance(Importance::High),
    ConfigKey::new("keySource", ConfigType::String, "What keyfile is. With APPLICATION_DEFAULT, the variable GOOGLE_APPLICATION_CREDENTIALS names the file.").with_default("FILE").valid_if(Validator::OneOfAnyCase(&["FILE", "JSON", "APPLICATION_DEFAULT"])),
    ConfigKey::new("topic2TableMap", ConfigType::String, "Pairs of TOPIC:TABLE.").with_default(""),
    switch("sanitizeTopics", "false", "Whether the table of a topic has _ for dots and dashes."),
    switch("sanitizeFieldNames", "false", "Whether columns have _ for all but letters and digits."),
    switch("autoCreateTables", "true", "Whether missing tables are created."),
    switch("allowNewBigQueryFields", "false", "Whether new fields become columns."),
    switch("allowBigQueryRequiredFieldRelaxation", "false", "Whether a column that is REQUIRED becomes NULLABLE for a null."),
    switch("ignoreUnknownFields", "false", "Whether a field without a column is left out. Otherwise its record is refused."),
    switch("upsertEnabled", "false", "Whether a record replaces the row with its key. The table needs a primary key, which new ones get."),
    switch("deleteEnabled", "false", "Whether a record without a value deletes that row. It implies upsertEnabled."),
    ConfigKey::new("kafkaKeyFieldName", ConfigType::String, "A column for the record's key.").importance(Importance::Low),
    ConfigKey::new("kafkaDataFieldName", ConfigType::String, "A column with topic, partition, offset and insertTime.").importance(Importance::Low),
    ConfigKey::new("decimalHandlingMode", ConfigType::String, "The type of new columns for decimals, unless ottla.table.types is exact.").with_default("FLOAT").importance(Importance::Low),
    ConfigKey::new("timePartitioningType", ConfigType::String, "The partitions of new tables without a key.").with_default("DAY").valid_if(Validator::OneOfAnyCase(&["HOUR", "DAY", "MONTH", "YEAR", "NONE"])).importance(Importance::Low),
    ConfigKey::new("timestampPartitionFieldName", ConfigType::String, "The column by which new tables are partitioned. Without it, the time of arrival counts.").importance(Importance::Low),
    ConfigKey::new("partitionExpirationMs", ConfigType::Long, "After how long BigQuery deletes partitions of new tables.").valid_if(Validator::AtLeast(1)).importance(Importance::Low),
    ConfigKey::new("clusteringPartitionFieldNames", ConfigType::List, "The columns by which new tables are clustered. Without them, the key counts.").importance(Importance::Low),
    ConfigKey::new(ENDPOINT, ConfigType::String, "The REST API. With http:// and without keyfile, as for an emulator, there is no login.").with_default("https://bigquery.googleapis.com").importance(Importance::Low),
    ConfigKey::new(STORAGE_ENDPOINT, ConfigType::String, "The Storage Write API, with its port.").with_default("https://bigquerystorage.googleapis.com:443").importance(Importance::Low),
    MODE, TYPES, INTERVAL, EVOLVES, REPLACES, GUESS_COLUMNS, COORDINATES, PLACEHOLDER, CREDENTIALS, TRUSTSTORE, TRUSTSTORE_PASSWORD,
];

/// Keys of the Java class that are accepted, and have no effect here.
#[rustfmt::skip]
pub const WITHOUT_EFFECT: &[&str] = &[
    "allBQFieldsNullable", "allowSchemaUnionization", "avroDataCacheSize", "bigQueryPartitionDecorator", "bigQueryRetry", "bigQueryRetryWait",
    "commitInterval", "convertDoubleSpecialValues", "enableBatchMode", "enableRetries", "intermediateTableSuffix", "max.retries",
    "mergeIntervalMs", "mergeRecordsThreshold", "queueSize", "threadPoolSize", "useStorageWriteApi",
];

/// Keys that need Java, unless they have this value.
pub const JAVA: &[(&str, &str)] = &[
    ("bigQueryMessageTimePartitioning", "false"),
    ("convertDebeziumTimestampToInteger", "false"),
    ("convertDebeziumVariableScaleDecimal", "false"),
    ("preserveKafkaTopicPartitionOffset", "false"),
    ("decimalHandlingMode", "FLOAT|NUMERIC|BIGNUMERIC"),
    ("enableBatchLoad", ""),
    ("schemaRetriever", "com.wepay.kafka.connect.bigquery.retrieve.IdentitySchemaRetriever"),
    ("trackPutAttempts", "false"),
    ("useCredentialsProjectId", "false"),
    ("variableScaleDecimalHandlingMode", ""),
];
