//! Runs the tasks that the group assigns to this worker, and does the leader's work if it leads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_core::{Change, TaskId, WantedTask, all_tasks, task_settings, wanted_tasks};
use ottla_connect_data::topics::State;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;

use super::java::needs_java;
use super::leader::Leader;
use super::membership::{Assignment, Membership};
use super::rights::Owner;
use super::standby::Standby;
use super::task::{Order, Task};
use super::worker::Worker;

/// How long a task may take to stop, before its successor starts nevertheless.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// The pause after a failure of the leader's work.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The tasks of this worker.
pub(super) struct Herder {
    worker: Arc<Worker>,
    membership: Membership,
    changes: mpsc::UnboundedReceiver<Change>,
    requests: mpsc::UnboundedReceiver<Request>,
    running: BTreeMap<TaskId, Running>,
    /// Tasks that are about to end; their successors wait for them.
    ending: BTreeMap<TaskId, JoinHandle<()>>,
    leader: Option<Leader>,
    /// The tasks for which the leader has asked the group for new shares.
    asked_for: Option<Vec<TaskId>>,
}

/// What the REST API asks of the worker.
pub(super) enum Request {
    /// To restart a task.
    Restart(TaskId),
    /// To answer once all changes that it knows of are carried out, and their tasks dealt out.
    Settle(oneshot::Sender<()>),
}

struct Running {
    wanted: WantedTask,
    orders: watch::Sender<Order>,
    task: JoinHandle<()>,
}

impl Herder {
    pub(super) fn new(
        worker: Arc<Worker>,
        membership: Membership,
        changes: mpsc::UnboundedReceiver<Change>,
        requests: mpsc::UnboundedReceiver<Request>,
    ) -> Self {
        let (running, ending) = (BTreeMap::new(), BTreeMap::new());
        Self { worker, membership, changes, requests, running, ending, leader: None, asked_for: None }
    }

    /// Works until `stopped`, then ends all tasks and leaves the group.
    pub(super) async fn run(mut self, mut stopped: watch::Receiver<bool>) {
        let mut assignment = Assignment::default();
        // A leader whose work failed tries again, although nothing changes.
        let mut is_settled = true;
        let mut waiting: Vec<oneshot::Sender<()>> = Vec::new();
        let mut standby = Standby::default();
        loop {
            let mut due = BTreeSet::new();
            tokio::select! {
                _ = stopped.wait_for(|stopped| *stopped) => break,
                changed = self.membership.assignment.changed() => if changed.is_err() { break },
                Some(change) = self.changes.recv() => due.extend(self.restarted_by(&change)),
                Some(request) = self.requests.recv() => match request {
                    Request::Restart(task) => drop(due.insert(task)),
                    Request::Settle(sender) => waiting.push(sender),
                },
                () = tokio::time::sleep(RETRY_PAUSE), if !is_settled => {}
            }
            while let Ok(change) = self.changes.try_recv() {
                due.extend(self.restarted_by(&change));
            }
            let new = self.membership.assignment.borrow_and_update().clone();
            if new.generation != assignment.generation {
                self.follow_leadership(&new).await;
            }
            assignment = new;

            if !standby.may_run(&self.worker).await {
                self.worker.java.set_needed(false);
                self.stop_all();
                is_settled = false;
                continue;
            }

            // Without a place in the group, other workers may run all connectors.
            self.worker.java.set_needed(assignment.problem.is_none() && needs_java(&self.worker));
            // The leader's writes wait for as long as a topic is not writable, which must not keep the node from stopping.
            is_settled = tokio::select! {
                is_settled = self.lead(&assignment) => is_settled,
                _ = stopped.wait_for(|stopped| *stopped) => break,
            };
            for task in due {
                self.stop(&task);
            }
            self.reconcile(&assignment);
            if is_settled && !self.awaits_shares(&assignment) {
                for waiting in waiting.drain(..) {
                    // The request may have been given up.
                    let _ = waiting.send(());
                }
            }
        }
        self.end().await;
    }

    async fn follow_leadership(&mut self, assignment: &Assignment) {
        if let Some(mut leader) = self.leader.take() {
            leader.close().await;
        }
        self.asked_for = None;
        let leads = assignment.leads.is_some();
        self.leader = leads.then(|| Leader::new(Arc::clone(&self.worker), assignment.generation));
    }

    /// Does the leader's work, and has the tasks dealt out anew if there are others. Returns whether all is done.
    async fn lead(&mut self, assignment: &Assignment) -> bool {
        let (Some(leader), Some(dealt)) = (&mut self.leader, &assignment.leads) else { return true };
        let is_settled = match leader.settle().await {
            Ok(is_settled) => is_settled,
            Err(error) => {
                tracing::warn!(error, "cannot write the task configurations at the moment");
                return false;
            }
        };
        let tasks = all_tasks(&self.worker.state.read().connectors);
        if tasks != *dealt && self.asked_for.as_ref() != Some(&tasks) {
            self.asked_for = Some(tasks);
            self.membership.rebalance();
        }
        is_settled
    }

