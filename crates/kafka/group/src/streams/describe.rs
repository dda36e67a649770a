//! The description of a streams group for clients.

use std::collections::BTreeSet;

use ottla_wire::KafkaString;
use ottla_wire::api::streams_group_describe::{
    Assignment, DescribedGroup, Endpoint, KeyValue, Member, Subtopology, TaskOffset, TopicInfo, Topology,
};
use ottla_wire::api::streams_group_heartbeat::{
    EndpointToPartitions, ResponseEndpoint, StreamsGroupHeartbeatRequest, TopicPartition,
};
use ottla_wire::group::streams_group_topology as stored;

use super::tasks::{TaskIds, Tasks, written};
use super::topology::sources;
use super::{StreamsGroup, StreamsMember};
use crate::cluster::ClusterView;
use crate::java::timeline_place;

impl StreamsGroup {
    /// The group and its members for StreamsGroupDescribe.
    pub(crate) fn described(&self) -> DescribedGroup {
        let mut members: Vec<&StreamsMember> = self.members().collect();
        members.sort_by_cached_key(|member| timeline_place(&member.id, self.members.len()));
        DescribedGroup {
            group_id: self.id.clone(),
            group_state: KafkaString::from_static(self.state().name()),
            group_epoch: self.epoch(),
            assignment_epoch: self.target_epoch,
            topology: self.topology.as_ref().map(|topology| self.described_topology(topology)),
            members: members.into_iter().map(|member| self.described_member(member)).collect(),
            assignor_name: Some(KafkaString::from_static("sticky")),
            ..DescribedGroup::default()
        }
    }

    /// Keeps the offsets of tasks that a member reports in an accepted heartbeat.
    pub(crate) fn note_task_offsets(&mut self, request: &StreamsGroupHeartbeatRequest) {
        let has_offsets = request.task_offsets.is_some() || request.task_end_offsets.is_some();
        let Some(member) = self.members.get(&request.member_id).filter(|_| has_offsets) else { return };
        let known = self.task_offsets.entry(member.id.clone()).or_default();
        let lists =
            [(&mut known.restored, &request.task_offsets), (&mut known.ends, &request.task_end_offsets)];
        for (known, reported) in lists {
            let Some(reported) = reported else { continue };
            let described = reported.iter().map(|task| TaskOffset {
                subtopology_id: task.subtopology_id.detach(),
                partition: task.partition,
                offset: task.offset,
                ..TaskOffset::default()
            });
            *known = described.collect();
        }
    }

    fn described_topology(&self, topology: &stored::StreamsGroupTopologyValue) -> Topology {
        let sorted = |names: &[KafkaString]| {
            let names: BTreeSet<KafkaString> = names.iter().cloned().collect();
            names.into_iter().collect::<Vec<_>>()
        };
        let topics = |topics: &[stored::TopicInfo]| {
            let mut topics: Vec<TopicInfo> = topics.iter().map(|topic| self.described_topic(topic)).collect();
            topics.sort_by(|one, other| one.name.cmp(&other.name));
            topics
        };
        let mut subtopologies: Vec<Subtopology> = topology
            .subtopologies
            .iter()
            .map(|part| Subtopology {
                subtopology_id: part.subtopology_id.clone(),
                source_topics: sorted(&part.source_topics),
                repartition_sink_topics: sorted(&part.repartition_sink_topics),
                state_changelog_topics: topics(&part.state_changelog_topics),
                repartition_source_topics: topics(&part.repartition_source_topics),
                ..Subtopology::default()
            })
            .collect();
        subtopologies.sort_by(|one, other| one.subtopology_id.cmp(&other.subtopology_id));
        Topology { epoch: topology.epoch, subtopologies: Some(subtopologies), ..Topology::default() }
    }

