//! The client's side of a SASL login.

use std::collections::BTreeMap;
use std::fmt;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use crate::credential::exclusive_or;
use crate::scram::{TOKEN_EXTENSION, extension, is_nonce};
use crate::secret::equal;
use crate::{Mechanism, OauthError, ScramMechanism, Secret, name, oauth, plain};

/// Maximum number of hash rounds for a client. A malicious server could ask for more to waste the client's time.
const ITERATIONS_MAX: i32 = 1_000_000;

/// Credentials of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Credentials {
    /// Name and password, for PLAIN and SCRAM.
    Password {
        /// Name of the user.
        username: String,
        /// Password of the user.
        password: Secret,
    },
    /// Id and HMAC (in base64) of a delegation token, for SCRAM.
    DelegationToken {
        /// Id of the token.
        id: String,
        /// Its HMAC in base64.
        hmac: Secret,
    },
    /// A token of an identity provider, for OAUTHBEARER.
    Bearer {
        /// The token.
        token: Secret,
        /// SASL extensions for the server.
        extensions: BTreeMap<String, String>,
    },
}

/// Why a login failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// The mechanism needs other credentials.
    #[error("{mechanism} requires {expected}", expected = credentials_of(*.mechanism))]
    Credentials {
        /// The mechanism.
        mechanism: Mechanism,
    },
    /// A token or an extension has invalid characters.
    #[error(transparent)]
    Unsendable(#[from] OauthError),
    /// The server's response does not follow the mechanism.
    #[error("the server's response to {mechanism} is malformed: {reason}")]
    Malformed {
        /// The mechanism.
        mechanism: Mechanism,
        /// The cause.
        reason: &'static str,
    },
    /// The number of hash rounds is too small or too large.
    #[error("the server requests {0} SCRAM iterations: expected {min} to {ITERATIONS_MAX}", min = ScramMechanism::ITERATIONS_MIN)]
    Iterations(i32),
    /// The server does not know the password, so it may be a false one.
    #[error(
        "the server's SCRAM signature is invalid, so the server has not proved that it knows the password; \
         check that the address belongs to the intended server"
    )]
    WrongSignature,
    /// The server refused the login. The text is the server's.
    #[error("the server refuses the login: {0}")]
    Refused(String),
    /// The server sent another challenge after the end of the login.
    #[error("the server sent more data after authentication had completed")]
    Ended,
}

fn credentials_of(mechanism: Mechanism) -> &'static str {
    match mechanism {
        Mechanism::Plain => "a username and a password",
        Mechanism::Scram(_) => "a username and a password, or a delegation token",
        Mechanism::Oauthbearer => "a bearer token",
        Mechanism::Gssapi => "a Kerberos ticket",
    }
}

/// The state of one login.
pub struct ClientSession {
    mechanism: Mechanism,
    state: State,
}

enum State {
    /// Nothing was sent yet.
    Start {
        message: Vec<u8>,
        then: Next,
    },
    /// The first message was sent.
    Waiting(Next),
    /// The server has accepted the client and, if the mechanism supports it, proved its identity.
    Complete,
    Failed,
}

/// The expected response of the server.
enum Next {
    /// An empty response.
    Accepted,
    /// An empty response, or the reason why it refuses the token.
    TokenAnswer,
    /// The end of the login after a refused token. This is the reason that the server gave before.
    Refusal(String),
    ScramChallenge {
        mechanism: ScramMechanism,
        password: Secret,
        nonce: String,
        bare: String,
    },
    ScramSignature {
        signature: Vec<u8>,
    },
}

/// Without messages and passwords.
impl fmt::Debug for ClientSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientSession").field("mechanism", &self.mechanism).finish_non_exhaustive()
    }
}

