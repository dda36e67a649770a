//! Finds out who calls a port: by the cluster's passwords, its identity provider's tokens, or a certificate.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use axum::extract::ConnectInfo;
use axum::http::{Extensions, HeaderMap, header};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_http::server::{ClientAddress, ClientCertificate};
use ottla_security::{Caller, Principal, PrincipalRules};

use crate::Cluster;
use crate::passwords::Passwords;
use crate::tickets::{self, Ticket, TicketKeys};

/// The logins that a port takes.
#[derive(Debug, Clone, Default)]
pub struct LoginRules {
    /// Whether a caller without a login is refused. Otherwise it is `User:ANONYMOUS`.
    pub is_required: bool,
    /// Whether the cluster has users of SCRAM or PLAIN.
    pub takes_passwords: bool,
    /// Whether it has OAUTHBEARER.
    pub takes_tokens: bool,
    /// Turns the name in a certificate into a user; none if a certificate is no login.
    pub certificates: Option<PrincipalRules>,
}

/// Why a caller is not let in.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LoginError {
    /// It has sent no login. The text says which ones the port takes.
    #[error("this port needs a login: {0}")]
    Missing(&'static str),
    /// The user is unknown, or has another password.
    #[error("user or password is wrong")]
    WrongPassword,
    /// The bearer token is refused. Only the log says why.
    #[error("the bearer token is not valid")]
    WrongToken,
    /// The certificate names no user.
    #[error("the certificate names no user: {0}")]
    WrongCertificate(String),
    /// The request claims to come from another service, and cannot prove it.
    #[error("the ticket of another node cannot be checked: are its clock and its broker right?")]
    WrongTicket,
    /// Too many passwords wait for their check.
    #[error("too many logins at the moment; try again in a few seconds")]
    Busy,
}

impl LoginError {
    /// The status of the HTTP response.
    pub const fn status(&self) -> u16 {
        if matches!(self, Self::Busy) { 503 } else { 401 }
    }
}

/// The logins of one port. Cheap to clone.
#[derive(Clone)]
pub struct Logins(Arc<Inner>);

struct Inner {
    cluster: Cluster,
    rules: LoginRules,
    passwords: Passwords,
    ticket_keys: TicketKeys,
}

impl fmt::Debug for Logins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.rules.fmt(f)
    }
}

impl Logins {
    /// The logins of this cluster that the rules name.
    pub fn new(cluster: Cluster, rules: LoginRules) -> Self {
        Self(Arc::new(Inner {
            cluster,
            rules,
            passwords: Passwords::new(),
            ticket_keys: TicketKeys::default(),
        }))
    }

    /// The logins that the port takes.
    pub fn rules(&self) -> &LoginRules {
        &self.0.rules
    }

