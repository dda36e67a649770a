//! OffsetFetch for many groups in one request (KIP-709).

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::BoxFuture;
use futures_util::future::join_all;
use ottla_wire::api::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponse};
use ottla_wire::{ErrorCode, KafkaString, Versions};
use tokio::time::Instant;

use super::list_group_offsets::{error_of_group, offsets_of};
use super::rounds::Rounds;
use super::{Admin, Results};
use crate::client::{CallOptions, Target, is_unsupported};
use crate::coordinator::CoordinatorKind;
use crate::error::{ApiError, ClientError};
use crate::offset_and_metadata::OffsetAndMetadata;
use crate::topic_partition::TopicPartition;

/// The most groups in one request, to limit the size of the response.
const GROUPS_MAX: usize = 500;

/// The committed offsets of a group, by partition.
type GroupOffsets = Results<TopicPartition, Option<OffsetAndMetadata>>;

impl Admin {
    /// All committed offsets of these groups. Each coordinator gets one request for all of its groups, which is much faster than
    /// calling [`list_group_offsets`](Self::list_group_offsets) for each group.
    pub fn list_offsets_of_groups<'a>(
        &'a self,
        group_ids: &'a [KafkaString],
    ) -> BoxFuture<'a, Results<KafkaString, GroupOffsets>> {
        Box::pin(async move {
            let deadline = self.deadline();
            let mut rounds = Rounds::new(&self.client, deadline);
            let mut pending: BTreeSet<KafkaString> = group_ids.iter().cloned().collect();
            let mut results = Results::new();
            let mut last: BTreeMap<KafkaString, ClientError> = BTreeMap::new();
            while !pending.is_empty() {
                for (group, result) in self.ask_coordinators(&pending, deadline).await {
                    match result {
                        Err(error) if self.client.retries(&error) => {
                            self.client.heed(&Target::group(group.clone()), error.code());
                            last.insert(group, error);
                        }
                        result => {
                            pending.remove(&group);
                            results.insert(group, result);
                        }
                    }
                }
                if !pending.is_empty() && !rounds.wait().await {
                    break;
                }
            }
            for group in pending {
                let error = last.remove(&group).unwrap_or_else(|| ErrorCode::RequestTimedOut.into());
                results.insert(group, Err(error));
            }
            results
        })
    }

    async fn ask_coordinators(
        &self,
        group_ids: &BTreeSet<KafkaString>,
        deadline: Instant,
    ) -> Results<KafkaString, GroupOffsets> {
        let found = self.client.coordinators(CoordinatorKind::Group, group_ids, deadline).await;
        let mut results = Results::new();
        let mut nodes: BTreeMap<i32, Vec<KafkaString>> = BTreeMap::new();
        for (group, coordinator) in found {
            match coordinator {
                Ok(node) => nodes.entry(node).or_default().push(group),
                Err(error) if is_unsupported(&error) => {
                    let offsets = self.list_group_offsets(&group, None, false).await;
                    results.insert(group, offsets);
                }
                Err(error) => _ = results.insert(group, Err(error)),
            }
        }
        let asked = nodes.iter().map(|(node, groups)| async move {
            let mut results = Results::new();
            for groups in groups.chunks(GROUPS_MAX) {
                results.extend(self.ask_coordinator(*node, groups, deadline).await);
            }
            results
        });
        results.extend(join_all(asked).await.into_iter().flatten());
        results
    }

    async fn ask_coordinator(
        &self,
        node: i32,
        group_ids: &[KafkaString],
        deadline: Instant,
    ) -> Results<KafkaString, GroupOffsets> {
        // From version 10 on, topics are identified by id, which this operation does not support.
        let options =
            CallOptions { versions: Versions::new(8, 9), deadline: Some(deadline), ..CallOptions::default() };
        let group = |id: &KafkaString| OffsetFetchRequestGroup {
            group_id: id.clone(),
            topics: None,
            ..OffsetFetchRequestGroup::default()
        };
        let groups: Vec<_> = group_ids.iter().map(group).collect();
        let request = |_| OffsetFetchRequest { groups: groups.clone(), ..OffsetFetchRequest::default() };
        let response = self.client.call_once(&Target::Broker(node), options, request).await;
        let missing = |error: &ClientError| -> Results<_, _> {
            group_ids.iter().map(|id| (id.clone(), Err(error.clone()))).collect()
        };
        match response {
            Ok(response) => {
                let mut results = missing(&ErrorCode::GroupIdNotFound.into());
                results.extend(by_group(response));
                results
            }
            // Before Kafka 3.0 a request names one group.
            Err(error) if is_unsupported(&error) => {
                let one =
                    async |id: &KafkaString| (id.clone(), self.list_group_offsets(id, None, false).await);
                join_all(group_ids.iter().map(one)).await.into_iter().collect()
            }
            Err(error) => missing(&error),
        }
    }
}

fn by_group(response: OffsetFetchResponse) -> Results<KafkaString, GroupOffsets> {
    let groups = response.groups.into_iter().map(|group| {
        let outcome = ApiError::check(error_of_group(&group).number(), None).map_err(ClientError::from);
        (group.group_id, outcome.map(|()| offsets_of(group.topics)))
    });
    groups.collect()
}
