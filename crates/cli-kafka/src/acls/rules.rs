//! The ACLs that a command line stands for.

use std::collections::BTreeSet;
use std::fmt;

use ottla_cli_frame::{Arguments, OptionSpec, Stop, ValueError};
use ottla_security::{
    AccessFilter, AccessRule, AclOperation, PatternFilter, PatternType, Permission, Principal, ResourceType,
};
use ottla_wire::KafkaString;

use super::ByResource;
use super::options::{
    ALLOW_HOST, ALLOW_PRINCIPAL, CLUSTER, CONSUMER, DELEGATION_TOKEN, DENY_HOST, DENY_PRINCIPAL, GROUP,
    IDEMPOTENT, OPERATION, PRODUCER, RESOURCE_PATTERN_TYPE, TOPIC, TRANSACTIONAL_ID, USER_PRINCIPAL,
};

/// A resource that ACLs are for, or a pattern that finds some.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Resource {
    resource_type: ResourceType,
    name: KafkaString,
    patterns: PatternFilter,
}

/// A principal, host, operation and permission.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    principal: KafkaString,
    host: KafkaString,
    operation: AclOperation,
    permission: Permission,
}

impl Resource {
    const CLUSTER: Self = Self {
        resource_type: ResourceType::Cluster,
        name: KafkaString::from_static(ResourceType::CLUSTER_NAME),
        patterns: PatternFilter::Of(PatternType::Literal),
    };

    pub(super) fn of(rule: &AccessRule) -> Self {
        Self {
            resource_type: rule.resource_type,
            name: rule.resource_name.clone(),
            patterns: PatternFilter::Of(rule.pattern_type),
        }
    }

    /// A filter that finds all ACLs of the resource.
    pub(super) fn filter(&self) -> AccessFilter {
        AccessFilter {
            resource_type: Some(self.resource_type),
            patterns: self.patterns,
            resource_name: Some(self.name.clone()),
            ..AccessFilter::default()
        }
    }

    /// The ACL of an entry; `None` if the resource or entry is only valid in filters.
    pub(super) fn rule(&self, entry: &Entry) -> Option<AccessRule> {
        let PatternFilter::Of(pattern_type) = self.patterns else { return None };
        Some(AccessRule {
            resource_type: self.resource_type,
            pattern_type,
            resource_name: self.name.clone(),
            principal: entry.principal.clone(),
            host: entry.host.clone(),
            operation: entry.operation,
            permission: entry.permission,
        })
    }
}

impl Entry {
    pub(super) fn of(rule: &AccessRule) -> Self {
        Self {
            principal: rule.principal.clone(),
            host: rule.host.clone(),
            operation: rule.operation,
            permission: rule.permission,
        }
    }

    /// A filter that finds exactly this entry of a resource.
    pub(super) fn filter(&self, resource: &Resource) -> AccessFilter {
        AccessFilter {
            principal: Some(self.principal.clone()),
            host: Some(self.host.clone()),
            operation: Some(self.operation),
            permission: Some(self.permission),
            ..resource.filter()
        }
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { resource_type, name, patterns } = self;
        let patterns = pattern_name(*patterns);
        write!(f, "ResourcePattern(resourceType={resource_type}, name={name}, patternType={patterns})")
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { principal, host, operation, permission } = self;
        write!(f, "(principal={principal}, host={host}, operation={operation}, permissionType={permission})")
    }
}

const PATTERNS: [PatternFilter; 4] = [
    PatternFilter::Any,
    PatternFilter::Match,
    PatternFilter::Of(PatternType::Literal),
    PatternFilter::Of(PatternType::Prefixed),
];

const fn pattern_name(patterns: PatternFilter) -> &'static str {
    match patterns {
        PatternFilter::Any => "ANY",
        PatternFilter::Match => "MATCH",
        PatternFilter::Of(pattern_type) => pattern_type.name(),
    }
}

fn patterns(arguments: &Arguments) -> Result<PatternFilter, Stop> {
    let name = arguments.value(&RESOURCE_PATTERN_TYPE)?.unwrap_or_default();
    let found = PATTERNS.into_iter().find(|patterns| pattern_name(*patterns).eq_ignore_ascii_case(name));
    let malformed = || ValueError::Malformed { name: RESOURCE_PATTERN_TYPE.name, value: name.to_owned() };
    Ok(found.ok_or_else(malformed)?)
}

/// The ACLs to add.
pub(super) fn to_add(arguments: &Arguments) -> Result<ByResource, Stop> {
    let patterns = patterns(arguments)?;
    if !matches!(patterns, PatternFilter::Of(_)) {
        let name = pattern_name(patterns);
        return Err(Stop::Usage(format!(
            "A '--resource-pattern-type' value of '{name}' is not valid when adding acls."
        )));
    }
    let rules = to_remove(arguments)?;
    if rules.values().any(BTreeSet::is_empty) {
        let message = "You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.";
        return Err(Stop::Usage(message.to_owned()));
    }
    Ok(rules)
}

