//! CreatePartitions.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::KafkaString;
use ottla_wire::api::ApiKey;
use ottla_wire::api::create_partitions::{
    CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
    CreatePartitionsTopicResult,
};

use super::quota::Rounds;
use super::{Admin, Results, complete, not_controller, outcome};
use crate::client::Target;
use crate::error::ClientError;

/// New partitions for a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewPartitions {
    /// The number of partitions that the topic will have.
    pub total: i32,
    /// The replicas of each new partition, the preferred leader first; `None` lets the controller choose.
    pub assignments: Option<Vec<Vec<i32>>>,
}

/// Options for creating partitions.
#[derive(Debug, Clone, Copy, Default)]
pub struct CreatePartitionsOptions {
    /// Only checks whether the request is valid.
    pub validate_only: bool,
}

impl Admin {
    /// Adds partitions to topics. Each topic has its own result.
    ///
    /// # Errors
    ///
    /// The whole request failed.
    pub async fn create_partitions(
        &self,
        topics: &BTreeMap<KafkaString, NewPartitions>,
        options: CreatePartitionsOptions,
    ) -> Result<Results<KafkaString, ()>, ClientError> {
        let mut rounds = Rounds::new(self, topics.keys().cloned());
        loop {
            let request = CreatePartitionsRequest {
                topics: topics.iter().filter(|(name, _)| rounds.left.contains(*name)).map(topic).collect(),
                timeout_ms: self.timeout_ms(),
                validate_only: options.validate_only,
                ..CreatePartitionsRequest::default()
            };
            let check = |response: &CreatePartitionsResponse| {
                not_controller(response.results.iter().map(|topic| topic.error_code))
            };
            let call =
                self.client.call(&Target::Controller, rounds.options(), |_| request.clone(), check).await;
            let round = call.map(|response| results(&response, &rounds.left));
            if let Some(results) = rounds.take(round).await? {
                return Ok(results);
            }
        }
    }
}

fn results(response: &CreatePartitionsResponse, asked: &BTreeSet<KafkaString>) -> Results<KafkaString, ()> {
    let result = |topic: &CreatePartitionsTopicResult| {
        (topic.name.clone(), outcome(topic.error_code, topic.error_message.as_ref()))
    };
    let missing = || ClientError::Incomplete { api: ApiKey::CreatePartitions, missing: "a topic".to_owned() };
    complete(response.results.iter().map(result).collect(), asked.iter().cloned(), missing)
}

fn topic((name, new): (&KafkaString, &NewPartitions)) -> CreatePartitionsTopic {
    let assignment = |brokers: &Vec<i32>| CreatePartitionsAssignment {
        broker_ids: brokers.clone(),
        ..CreatePartitionsAssignment::default()
    };
    CreatePartitionsTopic {
        name: name.clone(),
        count: new.total,
        assignments: new.assignments.as_ref().map(|all| all.iter().map(assignment).collect()),
        ..CreatePartitionsTopic::default()
    }
}
