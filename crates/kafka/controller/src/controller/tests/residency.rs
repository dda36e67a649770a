//! Topics that must stay in their region. The simulator `residency` has random sequences.

use ottla_mirror::messages::{Action, MirrorRequest, Pair, SourceTopic};
use ottla_residency::{FEATURE, PLACEMENT, PREFIXES, STORE_RACK};
use ottla_wire::api::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use ottla_wire::api::create_partitions::{
    CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsTopic,
};
use ottla_wire::api::create_topics::CreatableTopicConfig;
use ottla_wire::api::{alter_configs, incremental_alter_configs as incremental};

use super::*;
use crate::image::ConfigResource;

/// Brokers 1 and 2 are in Europe, 3 is not, and 4 has no rack.
fn cluster() -> Cluster {
    let mut cluster = Cluster::new("ottla.remote.storage=/store\n", &[(METADATA_VERSION, 30)]);
    for (broker, rack) in (1..).zip([Some("eu-1"), Some("eu-2"), Some("us-1"), None]) {
        assert_code(restart(&mut cluster, broker, rack), ErrorCode::None);
        cluster.unfence(broker);
    }
    cluster
}

fn restart(cluster: &mut Cluster, broker: i32, rack: Option<&str>) -> i16 {
    let request = BrokerRegistrationRequest {
        rack: rack.map(Into::into),
        previous_broker_epoch: cluster.caught_up(broker).broker_epoch,
        ..registration(broker, cluster.next_offset.0 as u64)
    };
    cluster.register(&request).error_code
}

fn outcome(code: i16, message: Option<&str>) -> Result<(), String> {
    if code == 0 { Ok(()) } else { Err(message.unwrap_or_default().to_owned()) }
}

fn create(cluster: &mut Cluster, mut topic: CreatableTopic, placement: Option<&str>) -> Result<(), String> {
    let config = |value: &str| CreatableTopicConfig {
        name: PLACEMENT.into(),
        value: Some(value.into()),
        ..Default::default()
    };
    topic.configs.extend(placement.map(config));
    let result = &cluster.create(vec![topic]).topics[0];
    outcome(result.error_code, result.error_message.as_deref())
}

fn set(
    cluster: &mut Cluster,
    resource: &ConfigResource,
    key: &str,
    value: Option<&str>,
) -> Result<(), String> {
    alter(cluster, vec![change(resource, key, value)])
}

fn change(resource: &ConfigResource, key: &str, value: Option<&str>) -> incremental::AlterConfigsResource {
    let config = incremental::AlterableConfig {
        name: key.into(),
        config_operation: value.is_none().into(),
        value: value.map(Into::into),
        ..Default::default()
    };
    incremental::AlterConfigsResource {
        resource_type: resource.resource_type.id(),
        resource_name: resource.name.clone(),
        configs: vec![config],
        ..Default::default()
    }
}

/// The result for the first resource.
fn alter(cluster: &mut Cluster, resources: Vec<incremental::AlterConfigsResource>) -> Result<(), String> {
    let request = incremental::IncrementalAlterConfigsRequest { resources, ..Default::default() };
    let altered = cluster.controller.handle_incremental_alter_configs(cluster.now, &request, Via::Broker);
    let result = &cluster.apply(altered).responses[0];
    outcome(result.error_code, result.error_message.as_deref())
}

fn reassign(cluster: &mut Cluster, replicas: Option<&[i32]>) -> Result<(), String> {
    let partitions =
        vec![ReassignablePartition { replicas: replicas.map(<[i32]>::to_vec), ..Default::default() }];
    let topics = vec![ReassignableTopic { name: "t".into(), partitions, ..Default::default() }];
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    let altered = cluster.controller.handle_alter_partition_reassignments(cluster.now, &request);
    let result = &cluster.apply(altered).responses[0].partitions[0];
    outcome(result.error_code, result.error_message.as_deref())
}

fn key_of(cluster: &Cluster, topic: &str) -> Option<String> {
    cluster.image().configs().value(&ConfigResource::topic(topic), PLACEMENT).map(ToString::to_string)
}

fn brokers_of(cluster: &Cluster, topic: &str) -> Vec<i32> {
    let partitions = cluster.image().topics().topic_by_name(topic).unwrap().partitions.values();
    let brokers: std::collections::BTreeSet<i32> =
        partitions.flat_map(|partition| partition.replicas.clone()).collect();
    brokers.into_iter().collect()
}

#[track_caller]
fn assert_refused(result: Result<(), String>, words: &str) {
    let message = result.unwrap_err();
    assert!(message.contains(words), "{message}");
}

