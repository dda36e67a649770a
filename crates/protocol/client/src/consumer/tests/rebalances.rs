//! Rebalances of a classic group.

use bytes::Bytes;

use super::*;
use crate::consumer::group::Rebalance;

#[tokio::test(start_paused = true)]
async fn rebalance_is_retried_after_errors() {
    let broker = Broker::new(&[&["a"]]);
    broker.fail(ApiKey::FindCoordinator, &[ErrorCode::CoordinatorNotAvailable]);
    broker.fail(ApiKey::JoinGroup, &[ErrorCode::CoordinatorLoadInProgress, ErrorCode::NotCoordinator]);
    broker.fail(ApiKey::SyncGroup, &[ErrorCode::RebalanceInProgress, ErrorCode::UnknownMemberId]);
    broker.fail(ApiKey::OffsetFetch, &[ErrorCode::CoordinatorLoadInProgress]);
    let mut consumer = broker.consumer(&GROUP);
    consumer.subscribe([TOPIC]).await.unwrap();
    assert_eq!(read(&mut consumer, 1).await, ["0:a"]);
    // Refused twice, assigned an id, interrupted, unknown, assigned an id again.
    assert_eq!(broker.state.lock().joins, ["", "", "", "member", "member", "", "member"]);
}

#[tokio::test(start_paused = true)]
async fn unreadable_subscription_makes_leader_rejoin() {
    let broker = Broker::new(&[&["a"]]);
    broker.state.lock().subscriptions.push(Bytes::from_static(b"\0\x01"));
    let mut consumer = broker.consumer(&GROUP);
    consumer.subscribe([TOPIC]).await.unwrap();
    let error = consumer.poll(SECOND).await.unwrap_err();
    assert!(error.to_string().contains("the subscription of member member is malformed"), "{error}");
    assert_eq!(read(&mut consumer, 1).await, ["0:a"]);
}

#[tokio::test(start_paused = true)]
async fn leader_that_is_removed_between_polls_rejoins() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&GROUP);
    consumer.subscribe([TOPIC]).await.unwrap();
    while !matches!(consumer.group.as_ref().unwrap().rebalance, Rebalance::Leading { .. }) {
        consumer.poll(Duration::ZERO).await.unwrap();
        tokio::time::sleep(SECOND).await;
    }

    broker.fail(ApiKey::Heartbeat, &[ErrorCode::UnknownMemberId]);
    tokio::time::sleep(4 * SECOND).await;

    assert_eq!(read(&mut consumer, 1).await, ["0:a"]);
    assert_eq!(broker.state.lock().joins, ["", "member", "", "member"]);
}

#[tokio::test(start_paused = true)]
async fn heartbeats_detect_rebalances() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&GROUP);
    let notes = Notes::default();
    consumer.set_listener(notes.clone());
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    tokio::time::sleep(10 * SECOND).await;
    assert_eq!(broker.count(ApiKey::Heartbeat), 3);
    broker.fail(ApiKey::Heartbeat, &[ErrorCode::RebalanceInProgress]);
    tokio::time::sleep(4 * SECOND).await;
    for _ in 0..5 {
        consumer.poll(SECOND).await.unwrap();
    }
    assert_eq!(broker.state.lock().generation, 2);
    assert_eq!(notes.taken(), ["assigned t-0", "revoked t-0", "assigned t-0"]);
    // The consumed offsets are committed before the partitions are revoked.
    assert_eq!(broker.state.lock().committed[&0], 1);

    broker.fail(ApiKey::Heartbeat, &[ErrorCode::UnknownMemberId]);
    tokio::time::sleep(4 * SECOND).await;
    for _ in 0..5 {
        consumer.poll(SECOND).await.unwrap();
    }
    assert_eq!(notes.taken(), ["lost t-0", "assigned t-0"]);
    assert_eq!(broker.state.lock().joins, ["", "member", "member", "", "member"]);
}

