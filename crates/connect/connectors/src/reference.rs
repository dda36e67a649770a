//! The reference page of all settings, `docs/reference/connect-settings.md`.

use ottla_connect_core::{BuiltIn, COMMON_KEYS, ConfigKey, DefaultValue, SINK_KEYS, SOURCE_KEYS, Validator};
use ottla_connectors_databases::{jdbc, mysql, postgres};
use ottla_connectors_http::{elasticsearch, http, qdrant, webhook};
use ottla_connectors_warehouses::{bigquery, clickhouse, objects, opensearch, redis, redshift, snowflake};
use ottla_debezium as debezium;

use crate::{CONNECTORS, file};

const INTRODUCTION: &str = "# Settings of connectors

The settings of each built-in [connector](../build/connect.md). `ottla connector create` takes them as `KEY=VALUE`, and the REST API as `config`. \
Types and defaults are those of the class; short names change some defaults. Times whose keys \
end with `.ms` are in milliseconds. `cargo xtask docs` writes this page from the code.

Keys *without effect* are accepted, so that existing configurations run. A key that *needs Java* makes the connector run in Apache's worker, \
unless it is empty or has a value in the brackets behind it. A `*` stands for the rest of a key.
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
    shared("All connectors", "Converters and transforms have [settings of their own](../build/connect-formats.md).", COMMON_KEYS),
    shared("All sources", "Connectors that write to topics.", SOURCE_KEYS),
    shared("All sinks", "Connectors that read topics. Each needs `topics` or `topics.regex`.", SINK_KEYS),
    Chapter {
        ignored: &[debezium::keys::WITHOUT_EFFECT, debezium::keys::PREFIXES_WITHOUT_EFFECT, &["driver."]],
        java: debezium::keys::JAVA,
        ..shared("Changes of all databases", "For PostgreSQL, MySQL and MariaDB. Besides these keys, `column.mask.with.N.chars` lists regular expressions for the text columns that become N asterisks, and `column.truncate.to.N.chars` for those that are cut to N characters. `column.mask.hash.*`, `time.precision.mode=structured`, and other modes of snapshots and channels of signals need Java. Other keys that begin with `database.` have no effect.", &debezium::keys::KEYS)
    },
    Chapter {
        ignored: &[postgres::keys::WITHOUT_EFFECT],
        java: postgres::keys::JAVA,
        ..chapter("Changes of PostgreSQL", "[PostgreSQL to topics](../build/connect-postgres.md). It also has the keys of [all databases](#changes-of-all-databases).", &[postgres::BUILT_IN])
    },
    Chapter {
        ignored: &[mysql::keys::WITHOUT_EFFECT],
        java: mysql::keys::JAVA,
        ..chapter("Changes of MySQL and MariaDB", "[MySQL and MariaDB to topics](../build/connect-mysql.md). They also have the keys of [all databases](#changes-of-all-databases).", &[mysql::MYSQL, mysql::MARIADB])
    },
    Chapter {
        ignored: &[ottla_connectors_mongodb::source::keys::WITHOUT_EFFECT],
        java: ottla_connectors_mongodb::source::keys::JAVA,
        ..chapter("Changes of MongoDB", "[MongoDB to topics](../build/connect-mongodb.md). Of the keys of [all databases](#changes-of-all-databases) it has `topic.prefix`, `topic.delimiter`, `topic.heartbeat.*`, `heartbeat.interval.ms`, `snapshot.include.collection.list`, `tombstones.on.delete`, `skipped.operations`, `extended.headers.enabled` and `schema.name.adjustment.mode`, and those without effect or for Java.", &[ottla_connectors_mongodb::SOURCE])
    },
    Chapter { java: ottla_connectors_mongodb::sink::keys::JAVA, ..chapter("MongoDB sink", "[Topics to collections](../build/connect-mongodb.md#topics-to-collections). `topic.override.TOPIC.KEY` sets a key other than `connection.uri` for one topic. Other classes than those listed need Java.", &[ottla_connectors_mongodb::SINK]) },
    Chapter { java: jdbc::source::keys::JAVA, ..chapter("JDBC source", "[Tables to topics by queries](../build/connect-queries.md).", &[jdbc::SOURCE]) },
    Chapter { java: jdbc::keys::DEBEZIUM_JAVA, ..chapter("JDBC sink", "[Topics to tables](../build/connect-sinks.md#topics-to-postgresql-mysql-and-mariadb), with Debezium's keys. [`pgvector`](../build/connect-vectors.md#pgvector) is this class, too.", &[jdbc::DEBEZIUM]) },
    Chapter { java: jdbc::keys::CONFLUENT_JAVA, ..chapter("JDBC sink of Confluent", "The same sink with Confluent's keys.", &[jdbc::CONFLUENT]) },
    chapter("Elasticsearch", "[Topics to documents](../build/connect-sinks.md#elasticsearch-and-opensearch).", &[elasticsearch::ELASTICSEARCH]),
    chapter("OpenSearch", "The same sink with Aiven's keys. Its class has two spellings.", &[elasticsearch::OPENSEARCH, elasticsearch::OPENSEARCH_4]),
    chapter("HTTP", "[Topics to a URL](../build/connect-sinks.md#http), one request after another.", &[http::BUILT_IN]),
    chapter("Webhooks", "[Signed requests](../build/webhooks-out.md) to the servers of others.", &[webhook::BUILT_IN]),
    chapter("Redis", "[Topics to Redis](../build/connect-sinks.md#redis).", &[redis::BUILT_IN]),
    chapter("Qdrant", "[Topics to points](../build/connect-vectors.md#qdrant).", &[qdrant::BUILT_IN]),
    chapter("PubSub source", "[A subscription of Google Pub/Sub to a topic](../build/connect-cloud.md#pubsub-to-a-topic).", &[ottla_connectors_http::pubsub::SOURCE]),
    chapter("PubSub sink", "[Topics to Google Pub/Sub](../build/connect-cloud.md#topics-to-pubsub).", &[ottla_connectors_http::pubsub::SINK]),
    chapter("Salesforce rows", "[Objects of Salesforce to topics](../build/connect-cloud.md#salesforce-objects-to-topics), as whole rows.", &[ottla_connectors_http::salesforce::ROWS]),
    chapter("Salesforce events", "[Change events and platform events](../build/connect-cloud.md#salesforce-events-to-a-topic), with Confluent's keys. Logins with a password, and `http.proxy`, need Confluent's class in Java.", &[ottla_connectors_http::salesforce::CHANGE_EVENTS, ottla_connectors_http::salesforce::PLATFORM_EVENTS]),
    chapter("Object stores", "[Topics to files](../build/connect-objects.md) in S3, Google Cloud Storage and Azure Blob Storage. Other formats, partitioners and codecs need Java, as do proxies, tags, canned ACLs, Hive, and files for keys and headers.", &[objects::S3, objects::GCS, objects::AZURE]),
    Chapter { ignored: &[clickhouse::keys::WITHOUT_EFFECT], java: clickhouse::keys::JAVA, ..chapter("ClickHouse", "[Topics to tables](../build/connect-warehouses.md#clickhouse).", &[clickhouse::BUILT_IN]) },
    Chapter { ignored: &[snowflake::keys::WITHOUT_EFFECT], java: snowflake::keys::JAVA, ..chapter("Snowflake", "[Topics to tables](../build/connect-warehouses.md#snowflake).", &[snowflake::BUILT_IN]) },
    Chapter { ignored: &[bigquery::keys::WITHOUT_EFFECT], java: bigquery::keys::JAVA, ..chapter("BigQuery", "[Topics to tables](../build/connect-warehouses.md#bigquery).", &[bigquery::BUILT_IN]) },
    Chapter { ignored: &[redshift::keys::WITHOUT_EFFECT], java: redshift::keys::JAVA, ..chapter("Redshift", "[Topics to tables](../build/connect-warehouses.md#redshift).", &[redshift::BUILT_IN]) },
    Chapter {
        ignored: &[ottla_connectors_warehouses::iceberg::keys::WITHOUT_EFFECT],
        java: ottla_connectors_warehouses::iceberg::keys::JAVA,
        ..chapter("Apache Iceberg", "[Topics to tables](../build/connect-iceberg.md) of a REST catalog. A key in the table counts before a `*` below it.", &[ottla_connectors_warehouses::iceberg::BUILT_IN])
    },
    chapter("Tables in OpenSearch", "[An index for each table](../build/pipeline-targets.md#opensearch).", &[opensearch::BUILT_IN]),
    chapter("Tables in Redis", "[A hash for each row](../build/pipeline-targets.md#redis).", &[redis::TABLES]),
    chapter("Files", "Lines of a file of the node to a topic, and records to lines.", &[file::SOURCE, file::SINK]),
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
            text += "\n| class | short name |\n| --- | --- |\n";
            text.extend(self.connectors.iter().map(|connector| {
                format!("| `{}` | {} |\n", connector.class.class, codes(short_name(connector)))
            }));
        }
        let (used, ignored): (Vec<_>, Vec<_>) = self.keys().into_iter().partition(|key| key.has_effect());
        text += "\n| key | type | default | valid | what it does |\n| --- | --- | --- | --- | --- |\n";
        text.extend(used.into_iter().map(|key| self.row(key)));
        let mut ignored: Vec<_> =
            ignored.iter().map(|key| key.name).chain(self.ignored.concat()).map(pattern).collect();
        ignored.sort_unstable();
        let java = self.java.iter().map(|(name, plain)| match *plain {
            "" => pattern(name),
            _ => format!("{} ({})", pattern(name), codes(plain.split('|'))),
        });
        text + &paragraph("Without effect", &ignored) + &paragraph("Need Java", &java.collect::<Vec<_>>())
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
            Validator::AtLeast(least) => format!("from {least}"),
            Validator::OneOf(words) | Validator::OneOfAnyCase(words) => codes(words.iter().copied()),
            Validator::NonEmpty => "not empty".to_owned(),
        };
        let owners: Vec<_> =
            self.connectors.iter().filter(|connector| has(connector.class.keys, key)).collect();
        let only = match owners.len() == self.connectors.len() {
            true => String::new(),
            false => format!("Only {}. ", codes(owners.into_iter().filter_map(short_name))),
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
