//! Requests to nodes of older releases.
//!
//! A request cannot be written at a version that lacks one of its fields, unless the field is ignorable. Nodes write each request for the
//! newest version; here it is changed for an older one that says the same in other fields. What no older version can say depends on
//! `metadata.version`, and the part of the node that makes the request leaves it out.

use ottla_wire::api::RequestBody;
use ottla_wire::api::add_raft_voter::AddRaftVoterRequest;
use ottla_wire::api::alter_partition::AlterPartitionRequest;
use ottla_wire::api::fetch::{FetchRequest, ReplicaState};

/// Changes a request so that it can be written at `version`.
pub fn fit_to_version(request: &mut RequestBody, version: i16) {
    match request {
        RequestBody::Fetch(request) if version < 15 => name_replica_alone(request),
        RequestBody::AlterPartition(request) if version < 3 => leave_out_epochs(request),
        RequestBody::AddRaftVoter(request) if version < 1 => wait_for_commit(request),
        _ => {}
    }
}

/// Before KIP-903 a follower sent its id without its epoch.
fn name_replica_alone(request: &mut FetchRequest) {
    let ReplicaState { replica_id, .. } = std::mem::take(&mut request.replica_state);
    request.replica_id = replica_id;
}

/// The same in requests of leaders.
fn leave_out_epochs(request: &mut AlterPartitionRequest) {
    for partition in request.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        let in_sync = std::mem::take(&mut partition.new_isr_with_epochs);
        partition.new_isr = in_sync.iter().map(|replica| replica.broker_id).collect();
    }
}

/// Before KIP-1186 the leader of the quorum always answered after the commit.
fn wait_for_commit(request: &mut AddRaftVoterRequest) {
    request.ack_when_committed = true;
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use ottla_wire::api::alter_partition::{BrokerState, RequestPartitionData, RequestTopicData};
    use ottla_wire::api::fetch::{FetchPartition, FetchTopic};
    use ottla_wire::api::{ApiKey, RequestBody};
    use ottla_wire::schema::{StructSchema, Type};

    use super::*;

    /// What nodes ask each other, and the first version of it that nodes of today still write.
    const BETWEEN_NODES: [(ApiKey, i16); 24] = [
        // Followers name topics by their ids.
        (ApiKey::Fetch, 13),
        (ApiKey::ListOffsets, 1),
        // Earlier versions are for clients.
        (ApiKey::AddPartitionsToTxn, 4),
        (ApiKey::WriteTxnMarkers, 1),
        (ApiKey::Vote, 0),
        (ApiKey::BeginQuorumEpoch, 0),
        (ApiKey::EndQuorumEpoch, 0),
        (ApiKey::FetchSnapshot, 0),
        (ApiKey::AddRaftVoter, 0),
        (ApiKey::RemoveRaftVoter, 0),
        (ApiKey::UpdateRaftVoter, 0),
        (ApiKey::AlterPartition, 2),
        (ApiKey::Envelope, 0),
        (ApiKey::BrokerRegistration, 0),
        (ApiKey::BrokerHeartbeat, 0),
        (ApiKey::ControllerRegistration, 0),
        (ApiKey::AllocateProducerIds, 0),
        (ApiKey::AssignReplicasToDirs, 0),
        (ApiKey::CreateTopics, 2),
        (ApiKey::InitializeShareGroupState, 0),
        (ApiKey::ReadShareGroupState, 0),
        (ApiKey::WriteShareGroupState, 0),
        (ApiKey::DeleteShareGroupState, 0),
        (ApiKey::ReadShareGroupStateSummary, 0),
    ];

    /// Fields that not all of these versions have and that none of them may drop, with what becomes of each.
    const YOUNGER_FIELDS: [(&str, &str); 8] = [
        ("FetchRequest.replicaState", "changed here"),
        ("AlterPartitionRequest.newIsrWithEpochs", "changed here"),
        ("AddRaftVoterRequest.ackWhenCommitted", "changed here"),
        ("BrokerHeartbeatRequest.offlineLogDirs", "set if metadata.version has directories"),
        ("BrokerHeartbeatRequest.cordonedLogDirs", "set if metadata.version has cordoned directories"),
        ("VoteRequest.preVote", "the quorum votes without a pre-vote"),
        ("BrokerRegistrationRequest.isMigratingZkBroker", "never set"),
        ("ListOffsetsRequest.isolationLevel", "never set"),
    ];

    fn younger_fields(message: &str, first: i16, fields: &StructSchema, found: &mut BTreeSet<String>) {
        for field in fields.fields {
            if field.versions.first > first && !field.ignorable {
                found.insert(format!("{message}.{}", field.name));
            }
            let mut ty = field.ty;
            while let Type::Array(element) = ty {
                ty = *element;
            }
            if let Type::Struct(nested) = ty {
                younger_fields(message, first, nested, found);
            }
        }
    }

    #[test]
    fn each_field_that_older_versions_lack_is_provided_for() {
        let mut found = BTreeSet::new();
        for (key, first) in BETWEEN_NODES {
            let schema = key.api().unwrap().request;
            younger_fields(schema.name, first, schema.root, &mut found);
        }
        let known = YOUNGER_FIELDS.iter().map(|(field, _)| (*field).to_owned()).collect::<BTreeSet<_>>();
        assert_eq!(found, known);
    }

    fn written(mut request: RequestBody, version: i16) -> RequestBody {
        fit_to_version(&mut request, version);
        request.encoded_len(version).unwrap();
        request
    }

    #[test]
    fn follower_names_itself_in_older_fetches() {
        let partition = FetchPartition { last_fetched_epoch: 3, ..FetchPartition::default() };
        let request = FetchRequest {
            replica_state: ReplicaState { replica_id: 7, replica_epoch: 40, ..ReplicaState::default() },
            topics: vec![FetchTopic { partitions: vec![partition], ..FetchTopic::default() }],
            ..FetchRequest::default()
        };
        for (version, expected) in [(13, (7, -1)), (14, (7, -1)), (15, (-1, 7)), (18, (-1, 7))] {
            let RequestBody::Fetch(request) = written(request.clone().into(), version) else { panic!() };
            assert_eq!((request.replica_id, request.replica_state.replica_id), expected, "{version}");
        }
    }

    #[test]
    fn leader_names_replicas_in_sync_without_epochs() {
        let state = |broker_id| BrokerState { broker_id, broker_epoch: 40, ..BrokerState::default() };
        let partition =
            RequestPartitionData { new_isr_with_epochs: vec![state(1), state(2)], ..Default::default() };
        let topic = RequestTopicData { partitions: vec![partition], ..RequestTopicData::default() };
        let request = AlterPartitionRequest { topics: vec![topic], ..AlterPartitionRequest::default() };
        for (version, expected) in [(2, (vec![1, 2], 0)), (3, (vec![], 2))] {
            let RequestBody::AlterPartition(request) = written(request.clone().into(), version) else {
                panic!()
            };
            let partition = &request.topics[0].partitions[0];
            assert_eq!((partition.new_isr.clone(), partition.new_isr_with_epochs.len()), expected);
        }
    }

    #[test]
    fn controller_joins_quorum_of_older_leader() {
        let request = AddRaftVoterRequest { ack_when_committed: false, ..AddRaftVoterRequest::default() };
        for (version, waits) in [(0, true), (1, false)] {
            let RequestBody::AddRaftVoter(request) = written(request.clone().into(), version) else {
                panic!()
            };
            assert_eq!(request.ack_when_committed, waits);
        }
    }
}
