//! Operations of a client that is connected to controllers.

use ottla_wire::Uuid;
use ottla_wire::api::add_raft_voter::AddRaftVoterResponse;
use ottla_wire::api::describe_cluster::{DescribeClusterBroker, DescribeClusterResponse};
use ottla_wire::api::describe_quorum::{DescribeQuorumResponse, ResponsePartitionData, ResponseTopicData};
use ottla_wire::api::remove_raft_voter::RemoveRaftVoterResponse;

use super::*;

/// Controllers 1 to 3. Node 2 is the leader until the first operation, then node 3.
fn controllers(mut handler: impl FnMut(&Asked, ErrorCode) -> Answer + Send + 'static) -> (Nodes, Admin) {
    let mut leader = 2;
    let nodes = Nodes::new(move |asked| {
        if let RequestBody::DescribeCluster(request) = &asked.body {
            assert_eq!(request.endpoint_type, 2);
            return described(leader);
        }
        leader = 3;
        handler(asked, if asked.port == 9003 { ErrorCode::None } else { ErrorCode::NotController })
    });
    let config = ClientConfig::admin([("bootstrap.controllers", "memory:9001")]).unwrap();
    let client = Client::with_connector(config, MetadataOptions::default(), Box::new(nodes.clone()));
    (nodes, Admin::of(client))
}

fn described(leader: i32) -> Answer {
    let node = |broker_id| DescribeClusterBroker {
        broker_id,
        host: "memory".into(),
        port: 9000 + broker_id,
        ..DescribeClusterBroker::default()
    };
    DescribeClusterResponse {
        endpoint_type: 2,
        controller_id: leader,
        brokers: (1..=3).map(node).collect(),
        ..DescribeClusterResponse::default()
    }
    .into()
}

/// Ports of the nodes that got requests other than DescribeQuorum. A node may get the request several times until the leader is
/// known.
fn asked(nodes: &Nodes) -> Vec<u16> {
    let others = nodes.log().into_iter().filter(|asked| asked.key != ApiKey::DescribeCluster);
    let mut ports: Vec<u16> = others.map(|asked| asked.port).collect();
    ports.dedup();
    ports
}

#[tokio::test(start_paused = true)]
async fn the_quorum_is_described_by_its_leader() {
    let (nodes, admin) = controllers(|_, code| {
        let code = if code == ErrorCode::None { code } else { ErrorCode::NotLeaderOrFollower };
        let partition =
            ResponsePartitionData { error_code: code.number(), leader_id: 3, ..Default::default() };
        let topic = ResponseTopicData {
            topic_name: "__cluster_metadata".into(),
            partitions: vec![partition],
            ..Default::default()
        };
        DescribeQuorumResponse { topics: vec![topic], ..Default::default() }.into()
    });
    assert_eq!(admin.describe_quorum().await.unwrap().leader, 3);
    assert_eq!(asked(&nodes), [9002, 9003]);
}

#[tokio::test(start_paused = true)]
async fn configs_of_brokers_are_altered_at_the_active_controller() {
    let (nodes, admin) = controllers(|asked, code| {
        let RequestBody::IncrementalAlterConfigs(request) = &asked.body else { panic!("{asked:?}") };
        let responses = request.resources.iter().map(|resource| AlterConfigsResourceResponse {
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            error_code: code.number(),
            ..Default::default()
        });
        IncrementalAlterConfigsResponse { responses: responses.collect(), ..Default::default() }.into()
    });
    let changes = ["1", "9"].map(|id| (ConfigResource::new(ConfigResourceType::Broker, id), Vec::new()));
    let results = admin.incremental_alter_configs(&changes.into(), AlterConfigsOptions::default()).await;
    assert!(results.len() == 2 && results.values().all(Result::is_ok), "{results:?}");
    assert_eq!(asked(&nodes), [9002, 9003]);
}

#[tokio::test(start_paused = true)]
async fn voter_changes_name_no_cluster_id() {
    let (nodes, admin) = controllers(|asked, code| match &asked.body {
        RequestBody::AddRaftVoter(request) => {
            assert_eq!(request.cluster_id, None);
            AddRaftVoterResponse { error_code: code.number(), ..Default::default() }.into()
        }
        RequestBody::RemoveRaftVoter(request) => {
            assert_eq!(request.cluster_id, None);
            RemoveRaftVoterResponse { error_code: code.number(), ..Default::default() }.into()
        }
        _ => panic!("{asked:?}"),
    });
    let voter = RaftVoter { id: 4, directory_id: Uuid::from_halves(1, 4) };
    admin.add_raft_voter(voter, &[]).await.unwrap();
    admin.remove_raft_voter(voter).await.unwrap();
    assert_eq!(asked(&nodes), [9002, 9003]);
}
