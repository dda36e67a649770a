//! Describes the requests that change topics, settings and permissions, with their outcomes, for the audit log.

mod mirror;

use std::collections::{BTreeMap, BTreeSet};

use ottla_forget::messages::{ErasureRequest, ErasureResponse};
use ottla_mirror::messages::{Action, MirrorRequest, MirrorResponse};
use ottla_mirror::restore::AppendRequest;
use ottla_record::Offset;
use ottla_security::ChangeKind::{self, Create, Delete, Update};
use ottla_security::{
    AclOperation, AuditEvent, AuditKind, PatternType, Permission, ResourceType, StoredEvent,
};
use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::{ErrorCode, KafkaString, Uuid};

use crate::image::MetadataImage;
use crate::outcome::{Outcome, VersionedRecord};
use crate::security_tables::SecurityTable;

/// One thing that a request changes.
#[derive(Debug, PartialEq, Eq)]
pub struct Change {
    kind: ChangeKind,
    resource_type: &'static str,
    name: String,
    detail: String,
    error_code: i16,
    /// Whether it is a log level, which a broker changes without the controller.
    pub is_log_level: bool,
}

impl Change {
    /// The name of its object.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The event for the user, address and request of `origin`.
    pub fn event(&self, origin: &AuditEvent) -> AuditEvent {
        let event = AuditEvent { kind: AuditKind::Change(self.kind), ..origin.clone() }
            .on(self.resource_type, &self.name)
            .with(&self.detail);
        match ErrorCode::from(self.error_code) {
            ErrorCode::None => event,
            // DeleteRecords, for example, has taken effect before it waits for the followers.
            ErrorCode::RequestTimedOut => event.unconfirmed(),
            error => event.failed(error.name()),
        }
    }
}

/// The records that store the events of a decision. They go before its own records, into the same batch, at `first_offset`.
pub fn event_records(
    image: &MetadataImage,
    origin: &StoredEvent,
    request: &RequestBody,
    outcome: &Outcome<ResponseBody>,
    first_offset: Offset,
) -> Vec<VersionedRecord> {
    let mut changes = changes(image, request, Some(&outcome.response));
    changes.retain(|change| change.error_code == 0);

    // The response also confirms the ACLs that existed already.
    if matches!(request, RequestBody::CreateAcls(_)) {
        let mut created = BTreeSet::new();
        for record in &outcome.records {
            if let MetadataRecord::AccessControlEntry(acl) = &record.record {
                let codes = [acl.permission_type, acl.operation, acl.pattern_type, acl.resource_type];
                created.insert((acl.resource_name.to_string(), acl_text(&acl.principal, &acl.host, codes)));
            }
        }
        changes.retain(|change| created.remove(&(change.name.clone(), change.detail.clone())));
    }

    if let RequestBody::IncrementalAlterConfigs(carrier) = request
        && let Some(Ok(request)) = MirrorRequest::within(carrier)
    {
        let copied = mirror::changes(image, &request.name, &outcome.records);
        if Action::from_id(request.action).is_some_and(mirror::is_copying) && !copied.is_empty() {
            changes.clear();
        }
        changes.extend(copied);
    }

    // A request names a delegation token only by its secret.
    let token = match outcome.records.first().map(|record| &record.record) {
        Some(MetadataRecord::DelegationToken(token)) => Some(&token.token_id),
        Some(MetadataRecord::RemoveDelegationToken(token)) => Some(&token.token_id),
        _ => None,
    };
    for (change, id) in changes.iter_mut().zip(token) {
        change.resource_type = "DELEGATION_TOKEN";
        change.name = id.to_string();
    }

    let record = |(offset, change): (i64, &Change)| {
        let stored = StoredEvent { event: change.event(&origin.event), ..*origin };
        SecurityTable::AuditEvents
            .change(&format!("{:013}-{offset:012}", origin.time.0), Some(&stored.to_text()))
            .record()
    };
    (first_offset.0..).zip(&changes).map(record).collect()
}

