use ottla_wire::api::alter_configs::{
    AlterConfigsRequest, AlterConfigsResource as ReplacedResource, AlterableConfig as ReplacedConfig,
};
use ottla_wire::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

use super::*;
use crate::image::ConfigResource;

/// A key, the number of an operation and a value.
type ConfigChange<'a> = (&'a str, i8, Option<&'a str>);

const TOPIC: i8 = 2;
const BROKER: i8 = 4;

fn alter(cluster: &mut Cluster, resource_type: i8, name: &str, configs: &[ConfigChange<'_>]) -> ErrorCode {
    let config = |&(name, config_operation, value): &ConfigChange<'_>| AlterableConfig {
        name: name.into(),
        config_operation,
        value: value.map(Into::into),
        ..AlterableConfig::default()
    };
    let resource = AlterConfigsResource {
        resource_type,
        resource_name: name.into(),
        configs: configs.iter().map(config).collect(),
        ..AlterConfigsResource::default()
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    let outcome = cluster.controller.handle_incremental_alter_configs(cluster.now, &request, Via::Broker);
    let response = cluster.apply(outcome);
    assert_eq!(response.responses.len(), 1);
    ErrorCode::from(response.responses[0].error_code)
}

fn replace(cluster: &mut Cluster, name: &str, configs: &[(&str, &str)]) -> ErrorCode {
    let config = |&(name, value): &(&str, &str)| ReplacedConfig {
        name: name.into(),
        value: Some(value.into()),
        ..ReplacedConfig::default()
    };
    let resource = ReplacedResource {
        resource_type: TOPIC,
        resource_name: name.into(),
        configs: configs.iter().map(config).collect(),
        ..ReplacedResource::default()
    };
    let request = AlterConfigsRequest { resources: vec![resource], ..Default::default() };
    let outcome = cluster.controller.handle_alter_configs(cluster.now, &request, Via::Broker);
    ErrorCode::from(cluster.apply(outcome).responses[0].error_code)
}

fn value(cluster: &Cluster, resource: &ConfigResource, key: &str) -> Option<String> {
    cluster.image().configs().value(resource, key).map(|value| value.to_string())
}

#[test]
fn values_are_set_and_deleted() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.create_assigned("t", &[&[1]]);
    let topic = ConfigResource::topic("t");
    let set = [("retention.ms", 0, Some("7")), ("cleanup.policy", 2, Some("compact"))];
    assert_eq!(alter(&mut cluster, TOPIC, "t", &set), ErrorCode::None);
    assert_eq!(value(&cluster, &topic, "cleanup.policy").unwrap(), "delete,compact");
    assert_eq!(alter(&mut cluster, TOPIC, "t", &set), ErrorCode::None);
    assert!(cluster.last.is_empty(), "all is so already");
    let unset = [("retention.ms", 1, None), ("cleanup.policy", 3, Some("delete"))];
    assert_eq!(alter(&mut cluster, TOPIC, "t", &unset), ErrorCode::None);
    assert_eq!(value(&cluster, &topic, "retention.ms"), None);
    assert_eq!(value(&cluster, &topic, "cleanup.policy").unwrap(), "compact");
}

#[test]
fn invalid_values_are_refused() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.create_assigned("t", &[&[1]]);
    use ErrorCode as E;
    let cases: [(i8, &str, &[ConfigChange<'_>], E); 11] = [
        (TOPIC, "t", &[("retention.ms", 0, Some("x"))], E::InvalidConfig),
        (TOPIC, "t", &[("no.such", 0, Some("x"))], E::InvalidConfig),
        (TOPIC, "t", &[("retention.ms", 2, Some("1"))], E::InvalidConfig),
        (TOPIC, "t", &[("retention.ms", 9, Some("1"))], E::UnknownServerError),
        (TOPIC, "t", &[("retention.ms", 0, None)], E::InvalidRequest),
        (TOPIC, "u", &[("retention.ms", 0, Some("1"))], E::UnknownTopicOrPartition),
        (TOPIC, "", &[("retention.ms", 0, Some("1"))], E::InvalidRequest),
        (BROKER, "9", &[("log.retention.ms", 0, Some("1"))], E::BrokerIdNotRegistered),
        (BROKER, "x", &[("log.retention.ms", 0, Some("1"))], E::InvalidRequest),
        (BROKER, "-2", &[("log.retention.ms", 0, Some("1"))], E::InvalidRequest),
        (77, "x", &[("retention.ms", 0, Some("1"))], E::UnsupportedVersion),
    ];
    for (resource_type, name, configs, code) in cases {
        assert_eq!(alter(&mut cluster, resource_type, name, configs), code, "{name} {configs:?}");
        assert!(cluster.last.is_empty());
    }
}

#[test]
fn topics_are_checked_against_inherited_values() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.create_assigned("a", &[&[1]]);
    let wanted = [("min.compaction.lag.ms", 0, Some("7200000"))];
    let max = "log.cleaner.max.compaction.lag.ms";
    assert_eq!(alter(&mut cluster, BROKER, "", &[(max, 0, Some("3600000"))]), ErrorCode::None);
    assert_eq!(alter(&mut cluster, TOPIC, "a", &wanted), ErrorCode::InvalidConfig);
    assert_eq!(alter(&mut cluster, BROKER, "", &[(max, 1, None)]), ErrorCode::None);
    assert_eq!(alter(&mut cluster, TOPIC, "a", &wanted), ErrorCode::None);
}

