//! A slow reference implementation, rule by rule, that tests compare with.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::select;

use super::{AccessRule, AccessRules, AclOperation, Authorizer, PatternType, Permission, ResourceType};
use crate::Principal;

fn applies(rule: &AccessRule, user: &str, host: IpAddr, resource_type: ResourceType, name: &str) -> bool {
    let fits_name = match rule.pattern_type {
        PatternType::Literal => [name, "*"].contains(&rule.resource_name.as_str()),
        PatternType::Prefixed => name.starts_with(rule.resource_name.as_str()),
    };
    rule.resource_type == resource_type
        && fits_name
        && [user, "User:*"].contains(&rule.principal.as_str())
        && ["*", &host.to_string()].contains(&rule.host.as_str())
}

fn is_about(rule: &AccessRule, resource_type: ResourceType, name: &str) -> bool {
    let all_users = AccessRule { principal: "User:*".into(), host: "*".into(), ..rule.clone() };
    applies(&all_users, "User:*", IpAddr::V4(Ipv4Addr::LOCALHOST), resource_type, name)
}

fn implies(allowed: AclOperation, asked: AclOperation) -> bool {
    use AclOperation as O;
    match asked {
        O::Describe => matches!(allowed, O::All | O::Describe | O::Read | O::Write | O::Delete | O::Alter),
        O::DescribeConfigs => matches!(allowed, O::All | O::DescribeConfigs | O::AlterConfigs),
        other => allowed == O::All || allowed == other,
    }
}

/// The decision of Kafka's `StandardAuthorizerData`.
fn expected(
    rules: &[AccessRule],
    is_open: bool,
    user: &str,
    host: IpAddr,
    operation: AclOperation,
    resource_type: ResourceType,
    name: &str,
) -> bool {
    let fitting: Vec<&AccessRule> =
        rules.iter().filter(|rule| applies(rule, user, host, resource_type, name)).collect();
    let is_denied = fitting.iter().any(|rule| {
        rule.permission == Permission::Deny && [AclOperation::All, operation].contains(&rule.operation)
    });
    let is_allowed =
        fitting.iter().any(|rule| rule.permission == Permission::Allow && implies(rule.operation, operation));
    let is_ruled = rules.iter().any(|rule| is_about(rule, resource_type, name));
    !is_denied && (is_allowed || (is_open && !is_ruled))
}

fn rule() -> impl Strategy<Value = AccessRule> {
    let pattern = (
        select(vec![PatternType::Literal, PatternType::Prefixed]),
        select(vec!["*", "a", "ab", "abc", "b", "ba"]),
    );
    let client = (select(vec!["User:*", "User:a", "User:b"]), select(vec!["*", "1.1.1.1", "2.2.2.2"]));
    let what = (select(AclOperation::ALL_VALUES.to_vec()), select(vec![Permission::Allow, Permission::Deny]));
    let resource_type = select(vec![ResourceType::Topic, ResourceType::User]);
    (resource_type, pattern, client, what).prop_map(|(resource_type, pattern, client, what)| AccessRule {
        resource_type,
        pattern_type: pattern.0,
        resource_name: pattern.1.into(),
        principal: client.0.into(),
        host: client.1.into(),
        operation: what.0,
        permission: what.1,
    })
}

/// Also ACLs for groups, subjects and address ranges, and memberships with cycles.
fn any_rule() -> impl Strategy<Value = AccessRule> {
    let principal = || select(vec!["User:a", "User:b", "Group:x", "Group:y", "Group:z"]);
    let host = select(vec!["*", "1.1.1.1", "::ffff:1.1.1.1", "1.1.0.0/16", ""]);
    let prefix = select(vec!["", AccessRule::SUBJECT]);

    let varied = (rule(), principal(), host, prefix).prop_map(|(rule, principal, host, prefix)| AccessRule {
        resource_name: format!("{prefix}{}", rule.resource_name).into(),
        principal: principal.into(),
        host: host.into(),
        ..rule
    });
    let membership = (principal(), "[xyz]").prop_map(|(member, group)| {
        AccessRule::membership(&member.parse().unwrap(), &Principal::group(&group))
    });

    prop_oneof![rule(), varied, membership]
}

