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
    ConfigKey::new("iceberg.catalog.uri", ConfigType::String, "The address of the REST catalog, without /v1. Other keys that begin with iceberg.catalog. are its properties, such as header.NAME.").required(),
    ConfigKey::new("iceberg.catalog.type", ConfigType::String, "The kind of catalog. All but rest need Java.").with_default("rest"),
    ConfigKey::new("iceberg.catalog.warehouse", ConfigType::String, "The warehouse, if the catalog has several."),
    ConfigKey::new("iceberg.catalog.token", ConfigType::Password, "A bearer token for the catalog."),
    ConfigKey::new("iceberg.catalog.credential", ConfigType::Password, "ID:SECRET of an OAuth client, for which the sink gets tokens."),
    ConfigKey::new("iceberg.catalog.oauth2-server-uri", ConfigType::String, "Where it gets them. Without it, at /v1/oauth/tokens of the catalog."),
    ConfigKey::new("iceberg.catalog.scope", ConfigType::String, "The scope of these tokens.").with_default("catalog"),
    ConfigKey::new("iceberg.catalog.rest.auth.type", ConfigType::String, "sigv4 signs requests for AWS, and basic sends rest.auth.basic.username and .password. Without it, token and credential decide."),
    ConfigKey::new("iceberg.catalog.rest.auth.basic.password", ConfigType::Password, "The password for basic.").importance(Importance::Low),
    ConfigKey::new("iceberg.catalog.rest.signing-name", ConfigType::String, "The service for sigv4, such as glue or s3tables.").with_default("execute-api"),
    ConfigKey::new("iceberg.catalog.rest.signing-region", ConfigType::String, "The region for sigv4. Without it, client.region or AWS_REGION."),
    ConfigKey::new("iceberg.catalog.rest.access-key-id", ConfigType::String, "The key for sigv4. Without it, AWS_ACCESS_KEY_ID."),
    ConfigKey::new("iceberg.catalog.rest.secret-access-key", ConfigType::Password, "Its secret."),
    ConfigKey::new("iceberg.catalog.rest.session-token", ConfigType::Password, "Its session, if it is temporary.").importance(Importance::Low),
    ConfigKey::new("iceberg.catalog.client.region", ConfigType::String, "The region of the bucket, unless the catalog names it."),
    ConfigKey::new("iceberg.catalog.s3.endpoint", ConfigType::String, "The address of a store like S3, unless the catalog names it."),
    ConfigKey::new("iceberg.catalog.s3.access-key-id", ConfigType::String, "The key for S3. Without it, the sink asks the catalog to vend one, and then takes AWS_ACCESS_KEY_ID."),
    ConfigKey::new("iceberg.catalog.s3.secret-access-key", ConfigType::Password, "Its secret."),
    ConfigKey::new("iceberg.catalog.s3.session-token", ConfigType::Password, "Its session, if it is temporary.").importance(Importance::Low),
    ConfigKey::new("iceberg.catalog.adls.auth.shared-key.account.key", ConfigType::Password, "The key of Azure's storage account, unless the catalog vends a signature.").importance(Importance::Low),
    ConfigKey::new("iceberg.tables", ConfigType::List, "The tables, as NAMESPACE.NAME. Each gets every record, unless there is a route field. Without them, the topic a.b.c goes to the table a_b.c, and the topic c to default.c.").importance(Importance::High),
    ConfigKey::new("iceberg.tables.route-field", ConfigType::String, "A field of the value. A table gets the record if the field matches iceberg.table.TABLE.route-regex."),
    ConfigKey::new("iceberg.tables.dynamic-enabled", ConfigType::Boolean, "Whether the route field has the name of the table.").with_default("false"),
    ConfigKey::new("iceberg.tables.default-id-columns", ConfigType::List, "The columns by which upserts find rows, in place of the table's identifiers or the record's key. iceberg.table.TABLE.id-columns counts first."),
    ConfigKey::new("iceberg.tables.default-partition-by", ConfigType::String, "The partitions of new tables, such as region, day(created), bucket(id, 16). iceberg.table.TABLE.partition-by counts first.").valid_if(Validator::Checked(|setting| terms(setting).err())),
    ConfigKey::new("iceberg.tables.default-commit-branch", ConfigType::String, "The branch that gets the rows. iceberg.table.TABLE.commit-branch counts first.").with_default("main"),
    ConfigKey::new("iceberg.tables.auto-create-enabled", ConfigType::Boolean, "Whether missing tables are created, with the properties behind iceberg.tables.auto-create-props.").with_default("false"),
    ConfigKey::new("iceberg.tables.evolve-schema-enabled", ConfigType::Boolean, "Whether columns are added, widened and made optional.").with_default("false"),
    ConfigKey::new("iceberg.tables.schema-force-optional", ConfigType::Boolean, "No effect here: all new columns are optional, but for the key.").with_default("true").importance(Importance::Low),
    ConfigKey::new("iceberg.tables.schema-case-insensitive", ConfigType::Boolean, "Whether fields find their columns regardless of case, which needs Java.").with_default("false").importance(Importance::Low),
    ConfigKey::new("iceberg.tables.upsert-mode-enabled", ConfigType::Boolean, "Whether a record replaces the row with its key.").with_default("false"),
    ConfigKey::new("iceberg.tables.cdc-field", ConfigType::String, "A field of the value that is I, U or D: the record inserts, updates or deletes the row with its key."),
    ConfigKey::new("iceberg.control.commit.interval-ms", ConfigType::Int, "How often a task commits to each table.").with_default("300000").valid_if(Validator::AtLeast(10)),
    ConfigKey::new("ottla.credentials", ConfigType::String, "With machine, the sink asks the cloud for the identity of the node's machine, if it has no key.").with_default("settings").valid_if(Validator::OneOf(&["settings", "machine"])),
    ConfigKey::new("ottla.iceberg.expire", ConfigType::Boolean, "Whether the sink removes its old snapshots, as the table's properties history.expire.* say.").with_default("true"),
    ConfigKey::new(WORK_DIRECTORY, ConfigType::String, "Where a task keeps unfinished files, and the keys of tables with upserts. Without it, in the node's temporary directory."),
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
