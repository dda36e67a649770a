//! Shared by the APIs of delegation tokens, and the removal of expired tokens.

use ottla_record::Timestamp;
use ottla_sasl::{Secret, TokenHmac};
use ottla_security::Principal;
use ottla_wire::ErrorCode;
use ottla_wire::metadata::delegation_token::DelegationTokenRecord;
use ottla_wire::metadata::remove_delegation_token::RemoveDelegationTokenRecord;

use super::Controller;
use crate::outcome::VersionedRecord;

impl Controller {
    /// The secret key of the tokens; an error if tokens are disabled.
    pub(super) fn check_delegation_tokens(&self) -> Result<Secret, ErrorCode> {
        let version = self.metadata_version().map_err(|error| error.code)?;
        let secret_key = self.options.config.keys.delegation_token.delegation_token_secret_key.as_ref();
        let secret_key = secret_key.ok_or(ErrorCode::DelegationTokenAuthDisabled)?;
        if !version.has_delegation_tokens() {
            return Err(ErrorCode::UnsupportedVersion);
        }
        Ok(secret_key.clone())
    }

    /// The token with this HMAC. Records do not contain it, so it is computed for each id; this takes a microsecond per
    /// token and is rarely needed.
    pub(super) fn find_delegation_token(&self, hmac: &[u8]) -> Result<&DelegationTokenRecord, ErrorCode> {
        let secret_key = self.check_delegation_tokens()?;
        let mut tokens = self.image.delegation_tokens().tokens.values();
        let found = tokens.find(|token| TokenHmac::new(&secret_key, &token.token_id).as_bytes() == hmac);
        found.map(|token| &**token).ok_or(ErrorCode::DelegationTokenNotFound)
    }

    /// Checks that a user is the token's owner or one of its renewers.
    pub(super) fn check_renewer(
        token: &DelegationTokenRecord,
        requester: &Principal,
    ) -> Result<(), ErrorCode> {
        let is_requester = |principal: &str| principal == requester.as_str();
        let may = is_requester(&token.owner) || token.renewers.iter().any(|renewer| is_requester(renewer));
        may.then_some(()).ok_or(ErrorCode::DelegationTokenOwnerMismatch)
    }

    /// Removes expired tokens, at most `max`.
    pub(super) fn remove_expired_tokens(&self, now: Timestamp, max: usize) -> Vec<VersionedRecord> {
        let tokens = self.image.delegation_tokens().tokens.values();
        tokens.filter(|token| is_expired(token, now)).take(max).map(|token| removal(token)).collect()
    }
}

pub(super) fn is_expired(token: &DelegationTokenRecord, now: Timestamp) -> bool {
    token.max_timestamp.min(token.expiration_timestamp) < now.0
}

/// `ms` milliseconds after `now`, without overflow.
pub(super) fn after(now: Timestamp, ms: i64) -> i64 {
    now.0.saturating_add(ms)
}

pub(super) fn removal(token: &DelegationTokenRecord) -> VersionedRecord {
    let token_id = token.token_id.clone();
    let record = RemoveDelegationTokenRecord { token_id, ..RemoveDelegationTokenRecord::default() };
    VersionedRecord::new(record, 0)
}
