//! CreatePartitions, versions 0 to 3: has the controller add partitions to topics (KIP-195).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopicResult,
};

use super::forwarding::{ask, within};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    let decided = ask(broker, context, request.clone());
    within(request.timeout_ms, decided).await.unwrap_or_else(|error| {
        let results = request.topics.iter().map(|topic| CreatePartitionsTopicResult {
            name: topic.name.clone(),
            error_code: error.number(),
            ..CreatePartitionsTopicResult::default()
        });
        CreatePartitionsResponse { results: results.collect(), ..CreatePartitionsResponse::default() }
    })
}
