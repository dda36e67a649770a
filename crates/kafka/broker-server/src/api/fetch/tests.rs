//! Fetch requests, from their bytes to those of the response.

mod encoding;

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ottla_broker::partitions::{Assignment, TopicSettings};
use ottla_broker::testing::{NODE, NOW, Rig, TOPIC, TOPIC_ID, assignment, batch, batch_of};
use ottla_coordinator::{TransactionEnd, TransactionalProducer};
use ottla_io::sim::Corruption;
use ottla_log::producer_state::AppendOrigin;
use ottla_log::validate::ValidationScratch;
use ottla_record::{BatchSettings, EndTxnMarker, MarkerSettings, ProducerId, TransactionResult};
use ottla_wire::Message;
use ottla_wire::api::fetch::{FetchResponse, FetchTopic, ForgottenTopic, PartitionData, ReplicaState};
use ottla_wire::api::{ApiKey, ResponseBody};

use super::*;
use crate::testing::{Requests, decoded};

/// The replica id of consumers.
const CONSUMER: i32 = -1;

fn append(rig: &Rig, index: i32, records: usize) {
    rig.append(index, records);
}

fn partition(index: i32, fetch_offset: i64) -> FetchPartition {
    FetchPartition {
        partition: index,
        fetch_offset,
        partition_max_bytes: 1 << 20,
        current_leader_epoch: -1,
        ..FetchPartition::default()
    }
}

fn request(version: i16, partitions: Vec<FetchPartition>) -> FetchRequest {
    let by_id = version >= 13;
    FetchRequest {
        replica_id: CONSUMER,
        max_wait_ms: 500,
        min_bytes: 1,
        max_bytes: 50 << 20,
        session_epoch: -1,
        topics: vec![FetchTopic {
            topic: if by_id { KafkaString::EMPTY } else { KafkaString::from_static(TOPIC) },
            topic_id: if by_id { TOPIC_ID } else { Uuid::ZERO },
            partitions,
            ..FetchTopic::default()
        }],
        ..FetchRequest::default()
    }
}

async fn fetch(rig: &Rig, version: i16, request: &FetchRequest) -> FetchResponse {
    let body = rig.ask(ApiKey::Fetch, version, request).await;
    let ResponseBody::Fetch(response) = body else { panic!("{body:?}") };
    response
}

async fn fetch_one(rig: &Rig, version: i16, request: &FetchRequest) -> PartitionData {
    fetch(rig, version, request).await.responses[0].partitions[0].clone()
}

fn marker_settings() -> MarkerSettings {
    MarkerSettings {
        offset: Offset(0),
        timestamp: NOW,
        partition_leader_epoch: LeaderEpoch(0),
        producer_id: ProducerId(9),
        producer_epoch: 0,
    }
}

fn records_len(data: &PartitionData) -> usize {
    data.records.as_ref().map_or(0, Bytes::len)
}

#[tokio::test]
async fn every_version_reads() {
    let rig = Rig::new();
    rig.create_topic(1);
    append(&rig, 0, 2);
    append(&rig, 0, 1);
    for version in 4..=18 {
        let response = fetch(&rig, version, &request(version, vec![partition(0, 2)])).await;
        let [topic] = &response.responses[..] else { panic!("{response:?}") };
        assert_eq!(topic.topic, if version < 13 { TOPIC } else { "" }, "version {version}");
        assert_eq!(topic.topic_id, if version < 13 { Uuid::ZERO } else { TOPIC_ID });
        let [data] = &topic.partitions[..] else { panic!("{topic:?}") };
        assert_eq!((data.error_code, data.high_watermark, data.last_stable_offset), (0, 3, 3));
        assert_eq!(records_len(data), batch(1).len());
        assert_eq!(data.log_start_offset, if version < 5 { -1 } else { 0 });
        assert_eq!(data.aborted_transactions, None);
    }
    assert_eq!(rig.partition(0).topic().metrics.bytes_out.value() as usize, 15 * batch(1).len());
}