/// All that callers can observe of these ACLs.
fn decisions(rules: &AccessRules) -> Vec<String> {
    let authorizer = Authorizer::new("", true).unwrap().with_rules(Arc::new(rules.clone()));
    let host = IpAddr::V4(Ipv4Addr::new(1, 1, 1, 1));
    let mut found = vec![format!("{} {:?}", rules.len(), rules.groups())];

    for user in ["a", "b"].map(Principal::user) {
        let groups: Vec<_> = authorizer.groups_of(&user).collect();
        let acting = authorizer.check_acting(&user, &Principal::group("x"));
        let writes = authorizer.allows_any(&user, host, AclOperation::Write, ResourceType::Topic);
        found.push(format!("{user} {groups:?} {acting:?} {writes}"));

        for name in ["a", "ab", "abcd", "b", "ba", "c"] {
            let topic = authorizer.authorized_operations(&user, host, ResourceType::Topic, name);
            let subject = authorizer.on_subject(&user, host, AclOperation::Describe, name);
            found.push(format!("{name} {topic:?} {subject:?} {}", authorizer.names_topic(name)));
        }
    }

    found
}

proptest! {
    #[test]
    fn incremental_changes_equal_a_rebuild(
        pool in prop::collection::vec(any_rule(), 12),
        steps in prop::collection::vec(
            (prop::collection::vec(0..12_usize, 0..4), prop::collection::vec(0..12_usize, 0..3)),
            0..20,
        ),
    ) {
        let pick = |indexes: &[usize]| indexes.iter().map(|&index| pool[index].clone()).collect::<Vec<_>>();
        let mut all = Vec::new();
        let mut rules = AccessRules::default();

        for (removed, added) in steps {
            for rule in pick(&removed) {
                if let Some(index) = all.iter().position(|other| *other == rule) {
                    all.remove(index);
                }
            }
            all.extend(pick(&added));

            let before = decisions(&rules);
            let next = rules.changed(pick(&removed), pick(&added));

            prop_assert_eq!(decisions(&next), decisions(&AccessRules::new(all.clone())));
            prop_assert_eq!(decisions(&rules), before, "the earlier version has changed");
            prop_assert!(!next.has_same_principals(&rules) || next.groups() == rules.groups());
            rules = next;
        }
    }

    #[test]
    fn decisions_match_the_reference(
        rules in prop::collection::vec(rule(), 0..12),
        is_open in any::<bool>(),
        host in select(vec![Ipv4Addr::new(1, 1, 1, 1), Ipv4Addr::new(3, 3, 3, 3)]),
    ) {
        let host = IpAddr::V4(host);
        let authorizer = Authorizer::new("", is_open).unwrap().with_rules(Arc::new(AccessRules::new(rules.clone())));
        for user in ["a", "b", "c"] {
            let principal = Principal::user(user);
            for name in ["a", "ab", "abcd", "b", "bb", "c"] {
                for &operation in AclOperation::ALL_VALUES.iter().filter(|&&operation| operation != AclOperation::All) {
                    let topic = ResourceType::Topic;
                    let found = authorizer.allows(&principal, host, operation, topic, name);
                    let expected = expected(&rules, is_open, principal.as_str(), host, operation, topic, name);
                    prop_assert_eq!(found, expected, "{} {} {}", user, operation, name);
                }
            }
        }
    }

    /// Tries every name that an ACL could apply to, and one that none applies to.
    #[test]
    fn any_topic_is_allowed_if_one_is(rules in prop::collection::vec(rule(), 0..12)) {
        let host = IpAddr::V4(Ipv4Addr::new(1, 1, 1, 1));
        let authorizer = Authorizer::new("", false).unwrap().with_rules(Arc::new(AccessRules::new(rules)));
        let principal = Principal::user("a");
        let (write, topic) = (AclOperation::Write, ResourceType::Topic);
        let names = ["a", "ab", "abc", "b", "ba", "a~", "ab~", "abc~", "b~", "ba~", "*~", "~"];
        let expected = names.iter().any(|name| authorizer.allows(&principal, host, write, topic, name));
        prop_assert_eq!(authorizer.allows_any(&principal, host, write, topic), expected);
    }
}
