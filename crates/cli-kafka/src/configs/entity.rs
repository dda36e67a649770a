//! The entity whose configuration is described or altered.

use ottla_client::admin::{ConfigResourceType, ConfigSource};

/// A type of entity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EntityType {
    Topic,
    Client,
    User,
    Broker,
    BrokerLogger,
    Ip,
    ClientMetrics,
    Group,
}

impl EntityType {
    /// All types, in the order in which Kafka lists them.
    pub(super) const ALL: [Self; 8] = [
        Self::Topic,
        Self::Client,
        Self::User,
        Self::Broker,
        Self::Ip,
        Self::ClientMetrics,
        Self::Group,
        Self::BrokerLogger,
    ];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Topic => "topics",
            Self::Client => "clients",
            Self::User => "users",
            Self::Broker => "brokers",
            Self::BrokerLogger => "broker-loggers",
            Self::Ip => "ips",
            Self::ClientMetrics => "client-metrics",
            Self::Group => "groups",
        }
    }

    /// The name without its last letter; Kafka's tool forms the singular this way.
    pub(super) fn singular(self) -> &'static str {
        let name = self.name();
        &name[..name.len() - 1]
    }

    pub(super) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// The type of resource for the admin client; `None` for entities with quotas or credentials instead.
    pub(super) const fn resource_type(self) -> Option<ConfigResourceType> {
        match self {
            Self::Topic => Some(ConfigResourceType::Topic),
            Self::Broker => Some(ConfigResourceType::Broker),
            Self::BrokerLogger => Some(ConfigResourceType::BrokerLogger),
            Self::ClientMetrics => Some(ConfigResourceType::ClientMetrics),
            Self::Group => Some(ConfigResourceType::Group),
            Self::Client | Self::User | Self::Ip => None,
        }
    }

    /// The source of values that are set for the entity itself, or for all brokers if the name is empty.
    pub(super) const fn own_source(self, name: &str) -> Option<ConfigSource> {
        match self {
            Self::Topic => Some(ConfigSource::DynamicTopicConfig),
            Self::Broker if name.is_empty() => Some(ConfigSource::DynamicDefaultBrokerConfig),
            Self::Broker => Some(ConfigSource::DynamicBrokerConfig),
            Self::ClientMetrics => Some(ConfigSource::DynamicClientMetricsConfig),
            Self::Group => Some(ConfigSource::DynamicGroupConfig),
            Self::BrokerLogger | Self::Client | Self::User | Self::Ip => None,
        }
    }

    /// Whether the type has a default for all its entities.
    pub(super) const fn has_default(self) -> bool {
        matches!(self, Self::Client | Self::User | Self::Broker | Self::Ip)
    }
}

/// The types and names on the command line. There is at least one type; an empty name stands for the default.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Entity {
    pub(super) types: Vec<EntityType>,
    pub(super) names: Vec<String>,
}

impl Entity {
    pub(super) fn kind(&self) -> EntityType {
        self.types[0]
    }

    pub(super) fn name(&self) -> Option<&str> {
        self.names.first().map(String::as_str)
    }
}
