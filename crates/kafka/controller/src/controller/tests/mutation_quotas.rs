//! Quotas for creating and deleting partitions.

use std::time::Duration;

use ottla_wire::ErrorCode;
use ottla_wire::api::create_topics::{CreatableTopic, CreateTopicsRequest};
use ottla_wire::api::delete_topics::DeleteTopicsRequest;
use ottla_wire::metadata::client_quota::{ClientQuotaRecord, EntityData};

use super::Cluster;
use crate::controller::{MutationClient, Via};

/// A quota of two partitions per second for each user, with a burst of 22.
fn cluster() -> Cluster {
    let mut cluster = Cluster::with_brokers(1);
    let every_user = EntityData { entity_type: "user".into(), entity_name: None, ..EntityData::default() };
    let quota = ClientQuotaRecord {
        entity: vec![every_user],
        key: "controller_mutation_rate".into(),
        value: 2.0,
        ..ClientQuotaRecord::default()
    };
    cluster.replay(&quota.into());
    cluster
}

fn create(cluster: &mut Cluster, user: &str, name: &str, num_partitions: i32) -> (ErrorCode, Duration) {
    let client = MutationClient { user, client_id: "", knows_refusal: user != "old" };
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions,
        replication_factor: 1,
        ..CreatableTopic::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
    cluster.controller.begin_mutations(cluster.now, &client);
    let outcome = cluster.controller.handle_create_topics(cluster.now, &request, Via::Broker);
    let response = cluster.apply(outcome);
    (response.topics[0].error_code.into(), cluster.controller.end_mutations())
}

#[test]
fn topics_are_refused_while_quota_is_exhausted() {
    let mut cluster = cluster();
    assert_eq!(create(&mut cluster, "ann", "a", 30), (ErrorCode::None, Duration::ZERO));
    let spent = (ErrorCode::ThrottlingQuotaExceeded, Duration::from_secs(4));
    assert_eq!(create(&mut cluster, "ann", "b", 1), spent);
    assert!(cluster.image().topics().topic_by_name("b").is_none());
    assert_eq!(create(&mut cluster, "bob", "b", 1).0, ErrorCode::None, "has tokens of his own");
    cluster.now.0 += 4000;
    assert_eq!(create(&mut cluster, "ann", "c", 1).0, ErrorCode::None);
}

#[test]
fn old_clients_are_throttled_instead_of_refused() {
    let mut cluster = cluster();
    assert_eq!(create(&mut cluster, "old", "a", 30), (ErrorCode::None, Duration::from_secs(4)));
    assert_eq!(create(&mut cluster, "old", "b", 2), (ErrorCode::None, Duration::from_secs(5)));
}

#[test]
fn deleting_a_topic_costs_its_partitions() {
    let mut cluster = cluster();
    create(&mut cluster, "ann", "a", 20);
    create(&mut cluster, "ann", "b", 1);
    let mut delete = |name: &str| {
        let client = MutationClient { user: "ann", client_id: "", knows_refusal: true };
        let request =
            DeleteTopicsRequest { topic_names: vec![name.into()], ..DeleteTopicsRequest::default() };
        cluster.controller.begin_mutations(cluster.now, &client);
        let outcome = cluster.controller.handle_delete_topics(cluster.now, &request, 5);
        let error = cluster.apply(outcome).responses[0].error_code;
        (ErrorCode::from(error), cluster.controller.end_mutations())
    };
    assert_eq!(delete("a"), (ErrorCode::None, Duration::ZERO));
    assert_eq!(delete("b"), (ErrorCode::ThrottlingQuotaExceeded, Duration::from_millis(9500)));
}
