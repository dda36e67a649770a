//! Reads the rows with some keys from the stores of a view, here or on other servers. After an error the caller reads the view's topic.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_sql_state::views::{Progress, StoredRow};
use serde_json::{Value, json};

use super::Build;
use crate::rights::Rights;
use crate::server::engine::Engine;
use crate::server::error::ApiError;
use crate::server::forward::{self, MISDIRECTED};

/// How long to wait for a commit, and for another server.
const TIMEOUT: Duration = Duration::from_secs(1);

/// `keys` has each key with its task. A forwarded request names the `build`, and is answered only from this process.
pub(super) async fn rows(
    engine: &Engine,
    rights: &Rights,
    build: &Build,
    body: &Value,
) -> Result<Value, ApiError> {
    rights.require_rows(&build.definition().name)?;
    let elsewhere = || ApiError::new(MISDIRECTED, "a task of the view is being moved");
    let keys: Vec<(i32, String)> = serde_json::from_value(body["keys"].clone())
        .map_err(|error| ApiError::bad_request(error.to_string()))?;
    let job = build
        .running(engine)
        .filter(|_| body["build"].as_str().is_none_or(|id| id == build.id))
        .ok_or_else(elsewhere)?;
    let circuit = build.job.circuit().await.map_err(ApiError::failed)?;
    // By the index of the key.
    let mut found = BTreeMap::<usize, Option<String>>::new();
    for (index, (task, key)) in keys.iter().enumerate() {
        let Some((runner, entries)) = job.stores.get(*task) else { continue };
        // A caller that has seen a commit must find its rows.
        drop(tokio::time::timeout(TIMEOUT, build.job.commits[runner].lock()).await.map_err(|_| elsewhere())?);
        let row = circuit
            .row(&entries, &Progress::default(), key.as_bytes())
            .map_err(|failure| ApiError::failed(failure.0))?;
        found.insert(index, if let StoredRow::Value(row) = row { String::from_utf8(row).ok() } else { None });
    }
    if body["build"].is_string() {
        return Ok(json!({ "found": Vec::from_iter(found) }));
    }
    if found.len() < keys.len() {
        let forwarded = json!({ "name": build.definition().name, "build": build.id, "keys": keys });
        let members = forward::members(engine, &build.group).await?;
        let mut asked = Vec::new();
        for (host, has_logins) in members.iter() {
            asked.push(forward::post(
                engine,
                host,
                has_logins.then_some(rights.caller()),
                "/views/rows",
                &forwarded,
                TIMEOUT,
            ));
        }
        for answer in futures_util::future::join_all(asked).await.into_iter().flatten() {
            let mut answer: Value = serde_json::from_str(&answer).unwrap_or_default();
            found.extend(
                serde_json::from_value::<Vec<(usize, Option<String>)>>(answer["found"].take())
                    .unwrap_or_default(),
            );
        }
    }
    if found.len() < keys.len() {
        engine.peers.forget(&build.group);
        return Err(elsewhere());
    }
    Ok(json!({ "rows": found.into_values().flatten().collect::<Vec<_>>() }))
}
