//! Creating, renewing and expiring delegation tokens.

use bytes::Bytes;
use ottla_sasl::TokenHmac;
use ottla_security::Principal;
use ottla_wire::api::create_delegation_token::{
    CreatableRenewers, CreateDelegationTokenRequest, CreateDelegationTokenResponse,
};
use ottla_wire::api::describe_delegation_token::{
    DescribeDelegationTokenOwner, DescribeDelegationTokenRequest,
};
use ottla_wire::api::expire_delegation_token::ExpireDelegationTokenRequest;
use ottla_wire::api::renew_delegation_token::RenewDelegationTokenRequest;

use super::*;

/// Tokens are valid for 100 ms unless they are renewed, and at most for 1000 ms.
const CONFIG: &str = "delegation.token.secret.key=secret\ndelegation.token.max.lifetime.ms=1000\n\
                      delegation.token.expiry.time.ms=100\ndelegation.token.expiry.check.interval.ms=50\n";

fn cluster() -> Cluster {
    Cluster::new(CONFIG, &[(METADATA_VERSION, 30)])
}

fn create(cluster: &mut Cluster, request: &CreateDelegationTokenRequest) -> CreateDelegationTokenResponse {
    let alice = Principal::user("alice");
    let outcome = cluster.controller.handle_create_delegation_token(cluster.now, request, &alice);
    cluster.apply(outcome)
}

/// A token of alice that bob can renew.
fn token(cluster: &mut Cluster) -> Bytes {
    let renewer = CreatableRenewers {
        principal_type: "User".into(),
        principal_name: "bob".into(),
        ..CreatableRenewers::default()
    };
    let request = CreateDelegationTokenRequest {
        renewers: vec![renewer],
        max_lifetime_ms: -1,
        ..CreateDelegationTokenRequest::default()
    };
    let response = create(cluster, &request);
    assert_code(response.error_code, ErrorCode::None);
    response.hmac.into_bytes()
}

fn renew(cluster: &mut Cluster, hmac: &Bytes, user: &str, renew_period_ms: i64) -> (ErrorCode, i64) {
    let request = RenewDelegationTokenRequest {
        hmac: hmac.clone().into(),
        renew_period_ms,
        ..RenewDelegationTokenRequest::default()
    };
    let user = Principal::user(user);
    let outcome = cluster.controller.handle_renew_delegation_token(cluster.now, &request, &user);
    let response = cluster.apply(outcome);
    (response.error_code.into(), response.expiry_timestamp_ms)
}

fn expire(cluster: &mut Cluster, hmac: &Bytes, user: &str, expiry_time_period_ms: i64) -> (ErrorCode, i64) {
    let request = ExpireDelegationTokenRequest {
        hmac: hmac.clone().into(),
        expiry_time_period_ms,
        ..ExpireDelegationTokenRequest::default()
    };
    let user = Principal::user(user);
    let outcome = cluster.controller.handle_expire_delegation_token(cluster.now, &request, &user);
    let response = cluster.apply(outcome);
    (response.error_code.into(), response.expiry_timestamp_ms)
}

#[test]
fn token_is_created_for_requester_or_other_owner() {
    let mut cluster = cluster();
    let mut request = CreateDelegationTokenRequest { max_lifetime_ms: 50, ..Default::default() };
    let own = create(&mut cluster, &request);
    assert_eq!(
        (own.principal_name.as_str(), own.token_requester_principal_name.as_str()),
        ("alice", "alice")
    );
    let times = (own.issue_timestamp_ms, own.expiry_timestamp_ms, own.max_timestamp_ms);
    assert_eq!(times, (1000, 1050, 1050));
    assert_eq!(own.hmac[..], TokenHmac::new(&"secret".into(), &own.token_id).as_bytes()[..]);
    request.owner_principal_type = Some("User".into());
    request.owner_principal_name = Some("carol".into());
    let other = create(&mut cluster, &request);
    assert_eq!(
        (other.principal_name.as_str(), other.token_requester_principal_name.as_str()),
        ("carol", "alice")
    );
    let record = &cluster.image().delegation_tokens().tokens[&other.token_id];
    assert_eq!((record.owner.as_str(), record.requester.as_str()), ("User:carol", "User:alice"));
}

