//! Produce requests, from their bytes to the response.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ottla_broker::partitions::Assignment;
use ottla_broker::testing::{
    NODE, NOW, Rig, TOPIC, TOPIC_ID, assignment, batch, batch_at, batch_of, idempotent_batch,
};
use ottla_record::{
    BatchSettings, Codec, Compression, LeaderEpoch, Offset, ProducerId, Timestamp, TimestampType,
};
use ottla_wire::api::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceData,
};
use ottla_wire::api::{ApiKey, ResponseBody};
use ottla_wire::{ErrorCode, KafkaString, Message, Uuid};

use crate::api::{Reply, Started};
use crate::testing::{Requests, decoded};

fn request(acks: i16, partitions: &[(i32, Bytes)]) -> ProduceRequest {
    let partition = |(index, records): &(i32, Bytes)| PartitionProduceData {
        index: *index,
        records: Some(records.clone()),
        ..PartitionProduceData::default()
    };
    ProduceRequest {
        acks,
        timeout_ms: 1000,
        topic_data: vec![TopicProduceData {
            name: KafkaString::from_static(TOPIC),
            topic_id: TOPIC_ID,
            partition_data: partitions.iter().map(partition).collect(),
            ..TopicProduceData::default()
        }],
        ..ProduceRequest::default()
    }
}

/// The request without the fields that the version lacks.
fn at(version: i16, mut request: ProduceRequest) -> ProduceRequest {
    for topic in &mut request.topic_data {
        match version >= 13 {
            true => topic.name = KafkaString::EMPTY,
            false => topic.topic_id = Uuid::ZERO,
        }
    }
    request
}

async fn produce(rig: &Rig, version: i16, request: ProduceRequest) -> ProduceResponse {
    let body = rig.ask(ApiKey::Produce, version, &at(version, request)).await;
    let ResponseBody::Produce(response) = body else { panic!("{body:?}") };
    response
}

async fn produce_one(rig: &Rig, version: i16, records: Bytes) -> PartitionProduceResponse {
    let response = produce(rig, version, request(-1, &[(0, records)])).await;
    response.responses[0].partition_responses[0].clone()
}

fn error(response: &PartitionProduceResponse) -> ErrorCode {
    ErrorCode::from_number(response.error_code).unwrap()
}

#[tokio::test]
async fn every_version_appends() {
    let rig = Rig::new();
    rig.create_topic(2);
    for (turn, version) in (0..).zip(3..=13) {
        let response = produce(&rig, version, request(-1, &[(0, batch(2)), (1, batch(3))])).await;
        let [topic] = &response.responses[..] else { panic!("{response:?}") };
        assert_eq!(topic.name, if version < 13 { TOPIC } else { "" });
        assert_eq!(topic.topic_id, if version < 13 { Uuid::ZERO } else { TOPIC_ID });
        let offsets: Vec<_> =
            topic.partition_responses.iter().map(|p| (p.error_code, p.base_offset)).collect();
        assert_eq!(offsets, [(0, 2 * turn), (0, 3 * turn)], "version {version}");
        let log_start_offset = if version < 5 { -1 } else { 0 };
        assert_eq!(topic.partition_responses[0].log_start_offset, log_start_offset);
        assert_eq!(topic.partition_responses[0].log_append_time_ms, -1);
    }
    let partition = rig.partition(0);
    let produced = partition.topic().metrics.produced();
    assert_eq!(produced.messages_in.value(), 11 * 5);
    assert_eq!(produced.bytes_in.value() as usize, 11 * (batch(2).len() + batch(3).len()));
}

#[tokio::test]
async fn unknown_partition_fails_alone() {
    let rig = Rig::new();
    rig.create_topic(1);
    let mut all = request(1, &[(0, batch(1)), (7, batch(1))]);
    all.topic_data.push(TopicProduceData {
        name: KafkaString::from_static("other"),
        topic_id: Uuid::from_halves(5, 5),
        partition_data: vec![PartitionProduceData { records: Some(batch(1)), ..Default::default() }],
        ..TopicProduceData::default()
    });
    for (version, unknown_topic) in
        [(12, ErrorCode::UnknownTopicOrPartition), (13, ErrorCode::UnknownTopicId)]
    {
        let response = produce(&rig, version, all.clone()).await;
        let errors: Vec<_> =
            response.responses.iter().flat_map(|topic| &topic.partition_responses).map(error).collect();
        assert_eq!(errors, [ErrorCode::None, ErrorCode::UnknownTopicOrPartition, unknown_topic]);
        assert_eq!(response.responses[1].name, if version < 13 { "other" } else { "" });
    }
}

