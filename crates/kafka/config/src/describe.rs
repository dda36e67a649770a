//! Descriptions of configurations, for DescribeConfigs.

use std::collections::BTreeSet;

use crate::definition::Definition;
use crate::key::{Key, Type};
use crate::layers::{self, Layers};
use crate::server::ServerConfig;
use crate::synonyms;
use crate::value::Value;
use crate::values::Values;
use crate::written::Written;

/// Origin of a value, numbered as in Kafka.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(i8)]
pub enum ConfigSource {
    /// An override of the topic.
    Topic = 1,
    /// A dynamic value of the broker.
    DynamicBroker = 2,
    /// A dynamic value for all brokers.
    DynamicDefaultBroker = 3,
    /// The broker's file.
    StaticBroker = 4,
    /// The default.
    Default = 5,
    /// An override of a subscription to client metrics.
    ClientMetrics = 7,
    /// An override of the group.
    Group = 8,
}

/// A value of the key, or of one of its synonyms, in one place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigSynonym {
    /// The key's name in this place.
    pub name: String,
    /// The value; `None` if it is hidden.
    pub value: Option<String>,
    /// The place.
    pub source: ConfigSource,
}

/// A key in a DescribeConfigs response.
#[derive(Debug, Clone)]
pub struct ConfigEntry {
    /// The key.
    pub name: String,
    /// The value; `None` if it is null or hidden.
    pub value: Option<String>,
    /// Origin of the value.
    pub source: ConfigSource,
    /// Whether the value is hidden, as are those of unknown keys.
    pub is_sensitive: bool,
    /// Whether the key is read-only while the node runs.
    pub read_only: bool,
    /// All places where the key has a value, highest precedence first.
    pub synonyms: Vec<ConfigSynonym>,
    /// The type; `None` for an unknown key.
    pub value_type: Option<Type>,
    /// The key's documentation; `None` for keys that cannot be in a file.
    pub documented: Option<&'static Key>,
}

impl Layers {
    /// Describes this broker: all its keys, except unset internal ones, and unknown keys that are set.
    pub fn describe_broker(&self, config: &ServerConfig) -> Vec<ConfigEntry> {
        let merged = self.merged();
        let described = described_keys(Definition::BROKER, &merged);
        described
            .into_iter()
            .map(|name| self.broker_entry(name, value_of(name, config, &merged), true))
            .collect()
    }

    /// Describes the dynamic values of all brokers.
    pub fn describe_cluster(&self) -> Vec<ConfigEntry> {
        let entry = |(name, text): (&String, &String)| self.broker_entry(name, Some(text.clone()), false);
        self.cluster.iter().map(entry).collect()
    }

    /// Describes a topic with these overrides.
    pub fn describe_topic(&self, config: &ServerConfig, overrides: &Written) -> Vec<ConfigEntry> {
        self.describe_child(config, overrides, Child::Topic)
    }

    /// Origin of a topic's value that the topic does not override: the place with the highest precedence that has the
    /// key or a synonym. CreateTopics returns this, while descriptions begin with the first place that has the key's
    /// own name.
    pub fn inherited_source(&self, key: &Key) -> ConfigSource {
        let places = key.synonyms.first().map(|first| self.broker_places(first, key.is_sensitive()));
        places.unwrap_or_default().first().map_or(ConfigSource::Default, |place| place.source)
    }

    /// Describes a group with these overrides.
    pub fn describe_group(&self, config: &ServerConfig, overrides: &Written) -> Vec<ConfigEntry> {
        self.describe_child(config, overrides, Child::Group)
    }

    /// Describes a subscription to client metrics with these values.
    pub fn describe_client_metrics(&self, overrides: &Written) -> Vec<ConfigEntry> {
        let mut values = Definition::CLIENT_METRICS.defaults();
        // Invalid values were refused when they were set.
        Definition::CLIENT_METRICS.lay_over(&mut values, overrides);
        described_keys(Definition::CLIENT_METRICS, overrides)
            .into_iter()
            .map(|name| {
                let key = Definition::CLIENT_METRICS.key(name);
                let value = child_value(key, name, &values, overrides);
                let own = overrides.contains(name).then(|| ConfigSynonym {
                    name: name.to_owned(),
                    value: value.clone(),
                    source: ConfigSource::ClientMetrics,
                });
                child_entry(name, key, value, own.into_iter().collect())
            })
            .collect()
    }

    fn broker_entry(&self, name: &str, value: Option<String>, with_all_layers: bool) -> ConfigEntry {
        let key = broker_key(name);
        let is_sensitive = key.is_none_or(Key::is_sensitive);
        let mut synonyms = self.broker_synonyms(name, is_sensitive);
        if !with_all_layers {
            synonyms.retain(|synonym| synonym.source == ConfigSource::DynamicDefaultBroker);
        }
        ConfigEntry {
            name: name.to_owned(),
            value: value.filter(|_| !is_sensitive),
            source: synonyms.first().map_or(ConfigSource::Default, |synonym| synonym.source),
            is_sensitive,
            read_only: layers::dynamic_key(name).is_none(),
            synonyms,
            value_type: key.map(|key| key.value_type),
            documented: Definition::BROKER.key(name),
        }
    }

