//! Credentials that clients are checked against.

use ottla_record::Timestamp;
use ottla_sasl::{ScramCredential, ScramMechanism, Secret};

use crate::RefusedToken;

/// The credentials that a listener accepts.
pub trait CredentialStore {
    /// Whether the user has this password for PLAIN.
    fn accepts_password(&self, username: &str, password: &Secret) -> bool;

    /// The SCRAM credential of a user.
    fn scram_credential(&self, mechanism: ScramMechanism, username: &str) -> Option<ScramCredential>;

    /// The SCRAM credential of a delegation token.
    fn delegation_token(&self, mechanism: ScramMechanism, id: &str) -> Option<TokenCredential>;

    /// Checks the token of an identity provider.
    ///
    /// # Errors
    /// Why the token is refused.
    fn check_bearer_token(&self, now: Timestamp, token: &Secret) -> Result<BearerIdentity, RefusedToken>;
}

/// A delegation token, as needed for a login.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenCredential {
    /// Derived from the token's HMAC, which is its password.
    pub credential: ScramCredential,
    /// Name of the user that owns the token.
    pub owner: String,
    /// Wall-clock time.
    pub expires: Timestamp,
}

/// The user of an identity provider's token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BearerIdentity {
    /// Name of the user.
    pub name: String,
    /// Wall-clock time.
    pub expires: Timestamp,
}
