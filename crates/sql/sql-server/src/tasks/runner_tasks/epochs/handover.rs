//! Stops a build whose next rows would be wrong, and passes its state to the build that replaces it. Both run on the same server.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_sql_state::Failure;
use ottla_sql_state::state::Committed;
use ottla_sql_state::views::{Person, Progress, Staleness, ViewTask};
use tokio::sync::{mpsc, oneshot};

use super::Epochs;
use crate::tasks::runner::RunError;
use crate::tasks::runner_tasks::views::stuck;
use crate::tasks::view_job::ViewJob;

/// How often a halted build checks whether it may publish its appended rows.
const RETRY: Duration = Duration::from_millis(250);

/// The state of a halted build.
#[derive(Debug)]
pub(in crate::tasks) struct Handover {
    offsets: BTreeMap<TopicPartition, i64>,
    tasks: BTreeMap<i32, (Committed, Progress)>,
    /// The state stays as it is until this is dropped. It closes if the runner ends before that.
    lease: oneshot::Sender<()>,
}

impl Epochs<'_> {
    fn any_task(&self, test: fn(&Progress) -> bool) -> bool {
        self.runner.views.values().any(|task| test(&task.progress))
    }

    fn change_tasks(&mut self, change: impl Fn(&mut Progress)) {
        self.runner.views.values_mut().for_each(|task| change(&mut task.progress));
        self.runner.has_changes = true;
    }

    /// Waits for the end of the build if another one must replace it. If that is refused, the runner restarts and continues.
    pub(in crate::tasks) async fn halt_if_replaced(&mut self) -> Result<(), RunError> {
        let has_false_rows = self.view.is_outdated.load(Ordering::Relaxed)
            || self.any_task(|task| task.staleness == Staleness::Diverged);
        let must_halt = self.any_task(|task| task.is_halted)
            || self.view.heir.lock().is_some()
            || has_false_rows && self.is_published() && !self.view.is_irreplaceable.load(Ordering::Relaxed);
        if must_halt { Box::pin(self.halt()).await } else { Ok(()) }
    }

    async fn halt(&mut self) -> Result<(), RunError> {
        if self.runner.views.values().any(ViewTask::has_work) {
            self.settle(BTreeMap::new()).await?;
        }
        // An heir has no other copy of appended rows.
        if !self.circuit.keeps_rows() && !self.any_task(|task| task.staleness == Staleness::Diverged) {
            self.send_changes().await?;
        }
        self.change_tasks(|task| {
            task.is_halted = true;
            task.staleness = task.staleness.max(Staleness::Narrow);
        });
        self.store_and_commit().await?;
        self.runner.share.set_active(false);

        while !self.view.is_irreplaceable.load(Ordering::Relaxed) || self.view.heir.lock().is_some() {
            if !self.circuit.keeps_rows() {
                self.runner.publish(self.view, &self.group).await?;
            }
            let heir = self.view.heir.lock().take_if(|_| self.circuit.keeps_rows() || self.is_published());
            match heir {
                Some(heir) => self.hand_over(heir).await,
                None => _ = tokio::time::timeout(RETRY, self.view.wake.notified()).await,
            }
        }

        self.change_tasks(|task| task.is_halted = false);
        self.commit().await?;
        Err(RunError::Changed)
    }

    async fn hand_over(&self, heir: oneshot::Sender<Handover>) {
        self.view.is_irreplaceable.store(false, Ordering::Relaxed);
        let (lease, ended) = oneshot::channel();
        let tasks =
            self.runner.views.iter().map(|(number, view)| {
                (*number, (self.runner.tasks[number].committed(), view.progress.clone()))
            });
        let _ = heir.send(Handover { offsets: self.runner.offsets.clone(), tasks: tasks.collect(), lease });
        let _ = ended.await;
    }

    /// Takes over the state and the offsets of the predecessor, if the definition says so and that has not happened yet.
    pub(super) async fn inherit(&mut self) -> Result<(), RunError> {
        if !self.view.definition.inherits() || self.any_task(|task| task.has_inherited) {
            return Ok(());
        }

        let predecessor = self.view.predecessor.lock().upgrade();
        match predecessor {
            // A recovery has taken the build back to its start.
            None => self.change_tasks(|task| task.has_gap = true),
            // Nothing says which part it has, so a further build begins again.
            Some(_) if self.any_task(|task| task.is_inheriting) => {
                if self.view.is_irreplaceable.load(Ordering::Relaxed) {
                    return Err(stuck(Failure(
                        "it has received only part of the state of the view that it replaces".to_owned(),
                    )));
                }
                return self.halt().await;
            }
            Some(predecessor) => self.take_over(&predecessor).await?,
        }
        self.change_tasks(|task| {
            task.is_inheriting = false;
            task.has_inherited = true;
        });
        Ok(())
    }

    async fn take_over(&mut self, predecessor: &ViewJob) -> Result<(), RunError> {
        let (request, answer) = oneshot::channel();
        *predecessor.heir.lock() = Some(request);
        predecessor.wake.notify_one();
        let Handover { mut offsets, tasks, lease } = answer.await.map_err(|_| RunError::Changed)?;

        self.change_tasks(|task| task.is_inheriting = true);
        self.settle(BTreeMap::new()).await?;
        let erased = predecessor.erased.lock().clone();
        self.view.has_erased.store(erased.is_some(), Ordering::Relaxed);
        let mut failed = 0;
        for (number, (entries, _)) in &tasks {
            failed += self.convert(predecessor, *number, entries.clone(), erased.clone()).await?;
        }
        if lease.is_closed() {
            return Err(RunError::Changed);
        }

        offsets.retain(|partition, _| self.view.definition.inherits_topic(&partition.topic));
        self.runner.offsets.extend(offsets);

        // The rows that have failed before the first operator are in no state, and stay missing.
        let counted: i64 = self.runner.views.values().map(|task| task.progress.left_out).sum();
        failed += (tasks.values().map(|(_, old)| old.left_out).sum::<i64>() - counted).max(0);
        let sources =
            self.view.definition.sources.iter().enumerate().filter(|(_, source)| source.is_inherited);
        let bits = sources.fold(0, |bits, (index, _)| bits | Progress::bit_of(index));
        for (ViewTask { progress, .. }, (_, old)) in self.runner.views.values_mut().zip(tasks.into_values()) {
            progress.left_out += std::mem::take(&mut failed);
            progress.misfits += old.misfits;
            progress.late += old.late;
            progress.overtaken += old.overtaken;
            progress.has_late_versions |= old.has_late_versions;
            if !self.circuit.timed_sources().is_empty() {
                progress.latest_misfits = old.latest_misfits;
            }
            progress.has_gap |= old.has_gap || old.staleness == Staleness::Diverged;
            progress.has_overlap |= old.has_overlap;
            progress.lacks_displaced |= old.lacks_displaced;
            progress.awaited_snapshots |= old.awaited_snapshots & bits;
            progress.inherited_rows = old.next_row;
            let is_inherited = |source: usize| self.circuit.inherits_source(source);
            progress.times = old
                .times
                .into_iter()
                .enumerate()
                .map(|(source, time)| if is_inherited(source) { time } else { 0 })
                .collect();
        }
        Ok(())
    }

    /// Returns the number of rows for which the query fails now.
    async fn convert(
        &mut self,
        predecessor: &ViewJob,
        number: i32,
        entries: Committed,
        erased: Option<Arc<dyn Person>>,
    ) -> Result<i64, RunError> {
        let old = Arc::clone(predecessor.circuit().await.map_err(RunError::Query)?);
        let new = Arc::clone(self.view.circuit().await.map_err(RunError::Query)?);
        let task = (number, self.view.tasks);
        let (sender, mut changes) = mpsc::channel(1);
        let scan = tokio::task::spawn_blocking(move || {
            new.inherit(&*old, &entries, task, erased.as_deref(), &mut |task, bytes| {
                sender.blocking_send((task, bytes)).is_ok()
            })
        });

        while let Some((task, bytes)) = changes.recv().await {
            self.runner.views.entry(task).and_modify(|task| task.deliver(bytes));
            self.settle(BTreeMap::new()).await?;
        }
        match scan.await.map_err(|error| RunError::Query(error.to_string()))? {
            Ok(inherited) => {
                self.change_tasks(|task| task.lacks_displaced |= inherited.lacks_rows);
                Ok(inherited.failed)
            }
            // The supervisor abandons this build.
            Err(Failure(cause)) => {
                *self.view.conversion_error.lock() = Some(cause);
                std::future::pending().await
            }
        }
    }
}
