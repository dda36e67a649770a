//! Decides whether a client may do something.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use hashbrown::HashSet;

use super::grants::Verdict;
use super::groups::Groups;
use super::operation::{AclOperation, Operations};
use super::{
    AccessRule, AccessRules, CompanyNames, People, Permission, Person, ResourceType, ServiceResource,
};
use crate::{AUDIT_TOPIC, MalformedPrincipal, Principal};

/// A name without ACLs. It is the one that Kafka uses here, so an ACL for it has the same effect.
const ANY_NAME: &str = "hardcode";

/// What the ACLs that name a subject say.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SubjectVerdict {
    /// One allows the operation.
    Allowed,
    /// One denies it.
    Denied,
    /// They are for other users or operations.
    Ruled,
    /// There is none.
    Unruled,
}

/// Decides whether a client may do something.
///
/// Immutable and cheap to clone; [`with_rules`](Self::with_rules) makes one with other ACLs. Before the ACLs are loaded, only
/// super users are allowed anything.
#[derive(Debug, Clone, Default)]
pub struct Authorizer {
    pub(super) super_users: Arc<HashSet<Box<str>>>,
    pub(super) allows_unless_ruled: bool,
    rules: Option<Arc<AccessRules>>,
    reserved: Arc<[ServiceResource]>,
    /// Made of the rules and the directory.
    pub(super) groups: Arc<Groups>,
    has_audit_trail: bool,
}

impl Authorizer {
    /// Takes the values of `super.users`, which semicolons separate, and `allow.everyone.if.no.acl.found`.
    ///
    /// # Errors
    /// If a super user is not of the form `User:name`.
    pub fn new(super_users: &str, allow_everyone_if_no_acl_found: bool) -> Result<Self, MalformedPrincipal> {
        let names = super_users.split(';').map(str::trim).filter(|name| !name.is_empty());
        let principals =
            names.map(|name| name.parse::<Principal>().map(|principal| principal.as_str().into()));
        Ok(Self {
            super_users: Arc::new(principals.collect::<Result<_, _>>()?),
            allows_unless_ruled: allow_everyone_if_no_acl_found,
            rules: None,
            reserved: Arc::default(),
            groups: Arc::default(),
            has_audit_trail: false,
        })
    }

    /// The same authorizer with other ACLs.
    #[must_use]
    pub fn with_rules(&self, rules: Arc<AccessRules>) -> Self {
        let groups = self.groups.with_memberships(rules.memberships());
        Self { rules: Some(rules), groups: Arc::new(groups), ..self.clone() }
    }

    /// The same authorizer with the users and groups of a directory.
    #[must_use]
    pub fn with_people(&self, people: Arc<People>) -> Self {
        Self { groups: Arc::new(self.groups.with_people(people)), ..self.clone() }
    }

    /// The same authorizer for a cluster with logins of the company, whose denials apply in any letter case.
    #[must_use]
    pub fn with_company_names(&self, names: CompanyNames) -> Self {
        let mut groups = Groups::clone(&self.groups);
        groups.company_names = Some(names);
        Self { groups: Arc::new(groups), ..self.clone() }
    }

    /// What the directory says about a user.
    pub fn person(&self, principal: &Principal) -> Option<&Person> {
        self.groups.people.get(principal.as_str())
    }

    /// Whether the directory has disabled or deleted this user.
    pub fn is_disabled(&self, principal: &Principal) -> bool {
        self.person(principal).is_some_and(|person| person.is_disabled)
    }

    /// Whether two principals are equal, or are spellings of one user of the directory.
    pub fn is_same_user(&self, one: &Principal, other: &Principal) -> bool {
        one == other
            || self
                .person(one)
                .is_some_and(|person| person.names.iter().any(|name| **name == *other.as_str()))
    }

    /// All principals whose permissions this one has: itself, its other spellings and its groups. One may come twice.
    pub fn names_of<'a>(&'a self, principal: &'a Principal) -> impl Iterator<Item = &'a str> {
        self.groups.names(principal)
    }

    /// The same authorizer for a cluster with an audit log, which not even super users may change.
    #[must_use]
    pub fn with_audit_trail(self) -> Self {
        Self { has_audit_trail: true, ..self }
    }

    /// Whether this topic is the audit log.
    pub fn is_audit_trail(&self, topic: &str) -> bool {
        self.has_audit_trail && topic == AUDIT_TOPIC
    }

    /// Whether nothing is denied to a principal, so that its requests need no check.
    pub fn allows_all(&self, principal: &Principal) -> bool {
        !self.has_audit_trail && self.is_super_user(principal)
    }

