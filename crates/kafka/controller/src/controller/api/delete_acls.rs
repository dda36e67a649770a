//! DeleteAcls, API key 31: deletes the ACLs that match filters (KIP-140).

use std::collections::BTreeSet;

use ottla_record::Timestamp;
use ottla_security::{AccessFilter, AccessRule};
use ottla_wire::api::delete_acls::{
    DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsRequest, DeleteAclsResponse,
};
use ottla_wire::metadata::remove_access_control_entry::RemoveAccessControlEntryRecord;
use ottla_wire::{ErrorCode, Uuid};

use crate::controller::Controller;
use crate::controller::error::{ApiError, RECORDS_PER_REQUEST_MAX, error_fields};
use crate::outcome::{Outcome, VersionedRecord};

impl Controller {
    /// Deletes all matching ACLs, or none if there are too many for one request.
    pub fn handle_delete_acls(
        &mut self,
        _now: Timestamp,
        request: &DeleteAclsRequest,
    ) -> Outcome<DeleteAclsResponse> {
        let mut deleted = BTreeSet::new();
        let found: Vec<_> =
            request.filters.iter().map(|filter| self.find_acls(filter, &mut deleted)).collect();
        let is_too_much = deleted.len() > RECORDS_PER_REQUEST_MAX;
        let results =
            found.into_iter().map(|result| filter_result(if is_too_much { Err(too_much()) } else { result }));
        let response =
            DeleteAclsResponse { filter_results: results.collect(), ..DeleteAclsResponse::default() };
        if is_too_much {
            return Outcome::unchanged(response);
        }
        let record = |id| {
            let record = RemoveAccessControlEntryRecord { id, ..RemoveAccessControlEntryRecord::default() };
            VersionedRecord::new(record, 0)
        };
        Outcome::atomic(deleted.into_iter().map(record).collect(), response)
    }

    /// The ACLs that match a filter, even if another filter matches them too. Adds their ids to `found`.
    fn find_acls(
        &self,
        filter: &DeleteAclsFilter,
        found: &mut BTreeSet<Uuid>,
    ) -> Result<Vec<AccessRule>, ApiError> {
        self.metadata_version()?;
        let filter = AccessFilter::try_from(filter)
            .map_err(|error| ApiError::new(ErrorCode::InvalidRequest, error.to_string()))?;

        let rules = self.image.acls().matching(&filter);
        found.extend(rules.keys());
        Ok(rules.into_values().collect())
    }
}

/// Nothing is deleted, since a partial result could be mistaken for the whole.
fn too_much() -> ApiError {
    let message =
        format!("Cannot remove more than {RECORDS_PER_REQUEST_MAX} acls in a single delete operation.");
    ApiError::new(ErrorCode::InvalidRequest, message)
}

fn filter_result(result: Result<Vec<AccessRule>, ApiError>) -> DeleteAclsFilterResult {
    let (error_code, error_message) = error_fields(&result);
    let matching = |rule: AccessRule| DeleteAclsMatchingAcl {
        resource_type: rule.resource_type.id(),
        resource_name: rule.resource_name,
        pattern_type: rule.pattern_type.id(),
        principal: rule.principal,
        host: rule.host,
        operation: rule.operation.id(),
        permission_type: rule.permission.id(),
        ..DeleteAclsMatchingAcl::default()
    };
    let matching_acls = result.unwrap_or_default().into_iter().map(matching).collect();
    DeleteAclsFilterResult { error_code, error_message, matching_acls, ..DeleteAclsFilterResult::default() }
}
