mod positions;
mod rebalances;
mod reconciliations;

use std::sync::Arc;

use ottla_record::Offset;
use ottla_wire::api::{ApiKey, RequestBody};
use ottla_wire::{ErrorCode, KafkaString};
use parking_lot::Mutex;
use tokio::time::Duration;

use super::testing::{Broker, TOPIC};
use super::*;
use crate::error::ClientError;
use crate::testing::{Answer, Nodes, metadata};

const SECOND: Duration = Duration::from_secs(1);

fn partition(number: i32) -> TopicPartition {
    TopicPartition::new(TOPIC, number)
}

const GROUP: [(&str, &str); 2] = [("group.id", "g"), ("auto.offset.reset", "earliest")];

/// Polls until there are this many records; returns their partitions and values.
async fn read(consumer: &mut Consumer, count: usize) -> Vec<String> {
    let mut texts = Vec::new();
    for _ in 0..100 {
        if texts.len() >= count {
            break;
        }
        let records = consumer.poll(SECOND).await.unwrap();
        texts.extend(records.iter().map(|record| {
            format!("{}:{}", record.partition(), String::from_utf8_lossy(record.value().unwrap_or_default()))
        }));
    }
    texts
}

/// A listener that records its calls and commits revoked partitions.
#[derive(Clone, Default)]
struct Notes {
    lines: Arc<Mutex<Vec<String>>>,
}

impl Notes {
    fn note(&self, what: &str, partitions: &[TopicPartition]) {
        let names: Vec<_> = partitions.iter().map(ToString::to_string).collect();
        self.lines.lock().push(format!("{what} {}", names.join(",")));
    }

    fn taken(&self) -> Vec<String> {
        std::mem::take(&mut self.lines.lock())
    }
}

impl RebalanceListener for Notes {
    fn assigned<'a>(&'a mut self, _: &'a mut Consumer, partitions: &'a [TopicPartition]) -> Listening<'a> {
        self.note("assigned", partitions);
        Box::pin(std::future::ready(()))
    }

    fn revoked<'a>(
        &'a mut self,
        consumer: &'a mut Consumer,
        partitions: &'a [TopicPartition],
    ) -> Listening<'a> {
        self.note("revoked", partitions);
        Box::pin(async move {
            let _ = consumer.commit_sync().await;
        })
    }

    fn lost<'a>(&'a mut self, _: &'a mut Consumer, partitions: &'a [TopicPartition]) -> Listening<'a> {
        self.note("lost", partitions);
        Box::pin(std::future::ready(()))
    }
}

#[tokio::test(start_paused = true)]
async fn member_joins_consumes_commits_and_leaves() {
    let broker = Broker::new(&[&["a", "b"], &["c"]]);
    let mut consumer = broker.consumer(&GROUP);
    let notes = Notes::default();
    consumer.set_listener(notes.clone());
    consumer.subscribe([TOPIC]).await.unwrap();
    let mut all = read(&mut consumer, 3).await;
    all.sort();
    assert_eq!(all, ["0:a", "0:b", "1:c"]);
    assert_eq!(broker.state.lock().joins, ["", "member"]);
    assert_eq!(consumer.group_metadata().unwrap().generation_id, 1);
    assert_eq!(consumer.position(&partition(0)).await.unwrap(), Offset(2));
    consumer.close(SECOND).await.unwrap();
    assert_eq!(broker.state.lock().committed, [(0, 2), (1, 1)].into());
    assert_eq!(notes.taken(), ["assigned t-0,t-1", "revoked t-0,t-1"]);
    assert_eq!(broker.count(ApiKey::LeaveGroup), 1);
}

#[tokio::test(start_paused = true)]
async fn member_continues_at_committed_offsets() {
    let broker = Broker::new(&[&["a", "b", "c"]]);
    broker.state.lock().committed.insert(0, 1);
    let mut consumer = broker.consumer(&[("group.id", "g"), ("enable.auto.commit", "false")]);
    consumer.subscribe([TOPIC]).await.unwrap();
    assert_eq!(read(&mut consumer, 2).await, ["0:b", "0:c"]);
    consumer.close(SECOND).await.unwrap();
    assert_eq!(broker.state.lock().committed[&0], 1);
}

