//! Resources that have a configuration.

use ottla_wire::KafkaString;

/// A type of resource that has a configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(i8)]
pub enum ConfigResourceType {
    /// A topic, by its name.
    Topic = 2,
    /// A broker, by its id; the empty name is the default of all brokers.
    Broker = 4,
    /// The log levels of a broker, by its id.
    BrokerLogger = 8,
    /// A subscription to client metrics, by its name (KIP-714).
    ClientMetrics = 16,
    /// A group, by its id.
    Group = 32,
}

impl ConfigResourceType {
    /// All types.
    pub const ALL: [Self; 5] =
        [Self::Topic, Self::Broker, Self::BrokerLogger, Self::ClientMetrics, Self::Group];

    /// The number in requests.
    pub const fn number(self) -> i8 {
        self as i8
    }

    /// The type with this number, if there is one.
    pub fn from_number(number: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.number() == number)
    }
}

/// A resource that has a configuration.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConfigResource {
    /// Its type.
    pub resource_type: ConfigResourceType,
    /// Its name.
    pub name: KafkaString,
}

impl ConfigResource {
    /// The resource with this type and name.
    pub fn new(resource_type: ConfigResourceType, name: impl Into<KafkaString>) -> Self {
        Self { resource_type, name: name.into() }
    }

    /// The broker to ask: part of a broker's configuration is only in its own file.
    pub(super) fn node(&self) -> Option<i32> {
        match self.resource_type {
            ConfigResourceType::Broker | ConfigResourceType::BrokerLogger => self.name.parse().ok(),
            _ => None,
        }
    }
}
