//! Credentials of the clients of a listener.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_quorum::metadata::cache::MetadataCache;
use ottla_record::Timestamp;
use ottla_sasl::{LoginModule, Mechanism, Rejection, ScramCredential, ScramMechanism, Secret, TokenHmac};
use ottla_security::{
    BearerIdentity, CredentialStore, PasswordError, Principal, RefusedToken, TicketExchange, TokenCredential,
};

use super::Identities;
use super::bearer::BearerTokens;
use super::kerberos::Kerberos;

/// SCRAM iterations for delegation tokens, as in Kafka.
const TOKEN_ITERATIONS: i32 = 4096;

/// Credentials from the listener's configuration, and the SCRAM users and delegation tokens of the cluster.
pub(super) struct ListenerCredentials {
    pub(super) metadata: Arc<MetadataCache>,
    /// Users of PLAIN with their passwords.
    pub(super) passwords: HashMap<String, Secret>,
    pub(super) bearer: Option<BearerTokens>,
    pub(super) kerberos: Option<Kerberos>,
    pub(super) identities: Arc<Identities>,
    /// Whether the directory's passwords are valid here. They are not at the listeners of controllers.
    pub(super) has_directory: bool,
    /// The user as which nodes log in here. Its connections outlive its password, or a mistake would stop the cluster at once.
    pub(super) node_user: Option<Secret>,
    /// `delegation.token.secret.key`
    pub(super) token_secret: Option<Secret>,
}

impl ListenerCredentials {
    /// The users in the options of a login module for PLAIN.
    pub(super) fn passwords(module: &LoginModule) -> HashMap<String, Secret> {
        module.users().map(|(name, password)| (name.to_owned(), password.clone())).collect()
    }

    fn is_node(&self, user: &Principal) -> bool {
        self.node_user.as_ref().is_some_and(|own| own.expose() == user.name())
    }

    fn has_own_user(&self, username: &str) -> bool {
        self.passwords.contains_key(username)
            || self.node_user.as_ref().is_some_and(|own| own.expose() == username)
            || ScramMechanism::ALL
                .into_iter()
                .any(|mechanism| self.scram_credential(mechanism, username).is_some())
    }
}

impl CredentialStore for ListenerCredentials {
    fn check_password(&self, username: &str, password: &Secret) -> Result<Principal, PasswordError> {
        let wrong = || PasswordError::Wrong("Authentication failed: Invalid username or password".to_owned());
        match self.passwords.get(username) {
            Some(expected) if expected.matches(password.expose()) => Ok(Principal::user(username)),
            // A node that logs in by Kerberos may have a namesake in the directory.
            None if self.has_directory => Some(self.identities.check_password(username, password)?)
                .filter(|user| !self.is_node(user))
                .ok_or_else(wrong),
            _ => Err(wrong()),
        }
    }

    fn asks_directory(&self, username: &str) -> bool {
        self.has_directory
            && !self.passwords.contains_key(username)
            && self.identities.asks_directory(username)
    }

    fn has_user(&self, username: &str) -> bool {
        self.has_own_user(username)
            || self.identities.directory.as_ref().is_some_and(|directory| directory.has_user(username))
    }

    fn is_disabled(&self, user: &Principal) -> bool {
        !self.is_node(user) && self.identities.is_disabled(user)
    }

    fn has_directory(&self) -> bool {
        self.identities.directory.is_some()
    }

    fn identify(&self, mechanism: Mechanism, user: Principal) -> Result<Principal, String> {
        // An upgrade must not lock the nodes out of their own cluster.
        let is_own = mechanism == Mechanism::Gssapi
            && self.kerberos.as_ref().and_then(Kerberos::own_user).is_some_and(|own| own == user.name());
        if is_own { Ok(user) } else { self.identities.identify(mechanism, user) }
    }

    fn ticket_exchange(&self) -> Result<Box<dyn TicketExchange>, String> {
        self.kerberos.as_ref().ok_or("GSSAPI is not enabled on this listener")?.exchange()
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
