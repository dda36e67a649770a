//! Questions about access that a broker answers from its authorizer.
//!
//! Request and response are JSON in a tagged field of DescribeCluster. Apache Kafka and earlier releases answer without the field.

use std::net::IpAddr;

use ottla_wire::codec::UnknownTaggedFields;
use serde_json::{Value, json};

use crate::{AclOperation, Principal, ResourceType};

/// The tag of the field, far above Kafka's own: "revw".
const TAG: u32 = 0x7265_7677;

/// A request for an access review. Without a principal, it is about the client itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReviewRequest {
    /// Who may perform this operation on a resource.
    Resource(AclOperation, ResourceType, String),
    /// Who a principal is, and what it may do.
    Principal(Option<Principal>),
    /// Whether a principal at an address may perform this operation on a resource.
    Check(Option<Principal>, Option<IpAddr>, AclOperation, ResourceType, String),
    /// The teams that the client may see, with their members.
    Teams,
    /// What the directory has under the name of this group.
    Group(String),
    /// The fields that are hidden from the client.
    Masks,
}

impl ReviewRequest {
    /// The tagged fields of a request.
    pub fn to_fields(&self) -> UnknownTaggedFields {
        let text = |principal: &Option<Principal>| principal.as_ref().map(Principal::to_string);
        Self::fields_of(&match self {
            Self::Resource(operation, resource, name) => {
                json!({"kind": "resource", "operation": operation.id(), "resource": resource.id(), "name": name})
            }
            Self::Principal(principal) => json!({"kind": "principal", "principal": text(principal)}),
            Self::Check(principal, host, operation, resource, name) => json!({
                "kind": "check", "principal": text(principal), "host": host, "operation": operation.id(), "resource": resource.id(), "name": name
            }),
            Self::Teams => json!({"kind": "teams"}),
            Self::Group(name) => json!({"kind": "group", "name": name}),
            Self::Masks => json!({"kind": "masks"}),
        })
    }

    /// The request in these fields, if they have one that can be read.
    pub fn within(fields: &UnknownTaggedFields) -> Option<Self> {
        // A tree of JSON takes many times the memory of its text.
        const BYTES_MAX: usize = 1 << 16;
        fields.get(TAG).filter(|bytes| bytes.len() <= BYTES_MAX)?;

        let json = Self::json_within(fields)?;
        let number = |member: &str| i8::try_from(json[member].as_i64()?).ok();
        let principal = json["principal"].as_str().map(str::parse).transpose().ok()?;
        let host = json["host"].as_str().map(str::parse).transpose().ok()?;
        let operation = number("operation").and_then(AclOperation::from_id);
        let resource = number("resource").and_then(ResourceType::from_id);
        let name = json["name"].as_str().map(str::to_owned);

        Some(match json["kind"].as_str()? {
            "resource" => Self::Resource(operation?, resource?, name?),
            "principal" => Self::Principal(principal),
            "check" => Self::Check(principal, host, operation?, resource?, name?),
            "teams" => Self::Teams,
            "group" => Self::Group(name?),
            "masks" => Self::Masks,
            _ => return None,
        })
    }

    /// The tagged fields of a response.
    pub fn fields_of(json: &Value) -> UnknownTaggedFields {
        let mut fields = UnknownTaggedFields::default();
        fields.insert(TAG, json.to_string().into());
        fields
    }

    /// The response in these fields.
    pub fn json_within(fields: &UnknownTaggedFields) -> Option<Value> {
        serde_json::from_slice(fields.get(TAG)?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_round_trip() {
        let ann = Some(Principal::user("ann"));
        for request in [
            ReviewRequest::Resource(AclOperation::Read, ResourceType::Topic, "t".to_owned()),
            ReviewRequest::Principal(None),
            ReviewRequest::Check(
                ann,
                Some([10, 0, 0, 7].into()),
                AclOperation::Delete,
                ResourceType::Group,
                "g".to_owned(),
            ),
            ReviewRequest::Teams,
            ReviewRequest::Group("staff".to_owned()),
            ReviewRequest::Masks,
        ] {
            assert_eq!(ReviewRequest::within(&request.to_fields()), Some(request));
        }
    }
}
