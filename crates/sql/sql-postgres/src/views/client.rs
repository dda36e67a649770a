//! Asks the server of streaming SQL about views, with the rights of the session's user.

use std::time::Duration;

use ottla_service::ServiceClient;
use ottla_sql_state::views::{Answer, Definition, ModelSignature, ModelUse, Scan, Shape};
use serde_json::{Value, json};

use super::index_statement::IndexStatement;
use super::statement::CreateView;
use crate::error::{QueryError, Result, code};
use crate::notices::Notices;
use crate::topics::Cluster;

/// For requests that wait for no view.
const TIMEOUT: Duration = Duration::from_secs(45);

/// For a request without which the query can still run.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// The name and the columns of each index.
pub(crate) type Indexes = Vec<(String, Vec<String>)>;

/// A view as its readers need it.
#[derive(Debug)]
pub(crate) struct ViewDescription {
    pub(crate) name: String,
    pub(crate) shape: Shape,
    pub(crate) tasks: i32,
    /// The id of the query that has this shape. Servers of earlier releases do not tell it.
    pub(crate) build: Option<String>,
    /// Whether another build will take over once it has caught up.
    pub(crate) is_being_replaced: bool,
    pub(crate) indexes: Indexes,
    /// Whether its rows have no key and never change. The stores do not have such rows.
    pub(crate) only_appends: bool,
    /// `None` if the user may not see what the view reads.
    pub(crate) definition: Option<Definition>,
    /// Why its rows may differ from those of its query.
    pub(crate) warnings: Vec<String>,
}

/// A view in the catalogs.
#[derive(Debug, Clone)]
pub(crate) struct ListedView(pub(crate) Value);

impl ListedView {
    pub(crate) fn indexes(&self) -> Indexes {
        indexes_of(&self.0)
    }

    /// A member as text; empty for null.
    pub(crate) fn text(&self, member: &str) -> String {
        match &self.0[member] {
            Value::String(text) => text.clone(),
            Value::Null => String::new(),
            other => other.to_string(),
        }
    }
}

fn indexes_of(view: &Value) -> Indexes {
    serde_json::from_value(view["indexes"].clone()).unwrap_or_default()
}

#[derive(Clone, Copy)]
pub(crate) struct ViewClient<'a>(pub(crate) &'a Cluster);

pub(super) fn texts(list: &Value) -> Vec<String> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect()
}

pub(super) async fn post(
    server: Option<&ServiceClient>,
    action: &str,
    body: Value,
    limit: Duration,
) -> Result<Value> {
    let failed = |cause: &dyn std::fmt::Display| {
        QueryError::new(
            code::CONNECTION,
            format!("the SQL server, which manages the views, is unavailable: {cause}"),
        )
    };
    let server = server.ok_or_else(|| failed(&"ottla.sql.listener is not set on this node"))?;
    let asked = async {
        let target = format!("/views/{action}");
        let response = match action {
            "list" | "describe" | "rows" | "scan" | "table" => {
                server.post_pooled(&target, &body.to_string()).await?
            }
            _ => server.post(&target, &body.to_string()).await?.text().await?.into_bytes(),
        };
        Ok::<_, std::io::Error>(serde_json::from_slice::<Value>(&response)?)
    };
    let answer = tokio::time::timeout(limit, Box::pin(asked)).await.map_err(|error| failed(&error))?;
    let answer = answer.map_err(|error| failed(&error))?;
    let code = match answer["error_code"].as_u64() {
        None => return Ok(answer),
        Some(40_400) => code::UNSUPPORTED,
        Some(40_401) => code::NO_TABLE,
        Some(40_402) => code::NO_SETTING,
        Some(40_403) => code::NO_COLUMN,
        Some(41_300) => code::LIMIT,
        Some(40_900) => code::DUPLICATE_TABLE,
        Some(40_901) => code::DEPENDENTS,
        Some(40_902) => code::OTHER_DEFINITION,
        Some(40_100..40_400) => code::DENIED,
        Some(40_000..50_000) => code::INVALID,
        Some(_) => code::CONNECTION,
    };
    Err(QueryError::new(code, answer["message"].as_str().unwrap_or_default()))
}

