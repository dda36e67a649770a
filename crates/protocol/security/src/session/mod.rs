//! SASL authentication of connections, on the server's side.

mod credentials;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use ottla_record::Now;
use ottla_record::Timestamp;
use ottla_sasl::{Mechanism, OauthMessage, PlainMessage, ScramExchange, ScramFirstMessage, ScramMechanism};
use ottla_wire::api::sasl_authenticate::SaslAuthenticateResponse;
use ottla_wire::api::sasl_handshake::SaslHandshakeResponse;
use ottla_wire::{ErrorCode, KafkaString};

pub use credentials::{
    BearerIdentity, CredentialStore, PasswordError, TicketExchange, TicketStep, TokenCredential,
};

use crate::Principal;

/// A client must wait this long before it re-authenticates again.
const REAUTHENTICATION_INTERVAL_MS: i64 = 1000;
/// How often a connection checks that its user still exists.
const USER_CHECK_INTERVAL_MS: i64 = 30_000;
/// The client's response after its bearer token was refused.
const ACKNOWLEDGED: &[u8] = &[1];

/// The SASL settings of a listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SaslOptions {
    /// The mechanisms of `sasl.enabled.mechanisms`, each with its `connections.max.reauth.ms`; 0 for unlimited sessions.
    pub mechanisms: Vec<(Mechanism, i64)>,
}

/// The requests that a connection accepts next. Any other closes it without a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expects {
    /// ApiVersions or SaslHandshake.
    VersionsOrHandshake,
    /// SaslHandshake.
    Handshake,
    /// SaslAuthenticate. Other requests get ILLEGAL_SASL_STATE before the connection is closed.
    Authenticate,
    /// Tokens of the mechanism with a length prefix, without a request around them: from clients older than SaslAuthenticate.
    BareToken,
    /// All requests: the client is authenticated.
    Requests,
    /// None: the connection has to be closed.
    Nothing,
}

/// What to do with a connection after the response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Then {
    /// Read the next request.
    Continue,
    /// Send the response and close, both after `connection.failed.authentication.delay.ms`. The reason is only for the log: it
    /// may contain more than the client should know.
    Close(String),
}

/// The response to a client that authenticates.
#[derive(Debug, Clone, PartialEq)]
#[must_use = "the connection may have to be closed"]
pub struct Answer<R> {
    /// The response to send; none for clients that could not decode it.
    pub response: Option<R>,
    /// What to do afterwards.
    pub then: Then,
}

impl<R> Answer<R> {
    fn continuing(response: R) -> Self {
        Self { response: Some(response), then: Then::Continue }
    }
}

/// The authentication state of a connection.
///
/// ```text
/// Start --SaslHandshake--> Authenticate --SaslAuthenticate...--> Ready
///                              ^                                   |
///                              +----SaslHandshake, with lifetime---+
/// ```
#[derive(Debug)]
pub struct ServerSession {
    options: Arc<SaslOptions>,
    state: State,
    /// Whether the client wraps its tokens in SaslAuthenticate.
    has_requests: bool,
    /// The last login; it stays during a re-authentication.
    login: Option<Login>,
    /// When the last re-authentication began.
    reauthenticated_at: Option<Timestamp>,
    /// The mechanism of the last attempt, and the user that the client has claimed to be.
    attempt: Option<(Mechanism, String)>,
}

#[derive(Debug)]
enum State {
    Start { has_versions: bool },
    Authenticate(Mechanism, Exchange),
    Ready,
    Failed,
}

/// Progress of a mechanism.
#[derive(Debug)]
enum Exchange {
    Start,
    Scram {
        exchange: Box<ScramExchange>,
        identity: Identity,
    },
    Kerberos(Box<dyn TicketExchange>),
    /// A bearer token was refused. The reason is sent after the client's acknowledgement.
    BearerRefused {
        client_message: String,
        reason: String,
    },
    /// The client wants to re-authenticate with another mechanism than before.
    OtherMechanism(String),
}

/// The user of the credentials, and until when they are valid, in wall-clock time.
#[derive(Debug)]
struct Identity {
    principal: Principal,
    expires: Option<Timestamp>,
}