#[tokio::test(start_paused = true)]
async fn fetch_at_end_offset_waits_for_records() {
    let rig = Rig::new();
    rig.create_topic(2);
    let at_end = request(12, vec![partition(0, 0), partition(1, 0)]);
    let Started::Waiting(waiting) = rig.start(ApiKey::Fetch, 12, &at_end) else { panic!("did not wait") };
    let waiting = tokio::spawn(waiting);
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert!(!waiting.is_finished());
    append(&rig, 1, 1);
    let before = tokio::time::Instant::now();
    let ResponseBody::Fetch(response) = decoded(waiting.await.unwrap(), ApiKey::Fetch, 12) else { panic!() };
    assert_eq!(before.elapsed(), Duration::ZERO);
    assert_eq!(response.responses[0].partitions.iter().map(records_len).sum::<usize>(), batch(1).len());
    assert_eq!(rig.partition(0).waiters().len() + rig.partition(1).waiters().len(), 0);
}

#[tokio::test(start_paused = true)]
async fn fetch_waits_for_min_bytes_or_max_wait() {
    let rig = Rig::new();
    rig.create_topic(1);
    append(&rig, 0, 1);
    let before = tokio::time::Instant::now();
    let mut greedy = request(12, vec![partition(0, 0)]);
    greedy.min_bytes = 2 * i32::try_from(batch(1).len()).unwrap();
    let data = fetch_one(&rig, 12, &greedy).await;
    assert_eq!((before.elapsed().as_millis(), records_len(&data)), (500, batch(1).len()));

    let Started::Waiting(waiting) = rig.start(ApiKey::Fetch, 12, &greedy) else { panic!("did not wait") };
    let waiting = tokio::spawn(waiting);
    tokio::task::yield_now().await;
    append(&rig, 0, 1);
    let before = tokio::time::Instant::now();
    let ResponseBody::Fetch(response) = decoded(waiting.await.unwrap(), ApiKey::Fetch, 12) else { panic!() };
    assert_eq!(before.elapsed(), Duration::ZERO);
    assert_eq!(records_len(&response.responses[0].partitions[0]), 2 * batch(1).len());

    let mut impatient = request(12, vec![partition(0, 2)]);
    impatient.max_wait_ms = 0;
    assert!(matches!(rig.start(ApiKey::Fetch, 12, &impatient), Started::Done(_)));
}

#[tokio::test(start_paused = true)]
async fn fetch_yields_and_ends_in_time_if_partition_always_changes() {
    let rig = Rig::new();
    rig.create_topic(1);
    // The log ends after the partition's high watermark, as if there were an append after every read.
    let marker = EndTxnMarker { result: TransactionResult::Abort, coordinator_epoch: 0 };
    rig.append_marker(0, marker.to_batch(&marker_settings()));
    let mut greedy = request(12, vec![partition(0, 0)]);
    greedy.min_bytes = 1 << 20;
    let Started::Waiting(waiting) = rig.start(ApiKey::Fetch, 12, &greedy) else { panic!("did not wait") };
    let waiting = tokio::spawn(waiting);
    tokio::task::yield_now().await;
    assert!(!waiting.is_finished());
    tokio::time::advance(Duration::from_millis(500)).await;
    decoded(waiting.await.unwrap(), ApiKey::Fetch, 12);
}

#[tokio::test(start_paused = true)]
async fn waiting_fetch_counts_once() {
    let rig = Rig::new();
    rig.create_topic(1);
    fetch(&rig, 12, &request(12, vec![partition(0, 0)])).await;
    assert_eq!(rig.partition(0).topic().metrics.total_fetch_requests.value(), 1);
}

