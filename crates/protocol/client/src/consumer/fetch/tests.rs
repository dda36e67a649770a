use bytes::Bytes;
use ottla_record::{
    BatchBuilder, BatchSettings, Codec, Compression, Compressor, Decompressor, EndTxnMarker, Header,
    LeaderEpoch, MarkerSettings, NewRecord, Offset, ProducerId, Timestamp, TransactionResult, crc32,
};
use ottla_wire::api::fetch::{
    AbortedTransaction, FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData,
};
use ottla_wire::api::metadata::{MetadataResponse, MetadataResponseTopic};
use ottla_wire::{ErrorCode, Uuid};
use tokio::time::{Duration, Instant};

use super::fetched::{Fetched, Reading};
use super::fetcher::{ClusterNews, FetchAnswer, Fetcher};
use super::session::{Session, Wanted, WantedPartitions};
use crate::config::Address;
use crate::consumer::ConsumerConfig;
use crate::consumer::error::ConsumerError;
use crate::consumer::offset_reset::OffsetReset;
use crate::consumer::position::{Leader, Position};
use crate::consumer::records::PartitionRecords;
use crate::consumer::subscription::SubscriptionState;
use crate::consumer::testing::batch;
use crate::metadata::{Broker, Cluster};
use crate::topic_partition::TopicPartition;

fn partition(number: i32) -> TopicPartition {
    TopicPartition::new("t", number)
}

/// Takes up to `max` records at a time until there are none left. Returns offsets with values, and the next offset.
fn read(mut fetched: Fetched, read_committed: bool, max: usize) -> Result<(String, Offset), ConsumerError> {
    let mut decompressor = Decompressor::with_limit(1 << 20);
    let mut text = String::new();
    loop {
        let mut records = PartitionRecords::new(partition(0));
        let mut reading = Reading { read_committed, check_crcs: true, decompressor: &mut decompressor };
        let more = fetched.take(max, &mut reading, &mut records)?;
        assert!(records.len() <= max);
        for record in records.iter() {
            let value = record.value().map_or_else(|| "null".into(), String::from_utf8_lossy);
            text += &format!("{}={value} ", record.offset());
        }
        if !more {
            return Ok((text.trim_end().to_owned(), fetched.next_offset()));
        }
    }
}

fn fetched(offset: i64, bytes: impl Into<Bytes>) -> Fetched {
    Fetched::new(partition(0), 1, Offset(offset), bytes.into(), None)
}

/// A message of magic 0: no attributes, no key.
fn oldest_message(value: &[u8]) -> Vec<u8> {
    let length = (value.len() as i32).to_be_bytes();
    let body = [&[0, 0][..], &(-1i32).to_be_bytes(), &length, value].concat();
    let size = (body.len() as i32 + 4).to_be_bytes();
    [&[0; 8][..], &size, &crc32(&body).to_be_bytes(), &body].concat()
}

#[test]
fn magic_0_records_have_no_timestamp() {
    let mut decompressor = Decompressor::with_limit(1 << 20);
    for (bytes, has_timestamp) in
        [(oldest_message(b"hello"), false), (batch(BatchSettings::default(), &["hello"]), true)]
    {
        let mut records = PartitionRecords::new(partition(0));
        let mut reading =
            Reading { read_committed: false, check_crcs: true, decompressor: &mut decompressor };
        fetched(0, bytes).take(1, &mut reading, &mut records).unwrap();
        let record = records.iter().next().unwrap();
        assert_eq!((record.value(), record.has_timestamp()), (Some(&b"hello"[..]), has_timestamp));
    }
}

#[test]
fn records_of_all_codecs_are_returned_in_parts() {
    for codec in Codec::ALL {
        let compression = Compression::of(codec);
        let settings =
            |offset| BatchSettings { base_offset: Offset(offset), compression, ..Default::default() };
        let mut bytes = batch(settings(5), &["a", "b", "c"]);
        bytes.extend(batch(settings(8), &["d"]));
        let bytes = Bytes::from(bytes);
        for max in 1..6 {
            let expected = ("5=a 6=b 7=c 8=d".to_owned(), Offset(9));
            assert_eq!(read(fetched(5, bytes.clone()), false, max).unwrap(), expected, "{codec:?} {max}");
        }
        // A fetch may start within a batch.
        assert_eq!(read(fetched(7, bytes), false, 9).unwrap().0, "7=c 8=d");
    }
}

