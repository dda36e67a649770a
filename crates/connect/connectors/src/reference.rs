//! The reference page of all settings, `docs/reference/connect-settings.md`.

use ottla_connect_core::{BuiltIn, COMMON_KEYS, ConfigKey, DefaultValue, SINK_KEYS, SOURCE_KEYS, Validator};
use ottla_connectors_databases::{jdbc, mysql, postgres};
use ottla_connectors_http::{elasticsearch, http, qdrant, webhook};
use ottla_connectors_warehouses::{bigquery, clickhouse, objects, opensearch, redis, redshift, snowflake};
use ottla_debezium as debezium;

use crate::{CONNECTORS, file};

const INTRODUCTION: &str = "# Connector settings

This page lists the settings of each built-in [connector](../build/connect.md). Pass them to `ottla connector create` as `KEY=VALUE`, or to the \
REST API in `config`. The tables show the types and defaults of the connector class; a preset, such as `s3`, changes some of the defaults. \
Settings whose names end in `.ms` are in milliseconds. `cargo xtask docs` generates this page from the source code.

Some sections end with two lists. Settings that are *accepted but ignored* let existing configurations run unchanged. A setting that \
*requires the Java worker* makes the connector run in Apache Kafka's own Connect worker, unless the setting is empty or has one of the values \
shown in parentheses. A `*` in a name matches any suffix.
";

/// What `ottla connector create` calls the classes to which it adds settings. Other classes go by the last part of their name.
const SHORT_NAMES: &[(BuiltIn, &str)] = &[
    (postgres::BUILT_IN, "debezium-postgres"),
    (mysql::MYSQL, "debezium-mysql"),
    (mysql::MARIADB, "debezium-mariadb"),
    (ottla_connectors_mongodb::SOURCE, "debezium-mongodb"),
    (jdbc::DEBEZIUM, "jdbc"),
    (jdbc::CONFLUENT, "jdbc-confluent"),
    (qdrant::BUILT_IN, "qdrant"),
    (clickhouse::BUILT_IN, "clickhouse"),
    (snowflake::BUILT_IN, "snowflake"),
    (bigquery::BUILT_IN, "bigquery"),
    (redshift::BUILT_IN, "redshift"),
    (objects::S3, "s3"),
    (objects::GCS, "gcs"),
    (objects::AZURE, "azure-blob"),
    (elasticsearch::ELASTICSEARCH, "elasticsearch"),
    (elasticsearch::OPENSEARCH, "opensearch"),
    (http::BUILT_IN, "http"),
    (webhook::BUILT_IN, "webhook"),
    (redis::BUILT_IN, "redis"),
    (opensearch::BUILT_IN, "opensearch-tables"),
    (redis::TABLES, "redis-tables"),
    (file::SINK, "file"),
];

