//! ACLs. An entry stands for each combination of its operations and resources, and each of these is an object.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::anyhow;
use ottla_cli_frame::Stop;
use ottla_manifest::{Entry, Key, Problem, Section};
use ottla_security::{
    AccessFilter, AccessRule, AclOperation, PatternType, Permission, Principal, ResourceType,
};
use ottla_wire::ErrorCode;
use serde_json::{Value, json};

use super::super::export::Export;
use super::super::plan::{Action, Done, Plan, Purpose, Stage, Step};

const KIND: &str = "ACL";

const PERMISSIONS: [(&str, Permission); 2] = [("allow", Permission::Allow), ("deny", Permission::Deny)];

/// The key of a resource type in the files.
fn resource_key(resource_type: ResourceType) -> String {
    resource_type.name().to_lowercase().replace('_', "-")
}

/// As Kafka's tool spells it, such as `DescribeConfigs`.
fn operation_name(operation: AclOperation) -> String {
    operation.name().split('_').map(|word| word[..1].to_owned() + &word[1..].to_lowercase()).collect()
}

/// Such as `allow User:ann Read on topic orders`.
fn name_of(rule: &AccessRule) -> String {
    let AccessRule { principal, resource_name, host, .. } = rule;
    let pattern = if rule.pattern_type == PatternType::Prefixed { " prefix" } else { "" };
    let from = if host.as_str() == AccessRule::WILDCARD { String::new() } else { format!(" from {host}") };
    let permission = rule.permission.name().to_lowercase();
    format!(
        "{permission} {principal} {} on {}{pattern} {resource_name}{from}",
        operation_name(rule.operation),
        resource_key(rule.resource_type)
    )
}

fn rules_of(entry: &Entry) -> Result<Vec<AccessRule>, Problem> {
    let principal = entry.text("principal").unwrap_or_default();
    if principal.parse::<Principal>().is_err() {
        return Err(entry
            .place_of("principal")
            .problem(format!("specify the principal with its type, as in User:{principal}")));
    }

    let mut resources = Vec::new();
    for resource_type in ResourceType::ALL {
        resources
            .extend(entry.texts(&resource_key(resource_type)).into_iter().map(|name| (resource_type, name)));
    }
    resources.extend(
        (entry.fields["cluster"] == true).then_some((ResourceType::Cluster, ResourceType::CLUSTER_NAME)),
    );
    if resources.iter().any(|(_, name)| name.is_empty()) {
        return Err(entry.place.problem("the resource name is empty; use '*' to match all resources"));
    }

    let mut operations = Vec::new();
    for (key, permission) in PERMISSIONS {
        let named = AclOperation::ALL_VALUES
            .iter()
            .filter(|operation| entry.texts(key).contains(&&*operation_name(**operation)));
        operations.extend(named.map(|operation| (permission, *operation)));
    }
    if resources.is_empty() || operations.is_empty() {
        return Err(entry
            .place
            .problem("an ACL requires allow or deny, and a resource such as topic, group or cluster"));
    }

    let is_prefixed = entry.text("pattern") == Some("prefixed");
    let rule = |&(resource_type, name): &(ResourceType, &str),
                &(permission, operation): &(Permission, AclOperation)| AccessRule {
        resource_type,
        pattern_type: if is_prefixed && resource_type != ResourceType::Cluster {
            PatternType::Prefixed
        } else {
            PatternType::Literal
        },
        resource_name: name.into(),
        principal: principal.into(),
        host: entry.text("host").unwrap_or(AccessRule::WILDCARD).into(),
        operation,
        permission,
    };
    Ok(resources
        .iter()
        .flat_map(|resource| operations.iter().map(move |operation| rule(resource, operation)))
        .collect())
}

