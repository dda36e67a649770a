//! Tests of reports on a cluster that is unwell.

use super::*;

const LIMIT: Duration = Duration::from_secs(3);

/// Broker 1 leads `t-0`, and broker 2, which answers nothing after the survey has begun, `t-1`. `t-2` has no leader, and no
/// group has a coordinator.
async fn surveyed() -> Admin {
    let mut is_known = false;
    let nodes = Nodes::new(move |asked| match asked.key {
        _ if std::mem::replace(&mut is_known, true) && asked.port == 9002 => Answer::Nothing,
        ApiKey::Metadata => metadata(3, &[("t", &[1, 2, -1])]).into(),
        ApiKey::ListOffsets => {
            let partitions = vec![ListOffsetsPartitionResponse { offset: 7, ..Default::default() }];
            let topic = ListOffsetsTopicResponse { name: "t".into(), partitions, ..Default::default() };
            ListOffsetsResponse { topics: vec![topic], ..Default::default() }.into()
        }
        ApiKey::FindCoordinator => {
            let error_code = ErrorCode::CoordinatorNotAvailable.number();
            let coordinator = Coordinator { key: "g".into(), error_code, ..Default::default() };
            FindCoordinatorResponse { coordinators: vec![coordinator], ..Default::default() }.into()
        }
        ApiKey::ListGroups => ottla_wire::api::list_groups::ListGroupsResponse::default().into(),
        other => panic!("{other}"),
    });
    let began = Instant::now();
    let admin = admin(&nodes).survey(LIMIT).await.unwrap();
    assert!(began.elapsed() < LIMIT + Duration::from_millis(100));
    assert_eq!(admin.silent_brokers(), [2]);
    admin
}

#[tokio::test(start_paused = true)]
async fn partitions_without_an_answering_leader_fail_at_once() {
    let (admin, began) = (surveyed().await, Instant::now());
    let asked = (0..3).map(|index| (TopicPartition::new("t", index), OffsetSpec::Latest)).collect();
    let ends = admin.list_offsets(asked, IsolationLevel::ReadUncommitted).await.into_values();
    let ends: Vec<_> = ends.map(|end| end.map(|end| end.offset.0).map_err(|error| error.code())).collect();
    assert_eq!(ends, [Ok(7), Err(ErrorCode::BrokerNotAvailable), Err(ErrorCode::LeaderNotAvailable)]);
    assert_eq!(began.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn groups_without_a_coordinator_fail_at_once() {
    let (admin, began) = (surveyed().await, Instant::now());
    let (_, errors) = admin.list_groups(&GroupFilter::default()).await.unwrap();
    let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
    assert_eq!(errors, ["BROKER_NOT_AVAILABLE: broker 2 does not respond"]);
    let group = ["g".into()];
    let described = admin.describe_groups(&group, false).await.remove("g").unwrap();
    assert_eq!(described.unwrap_err().code(), ErrorCode::CoordinatorNotAvailable);
    let offsets = admin.list_offsets_of_groups(&group).await.remove("g").unwrap();
    assert_eq!(offsets.unwrap_err().code(), ErrorCode::CoordinatorNotAvailable);
    assert_eq!(began.elapsed(), Duration::ZERO);
}
