//! Keeps each view equal to its query without a person: swaps in a build that has caught up, and replaces one that has gone stale.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_sql_state::views::{Circuit, Definition, Person, Progress, Staleness, ViewSource};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep};

use super::progress::{state, unreadable, until_built, until_swapped};
use super::statements::{for_new_build, invalid, sources_with, submit, write};
use super::{Build, View, ViewCommand, history};
use crate::server::connectors;
use crate::server::engine::Engine;
use crate::server::error::ApiError;
use crate::tasks::{STUCK, Turn, compiled};

/// How often it looks at what this process knows. That takes no request.
const INTERVAL: Duration = Duration::from_millis(50);

/// The same while no view is being replaced. Statements and stale tasks wake it earlier.
const IDLE_INTERVAL: Duration = Duration::from_secs(2);

/// How often the metrics learn of the problems of the views that a view reads.
const PROBLEM_INTERVAL: Duration = Duration::from_secs(10);

/// The pause after a failure that may pass, and after one that a person must mend.
const RETRY: Duration = Duration::from_secs(1);
const RETRY_AFTER_REFUSAL: Duration = Duration::from_secs(60);

/// A connector ignores a request while it writes a snapshot, even if that has lost its start.
const SNAPSHOT_RETRY: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Duty {
    Swap,
    Rebuild,
    /// Ends a build that cannot convert the state of its predecessor.
    Abandon,
    /// Looks for rows that a snapshot can supply.
    Complete,
}

/// Never ends.
pub(in crate::server) async fn supervise(engine: Arc<Engine>) {
    tokio::join!(
        supervise_builds(Arc::clone(&engine)),
        super::index_builder::run(&engine),
        follow_problems(&engine),
        follow_servers(&engine)
    );
}

async fn follow_servers(engine: &Engine) {
    // A rebalance blocks the connection, so the group has a client of its own.
    match engine.cluster().own().admin_config(&[("client.id", "ottla-sql")]) {
        Ok(config) => {
            engine
                .views
                .placement
                .follow(config, &format!("_confluent-ksql-{}views", engine.config().service_id))
                .await
        }
        Err(error) => tracing::error!(%error, "this server cannot run views"),
    }
}

async fn supervise_builds(engine: Arc<Engine>) {
    // By the id of the build.
    let (mut duties, mut tasks) = (HashMap::<String, AbortHandle>::new(), JoinSet::new());
    let mut interval = INTERVAL;
    loop {
        let _ = tokio::time::timeout(interval, engine.views.changed.notified()).await;
        let views = engine.views.all();
        interval = if views.iter().any(|view| view.next.is_some()) { INTERVAL } else { IDLE_INTERVAL };
        while tasks.try_join_next().is_some() {}
        duties.retain(|_, task| !task.is_finished());
        for view in views {
            if !duties.contains_key(&view.latest().id)
                && let Some(duty) = duty(&engine, &view)
            {
                duties.insert(
                    view.latest().id.clone(),
                    tasks.spawn(carry_out(Arc::clone(&engine), view, duty)),
                );
            }
        }
    }
}

/// What any server can see is left to the one with the first task, since the writers of commands fence each other.
fn duty(engine: &Engine, view: &View) -> Option<Duty> {
    let build = view.latest();
    let leads = build.running(engine)?.stores.get(0).is_some();
    let is_stale =
        build.job.rebuild.lock().is_some() || leads && sources_for_new_shapes(engine, build).is_some();
    match view.next {
        Some(_) if build.job.conversion_error.lock().is_some() => Some(Duty::Abandon),
        None if is_stale => Some(Duty::Rebuild),
        Some(_) if is_stale && !build.job.is_irreplaceable.load(Ordering::Relaxed) => Some(Duty::Rebuild),
        Some(_) => leads.then_some(Duty::Swap),
        None => (leads && build.job.is_degraded.load(Ordering::Relaxed)).then_some(Duty::Complete),
    }
}