/// A chapter of the page.
struct Chapter {
    title: &'static str,
    about: &'static str,
    connectors: &'static [BuiltIn],
    /// Keys that several chapters share. They stand only here.
    shared: &'static [ConfigKey],
    /// Keys without effect that no table declares.
    ignored: &'static [&'static [&'static str]],
    /// Keys that need Java, each with the values that do not.
    java: &'static [(&'static str, &'static str)],
}

const fn shared(title: &'static str, about: &'static str, shared: &'static [ConfigKey]) -> Chapter {
    Chapter { title, about, connectors: &[], shared, ignored: &[], java: &[] }
}

const fn chapter(title: &'static str, about: &'static str, connectors: &'static [BuiltIn]) -> Chapter {
    Chapter { connectors, ..shared(title, about, &[]) }
}

#[rustfmt::skip]
const CHAPTERS: &[Chapter] = &[
    shared("All connectors", "These settings apply to every connector. Converters and transforms have [their own settings](../build/connect-formats.md).", COMMON_KEYS),
    shared("All sources", "These settings apply to every source connector. A source connector writes to topics.", SOURCE_KEYS),
    shared("All sinks", "These settings apply to every sink connector. A sink connector reads from topics, and requires either `topics` or `topics.regex`.", SINK_KEYS),
    Chapter {
        ignored: &[debezium::keys::WITHOUT_EFFECT, debezium::keys::PREFIXES_WITHOUT_EFFECT, &["driver."]],
        java: debezium::keys::JAVA,
        ..shared("All CDC sources", "These settings apply to the change data capture (CDC) sources for PostgreSQL, MySQL and MariaDB. In addition, `column.mask.with.N.chars` lists regular expressions for text columns whose values are replaced with N asterisks, and `column.truncate.to.N.chars` does the same for text columns that are truncated to N characters. `column.mask.hash.*`, `time.precision.mode=structured`, and any snapshot mode or signal channel that this page does not list require the Java worker. Unlisted settings that begin with `database.` are ignored.", &debezium::keys::KEYS)
    },
    Chapter {
        ignored: &[postgres::keys::WITHOUT_EFFECT],
        java: postgres::keys::JAVA,
        ..chapter("PostgreSQL CDC source", "This source [writes changes from PostgreSQL to topics](../build/connect-postgres.md). It also accepts the [common CDC source settings](#all-cdc-sources).", &[postgres::BUILT_IN])
    },
    Chapter {
        ignored: &[mysql::keys::WITHOUT_EFFECT],
        java: mysql::keys::JAVA,
        ..chapter("MySQL and MariaDB CDC source", "These sources [write changes from MySQL and MariaDB to topics](../build/connect-mysql.md). They also accept the [common CDC source settings](#all-cdc-sources).", &[mysql::MYSQL, mysql::MARIADB])
    },
    Chapter {
        ignored: &[ottla_connectors_mongodb::source::keys::WITHOUT_EFFECT],
        java: ottla_connectors_mongodb::source::keys::JAVA,
        ..chapter("MongoDB CDC source", "This source [writes changes from MongoDB to topics](../build/connect-mongodb.md). It also accepts the following [common CDC source settings](#all-cdc-sources): `topic.prefix`, `topic.delimiter`, `topic.heartbeat.*`, `heartbeat.interval.ms`, `snapshot.include.collection.list`, `tombstones.on.delete`, `skipped.operations`, `extended.headers.enabled` and `schema.name.adjustment.mode`. The common lists of ignored settings and of settings that require the Java worker apply as well.", &[ottla_connectors_mongodb::SOURCE])
    },
    Chapter { java: ottla_connectors_mongodb::sink::keys::JAVA, ..chapter("MongoDB sink", "This sink [writes topics to MongoDB collections](../build/connect-mongodb.md#mongodb-sink). To override any setting except `connection.uri` for one topic, use `topic.override.TOPIC.SETTING`. Handler and strategy classes that the table does not list require the Java worker.", &[ottla_connectors_mongodb::SINK]) },
    Chapter { java: jdbc::source::keys::JAVA, ..chapter("JDBC source", "This source [polls database tables with SQL queries](../build/connect-queries.md) and writes the rows to topics.", &[jdbc::SOURCE]) },
    Chapter { java: jdbc::keys::DEBEZIUM_JAVA, ..chapter("JDBC sink", "This sink [writes topics to database tables](../build/connect-sinks.md#write-a-topic-to-a-table) and accepts the settings of Debezium's JDBC sink. The [`pgvector`](../build/connect-vectors.md#pgvector) preset also uses this class.", &[jdbc::DEBEZIUM]) },
    Chapter { java: jdbc::keys::CONFLUENT_JAVA, ..chapter("Confluent-compatible JDBC sink", "This class runs the built-in [JDBC sink](#jdbc-sink) with the settings of Confluent's JDBC sink connector.", &[jdbc::CONFLUENT]) },
    chapter("Elasticsearch", "This sink [writes records to Elasticsearch as documents](../build/connect-services.md#elasticsearch-and-opensearch).", &[elasticsearch::ELASTICSEARCH]),
    chapter("OpenSearch", "This sink writes records to OpenSearch as documents and accepts the settings of Aiven's OpenSearch connector. Both spellings of the class name work.", &[elasticsearch::OPENSEARCH, elasticsearch::OPENSEARCH_4]),
    chapter("HTTP", "This sink [sends records to an HTTP endpoint](../build/connect-services.md#http), one request at a time.", &[http::BUILT_IN]),
    chapter("Webhook sink", "This sink sends records to external servers as [signed webhook requests](../build/webhooks-out.md).", &[webhook::BUILT_IN]),
    chapter("Redis", "This sink [writes records to Redis](../build/connect-services.md#redis).", &[redis::BUILT_IN]),
    chapter("Qdrant", "This sink [writes records to the Qdrant vector database as points](../build/connect-vectors.md#qdrant).", &[qdrant::BUILT_IN]),
    chapter("PubSub source", "This source [writes the messages of a Google Pub/Sub subscription to a topic](../build/connect-cloud.md#pubsub-source).", &[ottla_connectors_http::pubsub::SOURCE]),
    chapter("PubSub sink", "This sink [publishes records to Google Pub/Sub](../build/connect-cloud.md#pubsub-sink).", &[ottla_connectors_http::pubsub::SINK]),
    chapter("Salesforce object source", "This source [writes Salesforce objects to topics](../build/connect-cloud.md#salesforce-object-source) as complete rows.", &[ottla_connectors_http::salesforce::ROWS]),
    chapter("Salesforce event sources", "These sources [write Salesforce change events and platform events to a topic](../build/connect-cloud.md#salesforce-event-sources) and accept the settings of Confluent's connectors. Password logins and `http.proxy` require Confluent's own connector in the Java worker.", &[ottla_connectors_http::salesforce::CHANGE_EVENTS, ottla_connectors_http::salesforce::PLATFORM_EVENTS]),
    chapter("Object stores", "These sinks [write topics to files](../build/connect-objects.md) in S3, Google Cloud Storage and Azure Blob Storage. Formats, partitioners and codecs that the table does not list require the Java worker. So do proxies, object tags, canned ACLs, Hive integration, and separate files for keys and headers.", &[objects::S3, objects::GCS, objects::AZURE]),
    Chapter { ignored: &[clickhouse::keys::WITHOUT_EFFECT], java: clickhouse::keys::JAVA, ..chapter("ClickHouse", "This sink [writes topics to ClickHouse tables](../build/connect-warehouses.md#clickhouse).", &[clickhouse::BUILT_IN]) },
    Chapter { ignored: &[snowflake::keys::WITHOUT_EFFECT], java: snowflake::keys::JAVA, ..chapter("Snowflake", "This sink [writes topics to Snowflake tables](../build/connect-warehouses.md#snowflake).", &[snowflake::BUILT_IN]) },
    Chapter { ignored: &[bigquery::keys::WITHOUT_EFFECT], java: bigquery::keys::JAVA, ..chapter("BigQuery", "This sink [writes topics to BigQuery tables](../build/connect-warehouses.md#bigquery).", &[bigquery::BUILT_IN]) },
    Chapter { ignored: &[redshift::keys::WITHOUT_EFFECT], java: redshift::keys::JAVA, ..chapter("Redshift", "This sink [writes topics to Redshift tables](../build/connect-warehouses.md#redshift).", &[redshift::BUILT_IN]) },
    Chapter {
        ignored: &[ottla_connectors_warehouses::iceberg::keys::WITHOUT_EFFECT],
        java: ottla_connectors_warehouses::iceberg::keys::JAVA,
        ..chapter("Apache Iceberg", "This sink [writes topics to Iceberg tables](../build/connect-iceberg.md) in a REST catalog. A setting in the table is supported even if it matches a `*` pattern in the lists below the table.", &[ottla_connectors_warehouses::iceberg::BUILT_IN])
    },
    chapter("OpenSearch table sink", "This sink [keeps one OpenSearch index for each table](../build/pipeline-targets.md#opensearch) of a pipeline.", &[opensearch::BUILT_IN]),
    chapter("Redis table sink", "This sink [keeps one Redis hash for each table row](../build/pipeline-targets.md#redis) of a pipeline.", &[redis::TABLES]),
    chapter("File source and sink", "The file source writes the lines of a file on the node to a topic. The file sink appends records to a file on the node, one record per line.", &[file::SOURCE, file::SINK]),
];

/// The page, as Markdown.
pub fn reference_page() -> String {
    let link = |chapter: &Chapter| {
        format!("- [{}](#{})\n", chapter.title, chapter.title.to_lowercase().replace(' ', "-"))
    };
    let contents: String = CHAPTERS.iter().map(link).collect();
    format!("{INTRODUCTION}\n{contents}{}", CHAPTERS.iter().map(Chapter::text).collect::<String>())
}

impl Chapter {
    fn text(&self) -> String {
        let mut text = format!("\n## {}\n\n{}\n", self.title, self.about);
        if !self.connectors.is_empty() {
            text += "\n| Class | Preset or alias |\n| --- | --- |\n";
            text.extend(self.connectors.iter().map(|connector| {
                format!("| `{}` | {} |\n", connector.class.class, codes(short_name(connector)))
            }));
        }
        let (used, ignored): (Vec<_>, Vec<_>) = self.keys().into_iter().partition(|key| key.has_effect());
        text +=
            "\n| Setting | Type | Default | Valid values | Description |\n| --- | --- | --- | --- | --- |\n";
        text.extend(used.into_iter().map(|key| self.row(key)));
        let mut ignored: Vec<_> =
            ignored.iter().map(|key| key.name).chain(self.ignored.concat()).map(pattern).collect();
        ignored.sort_unstable();
        let java = self.java.iter().map(|(name, plain)| match *plain {
            "" => pattern(name),
            _ => format!("{} ({})", pattern(name), codes(plain.split('|'))),
        });
        text + &paragraph("These settings are accepted but ignored", &ignored)
            + &paragraph(
                "These settings require the Java worker, unless they are empty or have a value shown in parentheses",
                &java.collect::<Vec<_>>(),
            )
    }

