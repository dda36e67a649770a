//! `/metrics`: the node's metrics for Prometheus, which sends its login with each request.

use std::sync::Arc;

use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};

use super::config::HostNode;
use super::error::ApiError;
use super::sessions::Sessions;

/// Serves the metrics to users who may describe the cluster, since they include all topics.
pub(super) async fn serve(
    sessions: &Sessions,
    node: Option<&Arc<dyn HostNode>>,
    head: &Parts,
    token: Option<&str>,
) -> Response {
    match text(sessions, node, head, token).await {
        Ok((media_type, text)) => {
            ([(header::CONTENT_TYPE, media_type), (header::CACHE_CONTROL, "no-store")], text).into_response()
        }
        Err(error) => {
            let status = StatusCode::from_u16(error.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
            let mut response = (status, format!("{error}\n")).into_response();
            if status == StatusCode::UNAUTHORIZED {
                let scheme = HeaderValue::from_static("Basic realm=\"ottla\"");
                response.headers_mut().insert(header::WWW_AUTHENTICATE, scheme);
            }
            response
        }
    }
}

async fn text(
    sessions: &Sessions,
    node: Option<&Arc<dyn HostNode>>,
    head: &Parts,
    token: Option<&str>,
) -> Result<(&'static str, String), ApiError> {
    let none = || {
        ApiError::not_found(
            "this console runs standalone; to get a node's metrics, set ottla.metrics.listener on the node",
        )
    };
    let node = Arc::clone(node.ok_or_else(none)?);
    let access = sessions.visitor(head, token).await?.access;
    if !access.may_describe_cluster().await? {
        return Err(ApiError::new(403, "metrics require Describe permission on the cluster"));
    }
    let accepted = head.headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let accepted = accepted.collect::<Vec<_>>().join(",");
    // With many partitions this takes long, and other requests need this thread.
    let text = tokio::task::spawn_blocking(move || node.metrics(&accepted)).await;
    text.ok().flatten().ok_or_else(|| ApiError::new(503, "the node has stopped"))
}
