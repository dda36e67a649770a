//! UnregisterController, API key 94.

use crate::codec::UnknownTaggedFields;
use crate::{KafkaString, Message};

/// Asks the active controller to forget a controller that was taken out of the cluster for good (KIP-1312).
#[derive(Clone, Debug, PartialEq, Message)]
#[message(request = 94, valid = "0", flexible = "0+")]
pub struct UnregisterControllerRequest {
    /// Node id of the controller to forget.
    pub controller_id: i32,
    /// Tagged fields of later releases.
    pub unknown_tagged_fields: UnknownTaggedFields,
}

/// Tells whether the controller's registration was removed.
#[derive(Clone, Debug, PartialEq, Message)]
#[message(response = 94, valid = "0", flexible = "0+")]
pub struct UnregisterControllerResponse {
    /// Milliseconds the client should hold back its next request; 0 for none.
    pub throttle_time_ms: i32,
    /// 0 on success, otherwise a protocol error code.
    pub error_code: i16,
    /// Human-readable detail for the error; null when there is none.
    #[field(nullable = "0+")]
    pub error_message: Option<KafkaString>,
    /// Tagged fields of later releases.
    pub unknown_tagged_fields: UnknownTaggedFields,
}
