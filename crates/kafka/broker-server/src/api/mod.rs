//! The APIs that this node serves, one file for each API or for several that are served alike, and their table.
//!
//! The table decides what ApiVersions returns and which module handles a request.

mod acls;
#[cfg(test)]
mod admin_tests;
mod alter_configs;
mod authorized_operations;
mod broker_loggers;
mod by_topic;
mod changes;
mod cluster_view;
mod delegation_tokens;
mod distinct;
mod entries;
mod erasure;
mod forwarded;
mod forwarding;
mod group_describe;
mod guard;
mod leaders;
mod mirror;
mod of_controllers;
mod reply;
mod rules;
mod share_acknowledgements;
mod share_states;

mod add_offsets_to_txn;
mod add_partitions_to_txn;
mod add_raft_voter;
mod alter_client_quotas;
mod alter_partition_reassignments;
mod alter_replica_log_dirs;
mod alter_share_group_offsets;
mod alter_user_scram_credentials;
mod api_versions;
mod consumer_group_heartbeat;
mod cost;
mod create_acls;
mod create_delegation_token;
mod create_partitions;
mod create_topics;
mod delete_acls;
mod delete_groups;
mod delete_records;
mod delete_share_group_offsets;
mod delete_topics;
mod describe_acls;
mod describe_client_quotas;
mod describe_cluster;
mod describe_configs;
mod describe_delegation_token;
mod describe_groups;
mod describe_log_dirs;
mod describe_producers;
mod describe_quorum;
mod describe_share_group_offsets;
mod describe_topic_partitions;
mod describe_transactions;
mod describe_user_scram_credentials;
mod elect_leaders;
mod end_txn;
mod envelope;
mod expire_delegation_token;
mod fetch;
mod find_coordinator;
mod get_telemetry_subscriptions;
mod heartbeat;
mod incremental_alter_configs;
mod init_producer_id;
mod join_group;
mod leave_group;
mod legacy_alter_configs;
mod list_config_resources;
mod list_groups;
mod list_offsets;
mod list_partition_reassignments;
mod list_transactions;
mod metadata;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod produce;
mod push_telemetry;
mod remove_raft_voter;
mod renew_delegation_token;
mod sasl_authenticate;
mod sasl_handshake;
mod share_acknowledge;
mod share_fetch;
mod share_group_heartbeat;
mod streams_group_describe;
mod streams_group_heartbeat;
mod streams_group_topology_description_update;
mod sync_group;
mod txn_offset_commit;
mod unregister_broker;
mod unregister_controller;
mod update_features;
mod write_txn_markers;

use std::pin::Pin;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ottla_broker::request::RequestContext;
use ottla_wire::api::fetch::FetchResponse;
use ottla_wire::api::{ApiKey, Listener, ResponseBody};
use ottla_wire::{DecodeError, ErrorCode, Message};

pub(crate) use reply::{FilePiece, Piece, Reply};

use ottla_broker::Broker;

use group_describe::{consumer_group_describe, share_group_describe};
use share_states::{
    delete_share_group_state, initialize_share_group_state, read_share_group_state,
    read_share_group_state_summary, write_share_group_state,
};

/// A response that is not ready yet.
pub(crate) type ReplyFuture = Pin<Box<dyn Future<Output = Reply> + Send>>;

/// The state of a request after its first step.
pub(crate) enum Started {
    /// The response is ready.
    Done(Reply),
    /// The request waits.
    Waiting(ReplyFuture),
    /// The request waits, and the connection starts no other request before it is done.
    Alone(ReplyFuture),
}

/// Why a request closes its connection.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestError {
    /// The listener does not serve the API, or not in this version.
    #[error("{api} version {version} is not served on listener {listener}")]
    NotServed {
        /// The API.
        api: ApiKey,
        /// The version.
        version: i16,
        /// The listener.
        listener: String,
    },
    /// The client uses a version that Kafka 4.0 has removed (KIP-896). It sees only that its connection closes.
    #[error(
        "client {client_id:?} sends {api} version {version}, which Kafka 4 has removed: upgrade the client, or set its Kafka \
         version to 2.1 or later (kafka_version in Telegraf, Config.Version in Sarama)"
    )]
    Removed {
        /// The API.
        api: ApiKey,
        /// The version.
        version: i16,
        /// The start of the client's name for itself.
        client_id: String,
    },
    /// The body is malformed.
    #[error("malformed request: {0}")]
    Malformed(#[from] DecodeError),
    /// A resource type, pattern type, operation or permission type is 0, Kafka's `UNKNOWN`.
    #[error("{0} has an unknown resource type, pattern type, operation or permission type")]
    UnknownAclType(ApiKey),
}

