//! How far a build has come, by the offsets that its tasks have committed on all servers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::{ClientError, TopicPartition};
use ottla_io::Backoff;
use ottla_record::Offset;
use ottla_sql::topics::{list_offsets_with, partitions_of};
use ottla_sql_state::views::{EpochPhase, Progress, Staleness};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::{Build, NO_VIEW, View, supervisor};
use crate::rights::Rights;
use crate::server::engine::Engine;
use crate::server::error::ApiError;
use crate::server::peer_states::PeerStates;
use crate::server::statements::Request;
use crate::tasks::{Health, STUCK, Turn};

/// For how long queries get the same state of a view, and how long they wait for a new one.
const STATE_KEPT: Duration = Duration::from_secs(1);
const STATE_TIMEOUT: Duration = Duration::from_secs(5);

/// A query is warned if its view has more records than these to read.
const BEHIND_MAX: i64 = 100_000;

/// The pause between two looks at the committed offsets.
const PAUSE: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(200));

/// A statement gives up after so many seconds in which the view has an error and does not move.
const ERROR_SECONDS_MAX: usize = 30;

/// How long a statement waits for a server to begin a new build of a stale view.
const REBUILD_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) type CachedState = Mutex<Option<(Instant, State)>>;

type Ends = BTreeMap<TopicPartition, Offset>;

#[derive(Debug, Clone, Default)]
pub(super) struct State {
    /// The offsets of its sources that it has yet to read.
    pub(super) behind: i64,
    pub(super) left_out: i64,
    misfits: i64,
    pub(super) late: i64,
    overtaken: i64,
    has_late_versions: bool,
    ahead: i64,
    pub(super) watermark: i64,
    /// The inputs that all its tasks have taken.
    inputs: i64,
    pub(super) is_published: bool,
    is_paused: bool,
    has_overlap: bool,
    lacks_displaced: bool,
    pub(super) has_gap: bool,
    pub(super) is_ahead_of_clock: bool,
    pub(super) awaited_snapshots: i64,
    open_snapshots: i64,
    /// Whether its topic has only a part of a large change.
    is_split: bool,
    /// Whether it has read records whose changes it has not published yet.
    is_in_long_epoch: bool,
    pub(super) staleness: Staleness,
    pub(super) health: Health,
}

pub(super) fn unreadable(error: ClientError) -> ApiError {
    ApiError::of_kafka("read the offsets of the view and its sources", &error)
}

async fn committed(
    engine: &Engine,
    build: &Build,
) -> Result<BTreeMap<TopicPartition, (Offset, Progress)>, ClientError> {
    let mut all = BTreeMap::new();
    for (partition, found) in
        engine.admin().list_group_offsets(&build.group.as_str().into(), None, false).await?
    {
        all.extend(
            found?.map(|found| {
                (partition, (found.offset, Progress::read(&found.metadata).unwrap_or_default()))
            }),
        );
    }
    Ok(all)
}

async fn ends(engine: &Engine, topics: &[&str], isolation: IsolationLevel) -> Result<Ends, ClientError> {
    let mut partitions = Vec::new();
    for topic in topics {
        partitions.extend(partitions_of(engine.admin(), topic).await?);
    }
    list_offsets_with(engine.admin(), &partitions, OffsetSpec::Latest, isolation).await
}

pub(super) fn cached_state(build: &Build) -> Option<State> {
    build
        .state
        .lock()
        .as_ref()
        .filter(|(since, _)| since.elapsed() < STATE_KEPT)
        .map(|(_, state)| state.clone())
}