#[tokio::test(start_paused = true)]
async fn committed_offsets_use_topic_names() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&GROUP);
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    consumer.commit_sync().await.unwrap();
    // An id could belong to a topic that was deleted and created again.
    for key in [ApiKey::OffsetFetch, ApiKey::OffsetCommit] {
        let asked = broker.nodes.log().into_iter().find(|asked| asked.key == key);
        assert_eq!(asked.map(|asked| asked.version), Some(9), "{key}");
    }
}

#[tokio::test(start_paused = true)]
async fn poll_limits_records_and_reads_ahead() {
    let broker = Broker::new(&[&["a", "b", "c", "d", "e"]]);
    let mut consumer = broker.consumer(&[("max.poll.records", "2")]);
    consumer.assign([partition(0)]).await.unwrap();
    consumer.seek_to_beginning(&[]).unwrap();
    let mut sizes = Vec::new();
    while sizes.iter().sum::<usize>() < 5 {
        sizes.push(consumer.poll(SECOND).await.unwrap().count());
        // The next fetch starts after the buffered records.
        let last = broker.nodes.log().into_iter().rfind(|asked| asked.key == ApiKey::Fetch);
        if let Some(RequestBody::Fetch(request)) = last.map(|asked| asked.body) {
            let offset = request.topics.first().map_or(5, |topic| topic.partitions[0].fetch_offset);
            assert!([0, 5].contains(&offset), "{offset}");
        }
    }
    sizes.retain(|size| *size > 0);
    assert_eq!(sizes, [2, 2, 1]);
}

#[tokio::test(start_paused = true)]
async fn seek_drops_buffered_records() {
    let broker = Broker::new(&[&["a", "b", "c"]]);
    let mut consumer = broker.consumer(&[("max.poll.records", "1")]);
    consumer.assign([partition(0)]).await.unwrap();
    consumer.seek(&partition(0), Offset(0)).unwrap();
    assert_eq!(read(&mut consumer, 1).await, ["0:a"]);
    consumer.seek(&partition(0), Offset(2)).unwrap();
    assert_eq!(read(&mut consumer, 1).await, ["0:c"]);
    consumer.seek(&partition(0), Offset(0)).unwrap();
    assert_eq!(read(&mut consumer, 3).await, ["0:a", "0:b", "0:c"]);
    assert!(consumer.seek(&partition(7), Offset(0)).is_err());
    assert!(consumer.seek(&partition(0), Offset(-1)).is_err());
}

#[tokio::test(start_paused = true)]
async fn reassigned_partition_starts_again() {
    let broker = Broker::new(&[&["a", "b", "c"]]);
    let mut consumer = broker.consumer(&[GROUP[1], ("max.poll.records", "1")]);
    consumer.assign([partition(0)]).await.unwrap();
    assert_eq!(read(&mut consumer, 1).await, ["0:a"]);
    consumer.unsubscribe().await.unwrap();
    consumer.assign([partition(0)]).await.unwrap();
    assert_eq!(consumer.position(&partition(0)).await.unwrap(), Offset(0));
    assert_eq!(read(&mut consumer, 3).await, ["0:a", "0:b", "0:c"]);
}

#[tokio::test(start_paused = true)]
async fn paused_partitions_keep_buffered_records() {
    let broker = Broker::new(&[&["a", "b"]]);
    let mut consumer = broker.consumer(&[("max.poll.records", "1")]);
    consumer.assign([partition(0)]).await.unwrap();
    consumer.seek_to_beginning(&[]).unwrap();
    assert_eq!(read(&mut consumer, 1).await, ["0:a"]);
    consumer.pause(&[partition(0)]).unwrap();
    assert!(consumer.poll(SECOND).await.unwrap().is_empty());
    assert_eq!(consumer.paused(), [partition(0)].into());
    consumer.resume(&[partition(0)]).unwrap();
    let fetches = broker.count(ApiKey::Fetch);
    assert_eq!(consumer.poll(Duration::ZERO).await.unwrap().count(), 1);
    assert!(broker.count(ApiKey::Fetch) <= fetches + 1);
}

