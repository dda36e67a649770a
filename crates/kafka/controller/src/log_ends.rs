//! What brokers report about their replicas of partitions without a leader, so that the controller elects the longest log.
//!
//! The report travels in a tagged field of each heartbeat, which Apache Kafka ignores.

use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{Message, Struct, Uuid};

/// The feature with which a broker registers if it sends these reports.
pub const FEATURE: &str = "ottla.log.ends";

/// The tag of the field, far above Kafka's own: "ends".
const TAG: u32 = 0x656e_6473;

/// The tag of the same report in version 1, which earlier releases ignore.
const TAG_OF_VERSION_1: u32 = TAG + 1;

/// A broker's replicas of partitions without a leader. A partition's only replica is listed only if it may lack records.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[message(data, valid = "0-1", flexible = "none")]
pub struct LogEndReport {
    /// The replicas.
    pub replicas: Vec<ReplicaLogEnd>,
}

/// One replica in a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Struct)]
pub struct ReplicaLogEnd {
    /// The topic.
    pub topic_id: Uuid,
    /// The partition.
    pub partition: i32,
    /// The leader epoch in which the partition has no leader. The log cannot grow before the next one.
    pub leader_epoch: i32,
    /// The end of its log.
    pub end: LogEnd,
}

/// The end of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Struct)]
pub struct LogEnd {
    /// The leader epoch of the last record; -1 if it is not known.
    pub epoch: i32,
    /// The offset behind the last record.
    pub offset: i64,
    /// Whether the log ends earlier than it did, or is a new one in place of a lost one.
    pub is_lost: bool,
    /// Whether a lost log is still the former one, so that no disk with more records can return.
    #[field(versions = "1+", ignorable)]
    pub is_partial: bool,
    /// Whether its machine has failed, and so may have lost the records that were not synced.
    #[field(versions = "1+", ignorable)]
    pub may_lack_unsynced: bool,
    /// Whether it lacks records before its end, which its broker repairs in any role.
    #[field(versions = "1+", ignorable)]
    pub has_holes: bool,
    /// The offsets since the start of its oldest open transaction, whose commit may be among the lost records.
    #[field(versions = "1+", ignorable)]
    pub undecided: i64,
    /// The lower epoch that the last batch had if a bit has flipped in it; -1 if the log confirms its epoch.
    #[field(versions = "1+", ignorable, default = -1)]
    pub alternative_epoch: i32,
}

impl LogEnd {
    /// Stands for a log that the broker cannot open.
    pub const OFFLINE: Self = Self::intact(-1, -1);

    /// The end of a log without damage.
    pub const fn intact(epoch: i32, offset: i64) -> Self {
        Self {
            epoch,
            offset,
            is_lost: false,
            is_partial: false,
            may_lack_unsynced: false,
            has_holes: false,
            undecided: 0,
            alternative_epoch: -1,
        }
    }

    /// Whether the log may have had later records.
    pub const fn is_doubtful(self) -> bool {
        self.is_lost || self.may_lack_unsynced
    }

    /// Whether this log goes further than another. Records of an earlier epoch that a later leader lacked were not acknowledged.
    pub(crate) fn is_ahead_of(self, other: Self) -> bool {
        match self.epoch >= 0 && other.epoch >= 0 {
            true => (self.epoch, self.offset) > (other.epoch, other.offset),
            false => self.offset > other.offset,
        }
    }
}

impl LogEndReport {
    /// The tagged fields of a heartbeat that carries this report.
    pub fn to_fields(&self) -> UnknownTaggedFields {
        let mut fields = UnknownTaggedFields::default();
        for (tag, version) in [(TAG, 0), (TAG_OF_VERSION_1, 1)] {
            if !self.replicas.is_empty()
                && let Ok(bytes) = self.to_bytes(version)
            {
                fields.insert(tag, bytes);
            }
        }
        fields
    }

    /// The report in the tagged fields of a heartbeat.
    pub fn within(fields: &UnknownTaggedFields) -> Self {
        let newer = fields.as_slice().iter().find(|(tag, _)| *tag == TAG_OF_VERSION_1);
        let newer = newer.map(|(_, bytes)| Self::decode_prefix(&mut bytes.clone(), 1));
        newer.or_else(|| fields.carried(TAG)).and_then(Result::ok).unwrap_or_default()
    }
}
