//! The leaders of partitions, for clients that sent a request to another broker (KIP-951).

use ottla_controller::image::{BrokerRegistration, MetadataImage};
use ottla_wire::{KafkaString, Uuid};

use super::entries::Entries;

/// The leader of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CurrentLeader {
    /// Id of the broker, -1 if unknown.
    pub(super) id: i32,
    /// The leader epoch, -1 if unknown.
    pub(super) epoch: i32,
}

impl CurrentLeader {
    /// An unknown leader.
    pub(super) const NONE: Self = Self { id: -1, epoch: -1 };
}

/// The endpoint of a leader on the client's listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LeaderEndpoint {
    pub(super) id: i32,
    pub(super) host: KafkaString,
    pub(super) port: i32,
    pub(super) rack: Option<KafkaString>,
}

/// How a request names a topic.
#[derive(Debug, Clone, Copy)]
pub(super) enum TopicRef<'a> {
    /// By its name.
    Name(&'a str),
    /// By its id.
    Id(Uuid),
}

/// The leaders in one response.
pub(super) struct Leaders<'a> {
    image: &'a MetadataImage,
    listener: &'a str,
    entries: Option<Entries<'a>>,
    /// Their endpoints, without duplicates.
    pub(super) endpoints: Vec<LeaderEndpoint>,
}

impl<'a> Leaders<'a> {
    /// No leaders yet, for a client of this listener.
    pub(super) fn new(image: &'a MetadataImage, listener: &'a str) -> Self {
        Self { image, listener, entries: None, endpoints: Vec::new() }
    }

    /// The same for a client whose metadata name these entries.
    pub(super) fn with_entries(self, entries: Option<Entries<'a>>) -> Self {
        Self { entries, ..self }
    }

    /// Returns the leader of a partition and adds its endpoint to the response.
    pub(super) fn of(&mut self, topic: TopicRef<'_>, partition: i32) -> CurrentLeader {
        let topics = self.image.topics();
        let id = match topic {
            TopicRef::Name(name) => topics.topic_id(name),
            TopicRef::Id(id) => Some(id),
        };
        let Some(registration) = id.and_then(|id| topics.partition(id, partition)) else {
            return CurrentLeader::NONE;
        };
        let entries = self.entries.and_then(|entries| entries.for_topic(&topics.topic(id?)?.name));
        let leader = CurrentLeader {
            id: entries.map_or(registration.leader, |entries| entries.entry(partition, registration)),
            epoch: registration.leader_epoch.0,
        };
        let is_listed = self.endpoints.iter().any(|endpoint| endpoint.id == leader.id);
        let broker = self.image.cluster().broker(leader.id).filter(|broker| !is_listed && !broker.fenced);
        self.endpoints.extend(broker.and_then(|broker| endpoint(broker, self.listener)));
        leader
    }
}

fn endpoint(broker: &BrokerRegistration, listener: &str) -> Option<LeaderEndpoint> {
    let (_, found) = broker.listeners.iter().find(|(name, _)| name.eq_ignore_ascii_case(listener))?;
    Some(LeaderEndpoint {
        id: broker.id,
        host: found.host.clone(),
        port: found.port.into(),
        rack: broker.rack.clone(),
    })
}