#[test]
fn owner_and_renewers_extend_the_expiry() {
    let mut cluster = cluster();
    let hmac = token(&mut cluster);
    cluster.now = Timestamp(1050);
    assert_eq!(renew(&mut cluster, &hmac, "alice", -1), (ErrorCode::None, 1150));
    assert_eq!(renew(&mut cluster, &hmac, "bob", 20), (ErrorCode::None, 1070));
    assert_eq!(renew(&mut cluster, &hmac, "carol", -1).0, ErrorCode::DelegationTokenOwnerMismatch);
    assert_eq!(
        renew(&mut cluster, &Bytes::from_static(b"x"), "bob", -1).0,
        ErrorCode::DelegationTokenNotFound
    );
    cluster.now = Timestamp(1071);
    assert_eq!(renew(&mut cluster, &hmac, "alice", -1).0, ErrorCode::DelegationTokenExpired);
}

#[test]
fn renewal_is_limited_by_max_lifetime() {
    let mut cluster = cluster();
    let hmac = token(&mut cluster);
    while cluster.now < Timestamp(1950) {
        cluster.now = Timestamp(cluster.now.0 + 50);
        let expected = (cluster.now.0 + 100).min(2000);
        assert_eq!(renew(&mut cluster, &hmac, "bob", -1), (ErrorCode::None, expected));
    }
}

#[test]
fn owner_can_expire_token_early() {
    let mut cluster = cluster();
    let hmac = token(&mut cluster);
    assert_eq!(expire(&mut cluster, &hmac, "carol", -1).0, ErrorCode::DelegationTokenOwnerMismatch);
    assert_eq!(expire(&mut cluster, &hmac, "alice", 10), (ErrorCode::None, 1010));
    cluster.now = Timestamp(1011);
    assert_eq!(expire(&mut cluster, &hmac, "alice", 10).0, ErrorCode::DelegationTokenExpired);
    assert_eq!(expire(&mut cluster, &hmac, "alice", -1), (ErrorCode::None, 1011));
    assert_eq!(expire(&mut cluster, &hmac, "alice", -1).0, ErrorCode::DelegationTokenNotFound);
}

#[test]
fn expired_tokens_are_removed() {
    let mut cluster = cluster();
    token(&mut cluster);
    cluster.now = Timestamp(1200);
    while cluster.controller.poll_timeout().is_some_and(|due| due <= cluster.now) {
        let outcome = cluster.controller.handle_timeout(cluster.now);
        cluster.apply(outcome);
    }
    assert!(cluster.image().delegation_tokens().tokens.is_empty());
}

#[test]
fn tokens_require_a_secret_key() {
    let mut cluster = Cluster::with_brokers(1);
    let request = CreateDelegationTokenRequest::default();
    assert_code(create(&mut cluster, &request).error_code, ErrorCode::DelegationTokenAuthDisabled);
    let hmac = Bytes::new();
    assert_eq!(renew(&mut cluster, &hmac, "alice", -1).0, ErrorCode::DelegationTokenAuthDisabled);
    assert_eq!(expire(&mut cluster, &hmac, "alice", -1).0, ErrorCode::DelegationTokenAuthDisabled);
}

#[test]
fn renewers_must_be_users() {
    let renewer = CreatableRenewers { principal_type: "Group".into(), ..CreatableRenewers::default() };
    let request = CreateDelegationTokenRequest { renewers: vec![renewer], ..Default::default() };
    assert_code(create(&mut cluster(), &request).error_code, ErrorCode::InvalidPrincipalType);
}

#[test]
fn tokens_are_visible_to_owners_renewers_and_authorized_users() {
    let mut cluster = cluster();
    let hmac = token(&mut cluster);
    let described = |user: &str, owners: &[&str], may_see: bool| {
        let owner = |name: &&str| DescribeDelegationTokenOwner {
            principal_type: "User".into(),
            principal_name: (*name).into(),
            ..DescribeDelegationTokenOwner::default()
        };
        let owners = (!owners.is_empty()).then(|| owners.iter().map(owner).collect());
        let request = DescribeDelegationTokenRequest { owners, ..Default::default() };
        let tokens = cluster.image().delegation_tokens();
        tokens.describe(&request, &"secret".into(), &Principal::user(user), |_, _| may_see).tokens
    };
    assert_eq!(described("alice", &[], false)[0].hmac, hmac.into());
    assert_eq!(described("bob", &["alice"], false).len(), 1);
    assert!(described("carol", &[], false).is_empty());
    assert_eq!(described("carol", &[], true).len(), 1);
    assert!(described("carol", &["dave"], true).is_empty());
}
