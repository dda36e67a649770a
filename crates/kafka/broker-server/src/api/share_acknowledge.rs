//! ShareAcknowledge, versions 1 to 2: a member of a share group acknowledges records without fetching more.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_share::SessionKey;
use ottla_wire::ErrorCode;
use ottla_wire::api::share_acknowledge::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareAcknowledgeRequest, ShareAcknowledgeResponse,
    ShareAcknowledgeTopicResponse,
};

use super::by_topic::ByTopic;
use super::leaders::{Leaders, TopicRef};
use super::share_acknowledgements::{acknowledge, parse_acknowledgements};
use super::share_fetch::{FINAL_EPOCH, session_of};
use super::share_group_heartbeat;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: ShareAcknowledgeRequest,
) -> ShareAcknowledgeResponse {
    if !share_group_heartbeat::are_served(broker) {
        return refused(ErrorCode::UnsupportedVersion);
    }
    let Some(session) = session_of(request.group_id.as_ref(), request.member_id.as_ref()) else {
        return refused(ErrorCode::InvalidRequest);
    };
    let epoch = request.share_session_epoch;
    if let Err(error) = broker.shares.sessions.lock().acknowledge(&session, epoch) {
        return refused(error);
    }
    let results = acknowledge(broker, context, &session, parse_acknowledgements!(request)).await;
    if epoch == FINAL_EPOCH {
        broker.shares.close_session(&session);
    }
    respond(broker, context, &session, &results)
}

fn respond(
    broker: &Broker,
    context: &RequestContext,
    session: &SessionKey,
    results: &[(ottla_share::TopicIdPartition, ErrorCode)],
) -> ShareAcknowledgeResponse {
    let image = broker.metadata.image();
    let mut leaders = Leaders::new(&image, context.connection.endpoint.listener.as_str());
    let mut topics = ByTopic::new();
    for (place, error) in results {
        let topic_id = place.topic_id;
        let topic = topics.topic(topic_id, || ShareAcknowledgeTopicResponse {
            topic_id,
            ..ShareAcknowledgeTopicResponse::default()
        });
        let mut partition = PartitionData {
            partition_index: place.partition,
            error_code: error.number(),
            error_message: (*error != ErrorCode::None).then(|| error.message().into()),
            ..PartitionData::default()
        };
        if *error == ErrorCode::NotLeaderOrFollower {
            let leader = leaders.of(TopicRef::Id(topic_id), place.partition);
            partition.current_leader =
                LeaderIdAndEpoch { leader_id: leader.id, leader_epoch: leader.epoch, ..Default::default() };
        }
        topic.partitions.push(partition);
    }
    let endpoint = |leader: super::leaders::LeaderEndpoint| NodeEndpoint {
        node_id: leader.id,
        host: leader.host,
        port: leader.port,
        rack: leader.rack,
        ..NodeEndpoint::default()
    };
    let lock_ms = broker.shares.settings(&session.group_id).limits.record_lock_duration_ms;
    ShareAcknowledgeResponse {
        acquisition_lock_timeout_ms: i32::try_from(lock_ms).unwrap_or(i32::MAX),
        responses: topics.into_topics(),
        node_endpoints: leaders.endpoints.into_iter().map(endpoint).collect(),
        ..ShareAcknowledgeResponse::default()
    }
}

fn refused(error: ErrorCode) -> ShareAcknowledgeResponse {
    ShareAcknowledgeResponse { error_code: error.number(), ..ShareAcknowledgeResponse::default() }
}