#[tokio::test(start_paused = true)]
async fn consumer_leaves_after_poll_timeout() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&[GROUP[0], GROUP[1], ("max.poll.interval.ms", "20000")]);
    let notes = Notes::default();
    consumer.set_listener(notes.clone());
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    tokio::time::sleep(30 * SECOND).await;
    assert_eq!(broker.count(ApiKey::LeaveGroup), 1);
    assert!(matches!(consumer.commit_sync().await, Err(ConsumerError::CommitFailed)));
    for _ in 0..5 {
        consumer.poll(SECOND).await.unwrap();
    }
    assert_eq!(notes.taken(), ["assigned t-0", "lost t-0", "assigned t-0"]);
}

#[tokio::test(start_paused = true)]
async fn waiting_poll_keeps_the_membership() {
    let broker = Broker::new(&[&["a"]]);
    broker.state.lock().given = Some(Vec::new());
    let settings = [GROUP[0], ("enable.auto.commit", "false"), ("max.poll.interval.ms", "2000")];
    let mut consumer = broker.consumer(&settings);
    consumer.subscribe([TOPIC]).await.unwrap();
    consumer.poll(60 * SECOND).await.unwrap();
    assert_eq!(broker.count(ApiKey::LeaveGroup), 0);
}

#[tokio::test(start_paused = true)]
async fn eager_listener_is_called_without_partitions() {
    let broker = Broker::new(&[&["a"]]);
    broker.state.lock().given = Some(Vec::new());
    let mut consumer = broker.consumer(&GROUP);
    let notes = Notes::default();
    consumer.set_listener(notes.clone());
    consumer.subscribe([TOPIC]).await.unwrap();
    consumer.poll(SECOND).await.unwrap();
    consumer.enforce_rebalance("a test").unwrap();
    consumer.poll(SECOND).await.unwrap();
    assert_eq!(notes.taken(), ["assigned ", "revoked ", "assigned "]);
}

#[tokio::test(start_paused = true)]
async fn cooperative_member_keeps_its_partitions() {
    let broker = Broker::new(&[&["a"]]);
    let strategy = ("partition.assignment.strategy", "cooperative-sticky");
    let mut consumer = broker.consumer(&[GROUP[0], GROUP[1], strategy]);
    let notes = Notes::default();
    consumer.set_listener(notes.clone());
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    consumer.enforce_rebalance("a test").unwrap();
    for _ in 0..3 {
        consumer.poll(SECOND).await.unwrap();
    }
    assert_eq!(broker.state.lock().generation, 2);
    assert_eq!(notes.taken(), ["assigned t-0", "assigned "]);
}

/// A listener that records its calls and takes a second for each.
pub(super) struct Slow(pub(super) Notes);

impl RebalanceListener for Slow {
    fn assigned<'a>(&'a mut self, _: &'a mut Consumer, partitions: &'a [TopicPartition]) -> Listening<'a> {
        self.0.note("assigned", partitions);
        Box::pin(tokio::time::sleep(SECOND))
    }

    fn revoked<'a>(&'a mut self, _: &'a mut Consumer, partitions: &'a [TopicPartition]) -> Listening<'a> {
        self.0.note("revoked", partitions);
        Box::pin(tokio::time::sleep(SECOND))
    }
}

/// A listener that takes a second, in which a record is written, and then commits.
struct Thorough(Broker);

impl RebalanceListener for Thorough {
    fn assigned<'a>(&'a mut self, consumer: &'a mut Consumer, _: &'a [TopicPartition]) -> Listening<'a> {
        Box::pin(async move {
            self.0.state.lock().partitions[0].push("b".to_owned());
            tokio::time::sleep(SECOND).await;
            consumer.commit_sync().await.unwrap();
        })
    }
}

