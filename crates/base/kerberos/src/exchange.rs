//! The messages of one login.
//!
//! ```text
//! client: ticket                     server: proof of its own keys, if the client asks for one
//! client: (empty)                    server: the protections that it offers, signed
//! client: its choice, signed         server: (empty)
//! ```

use parking_lot::Mutex;

use crate::library::{Context, Credential};
use crate::{KerberosError, KerberosLogin};

/// No protection of later messages, and so no size for them. Kafka leaves that to TLS.
const NO_PROTECTION: [u8; 4] = [1, 0, 0, 0];

/// A thread that renews a ticket empties the cache first, which another thread must not see.
static TICKETS: Mutex<()> = Mutex::new(());

fn check_protection(message: &[u8]) -> Result<(), KerberosError> {
    match message {
        [protections, _, _, _, ..] if protections & NO_PROTECTION[0] != 0 => Ok(()),
        _ => Err(KerberosError(
            "the peer requires Kerberos to sign or encrypt all messages, which is not supported; use TLS instead".to_owned(),
        )),
    }
}

/// The client's side.
#[derive(Debug)]
pub struct ClientExchange {
    context: Context,
    credential: Credential,
    /// `SERVICE@HOST`
    target: String,
    is_complete: bool,
}

impl ClientExchange {
    /// Gets a ticket for the broker on this host. Returns the first message, too.
    ///
    /// # Errors
    ///
    /// The client has no keys or tickets, or the KDC refuses or does not answer.
    pub fn start(login: &KerberosLogin, host: &str) -> Result<(Self, Vec<u8>), KerberosError> {
        let missing = || KerberosError("sasl.kerberos.service.name is not set".to_owned());
        let target = format!("{}@{host}", login.service.as_deref().ok_or_else(missing)?);
        let _tickets = TICKETS.lock();
        let (mut context, credential) = (Context::new()?, login.client_credential()?);
        let first = context.initiate(&credential, &target, &[])?;
        Ok((Self { context, credential, target, is_complete: false }, first))
    }

    /// The reply to the server's message; none after the last one. It needs no network.
    ///
    /// # Errors
    ///
    /// The server lacks the keys of its principal.
    pub fn reply(&mut self, message: &[u8]) -> Result<Option<Vec<u8>>, KerberosError> {
        if self.is_complete {
            return Ok(None);
        }
        if !self.context.is_established() {
            return self.context.initiate(&self.credential, &self.target, message).map(Some);
        }
        check_protection(&self.context.verify(message)?)?;
        self.is_complete = true;
        self.context.sign(&NO_PROTECTION).map(Some)
    }
}

/// What a server makes of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServerStep {
    /// It sends this, and waits for the next message.
    Challenge(Vec<u8>),
    /// The client is this principal, such as `ann@EXAMPLE`. As in Kafka, it cannot ask to act as another one.
    Principal(String),
}

/// The server's side.
#[derive(Debug)]
pub struct ServerExchange {
    context: Context,
    credential: Credential,
    has_offered: bool,
}

impl ServerExchange {
    /// Opens the keytab.
    ///
    /// # Errors
    ///
    /// It lacks the principal.
    pub fn new(login: &KerberosLogin) -> Result<Self, KerberosError> {
        Ok(Self { context: Context::new()?, credential: login.server_credential()?, has_offered: false })
    }

    /// Handles the client's next message.
    ///
    /// # Errors
    ///
    /// The ticket is forged, repeated, expired, or for another server.
    pub fn handle(&mut self, message: &[u8]) -> Result<ServerStep, KerberosError> {
        if self.has_offered {
            check_protection(&self.context.verify(message)?)?;
            return self.context.client().map(ServerStep::Principal);
        }
        if !self.context.is_established() {
            let proof = self.context.accept(&self.credential, message)?;
            if !proof.is_empty() || !self.context.is_established() {
                return Ok(ServerStep::Challenge(proof));
            }
        }
        self.has_offered = true;
        self.context.sign(&NO_PROTECTION).map(ServerStep::Challenge)
    }
}