impl RequestError {
    pub(crate) fn not_served(context: &RequestContext) -> Self {
        let (api, version) = (context.api_key, context.api_version);
        if api.api().is_some_and(|api| (0..api.versions().first).contains(&version)) {
            let client_id = context.client_id.iter().flat_map(|id| id.as_str().chars()).take(100).collect();
            return Self::Removed { api, version, client_id };
        }
        Self::NotServed { api, version, listener: context.connection.endpoint.listener.to_string() }
    }
}

/// Starts a request in a version that this node serves.
///
/// # Errors
///
/// If the body is malformed. Like Kafka, the node then closes the connection.
pub(crate) fn start(
    broker: &Arc<Broker>,
    context: RequestContext,
    body: BytesMut,
) -> Result<Started, RequestError> {
    match changes::AskedChanges::of(broker, &context, &body) {
        None => dispatch(broker, context, body),
        Some(asked) => dispatch(broker, context, body).map(|started| asked.after(started)),
    }
}

macro_rules! served {
    (
        raw { $($raw:ident => $raw_module:ident,)* }
        of_controllers { $($controller:ident,)* }
        $($name:ident => $module:ident,)*
    ) => {
        /// The APIs that this node serves.
        pub(crate) const SERVED: &[ApiKey] = &[$(ApiKey::$raw,)* $(ApiKey::$controller,)* $(ApiKey::$name,)*];

        fn dispatch(
            broker: &Arc<Broker>,
            context: RequestContext,
            body: BytesMut,
        ) -> Result<Started, RequestError> {
            if is_for_quorum(&context) {
                return of_controllers::start(broker, context, body);
            }
            match context.api_key {
                $(ApiKey::$raw => $raw_module::start(broker, context, body),)*
                $(ApiKey::$name => {
                    let request = decode(body.freeze(), context.api_version)?;
                    Ok(guard::serve(broker, context, request, |broker, context, request| async move {
                        $module::handle(&broker, &context, request).await
                    }))
                })*
                _ => Err(RequestError::not_served(&context)),
            }
        }

        /// Whether the quorum's thread handles the request. Brokers serve Fetch, too.
        fn is_for_quorum(context: &RequestContext) -> bool {
            context.connection.listener == Listener::Controller
                && matches!(context.api_key, ApiKey::Fetch $(| ApiKey::$controller)*)
        }

        /// The response to a client without the right `ClusterAction` that sends a request of nodes.
        fn refusal_to_client(api: ApiKey) -> Option<ResponseBody> {
            let error_code = ErrorCode::ClusterAuthorizationFailed.number();
            match api {
                ApiKey::Fetch => {
                    Some(FetchResponse { error_code, ..FetchResponse::default() }.into())
                }
                $(ApiKey::$controller => {
                    let mut body = ResponseBody::$controller(Default::default());
                    if let ResponseBody::$controller(response) = &mut body {
                        response.error_code = error_code;
                    }
                    Some(body)
                })*
                _ => None,
            }
        }
    };
}

