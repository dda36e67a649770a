//! All ACLs of a cluster, indexed for lookup.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use super::grants::{Grants, Verdict};
use super::groups::Memberships;
use super::operation::{AclOperation, Operations};
use super::prefixes::Prefixes;
use super::rule::AccessRule;
use super::{PatternType, ResourceType};
use crate::Principal;
use crate::persistent::{Change, Counts, Map, Vacancy};

/// All ACLs of a cluster. Immutable: each decision sees either all of a change or none of it.
///
/// [`changed`](Self::changed) returns the next version, which shares all that the change does not touch.
#[derive(Debug, Clone, Default)]
pub struct AccessRules {
    /// Indexed by [`index`].
    by_type: [TypeRules; ResourceType::ALL.len()],
    /// The ACLs for topics whose names begin with [`AccessRule::SUBJECT`], without that.
    subjects: TypeRules,
    /// The metadata may contain the same ACL under several ids, so each is counted.
    by_principal: Map<Box<str>, Counts<AccessRule>>,
    len: usize,
    /// Replaced when `by_principal` gains or loses a key, or a team's exclusion changes.
    principals_version: Arc<()>,
    memberships: Memberships,
}

/// The ACLs for one type of resource.
#[derive(Debug, Clone, Default)]
struct TypeRules {
    /// By principal, such as `User:alice`.
    principals: Map<Box<str>, Patterns>,
    /// ACLs of `User:*`.
    all_users: Patterns,
    /// Names that any principal has an ACL for.
    literals: Counts<Box<str>>,
    prefixes: Prefixes<usize>,
    /// The number of ACLs for all names.
    wildcards: usize,
}

/// The ACLs of one principal, by pattern.
#[derive(Debug, Clone, Default)]
struct Patterns {
    literals: Map<Box<str>, Grants>,
    prefixes: Prefixes<Grants>,
    wildcard: Grants,
}

impl AccessRules {
    /// Indexes ACLs, which may be in any order and contain duplicates.
    pub fn new(rules: impl IntoIterator<Item = AccessRule>) -> Self {
        Self::default().changed([], rules)
    }

    /// These ACLs without one occurrence of each of `removed`, and with `added`. The cost depends on the size of the change.
    #[must_use]
    pub fn changed(
        &self,
        removed: impl IntoIterator<Item = AccessRule>,
        added: impl IntoIterator<Item = AccessRule>,
    ) -> Self {
        let mut next = self.clone();

        for rule in removed {
            if next.by_principal.get(rule.principal.as_str()).is_some_and(|own| own.contains_key(&rule)) {
                next.apply(rule, Change::Remove);
            }
        }
        for rule in added {
            next.apply(rule, Change::Add);
        }

        next.memberships.resolve();
        next
    }

    fn apply(&mut self, rule: AccessRule, change: Change) {
        self.by_type[index(rule.resource_type)].apply(&rule, &rule.resource_name, change);
        if rule.resource_type == ResourceType::Topic
            && let Some(subject) = rule.resource_name.strip_prefix(AccessRule::SUBJECT)
        {
            self.subjects.apply(&rule, subject, change);
        }

        self.memberships.note_spelling(&rule, change);
        if rule.is_membership() {
            self.memberships.apply(&rule, change);
        }
        if rule.is_namesake_exclusion() {
            self.memberships.exclusive.count(rule.principal.as_str().into(), change);
            self.principals_version = Arc::new(());
        }

        let principals = self.by_principal.len();
        change.count(&mut self.len);
        self.by_principal.update(rule.principal.as_str().into(), |own| own.count(rule, change));
        if self.by_principal.len() != principals {
            self.principals_version = Arc::new(());
        }
    }

    /// How many ACLs there are.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there are no ACLs.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The principals that ACLs are for, in no particular order.
    pub fn principals(&self) -> impl Iterator<Item = &str> {
        self.by_principal.keys().map(|name| &**name)
    }

    /// The names of the groups that ACLs are for, without the teams that exclude their namesakes.
    pub fn groups(&self) -> BTreeSet<&str> {
        self.principals()
            .filter(|name| !self.memberships.exclusive.contains_key(*name))
            .filter_map(Principal::group_name)
            .collect()
    }