/// The ACLs to remove; all of a resource that has no entries.
pub(super) fn to_remove(arguments: &Arguments) -> Result<ByResource, Stop> {
    let resources = resources(arguments)?;
    if resources.is_empty() {
        let message = "You must provide at least one resource: --topic <topic> or --cluster or --group <group> or \
                       --delegation-token <Delegation Token ID>";
        return Err(Stop::Usage(message.to_owned()));
    }
    let mut rules = ByResource::new();
    if !arguments.has(&PRODUCER) && !arguments.has(&CONSUMER) {
        for resource in resources {
            let operations = operations(arguments, resource.resource_type)?;
            rules.insert(resource, entries(arguments, &operations)?);
        }
        return Ok(rules);
    }
    for (role, resource_type, operations) in roles() {
        if !arguments.has(role) {
            continue;
        }
        let entries = entries(arguments, operations)?;
        for resource in resources.iter().filter(|resource| resource.resource_type == resource_type) {
            rules.entry(resource.clone()).or_default().extend(entries.iter().cloned());
        }
    }
    if arguments.has(&IDEMPOTENT) {
        rules.insert(Resource::CLUSTER, entries(arguments, &[AclOperation::IdempotentWrite])?);
    }
    Ok(rules)
}

/// The operations that `--producer` and `--consumer` stand for.
const fn roles() -> [(&'static OptionSpec, ResourceType, &'static [AclOperation]); 4] {
    use AclOperation::{Create, Describe, Read, Write};
    [
        (&PRODUCER, ResourceType::Topic, &[Write, Describe, Create]),
        (&PRODUCER, ResourceType::TransactionalId, &[Write, Describe]),
        (&CONSUMER, ResourceType::Topic, &[Read, Describe]),
        (&CONSUMER, ResourceType::Group, &[Read]),
    ]
}

/// The resources of the command line.
pub(super) fn resources(arguments: &Arguments) -> Result<BTreeSet<Resource>, Stop> {
    let patterns = patterns(arguments)?;
    let options = [
        (&TOPIC, ResourceType::Topic),
        (&GROUP, ResourceType::Group),
        (&TRANSACTIONAL_ID, ResourceType::TransactionalId),
        (&DELEGATION_TOKEN, ResourceType::DelegationToken),
        (&USER_PRINCIPAL, ResourceType::User),
    ];
    let mut resources = BTreeSet::new();
    for (option, resource_type) in options {
        let names = arguments.values(option).into_iter();
        resources.extend(names.map(|name| Resource { resource_type, name: name.trim().into(), patterns }));
    }
    let is_literal = patterns == PatternFilter::Of(PatternType::Literal);
    if is_literal && (arguments.has(&CLUSTER) || arguments.has(&IDEMPOTENT)) {
        resources.insert(Resource::CLUSTER);
    }
    Ok(resources)
}

/// The principals of an option.
pub(crate) fn principals(arguments: &Arguments, option: &OptionSpec) -> Result<Vec<Principal>, Stop> {
    let names = arguments.values(option).into_iter();
    let principals = names.map(|name| name.trim().parse::<Principal>());
    principals.collect::<Result<_, _>>().map_err(|error| Stop::Message(error.to_string()))
}

/// The operations of the command line. Each must be valid for this type of resource.
fn operations(arguments: &Arguments, resource_type: ResourceType) -> Result<Vec<AclOperation>, Stop> {
    let is_supported = |operation: AclOperation| {
        operation == AclOperation::All || resource_type.operations().contains(operation)
    };
    let by_name = |name: &str| {
        // "DescribeConfigs" in any case, without the underscore of the constant's name.
        let is_named =
            |operation: &AclOperation| operation.name().replace('_', "").eq_ignore_ascii_case(name);
        AclOperation::ALL_VALUES.iter().copied().find(is_named).filter(|operation| is_supported(*operation))
    };
    let named: Option<Vec<_>> =
        arguments.values(&OPERATION).into_iter().map(|name| by_name(name.trim())).collect();
    named.ok_or_else(|| {
        let supported = AclOperation::ALL_VALUES.iter().filter(|operation| is_supported(**operation));
        let supported: Vec<&str> = supported.map(|operation| operation.name()).collect();
        let supported = supported.join(", ");
        Stop::Usage(format!("ResourceType {resource_type} only supports operations [{supported}]"))
    })
}

