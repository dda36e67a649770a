use ottla_forget::messages::{ErasureRequest, ErasureResponse, OrderData, PartitionData, RunData};
use ottla_mirror::messages::{Action, MirrorRequest, MirrorResponse, Pair, SourceTopic};
use ottla_mirror::origin::{ORIGIN, lineage};
use ottla_mirror::{FEATURE, Phase, Settings};
use ottla_security::{AccessRule, AclOperation, PatternType, Permission, ResourceType};
use ottla_wire::api::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use ottla_wire::api::delete_topics::DeleteTopicsRequest;
use ottla_wire::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use ottla_wire::metadata::access_control_entry::AccessControlEntryRecord;

use super::*;
use crate::image::{ConfigResource, ConfigResourceType};

const ID: Uuid = Uuid::from_halves(7, 7);

impl Cluster {
    fn mirror(&mut self, request: &MirrorRequest) -> MirrorResponse {
        let outcome =
            self.controller.handle_incremental_alter_configs(self.now, &request.wrap().unwrap(), Via::Broker);
        MirrorResponse::within(&self.apply(outcome)).unwrap()
    }

    pub(super) fn start_mirror(&mut self, cluster_id: &str) -> MirrorResponse {
        let client = [(Settings::SERVERS.to_owned(), "old:9092".to_owned())].into();
        let settings = Settings { client, cluster_id: cluster_id.to_owned(), ..Settings::default() };
        self.mirror(&MirrorRequest::with_settings(Action::Start, "old", &settings))
    }

    fn with_topics(&mut self, action: Action, topics: &[SourceTopic]) -> MirrorResponse {
        self.mirror(&MirrorRequest { topics: topics.to_vec(), ..MirrorRequest::new(action, "old") })
    }

    fn phase(&self, topic: &str) -> Option<Phase> {
        Some(self.image().mirrors().of_topic(topic, self.image().topics().topic_id(topic)?)?.2.phase)
    }
}

fn orders() -> SourceTopic {
    SourceTopic {
        name: "orders".into(),
        id: ID,
        partitions: 2,
        replication_factor: 3,
        leader_epoch: 4,
        configs: None,
    }
}

fn following() -> Cluster {
    let mut cluster = Cluster::with_elr(2);
    assert_eq!(cluster.start_mirror("source").error_message, "");
    assert_eq!(cluster.with_topics(Action::SyncTopics, &[orders()]).error_message, "");
    cluster
}

#[test]
fn topic_gets_the_id_of_the_source_and_a_higher_epoch() {
    let mut cluster = following();
    assert_eq!(cluster.image().topics().topic_id("orders"), Some(ID));
    assert_eq!(
        (cluster.partition("orders", 1).leader_epoch.0, cluster.partition("orders", 1).replicas.len()),
        (65_540, 2)
    );
    cluster.with_topics(Action::SyncTopics, &[orders()]);
    assert_eq!(cluster.last, []);
    cluster
        .with_topics(Action::SyncTopics, &[SourceTopic { partitions: 3, leader_epoch: 40_000, ..orders() }]);
    assert_eq!([0, 2].map(|partition| cluster.partition("orders", partition).leader_epoch.0), [105_536; 2]);
}

#[test]
fn producer_ids_move_once() {
    let mut cluster = following();
    let next = cluster.image().next_producer_id();
    assert!(next >= 1 << 40 && next % (1 << 40) == 0, "{next}");
    cluster.start_mirror("source");
    assert_eq!((cluster.image().next_producer_id(), cluster.phase("orders")), (next, Some(Phase::Following)));
    assert!(cluster.start_mirror("other").error_message.contains("a different source cluster"));
}

#[test]
fn promotion_takes_its_steps_in_order() {
    let mut cluster = following();
    let other = SourceTopic { name: "other".into(), id: Uuid::ZERO, ..orders() };
    cluster.with_topics(Action::SyncTopics, std::slice::from_ref(&other));
    assert_code(cluster.with_topics(Action::Open, &[orders()]).error_code, ErrorCode::InvalidRequest);
    for (topic, is_last) in [(orders(), false), (other, true)] {
        for action in [Action::Stop, Action::Stop, Action::EndTransactions, Action::Open] {
            assert_eq!(cluster.with_topics(action, std::slice::from_ref(&topic)).error_message, "");
        }
        cluster.with_topics(Action::SyncTopics, std::slice::from_ref(&topic));
        assert_eq!(
            (cluster.phase(&topic.name), cluster.partition(&topic.name, 0).leader_epoch.0),
            (None, 65_543)
        );
        assert_eq!(cluster.image().mirrors().is_empty(), is_last);
    }
}

