//! Finds out who sends a request, and keeps the clients of each user.
//!
//! A node checks logins itself, and its clients act for a user at the browser's address. Other clusters get the user's name and password
//! by SASL.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::ConnectInfo;
use axum::http::request::Parts;
use ottla_client::ConfigError;
use ottla_client::admin::DescribeClusterOptions;
use ottla_http::server::ClientAddress;
use ottla_sasl::Secret;
use ottla_service::{Caller, Login, LoginError, Principal, ServiceContext, random_text};
use ottla_wire::ErrorCode;
use parking_lot::Mutex;
use rustix::rand::{GetRandomFlags, getrandom};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::access::ClusterAccess;
use super::config::{ClusterConfig, ServerConfig, ServicePorts, SignIn};
use super::error::ApiError;
use super::oidc::{Grant, OidcConfig};
use super::sampler::Sampler;
use crate::core::history::History;

/// The maximum number of sessions of one user, and of callers with clients. A new one replaces the one that was idle for longest.
const SESSIONS_MAX: usize = 64;

/// The same for the sessions of all users of a node. Those of another cluster have clients of their own, and so the lower limit.
const NODE_SESSIONS_MAX: usize = 10_000;

/// How long a session may be idle before it ends.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(12 * 60 * 60);

/// How long the clients of a node's caller stay after its last request.
const CLIENTS_IDLE_MAX: Duration = Duration::from_secs(2 * 60);

/// How long another cluster is sampled with a user's login after that user's last request.
const SAMPLING_IDLE_MAX: Duration = Duration::from_secs(15 * 60);

/// How often the browser gets the session's cookie again, with a later expiry.
const RENEWAL: Duration = Duration::from_secs(60 * 60);

/// Sign-ins at the same time. The cluster delays its answer to a wrong password.
const SIGN_INS_MAX: usize = 4;

/// The sessions of a console.
pub(super) struct Sessions {
    cluster: ClusterConfig,
    ports: ServicePorts,
    sign_in: SignIn,
    /// The surrounding node, if the cluster is its own.
    node: Option<ServiceContext>,
    /// The samples that all users of that node share.
    node_sampler: Option<Arc<Sampler>>,
    pub(super) oidc: Option<OidcConfig>,
    /// The clients that visitors share if there is no sign-in.
    open: Option<Arc<ClusterAccess>>,
    by_token: Mutex<HashMap<String, Session>>,
    /// The clients that act for the node's callers, with the time of their last request.
    by_caller: Mutex<HashMap<Caller, (Arc<ClusterAccess>, Instant)>>,
    sign_ins: Semaphore,
}

/// The session of a signed-in user.
#[derive(Clone)]
struct Session {
    user: String,
    login: SessionLogin,
    used: Instant,
    /// When the browser last got its cookie.
    renewed: Instant,
}

#[derive(Clone)]
enum SessionLogin {
    /// The node checks it again and again, so that the session ends with the password.
    Password(Secret),
    /// The provider is asked again when it expires. Requests wait for that together, since a refresh token may count only once.
    Provider(Arc<tokio::sync::Mutex<Grant>>),
    /// Clients that log in to another cluster.
    Clients(Arc<ClusterAccess>),
}

/// The sender of a request.
pub(super) struct Visitor {
    /// None if there is no sign-in.
    pub(super) user: Option<String>,
    pub(super) access: Arc<ClusterAccess>,
    /// None unless the node has checked it.
    pub(super) login: Option<Login>,
}

