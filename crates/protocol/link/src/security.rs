//! Protects connections: TLS around the stream, then a login.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fmt, io};

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use bytes::Bytes;
use ottla_http::{Authorization, ClientTls};
use ottla_kerberos::{ClientExchange, KerberosLogin};
use ottla_sasl::{ClientSession, Credentials, Mechanism, Secret, nonce};
use ottla_tls::rustls::pki_types::ServerName;
use ottla_tls::{TlsError, TlsSettings, rustls};
use ottla_wire::api::sasl_authenticate::SaslAuthenticateRequest;
use ottla_wire::api::sasl_handshake::SaslHandshakeRequest;
use ottla_wire::{ErrorCode, Versions};
use parking_lot::RwLock;
use rustix::rand::{GetRandomFlags, getrandom};
use tokio::io::BufReader;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;

use crate::connection::Connection;
use crate::error::{CallError, ConnectionError};
use crate::token_endpoint::TokenEndpoint;
use crate::transport::Transport;

/// Bytes that are read from an encrypted socket at once. By itself, rustls makes a system call for each 4 KiB.
const ENCRYPTED_READ_BYTES: usize = 64 << 10;

/// Percent of a session's lifetime after which the client logs in again, before the server ends the session.
const SESSION_PERCENT: u32 = 85;

/// The login of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    /// The SASL mechanism.
    pub mechanism: Mechanism,
    /// The credentials.
    pub credentials: LoginCredentials,
}

/// Where the credentials of a login come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LoginCredentials {
    /// The same credentials for each login.
    Fixed(Credentials),
    /// A new token without a signature for each login: for tests, as Kafka's own (KIP-255).
    UnsignedToken {
        /// Its claims as JSON, without times.
        claims: String,
        /// How long it is valid.
        lifetime: Duration,
    },
    /// A token from an identity provider, until it expires.
    Issued(Arc<TokenEndpoint>),
    /// A ticket of Kerberos for each broker.
    Kerberos(KerberosLogin),
}

/// How connections are protected. By default they have neither TLS nor a login.
#[derive(Clone, Default)]
pub struct Security {
    /// Clones share it, so that a [renewal](Self::renew) reaches all.
    tls: Option<Arc<RwLock<Tls>>>,
    login: Option<Login>,
    delegation: Option<Delegation>,
}

struct Tls {
    settings: TlsSettings,
    config: Arc<rustls::ClientConfig>,
}

impl Tls {
    fn read(settings: TlsSettings) -> Result<Self, TlsError> {
        Ok(Self { config: settings.client()?, settings })
    }
}

/// A message by which a node, after its own login, gives a connection the rights of a user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delegation {
    /// The caller, as the brokers read it.
    pub caller: Bytes,
    /// Whether a broker that refuses the message may be used all the same. That is safe only in a cluster without ACLs.
    pub is_optional: bool,
}

impl Delegation {
    /// The first bytes of the message. It is a SaslAuthenticate request, so that a node has no API that Apache Kafka lacks.
    pub const PREFIX: &[u8] = b"\0ottla.act-for\0";

    async fn send(&self, connection: &Connection, limit: Duration) -> Result<(), ConnectionError> {
        let request = SaslAuthenticateRequest {
            auth_bytes: [Self::PREFIX, &self.caller].concat().into(),
            ..SaslAuthenticateRequest::default()
        };
        let answer = call(connection.call(&request, Versions::ALL, limit).await)?;
        let problem = match ErrorCode::from(answer.error_code) {
            ErrorCode::None => return Ok(()),
            _ if self.is_optional => return Ok(()),
            ErrorCode::IllegalSaslState => {
                "the broker cannot act on behalf of a user, since it is Apache Kafka or an older Ottla: upgrade all brokers"
            }
            code => answer.error_message.as_deref().unwrap_or_else(|| code.message()),
        };
        Err(ConnectionError::Authentication(problem.to_owned()))
    }
}

impl fmt::Debug for Security {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Security").field("tls", &self.tls_settings()).field("login", &self.login).finish()
    }
}

impl PartialEq for Security {
    fn eq(&self, other: &Self) -> bool {
        self.tls_settings() == other.tls_settings()
            && self.login == other.login
            && self.delegation == other.delegation
    }
}