#[tokio::test(start_paused = true)]
async fn consuming_continues_after_commit_in_listener() {
    let broker = Broker::new(&[&["a"]]);
    let strategy = ("partition.assignment.strategy", "cooperative-sticky");
    let mut consumer = broker.consumer(&[GROUP[0], GROUP[1], strategy]);
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    consumer.set_listener(Thorough(broker));
    consumer.enforce_rebalance("a test").unwrap();
    // The response to the last fetch arrives while the listener runs.
    let records = tokio::time::timeout(2 * SECOND, consumer.poll(9 * SECOND)).await;
    assert_eq!(records.unwrap().unwrap().count(), 1);
}

/// A listener that unsubscribes when partitions are revoked.
struct Leaver;

impl RebalanceListener for Leaver {
    fn revoked<'a>(&'a mut self, consumer: &'a mut Consumer, _: &'a [TopicPartition]) -> Listening<'a> {
        Box::pin(async move { consumer.unsubscribe().await.unwrap() })
    }
}

#[tokio::test(start_paused = true)]
async fn listener_may_unsubscribe() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&GROUP);
    consumer.set_listener(Leaver);
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    consumer.enforce_rebalance("a test").unwrap();
    consumer.poll(SECOND).await.unwrap();
    assert_eq!(broker.count(ApiKey::LeaveGroup), 1);
    assert_eq!(broker.state.lock().joins, ["", "member"]);
}

#[tokio::test(start_paused = true)]
async fn old_leave_group_names_one_member() {
    let broker = Broker::new(&[&["a"]]);
    broker.nodes.set_versions(ApiKey::LeaveGroup, 0, 2);
    let mut consumer = broker.consumer(&GROUP);
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    consumer.close(SECOND).await.unwrap();
    let left = broker.nodes.log().into_iter().find_map(|asked| match asked.body {
        RequestBody::LeaveGroup(request) => Some(request.member_id),
        _ => None,
    });
    assert_eq!(left.as_deref(), Some("member"));
}

#[tokio::test(start_paused = true)]
async fn close_does_not_wait_for_a_lost_cluster() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&GROUP);
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    broker.nodes.set_down(9001, true);
    consumer.client().close();
    // The heartbeats notice that.
    tokio::time::sleep(5 * SECOND).await;
    tokio::time::timeout(SECOND, consumer.unsubscribe()).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn new_subscription_while_joining_joins_once() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&GROUP);
    consumer.subscribe([TOPIC]).await.unwrap();
    consumer.poll(Duration::ZERO).await.unwrap();
    consumer.unsubscribe().await.unwrap();
    consumer.subscribe([TOPIC]).await.unwrap();
    assert_eq!(read(&mut consumer, 1).await, ["0:a"]);
    assert_eq!(broker.state.lock().joins, ["", "member"]);
}

#[tokio::test(start_paused = true)]
async fn rebalance_does_not_wait_for_an_unsent_commit() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&GROUP);
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    // The commit before the rebalance waits for this one, after which the consumer is not a member any more.
    broker.fail(ApiKey::OffsetCommit, &[ErrorCode::CoordinatorLoadInProgress, ErrorCode::IllegalGeneration]);
    consumer.commit_async(None).unwrap();
    consumer.enforce_rebalance("a test").unwrap();
    for _ in 0..3 {
        consumer.poll(SECOND).await.unwrap();
    }
    assert_eq!(broker.state.lock().generation, 2);
}

