//! ElectLeaders, versions 0 to 2: has the controller elect preferred leaders or, at the risk of losing records, unclean
//! ones (KIP-460).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::ErrorCode;
use ottla_wire::api::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult,
};

use super::forwarding::{ask, within};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: ElectLeadersRequest,
) -> ElectLeadersResponse {
    if request.topic_partitions.as_ref().is_some_and(Vec::is_empty) {
        // Kafka accepts an empty request whatever its other fields are.
        return ElectLeadersResponse::default();
    }
    let decided = within(request.timeout_ms, ask(broker, context, request.clone())).await;
    decided.unwrap_or_else(|error| refused(&request, context.api_version, error))
}

fn refused(request: &ElectLeadersRequest, version: i16, error: ErrorCode) -> ElectLeadersResponse {
    let partition = |&partition_id: &i32| PartitionResult {
        partition_id,
        error_code: error.number(),
        error_message: None,
        ..PartitionResult::default()
    };
    let topics = request.topic_partitions.iter().flatten().map(|topic| ReplicaElectionResult {
        topic: topic.topic.clone(),
        partition_result: topic.partitions.iter().map(partition).collect(),
        ..ReplicaElectionResult::default()
    });
    ElectLeadersResponse {
        error_code: if version >= 1 { error.number() } else { 0 },
        replica_election_results: topics.collect(),
        ..ElectLeadersResponse::default()
    }
}
