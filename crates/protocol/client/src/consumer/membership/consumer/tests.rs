use ottla_wire::api::consumer_group_heartbeat::{Assignment, ResponseTopicPartitions};

use super::*;

const SECOND: Duration = Duration::from_secs(1);
const TOPIC: Uuid = Uuid::from_halves(0, 7);

fn member(instance_id: Option<&str>) -> (ConsumerMember, Instant) {
    let now = Instant::now();
    let settings = MemberSettings {
        group_id: "g".into(),
        instance_id: instance_id.map(KafkaString::from),
        rack: Some("r".into()),
        remote_assignor: Some("range".into()),
        session_timeout: 45 * SECOND,
        heartbeat_interval: 3 * SECOND,
        max_poll_interval: 300 * SECOND,
        retry_backoff: SECOND / 10,
    };
    let mut member = ConsumerMember::new(settings, Uuid::from_halves(1, 2), now);
    member.set_interest(&["t".into()].into(), None);
    (member, now)
}

fn sent(member: &mut ConsumerMember, now: Instant) -> (ConsumerGroupHeartbeatRequest, u64) {
    match member.heartbeat(now) {
        HeartbeatAction::Send(Heartbeat::Consumer(request, number)) => (request, number),
        other => panic!("no heartbeat but {other:?}"),
    }
}

fn answer(epoch: i32, partitions: Option<&[i32]>) -> ConsumerGroupHeartbeatResponse {
    let assignment = |partitions: &[i32]| Assignment {
        topic_partitions: vec![ResponseTopicPartitions {
            topic_id: TOPIC,
            partitions: partitions.to_vec(),
            ..Default::default()
        }],
        ..Default::default()
    };
    ConsumerGroupHeartbeatResponse {
        member_epoch: epoch,
        heartbeat_interval_ms: 5000,
        assignment: partitions.map(assignment),
        ..Default::default()
    }
}

fn beat(
    member: &mut ConsumerMember,
    now: Instant,
    answer: ConsumerGroupHeartbeatResponse,
) -> ConsumerGroupHeartbeatRequest {
    let (request, number) = sent(member, now);
    member.handle_heartbeat(now, number, Ok(answer));
    request
}

/// A member in epoch 3 that owns partition 0.
fn joined() -> (ConsumerMember, Instant) {
    let (mut member, now) = member(None);
    member.join();
    beat(&mut member, now, answer(3, Some(&[0])));
    let target = member.target().cloned().unwrap();
    member.acknowledge(target.partitions, Some(target.number));
    beat(&mut member, now, answer(3, None));
    (member, now)
}

fn fail(member: &mut ConsumerMember, now: Instant, code: ErrorCode) -> HeartbeatEffect {
    let (_, number) = sent(member, now);
    let response = ConsumerGroupHeartbeatResponse { error_code: code.number(), ..Default::default() };
    member.handle_heartbeat(now, number, Ok(response))
}

#[test]
fn later_heartbeats_contain_only_changes() {
    let (mut member, now) = member(None);
    assert_eq!(member.heartbeat(now), HeartbeatAction::Rest);
    member.join();
    let joining = beat(&mut member, now, answer(3, Some(&[0])));
    assert_eq!((joining.member_epoch, joining.rebalance_timeout_ms), (0, 300_000));
    assert_eq!(joining.subscribed_topic_names, Some(vec!["t".into()]));
    assert_eq!(joining.topic_partitions, Some(Vec::new()));
    assert_eq!((joining.rack_id, joining.server_assignor), (Some("r".into()), Some("range".into())));
    assert_eq!(joining.subscribed_topic_regex, None);

    assert_eq!(member.heartbeat(now), HeartbeatAction::WaitUntil(now + 5 * SECOND));
    let next = beat(&mut member, now + 5 * SECOND, answer(3, None));
    assert_eq!(next, member.bare_request(3));
}

#[test]
fn reached_target_is_acknowledged_at_once() {
    let (mut member, now) = joined();
    assert_eq!(member.target(), None);
    beat(&mut member, now + 5 * SECOND, answer(4, Some(&[0, 1])));
    let target = member.target().cloned().unwrap();
    member.acknowledge(target.partitions, Some(target.number));
    let (request, _) = sent(&mut member, now + 5 * SECOND);
    assert_eq!(request.member_epoch, 4);
    assert_eq!(request.topic_partitions.unwrap()[0].partitions, [0, 1]);
}

#[test]
fn returning_target_is_acknowledged_again() {
    // The coordinator waits for the end of the revocation that it requested in between.
    let (mut member, now) = joined();
    beat(&mut member, now + 5 * SECOND, answer(4, Some(&[])));
    beat(&mut member, now + 10 * SECOND, answer(5, Some(&[0])));
    assert_eq!(member.target().unwrap().partitions, [(TOPIC, [0].into())].into());
}

