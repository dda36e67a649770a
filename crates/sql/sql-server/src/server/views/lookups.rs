//! Reads rows from the stores of a view, here or on other servers. After an error the caller reads the view's topic.
//!
//! A forwarded request names the `build`, and is answered only from this process.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use ottla_service::Caller;
use ottla_sql::state::Committed;
use ottla_sql_state::views::{
    Circuit, FoundRow, Progress, QUERY_CLIENT_ID, RowKey, RowSource, Scan, StoredRow,
};
use serde_json::{Value, json};

use super::{Build, progress};
use crate::rights::Rights;
use crate::server::engine::Engine;
use crate::server::error::{ApiError, TOO_LARGE};
use crate::server::forward::{self, MISDIRECTED, STRAGGLER_TIMEOUT};
use crate::tasks::Job;

/// How long to wait for a commit, and for another server.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The scans that read the stores at the same time.
pub(super) const SCANS_MAX: usize = 4;

/// What one server returns for a scan. The commits of a task wait while it is read.
const SCAN_BYTES_MAX: usize = 4 << 20;

/// The memory of a row beside its text.
const ROW_OVERHEAD: usize = 128;

/// The answers by the index of a key, or by the number of a task.
type Found = BTreeMap<usize, Value>;

fn elsewhere() -> ApiError {
    ApiError::new(MISDIRECTED, "a task of the view is being moved")
}

/// The job, if it is of the build for which the caller has planned its request.
fn job_of(engine: &Engine, build: &Build, body: &Value) -> Result<Arc<Job>, ApiError> {
    let is_same =
        ["build", "plannedFor"].iter().all(|member| body[member].as_str().is_none_or(|id| id == build.id));
    build.running(engine).filter(|_| is_same).ok_or_else(elsewhere)
}

async fn local_store(build: &Build, job: &Job, task: i32) -> Result<Option<Committed>, ApiError> {
    let Some((runner, entries)) = job.stores.get(task) else { return Ok(None) };
    // A caller that has seen a commit must find its rows.
    drop(tokio::time::timeout(TIMEOUT, build.job.commits[runner].lock()).await.map_err(|_| elsewhere())?);
    Ok(Some(entries))
}

fn read_row(circuit: &dyn Circuit, entries: &Committed, key: &str) -> Result<Option<String>, ApiError> {
    match circuit
        .row(entries, &Progress::default(), key.as_bytes())
        .map_err(|failure| ApiError::failed(failure.0))?
    {
        StoredRow::Value(row) => Ok(String::from_utf8(row).ok()),
        StoredRow::Exists | StoredRow::Missing => {
            entries.check_is_open().map(|()| None).map_err(|_| elsewhere())
        }
    }
}

impl RowSource for Engine {
    fn local_row(&self, caller: &Caller, key: RowKey<'_>) -> Option<FoundRow> {
        let rights = self.rights(caller);
        let is_allowed = rights.may_describe(key.view) && rights.may_read_rows(key.view);
        let view = self.views.get(key.view).filter(|view| is_allowed && view.current.id == key.build)?;
        let build = &view.current;
        let (runner, entries) = build.running(self)?.stores.get(key.task)?;
        let warnings = progress::cached_state(build)?.warnings(self, &rights, &view);

        let _no_commit = build.job.commits[runner].try_lock().ok()?;
        Some(FoundRow { row: read_row(build.job.planned_circuit()?, &entries, key.key).ok()?, warnings })
    }
}

/// Returns the rows with the `keys`, each of which comes with its task.
pub(super) async fn rows(
    engine: &Engine,
    rights: &Rights,
    build: &Build,
    body: &Value,
) -> Result<Value, ApiError> {
    rights.require_rows(&build.definition().name)?;
    let keys: Vec<(i32, String)> = serde_json::from_value(body["keys"].clone())
        .map_err(|error| ApiError::bad_request(error.to_string()))?;
    let job = job_of(engine, build, body)?;
    let circuit = build.job.circuit().await.map_err(ApiError::failed)?;

    let mut found = Found::new();
    for (index, (task, key)) in keys.iter().enumerate() {
        let Some(entries) = local_store(build, &job, *task).await? else { continue };
        found.insert(index, read_row(&**circuit, &entries, key)?.into());
    }
    if body["build"].is_string() {
        return Ok(json!({ "found": Vec::from_iter(found) }));
    }

    ask_others(engine, rights, build, ("/views/rows", body), &mut found, keys.len()).await?;
    Ok(Value::from_iter([("rows", found.into_values().filter(Value::is_string).collect::<Value>())]))
}

