//! The request with which a damaged replica reads from another one.
//!
//! A Fetch would not do: it needs a leader, and cannot tell missing records from compacted ones. The messages travel in a tagged field of an
//! OffsetForLeaderEpoch without topics, which Apache Kafka and earlier releases answer without the field.

use bytes::Bytes;
use ottla_log::repair::{RangeReply, RangeRequest};
use ottla_record::{LeaderEpoch, Offset};
use ottla_replica::TopicIdPartition;
use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{Message, Uuid};

/// The tag of the field, far above Kafka's own: "repa".
const TAG: u32 = 0x7265_7061;

const RECORDS: i8 = 0;
const COMPACTED: i8 = 1;
const LACKS: i8 = 2;
const UNAVAILABLE: i8 = 3;

/// A [`RangeRequest`] for a partition.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct RepairRequest {
    topic_id: Uuid,
    partition: i32,
    start: i64,
    end: i64,
    /// -1 for none.
    later_epoch: i32,
}

#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
struct RepairResponse {
    kind: i8,
    offset: i64,
    /// Batches, or the text of a reason.
    bytes: Bytes,
}

impl RepairRequest {
    /// The request in these tagged fields, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        fields.carried(TAG)?.ok()
    }

    pub(super) fn fields(id: TopicIdPartition, request: &RangeRequest) -> UnknownTaggedFields {
        let message = Self {
            topic_id: id.topic,
            partition: id.partition,
            start: request.offsets.start.0,
            end: request.offsets.end.0,
            later_epoch: request.later_epoch.unwrap_or(LeaderEpoch::NONE).0,
        };
        UnknownTaggedFields::carrying(TAG, &message).unwrap_or_default()
    }

    pub(super) fn id(&self) -> TopicIdPartition {
        TopicIdPartition { topic: self.topic_id, partition: self.partition }
    }

    pub(super) fn range(&self) -> RangeRequest {
        let later_epoch = Some(LeaderEpoch(self.later_epoch)).filter(|epoch| epoch.is_some());
        RangeRequest { offsets: Offset(self.start)..Offset(self.end), later_epoch }
    }
}

pub(super) fn reply_fields(reply: RangeReply) -> UnknownTaggedFields {
    let (kind, offset, bytes) = match reply {
        RangeReply::Records(bytes) => (RECORDS, Offset::NONE, bytes.into()),
        RangeReply::Compacted(offset) => (COMPACTED, offset, Bytes::new()),
        RangeReply::Lacks(offset) => (LACKS, offset, Bytes::new()),
        RangeReply::Unavailable(reason) => (UNAVAILABLE, Offset::NONE, reason.into()),
    };
    UnknownTaggedFields::carrying(TAG, &RepairResponse { kind, offset: offset.0, bytes }).unwrap_or_default()
}

pub(super) fn reply_within(fields: &UnknownTaggedFields) -> Option<RangeReply> {
    let RepairResponse { kind, offset, bytes } = fields.carried(TAG)?.ok()?;
    Some(match kind {
        RECORDS => RangeReply::Records(bytes.into()),
        COMPACTED => RangeReply::Compacted(Offset(offset)),
        LACKS => RangeReply::Lacks(Offset(offset)),
        _ => RangeReply::Unavailable(String::from_utf8_lossy(&bytes).into_owned()),
    })
}
