//! Asks a broker for an access review.

use ottla_client::{Admin, ClientError, Target};
use ottla_security::ReviewRequest;
use ottla_wire::api::describe_cluster::DescribeClusterRequest;
use serde_json::Value;

/// Why there is no review.
#[derive(Debug, thiserror::Error)]
pub enum ReviewError {
    /// The request has failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The broker does not know reviews.
    #[error(
        "the broker cannot review access, since it is Apache Kafka or an earlier release of Ottla; ottla acls --list shows its ACLs"
    )]
    Unsupported,
    /// The client lacks a permission.
    #[error("{0}")]
    Denied(String),
}

/// The response of any broker. Its member `hasAcls` is false for a cluster without an authorizer.
///
/// # Errors
///
/// The broker does not answer, or refuses.
pub async fn review(admin: &Admin, request: &ReviewRequest) -> Result<Value, ReviewError> {
    let carrier = DescribeClusterRequest {
        unknown_tagged_fields: request.to_fields(),
        ..DescribeClusterRequest::default()
    };
    let response = Box::pin(admin.client().request(&Target::Any, carrier)).await?;

    let review =
        ReviewRequest::json_within(&response.unknown_tagged_fields).ok_or(ReviewError::Unsupported)?;
    match review["denial"].as_str() {
        Some(denial) => Err(ReviewError::Denied(denial.to_owned())),
        None => Ok(review),
    }
}
