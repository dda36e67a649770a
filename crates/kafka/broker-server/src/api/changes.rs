//! Describes the requests that change topics, settings and rights, with their outcomes, for the log and the audit trail.

use std::sync::Arc;

use bytes::Bytes;
use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_forget::messages::ErasureRequest;
use ottla_mirror::messages::{Action, MirrorRequest};
use ottla_mirror::restore::AppendRequest;
use ottla_security::ChangeKind::{self, Create, Delete, Update};
use ottla_security::{AclOperation, AuditEvent, AuditKind, PatternType, Permission, ResourceType};
use ottla_wire::api::{ApiKey, RequestBody, ResponseBody};
use ottla_wire::{ErrorCode, KafkaString};

use super::{Reply, Started};

/// Whether the API is one by which administrators change the cluster. The match has no wildcard, so a new API needs a decision.
#[rustfmt::skip]
const fn is_change(api: ApiKey) -> bool {
    use ApiKey::*;

    match api {
        CreateTopics | DeleteTopics | CreatePartitions | DeleteRecords | CreateAcls | DeleteAcls
        | AlterConfigs | IncrementalAlterConfigs | AlterClientQuotas | AlterUserScramCredentials
        | DeleteGroups | CreateDelegationToken | RenewDelegationToken | ExpireDelegationToken
        | AlterPartitionReassignments | UpdateFeatures | UnregisterBroker | AddRaftVoter
        | RemoveRaftVoter | OffsetDelete | ElectLeaders | AlterReplicaLogDirs | AlterShareGroupOffsets
        | DeleteShareGroupOffsets | UnregisterController => true,
        // Queries, the work of clients, and requests between nodes.
        Produce | Fetch | ListOffsets | Metadata | OffsetCommit | OffsetFetch | FindCoordinator
        | JoinGroup | Heartbeat | LeaveGroup | SyncGroup | DescribeGroups | ListGroups | SaslHandshake
        | ApiVersions | InitProducerId | OffsetForLeaderEpoch | AddPartitionsToTxn | AddOffsetsToTxn
        | EndTxn | WriteTxnMarkers | TxnOffsetCommit | DescribeAcls | DescribeConfigs | DescribeLogDirs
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
        | ControlledShutdown => false,
    }
}

/// One thing that a request changes.
#[derive(Debug, PartialEq)]
struct Change {
    kind: ChangeKind,
    resource_type: &'static str,
    name: String,
    detail: String,
    error_code: i16,
}

/// A request that asks for changes. It notes them when it is dropped, also without a response.
pub(super) struct AskedChanges {
    broker: Arc<Broker>,
    context: RequestContext,
    request: RequestBody,
    is_noted: bool,
}

impl AskedChanges {
    /// None for other requests. The broker that a client has asked notes a forwarded one.
    pub(super) fn of(broker: &Arc<Broker>, context: &RequestContext, body: &[u8]) -> Option<Box<Self>> {
        if !broker.audit.notes_changes()
            || context.connection.origin.is_envelope()
            || !is_change(context.api_key)
        {
            return None;
        }
        let mut body = Bytes::copy_from_slice(body);
        let request = RequestBody::decode_prefix(context.api_key, context.api_version, &mut body).ok()?;
        is_real(&request).then(|| {
            Box::new(Self { broker: Arc::clone(broker), context: context.clone(), request, is_noted: false })
        })
    }

    /// Notes the changes once the request has its response.
    pub(super) fn after(mut self: Box<Self>, started: Started) -> Started {
        match started {
            Started::Done(reply) => Started::Done(self.note_reply(reply)),
            Started::Waiting(reply) => {
                Started::Waiting(Box::pin(async move { self.note_reply(reply.await) }))
            }
            Started::Alone(reply) => Started::Alone(Box::pin(async move { self.note_reply(reply.await) })),
        }
    }

    fn note_reply(&mut self, reply: Reply) -> Reply {
        self.note(Some(&reply));
        reply
    }

