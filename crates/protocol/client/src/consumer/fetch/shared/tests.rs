//! Consumers of one layer, with a broker in memory and a clock that only the test moves.

use ottla_record::Offset;
use ottla_wire::ErrorCode;
use ottla_wire::api::ApiKey;

use super::*;
use crate::consumer::testing::{Broker, TOPIC};
use crate::consumer::{ConsumerError, ConsumerRecords, TopicPartition};

const SECOND: Duration = Duration::from_secs(1);

struct Rig {
    broker: Broker,
    reads: SharedReads,
}

impl Rig {
    fn new(partitions: &[&[&str]]) -> Self {
        let broker = Broker::new(partitions);
        let reads = SharedReads::with_connector(4 << 20, Arc::new(broker.nodes.clone()));
        reads.0.threads.get_or_init(Threads::of_caller);
        Self { broker, reads }
    }

    async fn reader(&self, user: &str, sharing: Sharing, partitions: &[i32]) -> Consumer {
        let settings =
            [("bootstrap.servers", "memory:9001"), ("client.id", user), ("auto.offset.reset", "earliest")];
        let options = ReaderOptions {
            service: "test",
            kind: ReaderKind::Client,
            fetch_client_id: None,
            sharing: Arc::new(move |_| sharing),
        };
        let mut consumer = self.reads.consumer(ConsumerConfig::new(settings).unwrap(), options);
        consumer.assign(partitions.iter().map(|index| TopicPartition::new(TOPIC, *index))).await.unwrap();
        consumer
    }

    /// A reader that waits at the end of an empty partition.
    async fn follower(&self, user: &str, sharing: Sharing, partition: i32) -> Consumer {
        let mut consumer = self.reader(user, sharing, &[partition]).await;
        assert!(consumer.poll(SECOND / 100).await.unwrap().is_empty());
        assert_eq!(consumer.current_lag(&TopicPartition::new(TOPIC, partition)), Some(0));
        consumer
    }

    fn append(&self, partition: usize, value: &str) {
        self.broker.state.lock().partitions[partition].push(value.to_owned());
    }
}

fn values(records: &ConsumerRecords) -> Vec<String> {
    records.iter().map(|record| String::from_utf8_lossy(record.value().unwrap()).into_owned()).collect()
}

async fn next(consumer: &mut Consumer) -> Vec<String> {
    values(&consumer.poll(5 * SECOND).await.unwrap())
}

#[tokio::test(start_paused = true)]
async fn readers_at_the_end_share_fetches_and_connections() {
    let rig = Rig::new(&[&[]]);
    let mut readers = Vec::new();
    for _ in 0..50 {
        readers.push(rig.follower("ann", Sharing::Login, 0).await);
    }

    rig.append(0, &"a".repeat(1000));
    for reader in &mut readers {
        assert_eq!(next(reader).await.len(), 1);
    }
    assert!(rig.reads.usage().fetched_bytes < 2000);
    assert!(rig.broker.nodes.connections() <= 4);

    drop(readers);
    sleep(10 * SECOND).await;
    assert!(rig.reads.0.logins.lock().is_empty());
    assert_eq!(rig.reads.usage().cache_bytes, 0);
    assert_eq!(rig.reads.usage().services, [ServiceUsage { service: "test", bytes: 0, readers: 0 }]);
}