impl Sessions {
    /// No sessions yet. Must be called within a runtime.
    ///
    /// # Errors
    ///
    /// A setting of the clients is wrong.
    pub(super) fn new(config: &ServerConfig) -> Result<Self, ConfigError> {
        let ServerConfig { cluster, ports, sign_in, context: node, oidc, .. } = config.clone();
        let admin = node.as_ref().map(|node| super::access::admin(node.cluster.own(), &[])).transpose()?;
        let node_sampler = admin.map(|admin| Sampler::new(admin, config.node.as_ref(), Arc::default()));
        let open = match (&sign_in, node.as_ref().zip(node_sampler.as_ref())) {
            (SignIn::Sasl(_), _) => None,
            (SignIn::None, Some((node, sampler))) => {
                Some(ClusterAccess::acting_for(&node.cluster, &ports, &Caller::local_anonymous(), sampler)?)
            }
            (SignIn::None, None) => Some(ClusterAccess::new(&cluster, &ports, Vec::new(), Arc::default())?),
        };
        Ok(Self {
            cluster,
            ports,
            sign_in,
            node,
            oidc,
            node_sampler,
            open: open.map(Arc::new),
            by_token: Mutex::default(),
            by_caller: Mutex::default(),
            sign_ins: Semaphore::new(SIGN_INS_MAX),
        })
    }

    /// The services of the cluster.
    pub(super) const fn ports(&self) -> &ServicePorts {
        &self.ports
    }

    /// Ends idle sessions, and frees what past visitors have left.
    pub(super) fn expire(&self) {
        self.by_token.lock().retain(|_, session| session.used.elapsed() < IDLE_MAX);
        let mut callers = self.by_caller.lock();
        callers.retain(|_, (_, used)| used.elapsed() < CLIENTS_IDLE_MAX);
        callers.values().for_each(|(access, _)| access.drop_old_view());
    }

    /// The one sampler of the cluster. If the console has no login of its own there, each recent user has one.
    pub(super) fn samplers(&self) -> Vec<Arc<Sampler>> {
        if let Some(shared) = self.node_sampler.as_ref().or_else(|| Some(&self.open.as_ref()?.sampler)) {
            return vec![Arc::clone(shared)];
        }

        let sessions = self.by_token.lock();
        let recent = sessions.values().filter(|session| session.used.elapsed() < SAMPLING_IDLE_MAX);
        let by_user: HashMap<_, _> =
            recent.filter_map(|session| Some((&session.user, &session.clients()?.sampler))).collect();
        by_user.into_values().cloned().collect()
    }

    /// The session of a token.
    fn get(&self, token: &str) -> Option<Session> {
        let mut sessions = self.by_token.lock();
        let session = sessions.get_mut(token).filter(|session| session.used.elapsed() < IDLE_MAX)?;
        session.used = Instant::now();
        Some(session.clone())
    }

    /// Whether the response must set the session's cookie again, so that it does not expire. Calls after that return false for an hour.
    pub(super) fn is_renewal_due(&self, token: &str) -> bool {
        let mut sessions = self.by_token.lock();
        let is_due = |session: &&mut Session| {
            session.used.elapsed() < IDLE_MAX && session.renewed.elapsed() >= RENEWAL
        };
        let session = sessions.get_mut(token).filter(is_due);
        session.map(|session| session.renewed = Instant::now()).is_some()
    }

