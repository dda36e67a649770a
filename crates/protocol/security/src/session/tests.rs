use ottla_sasl::{ClientSession, Credentials, Rejection, ScramCredential, Secret, TokenHmac};

use super::*;
use crate::RefusedToken;

const SCRAM: Mechanism = Mechanism::Scram(ScramMechanism::Sha256);
const START: i64 = 1_000_000;

/// Has the user alice with the password `secret`, her delegation token, and bearer tokens of the form `NAME.EXPIRY`.
struct Store;

impl CredentialStore for Store {
    fn check_password(&self, username: &str, password: &Secret) -> Result<Principal, PasswordError> {
        match username {
            "alice" | "leaver" if password.matches("secret") => Ok(Principal::user(username)),
            "remote" => Err(PasswordError::NoDirectory("ldap://hidden".to_owned())),
            _ => Err(PasswordError::Wrong("wrong".to_owned())),
        }
    }

    fn has_user(&self, username: &str) -> bool {
        username == "alice"
    }

    fn ticket_exchange(&self) -> Result<Box<dyn TicketExchange>, String> {
        Err("no keytab".to_owned())
    }

    fn scram_credential(&self, mechanism: ScramMechanism, username: &str) -> Option<ScramCredential> {
        (username == "alice").then(|| ScramCredential::from_password(mechanism, "secret", vec![1], 4096))
    }

    fn delegation_token(&self, mechanism: ScramMechanism, id: &str) -> Option<TokenCredential> {
        let password = TokenHmac::new(&"key".into(), id).to_password();
        (id == "token").then(|| TokenCredential {
            credential: ScramCredential::from_password(mechanism, password.expose(), vec![1], 4096),
            owner: "alice".to_owned(),
            expires: Timestamp(START + 5000),
        })
    }

    fn check_bearer_token(&self, _: Timestamp, token: &Secret) -> Result<BearerIdentity, RefusedToken> {
        let refused = || RefusedToken { reason: "no time".to_owned(), rejection: Rejection::invalid_token() };
        let (name, expiry) = token.expose().split_once('.').ok_or_else(refused)?;
        let expires = Timestamp(expiry.parse().map_err(|_| refused())?);
        Ok(BearerIdentity { principal: Principal::user(name), expires })
    }
}

fn at(ms: i64) -> Now {
    Timestamp(START + ms).into()
}

fn options(reauthentication_ms: i64) -> Arc<SaslOptions> {
    Arc::new(SaslOptions {
        mechanisms: Mechanism::ALL.map(|mechanism| (mechanism, reauthentication_ms)).into(),
    })
}

fn alice() -> Credentials {
    Credentials::Password { username: "alice".to_owned(), password: "secret".into() }
}

fn bearer(token: &str) -> Credentials {
    Credentials::Bearer { token: token.into(), extensions: Default::default() }
}

fn choose(session: &mut ServerSession, now: Now, mechanism: Mechanism) {
    let answer = session.handle_handshake(now, 1, mechanism.as_str());
    assert_eq!((answer.response.unwrap().error_code, answer.then), (0, Then::Continue));
}

/// Authenticates a client and returns the last response.
fn log_in(
    session: &mut ServerSession,
    now: Now,
    mechanism: Mechanism,
    credentials: &Credentials,
) -> Answer<SaslAuthenticateResponse> {
    choose(session, now, mechanism);
    let mut client = ClientSession::new(mechanism, credentials, "client".to_owned()).unwrap();
    let mut message = client.next(None).unwrap().unwrap();
    loop {
        assert_eq!(session.expects(), Expects::Authenticate);
        let answer = session.handle_authenticate(now, &message, "server", &Store);
        let Some(response) = answer.response.as_ref().filter(|response| response.error_code == 0) else {
            return answer;
        };
        match client.next(Some(&response.auth_bytes)).unwrap() {
            Some(next) => message = next,
            None => return answer,
        }
    }
}

/// A new connection with a successful login, and the session's lifetime.
fn logged_in(
    reauthentication_ms: i64,
    mechanism: Mechanism,
    credentials: &Credentials,
) -> (ServerSession, i64) {
    let mut session = ServerSession::new(options(reauthentication_ms));
    let answer = log_in(&mut session, at(0), mechanism, credentials);
    assert_eq!((answer.then, session.expects()), (Then::Continue, Expects::Requests));
    (session, answer.response.unwrap().session_lifetime_ms)
}

