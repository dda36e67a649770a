//! Finds out who calls a port: by the cluster's passwords, its identity provider's tokens, or a certificate.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use axum::extract::ConnectInfo;
use axum::http::{Extensions, HeaderMap, header};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_http::server::{ClientAddress, ClientCertificate};
use ottla_security::{AuditKind, Caller, PasswordError, Principal, PrincipalRules};

use crate::Cluster;
use crate::login_end::{Login, Proof};
use crate::passwords::Passwords;
use crate::tickets::{self, Ticket, TicketKeys};

/// The header by which a member of a team acts as that team.
pub const TEAM_HEADER: &str = "Ottla-Team";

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
    #[error("this port requires a login: {0}")]
    Missing(&'static str),
    /// The user is unknown, or has another password.
    #[error("user or password is wrong")]
    WrongPassword,
    /// The bearer token is refused. Only the log says why.
    #[error("the bearer token is not valid")]
    WrongToken,
    /// The certificate names no user.
    #[error("the certificate does not map to a user: {0}")]
    WrongCertificate(String),
    /// The request claims to come from another service, and cannot prove it.
    #[error(
        "cannot authenticate a request that another node forwarded: check that the nodes' clocks agree, and \
         that both use the same Kafka cluster"
    )]
    WrongTicket,
    /// Too many passwords wait for their check.
    #[error("too many logins at the moment; try again in a few seconds")]
    Busy,
    /// The directory gives no answer.
    #[error("{}", PasswordError::NO_DIRECTORY)]
    NoDirectory,
    /// The user may not act as the team that it names.
    #[error("{0}")]
    WrongTeam(String),
}

impl LoginError {
    /// The status of the HTTP response.
    pub const fn status(&self) -> u16 {
        match self {
            Self::Busy | Self::NoDirectory => 503,
            Self::WrongTeam(_) => 403,
            _ => 401,
        }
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
    ) -> Result<Login, LoginError> {
        let client = extensions.get::<ConnectInfo<ClientAddress>>();
        let address = client.map_or_else(|| Ipv4Addr::UNSPECIFIED.into(), |client| client.0.0.ip());
        let authorization = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        let (scheme, credentials) =
            authorization.and_then(|value| value.trim().split_once(' ')).unwrap_or_default();
        let (is, credentials) = (|name: &str| scheme.eq_ignore_ascii_case(name), credentials.trim());
        let login = if is("basic") && self.rules().takes_passwords {
            let (user, password) = basic_login(credentials).ok_or(LoginError::WrongPassword)?;
            self.of_password(&user, &password, address).await?
        } else if is("bearer") && self.rules().takes_tokens {
            self.noted("token", "", address, self.check_token(credentials, address).await)?
        } else if is(tickets::SCHEME) && self.0.cluster.node().is_some() {
            Login::lasting(self.of_ticket(credentials).await?)
        } else {
            self.of_connection(extensions.get(), address)?
        };
        match headers.get(TEAM_HEADER) {
            Some(team) => self.as_team(login, String::from_utf8_lossy(team.as_bytes()).trim()),
            None => Ok(login),
        }
    }

    /// The same login as a team of its user.
    ///
    /// # Errors
    ///
    /// The user may not act as that team.
    pub fn as_team(&self, Login { caller: user, proof, .. }: Login, team: &str) -> Result<Login, LoginError> {
        let (cluster, team) = (self.cluster(), Principal::group(team));
        if let Err(refusal) = cluster.check_acting(&user.principal, &team) {
            cluster.audit(
                cluster.event(AuditKind::Denial, &user, TEAM_HEADER).on("TEAM", team.name()).with(&refusal),
            );
            return Err(LoginError::WrongTeam(refusal));
        }
        let caller =
            Caller { member: Some(user.principal.as_str().into()), ..Caller::new(team, user.address) };
        Ok(Login { caller, proof, member: Some(user.principal) })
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
    ) -> Result<Login, LoginError> {
        let login = |principal| Login::new(Caller::new(principal, address), Proof::Password(password.into()));
        self.noted(
            "password",
            user,
            address,
            self.check_password_with_reason(user, password).await.map(login),
        )
    }

