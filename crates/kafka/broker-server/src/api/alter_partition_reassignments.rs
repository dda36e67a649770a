//! AlterPartitionReassignments, versions 0 and 1: has the controller move replicas to other brokers (KIP-455).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::ErrorCode;
use ottla_wire::api::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignablePartition,
    ReassignablePartitionResponse, ReassignableTopicResponse,
};

use super::forwarding::{ask, within};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    if request.topics.is_empty() {
        // Kafka accepts an empty request whatever its other fields are.
        return AlterPartitionReassignmentsResponse::default();
    }
    let decided = ask(broker, context, request.clone());
    within(request.timeout_ms, decided).await.unwrap_or_else(|error| refused(&request, error))
}

fn refused(
    request: &AlterPartitionReassignmentsRequest,
    error: ErrorCode,
) -> AlterPartitionReassignmentsResponse {
    let error_code = error.number();
    let partition = |partition: &ReassignablePartition| ReassignablePartitionResponse {
        partition_index: partition.partition_index,
        error_code,
        error_message: None,
        ..ReassignablePartitionResponse::default()
    };
    let responses = request.topics.iter().map(|topic| ReassignableTopicResponse {
        name: topic.name.clone(),
        partitions: topic.partitions.iter().map(partition).collect(),
        ..ReassignableTopicResponse::default()
    });
    AlterPartitionReassignmentsResponse {
        error_code,
        error_message: None,
        responses: responses.collect(),
        ..AlterPartitionReassignmentsResponse::default()
    }
}
