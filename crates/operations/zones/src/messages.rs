//! What brokers tell each other, in tagged fields that Apache Kafka and earlier releases ignore.
//!
//! A [`Bundle`] and its [`Answers`] travel in an OffsetForLeaderEpoch without topics. A follower's Fetch says that it
//! [takes references](takes_references), and a partition in the response may then have [gaps](PackedPartition).

use bytes::{Bytes, BytesMut};
use ottla_record::{Codec, Compression, Compressor, Decompressor, LeaderEpoch};
use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{KafkaString, Message, Struct, Uuid};

use crate::Packed;
use crate::packed::Gaps;

/// The tag of the fields, far above Kafka's own: "zone".
const TAG: u32 = 0x7a6f_6e65;

/// The tag of a [`LeaderClient`].
const LEADER_CLIENT_TAG: u32 = TAG + 1;

/// The tag of a field that is compressed with zstd.
const COMPRESSED_TAG: u32 = TAG + 2;

/// The tag of the epoch in which a batch was appended.
const APPEND_EPOCH_TAG: u32 = TAG + 3;

const COMPRESSED_GAPS_MIN: usize = 4;
const COMPRESSED_BYTES_PER_GAP_MAX: usize = 512;
const DECOMPRESSED_BYTES_MAX: usize = 256 << 20;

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

/// Announces a [client that needs true leaders](crate::LeaderClients). It travels in an OffsetForLeaderEpoch without topics.
#[derive(Debug, Clone, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct LeaderClient {
    /// Its `client.id`.
    pub id: KafkaString,
    /// Its principal.
    pub principal: KafkaString,
    /// Its IP address; empty if its id names its zone, since it may then reach each broker through another proxy.
    pub address: KafkaString,
    /// The topics for which it needs them.
    pub topics: Vec<Uuid>,
}

impl LeaderClient {
    /// The tagged fields of a message that carries it.
    pub fn to_fields(&self) -> UnknownTaggedFields {
        UnknownTaggedFields::carrying(LEADER_CLIENT_TAG, self).unwrap_or_default()
    }

    /// The announcement in these tagged fields, if they have one.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(LEADER_CLIENT_TAG)?.ok()
    }
}

/// The tagged fields of a message that carries a [`Bundle`] or its [`Answers`].
pub fn carrying(message: &impl Message) -> UnknownTaggedFields {
    // A buffer that grows would copy the records of a bundle several times.
    let mut bytes = BytesMut::with_capacity(message.encoded_len(0).unwrap_or_default());
    let mut fields = UnknownTaggedFields::default();
    if message.encode(0, &mut bytes).is_ok() {
        fields.insert(TAG, bytes.freeze());
    }
    fields
}

/// The same in compressed form, which only a broker with [`ENTRY_FEATURE`](crate::ENTRY_FEATURE) can read. The headers of a producer's
/// batches differ in a few bytes each.
pub fn carrying_compressed(message: &impl Message) -> UnknownTaggedFields {
    let mut compressed = Vec::new();
    let is_compressed = message.to_bytes(0).is_ok_and(|bytes| {
        Compressor::new().compress(Compression::of(Codec::Zstd), &bytes, &mut compressed).is_ok()
    });
    if !is_compressed {
        return carrying(message);
    }

    let mut fields = UnknownTaggedFields::default();
    fields.insert(COMPRESSED_TAG, compressed.into());
    fields
}

/// What [`carrying`] or [`carrying_compressed`] has put into these fields.
pub fn carried<M: Message>(fields: &UnknownTaggedFields) -> Option<M> {
    let Some(compressed) = fields.get(COMPRESSED_TAG) else { return fields.carried(TAG)?.ok() };

    let mut decompressor = Decompressor::with_limit(DECOMPRESSED_BYTES_MAX);
    let bytes = decompressor.decompress(Codec::Zstd, compressed).ok()?;
    M::decode_prefix(&mut Bytes::copy_from_slice(bytes), 0).ok()
}

/// Whether the sender of these fields reads compressed ones.
pub fn takes_compressed(fields: &UnknownTaggedFields) -> bool {
    fields.get(COMPRESSED_TAG).is_some()
}

/// Whether these are mostly headers, of several batches. Records are left as their producer has compressed them.
pub fn is_worth_compressing<'a>(all: impl IntoIterator<Item = &'a Packed>) -> bool {
    let (bytes, gaps) = all
        .into_iter()
        .fold((0, 0), |(bytes, gaps), packed| (bytes + packed.bytes.len(), gaps + packed.gaps.len()));
    gaps >= COMPRESSED_GAPS_MIN
        && bytes <= (gaps * COMPRESSED_BYTES_PER_GAP_MAX).min(DECOMPRESSED_BYTES_MAX / 4)
}