impl ViewClient<'_> {
    async fn post(self, action: &str, body: Value, limit: Duration) -> Result<Value> {
        post(self.0.source.sql.as_ref(), action, body, limit).await
    }

    /// The materialized views, and the relations. The state of each view takes further requests.
    pub(crate) async fn list(self, has_states: bool) -> Result<[Vec<ListedView>; 2]> {
        match self.post("list", json!({ "states": has_states }), TIMEOUT).await {
            // A server of an earlier release, or ksqlDB itself.
            Err(error) if error.code == code::UNSUPPORTED => Ok(Default::default()),
            answer => answer.map(|answer| {
                ["views", "relations"].map(|kind| {
                    answer[kind].as_array().into_iter().flatten().cloned().map(ListedView).collect()
                })
            }),
        }
    }

    /// With `refreshes`, the server first runs the statements that other servers have stored.
    pub(crate) async fn describe(self, name: &str, refreshes: bool) -> Result<ViewDescription> {
        let answer = self.post("describe", json!({ "name": name, "refresh": refreshes }), TIMEOUT).await?;
        let shape = Shape::from_json(&answer["shape"]);
        Ok(ViewDescription {
            name: name.to_owned(),
            shape: shape
                .ok_or_else(|| QueryError::new(code::INTERNAL, format!("the view {name} has no columns")))?,
            tasks: answer["tasks"].as_i64().unwrap_or(1) as i32,
            build: answer["build"].as_str().map(str::to_owned),
            is_being_replaced: answer["isBeingReplaced"] == true,
            indexes: indexes_of(&answer),
            only_appends: answer["onlyAppends"] == true,
            definition: Definition::from_json(&answer["definition"]),
            warnings: texts(&answer["warnings"]),
        })
    }

    pub(crate) async fn create(
        self,
        view: &CreateView,
        definition: &Definition,
        notices: &Notices,
    ) -> Result<()> {
        let body = json!({
            "definition": definition.to_json(), "partitions": view.partitions, "replace": view.replaces, "ifNotExists": view.if_not_exists,
            "retentionMs": view.retention_ms, "discardHistory": view.discards_history,
        });
        let answer = self.post("create", body, 3 * TIMEOUT).await?;
        texts(&answer["warnings"]).into_iter().for_each(|warning| notices.add(warning));
        if view.is_in_background || answer["created"] == false {
            Ok(())
        } else {
            self.wait(&view.name, answer["replaced"].as_str(), notices).await
        }
    }

    /// Why the view cannot be replaced by this definition without a loss of rows. `None` also if the server cannot tell.
    pub(crate) async fn refusal_of(self, definition: &Definition) -> Option<String> {
        let answer = self
            .post("checkReplacement", json!({ "definition": definition.to_json() }), TIMEOUT)
            .await
            .ok()?;
        answer["refusal"].as_str().map(str::to_owned)
    }

    pub(crate) async fn model(self, usage: &ModelUse) -> Result<ModelSignature> {
        let answer =
            self.post("callModel", json!({ "use": usage.to_json(), "refresh": true }), TIMEOUT).await?;
        ModelSignature::from_json(&answer).ok_or_else(|| QueryError::unsupported("this kind of model"))
    }

    pub(crate) async fn call_model(self, usage: &ModelUse, inputs: &[String]) -> Result<Vec<Answer>> {
        let mut answer =
            self.post("callModel", json!({ "use": usage.to_json(), "inputs": inputs }), 3 * TIMEOUT).await?;
        serde_json::from_value(answer["answers"].take())
            .map_err(|error| QueryError::new(code::INTERNAL, error.to_string()))
    }

    pub(super) async fn models(self) -> Result<Vec<ListedView>> {
        let answer = self.post("models", json!({}), TIMEOUT).await?;
        Ok(answer["models"].as_array().into_iter().flatten().cloned().map(ListedView).collect())
    }

    /// Runs a statement whose answer has only warnings.
    pub(crate) async fn change(self, action: &str, body: Value, notices: &Notices) -> Result<()> {
        // The download of a model may take long.
        let limit = if action == "changeModel" { Duration::from_hours(1) } else { 3 * TIMEOUT };
        let answer = self.post(action, body, limit).await?;
        texts(&answer["warnings"]).into_iter().for_each(|warning| notices.add(warning));
        Ok(())
    }

    /// Returns whether a connector is going to write all rows of this topic's table again.
    pub(crate) async fn request_snapshot(self, topic: &str) -> bool {
        self.post("snapshot", json!({ "topic": topic }), TIMEOUT)
            .await
            .is_ok_and(|answer| answer["requested"] == true)
    }

    /// Whether a connector reports that the records of this topic no longer follow their table.
    pub(crate) async fn is_diverged(self, topic: &str) -> bool {
        self.post("table", json!({ "topic": topic }), STATUS_TIMEOUT)
            .await
            .is_ok_and(|answer| answer["diverged"] == true)
    }

    /// Waits until the view has all records that its sources have now. It fails if the build `replaced` is still current then.
    pub(crate) async fn wait(self, name: &str, replaced: Option<&str>, notices: &Notices) -> Result<()> {
        let answer = self
            .post("wait", json!({ "name": name, "replaced": replaced }), Duration::from_secs(u32::MAX.into()))
            .await?;
        texts(&answer["warnings"]).into_iter().for_each(|warning| notices.add(warning));
        Ok(())
    }

    /// The rows that the tasks have for these keys, each with its task.
    pub(super) async fn rows(self, view: &ViewDescription, keys: &[(i32, String)]) -> Result<Vec<String>> {
        let body = json!({ "name": view.name, "plannedFor": view.build, "keys": keys });
        Ok(texts(&self.post("rows", body, TIMEOUT).await?["rows"]))
    }

    /// `None` if the index is not built, or the rows are too large.
    pub(super) async fn scan(self, view: &ViewDescription, scan: &Scan) -> Result<Option<Vec<String>>> {
        let body = json!({ "name": view.name, "plannedFor": view.build, "scan": scan.to_json() });
        match self.post("scan", body, TIMEOUT).await {
            Err(error) if error.code == code::LIMIT => Ok(None),
            answer => Ok(serde_json::from_value(answer?["rows"].take()).ok()),
        }
    }

    pub(super) async fn change_index(self, statement: &IndexStatement, notices: &Notices) -> Result<()> {
        let (action, body) = match statement {
            IndexStatement::Create(index) => (
                "createIndex",
                json!({
                    "name": index.view, "index": index.name, "columns": index.columns, "unique": index.is_unique,
                    "ifNotExists": index.if_not_exists, "concurrently": index.is_in_background,
                }),
            ),
            IndexStatement::Drop { names, view, if_exists } => {
                ("dropIndex", json!({ "name": view, "indexes": names, "ifExists": if_exists }))
            }
        };
        let answer = self.post(action, body, Duration::from_secs(u32::MAX.into())).await?;
        texts(&answer["warnings"]).into_iter().for_each(|warning| notices.add(warning));
        Ok(())
    }
}