async fn carry_out(engine: Arc<Engine>, view: View, duty: Duty) {
    let (name, build) = (view.name(), view.latest());
    let is_latest = || engine.views.get(name).is_some_and(|now| now.latest().id == build.id);
    let is_next = || engine.views.get(name).and_then(|now| now.next).is_some_and(|next| next.id == build.id);
    let outdated = async {
        while is_latest() && is_next() == view.next.is_some() && self::duty(&engine, &view) == Some(duty) {
            sleep(if duty == Duty::Swap { INTERVAL } else { RETRY / 2 }).await;
        }
    };
    match duty {
        Duty::Complete => tokio::select! {
            _ = Box::pin(complete(&engine, &view)) => sleep(RETRY).await,
            () = outdated => {}
        },
        Duty::Abandon => {
            let cause = build.job.conversion_error.lock().clone();
            let abandon = ViewCommand::Abandon { name: name.to_owned(), id: build.id.clone() };
            view.current.obstacle.lock().clone_from(&cause);
            *view.current.job.conversion_error.lock() = cause;
            if write(&engine, &abandon, &|| Ok(is_next())).await.is_err() {
                return sleep(RETRY).await;
            }
            view.current.job.is_irreplaceable.store(true, Ordering::Relaxed);
        }
        Duty::Swap => {
            let is_built = tokio::select! {
                built = Box::pin(until_ready(&engine, build)) => built.is_ok(),
                () = outdated => return,
            };
            let command = match Box::pin(history::is_overtaken(&engine, &view.current, build)).await {
                Ok(true) => ViewCommand::Abandon { name: name.to_owned(), id: build.id.clone() },
                Ok(false) if is_built => ViewCommand::Swap { name: name.to_owned(), id: build.id.clone() },
                _ => return sleep(RETRY).await,
            };
            if write(&engine, &command, &|| Ok(is_next())).await.is_err() {
                sleep(RETRY).await;
            }
        }
        Duty::Rebuild => match Box::pin(rebuild(&engine, &view)).await {
            Ok(()) => tracing::info!(view = name, "rebuilding a materialized view"),
            // The build stays halted, so that it has lost no value when the registry accepts the schema.
            Err(error)
                if error.code == super::INCOMPATIBLE
                    && let Some(job) = build.running(&engine).filter(|job| job.host.is_some()) =>
            {
                build.note_obstacle(&error);
                job.status.set_error(0, format!("{STUCK}{error}"));
                sleep(5 * RETRY).await;
            }
            Err(error) if error.status() < 500 && is_latest() => {
                tracing::warn!(view = name, %error, "a materialized view is stale, and cannot be rebuilt");
                build.note_obstacle(&error);
                build.job.is_irreplaceable.store(true, Ordering::Relaxed);
                build.job.wake.notify_one();
                sleep(if is_next() { Duration::ZERO } else { RETRY_AFTER_REFUSAL }).await;
            }
            Err(_) => sleep(RETRY).await,
        },
    }
}

/// Requests the snapshots that a build awaits after all its records. Returns whether there are any.
async fn request_snapshots(engine: &Engine, build: &Build) -> Result<bool, ApiError> {
    until_built(engine, build, false).await.map_err(unreadable)?;
    if !build.job.lacks_snapshot.load(Ordering::Relaxed) && !build.definition().rules.needs_snapshots {
        return Ok(false);
    }

    let awaited = state(engine, build, true).await?.awaited_snapshots;
    for (index, source) in build.definition().sources.iter().enumerate() {
        if awaited & Progress::bit_of(index) != 0 {
            connectors::snapshot(engine, &build.origin.owner, &source.topic, true).await;
        }
    }
    Ok(awaited != 0)
}

/// Waits until a new build has all its rows.
async fn until_ready(engine: &Engine, build: &Build) -> Result<(), ApiError> {
    // Until then, the topic of a source has the rows with its former columns.
    for topic in build.definition().topics() {
        while let Some(source) = engine.views.get(topic)
            && *source.current.job.turn.lock() != Turn::Now
            && !state(engine, &source.current, true).await?.is_published
        {
            sleep(INTERVAL).await;
        }
    }

    while request_snapshots(engine, build).await? && build.definition().rules.needs_snapshots {
        let began = Instant::now();
        sleep(INTERVAL).await;
        while build.job.lacks_snapshot.load(Ordering::Relaxed) && began.elapsed() < SNAPSHOT_RETRY {
            sleep(INTERVAL).await;
        }
    }
    Ok(())
}

async fn complete(engine: &Engine, view: &View) -> Result<(), ApiError> {
    let build = &view.current;
    if state(engine, build, true).await?.has_gap && history::can_fill_gap(engine, build).await {
        *build.job.rebuild.lock() = Some(build.definition().sources.clone());
        return Ok(());
    }

    sleep(if request_snapshots(engine, build).await? { SNAPSHOT_RETRY } else { RETRY_AFTER_REFUSAL }).await;
    Ok(())
}

/// Updates [`Build::diverged_sources`]. Views share the answers that are `known`.
pub(super) async fn check_sources(engine: &Engine, build: &Build, known: &mut HashMap<String, bool>) {
    let mut diverged = Vec::new();
    for ViewSource { topic, .. } in build.definition().sources.iter().filter(|source| source.may_be_table()) {
        if !known.contains_key(topic) {
            let Some(is_diverged) = connectors::is_diverged(engine, &build.origin.owner, topic).await else {
                return;
            };
            known.insert(topic.clone(), is_diverged);
        }
        diverged.extend(known[topic].then(|| topic.clone()));
    }
    *build.diverged_sources.lock() = diverged;
}