    /// The groups of a principal from all sources, as `Group:NAME`. One may come twice.
    pub fn groups_of<'a>(&'a self, principal: &'a Principal) -> impl Iterator<Item = &'a str> {
        self.groups.names(principal).skip(1).filter(|name| Principal::group_name(name).is_some())
    }

    /// Checks that a user gains no right by acting as a team.
    ///
    /// # Errors
    /// It is no member, or an ACL denies it something that the team may do.
    pub fn check_acting(&self, user: &Principal, team: &Principal) -> Result<(), String> {
        if self.is_super_user(user) {
            return Ok(());
        }

        if self.is_disabled(user) {
            return Err(format!("the account of {user} is disabled"));
        }

        let own: HashSet<_> = self.groups.names(user).collect();
        let of_team: HashSet<_> = self.groups.names(team).chain([AccessRule::ALL_USERS]).collect();
        let Some(rules) = self.rules.as_ref().filter(|_| own.contains(team.as_str())) else {
            return Err(format!("{user} is not a member of the team {}", team.name()));
        };

        let is_evaded = |denial: &&AccessRule| {
            let allows = |rule: &AccessRule| rule.permission == Permission::Allow && rule.overlaps(denial);
            denial.permission == Permission::Deny
                && of_team.iter().flat_map(|name| rules.of(name)).any(allows)
        };

        // Sorted, so that each node reports the same principal.
        let denies_team =
            |name: &&str| of_team.contains(name) || self.groups.doubtful(team).any(|group| group == *name);
        let only_own: BTreeSet<_> =
            own.into_iter().chain(self.groups.doubtful(user)).filter(|name| !denies_team(name)).collect();
        match only_own.into_iter().flat_map(|name| rules.of(name)).find(is_evaded) {
            Some(denial) => Err(format!(
                "{user} cannot act as the team {}, since that would bypass a DENY ACL for {} on an \
                 operation that the team is allowed",
                team.name(),
                denial.principal
            )),
            None => Ok(()),
        }
    }

    /// Checks that a user gains no right by a job or a delegation token, which lack the groups of its login.
    ///
    /// # Errors
    /// An ACL denies something to one of these groups.
    pub fn check_lasting(&self, user: &Principal) -> Result<(), String> {
        if user.groups().next().is_none() {
            return Ok(());
        }
        self.check_acting(user, &Principal::user(user.name())).map_err(|_| {
            format!(
                "an ACL denies access to a group in the token of {user}, and the job would outlive that \
                 token: make a team the owner of the job"
            )
        })
    }

    /// Whether an ACL denies an operation on a topic, as opposed to none allowing it.
    pub fn denies_topic(
        &self,
        principal: &Principal,
        host: IpAddr,
        operation: AclOperation,
        topic: &str,
    ) -> bool {
        let rules = self.rules.as_ref().filter(|_| !self.is_super_user(principal));
        rules
            .and_then(|rules| {
                self.verdict(principal, |names| {
                    rules.verdict(names, host.to_canonical(), ResourceType::Topic, topic)
                })
            })
            .is_some_and(|verdict| verdict.denied.contains(operation))
    }

    /// Whether an ACL for any user has the name of a topic, or a prefix of it.
    pub fn names_topic(&self, topic: &str) -> bool {
        self.rules.as_ref().is_some_and(|rules| rules.names_topic(topic))
    }

    /// The same authorizer for a node whose services keep their state in these resources. A record there says as which user a
    /// query runs, so only administrators of the cluster get more than a description by an ACL for `*`, or by the lack of ACLs.
    #[must_use]
    pub fn with_reserved(self, reserved: impl IntoIterator<Item = ServiceResource>) -> Self {
        Self { reserved: reserved.into_iter().collect(), ..self }
    }

    /// The ACLs, once they are loaded.
    pub fn rules(&self) -> Option<&Arc<AccessRules>> {
        self.rules.as_ref()
    }

    /// Whether a principal is a super user.
    pub fn is_super_user(&self, principal: &Principal) -> bool {
        self.super_users.contains(principal.as_str()) && !self.is_disabled(principal)
    }

    /// Whether a client may perform an operation on a resource.
    pub fn allows(
        &self,
        principal: &Principal,
        host: IpAddr,
        operation: AclOperation,
        resource_type: ResourceType,
        name: &str,
    ) -> bool {
        self.allowed(principal, host, resource_type, name).contains(operation)
    }

    /// What the subject's own ACLs say. Those for its topic, or for all topics, do not count here.
    pub fn on_subject(
        &self,
        principal: &Principal,
        host: IpAddr,
        operation: AclOperation,
        subject: &str,
    ) -> SubjectVerdict {
        let verdict = self.rules.as_ref().and_then(|rules| {
            self.verdict(principal, |names| rules.verdict_on_subject(names, host.to_canonical(), subject))
        });
        match verdict {
            _ if self.is_super_user(principal) => SubjectVerdict::Allowed,
            Some(verdict) if verdict.denied.contains(operation) => SubjectVerdict::Denied,
            Some(verdict) if verdict.allowed.contains(operation) => SubjectVerdict::Allowed,
            Some(_) => SubjectVerdict::Ruled,
            None => SubjectVerdict::Unruled,
        }
    }

