//! A member of a streams group.

use std::collections::BTreeMap;

use ottla_wire::KafkaString;
use ottla_wire::api::streams_group_heartbeat::KeyValue;
use ottla_wire::messages::StreamsGroupHeartbeatRequest;

use super::tasks::{TaskIds, Tasks, each, has};
use crate::outcome::RequestContext;

/// The epoch of a static member that has left for a restart.
pub(crate) const AWAY: i32 = -2;

/// Progress of a member towards the target assignment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamsMemberState {
    /// It has its whole target assignment.
    Stable,
    /// It must revoke tasks before it gets others.
    UnrevokedTasks,
    /// It waits for tasks that other processes have not revoked.
    UnreleasedTasks,
    /// A state of a later release.
    Unknown(i8),
}

impl StreamsMemberState {
    pub(super) fn from_id(id: i8) -> Self {
        match id {
            1 => Self::Stable,
            2 => Self::UnrevokedTasks,
            3 => Self::UnreleasedTasks,
            other => Self::Unknown(other),
        }
    }

    pub(super) const fn id(self) -> i8 {
        match self {
            Self::Stable => 1,
            Self::UnrevokedTasks => 2,
            Self::UnreleasedTasks => 3,
            Self::Unknown(id) => id,
        }
    }
}

/// Where a member answers interactive queries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueryEndpoint {
    /// Its host.
    pub host: KafkaString,
    /// Its port.
    pub port: u16,
}

/// The member epochs in which active tasks were assigned.
pub(super) type TaskEpochs = BTreeMap<KafkaString, BTreeMap<i32, i32>>;

/// A member of a streams group: one thread of the application.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsMember {
    /// The id, which the client generates.
    pub id: KafkaString,
    /// The group epoch that the member has reached.
    pub epoch: i32,
    /// The epoch before, which the client may still have if it missed a response.
    pub previous_epoch: i32,
    /// Progress towards the target assignment.
    pub state: StreamsMemberState,
    /// The instance id of a static member, which keeps its tasks while it restarts.
    pub instance_id: Option<KafkaString>,
    /// The client's rack.
    pub rack_id: Option<KafkaString>,
    /// Its client id.
    pub client_id: KafkaString,
    /// The client's address.
    pub client_host: KafkaString,
    /// How long it may take to revoke tasks, in milliseconds.
    pub rebalance_timeout_ms: i32,
    /// Epoch of the topology that it runs.
    pub topology_epoch: i32,
    /// Its process, whose members share a state directory.
    pub process_id: KafkaString,
    /// Its endpoint for interactive queries.
    pub endpoint: Option<QueryEndpoint>,
    /// Tags from the application's configuration.
    pub client_tags: BTreeMap<KafkaString, KafkaString>,
    /// Its tasks.
    pub assigned: Tasks,
    /// Tasks that it must revoke and may still be running.
    pub revoking: Tasks,
    /// For the active tasks of both.
    pub(super) task_epochs: TaskEpochs,
}

impl StreamsMember {
    /// A member without a topology.
    pub(super) fn new(id: KafkaString) -> Self {
        Self {
            id,
            epoch: 0,
            previous_epoch: 0,
            state: StreamsMemberState::Stable,
            instance_id: None,
            rack_id: None,
            client_id: KafkaString::EMPTY,
            client_host: KafkaString::EMPTY,
            rebalance_timeout_ms: -1,
            topology_epoch: -1,
            process_id: KafkaString::EMPTY,
            endpoint: None,
            client_tags: BTreeMap::new(),
            assigned: Tasks::default(),
            revoking: Tasks::default(),
            task_epochs: TaskEpochs::new(),
        }
    }

    /// The member with the values of the request; omitted ones stay.
    pub(super) fn updated(
        &self,
        context: RequestContext<'_>,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Self {
        let mut member = self.clone();
        let detached = |text: &Option<KafkaString>| text.as_ref().map(KafkaString::detach);
        member.instance_id = detached(&request.instance_id).or(member.instance_id);
        member.rack_id = detached(&request.rack_id).or(member.rack_id);
        if request.rebalance_timeout_ms != -1 {
            member.rebalance_timeout_ms = request.rebalance_timeout_ms;
        }
        if let Some(topology) = &request.topology {
            member.topology_epoch = topology.epoch;
        }
        member.client_id = context.client_id.into();
        member.client_host = context.client_host.into();
        member.process_id = detached(&request.process_id).unwrap_or(member.process_id);
        if let Some(endpoint) = &request.user_endpoint {
            member.endpoint = Some(QueryEndpoint { host: endpoint.host.detach(), port: endpoint.port });
        }
        if let Some(tags) = &request.client_tags {
            let tag = |tag: &KeyValue| (tag.key.detach(), tag.value.detach());
            member.client_tags = tags.iter().map(tag).collect();
        }
        member
    }

    /// The static member after it has left for a restart. It runs nothing, so revoked tasks are free. Its successor begins
    /// with epoch 0, and may commit offsets for the others.
    pub(super) fn away(&self) -> Self {
        let mut member =
            Self { epoch: AWAY, revoking: Tasks::default(), task_epochs: TaskEpochs::new(), ..self.clone() };
        if member.state == StreamsMemberState::UnrevokedTasks {
            member.state = StreamsMemberState::Stable;
        }
        member.update_task_epochs(0);
        member
    }

    /// Whether it has its whole target assignment of this epoch.
    pub(super) fn is_reconciled_to(&self, target_epoch: i32) -> bool {
        self.state == StreamsMemberState::Stable && self.epoch == target_epoch
    }

    /// The epoch in which an active task was assigned that the member may still be running.
    pub(crate) fn task_epoch(&self, subtopology: &str, partition: i32) -> Option<i32> {
        self.task_epochs.get(subtopology)?.get(&partition).copied()
    }

    /// Updates the epochs of the active tasks: new ones get this epoch, and tasks that the member no longer has are removed.
    pub(super) fn update_task_epochs(&mut self, epoch: i32) {
        let mut epochs = TaskEpochs::new();
        for (subtopology, partition) in each(&self.assigned.active).chain(each(&self.revoking.active)) {
            let since = self.task_epoch(subtopology, partition).unwrap_or(epoch);
            epochs.entry(subtopology.clone()).or_default().insert(partition, since);
        }
        self.task_epochs = epochs;
    }

    /// Whether the member may have the state of a task in its process's state directory.
    pub(super) fn holds_state_of(&self, subtopology: &str, partition: i32) -> bool {
        let copies = [&self.assigned, &self.revoking].map(|tasks| [&tasks.standby, &tasks.warmup]);
        copies.as_flattened().iter().any(|tasks| has(tasks, subtopology, partition))
    }

    /// Whether the member may be running the task.
    pub(super) fn runs(&self, subtopology: &str, partition: i32) -> bool {
        let active: [&TaskIds; 2] = [&self.assigned.active, &self.revoking.active];
        active.iter().any(|tasks| has(tasks, subtopology, partition))
    }
}
