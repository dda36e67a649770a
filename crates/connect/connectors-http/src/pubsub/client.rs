//! Calls about one topic or subscription, with the login, and again after passing errors.

use std::time::Duration;

use ottla_connect_core::{KeyValues, TaskError};
use ottla_http::percent;
use prost::Message;
use tokio::time::sleep;

use super::api::PULL;
use super::keys::GOOGLE_ENDPOINT;
use crate::cloud::google::{CREDENTIALS, GoogleKeys, GoogleLogin};
use crate::cloud::grpc::{Channel, ChannelOptions, Code, Status};
use crate::cloud::trust::trusted;
use crate::http::verdict::Attempts;

/// How long Pub/Sub may take for calls that wait for no messages.
pub(super) const DEADLINE: Duration = Duration::from_secs(10);

/// Three seconds in all.
const ATTEMPTS: Attempts = Attempts { left: 5, pause: Duration::from_millis(100) };

/// A topic or a subscription.
#[derive(Debug, Clone, Copy)]
pub(super) struct ResourceKind {
    /// As in `cps.topic`.
    pub(super) word: &'static str,
    /// What the task does with it, as IAM names that.
    pub(super) permission: &'static str,
    /// A role with that permission.
    role: &'static str,
}

pub(super) const TOPIC: ResourceKind =
    ResourceKind { word: "topic", permission: "pubsub.topics.publish", role: "roles/pubsub.publisher" };

pub(super) const SUBSCRIPTION: ResourceKind = ResourceKind {
    word: "subscription",
    permission: "pubsub.subscriptions.consume",
    role: "roles/pubsub.subscriber",
};

pub(super) struct Client {
    channel: Channel,
    login: GoogleLogin,
    pub(super) kind: ResourceKind,
    /// Such as `projects/acme/topics/orders`.
    pub(super) resource: String,
}

/// Why a call has failed for now.
#[derive(Debug)]
pub(super) struct Failure {
    /// None if there is no token.
    pub(super) code: Option<Code>,
    pub(super) error: TaskError,
}

impl Client {
    /// Reads the settings and the key. It sends nothing yet.
    pub(super) fn new(values: &KeyValues<'_>, kind: ResourceKind) -> Result<Self, TaskError> {
        let key = format!("cps.{}", kind.word);
        let (project, name) = (values.text("cps.project"), values.text(&key));
        if name.contains('/') || project.contains('/') {
            let cause = format!(
                "cps.project and {key} expect names without slashes, not projects/…/{}s/…",
                kind.word
            );
            return Err(TaskError::Stop(cause));
        }
        let is_emulator = values.is_true("cps.useEmulator");
        let emulator =
            std::env::var("PUBSUB_EMULATOR_HOST").ok().filter(|host| is_emulator && !host.is_empty());
        let endpoint = emulator.as_deref().unwrap_or_else(|| values.text("cps.endpoint"));
        if is_emulator && endpoint == GOOGLE_ENDPOINT {
            return Err(TaskError::Stop(
                "cps.useEmulator requires the emulator's HOST:PORT in cps.endpoint".to_owned(),
            ));
        }
        let tls = trusted(values)?;
        let login = if is_emulator { GoogleLogin::NONE } else { login(values)?.trusting(tls.clone())? };
        let options = ChannelOptions { is_encrypted: !is_emulator, tls, ..ChannelOptions::default() };
        let channel = Channel::new(endpoint, options)
            .map_err(|problem| TaskError::Stop(format!("cps.endpoint: {problem}")))?;
        Ok(Self { channel, login, kind, resource: format!("projects/{project}/{}s/{name}", kind.word) })
    }

    /// Makes a call that may be repeated.
    pub(super) async fn call<T: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
        deadline: Duration,
    ) -> Result<T, Failure> {
        let (mut attempts, mut is_renewed) = (ATTEMPTS, false);
        loop {
            let mut headers = self.login.headers().await.map_err(|error| Failure { code: None, error })?;
            let field = if method.starts_with("/google.iam") { "resource" } else { self.kind.word };
            headers.push(("x-goog-request-params", format!("{field}={}", percent::encode(&self.resource))));
            let status = match self.channel.unary(method, &headers, request, deadline).await {
                Ok(answer) => return Ok(answer),
                Err(status) => status,
            };
            match status.code {
                // Pub/Sub may let a pull without messages run into its deadline.
                Code::DeadlineExceeded if method == PULL => return Ok(T::default()),
                Code::Unauthenticated if !is_renewed => {
                    self.login.forget();
                    is_renewed = true;
                }
                code => {
                    let attempts =
                        if code.is_passing() { &mut attempts } else { &mut Attempts { left: 0, ..ATTEMPTS } };
                    let pause = attempts.next(self.cause(&status), Duration::ZERO);
                    sleep(pause.map_err(|error| Failure { code: Some(code), error })?).await;
                    is_renewed = false;
                }
            }
        }
    }

    /// What helps if the task lacks its permission.
    pub(super) fn grant_remedy(&self) -> String {
        format!("grant {} the role {} on the {}", self.login.account(), self.kind.role, self.kind.word)
    }

    fn cause(&self, status: &Status) -> String {
        let word = self.kind.word;
        let remedy = match status.code {
            Code::NotFound => format!("; create the {word}, or check cps.project and cps.{word}"),
            Code::PermissionDenied => format!("; {}", self.grant_remedy()),
            Code::Unauthenticated => "; check the key, and that cps.useEmulator is off".to_owned(),
            Code::ResourceExhausted => "; check the project's Pub/Sub quotas".to_owned(),
            Code::Unimplemented => "; check cps.endpoint".to_owned(),
            _ => String::new(),
        };
        format!("{} at {}: {status}{remedy}", self.resource, self.channel.endpoint())
    }
}

impl Failure {
    pub(super) fn cause(&self) -> &str {
        let (TaskError::Again { cause, .. } | TaskError::Stop(cause)) = &self.error;
        cause
    }
}

impl From<Failure> for TaskError {
    fn from(failure: Failure) -> Self {
        failure.error
    }
}

fn login(values: &KeyValues<'_>) -> Result<GoogleLogin, TaskError> {
    let either = |key: &'static str, older: &'static str| match (values.optional(key), values.optional(older))
    {
        (None, Some(value)) => (older, Some(value)),
        (value, _) => (key, value),
    };
    GoogleLogin::read(GoogleKeys {
        json: either("gcp.sa.credentials.json", "gcp.credentials.json"),
        file: either("gcp.sa.credentials.file.path", "gcp.credentials.file.path"),
        credentials: values.text(CREDENTIALS.name),
    })
}
