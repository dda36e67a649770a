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
use ottla_sql::state::{Committed, VectorMemory};
use ottla_sql_state::views::{
    Circuit, FoundRow, Progress, QUERY_CLIENT_ID, RowKey, RowSource, Scan, StoredRow, published_row,
};
use serde_json::{Value, json};
use tokio::sync::RwLockReadGuard;

use super::{Build, progress};
use crate::rights::Rights;
use crate::server::engine::Engine;
use crate::server::error::{ApiError, TOO_LARGE};
use crate::server::forward::{self, MISDIRECTED, STRAGGLER_TIMEOUT};
use crate::tasks::{Job, Visibility};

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

/// The stores in this process. No commit changes them meanwhile, and a caller that has seen a commit finds its rows.
struct LocalStores<'a> {
    job: &'a Job,
    /// By runner.
    locks: Vec<RwLockReadGuard<'a, Visibility>>,
}

impl<'a> LocalStores<'a> {
    async fn lock(build: &'a Build, job: &'a Job) -> Result<Self, ApiError> {
        build.store_reads.fetch_add(1, Ordering::Relaxed);
        let mut locks = Vec::new();
        for lock in &build.job.commits {
            locks.push(tokio::time::timeout(TIMEOUT, lock.read()).await.map_err(|_| elsewhere())?);
        }
        Ok(Self { job, locks })
    }

    fn get(&self, task: i32, needed: Visibility) -> Option<(Committed, Visibility)> {
        let (runner, entries) = self.job.stores.get(task).filter(|_| is_in_charge(self.job))?;
        Some((entries, *self.locks[runner])).filter(|(_, visibility)| *visibility >= needed)
    }
}

/// The stores of a server that is cut off from the cluster may be outdated.
fn is_in_charge(job: &Job) -> bool {
    job.host.as_ref().is_none_or(|host| host.placement.is_confirmed())
}

fn read_row(
    circuit: &dyn Circuit,
    (entries, visibility): &(Committed, Visibility),
    key: &str,
) -> Result<Option<String>, ApiError> {
    let row = match visibility {
        Visibility::All => circuit.row(entries, &Progress::default(), key.as_bytes()),
        Visibility::Keys => published_row(circuit, entries, &Progress::default(), key.as_bytes()),
        Visibility::Nothing => return Err(elsewhere()),
    };
    match row.map_err(|failure| ApiError::failed(failure.0))? {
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
        let (runner, entries) = build.running(self).filter(|job| is_in_charge(job))?.stores.get(key.task)?;
        let cached =
            |view: &super::View| Some(progress::cached_state(&view.current)?.warnings(self, &rights, view));
        let mut warnings = cached(&view)?;
        for source in self.views.sources_of(&view) {
            warnings.extend(super::inherited_warnings(&rights, &view, &source, &cached(&source)?));
        }

        let visibility = build.job.commits[runner].try_read().ok()?;
        build.store_reads.fetch_add(1, Ordering::Relaxed);
        Some(FoundRow {
            row: read_row(build.job.planned_circuit()?, &(entries, *visibility), key.key).ok()?,
            warnings,
        })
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
    let stores = LocalStores::lock(build, &job).await?;
    for (index, (task, key)) in keys.iter().enumerate() {
        let Some(entries) = stores.get(*task, Visibility::Keys) else { continue };
        found.insert(index, read_row(&**circuit, &entries, key)?.into());
    }
    drop(stores);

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
    let scan = Scan::from_json(&body["scan"])
        .ok_or_else(|| ApiError::bad_request("the request body is not a valid scan request"))?;
    // `CREATE INDEX` only asks whether the index is built, and an owner need not be allowed to read.
    let reads_rows = !scan.ranges.is_empty() || scan.search.is_some();
    if reads_rows {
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
    let turn = Arc::clone(&engine.views.scans).acquire_owned().await;
    let locked = LocalStores::lock(build, &job).await?;
    let needed = if reads_rows { Visibility::All } else { Visibility::Nothing };
    let stores: Vec<_> =
        (0..build.job.tasks).filter_map(|task| Some((task as usize, locked.get(task, needed)?.0))).collect();

    let local = scan.clone();
    let memory = Arc::clone(&job.budget.vectors);
    let read = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        scan_stores(&*circuit, &stores, &local, &memory)
    });
    let mut found = read.await.map_err(|error| ApiError::failed(error.to_string()))??;
    drop(locked);

    if body["build"].is_string() {
        return Ok(json!({ "found": Vec::from_iter(found) }));
    }

    ask_others(engine, rights, build, ("/views/scan", body), &mut found, build.job.tasks as usize).await?;
    let tasks: Option<Vec<Vec<(String, String)>>> =
        found.into_values().map(|rows| serde_json::from_value(rows).ok()).collect();
    Ok(Value::from_iter([("rows", tasks.map(|tasks| scan.merge(tasks.into_iter().flatten().collect())))]))
}

/// The rows of each task with their positions, or null if it lacks the index.
fn scan_stores(
    circuit: &dyn Circuit,
    stores: &[(usize, Committed)],
    scan: &Scan,
    memory: &Arc<VectorMemory>,
) -> Result<Found, ApiError> {
    let mut found = Found::new();
    let mut bytes = 0;
    for (task, entries) in stores {
        let mut rows = Vec::new();
        let is_built = circuit.scan(entries, scan, memory, &mut |position, row| {
            bytes += 2 * position.len() + row.len() + ROW_OVERHEAD;
            rows.push(json!([hex::encode(position), String::from_utf8_lossy(&row)]));
            rows.len() < scan.count && bytes <= SCAN_BYTES_MAX
        });
        if bytes > SCAN_BYTES_MAX {
            return Err(ApiError::new(
                TOO_LARGE,
                format!("the scan result exceeds the maximum of {SCAN_BYTES_MAX} bytes"),
            ));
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