#[tokio::test]
async fn corrupt_batch_counts_as_failed_fetch() {
    let rig = Rig::new();
    rig.create_topic(1);
    // The log remembers where its last batches are, and reads the headers of earlier ones.
    (0..20).for_each(|_| append(&rig, 0, 1));
    let log = rig.partition(0).directory().path().join("topic-0/00000000000000000000.log");
    let second = batch(1).len() as u64;
    rig.disk.corrupt(&log, second..2 * second, Corruption::Zeros).unwrap();
    let data = fetch_one(&rig, 12, &request(12, vec![partition(0, 1)])).await;
    assert_eq!(data.error_code, ErrorCode::KafkaStorageError.number(), "clients retry until the repair ends");
    assert!(rig.partition(0).needs_repair());
    assert_eq!(rig.partition(0).topic().metrics.failed_fetch_requests.value(), 1);
}

#[tokio::test(start_paused = true)]
async fn waiting_fetch_ends_when_its_topic_is_deleted() {
    let rig = Rig::new();
    rig.create_topic(1);
    let mut patient = request(12, vec![partition(0, 0)]);
    patient.max_wait_ms = 60_000;
    let Started::Waiting(waiting) = rig.start(ApiKey::Fetch, 12, &patient) else { panic!("did not wait") };
    let waiting = tokio::spawn(waiting);
    tokio::task::yield_now().await;
    rig.partitions().remove_topics(&[TOPIC_ID]);
    let before = tokio::time::Instant::now();
    let ResponseBody::Fetch(response) = decoded(waiting.await.unwrap(), ApiKey::Fetch, 12) else { panic!() };
    assert_eq!(before.elapsed(), Duration::ZERO);
    let data = &response.responses[0].partitions[0];
    assert_eq!(data.error_code, ErrorCode::UnknownTopicOrPartition.number());
    assert_eq!(data.aborted_transactions, None);
}

#[tokio::test]
async fn only_first_batch_may_exceed_limits() {
    let rig = Rig::new();
    rig.create_topic(2);
    for _ in 0..3 {
        append(&rig, 0, 1);
        append(&rig, 1, 1);
    }
    let size = batch(1).len();
    let lens = async |max_bytes: usize, partition_max_bytes: usize| {
        let mut wanted = request(12, vec![partition(0, 0), partition(1, 0)]);
        wanted.max_bytes = i32::try_from(max_bytes).unwrap();
        for partition in &mut wanted.topics[0].partitions {
            partition.partition_max_bytes = i32::try_from(partition_max_bytes).unwrap();
        }
        let response = fetch(&rig, 12, &wanted).await;
        response.responses[0].partitions.iter().map(records_len).collect::<Vec<_>>()
    };
    assert_eq!(lens(1 << 20, 1 << 20).await, [3 * size, 3 * size]);
    assert_eq!(lens(1 << 20, 2 * size).await, [2 * size, 2 * size]);
    assert_eq!(lens(4 * size, 1 << 20).await, [3 * size, size]);
    assert_eq!(lens(1, 1 << 20).await, [size, 0], "the first batch is complete");
    assert_eq!(lens(1 << 20, 1).await, [size, 0]);
    assert_eq!(lens(0, 0).await, [size, 0]);
}

#[tokio::test]
async fn batch_above_partition_limit_counts_towards_min_bytes() {
    let rig = Rig::new();
    rig.create_topic(2);
    append(&rig, 0, 1);
    append(&rig, 1, 100);
    let small = i32::try_from(batch(1).len()).unwrap();
    let mut greedy = request(12, vec![partition(0, 0), partition(1, 0)]);
    greedy.min_bytes = 2 * small;
    greedy.topics[0].partitions[1].partition_max_bytes = small;
    let Started::Done(reply) = rig.start(ApiKey::Fetch, 12, &greedy) else { panic!("waits") };
    let ResponseBody::Fetch(response) = decoded(reply, ApiKey::Fetch, 12) else { panic!() };
    let lens: Vec<_> = response.responses[0].partitions.iter().map(records_len).collect();
    assert_eq!(lens, [batch(1).len(), 0]);
}

