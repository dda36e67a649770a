//! What differs between the runners of a plan of streaming SQL and those of a materialized view.

use std::time::Duration;

use futures_util::future::{BoxFuture, LocalBoxFuture};
use ottla_client::consumer::{Consumer, ConsumerGroupMetadata, ConsumerRecords};
use ottla_sql::plan::Plan;

use super::RunnerTasks;
use crate::tasks::positions::Starts;
use crate::tasks::runner::{Job, RunError};

pub(super) type LocalDone<'a> = LocalBoxFuture<'a, Result<(), RunError>>;
pub(super) type Done<'a> = BoxFuture<'a, Result<(), RunError>>;

/// The sizes and times that suit a kind of query.
#[derive(Debug, Clone, Copy)]
pub(in crate::tasks) struct Tuning {
    pub(in crate::tasks) batch_bytes: usize,
    pub(in crate::tasks) buffer_bytes: usize,
    pub(in crate::tasks) record_bytes_max: usize,
    pub(in crate::tasks) poll_records_max: usize,
    /// Without the time for answers of models.
    pub(in crate::tasks) poll_interval_max: Duration,
    pub(in crate::tasks) commits_backlog_seldom: bool,
}

/// Turns the records of a runner's tasks into state and output. The runner has their offsets, stores, transaction and recovery.
pub(in crate::tasks) trait Processor: Sync {
    fn tuning(&self) -> Tuning;

    /// Whether it writes the same records when a recovery makes it read its input again.
    fn repeats_rows(&self) -> bool;

    /// Loads what the query needs before the runner joins its group.
    fn prepare<'a>(&'a self, job: &'a Job) -> Done<'a>;

    /// Continues the tasks whose stores have just been restored.
    fn open<'a>(&'a self, runner: &'a mut RunnerTasks, starts: &'a mut Starts) -> Done<'a>;

    /// Makes the result's topic fit the state after a recovery.
    fn repair_result<'a>(&'a self, runner: &'a mut RunnerTasks, group: &'a ConsumerGroupMetadata)
    -> Done<'a>;

    fn process<'a>(
        &'a self,
        runner: &'a mut RunnerTasks,
        consumer: &'a Consumer,
        records: &'a ConsumerRecords,
        is_paused: bool,
    ) -> LocalDone<'a>;

    /// Commits the transaction, and then the changes to the stores.
    fn end_commit<'a>(&'a self, runner: &'a mut RunnerTasks, changelogs: super::LastChanges) -> Done<'a>;
}

impl Processor for Plan {
    fn tuning(&self) -> Tuning {
        Tuning {
            batch_bytes: 32 << 10,
            buffer_bytes: 8 << 20,
            record_bytes_max: 1 << 20,
            // Models answer for each row between two polls.
            poll_records_max: if self.models.is_empty() {
                2000
            } else {
                ottla_sql::models::rows_at_once(&self.models)
            },
            poll_interval_max: Duration::from_secs(300),
            commits_backlog_seldom: false,
        }
    }

    fn repeats_rows(&self) -> bool {
        true
    }

    fn prepare<'a>(&'a self, job: &'a Job) -> Done<'a> {
        Box::pin(job.load_predictors())
    }

    fn open<'a>(&'a self, runner: &'a mut RunnerTasks, starts: &'a mut Starts) -> Done<'a> {
        Box::pin(async move {
            let mut answered = std::collections::BTreeMap::new();
            for (partition, position) in &starts.positions {
                if let Some(task) = runner.tasks.get_mut(&partition.partition) {
                    task.load_times(&position.metadata);
                }
                answered
                    .insert(partition.clone(), (position.offset, super::answers_since(&position.metadata)));
            }
            if self.models.is_empty() { Ok(()) } else { runner.find_answers(answered).await }
        })
    }

    fn repair_result<'a>(
        &'a self,
        runner: &'a mut RunnerTasks,
        group: &'a ConsumerGroupMetadata,
    ) -> Done<'a> {
        let is_new = runner.recovery.as_ref().is_some_and(|recovery| recovery.has_new_result);
        Box::pin(async move { if is_new { runner.fill_result(group).await } else { Ok(()) } })
    }

    fn process<'a>(
        &'a self,
        runner: &'a mut RunnerTasks,
        consumer: &'a Consumer,
        records: &'a ConsumerRecords,
        _: bool,
    ) -> LocalDone<'a> {
        Box::pin(runner.process(consumer, records))
    }

    fn end_commit<'a>(&'a self, runner: &'a mut RunnerTasks, changelogs: super::LastChanges) -> Done<'a> {
        Box::pin(runner.end_commit(changelogs))
    }
}
