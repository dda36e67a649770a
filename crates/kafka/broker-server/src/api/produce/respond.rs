//! The response to a produce request.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::ErrorCode;
use ottla_wire::api::produce::{LeaderIdAndEpoch, NodeEndpoint, ProduceResponse, TopicProduceResponse};

use super::ACKS_NONE;
use super::append::Appended;
use crate::api::Reply;
use crate::api::by_topic::ByTopic;
use crate::api::entries::Entries;
use crate::api::leaders::{CurrentLeader, LeaderEndpoint, Leaders, TopicRef};

/// From this version on, the response names the current leader of partitions that moved (KIP-951).
const LEADERS_VERSION_MIN: i16 = 10;

const NOT_LEADER: i16 = ErrorCode::NotLeaderOrFollower.number();

/// The response. With `acks=0` there is none, and a failure closes the connection.
pub(super) fn reply(
    broker: &Arc<Broker>,
    context: &RequestContext,
    acks: i16,
    appended: Vec<Appended>,
) -> Reply {
    if acks == ACKS_NONE {
        return reply_without_acks(&appended);
    }
    let is_elsewhere = |appended: &Appended| appended.response.error_code == NOT_LEADER;
    let has_leaders = context.api_version >= LEADERS_VERSION_MIN && appended.iter().any(is_elsewhere);
    let mut response = message(appended);
    if has_leaders {
        add_leaders(&mut response, broker, context);
    }
    Reply::message(response)
}

/// Fills in the leaders of partitions that another node leads.
fn add_leaders(response: &mut ProduceResponse, broker: &Broker, context: &RequestContext) {
    let (image, listener) = (broker.metadata.image(), context.connection.endpoint.listener.as_str());
    let mut leaders = Leaders::new(&image, listener).with_entries(Entries::of(broker, context, &image));
    for topic in &mut response.responses {
        let name = match topic.topic_id.is_zero() {
            true => TopicRef::Name(&topic.name),
            false => TopicRef::Id(topic.topic_id),
        };
        for partition in topic.partition_responses.iter_mut().filter(|one| one.error_code == NOT_LEADER) {
            let CurrentLeader { id: leader_id, epoch: leader_epoch } = leaders.of(name, partition.index);
            partition.current_leader =
                LeaderIdAndEpoch { leader_id, leader_epoch, ..LeaderIdAndEpoch::default() };
        }
    }
    let endpoint = |LeaderEndpoint { id: node_id, host, port, rack }| NodeEndpoint {
        node_id,
        host,
        port,
        rack,
        ..NodeEndpoint::default()
    };
    response.node_endpoints = leaders.endpoints.into_iter().map(endpoint).collect();
}

fn reply_without_acks(appended: &[Appended]) -> Reply {
    let failed = appended.iter().find(|appended| appended.response.error_code != ErrorCode::None.number());
    match failed {
        None => Reply::Nothing,
        Some(failed) => {
            let error = ErrorCode::from_number(failed.response.error_code).map_or("?", ErrorCode::name);
            let index = failed.response.index;
            Reply::Close(format!(
                "produce with acks=0 to partition {index} of {:?} failed with {error}",
                failed.topic
            ))
        }
    }
}

/// The partitions' responses by topic, in the order of the request.
pub(super) fn message(mut appended: Vec<Appended>) -> ProduceResponse {
    let mut responses = ByTopic::new();
    for same in appended.chunk_by_mut(|one, next| one.topic_id == next.topic_id && one.topic == next.topic) {
        let Appended { topic, topic_id, .. } = &same[0];
        let new = || TopicProduceResponse {
            name: topic.clone(),
            topic_id: *topic_id,
            ..TopicProduceResponse::default()
        };
        let of_topic = responses.topic((*topic_id, topic.clone()), new);
        of_topic
            .partition_responses
            .extend(same.iter_mut().map(|appended| std::mem::take(&mut appended.response)));
    }
    ProduceResponse { responses: responses.into_topics(), ..ProduceResponse::default() }
}
