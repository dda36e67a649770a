//! ACLs, stored as records.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_security::{AccessFilter, AccessRule, PatternType, ResourceType};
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
}

impl AclsImage {
    /// The ACLs for the authorizer. Those with unknown numbers of a later release are left out.
    pub fn rules(&self) -> impl Iterator<Item = AccessRule> {
        self.entries.values().filter_map(|entry| AccessRule::from_record(entry))
    }

    pub(super) fn replay(&mut self, record: &AccessControlEntryRecord) {
        let entry = AccessControlEntryRecord {
            resource_name: record.resource_name.detach(),
            principal: record.principal.detach(),
            host: record.host.detach(),
            unknown_tagged_fields: Default::default(),
            ..record.clone()
        };
        self.entries.insert(entry.id, Arc::new(entry));
    }

    pub(super) fn replay_remove(
        &mut self,
        record: &RemoveAccessControlEntryRecord,
    ) -> Result<(), ReplayError> {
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
        for rule in self.rules().filter(|rule| filter.fits(rule)) {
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
