//! Turns HTTP requests into calls of the REST API, and its replies into responses.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use ottla_http::server::{BodyError, BodyLimits, read_body};

use super::forward::{Change, FORWARDED};
use super::store::Store;
use crate::api::{self, Method, Reply, Request};
use crate::core;
use crate::error::ApiError;

const BODY_LIMITS: BodyLimits = BodyLimits {
    // Schemas are far smaller: by default Kafka takes records of 1 MB.
    bytes_max: 8 << 20,
    refused_bytes_max: 256 << 20,
    timeout: Duration::from_secs(30),
};

pub(super) const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
const MEDIA_TYPES: [&str; 4] =
    [MEDIA_TYPE, "application/vnd.schemaregistry+json", "application/json", "application/octet-stream"];

pub(super) fn routes(store: Arc<Store>) -> Router {
    Router::new().fallback(handle).with_state(store)
}

async fn handle(State(store): State<Arc<Store>>, request: axum::extract::Request) -> Response {
    let media_type = accepted(request.headers());
    let reply = answer(&store, request).await.unwrap_or_else(Reply::from);
    let status = StatusCode::from_u16(reply.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    (status, [(header::CONTENT_TYPE, media_type)], reply.body).into_response()
}

async fn answer(store: &Store, request: axum::extract::Request) -> Result<Reply, ApiError> {
    let (head, body) = request.into_parts();
    let method = match head.method.as_str() {
        "GET" | "HEAD" => Method::Get,
        "POST" => Method::Post,
        "PUT" => Method::Put,
        "DELETE" => Method::Delete,
        other => return Err(ApiError::new(405, format!("the method {other} is not supported"))),
    };
    if matches!(method, Method::Post | Method::Put) {
        check_media_type(&head.headers)?;
    }
    let body = read_body(body, &BODY_LIMITS).await.map_err(body_error)?;
    let target = head.uri.path_and_query().map_or("/", |target| target.as_str()).to_owned();
    let request = Request::new(method, head.uri.path(), head.uri.query().unwrap_or_default(), body);
    if !api::is_change(&request) {
        let ask = |state: &core::State| api::read(state, &request);
        return if api::parses(&request) { store.work(ask).await? } else { store.read(ask).await? };
    }
    let is_forwarded = head.headers.contains_key(FORWARDED);
    let change = Change { request: &request, method: head.method.as_str(), target: &target, is_forwarded };
    change.make(store).await
}

fn body_error(error: BodyError) -> ApiError {
    match error {
        BodyError::TooLong { bytes } => {
            let limit = BODY_LIMITS.bytes_max;
            let problem = format!(
                "the request has {bytes} bytes or more; a schema and its attributes may have {limit}"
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
    Err(ApiError::new(415, format!("the Content-Type '{text}' is none of {}", MEDIA_TYPES.join(", "))))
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
