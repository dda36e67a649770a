//! Credentials that clients are checked against.

use ottla_record::Timestamp;
use ottla_sasl::{Mechanism, ScramCredential, ScramMechanism, Secret};

use crate::{Principal, RefusedToken};

/// The credentials that a listener accepts.
pub trait CredentialStore {
    /// Checks a password for PLAIN, and returns the user with its canonical name.
    ///
    /// # Errors
    /// Why the user is not admitted.
    fn check_password(&self, username: &str, password: &Secret) -> Result<Principal, PasswordError>;

    /// Whether that check asks a directory, and so may block.
    fn asks_directory(&self, _username: &str) -> bool {
        false
    }

    /// Whether a user who has logged in by a password still exists. It does not block.
    fn has_user(&self, username: &str) -> bool;

    /// Whether a directory has disabled this user. It does not block.
    fn is_disabled(&self, _user: &Principal) -> bool {
        false
    }

    /// Whether [`identify`](Self::identify) asks a directory, and so may block.
    fn has_directory(&self) -> bool {
        false
    }

    /// The user, with its canonical name, for a name that Kerberos or a token has proved.
    ///
    /// # Errors
    /// The name belongs to another source of logins, or the account is disabled.
    fn identify(&self, _mechanism: Mechanism, user: Principal) -> Result<Principal, String> {
        Ok(user)
    }

    /// Begins a login by Kerberos. It may block, as may each step.
    ///
    /// # Errors
    /// The node cannot read its keys.
    fn ticket_exchange(&self) -> Result<Box<dyn TicketExchange>, String>;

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
    /// The user, with the groups that the token names.
    pub principal: Principal,
    /// Wall-clock time.
    pub expires: Timestamp,
}

/// Why a password admits no user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PasswordError {
    /// User or password is wrong. The text is for the log.
    Wrong(String),
    /// The directory gives no answer. The text is for the log.
    NoDirectory(String),
}

impl PasswordError {
    /// What a client learns of [`NoDirectory`](Self::NoDirectory).
    pub const NO_DIRECTORY: &str = "the LDAP directory does not respond, so the password cannot be checked";
}

/// A server's side of a login by Kerberos.
pub trait TicketExchange: std::fmt::Debug + Send + Sync {
    /// Handles a message of the client.
    ///
    /// # Errors
    /// Why the client is refused, for the log.
    fn handle(&mut self, message: &[u8]) -> Result<TicketStep, String>;
}

/// What a message of Kerberos leads to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TicketStep {
    /// The server sends this.
    Challenge(Vec<u8>),
    /// The client is this user.
    User(String),
}
