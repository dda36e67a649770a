//! Which groups each user is in.
//!
//! The cluster keeps a member as an ACL: it allows the member `Read` on the resource of type `User` with the name `Group:NAME`. That
//! means nothing to Apache Kafka, so snapshots, backups and mirrors carry members as they are, and only administrators change them.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::{AccessRule, AclOperation, CompanyNames, PatternType, People, Permission, ResourceType};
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

    /// The ACL that keeps a group of the directory or of tokens out of the team with the same name.
    pub fn namesake_exclusion(team: &Principal) -> Self {
        Self { permission: Permission::Deny, ..Self::membership(team, team) }
    }

    /// Whether it is a [`namesake_exclusion`](Self::namesake_exclusion).
    pub fn is_namesake_exclusion(&self) -> bool {
        self.principal == self.resource_name
            && Principal::group_name(&self.principal)
                .is_some_and(|team| *self == Self::namesake_exclusion(&Principal::group(team)))
    }

    /// Whether it puts its principal into the group that its resource names.
    pub fn is_membership(&self) -> bool {
        (self.resource_type, self.pattern_type) == (ResourceType::User, PatternType::Literal)
            && (self.operation, self.permission) == (AclOperation::Read, Permission::Allow)
            && self.host.as_str() == Self::WILDCARD
            && Principal::group_name(&self.resource_name).is_some()
    }
}

/// The memberships that ACLs define. Groups are in the form `Group:NAME`.
#[derive(Debug, Clone, Default)]
pub(super) struct Memberships {
    /// The groups that each member is directly in.
    groups: Map<Box<str>, Counts<Box<str>>>,
    /// The direct members of each group.
    members: Map<Box<str>, Counts<Box<str>>>,
    /// The groups of each member, with those that they are in themselves, sorted.
    resolved: Map<Box<str>, Box<[Box<str>]>>,
    /// The teams that a group with the same name is not a member of.
    pub(super) exclusive: Counts<Box<str>>,
    /// The users that denials and memberships name, by their names in lower case.
    spellings: Map<Box<str>, Counts<Box<str>>>,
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

    /// Notes how an ACL spells its user, if it can lead to a denial.
    pub(super) fn note_spelling(&mut self, rule: &AccessRule, change: Change) {
        if let Some(name) = rule.principal.strip_prefix("User:")
            && (rule.permission == Permission::Deny || rule.is_membership())
        {
            self.spellings
                .update(lower_case(name).into(), |all| all.count(rule.principal.as_str().into(), change));
        }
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

fn lower_case(name: &str) -> Cow<'_, str> {
    if name.contains(char::is_uppercase) { name.to_lowercase().into() } else { name.into() }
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
    exclusive: Counts<Box<str>>,
    spellings: Map<Box<str>, Counts<Box<str>>>,
    pub(super) people: Arc<People>,
    /// None if all logins with one name are one user, and letter case tells users apart.
    pub(super) company_names: Option<CompanyNames>,
}

impl Groups {
    pub(super) fn with_memberships(&self, memberships: &Memberships) -> Self {
        Self {
            of_rules: memberships.resolved.clone(),
            exclusive: memberships.exclusive.clone(),
            spellings: memberships.spellings.clone(),
            ..self.clone()
        }
    }

    pub(super) fn with_people(&self, people: Arc<People>) -> Self {
        Self { people, ..self.clone() }
    }

    /// The principal itself, its other spellings, and all its groups. One may come twice.
    pub(super) fn names<'a>(&'a self, principal: &'a Principal) -> impl Iterator<Item = &'a str> + Clone {
        self.with_parents(self.direct_names(principal))
    }

    /// The same without the groups that only the cluster's memberships add.
    pub(super) fn direct_names<'a>(
        &'a self,
        principal: &'a Principal,
    ) -> impl Iterator<Item = &'a str> + Clone {
        let person = self.people.get(principal.as_str());
        let known = person.into_iter().flat_map(|person| person.names.iter().chain(&person.groups));