#[test]
fn values_are_set_for_one_or_all_brokers() {
    let mut cluster = Cluster::with_brokers(2);
    let set = [("log.retention.ms", 0, Some("7"))];
    assert_eq!(alter(&mut cluster, BROKER, "2", &set), ErrorCode::None);
    assert_eq!(alter(&mut cluster, BROKER, "", &set), ErrorCode::None);
    assert_eq!(alter(&mut cluster, BROKER, "", &set), ErrorCode::None);
    assert_eq!(cluster.last.len(), 1, "brokers are error_fields even what they know");
    assert_eq!(value(&cluster, &ConfigResource::broker(2), "log.retention.ms").unwrap(), "7");
    assert_eq!(value(&cluster, &ConfigResource::ALL_BROKERS, "log.retention.ms").unwrap(), "7");
}

#[test]
fn alter_configs_replaces_all_values() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.create_assigned("t", &[&[1]]);
    let topic = ConfigResource::topic("t");
    assert_eq!(replace(&mut cluster, "t", &[("retention.ms", "5"), ("segment.ms", "6")]), ErrorCode::None);
    assert_eq!(replace(&mut cluster, "t", &[("segment.ms", "7")]), ErrorCode::None);
    assert_eq!(value(&cluster, &topic, "retention.ms"), None);
    assert_eq!(value(&cluster, &topic, "segment.ms").unwrap(), "7");
    assert_eq!(replace(&mut cluster, "t", &[]), ErrorCode::None);
    assert_eq!(cluster.image().configs().values(&topic), None);
    assert_eq!(replace(&mut cluster, "t", &[("segment.ms", "x")]), ErrorCode::InvalidConfig);
}

#[test]
fn repeated_resource_is_refused() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.create_assigned("t", &[&[1]]);
    let resource = AlterConfigsResource {
        resource_type: TOPIC,
        resource_name: "t".into(),
        ..AlterConfigsResource::default()
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource; 3], ..Default::default() };
    let outcome = cluster.controller.handle_incremental_alter_configs(cluster.now, &request, Via::Broker);
    let response = cluster.apply(outcome);
    assert_eq!(response.responses.len(), 1);
    assert_code(response.responses[0].error_code, ErrorCode::InvalidRequest);
}

#[test]
fn with_elr_min_isr_is_cluster_wide() {
    let mut cluster = Cluster::with_elr(2);
    cluster.create_assigned("t", &[&[1, 2]]);
    cluster.create_assigned("u", &[&[1, 2]]);
    cluster.fence(2);
    assert_eq!(cluster.state("t", 0), (1, vec![1], vec![2]));
    let set = [("min.insync.replicas", 0, Some("1"))];
    assert_eq!(alter(&mut cluster, BROKER, "1", &set), ErrorCode::InvalidConfig);
    let unset = [("min.insync.replicas", 1, None)];
    assert_eq!(alter(&mut cluster, BROKER, "", &unset), ErrorCode::InvalidConfig);
    assert_eq!(alter(&mut cluster, TOPIC, "t", &set), ErrorCode::None);
    assert_eq!(cluster.state("t", 0), (1, vec![1], vec![]), "eligible by another size");
    assert_eq!(cluster.state("u", 0), (1, vec![1], vec![2]));
    cluster.controller.invariants();
}

#[test]
fn unknown_keys_are_dropped_on_replay() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.create_assigned("t", &[&[1]]);
    let topic = ConfigResource::topic("t");
    let old = super::super::configs::record(&topic, "message.format.version", Some("2.8"));
    cluster.replay(&old.record);
    assert_eq!(cluster.image().configs().values(&topic), None);
}

#[test]
fn keys_of_4_4_need_its_metadata_version() {
    const GROUP: i8 = 32;
    let set = [("streams.assignor.name", 0, Some("sticky"))];
    assert_eq!(
        alter(&mut Cluster::new("", &[(METADATA_VERSION, 30)]), GROUP, "g", &set),
        ErrorCode::InvalidConfig
    );
    assert_eq!(alter(&mut Cluster::new("", &[(METADATA_VERSION, 31)]), GROUP, "g", &set), ErrorCode::None);
    let mut cluster = Cluster::with_brokers(1);
    cluster.create_assigned("t", &[&[1]]);
    let key = "max.decompressed.message.bytes";
    assert_eq!(alter(&mut cluster, TOPIC, "t", &[(key, 0, Some("9"))]), ErrorCode::InvalidConfig);
    assert_eq!(alter(&mut cluster, TOPIC, "t", &[(key, 1, None)]), ErrorCode::None);
}