impl Eq for Security {}

impl ClientTls for Security {
    fn client_tls(&self) -> Option<Arc<rustls::ClientConfig>> {
        self.tls.as_ref().map(|tls| Arc::clone(&tls.read().config))
    }
}

impl Security {
    /// Reads the key store and trust store in the TLS settings.
    ///
    /// # Errors
    ///
    /// A store cannot be read.
    pub fn new(tls: Option<TlsSettings>, login: Option<Login>) -> Result<Self, TlsError> {
        let tls = tls.map(Tls::read).transpose()?.map(|tls| Arc::new(RwLock::new(tls)));
        Ok(Self { tls, login, delegation: None })
    }

    /// Reads the stores of these settings for new connections, also those of clones. Without TLS it does nothing.
    ///
    /// # Errors
    ///
    /// A store cannot be read. The old ones stay in use.
    pub fn renew(&self, settings: TlsSettings) -> Result<(), TlsError> {
        if let Some(tls) = &self.tls {
            let renewed = Tls::read(settings)?;
            *tls.write() = renewed;
        }
        Ok(())
    }

    /// The settings of TLS since the last [renewal](Self::renew).
    pub fn tls_settings(&self) -> Option<TlsSettings> {
        self.tls.as_ref().map(|tls| tls.read().settings.clone())
    }

    /// The login, if the client has one.
    pub const fn login(&self) -> Option<&Login> {
        self.login.as_ref()
    }

    /// The user for which connections act, if they are [delegated](Self::delegated).
    pub const fn delegation(&self) -> Option<&Delegation> {
        self.delegation.as_ref()
    }

    /// The same settings for connections that act for a user. They must be those of a node.
    #[must_use]
    pub fn delegated(&self, delegation: Delegation) -> Self {
        Self { delegation: Some(delegation), ..self.clone() }
    }

    /// Whether the stream is encrypted.
    pub const fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Whether the client logs in.
    pub const fn has_login(&self) -> bool {
        self.login.is_some()
    }

    /// The login as the value of HTTP's header `Authorization`. Delegation tokens and Kerberos have no such form, and the login of a node that acts
    /// for a user must not leave Kafka's protocol.
    ///
    /// # Errors
    ///
    /// The identity provider issues no token within `limit`.
    pub async fn http_authorization(&self, limit: Duration) -> Result<Option<String>, String> {
        let (Some(login), None) = (&self.login, &self.delegation) else { return Ok(None) };
        if login.mechanism == Mechanism::Gssapi {
            return Ok(None);
        }
        let credentials = login.credentials.current(limit).await?;
        let authorization = match &credentials {
            Credentials::Password { username, password } => {
                Authorization::Basic { user: username, password: password.expose() }
            }
            Credentials::Bearer { token, .. } => Authorization::Bearer(token.expose()),
            Credentials::DelegationToken { .. } => return Ok(None),
        };
        Ok(Some(authorization.header().1))
    }

    /// Encrypts a new stream to a host, if TLS is set. The caller limits the time.
    ///
    /// # Errors
    ///
    /// [`ConnectionError::Tls`] if the node speaks no TLS or one side does not trust the other, and [`ConnectionError::Broken`] if
    /// the connection ends during the handshake.
    pub async fn encrypt(
        &self,
        stream: Box<dyn Transport>,
        host: &str,
    ) -> Result<Box<dyn Transport>, ConnectionError> {
        let Some(config) = self.client_tls() else { return Ok(stream) };
        let failed = |problem: String| ConnectionError::Tls { host: host.to_owned(), problem };
        let name = ServerName::try_from(host.to_owned()).map_err(|error| failed(error.to_string()))?;
        let stream = BufReader::with_capacity(ENCRYPTED_READ_BYTES, stream);
        let connected = TlsConnector::from(config).connect(name, stream).await;
        let stream = connected.map_err(|error| handshake_error(host, &error))?;
        Ok(Box::new(stream))
    }

