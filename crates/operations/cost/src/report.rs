//! What a broker has counted, as amounts in a second.
//!
//! The report travels in a tagged field of DescribeLogDirs: the request has an empty one. Apache Kafka answers without the field.

use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{KafkaString, Message, Struct};

/// The tag of the field, far above Kafka's own: "cost".
const TAG: u32 = 0x636f_7374;

/// The report of one broker.
#[derive(Clone, Debug, PartialEq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct CostReport {
    /// Whether it is for the last minute, and not for the last day.
    pub is_of_minute: bool,
    /// For how long the broker has counted.
    pub seconds: f64,
    /// The zones that its `ottla.client.racks` names.
    pub client_zones: i32,
    /// The requests of tiered storage.
    pub of_tiers: Requests,
    /// Those for `ottla.cross.zone=store`.
    pub of_zones: Requests,
    /// Why records of such topics cannot go through the store; empty if they can.
    pub store_failure: KafkaString,
    /// The topics of which it has a replica, or has counted traffic.
    pub topics: Vec<TopicReport>,
}

/// A topic on one broker.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct TopicReport {
    /// Its name.
    pub name: KafkaString,
    /// Whether it has `ottla.cross.zone=store`.
    pub crosses_by_store: bool,
    /// Whether it is neither compacted nor tiered.
    pub can_be_tiered: bool,
    /// Its `segment.bytes`.
    pub segment_bytes: f64,
    /// The share that zstd saves of its last batches without compression; 0 if none was tried.
    pub compressible: f64,
    /// Bytes for followers in other zones.
    pub replicated: f64,
    /// Its producers and consumers.
    pub clients: Vec<ClientReport>,
}

/// The clients of a topic with one id.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct ClientReport {
    /// The `client.id`; `None` for the sum of those that have no entry of their own.
    #[field(nullable = "0+")]
    pub id: Option<KafkaString>,
    /// Their traffic.
    pub counts: Counts,
}

/// The traffic of clients.
#[derive(Clone, Copy, Debug, PartialEq, Struct)]
pub struct Counts {
    /// Bytes that they have written.
    pub produced: Flow,
    /// Bytes that they have read.
    pub consumed: Flow,
    /// Batches that they have written.
    pub batches: f64,
    /// The produced bytes without compression.
    pub uncompressed: f64,
    /// The produced bytes that have gone through the store.
    pub carried: f64,
}

/// Bytes between clients and a broker.
#[derive(Clone, Copy, Debug, PartialEq, Struct)]
pub struct Flow {
    /// All of them.
    pub all: f64,
    /// Those that have crossed between zones.
    pub far: f64,
    /// Those of clients whose zone is unknown.
    pub unplaced: f64,
}

/// Requests to the store. Deletions are free.
#[derive(Clone, Copy, Debug, PartialEq, Struct)]
pub struct Requests {
    /// Uploads, and listings, which have the same price.
    pub puts: f64,
    /// Downloads.
    pub gets: f64,
}

/// Numbers that are added and divided together.
pub(crate) trait Amounts: Copy + Default {
    fn combine(self, other: Self, by: impl Fn(f64, f64) -> f64 + Copy) -> Self;

    fn plus(self, other: Self) -> Self {
        self.combine(other, |one, other| one + other)
    }
}

macro_rules! amounts {
    ($($name:ident { $($field:ident),+ })+) => {$(
        impl Amounts for $name {
            fn combine(self, other: Self, by: impl Fn(f64, f64) -> f64 + Copy) -> Self {
                Self { $($field: self.$field.combine(other.$field, by)),+ }
            }
        }
    )+};
}

amounts! {
    Counts { produced, consumed, batches, uncompressed, carried }
    Flow { all, far, unplaced }
    Requests { puts, gets }
}

impl Amounts for f64 {
    fn combine(self, other: Self, by: impl Fn(f64, f64) -> f64 + Copy) -> Self {
        by(self, other)
    }
}

impl Flow {
    /// Counts bytes, of which `sent` have gone over the network. `is_far` says whether the client is in another zone.
    pub fn add(&mut self, bytes: usize, sent: usize, is_far: Option<bool>) {
        self.all += bytes as f64;
        match is_far {
            Some(true) => self.far += sent as f64,
            Some(false) => {}
            None => self.unplaced += sent as f64,
        }
    }

    /// The bytes between zones, if the clients without a known zone are spread evenly.
    pub(crate) fn crossing(self, zones: usize) -> f64 {
        self.far + self.unplaced * (1.0 - 1.0 / zones.max(1) as f64)
    }
}

impl CostReport {
    /// Adds this report to the tagged fields of a message.
    pub fn add_to(&self, fields: &mut UnknownTaggedFields) {
        if let Ok(bytes) = self.to_bytes(0) {
            fields.insert(TAG, bytes);
        }
    }

    /// The report in the tagged fields of a message, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(TAG)?.ok()
    }
}