    /// An internal topic, with its number of partitions if the topology is ready.
    fn described_topic(&self, topic: &stored::TopicInfo) -> TopicInfo {
        let ready = self.configured.as_ref().filter(|configured| configured.problem.is_none());
        let partitions = ready.and_then(|configured| configured.internal_partitions.get(&topic.name));
        let config = |config: &stored::TopicConfig| KeyValue {
            key: config.key.clone(),
            value: config.value.clone(),
            ..KeyValue::default()
        };
        TopicInfo {
            name: topic.name.clone(),
            partitions: partitions.copied().unwrap_or(topic.partitions),
            replication_factor: topic.replication_factor,
            topic_configs: topic.topic_configs.iter().map(config).collect(),
            ..TopicInfo::default()
        }
    }

    fn described_member(&self, member: &StreamsMember) -> Member {
        let tag = |(key, value): (&KafkaString, &KafkaString)| KeyValue {
            key: key.clone(),
            value: value.clone(),
            ..KeyValue::default()
        };
        let endpoint = member.endpoint.as_ref().map(|endpoint| Endpoint {
            host: endpoint.host.clone(),
            port: endpoint.port,
            ..Endpoint::default()
        });
        let offsets = self.task_offsets.get(&member.id).cloned().unwrap_or_default();
        Member {
            task_offsets: offsets.restored,
            task_end_offsets: offsets.ends,
            member_id: member.id.clone(),
            member_epoch: member.epoch,
            instance_id: member.instance_id.clone(),
            rack_id: member.rack_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            topology_epoch: member.topology_epoch,
            process_id: member.process_id.clone(),
            user_endpoint: endpoint,
            client_tags: member.client_tags.iter().map(tag).collect(),
            assignment: assignment(&member.assigned),
            target_assignment: self.targets.get(&member.id).map(assignment).unwrap_or_default(),
            ..Member::default()
        }
    }

    /// The endpoints for interactive queries of all members, with their partitions. `member` has the changes of this heartbeat.
    pub(super) fn endpoints(
        &self,
        updated: &StreamsMember,
        topology: &stored::StreamsGroupTopologyValue,
        cluster: &dyn ClusterView,
    ) -> Vec<EndpointToPartitions> {
        let is_replaced = |member: &StreamsMember| {
            member.id == updated.id
                || member.instance_id.is_some() && member.instance_id == updated.instance_id
        };
        let members = self.members().filter(|member| !is_replaced(member)).chain([updated]);
        let of_member = |member: &StreamsMember| {
            let endpoint = member.endpoint.as_ref()?;
            Some(EndpointToPartitions {
                user_endpoint: ResponseEndpoint {
                    host: endpoint.host.clone(),
                    port: endpoint.port,
                    ..ResponseEndpoint::default()
                },
                active_partitions: partitions(&member.assigned.active, topology, cluster),
                standby_partitions: partitions(&member.assigned.standby, topology, cluster),
                ..EndpointToPartitions::default()
            })
        };
        members.filter_map(of_member).collect()
    }
}

fn assignment(tasks: &Tasks) -> Assignment {
    Assignment {
        active_tasks: written(&tasks.active),
        standby_tasks: written(&tasks.standby),
        warmup_tasks: written(&tasks.warmup),
        ..Assignment::default()
    }
}

/// The source partitions of tasks.
fn partitions(
    tasks: &TaskIds,
    topology: &stored::StreamsGroupTopologyValue,
    cluster: &dyn ClusterView,
) -> Vec<TopicPartition> {
    let mut read = Vec::new();
    for part in &topology.subtopologies {
        let Some(tasks) = tasks.get(&part.subtopology_id) else { continue };
        let topics: BTreeSet<&KafkaString> = sources(part).collect();
        for topic in topics.into_iter().filter_map(|name| cluster.topic(name)) {
            // A topic with fewer partitions than others has none for the last tasks.
            let partitions: Vec<i32> = tasks.range(..topic.partitions).copied().collect();
            if !partitions.is_empty() {
                read.push(TopicPartition { topic: topic.name, partitions, ..TopicPartition::default() });
            }
        }
    }
    read
}
