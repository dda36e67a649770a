//! The settings of the Iceberg sink.

use ottla_connect_core::{
    ConfigKey, ConfigType, ConnectorClass, ConnectorKind, GUESS_COLUMNS, Importance, Validator,
    changed_without_effect,
};
use ottla_connect_data::topics::Settings;
use ottla_connectors_http::cloud::trust::{TRUSTSTORE, TRUSTSTORE_PASSWORD};
use ottla_debezium::unavailable::PLACEHOLDER;

use super::partitioning::terms;
use crate::tables::settings::{COORDINATES, EVOLVES, INTERVAL, MODE, TYPES};

pub(super) const WORK_DIRECTORY: &str = "ottla.iceberg.work.directory";

/// The connector as the runtime knows it.
pub(super) const CLASS: ConnectorClass = ConnectorClass {
    class: "org.apache.iceberg.connect.IcebergSinkConnector",
    kind: ConnectorKind::Sink,
    version: "1.12.0",
    keys: KEYS,
    needs_java,
};

#[rustfmt::skip]
pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new("iceberg.catalog.uri", ConfigType::String, "The URL of the Iceberg REST catalog, without /v1. Other settings with the prefix iceberg.catalog., such as iceberg.catalog.header.NAME, are used as catalog properties.").required(),
    ConfigKey::new("iceberg.catalog.type", ConfigType::String, "The type of the catalog. Any type other than rest requires the Java worker.").with_default("rest"),
    ConfigKey::new("iceberg.catalog.warehouse", ConfigType::String, "The warehouse to use, if the catalog has more than one."),
    ConfigKey::new("iceberg.catalog.token", ConfigType::Password, "A bearer token with which the sink authenticates to the catalog."),
    ConfigKey::new("iceberg.catalog.credential", ConfigType::Password, "The OAuth client credentials, as ID:SECRET, with which the sink requests tokens for the catalog."),
    ConfigKey::new("iceberg.catalog.oauth2-server-uri", ConfigType::String, "The URL from which the sink requests OAuth tokens. The default is the catalog's /v1/oauth/tokens endpoint."),
    ConfigKey::new("iceberg.catalog.scope", ConfigType::String, "The scope of the OAuth tokens that the sink requests for the catalog.").with_default("catalog"),
    ConfigKey::new("iceberg.catalog.rest.auth.type", ConfigType::String, "How the sink authenticates to the catalog: sigv4 signs requests for AWS, and basic sends iceberg.catalog.rest.auth.basic.username and its password. If it is not set, the sink uses iceberg.catalog.token or iceberg.catalog.credential."),
    ConfigKey::new("iceberg.catalog.rest.auth.basic.password", ConfigType::Password, "The password for basic authentication to the catalog.").importance(Importance::Low),
    ConfigKey::new("iceberg.catalog.rest.signing-name", ConfigType::String, "The AWS service name for SigV4 signing, such as glue or s3tables.").with_default("execute-api"),
    ConfigKey::new("iceberg.catalog.rest.signing-region", ConfigType::String, "The AWS region for SigV4 signing. The default is iceberg.catalog.client.region or the environment variable AWS_REGION."),
    ConfigKey::new("iceberg.catalog.rest.access-key-id", ConfigType::String, "The AWS access key ID for signing catalog requests with SigV4. If it is not set, the environment variable AWS_ACCESS_KEY_ID is used."),
    ConfigKey::new("iceberg.catalog.rest.secret-access-key", ConfigType::Password, "The AWS secret access key for signing catalog requests with SigV4."),
    ConfigKey::new("iceberg.catalog.rest.session-token", ConfigType::Password, "The AWS session token for signing catalog requests with temporary credentials.").importance(Importance::Low),
    ConfigKey::new("iceberg.catalog.client.region", ConfigType::String, "The region of the bucket, if the catalog does not supply it."),
    ConfigKey::new("iceberg.catalog.s3.endpoint", ConfigType::String, "The URL of an S3-compatible object store, if the catalog does not supply it."),
    ConfigKey::new("iceberg.catalog.s3.access-key-id", ConfigType::String, "The access key ID for S3. If it is not set, the sink requests vended credentials from the catalog, and falls back to the environment variable AWS_ACCESS_KEY_ID."),
    ConfigKey::new("iceberg.catalog.s3.secret-access-key", ConfigType::Password, "The secret access key for S3."),
    ConfigKey::new("iceberg.catalog.s3.session-token", ConfigType::Password, "The session token for S3, if the credentials are temporary.").importance(Importance::Low),
    ConfigKey::new("iceberg.catalog.adls.auth.shared-key.account.key", ConfigType::Password, "The access key of the Azure storage account. It is not required if the catalog vends a shared access signature.").importance(Importance::Low),
    ConfigKey::new("iceberg.tables", ConfigType::List, "The target tables, as NAMESPACE.NAME; each table receives every record unless iceberg.tables.route-field is set. If no tables are listed, the topic a.b.c is written to the table a_b.c, and the topic c to default.c.").importance(Importance::High),
    ConfigKey::new("iceberg.tables.route-field", ConfigType::String, "The record field that routes records to tables. A table receives a record if this field matches iceberg.table.TABLE.route-regex."),
    ConfigKey::new("iceberg.tables.dynamic-enabled", ConfigType::Boolean, "Whether the field in iceberg.tables.route-field contains the name of each record's target table.").with_default("false"),
    ConfigKey::new("iceberg.tables.default-id-columns", ConfigType::List, "The columns that identify a row for upserts, instead of the table's identifier fields or the record key. iceberg.table.TABLE.id-columns overrides it for one table."),
    ConfigKey::new("iceberg.tables.default-partition-by", ConfigType::String, "The partitioning of new tables, such as region, day(created), bucket(id, 16). iceberg.table.TABLE.partition-by overrides it for one table.").valid_if(Validator::Checked(|setting| terms(setting).err())),
    ConfigKey::new("iceberg.tables.default-commit-branch", ConfigType::String, "The table branch to which the sink commits. iceberg.table.TABLE.commit-branch overrides it for one table.").with_default("main"),
    ConfigKey::new("iceberg.tables.auto-create-enabled", ConfigType::Boolean, "Whether the sink creates missing tables. Settings with the prefix iceberg.tables.auto-create-props become properties of the new tables.").with_default("false"),
    ConfigKey::new("iceberg.tables.evolve-schema-enabled", ConfigType::Boolean, "Whether the sink adds columns, widens them and makes them optional (schema evolution).").with_default("false"),
    ConfigKey::new("iceberg.tables.schema-force-optional", ConfigType::Boolean, "No effect here: all new columns except the key are optional.").with_default("true").importance(Importance::Low),
    ConfigKey::new("iceberg.tables.schema-case-insensitive", ConfigType::Boolean, "Whether fields are matched to columns case-insensitively. The value true requires the Java worker.").with_default("false").importance(Importance::Low),
    ConfigKey::new("iceberg.tables.upsert-mode-enabled", ConfigType::Boolean, "Whether a record replaces the row with the same key.").with_default("false"),
    ConfigKey::new("iceberg.tables.cdc-field", ConfigType::String, "The record field that specifies the operation on the row with the record's key: I (insert), U (update) or D (delete)."),
    ConfigKey::new("iceberg.control.commit.interval-ms", ConfigType::Int, "Interval in milliseconds at which a task commits to each table.").with_default("300000").valid_if(Validator::AtLeast(10)),
    ConfigKey::new("ottla.credentials", ConfigType::String, "With machine, the sink uses the cloud identity of the machine that runs the node if no access key is configured.").with_default("settings").valid_if(Validator::OneOf(&["settings", "machine"])),
    ConfigKey::new("ottla.iceberg.expire", ConfigType::Boolean, "Whether the sink expires its old Iceberg snapshots according to the table properties history.expire.*.").with_default("true"),
    ConfigKey::new(WORK_DIRECTORY, ConfigType::String, "The directory in which a task keeps unfinished files and the row keys of upsert tables. The default is the node's temporary directory."),
    MODE, TYPES, INTERVAL, EVOLVES, GUESS_COLUMNS, COORDINATES, PLACEHOLDER, TRUSTSTORE, TRUSTSTORE_PASSWORD,
];

