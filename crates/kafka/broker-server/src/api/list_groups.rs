//! ListGroups, versions 0 to 5: lists the groups that this node coordinates.

use std::sync::Arc;

use futures_util::future::join_all;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_group::{GroupFilter, Response};
use ottla_wire::ErrorCode;
use ottla_wire::api::list_groups::{ListGroupsRequest, ListGroupsResponse};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    _context: &RequestContext,
    request: ListGroupsRequest,
) -> ListGroupsResponse {
    let filter = Arc::new(GroupFilter::new(&request));
    let listing = broker.groups.coordinated().into_iter().map(|partition| {
        let filter = Arc::clone(&filter);
        broker
            .groups
            .call_partition(partition, move |groups, _, token| groups.handle_list_groups(&filter, token))
    });
    let mut response = ListGroupsResponse::default();
    for listed in join_all(listing).await {
        match listed {
            Ok(Response::ListGroups(listed)) if listed.error_code == 0 => {
                response.groups.extend(listed.groups)
            }
            // The partition has moved to another coordinator meanwhile, which lists its groups.
            Err(ErrorCode::NotCoordinator) => {}
            Ok(Response::ListGroups(listed)) => return failed(listed.error_code.into()),
            Ok(_) => return failed(ErrorCode::UnknownServerError),
            Err(error) => return failed(error),
        }
    }
    response
}

fn failed(error: ErrorCode) -> ListGroupsResponse {
    ListGroupsResponse { error_code: error.number(), ..ListGroupsResponse::default() }
}
