//! Transactional producers with a cluster in memory.

use ottla_record::Offset;
use ottla_wire::ErrorCode;
use ottla_wire::api::ApiKey;
use parking_lot::Mutex;

use super::cluster::{Cluster, Fault};
use super::*;
use crate::offset_and_metadata::OffsetAndMetadata;
use crate::producer::{Producer, ProducerConfig, ProducerOptions, ProducerRecord};
use crate::testing::Nodes;

fn nodes(cluster: &Arc<Mutex<Cluster>>, transaction_version: i16) -> Nodes {
    let cluster = Arc::clone(cluster);
    let nodes = Nodes::new(move |asked| cluster.lock().answer(asked));
    nodes.set_features(1, &[("transaction.version", transaction_version)]);
    nodes
}

fn producer(nodes: &Nodes, entries: &[(&str, &str)]) -> Producer {
    let common = [
        ("bootstrap.servers", "memory:9001"),
        ("transactional.id", "id"),
        ("request.timeout.ms", "2000"),
        ("batch.size", "100"),
    ];
    let (config, options) = ProducerConfig::with_options(common.iter().chain(entries).copied()).unwrap();
    assert_eq!(config.client.client_id, "producer-id");
    Producer::with_connector(config, options, Box::new(nodes.clone()))
}

fn to(partition: i32, value: &str) -> ProducerRecord<'_> {
    ProducerRecord { partition: Some(partition), ..ProducerRecord::value("t", value.as_bytes()) }
}

fn group() -> ConsumerGroupMetadata {
    ConsumerGroupMetadata {
        group_id: "g".into(),
        generation_id: 1,
        member_id: "m".into(),
        group_instance_id: None,
    }
}

fn offset(value: i64) -> [(TopicPartition, OffsetAndMetadata); 1] {
    [(TopicPartition::new("t", 0), OffsetAndMetadata::new(Offset(value)))]
}

/// Runs transactions one after another and aborts every third. Returns the committed records of each partition.
async fn work(producer: &Producer, count: usize) -> [Vec<String>; 2] {
    let mut committed = [Vec::new(), Vec::new()];
    for number in 0..count {
        producer.begin_transaction().unwrap();
        let mut sent = [Vec::new(), Vec::new()];
        for n in 0..5 {
            let index = (number + n) % 2;
            let value = format!("record {n} of transaction {number}");
            producer.send(&to(index as i32, &value)).await.unwrap();
            sent[index].push(value);
        }
        producer.send_offsets_to_transaction(offset(number as i64), &group()).await.unwrap();
        if number % 3 == 2 {
            producer.abort_transaction().await.unwrap();
            continue;
        }
        producer.commit_transaction().await.unwrap();
        for (all, sent) in committed.iter_mut().zip(sent) {
            all.extend(sent);
        }
    }
    committed
}

/// A cluster that fails many of the first requests.
fn unreliable(seed: u64) -> Arc<Mutex<Cluster>> {
    let all = [
        Fault::Nothing,
        Fault::Lost,
        Fault::LostAnswer,
        Fault::Refused(ErrorCode::NotCoordinator),
        Fault::Refused(ErrorCode::CoordinatorLoadInProgress),
        Fault::Refused(ErrorCode::ConcurrentTransactions),
        Fault::Nothing,
        Fault::Nothing,
    ];
    let mut cluster = Cluster::default();
    let mut random = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    for _ in 0..60 {
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        cluster.faults.push_back(all[(random % all.len() as u64) as usize]);
    }
    Arc::new(Mutex::new(cluster))
}

