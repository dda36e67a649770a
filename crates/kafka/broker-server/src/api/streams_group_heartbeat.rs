//! StreamsGroupHeartbeat, versions 0 and 1: a member of a Kafka Streams application joins, stays or leaves, and gets its
//! tasks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_broker::Broker;
use ottla_broker::partitions::INTERNAL_TOPICS;
use ottla_broker::request::RequestContext;
use ottla_controller::features::STREAMS_VERSION;
use ottla_controller::topic_name_fault;
use ottla_group::Response;
use ottla_security::AclOperation;
use ottla_wire::api::create_topics::CreatableTopic;
use ottla_wire::api::streams_group_heartbeat::{
    Status, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
};
use ottla_wire::{ErrorCode, KafkaString};

/// The status code for missing internal topics.
const MISSING_INTERNAL_TOPICS: i8 = 3;
/// Maximum number of failures in a response.
const FAILURES_MAX: usize = 3;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: StreamsGroupHeartbeatRequest,
) -> StreamsGroupHeartbeatResponse {
    if !are_served(broker) {
        return failed(ErrorCode::UnsupportedVersion, None);
    }
    if let Some(fault) = name_fault(&request) {
        return failed(ErrorCode::StreamsInvalidTopology, Some(fault));
    }
    let group = request.group_id.clone();
    let (client_id, client_host) = (context.client_id.clone().unwrap_or_default(), context.client_host());
    let api_version = context.api_version;
    let heartbeat = broker.groups.call(&group, move |groups, now, token| {
        let context =
            ottla_group::RequestContext { api_version, client_id: &client_id, client_host: &client_host };
        groups.handle_streams_group_heartbeat(now, context, &request, token)
    });
    match heartbeat.await {
        Ok(Response::StreamsGroupHeartbeat { mut response, missing_topics }) => {
            if !missing_topics.is_empty() {
                create(broker, context, missing_topics, &mut response);
            }
            response
        }
        Ok(_) => failed(ErrorCode::UnknownServerError, None),
        Err(error) => failed(error, None),
    }
}

/// Whether streams groups are enabled, by the feature `streams.version` and the configuration.
pub(super) fn are_served(broker: &Broker) -> bool {
    let protocols = &broker.config.keys.group_coordinator.group_coordinator_rebalance_protocols;
    broker.metadata.peek().features().level(STREAMS_VERSION) > 0
        && protocols.iter().any(|protocol| protocol == "streams")
}

/// All topics of the application's topology.
pub(super) fn topics(request: &StreamsGroupHeartbeatRequest) -> BTreeSet<&KafkaString> {
    let subtopologies = request.topology.iter().flat_map(|topology| &topology.subtopologies);
    let of_subtopology = subtopologies.flat_map(|part| {
        let internal = part.repartition_source_topics.iter().chain(&part.state_changelog_topics);
        let named = part.source_topics.iter().chain(&part.repartition_sink_topics);
        named.chain(internal.map(|topic| &topic.name))
    });
    of_subtopology.collect()
}

/// The error for invalid topic names, if there are any.
pub(super) fn name_fault(request: &StreamsGroupHeartbeatRequest) -> Option<String> {
    let topics = topics(request);
    let listed = |is_wrong: fn(&str) -> bool| {
        let wrong: Vec<&str> =
            topics.iter().map(|topic| topic.as_str()).filter(|topic| is_wrong(topic)).collect();
        (!wrong.is_empty()).then(|| wrong.join(","))
    };
    let internal = listed(|topic| INTERNAL_TOPICS.contains(&topic)).map(|topics| {
        format!("Use of Kafka internal topics {topics} in a Kafka Streams topology is prohibited.")
    });
    internal.or_else(|| {
        listed(|topic| topic_name_fault(topic).is_some())
            .map(|topics| format!("Topic names {topics} are not valid topic names."))
    })
}

/// Creates missing internal topics, if the client may. Adds failures to the response.
fn create(
    broker: &Broker,
    context: &RequestContext,
    topics: Vec<CreatableTopic>,
    response: &mut StreamsGroupHeartbeatResponse,
) {
    let access = context.access(broker);
    let may_create = |topic: &CreatableTopic| {
        access.as_ref().is_none_or(|access| {
            access.cluster(AclOperation::Create) || access.topic(AclOperation::Create, &topic.name)
        })
    };
    let refused: Vec<&str> =
        topics.iter().filter(|topic| !may_create(topic)).map(|topic| topic.name.as_str()).collect();
    let detail = if refused.is_empty() {
        let reported_for =
            Duration::from_millis(2 * u64::from(response.heartbeat_interval_ms.unsigned_abs()));
        let failures =
            broker.groups.internal_topics.create(&broker.clock, &broker.controller, topics, reported_for);
        if failures.is_empty() {
            return;
        }
        let reasons: Vec<String> =
            failures.iter().take(FAILURES_MAX).map(|(topic, reason)| format!("{topic} ({reason})")).collect();
        let more = match failures.len().saturating_sub(FAILURES_MAX) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        format!("Creation failed: {}{more}.", reasons.join(", "))
    } else {
        format!("Unauthorized to CREATE on topics {}.", refused.join(", "))
    };
    let status = response.status.get_or_insert_default();
    match status.iter_mut().find(|status| status.status_code == MISSING_INTERNAL_TOPICS) {
        Some(status) => status.status_detail = format!("{}; {detail}", status.status_detail).into(),
        None => status.push(Status {
            status_code: MISSING_INTERNAL_TOPICS,
            status_detail: detail.into(),
            ..Status::default()
        }),
    }
}

fn failed(error: ErrorCode, message: Option<String>) -> StreamsGroupHeartbeatResponse {
    StreamsGroupHeartbeatResponse {
        error_code: error.number(),
        error_message: message.map(KafkaString::from),
        ..StreamsGroupHeartbeatResponse::default()
    }
}
