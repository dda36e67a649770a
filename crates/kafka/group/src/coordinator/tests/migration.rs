//! Online migration between the classic and the consumer protocol.

use ottla_wire::protocol::consumer_assignment::{ConsumerProtocolAssignment, TopicPartition};

use super::consumers::{beat, join, with};
use super::*;
use crate::ConsumerGroupState;

fn assignment(partitions: &[i32], user_data: Option<Bytes>) -> Bytes {
    let topic = TopicPartition { topic: "t".into(), partitions: partitions.to_vec() };
    let message = ConsumerProtocolAssignment { assigned_partitions: vec![topic], user_data };
    let mut bytes = BytesMut::new();
    bytes.put_i16(3);
    message.encode(3, &mut bytes).unwrap();
    bytes.freeze()
}

/// Partitions of `t` in an assignment.
fn read(mut bytes: Bytes) -> Vec<i32> {
    assert_eq!(bytes::Buf::get_i16(&mut bytes), 3);
    let assignment = ConsumerProtocolAssignment::decode_prefix(&mut bytes, 3).unwrap();
    assignment.assigned_partitions.into_iter().flat_map(|topic| topic.partitions).collect()
}

impl Scene {
    /// A classic group whose only member owns both partitions of `t`.
    fn classic(&mut self, user_data: Option<Bytes>) -> KafkaString {
        self.put_topic("t", 2);
        let (member, token) = self.join_new("g", &[("range", "t")]);
        self.pass(3_000);
        assert_eq!(self.joined(token).generation_id, 1);
        let token = self.token();
        let given = SyncGroupRequestAssignment {
            member_id: member.clone(),
            assignment: assignment(&[0, 1], user_data),
            ..SyncGroupRequestAssignment::default()
        };
        let request = SyncGroupRequest {
            group_id: "g".into(),
            generation_id: 1,
            member_id: member.clone(),
            assignments: vec![given],
            ..SyncGroupRequest::default()
        };
        let outcome = self.coordinator.handle_sync_group(self.now.into(), &request, token);
        self.settle(outcome);
        assert_eq!(self.synced(token).error_code, 0);
        member
    }

    /// Rejoins with these partitions and syncs; returns the generation and the assigned partitions.
    fn rejoin_classic(&mut self, member: &KafkaString, owned: &[i32]) -> (i32, Vec<i32>) {
        let mut request = join_request("g", member, &[("range", "t")]);
        let mut bytes = BytesMut::new();
        bytes.put_i16(3);
        let subscription = ConsumerProtocolSubscription {
            topics: vec!["t".into()],
            owned_partitions: vec![ottla_wire::protocol::consumer_subscription::TopicPartition {
                topic: "t".into(),
                partitions: owned.to_vec(),
            }],
            ..ConsumerProtocolSubscription::default()
        };
        subscription.encode(3, &mut bytes).unwrap();
        request.protocols[0].metadata = bytes.freeze();
        let token = self.send_join(LATEST_JOIN, &request);
        let joined = self.joined(token);
        assert_eq!(joined.error_code, 0);
        let token = self.send_sync("g", member, joined.generation_id, &[]);
        let synced = self.synced(token);
        assert_eq!(synced.error_code, 0);
        (joined.generation_id, read(synced.assignment))
    }
}

#[test]
fn classic_group_is_converted_and_back() {
    let mut scene = Scene::new();
    let classic = scene.classic(None);
    assert_eq!(scene.respond(&join("new", &["t"])), (2, Some(vec![])));
    assert_eq!(scene.consumer_state(), ConsumerGroupState::Reconciling);
    // The classic member rejoins twice: with all its partitions, to learn what to revoke, and without the revoked ones.
    assert_eq!(scene.heartbeat("g", &classic, 1), ErrorCode::RebalanceInProgress);
    let (generation, left) = scene.rejoin_classic(&classic, &[0, 1]);
    assert_eq!((generation, left.len()), (1, 1));
    assert_eq!(scene.heartbeat("g", &classic, 1), ErrorCode::RebalanceInProgress);
    assert_eq!(scene.rejoin_classic(&classic, &left), (2, left.clone()));
    assert_eq!(scene.heartbeat("g", &classic, 2), ErrorCode::None);
    assert_eq!(scene.respond(&beat("new", 2)).1.map(|partitions| partitions.len()), Some(1));
    let mut reloaded = scene.reload();
    assert_eq!(reloaded.heartbeat("g", &classic, 2), ErrorCode::None);

    // When the last consumer leaves, the group becomes a classic one again and rebalances.
    scene.respond(&beat("new", -1));
    assert_eq!(scene.state("g"), "PreparingRebalance");
    let token = scene.join_again("g", &classic, &[("range", "t")]);
    assert_eq!(scene.joined(token).generation_id, 3);
    assert_eq!(scene.reload().state("g"), "Stable");
}

