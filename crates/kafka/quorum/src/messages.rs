//! Tables of the requests for the state machine of the quorum, and of the responses with `NOT_CONTROLLER`.

use ottla_raft::{Request, Response};
use ottla_wire::ErrorCode;
use ottla_wire::api::{RequestBody, ResponseBody};

macro_rules! raft_messages {
    ($($name:ident => $body:ident),* $(,)?) => {
        /// Whether a request is for the state machine of the quorum, not for the controller.
        pub(super) fn is_for_raft(request: &RequestBody) -> bool {
            matches!(request, $(RequestBody::$body(_))|*)
        }

        /// Converts a request for the state machine of the quorum.
        pub(super) fn to_raft(request: RequestBody) -> Option<Request> {
            match request {
                $(RequestBody::$body(request) => Some(Request::$name(request)),)*
                _ => None,
            }
        }

        pub(super) fn request_body(request: Request) -> RequestBody {
            match request {
                $(Request::$name(request) => RequestBody::$body(request),)*
                Request::ApiVersions(request) => RequestBody::ApiVersions(request),
            }
        }

        pub(super) fn response_body(response: Response) -> ResponseBody {
            match response {
                $(Response::$name(response) => ResponseBody::$body(response),)*
                Response::ApiVersions(response) => ResponseBody::ApiVersions(response),
            }
        }

        /// Converts a response for the state machine of the quorum. `None` if it is for another request.
        pub(super) fn to_response(response: ResponseBody) -> Option<Response> {
            Some(match response {
                $(ResponseBody::$body(response) => Response::$name(response),)*
                ResponseBody::ApiVersions(response) => Response::ApiVersions(response),
                _ => return None,
            })
        }
    };
}

raft_messages! {
    Vote => Vote,
    BeginQuorumEpoch => BeginQuorumEpoch,
    EndQuorumEpoch => EndQuorumEpoch,
    Fetch => Fetch,
    FetchSnapshot => FetchSnapshot,
    DescribeQuorum => DescribeQuorum,
    AddVoter => AddRaftVoter,
    RemoveVoter => RemoveRaftVoter,
    UpdateVoter => UpdateRaftVoter,
}

macro_rules! not_controller {
    ($($name:ident),* $(,)?) => {
        /// The response of a controller that is not active. `None` if the response has no top-level error code.
        pub(crate) fn not_controller(request: &RequestBody) -> Option<ResponseBody> {
            let error_code = ErrorCode::NotController.number();
            Some(match request {
                $(RequestBody::$name(_) => {
                    let mut body = ResponseBody::$name(Default::default());
                    if let ResponseBody::$name(response) = &mut body {
                        response.error_code = error_code;
                    }
                    body
                })*
                _ => return None,
            })
        }

        /// Whether the response says that the node is not the active controller.
        pub fn is_not_controller(response: &ResponseBody) -> bool {
            let not_controller = ErrorCode::NotController.number();
            match response {
                $(ResponseBody::$name(response) => response.error_code == not_controller,)*
                ResponseBody::CreateTopics(response) => {
                    response.topics.iter().any(|topic| topic.error_code == not_controller)
                }
                ResponseBody::IncrementalAlterConfigs(response) => {
                    response.responses.iter().any(|resource| resource.error_code == not_controller)
                }
                ResponseBody::DescribeQuorum(response) => {
                    let not_leading = ErrorCode::NotLeaderOrFollower.number();
                    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
                    partitions.any(|partition| partition.error_code == not_leading)
                }
                _ => false,
            }
        }
    };
}

not_controller! {
    AlterPartition,
    AlterPartitionReassignments,
    AllocateProducerIds,
    AssignReplicasToDirs,
    BrokerHeartbeat,
    BrokerRegistration,
    ControllerRegistration,
    Envelope,
    ListPartitionReassignments,
    UnregisterBroker,
    UnregisterController,
    UpdateFeatures,
}