/// Keeps [`Build::reads_degraded`] up to date. Only captured tables and views on other servers take requests.
async fn follow_problems(engine: &Engine) {
    loop {
        sleep(PROBLEM_INTERVAL).await;
        let mut known = HashMap::new();
        for view in engine.views.all() {
            check_sources(engine, &view.current, &mut known).await;
            let sources = engine.views.sources_of(&view);
            if engine.views.placement.remote_server(&view.current.id).is_some() {
                continue;
            }

            let mut is_degraded =
                sources.iter().chain([&view]).any(|view| !view.current.diverged_sources.lock().is_empty());
            for View { current, .. } in sources {
                is_degraded |= match engine.views.placement.remote_server(&current.id) {
                    Some(_) => state(engine, &current, false).await.is_ok_and(|state| state.is_degraded()),
                    None => {
                        current.job.is_degraded.load(Ordering::Relaxed)
                            || current
                                .running(engine)
                                .is_some_and(|job| job.status.health().error().is_some())
                    }
                };
            }
            view.current.reads_degraded.store(is_degraded, Ordering::Relaxed);
        }
    }
}

fn with_new_shapes(engine: &Engine, mut sources: Vec<ViewSource>) -> Vec<ViewSource> {
    let views: Vec<View> = sources
        .iter()
        .filter_map(|source| source.view.as_ref().and_then(|_| engine.views.get(&source.topic)))
        .collect();
    for view in views {
        sources = sources_with(&sources, view.name(), &view.current.definition().shape).unwrap_or(sources);
    }
    sources
}

/// The sources of a build as they are now, if it reads a view whose columns have changed.
pub(super) fn sources_for_new_shapes(engine: &Engine, build: &Build) -> Option<Vec<ViewSource>> {
    let sources = &build.definition().sources;
    let is_outdated = |source: &ViewSource| {
        let now = source.view.as_ref().and_then(|known| Some((known, engine.views.get(&source.topic)?)));
        now.is_some_and(|(known, now)| !now.current.definition().shape.extends(known))
    };
    sources.iter().any(is_outdated).then(|| with_new_shapes(engine, sources.clone()))
}

/// The latest definition for the sources as they are now.
async fn planned_again(
    engine: &Engine,
    build: &Build,
    sources: Option<Vec<ViewSource>>,
) -> Result<Arc<dyn Circuit>, ApiError> {
    let sources = with_new_shapes(engine, sources.unwrap_or_else(|| build.definition().sources.clone()));
    let definition = for_new_build(Definition { sources, ..build.definition().clone() });
    compiled(engine.views.compile, definition)
        .await
        .map_err(|cause| invalid(format!("its query is no longer valid for its sources: {cause}")))
}

/// The definition of the build that replaces a stale one.
pub(super) async fn next_definition(engine: &Engine, view: &View) -> Result<Definition, ApiError> {
    let sources = view.latest().job.rebuild.lock().clone();
    let circuit = planned_again(engine, view.latest(), sources).await?;
    let latest = view.latest().definition();
    let mut definition = match view.next {
        // A build that has not taken over yet has nothing to lose.
        Some(_) if !latest.inherits() => circuit.definition().clone(),
        _ => history::successor(engine, &view.current, &*circuit).await?,
    };

    if view.next.is_some() {
        definition.rules.writes_differences = latest.rules.writes_differences;
        definition.rules.needs_snapshots |= latest.rules.needs_snapshots;
        definition.rules.keeps_history = latest.rules.keeps_history;
    }
    Ok(definition)
}

async fn begin_build(engine: &Engine, view: &View, definition: Definition) -> Result<(), ApiError> {
    let build = view.latest();
    let id = build.next_id.lock().clone();
    submit(engine, (definition, build.job.tasks), &build.origin.owner, Some(view), Some(&id)).await.map(drop)
}

async fn rebuild(engine: &Engine, view: &View) -> Result<(), ApiError> {
    begin_build(engine, view, next_definition(engine, view).await?).await
}

/// Begins a build that writes all its rows, so that the earlier records of its topic can be erased.
pub(in crate::server) async fn rebuild_for_erasure(engine: &Engine, view: &View) -> Result<(), ApiError> {
    if view
        .next
        .as_ref()
        .is_none_or(|next| next.definition().inherits() || next.definition().rules.needs_snapshots)
    {
        history::check_erasure(engine, &view.current).await?;
    }

    let mut definition = planned_again(engine, view.latest(), None).await?.definition().clone();
    definition.rules.writes_differences = false;
    begin_build(engine, view, definition).await
}