/// Whether it does more than validate, ask for a state, or restore records.
pub fn is_real(request: &RequestBody) -> bool {
    match request {
        RequestBody::CreateTopics(request) => !request.validate_only,
        RequestBody::CreatePartitions(request) => !request.validate_only,
        RequestBody::AlterConfigs(request) => !request.validate_only,
        RequestBody::UpdateFeatures(request) => !request.validate_only,
        RequestBody::AlterClientQuotas(request) => !request.validate_only,
        RequestBody::IncrementalAlterConfigs(request) => {
            match (MirrorRequest::within(request), ErasureRequest::within(request)) {
                (Some(mirror), _) => mirror.is_ok_and(|mirror| {
                    !matches!(
                        Action::from_id(mirror.action),
                        Some(Action::Status | Action::Survey | Action::FindCommits)
                    )
                }),
                // A request may carry several of these fields, so the order is that of the broker's handler.
                _ if AppendRequest::within(request).is_some() => false,
                (_, Some(erasure)) => erasure.is_ok_and(|erasure| erasure.action != ErasureRequest::STATUS),
                _ => !request.validate_only && !request.resources.is_empty(),
            }
        }
        _ => true,
    }
}

/// What a request changes. Without a response, no change has an error.
pub fn changes(image: &MetadataImage, request: &RequestBody, response: Option<&ResponseBody>) -> Vec<Change> {
    let entries = changes_of_entries(image, request, response);
    let may_repeat_names = matches!(
        request,
        RequestBody::DeleteRecords(_)
            | RequestBody::DeleteGroups(_)
            | RequestBody::ElectLeaders(_)
            | RequestBody::AlterPartitionReassignments(_)
            | RequestBody::AlterReplicaLogDirs(_)
    );
    if may_repeat_names { merged_by_name(entries) } else { entries }
}

/// One change for each name, with the details of all its entries.
fn merged_by_name(entries: Vec<Change>) -> Vec<Change> {
    let mut by_name = BTreeMap::<_, (Change, BTreeSet<_>)>::new();
    for entry in entries {
        let detail = entry.detail.clone();
        by_name.entry(entry.name.clone()).or_insert_with(|| (entry, BTreeSet::new())).1.insert(detail);
    }

    by_name
        .into_values()
        .map(|(change, details)| Change { detail: list(details.into_iter()), ..change })
        .collect()
}