#[tokio::test]
async fn acks_decide_response() {
    let rig = Rig::new();
    rig.create_topic(1);
    let response = produce(&rig, 9, request(1, &[(0, batch(1))])).await;
    assert_eq!(response.responses[0].partition_responses[0].base_offset, 0);
    let response = produce(&rig, 9, request(2, &[(0, batch(1))])).await;
    assert_eq!(error(&response.responses[0].partition_responses[0]), ErrorCode::InvalidRequiredAcks);

    let silent = |partition| {
        let started = rig.start(ApiKey::Produce, 9, &at(9, request(0, &[(partition, batch(1))])));
        let Started::Done(reply) = started else { panic!("nothing to wait for") };
        reply
    };
    assert!(matches!(silent(0), Reply::Nothing));
    assert!(matches!(silent(5), Reply::Close(_)));
    assert_eq!(rig.partition(0).high_watermark(), Offset(2));
}

#[tokio::test]
async fn full_disk_has_error_message() {
    let rig = Rig::new();
    rig.create_topic(1);
    rig.append(0, 1);
    rig.disk.set_capacity(Some(rig.disk.used_bytes() + 8192));
    rig.partitions().run_all_tasks();
    let response = produce_one(&rig, 9, batch(1)).await;
    assert_eq!(error(&response), ErrorCode::KafkaStorageError);
    let expected = "the volume of the log directory is full; free space on it or move partitions to another log directory";
    assert_eq!(response.error_message.as_deref(), Some(expected));
}

#[tokio::test]
async fn invalid_batches_have_kafkas_error_codes() {
    let rig = Rig::new();
    rig.create_topic_with(1, |settings| {
        std::sync::Arc::make_mut(&mut settings.log).max_message_bytes = 300;
    });
    let code = async |version, records| error(&produce_one(&rig, version, records).await);
    assert_eq!(code(9, Bytes::new()).await, ErrorCode::InvalidRecord);
    assert_eq!(
        code(9, Bytes::from_static(b"no batch at all, but long enough to be parsed like a header")).await,
        ErrorCode::CorruptMessage
    );
    let strange = Bytes::from_static(b"no batch at all, but long enough to be parsed like a header");
    assert!(produce_one(&rig, 9, strange).await.error_message.is_some());
    let two = Bytes::from([batch(1), batch(1)].concat());
    assert_eq!(code(9, two).await, ErrorCode::InvalidRecord);
    assert_eq!(code(9, batch(100)).await, ErrorCode::MessageTooLarge);
    let mut damaged = batch(1).to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    assert_eq!(code(9, damaged.into()).await, ErrorCode::CorruptMessage);
    let zstd = || {
        let compression = Compression::of(Codec::Zstd);
        let mut builder =
            ottla_record::BatchBuilder::new(BatchSettings { compression, ..BatchSettings::default() });
        let record = ottla_record::NewRecord { timestamp: NOW, key: None, value: Some(b"v"), headers: &[] };
        builder.append(&record).unwrap();
        Bytes::from(builder.build(&mut ottla_record::Compressor::new()).unwrap())
    };
    assert_eq!(code(6, zstd()).await, ErrorCode::UnsupportedCompressionType);
    assert_eq!(code(7, zstd()).await, ErrorCode::None);
    assert_eq!(rig.partition(0).high_watermark(), Offset(1));
}

#[tokio::test]
async fn batch_that_is_too_short_for_its_format_fails_alone() {
    let rig = Rig::new();
    rig.create_topic(2);
    let errors = async |length: i32| {
        let mut short = batch(1).to_vec();
        short[8..12].copy_from_slice(&length.to_be_bytes());
        let short = Bytes::from(short);
        let response = produce(&rig, 4, request(1, &[(0, short.clone()), (1, batch(1)), (7, short)])).await;
        response.responses[0].partition_responses.iter().map(error).collect::<Vec<_>>()
    };

    assert_eq!(errors(13).await, [ErrorCode::CorruptMessage; 3]);
    assert_eq!(
        errors(30).await,
        [ErrorCode::CorruptMessage, ErrorCode::None, ErrorCode::UnknownTopicOrPartition]
    );
}

