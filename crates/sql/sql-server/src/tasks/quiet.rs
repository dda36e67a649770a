//! Lets windows close although some partitions send no rows.
//!
//! A task cannot tell a quiet partition from one that another thread or server has yet to read. So a runner notes the
//! highest time that each task has seen, and waits until the query's group has committed all that its topics hold at that
//! moment, topic by topic in the order in which rows pass them. Rows that arrive afterwards were written after the noted
//! ones, so they would be as late in a query that has kept up. The noted times then become the watermarks.
//!
//! A join as of a time releases its rows by the same check, which then begins with the queries that fill its sources.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::{Admin, ClientError, OffsetAndMetadata, TopicPartition};
use ottla_io::Backoff;
use ottla_sql::plan::Plan;
use ottla_sql::topics::{list_offsets_with, partitions_of};
use tokio::task::JoinSet;

use super::runner::Job;
use super::task::{Mark, Task, sent_and_arrived};
use super::watermarks::{StageTimes, holders};

/// How long a partition may be silent before it counts as quiet. Producers send each partition's batch at another moment.
pub(super) const QUIET_AFTER: Duration = Duration::from_secs(1);

/// In place of the number of a runner, for the error that rows wait for a query that does not run.
const UPSTREAM: usize = usize::MAX;

/// The pause between two looks at the committed offsets.
const PAUSE: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));

/// How far a stage had come in each task, by partition.
pub(super) type Times = Vec<(i32, Mark)>;

/// The checks of a runner. They run beside it, and end with it.
#[derive(Debug, Default)]
pub(super) struct QuietChecks {
    checks: JoinSet<(usize, Times)>,
    /// The stages with a running check.
    stages: BTreeSet<usize>,
}

impl QuietChecks {
    /// Advances watermarks by the checks that have ended, and starts checks for those that wait. Returns whether any has
    /// advanced.
    pub(super) fn poll(&mut self, job: &Arc<Job>, admin: &Admin, tasks: &mut BTreeMap<i32, Task>) -> bool {
        let mut has_advanced = false;
        while let Some(Ok((stage, times))) = self.checks.try_join_next() {
            self.stages.remove(&stage);
            for (number, time) in times {
                if let Some(task) = tasks.get_mut(&number) {
                    task.advance(stage, time);
                    has_advanced = true;
                }
            }
        }
        for (stage, times) in waiting_stages(tasks) {
            if self.stages.insert(stage) {
                self.checks.spawn(check(Arc::clone(job), admin.clone(), stage, times));
            }
        }
        has_advanced
    }
}

/// The stages whose watermarks wait in any of the tasks.
pub(super) fn waiting_stages(tasks: &BTreeMap<i32, Task>) -> BTreeMap<usize, Times> {
    let mut stages: BTreeMap<usize, Times> = BTreeMap::new();
    for (number, task) in tasks {
        for (stage, time) in task.waiting() {
            stages.entry(stage).or_default().push((*number, time));
        }
    }
    stages
}

/// Returns its arguments once the times are safe as watermarks.
async fn check(job: Arc<Job>, admin: Admin, stage: usize, times: Times) -> (usize, Times) {
    loop {
        tokio::time::sleep(QUIET_AFTER).await;
        match until_received(&job, &admin, stage).await {
            Ok(()) => return (stage, times),
            Err(error) => {
                tracing::warn!(query = job.query_id, %error, "rows are delayed, because the source offsets cannot be read")
            }
        }
    }
}

/// Waits until a stage has processed the rows of all records that the sources have now.
async fn until_received(job: &Job, admin: &Admin, stage: usize) -> Result<(), ClientError> {
    if job.plan.waiting_nodes().any(|(node, _)| job.plan.stage_number(node) == stage) {
        let report = |obstacle: Option<String>| match obstacle {
            Some(obstacle) => job.status.set_error(UPSTREAM, obstacle),
            None => job.status.clear_error(UPSTREAM),
        };
        let caught_up = job.upstream.until_caught_up(&job.query_id, &job.plan, &report).await;
        report(None);
        caught_up?;
    }
    let query = Watched { plan: &job.plan, group: &job.group, topics: &job.topics, has_ended: &|| false };
    until_processed(&query, admin, stage).await
}

