//! The view of the cluster, with nodes in memory.

use std::time::Duration;

use ottla_record::LeaderEpoch;
use ottla_wire::ErrorCode;
use ottla_wire::api::RequestBody;
use ottla_wire::api::metadata::MetadataResponseTopic;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{LeaderHint, Metadata, MetadataOptions};
use crate::client::Client;
use crate::testing::{Answer, Asked, Nodes, config, metadata};

fn client(nodes: &Nodes) -> Client {
    Client::with_connector(config(), MetadataOptions::default(), Box::new(nodes.clone()))
}

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(20)
}

fn topics(asked: &Asked) -> Vec<String> {
    let RequestBody::Metadata(request) = &asked.body else { panic!("{asked:?}") };
    let names = request.topics.iter().flatten().filter_map(|topic| topic.name.as_ref());
    names.map(ToString::to_string).collect()
}

async fn known(metadata: &Metadata) -> u64 {
    metadata.known(soon()).await.unwrap().version
}

#[tokio::test(start_paused = true)]
async fn metadata_is_requested_on_demand() {
    let nodes = Nodes::new(|_| metadata(2, &[]).into());
    let client = client(&nodes);
    tokio::time::sleep(Duration::from_secs(1000)).await;
    assert_eq!(nodes.connections(), 0);
    assert_eq!(known(client.metadata()).await, 1);
    assert_eq!(client.metadata().cluster().brokers.len(), 2);
    assert_eq!(client.metadata().cluster().controller, Some(2));
    assert_eq!(nodes.log().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn response_without_brokers_is_ignored() {
    let mut round = 0;
    let nodes = Nodes::new(move |_| {
        round += 1;
        metadata(if round < 4 { 0 } else { 2 }, &[]).into()
    });
    let client = client(&nodes);
    let cluster = client.metadata().known(soon()).await.unwrap();
    assert_eq!((cluster.brokers.len(), cluster.version, nodes.log().len()), (2, 1, 4));
}

#[tokio::test(start_paused = true)]
async fn missing_topic_is_requested_until_it_exists() {
    let mut round = 0;
    let nodes = Nodes::new(move |_| {
        round += 1;
        let mut answer = metadata(1, &[("t", &[1])]);
        if round < 3 {
            answer.topics = vec![MetadataResponseTopic {
                name: Some("t".into()),
                error_code: ErrorCode::UnknownTopicOrPartition.number(),
                ..MetadataResponseTopic::default()
            }];
        }
        answer.into()
    });
    let client = client(&nodes);
    let topic = client.metadata().topic(&"t".into(), soon()).await.unwrap();
    assert_eq!((topic.partitions.len(), nodes.log().len()), (1, 3));
    assert_eq!(topics(&nodes.log()[0]), ["t"]);
    // The view expires after metadata.max.age.ms.
    tokio::time::sleep(Duration::from_secs(301)).await;
    assert_eq!(nodes.log().len(), 4);
}

#[tokio::test(start_paused = true)]
async fn missing_leader_is_requested_until_elected() {
    let mut round = 0;
    let nodes = Nodes::new(move |_| {
        round += 1;
        metadata(1, &[("t", &[if round < 4 { -1 } else { 1 }])]).into()
    });
    let client = client(&nodes);
    client.metadata().want(&"t".into());
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert!(client.metadata().cluster().leader("t", 0).is_some());
    assert_eq!(nodes.log().len(), 4);
}

#[tokio::test(start_paused = true)]
async fn unchanged_metadata_is_requested_less_often() {
    let nodes = Nodes::new(|_| metadata(1, &[("t", &[1])]).into());
    let client = client(&nodes);
    client.metadata().want(&"t".into());
    // Like a consumer whose partition does not exist.
    for _ in 0..1000 {
        client.metadata().request_update();
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert!((10..=15).contains(&nodes.log().len()), "{}", nodes.log().len());
    tokio::time::sleep(Duration::from_secs(10)).await;
    let asked = nodes.log().len();
    client.metadata().request_update();
    tokio::time::sleep(Duration::from_millis(1)).await;
    assert_eq!(nodes.log().len(), asked + 1);
}

#[tokio::test(start_paused = true)]
async fn new_topics_are_requested_at_once() {
    let nodes = Nodes::new(|asked| {
        let leader = |name: &String| if name == "lost" { &[-1][..] } else { &[1] };
        let topics = topics(asked);
        metadata(1, &topics.iter().map(|name| (name.as_str(), leader(name))).collect::<Vec<_>>()).into()
    });
    let client = client(&nodes);
    // Requests for it become less frequent.
    client.metadata().want(&"lost".into());
    tokio::time::sleep(Duration::from_secs(10)).await;
    let started = Instant::now();
    for number in 0..20 {
        client.metadata().topic(&format!("t{number}").into(), soon()).await.unwrap();
    }
    assert_eq!(started.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn leader_hints_survive_an_older_response() {
    let (release, held) = oneshot::channel();
    let mut held = vec![Answer::Later(held), metadata(2, &[("t", &[1])]).into()];
    let nodes = Nodes::new(move |_| held.pop().unwrap());
    let client = client(&nodes);
    let known = client.metadata();
    known.topic(&"t".into(), soon()).await.unwrap();
    let learn = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let hint = LeaderHint { topic: "t".into(), partition: 0, leader: 2, leader_epoch: LeaderEpoch(1) };
        assert!(known.update_leaders(&[hint], &[]));
        release.send(metadata(2, &[("t", &[1])]).into()).unwrap();
    };
    let cluster = tokio::join!(known.refresh(soon()), learn).0.unwrap();
    assert_eq!((cluster.leader("t", 0).unwrap().id, cluster.version), (2, 3));
}

#[tokio::test(start_paused = true)]
async fn invalid_topic_fails_at_once() {
    let nodes = Nodes::new(|_| {
        let mut answer = metadata(1, &[("t", &[])]);
        answer.topics[0].error_code = ErrorCode::InvalidTopicException.number();
        answer.into()
    });
    let error = client(&nodes).metadata().topic(&"t".into(), soon()).await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::InvalidTopicException);
    assert_eq!(nodes.log().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn other_nodes_and_then_bootstrap_nodes_are_tried() {
    let nodes = Nodes::new(|asked| {
        // Then the address of the bootstrap node leads to another cluster.
        let answer = metadata(if asked.connection < 3 { 3 } else { 1 }, &[]);
        answer.into()
    });
    let client = client(&nodes);
    client.metadata().known(soon()).await.unwrap();
    let first = client.metadata().refresh(soon()).await.unwrap();
    assert_eq!(first.version, 2);
    let used = nodes.log()[1].port;
    nodes.set_down(used, true);
    client.close();
    assert_eq!(client.metadata().refresh(soon()).await.unwrap().version, 3);
    assert_ne!(nodes.log()[2].port, used);
}

#[tokio::test(start_paused = true)]
async fn lost_cluster_causes_rebootstrap() {
    let nodes = Nodes::new(|asked| {
        let mut answer = metadata(1, &[]);
        if asked.connection == 0 {
            answer.brokers[0].port = 9077;
        }
        answer.into()
    });
    nodes.set_down(9077, true);
    let client = client(&nodes);
    assert_eq!(client.metadata().known(soon()).await.unwrap().brokers[&1].address.port, 9077);
    assert_eq!(client.metadata().refresh(soon()).await.unwrap().brokers[&1].address.port, 9001);
}

#[tokio::test(start_paused = true)]
async fn unreachable_cluster_times_out() {
    let nodes = Nodes::new(|_| Answer::Close);
    let error = client(&nodes).metadata().known(soon()).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "timed out waiting for the cluster after 20000 ms, last error: the node closed the connection"
    );
}