    fn note(&mut self, reply: Option<&Reply>) {
        self.is_noted = true;
        let response =
            reply.and_then(|reply| if let Reply::Message(body) = reply { Some(&**body) } else { None });
        let (connection, api) = (&self.context.connection, self.context.api_key);
        for change in changes(&self.broker, &self.request, response) {
            let (kind, outcome) = match ErrorCode::from(change.error_code) {
                _ if response.is_none() => (
                    AuditKind::FailedChange(change.kind),
                    "; the client has left, and the change may be made".to_owned(),
                ),
                ErrorCode::None => (AuditKind::Change(change.kind), String::new()),
                error => (AuditKind::FailedChange(change.kind), format!("; {}", error.name())),
            };
            let event: AuditEvent =
                connection.event(kind, &api.to_string()).on(change.resource_type, &change.name);
            self.broker.audit.note(event.with((change.detail + &outcome).trim_start_matches("; ")));
        }
    }
}

impl Drop for AskedChanges {
    fn drop(&mut self) {
        if !self.is_noted {
            self.note(None);
        }
    }
}

/// Whether it does more than validate, ask for a state, or restore records.
fn is_real(request: &RequestBody) -> bool {
    match request {
        RequestBody::CreateTopics(request) => !request.validate_only,
        RequestBody::CreatePartitions(request) => !request.validate_only,
        RequestBody::AlterConfigs(request) => !request.validate_only,
        RequestBody::AlterClientQuotas(request) => !request.validate_only,
        RequestBody::IncrementalAlterConfigs(request) => {
            match (MirrorRequest::within(request), ErasureRequest::within(request)) {
                (Some(mirror), _) => {
                    mirror.is_ok_and(|mirror| Action::from_id(mirror.action) != Some(Action::Status))
                }
                (_, Some(erasure)) => erasure.is_ok_and(|erasure| erasure.action != ErasureRequest::STATUS),
                _ => !request.validate_only && AppendRequest::within(request).is_none(),
            }
        }
        _ => true,
    }
}

