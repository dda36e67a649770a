//! The clients of a connector, which act as its owner.

use std::sync::Arc;

use ottla_client::admin::{CreateTopicsOptions, DescribeTopicsOptions, NewTopic, TopicSelector};
use ottla_client::consumer::Consumer;
use ottla_client::consumer::ReaderKind;
use ottla_client::producer::Producer;
use ottla_client::{Admin, ClientError, ConfigError};
use ottla_connect_core::TaskError;
use ottla_connect_data::topics::Settings;
use ottla_service::{Caller, KafkaLogin};
use ottla_wire::ErrorCode;

use super::config::pairs;
use super::worker::Worker;

/// Makes clients with the rights of one caller, and with the settings of the worker and of one connector.
#[derive(Clone)]
pub(super) struct Clients {
    worker: Arc<Worker>,
    pub(super) login: KafkaLogin,
    settings: Settings,
}

impl Clients {
    /// `settings` are those of the connector, with the values of their variables.
    pub(super) fn new(worker: &Arc<Worker>, caller: &Caller, settings: &Settings) -> Self {
        let login = worker.config.context.cluster.acting_for(caller);
        Self { worker: Arc::clone(worker), login, settings: settings.clone() }
    }

    /// The same clients with these settings in place of the connector's `producer.override.*`.
    pub(super) fn with_producer_settings(&self, settings: &Settings) -> Self {
        let mut settings = settings.clone();
        // The worker's password must not go to another cluster.
        if settings
            .get("bootstrap.servers")
            .is_some_and(|servers| servers != self.worker.config.own().servers())
        {
            for (key, value) in [("security.protocol", "PLAINTEXT"), ("sasl.jaas.config", "")] {
                settings.entry(key.to_owned()).or_insert_with(|| value.to_owned());
            }
        }
        let overrides =
            settings.iter().map(|(key, value)| (format!("producer.override.{key}"), value.clone()));
        Self { settings: overrides.collect(), ..self.clone() }
    }

    /// An admin client. That of the worker serves if it is the same, which saves connections.
    pub(super) fn admin(&self) -> Result<Admin, TaskError> {
        let config = &self.worker.config;
        let mut settings = config.client_of("admin", &[], &self.settings, Vec::new());
        // Brokers choose quotas by it.
        settings.retain(|(key, _)| key != "client.id");
        if self.login == *config.own() && settings == config.client() {
            return Ok(self.worker.admin.clone());
        }
        self.login.admin(&pairs(&settings)).map_err(|error| wrong("admin", &error))
    }

    /// A producer. The connector overrides `defaults`, but not `fixed`.
    pub(super) fn producer(
        &self,
        defaults: &[(&str, &str)],
        fixed: Vec<(&str, String)>,
    ) -> Result<Producer, TaskError> {
        let settings = self.worker.config.client_of("producer", defaults, &self.settings, fixed);
        self.login.producer(&pairs(&settings)).map_err(|error| wrong("producer", &error))
    }

    /// The same for a consumer. It creates no topic, since it cannot tell a new one from a deleted one.
    pub(super) fn consumer(
        &self,
        defaults: &[(&str, &str)],
        mut fixed: Vec<(&str, String)>,
    ) -> Result<Consumer, TaskError> {
        fixed.push(("allow.auto.create.topics", "false".to_owned()));
        let settings = self.worker.config.client_of("consumer", defaults, &self.settings, fixed);
        self.login.reader(ReaderKind::Job, &pairs(&settings)).map_err(|error| wrong("consumer", &error))
    }
}

fn wrong(kind: &str, error: &ConfigError) -> TaskError {
    TaskError::Stop(format!("{kind}.override: {error}"))
}

/// Creates a topic unless it exists, and returns whether it is new. One that exists needs no right to create it.
pub(super) async fn create_topic(admin: &Admin, topic: NewTopic) -> Result<bool, ClientError> {
    let selector = [TopicSelector::Name(topic.name.clone())];
    let created = admin.create_topics(&[topic], CreateTopicsOptions::default()).await;
    let Err(error) = created.and_then(|topics| topics.into_values().try_for_each(|topic| topic.map(drop)))
    else {
        return Ok(true);
    };
    let exists = error.code() == ErrorCode::TopicAlreadyExists
        || is_denial(error.code())
            && admin
                .describe_topics(&selector, DescribeTopicsOptions::default())
                .await?
                .values()
                .all(Result::is_ok);
    if exists { Ok(false) } else { Err(error) }
}

/// Whether Kafka has refused the creation of a topic for lack of a right.
pub(super) const fn is_denial(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::TopicAuthorizationFailed | ErrorCode::ClusterAuthorizationFailed)
}

/// The error of a task that may not create a topic. It goes on once the topic or the right is there.
pub(super) fn not_created(topic: &str) -> TaskError {
    TaskError::retriable(format!(
        "the topic {topic} does not exist, and the connector lacks the CREATE permission on it"
    ))
}
