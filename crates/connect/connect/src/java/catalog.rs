//! What Maven fetches: coordinates, versions, checksums and licences of the worker and of each connector.

use std::fmt;

use crate::short_names;

/// An artifact by the names that Maven gives it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Coordinates<'a> {
    /// `io.debezium`
    pub group: &'a str,
    /// `debezium-connector-postgres`
    pub artifact: &'a str,
    /// `3.7.1.Final`
    pub version: &'a str,
}

impl<'a> Coordinates<'a> {
    const fn new(group: &'a str, artifact: &'a str, version: &'a str) -> Self {
        Self { group, artifact, version }
    }

    /// Reads `GROUP:ARTIFACT:VERSION`; none for anything else.
    pub fn parse(text: &'a str) -> Option<Self> {
        let [group, artifact, version] = text.split(':').collect::<Vec<_>>()[..] else { return None };
        let is_name = |part: &str| {
            !part.is_empty()
                && part.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_'))
        };
        [group, artifact, version].into_iter().all(is_name).then(|| Self::new(group, artifact, version))
    }
}

impl fmt::Display for Coordinates<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.group, self.artifact, self.version)
    }
}

/// How an artifact brings its dependencies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Packaging {
    /// As a `tar.gz` of the classifier `plugin`, with all jars in it.
    Archive,
    /// As a jar, whose dependencies are artifacts of their own.
    Jar,
}

/// An artifact to fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Artifact<'a> {
    /// Its names in Maven.
    pub coordinates: Coordinates<'a>,
    /// The form that Maven fetches.
    pub packaging: Packaging,
    /// The group whose artifacts are left out of its dependencies; `*` for all.
    pub without: Option<&'a str>,
}

impl<'a> Artifact<'a> {
    /// A jar with its dependencies.
    pub const fn jar(coordinates: Coordinates<'a>) -> Self {
        Self { coordinates, packaging: Packaging::Jar, without: None }
    }

    /// A jar with its dependencies, except those of a group.
    const fn jar_without(group: &'a str, coordinates: Coordinates<'a>) -> Self {
        Self { coordinates, packaging: Packaging::Jar, without: Some(group) }
    }

    /// An archive with all jars of a connector, so that Maven fetches no dependencies.
    pub const fn archive(coordinates: Coordinates<'a>) -> Self {
        Self { coordinates, packaging: Packaging::Archive, without: Some("*") }
    }
}

/// A connector that can be installed by its name.
#[derive(Debug)]
pub struct Connector {
    /// What a user types.
    pub name: &'static str,
    /// What it does, in half a line.
    pub about: &'static str,
    /// Its classes; `connector create` uses the first.
    pub classes: &'static [&'static str],
    /// What is fetched.
    pub artifact: Artifact<'static>,
    /// SHA-256 of the output of `sha256sum *` in the folder with the fetched files.
    pub sha256: &'static str,
    /// The licence of the connector itself, as SPDX writes it.
    pub licence: &'static str,
    /// Settings that suit nearly every user; `{name}` stands for the name of the connector that is created,
    /// `{slot}` for the same as PostgreSQL allows it, and `{id}` for a number of its own.
    pub defaults: &'static [(&'static str, &'static str)],
}

/// Apache Kafka's version whose worker runs.
pub const WORKER_VERSION: &str = "4.3.1";

/// The worker: Connect itself, the connectors for files, `MirrorMaker`, the tool for plugin paths, and Log4j.
pub const WORKER: &[Artifact<'static>] = &[
    Artifact::jar(Coordinates::new("org.apache.kafka", "connect-runtime", WORKER_VERSION)),
    Artifact::jar(Coordinates::new("org.apache.kafka", "connect-file", WORKER_VERSION)),
    Artifact::jar(Coordinates::new("org.apache.kafka", "connect-mirror", WORKER_VERSION)),
    Artifact::jar_without("*", Coordinates::new("org.apache.kafka", "kafka-tools", WORKER_VERSION)),
    Artifact::jar(Coordinates::new("org.apache.logging.log4j", "log4j-slf4j-impl", "2.24.3")),
    Artifact::jar(Coordinates::new("org.apache.logging.log4j", "log4j-core", "2.24.3")),
];

/// As [`Connector::sha256`], of the worker's jars.
pub const WORKER_SHA256: &str = "34123c2695f51fb7bf8af1be08eb1b4960fb33ffa14300b0b693af74e433d557";

/// The connectors that come with the worker.
pub const FILE_CONNECTORS: [&str; 2] = ["FileStreamSource", "FileStreamSink"];

