//! Operations that only the leader of each partition can do.

use std::collections::{BTreeMap, HashMap};

use futures_util::future::join_all;
use ottla_wire::api::Request;
use ottla_wire::api::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponsePartition, MetadataResponseTopic,
};
use ottla_wire::{ErrorCode, KafkaString, Versions};
use tokio::time::Instant;

use super::rounds::Rounds;
use super::{Admin, Results};
use crate::client::{CallOptions, Target};
use crate::error::{ApiError, ClientError};
use crate::topic_partition::TopicPartition;

/// An operation on partitions: its request to a leader and the results in the response.
pub(super) trait LeaderOperation {
    type Request: Request;
    /// The input for each partition.
    type Input: Clone;
    type Output;

    /// The request for all partitions of one leader.
    fn request(&self, partitions: &[(TopicPartition, Self::Input)]) -> Self::Request;

    /// The results of the partitions in the response.
    fn results(
        &self,
        response: <Self::Request as Request>::Response,
    ) -> Vec<(TopicPartition, Result<Self::Output, ApiError>)>;

    /// The versions that support these inputs.
    fn versions(&self, _partitions: &[(TopicPartition, Self::Input)]) -> Versions {
        Versions::ALL
    }
}

impl Admin {
    /// Sends the operation to each partition's leader. Retriable errors and changes of leaders lead to further rounds.
    pub(super) async fn by_leader<O: LeaderOperation>(
        &self,
        operation: &O,
        partitions: BTreeMap<TopicPartition, O::Input>,
    ) -> Results<TopicPartition, O::Output> {
        let deadline = self.deadline();
        let mut rounds = Rounds::new(&self.client, deadline);
        let mut pending = partitions;
        let mut results = Results::new();
        let mut last: BTreeMap<TopicPartition, ClientError> = BTreeMap::new();
        loop {
            let leaders = match self.leaders(&pending, deadline).await {
                Ok(leaders) => leaders,
                Err(error) => {
                    let failed = pending.keys().map(|partition| (partition.clone(), Err(error.clone())));
                    results.extend(failed.collect::<Vec<_>>());
                    return results;
                }
            };
            for (partition, result) in self.round(operation, &pending, leaders, deadline).await {
                match result {
                    Err(error) if self.client.retries(&error) => {
                        last.insert(partition, error);
                    }
                    result => {
                        pending.remove(&partition);
                        results.insert(partition, result);
                    }
                }
            }
            if pending.is_empty() || !rounds.wait().await {
                break;
            }
        }
        for (partition, _) in pending {
            let error = last.remove(&partition).unwrap_or_else(|| ErrorCode::RequestTimedOut.into());
            results.insert(partition, Err(error));
        }
        results
    }

    async fn round<O: LeaderOperation>(
        &self,
        operation: &O,
        pending: &BTreeMap<TopicPartition, O::Input>,
        leaders: BTreeMap<TopicPartition, Result<i32, ApiError>>,
        deadline: Instant,
    ) -> Vec<(TopicPartition, Result<O::Output, ClientError>)> {
        let mut results = Vec::new();
        let mut nodes: BTreeMap<i32, Vec<(TopicPartition, O::Input)>> = BTreeMap::new();
        for (partition, leader) in leaders {
            match (leader, pending.get(&partition)) {
                (Ok(leader), Some(input)) => {
                    nodes.entry(leader).or_default().push((partition, input.clone()));
                }
                (Ok(_), None) => {}
                (Err(error), _) => results.push((partition, Err(error.into()))),
            }
        }
        let asked =
            nodes.iter().map(|(node, partitions)| self.ask_leader(operation, *node, partitions, deadline));
        results.extend(join_all(asked).await.into_iter().flatten());
        results
    }

    async fn ask_leader<O: LeaderOperation>(
        &self,
        operation: &O,
        node: i32,
        partitions: &[(TopicPartition, O::Input)],
        deadline: Instant,
    ) -> Vec<(TopicPartition, Result<O::Output, ClientError>)> {
        let options = CallOptions {
            versions: operation.versions(partitions),
            deadline: Some(deadline),
            ..CallOptions::default()
        };
        let request = |_| operation.request(partitions);
        // If the leader is gone, the next round finds its successor.
        let response = self.client.call_once(&Target::Broker(node), options, request).await;
        match response {
            Ok(response) => {
                let results = operation.results(response).into_iter();
                results.map(|(partition, result)| (partition, result.map_err(ClientError::from))).collect()
            }
            Err(error) => {
                partitions.iter().map(|(partition, _)| (partition.clone(), Err(error.clone()))).collect()
            }
        }
    }

    /// Looks up the current leader of each partition.
    async fn leaders<V>(
        &self,
        partitions: &BTreeMap<TopicPartition, V>,
        deadline: Instant,
    ) -> Result<BTreeMap<TopicPartition, Result<i32, ApiError>>, ClientError> {
        let mut names: Vec<KafkaString> =
            partitions.keys().map(|partition| partition.topic.clone()).collect();
        names.dedup();
        let topic = |name| MetadataRequestTopic { name: Some(name), ..MetadataRequestTopic::default() };
        let request = MetadataRequest {
            topics: Some(names.into_iter().map(topic).collect()),
            allow_auto_topic_creation: false,
            ..MetadataRequest::default()
        };
        let options = CallOptions {
            versions: Versions::new(4, i16::MAX),
            deadline: Some(deadline),
            ..CallOptions::default()
        };
        let response =
            self.client.call(&Target::Any, options, |_| request.clone(), |_| ErrorCode::None).await?;
        let index = MetadataIndex::of(&response);
        let leader = |partition: &TopicPartition| (partition.clone(), index.leader(partition));
        Ok(partitions.keys().map(leader).collect())
    }
}

/// The topics and partitions of a metadata response, indexed by name and number.
struct MetadataIndex<'a> {
    topics: HashMap<&'a KafkaString, &'a MetadataResponseTopic>,
    partitions: HashMap<(&'a KafkaString, i32), &'a MetadataResponsePartition>,
}

impl<'a> MetadataIndex<'a> {
    fn of(response: &'a MetadataResponse) -> Self {
        let topics = response.topics.iter().filter_map(|topic| Some((topic.name.as_ref()?, topic)));
        let partitions = topics.clone().flat_map(|(name, topic)| {
            topic.partitions.iter().map(move |partition| ((name, partition.partition_index), partition))
        });
        Self { partitions: partitions.collect(), topics: topics.collect() }
    }

    fn leader(&self, partition: &TopicPartition) -> Result<i32, ApiError> {
        let unknown = || ApiError::new(ErrorCode::UnknownTopicOrPartition);
        let topic = self.topics.get(&partition.topic).ok_or_else(unknown)?;
        ApiError::check(topic.error_code, None)?;
        let found = self.partitions.get(&(&partition.topic, partition.partition)).ok_or_else(unknown)?;
        if found.leader_id < 0 {
            ApiError::check(found.error_code, None)?;
            return Err(ErrorCode::LeaderNotAvailable.into());
        }
        Ok(found.leader_id)
    }
}
