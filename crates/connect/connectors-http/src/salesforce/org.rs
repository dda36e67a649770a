//! Calls to an org's two APIs: with a new session when the old one has ended, and again after passing errors.

use std::time::{Duration, SystemTime};

use ottla_connect_core::{KeyValues, TaskError};
use ottla_http::{HttpClient, HttpOptions, HttpResponse, Proxy};
use prost::Message;
use serde_json::Value;
use tokio::time::sleep;

use super::api::{self, GetRequest, TopicInfo};
use super::login::{Login, Session};
use crate::cloud::grpc::{Channel, ChannelOptions, Code, Status, Stream};
use crate::cloud::trust::trusted;
use crate::http::masking::{client, shown};
use crate::http::verdict::Attempts;

const ENDPOINT: &str = "ottla.salesforce.pubsub.endpoint";

/// Three seconds in all.
pub(super) const ATTEMPTS: Attempts = Attempts { left: 5, pause: Duration::from_millis(100) };

const CALL_LIMIT: Duration = Duration::from_secs(30);
/// Salesforce itself ends a query after two minutes.
const QUERY_LIMIT: Duration = Duration::from_secs(150);

pub(super) struct Org {
    login: Login,
    options: HttpOptions,
    session: Session,
    rest: HttpClient,
    calls: Channel,
    /// A connection of their own: events that are not read yet would use up the window that calls need.
    streams: Channel,
}

/// Why a request of the REST API has failed for now.
#[derive(Debug)]
pub(super) struct Failure {
    /// Such as `INVALID_FIELD`; empty if the answer has none.
    pub(super) code: String,
    pub(super) error: TaskError,
}

/// What the settings say about the way to an org.
pub(super) struct OrgSettings {
    login: Login,
    options: HttpOptions,
    channels: [Channel; 2],
}

impl OrgSettings {
    pub(super) fn read(values: &KeyValues<'_>) -> Result<Self, TaskError> {
        let tls = trusted(values)?;
        let channel = || {
            let options = ChannelOptions { tls: tls.clone(), ..ChannelOptions::default() };
            Channel::new(values.text(ENDPOINT), options)
                .map_err(|problem| TaskError::Stop(format!("{ENDPOINT}: {problem}")))
        };
        let channels = [channel()?, channel()?];
        let options = HttpOptions { tls, proxy: Proxy::Environment, ..HttpOptions::default() };
        let login = Login::read(values, options.clone())?;
        Ok(Self { login, options: HttpOptions { answer_limit: QUERY_LIMIT, ..options }, channels })
    }
}

impl Org {
    pub(super) async fn log_in(settings: OrgSettings) -> Result<Self, TaskError> {
        let OrgSettings { login, options, channels: [calls, streams] } = settings;
        let session = login.session().await?;
        let rest = client("instance_url", &session.instance_url, options.clone())?;
        Ok(Self { login, options, session, rest, calls, streams })
    }

    pub(super) fn id(&self) -> &str {
        &self.session.org_id
    }

    async fn renew(&mut self) -> Result<(), TaskError> {
        let session = self.login.session().await?;
        if session.org_id != self.session.org_id {
            // The next start finds the offsets of that org.
            return Err(TaskError::retriable(format!("the login now belongs to the org {}", session.org_id)));
        }
        if session.instance_url != self.session.instance_url {
            self.rest = client("instance_url", &session.instance_url, self.options.clone())?;
        }
        self.session = session;
        Ok(())
    }

    /// The body of an answer of the REST API. `what` stands for the path in messages.
    pub(super) async fn get(&mut self, what: &str, path: &str) -> Result<Vec<u8>, Failure> {
        let mut attempts = ATTEMPTS;
        loop {
            let authorization = format!("Bearer {}", self.session.token);
            let headers = [("Authorization", &*authorization), ("Accept", "application/json")];
            let answer = self.rest.send("GET", path, &headers, &[]).await;
            let status = answer.as_ref().map_or(0, |answer| answer.status);
            let (code, problem, after) = match answer {
                Ok(answer) if status == 200 => return Ok(answer.body),
                Ok(answer) => refusal(&answer),
                Err(error) => (String::new(), error.to_string(), Duration::ZERO),
            };
            if !matches!(status, 0 | 401 | 408 | 429 | 500..) {
                attempts.left = 0;
            }
            let cause = format!("{what} at {}: {problem}", self.session.instance_url);
            sleep(attempts.next(cause, after).map_err(|error| Failure { code, error })?).await;
            if status == 401 {
                self.renew().await?;
            }
        }
    }

