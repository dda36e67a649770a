//! Dynamic configurations.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_config::{Definition, Resource};
use ottla_wire::KafkaString;
use ottla_wire::metadata::config::ConfigRecord;

use super::shared_map::SharedMap;
use crate::outcome::VersionedRecord;

/// Kinds of resources with configurations, numbered as in Kafka.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(i8)]
pub enum ConfigResourceType {
    /// A topic.
    Topic = 2,
    /// A broker, or all brokers.
    Broker = 4,
    /// Log levels of a broker.
    BrokerLogger = 8,
    /// A subscription to client metrics.
    ClientMetrics = 16,
    /// A group.
    Group = 32,
}

impl ConfigResourceType {
    /// The kind with this number in records and requests.
    pub const fn from_id(id: i8) -> Option<Self> {
        match id {
            2 => Some(Self::Topic),
            4 => Some(Self::Broker),
            8 => Some(Self::BrokerLogger),
            16 => Some(Self::ClientMetrics),
            32 => Some(Self::Group),
            _ => None,
        }
    }

    /// Its number in records and requests.
    pub const fn id(self) -> i8 {
        self as i8
    }

    /// Whether values of this key are kept. Keys that were removed from Kafka are dropped when the log is replayed
    /// after an upgrade. All keys of brokers are kept, since they may belong to listeners and plug-ins.
    fn keeps(self, key: &str) -> bool {
        match self {
            Self::Topic => Definition::TOPIC.key(key).is_some(),
            Self::Broker => true,
            Self::BrokerLogger => false,
            Self::ClientMetrics => Definition::CLIENT_METRICS.key(key).is_some(),
            Self::Group => Definition::GROUP.key(key).is_some(),
        }
    }
}

/// A resource with configurations.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConfigResource {
    /// The kind of resource.
    pub resource_type: ConfigResourceType,
    /// Its name; for a broker its id, or empty for all brokers.
    pub name: KafkaString,
}

impl ConfigResource {
    /// A resource.
    pub fn new(resource_type: ConfigResourceType, name: impl Into<KafkaString>) -> Self {
        Self { resource_type, name: name.into() }
    }

    /// A topic.
    pub fn topic(name: impl Into<KafkaString>) -> Self {
        Self::new(ConfigResourceType::Topic, name)
    }

    /// One broker.
    pub fn broker(id: i32) -> Self {
        Self::new(ConfigResourceType::Broker, id.to_string())
    }

    /// All brokers.
    pub const ALL_BROKERS: Self =
        Self { resource_type: ConfigResourceType::Broker, name: KafkaString::EMPTY };

    /// The resource for checks of configurations; `None` for loggers, and for a broker whose name is no number.
    pub fn checked(&self) -> Option<Resource> {
        let name = self.name.to_string();
        match self.resource_type {
            ConfigResourceType::Topic => Some(Resource::Topic(name)),
            ConfigResourceType::Broker if name.is_empty() => Some(Resource::ClusterDefault),
            ConfigResourceType::Broker => name.parse().ok().map(Resource::Broker),
            ConfigResourceType::BrokerLogger => None,
            ConfigResourceType::ClientMetrics => Some(Resource::ClientMetrics(name)),
            ConfigResourceType::Group => Some(Resource::Group(name)),
        }
    }
}

/// The dynamic configurations of all resources.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConfigurationsImage {
    resources: SharedMap<ConfigResource, Arc<BTreeMap<KafkaString, KafkaString>>>,
}

impl ConfigurationsImage {
    /// The values of a resource by key; `None` if it has none.
    pub fn values(&self, resource: &ConfigResource) -> Option<&BTreeMap<KafkaString, KafkaString>> {
        self.resources.get(resource).map(|values| &**values)
    }

    /// The values of a resource as strings, for [`ottla_config`].
    pub fn texts(&self, resource: &ConfigResource) -> BTreeMap<String, String> {
        let texts = |(key, value): (&KafkaString, &KafkaString)| (key.to_string(), value.to_string());
        self.values(resource).into_iter().flatten().map(texts).collect()
    }

    /// The value of a key.
    pub fn value(&self, resource: &ConfigResource, key: &str) -> Option<&KafkaString> {
        self.resources.get(resource)?.get(key)
    }

    /// All resources with values.
    pub fn resources(&self) -> impl Iterator<Item = (&ConfigResource, &BTreeMap<KafkaString, KafkaString>)> {
        self.resources.iter().map(|(resource, values)| (resource, &**values))
    }

    /// Sets or removes a value. Returns the changed resource; `None` if this release does not know its kind.
    pub(super) fn replay(&mut self, record: &ConfigRecord) -> Option<ConfigResource> {
        let resource_type = ConfigResourceType::from_id(record.resource_type)?;
        if !resource_type.keeps(&record.name) {
            return None;
        }
        let resource = ConfigResource { resource_type, name: record.resource_name.detach() };
        let mut values = self.values(&resource).cloned().unwrap_or_default();
        match &record.value {
            Some(value) => values.insert(record.name.detach(), value.detach()),
            None => values.remove(&record.name),
        };
        if values.is_empty() {
            self.resources.remove(&resource);
        } else {
            self.resources.insert(resource.clone(), Arc::new(values));
        }
        Some(resource)
    }

    /// Removes all values of a deleted topic. Returns its resource; `None` if it had no values.
    pub(super) fn replay_remove_topic(&mut self, name: &KafkaString) -> Option<ConfigResource> {
        let resource = ConfigResource::topic(name.clone());
        self.resources.remove(&resource).then_some(resource)
    }

    pub(super) fn write(&self, records: &mut Vec<VersionedRecord>) {
        for (resource, values) in &self.resources {
            for (key, value) in &**values {
                let record = ConfigRecord {
                    resource_type: resource.resource_type.id(),
                    resource_name: resource.name.clone(),
                    name: key.clone(),
                    value: Some(value.clone()),
                    ..ConfigRecord::default()
                };
                records.push(VersionedRecord::new(record, 0));
            }
        }
    }
}