#[test]
fn keys_and_headers_are_returned() {
    let headers = [Header { key: b"h", value: Some(b"1") }, Header { key: b"h", value: None }];
    let record = |key, headers| NewRecord { timestamp: Timestamp(9), key, value: None, headers };
    let settings = BatchSettings { partition_leader_epoch: LeaderEpoch(4), ..Default::default() };
    let mut builder = BatchBuilder::new(settings);
    builder.append(&record(Some(b"k"), &headers)).unwrap();
    builder.append(&record(None, &[])).unwrap();
    let bytes = Bytes::from(builder.build(&mut Compressor::new()).unwrap());
    let mut decompressor = Decompressor::with_limit(0);
    let mut reading = Reading { read_committed: false, check_crcs: true, decompressor: &mut decompressor };
    let mut records = PartitionRecords::new(partition(0));
    assert!(!fetched(0, bytes.clone()).take(9, &mut reading, &mut records).unwrap());
    let all: Vec<_> = records.iter().collect();
    assert_eq!((all[0].key(), all[0].value(), all[0].timestamp()), (Some(&b"k"[..]), None, Timestamp(9)));
    assert_eq!(all[0].headers().collect::<Vec<_>>(), [(&b"h"[..], Some(&b"1"[..])), (&b"h"[..], None)]);
    assert_eq!((all[1].headers_len(), all[1].leader_epoch()), (0, Some(LeaderEpoch(4))));
    // The bytes are not copied.
    let key = all[0].key_bytes().unwrap();
    assert!(bytes.as_ptr_range().contains(&key.as_ptr()));
}

#[test]
fn incomplete_last_batch_is_ignored() {
    let mut bytes = batch(BatchSettings::default(), &["a"]);
    let second = batch(BatchSettings { base_offset: Offset(1), ..Default::default() }, &["b"]);
    bytes.extend(&second[..second.len() - 1]);
    let fetched = fetched(0, bytes);
    assert_eq!(fetched.end(), Some(Offset(1)));
    assert_eq!(read(fetched, false, 9).unwrap(), ("0=a".to_owned(), Offset(1)));
}

#[test]
fn corrupt_batch_error_names_the_offset() {
    let good = batch(BatchSettings::default(), &["a"]);
    let mut flipped = batch(BatchSettings { base_offset: Offset(1), ..Default::default() }, &["b"]);
    *flipped.last_mut().unwrap() ^= 1;
    let bytes = [good.clone(), flipped].concat();
    let place = |result: Result<(String, Offset), ConsumerError>| match result {
        Err(ConsumerError::Corrupt { offset, .. }) => offset.0,
        other => panic!("{other:?}"),
    };
    assert_eq!(place(read(fetched(0, bytes), false, 1)), 1);
    // There is no complete batch.
    assert_eq!(place(read(fetched(7, good[..20].to_vec()), false, 1)), 7);
    assert_eq!(place(read(fetched(7, vec![0xff; 100]), false, 1)), 7);
}

fn transactional(offset: i64, producer: i64, values: &[&str]) -> Vec<u8> {
    let settings = BatchSettings {
        base_offset: Offset(offset),
        producer_id: ProducerId(producer),
        producer_epoch: 0,
        base_sequence: 0,
        is_transactional: true,
        ..Default::default()
    };
    batch(settings, values)
}

fn marker(offset: i64, producer: i64, result: TransactionResult) -> Vec<u8> {
    EndTxnMarker { result, coordinator_epoch: 0 }.to_batch(&MarkerSettings {
        offset: Offset(offset),
        timestamp: Timestamp(0),
        partition_leader_epoch: LeaderEpoch(0),
        producer_id: ProducerId(producer),
        producer_epoch: 0,
    })
}

#[test]
fn read_committed_hides_aborted_records() {
    let bytes: Bytes = [
        transactional(0, 1, &["aborted"]),
        transactional(1, 2, &["kept"]),
        marker(2, 1, TransactionResult::Abort),
        transactional(3, 1, &["kept too"]),
        marker(4, 2, TransactionResult::Commit),
        marker(5, 1, TransactionResult::Commit),
    ]
    .concat()
    .into();
    let aborted = AbortedTransaction { producer_id: 1, first_offset: 0, ..Default::default() };
    let with_aborted =
        || Fetched::new(partition(0), 1, Offset(0), bytes.clone(), Some(vec![aborted.clone()]));
    assert_eq!(read(with_aborted(), true, 1).unwrap(), ("1=kept 3=kept too".to_owned(), Offset(6)));
    assert_eq!(read(fetched(0, bytes.clone()), false, 9).unwrap().0, "0=aborted 1=kept 3=kept too");
}

fn wanted(offsets: &[(i32, i64)]) -> WantedPartitions {
    let wanted =
        |offset| Wanted { topic_id: Uuid::from_halves(0, 7), offset, leader_epoch: 0, max_bytes: 100 };
    offsets.iter().map(|(number, offset)| (partition(*number), wanted(*offset))).collect()
}