    /// Logs in on a connection to this host with negotiated versions, if a login is set.
    ///
    /// # Errors
    ///
    /// The node refuses, or the connection ended.
    pub async fn log_in(
        &self,
        connection: &Connection,
        host: &str,
        limit: Duration,
    ) -> Result<(), ConnectionError> {
        self.authenticate(connection, host, limit).await?;
        match &self.delegation {
            Some(delegation) => delegation.send(connection, limit).await,
            None => Ok(()),
        }
    }

    async fn authenticate(
        &self,
        connection: &Connection,
        host: &str,
        limit: Duration,
    ) -> Result<(), ConnectionError> {
        let Some(login) = &self.login else { return Ok(()) };
        let refused = ConnectionError::Authentication;
        let (mut exchange, first) = Exchange::start(login, host, limit).await.map_err(refused)?;
        let request = SaslHandshakeRequest { mechanism: login.mechanism.as_str().into() };
        let answer = call(connection.call(&request, Versions::new(1, 1), limit).await)?;
        if ErrorCode::from(answer.error_code) != ErrorCode::None {
            let offered: Vec<&str> = answer.mechanisms.iter().map(|name| name.as_str()).collect();
            let offered = match offered.is_empty() {
                true => "its listener does not use SASL".to_owned(),
                false => format!("it offers {}", offered.join(", ")),
            };
            return Err(refused(format!("the node does not accept {}: {offered}", login.mechanism)));
        }
        let (mut next, mut lifetime_ms) = (first, 0);
        while let Some(message) = next {
            let request =
                SaslAuthenticateRequest { auth_bytes: message.into(), ..SaslAuthenticateRequest::default() };
            let answer = call(connection.call(&request, Versions::ALL, limit).await)?;
            if ErrorCode::from(answer.error_code) != ErrorCode::None {
                let text = answer
                    .error_message
                    .as_deref()
                    .map_or_else(|| ErrorCode::from(answer.error_code).message().to_owned(), str::to_owned);
                return Err(refused(text));
            }
            lifetime_ms = answer.session_lifetime_ms;
            next = exchange.reply(&answer.auth_bytes).map_err(refused)?;
        }
        if let Some(lifetime) = u64::try_from(lifetime_ms).ok().filter(|ms| *ms > 0) {
            connection.retire_at(Instant::now() + Duration::from_millis(lifetime) * SESSION_PERCENT / 100);
        }
        Ok(())
    }
}

/// The client's side of a login.
enum Exchange {
    Sasl(ClientSession),
    Kerberos(ClientExchange),
}

impl Exchange {
    /// Returns the first message, too.
    async fn start(login: &Login, host: &str, limit: Duration) -> Result<(Self, Option<Vec<u8>>), String> {
        if let LoginCredentials::Kerberos(login) = &login.credentials {
            let (login, host) = (login.clone(), host.to_owned());
            let started = tokio::task::spawn_blocking(move || ClientExchange::start(&login, &host));
            let started =
                tokio::time::timeout(limit, started).await.map_err(|_| "the KDC does not respond")?;
            let (exchange, first) =
                started.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
            return Ok((Self::Kerberos(exchange), Some(first)));
        }
        let credentials = login.credentials.current(limit).await?;
        let mut session = ClientSession::new(login.mechanism, &credentials, nonce(random()))
            .map_err(|error| error.to_string())?;
        let first = session.next(None).map_err(|error| error.to_string())?;
        Ok((Self::Sasl(session), first))
    }

    fn reply(&mut self, challenge: &[u8]) -> Result<Option<Vec<u8>>, String> {
        match self {
            Self::Sasl(session) => session.next(Some(challenge)).map_err(|error| error.to_string()),
            Self::Kerberos(exchange) => exchange.reply(challenge).map_err(|error| error.to_string()),
        }
    }
}

impl LoginCredentials {
    /// The credentials for a login now, or why there are none.
    async fn current(&self, limit: Duration) -> Result<Credentials, String> {
        Ok(match self {
            Self::Fixed(credentials) => credentials.clone(),
            Self::Kerberos(_) => return Err("a Kerberos ticket is valid for only one broker".to_owned()),
            Self::Issued(endpoint) => {
                let token = endpoint.token(limit).await.map_err(|error| error.to_string())?;
                Credentials::Bearer { token, extensions: Default::default() }
            }
            Self::UnsignedToken { claims, lifetime } => {
                let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                let token = unsigned_token(claims, now, *lifetime);
                Credentials::Bearer { token, extensions: Default::default() }
            }
        })
    }
}

