//! Start positions and changes of leaders, with several nodes.

use ottla_record::LeaderEpoch;
use ottla_wire::api::ResponseBody;

use super::super::testing::answer;
use super::*;

/// Two nodes that lead one partition each. The second one does not respond to requests with `key`.
fn half_silent(key: ApiKey) -> Broker {
    let mut broker = Broker::new(&[&["a"], &["b"]]);
    let state = Arc::clone(&broker.state);
    broker.nodes = Nodes::new(move |asked| match asked.key {
        ApiKey::Metadata => metadata(2, &[(TOPIC, &[1, 2])]).into(),
        other if other == key && asked.port == 9002 => Answer::Nothing,
        _ => answer(&mut state.lock(), asked),
    });
    broker
}

#[tokio::test(start_paused = true)]
async fn silent_leader_does_not_delay_other_resets() {
    let broker = half_silent(ApiKey::ListOffsets);
    let mut consumer = broker.consumer(&[GROUP[1]]);
    consumer.assign([partition(0), partition(1)]).await.unwrap();
    let first = tokio::time::timeout(SECOND, read(&mut consumer, 1)).await;
    assert_eq!(first.unwrap(), ["0:a"]);
}

#[tokio::test(start_paused = true)]
async fn silent_leader_does_not_delay_other_validations() {
    let broker = half_silent(ApiKey::OffsetForLeaderEpoch);
    let mut consumer = broker.consumer(&[]);
    consumer.partitions_for(TOPIC).await.unwrap();
    consumer.assign([partition(0), partition(1)]).await.unwrap();
    let start = OffsetAndMetadata { leader_epoch: Some(LeaderEpoch(0)), ..OffsetAndMetadata::new(Offset(0)) };
    for number in 0..2 {
        consumer.seek_to(&partition(number), &start).unwrap();
    }
    let first = tokio::time::timeout(SECOND, read(&mut consumer, 1)).await;
    assert_eq!(first.unwrap(), ["0:a"]);
}

#[tokio::test(start_paused = true)]
async fn by_duration_keeps_record_written_meanwhile() {
    let mut broker = Broker::new(&[&["old"]]);
    let state = Arc::clone(&broker.state);
    broker.nodes = Nodes::new(move |asked| {
        let mut state = state.lock();
        let mut answered = answer(&mut state, asked);
        if let (RequestBody::ListOffsets(request), Answer::Body(body)) = (&asked.body, &mut answered)
            && request.topics[0].partitions[0].timestamp >= 0
            && let ResponseBody::ListOffsets(response) = &mut **body
        {
            // No record is that young, but the next one is written right after the response.
            response.topics[0].partitions[0].offset = -1;
            state.partitions[0].push("new".to_owned());
        }
        answered
    });
    let mut consumer = broker.consumer(&[("auto.offset.reset", "by_duration:PT1H")]);
    consumer.assign([partition(0)]).await.unwrap();
    assert_eq!(read(&mut consumer, 1).await, ["0:new"]);
}

#[tokio::test(start_paused = true)]
async fn unexpected_list_offsets_error_is_retried() {
    let broker = Broker::new(&[&["a"]]);
    let unexpected = [ErrorCode::InvalidRequest, ErrorCode::UnknownServerError, ErrorCode::PolicyViolation];
    broker.fail(ApiKey::ListOffsets, &unexpected);
    let mut consumer = broker.consumer(&[GROUP[1]]);
    consumer.assign([partition(0)]).await.unwrap();
    assert_eq!(read(&mut consumer, 1).await, ["0:a"]);
    broker.fail(ApiKey::ListOffsets, &unexpected);
    let ends = consumer.end_offsets(&[partition(0)]).await.unwrap();
    assert_eq!(ends[&partition(0)], Offset(1));

    broker.fail(ApiKey::ListOffsets, &[ErrorCode::TopicAuthorizationFailed]);
    let error = consumer.end_offsets(&[partition(0)]).await.unwrap_err();
    assert!(error.to_string().starts_with("TOPIC_AUTHORIZATION_FAILED"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn bounded_polls_leave_later_records() {
    let broker = Broker::new(&[&["a", "b", "c"], &["d"]]);
    let mut consumer = broker.consumer(&[GROUP[1]]);
    consumer.assign([partition(0), partition(1)]).await.unwrap();

    for (ends, expected) in [([2, 0], "ab"), ([2, 1], "d"), ([3, 1], "c")] {
        assert!(consumer.wait_for_progress(SECOND).await.unwrap());
        let ends = (0..).map(partition).zip(ends.map(Offset)).collect();
        let mut values = Vec::<u8>::new();
        while let Some(records) = consumer.poll_before(&ends, SECOND).await.unwrap() {
            values.extend(records.iter().flat_map(|record| record.value().unwrap()));
        }
        assert_eq!(values, expected.as_bytes());
    }
}
