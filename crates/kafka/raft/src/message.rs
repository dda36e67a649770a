//! Messages between a replica and its caller.

use bytes::Bytes;
use ottla_record::{LeaderEpoch, Offset};
use ottla_wire::api::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use ottla_wire::api::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use ottla_wire::api::begin_quorum_epoch::{BeginQuorumEpochRequest, BeginQuorumEpochResponse};
use ottla_wire::api::describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse};
use ottla_wire::api::end_quorum_epoch::{EndQuorumEpochRequest, EndQuorumEpochResponse};
use ottla_wire::api::fetch::{FetchRequest, FetchResponse};
use ottla_wire::api::fetch_snapshot::{FetchSnapshotRequest, FetchSnapshotResponse};
use ottla_wire::api::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use ottla_wire::api::update_raft_voter::{UpdateRaftVoterRequest, UpdateRaftVoterResponse};
use ottla_wire::api::vote::{VoteRequest, VoteResponse};
use ottla_wire::{ErrorCode, KafkaString};

use crate::election::Election;
use crate::log_view::SnapshotId;
use crate::raft::OtherHistory;
use crate::voters::Endpoints;

/// Id of a request from another replica or a tool, chosen by the caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// Id of a request from this replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SendId(pub u64);

/// The receiver of a request. Servers from `controller.quorum.bootstrap.servers`, whose node ids are unknown, have
/// negative ids.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The node.
    pub id: i32,
    /// Its host.
    pub host: KafkaString,
    /// Its port.
    pub port: u16,
}

/// A received request.
#[derive(Debug, Clone)]
pub struct Inbound {
    /// Id for its response.
    pub id: RequestId,
    /// The listener that received it.
    pub listener: KafkaString,
    /// The version of the request and of its response.
    pub version: i16,
    /// The request.
    pub request: Request,
}

macro_rules! messages {
    ($($name:ident($request:ident, $response:ident)),* $(,)?) => {
        /// A request between replicas.
        #[derive(Debug, Clone, PartialEq)]
        #[allow(missing_docs, reason = "each is the message of its name")]
        pub enum Request { $($name($request)),* }

        /// The response to a request of the same name.
        #[derive(Debug, Clone, PartialEq)]
        #[allow(missing_docs, reason = "each is the message of its name")]
        pub enum Response { $($name($response)),* }

        /// A response with only an error.
        pub fn error_response(request: &Request, error: ErrorCode) -> Response {
            let error_code = error.number();
            match request {
                $(Request::$name(_) => Response::$name($response { error_code, ..$response::default() })),*
            }
        }
    };
}

messages! {
    Vote(VoteRequest, VoteResponse),
    BeginQuorumEpoch(BeginQuorumEpochRequest, BeginQuorumEpochResponse),
    EndQuorumEpoch(EndQuorumEpochRequest, EndQuorumEpochResponse),
    Fetch(FetchRequest, FetchResponse),
    FetchSnapshot(FetchSnapshotRequest, FetchSnapshotResponse),
    DescribeQuorum(DescribeQuorumRequest, DescribeQuorumResponse),
    AddVoter(AddRaftVoterRequest, AddRaftVoterResponse),
    RemoveVoter(RemoveRaftVoterRequest, RemoveRaftVoterResponse),
    UpdateVoter(UpdateRaftVoterRequest, UpdateRaftVoterResponse),
    ApiVersions(ApiVersionsRequest, ApiVersionsResponse),
}

/// Why a request has no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SendFailure {
    /// The host refuses connections on this port: no process listens there.
    Refused,
    /// The replica does not support a version of the request that has all required fields.
    UnsupportedVersion,
    /// The connection broke, or the request timed out.
    Disconnected,
}

/// Data that the caller must read from the disk to complete a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Read {
    /// Batches of the log, at least one, for the only partition of a Fetch response.
    Records {
        /// Offset of the first record.
        offset: Offset,
        /// Maximum number of bytes; a larger first batch is still returned.
        bytes_max: u32,
    },
    /// A part of a snapshot, for the only partition of a FetchSnapshot response.
    Snapshot {
        /// The snapshot.
        id: SnapshotId,
        /// Position of the part.
        position: u64,
        /// Maximum number of bytes.
        bytes_max: u32,
    },
}

/// The leader of an epoch, if known.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LeaderAndEpoch {
    /// Node id of the leader.
    pub leader_id: Option<i32>,
    /// The epoch.
    pub epoch: LeaderEpoch,
    /// Addresses of the leader.
    pub endpoints: Endpoints,
}

/// Actions for the caller, to be executed in this order.
#[derive(Debug, Clone, PartialEq)]
pub enum Output {
    /// Persist the election, before any later action.
    Persist(Election),
    /// Append complete batches, which have their offsets and epochs.
    Append(Bytes),
    /// Truncate the log to this end offset.
    Truncate(Offset),
    /// Sync the log and call [`handle_flushed`](crate::Raft::handle_flushed).
    Flush {
        /// Argument of that call.
        generation: u64,
        /// The log end offset when this action was created; argument of that call.
        end_offset: Offset,
    },
    /// Begin to write a snapshot from the leader.
    BeginSnapshot(SnapshotId),
    /// Append a part to the snapshot.
    WriteSnapshot(Bytes),
    /// The snapshot is complete: sync it, restart the log after it, and call
    /// [`handle_snapshot_installed`](crate::Raft::handle_snapshot_installed).
    InstallSnapshot(SnapshotId),
    /// Send a request.
    Send {
        /// The receiver.
        to: Peer,
        /// Id for the response.
        id: SendId,
        /// The request.
        request: Request,
    },
    /// Send a response.
    Reply {
        /// Id of the request.
        to: RequestId,
        /// The response.
        response: Response,
        /// Data to add to the response. Read it now, since later actions may truncate the log.
        read: Option<Read>,
    },
    /// All records before this offset are committed.
    Committed(Offset),
    /// The known leader has changed; there may be none.
    Leader(LeaderAndEpoch),
    /// This replica leads, and knows that all records of earlier leaders are committed: its controller may become
    /// active.
    Leading(LeaderEpoch),
    /// This replica no longer leads. Records that it appended and that are not committed may be truncated.
    Resigned(LeaderEpoch),
    /// Stop the node: it could follow the leader only by giving up committed records.
    Stop(OtherHistory),
}
