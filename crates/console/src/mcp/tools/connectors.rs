//! Lists connectors with their failures, and restarts them.

use serde_json::{Value, json};

use super::{Answer, ApiError, CONFIRMATION, Call, Kind, MATCH, Parameter, Role, Run, Tool, pick, rows};
use crate::mcp::Visit;

pub(super) const LIST: Tool = Tool {
    name: "list_connectors",
    about: "Lists Kafka Connect connectors with their state, tasks, warnings and dead-letter records. Failed connectors come first, with \
        the cause and a remedy.",
    parameters: &[
        Parameter::optional(
            "name",
            Kind::Text,
            "Return only this connector, with its settings. Secrets are hidden.",
        ),
        MATCH,
    ],
    run: Run::Read(|call| Box::pin(list(call))),
};

pub(super) const RESTART: Tool = Tool {
    name: "restart_connector",
    about: "Restarts a failed connector or its failed tasks. The first call only reports what would be restarted.",
    parameters: &[Parameter::required("name", Kind::Text, "The name of the connector."), CONFIRMATION],
    run: Run::Change {
        role: Role::Operate,
        plan: |call| Box::pin(plan(call)),
        act: |call, _| Box::pin(restart(call)),
    },
};

async fn all(visit: &Visit) -> Result<Vec<Value>, ApiError> {
    let known = visit.get(&["connectors"], &[]).await?;
    match known["missingWorker"].as_str() {
        Some(host) => Err(ApiError::new(503, format!("no Connect worker responds at {host}"))),
        None => Ok(rows(&known["connectors"]).to_vec()),
    }
}

async fn one(visit: &Visit, name: &str) -> Result<Value, ApiError> {
    let found = all(visit).await?.into_iter().find(|connector| connector["name"] == name);
    found.ok_or_else(|| ApiError::not_found(format!("there is no connector {name} that the user may see")))
}

async fn list(Call { visit, arguments, .. }: Call<'_>) -> Result<Answer, ApiError> {
    if let Some(name) = arguments.text("name") {
        let known = one(visit, name).await?;
        let mut shown = summary(&known);
        let settings = known["settings"].as_object().into_iter().flatten();
        shown["settings"] = settings.map(|(key, value)| json!({"key": key, "value": value})).collect();
        return Ok(Answer::new(shown));
    }
    let mut known = all(visit).await?;
    known.retain(|connector| arguments.matches(&connector["name"]));
    known.sort_by_key(|connector| rows(&connector["failures"]).is_empty());
    let connectors: Value = known.iter().map(summary).collect();
    Ok(Answer::new(json!({"connectors": connectors}))
        .with_remedy("use a more specific match argument, or specify name"))
}

/// Causes and warnings may quote records, so they are under `value`.
fn summary(known: &Value) -> Value {
    let mut shown = pick(known, &["name", "class", "type", "state", "tasks"]);
    let failure = |failure: &Value| {
        let mut shown = pick(failure, &["task", "isRetrying", "remedy"]);
        shown["cause"] = json!({"value": failure["cause"]});
        shown
    };
    if !rows(&known["failures"]).is_empty() {
        shown["failures"] = rows(&known["failures"]).iter().map(failure).collect();
    }
    if !rows(&known["warnings"]).is_empty() {
        shown["warnings"] = rows(&known["warnings"]).iter().map(|text| json!({"value": text})).collect();
    }
    if let Some(letters) = known.get("deadLetters") {
        shown["deadLetters"] = json!({"topic": letters["topic"], "count": letters["count"], "cause": {"value": letters["cause"]}});
    }
    shown
}

async fn plan(Call { visit, arguments, .. }: Call<'_>) -> Result<Value, ApiError> {
    let name = arguments.name("name");
    let known = one(visit, name).await?;
    if !rows(&known["tasks"]).iter().chain([&known]).any(|part| part["state"] == "FAILED") {
        return Err(ApiError::new(
            409,
            format!("no part of {name} has failed, so a restart would do nothing"),
        ));
    }
    let mut plan = summary(&known);
    plan["change"] =
        "Restarts the connector and tasks whose state is FAILED. They resume from their committed offsets."
            .into();
    Ok(plan)
}

async fn restart(Call { visit, arguments, .. }: Call<'_>) -> Result<Value, ApiError> {
    let name = arguments.name("name");
    visit.post(&["connectors", name, "restart"], &json!({})).await?;
    Ok(json!({"name": name, "notes": ["The restart has begun. list_connectors shows whether it succeeded."]}))
}