served! {
    raw {
        Produce => produce,
        Fetch => fetch,
        DescribeAcls => describe_acls,
        CreateAcls => create_acls,
        DeleteAcls => delete_acls,
    }
    of_controllers {
        Vote,
        BeginQuorumEpoch,
        EndQuorumEpoch,
        AlterPartition,
        FetchSnapshot,
        BrokerRegistration,
        BrokerHeartbeat,
        AllocateProducerIds,
        ControllerRegistration,
        AssignReplicasToDirs,
        UpdateRaftVoter,
    }
    Envelope => envelope,
    AddRaftVoter => add_raft_voter,
    RemoveRaftVoter => remove_raft_voter,
    ListOffsets => list_offsets,
    OffsetCommit => offset_commit,
    OffsetFetch => offset_fetch,
    FindCoordinator => find_coordinator,
    JoinGroup => join_group,
    Heartbeat => heartbeat,
    LeaveGroup => leave_group,
    SyncGroup => sync_group,
    DescribeGroups => describe_groups,
    ListGroups => list_groups,
    DeleteGroups => delete_groups,
    OffsetDelete => offset_delete,
    ConsumerGroupHeartbeat => consumer_group_heartbeat,
    ConsumerGroupDescribe => consumer_group_describe,
    ShareGroupHeartbeat => share_group_heartbeat,
    ShareGroupDescribe => share_group_describe,
    ShareFetch => share_fetch,
    ShareAcknowledge => share_acknowledge,
    InitializeShareGroupState => initialize_share_group_state,
    ReadShareGroupState => read_share_group_state,
    WriteShareGroupState => write_share_group_state,
    DeleteShareGroupState => delete_share_group_state,
    ReadShareGroupStateSummary => read_share_group_state_summary,
    StreamsGroupHeartbeat => streams_group_heartbeat,
    StreamsGroupDescribe => streams_group_describe,
    StreamsGroupTopologyDescriptionUpdate => streams_group_topology_description_update,
    DescribeShareGroupOffsets => describe_share_group_offsets,
    AlterShareGroupOffsets => alter_share_group_offsets,
    DeleteShareGroupOffsets => delete_share_group_offsets,
    ApiVersions => api_versions,
    SaslHandshake => sasl_handshake,
    SaslAuthenticate => sasl_authenticate,
    Metadata => metadata,
    CreateTopics => create_topics,
    DeleteTopics => delete_topics,
    InitProducerId => init_producer_id,
    DescribeConfigs => describe_configs,
    AlterConfigs => legacy_alter_configs,
    CreatePartitions => create_partitions,
    ElectLeaders => elect_leaders,
    IncrementalAlterConfigs => incremental_alter_configs,
    AlterPartitionReassignments => alter_partition_reassignments,
    ListPartitionReassignments => list_partition_reassignments,
    DescribeQuorum => describe_quorum,
    UpdateFeatures => update_features,
    DescribeCluster => describe_cluster,
    UnregisterBroker => unregister_broker,
    UnregisterController => unregister_controller,
    ListConfigResources => list_config_resources,
    DescribeTopicPartitions => describe_topic_partitions,
    DeleteRecords => delete_records,
    OffsetForLeaderEpoch => offset_for_leader_epoch,
    AlterReplicaLogDirs => alter_replica_log_dirs,
    DescribeLogDirs => describe_log_dirs,
    DescribeProducers => describe_producers,
    AddPartitionsToTxn => add_partitions_to_txn,
    AddOffsetsToTxn => add_offsets_to_txn,
    EndTxn => end_txn,
    WriteTxnMarkers => write_txn_markers,
    TxnOffsetCommit => txn_offset_commit,
    DescribeTransactions => describe_transactions,
    ListTransactions => list_transactions,
    CreateDelegationToken => create_delegation_token,
    RenewDelegationToken => renew_delegation_token,
    ExpireDelegationToken => expire_delegation_token,
    DescribeDelegationToken => describe_delegation_token,
    DescribeClientQuotas => describe_client_quotas,
    AlterClientQuotas => alter_client_quotas,
    DescribeUserScramCredentials => describe_user_scram_credentials,
    AlterUserScramCredentials => alter_user_scram_credentials,
    GetTelemetrySubscriptions => get_telemetry_subscriptions,
    PushTelemetry => push_telemetry,
}

/// Whether this node serves the API. Like Kafka, it does not offer telemetry if nothing exports the metrics.
pub(crate) fn is_served(broker: &Broker, key: ApiKey) -> bool {
    let is_telemetry = matches!(key, ApiKey::GetTelemetrySubscriptions | ApiKey::PushTelemetry);
    SERVED_BITS.unbounded_shr(key as u32) & 1 == 1 && (!is_telemetry || broker.telemetry.is_exported)
}

/// [`SERVED`] with a bit for each API key.
const SERVED_BITS: u128 = {
    let (mut bits, mut index) = (0, 0);
    while index < SERVED.len() {
        bits |= 1 << SERVED[index].number();
        index += 1;
    }
    bits
};

/// Decodes a request from the front of its body. Like Kafka, it ignores bytes after the request: librdkafka sends some
/// when it asks for the metadata of all topics.
fn decode<M: Message>(mut body: Bytes, version: i16) -> Result<M, DecodeError> {
    M::decode_prefix(&mut body, version)
}

pub(crate) use api_versions::unsupported_version as unsupported_api_versions;

#[cfg(test)]
mod tests {
    use ottla_wire::api::metadata::MetadataRequest;

    use super::*;

    #[test]
    fn bytes_after_request_are_ignored() {
        let body = Bytes::from_static(&[0, 0, 0, 0, 1, 0, 0]);
        let request: MetadataRequest = decode(body, 13).unwrap();
        assert_eq!(request.topics, None);
        assert!(!request.allow_auto_topic_creation);
    }
}
