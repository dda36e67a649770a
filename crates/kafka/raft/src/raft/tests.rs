//! Tests of node 2, one of three static voters, after some of them have lost their disks.

use ottla_record::{BatchBuilder, BatchSettings, Compressor, NewRecord};
use ottla_wire::Uuid;
use ottla_wire::api::fetch::{FetchResponse, FetchableTopicResponse, PartitionData};
use ottla_wire::control::ControlRecord;
use ottla_wire::control::leader_change::LeaderChangeMessage;
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::no_op::NoOpRecord;
use ottla_wire::metadata::topic::TopicRecord;

use super::*;
use crate::{BatchPlace, Timeouts, VoterNode, append_control};

const NOW: Timestamp = Timestamp(0);
const LISTENER: KafkaString = KafkaString::from_static("CONTROLLER");
const EMPTY: (i32, i64) = (0, 0);

fn endpoints() -> Endpoints {
    Endpoints::from_iter([Endpoint { listener: LISTENER, host: "host".into(), port: 9093 }])
}

fn empty_voter() -> Raft {
    let options = RaftOptions {
        node_id: 2,
        directory_id: Uuid([2; 16]),
        cluster_id: "cluster".into(),
        listener: LISTENER,
        endpoints: endpoints(),
        is_controller: true,
        auto_join: false,
        bootstrap_servers: Vec::new(),
        absent_voters: Vec::new(),
        timeouts: Timeouts::default(),
        quick_failover: true,
        seed: 1,
    };
    let voter = |id| VoterNode {
        key: ReplicaKey::new(id, Uuid::ZERO),
        endpoints: endpoints(),
        kraft_versions: (0, 0),
    };
    Raft::new(NOW, options, None, None, LogView::default(), QuorumHistory::new((1..=3).map(voter).collect()))
}

fn restart(raft: Raft) -> Raft {
    Raft::new(NOW, raft.options, raft.persisted, raft.last_committed, raft.log, raft.quorum)
}

fn outputs(raft: &mut Raft) -> Vec<Output> {
    std::iter::from_fn(|| raft.poll_output()).collect()
}

/// Whether the replica votes for a candidate with this last epoch and end offset.
fn votes(raft: &mut Raft, candidate: i32, epoch: i32, log_end: (i32, i64)) -> bool {
    let mut request = raft.vote_request(raft.options.key(), false);
    let partition = &mut request.topics[0].partitions[0];
    (partition.replica_id, partition.replica_epoch) = (candidate, epoch);
    (partition.last_offset_epoch, partition.last_offset) = log_end;
    raft.handle_request(
        NOW,
        Inbound { id: RequestId(1), listener: LISTENER, version: 2, request: Request::Vote(request) },
    );
    let granted = outputs(raft).into_iter().find_map(|output| match output {
        Output::Reply { response: Response::Vote(vote), .. } => {
            Some(vote.topics[0].partitions[0].vote_granted)
        }
        _ => None,
    });
    granted.unwrap()
}

/// Returns the last request to node 1.
fn sent(raft: &mut Raft) -> SendId {
    let id = outputs(raft).into_iter().rev().find_map(|output| match output {
        Output::Send { to, id, .. } if to.id == 1 => Some(id),
        _ => None,
    });
    id.unwrap()
}

/// Node 1, the leader of epoch 5, answers the last fetch.
fn answer(raft: &mut Raft, mut partition: PartitionData) {
    (partition.current_leader.leader_id, partition.current_leader.leader_epoch) = (1, 5);
    let topic = FetchableTopicResponse { partitions: vec![partition], ..Default::default() };
    let id = sent(raft);
    raft.handle_response(
        NOW,
        1,
        id,
        Response::Fetch(FetchResponse { responses: vec![topic], ..Default::default() }),
    );
}

fn first_batch(timestamp: Timestamp, high_watermark: i64) -> PartitionData {
    let (mut batch, place) =
        (Vec::new(), BatchPlace { base_offset: Offset(0), epoch: LeaderEpoch(5), timestamp });
    append_control(&mut batch, place, &[ControlRecord::LeaderChange(LeaderChangeMessage::default())]);
    PartitionData { records: Some(batch.into()), high_watermark, ..PartitionData::default() }
}

