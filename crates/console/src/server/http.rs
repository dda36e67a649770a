//! Routes HTTP requests to the API and to the files of the page.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::{AppendHeaders, IntoResponse, Redirect, Response};
use futures_util::future::join_all;
use ottla_http::server::{BodyError, BodyLimits, Listener, read_body};
use ottla_registry::api::{Method as Verb, Request};
use ottla_service::{AuditKind, ChangeKind};
use serde_json::{Value, json};
use tokio::sync::{Semaphore, watch};

use super::access::ClusterAccess;
use super::audit::Audit;
use super::clusters::{Clusters, Target, config_of};
use super::config::{NodeService, ServerConfig};
use super::error::ApiError;
use super::oidc::OidcConfig;
use super::sessions::{IDLE_MAX, Sessions, Visitor};
use super::{assets, guard, mcp, metrics, sampler};
use crate::api::places::Places;
use crate::api::{self, Context, Services};
use crate::core::audit::Change;
use crate::core::map_tiles::MapTiles;
use crate::core::roles::{Role, Roles};
use crate::mcp::McpServer;

const BODY_BYTES_MAX: usize = 8 << 20;
const BODY_LIMITS: BodyLimits = BodyLimits {
    bytes_max: BODY_BYTES_MAX,
    refused_bytes_max: BODY_BYTES_MAX,
    timeout: Duration::from_secs(30),
};

/// Requests that are handled at the same time; others wait.
const REQUESTS_MAX: usize = 32;

/// Searches and live views of one user at the same time.
const READERS_MAX: usize = 16;

/// Boards that one user has open. They stay open for days, so they must not use up the places of searches.
const VIEWERS_MAX: usize = 32;

/// The prefix of the names of session cookies.
const COOKIE: &str = "ottla-console";

/// The state that all requests for a cluster share.
pub(super) struct Console {
    /// The cluster's name, unless it is the console's own.
    pub(super) cluster: Option<String>,
    /// The names of the other clusters, for the list in the page.
    clusters: Arc<[String]>,
    /// The port of its listener.
    port: u16,
    has_tls: bool,
    /// The other ports of the node.
    node_services: Vec<NodeService>,
    pub(super) sessions: Arc<Sessions>,
    services: Arc<Services>,
    pub(super) roles: Roles,
    pub(super) audit: Arc<Audit>,
    pub(super) mcp: McpServer,
    turns: Semaphore,
    map_tiles: Option<MapTiles>,
}

impl Console {
    /// Must be called within a runtime.
    pub(super) fn new(config: ServerConfig, address: SocketAddr, audit: Arc<Audit>) -> io::Result<Self> {
        let sessions = Arc::new(Sessions::new(&config).map_err(io::Error::other)?);
        let ServerConfig {
            cluster,
            tls,
            roles,
            masks,
            map_tiles,
            allows_mcp_changes,
            is_built_in,
            create_pipeline,
            node,
            context,
            services: node_services,
            questions,
            others,
            ..
        } = config;
        let node_access = context.as_ref().map(|context| ClusterAccess::of_node(context.cluster.own()));
        // One processor stays free, so that clients of the node do not wait for searches.
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let search_threads = processors.saturating_sub(1).max(1);
        let services = Services {
            bootstrap_servers: cluster.bootstrap_servers,
            masks,
            is_built_in,
            create_pipeline,
            readers: Places::new(READERS_MAX),
            viewers: Places::new(VIEWERS_MAX),
            board_changes: tokio::sync::Mutex::default(),
            demo: tokio::sync::Mutex::default(),
            questions,
            node,
            node_access: node_access.transpose().map_err(io::Error::other)?,
            search_threads,
            search_turns: Semaphore::new(search_threads),
            keys: context.as_ref().and_then(|context| context.keys.clone()),
            cluster: context.map(|context| context.cluster),
        };
        Ok(Self {
            cluster: None,
            clusters: others.into_iter().map(|other| other.name).collect(),
            port: address.port(),
            has_tls: tls.is_some(),
            node_services,
            sessions,
            services: Arc::new(services),
            roles,
            audit,
            mcp: McpServer::new(allows_mcp_changes),
            turns: Semaphore::new(REQUESTS_MAX),
            map_tiles,
        })
    }