#[tokio::test(start_paused = true)]
async fn new_partition_is_consumed_soon() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&[]);
    consumer.assign([partition(0)]).await.unwrap();
    consumer.seek_to_beginning(&[]).unwrap();
    assert_eq!(read(&mut consumer, 1).await, ["0:a"]);
    broker.state.lock().partitions.push(vec!["b".to_owned()]);
    consumer.assign([partition(1)]).await.unwrap();
    consumer.seek(&partition(1), Offset(0)).unwrap();
    assert_eq!(read(&mut consumer, 1).await, ["1:b"]);
}

#[tokio::test(start_paused = true)]
async fn out_of_range_is_reset_by_policy() {
    let broker = Broker::new(&[&["a", "b"]]);
    broker.state.lock().start = 10;
    let mut consumer = broker.consumer(&[("auto.offset.reset", "earliest")]);
    consumer.assign([partition(0)]).await.unwrap();
    consumer.seek(&partition(0), Offset(3)).unwrap();
    assert_eq!(read(&mut consumer, 2).await, ["0:a", "0:b"]);

    let mut strict = broker.consumer(&[("auto.offset.reset", "none")]);
    strict.assign([partition(0)]).await.unwrap();
    let error = strict.poll(SECOND).await.unwrap_err();
    assert!(matches!(error, ConsumerError::NoOffset(lost) if lost == [partition(0)]));
    strict.seek(&partition(0), Offset(3)).unwrap();
    let error = loop {
        if let Err(error) = strict.poll(SECOND).await {
            break error;
        }
    };
    assert!(matches!(error, ConsumerError::OutOfRange { offset: Offset(3), .. }), "{error}");
}

#[tokio::test(start_paused = true)]
async fn every_poll_reports_a_missing_offset() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&[GROUP[0], ("auto.offset.reset", "none")]);
    consumer.assign([partition(0)]).await.unwrap();
    for _ in 0..2 {
        assert!(matches!(consumer.poll(SECOND).await, Err(ConsumerError::NoOffset(_))));
    }
    assert!(matches!(consumer.position(&partition(0)).await, Err(ConsumerError::NoOffset(_))));
}

#[tokio::test(start_paused = true)]
async fn unauthorized_topic_is_reported() {
    let broker = Broker::new(&[&["a"]]);
    broker.fail(ApiKey::Metadata, &[ErrorCode::TopicAuthorizationFailed]);
    let mut consumer = broker.consumer(&GROUP);
    consumer.assign([partition(0)]).await.unwrap();
    let error = consumer.poll(SECOND).await.unwrap_err();
    assert!(error.to_string().starts_with("TOPIC_AUTHORIZATION_FAILED: "), "{error}");
    assert!(error.to_string().ends_with("[t]"), "{error}");
    assert_eq!(read(&mut consumer, 1).await, ["0:a"]);
}

#[tokio::test(start_paused = true)]
async fn permanent_errors_are_reported() {
    let broker = Broker::new(&[&["a"]]);
    broker.fail(ApiKey::JoinGroup, &[ErrorCode::InconsistentGroupProtocol]);
    let mut consumer = broker.consumer(&GROUP);
    assert!(matches!(consumer.poll(SECOND).await, Err(ConsumerError::NothingSubscribed)));
    consumer.subscribe([TOPIC]).await.unwrap();
    let error = consumer.poll(SECOND).await.unwrap_err();
    assert!(error.to_string().contains("INCONSISTENT_GROUP_PROTOCOL"), "{error}");
    // The next poll continues.
    assert_eq!(read(&mut consumer, 1).await, ["0:a"]);
}

#[tokio::test(start_paused = true)]
async fn removed_coordinator_is_looked_up_again() {
    let broker = Broker::new(&[&["a"]]);
    broker.state.lock().nodes = 2;
    let mut member = broker.consumer(&GROUP);
    member.subscribe([TOPIC]).await.unwrap();
    let mut reader = broker.consumer(&GROUP);
    reader.assign([partition(0)]).await.unwrap();
    for consumer in [&mut member, &mut reader] {
        read(consumer, 1).await;
        consumer.commit_sync().await.unwrap();
    }
    broker.state.lock().nodes = 1;
    for client in [member.client(), reader.client()] {
        client.metadata().refresh(client.deadline()).await.unwrap();
    }
    reader.commit_sync().await.unwrap();
    tokio::time::sleep(10 * SECOND).await;
    for key in [ApiKey::OffsetCommit, ApiKey::Heartbeat] {
        let last = broker.nodes.log().into_iter().rfind(|asked| asked.key == key);
        assert_eq!(last.map(|asked| asked.port), Some(9001), "{key}");
    }
}

