//! Reconciliation in the consumer protocol.

use ottla_wire::api::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;

use super::*;

const MEMBER: [(&str, &str); 3] = [GROUP[0], GROUP[1], ("group.protocol", "consumer")];

fn heartbeats(broker: &Broker) -> Vec<ConsumerGroupHeartbeatRequest> {
    let request = |asked: crate::testing::Asked| match asked.body {
        RequestBody::ConsumerGroupHeartbeat(request) => Some(request),
        _ => None,
    };
    broker.nodes.log().into_iter().filter_map(request).collect()
}

async fn poll_seconds(consumer: &mut Consumer, seconds: u32) {
    for _ in 0..seconds {
        consumer.poll(SECOND).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn consumer_protocol_member_joins_and_leaves() {
    let broker = Broker::new(&[&["a", "b"], &["c"]]);
    let mut consumer = broker.consumer(&MEMBER);
    let notes = Notes::default();
    consumer.set_listener(notes.clone());
    consumer.subscribe([TOPIC]).await.unwrap();
    let mut all = read(&mut consumer, 3).await;
    all.sort();
    assert_eq!(all, ["0:a", "0:b", "1:c"]);
    let metadata = consumer.group_metadata().unwrap();
    assert_eq!((metadata.generation_id, metadata.member_id.len()), (1, 22));
    consumer.close(SECOND).await.unwrap();
    assert_eq!(broker.state.lock().committed, [(0, 2), (1, 1)].into());
    assert_eq!(notes.taken(), ["assigned t-0,t-1", "revoked t-0,t-1"]);
    assert_eq!(heartbeats(&broker).last().unwrap().member_epoch, -1);
    assert_eq!(broker.count(ApiKey::JoinGroup), 0);
}

#[tokio::test(start_paused = true)]
async fn member_keeps_other_partitions_after_revocation() {
    let broker = Broker::new(&[&["a"], &["b"]]);
    let mut consumer = broker.consumer(&MEMBER);
    let notes = Notes::default();
    consumer.set_listener(notes.clone());
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 2).await;
    broker.state.lock().given = Some(vec![0]);
    poll_seconds(&mut consumer, 3).await;
    assert_eq!(consumer.assignment(), [partition(0)].into());
    assert_eq!(notes.taken(), ["assigned t-0,t-1", "revoked t-1", "assigned "]);
    // The consumed offset is committed before the partition is revoked.
    assert_eq!(broker.state.lock().committed[&1], 1);
    let acknowledged = heartbeats(&broker).into_iter().filter_map(|request| request.topic_partitions).last();
    assert_eq!(acknowledged.unwrap()[0].partitions, [0]);

    broker.state.lock().partitions[0].push("c".to_owned());
    broker.state.lock().partitions[1].push("d".to_owned());
    assert_eq!(read(&mut consumer, 1).await, ["0:c"]);
    broker.state.lock().given = None;
    assert_eq!(read(&mut consumer, 1).await, ["1:d"]);
    assert_eq!(notes.taken(), ["assigned t-1"]);
}

#[tokio::test(start_paused = true)]
async fn fenced_member_loses_its_partitions_and_rejoins() {
    for code in [ErrorCode::FencedMemberEpoch, ErrorCode::UnknownMemberId] {
        let broker = Broker::new(&[&["a"]]);
        let mut consumer = broker.consumer(&MEMBER);
        let notes = Notes::default();
        consumer.set_listener(notes.clone());
        consumer.subscribe([TOPIC]).await.unwrap();
        read(&mut consumer, 1).await;
        consumer.commit_sync().await.unwrap();
        broker.fail(ApiKey::ConsumerGroupHeartbeat, &[code]);
        tokio::time::sleep(2 * SECOND).await;
        assert!(matches!(consumer.commit_sync().await, Err(ConsumerError::CommitFailed)));
        broker.state.lock().partitions[0].push("b".to_owned());
        assert_eq!(read(&mut consumer, 1).await, ["0:b"]);
        assert_eq!(notes.taken(), ["assigned t-0", "lost t-0", "assigned t-0"]);
        assert_eq!(heartbeats(&broker).iter().filter(|request| request.member_epoch == 0).count(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn commit_with_stale_epoch_is_retried() {
    let broker = Broker::new(&[&["a"], &[]]);
    broker.state.lock().given = Some(vec![0]);
    let mut consumer = broker.consumer(&MEMBER);
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    // The epoch increases with the next heartbeat.
    broker.state.lock().given = Some(vec![0, 1]);
    broker.fail(ApiKey::OffsetCommit, &[ErrorCode::StaleMemberEpoch; 11]);
    consumer.commit_sync().await.unwrap();
    let epoch = |asked: crate::testing::Asked| match asked.body {
        RequestBody::OffsetCommit(request) => Some(request.generation_id_or_member_epoch),
        _ => None,
    };
    let epochs: Vec<_> = broker.nodes.log().into_iter().filter_map(epoch).collect();
    assert_eq!((epochs.first(), epochs.last()), (Some(&1), Some(&2)));
    assert_eq!(broker.state.lock().committed[&0], 1);
}

#[tokio::test(start_paused = true)]
async fn offset_fetch_names_the_member_epoch() {
    let broker = Broker::new(&[&["a"]]);
    broker.fail(ApiKey::OffsetFetch, &[ErrorCode::StaleMemberEpoch]);
    let mut consumer = broker.consumer(&MEMBER);
    consumer.subscribe([TOPIC]).await.unwrap();
    assert_eq!(read(&mut consumer, 1).await, ["0:a"]);
    let asked = broker.nodes.log().into_iter().find_map(|asked| match asked.body {
        RequestBody::OffsetFetch(request) => Some(request.groups[0].clone()),
        _ => None,
    });
    let asked = asked.unwrap();
    assert_eq!((asked.member_epoch, asked.member_id.unwrap().len()), (1, 22));
}

#[tokio::test(start_paused = true)]
async fn late_poll_loses_the_partitions() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&[MEMBER[0], MEMBER[1], MEMBER[2], ("max.poll.interval.ms", "20000")]);
    let notes = Notes::default();
    consumer.set_listener(notes.clone());
    consumer.subscribe([TOPIC]).await.unwrap();
    read(&mut consumer, 1).await;
    // A waiting poll keeps the member alive.
    consumer.poll(60 * SECOND).await.unwrap();
    tokio::time::sleep(30 * SECOND).await;
    assert_eq!(heartbeats(&broker).last().unwrap().member_epoch, -1);
    poll_seconds(&mut consumer, 2).await;
    assert_eq!(notes.taken(), ["assigned t-0", "lost t-0", "assigned t-0"]);
}

#[tokio::test(start_paused = true)]
async fn brokers_evaluate_a_pattern() {
    let broker = Broker::new(&[&["a"]]);
    let mut consumer = broker.consumer(&MEMBER);
    consumer.subscribe_broker_pattern(&SubscriptionPattern::new("t.*")).unwrap();
    assert_eq!(read(&mut consumer, 1).await, ["0:a"]);
    assert_eq!(heartbeats(&broker)[0].subscribed_topic_regex.as_deref(), Some("t.*"));
    assert!(consumer.subscription().is_empty());
    assert!(matches!(consumer.subscribe([TOPIC]).await, Err(ConsumerError::MixedSubscription)));

    broker.fail(ApiKey::ConsumerGroupHeartbeat, &[ErrorCode::InvalidRegularExpression]);
    tokio::time::sleep(2 * SECOND).await;
    let error = consumer.poll(SECOND).await.unwrap_err();
    assert!(error.to_string().contains("INVALID_REGULAR_EXPRESSION"), "{error}");

    let mut classic = broker.consumer(&GROUP);
    let error = classic.subscribe_broker_pattern(&SubscriptionPattern::new("t")).unwrap_err();
    assert!(error.to_string().contains("group.protocol=consumer"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn unknown_topic_ids_wait_for_metadata() {
    let broker = Broker::new(&[&["a"]]);
    broker.state.lock().is_topic_new = true;
    let mut consumer = broker.consumer(&MEMBER);
    consumer.subscribe_broker_pattern(&SubscriptionPattern::new("t")).unwrap();
    poll_seconds(&mut consumer, 5).await;
    assert!(consumer.assignment().is_empty());
    broker.state.lock().is_topic_new = false;
    assert_eq!(read(&mut consumer, 1).await, ["0:a"]);
}

#[tokio::test(start_paused = true)]
async fn refused_member_reports_the_error_and_retries() {
    let broker = Broker::new(&[&["a"]]);
    broker.fail(ApiKey::ConsumerGroupHeartbeat, &[ErrorCode::UnreleasedInstanceId]);
    let mut consumer = broker.consumer(&[MEMBER[0], MEMBER[1], MEMBER[2], ("group.instance.id", "i")]);
    consumer.subscribe([TOPIC]).await.unwrap();
    let error = consumer.poll(SECOND).await.unwrap_err();
    assert!(error.to_string().contains("UNRELEASED_INSTANCE_ID"), "{error}");
    assert_eq!(read(&mut consumer, 1).await, ["0:a"]);
    consumer.close(SECOND).await.unwrap();
    assert_eq!(heartbeats(&broker).last().unwrap().member_epoch, -2);
}

#[tokio::test(start_paused = true)]
async fn listener_is_called_again_after_dropped_poll() {
    let broker = Broker::new(&[&["a"], &["b"]]);
    let mut consumer = broker.consumer(&MEMBER);
    let notes = Notes::default();
    consumer.set_listener(rebalances::Slow(notes.clone()));
    consumer.subscribe([TOPIC]).await.unwrap();
    while notes.lines.lock().is_empty() {
        let _ = tokio::time::timeout(SECOND / 10, consumer.poll(SECOND)).await;
    }
    assert_eq!(read(&mut consumer, 2).await.len(), 2);
    assert_eq!(notes.taken(), ["assigned t-0,t-1"; 2]);
}