    /// None if no role names the visitor.
    pub(super) fn role_of(&self, visitor: &Visitor) -> Option<Role> {
        match self.sessions.node().zip(visitor.access.caller.as_ref()) {
            Some((node, caller)) => {
                self.roles.of_principal(&caller.principal, node.cluster.authorizer().as_deref())
            }
            None => self.roles.of(visitor.user.as_deref()),
        }
    }

    /// The context of a visitor's requests.
    pub(super) fn context(&self, visitor: Visitor) -> Context {
        let role = self.role_of(&visitor);
        let Visitor { user, access, .. } = visitor;
        Context {
            access,
            services: Arc::clone(&self.services),
            user,
            role,
            sees_all: role == Some(Role::Administer),
        }
    }

    /// The `Set-Cookie` header for a session's token. The cookie lasts as long as a session may be idle.
    fn cookie(&self, name: &str, token: &str) -> String {
        let seconds = if token.is_empty() { 0 } else { IDLE_MAX.as_secs() };
        let secure = if self.has_tls { "; Secure" } else { "" };
        format!("{name}={token}; Path=/; HttpOnly; SameSite=Strict; Max-Age={seconds}{secure}")
    }
}

pub(super) async fn serve(
    config: ServerConfig,
    listener: Listener,
    stopped: watch::Receiver<bool>,
) -> io::Result<()> {
    let context = config.context.clone();
    let clusters = Arc::new(open(config, listener.address())?);
    let samplers = clusters
        .all()
        .map(|console| sampler::run(Arc::clone(&console.sessions), console.services.node.clone()));
    // Each has its own, since a cluster may be slow to answer.
    let samplers = join_all(samplers.collect::<Vec<_>>());
    let routes = Router::new().fallback(route).with_state(Arc::clone(&clusters));
    let routes = match context {
        Some(context) => context.counted(routes),
        None => routes,
    };
    tokio::select! {
        answered = listener.answer(routes, stopped) => answered,
        _ = samplers => Ok(()),
    }
}

/// The consoles of all clusters. One that is configured wrongly is left out.
fn open(config: ServerConfig, address: SocketAddr) -> io::Result<Clusters<Console>> {
    let audit = Arc::new(Audit::new(config.context.as_ref().map(|context| context.cluster.own())));
    let others = config.others.iter().filter_map(|other| {
        let console = config_of(other, &config).and_then(|config| {
            Console::new(config, address, Arc::clone(&audit)).map_err(|error| error.to_string())
        });
        let console =
            console.inspect_err(|error| tracing::warn!("the console does not show {}: {error}", other.name));
        Some((other.name.clone(), console.ok()?))
    });
    let others: Vec<(String, Console)> = others.collect();
    let names: Arc<[String]> = others.iter().map(|(name, _)| name.clone()).collect();
    let own = Console { clusters: Arc::clone(&names), ..Console::new(config, address, audit)? };
    let others = others.into_iter().map(|(name, console)| {
        let named = Console { cluster: Some(name.clone()), clusters: Arc::clone(&names), ..console };
        (name, named)
    });
    Ok(Clusters::new(own, others))
}

async fn route(State(clusters): State<Arc<Clusters<Console>>>, request: axum::extract::Request) -> Response {
    let path = request.uri().path().to_owned();
    match clusters.find(&path) {
        Target::Cluster(console, path) => handle(console, path, request).await,
        Target::Slash(path) => Redirect::permanent(&path).into_response(),
    }
}