#[tokio::test]
async fn null_batch_is_refused() {
    let rig = Rig::new();
    rig.create_topic(1);
    let mut null = request(1, &[(0, Bytes::new())]);
    null.topic_data[0].partition_data[0].records = None;
    let response = produce(&rig, 9, null).await;
    assert_eq!(error(&response.responses[0].partition_responses[0]), ErrorCode::InvalidRecord);
}

#[tokio::test]
async fn response_names_each_rejected_record() {
    let rig = Rig::new();
    rig.create_topic(1);
    let late = batch_at(2, Timestamp(NOW.0 + 7_200_000), BatchSettings::default());
    let response = produce_one(&rig, 8, late.clone()).await;
    assert_eq!(error(&response), ErrorCode::InvalidTimestamp);
    let indexes: Vec<_> = response.record_errors.iter().map(|error| error.batch_index).collect();
    assert_eq!(indexes, [0, 1]);
    let message = response.error_message.as_deref();
    assert_eq!(message, Some("One or more records have been rejected due to invalid timestamp"));
    assert_eq!(response.log_start_offset, 0);
    assert!(produce_one(&rig, 7, late).await.record_errors.is_empty(), "not in this version");

    let compacted = Rig::new();
    compacted.create_topic_with(1, |settings| {
        std::sync::Arc::make_mut(&mut settings.log).cleanup_policy =
            ottla_log::config::CleanupPolicy::COMPACT;
    });
    assert_eq!(error(&produce_one(&compacted, 8, batch(1)).await), ErrorCode::InvalidRecord);
    assert_eq!(compacted.partition(0).topic().metrics.no_key_compacted_topic_records.value(), 1);
}

#[tokio::test]
async fn idempotent_producer_may_repeat_but_not_skip() {
    let rig = Rig::new();
    rig.create_topic(1);
    for _ in 0..2 {
        let response = produce_one(&rig, 9, idempotent_batch(2, 1, 0)).await;
        assert_eq!((error(&response), response.base_offset), (ErrorCode::None, 0));
    }
    assert_eq!(rig.partition(0).high_watermark(), Offset(2));
    let response = produce_one(&rig, 9, idempotent_batch(1, 1, 5)).await;
    assert_eq!(error(&response), ErrorCode::OutOfOrderSequenceNumber);
    assert_eq!(response.log_start_offset, 0);
    assert_eq!(
        error(&produce_one(&rig, 9, idempotent_batch(1, 0, 2)).await),
        ErrorCode::InvalidProducerEpoch
    );
    assert_eq!(error(&produce_one(&rig, 9, idempotent_batch(1, 1, 2)).await), ErrorCode::None);
}

#[tokio::test]
async fn gap_behind_refused_batch_is_retriable() {
    let rig = Rig::new();
    rig.create_topic(1);
    let produce = async |sequence| error(&produce_one(&rig, 9, idempotent_batch(1, 0, sequence)).await);
    assert_eq!(produce(0).await, ErrorCode::None);
    rig.disk.set_capacity(Some(rig.disk.used_bytes() + 8192));
    rig.partitions().run_all_tasks();
    assert_eq!(produce(1).await, ErrorCode::KafkaStorageError);
    rig.disk.set_capacity(None);
    rig.partitions().run_all_tasks();
    assert_eq!(produce(2).await, ErrorCode::NotLeaderOrFollower);
    rig.clock.advance(Duration::from_secs(2));
    assert_eq!(produce(2).await, ErrorCode::OutOfOrderSequenceNumber);
}

#[tokio::test]
async fn transactional_batches_need_an_id_and_a_coordinator() {
    let rig = Rig::new();
    rig.create_topic(1);
    let transactional = batch_of(
        1,
        BatchSettings {
            producer_id: ProducerId(9),
            producer_epoch: 0,
            base_sequence: 0,
            is_transactional: true,
            ..BatchSettings::default()
        },
    );
    let response = produce_one(&rig, 9, transactional.clone()).await;
    assert_eq!(error(&response), ErrorCode::TransactionalIdAuthorizationFailed);
    let mut with_id = request(-1, &[(0, transactional)]);
    with_id.transactional_id = Some(KafkaString::from_static("tx"));
    let response = produce(&rig, 9, with_id).await;
    assert_eq!(error(&response.responses[0].partition_responses[0]), ErrorCode::NotEnoughReplicas);
    assert_eq!(rig.partition(0).high_watermark(), Offset(0));
}

