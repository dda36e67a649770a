//! The settings of the sink, and which of them only Java's class can follow.

use ottla_connect_core::{
    Choice, ConfigKey, ConfigType, ConnectorClass, ConnectorKind, Importance, Validator,
};
use ottla_connect_data::topics::Settings;
use ottla_debezium::unavailable::PLACEHOLDER;

use super::settings::{Handler, IdStrategy, WriteModel};
use crate::connection::java_option;

pub(super) const CONNECTION: &str = "connection.uri";
pub(super) const ID_STRATEGY: &str = "document.id.strategy";
pub(super) const WRITE_MODEL: &str = "writemodel.strategy";
pub(super) const HANDLER: &str = "change.data.capture.handler";

/// What stands before a topic and a key.
pub(super) const OVERRIDE: &str = "topic.override.";

pub(super) const CLASS: ConnectorClass = ConnectorClass {
    class: "com.mongodb.kafka.connect.MongoSinkConnector",
    kind: ConnectorKind::Sink,
    version: "3.0.0",
    keys: KEYS,
    needs_java,
};

#[rustfmt::skip]
pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new(CONNECTION, ConfigType::Password, "The MongoDB connection string, as mongodb://USER:PASSWORD@HOST:PORT,HOST:PORT/?OPTION=VALUE or mongodb+srv://USER:PASSWORD@NAME.").with_default("mongodb://localhost:27017").importance(Importance::High),
    ConfigKey::new("database", ConfigType::String, "The target database. Every topic requires a database, from this setting or from a topic override.").importance(Importance::High),
    ConfigKey::new("collection", ConfigType::String, "The target collection. If it is not set, the sink uses the topic name.").with_default("").importance(Importance::High),
    ConfigKey::new(ID_STRATEGY, ConfigType::String, "How the sink assigns an _id to a document that has none: BsonOidStrategy, KafkaMetaDataStrategy, FullKeyStrategy, ProvidedInKeyStrategy or ProvidedInValueStrategy. Use the same package name as in the default value.").with_default(IdStrategy::NAMES[0]),
    ConfigKey::new("document.id.strategy.overwrite.existing", ConfigType::Boolean, "Whether document.id.strategy also replaces an _id that the record value already contains.").with_default("false"),
    ConfigKey::new(WRITE_MODEL, ConfigType::String, "How the sink writes a document whose _id already exists: ReplaceOneDefaultStrategy replaces the document (the default behavior), UpdateOneDefaultStrategy updates its fields, and InsertOneDefaultStrategy rejects the record. Use the same package name as in the default value.").with_default(WriteModel::NAMES[0]),
    ConfigKey::new("delete.on.null.values", ConfigType::Boolean, "Whether a tombstone deletes the document that its key identifies. This requires a document.id.strategy that takes the _id from the record key.").with_default("false"),
    ConfigKey::new(HANDLER, ConfigType::String, "The handler class that applies Debezium change events to the collection: mongodb.ChangeStreamHandler, mongodb.MongoDbHandler, rdbms.RdbmsHandler, rdbms.postgres.PostgresHandler or rdbms.mysql.MysqlHandler. Prefix the name with the package com.mongodb.kafka.connect.sink.cdc.debezium.").with_default(""),
    ConfigKey::new("ottla.table.mode", ConfigType::String, "How the sink handles Debezium change events if change.data.capture.handler is not set: auto applies the changes, from any kind of database, and append stores each event as a document.").with_default("append").valid_if(Validator::OneOfAnyCase(&["append", "auto"])),
    ConfigKey::new("max.batch.size", ConfigType::Int, "Maximum number of writes in one bulk operation. 0 means 1000.").with_default("0").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("bulk.write.ordered", ConfigType::Boolean, "Whether MongoDB must apply the writes of a bulk operation in order.").with_default("true").importance(Importance::Low),
    PLACEHOLDER,
];

/// Keys that need Java, unless they have this value.
pub const JAVA: &[(&str, &str)] = &[
    ("change.data.capture.handler.remove.null.values", "false"),
    ("connection.ssl.keystore", ""),
    ("connection.ssl.truststore", ""),
    ("csfle.enabled", "false"),
    (
        "delete.writemodel.strategy",
        "com.mongodb.kafka.connect.sink.writemodel.strategy.DeleteOneDefaultStrategy",
    ),
    ("field.value.transformer", ""),
    ("mongo.custom.auth.mechanism.enable", "false"),
    ("mongo.errors.tolerance", ""),
    ("namespace.mapper", "com.mongodb.kafka.connect.sink.namespace.mapping.DefaultNamespaceMapper"),
    ("post.processor.chain", "com.mongodb.kafka.connect.sink.processor.DocumentIdAdder"),
    ("rate.limiting.every.n", "0"),
    ("server.api.version", ""),
    ("timeseries.timefield", ""),
];

fn needs_java(settings: &Settings) -> Option<String> {
    if let Some(option) = settings.get(CONNECTION).and_then(|uri| java_option(uri)) {
        return Some(format!("{CONNECTION}=…?{option}"));
    }
    let asks_for_java = |(key, value): &(&String, &String)| {
        let is = |name: &str| *key == name || overridden_topic(key, name).is_some();
        let value = value.trim();
        let classes =
            [(ID_STRATEGY, IdStrategy::NAMES), (WRITE_MODEL, WriteModel::NAMES), (HANDLER, Handler::NAMES)];
        let is_other_class = classes.iter().any(|(name, known)| is(name) && !known.contains(&value));
        !value.is_empty()
            && (is_other_class
                || JAVA.iter().any(|(name, plain)| is(name) && !plain.eq_ignore_ascii_case(value)))
    };
    settings.iter().find(asks_for_java).map(|(key, value)| format!("{key}={value}"))
}

/// The topic for which `key` overrides the setting `name`. Topics have dots, too.
pub(super) fn overridden_topic<'a>(key: &'a str, name: &str) -> Option<&'a str> {
    key.strip_prefix(OVERRIDE)?.strip_suffix(name)?.strip_suffix('.')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_for_java_count_in_overrides_too() {
        let needs =
            |key: &str, value: &str| needs_java(&[(key.to_owned(), value.to_owned())].into()).is_some();
        assert!(
            needs("topic.override.a.b.timeseries.timefield", "at") && needs(ID_STRATEGY, "com.example.Ids")
        );
        assert!(
            !needs("topic.override.a.b.document.id.strategy", IdStrategy::NAMES[1]) && !needs(HANDLER, "")
        );
        assert!(!needs("rate.limiting.every.n", "0"));
    }
}
