//! The APIs between brokers and the share coordinator: InitializeShareGroupState, ReadShareGroupState,
//! WriteShareGroupState, DeleteShareGroupState and ReadShareGroupStateSummary.
//!
//! Their requests and responses have the same structure, so that one macro defines them all.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_security::AclOperation::ClusterAction;
use ottla_share::{InitialState, Request, Response, StatePartition};
use ottla_wire::{ErrorCode, Uuid};

use super::guard::{Guard, Guarded, RuleContext};

macro_rules! of_share_coordinators {
    ($(
        $(#[$doc:meta])*
        $module:ident: $request:ident, $response:ident, $result:ident, $kind:ident, $takes_empty_topics:literal, $ask:expr;
    )+) => {$(
        $(#[$doc])*
        pub(super) mod $module {
            use ottla_wire::api::$module::{$request, $response, $result, PartitionData, PartitionResult};

            use super::*;

            pub(in crate::api) async fn handle(
                broker: &Arc<Broker>,
                _: &RequestContext,
                request: $request,
            ) -> $response {
                // Like Kafka, return an empty response to an incomplete request. Only InitializeShareGroupState accepts
                // topics without partitions.
                let mut topics = request.topics.iter();
                let is_complete = $takes_empty_topics || !topics.any(|topic| topic.partitions.is_empty());
                if request.group_id.is_empty() || !is_complete {
                    return $response::default();
                }
                let group_id = &request.group_id;
                let mut topics: BTreeMap<Uuid, BTreeMap<i32, PartitionData>> = BTreeMap::new();
                for topic in request.topics.into_iter().filter(|topic| !topic.partitions.is_empty()) {
                    let partitions = topic.partitions.into_iter().map(|data| (data.partition, data));
                    topics.entry(topic.topic_id).or_default().extend(partitions);
                }
                let topics = topics.into_iter().map(|(topic_id, partitions)| async move {
                    let partitions = partitions.into_values().map(|data| async move {
                        let partition = data.partition;
                        let state = StatePartition { group_id: group_id.detach(), topic_id, partition };
                        let ask: fn(PartitionData) -> Request = $ask;
                        let exists = broker.shares.states.has_partition(&state);
                        match broker.share_states.answer(state, exists, ask(data)).await {
                            Response::$kind(result) => result,
                            _ => refused(partition, ErrorCode::UnknownServerError),
                        }
                    });
                    $result { topic_id, partitions: join_all(partitions).await, ..Default::default() }
                });
                $response { results: join_all(topics).await, ..Default::default() }
            }

            fn refused(partition: i32, error: ErrorCode) -> PartitionResult {
                PartitionResult {
                    partition,
                    error_code: error.number(),
                    error_message: Some(error.message().into()),
                    ..Default::default()
                }
            }

            impl Guarded for $request {
                fn guard(&mut self, context: &RuleContext<'_>) -> Guard<Self::Response> {
                    let error = ErrorCode::ClusterAuthorizationFailed;
                    let results = self.topics.iter().map(|topic| $result {
                        topic_id: topic.topic_id,
                        partitions: topic.partitions.iter().map(|data| refused(data.partition, error)).collect(),
                        ..Default::default()
                    });
                    let refusal = || $response { results: results.collect(), ..Default::default() };
                    Guard::pass_if(context.access.cluster(ClusterAction), refusal)
                }
            }
        }
    )+};
}

of_share_coordinators! {
    /// Initializes the state of partitions, or resets it to another offset.
    initialize_share_group_state: InitializeShareGroupStateRequest, InitializeShareGroupStateResponse,
        InitializeStateResult, Initialize, true,
        |data| Request::Initialize(InitialState { state_epoch: data.state_epoch, start_offset: data.start_offset });
    /// Reads the state of partitions, for the leader of an epoch.
    read_share_group_state: ReadShareGroupStateRequest, ReadShareGroupStateResponse, ReadStateResult, Read, false,
        |data| Request::Read { leader_epoch: data.leader_epoch };
    /// Writes changes to the state of partitions.
    write_share_group_state: WriteShareGroupStateRequest, WriteShareGroupStateResponse, WriteStateResult, Write, false,
        Request::Write;
    /// Deletes the state of partitions.
    delete_share_group_state: DeleteShareGroupStateRequest, DeleteShareGroupStateResponse, DeleteStateResult, Delete, false,
        |_| Request::Delete;
    /// Reads the start offsets of groups.
    read_share_group_state_summary: ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse,
        ReadStateSummaryResult, ReadSummary, false,
        |_| Request::ReadSummary;
}
