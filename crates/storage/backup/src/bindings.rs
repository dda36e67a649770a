//! Reads and stores the [bindings](ottla_mirror::bindings) of a cluster.

use ottla_client::{Admin, CallOptions, ClientError, Target};
use ottla_mirror::bindings::{Bindings, CARRIER_VERSION};
use ottla_security::{AccessFilter, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::api::create_acls::{CreateAclsRequest, CreateAclsResponse};
use ottla_wire::api::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
use ottla_wire::codec::UnknownTaggedFields;

/// The bindings of a cluster that shows its ACLs to this user. Apache Kafka and earlier releases have none.
///
/// # Errors
///
/// No broker answers.
pub async fn bindings_of(admin: &Admin) -> Result<Bindings, ClientError> {
    // A broker that ignores the field answers with the ACLs that the filter matches.
    let filter = DescribeAclsRequest {
        resource_type_filter: ResourceType::Cluster.id(),
        ..DescribeAclsRequest::from(&AccessFilter::default())
    };
    let request = |version| DescribeAclsRequest {
        unknown_tagged_fields: fields(&Bindings::default(), version),
        ..filter.clone()
    };

    let check = |response: &DescribeAclsResponse| response.error_code.into();
    let response = admin.client().call(&Target::Any, CallOptions::default(), request, check).await?;
    Ok(Bindings::within(&response.unknown_tagged_fields).unwrap_or_default())
}

/// Gives a cluster the bindings of another one. Returns false if it does not know bindings, or refuses ACLs to this user.
///
/// # Errors
///
/// No broker answers, or it cannot store them.
pub async fn store_bindings(admin: &Admin, bindings: &Bindings) -> Result<bool, ClientError> {
    let request = |version| CreateAclsRequest {
        unknown_tagged_fields: fields(bindings, version),
        ..CreateAclsRequest::default()
    };

    let check =
        |response: &CreateAclsResponse| response.results.first().map_or(0, |result| result.error_code).into();
    let response = admin.client().call(&Target::Any, CallOptions::default(), request, check).await?;
    if let Some(failure) = response.results.first() {
        return Err(ErrorCode::from(failure.error_code).into());
    }
    Ok(Bindings::within(&response.unknown_tagged_fields).is_some())
}

fn fields(bindings: &Bindings, version: i16) -> UnknownTaggedFields {
    bindings.to_fields().ok().filter(|_| version >= CARRIER_VERSION).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_versions_get_no_tagged_field() {
        assert_eq!([1, 2].map(|version| fields(&Bindings::default(), version).is_empty()), [true, false]);
    }
}