#[test]
fn own_topic_is_neither_mirrored_nor_deleted() {
    let mut cluster = following();
    cluster.create(vec![topic("own", 1, 1)]);
    let own = [SourceTopic { name: "own".into(), id: Uuid::from_halves(8, 8), ..orders() }];
    assert_eq!(
        cluster.with_topics(Action::SyncTopics, &own).warnings,
        ["own is not copied: a different topic with this name exists on this cluster"]
    );
    assert_code(cluster.with_topics(Action::CopyAnew, &own).error_code, ErrorCode::InvalidRequest);
    assert_eq!((cluster.phase("own"), cluster.partition("own", 0).leader_epoch.0), (None, 0));
}

#[test]
fn topic_with_the_same_id_follows_again() {
    let mut cluster = following();
    let id = cluster.create_assigned("back", &[&[1]]);
    cluster.with_topics(
        Action::SyncTopics,
        &[SourceTopic { name: "back".into(), id, leader_epoch: 65_540, ..orders() }],
    );
    assert_eq!(
        (cluster.phase("back"), cluster.partition("back", 0).leader_epoch.0),
        (Some(Phase::Following), 131_076)
    );
}

#[test]
fn new_copy_has_another_id() {
    let mut cluster = following();
    cluster.with_topics(Action::CopyAnew, &[orders()]);
    assert_eq!(cluster.image().topics().topic_id("orders"), None);
    cluster.with_topics(Action::SyncTopics, &[orders()]);
    assert_eq!(cluster.phase("orders"), Some(Phase::Following));
    assert_ne!(cluster.image().topics().topic_id("orders"), Some(ID));
}

#[test]
fn copy_after_a_drill_begins_above_the_epochs_of_orders() {
    let mut cluster = following();
    for action in [Action::Stop, Action::EndTransactions, Action::Open] {
        cluster.with_topics(action, &[orders()]);
    }
    let leader_epoch = cluster.partition("orders", 0).leader_epoch.0;
    let runs = vec![RunData { leader_epoch, first: 102, last: 102 }];
    let partitions = vec![PartitionData { topic_id: ID, partition: 0, runs }];
    let order = OrderData { id: ID, principal: "User:ann".into(), time_ms: 7, partitions };
    let carrier = ErasureRequest { action: ErasureRequest::STORE, order }.wrap().unwrap();
    let outcome = cluster.controller.handle_incremental_alter_configs(cluster.now, &carrier, Via::Broker);
    assert_eq!(ErasureResponse::within(&cluster.apply(outcome)).unwrap().error_message, "");
    let request = DeleteTopicsRequest { topic_names: vec!["orders".into()], ..Default::default() };
    let outcome = cluster.controller.handle_delete_topics(cluster.now, &request, 5);
    cluster.apply(outcome);
    cluster.start_mirror("source");
    cluster.with_topics(Action::SyncTopics, &[orders()]);
    assert_eq!(cluster.image().topics().topic_id("orders"), Some(ID));
    assert!(cluster.partition("orders", 0).leader_epoch.0 > leader_epoch);
}

#[test]
fn copy_with_another_id_names_its_origin() {
    let first = Uuid::from_halves(5, 5);
    let restored = || Some(vec![Pair { key: ORIGIN.into(), value: format!("{first}:3/4").into() }]);
    for (id, configs, origin, value) in [
        (ID, None, ID, ID.to_string()),
        (ID, restored(), first, first.to_string()),
        (Uuid::ZERO, restored(), first, format!("{first}:3/4")),
    ] {
        let mut cluster = following();
        cluster.with_topics(Action::CopyAnew, &[orders()]);
        for _ in 0..2 {
            cluster
                .with_topics(Action::SyncTopics, &[SourceTopic { id, configs: configs.clone(), ..orders() }]);
            assert_eq!(cluster.image().configs().texts(&ConfigResource::topic("orders"))[ORIGIN], value);
        }
        assert_eq!(cluster.image().topics().topic_id("orders").map(lineage), Some(lineage(origin)));
    }
}