#[derive(Debug)]
struct Login {
    mechanism: Mechanism,
    principal: Arc<Principal>,
    /// Monotonic time.
    expires: Option<Timestamp>,
    /// When the user was last known to exist, in monotonic time.
    checked: Timestamp,
}

/// Why a login failed.
struct Failure {
    /// The message for the client; none for the general message about invalid credentials.
    client_message: Option<String>,
    /// The message for the log.
    reason: String,
}

impl Failure {
    /// A reason that the client may know.
    fn open(reason: impl Into<String>) -> Self {
        let reason = reason.into();
        Self { client_message: Some(reason.clone()), reason }
    }

    /// A reason that the client must not know, since it would tell which part of the credentials is wrong.
    fn hidden(reason: impl ToString) -> Self {
        Self { client_message: None, reason: reason.to_string() }
    }
}

/// The result of one token of a mechanism.
enum Step {
    Challenge(Vec<u8>, Exchange),
    Done(Vec<u8>, Identity),
}

impl ServerSession {
    /// The state of a new connection.
    pub fn new(options: Arc<SaslOptions>) -> Self {
        let state = State::Start { has_versions: false };
        Self { options, state, has_requests: false, login: None, reauthenticated_at: None, attempt: None }
    }

    /// The requests that the connection accepts next.
    pub fn expects(&self) -> Expects {
        match self.state {
            State::Start { has_versions: false } => Expects::VersionsOrHandshake,
            State::Start { has_versions: true } => Expects::Handshake,
            State::Authenticate(..) if self.has_requests => Expects::Authenticate,
            State::Authenticate(..) => Expects::BareToken,
            State::Ready => Expects::Requests,
            State::Failed => Expects::Nothing,
        }
    }

    /// The authenticated principal. It stays during a re-authentication.
    pub fn principal(&self) -> Option<&Arc<Principal>> {
        self.login.as_ref().map(|login| &login.principal)
    }

    /// Whether the session has expired without a re-authentication. The next request closes the connection.
    pub fn is_expired(&self, now: Now) -> bool {
        let expires = self.login.as_ref().and_then(|login| login.expires);
        matches!(self.state, State::Ready) && expires.is_some_and(|expires| now.steady > expires)
    }

    /// Whether the user was deleted or disabled since its login. The next request closes the connection.
    pub fn has_lost_user(&mut self, now: Now, credentials: &dyn CredentialStore) -> bool {
        let is_due = |login: &&mut Login| now.steady.0 - login.checked.0 >= USER_CHECK_INTERVAL_MS;
        let Some(login) = self.login.as_mut().filter(is_due) else { return false };
        let is_by_password =
            matches!(login.mechanism, Mechanism::Plain | Mechanism::Scram(_)) && !login.principal.is_by_token;
        let is_lost = is_by_password && !credentials.has_user(login.principal.name())
            || credentials.is_disabled(&login.principal);
        if !is_lost {
            login.checked = now.steady;
        }
        is_lost
    }

    /// The mechanism of the last attempt to log in, and the name that the client has sent, if any.
    pub fn attempt(&self) -> Option<(Mechanism, &str)> {
        self.attempt.as_ref().map(|(mechanism, user)| (*mechanism, user.as_str()))
    }

    /// Whether this token needs a file or a directory, so that it must be handled on a thread that may block.
    pub fn may_block(&self, message: &[u8], credentials: &dyn CredentialStore) -> bool {
        match self.state {
            State::Authenticate(Mechanism::Gssapi, _) => true,
            State::Authenticate(Mechanism::Oauthbearer, _) => credentials.has_directory(),
            State::Authenticate(Mechanism::Plain, _) => PlainMessage::parse(message)
                .is_ok_and(|message| credentials.asks_directory(&message.username)),
            _ => false,
        }
    }

    /// Call it after a successful ApiVersions response. The client must not send the request again before it is authenticated.
    pub fn handle_api_versions(&mut self) {
        if let State::Start { has_versions } = &mut self.state {
            *has_versions = true;
        }
    }

    /// Marks the connection as failed, for example after an unexpected request.
    pub fn fail(&mut self) {
        self.state = State::Failed;
    }

