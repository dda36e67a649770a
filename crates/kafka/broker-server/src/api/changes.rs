//! Audits the requests that change topics, settings and permissions.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_broker::security::{Audit, ChangeIntent};
use ottla_controller::audit::{Change, changes, is_real};
use ottla_quorum::AuditOrigin;
use ottla_security::{AclOperation, AuditEvent, AuditKind, ChangeKind, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::api::offset_commit::OffsetCommitRequest;
use ottla_wire::api::{ApiKey, Listener, RequestBody};

use super::{Reply, Started};

/// Consumers and producers must keep working without a controller, so their requests wait only so long for the audit log.
pub(super) const CLIENT_WAIT_MAX: Duration = Duration::from_secs(5);

/// Where a request makes its changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Target {
    /// In the metadata log. The controller stores the events in the same batch.
    Metadata,
    /// Anywhere else, which needs a [`ChangeIntent`].
    Elsewhere,
}

/// None unless administrators change the cluster by this API. The match has no wildcard, so a new API needs a decision.
#[rustfmt::skip]
const fn target_of(api: ApiKey) -> Option<Target> {
    use ApiKey::*;

    match api {
        CreateTopics | DeleteTopics | CreatePartitions | CreateAcls | DeleteAcls | AlterConfigs
        | IncrementalAlterConfigs | AlterClientQuotas | AlterUserScramCredentials | CreateDelegationToken
        | RenewDelegationToken | ExpireDelegationToken | AlterPartitionReassignments | UpdateFeatures
        | UnregisterBroker | UnregisterController | ElectLeaders => Some(Target::Metadata),
        DeleteRecords | DeleteGroups | OffsetCommit | OffsetDelete | AlterShareGroupOffsets | WriteTxnMarkers
        | DeleteShareGroupOffsets | AlterReplicaLogDirs | AddRaftVoter | RemoveRaftVoter => Some(Target::Elsewhere),
        // Queries, the work of clients, and requests between nodes.
        Produce | Fetch | ListOffsets | Metadata | OffsetFetch | FindCoordinator
        | JoinGroup | Heartbeat | LeaveGroup | SyncGroup | DescribeGroups | ListGroups | SaslHandshake
        | ApiVersions | InitProducerId | OffsetForLeaderEpoch | AddPartitionsToTxn | AddOffsetsToTxn
        | EndTxn | TxnOffsetCommit | DescribeAcls | DescribeConfigs | DescribeLogDirs
        | SaslAuthenticate | DescribeDelegationToken | ListPartitionReassignments | DescribeClientQuotas
        | DescribeUserScramCredentials | Vote | BeginQuorumEpoch | EndQuorumEpoch | DescribeQuorum
        | AlterPartition | Envelope | FetchSnapshot | DescribeCluster | DescribeProducers
        | BrokerRegistration | BrokerHeartbeat | DescribeTransactions | ListTransactions
        | AllocateProducerIds | ConsumerGroupHeartbeat | ConsumerGroupDescribe | ControllerRegistration
        | GetTelemetrySubscriptions | PushTelemetry | AssignReplicasToDirs | ListConfigResources
        | DescribeTopicPartitions | ShareGroupHeartbeat | ShareGroupDescribe | ShareFetch
        | ShareAcknowledge | UpdateRaftVoter | InitializeShareGroupState | ReadShareGroupState
        | WriteShareGroupState | DeleteShareGroupState | ReadShareGroupStateSummary
        | StreamsGroupHeartbeat | StreamsGroupDescribe | DescribeShareGroupOffsets
        | StreamsGroupTopologyDescriptionUpdate | LeaderAndIsr | StopReplica | UpdateMetadata
        | ControlledShutdown => None,
    }
}

/// A request that asks for changes.
pub(super) struct AskedChanges {
    broker: Arc<Broker>,
    context: RequestContext,
    request: RequestBody,
    target: Target,
    /// What all its events have in common.
    template: AuditEvent,
    /// Whether its events are taken care of. Otherwise a drop notes them, since the client has left.
    is_settled: bool,
}