    /// The sender of a request with this token. Without a session, a node also takes the logins of its other ports.
    ///
    /// # Errors
    ///
    /// The user must sign in first.
    pub(super) async fn visitor(&self, head: &Parts, token: Option<&str>) -> Result<Visitor, ApiError> {
        let address = address_of(head);
        if let Some(open) = &self.open {
            // ACLs may name hosts.
            let access =
                match self.node.as_ref().filter(|node| node.cluster.has_acls() && !address.is_loopback()) {
                    Some(node) => self.access_for(node, Caller::new(Principal::anonymous(), address))?,
                    None => Arc::clone(open),
                };
            return Ok(Visitor { user: None, access, login: None });
        }
        let unknown = || ApiError::new(401, "sign in first");
        let session = token.and_then(|token| self.get(token)).map(|session| (session.user, session.login));
        let (node, caller) = match (&self.node, session) {
            (_, Some((user, SessionLogin::Clients(access)))) => {
                return Ok(Visitor { user: Some(user), access, login: None });
            }
            (None, _) => return Err(unknown()),
            (Some(node), Some((user, SessionLogin::Password(password)))) => {
                let caller = node.logins.of_password(&user, password.expose(), address).await;
                if let (Err(LoginError::WrongPassword), Some(token)) = (&caller, token) {
                    self.sign_out(token);
                }
                (node, caller)
            }
            (Some(node), Some((_, SessionLogin::Provider(grant)))) => {
                let login = Box::pin(self.login_of(&grant, address)).await;
                token.filter(|_| login.is_none()).into_iter().for_each(|token| self.sign_out(token));
                (node, Ok(login.ok_or_else(unknown)?))
            }
            (Some(node), None) => (node, node.logins.of_request(&head.headers, &head.extensions).await),
        };

        // The login of a request without a session has its team already.
        let caller = caller.and_then(|login| match head.headers.get(ottla_service::TEAM_HEADER) {
            Some(team) if !login.caller.principal.is_group() => {
                node.logins.as_team(login, String::from_utf8_lossy(team.as_bytes()).trim())
            }
            _ => Ok(login),
        });
        match caller {
            Ok(login) if !login.caller.is_anonymous() => {
                // A team must not get the role of a user with its name.
                let principal = &login.caller.principal;
                let user =
                    Some(if principal.is_group() { principal.as_str() } else { principal.name() }.to_owned());
                Ok(Visitor { user, access: self.access_for(node, login.caller.clone())?, login: Some(login) })
            }
            Ok(_) | Err(LoginError::Missing(_)) => Err(unknown()),
            Err(error) => Err(error.into()),
        }
    }

    async fn login_of(&self, grant: &tokio::sync::Mutex<Grant>, address: IpAddr) -> Option<Login> {
        let mut grant = grant.lock().await;
        if grant.expires_ms <= ottla_io::now_ms() {
            let renewed = self.oidc.as_ref()?.renew(&grant).await;
            *grant = renewed.inspect_err(|cause| tracing::info!(user = %grant.principal, cause, "a session of the console has ended")).ok()?;
        }

        // The account may be disabled by now, or its name taken by a new user of the cluster.
        let grant = self.identified(Ok(grant.clone())).await.ok()?;
        Some(Login::until(Caller::new(grant.principal, address), grant.expires_ms))
    }

    /// The grant with the canonical name of its user, if the node admits that user.
    async fn identified(&self, grant: Result<Grant, String>) -> Result<Grant, String> {
        let mut grant = grant?;
        let node = self
            .node
            .as_ref()
            .and_then(|node| node.cluster.node().cloned())
            .ok_or("the console has no node")?;

        let user = grant.principal.clone();
        grant.principal = tokio::task::spawn_blocking(move || node.identify(user))
            .await
            .map_err(|error| error.to_string())??;
        Ok(grant)
    }

    /// Where the browser of this session signs out at the provider, which would otherwise admit its next user without a password.
    pub(super) async fn provider_sign_out(&self, token: &str) -> Option<String> {
        let SessionLogin::Provider(grant) = self.get(token)?.login else { return None };
        grant.lock().await.sign_out_url.clone()
    }

    /// Begins a session for a user whom the provider has admitted, or says why it has not. Both go to the audit log.
    pub(super) async fn sign_in_by_provider(
        &self,
        head: &Parts,
        grant: Result<Grant, String>,
    ) -> Result<String, String> {
        let grant = self.identified(grant).await;
        if let Some(ServiceContext { cluster, .. }) = &self.node {
            let caller = Caller::new(
                grant.as_ref().map_or_else(|_| Principal::anonymous(), |grant| grant.principal.clone()),
                address_of(head),
            );
            cluster.audit(match &grant {
                Ok(_) => cluster.event(ottla_service::AuditKind::Login, &caller, "OpenID"),
                Err(cause) => {
                    cluster.event(ottla_service::AuditKind::FailedLogin, &caller, "OpenID").with(cause)
                }
            });
        }
        let grant = grant?;
        Ok(self.begin(grant.principal.clone().name(), SessionLogin::Provider(Arc::new(grant.into()))))
    }

