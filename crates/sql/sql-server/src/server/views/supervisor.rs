//! Keeps each view equal to its query without a person: swaps in a build that has caught up, and replaces one that has gone stale.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_sql_state::views::{Definition, ViewSource};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

use super::progress::until_built;
use super::statements::{is_compacted, offset_sum, planned, sources_with, submit, write};
use super::{Build, View, ViewCommand};
use crate::server::engine::Engine;
use crate::server::error::ApiError;

/// How often it looks at what this process knows. That takes no request.
const INTERVAL: Duration = Duration::from_millis(50);

/// The same while no view is being replaced. Statements and stale tasks wake it earlier.
const IDLE_INTERVAL: Duration = Duration::from_secs(2);

/// The pause after a failure that may pass, and after one that a person must mend.
const RETRY: Duration = Duration::from_secs(1);
const RETRY_AFTER_REFUSAL: Duration = Duration::from_secs(60);

enum Duty {
    Swap,
    Rebuild(Vec<ViewSource>),
}

/// Never ends.
pub(in crate::server) async fn supervise(engine: Arc<Engine>) {
    tokio::join!(
        supervise_builds(Arc::clone(&engine)),
        super::index_builder::run(&engine),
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
    let sources =
        build.job.rebuild.lock().clone().or_else(|| sources_for_new_shapes(engine, build).filter(|_| leads));
    match sources {
        Some(sources) if view.next.is_none() || build.obstacle.lock().is_none() => {
            Some(Duty::Rebuild(sources))
        }
        _ => (leads && view.next.is_some()).then_some(Duty::Swap),
    }
}

async fn carry_out(engine: Arc<Engine>, view: View, duty: Duty) {
    let (name, build) = (view.name(), view.latest());
    let is_latest = || engine.views.get(name).is_some_and(|now| now.latest().id == build.id);
    let is_next = || engine.views.get(name).and_then(|now| now.next).is_some_and(|next| next.id == build.id);
    match duty {
        Duty::Swap => {
            let outdated = async {
                while is_next() && matches!(self::duty(&engine, &view), Some(Duty::Swap)) {
                    sleep(INTERVAL).await;
                }
            };
            let is_built = tokio::select! {
                built = Box::pin(until_built(&engine, build, false)) => built.is_ok(),
                () = outdated => return,
            };
            let swap = ViewCommand::Swap { name: name.to_owned(), id: build.id.clone() };
            if !is_built || write(&engine, &swap, &|| Ok(is_next())).await.is_err() {
                sleep(RETRY).await;
            }
        }
        Duty::Rebuild(sources) => match Box::pin(rebuild(&engine, &view, Some(sources))).await {
            Ok(()) => tracing::info!(view = name, "a materialized view is built anew"),
            Err(error) if error.status() < 500 && is_latest() => {
                tracing::warn!(view = name, %error, "a materialized view is stale, and cannot be built anew");
                *build.obstacle.lock() = Some(error.message);
                build.job.is_irreplaceable.store(true, Ordering::Relaxed);
                build.job.wake.notify_one();
                sleep(if is_next() { Duration::ZERO } else { RETRY_AFTER_REFUSAL }).await;
            }
            Err(_) => sleep(RETRY).await,
        },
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

/// Refuses if a new build would lose rows: a view keeps those of records that retention has removed since it began.
/// `sources` are those of the new build, if they differ.
pub(in crate::server) async fn check_rebuild(
    engine: &Engine,
    build: &Build,
    sources: Option<&[ViewSource]>,
) -> Result<(), ApiError> {
    let is_truncated = |topic: &str| {
        let pairs = build.definition().sources.iter().zip(sources.unwrap_or_default());
        sources.is_some()
            && pairs
                .filter(|(old, _)| old.topic == topic)
                .all(|(old, new)| new.truncations.iter().any(|own| !old.truncations.contains(own)))
    };
    for (topic, start) in build.starts.iter().filter(|(topic, _)| !is_truncated(topic)) {
        if offset_sum(engine.admin(), topic, OffsetSpec::Earliest).await? > *start
            && !is_compacted(engine.admin(), topic).await
        {
            let message = format!(
                "{topic} no longer has all records that the view has read; CREATE OR REPLACE MATERIALIZED VIEW builds it anew without them"
            );
            *build.obstacle.lock() = Some(message.clone());
            return Err(ApiError::new(40001, message));
        }
    }
    Ok(())
}

/// Begins a new build of the latest definition, with other sources if there are any.
pub(in crate::server) async fn rebuild(
    engine: &Engine,
    view: &View,
    sources: Option<Vec<ViewSource>>,
) -> Result<(), ApiError> {
    let build = view.latest();
    // A build that has not taken over yet has nothing to lose.
    if view.next.is_none() {
        check_rebuild(engine, build, sources.as_deref()).await?;
    }
    let sources = with_new_shapes(engine, sources.unwrap_or_else(|| build.definition().sources.clone()));
    let definition = planned(engine, Definition { sources, ..build.definition().clone() }).await?;
    submit(engine, (definition, build.job.tasks), &build.origin.owner, Some(view), Some(&build.next_id))
        .await
        .map(drop)
}