#[track_caller]
fn check_refused(answer: Answer<SaslAuthenticateResponse>, message: &str) {
    let response = answer.response.unwrap();
    assert_eq!(response.error_code, ErrorCode::SaslAuthenticationFailed.number());
    assert_eq!(response.error_message.as_deref(), Some(message));
    assert!(matches!(answer.then, Then::Close(_)));
}

#[test]
fn all_mechanisms_authenticate() {
    let token = Credentials::DelegationToken {
        id: "token".to_owned(),
        hmac: TokenHmac::new(&"key".into(), "token").to_password(),
    };
    let cases = [
        (Mechanism::Plain, alice(), 0, false),
        (SCRAM, alice(), 0, false),
        (SCRAM, token, 5000, true),
        (Mechanism::Oauthbearer, bearer(&format!("alice.{}", START + 7000)), 7000, false),
    ];
    for (mechanism, credentials, expected, is_by_token) in cases {
        let (session, lifetime) = logged_in(0, mechanism, &credentials);
        let principal = session.principal().unwrap();
        assert_eq!((principal.as_str(), principal.is_by_token), ("User:alice", is_by_token));
        assert_eq!(lifetime, expected, "{mechanism}");
    }
}

#[test]
fn unknown_user_and_wrong_password_get_the_same_error() {
    let other = |username: &str, password: &str| Credentials::Password {
        username: username.to_owned(),
        password: password.into(),
    };
    for credentials in [other("alice", "wrong"), other("bob", "secret")] {
        let refused = |mechanism| log_in(&mut ServerSession::new(options(0)), at(0), mechanism, &credentials);
        check_refused(refused(Mechanism::Plain), "Authentication failed: Invalid username or password");
        let message = "Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-256";
        check_refused(refused(SCRAM), message);
    }
}

