//! What a share coordinator returns after each event.

use ottla_wire::ErrorCode;
use ottla_wire::api::{
    delete_share_group_state, initialize_share_group_state, read_share_group_state,
    read_share_group_state_summary, write_share_group_state,
};

use super::ShareRecord;

/// The reply to a request about one partition.
pub type StateReply = ottla_coordinator::Reply<Response>;

/// What the caller has to do after an event.
#[derive(Debug, Default)]
#[must_use = "replies must leave, records must be written"]
pub struct StateOutcome {
    /// Replies to send now.
    pub replies: Vec<StateReply>,
    /// Batches to append, in this order, before the coordinator handles the next event.
    pub writes: Vec<ottla_coordinator::Write<ShareRecord>>,
}

/// The response to a request about one partition.
#[derive(Debug, Clone, PartialEq)]
pub enum Response {
    /// To InitializeShareGroupState.
    Initialize(initialize_share_group_state::PartitionResult),
    /// To ReadShareGroupState.
    Read(read_share_group_state::PartitionResult),
    /// To WriteShareGroupState.
    Write(write_share_group_state::PartitionResult),
    /// To DeleteShareGroupState.
    Delete(delete_share_group_state::PartitionResult),
    /// To ReadShareGroupStateSummary.
    ReadSummary(read_share_group_state_summary::PartitionResult),
}

macro_rules! for_each_kind {
    ($response:expr, $result:ident => $action:expr) => {
        match $response {
            Response::Initialize($result) => $action,
            Response::Read($result) => $action,
            Response::Write($result) => $action,
            Response::Delete($result) => $action,
            Response::ReadSummary($result) => $action,
        }
    };
}

impl Response {
    /// The error of the response.
    pub fn error(&self) -> ErrorCode {
        for_each_kind!(self, result => result.error_code.into())
    }

    /// Turns the response into an error, because its request was refused or a write failed that it rests on.
    #[must_use]
    pub fn into_failure(self, error: ErrorCode) -> Self {
        /// The same kind of response with only the partition and the error.
        macro_rules! failure {
            ($kind:ident, $module:ident, $result:ident) => {
                Self::$kind($module::PartitionResult {
                    partition: $result.partition,
                    error_code: error.number(),
                    error_message: Some(error.message().into()),
                    ..$module::PartitionResult::default()
                })
            };
        }
        match self {
            Self::Initialize(result) => failure!(Initialize, initialize_share_group_state, result),
            Self::Read(result) => failure!(Read, read_share_group_state, result),
            Self::Write(result) => failure!(Write, write_share_group_state, result),
            Self::Delete(result) => failure!(Delete, delete_share_group_state, result),
            Self::ReadSummary(result) => failure!(ReadSummary, read_share_group_state_summary, result),
        }
    }
}
