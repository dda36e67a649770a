//! Access reviews: who may do what, and why.
//!
//! Each result is a call of [`Authorizer::allows`]. This module only chooses the calls, and finds the ACL behind a result.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};

use serde_json::{Value, json};

use super::grants::Grants;
use super::{AccessRule, AclOperation, AddressRange, Authorizer, PatternType, Permission, ResourceType};
use crate::Principal;
use crate::persistent::Change;

/// Why an operation is allowed or denied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// `super.users` names the principal.
    SuperUser,
    /// The directory has disabled the account.
    Disabled,
    /// An ACL decides.
    Acl,
    /// An ACL denies it to a group that the user may be in, or to another name of the user.
    Doubt,
    /// The resource belongs to a service or to the audit log.
    Reserved,
    /// The resource has no ACLs, so `allow.everyone.if.no.acl.found` decides.
    NoAcls,
    /// The resource has only ACLs for other users, addresses or operations.
    NoneFits,
}

/// The authorizer's decision about one operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// The result.
    pub is_allowed: bool,
    /// Its cause.
    pub reason: Reason,
    /// The ACL that decides.
    pub acl: Option<AccessRule>,
    /// The group through which the user is a member of that ACL's group.
    pub through: Option<String>,
}

impl Decision {
    /// The decision as tools and the console get it.
    pub fn to_json(&self) -> Value {
        let reason = match (self.reason, self.is_allowed) {
            (Reason::SuperUser, _) => "This is a super user, listed in super.users.",
            (Reason::Disabled, _) => "The account is disabled, expired or deleted in the directory.",
            (Reason::Acl, true) => "This ACL allows the operation.",
            (Reason::Acl, false) => {
                "This ACL denies the operation, and takes precedence over ACLs that allow it."
            }
            (Reason::Doubt, _) if self.acl.as_ref().is_some_and(|acl| acl.principal.starts_with("User:")) => {
                "This ACL denies the operation to a former name of the user, or to its name in another letter case."
            }
            (Reason::Doubt, _) => "This ACL denies the operation to a group that the user may be in.",
            (Reason::Reserved, _) => "The resource is reserved for the services of the nodes.",
            (Reason::NoAcls, true) => {
                "There are no ACLs for the resource, and allow.everyone.if.no.acl.found is true."
            }
            (Reason::NoAcls, false) => "There are no ACLs for the resource, so only super users have access.",
            (Reason::NoneFits, _) => "No ACL allows the operation for this user.",
        };
        json!({"isAllowed": self.is_allowed, "reason": reason, "acl": self.acl.as_ref().map(AccessRule::to_json), "through": self.through, "isDoubtful": self.reason == Reason::Doubt})
    }
}

/// The ACLs about one resource, by principal.
struct ResourceRules<'a> {
    resource_type: ResourceType,
    name: &'a str,
    by_principal: BTreeMap<&'a str, BTreeSet<&'a AccessRule>>,
    /// For a topic, those about the cluster: they allow its creation and deletion, whatever its own ACLs say.
    of_cluster: Option<Box<Self>>,
}

impl<'a> ResourceRules<'a> {
    fn new(rules: impl Iterator<Item = &'a AccessRule>, resource_type: ResourceType, name: &'a str) -> Self {
        let mut by_principal = BTreeMap::<_, BTreeSet<_>>::new();
        for rule in rules.filter(|rule| rule.is_about(resource_type, name)) {
            by_principal.entry(rule.principal.as_str()).or_default().insert(rule);
        }
        Self { resource_type, name, by_principal, of_cluster: None }
    }

    /// Those that decide an operation.
    fn deciding(
        authorizer: &'a Authorizer,
        operation: AclOperation,
        resource_type: ResourceType,
        name: &'a str,
    ) -> Self {
        let has_cluster = resource_type == ResourceType::Topic
            && (operation == AclOperation::Create
                || operation == AclOperation::Delete && !authorizer.is_audit_trail(name));
        let of_cluster = has_cluster.then(|| {
            Box::new(Self::new(authorizer.all_rules(), ResourceType::Cluster, ResourceType::CLUSTER_NAME))
        });

        Self { of_cluster, ..Self::new(authorizer.all_rules(), resource_type, name) }
    }

