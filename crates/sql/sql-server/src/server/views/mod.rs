//! Materialized views in PostgreSQL's SQL. The port for queries plans them and sends them to `/views/…`.
//!
//! A view has one query that writes its topic, and for a time a second one that is built to replace it. Both are [builds](catalogue::Build).
//!
//! - [`catalogue`] has the views, and the commands that change them on all servers.
//! - [`statements`] checks what a user asks for, and writes these commands.
//! - [`progress`] tells from the committed offsets how far a build is, and waits for it.
//! - [`supervisor`] swaps a build in that has caught up, and starts a new one for a view that has gone stale.
//! - [`history`] decides how a new build keeps the rows of records that its sources have lost.
//! - [`relations`] has the statements about declared sources and plain views.
//! - [`models`] has the statements about models, and answers the calls of queries.
//! - [`formats`] registers the schema of its values.
//! - [`lookups`] reads rows from the stores.
//! - [`indexes`] has the statements about indexes, which the [`index_builder`] carries out.

mod catalogue;
mod formats;
mod history;
mod index_builder;
mod indexes;
mod lookups;
pub(super) mod models;
mod progress;
mod relations;
mod statements;
mod supervisor;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_service::Principal;
use serde_json::{Value, json};

pub(super) use self::catalogue::{Build, View, ViewCommand, Views};
pub(super) use self::history::inherits_compacted;
use self::progress::until_caught_up;
pub(super) use self::progress::until_swapped;
pub(super) use self::statements::topic_settings;
pub(super) use self::supervisor::{heir_for_erasure, rebuild_for_erasure, rebuild_without, supervise};
use super::engine::Engine;
use super::error::ApiError;
use crate::rights::Rights;

/// The codes of errors, from which the port for queries makes PostgreSQL's.
const NO_VIEW: u32 = 40401;
const NO_INDEX: u32 = 40402;
const NO_COLUMN: u32 = 40403;
const EXISTS: u32 = 40900;
const DEPENDENTS: u32 = 40901;
const TOO_DIFFERENT: u32 = 40902;
const INCOMPATIBLE: u32 = 40003;

const ABANDONED: &str = "its replacement was abandoned, because retention removed records during the build; run CREATE OR REPLACE again";

pub(super) async fn respond(
    engine: &Arc<Engine>,
    rights: &Rights,
    action: &str,
    body: &Value,
) -> Result<Value, ApiError> {
    let name = body["name"].as_str().unwrap_or_default();
    // The first request of a query is a `list`, or asks for a refresh.
    if !["describe", "health", "rows", "scan", "callModel", "table"].contains(&action)
        || body["refresh"] == true
    {
        engine.refresh().await;
    }
    match action {
        "list" => Ok(list(engine, rights, body["states"] == true).await),
        "describe" => describe(engine, rights, &seen(engine, rights, name)?).await,
        "create" | "drop" | "createIndex" | "dropIndex" | "declare" | "undeclare" | "rename"
        | "changeModel" | "changeOwner" => {
            // A connection that closes must not end it half way.
            let engine = Arc::clone(engine);
            let rights = rights.clone();
            let body = body.clone();
            let action = action.to_owned();
            let task = tokio::spawn(async move { change(&engine, &rights, &action, &body).await });
            task.await.map_err(|_| ApiError::failed("internal error in the statement"))?
        }
        "checkReplacement" => Box::pin(statements::try_replacement(engine, rights, body)).await,
        "callModel" => Box::pin(models::call(engine, rights, body)).await,
        "models" => Ok(Box::pin(models::list(engine, rights)).await),
        "snapshot" => {
            let topic = body["topic"].as_str().unwrap_or_default();
            Ok(
                json!({ "requested": super::connectors::snapshot(engine, rights.caller(), topic, true).await }),
            )
        }
        "table" => {
            let topic = body["topic"].as_str().unwrap_or_default();
            Ok(json!({ "diverged": super::connectors::is_diverged(engine, rights.caller(), topic).await }))
        }
        "health" => Ok(health(engine, rights, body["build"].as_str().unwrap_or_default())),
        "wait" => {
            seen(engine, rights, name)?;
            let view = Box::pin(until_caught_up(engine, rights, name)).await?;
            if body["replaced"] == *view.current.id {
                return Err(statements::invalid(format!("{name} is unchanged: {ABANDONED}")));
            }

            supervisor::check_sources(engine, &view.current, &mut Default::default()).await;
            progress::state(engine, &view.current, true).await?;
            Ok(json!({ "warnings": warnings(engine, rights, &view).await }))
        }
        "rows" => {
            let view = seen(engine, rights, name)?;
            let mut answer = lookups::rows(engine, rights, &view.current, body).await?;
            if body["warnings"] == true && body["build"].is_null() {
                answer["warnings"] = warnings(engine, rights, &view).await.into();
            }
            Ok(answer)
        }
        "scan" => lookups::scan(engine, rights, &seen(engine, rights, name)?.current, body).await,
        _ => Err(ApiError::new(40400, format!("there is no POST /views/{action}"))),
    }
}

async fn change(engine: &Engine, rights: &Rights, action: &str, body: &Value) -> Result<Value, ApiError> {
    match action {
        "create" => Box::pin(statements::create(engine, rights, body)).await,
        "drop" => Box::pin(statements::remove(engine, rights, body)).await,
        "changeModel" => Box::pin(models::change(engine, rights, body)).await,
        "changeOwner" => Box::pin(statements::change_owner(engine, rights, body)).await,
        "declare" => Box::pin(relations::declare(engine, rights, body)).await,
        "undeclare" => Box::pin(relations::remove(engine, rights, body)).await,
        "rename" => Box::pin(relations::rename(engine, rights, body)).await,
        "createIndex" => {
            let view = seen(engine, rights, body["name"].as_str().unwrap_or_default())?;
            Box::pin(indexes::create(engine, rights, &view, body)).await
        }
        _ => Box::pin(indexes::remove(engine, rights, body)).await,
    }
}

