//! The context of a request and the result of an event.

use ottla_wire::api::create_topics::CreatableTopic;
use ottla_wire::api::delete_groups::DeletableGroupResult;
use ottla_wire::api::describe_groups::DescribedGroup;
use ottla_wire::api::offset_fetch::OffsetFetchResponseGroup;
use ottla_wire::api::{consumer_group_describe, share_group_describe, streams_group_describe};
use ottla_wire::messages::{
    ConsumerGroupHeartbeatResponse, HeartbeatResponse, JoinGroupResponse, LeaveGroupResponse,
    ListGroupsResponse, OffsetCommitResponse, OffsetDeleteResponse, ShareGroupHeartbeatResponse,
    StreamsGroupHeartbeatResponse, SyncGroupResponse, TxnOffsetCommitResponse,
};
use ottla_wire::{ErrorCode, KafkaString};

use crate::consumer::{ExpressionsToResolve, Partitions};
use crate::record::Write;

/// The client and the version of a request.
#[derive(Debug, Clone, Copy)]
pub struct RequestContext<'a> {
    /// Version of the request.
    pub api_version: i16,
    /// `client.id` of the request's header; empty for none.
    pub client_id: &'a str,
    /// The client's address as Java prints it, such as `/127.0.0.1`.
    pub client_host: &'a str,
}

/// What the caller has to do after an event.
#[derive(Debug, Default)]
#[must_use = "replies must leave and records must be written"]
pub struct Outcome {
    /// Replies to send now.
    pub replies: Vec<Reply>,
    /// Batches to append, in this order, before the coordinator handles the next event.
    pub writes: Vec<Write>,
    /// Actions for other parts of the node, to start after the writes.
    pub actions: Vec<Action>,
}

/// An action for another part of the node.
#[derive(Debug)]
pub enum Action {
    /// Match regular expressions against all topics. Report the result with
    /// [`handle_expressions_resolved`](crate::GroupCoordinator::handle_expressions_resolved).
    ResolveExpressions(ExpressionsToResolve),
    /// Initialize the state of partitions in the share coordinator. Report the result with
    /// [`handle_share_states_initialized`](crate::GroupCoordinator::handle_share_states_initialized).
    InitializeShareStates(SharePartitions),
}

/// Partitions of a share group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharePartitions {
    /// The group.
    pub group: KafkaString,
    /// The group epoch, which becomes the epoch of new states.
    pub epoch: i32,
    /// The partitions.
    pub partitions: Partitions,
}

/// The reply to a request.
pub type Reply = ottla_coordinator::Reply<Response>;

/// The response to a request. The caller sets throttle times.
#[derive(Debug, Clone, PartialEq)]
pub enum Response {
    /// To JoinGroup. If the protocol name is missing, versions up to 6 write an empty one.
    JoinGroup(JoinGroupResponse),
    /// To SyncGroup.
    SyncGroup(SyncGroupResponse),
    /// To Heartbeat.
    Heartbeat(HeartbeatResponse),
    /// To LeaveGroup, in the format of the request's version.
    LeaveGroup(LeaveGroupResponse),
    /// To OffsetCommit.
    OffsetCommit(OffsetCommitResponse),
    /// To TxnOffsetCommit.
    TxnOffsetCommit(TxnOffsetCommitResponse),
    /// To the end of a transaction: the result of appending its marker.
    EndTransaction(ErrorCode),
    /// To the part of OffsetFetch for one group. With an error it has no topics.
    OffsetFetch(OffsetFetchResponseGroup),
    /// To OffsetDelete.
    OffsetDelete(OffsetDeleteResponse),
    /// To the part of DeleteGroups for one coordinator.
    DeleteGroups(Vec<DeletableGroupResult>),
    /// To the part of DescribeGroups for one coordinator.
    DescribeGroups(Vec<DescribedGroup>),
    /// To the part of ListGroups for one coordinator.
    ListGroups(ListGroupsResponse),
    /// To ConsumerGroupHeartbeat.
    ConsumerGroupHeartbeat(ConsumerGroupHeartbeatResponse),
    /// To the part of ConsumerGroupDescribe for one coordinator.
    ConsumerGroupDescribe(Vec<consumer_group_describe::DescribedGroup>),
    /// To ShareGroupHeartbeat.
    ShareGroupHeartbeat(ShareGroupHeartbeatResponse),
    /// To the part of ShareGroupDescribe for one coordinator.
    ShareGroupDescribe(Vec<share_group_describe::DescribedGroup>),
    /// To StreamsGroupHeartbeat.
    StreamsGroupHeartbeat {
        /// The response, with problems of the application's topics.
        response: StreamsGroupHeartbeatResponse,
        /// Internal topics of the application that have to be created.
        missing_topics: Vec<CreatableTopic>,
    },
    /// To the part of StreamsGroupDescribe for one coordinator.
    StreamsGroupDescribe(Vec<streams_group_describe::DescribedGroup>),
    /// To a request about the offsets of a share group: the partitions for which to call the share coordinator.
    SharePartitions(Result<SharePartitions, ErrorCode>),
}