/// Handles a request whose address has this path below the cluster's page.
async fn handle(console: &Console, path: &str, request: axum::extract::Request) -> Response {
    let (head, body) = request.into_parts();
    if let Err(refusal) = guard::check(&head.method, path, &head.headers) {
        return refusal.into_response();
    }
    if path == "/mcp" {
        return Box::pin(mcp::serve(console, &head, body)).await;
    }
    let cookie = cookie_name(&head.headers, console.port, console.cluster.as_deref());
    let token = token(&head.headers, &cookie);
    if path == "/metrics" {
        return metrics::serve(&console.sessions, console.services.node.as_ref(), &head, token).await;
    }
    if let (Some(oidc), Some(step)) = (&console.sessions.oidc, path.strip_prefix("/oidc/")) {
        return Box::pin(by_provider(console, oidc, &head, step, &cookie)).await;
    }
    if !path.starts_with("/api/") {
        return assets::serve(path, &head.headers, console.map_tiles.as_ref());
    }
    // The semaphore is never closed.
    let _turn = console.turns.acquire().await;
    let answered = async {
        let request = read(&head.method, path, head.uri.query().unwrap_or_default(), body).await?;
        answer(console, &head, &request, &cookie, token).await
    };
    let mut response = answered.await.unwrap_or_else(ApiError::into_response);
    let headers = response.headers_mut();
    // A response to sign-in or sign-out has its own cookie.
    if let Some(token) = token.filter(|token| console.sessions.is_renewal_due(token))
        && !headers.contains_key(header::SET_COOKIE)
        && let Ok(cookie) = HeaderValue::from_str(&console.cookie(&cookie, token))
    {
        headers.insert(header::SET_COOKIE, cookie);
    }
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

async fn read(method: &Method, path: &str, query: &str, body: Body) -> Result<Request, ApiError> {
    let verb = match method.as_str() {
        "GET" | "HEAD" => Verb::Get,
        "POST" => Verb::Post,
        "PUT" => Verb::Put,
        "DELETE" => Verb::Delete,
        other => return Err(ApiError::new(405, format!("the method {other} is not supported"))),
    };
    let body = read_body(body, &BODY_LIMITS).await.map_err(|error| match error {
        BodyError::TooLong { .. } => {
            let limit = BODY_BYTES_MAX >> 20;
            ApiError::new(
                413,
                format!("the request is longer than {limit} MiB; ottla produce sends longer messages"),
            )
        }
        BodyError::Late(_) => ApiError::new(408, error.to_string()),
        BodyError::BrokenOff(_) => ApiError::new(400, error.to_string()),
    })?;
    Ok(Request::new(verb, path, query, body))
}

async fn answer(
    console: &Console,
    head: &Parts,
    request: &Request,
    cookie: &str,
    token: Option<&str>,
) -> Result<Response, ApiError> {
    if request.path.get(1).is_some_and(|part| part == "session") {
        return Box::pin(session(console, head, request, cookie, token)).await;
    }
    let mut visitor = console.sessions.visitor(head, token).await?;
    let (login, context) = (visitor.login.take(), console.context(visitor));
    let answered = async {
        check_role(context.role, request)?;
        let change = Change::of(request, console.cluster.as_deref());
        console
            .audit
            .noting(change, context.user.as_deref(), Box::pin(audited_answer(&context, head, request)))
            .await
    };
    let answered = answered.await;
    let Some((node, login)) = console.sessions.node().zip(login) else { return answered };
    if answered.as_ref().is_err_and(|error| error.status == 403) {
        node.cluster.audit(
            node.cluster
                .event(AuditKind::Denial, &login.caller, head.method.as_str())
                .on("PATH", head.uri.path()),
        );
    }
    answered.map(|response| node.logins.until_end(&login, response))
}

/// Brokers and services audit the changes that reach them. The console itself keeps boards.
async fn audited_answer(context: &Context, head: &Parts, request: &Request) -> Result<Response, ApiError> {
    let changes_board =
        request.method != Verb::Get && request.path.get(1).is_some_and(|part| part == "boards");
    let Some((cluster, caller)) =
        context.services.cluster.as_ref().zip(context.access.caller.as_ref()).filter(|_| changes_board)
    else {
        return api::answer(context, request).await;
    };

    let kind = if request.method == Verb::Delete { ChangeKind::Delete } else { ChangeKind::Update };
    let body = request.object().unwrap_or_default();
    let event =
        cluster.event(AuditKind::Change(kind), caller, head.method.as_str()).on("PATH", head.uri.path());
    let event = event.with(body.get("title").and_then(Value::as_str).unwrap_or_default());
    let audited = cluster.begin_change(event).await.map_err(|cause| ApiError::new(503, cause))?;

    let answered = api::answer(context, request).await;
    match &answered {
        Ok(_) => audited.succeed().await,
        Err(error) => audited.fail(error.status, &error.to_string()).await,
    }
    answered
}

/// The two steps of a sign-in at the provider. They are outside the API, which refuses a browser that comes from another site.
async fn by_provider(
    console: &Console,
    oidc: &OidcConfig,
    head: &Parts,
    step: &str,
    cookie: &str,
) -> Response {
    let host = head.headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let own = oidc
        .console_url
        .clone()
        .unwrap_or_else(|| format!("{}://{host}", if console.has_tls { "https" } else { "http" }));
    let (callback, name) = (format!("{}/oidc/callback", own.trim_end_matches('/')), format!("{cookie}-oidc"));
    let keep = |secret: &str| {
        let (seconds, secure) = (
            if secret.is_empty() { 0 } else { 600 },
            if own.starts_with("https:") { "; Secure" } else { "" },
        );
        (header::SET_COOKIE, format!("{name}={secret}; HttpOnly; SameSite=Lax; Max-Age={seconds}{secure}"))
    };
    let answered = if step == "callback" {
        let request = Request::new(Verb::Get, "", head.uri.query().unwrap_or_default(), Vec::new());
        let [state, code, error] =
            ["state", "code", "error"].map(|name| request.parameter(name).unwrap_or_default());
        let grant = match token(&head.headers, &name).filter(|secret| !secret.is_empty()) {
            None => {
                Err("this browser has not started a sign-in in the last ten minutes; sign in again"
                    .to_owned())
            }
            Some(_) if code.is_empty() => Err(format!("the identity provider responded with {error:.100}")),
            Some(secret) => oidc.finish(secret, &callback, state, code).await,
        };
        let token = console.sessions.sign_in_by_provider(head, grant).await;
        token.map(|token| {
            (
                AppendHeaders([keep(""), (header::SET_COOKIE, console.cookie(cookie, &token))]),
                Redirect::to("../"),
            )
                .into_response()
        })
    } else {
        let secret = ottla_service::random_text::<32>();
        oidc.authorization_url(&secret, &callback)
            .await
            .map(|url| ([keep(&secret)], Redirect::to(&url)).into_response())
    };
    let headers = [(header::CACHE_CONTROL, "no-store"), (header::X_CONTENT_TYPE_OPTIONS, "nosniff")];
    (headers, answered.map_err(|cause| (StatusCode::FORBIDDEN, format!("You are not signed in: {cause}.\n"))))
        .into_response()
}

/// Refuses what the user's role does not include.
fn check_role(role: Option<Role>, request: &Request) -> Result<(), ApiError> {
    let path: Vec<&str> = request.path.iter().skip(1).map(String::as_str).collect();
    Role::needed(request.method, &path).check(role).map_err(|problem| ApiError::new(403, problem))
}

/// Returns the signed-in user, signs in, or signs out.
async fn session(
    console: &Console,
    head: &Parts,
    request: &Request,
    cookie: &str,
    token: Option<&str>,
) -> Result<Response, ApiError> {
    let sessions = &console.sessions;
    let with_cookie = |token: &str, body: Value| {
        (StatusCode::OK, [(header::SET_COOKIE, console.cookie(cookie, token))], body.to_string())
            .into_response()
    };
    match request.method {
        Verb::Get => {
            let visitor = match sessions.visitor(head, token).await {
                Err(error) if error.status == 401 => None,
                visitor => Some(visitor?),
            };
            let (services, ports, is_known) = (&console.services, sessions.ports(), visitor.is_some());
            let caller = visitor.as_ref().and_then(|visitor| visitor.access.caller.as_ref());
            let reads_trail = sessions
                .node()
                .zip(caller)
                .is_some_and(|(node, caller)| node.cluster.reads_audit_trail(caller));
            let role =
                visitor.as_ref().map_or_else(|| console.roles.of(None), |visitor| console.role_of(visitor));
            let user = visitor.and_then(|visitor| visitor.user);
            let tiles = console.map_tiles.as_ref().filter(|_| is_known);
            let state = json!({
                "needsSignIn": !is_known,
                "hasProvider": sessions.oidc.is_some(),
                "hasAudit": reads_trail,
                "hasTeams": sessions.node().is_some_and(|node| node.cluster.has_acls()),
                "user": user,
                "version": env!("CARGO_PKG_VERSION"),
                "role": role.map(Role::name),
                "cluster": console.cluster,
                "clusters": is_known.then_some(&*console.clusters),
                "hasNode": services.node.is_some(),
                "bootstrap": is_known.then_some(&services.bootstrap_servers),
                "hasSchemas": ports.registry.is_some(),
                "hasSql": ports.sql.is_some(),
                "hasConnect": ports.connect.is_some(),
                "mapTiles": tiles.map(|tiles| json!({"url": tiles.url, "attribution": tiles.attribution})),
                "hasQuestions": services.questions.is_some(),
                "services": console.node_services.iter().filter(|_| is_known).map(describe).collect::<Value>(),
            });
            Ok(api::reply(&state))
        }
        Verb::Post | Verb::Put => {
            let body = request.object()?;
            let text = |key: &str| body.get(key).and_then(Value::as_str).unwrap_or_default();
            let token = sessions.sign_in(head, text("user"), text("password")).await?;
            Ok(with_cookie(&token, json!({})))
        }
        Verb::Delete => {
            let at_provider = sessions.provider_sign_out(token.unwrap_or_default()).await;
            token.into_iter().for_each(|token| sessions.sign_out(token));
            Ok(with_cookie("", at_provider.map_or_else(|| json!({}), |url| json!({"signOutUrl": url}))))
        }
    }
}

fn describe(NodeService { name, host, port, is_encrypted }: &NodeService) -> Value {
    json!({"name": name, "host": host, "port": port, "isEncrypted": is_encrypted})
}

/// The name of the session cookie, one for each cluster. It includes a port, because browsers send the cookies of a host to all its ports. The port is the one in
/// the browser's address, which may belong to a container or a proxy.
fn cookie_name(headers: &HeaderMap, listener: u16, cluster: Option<&str>) -> String {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let port = host.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).unwrap_or(listener);
    cluster.map_or_else(|| format!("{COOKIE}-{port}"), |cluster| format!("{COOKIE}-{port}-{cluster}"))
}