#[tokio::test]
async fn log_append_time_is_returned() {
    let rig = Rig::new();
    rig.create_topic_with(1, |settings| {
        std::sync::Arc::make_mut(&mut settings.log).message_timestamp_type = TimestampType::LogAppendTime;
    });
    assert_eq!(produce_one(&rig, 9, batch(1)).await.log_append_time_ms, NOW.0);
}

#[tokio::test]
async fn clients_do_not_write_to_internal_topics() {
    let rig = Rig::new();
    let settings =
        ottla_broker::partitions::TopicSettings::new(&rig.broker.config.topic_defaults, &rig.broker.config);
    let name = KafkaString::from_static("__consumer_offsets");
    rig.partitions().set_topic(&name, TOPIC_ID, &settings, &[assignment(0)]);
    assert_eq!(error(&produce_one(&rig, 13, batch(1)).await), ErrorCode::InvalidTopicException);
}

#[tokio::test(start_paused = true)]
async fn acks_all_waits_for_replicas_or_timeout() {
    let rig = Rig::new();
    let two = Assignment { replicas: vec![NODE, 2], isr: vec![NODE, 2], ..assignment(0) };
    let settings =
        ottla_broker::partitions::TopicSettings::new(&rig.broker.config.topic_defaults, &rig.broker.config);
    let set = |assignment: &Assignment| {
        let name = KafkaString::from_static(TOPIC);
        rig.partitions().set_topic(&name, TOPIC_ID, &settings, std::slice::from_ref(assignment));
    };
    set(&two);
    let started = |acks| rig.start(ApiKey::Produce, 9, &at(9, request(acks, &[(0, batch(1))])));
    let Started::Waiting(late) = started(-1) else { panic!("answered before the replicas have it") };
    let before = tokio::time::Instant::now();
    let ResponseBody::Produce(response) = decoded(late.await, ApiKey::Produce, 9) else { panic!() };
    assert_eq!(before.elapsed().as_millis(), 1000);
    assert_eq!(error(&response.responses[0].partition_responses[0]), ErrorCode::RequestTimedOut);

    assert!(matches!(started(1), Started::Done(_)));

    let Started::Waiting(in_time) = started(-1) else { panic!("answered before the replicas have it") };
    let answer = tokio::spawn(in_time);
    tokio::time::sleep(Duration::from_millis(10)).await;
    set(&Assignment { isr: vec![NODE], ..two });
    let ResponseBody::Produce(response) = decoded(answer.await.unwrap(), ApiKey::Produce, 9) else {
        panic!()
    };
    let partition = &response.responses[0].partition_responses[0];
    assert_eq!((error(partition), partition.base_offset), (ErrorCode::None, 2));
}

#[tokio::test]
async fn flush_comes_before_response() {
    let rig = Rig::new();
    rig.create_topic_with(1, |settings| {
        std::sync::Arc::make_mut(&mut settings.log).flush_messages = 1;
    });
    let response = produce(&rig, 9, request(1, &[(0, batch(2))])).await;
    assert_eq!(error(&response.responses[0].partition_responses[0]), ErrorCode::None);
    assert_eq!(rig.partition(0).with_log(|log| log.recovery_point()), Offset(2));
}

#[tokio::test]
async fn flush_wait_survives_leader_change() {
    let rig = Rig::new();
    rig.create_topic_with(1, |settings| {
        std::sync::Arc::make_mut(&mut settings.log).flush_messages = 1;
    });
    let request = at(9, request(-1, &[(0, batch(2))]));
    let Started::Waiting(answer) = rig.start(ApiKey::Produce, 9, &request) else { panic!("not flushed") };
    let without_leader = Assignment { leader: -1, leader_epoch: LeaderEpoch(1), ..assignment(0) };
    let settings =
        ottla_broker::partitions::TopicSettings::new(&rig.broker.config.topic_defaults, &rig.broker.config);
    rig.partitions().set_topic(&KafkaString::from_static(TOPIC), TOPIC_ID, &settings, &[without_leader]);
    let ResponseBody::Produce(response) = decoded(answer.await, ApiKey::Produce, 9) else { panic!() };
    assert_eq!(error(&response.responses[0].partition_responses[0]), ErrorCode::None);
}