impl ClientSession {
    /// Begins a login. The nonce must not be used twice: see [`nonce`](crate::nonce()).
    ///
    /// # Errors
    /// If the mechanism needs other credentials, or these have invalid characters.
    ///
    /// # Panics
    /// If the nonce has characters other than printable ASCII, or a comma.
    pub fn new(mechanism: Mechanism, credentials: &Credentials, nonce: String) -> Result<Self, ClientError> {
        assert!(is_nonce(&nonce), "a nonce is printable ASCII without commas");
        let (message, then) = match (mechanism, credentials) {
            (Mechanism::Plain, Credentials::Password { username, password }) => {
                (plain::message(username, password), Next::Accepted)
            }
            (Mechanism::Scram(mechanism), Credentials::Password { username, password }) => {
                scram_start(mechanism, username, password, nonce, "")
            }
            (Mechanism::Scram(mechanism), Credentials::DelegationToken { id, hmac }) => {
                scram_start(mechanism, id, hmac, nonce, &format!(",{TOKEN_EXTENSION}=true"))
            }
            (Mechanism::Oauthbearer, Credentials::Bearer { token, extensions }) => {
                (oauth::message(token, extensions)?, Next::TokenAnswer)
            }
            _ => return Err(ClientError::Credentials { mechanism }),
        };
        Ok(Self { mechanism, state: State::Start { message: message.into_bytes(), then } })
    }

    /// Processes the server's response, `None` at first, and returns the next message. There is none after the login is
    /// [complete](Self::is_complete).
    ///
    /// # Errors
    /// If the server refuses the login, does not know the password, or sends an invalid response. Then the login has
    /// failed.
    pub fn next(&mut self, challenge: Option<&[u8]>) -> Result<Option<Vec<u8>>, ClientError> {
        match std::mem::replace(&mut self.state, State::Failed) {
            State::Start { message, then } => {
                if challenge.is_some_and(|challenge| !challenge.is_empty()) {
                    return Err(self.malformed("the server sent data before the client's first message"));
                }
                self.state = State::Waiting(then);
                Ok(Some(message))
            }
            State::Waiting(next) => self.answer(next, challenge.unwrap_or_default()),
            State::Complete | State::Failed => Err(ClientError::Ended),
        }
    }

    /// Whether the client has logged in.
    pub fn is_complete(&self) -> bool {
        matches!(self.state, State::Complete)
    }

    fn answer(&mut self, next: Next, challenge: &[u8]) -> Result<Option<Vec<u8>>, ClientError> {
        match next {
            Next::Accepted if !challenge.is_empty() => Err(self.malformed("it is not empty")),
            Next::TokenAnswer if !challenge.is_empty() => {
                let reason = String::from_utf8_lossy(challenge).into_owned();
                self.state = State::Waiting(Next::Refusal(reason));
                Ok(Some(vec![1]))
            }
            Next::Accepted | Next::TokenAnswer => {
                self.state = State::Complete;
                Ok(None)
            }
            Next::Refusal(reason) => Err(ClientError::Refused(reason)),
            Next::ScramChallenge { mechanism, password, nonce, bare } => {
                let challenge = self.scram_challenge(challenge, &nonce)?;
                let (message, signature) = prove(mechanism, &password, &bare, &challenge);
                self.state = State::Waiting(Next::ScramSignature { signature });
                Ok(Some(message.into_bytes()))
            }
            Next::ScramSignature { signature } => {
                self.check_signature(challenge, &signature)?;
                self.state = State::Complete;
                Ok(None)
            }
        }
    }

    /// Parses the server's first message.
    fn scram_challenge(&self, message: &[u8], own_nonce: &str) -> Result<Challenge, ClientError> {
        let text = std::str::from_utf8(message).map_err(|_| self.malformed("it is not text"))?;
        let mut parts = text.split(',');
        let mut part = |key: &str| parts.next().and_then(|part| part.strip_prefix(key));
        let nonce = part("r=").ok_or_else(|| self.malformed("expected the nonce (r=)"))?;
        let salt = part("s=").ok_or_else(|| self.malformed("expected the salt (s=)"))?;
        let iterations = part("i=").ok_or_else(|| self.malformed("expected the iteration count (i=)"))?;
        if !nonce.starts_with(own_nonce) || !is_nonce(nonce) {
            return Err(self.malformed("its nonce does not begin with the client's"));
        }
        let salt = BASE64_STANDARD.decode(salt).map_err(|_| self.malformed("the salt is not in base64"))?;
        let iterations =
            iterations.parse().map_err(|_| self.malformed("the iteration count is not a number"))?;
        if !(ScramMechanism::ITERATIONS_MIN..=ITERATIONS_MAX).contains(&iterations) {
            return Err(ClientError::Iterations(iterations));
        }
        if parts.any(|part| extension(part).is_none()) {
            return Err(self.malformed("an extension is not of the form key=value"));
        }
        Ok(Challenge { nonce: nonce.to_owned(), salt, iterations, text: text.to_owned() })
    }

