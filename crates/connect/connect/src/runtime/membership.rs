//! The membership of this worker in the group of workers, whose leader deals out the tasks.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::{Client, ClientError, GroupMember, GroupMemberConfig};
use ottla_connect_core::workers::{PROTOCOL, PROTOCOL_TYPE, assignments, read_tasks, write_tasks};
use ottla_connect_core::{TaskId, all_tasks};
use ottla_wire::ErrorCode;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::state::State;
use super::topic_log::TopicLog;

/// After so long without a heartbeat, others take over a worker's tasks.
pub(super) const SESSION_TIMEOUT: Duration = Duration::from_secs(10);

/// Members learn of a rebalance by their heartbeats.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// The pause after a failure.
const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// What the group has assigned to this worker.
#[derive(Debug, Clone, Default)]
pub(super) struct Assignment {
    pub(super) generation: i32,
    pub(super) tasks: Vec<TaskId>,
    /// For the leader, all tasks that it has dealt out.
    pub(super) leads: Option<Vec<TaskId>>,
    /// Why the worker is in no group.
    pub(super) problem: Option<String>,
}

/// The membership.
pub(super) struct Membership {
    pub(super) assignment: watch::Receiver<Assignment>,
    again: Arc<Notify>,
    end: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl Membership {
    /// Joins the group, and stays until it is [left](Self::leave).
    pub(super) fn start(
        client: Client,
        (group_id, instance): (&str, &str),
        state: State,
        configs: TopicLog,
    ) -> Self {
        let (end, mut ended) = watch::channel(false);
        let (sender, assignment) = watch::channel(Assignment::default());
        let config = GroupMemberConfig {
            group_id: group_id.into(),
            group_instance_id: Some(instance.into()),
            protocol_type: PROTOCOL_TYPE.into(),
            protocol: PROTOCOL.into(),
            session_timeout: SESSION_TIMEOUT,
        };
        let again = Arc::new(Notify::new());
        let mut member = Member {
            member: GroupMember::new(client, config),
            group_id: group_id.to_owned(),
            state,
            configs,
            assignment: sender,
            again: Arc::clone(&again),
            failing_since: None,
        };
        let task = tokio::spawn(async move {
            tokio::select! {
                () = member.run() => {}
                _ = ended.wait_for(|ended| *ended) => {}
            }
            member.member.leave().await;
        });
        Self { assignment, again, end, task }
    }

    /// Has the group deal out the tasks anew.
    pub(super) fn rebalance(&self) {
        self.again.notify_one();
    }

    /// Leaves the group. Other workers take over the tasks at once.
    pub(super) async fn leave(self) {
        self.end.send_replace(true);
        let _ = self.task.await;
    }
}

struct Member {
    member: GroupMember,
    group_id: String,
    state: State,
    configs: TopicLog,
    assignment: watch::Sender<Assignment>,
    again: Arc<Notify>,
    /// The first failure since the worker has last joined.
    failing_since: Option<Instant>,
}

impl Member {
    async fn run(&mut self) {
        loop {
            if let Err(error) = self.join_and_stay().await {
                self.note(&error);
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
        }
    }

    fn note(&mut self, error: &ClientError) {
        let is_recent = self.failing_since.get_or_insert_with(Instant::now).elapsed() < SESSION_TIMEOUT;
        let problem = match error.code() {
            ErrorCode::InconsistentGroupProtocol => {
                let group = &self.group_id;
                format!("Java Connect workers are still running in the group {group}: stop them first")
            }
            ErrorCode::RebalanceInProgress | ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration => {
                return;
            }
            // The coordinator of a new cluster loads or moves.
            code if code.is_retriable() && is_recent => return,
            _ => format!("the worker cannot join the group {}: {error}", self.group_id),
        };
        self.assignment.send_if_modified(|assignment| {
            let is_new = assignment.problem.as_ref() != Some(&problem);
            if is_new {
                tracing::warn!("{problem}");
                assignment.problem = Some(problem);
            }
            is_new
        });
    }

    /// Joins the group, and stays until its next rebalance.
    async fn join_and_stay(&mut self) -> Result<(), ClientError> {
        let running = write_tasks(&self.assignment.borrow().tasks);
        let joined = self.member.join(running).await?;
        let mut dealt = None;
        let mut shares = Vec::new();
        if joined.is_leader && !joined.keeps_assignments {
            let caught_up = self.configs.catch_up().await;
            caught_up.map_err(ClientError::Invalid)?;
            let tasks = all_tasks(&self.state.read().connectors);
            let members = joined.members.iter().map(|(id, metadata)| (id.as_str(), &**metadata));
            shares = assignments(tasks.clone(), members);
            dealt = Some(tasks);
        }
        let shares = shares.into_iter().map(|(member, tasks)| (member.into(), tasks)).collect();
        let tasks = read_tasks(&self.member.sync(shares).await?);
        self.failing_since = None;
        let (generation, leads) = (joined.generation_id, dealt.clone());
        self.assignment.send_replace(Assignment { generation, tasks, leads, problem: None });
        if joined.is_leader && joined.keeps_assignments {
            // After a crash the leader has its old tasks at once. Only another round tells it about the others.
            return Ok(());
        }
        self.stay(dealt).await
    }

    async fn stay(&mut self, dealt: Option<Vec<TaskId>>) -> Result<(), ClientError> {
        loop {
            tokio::select! {
                () = self.again.notified() => {
                    // The last rebalance may have dealt out the new tasks already.
                    if dealt.as_ref() != Some(&all_tasks(&self.state.read().connectors)) {
                        return Ok(());
                    }
                }
                () = tokio::time::sleep(HEARTBEAT_INTERVAL) => {}
            }
            match self.member.heartbeat().await {
                Err(error) if error.code() == ErrorCode::RebalanceInProgress => return Ok(()),
                answer => answer?,
            }
        }
    }
}
