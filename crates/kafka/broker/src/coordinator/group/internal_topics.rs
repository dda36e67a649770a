//! Creates internal topics of Kafka Streams applications, as the coordinator of their group.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_io::Clock;
use ottla_quorum::ControllerHandle;
use ottla_wire::api::create_topics::{CreatableTopic, CreateTopicsRequest};
use ottla_wire::{ErrorCode, KafkaString};
use parking_lot::Mutex;

/// State of the creation of a topic.
#[derive(Debug, Default)]
struct Attempt {
    is_running: bool,
    /// The cause of the last failure, and until when it is reported to members.
    failure: Option<(String, Duration)>,
}

/// Internal topics that are being created or recently failed to be.
#[derive(Debug, Default)]
pub struct InternalTopics(Mutex<BTreeMap<KafkaString, Attempt>>);

impl InternalTopics {
    /// Asks the controller to create topics, except those with a request in flight. Returns recent failures for them, which
    /// are kept for `failure_ttl`.
    pub fn create(
        self: &Arc<Self>,
        clock: &Arc<dyn Clock>,
        controller: &ControllerHandle,
        topics: Vec<CreatableTopic>,
        failure_ttl: Duration,
    ) -> Vec<(KafkaString, String)> {
        let mut attempts = self.0.lock();
        let now = clock.monotonic();
        attempts.retain(|_, attempt| {
            attempt.failure.take_if(|(_, until)| *until <= now);
            attempt.is_running || attempt.failure.is_some()
        });
        let reason = |topic: &CreatableTopic| {
            let (reason, _) = attempts.get(&topic.name)?.failure.as_ref()?;
            Some((topic.name.clone(), reason.clone()))
        };
        let failures = topics.iter().filter_map(reason).collect();
        let claim = |topic: &CreatableTopic| {
            !std::mem::replace(&mut attempts.entry(topic.name.detach()).or_default().is_running, true)
        };
        let topics: Vec<CreatableTopic> = topics.into_iter().filter(claim).collect();
        drop(attempts);
        if !topics.is_empty() {
            let (this, clock, controller) = (Arc::clone(self), Arc::clone(clock), controller.clone());
            tokio::spawn(async move {
                let names: Vec<KafkaString> = topics.iter().map(|topic| topic.name.clone()).collect();
                let failures = create_topics(&controller, topics).await;
                this.finish(&names, failures, clock.monotonic() + failure_ttl);
            });
        }
        failures
    }

    fn finish(&self, topics: &[KafkaString], mut failures: BTreeMap<KafkaString, String>, until: Duration) {
        let mut attempts = self.0.lock();
        for topic in topics {
            let failure = failures.remove(topic);
            match &failure {
                None => tracing::info!(%topic, "created an internal topic of a streams application"),
                Some(reason) => {
                    tracing::warn!(%topic, %reason, "cannot create an internal topic of a streams application");
                }
            }
            let failure = failure.map(|reason| (reason, until));
            attempts.insert(topic.clone(), Attempt { is_running: false, failure });
        }
    }
}

/// Asks the controller to create topics. Returns the cause for each topic that it did not create.
async fn create_topics(
    controller: &ControllerHandle,
    topics: Vec<CreatableTopic>,
) -> BTreeMap<KafkaString, String> {
    let names: Vec<KafkaString> = topics.iter().map(|topic| topic.name.clone()).collect();
    let request = CreateTopicsRequest { topics, ..CreateTopicsRequest::default() };
    let response = match controller.create_topics(request).await {
        Ok(response) => response,
        Err(error) => return names.into_iter().map(|name| (name, error.to_string())).collect(),
    };
    let failure = |error: i16, message: Option<KafkaString>| match ErrorCode::from(error) {
        // A request of another member came first.
        ErrorCode::None | ErrorCode::TopicAlreadyExists => None,
        error => Some(message.map_or_else(|| error.message().to_owned(), |message| message.to_string())),
    };
    let results = response.topics.into_iter();
    results.filter_map(|topic| Some((topic.name, failure(topic.error_code, topic.error_message)?))).collect()
}
