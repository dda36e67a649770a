//! AlterUserScramCredentials, version 0: sets or removes SCRAM credentials of users (KIP-554).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, AlterUserScramCredentialsResult,
};

use super::forwarding::{UNAVAILABLE, ask};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let deleted = request.deletions.iter().map(|deletion| &deletion.name);
    let users = deleted.chain(request.upsertions.iter().map(|upsertion| &upsertion.name));
    let unavailable_results = users.map(|user| AlterUserScramCredentialsResult {
        user: user.clone(),
        error_code: UNAVAILABLE.number(),
        ..AlterUserScramCredentialsResult::default()
    });
    let unavailable = AlterUserScramCredentialsResponse {
        results: unavailable_results.collect(),
        ..AlterUserScramCredentialsResponse::default()
    };
    ask(broker, context, request).await.unwrap_or(unavailable)
}