fn changes(broker: &Broker, request: &RequestBody, response: Option<&ResponseBody>) -> Vec<Change> {
    let overall_error = response.map_or(0, overall_error);
    let errors = response.map(errors_by_name).unwrap_or_default();
    let change = |kind, resource_type, name: &str, detail: String| {
        let error_code = errors.get(name).copied().unwrap_or(overall_error);
        Change { kind, resource_type, name: name.to_owned(), detail, error_code }
    };
    match (request, response) {
        (RequestBody::CreateTopics(request), _) => each(&request.topics, |topic| {
            let settings = topic.configs.iter().map(|config| (&config.name, config.value.as_ref()));
            change(Create, "TOPIC", &topic.name, settings_text(TOPIC, settings))
        }),
        (_, Some(ResponseBody::DeleteTopics(response))) => each(&response.responses, |topic| {
            let name = topic.name.as_ref().map_or_else(|| topic.topic_id.to_string(), ToString::to_string);
            Change { error_code: topic.error_code, ..change(Delete, "TOPIC", &name, String::new()) }
        }),
        (RequestBody::DeleteTopics(request), _) => {
            let image = broker.metadata.image();
            let named = request.topics.iter().map(|topic| {
                let name = topic
                    .name
                    .as_ref()
                    .or_else(|| image.topics().topic(topic.topic_id).map(|found| &found.name));
                name.map_or_else(|| topic.topic_id.to_string(), ToString::to_string)
            });
            let names = named.chain(request.topic_names.iter().map(ToString::to_string));
            names.map(|name| change(Delete, "TOPIC", &name, String::new())).collect()
        }
        (RequestBody::CreatePartitions(request), _) => each(&request.topics, |topic| {
            change(Update, "TOPIC", &topic.name, format!("{} partitions", topic.count))
        }),
        (RequestBody::DeleteRecords(request), _) => each(&request.topics, |topic| {
            let ends = topic
                .partitions
                .iter()
                .map(|end| format!("partition {} before {}", end.partition_index, end.offset));
            change(Delete, "TOPIC", &topic.name, list(ends))
        }),
        (RequestBody::CreateAcls(request), response) => {
            let results = if let Some(ResponseBody::CreateAcls(response)) = response {
                &response.results[..]
            } else {
                &[]
            };
            let created = request.creations.iter().enumerate().map(|(place, acl)| {
                let codes =
                    [acl.permission_type, acl.operation, acl.resource_pattern_type, acl.resource_type];
                let created =
                    change(Create, "ACL", &acl.resource_name, acl_text(&acl.principal, &acl.host, codes));
                Change { error_code: results.get(place).map_or(0, |result| result.error_code), ..created }
            });
            created.collect()
        }
        (RequestBody::DeleteAcls(request), response) => {
            let results = if let Some(ResponseBody::DeleteAcls(response)) = response {
                &response.filter_results[..]
            } else {
                &[]
            };
            let deleted = results.iter().flat_map(|result| &result.matching_acls).map(|acl| {
                let codes = [acl.permission_type, acl.operation, acl.pattern_type, acl.resource_type];
                let deleted =
                    change(Delete, "ACL", &acl.resource_name, acl_text(&acl.principal, &acl.host, codes));
                Change { error_code: acl.error_code, ..deleted }
            });
            let failed = request
                .filters
                .iter()
                .enumerate()
                .filter(|(place, _)| results.get(*place).is_none_or(|result| result.error_code != 0));
            let failed = failed.map(|(_, filter)| {
                let codes = [
                    filter.permission_type,
                    filter.operation,
                    filter.pattern_type_filter,
                    filter.resource_type_filter,
                ];
                let [name, principal, host] =
                    [&filter.resource_name_filter, &filter.principal_filter, &filter.host_filter]
                        .map(|text| text.as_deref().unwrap_or("ANY"));
                change(Delete, "ACL", name, acl_text(principal, host, codes))
            });
            deleted.chain(failed).collect()
        }
        (RequestBody::AlterConfigs(request), _) => each(&request.resources, |resource| {
            let settings = resource.configs.iter().map(|config| (&config.name, config.value.as_ref()));
            change(
                Update,
                type_of_config(resource.resource_type),
                &resource.resource_name,
                settings_text(resource.resource_type, settings),
            )
        }),
        (RequestBody::IncrementalAlterConfigs(request), _)
            if let Some(Ok(mirror)) = MirrorRequest::within(request) =>
        {
            let action = Action::from_id(mirror.action).map(|action| format!("{action:?}"));
            vec![change(Update, "MIRROR", &mirror.name, action.unwrap_or_default())]
        }
        (RequestBody::IncrementalAlterConfigs(request), _)
            if let Some(Ok(erasure)) = ErasureRequest::within(request) =>
        {
            vec![change(Delete, "ERASURE", &erasure.order.id.to_string(), String::new())]
        }
        (RequestBody::IncrementalAlterConfigs(request), _) => each(&request.resources, |resource| {
            let settings = resource.configs.iter().map(|config| (&config.name, config.value.as_ref()));
            change(
                Update,
                type_of_config(resource.resource_type),
                &resource.resource_name,
                settings_text(resource.resource_type, settings),
            )
        }),
        (RequestBody::AlterClientQuotas(request), _) => each(&request.entries, |entry| {
            let parts = entry.entity.iter().map(|part| {
                format!("{}={}", part.entity_type, part.entity_name.as_deref().unwrap_or("<default>"))
            });
            let limits = entry.ops.iter().map(|op| {
                if op.remove { format!("no {}", op.key) } else { format!("{}={}", op.key, op.value) }
            });
            change(Update, "QUOTA", &list(parts), list(limits))
        }),
        (RequestBody::AlterUserScramCredentials(request), _) => {
            let mut all = each(&request.deletions, |user| change(Delete, "USER", &user.name, String::new()));
            all.extend(each(&request.upsertions, |user| {
                change(Update, "USER", &user.name, "a new password".to_owned())
            }));
            all
        }
        (RequestBody::DeleteGroups(request), _) => {
            each(&request.groups_names, |group| change(Delete, "GROUP", group, String::new()))
        }
        (RequestBody::OffsetDelete(request), _) => {
            vec![change(
                Delete,
                "GROUP",
                &request.group_id,
                offsets_text(request.topics.iter().map(|topic| &topic.name)),
            )]
        }
        (RequestBody::DeleteShareGroupOffsets(request), _) => {
            vec![change(
                Delete,
                "GROUP",
                &request.group_id,
                offsets_text(request.topics.iter().map(|topic| &topic.topic_name)),
            )]
        }
        (RequestBody::AlterShareGroupOffsets(request), _) => {
            vec![change(
                Update,
                "GROUP",
                &request.group_id,
                offsets_text(request.topics.iter().map(|topic| &topic.topic_name)),
            )]
        }
        (RequestBody::ElectLeaders(request), _) => {
            let detail = if request.election_type == UNCLEAN_ELECTION {
                "unclean election"
            } else {
                "preferred election"
            };
            match &request.topic_partitions {
                Some(topics) => {
                    each(topics, |topic| change(Update, "TOPIC", &topic.topic, detail.to_owned()))
                }
                None => vec![change(Update, "CLUSTER", ResourceType::CLUSTER_NAME, detail.to_owned())],
            }
        }
        (RequestBody::AlterReplicaLogDirs(request), _) => {
            let moves = request.dirs.iter().flat_map(|dir| dir.topics.iter().map(move |topic| (dir, topic)));
            moves
                .map(|(dir, topic)| {
                    change(
                        Update,
                        "TOPIC",
                        &topic.name,
                        format!("{} partitions to {}", topic.partitions.len(), dir.path),
                    )
                })
                .collect()
        }
        (RequestBody::AlterPartitionReassignments(request), _) => each(&request.topics, |topic| {
            change(Update, "TOPIC", &topic.name, format!("replicas of {} partitions", topic.partitions.len()))
        }),
        (_, Some(ResponseBody::CreateDelegationToken(token))) => {
            vec![change(
                Create,
                "DELEGATION_TOKEN",
                &token.token_id,
                format!("for {}:{}", token.principal_type, token.principal_name),
            )]
        }
        _ => vec![change(Update, "CLUSTER", ResourceType::CLUSTER_NAME, String::new())],
    }
}