#[test]
fn dead_letter_topic_needs_share_version_2_and_a_name_that_is_not_internal() {
    const GROUP: i8 = 32;
    let set = |level, topic| {
        let mut cluster = Cluster::new("", &[(METADATA_VERSION, 30), (features::SHARE_VERSION, level)]);
        alter(&mut cluster, GROUP, "g", &[("errors.deadletterqueue.topic.name", 0, Some(topic))])
    };
    assert_eq!([set(1, "dlq.g"), set(2, "__dlq")], [ErrorCode::InvalidConfig; 2]);
    assert_eq!([set(2, "dlq.g"), set(1, "")], [ErrorCode::None; 2]);
}

#[test]
fn copies_and_consent_for_dead_letters_need_share_version_2() {
    const GROUP: i8 = 32;
    let copies = [("errors.deadletterqueue.copy.record.enable", 0, Some("true"))];
    for (level, expected) in [(1, ErrorCode::InvalidConfig), (2, ErrorCode::None)] {
        let mut cluster = Cluster::new("", &[(METADATA_VERSION, 30), (features::SHARE_VERSION, level)]);
        assert_eq!(alter(&mut cluster, GROUP, "g", &copies), expected);
    }
    let mut cluster = Cluster::with_brokers(1);
    cluster.create_assigned("t", &[&[1]]);
    let key = "errors.deadletterqueue.group.enable";
    assert_eq!(alter(&mut cluster, TOPIC, "t", &[(key, 0, Some("true"))]), ErrorCode::InvalidConfig);
    assert_eq!(alter(&mut cluster, TOPIC, "t", &[(key, 0, Some("false"))]), ErrorCode::None);
}

#[test]
fn internal_topics_refuse_changes_that_destroy_them() {
    use ottla_wire::api::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
    for (name, key, safe, harmful) in [
        ("__remote_log_metadata", "retention.ms", "-1", "1000"),
        ("__remote_log_metadata", "cleanup.policy", "delete", "compact"),
        ("_confluent-ksql-default__command_topic", "retention.bytes", "-1", "1"),
        ("__consumer_offsets", "cleanup.policy", "compact", "compact,delete"),
        ("__share_group_state", "retention.ms", "-1", "1000"),
        ("__share_group_state", "cleanup.policy", "delete", "compact"),
        ("_schemas", "cleanup.policy", "compact", "delete"),
        ("_ottla_console_boards", "cleanup.policy", "compact", "delete"),
        ("_ottla_mcp_calls", "cleanup.policy", "compact", "delete"),
    ] {
        let mut cluster = Cluster::with_brokers(1);
        cluster.create_assigned(name, &[&[1]]);
        let expected = if name == "_ottla_mcp_calls" { ErrorCode::None } else { ErrorCode::PolicyViolation };
        assert_eq!(replace(&mut cluster, name, &[(key, safe), ("flush.messages", "1")]), ErrorCode::None);
        assert_eq!(alter(&mut cluster, TOPIC, name, &[(key, 0, Some(harmful))]), expected, "{name}");
        assert_eq!(alter(&mut cluster, TOPIC, name, &[(key, 1, None)]), expected, "{name}");
        assert_eq!(replace(&mut cluster, name, &[("flush.messages", "2")]), expected, "{name}");
        let topics = vec![CreatePartitionsTopic {
            name: name.into(),
            count: 2,
            assignments: None,
            ..Default::default()
        }];
        let request = CreatePartitionsRequest { topics, ..Default::default() };
        let outcome = cluster.controller.handle_create_partitions(cluster.now, &request);
        assert_code(outcome.response.results[0].error_code, expected);
    }
}

#[test]
fn topic_under_keyed_state_refuses_more_partitions() {
    use ottla_wire::api::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
    let positions = "_confluent-ksql-default_query_CTAS_SUMS_1-positions";
    let mut cluster = Cluster::with_brokers(1);
    for name in [positions, "orders", "order"] {
        cluster.create_assigned(name, &[&[1]]);
    }
    let change = ("ottla.partitioned.like", 0, Some("shops,orders"));
    assert_eq!(alter(&mut cluster, TOPIC, positions, &[change]), ErrorCode::None);
    let topic = |name: &str| CreatePartitionsTopic {
        name: name.into(),
        count: 2,
        assignments: None,
        ..Default::default()
    };
    let request =
        CreatePartitionsRequest { topics: ["orders", "order"].map(topic).into(), ..Default::default() };
    let results = cluster.controller.handle_create_partitions(cluster.now, &request).response.results;
    assert_code(results[0].error_code, ErrorCode::PolicyViolation);
    assert!(results[0].error_message.as_ref().unwrap().starts_with("The query CTAS_SUMS_1 keeps"));
    assert_code(results[1].error_code, ErrorCode::None);
}