pub(super) async fn state(engine: &Engine, build: &Build, must_be_new: bool) -> Result<State, ApiError> {
    if let Some(state) = cached_state(build).filter(|_| !must_be_new) {
        return Ok(state);
    }
    let topics = build.definition().topics();
    let offsets = async {
        tokio::join!(ends(engine, &topics, IsolationLevel::ReadCommitted), committed(engine, build))
    };
    let (ends, committed) = timeout(STATE_TIMEOUT, Box::pin(offsets))
        .await
        .map_err(|_| ApiError::failed("the brokers do not report its offsets"))?;
    let mut state = State {
        health: build.running(engine).map(|job| job.status.health()).unwrap_or_default(),
        ..State::default()
    };
    let server = engine.views.placement.remote_server(&build.id);
    if let Some(server) = &server {
        state.health = Box::pin(PeerStates::of_build(engine, &build.origin.owner, server, &build.id))
            .await
            .total(&build.id, Health::default());
    }

    // The runners know more about a missing source.
    let (ends, committed) = (
        if state.health.error().is_some() { ends.unwrap_or_default() } else { ends.map_err(unreadable)? },
        committed.map_err(unreadable)?,
    );
    let position = |partition| committed.get(partition).map_or(0, |(offset, _)| offset.0);
    state.behind = ends.iter().map(|(partition, end)| (end.0 - position(partition)).max(0)).sum();
    let tasks: BTreeMap<i32, &Progress> =
        committed.iter().map(|(partition, (_, progress))| (partition.partition, progress)).collect();
    state.is_published = (0..build.job.tasks)
        .all(|number| tasks.get(&number).is_some_and(|task| task.is_published && task.has_started));
    for task in tasks.values() {
        state.late += task.late;
        state.has_late_versions |= task.has_late_versions;
        state.overtaken += task.overtaken;
        state.ahead += task.ahead;
        state.watermark += task.watermark;
        state.has_overlap |= task.has_overlap;
        state.lacks_displaced |= task.lacks_displaced;
        state.has_gap |= task.has_gap;
        state.is_ahead_of_clock |= task.is_ahead_of_clock;
        state.awaited_snapshots |= task.awaited_snapshots;
        state.open_snapshots |= task.open_snapshots;
        state.is_split |= task.phase == EpochPhase::Split;
        state.is_in_long_epoch |= task.phase != EpochPhase::Closed;
        (state.left_out, state.misfits) =
            (state.left_out.wrapping_add(task.left_out), state.misfits + task.misfits + task.latest_misfits);
        (state.inputs, state.staleness) = (state.inputs + task.inputs, state.staleness.max(task.staleness));
    }
    state.is_paused = engine.catalogue.lock().queries.get(&build.id).is_some_and(|query| query.is_paused);
    let is_distributed = build.running(engine).is_some_and(|job| job.host.is_none());
    if is_distributed && (must_be_new || state.behind > 0 || state.left_out != 0 || state.misfits > 0) {
        state.health = Box::pin(PeerStates::gather(engine, &build.origin.owner, &Request::default()))
            .await
            .total(&build.id, state.health);
    }
    *build.state.lock() = Some((Instant::now(), state.clone()));
    Ok(state)
}

impl State {
    /// Whether a new build of the same query might have better rows.
    pub(super) fn needs_rebuild(&self) -> bool {
        self.staleness != Staleness::None
            || self.has_gap
            || self.misfits > 0
            || self.health.error().is_some_and(|error| error.contains(STUCK))
    }

    pub(super) fn is_degraded(&self) -> bool {
        self.needs_rebuild()
            || self.left_out > 0
            || self.has_overlap
            || self.lacks_displaced
            || self.awaited_snapshots != 0
            || self.health.error().is_some()
    }

    const fn is_catching_up(&self) -> bool {
        !self.is_published || self.is_in_long_epoch || self.behind > BEHIND_MAX
    }

