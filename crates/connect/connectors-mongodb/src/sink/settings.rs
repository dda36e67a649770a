//! The settings of a task of the sink.

use std::collections::BTreeMap;

use ottla_connect_core::{KeyValues, SettingError, choices};
use ottla_connect_data::topics;
use ottla_debezium::unavailable::Placeholder;

use super::keys::{CONNECTION, HANDLER, ID_STRATEGY, KEYS, OVERRIDE, WRITE_MODEL, overridden_topic};

/// After a refused write, those behind it in its command are sent again.
const WRITES_MAX: usize = 1000;

choices! {
    /// `document.id.strategy`
    IdStrategy {
        /// An ObjectId.
        "com.mongodb.kafka.connect.sink.processor.id.strategy.BsonOidStrategy" => ObjectId,
        /// `TOPIC#PARTITION#OFFSET`
        "com.mongodb.kafka.connect.sink.processor.id.strategy.KafkaMetaDataStrategy" => Offset,
        /// The key as a document.
        "com.mongodb.kafka.connect.sink.processor.id.strategy.FullKeyStrategy" => Key,
        /// The key's `_id`.
        "com.mongodb.kafka.connect.sink.processor.id.strategy.ProvidedInKeyStrategy" => InKey,
        /// The value's `_id`.
        "com.mongodb.kafka.connect.sink.processor.id.strategy.ProvidedInValueStrategy" => InValue,
    }
}

choices! {
    /// `writemodel.strategy`
    WriteModel {
        /// Replaces.
        "com.mongodb.kafka.connect.sink.writemodel.strategy.DefaultWriteModelStrategy" => Usual,
        /// The same.
        "com.mongodb.kafka.connect.sink.writemodel.strategy.ReplaceOneDefaultStrategy" => Replace,
        /// Sets the value's fields, and keeps the others.
        "com.mongodb.kafka.connect.sink.writemodel.strategy.UpdateOneDefaultStrategy" => Update,
        /// Inserts.
        "com.mongodb.kafka.connect.sink.writemodel.strategy.InsertOneDefaultStrategy" => Insert,
    }
}

choices! {
    /// `change.data.capture.handler`
    Handler {
        /// Values are documents.
        "" => None,
        /// Events of MongoDB.
        "com.mongodb.kafka.connect.sink.cdc.debezium.mongodb.ChangeStreamHandler" => ChangeStream,
        /// The same, under its name from before change streams.
        "com.mongodb.kafka.connect.sink.cdc.debezium.mongodb.MongoDbHandler" => MongoDb,
        /// Events of tables.
        "com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.RdbmsHandler" => Tables,
        /// The same.
        "com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.postgres.PostgresHandler" => Postgres,
        /// The same.
        "com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.mysql.MysqlHandler" => MySql,
    }
}

#[derive(Debug)]
pub(super) struct Settings {
    pub(super) uri: String,
    usual: Rules,
    overrides: BTreeMap<String, Rules>,
}

/// How the records of a topic are written.
#[derive(Debug)]
pub(super) struct Rules {
    /// None only if other topics have one of their own.
    pub(super) database: Option<String>,
    pub(super) collection: Option<String>,
    pub(super) ids: IdStrategy,
    pub(super) overwrites_id: bool,
    pub(super) model: WriteModel,
    pub(super) deletes: bool,
    pub(super) handler: Handler,
    /// Whether events are applied without a handler.
    pub(super) detects_events: bool,
    pub(super) writes_max: usize,
    pub(super) is_ordered: bool,
    pub(super) placeholder: Placeholder,
}

