//! DescribeDelegationToken, versions 1 to 3: lists the tokens that the client may use, renew or see (KIP-48, KIP-373).

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_sasl::{Secret, TokenHmac};
use ottla_security::AclOperation::{Describe, DescribeTokens};
use ottla_security::{Principal, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::api::describe_delegation_token::{
    DescribeDelegationTokenRequest, DescribeDelegationTokenResponse, DescribedDelegationToken,
    DescribedDelegationTokenRenewer,
};
use ottla_wire::metadata::delegation_token::DelegationTokenRecord;

use super::delegation_tokens;

pub(super) async fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: DescribeDelegationTokenRequest,
) -> DescribeDelegationTokenResponse {
    let refused = |error: ErrorCode| DescribeDelegationTokenResponse {
        error_code: error.number(),
        ..DescribeDelegationTokenResponse::default()
    };
    if let Some(error) = delegation_tokens::refusal(context) {
        return refused(error);
    }
    let secret = &broker.config.keys.delegation_token.delegation_token_secret_key;
    let Some(secret) = secret.as_ref() else {
        return refused(ErrorCode::DelegationTokenAuthDisabled);
    };
    let owners = request.owners.map(|owners| {
        let owner = |owner: &ottla_wire::api::describe_delegation_token::DescribeDelegationTokenOwner| {
            Principal::new(&owner.principal_type, &owner.principal_name)
        };
        owners.iter().map(owner).collect::<Vec<_>>()
    });
    let (requester, access) = (context.connection.principal(), context.access(broker));
    let may_see = |token: &DelegationTokenRecord| {
        let is = |principal: &str| principal == requester.as_str();
        let is_own =
            is(&token.owner) || is(&token.requester) || token.renewers.iter().any(|renewer| is(renewer));
        is_own
            || access.as_ref().is_none_or(|access| {
                access.hides_nothing(Describe, ResourceType::DelegationToken, &token.token_id)
                    || access.hides_nothing(DescribeTokens, ResourceType::User, &token.owner)
            })
    };
    let is_requested = |token: &DelegationTokenRecord| {
        owners.as_ref().is_none_or(|owners| owners.iter().any(|owner| owner.as_str() == &*token.owner))
    };
    let image = broker.metadata.image();
    let tokens = image.delegation_tokens().tokens.values();
    let tokens =
        tokens.filter(|token| is_requested(token) && may_see(token)).map(|token| described(token, secret));
    DescribeDelegationTokenResponse { tokens: tokens.collect(), ..DescribeDelegationTokenResponse::default() }
}

fn described(token: &DelegationTokenRecord, secret: &Secret) -> DescribedDelegationToken {
    let parts = |principal: &str| {
        let (kind, name) = principal.split_once(':').unwrap_or(("", principal));
        (kind.into(), name.into())
    };
    let (principal_type, principal_name) = parts(&token.owner);
    let (token_requester_principal_type, token_requester_principal_name) = parts(&token.requester);
    let renewers = token.renewers.iter().map(|renewer| {
        let (principal_type, principal_name) = parts(renewer);
        DescribedDelegationTokenRenewer { principal_type, principal_name, ..Default::default() }
    });
    DescribedDelegationToken {
        principal_type,
        principal_name,
        token_requester_principal_type,
        token_requester_principal_name,
        issue_timestamp: token.issue_timestamp,
        expiry_timestamp: token.expiration_timestamp,
        max_timestamp: token.max_timestamp,
        token_id: token.token_id.clone(),
        hmac: TokenHmac::new(secret, &token.token_id).as_bytes().to_vec().into(),
        renewers: renewers.collect(),
        ..DescribedDelegationToken::default()
    }
}
