//! Invariants of a consumer group.

use std::collections::BTreeMap;

use super::{AWAY, ConsumerGroup, MemberState, Subscriptions};

impl ConsumerGroup {
    /// # Panics
    /// When an invariant does not hold.
    pub(crate) fn check(&self) {
        let id = &self.id;
        let mut subscriptions = Subscriptions::default();
        self.members.values().for_each(|member| subscriptions.add_member(member));
        self.expressions.values().for_each(|resolved| subscriptions.add_resolved(resolved));
        assert_eq!(self.subscriptions, subscriptions, "{id}: subscriptions");
        let classic_members = self.members.values().filter(|member| member.is_classic()).count();
        assert_eq!(self.classic_members, classic_members, "{id}: classic members");
        let named = |member: &super::ConsumerMember| Some((member.instance_id.clone()?, member.id.clone()));
        let static_members: BTreeMap<_, _> = self.members.values().filter_map(named).collect();
        assert_eq!(self.static_members, static_members, "{id}: static members");
        self.check_owners();
        for (key, member) in &self.members {
            assert_eq!(*key, member.id, "{id}: members by their ids");
            assert!(
                member.epoch == AWAY || (0..=self.epoch).contains(&member.epoch),
                "{id}: {member:?} is ahead"
            );
            let must_revoke = member.state == MemberState::UnrevokedPartitions && member.epoch != AWAY;
            assert!(!must_revoke || !member.revoking.is_empty(), "{id}: {key} waits for nothing");
        }
        assert!(self.target_epoch <= self.epoch, "{id}: the target is of an epoch that there has been");
        let stranger = self.targets.keys().find(|member| !self.members.contains_key(*member));
        assert_eq!(stranger, None, "{id}: only members have targets");
    }

    /// Checks that each owned partition has exactly one owner, which is assigned it.
    fn check_owners(&self) {
        let mut owners: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for member in self.members.values() {
            for (topic, partition) in member.assigned.iter().chain(member.revoking.iter()) {
                let other = owners.entry(topic).or_default().insert(partition, member.id.clone());
                assert_eq!(other, None, "{}: {topic}-{partition} is also {}'s", self.id, member.id);
            }
        }
        assert_eq!(self.owners, owners, "{}: owners of partitions", self.id);
    }
}
