//! ACLs, SCRAM credentials, quotas and delegation tokens.

use std::collections::BTreeSet;

use ottla_sasl::{ScramCredential, ScramMechanism};
use ottla_security::{
    AccessFilter, AccessRule, AclOperation, PatternType, Permission, Principal, ResourceType,
};
use ottla_wire::api::alter_client_quotas::{
    AlterClientQuotasResponse, ResponseEntityData, ResponseEntryData,
};
use ottla_wire::api::alter_user_scram_credentials::{
    AlterUserScramCredentialsResponse, AlterUserScramCredentialsResult,
};
use ottla_wire::api::create_acls::{AclCreationResult, CreateAclsResponse};
use ottla_wire::api::delete_acls::{DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsResponse};
use ottla_wire::api::describe_acls::{AclDescription, DescribeAclsResource, DescribeAclsResponse};
use ottla_wire::api::describe_delegation_token::DescribeDelegationTokenResponse;
use ottla_wire::api::renew_delegation_token::RenewDelegationTokenResponse;

use super::*;

/// Allows alice to read a topic.
fn rule(topic: &str) -> AccessRule {
    AccessRule {
        resource_type: ResourceType::Topic,
        pattern_type: PatternType::Literal,
        resource_name: topic.into(),
        principal: "User:alice".into(),
        host: "*".into(),
        operation: AclOperation::Read,
        permission: Permission::Allow,
    }
}

#[tokio::test(start_paused = true)]
async fn acls_are_described() {
    let nodes = cluster(|_| {
        let acl = |operation| AclDescription {
            principal: "User:alice".into(),
            host: "*".into(),
            operation,
            permission_type: 3,
            ..AclDescription::default()
        };
        let resource = DescribeAclsResource {
            resource_type: 2,
            resource_name: "a".into(),
            pattern_type: 3,
            // The second ACL is of a later release.
            acls: vec![acl(3), acl(99)],
            ..DescribeAclsResource::default()
        };
        DescribeAclsResponse { resources: vec![resource], ..DescribeAclsResponse::default() }.into()
    });
    let rules = admin(&nodes).describe_acls(&AccessFilter::default()).await.unwrap();
    assert_eq!(rules, BTreeSet::from([rule("a")]));
}

#[tokio::test(start_paused = true)]
async fn acls_are_created_independently() {
    let nodes = cluster(|asked| {
        let RequestBody::CreateAcls(request) = &asked.body else { panic!("{asked:?}") };
        let result = |name: &str| AclCreationResult {
            error_code: if name == "b" { ErrorCode::InvalidRequest.number() } else { 0 },
            ..AclCreationResult::default()
        };
        let results = request.creations.iter().map(|creation| result(&creation.resource_name)).collect();
        CreateAclsResponse { results, ..CreateAclsResponse::default() }.into()
    });
    let results = admin(&nodes).create_acls(&BTreeSet::from([rule("a"), rule("b")])).await;
    assert!(results[&rule("a")].is_ok());
    assert_eq!(results[&rule("b")].as_ref().unwrap_err().code(), ErrorCode::InvalidRequest);
}

#[tokio::test(start_paused = true)]
async fn deleted_acls_are_returned_by_filter() {
    let nodes = cluster(|_| {
        let matching = DeleteAclsMatchingAcl {
            resource_type: 2,
            resource_name: "a".into(),
            pattern_type: 3,
            principal: "User:alice".into(),
            host: "*".into(),
            operation: 3,
            permission_type: 3,
            ..DeleteAclsMatchingAcl::default()
        };
        let found = DeleteAclsFilterResult { matching_acls: vec![matching], ..Default::default() };
        let refused = DeleteAclsFilterResult { error_code: 42, ..Default::default() };
        DeleteAclsResponse { filter_results: vec![found, refused], ..DeleteAclsResponse::default() }.into()
    });
    let admin = admin(&nodes);
    let results = admin.delete_acls(&[AccessFilter::default(), AccessFilter::default()]).await.unwrap();
    assert_eq!(results[0].as_ref().unwrap(), &BTreeSet::from([rule("a")]));
    assert_eq!(results[1].as_ref().unwrap_err().code(), ErrorCode::InvalidRequest);
    // A result is missing.
    assert!(admin.delete_acls(&[AccessFilter::default()]).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn scram_password_is_hashed() {
    let nodes = cluster(|_| {
        let result = AlterUserScramCredentialsResult { user: "alice".into(), ..Default::default() };
        AlterUserScramCredentialsResponse { results: vec![result], ..Default::default() }.into()
    });
    let change = ScramCredentialChange::Set {
        mechanism: ScramMechanism::Sha256,
        password: "pencil".into(),
        salt: b"salt".to_vec(),
        iterations: 4096,
    };
    let results = admin(&nodes).alter_user_scram_credentials(&[("alice".into(), change)]).await;
    assert!(results["alice"].is_ok());
    let log = nodes.log();
    let RequestBody::AlterUserScramCredentials(request) = &log.last().unwrap().body else { panic!() };
    let sent = &request.upsertions[0];
    assert_eq!(
        ScramCredential::from_salted_password(
            ScramMechanism::Sha256,
            &sent.salted_password,
            b"salt".to_vec(),
            4096
        ),
        ScramCredential::from_password(ScramMechanism::Sha256, "pencil", b"salt".to_vec(), 4096),
    );
}

#[tokio::test(start_paused = true)]
async fn quotas_are_set_and_removed() {
    let nodes = cluster(|_| {
        let part = ResponseEntityData {
            entity_type: "user".into(),
            entity_name: None,
            ..ResponseEntityData::default()
        };
        let entry = ResponseEntryData { entity: vec![part], ..ResponseEntryData::default() };
        AlterClientQuotasResponse { entries: vec![entry], ..AlterClientQuotasResponse::default() }.into()
    });
    let entity = QuotaEntity::from([("user".into(), None)]);
    let quotas = BTreeMap::from([("a".into(), Some(1.5)), ("b".into(), None)]);
    let changes = BTreeMap::from([(entity.clone(), quotas)]);
    let results = admin(&nodes).alter_client_quotas(&changes, false).await;
    assert!(results[&entity].is_ok());
    let log = nodes.log();
    let RequestBody::AlterClientQuotas(request) = &log.last().unwrap().body else { panic!() };
    let operations: Vec<_> =
        request.entries[0].ops.iter().map(|operation| (operation.value, operation.remove)).collect();
    assert_eq!(operations, [(1.5, false), (0.0, true)]);
}

#[tokio::test(start_paused = true)]
async fn tokens_are_renewed_with_their_secret() {
    let nodes = cluster(|asked| match &asked.body {
        RequestBody::RenewDelegationToken(request) => {
            assert_eq!((&request.hmac[..], request.renew_period_ms), (&b"x"[..], -1));
            RenewDelegationTokenResponse { expiry_timestamp_ms: 7, ..Default::default() }.into()
        }
        RequestBody::DescribeDelegationToken(request) => {
            assert_eq!(request.owners.as_ref().unwrap()[0].principal_name, "alice");
            DescribeDelegationTokenResponse { error_code: 61, ..Default::default() }.into()
        }
        _ => panic!("{asked:?}"),
    });
    let admin = admin(&nodes);
    let expires = admin.renew_delegation_token(bytes::Bytes::from_static(b"x"), None).await.unwrap();
    assert_eq!(expires, Timestamp(7));
    let refused = admin.describe_delegation_tokens(&[Principal::user("alice")]).await.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::DelegationTokenAuthDisabled);
}