    /// All places where the key or one of its synonyms has a value, beginning with the first that has the key's own
    /// name.
    fn broker_synonyms(&self, name: &str, is_sensitive: bool) -> Vec<ConfigSynonym> {
        let places = self.broker_places(name, is_sensitive);
        places.into_iter().skip_while(|synonym| synonym.name != name).collect()
    }

    /// All places where the key or one of its synonyms has a value, layer by layer.
    fn broker_places(&self, name: &str, is_sensitive: bool) -> Vec<ConfigSynonym> {
        let names = synonyms::broker_synonyms(name);
        let mut found = Vec::new();
        let mut add = |source: ConfigSource, text: &dyn Fn(&str) -> Option<String>| {
            for name in &names {
                if let Some(text) = text(name) {
                    let value = (!is_sensitive).then_some(text);
                    found.push(ConfigSynonym { name: (*name).to_owned(), value, source });
                }
            }
        };
        add(ConfigSource::DynamicBroker, &|name| self.broker.get(name).cloned());
        add(ConfigSource::DynamicDefaultBroker, &|name| self.cluster.get(name).cloned());
        add(ConfigSource::StaticBroker, &|name| self.file.text(name).map(str::to_owned));
        add(ConfigSource::Default, &|name| default_text(Definition::BROKER.key(name)));
        found
    }

    fn describe_child(&self, config: &ServerConfig, overrides: &Written, child: Child) -> Vec<ConfigEntry> {
        let definition = child.definition();
        // Invalid values have no effect.
        let (values, _) = config.overridden(definition, overrides);
        described_keys(definition, overrides)
            .into_iter()
            .map(|name| {
                let key = definition.key(name);
                let value = child_value(key, name, &values, overrides);
                let is_sensitive = key.is_none_or(Key::is_sensitive);
                let own = overrides.contains(name).then(|| ConfigSynonym {
                    name: name.to_owned(),
                    value: value.clone().filter(|_| !is_sensitive),
                    source: child.source(),
                });
                let above = self.inherited_synonyms(key, child, is_sensitive);
                child_entry(name, key, value, own.into_iter().chain(above).collect())
            })
            .collect()
    }

    fn inherited_synonyms(&self, key: Option<&Key>, child: Child, is_sensitive: bool) -> Vec<ConfigSynonym> {
        let Some(key) = key else { return Vec::new() };
        match (key.synonyms.first(), child) {
            (Some(first), _) => self.broker_synonyms(first, is_sensitive),
            // As in Kafka, the list contains the default of a group's key without synonyms, but not that of a topic's.
            (None, Child::Topic) => Vec::new(),
            (None, Child::Group) => default_text(Some(key))
                .map(|text| ConfigSynonym {
                    name: key.name.to_owned(),
                    value: Some(text),
                    source: ConfigSource::Default,
                })
                .into_iter()
                .collect(),
        }
    }
}

/// A resource that inherits from brokers.
#[derive(Clone, Copy)]
enum Child {
    Topic,
    Group,
}

impl Child {
    const fn definition(self) -> Definition {
        match self {
            Self::Topic => Definition::TOPIC,
            Self::Group => Definition::GROUP,
        }
    }

    const fn source(self) -> ConfigSource {
        match self {
            Self::Topic => ConfigSource::Topic,
            Self::Group => ConfigSource::Group,
        }
    }
}

fn child_entry(
    name: &str,
    key: Option<&'static Key>,
    value: Option<String>,
    synonyms: Vec<ConfigSynonym>,
) -> ConfigEntry {
    let is_sensitive = key.is_none_or(Key::is_sensitive);
    ConfigEntry {
        name: name.to_owned(),
        value: value.filter(|_| !is_sensitive),
        source: synonyms.first().map_or(ConfigSource::Default, |synonym| synonym.source),
        is_sensitive,
        read_only: false,
        synonyms,
        value_type: key.map(|key| key.value_type),
        documented: key,
    }
}

fn child_value(key: Option<&Key>, name: &str, values: &Values, overrides: &Written) -> Option<String> {
    match key {
        Some(key) => values.value(key.name).map(Value::text),
        None => overrides.text(name).map(str::to_owned),
    }
}

/// All keys except internal ones, and all others that are written.
fn described_keys(definition: Definition, written: &Written) -> BTreeSet<&str> {
    let declared = definition.keys().filter(|key| !key.internal).map(|key| key.name);
    declared.chain(written.iter().map(|(name, _)| name)).collect()
}

fn value_of(name: &str, config: &ServerConfig, merged: &Written) -> Option<String> {
    match Definition::BROKER.key(name) {
        Some(_) => config.values.value(name).map(Value::text),
        None => merged.text(name).map(str::to_owned),
    }
}

/// The key with this name; for a listener's key, the key without its prefix.
fn broker_key(name: &str) -> Option<&'static Key> {
    let declared = |name: &str| Definition::BROKER.key(name);
    declared(name)
        .or_else(|| Definition::BROKER_DYNAMIC_ONLY.key(name))
        .or_else(|| synonyms::broker_synonyms(name).into_iter().find_map(declared))
}

fn default_text(key: Option<&Key>) -> Option<String> {
    key?.default_value().map(|value| value.text())
}