impl Settings {
    pub(super) fn read(values: &topics::Settings) -> Result<Self, Vec<SettingError>> {
        let mut by_topic = BTreeMap::<&str, topics::Settings>::new();
        for (key, value) in values {
            if let Some((topic, name)) =
                KEYS.iter().find_map(|known| Some((overridden_topic(key, known.name)?, known.name)))
            {
                by_topic
                    .entry(topic)
                    .or_insert_with(|| values.clone())
                    .insert(name.to_owned(), value.clone());
            }
        }
        let mut overrides = BTreeMap::new();
        for (topic, values) in by_topic {
            let named = |error: SettingError| SettingError {
                key: format!("{OVERRIDE}{topic}.{}", error.key),
                ..error
            };
            let rules = KeyValues::read(KEYS, &values, Rules::read);
            overrides.insert(
                topic.to_owned(),
                rules.map_err(|errors| errors.into_iter().map(named).collect::<Vec<_>>())?,
            );
        }
        KeyValues::read(KEYS, values, |keys| {
            let settings = Self { uri: keys.string(CONNECTION), usual: Rules::read(keys), overrides };
            if settings.databases().next().is_none() {
                keys.wrong("database", "it must be set".to_owned());
            }
            settings
        })
    }

    pub(super) fn rules(&self, topic: &str) -> &Rules {
        self.overrides.get(topic).unwrap_or(&self.usual)
    }

    pub(super) fn has_offset_ids(&self) -> bool {
        self.overrides.values().chain([&self.usual]).any(|rules| matches!(rules.ids, IdStrategy::Offset))
    }

    pub(super) fn databases(&self) -> impl Iterator<Item = &str> {
        self.overrides.values().chain([&self.usual]).filter_map(|rules| rules.database.as_deref())
    }
}

impl Rules {
    fn read(keys: &KeyValues<'_>) -> Self {
        let rules = Self {
            database: keys.optional("database").map(str::to_owned),
            collection: keys.optional("collection").map(str::to_owned),
            ids: keys.choice(ID_STRATEGY),
            overwrites_id: keys.is_true("document.id.strategy.overwrite.existing"),
            model: keys.choice(WRITE_MODEL),
            deletes: keys.is_true("delete.on.null.values"),
            handler: keys.choice(HANDLER),
            detects_events: keys.text("ottla.table.mode").eq_ignore_ascii_case("auto"),
            writes_max: Some(keys.number("max.batch.size"))
                .filter(|most| (1..WRITES_MAX).contains(most))
                .unwrap_or(WRITES_MAX),
            is_ordered: keys.is_true("bulk.write.ordered"),
            placeholder: Placeholder::read(keys),
        };
        if rules.deletes
            && rules.handler == Handler::None
            && !matches!(rules.ids, IdStrategy::Key | IdStrategy::InKey)
        {
            let problem = format!(
                "a tombstone has only its key, so {ID_STRATEGY} must be FullKeyStrategy or ProvidedInKeyStrategy"
            );
            keys.wrong("delete.on.null.values", problem);
        }
        if rules.database.as_ref().is_some_and(|name| name.contains(['/', '\\', '.', ' ', '"', '$', '\0'])) {
            keys.wrong(
                "database",
                "a MongoDB database name cannot contain / \\ . \" $ or a space".to_owned(),
            );
        }
        rules
    }
}

#[cfg(test)]
pub(super) fn test_settings(more: &[(&str, &str)]) -> Result<Settings, Vec<SettingError>> {
    let all = [("database", "d")].iter().chain(more);
    Settings::read(&all.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_with_dots_have_overrides() {
        let settings =
            test_settings(&[("topic.override.a.b.collection", "c"), ("max.batch.size", "5")]).unwrap();
        let rules = settings.rules("a.b");
        assert_eq!((rules.collection.as_deref(), rules.writes_max), (Some("c"), 5));
        assert_eq!(settings.rules("a").collection, None);
    }

    #[test]
    fn wrong_settings_name_their_key() {
        for (key, value) in
            [("database", ""), ("database", "a.b"), ("topic.override.a.delete.on.null.values", "true")]
        {
            assert_eq!(test_settings(&[(key, value)]).unwrap_err()[0].key, key);
        }
    }
}