#[tokio::test]
async fn each_partition_has_its_error() {
    let rig = Rig::new();
    rig.create_topic(1);
    append(&rig, 0, 1);
    let code = async |version, request: FetchRequest| {
        ErrorCode::from_number(fetch_one(&rig, version, &request).await.error_code).unwrap()
    };
    assert_eq!(code(12, request(12, vec![partition(0, 2)])).await, ErrorCode::OffsetOutOfRange);
    assert_eq!(code(12, request(12, vec![partition(0, -1)])).await, ErrorCode::OffsetOutOfRange);
    assert_eq!(code(12, request(12, vec![partition(9, 0)])).await, ErrorCode::UnknownTopicOrPartition);
    let absent = fetch_one(&rig, 4, &request(4, vec![partition(9, 0)])).await;
    assert_eq!(absent.aborted_transactions, Some(Vec::new()));
    let fenced = FetchPartition { current_leader_epoch: 7, ..partition(0, 0) };
    assert_eq!(code(12, request(12, vec![fenced])).await, ErrorCode::UnknownLeaderEpoch);
    let mut unknown = request(13, vec![partition(0, 0)]);
    unknown.topics[0].topic_id = Uuid::from_halves(3, 3);
    assert_eq!(code(13, unknown).await, ErrorCode::UnknownTopicId);
    let mut follower = request(15, vec![partition(0, 0)]);
    follower.replica_id = -1;
    follower.replica_state = ReplicaState { replica_id: 2, replica_epoch: 1, ..ReplicaState::default() };
    assert_eq!(code(15, follower).await, ErrorCode::NotLeaderOrFollower);

    let response = fetch(&rig, 12, &FetchRequest { topics: Vec::new(), ..request(12, Vec::new()) }).await;
    assert!(response.responses.is_empty());
}

#[tokio::test]
async fn read_committed_ends_at_last_stable_offset_and_lists_aborted_transactions() {
    let rig = Rig::new();
    rig.create_topic(1);
    append(&rig, 0, 1);
    // Appended as the coordinator, since a client's transaction would need a transaction coordinator.
    let transactional = batch_of(
        2,
        BatchSettings {
            producer_id: ProducerId(9),
            producer_epoch: 0,
            base_sequence: 0,
            is_transactional: true,
            ..BatchSettings::default()
        },
    );
    rig.append_as(0, &transactional, AppendOrigin::Coordinator);
    let mut committed = request(12, vec![partition(0, 0)]);
    committed.isolation_level = READ_COMMITTED;
    let data = fetch_one(&rig, 12, &committed).await;
    assert_eq!((data.high_watermark, data.last_stable_offset), (3, 1));
    assert_eq!((records_len(&data), data.aborted_transactions), (batch(1).len(), Some(Vec::new())));

    let marker = EndTxnMarker { result: TransactionResult::Abort, coordinator_epoch: 0 };
    rig.append_marker(0, marker.to_batch(&marker_settings()));
    let data = fetch_one(&rig, 12, &committed).await;
    assert_eq!((data.high_watermark, data.last_stable_offset), (4, 4));
    let aborted = data.aborted_transactions.unwrap();
    assert_eq!((aborted[0].producer_id, aborted[0].first_offset), (9, 1));
}