/// The cluster's ACLs, if the plan can have steps for teams and ACLs. Otherwise the plan says why not.
pub(super) fn stored<'a>(
    plan: &mut Plan<'a>,
    objects: &str,
) -> Result<Option<&'a BTreeSet<AccessRule>>, Stop> {
    match &plan.cluster.acls {
        Ok(rules) => Ok(Some(rules)),
        Err(error) if error.code() == ErrorCode::SecurityDisabled => {
            plan.notes.push(Problem::general(format!(
                "the {objects} are skipped: this cluster has no authorizer, so every operation is allowed"
            )));
            Ok(None)
        }
        Err(error) if error.code() == ErrorCode::ClusterAuthorizationFailed => {
            let cause = format!(
                "the folder declares {objects}, which require Describe and Alter on the cluster; move \
                 them to a folder that an administrator applies"
            );
            plan.problems.push(Problem::general(cause));
            Ok(None)
        }
        Err(error) => Err(anyhow!("cannot list the ACLs: {error}").into()),
    }
}

/// Kafka cannot validate ACLs, so the permission is checked here.
pub(super) fn require_alter(plan: &mut Plan<'_>) {
    let may_alter = plan
        .cluster
        .description
        .authorized_operations
        .is_none_or(|bits| bits & (1 << AclOperation::Alter.id()) != 0);
    if !may_alter && plan.purpose != Purpose::Compare {
        plan.problems
            .push(Problem::general("changing teams and ACLs requires the permission Alter on the cluster"));
    }
}

pub(super) fn plan(plan: &mut Plan<'_>) -> Result<(), Stop> {
    let mut wanted = BTreeSet::new();
    for entry in plan.folder.entries(Section::Acls) {
        for rule in rules_of(entry).map_err(|problem| plan.problems.push(problem)).unwrap_or_default() {
            plan.ownership
                .declared
                .entry(Key::new(KIND, &name_of(&rule)))
                .or_insert_with(|| entry.place.clone());
            wanted.insert(rule);
        }
    }
    if !plan.concerns(Section::Acls, KIND) {
        return Ok(());
    }
    let Some(stored) = stored(plan, "ACLs")? else { return Ok(()) };

    let admin = &plan.cluster.admin;
    let stage = |rule: &AccessRule| {
        if rule.permission == Permission::Deny { Stage::Denials } else { Stage::Permissions }
    };
    let before = plan.steps.len();
    for rule in wanted.difference(stored) {
        plan.changing_teams.extend(Principal::group_name(&rule.principal).map(str::to_owned));
        let rules = BTreeSet::from([rule.clone()]);
        let work = async move {
            admin.create_acls(&rules).await.into_values().collect::<Result<(), _>>()?;
            Ok(Done::default())
        };
        plan.steps.push(Step::new(Key::new(KIND, &name_of(rule)), Action::Create, stage(rule), work));
    }

    let by_name: BTreeMap<String, &AccessRule> = stored.iter().map(|rule| (name_of(rule), rule)).collect();
    for name in plan.prunable(KIND, &|name| by_name.get(name).map(|_| None)) {
        let rule = by_name[&name];
        let work = async move {
            admin
                .delete_acls(&[AccessFilter::from(rule.clone())])
                .await?
                .into_iter()
                .try_for_each(|deleted| deleted.map(drop))?;
            Ok(Done::default())
        };
        plan.steps.push(Step::new(Key::new(KIND, &name), Action::Delete, stage(rule), work));
    }

    if plan.steps.len() > before {
        require_alter(plan);
    }
    Ok(())
}

/// `implied` are the ACLs that exported teams and webhooks create.
pub(super) fn export(export: &mut Export<'_>, implied: &BTreeSet<AccessRule>) -> Result<(), Stop> {
    let rules = match &export.cluster.acls {
        Ok(rules) => rules,
        Err(error) if error.code() == ErrorCode::SecurityDisabled => return Ok(()),
        Err(error) if error.code() == ErrorCode::ClusterAuthorizationFailed => {
            export.leave_out(
                &["acls.yaml", "teams.yaml"],
                "teams and ACLs are not exported, since they require the permission Describe on the cluster"
                    .to_owned(),
            );
            return Ok(());
        }
        Err(error) => return Err(anyhow!("cannot list the ACLs: {error}").into()),
    };

    let selected: Vec<&AccessRule> =
        rules.difference(implied).filter(|rule| export.selects(&rule.resource_name)).collect();
    for entry in entries_of(&selected) {
        export.add(Section::Acls, "ACL entry", entry);
    }
    Ok(())
}

