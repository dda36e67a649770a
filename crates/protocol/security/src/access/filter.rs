//! Filters that select ACLs.

use ottla_wire::KafkaString;
use ottla_wire::api::delete_acls::DeleteAclsFilter;
use ottla_wire::api::describe_acls::DescribeAclsRequest;

use super::{AccessRule, AclOperation, PatternType, Permission, ResourceType};

/// A filter for ACLs. An absent field matches everything.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessFilter {
    /// Type of the resource.
    pub resource_type: Option<ResourceType>,
    /// How `resource_name` is compared.
    pub patterns: PatternFilter,
    /// Name in the ACL, or, for [`PatternFilter::Match`], a resource that the ACL applies to.
    pub resource_name: Option<KafkaString>,
    /// Such as `User:alice`.
    pub principal: Option<KafkaString>,
    /// Host in the ACL.
    pub host: Option<KafkaString>,
    /// The operation.
    pub operation: Option<AclOperation>,
    /// Allow or deny.
    pub permission: Option<Permission>,
}

/// How resource names are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PatternFilter {
    /// The name is the one in the ACL; the pattern type does not matter.
    Any,
    /// The ACL applies to a resource with this name.
    Match,
    /// The name is the one in an ACL of this pattern type.
    Of(PatternType),
}

/// A filter with an unknown number, or with 0. The messages are Kafka's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UnknownFilter {
    /// For the type of resource or pattern.
    #[error("Unknown patternFilter.")]
    Pattern,
    /// For the operation or the permission.
    #[error("Unknown entryFilter.")]
    Entry,
}

/// The number that matches everything.
const ANY: i8 = 1;
/// The number of [`PatternFilter::Match`].
const MATCH: i8 = 2;

impl AccessFilter {
    /// Whether the filter matches an ACL.
    pub fn fits(&self, rule: &AccessRule) -> bool {
        fn is<T: PartialEq>(asked: Option<&T>, found: &T) -> bool {
            asked.is_none_or(|asked| asked == found)
        }
        is(self.resource_type.as_ref(), &rule.resource_type)
            && self.fits_name(rule)
            && is(self.principal.as_ref(), &rule.principal)
            && is(self.host.as_ref(), &rule.host)
            && is(self.operation.as_ref(), &rule.operation)
            && is(self.permission.as_ref(), &rule.permission)
    }

    fn fits_name(&self, rule: &AccessRule) -> bool {
        let is_named = self.resource_name.as_ref().is_none_or(|name| *name == rule.resource_name);
        match self.patterns {
            PatternFilter::Any => is_named,
            PatternFilter::Of(pattern_type) => pattern_type == rule.pattern_type && is_named,
            PatternFilter::Match if is_named => true,
            PatternFilter::Match => match rule.pattern_type {
                PatternType::Literal => rule.resource_name.as_str() == AccessRule::WILDCARD,
                PatternType::Prefixed => self
                    .resource_name
                    .as_ref()
                    .is_some_and(|name| name.starts_with(rule.resource_name.as_str())),
            },
        }
    }
}

/// Reads the number of a field; 1 matches everything.
fn field<T>(
    id: i8,
    from_id: impl FnOnce(i8) -> Option<T>,
    unknown: UnknownFilter,
) -> Result<Option<T>, UnknownFilter> {
    if id == ANY { Ok(None) } else { from_id(id).map(Some).ok_or(unknown) }
}

impl TryFrom<&DeleteAclsFilter> for AccessFilter {
    type Error = UnknownFilter;

    fn try_from(filter: &DeleteAclsFilter) -> Result<Self, UnknownFilter> {
        use UnknownFilter::{Entry, Pattern};
        let patterns = match filter.pattern_type_filter {
            ANY => PatternFilter::Any,
            MATCH => PatternFilter::Match,
            other => PatternFilter::Of(PatternType::from_id(other).ok_or(Pattern)?),
        };
        Ok(Self {
            resource_type: field(filter.resource_type_filter, ResourceType::from_id, Pattern)?,
            patterns,
            resource_name: filter.resource_name_filter.clone(),
            principal: filter.principal_filter.clone(),
            host: filter.host_filter.clone(),
            operation: field(filter.operation, AclOperation::from_id, Entry)?,
            permission: field(filter.permission_type, Permission::from_id, Entry)?,
        })
    }
}

impl TryFrom<&DescribeAclsRequest> for AccessFilter {
    type Error = UnknownFilter;

    fn try_from(request: &DescribeAclsRequest) -> Result<Self, UnknownFilter> {
        Self::try_from(&DeleteAclsFilter {
            resource_type_filter: request.resource_type_filter,
            resource_name_filter: request.resource_name_filter.clone(),
            pattern_type_filter: request.pattern_type_filter,
            principal_filter: request.principal_filter.clone(),
            host_filter: request.host_filter.clone(),
            operation: request.operation,
            permission_type: request.permission_type,
            ..DeleteAclsFilter::default()
        })
    }
}

impl From<&AccessFilter> for DeleteAclsFilter {
    fn from(filter: &AccessFilter) -> Self {
        Self {
            resource_type_filter: filter.resource_type.map_or(ANY, ResourceType::id),
            resource_name_filter: filter.resource_name.clone(),
            pattern_type_filter: match filter.patterns {
                PatternFilter::Any => ANY,
                PatternFilter::Match => MATCH,
                PatternFilter::Of(pattern_type) => pattern_type.id(),
            },
            principal_filter: filter.principal.clone(),
            host_filter: filter.host.clone(),
            operation: filter.operation.map_or(ANY, AclOperation::id),
            permission_type: filter.permission.map_or(ANY, Permission::id),
            ..Self::default()
        }
    }
}