#[tokio::test(start_paused = true)]
async fn end_of_transaction_wakes_read_committed_fetch() {
    let rig = Rig::new();
    rig.create_topic(1);
    let producer = TransactionalProducer { id: ProducerId(9), epoch: 0 };
    let transactional = batch_of(
        20,
        BatchSettings {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            base_sequence: 0,
            is_transactional: true,
            ..BatchSettings::default()
        },
    );
    rig.append_as(0, &transactional, AppendOrigin::Coordinator);
    let mut committed = request(12, vec![partition(0, 0)]);
    committed.isolation_level = READ_COMMITTED;
    committed.min_bytes = i32::try_from(transactional.len()).unwrap();
    let Started::Waiting(waiting) = rig.start(ApiKey::Fetch, 12, &committed) else { panic!("did not wait") };
    let waiting = tokio::spawn(waiting);
    tokio::task::yield_now().await;

    let marker = EndTxnMarker { result: TransactionResult::Commit, coordinator_epoch: 0 };
    let end = TransactionEnd { producer, marker, transaction_version: 1 };
    rig.partition(0).append_marker(&end, None, NOW, &mut ValidationScratch::new()).unwrap();
    let before = tokio::time::Instant::now();
    let ResponseBody::Fetch(response) = decoded(waiting.await.unwrap(), ApiKey::Fetch, 12) else { panic!() };
    assert_eq!(before.elapsed(), Duration::ZERO);
    assert!(records_len(&response.responses[0].partitions[0]) > transactional.len());
}

#[tokio::test(start_paused = true)]
async fn waiting_fetch_gets_records_after_flush() {
    let rig = Rig::new();
    rig.create_topic_with(1, |settings| Arc::make_mut(&mut settings.log).flush_messages = 1);
    let at_end = request(12, vec![partition(0, 0)]);
    let Started::Waiting(waiting) = rig.start(ApiKey::Fetch, 12, &at_end) else { panic!("did not wait") };
    let waiting = tokio::spawn(waiting);
    tokio::task::yield_now().await;
    append(&rig, 0, 1);
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert!(!waiting.is_finished());
    rig.partition(0).flush(Offset(1), NOW).unwrap();
    let before = tokio::time::Instant::now();
    let ResponseBody::Fetch(response) = decoded(waiting.await.unwrap(), ApiKey::Fetch, 12) else { panic!() };
    assert_eq!(before.elapsed(), Duration::ZERO);
    assert_eq!(records_len(&response.responses[0].partitions[0]), batch(1).len());
}

/// Kafka's debugging tools read as replica -2, and must not see records above the high watermark either.
#[tokio::test]
async fn other_negative_replica_ids_are_consumers() {
    let rig = Rig::new();
    rig.create_topic(1);
    append(&rig, 0, 1);
    for (replica_id, lists_aborted) in
        [(CONSUMER, true), (-2, true), (i32::MIN, true), (FUTURE_LOCAL_REPLICA, false)]
    {
        let mut committed = request(12, vec![partition(0, 0)]);
        (committed.replica_id, committed.isolation_level) = (replica_id, READ_COMMITTED);
        let data = fetch_one(&rig, 12, &committed).await;
        assert_eq!(data.aborted_transactions.is_some(), lists_aborted, "replica {replica_id}");
    }
}

#[tokio::test]
async fn session_returns_only_changed_partitions() {
    let rig = Rig::new();
    rig.create_topic(3);
    append(&rig, 0, 1);
    for version in [7, 13] {
        let mut full = request(version, vec![partition(0, 0), partition(1, 0), partition(2, 0)]);
        full.session_epoch = 0;
        let response = fetch(&rig, version, &full).await;
        assert_eq!(response.responses[0].partitions.len(), 3);
        let session_id = response.session_id;
        assert_ne!(session_id, 0);

        append(&rig, 2, 1);
        let end = rig.partition(2).high_watermark().0;
        let next = |session_epoch, partitions| FetchRequest {
            session_id,
            session_epoch,
            max_wait_ms: 0,
            ..request(version, partitions)
        };
        let high_watermark = rig.partition(0).high_watermark().0;
        let response = fetch(&rig, version, &next(1, vec![partition(0, high_watermark)])).await;
        let indexes: Vec<_> = response.responses[0].partitions.iter().map(|p| p.partition_index).collect();
        assert_eq!((response.session_id, indexes), (session_id, vec![2]));

        let response = fetch(&rig, version, &next(2, vec![partition(2, end)])).await;
        assert!(response.responses.is_empty(), "{response:?}");

        // A wrong epoch, and a version that names topics in the other way.
        let response = fetch(&rig, version, &next(2, Vec::new())).await;
        assert_eq!(response.error_code, ErrorCode::InvalidFetchSessionEpoch.number());
        let other = if version == 7 { 13 } else { 12 };
        let mixed = FetchRequest { session_id, session_epoch: 3, ..request(other, Vec::new()) };
        assert_eq!(fetch(&rig, other, &mixed).await.error_code, ErrorCode::FetchSessionTopicIdError.number());

        let mut forgetful = next(3, Vec::new());
        forgetful.topics.clear();
        forgetful.forgotten_topics_data = vec![ForgottenTopic {
            topic: full.topics[0].topic.clone(),
            topic_id: full.topics[0].topic_id,
            partitions: vec![0, 1, 2],
            ..ForgottenTopic::default()
        }];
        assert_eq!(fetch(&rig, version, &forgetful).await.session_id, 0, "an empty session ends");
        let response = fetch(&rig, version, &next(4, Vec::new())).await;
        assert_eq!(response.error_code, ErrorCode::FetchSessionIdNotFound.number());
    }
    assert_eq!(rig.broker.fetch_sessions.count(), 0);
}