    /// All operations that a client may perform on a resource.
    pub fn authorized_operations(
        &self,
        principal: &Principal,
        host: IpAddr,
        resource_type: ResourceType,
        name: &str,
    ) -> Operations {
        self.allowed(principal, host, resource_type, name).and(resource_type.operations())
    }

    /// Whether a client may perform an operation on at least one resource of a type, existing or not.
    pub fn allows_any(
        &self,
        principal: &Principal,
        host: IpAddr,
        operation: AclOperation,
        resource_type: ResourceType,
    ) -> bool {
        self.allows(principal, host, operation, resource_type, ANY_NAME)
            || self.has_audit_trail && principal.as_str() == Principal::AUDIT_WRITER
            || self.rules.as_ref().filter(|_| !self.is_disabled(principal)).is_some_and(|rules| {
                rules.allows_any(self.groups.names(principal), host.to_canonical(), operation, resource_type)
            })
    }

    /// The verdict for a principal, given a function that finds the one for a list of names.
    fn verdict(
        &self,
        principal: &Principal,
        find: impl Fn(&mut dyn Iterator<Item = &str>) -> Option<Verdict>,
    ) -> Option<Verdict> {
        if self.is_disabled(principal) {
            return Some(Verdict { allowed: Operations::NONE, denied: Operations::EVERY });
        }

        let mut verdict = find(&mut self.groups.names(principal))?;
        let mut doubtful = self.groups.doubtful(principal).peekable();
        if doubtful.peek().is_some() {
            verdict.denied = verdict.denied.with(find(&mut doubtful).unwrap_or_default().denied);
        }
        Some(verdict)
    }

    fn allowed(
        &self,
        principal: &Principal,
        host: IpAddr,
        resource_type: ResourceType,
        name: &str,
    ) -> Operations {
        let allowed = self.allowed_by_rules(principal, host, resource_type, name);
        if resource_type != ResourceType::Topic || !self.is_audit_trail(name) {
            return allowed;
        }
        match principal.as_str() {
            Principal::AUDIT_WRITER => Operations::EVERY,
            _ => allowed.and(Operations::of(&[
                AclOperation::Read,
                AclOperation::Describe,
                AclOperation::DescribeConfigs,
            ])),
        }
    }

    fn allowed_by_rules(
        &self,
        principal: &Principal,
        host: IpAddr,
        resource_type: ResourceType,
        name: &str,
    ) -> Operations {
        if self.is_super_user(principal) {
            return Operations::EVERY;
        }
        let Some(rules) = &self.rules else { return Operations::NONE };
        let host = host.to_canonical();
        let by_rules = |resource_type, name| match self
            .verdict(principal, |names| rules.verdict(names, host, resource_type, name))
        {
            Some(verdict) => verdict.allowed.without(verdict.denied),
            None if self.allows_unless_ruled => Operations::EVERY,
            None => Operations::NONE,
        };
        let allowed = by_rules(resource_type, name);
        if !self.reserved.iter().any(|reserved| reserved.covers(resource_type, name)) {
            return allowed;
        }
        let on_cluster = by_rules(ResourceType::Cluster, ResourceType::CLUSTER_NAME);
        if on_cluster.contains(AclOperation::Alter) {
            return allowed;
        }
        let descriptions = Operations::of(&[AclOperation::Describe, AclOperation::DescribeConfigs]);
        allowed.and(
            rules.allowed_by_name(self.groups.names(principal), host, resource_type, name).with(descriptions),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{AccessRule, PatternType, Permission};

    const HOST: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1));

    fn rule(text: &str) -> AccessRule {
        let parts: Vec<&str> = text.split(' ').collect();
        let [permission, user, operation, name, host] = parts[..] else { panic!("{text}") };
        AccessRule {
            resource_type: ResourceType::Topic,
            pattern_type: if name.ends_with("..") { PatternType::Prefixed } else { PatternType::Literal },
            resource_name: name.trim_end_matches("..").into(),
            principal: format!("User:{user}").into(),
            host: host.into(),
            operation: *AclOperation::ALL_VALUES.iter().find(|known| known.name() == operation).unwrap(),
            permission: if permission == "allow" { Permission::Allow } else { Permission::Deny },
        }
    }

