//! Teams, as ACLs define them.

use std::collections::{BTreeMap, BTreeSet};

use super::{AccessRule, AclOperation, PatternType, Permission, ResourceType};
use crate::Principal;

/// What ACLs say about a team.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Team {
    /// The team may do everything to the resources whose names begin with one of these.
    pub prefixes: BTreeSet<String>,
    /// The users and groups that the cluster keeps as members, such as `User:ann`.
    pub members: BTreeSet<String>,
    /// Whether a group with the team's name, in the directory or in tokens, is not a member.
    pub excludes_namesake: bool,
}

impl Team {
    /// All teams, by their names.
    pub fn all<'a>(rules: impl IntoIterator<Item = &'a AccessRule>) -> BTreeMap<String, Self> {
        let is_relevant =
            |rule: &&AccessRule| rule.is_membership() || Principal::group_name(&rule.principal).is_some();
        let rules: BTreeSet<_> = rules.into_iter().filter(is_relevant).collect();

        let mut teams = BTreeMap::<String, Self>::new();
        for rule in &rules {
            if let Some(name) = Principal::group_name(&rule.resource_name).filter(|_| rule.is_membership()) {
                teams.entry(name.to_owned()).or_default().members.insert(rule.principal.to_string());
            } else if let Some(name) = Principal::group_name(&rule.principal) {
                if rule.is_namesake_exclusion() {
                    teams.entry(name.to_owned()).or_default().excludes_namesake = true;
                } else if rule.resource_type == ResourceType::Topic
                    && Self::prefix_rules(name, &rule.resource_name).iter().all(|rule| rules.contains(rule))
                {
                    teams.entry(name.to_owned()).or_default().prefixes.insert(rule.resource_name.to_string());
                }
            }
        }
        teams
    }

    /// The ACLs that give a team a prefix.
    pub fn prefix_rules(team: &str, prefix: &str) -> [AccessRule; 4] {
        let subjects = format!("{}{prefix}", AccessRule::SUBJECT);
        let resources = [
            (ResourceType::Topic, prefix),
            (ResourceType::Group, prefix),
            (ResourceType::TransactionalId, prefix),
            (ResourceType::Topic, &subjects),
        ];

        resources.map(|(resource_type, name)| AccessRule {
            resource_type,
            pattern_type: PatternType::Prefixed,
            resource_name: name.into(),
            principal: Principal::group(team).as_str().into(),
            host: AccessRule::WILDCARD.into(),
            operation: AclOperation::All,
            permission: Permission::Allow,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_needs_all_of_its_acls() {
        let mut rules = Team::prefix_rules("pay", "pay.").to_vec();
        rules.extend_from_slice(&Team::prefix_rules("pay", "shared.")[..3]);
        rules.push(AccessRule::namesake_exclusion(&Principal::group("pay")));

        let expected =
            Team { prefixes: ["pay.".to_owned()].into(), members: BTreeSet::new(), excludes_namesake: true };
        assert_eq!(Team::all(&rules), [("pay".to_owned(), expected)].into());
    }
}