#[tokio::test]
async fn other_broker_names_leader() {
    let rig = Rig::new();
    rig.lead_elsewhere();
    for version in [12, 13, 16, 18] {
        let response = fetch(&rig, version, &request(version, vec![partition(0, 0)])).await;
        let data = &response.responses[0].partitions[0];
        assert_eq!(data.error_code, ErrorCode::NotLeaderOrFollower.number());
        let leader = (data.current_leader.leader_id, data.current_leader.leader_epoch);
        let endpoints: Vec<_> = response
            .node_endpoints
            .iter()
            .map(|node| (node.node_id, node.host.as_str(), node.port))
            .collect();
        match version >= 16 {
            true => assert_eq!((leader, endpoints), ((2, 5), vec![(2, "other", 9192)])),
            false => assert_eq!((leader, endpoints), ((-1, -1), vec![])),
        }
    }
}

proptest::proptest! {
    /// Every request gets a response or ends its connection.
    #[test]
    fn damaged_requests_do_no_harm(
        version in 4_i16..=18,
        session in proptest::bool::ANY,
        damage in proptest::collection::vec((proptest::prelude::any::<proptest::sample::Index>(), proptest::prelude::any::<u8>()), 1..4),
    ) {
        let rig = Rig::new();
        rig.create_topic(2);
        rig.append(0, 3);
        let mut request = request(version, vec![partition(0, 1), partition(1, 0)]);
        request.session_epoch = if session { 0 } else { -1 };
        let mut body = BytesMut::from(&request.to_bytes(version).unwrap()[..]);
        for (at, byte) in damage {
            let at = at.index(body.len());
            body[at] = byte;
        }
        if let Ok(Started::Done(reply)) = crate::api::start(&rig.broker, rig.context(ApiKey::Fetch, version), body) {
            decoded(reply, ApiKey::Fetch, version);
        }
        proptest::prop_assert!(rig.partition(0).directory().is_online());
    }
}

/// Kafka fails on these requests as a whole. Up to version 12 each partition has the error, too.
#[tokio::test]
async fn unknown_isolation_level_and_invalid_session_id_fail_whole_request() {
    let rig = Rig::new();
    rig.create_topic(1);
    append(&rig, 0, 1);
    let error = ErrorCode::UnknownServerError.number();
    for version in [4, 12, 13, 18] {
        let one = request(version, vec![partition(0, 0)]);
        let mut refused = vec![FetchRequest { isolation_level: 2, ..one.clone() }];
        if version >= 7 {
            refused.push(FetchRequest { session_id: i32::MIN, session_epoch: 5, ..one });
        }
        for request in refused {
            let response = fetch(&rig, version, &request).await;
            assert_eq!(response.error_code, if version < 7 { 0 } else { error });
            assert_eq!(response.session_id, request.session_id);
            let errors: Vec<_> =
                response.responses.iter().map(|topic| topic.partitions[0].error_code).collect();
            assert_eq!(errors, if version < 13 { vec![error] } else { Vec::new() });
        }
    }
}

