//! DescribeAcls, CreateAcls and DeleteAcls (KIP-140).

use std::collections::BTreeSet;

use ottla_security::{AccessFilter, AccessRule, AclOperation, PatternType, Permission, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::api::ApiKey;
use ottla_wire::api::create_acls::{AclCreation, CreateAclsRequest};
use ottla_wire::api::delete_acls::{DeleteAclsFilter, DeleteAclsMatchingAcl, DeleteAclsRequest};
use ottla_wire::api::describe_acls::{AclDescription, DescribeAclsRequest, DescribeAclsResource};

use super::{Admin, Results, not_controller, outcome};
use crate::client::Target;
use crate::error::ClientError;

impl Admin {
    /// The ACLs that match a filter. ACLs with types or operations that this client does not know are left out.
    ///
    /// # Errors
    ///
    /// The request failed, for instance with `SECURITY_DISABLED` by a node without an authorizer.
    pub async fn describe_acls(&self, filter: &AccessFilter) -> Result<BTreeSet<AccessRule>, ClientError> {
        let request = DescribeAclsRequest::from(filter);
        let response =
            self.call(&Target::Any, request, |response| ErrorCode::from(response.error_code)).await?;
        outcome(response.error_code, response.error_message.as_ref())?;
        let rules = response.resources.iter().flat_map(|resource| {
            resource.acls.iter().filter_map(|description| described(resource, description))
        });
        Ok(rules.collect())
    }

    /// Creates ACLs. Each has its own result.
    pub async fn create_acls(&self, rules: &BTreeSet<AccessRule>) -> Results<AccessRule, ()> {
        let request = CreateAclsRequest {
            creations: rules.iter().map(creation).collect(),
            ..CreateAclsRequest::default()
        };
        let response = self
            .call(&Target::Any, request, |response| {
                not_controller(response.results.iter().map(|result| result.error_code))
            })
            .await;
        let response = match response {
            Ok(response) => response,
            Err(error) => return rules.iter().map(|rule| (rule.clone(), Err(error.clone()))).collect(),
        };
        let mut results = response.results.iter();
        let result = |rule: &AccessRule| {
            let result = results.next().ok_or_else(|| missing(ApiKey::CreateAcls, "a rule"));
            let result = result.and_then(|result| outcome(result.error_code, result.error_message.as_ref()));
            (rule.clone(), result)
        };
        rules.iter().map(result).collect()
    }

    /// Deletes the ACLs that match each filter and returns them.
    ///
    /// # Errors
    ///
    /// The request failed. Otherwise there is one result for each filter, in the same order.
    pub async fn delete_acls(
        &self,
        filters: &[AccessFilter],
    ) -> Result<Vec<Result<BTreeSet<AccessRule>, ClientError>>, ClientError> {
        let request = DeleteAclsRequest {
            filters: filters.iter().map(DeleteAclsFilter::from).collect(),
            ..DeleteAclsRequest::default()
        };
        let response = self
            .call(&Target::Any, request, |response| {
                not_controller(response.filter_results.iter().map(|result| result.error_code))
            })
            .await?;
        if response.filter_results.len() != filters.len() {
            return Err(missing(ApiKey::DeleteAcls, "a filter"));
        }
        let results = response.filter_results.iter().map(|result| {
            outcome(result.error_code, result.error_message.as_ref())?;
            for matching in &result.matching_acls {
                outcome(matching.error_code, matching.error_message.as_ref())?;
            }
            Ok(result.matching_acls.iter().filter_map(deleted).collect())
        });
        Ok(results.collect())
    }
}

fn missing(api: ApiKey, what: &str) -> ClientError {
    ClientError::Incomplete { api, missing: what.to_owned() }
}

fn described(resource: &DescribeAclsResource, description: &AclDescription) -> Option<AccessRule> {
    Some(AccessRule {
        resource_type: ResourceType::from_id(resource.resource_type)?,
        pattern_type: PatternType::from_id(resource.pattern_type)?,
        resource_name: resource.resource_name.clone(),
        principal: description.principal.clone(),
        host: description.host.clone(),
        operation: AclOperation::from_id(description.operation)?,
        permission: Permission::from_id(description.permission_type)?,
    })
}

fn creation(rule: &AccessRule) -> AclCreation {
    AclCreation {
        resource_type: rule.resource_type.id(),
        resource_name: rule.resource_name.clone(),
        resource_pattern_type: rule.pattern_type.id(),
        principal: rule.principal.clone(),
        host: rule.host.clone(),
        operation: rule.operation.id(),
        permission_type: rule.permission.id(),
        ..AclCreation::default()
    }
}

fn deleted(matching: &DeleteAclsMatchingAcl) -> Option<AccessRule> {
    Some(AccessRule {
        resource_type: ResourceType::from_id(matching.resource_type)?,
        pattern_type: PatternType::from_id(matching.pattern_type)?,
        resource_name: matching.resource_name.clone(),
        principal: matching.principal.clone(),
        host: matching.host.clone(),
        operation: AclOperation::from_id(matching.operation)?,
        permission: Permission::from_id(matching.permission_type)?,
    })
}