/// A voter that has fetched one record, and has not synced it.
fn follower(high_watermark: i64) -> Raft {
    let mut raft = empty_voter();
    raft.become_follower(NOW, LeaderEpoch(5), 1, endpoints());
    raft.advance(NOW);
    answer(&mut raft, first_batch(NOW, high_watermark));
    raft
}

fn synced(mut raft: Raft) -> Raft {
    raft.handle_flushed(NOW, 0, Offset(1));
    raft
}

fn stops(raft: &mut Raft) -> bool {
    outputs(raft).iter().any(|output| matches!(output, Output::Stop(_)))
}

#[test]
fn empty_voter_elects_only_the_most_recent_log_of_all() {
    let mut raft = empty_voter();
    assert!(!votes(&mut raft, 3, 2, (1, 10)) && !votes(&mut raft, 3, 3, (1, 10)));
    assert_eq!(raft.awaited_voters(), [1]);
    assert!(!votes(&mut raft, 1, 4, (1, 20)), "the lost disk may have had a vote in this epoch");
    assert!(!votes(&mut raft, 3, 5, (1, 10)) && !raft.may_stand());
    assert_eq!(raft.awaited_voters(), [1]);
    assert!(votes(&mut raft, 1, 5, (1, 20)));
}

#[test]
fn absent_voter_is_not_awaited_but_counts_if_it_runs() {
    let mut raft = empty_voter();
    raft.options.absent_voters = vec![1];
    assert!(!votes(&mut raft, 3, 1, EMPTY) && votes(&mut raft, 3, 2, EMPTY));
    assert!(!votes(&mut raft, 1, 3, (1, 20)) && !votes(&mut raft, 3, 4, EMPTY));
}

#[test]
fn voter_votes_freely_only_after_it_has_synced_all_committed_records() {
    let votes_after_restart = |raft| votes(&mut restart(raft), 3, 6, (5, 1));
    assert!(!votes_after_restart(synced(follower(2))), "it has only a part");
    assert!(!votes_after_restart(synced(follower(-1))), "the leader does not know what is committed");
    assert!(!votes_after_restart(follower(1)), "it has not synced");
    assert!(votes_after_restart(synced(follower(1))));
}

#[test]
fn empty_voter_does_not_stand_when_pre_votes_are_unsupported() {
    let (mut raft, later) = (empty_voter(), Timestamp(2000));
    raft.handle_timeout(later);
    let id = sent(&mut raft);
    raft.handle_failure(later, 1, id, SendFailure::UnsupportedVersion);
    assert_eq!(raft.state_name(), StateName::Prospective);
}

#[test]
fn restarted_follower_stops_unless_the_leader_has_its_committed_batch() {
    let stops_at = |partition| {
        let mut raft = restart(synced(follower(1)));
        answer(&mut raft, partition);
        stops(&mut raft)
    };
    let snapshot = |epoch| {
        let mut partition = PartitionData::default();
        (partition.snapshot_id.end_offset, partition.snapshot_id.epoch) = (100, epoch);
        partition
    };
    assert!(!stops_at(first_batch(NOW, 1)) && !stops_at(snapshot(5)));
    assert!(stops_at(first_batch(Timestamp(1), 1)), "another batch with the same offset and epoch");
    assert!(stops_at(PartitionData::default()) && stops_at(snapshot(4)));
}

#[test]
fn second_leader_of_an_epoch_stops_only_a_node_without_a_working_one() {
    for (mut raft, expected) in [(synced(follower(1)), false), (restart(synced(follower(1))), true)] {
        raft.follow(NOW, Some(3), LeaderEpoch(5), endpoints());
        assert_eq!(stops(&mut raft), expected);
    }
}

#[test]
fn follower_begins_an_election_when_its_leader_returns_with_an_older_epoch() {
    let mut raft = restart(synced(follower(1)));
    raft.become_follower(NOW, LeaderEpoch(7), 1, endpoints());
    raft.advance(NOW);
    let error_code = ErrorCode::UnknownLeaderEpoch.number();
    answer(&mut raft, PartitionData { error_code, ..PartitionData::default() });
    assert!(!stops(&mut raft));
    raft.handle_timeout(raft.fetch_timeout(NOW));
    assert_eq!(raft.state_name(), StateName::Prospective);
}

