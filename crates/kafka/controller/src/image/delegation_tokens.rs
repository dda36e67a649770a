//! Delegation tokens, stored as records.

use std::sync::Arc;

use ottla_sasl::{Secret, TokenHmac};
use ottla_security::Principal;
use ottla_wire::KafkaString;
use ottla_wire::api::describe_delegation_token::{
    DescribeDelegationTokenRequest, DescribeDelegationTokenResponse, DescribedDelegationToken,
    DescribedDelegationTokenRenewer,
};
use ottla_wire::metadata::delegation_token::DelegationTokenRecord;
use ottla_wire::metadata::remove_delegation_token::RemoveDelegationTokenRecord;

use super::shared_map::SharedMap;
use crate::features::MetadataVersion;
use crate::outcome::VersionedRecord;

/// All delegation tokens.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct DelegationTokenImage {
    /// The tokens by id.
    pub tokens: SharedMap<KafkaString, Arc<DelegationTokenRecord>>,
}

impl DelegationTokenImage {
    pub(super) fn replay(&mut self, record: &DelegationTokenRecord) {
        let token = DelegationTokenRecord {
            owner: record.owner.detach(),
            requester: record.requester.detach(),
            renewers: record.renewers.iter().map(KafkaString::detach).collect(),
            token_id: record.token_id.detach(),
            unknown_tagged_fields: Default::default(),
            ..record.clone()
        };
        self.tokens.insert(token.token_id.clone(), Arc::new(token));
    }

    pub(super) fn replay_remove(&mut self, record: &RemoveDelegationTokenRecord) {
        self.tokens.remove(&record.token_id);
    }

    pub(super) fn write(&self, version: MetadataVersion, records: &mut Vec<VersionedRecord>) {
        if version.has_delegation_tokens() {
            let record = |token: &Arc<DelegationTokenRecord>| VersionedRecord::new((**token).clone(), 0);
            records.extend(self.tokens.values().map(record));
        }
    }

    /// The tokens of the owners in a DescribeDelegationToken request. Owners and renewers see their tokens; for other
    /// users `may_see` decides, with the token's id and owner.
    pub fn describe(
        &self,
        request: &DescribeDelegationTokenRequest,
        secret_key: &Secret,
        requester: &Principal,
        may_see: impl Fn(&str, &Principal) -> bool,
    ) -> DescribeDelegationTokenResponse {
        let owners: Option<Vec<Principal>> = request.owners.as_ref().map(|owners| {
            owners.iter().map(|owner| Principal::new(&owner.principal_type, &owner.principal_name)).collect()
        });
        let is_shown = |token: &&Arc<DelegationTokenRecord>| {
            let is_of = |principal: &Principal| {
                let mut principals = token.renewers.iter().chain([&token.owner]);
                principals.any(|name| *name == principal.as_str())
            };
            owners.as_ref().is_none_or(|owners| owners.iter().any(is_of))
                && (is_of(requester) || may_see(&token.token_id, &principal(&token.owner)))
        };
        let tokens = self.tokens.values().filter(is_shown).map(|token| described(token, secret_key));
        DescribeDelegationTokenResponse {
            tokens: tokens.collect(),
            ..DescribeDelegationTokenResponse::default()
        }
    }
}

fn principal(text: &str) -> Principal {
    text.parse().unwrap_or_else(|_| Principal::user(text))
}

fn described(token: &DelegationTokenRecord, secret_key: &Secret) -> DescribedDelegationToken {
    let (owner, requester) = (principal(&token.owner), principal(&token.requester));
    let renewer = |renewer: &KafkaString| {
        let renewer = principal(renewer);
        DescribedDelegationTokenRenewer {
            principal_type: renewer.principal_type().into(),
            principal_name: renewer.name().into(),
            ..DescribedDelegationTokenRenewer::default()
        }
    };
    DescribedDelegationToken {
        principal_type: owner.principal_type().into(),
        principal_name: owner.name().into(),
        token_requester_principal_type: requester.principal_type().into(),
        token_requester_principal_name: requester.name().into(),
        issue_timestamp: token.issue_timestamp,
        expiry_timestamp: token.expiration_timestamp,
        max_timestamp: token.max_timestamp,
        token_id: token.token_id.clone(),
        hmac: TokenHmac::new(secret_key, &token.token_id).as_bytes().to_vec().into(),
        renewers: token.renewers.iter().map(renewer).collect(),
        ..DescribedDelegationToken::default()
    }
}
