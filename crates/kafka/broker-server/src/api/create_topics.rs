//! CreateTopics, versions 2 to 7: has the controller create topics.
//!
//! On the active controller's node, the response waits until the node leads its partitions of the new topics. Other brokers may learn
//! of them a moment later, as in Kafka.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::create_topics::{CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse};

use super::forwarding::{ask, within};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: CreateTopicsRequest,
) -> CreateTopicsResponse {
    let decided = ask(broker, context, request.clone());
    within(request.timeout_ms, decided).await.unwrap_or_else(|error| {
        let topics = request.topics.iter().map(|topic| CreatableTopicResult {
            name: topic.name.clone(),
            error_code: error.number(),
            error_message: None,
            ..CreatableTopicResult::default()
        });
        CreateTopicsResponse { topics: topics.collect(), ..CreateTopicsResponse::default() }
    })
}