#[tokio::test(start_paused = true)]
async fn sharing_decides_how_often_a_record_is_fetched() {
    for (sharing, fetches) in [(Sharing::All, 1), (Sharing::Login, 2), (Sharing::None, 3)] {
        let rig = Rig::new(&[&[]]);
        let mut readers = Vec::new();
        for user in ["ann", "ann", "bob"] {
            readers.push(rig.follower(user, sharing, 0).await);
        }

        rig.append(0, &"a".repeat(1000));
        for reader in &mut readers {
            assert_eq!(next(reader).await.len(), 1);
        }
        assert_eq!(rig.reads.usage().fetched_bytes / 1000, fetches, "{sharing:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn new_partition_does_not_wait_for_the_long_poll() {
    let rig = Rig::new(&[&[], &[]]);
    let _first = rig.follower("ann", Sharing::All, 0).await;
    let mut second = rig.follower("ann", Sharing::All, 1).await;

    rig.append(1, "a");
    assert_eq!(values(&second.poll(SECOND / 20).await.unwrap()), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn erased_record_reaches_no_later_reader_and_none_that_seeks() {
    let rig = Rig::new(&[&["secret"]]);
    let partition = TopicPartition::new(TOPIC, 0);
    let mut early = rig.reader("ann", Sharing::All, &[0]).await;
    let mut stalled = rig.reader("ann", Sharing::All, &[0]).await;
    assert_eq!([next(&mut early).await, next(&mut stalled).await], [["secret"]; 2]);

    rig.broker.state.lock().partitions[0][0] = "erased".to_owned();
    early.rewind(&partition, Offset(0)).unwrap();
    assert_eq!(next(&mut early).await, ["secret"]);
    early.seek(&partition, Offset(0)).unwrap();
    assert_eq!(next(&mut early).await, ["erased"]);

    rig.broker.state.lock().partitions[0][0] = "erased again".to_owned();
    assert_eq!(next(&mut rig.reader("ann", Sharing::All, &[0]).await).await, ["erased again"]);
}

#[tokio::test(start_paused = true)]
async fn refused_reader_gets_nothing_from_the_cache() {
    let rig = Rig::new(&[&["a"]]);
    let mut allowed = rig.reader("ann", Sharing::All, &[0]).await;
    assert_eq!(next(&mut allowed).await, ["a"]);

    rig.broker.fail(ApiKey::Fetch, &[ErrorCode::TopicAuthorizationFailed; 100]);
    let refusal = rig.reader("bob", Sharing::All, &[0]).await.poll(SECOND).await.unwrap_err();
    assert!(
        matches!(refusal, ConsumerError::Client(error) if error.code() == ErrorCode::TopicAuthorizationFailed)
    );
}

#[tokio::test(start_paused = true)]
async fn error_of_the_long_poll_reaches_no_reader_whose_own_fetch_succeeds() {
    let rig = Rig::new(&[&[]]);
    let _owner = rig.follower("ann", Sharing::All, 0).await;
    let mut other = rig.follower("bob", Sharing::All, 0).await;

    rig.broker.fail(ApiKey::Fetch, &[ErrorCode::TopicAuthorizationFailed]);
    rig.append(0, "a");
    assert_eq!(next(&mut other).await, ["a"]);
}

#[tokio::test(start_paused = true)]
async fn reader_follows_a_new_leader_epoch_and_retention() {
    let rig = Rig::new(&[&[]]);
    let mut reader = rig.follower("ann", Sharing::All, 0).await;
    rig.broker.state.lock().leader_epoch = 1;
    rig.append(0, "a");
    assert_eq!(next(&mut reader).await, ["a"]);

    reader.take_auto_resets();
    rig.broker.state.lock().start = 7;
    assert_eq!(reader.poll(5 * SECOND).await.unwrap().iter().next().unwrap().offset(), Offset(7));
    assert_eq!(reader.take_auto_resets().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn stalled_readers_delay_no_other_and_lose_nothing() {
    let all: Vec<String> = (0..40).map(|number| format!("{number:10000}")).collect();
    let rig = Rig::new(&[&all.iter().map(String::as_str).collect::<Vec<_>>()]);
    let start = Instant::now();
    let mut stalled = Vec::new();
    for _ in 0..30 {
        let mut reader = rig.reader("ann", Sharing::None, &[0]).await;
        stalled.push((reader.poll(SECOND).await.unwrap(), reader));
        let usage = rig.reads.usage();
        assert!(usage.cache_bytes <= usage.cache_bytes_max && usage.services[0].bytes < 1 << 20);
    }

    for (first, reader) in &mut stalled {
        let mut read = values(first);
        while read.len() < all.len() {
            read.extend(next(reader).await);
            assert!(start.elapsed() < SECOND / 4);
        }
        assert_eq!(read, all);
    }
}

#[tokio::test(start_paused = true)]
async fn record_beyond_the_budget_is_read_by_one_reader_at_a_time() {
    let rig = Rig::new(&[&[&"a".repeat(2 << 20)]]);
    let held = rig.reader("ann", Sharing::All, &[0]).await.poll(SECOND).await.unwrap();
    assert_eq!(held.count(), 1);

    let mut second = rig.reader("ann", Sharing::All, &[0]).await;
    assert!(second.poll(20 * SECOND).await.unwrap().is_empty() && rig.reads.is_exhausted());
    drop(held);
    assert_eq!(next(&mut second).await.len(), 1);
    assert!(!rig.reads.is_exhausted());
}

#[tokio::test(start_paused = true)]
async fn backlog_does_not_starve_another_partition() {
    let value = "a".repeat(10_000);
    let rig = Rig::new(&[&[value.as_str(); 50], &["quiet"]]);
    let mut reader = rig.reader("ann", Sharing::All, &[0, 1]).await;
    assert!([next(&mut reader).await, next(&mut reader).await].concat().contains(&"quiet".to_owned()));
}