    /// The caller of an HTTP request. The header `Authorization` goes before a certificate. It is ignored if the cluster has no logins
    /// of its scheme, since programs and proxies send it to servers that ask for none.
    ///
    /// # Errors
    ///
    /// The login is wrong, or missing where it is required.
    pub async fn of_request(
        &self,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> Result<Caller, LoginError> {
        let client = extensions.get::<ConnectInfo<ClientAddress>>();
        let address = client.map_or_else(|| Ipv4Addr::UNSPECIFIED.into(), |client| client.0.0.ip());
        let authorization = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        let (scheme, credentials) =
            authorization.and_then(|value| value.trim().split_once(' ')).unwrap_or_default();
        let (is, credentials) = (|name: &str| scheme.eq_ignore_ascii_case(name), credentials.trim());
        if is("basic") && self.rules().takes_passwords {
            let (user, password) = basic_login(credentials).ok_or(LoginError::WrongPassword)?;
            self.of_password(&user, &password, address).await
        } else if is("bearer") && self.rules().takes_tokens {
            self.of_token(credentials, address).await
        } else if is(tickets::SCHEME) && self.0.cluster.node().is_some() {
            self.of_ticket(credentials).await
        } else {
            self.of_connection(extensions.get(), address)
        }
    }

    /// The caller with this password.
    ///
    /// # Errors
    ///
    /// It is wrong.
    pub async fn of_password(
        &self,
        user: &str,
        password: &str,
        address: IpAddr,
    ) -> Result<Caller, LoginError> {
        let node = self.0.cluster.node().ok_or(LoginError::WrongPassword)?;
        self.0.passwords.check(node, user, password).await?;
        Ok(Caller::new(Principal::user(user), address))
    }

    /// The caller with this bearer token.
    ///
    /// # Errors
    ///
    /// It is not valid.
    pub async fn of_token(&self, token: &str, address: IpAddr) -> Result<Caller, LoginError> {
        let (node, token) = (self.0.cluster.node().cloned().ok_or(LoginError::WrongToken)?, token.to_owned());
        match tokio::task::spawn_blocking(move || node.user_of_token(&token)).await {
            Ok(Ok(user)) => Ok(Caller::new(Principal::user(&user), address)),
            Ok(Err(reason)) => {
                tracing::debug!(%address, reason, "a bearer token is refused");
                Err(LoginError::WrongToken)
            }
            Err(_) => Err(LoginError::WrongToken),
        }
    }

    /// The caller that has sent neither a password nor a token.
    ///
    /// # Errors
    ///
    /// Its certificate names no user, or it has none and the port requires a login.
    pub fn of_connection(
        &self,
        certificate: Option<&ClientCertificate>,
        address: IpAddr,
    ) -> Result<Caller, LoginError> {
        let rules = self.rules();
        if let (Some(certificate), Some(mapping)) = (certificate, &rules.certificates) {
            let name = ottla_tls::distinguished_name(&certificate.0).unwrap_or_default();
            let user =
                mapping.apply(&name).map_err(|error| LoginError::WrongCertificate(error.to_string()))?;
            return Ok(Caller::new(Principal::user(&user), address));
        }
        if !rules.is_required {
            return Ok(Caller::new(Principal::anonymous(), address));
        }
        Err(LoginError::Missing(match (rules.takes_passwords, rules.takes_tokens) {
            (true, true) => "a user of Kafka with its password (HTTP Basic), or a bearer token",
            (true, false) => "a user of Kafka with its password (HTTP Basic)",
            (false, true) => "a bearer token",
            (false, false) if rules.certificates.is_some() => "a client certificate",
            (false, false) => {
                "the node has no SASL listener, so give this port TLS and ssl.client.auth, and show a client certificate"
            }
        }))
    }

    async fn of_ticket(&self, text: &str) -> Result<Caller, LoginError> {
        let Inner { cluster, rules, ticket_keys, .. } = &*self.0;
        let ticket = Ticket::read(text).ok_or(LoginError::WrongTicket)?;
        let needs_no_proof = ticket.caller.is_anonymous() && !rules.is_required && !cluster.has_acls();
        if needs_no_proof || ticket_keys.accepts(cluster, &ticket, ottla_io::now_ms()).await {
            return Ok(ticket.caller);
        }
        Err(LoginError::WrongTicket)
    }
}

/// User and password of HTTP's Basic scheme.
fn basic_login(credentials: &str) -> Option<(String, String)> {
    let decoded = String::from_utf8(BASE64_STANDARD.decode(credentials).ok()?).ok()?;
    decoded.split_once(':').map(|(user, password)| (user.to_owned(), password.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{FakeNode, caller};

    const ALL: LoginRules =
        LoginRules { is_required: true, takes_passwords: true, takes_tokens: true, certificates: None };

    async fn user(rules: LoginRules, authorization: &str) -> Result<String, LoginError> {
        let headers = HeaderMap::from_iter([(header::AUTHORIZATION, authorization.parse().unwrap())]);
        let logins = Logins::new(FakeNode::with_acls(&[]).cluster(), rules);
        Ok(logins.of_request(&headers, &Extensions::new()).await?.principal.name().to_owned())
    }

    fn basic(login: &str) -> String {
        format!("basic  {}", BASE64_STANDARD.encode(login))
    }

    #[tokio::test]
    async fn each_scheme_names_its_user() {
        let ticket = tickets::issue(&FakeNode::with_acls(&[]), &caller("ann"), tickets::LOCAL);
        for authorization in [&basic("ann:ann-secret"), "Bearer ann-token", &ticket] {
            assert_eq!(user(ALL, authorization).await.as_deref(), Ok("ann"));
        }
    }

    #[tokio::test]
    async fn wrong_login_is_never_anonymous() {
        let optional = || LoginRules { is_required: false, ..ALL };
        for wrong in [&basic("ann:bob-secret"), &basic("ann"), "Basic ?", "Bearer ann", "Ottla AAAA"] {
            assert_eq!(user(optional(), wrong).await.map_err(|error| error.status()), Err(401), "{wrong}");
        }
        assert_eq!(user(optional(), "").await.as_deref(), Ok("ANONYMOUS"));
        assert!(matches!(user(ALL, "").await, Err(LoginError::Missing(_))));
    }

    #[tokio::test]
    async fn password_is_ignored_by_a_cluster_without_users() {
        assert_eq!(user(LoginRules::default(), &basic("ann:x")).await.as_deref(), Ok("ANONYMOUS"));
    }
}
