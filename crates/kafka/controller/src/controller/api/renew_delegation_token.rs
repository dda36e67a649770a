//! RenewDelegationToken, API key 39: extends the validity of a token (KIP-48).

use ottla_record::Timestamp;
use ottla_security::Principal;
use ottla_wire::ErrorCode;
use ottla_wire::api::renew_delegation_token::{RenewDelegationTokenRequest, RenewDelegationTokenResponse};
use ottla_wire::metadata::delegation_token::DelegationTokenRecord;

use crate::controller::Controller;
use crate::controller::delegation_tokens::{after, is_expired};
use crate::outcome::{Outcome, VersionedRecord};

impl Controller {
    /// Extends the expiry time of a token, if its owner or a renewer requests this.
    pub fn handle_renew_delegation_token(
        &mut self,
        now: Timestamp,
        request: &RenewDelegationTokenRequest,
        requester: &Principal,
    ) -> Outcome<RenewDelegationTokenResponse> {
        match self.renewed(now, request, requester) {
            Ok(record) => {
                let expiry_timestamp_ms = record.expiration_timestamp;
                let response = RenewDelegationTokenResponse {
                    expiry_timestamp_ms,
                    ..RenewDelegationTokenResponse::default()
                };
                Outcome::atomic(vec![VersionedRecord::new(record, 0)], response)
            }
            Err(error) => Outcome::unchanged(RenewDelegationTokenResponse {
                error_code: error.number(),
                ..RenewDelegationTokenResponse::default()
            }),
        }
    }

    fn renewed(
        &self,
        now: Timestamp,
        request: &RenewDelegationTokenRequest,
        requester: &Principal,
    ) -> Result<DelegationTokenRecord, ErrorCode> {
        let token = self.find_delegation_token(&request.hmac)?;
        if is_expired(token, now) {
            return Err(ErrorCode::DelegationTokenExpired);
        }
        Self::check_renewer(token, requester)?;
        let default_ms = self.options.config.keys.delegation_token.delegation_token_expiry_time_ms;
        let period_ms =
            if request.renew_period_ms > 0 { request.renew_period_ms.min(default_ms) } else { default_ms };
        let expiration_timestamp = after(now, period_ms).min(token.max_timestamp);
        Ok(DelegationTokenRecord { expiration_timestamp, ..token.clone() })
    }
}