/// The connectors, in the order in which they are listed.
pub const CONNECTORS: &[Connector] = &[
    Connector {
        name: "debezium-postgres",
        about: "change data capture from PostgreSQL to topics",
        classes: &["io.debezium.connector.postgresql.PostgresConnector"],
        artifact: Artifact::archive(Coordinates::new(
            "io.debezium",
            "debezium-connector-postgres",
            "3.7.1.Final",
        )),
        sha256: "725fb87d9d2ca9c9c6de3cde026e8d9d0321f3410939371971e608898f6f49bd",
        licence: "Apache-2.0",
        defaults: short_names::postgres::DEFAULTS,
    },
    Connector {
        name: "debezium-mysql",
        about: "change data capture from MySQL to topics",
        classes: &["io.debezium.connector.mysql.MySqlConnector"],
        artifact: Artifact::jar(Coordinates::new("io.debezium", "debezium-connector-mysql", "3.7.1.Final")),
        sha256: "2722d2f785d1030bb38bb7296a1e4f5aad1eb65d4e41e3ec3555cf56be2d9a89",
        licence: "Apache-2.0",
        defaults: short_names::mysql::DEFAULTS,
    },
    Connector {
        name: "debezium-mariadb",
        about: "change data capture from MariaDB to topics",
        classes: &["io.debezium.connector.mariadb.MariaDbConnector"],
        artifact: Artifact::jar(Coordinates::new("io.debezium", "debezium-connector-mariadb", "3.7.1.Final")),
        sha256: "2fd449a77e61f0644217dd9430f4ae937d8054f663ebec6c6d01de41c2144aa7",
        licence: "Apache-2.0",
        defaults: short_names::mysql::DEFAULTS,
    },
    Connector {
        name: "debezium-mongodb",
        about: "change data capture from MongoDB to topics",
        classes: &["io.debezium.connector.mongodb.MongoDbConnector"],
        artifact: Artifact::archive(Coordinates::new(
            "io.debezium",
            "debezium-connector-mongodb",
            "3.6.1.Final",
        )),
        sha256: "3986da4072fe8ecb3a631fefa5dbd95306bb284c0c4a62e76c108fee3483efb9",
        licence: "Apache-2.0",
        defaults: &[("topic.prefix", "{name}"), short_names::COPIES_ANEW],
    },
    Connector {
        name: "jdbc",
        about: "topics to tables of any JDBC database",
        classes: &["io.debezium.connector.jdbc.JdbcSinkConnector"],
        artifact: Artifact::archive(Coordinates::new(
            "io.debezium",
            "debezium-connector-jdbc",
            "3.6.0.Final",
        )),
        sha256: "cad4fdc06641f9b0892b8f0785e6a896199e19764947a75237e21a26b8443047",
        licence: "Apache-2.0",
        defaults: short_names::jdbc::DEFAULTS,
    },
    Connector {
        name: "mongodb",
        about: "topics to MongoDB; its class MongoSource needs Java",
        classes: &[
            "com.mongodb.kafka.connect.MongoSinkConnector",
            "com.mongodb.kafka.connect.MongoSourceConnector",
        ],
        artifact: Artifact::jar(Coordinates::new("org.mongodb.kafka", "mongo-kafka-connect", "2.0.1")),
        sha256: "d46811dd5da26c965c3f2df7addda82e983686c90824c3598d34287f64b93850",
        licence: "Apache-2.0",
        defaults: &[],
    },
    Connector {
        name: "snowflake",
        about: "topics to Snowflake, with the legacy connector class",
        classes: &["com.snowflake.kafka.connector.SnowflakeSinkConnector"],
        artifact: Artifact::jar_without(
            "io.confluent",
            Coordinates::new("com.snowflake", "snowflake-kafka-connector", "2.5.0"),
        ),
        sha256: "8d7061ebb8a4abff3dc20514c96091cb4c7c8b2492d643e2dfc6eeb1cf627e5d",
        licence: "Apache-2.0",
        defaults: &[],
    },
    Connector {
        name: "pubsub",
        about: "topics to and from Google Cloud Pub/Sub; not tested against the real service",
        classes: &[
            "com.google.pubsub.kafka.sink.CloudPubSubSinkConnector",
            "com.google.pubsub.kafka.source.CloudPubSubSourceConnector",
        ],
        artifact: Artifact::jar(Coordinates::new(
            "com.google.cloud",
            "pubsub-group-kafka-connector",
            "1.3.3",
        )),
        sha256: "5075434ac779309f79912bdc72cba7d0156733711493e9d27cd1f0e628124892",
        licence: "Apache-2.0",
        defaults: &[],
    },
    Connector {
        name: "iceberg",
        about: "topics to Apache Iceberg tables",
        classes: &["org.apache.iceberg.connect.IcebergSinkConnector"],
        artifact: Artifact::jar(Coordinates::new("org.apache.iceberg", "iceberg-kafka-connect", "1.12.0")),
        sha256: "6ef32ce333d5635ad3b34f1b73f9c6cac824e4827ba4940fbefe0675fd3f1b79",
        licence: "Apache-2.0",
        defaults: &[],
    },
];

/// The connector of this name.
pub fn by_name(name: &str) -> Option<&'static Connector> {
    CONNECTORS.iter().find(|connector| connector.name == name)
}

/// The connector with this class. Connect also allows short names: `PostgresConnector` and `Postgres`.
pub fn by_class(class: &str) -> Option<&'static Connector> {
    let is_meant = |full: &&str| {
        let simple = full.rsplit('.').next().unwrap_or(full);
        [full, simple, simple.strip_suffix("Connector").unwrap_or(simple)].contains(&class)
    };
    CONNECTORS.iter().find(|connector| connector.classes.iter().any(is_meant))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coordinates_are_read_and_written() {
        let text = "org.apache.kafka:connect-file:4.3.1";
        assert_eq!(Coordinates::parse(text).map(|found| found.to_string()).as_deref(), Some(text));
        for wrong in ["a:b", "a:b:c:d", "a::c", "a:b:<c>", "debezium-postgres"] {
            assert_eq!(Coordinates::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_class_is_found_by_each_of_its_names() {
        for class in ["io.debezium.connector.postgresql.PostgresConnector", "PostgresConnector", "Postgres"] {
            assert_eq!(by_class(class).map(|found| found.name), Some("debezium-postgres"), "{class}");
        }
        assert!(by_class("io.example.Connector").is_none());
    }

    #[test]
    fn names_are_unique_and_checksums_whole() {
        for (index, connector) in CONNECTORS.iter().enumerate() {
            assert!(
                CONNECTORS[..index].iter().all(|other| other.name != connector.name),
                "{}",
                connector.name
            );
            assert!(!connector.classes.is_empty(), "{}", connector.name);
            let digits = connector.sha256.bytes().filter(u8::is_ascii_hexdigit).count();
            assert_eq!((connector.sha256.len(), digits), (64, 64), "{}", connector.name);
        }
    }
}