/// The beginnings of the keys for Java's coordinator and its control topic. One that `KEYS` has is not meant.
pub const WITHOUT_EFFECT: &[&str] = &[
    "iceberg.connect.",
    "iceberg.control.",
    "iceberg.coordinator.",
    "iceberg.coordinator-executor-keep-alive-timeout-ms",
    "iceberg.kafka.",
];

/// Keys that need Java, each with the values that do not. One that ends with a dot stands for all that begin so.
#[rustfmt::skip]
pub const JAVA: &[(&str, &str)] = &[
    ("iceberg.catalog.type", "rest"),
    ("iceberg.catalog.catalog-impl", "org.apache.iceberg.rest.RESTCatalog"),
    ("iceberg.catalog.rest.auth.type", "none|basic|oauth2|sigv4"),
    ("iceberg.catalog.client.", ""),
    ("iceberg.catalog.s3.sse.", "none"),
    ("iceberg.catalog.s3.acl", ""),
    ("iceberg.catalog.s3.remote-signing-enabled", "false"),
    ("iceberg.catalog.s3.write.", ""),
    ("iceberg.catalog.gcs.oauth2.", ""),
    ("iceberg.catalog.gcs.encryption-key", ""),
    ("iceberg.catalog.gcs.decryption-key", ""),
    ("iceberg.catalog.gcs.impersonate.", ""),
    ("iceberg.catalog.table-default.", ""),
    ("iceberg.catalog.table-override.", ""),
    ("iceberg.connect.group-id", ""),
    ("consumer.override.group.id", ""),
    ("iceberg.hadoop.", ""),
    ("iceberg.hadoop-conf-dir", ""),
    ("iceberg.tables.schema-case-insensitive", "false"),
    ("iceberg.tables.auto-create-props.format-version", "2"),
    ("iceberg.tables.auto-create-props.write.format.default", "parquet"),
    ("iceberg.tables.write-props.write.format.default", "parquet"),
];