impl AskedChanges {
    /// None for other requests. The broker that a client has asked audits a forwarded one.
    pub(super) fn of(broker: &Arc<Broker>, context: &RequestContext, body: &[u8]) -> Option<Box<Self>> {
        let RequestContext { api_key, connection, .. } = context;
        let target = target_of(*api_key)
            .filter(|_| broker.audit.notes_changes() && !connection.origin.is_envelope())?;
        if *api_key == ApiKey::OffsetCommit && !broker.config.keys.company.audit_enable {
            return None;
        }

        if *api_key == ApiKey::WriteTxnMarkers && is_of_coordinator(broker, context) {
            return None;
        }

        let request =
            RequestBody::decode_prefix(*api_key, context.api_version, &mut Bytes::copy_from_slice(body))
                .ok()?;
        let is_audited = match &request {
            RequestBody::OffsetCommit(commit) => is_reset(broker, context, commit),
            // A job purges its internal topics all the time.
            RequestBody::DeleteRecords(_) => !connection.is_of_job(),
            other if AuditOrigin::is_marked_audited(other) && is_of_node(broker, context) => false,
            other => is_real(other),
        };
        let template = is_audited
            .then(|| connection.event(AuditKind::Change(ChangeKind::Update), &api_key.to_string()))?;

        if target == Target::Metadata {
            connection.audit_origin.store(Audit::to_stored(broker, template.clone()).map(AuditOrigin::new));
        }
        Some(Box::new(Self {
            broker: Arc::clone(broker),
            context: context.clone(),
            request,
            target,
            template,
            is_settled: false,
        }))
    }

    /// Audits the changes before the request gets its response.
    pub(super) fn after(mut self: Box<Self>, started: Started) -> Started {
        match started {
            Started::Done(reply) => {
                self.take_events(&reply).into_iter().for_each(|event| self.broker.audit.note(event));
                Started::Done(reply)
            }
            Started::Waiting(reply) => Started::Waiting(Box::pin(self.around(reply))),
            Started::Alone(reply) => Started::Alone(Box::pin(self.around(reply))),
        }
    }

    async fn around(mut self: Box<Self>, reply: impl Future<Output = Reply>) -> Reply {
        let wait_max = if self.works_without_controller() { CLIENT_WAIT_MAX } else { Duration::MAX };
        let intent = match self.summary() {
            Some(summary) => {
                tokio::time::timeout(wait_max, ChangeIntent::begin(&self.broker, summary)).await.ok()
            }
            None => None,
        };
        self.is_settled = intent.is_some();
        let intent = match intent.transpose() {
            Ok(intent) => intent,
            Err(cause) => return Reply::Close(cause),
        };

        let reply = reply.await;

        let events = self.take_events(&reply);
        match intent {
            Some(intent) => _ = tokio::time::timeout(wait_max, intent.finish(events)).await,
            None => events.into_iter().for_each(|event| self.broker.audit.note(event)),
        }
        reply
    }

    /// Consumers must keep committing. Log levels and deleted records are the means to bring a controller back.
    fn works_without_controller(&self) -> bool {
        match self.context.api_key {
            ApiKey::OffsetCommit | ApiKey::IncrementalAlterConfigs => true,
            ApiKey::DeleteRecords => self.broker.has_full_disk(),
            _ => false,
        }
    }

    /// A request that is refused in parts still runs, and those parts must not cost writes of the metadata.
    fn is_refused(&self, change: &Change) -> bool {
        let resource_type = match self.context.api_key {
            ApiKey::DeleteRecords => ResourceType::Topic,
            ApiKey::DeleteGroups => ResourceType::Group,
            _ => return false,
        };
        let access = self.context.access(&self.broker);
        access.is_some_and(|access| !access.hides_nothing(AclOperation::Delete, resource_type, change.name()))
    }

    /// Whether a service sends the request by itself, and not the console after a user's click.
    fn is_of_service(&self) -> bool {
        let connection = &self.context.connection;
        connection.acts_for_user && !self.context.is_of_console()
            || self.broker.identities.is_node(&connection.principal())
    }

    fn is_outside_metadata(&self, change: &Change) -> bool {
        self.target == Target::Elsewhere || change.is_log_level
    }