/// A query whose committed offsets are awaited.
pub(super) struct Watched<'a> {
    pub(super) plan: &'a Plan,
    pub(super) group: &'a str,
    /// The topics of the plan's inputs, then the repartition topics.
    pub(super) topics: &'a [String],
    pub(super) has_ended: &'a (dyn Fn() -> bool + Sync),
}

/// Waits until a query has committed the records that its topics have now, up to those of a stage.
async fn until_processed(query: &Watched<'_>, admin: &Admin, stage: usize) -> Result<(), ClientError> {
    let sources = query.plan.inputs.len();
    for (input, topic) in query.topics[..sources + stage].iter().enumerate() {
        let partitions = partitions_of(admin, topic).await?;
        let writer = input.checked_sub(sources);
        if let Some(writer) = writer.filter(|writer| !holders(query.plan, *writer).is_empty()) {
            until_closed(query, admin, &partitions, writer).await?;
        }
        // The high watermark, since the records of a transaction are not visible in all partitions at once.
        let ends = list_offsets_with(admin, &partitions, OffsetSpec::Latest, IsolationLevel::ReadUncommitted)
            .await?;
        let is_read = |partition: &TopicPartition, committed: &OffsetAndMetadata| {
            ends.get(partition).is_none_or(|end| committed.offset >= *end)
        };
        until_committed(query, admin, partitions, is_read).await?;
    }
    Ok(())
}

/// Waits until a query has written the results of all records that its sources have now.
pub(super) async fn until_written(query: &Watched<'_>, admin: &Admin) -> Result<(), ClientError> {
    let last = query.plan.repartitions.len();
    until_processed(query, admin, last).await?;
    if holders(query.plan, last).is_empty() {
        return Ok(());
    }
    until_closed(query, admin, &partitions_of(admin, &query.topics[0]).await?, last).await
}

/// Waits until an earlier stage has sent the rows that it holds back for the times that it has seen.
async fn until_closed(
    query: &Watched<'_>,
    admin: &Admin,
    partitions: &[TopicPartition],
    stage: usize,
) -> Result<(), ClientError> {
    let (mut seen, mut got) = (BTreeMap::new(), BTreeMap::new());
    let is_closed = |partition: &TopicPartition, committed: &OffsetAndMetadata| {
        let times = StageTimes::read(&committed.metadata, stage);
        let rows = sent_and_arrived(&committed.metadata, stage);
        let has_sent =
            rows.is_none_or(|(sent, arrived)| sent >= *got.entry(partition.partition).or_insert(arrived));
        times.is_none_or(|times| times.closed >= *seen.entry(partition.partition).or_insert(times.latest))
            && has_sent
    };
    until_committed(query, admin, partitions.to_vec(), is_closed).await
}

/// Waits until each partition has a committed offset that meets a condition.
async fn until_committed(
    query: &Watched<'_>,
    admin: &Admin,
    mut partitions: Vec<TopicPartition>,
    mut is_met: impl FnMut(&TopicPartition, &OffsetAndMetadata) -> bool,
) -> Result<(), ClientError> {
    let group = query.group.into();
    let mut looks = 0;
    loop {
        for (partition, committed) in admin.list_group_offsets(&group, Some(&partitions), false).await? {
            if committed?.is_some_and(|committed| is_met(&partition, &committed)) {
                partitions.retain(|other| *other != partition);
            }
        }
        if partitions.is_empty() || (query.has_ended)() {
            return Ok(());
        }
        looks += 1;
        tokio::time::sleep(PAUSE.after(looks)).await;
    }
}