    /// Handles SaslHandshake, which selects the mechanism.
    pub fn handle_handshake(
        &mut self,
        now: Now,
        version: i16,
        mechanism: &str,
    ) -> Answer<SaslHandshakeResponse> {
        let is_again = match self.state {
            State::Start { .. } => false,
            State::Ready if self.may_reauthenticate(now) => true,
            State::Ready => return Answer::continuing(handshake(ErrorCode::IllegalSaslState, Vec::new())),
            State::Authenticate(..) | State::Failed => {
                self.state = State::Failed;
                return Answer {
                    response: None,
                    then: Then::Close("an unexpected SaslHandshake".to_owned()),
                };
            }
        };
        let offered = self.options.mechanisms.iter().map(|&(mechanism, _)| mechanism);
        let chosen = offered.clone().find(|offered| offered.as_str() == mechanism);
        let names = offered.map(|mechanism| KafkaString::from_static(mechanism.as_str())).collect();
        let Some(chosen) = chosen else {
            self.state = State::Failed;
            let reason = format!("the SASL mechanism {mechanism:?} is not enabled");
            let response = handshake(ErrorCode::UnsupportedSaslMechanism, names);
            return Answer { response: Some(response), then: Then::Close(reason) };
        };
        if is_again {
            self.reauthenticated_at = Some(now.steady);
        }
        self.has_requests = version >= 1;
        self.attempt = Some((chosen, String::new()));
        self.state = State::Authenticate(chosen, self.first_exchange(chosen));
        Answer::continuing(handshake(ErrorCode::None, names))
    }

    /// Handles SaslAuthenticate, which carries a token of the mechanism. `nonce` must be new each time: see
    /// [`nonce`](ottla_sasl::nonce()).
    pub fn handle_authenticate(
        &mut self,
        now: Now,
        message: &[u8],
        nonce: &str,
        credentials: &dyn CredentialStore,
    ) -> Answer<SaslAuthenticateResponse> {
        if matches!(self.state, State::Ready) {
            let text = "SaslAuthenticate request received after successful authentication";
            return Answer::continuing(refusal(ErrorCode::IllegalSaslState, text));
        }
        match self.advance(now, message, nonce, credentials) {
            Ok((auth_bytes, session_lifetime_ms)) => Answer::continuing(SaslAuthenticateResponse {
                auth_bytes: auth_bytes.into(),
                session_lifetime_ms,
                ..SaslAuthenticateResponse::default()
            }),
            Err((client_message, reason)) => {
                let response = client_message
                    .map(|client_message| refusal(ErrorCode::SaslAuthenticationFailed, &client_message));
                Answer { response, then: Then::Close(reason) }
            }
        }
    }

    /// Handles a token without a request around it. The response has the same form.
    pub fn handle_bare_token(
        &mut self,
        now: Now,
        message: &[u8],
        nonce: &str,
        credentials: &dyn CredentialStore,
    ) -> Answer<Vec<u8>> {
        match self.advance(now, message, nonce, credentials) {
            Ok(_)
                if self.login.as_ref().is_some_and(|login| login.mechanism == Mechanism::Gssapi)
                    && self.expects() == Expects::Requests =>
            {
                Answer { response: None, then: Then::Continue }
            }
            Ok((answer, _)) => Answer::continuing(answer),
            // The old protocol cannot carry errors.
            Err((_, reason)) => Answer { response: None, then: Then::Close(reason) },
        }
    }

    /// Sessions without an expiry are never re-authenticated.
    fn may_reauthenticate(&self, now: Now) -> bool {
        let has_end = self.login.as_ref().is_some_and(|login| login.expires.is_some());
        let is_soon = |began: Timestamp| now.steady.0 - began.0 < REAUTHENTICATION_INTERVAL_MS;
        has_end && !self.reauthenticated_at.is_some_and(is_soon)
    }

    fn first_exchange(&self, chosen: Mechanism) -> Exchange {
        match &self.login {
            Some(login) if login.mechanism != chosen => Exchange::OtherMechanism(format!(
                "SASL mechanism '{chosen}' requested by client is not supported for re-authentication of mechanism '{}'",
                login.mechanism
            )),
            _ => Exchange::Start,
        }
    }

