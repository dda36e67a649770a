//! Results of writes.

use ottla_coordinator::{Now, WriteId, WriteTransaction};
use ottla_record::{Offset, ProducerId, TransactionResult};
use ottla_wire::group::group_metadata::GroupMetadataValue;
use ottla_wire::{ErrorCode, KafkaString};

use super::{GroupCoordinator, failed_reply};
use crate::classic::{CONSUMER_PROTOCOL_TYPE, failed_join, failed_sync};
use crate::group::Group;
use crate::outcome::{Outcome, Reply, group_metadata_error};
use crate::record::{RecordOrigin, Write};
use crate::writes::Completion;

impl GroupCoordinator {
    /// The records of a write are appended, the first at `base_offset`, and take effect. They may still be lost, so no reply is
    /// sent yet.
    pub fn written(&mut self, now: Now, write: Write, base_offset: Offset) {
        let Some(completion) = self.writes.completion_mut(write.id) else { return };
        let downgrade = match completion {
            Completion::Replay => None,
            Completion::Consumer { downgrade, .. } => downgrade.take(),
            Completion::Done
            | Completion::NewGroup { .. }
            | Completion::Assignment { .. }
            | Completion::StaticMember(_) => return,
        };
        let producer_id = match write.transaction {
            None => ProducerId::NONE,
            Some(WriteTransaction::Within(producer)) => producer.id,
            Some(WriteTransaction::Ends(end)) => {
                let committed = end.marker.result == TransactionResult::Commit;
                return self.replay_end_transaction(end.producer.id, committed);
            }
        };
        for (index, record) in write.records.into_iter().enumerate() {
            let offset = base_offset + index as i64;
            self.replay(
                now,
                RecordOrigin { offset, producer_id },
                record.key,
                record.value.map(|(value, _)| value),
            );
        }
        if let Some(downgrade) = downgrade {
            self.finish_downgrade(now, *downgrade);
        }
    }

    /// The records of a write are committed.
    pub fn committed(&mut self, now: Now, id: WriteId) -> Outcome {
        let Some(write) = self.writes.take(id) else { return self.take_outcome() };
        self.outcome.replies.extend(write.replies);
        match write.completion {
            Completion::Replay
            | Completion::Done
            | Completion::NewGroup { .. }
            | Completion::Consumer { .. } => {}
            Completion::Assignment { generation, assignments } => {
                self.update_classic_group(now, &generation.group, |update| {
                    update.assignments_written(&generation, &assignments);
                });
            }
            Completion::StaticMember(member) => {
                self.update_classic_group(now, &member.group, |update| update.static_member_written(&member));
            }
        }
        self.take_outcome()
    }

    /// The records could not be appended, or it is unknown whether they will be committed.
    pub fn failed(&mut self, now: Now, id: WriteId, error: ErrorCode) -> Outcome {
        let Some(write) = self.writes.take(id) else { return self.take_outcome() };
        tracing::warn!(%error, "cannot write group coordinator records");
        self.outcome.replies.extend(write.replies.into_iter().map(|reply| failed_reply(reply, error)));
        match write.completion {
            Completion::Replay | Completion::Done => {}
            Completion::NewGroup { group, former } => {
                self.abandon_group(now, &group, former, group_metadata_error(error));
            }
            Completion::Consumer { timer, .. } => {
                timer.into_iter().for_each(|timer| self.retry_timer(now, timer));
            }
            Completion::Assignment { generation, .. } => {
                self.update_classic_group(now, &generation.group, |update| {
                    update.assignments_failed(&generation, error)
                });
            }
            Completion::StaticMember(member) => {
                let group = member.group.clone();
                self.update_classic_group(now, &group, |update| update.static_member_failed(*member, error));
            }
        }
        self.take_outcome()
    }

    /// Removes a classic group that could not be written and fails its waiting requests. Restores what had the id before.
    fn abandon_group(&mut self, now: Now, id: &KafkaString, former: Option<Group>, error: ErrorCode) {
        if self.groups.get(id).is_none_or(|group| group.classic().is_none()) {
            return;
        }
        let Some(Group::Classic(mut group)) = self.remove_group(id) else { return };
        for member in group.members_mut() {
            let join = member.awaiting_join.take();
            let sync = member.awaiting_sync.take();
            let joins = join.map(|token| Reply { token, response: failed_join(&member.id, error) });
            let syncs = sync.map(|token| Reply { token, response: failed_sync(error) });
            self.outcome.replies.extend(joins.into_iter().chain(syncs));
        }
        if let Some(former) = former {
            self.groups.insert(former.id().clone(), former);
        } else if self.has_any_offset(id) {
            self.put_empty_group(now, id);
        }
    }

    /// Creates a consumer group without members that has no record. The time when it lost its last member is unknown, so its
    /// offsets are kept as if that were now.
    fn put_empty_group(&mut self, now: Now, id: &KafkaString) {
        let value = GroupMetadataValue {
            protocol_type: KafkaString::from_static(CONSUMER_PROTOCOL_TYPE),
            current_state_timestamp: now.time_of_day.0,
            ..GroupMetadataValue::default()
        };
        self.replay_group(id, value);
    }
}