fn answer(session_id: i32, numbers: &[i32]) -> FetchResponse {
    let data = |number: &i32| PartitionData { partition_index: *number, ..Default::default() };
    FetchResponse {
        session_id,
        responses: vec![FetchableTopicResponse {
            topic_id: Uuid::from_halves(0, 7),
            partitions: numbers.iter().map(data).collect(),
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// Session id, epoch, requested partitions and removed partitions.
fn filled(session: &mut Session, offsets: &[(i32, i64)]) -> (i32, i32, Vec<i32>, Vec<i32>) {
    let mut request = FetchRequest::default();
    assert!(session.fill(&mut request, wanted(offsets)));
    let asked = request.topics.iter().flat_map(|topic| &topic.partitions).map(|p| p.partition).collect();
    let forgotten =
        request.forgotten_topics_data.iter().flat_map(|topic| &topic.partitions).copied().collect();
    (request.session_id, request.session_epoch, asked, forgotten)
}

#[test]
fn session_requests_contain_only_changes() {
    let mut session = Session::default();
    assert_eq!(filled(&mut session, &[(0, 1), (1, 1)]), (0, 0, vec![0, 1], vec![]));
    session.handle(&answer(9, &[0, 1]), 13).unwrap();
    assert_eq!(filled(&mut session, &[(0, 1), (1, 2)]), (9, 1, vec![1], vec![]));
    session.handle(&answer(9, &[]), 13).unwrap();
    assert_eq!(filled(&mut session, &[(1, 2), (2, 0)]), (9, 2, vec![2], vec![0]));
    session.handle(&answer(9, &[2]), 13).unwrap();
    let close = session.close().unwrap();
    assert_eq!((close.session_id, close.session_epoch), (9, -1));
    assert!(session.close().is_none());
}

#[test]
fn lost_session_is_reopened() {
    let error = |code: ErrorCode| FetchResponse { error_code: code.number(), ..Default::default() };
    let lost = |response: &FetchResponse| {
        let mut session = Session::default();
        filled(&mut session, &[(0, 1)]);
        session.handle(&answer(9, &[0]), 13).unwrap();
        filled(&mut session, &[(0, 1)]);
        assert!(session.handle(response, 13).is_err());
        filled(&mut session, &[(0, 1)])
    };
    assert_eq!(lost(&error(ErrorCode::FetchSessionIdNotFound)), (0, 0, vec![0], vec![]));
    // The broker has to close its session.
    assert_eq!(lost(&error(ErrorCode::InvalidFetchSessionEpoch)), (9, 0, vec![0], vec![]));
    // A response with a partition that was not requested.
    assert_eq!(lost(&answer(9, &[5])), (9, 0, vec![0], vec![]));
}

#[test]
fn full_response_must_have_all_partitions() {
    let mut session = Session::default();
    filled(&mut session, &[(0, 1), (1, 1)]);
    assert!(session.handle(&answer(9, &[0]), 13).is_err());
    assert_eq!(filled(&mut session, &[(0, 1)]), (0, 0, vec![0], vec![]));
    // A broker without sessions.
    session.handle(&answer(0, &[0]), 13).unwrap();
    assert_eq!(filled(&mut session, &[(0, 1)]), (0, 0, vec![0], vec![]));
}

/// A consumer with one partition, whose leader is node 1.
struct Reader {
    fetcher: Fetcher,
    subscription: SubscriptionState,
    cluster: Cluster,
    now: Instant,
}

impl Reader {
    fn new() -> Self {
        let config = ConsumerConfig::new([("bootstrap.servers", "memory:9001")]).unwrap();
        let mut subscription = SubscriptionState::new(OffsetReset::None);
        subscription.assign_manually([partition(0)]).unwrap();
        let leader = Leader { id: Some(1), epoch: None };
        let position = Position { leader, ..Position::at(Offset(0)) };
        subscription.assigned_mut(&partition(0)).unwrap().seek_validated(position);
        let mut cluster = Cluster::default();
        for id in 1..=2 {
            cluster.brokers.insert(id, Broker { id, address: Address::new("memory", 9000), rack: None });
        }
        let fetcher = Fetcher::new(config.fetch, &config.client);
        Self { fetcher, subscription, cluster, now: Instant::now() }
    }

    /// Sends a fetch after a second; returns the node.
    fn fetch(&mut self) -> i32 {
        self.now += Duration::from_secs(1);
        let mut news = ClusterNews::default();
        let calls = self.fetcher.calls(self.now, &self.subscription, &self.cluster, &mut news);
        assert_eq!(calls.len(), 1);
        calls[0].node
    }

    fn answered(&mut self, node: i32, data: Option<PartitionData>) {
        let response = |data| {
            let topic =
                FetchableTopicResponse { topic: "t".into(), partitions: vec![data], ..Default::default() };
            (FetchResponse { responses: vec![topic], ..Default::default() }, 12)
        };
        let answer = FetchAnswer { node, response: data.map(response) };
        let (_, result) = self.fetcher.handle(self.now, self.now, answer, &mut self.subscription);
        result.unwrap();
    }
}

#[test]
fn failed_preferred_replica_is_replaced_by_leader() {
    let failed = PartitionData { error_code: ErrorCode::KafkaStorageError.number(), ..Default::default() };
    for failure in [Some(failed), None] {
        let mut reader = Reader::new();
        assert_eq!(reader.fetch(), 1);
        reader.answered(1, Some(PartitionData { preferred_read_replica: 2, ..Default::default() }));
        assert_eq!(reader.fetch(), 2);
        reader.answered(2, failure);
        assert_eq!(reader.fetch(), 1);
    }
}

#[test]
fn deleted_topic_is_not_fetched_by_its_name() {
    let Reader { mut fetcher, subscription, cluster, now } = Reader::new();
    let error_code = ErrorCode::UnknownTopicOrPartition.number();
    let topics = vec![MetadataResponseTopic { name: Some("t".into()), error_code, ..Default::default() }];
    let mut deleted = cluster.merged(&MetadataResponse { topics, ..Default::default() }, 12);
    deleted.brokers = cluster.brokers;

    let mut news = ClusterNews::default();
    assert!(fetcher.calls(now, &subscription, &deleted, &mut news).is_empty());
    assert!(news.is_stale);
}

#[test]
fn partition_that_is_assigned_again_gets_a_full_fetch() {
    let Reader { mut fetcher, mut subscription, cluster, now } = Reader::new();
    let mut epoch_of_fetch = |subscription: &mut SubscriptionState| {
        let calls = fetcher.calls(now, subscription, &cluster, &mut ClusterNews::default());
        let mut response = answer(9, &[0]);
        response.responses[0].topic = "t".into();
        let answer = FetchAnswer { node: 1, response: Some((response, 12)) };
        fetcher.handle(now, now, answer, subscription).1.unwrap();
        calls[0].request.session_epoch
    };
    assert_eq!([epoch_of_fetch(&mut subscription), epoch_of_fetch(&mut subscription)], [0, 1]);
    let position = subscription.state(&partition(0)).unwrap().position().unwrap();
    subscription.assign_manually([partition(1)]).unwrap();
    subscription.assign_manually([partition(0)]).unwrap();
    subscription.assigned_mut(&partition(0)).unwrap().seek_validated(position);
    assert_eq!([epoch_of_fetch(&mut subscription), epoch_of_fetch(&mut subscription)], [0, 1]);
}

/// The first value that a poll returns, after one partition has got batches of these sizes, and another a small one.
fn first_after_backlog(sizes: &[usize]) -> Vec<u8> {
    let mut reader = Reader::new();
    let config =
        ConsumerConfig::new([("bootstrap.servers", "memory:9001"), ("fetch.max.bytes", "140000")]).unwrap();
    reader.fetcher = Fetcher::new(config.fetch, &config.client);
    let position = reader.subscription.state(&partition(0)).unwrap().position().unwrap();
    reader.subscription.assign_manually([partition(0), partition(1)]).unwrap();
    (0..2).for_each(|index| {
        reader.subscription.assigned_mut(&partition(index)).unwrap().seek_validated(position)
    });
    let data = |partition_index, offset, value: &str| {
        let settings = BatchSettings { base_offset: Offset(offset), ..Default::default() };
        let records = (!value.is_empty()).then(|| batch(settings, &[value]).into());
        PartitionData { partition_index, records, ..Default::default() }
    };
    for (offset, size) in (0..).zip(sizes) {
        let partitions = vec![data(0, offset, &"x".repeat(*size)), data(1, 0, "")];
        let responses = vec![FetchableTopicResponse { topic: "t".into(), partitions, ..Default::default() }];
        let answer = FetchAnswer {
            node: reader.fetch(),
            response: Some((FetchResponse { responses, ..Default::default() }, 12)),
        };
        reader.fetcher.handle(reader.now, reader.now, answer, &mut reader.subscription).1.unwrap();
    }
    reader.fetch();
    reader.answered(1, Some(data(1, 0, "y")));
    let records = reader.fetcher.collect(1, &mut reader.subscription).unwrap();
    records.iter().next().unwrap().value().unwrap().to_vec()
}

#[test]
fn quiet_partition_passes_a_backlog() {
    assert_eq!(first_after_backlog(&[70_000]), b"y");
}

#[test]
fn quiet_partition_passes_a_backlog_of_small_fetches() {
    assert_eq!(first_after_backlog(&[10_000; 7]), b"y");
}