/// The tagged fields of a partition in a produce response, by which a former leader names the epoch in which it has appended the batch.
pub fn append_epoch_fields(epoch: LeaderEpoch) -> UnknownTaggedFields {
    let mut fields = UnknownTaggedFields::default();
    fields.insert(APPEND_EPOCH_TAG, Bytes::copy_from_slice(&epoch.0.to_be_bytes()));
    fields
}

/// The epoch in [such fields](append_epoch_fields).
pub fn append_epoch_within(fields: &UnknownTaggedFields) -> Option<LeaderEpoch> {
    Some(LeaderEpoch(i32::from_be_bytes(*fields.get(APPEND_EPOCH_TAG)?.first_chunk()?)))
}

/// The tagged fields of a Fetch that takes references.
pub fn reference_request() -> UnknownTaggedFields {
    let mut fields = carrying(&Gaps { gaps: Vec::new() });
    fields.insert(COMPRESSED_TAG, Bytes::new());
    fields
}

/// Whether a Fetch with these tagged fields takes references.
pub fn takes_references(fields: &UnknownTaggedFields) -> bool {
    fields.get(TAG).is_some()
}

/// A partition with gaps in the response to such a Fetch.
#[derive(Debug, Clone)]
pub struct PackedPartition {
    /// In place of its records.
    pub records: Bytes,
    /// Its tagged fields.
    pub fields: UnknownTaggedFields,
}

#[derive(Debug, Clone, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
struct CompressedPartition {
    packed: Packed,
}

impl PackedPartition {
    /// `may_compress` says whether the Fetch [takes that](takes_compressed).
    pub fn new(packed: Packed, may_compress: bool) -> Self {
        if may_compress && is_worth_compressing([&packed]) {
            let fields = carrying_compressed(&CompressedPartition { packed: packed.clone() });
            if takes_compressed(&fields) {
                return Self { records: Bytes::new(), fields };
            }
        }
        Self { records: packed.bytes, fields: carrying(&Gaps { gaps: packed.gaps }) }
    }

    /// Its size in the response.
    pub fn bytes(&self) -> usize {
        self.records.len() + self.fields.as_slice().iter().map(|(_, value)| value.len()).sum::<usize>()
    }

    /// Whether a partition with these tagged fields is one.
    pub fn is_within(fields: &UnknownTaggedFields) -> bool {
        takes_references(fields) || takes_compressed(fields)
    }

    /// `None` if it cannot be read.
    pub fn into_packed(self) -> Option<Packed> {
        if takes_compressed(&self.fields) {
            return carried::<CompressedPartition>(&self.fields).map(|partition| partition.packed);
        }
        carried::<Gaps>(&self.fields).map(|found| Packed { bytes: self.records, gaps: found.gaps })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Gap, Reference};

    fn headers(count: i32, bytes_each: i32) -> Packed {
        let gap = |number| Gap {
            at: (number + 1) * bytes_each,
            reference: Reference { position: number * 1000, length: 1000, ..Reference::default() },
        };
        Packed { bytes: vec![7; (count * bytes_each) as usize].into(), gaps: (0..count).map(gap).collect() }
    }

    #[test]
    fn only_many_headers_are_compressed_and_only_on_request() {
        for (packed, may_compress, is_compressed) in [
            (headers(100, 61), true, true),
            (headers(100, 61), false, false),
            (headers(1, 61), true, false),
            (headers(100, 10_000), true, false),
        ] {
            let partition = PackedPartition::new(packed.clone(), may_compress);
            assert_eq!(partition.bytes() < packed.bytes.len(), is_compressed);
            assert!(PackedPartition::is_within(&partition.fields));
            assert_eq!(partition.into_packed(), Some(packed));
        }
    }

    #[test]
    fn request_for_references_is_understood_by_earlier_releases() {
        let fields = reference_request();
        assert!(takes_references(&fields) && takes_compressed(&fields));
        assert!(fields.carried::<Gaps>(TAG).is_some_and(|gaps| gaps.is_ok()));
    }

    #[test]
    fn damaged_compression_is_no_message() {
        let mut fields = UnknownTaggedFields::default();
        fields.insert(COMPRESSED_TAG, Bytes::from_static(b"no frame"));
        assert_eq!(carried::<Bundle>(&fields), None);
    }
}
