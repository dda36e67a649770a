//! What the cluster costs in a cloud, or one of its topics.

use ottla_registry::api::Request;

use super::{Answer, Context, reply};
use crate::Costs;
use crate::server::error::ApiError;
use crate::server::view::survey;

pub(super) async fn show(context: &Context, request: &Request) -> Answer {
    let prices = request
        .parameter("prices")
        .unwrap_or_default()
        .parse()
        .map_err(|cause: String| ApiError::bad_request(cause))?;
    let period = request
        .parameter("last")
        .unwrap_or("day")
        .parse()
        .map_err(|cause: String| ApiError::bad_request(cause))?;
    let (view, topic) = (context.access.view().await?, request.parameter("topic"));
    let costs = Costs::with_view(&survey(&context.access.admin).await?, &view, period).await?;
    match topic.filter(|topic| !costs.topics().any(|known| known == *topic)) {
        Some(topic) => Err(ApiError::not_found(format!("there is no topic {topic}"))),
        None => Ok(reply(&costs.to_json(prices, topic))),
    }
}
