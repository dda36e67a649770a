//! Credentials of the clients of a listener.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_quorum::metadata::cache::MetadataCache;
use ottla_record::Timestamp;
use ottla_sasl::{LoginModule, Rejection, ScramCredential, ScramMechanism, Secret, TokenHmac};
use ottla_security::{BearerIdentity, CredentialStore, RefusedToken, TokenCredential};

use super::bearer::BearerTokens;

/// SCRAM iterations for delegation tokens, as in Kafka.
const TOKEN_ITERATIONS: i32 = 4096;

/// Credentials from the listener's configuration, and the SCRAM users and delegation tokens of the cluster.
pub(super) struct ListenerCredentials {
    pub(super) metadata: Arc<MetadataCache>,
    /// Users of PLAIN with their passwords.
    pub(super) passwords: HashMap<String, Secret>,
    pub(super) bearer: Option<BearerTokens>,
    /// `delegation.token.secret.key`
    pub(super) token_secret: Option<Secret>,
}

impl ListenerCredentials {
    /// The users in the options of a login module for PLAIN.
    pub(super) fn passwords(module: &LoginModule) -> HashMap<String, Secret> {
        module.users().map(|(name, password)| (name.to_owned(), password.clone())).collect()
    }
}

impl CredentialStore for ListenerCredentials {
    fn accepts_password(&self, username: &str, password: &Secret) -> bool {
        self.passwords.get(username).is_some_and(|expected| expected.matches(password.expose()))
    }

    fn scram_credential(&self, mechanism: ScramMechanism, username: &str) -> Option<ScramCredential> {
        self.metadata.peek().scram().credential(mechanism, username)
    }

    fn delegation_token(&self, mechanism: ScramMechanism, id: &str) -> Option<TokenCredential> {
        let image = self.metadata.peek();
        let token = image.delegation_tokens().tokens.get(id)?;
        let password = TokenHmac::new(self.token_secret.as_ref()?, id).to_password();
        // The salt need not be secret or random, but it must be the same for both messages of a login.
        let salt = id.as_bytes().to_vec();
        let owner = token.owner.split_once(':').map_or("", |(_, name)| name).to_owned();
        Some(TokenCredential {
            credential: ScramCredential::from_password(mechanism, password.expose(), salt, TOKEN_ITERATIONS),
            owner,
            expires: Timestamp(token.expiration_timestamp.min(token.max_timestamp)),
        })
    }

    fn check_bearer_token(&self, now: Timestamp, token: &Secret) -> Result<BearerIdentity, RefusedToken> {
        match &self.bearer {
            Some(tokens) => tokens.check(now, token),
            None => Err(RefusedToken {
                reason: "OAUTHBEARER is not enabled on this listener".to_owned(),
                rejection: Rejection::invalid_token(),
            }),
        }
    }
}
