//! Invariants of the coordinator.

use super::GroupCoordinator;
use crate::classic::{ClassicGroup, ClassicGroupState, Member};
use crate::group::Group;
use crate::timer::Timer;
use crate::writes::Completion;

impl GroupCoordinator {
    /// Checks the invariants, which hold between any two calls. Tests call it after each step.
    ///
    /// # Panics
    /// When one does not hold.
    pub fn invariants(&self) {
        self.timers.check();
        self.offsets.check();
        self.pending_offsets.check();
        assert!(
            self.outcome.replies.is_empty() && self.outcome.writes.is_empty(),
            "the outcome was handed out"
        );
        for (id, group) in &self.groups {
            assert!(!self.share_groups.contains_key(id), "{id} is a group of one protocol");
            match group {
                Group::Classic(group) => {
                    assert_eq!(*id, group.id, "groups by their ids");
                    group.check();
                    self.check_deadlines(group);
                }
                Group::Streams(group) => {
                    assert_eq!(*id, group.id, "groups by their ids");
                    group.check();
                    for member in group.members() {
                        let session = Timer::StreamsSession(id.clone(), member.id.clone());
                        let is_watched = self.timers.is_scheduled(&session) || self.is_removing(&session);
                        assert!(is_watched, "{id}: {} has a session", member.id);
                    }
                }
                Group::Consumer(group) => {
                    assert_eq!(*id, group.id, "groups by their ids");
                    group.check();
                    for member in group.members() {
                        let session = Timer::ConsumerSession(id.clone(), member.id.clone());
                        let is_watched = self.timers.is_scheduled(&session) || self.is_removing(&session);
                        assert!(is_watched, "{id}: {} has a session", member.id);
                    }
                }
            }
        }
        for (id, group) in &self.share_groups {
            assert_eq!(*id, group.id, "groups by their ids");
            group.check();
            for member in group.members() {
                let session = Timer::ShareSession(id.clone(), member.id.clone());
                let is_watched = self.timers.is_scheduled(&session) || self.is_removing(&session);
                assert!(is_watched, "{id}: {} has a session", member.id);
            }
        }
        for (group, ..) in self.offsets.iter().chain(self.pending_offsets.iter()) {
            let known = self.groups.contains_key(group) || self.share_groups.contains_key(group);
            assert!(known, "offsets belong to a group, but there is no {group}");
        }
    }

    /// Whether the records that the timer has caused are being written.
    fn is_removing(&self, timer: &Timer) -> bool {
        self.writes.iter().any(|write| match &write.completion {
            Completion::Consumer { timer: due, .. } => due.as_ref() == Some(timer),
            _ => false,
        })
    }

    /// Checks that each waiting request and each silent member has a deadline.
    fn check_deadlines(&self, group: &ClassicGroup) {
        let id = &group.id;
        let joining = matches!(group.state, ClassicGroupState::PreparingRebalance(_));
        let join_timer = self.timers.is_scheduled(&Timer::Join(id.clone()));
        assert_eq!(joining, join_timer, "{id}: the join timer runs in the join phase");
        let sync_timer = self.timers.is_scheduled(&Timer::Sync(id.clone()));
        assert_eq!(
            sync_timer,
            !group.pending_syncs.is_empty(),
            "{id}: the sync timer runs while members have to sync"
        );
        for member in group.members() {
            let key = Timer::Session(id.clone(), member.id.clone());
            let has_session = self.timers.is_scheduled(&key);
            assert!(has_session || member.has_satisfied_heartbeat(), "{id}: {} has a session", member.id);
            let waits_for_join = member.awaiting_join.is_some() && !joining;
            assert!(
                !waits_for_join || self.is_coming_back(group, member),
                "{id}: {} waits, but no event will come",
                member.id
            );
            let waits_for_sync = member.awaiting_sync.is_some() && !sync_timer;
            assert!(
                !waits_for_sync || self.is_assigning(group),
                "{id}: {} waits, but no event will come",
                member.id
            );
        }
        for pending in &group.pending_joins {
            let timer = Timer::Session(id.clone(), pending.clone());
            assert!(self.timers.is_scheduled(&timer), "{id}: {pending} has no deadline");
        }
    }

    /// Whether the new id of a static member is being written.
    fn is_coming_back(&self, group: &ClassicGroup, member: &Member) -> bool {
        self.writes.iter().any(|write| match &write.completion {
            Completion::StaticMember(comes) => comes.group == group.id && comes.new_id == member.id,
            _ => false,
        })
    }

    /// Whether the assignments of the current generation are being written.
    fn is_assigning(&self, group: &ClassicGroup) -> bool {
        self.writes.iter().any(|write| match &write.completion {
            Completion::Assignment { generation, .. } => *generation == group.current_generation(),
            _ => false,
        })
    }
}