/// The answer to `SHOW QUERIES` with one build alone, and whether an erasure has deleted its state on this server.
fn health(engine: &Engine, rights: &Rights, id: &str) -> Value {
    let health = engine.running.lock().get(id).map(|running| running.status.health()).unwrap_or_default();
    let query = engine.catalogue.lock().queries.get(id).filter(|query| rights.sees_query(query)).cloned();
    let queries = Vec::from_iter(query.map(|query| super::entities::running_query(&query, &health, rights)));
    json!([{ "queries": queries, "isEmptied": engine.holds.is_emptied(id) }])
}

/// A view that the caller may not see does not exist for it.
fn seen(engine: &Engine, rights: &Rights, name: &str) -> Result<View, ApiError> {
    let missing = || ApiError::new(NO_VIEW, format!("materialized view \"{name}\" does not exist"));
    engine.views.get(name).filter(|_| rights.may_describe(name)).ok_or_else(missing)
}

async fn list(engine: &Engine, rights: &Rights, has_states: bool) -> Value {
    let mut items = Vec::new();
    for view in engine.views.all().iter().filter(|view| rights.may_describe(view.name())) {
        let (build, definition) = (&view.current, view.current.definition());
        let mut item = json!({
            "name": definition.name,
            "owner": build.origin.owner.principal.name(),
            "team": Principal::group_name(build.origin.owner.principal.as_str()),
            "key": definition.shape.key.as_ref().map(|key| key.join(", ")),
            "partitions": build.job.tasks,
            "sources": definition.topics().into_iter().filter(|topic| rights.may_describe(topic)).collect::<Vec<_>>().join(", "),
            "query_id": build.id,
            "kind": if definition.emit.is_alert() { "alert" } else { "materialized view" },
            "indexes": view.indexes_json(),
            "definition": rights.sees_statement(&build.origin).then_some(&definition.query),
        });
        if has_states {
            match progress::state(engine, build, true).await {
                Ok(state) => {
                    (item["state"], item["behind"], item["left_out"]) =
                        (state.name(view).into(), state.behind.into(), state.left_out.into());
                    item["late"] = state.late.into();
                    item["watermark"] = (state.watermark != 0).then_some(state.watermark).into();
                    let mut problems = state.warnings(engine, rights, view);
                    problems.extend(source_warnings(engine, rights, view).await);
                    if let Some(next) = &view.next
                        && let Ok(state) = progress::state(engine, next, true).await
                    {
                        problems.extend(
                            state
                                .error(engine, rights, next)
                                .map(|error| format!("its replacement is stalled: {error}")),
                        );
                    }
                    if view.next.is_none()
                        && !state.needs_rebuild()
                        && build.has_lost_successor.load(Ordering::Relaxed)
                    {
                        problems.push(ABANDONED.to_owned());
                    }
                    item["problem"] = problems.join("; ").into();
                }
                Err(error) => (item["state"], item["problem"]) = ("unknown".into(), error.message.into()),
            }
        }
        items.push(item);
    }
    json!({ "views": items, "relations": relations::list(engine, rights) })
}

async fn warnings(engine: &Engine, rights: &Rights, view: &View) -> Vec<String> {
    [own_warnings(engine, rights, view).await, source_warnings(engine, rights, view).await].concat()
}

/// The warnings of the views that a view reads, directly or not.
async fn source_warnings(engine: &Engine, rights: &Rights, view: &View) -> Vec<String> {
    let mut warnings = Vec::new();
    for source in engine.views.sources_of(view) {
        warnings.extend(inherited_warnings(
            rights,
            view,
            &source,
            &own_warnings(engine, rights, &source).await,
        ));
    }
    warnings
}

fn inherited_warnings(rights: &Rights, view: &View, source: &View, problems: &[String]) -> Vec<String> {
    let start = format!("the view {} depends on", view.name());
    match rights.may_describe(source.name()) {
        true => problems.iter().map(|problem| format!("{start} {}, and {problem}", source.name())).collect(),
        false => Vec::from_iter(problems.first().map(|_| {
            format!("{start} a view that has a problem; the details are visible to that view's owner")
        })),
    }
}

async fn own_warnings(engine: &Engine, rights: &Rights, view: &View) -> Vec<String> {
    match progress::state(engine, &view.current, false).await {
        Ok(state) => state.warnings(engine, rights, view),
        Err(error) => vec![format!("the view {} may be behind: {error}", view.name())],
    }
}

async fn describe(engine: &Engine, rights: &Rights, view: &View) -> Result<Value, ApiError> {
    let (build, definition) = (&view.current, view.current.definition());

    Ok(json!({
        "shape": definition.shape.to_json(),
        "tasks": build.job.tasks,
        "definition": rights.sees_statement(&build.origin).then(|| definition.to_json()),
        "warnings": warnings(engine, rights, view).await,
        "build": build.id,
        "isBeingReplaced": view.latest().id != build.id,
        "onlyAppends": build.job.circuit().await.is_ok_and(|circuit| !circuit.keeps_rows()),
        "indexes": view.indexes_json(),
    }))
}