/// The session's token in the cookies.
fn token<'a>(headers: &'a HeaderMap, cookie: &str) -> Option<&'a str> {
    let cookies = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut pairs =
        cookies.flat_map(|cookies| cookies.split(';')).filter_map(|pair| pair.trim().split_once('='));
    pairs.find(|(name, _)| *name == cookie).map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    use futures_util::future::BoxFuture;
    use ottla_service::testing::FakeNode;
    use ottla_service::{Caller, LoginRules, ServiceContext};
    use tokio::sync::mpsc;

    use super::*;
    use crate::server::SignIn;
    use crate::{QuestionAnswer, Questions};

    /// A console whose cluster does not exist.
    fn console(sign_in: SignIn) -> Arc<Console> {
        let config = ServerConfig::for_test(sign_in);
        Arc::new(Console::new(config, ([127, 0, 0, 1], 8080).into(), Arc::new(Audit::new(None))).unwrap())
    }

    /// Sends a request as the page does.
    async fn send(console: &Arc<Console>, method: &str, path: &str, body: &str) -> Response {
        let request = axum::http::Request::builder()
            .method(method)
            .uri(path)
            .header("host", "localhost:8080")
            .header("origin", "http://localhost:8080")
            .header("content-type", "application/json")
            .body(Body::from(body.to_owned()));
        let request = request.unwrap();
        let path = request.uri().path().to_owned();
        handle(console, &path, request).await
    }

    /// The status and the body of the response.
    async fn ask(console: &Arc<Console>, method: &str, path: &str, body: &str) -> (u16, String) {
        let response = send(console, method, path, body).await;
        let status = response.status().as_u16();
        let bytes = axum::body::to_bytes(response.into_body(), 1 << 20).await.unwrap();
        (status, String::from_utf8(bytes.to_vec()).unwrap())
    }

    #[tokio::test]
    async fn api_needs_a_sign_in_but_pages_do_not() {
        let console = console(SignIn::Sasl(vec!["PLAIN".to_owned()]));
        assert_eq!(ask(&console, "GET", "/", "").await.0, 200);
        let (status, session) = ask(&console, "GET", "/api/session", "").await;
        assert!(status == 200 && session.contains(r#""needsSignIn":true"#), "{session}");
        assert!(session.contains(r#""bootstrap":null"#), "strangers learn nothing of the cluster: {session}");
        let expected = r#"{"error":{"status":401,"message":"sign in first"}}"#;
        assert_eq!(ask(&console, "GET", "/api/topics", "").await, (401, expected.to_owned()));
        assert_eq!(ask(&console, "DELETE", "/api/topics/a", "{}").await.0, 401);
    }

    #[tokio::test]
    async fn malformed_requests_are_refused_before_the_cluster_is_asked() {
        let console = console(SignIn::None);
        for (method, path, body, status, message) in [
            ("GET", "/api/nothing", "", 404, "the console has no endpoint Get /api/nothing"),
            ("PATCH", "/api/topics", "", 405, "the method PATCH is not supported"),
            ("POST", "/api/topics", "[]", 400, "the body must be a JSON object"),
            ("POST", "/api/topics", "{}", 400, "'name' must be a string"),
            (
                "POST",
                "/api/topics",
                r#"{"name":"a","partitions":"3"}"#,
                400,
                "'partitions' must be an integer in its range",
            ),
            ("GET", "/api/topics/a/messages?limit=all", "", 400, "limit must be an integer, not 'all'"),
            ("GET", "/api/topics/a/0/x", "", 400, "the offset must be an integer, not 'x'"),
            ("POST", "/api/boards", "{}", 400, "'title' must be a string"),
            ("GET", "/api/schemas", "", 404, "this node has no schema registry"),
        ] {
            let expected = json!({"error": {"status": status, "message": message}}).to_string();
            assert_eq!(ask(&console, method, path, body).await, (status, expected), "{method} {path}");
        }
    }

    #[tokio::test]
    async fn topics_with_secrets_are_for_administrators() {
        let console = Arc::into_inner(console(SignIn::None)).unwrap();
        let console = Arc::new(Console { roles: "operate:*".parse().unwrap(), ..console });
        for (method, path, body) in [
            ("GET", "connect-configs/messages?find=password", ""),
            ("GET", "_ottla_webhooks/0/0?part=value", ""),
            ("POST", "connect-configs/copies", r#"{"to":"mine"}"#),
            ("POST", "connect-configs/0/0/return", r#"{"topic":"mine"}"#),
            ("POST", "mine/copies", r#"{"to":"connect-configs"}"#),
            ("POST", "connect-configs/messages", r#"{"value":"{}"}"#),
        ] {
            let (status, answer) = ask(&console, method, &format!("/api/topics/{path}"), body).await;
            assert!(status == 403 && answer.contains("may contain passwords"), "{path}: {answer}");
        }
    }

    /// Answers with the name of its caller, refuses `wrong`, and never answers `slow`. A question holds a sender while it runs.
    struct FakeEngine(mpsc::WeakSender<()>);

    impl Questions for FakeEngine {
        fn ask(
            &self,
            caller: Caller,
            sql: String,
            _: usize,
        ) -> BoxFuture<'static, Result<QuestionAnswer, String>> {
            let running = self.0.upgrade();
            Box::pin(async move {
                match (sql.as_str(), running) {
                    ("wrong", _) => Err("there is no topic".to_owned()),
                    ("slow", Some(running)) => {
                        running.send(()).await.unwrap();
                        std::future::pending().await
                    }
                    _ => Ok(QuestionAnswer {
                        columns: vec![("who".into(), "text".into()), ("n".into(), "int8".into())],
                        rows: vec![vec![Some(caller.principal.name().to_owned()), None]],
                        has_more: true,
                        notices: vec!["2 values are null".to_owned()],
                    }),
                }
            })
        }
    }

    fn with_engine(roles: &str, running: &mpsc::Sender<()>) -> Arc<Console> {
        with_node(FakeNode::with_acls(&[]), roles, running)
    }

    fn with_node(node: FakeNode, roles: &str, running: &mpsc::Sender<()>) -> Arc<Console> {
        let config = ServerConfig {
            context: Some(ServiceContext::new("console", node.cluster(), LoginRules::default())),
            questions: Some(Arc::new(FakeEngine(running.downgrade()))),
            roles: roles.parse().unwrap(),
            ..ServerConfig::for_test(SignIn::None)
        };
        Arc::new(Console::new(config, ([127, 0, 0, 1], 8080).into(), Arc::new(Audit::new(None))).unwrap())
    }

    #[tokio::test]
    async fn question_is_asked_as_the_visitor() {
        let console = with_engine("", &mpsc::channel(1).0);
        let expected = r#"{"columns":["who","n"],"types":["text","int8"]}
{"cells":["ANONYMOUS",null]}
{"end":{"hasMore":true,"notices":["2 values are null"]}}
"#;
        assert_eq!(
            ask(&console, "POST", "/api/questions", r#"{"sql":"select"}"#).await,
            (200, expected.into())
        );
        let (_, refusal) = ask(&console, "POST", "/api/questions", r#"{"sql":"wrong"}"#).await;
        assert_eq!(refusal.trim(), ApiError::bad_request("there is no topic").to_json().to_string());
    }

    #[tokio::test]
    async fn question_is_cancelled_when_the_browser_leaves() {
        let (running, mut signs) = mpsc::channel(1);
        let response = send(&with_engine("", &running), "POST", "/api/questions", r#"{"sql":"slow"}"#).await;
        assert_eq!(signs.recv().await, Some(()));
        drop((running, response));
        assert_eq!(signs.recv().await, None);
    }

    #[tokio::test]
    async fn queries_need_the_role_develop() {
        let console = with_engine("operate:*", &mpsc::channel(1).0);
        let (status, answer) = ask(&console, "POST", "/api/questions", r#"{"sql":"select"}"#).await;
        assert!(status == 403 && answer.contains("needs the role develop"), "{answer}");

        let console = with_engine("develop:*", &mpsc::channel(1).0);
        assert_eq!(ask(&console, "POST", "/api/questions", r#"{"sql":"select"}"#).await.0, 200);
    }

    #[tokio::test]
    async fn developer_who_may_read_a_topic_with_passwords_writes_no_sql() {
        let mut node = FakeNode::with_acls(&["ANONYMOUS READ TOPIC *"]);
        node.topics = vec!["orders", "docker-connect-configs"];
        let console = with_node(node, "develop:*", &mpsc::channel(1).0);

        for path in ["/api/questions", "/api/sql", "/api/boards", "/api/boards/shop/tiles"] {
            let (status, answer) = ask(&console, "POST", path, r#"{"sql":"select"}"#).await;
            assert!(status == 403 && answer.contains("docker-connect-configs"), "{path}: {answer}");
        }
    }

    #[tokio::test]
    async fn console_without_an_engine_names_the_feature() {
        let (status, answer) =
            ask(&console(SignIn::None), "POST", "/api/questions", r#"{"sql":"select"}"#).await;
        assert!(status == 404 && answer.contains("ottla.query.listener"), "{answer}");
    }

    #[test]
    fn role_limits_requests() {
        let roles: Roles = "look:*;produce:ann".parse().unwrap();
        let status = |user, method, path: &str| {
            let request = Request::new(method, path, "", Vec::new());
            check_role(roles.of(user), &request).map_err(|error| error.status)
        };
        assert_eq!(status(None, Verb::Get, "/api/topics"), Ok(()));
        assert_eq!(status(None, Verb::Post, "/api/topics/a/messages"), Err(403));
        assert_eq!(status(Some("ann"), Verb::Post, "/api/topics/a/messages"), Ok(()));
        assert_eq!(status(Some("ann"), Verb::Delete, "/api/topics/a"), Err(403));
    }

    #[tokio::test]
    async fn long_bodies_are_refused() {
        let console = console(SignIn::None);
        let (status, answer) = ask(&console, "POST", "/api/topics", &" ".repeat(BODY_BYTES_MAX + 1)).await;
        assert!(status == 413 && answer.contains("longer than 8 MiB"), "{answer}");
    }

    #[test]
    fn each_port_of_a_host_has_its_own_cookie() {
        let name = |host: &'static str| {
            cookie_name(&HeaderMap::from_iter([(header::HOST, HeaderValue::from_static(host))]), 8080, None)
        };
        assert_eq!(name("kafka.example:8081"), "ottla-console-8081");
        assert_eq!((name("[::1]:8082"), name("[::1]")), ("ottla-console-8082".into(), name("kafka.example")));
        let cookies = "theme=dark; ottla-console=old; ottla-console-8081=abc; x";
        let headers = HeaderMap::from_iter([(header::COOKIE, HeaderValue::from_static(cookies))]);
        assert_eq!(token(&headers, "ottla-console-8081"), Some("abc"));
        assert_eq!(token(&headers, "ottla-console-8080"), None);
    }

    #[tokio::test(start_paused = true)]
    async fn cookie_is_renewed_while_the_session_is_used() {
        let console = console(SignIn::Sasl(vec!["PLAIN".to_owned()]));
        let token = console.sessions.begin_for_test("ann");
        let cookie = || {
            let console = Arc::clone(&console);
            let request = axum::http::Request::builder()
                .uri("/api/session")
                .header("host", "localhost:8081")
                .header("cookie", format!("ottla-console-8081={token}"));
            let request = request.body(Body::empty()).unwrap();
            async move {
                let response = handle(&console, "/api/session", request).await;
                response.headers().get(header::SET_COOKIE).map(|cookie| cookie.to_str().unwrap().to_owned())
            }
        };
        assert_eq!(cookie().await, None, "it is new");
        for _ in 0..3 {
            tokio::time::advance(IDLE_MAX - Duration::from_secs(1)).await;
            let expected = format!(
                "ottla-console-8081={token}; Path=/; HttpOnly; SameSite=Strict; Max-Age={}",
                IDLE_MAX.as_secs()
            );
            assert_eq!(cookie().await, Some(expected));
        }
        tokio::time::advance(IDLE_MAX).await;
        assert_eq!(cookie().await, None, "the session has ended");
    }
}
