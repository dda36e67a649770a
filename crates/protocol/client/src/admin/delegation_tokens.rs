//! Delegation tokens (KIP-48).

use std::fmt;

use bytes::Bytes;
use ottla_record::Timestamp;
use ottla_security::Principal;
use ottla_wire::api::create_delegation_token::{CreatableRenewers, CreateDelegationTokenRequest};
use ottla_wire::api::describe_delegation_token::{
    DescribeDelegationTokenOwner, DescribeDelegationTokenRequest, DescribedDelegationToken,
    DescribedDelegationTokenRenewer,
};
use ottla_wire::api::expire_delegation_token::ExpireDelegationTokenRequest;
use ottla_wire::api::renew_delegation_token::RenewDelegationTokenRequest;
use ottla_wire::{ErrorCode, KafkaString, Versions};

use super::{Admin, outcome};
use crate::client::{CallOptions, Target};
use crate::error::ClientError;

/// A token with which other clients can authenticate as its owner.
#[derive(Clone, PartialEq, Eq)]
pub struct DelegationToken {
    /// The token id, which is the username for SCRAM.
    pub id: KafkaString,
    /// The secret; base64-encoded it is the password.
    pub hmac: Bytes,
    /// The user that the token stands for.
    pub owner: Principal,
    /// The user that requested it; older nodes do not return it.
    pub requester: Principal,
    /// Users that may renew it, besides the owner.
    pub renewers: Vec<Principal>,
    /// When it was created.
    pub issued: Timestamp,
    /// When it expires if it is not renewed.
    pub expires: Timestamp,
    /// The latest time to which it can be renewed.
    pub expires_at_latest: Timestamp,
}

/// Omits the secret.
impl fmt::Debug for DelegationToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DelegationToken")
            .field("id", &self.id)
            .field("owner", &self.owner)
            .field("expires", &self.expires)
            .finish_non_exhaustive()
    }
}

/// The properties of a new delegation token.
#[derive(Debug, Clone, Default)]
pub struct NewDelegationToken {
    /// The owner; `None` for the client's own user (KIP-373).
    pub owner: Option<Principal>,
    /// Users that may renew it, besides the owner.
    pub renewers: Vec<Principal>,
    /// The longest lifetime in milliseconds; `None` for the node's limit.
    pub lifetime_max_ms: Option<i64>,
}

impl Admin {
    /// Creates a delegation token.
    ///
    /// # Errors
    ///
    /// The node refuses: delegation tokens are disabled, the client has authenticated with one itself, or it may not create
    /// tokens for other users.
    pub async fn create_delegation_token(
        &self,
        token: &NewDelegationToken,
    ) -> Result<DelegationToken, ClientError> {
        let renewer = |principal: &Principal| CreatableRenewers {
            principal_type: principal.principal_type().into(),
            principal_name: principal.name().into(),
            ..CreatableRenewers::default()
        };
        let request = CreateDelegationTokenRequest {
            owner_principal_type: token.owner.as_ref().map(|owner| owner.principal_type().into()),
            owner_principal_name: token.owner.as_ref().map(|owner| owner.name().into()),
            renewers: token.renewers.iter().map(renewer).collect(),
            max_lifetime_ms: token.lifetime_max_ms.unwrap_or(-1),
            ..CreateDelegationTokenRequest::default()
        };
        let versions = if token.owner.is_some() { Versions::new(3, i16::MAX) } else { Versions::ALL };
        let call = CallOptions { versions, ..self.options() };
        let response = self
            .client
            .call(&Target::Any, call, |_| request.clone(), |response| ErrorCode::from(response.error_code))
            .await?;
        outcome(response.error_code, None)?;
        Ok(DelegationToken {
            id: response.token_id,
            hmac: response.hmac.into_bytes(),
            owner: Principal::new(&response.principal_type, &response.principal_name),
            requester: Principal::new(
                &response.token_requester_principal_type,
                &response.token_requester_principal_name,
            ),
            renewers: token.renewers.clone(),
            issued: Timestamp(response.issue_timestamp_ms),
            expires: Timestamp(response.expiry_timestamp_ms),
            expires_at_latest: Timestamp(response.max_timestamp_ms),
        })
    }

    /// Renews the token with this secret, by the node's default period if none is given. Returns the new expiry time.
    ///
    /// # Errors
    ///
    /// The token has expired or does not exist, or the client may not renew it.
    pub async fn renew_delegation_token(
        &self,
        hmac: Bytes,
        period_ms: Option<i64>,
    ) -> Result<Timestamp, ClientError> {
        let request = RenewDelegationTokenRequest {
            hmac: hmac.into(),
            renew_period_ms: period_ms.unwrap_or(-1),
            ..RenewDelegationTokenRequest::default()
        };
        let response =
            self.call(&Target::Any, request, |response| ErrorCode::from(response.error_code)).await?;
        outcome(response.error_code, None)?;
        Ok(Timestamp(response.expiry_timestamp_ms))
    }

    /// Makes the token with this secret expire after a time in milliseconds, or at once if none is given. Returns the new expiry
    /// time.
    ///
    /// # Errors
    ///
    /// The token has expired or does not exist, or the client may not change it.
    pub async fn expire_delegation_token(
        &self,
        hmac: Bytes,
        period_ms: Option<i64>,
    ) -> Result<Timestamp, ClientError> {
        let request = ExpireDelegationTokenRequest {
            hmac: hmac.into(),
            expiry_time_period_ms: period_ms.unwrap_or(-1),
            ..ExpireDelegationTokenRequest::default()
        };
        let response =
            self.call(&Target::Any, request, |response| ErrorCode::from(response.error_code)).await?;
        outcome(response.error_code, None)?;
        Ok(Timestamp(response.expiry_timestamp_ms))
    }

    /// The delegation tokens of these owners, or of all owners if none are named, as far as the client may see them.
    ///
    /// # Errors
    ///
    /// The request failed.
    pub async fn describe_delegation_tokens(
        &self,
        owners: &[Principal],
    ) -> Result<Vec<DelegationToken>, ClientError> {
        let owner = |principal: &Principal| DescribeDelegationTokenOwner {
            principal_type: principal.principal_type().into(),
            principal_name: principal.name().into(),
            ..DescribeDelegationTokenOwner::default()
        };
        let request = DescribeDelegationTokenRequest {
            owners: (!owners.is_empty()).then(|| owners.iter().map(owner).collect()),
            ..DescribeDelegationTokenRequest::default()
        };
        let response =
            self.call(&Target::Any, request, |response| ErrorCode::from(response.error_code)).await?;
        outcome(response.error_code, None)?;
        Ok(response.tokens.into_iter().map(described).collect())
    }
}

fn described(token: DescribedDelegationToken) -> DelegationToken {
    let renewer = |renewer: &DescribedDelegationTokenRenewer| {
        Principal::new(&renewer.principal_type, &renewer.principal_name)
    };
    DelegationToken {
        owner: Principal::new(&token.principal_type, &token.principal_name),
        requester: Principal::new(
            &token.token_requester_principal_type,
            &token.token_requester_principal_name,
        ),
        renewers: token.renewers.iter().map(renewer).collect(),
        issued: Timestamp(token.issue_timestamp),
        expires: Timestamp(token.expiry_timestamp),
        expires_at_latest: Timestamp(token.max_timestamp),
        id: token.token_id,
        hmac: token.hmac.into_bytes(),
    }
}