    /// Asks the Pub/Sub API for the topic or schema with this name.
    pub(super) async fn call<T: Message + Default>(
        &mut self,
        method: &str,
        name: &str,
    ) -> Result<T, TaskError> {
        let (request, mut attempts) = (GetRequest { name: name.to_owned() }, ATTEMPTS);
        loop {
            match self.calls.unary(method, &self.headers(), &request, CALL_LIMIT).await {
                Ok(answer) => return Ok(answer),
                Err(status) => self.recover(name, &status, &mut attempts).await?,
            }
        }
    }

    pub(super) async fn check_channel(&mut self, channel: &str) -> Result<(), TaskError> {
        if self.call::<TopicInfo>(api::GET_TOPIC, channel).await?.can_subscribe {
            return Ok(());
        }
        Err(TaskError::retriable(format!(
            "{channel}: the user does not have permission to subscribe; {CHANNEL_REMEDY}"
        )))
    }

    pub(super) async fn subscribe(&self) -> Result<Stream, Status> {
        self.streams.stream(api::SUBSCRIBE, &self.headers()).await
    }

    /// Prepares the next attempt after an error of the Pub/Sub API, unless there is to be none.
    pub(super) async fn recover(
        &mut self,
        name: &str,
        status: &Status,
        attempts: &mut Attempts,
    ) -> Result<(), TaskError> {
        let is_expired = status.code == Code::Unauthenticated;
        if !is_expired && !status.code.is_passing() {
            attempts.left = 0;
        }
        let remedy = match status.code {
            Code::NotFound | Code::PermissionDenied | Code::InvalidArgument => format!("; {CHANNEL_REMEDY}"),
            Code::Unauthenticated => "; check that the app has the scope api".to_owned(),
            Code::ResourceExhausted => "; check the org's event delivery allocation".to_owned(),
            Code::Unimplemented => format!("; check {ENDPOINT}"),
            _ => String::new(),
        };
        sleep(
            attempts
                .next(format!("{name} at {}: {status}{remedy}", self.calls.endpoint()), Duration::ZERO)?,
        )
        .await;
        if is_expired { self.renew().await } else { Ok(()) }
    }

    fn headers(&self) -> [(&'static str, String); 3] {
        let Session { token, instance_url, org_id } = &self.session;
        [("accesstoken", token.clone()), ("instanceurl", instance_url.clone()), ("tenantid", org_id.clone())]
    }
}

pub(super) const CHANNEL_REMEDY: &str = "check the name, that Change Data Capture is enabled for the object, and that the user may read all its records or the event";

impl From<Failure> for TaskError {
    fn from(failure: Failure) -> Self {
        failure.error
    }
}

impl From<TaskError> for Failure {
    fn from(error: TaskError) -> Self {
        Self { code: String::new(), error }
    }
}

/// The code of an answer, its text with a remedy, and how long to wait.
fn refusal(answer: &HttpResponse) -> (String, String, Duration) {
    let errors: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    let code = errors[0]["errorCode"].as_str().unwrap_or_default();
    let text = match errors[0]["message"].as_str() {
        Some(message) => format!(", {code}{}", shown("", message.as_bytes())),
        None => shown("", &answer.body),
    };
    let remedy = match code {
        "REQUEST_LIMIT_EXCEEDED" => "; increase ottla.salesforce.query.interval.ms to send fewer requests",
        "NOT_FOUND" | "INVALID_TYPE" => {
            "; check sobject.names and salesforce.version, and that the user may read the object"
        }
        "API_DISABLED_FOR_ORG" | "API_CURRENTLY_DISABLED" => "; grant the user the permission API Enabled",
        _ => "",
    };
    (code.to_owned(), format!("status {}{text}{remedy}", answer.status), answer.wait(SystemTime::now()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_has_code_message_and_remedy() {
        let answer = |status, body: &str| {
            refusal(&HttpResponse { status, body: body.into(), ..HttpResponse::default() })
        };
        let (code, text, _) = answer(403, r#"[{"errorCode":"API_DISABLED_FOR_ORG","message":"off"}]"#);
        assert_eq!(text, format!("status 403, {code}: off; grant the user the permission API Enabled"));
        assert_eq!(answer(503, "<html>").1, "status 503: <html>");
    }
}