#[tokio::test(start_paused = true)]
async fn follower_session_waits_for_all_partitions() {
    let rig = Rig::new();
    let settings = TopicSettings::new(&rig.broker.config.topic_defaults, &rig.broker.config);
    let replicated = Assignment { replicas: vec![NODE, 2], isr: vec![NODE, 2], ..assignment(0) };
    let name = KafkaString::from_static(TOPIC);
    rig.partitions().set_topic(&name, TOPIC_ID, &settings, &vec![replicated; 3]);
    let replica_state = ReplicaState { replica_id: 2, replica_epoch: -1, ..ReplicaState::default() };
    let full = FetchRequest {
        replica_state,
        session_epoch: 0,
        max_wait_ms: 0,
        ..request(17, (0..3).map(|index| partition(index, 0)).collect())
    };
    let session_id = fetch(&rig, 17, &full).await.session_id;
    let next = |session_epoch, copied: Option<i32>| FetchRequest {
        session_id,
        session_epoch,
        max_wait_ms: 500,
        ..request(17, copied.map(|index| partition(index, 1)).into_iter().collect())
    };
    let mut copied = None;
    for (epoch, index) in [(1, 2), (2, 0), (3, 1)] {
        let request = FetchRequest { replica_state: full.replica_state.clone(), ..next(epoch, copied) };
        let Started::Waiting(waiting) = rig.start(ApiKey::Fetch, 17, &request) else {
            panic!("did not wait for partition {index}")
        };
        let waiting = tokio::spawn(waiting);
        tokio::task::yield_now().await;
        append(&rig, index, 1);
        let ResponseBody::Fetch(response) = decoded(waiting.await.unwrap(), ApiKey::Fetch, 17) else {
            panic!()
        };
        let sent = response.responses.iter().flat_map(|topic| &topic.partitions);
        let sent: Vec<_> = sent.map(|data| (data.partition_index, records_len(data))).collect();
        assert!(sent.contains(&(index, batch(1).len())), "{sent:?}");
        copied = Some(index);
    }
    let before = tokio::time::Instant::now();
    let request = FetchRequest { replica_state: full.replica_state.clone(), ..next(4, None) };
    let again = fetch(&rig, 17, &request).await;
    let sent = again.responses.iter().flat_map(|topic| &topic.partitions).map(records_len).sum::<usize>();
    assert_eq!((sent, before.elapsed()), (batch(1).len(), Duration::ZERO), "the records are still unread");
}

#[tokio::test(start_paused = true)]
async fn follower_at_rest_learns_of_a_change_during_its_wait() {
    let rig = Rig::new();
    rig.create_replicated_topic();
    append(&rig, 0, 2);
    let replica_state = ReplicaState { replica_id: 2, replica_epoch: -1, ..ReplicaState::default() };
    let full = FetchRequest { replica_state, session_epoch: 0, ..request(17, vec![partition(0, 2)]) };
    let session_id = fetch(&rig, 17, &full).await.session_id;
    let next = |session_epoch| FetchRequest { session_id, session_epoch, ..full.clone() };
    assert!(fetch(&rig, 17, &next(1)).await.responses.is_empty());

    let Started::Waiting(waiting) = rig.start(ApiKey::Fetch, 17, &next(2)) else { panic!("did not wait") };
    rig.partition(0).delete_records_below(1).unwrap();
    let ResponseBody::Fetch(response) = decoded(waiting.await, ApiKey::Fetch, 17) else { panic!() };
    assert_eq!(response.responses[0].partitions[0].log_start_offset, 1);
}
