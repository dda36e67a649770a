//! DeleteTopics, versions 1 to 6: has the controller delete topics, by name or id.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::ErrorCode;
use ottla_wire::api::delete_topics::{DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse};

use super::forwarding::{ask, within};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: DeleteTopicsRequest,
) -> DeleteTopicsResponse {
    let decided = ask(broker, context, request.clone());
    within(request.timeout_ms, decided).await.unwrap_or_else(|error| DeleteTopicsResponse {
        responses: refused(&request, error),
        ..DeleteTopicsResponse::default()
    })
}

fn refused(request: &DeleteTopicsRequest, error: ErrorCode) -> Vec<DeletableTopicResult> {
    let result = || DeletableTopicResult { error_code: error.number(), ..DeletableTopicResult::default() };
    let named =
        request.topic_names.iter().map(|name| DeletableTopicResult { name: Some(name.clone()), ..result() });
    let others = request.topics.iter().map(|topic| DeletableTopicResult {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        ..result()
    });
    named.chain(others).collect()
}
