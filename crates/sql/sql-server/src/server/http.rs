//! Routes HTTP requests to the REST API.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use ottla_http::server::{BodyError, BodyLimits, read_body};
use ottla_service::Caller;
use ottla_sql::parser::{Variables, expand};
use serde_json::{Value, json};

use super::accept::negotiate;
use super::engine::Engine;
use super::error::ApiError;
use super::queries::{self, ResponseFormat};
use super::statements::{self, Request};
use super::{erasure, inserts, service};

const BODY_BYTES_MAX: usize = 16 << 20;
const BODY_LIMITS: BodyLimits = BodyLimits {
    bytes_max: BODY_BYTES_MAX,
    refused_bytes_max: BODY_BYTES_MAX,
    timeout: Duration::from_secs(30),
};

/// How long a request waits until the server has read the command topic.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a health check waits for that. The server may have started with this very request.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(1);

const MEDIA_TYPE: &str = "application/vnd.ksql.v1+json";
pub(super) const LINES: &str = "application/vnd.ksqlapi.delimited.v1";
pub(super) const JSON: &str = "application/json";

/// Each request must have a [`Caller`] among its extensions.
pub(super) fn routes(engine: Arc<Engine>) -> Router {
    Router::new().fallback(handle).with_state(engine)
}

async fn handle(State(engine): State<Arc<Engine>>, request: axum::extract::Request) -> Response {
    respond(&engine, request).await.unwrap_or_else(|error| {
        let status = StatusCode::from_u16(error.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        (status, [(header::CONTENT_TYPE, MEDIA_TYPE)], error.to_json().to_string()).into_response()
    })
}

fn reply(value: &Value) -> Response {
    ([(header::CONTENT_TYPE, MEDIA_TYPE)], value.to_string()).into_response()
}

async fn respond(engine: &Arc<Engine>, request: axum::extract::Request) -> Result<Response, ApiError> {
    let (head, body) = request.into_parts();
    let caller = head
        .extensions
        .get::<Caller>()
        .ok_or_else(|| ApiError::new(40100, "the request is not authenticated"))?;
    let rights = &engine.rights(caller);
    let path = ottla_http::percent::decode(head.uri.path().trim_end_matches('/'));
    match (head.method.as_str(), path.as_str()) {
        ("GET", "") => Ok((StatusCode::TEMPORARY_REDIRECT, [(header::LOCATION, "/info")]).into_response()),
        ("GET", "/info") => Ok(reply(&service::info(engine).await)),
        ("GET", "/healthcheck") => {
            let is_healthy = engine.until_ready(HEALTH_TIMEOUT).await;
            let part = json!({ "isHealthy": is_healthy });
            Ok(reply(
                &json!({ "isHealthy": is_healthy, "details": { "metastore": part, "kafka": part }, "serverState": "READY" }),
            ))
        }
        ("GET", "/chc/live") => Ok(reply(&json!({}))),
        ("GET", "/chc/ready") if engine.until_ready(HEALTH_TIMEOUT).await => Ok(reply(&json!({}))),
        ("GET", "/chc/ready") => Err(not_ready()),
        ("GET", "/status") => Ok(reply(&statements::statuses(engine, rights))),
        ("GET", "/clusterStatus") => Ok(reply(&service::cluster_status(engine, rights).await)),
        ("GET", "/v1/metadata") => Ok(reply(&service::metadata(engine).await)),
        ("GET", "/v1/metadata/id") => Ok(reply(&json!({ "id": "" }))),
        ("GET", path) if path.starts_with("/status/") => {
            statements::status(engine, rights, &path["/status/".len()..]).map(|status| reply(&status))
        }
        ("GET", path) if path.starts_with("/is_valid_property/") => {
            service::is_valid_property(&path["/is_valid_property/".len()..]).map(|is_valid| reply(&is_valid))
        }
        ("POST", "/inserts-stream") => {
            wait_until_ready(engine).await?;
            inserts::insert(
                Arc::clone(engine),
                rights.clone(),
                body,
                negotiate(&head.headers, &[LINES, JSON]),
            )
            .await
        }
        ("POST", "/close-query") => {
            service::close_query(engine, rights, &read_json(body).await?).map(|()| reply(&json!({})))
        }
        (
            "POST",
            "/erasures" | "/erasures/topics" | "/erasures/preview" | "/erasures/status" | "/erasures/view",
        ) => {
            let body = read_json(body).await?;
            wait_until_ready(engine).await?;
            let answer = match path.as_str() {
                "/erasures/topics" => erasure::topics(engine, rights, &body).await,
                "/erasures/preview" => Box::pin(erasure::preview(engine, rights, &body)).await,
                "/erasures/status" => Box::pin(erasure::status(engine, rights, &body)).await,
                "/erasures/view" => Box::pin(erasure::respond_for_view(engine, rights, &body)).await,
                _ => erasure::erase(engine, rights, &body).await,
            };
            answer.map(|answer| reply(&answer))
        }
        ("POST", path) if let Some(action) = path.strip_prefix("/views/") => {
            let body = read_json(body).await?;
            wait_until_ready(engine).await?;
            Box::pin(super::views::respond(engine, rights, action, &body)).await.map(|answer| reply(&answer))
        }
        ("POST", "/ksql/terminate") => {
            let body = read_json(body).await?;
            wait_until_ready(engine).await?;
            service::terminate(engine, rights, &body).await.map(|answers| reply(&answers))
        }
        ("POST", "/ksql" | "/query" | "/query-stream") => {
            let request = read_request(body).await?;
            wait_until_ready(engine).await?;
            match (path.as_str(), negotiate(&head.headers, &[LINES, MEDIA_TYPE, JSON])) {
                ("/ksql", _) => statements::run(engine, rights, request)
                    .await
                    .map(|answers| reply(&Value::Array(answers))),
                ("/query", _) | (_, MEDIA_TYPE) => {
                    queries::run(engine, rights, &request, ResponseFormat::Array).await
                }
                (_, JSON) => queries::run(engine, rights, &request, ResponseFormat::List).await,
                _ => queries::run(engine, rights, &request, ResponseFormat::Lines).await,
            }
        }
        (method, path) => Err(ApiError::new(40400, format!("there is no {method} {path}"))),
    }
}

fn not_ready() -> ApiError {
    ApiError::new(50302, "the server has not read the command topic yet; check that Kafka is reachable")
}

/// Waits until the server has read the command topic.
async fn wait_until_ready(engine: &Engine) -> Result<(), ApiError> {
    if engine.until_ready(START_TIMEOUT).await { Ok(()) } else { Err(not_ready()) }
}

async fn read_json(body: Body) -> Result<Value, ApiError> {
    let bytes = read_body(body, &BODY_LIMITS).await.map_err(|error| match error {
        BodyError::TooLong { .. } => {
            ApiError::bad_request(format!("the body is longer than {BODY_BYTES_MAX} bytes"))
        }
        BodyError::Late(_) | BodyError::BrokenOff(_) => ApiError::bad_request(error.to_string()),
    })?;
    serde_json::from_slice(&bytes)
        .map_err(|error| ApiError::bad_request(format!("the request body is not valid JSON: {error}")))
}

async fn read_request(body: Body) -> Result<Request, ApiError> {
    let value = read_json(body).await?;
    // `/query-stream` uses different names for these fields.
    let text = value["ksql"].as_str().or_else(|| value["sql"].as_str());
    let text = text.ok_or_else(|| {
        ApiError::bad_request("the request body has no statement; expected {\"ksql\": \"…\"}")
    })?;
    let properties = value["streamsProperties"].as_object().or_else(|| value["properties"].as_object());
    let property = |(name, value): (&String, &Value)| {
        (name.clone(), value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    };
    let properties: BTreeMap<String, String> = properties.into_iter().flatten().map(property).collect();
    let variables = value["sessionVariables"].as_object().into_iter().flatten();
    let variable = |(name, value): (&String, &Value)| Some((name.to_uppercase(), value.as_str()?.to_owned()));
    let variables: Variables = variables.filter_map(variable).collect();
    let expanded = expand(text, &mut variables.clone());
    let text = expanded.map_err(|error| ApiError::statement(&error, text))?;
    Ok(Request { text, properties, variables, after_command: value["commandSequenceNumber"].as_i64() })
}