/// A build that repeats neither closed windows nor the calls of a model, and still has nothing of the person.
async fn exact_heir(engine: &Engine, view: &View, person: &dyn Person) -> Option<Arc<dyn Circuit>> {
    let build = &view.current;
    let old = build.job.circuit().await.ok()?;
    let has_model = build.definition().has_language_model();
    if !has_model && old.timed_sources().is_empty() || view.next.is_some() {
        return None;
    }
    // A build that waits for its model must be stopped, or it would still send the person's rows.
    state(engine, build, true)
        .await
        .ok()
        .filter(|state| state.staleness == Staleness::None && state.health.error().is_none())?;

    let mut definition = for_new_build(build.definition().clone());
    definition.rules.writes_differences = false;
    definition.rules.keeps_history = true;
    if definition.sources.iter().any(|source| source.is_latest) {
        // It reads its sources again, and takes only the answers from the running build.
        history::check_erasure(engine, build).await.ok().filter(|()| has_model && old.keeps_rows())?;
        history::compacted_histories(engine, &definition).await.is_empty().then_some(())?;
        return compiled(engine.views.compile, definition).await.ok();
    }

    for source in &mut definition.sources {
        person.identifier(source).filter(|_| source.view.is_none())?;
        source.is_inherited = true;
    }
    let mut topics = definition.topics().into_iter().map(str::to_owned).collect();
    let heir = compiled(engine.views.compile, definition).await.ok()?;
    (heir.plan_inheritance(&**old, &mut topics, false).is_ok() && heir.traces(person)).then_some(heir)
}

/// The build that inherits the state of a view in an erasure; `None` if a rebuild loses nothing.
pub(in crate::server) async fn heir_for_erasure(
    engine: &Engine,
    view: &View,
    person: Option<&dyn Person>,
) -> Result<Option<Arc<dyn Circuit>>, ApiError> {
    if let Some(person) = person
        && let Some(heir) = Box::pin(exact_heir(engine, view, person)).await
    {
        return Ok(Some(heir));
    }

    let checked = history::check_erasure(engine, &view.current).await;
    if checked.is_ok() && history::compacted_histories(engine, view.current.definition()).await.is_empty() {
        return Ok(None);
    }

    let mut definition = next_definition(engine, view).await?;
    if view.next.is_some() || definition.rules.needs_snapshots || !definition.inherits() {
        return checked.map(|()| None);
    }

    definition.rules.writes_differences = false;
    compiled(engine.views.compile, definition).await.map(Some).map_err(invalid)
}

/// Swaps that build in. The view must run on this server, since only its memory has the person. Returns the offsets
/// before which the topic has no current rows.
pub(in crate::server) async fn rebuild_without(
    engine: &Engine,
    view: &View,
    person: Arc<dyn Person>,
) -> Result<BTreeMap<i32, i64>, ApiError> {
    let changed = || {
        invalid(
            view.current
                .job
                .conversion_error
                .lock()
                .clone()
                .unwrap_or_else(|| "it was moved or replaced concurrently".to_owned()),
        )
    };
    let heir = heir_for_erasure(engine, view, Some(&*person)).await?.ok_or_else(changed)?;

    *view.current.job.erased.lock() = Some(person);
    let swapped = Box::pin(async {
        begin_build(engine, view, heir.definition().clone()).await?;
        until_swapped(engine, view).await
    });
    let stalled = async {
        while view.current.running(engine).is_none_or(|job| job.status.health().error().is_none()) {
            sleep(RETRY).await;
        }
    };
    let swapped = tokio::select! {
        biased;
        () = stalled, if !heir.definition().models.is_empty() => Err(invalid("the view is stalled; SHOW MATERIALIZED VIEWS shows the cause".to_owned())),
        swapped = swapped => swapped,
    };
    *view.current.job.erased.lock() = None;
    swapped?;

    let has_erased = |now: &View| {
        now.current.id != view.current.id
            && (now.current.job.has_erased.load(Ordering::Relaxed)
                || !now.current.definition().inherits() && !now.current.definition().rules.writes_differences)
    };
    let ends = engine
        .views
        .get(view.name())
        .filter(has_erased)
        .map(|now| now.current.job.published_from.lock().clone());
    ends.filter(|ends| !heir.keeps_rows() || ends.len() == view.current.job.tasks as usize)
        .ok_or_else(changed)
}