    /// Whether this version follows from the other one without a change of its [`principals`](Self::principals) and [`groups`](Self::groups).
    pub fn has_same_principals(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.principals_version, &other.principals_version)
    }

    /// The distinct ACLs, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = &AccessRule> {
        self.by_principal.iter().flat_map(|(_, rules)| rules.keys())
    }

    pub(super) fn memberships(&self) -> &Memberships {
        &self.memberships
    }

    /// The distinct ACLs of a principal, in no particular order.
    pub fn of(&self, principal: &str) -> impl Iterator<Item = &AccessRule> {
        self.by_principal.get(principal).into_iter().flat_map(Counts::keys)
    }

    /// Whether an ACL for any principal has the name of a topic, or a prefix of it.
    pub(super) fn names_topic(&self, topic: &str) -> bool {
        let rules = &self.by_type[index(ResourceType::Topic)];
        rules.names(topic) || topic == AccessRule::WILDCARD && rules.wildcards > 0
    }

    /// The operations that are allowed and denied to a client with these principals on a resource; none if no principal has an ACL for the resource.
    pub(super) fn verdict<'a>(
        &self,
        names: impl Iterator<Item = &'a str>,
        host: IpAddr,
        resource_type: ResourceType,
        name: &str,
    ) -> Option<Verdict> {
        self.by_type[index(resource_type)].verdict(names, host, name)
    }

    /// The same for a subject of the schema registry.
    pub(super) fn verdict_on_subject<'a>(
        &self,
        names: impl Iterator<Item = &'a str>,
        host: IpAddr,
        subject: &str,
    ) -> Option<Verdict> {
        self.subjects.verdict(names, host, subject)
    }

    /// The operations that ACLs with the resource's name or a prefix of it allow, without those for all names.
    pub(super) fn allowed_by_name<'a>(
        &self,
        names: impl Iterator<Item = &'a str>,
        host: IpAddr,
        resource_type: ResourceType,
        name: &str,
    ) -> Operations {
        let rules = &self.by_type[index(resource_type)];
        let mut verdict = Verdict::default();
        for patterns in names.filter_map(|name| rules.principals.get(name)).chain([&rules.all_users]) {
            patterns.add_verdicts_by_name(name, host, &mut verdict);
        }
        verdict.allowed
    }

    /// Whether a client may perform an operation on at least one resource, existing or possible.
    pub(super) fn allows_any<'a>(
        &self,
        names: impl Iterator<Item = &'a str>,
        host: IpAddr,
        operation: AclOperation,
        resource_type: ResourceType,
    ) -> bool {
        let rules = &self.by_type[index(resource_type)];
        let patterns: Vec<&Patterns> =
            names.filter_map(|name| rules.principals.get(name)).chain([&rules.all_users]).collect();
        let is_denied = |grants: &Grants| grants.verdict(host).denied.contains(operation);
        let is_allowed = |grants: &Grants| grants.verdict(host).allowed.contains(operation);
        if patterns.iter().any(|patterns| is_denied(&patterns.wildcard)) {
            return false;
        }
        // There are infinitely many names, so denials of some names do not matter here.
        if patterns.iter().any(|patterns| is_allowed(&patterns.wildcard)) {
            return true;
        }
        let is_prefix_denied =
            |name: &str| patterns.iter().any(|patterns| patterns.prefixes.of(name).any(is_denied));
        let is_literal_denied =
            |name: &str| patterns.iter().any(|patterns| patterns.literals.get(name).is_some_and(is_denied));
        patterns.iter().any(|patterns| {
            let mut literals = patterns.literals.iter().filter(|(_, grants)| is_allowed(grants));
            let mut prefixes = patterns.prefixes.iter().filter(|(_, grants)| is_allowed(grants));
            literals.any(|(name, _)| !is_literal_denied(name) && !is_prefix_denied(name))
                || prefixes.any(|(prefix, _)| !is_prefix_denied(prefix))
        })
    }
}

/// Index of a resource type in `by_type`.
const fn index(resource_type: ResourceType) -> usize {
    resource_type as usize - ResourceType::ALL[0] as usize
}

impl TypeRules {
    /// Adds or removes an ACL under this resource name.
    fn apply(&mut self, rule: &AccessRule, name: &str, change: Change) {
        match rule.pattern_type {
            PatternType::Literal if name == AccessRule::WILDCARD => change.count(&mut self.wildcards),
            PatternType::Literal => self.literals.count(name.into(), change),
            PatternType::Prefixed => self.prefixes.update(name, |count| change.count(count)),
        }

        match rule.principal.as_str() {
            AccessRule::ALL_USERS => self.all_users.apply(rule, name, change),
            principal => self.principals.update(principal.into(), |own| own.apply(rule, name, change)),
        }
    }

    fn verdict<'a>(&self, names: impl Iterator<Item = &'a str>, host: IpAddr, name: &str) -> Option<Verdict> {
        let mut verdict = Verdict::default();
        for patterns in names.filter_map(|name| self.principals.get(name)).chain([&self.all_users]) {
            patterns.add_verdicts(name, host, &mut verdict);
        }
        (verdict != Verdict::default() || self.is_about(name)).then_some(verdict)
    }

    /// Whether any principal has an ACL that applies to this name.
    fn is_about(&self, name: &str) -> bool {
        self.wildcards > 0 || self.names(name)
    }

    fn names(&self, name: &str) -> bool {
        self.literals.contains_key(name) || self.prefixes.of(name).next().is_some()
    }
}

impl Patterns {
    fn apply(&mut self, rule: &AccessRule, name: &str, change: Change) {
        let apply = |grants: &mut Grants| grants.apply(rule, change);

        match rule.pattern_type {
            PatternType::Literal if name == AccessRule::WILDCARD => apply(&mut self.wildcard),
            PatternType::Literal => self.literals.update(name.into(), apply),
            PatternType::Prefixed => self.prefixes.update(name, apply),
        }
    }

    fn add_verdicts(&self, name: &str, host: IpAddr, verdict: &mut Verdict) {
        verdict.add(self.wildcard.verdict(host));
        self.add_verdicts_by_name(name, host, verdict);
    }

    fn add_verdicts_by_name(&self, name: &str, host: IpAddr, verdict: &mut Verdict) {
        if let Some(grants) = self.literals.get(name) {
            verdict.add(grants.verdict(host));
        }
        self.prefixes.of(name).for_each(|grants| verdict.add(grants.verdict(host)));
    }
}

impl Vacancy for Patterns {
    fn is_vacant(&self) -> bool {
        self.literals.is_empty() && self.prefixes.is_vacant() && self.wildcard.is_vacant()
    }
}