    fn check_signature(&self, message: &[u8], expected: &[u8]) -> Result<(), ClientError> {
        let text = std::str::from_utf8(message).map_err(|_| self.malformed("it is not text"))?;
        let first = text.split(',').next().unwrap_or_default();
        if let Some(reason) = first.strip_prefix("e=") {
            return Err(ClientError::Refused(reason.to_owned()));
        }
        let signature = first.strip_prefix("v=").and_then(|text| BASE64_STANDARD.decode(text).ok());
        let signature = signature.ok_or_else(|| self.malformed("it contains no signature"))?;
        equal(&signature, expected).then_some(()).ok_or(ClientError::WrongSignature)
    }

    fn malformed(&self, reason: &'static str) -> ClientError {
        ClientError::Malformed { mechanism: self.mechanism, reason }
    }
}

/// The first message of a SCRAM server.
struct Challenge {
    nonce: String,
    salt: Vec<u8>,
    iterations: i32,
    text: String,
}

fn scram_start(
    mechanism: ScramMechanism,
    username: &str,
    password: &Secret,
    nonce: String,
    extension: &str,
) -> (String, Next) {
    let bare = format!("n={},r={nonce}{extension}", name::escape(username));
    let message = format!("n,,{bare}");
    (message, Next::ScramChallenge { mechanism, password: password.clone(), nonce, bare })
}

