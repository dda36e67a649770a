//! DeleteTopics.

use std::collections::BTreeSet;

use futures_util::future::BoxFuture;
use ottla_wire::api::ApiKey;
use ottla_wire::api::delete_topics::{DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse};
use ottla_wire::{KafkaString, Uuid, Versions};

use super::quota::Rounds;
use super::{Admin, Results, complete, not_controller, outcome};
use crate::client::{CallOptions, Target};
use crate::error::ClientError;

/// A topic, by its name or id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TopicSelector {
    /// The topic of this name.
    Name(KafkaString),
    /// The topic with this id.
    Id(Uuid),
}

impl Admin {
    /// Deletes topics. Each has its own result.
    ///
    /// # Errors
    ///
    /// The whole request failed; nodes before version 6 do not support ids.
    pub fn delete_topics<'a>(
        &'a self,
        topics: &'a [TopicSelector],
    ) -> BoxFuture<'a, Result<Results<TopicSelector, ()>, ClientError>> {
        Box::pin(async move {
            let needs_ids = topics.iter().any(|topic| matches!(topic, TopicSelector::Id(_)));
            let versions = if needs_ids { Versions::new(6, i16::MAX) } else { Versions::ALL };
            let mut rounds = Rounds::new(self, topics.iter().cloned());
            loop {
                let options = CallOptions { versions, ..rounds.options() };
                let check = |response: &DeleteTopicsResponse| {
                    not_controller(response.responses.iter().map(|topic| topic.error_code))
                };
                let body = |version| self.deletion(&rounds.left, version);
                let call = self.client.call(&Target::Controller, options, body, check).await;
                let round = call.map(|response| results(&response, &rounds.left));
                if let Some(results) = rounds.take(round).await? {
                    return Ok(results);
                }
            }
        })
    }

    /// In version 6 the names moved to a list that also takes ids (KIP-516).
    fn deletion(&self, topics: &BTreeSet<TopicSelector>, version: i16) -> DeleteTopicsRequest {
        let mut request =
            DeleteTopicsRequest { timeout_ms: self.timeout_ms(), ..DeleteTopicsRequest::default() };
        for topic in topics {
            let state = match topic {
                TopicSelector::Name(name) if version < 6 => {
                    request.topic_names.push(name.clone());
                    continue;
                }
                TopicSelector::Name(name) => {
                    DeleteTopicState { name: Some(name.clone()), ..DeleteTopicState::default() }
                }
                TopicSelector::Id(id) => DeleteTopicState { topic_id: *id, ..DeleteTopicState::default() },
            };
            request.topics.push(state);
        }
        request
    }
}

fn results(response: &DeleteTopicsResponse, asked: &BTreeSet<TopicSelector>) -> Results<TopicSelector, ()> {
    let mut results = Results::new();
    for topic in &response.responses {
        let by_id = TopicSelector::Id(topic.topic_id);
        let selector = match &topic.name {
            Some(name) if !asked.contains(&by_id) => TopicSelector::Name(name.clone()),
            _ => by_id,
        };
        results.insert(selector, outcome(topic.error_code, topic.error_message.as_ref()));
    }
    let missing = || ClientError::Incomplete { api: ApiKey::DeleteTopics, missing: "a topic".to_owned() };
    complete(results, asked.iter().cloned(), missing)
}