    fn of<'n>(&self, names: impl Iterator<Item = &'n str>) -> impl Iterator<Item = &'a AccessRule> {
        names.chain([AccessRule::ALL_USERS]).filter_map(|name| self.by_principal.get(name)).flatten().copied()
    }
}

fn applies(rule: &AccessRule, host: IpAddr, operation: AclOperation) -> bool {
    let mut grants = Grants::default();
    grants.apply(rule, Change::Add);

    let verdict = grants.verdict(host.to_canonical());
    verdict.allowed.with(verdict.denied).contains(operation)
}

impl Authorizer {
    /// Stands for the addresses that no ACL names.
    pub const OTHER_HOST: IpAddr = IpAddr::V6(Ipv6Addr::UNSPECIFIED);

    /// Whether a client may perform an operation, and why.
    pub fn explain(
        &self,
        principal: &Principal,
        host: IpAddr,
        operation: AclOperation,
        resource_type: ResourceType,
        name: &str,
    ) -> Decision {
        self.decide(
            principal,
            host,
            operation,
            &ResourceRules::deciding(self, operation, resource_type, name),
        )
    }

    /// The hosts of ACLs for which the result differs from that for [`OTHER_HOST`](Self::OTHER_HOST).
    pub fn exceptional_hosts(
        &self,
        principal: &Principal,
        operation: AclOperation,
        resource_type: ResourceType,
        name: &str,
    ) -> Vec<String> {
        let rules = ResourceRules::deciding(self, operation, resource_type, name);
        let is_allowed = self.decide(principal, Self::OTHER_HOST, operation, &rules).is_allowed;

        let decisions = self.decisions(principal, operation, &rules).into_iter();
        decisions
            .filter(|(_, decision)| decision.is_allowed != is_allowed)
            .map(|(host, _)| host.to_owned())
            .collect()
    }

    /// A row for each known user and group to which the operation is allowed, or is denied in spite of an ACL or by one. `User:*`
    /// stands for all users without a row.
    pub fn review_resource(
        &self,
        operation: AclOperation,
        resource_type: ResourceType,
        name: &str,
    ) -> Vec<Value> {
        let rules = ResourceRules::deciding(self, operation, resource_type, name);
        let everyone = Principal::user(AccessRule::WILDCARD);
        let of_everyone = self.decisions(&everyone, operation, &rules);

        let mut rows = Vec::new();
        for principal in self.known_principals() {
            let decisions = self.decisions(&principal, operation, &rules);
            let is_idle = self.is_disabled(&principal)
                && of_everyone.is_empty()
                && rules.of(self.groups.names(&principal)).next().is_none();
            if is_idle || decisions == of_everyone && principal != everyone {
                continue;
            }

            rows.extend(decisions.iter().map(|(host, decision)| {
                let mut row = decision.to_json();
                row["principal"] = principal.as_str().into();
                row["host"] = (*host).into();
                row
            }));
        }
        rows
    }

    /// Rows with the operations that are allowed and denied on each name or prefix in the principal's ACLs.
    pub fn review_principal(&self, principal: &Principal) -> Vec<Value> {
        let names: BTreeSet<_> = self
            .groups
            .names(principal)
            .chain(self.groups.doubtful(principal))
            .chain([AccessRule::ALL_USERS])
            .collect();
        let own = self.rules().into_iter().flat_map(|rules| names.iter().flat_map(|name| rules.of(name)));

        let mut patterns = BTreeMap::<_, Vec<_>>::new();
        for rule in own.filter(|rule| !rule.is_membership() && !rule.is_namesake_exclusion()) {
            patterns
                .entry((rule.resource_type, rule.resource_name.as_str(), rule.pattern_type))
                .or_default()
                .push(rule);
        }

        let mut rows = Vec::new();
        for &(resource_type, name, pattern) in patterns.keys() {
            // This name has the prefix, and no ACL of its own.
            let example =
                if pattern == PatternType::Prefixed { format!("{name}\0") } else { name.to_owned() };
            let prefixes = (0..=name.len())
                .filter_map(|end| Some((resource_type, name.get(..end)?, PatternType::Prefixed)));
            let literals =
                [name, AccessRule::WILDCARD].map(|name| (resource_type, name, PatternType::Literal));
            let candidates = prefixes.chain(literals).filter_map(|key| patterns.get(&key)).flatten().copied();
            let rules = ResourceRules::new(candidates, resource_type, &example);

            for ((host, decision), operations) in self.decisions_by_operation(principal, &rules) {
                let mut row = decision.to_json();
                row["resource"] = resource_type.name().into();
                row["name"] = name.into();
                row["pattern"] = pattern.name().into();
                row["isAll"] = (operations.len() == resource_type.operations().iter().count()).into();
                row["operations"] = operations.into();
                row["host"] = host.into();
                rows.push(row);
            }
        }
        rows
    }

