//! Access reviews and teams, as a broker's authorizer reports them.

use std::net::IpAddr;
use std::sync::Arc;

use ottla_registry::api::Request;
use ottla_security::{AccessRules, AclOperation, Authorizer, Principal, Reason, ResourceType, ReviewRequest};
use ottla_service::{ReviewError, review};
use ottla_wire::ErrorCode;
use serde_json::{Value, json};

use super::permissions::{Policy, named, policy};
use super::{Answer, Context, reply};
use crate::server::error::ApiError;

type Action = (AclOperation, ResourceType, String);

impl From<ReviewError> for ApiError {
    fn from(error: ReviewError) -> Self {
        match error {
            ReviewError::Client(error) => error.into(),
            ReviewError::Unsupported => Self::not_found(error.to_string()),
            ReviewError::Denied(cause) => Self::new(403, cause),
        }
    }
}

fn action(request: &Request) -> Result<Action, ApiError> {
    let parameter = |name| request.parameter(name).unwrap_or_default();
    Ok((
        named(AclOperation::ALL_VALUES, AclOperation::name, parameter("operation"))?,
        named(&ResourceType::ALL, ResourceType::name, parameter("resource"))?,
        parameter("name").to_owned(),
    ))
}

fn principal(request: &Request) -> Option<Principal> {
    request.parameter("principal").map(|text| text.parse().unwrap_or_else(|_| Principal::user(text)))
}

/// Who may do something: `?operation=READ&resource=TOPIC&name=orders`.
pub(super) async fn of_resource(context: &Context, request: &Request) -> Answer {
    let (operation, resource, name) = action(request)?;
    Ok(reply(&review(&context.access.admin, &ReviewRequest::Resource(operation, resource, name)).await?))
}

/// What the user may do, or the one in `?principal=User:ann`.
pub(super) async fn of_principal(context: &Context, request: &Request) -> Answer {
    Ok(reply(&review(&context.access.admin, &ReviewRequest::Principal(principal(request))).await?))
}

pub(super) async fn teams(context: &Context) -> Answer {
    Ok(reply(&review(&context.access.admin, &ReviewRequest::Teams).await?))
}

/// Whether a user may do something, and why: `?principal=User:ann&operation=READ&resource=TOPIC&name=orders`, and optionally `host`.
pub(super) async fn explain(context: &Context, request: &Request) -> Answer {
    let action = action(request)?;
    let host = request.parameter("host").and_then(|host| host.parse().ok());
    let check = ReviewRequest::Check(principal(request), host, action.0, action.1, action.2.clone());

    let explained = match review(&context.access.admin, &check).await {
        Ok(explained) => Some(explained).filter(|explained| explained["hasAcls"] == true),
        Err(ReviewError::Client(error)) if error.code() != ErrorCode::UnsupportedVersion => {
            return Err(error.into());
        }
        Err(denial @ ReviewError::Denied(_)) => return Err(denial.into()),
        Err(_) => policy(context).await?.map(|policy| {
            by_acls(policy, &principal(request).unwrap_or_else(Principal::anonymous), host, &action)
        }),
    };
    Ok(reply(&explained.unwrap_or_else(
        || json!({"isAllowed": true, "reason": "The cluster has no authorizer: all users have all permissions."}),
    )))
}

/// The explanation for brokers that give none, such as those of Apache Kafka.
fn by_acls(
    Policy { acls, defaults }: Policy,
    principal: &Principal,
    host: Option<IpAddr>,
    (operation, resource, name): &Action,
) -> Value {
    let configured = defaults.and_then(|defaults| {
        Authorizer::new(&defaults.super_users.join(";"), defaults.allows_without_acls).ok()
    });
    let authorizer = configured.clone().unwrap_or_default().with_rules(Arc::new(AccessRules::new(acls)));

    match authorizer.explain(principal, host.unwrap_or(Authorizer::OTHER_HOST), *operation, *resource, name) {
        decision if decision.reason == Reason::NoAcls && configured.is_none() => {
            json!({"isAllowed": null, "reason": "The resource has no ACLs, so the result depends on the broker setting allow.everyone.if.no.acl.found.", "acl": null})
        }
        decision => decision.to_json(),
    }
}

#[cfg(test)]
mod tests {
    use ottla_security::Team;

    use super::*;

    #[test]
    fn standalone_console_does_not_guess_the_default() {
        let is_allowed = |principal: &str, topic: &str| {
            let policy = Policy { acls: Team::prefix_rules("pay", "pay.").into(), defaults: None };
            by_acls(
                policy,
                &principal.parse().unwrap(),
                None,
                &(AclOperation::Read, ResourceType::Topic, topic.to_owned()),
            )["isAllowed"]
                .as_bool()
        };

        assert_eq!(
            [
                is_allowed("Group:pay", "pay.in"),
                is_allowed("User:bob", "pay.in"),
                is_allowed("User:bob", "other")
            ],
            [Some(true), Some(false), None]
        );
    }
}