    /// Its keys, each once: the required ones first, and then by name.
    fn keys(&self) -> Vec<&'static ConfigKey> {
        let is_shared = |key: &ConfigKey| CHAPTERS.iter().any(|chapter| has(chapter.shared, key));
        let own =
            self.connectors.iter().flat_map(|connector| connector.class.keys).filter(|key| !is_shared(key));
        let mut keys: Vec<_> = self.shared.iter().chain(own).collect();
        keys.sort_by_key(|key| (key.default != DefaultValue::Required, key.name));
        keys.dedup_by(|key, other| is_same(key, other));
        keys
    }

    fn row(&self, key: &ConfigKey) -> String {
        let default = match key.default {
            DefaultValue::Required => "required".to_owned(),
            _ => codes(key.default_text()),
        };
        let valid = match key.validator {
            Validator::Any | Validator::Checked(_) => String::new(),
            Validator::AtLeast(least) => format!("at least {least}"),
            Validator::OneOf(words) | Validator::OneOfAnyCase(words) => codes(words.iter().copied()),
            Validator::NonEmpty => "not empty".to_owned(),
        };
        let owners: Vec<_> =
            self.connectors.iter().filter(|connector| has(connector.class.keys, key)).collect();
        let only = match owners.len() == self.connectors.len() {
            true => String::new(),
            false => format!("For {} only. ", codes(owners.into_iter().filter_map(short_name))),
        };
        let escape = |text: String, sign: char| text.replace(sign, &format!("\\{sign}"));
        let sentence = ['\\', '|', '$', '*', '<'].into_iter().fold(key.documentation.to_owned(), escape);
        format!(
            "| `{}` | {} | {default} | {valid} | {only}{sentence} |\n",
            key.name,
            key.kind.name().to_lowercase()
        )
    }
}