#[test]
fn refused_value_keeps_other_configs() {
    let mut cluster = following();
    let mut sync = |pairs: &[(&str, &str)]| {
        let configs =
            pairs.iter().map(|&(key, value)| Pair { key: key.into(), value: value.into() }).collect();
        let response =
            cluster.with_topics(Action::SyncTopics, &[SourceTopic { configs: Some(configs), ..orders() }]);
        let keys: Vec<String> =
            cluster.image().configs().texts(&ConfigResource::topic("orders")).into_keys().collect();
        (response.warnings.len(), keys.join(" "))
    };
    assert_eq!(
        sync(&[("segment.bytes", "100"), ("cleanup.policy", "compact")]),
        (1, "cleanup.policy".to_owned())
    );
    assert_eq!(sync(&[("min.insync.replicas", "2")]), (0, "min.insync.replicas".to_owned()));
}

impl Cluster {
    /// Returns the warnings, the keys of the group `g` and the rules for prefixes.
    fn sync_rules(&mut self, rules: &[(&str, &str)]) -> String {
        let settings =
            rules.iter().map(|&(key, value)| Pair { key: key.into(), value: value.into() }).collect();
        let response =
            self.mirror(&MirrorRequest { settings, ..MirrorRequest::new(Action::SyncRules, "old") });
        let configs = self.image().configs();
        let keys = configs.texts(&ConfigResource::new(ConfigResourceType::Group, "g"));
        let prefixes = configs.texts(&ConfigResource::ALL_BROKERS).remove(ottla_residency::PREFIXES);
        let warnings = response.warnings.iter().map(ToString::to_string);
        warnings.chain(keys.into_values()).chain(prefixes).collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn keys_of_groups_follow_the_source() {
    let (mut cluster, reset) = (following(), "group/share.auto.offset.reset/g");
    assert_eq!(cluster.sync_rules(&[(reset, "earliest")]), "earliest");
    cluster.sync_rules(&[(reset, "earliest")]);
    assert_eq!(cluster.last, []);
    let refused = cluster.sync_rules(&[(reset, "never")]);
    assert!(
        refused.starts_with("the settings of group g are not copied") && refused.ends_with(" earliest"),
        "{refused}"
    );
    assert_eq!(cluster.sync_rules(&[]), "");
}

#[test]
fn limits_and_rates_of_teams_follow_the_source() {
    let mut cluster = following();
    let mut sync = |rules: &[(&str, &str)]| {
        assert_eq!(cluster.sync_rules(rules), "");

        let image = cluster.image();
        let rates =
            image.client_quotas().entities.values().flat_map(|rates| rates.values().map(f64::to_string));
        Vec::from_iter(
            rates.chain(image.configs().texts(&ConfigResource::ALL_BROKERS).remove("ottla.limit.bytes")),
        )
    };

    assert_eq!(
        sync(&[("rate/producer_byte_rate/pay", "10"), ("limit/ottla.limit.bytes/pay.", "7")]),
        ["10", "pay.:7"]
    );
    assert_eq!(sync(&[("rate/producer_byte_rate/pay", "20")]), ["20"]);
    assert_eq!(sync(&[]), [""; 0]);
}

#[test]
fn rule_for_a_prefix_is_copied_and_never_lifted() {
    let mut cluster = following();
    assert_eq!(cluster.sync_rules(&[("prefix/eu.", "eu-*")]), "eu.:eu-*");
    assert_eq!(cluster.sync_rules(&[("prefix/eu.", "eu-1")]), "eu.:eu-1");
    assert_eq!(cluster.sync_rules(&[]), "eu.:eu-1");
    assert_eq!(cluster.sync_rules(&[("prefix/eu.", "us-1")]), "eu.:eu-1", "it is this cluster's rule by now");
}

#[test]
fn order_for_a_restore_keeps_its_time() {
    let mut cluster = Cluster::with_elr(2);
    let settings = Settings { backup: Some("folder".to_owned()), ..Settings::default() };
    cluster.mirror(&MirrorRequest::with_settings(Action::Start, "old", &settings));
    cluster.with_topics(Action::RestoreTopics, &[orders()]);
    let partitions = vec![PartitionData { topic_id: ID, partition: 0, runs: vec![RunData::default()] }];
    let order = OrderData { id: ID, principal: "User:ann".into(), time_ms: 7, partitions };
    let carrier = ErasureRequest { action: ErasureRequest::STORE, order: order.clone() }.wrap().unwrap();
    let outcome = cluster.controller.handle_incremental_alter_configs(cluster.now, &carrier, Via::Broker);
    assert_eq!(ErasureResponse::within(&cluster.apply(outcome)).unwrap().orders, [order]);
}

#[test]
fn clients_cannot_change_a_mirrored_topic() {
    let mut cluster = following();
    let more =
        CreatePartitionsTopic { name: "orders".into(), count: 5, assignments: None, ..Default::default() };
    let request = CreatePartitionsRequest { topics: vec![more], ..Default::default() };
    let refused = cluster.controller.handle_create_partitions(cluster.now, &request).response;
    assert_code(refused.results[0].error_code, ErrorCode::PolicyViolation);
    for (key, value, code) in [
        ("retention.ms", "1", ErrorCode::PolicyViolation),
        ("leader.replication.throttled.replicas", "*", ErrorCode::None),
    ] {
        let configs =
            vec![AlterableConfig { name: key.into(), value: Some(value.into()), ..Default::default() }];
        let resource = AlterConfigsResource {
            resource_type: 2,
            resource_name: "orders".into(),
            configs,
            ..Default::default()
        };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
        let outcome = cluster.controller.handle_incremental_alter_configs(cluster.now, &request, Via::Broker);
        assert_code(outcome.response.responses[0].error_code, code);
    }
}

#[test]
fn own_acls_stay() {
    let mut cluster = following();
    let acl = |principal: &str| AccessControlEntryRecord {
        id: ID,
        resource_type: 2,
        resource_name: "orders".into(),
        pattern_type: 3,
        principal: principal.into(),
        host: "*".into(),
        operation: 3,
        permission_type: 3,
        ..Default::default()
    };
    cluster.replay(&acl("User:own").into());
    let mut sync = |principals: &[&str]| {
        let acls = principals.iter().map(|principal| acl(principal)).collect();
        cluster.mirror(&MirrorRequest { acls, ..MirrorRequest::new(Action::SyncAcls, "old") });
        let mut principals: Vec<String> =
            cluster.image().acls().rules().map(|rule| rule.principal.to_string()).collect();
        principals.sort();
        principals.join(" ")
    };
    assert_eq!(sync(&["User:a", "User:b", "User:own"]), "User:a User:b User:own");
    assert_eq!(sync(&["User:b"]), "User:b User:own");
}

/// An ACL about ann's right to write to a topic, or to all with a prefix that ends in `*`.
fn writing(permission: Permission, topics: &str) -> AccessRule {
    let prefix = topics.strip_suffix('*');
    AccessRule {
        resource_type: ResourceType::Topic,
        pattern_type: if prefix.is_some() { PatternType::Prefixed } else { PatternType::Literal },
        resource_name: prefix.unwrap_or(topics).into(),
        principal: "User:ann".into(),
        host: "*".into(),
        operation: AclOperation::Write,
        permission,
    }
}

impl Cluster {
    /// Returns the warnings.
    fn sync_acls(&mut self, rules: &[AccessRule]) -> Vec<String> {
        let acls = rules.iter().map(|rule| rule.to_record(Uuid::ZERO)).collect();
        let response = self.mirror(&MirrorRequest { acls, ..MirrorRequest::new(Action::SyncAcls, "old") });
        response.warnings.iter().map(ToString::to_string).collect()
    }

    fn has_only_acls(&self, rules: &[AccessRule]) -> bool {
        let here: Vec<AccessRule> = self.image().acls().rules().collect();
        here.len() == rules.len() && rules.iter().all(|rule| here.contains(rule))
    }
}

#[test]
fn rights_of_promoted_topic_stay() {
    let mut cluster = following();
    cluster
        .with_topics(Action::SyncTopics, &[SourceTopic { name: "stock".into(), id: Uuid::ZERO, ..orders() }]);
    let group = AccessRule { resource_type: ResourceType::Group, ..writing(Permission::Allow, "billing") };
    let [of_orders, of_prefix, of_stock] =
        ["orders", "ord*", "stock"].map(|name| writing(Permission::Allow, name));
    cluster.sync_acls(&[of_orders.clone(), of_prefix.clone(), group.clone(), of_stock]);
    for action in [Action::Stop, Action::EndTransactions, Action::Open] {
        cluster.with_topics(action, &[orders()]);
    }
    let [orders, all, stock] = ["orders", "o*", "st*"].map(|name| writing(Permission::Deny, name));
    let warnings = cluster.sync_acls(&[orders, all, stock.clone()]);
    assert!(cluster.has_only_acls(&[of_orders, of_prefix, group, stock]));
    for change in [
        "removed ALLOW WRITE on TOPIC ord* for User:ann",
        "GROUP billing",
        "added DENY WRITE on TOPIC o* for",
    ] {
        assert!(warnings[0].contains(change), "{warnings:?}");
    }
}

#[test]
fn lost_right_to_write_is_noted_until_it_returns() {
    let mut cluster = following();
    let mut revocations = |rules: &[AccessRule]| {
        cluster.sync_acls(rules);
        cluster.image().mirrors().link("old").unwrap().revocations().collect::<Vec<_>>().join(", ")
    };
    let first = [writing(Permission::Allow, "orders"), writing(Permission::Deny, "audit")];
    assert_eq!(revocations(&first), "");
    assert_eq!(
        revocations(&[writing(Permission::Deny, "orders")]),
        "added DENY WRITE on TOPIC orders for User:ann, removed ALLOW WRITE on TOPIC orders for User:ann"
    );
    assert_eq!(revocations(&first[..1]), "");
}

#[test]
fn acls_of_unselected_topics_are_left_out() {
    let mut cluster = Cluster::with_brokers(1);
    let client = [(Settings::SERVERS.to_owned(), "old:9092".to_owned())].into();
    let settings = Settings { client, topics: Some("orders".to_owned()), ..Settings::default() };
    cluster.mirror(&MirrorRequest::with_settings(Action::Start, "old", &settings));
    let rules = ["orders", "o*", "own"].map(|name| writing(Permission::Deny, name));
    cluster.sync_acls(&rules);
    assert!(cluster.has_only_acls(&rules[..2]));
}

#[test]
fn default_replication_factor_is_the_floor() {
    let mut cluster = Cluster::new("default.replication.factor=2\n", &[(METADATA_VERSION, 30)]);
    cluster.start_brokers(3);
    cluster.start_mirror("source");
    for (name, replication_factor, expected) in [("none", 0, 2), ("one", 1, 2), ("three", 3, 3)] {
        let topic = SourceTopic { name: name.into(), id: Uuid::ZERO, replication_factor, ..orders() };
        cluster.with_topics(Action::SyncTopics, &[topic]);
        assert_eq!(cluster.partition(name, 0).replicas.len(), expected);
    }
}

#[test]
fn mirror_and_brokers_without_it_exclude_each_other() {
    let mut foreign = registration(9, 0);
    foreign.features.retain(|feature| feature.name != FEATURE);
    assert_code(following().register(&foreign).error_code, ErrorCode::UnsupportedVersion);
    let mut cluster = Cluster::with_brokers(1);
    cluster.register(&foreign);
    assert!(cluster.start_mirror("source").error_message.contains("Broker 9"));
}

#[test]
fn snapshot_keeps_mirrors() {
    let cluster = following();
    let records = cluster.image().records(MetadataVersion::LATEST_PRODUCTION);
    let loaded =
        MetadataImage::of_snapshot(Provenance::NONE, records.iter().map(|record| &record.record)).unwrap();
    assert_eq!(loaded.mirrors(), cluster.image().mirrors());
}