/// The kinds of the requests that a follower sends to its leader until a time. The leader answers only fetches, and holds
/// each for `fetch_wait_ms`.
fn requests_of_follower(fetch_wait_ms: i64, until_ms: i64) -> Vec<&'static str> {
    let mut raft = synced(follower(1));
    let mut requests = Vec::new();
    let mut held = None;
    for now in (0..until_ms).map(Timestamp) {
        if let Some((_, id)) = held.take_if(|(due, _)| *due == now.0) {
            let mut partition = PartitionData { high_watermark: 1, ..PartitionData::default() };
            (partition.current_leader.leader_id, partition.current_leader.leader_epoch) = (1, 5);
            let topic = FetchableTopicResponse { partitions: vec![partition], ..Default::default() };
            let response = FetchResponse { responses: vec![topic], ..Default::default() };
            raft.handle_response(now, 1, id, Response::Fetch(response));
        }
        if raft.poll_timeout().is_some_and(|due| due <= now) {
            raft.handle_timeout(now);
        }

        for output in outputs(&mut raft) {
            match output {
                Output::Send { id, request: Request::Fetch(_), .. } => {
                    held = Some((now.0 + fetch_wait_ms, id));
                    requests.push("fetch");
                }
                Output::Send { request: Request::UpdateVoter(_), .. } => requests.push("update"),
                _ => {}
            }
        }
    }
    requests
}

#[test]
fn change_of_membership_is_sent_after_the_fetch_that_has_delayed_it() {
    assert_eq!(requests_of_follower(700, 2500), ["fetch", "fetch", "fetch", "update"]);
}

/// A restarted voter that knew a second batch, with this record, to be committed.
fn restored_with(record: &MetadataRecord) -> Raft {
    let (mut value, mut batch) = (bytes::BytesMut::new(), Vec::new());
    record.encode(0, &mut value).unwrap();
    let mut builder = BatchBuilder::new(BatchSettings {
        base_offset: Offset(1),
        partition_leader_epoch: LeaderEpoch(5),
        ..BatchSettings::default()
    });
    builder.append(&NewRecord { timestamp: NOW, value: Some(&value), ..NewRecord::default() }).unwrap();
    builder.build_into(&mut Compressor::new(), &mut batch).unwrap();
    let mut raft = synced(follower(1));
    answer(&mut raft, PartitionData { records: Some(batch.into()), high_watermark: 2, ..Default::default() });
    raft.handle_flushed(NOW, 0, Offset(2));
    restart(raft)
}

#[test]
fn restored_follower_gives_up_only_no_op_records() {
    let raft = restored_with(&TopicRecord::default().into());
    assert_eq!(raft.batch_to_compare().unwrap().base_offset, Offset(1));

    let mut raft = restored_with(&NoOpRecord::default().into());
    assert_eq!(raft.batch_to_compare().unwrap().base_offset, Offset(0));
    answer(&mut raft, first_batch(NOW, 1));
    let mut shorter = PartitionData::default();
    (shorter.diverging_epoch.epoch, shorter.diverging_epoch.end_offset) = (5, 1);
    answer(&mut raft, shorter);
    assert!(!stops(&mut raft));
    assert_eq!(raft.log.end_offset(), Offset(1));

    let mut raft = restored_with(&NoOpRecord::default().into());
    answer(&mut raft, first_batch(Timestamp(1), 1));
    assert!(stops(&mut raft), "the cluster was founded again");
}

#[test]
fn only_voter_that_was_catching_up_leads_if_it_has_led_since() {
    let restarted_after = |leader| {
        let mut raft = synced(follower(2));
        let voters = raft.voters().without(1).without(3).to_record();
        raft.quorum.replay(Offset(0), &ControlRecord::KraftVoters(voters));
        raft.persisted.as_mut().unwrap().leader_id = Some(leader);
        restart(raft)
    };
    assert!(restarted_after(2).is_leader());
    assert!(!restarted_after(1).is_leader(), "the rest of the log may add voters");
}