    /// Processes a token. Returns the response with the session's lifetime, or the messages for the client and the log.
    fn advance(
        &mut self,
        now: Now,
        message: &[u8],
        nonce: &str,
        credentials: &dyn CredentialStore,
    ) -> Result<(Vec<u8>, i64), (Option<String>, String)> {
        let State::Authenticate(mechanism, exchange) = std::mem::replace(&mut self.state, State::Failed)
        else {
            return Err((None, "an unexpected SaslAuthenticate".to_owned()));
        };
        // Kafka also closes the connection without a response.
        if let Exchange::OtherMechanism(reason) = exchange {
            return Err((None, reason));
        }
        let claimed = match (mechanism, &exchange) {
            (Mechanism::Plain, _) => PlainMessage::parse(message).ok().map(|message| message.username),
            (Mechanism::Scram(_), Exchange::Start) => {
                ScramFirstMessage::parse(message).ok().map(|first| first.username)
            }
            _ => None,
        };
        if let Some(user) = claimed {
            self.attempt = Some((mechanism, user));
        }
        let step = step(mechanism, exchange, now, message, nonce, credentials);
        let finished = step.and_then(|step| match step {
            Step::Challenge(answer, exchange) => {
                self.state = State::Authenticate(mechanism, exchange);
                Ok((answer, 0))
            }
            Step::Done(answer, identity) => Ok((answer, self.log_in(now, mechanism, identity)?)),
        });
        finished.map_err(|failure| {
            let during = if self.login.is_some() { "re-authentication" } else { "authentication" };
            let client_message = failure.client_message.unwrap_or_else(|| {
                format!("Authentication failed during {during} due to invalid credentials with SASL mechanism {mechanism}")
            });
            (Some(client_message), failure.reason)
        })
    }

    /// Starts a session and returns its lifetime in milliseconds; 0 if it is unlimited or has expired already.
    fn log_in(&mut self, now: Now, mechanism: Mechanism, identity: Identity) -> Result<i64, Failure> {
        let principal = match &self.login {
            Some(login) if *login.principal != identity.principal => {
                let (before, after) = (&login.principal, &identity.principal);
                return Err(Failure::open(format!(
                    "Cannot change principals during re-authentication from {}.{}: {}.{}",
                    before.principal_type(),
                    before.name(),
                    after.principal_type(),
                    after.name()
                )));
            }
            _ => Arc::new(identity.principal),
        };
        let session_max = self.options.mechanisms.iter().find(|(offered, _)| *offered == mechanism);
        let session_max = session_max.map(|&(_, ms)| ms).filter(|&ms| ms > 0);
        let rest = identity.expires.map(|expires| expires.0.saturating_sub(now.time_of_day.0).max(0));
        let lifetime = match (rest, session_max) {
            (Some(rest), Some(session_max)) => Some(rest.min(session_max)),
            (rest, session_max) => rest.or(session_max),
        };
        let expires = lifetime.map(|lifetime| Timestamp(now.steady.0.saturating_add(lifetime)));
        self.login = Some(Login { mechanism, principal, expires, checked: now.steady });
        self.state = State::Ready;
        Ok(lifetime.unwrap_or(0))
    }
}

fn step(
    mechanism: Mechanism,
    exchange: Exchange,
    now: Now,
    message: &[u8],
    nonce: &str,
    credentials: &dyn CredentialStore,
) -> Result<Step, Failure> {
    match (mechanism, exchange) {
        (_, Exchange::Scram { exchange, identity }) => {
            let answer = exchange.finish(message).map_err(Failure::hidden)?;
            Ok(Step::Done(answer, identity))
        }
        (_, Exchange::BearerRefused { client_message, reason }) if message == ACKNOWLEDGED => {
            Err(Failure { client_message: Some(client_message), reason })
        }
        (Mechanism::Plain, _) => plain(message, credentials),
        (Mechanism::Scram(mechanism), _) => scram(mechanism, message, nonce, credentials),
        (Mechanism::Oauthbearer, _) => bearer(now, message, credentials),
        (_, Exchange::Kerberos(exchange)) => kerberos(exchange, message, credentials),
        (Mechanism::Gssapi, _) => {
            kerberos(credentials.ticket_exchange().map_err(Failure::hidden)?, message, credentials)
        }
    }
}