/// Entries for each combination of principal, host and operation.
fn entries(arguments: &Arguments, operations: &[AclOperation]) -> Result<BTreeSet<Entry>, Stop> {
    let sides =
        [(Permission::Allow, &ALLOW_PRINCIPAL, &ALLOW_HOST), (Permission::Deny, &DENY_PRINCIPAL, &DENY_HOST)];
    let mut entries = BTreeSet::new();
    for (permission, principal_option, host_option) in sides {
        let mut hosts = arguments.values(host_option);
        if hosts.is_empty() {
            hosts.push(AccessRule::WILDCARD);
        }
        for principal in principals(arguments, principal_option)? {
            for host in &hosts {
                entries.extend(operations.iter().map(|&operation| Entry {
                    principal: principal.as_str().into(),
                    host: host.trim().into(),
                    operation,
                    permission,
                }));
            }
        }
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::super::options::ALL;
    use super::*;

    fn parsed(line: &str) -> Arguments {
        Arguments::of_options(ALL, line)
    }

    /// The ACLs to add, one a line.
    fn added(line: &str) -> Result<Vec<String>, Stop> {
        let rules = to_add(&parsed(line))?;
        let lines = rules.iter().flat_map(|(resource, entries)| {
            entries.iter().map(move |entry| {
                let Entry { principal, host, operation, permission } = entry;
                let Resource { resource_type, name, patterns } = resource;
                let patterns = pattern_name(*patterns);
                format!("{permission} {principal} {host} {operation} {resource_type}:{patterns}:{name}")
            })
        });
        Ok(lines.collect())
    }

    #[test]
    fn principals_operations_and_hosts_are_combined() {
        let line = "--add --topic t --allow-principal User:a --deny-principal User:b --deny-host 1.1.1.1 --deny-host 2.2.2.2 \
                    --operation Read --operation describeconfigs";
        assert_eq!(
            added(line).unwrap(),
            [
                "ALLOW User:a * READ TOPIC:LITERAL:t",
                "ALLOW User:a * DESCRIBE_CONFIGS TOPIC:LITERAL:t",
                "DENY User:b 1.1.1.1 READ TOPIC:LITERAL:t",
                "DENY User:b 1.1.1.1 DESCRIBE_CONFIGS TOPIC:LITERAL:t",
                "DENY User:b 2.2.2.2 READ TOPIC:LITERAL:t",
                "DENY User:b 2.2.2.2 DESCRIBE_CONFIGS TOPIC:LITERAL:t",
            ]
        );
    }

    #[test]
    fn producer_and_consumer_expand_to_operations() {
        let line = "--add --producer --consumer --idempotent --topic t --group g --transactional-id x --allow-principal User:a";
        assert_eq!(
            added(line).unwrap(),
            [
                "ALLOW User:a * READ TOPIC:LITERAL:t",
                "ALLOW User:a * WRITE TOPIC:LITERAL:t",
                "ALLOW User:a * CREATE TOPIC:LITERAL:t",
                "ALLOW User:a * DESCRIBE TOPIC:LITERAL:t",
                "ALLOW User:a * READ GROUP:LITERAL:g",
                "ALLOW User:a * IDEMPOTENT_WRITE CLUSTER:LITERAL:kafka-cluster",
                "ALLOW User:a * WRITE TRANSACTIONAL_ID:LITERAL:x",
                "ALLOW User:a * DESCRIBE TRANSACTIONAL_ID:LITERAL:x",
            ]
        );
    }

    #[test]
    fn invalid_acls_are_refused() {
        let check = |line: &str, expected: &str| match added(line) {
            Err(Stop::Usage(message) | Stop::Message(message)) => assert_eq!(message, expected, "{line}"),
            other => panic!("{line}: {other:?}"),
        };
        check(
            "--add --allow-principal User:a",
            "You must provide at least one resource: --topic <topic> or --cluster or --group <group> or --delegation-token \
             <Delegation Token ID>",
        );
        check(
            "--add --topic t",
            "You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.",
        );
        check(
            "--add --topic t --allow-principal User:a --resource-pattern-type match",
            "A '--resource-pattern-type' value of 'MATCH' is not valid when adding acls.",
        );
        check(
            "--add --delegation-token t --allow-principal User:a --operation Write",
            "ResourceType DELEGATION_TOKEN only supports operations [ALL, DESCRIBE]",
        );
        check(
            "--add --topic t --allow-principal a",
            "expected a string in format principalType:principalName but got a",
        );
    }

    #[test]
    fn removal_without_principals_takes_all_acls() {
        let rules = to_remove(&parsed("--remove --topic t --resource-pattern-type prefixed")).unwrap();
        let (resource, entries) = rules.first_key_value().unwrap();
        assert_eq!(resource.to_string(), "ResourcePattern(resourceType=TOPIC, name=t, patternType=PREFIXED)");
        assert!(entries.is_empty());
    }
}