    /// The canonical name of a principal, with its groups.
    pub fn describe_identity(&self, principal: &Principal) -> Value {
        let person = self.person(principal);
        let groups: BTreeSet<_> = self.groups_of(principal).collect();
        let is_relevant = |group: &&str| {
            Principal::group_name(group).is_some()
                && !groups.contains(group)
                && self.rules().is_some_and(|rules| rules.of(group).next().is_some())
        };

        json!({
            "principal": person.map_or_else(|| principal.as_str(), |person| &person.names[0]),
            "otherNames": person.map_or(&[][..], |person| &person.names[1..]),
            "groups": groups,
            "doubtfulGroups": self.groups.doubtful(principal).filter(is_relevant).collect::<BTreeSet<_>>(),
            "isSuperUser": self.is_super_user(principal),
            "isDisabled": self.is_disabled(principal),
            "allowsWithoutAcls": self.allows_unless_ruled,
        })
    }

    /// The users and groups of the ACLs, the directory and `super.users`, by their canonical names, and `User:*`.
    pub fn known_principals(&self) -> Vec<Principal> {
        let of_rules = self.rules().into_iter().flat_map(|rules| rules.principals());
        let people = &self.groups.people;
        let all = of_rules
            .chain(people.names())
            .chain(self.super_users.iter().map(|name| &**name))
            .chain([AccessRule::ALL_USERS]);

        let canonical: BTreeSet<_> =
            all.map(|name| people.get(name).map_or(name, |person| &person.names[0])).collect();
        canonical.into_iter().filter_map(|name| name.parse().ok()).collect()
    }

    fn all_rules(&self) -> impl Iterator<Item = &AccessRule> {
        self.rules().into_iter().flat_map(|rules| rules.iter())
    }