fn is_meant(pattern: &str, key: &str) -> bool {
    key == pattern
        || pattern.ends_with('.') && key.starts_with(pattern) && KEYS.iter().all(|own| own.name != key)
}

fn needs_java(settings: &Settings) -> Option<String> {
    let is_foreign = |(key, value): &(&String, &String)| {
        let is_plain =
            |plain: &str| plain.split('|').chain([""]).any(|plain| value.trim().eq_ignore_ascii_case(plain));
        // Without a type, Java takes the address for that of Hive.
        let is_hive = *key == "iceberg.catalog.uri" && value.trim().starts_with("thrift:");
        is_hive || JAVA.iter().any(|(pattern, plain)| is_meant(pattern, key) && !is_plain(plain))
    };
    // Apache's tasks commit offsets before the table has their rows. A connector that an upgrade moved here would lose those.
    let is_unasked = || (!settings.contains_key(MODE.name)).then(|| format!("no {}", MODE.name));
    settings.iter().find(is_foreign).map(|(key, _)| key.clone()).or_else(is_unasked)
}

pub(super) fn without_effect(settings: &Settings) -> Vec<String> {
    let others = settings.keys().filter(|key| WITHOUT_EFFECT.iter().any(|pattern| is_meant(pattern, key)));
    changed_without_effect(KEYS, settings).into_iter().chain(others.cloned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_catalogs_and_formats_need_java() {
        let java = |key: &str, value: &str| {
            needs_java(&Settings::from([
                (format!("iceberg.{key}"), value.to_owned()),
                (MODE.name.to_owned(), "append".to_owned()),
            ]))
            .is_some()
        };
        assert_eq!(needs_java(&Settings::new()).as_deref(), Some("no ottla.table.mode"));
        assert!(java("catalog.type", "hive") && java("catalog.uri", "thrift://a:9083"));
        assert!(
            java("catalog.client.assume-role.arn", "a")
                && java("tables.write-props.write.format.default", "orc")
        );
        assert!(!java("catalog.type", "REST") && !java("catalog.client.region", "eu-west-1"));
    }

    #[test]
    fn only_the_interval_of_the_coordinator_has_an_effect() {
        let settings = ["iceberg.control.commit.interval-ms", "iceberg.control.topic"]
            .map(|key| (key.to_owned(), "1".to_owned()));
        assert_eq!(without_effect(&settings.into()), ["iceberg.control.topic"]);
    }
}