#[test]
fn heartbeat_after_error_is_complete() {
    let (mut member, now) = joined();
    let now = now + 5 * SECOND;
    assert!(!fail(&mut member, now, ErrorCode::CoordinatorLoadInProgress).has_coordinator_moved);
    assert_eq!(member.heartbeat(now), HeartbeatAction::WaitUntil(now + SECOND / 10));
    assert!(fail(&mut member, now + SECOND, ErrorCode::NotCoordinator).has_coordinator_moved);
    let (request, _) = sent(&mut member, now + 2 * SECOND);
    assert_eq!((request.member_epoch, request.rebalance_timeout_ms), (3, 300_000));
    assert_eq!(request.topic_partitions.unwrap()[0].partitions, [0]);
    assert_eq!(request.subscribed_topic_names, Some(vec!["t".into()]));
}

#[test]
fn fenced_members_rejoin_with_their_id() {
    for code in [ErrorCode::FencedMemberEpoch, ErrorCode::UnknownMemberId] {
        let (mut member, now) = joined();
        let id = member.generation().member_id;
        assert!(fail(&mut member, now + 5 * SECOND, code).is_news);
        assert!(member.is_outside() && member.generation().is_none());
        assert_eq!(member.polled(now).map_err(|error| error.code()), Ok(()));
        member.join();
        let (request, _) = sent(&mut member, now + 6 * SECOND);
        assert_eq!((request.member_epoch, request.member_id), (0, id));
        assert_eq!(request.topic_partitions, Some(Vec::new()));
    }
}

#[test]
fn fatal_errors_are_returned_by_poll() {
    let (mut member, now) = joined();
    assert!(fail(&mut member, now + 5 * SECOND, ErrorCode::UnsupportedAssignor).is_news);
    let error = member.polled(now).unwrap_err();
    assert_eq!(error.code(), ErrorCode::UnsupportedAssignor);
    assert!(member.is_outside());
    assert!(member.polled(now).is_ok());

    let (mut member, now) = joined();
    fail(&mut member, now + 5 * SECOND, ErrorCode::UnsupportedVersion);
    assert!(member.polled(now).unwrap_err().to_string().contains("group.protocol=classic"));

    // The member continues with the topics that it may read.
    let (mut member, now) = joined();
    fail(&mut member, now + 5 * SECOND, ErrorCode::TopicAuthorizationFailed);
    assert!(member.polled(now).is_err());
    assert!(member.is_joined());
}

#[test]
fn pattern_is_sent_and_removed() {
    let (mut member, now) = joined();
    member.set_interest(&BTreeSet::new(), Some(&"t.*".into()));
    let request = beat(&mut member, now, answer(4, None));
    assert_eq!(request.subscribed_topic_regex, Some("t.*".into()));
    assert_eq!(request.subscribed_topic_names, Some(Vec::new()));
    member.set_interest(&["t".into()].into(), None);
    fail(&mut member, now, ErrorCode::CoordinatorLoadInProgress);
    let request = beat(&mut member, now + SECOND, answer(4, None));
    assert_eq!(request.subscribed_topic_regex, Some(KafkaString::EMPTY));
}

#[test]
fn late_response_after_leaving_is_ignored() {
    let (mut member, now) = member(None);
    member.join();
    let (_, old) = sent(&mut member, now);
    assert!(matches!(member.leave(), Some(LeaveRequest::Consumer(request)) if request.member_epoch == -1));
    member.join();
    let (_, new) = sent(&mut member, now);
    member.handle_heartbeat(now, old, Ok(answer(3, Some(&[0]))));
    assert!(!member.is_joined());
    member.handle_heartbeat(now, new, Ok(answer(5, Some(&[1]))));
    assert_eq!(member.generation().id, 5);
}

#[test]
fn consumer_member_leaves_after_poll_timeout() {
    let (mut member, now) = joined();
    let HeartbeatAction::Leave(Some(LeaveRequest::Consumer(request))) = member.heartbeat(now + 300 * SECOND)
    else {
        panic!("still there")
    };
    assert_eq!(request.member_epoch, -1);
    assert!(member.is_outside());
}

#[test]
fn static_member_leaves_temporarily() {
    let (mut member, now) = member(Some("i"));
    assert_eq!(member.leave(), None);
    member.join();
    assert_eq!(beat(&mut member, now, answer(1, None)).instance_id, Some("i".into()));
    let Some(LeaveRequest::Consumer(request)) = member.leave() else { panic!("nothing to tell") };
    assert_eq!((request.member_epoch, request.instance_id), (-2, Some("i".into())));
}