        // A provider may copy a mailing list into its tokens.
        let is_certain = move |group: &&str| {
            person.is_none_or(|person| person.doubtful_groups.iter().all(|doubtful| **doubtful != **group))
        };
        let others = known
            .map(|name| &**name)
            .chain(principal.groups().filter(is_certain))
            .filter(|name| *name != principal.as_str() && !self.exclusive.contains_key(*name));

        std::iter::once(principal.as_str()).chain(others)
    }

    /// The groups that the principal may be in, and the users that it may be. Their denials apply to it, and their permissions do not.
    pub(super) fn doubtful<'a>(&'a self, principal: &'a Principal) -> impl Iterator<Item = &'a str> + Clone {
        let person = self.people.get(principal.as_str());

        let unread = if principal.is_group() { &[] } else { self.people.unread_groups() };

        let known =
            person.into_iter().flat_map(|person| &person.doubtful_groups).chain(unread).map(|name| &**name);
        let groups = known.chain(principal.path_groups()).filter(|name| !self.exclusive.contains_key(*name));
        let spellings = if person.is_none() { self.other_spellings(principal) } else { Vec::new() };
        self.with_parents(groups.chain(spellings))
    }

    /// Without an account in a directory, nothing tells whether `User:Ann` in an ACL means the company's login `ann`.
    fn other_spellings(&self, principal: &Principal) -> Vec<&str> {
        let Some(company) = self.company_names.as_ref().filter(|_| !self.spellings.is_empty()) else {
            return Vec::new();
        };

        let all = self.spellings.get(&*lower_case(principal.name())).into_iter().flat_map(Map::keys);
        let others = all.map(|name| &**name).filter(|name| *name != principal.as_str());
        others.filter(|name| company.contains(name) && company.contains(principal.as_str())).collect()
    }

    /// Each name, followed by the groups that the cluster's memberships put it in.
    pub(super) fn with_parents<'a>(
        &'a self,
        names: impl Iterator<Item = &'a str> + Clone,
    ) -> impl Iterator<Item = &'a str> + Clone {
        names.flat_map(|name| {
            let groups = self.of_rules.get(name).map_or(&[][..], |groups| groups);
            std::iter::once(name).chain(groups.iter().map(|group| &**group))
        })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::net::{IpAddr, Ipv4Addr};

    use super::*;
    use crate::{AUDIT_TOPIC, AccessRules, Authorizer, Person};

    pub(crate) const HOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    /// `MEMBER in GROUP`, `TEAM without NAMESAKE`, or `PRINCIPAL may|not PREFIX` for all operations on topics.
    pub(crate) fn authorizer(rules: &[&str]) -> Authorizer {
        let rule = |text: &&str| {
            let [principal, word, name] = text.split(' ').collect::<Vec<_>>()[..] else { panic!("{text}") };
            let membership = AccessRule::membership(&principal.parse().unwrap(), &Principal::group(name));
            let permission = if word == "may" { Permission::Allow } else { Permission::Deny };
            let (resource_type, pattern_type, operation) =
                (ResourceType::Topic, PatternType::Prefixed, AclOperation::All);
            match word {
                "in" => membership,
                "without" => AccessRule::namesake_exclusion(&Principal::group(name)),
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

    /// The names are separated by spaces.
    pub(crate) fn person(names: &str, group: &str) -> Person {
        let names = names.split(' ').map(|name| Principal::user(name).as_str().into()).collect();
        Person { names, groups: vec![Principal::group(group).as_str().into()], ..Person::default() }
    }

    pub(crate) fn people(all: impl IntoIterator<Item = Person>) -> Arc<People> {
        Arc::new(People::new(all, Vec::new()))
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
        .with_people(people([person("bob", "staff")]));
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
                .with_people(Arc::new(People::new([], vec!["Group:interns".into(), "Group:it".into()])));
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

    #[test]
    fn acls_apply_to_each_spelling_of_a_person() {
        let authorizer = authorizer(&["Group:pay may pay.", "User:Ann not pay.cards", "User:ann may own."])
            .with_people(people([person("Ann ann", "pay")]));

        for ann in ["Ann", "ann"].map(Principal::user) {
            assert_eq!(
                ["pay.in", "own.a", "pay.cards"].map(|topic| reads(&authorizer, &ann, topic)),
                [true, true, false]
            );
            assert!(authorizer.is_same_user(&ann, &Principal::user("ann")));
        }
    }

    #[test]
    fn doubtful_group_only_denies() {
        let ann = Person { doubtful_groups: vec!["Group:temps".into()], ..person("ann", "pay") };
        let authorizer =
            authorizer(&["Group:pay may pay.", "Group:temps not pay.cards", "Group:temps may temp."])
                .with_people(people([ann]));

        for user in [Principal::user("ann"), Principal::user("bob").with_groups(["pay", "/temps/2026"])] {
            assert_eq!(
                ["pay.in", "pay.cards", "temp.a"].map(|topic| reads(&authorizer, &user, topic)),
                [true, false, false]
            );
            assert!(authorizer.check_acting(&user, &Principal::group("pay")).is_err());
        }
    }

    #[test]
    fn disabled_account_has_no_permissions() {
        let authorizer = authorizer(&["User:* may pay.", "Group:pay may pay."])
            .with_people(people([Person { is_disabled: true, ..person("ann", "pay") }]));
        let ann = Principal::user("ann");

        assert!(!reads(&authorizer, &ann, "pay.in"));
        assert!(!authorizer.allows_any(&ann, HOST, AclOperation::Write, ResourceType::Topic));
        assert!(authorizer.check_acting(&ann, &Principal::group("pay")).is_err());
    }

    #[test]
    fn team_can_exclude_the_group_with_its_name() {
        let authorizer = authorizer(&["Group:pay may pay.", "Group:app in pay", "Group:pay without pay"])
            .with_people(people([person("ann", "app"), person("bob", "pay")]));
        let users = [
            Principal::user("ann"),
            Principal::group("pay"),
            Principal::user("bob"),
            Principal::user("cat").with_groups(["pay"]),
        ];

        assert_eq!(users.map(|user| reads(&authorizer, &user, "pay.in")), [true, true, false, false]);
    }

    #[test]
    fn token_does_not_lift_the_doubt_of_the_directory() {
        let ann = Person { doubtful_groups: vec!["Group:pay".into()], ..person("ann", "staff") };
        let authorizer = authorizer(&["Group:pay may pay."]).with_people(people([ann]));

        assert!(!reads(&authorizer, &Principal::user("ann").with_groups(["pay"]), "pay.in"));
    }

    #[test]
    fn denials_of_a_company_login_apply_in_any_letter_case() {
        let kafka = authorizer(&[
            "User:* may pay.",
            "User:Ann not pay.",
            "User:Ann may own.",
            "User:Bob in temps",
            "Group:temps not pay.",
            "User:Billing not pay.",
        ]);
        let company = kafka.with_company_names(CompanyNames::new(|name| name != "billing"));
        let users = ["ann", "BOB", "billing"].map(Principal::user);

        assert_eq!(users.each_ref().map(|user| reads(&kafka, user, "pay.in")), [true; 3]);
        assert_eq!(users.each_ref().map(|user| reads(&company, user, "pay.in")), [false, false, true]);
        assert!(!reads(&company, &users[0], "own.a"));
    }

    #[test]
    fn disabled_account_is_no_super_user() {
        let authorizer =
            authorizer(&[]).with_people(people([Person { is_disabled: true, ..person("admin", "it") }]));

        assert!(!reads(&authorizer, &Principal::user("admin"), "pay.in"));
    }
}