#[test]
fn waiting_classic_members_rejoin_after_conversion() {
    let mut scene = Scene::new();
    scene.put_topic("t", 1);
    let (member, token) = scene.join_new("g", &[("range", "t")]);
    scene.respond(&join("new", &["t"]));
    assert_eq!(scene.joined(token).error_code, ErrorCode::RebalanceInProgress.number());
    scene.rejoin_classic(&member, &[]);
}

#[test]
fn classic_group_with_user_data_is_not_converted() {
    let mut scene = Scene::new();
    scene.classic(Some(Bytes::from_static(b"mine")));
    let end = scene.log.len();
    assert_eq!(scene.send_beat(&join("new", &["t"])).error_code, ErrorCode::GroupIdNotFound.number());
    assert_eq!((scene.state("g"), scene.log.len()), ("Stable", end));
}

#[test]
fn migration_policy_prevents_conversion() {
    let with_policy =
        |policy| Scene::with(GroupCoordinatorConfig { consumer_group_migration_policy: policy, ..config() });
    let mut scene = with_policy(MigrationPolicy::Downgrade);
    scene.classic(None);
    assert_eq!(scene.send_beat(&join("new", &["t"])).error_code, ErrorCode::GroupIdNotFound.number());

    let mut scene = with_policy(MigrationPolicy::Upgrade);
    scene.classic(None);
    scene.respond(&join("new", &["t"]));
    scene.respond(&beat("new", -1));
    assert_eq!(scene.consumer_state(), ConsumerGroupState::Assigning);

    let mut scene = with_policy(MigrationPolicy::Disabled);
    scene.respond(&join("new", &["t"]));
    let token = scene.send_join(LATEST_JOIN, &join_request("g", "", &[("range", "t")]));
    assert_eq!(scene.joined(token).error_code, ErrorCode::InconsistentGroupProtocol.number());
}

#[test]
fn classic_member_replaces_static_consumer_without_expression() {
    let mut scene = Scene::new();
    scene.put_topic("t", 2);
    let mut request = join("new", &[]);
    (request.instance_id, request.subscribed_topic_regex) = (Some("i".into()), Some("t.*".into()));
    scene.respond(&request);
    assert_eq!(scene.respond(&with("new", 1, &[])), (2, Some(vec![0, 1])));
    scene.respond(&join("other", &["t"]));
    let mut request = join_request("g", "", &[("range", "t")]);
    request.group_instance_id = Some("i".into());
    let token = scene.send_join(LATEST_JOIN, &request);
    let joined = scene.joined(token);
    assert_eq!(joined.error_code, 0);
    let member = scene.coordinator.consumer_group("g").unwrap().member(&joined.member_id).unwrap();
    assert_eq!((member.expression.as_str(), member.is_classic()), ("", true));
    let forgotten = scene.log.iter().filter(|record| record.key.key() == 16 && record.value.is_none());
    assert_eq!(forgotten.count(), 1);
}

#[test]
fn group_is_converted_when_last_consumer_returns_as_classic() {
    let mut scene = Scene::new();
    scene.put_topic("t", 2);
    let mut request = join("new", &["t"]);
    request.instance_id = Some("i".into());
    assert_eq!(scene.respond(&request), (2, Some(vec![0, 1])));
    let mut request = join_request("g", "", &[("range", "t")]);
    request.group_instance_id = Some("i".into());
    let token = scene.send_join(LATEST_JOIN, &request);
    let joined = scene.joined(token);
    assert_eq!((joined.error_code, joined.generation_id, scene.state("g")), (0, 2, "Stable"));
    let token = scene.send_sync("g", &joined.member_id, 2, &[]);
    assert_eq!(read(scene.synced(token).assignment), [0, 1]);
    assert_eq!(scene.reload().state("g"), "Stable");
}