#[tokio::test(start_paused = true)]
async fn pattern_matches_topics() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&GROUP);
    consumer.subscribe_pattern("[st]").unwrap();
    assert_eq!(read(&mut consumer, 1).await, ["0:a"]);
    assert_eq!(consumer.subscription().iter().map(KafkaString::as_str).collect::<Vec<_>>(), [TOPIC]);
}

#[tokio::test(start_paused = true)]
async fn commits_complete_in_order() {
    let broker = Broker::new(&[&["a", "b"]]);
    let mut consumer = broker.consumer(&[GROUP[0], GROUP[1], ("enable.auto.commit", "false")]);
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 2).await;
    let results = Arc::new(Mutex::new(Vec::new()));
    for offset in [1, 2] {
        let results = Arc::clone(&results);
        let offsets = Offsets::from([(partition(0), OffsetAndMetadata::new(Offset(offset)))]);
        let callback: CommitCallback = Box::new(move |result| results.lock().push((offset, result.is_ok())));
        consumer.commit_offsets_async(offsets, Some(callback)).unwrap();
    }
    broker.fail(ApiKey::OffsetCommit, &[ErrorCode::CoordinatorLoadInProgress]);
    consumer.commit_offsets([(partition(0), OffsetAndMetadata::new(Offset(0)))].into()).await.unwrap();
    assert_eq!(*results.lock(), [(1, true), (2, true)]);
    assert_eq!(broker.state.lock().committed[&0], 0);
    assert_eq!(consumer.committed(&[partition(0)]).await.unwrap()[&partition(0)].offset, Offset(0));

    broker.fail(ApiKey::OffsetCommit, &[ErrorCode::RebalanceInProgress]);
    assert!(matches!(consumer.commit_sync().await, Err(ConsumerError::RebalanceInProgress)));
    broker.fail(ApiKey::OffsetCommit, &[ErrorCode::IllegalGeneration]);
    assert!(matches!(consumer.commit_sync().await, Err(ConsumerError::CommitFailed)));
    assert!(matches!(broker.consumer(&[]).commit_sync().await, Err(ConsumerError::NoGroup)));
}

#[tokio::test(start_paused = true)]
async fn failing_commits_do_not_delay_later_ones() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&[GROUP[0], GROUP[1], ("enable.auto.commit", "false")]);
    consumer.assign([partition(0)]).await.unwrap();
    read(&mut consumer, 1).await;
    broker.nodes.set_down(9001, true);
    consumer.client().close();
    let failed = Arc::new(Mutex::new(0));
    for _ in 0..5 {
        let failed = Arc::clone(&failed);
        let callback: CommitCallback = Box::new(move |result| *failed.lock() += i32::from(result.is_err()));
        consumer.commit_async(Some(callback)).unwrap();
    }
    tokio::time::sleep(20 * SECOND).await;
    let started = tokio::time::Instant::now();
    let error = consumer.commit_sync().await.unwrap_err();
    assert!(matches!(error, ConsumerError::Client(ClientError::TimedOut { .. })), "{error}");
    assert!(started.elapsed() <= 60 * SECOND, "{:?}", started.elapsed());
    assert_eq!(*failed.lock(), 5);
    broker.nodes.set_down(9001, false);
    consumer.commit_sync().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn automatic_commits_follow_the_interval() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&GROUP);
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    assert!(broker.state.lock().committed.is_empty());
    for _ in 0..6 {
        consumer.poll(SECOND).await.unwrap();
    }
    assert_eq!(broker.state.lock().committed, [(0, 1)].into());
}

#[tokio::test(start_paused = true)]
async fn position_without_record_has_no_epoch() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&[("auto.offset.reset", "latest"), ("metadata.max.age.ms", "5000")]);
    consumer.assign([partition(0)]).await.unwrap();
    assert_eq!(consumer.position(&partition(0)).await.unwrap(), Offset(1));
    broker.state.lock().leader_epoch = 1;
    for _ in 0..8 {
        consumer.poll(SECOND).await.unwrap();
    }
    assert_eq!(broker.count(ApiKey::OffsetForLeaderEpoch), 0);
}