/// As in Kafka, the session outlives the ticket.
fn kerberos(
    mut exchange: Box<dyn TicketExchange>,
    message: &[u8],
    credentials: &dyn CredentialStore,
) -> Result<Step, Failure> {
    Ok(match exchange.handle(message).map_err(Failure::hidden)? {
        TicketStep::Challenge(answer) => Step::Challenge(answer, Exchange::Kerberos(exchange)),
        TicketStep::User(name) => {
            let principal =
                credentials.identify(Mechanism::Gssapi, Principal::user(&name)).map_err(Failure::open)?;
            Step::Done(Vec::new(), Identity { principal, expires: None })
        }
    })
}

fn plain(message: &[u8], credentials: &dyn CredentialStore) -> Result<Step, Failure> {
    let message = PlainMessage::parse(message).map_err(|error| Failure::open(error.to_string()))?;
    let principal = credentials.check_password(&message.username, &message.password).map_err(|error| {
        let (text, reason) = match error {
            PasswordError::Wrong(reason) => ("Invalid username or password", reason),
            PasswordError::NoDirectory(reason) => (PasswordError::NO_DIRECTORY, reason),
        };
        Failure { client_message: Some(format!("Authentication failed: {text}")), reason }
    })?;
    check_authorization_id(&message.authorization_id, &message.username)?;
    Ok(Step::Done(Vec::new(), Identity { principal, expires: None }))
}

fn scram(
    mechanism: ScramMechanism,
    message: &[u8],
    nonce: &str,
    credentials: &dyn CredentialStore,
) -> Result<Step, Failure> {
    let first = ScramFirstMessage::parse(message).map_err(Failure::hidden)?;
    let name = &first.username;
    let (credential, identity) = if first.is_token {
        let token = credentials.delegation_token(mechanism, name);
        let token = token.ok_or_else(|| Failure::hidden(format!("there is no delegation token {name:?}")))?;
        let principal = Principal::user(&token.owner).by_token();
        (token.credential, Identity { principal, expires: Some(token.expires) })
    } else {
        let credential = credentials.scram_credential(mechanism, name);
        let credential = credential
            .ok_or_else(|| Failure::hidden(format!("the user {name:?} has no {mechanism} credential")))?;
        (credential, Identity { principal: Principal::user(name), expires: None })
    };
    check_authorization_id(&first.authorization_id, name)?;
    let (exchange, answer) =
        ScramExchange::new(mechanism, credential, &first, nonce).map_err(Failure::hidden)?;
    Ok(Step::Challenge(answer, Exchange::Scram { exchange: Box::new(exchange), identity }))
}

fn bearer(now: Now, message: &[u8], credentials: &dyn CredentialStore) -> Result<Step, Failure> {
    let message = OauthMessage::parse(message).map_err(Failure::hidden)?;
    let identity = match credentials.check_bearer_token(now.time_of_day, &message.token) {
        Ok(identity) => identity,
        Err(refused) => {
            let client_message = refused.rejection.to_json();
            let refusal = Exchange::BearerRefused {
                client_message: client_message.clone(),
                reason: refused.to_string(),
            };
            return Ok(Step::Challenge(client_message.into_bytes(), refusal));
        }
    };
    let (asked, name) = (&message.authorization_id, identity.principal.name());
    if !asked.is_empty() && asked != name {
        return Err(Failure::open(format!(
            "Authentication failed: Client requested an authorization id ({asked}) that is different from the token's principal \
             name ({name})"
        )));
    }

    let principal =
        credentials.identify(Mechanism::Oauthbearer, identity.principal).map_err(Failure::open)?;
    Ok(Step::Done(Vec::new(), Identity { principal, expires: Some(identity.expires) }))
}

/// As in Kafka, a user cannot act as another one.
fn check_authorization_id(asked: &str, username: &str) -> Result<(), Failure> {
    if asked.is_empty() || asked == username {
        return Ok(());
    }
    Err(Failure::open(
        "Authentication failed: Client requested an authorization id that is different from username",
    ))
}

fn handshake(error: ErrorCode, mechanisms: Vec<KafkaString>) -> SaslHandshakeResponse {
    SaslHandshakeResponse { error_code: error.number(), mechanisms }
}

fn refusal(error: ErrorCode, message: &str) -> SaslAuthenticateResponse {
    SaslAuthenticateResponse {
        error_code: error.number(),
        error_message: Some(message.into()),
        ..SaslAuthenticateResponse::default()
    }
}
