//! ACLs, stored as records.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_security::{
    AccessFilter, AccessRule, AclOperation, PatternFilter, PatternType, Permission, ResourceType,
};
use ottla_wire::api::describe_acls::{
    AclDescription, DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse,
};
use ottla_wire::metadata::access_control_entry::AccessControlEntryRecord;
use ottla_wire::metadata::remove_access_control_entry::RemoveAccessControlEntryRecord;
use ottla_wire::{ErrorCode, Uuid};

use super::error::ReplayError;
use super::shared_map::SharedMap;
use crate::outcome::VersionedRecord;

/// All ACLs.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct AclsImage {
    /// The ACLs by id.
    pub entries: SharedMap<Uuid, Arc<AccessControlEntryRecord>>,
    /// The sorted ids of each ACL. The log may contain an ACL more than once.
    ids: SharedMap<AccessRule, Vec<Uuid>>,
}

impl AclsImage {
    /// The ACLs for the authorizer. Those with unknown numbers of a later release are left out.
    pub fn rules(&self) -> impl Iterator<Item = AccessRule> {
        self.entries.values().filter_map(|entry| AccessRule::from_record(entry))
    }

    /// Whether this ACL exists.
    pub(crate) fn contains(&self, rule: &AccessRule) -> bool {
        self.ids.contains_key(rule)
    }

    /// The ACLs that match a filter, by id. Only a filter that does not name one resource reads all ACLs.
    pub(crate) fn matching(&self, filter: &AccessFilter) -> BTreeMap<Uuid, AccessRule> {
        let candidates = self.of_resource(filter).unwrap_or_else(|| self.ids.iter().collect());
        let matches = candidates.into_iter().filter(|(rule, _)| filter.fits(rule));

        matches.flat_map(|(rule, ids)| ids.iter().map(|&id| (id, rule.clone()))).collect()
    }

    /// The ACLs that may match a filter, if it names one resource.
    fn of_resource(&self, filter: &AccessFilter) -> Option<Vec<(&AccessRule, &Vec<Uuid>)>> {
        if filter.patterns == PatternFilter::Match {
            return None;
        }

        // ACLs sort by resource, principal and host, so those that agree in the leading fields are adjacent.
        let host = filter.principal.as_ref().and(filter.host.as_ref());
        let mut found = Vec::new();
        for pattern_type in [PatternType::Literal, PatternType::Prefixed] {
            let leading = AccessFilter {
                patterns: PatternFilter::Of(pattern_type),
                host: host.cloned(),
                operation: None,
                permission: None,
                ..filter.clone()
            };
            let first = AccessRule {
                resource_type: filter.resource_type?,
                pattern_type,
                resource_name: filter.resource_name.clone()?,
                principal: filter.principal.clone().unwrap_or_default(),
                host: host.cloned().unwrap_or_default(),
                operation: AclOperation::All,
                permission: Permission::Deny,
            };

            found.extend(self.ids.range(first..).take_while(|(rule, _)| leading.fits(rule)));
        }

        Some(found)
    }

    pub(super) fn rule(&self, id: Uuid) -> Option<AccessRule> {
        AccessRule::from_record(self.entries.get(&id)?)
    }

    fn remove_from_index(&mut self, id: Uuid) {
        let Some(rule) = self.rule(id) else { return };
        let others: Vec<_> = self.ids[&rule].iter().copied().filter(|&other| other != id).collect();

        if others.is_empty() {
            self.ids.remove(&rule);
        } else {
            self.ids.insert(rule, others);
        }
    }

    pub(super) fn replay(&mut self, record: &AccessControlEntryRecord) {
        let entry = AccessControlEntryRecord {
            resource_name: record.resource_name.detach(),
            principal: record.principal.detach(),
            host: record.host.detach(),
            unknown_tagged_fields: Default::default(),
            ..record.clone()
        };

        self.remove_from_index(entry.id);
        if let Some(rule) = AccessRule::from_record(&entry) {
            let mut ids = self.ids.get(&rule).cloned().unwrap_or_default();
            ids.push(entry.id);
            ids.sort_unstable();
            self.ids.insert(rule, ids);
        }

        self.entries.insert(entry.id, Arc::new(entry));
    }

    pub(super) fn replay_remove(
        &mut self,
        record: &RemoveAccessControlEntryRecord,
    ) -> Result<(), ReplayError> {
        self.remove_from_index(record.id);
        self.entries.remove(&record.id).then_some(()).ok_or(ReplayError::UnknownAcl(record.id))
    }

    pub(super) fn write(&self, records: &mut Vec<VersionedRecord>) {
        records.extend(self.entries.values().map(|entry| VersionedRecord::new((**entry).clone(), 0)));
    }

    /// The ACLs that a DescribeAcls request selects, by resource.
    pub fn describe(&self, request: &DescribeAclsRequest) -> DescribeAclsResponse {
        let filter = match AccessFilter::try_from(request) {
            Ok(filter) => filter,
            Err(error) => {
                return DescribeAclsResponse {
                    error_code: ErrorCode::InvalidRequest.number(),
                    error_message: Some(error.to_string().into()),
                    ..DescribeAclsResponse::default()
                };
            }
        };
        let mut by_pattern: BTreeMap<_, Vec<AclDescription>> = BTreeMap::new();
        for rule in self.matching(&filter).into_values() {
            let pattern = (rule.resource_type, rule.resource_name, rule.pattern_type);
            by_pattern.entry(pattern).or_default().push(AclDescription {
                principal: rule.principal,
                host: rule.host,
                operation: rule.operation.id(),
                permission_type: rule.permission.id(),
                ..AclDescription::default()
            });
        }
        let resource = |((resource_type, name, pattern_type), acls): ((ResourceType, _, PatternType), _)| {
            DescribeAclsResource {
                resource_type: resource_type.id(),
                resource_name: name,
                pattern_type: pattern_type.id(),
                acls,
                ..DescribeAclsResource::default()
            }
        };
        DescribeAclsResponse {
            resources: by_pattern.into_iter().map(resource).collect(),
            ..DescribeAclsResponse::default()
        }
    }
}