#[tokio::test(start_paused = true)]
async fn new_leader_validates_the_position() {
    let broker = Broker::new(&[&["a", "b", "c"]]);
    let mut consumer = broker.consumer(&[("auto.offset.reset", "latest"), ("metadata.max.age.ms", "5000")]);
    consumer.assign([partition(0)]).await.unwrap();
    consumer.seek_to_beginning(&[]).unwrap();
    read(&mut consumer, 3).await;
    let before = broker.count(ApiKey::OffsetForLeaderEpoch);
    {
        // The new leader lacks the last record and writes another one.
        let mut state = broker.state.lock();
        state.leader_epoch = 1;
        state.partitions[0].pop();
    }
    for _ in 0..8 {
        consumer.poll(SECOND).await.unwrap();
    }
    assert_eq!(broker.count(ApiKey::OffsetForLeaderEpoch), before + 1);
    assert_eq!(consumer.position(&partition(0)).await.unwrap(), Offset(2));
    broker.state.lock().partitions[0].push("other".to_owned());
    broker.state.lock().leader_epoch = 2;
    assert_eq!(read(&mut consumer, 1).await, ["0:other"]);
}

#[tokio::test(start_paused = true)]
async fn offsets_of_partitions() {
    let broker = Broker::new(&[&["a", "b"], &[]]);
    broker.state.lock().start = 4;
    broker.fail(ApiKey::ListOffsets, &[ErrorCode::NotLeaderOrFollower]);
    let consumer = broker.consumer(&[]);
    let partitions = [partition(0), partition(1)];
    let begin = consumer.beginning_offsets(&partitions).await.unwrap();
    assert_eq!(begin, [(partition(0), Offset(4)), (partition(1), Offset(4))].into());
    let end = consumer.end_offsets(&partitions).await.unwrap();
    assert_eq!(end, [(partition(0), Offset(6)), (partition(1), Offset(4))].into());
    assert!(consumer.offsets_for_times([(partition(0), -1)].into()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn one_metadata_request_for_many_topics() {
    let nodes = Nodes::new(|asked| {
        let RequestBody::Metadata(request) = &asked.body else { return Answer::Nothing };
        let names = request.topics.iter().flatten().filter_map(|topic| topic.name.as_deref());
        metadata(1, &names.map(|name| (name, &[1][..])).collect::<Vec<_>>()).into()
    });
    let config = ConsumerConfig::new([("bootstrap.servers", "memory:9001")]).unwrap();
    let consumer = Consumer::with_connector(config, Box::new(nodes.clone()));
    let partitions = ["a", "b"].map(|topic| TopicPartition::new(topic, 0));
    assert!(tokio::time::timeout(SECOND, consumer.end_offsets(&partitions)).await.is_err());
    assert_eq!(nodes.keys(), [ApiKey::Metadata, ApiKey::ListOffsets]);
}

#[tokio::test(start_paused = true)]
async fn waker_ends_a_waiting_poll() {
    let broker = Broker::new(&[&[]]);
    let mut consumer = broker.consumer(&GROUP);
    consumer.subscribe([TOPIC]).await.unwrap();
    let waker = consumer.waker();
    tokio::spawn(async move {
        tokio::time::sleep(SECOND).await;
        waker.wake();
    });
    assert!(matches!(consumer.poll(Duration::MAX).await, Err(ConsumerError::Woken)));
    assert!(consumer.poll(Duration::ZERO).await.unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn waker_does_not_interrupt_close() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&GROUP);
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    consumer.waker().wake();
    consumer.close(SECOND).await.unwrap();
    assert_eq!(broker.state.lock().committed, [(0, 1)].into());
}

#[tokio::test(start_paused = true)]
async fn commit_returns_only_its_own_errors() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&[GROUP[0], ("auto.offset.reset", "none")]);
    consumer.partitions_for(TOPIC).await.unwrap();
    consumer.assign([partition(0)]).await.unwrap();
    consumer.seek(&partition(0), Offset(9)).unwrap();
    consumer.poll(Duration::ZERO).await.unwrap();
    assert_eq!(broker.count(ApiKey::Fetch), 0);
    consumer.commit_sync().await.unwrap();
    assert_eq!(broker.count(ApiKey::Fetch), 1);
    assert!(matches!(consumer.poll(SECOND).await, Err(ConsumerError::OutOfRange { .. })));
}