#[test]
fn refused_bearer_token_is_reported_twice() {
    let mut session = ServerSession::new(options(0));
    let answer = log_in(&mut session, at(0), Mechanism::Oauthbearer, &bearer("nonsense"));
    check_refused(answer, r#"{"status":"invalid_token"}"#);
    assert_eq!((session.expects(), session.principal()), (Expects::Nothing, None));
}

#[test]
fn other_authorization_ids_are_refused() {
    let mut session = ServerSession::new(options(0));
    choose(&mut session, at(0), Mechanism::Plain);
    let answer = session.handle_authenticate(at(0), b"bob\0alice\0secret", "x", &Store);
    let message =
        "Authentication failed: Client requested an authorization id that is different from username";
    check_refused(answer, message);
}

#[test]
fn unknown_mechanisms_are_answered_with_the_known_ones() {
    let mut session = ServerSession::new(options(0));
    let answer = session.handle_handshake(at(0), 1, "NTLM");
    let response = answer.response.unwrap();
    assert_eq!(response.error_code, ErrorCode::UnsupportedSaslMechanism.number());
    assert_eq!(response.mechanisms, ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER", "GSSAPI"]);
    assert!(matches!(answer.then, Then::Close(_)));
}

#[test]
fn api_versions_is_accepted_once() {
    let mut session = ServerSession::new(options(0));
    assert_eq!(session.expects(), Expects::VersionsOrHandshake);
    session.handle_api_versions();
    assert_eq!(session.expects(), Expects::Handshake);
}

#[test]
fn old_clients_send_bare_tokens() {
    let mut session = ServerSession::new(options(3000));
    let answer = session.handle_handshake(at(0), 0, "PLAIN");
    assert_eq!((answer.then, session.expects()), (Then::Continue, Expects::BareToken));
    let answer = session.handle_bare_token(at(0), b"\0alice\0secret", "x", &Store);
    assert_eq!((answer.response, session.expects()), (Some(Vec::new()), Expects::Requests));
    // Their sessions expire like others: KAFKA-9241.
    assert!(session.is_expired(at(3001)));
    let mut session = ServerSession::new(options(0));
    let _ = session.handle_handshake(at(0), 0, "PLAIN");
    let answer = session.handle_bare_token(at(0), b"\0alice\0wrong", "x", &Store);
    assert!(answer.response.is_none() && matches!(answer.then, Then::Close(_)));
}

#[test]
fn session_lifetime_is_limited_by_token_and_listener() {
    let lifetime = |reauthentication_ms, rest: i64| {
        logged_in(reauthentication_ms, Mechanism::Oauthbearer, &bearer(&format!("a.{}", START + rest))).1
    };
    assert_eq!((lifetime(3000, 5000), lifetime(3000, 2000), lifetime(0, 5000)), (3000, 2000, 5000));
    assert_eq!(logged_in(3000, Mechanism::Plain, &alice()).1, 3000);
}

/// KAFKA-13848: such a session was once unlimited.
#[test]
fn expired_token_gives_an_expired_session() {
    let (session, lifetime) = logged_in(0, Mechanism::Oauthbearer, &bearer(&format!("a.{}", START - 1)));
    assert_eq!(lifetime, 0);
    assert!(!session.is_expired(at(0)) && session.is_expired(at(1)));
}

#[test]
fn client_reauthenticates_before_expiry() {
    let (mut session, _) = logged_in(3000, SCRAM, &alice());
    assert!(session.is_expired(at(3001)));
    let answer = log_in(&mut session, at(2000), SCRAM, &alice());
    assert_eq!((answer.response.unwrap().session_lifetime_ms, answer.then), (3000, Then::Continue));
    assert!(!session.is_expired(at(3001)) && session.is_expired(at(5001)));
}

#[test]
fn reauthentication_cannot_change_principal() {
    let token = |name: &str| bearer(&format!("{name}.{}", START + 5000));
    let (mut session, _) = logged_in(0, Mechanism::Oauthbearer, &token("alice"));
    let answer = log_in(&mut session, at(0), Mechanism::Oauthbearer, &token("bob"));
    check_refused(answer, "Cannot change principals during re-authentication from User.alice: User.bob");
}

#[test]
fn reauthentication_cannot_change_mechanism() {
    let (mut session, _) = logged_in(3000, SCRAM, &alice());
    choose(&mut session, at(0), Mechanism::Plain);
    let answer = session.handle_authenticate(at(0), b"\0alice\0secret", "x", &Store);
    assert!(answer.response.is_none() && matches!(answer.then, Then::Close(_)));
}

#[test]
fn unneeded_handshakes_are_refused() {
    let refused = |session: &mut ServerSession, now| {
        let answer = session.handle_handshake(now, 1, SCRAM.as_str());
        assert_eq!((session.expects(), answer.then), (Expects::Requests, Then::Continue));
        assert_eq!(answer.response.unwrap().error_code, ErrorCode::IllegalSaslState.number());
    };
    let (mut session, _) = logged_in(0, SCRAM, &alice());
    refused(&mut session, at(0));
    let (mut session, _) = logged_in(3000, SCRAM, &alice());
    let _ = log_in(&mut session, at(500), SCRAM, &alice());
    refused(&mut session, at(1499));
    choose(&mut session, at(1500), SCRAM);
}

#[test]
fn messages_after_the_login_are_refused() {
    let (mut session, _) = logged_in(0, SCRAM, &alice());
    let answer = session.handle_authenticate(at(0), b"", "x", &Store);
    assert_eq!(answer.response.unwrap().error_code, ErrorCode::IllegalSaslState.number());
    assert_eq!((answer.then, session.expects()), (Then::Continue, Expects::Requests));
}

fn password(username: &str) -> Credentials {
    Credentials::Password { username: username.to_owned(), password: "secret".into() }
}

#[test]
fn session_ends_with_its_user() {
    for (user, is_deleted) in [("alice", false), ("leaver", true)] {
        let (mut session, _) = logged_in(0, Mechanism::Plain, &password(user));
        assert!(!session.has_lost_user(at(1000), &Store));
        assert_eq!(session.has_lost_user(at(30_000), &Store), is_deleted);
    }
}

#[test]
fn client_learns_that_the_directory_is_down() {
    let mut session = ServerSession::new(options(0));
    let answer = log_in(&mut session, at(0), Mechanism::Plain, &password("remote"));
    assert!(answer.response.unwrap().error_message.unwrap().ends_with(PasswordError::NO_DIRECTORY));
    assert_eq!(session.attempt(), Some((Mechanism::Plain, "remote")));
}