#[tokio::test(start_paused = true)]
async fn committed_records_are_written_exactly_once() {
    for seed in 0..120_u64 {
        let version = 1 + (seed % 2) as i16;
        let cluster = unreliable(seed);
        let producer = producer(&nodes(&cluster, version), &[]);
        producer.init_transactions().await.unwrap();
        let first_epoch = cluster.lock().epoch;
        let expected = work(&producer, 10).await;
        producer.close(Duration::from_secs(1)).await;
        let cluster = cluster.lock();
        for (index, expected) in expected.iter().enumerate() {
            let log = &cluster.logs[&(index as i32)];
            assert_eq!(&log.committed, expected, "seed {seed}, partition {index}");
            assert!(log.open.is_empty(), "seed {seed}");
        }
        assert_eq!(cluster.offsets, [(0, 9)].into(), "seed {seed}");
        // In version 2 each transaction has its own epoch.
        let epochs = if version == 2 { 10 } else { 0 };
        assert_eq!(cluster.epoch - first_epoch, epochs, "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn invalid_records_are_skipped_in_spite_of_faults() {
    let mut aborted = 0;
    for seed in 0..60_u64 {
        let cluster = if seed < 2 { Arc::default() } else { unreliable(seed) };
        let options = [("ottla.transaction.skip.invalid.records", "true")];
        let producer = producer(&nodes(&cluster, 1 + (seed % 2) as i16), &options);
        producer.init_transactions().await.unwrap();
        let mut committed = Vec::new();
        for number in 0..8 {
            producer.begin_transaction().unwrap();
            let mut sent = Vec::new();
            for n in 0..12 {
                let value = format!("{} {number}.{n}", if n % 8 < number { "bad" } else { "good" });
                sent.push((producer.send(&to(0, &value)).await.unwrap(), value));
            }
            if let Err(error) = producer.commit_transaction().await {
                assert!(seed >= 2 && error.is_abortable(), "seed {seed}: {error}");
                assert_ne!(error.code(), ErrorCode::InvalidRecord, "seed {seed}");
                producer.abort_transaction().await.unwrap();
                aborted += 1;
                continue;
            }
            for (delivery, value) in sent {
                match delivery.done().await {
                    Ok(_) => committed.push(value),
                    Err(error) => assert!(error.to_string().ends_with(&value), "seed {seed}: {error}"),
                }
            }
        }
        assert_eq!(cluster.lock().logs[&0].committed, committed, "seed {seed}");
    }
    assert!((1..120).contains(&aborted), "{aborted}");
}

#[tokio::test(start_paused = true)]
async fn failed_transaction_is_aborted_completely() {
    let mut aborted = 0;
    for seed in 0..80_u64 {
        let cluster = unreliable(seed);
        let options = [("request.timeout.ms", "300"), ("delivery.timeout.ms", "400")];
        let producer = producer(&nodes(&cluster, 1 + (seed % 2) as i16), &options);
        producer.init_transactions().await.unwrap();
        let mut committed = Vec::new();
        for number in 0..10 {
            producer.begin_transaction().unwrap();
            let values: Vec<_> = (0..5).map(|n| format!("record {n} of transaction {number}")).collect();
            for value in &values {
                // If it is refused, its transaction fails, too.
                let _ = producer.send(&to(0, value)).await;
                sleep(Duration::from_millis(3)).await;
            }
            cluster.lock().moved_on = number % 4 == 3;
            let _ = producer.send_offsets_to_transaction(offset(number), &group()).await;
            match producer.commit_transaction().await {
                Ok(()) => committed.extend(values),
                Err(error) => {
                    assert!(error.is_abortable(), "seed {seed}: {error}");
                    producer.abort_transaction().await.unwrap();
                    aborted += 1;
                }
            }
        }
        assert_eq!(cluster.lock().logs[&0].committed, committed, "seed {seed}");
    }
    assert!(aborted > 50, "{aborted}");
}

#[tokio::test(start_paused = true)]
async fn request_versions_match_transaction_version() {
    for version in [1, 2] {
        let cluster = Arc::new(Mutex::new(Cluster::default()));
        let nodes = nodes(&cluster, version);
        let producer = producer(&nodes, &[]);
        producer.init_transactions().await.unwrap();
        work(&producer, 2).await;
        let log = nodes.log();
        let last = |key| log.iter().filter(|asked| asked.key == key).map(|asked| asked.version).max();
        let expected = match version {
            1 => [Some(11), Some(3), Some(4), Some(4), Some(4)],
            _ => [Some(12), None, None, Some(5), Some(5)],
        };
        let keys = [
            ApiKey::Produce,
            ApiKey::AddPartitionsToTxn,
            ApiKey::AddOffsetsToTxn,
            ApiKey::TxnOffsetCommit,
            ApiKey::EndTxn,
        ];
        assert_eq!(keys.map(last), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn failed_record_fails_only_its_transaction() {
    for version in [1, 2] {
        let cluster = Arc::new(Mutex::new(Cluster::default()));
        let producer = producer(&nodes(&cluster, version), &[]);
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
        cluster.lock().refuse_records.push_back(ErrorCode::InvalidRecord);
        let bad = producer.send(&to(0, "bad")).await.unwrap();
        assert_eq!(bad.done().await.unwrap_err().code(), ErrorCode::InvalidRecord);
        let refused = producer.send(&to(1, "refused")).await.unwrap_err();
        assert_eq!(refused.code(), ErrorCode::InvalidRecord, "{refused}");
        let error = producer.commit_transaction().await.unwrap_err();
        assert!(error.is_abortable(), "{error}");
        producer.abort_transaction().await.unwrap();
        producer.begin_transaction().unwrap();
        producer.send(&to(0, "good")).await.unwrap();
        producer.commit_transaction().await.unwrap();
        assert_eq!(cluster.lock().logs[&0].committed, ["good"]);
    }
}

#[tokio::test(start_paused = true)]
async fn refused_batch_without_new_epochs_fails_one_transaction() {
    let cluster = Arc::new(Mutex::new(Cluster::default()));
    let nodes = nodes(&cluster, 1);
    // As in brokers before 2.5.
    nodes.set_versions(ApiKey::InitProducerId, 0, 2);
    let producer = producer(&nodes, &[("linger.ms", "0")]);
    producer.init_transactions().await.unwrap();
    producer.begin_transaction().unwrap();
    producer.send(&to(0, "first")).await.unwrap().done().await.unwrap();
    producer.commit_transaction().await.unwrap();

    producer.begin_transaction().unwrap();
    cluster.lock().refuse_records.push_back(ErrorCode::InvalidRecord);
    let mut refused = Vec::new();
    for _ in 0..3 {
        // Later batches are refused because of the gap.
        refused.extend(producer.send(&to(0, &"v".repeat(50))).await);
    }
    assert_eq!(refused[0].done().await.unwrap_err().code(), ErrorCode::InvalidRecord);
    let error = producer.commit_transaction().await.unwrap_err();
    assert!(error.is_abortable(), "{error}");
    producer.abort_transaction().await.unwrap();

    producer.begin_transaction().unwrap();
    producer.send(&to(0, "second")).await.unwrap();
    producer.commit_transaction().await.unwrap();
    assert_eq!(cluster.lock().logs[&0].committed, ["first", "second"]);
    assert_eq!(cluster.lock().epoch, 1);
}

#[tokio::test(start_paused = true)]
async fn outage_fails_one_transaction() {
    let cluster = Arc::new(Mutex::new(Cluster::default()));
    let producer = producer(&nodes(&cluster, 2), &[("delivery.timeout.ms", "2500")]);
    producer.init_transactions().await.unwrap();
    producer.begin_transaction().unwrap();
    cluster.lock().refuse_records.extend([ErrorCode::NotEnoughReplicas; 99]);
    // Both partitions have the same leader, so their batches expire at the same time.
    producer.send(&to(0, "late")).await.unwrap();
    producer.send(&to(2, "late")).await.unwrap().done().await.unwrap_err();
    cluster.lock().refuse_records.clear();
    producer.abort_transaction().await.unwrap();
    producer.begin_transaction().unwrap();
    for partition in [0, 2] {
        producer.send(&to(partition, "good")).await.unwrap().done().await.unwrap();
    }
    producer.commit_transaction().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn failure_in_one_partition_leaves_no_gap_in_others() {
    let cluster = Arc::new(Mutex::new(Cluster::default()));
    let producer = producer(&nodes(&cluster, 1), &[]);
    producer.init_transactions().await.unwrap();
    producer.begin_transaction().unwrap();
    cluster.lock().refuse_records.push_back(ErrorCode::NotEnoughReplicas);
    let waits = producer.send(&to(0, "refused at first")).await.unwrap();
    while !cluster.lock().refuse_records.is_empty() {
        sleep(Duration::from_millis(1)).await;
    }
    cluster.lock().moved_on = true;
    let error = producer.send_offsets_to_transaction(offset(1), &group()).await.unwrap_err();
    assert!(error.is_abortable(), "{error}");
    producer.abort_transaction().await.unwrap();
    waits.done().await.unwrap();
    producer.begin_transaction().unwrap();
    producer.send(&to(0, "good")).await.unwrap();
    producer.commit_transaction().await.unwrap();
    assert_eq!(cluster.lock().logs[&0].committed, ["good"]);
}

#[tokio::test(start_paused = true)]
async fn abort_drops_waiting_records() {
    let cluster = Arc::new(Mutex::new(Cluster::default()));
    let nodes = nodes(&cluster, 2);
    let producer = producer(&nodes, &[("linger.ms", "10000")]);
    producer.init_transactions().await.unwrap();
    producer.begin_transaction().unwrap();
    let delivery = producer.send(&to(0, "x")).await.unwrap();
    producer.abort_transaction().await.unwrap();
    assert!(matches!(delivery.done().await, Err(ProduceError::Aborted)));
    assert!(!nodes.keys().contains(&ApiKey::Produce));
    assert_eq!(producer.buffer_available(), 32 << 20);
}

#[tokio::test(start_paused = true)]
async fn older_producer_is_fenced() {
    for version in [1, 2] {
        let cluster = Arc::new(Mutex::new(Cluster::default()));
        let nodes = nodes(&cluster, version);
        let elder = producer(&nodes, &[]);
        elder.init_transactions().await.unwrap();
        elder.begin_transaction().unwrap();
        elder.send(&to(0, "lost")).await.unwrap().done().await.unwrap();
        let younger = producer(&nodes, &[]);
        younger.init_transactions().await.unwrap();
        let error = elder.commit_transaction().await.unwrap_err();
        assert!(error.is_fatal() && error.code() == ErrorCode::ProducerFenced, "{error}");
        assert!(elder.begin_transaction().unwrap_err().is_fatal());
        let error = elder.send(&to(0, "x")).await.unwrap_err();
        assert_eq!(error.code(), ErrorCode::ProducerFenced);
        younger.begin_transaction().unwrap();
        younger.send(&to(0, "kept")).await.unwrap();
        younger.commit_transaction().await.unwrap();
        assert_eq!(cluster.lock().logs[&0].committed, ["kept"]);
    }
}

#[tokio::test(start_paused = true)]
async fn timed_out_call_can_be_repeated() {
    let cluster = Arc::new(Mutex::new(Cluster::default()));
    let producer = producer(&nodes(&cluster, 2), &[("max.block.ms", "500")]);
    // The first request looks up the coordinator.
    cluster.lock().faults.push_back(Fault::Nothing);
    cluster.lock().faults.extend([Fault::Refused(ErrorCode::CoordinatorLoadInProgress); 9]);
    let error = producer.init_transactions().await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "init_transactions was not done within 500 ms, it is still in progress; repeat the call to wait for it, last error: \
         COORDINATOR_LOAD_IN_PROGRESS: the coordinator is still loading its state"
    );
    assert!(matches!(producer.begin_transaction(), Err(TransactionError::Pending { .. })));
    sleep(Duration::from_secs(2)).await;
    producer.init_transactions().await.unwrap();
    producer.begin_transaction().unwrap();
}

#[tokio::test(start_paused = true)]
async fn close_aborts_open_transaction() {
    let cluster = Arc::new(Mutex::new(Cluster::default()));
    let producer = producer(&nodes(&cluster, 2), &[]);
    producer.init_transactions().await.unwrap();
    producer.begin_transaction().unwrap();
    producer.send(&to(0, "x")).await.unwrap();
    producer.close(Duration::from_secs(10)).await;
    assert!(!cluster.lock().is_ongoing);
    assert!(cluster.lock().logs[&0].committed.is_empty());
    assert!(matches!(producer.commit_transaction().await, Err(TransactionError::Closed)));
}

#[tokio::test(start_paused = true)]
async fn without_an_id_there_are_no_transactions() {
    let cluster = Arc::new(Mutex::new(Cluster::default()));
    let config = ProducerConfig::from_properties([("bootstrap.servers", "memory:9001")]).unwrap();
    let producer = Producer::with_connector(config, ProducerOptions::default(), Box::new(nodes(&cluster, 2)));
    assert!(matches!(producer.begin_transaction(), Err(TransactionError::NotTransactional)));
    assert!(matches!(producer.init_transactions().await, Err(TransactionError::NotTransactional)));
}
