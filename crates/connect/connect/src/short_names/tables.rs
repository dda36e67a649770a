//! The short names for sinks and Salesforce. Their classes are built in, and the catalogue need not have them.

use serde_json::{Map, Value};

use super::sinks::EACH_MINUTE;

/// A name that stands for a built-in class with settings.
#[derive(Debug)]
pub struct ShortName {
    /// What a user types.
    pub name: &'static str,
    /// What it does, in half a line.
    pub about: &'static str,
    /// The class.
    pub class: &'static str,
    /// Lists of [defaults](crate::java::catalog::Connector::defaults).
    pub(crate) defaults: &'static [&'static [(&'static str, &'static str)]],
}

/// Each table appears by itself, with real dates and decimals, and follows updates, deletions and new columns.
const COPIES: &[(&str, &str)] =
    &[("ottla.table.mode", "auto"), ("ottla.table.types", "exact"), ("ottla.table.evolve", "true")];

const FILES: &[(&str, &str)] = &[EACH_MINUTE];

const PLAIN_NAMES: (&str, &str) = ("ottla.table.names", "plain");

/// Records as SQL writes them by default: text as the key, and JSON without a schema.
const SQL_RECORDS: &[(&str, &str)] = &[
    ("key.converter", "org.apache.kafka.connect.storage.StringConverter"),
    ("value.converter", "org.apache.kafka.connect.json.JsonConverter"),
    ("value.converter.schemas.enable", "false"),
];

/// The class that `snowflake` stood for in earlier releases.
const OLD_SNOWFLAKE: &str = "com.snowflake.kafka.connector.SnowflakeSinkConnector";

/// In the order in which they are listed.
pub const SHORT_NAMES: &[ShortName] = &[
    ShortName {
        name: "clickhouse",
        about: "topics to ClickHouse tables",
        class: "com.clickhouse.kafka.connect.ClickHouseSinkConnector",
        defaults: &[COPIES, &[PLAIN_NAMES]],
    },
    ShortName {
        name: "snowflake",
        about: "topics to Snowflake tables; not tested against the real service",
        class: "com.snowflake.kafka.connector.SnowflakeStreamingSinkConnector",
        defaults: &[
            COPIES,
            &[
                PLAIN_NAMES,
                ("snowflake.compatibility.enable.column.identifier.normalization", "true"),
                ("snowflake.metadata.all", "false"),
            ],
        ],
    },
    ShortName {
        name: "bigquery",
        about: "topics to BigQuery tables; not tested against the real service",
        class: "com.wepay.kafka.connect.bigquery.BigQuerySinkConnector",
        defaults: &[COPIES, &[("sanitizeTopics", "true"), ("sanitizeFieldNames", "true")]],
    },
    ShortName {
        name: "redshift",
        about: "topics to Redshift tables; not tested against the real service",
        class: "io.confluent.connect.aws.redshift.RedshiftSinkConnector",
        defaults: &[COPIES, &[PLAIN_NAMES]],
    },
    ShortName {
        name: "iceberg",
        about: "topics to Apache Iceberg tables",
        class: "org.apache.iceberg.connect.IcebergSinkConnector",
        defaults: &[COPIES, &[("ottla.table.interval.ms", "60000")]],
    },
    ShortName {
        name: "s3",
        about: "topics to files in S3",
        class: "io.confluent.connect.s3.S3SinkConnector",
        defaults: &[FILES],
    },
    ShortName {
        name: "gcs",
        about: "topics to files in Google Cloud Storage",
        class: "io.confluent.connect.gcs.GcsSinkConnector",
        defaults: &[FILES],
    },
    ShortName {
        name: "azure-blob",
        about: "topics to files in Azure Blob Storage",
        class: "io.confluent.connect.azure.blob.AzureBlobStorageSinkConnector",
        defaults: &[FILES],
    },
    ShortName {
        name: "elasticsearch",
        about: "topics to Elasticsearch",
        class: "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector",
        defaults: &[],
    },
    ShortName {
        name: "opensearch",
        about: "topics to OpenSearch",
        class: "io.aiven.kafka.connect.opensearch.OpensearchSinkConnector",
        defaults: &[],
    },
    ShortName {
        name: "http",
        about: "topics to HTTP requests",
        class: "io.aiven.kafka.connect.http.HttpSinkConnector",
        defaults: &[&[("decimal.format", "NUMERIC")]],
    },
    ShortName {
        name: "webhook",
        about: "topics to signed webhooks; ottla webhook send creates them",
        class: "io.ottla.connect.webhook.WebhookSinkConnector",
        defaults: &[],
    },
    ShortName {
        name: "redis",
        about: "topics to Redis",
        class: "com.redis.kafka.connect.RedisSinkConnector",
        defaults: &[],
    },
    ShortName {
        name: "opensearch-tables",
        about: "table changes to OpenSearch indices",
        class: "io.ottla.connect.opensearch.OpenSearchTableSinkConnector",
        defaults: &[COPIES],
    },
    ShortName {
        name: "redis-tables",
        about: "table changes to Redis hashes",
        class: "io.ottla.connect.redis.RedisTableSinkConnector",
        defaults: &[COPIES],
    },
    ShortName {
        name: "file",
        about: "topics to lines of a file",
        class: "org.apache.kafka.connect.file.FileStreamSinkConnector",
        defaults: &[],
    },
    ShortName {
        name: "jdbc-confluent",
        about: "topics to tables, with the settings of Confluent's connector",
        class: "io.confluent.connect.jdbc.JdbcSinkConnector",
        defaults: &[&[
            ("auto.create", "true"),
            ("auto.evolve", "true"),
            ("replace.null.with.default", "false"),
        ]],
    },
    ShortName {
        name: "pgvector",
        about: "topics to PostgreSQL tables with vector columns",
        class: "io.debezium.connector.jdbc.JdbcSinkConnector",
        defaults: &[
            SQL_RECORDS,
            &[
                ("insert.mode", "upsert"),
                ("primary.key.mode", "record_key"),
                ("primary.key.fields", "id"),
                ("delete.enabled", "true"),
                ("truncate.enabled", "true"),
                ("schema.evolution", "basic"),
                ("ottla.vector.fields", "*"),
            ],
        ],
    },
    ShortName {
        name: "qdrant",
        about: "topics to Qdrant collections; not tested against the real server",
        class: "io.qdrant.kafka.QdrantSinkConnector",
        defaults: &[SQL_RECORDS, &[("qdrant.record.format", "row"), ("qdrant.auto.create", "true")]],
    },
    ShortName {
        name: "salesforce",
        about: "Salesforce changes to topics; not tested against the real service",
        class: "io.ottla.connect.salesforce.SalesforceSourceConnector",
        defaults: &[&[("topic.prefix", "{name}")]],
    },
];

/// The short name that is spelt so.
pub fn by_name(name: &str) -> Option<&'static ShortName> {
    SHORT_NAMES.iter().find(|short| short.name == name)
}

/// The class for settings that were written for a short name of an earlier release; none if they suit today's.
pub(crate) fn earlier_class(settings: &Map<String, Value>) -> Option<&'static str> {
    let is_snowflake = settings.keys().any(|key| key.starts_with("snowflake."));
    let is_old = |key: &String| key.starts_with("buffer.") || key == "snowflake.ingestion.method";
    (is_snowflake && settings.keys().any(is_old)).then_some(OLD_SNOWFLAKE)
}