    pub(super) fn name(&self, view: &View) -> &'static str {
        match () {
            () if self.health.error().is_some() => "error",
            () if self.is_paused => "paused",
            () if view.next.is_some() => "replacing",
            () if self.staleness != Staleness::None => "stale",
            () if self.is_catching_up() => "catching up",
            () => "running",
        }
    }

    /// Why it does not run, as far as the caller may know.
    pub(super) fn error(&self, engine: &Engine, rights: &Rights, build: &Build) -> Option<String> {
        let is_seen =
            engine.catalogue.lock().queries.get(&build.id).is_some_and(|query| rights.sees_error(query));
        let error = self.health.error().map(|error| {
            if is_seen { error } else { "the cause is visible to its owner" }
                .trim_start_matches(STUCK)
                .to_owned()
        });
        error.or_else(|| {
            self.is_paused
                .then(|| format!("it is paused; to resume it, run RESUME `{}` in ottla sql", build.id))
        })
    }

    /// Why the rows of a view may differ from those of its query.
    pub(super) fn warnings(&self, engine: &Engine, rights: &Rights, view: &View) -> Vec<String> {
        let (build, mut warnings) = (&view.current, Vec::new());
        let sees_problems = build.origin.inputs.iter().all(|topic| rights.may_read_rows(topic));
        let [failure, problem] = self.health.view_problems.each_ref().map(|problem| {
            problem
                .as_ref()
                .filter(|_| sees_problems)
                .map_or_else(String::new, |problem| format!(" (the last problem: {problem})"))
        });
        warnings.extend(self.error(engine, rights, build).map(|error| format!("is stalled: {error}")));
        if self.is_catching_up() {
            warnings.push(format!(
                "is catching up, with {} records to read; REFRESH MATERIALIZED VIEW waits until it has caught up",
                self.behind
            ));
        }
        if self.is_split {
            warnings.push(
                "shows both old and new rows until it has finished publishing a change that is too large for one transaction"
                    .to_owned(),
            );
        }
        if self.left_out > 0 {
            warnings.push(format!("leaves out rows for which its query fails: {}{failure}", self.left_out));
        }
        if self.misfits > 0 {
            warnings.push(format!(
                "has read values or records that do not fit the columns of their topic: {}{problem}",
                self.misfits
            ));
        }
        if self.overtaken > 0 {
            warnings.push(format!("has treated {} records as late because they were appended long after their timestamps, and late() does not list them; set message.timestamp.type=LogAppendTime on the topic, or raise the source's idle_timeout", self.overtaken));
        }
        if self.has_late_versions {
            warnings.push("has received late versions from a source with a primary key, which its joins did not use; increase that source's watermark interval, or omit EMIT ON WINDOW CLOSE".to_owned());
        }
        if self.ahead > 0 {
            warnings.push(format!(
                "does not advance its watermark for its last {} records, whose timestamps are ahead of \
                the clock; if these timestamps are correct, raise the source's max_clock_skew",
                self.ahead
            ));
        }
        warnings.extend(super::relations::outdated(engine, rights, view));
        if self.has_gap {
            warnings.push("is missing rows, because records were deleted before it had read them; raise the retention of its sources".to_owned());
        }
        if self.lacks_displaced {
            warnings.push("has lost a minimum, a maximum or a top-N row in an erasure, and had not stored the next value; to rebuild it, replace it WITH (discard_history = true)".to_owned());
        }
        if self.has_overlap {
            warnings.push("may count rows twice, because a connector wrote a snapshot after earlier records; a view of latest() counts each key once".to_owned());
        }
        for (index, source) in build.definition().sources.iter().enumerate() {
            let topic = if rights.may_describe(&source.topic) { &source.topic } else { "a source" };
            if self.awaited_snapshots & Progress::bit_of(index) != 0 {
                warnings.push(format!("has missing or outdated rows of {topic} until its connector has written a new snapshot; see ottla connector status"));
            } else if self.open_snapshots & Progress::bit_of(index) != 0 {
                warnings.push(format!(
                    "has missing or outdated rows while a snapshot replaces the rows of {topic}"
                ));
            }
            if build.diverged_sources.lock().contains(&source.topic) {
                warnings.push(format!("reads {topic}, whose source table was dropped, or changed without change events; ottla connector status shows the cause"));
            }
            for (column, name) in source.renamed_columns().filter(|_| sees_problems) {
                warnings.push(format!("reads the column {name} of {topic} in place of {column}, which was renamed; replace the view with a query that uses the new name"));
            }
        }

        let cause = match self.staleness {
            Staleness::None => None,
            Staleness::Narrow if self.is_ahead_of_clock => Some("has dropped rows while the clock was ahead"),
            Staleness::Narrow => Some("has read values that require wider types or different columns"),
            Staleness::Diverged => Some("contains rows from records that its source topics have lost"),
        };
        let remedy = match (&view.next, &*build.obstacle.lock()) {
            (Some(_), _) => "it is being rebuilt".to_owned(),
            (None, Some(obstacle)) if sees_problems => obstacle.clone(),
            (None, _) => "CREATE OR REPLACE MATERIALIZED VIEW rebuilds it".to_owned(),
        };
        let cause = cause.or_else(|| {
            supervisor::sources_for_new_shapes(engine, build)
                .map(|_| "reads a view whose columns have changed")
        });
        warnings.extend(cause.map(|cause| format!("{cause}; {remedy}")));
        warnings.into_iter().map(|warning| format!("the view {} {warning}", view.name())).collect()
    }
}