fn is_same(key: &ConfigKey, other: &ConfigKey) -> bool {
    (key.name, key.default, key.documentation) == (other.name, other.default, other.documentation)
}

fn has(keys: &[ConfigKey], key: &ConfigKey) -> bool {
    keys.iter().any(|other| is_same(key, other))
}

/// None if the last part of its name stands for an earlier class.
fn short_name(connector: &BuiltIn) -> Option<&'static str> {
    let last_part = |connector: &BuiltIn| connector.class.class.rsplit('.').next();
    let is_it = |other: &BuiltIn| other.class.class == connector.class.class;
    if let Some((_, name)) = SHORT_NAMES.iter().find(|(other, _)| is_it(other)) {
        return Some(name);
    }
    let first = CONNECTORS.iter().find(|other| last_part(other) == last_part(connector))?;
    last_part(connector).filter(|_| is_it(first))?.strip_suffix("Connector")
}

/// A dot at the end of a key stands for all that begin so.
fn pattern(name: &str) -> String {
    format!("`{name}{}`", if name.ends_with('.') { "*" } else { "" })
}

fn paragraph(title: &str, keys: &[String]) -> String {
    if keys.is_empty() { String::new() } else { format!("\n{title}: {}.\n", keys.join(", ")) }
}

fn codes<'a>(words: impl IntoIterator<Item = &'a str>) -> String {
    let words = words.into_iter().filter(|word| !word.is_empty());
    words.map(|word| format!("`{}`", word.replace('\n', "\\n"))).collect::<Vec<_>>().join(", ")
}