impl From<&AccessFilter> for DescribeAclsRequest {
    fn from(filter: &AccessFilter) -> Self {
        let filter = DeleteAclsFilter::from(filter);
        Self {
            resource_type_filter: filter.resource_type_filter,
            resource_name_filter: filter.resource_name_filter,
            pattern_type_filter: filter.pattern_type_filter,
            principal_filter: filter.principal_filter,
            host_filter: filter.host_filter,
            operation: filter.operation,
            permission_type: filter.permission_type,
            ..Self::default()
        }
    }
}

/// Matches this ACL alone.
impl From<AccessRule> for AccessFilter {
    fn from(rule: AccessRule) -> Self {
        Self {
            resource_type: Some(rule.resource_type),
            patterns: PatternFilter::Of(rule.pattern_type),
            resource_name: Some(rule.resource_name),
            principal: Some(rule.principal),
            host: Some(rule.host),
            operation: Some(rule.operation),
            permission: Some(rule.permission),
        }
    }
}

/// Matches all ACLs.
impl Default for AccessFilter {
    fn default() -> Self {
        Self {
            resource_type: None,
            patterns: PatternFilter::Any,
            resource_name: None,
            principal: None,
            host: None,
            operation: None,
            permission: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter(pattern_type: i8, name: Option<&str>) -> AccessFilter {
        let filter = DeleteAclsFilter {
            resource_type_filter: ANY,
            resource_name_filter: name.map(KafkaString::from),
            pattern_type_filter: pattern_type,
            principal_filter: None,
            host_filter: None,
            operation: ANY,
            permission_type: ANY,
            ..DeleteAclsFilter::default()
        };
        AccessFilter::try_from(&filter).unwrap()
    }

    fn rule(pattern_type: PatternType, name: &str) -> AccessRule {
        AccessRule {
            resource_type: ResourceType::Topic,
            pattern_type,
            resource_name: name.into(),
            principal: "User:alice".into(),
            host: "*".into(),
            operation: AclOperation::Read,
            permission: Permission::Allow,
        }
    }

    /// The names of the ACLs that a filter finds among one for each pattern.
    fn found(filter: &AccessFilter) -> Vec<String> {
        use PatternType::{Literal, Prefixed};
        let rules = [(Literal, "foo"), (Literal, "*"), (Prefixed, "foo"), (Prefixed, "f"), (Literal, "f")];
        let rules = rules.iter().map(|&(pattern_type, name)| rule(pattern_type, name));
        let text = |rule: AccessRule| format!("{}:{}", rule.pattern_type, rule.resource_name);
        rules.filter(|rule| filter.fits(rule)).map(text).collect()
    }

    #[test]
    fn names_are_compared_in_four_ways() {
        assert_eq!(found(&filter(ANY, Some("foo"))), ["LITERAL:foo", "PREFIXED:foo"]);
        assert_eq!(
            found(&filter(MATCH, Some("foo"))),
            ["LITERAL:foo", "LITERAL:*", "PREFIXED:foo", "PREFIXED:f"]
        );
        assert_eq!(found(&filter(3, Some("foo"))), ["LITERAL:foo"]);
        assert_eq!(found(&filter(4, Some("foo"))), ["PREFIXED:foo"]);
        assert_eq!(found(&filter(4, None)), ["PREFIXED:foo", "PREFIXED:f"]);
        assert_eq!(found(&filter(MATCH, None)).len(), 5);
    }

    #[test]
    fn each_field_must_fit() {
        let alice = rule(PatternType::Literal, "foo");
        let all = filter(ANY, None);
        assert!(all.fits(&alice));
        let others = [
            AccessFilter { resource_type: Some(ResourceType::Group), ..all.clone() },
            AccessFilter { principal: Some("User:bob".into()), ..all.clone() },
            AccessFilter { host: Some("10.0.0.1".into()), ..all.clone() },
            AccessFilter { operation: Some(AclOperation::All), ..all.clone() },
            AccessFilter { permission: Some(Permission::Deny), ..all },
        ];
        assert!(others.iter().all(|filter| !filter.fits(&alice)));
    }

    #[test]
    fn filters_round_trip_through_requests() {
        let filters = [
            AccessFilter::default(),
            AccessFilter {
                resource_type: Some(ResourceType::User),
                patterns: PatternFilter::Of(PatternType::Prefixed),
                resource_name: Some("a".into()),
                principal: Some("User:b".into()),
                host: Some("*".into()),
                operation: Some(AclOperation::Read),
                permission: Some(Permission::Deny),
            },
            filter(MATCH, None),
        ];
        for filter in filters {
            assert_eq!(AccessFilter::try_from(&DescribeAclsRequest::from(&filter)).as_ref(), Ok(&filter));
        }
    }

    #[test]
    fn unknown_numbers_are_refused() {
        let of = |resource_type, pattern_type, operation, permission_type| {
            AccessFilter::try_from(&DescribeAclsRequest {
                resource_type_filter: resource_type,
                pattern_type_filter: pattern_type,
                operation,
                permission_type,
                ..DescribeAclsRequest::default()
            })
        };
        assert!(of(1, 1, 1, 1).is_ok());
        assert_eq!(of(0, 1, 1, 1), Err(UnknownFilter::Pattern));
        assert_eq!(of(1, 5, 1, 1), Err(UnknownFilter::Pattern));
        assert_eq!(of(1, 1, 99, 1), Err(UnknownFilter::Entry));
        assert_eq!(of(1, 1, 1, 0), Err(UnknownFilter::Entry));
    }
}