/// Waits until the tasks have read up to these offsets, and have done all that follows from those records.
async fn until_processed(
    engine: &Engine,
    build: &Build,
    mut ends: Ends,
    needs_publication: bool,
) -> Result<(), ClientError> {
    let mut first_seen = BTreeMap::new();
    let mut looks = 0;
    loop {
        let committed = committed(engine, build).await?;
        ends.retain(|partition, end| {
            let Some((_, task)) =
                committed.get(partition).filter(|(offset, task)| offset >= end && task.has_started)
            else {
                return true;
            };
            // A task takes no input while it has a backlog.
            let first = first_seen.entry(partition.clone()).or_insert_with(|| task.clone());
            let is_busy = task.has_backlog && task.inputs == first.inputs
                || task.phase != EpochPhase::Closed && task.long_epochs == first.long_epochs;
            is_busy || needs_publication && !task.is_published
        });
        if ends.is_empty() {
            return Ok(());
        }
        looks += 1;
        sleep(PAUSE.after(looks)).await;
    }
}

/// Waits until a build has the rows for all records that its sources have now; with `needs_publication`, in the view's topic.
pub(super) async fn until_built(
    engine: &Engine,
    build: &Build,
    needs_publication: bool,
) -> Result<(), ClientError> {
    use IsolationLevel::{ReadCommitted, ReadUncommitted};
    let Some(job) = build.running(engine) else { return std::future::pending().await };
    let (sources, exchange) = (job.plan.input_topics(), [job.topics[job.topics.len() - 1].as_str()]);
    // Each round begins when all tasks have sent what follows from the round before. The high watermark has that even without its markers.
    let mut known = ends(engine, &exchange, ReadUncommitted).await?;
    let first = ends(engine, &sources, ReadCommitted).await?.into_iter().chain(known.clone()).collect();
    until_processed(engine, build, first, needs_publication).await?;
    for _ in 0..build.definition().hops {
        let now = ends(engine, &exchange, ReadUncommitted).await?;
        if now == std::mem::replace(&mut known, now.clone()) {
            break;
        }
        until_processed(engine, build, now, false).await?;
    }
    if needs_publication {
        let result = [build.definition().name.as_str()];
        let written = ends(engine, &result, ReadUncommitted).await?;
        while ends(engine, &result, ReadCommitted)
            .await?
            .iter()
            .any(|(partition, stable)| written.get(partition).is_some_and(|end| stable < end))
        {
            sleep(PAUSE.after(1)).await;
        }
    }
    Ok(())
}