#[test]
fn new_topic_gets_only_brokers_of_its_region() {
    let cluster = &mut cluster();
    create(cluster, topic("t", 8, 2), Some("eu-*")).unwrap();
    assert_eq!(brokers_of(cluster, "t"), [1, 2]);
    assert_refused(create(cluster, topic("u", 1, 3), Some("eu-*")), "where 2 broker(s) can host replicas");
    assert_refused(create(cluster, topic("u", 1, 1), Some("ap-*")), "where 0 broker(s)");
    assert_refused(create(cluster, assigned("u", &[&[1, 3]]), Some("eu-*")), "broker 3 has rack us-1");
    assert_refused(create(cluster, assigned("u", &[&[4]]), Some("*")), "broker 4 has no rack");
    assert_refused(create(cluster, topic("u", 1, 1), Some("*-1")), "not a rack pattern");
}

#[test]
fn new_partitions_stay_in_the_region() {
    let cluster = &mut cluster();
    create(cluster, topic("t", 1, 1), Some("eu-*")).unwrap();
    let mut add = |count, broker: Option<i32>| {
        let assignments =
            broker.map(|id| vec![CreatePartitionsAssignment { broker_ids: vec![id], ..Default::default() }]);
        let topics =
            vec![CreatePartitionsTopic { name: "t".into(), count, assignments, ..Default::default() }];
        let request = CreatePartitionsRequest { topics, ..Default::default() };
        let added = cluster.controller.handle_create_partitions(cluster.now, &request);
        let result = &cluster.apply(added).results[0];
        outcome(result.error_code, result.error_message.as_deref())
    };
    assert_refused(add(2, Some(3)), "Choose among the brokers [1, 2]");
    add(9, None).unwrap();
    assert_eq!(brokers_of(cluster, "t"), [1, 2]);
}

#[test]
fn older_replica_may_stay_but_no_new_one_goes_outside() {
    let cluster = &mut cluster();
    cluster.create_assigned("t", &[&[1, 3]]);
    reassign(cluster, Some(&[1, 4])).unwrap();
    set(cluster, &ConfigResource::topic("t"), PLACEMENT, Some("eu-*")).unwrap();
    assert_refused(reassign(cluster, Some(&[4, 1])), "broker 4 has no rack");
    reassign(cluster, None).unwrap();
    assert_eq!(brokers_of(cluster, "t"), [1, 3]);
    assert_refused(reassign(cluster, Some(&[1, 4])), "broker 4 has no rack");
    reassign(cluster, Some(&[2, 3])).unwrap();
}

#[test]
fn rule_for_a_prefix_holds_for_old_and_new_topics() {
    let cluster = &mut cluster();
    cluster.create_assigned("eu.old", &[&[3]]);
    cluster.create_assigned("other", &[&[3]]);
    set(cluster, &ConfigResource::ALL_BROKERS, PREFIXES, Some("eu.:eu-*")).unwrap();
    create(cluster, topic("eu.new", 8, 1), None).unwrap();
    create(cluster, topic("eu.one", 8, 1), Some("eu-1,us-1")).unwrap();
    assert_eq!((brokers_of(cluster, "eu.new"), brokers_of(cluster, "eu.one")), (vec![1, 2], vec![1]));
    let keys = ["eu.old", "eu.new", "eu.one", "other"].map(|name| key_of(cluster, name));
    assert_eq!(keys.each_ref().map(Option::as_deref), [Some("eu-*"), Some("eu-*"), Some("eu-1"), None]);

    let one = ConfigResource::topic("eu.one");
    assert_refused(set(cluster, &one, PLACEMENT, Some("us-*")), "No rack could hold the topic eu.one");
    set(cluster, &one, PLACEMENT, None).unwrap();
    assert_eq!(key_of(cluster, "eu.one").as_deref(), Some("eu-*"));
    assert_refused(
        set(cluster, &ConfigResource::ALL_BROKERS, PREFIXES, Some("eu.:us-*")),
        "No rack could hold",
    );
    assert_refused(set(cluster, &ConfigResource::ALL_BROKERS, PREFIXES, Some("eu.*")), "is not a rule");
    assert_refused(set(cluster, &ConfigResource::broker(1), PREFIXES, Some("a:b")), "--entity-default");
}

#[test]
fn replacing_all_values_keeps_the_region() {
    let cluster = &mut cluster();
    create(cluster, topic("t", 1, 1), Some("eu-*")).unwrap();
    let resource = alter_configs::AlterConfigsResource {
        resource_type: 2,
        resource_name: "t".into(),
        ..Default::default()
    };
    let request = alter_configs::AlterConfigsRequest { resources: vec![resource], ..Default::default() };
    let altered = cluster.controller.handle_alter_configs(cluster.now, &request, Via::Broker);
    assert_code(cluster.apply(altered).responses[0].error_code, ErrorCode::None);
    assert_eq!(key_of(cluster, "t").as_deref(), Some("eu-*"));
}

