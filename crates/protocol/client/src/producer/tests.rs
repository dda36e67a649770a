//! Tests of the producer with brokers in memory that check sequence numbers.

mod broker_trouble;
mod brokers;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use ottla_record::Offset;
use ottla_wire::ErrorCode;
use ottla_wire::api::init_producer_id::InitProducerIdResponse;
use ottla_wire::api::produce::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, PartitionProduceResponse, ProduceResponse,
    TopicProduceResponse,
};
use ottla_wire::api::{ApiKey, RequestBody, ResponseBody};
use parking_lot::Mutex;
use tokio::time::Instant;

use self::brokers::{Brokers, Fault, nodes};
use super::*;
use crate::testing::{Answer, Nodes};

fn producer(nodes: &Nodes, entries: &[(&str, &str)]) -> Producer {
    let common = [("bootstrap.servers", "memory:9001"), ("client.id", "test")];
    let config = ProducerConfig::from_properties(common.iter().chain(entries).copied()).unwrap();
    Producer::with_connector(config, ProducerOptions::default(), Box::new(nodes.clone()))
}

fn to(partition: i32, value: &str) -> ProducerRecord<'_> {
    ProducerRecord { partition: Some(partition), ..ProducerRecord::value("t", value.as_bytes()) }
}

fn counted(count: usize) -> Vec<String> {
    (0..count).map(|n| format!("record {n}")).collect()
}

/// Sends this many records to a partition, with occasional pauses, and returns their results.
async fn send_all(producer: &Producer, partition: i32, count: usize) -> Vec<Result<i64, ErrorCode>> {
    let mut deliveries = Vec::new();
    for (n, value) in counted(count).iter().enumerate() {
        deliveries.push(producer.send(&to(partition, value)).await.unwrap());
        if n % 7 == 6 {
            tokio::time::sleep(Duration::from_millis(6)).await;
        }
    }
    producer.flush().await;
    let result = |delivery: &Delivery| delivery.try_done().unwrap().0;
    deliveries.iter().map(|d| result(d).map(|m| m.offset.0).map_err(|error| error.code())).collect()
}

fn offsets(count: usize) -> Vec<Result<i64, ErrorCode>> {
    (0..count as i64).map(Ok).collect()
}

#[tokio::test(start_paused = true)]
async fn records_are_batched_in_order() {
    for compression in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let brokers = Brokers::new(&[1]);
        let producer = producer(&nodes(&brokers), &[("compression.type", compression)]);
        assert_eq!(send_all(&producer, 0, 100).await, offsets(100));
        let brokers = brokers.lock();
        assert_eq!(brokers.logs[&0], counted(100));
        assert_eq!(brokers.batches, 15);
        assert_eq!(producer.buffer_available(), 32 << 20);
        assert_eq!(producer.metrics().records_sent.value(), 100);
    }
}

#[tokio::test(start_paused = true)]
async fn batch_is_sent_when_full_or_due() {
    let brokers = Brokers::new(&[1]);
    let producer = producer(&nodes(&brokers), &[("linger.ms", "100"), ("batch.size", "200")]);
    producer.topic("t").await.unwrap();
    let started = Instant::now();
    let lonely = producer.send(&to(0, "x")).await.unwrap();
    assert!(lonely.try_done().is_none());
    lonely.done().await.unwrap();
    assert_eq!(started.elapsed().as_millis(), 100);
    let value = "v".repeat(100);
    let first = producer.send(&to(0, &value)).await.unwrap();
    // The sender sleeps until the batch is due.
    tokio::time::sleep(Duration::from_millis(10)).await;
    let second = producer.send(&to(0, &value)).await.unwrap();
    let metadata = first.done().await.unwrap();
    assert_eq!((metadata.offset, &*metadata.topic), (Offset(1), "t"));
    assert!(started.elapsed().as_millis() < 150 && second.try_done().is_none());
}

