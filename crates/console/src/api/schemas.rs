//! The parts of the schema registry that the page needs.

use ottla_client::schema_registry::SchemaRegistry;
use ottla_connect::rest::escape;
use ottla_registry::api::{Method, Request};
use ottla_schema::Schema;
use serde_json::{Value, json};

use super::rights::{Purpose, allowed, need_subject};
use super::{Answer, Context, reply, text};
use crate::server::error::ApiError;

pub(super) async fn answer(context: &Context, path: &[&str], request: &Request) -> Answer {
    let schemas = context.access.ports.schemas().await?;
    let registry = schemas.registry();
    if let [subject, ..] = path {
        let purpose = if request.method == Method::Get { Purpose::Look } else { Purpose::Change };
        need_subject(context, purpose, subject).await?;
    }
    let answer = match (request.method, path) {
        (Method::Get, []) => list(context, registry).await?,
        (Method::Get, [subject]) => show(registry, subject).await?,
        (Method::Get, [subject, version]) => {
            let target = format!("/subjects/{}/versions/{}", escape(subject), escape(version));
            registry.request("GET", &target, None).await?
        }
        (Method::Post, [subject]) => register(registry, subject, request).await?,
        (Method::Delete, [subject]) => {
            registry.request("DELETE", &format!("/subjects/{}", escape(subject)), None).await?
        }
        _ => return Err(ApiError::not_found("schemas can be listed, shown, registered and deleted")),
    };
    Ok(reply(&answer))
}

/// The latest schema of a subject with its id, if the user may read it.
pub(super) async fn latest_schema(context: &Context, subject: &str) -> Result<(i32, Schema), ApiError> {
    let schemas = context.access.ports.schemas().await?;
    need_subject(context, Purpose::Look, subject).await?;
    let latest = schemas.registry().version(subject, "latest").await?;
    let schema = schemas.read(&latest.schema).await;
    let schema =
        schema.map_err(|error| ApiError::bad_request(format!("the schema of {subject}: {error}")))?;
    Ok((latest.id, schema))
}

/// Lists the subjects that the user may read.
async fn list(context: &Context, registry: &SchemaRegistry) -> Result<Value, ApiError> {
    let subjects = registry.request("GET", "/subjects", None).await?;
    let subjects = subjects.as_array().into_iter().flatten().filter_map(Value::as_str);
    let subjects: Vec<String> = subjects.map(str::to_owned).collect();
    let subjects = allowed(context, Purpose::Look, &subjects).await?;
    let config = registry.request("GET", "/config", None).await?;
    Ok(json!({"subjects": subjects, "compatibility": config["compatibilityLevel"]}))
}

async fn show(registry: &SchemaRegistry, subject: &str) -> Result<Value, ApiError> {
    let name = escape(subject);
    let versions = registry.request("GET", &format!("/subjects/{name}/versions"), None).await?;
    let config = registry.request("GET", &format!("/config/{name}?defaultToGlobal=true"), None).await?;
    Ok(json!({"subject": subject, "versions": versions, "compatibility": config["compatibilityLevel"]}))
}

/// `{"type": "AVRO", "schema": "…", "isTrial": true}`. With `isTrial`, it only checks whether the schema is compatible.
async fn register(registry: &SchemaRegistry, subject: &str, request: &Request) -> Result<Value, ApiError> {
    let body = request.object()?;
    let schema = json!({"schemaType": text(&body, "type")?, "schema": text(&body, "schema")?});
    let name = escape(subject);
    if body.get("isTrial").and_then(Value::as_bool) != Some(true) {
        return Ok(registry.request("POST", &format!("/subjects/{name}/versions"), Some(&schema)).await?);
    }
    let target = format!("/compatibility/subjects/{name}/versions?verbose=true");
    Ok(registry.request("POST", &target, Some(&schema)).await?)
}