/// Ends with the cause if a build will not go on by itself.
async fn until_stuck(engine: &Engine, rights: &Rights, build: &Build) -> ApiError {
    let (mut inputs, mut seconds) = (0, 0);
    loop {
        sleep(Duration::from_secs(1)).await;
        let (error, is_final) = match state(engine, build, true).await {
            Ok(state) => {
                seconds *= usize::from(std::mem::replace(&mut inputs, state.inputs) == state.inputs);
                let is_waiting = state.awaited_snapshots != 0 && build.definition().rules.needs_snapshots;
                let waits =
                    || is_waiting.then(|| "it waits for a snapshot; see ottla connector status".to_owned());
                (
                    state.error(engine, rights, build).or_else(waits),
                    state.is_paused || state.health.error().is_some_and(|error| error.contains(STUCK)),
                )
            }
            Err(error) => (Some(error.message), false),
        };
        seconds += usize::from(error.is_some());
        if let Some(error) = error.filter(|_| is_final || seconds > ERROR_SECONDS_MAX) {
            return ApiError::new(
                40001,
                match &build.definition().name {
                    name if !rights.may_describe(name) => {
                        "a view that it reads is stalled; the cause is visible to that view's owner"
                            .to_owned()
                    }
                    name if *build.job.turn.lock() == Turn::Later => format!(
                        "the view {name} continues unchanged, and its replacement is stalled: {error}; \
                         run CREATE OR REPLACE again to supersede the replacement"
                    ),
                    name => format!("the view {name} exists, but is stalled: {error}"),
                },
            );
        }
    }
}

/// Ends when a view has other builds than these.
async fn until_changed(engine: &Engine, view: &View) {
    let ids = |view: &View| view.builds().map(|build| build.id.clone()).collect::<Vec<_>>();
    while engine.views.get(view.name()).is_some_and(|now| ids(&now) == ids(view)) {
        sleep(PAUSE.after(2)).await;
    }
}

/// Waits until the topic of a view has the rows of its latest definition, for all records that its sources have now.
pub(super) async fn until_caught_up(engine: &Engine, rights: &Rights, name: &str) -> Result<View, ApiError> {
    let (mut order, all) = (vec![name.to_owned()], engine.views.readers(&|_| true));
    for view in all.iter().rev() {
        if order.iter().any(|reader| {
            all.iter().any(|known| known.name() == reader && known.topics().any(|topic| topic == view.name()))
        }) {
            order.push(view.name().to_owned());
        }
    }
    for source in order[1..].iter().rev() {
        until_settled(engine, rights, source).await?;
    }
    until_settled(engine, rights, name).await
}

/// Waits until the build that has just been started for a view writes its topic. The views that it reads may be held.
pub(in crate::server) async fn until_swapped(engine: &Engine, view: &View) -> Result<(), ApiError> {
    Box::pin(until_settled(engine, &engine.rights(&view.current.origin.owner), view.name())).await.map(drop)
}

async fn until_settled(engine: &Engine, rights: &Rights, name: &str) -> Result<View, ApiError> {
    loop {
        let view = engine
            .views
            .get(name)
            .ok_or_else(|| ApiError::new(NO_VIEW, "the view, or a view that it reads, was dropped"))?;
        let build: &Arc<Build> = view.latest();
        let settled = async {
            // A server swaps the next build in.
            while view.next.is_some() || Box::pin(until_built(engine, build, true)).await.is_err() {
                sleep(PAUSE.after(10)).await;
            }
            let is_stale =
                state(engine, build, true).await.is_ok_and(|state| state.staleness != Staleness::None);
            if (is_stale || supervisor::sources_for_new_shapes(engine, build).is_some())
                && supervisor::next_definition(engine, &view)
                    .await
                    .inspect_err(|error| build.note_obstacle(error))
                    .is_ok()
            {
                let deadline = Instant::now() + REBUILD_TIMEOUT;
                while Instant::now() < deadline && build.obstacle.lock().is_none() {
                    sleep(PAUSE.after(2)).await;
                }
            }
        };
        tokio::select! {
            biased;
            () = until_changed(engine, &view) => {}
            () = Box::pin(settled) => if engine.views.get(name).is_some_and(|now| now.latest().id == build.id) {
                return Ok(view.clone());
            },
            error = Box::pin(until_stuck(engine, rights, build)) => return Err(error),
        }
    }
}
