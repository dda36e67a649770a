//! Streams groups (KIP-1071): topologies, members and tasks.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use ottla_wire::api::streams_group_describe::{
    Assignment, DescribedGroup, Member, StreamsGroupDescribeRequest, Subtopology, TaskIds,
};
use ottla_wire::{ErrorCode, KafkaString};

use super::{Admin, Results, outcome};
use crate::client::Target;
use crate::coordinator::CoordinatorKind;
use crate::error::ClientError;
use crate::metadata::Broker;

/// A streams group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsGroupDescription {
    /// Its id, which is the application id.
    pub group_id: KafkaString,
    /// Its state, with Kafka's name.
    pub state: KafkaString,
    /// The broker that is its coordinator.
    pub coordinator: Option<Broker>,
    /// The group epoch.
    pub group_epoch: i32,
    /// The epoch of the target assignment.
    pub target_assignment_epoch: i32,
    /// The epoch of its topology; none before a member has sent one.
    pub topology_epoch: Option<i32>,
    /// The subtopologies.
    pub subtopologies: Vec<StreamsSubtopology>,
    /// Its members.
    pub members: Vec<StreamsGroupMember>,
}

/// A subtopology. Each of its tasks reads the same partition of all its source topics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsSubtopology {
    /// Its id.
    pub id: KafkaString,
    /// The application's source topics.
    pub source_topics: Vec<KafkaString>,
    /// Internal repartition topics that it reads.
    pub repartition_source_topics: Vec<KafkaString>,
    /// Internal changelog topics of its state.
    pub state_changelog_topics: Vec<KafkaString>,
}

/// A member of a streams group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsGroupMember {
    /// Its id.
    pub member_id: KafkaString,
    /// The member epoch.
    pub epoch: i32,
    /// Id of the process that it runs in.
    pub process_id: KafkaString,
    /// Its client id.
    pub client_id: KafkaString,
    /// Its address.
    pub host: KafkaString,
    /// Whether it uses the classic protocol.
    pub is_classic: bool,
    /// Its tasks.
    pub assignment: StreamsTasks,
    /// Its target assignment.
    pub target: StreamsTasks,
}

/// Tasks by role. Each entry has the id of a subtopology and partitions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StreamsTasks {
    /// Tasks that process records.
    pub active: Vec<(KafkaString, Vec<i32>)>,
    /// Tasks that keep a replica of the state.
    pub standby: Vec<(KafkaString, Vec<i32>)>,
    /// Tasks that restore the state before they become active.
    pub warmup: Vec<(KafkaString, Vec<i32>)>,
}

impl Admin {
    /// Describes streams groups. Each group has its own result.
    pub async fn describe_streams_groups(
        &self,
        group_ids: &[KafkaString],
    ) -> Results<KafkaString, StreamsGroupDescription> {
        let asked =
            group_ids.iter().map(|id| async move { (id.clone(), self.describe_streams_group(id).await) });
        join_all(asked).await.into_iter().collect::<BTreeMap<_, _>>()
    }

    async fn describe_streams_group(&self, id: &KafkaString) -> Result<StreamsGroupDescription, ClientError> {
        let request = StreamsGroupDescribeRequest {
            group_ids: vec![id.clone()],
            ..StreamsGroupDescribeRequest::default()
        };
        let response = self
            .call(&Target::group(id.clone()), request, |response| {
                response.groups.first().map_or(ErrorCode::None, |group| group.error_code.into())
            })
            .await?;
        let group = response.groups.into_iter().next().ok_or(ErrorCode::GroupIdNotFound)?;
        outcome(group.error_code, group.error_message.as_ref())?;
        let coordinator = self.client.known_coordinator(CoordinatorKind::Group, id);
        let cluster = self.client.metadata().cluster();
        Ok(description(group, coordinator.and_then(|id| cluster.brokers.get(&id)).cloned()))
    }
}

fn description(group: DescribedGroup, coordinator: Option<Broker>) -> StreamsGroupDescription {
    let topology_epoch = group.topology.as_ref().map(|topology| topology.epoch);
    let subtopologies = group.topology.and_then(|topology| topology.subtopologies).unwrap_or_default();
    StreamsGroupDescription {
        group_id: group.group_id,
        state: group.group_state,
        coordinator,
        group_epoch: group.group_epoch,
        target_assignment_epoch: group.assignment_epoch,
        topology_epoch,
        subtopologies: subtopologies.into_iter().map(subtopology).collect(),
        members: group.members.into_iter().map(member).collect(),
    }
}

fn subtopology(part: Subtopology) -> StreamsSubtopology {
    StreamsSubtopology {
        id: part.subtopology_id,
        source_topics: part.source_topics,
        repartition_source_topics: part
            .repartition_source_topics
            .into_iter()
            .map(|topic| topic.name)
            .collect(),
        state_changelog_topics: part.state_changelog_topics.into_iter().map(|topic| topic.name).collect(),
    }
}

fn member(member: Member) -> StreamsGroupMember {
    StreamsGroupMember {
        member_id: member.member_id,
        epoch: member.member_epoch,
        process_id: member.process_id,
        client_id: member.client_id,
        host: member.client_host,
        is_classic: member.is_classic,
        assignment: tasks(member.assignment),
        target: tasks(member.target_assignment),
    }
}

fn tasks(assignment: Assignment) -> StreamsTasks {
    let of_kind = |tasks: Vec<TaskIds>| {
        tasks.into_iter().map(|tasks| (tasks.subtopology_id, tasks.partitions)).collect()
    };
    StreamsTasks {
        active: of_kind(assignment.active_tasks),
        standby: of_kind(assignment.standby_tasks),
        warmup: of_kind(assignment.warmup_tasks),
    }
}
