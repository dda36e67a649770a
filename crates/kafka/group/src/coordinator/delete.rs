//! OffsetDelete, DeleteGroups, and offsets of deleted topics.

use std::collections::BTreeMap;

use ottla_coordinator::Token;
use ottla_wire::api::delete_groups::DeletableGroupResult;
use ottla_wire::api::offset_delete::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
use ottla_wire::messages::{OffsetDeleteRequest, OffsetDeleteResponse};
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use super::GroupCoordinator;
use crate::classic::ClassicGroup;
use crate::group::Group;
use crate::outcome::{Outcome, Response};
use crate::record::GroupRecord;

/// A deleted topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeletedTopic {
    /// Its name, which a new topic may already have.
    pub name: KafkaString,
    /// Its id.
    pub id: Uuid,
}

impl GroupCoordinator {
    /// Deletes offsets of topics that the group does not subscribe to.
    pub fn handle_offset_delete(&mut self, request: &OffsetDeleteRequest, token: Token) -> Outcome {
        let response = match self.validate_offset_delete(request) {
            Ok(()) => self.delete_offsets(request),
            Err(error) => {
                OffsetDeleteResponse { error_code: error.number(), ..OffsetDeleteResponse::default() }
            }
        };
        self.reply(token, Response::OffsetDelete(response));
        self.take_outcome()
    }

    fn validate_offset_delete(&self, request: &OffsetDeleteRequest) -> Result<(), ErrorCode> {
        if request.group_id.is_empty() {
            return Err(ErrorCode::InvalidGroupId);
        }
        let group = self.groups.get(&request.group_id).ok_or(ErrorCode::GroupIdNotFound)?;
        // Only the subscriptions of consumers are known.
        let is_known = group.classic().is_none_or(ClassicGroup::uses_consumer_protocol);
        match is_known || group.is_empty() {
            true => Ok(()),
            false => Err(ErrorCode::NonEmptyGroup),
        }
    }

    fn delete_offsets(&mut self, request: &OffsetDeleteRequest) -> OffsetDeleteResponse {
        let group_id = &request.group_id;
        let mut records = Vec::new();
        let mut response = OffsetDeleteResponse::default();
        for topic in &request.topics {
            let group = self.groups.get(group_id);
            let subscribed = group.is_some_and(|group| group.is_subscribed_to(&topic.name));
            let error = if subscribed { ErrorCode::GroupSubscribedToTopic } else { ErrorCode::None };
            let partitions = topic.partitions.iter().map(|partition| partition.partition_index);
            if !subscribed {
                let known =
                    partitions.clone().filter(|&partition| self.has_offset(group_id, &topic.name, partition));
                records.extend(
                    known.map(|partition| GroupRecord::offset_tombstone(group_id, &topic.name, partition)),
                );
            }
            let partitions = partitions.map(|partition_index| OffsetDeleteResponsePartition {
                partition_index,
                error_code: error.number(),
            });
            let partitions = partitions.collect();
            response.topics.push(OffsetDeleteResponseTopic { name: topic.name.clone(), partitions });
        }
        self.write(records);
        response
    }

    /// Whether there is an offset to delete, committed or in an open transaction.
    fn has_offset(&self, group: &str, topic: &KafkaString, partition: i32) -> bool {
        self.offsets.find(group, topic, partition).is_some()
            || self.pending_offsets.has_partition(group, topic, partition)
    }

    /// Whether the group has any offset, committed or in an open transaction.
    pub(super) fn has_any_offset(&self, group: &str) -> bool {
        self.offsets.of_group(group).is_some() || self.pending_offsets.has_group(group)
    }

    /// Deletes groups without members, with their offsets.
    pub fn handle_delete_groups(&mut self, groups: &[KafkaString], token: Token) -> Outcome {
        let mut records = Vec::new();
        let mut results = Vec::with_capacity(groups.len());
        for group_id in groups {
            let error = match self.groups.get(group_id) {
                Some(group) if group.is_empty() => {
                    self.tombstone_offsets(group_id, &mut records);
                    self.tombstone_group(group_id, &mut records);
                    ErrorCode::None
                }
                Some(_) => ErrorCode::NonEmptyGroup,
                None => match self.share_groups.get(group_id) {
                    Some(group) if group.is_empty() => {
                        self.tombstone_offsets(group_id, &mut records);
                        self.tombstone_share_group(group_id, &mut records);
                        ErrorCode::None
                    }
                    Some(_) => ErrorCode::NonEmptyGroup,
                    None => ErrorCode::GroupIdNotFound,
                },
            };
            results.push(DeletableGroupResult {
                group_id: group_id.clone(),
                error_code: error.number(),
                ..DeletableGroupResult::default()
            });
        }
        self.write(records);
        self.reply(token, Response::DeleteGroups(results));
        self.take_outcome()
    }

    fn tombstone_offsets(&self, group: &KafkaString, records: &mut Vec<GroupRecord>) {
        for (topic, partitions) in self.offsets.of_group(group).into_iter().flatten() {
            records.extend(
                partitions.keys().map(|&partition| GroupRecord::offset_tombstone(group, topic, partition)),
            );
        }
        for (topic, partition) in self.pending_offsets.partitions(group) {
            if self.offsets.find(group, topic, *partition).is_none() {
                records.push(GroupRecord::offset_tombstone(group, topic, *partition));
            }
        }
    }

    /// Deletes the group, but not its offsets.
    pub(super) fn tombstone_group(&self, group: &KafkaString, records: &mut Vec<GroupRecord>) {
        records.extend(self.groups.get(group).into_iter().flat_map(Group::tombstones));
    }

    /// Deletes the offsets that groups have committed for deleted topics.
    ///
    /// An offset with another topic id belongs to a newer topic with the same name and stays.
    pub fn handle_topics_deleted(&mut self, topics: &[DeletedTopic]) -> Outcome {
        // Indexed by name, as there may be as many topics as offsets.
        let mut ids_by_name: BTreeMap<&KafkaString, Vec<Uuid>> = BTreeMap::new();
        for topic in topics {
            ids_by_name.entry(&topic.name).or_default().push(topic.id);
        }
        let is_gone = |topic: &KafkaString, id: Uuid| {
            ids_by_name.get(topic).is_some_and(|ids| id.is_zero() || ids.contains(&id))
        };
        let gone = self.offsets.of_topics(&ids_by_name).chain(self.pending_offsets.iter());
        let records: Vec<GroupRecord> = gone
            .filter(|(_, topic, _, offset)| is_gone(topic, offset.topic_id))
            .map(|(group, topic, partition, _)| GroupRecord::offset_tombstone(group, topic, partition))
            .collect();
        self.write_in_parts(records);
        self.forget_share_states(&topics.iter().map(|topic| topic.id).collect::<Vec<Uuid>>());
        self.take_outcome()
    }
}