    /// Whether the leader has tasks that the group has not dealt out yet.
    fn awaits_shares(&self, assignment: &Assignment) -> bool {
        let dealt = assignment.leads.as_ref();
        dealt.is_some_and(|dealt| *dealt != all_tasks(&self.worker.state.read().connectors))
    }

    /// The tasks that a request of the user restarts.
    fn restarted_by(&self, change: &Change) -> Vec<TaskId> {
        let Change::Restart { connector, include_tasks: true, only_failed } = change else {
            return Vec::new();
        };
        let of_connector = self.running.iter().filter(|(id, _)| id.connector == *connector);
        // Tasks end by themselves only when they have failed.
        let due = of_connector.filter(|(_, running)| !only_failed || running.task.is_finished());
        due.map(|(id, _)| id.clone()).collect()
    }

    /// Starts, pauses and ends tasks, until those run that this worker is to run.
    fn reconcile(&mut self, assignment: &Assignment) {
        let wanted = wanted_tasks(&assignment.tasks, &self.worker.state.read().connectors);
        let outdated = |(id, running): (&TaskId, &Running)| {
            let is_current =
                wanted.get(id).is_some_and(|wanted| wanted.generation == running.wanted.generation);
            (!is_current).then(|| id.clone())
        };
        let outdated: Vec<TaskId> = self.running.iter().filter_map(outdated).collect();
        outdated.iter().for_each(|id| self.stop(id));

        super::state_dirs::remove_unused(&self.worker);

        for (id, wanted) in wanted {
            let order = if wanted.is_paused { Order::Pause } else { Order::Run };
            match self.running.get_mut(&id) {
                Some(running) => {
                    running.wanted = wanted;
                    running.orders.send_if_modified(|known| std::mem::replace(known, order) != order);
                }
                None => {
                    let before = self.ending.remove(&id);
                    if let Some(running) = self.start(&id, wanted, order, assignment.generation, before) {
                        self.running.insert(id, running);
                    }
                }
            }
        }
        self.ending.retain(|_, task| !task.is_finished());
        let known = self.worker.state.read();
        self.worker.config.metrics.retain(|connector| known.connectors.get(connector).is_some());
    }

    fn start(
        &self,
        id: &TaskId,
        wanted: WantedTask,
        order: Order,
        generation: i32,
        before: Option<JoinHandle<()>>,
    ) -> Option<Running> {
        let known = self.worker.state.read();
        let entry = known.connectors.get(&id.connector)?;
        let (settings, owner) = (task_settings(entry, id.task)?, Owner::read(entry.owner.as_deref()));
        drop(known);
        let built_in = self.worker.config.plugins.built_in(settings.get("connector.class")?)?;
        let (orders, received) = watch::channel(order);
        let task =
            Task::new(Arc::clone(&self.worker), id.clone(), built_in, settings, owner, received, generation);
        let mut failed = task.status(State::Failed, None);
        let (worker, id) = (Arc::clone(&self.worker), id.clone());
        let task = tokio::spawn(async move {
            if let Some(before) = before {
                let _ = tokio::time::timeout(STOP_TIMEOUT, before).await;
            }

            let running = task.run();
            #[cfg(feature = "jemalloc")]
            let running = super::arena::share(running);

            // A bug in a connector ends its task, and nothing else.
            if let Err(error) = tokio::spawn(running).await {
                failed.trace = Some(format!("internal error in the connector: {error}"));
                worker.report_task(&id, failed).await;
            }
        });
        Some(Running { wanted, orders, task })
    }

    /// Tells a task to stop, without waiting for its end.
    fn stop(&mut self, id: &TaskId) {
        if let Some(running) = self.running.remove(id) {
            running.orders.send_replace(Order::Stop);
            self.worker.config.metrics.remove(id);
            self.ending.insert(id.clone(), running.task);
        }
    }

    fn stop_all(&mut self) {
        let ids: Vec<TaskId> = self.running.keys().cloned().collect();
        ids.iter().for_each(|id| self.stop(id));
    }

    async fn end(mut self) {
        self.stop_all();
        let ended = async {
            for task in std::mem::take(&mut self.ending).into_values() {
                let _ = task.await;
            }
        };
        let _ = tokio::time::timeout(STOP_TIMEOUT, ended).await;
        if let Some(mut leader) = self.leader.take() {
            leader.close().await;
        }
        self.membership.leave().await;
    }
}