    fn authorizer(rules: &[&str]) -> Authorizer {
        let rules = AccessRules::new(rules.iter().map(|text| rule(text)));
        Authorizer::new("User:root; User:CN=node,OU=a", false).unwrap().with_rules(Arc::new(rules))
    }

    fn allows(authorizer: &Authorizer, user: &str, operation: AclOperation, topic: &str) -> bool {
        authorizer.allows(&Principal::user(user), HOST, operation, ResourceType::Topic, topic)
    }

    #[test]
    fn denial_overrides_permission() {
        let authorizer = authorizer(&["allow alice ALL * *", "deny * WRITE pay.. *"]);
        assert!(allows(&authorizer, "alice", AclOperation::Write, "orders"));
        assert!(allows(&authorizer, "alice", AclOperation::Read, "payments"));
        assert!(!allows(&authorizer, "alice", AclOperation::Write, "payments"));
        assert!(allows(&authorizer, "root", AclOperation::Write, "payments"));
        assert!(allows(&authorizer, "CN=node,OU=a", AclOperation::Write, "payments"));
    }

    #[test]
    fn address_ranges_allow_and_deny() {
        let authorizer = authorizer(&[
            "allow alice ALL * 10.0.0.0/8",
            "deny alice WRITE * 10.0.0.0/30",
            "deny alice READ * 10.0.0.4/30",
            "allow bob ALL * 11.0.0.0/8",
        ]);
        assert!(allows(&authorizer, "alice", AclOperation::Read, "orders"));
        assert!(!allows(&authorizer, "alice", AclOperation::Write, "orders"));
        assert!(!allows(&authorizer, "bob", AclOperation::Read, "orders"));
    }

    #[test]
    fn permission_to_change_includes_describe() {
        let authorizer =
            authorizer(&["allow alice ALTER a *", "allow alice ALTER_CONFIGS b *", "deny bob READ a *"]);
        assert!(allows(&authorizer, "alice", AclOperation::Describe, "a"));
        assert!(!allows(&authorizer, "alice", AclOperation::DescribeConfigs, "a"));
        assert!(allows(&authorizer, "alice", AclOperation::DescribeConfigs, "b"));
        assert!(!allows(&authorizer, "bob", AclOperation::Describe, "a"));
    }

    #[test]
    fn rules_match_client_addresses() {
        let authorizer = authorizer(&[
            "allow alice READ a 10.0.0.1",
            "allow alice READ b 10.0.0.2",
            "allow bob READ a ::1",
        ]);
        assert!(allows(&authorizer, "alice", AclOperation::Read, "a"));
        assert!(!allows(&authorizer, "alice", AclOperation::Read, "b"));
        let mapped: IpAddr = "::ffff:10.0.0.1".parse().unwrap();
        let alice = Principal::user("alice");
        assert!(authorizer.allows(&alice, mapped, AclOperation::Read, ResourceType::Topic, "a"));
    }

    #[test]
    fn resources_without_rules_can_be_open_to_all() {
        let rules = AccessRules::new([rule("allow alice READ a *"), rule("allow alice READ b.. 1.1.1.1")]);
        let open = Authorizer::new("", true).unwrap();
        assert!(!allows(&open, "bob", AclOperation::Read, "c"), "the rules are not there yet");
        let open = open.with_rules(Arc::new(rules));
        assert!(allows(&open, "bob", AclOperation::Read, "c"));
        assert!(!allows(&open, "bob", AclOperation::Read, "a"));
        assert!(!allows(&open, "alice", AclOperation::Read, "bc"));
        let operations = open.authorized_operations(&Principal::user("bob"), HOST, ResourceType::Topic, "c");
        assert_eq!(operations.bits(), 3576);
    }

    #[test]
    fn allows_any_needs_one_allowed_topic() {
        let any = |rules: &[&str]| {
            authorizer(rules).allows_any(
                &Principal::user("a"),
                HOST,
                AclOperation::Write,
                ResourceType::Topic,
            )
        };
        assert!(!any(&[]));
        assert!(any(&["allow a WRITE x *"]));
        assert!(!any(&["allow a WRITE x *", "deny a WRITE x *"]));
        assert!(!any(&["allow a WRITE xy *", "allow * WRITE xyz.. *", "deny a ALL x.. *"]));
        assert!(any(&["allow a WRITE x.. *", "deny a WRITE xy.. *"]));
        assert!(any(&["allow a WRITE * *", "deny a WRITE x *"]));
        assert!(!any(&["allow a WRITE * *", "deny * WRITE * *"]));
        assert!(!any(&["allow a WRITE x 1.1.1.1"]));
    }

    #[test]
    fn super_users_are_principals() {
        assert!(Authorizer::new("User:a;bob", false).is_err());
        assert!(Authorizer::new(" ; ", false).is_ok());
    }
}