/// The client's proof of the password, and the signature with which the server must prove the same.
fn prove(
    mechanism: ScramMechanism,
    password: &Secret,
    bare: &str,
    challenge: &Challenge,
) -> (String, Vec<u8>) {
    let salted = mechanism.salted_password(password.expose(), &challenge.salt, challenge.iterations);
    let client_key = mechanism.hmac(&salted, b"Client Key");
    // "biws" is "n,,", the header of the first message.
    let unproved = format!("c=biws,r={}", challenge.nonce);
    let signed = format!("{bare},{},{unproved}", challenge.text);
    let signature = mechanism.hmac(&mechanism.hash(&client_key), signed.as_bytes());
    let proof = BASE64_STANDARD.encode(exclusive_or(&client_key, &signature));
    let server_key = mechanism.hmac(&salted, b"Server Key");
    (format!("{unproved},p={proof}"), mechanism.hmac(&server_key, signed.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{OauthMessage, PlainMessage, Rejection, ScramCredential, ScramExchange, ScramFirstMessage};

    fn alice() -> Credentials {
        Credentials::Password { username: "alice".to_owned(), password: "se=cr,et".into() }
    }

    fn session(mechanism: Mechanism, credentials: &Credentials) -> ClientSession {
        ClientSession::new(mechanism, credentials, "client".to_owned()).unwrap()
    }

    /// Logs in to a server that knows `password`, until the client has checked the server's signature.
    fn log_in(
        mechanism: ScramMechanism,
        credentials: &Credentials,
        password: &str,
    ) -> (ClientSession, Vec<u8>) {
        let mut client = session(Mechanism::Scram(mechanism), credentials);
        let first = ScramFirstMessage::parse(&client.next(None).unwrap().unwrap()).unwrap();
        assert_eq!(first.is_token, matches!(credentials, Credentials::DelegationToken { .. }));
        let credential = ScramCredential::from_password(mechanism, password, b"salt".to_vec(), 4096);
        let (exchange, answer) = ScramExchange::new(mechanism, credential, &first, "server").unwrap();
        let proof = client.next(Some(&answer)).unwrap().unwrap();
        (client, exchange.finish(&proof).unwrap())
    }

    #[test]
    fn client_and_server_prove_the_password_by_scram() {
        for mechanism in ScramMechanism::ALL {
            let (mut client, signature) = log_in(mechanism, &alice(), "se=cr,et");
            assert!(!client.is_complete());
            assert_eq!(client.next(Some(&signature)), Ok(None));
            assert!(client.is_complete());
            assert_eq!(client.next(Some(b"")), Err(ClientError::Ended));
        }
    }

    #[test]
    fn delegation_tokens_log_in_by_scram() {
        let token = Credentials::DelegationToken { id: "abc".to_owned(), hmac: "aGk=".into() };
        let (mut client, signature) = log_in(ScramMechanism::Sha512, &token, "aGk=");
        assert_eq!(client.next(Some(&signature)), Ok(None));
    }

    #[test]
    fn server_without_the_password_is_detected() {
        let (mut client, _) = log_in(ScramMechanism::Sha256, &alice(), "se=cr,et");
        let forged = format!("v={}", BASE64_STANDARD.encode([0; 32]));
        assert_eq!(client.next(Some(forged.as_bytes())), Err(ClientError::WrongSignature));
        assert!(!client.is_complete());
        let (mut client, _) = log_in(ScramMechanism::Sha256, &alice(), "se=cr,et");
        assert!(matches!(client.next(Some(b"")), Err(ClientError::Malformed { .. })));
        let (mut client, _) = log_in(ScramMechanism::Sha256, &alice(), "se=cr,et");
        let refused = client.next(Some(b"e=other-error"));
        assert_eq!(refused, Err(ClientError::Refused("other-error".to_owned())));
    }

    #[test]
    fn invalid_challenges_are_refused() {
        let check = |challenge: &str, is_expected: fn(&ClientError) -> bool| {
            let mut client = session(Mechanism::Scram(ScramMechanism::Sha256), &alice());
            client.next(None).unwrap();
            let error = client.next(Some(challenge.as_bytes())).unwrap_err();
            assert!(is_expected(&error), "{challenge}: {error}");
        };
        let malformed = |error: &ClientError| matches!(error, ClientError::Malformed { .. });
        for challenge in ["", "r=other,s=YQ==,i=4096", "r=clientx,s=?,i=4096", "r=clientx,s=YQ==,i=x", "m=1"]
        {
            check(challenge, malformed);
        }
        check("r=clientx,s=YQ==,i=4095", |error| *error == ClientError::Iterations(4095));
        check("r=clientx,s=YQ==,i=2000000000", |error| *error == ClientError::Iterations(2_000_000_000));
    }

    #[test]
    fn plain_ends_with_an_empty_response() {
        let mut client = session(Mechanism::Plain, &alice());
        let message = client.next(None).unwrap().unwrap();
        assert_eq!(PlainMessage::parse(&message).unwrap().password.expose(), "se=cr,et");
        assert_eq!(client.next(Some(b"")), Ok(None));
        assert!(client.is_complete());
    }

    #[test]
    fn refused_token_is_acknowledged_before_the_error() {
        let token = Credentials::Bearer { token: "abc".into(), extensions: BTreeMap::new() };
        let mut client = session(Mechanism::Oauthbearer, &token);
        let message = client.next(None).unwrap().unwrap();
        assert_eq!(OauthMessage::parse(&message).unwrap().token.expose(), "abc");
        let reason = Rejection::invalid_token().to_json();
        assert_eq!(client.next(Some(reason.as_bytes())), Ok(Some(vec![1])));
        assert_eq!(client.next(Some(b"")), Err(ClientError::Refused(reason)));
        assert!(!client.is_complete());
    }

    #[test]
    fn credentials_must_match_the_mechanism() {
        let refused = ClientSession::new(Mechanism::Oauthbearer, &alice(), "x".to_owned()).unwrap_err();
        assert_eq!(refused.to_string(), "OAUTHBEARER requires a bearer token");
    }

    #[test]
    fn debug_output_holds_no_secret() {
        let client = session(Mechanism::Plain, &alice());
        assert!(!format!("{client:?} {:?}", alice()).contains("se=cr"));
    }
}
