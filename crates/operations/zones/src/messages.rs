//! What brokers tell each other, in tagged fields that Apache Kafka and earlier releases ignore.
//!
//! A [`Bundle`] and its [`Answers`] travel in an OffsetForLeaderEpoch without topics. A follower's Fetch says that it
//! [takes references](takes_references), and a partition in the response may then have [gaps](gaps_within).

use bytes::Bytes;
use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{KafkaString, Message, Struct, Uuid};

use crate::packed::Gaps;
use crate::{Gap, Packed};

/// The tag of the fields, far above Kafka's own: "zone".
const TAG: u32 = 0x7a6f_6e65;

/// The tag of a [`ShareMember`].
const SHARE_MEMBER_TAG: u32 = TAG + 1;

/// Requests of clients, whose permissions and quotas the entry has checked.
#[derive(Debug, Clone, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct Bundle {
    /// The clients.
    pub clients: Vec<Client>,
    /// The [tickets](ClientAnswers::ticket) of earlier bundles that the entry still waits for.
    pub tickets: Vec<i64>,
}

/// A connection to the entry, with its requests in their order.
#[derive(Debug, Clone, PartialEq, Eq, Struct)]
pub struct Client {
    /// Its `client.id`.
    pub id: KafkaString,
    /// Its principal.
    pub principal: KafkaString,
    /// Its IP address.
    pub address: KafkaString,
    /// Its requests.
    pub requests: Vec<Forwarded>,
}

/// A request of a client.
#[derive(Debug, Clone, PartialEq, Eq, Struct)]
pub struct Forwarded {
    /// Its API.
    pub api_key: i16,
    /// The version of the request and its response.
    pub version: i16,
    /// Without its header.
    pub body: Packed,
}

/// The response to a [`Bundle`].
#[derive(Debug, Clone, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct Answers {
    /// Why the leader has no bytes for a reference, and so has begun no request; empty if it has all.
    pub store_failure: KafkaString,
    /// One for each client of the bundle, and then one for each of its tickets.
    pub clients: Vec<ClientAnswers>,
}

/// The responses for a [`Client`].
#[derive(Debug, Clone, PartialEq, Eq, Struct)]
pub struct ClientAnswers {
    /// Above 0 while its requests still run. They must not hold up those of other clients, so the entry asks again with this number.
    pub ticket: i64,
    /// One for each request; none if they still run, or are lost.
    pub responses: Vec<Answer>,
}

/// The response to a [`Forwarded`] request.
#[derive(Debug, Clone, PartialEq, Eq, Struct)]
pub struct Answer {
    /// Without its header; empty if the request was not understood.
    pub body: Bytes,
}

/// Announces a [member of a share group](crate::ShareMembers). It travels in an OffsetForLeaderEpoch without topics.
#[derive(Debug, Clone, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct ShareMember {
    /// Its `client.id`.
    pub id: KafkaString,
    /// Its principal.
    pub principal: KafkaString,
    /// Its IP address; empty if its id names its zone, since it may then reach each broker through another proxy.
    pub address: KafkaString,
    /// The topics that it reads.
    pub topics: Vec<Uuid>,
}

impl ShareMember {
    /// The tagged fields of a message that carries it.
    pub fn to_fields(&self) -> UnknownTaggedFields {
        UnknownTaggedFields::carrying(SHARE_MEMBER_TAG, self).unwrap_or_default()
    }

    /// The announcement in these tagged fields, if they have one.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(SHARE_MEMBER_TAG)?.ok()
    }
}

/// The tagged fields of a message that carries a [`Bundle`] or its [`Answers`].
pub fn carrying(message: &impl Message) -> UnknownTaggedFields {
    UnknownTaggedFields::carrying(TAG, message).unwrap_or_default()
}

/// What [`carrying`] has put into these fields.
pub fn carried<M: Message>(fields: &UnknownTaggedFields) -> Option<M> {
    fields.carried(TAG)?.ok()
}

/// The tagged fields of a partition with these gaps; without any, those of a Fetch that takes references.
pub fn gap_fields(gaps: Vec<Gap>) -> UnknownTaggedFields {
    carrying(&Gaps { gaps })
}

/// Whether a Fetch with these tagged fields takes references.
pub fn takes_references(fields: &UnknownTaggedFields) -> bool {
    fields.as_slice().iter().any(|(tag, _)| *tag == TAG)
}

/// The gaps of a partition with these tagged fields, if it has any. The inner `None` is for a field that cannot be read.
pub fn gaps_within(fields: &UnknownTaggedFields) -> Option<Option<Vec<Gap>>> {
    Some(fields.carried::<Gaps>(TAG)?.ok().map(|found| found.gaps))
}
