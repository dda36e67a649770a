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
    ConfigKey::new("project", ConfigType::String, "The Google Cloud project that contains the target tables.").required().valid_if(Validator::NonEmpty).importance(Importance::High),
    ConfigKey::new("defaultDataset", ConfigType::String, "The dataset that contains the target tables. If a transform renames a topic to DATASET:TABLE, its records go to that dataset instead.").required().valid_if(Validator::NonEmpty).importance(Importance::High),
    ConfigKey::new("keyfile", ConfigType::Password, "The service account key, as a file path or as JSON text. The account requires the role BigQuery Data Editor, and also BigQuery Job User to truncate tables.").importance(Importance::High),
    ConfigKey::new("keySource", ConfigType::String, "Whether keyfile contains a file path (FILE) or the key itself (JSON). With APPLICATION_DEFAULT, the environment variable GOOGLE_APPLICATION_CREDENTIALS specifies the file.").with_default("FILE").valid_if(Validator::OneOfAnyCase(&["FILE", "JSON", "APPLICATION_DEFAULT"])),
    ConfigKey::new("topic2TableMap", ConfigType::String, "Maps topics to tables, as a list of TOPIC:TABLE.").with_default(""),
    switch("sanitizeTopics", "false", "Whether dots and dashes in a topic name are replaced with underscores in the table name."),
    switch("sanitizeFieldNames", "false", "Whether characters other than letters and digits are replaced with underscores in column names."),
    switch("autoCreateTables", "true", "Whether the sink creates missing tables."),
    switch("allowNewBigQueryFields", "false", "Whether the sink adds columns for new record fields."),
    switch("allowBigQueryRequiredFieldRelaxation", "false", "Whether the sink changes a REQUIRED column to NULLABLE when it must write a null."),
    switch("ignoreUnknownFields", "false", "Whether the sink drops fields for which the table has no column. If false, it rejects the record."),
    switch("upsertEnabled", "false", "Whether a record replaces the row with the same key. The table requires a primary key, which the sink defines on the tables that it creates."),
    switch("deleteEnabled", "false", "Whether a tombstone deletes the row with the record's key. It implies upsertEnabled."),
    ConfigKey::new("kafkaKeyFieldName", ConfigType::String, "The name of an additional column that stores the record key.").importance(Importance::Low),
    ConfigKey::new("kafkaDataFieldName", ConfigType::String, "The name of an additional column that stores the record's topic, partition, offset and insertTime.").importance(Importance::Low),
    ConfigKey::new("decimalHandlingMode", ConfigType::String, "The BigQuery type of new decimal columns. It does not apply if ottla.table.types is exact.").with_default("FLOAT").importance(Importance::Low),
    ConfigKey::new("timePartitioningType", ConfigType::String, "The time partitioning of new tables that have no key.").with_default("DAY").valid_if(Validator::OneOfAnyCase(&["HOUR", "DAY", "MONTH", "YEAR", "NONE"])).importance(Importance::Low),
    ConfigKey::new("timestampPartitionFieldName", ConfigType::String, "The column by which new tables are partitioned. If it is not set, they are partitioned by ingestion time.").importance(Importance::Low),
    ConfigKey::new("partitionExpirationMs", ConfigType::Long, "Time in milliseconds after which BigQuery deletes the partitions of tables that the sink creates.").valid_if(Validator::AtLeast(1)).importance(Importance::Low),
    ConfigKey::new("clusteringPartitionFieldNames", ConfigType::List, "The columns by which new tables are clustered. If it is not set, tables are clustered by their key.").importance(Importance::Low),
    ConfigKey::new(ENDPOINT, ConfigType::String, "The URL of the BigQuery REST API. If it begins with http:// and keyfile is not set, the sink does not authenticate, which suits an emulator.").with_default("https://bigquery.googleapis.com").importance(Importance::Low),
    ConfigKey::new(STORAGE_ENDPOINT, ConfigType::String, "The URL of the BigQuery Storage Write API, including the port.").with_default("https://bigquerystorage.googleapis.com:443").importance(Importance::Low),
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
