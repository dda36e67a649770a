//! Which groups each user is in.
//!
//! The cluster keeps a member as an ACL: it allows the member `Read` on the resource of type `User` with the name `Group:NAME`. That
//! means nothing to Apache Kafka, so snapshots, backups and mirrors carry members as they are, and only administrators change them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hashbrown::HashMap;

use super::{AccessRule, AclOperation, PatternType, Permission, ResourceType};
use crate::Principal;
use crate::persistent::{Change, Counts, Map};

impl AccessRule {
    /// The ACL that puts a user, or another group, into a group.
    pub fn membership(member: &Principal, group: &Principal) -> Self {
        Self {
            resource_type: ResourceType::User,
            pattern_type: PatternType::Literal,
            resource_name: group.as_str().into(),
            principal: member.as_str().into(),
            host: Self::WILDCARD.into(),
            operation: AclOperation::Read,
            permission: Permission::Allow,
        }
    }

    /// Whether it puts its principal into the group that its resource names.
    pub fn is_membership(&self) -> bool {
        (self.resource_type, self.pattern_type) == (ResourceType::User, PatternType::Literal)
            && (self.operation, self.permission) == (AclOperation::Read, Permission::Allow)
            && self.host.as_str() == Self::WILDCARD
            && Principal::group_name(&self.resource_name).is_some()
    }
}

/// The users of a directory's groups, by their plain names.
pub type DirectoryGroups = BTreeMap<String, BTreeSet<String>>;

/// The memberships that ACLs define. Groups are in the form `Group:NAME`.
#[derive(Debug, Clone, Default)]
pub(super) struct Memberships {
    /// The groups that each member is directly in.
    groups: Map<Box<str>, Counts<Box<str>>>,
    /// The direct members of each group.
    members: Map<Box<str>, Counts<Box<str>>>,
    /// The groups of each member, with those that they are in themselves, sorted.
    resolved: Map<Box<str>, Box<[Box<str>]>>,
    /// Members that have changed since the last [`resolve`](Self::resolve).
    changed: Vec<Box<str>>,
}

impl Memberships {
    pub(super) fn apply(&mut self, rule: &AccessRule, change: Change) {
        let member = rule.principal.as_str();
        let group = rule.resource_name.as_str();

        self.groups.update(member.into(), |groups| groups.count(group.into(), change));
        self.members.update(group.into(), |members| members.count(member.into(), change));
        self.changed.push(member.into());
    }

    /// Makes the changes take effect, also for the members of a group that has joined or left another.
    pub(super) fn resolve(&mut self) {
        let changed = std::mem::take(&mut self.changed);

        for member in reachable(&self.members, changed.iter().map(|member| &**member)) {
            match self.groups.get(member) {
                Some(direct) => {
                    let all = reachable(&self.groups, direct.keys().map(|group| &**group));
                    self.resolved.insert(member.into(), all.into_iter().map(Box::from).collect());
                }
                None => self.resolved.remove(&member.into()),
            }
        }
    }
}

/// The start and all names that edges lead to from there. There may be cycles.
fn reachable<'a>(
    edges: &'a Map<Box<str>, Counts<Box<str>>>,
    start: impl Iterator<Item = &'a str>,
) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    let mut waiting: Vec<_> = start.collect();

    while let Some(name) = waiting.pop() {
        if found.insert(name)
            && let Some(next) = edges.get(name)
        {
            waiting.extend(next.keys().map(|name| &**name));
        }
    }

    found
}

/// The groups of each member. The two sources are kept apart, so that a change of one does not rebuild the other.
#[derive(Debug, Clone, Default)]
pub(super) struct Groups {
    of_rules: Map<Box<str>, Box<[Box<str>]>>,
    of_directory: Arc<HashMap<Box<str>, Vec<Box<str>>>>,
}

impl Groups {
    pub(super) fn with_memberships(&self, memberships: &Memberships) -> Self {
        Self { of_rules: memberships.resolved.clone(), of_directory: Arc::clone(&self.of_directory) }
    }

    pub(super) fn with_directory(&self, directory: Option<&DirectoryGroups>) -> Self {
        let mut by_user = HashMap::<Box<str>, Vec<Box<str>>>::new();
        for (group, users) in directory.into_iter().flatten() {
            for user in users {
                let groups = by_user.entry(Principal::user(user).as_str().into()).or_default();
                groups.push(Principal::group(group).as_str().into());
            }
        }

        Self { of_rules: self.of_rules.clone(), of_directory: Arc::new(by_user) }
    }