/// A token with the algorithm `none`, the claims, and an empty signature.
fn unsigned_token(claims: &str, now: Duration, lifetime: Duration) -> Secret {
    let times = format!("\"iat\":{},\"exp\":{}", now.as_secs(), (now + lifetime).as_secs());
    let claims = match claims.trim().strip_prefix('{').map(str::trim) {
        Some("}") | None => format!("{{{times}}}"),
        Some(rest) => format!("{{{times},{rest}"),
    };
    let part = |text: &str| BASE64_URL_SAFE_NO_PAD.encode(text);
    format!("{}.{}.", part("{\"alg\":\"none\"}"), part(&claims)).into()
}

fn random() -> [u8; 26] {
    let mut bytes = [0; 26];
    let mut filled = 0;
    while filled < bytes.len() {
        match getrandom(&mut bytes[filled..], GetRandomFlags::empty()) {
            Ok(count) => filled += count,
            Err(error) => panic!("the machine gives no random bytes: {error}"),
        }
    }
    bytes
}

/// Turns every error of a login request into a connection error. A node without the API has no SASL.
fn call<T>(answer: Result<T, CallError>) -> Result<T, ConnectionError> {
    answer.map_err(|error| match error {
        CallError::Connection(error) => error,
        error => ConnectionError::Authentication(error.to_string()),
    })
}

/// Only an error of TLS itself is a refusal. A node that is stopped during a handshake just ends the connection, and clients must
/// retry, as Kafka's do.
fn handshake_error(host: &str, error: &io::Error) -> ConnectionError {
    if let Some(error) = error.get_ref().and_then(|inner| inner.downcast_ref()) {
        return ConnectionError::Tls { host: host.to_owned(), problem: explain(error) };
    }

    let problem = match error.kind() {
        io::ErrorKind::UnexpectedEof => {
            "the node closed the connection: its port may speak no TLS".to_owned()
        }
        _ => error.to_string(),
    };
    ConnectionError::Broken(Arc::new(io::Error::new(error.kind(), problem)))
}

/// Explains why a TLS handshake has failed, and what helps.
fn explain(error: &rustls::Error) -> String {
    use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};
    match error {
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "the node's certificate is not trusted: ssl.truststore.location must point to a trust store \
             with its CA certificate"
                .to_owned()
        }
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "the port speaks no TLS: set security.protocol=PLAINTEXT or SASL_PLAINTEXT".to_owned()
        }
        Error::AlertReceived(AlertDescription::CertificateRequired) => {
            "the node requires a certificate: set ssl.keystore.location".to_owned()
        }
        Error::InvalidCertificate(CertificateError::Expired | CertificateError::ExpiredContext { .. }) => {
            "the node's certificate has expired: replace its key store, or check this machine's clock"
                .to_owned()
        }
        Error::AlertReceived(AlertDescription::CertificateExpired) => {
            "this client's certificate has expired: replace its key store".to_owned()
        }
        error => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_that_ends_during_a_handshake_is_not_a_refusal() {
        for kind in [io::ErrorKind::ConnectionReset, io::ErrorKind::BrokenPipe, io::ErrorKind::UnexpectedEof]
        {
            assert!(!handshake_error("a", &kind.into()).is_refusal(), "{kind}");
        }

        let untrusted = rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer);
        assert!(handshake_error("a", &io::Error::new(io::ErrorKind::InvalidData, untrusted)).is_refusal());
    }

    #[test]
    fn unsigned_tokens_hold_claims_and_times() {
        let token = unsigned_token("{\"sub\":\"a\"}", Duration::from_secs(10), Duration::from_secs(5));
        let parts: Vec<_> = token.expose().split('.').collect();
        let text = |part: &str| String::from_utf8(BASE64_URL_SAFE_NO_PAD.decode(part).unwrap()).unwrap();
        assert_eq!(text(parts[0]), "{\"alg\":\"none\"}");
        assert_eq!(text(parts[1]), "{\"iat\":10,\"exp\":15,\"sub\":\"a\"}");
        assert_eq!(parts[2], "");
    }
}