impl Response {
    /// Turns the response into an error, because a write that it depends on failed.
    pub(crate) fn into_failure(self, error: ErrorCode) -> Self {
        let code = operation_error(error).number();
        match self {
            Self::JoinGroup(response) => {
                let code = group_metadata_error(error).number();
                Self::JoinGroup(JoinGroupResponse {
                    error_code: code,
                    member_id: response.member_id,
                    ..JoinGroupResponse::default()
                })
            }
            Self::SyncGroup(_) => {
                let code = group_metadata_error(error).number();
                Self::SyncGroup(SyncGroupResponse { error_code: code, ..SyncGroupResponse::default() })
            }
            Self::Heartbeat(_) => {
                Self::Heartbeat(HeartbeatResponse { error_code: code, ..HeartbeatResponse::default() })
            }
            Self::LeaveGroup(_) => {
                Self::LeaveGroup(LeaveGroupResponse { error_code: code, ..LeaveGroupResponse::default() })
            }
            Self::OffsetCommit(mut response) => {
                let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
                partitions.for_each(|partition| partition.error_code = code);
                Self::OffsetCommit(response)
            }
            Self::TxnOffsetCommit(mut response) => {
                let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
                partitions.for_each(|partition| partition.error_code = code);
                Self::TxnOffsetCommit(response)
            }
            // The transaction coordinator handles all errors of appends.
            Self::EndTransaction(_) => Self::EndTransaction(error),
            Self::OffsetFetch(mut response) => {
                response.topics.clear();
                response.error_code = offset_fetch_error(error).number();
                Self::OffsetFetch(response)
            }
            Self::OffsetDelete(_) => Self::OffsetDelete(OffsetDeleteResponse {
                error_code: code,
                ..OffsetDeleteResponse::default()
            }),
            Self::DeleteGroups(mut results) => {
                results.iter_mut().for_each(|result| result.error_code = code);
                Self::DeleteGroups(results)
            }
            Self::DescribeGroups(groups) => Self::DescribeGroups(
                groups.into_iter().map(|group| described_failure(group.group_id, code)).collect(),
            ),
            Self::ListGroups(_) => {
                Self::ListGroups(ListGroupsResponse { error_code: code, ..ListGroupsResponse::default() })
            }
            Self::ConsumerGroupHeartbeat(_) => Self::ConsumerGroupHeartbeat(ConsumerGroupHeartbeatResponse {
                error_code: code,
                ..ConsumerGroupHeartbeatResponse::default()
            }),
            Self::ConsumerGroupDescribe(groups) => {
                let failed = groups.into_iter().map(|group| consumer_group_describe::DescribedGroup {
                    group_id: group.group_id,
                    error_code: code,
                    ..consumer_group_describe::DescribedGroup::default()
                });
                Self::ConsumerGroupDescribe(failed.collect())
            }
            Self::ShareGroupHeartbeat(_) => Self::ShareGroupHeartbeat(ShareGroupHeartbeatResponse {
                error_code: code,
                ..ShareGroupHeartbeatResponse::default()
            }),
            Self::ShareGroupDescribe(groups) => {
                let failed = groups.into_iter().map(|group| share_group_describe::DescribedGroup {
                    group_id: group.group_id,
                    error_code: code,
                    ..share_group_describe::DescribedGroup::default()
                });
                Self::ShareGroupDescribe(failed.collect())
            }
            Self::StreamsGroupHeartbeat { .. } => Self::StreamsGroupHeartbeat {
                response: StreamsGroupHeartbeatResponse {
                    error_code: code,
                    ..StreamsGroupHeartbeatResponse::default()
                },
                missing_topics: Vec::new(),
            },
            Self::StreamsGroupDescribe(groups) => {
                let failed = groups.into_iter().map(|group| streams_group_describe::DescribedGroup {
                    group_id: group.group_id,
                    error_code: code,
                    ..streams_group_describe::DescribedGroup::default()
                });
                Self::StreamsGroupDescribe(failed.collect())
            }
            Self::SharePartitions(_) => Self::SharePartitions(Err(operation_error(error))),
        }
    }
}

fn described_failure(group_id: KafkaString, error_code: i16) -> DescribedGroup {
    DescribedGroup { group_id, error_code, ..DescribedGroup::default() }
}

/// Translates an append error for a member whose group could not be stored.
pub(crate) fn group_metadata_error(append: ErrorCode) -> ErrorCode {
    match append {
        ErrorCode::UnknownTopicOrPartition | ErrorCode::NotEnoughReplicas | ErrorCode::RequestTimedOut => {
            ErrorCode::CoordinatorNotAvailable
        }
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge | ErrorCode::InvalidFetchSize => {
            ErrorCode::UnknownServerError
        }
        other => other,
    }
}

/// Translates an append error for all other requests. Errors of the transaction coordinator are translated the same way, as
/// clients of these APIs do not expect them.
pub fn operation_error(append: ErrorCode) -> ErrorCode {
    match append {
        ErrorCode::NetworkException => ErrorCode::CoordinatorLoadInProgress,
        other => group_metadata_error(other),
    }
}

/// Old consumers do not retry after `COORDINATOR_NOT_AVAILABLE`, but they do look up the coordinator again.
fn offset_fetch_error(append: ErrorCode) -> ErrorCode {
    match operation_error(append) {
        ErrorCode::CoordinatorNotAvailable => ErrorCode::NotCoordinator,
        other => other,
    }
}