#[test]
fn topic_is_tiered_only_to_a_store_in_its_region() {
    let (cluster, t, all) = (&mut cluster(), &ConfigResource::topic("t"), &ConfigResource::ALL_BROKERS);
    create(cluster, topic("t", 1, 1), Some("eu-*")).unwrap();
    assert_refused(set(cluster, t, "remote.storage.enable", Some("true")), "a store with no rack");
    set(cluster, all, STORE_RACK, Some("eu-s3")).unwrap();
    set(cluster, t, "remote.storage.enable", Some("true")).unwrap();
    assert_refused(set(cluster, all, STORE_RACK, Some("us-s3")), "a store with rack us-s3");
    assert_refused(set(cluster, t, PLACEMENT, Some("eu-1")), "a store with rack eu-s3");
    assert_refused(set(cluster, all, PREFIXES, Some("t:eu-1")), "a store with rack eu-s3");
    set(cluster, t, "remote.log.copy.disable", Some("true")).unwrap();
    set(cluster, t, PLACEMENT, Some("eu-1")).unwrap();
    assert_refused(set(cluster, t, "remote.log.copy.disable", None), "a store with rack eu-s3");
}

#[test]
fn one_request_cannot_set_a_rule_and_tier_its_topic() {
    let cluster = &mut cluster();
    create(cluster, topic("t", 1, 1), None).unwrap();
    let resources = vec![
        change(&ConfigResource::ALL_BROKERS, PREFIXES, Some("t:eu-*")),
        change(&ConfigResource::topic("t"), "remote.storage.enable", Some("true")),
    ];
    assert_refused(alter(cluster, resources), "change it in a separate request");
    assert_eq!(key_of(cluster, "t"), None);
}

#[test]
fn broker_cannot_take_its_replicas_out_of_the_region() {
    let cluster = &mut cluster();
    cluster.create_assigned("t", &[&[1, 3]]);
    set(cluster, &ConfigResource::topic("t"), PLACEMENT, Some("eu-*")).unwrap();
    assert_code(restart(cluster, 1, Some("us-2")), ErrorCode::PolicyViolation);
    assert_code(restart(cluster, 1, None), ErrorCode::PolicyViolation);
    for (broker, rack) in [(1, "eu-3"), (2, "us-2"), (3, "us-1"), (3, "us-2")] {
        assert_code(restart(cluster, broker, Some(rack)), ErrorCode::None);
    }
}

#[test]
fn mirror_copies_a_topic_only_into_its_region() {
    let cluster = &mut cluster();
    assert_code(cluster.start_mirror("source").error_code, ErrorCode::None);
    set(cluster, &ConfigResource::ALL_BROKERS, PREFIXES, Some("us.:us-*")).unwrap();
    let source = |(name, region): (&str, Option<&str>)| SourceTopic {
        name: name.into(),
        id: Uuid::ZERO,
        partitions: 6,
        replication_factor: 3,
        leader_epoch: 0,
        configs: region.map(|region| vec![Pair { key: PLACEMENT.into(), value: region.into() }]),
    };
    let topics = [("t", Some("eu-*")), ("far", Some("ap-*")), ("us.t", None), ("us.eu", Some("eu-*"))]
        .map(source)
        .into();
    let synced = cluster
        .controller
        .handle_mirror(&MirrorRequest { topics, ..MirrorRequest::new(Action::SyncTopics, "old") });
    let warnings = cluster.apply(synced).warnings;
    assert!(
        matches!(&warnings[..], [far, _] if far.contains("far is not copied") && far.contains("must stay in ap-*")),
        "{warnings:?}"
    );
    assert_eq!(cluster.image().topics().iter().count(), 2);
    assert_eq!((brokers_of(cluster, "t"), brokers_of(cluster, "us.t")), (vec![1, 2], vec![3]));
    assert_eq!(key_of(cluster, "us.t").as_deref(), Some("us-*"));
}

#[test]
fn mirrored_topic_gets_a_later_region_and_keeps_it() {
    let cluster = &mut cluster();
    assert_code(cluster.start_mirror("source").error_code, ErrorCode::None);
    for (region, expected) in [(None, None), (Some("eu-*"), Some("eu-*")), (None, Some("eu-*"))] {
        let pair = region.map(|region: &str| Pair { key: PLACEMENT.into(), value: region.into() });
        let topics = vec![SourceTopic {
            name: "t".into(),
            id: Uuid::from_halves(7, 7),
            partitions: 1,
            replication_factor: 4,
            leader_epoch: 0,
            configs: Some(pair.into_iter().collect()),
        }];
        let request = MirrorRequest { topics, ..MirrorRequest::new(Action::SyncTopics, "old") };
        let synced = cluster.controller.handle_mirror(&request);
        assert!(cluster.apply(synced).warnings.is_empty());
        assert_eq!(key_of(cluster, "t").as_deref(), expected);
        assert_eq!(cluster.image().has_replica_outside_region("t"), expected.is_some());
    }
}

#[test]
fn node_without_the_feature_is_reported() {
    let mut cluster = cluster();
    let mut foreign = registration(5, 1);
    foreign.features.retain(|feature| feature.name != FEATURE);
    assert_code(cluster.register(&foreign).error_code, ErrorCode::None);
    assert_eq!(cluster.image().nodes_without_residency().brokers, [5]);
}