#[tokio::test]
async fn other_broker_names_leader() {
    let rig = Rig::new();
    rig.lead_elsewhere();
    for version in 3..=13 {
        let response = produce(&rig, version, request(1, &[(0, batch(1))])).await;
        let partition = &response.responses[0].partition_responses[0];
        assert_eq!(error(partition), ErrorCode::NotLeaderOrFollower);
        let leader = (partition.current_leader.leader_id, partition.current_leader.leader_epoch);
        let endpoints: Vec<_> = response
            .node_endpoints
            .iter()
            .map(|node| (node.node_id, node.host.as_str(), node.port))
            .collect();
        match version >= 10 {
            true => assert_eq!((leader, endpoints), ((2, 5), vec![(2, "other", 9192)])),
            false => assert_eq!((leader, endpoints), ((-1, -1), vec![])),
        }
    }
}

proptest::proptest! {
    /// Every request gets a response or ends its connection, and leaves the log intact.
    #[test]
    fn damaged_requests_do_no_harm(
        version in 3_i16..=13,
        damage in proptest::collection::vec((proptest::prelude::any::<proptest::sample::Index>(), proptest::prelude::any::<u8>()), 1..4),
        cut in proptest::option::of(proptest::prelude::any::<proptest::sample::Index>()),
    ) {
        let rig = Rig::new();
        rig.create_topic(2);
        let request = at(version, request(1, &[(0, batch(3)), (1, idempotent_batch(2, 0, 0))]));
        let mut body = BytesMut::from(&request.to_bytes(version).unwrap()[..]);
        for (at, byte) in damage {
            let at = at.index(body.len());
            body[at] = byte;
        }
        if let Some(cut) = cut {
            body.truncate(cut.index(body.len()));
        }
        drop(crate::api::start(&rig.broker, rig.context(ApiKey::Produce, version), body));
        for index in 0..2 {
            let partition = rig.partition(index);
            partition.with_log(|log| log.invariants());
            proptest::prop_assert!(partition.directory().is_online());
        }
    }
}

/// Kafka keeps a request's batches in a map: with two batches for a partition it appends the last, and lists each topic
/// once.
#[tokio::test]
async fn last_of_two_batches_for_one_partition_is_appended() {
    let rig = Rig::new();
    rig.create_topic(2);
    for version in [3, 12, 13] {
        let mut twice = request(1, &[(0, batch(5)), (1, batch(1)), (0, batch(2))]);
        twice.topic_data.push(request(1, &[(1, batch(3))]).topic_data.remove(0));
        let before = [0, 1].map(|index| rig.partition(index).high_watermark());
        let response = produce(&rig, version, twice).await;
        let [topic] = &response.responses[..] else { panic!("{response:?}") };
        let results: Vec<_> =
            topic.partition_responses.iter().map(|result| (result.index, result.error_code)).collect();
        assert_eq!(results, [(0, 0), (1, 0)]);
        let after = [0, 1].map(|index| rig.partition(index).high_watermark());
        assert_eq!(after, [before[0] + 2, before[1] + 3]);
    }
}

/// A batch of lz4 whose header and checksum are right, and whose records are not.
fn malformed_lz4() -> Bytes {
    let mut bytes = batch(1).to_vec();
    bytes[22] = Codec::Lz4 as u8;
    let crc = ottla_record::Batch::parse(&bytes).unwrap().computed_crc();
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    bytes.into()
}

#[tokio::test]
async fn trust_checks_a_sample_and_ends_at_a_malformed_batch() {
    let mut builder = ottla_record::BatchBuilder::new(BatchSettings {
        compression: Codec::Lz4.into(),
        ..BatchSettings::default()
    });
    builder.append(&ottla_record::NewRecord { timestamp: NOW, ..Default::default() }).unwrap();
    let good = Bytes::from(builder.build(&mut ottla_record::Compressor::new()).unwrap());
    let stored = |config: &str, first: &Bytes| {
        let rig = Rig::with_config(config);
        rig.create_topic(1);
        let connection = rig.context(ApiKey::Produce, 9).connection;
        for records in std::iter::once(first.clone()).chain(std::iter::repeat_n(malformed_lz4(), 100)) {
            let mut context = rig.context(ApiKey::Produce, 9);
            context.connection = std::sync::Arc::clone(&connection);
            let body = at(9, request(1, &[(0, records)])).to_bytes(9).unwrap();
            assert!(matches!(crate::api::start(&rig.broker, context, body[..].into()), Ok(Started::Done(_))));
        }
        rig.partition(0).high_watermark().0
    };
    let trusting = "ottla.trust.compressed.enable=true\n";
    assert_eq!([stored("", &good), stored(trusting, &good), stored(trusting, &malformed_lz4())], [1, 61, 0]);
}