/// An entry for each principal, resource and host.
fn entries_of(rules: &[&AccessRule]) -> Vec<Value> {
    let mut groups = BTreeMap::<_, Vec<&AccessRule>>::new();
    for rule in rules {
        let AccessRule { principal, resource_name, host, .. } = rule;
        groups
            .entry((principal, rule.resource_type.id(), resource_name, rule.pattern_type.id(), host))
            .or_default()
            .push(rule);
    }

    let entry = |rules: &Vec<&AccessRule>| {
        let first = rules[0];
        let mut entry = json!({"principal": first.principal.as_str()});
        for (key, permission) in PERMISSIONS {
            entry[key] = rules
                .iter()
                .filter(|rule| rule.permission == permission)
                .map(|rule| operation_name(rule.operation))
                .collect();
        }

        let is_cluster = first.resource_type == ResourceType::Cluster;
        entry[resource_key(first.resource_type)] =
            if is_cluster { true.into() } else { first.resource_name.as_str().into() };
        entry["pattern"] = (first.pattern_type == PatternType::Prefixed).then_some("prefixed").into();
        entry["host"] = Some(first.host.as_str()).filter(|host| *host != AccessRule::WILDCARD).into();
        entry
    };
    groups.values().map(entry).collect()
}

#[cfg(test)]
mod tests {
    use ottla_manifest::{Folder, Selection, to_yaml};

    use super::super::super::export::without_empty;
    use super::*;

    fn read(text: &str) -> Result<BTreeSet<AccessRule>, String> {
        let files = [("ottla.yaml".to_owned(), format!("name: a\n{text}"))].into();
        let (folder, problems) = Folder::read(&files, &Selection::default());
        assert_eq!(problems, []);

        let rules = folder.entries(Section::Acls).map(rules_of).collect::<Result<Vec<_>, _>>();
        rules.map(|rules| rules.into_iter().flatten().collect()).map_err(|problem| problem.to_string())
    }

    #[test]
    fn entry_stands_for_each_combination() {
        let rules = read(
            "acls:\n- principal: User:ann\n  allow: [READ, describe_configs]\n  topic: a\n  group: a\n  pattern: prefixed",
        );
        assert_eq!(
            Vec::from_iter(rules.unwrap().iter().map(name_of)),
            [
                "allow User:ann Read on topic prefix a",
                "allow User:ann DescribeConfigs on topic prefix a",
                "allow User:ann Read on group prefix a",
                "allow User:ann DescribeConfigs on group prefix a",
            ]
        );
    }

    #[test]
    fn all_operations_and_resources_read_back() {
        let all = Vec::from_iter(AclOperation::ALL_VALUES.iter().map(|operation| operation_name(*operation)))
            .join(", ");
        let resources = "topic: '*'\n  group: b\n  transactional-id: c\n  delegation-token: d\n  user: User:e\n  cluster: true";
        let rules = read(&format!(
            "acls:\n- principal: User:ann\n  allow: [{all}]\n  deny: Read\n  host: '::1'\n  {resources}"
        ))
        .unwrap();
        assert_eq!(rules.len(), 6 * (AclOperation::ALL_VALUES.len() + 1));

        let entries: Value = entries_of(&Vec::from_iter(&rules)).into_iter().map(without_empty).collect();
        assert_eq!(read(&to_yaml(&json!({"acls": entries}))), Ok(rules));
    }

    #[test]
    fn incomplete_entry_is_refused() {
        assert!(
            read("acls:\n- principal: ann\n  allow: Read\n  topic: a")
                .unwrap_err()
                .ends_with("as in User:ann")
        );
        assert!(
            read("acls:\n- principal: User:ann\n  allow: Read")
                .unwrap_err()
                .starts_with("ottla.yaml:3: an ACL requires")
        );
    }
}
