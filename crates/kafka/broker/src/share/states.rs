//! The client of share coordinators, for partition leaders and group coordinators of this node.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_group::SharePartitions;
use ottla_quorum::metadata::cache::MetadataCache;
use ottla_share::{InitialState, Request, Response, StatePartition};
use ottla_wire::api::{
    RequestBody, ResponseBody, delete_share_group_state as delete,
    initialize_share_group_state as initialize, read_share_group_state as read,
    read_share_group_state_summary as read_summary, write_share_group_state as write,
};
use ottla_wire::{ErrorCode, KafkaString};

use crate::auto_create::TopicCreator;
use crate::coordinator::SHARE_GROUP_STATE;
use crate::coordinator::share::ShareCoordinators;
use crate::internode::{Peer, Peers, SHARE_STATES_CHANNEL};

/// Attempts for a request whose coordinator moves, loads or cannot be reached.
const ATTEMPTS_MAX: u32 = 6;
/// Wait before the second attempt. It doubles with each further one.
const BACKOFF: Duration = Duration::from_millis(50);

/// Sends requests to all share coordinators of the cluster, local and remote.
pub struct ShareStates {
    pub node_id: i32,
    pub metadata: Arc<MetadataCache>,
    pub local: Arc<ShareCoordinators>,
    pub peers: Arc<dyn Peers>,
    pub topics: TopicCreator,
}

impl fmt::Debug for ShareStates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ShareStates").field("node_id", &self.node_id).finish_non_exhaustive()
    }
}

impl ShareStates {
    /// Sends a request to the coordinator of a share partition, with retries.
    pub async fn ask(&self, partition: &StatePartition, request: &Request) -> Response {
        let mut backoff = BACKOFF;
        for _ in 1..ATTEMPTS_MAX {
            let response = self.ask_once(partition, request).await;
            if !is_retriable(response.error()) {
                return response;
            }
            tokio::time::sleep(backoff).await;
            backoff *= 2;
        }
        self.ask_once(partition, request).await
    }

    async fn ask_once(&self, partition: &StatePartition, request: &Request) -> Response {
        let refused = |error| request.refused(partition.partition, error);
        match self.coordinator(partition).await {
            None => refused(ErrorCode::CoordinatorNotAvailable),
            Some(broker) if broker == self.node_id => {
                let exists = self.has_partition(partition);
                self.local.answer(partition.clone(), exists, request.clone()).await
            }
            Some(broker) => {
                let body = to_body(partition, request);
                match self.peers.ask(Peer::Broker(broker), SHARE_STATES_CHANNEL, body).await {
                    Ok(body) => from_body(body).unwrap_or_else(|| refused(ErrorCode::UnknownServerError)),
                    Err(error) => {
                        tracing::debug!(broker, %error, "the share coordinator does not respond");
                        refused(ErrorCode::NetworkException)
                    }
                }
            }
        }
    }

    /// The broker that coordinates a share partition. Creates `__share_group_state` if it does not exist.
    async fn coordinator(&self, partition: &StatePartition) -> Option<i32> {
        if self.metadata.peek().topics().topic_by_name(SHARE_GROUP_STATE).is_none() {
            self.topics.create_missing(&[KafkaString::from_static(SHARE_GROUP_STATE)]).await;
        }
        let image = self.metadata.peek();
        let topic = image.topics().topic_by_name(SHARE_GROUP_STATE)?;
        let index = self.local.partition_of(&partition.coordinator_key());
        topic.partitions.get(&index).map(|partition| partition.leader).filter(|leader| *leader >= 0)
    }

    pub fn has_partition(&self, partition: &StatePartition) -> bool {
        self.metadata.peek().topics().partition(partition.topic_id, partition.partition).is_some()
    }

    /// Sends any other request to a broker; none if there is no response.
    pub async fn ask_broker(&self, broker: i32, request: RequestBody) -> Option<ResponseBody> {
        self.peers.ask(Peer::Broker(broker), SHARE_STATES_CHANNEL, request).await.ok()
    }

    /// Initializes the states of a group's partitions, without a start offset: the partition leader determines it.
    ///
    /// # Errors
    /// The first error of a partition.
    pub async fn initialize(&self, partitions: &SharePartitions) -> Result<(), ErrorCode> {
        let initial = InitialState { state_epoch: partitions.epoch, start_offset: -1 };
        let requests = states_of(partitions).map(|partition| async move {
            self.ask(&partition, &Request::Initialize(initial)).await.error()
        });
        let errors = futures_util::future::join_all(requests).await;
        errors.into_iter().find(|error| *error != ErrorCode::None).map_or(Ok(()), Err)
    }
}

/// The share partitions of a group.
pub fn states_of(partitions: &SharePartitions) -> impl Iterator<Item = StatePartition> {
    let group = &partitions.group;
    partitions.partitions.iter().flat_map(move |(&topic_id, partitions)| {
        partitions.iter().map(move |&partition| StatePartition {
            group_id: group.clone(),
            topic_id,
            partition,
        })
    })
}

/// Whether a retry, perhaps to another broker, may succeed.
fn is_retriable(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::NotCoordinator
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::NetworkException
    )
}

/// The request as a message with a single partition.
fn to_body(state: &StatePartition, request: &Request) -> RequestBody {
    let StatePartition { group_id, topic_id, partition } = state.clone();
    macro_rules! body {
        ($module:ident, $request:ident, $topic:ident, $data:expr) => {{
            let topic = $module::$topic { topic_id, partitions: vec![$data], ..Default::default() };
            $module::$request { group_id, topics: vec![topic], ..Default::default() }.into()
        }};
    }
    match request {
        Request::Initialize(initial) => body!(
            initialize,
            InitializeShareGroupStateRequest,
            InitializeStateData,
            initialize::PartitionData {
                partition,
                state_epoch: initial.state_epoch,
                start_offset: initial.start_offset,
                ..Default::default()
            }
        ),
        Request::Read { leader_epoch } => body!(
            read,
            ReadShareGroupStateRequest,
            ReadStateData,
            read::PartitionData { partition, leader_epoch: *leader_epoch, ..Default::default() }
        ),
        Request::Write(data) => body!(
            write,
            WriteShareGroupStateRequest,
            WriteStateData,
            write::PartitionData { partition, ..data.clone() }
        ),
        Request::Delete => body!(
            delete,
            DeleteShareGroupStateRequest,
            DeleteStateData,
            delete::PartitionData { partition, ..Default::default() }
        ),
        Request::ReadSummary => body!(
            read_summary,
            ReadShareGroupStateSummaryRequest,
            ReadStateSummaryData,
            read_summary::PartitionData { partition, leader_epoch: -1, ..Default::default() }
        ),
    }
}

/// The result for the single partition of a response.
fn from_body(body: ResponseBody) -> Option<Response> {
    macro_rules! only {
        ($results:expr) => {
            $results.pop()?.partitions.pop()?
        };
    }
    Some(match body {
        ResponseBody::InitializeShareGroupState(mut response) => {
            Response::Initialize(only!(response.results))
        }
        ResponseBody::ReadShareGroupState(mut response) => Response::Read(only!(response.results)),
        ResponseBody::WriteShareGroupState(mut response) => Response::Write(only!(response.results)),
        ResponseBody::DeleteShareGroupState(mut response) => Response::Delete(only!(response.results)),
        ResponseBody::ReadShareGroupStateSummary(mut response) => {
            Response::ReadSummary(only!(response.results))
        }
        _ => return None,
    })
}
