//! Another coordinator loads the groups from the log.

use std::sync::Arc;

use ottla_group::{ClassicGroup, ClassicGroupState, GroupCoordinator, RecordOrigin};

use super::consumer;
use super::log::Entry;
use super::world::{World, config};

impl World {
    /// The coordinator moves. The next one reads the log and must know the same.
    pub(super) fn reload(&mut self) {
        let successor = self.load();
        self.compare(&successor);
        self.take_over(successor);
    }

    /// The coordinator's broker fails, and uncommitted records are lost.
    pub(super) fn reload_committed_log(&mut self) {
        self.stats.lost_writes += self.uncommitted();
        self.log = self.committed_log.clone();
        let successor = self.load();
        self.take_over(successor);
    }

    fn load(&mut self) -> GroupCoordinator {
        let mut successor = GroupCoordinator::new(config(), Arc::new(self.cluster.clone()));
        for (offset, entry) in self.log.read() {
            match entry {
                Entry::Record { producer, record, .. } => {
                    let origin = RecordOrigin { offset, producer_id: producer };
                    let value = record.value.map(|(value, _)| value);
                    successor.replay(self.now.into(), origin, record.key, value);
                }
                Entry::Marker { producer, committed, .. } => {
                    successor.replay_end_transaction(producer, committed);
                }
            }
        }
        successor
    }

    fn compare(&self, successor: &GroupCoordinator) {
        let former = &self.coordinator;
        assert!(former.offsets() == successor.offsets(), "offsets survive");
        assert!(former.pending_offsets().eq(successor.pending_offsets()), "so do those of open transactions");
        for group in former.groups() {
            match successor.group(&group.id) {
                Some(loaded) => {
                    // As in Kafka, a leader that syncs again before its assignments are committed overwrites them with
                    // empty ones.
                    let generation = (group.id.clone(), group.generation);
                    compare_group(group, loaded, self.unassigned.contains(&generation));
                }
                None => {
                    assert!(!self.log.has_group_record(&group.id), "{group:?} was not loaded");
                    let may_be_missing = has_only_offsets(group) || self.unwritten.contains(&group.id);
                    assert!(may_be_missing, "{group:?} is not in the log");
                }
            }
        }
        for group in former.consumer_groups() {
            consumer::compare(group, successor.consumer_group(&group.id));
        }
        assert_eq!(former.consumer_groups().count(), successor.consumer_groups().count(), "consumer groups");
        for group in successor.groups() {
            assert!(former.group(&group.id).is_some(), "{group:?} is in the log, but there is none");
        }
    }

    fn take_over(&mut self, successor: GroupCoordinator) {
        self.stats.reloads += 1;
        let former = std::mem::replace(&mut self.coordinator, successor);
        self.finish_requests(former.on_unloaded());
        self.committed_log = self.log.clone();
        // A generation number may repeat for a group that is created again.
        self.leaders.clear();
        let loaded = self.coordinator.on_loaded(self.now.into());
        self.carry_out(loaded);
    }
}

/// Whether the log can only hold offsets of the group: it was created by an offset commit, and no generation has been
/// written since.
fn has_only_offsets(group: &ClassicGroup) -> bool {
    match group.state {
        ClassicGroupState::Empty => group.is_empty() && group.protocol_type.is_none(),
        // A generation is written with its assignments; the first ones may end before they have any.
        ClassicGroupState::PreparingRebalance(_) | ClassicGroupState::CompletingRebalance => true,
        ClassicGroupState::Stable => false,
    }
}

fn compare_group(group: &ClassicGroup, loaded: &ClassicGroup, may_be_unassigned: bool) {
    match group.state {
        ClassicGroupState::Empty => {
            assert!(loaded.generation <= group.generation, "{group:?} was loaded as {loaded:?}");
        }
        // The log has an older generation until the rebalance is completed.
        ClassicGroupState::PreparingRebalance(_) | ClassicGroupState::CompletingRebalance => {
            assert!(loaded.generation <= group.generation, "{group:?} was loaded as {loaded:?}");
        }
        ClassicGroupState::Stable => {
            assert_eq!(loaded.state, ClassicGroupState::Stable, "{group:?}");
            assert_eq!(loaded.generation, group.generation, "{group:?}");
            assert_eq!(loaded.protocol_name, group.protocol_name, "{group:?}");
            assert_eq!(loaded.leader, group.leader, "{group:?}");
            let protocol_name = group.protocol_name.as_deref().unwrap_or_default();
            let is_overwritten =
                may_be_unassigned && loaded.members().all(|member| member.assignment.is_empty());
            let known = |group: &ClassicGroup| -> Vec<_> {
                let members = group.members().map(|member| {
                    let assignment = (!is_overwritten).then(|| member.assignment.clone());
                    (member.id.clone(), member.metadata(protocol_name), assignment)
                });
                members.collect()
            };
            assert_eq!(known(loaded), known(group), "{group:?}");
        }
    }
}
