//! ExpireDelegationToken, API key 40: shortens the validity of a token, or ends it (KIP-48).

use ottla_record::Timestamp;
use ottla_security::Principal;
use ottla_wire::ErrorCode;
use ottla_wire::api::expire_delegation_token::{ExpireDelegationTokenRequest, ExpireDelegationTokenResponse};
use ottla_wire::metadata::delegation_token::DelegationTokenRecord;

use crate::controller::Controller;
use crate::controller::delegation_tokens::{after, is_expired, removal};
use crate::outcome::{Outcome, VersionedRecord};

impl Controller {
    /// Sets the expiry time of a token, or deletes it, if its owner or a renewer requests this.
    pub fn handle_expire_delegation_token(
        &mut self,
        now: Timestamp,
        request: &ExpireDelegationTokenRequest,
        requester: &Principal,
    ) -> Outcome<ExpireDelegationTokenResponse> {
        match self.expired(now, request, requester) {
            Ok((record, expiry_timestamp_ms)) => {
                let response = ExpireDelegationTokenResponse {
                    expiry_timestamp_ms,
                    ..ExpireDelegationTokenResponse::default()
                };
                Outcome::atomic(vec![record], response)
            }
            Err(error) => Outcome::unchanged(ExpireDelegationTokenResponse {
                error_code: error.number(),
                ..ExpireDelegationTokenResponse::default()
            }),
        }
    }

    /// The record of the change, and the new expiry time.
    fn expired(
        &self,
        now: Timestamp,
        request: &ExpireDelegationTokenRequest,
        requester: &Principal,
    ) -> Result<(VersionedRecord, i64), ErrorCode> {
        let token = self.find_delegation_token(&request.hmac)?;
        Self::check_renewer(token, requester)?;
        if request.expiry_time_period_ms < 0 {
            return Ok((removal(token), now.0));
        }
        if is_expired(token, now) {
            return Err(ErrorCode::DelegationTokenExpired);
        }
        let expiration_timestamp = after(now, request.expiry_time_period_ms).min(token.max_timestamp);
        let record = DelegationTokenRecord { expiration_timestamp, ..token.clone() };
        Ok((VersionedRecord::new(record, 0), expiration_timestamp))
    }
}
