//! Users, ACLs and quotas.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::ClientError;
use ottla_client::admin::{QuotaEntity, ScramCredentialChange};
use ottla_registry::api::Request;
use ottla_sasl::{ScramMechanism, Secret};
use ottla_security::{AccessFilter, AccessRule, AclOperation, PatternType, Permission, ResourceType};
use ottla_wire::{ErrorCode, KafkaString};
use serde_json::{Map, Value, json};

use super::{Answer, Context, reply, text};
use crate::server::AclDefaults;
use crate::server::error::ApiError;
use crate::server::sessions::random_bytes;

/// Rounds of hashing for a new password, as Apache Kafka's tools use.
const ITERATIONS: i32 = 8192;

/// The quotas that the page sets.
const QUOTAS: [&str; 4] =
    ["producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"];

/// All users, ACLs and quotas that the signed-in user may see. `hasAcls` is false for a cluster without an authorizer.
pub(super) async fn list(context: &Context) -> Answer {
    let admin = &context.access.admin;
    let mut failures = Vec::new();
    let mut note = |what: &str, error: &ClientError| failures.push(format!("{what}: {error}"));
    let of_all = BTreeMap::new();
    let (policy, users, quotas) = tokio::join!(
        policy(context),
        admin.describe_user_scram_credentials(&[]),
        admin.describe_client_quotas(&of_all, false),
    );
    let (has_acls, policy) = match policy {
        Ok(policy) => (policy.is_some(), policy.unwrap_or_default()),
        Err(error) => {
            note("ACLs", &error);
            (true, Policy::default())
        }
    };
    let users: Vec<Value> = match users {
        Ok(users) => users.into_iter().filter_map(|(name, known)| Some(user(&name, &known.ok()?))).collect(),
        Err(error) => {
            note("Users", &error);
            Vec::new()
        }
    };
    let quotas: Vec<Value> = match quotas {
        Ok(quotas) => quotas.iter().map(|(entity, values)| quota(entity, values)).collect(),
        Err(error) => {
            note("Quotas", &error);
            Vec::new()
        }
    };
    Ok(reply(&json!({
        "hasAcls": has_acls,
        "acls": policy.acls.iter().map(AccessRule::to_json).collect::<Vec<_>>(),
        "superUsers": policy.defaults.as_ref().map(|defaults| &defaults.super_users),
        "allowsWithoutAcls": policy.defaults.as_ref().map(|defaults| defaults.allows_without_acls),
        "users": users,
        "quotas": quotas,
        "failures": failures,
    })))
}

/// The rules of a cluster.
#[derive(Default)]
pub(super) struct Policy {
    pub(super) acls: Vec<AccessRule>,
    /// None if the console runs without a node, and so does not know them.
    pub(super) defaults: Option<AclDefaults>,
}

/// The rules of the cluster; none if it has no authorizer.
pub(super) async fn policy(context: &Context) -> Result<Option<Policy>, ClientError> {
    let admin = &context.access.admin;
    let acls = match admin.describe_acls(&AccessFilter::default()).await {
        Ok(acls) => acls.into_iter().collect(),
        Err(error) if error.code() == ErrorCode::SecurityDisabled => return Ok(None),
        Err(error) => return Err(error),
    };
    let defaults = context.services.node.as_ref().map(|node| node.acl_defaults());
    Ok(Some(Policy { acls, defaults }))
}

fn user(name: &str, known: &[(ScramMechanism, i32)]) -> Value {
    let mechanisms: Vec<&str> = known.iter().map(|(mechanism, _)| mechanism.as_str()).collect();
    json!({"name": name, "mechanisms": mechanisms})
}

fn quota(entity: &QuotaEntity, values: &BTreeMap<KafkaString, f64>) -> Value {
    // A default has a part without a name.
    let entity: Map<String, Value> = entity
        .iter()
        .map(|(part, name)| (part.to_string(), name.as_deref().map_or(Value::Null, Value::from)))
        .collect();
    let values: Map<String, Value> =
        values.iter().map(|(name, value)| (name.to_string(), json!(value))).collect();
    json!({"entity": entity, "values": values})
}

/// The value with this name, in any case.
pub(super) fn named<T: Copy>(values: &[T], name: fn(T) -> &'static str, wanted: &str) -> Result<T, ApiError> {
    let found = values.iter().copied().find(|value| name(*value).eq_ignore_ascii_case(wanted));
    found.ok_or_else(|| {
        let names: Vec<&str> = values.iter().map(|value| name(*value)).collect();
        ApiError::bad_request(format!("'{wanted}' is not one of {}", names.join(", ")))
    })
}

/// ACLs in the form of [`AccessRule::to_json`], with one `operation` or several `operations`.
fn acls_from(body: &Map<String, Value>) -> Result<BTreeSet<AccessRule>, ApiError> {
    let operations: Vec<&str> = match body.get("operations").and_then(Value::as_array) {
        Some(operations) => operations.iter().filter_map(Value::as_str).collect(),
        None => vec![text(body, "operation")?],
    };
    let or = |key: &str, default: &'static str| {
        body.get(key).and_then(Value::as_str).unwrap_or(default).to_owned()
    };
    let resource_type = named(&ResourceType::ALL, ResourceType::name, text(body, "resource")?)?;
    let pattern_type =
        if or("pattern", "LITERAL") == "PREFIXED" { PatternType::Prefixed } else { PatternType::Literal };
    let permission =
        named(&[Permission::Allow, Permission::Deny], Permission::name, &or("permission", "ALLOW"))?;
    let principal = text(body, "principal")?;
    if !matches!(principal.split_once(':'), Some(("User" | "Group", name)) if !name.is_empty()) {
        return Err(ApiError::bad_request(format!(
            "'{principal}' is not a valid principal; use the form User:ann"
        )));
    }
    let rule = |operation: &str| {
        Ok(AccessRule {
            resource_type,
            pattern_type,
            resource_name: text(body, "name")?.into(),
            principal: principal.into(),
            host: or("host", AccessRule::WILDCARD).into(),
            operation: named(AclOperation::ALL_VALUES, AclOperation::name, operation)?,
            permission,
        })
    };
    operations.into_iter().map(rule).collect()
}

