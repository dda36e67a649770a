//! The batches that `ottla restore` sends to leaders.
//!
//! A restore is a mirror without a source: the command creates its topics, sends their batches, and promotes them. These messages travel
//! as the [others](crate::messages) do, with a tag of their own.

use bytes::Bytes;
use ottla_wire::api::incremental_alter_configs::{
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{DecodeError, EncodeError, ErrorCode, KafkaString, Message, Struct};

/// The tag of the field: "rest".
const TAG: u32 = 0x7265_7374;

/// Batches for partitions that one broker leads. Repeating it does no harm.
#[derive(Clone, Debug, PartialEq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct AppendRequest {
    /// The name of the mirror that holds the topics.
    pub mirror: KafkaString,
    /// At most one entry for each partition.
    pub appends: Vec<Append>,
}

/// The next batches of a partition.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct Append {
    /// The topic.
    pub topic: KafkaString,
    /// The partition.
    pub partition: i32,
    /// Where its log starts.
    pub start_offset: i64,
    /// The end offset after the request before; -1 in the first one.
    pub previous_end_offset: i64,
    /// Whole batches with their offsets; perhaps none.
    pub records: Bytes,
}

/// The response to an [`AppendRequest`]. It is sent when all in-sync replicas have the batches.
#[derive(Clone, Debug, PartialEq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct AppendResponse {
    /// One for each [`Append`], in the same order.
    pub results: Vec<AppendResult>,
}

/// What became of an [`Append`].
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct AppendResult {
    /// After `NOT_LEADER_OR_FOLLOWER` and `REQUEST_TIMED_OUT` it is sent again.
    pub error_code: i16,
    /// The cause.
    pub error_message: KafkaString,
}

impl AppendRequest {
    /// The request of Kafka's protocol that carries this one.
    ///
    /// # Errors
    ///
    /// If a name is longer than 32,767 bytes.
    pub fn wrap(&self) -> Result<IncrementalAlterConfigsRequest, EncodeError> {
        let unknown_tagged_fields = UnknownTaggedFields::carrying(TAG, self)?;
        Ok(IncrementalAlterConfigsRequest { unknown_tagged_fields, ..Default::default() })
    }

    /// The request in a request of Kafka's protocol, if there is one.
    pub fn within(carrier: &IncrementalAlterConfigsRequest) -> Option<Result<Self, DecodeError>> {
        carrier.unknown_tagged_fields.carried(TAG)
    }
}

impl AppendResponse {
    /// The response of Kafka's protocol that carries this one.
    pub fn wrap(&self) -> IncrementalAlterConfigsResponse {
        // The texts are short enough.
        let unknown_tagged_fields = UnknownTaggedFields::carrying(TAG, self).unwrap_or_default();
        IncrementalAlterConfigsResponse { unknown_tagged_fields, ..Default::default() }
    }

    /// The response in a response of Kafka's protocol. `None` if the node does not know restores.
    pub fn within(carrier: &IncrementalAlterConfigsResponse) -> Option<Self> {
        carrier.unknown_tagged_fields.carried(TAG)?.ok()
    }
}

impl AppendResult {
    /// A failure.
    pub fn error(code: ErrorCode, message: impl std::fmt::Display) -> Self {
        Self { error_code: code.number(), error_message: format!("{:.1000}", message.to_string()).into() }
    }
}