#[tokio::test(start_paused = true)]
async fn rebalance_does_not_wait_for_a_deleted_topic() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&GROUP);
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    broker.fail(ApiKey::OffsetCommit, &[ErrorCode::UnknownTopicOrPartition; 100]);
    consumer.enforce_rebalance("a test").unwrap();
    for _ in 0..3 {
        consumer.poll(SECOND).await.unwrap();
    }
    assert_eq!(broker.state.lock().generation, 2);
    // A commit whose caller waits is retried, as the topic may be new.
    broker.fail(ApiKey::OffsetCommit, &[ErrorCode::UnknownTopicOrPartition]);
    consumer.commit_sync().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn late_commit_does_not_reset_the_next_generation() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&[GROUP[0], GROUP[1], ("enable.auto.commit", "false")]);
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    // It is retried in the next generation.
    let mut errors = vec![ErrorCode::CoordinatorLoadInProgress; 5];
    errors.push(ErrorCode::IllegalGeneration);
    broker.fail(ApiKey::OffsetCommit, &errors);
    consumer.commit_async(None).unwrap();
    consumer.enforce_rebalance("a test").unwrap();
    for _ in 0..9 {
        consumer.poll(SECOND).await.unwrap();
    }
    assert_eq!(broker.count(ApiKey::OffsetCommit), errors.len());
    assert_eq!(broker.state.lock().generation, 2);
}

#[tokio::test(start_paused = true)]
async fn rebalance_continues_after_dropped_polls() {
    let broker = Broker::new(&[&["a"], &["b"]]);
    let strategy = ("partition.assignment.strategy", "cooperative-sticky");
    let mut consumer = broker.consumer(&[GROUP[0], GROUP[1], strategy]);
    let notes = Notes::default();
    consumer.set_listener(Slow(notes.clone()));
    let drop_polls_until_told = async |consumer: &mut Consumer| {
        while notes.lines.lock().is_empty() {
            let _ = tokio::time::timeout(SECOND / 10, consumer.poll(SECOND)).await;
        }
    };

    consumer.subscribe([TOPIC]).await.unwrap();
    drop_polls_until_told(&mut consumer).await;
    assert_eq!(read(&mut consumer, 2).await.len(), 2);
    assert_eq!(notes.taken(), ["assigned t-0,t-1"; 2]);

    broker.state.lock().given = Some(vec![0]);
    consumer.enforce_rebalance("a test").unwrap();
    drop_polls_until_told(&mut consumer).await;
    for _ in 0..3 {
        consumer.poll(SECOND).await.unwrap();
    }
    assert_eq!(consumer.assignment(), [partition(0)].into());
    // It has rejoined, so that other members get the revoked partitions.
    assert_eq!(broker.state.lock().generation, 3);
    assert_eq!(notes.taken(), ["revoked t-1", "revoked t-1", "assigned ", "assigned "]);
}

#[tokio::test(start_paused = true)]
async fn leader_notices_new_partitions() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&[GROUP[0], GROUP[1], ("metadata.max.age.ms", "5000")]);
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    broker.state.lock().partitions.push(vec!["b".to_owned()]);
    assert_eq!(read(&mut consumer, 1).await, ["1:b"]);
    assert_eq!(consumer.assignment(), [partition(0), partition(1)].into());
}

#[tokio::test(start_paused = true)]
async fn static_members_stay_in_the_group_after_close() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&[GROUP[0], GROUP[1], ("group.instance.id", "i")]);
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    consumer.close(SECOND).await.unwrap();
    assert_eq!(broker.count(ApiKey::LeaveGroup), 0);
}

#[tokio::test(start_paused = true)]
async fn fenced_member_gets_an_error() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&[GROUP[0], GROUP[1], ("group.instance.id", "i")]);
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    broker.fail(ApiKey::Heartbeat, &[ErrorCode::FencedInstanceId]);
    tokio::time::sleep(4 * SECOND).await;
    let error = consumer.poll(SECOND).await.unwrap_err();
    assert!(error.to_string().contains("FENCED_INSTANCE_ID"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn removed_member_names_itself_in_transactions() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&GROUP);
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;

    broker.fail(ApiKey::Heartbeat, &[ErrorCode::UnknownMemberId]);
    tokio::time::sleep(10 * SECOND).await;
    assert!(consumer.group.as_ref().unwrap().membership.look(|member| member.generation().is_none()));

    let metadata = consumer.group_metadata().unwrap();
    assert_eq!((metadata.generation_id, metadata.member_id.as_str()), (1, "member"));
}
