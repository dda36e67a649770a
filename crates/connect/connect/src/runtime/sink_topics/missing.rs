//! The topics of a sink that do not exist.
//!
//! The sink has the broker create those that it has never had, as Kafka's consumers do. A deleted topic stays deleted: it would
//! come back without its rules, and stand in the way of a restore.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::{Client, Target};
use ottla_connect_core::{TaskContext, Warnings};
use ottla_wire::api::metadata::{MetadataRequest, MetadataRequestTopic};
use ottla_wire::{ErrorCode, KafkaString};

use crate::runtime::sink::named_topics;
use crate::runtime::task::Task;
use crate::runtime::worker::Worker;

/// The longest time for which a request for topics holds up the task. The next check repeats it.
const CREATE_TIMEOUT: Duration = Duration::from_secs(5);

/// Creates the missing topics of one run of a task, or warns of them.
pub(in crate::runtime) struct MissingTopics {
    worker: Arc<Worker>,
    connector: String,
    warnings: Warnings,
    /// That of the consumer, whose rights count.
    client: Client,
    /// The names in `topics`, or none if the consumer's settings forbid their creation.
    creatable: Vec<KafkaString>,
    /// The version of the metadata at the last check.
    seen_version: u64,
}

impl MissingTopics {
    pub(in crate::runtime) fn new(task: &Task, context: &TaskContext, client: &Client) -> Self {
        let consumer = task.worker.config.client_of("consumer", &[], &context.settings, Vec::new());
        let is_forbidden = consumer.iter().any(|(key, value)| {
            key == "allow.auto.create.topics" && !value.trim().eq_ignore_ascii_case("true")
        });
        let creatable = named_topics(&context.settings).filter(|_| !is_forbidden);
        Self {
            worker: Arc::clone(&task.worker),
            connector: task.id.connector.clone(),
            warnings: context.warnings.clone(),
            client: client.clone(),
            creatable: creatable.map(|topic| topic.to_owned().into()).collect(),
            seen_version: 0,
        }
    }

    /// Asks for those of the chosen topics that the sink has never had. The broker decides by `auto.create.topics.enable` and the rights.
    pub(in crate::runtime) async fn create(&self, is_chosen: impl Fn(&KafkaString) -> bool + Sync) {
        let new_topics = || -> Vec<MetadataRequestTopic> {
            let names = self.creatable.iter().filter(|topic| is_chosen(topic) && !self.has_had(topic));
            names
                .map(|name| MetadataRequestTopic { name: Some(name.clone()), ..Default::default() })
                .collect()
        };
        if new_topics().is_empty() {
            return;
        }
        let ask = async {
            // A task on another worker may have had a topic.
            self.worker.statuses.catch_up().await?;
            let topics = Some(new_topics());
            let request = MetadataRequest { topics, allow_auto_topic_creation: true, ..Default::default() };
            self.client.request(&Target::Any, request).await.map(drop).map_err(|error| error.to_string())
        };
        let asked = tokio::time::timeout(CREATE_TIMEOUT, Box::pin(ask)).await;
        if let Err(error) = asked.unwrap_or_else(|elapsed| Err(elapsed.to_string())) {
            tracing::warn!(
                error,
                connector = self.connector,
                "a sink cannot request the creation of its new topics"
            );
        }
    }

    /// Asks again for the subscribed topics that do not exist, and says that the sink waits for them.
    pub(in crate::runtime) async fn check(&mut self, subscription: &BTreeSet<KafkaString>) {
        let cluster = self.client.metadata().cluster();
        if std::mem::replace(&mut self.seen_version, cluster.version) == cluster.version {
            return;
        }
        let is_missing = |topic: &KafkaString| {
            cluster.topic(topic).is_some_and(|topic| topic.error == ErrorCode::UnknownTopicOrPartition)
        };
        self.create(is_missing).await;
        for topic in subscription {
            let key = format!("missing:{topic}");
            if !is_missing(topic) {
                self.warnings.end_condition(&key);
                continue;
            }
            let text = match self.has_had(topic) {
                true => format!("{topic} was deleted. The sink waits until it is restored or created again"),
                false => format!(
                    "{topic} does not exist, and the sink waits for it. Create the topic, or correct its name in the setting topics"
                ),
            };
            self.warnings.condition(key, text);
        }
    }

    /// A task stores a position as soon as it gets a partition. Earlier releases noted only the topics that had records.
    fn has_had(&self, topic: &str) -> bool {
        let partitions = (topic.to_owned(), 0)..=(topic.to_owned(), i32::MAX);
        let has_position = (self.worker.state.read().statuses.find(&self.connector))
            .is_some_and(|known| known.positions.range(partitions).next().is_some());
        has_position || self.worker.uses_topic(&self.connector, topic)
    }
}