    fn decisions_by_operation<'a>(
        &self,
        principal: &Principal,
        rules: &ResourceRules<'a>,
    ) -> Vec<((&'a str, Decision), Vec<&'static str>)> {
        let mut grouped = Vec::<(_, Vec<_>)>::new();
        for operation in rules.resource_type.operations().iter() {
            for decision in self.decisions(principal, operation, rules) {
                match grouped.iter_mut().find(|(known, _)| *known == decision) {
                    Some((_, operations)) => operations.push(operation.name()),
                    None => grouped.push((decision, vec![operation.name()])),
                }
            }
        }
        grouped
    }

    /// The decision for any address, and those that differ for the hosts of ACLs. A mere lack of permission is left out.
    fn decisions<'a>(
        &self,
        principal: &Principal,
        operation: AclOperation,
        rules: &ResourceRules<'a>,
    ) -> Vec<(&'a str, Decision)> {
        let names = || self.groups.names(principal).chain(self.groups.doubtful(principal));
        let all_rules = [rules].into_iter().chain(rules.of_cluster.as_deref());
        let hosts: BTreeSet<_> =
            all_rules.flat_map(|rules| rules.of(names())).map(|rule| rule.host.as_str()).collect();
        let ranges = Vec::from_iter(hosts.iter().filter_map(|host| AddressRange::of_host(host)));

        // A row stands for the addresses of its range that no other row has.
        let other_host = AddressRange::example(None, &ranges).unwrap_or(Self::OTHER_HOST);
        let general = self.decide(principal, other_host, operation, rules);
        let for_host = |host: &'a str| {
            let address = AddressRange::example(Some(AddressRange::of_host(host)?), &ranges)?;
            Some((host, self.decide(principal, address, operation, rules)))
        };
        let mut decisions: Vec<_> =
            hosts.into_iter().filter_map(for_host).filter(|(_, decision)| *decision != general).collect();

        decisions.insert(0, (AccessRule::WILDCARD, general));
        decisions.retain(|(_, decision)| {
            decision.is_allowed || ![Reason::NoAcls, Reason::NoneFits].contains(&decision.reason)
        });
        decisions
    }

    fn decide(
        &self,
        principal: &Principal,
        host: IpAddr,
        operation: AclOperation,
        rules: &ResourceRules<'_>,
    ) -> Decision {
        let on_cluster =
            rules.of_cluster.as_ref().map(|rules| self.decide(principal, host, operation, rules));
        if let Some(decision) = on_cluster.filter(|decision| decision.is_allowed) {
            return decision;
        }

        let is_allowed = self.allows(principal, host, operation, rules.resource_type, rules.name);
        let decides =
            |rule: &AccessRule, permission| rule.permission == permission && applies(rule, host, operation);
        let own = |permission| rules.of(self.groups.names(principal)).find(|rule| decides(rule, permission));
        let doubt = || rules.of(self.groups.doubtful(principal)).find(|rule| decides(rule, Permission::Deny));

        let (reason, acl) = match own(Permission::Allow) {
            _ if self.is_super_user(principal) => {
                (if is_allowed { Reason::SuperUser } else { Reason::Reserved }, None)
            }
            _ if self.is_disabled(principal) => (Reason::Disabled, None),
            _ if let Some(denial) = own(Permission::Deny) => (Reason::Acl, Some(denial)),
            Some(acl) if is_allowed => (Reason::Acl, Some(acl)),
            Some(_) => doubt().map_or((Reason::Reserved, None), |denial| (Reason::Doubt, Some(denial))),
            None if rules.by_principal.is_empty() => (Reason::NoAcls, None),
            None => (Reason::NoneFits, None),
        };

        let through = acl.and_then(|acl| {
            let leads_to_acl = |name: &&str| {
                self.groups.with_parents([*name].into_iter()).any(|group| acl.principal == group)
            };
            let first = self.groups.direct_names(principal).find(leads_to_acl)?;
            (acl.principal != first && first != principal.as_str()).then(|| first.to_owned())
        });
        Decision { is_allowed, reason, acl: acl.cloned(), through }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;

    use super::super::groups::tests::{HOST, authorizer, people, person};
    use super::*;
    use crate::{AccessRules, Person, Team};

    #[test]
    fn explanation_names_the_acl_and_the_way_into_its_group() {
        let authorizer = authorizer(&["Group:pay may pay.", "Group:app in pay", "User:ann not pay.cards"])
            .with_people(people([person("ann", "app")]));
        let explain = |user, topic| {
            authorizer.explain(&Principal::user(user), HOST, AclOperation::Read, ResourceType::Topic, topic)
        };

        let allowed = explain("ann", "pay.in");
        assert_eq!((allowed.is_allowed, allowed.through.as_deref()), (true, Some("Group:app")));
        assert_eq!(explain("ann", "pay.cards").acl.unwrap().permission, Permission::Deny);
        assert_eq!(
            [("bob", "pay.in"), ("bob", "other"), ("admin", "pay.in")]
                .map(|(user, topic)| explain(user, topic).reason),
            [Reason::NoneFits, Reason::NoAcls, Reason::SuperUser]
        );
    }

    #[test]
    fn permission_for_one_network_is_listed_with_it() {
        let [rule, ..] = Team::prefix_rules("pay", "pay.");
        let authorizer = authorizer(&[])
            .with_rules(Arc::new(AccessRules::new([AccessRule { host: "10.0.0.0/8".into(), ..rule }])));

        let rows = authorizer.review_resource(AclOperation::Read, ResourceType::Topic, "pay.in");

        let listed: Value =
            rows.iter().map(|row| json!([row["principal"], row["host"], row["isAllowed"]])).collect();
        assert_eq!(listed, json!([["Group:pay", "10.0.0.0/8", true], ["User:admin", "*", true]]));
        assert_eq!(
            authorizer.exceptional_hosts(
                &Principal::group("pay"),
                AclOperation::Read,
                ResourceType::Topic,
                "pay.in"
            ),
            ["10.0.0.0/8"]
        );
    }

    #[test]
    fn denial_for_a_part_of_a_network_does_not_hide_the_rest() {
        let listed = |allowed: &str, denied: &str| {
            let [rule, ..] = Team::prefix_rules("pay", "pay.");
            let denial = AccessRule { host: denied.into(), permission: Permission::Deny, ..rule.clone() };
            let rules = AccessRules::new([AccessRule { host: allowed.into(), ..rule }, denial]);
            let rows = authorizer(&[]).with_rules(Arc::new(rules)).review_principal(&Principal::group("pay"));
            rows.iter().map(|row| json!([row["host"], row["isAllowed"]])).collect::<Value>()
        };

        assert_eq!(
            listed("10.0.0.0/8", "10.0.0.0/24"),
            json!([["10.0.0.0/24", false], ["10.0.0.0/8", true]])
        );
        assert_eq!(listed("*", "::/0"), json!([["*", true], ["::/0", false]]));
    }

    #[test]
    fn permission_on_the_cluster_creates_and_deletes_any_topic() {
        let [rule, ..] = Team::prefix_rules("ops", "pay.");
        let denial = AccessRule { permission: Permission::Deny, ..rule.clone() };
        let on_cluster = AccessRule {
            resource_type: ResourceType::Cluster,
            pattern_type: PatternType::Literal,
            resource_name: ResourceType::CLUSTER_NAME.into(),
            ..rule
        };
        let authorizer = authorizer(&[]).with_rules(Arc::new(AccessRules::new([denial, on_cluster])));

        let is_listed = |operation| {
            let rows = authorizer.review_resource(operation, ResourceType::Topic, "pay.in");
            rows.iter().any(|row| row["principal"] == "Group:ops" && row["isAllowed"] == true)
        };

        assert_eq!(
            [AclOperation::Create, AclOperation::Delete, AclOperation::Read].map(is_listed),
            [true, true, false]
        );
    }

    #[test]
    fn own_permissions_show_a_denial_within_a_prefix() {
        let authorizer = authorizer(&[
            "Group:pay may pay.",
            "User:ann in pay",
            "User:ann not pay.cards",
            "User:bob may other",
        ]);

        let rows = authorizer.review_principal(&Principal::user("ann"));

        let listed: Value = rows.iter().map(|row| json!([row["name"], row["isAllowed"]])).collect();
        assert_eq!(listed, json!([["pay.", true], ["pay.cards", false]]));
    }

    proptest! {
        #[test]
        fn review_of_a_topic_agrees_with_the_authorizer(
            rules in prop::collection::vec("(User:[abcd*]|Group:[xyz]) (may t{1,3}|not t{1,3}|in [xyz])", 0..10),
            is_disabled: bool,
        ) {
            let doubtful = Person { doubtful_groups: vec!["Group:z".into()], ..person("a", "x") };
            let rules: Vec<_> = rules.iter().map(String::as_str).filter(|rule| !rule.starts_with("User:* in")).collect();
            let authorizer = authorizer(&rules).with_people(people([doubtful, Person { is_disabled, ..person("b c", "y") }]));

            let rows = authorizer.review_resource(AclOperation::Read, ResourceType::Topic, "tt");

            let row = |name: &str| rows.iter().find(|row| row["principal"] == name);
            for user in ["a", "b", "d", "stranger"].map(Principal::user) {
                let is_listed = row(user.as_str()).or_else(|| row("User:*")).is_some_and(|row| row["isAllowed"] == true);
                prop_assert_eq!(is_listed, authorizer.allows(&user, HOST, AclOperation::Read, ResourceType::Topic, "tt"), "{}", user);
            }
        }
    }
}