fn changes_of_entries(
    image: &MetadataImage,
    request: &RequestBody,
    response: Option<&ResponseBody>,
) -> Vec<Change> {
    let overall_error = response.map_or(0, overall_error);
    let errors = response.map(errors_by_name).unwrap_or_default();
    // These responses leave out a topic for which no partition was named.
    let is_by_partition =
        matches!(response, Some(ResponseBody::DeleteRecords(_) | ResponseBody::AlterReplicaLogDirs(_)));
    let unnamed_error = if is_by_partition { ErrorCode::InvalidRequest.number() } else { overall_error };
    let change = |kind, resource_type, name: &str, detail: String| {
        let error_code = errors.get(name).copied().unwrap_or(unnamed_error);
        Change { kind, resource_type, name: name.to_owned(), detail, error_code, is_log_level: false }
    };
    let config_errors = response.map(errors_by_resource).unwrap_or_default();
    let config_change = |resource_type: i8, name: &str, detail: String| Change {
        error_code: config_errors.get(&(resource_type, name)).copied().unwrap_or(overall_error),
        ..change(Update, type_of_config(resource_type), name, detail)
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
            config_change(
                resource.resource_type,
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
            let topics =
                erasure.order.partitions.iter().filter_map(|part| image.topics().topic(part.topic_id));
            let topics = BTreeSet::from_iter(topics.map(|topic| topic.name.to_string()));
            vec![change(Delete, "ERASURE", &erasure.order.id.to_string(), list(topics.into_iter()))]
        }
        (RequestBody::IncrementalAlterConfigs(request), _) => each(&request.resources, |resource| {
            let detail = list(resource.configs.iter().map(|config| {
                let value = config.value.as_ref().filter(|_| config.config_operation != DELETE);
                let setting = settings_text(resource.resource_type, [(&config.name, value)].into_iter());
                match config.config_operation {
                    APPEND => setting.replacen('=', "+=", 1),
                    SUBTRACT => setting.replacen('=', "-=", 1),
                    _ => setting,
                }
            }));
            Change {
                is_log_level: resource.resource_type == LOGGER,
                ..config_change(resource.resource_type, &resource.resource_name, detail)
            }
        }),
        (RequestBody::AlterClientQuotas(request), response) => {
            let results = if let Some(ResponseBody::AlterClientQuotas(response)) = response {
                &response.entries[..]
            } else {
                &[]
            };
            let errors = BTreeMap::from_iter(results.iter().map(|result| {
                (
                    BTreeSet::from_iter(
                        result.entity.iter().map(|part| (&part.entity_type, &part.entity_name)),
                    ),
                    result.error_code,
                )
            }));

            each(&request.entries, |entry| {
                let entity = entry.entity.iter().map(|part| (&part.entity_type, &part.entity_name));
                let error_code = errors.get(&entity.clone().collect()).copied().unwrap_or(overall_error);
                let parts =
                    entity.map(|(kind, name)| format!("{kind}={}", name.as_deref().unwrap_or("<default>")));
                let limits = entry.ops.iter().map(|op| {
                    if op.remove { format!("no {}", op.key) } else { format!("{}={}", op.key, op.value) }
                });
                Change { error_code, ..change(Update, "QUOTA", &list(parts), list(limits)) }
            })
        }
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
        (RequestBody::WriteTxnMarkers(request), _) => each(&request.markers, |marker| {
            let result = if marker.transaction_result { "commit" } else { "abort" };
            let topics = list(marker.topics.iter().map(|topic| topic.name.to_string()));
            change(
                Update,
                "TOPIC",
                &topics,
                format!("{result} of the transaction of producer {}", marker.producer_id),
            )
        }),
        (RequestBody::OffsetCommit(request), _) => {
            let refused = &response.filter(|_| overall_error == 0).map(refused_commits).unwrap_or_default();
            let offsets = request.topics.iter().flat_map(|topic| {
                let name = image.topics().topic(topic.topic_id).map_or(&topic.name, |found| &found.name);
                let stored = topic.partitions.iter().filter(move |partition| {
                    !refused.contains(&(topic.name.as_str(), topic.topic_id, partition.partition_index))
                });
                stored.map(move |partition| {
                    format!("{name}-{} to {}", partition.partition_index, partition.committed_offset)
                })
            });
            vec![change(Update, "GROUP", &request.group_id, format!("offsets of {}", list(offsets)))]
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
        _ => vec![change(Update, "CLUSTER", ResourceType::CLUSTER_NAME, cluster_detail(request))],
    }
}

/// The partitions whose offsets were not stored. A topic has a name or an id, by the version of the request.
fn refused_commits(response: &ResponseBody) -> BTreeSet<(&str, Uuid, i32)> {
    let ResponseBody::OffsetCommit(response) = response else { return BTreeSet::new() };

    let mut refused = BTreeSet::new();
    for topic in &response.topics {
        for partition in topic.partitions.iter().filter(|partition| partition.error_code != 0) {
            let index = partition.partition_index;
            refused.extend([(topic.name.as_str(), Uuid::default(), index), ("", topic.topic_id, index)]);
        }
    }
    refused
}

/// The part of the cluster that a request is about.
fn cluster_detail(request: &RequestBody) -> String {
    match request {
        RequestBody::UpdateFeatures(request) => list(
            request
                .feature_updates
                .iter()
                .map(|update| format!("{}={}", update.feature, update.max_version_level)),
        ),
        RequestBody::UnregisterBroker(request) => format!("broker {}", request.broker_id),
        RequestBody::UnregisterController(request) => format!("controller {}", request.controller_id),
        RequestBody::AddRaftVoter(request) => format!("voter {}", request.voter_id),
        RequestBody::RemoveRaftVoter(request) => format!("voter {}", request.voter_id),
        _ => String::new(),
    }
}

/// The first error of a response, unless the request is one change that has succeeded for some partitions.
fn overall_error(response: &ResponseBody) -> i16 {
    let mut codes = Vec::new();
    response.visit_error_codes(&mut |code| codes.push(code));
    if let ResponseBody::IncrementalAlterConfigs(carrier) = response {
        codes.extend(MirrorResponse::within(carrier).map(|carried| carried.error_code));
        codes.extend(ErasureResponse::within(carrier).map(|carried| carried.error_code));
    }

    let is_one_change = matches!(
        response,
        ResponseBody::OffsetDelete(_)
            | ResponseBody::AlterShareGroupOffsets(_)
            | ResponseBody::DeleteShareGroupOffsets(_)
            | ResponseBody::ElectLeaders(_)
    );
    match &codes[..] {
        parts if matches!(response, ResponseBody::OffsetCommit(_)) && parts.contains(&0) => 0,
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
fn errors_by_name(response: &ResponseBody) -> BTreeMap<&str, i16> {
    macro_rules! of {
        ($items:expr, $name:ident) => {
            first_success($items.iter().map(|item| (item.$name.as_str(), item.error_code)))
        };
        ($topics:expr, $name:ident, $partitions:ident) => {
            first_success($topics.iter().map(|topic| {
                let codes = topic.$partitions.iter().map(|partition| partition.error_code);
                // No permission is needed to name a topic without partitions.
                let code = codes.min_by_key(|code| *code != 0).unwrap_or(ErrorCode::InvalidRequest.number());
                (topic.$name.as_str(), code)
            }))
        };
    }
    match response {
        ResponseBody::CreateTopics(response) => of!(response.topics, name),
        ResponseBody::CreatePartitions(response) => of!(response.results, name),
        ResponseBody::AlterUserScramCredentials(response) => of!(response.results, user),
        ResponseBody::DeleteGroups(response) => of!(response.results, group_id),
        ResponseBody::AlterPartitionReassignments(response) => of!(response.responses, name, partitions),
        ResponseBody::DeleteRecords(response) => of!(response.topics, name, partitions),
        ResponseBody::ElectLeaders(response) => {
            of!(response.replica_election_results, topic, partition_result)
        }
        ResponseBody::AlterReplicaLogDirs(response) => of!(response.results, topic_name, partitions),
        _ => BTreeMap::new(),
    }
}

/// If one entry or partition of an object has changed, the object has.
fn first_success<'a>(codes: impl Iterator<Item = (&'a str, i16)>) -> BTreeMap<&'a str, i16> {
    let mut by_name = BTreeMap::new();
    for (name, code) in codes {
        let known = by_name.entry(name).or_insert(code);
        if code == 0 {
            *known = 0;
        }
    }
    by_name
}