    /// The surrounding node, if the cluster is its own.
    pub(super) const fn node(&self) -> Option<&ServiceContext> {
        self.node.as_ref()
    }

    fn access_for(&self, node: &ServiceContext, caller: Caller) -> Result<Arc<ClusterAccess>, ConfigError> {
        let mut callers = self.by_caller.lock();
        // The trail names the member for whom a team's clients were made.
        let is_same = |(access, _): &(Arc<ClusterAccess>, _)| {
            access.caller.as_ref().is_some_and(|known| known.member == caller.member)
        };
        let access = match callers.remove(&caller).filter(is_same) {
            Some((access, _)) => access,
            None => {
                let sampler = self.node_sampler.as_ref().expect("a node has a sampler");
                Arc::new(ClusterAccess::acting_for(&node.cluster, &self.ports, &caller, sampler)?)
            }
        };
        if callers.len() >= SESSIONS_MAX {
            let oldest = callers.iter().min_by_key(|(_, (_, used))| *used).map(|(caller, _)| caller.clone());
            oldest.and_then(|oldest| callers.remove(&oldest));
        }
        callers.insert(caller, (Arc::clone(&access), Instant::now()));
        Ok(access)
    }

    /// Begins a session if the cluster accepts name and password, and returns its token.
    ///
    /// # Errors
    ///
    /// The cluster refuses them, or does not answer.
    pub(super) async fn sign_in(&self, head: &Parts, user: &str, password: &str) -> Result<String, ApiError> {
        let SignIn::Sasl(mechanisms) = &self.sign_in else {
            return Err(ApiError::bad_request("this console has no sign-in"));
        };
        let wrong = || ApiError::new(403, "the cluster does not accept this name and password");
        if let Some(node) = &self.node {
            return match node.logins.of_password(user, password, address_of(head)).await {
                Ok(login) => {
                    Ok(self.begin(login.caller.principal.name(), SessionLogin::Password(password.into())))
                }
                Err(LoginError::WrongPassword) => Err(wrong()),
                Err(error) => Err(error.into()),
            };
        }
        let busy = || ApiError::new(503, "too many users are signing in; try again in a moment");
        let _turn = self.sign_ins.try_acquire().map_err(|_| busy())?;
        let mut refusal = ApiError::new(403, "the node has no SASL mechanism for names and passwords");
        for mechanism in mechanisms {
            let login = login(mechanism, user, password);
            let access = ClusterAccess::new(&self.cluster, &self.ports, login, self.history_of(user))?;
            match access.admin.describe_cluster(DescribeClusterOptions::default()).await {
                Ok(_) => return Ok(self.begin(user, SessionLogin::Clients(Arc::new(access)))),
                // The user may exist for another mechanism.
                Err(error) if error.code() == ErrorCode::SaslAuthenticationFailed => refusal = wrong(),
                Err(error) => return Err(error.into()),
            }
        }
        Err(refusal)
    }

    /// The graphs of the user's other session, if there is one.
    fn history_of(&self, user: &str) -> Arc<Mutex<History>> {
        let sessions = self.by_token.lock();
        let known = sessions.values().find(|session| session.user == user).and_then(Session::clients);
        known.map_or_else(Arc::default, |access| Arc::clone(&access.sampler.history))
    }

    fn begin(&self, user: &str, login: SessionLogin) -> String {
        let token = random_text::<32>();
        let now = Instant::now();
        let session = Session { user: user.to_owned(), login, used: now, renewed: now };
        let mut sessions = self.by_token.lock();
        let count_of = |user: &str| sessions.values().filter(|session| session.user == user).count();
        let is_full = sessions.len() >= if self.node.is_some() { NODE_SESSIONS_MAX } else { SESSIONS_MAX };
        if is_full || count_of(user) >= SESSIONS_MAX {
            // A user's own sessions go before those of others.
            let oldest = sessions
                .iter()
                .min_by_key(|(_, session)| (session.user != user, session.used))
                .map(|(token, _)| token.clone());
            oldest.and_then(|oldest| sessions.remove(&oldest));
        }
        sessions.insert(token.clone(), session);
        token
    }