/// Returns the rows of a `scan`, or null if its index is not built yet.
pub(super) async fn scan(
    engine: &Engine,
    rights: &Rights,
    build: &Build,
    body: &Value,
) -> Result<Value, ApiError> {
    let scan =
        Scan::from_json(&body["scan"]).ok_or_else(|| ApiError::bad_request("the body has no valid scan"))?;
    // `CREATE INDEX` only asks whether the index is built, and an owner need not be allowed to read.
    if !scan.ranges.is_empty() {
        rights.require_rows(&build.definition().name)?;
        let node = engine.clients.context().cluster.node();
        if node.is_some_and(|node| node.has_fetch_quota(rights.caller(), QUERY_CLIENT_ID)) {
            return Err(ApiError::new(
                MISDIRECTED,
                "the caller has a fetch quota, so it must read the view's topic",
            ));
        }
        let is_of_key = scan.index.is_some() && scan.index == build.definition().shape.key;
        if is_of_key && !build.needs_key_index.swap(true, Ordering::Relaxed) {
            engine.views.indexes_changed.notify_one();
        }
    }

    let job = job_of(engine, build, body)?;
    let circuit = Arc::clone(build.job.circuit().await.map_err(ApiError::failed)?);
    let mut stores = Vec::new();
    for task in 0..build.job.tasks {
        stores.extend(local_store(build, &job, task).await?.map(|entries| (task as usize, entries)));
    }

    let turn = Arc::clone(&engine.views.scans).acquire_owned().await;
    let local = scan.clone();
    let read = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        scan_stores(&*circuit, &stores, &local)
    });
    let mut found = read.await.map_err(|error| ApiError::failed(error.to_string()))??;
    if body["build"].is_string() {
        return Ok(json!({ "found": Vec::from_iter(found) }));
    }

    ask_others(engine, rights, build, ("/views/scan", body), &mut found, build.job.tasks as usize).await?;
    let tasks: Option<Vec<Vec<(String, String)>>> =
        found.into_values().map(|rows| serde_json::from_value(rows).ok()).collect();
    Ok(Value::from_iter([("rows", tasks.map(|tasks| scan.merge(tasks.into_iter().flatten().collect())))]))
}

/// The rows of each task with their positions, or null if it lacks the index.
fn scan_stores(circuit: &dyn Circuit, stores: &[(usize, Committed)], scan: &Scan) -> Result<Found, ApiError> {
    let mut found = Found::new();
    let mut bytes = 0;
    for (task, entries) in stores {
        let mut rows = Vec::new();
        let is_built = circuit.scan(entries, scan, &mut |position, row| {
            bytes += 2 * position.len() + row.len() + ROW_OVERHEAD;
            rows.push(json!([hex::encode(position), String::from_utf8_lossy(&row)]));
            rows.len() < scan.count && bytes <= SCAN_BYTES_MAX
        });
        if bytes > SCAN_BYTES_MAX {
            return Err(ApiError::new(TOO_LARGE, format!("a scan may return {SCAN_BYTES_MAX} bytes")));
        }
        found.insert(*task, is_built.map_err(|failure| ApiError::failed(failure.0))?.then_some(rows).into());
    }
    Ok(found)
}

/// Forwards a request until there are `count` answers.
async fn ask_others(
    engine: &Engine,
    rights: &Rights,
    build: &Build,
    (path, body): (&str, &Value),
    found: &mut Found,
    count: usize,
) -> Result<(), ApiError> {
    if found.len() == count {
        return Ok(());
    }
    let mut forwarded = body.clone();
    forwarded["name"] = build.definition().name.as_str().into();
    forwarded["build"] = build.id.as_str().into();

    let members = forward::members(engine, &build.group).await?;
    let mut answers = FuturesUnordered::new();
    for (host, has_logins) in members.iter() {
        answers.push(forward::post(
            engine,
            host,
            has_logins.then_some(rights.caller()),
            path,
            &forwarded,
            TIMEOUT,
        ));
    }

    while let Some(answer) = answers.next().await {
        let mut answer: Value = match answer {
            Ok(text) => serde_json::from_str(&text).unwrap_or_default(),
            Err(error) if error.code == TOO_LARGE => return Err(error),
            Err(_) => continue,
        };
        found.extend(
            serde_json::from_value::<Vec<(usize, Value)>>(answer["found"].take()).unwrap_or_default(),
        );
        if found.len() == count {
            // A server that hangs does not delay rows that it does not have. The others get a moment, or their connections would close.
            let _ = tokio::time::timeout(STRAGGLER_TIMEOUT, answers.count()).await;
            return Ok(());
        }
    }
    engine.peers.forget(&build.group);
    Err(elsewhere())
}
