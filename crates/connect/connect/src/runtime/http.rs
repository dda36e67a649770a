//! Answers requests of the REST API.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Extension, State};
use axum::http::{HeaderMap, HeaderName, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use ottla_client::admin::DescribeClusterOptions;
use ottla_connect_core::TaskId;
use ottla_connect_core::rest::{
    Answer, JavaView, Outcome, Request, Requester as _, View, handle, offsets_answer,
};
use ottla_connect_data::topics::{ConfigRecord, TargetState};
use ottla_http::server::{BodyError, BodyLimits, read_body};
use ottla_service::Caller;
use tokio::sync::{Mutex, OnceCell, mpsc, oneshot, watch};

use super::audit::RequestAudit;
use super::connector_offsets::{ConnectorOffsets, remains};
use super::copies::Verifications;
use super::java::Outage;
use super::letter_retry::requests as letters;
use super::membership::Assignment;
use super::rights::{Owner, User};
use super::state::{configs, statuses};
use super::worker::Worker;
use super::{checks, herder, protected_files, retained_logs};
use crate::java::catalog::WORKER_VERSION;

const BODY_LIMITS: BodyLimits =
    BodyLimits { bytes_max: 8 << 20, refused_bytes_max: 64 << 20, timeout: Duration::from_secs(30) };

/// How long a request waits for its result. The change is stored already.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Apache's worker sends this request when it starts on this machine: the worker in the node then leaves it the port and
/// all connectors.
pub const HAND_OVER: &str = "/ottla/hand-over";

/// Answers with the worker's `ottla.legacy`, which `ottla connector create` follows.
pub const LEGACY: &str = "/ottla/legacy";

/// Stores the settings of all connectors again, so that the newest key encrypts them.
pub const REWRITE_SECRETS: &str = "/ottla/secrets";

/// With a topic after it: requests a new snapshot of its table.
const SNAPSHOTS: &str = "/ottla/snapshots/";

/// With a topic after it: tells whether it differs from its table.
const TABLES: &str = "/ottla/tables/";

/// Apache's workers sign the requests that they send each other. Those of other nodes reach the one of this node here.
const SIGNATURE: [&str; 2] = ["x-connect-authorization", "x-connect-request-signature-algorithm"];

/// What requests need.
pub(super) struct Api {
    /// Ends this worker.
    pub(super) stop: watch::Sender<bool>,
    pub(super) worker: Arc<Worker>,
    pub(super) requests: mpsc::UnboundedSender<herder::Request>,
    pub(super) assignment: watch::Receiver<Assignment>,
    pub(super) cluster_id: OnceCell<String>,
    /// One change at a time: each depends on those before.
    pub(super) turn: Mutex<()>,
    pub(super) verifications: Verifications,
}

pub(super) fn routes(api: Arc<Api>) -> Router {
    let more = api.worker.config.more_routes.clone();
    Router::new().fallback(respond).with_state(api).merge(more)
}

async fn respond(
    State(api): State<Arc<Api>>,
    Extension(caller): Extension<Caller>,
    request: axum::extract::Request,
) -> Response {
    let user = User { config: &api.worker.config, caller: &caller };
    let (method, uri) = (request.method().clone(), request.uri().clone());
    let mut audit = Box::new(RequestAudit::new(user, &method, uri.path()));
    let is_own_route =
        [REWRITE_SECRETS, HAND_OVER, SNAPSHOTS].iter().any(|route| uri.path().starts_with(route));
    let begun = if is_own_route { audit.begin(None).await } else { Ok(()) };

    let answer = match (&method, uri.path()) {
        _ if let Err(cause) = begun => Err(Answer::error(503, &cause)),
        (&Method::POST, REWRITE_SECRETS) => api.rewrite_secrets(user).await,
        (&Method::POST, HAND_OVER) => api.hand_over(user),
        (&Method::GET, LEGACY) => {
            let legacy = user.config.settings().get("ottla.legacy").cloned().unwrap_or_default();
            Ok(Answer { status: 200, body: Some(legacy.into()), location: None })
        }
        (&Method::GET | &Method::POST, path) if let Some(topic) = path.strip_prefix(SNAPSHOTS) => {
            super::copies::snapshot(&api.worker, user, topic, method == Method::POST).await
        }
        (&Method::GET, path) if let Some(topic) = path.strip_prefix(TABLES) => {
            super::copies::divergence(&api.worker, user, topic)
        }
        _ => Box::pin(api.answer(user, request, &mut audit)).await,
    };
    let Answer { status, body, location } = answer.unwrap_or_else(|refusal| refusal);
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    Box::pin(audit.finish(status.as_u16(), location.as_deref())).await;
    if method == Method::GET && body.as_ref().is_some_and(has_settings) {
        user.config.context.cluster.note_read(&caller, &user.config.configs().name, &uri.to_string());
    }

    let mut headers = HeaderMap::new();
    if let Some(location) = location.and_then(|location| location.parse().ok()) {
        headers.insert(header::LOCATION, location);
    }
    match body {
        Some(body) => {
            (status, headers, [(header::CONTENT_TYPE, "application/json")], body.to_string()).into_response()
        }
        None => (status, headers).into_response(),
    }
}

/// Whether a response has the settings of a connector or of its tasks.
fn has_settings(json: &serde_json::Value) -> bool {
    let members = json.as_object().into_iter().flat_map(|object| object.values());
    json.get("connector.class").is_some()
        || members.chain(json.as_array().into_iter().flatten()).any(has_settings)
}

fn body_error(error: &BodyError) -> Answer {
    let status = match error {
        BodyError::TooLong { .. } => 413,
        BodyError::Late(_) => 408,
        BodyError::BrokenOff(_) => 400,
    };
    Answer::error(status, &error.to_string())
}

fn target(request: &Request<'_>) -> String {
    if request.query.is_empty() {
        request.path.to_owned()
    } else {
        format!("{}?{}", request.path, request.query)
    }
}

/// Whether this is one of the two requests whose signature Apache's worker checks. It would answer all others unchecked.
fn is_signed_route(request: &Request<'_>) -> bool {
    let parts: Vec<&str> = request.path.split('/').collect();
    let is_name =
        |name: &str| !matches!(name.to_ascii_lowercase().replace("%2e", ".").as_str(), "" | "." | "..");
    matches!((request.method, &parts[..]), ("POST", ["", "connectors", name, "tasks"]) | ("PUT", ["", "connectors", name, "fence"]) if is_name(name))
}

fn failed(problem: String) -> Answer {
    Answer::error(500, &problem)
}

impl Api {
    fn hand_over(&self, user: User<'_>) -> Result<Answer, Answer> {
        user.check_administrator().map_err(|denial| Answer::error(403, &denial))?;
        if user.config.context.keys.is_some() {
            return Err(Answer::error(
                409,
                "Apache's worker cannot read the connectors, which ottla.secrets.key.file encrypts.",
            ));
        }
        tracing::info!("another worker on this machine takes over the connectors");
        self.stop.send_replace(true);
        Ok(Answer { status: 202, body: None, location: None })
    }

    async fn rewrite_secrets(&self, user: User<'_>) -> Result<Answer, Answer> {
        user.check_administrator().map_err(|denial| Answer::error(403, &denial))?;
        if user.config.context.keys.is_none() {
            return Err(Answer::error(409, "The node has no ottla.secrets.key.file."));
        }
        let _turn = self.turn.lock().await;
        self.worker.configs.rewrite().await.map_err(failed)?;
        let connectors = self.worker.state.read().connectors.names().count();
        Ok(Answer::ok(serde_json::json!({"topic": user.config.configs().name, "connectors": connectors})))
    }

    async fn answer(
        &self,
        user: User<'_>,
        request: axum::extract::Request,
        audit: &mut RequestAudit<'_>,
    ) -> Result<Answer, Answer> {
        let (head, body) = request.into_parts();
        let body = read_body(body, &BODY_LIMITS).await.map_err(|error| body_error(&error))?;
        let text = |name: HeaderName| head.headers.get(name).and_then(|value| value.to_str().ok());
        let request = Request {
            method: head.method.as_str(),
            path: head.uri.path(),
            query: head.uri.query().unwrap_or_default(),
            content_type: text(header::CONTENT_TYPE),
            body: &body,
        };
        if let [Some(signature), Some(algorithm)] = SIGNATURE.map(|name| text(HeaderName::from_static(name)))
            && is_signed_route(&request)
        {
            let signature = [(SIGNATURE[0], signature), (SIGNATURE[1], algorithm)];
            return self
                .worker
                .java
                .running()?
                .pass(request.method, &target(&request), &signature, &body)
                .await;
        }
        // Others need not wait while Java starts.
        if let Some((reason, class)) = self.decide(user, &request).await?.java() {
            self.worker.java.ready(reason, class).await?;
        }
        let is_change = request.method != "GET" && !request.path.ends_with("/validate");
        let _turn = if is_change { Some(self.turn.lock().await) } else { None };
        self.worker.configs.catch_up().await.map_err(failed)?;
        self.worker.statuses.catch_up().await.map_err(failed)?;
        self.worker.java_list.catch_up(&self.worker).await.map_err(failed)?;
        if is_change && let Some(problem) = self.assignment.borrow().problem.clone() {
            return Err(Answer::error(503, &problem));
        }
        let outcome = self.decide(user, &request).await?;
        if is_change
            && !matches!(outcome, Outcome::Answer(_))
            && let Some(cause) = super::standby::refusal(&self.worker).await
        {
            return Err(Answer::error(503, &cause));
        }
        audit.begin(Some(&outcome)).await.map_err(|cause| Answer::error(503, &cause))?;
        self.carry_out(user, outcome, &request).await
    }

    async fn decide(&self, user: User<'_>, request: &Request<'_>) -> Result<Outcome, Answer> {
        let cluster_id = self.cluster_id().await?;
        let (classes, outage) = (self.worker.java.classes(), self.worker.java.outage());
        let known = self.worker.state.read();
        let in_java = self.worker.java_list.state.read();
        let view = View {
            requester: &user,
            connectors: &known.connectors,
            statuses: &known.statuses,
            plugins: &self.worker.config.plugins,
            java: JavaView {
                connectors: &in_java.connectors,
                statuses: &in_java.statuses,
                classes: &classes,
                outage: outage.as_ref().map(Outage::view),
            },
            cluster_id,
            version: WORKER_VERSION,
        };
        Ok(user.permitted(handle(request, view)))
    }

    async fn cluster_id(&self) -> Result<&str, Answer> {
        let ask = || async {
            let found = self.worker.admin.describe_cluster(DescribeClusterOptions::default()).await;
            let found = found.map_err(|error| failed(error.to_string()))?;
            Ok(found.cluster_id.unwrap_or_default())
        };
        self.cluster_id.get_or_try_init(ask).await.map(String::as_str)
    }

    async fn carry_out(
        &self,
        user: User<'_>,
        outcome: Outcome,
        request: &Request<'_>,
    ) -> Result<Answer, Answer> {
        let worker = &self.worker;
        let offsets = |name| {
            ConnectorOffsets::new(worker, name)
                .ok_or_else(|| Answer::error(404, &format!("Connector {name} not found")))
        };
        match outcome {
            Outcome::Answer(answer) => Ok(answer),
            Outcome::Write(records, answer) => self.write(user, &records, answer).await,
            Outcome::Java { reason, class } => {
                let java = worker.java.ready(&reason, &class).await?;
                java.answer(request, &target(request), &class).await
            }
            Outcome::CheckInJava { reason, settings, records, answer } => {
                let class = settings.get("connector.class").map_or("", |class| class.trim());
                worker.java.ready(&reason, class).await?.check(class, &settings).await?;
                self.write(user, &records, answer).await
            }
            Outcome::ReadOffsets(name) => {
                let found = offsets(&name)?.read().await.map_err(failed)?;
                Ok(offsets_answer(found.iter().map(|(partition, offset)| (partition, offset))))
            }
            Outcome::ReadRetainedLogs(names) => {
                let logs = retained_logs::measure(worker, &names).await;
                Ok(Answer::ok(serde_json::json!(logs)))
            }
            Outcome::WriteOffsets(name, changes, answer) => {
                let broken = worker.state.read().statuses.break_copies(&name);
                if !broken.is_empty() {
                    worker.statuses.write(&statuses(&broken)).await.map_err(failed)?;
                }
                let changed = offsets(&name)?.alter(changes).await;
                changed.map(|()| answer).map_err(|problem| Answer::error(400, &problem))
            }
            Outcome::ResetOffsets(name, answer) => {
                let reset = offsets(&name)?.reset().await;
                reset.map_err(|problem| Answer::error(400, &problem))?;
                self.clear_incidents(&name).await.map(|()| answer)
            }
            Outcome::Verify(name, tables) => {
                let begun = Box::pin(self.verifications.begin(worker, user, &name, &tables)).await;
                begun.map_err(|problem| Answer::error(400, &problem))
            }
            Outcome::ReadVerification(name) => self.verifications.report(user, &name),
            Outcome::RetryLetters(name) => Box::pin(letters::retry(worker, &name)).await,
            Outcome::DismissLetters(name) => Box::pin(letters::dismiss(worker, &name)).await,
            Outcome::ClearWarnings(name, answer) => self.clear_incidents(&name).await.map(|()| answer),
            Outcome::Validate { class, settings } => {
                let owner = Owner::read(user.as_owner().as_deref());
                let mut answer = checks::validate(worker, &owner, class, &settings).await;
                // No errors, since the worker that runs the task may have them.
                let missing = settings
                    .into_iter()
                    .filter_map(|setting| worker.config.resolved(&[setting].into()).err());
                let missing: Vec<String> = missing.collect();
                if let Some(body) = answer.body.as_mut().filter(|_| !missing.is_empty()) {
                    body["missing_variables"] = missing.into();
                }
                Ok(answer)
            }
            Outcome::DropResources(entry) => checks::drop_resources(worker, &entry.settings).await,
            Outcome::RestartTask(connector, task, answer) => {
                self.restart(TaskId { connector, task }).await?;
                Ok(answer)
            }
        }
    }

    async fn write(
        &self,
        user: User<'_>,
        records: &[ConfigRecord],
        answer: Answer,
    ) -> Result<Answer, Answer> {
        self.check_files(records)?;
        self.check_remains(user, records).await?;
        self.worker.configs.write(&configs(records)).await.map_err(failed)?;
        self.settle().await;
        Ok(answer)
    }

    /// Refuses a new connector that would go on at the offsets of another user.
    async fn check_remains(&self, user: User<'_>, records: &[ConfigRecord]) -> Result<(), Answer> {
        let Some(ConfigRecord::Connector { connector, settings: Some(_), .. }) = records.last() else {
            return Ok(());
        };
        let (is_new, last_owner) = {
            let connectors = &self.worker.state.read().connectors;
            (connectors.get(connector).is_none(), connectors.owner(connector).map(str::to_owned))
        };
        if !is_new || !self.worker.config.context.cluster.has_acls() {
            return Ok(());
        }
        let is_stopped =
            matches!(records[0], ConfigRecord::TargetState { state: Some(TargetState::Stopped), .. });
        let remains = remains(&self.worker, connector).await.map_err(failed)?;
        let checked = user.check_remains(connector, last_owner.as_deref(), remains, is_stopped);
        checked.map_err(|problem| Answer::error(409, &problem))
    }

    async fn clear_incidents(&self, connector: &str) -> Result<(), Answer> {
        let records = self.worker.state.read().statuses.clear_incidents(connector);
        self.worker.statuses.write(&statuses(&records)).await.map_err(failed)
    }

    /// Waits until this worker has carried out the change, so that the next request finds its result. Other workers need
    /// a moment longer.
    async fn settle(&self) {
        let (sender, settled) = oneshot::channel();
        if self.requests.send(herder::Request::Settle(sender)).is_ok() {
            let _ = tokio::time::timeout(SETTLE_TIMEOUT, settled).await;
        }
    }

    fn check_files(&self, records: &[ConfigRecord]) -> Result<(), Answer> {
        for record in records {
            if let ConfigRecord::Connector { settings: Some(settings), .. } = record {
                let checked = protected_files::check(settings, &self.worker.config.protected);
                checked.map_err(|problem| Answer::error(400, &problem))?;
            }
        }
        Ok(())
    }

    /// Restarts a task of this worker. One of another worker restarts with the others of its connector, since only the
    /// topic reaches that worker.
    async fn restart(&self, id: TaskId) -> Result<(), Answer> {
        if self.assignment.borrow().tasks.contains(&id) {
            // The receiver is gone when the worker ends.
            let _ = self.requests.send(herder::Request::Restart(id));
            return Ok(());
        }
        let request =
            ConfigRecord::Restart { connector: id.connector, include_tasks: true, only_failed: false };
        self.worker.configs.write(&configs(&[request])).await.map_err(failed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signature_opens_only_the_routes_that_check_it() {
        let is_signed = |method, path| is_signed_route(&Request { method, path, ..Request::default() });
        assert!(is_signed("POST", "/connectors/a/tasks") && is_signed("PUT", "/connectors/a/fence"));
        assert!(!is_signed("GET", "/connectors/a/tasks") && !is_signed("PUT", "/connectors/a/config"));
        assert!(!is_signed("POST", "/connectors/%2E/tasks"));
    }
}