    /// Ends a session, and with the user's last one its clients.
    pub(super) fn sign_out(&self, token: &str) {
        let mut sessions = self.by_token.lock();
        if let Some(Session { user, .. }) = sessions.remove(token)
            && sessions.values().all(|session| session.user != user)
        {
            self.by_caller.lock().retain(|caller, _| caller.principal.name() != user);
        }
    }
}

impl Session {
    const fn clients(&self) -> Option<&Arc<ClusterAccess>> {
        match &self.login {
            SessionLogin::Clients(access) => Some(access),
            SessionLogin::Password(_) | SessionLogin::Provider(_) => None,
        }
    }
}

/// The address of the browser, or of a proxy in front of the console.
fn address_of(head: &Parts) -> IpAddr {
    let client = head.extensions.get::<ConnectInfo<ClientAddress>>();
    client.map_or_else(|| Ipv4Addr::UNSPECIFIED.into(), |client| client.0.0.ip().to_canonical())
}

/// The client configuration for a login by name and password.
fn login(mechanism: &str, user: &str, password: &str) -> Vec<(String, String)> {
    let module = if mechanism == "PLAIN" { "plain.PlainLoginModule" } else { "scram.ScramLoginModule" };
    let quoted = |text: &str| text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
    let jaas = format!(
        "org.apache.kafka.common.security.{module} required username=\"{}\" password=\"{}\";",
        quoted(user),
        quoted(password)
    );
    vec![("sasl.mechanism".to_owned(), mechanism.to_owned()), ("sasl.jaas.config".to_owned(), jaas)]
}

/// Random bytes of the operating system.
pub(crate) fn random_bytes() -> [u8; 32] {
    let mut bytes = [0; 32];
    let filled = getrandom(&mut bytes, GetRandomFlags::empty());
    // The kernel fills up to 256 bytes at once.
    assert_eq!(filled, Ok(bytes.len()), "no random bytes");
    bytes
}

#[cfg(test)]
impl Sessions {
    /// Begins a session without a login.
    pub(super) fn begin_for_test(&self, user: &str) -> String {
        let access =
            ClusterAccess::new(&self.cluster, &self.ports, Vec::new(), self.history_of(user)).unwrap();
        self.begin(user, SessionLogin::Clients(Arc::new(access)))
    }
}

#[cfg(test)]
mod tests {
    use ottla_service::LoginRules;
    use ottla_service::testing::FakeNode;

    use super::*;

    fn sessions(sign_in: SignIn) -> Sessions {
        Sessions::new(&ServerConfig::for_test(sign_in)).unwrap()
    }

    fn of_node(sign_in: SignIn) -> Sessions {
        let rules = LoginRules { takes_passwords: true, takes_tokens: true, ..LoginRules::default() };
        let context = Some(ServiceContext::new("console", FakeNode::with_acls(&[]).cluster(), rules));
        Sessions::new(&ServerConfig { context, ..ServerConfig::for_test(sign_in) }).unwrap()
    }

    fn head(address: [u8; 4], authorization: &str) -> Parts {
        let request = axum::http::Request::builder().header("authorization", authorization);
        request.extension(ConnectInfo(ClientAddress((address, 1).into()))).body(()).unwrap().into_parts().0
    }

    /// The user of a request, or the status of its refusal.
    async fn user(
        sessions: &Sessions,
        authorization: &str,
        token: Option<&str>,
    ) -> Result<Option<String>, u16> {
        let visitor = sessions.visitor(&head([10, 0, 0, 7], authorization), token).await;
        visitor.map(|visitor| visitor.user).map_err(|error| error.status)
    }