/// The first error of a response, unless the request is one change that has succeeded for some partitions.
fn overall_error(response: &ResponseBody) -> i16 {
    let mut codes = Vec::new();
    response.visit_error_codes(&mut |code| codes.push(code));

    let is_one_change = matches!(
        response,
        ResponseBody::OffsetDelete(_)
            | ResponseBody::AlterShareGroupOffsets(_)
            | ResponseBody::DeleteShareGroupOffsets(_)
            | ResponseBody::ElectLeaders(_)
    );
    match &codes[..] {
        [0, parts @ ..] if is_one_change && parts.contains(&0) => 0,
        _ => codes.into_iter().find(|code| *code != 0).unwrap_or(0),
    }
}

fn each<T>(items: &[T], change: impl FnMut(&T) -> Change) -> Vec<Change> {
    items.iter().map(change).collect()
}

fn offsets_text<'a>(topics: impl Iterator<Item = &'a KafkaString>) -> String {
    format!("offsets of {}", list(topics.map(ToString::to_string)))
}

fn list(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}

/// The error codes of a response that has one for each name.
fn errors_by_name(response: &ResponseBody) -> std::collections::HashMap<&str, i16> {
    macro_rules! of {
        ($items:expr, $name:ident) => {
            $items.iter().map(|item| (item.$name.as_str(), item.error_code)).collect()
        };
        // If one partition has changed, the topic has.
        ($topics:expr, $name:ident, $partitions:ident) => {
            $topics
                .iter()
                .map(|topic| {
                    let codes = topic.$partitions.iter().map(|partition| partition.error_code);
                    (topic.$name.as_str(), codes.min_by_key(|code| *code != 0).unwrap_or(0))
                })
                .collect()
        };
    }
    match response {
        ResponseBody::CreateTopics(response) => of!(response.topics, name),
        ResponseBody::CreatePartitions(response) => of!(response.results, name),
        ResponseBody::AlterConfigs(response) => of!(response.responses, resource_name),
        ResponseBody::IncrementalAlterConfigs(response) => of!(response.responses, resource_name),
        ResponseBody::AlterUserScramCredentials(response) => of!(response.results, user),
        ResponseBody::DeleteGroups(response) => of!(response.results, group_id),
        ResponseBody::DeleteRecords(response) => of!(response.topics, name, partitions),
        ResponseBody::ElectLeaders(response) => {
            of!(response.replica_election_results, topic, partition_result)
        }
        ResponseBody::AlterReplicaLogDirs(response) => of!(response.results, topic_name, partitions),
        _ => std::collections::HashMap::new(),
    }
}