    /// The principal itself, and all its groups. One may come twice.
    pub(super) fn names<'a>(&'a self, principal: &'a Principal) -> impl Iterator<Item = &'a str> + Clone {
        let of_directory = self.of_directory.get(principal.as_str()).map_or(&[][..], Vec::as_slice);
        let own = [principal.as_str()].into_iter().chain(of_directory.iter().map(|group| &**group));

        own.chain(principal.groups()).flat_map(|name| {
            let groups = self.of_rules.get(name).map_or(&[][..], |groups| groups);
            std::iter::once(name).chain(groups.iter().map(|group| &**group))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};

    use super::*;
    use crate::{AUDIT_TOPIC, AccessRules, Authorizer};

    const HOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    /// `MEMBER in GROUP`, or `PRINCIPAL may|not PREFIX` for all operations on topics.
    fn authorizer(rules: &[&str]) -> Authorizer {
        let rule = |text: &&str| {
            let [principal, word, name] = text.split(' ').collect::<Vec<_>>()[..] else { panic!("{text}") };
            let membership = AccessRule::membership(&principal.parse().unwrap(), &Principal::group(name));
            let permission = if word == "may" { Permission::Allow } else { Permission::Deny };
            let (resource_type, pattern_type, operation) =
                (ResourceType::Topic, PatternType::Prefixed, AclOperation::All);
            match word {
                "in" => membership,
                _ => AccessRule {
                    resource_type,
                    pattern_type,
                    resource_name: name.into(),
                    operation,
                    permission,
                    ..membership
                },
            }
        };
        Authorizer::new("User:admin", false)
            .unwrap()
            .with_rules(Arc::new(AccessRules::new(rules.iter().map(rule))))
    }

    fn reads(authorizer: &Authorizer, principal: &Principal, topic: &str) -> bool {
        authorizer.allows(principal, HOST, AclOperation::Read, ResourceType::Topic, topic)
    }

    #[test]
    fn groups_count_from_all_three_sources() {
        let authorizer = authorizer(&[
            "Group:pay may pay.",
            "User:ann in pay",
            "Group:staff in pay",
            "Group:pay in staff",
        ])
        .with_directory(Some(Arc::new([("staff".to_owned(), ["bob".to_owned()].into())].into())));
        for user in
            [Principal::user("ann"), Principal::user("bob"), Principal::user("cat").with_groups(["staff"])]
        {
            assert!(reads(&authorizer, &user, "pay.in") && !reads(&authorizer, &user, "other"), "{user}");
            assert!(authorizer.allows_any(&user, HOST, AclOperation::Write, ResourceType::Topic));
        }
        assert!(!reads(&authorizer, &Principal::user("cat"), "pay.in"));
        assert!(!reads(&authorizer, &Principal::user("pay"), "pay.in"));
    }

    #[test]
    fn denial_of_a_group_goes_first() {
        let authorizer =
            authorizer(&["User:* may pay.", "Group:interns not pay.salaries", "User:ann in interns"]);
        assert!(!reads(&authorizer, &Principal::user("ann"), "pay.salaries"));
        assert!(reads(&authorizer, &Principal::user("bob"), "pay.salaries"));
    }

    #[test]
    fn unread_directory_may_have_any_user_in_a_denied_group() {
        let authorizer =
            authorizer(&["User:* may pay.", "Group:interns not pay.salaries", "Group:it may it."])
                .with_directory(None);
        let bob = Principal::user("bob");
        assert!(reads(&authorizer, &bob, "pay.in"));
        assert!(!reads(&authorizer, &bob, "pay.salaries") && !reads(&authorizer, &bob, "it.logs"));
    }

    #[test]
    fn member_with_a_denial_cannot_act_as_its_team() {
        let authorizer = authorizer(&[
            "Group:pay may pay.",
            "User:ann in pay",
            "User:bob in pay",
            "User:ann not hr.",
            "User:bob not pay.salaries",
        ]);
        let acts = |user| authorizer.check_acting(&Principal::user(user), &Principal::group("pay")).is_ok();
        assert_eq!(["ann", "bob", "cat", "admin"].map(acts), [true, false, false, true]);
    }

    #[test]
    fn only_nodes_change_the_audit_trail() {
        let authorizer = authorizer(&["User:ann may _"]).with_audit_trail();
        let writes = |user: &Principal, topic| {
            authorizer.allows(user, HOST, AclOperation::Write, ResourceType::Topic, topic)
        };
        for user in ["admin", "ann"].map(Principal::user) {
            assert!(
                reads(&authorizer, &user, AUDIT_TOPIC)
                    && !writes(&user, AUDIT_TOPIC)
                    && writes(&user, "_other")
            );
        }
        assert!(
            writes(&Principal::audit_writer(), AUDIT_TOPIC) && !writes(&Principal::audit_writer(), "_other")
        );
    }

    #[test]
    fn job_cannot_escape_the_denial_for_a_group_of_its_token() {
        let authorizer =
            authorizer(&["User:* may pay.", "Group:interns not pay.salaries", "User:bob in interns"]);
        let lasts =
            |user, group| authorizer.check_lasting(&Principal::user(user).with_groups([group])).is_ok();
        assert_eq!(
            [lasts("ann", "interns"), lasts("ann", "staff"), lasts("bob", "interns")],
            [false, true, true]
        );
    }
}
