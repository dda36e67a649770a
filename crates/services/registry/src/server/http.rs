//! Turns HTTP requests into calls of the REST API, and its replies into responses.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use ottla_http::server::{BodyError, BodyLimits, read_body};
use ottla_service::{Caller, ServiceContext};

use super::forward::{Change, FORWARDED};
use super::store::Store;
use crate::api::{self, Method, Reply, Request, Rights};
use crate::core;
use crate::error::ApiError;

const BODY_LIMITS: BodyLimits = BodyLimits {
    // Schemas are far smaller: by default Kafka takes records of 1 MB.
    bytes_max: 8 << 20,
    refused_bytes_max: 256 << 20,
    timeout: Duration::from_secs(30),
};

/// How long a registry that does not lead reads its topic before it answers that it lacks a schema.
const MISS_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
const MEDIA_TYPES: [&str; 4] =
    [MEDIA_TYPE, "application/vnd.schemaregistry+json", "application/json", "application/octet-stream"];

pub(super) fn routes(store: Arc<Store>, context: ServiceContext) -> Router {
    let routes = Router::new().fallback(handle).with_state(Arc::new((store, context.clone())));
    context.with_logins(routes)
}

async fn handle(
    State(shared): State<Arc<(Arc<Store>, ServiceContext)>>,
    request: axum::extract::Request,
) -> Response {
    let media_type = accepted(request.headers());
    let reply = answer(&shared.0, &shared.1, request).await.unwrap_or_else(Reply::from);
    let status = StatusCode::from_u16(reply.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    (status, [(header::CONTENT_TYPE, media_type)], reply.body).into_response()
}

async fn answer(
    store: &Store,
    context: &ServiceContext,
    request: axum::extract::Request,
) -> Result<Reply, ApiError> {
    let (head, body) = request.into_parts();
    let caller = head
        .extensions
        .get::<Caller>()
        .ok_or_else(|| ApiError::new(401, "the request is not authenticated"))?;
    let rights = Rights { cluster: &context.cluster, caller };
    let method = match head.method.as_str() {
        "GET" | "HEAD" => Method::Get,
        "POST" => Method::Post,
        "PUT" => Method::Put,
        "DELETE" => Method::Delete,
        other => return Err(ApiError::new(405, format!("the method {other} is not supported"))),
    };
    if matches!(method, Method::Get) && head.uri.path() == "/v1/metadata/id" {
        return Ok(api::identity(store.cluster_id().await?.as_deref()));
    }
    if matches!(method, Method::Post | Method::Put) {
        check_media_type(&head.headers)?;
    }
    let body = read_body(body, &BODY_LIMITS).await.map_err(body_error)?;
    let target = head.uri.path_and_query().map_or("/", |target| target.as_str()).to_owned();
    let request = Request::new(method, head.uri.path(), head.uri.query().unwrap_or_default(), body);
    if !api::is_change(&request) {
        return match read(store, &request, rights).await {
            // The leader may have confirmed the schema a moment ago, and a record with its id may have reached a consumer.
            Err(error) if matches!(error.code, 40401..=40403) && !store.is_leader() => {
                store.catch_up(MISS_TIMEOUT).await;
                read(store, &request, rights).await
            }
            answer => answer,
        };
    }
    let is_forwarded = head.headers.contains_key(FORWARDED);
    let method = head.method.as_str();
    Change { context, rights, request: &request, method, target: &target, is_forwarded }.make(store).await
}

async fn read(store: &Store, request: &Request, rights: Rights<'_>) -> Result<Reply, ApiError> {
    let ask = |state: &core::State| api::read(state, request, rights);
    if api::parses(request) { store.work(ask).await? } else { store.read(ask).await? }
}

fn body_error(error: BodyError) -> ApiError {
    match error {
        BodyError::TooLong { bytes } => {
            let limit = BODY_LIMITS.bytes_max;
            let problem = format!(
                "the request has {bytes} bytes or more; the limit for a schema and its attributes is {limit}"
            );
            ApiError::new(42209, problem)
        }
        BodyError::Late(_) => ApiError::new(408, error.to_string()),
        BodyError::BrokenOff(_) => ApiError::bad_request(error.to_string()),
    }
}

fn check_media_type(headers: &HeaderMap) -> Result<(), ApiError> {
    let Some(value) = headers.get(header::CONTENT_TYPE) else { return Ok(()) };
    let text = value.to_str().unwrap_or_default();
    let media_type = text.split(';').next().unwrap_or_default().trim();
    if MEDIA_TYPES.iter().any(|known| known.eq_ignore_ascii_case(media_type)) {
        return Ok(());
    }
    Err(ApiError::new(415, format!("the Content-Type '{text}' is not one of {}", MEDIA_TYPES.join(", "))))
}

/// The media type of the response: the registry's own, unless the client only accepts another one.
fn accepted(headers: &HeaderMap) -> &'static str {
    let accept = headers.get(header::ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default();
    let wants = |media_type: &str| accept.split(',').any(|part| part.trim().starts_with(media_type));
    let others = ["application/json", "application/vnd.schemaregistry+json"];
    match others.into_iter().find(|media_type| wants(media_type)) {
        Some(other) if !wants(MEDIA_TYPE) => other,
        _ => MEDIA_TYPE,
    }
}