/// The errors of settings, where a topic and a group may have one name.
fn errors_by_resource(response: &ResponseBody) -> BTreeMap<(i8, &str), i16> {
    macro_rules! of {
        ($items:expr) => {
            $items
                .iter()
                .map(|item| ((item.resource_type, item.resource_name.as_str()), item.error_code))
                .collect()
        };
    }
    match response {
        ResponseBody::AlterConfigs(response) => of!(response.responses),
        ResponseBody::IncrementalAlterConfigs(response) => of!(response.responses),
        _ => BTreeMap::new(),
    }
}

const UNCLEAN_ELECTION: i8 = 1;

/// Operations on a setting.
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

/// Types of resources with settings.
const TOPIC: i8 = 2;
const LOGGER: i8 = 8;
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
    use ottla_record::Timestamp;
    use ottla_security::{AccessRule, Principal};
    use ottla_wire::api::create_acls::{AclCreation, CreateAclsRequest};
    use ottla_wire::api::delete_records::{
        DeleteRecordsPartitionResult, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopic,
        DeleteRecordsTopicResult,
    };
    use ottla_wire::api::elect_leaders::{ElectLeadersRequest, ElectLeadersResponse};
    use ottla_wire::api::incremental_alter_configs::{
        AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig, IncrementalAlterConfigsResponse,
    };
    use ottla_wire::api::offset_delete::{OffsetDeleteRequest, OffsetDeleteRequestTopic};

    use super::*;
    use crate::security_tables::TableUpdate;

    #[test]
    fn deleted_offsets_and_elections_are_changes() {
        let describe = |request: RequestBody| {
            let change = changes(&MetadataImage::default(), &request, None).remove(0);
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

    #[test]
    fn only_an_acl_that_is_new_gets_a_stored_event() {
        let [old, new] = ["old", "new"].map(|team| {
            AccessRule::membership(&Principal::user("ann"), &Principal::group(team))
                .to_record(Default::default())
        });
        let creations = [&old, &new].map(|acl| AclCreation {
            resource_type: acl.resource_type,
            resource_name: acl.resource_name.clone(),
            resource_pattern_type: acl.pattern_type,
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation,
            permission_type: acl.permission_type,
            ..Default::default()
        });
        let request = CreateAclsRequest { creations: creations.into(), ..Default::default() }.into();
        let outcome =
            Outcome::atomic(vec![VersionedRecord::new(new, 0)], ResponseBody::CreateAcls(Default::default()));
        let event = AuditEvent::new(
            AuditKind::Change(Update),
            "User:admin",
            [10, 0, 0, 7].into(),
            "IN",
            "CreateAcls",
        );
        let origin = StoredEvent { event, time: Timestamp(5), node: 2, broker_epoch: 0 };
        let mut image = MetadataImage::default();

        for record in event_records(&image, &origin, &request, &outcome, Offset(9)) {
            image.replay(&record.record).unwrap();
        }

        let events = image
            .security_table(SecurityTable::AuditEvents)
            .values()
            .map(|text| StoredEvent::from_text(text).unwrap().event);
        assert_eq!(
            Vec::from_iter(events.map(|event| format!("{} {}", event.user, event.resource))),
            ["User:admin Group:new"]
        );
    }

    #[test]
    fn no_field_and_no_namesake_hides_a_change_of_settings() {
        let mut request = TableUpdate { changes: Vec::new() }.wrap().unwrap();
        let mut response = IncrementalAlterConfigsResponse::default();
        for (resource_type, error_code) in [(TOPIC, 0), (GROUP, 40)] {
            let configs = vec![AlterableConfig {
                name: "k".into(),
                config_operation: SUBTRACT,
                value: Some("v".into()),
                ..Default::default()
            }];
            request.resources.push(AlterConfigsResource {
                resource_type,
                resource_name: "orders".into(),
                configs,
                ..Default::default()
            });
            response.responses.push(AlterConfigsResourceResponse {
                resource_type,
                resource_name: "orders".into(),
                error_code,
                ..Default::default()
            });
        }
        let request = request.into();

        let found = changes(&MetadataImage::default(), &request, Some(&response.into()));

        assert!(is_real(&request));
        assert_eq!(
            Vec::from_iter(found.iter().map(|change| (&*change.detail, change.error_code))),
            [("k-=v", 0), ("k-=v", 40)]
        );
    }

    /// The events for these entries of a request, each a topic with the error codes of its partitions.
    fn deletions(entries: &[(&'static str, &[i16])]) -> Vec<(String, i16)> {
        let mut request = DeleteRecordsRequest::default();
        let mut response = DeleteRecordsResponse::default();
        for &(name, codes) in entries {
            let result = |&error_code| DeleteRecordsPartitionResult { error_code, ..Default::default() };
            let partitions = codes.iter().map(result).collect();
            response.topics.push(DeleteRecordsTopicResult {
                name: name.into(),
                partitions,
                ..Default::default()
            });

            let partitions = vec![Default::default(); codes.len()];
            request.topics.push(DeleteRecordsTopic { name: name.into(), partitions, ..Default::default() });
        }

        let found = changes(&MetadataImage::default(), &request.into(), Some(&response.into()));
        found.into_iter().map(|change| (change.name, change.error_code)).collect()
    }

    #[test]
    fn topic_without_partitions_is_not_changed() {
        assert_eq!(deletions(&[("cards", &[])]), [("cards".to_owned(), ErrorCode::InvalidRequest.number())]);
    }

    #[test]
    fn repeated_topic_has_one_event_that_no_failure_hides() {
        assert_eq!(deletions(&[("cards", &[0]), ("cards", &[3])]), [("cards".to_owned(), 0)]);
    }
}