    /// The caller of a protocol that has one field for passwords and bearer tokens.
    ///
    /// # Errors
    ///
    /// It is neither.
    pub async fn of_secret(&self, user: &str, secret: &str, address: IpAddr) -> Result<Login, LoginError> {
        let rules = self.rules();
        if rules.takes_tokens {
            let checked = self.check_token(secret, address).await;
            if checked.is_ok() || !rules.takes_passwords || user.is_empty() {
                return self.noted("token", "", address, checked);
            }
        }
        self.of_password(user, secret, address).await
    }

    pub(crate) fn cluster(&self) -> &Cluster {
        &self.0.cluster
    }

    pub(crate) async fn check_password(&self, user: &str, password: &str) -> Result<(), LoginError> {
        self.check_password_with_reason(user, password).await.map(drop).map_err(|(error, _)| error)
    }

    async fn check_password_with_reason(
        &self,
        user: &str,
        password: &str,
    ) -> Result<Principal, (LoginError, String)> {
        let node = self.0.cluster.node().ok_or((LoginError::WrongPassword, String::new()))?;
        self.0.passwords.check(node, user, password).await
    }

    async fn check_token(&self, token: &str, address: IpAddr) -> Result<Login, (LoginError, String)> {
        let (node, token) = (
            self.0.cluster.node().cloned().ok_or((LoginError::WrongToken, String::new()))?,
            token.to_owned(),
        );
        let checked = tokio::task::spawn_blocking(move || node.user_of_token(&token)).await;
        let identity = checked
            .unwrap_or_else(|error| Err(error.to_string()))
            .map_err(|reason| (LoginError::WrongToken, reason))?;
        Ok(Login::until(Caller::new(identity.principal, address), identity.expires.0))
    }

    /// Takes an attempt to the audit log. `user` is the name that it claims, and the text of an error its reason.
    fn noted(
        &self,
        way: &str,
        user: &str,
        address: IpAddr,
        attempt: Result<Login, (LoginError, String)>,
    ) -> Result<Login, LoginError> {
        let cluster = self.cluster();
        cluster.audit(match &attempt {
            Ok(login) => cluster.event(AuditKind::Login, &login.caller, way),
            Err((_, reason)) => {
                let mut event = cluster
                    .event(AuditKind::FailedLogin, &Caller::new(Principal::user(user), address), way)
                    .with(reason);
                event.user.retain(|_| !user.is_empty());
                event
            }
        });
        attempt.map_err(|(error, _)| error)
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
    ) -> Result<Login, LoginError> {
        let rules = self.rules();
        if let (Some(certificate), Some(mapping)) = (certificate, &rules.certificates) {
            let name = ottla_tls::distinguished_name(&certificate.0).unwrap_or_default();
            let user = mapping
                .apply(&name)
                .map_err(|error| (LoginError::WrongCertificate(error.to_string()), error.to_string()));
            return self.noted(
                "certificate",
                "",
                address,
                user.map(|user| Login::lasting(Caller::new(Principal::user(&user), address))),
            );
        }
        if !rules.is_required {
            return Ok(Login::lasting(Caller::new(Principal::anonymous(), address)));
        }
        Err(LoginError::Missing(match (rules.takes_passwords, rules.takes_tokens) {
            (true, true) => "a Kafka user name and password (HTTP Basic), or a bearer token",
            (true, false) => "a Kafka user name and password (HTTP Basic)",
            (false, true) => "a bearer token",
            (false, false) if rules.certificates.is_some() => "a client certificate",
            (false, false) => {
                "the node has no SASL listener, so enable TLS and ssl.client.auth on this port, and \
                 present a client certificate"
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
        Ok(logins.of_request(&headers, &Extensions::new()).await?.caller.principal.name().to_owned())
    }

    fn basic(login: &str) -> String {
        format!("basic  {}", BASE64_STANDARD.encode(login))
    }

    #[tokio::test]
    async fn each_scheme_names_its_user() {
        let ticket = tickets::issue(&FakeNode::with_acls(&[]), &caller("ann"), tickets::LOCAL);
        for authorization in [&basic("ann:ann-secret"), &basic("ANN:ann-secret"), "Bearer ann-token", &ticket]
        {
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