/// Creates ACLs.
pub(super) async fn create_acls(context: &Context, request: &Request) -> Answer {
    let acls = acls_from(&request.object()?)?;
    for created in context.access.admin.create_acls(&acls).await.into_values() {
        created?;
    }
    Ok(reply(&json!({})))
}

/// Deletes ACLs.
pub(super) async fn delete_acls(context: &Context, request: &Request) -> Answer {
    let filters: Vec<AccessFilter> =
        acls_from(&request.object()?)?.into_iter().map(AccessFilter::from).collect();
    for deleted in context.access.admin.delete_acls(&filters).await? {
        deleted?;
    }
    Ok(reply(&json!({})))
}

/// Creates a user, or changes the password: `{"name": "ann", "password": "…"}`. All SCRAM mechanisms get it.
pub(super) async fn set_user(context: &Context, request: &Request) -> Answer {
    let body = request.object()?;
    let (name, password) = (text(&body, "name")?, text(&body, "password")?);
    if name.is_empty() || password.is_empty() {
        return Err(ApiError::bad_request("a user needs a name and a password"));
    }
    for mechanism in [ScramMechanism::Sha256, ScramMechanism::Sha512] {
        let change = ScramCredentialChange::Set {
            mechanism,
            password: Secret::from(password.to_owned()),
            salt: random_bytes().to_vec(),
            iterations: ITERATIONS,
        };
        alter_user(context, name, change).await?;
    }
    Ok(reply(&json!({})))
}

/// Deletes the passwords of a user. ACLs and quotas stay.
pub(super) async fn delete_user(context: &Context, name: &str) -> Answer {
    let known = context.access.admin.describe_user_scram_credentials(&[name.into()]).await?;
    for (mechanism, _) in known.into_values().collect::<Result<Vec<_>, _>>()?.concat() {
        alter_user(context, name, ScramCredentialChange::Delete(mechanism)).await?;
    }
    Ok(reply(&json!({})))
}

async fn alter_user(context: &Context, name: &str, change: ScramCredentialChange) -> Result<(), ApiError> {
    let altered = context.access.admin.alter_user_scram_credentials(&[(name.into(), change)]).await;
    altered.into_values().collect::<Result<(), ClientError>>().map_err(ApiError::from)
}

/// Sets quotas: `{"entity": {"user": "ann", "client-id": null}, "values": {"producer_byte_rate": 1000, …}}`. Null is the default for a name,
/// and removes a value.
pub(super) async fn set_quotas(context: &Context, request: &Request) -> Answer {
    let body = request.object()?;
    let object = |key: &str| {
        let wrong = || ApiError::bad_request(format!("'{key}' must be an object"));
        body.get(key).and_then(Value::as_object).ok_or_else(wrong)
    };
    let entity: QuotaEntity = object("entity")?
        .iter()
        .map(|(part, name)| (part.as_str().into(), name.as_str().map(KafkaString::from)))
        .collect();
    let value = |(name, value): (&String, &Value)| {
        if !QUOTAS.contains(&name.as_str()) {
            return Err(ApiError::bad_request(format!("'{name}' is not one of {}", QUOTAS.join(", "))));
        }
        Ok((KafkaString::from(name.as_str()), value.as_f64()))
    };
    let values = object("values")?.iter().map(value).collect::<Result<_, _>>()?;
    let altered = context.access.admin.alter_client_quotas(&BTreeMap::from([(entity, values)]), false).await;
    altered.into_values().collect::<Result<(), ClientError>>()?;
    Ok(reply(&json!({})))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acls(text: &str) -> Result<Vec<Value>, String> {
        let body: Map<String, Value> = serde_json::from_str(text).unwrap();
        let acls = acls_from(&body).map_err(|error| error.message)?;
        Ok(acls.iter().map(AccessRule::to_json).collect())
    }

    #[test]
    fn acls_of_a_body() {
        let acl = json!({"principal": "User:ann", "host": "*", "operation": "READ", "permission": "ALLOW",
                         "resource": "TOPIC", "name": "a b", "pattern": "PREFIXED"});
        assert_eq!(acls(&acl.to_string()), Ok(vec![acl]));
        let short =
            r#"{"principal": "User:ann", "operations": ["read", "write"], "resource": "topic", "name": "t"}"#;
        let operations: Vec<Value> =
            acls(short).unwrap().iter().map(|acl| acl["operation"].clone()).collect();
        assert_eq!(operations, ["READ", "WRITE"]);
    }

    #[test]
    fn wrong_acls_say_what_would_be_right() {
        for (text, expected) in [
            (
                r#"{"principal": "ann", "operation": "read", "resource": "topic", "name": "t"}"#,
                "'ann' is not a valid principal; use the form User:ann",
            ),
            (
                r#"{"principal": "User:ann", "operation": "read", "resource": "table", "name": "t"}"#,
                "'table' is not one of TOPIC, GROUP, CLUSTER, TRANSACTIONAL_ID, DELEGATION_TOKEN, USER",
            ),
            (
                r#"{"principal": "User:ann", "operation": "read", "resource": "topic"}"#,
                "'name' must be a string",
            ),
        ] {
            assert_eq!(acls(text), Err(expected.to_owned()));
        }
    }
}