/// Brokers for partitions 0 and 1 that fail many of the first requests.
fn unreliable(seed: u64, requests: usize) -> Arc<Mutex<Brokers>> {
    use Fault::{Lost, LostAnswer, Nothing, Refused, Silence};
    let all = [
        Nothing,
        Lost,
        LostAnswer,
        Refused(ErrorCode::NotEnoughReplicas),
        Refused(ErrorCode::NotLeaderOrFollower),
        Refused(ErrorCode::CorruptMessage),
        Silence,
        Nothing,
    ];
    let brokers = Brokers::new(&[1, 2]);
    let mut random = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    for _ in 0..requests {
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        brokers.lock().faults.push_back(all[(random % all.len() as u64) as usize]);
    }
    brokers
}

#[tokio::test(start_paused = true)]
async fn idempotence_survives_all_faults() {
    for seed in 0..200_u64 {
        let brokers = unreliable(seed, 20);
        let producer = producer(&nodes(&brokers), &[("request.timeout.ms", "2000"), ("batch.size", "100")]);
        let (first, second) = tokio::join!(send_all(&producer, 0, 50), send_all(&producer, 1, 50));
        assert_eq!((first, second), (offsets(50), offsets(50)), "seed {seed}");
        assert_eq!(brokers.lock().logs[&0], counted(50), "seed {seed}");
        assert_eq!(brokers.lock().logs[&1], counted(50), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn expired_batches_do_not_affect_others() {
    let options = [("request.timeout.ms", "500"), ("delivery.timeout.ms", "600"), ("batch.size", "100")];
    let mut expired = 0;
    for seed in 0..150_u64 {
        let brokers = unreliable(seed, 40);
        let producer = producer(&nodes(&brokers), &options);
        let results = tokio::join!(send_all(&producer, 0, 50), send_all(&producer, 1, 50));
        let brokers = brokers.lock();
        for (partition, results) in [(0, results.0), (1, results.1)] {
            // Expired records may have been written, but none twice or out of order.
            let log = brokers.logs.get(&partition).cloned().unwrap_or_default();
            let place = |value: &String| counted(50).iter().position(|sent| sent == value);
            assert!(log.iter().map(place).is_sorted_by(|a, b| a < b), "seed {seed}: {log:?}");
            for (value, result) in counted(50).iter().zip(results) {
                match result {
                    Ok(offset) => assert_eq!(log.get(offset as usize), Some(value), "seed {seed}"),
                    Err(_) => expired += 1,
                }
            }
        }
    }
    assert!(expired > 500, "{expired}");
}

#[tokio::test(start_paused = true)]
async fn order_holds_without_idempotence_with_one_request_in_flight() {
    let brokers = Brokers::new(&[1]);
    let faults = [Fault::Lost, Fault::Nothing, Fault::Refused(ErrorCode::NotEnoughReplicas), Fault::Lost];
    brokers.lock().faults.extend(faults);
    let options = [
        ("enable.idempotence", "false"),
        ("max.in.flight.requests.per.connection", "1"),
        ("batch.size", "100"),
    ];
    let nodes = nodes(&brokers);
    let producer = producer(&nodes, &options);
    assert_eq!(send_all(&producer, 0, 50).await, offsets(50));
    assert_eq!(brokers.lock().logs[&0], counted(50));
    assert!(!nodes.keys().contains(&ApiKey::InitProducerId));
}

#[tokio::test(start_paused = true)]
async fn oversized_batch_is_split() {
    let brokers = Brokers::new(&[1]);
    brokers.lock().batch_bytes_max = 150;
    let producer = producer(&nodes(&brokers), &[("linger.ms", "50")]);
    assert_eq!(send_all(&producer, 0, 40).await, offsets(40));
    let delivered = producer.send(&to(0, &"v".repeat(200))).await.unwrap().done().await;
    assert_eq!(delivered.unwrap_err().code(), ErrorCode::MessageTooLarge);
    // The failed batch leaves a gap in the sequence, so the next epoch begins.
    producer.send(&to(0, "after")).await.unwrap().done().await.unwrap();
    let brokers = brokers.lock();
    assert_eq!(brokers.logs[&0][..40], counted(40));
    assert_eq!((brokers.epochs.first(), brokers.epochs.last()), (Some(&0), Some(&1)));
    assert!(producer.metrics().batches_split.value() > 0);
    assert_eq!(producer.buffer_available(), 32 << 20);
}

#[tokio::test(start_paused = true)]
async fn producer_follows_a_new_leader() {
    let brokers = Brokers::new(&[1]);
    let nodes = nodes(&brokers);
    let producer = producer(&nodes, &[]);
    producer.send(&to(0, "record 0")).await.unwrap().done().await.unwrap();
    brokers.lock().leaders = vec![2];
    let started = Instant::now();
    let second = producer.send(&to(0, "record 1")).await.unwrap();
    assert_eq!(second.done().await.unwrap().offset, Offset(1));
    assert!(started.elapsed() < Duration::from_secs(1));
    assert_eq!(nodes.log().last().unwrap().port, 9002);
    brokers.lock().leaders = vec![-1];
    let third = producer.send(&to(0, "record 2")).await.unwrap();
    tokio::time::sleep(Duration::from_secs(10)).await;
    brokers.lock().leaders = vec![1];
    assert_eq!(third.done().await.unwrap().offset, Offset(2));
    assert_eq!(brokers.lock().logs[&0], counted(3));
}

#[tokio::test(start_paused = true)]
async fn silent_former_leader_delays_nothing() {
    let brokers = Brokers::new(&[2, 2, 1]);
    let nodes = nodes(&brokers);
    nodes.silence(9002);
    // An idempotent producer may request its id from any broker, including the silent one.
    let idempotence = ("enable.idempotence", "false");
    let options = [idempotence, ("delivery.timeout.ms", "4000"), ("request.timeout.ms", "1000")];
    let producer = producer(&nodes, &options);
    producer.send(&to(2, "w")).await.unwrap().done().await.unwrap();
    let started = Instant::now();
    let moves = producer.send(&to(0, "x")).await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    let stays = producer.send(&to(1, "y")).await.unwrap();
    brokers.lock().leaders[0] = 1;
    producer.client().metadata().request_update();
    moves.done().await.unwrap();
    assert!(started.elapsed() < Duration::from_secs(2), "{:?}", started.elapsed());
    assert!(matches!(stays.done().await, Err(ProduceError::Expired { .. })));
    assert_eq!(started.elapsed().as_secs(), 5);
}

#[tokio::test(start_paused = true)]
async fn topic_with_waiting_batches_stays_in_metadata() {
    let brokers = Brokers::new(&[-1]);
    let options = [("metadata.max.idle.ms", "5000"), ("delivery.timeout.ms", "600000")];
    let producer = producer(&nodes(&brokers), &options);
    let delivery = producer.send(&to(0, "x")).await.unwrap();
    tokio::time::sleep(Duration::from_secs(60)).await;
    brokers.lock().leaders = vec![2];
    let started = Instant::now();
    delivery.done().await.unwrap();
    assert!(started.elapsed() < Duration::from_secs(5), "{:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn leader_hint_is_used_at_once() {
    let brokers = Brokers::new(&[1]);
    let moved = Arc::clone(&brokers);
    let nodes = Nodes::new(move |asked| match (&asked.body, asked.port) {
        (RequestBody::Produce(_), 9001) => {
            moved.lock().leaders = vec![2];
            let partition = PartitionProduceResponse {
                error_code: ErrorCode::NotLeaderOrFollower.number(),
                current_leader: LeaderIdAndEpoch {
                    leader_id: 2,
                    leader_epoch: 1,
                    ..LeaderIdAndEpoch::default()
                },
                ..PartitionProduceResponse::default()
            };
            let topic = TopicProduceResponse {
                name: "t".into(),
                partition_responses: vec![partition],
                ..TopicProduceResponse::default()
            };
            ProduceResponse { responses: vec![topic], ..ProduceResponse::default() }.into()
        }
        _ => moved.lock().answer(asked),
    });
    let producer = producer(&nodes, &[("linger.ms", "0")]);
    producer.topic("t").await.unwrap();
    producer.client().metadata().known(Instant::now() + Duration::from_secs(9)).await.unwrap();
    let started = Instant::now();
    producer.send(&to(0, "x")).await.unwrap().done().await.unwrap();
    assert!(started.elapsed() < Duration::from_millis(50), "{:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn unacknowledged_records_expire() {
    let brokers = Brokers::new(&[1]);
    brokers.lock().faults.extend([Fault::Silence; 9]);
    let options = [("request.timeout.ms", "1000"), ("delivery.timeout.ms", "2500")];
    let producer = producer(&nodes(&brokers), &options);
    let started = Instant::now();
    let error = producer.send(&to(0, "x")).await.unwrap().done().await.unwrap_err();
    assert_eq!(error.to_string(), "1 record(s) for t-0 were not acknowledged within 2500 ms");
    assert_eq!(started.elapsed().as_millis(), 2500);
    brokers.lock().faults.clear();
    producer.send(&to(0, "y")).await.unwrap().done().await.unwrap();
    // The failed records were written nevertheless, which the producer cannot know.
    assert_eq!(brokers.lock().logs[&0], ["x", "y"]);
}

#[tokio::test(start_paused = true)]
async fn batch_after_expired_one_is_written_once() {
    let brokers = Brokers::new(&[1]);
    // Both are written, but there is no response: the connection closes with the second one.
    brokers.lock().faults.extend([Fault::Silence, Fault::LostAnswer]);
    brokers.lock().faults.extend([Fault::Lost; 99]);
    let options = [("request.timeout.ms", "5000"), ("delivery.timeout.ms", "10000")];
    let producer = producer(&nodes(&brokers), &options);
    let first = producer.send(&to(0, "first")).await.unwrap();
    tokio::time::sleep(Duration::from_secs(3)).await;
    let second = producer.send(&to(0, "second")).await.unwrap();
    assert!(matches!(first.done().await, Err(ProduceError::Expired { .. })));
    brokers.lock().faults.clear();
    let third = producer.send(&to(0, "third")).await.unwrap();
    assert_eq!(second.done().await.unwrap().offset, Offset(1));
    assert_eq!(third.done().await.unwrap().offset, Offset(2));
    assert_eq!(brokers.lock().logs[&0], ["first", "second", "third"]);
}

#[tokio::test(start_paused = true)]
async fn batch_forgotten_by_new_leader_is_written_once() {
    let brokers = Brokers::new(&[1, 2]);
    let options = [("request.timeout.ms", "1000"), ("delivery.timeout.ms", "5000"), ("linger.ms", "0")];
    let producer = producer(&nodes(&brokers), &options);
    // Broker 2 has to return the new leader.
    producer.send(&to(1, "other")).await.unwrap().done().await.unwrap();
    // No batch follows the very first one before that is acknowledged.
    producer.send(&to(0, "record 0")).await.unwrap().done().await.unwrap();
    brokers.lock().faults.push_back(Fault::Silence);
    let first = producer.send(&to(0, "record 1")).await.unwrap();
    tokio::time::sleep(Duration::from_millis(100)).await;
    brokers.lock().leaders = vec![2, 2];
    producer.client().metadata().request_update();
    tokio::time::sleep(Duration::from_millis(200)).await;
    for value in &counted(9)[2..] {
        producer.send(&to(0, value)).await.unwrap().done().await.unwrap();
    }
    assert!(matches!(first.done().await, Err(ProduceError::Expired { .. })));
    producer.send(&to(0, "record 9")).await.unwrap().done().await.unwrap();
    assert_eq!(brokers.lock().logs[&0], counted(10));
}

#[tokio::test(start_paused = true)]
async fn idle_topic_continues_its_sequence() {
    for idempotence in ["true", "false"] {
        let brokers = Brokers::new(&[1]);
        let producer = producer(&nodes(&brokers), &[("enable.idempotence", idempotence)]);
        for value in ["before", "after"] {
            producer.send(&to(0, value)).await.unwrap().done().await.unwrap();
            tokio::time::sleep(Duration::from_secs(660)).await;
        }
        assert_eq!(brokers.lock().logs[&0], ["before", "after"]);
        // The topic is only kept if its sequence numbers are needed.
        assert_eq!(producer.shared().topics.read().is_empty(), idempotence == "false");
    }
}

#[tokio::test(start_paused = true)]
async fn dropped_producer_fails_pending_records() {
    let producer = producer(&nodes(&Brokers::new(&[1])), &[]);
    let delivery = producer.send(&to(0, "x")).await.unwrap();
    drop(producer);
    assert!(matches!(delivery.try_done(), Some((Err(ProduceError::Closed), _))));
}

#[tokio::test(start_paused = true)]
async fn tasks_end_with_the_producer() {
    let producer = producer(&nodes(&Brokers::new(&[1])), &[]);
    producer.send(&to(0, "x")).await.unwrap();
    let shared = Arc::clone(producer.shared());
    drop(producer);
    // Like a sender that hands over a partition at this moment.
    shared.broker_queue(2);
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(Arc::strong_count(&shared), 1);
}

#[tokio::test(start_paused = true)]
async fn sends_wait_up_to_max_block() {
    let brokers = Brokers::new(&[1]);
    brokers.lock().faults.extend([Fault::Silence; 9]);
    let options = [("buffer.memory", "300"), ("batch.size", "200"), ("max.block.ms", "1000")];
    let producer = producer(&nodes(&brokers), &options);
    let value = "v".repeat(150);
    let first = producer.send(&to(0, &value)).await.unwrap();
    assert!(producer.try_send(&to(0, &value)).unwrap().is_none());
    let started = Instant::now();
    let error = producer.send(&to(0, &value)).await.unwrap_err();
    assert!(matches!(error, ProduceError::BufferFull { .. }), "{error}");
    assert_eq!(started.elapsed().as_millis(), 1000);
    let error = producer.send(&to(0, &"v".repeat(300))).await.unwrap_err();
    assert_eq!(error.to_string(), "the record is 386 bytes, which exceeds buffer.memory (300)");
    let error = producer.send(&to(3, "x")).await.unwrap_err();
    assert_eq!(error.to_string(), "topic t has 1 partitions, and no partition 3");
    producer.close(Duration::from_secs(1)).await;
    assert!(matches!(first.done().await, Err(ProduceError::Closed)));
    assert!(matches!(producer.send(&to(0, "x")).await, Err(ProduceError::Closed)));
}

#[tokio::test(start_paused = true)]
async fn cancelled_wait_for_memory_blocks_no_other_send() {
    let options = [("buffer.memory", "300"), ("batch.size", "200"), ("linger.ms", "100")];
    let producer = producer(&nodes(&Brokers::new(&[1])), &options);
    let value = "v".repeat(150);
    let first = producer.send(&to(0, &value)).await.unwrap();
    let given_up = futures_util::FutureExt::now_or_never(producer.send(&to(0, &value)));
    assert!(given_up.is_none());
    first.done().await.unwrap();
    assert!(producer.try_send(&to(0, &value)).unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn offset_is_unknown_without_acknowledgements() {
    let brokers = Brokers::new(&[1]);
    let producer = producer(&nodes(&brokers), &[("acks", "0")]);
    let delivered = producer.send(&to(0, "x")).await.unwrap().done().await.unwrap();
    assert_eq!(delivered.offset, Offset::NONE);
    tokio::time::sleep(Duration::from_millis(1)).await;
    assert_eq!(brokers.lock().logs[&0], ["x"]);
}

#[tokio::test(start_paused = true)]
async fn partitions_follow_keys_or_stick() {
    let brokers = Brokers::new(&[1, 2, 1, 2, 1]);
    let producer = producer(&nodes(&brokers), &[]);
    let keyed = producer.send(&ProducerRecord::keyed("t", b"foobar", b"v")).await.unwrap();
    let expected = (-790_332_482_i64 & 0x7fff_ffff) % 5;
    assert_eq!(i64::from(keyed.done().await.unwrap().partition), expected);
    let mut partitions = Vec::new();
    for _ in 0..5 {
        let delivery = producer.send(&ProducerRecord::value("t", b"v")).await.unwrap();
        partitions.push(delivery.done().await.unwrap().partition);
    }
    assert!(partitions.iter().all(|partition| *partition == partitions[0]));
}

/// A partitioner that chooses a partition which no topic has.
#[derive(Debug)]
struct Beyond;

impl crate::partitioner::Partitioner for Beyond {
    fn partition(&self, topic: &TopicMetadata, _: Option<&[u8]>, _: Option<&[u8]>) -> i32 {
        topic.partitions.len() as i32
    }
}

#[tokio::test(start_paused = true)]
async fn records_sent_one_by_one_reach_other_partitions() {
    let brokers = Brokers::new(&[1; 32]);
    let producer = producer(&nodes(&brokers), &[("batch.size", "1000"), ("linger.ms", "0")]);
    let mut partitions = Vec::new();
    for _ in 0..290 {
        let delivery = producer.send(&ProducerRecord::value("t", b"x")).await.unwrap();
        partitions.push(delivery.result.partition);
        delivery.done().await.unwrap();
    }
    let changes = (1..290).filter(|at| partitions[at - 1] != partitions[*at]);
    let changes: Vec<_> = changes.collect();
    // Each batch has 69 bytes, and Java's producer moves on after 2000.
    assert!(!changes.is_empty() && changes.iter().all(|at| at % 29 == 0), "{changes:?}");
}

#[tokio::test(start_paused = true)]
async fn missing_partition_is_refused() {
    let mut config = ProducerConfig::from_properties([("bootstrap.servers", "memory:9001")]).unwrap();
    config.partitioner = Some(Arc::new(Beyond));
    let producer =
        Producer::with_connector(config, ProducerOptions::default(), Box::new(nodes(&Brokers::new(&[1, 2]))));
    let error = producer.send(&ProducerRecord::value("t", b"x")).await.unwrap_err();
    assert_eq!(error.to_string(), "topic t has 2 partitions, and no partition 2");
}

#[tokio::test(start_paused = true)]
async fn invalid_records_are_named_in_a_batch() {
    let brokers = Brokers::new(&[1]);
    let is_first = AtomicBool::new(true);
    let nodes = Nodes::new(move |asked| match &asked.body {
        RequestBody::Produce(_) if is_first.swap(false, Ordering::Relaxed) => {
            let bad = BatchIndexAndErrorMessage {
                batch_index: 1,
                batch_index_error_message: Some("no key".into()),
                ..BatchIndexAndErrorMessage::default()
            };
            let partition = PartitionProduceResponse {
                error_code: ErrorCode::InvalidRecord.number(),
                record_errors: vec![bad],
                ..PartitionProduceResponse::default()
            };
            let topic = TopicProduceResponse {
                name: "t".into(),
                partition_responses: vec![partition],
                ..TopicProduceResponse::default()
            };
            ProduceResponse { responses: vec![topic], ..ProduceResponse::default() }.into()
        }
        _ => brokers.lock().answer(asked),
    });
    let producer = producer(&nodes, &[("batch.size", "200")]);
    let good = producer.send(&to(0, "good")).await.unwrap();
    let bad = producer.send(&to(0, "bad")).await.unwrap();
    let behind = producer.send(&to(0, "behind")).await.unwrap();
    assert_eq!(send_all(&producer, 0, 100).await, offsets(102)[2..]);
    assert_eq!([good.done().await.unwrap().offset.0, behind.done().await.unwrap().offset.0], [0, 1]);
    assert_eq!(bad.done().await.unwrap_err().to_string(), "INVALID_RECORD: no key");
}

#[tokio::test(start_paused = true)]
async fn unauthorized_producer_id_is_requested_again() {
    let brokers = Brokers::new(&[1]);
    let may_have_one = Arc::new(AtomicBool::new(false));
    let is_allowed = Arc::clone(&may_have_one);
    let nodes = Nodes::new(move |asked| match &asked.body {
        RequestBody::InitProducerId(_) if !is_allowed.load(Ordering::Relaxed) => InitProducerIdResponse {
            error_code: ErrorCode::ClusterAuthorizationFailed.number(),
            ..InitProducerIdResponse::default()
        }
        .into(),
        _ => brokers.lock().answer(asked),
    });
    let producer = producer(&nodes, &[]);
    let error = producer.send(&to(0, "x")).await.unwrap().done().await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::ClusterAuthorizationFailed);
    may_have_one.store(true, Ordering::Relaxed);
    producer.send(&to(0, "x")).await.unwrap().done().await.unwrap();
}
