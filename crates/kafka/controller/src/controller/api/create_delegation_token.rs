//! CreateDelegationToken, API key 38: creates a token, with which clients log in as its owner (KIP-48, KIP-373).

use ottla_record::Timestamp;
use ottla_security::Principal;
use ottla_wire::api::create_delegation_token::{CreateDelegationTokenRequest, CreateDelegationTokenResponse};
use ottla_wire::metadata::delegation_token::DelegationTokenRecord;
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use crate::controller::Controller;
use crate::controller::delegation_tokens::after;
use crate::outcome::{Outcome, VersionedRecord};

impl Controller {
    /// Creates a token for the requesting user or for another one.
    pub fn handle_create_delegation_token(
        &mut self,
        now: Timestamp,
        request: &CreateDelegationTokenRequest,
        requester: &Principal,
    ) -> Outcome<CreateDelegationTokenResponse> {
        let owner = match request.owner_principal_name.as_deref() {
            None | Some("") => requester.clone(),
            Some(name) => Principal::new(request.owner_principal_type.as_deref().unwrap_or_default(), name),
        };
        let response = CreateDelegationTokenResponse {
            principal_type: owner.principal_type().into(),
            principal_name: owner.name().into(),
            token_requester_principal_type: requester.principal_type().into(),
            token_requester_principal_name: requester.name().into(),
            ..CreateDelegationTokenResponse::default()
        };
        let refused = |error: ErrorCode| {
            Outcome::unchanged(CreateDelegationTokenResponse {
                error_code: error.number(),
                ..response.clone()
            })
        };
        let hmac_of = match self.check_delegation_tokens() {
            Ok(secret_key) => move |id: &str| ottla_sasl::TokenHmac::new(&secret_key, id),
            Err(error) => return refused(error),
        };
        if request.renewers.iter().any(|renewer| renewer.principal_type != Principal::USER) {
            return refused(ErrorCode::InvalidPrincipalType);
        }
        let limits = &self.options.config.keys.delegation_token;
        let lifetime_max = limits.delegation_token_max_lifetime_ms;
        let lifetime = if request.max_lifetime_ms > 0 {
            request.max_lifetime_ms.min(lifetime_max)
        } else {
            lifetime_max
        };
        let max_timestamp = after(now, lifetime);
        let expiration_timestamp = after(now, limits.delegation_token_expiry_time_ms).min(max_timestamp);
        let token_id = KafkaString::from(Uuid::random(&mut self.random).to_string());
        let renewer = |name: &KafkaString| KafkaString::from(Principal::user(name).as_str());
        let record = DelegationTokenRecord {
            owner: owner.as_str().into(),
            requester: requester.as_str().into(),
            renewers: request.renewers.iter().map(|principal| renewer(&principal.principal_name)).collect(),
            issue_timestamp: now.0,
            max_timestamp,
            expiration_timestamp,
            token_id: token_id.clone(),
            ..DelegationTokenRecord::default()
        };
        let response = CreateDelegationTokenResponse {
            issue_timestamp_ms: now.0,
            expiry_timestamp_ms: expiration_timestamp,
            max_timestamp_ms: max_timestamp,
            hmac: hmac_of(&token_id).as_bytes().to_vec().into(),
            token_id,
            ..response
        };
        Outcome::atomic(vec![VersionedRecord::new(record, 0)], response)
    }
}