const UNCLEAN_ELECTION: i8 = 1;

/// Types of resources with settings.
const TOPIC: i8 = 2;
const GROUP: i8 = 32;

const fn type_of_config(resource_type: i8) -> &'static str {
    match resource_type {
        TOPIC => "TOPIC",
        GROUP => "GROUP",
        _ => "BROKER",
    }
}

/// The settings of brokers may be passwords, so only Ottla's limits have their values.
fn settings_text<'a>(
    resource_type: i8,
    settings: impl Iterator<Item = (&'a KafkaString, Option<&'a KafkaString>)>,
) -> String {
    list(settings.map(|(key, value)| match value {
        Some(value) if [TOPIC, GROUP].contains(&resource_type) || key.starts_with("ottla.limit.") => {
            format!("{key}={value}")
        }
        Some(_) => key.to_string(),
        None => format!("no {key}"),
    }))
}

fn acl_text(principal: &str, host: &str, [permission, operation, pattern, resource]: [i8; 4]) -> String {
    let [permission, operation, pattern, resource] = [
        Permission::from_id(permission).map(Permission::name),
        AclOperation::from_id(operation).map(AclOperation::name),
        PatternType::from_id(pattern).map(PatternType::name),
        ResourceType::from_id(resource).map(ResourceType::name),
    ]
    .map(|name| name.unwrap_or("ANY"));
    format!("{permission} {principal} from {host}: {operation} on {pattern} {resource}")
}

#[cfg(test)]
mod tests {
    use ottla_broker::testing::Rig;
    use ottla_wire::api::elect_leaders::{ElectLeadersRequest, ElectLeadersResponse};
    use ottla_wire::api::offset_delete::{OffsetDeleteRequest, OffsetDeleteRequestTopic};

    use super::*;

    #[test]
    fn deleted_offsets_and_elections_are_changes() {
        let rig = Rig::new();
        let describe = |request: RequestBody| {
            assert!(is_change(request.api_key()));
            let change = changes(&rig.broker, &request, None).remove(0);
            format!("{} {}: {}", change.resource_type, change.name, change.detail)
        };

        let topics = vec![OffsetDeleteRequestTopic { name: "orders".into(), ..Default::default() }];
        let deletion = OffsetDeleteRequest { group_id: "billing".into(), topics };
        assert_eq!(describe(deletion.into()), "GROUP billing: offsets of orders");

        let election = ElectLeadersRequest {
            election_type: UNCLEAN_ELECTION,
            topic_partitions: None,
            ..Default::default()
        };
        assert_eq!(describe(election.into()), "CLUSTER kafka-cluster: unclean election");
    }

    #[test]
    fn election_in_one_partition_is_a_change() {
        let error = |codes: [i16; 2]| {
            let mut response = ElectLeadersResponse {
                replica_election_results: vec![Default::default()],
                ..Default::default()
            };
            let partitions = &mut response.replica_election_results[0].partition_result;
            partitions.resize(2, Default::default());
            partitions.iter_mut().zip(codes).for_each(|(partition, code)| partition.error_code = code);
            overall_error(&response.into())
        };
        assert_eq!([error([84, 0]), error([84, 80])], [0, 84]);
    }
}