    /// One event for all that the request wants to change outside the metadata, if anything.
    fn summary(&self) -> Option<AuditEvent> {
        let asked = changes(&self.broker.metadata.image(), &self.request, None);
        let mut events = asked
            .iter()
            .filter(|change| self.is_outside_metadata(change) && !self.is_refused(change))
            .map(|change| change.event(&self.template));
        let first = events.next()?;

        let others: String = events.map(|event| format!("; also {}", event.resource)).collect();
        let detail = format!("{}{others}", first.detail);
        Some(first.with(detail.trim_start_matches("; ")))
    }

    /// The events that the controller has not stored. The others go only to the node's log.
    fn take_events(&mut self, reply: &Reply) -> Vec<AuditEvent> {
        self.is_settled = true;
        let response = if let Reply::Message(body) = reply { Some(&**body) } else { None };
        let is_stored =
            self.context.connection.audit_origin.swap(None).is_some_and(|origin| origin.is_stored());

        let mut events = Vec::new();
        for change in changes(&self.broker.metadata.image(), &self.request, response) {
            let event = change.event(&self.template);
            if matches!(event.kind, AuditKind::FailedChange(_)) {
                self.context.connection.commit_streaks.clear();
            }
            match event.kind {
                _ if response.is_none() => events.push(event.unconfirmed()),
                AuditKind::Change(_) if is_stored && !self.is_outside_metadata(&change) => {
                    self.broker.audit.log(&event)
                }
                // The services make sure of their topics again and again.
                AuditKind::FailedChange(_)
                    if event.detail.ends_with(ErrorCode::TopicAlreadyExists.name())
                        && self.is_of_service() => {}
                _ => events.push(event),
            }
        }
        events
    }
}

impl Drop for AskedChanges {
    fn drop(&mut self) {
        if !self.is_settled {
            self.take_events(&Reply::Nothing).into_iter().for_each(|event| self.broker.audit.note(event));
        }
    }
}

/// Whether a request comes from a broker to a controller.
fn is_of_node(broker: &Broker, context: &RequestContext) -> bool {
    context.connection.listener == Listener::Controller
        && context.access(broker).is_none_or(|access| access.has_on_cluster(AclOperation::ClusterAction))
}

/// Whether markers come from a coordinator of transactions, and not from an administrator who aborts one.
fn is_of_coordinator(broker: &Broker, context: &RequestContext) -> bool {
    let connection = &context.connection;
    // The client ids of Apache Kafka's brokers and of ours.
    let client_id = context.client_id.as_deref().unwrap_or_default();
    let is_of_broker = client_id.ends_with("-txn-marker-sender")
        || client_id.strip_prefix("ottla-").is_some_and(|id| id.parse::<i32>().is_ok());

    is_of_broker
        && connection.endpoint.listener == broker.config.listeners.inter_broker_listener
        && context.access(broker).is_none_or(|access| access.has_on_cluster(AclOperation::ClusterAction))
}

/// Whether a commit may be an administrator's reset. The steady commits of a consumer without a membership are only counted.
fn is_reset(broker: &Broker, context: &RequestContext, commit: &OffsetCommitRequest) -> bool {
    let connection = &context.connection;
    let has_login_of_node =
        || !connection.acts_for_user && broker.identities.is_node(&connection.principal());
    if commit.generation_id_or_member_epoch >= 0 || connection.is_of_job() {
        return false;
    }

    let is_change =
        !has_login_of_node() && connection.commit_streaks.is_change(commit, broker.clock.monotonic());
    if !is_change {
        broker.audit.note(connection.event(AuditKind::Commit, "OffsetCommit").on("GROUP", &commit.group_id));
    }
    is_change
}

#[cfg(test)]
mod tests {
    use ottla_broker::testing::Rig;

    use super::*;

    #[test]
    fn only_a_commit_without_a_membership_is_a_reset() {
        let rig = Rig::new();
        let check = |generation_id_or_member_epoch| {
            let mut commit = OffsetCommitRequest {
                generation_id_or_member_epoch,
                topics: vec![Default::default()],
                ..Default::default()
            };
            commit.topics[0].partitions.push(Default::default());
            is_reset(&rig.broker, &rig.context(ApiKey::OffsetCommit, 8), &commit)
        };

        assert_eq!([-1, 3].map(check), [true, false]);
    }
}