    #[tokio::test]
    async fn console_without_sign_in_ignores_the_login_of_a_proxy() {
        assert_eq!(user(&sessions(SignIn::None), "", None).await, Ok(None));
        assert_eq!(user(&of_node(SignIn::None), "Basic YTpi", None).await, Ok(None));
    }

    #[tokio::test(start_paused = true)]
    async fn sessions_end_by_sign_out_and_when_idle() {
        let sessions = sessions(SignIn::Sasl(vec!["PLAIN".to_owned()]));
        assert_eq!(user(&sessions, "", None).await, Err(401));
        let (ann, bob) = (sessions.begin_for_test("ann"), sessions.begin_for_test("bob"));
        assert_eq!(user(&sessions, "", Some(&ann)).await, Ok(Some("ann".to_owned())));
        sessions.sign_out(&ann);
        assert!(sessions.get(&ann).is_none() && sessions.get(&bob).is_some());
        tokio::time::advance(IDLE_MAX).await;
        assert!(sessions.get(&bob).is_none() && sessions.samplers().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn new_session_replaces_the_longest_idle_one() {
        let sessions = sessions(SignIn::Sasl(Vec::new()));
        let first = sessions.begin_for_test("ann");
        for _ in 0..SESSIONS_MAX {
            tokio::time::advance(Duration::from_secs(1)).await;
            sessions.begin_for_test("ann");
        }
        assert_eq!(sessions.by_token.lock().len(), SESSIONS_MAX);
        assert!(sessions.get(&first).is_none());
        assert_eq!(sessions.samplers().len(), 1, "one user's graphs are drawn once");
    }

    #[tokio::test]
    async fn programs_send_their_login_with_each_request() {
        let sessions = of_node(SignIn::Sasl(Vec::new()));
        for (authorization, expected) in [
            ("Basic YW5uOmFubi1zZWNyZXQ=", Ok("ann")),
            ("Bearer ann-token", Ok("ann")),
            ("Basic YW5uOmE=", Err(401)),
            ("", Err(401)),
        ] {
            let expected = expected.map(|name| Some(name.to_owned()));
            assert_eq!(user(&sessions, authorization, None).await, expected, "{authorization}");
        }
        assert_eq!(sessions.by_caller.lock().len(), 1);
    }

    #[tokio::test]
    async fn each_address_of_a_user_has_its_own_clients() {
        let sessions = of_node(SignIn::Sasl(Vec::new()));
        let (home, office) = (head([10, 0, 0, 7], ""), head([10, 0, 0, 8], ""));
        assert_eq!(sessions.sign_in(&home, "ann", "wrong").await.map_err(|error| error.status), Err(403));
        let token = sessions.sign_in(&home, "ann", "ann-secret").await.unwrap();
        for head in [&home, &office, &home] {
            assert!(sessions.visitor(head, Some(&token)).await.is_ok());
        }
        assert_eq!(sessions.by_caller.lock().len(), 2);
        assert_eq!(sessions.samplers().len(), 1, "all callers share the samples");
        sessions.sign_out(&token);
        sessions.expire();
        assert!(sessions.by_caller.lock().is_empty());
    }

    #[tokio::test]
    async fn session_ends_with_its_password() {
        let sessions = of_node(SignIn::Sasl(Vec::new()));
        let token = sessions.begin("ann", SessionLogin::Password("former".into()));
        assert_eq!(user(&sessions, "", Some(&token)).await, Err(401));
        assert!(sessions.get(&token).is_none());
    }

    #[test]
    fn names_and_passwords_are_escaped() {
        let [_, (key, jaas)] = &login("PLAIN", "ann", "a\" b=\"\\")[..] else { panic!("two keys") };
        assert_eq!(key, "sasl.jaas.config");
        assert!(jaas.ends_with(r#"username="ann" password="a\" b=\"\\";"#), "{jaas}");
    }
}
