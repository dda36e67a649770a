//! What a broker has counted, as amounts in a second.
//!
//! The report travels in a tagged field of DescribeLogDirs: the request has an empty one. Apache Kafka answers without the field.

use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{KafkaString, Message, Struct};

/// The tag of the field, far above Kafka's own: "cost".
const TAG: u32 = 0x636f_7374;

/// The tag of version 1, which earlier releases do not know. A request has both fields, and its response the newest that it has asked for.
const TAG_OF_VERSION_1: u32 = TAG + 1;

/// The report of one broker.
#[derive(Clone, Debug, PartialEq, Message)]
#[message(data, valid = "0-1", flexible = "none")]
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
    /// Its settings for `ottla.cross.zone=store`.
    #[field(versions = "1+", ignorable)]
    pub zones: ZoneSettings,
}

/// The keys that begin with `ottla.cross.zone.`, with their defaults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Struct)]
pub struct ZoneSettings {
    /// `interval.ms`.
    #[field(default = 250)]
    pub interval_ms: i32,
    /// `buffer.bytes`.
    #[field(default = 4194304)]
    pub buffer_bytes: i32,
    /// `direct.bytes`.
    #[field(default = 100000)]
    pub direct_bytes: i32,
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
    /// Whether this id gets no entries with `ottla.cross.zone=store`.
    #[field(versions = "1+", ignorable)]
    pub is_tool: bool,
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
    /// The produced bytes that would keep the direct route with the store, since it would throttle their producer.
    #[field(versions = "1+", ignorable)]
    pub throttled: f64,
    /// The batches that the store would not carry: those of these bytes, and those whose records would join other batches.
    #[field(versions = "1+", ignorable)]
    pub spared_batches: f64,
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
    Counts { produced, consumed, batches, uncompressed, carried, throttled, spared_batches }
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
    /// Adds this report to the tagged fields of a request.
    pub fn add_to(&self, fields: &mut UnknownTaggedFields) {
        self.insert(fields, TAG, 0);
        self.insert(fields, TAG_OF_VERSION_1, 1);
    }

    /// Adds it to those of the response to a request with the fields `asked`.
    pub fn add_as_answer(&self, asked: &UnknownTaggedFields, fields: &mut UnknownTaggedFields) {
        match asked.get(TAG_OF_VERSION_1) {
            Some(_) => self.insert(fields, TAG_OF_VERSION_1, 1),
            None => self.insert(fields, TAG, 0),
        }
    }

    fn insert(&self, fields: &mut UnknownTaggedFields, tag: u32, version: i16) {
        if let Ok(bytes) = self.to_bytes(version) {
            fields.insert(tag, bytes);
        }
    }

    /// The report in the tagged fields of a message, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        match fields.get(TAG_OF_VERSION_1) {
            Some(bytes) => Self::decode_prefix(&mut bytes.clone(), 1).ok(),
            None => fields.carried(TAG)?.ok(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_release_gets_the_version_that_it_knows() {
        let counts = Counts { batches: 3.0, throttled: 2.0, ..Counts::default() };
        let topic = TopicReport {
            clients: vec![ClientReport { id: None, counts, is_tool: false }],
            ..TopicReport::default()
        };
        let report = CostReport { topics: vec![topic], ..CostReport::default() };
        let answered = |asked: &UnknownTaggedFields| {
            let mut fields = UnknownTaggedFields::default();
            report.add_as_answer(asked, &mut fields);
            (fields.get(TAG).is_some(), CostReport::within(&fields).unwrap().topics[0].clients[0].counts)
        };

        let mut asked = UnknownTaggedFields::carrying(TAG, &CostReport::default()).unwrap();
        assert_eq!(answered(&asked), (true, Counts { throttled: 0.0, ..counts }));

        CostReport::default().add_to(&mut asked);
        assert_eq!(answered(&asked), (false, counts));
    }
}
