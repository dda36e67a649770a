//! Creates pipelines.

use ottla_registry::api::Request;
use serde_json::{Value, json};

use super::connectors::worker;
use super::rights::{Purpose, need_worker};
use super::{Answer, Context, reply, text};
use crate::NewPipeline;
use crate::server::error::ApiError;

/// `{"name": "shop", "from": "postgres://…", "to": "clickhouse://…", "tables": "orders", "format": "avro"}`. With `"isTrial": true`, it
/// only checks both databases.
pub(super) async fn create(context: &Context, request: &Request) -> Answer {
    let worker = worker(context)?;
    need_worker(context, Purpose::Change, "creating a pipeline").await?;

    let body = request.object()?;
    let optional = |key: &str| body.get(key).and_then(Value::as_str).map(str::to_owned);
    let pipeline = NewPipeline {
        name: text(&body, "name")?.to_owned(),
        from: text(&body, "from")?.to_owned(),
        to: text(&body, "to")?.to_owned(),
        tables: optional("tables").unwrap_or_default(),
        format: optional("format"),
        is_trial: body.get("isTrial") == Some(&Value::Bool(true)),
        admin: context.access.admin.clone(),
        producer: context.access.producer()?,
        worker,
    };

    let _place = context.reader()?;
    let report = (context.services.create_pipeline)(pipeline).await.map_err(ApiError::bad_request)?;
    Ok(reply(&json!({"report": report})))
}
