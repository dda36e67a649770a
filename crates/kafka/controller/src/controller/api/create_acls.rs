//! CreateAcls, API key 30: creates ACLs (KIP-140).

use std::collections::BTreeSet;

use ottla_record::Timestamp;
use ottla_security::{AccessRule, AclOperation, AddressRange, PatternType, Permission, ResourceType};
use ottla_wire::api::create_acls::{AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse};
use ottla_wire::{ErrorCode, Uuid};

use crate::controller::Controller;
use crate::controller::error::{ApiError, check_size, error_fields};
use crate::features::MetadataVersion;
use crate::outcome::{Outcome, VersionedRecord};

impl Controller {
    /// Creates each valid ACL. Existing ones count as created.
    pub fn handle_create_acls(
        &mut self,
        _now: Timestamp,
        request: &CreateAclsRequest,
    ) -> Outcome<CreateAclsResponse> {
        let mut wanted = BTreeSet::new();
        let results = request.creations.iter().map(|creation| {
            let result =
                self.metadata_version().and_then(|version| rule(creation, version)).and_then(|rule| {
                    wanted.insert(rule);
                    check_size(wanted.len())
                });
            let (error_code, error_message) = error_fields(&result);
            AclCreationResult { error_code, error_message, ..AclCreationResult::default() }
        });
        let response = CreateAclsResponse { results: results.collect(), ..CreateAclsResponse::default() };

        wanted.retain(|rule| !self.image.acls().contains(rule));

        let mut records = Vec::new();
        for rule in wanted {
            let id = self.new_acl_id();
            records.push(VersionedRecord::new(rule.to_record(id), 0));
        }
        Outcome::atomic(records, response)
    }

    fn new_acl_id(&mut self) -> Uuid {
        loop {
            let id = Uuid::random(&mut self.random);
            if !self.image.acls().entries.contains_key(&id) {
                return id;
            }
        }
    }
}

/// Checks a new ACL, in Kafka's order.
fn rule(creation: &AclCreation, version: MetadataVersion) -> Result<AccessRule, ApiError> {
    let invalid = |message: String| ApiError::new(ErrorCode::InvalidRequest, message);
    let name = &creation.resource_name;
    let is_cluster = creation.resource_type == ResourceType::Cluster.id();
    if is_cluster && *name != ResourceType::CLUSTER_NAME {
        let only = ResourceType::CLUSTER_NAME;
        return Err(invalid(format!("The only valid name for the CLUSTER resource is {only}")));
    }
    if name.is_empty() {
        return Err(invalid("Invalid empty resource name".to_owned()));
    }
    let unknown = |field: &str, id: i8| invalid(format!("Invalid {field} {}", indefinite_name(field, id)));
    let resource_type = ResourceType::from_id(creation.resource_type)
        .ok_or_else(|| unknown("resourceType", creation.resource_type))?;
    let pattern_type = PatternType::from_id(creation.resource_pattern_type)
        .ok_or_else(|| unknown("patternType", creation.resource_pattern_type))?;
    let operation =
        AclOperation::from_id(creation.operation).ok_or_else(|| unknown("operation", creation.operation))?;
    let permission = Permission::from_id(creation.permission_type)
        .ok_or_else(|| unknown("permissionType", creation.permission_type))?;
    if !creation.principal.contains(':') {
        return Err(invalid(format!(
            "Could not parse principal from `{}` (no colon is present separating the principal type from the principal name)",
            creation.principal
        )));
    }
    check_host(&creation.host, version)?;
    Ok(AccessRule {
        resource_type,
        pattern_type,
        resource_name: name.clone(),
        principal: creation.principal.clone(),
        host: creation.host.clone(),
        operation,
        permission,
    })
}

/// Checks an address range. Nodes of 4.3 would ignore an ACL that has one, even if it denies.
pub(in crate::controller) fn check_host(host: &str, version: MetadataVersion) -> Result<(), ApiError> {
    let invalid = |message: String| ApiError::new(ErrorCode::InvalidRequest, message);
    let is_range = AddressRange::is_meant_by(host);
    if is_range && !version.has_acl_address_ranges() {
        return Err(ApiError::needs_4_4(&format!("An ACL for the address range {host}"), version));
    }
    if is_range && let Err(error) = host.parse::<AddressRange>() {
        return Err(invalid(format!("Invalid CIDR notation '{host}': {error}")));
    }
    if host.is_empty() && version.has_acl_address_ranges() {
        return Err(invalid("Host pattern cannot be null or empty".to_owned()));
    }
    Ok(())
}

/// Kafka's names of the numbers that are valid in filters but not in ACLs.
fn indefinite_name(field: &str, id: i8) -> &'static str {
    match (field, id) {
        (_, 1) => "ANY",
        ("patternType", 2) => "MATCH",
        _ => "UNKNOWN",
    }
}
