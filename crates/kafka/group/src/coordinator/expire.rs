//! Deletes expired offsets and empty groups.

use ottla_coordinator::Now;
use ottla_record::Timestamp;
use ottla_wire::KafkaString;

use super::GroupCoordinator;
use crate::classic::ClassicGroupState;
use crate::group::Group;
use crate::offsets::OffsetAndMetadata;
use crate::record::GroupRecord;
use crate::timer::Timer;

/// The start of the retention time.
enum RetainedSince {
    /// The commit of the offset.
    Commit,
    /// The time when the group lost its last member.
    Emptied(Timestamp),
}

impl GroupCoordinator {
    pub(super) fn schedule_expiration(&mut self, now: Now) {
        let interval_ms = self.config.offsets_retention_check_interval_ms;
        self.timers.schedule(Timer::Expiration, Timestamp(now.steady.0.saturating_add(interval_ms)));
    }

    /// Deletes expired offsets, and empty groups that have none left.
    pub(super) fn expire(&mut self, now: Now) {
        let mut records = Vec::new();
        for (id, group) in &self.groups {
            let all_expired = self.expire_offsets(now.time_of_day, id, group, &mut records);
            if all_expired && group.is_empty() {
                self.tombstone_group(id, &mut records);
            }
        }
        if !records.is_empty() {
            tracing::info!(tombstones = records.len(), "offsets and groups have expired");
        }
        self.write_in_parts(records);
        self.schedule_expiration(now);
    }

    /// Deletes the expired offsets of a group. Returns whether it has none left.
    fn expire_offsets(
        &self,
        now: Timestamp,
        id: &KafkaString,
        group: &Group,
        records: &mut Vec<GroupRecord>,
    ) -> bool {
        let in_transaction = self.pending_offsets.has_group(id);
        let Some(topics) = self.offsets.of_group(id) else { return !in_transaction };
        let Some(since) = retained_since(group) else { return false };
        let mut all_expired = !in_transaction;
        for (topic, partitions) in topics {
            if group.is_subscribed_to(topic) {
                all_expired = false;
                continue;
            }
            for (&partition, offset) in partitions {
                let expired = self.is_expired(now, &since, offset)
                    && !self.pending_offsets.has_partition(id, topic, partition);
                all_expired &= expired;
                if expired {
                    records.push(expired_record(id, topic, partition));
                }
            }
        }
        all_expired
    }

    fn is_expired(&self, now: Timestamp, since: &RetainedSince, offset: &OffsetAndMetadata) -> bool {
        if let Some(expire_timestamp) = offset.expire_timestamp {
            return now >= expire_timestamp;
        }
        let since = match since {
            RetainedSince::Commit => offset.commit_timestamp,
            RetainedSince::Emptied(timestamp) => *timestamp,
        };
        now.0.saturating_sub(since.0) >= self.config.offsets_retention_ms
    }
}

/// When the retention time of a group's offsets starts; none while they are in use.
fn retained_since(group: &Group) -> Option<RetainedSince> {
    let Group::Classic(group) = group else {
        // The subscriptions of its members are always known.
        return Some(RetainedSince::Commit);
    };
    match group.state {
        // The group never had members; it only stores offsets.
        _ if group.protocol_type.is_none() => Some(RetainedSince::Commit),
        ClassicGroupState::Empty => {
            Some(group.state_timestamp.map_or(RetainedSince::Commit, RetainedSince::Emptied))
        }
        // Offsets of topics that consumers no longer subscribe to may expire.
        ClassicGroupState::Stable if group.uses_consumer_protocol() => {
            group.subscribed_topics.as_ref().map(|_| RetainedSince::Commit)
        }
        ClassicGroupState::Stable
        | ClassicGroupState::PreparingRebalance(_)
        | ClassicGroupState::CompletingRebalance => None,
    }
}

fn expired_record(group: &KafkaString, topic: &KafkaString, partition: i32) -> GroupRecord {
    tracing::debug!(%group, %topic, partition, "offset has expired");
    GroupRecord::offset_tombstone(group, topic, partition)
}
